//! [`Stuck`]: the entities of a host whose one-way messages keep failing. Their rows say since when, so a restart hides none for long.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use crate::outbox::Outbox;

/// For how long a message has to fail until it counts as stuck.
const STUCK_TIME: Duration = Duration::from_secs(60);

/// After how long without a commit a key counts as served by another host. It covers the longest pause and a whole attempt.
const MOVED_TIME: Duration = Duration::from_secs(75);

/// The most keys that are kept, and how many of them a report names.
const MOST_KEYS: usize = 1_024;
const MOST_NAMED: usize = 3;

/// The message of each key that has failed for the longest time.
#[derive(Default)]
pub(super) struct Stuck(BTreeMap<String, Failure>);

struct Failure {
    message: String,
    error: String,
    /// For how long it had failed when it was noted.
    age: Duration,
    noted: Instant,
}

impl Stuck {
    /// Notes the committed outbox of a key, and logs its first failure.
    pub(super) fn note(&mut self, kind: &str, key: &str, outbox: &Outbox, now: i64) {
        let was_failing = self.0.remove(key).is_some();
        let failing = outbox.letters().filter_map(|letter| Some((letter, letter.failing.as_ref()?)));
        let Some((letter, failing)) = failing.min_by_key(|(_, failing)| failing.since) else { return };
        if self.0.len() >= MOST_KEYS {
            return;
        }
        let (id, error) = (letter.call_id(), failing.error.clone());
        let message = format!(
            "the message {} with the id {id} from the {kind} {key:?} to the {} {:?}",
            letter.method, letter.kind, letter.key
        );
        if !was_failing {
            log::warn!("{message} has failed, and will be retried: {error}");
        }
        let age = Duration::from_millis(now.saturating_sub(failing.since).try_into().unwrap_or(0));
        self.0.insert(key.to_owned(), Failure { message, error, age, noted: Instant::now() });
    }

    pub(super) fn expire(&mut self) {
        self.0.retain(|_, failure| failure.noted.elapsed() < MOVED_TIME);
    }

    /// Describes the messages that are stuck.
    pub(super) fn troubles(&self) -> Vec<String> {
        let aged = self.0.values().map(|failure| (failure, failure.age.saturating_add(failure.noted.elapsed())));
        let mut stuck = aged.filter(|(_, age)| *age >= STUCK_TIME);
        let describe = |(Failure { message, error, .. }, age): (&Failure, Duration)| {
            format!("{message} has failed for {} s: {error}", age.as_secs())
        };
        let mut troubles: Vec<String> = stuck.by_ref().take(MOST_NAMED).map(describe).collect();
        if let more @ 1.. = stuck.count() {
            troubles.push(format!("further entities with stuck messages: {more}"));
        }
        troubles
    }
}
