//! Topics, presence and shared values among simulated nodes. The swarm checks them under random failures.

use std::{cell::RefCell, rc::Rc, time::Duration};

use actix::{Actor, Context, Handler, Recipient};
use chinwag::{
    AnyOffer, ErrorKind, Gap, Gid, Group, MapChange, Named, NodeHandle, PresenceChange, Service, Settings, Value,
    protocol::call::Performed,
};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation, Swarm, kinds::Kind};
use futures_util::{FutureExt as _, future::join_all};

use crate::{
    sink::{Note, Sink, metrics},
    support::{form::sized, kind, number, until},
};

const MINUTE: Duration = Duration::from_mins(1);

fn run(simulation: Simulation, nodes: usize, test: impl AsyncFnOnce(Net)) {
    simulation.nodes(nodes).with_membership().bandwidth(50_000_000).run(async |net| test(net).await).unwrap();
}

fn town(net: &Net, node: usize) -> Group {
    net.node(node).group(GROUP)
}

fn keys(net: &Net, node: usize) -> Vec<String> {
    town(net, node).topic::<()>("room").present::<u8>().into_iter().map(|entry| entry.key).collect()
}

#[test]
fn messages_reach_the_subscribing_nodes_alone_once_and_in_order() {
    run(Simulation::new(1).latency(Latency::Uniform(1, 20)).loss(0.05), 4, async |net| {
        let (room, sinks) = (|node| town(&net, node).topic::<Note>("room"), [(); 3].map(|()| Sink::default()));
        room(0).publish(Note(9, Vec::new())).await.unwrap();
        let mut subscriptions = Vec::new();
        for (node, sink) in [0, 1, 1].into_iter().zip(&sinks) {
            subscriptions.push(room(node).subscribe(sink.clone().start().recipient()).await.unwrap());
        }
        for number in 0..100 {
            room(0).publish(Note::of_any_size(number)).await.unwrap();
            net.break_links(if number % 25 == 0 { 1 } else { 3 });
        }
        assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.has_all(100))).await, "{:?}", sinks[1].got());
        assert!(subscriptions.iter().all(|subscription| subscription.gaps() == 0));
        drop(subscriptions);
        until("the topic is gone", async || metrics(&net.node(0)).await.topics[GROUP].topics == 0).await;
        room(0).publish(Note(100, Vec::new())).await.unwrap();
        net.advance(Duration::from_secs(1)).await;
        let received = join_all((0..4).map(async |node| metrics(&net.node(node)).await.topics[GROUP].received)).await;
        assert_eq!(received, [0, 100, 0, 0]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_slow_subscriber_makes_publishers_wait_and_misses_nothing() {
    let count = sized(100, 200);
    run(Simulation::realistic(2), 2, async |net| {
        for on in [0, 1] {
            let (sink, room) = (Sink::default(), |node| town(&net, node).topic::<Note>(format!("room {on}")));
            sink.pause(100);
            let _subscription = room(on).subscribe(sink.clone().start().recipient()).await.unwrap();
            for number in 0..count {
                room(0).publish(Note(number, vec![0; 64_000])).await.unwrap();
                assert!(number < sink.count() + 80, "{number} are published, and {} have run", sink.count());
            }
            assert!(net.until(MINUTE, |_| sink.has_all(count)).await);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_subscriber_gets_a_gap_for_a_partition_a_crash_and_another_type_but_none_for_a_stop() {
    run(Simulation::realistic(3), 4, async |net| {
        let room = |node| town(&net, node).topic::<usize>("room");
        let mut messages = room(0).messages().await.unwrap();
        for node in 1..4 {
            room(node).publish(node).await.unwrap();
            assert_eq!(messages.next().await, Some(Ok(node)));
        }
        town(&net, 1).topic("room").publish("text").await.unwrap();
        assert!(messages.next().await.unwrap().unwrap_err().unreadable.unwrap().contains("room"));
        room(1).publish(10).await.unwrap();
        net.stop(1);
        assert_eq!(messages.next().await, Some(Ok(10)));
        net.crash(2);
        assert_eq!(messages.next().await.unwrap().unwrap_err().publisher, Some(net.addr(2).nid()));
        net.partition([[3]]);
        room(3).publish(30).await.unwrap();
        assert_eq!(messages.next().await.unwrap().unwrap_err().publisher, Some(net.addr(3).nid()));
        net.heal();
        net.advance(MINUTE).await;
        room(3).publish(31).await.unwrap();
        while messages.next().await.unwrap() != Ok(31) {}
        assert!(messages.next().now_or_never().is_none());
    });
}

#[test]
fn entries_disappear_with_the_verdict_return_with_their_node_and_leave_no_ghost() {
    run(Simulation::realistic(4), 3, async |net| {
        let room = |node| town(&net, node).topic::<()>("room");
        let (ada, ben, _cleo) = (
            room(1).track("ada", 0).await.unwrap(),
            room(1).track("ben", 0).await.unwrap(),
            room(2).track("cleo", 0).await.unwrap(),
        );
        assert_eq!(keys(&net, 0), ["ada", "ben", "cleo"]);
        let mut changes = room(0).changes::<u8>();
        let mut next = async || match changes.next().await.unwrap() {
            PresenceChange::Joined(entry) => format!("+{}", entry.key),
            PresenceChange::Updated(entry) => format!("{}={}", entry.key, entry.state),
            PresenceChange::Left(entry) => format!("-{}", entry.key),
        };
        assert!([next().await, next().await, next().await].iter().all(|change| change.starts_with('+')));
        ada.update(1).await.unwrap();
        assert_eq!(next().await, "ada=1");
        net.partition([[1]]);
        drop(ben);
        assert_eq!([next().await, next().await], ["-ada", "-ben"]);
        net.heal();
        assert_eq!(next().await, "+ada");
        // nobody misses a node that restarts at once
        net.restart(2);
        assert_eq!(next().await, "-cleo");
        assert!(net.until(MINUTE, |net| (0..3).all(|node| keys(net, node) == ["ada"])).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_key_stays_removed_for_a_member_that_was_away_longer_than_removals_are_kept() {
    let mut settings = Settings::default();
    settings.retained_age = Duration::from_secs(20);
    run(Simulation::realistic(5).settings(settings).disk(Disk::new(2, Latency::Constant(2))), 3, async |net| {
        let map = |node| town(&net, node).map::<u32, String>("map");
        let mut changes = map(1).watch();
        map(2).set(1_u32, "old".into()).await.unwrap();
        assert_eq!(changes.next().await, Some(MapChange::Set(1, "old".into())));
        net.partition([[2]]);
        map(2).set(2_u32, "away".into()).await.unwrap();
        net.crash(2);
        map(1).remove(1_u32).await.unwrap();
        assert_eq!(changes.next().await, Some(MapChange::Removed(1)));
        net.advance(MINUTE).await;
        let held = metrics(&net.node(0)).await.values[GROUP];
        assert_eq!((held.removals, held.repaired), (0, 0), "rumors have brought both writes");
        net.heal();
        net.restart(2);
        assert_eq!(changes.next().await, Some(MapChange::Set(2, "away".into())));
        assert!(net.until(MINUTE, |_| (0..3).all(|node| map(node).entries().unwrap() == [(2, "away".into())])).await);
        assert!(changes.next().now_or_never().is_none());
    });
}

#[test]
fn values_outlive_every_node_that_wrote_them_and_end_with_their_group() {
    run(Simulation::realistic(6), 3, async |net| {
        join_all((0..3).map(|node| town(&net, node).counter("visits").add(2))).await;
        town(&net, 0).map::<String, u8>("map").set("key", 1).await.unwrap();
        // none of the new processes asks for the values
        for node in 0..3 {
            net.advance(Duration::from_secs(5)).await;
            net.restart(node);
        }
        let (visits, map) = (town(&net, 2).counter("visits"), town(&net, 2).map::<String, u8>("map"));
        visits.synced().await.unwrap();
        assert_eq!((visits.get(), map.get("key").unwrap()), (6, Some(1)));
        assert_eq!(kind(town(&net, 2).map::<String, String>("map").get("key")), ErrorKind::BadArgument);
        net.node(2).groups().del(GROUP).await.unwrap();
        until("the values are gone", async || visits.get() == 0).await;
        assert_eq!(kind(map.set("key", 2).await), ErrorKind::UnknownGroup);
        net.node(2).groups().put("others", [net.addr(0)]).await.unwrap();
        assert!(net.node(2).group("others").topic("room").publish(1).await.unwrap_err().message.contains("no member"));
    });
}

async fn call(node: &NodeHandle, service: &str, method: &str) -> Value {
    node.call(Gid::new(GROUP).unwrap(), service, method, ("name",)).await.unwrap().into_value()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_removal_of_a_counter_keeps_only_what_a_member_adds_while_it_is_away_for_longer_than_removals_are_kept() {
    let mut settings = Settings::default();
    settings.retained_age = Duration::from_secs(10);
    run(Simulation::realistic(5).settings(settings), 3, async |net| {
        let visits = |node| town(&net, node).counter("visits");
        visits(2).replicated().add(1_000).await.unwrap();
        assert!(net.until(MINUTE, |_| visits(0).try_get() == Ok(1_000)).await);
        net.partition([[2]]);
        visits(2).add(1).await.unwrap();
        visits(0).remove().await.unwrap();
        net.advance(MINUTE).await;
        net.heal();
        let sums = || [0, 1, 2].map(|node| visits(node).try_get());
        assert!(net.until(2 * MINUTE, |_| sums() == [Ok(1), Ok(1), Ok(1)]).await, "{:?}", sums());
        visits(1).remove().await.unwrap();
        net.advance(MINUTE).await;
        for node in 0..3 {
            let figures = metrics(&net.node(node)).await.values[GROUP];
            assert_eq!((figures.entries, figures.removals), (0, 0));
        }
    });
}

#[test]
fn a_restarted_first_node_takes_no_value_of_its_member_for_absent() {
    run(Simulation::new(6).seeds([0]).latency(Latency::Constant(1)), 2, async |net| {
        assert!(net.until_ready(1, MINUTE).await);
        let sold = |node| town(&net, node).counter("sold");
        sold(1).replicated().add(1_000).await.unwrap();
        town(&net, 1).map::<String, bool>("flags").set("sale", true).await.unwrap();
        for pause in [0, 1_030, 5_070] {
            net.stop(0);
            until("the node has ended", async || !net.is_up(0)).await;
            net.advance(Duration::from_millis(pause)).await;
            net.restart(0);
            let flags = town(&net, 0).map::<String, bool>("flags");
            while !flags.has_caught_up() {
                assert!(
                    !matches!(flags.get("sale"), Ok(None)) && flags.entries().is_err() && sold(0).try_get().is_err()
                );
                net.advance(Duration::from_millis(5)).await;
            }
            assert_eq!(
                (flags.get("sale"), flags.get("other"), sold(0).try_get()),
                (Ok(Some(true)), Ok(None), Ok(1_000))
            );
        }
    });
}

#[test]
fn services_of_an_application_keep_the_names_of_the_built_in_ones() {
    let own = Service::new("counters", |_| ()).method("get", |(), ()| "distributed");
    run(Simulation::realistic(7).distributed(own), 2, async |net| {
        let node = net.node(0);
        assert_eq!(call(&node, "counters", "get").await, "distributed".into());
        #[cfg(feature = "scripts")]
        {
            let put = "await new Promise((done) => distribution.local.routes.put({entries: () => 'put'}, {service: 'maps', gid: 'town'}, done))";
            node.evaluate(put).await.unwrap();
            assert_eq!(call(&node, "maps", "entries").await, "put".into());
            let assigned = "distribution.all.maps = 1; distribution.util.distribute('topics', () => 2); [distribution.all.maps, distribution.all.topics]";
            assert_eq!(node.evaluate(assigned).await.unwrap(), "[ 1, 2 ]");
        }
        net.node(1).offer(AnyOffer::from_fn("topics", ["present"], async |_| Ok("offered".into()))).await.unwrap();
        until("the offer is known", async || call(&node, "topics", "present").await == "offered".into()).await;
    });
}

#[cfg(feature = "scripts")]
#[test]
fn javascript_and_rust_meet_in_topics_and_maps() {
    run(Simulation::realistic(8), 2, async |net| {
        let (node, other) = (net.node(0), town(&net, 1));
        let script = "
            globalThis.had = [];
            globalThis.call = (method, ...args) => new Promise((done, fail) => method(...args, (error, value) => error ? fail(error) : done(value)));
            const { topics, maps, counters } = distribution.town;
            const name = await call(topics.subscribe, 'room', (event) => { had.push(event.message ?? event.key) }, { presence: true });
            await call(maps.watch, 'map', (event) => { had.push(event.value) });
            await call(topics.track, 'room', 'ada', 1);
            await call(counters.add, 'visits', 2)";
        assert_eq!(node.evaluate(script).await.unwrap(), "2");
        assert_eq!(keys(&net, 1), ["ada"]);
        other.topic("room").publish((1, "one")).await.unwrap();
        other.map::<String, bool>("map").set("key", true).await.unwrap();
        until("JavaScript has all", async || {
            node.evaluate("JSON.stringify(had)").await.unwrap() == r#"'["ada",[1,"one"],true]'"#
        })
        .await;
        let mut messages = other.topic::<(u8, String)>("room").messages().await.unwrap();
        node.evaluate("await call(distribution.town.topics.publish, 'room', [2, 'two'])").await.unwrap();
        assert_eq!(messages.next().await, Some(Ok((2, "two".to_owned()))));
        let code = node.evaluate("await call(distribution.town.topics.publish, 'room', { f: () => 1 })").await;
        assert!(code.unwrap_err().message.contains("only data"));
    });
}

impl Named for Note {
    const NAME: &str = "note";
}

#[test]
fn every_address_of_one_member_sends_in_order_and_is_a_recipient() {
    run(Simulation::realistic(9), 3, async |net| {
        let sink = Sink::default();
        net.node(0).joined().await.unwrap();
        net.node(1).offer(chinwag::Offer::new("sink", sink.clone().start()).takes::<Note>()).await.unwrap();
        town(&net, 0).actor_for::<Note>("sink").offered().await.unwrap();
        // a new address has yet to read the members
        let (actor, note) = (town(&net, 0).actor_for::<Note>("sink"), |number| Note(number, Vec::new()));
        actor.any().do_send(note(0)).unwrap();
        actor.by_key("ann").do_send(note(1)).unwrap();
        actor.by_key("ann").tell(note(2)).await.unwrap();
        tokio::spawn(actor.any().send(note(3))).await.unwrap().unwrap();
        let recipients: [Recipient<Note>; 3] =
            [actor.any().into(), actor.by_key("ann").recipient(), actor.on(&net.addr(1)).into()];
        for (number, recipient) in [4, 6, 8].into_iter().zip(recipients) {
            recipient.do_send(note(number));
            assert_eq!(recipient.send(Note(number + 1, vec![0; 3])).await, Ok(3));
        }
        assert!(sink.has_all(10), "{:?}", sink.got());
        assert_eq!(actor.owner_of("ann").await.unwrap().node, net.addr(1));
        assert!(actor.on(&net.addr(2)).recipient().send(note(0)).await.is_err());

        net.pause(1);
        let began = net.now();
        let late = actor.by_key("ann").with_deadline(Duration::from_millis(200)).send(note(10)).await.unwrap_err();
        assert!(late.performed() == Performed::Unknown && net.now() - began < Duration::from_millis(300), "{late}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn small_networks_keep_the_promises_of_topics_and_values() {
    let swarm = Swarm::new().nodes(4).kinds([Kind::Silent, Kind::Restarts, Kind::Clocks, Kind::Disks, Kind::Sharing]);
    let shares = |seed: &u64| swarm.scenario(*seed).to_json().contains("\"do\":\"share\"");
    let report = swarm.run((1..).filter(shares).take(number("CHINWAG_SEED_COUNT", sized(1, 10)) as usize)).unwrap();
    assert!(report.shown.is_empty(), "{}", serde_json::to_string_pretty(&report.shown).unwrap());
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn routine_comparisons_with_a_silent_member_make_no_calls_on_third_nodes() {
    let calls = Simulation::realistic(3).nodes(5).run(async |net| {
        town(&net, 0).map::<u8, u8>("flags").set(1, 1).await.unwrap();
        net.advance(sized(MINUTE / 6, MINUTE)).await;
        net.vanish(4);
        net.advance(sized(MINUTE, 5 * MINUTE)).await;
        join_all((0..4).map(async |node| metrics(&net.node(node)).await.calls.methods)).await
    });
    let called: Vec<_> = calls.unwrap().into_iter().flatten().map(|calls| calls.method).collect();
    assert!(
        called.iter().any(|method| method == "compare") && !called.iter().any(|method| method == "send"),
        "{called:?}"
    );
}

/// Writes down messages and gaps in the order of their arrival.
struct Diary(Rc<RefCell<Vec<String>>>);

impl Actor for Diary {
    type Context = Context<Self>;
}

impl Handler<Note> for Diary {
    type Result = usize;

    fn handle(&mut self, Note(number, _): Note, _: &mut Context<Self>) -> usize {
        self.0.borrow_mut().push(number.to_string());
        number
    }
}

impl Handler<Gap> for Diary {
    type Result = ();

    fn handle(&mut self, gap: Gap, _: &mut Context<Self>) {
        self.0.borrow_mut().push(format!("gap of {:?}", gap.missed));
    }
}

#[test]
fn an_actor_that_subscribes_with_gaps_gets_each_in_its_place() {
    run(Simulation::new(1), 2, async |net| {
        let entries = Rc::new(RefCell::new(Vec::new()));
        let diary = Diary(entries.clone()).start();
        let room = |node| town(&net, node).topic::<Note>("room");
        let subscription = room(1).subscribe_with_gaps(diary.clone().recipient(), diary.recipient()).await.unwrap();
        room(0).publish(Note(1, Vec::new())).await.unwrap();
        town(&net, 0).topic::<bool>("room").publish(true).await.unwrap();
        room(0).publish(Note(2, Vec::new())).await.unwrap();
        assert!(net.until(MINUTE, |_| entries.borrow().len() == 3).await);
        net.crash(0);
        assert!(net.until(MINUTE, |_| entries.borrow().len() == 4).await);
        assert_eq!(*entries.borrow(), ["1", "gap of Some(1)", "2", "gap of None"]);
        assert_eq!(subscription.gaps(), 2);
    });
}
