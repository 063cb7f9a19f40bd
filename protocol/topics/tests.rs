use std::{collections::BTreeMap, time::Duration};

use proptest::prelude::*;

use super::*;
use crate::{
    form::sized,
    identity::{Nid, NodeAddr},
    packed::Packed,
    value::Text,
};

/// Machines whose requests the test carries.
struct TopicWorld {
    nids: Vec<Nid>,
    nodes: Vec<Topics>,
    now: Duration,
    /// The items that have been carried.
    items: usize,
    /// The requests that were carried, of which any can arrive again.
    old: Vec<(usize, usize, Request)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum RequestFate {
    Arrives,
    RequestLost,
    AnswerLost,
}

impl TopicWorld {
    fn new(nodes: usize) -> TopicWorld {
        let nids: Vec<Nid> = (0..nodes).map(|index| NodeAddr::new("127.0.0.1", index as u16 + 1).key()).collect();
        let nodes =
            (0..).zip(&nids).map(|(index, nid)| Topics::new(*nid, index << 32, TopicsConfig::default())).collect();
        let mut world = TopicWorld { nids, nodes, now: Duration::ZERO, items: 0, old: Vec::new() };
        (0..world.nodes.len()).for_each(|node| world.see(node, None));
        world
    }

    fn see(&mut self, node: usize, without: Option<usize>) {
        let members = self.nids.iter().enumerate().filter(|(index, _)| Some(*index) != without).map(|(_, nid)| *nid);
        self.nodes[node].set_members(self.now, members);
    }

    fn carry(&mut self, from: usize, fate: RequestFate) -> usize {
        let (requests, _) = self.nodes[from].requests(self.now);
        let count = requests.len();
        for Sending { to, token, request } in requests {
            let receiver = self.nids.iter().position(|nid| *nid == to).unwrap();
            self.items += request.batch.as_ref().map_or(0, |batch| batch.items.len());
            self.old.push((from, receiver, request.clone()));
            let answer = (fate != RequestFate::RequestLost)
                .then(|| self.nodes[receiver].receive(self.now, self.nids[from], request));
            self.nodes[from].answered(
                self.now,
                to,
                token,
                answer.filter(|_| fate == RequestFate::Arrives).ok_or(Failure::Silent),
            );
        }
        count
    }

    fn settle(&mut self) {
        for _ in 0..1_000 {
            if (0..self.nodes.len()).map(|node| self.carry(node, RequestFate::Arrives)).sum::<usize>() == 0 {
                return;
            }
        }
        panic!("the machines keep talking");
    }

    fn subscribe(&mut self, node: usize, topic: &str) -> u64 {
        let (id, version) = self.nodes[node].subscribe(self.now, &topic.into()).unwrap();
        self.settle();
        assert!(self.nodes[node].establish(self.now, &topic.into(), version));
        id
    }

    fn publish(&mut self, node: usize, topic: &str, message: &Packed) -> bool {
        self.nodes[node].publish(self.now, &topic.into(), message.bytes(), Duration::MAX).unwrap().is_some()
    }
}

#[test]
fn a_change_costs_one_item_for_each_member_however_many_topics_there_are() {
    for topics in [10, 10_000] {
        let mut world = TopicWorld::new(3);
        (0..topics).for_each(|topic| drop(world.nodes[0].subscribe(world.now, &topic.to_string().into())));
        world.settle();
        let before = world.items;
        let id = world.subscribe(0, "new");
        world.nodes[0].remove(&"new".into(), id);
        world.settle();
        assert_eq!(world.items - before, 4);
        assert_eq!(world.nodes[1].figures().topics, topics);
    }
}

#[test]
fn a_member_that_restarts_and_does_not_list_this_node_leaves_no_presence_behind() {
    let (mut world, ada) = (TopicWorld::new(2), Presence { key: "ada".into(), state: Packed::NOTHING });
    world.nodes[1].track(world.now, &"room".into(), None, ada).unwrap();
    world.settle();
    assert_eq!(world.nodes[0].present("room").count(), 1);
    world.nodes[1] = Topics::new(world.nids[1], 7 << 32, TopicsConfig::default());
    world.see(1, Some(0));
    world.nodes[0].contact(&world.nids[1]);
    world.settle();
    assert_eq!(world.nodes[0].present("room").count(), 0);
}

#[test]
fn a_subscriber_that_takes_nothing_holds_up_its_topic_alone_and_only_for_the_stall_time() {
    let (mut world, message) = (TopicWorld::new(2), Packed::new(&"x".repeat(50_000)).unwrap());
    let (slow, _) = (world.subscribe(0, "slow"), world.subscribe(0, "quick"));
    world.nodes[1].knows_members(world.now);
    let mut published = 0;
    while {
        world.settle();
        world.publish(1, "slow", &message)
    } {
        published += 1;
    }
    assert!(published < 50 && world.publish(1, "quick", &message), "{published}");
    world.now += TopicsConfig::default().stall_time;
    world.settle();
    assert!(world.publish(1, "slow", &message) && world.publish(1, "slow", &message));
    world.settle();
    let taken: Vec<_> = std::iter::from_fn(|| world.nodes[0].take(slow)).collect();
    assert_eq!(taken[published..], [Delivery::Gap(Gap { publisher: Some(world.nids[1]), missed: Some(2) })]);
}

#[test]
fn a_thin_line_holds_up_a_topic_only_for_subscribers_that_take_no_gaps() {
    for when_slow in [WhenSlow::Wait, WhenSlow::Gap] {
        let (mut world, message) = (TopicWorld::new(2), Packed::new(&"x".repeat(50_000)).unwrap());
        let id = world.subscribe(0, "prices");
        world.nodes[0].describe(id, "screen".into(), when_slow);
        world.nodes[1].knows_members(world.now);
        assert!(world.publish(1, "prices", &message));
        world.settle();
        // nothing passes the line from here on
        let queued = (0..100).take_while(|_| world.publish(1, "prices", &message)).count();
        world.now += Duration::from_millis(200);
        let further = (0..100).take_while(|_| world.publish(1, "prices", &message)).count();
        assert_eq!((queued < 100, further), (true, if when_slow == WhenSlow::Gap { 100 } else { 0 }));
        world.settle();
        let counted = std::iter::from_fn(|| world.nodes[0].take(id)).map(|delivery| match delivery {
            Delivery::Gap(gap) => gap.missed.unwrap() as usize,
            _ => 1,
        });
        assert_eq!(counted.sum::<usize>(), 1 + queued + further);
    }
}

#[test]
fn a_publisher_that_ends_in_order_leaves_no_gap_and_one_that_fails_does() {
    let mut world = TopicWorld::new(3);
    let (id, other) = (world.subscribe(0, "room"), world.subscribe(0, "other"));
    for node in [1, 2] {
        world.nodes[node].knows_members(world.now);
        world.settle();
        assert!(world.publish(node, "room", &Packed::NOTHING));
    }
    world.nodes[1].end();
    world.settle();
    world.nodes[0].set_members(world.now, [world.nids[0]]);
    let taken: Vec<_> = std::iter::from_fn(|| world.nodes[0].take(id)).skip(2).collect();
    assert_eq!(taken, [Delivery::Gap(Gap { publisher: Some(world.nids[2]), missed: None })]);
    assert_eq!(world.nodes[0].take(other), None);
}

#[test]
fn a_publisher_that_leaves_and_runs_on_leaves_a_gap() {
    let mut world = TopicWorld::new(2);
    let id = world.subscribe(0, "room");
    world.nodes[1].knows_members(world.now);
    world.settle();
    assert!(world.publish(1, "room", &Packed::NOTHING));
    world.nodes[1].leave();
    world.settle();
    let taken: Vec<_> = std::iter::from_fn(|| world.nodes[0].take(id)).skip(1).collect();
    assert_eq!(taken, [Delivery::Gap(Gap { publisher: Some(world.nids[1]), missed: None })]);
}

#[test]
fn a_message_that_reaches_a_node_after_it_has_left_is_followed_by_a_gap() {
    let mut world = TopicWorld::new(2);
    let id = world.subscribe(0, "room");
    world.nodes[1].knows_members(world.now);
    world.settle();
    assert!(world.publish(1, "room", &Packed::NOTHING));
    world.nodes[0].leave();
    world.settle();
    // this one is not sent any more
    assert!(world.publish(1, "room", &Packed::NOTHING));
    world.nodes[1].end();
    world.settle();
    let taken = std::iter::from_fn(|| world.nodes[0].take(id));
    let are_gaps = Vec::from_iter(taken.map(|delivery| matches!(delivery, Delivery::Gap(_))));
    assert_eq!(are_gaps, [true, false, true]);
}

#[test]
fn oversized_names_messages_and_states_are_refused_with_their_limits() {
    let (mut world, long) = (TopicWorld::new(1), Text::from("x".repeat(MOST_NAME_BYTES + 1)));
    let (node, now, room) = (&mut world.nodes[0], Duration::ZERO, Text::from("room"));
    let bytes = |count| Packed::from(bytes::Bytes::from(vec![0; count]));
    assert!(node.subscribe(now, &long).unwrap_err().message.contains("1024"));
    assert!(
        Topics::check_lengths(&room, bytes(MOST_MESSAGE_BYTES + 1).bytes()).unwrap_err().message.contains("4194304")
    );
    let mut track = |count| node.track(now, &room, None, Presence { key: "ada".into(), state: bytes(count) });
    assert!(track(MOST_STATE_BYTES + 1).unwrap_err().message.contains("65536"));
    assert!((0..600).find_map(|_| track(MOST_STATE_BYTES).err()).unwrap().message.contains("33554432"));
}

#[derive(Clone, Debug)]
enum TopicEvent {
    Subscribe,
    Unsubscribe,
    Track,
    Publish(bool),
    Carry(RequestFate),
    Repeat(usize),
    See(Option<usize>),
    Wait(u64),
}

fn events() -> impl Strategy<Value = Vec<(usize, TopicEvent)>> {
    let event = prop_oneof![
        2 => Just(TopicEvent::Subscribe),
        1 => Just(TopicEvent::Unsubscribe),
        1 => Just(TopicEvent::Track),
        8 => any::<bool>().prop_map(TopicEvent::Publish),
        12 => Just(TopicEvent::Carry(RequestFate::Arrives)),
        2 => Just(TopicEvent::Carry(RequestFate::RequestLost)),
        2 => Just(TopicEvent::Carry(RequestFate::AnswerLost)),
        1 => any::<usize>().prop_map(TopicEvent::Repeat),
        1 => (0..6_usize).prop_map(|node| TopicEvent::See((node < 3).then_some(node))),
        3 => (0..6_000_u64).prop_map(TopicEvent::Wait),
    ];
    prop::collection::vec((0..3_usize, event), 0..150)
}

/// A subscriber, with the number of the next message that it must get of each publisher once `subscribe` has returned.
struct Subscriber {
    node: usize,
    id: u64,
    version: u64,
    next: Option<[u8; 3]>,
}

/// Lets events happen, heals everything, and checks that subscribers have each message or a gap, and that presence has converged.
fn check_events(events: Vec<(usize, TopicEvent)>) {
    let (mut world, room) = (TopicWorld::new(3), Text::from("room"));
    let (mut published, mut subscribers, mut tracked) = ([0_u8; 3], Vec::<Subscriber>::new(), BTreeMap::new());
    for (node, event) in events {
        let (now, machine) = (world.now, &mut world.nodes[node]);
        match event {
            TopicEvent::Subscribe => {
                let (id, version) = machine.subscribe(now, &room).unwrap();
                subscribers.push(Subscriber { node, id, version, next: None });
            }
            TopicEvent::Unsubscribe => {
                subscribers.extract_if(.., |of| of.node == node).for_each(|of| machine.remove(&room, of.id))
            }
            TopicEvent::Track => match tracked.remove(&node) {
                Some(id) => machine.remove(&room, id),
                None => drop(tracked.insert(
                    node,
                    machine.track(now, &room, None, Presence { key: "ada".into(), state: Packed::NOTHING }).unwrap().0,
                )),
            },
            TopicEvent::Publish(is_large) => {
                let mut bytes = vec![0; if is_large { 200_000 } else { 2 }];
                bytes[..2].copy_from_slice(&[node as u8, published[node]]);
                published[node] +=
                    u8::from(machine.is_member() && world.publish(node, "room", &bytes::Bytes::from(bytes).into()));
            }
            TopicEvent::Carry(fate) => drop(world.carry(node, fate)),
            TopicEvent::Repeat(which) => {
                if let Some((from, to, request)) = world.old.get(which % world.old.len().max(1)).cloned() {
                    world.nodes[to].receive(now, world.nids[from], request);
                }
            }
            TopicEvent::See(without) => world.see(node, without),
            TopicEvent::Wait(milliseconds) => world.now += Duration::from_millis(milliseconds),
        }
        for subscriber in subscribers.iter_mut().filter(|subscriber| subscriber.next.is_none()) {
            subscriber.next =
                world.nodes[subscriber.node].establish(world.now, &room, subscriber.version).then_some(published);
        }
    }
    (0..3).for_each(|node| world.see(node, None));
    for _ in 0..4 {
        world.now += Duration::from_secs(5);
        world.settle();
    }
    for Subscriber { node, id, next, .. } in subscribers {
        let Some(mut next) = next else { continue };
        let (mut excused, mut last) = ([false; 3], [None; 3]);
        while let Some(delivery) = world.nodes[node].take(id) {
            match delivery {
                Delivery::Gap(gap) => {
                    (0..3).for_each(|of| excused[of] |= gap.publisher.is_none_or(|nid| nid == world.nids[of]))
                }
                Delivery::Message(message) => {
                    let (of, number) = (usize::from(message.bytes()[0]), message.bytes()[1]);
                    assert!(last[of].replace(number) < Some(number), "{number} of {of} is out of order");
                    assert!(
                        std::mem::take(&mut excused[of]) || number <= next[of],
                        "{} of {of} is missing on {node}",
                        next[of]
                    );
                    next[of] = next[of].max(number + 1);
                }
            }
        }
        assert!((0..3).all(|of| excused[of] || next[of] == published[of]), "{node} has {next:?} of {published:?}");
    }
    let mut expected: Vec<EntryId> = tracked.into_iter().map(|(node, id)| (world.nids[node], id)).collect();
    expected.sort_unstable();
    for node in &world.nodes {
        assert_eq!(&node.present("room").map(|(id, _)| *id).collect::<Vec<_>>(), &expected);
    }
}

#[test]
fn a_message_for_a_former_subscriber_hides_no_gap_from_the_next_one() {
    use {RequestFate::*, TopicEvent::*};
    check_events(vec![
        (2, Subscribe),
        (2, Carry(Arrives)),
        (2, Carry(Arrives)),
        (1, Track),
        (1, Carry(Arrives)),
        (2, Unsubscribe),
        (1, Publish(false)),
        (2, Carry(Arrives)),
        (2, Subscribe),
        (2, Carry(RequestLost)),
        (0, Wait(2000)),
        (1, Publish(false)),
        (2, Carry(AnswerLost)),
        (1, Publish(false)),
    ]);
}

#[test]
fn a_subscription_that_reaches_a_dropped_member_late_has_a_gap_before_its_first_message() {
    use {RequestFate::*, TopicEvent::*};
    check_events(vec![
        (2, Track),
        (0, Subscribe),
        (0, Carry(Arrives)),
        (0, Carry(RequestLost)),
        (0, See(Some(2))),
        (0, Wait(2000)),
        (2, Publish(false)),
        (0, Repeat(2)),
        (2, Publish(false)),
    ]);
}

#[test]
fn a_delayed_batch_of_a_former_feed_does_not_displace_that_of_the_next() {
    let mut world = TopicWorld::new(2);
    let room = Text::from("room");
    let entry = |key: &str| Presence { key: key.into(), state: Packed::NOTHING };
    world.nodes[1].track(world.now, &room, None, entry("ada")).unwrap();
    world.carry(1, RequestFate::Arrives);
    world.carry(1, RequestFate::RequestLost);
    let (_, _, delayed) = world.old.last().cloned().unwrap();
    world.see(1, Some(0));
    world.see(1, None);
    world.nodes[1].track(world.now, &room, None, entry("bob")).unwrap();
    world.carry(1, RequestFate::Arrives);
    world.nodes[0].receive(world.now, world.nids[1], delayed);
    world.settle();
    assert_eq!(world.nodes[0].present("room").count(), 2);
}

proptest! {
    #![proptest_config(crate::properties::seeded(sized(48, 256)))]

    #[test]
    fn under_any_failures_subscribers_get_each_message_or_a_gap_and_presence_converges(events in events()) {
        check_events(events);
    }
}
