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
    collections::BTreeMap,
    rc::{self, Rc},
    sync::{Arc, Weak},
    thread::{self, ThreadId},
};

use actix::{Actor, Arbiter, Recipient};
use tokio::runtime::{Handle, Id};

use super::{
    lanes::{Comm, LaneBounds, Lanes},
    typed::flush_on_node,
};
use crate::{
    platform::transport::MakeTransport,
    wiring::{
        caller::Caller,
        doors::{Doors, Egress, Threads},
        messages::SendCall,
        outboxes::{Key, Target},
    },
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
    /// The runtime that runs the actor, and the actor's lanes, once it runs. The thread may have left that runtime since.
    running: Option<(Id, rc::Weak<Lanes>)>,
    /// The actors that have got messages through the node's thread until then.
    crossed: BTreeMap<Key, Arc<Target>>,
}

/// The most actors that are remembered so. The actor of `comm` starts as soon as the thread's runtime gets a turn.
const MOST_CROSSED: usize = 4_096;

thread_local! {
    static HERE: RefCell<Vec<Here>> = const { RefCell::new(Vec::new()) };
}

impl Threads for CommHere {
    fn comm(&self, doors: &Arc<Doors>) -> Option<Recipient<SendCall>> {
        self.find(doors, |here, lanes| lanes.map(|_| here.comm.clone()))
    }

    fn egress(&self, doors: &Arc<Doors>, target: &Arc<Target>) -> Option<Rc<dyn Egress>> {
        self.find(doors, |here, lanes| {
            if here.running.is_none() && here.crossed.len() < MOST_CROSSED {
                here.crossed.entry(target.key.clone()).or_insert_with(|| target.clone());
            }
            Some(lanes? as Rc<dyn Egress>)
        })
    }
}

impl CommHere {
    /// Looks at the actor of `comm` on this thread, and at its lanes if they can be used now. Starts the actor if there is none.
    fn find<T>(&self, doors: &Arc<Doors>, look: impl FnOnce(&mut Here, Option<Rc<Lanes>>) -> Option<T>) -> Option<T> {
        if thread::current().id() == self.node {
            return None;
        }
        let runtime = Handle::try_current().ok()?.id();
        HERE.with_borrow_mut(|here| {
            let is_of_node = |here: &Here| Weak::as_ptr(&here.node) == Arc::as_ptr(doors) && here.comm.connected();
            if let Some(found) = here.iter_mut().find(|here| is_of_node(here)) {
                let lanes =
                    found.running.as_ref().filter(|(of, _)| *of == runtime).and_then(|(_, lanes)| lanes.upgrade());
                return look(found, lanes);
            }
            here.retain(|here| {
                here.comm.connected() && here.node.upgrade().is_some_and(|node| !node.offers.is_closed())
            });
            here.push(self.start(doors)?);
            look(here.last_mut()?, None)
        })
    }

    fn start(&self, doors: &Arc<Doors>) -> Option<Here> {
        let (node, transports, bounds) = (doors.clone(), self.transports.clone(), self.lanes);
        let comm = Comm::start_in_arbiter(&Arbiter::try_current()?, move |context| {
            context.set_mailbox_capacity(0);
            let lanes = Rc::new(Lanes::new(transports(), bounds, Caller::new(node.clone())));
            let crossed = HERE.with_borrow_mut(|here| {
                let here = here
                    .iter_mut()
                    .find(|here| Weak::as_ptr(&here.node) == Arc::as_ptr(&node) && here.running.is_none())?;
                here.running = Some((Handle::try_current().ok()?.id(), Rc::downgrade(&lanes)));
                Some(std::mem::take(&mut here.crossed))
            });
            for target in crossed.into_iter().flat_map(BTreeMap::into_values) {
                lanes.wait_for(&target, flush_on_node(&node, target.clone()));
            }
            Comm::new(lanes)
        });
        Some(Here { node: Arc::downgrade(doors), comm: comm.recipient(), running: None, crossed: BTreeMap::new() })
    }
}
