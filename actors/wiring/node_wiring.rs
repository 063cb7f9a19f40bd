//! Which actor handles which messages, and the addresses of a node's actors.
//!
//! The type of an address names messages and no actor type, so a sender depends on [`crate::wiring::messages`] alone.

use std::{
    rc::Rc,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use actix::{Message, Recipient};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply, Rights},
    group::Groups,
    identity::{Gid, Nid, NodeAddr},
    lifecycle::{Lifecycle, Phase},
    monitor::Endings,
    packed::Packed,
    path::Paths,
    peer,
    value::Value,
};
use tokio::sync::mpsc;

use super::messages::Dispatch;
use crate::{
    cluster::zone_meter::ZoneMeter,
    cluster::{calls::Calls, facts::Facts, hub::Hubs, offered::Offers},
    limits::budgets::Budgets,
    platform::transport::Transport,
    request::{FromPeer, Request, Response, Source},
    runtime::{
        clock::{Clock, Uptime, WallClock},
        errors::{stopping, unknown_method},
        extensions::Extensions,
        owner::PublishedToAll,
        random::SharedRandom,
        supervise::{Deliver, Delivery},
        thread_bound::ThreadBound,
    },
    telemetry::reports::Reports,
    wiring::{
        group_changes::GroupChanges,
        messages::{
            AddCallback, AddGroup, AddOffer, AddPart, Advance, Apply, Broadcast, Close, Configuration, Cross, Deleted,
            DispatchPacked, Enter, Evaluate, Farewell, FinishSaving, Greet, GroupChanged, Inputs, Install,
            InterruptScripts, Keep, LatestLife, Meet, Members, NameAndChance, Observed, OwnGroups, Posted, Reconcile,
            RemoveGroup, RemoveOffer, Returned, Save, ScriptsIdle, SendCall, SetFanout, StampAgain, StampEdit,
            StartService, StatedHashes, Stop, Subscribe, Unreachable,
        },
        outboxes::Outboxes,
        stage::Stage,
        standing::Standing,
    },
};

/// Declares a trait for whatever handles all of these messages.
macro_rules! address {
    ($(#[$doc:meta])* $name:ident: $first:ty $(, $message:ty)*) => {
        $(#[$doc])*
        pub(crate) trait $name: Deliver<$first> $(+ Deliver<$message>)* {}
        impl<T: Deliver<$first> $(+ Deliver<$message>)*> $name for T {}
    };
}

address! {
    /// The route table: every call enters the node through it.
    RoutesAddress: Dispatch, DispatchPacked, Cross, StartService, Apply, NameAndChance, AddCallback, Evaluate, InterruptScripts, ScriptsIdle,
        Install, AddOffer, RemoveOffer, AddGroup, RemoveGroup, Close
}
address! {
    /// The service `comm`, which calls other nodes.
    CommAddress: SendCall
}
address! {
    /// The map of groups.
    GroupsAddress: Members, OwnGroups, Configuration, StampEdit, StampAgain, Meet
}
address! {
    /// The gossip of all groups.
    GossipAddress: Request, FromPeer, Broadcast, Enter, StatedHashes, Returned, Deleted, SetFanout
}
address! {
    /// The membership: which nodes are alive.
    MembershipAddress: Request, FromPeer, Inputs, Observed, Unreachable, LatestLife, Greet, GroupChanged, Subscribe, Farewell
}
address! {
    /// The actor that starts and ends what the node runs.
    LifecycleAddress: Reconcile, Keep, AddPart, Advance, Stop, Save, FinishSaving, Close
}

/// The pipeline, as callers on the node's own thread reach it without a message.
pub(crate) trait Ingress {
    /// Authenticates, admits, routes and invokes a call.
    fn run(self: Rc<Self>, source: Source, request: Request) -> Response;

    /// The same for a call whose first argument is a typed message.
    fn run_packed(self: Rc<Self>, source: Source, request: Request, message: Packed) -> Response<Packed>;
}

/// Gossip, as links on the node's own thread reach it without a message.
pub(crate) trait AnswersPeers {
    /// Answers a request of a peer.
    fn answer(&self, request: FromPeer) -> Response<peer::Answer>;
}

/// Finds what calls other nodes on the thread that asks, if that is not the node's.
pub(crate) trait Threads: Send + Sync {
    /// Returns the thread's actor of `comm`.
    fn comm(&self, wiring: &Arc<NodeWiring>) -> Option<Recipient<SendCall>>;

    /// Returns the transport of this thread, under the same conditions.
    fn transport(&self, wiring: &Arc<NodeWiring>) -> Option<Rc<dyn Transport>>;
}

/// The queue of the task that sends one-way messages. Most nodes never need that task.
#[derive(Default)]
pub(crate) struct PostQueue(OnceLock<(mpsc::UnboundedSender<Posted>, Mutex<Delivery<()>>)>);

/// What all threads have of a node: its settings, the addresses of its actors, and what the owners of its state publish.
pub(crate) struct NodeWiring {
    pub me: NodeAddr,
    pub nid: Nid,
    pub clock: Clock,
    pub wall_clock: WallClock,
    pub random: SharedRandom,
    /// What the fan-out functions of groups may do. Any tool may have put them, on any member.
    pub fanout_rights: Rights,
    /// The largest group whose members the node calls itself.
    pub most_direct: usize,
    pub tree_width: usize,
    pub routes: Arc<dyn RoutesAddress>,
    /// Set once the actor of the route table has started.
    pub pipeline: OnceLock<ThreadBound<dyn Ingress>>,
    pub comm: Arc<dyn CommAddress>,
    /// Finds the actor of `comm` on the thread that asks, if calls on other nodes do not go through the node's thread.
    pub comm_here: Option<Box<dyn Threads>>,
    /// The transport, for the node's own thread.
    pub transport: ThreadBound<dyn Transport>,
    /// The one-way messages and typed rumors that have yet to leave.
    pub outboxes: Outboxes,
    pub uptime: Uptime,
    pub groups: Arc<dyn GroupsAddress>,
    /// The members of the groups, so that a message gets its member on its sender's thread.
    pub views: Arc<PublishedToAll<Groups>>,
    pub gossip: Arc<dyn GossipAddress>,
    /// Set while the actor of gossip runs.
    pub gossip_here: Mutex<Option<ThreadBound<dyn AnswersPeers>>>,
    /// `None` on a node that does not take part in membership.
    pub membership: Option<Arc<dyn MembershipAddress>>,
    pub lifecycle: Arc<dyn LifecycleAddress>,
    /// What the members say of themselves.
    pub facts: Arc<Facts>,
    /// What the node knows of the way to each peer.
    pub paths: Arc<Paths<Nid>>,
    /// Reports that the map of groups may have changed.
    pub group_changes: Arc<GroupChanges>,
    /// The actors that this node offers.
    pub offers: Arc<Offers>,
    /// The topics and the shared values of the groups.
    pub hubs: Hubs,
    pub budgets: Arc<Budgets>,
    pub calls: Calls,
    pub reports: Reports,
    pub zone_meter: Arc<ZoneMeter>,
    /// Whether actors can have threads of their own. They cannot in a simulation.
    pub has_threads: bool,
    /// Messages that the program sends without waiting for their results.
    pub posted: PostQueue,
    pub extensions: Extensions,
    /// The memory to which the node's bounds are fitted.
    pub memory: Option<usize>,
    pub standing: Arc<Standing>,
    pub stage: Arc<Stage>,
}

impl NodeWiring {
    /// Returns the time since the node's start.
    pub(crate) fn now(&self) -> Duration {
        self.uptime.read()
    }

    /// Puts a call into the pipeline, from any thread.
    pub(crate) async fn dispatch(&self, source: Source, call: Call) -> Reply {
        self.check_admits(source, &call)?;
        self.routes.deliver(Dispatch(source, Request::new(call, self.clock))).await?
    }

    /// Checks that the node takes a call. One that is stopping takes those of work that it has begun, and of gossip, membership and
    /// hand-overs.
    pub(crate) fn check_admits(&self, source: Source, call: &Call) -> Result<(), CallError> {
        let is_new = || match source {
            Source::Server => !call.outlasts_calls(),
            Source::Handle => !call.outlasts_calls() && self.stage.refuses_sends(),
            Source::Nested | Source::Inbox => false,
        };
        if self.refuses(is_new) { Err(stopping(call)) } else { Ok(()) }
    }

    /// Checks that the node can start a rumor in a group.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if it has left its cluster.
    pub(crate) fn check_inside(&self, gid: &Gid) -> Result<(), CallError> {
        if !self.stage.borrow().is_outside() {
            return Ok(());
        }
        let why =
            format!("{} has left its cluster, and sends no rumors in {gid}; `chinwag join` brings it back", self.me);
        Err(CallError::new(ErrorKind::UnknownGroup, why))
    }

    /// Returns whether the node refuses some work: new work once it has been told to stop, and all work once it has ended.
    pub(crate) fn refuses(&self, is_new: impl FnOnce() -> bool) -> bool {
        self.is_stopping() && (self.has_ended() || is_new())
    }

    /// Passes a request of a peer to gossip or membership, whose state machines bound these requests themselves.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownMethod`] if the node does not take part in membership, and whatever gossip and membership refuse.
    pub(crate) fn answer(&self, request: FromPeer) -> Delivery<peer::Reply> {
        let method = request.request.method();
        match &self.membership {
            _ if method.is_gossip() => self.gossip.deliver(request),
            Some(membership) => membership.deliver(request),
            None => Box::pin(std::future::ready(Err(unknown_method("gossip", method.name())))),
        }
    }

    /// Makes the node's thread deliver a message that nobody waits for. The permit that the future holds bounds the queue.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    pub(crate) fn post(&self, delivering: Posted) -> Result<(), CallError> {
        if self.refuses(|| false) {
            return Err(stopping(&"this message"));
        }
        let (posted, _) = self.posted.0.get_or_init(|| {
            let (post, posted) = mpsc::unbounded_channel();
            // keep the future: dropping it would cancel the message
            (post, Mutex::new(self.lifecycle.deliver(Keep(posted))))
        });
        posted.send(delivering).map_err(|_| stopping(&"this message"))
    }

    /// Whether the membership has a node in the cluster.
    pub(crate) fn has_member(&self, node: &Nid) -> bool {
        self.membership.is_some() && self.views.borrow().entry(&Gid::all()).is_ok_and(|all| all.members.contains(node))
    }

    /// Whether this is the node's own thread.
    pub(crate) fn is_own_thread(&self) -> bool {
        self.pipeline.get().and_then(ThreadBound::get).is_some()
    }

    /// Whether the node has been told to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stage.refuses_calls()
    }

    /// Whether the node has ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.stage.has_ended()
    }

    /// The time of day as it is now, in microseconds since 1970.
    pub(crate) fn time_of_day(&self) -> u64 {
        self.wall_clock.read()
    }

    pub(crate) fn phase(&self) -> Phase {
        self.stage.borrow().phase()
    }

    /// Waits until something holds of the node's lifecycle.
    pub(crate) async fn until(&self, holds: impl FnMut(&Lifecycle) -> bool) {
        // this cannot fail, because `self` has the sender
        drop(self.stage.subscribe().wait_for(holds).await);
    }

    /// Waits until the node has joined or has ended, and returns whether it has joined.
    pub(crate) async fn until_joined(&self) -> bool {
        let mut changes = self.group_changes.subscribe();
        while !self.standing.has_joined() && !self.has_ended() && changes.changed().await.is_ok() {}
        self.standing.has_joined()
    }

    /// Sets a fact of this node, or removes it. This node reads it from then on, and the other members soon after. Without
    /// membership, only this node does.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the fact is too large, and [`ErrorKind::Stopping`] if the node has ended. Nothing has changed then.
    pub(crate) async fn set_fact(&self, key: &str, value: Option<Value>) -> Result<(), CallError> {
        if self.has_ended() {
            return Err(stopping(&"this change"));
        }
        if self.facts.set(self.me.key(), key, value)? {
            self.spread_facts().await;
        }
        Ok(())
    }

    /// Changes what this node tells the monitors of its actors, from any thread.
    pub(crate) fn tell_monitors(self: &Arc<NodeWiring>, change: impl FnOnce(&mut Endings)) {
        self.facts.change_endings(self.me.key(), change);
        let wiring = self.clone();
        // an error means that the node has ended, which its monitors hear from their membership
        let _ = self.post(Box::pin(async move { wiring.spread_facts().await }));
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
        dyn MembershipAddress: Deliver<M>,
    {
        let off = || CallError::new(ErrorKind::Unsupported, "this node takes no part in membership");
        self.membership.as_ref().ok_or_else(off)?.deliver(message).await
    }
}
