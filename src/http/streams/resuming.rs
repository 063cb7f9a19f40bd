//! Lets a client go on with the messages of a topic after its connection has broken.
//!
//! A subscription outlives its connection for a while, and keeps the last events that it has sent. The id of an event names the
//! subscription and counts its events. A client that states its last id gets all later events, or else first a `gap`.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use chinwag_actors::sharing::{Messages, Topic};
use chinwag_protocol::{
    call::CallError,
    identity::Gid,
    sync::{Mutex, MutexGuard},
    value::{Object, Value},
};
use futures_util::Stream;
use tokio::runtime::Handle;

use super::{encodings::Encodings, progress::ReadProgress, text::Event};
use crate::http::socket::SocketOf;

/// How long a subscription waits for its client. A guess: browsers connect again after three seconds.
const LINGER: Duration = Duration::from_secs(30);

/// The bytes of sent events that a subscription keeps, beside the last one. A guess: what a network holds of a usual stream.
const KEPT_BYTES: usize = 64 << 10;

/// With more subscriptions than this, one ends with its connection. A guess: twice the connections of a node.
const MAX_LINGERING: usize = 16_384;

struct Subscription {
    topic: (Gid, String),
    messages: Messages<Value>,
    encodings: Encodings,
    /// The last events, of which the last one has the number `count`.
    sent: VecDeque<Event>,
    bytes: usize,
    count: u64,
    /// Counts the connections. Only the latest gets events: the node may not have noticed yet that an earlier one has broken.
    connection: u64,
}

type LockedSubscription = Arc<Mutex<Subscription>>;

/// The subscriptions of the clients of a node, by their names.
#[derive(Clone, Default)]
pub(crate) struct Resumable(Arc<Mutex<BTreeMap<String, LockedSubscription>>>);

impl std::fmt::Debug for Resumable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Resumable")
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

fn event(name: &str, missed: Option<Value>) -> Value {
    let gap = missed.into_iter().flat_map(|missed| [("missed", missed), ("sid", Value::Null)]);
    Value::Object([("event", Value::from(name))].into_iter().chain(gap).collect::<Object>())
}

impl Resumable {
    /// Returns the events of a topic after the one with the id `last`, or from now on.
    pub(super) async fn follow(
        &self,
        topic: &Topic<Value>,
        name: (Gid, String),
        last: Option<&str>,
        encodings: &Encodings,
    ) -> Result<Following, CallError> {
        if let Some(following) = last.and_then(|last| self.resume(&name, last)) {
            return Ok(following);
        }
        let messages = topic.messages().await?;
        let shared = Arc::new(Mutex::new(Subscription {
            topic: name,
            messages,
            encodings: encodings.clone(),
            sent: VecDeque::new(),
            bytes: 0,
            count: 0,
            connection: 0,
        }));
        let name = format!("{:032x}", rand::random::<u128>());
        lock(&self.0).insert(name.clone(), shared.clone());
        // the gap comes before the new id, so that a client that has the id has also been told of the gap
        let gap = last.map(|_| Event::new(&event("gap", Some(Value::Null)), None));
        let first =
            gap.into_iter().chain([Event::new(&event("subscribed", None), Some(&format!("{name}-0")))]).collect();
        Ok(Following { all: self.clone(), name, shared, connection: 0, first, progress: None })
    }

    fn resume(&self, topic: &(Gid, String), last: &str) -> Option<Following> {
        let (name, number) = last.trim().split_once('-')?;
        let all = lock(&self.0);
        let shared = all.get(name)?;
        let mut subscription = lock(shared);
        let behind = subscription.count.checked_sub(number.parse().ok()?)?;
        if subscription.topic != *topic {
            return None;
        }
        subscription.connection += 1;
        subscription.messages.set_away(false);
        let kept = subscription.sent.len();
        let missed = behind.saturating_sub(kept as u64);
        // the events that are no longer kept can have been gaps themselves
        let gap = (missed > 0).then(|| Event::new(&event("gap", Some(Value::Null)), None));
        let first =
            gap.into_iter().chain(subscription.sent.range(kept - (behind - missed) as usize..).cloned()).collect();
        Some(Following {
            all: self.clone(),
            name: name.to_owned(),
            shared: shared.clone(),
            connection: subscription.connection,
            first,
            progress: None,
        })
    }

    /// Ends a subscription, unless it has a later connection.
    fn end(&self, name: &str, connection: u64) {
        let mut all = lock(&self.0);
        if all.get(name).is_some_and(|shared| lock(shared).connection == connection) {
            all.remove(name);
        }
    }
}

/// The events of a subscription on one connection.
pub(super) struct Following {
    all: Resumable,
    name: String,
    shared: LockedSubscription,
    connection: u64,
    first: VecDeque<Event>,
    progress: Option<ReadProgress>,
}

impl Following {
    /// Makes publishers wait for as long as the client reads from this socket, even if the stream takes no message meanwhile.
    pub(super) fn watch_progress(&mut self, socket: SocketOf, client: SocketAddr, stall_time: Duration) {
        let shared = self.shared.clone();
        let connection = self.connection;
        self.progress = Some(ReadProgress::watch(socket, client, stall_time, move || {
            let subscription = lock(&shared);
            if subscription.connection == connection {
                // this begins the stall time again
                subscription.messages.set_away(false);
            }
        }));
    }
}

impl Stream for Following {
    type Item = Event;

    fn poll_next(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Event>> {
        if let Some(event) = self.first.pop_front() {
            return Poll::Ready(Some(event));
        }
        let mut subscription = lock(&self.shared);
        if subscription.connection != self.connection {
            return Poll::Ready(None);
        }
        let Subscription { messages, encodings, count, .. } = &*subscription;
        let id = || Some(format!("{}-{}", self.name, count + 1));
        let polled =
            encodings.poll_event(|read| messages.poll_with(task, read).map(|item| item.map(Messages::to_event)), id);
        let Some(event) = ready!(polled) else { return Poll::Ready(None) };
        if let Some(progress) = &self.progress {
            progress.note_sent();
        }
        subscription.count += 1;
        while subscription.bytes > KEPT_BYTES {
            subscription.bytes -= subscription.sent.pop_front().map_or(subscription.bytes, |oldest| oldest.len());
        }
        subscription.bytes += event.len();
        subscription.sent.push_back(event.clone());
        Poll::Ready(Some(event))
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let all = self.all.clone();
        let name = std::mem::take(&mut self.name);
        let connection = self.connection;
        let subscription = lock(&self.shared);
        if subscription.connection == connection {
            subscription.messages.set_away(true);
        }
        drop(subscription);
        match Handle::try_current() {
            Ok(runtime) if lock(&all.0).len() <= MAX_LINGERING => drop(runtime.spawn(async move {
                tokio::time::sleep(LINGER).await;
                all.end(&name, connection);
            })),
            _ => all.end(&name, connection),
        }
    }
}
