//! Arcs and their receipts.

use super::*;

type Handed = (SendOutput, Handover);

/// A group in which all have links to all.
fn linked(count: u32) -> Driver {
    let mut driver = Driver::of(count);
    driver.members.ring = Some((Ring::from_iter(0..count), Some(Ring::from_iter(0..count))));
    driver
}

/// Returns the requests that wait for a receipt.
fn handed(node: &GossipNode, out: &Outputs) -> Vec<Handed> {
    let sent = sends(out).into_iter().filter(|sent| node.awaits_receipt(sent.0));
    sent.map(|sent| (sent.clone(), node.handover(sent.0).unwrap().clone())).collect()
}

impl Driver {
    fn members_of(&self, arc: &Handover) -> BTreeSet<u32> {
        arc.members(&self.members.ring.as_ref().unwrap().0).collect()
    }

    fn hand(&mut self, node: &mut GossipNode, request: Request<u32, &'static str>, arc: &Handover) -> (bool, Outputs) {
        let mut out = Vec::new();
        let (_, has_taken) = node.take_over(&mut self.context(), Some(0), (request, arc.clone()), &mut out);
        (has_taken, self.deliver(node, out))
    }

    fn receipt(&mut self, node: &mut GossipNode, ((token, ..), _): &Handed) {
        node.receipt(&mut self.context(), *token, &mut Vec::new());
    }

    /// Lets a node start a rumor. Returns its first peer, with the push for it and the arc.
    fn first_relay(&mut self, bytes: usize) -> (GossipNode, Request<u32, &'static str>, Handover) {
        let mut origin = node(0);
        let (token, to, push) = sends(&self.broadcast(&mut origin, bytes)).remove(0);
        (node(to), push, origin.handover(token).unwrap().clone())
    }

    /// Lets a node start a rumor whose results stay out. Returns the offers that then ask for receipts.
    fn unanswered(&mut self, origin: &mut GossipNode, bytes: usize) -> Vec<Handed> {
        self.broadcast(origin, bytes);
        self.wait(origin, 250)
    }

    /// Lets so much time pass, and the timer expire.
    fn wait(&mut self, node: &mut GossipNode, milliseconds: u64) -> Vec<Handed> {
        self.now += Duration::from_millis(milliseconds);
        // the timer is not late
        node.traffic_mut().timer = None;
        let out = self.tell(node, Input::Timer(Timer::Calm));
        handed(node, &out)
    }
}

#[test]
fn an_origin_divides_the_ring_among_fresh_peers_and_starts_no_comparison() {
    let (mut driver, mut origin, mut drawn) = (linked(100), node(0), BTreeSet::new());
    for _ in 0..40 {
        let out = driver.broadcast(&mut origin, LARGE);
        assert!(!out.iter().any(|output| matches!(output, Output::Timer { timer: Timer::Tick, .. })));
        let pushes = sends(&out);
        assert!(pushes.len() == 5 && pushes.iter().all(is_push));
        let mut members =
            Vec::from_iter(pushes.iter().flat_map(|push| driver.members_of(origin.handover(push.0).unwrap())));
        members.sort_unstable();
        assert!(members.into_iter().eq(1..100));
        let results = Vec::from_iter(pushes.iter().flat_map(|push| driver.answer(&mut origin, push, Answer::Fresh)));
        assert!(matches!(results[..], [Output::Settled { .. }]) && origin.traffic.is_none(), "{results:?}");
        drawn.extend(pushes.iter().map(|push| push.1));
    }
    assert!(drawn.len() > 70, "{drawn:?}");
}

#[test]
fn a_slow_handler_of_a_first_peer_causes_no_second_arc() {
    let (mut driver, mut origin) = (linked(100), node(0));
    let offers = driver.unanswered(&mut origin, 100);
    assert!(offers.len() == 5 && offers.iter().all(|(sent, _)| is_offer(sent)));
    for offer in &offers {
        driver.receipt(&mut origin, offer);
    }
    assert_eq!(driver.wait(&mut origin, 1_700), []);
}

#[test]
fn a_relay_serves_its_arc_once_and_starts_an_epidemic_only_if_its_view_differs() {
    for (members, further) in [(100, 0), (101, 3)] {
        let mut driver = linked(100);
        let (mut relay, push, arc) = driver.first_relay(100);
        driver.members = linked(members).members;
        let (has_taken, out) = driver.hand(&mut relay, push.clone(), &arc);
        let parts = handed(&relay, &out);
        assert_eq!((has_taken, performs(&out), parts.len(), sends(&out).len()), (true, 1, 5, 5 + further));
        let served = BTreeSet::from_iter(parts.iter().flat_map(|(_, part)| driver.members_of(part)));
        assert!(served.into_iter().eq(driver.members_of(&arc).into_iter().filter(|member| *member != relay.me)));
        assert_eq!(driver.hand(&mut relay, push, &arc), (true, Vec::new()));
    }
}

#[test]
fn a_sender_takes_the_place_of_a_silent_relay_and_only_offers_a_large_rumor_then() {
    let mut driver = linked(100);
    let mut origin = node(0);
    let mut parts = driver.unanswered(&mut origin, LARGE);
    let ((_, silent, _), arc) = parts.remove(0);
    for part in &parts {
        driver.receipt(&mut origin, part);
    }
    assert_eq!(driver.wait(&mut origin, 15), []);
    let again = driver.wait(&mut origin, 100);
    assert!(again.len() == 5 && again.iter().all(|(sent, _)| is_offer(sent) && sent.1 != silent), "{again:?}");
    assert_eq!(
        BTreeSet::from_iter(again.iter().flat_map(|(_, part)| driver.members_of(part))),
        driver.members_of(&arc)
    );

    // a member that lacks the rumor pulls it, and serves its part then
    let ((_, to, offer), part) = again[0].clone();
    let mut relay = node(to);
    let (has_taken, out) = driver.hand(&mut relay, offer, &part);
    let pull = sends(&out).remove(0);
    let (rumors, _) = driver.ask(&mut origin, to, pull.2.clone());
    let out = driver.answer(&mut relay, &pull, rumors);
    assert!(has_taken && performs(&out) == 1);
    assert_eq!(
        (sends(&out).len(), handed(&relay, &out).len()),
        (driver.members_of(&part).len() - 1, sends(&out).len())
    );
}

#[test]
fn an_arc_that_is_declined_is_served_at_once_without_its_peer() {
    for answer in [Answer::Busy, Answer::Fresh] {
        let mut driver = linked(100);
        let (mut relay, push, arc) = driver.first_relay(100);
        let (_, out) = driver.hand(&mut relay, push, &arc);
        let (sent, part) = handed(&relay, &out).remove(0);
        let out = driver.answer(&mut relay, &sent, answer);
        let served = BTreeSet::from_iter(handed(&relay, &out).iter().flat_map(|(_, part)| driver.members_of(part)));
        assert!(served.into_iter().eq(driver.members_of(&part).into_iter().filter(|member| *member != sent.1)));
    }
}

#[test]
fn a_silent_member_is_tried_by_one_other_node_and_by_few_requests() {
    let (mut driver, mut origin) = (linked(3), node(0));
    let [silent, other] = <[Handed; 2]>::try_from(driver.unanswered(&mut origin, 100)).unwrap();
    driver.receipt(&mut origin, &other);
    let [((_, helper, push), arc)] = <[Handed; 1]>::try_from(driver.wait(&mut origin, 250)).unwrap();
    assert_eq!((helper, driver.members_of(&arc)), (other.0.1, [silent.0.1].into()));
    let mut helper = node(helper);
    let (_, out) = driver.hand(&mut helper, push, &arc);
    assert!(sends(&out).iter().map(|sent| sent.1).eq([silent.0.1]));
    assert_eq!(driver.wait(&mut helper, 250), [], "a link delivers what it has been given");
}

#[test]
fn receipts_that_are_all_late_make_a_node_wait_longer_and_send_nothing_twice() {
    let (mut driver, mut origin) = (linked(100), node(0));
    let (mut relay, _, arc) = driver.first_relay(100);
    for load in [100, 180, 300, 500, 900, 1_500] {
        let (_, _, push) = sends(&driver.broadcast(&mut origin, 100)).remove(0);
        let (_, out) = driver.hand(&mut relay, push, &arc);
        let parts = handed(&relay, &out);
        assert_eq!((parts.len(), driver.wait(&mut relay, load)), (5, Vec::new()), "after {load} ms");
        for part in &parts {
            driver.receipt(&mut relay, part);
        }
    }
}

#[test]
fn a_relay_is_replaced_after_few_round_trips_until_the_hedges_are_used_up() {
    let (mut driver, mut origin) = (linked(100), node(0));
    let (mut relay, _, arc) = driver.first_relay(100);
    // the next relays answer after 1 ms, perhaps but for the first
    let mut hedged = |driver: &mut Driver, all_answer: bool| {
        let (_, _, push) = sends(&driver.broadcast(&mut origin, 100)).remove(0);
        let (_, out) = driver.hand(&mut relay, push, &arc);
        let parts = handed(&relay, &out);
        driver.now += Duration::from_millis(1);
        parts.iter().skip((!all_answer).into()).for_each(|part| driver.receipt(&mut relay, part));
        assert_eq!(driver.wait(&mut relay, 15), []);
        let soon = driver.wait(&mut relay, 10);
        for part in &soon {
            driver.receipt(&mut relay, part);
        }
        if soon.is_empty() {
            driver.wait(&mut relay, 200).iter().for_each(|part| driver.receipt(&mut relay, part));
        }
        driver.receipt(&mut relay, &parts[0]);
        !soon.is_empty()
    };
    assert!(!hedged(&mut driver, true));
    let hedges = Vec::from_iter((0..40).map(|_| hedged(&mut driver, false)));
    assert!(hedges[..8].iter().all(|hedge| *hedge) && hedges[20..].contains(&false), "{hedges:?}");
}

#[test]
fn a_comparison_leaves_a_rumor_to_its_arcs_for_a_tick_and_brings_it_then() {
    let mut driver = linked(100);
    let (mut relay, push, arc) = driver.first_relay(100);
    driver.hand(&mut relay, push, &arc);
    let mut listed = |after| {
        driver.now += Duration::from_millis(after);
        let (Answer::Differs(page), _) =
            driver.ask(&mut relay, 1, Request::Compare { hash: 0, after: None, buckets: Vec::new() })
        else {
            panic!()
        };
        page.held.len()
    };
    assert_eq!([listed(100), listed(150)], [0, 1]);
}
