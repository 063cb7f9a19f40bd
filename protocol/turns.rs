//! Work that waits for its turn: a bounded amount of it is done at a time, and each client has a share.
//!
//! ```text
//! ask(client, work)     a place at once, or the work waits
//! end(place)            the places of the work whose turn it is now
//! ```
//!
//! The clients take turns. A client that has much work of its own, or whose work never ends, therefore delays the others by one
//! piece of work at the most, and by none while it leaves places free (see [`pool`](crate::pool)).

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use crate::call::Client;
use crate::pool::{Place, Pool};

/// How many clients are considered when a place becomes free, so that each takes a bounded time. If none of them may start, another
/// place will become free.
const MAX_CLIENTS_CONSIDERED: usize = 16;

/// Work that waits for its turn.
///
/// ```
/// use chinwag_protocol::{call::Client, turns::Turns};
///
/// let mut turns = Turns::new(1);
/// let first = turns.ask(Client::NODE, "first").ok().unwrap();
/// assert!(turns.ask(Client::NODE, "second").is_err());
/// let next = turns.end(first);
/// assert_eq!(next[0].1, "second");
/// ```
#[derive(Debug)]
pub struct Turns<T> {
    running: Pool,
    waiting: BTreeMap<Client, VecDeque<T>>,
    /// The client whose work was started last.
    last: Client,
}

/// The work has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waits;

impl<T> Turns<T> {
    /// Does at most `most` pieces of work at a time.
    pub fn new(most: usize) -> Turns<T> {
        Turns { running: Pool::new(most), waiting: BTreeMap::new(), last: Client::NODE }
    }

    /// Asks for a place.
    ///
    /// # Errors
    /// [`Waits`], and [`end`](Turns::end) will return the work when it is its turn.
    pub fn ask(&mut self, client: Client, work: T) -> Result<Place, Waits> {
        if let Some(place) = self.take(client) {
            return Ok(place);
        }
        self.waiting.entry(client).or_default().push_back(work);
        Err(Waits)
    }

    /// Takes a place if there is one for the client now.
    pub fn take(&mut self, client: Client) -> Option<Place> {
        // the work of the client that waits comes first
        if self.waiting.contains_key(&client) { None } else { self.running.take(client, 1).ok() }
    }

    /// Keeps only the waiting work of a client for which `waits` returns true.
    pub fn retain(&mut self, client: Client, waits: impl FnMut(&mut T) -> bool) {
        if let Some(works) = self.waiting.get_mut(&client) {
            works.retain_mut(waits);
            if works.is_empty() {
                self.waiting.remove(&client);
            }
        }
    }

    /// Gives a place back. Returns the work whose turn it is now.
    pub fn end(&mut self, place: Place) -> Vec<(Place, T)> {
        self.running.give_back(place);
        let mut started = Vec::new();
        for _ in 0..MAX_CLIENTS_CONSIDERED {
            if self.running.held() >= self.running.most() {
                break;
            }
            let after = (Bound::Excluded(self.last), Bound::Unbounded);
            let next = self.waiting.range(after).next().or_else(|| self.waiting.iter().next());
            let Some(client) = next.map(|(client, _)| *client) else { break };
            self.last = client;
            let Ok(place) = self.running.take(client, 1) else { continue };
            let Some(works) = self.waiting.get_mut(&client) else { break };
            match works.pop_front() {
                Some(work) => started.push((place, work)),
                None => self.running.give_back(place),
            }
            if works.is_empty() {
                self.waiting.remove(&client);
            }
        }
        started
    }

    /// Returns the places of the work that is being done.
    pub const fn pool(&mut self) -> &mut Pool {
        &mut self.running
    }

    /// Returns how much work is being done.
    pub const fn running(&self) -> usize {
        self.running.held()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(number: u8) -> Client {
        Client::at(Some(([10, 0, 0, number], 80).into()))
    }

    #[test]
    fn a_client_whose_work_never_ends_delays_no_other() {
        let mut turns = Turns::new(8);
        let endless = (0..100).filter(|work| turns.ask(client(1), *work).is_ok()).count();
        assert_eq!(endless, 4);
        assert!(turns.ask(client(2), 100).is_ok());
    }

    #[test]
    fn the_work_of_all_clients_is_done_in_turns() {
        let mut turns = Turns::new(1);
        let mut place = turns.ask(client(9), (9, 0)).unwrap();
        for work in 0..3 {
            for number in 1..=3 {
                assert_eq!(turns.ask(client(number), (number, work)), Err(Waits));
            }
        }
        let mut order = Vec::new();
        while let Some((next, work)) = turns.end(place).pop() {
            order.push(work);
            place = next;
        }
        assert_eq!(order, [(1, 0), (2, 0), (3, 0), (1, 1), (2, 1), (3, 1), (1, 2), (2, 2), (3, 2)]);
        assert_eq!((turns.running(), turns.waiting.len()), (0, 0));
    }

    #[test]
    fn work_that_is_dropped_while_it_waits_leaves_nothing_behind() {
        let mut turns = Turns::new(1);
        let first = turns.ask(client(1), 0).unwrap();
        for work in 1..=3 {
            assert_eq!(turns.ask(client(1), work), Err(Waits));
        }
        assert_eq!(turns.take(client(1)), None);
        turns.retain(client(1), |work| *work == 2);
        assert_eq!(turns.end(first).into_iter().map(|(_, work)| work).collect::<Vec<_>>(), [2]);
        turns.retain(client(1), |_| false);
        assert_eq!(turns.waiting.len(), 0);
    }

    #[test]
    fn nothing_waits_for_ever() {
        let mut turns = Turns::new(5);
        let mut running = VecDeque::new();
        for work in 0..1_000_u32 {
            running.extend(turns.ask(client((work % 97) as u8), work));
        }
        let mut done = running.len();
        while let Some(place) = running.pop_front() {
            for (place, _) in turns.end(place) {
                running.push_back(place);
                done += 1;
            }
        }
        assert_eq!(done, 1_000);
    }
}
