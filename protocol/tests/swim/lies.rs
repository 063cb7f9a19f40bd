//! What a member that lies can do to the membership of others, and how long it lasts. Each test sends claims in the name of other
//! nodes, as any member can.

use std::time::Duration;

use crate::swim_world::{Network, World};
use chinwag_protocol::swim::{Claim, Incarnation, Input, MemberEvent, Status, SwimConfig, Update};

use crate::form::sized;

const NODES: u32 = 10;
const VICTIM: u32 = 7;
const LIAR: u32 = 3;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn milliseconds(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// A group that has been together for a while.
fn world() -> World {
    let mut world = World::new(NODES, 0, SwimConfig::default(), Network::default(), 1);
    world.run(seconds(20));
    world.events.clear();
    world
}

/// Tells all nodes, the victim included, a claim about the victim.
fn tell_all(world: &mut World, incarnation: Incarnation, claim: Claim) {
    for peer in (0..NODES).filter(|peer| *peer != LIAR) {
        world.input(peer, Input::Told(Update { peer: VICTIM, incarnation, claim, by: LIAR }));
    }
}

fn is_everywhere(world: &World) -> bool {
    (0..NODES).filter(|peer| *peer != VICTIM).all(|peer| world.swim(peer).status(&VICTIM) == Some(Status::Alive))
}

/// Returns after how long all nodes consider the victim alive.
fn time_to_return(world: &mut World) -> Duration {
    let since = world.now;
    while !is_everywhere(world) {
        assert!(world.now < since + seconds(30), "the victim does not return");
        world.run(milliseconds(5));
    }
    world.now - since
}

#[test]
fn a_node_refutes_claims_about_any_life_and_turn_also_after_a_restart() {
    const HOUR: u64 = 3_600_000;
    let mut world = world();
    let mut slowest = Duration::ZERO;
    for round in 0..200 {
        let now = world.now.as_millis() as u64;
        let known = world.swim(VICTIM).incarnation();
        for (life, turn) in [
            (u64::MAX, u32::MAX),
            (1 << 48, 0),
            (now + HOUR - 100, u32::MAX),
            (now + HOUR - 100, 0),
            (now + HOUR - 100, 900),
            (known.life, u32::MAX),
            (known.life, known.turn + 900),
        ] {
            let claim = if round % 2 == 0 { Claim::Dead } else { Claim::Alive };
            tell_all(&mut world, Incarnation { life, turn }, claim);
        }
        slowest = slowest.max(time_to_return(&mut world));
        world.run(milliseconds(700));
    }
    assert!(slowest <= seconds(2), "{slowest:?}");
    assert!(is_everywhere(&world));
    world.kill(VICTIM);
    world.run(seconds(20));
    assert_eq!(world.swim(1).status(&VICTIM), Some(Status::Failed));
    world.restart(VICTIM, 1);
    assert!(time_to_return(&mut world) <= seconds(5));
    world.run(seconds(30));
    assert_eq!(world.agreement().map(|view| view.len()), Some(NODES as usize));
}

#[test]
fn a_farewell_that_a_living_node_has_not_said_only_makes_others_ask_it() {
    let mut world = world();
    for _ in 0..20 {
        let incarnation = world.swim(VICTIM).incarnation();
        tell_all(&mut world, incarnation, Claim::Left);
        world.run(milliseconds(300));
        let later = Incarnation::of_life(incarnation.life + 5_000);
        tell_all(&mut world, later, Claim::Left);
        world.run(milliseconds(300));
    }
    world.run(seconds(10));
    let removed = |event: &MemberEvent<u32>| matches!(event, MemberEvent::Left { .. } | MemberEvent::Failed { .. });
    assert!(!world.events.iter().any(|(_, _, event)| removed(event)), "{:?}", world.events);
    assert_eq!(world.agreement().map(|view| view.len()), Some(NODES as usize));
}

#[test]
fn a_farewell_is_believed_at_once_if_the_node_confirms_it_or_is_gone() {
    for is_gone in [false, true] {
        let mut world = world();
        let since = world.now;
        world.input(VICTIM, Input::Leave);
        if is_gone {
            // The first peers have the farewell.
            world.run(milliseconds(1));
            world.kill(VICTIM);
        }
        world.run(seconds(2));
        let left: Vec<Duration> = world
            .events
            .iter()
            .filter(|(_, _, event)| matches!(event, MemberEvent::Left { peer: VICTIM, .. }))
            .map(|(at, ..)| *at - since)
            .collect();
        assert_eq!(left.len(), NODES as usize - 1, "{:?}", world.events);
        assert!(left.iter().all(|time| *time <= milliseconds(500)), "{left:?}");
        assert_eq!(world.removals(VICTIM, since).len(), 0);
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn made_up_members_are_bounded_and_disappear() {
    for refuses in [true, false] {
        let mut world = world();
        world.nowhere_refuses = refuses;
        let most = 512 + 4 * NODES as usize;
        for first in (1_000..sized(5_000, 51_000)).step_by(2_000) {
            for peer in first..first + 2_000 {
                let incarnation = Incarnation::of_life(5);
                let update = Update { peer, incarnation, claim: Claim::Alive, by: LIAR };
                world.input(1, Input::Update(update));
            }
            let (reported, accepted) = world.swim(1).reported();
            assert!(reported <= accepted && accepted <= most, "{reported} of {accepted}");
            world.run(milliseconds(10));
        }
        assert!(world.swim(1).size() <= most + NODES as usize + 1_024);
        world.run(seconds(120));
        assert_eq!(world.agreement().map(|view| view.len()), Some(NODES as usize), "refuses: {refuses}");
        assert_eq!(world.false_removals(), []);
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn three_nodes_remove_hundreds_of_made_up_members_that_stay_silent() {
    for count in [250, 50, 640] {
        let mut world = World::new(3, 0, SwimConfig::default(), Network::default(), 1);
        world.nowhere_refuses = false;
        world.run(seconds(20));
        for peer in 1_000..1_000 + count {
            let update = Update { peer, incarnation: Incarnation::of_life(5), claim: Claim::Alive, by: 2 };
            (0..3).for_each(|node| world.input(node, Input::Update(update)));
        }
        let since = world.now;
        while world.agreement().is_none_or(|view| view.len() > 3) && world.now < since + seconds(900) {
            world.run(seconds(1));
        }
        assert!(world.now <= since + seconds(120), "{count} took {:?}", world.now - since);
        assert_eq!(world.false_removals(), []);
    }
}
