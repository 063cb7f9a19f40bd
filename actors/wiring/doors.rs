//! Which actor handles which messages, and the addresses of a node's actors.
//!
//! A door names messages and no actor type, so a sender depends on [`crate::wiring::messages`] alone.

use std::sync::{
    Arc, Mutex, OnceLock,
    atomic::{AtomicBool, Ordering},
};

use actix::{Message, Recipient};
use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply, Rights},
    identity::{Nid, NodeAddr},
    value::Value,
};
use tokio::sync::{
    mpsc::{self, error::TrySendError},
    oneshot, watch,
};

use crate::{
    cluster::{facts::Facts, offered::Offers},
    limits::budget::Budgets,
    request::{FromPeer, Request, Response},
    runtime::{
        clock::Clock,
        errors::stopping,
        supervise::{Deliver, Delivery},
        thread_bound::ThreadBound,
    },
    wiring::messages::{
        AddCallback, AddOffer, Admitted, Apply, Broadcast, Close, Configuration, Cross, Deleted, Differs, Drain,
        Enroll, Enter, Evaluate, Farewell, FinishSaving, GroupChanged, Incoming, Inputs, Install, InterruptScripts,
        Keep, MAX_POSTED, Meet, Members, Merge, NameAndChance, OwnGroups, PerformMessage, Posted, Reconcile,
        RemoveOffer, ScriptsIdle, SendCall, SetFanout, StartService, Stop, Subscribe, Unreachable,
    },
};

/// Declares a trait for whatever handles all of these messages.
macro_rules! door {
    ($(#[$doc:meta])* $name:ident: $first:ty $(, $message:ty)*) => {
        $(#[$doc])*
        pub(crate) trait $name: Deliver<$first> $(+ Deliver<$message>)* {}
        impl<T: Deliver<$first> $(+ Deliver<$message>)*> $name for T {}
    };
}

door! {
    /// The route table: every call enters the node through it.
    RoutesDoor: Request, Cross, Admitted, PerformMessage, StartService, Apply, NameAndChance, AddCallback, Evaluate, InterruptScripts, ScriptsIdle
}
door! {
    /// The service `comm`, which calls other nodes.
    CommDoor: SendCall
}
door! {
    /// The map of groups.
    GroupsDoor: Members, OwnGroups, Configuration, Merge, Enroll, Meet
}
door! {
    /// The gossip of all groups.
    GossipDoor: Request, FromPeer, Broadcast, Enter, Differs, Deleted, SetFanout
}
door! {
    /// The membership: which nodes are alive.
    MembershipDoor: Request, FromPeer, Inputs, Unreachable, GroupChanged, Subscribe, Farewell
}
door! {
    /// The actor that starts and ends what the node runs.
    LifecycleDoor: Reconcile, Install, AddOffer, RemoveOffer, Keep, Drain, Stop, FinishSaving, Close
}

/// Answers calls without a message, on the node's own thread.
pub(crate) trait Answers {
    /// Answers a call from outside.
    fn answer(&self, request: Request) -> Response;
}

/// Makes calls on other nodes without a message, on the node's own thread.
pub(crate) trait Calls {
    /// Sends a call. The reply can be awaited on any thread.
    fn begin(&self, message: SendCall) -> oneshot::Receiver<Reply>;

    /// Returns the most calls that are under way to one peer, and the most that wait for one.
    fn fullest(&self) -> (usize, usize);
}

/// Finds the actor of `comm` on the thread that asks.
pub(crate) type FindComm = Box<dyn Fn(&Arc<Doors>) -> Option<Recipient<SendCall>> + Send + Sync>;

/// Reports that the map of groups may have changed. It takes no memory until somebody subscribes.
#[derive(Default)]
pub(crate) struct GroupChanges(OnceLock<watch::Sender<()>>);

impl GroupChanges {
    pub(crate) fn report(&self) {
        if let Some(sender) = self.0.get() {
            sender.send_replace(());
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.0.get_or_init(watch::Sender::default).subscribe()
    }
}

/// A node's doors, and what does not change while it lives.
pub(crate) struct Doors {
    pub me: NodeAddr,
    pub nid: Nid,
    pub clock: Clock,
    /// What the fan-out functions of groups may do. Any tool may have put them, on any member.
    pub fanout_rights: Rights,
    pub routes: Arc<dyn RoutesDoor>,
    /// The route table, for callers on the node's own thread. Set once its actor has started.
    pub routes_near: OnceLock<ThreadBound<dyn Answers>>,
    pub comm: Arc<dyn CommDoor>,
    /// What the actor of `comm` makes its calls with, for callers on the node's own thread. Set once the actor has started.
    pub comm_near: OnceLock<ThreadBound<dyn Calls>>,
    /// Finds the actor of `comm` on the thread that asks, if calls on other nodes do not go through the node's thread.
    pub comm_here: Option<FindComm>,
    pub groups: Arc<dyn GroupsDoor>,
    pub gossip: Arc<dyn GossipDoor>,
    /// Requests of peers on the way to gossip.
    pub incoming: mpsc::Sender<Box<Incoming>>,
    /// `None` on a node that does not take part in membership.
    pub membership: Option<Arc<dyn MembershipDoor>>,
    pub lifecycle: Arc<dyn LifecycleDoor>,
    /// What the members say of themselves.
    pub facts: Arc<Facts>,
    /// Reports that the map of groups may have changed.
    pub group_changes: Arc<GroupChanges>,
    /// The actors that this node offers.
    pub offers: Offers,
    pub budgets: Budgets,
    /// Messages that the program sends without waiting for their results. Most nodes never need the task that sends them.
    pub posted: OnceLock<(mpsc::Sender<Posted>, Mutex<Delivery<()>>)>,
    /// Whether there are members that no member has heard from.
    pub unheard: Arc<AtomicBool>,
    /// Whether the node has joined, or has no seeds to join through.
    pub joined: Arc<AtomicBool>,
    /// Set when the node is told to stop, and never cleared.
    pub stopping: AtomicBool,
}

impl Doors {
    /// Sends a message whose result nobody waits for. `begin` begins to send it.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if [`MAX_POSTED`] messages wait already, and [`ErrorKind::Stopping`] if the node has ended. `begin` was not
    /// called then.
    pub(crate) fn post(&self, begin: impl FnOnce() -> Posted) -> Result<(), CallError> {
        let (posted, _) = self.posted.get_or_init(|| {
            let (post, posted) = mpsc::channel(MAX_POSTED);
            // keep the future: dropping it would cancel the message
            (post, Mutex::new(self.lifecycle.deliver(Keep(posted))))
        });
        let place = posted.try_reserve().map_err(|refused| match refused {
            TrySendError::Full(()) => CallError::new(ErrorKind::Busy, format!("{MAX_POSTED} messages wait already")),
            TrySendError::Closed(()) => stopping(&"this message"),
        })?;
        place.send(begin());
        Ok(())
    }

    /// Whether the node has been told to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Whether the node has joined through a seed or a member, or has no seeds.
    pub(crate) fn has_joined(&self) -> bool {
        self.joined.load(Ordering::Acquire)
    }

    /// Makes the node refuse every further call.
    pub(crate) fn refuse_calls(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Sets a fact of this node, or removes it. This node reads it from then on, and the other members soon after. Without
    /// membership, only this node does.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the fact is too large. Nothing has changed then.
    pub(crate) async fn set_fact(&self, key: &str, value: Option<Value>) -> Result<(), CallError> {
        if self.facts.set(self.me.key(), key, value)? {
            self.spread_facts().await;
        }
        Ok(())
    }

    /// Makes the membership notice that a fact of this node has changed.
    pub(crate) async fn spread_facts(&self) {
        if let Some(membership) = &self.membership {
            // the actor notices the change with any message; a node that starts or ends needs none
            let _ = membership.deliver(Inputs::of([])).await;
        }
    }

    /// Sends a message to the membership.
    ///
    /// # Errors
    /// [`ErrorKind::Unsupported`] on a node that does not take part in membership.
    pub(crate) async fn ask_membership<M>(&self, message: M) -> Result<M::Result, CallError>
    where
        M: Message,
        dyn MembershipDoor: Deliver<M>,
    {
        let off = || CallError::new(ErrorKind::Unsupported, "this node takes no part in membership");
        self.membership.as_ref().ok_or_else(off)?.deliver(message).await
    }
}
