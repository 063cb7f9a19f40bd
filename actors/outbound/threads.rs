//! Calls on other nodes from threads other than the node's.
//!
//! ```text
//! a thread of actix     -> an actor of `comm` on that thread, with connections of its own -> the other node
//! any other thread      -> the actor of `comm` on the node's thread                       -> the other node
//! ```
//!
//! A call that crosses to the node's thread wakes two threads, which costs as much as the call. The actor on the caller's thread
//! starts with the first call from there. Its lanes are its own, so that each thread may have as many calls under way as the node.

use std::{
    cell::RefCell,
    rc::Rc,
    sync::{Arc, OnceLock, Weak},
    thread::{self, ThreadId},
};

use actix::{Actor, Arbiter, Recipient};
use tokio::runtime::{Handle, Id};

use super::lanes::{Comm, LaneBounds, Lanes};
use crate::{
    platform::transport::MakeTransport,
    wiring::{caller::Caller, doors::Doors, messages::SendCall},
};

/// What other threads need to make the calls of a node.
pub(crate) struct CommHere {
    pub node: ThreadId,
    pub transports: MakeTransport,
    pub lanes: LaneBounds,
}

/// The actor of a node's `comm` on this thread.
struct Here {
    node: Weak<Doors>,
    comm: Recipient<SendCall>,
    /// The runtime that runs the actor, once it does. The thread may have left it since.
    runtime: Arc<OnceLock<Id>>,
}

thread_local! {
    static HERE: RefCell<Vec<Here>> = const { RefCell::new(Vec::new()) };
}

impl CommHere {
    /// Returns the actor of `comm` on this thread. `None` if calls go through the node's thread.
    pub(crate) fn find(&self, doors: &Arc<Doors>) -> Option<Recipient<SendCall>> {
        if thread::current().id() == self.node {
            return None;
        }
        let runtime = Handle::try_current().ok()?.id();
        HERE.with_borrow_mut(|here| {
            let is_of_node = |here: &Here| Weak::as_ptr(&here.node) == Arc::as_ptr(doors);
            if let Some(found) = here.iter().find(|here| is_of_node(here) && here.comm.connected()) {
                return (found.runtime.get() == Some(&runtime)).then(|| found.comm.clone());
            }
            here.retain(|here| {
                here.comm.connected() && here.node.upgrade().is_some_and(|node| !node.offers.is_closed())
            });
            here.push(self.start(doors)?);
            // the actor has yet to start
            None
        })
    }

    fn start(&self, doors: &Arc<Doors>) -> Option<Here> {
        let (node, transports, lanes) = (Arc::downgrade(doors), self.transports.clone(), self.lanes);
        let runtime = Arc::new(OnceLock::new());
        let (started, caller) = (runtime.clone(), Caller::new(doors.clone()));
        let comm = Comm::start_in_arbiter(&Arbiter::try_current()?, move |context| {
            context.set_mailbox_capacity(0);
            // an error means that there is no runtime, and then no calls come here
            let _ = Handle::try_current().map(|handle| started.set(handle.id()));
            Comm::new(Rc::new(Lanes::new(transports(), lanes, caller)))
        });
        Some(Here { node, comm: comm.recipient(), runtime })
    }
}
