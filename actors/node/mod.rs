//! Starts the actors of one node.
//!
//! ```text
//! start(environment)                  starts the services that every node needs; the others start with the first call on them
//! the first call on a known group     -> Reconcile: starts the group's supervisor, so that a group that is never called costs nothing
//! groups.put, groups.del              -> Reconcile: starts the group's supervisor, or ends it
//! status.stop, NodeHandle::begin_stop -> Stop: calls Environment::on_stop; the caller of start closes the node once calls are answered
//! ```

pub mod blueprint;
mod draining;
pub mod environment;
pub(crate) mod lifecycle;
mod phases;
mod remembering;
pub(crate) mod supervisor;

use std::{
    cell::RefCell,
    future::pending,
    rc::Rc,
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use actix::{Actor, Context, Handler};
use chinwag_protocol::{
    bounds::Bounds,
    call::Rights,
    group::{Group, GroupConfig, Groups, Sharing},
    identity::{Gid, NodeAddr},
    lifecycle::Input,
    roster::Rosters,
};
use tokio::time::Instant;

use self::{
    environment::{Environment, NewPart, OnLost},
    lifecycle::{Lifecycle, RunningActors},
    phases::{EndGuard, Phases},
    remembering::{Restored, keep_saving, put_again, restore},
};
use crate::{
    cluster::{
        facts::{Facts, tag_key},
        offers::Offers,
        zone_meter::ZoneMeter,
    },
    delivery::Queues,
    dispatch::{inbox::Inbox, pipeline::Pipeline, table::Table},
    group::timers::{TimersPart, continue_permanent},
    handle::NodeHandle,
    lifecycle::part::Parts,
    local::{
        comm,
        gossip::{self, Gossip, GossipPart, GossipState, LivenessObserver},
        groups::{self, map::GroupMap},
        load_sources::LoadSources,
        membership::{self, Membership, MembershipPart, Owned},
        routes::{self, RouteMethods, Routes, Starters, TableGuard},
        status::{self, Status},
    },
    monitors::state::Monitors,
    offer::ResidentsPart,
    outbound::{
        peer_calls::{Comm, PeerCalls},
        streams::TaskStarter,
        threads::CommHere,
    },
    persistence::timers::PermanentTimers,
    placement::{keys::plain_calls::call_key_or_member, singletons::part::SingletonsPart, state::Placement},
    request::{Invoke, Request, Response},
    runtime::{
        application,
        clock::{Uptime, WallClock},
        extensions::Extensions,
        owner::{Owner, Published},
        random::SharedRandom,
        supervise::{Deliver as _, StartOnDemand, Supervised},
        thread_bound::ThreadBound,
    },
    service::Scope,
    settings::Seed,
    sharing::{
        hub::Hubs,
        parts::{TopicsPart, ValuesPart},
        values,
    },
    telemetry::reports::Reports,
    wiring::{
        addresses::{Addresses, MembershipAddress, RoutesAddress},
        caller::Caller,
        features::Features,
        group_changes::GroupChanges,
        messages::StartService,
        node_clock::NodeClock,
        node_time::NodeTime,
        node_wiring::{NodeWiring, PostQueue, SharedSettings, Shortcuts, ThreadComms},
        outboxes::Outboxes,
        peers::{ClusterView, PeerTraffic},
        stage::Stage,
        standing::OwnStanding,
        state::{Given, NodeState},
    },
};

/// Starts a node's actors on the current thread, which must run a local task set, as every actix runtime does. The actors end
/// with the thread's runtime, or when the node is closed.
///
/// ```
/// use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// assert_eq!(node.group("all").members().await?.len(), 1);
/// node.close().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub fn start(environment: Environment) -> NodeHandle {
    let Environment { me, seed, clock, settings, services, group_services, on_stop, on_lost, .. } = environment;
    let (mut known, founded) =
        known_groups(&me, settings.bounds, environment.groups, environment.sharing, environment.founding);
    environment.members.serve(&mut known);
    let mut rosters = Rosters::new(me.key(), settings.membership.on, &known, &environment.members)
        .forgetting_after(settings.membership.detection.forget_after);
    let Restored { saving, returning, former, tags, permanent, timers, values, eras } = match environment.durable {
        Some(durable) => restore(&me, clock, durable, &mut known, &mut rosters),
        None => Restored::default(),
    };
    let (own_services, permanent): (Vec<_>, Vec<_>) = permanent.into_iter().partition(|service| service.gid.is_local());
    // Each of these goes to its owner below. All others get what the owner publishes.
    let group_changes = Arc::<GroupChanges>::default();
    let uptime = Uptime::start(clock, environment.boot_clock);
    let has_joined = !settings.membership.on || settings.membership.seeds.is_empty();
    let standing = Owner::new(OwnStanding::new(environment.incarnation, has_joined, group_changes.clone()));
    let facts = Owner::new(Facts::new(&me, environment.zones));
    let founded = Published::owned(founded);
    let offers = Owner::new(Offers::after(former.offered.clone()));
    let stage = Owner::new(Stage::new());
    let wall_clock = match environment.time_of_day {
        Some(read) => WallClock::Given(read),
        None => WallClock::Steady { shown: Duration::from_millis(environment.incarnation), at: Instant::now(), clock },
    };
    let hybrid_clock = Rc::new(NodeClock::new(former.born, wall_clock.clone(), uptime));
    if has_joined {
        hybrid_clock.be_born();
    }
    let group_map = GroupMap::new(known, rosters, group_changes.clone(), hybrid_clock.clone());
    let group_map = Rc::new(group_map);

    let given = Given {
        transport: environment.transport,
        launcher: environment.launcher,
        interpreter: environment.interpreter,
        engines: environment.engines,
        heap: environment.heap,
        about: environment.about,
        load: environment.load,
        incarnation: environment.incarnation,
        wall_clock,
        hybrid_clock,
        uptime,
        acquainted: environment.acquainted,
        returning,
        standing: standing.publish(),
        saving,
        reachable: environment.reachable,
        groups: group_map.publish_views(),
        rosters: group_map.publish_rosters(),
        founded: founded.publish(),
        facts: facts.publish(),
        group_services: group_services.names,
    };
    let state = Rc::new(NodeState::new(me, settings, seed, clock, given));
    let table = Published::owned(Table::new(state.scripts.directory.clone(), (&state.settings).into()));
    let membership_state = membership::create_state(&state, Owned { standing, facts, groups: group_map.clone() });
    let published_membership = membership_state.as_ref().map(|membership| membership.publish());
    let gossip_state = Rc::new(GossipState::new(former, &state.settings, founded));

    // the addresses exist before the actors, because the actors have each other's addresses
    let routes = Supervised::new("routes");
    let routes_address: Arc<dyn RoutesAddress> = Arc::new(routes.clone());
    let groups = Supervised::on_demand("groups", ask_routes_to_start(&routes_address, "groups"));
    let comm = Supervised::on_demand("comm", ask_routes_to_start(&routes_address, "comm"));
    let status = Supervised::<Status>::new("status");
    let gossip = Supervised::new("gossip");
    let lifecycle = Supervised::new("node");
    let members = membership_state.as_ref().map(|_| Supervised::<Membership>::new("membership"));
    let reports = Arc::new(Reports::default());
    let wiring = Arc::new(NodeWiring {
        me: state.me.clone(),
        nid: state.me.nid(),
        settings: SharedSettings {
            fanout_rights: state.settings.rumors.and(Rights::TOOL),
            most_direct: state.settings.most_direct,
            tree_width: state.settings.tree_width,
            transfer_bytes: state.settings.transfer_bytes,
            has_threads: environment.threads,
            joins_at_start: !has_joined || state.returning.is_some() || state.settings.membership.min_members > 1,
            memory: state.settings.memory,
            cluster_name: state.settings.membership.cluster.clone(),
        },
        time: NodeTime { clock, wall_clock: state.wall_clock.clone(), uptime: state.uptime },
        random: SharedRandom::new(&seed),
        stage: stage.publish(),
        actors: Arc::new(Addresses {
            routes: routes_address,
            comm: Arc::new(comm.clone()),
            groups: Arc::new(groups.clone()),
            gossip: Arc::new(gossip.clone()),
            membership: members.clone().map(|members| Arc::new(members) as Arc<dyn MembershipAddress>),
            lifecycle: Arc::new(lifecycle.clone()),
        }),
        shortcuts: Shortcuts {
            pipeline: OnceLock::new(),
            comm_here: environment.transports.map(|transports| -> Box<dyn ThreadComms> {
                Box::new(CommHere { node: thread::current().id(), transports })
            }),
            transport: ThreadBound::new(state.transport.clone()),
            sending: Box::new(TaskStarter),
            gossip_here: Default::default(),
            load: OnceLock::new(),
        },
        cluster: ClusterView {
            facts: state.facts.clone(),
            views: state.groups.clone(),
            group_changes,
            standing: state.standing.clone(),
        },
        traffic: PeerTraffic {
            paths: state.paths.clone(),
            outboxes: Outboxes::new((&state.settings).into()),
            calls: Default::default(),
            zone_meter: Arc::new(ZoneMeter::new(state.facts.clone())),
        },
        offers: offers.publish(),
        queues: Arc::new(Queues::new(reports.clone())),
        features: features(&state, environment.has_lasting_address),
        event_followers: Default::default(),
        budgets: state.budgets.clone(),
        reports,
        posted: PostQueue::default(),
        extensions: Extensions::default(),
    });
    wiring.queues.set_reader(Arc::<NodeWiring>::downgrade(&wiring));
    if state.settings.membership.on {
        state.transport.count_bytes(wiring.traffic.zone_meter.counter());
        // the first fact always has room
        let zone = state.settings.membership.zone.as_ref().map(|zone| zone.as_str().into());
        drop(wiring.cluster.facts.set(state.nid, chinwag_protocol::zone::ZONE, zone));
    }
    for (name, value) in tags.iter().chain(&state.settings.membership.tags) {
        if let Err(why) = wiring.cluster.facts.set(state.nid, &tag_key(name), Some(value.clone())) {
            log::error!(target: "chinwag::node", cause:% = why; "this node starts without the tag {name:?}: {why}");
        }
    }
    let caller = Caller::new(wiring.clone());
    let node = NodeHandle::new(wiring.clone());

    let interpreter = state.scripts.interpreter.clone();
    let pipeline = Rc::new(Pipeline::new(
        state.clone(),
        caller.clone(),
        table.publish(),
        Box::new(move |name| interpreter.as_ref()?.take_lost(name)),
        |caller, call, unknown| Box::pin(call_key_or_member(caller, call, unknown)),
    ));
    let inbox = Rc::new(Inbox::new(pipeline.clone()));
    let peer_calls = Rc::new(PeerCalls::new(state.transport.clone(), caller.clone()));
    let parts = Rc::<Parts>::default();
    let sources = Rc::new(LoadSources {
        state: state.clone(),
        parts: Rc::downgrade(&parts),
        table: table.publish(),
        gossip: gossip_state.clone(),
        membership: published_membership.clone(),
        wiring: wiring.clone(),
        peer_calls: peer_calls.clone(),
        inbox: Rc::downgrade(&inbox),
    });
    wiring.shortcuts.load.get_or_init(|| ThreadBound::new(sources.clone()));
    let start_groups = starter(&groups, {
        let state = state.clone();
        let caller = caller.clone();
        let published_membership = published_membership.clone();
        move || groups::Groups::new(state.clone(), group_map.clone(), caller.clone(), published_membership.clone())
    });
    let start_status = starter(&status, {
        let state = state.clone();
        let caller = caller.clone();
        move || Status::new(state.clone(), caller.clone(), sources.clone())
    });
    let of_comm = peer_calls.clone();
    let starters: Starters =
        Rc::new([("groups", start_groups.clone()), ("comm", starter(&comm, move || Comm::new(of_comm.clone())))]);
    let methods = RouteMethods::new(pipeline, table, offers);

    let add = |name: &str, names: &[&str], service| methods.add_built_in(name, names, service);
    add("routes", &routes::METHODS, Rc::new(methods.clone()));
    add("groups", &groups::METHODS, through_mailbox(&groups, start_groups));
    add(
        "comm",
        &comm::methods(&wiring.features),
        comm::service(state.clone(), wiring.clone(), peer_calls, inbox.clone()),
    );
    add("status", &status::METHODS, through_mailbox(&status, start_status));
    // the pipeline passes the requests of peers on before it looks into the table, so this route only lists the methods
    let mut gossip_methods = gossip::METHODS.to_vec();
    gossip_methods.extend(membership_state.iter().flat_map(|_| membership::wire::METHODS));
    add("gossip", &gossip_methods, through_mailbox(&gossip, Rc::new(|| {})));

    *parts.borrow_mut() = vec![
        (
            "gossip".into(),
            Rc::new(GossipPart {
                state: state.clone(),
                wiring: wiring.clone(),
                gossip: gossip_state.clone(),
                inbox: inbox.clone(),
            }),
        ),
        (SingletonsPart::NAME.into(), Rc::new(SingletonsPart(wiring.clone()))),
        (ResidentsPart::NAME.into(), Rc::new(ResidentsPart::new(wiring.clone()))),
        (TimersPart::NAME.into(), Rc::new(TimersPart(wiring.clone()))),
        ("topics".into(), Rc::new(TopicsPart { hubs: wiring.hubs().clone(), stage: wiring.stage.clone() })),
        ("values".into(), Rc::new(ValuesPart { state: state.clone(), wiring: wiring.clone() })),
    ];
    let phases = Phases::new(
        state.clone(),
        wiring.clone(),
        stage,
        Rc::new(MembershipPart {
            state: state.clone(),
            stage: wiring.stage.clone(),
            group_changes: wiring.cluster.group_changes.clone(),
            membership: membership_state.clone(),
        }),
        parts,
    );

    let owner = TableGuard(methods.clone());
    let own_services = RefCell::new(own_services);
    routes.start(move || Routes::new(owner.methods(), starters.clone(), own_services.take()));
    let keeping = keep_saving(&state, &gossip_state, &published_membership, &caller);
    let liveness = LivenessObserver { membership: published_membership, address: wiring.actors.membership.clone() };
    gossip.start({
        let state = state.clone();
        let caller = caller.clone();
        let gossip_state = gossip_state.clone();
        let inbox = inbox.clone();
        move || Gossip::new(state.clone(), caller.clone(), gossip_state.clone(), liveness.clone(), inbox.clone())
    });
    if let (Some(membership_state), Some(members)) = (membership_state.clone(), &members) {
        let start = starter(members, {
            let state = state.clone();
            let caller = caller.clone();
            let members = members.clone();
            move || {
                Membership::new(
                    state.clone(),
                    caller.clone(),
                    members.clone(),
                    membership_state.clone(),
                    gossip_state.clone(),
                )
            }
        });
        start();
        add("membership", &membership::METHODS, phases.around_membership(through_mailbox(members, start)));
    }
    let running = Rc::new(RefCell::new(RunningActors::new(on_stop)));
    let definitions = [group_services.definitions, group_services.fallbacks];
    let make_lifecycle = {
        let state = state.clone();
        let node = node.clone();
        let running = running.clone();
        let guard = EndGuard(phases.clone());
        move || {
            // the closure has to own the guard, and not only its field
            let guard = &guard;
            Lifecycle::new(
                state.clone(),
                node.clone(),
                definitions.clone(),
                running.clone(),
                guard.0.clone(),
                inbox.clone(),
            )
        }
    };
    let closers: [Box<dyn Fn()>; 7] = [
        Box::new(move || routes.close()),
        Box::new(move || groups.close()),
        Box::new(move || comm.close()),
        Box::new(move || status.close()),
        Box::new(move || gossip.close()),
        Box::new({
            let lifecycle = lifecycle.clone();
            move || lifecycle.close()
        }),
        Box::new(move || {
            if let Some(membership_state) = &membership_state {
                membership_state.borrow_mut().end();
            }
            if let Some(members) = &members {
                members.close();
            }
        }),
    ];
    running.borrow_mut().close_with(closers.into_iter().chain(keeping));
    if let Some(on_lost) = on_lost {
        let last = LastMembers { state: state.clone(), on_lost: Some(on_lost) };
        let holding = crate::runtime::task::spawn(async move {
            let _last = last;
            pending::<()>().await;
        });
        let close: Box<dyn Fn()> = Box::new(move || holding.abort());
        running.borrow_mut().close_with([close]);
    }
    lifecycle.start(make_lifecycle);
    let former = state.returning.iter().flat_map(|returning| returning.groups.iter().cloned().chain([Gid::all()]));
    for gid in former.chain(values.keys().cloned()) {
        caller.wiring().hubs().note_whole(&gid, Some(false));
    }
    for (gid, saved) in values {
        let hub = values::task::hub(caller.wiring(), &gid, saved);
        if let Some(eras) = eras.get(&gid) {
            hub.with(|values| values.replica.restore_eras(eras));
        }
    }
    if !timers.is_empty() {
        PermanentTimers::of(&caller.wiring().extensions).restore(timers);
        crate::runtime::task::spawn(continue_permanent(caller.clone()));
    }
    if !permanent.is_empty() {
        crate::runtime::task::spawn(put_again(caller, permanent));
    }

    for service in services {
        if let Err(why) = methods.install(service.prepare(Scope::new(node.clone(), Gid::local()))) {
            log::error!(target: "chinwag::node", cause:% = why; "this node starts without a service: {why}");
        }
    }
    for NewPart { name, make } in environment.parts {
        if let Err(why) = phases.add(name, application::run(|| make(node.clone()))) {
            log::error!(target: "chinwag::node", cause:% = why; "this node starts without a part: {why}");
        }
    }
    phases.give(Input::Start);
    node
}

/// Tells the members of `all` when it is dropped, as a task of the node's thread is when the thread's runtime ends.
struct LastMembers {
    state: Rc<NodeState>,
    on_lost: Option<OnLost>,
}

impl Drop for LastMembers {
    fn drop(&mut self) {
        let members = self.state.groups.try_borrow().and_then(|groups| groups.get(&Gid::all()).ok());
        if let (Some(on_lost), Some(members)) = (self.on_lost.take(), members) {
            on_lost(members);
        }
    }
}

/// Returns the features of a node.
fn features(state: &NodeState, has_lasting_address: bool) -> Features<NodeWiring> {
    Features(vec![
        Box::new(Arc::new(hubs(state, has_lasting_address))),
        Box::new(Monitors::new(state.incarnation)),
        Box::new(Placement::default()),
    ])
}

fn hubs(state: &NodeState, has_lasting_address: bool) -> Hubs {
    let saves = state.saving.is_some();
    let hubs = Hubs::new(&state.settings, state.incarnation, saves).founding(state.founded.borrow().clone());
    let membership = &state.settings.membership;
    let own_seed = Seed::from(&state.me);
    let knows_nobody = membership.seeds.iter().all(|seed| *seed == own_seed) && !saves && !state.has_company();
    if has_lasting_address && membership.on && knows_nobody { hubs.awaiting_former_members() } else { hubs }
}

/// The groups that a node knows when it starts, and those of them that it has been in since their beginning.
fn known_groups(
    me: &NodeAddr,
    bounds: Bounds,
    groups: Vec<(Arc<GroupConfig>, Arc<Group>)>,
    sharing: Option<Sharing>,
    founding: bool,
) -> (Groups, Vec<Gid>) {
    let mut known = Groups::new(me.clone()).within(bounds);
    let mut founded = Vec::new();
    if let Some(sharing) = sharing {
        known = known.sharing(sharing);
    }
    for (config, members) in groups {
        let gid = config.gid.clone();
        match known.share(config, members) {
            Ok(()) if founding => founded.extend([gid, Gid::all()]),
            Ok(()) => {}
            Err(why) => log::warn!(target: "chinwag::groups", cause:% = why; "{me} does not start with a group: {why}"),
        }
    }
    founded.sort_unstable();
    founded.dedup();
    (known, founded)
}

/// Starts the built-in actor of this name by a message to the route table, which runs on the node's own thread.
fn ask_routes_to_start(routes: &Arc<dyn RoutesAddress>, name: &'static str) -> StartOnDemand {
    let routes = routes.clone();
    Arc::new(move || {
        let starting = routes.deliver(StartService(name));
        Box::pin(async move {
            // on an error the actor never starts, and the message that needs it fails
            let _ = starting.await;
        })
    })
}

/// Returns what starts a built-in actor, unless it runs. Most of many nodes in one process never need most of their actors.
fn starter<A: Actor<Context = Context<A>>>(actor: &Supervised<A>, make: impl Fn() -> A + 'static) -> Rc<dyn Fn()> {
    let actor = actor.clone();
    let make = Rc::new(make);
    Rc::new(move || {
        let make = make.clone();
        actor.start(move || make());
    })
}

/// Returns the service that sends its calls to a built-in actor, and starts the actor first.
fn through_mailbox<A>(actor: &Supervised<A>, start: Rc<dyn Fn()>) -> Rc<dyn Invoke>
where
    A: Actor<Context = Context<A>> + Handler<Request>,
{
    let actor = actor.clone();
    Rc::new(move |request| {
        start();
        Response::delivered(actor.deliver(request))
    })
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::call::{Call, PROTOCOL_METHODS};

    use super::*;
    use crate::settings::Settings;

    #[test]
    fn calls_of_built_in_methods_are_protocol_or_repeatable_as_declared() {
        let protocol: Vec<&str> = [&gossip::METHODS[..], &membership::wire::METHODS].concat();
        let services: [(&str, &[&str]); 6] = [
            (
                "comm",
                &comm::methods(&Features(vec![
                    Box::new(Placement::default()),
                    Box::new(Monitors::new(0)),
                    Box::new(Arc::new(Hubs::new(&Settings::default(), 0, false))),
                ])),
            ),
            ("gossip", &protocol),
            ("groups", &groups::METHODS),
            ("membership", &membership::METHODS),
            ("routes", &routes::METHODS),
            ("status", &status::METHODS),
        ];
        for (service, methods) in services {
            for method in methods {
                let call = Call::new(Gid::local(), service, *method, Vec::new());
                let read =
                    matches!((service, *method), ("groups" | "routes" | "status", "get") | ("membership", "list"));
                assert_eq!(call.is_protocol(), service == "gossip", "{call}");
                assert_eq!(call.is_repeatable(), service == "gossip" || read, "{call}");
                let call = Call::new(Gid::all(), service, *method, Vec::new());
                assert_eq!(
                    (call.is_protocol(), call.is_repeatable()),
                    (false, read && service != "membership"),
                    "{call}"
                );
            }
        }
        let mut sorted = protocol;
        sorted.sort_unstable();
        assert_eq!(sorted, PROTOCOL_METHODS);
        for call in
            [Call::new(Gid::local(), "counter", "get", Vec::new()), Call::new(Gid::local(), "x", "ping", Vec::new())]
        {
            assert!(!call.is_repeatable() && !call.is_protocol(), "{call}");
        }
    }
}
