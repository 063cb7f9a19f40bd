//! Reports what no caller learns: messages that were not run, and handlers that block the node's thread.

use std::{collections::BTreeMap, fmt, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Performed},
    sync::Mutex,
    value::Text,
};
use tokio::time::Instant;

use super::{metrics::MessageFailures, transfers::FailingTransfers};

/// The least time between two warnings about one method.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The most methods that have warnings of their own within that time. Senders can make up names.
const MAX_METHODS: usize = 16;

/// How long a handler can block the node's thread without a warning. Members suspect a node that is silent for about this long.
const MAX_BLOCKING_TIME: Duration = Duration::from_secs(1);

/// What kind of message nobody waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MessageKind {
    Rumor,
    OneWay,
    /// A message of a topic, an entry of presence, or a shared value.
    Shared,
}

impl MessageKind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            MessageKind::Rumor => "rumor",
            MessageKind::OneWay => "message",
            MessageKind::Shared => "value",
        }
    }
}

/// The reports of one node, from any thread.
#[derive(Default)]
pub(crate) struct Reports {
    pub transfers: FailingTransfers,
    failures: Mutex<BTreeMap<(MessageKind, &'static str), u64>>,
    /// When each subject had its last warning.
    warned: Mutex<BTreeMap<(&'static str, String), Instant>>,
    /// The offered functions that have refused their last message, by service and method, each with its reason.
    refusing: Mutex<BTreeMap<(Text, Text), String>>,
    /// The singletons that do not run for lack of members, each with the details.
    idle: Mutex<BTreeMap<Text, String>>,
}

impl Reports {
    /// Counts and logs a message that was not run, or whose handler has failed.
    pub(crate) fn message_failed(&self, kind: MessageKind, method: &dyn fmt::Display, why: &CallError) {
        self.messages_failed(1, kind, method, why);
    }

    /// Counts and logs `count` messages that were not run, or whose handlers have failed.
    pub(crate) fn messages_failed(&self, count: usize, kind: MessageKind, method: &dyn fmt::Display, why: &CallError) {
        let (reason, what) = match (why.performed(), &why.kind) {
            (Performed::Yes, _) => ("failed", "has failed"),
            (Performed::Unknown, _) => ("unknown", "may not have been performed"),
            (Performed::No, _) if is_missing(why) => ("missing", "was not performed"),
            (Performed::No, _) => ("refused", "was not performed"),
        };
        *self.failures.lock().entry((kind, reason)).or_default() += count as u64;
        if let Some(method) = self.due(reason, method) {
            log::warn!(target: "chinwag::messages", cause:% = why; "a {} for {method} {what}: {why}", kind.name());
        }
    }

    /// Counts and logs rumors that this node can no longer get.
    pub(crate) fn rumors_missed(&self, gid: &dyn fmt::Display, origin: &dyn fmt::Display, service: &str, count: u64) {
        *self.failures.lock().entry((MessageKind::Rumor, "gap")).or_default() += count;
        log::warn!(
            target: "chinwag::messages", sid:% = origin;
            "this node has missed {count} rumors of {origin} in {gid} for {service:?}"
        );
    }

    /// Notes whether an offered function has refused a message, and logs when that changes.
    pub(crate) fn note_refusal(&self, name: (Text, Text), refusal: Option<&CallError>) {
        let mut refusing = self.refusing.lock();
        let (service, method) = &name;
        match refusal {
            None if refusing.remove(&name).is_some() => {
                log::info!(target: "chinwag::messages", "{service}.{method} takes messages again");
            }
            None => {}
            Some(why) => {
                if !refusing.contains_key(&name) {
                    log::warn!(target: "chinwag::messages", cause:% = why; "{service}.{method} refuses messages: {why}");
                }
                refusing.insert(name, why.message.clone());
            }
        }
    }

    /// Returns the offered functions that have refused their last message, each with its reason.
    pub(crate) fn refusing(&self) -> BTreeMap<String, String> {
        let refusing = self.refusing.lock();
        refusing.iter().map(|((service, method), why)| (format!("{service}.{method}"), why.clone())).collect()
    }

    /// Notes whether a singleton lacks members, and logs when that changes.
    pub(crate) fn note_idle(&self, singleton: &Text, why: Option<String>) {
        let mut idle = self.idle.lock();
        match why {
            None if idle.remove(singleton).is_some() => {
                log::info!(target: "chinwag::offers", "the singleton {singleton} no longer waits for members");
            }
            None => {}
            Some(why) => {
                let why = format!("the singleton {singleton} does not run: {why}");
                if idle.insert(singleton.clone(), why.clone()).is_none() {
                    log::warn!(target: "chinwag::offers", "{why}");
                }
            }
        }
    }

    /// Returns why singletons do not run, if there are such.
    pub(crate) fn idle(&self) -> Option<String> {
        let idle = self.idle.lock();
        (!idle.is_empty()).then(|| Vec::from_iter(idle.values().map(String::as_str)).join("; "))
    }

    /// Logs a gap of a subscriber. The topics count it.
    pub(crate) fn gap(&self, topic: &dyn fmt::Display, gap: &dyn fmt::Display) {
        if let Some(topic) = self.due("gap", topic) {
            log::warn!(target: "chinwag::topics", "a subscriber of {topic} has a gap: {gap}");
        }
    }

    /// Logs that a rumor waits for a method which the node does not have.
    pub(crate) fn rumor_waits(&self, method: &dyn fmt::Display, time: Duration) {
        if let Some(method) = self.due("waits", method) {
            let seconds = time.as_secs();
            log::info!(target: "chinwag::messages", "a rumor waits up to {seconds} s for {method}, which this node does not have");
        }
    }

    /// Returns whether a handler that has kept the node's thread for this long gets a warning.
    pub(crate) fn is_blocking(took: Duration) -> bool {
        took >= MAX_BLOCKING_TIME
    }

    /// Warns if a handler took long, and the node's thread was never idle meanwhile.
    pub(crate) fn ran_without_pause(&self, method: &dyn fmt::Display, took: Duration) {
        if Reports::is_blocking(took)
            && let Some(method) = self.due("blocks", method)
        {
            log::warn!(
                target: "chinwag::node",
                "the node's thread was blocked for {:.1} s while {method} ran, and the node answered nobody meanwhile; give a slow actor \
                 its own thread (`on_own_thread`, or an `Arbiter`)",
                took.as_secs_f64()
            );
        }
    }

    /// Returns the name to show, unless it has had this warning recently, or too many others have.
    fn due(&self, warning: &'static str, method: &dyn fmt::Display) -> Option<String> {
        let escaped = |letter: char| if letter == '"' { "\"".into() } else { letter.escape_debug().to_string() };
        let method: String = method.to_string().chars().take(160).map(escaped).collect();
        let mut warned = self.warned.lock();
        warned.retain(|_, last| last.elapsed() < WARNING_INTERVAL);
        let alike = warned.keys().filter(|(other, _)| *other == warning).count();
        // thousands of sessions end together, and would leave no warning for other actors
        let is_unnamed = method.trim_start_matches("local.").starts_with('@');
        let key = (warning, if is_unnamed { "@".to_owned() } else { method.clone() });
        (alike < MAX_METHODS && !warned.contains_key(&key)).then(|| {
            warned.insert(key, Instant::now());
            method
        })
    }

    /// Returns how many messages have failed since the node started.
    pub(crate) fn failures(&self) -> Vec<MessageFailures> {
        let failures = self.failures.lock();
        let read = |((kind, reason), count): (&(MessageKind, &str), &u64)| MessageFailures {
            kind: kind.name().to_owned(),
            reason: (*reason).to_owned(),
            count: *count,
        };
        failures.iter().map(read).collect()
    }
}

/// Whether a call was refused because the node does not have its service or method.
pub(crate) fn is_missing(why: &CallError) -> bool {
    [ErrorKind::UnknownService, ErrorKind::UnknownMethod, ErrorKind::NoOffer].iter().any(|kind| why.is_refused_as(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_unnamed_actors_get_one_warning_and_hide_none_of_a_named_actor() {
        let reports = Reports::default();
        let warned = (0..2 * MAX_METHODS).filter_map(|number| reports.due("missing", &format!("@{number}.line")));
        assert_eq!(warned.count(), 1);
        assert!(reports.due("missing", &"local.hub.line").is_some());
    }
}
