//! The incidents of `chinwag simulate --incident`, among the machines alone. Ten thousand of these fit in memory.

use std::time::Duration;

use chinwag_protocol::swim::{MemberEvent, SwimConfig};
use rand::seq::SliceRandom as _;

use super::world::{Network, World};

pub(crate) const INCIDENTS: [&str; 6] = ["start", "half", "stretch", "partition", "loss", "churn"];

const STEP: Duration = Duration::from_millis(100);
const MINUTE: Duration = Duration::from_mins(1);

/// How a cluster has recovered.
#[derive(Debug)]
pub(crate) struct Recovery {
    /// The time until each living node lists exactly the living, unless that is over a minute.
    pub time: Option<Duration>,
    pub false_removals: usize,
    /// The pieces of news that were broadcast, for each affected node.
    pub news: f64,
}

/// Lets an incident happen to `n` nodes. `progress` gets the virtual time.
pub(crate) fn go_through(incident: &str, n: u32, seed: u64, mut progress: impl FnMut(Duration)) -> Recovery {
    // as the calm gossip of real nodes is, whose probes carry hashes once a second
    let [latency, jitter, pause, tick] = [1, 4, 100, 1_000].map(Duration::from_millis);
    let (config, network) = (SwimConfig::default(), Network { loss: 0.0, latency, jitter, pause, tick, fanout: 3 });
    let mut world = match incident {
        "start" => World::starting(n, config, network, seed),
        _ => World::acquainted(n, config, network, seed),
    };
    // node 0 is the seed, and stays
    let mut affected: Vec<u32> = (1..n).collect();
    if incident != "stretch" {
        affected.shuffle(world.chance());
    }
    affected.truncate(match incident {
        "start" => n,
        "half" | "stretch" => n / 2,
        "partition" => n / 3,
        _ => n.div_ceil(100),
    } as usize);
    let mut is_affected = vec![false; n as usize];
    for peer in &affected {
        is_affected[*peer as usize] = true;
    }
    let mut false_removals = 0;
    let mut run = |world: &mut World, time: Duration, is_lasting: bool| {
        for _ in 0..time.div_duration_f64(STEP).ceil() as u32 {
            world.run(STEP);
            let is_false = |(_, by, event): &&(Duration, u32, MemberEvent<u32>)| {
                let MemberEvent::Failed { peer, incarnation, .. } = *event else { return false };
                let is_apart = is_affected[peer as usize] != (incident == "partition" && is_affected[*by as usize]);
                let lives = world.is_up(peer) && world.swim(peer).incarnation().life == incarnation.life;
                lives && !((is_lasting || incident == "loss") && is_apart)
            };
            false_removals += world.events.iter().filter(is_false).count();
            world.events.clear();
            progress(world.now);
        }
    };
    if incident != "start" {
        // they come to rest
        run(&mut world, MINUTE / 3, false);
    }
    match incident {
        "half" | "stretch" => affected.iter().for_each(|peer| world.silence(*peer)),
        "partition" => {
            for peer in &affected {
                world.side(*peer, 1);
            }
            run(&mut world, MINUTE, true);
            for peer in &affected {
                world.side(*peer, 0);
            }
        }
        "loss" => {
            for peer in &affected {
                world.deafen(*peer, 0.8);
            }
            run(&mut world, MINUTE, true);
            for peer in &affected {
                world.deafen(*peer, 0.0);
            }
        }
        "churn" => {
            for victims in affected.chunks(affected.len().div_ceil(20)) {
                for peer in victims {
                    world.kill(*peer);
                }
                run(&mut world, MINUTE / 20, false);
                for peer in victims {
                    world.begin_restart(*peer, 0);
                }
            }
        }
        _ => {}
    }
    let began = world.now;
    while !is_right(&world, n) && world.now < began + MINUTE {
        run(&mut world, STEP, false);
    }
    let time = is_right(&world, n).then(|| world.now - began);
    Recovery { time, false_removals, news: world.news() as f64 / affected.len() as f64 }
}

/// Returns whether node 0 lists exactly the living, and all of them have the same view.
fn is_right(world: &World, n: u32) -> bool {
    let first = world.swim(0);
    (1..n).all(|peer| {
        let is_listed = first.status(&peer).is_some_and(|status| status.is_known());
        is_listed == world.is_up(peer) && (!is_listed || world.swim(peer).view_hash() == first.view_hash())
    })
}
