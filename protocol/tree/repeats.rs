//! [`Repeats`]: recognizes a call that a member may have performed, although it has no answer to it.
//!
//! A request can arrive long after its call has ended, if it has waited in a socket. And a member can restart between two requests.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use crate::{
    call::{CallError, ErrorKind},
    identity::{Nid, Sid},
    peer_id::PeerId as _,
};

/// The most calls that a member remembers. A guess: those of minutes, in a group that is large enough for a tree.
const MAX_CALLS: usize = 16_384;

/// For how long after a call's time a request of it can still reach a new process. A guess. The bound keeps a clock that is ahead from
/// making a node refuse calls for long.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Returns the id of a call that begins at a time of day, in microseconds. Relays of every release pass it on unchanged.
pub fn call_id(caller: &Sid, name: &str, clock: u64) -> String {
    format!("{caller}-{name}@{clock}")
}

/// The hashes of the last calls that this process has performed.
#[derive(Debug, Default)]
pub struct Repeats {
    known: BTreeSet<u64>,
    oldest_first: VecDeque<u64>,
}

impl Repeats {
    /// Checks that a call is new to this member. `lasts` is the time of the call, and `clock` the time of day in microseconds.
    ///
    /// # Errors
    /// [`ErrorKind::Interrupted`] if this process has performed it, or a former one may have.
    pub fn check(&self, id: &str, lasts: Duration, uptime: Duration, clock: u64) -> Result<(), CallError> {
        let began = id.rsplit_once('@').and_then(|(_, rest)| rest.split('/').next()?.parse::<u64>().ok());
        let age = Duration::from_micros(clock.saturating_sub(began.unwrap_or(clock)));
        if uptime < age.min(lasts + MAX_DELAY) {
            return Err(CallError::new(
                ErrorKind::Interrupted,
                "by the clocks, the member has restarted during the call",
            ));
        }
        if self.known.contains(&hash(id)) {
            return Err(CallError::new(ErrorKind::Interrupted, "the member no longer has its answer to the call"));
        }
        Ok(())
    }

    /// Notes that this process performs a call.
    pub fn note(&mut self, id: &str) {
        let hash = hash(id);
        if self.known.insert(hash) {
            self.oldest_first.push_back(hash);
        }
        if self.oldest_first.len() > MAX_CALLS
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

fn hash(id: &str) -> u64 {
    Nid::of_json(id).bits()
}

#[test]
fn a_call_is_refused_if_it_was_performed_or_is_older_than_a_young_process() {
    const ID: &str = "abcde-name@100000000/12345";
    let mut repeats = Repeats::default();
    let is_new = |repeats: &Repeats, id, uptime, clock: u64| {
        repeats.check(id, Duration::from_secs(5), Duration::from_secs(uptime), clock * 1_000_000).is_ok()
    };
    assert!(is_new(&repeats, ID, 3, 102) && !is_new(&repeats, ID, 1, 102));
    assert!(is_new(&repeats, ID, 20, 3_700), "a clock that is ahead");
    assert!(is_new(&repeats, "abcde-name/12345", 1, 102), "the call of an earlier release");
    repeats.note(ID);
    assert!(!is_new(&repeats, ID, 600, 700));
    for number in 0..MAX_CALLS {
        repeats.note(&number.to_string());
    }
    assert_eq!(repeats.known.len(), MAX_CALLS);
}
