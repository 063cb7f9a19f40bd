//! The permanent timers of a node in its file.
//!
//! | key | value |
//! |---|---|
//! | `timer/GID/NAME` | `[milliseconds, rights, function]`, as JSON |

use std::collections::BTreeMap;

use super::{
    entry::{Change, Entries},
    file::FileError,
};
use crate::{call::Rights, identity::Gid};

/// A function that a node calls at intervals, also after a restart.
#[derive(Clone, Debug, PartialEq)]
pub struct Timer {
    /// The interval, in milliseconds.
    pub interval: f64,
    /// The rights of the caller that has set it.
    pub rights: Rights,
    /// The text of the function.
    pub function: String,
}

/// Timers, by group and name.
pub type Timers = BTreeMap<(Gid, String), Timer>;

/// Returns the changes that replace all stored timers.
pub(super) fn changes(timers: &Timers) -> impl Iterator<Item = Change> {
    let entries = timers.iter().map(|((gid, name), Timer { interval, rights, function })| {
        let value = serde_json::json!([interval, rights.to_string(), function]);
        Change::Set(format!("timer/{gid}/{name}"), value.to_string())
    });
    std::iter::once(Change::RemoveAll("timer/".to_owned())).chain(entries)
}

/// Reads the timers among the entries of a file.
pub(super) fn read(entries: &Entries) -> Result<Timers, FileError> {
    let mut timers = Timers::new();
    for (key, value) in entries {
        if let Some(name) = key.strip_prefix("timer/") {
            let invalid = || FileError::Invalid { key: key.chars().take(128).collect() };
            timers.extend([read_timer(name, value).ok_or_else(invalid)?]);
        }
    }
    Ok(timers)
}

fn read_timer(name: &str, value: &str) -> Option<((Gid, String), Timer)> {
    let (gid, name) = name.split_once('/')?;
    let (interval, rights, function): (f64, String, String) = serde_json::from_str(value).ok()?;
    Some(((Gid::new(gid).ok()?, name.to_owned()), Timer { interval, rights: rights.parse().ok()?, function }))
}
