//! Nodes and commands refuse a node of another version of the protocol.

use std::{net::TcpListener, process::Stdio};

use actix_web::{App, HttpResponse, HttpServer, dev::ServerHandle, web};
use chinwag::{NodeAddr, tools::PROTOCOL_VERSION};

use crate::support::{
    process::{Process, StreamReader, run, text},
    program::node_command,
    *,
};

/// Starts a server that states version 2, and answers every call with success.
fn accepting_node() -> (NodeAddr, ServerHandle) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = NodeAddr::new("127.0.0.1", listener.local_addr().unwrap().port());
    let answer = async || HttpResponse::Ok().insert_header(("chinwag-version", "2")).body("[null, true]");
    let server = HttpServer::new(move || App::new().default_service(web::to(answer)));
    let server = server.workers(1).disable_signals().listen(listener).unwrap().run();
    let handle = server.handle();
    actix_web::rt::spawn(server);
    (address, handle)
}

fn assert_blames_version(said: &str) {
    let names_both =
        said.contains("version 2 of the protocol") && said.contains(&format!("version {PROTOCOL_VERSION}"));
    assert!(names_both && said.contains("stop all nodes") && !said.contains("secret"), "{said}");
}

#[test]
fn a_node_refuses_a_request_of_another_version_and_answers_one_without_a_version() {
    let node = Process::start(&["--port", "0"]);
    let address = node.node.to_string().parse().unwrap();
    let request = String::from_utf8(put("/local/status/get", r#"["sid"]"#)).unwrap();
    assert!(raw(address, request.as_bytes()).starts_with("HTTP/1.1 200"));

    let refusal = raw(address, request.replacen("\r\n", "\r\nChinwag-Version: 2\r\n", 1).as_bytes());
    assert!(refusal.starts_with("HTTP/1.1 426") && refusal.contains("Unauthorized"), "{refusal}");
    assert_blames_version(&refusal);
}

#[actix::test]
async fn a_command_takes_no_answer_of_another_version() {
    let (other, server) = accepting_node();
    let output = off_thread(move || run(&["call", "local", "status", "get", "--connect", &other.to_string()])).await;
    assert!(!output.status.success() && output.stdout.is_empty());
    assert_blames_version(&text(&output.stderr));
    server.stop(false).await;
}

#[actix::test]
async fn a_newcomer_says_that_its_seed_has_another_version_and_is_not_ready() {
    let (other, server) = accepting_node();
    off_thread(move || {
        let mut command = node_command(&["--port", "0", "--join", &other.to_string()]);
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let log = StreamReader::start(child.stderr.take().unwrap());
        let node = Process::listening(child);
        log.shows("of the protocol");
        assert_blames_version(log.text().lines().find(|line| line.contains("of the protocol")).unwrap());
        let request = b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        let readiness = raw(node.node.to_string().parse().unwrap(), request);
        assert!(readiness.starts_with("HTTP/1.1 503"), "{readiness}");
    })
    .await;
    server.stop(false).await;
}

#[actix::test]
async fn a_member_of_another_version_is_not_alive_and_no_message_to_it_counts_as_delivered() {
    let (other, server) = accepting_node();
    let node = node().await;
    node.groups().put("pair", [node.addr().clone(), other.clone()]).await.unwrap();
    let remote = chinwag::Remote::new("status", "get");
    let reply = node.group("pair").comm().send(("sid",), &remote).await.unwrap();
    assert_eq!(Vec::from_iter(reply.values.keys()), [&node.addr().sid()]);
    assert_blames_version(&reply.errors[&other.sid()].message);

    let members = node.call(chinwag::Gid::local(), "membership", "list", ()).await.unwrap().into_value();
    let status = members.get(other.sid().as_str()).and_then(|member| member.get("status")?.as_str());
    assert_ne!(status, Some("alive"));
    node.stop().await;
    server.stop(false).await;
}
