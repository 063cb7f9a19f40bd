//! The messages that a node's actors send each other, with their results.
//!
//! They are plain structs, so that a sender depends on a message and not on the actor that handles it: [`crate::wiring::node_wiring`]
//! says which actor handles which. Messages that only one actor and its own tasks use stand beside that actor.

use std::{collections::BTreeSet, fmt, future::Future, pin::Pin, rc::Rc, sync::Arc, time::Duration};

use actix::Message;
use chinwag_protocol::{
    call::{Call, CallError, Client, Reply},
    group::{Entry, Group},
    identity::{Gid, Nid, NodeAddr},
    lifecycle,
    packed::Packed,
    peer,
    roster::{Edit, Order, Stamp},
    rumor::Urgency,
    swim::{Input, Statement},
    value::{Function, Text, Value},
};
use futures_util::future::BoxFuture;
use rand::rngs::ChaCha8Rng;
use tokio::sync::{mpsc, oneshot};

use crate::{
    cluster::{
        events::{Event, Events},
        offered::Offered,
    },
    lifecycle::part::AnyPart,
    request::{Invoke, Origin, Request, Source, script::Script},
    runtime::thread_bound::ThreadBound,
};

// For the route table.

/// Starts the built-in actor of this name, unless it runs.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct StartService(pub &'static str);

/// Puts a call into the pipeline.
#[derive(Debug, Message)]
#[rtype(result = "Reply")]
pub(crate) struct Dispatch(pub Source, pub Request);

/// Calls that cross from another thread together. The result has the answers that were there at once.
#[derive(Debug, Message)]
#[rtype(result = "Vec<(oneshot::Sender<Reply>, Reply)>")]
pub(crate) struct Cross(pub Vec<Crossed>);

/// Puts a call whose first argument is a typed message into the pipeline.
#[derive(Debug, Message)]
#[rtype(result = "Result<Packed, CallError>")]
pub(crate) struct DispatchPacked(pub Source, pub Request, pub Packed);

/// A call that crosses, and where its answer goes.
#[derive(Debug)]
pub(crate) struct Crossed {
    /// The time that the request takes to reach the node's thread counts against its timeout.
    pub request: Request,
    pub answer: oneshot::Sender<Reply>,
}

/// Calls a function that arrived as text: a stub of this project is called directly, any other function by the script engine.
#[derive(Debug, Message)]
#[rtype(result = "Reply")]
pub(crate) struct Apply {
    pub function: Function,
    pub arguments: Vec<Value>,
    pub origin: Origin,
}

/// Draws a unique name and seeds a generator.
#[derive(Debug, Message)]
#[rtype(result = "(String, ChaCha8Rng)")]
pub(crate) struct NameAndChance;

/// Registers a closure as a callback. The result is the name that it was given.
#[derive(Message)]
#[rtype(result = "Result<String, CallError>")]
pub(crate) struct AddCallback {
    pub lasting: Lasting,
    pub callback: Box<dyn Fn(Vec<Value>) -> CallbackFuture + Send>,
}

/// The result of a callback.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::actors::handle::CallbackFuture;
/// let answer: CallbackFuture = Box::pin(async { Ok("hello".into()) });
/// # drop(answer);
/// ```
pub type CallbackFuture = Pin<Box<dyn Future<Output = Result<Value, CallError>> + Send>>;

/// How often a callback may be called.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::Lasting;
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let once = node.create_rpc(Lasting::Once, async |_| Ok(1.into())).await?;
/// assert!(node.apply(once.clone(), Vec::new()).await.is_ok());
/// assert!(node.apply(once, Vec::new()).await.is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lasting {
    /// Once. Its name is then free.
    Once,
    /// Any number of times, for as long as the node runs.
    Always,
}

/// Runs JavaScript source at top level.
#[derive(Debug, Message)]
#[rtype(result = "Reply")]
pub(crate) struct Evaluate {
    pub script: Script,
    pub origin: Origin,
}

/// Ends the scripts whose results are awaited, and the code that runs now.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct InterruptScripts;

/// Waits until shipped code has nothing under way. The result is an error that nobody caught, if there was one.
#[derive(Debug, Message)]
#[rtype(result = "Option<CallError>")]
pub(crate) struct ScriptsIdle;

/// Runs a service of the node itself, in place of a service of the same name.
#[derive(Message)]
#[rtype(result = "Result<(), CallError>")]
pub(crate) struct Install {
    pub name: String,
    pub methods: Vec<Text>,
    pub is_for_readers: bool,
    pub start: StartInstance,
}

/// Starts an instance of a service. The closure in the result ends it.
pub(crate) type StartInstance = Box<dyn FnOnce() -> (Rc<dyn Invoke>, Box<dyn Fn()>) + Send>;

/// Offers an actor of the program under its name.
#[derive(Message)]
#[rtype(result = "Result<(), CallError>")]
pub(crate) struct AddOffer(pub StartOffer);

/// Starts an actor that the node offers, if it is the node that creates it. The closure in the result ends the actor.
pub(crate) type StartOffer = Box<dyn FnOnce() -> (Arc<Offered>, Box<dyn Fn()>) + Send>;

/// Withdraws an actor that the node offers.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct RemoveOffer(pub Text);

/// Adds the routes to the services that the supervisor of a group has started.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct AddGroup(pub Gid, pub ThreadBound<[GroupService]>);

/// A service of a group that runs.
pub(crate) struct GroupService {
    pub name: String,
    pub methods: Vec<Text>,
    pub instance: Rc<dyn Invoke>,
    /// Ends the instance.
    pub close: Box<dyn Fn()>,
    /// Whether a service of the application can take its name.
    pub is_fallback: bool,
}

/// Removes the routes of a group that has been deleted.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct RemoveGroup(pub Gid);

// For the actor of `comm`.

/// Makes a call on a node, with the context that the call has.
#[derive(Debug, Message)]
#[rtype(result = "Reply")]
pub(crate) struct SendCall {
    pub to: NodeAddr,
    pub call: Call,
}

// For the actor of `groups`.

/// Asks for a group's members.
#[derive(Debug, Message)]
#[rtype(result = "Result<Arc<Group>, CallError>")]
pub(crate) struct Members(pub Gid);

/// Asks for the groups that this node is in.
#[derive(Debug, Message)]
#[rtype(result = "BTreeSet<Gid>")]
pub(crate) struct OwnGroups;

/// Asks for a group's members and configuration.
#[derive(Debug, Message)]
#[rtype(result = "Result<Entry, CallError>")]
pub(crate) struct Configuration(pub Gid);

/// Stamps an edit that this node is about to send to the members of `among`, or else for a command to the whole group.
#[derive(Debug, Message)]
#[rtype(result = "StampedEdit")]
pub(crate) struct StampEdit {
    pub edit: Edit,
    pub among: Option<Gid>,
}

/// How an edit is made.
#[derive(Debug)]
pub(crate) struct StampedEdit {
    pub order: Order,
    /// Whether this node holds the group as its members do.
    pub follows: bool,
    /// The nodes that a put brings in or removes, and that the view on which it is called does not list.
    pub unlisted: Group,
}

/// Gives an order a later stamp, because a member has objected.
#[derive(Debug, Message)]
#[rtype(result = "Order")]
pub(crate) struct StampAgain {
    pub order: Order,
    pub after: u64,
}

/// Reports a node that has called this node or answered it, so that it is added to `all`.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Meet(pub NodeAddr);

// For the actor of `gossip`.

/// Starts a rumor of this node's own. The result has the replies of the peers that it was sent to first.
#[derive(Debug, Message)]
#[rtype(result = "Reply")]
pub(crate) struct Broadcast {
    pub gid: Gid,
    pub message: peer::Message,
    pub origin: Origin,
    pub urgency: Urgency,
    /// Whether nodes that enter the group later run it too.
    pub replay: bool,
    /// Told once the rumor has its place among those of this node.
    pub started: Option<oneshot::Sender<()>>,
}

/// Makes gossip follow the membership of this node in a group. Answered once a data directory has the stay, or its end.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Enter {
    pub gid: Gid,
    /// A live peer that knows the group, if one is known: the node through which this node joined.
    pub through: Option<NodeAddr>,
}

/// A peer has stated the hashes of the rumors that it holds in some groups.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct StatedHashes {
    pub peer: Nid,
    pub hashes: Vec<(Gid, u64)>,
}

/// A group has been deleted.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Deleted(pub Gid);

/// Sets the fan-out of a group that computes it by a function.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct SetFanout {
    pub gid: Gid,
    /// The number of members that the function was called with.
    pub members: usize,
    pub peers: usize,
}

// For the actor of `membership`.

/// Inputs of the state machine, and an entry that came with them.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Inputs {
    pub inputs: Vec<Input<Nid>>,
    pub about: Option<Box<peer::Entry>>,
}

impl Inputs {
    pub(crate) fn of(inputs: impl IntoIterator<Item = Input<Nid>>) -> Inputs {
        Inputs { inputs: inputs.into_iter().collect(), about: None }
    }

    pub(crate) fn with_entry(inputs: impl IntoIterator<Item = Input<Nid>>, about: Option<Box<peer::Entry>>) -> Inputs {
        Inputs { about, ..Inputs::of(inputs) }
    }
}

/// What gossip has seen that concerns the membership.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) enum Observed {
    /// Signs of life.
    Inputs(Inputs),
    /// A member has stated an id of the cluster that is new here.
    Cluster(Statement),
    /// A peer has taken this long to answer.
    RoundTrip(Duration),
    /// An event for the subscribers.
    Event(Event),
    /// This node has no data directory, and has been told to stop at this time.
    Stop(Stamp),
}

/// Asks which peers have a status.
#[derive(Debug, Message)]
#[rtype(result = "BTreeSet<Nid>")]
pub(crate) struct PeersWith(pub chinwag_protocol::swim::Status);

/// Asks for the latest life of any member, this node included.
#[derive(Debug, Message)]
#[rtype(result = "u64")]
pub(crate) struct LatestLife;

/// An operator has changed a group.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct GroupChanged {
    /// The node that this one has just spawned.
    pub spawned: Option<Nid>,
}

/// Compares facts with a member, which has to hear of a change sooner than gossip may bring it. The answer comes when the comparison has
/// ended or failed.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct ShareFacts(pub Nid);

/// Makes this node and one that it has spawned know each other.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Greet {
    pub child: NodeAddr,
    pub timeout: Duration,
}

/// Subscribes a client to the events of the membership.
#[derive(Debug, Message)]
#[rtype(result = "Result<Events, CallError>")]
pub(crate) struct Subscribe(pub Client);

/// Asks whether a node that is not ready yet can still rely on its list of members. If it cannot, the node settles again, and the
/// answer `false` comes after that. It fails if the node ends first.
#[derive(Debug, Message)]
#[rtype(result = "Result<bool, CallError>")]
pub(crate) struct ConfirmMembers;

/// Makes the node leave, because it stops, and ends its subscriptions.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Farewell;

// For the actor that starts and ends what the node runs.

/// Starts or ends a group's services, as the map of groups says.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Reconcile(pub Gid);

/// Starts the task that sends these messages, and that withdraws offered actors when they stop.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Keep(pub mpsc::UnboundedReceiver<Posted>);

/// A message that the program sends without waiting for its result.
pub(crate) type Posted = BoxFuture<'static, ()>;

/// Ends the node, once the calls under way are answered. From now on it runs no further call. Sending it again has no
/// effect.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Stop;

/// Gives the node's lifecycle an input.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Advance(pub lifecycle::Input);

/// Adds a part to the node's lifecycle.
#[derive(Message)]
#[rtype(result = "Result<(), CallError>")]
pub(crate) struct AddPart(pub Text, pub Box<dyn AnyPart + Send>);

/// Waits until all that has changed so far is on the disk. The result is false if the disk takes no changes.
#[derive(Debug, Message)]
#[rtype(result = "bool")]
pub(crate) struct SaveChanges;

/// Waits for the messages of gossip that the node runs, and saves its state for the last time.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct FinishSaving;

/// Ends all of the node's actors at once and tells nobody, as a crash would.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Close;

impl fmt::Debug for AddCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AddCallback").field("lasting", &self.lasting).finish_non_exhaustive()
    }
}
