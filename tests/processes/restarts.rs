//! Nodes that keep their state in a folder, in processes of their own: what a folder must not be used for, processes that are killed
//! while they write, disks that take no changes, and the restart of all nodes, one after another, under load.

#![cfg(unix)]

use std::{
    collections::BTreeMap,
    fs,
    os::unix::process::ExitStatusExt as _,
    path::PathBuf,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{Node, Offer, Remote};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde::{Deserialize, Serialize};

use crate::support::{
    folder::Folder,
    form::sized,
    members::{self, Member, Plan},
    process::{Process, StreamReader, limited, run, text},
    *,
};

#[test]
fn a_folder_that_a_node_cannot_use_is_an_error_that_names_it() {
    let folder = Folder::new("errors");
    let port = free().port().to_string();
    let arguments = ["--port", &port, "--data-dir", folder.path()];
    let mut process = Process::start(&arguments);
    let refused = |arguments: &[&str], says: &[&str]| {
        let output = run(arguments);
        let stderr = text(&output.stderr);
        assert!(!output.status.success() && stderr.lines().count() == 1, "{stderr}");
        for says in [&[folder.path()], says].concat() {
            assert!(stderr.contains(says), "{says}: {stderr}");
        }
    };
    refused(&["--port", "0", "--data-dir", folder.path()], &["another node uses"]);
    process.signal("-TERM");
    assert_eq!(process.ended().signal(), Some(15));
    refused(&["--port", "0", "--data-dir", folder.path()], &[&port, "--data-dir"]);

    let file = folder.0.join("state");
    let whole = fs::read(&file).unwrap();
    let later = [b"chinwag state 99".as_slice(), &whole[15..]].concat();
    for (bytes, says) in [(later, "later version"), (whole[..40].to_vec(), "damaged"), (Vec::new(), "not the state")] {
        fs::write(&file, &bytes).unwrap();
        refused(&arguments, &[says, "move it away"]);
        assert_eq!(fs::read(&file).unwrap(), bytes, "the file stays as it is");
    }
    fs::write(&file, whole).unwrap();
    drop(Process::start(&arguments));
    let nowhere = run(&["--port", &port, "--data-dir", "/dev/null/folder"]);
    assert!(text(&nowhere.stderr).contains("/dev/null/folder"), "{nowhere:?}");
}

#[test]
fn a_node_whose_disk_takes_no_changes_says_so_and_works() {
    let folder = Folder::new("full");
    // no file may become longer than one block of this size, as on a disk that is full
    let mut limited = limited("trap '' XFSZ; ulimit -f 8", &["--port", "0", "--data-dir", folder.path()]);
    let mut child = limited.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let log = StreamReader::start(child.stderr.take().unwrap());
    let process = Process::listening(child);
    let at = process.node.to_string();
    let call = |arguments: &[&str]| run(&[&["call", "local"], arguments, &["--connect", &at]].concat());
    let novel = format!("{:?}", "x".repeat(32 << 10));
    assert!(call(&["membership", "tag", "novel", &novel]).status.success());
    log.shows("cannot be saved");
    let load: serde_json::Value = serde_json::from_slice(&call(&["status", "get", "load"]).stdout).unwrap();
    assert_eq!(load["data.failing"]["held"], 1, "{load}");
    // there is room again once the tag is gone
    assert!(call(&["membership", "tag", "novel"]).status.success());
    log.shows("saved again");
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Serve(u64);

struct Desk;

impl Actor for Desk {
    type Context = Context<Desk>;
}

impl Handler<Serve> for Desk {
    type Result = u64;

    fn handle(&mut self, Serve(number): Serve, _: &mut Context<Desk>) -> u64 {
        number + 1
    }
}

/// What each process runs.
pub(super) fn member() {
    members::run(|builder| builder.offer(Offer::new("desk", Desk.start()).handles::<Serve>("serve")));
}

/// A member that remembers its state, and joins through a node of the test.
fn start(seed: &Node, folder: PathBuf) -> Member {
    let mut plan = Plan::new(1_000);
    (plan.seeds, plan.data_dir) = (vec![seed.addr().clone()], Some(folder));
    Member::start(plan)
}

/// `CHINWAG_KILLS=200` is the run by hand.
#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_process_that_is_killed_while_it_writes_performs_nothing_twice() {
    let folder = Folder::new("kills");
    fs::create_dir_all(&folder.0).unwrap();
    let sender = Node::builder().port(0).group("town").start().await.unwrap();
    let mut member = start(&sender, folder.0.join("member"));
    member.until_up().await;
    // A newcomer is listed before it has entered the group, and is not owed the rumors in between.
    let address = member.node().authority().parse().unwrap();
    let check = move || raw(address, b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    until("it is ready", async || off_thread(check).await.starts_with("HTTP/1.1 200")).await;
    let town = sender.group("town");
    let mut sent = 0_u64;
    let mut chance = StdRng::seed_from_u64(number("CHINWAG_SEED", 1));
    for _ in 0..number("CHINWAG_KILLS", sized(2, 5)) {
        let nid = member.node().nid();
        until("it is a member", async || town.members().await.is_ok_and(|members| members.contains(&nid))).await;
        for _ in 0..chance.random_range(5..50) {
            sent += 1;
            let _ = town.gossip().send((sent,), &Remote::new("journal", "write")).await.unwrap();
        }
        // a moment while the last messages are written and performed
        tokio::time::sleep(Duration::from_micros(chance.random_range(0..5_000))).await;
        member.signal("-KILL");
        member.restart().await;
        member.until_up().await;
    }
    sent += 1;
    let _ = town.gossip().send((sent,), &Remote::new("journal", "write")).await.unwrap();
    until("it performs the last message", async || member.journal().contains(&sent)).await;
    let skipped = member.skipped();
    let mut times = BTreeMap::<u64, u64>::new();
    let missing = async || {
        let journal = member.journal();
        (1..=sent).filter(|number| !journal.contains(number)).count() as u64
    };
    until("only those are missing that were being performed", async || missing().await <= skipped).await;
    member.journal().into_iter().for_each(|number| *times.entry(number).or_default() += 1);
    assert!(times.values().all(|times| *times == 1), "{times:?}");
    println!("{sent} messages, {} missing, {skipped} reported as skipped", missing().await);
    sender.stop().await;
}

/// `CHINWAG_ROLLING_NODES=20 CHINWAG_ROLLING_CALLS=100000` is the run by hand.
#[test]
fn no_call_is_lost_while_all_nodes_are_restarted_one_after_another() {
    actix::System::new().block_on(async {
        let (count, calls) = (number("CHINWAG_ROLLING_NODES", 3), number("CHINWAG_ROLLING_CALLS", sized(500, 3_000)));
        let folder = Folder::new("rolling");
        fs::create_dir_all(&folder.0).unwrap();
        let client = Node::builder().port(0).group("town").start().await.unwrap();
        let mut members = Vec::new();
        for number in 0..count {
            members.push(start(&client, folder.0.join(number.to_string())));
            members[number as usize].until_up().await;
        }
        let desk = client.group("town").actor::<Serve>("desk", "serve");
        let offering =
            async || desk.providers().await.map_or(0, |providers| providers.iter().filter(|one| !one.draining).count());
        until("all offer the desk", async || offering().await == members.len()).await;

        let (made, over) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let callers: Vec<_> = (0..8)
            .map(|caller| {
                let (desk, made, over) = (desk.clone(), made.clone(), over.clone());
                actix::spawn(async move {
                    let mut failed = Vec::new();
                    while !over.load(Ordering::Relaxed) || made.load(Ordering::Relaxed) < calls {
                        let number = made.fetch_add(1, Ordering::Relaxed);
                        let answer = match caller % 2 {
                            0 => desk.any().send(Serve(number)).await,
                            _ => desk.by_key(&number).send(Serve(number)).await,
                        };
                        if answer.as_ref().ok() != Some(&(number + 1)) {
                            failed.push(answer);
                        }
                    }
                    failed
                })
            })
            .collect();
        let count = members.len();
        for member in &mut members {
            member.signal("-TERM");
            member.restart().await;
            member.until_up().await;
            until("it offers the desk again", async || offering().await == count).await;
        }
        over.store(true, Ordering::Relaxed);
        for caller in callers {
            let failed = caller.await.unwrap();
            assert!(
                failed.is_empty(),
                "{} of {} calls failed: {:?}",
                failed.len(),
                made.load(Ordering::Relaxed),
                failed[0]
            );
        }
        println!("{} calls while {count} nodes were restarted", made.load(Ordering::Relaxed));
        client.stop().await;
    });
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_state_file_that_is_removed_under_its_node_is_written_again() {
    let folder = Folder::new("removed-state");
    let port = free().port();
    let start = || Node::builder().port(port).group("town").data_dir(&folder.0).start();
    let node = start().await.unwrap();
    let state = folder.0.join("state");
    for key in 0..6 {
        fs::remove_file(&state).unwrap();
        node.group("town").map::<String, String>("notes").set(key.to_string(), "x".repeat(100_000)).await.unwrap();
        assert!(state.exists());
    }
    // the first time, a late write may bring the file back
    for _ in 0..2 {
        fs::remove_file(&state).unwrap();
        until("a node at rest has written the file again", async || state.exists()).await;
    }
    fs::remove_file(&state).unwrap();
    node.stop().await;
    let node = start().await.unwrap();
    node.ready().await.unwrap();
    assert_eq!(node.group("town").map::<String, String>("notes").entries().unwrap().len(), 6);
    node.stop().await;
}

#[tokio::test]
async fn a_state_file_that_is_replaced_by_its_copy_loses_no_later_write() {
    let folder = Folder::new("replaced-state");
    let port = free().port();
    let start = || Node::builder().port(port).group("town").data_dir(&folder.0).start();
    let node = start().await.unwrap();
    fs::copy(folder.0.join("state"), folder.0.join("copy")).unwrap();
    fs::rename(folder.0.join("copy"), folder.0.join("state")).unwrap();
    node.group("town").map::<String, bool>("flags").set("dark", true).await.unwrap();
    node.stop().await;
    let node = start().await.unwrap();
    node.ready().await.unwrap();
    assert_eq!(node.group("town").map::<String, bool>("flags").entries().unwrap().len(), 1);
    node.stop().await;
}
