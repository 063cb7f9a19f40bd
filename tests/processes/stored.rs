//! The folders that past releases wrote open whole. `tests/stored/README.md` says how they were made.

#![cfg(unix)]

use std::{
    collections::BTreeSet,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Stdio,
};

use chinwag_protocol::{
    call::Rights,
    durable::{self, Memory},
    group::{Group, Groups},
    identity::Nid,
    roster::{MemberTable, Rosters, StoredGroups},
    rumor::streams::StoredGossip,
    value::Value,
    wire,
};
use serde_json::{Value as Json, json};

use crate::support::{
    folder::Folder,
    process::{Process, StreamReader, run, text},
    program::node_command,
    *,
};

/// The address of the node that wrote the folders. Both belong to it.
const WRITER: &str = "127.36.9.1:29361";

/// The NIDs of the member that stayed, of the member that left, and of an origin of gossip that was no member.
const STAYED: &str = "dff382510c0d0c72c77fa1d1df580a31ac638ecb6410b1ddb058937912d75c2a";
const LEFT: &str = "c73e10dcbf68aa7a8e0149056f3104bc7f844a1c3b7ff31cf16f4d244d366eb5";
const STRANGER: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";

fn released(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/stored/36db9e5").join(name)
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy(&from, &to);
        } else {
            fs::copy(from, to).unwrap();
        }
    }
}

/// The program on a copy of a released folder. It advertises the address of the writer and listens on a free port.
struct Successor {
    process: Process,
    address: SocketAddr,
    log: StreamReader,
    folder: Folder,
}

impl Successor {
    fn start(option: &str, stored: &Path) -> Successor {
        let folder = Folder::new("stored");
        copy(stored, &folder.0);
        let port = free().port();
        let mut command = node_command(&["--port", &port.to_string(), "--advertise", WRITER, option, folder.path()]);
        command.args(["--cluster", "kitchen"]);
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let log = StreamReader::start(child.stderr.take().unwrap());
        Successor { process: Process::listening(child), address: ([127, 0, 0, 1], port).into(), log, folder }
    }

    fn call(&self, arguments: &[&str]) -> Json {
        let output = run(&[&["call"], arguments, &["--json", "--connect", &self.address.to_string()]].concat());
        assert!(output.status.success(), "{arguments:?}: {}", text(&output.stderr));
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Returns a value of the store in the wire format, which keeps the types that JSON lacks.
    fn stored(&self, gid: &str, key: &str) -> Json {
        let arguments = Value::from(vec![object([("gid", gid.into()), ("key", key.into())])]);
        let response = raw(self.address, &put("/local/store/get", &wire::encode(&arguments)));
        assert!(response.starts_with("HTTP/1.1 200"), "{gid} {key:?}: {response}");
        let mut answer: Json = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
        answer["value"]["1"].take()
    }
}

fn memory(folder: &Path) -> Memory {
    Memory::read(&durable::read(&fs::read(folder.join("state")).unwrap()).unwrap().entries).unwrap()
}

/// Reads a file of ef916847 or later, and puts the members that are away where earlier releases have them.
fn memory_with_absent_members(folder: &Path) -> Memory {
    let entries = durable::read(&fs::read(folder.join("state")).unwrap()).unwrap().entries;
    let mut memory = Memory::read(&entries).unwrap();
    let me = memory.node.clone().unwrap();
    let mut views = Groups::new(me.clone());
    let mut rosters = Rosters::new(me.key(), true, &views, &MemberTable::default());
    let stored = StoredGroups {
        views: memory.groups.clone(),
        rosters: durable::read_rosters(&entries).unwrap(),
        left: &memory.left,
        lives: &memory.lives,
        written_at: None,
    };
    rosters.restore(stored, 0, &mut views);
    let departures = durable::StoredDepartures::read(&entries);
    rosters.restore_absences(departures.nodes(), &mut views);
    for (config, members) in &mut memory.groups {
        for (_, member) in rosters.away(&config.gid, &views).iter() {
            let has_left = departures.gone[&member.nid].departure.has_left;
            let set = if has_left { memory.left.entry(config.gid.clone()).or_default() } else { &mut *members };
            set.add(member.node.clone());
        }
    }
    memory
}

fn plain(value: &Value) -> Json {
    serde_json::from_str(&wire::encode_plain_within(value, usize::MAX).unwrap()).unwrap()
}

/// The address of the node with this number, as JSON.
fn at(number: u8) -> Json {
    json!({"ip": format!("127.36.9.{number}"), "port": 29361})
}

/// The id of the cluster and the life of the member that stayed, in the folder of each release.
const OF_36DB9E5: (u64, u64) = (17_047_502_761_898_437_455, 1_798_241_719_853);
const OF_065608AC: (u64, u64) = (7_716_726_540_436_282_675, 1_798_300_159_004);
const OF_DEE50EC4: (u64, u64) = (15_134_460_041_163_269_955, 1_798_368_800_528);
const OF_4677255B: (u64, u64) = (11_226_163_498_739_499_034, 1_798_566_382_473);
const OF_E211851D: (u64, u64) = (3_649_826_626_452_228_037, 1_798_634_716_964);
const OF_CA0F0E25: (u64, u64) = (4_869_102_845_148_189_278, 1_798_724_482_414);
const OF_8BF17145: (u64, u64) = (7_725_986_090_092_954_279, 1_798_846_314_214);
const OF_EF916847: (u64, u64) = (7_727_029_872_249_344_303, 1_799_089_338_141);
const OF_D05FFE21: (u64, u64) = (7_728_439_819_001_376_341, 1_799_417_616_508);

/// Checks the part of the state that neither a restart nor time changes.
fn assert_lasting_state(memory: &Memory, (cluster, life): (u64, u64)) {
    assert_eq!(memory.node.as_ref().unwrap().to_string(), WRITER);
    assert_eq!(memory.cluster.iter().map(|id| id.number()).collect::<Vec<_>>(), [cluster]);
    assert_eq!(Vec::from_iter(memory.lives.clone()), [(STAYED.parse().unwrap(), life)]);

    let nodes = |group: &Group| plain(&group.to_value());
    let groups = memory.groups.iter().map(|(config, members)| json!([plain(&config.to_value()), nodes(members)]));
    let both = json!({"c657d": at(1), "dff38": at(2)});
    let expected = json!([
        ["all", both],
        [{"gid": "empty", "note": {"floors": [1, 2]}}, {}],
        [{"gid": "pair", "subset": "log", "tick": 100}, both],
        ["town", both],
    ]);
    assert_eq!(groups.collect::<Json>(), expected);
    let left: Json = memory.left.iter().map(|(gid, left)| (gid.as_str(), nodes(left))).collect();
    assert_eq!(left, json!({"all": {"c73e1": at(3)}, "town": {"c73e1": at(3)}}));

    let tags: Json = memory.tags.iter().map(|(name, value)| (name.as_str(), plain(value))).collect();
    assert_eq!(tags, json!({"zone": "b", "größe/max": {"cores": 2, "disks": ["a", null]}}));

    let services = memory.services.iter().map(|one| (one.gid.as_str(), one.name.as_str(), one.offered, one.rights));
    let expected = [
        ("local", "desk", true, Rights::TOOL),
        ("local", "math", false, Rights::TOOL),
        ("pair", "sums", false, Rights::ALL),
    ];
    assert_eq!(services.collect::<Vec<_>>(), expected);
}

/// A running node forgets old rumors, so this test reads the file as the node does at its start.
#[test]
fn the_state_file_of_36db9e5_is_read_whole() {
    let memory = memory(&released("data"));
    assert_lasting_state(&memory, OF_36DB9E5);
    assert_eq!((memory.life, memory.performing), (1_798_241_719_749, 1));

    let shown = |stored: &StoredGossip<Nid>| {
        let opaque = stored.streamless.iter().map(|(id, stamp)| json!([id.to_string(), stamp.get()]));
        let numbered = stored.inherited.iter().map(|(life, sequences)| {
            json!([
                life.origin.to_string(),
                life.token,
                Vec::from_iter(sequences.iter().map(|seen| [seen.start(), seen.end()]))
            ])
        });
        opaque.chain(numbered).collect::<Json>()
    };
    let seen: Json = memory.gossip.groups.iter().map(|(gid, stored)| (gid.as_str(), shown(stored))).collect();
    let expected = json!({
        "all": [[LEFT, 1798241719978_u64, [[0, 1]]]],
        "pair": [[STAYED, 1798241719853_u64, [[0, 1]]]],
        "town": [
            ["opaque/1", 1798241722213824_u64],
            [STRANGER, 1798241722000_u64, [[0, 0], [7, 7]]],
            [STAYED, 1798241719853_u64, [[0, 3]]],
        ],
    });
    assert_eq!(seen, expected);
}

#[test]
fn a_node_continues_with_the_data_directory_of_36db9e5() {
    let mut node = Successor::start("--data-dir", &released("data"));
    node.log.shows("ended while it performed 1 messages");
    for gid in ["all", "pair", "town"] {
        assert_eq!(node.call(&["local", "groups", "get", gid]), json!({"c657d": at(1)}), "{gid}");
    }
    assert_eq!(node.call(&["local", "groups", "get", "empty"]), json!({}));
    let members = node.call(&["local", "membership", "list"]);
    assert_eq!(members["c657d"]["tags"], json!({"zone": "b", "größe/max": {"cores": 2, "disks": ["a", null]}}));
    assert!(members["c657d"]["life"].as_u64().unwrap() > 1_798_241_719_749, "{members}");
    assert_eq!(members["dff38"]["life"], 1_798_241_719_853_u64);
    assert_eq!([&members["dff38"]["status"], &members["c73e1"]["status"]], ["failed", "left"]);
    if cfg!(feature = "scripts") {
        assert_eq!(node.call(&["local", "math", "double", "4"]), 8);
        assert_eq!(node.call(&["pair", "sums", "triple", "4"]), 12);
        assert_eq!(node.call(&["town", "desk", "next", "4"]), 5);
    }

    // the state that the node writes in turn has lost nothing
    node.process.signal("-TERM");
    node.process.ended();
    let memory = memory_with_absent_members(&node.folder.0);
    assert!(memory.life > 1_798_241_719_749, "the node has written the file");
    assert_lasting_state(&memory, OF_36DB9E5);
}

#[test]
fn a_node_has_every_value_in_the_store_of_36db9e5() {
    let typed = |kind: &str, value: Json| json!({"type": kind, "value": value});
    let scalar = |kind: &str, value: &str| typed(kind, value.into());
    let number = |value: &str| scalar("number", value);
    let array = |items: &[Json]| {
        typed("array", items.iter().enumerate().map(|(index, item)| (index.to_string(), item.clone())).collect())
    };
    let record = |fields: Json| typed("object", fields);
    let error = json!({"name": scalar("string", "Error"), "message": scalar("string", "boom"), "cause": scalar("undefined", "")});
    let list = array(&[number("1"), scalar("string", "b"), array(&[scalar("null", "")])]);
    let groups = json!({
        "local": {
            "text": scalar("string", "plain"),
            "015abd7f5cc57a2dd94b7590f04ad8084273905ee33ec5cebeae62276a97f862": record(json!({"a": number("1")})),
        },
        "town": {"text": array(&[number("1"), number("2"), number("3")])},
        "odd": {
            " ": number("1"),
            "../up": number("5"),
            "__proto__": number("9"),
            "a/b\\c": number("5"),
            "größe 🦀": number("8"),
            "line\nbreak \"quoted\"": number("19"),
        },
        "kinds": {
            "bigint": scalar("bigint", "1180591620717411303424"),
            "boolean": scalar("boolean", "true"),
            // a reference is a path from the root of the answer, in which the value is element 1
            "cycle": record(json!({"self": typed("reference", json!([1]))})),
            "date": scalar("date", "1970-01-02T00:00:00.000Z"),
            "error": typed("error", record(error)),
            "function": scalar("function", "(x) => x + 1"),
            "nan": number("NaN"),
            "nested": record(json!({"list": list, "empty": record(json!({}))})),
            "null": scalar("null", ""),
            "number": number("-1.5e+300"),
            "shared": array(&[record(json!({"n": number("1")})), typed("reference", json!([1, 0]))]),
            "text": scalar("string", "two\nlines ü"),
            "undefined": scalar("undefined", ""),
        },
    });

    let node = Successor::start("--store", &released("store"));
    for (gid, values) in groups.as_object().unwrap() {
        let values = values.as_object().unwrap();
        let mut keys: Vec<&String> = values.keys().collect();
        keys.sort();
        assert_eq!(node.call(&["local", "store", "get", &json!({"gid": gid}).to_string()]), json!(keys));
        for (key, value) in values {
            assert_eq!(node.stored(gid, key), *value, "{gid} {key:?}");
        }
    }
    assert_eq!(node.call(&["local", "status", "get", "load"])["store.values"]["held"], 22);
}

#[test]
fn a_node_has_the_maps_and_counters_of_a_stored_data_directory() {
    let node = Successor::start("--data-dir", &released("../values"));
    assert_eq!(node.call(&["town", "maps", "entries", "flags"]), json!({"dark": true, "größe": {"sizes": [1, 2.5]}}));
    assert_eq!(node.call(&["town", "counters", "get", "visits"]), 5);
}

#[test]
fn a_node_continues_with_the_data_directory_of_065608ac_and_has_its_values() {
    continue_with_values(released("../065608ac/data"), OF_065608AC);
}

#[test]
fn a_node_continues_with_the_data_directory_of_dee50ec4_and_has_its_values() {
    continue_with_values(released("../dee50ec4/data"), OF_DEE50EC4);
}

#[test]
fn a_node_continues_with_the_data_directory_of_4677255b_and_has_its_values() {
    continue_with_values(released("../4677255b/data"), OF_4677255B);
}

#[test]
fn a_node_continues_with_the_data_directory_of_e211851d_and_has_its_values() {
    continue_with_values(released("../e211851d/data"), OF_E211851D);
}

#[test]
fn a_node_continues_with_the_data_directory_of_ca0f0e25_and_has_its_values() {
    continue_with_values(released("../ca0f0e25/data"), OF_CA0F0E25);
}

#[test]
fn a_node_continues_with_the_data_directory_of_8bf17145_and_has_its_values() {
    continue_with_values(released("../8bf17145/data"), OF_8BF17145);
}

#[test]
fn a_node_continues_with_the_data_directory_of_ef916847_and_has_its_values() {
    let stored = released("../ef916847/data");
    assert_lasting_state(&memory_with_absent_members(&stored), OF_EF916847);
    run_with_values(&stored, OF_EF916847);
}

#[test]
fn a_node_continues_with_the_data_directory_of_d05ffe21_and_has_its_values() {
    let stored = released("../d05ffe21/data");
    assert_lasting_state(&memory_with_absent_members(&stored), OF_D05FFE21);
    run_with_values(&stored, OF_D05FFE21);
}

#[test]
fn a_node_imports_the_export_of_dee50ec4() {
    import_and_export(released("../dee50ec4/export.jsonl"), &["export", "town", "--plain"]);
}

#[test]
fn a_node_imports_the_sealed_export_of_4677255b() {
    import_and_export(released("../4677255b/sealed.jsonl"), &["export", "town", "--sealed"]);
}

fn import_and_export(export: PathBuf, command: &[&str]) {
    let node = Process::start(&["--port", "0", "--group", "town"]);
    let on_node = |arguments: &[&str]| run(&[arguments, &["--connect", &node.node.to_string()]].concat());
    let imported = on_node(&["import", "town", export.to_str().unwrap()]);
    assert!(imported.status.success(), "{}", text(&imported.stderr));
    // the record of a counter has gained its shares
    let record = |line: &str| line.split_once(r#","shares":"#).map_or(line.to_owned(), |(rest, _)| format!("{rest}}}"));
    let lines = |export: String| BTreeSet::from_iter(export.lines().map(record));
    assert_eq!(lines(text(&on_node(command).stdout)), lines(fs::read_to_string(export).unwrap()));
}

fn continue_with_values(stored: PathBuf, ids: (u64, u64)) {
    assert_lasting_state(&memory(&stored), ids);
    run_with_values(&stored, ids);
}

fn run_with_values(stored: &Path, ids: (u64, u64)) {
    let mut node = Successor::start("--data-dir", stored);
    let flags = json!({"dark-mode": true, "größe 🦀": {"sizes": [1, 2.5, null]}});
    assert_eq!(node.call(&["town", "maps", "entries", "flags"]), flags);
    assert_eq!(node.call(&["town", "counters", "get", "visits"]), 6);

    node.process.signal("-TERM");
    node.process.ended();
    assert_lasting_state(&memory_with_absent_members(&node.folder.0), ids);
    let values =
        |folder: &Path| durable::read_values(&durable::read(&fs::read(folder.join("state")).unwrap()).unwrap().entries);
    assert_eq!(values(&node.folder.0).unwrap(), values(stored).unwrap());
}
