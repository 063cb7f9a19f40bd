//! The file: a first batch with all entries, and after it a batch for each change.
//!
//! ```text
//! chinwag state 1\n                                        the version of everything below
//! BATCH_MARK  length (4)  checksum (8)  changes (length bytes)   a batch
//! ...
//! set: 1  key  value      remove: 2  key      remove all that begin so: 3  key      each text: length (4)  bytes
//! ```
//!
//! Numbers are little-endian. The checksum is the beginning of the SHA-256 of the batch's position, its length and its changes.
//!
//! A batch is on the disk before the next one is written. So a crash can only damage the last batch, which then does not
//! count. A batch that is damaged and followed by a valid one was damaged otherwise, and so was a first batch, because the file
//! gets its name once that is on the disk. Such a file is rejected: with what is left of it, the node would do things twice.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use super::entry::{Change, Entries};

/// The version of the file that this program writes. It reads no later one.
pub const FILE_VERSION: u32 = 1;

/// How the file begins. The version and a line feed follow.
const MAGIC: &[u8] = b"chinwag state ";

/// How a batch begins, so that a valid batch can be found after a damaged one.
const BATCH_MARK: &[u8; 4] = b"\n#wb";

/// The length of a batch without its changes.
const BATCH_HEAD_BYTES: usize = BATCH_MARK.len() + 4 + 8;

const SET: u8 = 1;
const REMOVE: u8 = 2;
const REMOVE_ALL: u8 = 3;

/// What a file holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// The entries.
    pub entries: Entries,
    /// The length of the file up to the end of its last whole batch. The next batch belongs there.
    pub length: u64,
}

/// Why a file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FileError {
    /// It is something else.
    #[error("it is not the state of a node")]
    Other,
    /// A later version of this program has written it.
    #[error(
        "a later version of this program has written it (format {version}, and this one reads up to {FILE_VERSION})"
    )]
    TooNew {
        /// The version of the file.
        version: u32,
    },
    /// It is damaged in a way that no crash of a node explains.
    #[error("it is damaged at byte {at}")]
    Damaged {
        /// The position of the damage.
        at: u64,
    },
    /// An entry has a value that no node writes.
    #[error("its entry {key:?} is invalid")]
    Invalid {
        /// The key of the entry.
        key: String,
    },
}

/// Returns a new file with these entries.
pub fn create(entries: &Entries) -> Vec<u8> {
    let mut file = MAGIC.to_vec();
    file.extend_from_slice(format!("{FILE_VERSION}\n").as_bytes());
    let all: Vec<Change> = entries.iter().map(|(key, value)| Change::Set(key.clone(), value.clone())).collect();
    // The length of a batch has four bytes. The file gets its name once all of them are on the disk.
    let mut rest = &all[..];
    loop {
        let mut bytes = 0;
        let fits = |change: &&Change| {
            let Change::Set(key, value) = change else { return true };
            bytes += key.len() + value.len() + 9;
            bytes < 1 << 30
        };
        let (batch, later) = rest.split_at(rest.iter().take_while(fits).count());
        file.extend(append(file.len() as u64, batch));
        rest = later;
        if rest.is_empty() {
            break;
        }
    }
    file
}

/// Returns the batch that makes these changes, for this position in the file.
pub fn append(at: u64, changes: &[Change]) -> Vec<u8> {
    let mut batch = vec![0; BATCH_HEAD_BYTES];
    for change in changes {
        let (kind, texts) = match change {
            Change::Set(key, value) => (SET, [Some(key), Some(value)]),
            Change::Remove(key) => (REMOVE, [Some(key), None]),
            Change::RemoveAll(beginning) => (REMOVE_ALL, [Some(beginning), None]),
        };
        batch.push(kind);
        for text in texts.into_iter().flatten() {
            batch.extend_from_slice(&length_of(text.as_bytes()));
            batch.extend_from_slice(text.as_bytes());
        }
    }
    let (head, body) = batch.split_at_mut(BATCH_HEAD_BYTES);
    let length = length_of(body);
    let checksum = checksum(at, length, body);
    head.copy_from_slice(&[&BATCH_MARK[..], &length, &checksum].concat());
    batch
}

/// Reads a file.
///
/// # Errors
/// [`FileError`], if it is not whole up to a last batch that a crash may have cut off.
pub fn read(file: &[u8]) -> Result<Contents, FileError> {
    let rest = file.strip_prefix(MAGIC).ok_or(FileError::Other)?;
    let line = rest.iter().take(12).position(|byte| *byte == b'\n').ok_or(FileError::Other)?;
    let version = std::str::from_utf8(&rest[..line]).ok().and_then(|version| version.parse().ok());
    let version: u32 = version.ok_or(FileError::Other)?;
    if version > FILE_VERSION {
        return Err(FileError::TooNew { version });
    }
    let first = MAGIC.len() + line + 1;
    let mut at = first;
    let mut entries = BTreeMap::new();
    while at < file.len() {
        let damaged = FileError::Damaged { at: at as u64 };
        let Some(body) = batch_at(file, at) else {
            if at == first || (at + 1..file.len()).any(|later| batch_at(file, later).is_some()) {
                return Err(damaged);
            }
            break;
        };
        apply(&changes(body).ok_or(damaged)?, &mut entries);
        at += BATCH_HEAD_BYTES + body.len();
    }
    if at == first {
        return Err(FileError::Damaged { at: at as u64 });
    }
    Ok(Contents { entries, length: at as u64 })
}

/// Returns the changes of the batch at this position, if there is a whole one.
fn batch_at(file: &[u8], at: usize) -> Option<&[u8]> {
    let rest = file.get(at..)?.strip_prefix(BATCH_MARK)?;
    let (length, rest) = rest.split_first_chunk::<4>()?;
    let (stated, rest) = rest.split_first_chunk::<8>()?;
    let body = rest.get(..u32::from_le_bytes(*length) as usize)?;
    // no fuzzer finds a checksum, and the changes behind it have to be tried, too
    (cfg!(fuzzing) || checksum(at as u64, *length, body) == *stated).then_some(body)
}

/// Makes changes, in their order.
pub fn apply(changes: &[Change], entries: &mut Entries) {
    for change in changes {
        match change {
            Change::Set(key, value) => drop(entries.insert(key.clone(), value.clone())),
            Change::Remove(key) => drop(entries.remove(key)),
            Change::RemoveAll(beginning) => {
                let doomed = entries.range(beginning.clone()..).take_while(|(key, _)| key.starts_with(beginning));
                let doomed: Vec<String> = doomed.map(|(key, _)| key.clone()).collect();
                for key in &doomed {
                    drop(entries.remove(key));
                }
            }
        }
    }
}

/// Returns the changes of a batch, or `None` if they cannot be read.
fn changes(mut body: &[u8]) -> Option<Vec<Change>> {
    let mut changes = Vec::new();
    while let Some((kind, rest)) = body.split_first() {
        body = rest;
        let key = text(&mut body)?;
        changes.push(match *kind {
            SET => Change::Set(key, text(&mut body)?),
            REMOVE => Change::Remove(key),
            REMOVE_ALL => Change::RemoveAll(key),
            _ => return None,
        });
    }
    Some(changes)
}

fn text(body: &mut &[u8]) -> Option<String> {
    let (length, rest) = body.split_first_chunk::<4>()?;
    let (text, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *body = rest;
    String::from_utf8(text.to_vec()).ok()
}

/// The length of a text as four bytes. No batch is as long as 4 GB.
fn length_of(text: &[u8]) -> [u8; 4] {
    u32::try_from(text.len()).unwrap_or(u32::MAX).to_le_bytes()
}

fn checksum(at: u64, length: [u8; 4], body: &[u8]) -> [u8; 8] {
    let hash = Sha256::new().chain_update(at.to_le_bytes()).chain_update(length).chain_update(body).finalize();
    hash.first_chunk().copied().unwrap_or_default()
}
