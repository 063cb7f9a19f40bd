//! [`Keys`]: what a node has of the [actors for each key](chinwag_protocol::keys), as a sender and as a host.

mod hosts;
mod line;
mod questions;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use chinwag_protocol::{
    call::CallError,
    identity::{Gid, Nid},
    keys::{Answer, KeyName, Request},
    sync::Mutex,
    value::Text,
};
use tokio::sync::{Notify, mpsc, oneshot};

pub(crate) use self::{
    hosts::Hosts,
    line::{KeyLine, LineRoute, LineState, Located, Refused, is_gone},
    questions::{PlacedBatch, QuestionQueue},
};
use super::outboxes::{CallBounds, Item, Outbox, Outgoing};
use crate::runtime::watch;

/// The most lines that a node keeps although no address uses them. A guess: as many as it may have unnamed actors.
const MAX_UNUSED_LINES: usize = 131_072;

/// A question for the task of a host.
pub(crate) struct Asked {
    pub from: Nid,
    pub request: Request,
    pub answer: oneshot::Sender<Answer>,
}

/// A member, a kind of question, and a group.
type QuestionKey = (Nid, &'static str, Gid);

/// The lines of a node, and the names that it hosts.
pub(crate) struct Keys {
    bounds: CallBounds,
    /// By the services of their keys, with the number from which on unused ones are dropped.
    lines: Mutex<(BTreeMap<Text, Arc<KeyLine>>, usize)>,
    /// The lines that need a task.
    without_task: Mutex<Vec<Arc<KeyLine>>>,
    pub needs_tasks: Notify,
    /// Whether the task runs that starts those tasks.
    pub has_router: AtomicBool,
    /// The hosts of the names that have lines, as the lines last followed them.
    pub views: watch::Sender<BTreeMap<Text, Arc<Hosts>>>,
    /// The tasks of the names that this node hosts. Admission and the size of a batch bound their questions.
    hosted: Mutex<BTreeMap<Text, mpsc::UnboundedSender<Asked>>>,
    questions: Mutex<BTreeMap<QuestionKey, Weak<QuestionQueue>>>,
}

impl Keys {
    pub(crate) fn new(bounds: CallBounds) -> Keys {
        Keys {
            bounds,
            lines: Mutex::new((BTreeMap::new(), MAX_UNUSED_LINES)),
            without_task: Mutex::default(),
            needs_tasks: Notify::new(),
            has_router: false.into(),
            views: watch::Sender::default(),
            hosted: Mutex::default(),
            questions: Mutex::default(),
        }
    }

    /// Returns the line of a key.
    pub(crate) fn line(&self, name: &KeyName) -> Arc<KeyLine> {
        let may_start = true;
        let service = name.service(may_start);
        let (lines, most) = &mut *self.lines.lock();
        if let Some(line) = lines.get(&service) {
            line.is_used.store(true, Ordering::Relaxed);
            return line.clone();
        }
        if lines.len() >= *most {
            lines.retain(|_, line| is_needed(line));
            *most = 2 * lines.len() + MAX_UNUSED_LINES;
        }
        let line = Arc::new(KeyLine::new(name.clone(), service.clone(), self.bounds));
        lines.insert(service, line.clone());
        line
    }

    /// Returns the line with a service, if there is one.
    pub(crate) fn find_line(&self, service: &str) -> Option<Arc<KeyLine>> {
        self.lines.lock().0.get(service).cloned()
    }

    /// Returns the lines for which something holds.
    pub(crate) fn lines(&self, holds: impl Fn(&KeyLine) -> bool) -> Vec<Arc<KeyLine>> {
        self.lines.lock().0.values().filter(|line| holds(line)).cloned().collect()
    }

    /// Drops the lines that nobody has used since the last call.
    pub(crate) fn forget_unused(&self) {
        self.lines.lock().0.retain(|_, line| line.is_used.swap(false, Ordering::Relaxed) || is_needed(line));
    }

    /// Gives a line a task, unless it has one.
    pub(crate) fn ensure_task(&self, line: &Arc<KeyLine>) {
        if !line.has_task.swap(true, Ordering::AcqRel) {
            self.without_task.lock().push(line.clone());
            self.needs_tasks.notify_one();
        }
    }

    pub(crate) fn take_without_task(&self) -> Vec<Arc<KeyLine>> {
        std::mem::take(&mut self.without_task.lock())
    }

    /// Gives letters that have not been run back to their line, if they are for a key whose instance is gone. Returns the others.
    pub(crate) fn take_back(&self, outbox: &Outbox, letters: Vec<Outgoing>, why: &CallError) -> Vec<Outgoing> {
        let service = outbox.line.get().filter(|_| is_gone(why));
        let Some(line) = service.and_then(|service| self.find_line(service)) else {
            return letters;
        };
        let mut others = Vec::new();
        for letter in letters {
            match letter.place {
                Some(place) => {
                    let refused = Refused { number: place.number, item: Item::Letter(letter), why: why.clone() };
                    if let Some(Refused { item: Item::Letter(late), .. }) = line.note_refusal(refused) {
                        others.push(late);
                    }
                }
                None => others.push(letter),
            }
        }
        self.ensure_task(&line);
        others
    }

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

    /// Drops the messages that wait, because the node has ended. They hold its wiring.
    pub(crate) fn close(&self) {
        let lines = std::mem::take(&mut self.lines.lock().0);
        for line in lines.into_values().chain(self.take_without_task()) {
            line.close();
        }
    }
}

fn is_needed(line: &Arc<KeyLine>) -> bool {
    Arc::strong_count(line) > 1 || line.has_letters_under_way()
}
