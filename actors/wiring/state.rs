//! [`NodeState`]: what the actors on the thread of a node have in common.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ops::RangeInclusive,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    Chance,
    assumptions::ClockSteps,
    call::{Call, CallContext},
    durable::StoredDepartures,
    group::{Groups, Member},
    identity::{Gid, Nid, NodeAddr},
    path::{Paths, Patience},
    peer::Declared,
    peer::{self, Outgoing},
    roster::{Rosters, Stamp},
    swim::ClusterId,
    value::Object,
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use rand::RngExt as _;
use tokio::sync::watch;
use uuid::Uuid;

use crate::{
    cluster::facts::Facts,
    limits::{admission::Admission, budgets::Budgets, load::ReadLoad},
    persistence::saving::Saving,
    platform::{
        launcher::{EngineStarter, Heap, Launcher},
        transport::Transport,
    },
    request::ReplyFuture,
    runtime::{
        clock::{Clock, Uptime, WallClock},
        owner::{Published, PublishedToAll},
    },
    scripts::{MakeInterpreter, Scripts, Setup},
    settings::Settings,
    telemetry::meters::Meters,
    wiring::{node_clock::NodeClock, seeds::Seeds, standing::OwnStanding},
};

/// What is fixed at the start of a node, and what the owners of its state publish on its thread.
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
    pub seeds: Seeds,
    /// The services of every group, by name, with the names of their methods.
    pub group_services: Arc<[(String, Vec<String>)]>,
    /// The life of the node that its environment states.
    pub incarnation: u64,
    /// The life in which the node has heard from the members that it starts with, or `None` if it has not.
    pub acquainted: Option<u64>,
    /// What the node knew of the other members before it was restarted.
    pub returning: Option<Returning>,
    /// Saves the node's state, if it is to remember it after a restart.
    pub saving: Option<Rc<Saving>>,
    pub standing: Arc<OwnStanding>,
    /// The groups that the node has been in since their beginning. Gossip owns them.
    pub founded: Arc<Published<Vec<Gid>>>,
    pub facts: Arc<Facts>,
    /// What the node knows of the way to each peer.
    pub paths: Arc<Paths<Nid>>,
    pub clock: Clock,
    pub wall_clock: WallClock,
    pub hybrid_clock: Rc<NodeClock>,
    /// The time since 1970 at which `uptime` began. The life can be later, if a former process had a fast clock.
    pub started_at: Duration,
    pub uptime: Uptime,
    pub meters: Meters,
    pub admission: Admission,
    pub budgets: Arc<Budgets>,
    pub scripts: Scripts,
    /// The map of groups. `local/groups/` owns it.
    pub groups: Arc<PublishedToAll<Groups>>,
    /// The rosters from which that map is computed.
    pub rosters: Arc<Published<Rosters>>,
    /// Whether other nodes can reach this node. `None` if they can from the start.
    reachable: Option<watch::Receiver<bool>>,
    chance: RefCell<Chance>,
    clock_steps: Cell<ClockSteps>,
}

impl NodeState {
    /// The state of a node that has not started yet.
    pub(crate) fn new(me: NodeAddr, settings: Settings, seed: [u8; 32], clock: Clock, given: Given) -> NodeState {
        let Given { transport, launcher, engines, heap, about, load, incarnation, reachable, groups, .. } = given;
        let founded = given.founded;
        let group_services = given.group_services;
        let returning = given.returning;
        let saving = given.saving;
        let standing = given.standing;
        let wall_clock = given.wall_clock;
        let start_micros = wall_clock.read().saturating_sub(given.uptime.read().as_micros() as u64);
        let time_of_start = start_micros / 1_000;
        let setup = Setup::new(me.clone(), settings.scripts.clone());
        let paths = Arc::new(Paths::within(settings.bounds));
        given.facts.zones().inspect(|zones| paths.set_zones(zones));
        NodeState {
            paths,
            scripts: Scripts::new(given.interpreter, Setup { seed, clock, time_of_start, starter: engines, ..setup }),
            nid: me.key(),
            seeds: Seeds::new(&settings.membership.seeds, clock, me.port()),
            groups,
            rosters: given.rosters,
            me,
            transport,
            launcher,
            heap,
            about,
            load,
            admission: Admission::new(&settings, clock),
            budgets: Arc::new(Budgets::new(&settings)),
            group_services,
            meters: Meters::default(),
            standing,
            incarnation,
            acquainted: given.acquainted,
            returning,
            saving,
            founded,
            facts: given.facts,
            clock,
            wall_clock,
            hybrid_clock: given.hybrid_clock,
            started_at: Duration::from_micros(start_micros),
            uptime: given.uptime,
            chance: RefCell::new(Chance::from_seed(seed)),
            clock_steps: Cell::new(ClockSteps::since(start_micros)),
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

    /// Notes that a part of the state may have changed that the node remembers after a restart.
    pub(crate) fn touch(&self) {
        if let Some(saving) = &self.saving {
            saving.touch();
        }
    }

    /// Returns what the node says of its start in a life. That life can continue an earlier one: that of a former process, or the one in
    /// which this process began, if others had claimed a later one.
    pub(crate) fn declared(&self, life: u64) -> Declared {
        let configured = &self.settings.membership.groups;
        let returning = self.returning.as_ref().map(|returning| returning.groups.as_slice());
        let has_other_life = life != self.incarnation;
        let remembered = returning.unwrap_or_default().iter().filter(|gid| !configured.contains(gid)).cloned();
        let all = configured.iter().cloned().chain(remembered.clone()).take(chinwag_protocol::group::MAX_GROUPS);
        Declared {
            groups: all.collect(),
            remembered: (returning.is_some() || has_other_life).then(|| remembered.collect()),
            started: has_other_life.then_some(self.incarnation),
        }
    }

    /// Time since the node started, by its clock.
    pub(crate) fn now(&self) -> Duration {
        self.uptime.read()
    }

    /// Returns how long to wait for the node at an address.
    pub(crate) fn patience(&self, node: &NodeAddr) -> Patience {
        self.paths.patience(Some(node.key()))
    }

    /// Returns how much longer than a round trip a request to a peer takes now, because it has to open a link.
    pub(crate) fn opening_time(&self, peer: Nid) -> Duration {
        let lacks_link = self.transport.linked().is_some_and(|linked| !linked.contains(peer));
        if lacks_link { self.paths.patience(Some(peer)).opening() } else { Duration::ZERO }
    }

    /// Returns whether `all` has more than one member.
    pub(crate) fn has_company(&self) -> bool {
        self.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.len() > 1)
    }

    /// The time of day as it is now, in microseconds since 1970.
    pub(crate) fn time_of_day(&self) -> u64 {
        self.wall_clock.read()
    }

    /// Looks whether the time of day was stepped, and returns how many steps the node has noticed.
    pub(crate) fn count_clock_steps(&self) -> u64 {
        let mut steps = self.clock_steps.get();
        let before = self.now();
        let time_of_day = self.time_of_day();
        steps.note(before..=self.now(), time_of_day);
        self.clock_steps.set(steps);
        steps.count() + u64::from(self.returning.as_ref().is_some_and(|returning| returning.was_clock_set_back))
    }

    /// Makes a call past the bounds of `comm` and on behalf of no other call, as membership does on nodes that do not take part.
    pub(crate) fn call(&self, to: &NodeAddr, call: Call, time_left: Duration) -> ReplyFuture {
        self.transport.call(to, call.within(CallContext::new(time_left)))
    }

    /// Makes a request of gossip or membership, past the bounds of `comm`.
    pub(crate) fn ask(
        &self,
        to: &NodeAddr,
        request: Outgoing,
        time_left: Duration,
    ) -> LocalBoxFuture<'static, peer::Reply> {
        let method = request.request().method();
        self.meters.count_request(method.name());
        if method.is_gossip() {
            return self.transport.ask(to, request, time_left);
        }
        let clock = self.hybrid_clock.clone();
        let peer = to.key();
        let asked = self.now();
        Box::pin(self.transport.ask(to, request, time_left).inspect(move |reply| {
            if let Ok(answer) = reply
                && let Some(reading) = answer.stated().and_then(|stated| stated.time)
            {
                clock.hear_answer(peer, asked, reading);
            }
        }))
    }

    /// Sends a gossip or membership request whose answer is not needed. Returns `None` if it has left as a notice.
    pub(crate) fn notify(
        &self,
        to: &NodeAddr,
        request: Outgoing,
        time_left: Duration,
    ) -> LocalBoxFuture<'static, Option<peer::Reply>> {
        self.meters.count_request(request.request().method().name());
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

    /// Returns the stamp with which this node marks itself out of its groups if it stops now.
    pub(crate) fn self_removal_stamp(&self) -> Stamp {
        self.rosters.borrow().self_removal_stamp(self.hybrid_clock.read().get())
    }

    /// Draws a unique name.
    pub(crate) fn uuid(&self) -> Uuid {
        uuid::Builder::from_random_bytes(self.chance(|chance| chance.random())).into_uuid()
    }
}

/// What a restarted node knew of the other members.
pub(crate) struct Returning {
    /// The lives of the former processes, by which they may still know this node.
    pub former_lives: RangeInclusive<u64>,
    /// The lives of those that somebody had heard from.
    pub lives: BTreeMap<Nid, u64>,
    /// The id of the cluster, and its former ids.
    pub cluster: Vec<ClusterId>,
    /// The other members, through which the node joins again.
    pub members: Vec<NodeAddr>,
    /// The groups that the node was in.
    pub groups: Vec<Gid>,
    /// The members that are not known to be alive.
    pub departures: StoredDepartures,
    /// Whether the former process has ended before it had obtained what came before it.
    pub is_new: bool,
    /// Whether the state was written at a time of day that has yet to come.
    pub was_clock_set_back: bool,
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
    pub wall_clock: WallClock,
    pub hybrid_clock: Rc<NodeClock>,
    pub uptime: Uptime,
    pub acquainted: Option<u64>,
    pub returning: Option<Returning>,
    pub standing: Arc<OwnStanding>,
    pub saving: Option<Rc<Saving>>,
    pub reachable: Option<watch::Receiver<bool>>,
    pub groups: Arc<PublishedToAll<Groups>>,
    pub rosters: Arc<Published<Rosters>>,
    pub founded: Arc<Published<Vec<Gid>>>,
    pub facts: Arc<Facts>,
    pub group_services: Arc<[(String, Vec<String>)]>,
}
