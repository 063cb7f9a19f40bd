//! [`Feeds`]: the feeds of a node for one kind, and the tasks that keep them current.

use std::{collections::BTreeMap, future::ready, sync::Arc, time::Duration};

use chinwag::{
    AnyOffer, CallError, ErrorKind, Gid, Nid, Value,
    actors::extension::{Mutex, MutexGuard, watch},
    protocol::call::DEFAULT_DEADLINE,
};
use futures_util::future::{join, join_all};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{sync::Semaphore, time::sleep};

use super::feed::{Feed, Latest};
use crate::{
    answer,
    query::{CHANGED, MAX_RENEWED, Observe, RENEW_PERIOD, Renew, watcher_name},
    sender::Sender,
    turns::in_turn,
    wire::{Envelope, OBSERVE, RENEW, check_name_of_type},
};

/// The most feeds, and the most bytes of the message of each.
const MAX_FEEDS: usize = 16_384;
const MAX_MESSAGE_BYTES: usize = 4 << 10;

/// The most bytes of the latest answers of all feeds, unless the node has little memory.
const MAX_ANSWER_BYTES: usize = 128 << 20;

/// How many observations begin at a time: a quarter of the calls that a node has under way to a peer by default.
const MAX_STARTING_OBSERVATIONS: usize = 64;

/// The pause between two observations of a feed, which bounds what a hot key costs. It is about one frame of a screen.
const PAUSE: Duration = Duration::from_millis(15);

/// The key, the method and the message of a feed.
type FeedName = [String; 3];

pub(super) struct Feeds {
    sender: Arc<Sender>,
    open: Mutex<BTreeMap<FeedName, Arc<Feed>>>,
    turns: Semaphore,
    /// Has a permit for each byte that the answers may still take.
    memory: Arc<Semaphore>,
}

/// Closes a feed when its task ends, even if that is dropped with the node.
struct Closing(Arc<Feed>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Feeds {
    /// Returns the feeds for the kind of a sender.
    pub(super) fn of(sender: &Arc<Sender>) -> Arc<Feeds> {
        let all = sender.node.extension(|_| Mutex::<BTreeMap<(Gid, String), Arc<Feeds>>>::default());
        let start = || {
            let bytes = sender.node.memory().map_or(MAX_ANSWER_BYTES, |bytes| MAX_ANSWER_BYTES.min(bytes / 32));
            let turns = Semaphore::new(MAX_STARTING_OBSERVATIONS);
            let memory = Arc::new(Semaphore::new(bytes));
            let feeds = Arc::new(Feeds { sender: sender.clone(), open: Mutex::default(), turns, memory });
            // an error means that the node has ended, which each watch then finds
            let _ = sender.node.spawn_own_task(feeds.clone().run());
            feeds
        };
        let mut all = all.lock();
        all.entry((sender.gid.clone(), sender.kind.clone())).or_insert_with(start).clone()
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<FeedName, Arc<Feed>>> {
        self.open.lock()
    }

    /// Returns the feed of a call, which stays open while the receiver exists.
    pub(super) fn join(self: Arc<Feeds>, call: Envelope) -> Result<(Arc<Feed>, watch::Receiver<Latest>), CallError> {
        call.check().and(check_name_of_type(&call.method))?;
        if call.body.len() > MAX_MESSAGE_BYTES {
            let why = format!(
                "a watched message may have {MAX_MESSAGE_BYTES} bytes as JSON, and this one has {}",
                call.body.len()
            );
            return Err(CallError::new(ErrorKind::BadArgument, why));
        }
        let name = [call.key, call.method, call.body];
        let mut open = self.open();
        if let Some(feed) = open.get(&name) {
            return Ok((feed.clone(), feed.latest.subscribe()));
        }
        if open.len() >= MAX_FEEDS {
            let why = format!("this node has {MAX_FEEDS} different watches of {} already", self.sender.kind);
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        let feed = Arc::<Feed>::default();
        let latest = feed.latest.subscribe();
        self.sender.node.spawn_own_task(self.clone().follow(name.clone(), Closing(feed.clone())))?;
        open.insert(name, feed.clone());
        Ok((feed, latest))
    }

    /// Observes whenever the feed is stale, until it has no watchers or the node stops.
    async fn follow(self: Arc<Feeds>, name: FeedName, closing: Closing) {
        let feed = &closing.0;
        let node = &self.sender.node;
        let [key, method, body] = name.clone();
        let query = Observe { watcher: node.addr().bare(), method, body };
        loop {
            tokio::select! {
                biased;
                () = feed.latest.closed() => {}
                () = feed.stale.notified() => {}
            }
            {
                // watchers join under this lock
                let mut open = self.open();
                if feed.latest.is_closed() || node.is_stopping() {
                    open.remove(&name);
                    return;
                }
            }
            // the box keeps the task of an idle feed small
            Box::pin(in_turn(&self.turns, feed.observe(&self.memory, self.ask(&key, OBSERVE, &query)))).await;
            sleep(PAUSE).await;
        }
    }

    async fn ask<R: DeserializeOwned>(&self, key: &str, method: &str, query: &impl Serialize) -> Result<R, CallError> {
        answer::read(&self.sender.clone().call(Envelope::new(key, method, query)?, DEFAULT_DEADLINE).await?)
    }

    fn each_of(&self, key: &str, visit: impl Fn(&Feed)) {
        let first = [key, "", ""].map(str::to_owned);
        for (_, feed) in self.open().range(first..).take_while(|([other, ..], _)| other == key) {
            visit(feed);
        }
    }

    /// Takes the notifications of hosts, and renews the watches.
    async fn run(self: Arc<Feeds>) {
        let feeds = Arc::downgrade(&self);
        let Sender { node, gid, kind, .. } = &*self.sender;
        let offer = AnyOffer::from_fn(watcher_name(kind), [CHANGED], move |incoming| {
            if let Some((feeds, keys)) = feeds.upgrade().zip(incoming.message.deserialize::<Vec<String>>().ok()) {
                for key in &keys {
                    feeds.each_of(key, |feed| feed.stale.notify_one());
                }
            }
            ready(Ok(Value::Null))
        });
        if let Err(why) = node.offer(offer.only_in(gid.clone())).await {
            log::warn!("watchers of {kind} get no notifications, and see changes up to {RENEW_PERIOD:?} late: {why}");
        }
        loop {
            let renewals = self.keys_by_host().into_values().map(|keys| self.renew(keys));
            join(join_all(renewals), sleep(RENEW_PERIOD)).await;
        }
    }

    fn keys_by_host(&self) -> BTreeMap<Option<Nid>, Vec<String>> {
        let mut keys: Vec<String> = self.open().keys().map(|[key, ..]| key.clone()).collect();
        keys.dedup();
        let hosts = self.sender.hosts();
        let mut by_host = BTreeMap::<_, Vec<_>>::new();
        for key in keys {
            by_host.entry(hosts.choose(&key).map(|host| host.key)).or_default().push(key);
        }
        by_host
    }

    /// Renews the keys of one host.
    async fn renew(&self, keys: Vec<String>) {
        for part in keys.chunks(MAX_RENEWED) {
            let query = Renew { watcher: self.sender.node.addr().bare(), keys: part.to_vec() };
            match self.ask::<Vec<Option<i64>>>(&part[0], RENEW, &query).await {
                Ok(tokens) => {
                    for (key, token) in part.iter().zip(tokens) {
                        self.each_of(key, |feed| feed.compare(token));
                    }
                }
                // each feed finds out whether it can be served, and tells its watchers if not
                Err(_) => {
                    for key in &keys {
                        self.each_of(key, |feed| feed.stale.notify_one());
                    }
                    return;
                }
            }
        }
    }
}
