//! [`Hub`]: the topics or the shared values of one group, which every thread of the program reads and changes.
//!
//! A message or a read would otherwise cross to the node's thread and back. A task on that thread makes the requests (`topics/task.rs`, `values/task.rs`).

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use chinwag_protocol::{
    allowance::Allowance,
    call::CallError,
    identity::Gid,
    sync::Mutex,
    topics::{MOST_STATED_BYTES, TopicAllowances, TopicFigures, Topics, TopicsConfig},
    values::{MOST_BYTES, Replica, Schedule, ValueFigures},
};
use tokio::sync::Notify;

use crate::{
    limits::load::Fill,
    runtime::{clock::Uptime, errors::stopping, watch},
    settings::{Settings, defaults},
};

/// How long members take to find a seed that has restarted: they look every 100 ms, and then join through it.
const FINDING_TIME: Duration = Duration::from_millis(300);

/// A state machine that readers wait for.
pub(crate) trait Machine: Send + 'static {
    /// The readers that have something to take. The id 0 stands for all who wait in [`Hub::until`].
    fn woken(&mut self) -> &mut Vec<u64>;

    /// Whether the node is a member of the group, as far as the machine has been told.
    fn is_member(&self) -> bool;
}

impl Machine for Topics {
    fn woken(&mut self) -> &mut Vec<u64> {
        Topics::woken(self)
    }

    fn is_member(&self) -> bool {
        Topics::is_member(self)
    }
}

/// The shared values of a group on this node.
pub(crate) struct Values {
    pub replica: Replica,
    pub schedule: Schedule,
    /// Since when the node is a member of the group, or `None` if it is none.
    pub member_since: Option<Duration>,
    /// Whether the application has had a handle, and so may read at any time.
    pub is_used: bool,
    /// Whether a member has confirmed that it has all of the replica, since this node was last a member itself.
    pub is_handed_over: bool,
}

impl Values {
    /// Returns whether the replica may have writes that would end with this node's part in the group.
    pub(crate) fn has_to_hand_over(&self) -> bool {
        !self.is_handed_over && !self.replica.seen().0.is_empty()
    }
}

impl Machine for Values {
    fn woken(&mut self) -> &mut Vec<u64> {
        self.replica.woken()
    }

    fn is_member(&self) -> bool {
        self.member_since.is_some()
    }
}

struct HubState<M> {
    machine: M,
    readers: BTreeMap<u64, Waker>,
    is_closed: bool,
}

/// A state machine behind a lock. Nobody who waits for it needs a timer, so it works under any executor.
pub(crate) struct Hub<M> {
    pub gid: Gid,
    shared: Mutex<HubState<M>>,
    /// Wakes the task that makes the requests.
    pub work: Notify,
    progress: Notify,
    /// Whether somebody has begun to wait since the last progress. The task then looks again soon, because time alone can end a wait.
    is_awaited: AtomicBool,
    /// A copy of [`Machine::is_member`], which every message and write checks.
    is_member: AtomicBool,
    uptime: Uptime,
}

impl<M: Machine> Hub<M> {
    pub(crate) fn new(gid: Gid, machine: M, uptime: Uptime) -> Hub<M> {
        Hub {
            gid,
            is_member: machine.is_member().into(),
            shared: Mutex::new(HubState { machine, readers: BTreeMap::new(), is_closed: false }),
            work: Notify::new(),
            progress: Notify::new(),
            is_awaited: AtomicBool::new(false),
            uptime,
        }
    }

    pub(crate) fn is_member(&self) -> bool {
        self.is_member.load(Ordering::Relaxed)
    }

    /// The time since the node started, by its clock.
    pub(crate) fn now(&self) -> Duration {
        self.uptime.read()
    }

    fn locked<T>(&self, work: impl FnOnce(&mut HubState<M>) -> T) -> T {
        let mut shared = self.shared.lock();
        let result = work(&mut shared);
        let HubState { machine, readers, .. } = &mut *shared;
        self.is_member.store(machine.is_member(), Ordering::Relaxed);
        if machine.woken().is_empty() {
            return result;
        }
        let has_progress = machine.woken().contains(&0);
        let woken: Vec<Waker> = machine.woken().drain(..).filter_map(|id| readers.remove(&id)).collect();
        // a reader on another thread would otherwise find the lock taken
        drop(shared);
        for waker in woken {
            waker.wake();
        }
        if has_progress {
            self.note_progress();
        }
        result
    }

    /// Works on the machine. No code of the application may run in here.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut M) -> T) -> T {
        self.locked(|shared| work(&mut shared.machine))
    }

    /// Takes the next item of a reader, which is woken once there is one. Returns `None` after the last one of a node that has ended.
    pub(crate) fn poll<T>(
        &self,
        id: u64,
        task: &Context<'_>,
        take: impl FnOnce(&mut M) -> Option<T>,
    ) -> Poll<Option<T>> {
        self.locked(|shared| match take(&mut shared.machine) {
            None if !shared.is_closed => {
                shared.readers.insert(id, task.waker().clone());
                Poll::Pending
            }
            item => Poll::Ready(item),
        })
    }

    /// Removes a reader.
    pub(crate) fn remove(&self, id: u64, remove: impl FnOnce(&mut M)) {
        // a waker can own a task, so it is dropped outside of the lock
        let _waker = self.locked(|shared| {
            remove(&mut shared.machine);
            shared.readers.remove(&id)
        });
        self.work.notify_one();
        self.note_progress();
    }

    /// Tries something again and again, until it has a result.
    ///
    /// # Errors
    /// Those of `attempt`, and `Stopping` once the node has ended.
    pub(crate) async fn until<T>(
        &self,
        mut attempt: impl FnMut(&mut M, Duration) -> Result<Option<T>, CallError>,
    ) -> Result<T, CallError> {
        loop {
            let progress = pin!(self.progress.notified());
            let now = self.now();
            let mut was_awaited = true;
            let result = self.locked(|shared| {
                let result =
                    if shared.is_closed { Err(stopping(&"this call")) } else { attempt(&mut shared.machine, now) };
                // this is set within the lock, so that whoever changes the machine next sees it
                was_awaited = !matches!(result, Ok(None)) || self.is_awaited.swap(true, Ordering::AcqRel);
                result
            });
            if let Some(result) = result? {
                return Ok(result);
            }
            if !was_awaited {
                self.work.notify_one();
            }
            progress.await;
        }
    }

    pub(crate) fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::Acquire)
    }

    /// Lets all who wait try again.
    pub(crate) fn note_progress(&self) {
        if self.is_awaited.swap(false, Ordering::AcqRel) {
            self.progress.notify_waiters();
        }
    }

    /// Ends all waits, because the node has ended.
    pub(crate) fn close(&self) {
        let readers = self.locked(|shared| {
            shared.is_closed = true;
            std::mem::take(&mut shared.readers)
        });
        readers.into_values().for_each(Waker::wake);
        self.note_progress();
    }
}

/// The hubs of one kind, by group.
pub(crate) struct ByGroup<M>(Mutex<BTreeMap<Gid, Arc<Hub<M>>>>);

impl<M> ByGroup<M> {
    /// Returns the hub of a group, and whether it was made now.
    pub(crate) fn find_or(&self, gid: &Gid, make: impl FnOnce() -> Hub<M>) -> (Arc<Hub<M>>, bool) {
        let mut hubs = self.0.lock();
        let is_new = !hubs.contains_key(gid);
        (hubs.entry(gid.clone()).or_insert_with(|| Arc::new(make())).clone(), is_new)
    }

    pub(crate) fn find(&self, gid: &Gid) -> Option<Arc<Hub<M>>> {
        self.0.lock().get(gid).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Hub<M>>> {
        self.0.lock().values().cloned().collect()
    }

    /// Removes a hub if only its task holds it. Returns whether it has.
    pub(crate) fn remove_unused(&self, hub: &Arc<Hub<M>>) -> bool {
        let mut hubs = self.0.lock();
        Arc::strong_count(hub) == 2 && hubs.remove(&hub.gid).is_some()
    }
}

/// The hubs of a node. A group has none until a member uses topics or values in it.
pub(crate) struct Hubs {
    pub topics: ByGroup<Topics>,
    pub values: ByGroup<Values>,
    pub config: TopicsConfig,
    pub topic_bytes: TopicAllowances,
    pub value_bytes: Allowance,
    /// Has a receiver for each part that may still publish while the node ends.
    pub publishers: watch::Sender<()>,
    /// How long a removal is kept.
    pub removal_time: Duration,
    /// When the node started, in milliseconds since 1970.
    pub epoch: u64,
    /// Notified when values have changed, on a node that saves its state.
    pub unsaved: Option<Notify>,
    /// The time since its start before which the node takes no value for absent.
    pub unsure_until: Duration,
    /// The groups that the node has been in since their beginning.
    pub founded: Vec<Gid>,
    /// The groups whose values the node has had in full, which may be none: true while it has been a member ever since.
    whole: Mutex<BTreeMap<Gid, bool>>,
}

impl Hubs {
    pub(crate) fn new(settings: &Settings, epoch: u64, saves: bool) -> Hubs {
        let mut config = TopicsConfig::default();
        config.stall_time = settings.stall_time;
        config.most_bytes = settings.fitted(config.most_bytes);
        let topics = ByGroup(Mutex::default());
        let values = ByGroup(Mutex::default());
        let topic_bytes = TopicAllowances::new(&config, settings.fitted(defaults::STATED_BYTES));
        let value_bytes = Allowance::new(settings.bytes_of_values);
        Hubs {
            topics,
            values,
            config,
            topic_bytes,
            value_bytes,
            publishers: watch::Sender::default(),
            removal_time: settings.retained_age,
            epoch,
            unsaved: saves.then(Notify::new),
            unsure_until: Duration::ZERO,
            founded: Vec::new(),
            whole: Mutex::default(),
        }
    }

    /// Returns the hubs of a node that may have had members before it started, and has no way to find them.
    pub(crate) fn awaiting_former_members(self) -> Hubs {
        Hubs { unsure_until: FINDING_TIME, ..self }
    }

    pub(crate) fn founding(self, founded: Vec<Gid>) -> Hubs {
        Hubs { founded, ..self }
    }

    /// Returns `None` unless the node has had the values of a group in full, and else whether it has been a member ever since.
    pub(crate) fn was_whole(&self, gid: &Gid) -> Option<bool> {
        self.whole.lock().get(gid).copied()
    }

    /// Sets what [`was_whole`](Hubs::was_whole) returns.
    pub(crate) fn note_whole(&self, gid: &Gid, whole: Option<bool>) {
        match whole {
            Some(whole) => self.whole.lock().insert(gid.clone(), whole),
            None => self.whole.lock().remove(gid),
        };
    }

    /// Notes that the node misses writes from now on, because it leaves its groups.
    pub(crate) fn note_absence(&self) {
        for whole in self.whole.lock().values_mut() {
            *whole = false;
        }
    }

    /// Notes that values may have changed.
    pub(crate) fn touch(&self) {
        if let Some(unsaved) = &self.unsaved {
            unsaved.notify_one();
        }
    }

    pub(crate) fn topic_figures(&self) -> BTreeMap<String, TopicFigures> {
        self.topics.all().iter().map(|hub| (hub.gid.to_string(), hub.with(|topics| topics.figures()))).collect()
    }

    pub(crate) fn value_figures(&self) -> BTreeMap<String, ValueFigures> {
        self.values.all().iter().map(|hub| (hub.gid.to_string(), hub.with(|values| values.replica.figures()))).collect()
    }

    /// Returns how full each hub is, and all together.
    pub(crate) fn fills(&self) -> Vec<(&'static str, Fill)> {
        let fill = |name, held, most: usize| (name, Fill { held, most: most as u64 });
        let topics =
            self.topic_figures().into_values().map(|of| fill("topics.ownBytes", of.stated_bytes, MOST_STATED_BYTES));
        let values = self.value_figures().into_values().map(|of| fill("values.heldBytes", of.bytes, MOST_BYTES));
        let TopicAllowances { own, members, queued, .. } = &self.topic_bytes;
        let of_node = [
            ("topics.totalOwnBytes", own),
            ("topics.memberBytes", members),
            ("topics.queuedBytes", queued),
            ("values.totalBytes", &self.value_bytes),
        ];
        topics.chain(values).chain(of_node.map(|(name, all)| fill(name, all.held() as u64, all.most()))).collect()
    }
}
