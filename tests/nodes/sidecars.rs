//! A proxy in front of a node accepts every connection, and answers for the node when that is gone.

use std::net::SocketAddr;

use actix_web::{App, HttpResponse, HttpServer, dev::ServerHandle, http::StatusCode, web};
use chinwag::{ErrorKind, NodeAddr, Performed, Remote};

use crate::support::*;

/// Starts a server that answers each request with this status.
fn sidecar(at: &NodeAddr, status: StatusCode) -> ServerHandle {
    let answer = move || async move { HttpResponse::build(status).body("no healthy upstream") };
    let server = HttpServer::new(move || App::new().default_service(web::to(answer))).workers(1).disable_signals();
    let server = server.bind(SocketAddr::from(([127, 0, 0, 1], at.port()))).unwrap().run();
    let handle = server.handle();
    actix::spawn(server);
    handle
}

#[actix::test]
async fn the_error_of_a_proxy_counts_as_a_broken_connection() {
    let node = node().await;
    for status in [StatusCode::BAD_GATEWAY, StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT] {
        let dead = free();
        let proxy = sidecar(&dead, status);
        let why = node.comm().send((), &Remote::new("counter", "count").on(dead)).await.unwrap_err();
        assert_eq!((&why.kind, why.performed()), (&ErrorKind::Interrupted, Performed::Unknown), "{why}");
        assert!(why.message.contains(&status.to_string()) && !why.is_answer(), "{why}");
        proxy.stop(false).await;
    }
    node.stop().await;
}
