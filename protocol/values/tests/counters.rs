use std::collections::BTreeSet;

use super::*;

const AGE: Duration = Duration::from_secs(60);

fn visits() -> Text {
    "visits".into()
}

fn add(replica: &mut Replica, amount: i64) -> ValueWrite {
    replica.add(NOW, 1, &visits(), amount).unwrap()
}

fn remove(replica: &mut Replica) -> Vec<ValueWrite> {
    replica.remove_counter(NOW, &visits()).unwrap()
}

/// A counter as an export has it.
#[derive(Clone, Default)]
struct Backup {
    value: i64,
    shares: Vec<Share>,
}

impl Backup {
    fn of(replica: &Replica) -> Backup {
        let shares = replica.shares(&visits()).map(|share| share.to_string().parse().unwrap()).collect();
        Backup { value: replica.count(&visits()), shares }
    }

    fn restore(&self, replica: &mut Replica) -> Vec<ValueWrite> {
        let writes = replica.restore_counter(NOW, 1, &visits(), self.value, &self.shares).unwrap();
        assert_eq!(replica.count(&visits()), self.value);
        writes
    }
}

/// Lets all replicas compare, and returns the sum on which they agree.
fn agreed(replicas: &mut [Replica]) -> i64 {
    let others = Vec::from_iter(1..replicas.len());
    let round = others.iter().map(|other| [0, *other]).chain(others.iter().map(|other| [*other, 0]));
    for pair in Vec::from_iter(round).repeat(2) {
        let [replica, peer] = replicas.get_disjoint_mut(pair).unwrap();
        pull(replica, peer, 99);
    }
    let sums = BTreeSet::from_iter(replicas.iter().map(|replica| replica.count(&visits())));
    assert_eq!(sums.len(), 1, "{sums:?}");
    replicas[0].count(&visits())
}

fn replicas<const N: usize>() -> [Replica; N] {
    std::array::from_fn(|index| Replica::new(index as u64 + 1, Some(Saved::default())))
}

#[test]
fn two_removals_at_once_take_away_what_they_have_seen_once_and_keep_the_rest() {
    let mut replicas = replicas::<3>();
    add(&mut replicas[0], 1_000_000);
    agreed(&mut replicas);
    let seen_by_one = add(&mut replicas[0], 20);
    replicas[1].merge(NOW, seen_by_one).unwrap();
    add(&mut replicas[0], 3);
    remove(&mut replicas[1]);
    remove(&mut replicas[2]);
    assert_eq!(agreed(&mut replicas), 3);
    for replica in &mut replicas {
        replica.forget_removals(AGE, AGE, u64::MAX);
    }
    assert_eq!(agreed(&mut replicas), 3);
}

#[test]
fn a_removal_is_kept_while_a_member_is_away_and_then_leaves_nothing() {
    let mut replicas = replicas::<2>();
    add(&mut replicas[1], 1_000);
    agreed(&mut replicas);
    remove(&mut replicas[0]);
    add(&mut replicas[1], 1);
    replicas[0].note_absence(100 * AGE);
    replicas[0].forget_removals(100 * AGE, AGE, u64::MAX);
    assert_eq!(agreed(&mut replicas), 1);

    remove(&mut replicas[0]);
    replicas[0].forget_removals(101 * AGE, AGE, u64::MAX);
    assert_eq!(agreed(&mut replicas), 0);
    for replica in &replicas {
        assert_eq!((replica.figures().entries, replica.figures().removals, replica.own_shares.len()), (0, 0, 0));
    }
}

#[test]
fn removals_that_wait_for_an_absent_member_stay_within_a_part_of_the_room() {
    const ROOM: usize = 80_000;
    let mut replica = Replica::new(1, None).within(&crate::allowance::Allowance::new(ROOM));
    for number in 0..10_000 {
        let now = AGE * number;
        let counter = number.to_string().into();
        replica.add(now, 1, &counter, 1).unwrap();
        replica.remove_counter(now, &counter).unwrap();
        replica.note_absence(now);
        replica.forget_removals(now, AGE, u64::MAX);
        assert!(replica.figures().bytes < ROOM as u64 / 7);
    }
}

#[test]
fn a_restored_counter_counts_once_beside_a_member_that_returns_and_beside_another_import() {
    let [mut returning, mut one, mut other] = replicas();
    add(&mut returning, 1_000);
    let backup = Backup::of(&returning);
    add(&mut returning, 5);
    backup.restore(&mut one);
    backup.restore(&mut other);
    assert_eq!(agreed(&mut [one, other, returning]), 1_005);

    let older = Backup { value: 7, shares: Vec::new() };
    let mut importers = replicas::<2>();
    for importer in &mut importers {
        older.restore(importer);
    }
    assert_eq!(agreed(&mut importers), 7);
}

#[test]
fn a_backup_from_before_a_deletion_outlasts_a_member_that_was_away() {
    let [mut away, mut member] = replicas();
    away.set_era(Era { began: 10, deleted: 0 });
    add(&mut away, 1_000);
    let backup = Backup::of(&away);
    add(&mut away, 5);
    let afresh = Era { began: 30, deleted: 20 };
    member.set_era(afresh);
    backup.restore(&mut member);
    pull(&mut away, &member, 99);
    away.set_era(afresh);
    assert_eq!(agreed(&mut [member, away]), 1_000);
}

#[derive(Clone, Debug)]
enum CounterEvent {
    Add,
    Remove,
    /// A node gets one of the writes so far.
    Rumor(usize),
    Pull(usize),
    Restart,
}

fn counter_events() -> impl Strategy<Value = Vec<(usize, CounterEvent)>> {
    let event = prop_oneof![
        5 => Just(CounterEvent::Add),
        2 => Just(CounterEvent::Remove),
        4 => any::<usize>().prop_map(CounterEvent::Rumor),
        3 => (1..3_usize).prop_map(CounterEvent::Pull),
        1 => Just(CounterEvent::Restart),
    ];
    prop::collection::vec((0..3_usize, event), 0..50)
}

/// Three replicas. Each addition is a bit of its own, so a sum shows which additions it counts.
struct History {
    replicas: [Replica; 3],
    files: [Entries; 3],
    rumors: Vec<ValueWrite>,
    steps: u64,
    added: i64,
    removed: i64,
}

impl History {
    fn of(events: Vec<(usize, CounterEvent)>) -> History {
        let mut history = History {
            replicas: replicas(),
            files: Default::default(),
            rumors: Vec::new(),
            steps: 0,
            added: 0,
            removed: 0,
        };
        for (node, event) in events {
            history.play(node, event);
        }
        history
    }

    fn play(&mut self, node: usize, event: CounterEvent) {
        self.steps += 1;
        let replica = &mut self.replicas[node];
        match event {
            CounterEvent::Add => {
                self.added |= 1 << self.steps;
                self.rumors.push(add(replica, 1 << self.steps));
            }
            CounterEvent::Remove => {
                self.removed |= replica.count(&visits());
                self.rumors.extend(remove(replica));
                assert_eq!(replica.count(&visits()), 0);
            }
            CounterEvent::Rumor(which) => {
                if let Some(write) = self.rumors.get(which % self.rumors.len().max(1)) {
                    replica.merge(NOW, write.clone()).unwrap();
                }
            }
            CounterEvent::Pull(peer) => {
                let [replica, peer] = self.replicas.get_disjoint_mut([node, (node + peer) % 3]).unwrap();
                pull(replica, peer, 99);
            }
            CounterEvent::Restart => *replica = restarted(replica, &mut self.files[node], 10 + self.steps),
        }
    }
}

proptest! {
    #![proptest_config(crate::properties::seeded(128))]

    #[test]
    fn the_sum_has_exactly_the_additions_that_no_removal_has_seen(events in counter_events()) {
        let mut history = History::of(events);
        let expected = history.added & !history.removed;
        prop_assert_eq!(agreed(&mut history.replicas), expected);
        for replica in &mut history.replicas {
            replica.forget_removals(AGE, AGE, u64::MAX);
        }
        prop_assert_eq!(agreed(&mut history.replicas), expected);
    }

    #[test]
    fn a_backup_that_blank_nodes_import_changes_no_sum_of_the_members_that_return(
        before in counter_events(), after in counter_events(), source in 0..3_usize,
    ) {
        let mut history = History::of(before.into_iter().take(25).collect());
        let backup = Backup::of(&history.replicas[source]);
        for (node, event) in after.into_iter().take(25) {
            history.play(node, event);
        }
        let mut all = Vec::from(history.replicas);
        for writer in [100, 101] {
            let mut blank = Replica::new(writer, None);
            backup.restore(&mut blank);
            all.push(blank);
        }
        prop_assert_eq!(agreed(&mut all), history.added & !history.removed);
    }

    #[test]
    fn imports_at_once_bring_a_counter_to_the_value_of_the_record_whatever_came_since(
        before in counter_events(), after in counter_events(), edited in prop::option::of(-9..9_i64), forgets: bool,
    ) {
        let mut history = History::of(before.into_iter().take(25).collect());
        let mut backup = Backup::of(&history.replicas[0]);
        backup.value = edited.unwrap_or(backup.value);
        for (node, event) in after.into_iter().take(25) {
            history.play(node, event);
        }
        agreed(&mut history.replicas);
        if forgets {
            history.replicas[0].forget_removals(AGE, AGE, u64::MAX);
        }
        let writes = backup.restore(&mut history.replicas[0]);
        backup.restore(&mut history.replicas[1]);
        for write in writes {
            history.replicas[2].merge(NOW, write).unwrap();
        }
        prop_assert_eq!(agreed(&mut history.replicas), backup.value);
        prop_assert!(backup.restore(&mut history.replicas[2]).is_empty());
        remove(&mut history.replicas[2]);
        prop_assert_eq!(agreed(&mut history.replicas), 0);
        backup.restore(&mut history.replicas[1]);
        prop_assert_eq!(agreed(&mut history.replicas), backup.value);
    }
}
