//! [`Monitors`]: both ends of the monitors of unnamed actors. [`registry`](chinwag_protocol::monitor::registry) describes the exchange, and
//! `requests.rs` makes its requests.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use chinwag_protocol::{
    identity::Nid,
    monitor::{
        Down,
        registry::{MAX_NAMES, MAX_REGISTRATIONS, Notice, Registration, Registry},
    },
    sync::{Mutex, MutexGuard},
    value::Text,
};
use tokio::sync::{Notify, oneshot};

use crate::limits::load::Fill;

/// What a monitor learns by asking the node of its actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Inquiry {
    /// The node sends a notice when the actor ends, as long as it states this epoch.
    Registered(Text),
    /// The node runs, and has not reported that the actor has ended. It will send no notice.
    Unregistered,
    /// The node does not have the actor.
    Absent,
    /// The node has ended.
    NodeEnded,
    /// The node has not answered.
    Silent,
    /// The node takes no registrations from this one: it is a reference node, or this one has only the key of a tool.
    Unsupported,
}

/// A monitor's question whether its actor runs.
pub(crate) struct Question {
    pub actor: Text,
    pub answer: oneshot::Sender<Inquiry>,
}

/// The monitors that this node has of the actors of one other node.
#[derive(Default)]
struct MonitoredNode {
    /// The monitors, by their actors and their numbers.
    monitors: BTreeMap<(Text, u64), oneshot::Sender<Down>>,
    questions: VecDeque<Question>,
    /// The actors whose registrations have to be removed.
    unmonitored: BTreeSet<Text>,
    /// Whether a task makes the requests.
    is_served: bool,
}

impl MonitoredNode {
    fn monitors_of(&self, actor: &Text) -> impl Iterator<Item = &(Text, u64)> {
        self.monitors.range((actor.clone(), 0)..=(actor.clone(), u64::MAX)).map(|(key, _)| key)
    }

    fn remove_registration(&mut self, actor: Text) {
        if self.monitors_of(&actor).next().is_none() {
            self.unmonitored.insert(actor);
        }
    }

    /// Returns whether the caller has to start the task.
    fn claim_task(&mut self) -> bool {
        !std::mem::replace(&mut self.is_served, true)
    }
}

/// The monitors that this node has, and those that members have registered here. Any thread may use them.
pub(crate) struct Monitors {
    process: u64,
    hosts: Mutex<BTreeMap<Nid, MonitoredNode>>,
    /// Numbers the monitors and the requests.
    numbers: AtomicU64,
    registry: Mutex<Registry>,
    /// Wakes the task that sends the notices.
    pub has_notices: Notify,
    /// Whether that task has been started.
    pub is_notifying: AtomicBool,
}

impl Monitors {
    pub(crate) fn new(process: u64) -> Monitors {
        Monitors {
            process,
            hosts: Mutex::default(),
            numbers: AtomicU64::new(0),
            registry: Mutex::new(Registry::new(process, MAX_REGISTRATIONS)),
            has_notices: Notify::new(),
            is_notifying: AtomicBool::new(false),
        }
    }

    pub(crate) fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock()
    }

    /// Tells the members that monitor an actor of this node that it has ended.
    pub(crate) fn note_end(&self, actor: &str, why: Down) {
        if self.registry().note_end(actor, why) {
            self.has_notices.notify_one();
        }
    }

    pub(crate) fn fill(&self) -> Fill {
        Fill::new(self.registry().held(), MAX_REGISTRATIONS)
    }

    /// Adds a monitor, and returns its number.
    pub(crate) fn add(&self, host: Nid, actor: &Text, down: oneshot::Sender<Down>) -> u64 {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        let mut hosts = self.hosts.lock();
        let host = hosts.entry(host).or_default();
        host.unmonitored.remove(actor);
        host.monitors.insert((actor.clone(), number), down);
        number
    }

    /// Removes a monitor. Returns whether the caller has to start the task that makes the requests to its host.
    pub(crate) fn remove(&self, host: &Nid, actor: &Text, number: u64) -> bool {
        let mut hosts = self.hosts.lock();
        let Some(host) = hosts.get_mut(host) else { return false };
        // a notice ends its registration
        if host.monitors.remove(&(actor.clone(), number)).is_none() {
            return false;
        }
        host.remove_registration(actor.clone());
        host.claim_task()
    }

    /// Queues a question. Returns whether the caller has to start that task.
    pub(crate) fn ask(&self, host: Nid, question: Question) -> bool {
        let mut hosts = self.hosts.lock();
        let host = hosts.entry(host).or_default();
        host.questions.push_back(question);
        host.claim_task()
    }

    /// Returns the next request to a host, and the questions that it asks. If there is none, the task has to end.
    pub(crate) fn next_request(&self, node: &Nid) -> Option<(Registration, Vec<Question>)> {
        let mut hosts = self.hosts.lock();
        let host = hosts.get_mut(node)?;
        let awaited = std::iter::from_fn(|| host.questions.pop_front()).filter(|question| !question.answer.is_closed());
        let questions = Vec::from_iter(awaited.take(MAX_NAMES));
        let remove = Vec::from_iter(std::iter::from_fn(|| host.unmonitored.pop_first()).take(MAX_NAMES));
        if questions.is_empty() && remove.is_empty() {
            host.is_served = false;
            host.questions = VecDeque::new();
            if host.monitors.is_empty() {
                hosts.remove(node);
            }
            return None;
        }
        let add = questions.iter().map(|question| question.actor.clone()).collect();
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        Some((Registration { process: self.process, number, add, remove }, questions))
    }

    /// Takes all questions that wait for a host.
    pub(crate) fn take_questions(&self, host: &Nid) -> VecDeque<Question> {
        self.hosts.lock().get_mut(host).map(|host| std::mem::take(&mut host.questions)).unwrap_or_default()
    }

    /// Queues removals again that a host may not have got.
    pub(crate) fn repeat_removals(&self, host: &Nid, actors: Vec<Text>) {
        if let Some(host) = self.hosts.lock().get_mut(host) {
            for actor in actors {
                host.remove_registration(actor);
            }
        }
    }

    /// Ends the monitors of the actors that a host has reported.
    pub(crate) fn take_notices(&self, node: &Nid, notices: Vec<Notice>) {
        let mut hosts = self.hosts.lock();
        let Some(host) = hosts.get_mut(node) else { return };
        let mut ended = Vec::new();
        for Notice { actor, why } in notices {
            for key in Vec::from_iter(host.monitors_of(&actor).cloned()) {
                ended.extend(host.monitors.remove(&key).map(|down| (down, why)));
            }
        }
        if host.monitors.is_empty() && !host.is_served {
            hosts.remove(node);
        }
        drop(hosts);
        for (down, why) in ended {
            // an error means that the monitor has just been dropped
            let _ = down.send(why);
        }
    }
}
