//! What a host remembers of other nodes, and of the keys that return to their owners.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    identity::Nid,
    keys::parts::ArrivingState,
    keys::wire::{Answer, Handover, Term},
    packed::Packed,
    value::Text,
};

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
    /// The keys that it may hold, although this host ranks higher. It claims any further such key.
    pub listed: BTreeSet<Text>,
    /// The keys that it has claimed, each with the last token at that time. The answer to an earlier question says nothing of such a key.
    pub claims: BTreeMap<Text, u64>,
    pub inquiries: BTreeMap<Text, KeyInquiry>,
    /// Its last offer of each key.
    pub offers: BTreeMap<Text, Offer>,
}

/// A list that is being read.
#[derive(Debug)]
pub(super) struct Meeting {
    pub token: u64,
    /// The token of the question for the first page.
    pub first_token: u64,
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
    /// [`Answer::Later`] until the host has taken the state or refused it.
    pub answer: Answer,
    pub asked_at: Duration,
}

impl Offer {
    pub(super) fn has_expired(&self, now: Duration) -> bool {
        self.answer != Answer::Later && now >= self.asked_at + OFFER_MEMORY
    }
}

/// A state on its way to this host.
#[derive(Debug)]
pub(super) struct Arrival {
    pub giver: Nid,
    pub handover: Handover,
    /// The term of the instance that has stopped.
    pub former_term: Term,
    pub state: ArrivingState,
    /// The tokens of its claims and of its `Read` that have no answer.
    pub claims: BTreeSet<u64>,
    pub reading: Option<u64>,
}

/// The state of a key that has no instance.
#[derive(Debug)]
pub(super) struct StoppedState {
    pub state: Packed,
    /// The hosts that have not taken it, each with its hosting and the kind of the offer.
    pub refusals: BTreeSet<(Nid, Option<u64>, Handover)>,
    /// Why the last of these has not.
    pub refusal: Option<String>,
    /// The hosts that may take it later. They get another offer once all others have had theirs.
    pub deferrals: BTreeSet<Nid>,
    /// When a host that may be able to read it has first failed to start it.
    pub failing_since: Option<Duration>,
    /// When the next round of offers may begin.
    pub due: Duration,
    /// Set if this host cannot read it.
    pub unreadable: Option<String>,
}

impl StoppedState {
    pub(super) fn new(state: Packed) -> Box<StoppedState> {
        Box::new(StoppedState {
            state,
            refusals: BTreeSet::new(),
            refusal: None,
            deferrals: BTreeSet::new(),
            failing_since: None,
            due: Duration::ZERO,
            unreadable: None,
        })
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
