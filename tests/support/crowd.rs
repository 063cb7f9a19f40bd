//! A cluster of made-up members, which one socket plays at their addresses in 127.0.0.0/8. A benchmark uses it, too.
//!
//! The first member is a seed with the real state machine of membership. All others answer that they are alive and have no news.
#![allow(dead_code, unreachable_pub)]

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use actix_web::{App, HttpResponse, HttpServer, dev::ServerHandle, web};
use chinwag::{Call, Gid, Limits, Node, NodeAddr, Value, membership};
use chinwag_protocol::{
    Chance,
    call::reply_to_pair,
    envelope::{self, InCluster},
    identity::Nid,
    packed::Packed,
    peer::{self, Answer, Body, Method, Stated},
    roster::RosterPage,
    rumor,
    swim::{self, Incarnation, Statement, Swim, SwimConfig},
    values::{ComparisonReply, ComparisonRequest, Replica},
    wire::{self, Form},
};
use serde_json::json;
use socket2::{Domain, Socket, Type};

use super::program::{OwnedChild, listening_address, node_command};

/// The group that all members are in.
pub const GROUP: &str = "town";

/// For how long the members say that they have been settled.
const AGE: Duration = Duration::from_hours(1);

const LIFE: u64 = 1;
const PATIENCE: Duration = Duration::from_mins(1);

struct Members {
    seed: NodeAddr,
    swim: Swim<Nid>,
    addresses: BTreeMap<Nid, NodeAddr>,
    /// How many requests have come, and their bytes.
    received: (u64, u64),
}

impl Members {
    fn answer(&mut self, peer::Request { from, stated, body }: peer::Request) -> Answer {
        let statement = Statement { incarnation: Incarnation::of_life(LIFE), view: 0, ..self.swim.statement() };
        let stated = Stated { statement, name: stated.name, ..Stated::default() };
        match body {
            Body::Sync(peer::Sync { parts, first, .. }) => {
                let sync = swim::Sync { parts, first, news: Vec::new() };
                let (page, _) =
                    self.swim.answer_sync(Duration::ZERO, from.unwrap().nid, &sync, &mut Chance::new(1)).unwrap();
                let entry = |update: swim::Update<Nid>| {
                    let declared = peer::Declared { groups: vec![GROUP.parse().unwrap()], ..Default::default() };
                    peer::Entry { update, node: self.addresses[&update.peer].clone(), declared: Some(declared) }
                };
                let swim::Page { differing, entries, next, parts } = page;
                let (from, entries) = (Some(self.seed.clone()), entries.into_iter().map(entry).collect());
                Answer::Compared(peer::Compared { stated, from, parts, differing, entries, next })
            }
            Body::Gossip(gossip) => Answer::Gossip(match gossip.request {
                rumor::Request::Compare { .. } => rumor::Answer::Same,
                rumor::Request::Push(_) => rumor::Answer::Fresh,
                _ => rumor::Answer::Noted,
            }),
            _ => Answer::Pong(peer::Pong { stated, about: None }),
        }
    }
}

async fn serve(members: web::Data<Mutex<Members>>, method: web::Path<String>, body: web::Bytes) -> HttpResponse {
    let (mut members, limits) = (members.lock().unwrap(), Limits::default());
    members.received = (members.received.0 + 1, members.received.1 + body.len() as u64);
    let arguments = wire::decode_arguments(&body, &limits).unwrap().values;
    let answer = if *method == "settled" {
        Value::from_json(json!({"stage": "settled", "micros": AGE.as_secs() * 1_000_000})).into()
    } else if let Some(method) = Method::of_name(&method) {
        let request = peer::Request::read(method, &arguments).unwrap();
        let gid = request.gid();
        members.answer(request).to_call_answer(&gid, &members.seed)
    } else if *method == "rosters" {
        // no group was edited
        RosterPage::default().to_value().unwrap().into()
    } else {
        Value::Null.into()
    };
    let (error, value) = reply_to_pair(Ok(answer));
    HttpResponse::Ok().body(wire::encode_pair(&error, &value, Form::Typed, &limits).unwrap())
}

/// Answers a comparison of shared values as a member that has caught up, and has none.
async fn compare(body: web::Bytes) -> HttpResponse {
    let limits = Limits::default();
    let arguments = wire::decode_arguments(&body, &limits).unwrap().values;
    let blob = Packed::blob_of_value(&arguments[0]).unwrap();
    let (_, _, InCluster::<ComparisonRequest> { request, .. }) = envelope::open(&blob).unwrap();
    let answer = Replica::new(0, None).answer(request.question);
    let answer = envelope::write_answer(&ComparisonReply { answer, has_caught_up: true, stays: true, is_ready: true });
    HttpResponse::Ok().body(wire::encode_pair(&Value::Null, &answer.into(), Form::Typed, &limits).unwrap())
}

/// The made-up members.
pub struct Crowd {
    members: Arc<Mutex<Members>>,
    server: ServerHandle,
    asking: Node,
}

impl Crowd {
    pub async fn start(count: u32) -> Crowd {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        // every address, but only of the loopback device
        socket.bind_device(Some(b"lo")).unwrap();
        socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)).into()).and_then(|()| socket.listen(1_024)).unwrap();
        let port = socket.local_addr().unwrap().as_socket().unwrap().port();
        let address = |number: u32| NodeAddr::new(Ipv4Addr::from(0x7f10_0001 + number).to_string(), port);
        let (seed, addresses) =
            (address(0), BTreeMap::from_iter((0..count).map(address).map(|node| (node.key(), node))));
        let mut swim = Swim::new(seed.key(), LIFE, SwimConfig::default()).unwrap();
        swim.acquaint(addresses.keys().copied(), Incarnation::of_life(LIFE));
        swim.found_cluster(&mut Chance::new(1));
        drop(swim.handle(Duration::ZERO, swim::Input::Start, &mut Chance::new(1)));
        let members = Arc::new(Mutex::new(Members { seed, swim, addresses, received: (0, 0) }));
        let data = web::Data::from(members.clone());
        let app = move || {
            App::new()
                .app_data(data.clone())
                .route("/local/gossip/{method}", web::to(serve))
                .route("/local/comm/compare", web::to(compare))
        };
        let server = HttpServer::new(app).workers(1).disable_signals().listen(socket.into()).unwrap().run();
        let handle = server.handle();
        actix_web::rt::spawn(server);
        let asking = Node::builder().port(0).membership(membership::Settings::off()).start().await.unwrap();
        Crowd { members, server: handle, asking }
    }

    pub fn seed(&self) -> NodeAddr {
        self.members.lock().unwrap().seed.clone()
    }

    /// Returns how many requests the members have got, and the bytes of their bodies.
    pub fn received(&self) -> (u64, u64) {
        self.members.lock().unwrap().received
    }

    /// Starts a real node with default settings, and waits until it has joined and has so many members in the group.
    pub async fn join(&self, through: &NodeAddr, members: u32) -> (OwnedChild, NodeAddr) {
        let arguments = ["--port", "0", "--group", GROUP, "--join", &through.authority(), "--log-level", "warn"];
        let mut child = OwnedChild::from(node_command(&arguments).spawn().unwrap());
        let (node, began) = (listening_address(&mut child), Instant::now());
        loop {
            let ask = async |path: &str| {
                awc::Client::new().get(format!("http://{node}/{path}")).timeout(PATIENCE).send().await.unwrap()
            };
            let call = Call::new(Gid::local(), "status", "get", vec!["groups".into()]);
            let groups = self.asking.with_deadline(PATIENCE).call_on(&node, call).await.unwrap().into_value();
            if groups.get(GROUP).and_then(Value::as_f64) == Some(members.into())
                && ask("readyz").await.status().is_success()
            {
                return (child, node);
            }
            assert!(began.elapsed() < PATIENCE, "{node} has not joined: {groups:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub async fn stop(self) {
        self.asking.stop().await;
        self.server.stop(false).await;
    }
}
