//! What a host remembers of other nodes, and of the keys that return to their owners.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{keys::wire::Answer, value::Text};

/// How long a host remembers the outcome of an offer after it was last asked for it. A request lives for seconds.
const OFFER_MEMORY: Duration = Duration::from_secs(120);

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
    Pending { due: Duration, after: Option<Text> },
}
