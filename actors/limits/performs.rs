//! The messages that a node performs. Bounds apply to the number that is performed at a time, and to the number and the bytes of
//! those that wait.
//!
//! The bounds are separate from those of calls, so that messages that hang do not keep calls out, nor calls messages. The origins
//! of messages take turns, and each has a share of the queue, as clients have of a [`pool`](chinwag_protocol::pool). The state machines
//! accept no messages past these bounds. Peers keep them, and offer them again.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use chinwag_protocol::call::Client;

use crate::limits::{
    load::Fill,
    places::{Places, Taken, Waiting},
};

/// The number of messages, performed or waiting, and the number of their bytes, from which on the state machines accept no more.
/// The first is a guess. The second is twice the largest message, so that one origin cannot reach it.
const ENOUGH_MESSAGES: usize = 12_288;
const ENOUGH_BYTES: usize = 64 << 20;

/// The most messages and the most bytes: the numbers above, and what one more answer of a peer can bring.
const MAX_MESSAGES: usize = 16_384;
const MAX_BYTES: usize = 160 << 20;

/// The messages that a node performs.
pub(crate) struct Performs(Rc<RefCell<Inner>>);

struct Inner {
    places: Places,
    messages: usize,
    bytes: usize,
    /// The number of messages and of bytes of each origin that has any.
    origins: BTreeMap<Client, (usize, usize)>,
    at_a_time: usize,
}

/// A message that is being performed or waits for it.
pub(crate) struct Performed {
    of: Rc<RefCell<Inner>>,
    origin: Client,
    bytes: usize,
    turn: Result<Taken, Waiting>,
}

impl Performs {
    /// Performs at most `at_a_time` messages at a time.
    pub(crate) fn new(at_a_time: usize) -> Performs {
        let places = Places::new(at_a_time);
        Performs(Rc::new(RefCell::new(Inner { places, messages: 0, bytes: 0, origins: BTreeMap::new(), at_a_time })))
    }

    /// Whether the node accepts no further messages.
    pub(crate) fn is_full(&self) -> bool {
        let inner = self.0.borrow();
        inner.messages >= ENOUGH_MESSAGES || inner.bytes >= ENOUGH_BYTES
    }

    /// Whether an origin holds as much as is still free.
    pub(crate) fn is_over_share(&self, origin: Client) -> bool {
        let inner = self.0.borrow();
        let Some((messages, bytes)) = inner.origins.get(&origin) else { return false };
        inner.messages + messages >= ENOUGH_MESSAGES || inner.bytes + bytes >= ENOUGH_BYTES
    }

    /// Whether no message is being performed or waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.borrow().messages == 0
    }

    /// Adds a message of a node.
    pub(crate) fn add(&self, origin: Client, bytes: usize) -> Performed {
        let mut inner = self.0.borrow_mut();
        inner.messages += 1;
        inner.bytes += bytes;
        let held = inner.origins.entry(origin).or_default();
        *held = (held.0 + 1, held.1 + bytes);
        Performed { of: self.0.clone(), origin, bytes, turn: inner.places.ask(origin) }
    }

    /// Returns how full the bounds are.
    pub(crate) fn load(&self) -> [(&'static str, Fill); 3] {
        let inner = self.0.borrow();
        [
            ("gossip.performing", Fill::new(inner.places.taken(), inner.at_a_time.max(1))),
            ("gossip.performs", Fill::new(inner.messages, MAX_MESSAGES)),
            ("gossip.performBytes", Fill::new(inner.bytes, MAX_BYTES)),
        ]
    }
}

impl Performed {
    /// Whether it is the message's turn.
    pub(crate) fn has_turn(&self) -> bool {
        self.turn.is_ok()
    }

    /// Waits until it is the message's turn.
    pub(crate) async fn turn(&mut self) {
        if let Err(waiting) = &mut self.turn
            && let Some(turn) = waiting.turn().await
        {
            self.turn = Ok(turn);
        }
    }
}

impl Drop for Performed {
    fn drop(&mut self) {
        let mut inner = self.of.borrow_mut();
        inner.messages -= 1;
        inner.bytes -= self.bytes;
        match inner.origins.get_mut(&self.origin) {
            Some(held) if held.0 > 1 => *held = (held.0 - 1, held.1 - self.bytes),
            _ => drop(inner.origins.remove(&self.origin)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn messages_wait_for_their_turn_and_make_room_when_they_end() {
        let performs = Performs::new(2);
        let origin = Client::origin(7);
        let mut messages: Vec<Performed> = (0..3).map(|_| performs.add(origin, 10)).collect();
        assert!(messages[0].turn().now_or_never().is_some());
        // one origin does not take the last place
        assert!(messages[1].turn().now_or_never().is_none());
        assert!(performs.add(Client::origin(8), 0).turn().now_or_never().is_some());
        assert_eq!(performs.load().map(|(_, fill)| fill.held), [1, 3, 30]);
        // a message that is dropped while it waits passes its turn on
        drop(messages.remove(1));
        drop(messages.remove(0));
        assert!(messages[0].turn().now_or_never().is_some());
        drop(messages);
        assert!(performs.load().iter().all(|(_, fill)| fill.held == 0));
    }

    #[test]
    fn a_node_takes_so_many_messages_and_bytes() {
        let performs = Performs::new(2);
        let mut messages: Vec<Performed> = (0..ENOUGH_MESSAGES).map(|_| performs.add(Client::origin(7), 10)).collect();
        assert!(performs.is_full());
        messages.pop();
        assert!(!performs.is_full());
        messages.push(performs.add(Client::origin(8), ENOUGH_BYTES));
        messages.truncate(0);
        assert!(!performs.is_full());
        let _large = performs.add(Client::origin(8), ENOUGH_BYTES);
        assert!(performs.is_full());
    }

    #[test]
    fn one_origin_leaves_room_in_the_queue_to_others() {
        for bytes in [1, 7 << 20, (32 << 20) - 1, 32 << 20] {
            let (performs, greedy) = (Performs::new(2), Client::origin(7));
            let next = || (!performs.is_over_share(greedy)).then(|| performs.add(greedy, bytes));
            let held: Vec<Performed> = std::iter::from_fn(next).collect();
            assert!(!performs.is_full() && !performs.is_over_share(Client::origin(8)), "{bytes}");
            drop(held);
            assert!(performs.is_empty() && performs.0.borrow().origins.is_empty());
        }
    }
}
