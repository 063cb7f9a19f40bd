//! [`Budgets`]: the limiters of a node beside those of calls, which are in `admission.rs`.

use chinwag_protocol::call::Client;

use super::{
    limiter::{Limiter, Permit},
    load::Fill,
};
use crate::settings::{Settings, defaults};

/// How much memory the unanswered letters of an unnamed actor may take until further ones wait in the inbox. A guess.
const MAX_DIRECT_BYTES: usize = 64 << 10;

/// The limiters that all groups and threads of a node share.
pub(crate) struct Budgets {
    /// The memory of timers.
    pub timers: Limiter,
    /// The arguments of the calls that calls on groups make on members.
    pub arguments: Limiter,
    /// The large answers of members, while a call on their group waits for other members.
    pub answers: Limiter,
    /// The messages in the inbox and their memory, by origin. They are apart from calls, so that neither keeps the other out.
    /// One-way messages count among the first only once it is their turn, so that a whole window of them can wait.
    pub messages: Limiter,
    pub message_bytes: Limiter,
    /// The messages of the inbox that are with their handlers, by origin and service.
    pub performing: Limiter,
    /// The one-way messages that are with unnamed actors, by origin. Thousands of such actors can hang, so only their memory has a common
    /// bound, and they take nothing of `messages` and `performing`.
    pub with_unnamed: Limiter,
    /// The memory of the rumors that wait for their service, by service.
    pub unrouted: Limiter,
    /// The memory of the messages that `do_send` has accepted, by destination.
    pub posted: Limiter,
    /// The rumors that wait for their turn, and that no later process would get. Each group bounds its own, so this only counts.
    pub held_back: Limiter,
}

impl Budgets {
    pub(crate) fn new(settings: &Settings) -> Budgets {
        Budgets {
            timers: Limiter::new(settings.fitted(defaults::TIMER_BYTES)),
            arguments: Limiter::new(settings.fitted(defaults::GROUP_CALL_BYTES)),
            answers: Limiter::new(settings.fitted(defaults::GROUP_CALL_BYTES)),
            messages: Limiter::new(defaults::MESSAGES),
            message_bytes: Limiter::new(settings.fitted(defaults::MESSAGE_BYTES)),
            performing: Limiter::new(settings.messages_in_flight.max(1)),
            unrouted: Limiter::new(settings.fitted(defaults::UNROUTED_BYTES)),
            posted: Limiter::new(settings.fitted(defaults::POSTED_BYTES)),
            with_unnamed: Limiter::new(usize::MAX),
            held_back: Limiter::new(usize::MAX),
        }
    }

    /// Whether the inbox accepts no further messages.
    pub(crate) fn is_inbox_full(&self) -> bool {
        self.messages.held() >= defaults::MESSAGES || self.message_bytes.fill().share() >= 1.0
    }

    /// Whether an origin holds less of the inbox than is still free.
    pub(crate) fn has_room_in_inbox(&self, origin: Client) -> bool {
        self.messages.has_room(origin) && self.message_bytes.has_room(origin)
    }

    /// Whether the inbox takes a further batch of one-way messages for one actor, which may have `direct` bytes of letters that have
    /// skipped it. Its last quarter is kept for actors that have none there.
    pub(crate) fn has_room_for_post(&self, origin: Client, direct: usize) -> bool {
        let bytes = &self.message_bytes;
        bytes.has_room(origin) && (bytes.fill().share() < 0.75 || bytes.held_by(origin) + direct == 0)
    }

    /// Whether further letters may go straight to an unnamed actor that has yet to answer `direct` bytes of such letters. Actors that hang
    /// must not use up the inbox, so they get less once it is half full.
    pub(crate) fn may_skip_inbox(&self, direct: usize) -> bool {
        let share = self.message_bytes.fill().share();
        direct <= if share < 0.5 { MAX_DIRECT_BYTES } else { 0 } && share < 1.0
    }

    /// Counts messages that the inbox has accepted.
    pub(crate) fn add_to_inbox(&self, origin: Client, count: usize, bytes: usize) -> Vec<Permit> {
        vec![self.messages.charge(origin, count), self.message_bytes.charge(origin, bytes)]
    }

    /// Whether accepted messages wait for their handlers or for other nodes.
    pub(crate) fn has_messages(&self) -> bool {
        self.has_messages_in_inbox() || self.posted.held() > 0 || self.held_back.held() > 0
    }

    /// Whether messages of the inbox wait for their handlers, or are with them.
    pub(crate) fn has_messages_in_inbox(&self) -> bool {
        self.busy_part_of_inbox().is_some()
    }

    /// Waits until that is no longer so.
    pub(crate) async fn until_inbox_is_empty(&self) {
        while let Some(busy) = self.busy_part_of_inbox() {
            busy.until_empty().await;
        }
    }

    fn busy_part_of_inbox(&self) -> Option<&Limiter> {
        [&self.messages, &self.message_bytes, &self.performing].into_iter().find(|limiter| limiter.held() > 0)
    }

    /// Returns how full the limiters are.
    pub(crate) fn load(&self) -> [(&'static str, Fill); 8] {
        const ONE_ANSWER: u64 = (defaults::MOST_MESSAGE_BYTES - defaults::MESSAGE_BYTES) as u64;
        let inbox = self.message_bytes.fill();
        let unrouted = self.unrouted.fill();
        [
            ("timerBytes", self.timers.fill()),
            ("groupArgumentBytes", self.arguments.fill()),
            ("groupAnswerBytes", self.answers.fill()),
            ("gossip.performing", self.performing.fill()),
            ("gossip.performs", Fill::new(self.messages.held(), defaults::MOST_MESSAGES)),
            ("gossip.performBytes", Fill { most: inbox.most + ONE_ANSWER, ..inbox }),
            // the rumors of an actor that stops move here from the inbox
            (
                "gossip.unroutedBytes",
                Fill { most: unrouted.most + inbox.most * u64::from(unrouted.held > unrouted.most), ..unrouted },
            ),
            ("postedBytes", self.posted.fill()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_takes_so_many_messages_and_bytes() {
        let budgets = Budgets::new(&Settings::default());
        let mut messages: Vec<_> =
            (0..defaults::MESSAGES).map(|_| budgets.add_to_inbox(Client::origin(7), 1, 10)).collect();
        assert!(budgets.is_inbox_full());
        messages.pop();
        assert!(!budgets.is_inbox_full());
        messages.clear();
        assert!(budgets.load().iter().all(|(_, fill)| fill.held == 0));
        let _large = budgets.add_to_inbox(Client::origin(8), 1, defaults::MESSAGE_BYTES);
        assert!(budgets.is_inbox_full());
    }

    #[test]
    fn the_bounds_shrink_with_the_memory_of_the_node() {
        let mut settings = Settings::default();
        settings.fit_memory(1_120 << 20);
        let budgets = Budgets::new(&settings);
        let limiters = [&budgets.timers, &budgets.arguments, &budgets.answers, &budgets.unrouted, &budgets.posted];
        assert_eq!(limiters.map(|limiter| limiter.fill().most >> 20), [16, 64, 64, 16, 16]);
        let _large = budgets.add_to_inbox(Client::origin(8), 1, 16 << 20);
        assert!(budgets.is_inbox_full());
        settings.fit_memory(usize::MAX);
        assert_eq!(Budgets::new(&settings).arguments.fill().most, defaults::GROUP_CALL_BYTES as u64);
    }

    #[test]
    fn one_origin_leaves_room_in_the_queue_to_others() {
        for bytes in [1, 7 << 20, (32 << 20) - 1, 32 << 20] {
            let budgets = Budgets::new(&Settings::default());
            let greedy = Client::origin(7);
            let next = || budgets.has_room_in_inbox(greedy).then(|| budgets.add_to_inbox(greedy, 1, bytes));
            let held: Vec<_> = std::iter::from_fn(next).collect();
            assert!(!budgets.is_inbox_full() && budgets.has_room_in_inbox(Client::origin(8)), "{bytes}");
            drop(held);
            assert!(!budgets.has_messages());
        }
    }
}
