//! `chinwag doctor` names each fault of a cluster, and says what to do about it.
#![cfg(unix)]

use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use actix_web::{App, HttpServer};

use crate::{
    support::{
        folder::Folder,
        free,
        needs::has_programs,
        off_thread,
        process::{Process, is_unshared, limited, may_open, node_command, run, text, unshared},
        wait_for,
    },
    verbs::typed,
};

/// Waits until the doctor reports this, with a remedy that contains the second text.
fn finds(node: &Process, at: &str, finding: &str, remedy: &str) {
    wait_for(|| {
        let printed = typed(&format!("doctor --timeout 2s --connect {at}"), 200);
        let mut lines = printed.out.lines().skip_while(|line| !(line.starts_with("!! ") && line.contains(finding)));
        if lines.next().is_some() {
            let said = lines.next().unwrap_or_default();
            assert!(said.starts_with("    ") && said.contains(remedy), "{finding}: {said:?}");
            assert_eq!(printed.code, Some(1), "there is something to do");
            return Ok(());
        }
        Err(format!("{}: not found: {finding}\n{}{}", node.node, printed.out, printed.err))
    });
}

/// Waits until the doctor finds nothing wrong.
fn is_well(at: &str) {
    wait_for(|| {
        let printed = typed(&format!("doctor --connect {at}"), 200);
        let findings = Vec::from_iter(printed.out.lines().filter(|line| line.starts_with("!! ")));
        // no test can correct this finding
        let lacks_only_files =
            !findings.is_empty() && findings.iter().all(|finding| finding.contains(" may open ")) && !may_open(8_192);
        if printed.code == Some(0) || lacks_only_files {
            Ok(())
        } else {
            Err(format!("{}{}", printed.out, printed.err))
        }
    });
}

/// Two nodes of one cluster, the second of which this command starts.
fn pair(arguments: &[&str], second: impl FnOnce(&str) -> Command) -> [Process; 2] {
    let first = Process::start(&[&["--port", "0"], arguments].concat());
    let mut command = second(&first.node.to_string());
    let second = Process::up(&mut command);
    [first, second]
}

#[test]
fn members_that_fail_hang_or_were_never_there_are_found() {
    let [first, mut second] = pair(&["--probe-interval", "200"], |seed| node_command(&["--port", "0", "--join", seed]));
    let at = first.node.to_string();
    is_well(&at);
    let nobody = free();
    let add = format!("call local groups add all '{{ip: \"127.0.0.1\", port: {}}}' --connect {at}", nobody.port());
    assert_eq!(typed(&add, 80).code, Some(0));
    finds(
        &first,
        &at,
        &format!("{} at {nobody} is unreachable", nobody.sid()),
        &format!("chinwag leave {}", nobody.sid()),
    );
    second.signal("-KILL");
    second.ended();
    let sid = second.node.sid();
    finds(&first, &at, &format!("{sid} at {} has failed", second.node), &format!("chinwag leave {sid}"));
    // the advice works
    for sid in [sid, nobody.sid()] {
        let left = typed(&format!("leave {sid} --connect {at}"), 80);
        assert_eq!(left.code, Some(0), "{}", left.err);
    }
    is_well(&at);

    // the first node probes too rarely to notice that the other one hangs
    let [first, second] = pair(&["--probe-interval", "3600000"], |seed| node_command(&["--port", "0", "--join", seed]));
    let at = first.node.to_string();
    is_well(&at);
    second.signal("-STOP");
    finds(&first, &at, &format!("cannot call {} at {}", second.node.sid(), second.node), "overloaded or hangs");
}

#[test]
fn a_node_without_membership_is_named_as_such() {
    let node = Process::start(&["--port", "0", "--membership", "off"]);
    for command in ["doctor", "members"] {
        let printed = typed(&format!("{command} --connect {}", node.node), 400);
        assert!(printed.code == Some(1) && printed.err.contains("--membership off"), "{}", printed.err);
    }
}

#[test]
fn a_running_member_that_is_made_to_leave_is_found_and_can_join_again() {
    let [first, second] =
        pair(&["--group", "g"], |seed| node_command(&["--port", "0", "--group", "g", "--join", seed]));
    let (at, other, sid) = (first.node.to_string(), second.node.to_string(), second.node.sid().to_string());
    let is_in_group = || typed(&format!("groups get g --connect {at}"), 80).out.contains(&sid);
    wait_for(|| if is_in_group() { Ok(()) } else { Err("it has not joined".to_owned()) });
    assert_eq!(typed(&format!("leave {sid} --connect {at}"), 80).code, Some(0));
    assert!(!is_in_group());
    finds(&second, &other, &format!("{sid} at {other} has left"), "chinwag join");
    assert_eq!(typed(&format!("join {at} --connect {other}"), 80).code, Some(0));
    assert!(is_in_group());
    is_well(&other);
}

#[test]
fn members_that_see_different_groups_are_found() {
    let [first, second] = pair(&[], |seed| node_command(&["--port", "0", "--join", seed]));
    let ([at, other], [one, two]) =
        ([&first, &second].map(|node| node.node.to_string()), [&first, &second].map(|node| node.node.sid()));
    is_well(&at);
    let entry = |node: &Process| format!("\"{}\": {{ip: \"127.0.0.1\", port: {}}}", node.node.sid(), node.node.port());
    let put = |members: &str, on: &str| {
        let printed = typed(&format!("call local groups put lunch '{{{members}}}' --connect {on}"), 80);
        assert_eq!(printed.code, Some(0), "{}", printed.err);
    };
    put(&format!("{}, {}", entry(&first), entry(&second)), &at);
    finds(&first, &at, &format!("{two} is in the group lunch and does not know it"), "chinwag groups add lunch");
    put(&entry(&second), &other);
    finds(&first, &at, &format!("in the group lunch, {two} does not see {one}"), "chinwag groups put lunch");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn two_members_that_cannot_reach_each_other_are_named_until_the_link_has_healed() {
    let first = Process::start(&["--port", "0"]);
    let at = first.node.to_string();
    let [one, other] = [(); 2].map(|()| Process::start(&["--port", "0", "--chaos", "--join", &at]));
    let cut = |from: &Process, to: &[&Process]| {
        let cut: Vec<_> = to.iter().map(|to| &to.node).collect();
        let faults = serde_json::json!({ "cut": cut }).to_string();
        let set = run(&["call", "local", "chaos", "set", &faults, "--connect", &from.node.to_string()]);
        assert!(set.status.success(), "{}", text(&set.stderr));
    };
    let mut pair = [&one, &other];
    pair.sort_by_key(|process| process.node.sid().to_string());
    let [one_is, other_is] = pair.map(|process| format!("{} at {}", process.node.sid(), process.node));
    is_well(&at);
    cut(pair[1], &[pair[0]]);
    finds(&first, &at, &format!("{other_is} cannot reach {one_is}"), "firewalls");
    cut(pair[0], &[pair[1]]);
    finds(&first, &at, &format!("{one_is} and {other_is} cannot reach each other"), "firewalls");
    for process in &pair {
        cut(process, &[]);
    }
    is_well(&at);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_waits_for_a_silent_seed_is_found_and_the_advice_works() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let seed = silent.local_addr().unwrap().to_string();
    let node = Process::start(&["--port", "0", "--join", &seed]);
    let at = node.node.to_string();
    let advice = format!("call local status ready --connect {at}");
    finds(&node, &at, &format!("it waits for the seed {seed}, which does not answer"), &advice);
    assert_eq!(typed(&advice, 80).code, Some(0));
    finds(&node, &at, "has started a cluster of its own", "start the others");
    let port = silent.local_addr().unwrap().port().to_string();
    drop(silent);
    let _seed = Process::start(&["--port", &port, "--join", &at]);
    is_well(&at);
}

#[test]
fn limits_that_are_too_low_or_reached_are_found() {
    let folder = std::env::temp_dir().join(format!("chinwag-doctor-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let state = folder.join("state");
    // no file may become longer than one block of this size, as on a disk that is full
    let line = "trap '' XFSZ; ulimit -f 8; ulimit -n 1000";
    let arguments = ["--port", "0", "--children", "2", "--data-dir", state.to_str().unwrap()];
    let node = Process::up(limited(line, &arguments).stderr(Stdio::null()));
    let at = node.node.to_string();
    finds(&node, &at, &format!("{} may open 1000 files", node.node.sid()), "LimitNOFILE");
    for _ in 0..2 {
        let port = free().port();
        let spawn = format!("call local status spawn '{{ip: \"127.0.0.1\", port: {port}}}' --connect {at}");
        let spawned = typed(&spawn, 80);
        assert_eq!(spawned.code, Some(0), "{}", spawned.err);
    }
    finds(&node, &at, "children is at 2 of 2", "--children");
    let novel = format!("{:?}", "x".repeat(32 << 10));
    let tagged = run(&["call", "local", "membership", "tag", "novel", &novel, "--connect", &at]);
    assert!(tagged.status.success(), "{}", text(&tagged.stderr));
    finds(&node, &at, "the disk does not take the state of", "--data-dir");
    drop(node);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn the_doctor_finds_a_clock_that_is_off_and_shows_the_step_that_corrects_it() {
    if !has_programs(&["cc"]) {
        return;
    }
    let folder = std::env::temp_dir().join(format!("chinwag-clock-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let (library, off) = (folder.join("clock.so"), folder.join("off"));
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/support/clock.c");
    let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source).status();
    assert!(built.unwrap().success());
    fs::write(&off, 3_600_i64.to_ne_bytes()).unwrap();
    let [first, second] = pair(&[], |seed| {
        let mut command = node_command(&["--port", "0", "--join", seed]);
        command.env("LD_PRELOAD", &library).env("CHINWAG_CLOCK", &off);
        command
    });
    let finding = format!("the clock of {} is 3600 s ahead of the clock of this machine", second.node.sid());
    finds(&first, &first.node.to_string(), &finding, "Synchronize the clocks");
    // the process has mapped this file, so it must not be truncated
    File::options().write(true).open(&off).unwrap().write_all(&0_i64.to_ne_bytes()).unwrap();
    let output = text(&run(&["doctor", "--json", "--connect", &first.node.to_string()]).stdout);
    let step = format!("since its start, {} has counted clockSteps 1;", second.node.sid());
    assert!(output.lines().any(|line| line.contains(&step) && line.contains(r#""well":true"#)), "{output}");
    drop([first, second]);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn an_address_that_others_do_not_reach_is_found() {
    if !has_programs(&["ip"]) {
        return;
    }
    unshared(&["--net", "--pid", "--fork", "--kill-child"], "doctor::address");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn address() {
    if !is_unshared() {
        return;
    }
    let ip = |line: &str| assert!(Command::new("ip").args(line.split(' ')).status().unwrap().success(), "ip {line}");
    ip("link set lo up");
    ip("address add 10.9.0.1/32 dev lo");
    let first = Process::start(&["--ip", "0.0.0.0", "--insecure", "--advertise", "10.9.0.1:8080"]);
    let _second = Process::start(&["--port", "8081", "--join", "10.9.0.1:8080"]);
    is_well("127.0.0.1:8080");
    ip("address del 10.9.0.1/32 dev lo");
    let finding = "d3272 does not reach this node at 10.9.0.1:8080, the address that it tells others";
    finds(&first, "127.0.0.1:8080", finding, "--advertise");
}

#[test]
fn many_failed_members_are_summed_up_and_forgotten_by_one_command() {
    let first = Process::start(&["--port", "0", "--probe-interval", "200"]);
    let at = first.node.to_string();
    let others = [(); 10].map(|()| Process::start(&["--port", "0", "--probe-interval", "200", "--join", &at]));
    let listed = |status: &str| typed(&format!("members --connect {at}"), 200).out.matches(status).count();
    wait_for(|| (listed(" alive ") == 11).ok_or_else(|| "not all have joined".to_owned()));
    for other in &others {
        other.signal("-KILL");
    }
    finds(&first, &at, "10 members have failed", "chinwag leave --failed");
    assert!(typed(&format!("leave --failed --older-than 1h --connect {at}"), 200).out.contains("forgotten 0"));
    assert!(typed(&format!("leave --failed --connect {at}"), 200).out.contains("forgotten 10"));
    is_well(&at);
}

#[test]
fn a_file_of_seeds_that_goes_bad_and_a_group_that_has_split_are_found() {
    let folder = Folder::new("doctor-seeds");
    fs::create_dir_all(folder.path()).unwrap();
    let file = format!("{}/seeds", folder.path());
    let [first, second] = pair(&["--group", "town"], |seed| {
        fs::write(&file, seed).unwrap();
        node_command(&["--port", "0", "--group", "town", "--join-file", &file])
    });
    let (at, other) = (first.node.to_string(), second.node.to_string());
    is_well(&other);
    let look = |text: &str| {
        fs::write(&file, text).unwrap();
        assert_eq!(typed(&format!("call local membership look --connect {other}"), 80).code, Some(0));
    };
    look("nonsense");
    finds(&first, &at, "line 1 has no HOST:PORT", "Repair the file");
    look(&at);
    is_well(&at);
    assert_eq!(
        typed(&format!("call local groups rem town '\"{}\"' --connect {at}", second.node.sid()), 80).code,
        Some(0)
    );
    finds(&first, &at, &format!("in the group town, {0} also sees {0}", second.node.sid()), "put the group again");
}

#[actix::test]
async fn a_node_that_is_mounted_under_a_prefix_is_called_back_there() {
    let other = Process::start(&["--port", "0"]);
    let address = free();
    let at = format!("{address}/cluster");
    let node = chinwag::Node::builder().mounted(at.clone()).join(other.node.to_string()).start().await.unwrap();
    let mount = node.mount();
    let server = HttpServer::new(move || App::new().configure(mount.clone())).workers(1).disable_signals();
    actix::spawn(server.bind(address.to_string()).unwrap().run());
    node.joined().await.unwrap();
    let said = off_thread(move || {
        is_well(&at);
        typed(&format!("doctor --connect {at}"), 200).out
    });
    let said = said.await;
    assert!(said.contains(&format!("other members reach the node at {address}/cluster")), "{said}");
}
