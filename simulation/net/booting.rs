//! How a simulated node starts, and what surrounds it as a program and an operator do a real one.

use std::{cell::Cell, rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::{
    application,
    environment::{Environment, GroupServices},
    handle::NodeHandle,
    local::membership::Seed,
    node::{
        self,
        blueprint::{Blueprint, FirstOffers, enter_groups},
    },
    prelude::Event,
};
use chinwag_protocol::{group::GroupConfig, identity::Gid, wire::Limits};
use futures_util::{FutureExt as _, future::join_all};
use rand::RngExt as _;

use super::{Net, StartViews};
use crate::{
    checks::timeline::{Fault, ReportedGap},
    disk::Contents,
    latency::Latency,
    machine::{
        runtime,
        server::Server,
        slot::{NodeSlot, NodeState, Past},
    },
    network::address::address,
    records::sightings::Sightings,
    seeds::{generator, seed_of},
    skew::WallClock,
    testing::activities::Activity,
    workloads::handlers,
};

/// From this number on, no network has nodes.
const NO_NODE: usize = 0xff_0000;

/// How many interrupts of shipped code end its call: about ten million steps, which take less than the second of
/// processor time that a real node grants. The number is a guess.
pub(crate) const SHIPPED: u64 = 1_000;

/// How long a write takes on a node whose builder has a data directory.
const WRITE_LATENCY: Latency = Latency::Uniform(1, 20);

/// A life that has begun, without its process.
struct Booted {
    node: NodeHandle,
    server: Rc<Server>,
    clock: Arc<WallClock>,
    incarnation: u64,
    entered: Option<Duration>,
    past: Past,
}

impl Net {
    /// Starts a node in a new life: with its first view, or with the nodes that it joins through, which by default are the seeds.
    pub(super) fn boot(&self, index: usize, life: u32, through: &[usize], groups: &[Gid]) -> NodeSlot {
        let is_seeded = through.is_empty() && index < self.0.seeded;
        let begin = || {
            if self.is_missing(index) {
                self.stand_in(index)
            } else {
                self.start_node(index, life, is_seeded, through, groups)
            }
        };
        let (process, Booted { node, server, clock, incarnation, entered, past }) =
            self.0.network.start_process(index, begin);
        let entered = Rc::new(Cell::new(entered));
        if entered.get().is_none() && !is_seeded {
            let net = self.clone();
            let node = node.clone();
            let noted = entered.clone();
            self.0.network.spawn(async move {
                // a node that ends before has not entered
                if node.group(net.group()).gossip().entered().await.is_ok() {
                    noted.set(Some(net.now()));
                }
            });
        }
        let state = NodeState::Up;
        let has_stopped = false;
        NodeSlot { node, process, server, clock, state, has_stopped, life, incarnation, entered, past }
    }

    /// Returns a bare node, whose handle stands for a node that has yet to arrive. It ends before it runs.
    fn stand_in(&self, index: usize) -> Booted {
        let mut environment = Environment::isolated(address(index));
        environment.threads = false;
        Booted {
            node: node::start(environment),
            server: Rc::default(),
            clock: Arc::new(WallClock::new(self.skew(index), self.0.network.started)),
            incarnation: 0,
            entered: None,
            past: Past::default(),
        }
    }

    /// Returns how the application describes a node.
    #[allow(clippy::panic, reason = "a real node would not start")]
    fn blueprint(&self, index: usize) -> Blueprint {
        let Some(build) = &self.0.setup.build else {
            let settings = self.0.settings.clone();
            let offers = FirstOffers::new(Vec::new(), Vec::new()).0;
            return Blueprint {
                settings,
                limits: Limits::default(),
                services: Default::default(),
                distributed: Default::default(),
                parts: Default::default(),
                offers,
                keeps_state: false,
            };
        };
        let mut blueprint = build(self.clone(), index).unwrap_or_else(|why| panic!("node {index} cannot start: {why}"));
        self.0.overrides.apply(&mut blueprint.settings);
        // the simulation says through which nodes this one joins
        blueprint.settings.membership.seeds.clear();
        if blueprint.keeps_state {
            self.0.disks.borrow_mut().entry(index).or_insert_with(|| Contents::new(self.0.seed, index, WRITE_LATENCY));
        }
        blueprint
    }

    fn start_node(&self, index: usize, life: u32, is_seeded: bool, through: &[usize], groups: &[Gid]) -> Booted {
        self.0.building.set(Some((index, life)));
        let Blueprint { mut settings, limits, services, distributed, parts, offers, .. } =
            application::run(|| self.blueprint(index));
        self.0.building.set(None);
        settings.fit_limits(&limits);
        settings.scripts.inline.get_or_insert(SHIPPED);
        let own_groups = settings.membership.first_groups().to_vec();
        let skew = self.skew(index);
        let transport = self.node_transport(index, life, &limits);
        let seeds = self.timeline().seeds.clone();
        let own_group = [self.0.group.gid.clone()];
        let (through, groups) = if is_seeded { (&seeds[..], &own_group[..]) } else { (through, groups) };
        let view = match &self.0.views {
            StartViews::Shared(view) => Some(view),
            StartViews::Own(views) => views.get(index),
        };
        settings.membership.zone = self.0.network.places.start(index).or(settings.membership.zone);
        if !through.is_empty() {
            settings.membership.seeds = through.iter().map(|seed| Seed::from(&address(*seed))).collect();
            if self.0.absent_seeds > 0 {
                let absent = (0..usize::from(self.0.absent_seeds)).map(|number| NO_NODE + number);
                let list = Vec::from_iter(absent.chain(through.iter().copied()).map(|seed| address(seed).to_string()));
                let find = move || std::future::ready(Ok::<_, std::convert::Infallible>(list.clone()));
                settings.membership.seeds = vec![Seed::from_fn("list", find)];
            }
            settings.membership.groups = groups.to_vec();
        }
        // no two lives have the same incarnation, even if they begin within a millisecond
        let incarnation = skew.time_of_day(self.now()) + u64::from(life);
        let disk = self.0.disks.borrow().get(&index).cloned();
        let found = disk.map(|disk| disk.start(&address(index), &self.0.group.gid, incarnation));
        let incarnation = found.as_ref().map_or(incarnation, |found| found.life);
        let mut past = Past { first_life: life, since: self.now(), ..Past::default() };
        let mut entered = (life == 0 && !is_seeded).then_some(Duration::ZERO);
        if let Some(found) = found.as_ref().filter(|found| found.is_returning) {
            let has_stopped;
            (past, entered, has_stopped) = self.slot(index, |slot| (slot.past, slot.entered.get(), slot.has_stopped));
            past.skipped += found.skipped;
            if !has_stopped {
                past.skipped_in_crashes += found.skipped;
            }
            if !found.has_entered {
                entered = None;
            }
        }
        let knows_group = found.as_ref().is_some_and(|found| found.knows_group);
        // a single node beside a cluster with seeds is a newcomer, which begins without a group
        let is_newcomer = self.0.seeded > 0 && self.0.has_edits;
        let view = if through.is_empty() && !knows_group && !is_newcomer { view } else { None };
        if found.as_ref().is_some_and(|found| found.is_returning) && view.is_some() {
            // The former process ended before it had saved its group. The node is started in the group again, as by its configuration.
            settings.membership.groups = vec![self.0.group.gid.clone()];
        }
        if self.0.setup.build.is_some() {
            for gid in &own_groups {
                if !settings.membership.groups.contains(gid) {
                    settings.membership.groups.push(gid.clone());
                }
            }
        }
        // nearly all nodes have one life, and share one definition
        let record = if life == 0 { self.0.record.clone() } else { self.0.recorder.service(life) };
        let seed = seed_of(self.0.seed, index as u64, life);
        let mut environment = Environment::new(address(index), transport, seed);
        #[cfg(feature = "scripts")]
        environment.interpreter.replace(chinwag_scripts::interpreter);
        environment.incarnation = incarnation;
        // a restarted node is new in the group
        environment.founding = life == 0 && !is_seeded;
        environment.has_lasting_address = life > 0;
        environment.clock = skew.clock();
        environment.threads = false;
        environment.launcher = self.0.has_edits.then(|| self.launcher());
        environment.zones.clone_from(&self.0.zones);
        environment.settings = settings;
        environment.services = self.0.setup.services.iter().cloned().chain(services).chain([record]).collect();
        environment.group_services = if distributed.is_empty() {
            self.0.group_services.clone()
        } else {
            GroupServices::with(self.0.setup.distributed.iter().cloned().chain(distributed))
        };
        environment.parts = parts;
        environment.groups = view.map(|view| (self.0.group.clone(), view.clone())).into_iter().collect();
        if is_seeded && !knows_group && *self.0.group != GroupConfig::new(self.0.group.gid.clone()) {
            // a group that a node enters by its name would have no options
            environment.groups.push((self.0.group.clone(), Arc::new([address(index)].into_iter().collect())));
        }
        // all nodes began at the same moment
        environment.acquainted = (environment.founding && self.0.acquainted).then_some(incarnation);
        let server = Rc::new(Server::new(limits));
        let clock = Arc::new(WallClock::new(skew, self.0.network.started));
        let told = server.clone();
        let shown = clock.clone();
        environment.on_stop = Box::new(move || told.told_to_stop.notify_one());
        environment.time_of_day = Some(Arc::new(move || shown.microseconds()));
        // The groups of seeded and realistic nodes soon differ. Sharing would then copy a group at each change.
        let differ = self.0.seeded > 0 || self.0.network.conditions.get().is_realistic;
        environment.sharing = (!differ).then(|| self.0.sharing.clone());
        environment.members = self.0.members.clone();
        environment.durable = found.map(|found| found.durable);
        let node = node::start(environment);
        let mut groups = own_groups;
        if is_seeded {
            groups.extend(own_group);
        }
        self.start_application(index, &node, groups, offers);
        if self.0.has_handlers {
            let mut rng = generator(self.0.seed, handlers::HANDLERS + index as u64, life);
            let late = handlers::LATEST_OFFER * u32::from(rng.random::<u8>()) / 255;
            let record = handlers::Record { recorder: self.0.recorder.clone(), node: index, life };
            application::run(|| runtime::spawn(handlers::start(self.clone(), node.clone(), record, late)));
        }
        Booted { node, server, clock, incarnation, entered, past }
    }

    /// Starts the application on a running node: it waits for the groups, offers the actors, and runs its own code.
    #[allow(clippy::panic, reason = "a real node would not start")]
    fn start_application(&self, index: usize, node: &NodeHandle, groups: Vec<Gid>, offers: FirstOffers) {
        let is_built = self.0.setup.build.is_some();
        if !is_built && self.0.setup.on_start.is_empty() {
            return;
        }
        node.set_being_built(is_built);
        let net = self.clone();
        let node = node.clone();
        let starting = async move {
            enter_groups(&node, &groups).await;
            if let Err(why) = offers.offer(&node).await
                && !node.is_stopping()
            {
                panic!("node {index} cannot start: {why}");
            }
            node.set_being_built(false);
            // tasks of their own, so that the panic of one ends no other
            join_all(
                net.0.setup.on_start.iter().map(|start| application::run(|| runtime::spawn(start(net.clone(), index)))),
            )
            .await;
        };
        runtime::spawn(self.0.activities.run(Activity::Start(index), starting.boxed_local()));
    }

    /// Begins what surrounds a node that has started: its program, and an operator who looks when it is ready.
    pub(super) fn attend(&self, index: usize) {
        if self.0.network.conditions.get().is_realistic {
            self.end_when_stopped(index);
        }
        if index < self.0.seeded || !self.0.observed.is_empty() {
            self.0.timeline.borrow_mut().start(self.now(), (index, self.life(index)), self.remembers(index));
            self.note_clock(index);
            let net = self.clone();
            self.spawn_on(index, async move { net.until_ready(index, Duration::MAX).await });
            self.spawn_on(index, self.clone().note_events(index));
        }
    }

    /// Notes the gaps that a life reports, and its views and members if these are observed.
    async fn note_events(self, index: usize) -> Option<()> {
        let process = (index, self.life(index));
        let node = self.node(index);
        let sightings = self.state::<Sightings>();
        let mut events = node.events().await.ok()?;
        for gid in &self.0.observed {
            sightings.note_view(self.now(), process, &node, gid);
        }
        loop {
            match events.next().await? {
                Event::Gap { gid: group, origin, missed, .. } => {
                    let gap = ReportedGap { group, process, origin, at: self.now(), missed };
                    self.0.timeline.borrow_mut().gaps.push(gap);
                }
                _ if self.0.observed.is_empty() => {}
                event => sightings.note_event(self.now(), process, &node, &event),
            }
        }
    }

    /// Makes the process of a node end once the node has been told to stop.
    pub(super) fn end_when_stopped(&self, index: usize) {
        let (node, server, life) = self.slot(index, |slot| (slot.node.clone(), slot.server.clone(), slot.life));
        if server.is_awaited.replace(true) {
            return;
        }
        let net = self.clone();
        self.spawn_on(index, async move {
            server.told_to_stop.notified().await;
            let is_drain = net.timeline().has(Fault::Drain(index));
            if is_drain {
                net.0.timeline.borrow_mut().drain(net.now(), (index, life));
            } else {
                net.0.timeline.borrow_mut().stop(net.now(), (index, life));
            }
            node.wind_down(&*server).await;
            // a process cannot drop the task that runs
            net.clone().0.network.spawn(async move {
                if net.life(index) == life && net.lives(index) {
                    net.0.network.event(format_args!("stopped {index}"));
                    net.slot(index, |slot| slot.has_stopped = true);
                    net.end(index, NodeState::Crashed);
                    net.0.network.close_connections(index);
                }
            });
        });
    }
}
