//! [`Repeats`]: recognizes a call that a member may have run, although it has no answer to it.
//!
//! A request can arrive long after its call has ended, if it has waited in a socket. And a member can restart between two requests.

use std::{
    collections::{BTreeSet, VecDeque},
    fmt::Display,
    time::Duration,
};

use crate::{
    call::{CallError, ErrorKind},
    identity::{Nid, Sid},
    peer_id::PeerId as _,
};

/// The most calls that a member remembers. A guess: those of minutes, in a group that is large enough for a tree.
const MAX_CALLS: usize = 16_384;

/// Returns the id of a call, given the time of day in microseconds, and the latest life that the caller knows or else 0.
pub fn call_id(caller: &Sid, name: &impl Display, clock: u64, latest_life: u64) -> String {
    format!("{caller}-{name}@{clock}@{latest_life}")
}

/// What a member knows of its own start.
#[derive(Clone, Copy, Debug)]
pub struct MemberTime {
    /// Its life.
    pub life: u64,
    /// The time since its start.
    pub uptime: Duration,
    /// Its time of day, in microseconds.
    pub clock: u64,
}

impl MemberTime {
    /// Returns whether the member has started after a call began. If its clock is ahead, that seems so only until the caller has heard
    /// of its life, or without membership for the time of one call.
    fn has_started_after(self, id: &str, lasts: Duration) -> bool {
        let mut numbers = id.split(['@', '/']).skip(1).map_while(|number| number.parse::<u64>().ok());
        let Some((began, latest_life)) = numbers.next().zip(numbers.next()) else { return false };
        let is_unknown = if latest_life == 0 { self.uptime < lasts } else { self.life > latest_life };
        is_unknown && self.uptime < Duration::from_micros(self.clock.saturating_sub(began))
    }
}

/// The hashes of the last calls that this process has run.
#[derive(Debug, Default)]
pub struct Repeats {
    known: BTreeSet<u64>,
    oldest_first: VecDeque<u64>,
}

impl Repeats {
    /// Checks that a call is new to this member. `lasts` is the time of the call.
    ///
    /// # Errors
    /// [`ErrorKind::Interrupted`] if this process has run it, or a former one may have.
    pub fn check(&self, id: &str, lasts: Duration, member: MemberTime) -> Result<(), CallError> {
        if member.has_started_after(id, lasts) {
            return Err(CallError::new(ErrorKind::Interrupted, "the member has restarted during the call"));
        }
        if self.known.contains(&hash(id)) {
            return Err(CallError::new(ErrorKind::Interrupted, "the member no longer has its answer to the call"));
        }
        Ok(())
    }

    /// Notes that this process runs a call.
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
fn a_call_is_refused_if_it_was_performed_or_is_older_than_the_process() {
    const ID: &str = "abcde-name@100000000@7/12345";
    let mut repeats = Repeats::default();
    let is_new = |repeats: &Repeats, id, life, uptime, clock: u64| {
        let member = MemberTime { life, uptime: Duration::from_secs(uptime), clock: clock * 1_000_000 };
        repeats.check(id, Duration::from_secs(5), member).is_ok()
    };
    assert!(is_new(&repeats, ID, 8, 3, 102) && !is_new(&repeats, ID, 8, 1, 102));
    assert!(!is_new(&repeats, ID, 8, 600, 702), "a relay was paused");
    assert!(is_new(&repeats, ID, 7, 1, 3_700), "a known member's clock is ahead");
    repeats.note(ID);
    assert!(!is_new(&repeats, ID, 7, 600, 700));
    for number in 0..MAX_CALLS {
        repeats.note(&number.to_string());
    }
    assert_eq!(repeats.known.len(), MAX_CALLS);
}
