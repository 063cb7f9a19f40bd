//! The file cut, damaged and of another version; and a node's state from one process to the next.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use proptest::prelude::*;

use super::*;
use crate::Chance;
use crate::{
    clock::HybridTime,
    facts::FactStore,
    group::{GroupConfig, Groups},
    identity::{Gid, Nid, NodeAddr},
    rumor::{
        Answer, Context, Gossip, GossipConfig, Id, Ledger, Position, Request, Rumor, Urgency, streams::StoredGossip,
    },
    swim::{ClusterId, Incarnation, Input, Swim, SwimConfig},
    value::Value,
};

fn node(port: u16) -> NodeAddr {
    NodeAddr::new("127.0.0.1", port)
}

fn set(key: &str, value: &str) -> Change {
    Change::Set(key.to_owned(), value.to_owned())
}

/// A file with a first batch and these, and the entries after each of them.
fn file_of(batches: &[Vec<Change>]) -> (Vec<u8>, Vec<(usize, Entries)>) {
    let mut entries = Entries::from([("a".to_owned(), "1".to_owned())]);
    let mut file = create(&entries);
    let mut states = vec![(file.len(), entries.clone())];
    for batch in batches {
        let bytes = append(file.len() as u64, batch);
        file.extend_from_slice(&bytes);
        apply(batch, &mut entries);
        states.push((file.len(), entries.clone()));
    }
    (file, states)
}

#[test]
fn a_file_that_is_cut_anywhere_has_the_old_or_the_new_state() {
    let batches = [
        vec![set("a", "2"), set("seen/town/x", "7")],
        vec![Change::Remove("a".to_owned())],
        vec![Change::RemoveAll("seen/town/".to_owned()), set("b", "a text of some length")],
    ];
    let (file, states) = file_of(&batches);
    for length in 0..=file.len() {
        let whole = states.iter().rev().find(|(end, _)| *end <= length);
        match (read(&file[..length]), whole) {
            (Ok(contents), Some((end, entries))) => {
                assert_eq!((contents.length, &contents.entries), (*end as u64, entries), "{length}");
            }
            // the first batch gets its name when it is whole, so this is no crash
            (Err(FileError::Other | FileError::Damaged { .. }), None) => {}
            (read, _) => panic!("{length} bytes: {read:?}"),
        }
    }
}

#[test]
fn what_a_crash_leaves_after_the_last_batch_does_not_count() {
    let (file, states) = file_of(&[vec![set("a", "2")], vec![set("a", "3")]]);
    let last = states[1].0;
    for garbage in [vec![0; 100], file[last..file.len() - 1].to_vec(), b"\n#wb".repeat(9)] {
        let cut = [&file[..last], &garbage].concat();
        assert_eq!(read(&cut).unwrap().entries, states[1].1);
    }
}

#[test]
fn damage_that_is_not_that_of_a_crash_is_an_error() {
    let (file, states) = file_of(&[vec![set("a", "2")], vec![set("a", "3")]]);
    for at in states[0].0..states[1].0 {
        let mut damaged = file.clone();
        damaged[at] ^= 1;
        assert_eq!(read(&damaged), Err(FileError::Damaged { at: states[0].0 as u64 }), "byte {at}");
    }
    // a batch that is whole, and at the wrong place
    let moved = [&file[..states[0].0], &file[states[1].0..]].concat();
    assert_eq!(read(&moved).unwrap().entries, states[0].1);
}

#[test]
fn a_file_of_a_later_version_and_one_that_is_something_else_are_rejected() {
    assert_eq!(read(b"chinwag state 2\nwhatever"), Err(FileError::TooNew { version: 2 }));
    for other in [&b""[..], b"chinwag", b"chinwag state \n", b"chinwag state x\n", b"{}", b"chinwag state 123456789012"]
    {
        assert_eq!(read(other), Err(FileError::Other), "{:?}", String::from_utf8_lossy(other));
    }
    std::assert_matches!(read(b"chinwag state 1\n"), Err(FileError::Damaged { .. }));
}

#[test]
fn an_invalid_entry_is_named_and_one_of_a_later_version_ignored() {
    let read = |key: &str, value: &str| Memory::read(&Entries::from([(key.to_owned(), value.to_owned())]));
    for (key, value) in [
        ("life", "x"),
        ("node", "nowhere"),
        ("member/12", "1"),
        ("group/town", "{}"),
        ("tag/zone", "b"),
        // an array with a billion holes
        ("tag/zone", r#"{"type":"array","value":{"1000000000":{"type":"number","value":"1"}}}"#),
        ("cluster", "0"),
        ("seen/town/12/1", "1 2 -"),
        ("gossip/town", "1"),
        ("stay/town", "noon"),
        ("stream/town/12/1", "1/1/1/0 1/1/1/0 0 0 desk"),
    ] {
        assert_eq!(read(key, value), Err(FileError::Invalid { key: key.to_owned() }));
    }
    let nid = node(1).key();
    for stretches in ["5-6@0", "8-7@0", "8-9@0 10-11@0", "8-9"] {
        assert!(read(&format!("seen/town/{nid}/1"), &format!("5 0 - {stretches}")).is_err(), "{stretches}");
    }
    for key in ["color/of/the/bikeshed", "life/span"] {
        assert_eq!(read(key, "7"), Ok(Memory::default()), "{key}");
    }
}

#[test]
fn a_life_is_never_used_again() {
    let (mut entries, mut lives) = (Entries::new(), Vec::new());
    // the clock stands still, goes on, and is set back
    for now in [1_000, 1_000, 1_001, 5_000, 200] {
        let mut memory = Memory::read(&entries).unwrap();
        let life = memory.begin(&mut entries, &node(1), now);
        let mut recorder = Recorder::new(&memory);
        // peers know later lives: those that are reserved need no change, and the next ones are stored
        recorder.life(life + RESERVED_LIVES);
        assert_eq!(recorder.take(), []);
        recorder.life(life + RESERVED_LIVES + 1);
        apply(&recorder.take(), &mut entries);
        lives.push((life, life + RESERVED_LIVES + 1));
    }
    assert!(lives.windows(2).all(|pair| pair[0].1 < pair[1].0), "{lives:?}");
}

fn hear(machine: &mut Gossip<Nid, u32>, sequence: u64) -> Answer<Nid, u32> {
    let members = [node(1).key(), node(2).key()];
    let mut chance = Chance::new(1);
    let mut context = Context { now: Duration::from_secs(1), view: &members[..], fanout: 1, chance: &mut chance };
    let id = Id::Numbered { origin: node(2).key(), token: 1, sequence };
    let stamp = HybridTime::new(100 + sequence);
    let previous = Some(Position { sequence: sequence - 1, messages: sequence - 1, ..Position::default() });
    let (age, urgency, message) = (Duration::ZERO, Urgency::Normal, 7);
    let rumor = Rumor { id, hop: 1, stamp, previous, age, urgency, replay: false, size: 10.into(), message };
    let mut out = Vec::new();
    let answer = machine.respond(&mut context, Some(members[1]), Request::Push(rumor.clone()), &mut out);
    while machine.deliver(&mut context, &mut out) {
        machine.ledger_mut().begin(&rumor.id, 1);
        machine.ledger_mut().finish(&rumor.id, 1);
    }
    answer
}

fn resumed(stored: StoredGossip<Nid>) -> Gossip<Nid, u32> {
    let (config, stay) = (Arc::new(GossipConfig::default()), stored.stay);
    let ledger = Ledger::restore(stored, HybridTime::ZERO, config.retained_age);
    Gossip::resume(node(1).key(), config, ledger, stay)
}

#[test]
fn a_state_is_the_same_in_the_next_process() {
    let (me, gid) = (node(1), Gid::new("town").unwrap());
    let mut entries = Entries::new();
    let mut memory = Memory::read(&entries).unwrap();
    let life = memory.begin(&mut entries, &me, 1_000);
    let mut recorder = Recorder::new(&memory);

    let mut groups = Groups::new(me.clone());
    let config = GroupConfig::new(gid.clone()).with("subset", "log");
    groups.put(config.clone(), [me.clone(), node(2)].into()).unwrap();
    let mut swim = Swim::new(me.key(), life, SwimConfig::default()).unwrap();
    let mut chance = Chance::new(1);
    let _ = swim.handle(Duration::ZERO, Input::Know(node(2).key(), Incarnation::of_life(7)), &mut chance);
    swim.return_to_cluster(&[ClusterId::new(5).unwrap(), ClusterId::new(9).unwrap()]);
    let mut facts = FactStore::new(&me, life);
    facts.set("tag/zone", Some("b".into())).unwrap();
    facts.set("tag/shelf", Some(3.into())).unwrap();
    facts.set("offer/inventory", Some(Value::Null)).unwrap();
    let configured = BTreeMap::from([("zone".to_owned(), Value::from("b"))]);
    let mut machine = resumed(StoredGossip { stay: Some(HybridTime::new(50)), ..StoredGossip::default() });
    assert_eq!(hear(&mut machine, 1), Answer::Fresh);

    let mut record = |recorder: &mut Recorder, groups: &Groups| {
        assert_eq!(recorder.views(groups, |_| Default::default()), []);
        recorder.members(&swim);
        recorder.tags(facts.facts_of(&me.key()).unwrap(), &configured);
        recorder.birth(HybridTime::new(40));
        recorder.gossip(&gid, machine.stay(), machine.ledger_mut());
        recorder.take()
    };
    let first = record(&mut recorder, &groups);
    apply(&first, &mut entries);
    assert_eq!(record(&mut recorder, &groups), [], "nothing has changed");
    let service = |gid: &Gid, name: &str, functions: &str, offered| Service {
        rights: if offered { crate::call::Rights::TOOL } else { crate::call::Rights::ALL },
        gid: gid.clone(),
        name: name.to_owned(),
        service: functions.into(),
        offered,
    };
    let math = service(&gid, "math", "functions", false);
    let local = Gid::local();
    for put in [
        math.clone(),
        service(&local, "clock", "before", false),
        service(&local, "clock", "now", true),
        service(&local, "news", "before", true),
        service(&local, "news", "now", false),
    ] {
        recorder.put_service(&put).unwrap();
        // each in a batch of its own, so that the next one replaces what is stored
        apply(&recorder.take(), &mut entries);
    }
    recorder.performing(3);
    apply(&recorder.take(), &mut entries);

    let mut next = Memory::read(&read(&create(&entries)).unwrap().entries).unwrap();
    assert_eq!(next.node, Some(me.clone()));
    assert_eq!(next.lives, BTreeMap::from([(node(2).key(), 7)]));
    assert_eq!(next.cluster.iter().map(|id| id.number()).collect::<Vec<_>>(), [5, 9]);
    assert_eq!(next.tags, BTreeMap::from([("shelf".to_owned(), Value::from(3))]));
    let expected = [service(&local, "clock", "now", true), service(&local, "news", "now", false), math];
    assert_eq!(next.services, expected);
    assert_eq!(next.performing, 3);
    let names: Vec<&Gid> = next.groups.iter().map(|(config, _)| &config.gid).collect();
    assert_eq!(names, [&Gid::all(), &gid]);
    assert_eq!(next.groups[1], (config, (*groups.get(&gid).unwrap()).clone()));
    assert_eq!(next.groups_of(&me.key()).collect::<Vec<_>>(), [&gid]);
    next.begin(&mut entries, &me, 2_000);
    let mut resumed = resumed(next.gossip.groups.remove(&gid).unwrap());
    assert_eq!((next.gossip.born, resumed.stay()), (Some(HybridTime::new(40)), Some(HybridTime::new(50))));
    assert_eq!([1, 2].map(|sequence| hear(&mut resumed, sequence)), [Answer::Had, Answer::Fresh]);

    // the group is deleted, with its services and what was seen there
    groups.del(&gid).unwrap();
    recorder.views(&groups, |_| Default::default());
    recorder.forget_gossip(|_| false, HybridTime::new(200));
    apply(&recorder.take(), &mut entries);
    assert_eq!(entries.keys().filter(|key| key.contains("/town")).count(), 0, "{entries:?}");
}

#[test]
fn a_batch_that_could_not_be_written_is_written_with_the_next_one() {
    let gid = Gid::new("town").unwrap();
    let mut recorder = Recorder::new(&Memory::default());
    let put = |recorder: &mut Recorder, name: &str, value: Option<&str>| {
        let Some(value) = value else { return recorder.remove_service(&gid, name) };
        let service = Service {
            gid: gid.clone(),
            name: name.to_owned(),
            service: value.into(),
            offered: false,
            rights: crate::call::Rights::ALL,
        };
        recorder.put_service(&service).unwrap();
    };
    put(&mut recorder, "a", Some("1"));
    put(&mut recorder, "b", Some("1"));
    let failed = recorder.take();
    put(&mut recorder, "a", Some("2"));
    put(&mut recorder, "b", None);
    recorder.put_back(failed);
    let mut entries = Entries::new();
    apply(&recorder.take(), &mut entries);
    assert_eq!(entries.into_iter().collect::<Vec<_>>(), [("service/town/a".into(), crate::wire::encode(&"2".into()))]);
}

proptest! {
    #![proptest_config(crate::properties::seeded(256))]

    #[test]
    fn no_file_makes_the_reader_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), at in any::<prop::sample::Index>()) {
        let (mut file, _) = file_of(&[vec![set("life", "7")], vec![set("tag/x", "1")]]);
        let at = at.index(file.len());
        file.splice(at.., bytes);
        if let Ok(contents) = read(&file) {
            let _ = Memory::read(&contents.entries);
        }
    }
}
