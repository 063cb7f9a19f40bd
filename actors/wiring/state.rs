//! The state that the actors of one node share.

use std::{
    cell::{Cell, Ref, RefCell, RefMut},
    collections::BTreeMap,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    Chance,
    call::{Call, CallContext},
    durable::Service,
    group::{Group, GroupConfig, Groups, Member},
    identity::{Gid, Nid, NodeAddr},
    peer::{self, MAX_GROUPS, Outgoing},
    swim::ClusterId,
    value::Object,
};
use futures_util::future::LocalBoxFuture;
use rand::RngExt as _;
use tokio::{sync::watch, time::Instant};
use uuid::Uuid;

use crate::{
    limits::{admission::Admission, budgets::Budgets, load::ReadLoad},
    persistence::saving::Saving,
    platform::{
        launcher::{EngineStarter, Heap, Launcher},
        transport::Transport,
    },
    request::ReplyFuture,
    runtime::clock::{Clock, TimeOfDay, WallClock},
    scripts::{MakeInterpreter, Scripts, Setup},
    settings::Settings,
    telemetry::meters::Meters,
    wiring::doors::GroupChanges,
};

/// The state that the actors of one node share. They run on one thread.
pub(crate) struct NodeState {
    pub me: NodeAddr,
    /// The [`key`](NodeAddr::key) of the node, by which the protocols know it. Users see the NID of `me` instead.
    pub nid: Nid,
    pub transport: Rc<dyn Transport>,
    pub launcher: Option<Rc<dyn Launcher>>,
    pub heap: fn() -> Option<Heap>,
    pub about: fn() -> Object,
    pub load: Option<ReadLoad>,
    pub settings: Settings,
    /// The services of every group, by name, with the names of their methods.
    pub group_services: Arc<[(String, Vec<String>)]>,
    /// The life of the node that its environment states.
    pub incarnation: u64,
    /// The life in which the node has heard from the members that it starts with, or `None` if it has not.
    pub acquainted: Option<u64>,
    /// What the node knew of the other members before it was restarted.
    pub returning: Option<Returning>,
    /// The node's own services that the former process was given permanently, until the route table has them.
    pub permanent: RefCell<Vec<Service>>,
    /// Saves the node's state, if it is to remember it after a restart.
    pub saving: Option<Rc<Saving>>,
    /// The life that the node states. It is raised when a peer knows a life that is not earlier.
    pub life: Cell<u64>,
    /// The groups that the node has been in since their beginning.
    pub founded: RefCell<Vec<Gid>>,
    pub clock: Clock,
    pub wall_clock: WallClock,
    /// The time of day at the start, in milliseconds since 1970. The life can be later, if a former process had a fast clock.
    pub time_of_start: u64,
    /// The real time at which the node started.
    pub started: Instant,
    /// The number of calls served.
    pub counts: Cell<u64>,
    /// The same calls by method.
    pub meters: Meters,
    /// The number of requests of gossip and membership that the node has made, by method.
    pub requests: RefCell<BTreeMap<&'static str, u64>>,
    pub admission: Admission,
    pub budgets: Arc<Budgets>,
    pub scripts: Scripts,
    /// The map of groups, which outlives the actors that work on it.
    pub groups: GroupMap,
    /// Whether there are members that no member has heard from. An answer of such a member is news, and group calls give it
    /// little time.
    pub unheard: Arc<AtomicBool>,
    /// Whether the node has joined through a seed or a member, or has no seeds, and has not left.
    pub joined: Arc<AtomicBool>,
    /// Whether other nodes can reach this node. `None` if they can from the start.
    reachable: Option<watch::Receiver<bool>>,
    chance: RefCell<Chance>,
}

impl NodeState {
    /// The state of a node that has not started yet.
    pub(crate) fn new(me: NodeAddr, settings: Settings, seed: [u8; 32], clock: Clock, given: Given) -> NodeState {
        let Given { transport, launcher, engines, heap, about, load, incarnation, reachable, groups, .. } = given;
        let (founded, group_services) = (given.founded, given.group_services);
        let (returning, saving, permanent) = (given.returning, given.saving, RefCell::new(given.permanent));
        let wall_clock =
            given.time_of_day.map_or(WallClock::Steady(incarnation, Instant::now(), clock), WallClock::Given);
        let time_of_start = wall_clock.read() / 1_000;
        let setup = Setup::new(me.clone(), settings.scripts.clone());
        NodeState {
            scripts: Scripts::new(given.interpreter, Setup { seed, clock, time_of_start, starter: engines, ..setup }),
            nid: me.key(),
            groups: GroupMap { map: RefCell::new(groups), changes: Arc::default() },
            me,
            transport,
            launcher,
            heap,
            about,
            load,
            admission: Admission::new(&settings, clock),
            budgets: Arc::new(Budgets::new(&settings)),
            group_services,
            counts: Cell::new(0),
            meters: Meters::default(),
            requests: RefCell::default(),
            unheard: Arc::default(),
            joined: Arc::new(AtomicBool::new(!settings.membership.on || settings.membership.seeds.is_empty())),
            incarnation,
            acquainted: given.acquainted,
            returning,
            permanent,
            saving,
            life: Cell::new(incarnation),
            founded: RefCell::new(founded),
            clock,
            wall_clock,
            time_of_start,
            started: Instant::now(),
            chance: RefCell::new(Chance::from_seed(seed)),
            settings,
            reachable,
        }
    }

    /// Waits until other nodes can reach this node.
    pub(crate) async fn until_reachable(&self) {
        if let Some(reachable) = &self.reachable {
            // an error means that nobody will serve the node any more
            let _ = reachable.clone().wait_for(|reachable| *reachable).await;
        }
    }

    /// Notes whether the node has joined. Those who wait for it look whenever the groups change.
    pub(crate) fn set_joined(&self, has_joined: bool) {
        if self.joined.swap(has_joined, Ordering::AcqRel) != has_joined {
            self.groups.changes.report();
        }
    }

    /// Notes that a part of the state may have changed that the node remembers after a restart.
    pub(crate) fn touch(&self) {
        if let Some(saving) = &self.saving {
            saving.touch();
        }
    }

    /// Returns the groups that the node was started in, and those of them that it only remembers if `life` continues an earlier life:
    /// that of a former process, or the one in which this process began, if others had claimed a later one.
    pub(crate) fn started_in(&self, life: u64) -> (Vec<Gid>, Option<Vec<Gid>>) {
        let configured = &self.settings.membership.groups;
        let returning = self.returning.as_ref().map(|returning| returning.groups.as_slice());
        let remembered = returning.or_else(|| (life > self.incarnation).then_some(&[]));
        let remembered: Option<Vec<Gid>> = remembered.map(|groups| {
            let groups = groups.iter().map(|config| &config.gid);
            groups.filter(|gid| !configured.contains(gid)).cloned().collect()
        });
        let all = configured.iter().chain(remembered.iter().flatten()).take(MAX_GROUPS).cloned().collect();
        (all, remembered)
    }

    /// Time since the node started, by its clock.
    pub(crate) fn now(&self) -> Duration {
        self.clock.since(self.started)
    }

    /// The time of day as it is now, in microseconds since 1970.
    pub(crate) fn time_of_day(&self) -> u64 {
        self.wall_clock.read()
    }

    /// Makes a call past the lanes of `comm` and on behalf of no other call, as membership does on nodes that do not take part.
    pub(crate) fn call(&self, to: &NodeAddr, call: Call, time_left: Duration) -> ReplyFuture {
        self.transport.call(to, call.within(CallContext::new(time_left)))
    }

    /// Makes a request of gossip or membership, past the lanes of `comm`.
    pub(crate) fn ask(
        &self,
        to: &NodeAddr,
        request: Outgoing,
        time_left: Duration,
    ) -> LocalBoxFuture<'static, peer::Reply> {
        *self.requests.borrow_mut().entry(request.request().method().name()).or_default() += 1;
        self.transport.ask(to, request, time_left)
    }

    /// Does the same for a request whose answer is not needed. Returns `None` if it has left as a notice.
    pub(crate) fn notify(
        &self,
        to: &NodeAddr,
        request: Outgoing,
        time_left: Duration,
    ) -> LocalBoxFuture<'static, Option<peer::Reply>> {
        *self.requests.borrow_mut().entry(request.request().method().name()).or_default() += 1;
        self.transport.notify(to, request, time_left)
    }

    /// This node as the sender of a request: its address alone.
    pub(crate) fn sender(&self) -> Member {
        Member { nid: self.nid, node: self.me.bare() }
    }

    /// Draws from the node's generator.
    pub(crate) fn chance<T>(&self, draw: impl FnOnce(&mut Chance) -> T) -> T {
        draw(&mut self.chance.borrow_mut())
    }

    /// Draws a unique name.
    pub(crate) fn uuid(&self) -> Uuid {
        uuid::Builder::from_random_bytes(self.chance(|chance| chance.random())).into_uuid()
    }
}

/// The map of groups. Code that keeps a copy of a part of it can find out whether it may have changed.
pub(crate) struct GroupMap {
    map: RefCell<Groups>,
    pub changes: Arc<GroupChanges>,
}

impl GroupMap {
    pub(crate) fn borrow(&self) -> Ref<'_, Groups> {
        self.map.borrow()
    }

    /// Borrows the map, unless it is being changed.
    pub(crate) fn try_borrow(&self) -> Option<Ref<'_, Groups>> {
        self.map.try_borrow().ok()
    }

    /// Borrows the map to change it. The change is reported first. This is safe because only this thread reads the map: code that
    /// reads it because of the report sees the change.
    pub(crate) fn borrow_mut(&self) -> RefMut<'_, Groups> {
        self.changes.report();
        self.map.borrow_mut()
    }

    /// Changes the map, and reports it only if `change` says that it has changed anything. Returns whether it has.
    pub(crate) fn change_if(&self, change: impl FnOnce(&mut Groups) -> bool) -> bool {
        let changed = change(&mut self.map.borrow_mut());
        if changed {
            self.changes.report();
        }
        changed
    }
}

/// What a restarted node knew of the other members.
pub(crate) struct Returning {
    /// The lives of those that somebody had heard from.
    pub lives: BTreeMap<Nid, u64>,
    /// The id of the cluster, and its former ids.
    pub cluster: Vec<ClusterId>,
    /// The other members, through which the node joins again.
    pub members: Vec<NodeAddr>,
    /// The groups that the node was in, as they are since it was restarted, unless an operator has put them again.
    pub groups: Vec<Arc<GroupConfig>>,
    /// The members that had left each group.
    pub left: BTreeMap<Gid, Group>,
}

/// The parts of a node's state other than its identity and its settings.
pub(crate) struct Given {
    pub transport: Rc<dyn Transport>,
    pub launcher: Option<Rc<dyn Launcher>>,
    pub interpreter: Option<MakeInterpreter>,
    pub engines: Option<Rc<dyn EngineStarter>>,
    pub heap: fn() -> Option<Heap>,
    pub about: fn() -> Object,
    pub load: Option<ReadLoad>,
    pub incarnation: u64,
    pub time_of_day: Option<TimeOfDay>,
    pub acquainted: Option<u64>,
    pub returning: Option<Returning>,
    pub permanent: Vec<Service>,
    pub saving: Option<Rc<Saving>>,
    pub reachable: Option<watch::Receiver<bool>>,
    pub groups: Groups,
    pub founded: Vec<Gid>,
    pub group_services: Arc<[(String, Vec<String>)]>,
}
