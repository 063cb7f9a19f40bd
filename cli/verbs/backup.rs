//! `chinwag export` and `chinwag import`: the maps and counters of a group as lines of JSON.

use std::{
    fs::File,
    io::{self, Write as _},
    path::PathBuf,
};

use chinwag::{
    Call, CallError, Gid, Limits, Value,
    protocol::{value::Object, wire},
};
use chinwag_protocol::{
    packed::Packed,
    values::{MOST_KEY_BYTES, MOST_VALUE_BYTES},
};
use clap::Args;

use super::{plural::counted, writing::Write};
use crate::{
    call::written,
    client::{Client, ConnectArgs, Failure},
    ending::note,
    values,
};

/// The longest file. The values of a group take up to eight times their 64 MiB as JSON.
const MOST_BYTES: u64 = 1 << 30;

/// The text of the records in one call, unless a single one is longer. A guess.
const BATCH_BYTES: usize = 128 << 10;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  chinwag export shop\n\nRedirect the output into a file. Writes that are made meanwhile may be missing."
)]
pub(crate) struct ExportArgs {
    /// Group
    gid: Gid,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  chinwag import shop shop.jsonl\n\nKeys that the file lacks stay. An import can be repeated."
)]
pub(crate) struct ImportArgs {
    /// Group
    gid: Gid,
    /// What `chinwag export` has printed; - is standard input
    #[arg(default_value = "-", value_parser = values::path())]
    file: PathBuf,
    #[command(flatten)]
    write: Write,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Returns the records of one map or of all values that follow a record. There are none after the last.
pub(super) async fn page(
    client: &Client,
    gid: &Gid,
    map: Option<&str>,
    after: Option<&Value>,
) -> Result<Vec<Value>, CallError> {
    let names = |record: &Value| -> Value {
        let names = ["map", "key", "counter"].into_iter().filter_map(|name| Some((name, record.get(name)?.clone())));
        names.collect::<Object>().into()
    };
    let asked: Object = map
        .map(|map| ("map", Value::from(map)))
        .into_iter()
        .chain(after.map(|after| ("after", names(after))))
        .collect();
    let records = client.try_call(Call::new(gid.clone(), "maps", "export", vec![asked.into()]), client.timeout).await?;
    let records = records.into_value().as_array().map(|records| records.clone().into_values());
    records.ok_or_else(|| CallError::other("maps.export has answered with no records"))
}

pub(super) async fn export(ExportArgs { gid, connect }: ExportArgs) -> Result<(), Failure> {
    let (client, mut last, mut count) = (Client::new(connect)?, None, 0);
    loop {
        let mut records = match page(&client, &gid, None, last.as_ref()).await {
            Ok(records) => records,
            Err(why) => return Err(client.failure(&why).await),
        };
        let lines =
            records.iter().map(|record| Ok(written(record, true)? + "\n")).collect::<Result<String, Failure>>()?;
        // unlike other output, a backup is worthless if its reader has gone
        io::stdout().write_all(lines.as_bytes()).map_err(|why| format!("the export is incomplete: {why}"))?;
        count += records.len();
        last = records.pop();
        if last.is_none() {
            note(&format!("exported {} of {gid}", counted(count as u64, "record")));
            return Ok(());
        }
    }
}

/// Reads a line that is not empty.
fn record(line: &str) -> Result<Value, String> {
    let record = wire::decode_plain(line.as_bytes(), &Limits::default()).map_err(|why| why.to_string())?;
    let mut keys: Vec<&str> = record.as_object().into_iter().flat_map(Object::keys).collect();
    keys.sort_unstable();
    let is_text = |key| record.get(key).and_then(Value::as_str).is_some();
    let is_record = match keys[..] {
        ["key", "map", "value"] | ["cbor", "key", "map"] | ["cbor", "key", "map", "value"] => {
            is_text("map") && is_text("key")
        }
        ["counter", "value"] => {
            is_text("counter") && record.get("value").is_some_and(|sum| sum.clone().deserialize::<i64>().is_ok())
        }
        _ => false,
    };
    let expected = r#"expected {"map": TEXT, "key": TEXT, "value": JSON} or {"counter": TEXT, "value": INTEGER}"#;
    if !is_record {
        return Err(expected.to_owned());
    }
    let packed = record.get("value").filter(|_| !is_text("cbor")).and_then(|value| Packed::new(value).ok());
    let names = ["map", "key", "counter"]
        .map(|key| (key, record.get(key).and_then(Value::as_str).map_or(0, str::len), MOST_KEY_BYTES));
    let sizes = names.into_iter().chain(packed.map(|packed| ("value", packed.bytes().len(), MOST_VALUE_BYTES)));
    match sizes.into_iter().find(|(_, bytes, most)| bytes > most) {
        Some((what, bytes, most)) => Err(format!("`{what}` has {bytes} bytes, and may have {most}")),
        None => Ok(record),
    }
}

pub(super) async fn import(ImportArgs { gid, file, write, connect }: ImportArgs) -> Result<(), Failure> {
    let (name, text) = match file.as_os_str() == "-" {
        true => ("standard input".to_owned(), chinwag::tools::read_text(io::stdin().lock(), MOST_BYTES)),
        false => {
            (file.display().to_string(), File::open(&file).and_then(|file| chinwag::tools::read_text(file, MOST_BYTES)))
        }
    };
    let text = text.map_err(|why| format!("cannot read {name}: {why}"))?;
    let lines = || text.lines().zip(1_usize..).filter(|(line, _)| !line.trim().is_empty());
    let read =
        |(line, number)| record(line).map_err(|why| format!("line {number} of {name}: {why}; nothing is imported"));
    lines().try_for_each(|line| read(line).map(drop))?;
    let (client, mut left, mut count) = (Client::new(connect)?, lines().peekable(), 0);
    while let Some(&(_, first)) = left.peek() {
        let (mut records, mut bytes) = (Vec::new(), 0);
        while let Some(line) = left.next_if(|(line, _)| bytes == 0 || bytes + line.len() <= BATCH_BYTES) {
            bytes += line.0.len();
            records.push(read(line)?);
        }
        count += records.len();
        let call = Call::new(gid.clone(), "maps", "import", [vec![records.into()], write.options()].concat());
        let failed = |_: &Failure| {
            note(&format!(
                "the lines before line {first} are imported, and perhaps some after it, which is record 1 of the failed call"
            ))
        };
        client.call(call).await.inspect_err(failed)?;
    }
    note(&format!("imported {} into {gid}", counted(count as u64, "record")));
    Ok(())
}
