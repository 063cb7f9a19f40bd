//! What a host remembers of other nodes, and of the keys that return to their owners.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{keys::wire::Answer, packed::Packed, value::Text};

/// How long a host remembers the outcome of an offer after it was last asked for it. A request lives for seconds.
const OFFER_MEMORY: Duration = Duration::from_mins(2);

/// Another node, for as long as it is listed with one hosting.
#[derive(Debug)]
pub(super) struct PeerHost {
    pub hosting: Option<u64>,
    /// The number of this listing, and that of the peer's listing of this host.
    pub sighting: u64,
    pub their_sighting: Option<u64>,
    pub is_met: bool,
    pub meeting: Option<Meeting>,
    pub refresh_at: Duration,
    /// The keys that it may hold, although this host ranks higher. It gets no further such keys.
    pub listed: BTreeSet<Text>,
    pub inquiries: BTreeMap<Text, KeyInquiry>,
    /// Its last offer of each key.
    pub offers: BTreeMap<Text, Offer>,
}

/// A list that is being read.
#[derive(Debug)]
pub(super) struct Meeting {
    pub token: u64,
    pub keys: BTreeSet<Text>,
}

/// How far the question has got whether a peer holds a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyInquiry {
    Asked,
    /// It has said yes. That sends one sender to it, because it can let go of the key at any time.
    Confirmed,
    /// It drains and has said no, which is final.
    Cleared,
}

/// The offer of a state, as its receiver remembers it.
#[derive(Debug)]
pub(super) struct Offer {
    pub number: u64,
    /// [`Answer::Later`] while the constructor runs.
    pub answer: Answer,
    pub asked_at: Duration,
}

impl Offer {
    pub(super) fn has_expired(&self, now: Duration) -> bool {
        self.answer != Answer::Later && now >= self.asked_at + OFFER_MEMORY
    }
}

/// How far the keys have got that return to their owners. Each has one attempt after a change of the hosts.
#[derive(Debug)]
pub(super) enum Returning {
    Done,
    Pending(Pass),
}

/// One pass over the keys, in steps.
#[derive(Debug)]
pub(super) struct Pass {
    pub due: Duration,
    /// The last key of the step before.
    pub after: Option<Text>,
    /// The highest number of a term when the hosts changed. An instance with a higher one has had its attempt, or needs none.
    pub newest: u64,
    /// Whether it has left a key for a further pass.
    pub has_skipped: bool,
    /// The keys that it has closed, until they have left or run again.
    pub under_way: Vec<Text>,
}

impl Returning {
    pub(super) const fn pass(due: Duration, newest: u64) -> Returning {
        Returning::Pending(Pass { due, after: None, newest, has_skipped: false, under_way: Vec::new() })
    }
}

/// The only copy of a state, until its constructor has succeeded.
#[derive(Debug)]
pub(super) struct Restoring {
    pub state: Packed,
    pub since: Duration,
    /// When the constructor is called again. `None` while it runs.
    pub due: Option<Duration>,
}

/// The last failure of a key's constructor.
#[derive(Clone, Debug)]
pub(super) struct FailedStart {
    pub at: Duration,
    pub why: String,
}
