//! What happens to machines, and to many processes at once: nodes that are killed at random moments, suspended and started again,
//! that run out of files or of room on the disk, and whose clocks jump.
//!
//! After each of these, every living node has every message exactly once, everybody alive is a member everywhere, and nobody dead
//! remains. `CHINWAG_NODES=50 cargo test --all-features --test chaos machines -- --test-threads 1` is the run by hand. `CHINWAG_SEED` repeats the
//! choices of a run, though not its moments.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::PathBuf,
    process::Command,
    time::Duration,
};

use chinwag::{Call, Gid};
use chinwag_protocol::routing::{STEP, mix};
use tokio::time::sleep;

use crate::support::{
    folder::Folder,
    form::sized,
    members::{Member, Plan, Town},
    needs::has_programs,
    process::{is_unshared, unshared},
    until,
};

/// Starts the nodes. The plans of all but one, which is in this process, can be changed.
async fn town(prepare: impl FnMut(usize, &mut Plan)) -> Town {
    let count = crate::support::number("CHINWAG_NODES", sized(4, 8)) as usize;
    // the default period, if there are more nodes than two cores can run at a faster pace
    let mut plan = Plan::new(if count > 20 { 1_000 } else { 500 });
    plan.secret = Some("5f2c7be0a1d94c3e5f2c7be0a1d94c3e".to_owned());
    Town::start(count - 1, plan, prepare).await
}

/// The choices of a test.
struct Dice(u64);

impl Dice {
    fn new() -> Dice {
        let seed = crate::support::number("CHINWAG_SEED", 1);
        println!("CHINWAG_SEED={seed}");
        Dice(seed)
    }

    fn below(&mut self, most: usize) -> usize {
        self.0 = self.0.wrapping_add(STEP);
        (mix(self.0) % most as u64) as usize
    }

    /// Between one and all but one, in random order.
    fn some_of(&mut self, count: usize) -> Vec<usize> {
        let mut all: Vec<usize> = (0..count).collect();
        (0..1 + self.below(count - 1)).map(|_| all.remove(self.below(all.len()))).collect()
    }

    /// Lets up to this much time pass. What happens in it is the subject of the test.
    async fn moment(&mut self, milliseconds: usize) {
        sleep(Duration::from_millis(self.below(milliseconds) as u64)).await;
    }
}

#[tokio::test]
async fn the_living_agree_after_any_share_of_the_nodes_is_killed() {
    let mut dice = Dice::new();
    let mut town = town(|_, _| {}).await;
    let victims = dice.some_of(town.members.len()).len();
    for _ in 0..victims {
        for _ in 0..dice.below(6) {
            let by = town.members[dice.below(town.members.len())].node().clone();
            town.send_from(by);
            town.send();
            dice.moment(5).await;
        }
        town.kill(dice.below(town.members.len()));
    }
    let lost = town.until_all_is_heard().await;
    println!("{victims} members were killed, and {lost} messages with them");
    town.end().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn suspended_nodes_return_and_have_missed_nothing() {
    let mut dice = Dice::new();
    let mut town = town(|_, _| {}).await;
    let mut suspended = dice.some_of(town.members.len());
    for &index in &suspended {
        town.members[index].signal("-STOP");
        town.send();
        dice.moment(100).await;
    }
    // some continue in time, and the others once they have been removed
    for index in suspended.split_off(suspended.len() / 2) {
        town.members[index].signal("-CONT");
        town.send();
        dice.moment(100).await;
    }
    for &index in &suspended {
        let nid = town.members[index].node().nid();
        until("it is removed", async || {
            sleep(Duration::from_millis(20)).await;
            !crate::support::views::sees(&town.home, "town", nid).await
        })
        .await;
        town.send();
    }
    for &index in &suspended {
        town.members[index].signal("-CONT");
        town.send();
    }
    assert_eq!(town.until_all_is_heard().await, 0);
    town.end().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn nodes_that_are_restarted_again_and_again_perform_nothing_twice() {
    let folder = Folder::new("storm");
    let mut dice = Dice::new();
    let prepare = |index: usize, plan: &mut Plan| plan.data_dir = Some(folder.0.join(index.to_string()));
    let mut town = town(prepare).await;
    for _ in 0..3 {
        let restarted = dice.some_of(town.members.len());
        for &index in &restarted {
            town.send();
            dice.moment(10).await;
            town.members[index].signal(["-KILL", "-TERM"][dice.below(2)]);
        }
        for &index in &restarted {
            town.send();
            town.members[index].restart().await;
        }
        for index in restarted {
            town.send();
            town.members[index].until_up().await;
        }
    }
    assert_eq!(town.until_all_is_heard().await, 0);
    let skipped: u64 = town.members.iter().map(Member::skipped).sum();
    println!("{skipped} messages were being performed when a node was killed");
    town.end().await;
}

/// Sets the limit on open files of a process, and returns the former one.
fn limit_files(process: u32, files: &str) -> String {
    let prlimit = |arguments: &[&str]| {
        let output = Command::new("prlimit").args(["--pid", &process.to_string()]).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        crate::support::process::text(&output.stdout).trim().to_owned()
    };
    let before = prlimit(&["--nofile", "--raw", "--noheadings", "--output", "SOFT"]);
    prlimit(&[&format!("--nofile={files}:")]);
    before
}

#[tokio::test]
async fn nodes_without_free_files_recover_and_have_missed_nothing() {
    if !has_programs(&["prlimit"]) {
        return;
    }
    let mut dice = Dice::new();
    let mut town = town(|_, _| {}).await;
    let mut limited = Vec::new();
    for index in dice.some_of(town.members.len()) {
        let member = &town.members[index];
        let at = member.node().authority();
        limited.push((member.child.id(), limit_files(member.child.id(), "3")));
        town.send();
        until("it accepts no connection", async || {
            let at = at.clone();
            tokio::task::spawn_blocking(move || !answers(&at)).await.unwrap()
        })
        .await;
    }
    for _ in 0..20 {
        town.send();
        dice.moment(20).await;
    }
    for (process, files) in limited {
        limit_files(process, &files);
    }
    assert_eq!(town.until_all_is_heard().await, 0);
    town.end().await;
}

/// Whether a node answers over a new connection.
fn answers(at: &str) -> bool {
    let mut stream = TcpStream::connect(at).unwrap();
    stream.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    stream.write_all(&crate::support::put("/local/status/get", r#"["sid"]"#)).unwrap();
    stream.read(&mut [0; 64]).is_ok_and(|read| read > 0)
}

#[tokio::test]
#[ignore = "needs a mount namespace of its own"]
async fn with_a_disk_of_its_own() {
    if !is_unshared() {
        return;
    }
    let folder = Folder::new("disk");
    let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", "size=8m", "none"]).arg(&folder.0).status();
    assert!(mounted.unwrap().success());
    let prepare = |index: usize, plan: &mut Plan| plan.data_dir = Some(folder.0.join(index.to_string()));
    let mut dice = Dice::new();
    let mut town = town(prepare).await;
    let ballast = folder.0.join("ballast");
    let mut file = fs::File::create(&ballast).unwrap();
    while file.write_all(&[0; 4_096]).is_ok() {}
    // a file may have room left in its last block
    while failing(&town).await < town.members.len() {
        town.send();
        dice.moment(20).await;
    }
    fs::remove_file(&ballast).unwrap();
    drop(file);
    until("all save their state again", async || failing(&town).await == 0).await;
    for index in dice.some_of(town.members.len()) {
        town.send();
        town.members[index].signal("-KILL");
        town.members[index].restart().await;
    }
    assert_eq!(town.until_all_is_heard().await, 0);
    // a node also starts on a disk that has become read-only
    let own = folder.0.join("0");
    assert!(Command::new("mount").args(["--bind", "-o", "ro"]).args([&own, &own]).status().unwrap().success());
    town.members[0].signal("-TERM");
    town.members[0].restart().await;
    assert_eq!(town.until_all_is_heard().await, 0);
    until("it says that it cannot save its state", async || failing(&town).await == 1).await;
    town.end().await;
}

/// The number of members that say that their disk takes no changes.
async fn failing(town: &Town) -> usize {
    let mut failing = 0;
    for member in &town.members {
        let load = Call::new(Gid::local(), "status", "get", vec!["load".into()]);
        let load = town.home.call_on(member.node(), load).await.unwrap().into_value();
        let held = load.get("data.failing").and_then(|fill| fill.get("held")?.as_f64());
        failing += usize::from(held == Some(1.0));
    }
    failing
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_full_disk_stops_no_node_and_what_happens_meanwhile_is_saved_later() {
    if has_programs(&["mount"]) {
        unshared(&["--mount"], "machines::with_a_disk_of_its_own");
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn clocks_that_jump_part_no_nodes() {
    if !has_programs(&["cc"]) {
        return;
    }
    let folder = Folder::new("clocks");
    let (source, library) = (env!("CARGO_MANIFEST_DIR"), folder.0.join("clock.so"));
    let source = format!("{source}/../tests/support/clock.c");
    let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source).status();
    assert!(built.unwrap().success());
    let file = |index: usize| folder.0.join(index.to_string());
    let set = |index: usize, seconds: i64| {
        // a process that has mapped the file must not find it empty
        let mut file = fs::OpenOptions::new().create(true).truncate(false).write(true).open(file(index)).unwrap();
        file.write_all(&seconds.to_ne_bytes()).unwrap();
    };
    let mut dice = Dice::new();
    let mut town = town(|index, plan| {
        set(index, 0);
        let text = |path: PathBuf| path.to_str().unwrap().to_owned();
        plan.environment.push(("LD_PRELOAD".into(), text(library.clone())));
        plan.environment.push(("CHINWAG_CLOCK".into(), text(file(index))));
    })
    .await;
    for _ in 0..3 {
        for index in dice.some_of(town.members.len()) {
            set(index, [-86_400, -3_600, -40, 0, 40, 3_600, 86_400][dice.below(7)]);
            let by = town.members[index].node().clone();
            town.send_from(by);
            town.send();
            dice.moment(50).await;
        }
        town.until_complete().await;
    }
    assert_eq!(town.until_all_is_heard().await, 0);
    // a process that starts a day before the former one
    set(0, -2 * 86_400);
    town.members[0].signal("-KILL");
    town.members[0].restart().await;
    town.members[0].until_up().await;
    town.until_complete().await;
    town.send_from(town.members[0].node().clone());
    town.until_all_is_heard().await;
    town.end().await;
}
