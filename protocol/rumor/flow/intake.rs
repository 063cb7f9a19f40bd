//! [`Intake`]: how many rumors a node hands to a service at once, if it can leave the others to its next process.
//!
//! A message in a mailbox can neither be taken back nor be told from one that runs. A node that stops has to wait for all of them, so a
//! service gets only what it finishes soon. As in TCP Vegas, the limit grows while messages take no longer than one alone, which is so for
//! handlers that run side by side, and shrinks when they wait for each other.

use std::time::Duration;

/// The lowest limit: one message runs, and the next is ready.
const MIN_LIMIT: usize = 2;

/// A message that ends within this time lets the limit grow in any case. A guess: a small part of the time that a stop may take.
const QUICK_MESSAGE_TIME: Duration = Duration::from_secs(1);

/// The messages that one service has and has not finished.
#[derive(Clone, Debug)]
pub struct Intake {
    running: usize,
    limit: usize,
    /// The shortest time that a message has taken.
    quickest: Duration,
}

impl Default for Intake {
    fn default() -> Intake {
        Intake { running: 0, limit: MIN_LIMIT, quickest: Duration::MAX }
    }
}

impl Intake {
    /// How long a message waits while no other ends, before it begins beyond the limit: the others may be waiting for it. A guess.
    pub const PATIENCE: Duration = Duration::from_secs(5);

    /// Returns how many messages may begin now.
    pub const fn room(&self) -> usize {
        self.limit.saturating_sub(self.running)
    }

    /// Notes that a message has begun.
    pub const fn begun(&mut self) {
        self.running += 1;
    }

    /// Notes that a message has ended after this time, and whether others wait for room.
    pub fn ended(&mut self, took: Duration, others_wait: bool) {
        self.running = self.running.saturating_sub(1);
        self.quickest = self.quickest.min(took);
        if took > QUICK_MESSAGE_TIME.max(self.quickest + self.quickest / 2) {
            self.limit = (self.limit / 2).max(MIN_LIMIT);
        } else if others_wait {
            self.limit += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Gives 200 messages to a service, and returns the most that it has at once.
    fn most_at_once(each: Duration, is_serial: bool) -> usize {
        let mut intake = Intake::default();
        let mut running = VecDeque::new();
        let mut now = Duration::ZERO;
        let mut most = 0;
        for _ in 0..200 {
            while intake.room() == 0 {
                let (began, ends) = running.pop_front().unwrap();
                now = ends;
                intake.ended(now - began, true);
            }
            let start = running.back().filter(|_| is_serial).map_or(now, |(_, ends)| *ends);
            running.push_back((now, start + each));
            intake.begun();
            most = most.max(running.len());
        }
        most
    }

    #[test]
    fn a_service_gets_a_few_seconds_of_work_unless_its_handlers_run_side_by_side() {
        for each in [100, 500, 1_500].map(Duration::from_millis) {
            assert!(each * most_at_once(each, true) as u32 <= Duration::from_secs(5), "{each:?}");
            assert!(most_at_once(each, false) >= 100, "{each:?}");
        }
    }
}
