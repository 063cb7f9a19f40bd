//! A member that is away for longer than rumors are retained reports what it has missed, although their origin stays quiet.

use std::time::Duration;

use chinwag::{Remote, Settings};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};

use crate::{
    sink::{Note, failures},
    support::form::sized,
};

const SECOND: Duration = Duration::from_secs(1);

/// The only node with a disk.
const ABSENT: usize = 3;

fn retention() -> Duration {
    sized(30 * SECOND, Settings::default().retained_age)
}

fn outage() -> Duration {
    retention().mul_f64(1.5)
}

/// Runs a test on four nodes.
fn on_nodes(test: impl AsyncFnOnce(&Net)) {
    let mut settings = Settings::default();
    settings.retained_age = retention();
    let simulation = Simulation::realistic(1)
        .nodes(4)
        .settings(settings)
        .with_membership()
        .disk(Disk::new(ABSENT, Latency::Constant(2)));
    let run = simulation.run(async |net| {
        net.advance(5 * SECOND).await;
        test(&net).await;
    });
    run.unwrap();
}

/// Waits until absent members are removed, and then starts some rumors.
async fn send(net: &Net, origin: usize, count: usize) {
    net.advance(20 * SECOND).await;
    let group = net.node(origin).group(net.group());
    for number in 0..count {
        drop(group.gossip().send((Note(number, Vec::new()),), &Remote::new("sink", "note")).await.unwrap());
    }
    net.advance(SECOND).await;
}

/// Returns how many rumors each running node has reported as missed, half a minute from now.
async fn gaps(net: &Net) -> Vec<u64> {
    net.advance(30 * SECOND).await;
    let mut gaps = Vec::new();
    for node in (0..net.len()).filter(|node| net.lives(*node)) {
        gaps.push(failures(&net.node(node), "rumor", "gap").await);
    }
    gaps
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_returns_reports_the_last_rumors_of_a_quiet_or_ended_origin_once() {
    let absences: [[fn(&Net); 2]; 3] = [
        [|net| net.sleep(ABSENT), |net| net.resume(ABSENT)],
        [|net| net.stop(ABSENT), |net| net.restart(ABSENT)],
        [|net| net.partition([[ABSENT]]), Net::heal],
    ];
    for (way, [leave, come_back]) in absences.into_iter().enumerate() {
        on_nodes(async |net| {
            send(net, 0, 1).await;
            leave(net);
            send(net, 0, 3).await;
            send(net, 2, 2).await;
            net.vanish(2);
            net.advance(outage()).await;
            come_back(net);
            assert_eq!(gaps(net).await, [0, 0, 5], "way {way}");
            send(net, 0, 1).await;
            assert_eq!(gaps(net).await, [0, 0, 5], "way {way}");
            net.restart(ABSENT);
            assert_eq!(gaps(net).await, [0, 0, 0], "way {way}");
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn all_members_report_the_rumor_of_an_origin_that_was_cut_off() {
    on_nodes(async |net| {
        net.partition([[2]]);
        send(net, 2, 1).await;
        net.advance(outage()).await;
        net.heal();
        assert_eq!(gaps(net).await, [1, 1, 0, 1]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rumor_after_a_long_pause_shows_that_the_one_before_it_is_lost() {
    on_nodes(async |net| {
        net.partition([[ABSENT]]);
        send(net, 0, 1).await;
        net.advance(outage()).await;
        send(net, 0, 1).await;
        net.heal();
        assert_eq!(gaps(net).await, [0, 0, 0, 1]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn positions_outlast_a_rolling_restart_and_are_no_gap_for_newcomers() {
    on_nodes(async |net| {
        net.sleep(ABSENT);
        send(net, 0, 2).await;
        net.advance(outage()).await;
        for node in 0..ABSENT {
            net.restart(node);
            net.advance(10 * SECOND).await;
        }
        net.resume(ABSENT);
        assert_eq!(gaps(net).await, [0, 0, 0, 2]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_is_added_again_has_missed_nothing_of_the_time_between() {
    for restarts_while_out in [false, true] {
        on_nodes(async |net| {
            let town = net.node(0).group(net.group());
            send(net, 0, 2).await;
            drop(town.groups().rem(GROUP, net.addr(ABSENT).sid().as_str()).await.unwrap());
            send(net, 0, 3).await;
            if restarts_while_out {
                net.restart(ABSENT);
            }
            net.advance(outage()).await;
            drop(town.groups().add(GROUP, net.addr(ABSENT)).await.unwrap());
            net.advance(sized(1, 2) * outage()).await;
            send(net, 0, 1).await;
            assert_eq!(gaps(net).await, [0; 4]);
            net.restart(ABSENT);
            assert_eq!(gaps(net).await, [0; 4]);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_gap_leaves_out_the_writes_of_values_and_counts_a_rumor_among_them() {
    let absences: [[fn(&Net); 2]; 2] =
        [[|net| net.stop(ABSENT), |net| net.restart(ABSENT)], [|net| net.partition([[ABSENT]]), Net::heal]];
    for (way, [leave, come_back]) in absences.into_iter().enumerate() {
        for (earlier, rumors) in [(0, 0), (1, 0), (1, 1), (0, 2)] {
            on_nodes(async |net| {
                let map = |node| net.node(node).group(net.group()).map::<u32, u32>("flags");
                let write = async |keys: std::ops::Range<u32>| {
                    for key in keys {
                        map(0).set(key, key).await.unwrap();
                        net.advance(SECOND / 10).await;
                    }
                };
                write(0..earlier).await;
                leave(net);
                net.advance(20 * SECOND).await;
                write(earlier..5).await;
                send(net, 0, rumors).await;
                write(5..10).await;
                net.advance(outage()).await;
                come_back(net);
                net.advance(10 * SECOND).await;
                // a push that the partition has held up arrives, and finds no actor
                let reported = gaps(net).await[ABSENT] + failures(&net.node(ABSENT), "rumor", "missing").await;
                assert_eq!(reported, rumors as u64, "way {way}, after {earlier} writes");
                assert_eq!(map(ABSENT).get(9_u32), Ok(Some(9)));
            });
        }
    }
}
