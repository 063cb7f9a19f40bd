//! [`PendingKeys`]: the keys of a host that take no messages, so that it can name one that is stuck.

use std::{collections::BTreeMap, time::Duration};

use chinwag_protocol::value::Text;

/// After how long a key without an open instance counts as trouble. A guess: calls for it have missed their default deadline twice.
const STUCK_TIME: Duration = Duration::from_secs(10);

/// How often all pending keys are looked at. In a drain, these are all keys of the host.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

struct PendingKey {
    since: Duration,
    doing: &'static str,
    /// The last error of its constructor.
    failure: Option<String>,
}

#[derive(Default)]
pub(super) struct PendingKeys {
    keys: BTreeMap<Text, PendingKey>,
    /// The key that had waited longest at the last review, and whether it was stuck then.
    oldest: Option<(Text, bool)>,
    review_at: Duration,
}

impl PendingKeys {
    /// Notes what a key is doing. One that is pending already keeps its time.
    pub(super) fn add(&mut self, now: Duration, key: &Text, doing: &'static str) {
        self.keys.entry(key.clone()).or_insert(PendingKey { since: now, doing, failure: None }).doing = doing;
    }

    pub(super) fn note_failure(&mut self, key: &Text, why: &str) {
        if let Some(pending) = self.keys.get_mut(key) {
            pending.failure = Some(why.to_owned());
        }
    }

    pub(super) fn remove(&mut self, key: &Text) {
        self.keys.remove(key);
    }

    /// Forgets the keys that have left, and finds the oldest of the others.
    pub(super) fn review(&mut self, now: Duration, is_pending: impl Fn(&Text) -> bool) {
        if now < self.review_at {
            return;
        }
        self.review_at = now + REVIEW_INTERVAL;
        self.keys.retain(|key, _| is_pending(key));
        let oldest = self.keys.iter().min_by_key(|(_, pending)| pending.since);
        self.oldest = oldest.map(|(key, pending)| (key.clone(), now >= pending.since + STUCK_TIME));
    }

    pub(super) fn oldest(&self) -> Option<&Text> {
        self.oldest.as_ref().map(|(key, _)| key)
    }

    pub(super) fn trouble(&self) -> Option<String> {
        let (key, _) = self.oldest.as_ref().filter(|(_, is_stuck)| *is_stuck)?;
        let PendingKey { doing, failure, .. } = self.keys.get(key)?;
        let cause = failure.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        Some(format!("the key {:?} has been {doing} for over {} s{cause}", key.as_str(), STUCK_TIME.as_secs()))
    }
}
