//! `chinwag export` and `chinwag import`: the maps and counters of a group as lines of JSON.

use std::{
    fs::File,
    io::{self, Write as _},
    path::PathBuf,
};

use chinwag::{Call, CallError, Gid, Value, protocol::value::Object};
use clap::Args;

use super::{
    cluster::{self, Member},
    plural::counted,
    records::{self, END, SEALED},
    writing::Write,
};
use crate::{
    options::values,
    output::waiting::Steps,
    system::ending::note,
    verbs::{
        call::one_line,
        client::{Client, ConnectArgs, Failure},
    },
};

/// The longest file. The values of a group take up to eight times their 64 MiB as JSON.
const MAX_BYTES: u64 = 1 << 30;

/// The text of the records in one call, unless a single one is longer. A guess.
const BATCH_BYTES: usize = 128 << 10;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  chinwag export shop\n\nRedirect the output into a file. Writes that are made meanwhile may be missing."
)]
pub(crate) struct ExportArgs {
    /// Group
    gid: Gid,
    /// Add a first and a last line, by which `chinwag import` notices a file that is cut off; this is the default
    #[arg(long)]
    sealed: bool,
    /// Print only the records, and of a counter only its sum, which counts twice if it is imported beside a member that still has it
    #[arg(long, conflicts_with = "sealed")]
    plain: bool,
    /// Succeed although the node reaches at most half of its members, and so may lack their writes
    #[arg(long)]
    stale: bool,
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
    /// Refuse a file that lacks the first and the last line of an export
    #[arg(long)]
    sealed: bool,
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

pub(super) async fn export(ExportArgs { gid, sealed: _, plain, stale, connect }: ExportArgs) -> Result<(), Failure> {
    let seal = |key, value: Value| (!plain).then(|| Value::from(Object::from_iter([(key, value)])));
    // this comes first, so that an export that is cut short leaves a file that is refused
    print_lines(seal(SEALED, gid.as_str().into()).as_slice())?;
    let client = Client::new(connect)?;
    let members = if stale { None } else { cluster::members_if_listed(&client).await? };
    let mut last = None;
    let mut count = 0;
    loop {
        let mut records = match page(&client, &gid, None, last.as_ref()).await {
            Ok(records) => records,
            Err(why) => return Err(client.failure(&why).await),
        };
        if plain {
            records = records.iter().map(without_shares).collect();
        }
        print_lines(&records)?;
        count += records.len();
        last = records.pop();
        if last.is_none() {
            print_lines(seal(END, (count as u64).into()).as_slice())?;
            note(&format!("exported {} of {gid}", counted(count as u64, "record")));
            return members.map_or(Ok(()), |members| require_majority(&client, &members));
        }
    }
}

fn without_shares(record: &Value) -> Value {
    let fields = record.as_object().into_iter().flat_map(Object::iter).filter(|(name, _)| *name != "shares");
    fields.map(|(name, value)| (name, value.clone())).collect::<Object>().into()
}

/// Checks that the node reaches most of its members. Those that have left or were removed do not count.
fn require_majority(client: &Client, members: &[Member]) -> Result<(), Failure> {
    let reached = members.iter().filter(|member| member.status == "alive").count();
    let missed = members.iter().filter(|member| member.is_present() || member.status == "failed").count() - reached;
    if missed == 0 || reached > missed {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "{} reaches only {reached} of its {} members, so the export may lack their writes; export from another node, or accept this \
         with --stale",
        client.node,
        reached + missed
    )))
}

fn print_lines(records: &[Value]) -> Result<(), Failure> {
    let lines = records.iter().map(|record| Ok(one_line(record)? + "\n")).collect::<Result<String, Failure>>()?;
    // unlike other output, a backup is worthless if its reader has gone
    Ok(io::stdout().write_all(lines.as_bytes()).map_err(|why| format!("the export is incomplete: {why}"))?)
}

pub(super) async fn import(ImportArgs { gid, file, sealed, write, connect }: ImportArgs) -> Result<(), Failure> {
    let (name, text) = if file.as_os_str() == "-" {
        ("standard input".to_owned(), chinwag::tools::read_text(io::stdin().lock(), MAX_BYTES))
    } else {
        (file.display().to_string(), File::open(&file).and_then(|file| chinwag::tools::read_text(file, MAX_BYTES)))
    };
    let text = text.map_err(|why| format!("cannot read {name}: {why}"))?;
    let refused = |(line, why)| format!("line {line} of {name}: {why}; nothing is imported");
    let records = records::check(&text, sealed).map_err(refused)?;
    let client = Client::new(connect)?;
    let mut left = &records[..];
    let steps = Steps::new(records.len() as u64, "records");
    // an export without records makes a call, too, which fails if the node or the group is not there
    loop {
        let mut sizes = left
            .iter()
            .scan(0, |bytes, record| Some(std::mem::replace(bytes, *bytes + record.text.len()) + record.text.len()));
        let count = sizes.position(|bytes| bytes > BATCH_BYTES).map_or(left.len(), |count| count.max(1));
        let (batch, rest) = left.split_at(count);
        let values = batch.iter().map(records::Record::read).collect::<Result<Vec<_>, _>>().map_err(refused)?;
        let call = Call::new(gid.clone(), "maps", "import", [vec![values.into()], write.options()].concat());
        let imported = client.call(call).await.and_then(|answer| {
            if answer.into_value().as_f64() == Some(count as f64) {
                Ok(())
            } else {
                Err(Failure::Refused(format!(
                    "{} has not confirmed the records; is `maps` a service of your own?",
                    client.node
                )))
            }
        });
        if let (Err(_), [first, .., last] | [first @ last]) = (&imported, batch) {
            let first = first.line;
            let last = last.line;
            note(&format!(
                "the records before line {first} are imported, and perhaps some up to line {last}; the import can be repeated"
            ));
        }
        imported?;
        steps.advance(count as u64);
        left = rest;
        if left.is_empty() {
            break;
        }
    }
    drop(steps);
    note(&format!("imported {} into {gid}", counted(records.len() as u64, "record")));
    if records.iter().any(|record| record.lacks_shares) {
        note(
            &"the file has counters without shares; if a member that is away returns with its own copy of them, import it again",
        );
    }
    Ok(())
}
