//! [`Targets`]: which node sends the most, and which one answers. Faults that hit these find more bugs than random ones, because a leader
//! sends the most, and an answer is a promise that the node has to remember.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use chinwag_protocol::{call::Call, value::Text};
use tokio::{sync::Notify, time::timeout};

/// How many of the last requests show who sends the most. A guess: a few rounds of heartbeats.
const MAX_SENDERS: usize = 16;

/// How long a fault waits for an answer. A guess: the time of an election.
const PATIENCE: Duration = Duration::from_secs(3);

/// What has arrived on links, without the requests by which nodes watch each other.
#[derive(Default)]
pub(crate) struct Targets {
    /// Nothing is noted in a run that aims at no node.
    pub is_wanted: Cell<bool>,
    senders: RefCell<VecDeque<usize>>,
    /// How often each method was answered.
    answers: RefCell<BTreeMap<Text, u64>>,
    /// The last node that has answered one of the rarer methods.
    answerer: Cell<Option<usize>>,
    answered: Notify,
}

impl Targets {
    /// Notes a request. Returns its method if it counts.
    pub(crate) fn note_request(&self, from: usize, call: &Call) -> Option<Text> {
        if !self.is_wanted.get() || call.service == "membership" || call.is_protocol() && call.method != "recv" {
            return None;
        }
        let mut senders = self.senders.borrow_mut();
        senders.push_front(from);
        senders.truncate(MAX_SENDERS);
        Some(call.method.clone())
    }

    pub(crate) fn note_answer(&self, by: usize, method: Text) {
        let mut answers = self.answers.borrow_mut();
        let count = *answers.entry(method).and_modify(|count| *count += 1).or_insert(1);
        // the most frequent method is usually a heartbeat
        if answers.len() == 1 || answers.values().any(|other| *other > count) {
            self.answerer.set(Some(by));
            self.answered.notify_waiters();
        }
    }

    pub(crate) fn busiest(&self) -> Option<usize> {
        let senders = self.senders.borrow();
        senders.iter().rev().copied().max_by_key(|node| senders.iter().filter(|sender| *sender == node).count())
    }

    /// Returns the next node that answers, or the last one if none does for a while.
    pub(crate) async fn next_answerer(&self) -> Option<usize> {
        let _ = timeout(PATIENCE, self.answered.notified()).await;
        self.answerer.get()
    }
}
