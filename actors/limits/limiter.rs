//! [`Limiter`]: a bounded amount of something that clients share, and [`Permit`]: what one client holds of it.
//!
//! [`pool`](chinwag_protocol::pool) decides the shares, and [`turns`](chinwag_protocol::turns) the order of those that wait.

use std::{
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use chinwag_protocol::{
    call::Client,
    pool::{Place, Refused},
    routing::mix,
    turns::Turns,
};
use tokio::sync::{Notify, oneshot};

use super::load::Fill;

/// A bounded number of places or bytes. Clones share them, on any thread.
#[derive(Clone)]
pub(crate) struct Limiter(Arc<Places>);

struct Places {
    turns: Mutex<Turns<oneshot::Sender<Permit>>>,
    freed: Notify,
    /// Whether somebody waits for `freed`. Most permits are dropped while nobody does.
    is_awaited: AtomicBool,
}

/// What a client holds of a limiter. Dropping it gives that back, or passes it to the next client that waits.
#[derive(Debug)]
#[must_use = "dropping a permit gives it back"]
pub(crate) struct Permit {
    limiter: Limiter,
    place: Option<Place>,
}

impl Limiter {
    pub(crate) fn new(most: usize) -> Limiter {
        Limiter(Arc::new(Places {
            turns: Mutex::new(Turns::new(most)),
            freed: Notify::new(),
            is_awaited: false.into(),
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Turns<oneshot::Sender<Permit>>> {
        self.0.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn permit(&self, place: Place) -> Permit {
        Permit { limiter: self.clone(), place: Some(place) }
    }

    /// Takes an amount, unless the limiter is full or the client has its share.
    pub(crate) fn take(&self, client: Client, amount: usize) -> Result<Permit, Refused> {
        let place = self.lock().pool().take(client, amount)?;
        Ok(self.permit(place))
    }

    /// Takes an amount for something that has been accepted already. The caller asks [`has_room`](Self::has_room) before it accepts.
    pub(crate) fn charge(&self, client: Client, amount: usize) -> Permit {
        let place = self.lock().pool().charge(client, amount);
        self.permit(place)
    }

    /// Takes one place if it is the client's turn now.
    pub(crate) fn try_turn(&self, client: Client) -> Option<Permit> {
        let place = self.lock().take(client)?;
        Some(self.permit(place))
    }

    /// Waits until it is the client's turn, and takes one place. The caller bounds how many wait.
    pub(crate) async fn turn(&self, client: Client) -> Permit {
        loop {
            let (sender, turn) = oneshot::channel();
            let asked = self.lock().ask(client, sender);
            if let Ok(place) = asked {
                return self.permit(place);
            }
            let mut waiting = Waiting { limiter: self, client, turn: Some(turn) };
            if let Some(permit) = waiting.turn().await {
                return permit;
            }
        }
    }

    /// Waits until something holds of this limiter. It is looked at whenever a permit has been given back.
    pub(crate) async fn until(&self, mut holds: impl FnMut(&Limiter) -> bool) {
        loop {
            let freed = self.0.freed.notified();
            // `holds` takes the lock, which orders this with a permit that is being dropped
            self.0.is_awaited.store(true, Ordering::Relaxed);
            if holds(self) {
                return;
            }
            freed.await;
        }
    }

    /// Returns whether a client holds less than is still free.
    pub(crate) fn has_room(&self, client: Client) -> bool {
        self.room(client) > 0
    }

    /// Returns how much more a client can take until that is no longer so.
    pub(crate) fn room(&self, client: Client) -> usize {
        let mut turns = self.lock();
        let pool = turns.pool();
        pool.most().saturating_sub(pool.held() + pool.held_by(client)).div_ceil(2)
    }

    /// Returns how much one client has in use.
    pub(crate) fn held_by(&self, client: Client) -> usize {
        self.lock().pool().held_by(client)
    }

    /// Returns how much is in use.
    pub(crate) fn held(&self) -> usize {
        self.lock().running()
    }

    /// Returns how much is in use, and how much may be.
    pub(crate) fn fill(&self) -> Fill {
        let mut turns = self.lock();
        Fill::new(turns.running(), turns.pool().most())
    }
}

impl fmt::Debug for Limiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fill().fmt(f)
    }
}

impl Permit {
    /// Adds an amount to the permit, if its client could take it. Returns whether it has.
    pub(crate) fn take_more(&self, amount: usize) -> bool {
        self.place.as_ref().is_some_and(|place| self.limiter.lock().pool().take_more(place, amount))
    }

    /// Adds an amount to the permit, or as much of it as is free.
    pub(crate) fn enlarge(&self, amount: usize) {
        if let Some(place) = &self.place {
            self.limiter.lock().pool().enlarge(place, amount);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Some(place) = self.place.take() else { return };
        let next = self.limiter.lock().end(place);
        let Places { freed, is_awaited, .. } = &*self.limiter.0;
        if is_awaited.load(Ordering::Relaxed) && is_awaited.swap(false, Ordering::Relaxed) {
            freed.notify_waiters();
        }
        for (place, waiting) in next {
            // a client that has just given up drops the permit, which passes the turn on
            drop(waiting.send(self.limiter.permit(place)));
        }
    }
}

/// Returns a client that stands for what a client does with one name, so that each name has a share of its own.
pub(crate) fn client_of(client: Client, name: &str) -> Client {
    Client::origin(name.bytes().fold(client.number(), |hash, byte| mix(hash ^ u64::from(byte))))
}

/// A client that waits for its turn. It leaves the queue when it gives up.
struct Waiting<'a> {
    limiter: &'a Limiter,
    client: Client,
    /// `None` after the client's turn.
    turn: Option<oneshot::Receiver<Permit>>,
}

impl Waiting<'_> {
    async fn turn(&mut self) -> Option<Permit> {
        let permit = self.turn.as_mut()?.await.ok();
        self.turn = None;
        permit
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if let Some(turn) = &mut self.turn {
            turn.close();
            self.limiter.lock().retain(self.client, |waiting| !waiting.is_closed());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_client_that_gives_up_leaves_its_turn_to_the_next() {
        let places = Limiter::new(1);
        let client = Client::NODE;
        let first = places.try_turn(client).unwrap();
        let mut waiting: Vec<_> = (0..3).map(|_| Box::pin(places.turn(client))).collect();
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()) && places.try_turn(client).is_none());
        drop(waiting.remove(0));
        drop(first);
        // it is the turn of the second, which also gives up
        drop(waiting.remove(0));
        assert_eq!(places.held(), 1);
        drop(waiting.remove(0).now_or_never().unwrap());
        assert_eq!(places.held(), 0);
    }

    #[test]
    fn one_client_does_not_take_the_last_place() {
        let places = Limiter::new(2);
        let greedy = Client::origin(7);
        let _first = places.try_turn(greedy).unwrap();
        assert!(places.try_turn(greedy).is_none() && places.try_turn(Client::origin(8)).is_some());
    }
}
