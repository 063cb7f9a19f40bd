//! Calls on other nodes from threads other than the node's.
//!
//! ```text
//! a thread of actix     -> an actor of `comm` on that thread, with connections of its own -> the other node
//! any other thread      -> the actor of `comm` on the node's thread                       -> the other node
//! ```
//!
//! A call that crosses to the node's thread wakes two threads, which costs as much as the call. The actor on the caller's thread
//! starts with the first call from there. Its slots for calls are its own, so that each thread may have as many calls under way as the node.

use std::{
    cell::RefCell,
    rc::Rc,
    sync::{Arc, Weak},
    thread::{self, ThreadId},
};

use actix::{Actor, Arbiter, Recipient};
use tokio::runtime::{Handle, Id};

use super::peer_calls::{Comm, PeerCalls};
use crate::{
    platform::transport::MakeTransport,
    runtime::thread_bound::ThreadBound,
    wiring::{
        caller::Caller,
        messages::SendCall,
        node_wiring::{NodeWiring, ThreadComms},
        outboxes::SendingThread,
    },
};

/// What other threads need to make the calls of a node.
pub(crate) struct CommHere {
    pub node: ThreadId,
    pub transports: MakeTransport,
}

/// The actor of a node's `comm` on this thread.
struct ThreadComm {
    node: Weak<NodeWiring>,
    comm: Recipient<SendCall>,
    /// The runtime that runs the actor, and the thread with the actor's transport, once it runs. The thread may have left that runtime since.
    running: Option<(Id, Arc<SendingThread>)>,
    /// How many returns of members the transport has been told of.
    returns: usize,
}

thread_local! {
    static HERE: RefCell<Vec<ThreadComm>> = const { RefCell::new(Vec::new()) };
}

impl ThreadComms for CommHere {
    fn comm(&self, wiring: &Arc<NodeWiring>) -> Option<Recipient<SendCall>> {
        self.find(wiring, |here, _| here.comm.clone())
    }

    fn thread(&self, wiring: &Arc<NodeWiring>) -> Option<Arc<SendingThread>> {
        self.find(wiring, |_, thread| thread)
    }
}

impl CommHere {
    /// Looks at the actor of `comm` on this thread and at its transport, if they can be used now. Starts the actor if there is none.
    fn find<T>(&self, wiring: &Arc<NodeWiring>, look: impl FnOnce(&ThreadComm, Arc<SendingThread>) -> T) -> Option<T> {
        if thread::current().id() == self.node {
            return None;
        }
        let runtime = Handle::try_current().ok()?.id();
        HERE.with_borrow_mut(|here| {
            let is_of_node =
                |here: &ThreadComm| Weak::as_ptr(&here.node) == Arc::as_ptr(wiring) && here.comm.connected();
            if let Some(found) = here.iter_mut().find(|here| is_of_node(here)) {
                let (_, thread) = found.running.clone().filter(|(of, _)| *of == runtime)?;
                let transport = thread.transport.get()?;
                for (left, member) in wiring.cluster.standing.returns_after(&mut found.returns) {
                    transport.renew_link(&member, wiring.time.now().saturating_sub(left));
                }
                return Some(look(found, thread));
            }
            here.retain(|here| {
                here.comm.connected() && here.node.upgrade().is_some_and(|node| !node.stage.has_ended())
            });
            here.push(self.start(wiring)?);
            None
        })
    }

    fn start(&self, wiring: &Arc<NodeWiring>) -> Option<ThreadComm> {
        let node = wiring.clone();
        let transports = self.transports.clone();
        let arbiter = Arbiter::try_current()?;
        let comm = Comm::start_in_arbiter(&arbiter.clone(), move |context| {
            context.set_mailbox_capacity(0);
            let transport = transports();
            let runtime = Handle::try_current().ok();
            let thread = Arc::new(SendingThread { arbiter, transport: ThreadBound::new(transport.clone()) });
            transport.count_bytes(node.traffic.zone_meter.counter());
            HERE.with_borrow_mut(|here| {
                let is_new =
                    |here: &&mut ThreadComm| Weak::as_ptr(&here.node) == Arc::as_ptr(&node) && here.running.is_none();
                for here in here.iter_mut().filter(is_new) {
                    here.running = runtime.as_ref().map(|runtime| (runtime.id(), thread.clone()));
                }
            });
            Comm::new(Rc::new(PeerCalls::new(transport, Caller::new(node))))
        });
        Some(ThreadComm { node: Arc::downgrade(wiring), comm: comm.recipient(), running: None, returns: 0 })
    }
}
