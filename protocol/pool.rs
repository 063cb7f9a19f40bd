//! The capacity of a node, shared by its clients.
//!
//! ```text
//! take(client, amount)   admitted while the client holds no more than is still free
//! give_back(place)
//! ```
//!
//! One client can therefore take half of a pool, the next one half of what is left, and a client that holds nothing is admitted
//! until the pool is full. As places are given back, the clients that want more than others approach equal shares. A fixed share
//! would leave most of a pool unused when there is one client, and would not keep several clients from filling it. This is the
//! dynamic threshold of Choudhury and Hahne 1998, "Dynamic queue length thresholds for shared-memory packet switches", with the
//! factor 1.
//!
//! The node itself has no share: only the size of the pool bounds it.

use std::{
    collections::{HashMap, hash_map::Entry},
    fmt,
};

use foldhash::fast::RandomState;

use crate::call::Client;

/// For how many places an empty pool keeps its memory.
const MAX_SPARE_PLACES: usize = 64;

/// A bounded amount of something, which clients share.
///
/// ```
/// use chinwag_protocol::{call::Client, pool::Pool};
///
/// let client = |port| Client::at(Some(([10, 0, 0, port], 80).into()));
/// let mut pool = Pool::new(8);
/// let held: Vec<_> = (0..4).map(|_| pool.take(client(1), 1).unwrap()).collect();
/// // the first client holds as much as is free, and the next one is admitted
/// assert!(pool.take(client(1), 1).is_err());
/// assert!(pool.take(client(2), 1).is_ok());
/// held.into_iter().for_each(|place| pool.give_back(place));
/// assert_eq!(pool.held(), 1);
/// ```
#[derive(Debug)]
pub struct Pool {
    most: usize,
    held: usize,
    places: Vec<(Client, usize)>,
    vacant: Vec<usize>,
    /// What each client holds that holds anything. Nothing lists them, so the seed of the hashes has no effect on a simulation.
    shares: HashMap<Client, usize, RandomState>,
}

/// What a client holds of a pool.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "what is taken has to be given back"]
pub struct Place(usize);

/// Why a pool refuses a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refused {
    /// The pool is full.
    Full {
        /// The size of the pool.
        most: usize,
    },
    /// The client holds this much, and the rest is for others.
    Share {
        /// What the client holds.
        held: usize,
        /// The size of the pool.
        most: usize,
    },
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refused::Full { most } => write!(f, "all {most} are in use"),
            Refused::Share { held, most } => {
                write!(f, "this client has {held} of {most}, and the rest is for others")
            }
        }
    }
}

impl std::error::Error for Refused {}

impl Pool {
    /// Creates a pool of this size.
    pub fn new(most: usize) -> Pool {
        Pool { most, held: 0, places: Vec::new(), vacant: Vec::new(), shares: HashMap::default() }
    }

    /// Takes an amount for a client.
    ///
    /// # Errors
    /// [`Refused`], and nothing has changed.
    pub fn take(&mut self, client: Client, amount: usize) -> Result<Place, Refused> {
        self.check(client, amount).map(|()| self.charge(client, amount))
    }

    /// Adds an amount to what was taken, if its client could take it. Returns whether it has.
    pub fn take_more(&mut self, place: &Place, amount: usize) -> bool {
        let is_granted = self.places.get(place.0).is_some_and(|(client, _)| self.check(*client, amount).is_ok());
        if is_granted {
            self.enlarge(place, amount);
        }
        is_granted
    }

    fn check(&self, client: Client, amount: usize) -> Result<(), Refused> {
        let free = self.most.saturating_sub(self.held);
        if amount > free {
            return Err(Refused::Full { most: self.most });
        }
        if client != Client::NODE && self.held + amount > free {
            let held = self.held_by(client);
            if held > 0 && held + amount > free {
                return Err(Refused::Share { held, most: self.most });
            }
        }
        Ok(())
    }

    /// Takes an amount that cannot be refused any more, even if the pool is then more than full.
    pub fn charge(&mut self, client: Client, amount: usize) -> Place {
        self.held += amount;
        *self.shares.entry(client).or_default() += amount;
        let taken = (client, amount);
        Place(match self.vacant.pop() {
            Some(vacant) => {
                if let Some(place) = self.places.get_mut(vacant) {
                    *place = taken;
                }
                vacant
            }
            None => {
                self.places.push(taken);
                self.places.len() - 1
            }
        })
    }

    /// Adds an amount to what was taken, or as much of it as is free.
    pub fn enlarge(&mut self, Place(number): &Place, amount: usize) {
        let amount = amount.min(self.most.saturating_sub(self.held));
        if let Some(place) = self.places.get_mut(*number) {
            place.1 += amount;
            *self.shares.entry(place.0).or_default() += amount;
            self.held += amount;
        }
    }

    /// Moves what a place holds beyond an amount to a new place, unless that is nothing.
    pub fn split_off(&mut self, Place(number): &Place, amount: usize) -> Option<Place> {
        let (client, held) = self.places.get_mut(*number)?;
        let client = *client;
        let rest = held.checked_sub(amount).filter(|rest| *rest > 0)?;
        *held = amount;
        self.held -= rest;
        *self.shares.entry(client).or_default() -= rest;
        Some(self.charge(client, rest))
    }

    /// Gives back what was taken.
    pub fn give_back(&mut self, Place(number): Place) {
        if let Some(place) = self.places.get_mut(number) {
            self.held -= place.1;
            if let Entry::Occupied(mut share) = self.shares.entry(place.0) {
                *share.get_mut() -= place.1;
                if *share.get() == 0 {
                    share.remove();
                }
            }
            *place = (Client::NODE, 0);
            self.vacant.push(number);
        }
        if self.vacant.len() == self.places.len() && self.places.len() > MAX_SPARE_PLACES {
            // a burst leaves no memory behind
            self.places = Vec::new();
            self.vacant = Vec::new();
            self.shares.shrink_to_fit();
        }
    }

    /// Returns the client that holds a place.
    pub fn holder(&self, place: &Place) -> Client {
        self.places.get(place.0).map_or(Client::NODE, |(client, _)| *client)
    }

    /// Returns how much is in use.
    pub const fn held(&self) -> usize {
        self.held
    }

    /// Returns the size of the pool.
    pub const fn most(&self) -> usize {
        self.most
    }

    /// Returns how much a client holds.
    pub fn held_by(&self, client: Client) -> usize {
        self.shares.get(&client).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(number: u8) -> Client {
        Client::at(Some(([10, 0, 0, number], 80).into()))
    }

    /// Takes places for a client until it is refused.
    fn fill(pool: &mut Pool, client: Client) -> Vec<Place> {
        std::iter::from_fn(|| pool.take(client, 1).ok()).collect()
    }

    #[test]
    fn a_greedy_client_leaves_room_for_others() {
        let mut pool = Pool::new(1_024);
        let first = fill(&mut pool, client(1));
        assert_eq!(first.len(), 512);
        assert_eq!(pool.take(client(1), 1), Err(Refused::Share { held: 512, most: 1_024 }));
        let second = fill(&mut pool, client(2));
        assert_eq!(second.len(), 256);
        // what the first gives back goes to the others until each has as much
        for place in first {
            pool.give_back(place);
        }
        let more = fill(&mut pool, client(2));
        assert_eq!(second.len() + more.len(), 512);
    }

    #[test]
    fn a_client_that_holds_nothing_is_admitted_until_the_pool_is_full() {
        let mut pool = Pool::new(200);
        for number in 0..200 {
            assert!(pool.take(client(number), 1).is_ok());
        }
        assert_eq!(pool.take(client(201), 1), Err(Refused::Full { most: 200 }));
        assert_eq!(pool.take(Client::NODE, 1), Err(Refused::Full { most: 200 }));
    }

    #[test]
    fn only_the_size_of_the_pool_bounds_the_node_itself() {
        let mut pool = Pool::new(100);
        assert_eq!(fill(&mut pool, Client::NODE).len(), 100);
    }

    #[test]
    fn amounts_are_given_back_in_full() {
        let mut pool = Pool::new(1_000);
        let places: Vec<Place> = (1..=30).map(|amount| pool.take(Client::NODE, amount).unwrap()).collect();
        assert_eq!(pool.held(), 465);
        for place in places {
            pool.give_back(place);
        }
        assert_eq!((pool.held(), pool.held_by(Client::NODE)), (0, 0));
        assert!(pool.take(client(1), 1_001).is_err());
        assert!(pool.take(client(1), 1_000).is_ok());
    }
}
