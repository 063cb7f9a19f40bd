//! What a node runs after a restart, if it has stored what it had seen.

use super::*;

/// When the former process started, on the clock of the stored times.
const EPOCH: i64 = 1_000_000_000;

/// The time for which the node is down.
const DOWN: i64 = 60_000_000;

fn storing(me: u32) -> GossipNode {
    node(me).noting_changes()
}

/// Ends a node whose life was 1, and starts it again a minute later.
fn restart(me: u32, mut ended: GossipNode, entered: bool) -> GossipNode {
    let seen = ended.take_changes(EPOCH);
    let remembered = Remembered { life: 1, entered, seen };
    Gossip::resume(me, 2, Arc::new(GossipConfig::default()), remembered, EPOCH + DOWN, None)
}

/// Makes a node compare with peer 0 until it lacks nothing. Returns the rumors that it runs.
fn compare(driver: &mut Driver, node: &mut GossipNode, peer: &mut GossipNode) -> Vec<Id<u32>> {
    let mut performed = Vec::new();
    let mut open = sends(&driver.tell(node, Input::Timer(Timer::Tick)));
    while let Some(sent) = open.pop() {
        let (answer, _) = driver.ask(peer, 1, sent.2.clone());
        let out = driver.answer(node, &sent, answer);
        performed.extend(out.iter().filter_map(|output| match output {
            Output::Perform { id, .. } => Some(id.clone()),
            _ => None,
        }));
        open.extend(sends(&out));
    }
    performed
}

#[test]
fn a_node_that_resumes_performs_what_it_missed_and_nothing_twice() {
    let (mut driver, mut peer, mut former) = (Driver::of(2), node(0), storing(1));
    for sequence in [1, 2, 4] {
        let pushed = Request::Push(rumor(numbered(7, 1, sequence), 9));
        driver.ask(&mut peer, 7, pushed.clone());
        assert_eq!(performs(&driver.ask(&mut former, 7, pushed).1), 1);
    }
    let own = sends(&driver.broadcast(&mut former, LARGE));
    driver.ask(&mut peer, 1, own[0].2.clone());
    let opaque = Request::Push(rumor(Id::Opaque("m".into()), 9));
    driver.ask(&mut peer, 7, opaque.clone());
    driver.ask(&mut former, 7, opaque);

    let mut node = restart(1, former, true);
    for missed in [numbered(7, 1, 3), numbered(7, 1, 5), numbered(8, 1, 1)] {
        driver.ask(&mut peer, 7, Request::Push(rumor(missed, 9)));
    }
    let mut performed = compare(&mut driver, &mut node, &mut peer);
    performed.sort();
    assert_eq!(performed, [numbered(7, 1, 3), numbered(7, 1, 5), numbered(8, 1, 1)]);
    // it holds all of them for others
    assert_eq!(node.load().retained, 8);
    assert_eq!(node.hash(driver.now), peer.hash(driver.now));
    let again = Request::Push(rumor(numbered(7, 1, 2), 1));
    assert_eq!(driver.ask(&mut node, 0, again).0, Answer::Had);
}

#[test]
fn changes_of_several_times_add_up_to_what_was_seen() {
    let (mut driver, mut former) = (Driver::of(2), storing(1));
    let mut seen = Vec::new();
    for sequence in [3, 1, 2, 7] {
        driver.ask(&mut former, 0, Request::Push(rumor(numbered(7, 1, sequence), 9)));
        assert!(former.has_changes());
        seen.extend(former.take_changes(EPOCH));
        assert!(!former.has_changes());
    }
    assert_eq!(former.take_changes(EPOCH), []);
    let remembered = Remembered { life: 1, entered: true, seen };
    let mut node: GossipNode = Gossip::resume(1, 2, Arc::new(GossipConfig::default()), remembered, EPOCH + DOWN, None);
    let mut answer =
        |sequence| performs(&driver.ask(&mut node, 0, Request::Push(rumor(numbered(7, 1, sequence), 9))).1);
    assert_eq!([1, 2, 3, 4, 7, 8].map(&mut answer), [0, 0, 0, 1, 0, 1]);
}

#[test]
fn a_clock_that_is_set_ahead_between_two_processes_loses_no_rumor_and_repeats_none() {
    let (mut driver, mut former) = (Driver::of(2), storing(1));
    let push = |id| Request::Push(rumor(id, 9));
    for id in [numbered(7, 1, 2), Id::Opaque("m".into())] {
        assert_eq!(performs(&driver.ask(&mut former, 0, push(id)).1), 1);
    }
    let remembered = Remembered { life: 1, entered: true, seen: former.take_changes(EPOCH) };
    let hour = 3_600_000_000;
    let mut node: GossipNode = Gossip::resume(1, 2, Arc::new(GossipConfig::default()), remembered, EPOCH + hour, None);
    driver.tell(&mut node, Input::Timer(Timer::Tick));
    let performed = |id| performs(&driver.ask(&mut node, 0, push(id)).1);
    assert_eq!([numbered(7, 1, 1), numbered(7, 1, 2), Id::Opaque("m".into())].map(performed), [1, 0, 0]);
}

#[test]
fn what_was_sent_before_the_first_entry_is_not_performed_after_a_restart() {
    let (mut driver, mut peer) = (Driver::of(2), node(0));
    for sequence in 1..=3 {
        driver.ask(&mut peer, 7, Request::Push(rumor(numbered(7, 1, sequence), 9)));
    }
    driver.ask(&mut peer, 7, Request::Push(rumor(Id::Opaque("m".into()), 9)));
    let mut former: GossipNode = Gossip::newcomer(1, 1, Arc::new(GossipConfig::default())).noting_changes();
    let asked = sends(&driver.tell(&mut former, Input::Enter { through: None }));
    let (answer, _) = driver.ask(&mut peer, 1, asked[0].2.clone());
    driver.answer(&mut former, &asked[0], answer);
    assert!(former.has_entered());
    // it ends before it has obtained any of them
    let mut node = restart(1, former, true);
    driver.ask(&mut peer, 7, Request::Push(rumor(numbered(7, 1, 4), 9)));
    assert_eq!(compare(&mut driver, &mut node, &mut peer), [numbered(7, 1, 4)]);
    assert_eq!(node.load().retained, 5);
}

#[test]
fn a_node_that_had_not_entered_is_a_newcomer_after_the_restart() {
    let former: GossipNode = Gossip::newcomer(1, 1, Arc::new(GossipConfig::default())).noting_changes();
    assert!(!restart(1, former, false).has_entered());
}

#[test]
fn what_the_former_process_performed_is_forgotten_after_the_retention_time() {
    let (mut driver, mut former) = (Driver::of(2), storing(1));
    driver.ask(&mut former, 0, Request::Push(rumor(numbered(7, 1, 1), 9)));
    let mut node = restart(1, former, true);
    assert!(node.performed_formerly().is_some());
    driver.now = Duration::from_secs(611);
    driver.tell(&mut node, Input::Timer(Timer::Tick));
    assert!(node.performed_formerly().is_none());
    assert!(node.has_seen(&numbered(7, 1, 1)));
}

#[test]
fn exactly_the_rumors_that_still_waited_are_performed_after_a_restart() {
    let mut rumors: Vec<_> = [1, 2, 3, 5, 6, 7].map(|sequence| rumor(numbered(7, 1, sequence), 9)).into();
    rumors.push(rumor(Id::Opaque("m".into()), 9));
    rumors.push(Rumor { former: Some((1, 1)), ..rumor(numbered(8, 2, 1), 9) });
    for subset in 0..1 << rumors.len() {
        let waits = |index: usize| subset >> index & 1;
        let (mut driver, mut former) = (Driver::of(2), storing(1));
        for rumor in &rumors {
            driver.ask(&mut former, 0, Request::Push(rumor.clone()));
            former.postpone(&rumor.id);
        }
        let mut seen = former.take_changes(EPOCH);
        (0..rumors.len()).filter(|index| waits(*index) == 0).for_each(|index| former.reserve(&rumors[index].id));
        seen.extend(former.take_changes(EPOCH));
        let remembered = Remembered { life: 1, entered: true, seen };
        let mut node: GossipNode = Gossip::resume(1, 2, Arc::default(), remembered, EPOCH + DOWN, None);
        for (index, rumor) in rumors.iter().enumerate() {
            assert_eq!(performs(&driver.ask(&mut node, 0, Request::Push(rumor.clone())).1), waits(index), "{subset:b}");
        }
    }
}

/// Gives a node rumor `sequence` of a life of node 7, which follows `sequence - 1`. Returns the steps of its order.
fn receive(
    driver: &mut Driver,
    (node, order): (&mut GossipNode, &mut Order<u32, u64>),
    life: u64,
    sequence: u64,
) -> Vec<Step<u64>> {
    if performs(&driver.ask(node, 0, Request::Push(rumor(numbered(7, life, sequence), 9))).1) == 1 {
        let place = Place { life, previous: sequence - 1, number: sequence - 1 };
        order.add(driver.now, 7, sequence, Arrival { place, messages: 1, bytes: 1, rumor: Some(sequence) });
    }
    steps(driver, (node, order))
}

fn steps(driver: &Driver, (node, order): (&mut GossipNode, &mut Order<u32, u64>)) -> Vec<Step<u64>> {
    std::iter::from_fn(|| order.next_of(driver.now, 7, &GossipConfig::default(), node)).collect()
}

#[test]
fn a_rumor_waits_for_those_that_the_former_process_has_left_out() {
    let (mut driver, mut former, mut order) = (Driver::of(2), storing(1), Order::default());
    (1..=5).for_each(|sequence| drop(receive(&mut driver, (&mut former, &mut order), 1, sequence)));
    for sequence in &[2, 4] {
        former.postpone(&numbered(7, 1, *sequence));
    }
    let (mut node, mut order) = (restart(1, former, true), Order::default());
    let steps = [6, 4, 2].map(|sequence| receive(&mut driver, (&mut node, &mut order), 1, sequence));
    assert_eq!(steps, [vec![], vec![], [2, 4, 6].map(Step::Perform).into()]);
}

#[test]
fn a_gap_is_final_after_a_restart_of_the_origin_and_of_the_member() {
    let (mut driver, mut node, mut order) = (Driver::of(2), storing(1), Order::default());
    assert_eq!(receive(&mut driver, (&mut node, &mut order), 1, 3), []);
    (0..8).for_each(|_| order.denied(&numbered(7, 1, 2)));
    assert_eq!(steps(&driver, (&mut node, &mut order)), [Step::Gap(2), Step::Perform(3)]);
    (1..=2).for_each(|sequence| drop(receive(&mut driver, (&mut node, &mut order), 2, sequence)));
    assert_eq!(receive(&mut driver, (&mut node, &mut order), 1, 1), [Step::Skip(1)]);
    let mut node = restart(1, node, true);
    assert_eq!(receive(&mut driver, (&mut node, &mut Order::default()), 1, 2), []);
    assert!(node.has_seen(&numbered(7, 1, 2)));
}

#[test]
fn an_own_rumor_of_the_former_process_is_not_performed_after_the_retention_time() {
    let mut driver = Driver::of(2);
    let mut node = restart(1, storing(1), true);
    driver.now = Duration::from_secs(611);
    driver.tell(&mut node, Input::Timer(Timer::Tick));
    let (_, outputs) = driver.ask(&mut node, 0, Request::Push(rumor(numbered(1, 1, 1), 9)));
    assert_eq!(performs(&outputs), 0);
}
