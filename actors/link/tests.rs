use std::{
    cell::Cell,
    future::poll_fn,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use chinwag_protocol::identity::NodeAddr;
use tokio::time::sleep;

use super::*;
use crate::platform::transport::{Replier, TransportFuture, Typed};

/// Opens every link at once, to a peer that says nothing.
struct Silent;

impl Socket for Silent {
    fn poll_receive(&mut self, _: &mut Context<'_>) -> Poll<Option<Bytes>> {
        Poll::Pending
    }

    fn send(&mut self, _: &mut Context<'_>, _: &mut dyn FnMut() -> Option<Bytes>) -> bool {
        true
    }

    fn close(&mut self, _: &mut Context<'_>) {}
}

impl Network for Silent {
    type Socket = Silent;
    type Identity = ();

    fn dial(&self, _: &NodeAddr) -> TransportFuture<Dialled<Silent, ()>> {
        Box::pin(async { Dialled::Open(Silent, Peer { identity: (), version: 2 }) })
    }

    fn send_plain(&self, _: &NodeAddr, _: Typed, _: Replier) {}
}

/// Opens no link, and counts how often it is asked whether it has.
struct Slow(Rc<Cell<u32>>);

impl Network for Slow {
    type Socket = Silent;
    type Identity = ();

    fn dial(&self, _: &NodeAddr) -> TransportFuture<Dialled<Silent, ()>> {
        let polls = self.0.clone();
        Box::pin(poll_fn(move |_| {
            polls.set(polls.get() + 1);
            Poll::Pending
        }))
    }

    fn send_plain(&self, _: &NodeAddr, _: Typed, _: Replier) {}
}

#[test]
fn a_link_that_opens_sleeps_until_it_gives_up() {
    actix::System::new().block_on(async {
        tokio::time::pause();
        let (links, peer) =
            (Links::new(Slow(Rc::default()), 1 << 10, 1, (KEPT_LINKS, Duration::MAX)), NodeAddr::new("127.0.0.1", 1));
        links.open(&peer);
        sleep(Duration::from_secs(20)).await;
        assert!(!links.has(&peer) && links.network().0.get() < 5, "{:?}", links.network().0);
    });
}

#[test]
fn the_number_of_links_is_bounded_and_the_least_recently_used_give_way() {
    actix::System::new().block_on(async {
        let (links, peer) = (Links::new(Silent, 1 << 10, 1, (KEPT_LINKS, Duration::MAX)), |number: usize| {
            NodeAddr::new("127.0.0.1", 1 + number as u16)
        });
        for number in 0..MOST_LINKS + 10 {
            links.open(&peer(number));
            while !links.is_usable(&peer(number)) {
                tokio::task::yield_now().await;
            }
        }
        assert!((0..MOST_LINKS + 10).all(|number| links.has(&peer(number)) == (number >= 10)));
    });
}
