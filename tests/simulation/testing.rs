//! `Simulation::test` and `Swarm::test` fail for a broken application, say why, and pass a correct one.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    future::pending,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::{
        Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use actix::{Actor, AsyncContext as _, Context, Handler, Message};
use chinwag::{Builder, Limits, Named, Node, NodeHandle, Offer, Part, Progress, Settings};
use chinwag_simulation::{
    GROUP, Net, Simulation, Swarm, Tracing,
    kinds::Kind,
    scenario::{Action, Scenario},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::support::form::sized;

const SECOND: Duration = Duration::from_secs(1);

/// Returns the report with which a test fails.
#[track_caller]
pub(crate) fn report_of(test: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(test)).expect_err("the test has passed").downcast().unwrap()
}

#[track_caller]
fn assert_says(report: &str, parts: &[&str]) {
    assert_eq!(Vec::from_iter(parts.iter().filter(|part| !report.contains(**part))), [&""; 0], "{report}");
}

#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Note(String);

impl Named for Note {
    const NAME: &str = "note";
}

/// The notes that any node has taken, in order.
type Notes = RefCell<Vec<String>>;

struct Diary(Rc<Notes>);

impl Actor for Diary {
    type Context = Context<Diary>;
}

impl Handler<Note> for Diary {
    type Result = usize;

    fn handle(&mut self, Note(text): Note, context: &mut Context<Diary>) -> usize {
        log::info!("the diary takes {text:.20}");
        assert!(text != "poison", "the diary is poisoned");
        if text == "wake" {
            context.run_later(Duration::from_millis(12), |diary, _| diary.0.borrow_mut().push("timer".into()));
        }
        self.0.borrow_mut().push(text);
        self.0.borrow().len()
    }
}

fn with_diary(net: Net, _: usize) -> Builder {
    Node::builder().offer(Offer::new("diary", Diary(net.state()).start()).takes::<Note>())
}

async fn note(net: &Net, from: usize, to: usize, text: &str) -> Result<usize, chinwag::CallError> {
    net.node(from).recipient(&net.addr(to), "diary", Note::NAME).send(Note(text.into())).await
}

/// One node, and no fault: the cheapest day.
fn quiet(swarm: Swarm) -> Swarm {
    swarm.nodes(1).kinds([])
}

#[test]
fn a_panic_on_a_node_fails_the_test_with_its_time_its_cause_and_a_page() {
    let report = report_of(|| {
        Simulation::test(
            3..5,
            |cluster| cluster.build_nodes(with_diary),
            async |net| {
                net.advance(7 * SECOND - net.now()).await;
                let _ = note(&net, 0, 1, "poison").await;
                net.advance(SECOND).await;
            },
        );
    });
    let name = "testing::a_panic_on_a_node_fails_the_test_with_its_time_its_cause_and_a_page";
    assert_says(&report, &["seed 3 fails at 7.002 s", "on node 1, the diary is poisoned", "testing.rs:"]);
    assert_says(&report, &["7.000 s  node 0   sends diary.note to node 1: \"poison\""]);
    assert_says(&report, &["7.002 s  node 1   INFO [simulation::testing] the diary takes poison"]);
    assert_says(&report, &[&format!("CHINWAG_SEEDS=3 cargo test -p chinwag-cli -- --exact {name}")]);
    let page = report.lines().map(str::trim).find(|line| line.ends_with(".html")).unwrap();
    assert!(std::fs::read_to_string(page).unwrap().contains(name));
}

#[test]
fn a_report_calls_an_unnamed_actor_by_its_type() {
    let test = async |net: Net| {
        for text in ["first", "second"] {
            let diary = net.node(1).address_of::<Note>(Diary(net.state()).start()).await.unwrap();
            let written = serde_json::to_string(&diary).unwrap();
            diary.through(net.node(0)).send(Note(text.into())).await.unwrap();
            assert!(text == "first", "{written}");
        }
    };
    let report = report_of(|| Simulation::test(0..1, |cluster| cluster, test));
    assert_says(&report, &["sends Diary#1.tell to node 1: \"first\"", "gets Diary#2.tell", "\"Diary#2\""]);
    assert!(!report.contains("\"@"), "{report}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_panic_at_a_start_fails_the_test() {
    let test = |describe: fn(Simulation) -> Simulation| report_of(|| Simulation::test(0..1, describe, async |_| {}));
    assert_says(&test(|cluster| cluster.on_node_start(async |_, _| panic!("no start"))), &["no start"]);
    assert_says(&test(|cluster| cluster.build_nodes(|_, _| Node::builder().group(""))), &["node 0 cannot start"]);
    let registry = |cluster: Simulation| cluster.on_node_start(async |_, _| drop(actix::System::current()));
    assert_says(&test(registry), &["a simulation has no System"]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_expected_panic_passes_has_to_happen_and_excuses_no_other() {
    let test = |text: &str, expected: &str| {
        let describe = |cluster: Simulation| cluster.build_nodes(with_diary).expect_panic(expected);
        Simulation::test(0..1, describe, async |net| assert!(note(&net, 0, 1, text).await.is_ok() || text == "poison"));
    };
    test("poison", "poisoned");
    assert_says(&report_of(|| test("water", "poisoned")), &["in none of 1", "a panic that says \"poisoned\""]);
    assert_says(&report_of(|| test("poison", "drowned")), &["the diary is poisoned"]);
    let own = || Simulation::test(0..1, |cluster| cluster.expect_panic("own"), async |_| panic!("own"));
    assert_says(&report_of(own), &["has ended the test itself"]);
}

struct Stuck;

impl Part for Stuck {
    async fn catch_up(&self, progress: &Progress) {
        progress.waits_for("the moon");
        pending().await
    }
}

#[test]
fn a_deadlock_ends_at_the_time_limit_and_the_report_says_what_waits() {
    let report = report_of(|| {
        Simulation::test(
            0..1,
            |cluster| cluster.time_limit(5 * SECOND),
            async |net| {
                net.pause(0);
                net.node(1).add_part("tide", Stuck).await.unwrap();
                net.advance(3 * SECOND - net.now()).await;
                net.node(1).ready().await.unwrap();
            },
        );
    });
    assert_says(
        &report,
        &["the limit of 5.000 s", "the test began at", "last ran at 3.000 s", "node 0 is paused", "the moon"],
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_never_becomes_ready_and_a_loop_that_never_sleeps_fail_the_test() {
    let stuck =
        |cluster: Simulation| cluster.time_limit(SECOND).build_nodes(|_, _| Node::builder().part("tide", |_| Stuck));
    assert_says(&report_of(|| Simulation::test(0..1, |cluster| stuck(cluster.nodes(1)), async |_| {})), &["the moon"]);
    let spin = async |_| loop {
        tokio::task::yield_now().await;
    };
    // the loop is reported after a million turns
    assert_says(&report_of(|| Simulation::test(0..1, |cluster| cluster.nodes(1), spin)), &["has to sleep"]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn shrinking_keeps_the_panic_that_was_found() {
    let bug = async |net: Net, _| assert!(net.node(2).is_stopping(), "the real bug");
    // each halving of the events takes a run
    let events = sized(1, usize::MAX);
    let describe = |swarm| quiet(swarm).nodes(3).action("read", bug).adjust(move |day| day.events.truncate(events));
    let report = report_of(|| Swarm::test(0..1, describe));
    assert!(report.contains("Shrunk to 3 nodes") && !report.contains("there is no node"), "{report}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_swarm_names_its_failing_seed_although_the_harness_captures_the_output() {
    let name = "testing::shrinking_keeps_the_panic_that_was_found";
    let mut test = std::process::Command::new(std::env::current_exe().unwrap());
    let output = test.args(["--exact", name]).env_remove("CHINWAG_LONG").output().unwrap();
    let line = format!("{name}: shrinking seed 0, which fails the check \"nothing panics\"\n");
    assert_says(&String::from_utf8_lossy(&output.stderr), &[&line]);
    assert!(!String::from_utf8_lossy(&output.stdout).contains(&line));
}

#[test]
fn a_builder_can_ask_for_the_life_of_its_node() {
    let build = |net: Net, node| Node::builder().tag("life", net.life(node).to_string());
    Simulation::test(
        0..1,
        |cluster| cluster.nodes(1).build_nodes(build),
        async |net| {
            assert!(net.roll([0], Duration::ZERO, Duration::ZERO).await);
            assert_eq!(net.node(0).tags().get::<String>("life"), Ok(Some("1".to_owned())));
        },
    );
}

#[test]
fn a_run_that_differs_from_its_repetition_fails_with_the_first_difference() {
    for fails in [false, true] {
        let runs = AtomicU32::new(0);
        let report = report_of(|| {
            Simulation::test(
                0..1,
                |cluster| cluster.build_nodes(with_diary),
                async |net| {
                    let run = runs.fetch_add(1, Ordering::Relaxed);
                    note(&net, 0, 1, &format!("{}{run}", "long ".repeat(99))).await.unwrap();
                    assert!(!fails, "on purpose");
                },
            );
        });
        assert_says(&report, &["seed 0 does not replay", "long 1\"", "`tokio::select!`", "watch"]);
        assert_eq!(report.contains("on purpose"), fails, "{report}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_seed_decides_the_order_of_what_is_due_at_one_instant_unless_the_run_is_not_shuffled() {
    let orders = |is_shuffled| {
        let orders = Mutex::new(BTreeSet::new());
        let describe = |cluster: Simulation| cluster.nodes(3).shuffle(is_shuffled).build_nodes(with_diary);
        let seeds = if is_shuffled { 12 } else { sized(2, 12) };
        Simulation::test(0..seeds, describe, async |net| {
            for from in [1, 2] {
                note(&net, from, 0, "a link").await.unwrap();
            }
            note(&net, 0, 0, "wake").await.unwrap();
            net.advance(Duration::from_millis(10)).await;
            net.state::<Notes>().take();
            let _ = tokio::join!(note(&net, 1, 0, "one"), note(&net, 2, 0, "two"));
            orders.lock().unwrap().insert(net.state::<Notes>().take());
        });
        orders.into_inner().unwrap()
    };
    let firsts = BTreeSet::from_iter(orders(true).into_iter().map(|order| order[0].clone()));
    assert_eq!(Vec::from_iter(firsts), ["one", "timer", "two"]);
    assert!(orders(false).iter().all(|order| order[0] == "timer"));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_builder_gives_a_simulated_node_its_groups_settings_limits_parts_and_disk() {
    struct Warm(NodeHandle);
    impl Part for Warm {
        async fn catch_up(&self, _: &Progress) {
            tokio::time::sleep(3 * SECOND).await;
            self.0.tags().set("warm", true).await.unwrap();
        }
    }
    let build = |net: Net, index: usize| {
        let (mut settings, mut limits) = (Settings::default(), Limits::default());
        (settings.calls_in_flight, limits.written) = (77, 100_000);
        let builder = with_diary(net, index).settings(settings).limits(limits).group("shop").part("warm", Warm);
        let builder = builder.tag("shelf", index as u32).port(1).join("127.0.0.1:1");
        if index == 0 { builder.data_dir("never written") } else { builder }
    };
    Simulation::test(
        0..1,
        |cluster| cluster.build_nodes(build),
        async |net| {
            let node = net.node(1);
            assert_eq!((node.tags().get("warm"), node.tags().get("shelf")), (Ok(Some(true)), Ok(Some(1))));
            assert_eq!(node.status().load().await.unwrap()["calls"].most, 77);
            assert_eq!(node.group("shop").actor_for::<Note>("diary").providers().await.unwrap().len(), 2);
            assert!(note(&net, 1, 0, &"x".repeat(200_000)).await.unwrap_err().message.contains("at most 100000"));
            for index in 0..2 {
                net.node(index).tags().set("kept", true).await.unwrap();
            }
            assert!(net.roll(0..2, Duration::ZERO, Duration::ZERO).await);
            assert_eq!([0, 1].map(|index| net.node(index).tags().get("kept").unwrap()), [Some(true), None]);
            assert!(note(&net, 0, 1, "after the restart").await.is_ok());
        },
    );
}

#[test]
fn a_recording_has_each_typed_message_with_its_content_its_arrival_and_its_result() {
    let cluster = Simulation::realistic(1).tracing(Tracing::Recording).build_nodes(with_diary);
    let recording = cluster.run(async |net| {
        let (diary, topic) =
            (net.node(0).group(GROUP).actor_for::<Note>("diary"), |node| net.node(node).group(GROUP).topic("news"));
        let _subscription = topic(1).messages().await.unwrap();
        net.lag(1, 0, 300 * SECOND / 1_000);
        note(&net, 0, 1, "called").await.unwrap();
        net.advance(2 * SECOND).await;
        for text in ["told", "told again"] {
            diary.on(&net.addr(1)).tell(Note(text.into())).await.unwrap();
        }
        diary.spread(Note("spread".into())).await.unwrap();
        topic(0).publish("published".to_owned()).await.unwrap();
        net.advance(2 * SECOND).await;
        net.cut(0, 1);
        note(&net, 0, 1, "lost").await.unwrap_err();
        net.written().await
    });
    let recording: Value = serde_json::from_str(&recording.unwrap()).unwrap();
    let find = |text: &str| {
        recording["messages"].as_array().unwrap().iter().find(|message| message[8] == format!("{text:?}")).unwrap()
    };
    let shown = |text| [2, 5, 7, 9].map(|field| find(text)[field].as_str().unwrap());
    assert_eq!(shown("called"), ["local.diary.note", "arrived", "answered", r#"{"Ok":1}"#]);
    let [sent, arrived, returned] = [3, 4, 6].map(|field| find("called")[field].as_u64().unwrap());
    assert!(arrived - sent < 10 && returned - arrived > 300, "{}", find("called"));
    for text in ["told", "told again"] {
        assert_eq!(shown(text), ["local.diary.note (one way)", "arrived", "acknowledged", ""]);
    }
    assert_eq!(shown("spread")[..2], ["local.diary.note (rumor)", "arrived"]);
    assert_eq!(shown("published")[..2], ["topic news", "arrived"]);
    assert_eq!(shown("lost")[1..3], ["not arrived", "DeadlineExceeded"]);
}

/// Whether the state of a run is wrong.
type IsBroken = Cell<bool>;

async fn is_whole(net: Net) -> Result<(), String> {
    if net.state::<IsBroken>().get() { Err("it is broken".into()) } else { Ok(()) }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_wrong_state_that_lasts_a_second_long_after_the_last_event_is_found_shrunk_and_saved() {
    let describe = |swarm: Swarm| {
        let slow = async |net: Net, _| {
            net.advance(20 * SECOND).await;
            net.state::<IsBroken>().set(true);
            net.advance(SECOND).await;
            net.state::<IsBroken>().set(false);
        };
        // a check that takes long delays no later run
        quiet(swarm).action("slow", slow).always("whole", async |net: Net| {
            let found = is_whole(net.clone()).await;
            net.advance(3 * SECOND).await;
            found
        })
    };
    let report = report_of(|| Swarm::test(0..1, describe));
    assert_says(&report, &["whole: it is broken", "Shrunk to 1 node and 1 event", "act slow 0"]);
    let saved = report.split("CHINWAG_SCENARIO=").nth(1).unwrap().split(" cargo").next().unwrap();
    let saved: Scenario = serde_json::from_str(&std::fs::read_to_string(saved.trim_matches('\'')).unwrap()).unwrap();
    assert_eq!(describe(Swarm::realistic()).replay(&saved, false).unwrap().violations[0].check, "whole");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_action_or_a_check_that_never_ends_is_reported() {
    let test = |describe: fn(Swarm) -> Swarm| {
        report_of(|| Swarm::test(0..1, |swarm| describe(quiet(swarm).time_limit(SECOND))))
    };
    assert_says(
        &test(|swarm| swarm.action("wait", |_, _| pending())),
        &["nothing waits for ever", "the action \"wait\" on node 0"],
    );
    assert_says(&test(|swarm| swarm.check("wait", |_| pending())), &["nothing waits for ever", "the check \"wait\""]);
    assert_says(&test(|swarm| swarm.always("wait", |_| pending())), &["nothing waits for ever", "the check \"wait\""]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn actions_wait_for_the_start_of_each_life_or_for_its_time() {
    type Started = RefCell<BTreeSet<(usize, u32)>>;
    let describe = |swarm: Swarm| {
        let start = async |net: Net, index| {
            net.advance(4 * SECOND).await;
            net.state::<Started>().borrow_mut().insert((index, net.life(index)));
        };
        swarm.nodes(2).kinds([Kind::Rolls]).on_node_start(start).action("use", async |net, node| {
            assert!(net.state::<Started>().borrow().contains(&(node, net.life(node))), "too early");
            net.state::<Cell<u32>>().update(|latest| latest.max(net.life(node)));
        })
    };
    let restarted = async |net: Net| net.state::<Cell<u32>>().get() > 0;
    Swarm::test(0..2, |swarm| describe(swarm).sometimes("an action follows a restart", restarted));
    // each halving of the events takes a run
    let events = sized(1, usize::MAX);
    let hurried = |swarm| {
        quiet(describe(swarm)).start_time(Duration::ZERO).adjust(move |day| {
            day.events.truncate(events);
            day.events[0].at = 0;
        })
    };
    assert_says(&report_of(|| Swarm::test(0..1, hurried)), &["too early"]);
}

#[test]
fn a_swarm_fails_if_something_never_happens_or_it_cannot_run() {
    let never = || Swarm::test(0..2, |swarm| quiet(swarm).sometimes("pigs fly", async |_| false));
    assert_says(&report_of(never), &["in none of 2", "pigs fly"]);
    let twice = |swarm: Swarm| swarm.action("pay", async |_, _| {}).action("pay", async |_, _| {});
    assert_says(&report_of(|| Swarm::test(0..1, twice)), &["have the name \"pay\""]);
    assert_says(&report_of(|| Swarm::test(0..0, quiet)), &["has no seed"]);
    assert_says(&report_of(|| Swarm::test(0..1, |_| Swarm::realistic())), &["the swarm that it was given"]);
    assert_says(&report_of(|| Swarm::test(0..1, |swarm| swarm.with(Kind::Lies))), &["the kind lies"]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_application_with_a_slow_start_endless_work_and_true_gaps_passes() {
    struct Slow;
    impl Part for Slow {
        async fn catch_up(&self, _: &Progress) {
            tokio::time::sleep(12 * SECOND).await;
        }
    }
    let pause = sized(SECOND, SECOND / 2);
    let retained = sized(2, 4);
    let one_split = r#"[{"at": 1000, "do": "partition", "sides": [[0]]}, {"at": 20000, "do": "heal"}]"#;
    let script = sized(Some(one_split), None);
    Swarm::test(0..sized(1, 4), |swarm| {
        let chatter = move |net: Net, index| async move {
            loop {
                let _ = net.node(index).group(GROUP).actor_for::<Note>("diary").gossip(Note("news".into())).await;
                net.advance(pause).await;
            }
        };
        let swarm = swarm.nodes(3).kinds([Kind::Splits]).adjust(move |day| {
            day.retained = Some(retained);
            if let Some(events) = script {
                day.events = serde_json::from_str(events).unwrap();
            }
        });
        swarm.build_nodes(|net, index| with_diary(net, index).part("slow", |_| Slow)).on_node_start(chatter)
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn days_have_the_limits_of_the_application_and_the_faults_and_sizes_that_it_asks_for() {
    let days = |swarm: Swarm| Vec::from_iter((0..200).map(|seed| swarm.scenario(seed)));
    for swarm in [Swarm::new(), Swarm::realistic()] {
        assert!(days(swarm).iter().all(|day| day.retained.is_none() && day.max_members.is_none() && day.shuffle));
    }
    assert!(days(Swarm::realistic().with(Kind::Retention)).iter().any(|day| day.retained.is_some()));
    let sizes = |swarm| BTreeSet::from_iter(days(swarm).iter().map(|day| day.nodes));
    assert_eq!(sizes(Swarm::new()).last(), Some(&6));
    assert_eq!(sizes(Swarm::realistic()), [3, 4, 5].into());
    assert_eq!(sizes(Swarm::realistic().min_nodes(7)), [7].into());
    let large = sizes(Swarm::realistic().nodes(100));
    assert!(large.len() > 20 && large.last() == Some(&100), "{large:?}");
    let has = |is_meant: fn(&Action) -> bool| {
        days(Swarm::realistic()).iter().any(|day| day.events.iter().any(|event| is_meant(&event.what)))
    };
    assert!(has(|what| matches!(what, Action::Lag { .. })) && has(|what| matches!(what, Action::Sever { .. })));
    assert!(has(|what| matches!(what, Action::Loss { .. })));
}
