//! Tests of which members are probed, and when.

use super::*;

#[test]
fn every_member_is_probed_within_two_passes() {
    let mut node = SwimNode::among(1..=20);
    let mut last = [0; 21];
    // One of eight periods probes any member in turn.
    for period in 1..1_000 {
        for output in node.run(seconds(1), well) {
            if let Output::Probe { peer, .. } = output {
                last[peer as usize] = period;
            }
        }
        for (peer, last) in last.iter().enumerate().skip(1) {
            assert!(period - last < 320, "{peer} was last probed in {last} of {period}");
        }
    }
    assert_eq!(node.events, []);
}

#[test]
fn an_unanswered_probe_goes_through_relays_and_one_answer_is_enough() {
    let mut node = SwimNode::among(1..=9);
    let (when, timer) = node.timers[0];
    node.now = when;
    let outputs = node.tell(Input::Timer(timer));
    let Some(Output::Probe { token, peer, .. }) = outputs.iter().find(|output| matches!(output, Output::Probe { .. }))
    else {
        panic!("{outputs:?}")
    };
    // The connection is refused, so there is no need to wait for the timeout.
    let outputs = node.tell(Input::Outcome { token: *token, outcome: Outcome::Lost });
    let relays: Vec<_> = outputs
        .iter()
        .filter_map(|output| match output {
            Output::Relay { token, via, peer: target, .. } if target == peer => Some((*token, *via)),
            _ => None,
        })
        .collect();
    assert_eq!(relays.len(), 3);
    assert_eq!(outputs.iter().filter(|output| matches!(output, Output::Probe { .. })).count(), 1);
    node.tell(Input::Outcome { token: relays[0].0, outcome: Outcome::Unreachable(Statement::of(at(0))) });
    node.tell(Input::Outcome { token: relays[1].0, outcome: Outcome::Lost });
    node.tell(Input::Outcome { token: relays[2].0, outcome: Outcome::Answered(Statement::of(at(0))) });
    assert_eq!((node.status(*peer), node.swim.health()), (Some(Status::Alive), 0));
}

#[test]
fn a_peer_that_was_never_heard_from_is_unreachable_until_it_answers() {
    for outcome in [Outcome::Lost, Outcome::Refused] {
        let mut node = SwimNode::among(1..=5);
        node.tell(Input::Add(9));
        assert_eq!(node.status(9), Some(Status::Pending));
        let outputs = node.run(seconds(300), |peer| if peer == 9 { outcome } else { well(peer) });
        let asked = outputs.iter().filter(|output| matches!(output, Output::Probe { peer: 9, .. })).count();
        assert!((40..=80).contains(&asked), "about every five seconds: {asked}");
        assert_eq!(node.status(9), Some(Status::Unreachable));
        assert_eq!(node.events, [MemberEvent::Unreachable { peer: 9 }], "once");
        assert!(node.swim.since(&9).is_some_and(|since| since < seconds(4)));
        assert_eq!(broadcasts(&outputs), []);
        let outputs = node.run(seconds(10), well);
        assert_eq!(node.events[1..], [MemberEvent::Joined { peer: 9, incarnation: at(0) }]);
        assert_eq!(broadcasts(&outputs), [says(ME, 9, 0, Claim::Alive)], "what one hears is news to all");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn peers_that_were_put_are_asked_within_the_budget_and_members_share_the_work() {
    // 200 nodes are put everywhere at once, and none hears news. This determines when each begins to ask.
    let mut turns: Vec<Duration> = (0..200)
        .map(|me| {
            let mut node = SwimNode::new(SwimConfig::default());
            node.swim = Swim::new(me, LIFE, SwimConfig::default()).unwrap();
            node.tell(Input::Start);
            for peer in 0..200 {
                node.tell(Input::Add(peer));
            }
            node.tell(Input::Heard { peer: (me + 1) % 200, stated: Statement::of(at(0)) });
            while node.status((me + 2) % 200) == Some(Status::Pending) {
                node.run(Duration::from_millis(50), well);
            }
            node.now
        })
        .collect();
    turns.sort();
    assert!(turns[0] <= Duration::from_millis(1_250) && turns[199] <= seconds(8), "{turns:?}");
    assert!(turns[1] > Duration::from_millis(1_500) && turns[8] > seconds(3), "few follow the first soon: {turns:?}");

    // The first node asks all peers, also one that it knows from a request, and tells the others of them at once.
    let mut node = SwimNode::among([]);
    for peer in 1..200 {
        node.tell(Input::Add(peer));
    }
    node.tell(Input::Heard { peer: 7, stated: Statement::of(at(0)) });
    let outputs = node.run(seconds(2), well);
    let first = outputs.iter().position(|output| matches!(output, Output::Broadcast(_))).unwrap();
    assert_eq!(broadcasts(&outputs[first..first + 199]).len(), 199);

    // Their news ends the wait of another node.
    let mut node = SwimNode::among([]);
    for peer in 1..200 {
        node.tell(Input::Add(peer));
        node.tell(Input::Update(says(1, peer, 0, Claim::Alive)));
    }
    let outputs = node.run(seconds(10), well);
    assert!(outputs.iter().filter(|output| matches!(output, Output::Probe { .. })).count() <= 10, "one a period");

    // An operator puts more peers than the budget of a period.
    let mut node = SwimNode::new(SwimConfig { asks: 10, ..SwimConfig::default() });
    node.tell(Input::Start);
    for peer in 1..=100 {
        node.tell(Input::Add(peer));
    }
    for second in 0..12 {
        let outputs = node.run(seconds(1), |_| Outcome::Lost);
        let asked = outputs.iter().filter(|output| matches!(output, Output::Probe { .. })).count();
        assert!(asked <= 20, "{asked} in second {second}");
    }
    assert!((1..=100).all(|peer| node.status(peer) == Some(Status::Unreachable)));
}

#[test]
fn only_accusers_probe_unknown_accusers() {
    let probes = |outputs: &[Output<u32>]| -> Vec<u32> {
        let probe = |output: &Output<u32>| match output {
            Output::Probe { peer, .. } => Some(*peer),
            _ => None,
        };
        outputs.iter().filter_map(probe).collect()
    };
    let mut node = SwimNode::among([3]);
    for peer in 20..23 {
        node.tell(Input::Update(says(1, peer, 0, Claim::Alive)));
    }
    assert!(probes(&node.tell(Input::Update(says(20, 3, 0, Claim::Suspect)))).is_empty());
    node.swim.accuse(node.now, 3, &mut node.chance);
    assert_eq!(probes(&node.tell(Input::Answered(22))), [20], "when it accuses, too");
    assert_eq!(probes(&node.tell(Input::Update(says(21, 3, 0, Claim::Suspect)))), [21], "and from then on");
}

#[test]
fn a_node_that_hears_of_others_first_waits_a_while_for_its_own_introduction() {
    let probes =
        |outputs: Vec<Output<_>>| outputs.iter().filter(|output| matches!(output, Output::Probe { .. })).count();
    for is_introduced in [false, true] {
        let mut node = SwimNode::among([]);
        node.tell(Input::Update(says(1, 2, 0, Claim::Alive)));
        assert_eq!(probes(node.run(seconds(10), well)), 0);
        if is_introduced {
            node.tell(Input::Update(says(1, ME, 0, Claim::Alive)));
        }
        assert_eq!(probes(node.run(seconds(2), well)) > 0, is_introduced);
        assert!(probes(node.run(seconds(10), well)) > 0);
    }
}

#[test]
fn a_new_node_that_was_asked_leaves_the_asking_to_the_other_for_a_while() {
    let mut node = SwimNode::among([]);
    for peer in 1..20 {
        node.tell(Input::Add(peer));
    }
    for _ in 0..3 {
        node.swim.note_probed(node.now);
        assert_eq!(broadcasts(&node.run(seconds(1), well)), []);
    }
    assert_eq!(broadcasts(&node.run(seconds(1), well)).len(), 19);
}

#[test]
fn a_node_whose_peers_are_slow_waits_longer_for_the_news_of_another() {
    let waits = |answer| {
        let mut node = SwimNode::among([]);
        (0..20).filter(|peer| *peer != ME).for_each(|peer| drop(node.tell(Input::Add(peer))));
        node.swim.note_round_trip(Duration::from_millis(answer));
        node.swim.step().as_millis()
    };
    assert_eq!([waits(20), waits(500), waits(60_000)], [250, 4_000, 16_000]);
}

#[test]
fn a_node_states_no_view_while_it_holds_a_stream_of_newcomers() {
    let mut node = SwimNode::among(1..300);
    let mut outputs = Vec::new();
    for peer in 300..320 {
        outputs.extend(node.tell(Input::Add(peer)));
        outputs.extend(node.run(Duration::from_millis(100), well));
    }
    assert_eq!((broadcasts(&outputs).len(), node.swim.statement().view), (0, 0));
    assert_eq!(broadcasts(&node.run(seconds(6), well)).len(), 20);
    assert_eq!(node.swim.statement().view, node.swim.view_hash());
}

#[test]
fn a_node_makes_room_for_twice_as_many_reported_members_as_were_vouched_for() {
    let listed = |vouched| {
        let mut node = SwimNode::among([1]);
        node.swim.vouch_for(vouched);
        (2..2_002).for_each(|peer| drop(node.tell(Input::Update(says(1, peer, 0, Claim::Alive)))));
        node.swim.size()
    };
    assert_eq!(listed(300), listed(0) + 600);
}

#[test]
fn a_cluster_that_grows_by_news_costs_a_node_a_few_samples() {
    let mut node = SwimNode::among([1]);
    let mut probes = 0;
    for first in (2..4_002).step_by(200) {
        for peer in first..first + 200 {
            node.tell(Input::Update(says(1, peer, 0, Claim::Alive)));
        }
        probes += node.run(seconds(1), well).iter().filter(|output| matches!(output, Output::Probe { .. })).count();
    }
    assert_eq!((node.swim.size(), node.swim.turned_away()), (4_001, 0));
    assert!(probes <= 20 + 4 * 8, "{probes} probes in 20 periods");
}

#[test]
fn a_node_without_room_for_news_takes_a_sample_and_compares_at_once() {
    let mut node = SwimNode::among([1]);
    let mut outputs =
        Vec::from_iter((2..1_002).flat_map(|peer| node.tell(Input::Update(says(1, peer, 0, Claim::Alive)))));
    let (mut probes, mut comparisons) = (0, 0);
    while let Some(output) = outputs.pop() {
        comparisons += usize::from(matches!(output, Output::Sync { .. }));
        if let Output::Probe { token, peer, .. } = output {
            probes += 1;
            outputs.extend(node.tell(Input::Outcome { token, outcome: well(peer) }));
        }
    }
    assert_eq!((probes, comparisons), (8, 1));
    assert!(node.swim.turned_away() > 0 && node.swim.reported().1 > 1_000);
}

#[test]
fn of_many_farewells_a_few_are_checked_unless_one_is_denied() {
    for (outcome, asked, status) in
        [(Outcome::Refused, 3..=5, Status::Left), (well(0), 50..=50, Status::Alive)].into_iter()
    {
        let mut node = SwimNode::among(1..=60);
        let mut outputs: Vec<_> =
            (1..=50).flat_map(|peer| node.tell(Input::Update(says(peer, peer, 0, Claim::Left)))).collect();
        let mut probes = 0;
        while let Some(output) = outputs.pop() {
            if let Output::Probe { token, .. } = output {
                probes += 1;
                outputs.extend(node.tell(Input::Outcome { token, outcome }));
            }
        }
        assert!(asked.contains(&probes), "{probes} probes with {outcome:?}");
        assert!((1..=50).all(|peer| node.status(peer) == Some(status)), "{outcome:?}");
    }
}
