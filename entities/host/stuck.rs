//! [`Stuck`]: the entities of a host whose one-way messages keep failing. Their rows say since when, so a restart hides none for long.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::outbox::Outbox;

/// For how long a message has to fail until it counts as stuck.
pub(super) const STUCK_TIME: Duration = Duration::from_mins(1);

/// After how long without a commit a key counts as served by another host. It covers the longest pause and a whole attempt.
const MOVED_TIME: Duration = Duration::from_secs(75);

/// The most keys that are counted, how many of them keep their description, and how many a report names.
const MAX_KEYS: usize = 131_072;
const MAX_DESCRIBED: usize = 1_024;
const MAX_NAMED: usize = 3;

/// The message of each key that has failed for the longest time.
#[derive(Default)]
pub(super) struct Stuck {
    keys: BTreeMap<Arc<str>, StuckCause>,
    described: usize,
}

struct StuckCause {
    /// The message and its error.
    description: Option<[String; 2]>,
    /// For how long it had failed when it was noted.
    age: Duration,
    noted: Instant,
}

impl Stuck {
    /// Notes the committed outbox of a key, and logs its first failure.
    pub(super) fn note(&mut self, kind: &str, key: &Arc<str>, outbox: &Outbox, now: i64) {
        let earlier = self.keys.remove(key);
        self.described -= usize::from(earlier.as_ref().is_some_and(|earlier| earlier.description.is_some()));
        let failing = outbox.letters().filter_map(|letter| Some((letter, letter.failing.as_ref()?)));
        let Some((letter, failing)) = failing.min_by_key(|(_, failing)| failing.since) else { return };
        let id = letter.call_id();
        let error = failing.error.clone();
        let message = format!(
            "the message {} with the id {id} from the {kind} {key:?} to the {} {:?}",
            letter.method, letter.kind, letter.key
        );
        let has_room = self.keys.len() < MAX_KEYS;
        if earlier.is_none() && (has_room || letter.failures == 1) {
            log::warn!("{message} has failed, and will be retried: {error}");
        }
        if has_room {
            let description = (self.described < MAX_DESCRIBED).then_some([message, error]);
            self.described += usize::from(description.is_some());
            let age = Duration::from_millis(now.saturating_sub(failing.since).try_into().unwrap_or(0));
            self.keys.insert(key.clone(), StuckCause { description, age, noted: Instant::now() });
        }
    }

    pub(super) fn expire(&mut self) {
        self.keys.retain(|_, failure| failure.noted.elapsed() < MOVED_TIME);
        self.described = self.keys.values().filter(|failure| failure.description.is_some()).count();
    }

    /// Describes the messages that are stuck.
    pub(super) fn troubles(&self) -> Vec<String> {
        let now = Instant::now();
        let aged = self.keys.values().map(|failure| (failure, failure.age.saturating_add(now - failure.noted)));
        let stuck = aged.filter(|(_, age)| *age >= STUCK_TIME);
        let describe = |(failure, age): (&StuckCause, Duration)| {
            let [message, error] = failure.description.as_ref()?;
            Some(format!("{message} has failed for {} s: {error}", age.as_secs()))
        };
        let mut troubles: Vec<String> = stuck.clone().filter_map(describe).take(MAX_NAMED).collect();
        if let more @ 1.. = stuck.count() - troubles.len() {
            let least = if self.keys.len() < MAX_KEYS { "" } else { "at least " };
            troubles.push(format!("further entities with stuck messages: {least}{more}"));
        }
        troubles
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_keys_beyond_those_with_a_description_are_counted() {
        let letter = r#"[{"id": "1", "kind": "k", "key": "b", "method": "m", "body": "", "failing": {"since": 0, "error": "no"}}]"#;
        let outbox = Outbox::read(Some(letter)).unwrap();
        let mut stuck = Stuck::default();
        for key in 0..2_003 {
            stuck.note("k", &key.to_string().into(), &outbox, 60_000);
        }
        assert_eq!(stuck.troubles()[MAX_NAMED..], ["further entities with stuck messages: 2000"]);
    }
}
