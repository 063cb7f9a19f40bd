//! The laws of merging, and the bounds of a layer.

use std::sync::Arc;

use proptest::{collection::vec, prelude::*};

use super::{
    Edit, MemberTable, NodeSet, Rosters, StoredGroups,
    declarations::Declaration,
    layer::{Base, Layer, MAX_REMOVALS, Mark, Return},
    layers::Side,
    snapshot::Snapshot,
    stamp::Stamp,
};
use crate::{
    bounds::Bounded,
    group::{Group, GroupConfig, Groups, Seat},
    identity::{Gid, NodeAddr},
    time::UnixMicros,
};

fn town() -> Gid {
    Gid::new("town").unwrap()
}

fn node(number: u16) -> NodeAddr {
    NodeAddr::new("127.0.0.1", 1_000 + number)
}

fn put(stamp: Stamp, members: impl IntoIterator<Item = u16>) -> Layer {
    let set = members.into_iter().map(node).collect();
    Layer::of_base(Base::of(stamp, Arc::new(GroupConfig::new(town())), Arc::new(set)))
}

fn add(stamp: Stamp, number: u16) -> Layer {
    Layer::of_mark(node(number).key(), Mark { stamp, seat: Some(node(number).into()) })
}

fn rem(stamp: Stamp, number: u16) -> Layer {
    Layer::of_mark(node(number).key(), Mark::out(stamp))
}

fn merged<'a>(layers: impl IntoIterator<Item = &'a Layer>) -> Layer {
    let mut all = Layer::default();
    for layer in layers {
        all.merge(layer.clone());
    }
    all
}

/// Few nodes and times, so that edits collide.
fn edit() -> impl Strategy<Value = Layer> {
    (0..8, 1..8_u64, 0..2_u64, 0..4_u16, 0..16_u16).prop_map(|(kind, time, author, number, bits)| {
        let stamp = Stamp { time: UnixMicros::new(time), author };
        match kind {
            0 => put(stamp, (0..4).filter(|member| (bits >> member) & 1 == 1)),
            1 => Layer::of_base(Base { stamp, put: None }),
            2 => add(stamp, number),
            3 => rem(stamp, number),
            4 => Layer { overruled: [((node(number).key(), u64::from(bits % 2)), stamp)].into(), ..rem(stamp, number) },
            5 => Layer { horizon: UnixMicros::new(time / 2), ..add(stamp, number) },
            6 => {
                let back = Return { removed: UnixMicros::new(time / 2), listed: stamp.time };
                Layer { returns: [(node(number).key(), back)].into(), ..add(stamp, number) }
            }
            _ => Layer { is_public: true, on_all: stamp, local_sets: [bits.into()].into(), ..add(stamp, number) },
        }
    })
}

fn layer() -> impl Strategy<Value = Layer> {
    vec(edit(), 0..6).prop_map(|edits| merged(&edits))
}

proptest! {
    #![proptest_config(crate::properties::seeded(256))]

    #[test]
    fn merging_is_commutative(one in layer(), other in layer()) {
        prop_assert_eq!(merged([&one, &other]), merged([&other, &one]));
    }

    #[test]
    fn merging_is_associative(first in layer(), second in layer(), third in layer()) {
        prop_assert_eq!(merged([&merged([&first, &second]), &third]), merged([&first, &merged([&second, &third])]));
    }

    #[test]
    fn merging_is_idempotent(layer in layer()) {
        prop_assert_eq!(merged([&layer, &layer]), layer);
    }

    #[test]
    fn the_hash_shows_whether_an_edit_was_news(layer in layer(), edit in edit()) {
        let edited = merged([&layer, &edit]);
        prop_assert_eq!(edited.hash() == layer.hash(), edited == layer);
    }

    #[test]
    fn a_snapshot_is_read_as_it_was_written(shared in layer(), private in layer()) {
        let written = Snapshot { shared, private, ..Snapshot::new(town()) };
        let read = Snapshot::from_value(&written.to_value().unwrap(), 0).unwrap();
        prop_assert_eq!(read.shared.hash(), written.shared.hash());
        prop_assert_eq!(read, written);
    }
}

#[test]
fn edits_on_all_of_the_same_moment_leave_no_difference_that_the_hash_hides() {
    let on_all = |author| {
        merged([&Layer {
            on_all: Stamp { time: UnixMicros::new(3), author },
            ..add(Stamp::relayed(UnixMicros::new(2)), 0)
        }])
    };
    assert_eq!(on_all(1).hash(), on_all(3).hash());
    assert_eq!(on_all(1), on_all(3));
}

#[test]
fn old_removals_are_forgotten_without_bringing_a_node_back_or_losing_one() {
    let early = merged(&[
        put(Stamp::relayed(UnixMicros::new(1)), [0, 1]),
        add(Stamp::relayed(UnixMicros::new(2)), 2),
        add(Stamp::relayed(UnixMicros::new(2)), 3),
    ]);
    let mut layer = merged([&early, &rem(Stamp::relayed(UnixMicros::new(3)), 1)]);
    for number in 3..MAX_REMOVALS as u16 + 10 {
        layer.merge(rem(Stamp::relayed(UnixMicros::new(number.into())), number));
    }
    layer.merge(layer.compaction(MAX_REMOVALS, |_| false).unwrap());
    assert!(layer.marks.len() < MAX_REMOVALS);
    assert!(!layer.mentions(&node(3).key()));
    layer.merge(early);
    assert_eq!([0, 1, 2, 3].map(|number| layer.seats(&node(number).key())), [true, false, true, false]);
}

#[test]
fn a_snapshot_that_no_edit_could_exceed_or_write_is_refused() {
    let misplaced =
        Layer::of_mark(node(0).key(), Mark { stamp: Stamp::relayed(UnixMicros::new(1)), seat: Some(node(1).into()) });
    for shared in [rem(Stamp::relayed(UnixMicros::new(u64::MAX)), 0), misplaced] {
        let written = Snapshot { shared, ..Snapshot::new(town()) }.to_value().unwrap();
        assert!(Snapshot::from_value(&written, 0).is_err());
    }
}

#[test]
fn a_removal_just_after_an_upgrade_outlasts_the_declaration_that_arrives_later() {
    const LIFE: u64 = 1_000;
    const CLOCK: u64 = 9_000_000;
    let members = Group::from_iter([0, 1].map(node));
    let put = Edit::Put(GroupConfig::new(town()), NodeSet::Nodes([node(0)].into_iter().collect()));
    for removal in [Edit::Rem(town(), node(1).sid().as_str().into()), put] {
        let mut groups = Groups::new(node(0));
        let mut rosters = Rosters::new(node(0).key(), true, &groups, &MemberTable::default());
        let stored = StoredGroups {
            views: [Gid::all(), town()].map(|gid| (GroupConfig::new(gid), members.clone())).into(),
            rosters: [].into(),
            left: &[].into(),
            lives: &[(node(1).key(), LIFE)].into(),
            written_at: None,
        };
        assert_eq!(rosters.restore(stored, CLOCK, &mut groups), []);
        rosters.edit_locally(removal, true, CLOCK, None, &mut groups).unwrap();
        for (life, is_listed) in [(LIFE, false), (10 * LIFE, true)] {
            rosters.merge_declaration(Declaration::partial(node(1), life, town()), &mut groups);
            assert_eq!(groups.lists(&town(), &node(1).key()), is_listed, "{life}");
        }
    }
}

#[test]
fn a_remembered_seat_outlasts_an_earlier_deletion_unless_that_has_overruled_its_start() {
    const STARTED: u64 = 5_000;
    let deletion = |millis: u64| {
        Layer::of_base(Base { stamp: Stamp::by(&node(1).key(), UnixMicros::from_millis(millis)), put: None })
    };
    let overruled = [((node(0).key(), STARTED), Stamp::relayed(UnixMicros::new(1_000)))].into();
    let by_slow_clock = Layer { overruled, ..deletion(STARTED - 1_000) };
    for (missed, stays) in
        [(deletion(STARTED - 1_000), true), (deletion(STARTED + 1_000), false), (by_slow_clock, false)]
    {
        let mut groups = Groups::new(node(0));
        let mut rosters = Rosters::new(node(0).key(), true, &groups, &MemberTable::default());
        rosters.merge_declaration(Declaration::partial(node(0), STARTED, town()), &mut groups);
        let restarted = Declaration::partial(node(0), 2 * STARTED, town());
        rosters.merge_declaration(Declaration { remembered: Some(vec![town()]), ..restarted }, &mut groups);
        assert!(groups.lists(&town(), &node(0).key()));
        rosters.write(&town(), Side::Shared, missed, &mut groups);
        assert_eq!(groups.lists(&town(), &node(0).key()), stays);
    }
}

#[test]
fn a_view_that_was_put_locally_follows_the_removal_and_the_return_of_a_declared_member() {
    const STARTED: u64 = 5_000;
    let at = |millis: u64| Stamp::by(&node(2).key(), UnixMicros::from_millis(millis));
    let mut groups = Groups::new(node(0));
    groups.meet([node(1)]);
    let mut rosters = Rosters::new(node(0).key(), true, &groups, &MemberTable::default());
    rosters.write(&town(), Side::Private, put(at(1), [0]), &mut groups);
    rosters.merge_declaration(Declaration::partial(node(1), STARTED, town()), &mut groups);
    assert!(groups.lists(&town(), &node(1).key()));

    let overruled = [((node(1).key(), STARTED), at(STARTED + 1))].into();
    rosters.write(&town(), Side::Shared, Layer { overruled, ..rem(at(STARTED + 1), 1) }, &mut groups);
    assert!(!rosters.rosters[&town()].follows);
    assert!(!groups.lists(&town(), &node(1).key()));

    rosters.write(&town(), Side::Shared, add(at(STARTED + 2), 1), &mut groups);
    assert!(groups.lists(&town(), &node(1).key()));
}

#[test]
fn an_add_that_has_the_key_of_an_earlier_put_gives_the_same_view_in_either_order() {
    let at = |micros: u64| Stamp::by(&node(0).key(), UnixMicros::new(micros));
    let mut set = Group::default();
    set.insert("0".parse().unwrap(), node(1));
    let put = Layer::of_base(Base::of(at(1), Arc::new(GroupConfig::new(town())), Arc::new(set)));
    let seat = Seat { node: node(0), keys: vec!["0".parse().unwrap()] };
    let add = Layer::of_mark(node(0).key(), Mark { stamp: at(2), seat: Some(seat) });
    for edits in [[&put, &add], [&add, &put]] {
        let mut groups = Groups::new(node(0));
        let mut rosters = Rosters::new(node(0).key(), true, &groups, &MemberTable::default());
        for edit in edits {
            rosters.write(&town(), Side::Shared, edit.clone(), &mut groups);
        }
        rosters.arrive(&node(1), &mut groups);
        let view = groups.get(&town()).unwrap();
        assert_eq!(view.sid_of(&node(0).key()), Some(&node(0).sid()));
        assert_eq!(view.get("0").unwrap().node, node(1));
    }
}

#[test]
fn a_member_at_its_limit_of_groups_gets_a_further_group_when_another_one_is_deleted() {
    let at = |micros: u64| Stamp::by(&node(1).key(), UnixMicros::new(micros));
    let mut groups = Groups::new(node(0)).within([(Bounded::Groups, 2)].into_iter().collect());
    let mut rosters = Rosters::new(node(0).key(), true, &groups, &MemberTable::default());
    let crew = Gid::new("crew").unwrap();
    rosters.write(&crew, Side::Shared, add(at(1), 0), &mut groups);
    rosters.write(&town(), Side::Shared, put(at(2), [0]), &mut groups);
    assert!(groups.has(&crew) && !groups.has(&town()));
    rosters.write(&crew, Side::Shared, Layer::of_base(Base { stamp: at(3), put: None }), &mut groups);
    assert!(!groups.has(&crew) && groups.lists(&town(), &node(0).key()));
}
