//! Values, timers and subscriptions outlast edits and restarts, or a command says that they will not.
#![cfg(unix)]

use std::process::{Command, Stdio};

use chinwag::NodeAddr;
use serde_json::{Value, json};

use crate::{
    sharing::{call, send},
    support::{
        folder::Folder,
        free,
        process::{OwnedChild, PROGRAM, Process, StreamReader},
        wait_for,
    },
    verbs::{succeeds, typed},
};

fn start(address: &NodeAddr, options: &[&str]) -> Process {
    let node = Process::start(&[&["--port", &address.port().to_string(), "--group", "shop"], options].concat());
    wait_for(|| send(&node, "GET /readyz HTTP/1.1", "").starts_with("HTTP/1.1 200").ok_or("not ready".to_owned()));
    node
}

fn end(mut node: Process, signal: &str) {
    node.signal(signal);
    node.ended();
}

fn sum(node: &Process) -> Value {
    call(node, "shop/counters/get", json!(["sold"]))[1].clone()
}

#[test]
fn a_put_on_other_nodes_returns_once_they_have_the_values() {
    let old = start(&free(), &[]);
    let new = Process::start(&["--port", "0", "--join", &old.node.to_string()]);
    succeeds(&format!("counter shop sold --add 7 --connect {}", old.node));
    succeeds(&format!("groups put shop {} --connect {}", new.node, old.node));
    end(old, "-KILL");
    assert_eq!(sum(&new), 7);
}

#[test]
fn an_edit_through_an_outsider_or_beside_a_dead_member_does_not_end_the_last_copy() {
    let holder = start(&free(), &[]);
    let seed = holder.node.to_string();
    let outsider = Process::start(&["--port", "0", "--join", &seed]);
    succeeds(&format!("counter shop sold --add 7 --connect {seed}"));
    let assert_refused = |edit: String, through: &Process| {
        let printed = typed(&format!("groups {edit} --connect {}", through.node), 400);
        assert!(printed.code == Some(1) && printed.err.contains("last copy"), "{edit}: {}", printed.err);
    };
    wait_for(|| succeeds(&format!("members --connect {}", outsider.node)).contains(&seed).ok_or("alone".to_owned()));
    assert_refused(format!("rem shop {seed}"), &outsider);
    assert_refused(format!("put shop {}", free()), &outsider);
    end(start(&free(), &["--join", &seed]), "-KILL");
    assert_refused(format!("rem shop {seed}"), &holder);
}

#[test]
fn a_command_that_would_end_the_last_copy_changes_nothing_without_force() {
    let node = start(&free(), &[]);
    let on_node = |command: &str| format!("{command} --connect {}", node.node);
    succeeds(&on_node("counter shop sold --add 7"));
    let removal = format!("groups rem shop {}", node.node.sid());
    for command in ["drain", "leave", &removal, &format!("groups put shop {}", free())] {
        let printed = typed(&on_node(command), 400);
        assert!(printed.code == Some(1) && printed.err.contains("last copy"), "{command}: {}", printed.err);
        assert_eq!(sum(&node), 7, "{command}");
    }
    succeeds(&on_node(&format!("{removal} --force")));
    assert!(typed(&on_node("drain"), 400).err.contains("last copy"));
    assert!(succeeds(&on_node("drain --force")).contains("not handed over, values"));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_backup_counts_once_when_a_member_returns_with_its_disk() {
    let folder = Folder::new("restored");
    let [kept, lost] = [free(), free()];
    let disk = ["--data-dir", folder.path()];
    let node = start(&kept, &disk);
    succeeds(&format!("counter shop sold --add 1000 --connect {kept}"));
    let backup = folder.0.join("shop.jsonl");
    std::fs::write(&backup, succeeds(&format!("export shop --connect {kept}"))).unwrap();
    succeeds(&format!("counter shop sold --add 5 --connect {kept}"));
    end(node, "-KILL");
    let importer = start(&lost, &[]);
    succeeds(&format!("import shop {} --connect {lost}", backup.display()));
    assert_eq!(sum(&importer), 1000);
    let returned = start(&kept, &[&disk[..], &["--join", &lost.to_string()]].concat());
    wait_for(|| {
        let sums = [sum(&importer), sum(&returned)];
        (sums == [1005, 1005]).ok_or(format!("{sums:?}"))
    });
}

#[test]
#[cfg(feature = "scripts")]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_timer_of_the_command_goes_on_after_a_restart_until_it_is_deleted_and_a_drain_without_a_disk_names_it() {
    let folder = Folder::new("timers");
    let address = free();
    let disk = ["--data-dir", folder.path()];
    let set_timer = || {
        let function = r#""() => distribution.shop.counters.add('sold', 1, () => {})""#;
        succeeds(&format!("gossip at shop 20ms {function} --connect {address}")).trim().to_owned()
    };
    let node = start(&address, &disk);
    let name = set_timer();
    end(node, "-KILL");
    let node = start(&address, &disk);
    let before = sum(&node);
    wait_for(|| (sum(&node) != before).ok_or("the timer does not run".to_owned()));
    succeeds(&format!("gossip del shop {name} --connect {address}"));
    end(node, "-KILL");
    let node = start(&address, &disk);
    assert_eq!(typed(&format!("gossip del shop {name} --connect {address}"), 200).code, Some(1));
    end(node, "-TERM");

    let _node = start(&address, &[]);
    let name = succeeds(&format!("gossip at shop 1h '() => 1' --connect {address}"));
    let drained = typed(&format!("drain --connect {address}"), 400);
    assert!(drained.code == Some(1) && drained.out.contains(name.trim()), "{}", drained.out);
}

#[test]
#[cfg(feature = "scripts")]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_script_marks_a_restart_of_its_node_follows_again_and_ends_when_it_unsubscribes() {
    const SCRIPT: &str = "const {topics, maps} = distribution.shop;
        const names = [];
        const print = ({event, message, key}) => {
            console.log(event, message ?? key);
            if (message === 'last') topics.unsubscribe(names[0], (error) => maps.unwatch(names[1], () => console.log('ends', error?.name)));
        };
        topics.subscribe('news', print, (_, one) => maps.watch('flags', print, (_, other) => console.log('follows', names.push(one, other))));";
    let folder = Folder::new("following");
    let file = folder.0.join("follow.js");
    std::fs::write(&file, SCRIPT).unwrap();
    let address = free();
    let node = start(&address, &[]);
    let mut command = Command::new(PROGRAM);
    command
        .arg("run")
        .arg(&file)
        .args(["--connect", &address.to_string()])
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    let shown = StreamReader::start(child.stdout.take().unwrap());
    let _script = OwnedChild::from(child);
    shown.shows("follows");
    end(node, "-KILL");
    let node = start(&address, &[]);
    call(&node, "shop/maps/set", json!(["flags", "sale", true]));
    for line in ["gap undefined", "reset undefined", "set sale"] {
        shown.shows(line);
    }
    wait_for(|| {
        call(&node, "shop/topics/publish", json!(["news", "again"]));
        shown.text().contains("message again").ok_or_else(|| shown.text())
    });
    call(&node, "shop/topics/publish", json!(["news", "last"]));
    assert!(shown.text_at_end().ends_with("ends undefined\n"));
}

#[test]
fn lines_that_come_together_are_published_in_order_in_few_calls_up_to_a_bad_one() {
    const LINES: usize = 5_000;
    let node = start(&free(), &[]);
    let address = node.node.to_string();
    let mut subscriber = Command::new(PROGRAM);
    subscriber.args(["sub", "shop", "log", "--count", &LINES.to_string(), "--connect", &address]);
    let mut child = subscriber.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let shown = StreamReader::start(child.stdout.take().unwrap());
    StreamReader::start(child.stderr.take().unwrap()).shows("subscribed");
    let _subscriber = OwnedChild::from(child);
    let lines = String::from_iter((0..LINES).map(|number| format!("{number}\n")));
    let folder = Folder::new("lines");
    let file = folder.0.join("lines");
    std::fs::write(&file, [lines.as_bytes(), b"\xff\n1\n"].concat()).unwrap();
    let mut publisher = Command::new(PROGRAM);
    publisher.args(["pub", "shop", "log", "--lines", "--connect", &address]).stdin(std::fs::File::open(file).unwrap());
    let said = String::from_utf8(publisher.output().unwrap().stderr).unwrap();
    assert!(said.contains(&format!("line {} has failed", LINES + 1)), "{said}");
    assert_eq!(shown.text_at_end(), lines);
    assert!(call(&node, "local/status/get", json!(["counts"]))[1].as_u64().unwrap() < 100);
}
