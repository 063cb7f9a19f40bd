//! The users of one machine, each with processes of its own, and the proxies among them.

use std::{
    fs,
    io::Read as _,
    net::TcpListener,
    os::unix::{
        fs::{PermissionsExt as _, chown},
        net::UnixListener,
        process::CommandExt as _,
    },
    path::PathBuf,
    process::{Command, Output, Stdio},
};

use actix_web::{App, HttpServer};
use chinwag::Node;
use rlimit::{Resource, prlimit};

use crate::{
    sandbox::failing_lookup,
    support::{
        folder::Folder,
        free,
        needs::{has, has_programs},
        off_thread,
        process::{OwnedChild, PROGRAM, Process, StreamReader, captured, text, unshare},
        wait_for,
    },
};

const ROOT: u32 = 0;
const ADA: u32 = 65_533;
const BOB: u32 = 65_534;

/// A folder that all users can enter, with the program in it.
struct Machine {
    folder: Folder,
    program: PathBuf,
}

impl Machine {
    /// Returns `None` if the test is skipped.
    fn new() -> Option<Machine> {
        let is_root = Command::new("true").uid(ADA).status().is_ok();
        if !has("the right to run programs as other users", is_root) || !has_programs(&["curl"]) {
            return None;
        }
        let folder = Folder::new("users");
        fs::set_permissions(&folder.0, fs::Permissions::from_mode(0o755)).unwrap();
        let program = folder.0.join("chinwag");
        // a file that this process writes cannot be run while a child of another test holds it
        if fs::hard_link(PROGRAM, &program).is_err() {
            assert!(Command::new("cp").arg(PROGRAM).arg(&program).status().unwrap().success());
        }
        Some(Machine { folder, program })
    }

    fn command(&self, user: u32, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(line.split_whitespace()).uid(user).gid(user).current_dir(&self.folder.0).stdin(Stdio::null());
        command
    }

    fn node(&self, user: u32, options: &str) -> Process {
        Process::up(self.command(user, &format!("--json --port 0 {options}")).stderr(captured()))
    }

    fn run(&self, user: u32, line: &str) -> Output {
        self.command(user, line).output().unwrap()
    }

    /// Writes a secret that only this user can read.
    fn secret(&self, user: u32, name: &str, secret: &str) {
        let file = self.folder.0.join(name);
        fs::write(&file, secret).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        chown(&file, Some(user), Some(user)).unwrap();
    }
}

/// Returns the body of the response, and then its status.
fn curl(user: u32, url: &str, arguments: &[&str]) -> String {
    let mut command = Command::new("curl");
    command.args(["-q", "-s", "-m", "60", "--noproxy", "*", "-w", " %{http_code}", url]).args(arguments);
    text(&command.uid(user).gid(user).current_dir("/").output().unwrap().stdout)
}

/// Asks the node at this address for its SID, with these headers.
fn ask(user: u32, at: impl std::fmt::Display, headers: &[&str]) -> String {
    let mut arguments = Vec::from_iter(headers.iter().flat_map(|header| ["-H", header]));
    arguments.extend(["-d", r#"["sid"]"#]);
    curl(user, &format!("http://{at}/local/status/get"), &arguments)
}

#[track_caller]
fn assert_answered(response: &str) {
    assert!(response.starts_with("[null,") && response.ends_with(" 200"), "{response}");
}

#[track_caller]
fn assert_refused(response: &str, remedy: &str) {
    assert!(response.contains(remedy) && response.ends_with(" 403"), "{response}");
}

#[test]
fn a_node_without_a_secret_admits_its_owner_and_root() {
    let Some(machine) = Machine::new() else { return };
    let mut node = machine.node(ADA, "");
    assert_answered(&ask(ADA, &node.node, &[]));
    assert_answered(&ask(ROOT, &node.node, &[]));
    assert!(curl(ADA, &format!("http://{}/", node.node), &[]).ends_with(" 200"));
    assert!(machine.run(ADA, &format!("stop --connect {}", node.node)).status.success());
    node.ended();
}

#[test]
fn another_user_gets_only_the_probes_of_health() {
    let Some(machine) = Machine::new() else { return };
    let node = machine.node(ADA, "--group g");
    let url = |path: &str| format!("http://{}{path}", node.node);
    assert_refused(&ask(BOB, &node.node, &[]), "--all-users");
    assert_refused(&curl(BOB, &url("/local/status/stop"), &["-X", "PUT"]), "--secret-file");
    for page in ["/", "/metrics", "/dashboard/session", "/local/membership/events", "/g/maps/watch?map=m"] {
        assert_refused(&curl(BOB, &url(page), &[]), "--all-users");
    }
    let link = [
        "Connection: upgrade",
        "Upgrade: websocket",
        "Sec-WebSocket-Version: 13",
        "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==",
        "Sec-WebSocket-Protocol: chinwag-link",
    ];
    assert_refused(&curl(BOB, &url("/local/comm/calls"), &link.map(|header| ["-H", header]).concat()), "--all-users");
    for probe in ["/healthz", "/readyz"] {
        wait_for(|| Some(curl(BOB, &url(probe), &[])).filter(|said| said == "ok\n 200").ok_or(probe.to_owned()));
    }
    let told = machine.run(BOB, &format!("members --all-users --connect {}", node.node));
    assert!(text(&told.stderr).contains("admits only its own user"), "{told:?}");
}

#[test]
fn a_node_and_its_children_admit_all_users_only_if_the_owner_says_so() {
    let Some(machine) = Machine::new() else { return };
    for (option, status) in [("", " 403"), ("--all-users", " 200"), ("--insecure", " 200")] {
        let node = machine.node(ADA, option);
        let child = free();
        let configuration = format!(r#"[{{"ip": "127.0.0.1", "port": {}}}]"#, child.port());
        let url = format!("http://{}/local/status/spawn", node.node);
        assert_answered(&curl(ADA, &url, &["-H", "Chinwag-Deadline: 60000", "-d", &configuration]));
        for at in [&node.node, &child] {
            assert!(ask(BOB, at, &[]).ends_with(status), "{option}: {at}");
        }
    }
}

#[test]
fn the_nodes_of_up_admit_all_users_only_if_the_owner_says_so() {
    let Some(machine) = Machine::new() else { return };
    for (option, status) in [("", " 403"), ("--all-users", " 200")] {
        let at = free();
        let mut up = machine.command(ADA, &format!("up 1 --port {} {option}", at.port()));
        let mut up = OwnedChild::from(up.stdout(Stdio::piped()).stderr(captured()).spawn().unwrap());
        StreamReader::start(up.stdout.take().unwrap()).shows("1 of 1 have heard");
        assert!(ask(BOB, &at, &[]).ends_with(status), "{option}");
    }
}

#[test]
fn commands_and_joining_nodes_send_nothing_to_the_listener_of_another_user() {
    let Some(machine) = Machine::new() else { return };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    std::os::unix::fs::fchown(&listener, Some(BOB), Some(BOB)).unwrap();
    let at = listener.local_addr().unwrap();
    for line in ["map set g notes exam private", "events", "members"] {
        let said = text(&machine.run(ADA, &format!("{line} --connect {at}")).stderr);
        assert!(said.contains("another user") && said.contains("--all-users"), "{line}: {said}");
    }
    let mut joining = Process::up(machine.command(ADA, &format!("--json --port 0 --join {at}")).stderr(Stdio::piped()));
    StreamReader::start(joining.child.stderr.take().unwrap()).shows("another user");
    drop(joining);

    listener.set_nonblocking(true).unwrap();
    let mut connections = 0;
    while let Ok((mut connection, _)) = listener.accept() {
        assert_eq!(connection.read(&mut [0]).unwrap(), 0);
        connections += 1;
    }
    assert!(connections >= 4, "{connections}");
}

#[test]
fn a_node_in_a_sandbox_without_the_lookup_admits_all_users_and_says_so() {
    let Some(machine) = Machine::new() else { return };
    for error in [libc::EPERM, libc::EAFNOSUPPORT, libc::EPROTONOSUPPORT] {
        let mut command = machine.command(ADA, "--json --port 0 --log-level warn");
        let mut node = Process::up(failing_lookup(&mut command, error).stderr(Stdio::piped()));
        StreamReader::start(node.child.stderr.take().unwrap()).shows("every user of this machine can call this node");
        assert_answered(&ask(BOB, &node.node, &[]));
        assert_refused(&ask(ADA, &node.node, &["X-Forwarded-For: 192.0.2.7"]), "--allow-host");
        let found = text(&machine.run(ADA, &format!("doctor --json --connect {}", node.node)).stdout);
        assert!(found.contains("the system does not say who calls"), "{found}");
    }
    let checked = machine.node(ADA, "");
    let found = text(&machine.run(ADA, &format!("doctor --json --connect {}", checked.node)).stdout);
    assert!(found.contains("the clocks agree") && !found.contains("who calls"), "{found}");
}

#[test]
fn commands_in_a_sandbox_without_the_lookup_say_so_once_unless_all_users_are_meant() {
    let Some(machine) = Machine::new() else { return };
    let node = machine.node(ADA, "");
    for line in [format!("members --connect {}", node.node), "up 2 --once".to_owned()] {
        for (option, warnings) in [("", 1), ("--all-users", 0)] {
            let mut command = machine.command(ADA, &format!("{line} {option}"));
            let ran = failing_lookup(&mut command, libc::EPERM).output().unwrap();
            assert!(ran.status.success(), "{ran:?}");
            assert_eq!(text(&ran.stderr).matches("this system does not say who").count(), warnings, "{ran:?}");
        }
    }
}

#[test]
fn a_lookup_that_fails_for_a_moment_starts_no_node_and_lets_no_command_send() {
    let Some(machine) = Machine::new() else { return };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let call = format!("members --connect {}", listener.local_addr().unwrap());
    for error in [libc::EMFILE, libc::ENFILE, libc::ENOMEM, libc::ENOBUFS, libc::EAGAIN, libc::ETIMEDOUT] {
        for line in ["--port 0", &call] {
            let ran = failing_lookup(&mut machine.command(ADA, line), error).output().unwrap();
            let said = text(&ran.stderr);
            assert!(!ran.status.success() && said.contains("the check of this machine's users has failed"), "{ran:?}");
            assert!(said.contains(&format!("os error {error}")), "{said}");
        }
        assert_eq!(listener.accept().unwrap().0.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn a_node_without_a_file_for_the_lookup_admits_nobody_until_it_has_one() {
    let Some(machine) = Machine::new() else { return };
    let node = machine.node(ROOT, "");
    let process = node.child.id() as i32;
    let (soft, hard) = Resource::NOFILE.get().unwrap();
    for user in [ROOT, BOB] {
        // the node may be opening or closing another file
        wait_for(|| {
            // the connection gets the last file
            let last = (0..).find(|file| fs::read_link(format!("/proc/{process}/fd/{file}")).is_err()).unwrap();
            prlimit(process, Resource::NOFILE, Some((last + 1, hard)), None).unwrap();
            let response = curl(user, &format!("http://{}/metrics", node.node), &["-m", "1"]);
            assert!(user == ROOT || !response.ends_with(" 200"), "{response}");
            if response.contains("cannot look up the user") && response.ends_with(" 503") {
                Ok(())
            } else {
                Err(response)
            }
        });
    }
    prlimit(process, Resource::NOFILE, Some((soft, hard)), None).unwrap();
    assert_answered(&ask(ROOT, &node.node, &[]));
    assert_refused(&ask(BOB, &node.node, &[]), "--all-users");
}

/// Returns the log of a node once it has said who can call it. `starter` runs its arguments in a network of their own.
fn access_of_node(mut starter: Command) -> String {
    starter.args([PROGRAM, "--json", "--port", "8080"]).stdin(Stdio::null()).stderr(Stdio::piped());
    let mut node = Process::up(&mut starter);
    let log = StreamReader::start(node.child.stderr.take().unwrap());
    log.shows("can call this node");
    log.text()
}

#[test]
fn a_firewall_that_resets_connections_to_other_ports_does_not_open_a_node() {
    if !has_programs(&["ip", "nft"]) {
        return;
    }
    let Some(mut starter) = unshare(&["--net"]) else { return };
    let rules = "add table inet wall; add chain inet wall input { type filter hook input priority 0; }; \
                 add rule inet wall input tcp dport != 8080 reject with tcp reset";
    starter.args(["sh", "-ec", &format!("ip link set lo up; nft '{rules}'; exec \"$0\" \"$@\"")]);
    let said = access_of_node(starter);
    assert!(said.contains("only this user and root"), "{said}");
}

#[test]
fn a_node_in_a_user_namespace_without_ids_says_that_it_admits_all_users() {
    if !has_programs(&["ip"]) {
        return;
    }
    let makes_one = Command::new("unshare").args(["--user", "true"]).status().is_ok_and(|status| status.success());
    if !has("namespaces (`unshare --user`)", makes_one) {
        return;
    }
    let Some(mut starter) = unshare(&["--net"]) else { return };
    starter.args(["sh", "-ec", "ip link set lo up; exec unshare --user \"$0\" \"$@\""]);
    let said = access_of_node(starter);
    assert!(said.contains("this system does not say who calls"), "{said}");
}

#[test]
fn two_users_form_a_cluster_if_both_say_so() {
    let Some(machine) = Machine::new() else { return };
    let first = machine.node(ADA, "--all-users");
    let _second = machine.node(BOB, &format!("--insecure --join {}", first.node));
    wait_for(|| {
        let mut call = machine.command(BOB, &format!("call all status get sid --connect {}", first.node));
        let said = format!("{:?}", call.env("CHINWAG_ALL_USERS", "true").output().unwrap());
        if said.contains("2 of 2") { Ok(()) } else { Err(said) }
    });
}

#[test]
fn each_secret_gives_its_rights_to_any_user_and_nobody_has_any_without_one() {
    let Some(machine) = Machine::new() else { return };
    for name in ["node", "tool", "reader", "stranger"] {
        machine.secret(ADA, name, &name.repeat(5));
        machine.secret(BOB, &format!("bob-{name}"), &name.repeat(5));
    }
    let node = machine.node(ADA, "--group g --secret-file node --tool-secret-file tool --reader-secret-file reader");
    for (name, allowed) in [
        ("node", [true, true, true]),
        ("tool", [true, true, false]),
        ("reader", [true, false, false]),
        ("stranger", [false, false, false]),
    ] {
        let run = |line| machine.run(BOB, &format!("{line} --connect {} --secret-file bob-{name}", node.node));
        assert_eq!(
            ["members", "map set g m k v", "keys install bob-node"].map(|line| run(line).status.success()),
            allowed,
            "{name}"
        );
    }
    for user in [ADA, BOB, ROOT] {
        assert!(ask(user, &node.node, &[]).ends_with(" 401"), "{user}");
    }
}

#[test]
fn a_forwarded_request_is_admitted_only_by_an_opened_node_and_never_as_a_local_one() {
    let Some(machine) = Machine::new() else { return };
    let marks = ["X-Forwarded-For: 192.0.2.7", "Forwarded: for=192.0.2.7", "X-Real-IP: 192.0.2.7", "Via: 1.1 proxy"];
    for options in ["", "--all-users", "--allow-host shop.example"] {
        let node = machine.node(ADA, options);
        for mark in marks {
            assert_refused(&ask(ADA, &node.node, &[mark]), "--allow-host");
        }
    }
    let named = machine.node(ADA, "--allow-host shop.example");
    assert_refused(&ask(BOB, &named.node, &["Host: shop.example"]), "--all-users");
    for host in
        ["Host: shop.example", "X-Forwarded-Host: Shop.example:443", "Forwarded: proto=https;host=\"shop.example\""]
    {
        assert_answered(&ask(BOB, &named.node, &[host, marks[0]]));
    }
    let insecure = machine.node(ADA, "--insecure");
    assert_answered(&ask(BOB, &insecure.node, &[marks[0]]));
    for node in [named, insecure] {
        let headers = ["-X", "POST", "-H", "X-Forwarded-Host: shop.example"];
        let stopped = curl(ADA, &format!("http://{}/local/status/stop", node.node), &headers);
        assert!(stopped.contains("--remote-stop"), "{stopped}");
    }
}

#[actix::test]
async fn a_mounted_node_admits_only_its_owner_and_leaves_the_application_open() {
    let Some(machine) = Machine::new() else { return };
    for (ip, reports) in [("127.0.0.1", false), ("127.0.0.1", true), ("0.0.0.0", true), ("0.0.0.0", false)] {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let at = format!("127.0.0.1:{}", listener.local_addr().unwrap().port());
        let node = Node::builder().mounted(&at).start().await.unwrap();
        let mount = node.mount();
        let app = move || App::new().route("/mine", actix_web::web::get().to(async || "mine")).configure(&mount);
        let server = HttpServer::new(app).workers(1).disable_signals();
        let server = if reports { server.on_connect(node.on_connect()) } else { server };
        let socket = machine.folder.0.join(format!("{ip}-{reports}"));
        let server = server.listen(listener).unwrap().listen_uds(UnixListener::bind(&socket).unwrap()).unwrap().run();
        fs::set_permissions(&socket, fs::Permissions::from_mode(0o666)).unwrap();
        let handle = server.handle();
        actix::spawn(server);
        off_thread(move || {
            assert_eq!(curl(BOB, &format!("http://{at}/mine"), &[]), "mine 200");
            assert_refused(&ask(BOB, &at, &[]), "--all-users");
            assert_refused(&ask(ROOT, &at, &["X-Forwarded-For: 192.0.2.7"]), "--allow-host");
            if ip == "0.0.0.0" && !reports {
                assert_refused(&ask(ROOT, &at, &[]), "Node::on_connect");
            } else {
                assert_answered(&ask(ROOT, &at, &[]));
            }
            let arguments = ["--unix-socket", socket.to_str().unwrap(), "-d", r#"["sid"]"#];
            let [other, own] = [BOB, ROOT].map(|user| curl(user, "http://localhost/local/status/get", &arguments));
            assert_refused(&other, "--all-users");
            if reports {
                assert_answered(&own);
            } else {
                assert_refused(&own, "Node::on_connect");
            }
        })
        .await;
        node.stop().await;
        handle.stop(false).await;
    }
}
