//! Typed messages between real nodes: their values, their order from any thread, and their way through a proxy.

use std::{
    collections::BTreeMap,
    process::{Command, Stdio},
};

use actix::{Actor, Context, Handler, Message, MessageResult};
use chinwag::{
    Builder, HttpTransport, Limits, Node, NodeAddr, Offer, RemoteRecipient, actors::transport::Transport as _,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    sink::{Note, Sink},
    support::*,
};

fn with_sink(builder: Builder, test: impl AsyncFnOnce(Node, Node, Sink)) {
    actix_web::rt::System::new().block_on(async {
        let sink = Sink::default();
        let there = builder.offer(sink.offer("sink")).start().await.unwrap();
        test(Node::builder().port(0).start().await.unwrap(), there, sink).await;
    });
}

/// Sends 400 messages in both ways, and checks their order.
async fn send_in_order(address: RemoteRecipient<Note>, sink: Sink) {
    let (address, mut results) = (address.with_deadline(PATIENCE), Vec::new());
    for number in 0..400 {
        match number % 25 {
            0..5 => address.do_send(Note::of_any_size(number)).unwrap(),
            _ => results.push(address.send(Note::of_any_size(number))),
        }
        if number % 60 == 59 {
            tokio::task::yield_now().await;
        }
    }
    assert!(join_all(results).await.iter().all(Result::is_ok));
    assert!(sink.has_all(400), "{:?}", sink.got());
}

#[test]
fn messages_from_a_thread_of_actix_keep_their_order() {
    with_sink(Node::builder().port(0), async |here, there, sink| {
        send_in_order(here.recipient(there.addr(), "sink", "note"), sink).await
    });
}

#[test]
fn messages_from_a_thread_of_tokio_keep_their_order() {
    with_sink(Node::builder().port(0), async |here, there, sink| {
        let sending = send_in_order(here.recipient(there.addr(), "sink", "note"), sink);
        let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        tokio::task::spawn_blocking(move || std::thread::spawn(move || runtime().block_on(sending)).join().unwrap())
            .await
            .unwrap();
    });
}

#[test]
fn a_node_that_drains_delivers_what_it_has_accepted() {
    with_sink(Node::builder().port(0), async |here, there, sink| {
        let address = here.recipient::<Note>(there.addr(), "sink", "note");
        (0..500).for_each(|number| address.do_send(Note::of_any_size(number)).unwrap());
        here.drain().await;
        until("all have run", async || sink.count() == 500).await;
        assert!(sink.has_all(500));
    });
}

#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Exact, Exact>")]
struct Exact {
    floats: [f64; 3],
    json: serde_json::Value,
    keys: BTreeMap<u128, i128>,
    bytes: Vec<u8>,
}

struct Mirror;

impl Actor for Mirror {
    type Context = Context<Mirror>;
}

impl Handler<Exact> for Mirror {
    type Result = MessageResult<Exact>;

    fn handle(&mut self, exact: Exact, _: &mut Context<Mirror>) -> MessageResult<Exact> {
        MessageResult(if exact.bytes.is_empty() { Err(exact) } else { Ok(exact) })
    }
}

#[test]
fn values_arrive_unchanged_with_the_first_message_and_in_results_and_errors() {
    let mirror = Offer::supervised("mirror", |_| Mirror).handles::<Exact>("show");
    with_sink(Node::builder().port(0).offer(mirror), async |here, there, _| {
        for bytes in [vec![200; 2_000_000], Vec::new()] {
            let sent = Exact {
                floats: [-0.0, f64::NAN, f64::INFINITY],
                json: json!(2.0),
                keys: [(u128::MAX, i128::MIN)].into(),
                bytes,
            };
            let shown = here
                .recipient(there.addr(), "mirror", "show")
                .with_deadline(PATIENCE)
                .send(sent.clone())
                .await
                .unwrap();
            assert_eq!(shown.is_err(), sent.bytes.is_empty());
            assert!(format!("{:?}", shown.unwrap_or_else(|exact| exact)) == format!("{sent:?}"));
        }
    });
}

#[test]
fn a_link_passes_nginx() {
    if !needs::has_programs(&["nginx"]) {
        return;
    }
    let (folder, [outer, inner]) = (folder::Folder::new("nginx"), [(); 2].map(|()| free().port()));
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;")).concat();
    let configuration = format!(
        "daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}
           server {{ listen 127.0.0.1:{outer}; location / {{
             proxy_pass http://127.0.0.1:{inner}; proxy_http_version 1.1; proxy_set_header Host $http_host;
             proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection; }} }} }}"
    );
    std::fs::write(folder.0.join("nginx.conf"), configuration).unwrap();
    let mut nginx = Command::new("nginx");
    nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(&folder.0).stdin(Stdio::null());
    let _nginx = program::OwnedChild::from(nginx.spawn().unwrap());
    with_sink(Node::builder().port(inner).advertise(NodeAddr::new("127.0.0.1", outer)), async |here, there, sink| {
        let (transport, call) = (
            HttpTransport::new(Limits::default()),
            chinwag::Call::new(chinwag::Gid::local(), "status", "get", vec!["sid".into()]),
        );
        until("a link is open", async || {
            transport.call(there.addr(), call.clone()).await.is_ok() && transport.has_link_to(there.addr())
        })
        .await;
        send_in_order(here.recipient(there.addr(), "sink", "note"), sink).await;
    });
}

#[test]
fn topics_values_and_addresses_work_in_a_plain_tokio_program() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let double = chinwag::AnyOffer::from_fn("sink", ["note"], async |_| Ok(7.into()));
        let one = Node::builder().port(0).group("chat").offer(double).start().await.unwrap();
        let two = Node::builder().port(0).group("chat").join(one.addr().authority()).start().await.unwrap();
        two.joined().await.unwrap();
        let mut messages = two.group("chat").topic::<u32>("room").messages().await.unwrap();
        let (room, map) = (one.group("chat").topic::<u32>("room"), one.group("chat").map::<u32, u32>("map"));
        let mut changes = two.group("chat").map::<u32, u32>("map").watch();
        // this thread has no timers either
        let publishing = std::thread::spawn(move || {
            tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
                for number in 0..20_000 {
                    room.publish(number).await.unwrap();
                }
                map.set(1_u32, 2).await.unwrap();
            });
        });
        for number in 0..20_000 {
            assert_eq!(messages.next().await, Some(Ok(number)));
        }
        assert_eq!(changes.next().await, Some(chinwag::MapChange::Set(1, 2)));
        publishing.join().unwrap();
        let sink = two.group("chat").actor::<Note>("sink", "note");
        sink.offered().await.unwrap();
        assert_eq!(tokio::spawn(sink.any().send(Note(0, Vec::new()))).await.unwrap().unwrap(), 7);
        two.stop().await;
        assert_eq!((messages.next().await, changes.next().await), (None, None));
        one.stop().await;
    });
}
