//! Each check can fail: it holds after a healthy run, and fails once the run or its record is spoiled.

use std::collections::BTreeSet;

use chinwag_protocol::{bounds::Bounded, call::CallError, monitor::Down};
use serde_json::{Value, json};

use super::*;
use crate::{
    Disk, Latency,
    checks::timeline::ReportedGap,
    records::sightings::{Fate, Sighting, Sightings},
    scenario::Demand,
    workloads::{
        chains::Chains,
        clients::{Entry, Seen},
        crowds::Crowds,
        rooms::Rooms,
        sessions::RefusedGoodbyes,
        singletons::{Tenure, Tenures},
    },
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// Returns a scenario of three nodes, with an event every four seconds. It has seeds if it has clients.
fn scenario(events: Value) -> Scenario {
    let mut scenario = Scenario { watch: Some(1_000), realistic: true, ..Scenario::new(1, 3) };
    for (at, event) in (0..).step_by(4_000).zip(events.as_array().unwrap()) {
        let mut event = event.clone();
        if event.is_string() {
            scenario.seeds = vec![0];
            event = json!({"do": "client", "node": 0, "what": event, "every": 200, "lasts": 200});
        }
        event["at"] = at.into();
        scenario.events.push(serde_json::from_value(event).unwrap());
    }
    scenario
}

fn assert_can_fail(name: &str, scenario: Scenario, spoil: impl AsyncFnOnce(&Net, &mut History) + 'static) {
    let check = checks::all().chain(&checks::DELAYS).find(|check| check.name == name).unwrap();
    assert!((check.applies)(&scenario));
    let application = Application::default();
    let trial = scenario.simulation_with(&application).trial(Verbosity::default(), |net, witness| {
        Box::pin(async move {
            let mut progress = RunProgress { history: scenario.history(), ..RunProgress::default() };
            scenario.happen(&net, &witness, &mut progress, &application).await;
            assert_eq!(progress.results.violations, []);
            spoil(&net, &mut progress.history).await;
            assert!(Property::find(check, &net, &progress.history).await.is_some(), "the check still holds");
        })
    });
    assert_eq!(trial.unwrap().findings.violations, []);
}

/// Records that a node has run a message.
fn hear(net: &Net, node: usize, message: &str) {
    net.0.recorder.hear(node, net.life(node), &[message.into()]);
}

/// Records that the last operation has succeeded once more, although it has not happened.
fn invent(net: &Net, history: &History, change: impl FnOnce(&mut Entry)) {
    let entries = &mut history.journal.borrow_mut().entries;
    let mut entry =
        Entry { number: entries.len(), start: net.now(), end: net.now(), ..entries.last().unwrap().clone() };
    change(&mut entry);
    entries.push(entry);
}

fn invent_message(history: &mut History) {
    history.told.push(Told { message: "invented".into(), ..history.told[0].clone() });
}

fn report_gap(net: &Net, node: usize, origin: usize) {
    let gap = ReportedGap {
        group: gid(net.group()),
        process: (node, 0),
        origin: net.addr(origin).nid(),
        at: net.now(),
        missed: 1,
    };
    net.0.timeline.borrow_mut().gaps.push(gap);
}

fn add_instance(net: &Net) {
    let tenures = net.state::<Tenures>();
    let running = *tenures.lock().last().unwrap();
    tenures.lock().push(Tenure { from: net.now(), ..running });
}

async fn forget(net: &Net, node: usize, group: &str, member: usize) {
    net.node(node).call(Gid::local(), "groups", "rem", (group, net.addr(member).sid().as_str())).await.unwrap();
}

fn clients(operations: &[&str]) -> Scenario {
    scenario(json!(operations))
}

fn rumors() -> Scenario {
    scenario(json!([{"do": "tell", "node": 0}, {"do": "tell", "node": 0}]))
}

fn newcomer() -> Scenario {
    Scenario { beside: vec![1], ..scenario(json!([{"do": "join", "node": 3, "through": [0]}])) }
}

fn shares(operations: &[&str]) -> Scenario {
    scenario(operations.iter().map(|what| json!({"do": "share", "node": 0, "what": what, "name": "a"})).collect())
}

fn demanding(demand: Demand, scenario: Scenario) -> Scenario {
    Scenario { demands: [demand].into(), ..scenario }
}

/// A client uses a group of the first two nodes, once all have heard of it.
fn crew(what: &str) -> Scenario {
    let mut scenario = scenario(json!([
        {"do": "groups", "node": 0, "on": "command", "group": "crew", "change": {"put": {"members": [0, 1]}}},
        {"do": "use", "node": 0, "group": "crew", "what": what, "every": 1},
    ]));
    scenario.events[1].at = 20_000;
    Scenario { seeds: vec![0], ..scenario }
}

fn with_disks(scenario: Scenario) -> Scenario {
    Scenario { disks: (0..scenario.nodes).map(|node| Disk::new(node, Latency::Constant(1))).collect(), ..scenario }
}

fn death() -> Scenario {
    demanding(Demand::Forgetting, scenario(json!(["gossip", {"do": "depart", "node": 2}])))
}

fn fail(net: &Net, history: &History, what: Operation) {
    invent(net, history, |entry| {
        entry.what = what;
        entry.result = Some(Err(CallError::stopping("it drains")));
    });
}

/// Defines a test for each check, and one that none is left out.
macro_rules! spoiled {
    ($($test:ident: $name:expr, $scenario:expr, $spoil:expr;)*) => {
        $(
            #[test]
            fn $test() {
                assert_can_fail($name, $scenario, $spoil);
            }
        )*

        #[test]
        fn each_check_has_a_test_in_which_it_fails() {
            // no node exceeds a limit, so `checks/tests.rs` makes up its load
            let tested = BTreeSet::from(["no limit is exceeded", $($name),*]);
            assert_eq!(BTreeSet::from_iter(checks::all().chain(&checks::DELAYS).map(|check| check.name)), tested);
        }
    };
}

spoiled! {
    a_duplicate_is_found: "no node performs a message twice that it remembers", rumors(),
        async |net, _| hear(net, 1, "message 0");
    an_unperformed_own_message_is_found: "the sender of a message performs it", rumors(),
        async |_, history| invent_message(history);
    a_message_on_one_node_is_found: "connected nodes have heard the same messages", rumors(), async |net, history| {
        invent_message(history);
        hear(net, 0, "invented");
    };
    an_overtaken_message_is_found: "messages keep the order of their sender", rumors(),
        async |_, history| history.told.reverse();
    a_gap_without_rumors_is_found: TRUE_GAPS, Scenario { retained: Some(1), ..rumors() }, async |net, _| {
        net.partition([[2]]);
        net.advance(MINUTE / 2).await;
        for number in 0..4 {
            net.tell(0, &format!("unrecorded {number}"));
        }
        net.advance(MINUTE / 2).await;
        net.heal();
        net.advance(MINUTE).await;
    };
    a_dead_member_is_found: "each view lists the known nodes without the dead", rumors(), async |net, _| net.crash(1);
    a_lost_member_of_a_put_is_found: "each group lists the members that were put without the dead",
        scenario(json!([{"do": "put", "group": "crew", "on": [0], "members": [0, 1]}])),
        async |net, _| forget(net, 0, "crew", 1).await;
    an_unknown_newcomer_is_found: "joined nodes know all members and are known to them", newcomer(),
        async |net, _| forget(net, 1, "all", 3).await;
    a_newcomer_apart_from_its_seed_is_found: SEEDED.name, newcomer(), async |net, _| forget(net, 3, "all", 0).await;
    a_stranger_is_found: "clusters stay separate unless they are merged", Scenario { beside: vec![1], ..rumors() },
        async |net, _| drop(net.node(0).groups().put("crew", [net.addr(3)]).await);
    an_unfinished_rotation_is_found: "all nodes have the same secret", scenario(json!([{"do": "rotate"}])),
        async |net, _| net.rotate_secret();
    a_call_under_way_is_found: "nothing is under way any more", rumors(), async |net, _| {
        net.pause(1);
        net.tell(0, "stuck");
        net.advance(SECOND / 100).await;
    };
    an_unsent_rumor_is_found: "nothing is left to send", rumors(), async |net, _| {
        net.partition([[0]]);
        net.tell(0, "stuck");
        net.advance(SECOND / 100).await;
    };
    an_uncounted_message_is_found: "an accepted message has run, or was reported",
        scenario(json!([{"do": "work", "node": 0, "send": "post", "handler": "quick"}])),
        async |_, history| history.sent[0].told.message = "invented".into();
    an_unmeant_view_is_found: "each group is what its operator has said",
        scenario(json!(["gossip", {"do": "groups", "node": 0, "on": "all", "group": "crew",
            "change": {"put": {"members": [0, 1]}}}])),
        async |net, _| forget(net, 0, "crew", 1).await;
    a_skipped_publication_is_found: "a subscriber gets messages once and in order, or a gap",
        shares(&["subscribe", "publish"]), async |_, history| _ = history.ledger.borrow_mut().subscribers[0].got.remove(2);
    a_lost_last_publication_is_found: "a subscriber has the last message, or a gap",
        shares(&["subscribe", "publish"]), async |_, history| history.ledger.borrow_mut().subscribers[0].got.truncate(4);
    a_ghost_is_found: "presence has the entries of the living and no ghosts", shares(&["track"]),
        async |net, _| net.crash(0);
    a_replaced_value_is_found: "members have the same values, and none that was replaced", shares(&["set"]),
        async |_, history| history.ledger.borrow_mut().replaced.push(((0, 0), 1));
    a_call_on_two_members_is_found: "a call runs at most once, as its answer says", clients(&["any"]),
        async |net, _| hear(net, 1, "operation 0");
    a_reply_without_a_run_is_found: "a call through relays runs once on each member", clients(&["poll"]),
        async |net, history| invent(net, history, |_| {});
    an_overlap_is_found: "instances of a singleton overlap only during faults", clients(&["lead", "lead"]),
        async |net, _| add_instance(net);
    a_second_instance_is_found: "one instance of a singleton remains, in the highest term", clients(&["lead"]),
        async |net, _| add_instance(net);
    a_lost_replica_is_found: "a replicated write outlives its node", clients(&["replicate"]),
        async |net, history| invent(net, history, |_| {});
    a_broken_chain_is_found: "each message of a chain has run once, or was counted", clients(&["chain"]),
        async |net, _| Chains::of(net).record().legs[1].runs = 0;
    a_repeated_stream_is_found: "the messages of a stream run once and in order", clients(&["tell"]), async |net, _| {
        streams::send(net, 0, Some(1), 0, 1, 0).await.unwrap();
        net.advance(SECOND).await;
    };
    a_gap_of_one_excuses_no_two_messages: "each message of a stream has run, or was reported", clients(&["spread"]),
        async |net, _| {
            *Streams::of(net).accepted.borrow_mut().get_mut(&0).unwrap() += 2;
            for node in 0..net.len() {
                report_gap(net, node, 0);
            }
        };
    a_pending_stream_is_found: "no call of a handle is left pending", clients(&["tell"]),
        async |net, _| Streams::of(net).running.borrow_mut().extend([0]);
    a_lagging_member_is_found: "members that reach each other through a third fall behind", clients(&["flood"]),
        async |net, _| *Streams::of(net).accepted.borrow_mut().get_mut(&0).unwrap() += 1;
    an_old_rumor_is_found: "no member performs a rumor from before its start", clients(&["gossip"]), async |net, _| {
        net.restart(1);
        hear(net, 1, "operation 0");
    };
    swapped_rumors_are_found: "the rumors of a client keep their order", clients(&["gossip"]), async |net, history| {
        let number = history.journal.borrow().entries.len();
        invent(net, history, |_| {});
        hear(net, 1, &format!("operation {number}"));
        hear(net, 1, "operation 0");
    };
    a_slow_send_is_found: "gossip waits although all members run", clients(&["gossip"]),
        async |net, history| invent(net, history, |entry| entry.end += 2 * SECOND);
    a_failed_call_is_found: "no call fails because a node drains", clients(&["any"]), async |net, history| {
        net.drain(1);
        invent(net, history, |entry| entry.result = Some(Err(CallError::stopping("it drains"))));
    };
    an_empty_read_is_found: "a read does not answer absent for unknown", clients(&["set", "read"]),
        async |net, history| invent(net, history, |entry| {
            if let Some(Ok(Seen::Values(values))) = &mut entry.result {
                values.keys.clear();
            }
        });
    a_partition_elsewhere_excuses_no_silent_subscription: "a subscriber learns of a loss within the stall time",
        clients(&["subscribe", "publish"]), async |net, history| {
            history.ledger.borrow_mut().subscribers[0].got.clear();
            net.partition([[2]]);
            net.advance(MINUTE / 2).await;
        };
    an_endless_drain_is_found: "nodes drain in time", clients(&["gossip"]), async |net, _| {
        net.0.timeline.borrow_mut().drain(net.now(), (1, 0));
        net.advance(11 * SECOND).await;
    };
    an_unready_node_is_found: READY, clients(&["gossip"]), async |net, _| net.restart(1);
    a_gap_of_another_origin_excuses_no_rumor: "every member performs each rumor that is due to it",
        clients(&["gossip"]), async |net, history| {
            invent(net, history, |_| {});
            for node in 0..net.len() {
                report_gap(net, node, 1);
            }
        };
    a_rumor_on_an_outsider_is_found: "no node performs a rumor from outside its stay", crew("gossip"),
        async |net, _| hear(net, 2, "operation 0");
    a_missing_rumor_of_an_edited_group_is_found: "every member performs each rumor that is due to it", crew("gossip"),
        async |net, history| invent(net, history, |_| {});
    a_call_on_an_outsider_is_found: "a call on a group runs on exactly its members", crew("census"),
        async |net, _| hear(net, 2, "operation 0");
    a_call_without_a_member_is_found: "a call on a group runs on exactly its members", crew("census"),
        async |net, history| invent(net, history, |_| {});
    a_lost_mark_is_found: "the values of a group last until it is deleted", crew("mark"),
        async |net, history| invent(net, history, |_| {});
    a_second_report_is_found: "an end is reported once, and a clean one as such", death(),
        async |net, _| net.state::<Sightings>().notices.borrow_mut().extend_from_within(..);
    a_revival_is_found: "a process that has ended comes back into no view", death(), async |net, _| {
        let view = Sighting { at: net.now(), life: 0, members: [0, 1, 2].into() };
        net.state::<Sightings>().views.borrow_mut().get_mut("all").unwrap().get_mut(&0).unwrap().push(view);
    };
    an_unreported_end_is_found: "each observer reports an end, and forgets the process", death(),
        async |net, _| net.state::<Sightings>().notices.borrow_mut().retain(|notice| notice.fate == Fate::Present);
    a_restless_cluster_is_found: "a cluster at rest is quiet", death(),
        async |net, _| net.tell(0, &"loud".repeat(25_000));
    a_higher_term_of_an_ended_process_is_found: "the term of a singleton never falls",
        demanding(Demand::Succession, clients(&["lead"])), async |net, _| {
            let tenures = net.state::<Tenures>();
            let first = *tenures.lock().iter().find(|tenure| tenure.to == Duration::MAX).unwrap();
            net.crash(first.process.0);
            net.advance(MINUTE / 2).await;
            let higher = std::mem::replace(&mut tenures.lock().last_mut().unwrap().term, first.term);
            tenures.lock().push(Tenure { term: higher, ..first });
        };
    a_failed_call_on_a_singleton_is_found: "no call on a singleton fails because a node drains",
        demanding(Demand::Succession, clients(&["lead", "lead"])), async |net, history| fail(net, history, Operation::Lead);
    a_lost_post_is_found: "a singleton loses no message when nodes drain or join", clients(&["lead", "post"]),
        async |net, history| invent(net, history, |_| {});
    a_failed_visit_is_found: "an early address reaches a singleton", clients(&["visit", "lead"]),
        async |net, history| fail(net, history, Operation::Visit);
    a_broken_conversation_is_found: "a drain lets a handler get its reply", clients(&["converse"]), async |net, history| {
        hear(net, 1, &format!("operation {}", history.journal.borrow().entries.len()));
        fail(net, history, Operation::Converse);
    };
    a_refused_goodbye_is_found: "a drain lets an actor say goodbye", clients(&["converse"]), async |net, _| {
        net.roll([1], SECOND, SECOND).await;
        net.state::<RefusedGoodbyes>().lock().insert((1, 0));
    };
    a_stalled_address_is_found: "an address is delayed neither by others nor by panics",
        scenario(json!(["converse", {"do": "crash", "node": 1}, "provoke"])), async |net, history| {
            net.advance(MINUTE / 2).await;
            invent(net, history, |entry| entry.result = Some(Ok(Seen::Nothing)));
        };
    a_swap_in_a_session_is_found: "a session gets its messages in order, whichever stream brings them", clients(&["mingle"]),
        async |net, _| {
            net.state::<Crowds>().handled.borrow_mut().values_mut().find(|numbers| numbers.len() > 1).unwrap().swap(0, 1);
        };
    a_message_that_a_session_lacks_is_found: "each message for a session has run, or was reported", clients(&["mingle"]),
        async |net, _| {
            net.state::<Crowds>().accepted.borrow_mut().values_mut().next().unwrap().extend(100_000..110_000);
        };
    a_silent_monitor_is_found: "the monitor of a session that stops fires", clients(&["mingle"]), async |net, _| {
        let crowds = net.state::<Crowds>();
        let running = *crowds.monitors.borrow().iter().find(|(_, (_, down))| down.is_none()).unwrap().0;
        crowds.stopped.borrow_mut().insert(running);
    };
    a_false_alarm_is_found: "no monitor says that a running session has stopped", clients(&["mingle"]), async |net, _| {
        net.state::<Crowds>().monitors.borrow_mut().insert((9_999, 0), ((0, 0), Some(Down::Stopped)));
    };
    a_second_instance_of_a_key_is_found: "a key has one instance", clients(&["chat"]), async |net, _| {
        let rooms = net.state::<Rooms>();
        let mut records = rooms.lock();
        let tenures = records.tenures.values_mut().next().unwrap();
        let late = Tenure { from: net.now() - SECOND, to: Duration::MAX, ..tenures[0] };
        tenures.extend([late, late]);
    };
    a_swap_in_a_room_is_found: "a key runs each line once, and in order", clients(&["chat"]), async |net, _| {
        net.state::<Rooms>().lock().handled.values_mut().find(|numbers| numbers.len() > 1).unwrap().swap(0, 1);
    };
    an_early_break_is_found: "a tie breaks after the last lines of its client", clients(&["chat"; 4]), async |net, _| {
        *net.state::<Rooms>().lock().handled_before_break.values_mut().next().unwrap() = 0;
    };
    a_line_that_a_room_lacks_is_found: "each line for a key has run, or was reported", clients(&["chat"]), async |net, _| {
        net.state::<Rooms>().lock().accepted.values_mut().next().unwrap().insert(100_000);
    };
    a_line_that_is_lost_without_a_fault_is_found: "drains lose no line for a key", clients(&["chat"]), async |net, history| {
        net.advance(MINUTE).await;
        invent(net, history, |entry| entry.number = 9_999);
        net.state::<Rooms>().lock().accepted.insert((9_999, "0".to_owned()), [1].into());
    };
    a_fault_of_another_node_excuses_no_call: "no call fails because a node drains", clients(&["any"]), async |net, history| {
        net.crash(2);
        invent(net, history, |entry| entry.result = Some(Err(CallError::stopping(format!("{} drains", net.addr(1))))));
    };
    a_clean_stop_excuses_no_stream: "each message of a stream has run, or was reported", clients(&["tell"]), async |net, _| {
        *Streams::of(net).accepted.borrow_mut().get_mut(&0).unwrap() += 1;
        net.stop(0);
        net.advance(5 * SECOND).await;
    };
    a_slow_start_is_found: "a node starts slowly beside a seed that is ready", clients(&["gossip"]), async |net, _| {
        net.0.timeline.borrow_mut().start(net.now(), (1, 1), 1);
        net.advance(11 * SECOND).await;
    };
    a_restart_from_a_disk_excuses_no_message_of_a_stream: "each message of a stream has run, or was reported",
        with_disks(clients(&["spread"])), async |net, _| {
            for node in 1..net.len() {
                net.roll([node], SECOND, SECOND).await;
            }
            // only the origin has this one
            streams::invent(net, 0, (0, 0));
        };
    a_restart_excuses_no_one_way_message: "each message of a stream has run, or was reported", clients(&["tell"]), async |net, _| {
        net.roll([1], SECOND, SECOND).await;
        *Streams::of(net).accepted.borrow_mut().get_mut(&0).unwrap() += 1;
    };
    a_gap_excuses_no_rumor_that_its_origin_retains: "every member performs each rumor that is due to it", clients(&["gossip"]),
        async |net, history| {
            let message = format!("operation {}", history.journal.borrow().entries.len());
            invent(net, history, |_| {});
            hear(net, 0, &message);
            hear(net, 1, &message);
            report_gap(net, 2, 0);
        };
    an_absence_excuses_no_later_rumor: "every member performs each rumor that is due to it", clients(&["gossip"]),
        async |net, history| {
            net.leave(2);
            net.advance(5 * SECOND).await;
            net.rejoin(2);
            net.advance(5 * SECOND).await;
            hear(net, 0, &format!("operation {}", history.journal.borrow().entries.len()));
            hear(net, 1, &format!("operation {}", history.journal.borrow().entries.len()));
            invent(net, history, |_| {});
        };
    a_restart_excuses_no_overlap: "instances of a singleton overlap only during faults", clients(&["lead", "lead"]), async |net, _| {
        let host = net.state::<Tenures>().lock().last().unwrap().process.0;
        net.0.timeline.borrow_mut().set(net.now(), Fault::Down(host), true);
        add_instance(net);
        net.advance(SECOND).await;
    };
    a_short_fault_excuses_no_long_overlap: "instances of a singleton overlap only during faults", clients(&["lead", "lead"]),
        async |net, _| {
            net.set_loss(0.01).unwrap();
            add_instance(net);
            net.advance(SECOND).await;
            net.set_loss(0.0).unwrap();
            net.advance(MINUTE).await;
        };
    a_fault_excuses_no_uncounted_post: "a singleton loses no message when nodes drain or join", clients(&["lead", "post"]),
        async |net, history| {
            net.partition([[2]]);
            invent(net, history, |_| {});
        };
    a_fault_excuses_no_call_on_an_outsider: "a call on a group runs on exactly its members", crew("census"), async |net, history| {
        let call = history.journal.borrow().entries[0].start;
        net.0.timeline.borrow_mut().set(call, Fault::Reset(2), true);
        hear(net, 2, "operation 0");
    };
    a_tiny_bound_alone_excuses_no_old_rumor: "no member performs a rumor from before its start",
        Scenario { bounds: [(Bounded::Origins, 2)].into(), ..clients(&["gossip"]) }, async |net, _| {
            net.restart(1);
            hear(net, 1, "operation 0");
        };
    a_lost_write_is_found: "no acknowledged write is lost", clients(&["set"]),
        async |net, history| invent(net, history, |_| {});
    an_earlier_winner_is_found: "the later write wins", clients(&["replace"]), async |net, history| {
        let winner = history.journal.borrow().entries.last().unwrap().clone();
        invent(net, history, |entry| {
            entry.start = winner.start;
            entry.result = Some(Ok(Seen::Replaced(Some(winner.number))));
        });
    };
}
