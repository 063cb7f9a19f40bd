//! [`NodeWiring`]: what all threads have of a node, in parts.
//!
//! Code that makes calls needs the whole, because a call can reach any part. All other code takes the parts that it uses.

use std::{
    rc::Rc,
    sync::{Arc, OnceLock},
};

use actix::Recipient;
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply, Rights},
    identity::{Gid, Nid, NodeAddr},
    join::other_name,
    packed::Packed,
    peer,
    sync::Mutex,
    value::{Text, Value},
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout_at},
};
use uuid::Uuid;

use super::{
    addresses::Addresses,
    features::Features,
    messages::{Dispatch, Keep, Posted, SendCall},
    node_time::NodeTime,
    outboxes::{Outbox, Peer, SendingThread, StreamList},
    peers::{ClusterView, PeerTraffic},
    stage::Stage,
};
use crate::{
    cluster::{offers::Offers, providers::unlisted_name},
    delivery::Queues,
    limits::{budgets::Budgets, load::Fill},
    platform::transport::Transport,
    request::{FromPeer, Request, Response, Source},
    runtime::{
        errors::stopping, extensions::Extensions, random::SharedRandom, supervise::Delivery, thread_bound::ThreadBound,
        watch,
    },
    telemetry::reports::Reports,
};

/// What all threads have of a node: its settings, the addresses of its actors, and what the owners of its state publish.
pub(crate) struct NodeWiring {
    pub me: NodeAddr,
    pub nid: Nid,
    pub settings: SharedSettings,
    pub time: NodeTime,
    pub random: SharedRandom,
    pub stage: Arc<Stage>,
    pub actors: Arc<Addresses>,
    pub shortcuts: Shortcuts,
    pub cluster: ClusterView,
    pub traffic: PeerTraffic,
    /// The actors that this node offers.
    pub offers: Arc<Offers>,
    /// The messages on their way into the mailboxes of the program's actors.
    pub queues: Arc<Queues>,
    pub features: Features<NodeWiring>,
    /// The number of functions of this program that follow a topic or a map.
    pub event_followers: watch::Sender<usize>,
    pub budgets: Arc<Budgets>,
    pub reports: Arc<Reports>,
    /// Messages that the program sends without waiting for their results.
    pub posted: PostQueue,
    pub extensions: Extensions,
}

impl NodeWiring {
    /// Puts a call into the pipeline, from any thread.
    pub(crate) async fn dispatch(&self, source: Source, call: Call) -> Reply {
        self.check_admits(source, &call)?;
        self.actors.routes.deliver(Dispatch(source, Request::new(call, self.time.clock))).await?
    }

    /// Checks that the node takes a call. While work from before a drain runs, it takes what that work may be waiting for.
    pub(crate) fn check_admits(&self, source: Source, call: &Call) -> Result<(), CallError> {
        match self.stage.check_admits(source, call) {
            Err(_) if !self.stage.refuses_conversations() && self.is_addressed(call) => Ok(()),
            admitted => admitted,
        }
    }

    /// Returns whether a call is for an actor or a callback of this very node.
    fn is_addressed(&self, call: &Call) -> bool {
        let carries_letters = call.service == "comm" && call.method == "post";
        let is_callback = call.method == "call" && Uuid::try_parse(&call.service).is_ok();
        call.gid.is_local() && (carries_letters || is_callback || self.offers.find(&call.service).is_some())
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

    /// Makes the node's thread deliver a message that nobody waits for. The permit that the future holds bounds the queue.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    pub(crate) fn post(&self, delivering: Posted) -> Result<(), CallError> {
        if self.stage.refuses(|| false) {
            return Err(stopping(&"this message"));
        }
        let (posted, _) = self.posted.0.get_or_init(|| {
            let (post, posted) = mpsc::unbounded_channel();
            // keep the future: dropping it would cancel the message
            (post, Mutex::new(self.actors.lifecycle.deliver(Keep(posted))))
        });
        posted.send(delivering).map_err(|_| stopping(&"this message"))
    }

    /// Waits for a future until a deadline, and returns whether it has ended. The node's thread waits, because that of the caller may
    /// have no timers.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node ends.
    pub(crate) async fn wait_until(
        &self,
        deadline: Instant,
        awaited: impl Future<Output = ()> + Send + 'static,
    ) -> Result<bool, CallError> {
        let (mut say, outcome) = oneshot::channel();
        self.post(Box::pin(async move {
            tokio::select! {
                biased;
                () = say.closed() => {}
                waited = timeout_at(deadline, awaited) => drop(say.send(waited)),
            }
        }))?;
        Ok(outcome.await.map_err(|_| stopping(&"this call"))?.is_ok())
    }

    /// Returns a new name for an unnamed actor. A process with the seed of its predecessor draws other ones.
    pub(crate) fn draw_name(&self) -> Text {
        unlisted_name(&format!("{:016x}{:016x}", self.random.draw(), self.random.draw() ^ self.time.time_of_day()))
    }

    /// Whether the membership has a node in the cluster.
    pub(crate) fn has_member(&self, node: &Nid) -> bool {
        self.actors.membership.is_some()
            && self.cluster.views.borrow().entry(&Gid::all()).is_ok_and(|all| all.members.contains(node))
    }

    /// Waits until the node has joined or has ended, and returns whether it has joined.
    pub(crate) async fn until_joined(&self) -> bool {
        let mut changes = self.cluster.group_changes.subscribe();
        while !self.cluster.standing.has_joined() && !self.stage.has_ended() && changes.changed().await.is_ok() {}
        self.cluster.standing.has_joined()
    }

    /// Sets a fact of this node, or removes it. This node reads it from then on, and the other members soon after. Without
    /// membership, only this node does.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the fact is too large, and [`ErrorKind::Stopping`] if the node has ended. Nothing has changed then.
    pub(crate) async fn set_fact(&self, key: &str, value: Option<Value>) -> Result<(), CallError> {
        if self.stage.has_ended() {
            return Err(stopping(&"this change"));
        }
        if self.cluster.facts.set(self.me.key(), key, value)? {
            self.actors.spread_facts().await;
        }
        Ok(())
    }

    /// Begins to tell the members of facts that have changed, from any thread.
    pub(crate) fn spread_facts(self: &Arc<NodeWiring>) {
        let wiring = self.clone();
        // an error means that the node has ended, which the members hear from their membership
        let _ = self.post(Box::pin(async move { wiring.actors.spread_facts().await }));
    }

    /// Refuses a request that states the name of another cluster.
    pub(crate) fn check_cluster_name(&self, stated: &str) -> Result<(), CallError> {
        let own = &self.settings.cluster_name;
        if stated == own { Ok(()) } else { Err(other_name(&self.me, own, stated)) }
    }
}

/// The settings that are read on any thread.
pub(crate) struct SharedSettings {
    /// What the fan-out functions of groups may do. Any tool may have put them, on any member.
    pub fanout_rights: Rights,
    /// The largest group whose members the node calls itself.
    pub most_direct: usize,
    pub tree_width: usize,
    pub transfer_bytes: usize,
    /// Whether actors can have threads of their own. They cannot in a simulation.
    pub has_threads: bool,
    /// Whether the node looks for members when it starts. Any other is a cluster of its own at once.
    pub joins_at_start: bool,
    /// The memory to which the node's bounds are fitted.
    pub memory: Option<usize>,
    /// The name of the node's cluster.
    pub cluster_name: String,
}

/// What a thread can reach without a message to another thread.
pub(crate) struct Shortcuts {
    /// Set once the actor of the route table has started.
    pub pipeline: OnceLock<ThreadBound<dyn Ingress>>,
    /// Finds the actor of `comm` on the thread that asks, if calls on other nodes do not go through the node's thread.
    pub comm_here: Option<Box<dyn ThreadComms>>,
    /// The transport, for the node's own thread.
    pub transport: ThreadBound<dyn Transport>,
    pub sending: Box<dyn SendingTasks>,
    /// Set while the actor of gossip runs.
    pub gossip_here: Mutex<Option<ThreadBound<dyn AnswersPeers>>>,
    pub load: OnceLock<ThreadBound<dyn ReportsLoad>>,
}

/// The bounded parts of a node, as callers on its own thread read them without a message.
pub(crate) trait ReportsLoad {
    /// Shows each entry of the load to a visitor. An entry that every group has comes once for each group.
    fn visit(&self, visitor: &mut dyn FnMut(&str, Fill));
}

impl Shortcuts {
    /// Whether this is the node's own thread.
    pub(crate) fn is_own_thread(&self) -> bool {
        self.pipeline.get().and_then(ThreadBound::get).is_some()
    }
}

/// The pipeline, as callers on the node's own thread reach it without a message.
pub(crate) trait Ingress {
    /// Authenticates, admits, routes and invokes a call.
    fn run(self: Rc<Self>, source: Source, request: Request) -> Response;

    /// Authenticates, admits, routes and invokes a call whose first argument is a typed message.
    fn run_packed(self: Rc<Self>, source: Source, request: Request, message: Packed) -> Response<Packed>;
}

/// Gossip, as links on the node's own thread reach it without a message.
pub(crate) trait AnswersPeers {
    /// Answers a request of a peer.
    fn answer(&self, request: FromPeer) -> Response<peer::Answer>;
}

/// Finds what calls other nodes on the thread that asks, if that is not the node's.
pub(crate) trait ThreadComms: Send + Sync {
    /// Returns the thread's actor of `comm`.
    fn comm(&self, wiring: &Arc<NodeWiring>) -> Option<Recipient<SendCall>>;

    /// Returns this thread with its transport, under the same conditions.
    fn thread(&self, wiring: &Arc<NodeWiring>) -> Option<Arc<SendingThread>>;
}

/// Starts the tasks that empty the outboxes.
pub(crate) trait SendingTasks: Send + Sync {
    /// Starts the task that serves the listed queues of a stream.
    fn start_stream(&self, wiring: &Arc<NodeWiring>, list: Arc<StreamList>);

    /// Starts the task that opens the route of an outbox.
    fn start_route(&self, wiring: &Arc<NodeWiring>, outbox: &Arc<Outbox>);

    /// Starts a task that ends the calls of an outbox when their time is over. It first looks at the time `due`.
    fn start_expiry(&self, wiring: &Arc<NodeWiring>, outbox: &Arc<Outbox>, peer: Option<Peer<'_>>, due: Instant);
}

/// The queue of the task that sends one-way messages. Most nodes never need that task.
#[derive(Default)]
pub(crate) struct PostQueue(OnceLock<(mpsc::UnboundedSender<Posted>, Mutex<Delivery<()>>)>);
