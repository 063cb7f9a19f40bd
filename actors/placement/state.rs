//! [`Placement`]: what a node has of keys and singletons, as a sender and as a host.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak, atomic::AtomicBool},
};

use chinwag_protocol::{
    identity::{Gid, Nid},
    keys::{Answer, Request},
    sync::Mutex,
    value::Text,
};
use tokio::sync::{mpsc, oneshot};

use super::{keys::hosts::Hosts, questions::QuestionQueue};
use crate::runtime::watch;

/// A question for the task of a host.
pub(crate) struct Asked {
    pub from: Nid,
    pub request: Request,
    pub answer: oneshot::Sender<Answer>,
}

/// A member, a kind of question, and a group.
type QuestionKey = (Nid, &'static str, Gid);

/// What a node knows of the hosts of keys, and the names that it hosts.
#[derive(Default)]
pub(crate) struct Placement {
    /// Whether the task runs that makes the routes of keys follow their hosts.
    pub has_router: AtomicBool,
    /// The hosts of the names to whose keys this node sends, as the routes last followed them.
    pub views: watch::Sender<BTreeMap<Text, Arc<Hosts>>>,
    /// The tasks of the names that this node hosts. Admission and the size of a batch bound their questions.
    hosted: Mutex<BTreeMap<Text, mpsc::UnboundedSender<Asked>>>,
    questions: Mutex<BTreeMap<QuestionKey, Weak<QuestionQueue>>>,
}

impl Placement {
    /// Lets a task answer the questions about a name, until it drops the receiver.
    pub(crate) fn host(&self, fact_key: Text) -> mpsc::UnboundedReceiver<Asked> {
        let (ask, asked) = mpsc::unbounded_channel();
        let mut hosted = self.hosted.lock();
        hosted.retain(|_, task| !task.is_closed());
        hosted.insert(fact_key, ask);
        asked
    }

    /// Returns whether this node hosts a name.
    pub(crate) fn hosts_any(&self) -> bool {
        self.hosted.lock().values().any(|task| !task.is_closed())
    }

    /// Passes a question to the task of a name. Returns it if there is none.
    pub(crate) fn ask_host(&self, fact_key: &str, asked: Asked) -> Option<Asked> {
        match self.hosted.lock().get(fact_key) {
            Some(task) => task.send(asked).err().map(|refused| refused.0),
            None => Some(asked),
        }
    }

    /// Returns the queue of the questions of a kind to a member.
    pub(crate) fn questions(&self, member: Nid, kind: &'static str, gid: &Gid) -> Arc<QuestionQueue> {
        let key = (member, kind, gid.clone());
        let mut queues = self.questions.lock();
        if let Some(known) = queues.get(&key).and_then(Weak::upgrade) {
            return known;
        }
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::new(QuestionQueue::new());
        queues.insert(key, Arc::downgrade(&queue));
        queue
    }
}
