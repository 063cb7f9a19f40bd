//! The questions about keys, and their answers. They travel in [batches](super::Batch), by `comm.keys`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{
    listing::{KeyLoad, KeyRange, ListingMark},
    view::View,
};
use crate::{envelope::bytes_of, identity::Nid, packed::Packed, value::Text};

/// The largest state that moves to another host.
pub const MAX_STATE_BYTES: usize = 64 << 20;

/// The most bytes of a state in one request or answer. These also pass a third member, as Base64.
pub const MAX_PART_BYTES: usize = 512 << 10;

/// The term of an instance.
pub type Term = crate::singleton::Term<Nid>;

/// A question about a name of the envelope's group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The name.
    pub name: Text,
    /// The number of the asker's hosting. A sender that only locates a key has none.
    pub hosting: Option<u64>,
    /// The question.
    pub question: Question,
}

/// Why a state is offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Handover {
    /// The key returns to its owner. The giver keeps the state until the key has started there.
    Return,
    /// The giver cannot read the state, and keeps it until the key has started on any host.
    Trial,
    /// The giver drains. Any host takes the state as soon as it has the bytes.
    Final,
}

/// What a node asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    /// Asks for a page of the keys for which the asker ranks higher. The answer is [`Answer::Met`].
    Meet {
        /// Differs each time that the asker lists the host anew, as after a verdict.
        sighting: u64,
        /// The last key of the page before.
        after: Option<Text>,
    },
    /// Asks whether the host holds a key. The answer is [`Answer::Held`] or [`Answer::Absent`].
    Holds {
        /// The key.
        key: Text,
        /// The term in which the asker runs it.
        term: Option<Term>,
    },
    /// Asks for the instance of a key. The answer is [`Answer::Here`], [`Answer::Ask`], [`Answer::Absent`], [`Answer::Refused`],
    /// [`Answer::Full`] or [`Answer::Failed`].
    Locate {
        /// The key.
        key: Text,
        /// Whether the host starts it if it runs nowhere.
        may_start: bool,
        /// For how long the asker has been asking. It is told of a constructor that has failed between two of its questions.
        waited: Duration,
    },
    /// Offers the state of a key. The answer is [`Answer::Taken`], [`Answer::Refused`], [`Answer::Full`], [`Answer::Failed`] or
    /// [`Answer::Unreadable`].
    Take {
        /// The key.
        key: Text,
        /// Rises with each offer of the asker, so that a late copy of an earlier one has no effect.
        number: u64,
        /// The term of the instance that has stopped.
        term: Term,
        /// The term in which the state began.
        birth: Term,
        /// Why it is offered.
        handover: Handover,
        /// The length of the state.
        length: usize,
        /// The state, unless it is longer than [`MAX_PART_BYTES`].
        #[serde(with = "bytes_of")]
        state: Packed,
    },
    /// Asks for a part of a state that the host offers. The answer is [`Answer::Part`] or [`Answer::Refused`].
    Read {
        /// The key.
        key: Text,
        /// The term of the instance that has stopped.
        term: Term,
        /// Where the part begins.
        offset: usize,
    },
    /// Says that the asker holds a key for which the host ranks higher. The answer is [`Answer::Noted`].
    Claim {
        /// The key.
        key: Text,
    },
    /// Drops the state of a key if no host can read it. The answers are those for a `Locate` that may not start the key.
    Discard {
        /// The key.
        key: Text,
    },
    /// Does the same, and also stops the key if it runs, because its stored state has been deleted.
    Delete {
        /// The key.
        key: Text,
    },
    /// Begins a page of a [listing](super::listing). The answer is [`Answer::Mark`].
    Mark,
    /// Asks for the keys that the host holds, or has given away since a mark. The answer is [`Answer::Listed`] or [`Answer::Refused`].
    List {
        /// The keys that are asked for.
        range: KeyRange,
        /// The host's answer to [`Question::Mark`].
        since: ListingMark,
    },
    /// Asks for the busiest keys. The driver answers with [`Answer::Loads`].
    Loads,
}

impl Question {
    /// Returns the key that it is about.
    pub fn key(&self) -> Option<&Text> {
        match self {
            Question::Meet { .. } | Question::Mark | Question::List { .. } | Question::Loads => None,
            Question::Holds { key, .. }
            | Question::Locate { key, .. }
            | Question::Take { key, .. }
            | Question::Read { key, .. }
            | Question::Claim { key }
            | Question::Discard { key }
            | Question::Delete { key } => Some(key),
        }
    }
}

/// What a node answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The node cannot answer yet, and has to be asked again.
    Later,
    /// A page of keys.
    Met {
        /// The keys, in order.
        keys: Vec<Text>,
        /// Whether a further page may follow.
        has_more: bool,
        /// The nodes that may hold keys, as the answering node knows them.
        holders: Vec<Nid>,
    },
    /// The host holds the key, and runs it in this term if it is open.
    Held(Option<Term>),
    /// The host does not hold the key. For `Locate`, nobody does.
    Absent,
    /// The key is open.
    Here {
        /// The name of its instance among the host's services.
        address: Text,
        /// The term in which its state began. A move does not change it.
        birth: Term,
    },
    /// Another host knows more.
    Ask(Nid),
    /// The host has taken the state, or runs the key already.
    Taken,
    /// A part of a state.
    Part(#[serde(with = "bytes_of")] Packed),
    /// The host has noted the claim.
    Noted,
    /// The node is not the one to start the key.
    Refused,
    /// The host has as many instances as it may have.
    Full(u64),
    /// The key has not started, for this reason.
    Failed(String),
    /// The host cannot read the state that it was offered, for this reason.
    Unreadable(String),
    /// How far the host has got with giving keys away.
    Mark(ListingMark),
    /// The first keys of a range, in order.
    Listed(Vec<Text>),
    /// The busiest keys of the host.
    Loads(Vec<KeyLoad>),
}

impl Request {
    /// Returns the answer of a node that does not host the name.
    pub fn answer_of_member(&self, from: &Nid, view: &View) -> Answer {
        match &self.question {
            Question::Meet { .. } if view.hosting_of(from) != self.hosting => Answer::Later,
            Question::Meet { .. } => {
                Answer::Met { keys: Vec::new(), has_more: false, holders: view.holders().copied().collect() }
            }
            Question::Holds { .. } => Answer::Absent,
            // a later hosting meets the asker first
            Question::Claim { .. } => Answer::Noted,
            Question::Locate { .. }
            | Question::Take { .. }
            | Question::Read { .. }
            | Question::Discard { .. }
            | Question::Delete { .. }
            | Question::Mark
            | Question::List { .. }
            | Question::Loads => Answer::Refused,
        }
    }
}
