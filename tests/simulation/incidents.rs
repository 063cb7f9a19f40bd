//! A cluster of realistic nodes recovers from its bad days, at a cost that grows no faster than the news.

use std::time::Duration;

use chinwag_simulation::{
    GROUP, Simulation,
    membership::{Drill, Incident, Recovery},
};

use crate::{seeds::until_together, support::form::sized};

fn recovery(incident: Incident, nodes: usize, seconds: f64) -> Recovery {
    checked(&Drill::new(incident, nodes), seconds)
}

/// Runs a drill, and checks what holds in each.
fn checked(drill: &Drill, seconds: f64) -> Recovery {
    let (incident, mut recovery) = (drill.incident, drill.run().unwrap());
    recovery.curve.clear();
    assert!(recovery.seconds.is_some_and(|took| took <= seconds), "{incident}: {recovery:?}");
    assert_eq!((recovery.false_removals, recovery.incomplete_rumors), (0, 0), "{incident}: {recovery:?}");
    assert!(recovery.rumors > 0, "{incident}");
    recovery
}

/// Checks that a node among twice as many pays at most for twice as much news.
fn grows_with_the_news(incident: Incident, seconds: f64) {
    let small = recovery(incident, 18, seconds);
    let large = recovery(incident, 36, seconds);
    assert!(large.requests_per_node <= 2.0 * small.requests_per_node, "{small:?}, {large:?}");
    assert!(large.bytes_per_node <= 2.5 * small.bytes_per_node, "{small:?}, {large:?}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn all_start_at_once() {
    grows_with_the_news(Incident::Start, 10.0);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn half_vanish_at_random() {
    grows_with_the_news(Incident::Half, 20.0);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn half_vanish_as_one_stretch() {
    grows_with_the_news(Incident::Stretch, 20.0);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_third_is_cut_off() {
    grows_with_the_news(Incident::Partition, 15.0);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_loses_most_messages_has_no_other_removed() {
    recovery(Incident::Loss, sized(5, 18), 15.0);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restart_does_not_slow_the_median_rumor() {
    let Recovery { rumor_ms, rumor_at_rest_ms, .. } = recovery(Incident::Churn, sized(5, 18), 10.0);
    assert!(rumor_ms.unwrap() <= 2.0 * rumor_at_rest_ms.unwrap(), "{rumor_ms:?}, {rumor_at_rest_ms:?}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_cluster_that_begins_formed_recovers_and_has_no_start() {
    let mut drill = Drill::new(Incident::Start, 6);
    drill.formed = true;
    assert!(drill.run().is_err());
    for incident in [Incident::Half, Incident::Partition, Incident::Churn] {
        drill.incident = incident;
        checked(&drill, 20.0);
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn ten_times_the_deaths_take_at_most_three_times_the_rumors() {
    let rumors = |nodes: usize, deaths: usize| {
        let running =
            Simulation::new(1).nodes(nodes).with_membership().acquainted().without_scripts().run(async |net| {
                net.advance(Duration::from_secs(3)).await;
                // every rumor of accusations has this text
                net.watch("10.0.0.", 0);
                let (before, living) = (net.counts(), Vec::from_iter(deaths..nodes));
                (0..deaths).for_each(|node| net.vanish(node));
                until_together(&net, GROUP, &living, Duration::from_secs(12)).await;
                net.counts().since(before).payloads as f64 / living.len() as f64
            });
        running.unwrap()
    };
    for (nodes, deaths) in [(56, 2), (120, 5)].into_iter().take(sized(1, 2)) {
        let (few, many) = (rumors(nodes, deaths), rumors(nodes, 10 * deaths));
        assert!(few >= 1.0 && many <= 3.0 * few, "{nodes} nodes: {few} and {many}");
    }
}
