//! [`Limiter`]: a bounded amount of something that clients share, and [`Permit`]: what one client holds of it.
//!
//! [`pool`](chinwag_protocol::pool) decides the shares, and [`turns`](chinwag_protocol::turns) the order of those that wait.

use std::{
    fmt,
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
};

use chinwag_protocol::{
    call::Client,
    pool::{Place, Refused},
    routing::mix,
    sync::{Mutex, MutexGuard},
    turns::Turns,
};
use tokio::sync::oneshot;

use super::{
    load::Fill,
    waiters::{Wait, Waiters},
};

/// A bounded number of places or bytes. Clones share them, on any thread.
#[derive(Clone)]
pub(crate) struct Limiter(Arc<Mutex<Places>>);

struct Places {
    turns: Turns<oneshot::Sender<Permit>>,
    /// `None` while nobody waits for room, as for most limiters.
    waiters: Option<Box<Waiters>>,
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
        Limiter(Arc::new(Mutex::new(Places { turns: Turns::new(most), waiters: None })))
    }

    fn lock(&self) -> MutexGuard<'_, Places> {
        self.0.lock()
    }

    fn permit(&self, place: Place) -> Permit {
        Permit { limiter: self.clone(), place: Some(place) }
    }

    /// Takes an amount, unless the limiter is full or the client has its share.
    pub(crate) fn take(&self, client: Client, amount: usize) -> Result<Permit, Refused> {
        let place = self.lock().turns.pool().take(client, amount)?;
        Ok(self.permit(place))
    }

    /// Takes an amount for something that has been accepted already. The caller asks [`has_room`](Self::has_room) before it accepts.
    pub(crate) fn charge(&self, client: Client, amount: usize) -> Permit {
        let place = self.lock().turns.pool().charge(client, amount);
        self.permit(place)
    }

    /// Takes one place if it is the client's turn now.
    pub(crate) fn try_turn(&self, client: Client) -> Option<Permit> {
        let place = self.lock().turns.take(client)?;
        Some(self.permit(place))
    }

    /// Waits until it is the client's turn, and takes one place. The caller bounds how many wait.
    pub(crate) async fn turn(&self, client: Client) -> Permit {
        loop {
            let (sender, turn) = oneshot::channel();
            let asked = self.lock().turns.ask(client, sender);
            if let Ok(place) = asked {
                return self.permit(place);
            }
            let mut waiting = WaitingClient { limiter: self, client, turn: Some(turn) };
            if let Some(permit) = waiting.turn().await {
                return permit;
            }
        }
    }

    /// Waits until a client has room for an amount, by the caller's rule. A client that holds and wants less must have room no later. If the
    /// rule concerns only the client's own permits, the amount is `usize::MAX`.
    pub(crate) async fn until_room(&self, client: Client, amount: usize, mut has_room: impl FnMut(&Limiter) -> bool) {
        if has_room(self) {
            return;
        }
        let mut waiting = RoomWait { limiter: self, wait: None };
        poll_fn(|task| {
            // first, so that no permit is dropped unnoticed
            waiting.renew(client, amount, task.waker());
            if has_room(self) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Waits until nothing is in use.
    pub(crate) async fn until_empty(&self) {
        self.until_room(Client::NODE, usize::MAX - 1, |limiter| limiter.held() == 0).await;
    }

    /// Returns whether a client holds less than is still free.
    pub(crate) fn has_room(&self, client: Client) -> bool {
        self.room(client) > 0
    }

    /// Returns how much more a client can take until that is no longer so.
    pub(crate) fn room(&self, client: Client) -> usize {
        let turns = &mut self.lock().turns;
        let pool = turns.pool();
        pool.most().saturating_sub(pool.held() + pool.held_by(client)).div_ceil(2)
    }

    /// Returns how much one client has in use.
    pub(crate) fn held_by(&self, client: Client) -> usize {
        self.lock().turns.pool().held_by(client)
    }

    /// Returns how much is in use.
    pub(crate) fn held(&self) -> usize {
        self.lock().turns.running()
    }

    /// Returns how much is in use, and how much may be.
    pub(crate) fn fill(&self) -> Fill {
        let turns = &mut self.lock().turns;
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
        self.place.as_ref().is_some_and(|place| self.limiter.lock().turns.pool().take_more(place, amount))
    }

    /// Gives back what the permit holds beyond an amount.
    pub(crate) fn shrink_to(&mut self, amount: usize) {
        let Some(place) = &self.place else { return };
        let rest = self.limiter.lock().turns.pool().split_off(place, amount);
        drop(rest.map(|rest| self.limiter.permit(rest)));
    }

    /// Adds an amount to the permit, or as much of it as is free.
    pub(crate) fn enlarge(&self, amount: usize) {
        if let Some(place) = &self.place {
            self.limiter.lock().turns.pool().enlarge(place, amount);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Some(place) = self.place.take() else { return };
        let mut places = self.limiter.lock();
        let Places { turns, waiters } = &mut *places;
        let client = turns.pool().holder(&place);
        let next = turns.end(place);
        let woken = waiters
            .as_mut()
            .map(|waiters| if turns.running() == 0 { waiters.take_all() } else { waiters.freed_by(client) });
        drop(places);
        for waiter in woken.into_iter().flatten() {
            waiter.wake();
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

/// A client that waits for room. It wakes the next one when it leaves its place in the order.
struct RoomWait<'a> {
    limiter: &'a Limiter,
    wait: Option<Wait>,
}

impl RoomWait<'_> {
    fn renew(&mut self, client: Client, amount: usize, waker: &Waker) {
        let mut places = self.limiter.lock();
        let need = places.turns.pool().held_by(client).saturating_add(amount);
        let waiters = places.waiters.get_or_insert_default();
        let Some(former) = self.wait.replace(waiters.add(client, need, waker)) else { return };
        waiters.remove(former);
        let next = if need > former.need { waiters.take_first() } else { None };
        drop(places);
        if let Some(next) = next {
            next.wake();
        }
    }
}

impl Drop for RoomWait<'_> {
    fn drop(&mut self) {
        let mut places = self.limiter.lock();
        let Some((waiters, wait)) = places.waiters.as_mut().zip(self.wait) else { return };
        waiters.remove(wait);
        let next = waiters.take_first();
        places.waiters.take_if(|waiters| waiters.is_empty());
        drop(places);
        if let Some(next) = next {
            next.wake();
        }
    }
}

/// A client that waits for its turn. It leaves the queue when it gives up.
struct WaitingClient<'a> {
    limiter: &'a Limiter,
    client: Client,
    /// `None` after the client's turn.
    turn: Option<oneshot::Receiver<Permit>>,
}

impl WaitingClient<'_> {
    async fn turn(&mut self) -> Option<Permit> {
        let permit = self.turn.as_mut()?.await.ok();
        self.turn = None;
        permit
    }
}

impl Drop for WaitingClient<'_> {
    fn drop(&mut self) {
        if let Some(turn) = &mut self.turn {
            turn.close();
            self.limiter.lock().turns.retain(self.client, |waiting| !waiting.is_closed());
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

    #[tokio::test]
    async fn each_client_that_waits_for_room_looks_a_few_times_however_many_wait() {
        for clients in [100, 1_000] {
            let places = Limiter::new(4);
            let _lasting = places.charge(Client::NODE, 1);
            let looks = std::cell::Cell::new(0);
            let work = async |client| {
                let has_room = |places: &Limiter| {
                    looks.set(looks.get() + 1);
                    places.has_room(client)
                };
                places.until_room(client, 1, has_room).await;
                let _place = places.charge(client, 1);
                tokio::task::yield_now().await;
            };
            futures_util::future::join_all((0..clients).map(Client::origin).map(work)).await;
            assert!(looks.get() <= 5 * clients, "{} looks of {clients} clients", looks.get());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_that_is_not_polled_holds_up_no_other() {
        let places = Limiter::new(1);
        let permit = places.charge(Client::origin(1), 1);
        let mut neglected = Box::pin(places.until_room(Client::origin(2), 1, |places| places.held() == 0));
        assert!((&mut neglected).now_or_never().is_none());
        let same = places.clone();
        let emptied = tokio::spawn(async move { same.until_empty().await });
        tokio::task::yield_now().await;
        drop(permit);
        tokio::time::timeout(std::time::Duration::from_secs(1), emptied).await.unwrap().unwrap();
    }

    #[test]
    fn one_client_does_not_take_the_last_place() {
        let places = Limiter::new(2);
        let greedy = Client::origin(7);
        let _first = places.try_turn(greedy).unwrap();
        assert!(places.try_turn(greedy).is_none() && places.try_turn(Client::origin(8)).is_some());
    }
}
