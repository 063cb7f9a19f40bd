//! The days of applications: storms, the kinds that a test asks for or leaves out, and what a report shows of them.

use std::{cell::RefCell, collections::BTreeSet, sync::Mutex, time::Duration};

use chinwag::{Call, Gid};
use chinwag_simulation::{
    Net, Swarm,
    kinds::Kind,
    scenario::{Action, Damage, Scenario, ScenarioEvent, Target},
};

use crate::{support::form::sized, testing::report_of};

/// Returns the days that a test would run.
fn days(describe: impl Fn(Swarm) -> Swarm + Sync) -> Vec<Scenario> {
    let days = Mutex::new(Vec::new());
    Swarm::test(0..1, |swarm| {
        let swarm = describe(swarm);
        *days.lock().unwrap() = (0..100).map(|seed| swarm.scenario(seed)).collect();
        swarm.nodes(1).min_nodes(1).adjust(|day| day.events.clear())
    });
    days.into_inner().unwrap()
}

fn mentions(days: &[Scenario], word: &str) -> bool {
    days.iter().any(|day| day.to_json().contains(&format!("{word:?}")))
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn with_adds_a_kind_and_without_takes_it_out_of_all_days() {
    let usual = days(|swarm| swarm);
    let added = [
        (Kind::Clocks, "rate"),
        (Kind::Slow, "slow"),
        (Kind::Secrets, "rotate"),
        (Kind::Arrivals, "arrive"),
        (Kind::Joins, "arrive"),
        (Kind::Departures, "depart"),
    ];
    for (kind, word) in added {
        assert!(!mentions(&usual, word) && mentions(&days(|swarm| swarm.with(kind)), word), "{kind}");
    }
    for (kind, word) in [(Kind::Restarts, "restart"), (Kind::Disks, "stop"), (Kind::Silent, "vanish")] {
        assert!(mentions(&days(|swarm| swarm.kinds([]).with(kind)), word), "{kind}");
    }
    let removed: [(Kind, &[&str]); 6] = [
        (Kind::Restarts, &["crash", "vanish", "restart", "roll", "drain"]),
        (Kind::Splits, &["partition", "isolate", "pause"]),
        (Kind::Cuts, &["cut", "sever"]),
        (Kind::Lags, &["lag"]),
        (Kind::Silent, &["vanish"]),
        (Kind::Storms, &["strike"]),
    ];
    for (kind, words) in removed {
        let without = days(|swarm| swarm.without(kind));
        assert!(words.iter().all(|word| mentions(&usual, word) && !mentions(&without, word)), "{kind}");
    }
    assert!(!mentions(&days(|swarm| swarm.min_nodes(5).with(Kind::Departures)), "depart"));
}

fn with_action(swarm: Swarm) -> Swarm {
    swarm.action("idle", async |_, _| {})
}

#[test]
fn bouts_have_actions_in_a_long_partition_of_three_sides_and_at_a_break_of_all_links() {
    let days = days(with_action);
    let mut bouts = Vec::new();
    for day in &days {
        day.check().unwrap();
        // the events after the last check are the day itself
        bouts.extend(day.events.rsplit(|event| event.what == Action::Check {}).skip(1));
    }
    let mut late_in_partitions = 0;
    let mut at_breaks = 0;
    for bout in bouts {
        let (actions, faults): (Vec<_>, Vec<_>) =
            bout.iter().partition(|event| matches!(event.what, Action::Act { .. }));
        let onset = faults[0].at;
        let acts_within = |from, to| u32::from(actions.iter().any(|action| (from..to).contains(&action.at)));
        assert!(actions[0].at < onset, "{bout:?}");
        match &faults[0].what {
            Action::Partition { sides } if sides.len() == 2 => {
                late_in_partitions += acts_within(onset + 10_000, faults[1].at)
            }
            Action::Disconnect { .. } => at_breaks += acts_within(onset - 100, onset),
            _ => {}
        }
    }
    assert!(late_in_partitions >= 10 && at_breaks >= 10, "{late_in_partitions} and {at_breaks}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn bouts_have_only_the_kinds_of_the_test() {
    let gentle = days(|swarm| with_action(swarm).without(Kind::Restarts).without(Kind::Splits));
    assert!(mentions(&gentle, "check"));
    for word in ["crash", "vanish", "restart", "roll", "partition", "pause", "disconnect"] {
        assert!(!mentions(&gentle, word), "{word}");
    }
    assert!(!mentions(&days(|swarm| with_action(swarm).kinds([Kind::Losses])), "check"));
}

/// Gives three nodes these events, a second apart.
fn scripted(swarm: Swarm, events: Vec<Action>) -> Swarm {
    swarm.nodes(3).kinds([]).adjust(move |day| {
        day.seeds = vec![0];
        day.events =
            (1..).zip(events.clone()).map(|(second, what)| ScenarioEvent { at: 1_000 * second, what }).collect();
    })
}

#[test]
fn a_node_starts_when_it_arrives_and_never_after_it_has_departed() {
    type Starts = RefCell<Vec<(usize, u32, bool)>>;
    Swarm::test(0..1, |swarm| {
        let restart = |node| Action::Restart { node };
        scripted(swarm, vec![restart(2), Action::Arrive { node: 2 }, Action::Depart { node: 1 }, restart(1)])
            .on_node_start(async |net, node| {
                net.state::<Starts>().borrow_mut().push((node, net.life(node), net.now() > Duration::from_secs(3)));
            })
            .check("each has started once", async |net| {
                let starts = BTreeSet::from_iter(net.state::<Starts>().borrow().clone());
                assert_eq!(starts, [(0, 0, false), (1, 0, false), (2, 0, true)].into());
                assert!(!net.lives(1));
                Ok(())
            })
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn strikes_find_the_busiest_node_and_the_one_that_answers_and_the_report_names_them() {
    let beat = async |net: Net, node| {
        if node != 1 {
            return;
        }
        loop {
            let _ = net.node(1).call_on(&net.addr(2), Call::new(Gid::local(), "record", "hear", Vec::new())).await;
            net.advance(Duration::from_millis(sized(150, 50))).await;
        }
    };
    for (target, node) in [(Target::Busiest, 1), (Target::Answerer, 2)] {
        let report = report_of(|| {
            Swarm::test(0..1, |swarm| {
                scripted(swarm.min_nodes(3), vec![Action::Strike { target, damage: Damage::Crash, lasts: 10 }])
                    .start_time(Duration::ZERO)
                    .on_node_start(beat)
                    .on_node_start(move |net, started| async move { assert!(started != node || net.life(node) == 0) })
            });
        });
        let (events, _) = report.split_once("ends like this").unwrap();
        assert!(events.contains(&format!("crash {node}")) && events.contains(&format!("restart {node}")), "{report}");
    }
}
