//! Findings about messages that were missed, held up or refused.

use chinwag::{
    WhenSlow,
    actors::metrics::{Metrics, SlowInTopic, WaitingLine},
};

use super::findings::Findings;

/// Examines the metrics of each member.
pub(super) fn examine(members: &[(String, Metrics)], findings: &mut Findings) {
    for (sid, metrics) in members {
        if let Some(gap) = metrics.message_failures.iter().find(|failures| failures.reason == "gap") {
            findings.wrong(
                format!("{sid} has missed {} rumors since it started", gap.count),
                "Its log names their groups and origins. Restart it if its actors need all of them. If it was slow or cut off, raise \
                 --stall-time, --retained-rumors or --retained-bytes on all nodes.",
            );
        }
        for (gid, topics) in metrics.topics.iter().filter(|(_, topics)| topics.gaps > 0) {
            findings.wrong(
                format!("subscribers on {sid} have had {} gaps in the topics of {gid} since it started, and missed messages", topics.gaps),
                "Its log names the topics. A gap follows a subscriber that is too slow, a publisher that has crashed, or a partition. Let \
                 subscribers read their state again after one.",
            );
        }
        for SlowInTopic { gid, topic, subscriber, .. } in &metrics.slow_subscribers {
            let who = format!("the subscriber \"{}\" on {sid}", subscriber.name);
            match subscriber.when_slow {
                WhenSlow::Wait => findings.wrong(
                    format!("{who} slows the topic {topic} of {gid}, and is {} bytes behind", subscriber.behind),
                    "Let it take gaps: whenSlow=gap over HTTP, `sub --when-slow gap`, or `when_slow` in Rust. With --slow-streams gap, no \
                     stream of a node makes publishers wait.",
                ),
                WhenSlow::Gap => findings.wrong(
                    format!("{who} is too slow for the topic {topic} of {gid}, and has missed {} messages", subscriber.missed),
                    "It slows nobody else. If it needs all messages, make it faster or publish less.",
                ),
            }
        }
        for WaitingLine { line, waits_for, seconds, .. } in &metrics.waiting_lines {
            findings.wrong(
                format!("on {sid}, {line} have waited {seconds} s for {waits_for}"),
                "Their senders wait, too. Look at the log of the member that they wait for: its actor may be slow, blocked or not offered.",
            );
        }
        for (part, what) in &metrics.troubles {
            let advice = if part.starts_with("entities.") {
                "Repair the store or the handler; the host retries by itself. `chinwag entities show GROUP KIND KEY` lists the messages \
                     that an entity has yet to deliver, and `chinwag entities drop GROUP KIND KEY ID` gives one up. \
                     `chinwag entities delete GROUP KIND KEY` deletes a state that cannot be read."
            } else if part.starts_with("keys.") {
                "Start or reconnect the members that it waits for. For a key that is stuck, look at its constructor, its handlers and \
                 `before_stop`. For a state that is not saved, repair the store or the state. The host then goes on by itself. A stored \
                 state that no host can read needs a version that can, or `chinwag entities delete GROUP NAME KEY`."
            } else if part == "a transfer" {
                "Give all nodes the same --max-message and --max-values. The transfer then goes on by itself."
            } else if part == "singleton actors" {
                "Start or reconnect members of its group. It then runs again by itself."
            } else {
                "It is a part of the application, whose log may say more."
            };
            findings.wrong(format!("{part} on {sid} has trouble: {what}"), advice);
        }
        for (method, ejected) in &metrics.ejected {
            findings.wrong(
                format!("{sid} has ejected {} from its calls of {method} for any member", ejected.join(", ")),
                "Its calls there have failed or were slow, so look at the log of that member. A good answer to a trial ends the ejection.",
            );
        }
        for (method, why) in &metrics.refusing {
            findings.wrong(
                format!("{method} on {sid} has refused its last message: {why}"),
                "Start or repair its program. Calls for any member go to the others meanwhile.",
            );
        }
    }
}
