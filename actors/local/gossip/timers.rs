//! [`Timers`]: those of all groups, behind one timer of the runtime. They are set without the actor's context, and outlive a panic.

use std::collections::BTreeMap;

use chinwag_protocol::{identity::Gid, rumor::Timer};
use tokio::time::Instant;

/// What a group waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimerKind {
    /// A timer of its state machine.
    Machine(Timer),
    /// The next look at the rumors that wait for their turn.
    Flow,
}

impl TimerKind {
    pub(super) const ALL: [TimerKind; 3] =
        [TimerKind::Machine(Timer::Tick), TimerKind::Machine(Timer::Calm), TimerKind::Flow];

    fn index(self) -> usize {
        TimerKind::ALL.iter().position(|wait| *wait == self).unwrap_or_default()
    }
}

/// When the timers of one group were last set to expire.
#[derive(Debug, Default)]
pub(super) struct Deadlines([Option<Instant>; 3]);

/// The running timers, by their time, the instance of their group's state machine, and their kind.
#[derive(Debug, Default)]
pub(super) struct Timers(BTreeMap<(Instant, u64, usize), Gid>);

impl Timers {
    /// Starts a timer in place of the group's last one of this kind. Returns whether it is now the first to expire.
    pub(super) fn set(
        &mut self,
        gid: &Gid,
        instance: u64,
        deadlines: &mut Deadlines,
        wait: TimerKind,
        due: Instant,
    ) -> bool {
        if let Some(replaced) = deadlines.0[wait.index()].replace(due) {
            self.0.remove(&(replaced, instance, wait.index()));
        }
        self.0.insert((due, instance, wait.index()), gid.clone());
        self.first() == Some(due)
    }

    /// Stops the timers of a group.
    pub(super) fn cancel(&mut self, instance: u64, deadlines: &Deadlines) {
        for (index, due) in deadlines.0.iter().enumerate() {
            due.and_then(|due| self.0.remove(&(due, instance, index)));
        }
    }

    /// Returns when the first timer expires.
    pub(super) fn first(&self) -> Option<Instant> {
        self.0.first_key_value().map(|((due, ..), _)| *due)
    }

    /// Takes a timer that has expired.
    pub(super) fn take_expired(&mut self, now: Instant) -> Option<(Gid, u64, TimerKind)> {
        let ((_, instance, index), gid) = self.0.first_entry().filter(|first| first.key().0 <= now)?.remove_entry();
        Some((gid, instance, TimerKind::ALL[index]))
    }
}
