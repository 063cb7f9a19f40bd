//! [`StreamList`]: the queues that have something for one stream.

use std::{
    collections::BTreeMap,
    sync::Arc,
    task::{Context, Waker},
};

use chinwag_protocol::{identity::NodeAddr, link::Lane, packed::Packed, stream::Next, sync::Mutex, window::SendWindow};

use super::{key::Key, outbox::Outbox, queue::SizeClass, thread::SendingThread};

/// How many streams a node remembers although nothing waits for them. A guess; a new stream costs a round trip.
const MAX_IDLE_STREAMS: usize = 2_048;

/// The node of an actor. The key may name the actor, too.
#[derive(Clone, Copy)]
pub(crate) struct Peer<'a> {
    pub node: &'a NodeAddr,
    pub key: &'a Key,
}

/// A queue of an outbox.
#[derive(Clone)]
pub(crate) struct QueueRef {
    pub outbox: Arc<Outbox>,
    pub index: usize,
}

/// A queue that waits for a turn.
pub(crate) struct Listed {
    pub queue: QueueRef,
    pub next: Next,
}

/// A post without an answer.
pub(crate) struct SentPost {
    pub message: Packed,
    /// The queue of each part.
    pub parts: Vec<QueueRef>,
}

/// A stream that its receiver has opened.
pub(crate) struct OpenStream {
    pub id: u32,
    pub window: SendWindow<SentPost>,
    /// The posts with refusals that cannot be confirmed yet, each with the lane of its actor. A call in that lane may not have left, and
    /// must be refused, too.
    pub unconfirmed: Vec<(u64, Lane)>,
}

/// What any thread has of the stream from one thread to one peer.
pub(crate) struct StreamList {
    pub node: NodeAddr,
    pub key: Key,
    pub class: SizeClass,
    /// `None` for the node's thread.
    pub thread: Option<Arc<SendingThread>>,
    state: Mutex<ListState>,
}

#[derive(Default)]
struct ListState {
    listed: Vec<Listed>,
    has_task: bool,
    /// The task while it sleeps, and whether it could send a part.
    sleeper: Option<(Waker, bool)>,
    /// The stream, while no task has it.
    idle: Option<OpenStream>,
}

impl StreamList {
    pub(crate) fn peer(&self) -> Peer<'_> {
        Peer { node: &self.node, key: &self.key }
    }

    /// Lists a queue, and returns whether the stream needs a task.
    pub(crate) fn add(&self, listed: Listed) -> bool {
        let is_call = matches!(listed.next, Next::Call | Next::CallBehindLetters);
        let mut state = self.state.lock();
        state.listed.push(listed);
        let needs_task = !std::mem::replace(&mut state.has_task, true);
        let sleeper = state.sleeper.take_if(|(_, takes_parts)| *takes_parts || is_call);
        drop(state);
        if let Some((task, _)) = sleeper {
            task.wake();
        }
        needs_task
    }

    /// Moves the listed queues into an empty vector.
    pub(crate) fn take_listed(&self, listed: &mut Vec<Listed>) {
        std::mem::swap(&mut self.state.lock().listed, listed);
    }

    /// Lets the task sleep until a queue is listed that it can serve. Returns false if any is listed already.
    pub(crate) fn sleep(&self, task: &Context<'_>, takes_parts: bool) -> bool {
        let mut state = self.state.lock();
        state.sleeper = Some((task.waker().clone(), takes_parts));
        state.listed.is_empty()
    }

    /// Returns the stream that the last task has left.
    pub(crate) fn take_stream(&self) -> Option<OpenStream> {
        self.state.lock().idle.take()
    }

    /// Notes that the task ends, and keeps its stream. Returns false, and changes nothing, if a queue is listed.
    pub(crate) fn end_task(&self, stream: &mut Option<OpenStream>) -> bool {
        let mut state = self.state.lock();
        if !state.listed.is_empty() {
            return false;
        }
        *state = ListState { idle: stream.take(), ..ListState::default() };
        true
    }
}

/// The streams of a node, by peer, thread and class.
#[derive(Default)]
pub(crate) struct Streams(Mutex<StreamTable>);

#[derive(Default)]
struct StreamTable {
    lists: BTreeMap<(Key, usize, SizeClass), Arc<StreamList>>,
    /// How many it had after the idle ones were last dropped.
    kept: usize,
}

impl Streams {
    pub(crate) fn of(&self, peer: Peer<'_>, thread: Option<Arc<SendingThread>>, class: SizeClass) -> Arc<StreamList> {
        // the list holds its thread, so no other one gets that address
        let name = (peer.key.of_its_node(), thread.as_ref().map_or(0, |thread| Arc::as_ptr(thread).addr()), class);
        let StreamTable { lists, kept } = &mut *self.0.lock();
        if let Some(list) = lists.get(&name) {
            return list.clone();
        }
        if lists.len() >= *kept + MAX_IDLE_STREAMS {
            lists.retain(|_, list| Arc::strong_count(list) > 1);
            *kept = lists.len();
        }
        let list = StreamList { node: peer.node.clone(), key: name.0.clone(), class, thread, state: Mutex::default() };
        lists.entry(name).or_insert(Arc::new(list)).clone()
    }
}
