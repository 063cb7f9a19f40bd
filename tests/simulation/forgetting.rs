//! Members that are gone stay gone, and a node forgets them and deleted groups without breaking a promise.

use std::time::Duration;

use chinwag::Value;
use chinwag_actors::settings::Settings;
use chinwag_protocol::{bounds::Bounded, identity::Gid, swim::Status};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation, Skew};

use crate::{
    aging::{Comparison, Cost, age},
    support::form::sized,
    whole_group::{CREW, call, command, set, sid, until_view, view},
};

const EXPIRY: Duration = Duration::from_mins(5);
const MINUTE: Duration = Duration::from_mins(1);

/// The most that a job costs while the servers still remember workers that are gone, however many have come before these.
const DEAREST_JOB: Cost = Cost { requests: 30, bytes: 24_000, writes: 18, written_bytes: 16_000 };

fn forgetful(simulation: Simulation) -> Simulation {
    let mut settings = Settings::default();
    settings.membership.detection.forget_after = EXPIRY;
    simulation.settings(settings).with_membership()
}

fn with_disk(simulation: Simulation, node: usize) -> Simulation {
    simulation.disk(Disk::new(node, Latency::Constant(1)))
}

async fn status(net: &Net, viewer: usize, member: usize) -> Option<Status> {
    let list = net.node(viewer).membership().list().await.unwrap();
    list.into_values().find(|entry| entry.node.is_same_node(&net.addr(member))).map(|entry| entry.status)
}

async fn held(net: &Net, node: usize, name: &str) -> f64 {
    let load = net.node(node).status().get("load").await.unwrap();
    load.get(name).unwrap().get("held").unwrap().as_f64().unwrap()
}

async fn join(net: &Net, node: usize, seed: usize, groups: &[&str]) {
    net.join(node, &[seed], &Vec::from_iter(groups.iter().map(|gid| gid.parse().unwrap())));
    assert!(net.until_ready(node, MINUTE).await);
}

/// Makes enough deletions for the earlier ones to become dormant.
async fn run_jobs(net: &Net) {
    for job in 0..40 {
        for (method, argument) in [("put", set(net, &[0, 1])), ("del", Value::Undefined)] {
            net.node(0).call(Gid::all(), "groups", method, vec![format!("job{job}").into(), argument]).await.unwrap();
        }
    }
}

fn assert_at_most_twice(comparison: &Comparison) {
    let mut figures = comparison.new.figures().into_iter().zip(comparison.aged.figures());
    assert!(
        figures.all(|(new, aged)| aged <= 2 * new),
        "{}: {:?} has become {:?}",
        comparison.work,
        comparison.new,
        comparison.aged
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_aged_cluster_costs_at_most_twice_what_a_new_one_does() {
    for workers in sized(vec![10], vec![30, 120]) {
        let aging = age(workers, 4 * workers);
        for comparison in aging.everyday.iter().chain(&aging.lasting) {
            assert_at_most_twice(comparison);
        }
        let dearest = aging.dearest_job.aged;
        assert!(dearest.figures().iter().zip(DEAREST_JOB.figures()).all(|(cost, most)| *cost <= most), "{dearest:?}");
    }
}

#[test]
fn a_record_keeps_its_status_and_age_over_restarts_with_a_wrong_clock() {
    let test = with_disk(forgetful(Simulation::realistic(1).nodes(3).seeds([0])), 0).run(async |net| {
        net.vanish(1);
        net.stop(2);
        net.advance(3 * MINUTE).await;
        for days in [10, 20] {
            net.stop(0);
            assert!(net.until(MINUTE, |net| !net.lives(0)).await);
            let mut clock = Skew::none(0);
            clock.offset = days * 86_400_000;
            net.set_clock(clock).unwrap();
            net.restart(0);
            assert!(net.until_ready(0, MINUTE).await);
            assert_eq!(view(&net, 0, GROUP).await, Some(vec![0]));
            assert_eq!(
                [status(&net, 0, 1).await, status(&net, 0, 2).await],
                [Some(Status::Failed), Some(Status::Left)]
            );
        }
        net.advance(3 * MINUTE).await;
        assert_eq!([status(&net, 0, 1).await, status(&net, 0, 2).await], [None, None]);
    });
    test.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_was_cut_off_before_its_restart_is_ready_with_all_members() {
    let test = with_disk(Simulation::realistic(1).nodes(12).seeds([1]), 0).run(async |net| {
        net.partition([[0]]);
        net.advance(3 * MINUTE).await;
        assert_eq!(view(&net, 0, GROUP).await, Some(vec![0]));
        net.crash(0);
        net.heal();
        net.restart(0);
        assert!(net.until_ready(0, MINUTE).await);
        assert_eq!(view(&net, 0, GROUP).await, Some(Vec::from_iter(0..12)));
    });
    test.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_partition_that_outlasts_the_expiry_heals_without_a_seed() {
    for restarts in [false, true] {
        let test = (0..4).fold(forgetful(Simulation::new(1).nodes(4)), with_disk).run(async |net| {
            net.advance(MINUTE).await;
            net.partition([[0, 1]]);
            net.advance(2 * EXPIRY).await;
            for node in (0..4).filter(|_| restarts) {
                net.restart(node);
            }
            net.advance(MINUTE).await;
            assert_eq!([status(&net, 0, 2).await, status(&net, 2, 0).await], [None, None]);
            net.heal();
            for node in 0..4 {
                until_view(&net, node, GROUP, &[0, 1, 2, 3]).await;
            }
        });
        test.unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_forgotten_member_returns_to_its_declared_groups_unless_a_put_has_left_it_out() {
    let test = forgetful(Simulation::realistic(1).nodes(3).seeds([0])).run(async |net| {
        join(&net, 1, 0, &[GROUP, CREW]).await;
        join(&net, 2, 0, &[GROUP, CREW]).await;
        net.partition([[2]]);
        net.advance(2 * EXPIRY).await;
        command(&net, 1, "put", set(&net, &[0, 1])).await;
        net.heal();
        net.advance(MINUTE).await;
        for node in 0..3 {
            assert_eq!(view(&net, node, GROUP).await, Some(vec![0, 1, 2]));
            assert_eq!(view(&net, node, CREW).await, Some(vec![0, 1]));
        }
    });
    test.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_dormant_deletion_reaches_a_member_after_all_others_have_restarted_without_disks() {
    for is_declared in [false, true] {
        let test = Simulation::realistic(1).nodes(3).seeds([0, 1]).run(async |net| {
            if is_declared {
                join(&net, 2, 0, &[CREW]).await;
            } else {
                call(&net, 0, "all", "put", set(&net, &[0, 1, 2])).await;
            }
            net.partition([[2]]);
            until_view(&net, 0, "all", &[0, 1]).await;
            call(&net, 0, "all", "del", Value::Undefined).await;
            // a node without a view of the group gets the deletion from a comparison
            net.advance(MINUTE).await;
            run_jobs(&net).await;
            join(&net, 0, 1, &[]).await;
            join(&net, 1, 0, &[]).await;
            net.heal();
            net.advance(MINUTE).await;
            for node in 0..3 {
                assert_eq!(view(&net, node, CREW).await, None, "node {node}, declared: {is_declared}");
            }
        });
        test.unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_seed_holds_a_declared_group_while_a_member_can_return() {
    let test = forgetful(Simulation::realistic(1).nodes(3).seeds([0])).run(async |net| {
        join(&net, 2, 0, &[CREW]).await;
        net.stop(2);
        net.advance(MINUTE).await;
        assert_eq!(view(&net, 0, CREW).await, None);
        join(&net, 2, 1, &[CREW]).await;
        until_view(&net, 0, CREW, &[2]).await;
        let rosters = held(&net, 0, "rosters").await;
        net.crash(2);
        until_view(&net, 0, CREW, &[]).await;
        net.advance(EXPIRY + MINUTE).await;
        assert_eq!(view(&net, 0, CREW).await, None);
        assert_eq!(held(&net, 0, "rosters").await, rosters - 1.0);
    });
    test.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn edits_wait_within_a_bound_and_only_for_members_that_can_return() {
    let test = forgetful(Simulation::realistic(1).nodes(3).seeds([0])).run(async |net| {
        net.stop(2);
        until_view(&net, 0, "all", &[0, 1]).await;
        call(&net, 0, "all", "put", set(&net, &[0])).await;
        assert_eq!(held(&net, 0, "membership.missedEdits").await, 0.0);
        net.crash(1);
        until_view(&net, 0, "all", &[0]).await;
        for job in 0..12 {
            let config =
                Value::Object([("gid", format!("job{job}")), ("note", "x".repeat(4 << 20))].into_iter().collect());
            net.node(0).call(Gid::all(), "groups", "put", vec![config, set(&net, &[0])]).await.unwrap();
        }
        assert_eq!(held(&net, 0, "membership.missedEdits").await, 7.0);
        net.advance(EXPIRY + MINUTE).await;
        assert_eq!(held(&net, 0, "membership.missedEditBytes").await, 0.0);
    });
    test.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_was_removed_from_all_leaves_its_groups_while_it_hangs() {
    let test = with_disk(Simulation::realistic(1).nodes(4), 0).run(async |net| {
        net.node(0).call(Gid::all(), "groups", "rem", vec!["all".into(), sid(&net, 3)]).await.unwrap();
        net.advance(MINUTE).await;
        net.restart(0);
        assert!(net.until_ready(0, MINUTE).await);
        net.pause(3);
        until_view(&net, 0, GROUP, &[0, 1, 2]).await;
        net.resume(3);
        until_view(&net, 0, GROUP, &[0, 1, 2, 3]).await;
        assert_eq!(view(&net, 0, "all").await, Some(vec![0, 1, 2]));
        assert_eq!(status(&net, 0, 3).await, Some(Status::Expelled));
    });
    test.unwrap();
}

#[test]
fn a_node_counts_its_overflows_and_the_steps_of_its_clock() {
    let mut settings = Settings::default();
    settings.bounds = [(Bounded::Origins, 2)].into_iter().collect();
    settings.retained_rumors = 1;
    let test = Simulation::new(1).nodes(5).settings(settings).run(async |net| {
        let counts = async |node| {
            let load = net.node(node).status().load().await.unwrap();
            let counts = load.into_iter().filter(|(name, _)| name.starts_with("overflows.") || name == "clockSteps");
            Vec::from_iter(counts.map(|(name, fill)| format!("{name} {}", fill.held)))
        };
        net.partition([[4]]);
        for origin in [4, 0, 1, 2, 3] {
            net.tell(origin, &format!("from {origin}"));
            net.advance(Duration::from_secs(1)).await;
        }
        assert_eq!(counts(0).await, [""; 0], "it is ordinary to drop a stream that has run");
        // the first rumor lies below the floor of the others
        net.heal();
        net.jump_clock(1, 5_000).unwrap();
        net.advance(Duration::from_secs(3)).await;
        let all = futures_util::future::join_all((0..4).map(counts)).await;
        assert!(all.iter().flatten().any(|count| count.starts_with("overflows.origins")), "{all:?}");
        assert_eq!(all.iter().position(|counts| counts.contains(&"clockSteps 1".to_owned())), Some(1), "{all:?}");
    });
    test.unwrap();
}
