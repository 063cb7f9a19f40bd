//! Nodes that remember their state, in virtual time: what they know and perform after a restart, and what they write.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag::{ErrorKind, Gid, NodeAddr, Remote, Service, Value, actors::handle::NodeHandle, membership::Settings};
use chinwag_actors::durable::{Durable, Storage, StoredHistory};
use chinwag_protocol::{
    durable::{self, Change, Entries, LeftRumor, Memory, apply, read_rumors},
    routing::{STEP, mix},
};
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::{support::form::sized, support::until, testbed::*};

/// The disk of one node, and the messages that the node has performed, in all of its processes.
#[derive(Clone, Default)]
struct Machine(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    entries: Entries,
    writes: usize,
    is_full: bool,
    performed: Vec<u64>,
    /// How many messages the next process performs at a time, if not as many as usual.
    at_a_time: Option<usize>,
    /// Whether the next process starts without its service `journal`.
    is_late: bool,
}

impl Storage for Machine {
    fn write(&self, changes: Arc<[Change]>) -> BoxFuture<'static, io::Result<()>> {
        let machine = self.0.clone();
        Box::pin(async move {
            // a node that crashes now has written nothing
            sleep(Duration::from_millis(2)).await;
            let mut machine = machine.lock().unwrap();
            if machine.is_full {
                return Err(io::ErrorKind::StorageFull.into());
            }
            apply(&changes, &mut machine.entries);
            machine.writes += 1;
            Ok(())
        })
    }

    fn take_rumors(&self) -> Vec<LeftRumor> {
        read_rumors(&self.0.lock().unwrap().entries).unwrap()
    }

    fn take_history(&self) -> StoredHistory {
        let entries = &self.0.lock().unwrap().entries;
        let rosters = durable::read_rosters(entries).unwrap();
        StoredHistory::new(rosters, entries)
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Machine {
    fn performed(&self) -> Vec<u64> {
        self.0.lock().unwrap().performed.clone()
    }

    fn writes(&self) -> usize {
        self.0.lock().unwrap().writes
    }

    fn journal(&self) -> Service<()> {
        let machine = self.0.clone();
        let journal = Service::new("journal", |_| ()).method("write", move |(), (number,): (u64,)| {
            machine.lock().unwrap().performed.push(number);
        });
        let machine = self.0.clone();
        journal.async_method("writeSlowly", move |(), _, (number,): (u64,)| {
            let machine = machine.clone();
            async move {
                sleep(Duration::from_secs(3)).await;
                machine.lock().unwrap().performed.push(number);
                Ok::<(), chinwag::CallError>(())
            }
        })
    }

    /// Starts a process of the node on this machine.
    fn start(&self, network: &Testbed, at: &NodeAddr, began: Instant, membership: Settings) -> NodeHandle {
        // the clocks began at this time
        let now = 1_000_000_000 + began.elapsed().as_millis() as u64;
        let mut state = self.0.lock().unwrap();
        let mut memory = Memory::read(&state.entries).unwrap();
        let life = memory.begin(&mut state.entries, at, now);
        let (at_a_time, is_late) = (state.at_a_time, std::mem::take(&mut state.is_late));
        drop(state);
        let durable =
            Durable { memory, values: Default::default(), epoch: now as i64 * 1_000, storage: Arc::new(self.clone()) };
        network.start_prepared(at, life, membership, |environment| {
            environment.settings.messages_in_flight = at_a_time.unwrap_or(environment.settings.messages_in_flight);
            environment.durable = Some(durable);
            environment.services.extend((!is_late).then(|| self.journal().into()));
        })
    }
}

/// Nodes with a machine each. The first ones join the first in the group `web`.
struct Cluster {
    network: Testbed,
    machines: Vec<Machine>,
    nodes: Vec<NodeHandle>,
    began: Instant,
}

impl Cluster {
    async fn of(network: Testbed, count: u16) -> Cluster {
        let began = Instant::now();
        let mut cluster = Cluster { network, machines: Vec::new(), nodes: Vec::new(), began };
        for _ in 0..count {
            cluster.add();
        }
        cluster.until_together().await;
        // a member is listed two round trips before rumors are due to it
        for node in &cluster.nodes {
            node.group("web").gossip().entered().await.unwrap();
        }
        cluster
    }

    /// Starts a node on a new machine.
    fn add(&mut self) {
        self.machines.push(Machine::default());
        self.nodes.push(self.start(self.nodes.len()));
    }

    /// Starts a process with the group, and with the first node as its seed.
    fn start(&self, index: usize) -> NodeHandle {
        let mut settings = Settings::default();
        settings.groups.push(Gid::new("web").unwrap());
        settings.seeds.extend((index > 0).then(|| (&at(1)).into()));
        self.machines[index].start(&self.network, &at(index as u16 + 1), self.began, settings)
    }

    async fn until_together(&self) {
        for node in &self.nodes {
            for other in &self.nodes {
                for gid in ["all", "web"] {
                    until(&format!("{} sees {} in {gid}", node.addr(), other.addr()), || sees(node, gid, other.nid()))
                        .await;
                }
            }
        }
        // a node without others is in no cluster
        if self.nodes.len() > 1 {
            until_of_one_cluster(&self.nodes).await;
        }
    }

    fn crash(&self, index: usize) {
        self.network.crash(self.nodes[index].addr());
    }

    /// Stops a node as a program does.
    async fn stop(&self, index: usize) {
        let node = &self.nodes[index];
        node.refuse_calls();
        node.farewell().await;
        node.finish_saving().await;
        self.crash(index);
    }

    /// Starts a node again that has ended, without a seed, a group or a tag.
    fn restart(&mut self, index: usize) {
        let at = self.nodes[index].addr().clone();
        self.nodes[index] = self.machines[index].start(&self.network, &at, self.began, Settings::default());
    }

    async fn send(&self, index: usize, number: u64) {
        let _ =
            self.nodes[index].group("web").gossip().send((number,), &Remote::new("journal", "write")).await.unwrap();
    }

    async fn until_performed(&self, index: usize, numbers: impl IntoIterator<Item = u64>) {
        let expected: BTreeSet<u64> = numbers.into_iter().collect();
        let performed = || self.machines[index].performed().into_iter().collect::<BTreeSet<u64>>();
        until(&format!("node {index} performs {expected:?}"), async || performed().is_superset(&expected)).await;
    }
}

#[test]
fn a_node_that_was_stopped_performs_what_it_missed_and_nothing_twice() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 3).await;
        for number in 1..=20 {
            cluster.send(number as usize % 3, number).await;
        }
        cluster.until_performed(2, 1..=20).await;
        cluster.stop(2).await;
        for number in 21..=40 {
            cluster.send(number as usize % 2, number).await;
            sleep(Duration::from_secs(1)).await;
        }
        cluster.restart(2);
        cluster.until_performed(2, 1..=40).await;
        cluster.until_together().await;
        cluster.send(2, 41).await;
        sleep(Duration::from_secs(sized(30, 120))).await;
        for machine in &cluster.machines {
            let mut performed = machine.performed();
            performed.sort_unstable();
            assert_eq!(performed, (1..=41).collect::<Vec<u64>>());
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn messages_that_wait_for_their_turn_are_performed_after_a_restart() {
    for ending in ["stop", "drain", "crash"] {
        in_virtual_time(async |network| {
            let mut cluster = Cluster::of(network, 2).await;
            cluster.machines[1].0.lock().unwrap().at_a_time = Some(4);
            cluster.stop(1).await;
            cluster.restart(1);
            cluster.until_together().await;
            let hasty = cluster.nodes[0].with_deadline(Duration::from_millis(200)).group("web");
            for number in 1..=20 {
                let _ = hasty.gossip().send((number,), &Remote::new("journal", "writeSlowly")).await.unwrap();
            }
            assert_eq!(cluster.machines[1].performed().len(), 2, "two more are under way, and the others wait");
            if ending == "drain" {
                let before = cluster.network.stopped().len();
                cluster.nodes[1].call(Gid::local(), "status", "drain", ()).await.unwrap();
                until("it has drained", async || cluster.network.stopped().len() > before).await;
                assert_eq!(cluster.machines[1].performed().len(), 4);
            }
            if ending == "crash" {
                // the tasks of a node outlive its crash here, so the next process gets a copy of the machine
                let entries = cluster.machines[1].0.lock().unwrap().entries.clone();
                let copy = State { entries, performed: cluster.machines[1].performed(), ..State::default() };
                cluster.machines[1] = Machine(Arc::new(Mutex::new(copy)));
                cluster.crash(1);
            } else {
                cluster.stop(1).await;
            }
            cluster.restart(1);
            sleep(Duration::from_secs(sized(70, 120))).await;
            let skipped = cluster.nodes[1].status().load().await.unwrap()["data.skipped"].held as usize;
            assert_eq!(skipped, if ending == "crash" { 2 } else { 0 }, "{ending}");
            let performed = cluster.machines[1].performed();
            assert_eq!([performed.len(), BTreeSet::from_iter(&performed).len()], [20 - skipped; 2], "{ending}");
        });
    }
}

#[test]
fn a_node_that_stops_works_off_its_queue_and_leaves_later_messages_to_the_next_process() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 2).await;
        sleep(Duration::from_secs(2)).await;
        cluster.stop(1).await;
        cluster.machines[1].0.lock().unwrap().at_a_time = Some(1);
        cluster.restart(1);
        cluster.until_together().await;
        // a node that is still starting leaves rumors with their senders
        cluster.nodes[1].ready().await.unwrap();
        // this rumor has the only turn until `pending` is dropped
        let (pending, open) = tokio::sync::watch::channel(());
        let gate = Service::new("gate", |_| ()).async_method("wait", move |(), _, ()| {
            let mut open = open.clone();
            async move { open.changed().await.map_err(|_| "it is open") }
        });
        cluster.nodes[1].install(gate).await.unwrap();
        drop(cluster.nodes[0].group("web").gossip().send((), &Remote::new("gate", "wait")).await.unwrap());
        cluster.send(0, 1).await;
        cluster.nodes[1].refuse_calls();
        cluster.send(0, 2).await;
        assert!(cluster.machines[1].performed().is_empty());
        drop(pending);

        cluster.stop(1).await;
        assert_eq!(cluster.machines[1].performed(), [1]);
        cluster.restart(1);
        sleep(Duration::from_mins(1)).await;
        assert_eq!(cluster.machines[1].performed(), [1, 2]);
    });
}

#[test]
fn a_restarted_node_performs_nothing_before_it_offers_its_actors() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 2).await;
        // the node enters the group
        sleep(Duration::from_secs(2)).await;
        cluster.stop(1).await;
        cluster.send(0, 1).await;
        cluster.machines[1].0.lock().unwrap().is_late = true;
        cluster.restart(1);
        cluster.until_together().await;
        sleep(Duration::from_secs(20)).await;
        assert!(cluster.nodes[1].status().load().await.unwrap()["gossip.unroutedBytes"].held > 0);
        assert!(cluster.machines[1].performed().is_empty());
        cluster.nodes[1].install(cluster.machines[1].journal()).await.unwrap();
        cluster.until_performed(1, [1]).await;
    });
}

/// `CHINWAG_KILLS=1000` is the run by hand.
#[test]
fn a_node_that_crashes_at_any_moment_performs_nothing_twice() {
    in_virtual_time(async |network| {
        let mut drawn = 0_u64;
        let mut draw = |below: u64| {
            drawn = drawn.wrapping_add(STEP);
            mix(drawn) % below
        };
        let mut cluster = Cluster::of(network, 2).await;
        let (mut sent, mut skipped) = (0, 0);
        for _ in 0..crate::support::number("CHINWAG_KILLS", sized(6, 40)) {
            for _ in 0..1 + draw(20) {
                sent += 1;
                cluster.send(0, sent).await;
                sleep(Duration::from_micros(draw(3_000))).await;
            }
            cluster.crash(1);
            sleep(Duration::from_millis(draw(3_000))).await;
            cluster.restart(1);
            skipped += cluster.nodes[1].status().load().await.unwrap()["data.skipped"].held;
        }
        sent += 1;
        cluster.send(0, sent).await;
        cluster.until_performed(1, [sent]).await;
        sleep(Duration::from_secs(sized(30, 60))).await;
        let mut times: BTreeMap<u64, u64> = (1..=sent).map(|number| (number, 0)).collect();
        for number in cluster.machines[1].performed() {
            *times.get_mut(&number).unwrap() += 1;
        }
        assert!(times.values().all(|times| *times <= 1), "{times:?}");
        // what is missing was being performed when the node crashed, and was reported
        let missing = times.values().filter(|times| **times == 0).count() as u64;
        assert!(missing <= skipped && missing < sent / 10, "{missing} of {sent} are missing, {skipped} reported");
        println!("{sent} messages, {missing} missing, {skipped} reported");
    });
}

#[test]
fn a_newcomer_or_its_seed_that_crashes_as_soon_as_both_are_ready_performs_what_it_missed() {
    for (crashing, sender) in [(1, 0), (0, 1)] {
        in_virtual_time(async |network| {
            let mut cluster = Cluster::of(network, 1).await;
            sleep(Duration::from_secs(1)).await;
            cluster.add();
            cluster.nodes[1].ready().await.unwrap();
            cluster.crash(crashing);
            cluster.send(sender, 1).await;
            sleep(Duration::from_millis(100)).await;
            cluster.nodes[crashing] = cluster.start(crashing);
            cluster.until_performed(crashing, [1]).await;
        });
    }
}

#[test]
fn a_node_that_crashes_as_soon_as_it_was_put_into_a_group_performs_what_it_missed() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 2).await;
        sleep(Duration::from_secs(1)).await;
        let _ = cluster.nodes[0].group("all").groups().put("pair", [at(1), at(2)]).await.unwrap();
        cluster.crash(1);
        let _ = cluster.nodes[0].group("pair").gossip().send((1,), &Remote::new("journal", "write")).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        cluster.restart(1);
        cluster.until_performed(1, [1]).await;
    });
}

#[test]
fn a_cluster_that_is_restarted_at_once_has_its_groups_again_without_a_seed() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, sized(4, 5)).await;
        let nodes = cluster.nodes.len();
        cluster.nodes[3].tags().set("zone", "b").await.unwrap();
        cluster.nodes[0].groups().put("pair", [at(1), at(2)]).await.unwrap();
        cluster.send(0, 1).await;
        for index in 0..nodes {
            cluster.until_performed(index, [1]).await;
        }
        // at once, and one after another, so that the last ones have removed the others from their groups
        for (stops, pause) in [(false, 0), (false, 10_000), (true, 0), (true, 3_000)] {
            sleep(Duration::from_secs(1)).await;
            for index in 0..nodes {
                if stops {
                    cluster.stop(index).await
                } else {
                    cluster.crash(index)
                }
                sleep(Duration::from_millis(pause)).await;
            }
            // in the same order, which is the hardest: the first ones find nobody
            for index in 0..nodes {
                cluster.restart(index);
                sleep(Duration::from_millis(pause)).await;
            }
            cluster.until_together().await;
            assert_eq!(cluster.nodes[3].tags().get("zone").unwrap(), Some("b".to_owned()));
            assert!(sees(&cluster.nodes[0], "pair", at(1).nid()).await);
        }
        let performed = cluster.machines.iter().map(Machine::performed).collect::<Vec<_>>();
        assert_eq!(performed, vec![vec![1]; nodes]);
    });
}

#[test]
fn a_member_that_is_gone_for_good_does_not_remain_after_a_restart() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 3).await;
        sleep(Duration::from_secs(1)).await;
        cluster.crash(0);
        cluster.crash(2);
        cluster.restart(0);
        cluster.crash(1);
        cluster.restart(1);
        for index in [0, 1] {
            for gid in ["all", "web"] {
                let node = &cluster.nodes[index];
                until("the dead member is removed", async || !sees(node, gid, at(3).nid()).await).await;
                until("the other is a member", || sees(node, gid, cluster.nodes[1 - index].nid())).await;
            }
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_returns_to_its_groups_although_the_node_that_it_joins_through_ends() {
    for (stops, pause) in (0..40).step_by(10).flat_map(|pause| [(false, pause), (true, pause)]) {
        println!("stopped before: {stops}; the other ends {pause} ms after the start");
        in_virtual_time(async |network| {
            let mut cluster = Cluster::of(network, 5).await;
            let has_saved = async || cluster.machines[4].0.lock().unwrap().entries.contains_key("group/web");
            until("its disk has the group", has_saved).await;
            if stops {
                cluster.stop(4).await;
            } else {
                cluster.crash(4);
            }
            sleep(Duration::from_secs(10)).await;
            cluster.restart(4);
            sleep(Duration::from_millis(pause)).await;
            let before = cluster.nodes.remove(0);
            cluster.network.crash(before.addr());
            cluster.until_together().await;
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn more_restarts_than_a_node_remembers_lives_repeat_no_rumor() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 3).await;
        // a node remembers 64 lives of each origin
        let restarts = sized(6, 3 * 66);
        for number in 0..restarts {
            let index = number as usize % 3;
            cluster.stop(index).await;
            cluster.restart(index);
            cluster.until_together().await;
            cluster.send(index, number).await;
            sleep(Duration::from_millis(500)).await;
        }
        sleep(Duration::from_secs(10)).await;
        for machine in &cluster.machines {
            let mut performed = machine.performed();
            performed.sort_unstable();
            assert_eq!(performed, Vec::from_iter(0..restarts));
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_at_rest_write_nothing() {
    in_virtual_time(async |network| {
        let cluster = Cluster::of(network, 3).await;
        cluster.send(0, 1).await;
        sleep(Duration::from_mins(1)).await;
        let before: Vec<usize> = cluster.machines.iter().map(Machine::writes).collect();
        assert!(before.iter().all(|writes| (1..100).contains(writes)), "{before:?}");
        // in the long form, twice the time for which rumors are retained
        sleep(Duration::from_secs(sized(120, 1_200))).await;
        assert_eq!(cluster.machines.iter().map(Machine::writes).collect::<Vec<_>>(), before);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_runs_on_with_a_full_disk_and_says_so() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 2).await;
        sleep(Duration::from_secs(1)).await;
        let failing =
            async |cluster: &Cluster| cluster.nodes[1].status().load().await.unwrap()["data.failing"].held == 1;
        assert!(!failing(&cluster).await);
        cluster.machines[1].0.lock().unwrap().is_full = true;
        for number in 1..=10 {
            cluster.send(0, number).await;
            sleep(Duration::from_millis(500)).await;
        }
        cluster.until_performed(1, 1..=10).await;
        assert!(failing(&cluster).await);
        cluster.machines[1].0.lock().unwrap().is_full = false;
        until("it saves its state again", async || !failing(&cluster).await).await;
        // nothing of what it performed meanwhile is forgotten
        cluster.crash(1);
        cluster.restart(1);
        cluster.send(0, 11).await;
        cluster.until_performed(1, [11]).await;
        sleep(Duration::from_mins(1)).await;
        assert_eq!(cluster.machines[1].performed(), (1..=11).collect::<Vec<u64>>());
    });
}

#[test]
fn a_service_that_is_put_permanently_is_there_after_a_restart_unless_it_was_removed() {
    in_virtual_time(async |network| {
        let mut cluster = Cluster::of(network, 1).await;
        // a stub needs no script engine
        let sid = async |node: &NodeHandle, name: &str| node.call(Gid::local(), name, "sid", ()).await;
        let stub = cluster.nodes[0].call(Gid::local(), "routes", "get", ("status",)).await.unwrap().into_value();
        let service = crate::support::object([("sid", stub.get("get").unwrap().clone())]);
        let place = |name: &str, permanent: bool| {
            let (permanent, offered) = (Value::Boolean(permanent), Value::Boolean(true));
            crate::support::object([("service", name.into()), ("permanent", permanent), ("offered", offered)])
        };
        for (name, permanent) in [("kept", true), ("lost", false), ("removed", true), ("replaced", true)] {
            let put = (service.clone(), place(name, permanent));
            cluster.nodes[0].call(Gid::local(), "routes", "put", put).await.unwrap();
        }
        cluster.nodes[0].call(Gid::local(), "routes", "rem", ("removed",)).await.unwrap();
        cluster.nodes[0].call(Gid::local(), "routes", "put", (service.clone(), "replaced")).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        for _ in 0..2 {
            cluster.crash(0);
            cluster.restart(0);
            let node = &cluster.nodes[0];
            assert_ne!(
                crate::support::kind(sid(node, "kept").await),
                ErrorKind::UnknownService,
                "it calls status.get without a key"
            );
            for name in ["lost", "removed", "replaced"] {
                assert_eq!(crate::support::kind(sid(node, name).await), ErrorKind::UnknownService, "{name}");
            }
            let offers = node.call(Gid::local(), "status", "get", ("offers",)).await.unwrap().into_value();
            let offers = offers.as_object().and_then(|members| members.values().next().cloned()).unwrap();
            assert_eq!(offers.as_object().unwrap().keys().collect::<Vec<_>>(), ["kept"], "the node offers it again");
        }
        cluster.machines[0].0.lock().unwrap().is_full = true;
        let unsaved =
            cluster.nodes[0].call(Gid::local(), "routes", "put", (service.clone(), place("late", true))).await;
        assert!(unsaved.unwrap_err().message.contains("not permanent"));
        // a node that forgets refuses to promise it
        let forgetful = cluster.network.start_life(&at(9), 1, Settings::default());
        let refused = forgetful.call(Gid::local(), "routes", "put", (service, place("kept", true))).await;
        assert_eq!(crate::support::kind(refused), ErrorKind::Unsupported);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_returning_node_is_neither_ready_nor_listed_until_a_member_has_reached_it() {
    for is_member_ready in [true, false] {
        in_virtual_time(async |network| {
            let mut cluster = Cluster::of(network, 2).await;
            cluster.stop(1).await;
            sleep(Duration::from_secs(2)).await;
            if !is_member_ready {
                cluster.nodes[0] = cluster.start(0);
            }
            cluster.nodes[1] = cluster.start(1);
            cluster.network.unroute(&at(2));
            for _ in 0..200 {
                sleep(Duration::from_millis(100)).await;
                assert_ne!(cluster.nodes[1].phase(), chinwag::Phase::Ready, "{is_member_ready}");
                assert!(!sees(&cluster.nodes[0], "web", at(2).nid()).await, "{is_member_ready}");
            }
            cluster.network.route(&at(2), &at(2));
            cluster.nodes[1].ready().await.unwrap();
            assert!(sees(&cluster.nodes[0], "web", at(2).nid()).await);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_returning_node_that_answers_only_at_the_address_of_a_seed_is_not_listed() {
    for has_state in [true, false] {
        in_virtual_time(async |network| {
            let mut cluster = Cluster::of(network, 3).await;
            let mut settings = Settings::default();
            settings.seeds.extend([(&at(1)).into(), (&at(9)).into()]);
            cluster.nodes[2] = cluster.machines[2].start(&cluster.network, &at(3), cluster.began, settings);
            cluster.nodes[2].ready().await.unwrap();
            cluster.stop(1).await;
            sleep(Duration::from_secs(2)).await;
            if !has_state {
                cluster.machines[1] = Machine::default();
            }
            cluster.nodes[1] = cluster.start(1);
            cluster.network.unroute(&at(2));
            cluster.network.route(&at(9), &at(2));
            for _ in 0..400 {
                sleep(Duration::from_millis(100)).await;
                assert!(!sees(&cluster.nodes[2], "all", at(2).nid()).await);
                assert_ne!(cluster.nodes[1].phase(), chinwag::Phase::Ready);
            }
            assert!(cluster.network.receivers_of("ping").contains(&at(9)), "the seed was checked");
        });
    }
}
