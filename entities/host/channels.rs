//! [`Channels`]: the one-way messages that this host is sending, by sender and receiver.
//!
//! A channel has only committed messages. It goes on without its sender's task, so a slow handler of the sender holds up nothing that was
//! told before. It ends once the sender's row has what became of them.
//!
//! At most `FOR_ONE_RECEIVER` channels send to one receiver at a time. The others wait for their turn, which costs nothing but their
//! memory.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::{Rc, Weak},
    sync::Arc,
};

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::outbox::{Letter, Outbox};

/// The most channels, and the bytes from which on no further one opens. The rows of the others are due, so the sweep finds them.
const MAX_CHANNELS: usize = 65_536;
const MAX_BYTES: usize = 256 << 20;

/// The bytes from which on a channel takes no more messages from its row.
const CHANNEL_BYTES: usize = 512 << 10;

/// The most messages that leave together, and the bytes from which on no further one joins them.
const BATCH: usize = 128;
const BATCH_BYTES: usize = 256 << 10;

/// How many channels begin to send at a time: half of the calls that a node has under way to a peer by default.
const MAX_STARTING_CHANNELS: usize = 128;

/// How many channels send to one receiver at a time. A guess: enough to fill its commits.
const FOR_ONE_RECEIVER: usize = 256;

/// The kind and the key of a receiver.
type Receiver = (String, String);

/// The key of the sender, and the receiver.
type Route = (Arc<str>, Receiver);

pub(super) struct Channels {
    open: RefCell<BTreeMap<Route, Weak<Channel>>>,
    /// The turns for each receiver that has a channel.
    receivers: RefCell<BTreeMap<Receiver, Rc<Semaphore>>>,
    bytes: Cell<usize>,
    pub turns: Semaphore,
}

pub(super) struct Channel {
    channels: Rc<Channels>,
    pub route: Route,
    /// Whether the outbox of its sender is [jammed](crate::quota::Quota::is_jammed).
    pub is_jammed: Cell<bool>,
    turns: Rc<Semaphore>,
    waiting: RefCell<Vec<Rc<Letter>>>,
    /// The last message that has arrived. The row may still have it.
    last: RefCell<Option<Rc<Letter>>>,
    /// Whether a task sends its messages, or has failed to.
    is_taken: Cell<bool>,
}

fn bytes_of(letter: &Letter) -> usize {
    size_of::<Letter>() + letter.key.len() + letter.body.len()
}

/// Returns the first messages, until they have `most` bytes or more.
fn first<'a>(letters: impl Iterator<Item = &'a Rc<Letter>>, most: usize) -> Vec<Rc<Letter>> {
    let mut total = 0;
    let fits = |letter: &&Rc<Letter>| {
        let has_room = total < most;
        total += bytes_of(letter);
        has_room
    };
    letters.take_while(fits).cloned().collect()
}

impl Channels {
    pub(super) fn new() -> Rc<Channels> {
        Rc::new(Channels {
            open: RefCell::default(),
            receivers: RefCell::default(),
            bytes: Cell::new(0),
            turns: Semaphore::new(MAX_STARTING_CHANNELS),
        })
    }

    /// Gives the channels of a key the messages of its committed row. Returns those that now need a task.
    pub(super) fn fill(self: &Rc<Channels>, key: &Arc<str>, outbox: &Outbox, is_jammed: bool) -> Vec<Rc<Channel>> {
        // a channel whose messages have left the row must not go on sending them
        for channel in &self.of_sender(key) {
            channel.set(Vec::new());
        }
        let fill = |letters: Vec<&Rc<Letter>>| {
            let channel = self.find_or_open((key.clone(), (letters[0].kind.clone(), letters[0].key.clone())))?;
            channel.is_jammed.set(is_jammed);
            let last = channel.last.borrow().clone();
            let arrived =
                last.and_then(|last| letters.iter().position(|letter| letter.is(&last))).map_or(0, |at| at + 1);
            channel.set(first(letters.into_iter().skip(arrived), CHANNEL_BYTES));
            let needs_task = !channel.waiting.borrow().is_empty() && !channel.is_taken.replace(true);
            needs_task.then_some(channel)
        };
        outbox.channels().filter_map(fill).collect()
    }

    pub(super) fn of_sender(&self, key: &Arc<str>) -> Vec<Rc<Channel>> {
        let open = self.open.borrow();
        let channels = open.range((key.clone(), Receiver::default())..).take_while(|((sender, _), _)| sender == key);
        channels.filter_map(|(_, channel)| channel.upgrade()).collect()
    }

    fn find_or_open(self: &Rc<Channels>, route: Route) -> Option<Rc<Channel>> {
        let mut open = self.open.borrow_mut();
        if let Some(channel) = open.get(&route) {
            return channel.upgrade();
        }
        // the channels that wait for their turn leave half of the room to other receivers
        let would_wait = self.receivers.borrow().get(&route.1).is_some_and(|turns| turns.available_permits() == 0);
        let parts = if would_wait { 2 } else { 1 };
        if open.len() >= MAX_CHANNELS / parts || self.bytes.get() >= MAX_BYTES / parts {
            return None;
        }
        let new = || Rc::new(Semaphore::new(FOR_ONE_RECEIVER));
        let turns = self.receivers.borrow_mut().entry(route.1.clone()).or_insert_with(new).clone();
        let channel = Rc::new(Channel {
            channels: self.clone(),
            route: route.clone(),
            is_jammed: Default::default(),
            turns,
            waiting: Default::default(),
            last: Default::default(),
            is_taken: Default::default(),
        });
        open.insert(route, Rc::downgrade(&channel));
        Some(channel)
    }
}

impl Channel {
    fn set(&self, letters: Vec<Rc<Letter>>) {
        let sum = |letters: &[Rc<Letter>]| letters.iter().map(|letter| bytes_of(letter)).sum::<usize>();
        let added = sum(&letters);
        let removed = sum(&self.waiting.replace(letters));
        self.channels.bytes.set(self.channels.bytes.get() + added - removed);
    }

    /// Waits until the channel may send to its receiver.
    pub(super) async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        self.turns.acquire().await.ok()
    }

    /// Returns the messages that leave next. If there are none, the channel's task has to end.
    pub(super) fn next_batch(&self) -> Vec<Rc<Letter>> {
        let waiting = self.waiting.borrow();
        self.is_taken.set(!waiting.is_empty());
        // a message without a number leaves alone
        let numbered = waiting.iter().take(BATCH).take_while(|letter| letter.number.is_some()).count();
        first(waiting.iter().take(numbered.max(1)), BATCH_BYTES)
    }

    pub(super) fn note_arrived(&self, arrived: &[Rc<Letter>]) {
        let has_arrived = |letter: &Rc<Letter>| arrived.iter().any(|other| letter.is(other));
        let rest = self.waiting.borrow().iter().filter(|letter| !has_arrived(letter)).cloned().collect();
        self.set(rest);
        self.last.replace(arrived.last().cloned());
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.set(Vec::new());
        self.channels.open.borrow_mut().remove(&self.route);
        // only this channel and the map hold it
        if Rc::strong_count(&self.turns) == 2 {
            self.channels.receivers.borrow_mut().remove(&self.route.1);
        }
    }
}
