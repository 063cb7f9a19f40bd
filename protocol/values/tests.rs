use std::{collections::BTreeMap, time::Duration};

use proptest::prelude::*;

use super::*;
use crate::{
    call::ErrorKind,
    durable::{self, Entries, Memory, Recorder},
    envelope::write_answer,
    group::{Era, Group},
    identity::{Gid, Nid, NodeAddr},
    packed::Packed,
    routing::mix,
    value::Text,
};

mod counters;

const NOW: Duration = Duration::ZERO;

fn map() -> Text {
    "map".into()
}

fn set(replica: &mut Replica, time_of_day: u64, key: usize, value: Option<u64>) -> ValueWrite {
    replica
        .set(NOW, time_of_day, &map(), key.to_string().into(), value.map(|value| Packed::new(&value).unwrap()))
        .unwrap()
}

/// Lets a replica pull from another one for this many questions at the most. Returns the bytes that were exchanged.
fn pull(replica: &mut Replica, peer: &Replica, questions: usize) -> usize {
    let ((mut comparison, mut question), mut bytes) = (Comparison::begin(replica), 0);
    for _ in 0..questions {
        let answer = peer.answer(question.clone());
        bytes += write_answer(&question).len() + write_answer(&answer).len();
        match comparison.next(NOW, replica, answer).unwrap() {
            Step::Ask(next) => question = next,
            Step::Done => break,
        }
    }
    bytes
}

/// Saves a replica to its file, and returns the replica of the next process.
fn restarted(replica: &mut Replica, file: &mut Entries, writer: u64) -> Replica {
    let mut recorder = Recorder::new(&Memory::default());
    recorder.values(&Gid::all(), replica);
    durable::apply(&recorder.take(), file);
    Replica::new(writer, Some(durable::read_values(file).unwrap().remove(&Gid::all()).unwrap_or_default()))
}

#[test]
fn a_member_that_returns_after_removals_were_forgotten_drops_the_keys_and_keeps_its_own_writes() {
    let [mut one, mut away, mut newcomer] = [1, 2, 3].map(|writer| Replica::new(writer, None));
    set(&mut one, 1, 0, Some(0));
    pull(&mut away, &one, 9);
    set(&mut away, 2, 1, Some(1));
    set(&mut one, 3, 0, None);
    one.forget_removals(NOW, Duration::ZERO, u64::MAX);
    assert_eq!((one.figures().entries, one.figures().removals), (0, 0));
    // a member that has never had the key knows as well that it is gone
    pull(&mut newcomer, &one, 9);
    pull(&mut newcomer, &away, 9);
    pull(&mut away, &newcomer, 9);
    for replica in [newcomer, away] {
        assert_eq!(replica.entries(&map()), [("1".into(), Packed::new(&1).unwrap())]);
    }
}

#[test]
fn a_deletion_drops_the_writes_of_earlier_eras_and_no_others() {
    let [mut away, mut member] = [1, 2].map(|writer| Replica::new(writer, None));
    // the first era is unknown, and the last one has begun without word of the deletion
    for (key, began) in [0, 10, 30].into_iter().enumerate() {
        away.set_era(Era { began, deleted: 0 });
        set(&mut away, 100, key, Some(1));
    }
    let afresh = Era { began: 30, deleted: 20 };
    member.set_era(afresh);
    pull(&mut member, &away, 9);
    away.set_era(afresh);
    for replica in [member, away] {
        assert_eq!(Vec::from_iter(replica.entries(&map()).into_iter().map(|(key, _)| key.to_string())), ["0", "2"]);
    }
}

#[test]
fn a_write_that_cannot_replace_the_highest_stamp_fails() {
    let [mut faulty, mut member] = [2, 1].map(|writer| Replica::new(writer, None));
    member.merge(NOW, set(&mut faulty, u64::MAX, 0, Some(1))).unwrap();
    assert!(member.set(NOW, 5, &map(), "0".into(), None).is_err());
    set(&mut member, 5, 1, Some(2));
}

#[test]
fn a_write_after_a_read_wins_although_the_clock_is_behind() {
    let [mut ahead, mut behind] = [1, 2].map(|writer| Replica::new(writer, None));
    set(&mut ahead, 1 << 60, 0, Some(1));
    pull(&mut behind, &ahead, 9);
    set(&mut behind, 5, 0, Some(2));
    pull(&mut ahead, &behind, 9);
    assert_eq!(ahead.get(&map(), &"0".into()), Some(&Packed::new(&2).unwrap()));
}

#[test]
fn a_wrong_stamp_raises_no_other_key_and_later_writes_to_its_own_key_still_win() {
    const SECOND: u64 = 1_000_000;
    let [mut fast, mut one, mut other] = [1, 2, 3].map(|writer| Replica::new(writer, None));
    set(&mut fast, 3_600 * SECOND, 0, Some(0));
    for replica in [&mut one, &mut other] {
        assert!(pull(replica, &fast, 9) > 0);
    }
    assert_eq!(set(&mut one, SECOND, 1, Some(1)).entry.stamp, SECOND);

    let write = |replica: &mut Replica, seconds: u64| {
        let value = Some(Packed::new(&seconds).unwrap());
        replica.set(Duration::from_secs(seconds), seconds * SECOND, &map(), "0".into(), value).unwrap().entry.stamp
    };
    // the two do not see each other, and the earlier one writes more often
    let earlier = [1, 2, 3].map(|seconds| write(&mut one, seconds));
    assert!(write(&mut other, 4) > earlier[2]);
    assert_eq!(write(&mut one, 7_300), 7_300 * SECOND, "the clock has caught up with the key");
}

#[test]
fn a_write_wins_over_a_removal_with_a_wrong_stamp_that_others_still_hold() {
    let [mut fast, mut one] = [1, 2].map(|writer| Replica::new(writer, None));
    set(&mut fast, 1_000, 0, None);
    pull(&mut one, &fast, 9);
    one.forget_removals(NOW, Duration::ZERO, 999);
    assert_eq!(one.figures().removals, 1);
    one.forget_removals(NOW, Duration::ZERO, 1_000);
    // the clock is set back
    set(&mut one, 5, 0, Some(1));
    pull(&mut fast, &one, 9);
    assert_eq!((one.figures().removals, fast.entries(&map()).len()), (0, 1));
}

/// Lets the members of a new group catch up all at once. Returns how many questions they have asked, and how many have caught up.
fn search_together(size: u16, silent: usize) -> (usize, usize) {
    let members: Group = (1..=size).map(|port| NodeAddr::new("127.0.0.1", port)).collect();
    let mut schedules: BTreeMap<Nid, Schedule> =
        members.iter().skip(silent).map(|(_, member)| (member.nid, Schedule::default())).collect();
    for (me, schedule) in &mut schedules {
        schedule.set_members(me, &members);
    }
    let (mut questions, mut under_way) = (0, Vec::new());
    for step in 0..1_000 {
        let now = Duration::from_millis(2 * step);
        for (me, peer) in std::mem::take(&mut under_way) {
            let pulled = |peer: &Schedule| Outcome::Pulled { differed: false, has_caught_up: peer.has_caught_up() };
            let outcome = schedules.get(&peer).map_or(Outcome::Silent, pulled);
            schedules.get_mut(&me).unwrap().ended(now, peer, &members, outcome);
        }
        for (me, schedule) in schedules.iter_mut().filter(|(_, schedule)| !schedule.has_caught_up()) {
            while let Some(peer) = schedule.next(now, me, &members, mix(questions as u64)) {
                questions += 1;
                under_way.push((*me, peer));
            }
        }
    }
    (questions, schedules.values().filter(|schedule| schedule.has_caught_up()).count())
}

#[test]
fn a_new_group_catches_up_with_few_questions_for_each_member_unless_one_is_silent() {
    for size in [20, 200] {
        let (questions, caught_up) = search_together(size, 0);
        assert!(caught_up == usize::from(size) && questions < 8 * caught_up, "{size}: {questions} {caught_up}");
    }
    assert_eq!(search_together(20, 1).1, 0, "the silent member may hold values");
}

#[test]
fn a_node_that_has_lost_all_members_before_any_answered_has_not_caught_up() {
    let nodes = [1, 2].map(|port| NodeAddr::new("127.0.0.1", port));
    let (me, both, alone) = (nodes[0].key(), Group::from_iter(nodes.clone()), Group::from_iter([nodes[0].clone()]));
    for (outcome, has_caught_up) in [(Outcome::Silent, false), (Outcome::Absent, true)] {
        let mut schedule = Schedule::default();
        schedule.set_members(&me, &both);
        let peer = schedule.next(NOW, &me, &both, 0).unwrap();
        schedule.set_members(&me, &alone);
        schedule.ended(NOW, peer, &alone, outcome);
        assert_eq!((schedule.next(NOW, &me, &alone, 0), schedule.has_caught_up()), (None, has_caught_up));
    }
}

#[test]
fn the_answer_to_everything_covers_the_writes_that_the_peer_has_pulled() {
    let [mut one, mut other] = [1, 2].map(|writer| Replica::new(writer, None));
    let first = Seen::of(set(&mut one, 1, 0, Some(0)).entry.dot);
    assert!(!other.answer(Question::everything()).covers(&first));
    pull(&mut other, &one, 9);
    set(&mut one, 2, 1, Some(0));
    let answer = other.answer(Question::everything());
    assert!(answer.covers(&first) && !answer.covers(one.seen()));
}

#[test]
fn the_cost_of_a_comparison_depends_on_what_differs_and_hardly_on_the_size() {
    let costs = [200, 20_000].map(|entries| {
        let [mut one, mut other] = [1, 2].map(|writer| Replica::new(writer, None));
        (0..entries).for_each(|key| drop(set(&mut one, 1, key, Some(0))));
        pull(&mut other, &one, 99);
        assert_eq!(other.figures().entries, entries as u64);
        assert!(pull(&mut other, &one, 99) < 100);
        set(&mut one, 2, 7, Some(1));
        pull(&mut other, &one, 99)
    });
    assert!(costs.iter().all(|bytes| *bytes < 2_000), "{costs:?}");
}

#[test]
fn a_comparison_with_a_peer_that_restarts_meanwhile_takes_nothing_for_seen() {
    let [mut one, mut newcomer, restarted] = [1, 2, 3].map(|writer| Replica::new(writer, None));
    set(&mut one, 1, 0, Some(0));
    let (mut comparison, question) = Comparison::begin(&newcomer);
    let Ok(Step::Ask(question)) = comparison.next(NOW, &mut newcomer, one.answer(question)) else {
        panic!("they differ")
    };
    assert!(comparison.next(NOW, &mut newcomer, restarted.answer(question)).is_err());
    pull(&mut one, &newcomer, 9);
    assert_eq!(one.figures().entries, 1);
}

#[test]
fn a_full_replica_refuses_more_and_still_takes_removals_and_can_be_copied() {
    let ([mut one, mut other], large) =
        ([1, 2].map(|writer| Replica::new(writer, None)), bytes::Bytes::from(vec![1; MOST_VALUE_BYTES]));
    let refused = (0..)
        .find_map(|key: u32| one.set(NOW, 1, &map(), key.to_string().into(), Some(large.clone().into())).err())
        .unwrap();
    assert!(refused.kind.name() == "LimitExceeded" && refused.message.contains("67108864"), "{refused}");
    set(&mut one, 2, 0, None);
    let (mut comparison, mut question) = Comparison::begin(&other);
    while let Step::Ask(next) = comparison.next(NOW, &mut other, one.answer(question)).unwrap() {
        question = next;
    }
    assert_eq!((other.figures().entries, other.figures().removals), (62, 1));
    one.add(NOW, 3, &map(), i64::MAX).unwrap();
    assert_eq!(one.add(NOW, 4, &map(), 1).unwrap_err().kind, ErrorKind::BadArgument);
}

#[derive(Clone, Debug)]
enum ReplicaEvent {
    Set(usize, bool),
    Add(i8),
    Rumor(usize),
    /// From a peer, with so many questions.
    Pull(usize, usize),
    Forget,
    Restart,
}

fn events() -> impl Strategy<Value = Vec<(usize, u64, ReplicaEvent)>> {
    let event = prop_oneof![
        4 => (0..4_usize, any::<bool>()).prop_map(|(key, exists)| ReplicaEvent::Set(key, exists)),
        2 => any::<i8>().prop_map(ReplicaEvent::Add),
        4 => any::<usize>().prop_map(ReplicaEvent::Rumor),
        3 => (1..3_usize, 1..5_usize).prop_map(|(peer, questions)| ReplicaEvent::Pull(peer, questions)),
        1 => Just(ReplicaEvent::Forget),
        1 => Just(ReplicaEvent::Restart),
    ];
    prop::collection::vec((0..3_usize, 0..100_u64, event), 0..60)
}

proptest! {
    #![proptest_config(crate::properties::seeded(64))]

    #[test]
    fn replicas_converge_and_no_value_returns_that_one_of_them_has_replaced(events in events()) {
        let mut replicas: Vec<Replica> = (0..3).map(|writer| Replica::new(writer, Some(Saved::default()))).collect();
        let (mut files, mut rumors, mut replaced, mut sum) = (vec![Entries::new(); 3], Vec::new(), Vec::new(), 0);
        let (mut latest, mut has_forgotten) = (BTreeMap::new(), false);
        for (step, (node, time_of_day, event)) in (3..).zip(events) {
            match event {
                ReplicaEvent::Set(key, exists) => {
                    replaced.extend(replicas[node].get(&map(), &key.to_string().into()).cloned());
                    let write = set(&mut replicas[node], time_of_day, key, exists.then_some(step));
                    let written = (write.entry.stamp, write.entry.dot, exists.then_some(step));
                    rumors.push(write);
                    latest.entry(key).and_modify(|last| *last = written.max(*last)).or_insert(written);
                }
                ReplicaEvent::Add(amount) => {
                    sum += i64::from(amount);
                    rumors.push(replicas[node].add(NOW, time_of_day, &map(), amount.into()).unwrap());
                }
                ReplicaEvent::Rumor(which) => {
                    if let Some(write) = rumors.get(which % rumors.len().max(1)).cloned() {
                        replicas[node].merge(NOW, write).unwrap();
                    }
                }
                ReplicaEvent::Pull(peer, questions) => {
                    let [replica, peer] = replicas.get_disjoint_mut([node, (node + peer) % 3]).unwrap();
                    pull(replica, peer, questions);
                }
                ReplicaEvent::Forget => {
                    replicas[node].forget_removals(NOW, Duration::ZERO, u64::MAX);
                    has_forgotten = true;
                }
                ReplicaEvent::Restart => {
                    replicas[node] = restarted(&mut replicas[node], &mut files[node], step);
                }
            }
        }
        // a write can count as new on one replica and lose against a removal on the next, which takes a second round
        for (node, peer) in [(0, 1), (0, 2), (1, 0), (2, 0)].repeat(2) {
            let [replica, peer] = replicas.get_disjoint_mut([node, peer]).unwrap();
            pull(replica, peer, 99);
        }
        let entries = replicas[0].entries(&map());
        for replica in &replicas {
            prop_assert_eq!((replica.entries(&map()), replica.count(&map()), replica.seen()), (entries.clone(), sum, replicas[0].seen()));
        }
        prop_assert!(entries.iter().all(|(_, value)| !replaced.contains(value)));
        for (key, (.., value)) in latest.into_iter().filter(|(_, (.., value))| value.is_some() || !has_forgotten) {
            prop_assert_eq!(replicas[0].get(&map(), &key.to_string().into()).map(|value| value.read().unwrap()), value);
        }
    }
}

#[test]
fn comparisons_become_rare_if_only_a_peer_that_has_not_caught_up_differs() {
    let nodes = [1, 2].map(|port| NodeAddr::new("127.0.0.1", port));
    let (me, members) = (nodes[0].key(), Group::from_iter(nodes));
    for (has_caught_up, last_pause) in [(true, 1), (false, 16)] {
        let mut schedule = Schedule::default();
        schedule.set_members(&me, &members);
        schedule.declare_caught_up();
        let mut now = Duration::ZERO;
        for _ in 0..10 {
            now = schedule.due();
            let peer = schedule.next(now, &me, &members, 0).unwrap();
            schedule.ended(now, peer, &members, Outcome::Pulled { differed: true, has_caught_up });
        }
        assert_eq!(schedule.due(), now + Duration::from_secs(last_pause));
    }
}
