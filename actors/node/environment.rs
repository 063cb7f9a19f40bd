//! What a node is given when it starts.

use std::{fmt, rc::Rc, sync::Arc};

use chinwag_protocol::{
    group::{Group, GroupConfig, Sharing},
    identity::NodeAddr,
    roster::MemberTable,
    value::{Object, Text},
    zone::Zones,
};
use tokio::sync::watch;

pub use crate::group::GroupServices;
use crate::{
    handle::NodeHandle,
    lifecycle::{Part, part::AnyPart},
    limits::load::ReadLoad,
    platform::{
        durable::Durable,
        launcher::{EngineStarter, Heap, Launcher},
        transport::{MakeTransport, NoNetwork, Transport},
    },
    runtime::clock::{BootClock, Clock, TimeOfDay},
    scripts::MakeInterpreter,
    service::AnyService,
    settings::Settings,
};

/// What a node is given when it starts.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::Service;
/// use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// let counter = Service::new("counter", |_| 0_u64).method("count", |n: &mut u64, ()| { *n += 1; *n });
/// let mut environment = Environment::isolated("127.0.0.1:8080".parse()?);
/// environment.services.push(counter.into());
/// let node = node::start(environment);
/// assert_eq!(node.call("local".parse()?, "counter", "count", ()).await?.into_value(), 1.into());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[non_exhaustive]
pub struct Environment {
    /// The address that the node tells others. It is the node's identity.
    pub me: NodeAddr,
    /// Carries the node's calls to other nodes.
    pub transport: Rc<dyn Transport>,
    /// Creates transports for other threads of the program, which then make their own calls on other nodes; `None` if the node's
    /// thread makes them.
    pub transports: Option<MakeTransport>,
    /// Starts other nodes; `None` on a node that starts none.
    pub launcher: Option<Rc<dyn Launcher>>,
    /// Creates what runs shipped code; `None` on a node that runs none.
    pub interpreter: Option<MakeInterpreter>,
    /// Starts processes for script engines; `None` if the node's engine runs on a thread.
    pub engines: Option<Rc<dyn EngineStarter>>,
    /// The figures of the allocator, or `None` if the platform does not say.
    pub heap: fn() -> Option<Heap>,
    /// What the program says of itself, such as its version.
    pub about: fn() -> Object,
    /// Returns how full the parts are that the platform adds to the node, such as its server, by name.
    pub load: Option<ReadLoad>,
    /// Seeds the node's generator, from which it takes all randomness.
    pub seed: [u8; 32],
    /// The number of the node's life, which is higher after every start at the same address.
    pub incarnation: u64,
    /// Whether the node is in `groups` from their beginning. A node that is started again without what it knew is a
    /// newcomer in them: it runs no gossip that was started before it came back.
    pub founding: bool,
    /// Whether a former process may have had this address, so that its members look for the node there.
    pub has_lasting_address: bool,
    /// The node's own clock.
    pub clock: Clock,
    /// Reads the time of day, which can jump. With `None`, it is `incarnation` in milliseconds at the start, and follows `clock`.
    pub time_of_day: Option<TimeOfDay>,
    /// Set where tokio's clock stands still while the machine sleeps.
    pub boot_clock: Option<BootClock>,
    /// The parts that the application adds to the node's lifecycle.
    pub parts: Vec<NewPart>,
    /// The node's bounds, and how it takes part in membership.
    pub settings: Settings,
    /// The node's own services.
    pub services: Vec<AnyService>,
    /// The services that every group gets: the built-in ones, and those that an application adds.
    pub group_services: GroupServices,
    /// Groups that the node knows from the start. The sets are shared and not copied, so a simulation of many nodes that all
    /// know each other holds one set. A group's services start with the first call on it.
    pub groups: Vec<(Arc<GroupConfig>, Arc<Group>)>,
    /// The life in which all members of `groups` are known to be before the node starts, or `None` if the node has not heard
    /// from them. For simulations of many nodes that know each other.
    pub acquainted: Option<u64>,
    /// What the node remembers of its former process, and where it stores its state; `None` if it forgets.
    pub durable: Option<Durable>,
    /// Shares the node's sets of members with other nodes, beyond those that it starts with.
    pub sharing: Option<Sharing>,
    /// Holds the records of the node's members. The nodes of a simulation can have the same one.
    pub members: MemberTable,
    /// The zones of all nodes, in a simulation whose nodes take no part in membership.
    pub zones: Option<Arc<Zones>>,
    /// Whether other nodes can reach the node, which joins through its seeds once they can. `None` if they can from the start.
    pub reachable: Option<watch::Receiver<bool>>,
    /// Whether actors can have threads of their own. In a simulation they run on its thread instead.
    pub threads: bool,
    /// Called once when the node is told to stop, after the call that told it was answered.
    pub on_stop: Box<dyn FnOnce()>,
    /// Called with the members of `all` when the node's actors end: with the thread's runtime, or when the node is closed. A
    /// node whose runtime ends first cannot say farewell, and somebody else can then do it.
    pub on_lost: Option<OnLost>,
}

/// A [`Part`] that a node has from its start.
pub struct NewPart {
    pub(super) name: Text,
    pub(super) make: MakePart,
}

type MakePart = Box<dyn FnOnce(NodeHandle) -> Rc<dyn AnyPart> + Send>;

impl NewPart {
    /// `make` is called on the node's thread when the node starts.
    pub fn new<P: Part>(name: impl Into<Text>, make: impl FnOnce(NodeHandle) -> P + Send + 'static) -> NewPart {
        NewPart { name: name.into(), make: Box::new(|node| Rc::new(make(node))) }
    }
}

impl fmt::Debug for NewPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NewPart({})", self.name)
    }
}

/// Takes the members that a node knew when its actors ended.
pub type OnLost = Box<dyn FnOnce(Arc<Group>)>;

impl Environment {
    /// Returns the environment of a node in its first life that knows no other node, starts none, has no services of its own,
    /// and does nothing else when it stops.
    pub fn new(me: NodeAddr, transport: Rc<dyn Transport>, seed: [u8; 32]) -> Environment {
        Environment {
            me,
            transport,
            transports: None,
            launcher: None,
            interpreter: None,
            engines: None,
            heap: || None,
            about: Object::new,
            load: None,
            seed,
            incarnation: 0,
            founding: true,
            has_lasting_address: false,
            clock: Clock::default(),
            time_of_day: None,
            boot_clock: None,
            parts: Vec::new(),
            settings: Settings::default(),
            services: Vec::new(),
            group_services: GroupServices::with([]),
            groups: Vec::new(),
            acquainted: None,
            durable: None,
            sharing: None,
            members: MemberTable::default(),
            zones: None,
            reachable: None,
            threads: true,
            on_stop: Box::new(|| {}),
            on_lost: None,
        }
    }

    /// Returns the environment of a node that reaches no other node, for examples and for tests of a single node.
    pub fn isolated(me: NodeAddr) -> Environment {
        Environment::new(me, Rc::new(NoNetwork), [0; 32])
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment").field("me", &self.me).field("settings", &self.settings).finish_non_exhaustive()
    }
}
