//! The example `axum` as real processes.
#![cfg(unix)]

#[path = "../../examples/axum.rs"]
#[allow(dead_code)]
mod example;

use std::{
    io::Write as _,
    net::{SocketAddr, TcpStream},
    process::{Child, Command, Stdio},
};

use chinwag::NodeAddr;

use crate::{
    support::{
        folder::Folder,
        free,
        process::{OwnedChild, StreamReader},
        raw, signals, wait_for,
    },
    verbs::typed,
};

/// The environment variable that holds the arguments of a process.
const ARGUMENTS: &str = "CHINWAG_TEST_AXUM";

#[test]
#[ignore = "a process of the example, which the other test starts"]
fn process() {
    if let [address, port, seed] = std::env::var(ARGUMENTS).unwrap_or_default().split(' ').collect::<Vec<_>>()[..] {
        example::run(address, port.parse().unwrap(), &[seed.to_owned()]).unwrap();
    }
}

/// Checks that a process ends well at SIGTERM, and that another member has seen its node leave.
pub(crate) fn drains_at_sigterm(process: &mut Child, node: &NodeAddr, other: &NodeAddr) {
    signals::send(process.id(), "SIGTERM");
    assert!(wait_for(|| process.try_wait().unwrap().ok_or("it still runs".to_owned())).success());
    wait_for(|| {
        let members = typed(&format!("members --json --connect {other}"), 200).out;
        let has_left = members.lines().any(|line| line.contains(node.sid().as_str()) && line.contains(r#""left""#));
        has_left.ok_or(members)
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_user_who_is_logged_in_watches_the_own_cart_and_a_process_drains_with_an_open_stream_and_half_a_request() {
    let (folder, nodes) = (Folder::new("axum"), [free(), free()]);
    let servers = [free(), free()].map(|at| at.to_string().parse::<SocketAddr>().unwrap());
    let mut processes = [0, 1].map(|index| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "axum::process", "--ignored"]);
        command.env(ARGUMENTS, format!("{} {} {}", servers[index], nodes[index].port(), nodes[0]));
        command.env("CARTS_STORE", format!("sqlite:{}/carts.db", folder.path()));
        let process = OwnedChild::from(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap());
        wait_for(|| TcpStream::connect(servers[index]).map_err(|why| why.to_string()));
        process
    });
    let request = |method: &str, session: &str, body: &str| {
        let head =
            format!("{method} /cart HTTP/1.1\r\nHost: shop\r\nCookie: a=b; session={session}\r\nConnection: close\r\n");
        format!("{head}Content-Length: {}\r\n\r\n{body}", body.len())
    };
    let status = |method, session, body| raw(servers[0], request(method, session, body).as_bytes())[9..12].to_owned();
    assert_eq!([status("GET", "wrong", ""), status("POST", "", "nut")], ["401", "401"]);

    let mut browser = TcpStream::connect(servers[1]).unwrap();
    browser.write_all(request("GET", "s3cret", "").as_bytes()).unwrap();
    let events = StreamReader::start(browser);
    events.shows("data: []");
    assert_eq!([status("POST", "t0ken", "bolt"), status("POST", "s3cret", "a\nnut")], ["204", "204"]);
    events.shows(r#"data: ["a\nnut"]"#);

    // the server has begun with this request when it asks for the body, which never comes
    let mut stalled = TcpStream::connect(servers[1]).unwrap();
    let head = "POST /cart HTTP/1.1\r\nHost: shop\r\nCookie: session=s3cret\r\nExpect: 100-continue\r\n";
    write!(stalled, "{head}Content-Length: 4\r\n\r\n").unwrap();
    StreamReader::start(stalled).shows("100 Continue");

    drains_at_sigterm(&mut processes[1], &nodes[1], &nodes[0]);
    assert!(!events.text_at_end().contains("bolt"));
    assert_eq!(status("POST", "s3cret", "screw"), "204");
}
