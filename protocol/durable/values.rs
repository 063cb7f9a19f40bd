//! The shared values of a node in its file.
//!
//! | key | value |
//! |---|---|
//! | `value/GID/["NAME",{"key":"KEY"}]`, `value/GID/["NAME",{"writer":SHARE}]`, `value/GID/["NAME",{"removal":SHARE}]` | the writer, the number, the stamp, the packed value in Base64, and the writer's era if that is known |
//! | `writer/GID/WRITER` | `FIRST-LAST` for each range of the seen numbers |

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::{
    entry::{Change, Entries},
    file::FileError,
};
use crate::{
    identity::Gid,
    values::{Dot, Entry, Ranges, Replica, Saved},
};

/// Returns the changes that store what has changed in a replica.
pub(super) fn changes(gid: &Gid, replica: &mut Replica) -> Vec<Change> {
    let unsaved = replica.take_unsaved();
    let cleared = ["value", "writer"]
        .into_iter()
        .filter(|_| unsaved.is_cleared)
        .map(|kind| Change::RemoveAll(format!("{kind}/{gid}/")));
    let entries = unsaved.keys.iter().map(|key| {
        // serializing texts and numbers cannot fail
        let name = format!("value/{gid}/{}", serde_json::to_string(key).unwrap_or_default());
        let Some(Entry { dot, stamp, value }) = replica.entry(key) else { return Change::Remove(name) };
        let line = format!("{} {} {stamp} {}", dot.writer, dot.number, BASE64_STANDARD.encode(value.bytes()));
        match replica.era_of(key) {
            0 => Change::Set(name, line),
            era => Change::Set(name, format!("{line} {era}")),
        }
    });
    let writers = unsaved.writers.iter().map(|writer| {
        let ranges = replica.seen().0.get(writer).into_iter().flatten().map(|(first, last)| format!("{first}-{last}"));
        Change::Set(format!("writer/{gid}/{writer}"), ranges.collect::<Vec<_>>().join(" "))
    });
    cleared.chain(entries).chain(writers).collect()
}

/// Reads the shared values among the entries of a file, by group.
///
/// # Errors
/// [`FileError::Invalid`], which names the entry.
pub fn read_values(entries: &Entries) -> Result<BTreeMap<Gid, Saved>, FileError> {
    let mut groups = BTreeMap::new();
    for (key, value) in entries.iter().filter(|(key, _)| key.starts_with("value/") || key.starts_with("writer/")) {
        read(key, value, &mut groups).ok_or_else(|| FileError::Invalid { key: key.chars().take(128).collect() })?;
    }
    Ok(groups)
}

/// Reads when the eras of the shared values began, by group and write.
pub fn read_eras(entries: &Entries) -> BTreeMap<Gid, BTreeMap<Dot, u64>> {
    let mut groups = BTreeMap::<Gid, BTreeMap<Dot, u64>>::new();
    for (gid, dot, era) in entries.iter().filter_map(|(key, value)| read_era(key, value)) {
        groups.entry(gid).or_default().insert(dot, era);
    }
    groups
}

fn read_era(key: &str, value: &str) -> Option<(Gid, Dot, u64)> {
    let (gid, _) = key.strip_prefix("value/")?.split_once('/')?;
    let [writer, number, _stamp, _value, era] = Vec::from_iter(value.split(' '))[..] else { return None };
    let dot = Dot { writer: writer.parse().ok()?, number: number.parse().ok()? };
    Some((Gid::new(gid).ok()?, dot, era.parse().ok()?))
}

fn read(key: &str, value: &str, groups: &mut BTreeMap<Gid, Saved>) -> Option<()> {
    let (kind, rest) = key.split_once('/')?;
    let (gid, name) = rest.split_once('/')?;
    let saved = groups.entry(Gid::new(gid).ok()?).or_default();
    let mut parts = value.split(' ');
    if kind == "writer" {
        let range =
            |part: &str| part.split_once('-').and_then(|(first, last)| first.parse().ok().zip(last.parse().ok()));
        saved.seen.0.insert(name.parse().ok()?, parts.map(range).collect::<Option<Ranges>>()?);
        return Some(());
    }
    let mut number = || parts.next()?.parse().ok();
    let dot = Dot { writer: number()?, number: number()? };
    let stamp = number()?;
    let value = bytes::Bytes::from(BASE64_STANDARD.decode(parts.next()?).ok()?).into();
    saved.entries.push((serde_json::from_str(name).ok()?, Entry { dot, stamp, value }));
    Some(())
}
