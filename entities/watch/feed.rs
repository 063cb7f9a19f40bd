//! [`Feed`]: the latest answer of one message on one key, for all its watchers on a node.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering::SeqCst},
};

use chinwag::{CallError, ErrorKind, actors::extension::watch, watchable::SharedAnswer};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::query::Observed;

/// What all watchers of a feed get.
pub(crate) type Item = Arc<Observation>;

pub(crate) struct Observation {
    /// The answer as JSON, or the reason why there is none.
    pub answer: Result<String, CallError>,
    /// The answer as an event for the watchers over HTTP, once there is one.
    pub event: OnceLock<SharedAnswer>,
}

fn item(answer: Result<String, CallError>) -> Option<Item> {
    Some(Arc::new(Observation { answer, event: OnceLock::new() }))
}

#[derive(Default)]
pub(super) struct Feed {
    /// Has a receiver for each watcher.
    pub latest: watch::Sender<Latest>,
    /// Asks for another observation.
    pub stale: Notify,
    /// How many observations have begun, and how many have ended.
    begun: AtomicU64,
    ended: watch::Sender<u64>,
}

#[derive(Default)]
pub(super) struct Latest {
    /// `None` before the first observation, and once the feed has closed.
    pub item: Option<Item>,
    /// The token and the hash of the state, unless the last observation has failed. Another host may succeed on the same state.
    seen: Option<(Option<i64>, u64)>,
    /// The bytes of the answer, out of those for all feeds.
    room: Option<OwnedSemaphorePermit>,
}

impl Latest {
    fn new(Observed { token, state, answer }: Observed, memory: &Arc<Semaphore>) -> Result<Latest, CallError> {
        let full = |_| CallError::new(ErrorKind::Busy, "the answers of the watches on this node take too much memory");
        let room = memory.clone().try_acquire_many_owned(answer.len() as u32).map_err(full)?;
        Ok(Latest { item: item(Ok(answer)), seen: Some((token, state)), room: Some(room) })
    }

    fn answer(&self) -> Option<&Result<String, CallError>> {
        self.item.as_ref().map(|item| &item.answer)
    }
}

impl Feed {
    /// Waits for an observation that begins after this call. An earlier one may lack a write that a new watcher knows of.
    pub(super) async fn refresh(&self) {
        let begun = self.begun.load(SeqCst);
        self.stale.notify_one();
        // this cannot fail: the feed has the sender
        drop(self.ended.subscribe().wait_for(|ended| *ended > begun).await);
    }

    /// Makes an observation. Wakes the watchers if it finds another state, or fails in another way than the last one.
    pub(super) async fn observe(
        &self,
        memory: &Arc<Semaphore>,
        observation: impl Future<Output = Result<Observed, CallError>>,
    ) {
        let count = self.begun.fetch_add(1, SeqCst) + 1;
        let observed = observation.await;
        self.latest.send_if_modified(|latest| {
            drop(latest.room.take());
            let next = observed.and_then(|observed| Latest::new(observed, memory));
            let next = next.unwrap_or_else(|why| Latest { item: item(Err(why)), ..Latest::default() });
            let is_same = match (latest.answer(), next.answer()) {
                (Some(Ok(_)), Some(Ok(_))) => latest.seen.unzip().1 == next.seen.unzip().1,
                (Some(Err(earlier)), Some(Err(why))) => earlier.kind == why.kind,
                _ => false,
            };
            *latest = next;
            !is_same
        });
        self.ended.send_replace(count);
    }

    /// Asks for an observation unless the last one has seen this token.
    pub(super) fn compare(&self, token: Option<i64>) {
        if self.latest.borrow().seen.is_none_or(|(seen, _)| seen != token) {
            self.stale.notify_one();
        }
    }

    /// Ends the watches.
    pub(super) fn close(&self) {
        self.latest.send_replace(Latest::default());
        self.ended.send_replace(u64::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_without_room_is_busy_until_another_feed_closes() {
        let memory = Arc::new(Semaphore::new(6));
        let [first, second] = <[Feed; 2]>::default();
        let observe = async |feed: &Feed| {
            feed.observe(&memory, async { Ok(Observed { token: None, state: 0, answer: "1234".into() }) }).await;
            feed.latest.borrow().answer().unwrap().as_ref().err().map(|why| why.kind.clone())
        };
        assert_eq!(
            [observe(&first).await, observe(&first).await, observe(&second).await],
            [None, None, Some(ErrorKind::Busy)]
        );
        first.close();
        assert_eq!(observe(&second).await, None);
    }
}
