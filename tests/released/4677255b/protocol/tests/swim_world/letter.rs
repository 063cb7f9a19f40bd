//! What reaches a host: messages and timers.

use std::{rc::Rc, time::Duration};

use chinwag_protocol::swim::{Outcome, Page, Statement, Sync, Timer, Token, Update};

pub(super) type Peer = u32;

/// What reaches a host.
#[derive(Clone, Debug)]
pub(super) enum Letter {
    Probe {
        asker: Peer,
        life: u64,
        token: Token,
        stated: Statement,
        merge: bool,
        welcome: bool,
        about: Option<Update<Peer>>,
    },
    Relay {
        asker: Peer,
        life: u64,
        token: Token,
        target: Peer,
        budget: Duration,
    },
    Relayed {
        via: Peer,
        asker: Peer,
        life: u64,
        token: Token,
        reply_by: Duration,
    },
    Tell {
        from: Peer,
        stated: Statement,
        update: Update<Peer>,
    },
    Sync {
        from: Peer,
        stated: Statement,
        merge: bool,
        joins: bool,
        sync: Sync<Peer>,
    },
    Page {
        from: Peer,
        stated: Statement,
        sync: Sync<Peer>,
        page: Page<Peer>,
    },
    Closed {
        peer: Peer,
    },
    Outcome {
        life: u64,
        token: Token,
        outcome: Outcome,
    },
    Timer {
        life: u64,
        timer: Timer<Peer>,
    },
    Rumors(Rc<[u64]>),
    /// It is time to pass on the rumors that have come.
    Spread,
    Tick {
        life: u64,
    },
}
