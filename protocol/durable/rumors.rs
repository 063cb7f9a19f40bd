//! The rumors that a process leaves in its file when it stops.
//!
//! | key | value |
//! |---|---|
//! | `rumor/NUMBER` | `perform BEGUN RUMOR`: the node has to run the messages of the rumor after the first `BEGUN` |
//! | | `spread TIME RUMOR`: the node has started the rumor, and no other member may have it; its age is that at `TIME` |
//!
//! `RUMOR` is in the wire format, as in the answer to a pull.
//!
//! No other entry stores a whole rumor, because a restarted node gets all other rumors from its peers.

use super::{
    entry::{Change, Entries},
    file::FileError,
};
use crate::{
    clock::HybridTime,
    identity::{Gid, Nid, NodeAddr},
    peer::{Message, Shared, read_whole, write_whole},
    rumor::Rumor,
    wire::{self, EncodeError, Limits},
};

/// A rumor that a process leaves to the next one.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct LeftRumor {
    /// Its place among those that are left.
    pub number: u64,
    /// Its group.
    pub gid: Gid,
    /// The rumor.
    pub rumor: Rumor<Nid, Shared>,
    /// What the next process does with it.
    pub purpose: Purpose,
}

/// What a process does with a rumor that is left to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It runs the messages that have not begun.
    Perform {
        /// How many of the messages have begun.
        begun: usize,
    },
    /// It holds the rumor for the other members.
    Spread {
        /// When the rumor had its stated age, in microseconds since 1970.
        at: u64,
    },
}

impl LeftRumor {
    /// Creates a rumor to leave.
    pub const fn new(number: u64, gid: Gid, rumor: Rumor<Nid, Shared>, purpose: Purpose) -> LeftRumor {
        LeftRumor { number, gid, rumor, purpose }
    }
}

pub(super) fn key(number: u64) -> String {
    format!("rumor/{number}")
}

/// Returns the change that stores a rumor of the node `me`.
pub(super) fn change(
    me: &NodeAddr,
    LeftRumor { number, gid, rumor, purpose }: &LeftRumor,
) -> Result<Change, EncodeError> {
    let rumor = wire::encode_within(&write_whole(gid, me, rumor), Message::MAX_TRANSFER_BYTES)?;
    let value = match purpose {
        Purpose::Perform { begun } => format!("perform {begun} {rumor}"),
        Purpose::Spread { at } => format!("spread {at} {rumor}"),
    };
    Ok(Change::Set(key(*number), value))
}

/// Reads the rumors among the entries of a file, in their order.
///
/// # Errors
/// [`FileError::Invalid`], which names the entry.
pub fn read_rumors(entries: &Entries) -> Result<Vec<LeftRumor>, FileError> {
    let invalid = |key: &str| FileError::Invalid { key: key.chars().take(128).collect() };
    let rumors = entries
        .iter()
        .filter_map(|(key, value)| Some(read(key.strip_prefix("rumor/")?, value).ok_or_else(|| invalid(key))));
    let mut rumors = rumors.collect::<Result<Vec<_>, _>>()?;
    rumors.sort_by_key(|left| left.number);
    Ok(rumors)
}

fn read(number: &str, value: &str) -> Option<LeftRumor> {
    let mut parts = value.splitn(3, ' ');
    let purpose = match (parts.next()?, parts.next()?) {
        ("perform", begun) => Purpose::Perform { begun: begun.parse().ok()? },
        ("spread", at) => Purpose::Spread { at: at.parse().ok()? },
        _ => return None,
    };
    let message = Limits::default();
    // a node can be set to take more values than usual
    let limits = Limits { bytes: Message::MAX_TRANSFER_BYTES, values: message.values + value.len(), ..message };
    let whole = wire::decode(parts.next()?.as_bytes(), &limits).ok()?;
    let gid = Gid::new(whole.get("gid")?.as_str()?).ok()?;
    let number = number.parse().ok().filter(|number| *number <= crate::life::MOST)?;
    let mut rumor = read_whole(&whole).ok()?;
    if let (HybridTime::ZERO, Purpose::Spread { at }) = (rumor.stamp, purpose) {
        // a file without streams has only the age
        rumor.stamp = HybridTime::new(at).saturating_sub(rumor.age);
    }
    Some(LeftRumor { number, gid, rumor, purpose })
}
