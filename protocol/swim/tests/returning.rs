//! Tests of restarts, removals and returns.

use super::*;
use crate::form::sized;

#[test]
fn a_late_verdict_does_not_remove_a_node_that_has_returned() {
    let mut node = SwimNode::among(1..=5);
    node.tell(Input::Update(says(3, 3, 1, Claim::Alive)));
    node.tell(Input::Update(says(4, 3, 0, Claim::Dead)));
    assert_eq!((node.status(3), node.events.len()), (Some(Status::Alive), 0));
    node.tell(Input::Update(says(4, 3, 1, Claim::Dead)));
    assert_eq!(node.status(3), Some(Status::Failed));
}

#[test]
fn a_restart_within_the_restart_time_is_not_a_failure() {
    let mut node = SwimNode::among(1..=1);
    node.run(seconds(1), |_| Outcome::Refused);
    assert_eq!(node.status(1), Some(Status::Suspect));
    let again = Statement { cluster: node.swim.cluster(), ..Statement::of(Incarnation::of_life(LIFE + 1)) };
    let outputs = node.run(seconds(5), |_| Outcome::Answered(again));
    assert!(!node.events.iter().any(|event| matches!(event, MemberEvent::Failed { .. })));
    assert!(node.events.contains(&MemberEvent::Rejoined { peer: 1, incarnation: again.incarnation }));
    assert_eq!(welcomes(&outputs), 1, "the new process knows nobody");
}

/// Counts the probes that tell their peers that they are members.
fn welcomes(outputs: &[Output<u32>]) -> usize {
    outputs.iter().filter(|output| matches!(output, Output::Probe { welcome: true, .. })).count()
}

#[test]
fn every_member_welcomes_a_restarted_member_until_it_answers() {
    let again = Incarnation::of_life(LIFE + 1);
    let mut node = SwimNode::among(1..=3);
    // another member reports the restart, so it is not urgent
    let said = Update { peer: 1, incarnation: again, claim: Claim::Alive, by: 2 };
    assert_eq!(welcomes(&node.tell(Input::Update(said))), 0);
    let cluster = node.swim.cluster();
    let answer = |lives: bool| {
        move |peer: u32| match (peer, lives) {
            (1, true) => Outcome::Answered(Statement { cluster, ..Statement::of(again) }),
            (1, false) => Outcome::Lost,
            _ => well(peer),
        }
    };
    assert!(welcomes(&node.run(seconds(2), answer(false))) > 1, "what is lost is said again");
    assert_eq!(welcomes(&node.run(seconds(10), answer(true))), 1);
    assert_eq!(welcomes(&node.run(seconds(10), answer(true))), 0);
    // this node notices the restart first, so it probes at once
    let later = Statement::of(Incarnation::of_life(LIFE + 2));
    assert_eq!(welcomes(&node.tell(Input::Heard { peer: 1, stated: later })), 1);
    // a peer that was never heard from has not restarted
    let mut node = SwimNode::among(1..=3);
    node.tell(Input::Add(9));
    assert_eq!(welcomes(&node.tell(Input::Heard { peer: 9, stated: later })), 0);
}

#[test]
fn a_failed_member_that_is_put_again_is_welcomed_in_its_next_life() {
    let mut node = SwimNode::among(1..=3);
    node.tell(Input::Update(says(2, 1, 0, Claim::Dead)));
    node.tell(Input::Add(1));
    assert_eq!(node.status(1), Some(Status::Pending));
    let again = Statement::of(Incarnation::of_life(LIFE + 1));
    assert_eq!(welcomes(&node.tell(Input::Heard { peer: 1, stated: again })), 1);
}

#[test]
fn a_member_that_has_left_is_welcomed_in_its_next_life() {
    let mut node = SwimNode::among(1..=3);
    let outputs = node.tell(Input::Update(says(1, 1, 0, Claim::Left)));
    let Some(Output::Probe { token, peer: 1, .. }) = outputs.first() else { panic!("not asked: {outputs:?}") };
    node.tell(Input::Outcome { token: *token, outcome: Outcome::Left(Statement::of(at(0))) });
    assert_eq!(node.status(1), Some(Status::Left));
    let again = Statement::of(Incarnation::of_life(LIFE + 1));
    assert_eq!(welcomes(&node.tell(Input::Heard { peer: 1, stated: again })), 1);
}

#[test]
fn a_member_that_denies_a_farewell_is_asked_about_one_of_a_later_life_that_came_meanwhile() {
    let mut node = SwimNode::among(1..=3);
    let again = Incarnation::of_life(LIFE + 1);
    let asked = |outputs: &[Output<u32>]| {
        outputs.iter().find_map(|output| match output {
            Output::Probe { token, peer: 1, about: Some(about), .. } => Some((*token, about.incarnation)),
            _ => None,
        })
    };
    let (first, about) = asked(&node.tell(Input::Update(says(2, 1, 0, Claim::Left)))).unwrap();
    assert_eq!(about, at(0));
    let later = Update { peer: 1, incarnation: again, claim: Claim::Left, by: 3 };
    assert_eq!(asked(&node.tell(Input::Update(later))), None, "one request at a time");
    let (second, about) = asked(&node.tell(Input::Outcome { token: first, outcome: well(1) })).unwrap();
    assert_eq!(about, again);
    node.tell(Input::Outcome { token: second, outcome: Outcome::Refused });
    assert_eq!(node.status(1), Some(Status::Left));
}

#[test]
fn a_member_that_was_restarted_with_an_earlier_clock_and_knows_nobody_is_welcomed() {
    let mut node = SwimNode::among(1..=3);
    let mut restarted = SwimNode::new(SwimConfig::default());
    restarted.swim = Swim::new(1, LIFE - 50, SwimConfig::default()).unwrap();
    restarted.tell(Input::Start);
    let answer = |stated: Statement| {
        move |peer: u32| match peer {
            1 => Outcome::Answered(stated),
            _ => well(peer),
        }
    };
    assert!(welcomes(&node.run(seconds(20), answer(restarted.swim.statement()))) > 0);
    // it knows another member now, which tells it that its clock is behind
    restarted.tell(Input::Know(2, at(0)));
    let joined = Statement { cluster: node.swim.cluster(), ..restarted.swim.statement() };
    node.run(seconds(20), answer(joined));
    assert_eq!(welcomes(&node.run(seconds(20), answer(joined))), 0);
}

#[test]
fn a_member_that_left_is_asked_itself_about_a_life_that_only_it_can_state() {
    let mut node = SwimNode::among(1..=3);
    let outputs = node.tell(Input::Update(says(1, 1, 0, Claim::Left)));
    let Some(Output::Probe { token, peer: 1, .. }) = outputs.first() else { panic!("not asked: {outputs:?}") };
    node.tell(Input::Outcome { token: *token, outcome: Outcome::Left(Statement::of(at(0))) });
    node.run(seconds(10), well);
    let again = Incarnation::of_life(LIFE + 3_600_000 + 60_000);
    let claim = |claim| Update { peer: 1, incarnation: again, claim, by: 2 };
    let asks = |outputs: &[Output<u32>]| outputs.iter().any(|output| matches!(output, Output::Probe { peer: 1, .. }));
    assert!(!asks(&node.tell(Input::Update(claim(Claim::Dead)))));
    let outputs = node.tell(Input::Update(claim(Claim::Alive)));
    assert!(asks(&outputs) && node.status(1) == Some(Status::Left), "others could claim anything");
    for output in outputs {
        if let Output::Probe { token, .. } = output {
            node.tell(Input::Outcome { token, outcome: Outcome::Answered(Statement::of(again)) });
        }
    }
    assert_eq!(node.status(1), Some(Status::Alive));
}

#[test]
fn a_member_that_is_known_from_others_is_asked_once_what_it_says_of_itself() {
    let inquiries = |outputs: &[Output<u32>]| {
        outputs.iter().filter(|output| matches!(output, Output::Probe { peer: 9, inquire: true, .. })).count()
    };
    let mut node = SwimNode::among(1..=2);
    node.tell(Input::Update(says(1, 9, 0, Claim::Alive)));
    assert!(inquiries(&node.run(seconds(10), without(&[9]))) > 1, "what is lost is asked again");
    node.tell(Input::Update(says(9, 9, 5, Claim::Alive)));
    let answer = |peer: u32| if peer == 9 { Outcome::Answered(Statement::of(at(5))) } else { well(peer) };
    assert_eq!(inquiries(&node.run(seconds(60), answer)), 1);
}

#[test]
fn a_restarted_member_that_is_about_to_join_is_welcomed_again_once_it_has_joined() {
    let again = Incarnation::of_life(LIFE + 1);
    let mut node = SwimNode::among(1..=3);
    let id = node.swim.cluster();
    let stated = |cluster| Statement { cluster, ..Statement::of(again) };
    assert_eq!(node.swim.relate(&Statement { cluster: id, ..Statement::of(at(0)) }, false), Relation::Member);
    node.tell(Input::Update(Update { peer: 1, incarnation: again, claim: Claim::Alive, by: 2 }));
    let answer = |cluster| {
        move |peer: u32| match peer {
            1 => Outcome::Answered(stated(cluster)),
            _ => well(peer),
        }
    };
    // it rejects a welcome while it tries its seeds, and its answer states no cluster
    assert!(welcomes(&node.run(seconds(10), answer(None))) > 1);
    assert_eq!(welcomes(&node.run(seconds(10), answer(id))), 1);
    assert_eq!(welcomes(&node.run(seconds(10), answer(id))), 0);
}

#[test]
fn a_life_too_far_ahead_is_rejected() {
    let mut node = SwimNode::among(1..=3);
    let hour = 3_600_000;
    node.now = seconds(10);
    let claim = |life, claim| Update { peer: 3, incarnation: Incarnation::of_life(life), claim, by: 4 };
    node.tell(Input::Update(claim(LIFE + hour + 10_001, Claim::Dead)));
    node.tell(Input::Update(claim(1 << 53, Claim::Left)));
    assert_eq!((node.status(3), node.events.len()), (Some(Status::Alive), 0));
    let stated = Statement::of(Incarnation::of_life(1 << 53));
    node.tell(Input::Heard { peer: 3, stated });
    node.tell(Input::Update(Update { peer: ME, incarnation: stated.incarnation, claim: Claim::Alive, by: 4 }));
    assert_eq!(node.swim.incarnation(), at(0));
    node.tell(Input::Update(claim(LIFE + hour + 10_000, Claim::Dead)));
    assert_eq!(node.status(3), Some(Status::Failed));
}

#[test]
fn a_node_whose_clock_is_years_behind_believes_two_peers_that_agree_and_no_single_one() {
    let years = 100_000_000_000;
    for (right, believes) in [(2..=3, true), (2..=2, false)] {
        // the clock of the first peer is as far behind
        let mut node = SwimNode::among([1]);
        (2..=3).for_each(|peer| drop(node.tell(Input::Add(peer))));
        let later = Outcome::Answered(Statement::of(Incarnation::of_life(LIFE + years)));
        node.run(seconds(60), |peer| if right.contains(&peer) { later } else { well(peer) });
        assert_eq!(node.swim.life_limits(node.now).claimed > LIFE + years, believes);
        assert_eq!(node.status(2) == Some(Status::Alive), believes);
    }
}

#[test]
fn a_node_asks_further_members_if_its_peers_disagree_on_the_time() {
    let right = Incarnation::of_life(LIFE + 100_000_000_000);
    let answer = |peer| if peer == 1 { well(peer) } else { Outcome::Answered(Statement::of(right)) };
    let mut node = SwimNode::among([1, 2]);
    node.run(seconds(20), answer);
    assert!(node.swim.life_limits(node.now).claimed < right.life);
    node.tell(Input::Update(Update { peer: 3, incarnation: right, claim: Claim::Alive, by: 2 }));
    node.run(seconds(60), answer);
    assert_eq!([2, 3].map(|peer| node.swim.incarnation_of(&peer)), [Some(right); 2]);
}

#[test]
fn another_life_at_this_address_is_reported_and_contradicted_a_few_times() {
    let mut node = SwimNode::among(1..=3);
    let other = |life| Update { peer: ME, incarnation: Incarnation::of_life(life), claim: Claim::Alive, by: 2 };
    node.tell(Input::Told(other(LIFE + 50)));
    assert_eq!(node.swim.incarnation(), Incarnation::of_life(LIFE + 51), "an earlier start, perhaps");
    node.tell(Input::Told(other(LIFE + 60)));
    assert_eq!(node.swim.incarnation(), Incarnation::of_life(LIFE + 61));
    node.tell(Input::Told(other(LIFE + 70)));
    let latest = Incarnation::of_life(LIFE + 90 * 60_000);
    assert_eq!(node.swim.incarnation(), latest, "no race of two processes");
    node.tell(Input::Told(other(latest.life + 1)));
    assert_eq!(node.swim.incarnation(), latest, "no member believes that claim");
    let taken = |life| MemberEvent::AddressTaken { incarnation: Incarnation::of_life(life) };
    assert_eq!(node.events, [taken(LIFE + 50), taken(LIFE + 60), taken(LIFE + 70)]);
}

#[test]
fn a_peer_that_an_operator_removed_stays_removed_until_it_is_added() {
    let mut node = SwimNode::among(1..=5);
    node.tell(Input::Remove(3));
    node.tell(Input::Update(says(3, 3, 7, Claim::Alive)));
    node.tell(Input::Told(says(3, 3, 8, Claim::Alive)));
    node.tell(Input::Heard { peer: 3, stated: Statement::of(at(9)) });
    node.told_view(4, &[says(4, 3, 9, Claim::Alive)]);
    node.tell(Input::Update(says(4, 3, 9, Claim::Dead)));
    let outputs = node.run(seconds(100), well);
    assert!(!outputs.iter().any(|output| matches!(output, Output::Probe { peer: 3, .. })));
    assert_eq!((node.status(3), node.events.len()), (Some(Status::Expelled), 0));
    node.tell(Input::Add(3));
    assert_eq!(node.status(3), Some(Status::Pending));
    node.run(seconds(20), well);
    assert_eq!(node.events, [MemberEvent::Joined { peer: 3, incarnation: at(0) }]);
}

#[test]
fn a_peer_that_a_verdict_removed_is_probed_forever_and_readmitted() {
    let mut node = SwimNode::among(1..=5);
    node.tell(Input::Update(says(4, 3, 0, Claim::Dead)));
    node.events.clear();
    let outputs = node.run(seconds(sized(10_000, 100_000)), without(&[3]));
    let tries = outputs.iter().filter(|output| matches!(output, Output::Probe { peer: 3, .. })).count();
    assert!(sized(1_900..=2_000, 19_000..=20_000).contains(&tries), "{tries}");
    // The peer answers, and does not know that it was removed.
    let outputs = node.run(seconds(10), well);
    let verdict = says(ME, 3, 0, Claim::Dead);
    let told = |output: &Output<u32>| matches!(output, Output::Tell { peer: 3, update, .. } if *update == verdict);
    assert!(outputs.iter().any(told), "that is how it learns");
    assert_eq!(node.status(3), Some(Status::Failed), "it has not contradicted yet");
    let news = says(3, 3, 1, Claim::Alive);
    let outputs = node.told_view(3, &[news]);
    assert_eq!(broadcasts(&outputs), [news], "the others are told");
    assert_eq!(node.events, [MemberEvent::Rejoined { peer: 3, incarnation: at(1) }]);
    // Or the peer has restarted meanwhile.
    node.tell(Input::Update(says(4, 3, 1, Claim::Dead)));
    node.events.clear();
    let incarnation = Incarnation::of_life(LIFE + 1);
    let outputs = node.tell(Input::Heard { peer: 3, stated: Statement::of(incarnation) });
    assert_eq!(node.events, [MemberEvent::Rejoined { peer: 3, incarnation }]);
    assert_eq!(broadcasts(&outputs).len(), 1);
}

#[test]
fn a_node_refutes_suspicion_and_removal_of_itself_once() {
    let mut node = SwimNode::among(1..=5);
    let outputs = node.tell(Input::Update(says(3, ME, 0, Claim::Suspect)));
    assert_eq!(broadcasts(&outputs), [says(ME, ME, 1, Claim::Alive)]);
    assert_eq!(node.swim.health(), 1);
    assert!(node.tell(Input::Update(says(4, ME, 0, Claim::Suspect))).is_empty(), "answered already");
    let outputs = node.tell(Input::Told(says(4, ME, 1, Claim::Dead)));
    assert_eq!(broadcasts(&outputs), [says(ME, ME, 2, Claim::Alive)]);
    assert!(matches!(outputs[..], [_, Output::Tell { peer: 4, .. }]), "asks to be taken back");
    // An earlier life of this address had a later clock.
    let incarnation = Incarnation { life: LIFE + 50, turn: 3 };
    node.tell(Input::Update(Update { peer: ME, incarnation, claim: Claim::Dead, by: 4 }));
    assert_eq!(node.swim.incarnation(), Incarnation::of_life(LIFE + 51));
}

#[test]
fn leaving_is_not_a_failure_and_stops_the_node() {
    let mut node = SwimNode::among(1..=5);
    let outputs = node.tell(Input::Update(says(3, 3, 0, Claim::Left)));
    let Some(Output::Probe { token, peer: 3, .. }) = outputs.first() else { panic!("not asked: {outputs:?}") };
    node.tell(Input::Outcome { token: *token, outcome: Outcome::Left(Statement::of(at(0))) });
    node.tell(Input::Update(says(4, 3, 0, Claim::Dead)));
    assert_eq!(node.events, [MemberEvent::Left { peer: 3, incarnation: at(0) }]);
    let outputs = node.run(seconds(60), well);
    assert!(!outputs.iter().any(|output| matches!(output, Output::Probe { peer: 3, .. })), "not tried");
    node.tell(Input::Update(says(3, 3, 1, Claim::Alive)));
    assert_eq!(node.events[1..], [MemberEvent::Joined { peer: 3, incarnation: at(1) }]);

    assert_eq!(node.tell(Input::Leave), [Output::Broadcast(says(ME, ME, 0, Claim::Left))]);
    assert!(node.tell(Input::Update(says(3, ME, 0, Claim::Suspect))).is_empty());
    assert!(node.run(seconds(60), well).is_empty());
    let outputs = node.tell(Input::Start);
    assert_eq!(broadcasts(&outputs), [says(ME, ME, 1, Claim::Alive)]);
}

#[test]
fn a_restart_is_a_new_incarnation_and_ends_the_suspicion() {
    let mut node = SwimNode::among(1..=5);
    node.tell(Input::Update(says(4, 3, 5, Claim::Suspect)));
    let incarnation = Incarnation::of_life(LIFE + 1);
    node.tell(Input::Update(Update { peer: 3, incarnation, claim: Claim::Alive, by: 3 }));
    node.tell(Input::Update(says(4, 3, 9, Claim::Dead)));
    assert_eq!(node.status(3), Some(Status::Alive));
    assert_eq!(
        node.events,
        [MemberEvent::Suspected { peer: 3, incarnation: at(5), by: 4 }, MemberEvent::Rejoined { peer: 3, incarnation }]
    );
}

#[test]
fn removed_peers_are_bounded_and_those_of_operators_are_kept_longest() {
    let mut node = SwimNode::new(SwimConfig { remembered: 3, ..SwimConfig::default() });
    node.tell(Input::Remove(1));
    for (peer, claim) in [(2, Claim::Dead), (3, Claim::Left), (4, Claim::Dead), (5, Claim::Dead)] {
        node.now += seconds(1);
        node.tell(Input::Update(says(9, peer, 0, claim)));
    }
    let kept: Vec<_> = node.swim.peers().map(|(peer, ..)| peer).collect();
    assert_eq!(kept, [1, 4, 5]);
}

#[test]
fn a_node_that_nobody_reaches_refutes_its_removal_only_after_a_probe() {
    let mut node = SwimNode::among(1..=3);
    assert!(node.swim.note_reached(node.now).is_empty());
    node.run(seconds(10), well);
    assert_eq!(broadcasts(&node.tell(Input::Update(says(2, ME, 0, Claim::Dead)))), []);
    node.run(seconds(10), well);
    assert_eq!(node.swim.incarnation(), at(0));
    assert!(node.swim.is_out_of_reach(node.now));

    assert_eq!(broadcasts(&node.swim.note_reached(node.now)), [says(ME, ME, 1, Claim::Alive)]);
    assert!(!node.swim.is_out_of_reach(node.now));
}

#[test]
fn a_seed_that_has_left_is_joined_again_only_after_it_has_rejoined() {
    let mut node = SwimNode::among(1..=2);
    let _ = node.swim.force_leave(node.now, 1);
    assert_eq!(node.swim.seed_standing(&1, &Statement::of(at(0))), SeedStanding::Settled);
    assert_eq!(node.swim.seed_standing(&1, &Statement::of(at(1))), SeedStanding::Apart);
}
