//! [`Places`]: a bounded number of places, for which clients wait in turn.

use std::{cell::RefCell, rc::Rc};

use chinwag_protocol::{
    call::Client,
    pool::Place,
    turns::{Turns, Waits},
};
use tokio::sync::oneshot;

/// A bounded number of places, for which clients wait in turn. Clones share them.
#[derive(Clone)]
pub(crate) struct Places(Rc<RefCell<Turns<oneshot::Sender<Taken>>>>);

/// A place. Dropping it gives it to the next client.
pub(crate) struct Taken {
    of: Places,
    place: Option<Place>,
}

/// A client that waits for its turn. Dropping it ends the wait.
pub(crate) struct Waiting {
    of: Places,
    client: Client,
    /// `None` after the client's turn.
    turn: Option<oneshot::Receiver<Taken>>,
}

impl Places {
    /// This number of places, and at least one.
    pub(crate) fn new(most: usize) -> Places {
        Places(Rc::new(RefCell::new(Turns::new(most.max(1)))))
    }

    /// How many places are taken.
    pub(crate) fn taken(&self) -> usize {
        self.0.borrow().running()
    }

    /// Takes a place, if there is one for this client now.
    pub(crate) fn take(&self, client: Client) -> Option<Taken> {
        let place = self.0.borrow_mut().take(client)?;
        Some(Taken { of: self.clone(), place: Some(place) })
    }

    /// Takes a place, or waits for one.
    pub(crate) fn ask(&self, client: Client) -> Result<Taken, Waiting> {
        let (sender, turn) = oneshot::channel();
        let asked = self.0.borrow_mut().ask(client, sender);
        match asked {
            Ok(place) => Ok(Taken { of: self.clone(), place: Some(place) }),
            Err(Waits) => Err(Waiting { of: self.clone(), client, turn: Some(turn) }),
        }
    }
}

impl Waiting {
    /// Waits until it is the client's turn. Returns `None` if it was before.
    pub(crate) async fn turn(&mut self) -> Option<Taken> {
        let taken = self.turn.as_mut()?.await.ok();
        self.turn = None;
        taken
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some(turn) = &mut self.turn {
            turn.close();
            self.of.0.borrow_mut().retain(self.client, |waiting| !waiting.is_closed());
        }
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        let mut ended = Vec::from_iter(self.place.take());
        while let Some(place) = ended.pop() {
            let next = self.of.0.borrow_mut().end(place);
            for (place, waiting) in next {
                // a client that no longer waits passes its turn on
                if let Err(mut unused) = waiting.send(Taken { of: self.of.clone(), place: Some(place) }) {
                    ended.extend(unused.place.take());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn who_gives_up_leaves_the_place_to_the_next() {
        let (places, client) = (Places::new(1), Client::NODE);
        let first = places.take(client).unwrap();
        let mut waiting: Vec<Waiting> = (0..3).map(|_| places.ask(client).err().unwrap()).collect();
        assert!(places.take(client).is_none() && waiting[1].turn().now_or_never().is_none());
        drop(waiting.remove(0));
        drop(first);
        // it is the turn of the second, which also gives up
        drop(waiting.remove(0));
        assert_eq!(places.taken(), 1);
        drop(waiting[0].turn().now_or_never().unwrap().unwrap());
        assert!(places.taken() == 0 && waiting[0].turn().now_or_never().unwrap().is_none());
    }
}
