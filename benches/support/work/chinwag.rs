//! The work on chinwag nodes.

use std::{
    cell::{Cell, OnceCell, RefCell},
    path::{Path, PathBuf},
    rc::Rc,
    time::{Duration, Instant, SystemTime},
};

use actix::{Actor, Context, Handler, Message, MessageResult};
use chinwag::{
    Builder, CallError, GroupActor, MapChange, Node, Offer, Remote, RemoteMessage, RemoteRecipient, Scope, Service,
    TlsFiles, Value,
};
use futures_util::{
    StreamExt as _,
    future::{join_all, try_join_all},
    stream::select_all,
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, PKCS_ECDSA_P256_SHA256};
use serde::{Deserialize, Serialize};

use super::{
    BETWEEN, BURST, Load, Protection, Row, SINGLES,
    subscriber::{Had, Said},
};
use crate::support::{
    median, proc,
    role::{Role, SECRET, announce},
    signals,
};

/// The pause before latencies are measured, in which the members of a new group open their links.
const SETTLE: Duration = Duration::from_secs(8);

#[derive(Clone, Default, Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
pub(super) struct Work {
    text: String,
    rows: Vec<Item>,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
}

impl Work {
    pub(super) fn of(load: Load) -> Work {
        let item = |id| Item {
            id,
            name: format!("item {id}"),
            price: f64::from(id) * 1.5,
            tags: vec!["red".into(), "small".into()],
        };
        match load {
            Load::Text => Work { text: "x".repeat(100), ..Work::default() },
            Load::Rows => Work { rows: (0..100).map(item).collect(), ..Work::default() },
            Load::Bytes => Work { bytes: (0..=u16::MAX).map(|number| number as u8).collect(), ..Work::default() },
        }
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Item {
    id: u32,
    name: String,
    price: f64,
    tags: Vec<String>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Note {
    number: u64,
    text: String,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Sink")]
pub(super) struct Ask;

/// The actor of each node.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Sink {
    pub(super) notes: u64,
    out_of_order: u64,
    last: Option<SystemTime>,
    process: u32,
}

impl Actor for Sink {
    type Context = Context<Sink>;
}

impl Handler<Work> for Sink {
    type Result = usize;

    fn handle(&mut self, Work { text, rows, bytes }: Work, _: &mut Context<Sink>) -> usize {
        text.len() + rows.len() + bytes.len()
    }
}

impl Handler<Note> for Sink {
    type Result = ();

    fn handle(&mut self, note: Note, _: &mut Context<Sink>) {
        self.out_of_order += u64::from(note.number != self.notes);
        (self.notes, self.last) = (self.notes + 1, Some(SystemTime::now()));
    }
}

impl Handler<Ask> for Sink {
    type Result = MessageResult<Ask>;

    fn handle(&mut self, _: Ask, _: &mut Context<Sink>) -> MessageResult<Ask> {
        MessageResult(Sink { process: std::process::id(), ..self.clone() })
    }
}

/// A service that subscribes and watches when it is told to, and says what it has had since.
fn listener() -> Service<Rc<RefCell<Had>>> {
    let subscribe = |had: &mut Rc<RefCell<Had>>, scope: Scope, (topics, awaited): (Vec<String>, u64)| {
        *had = Rc::default();
        let (had, group) = (had.clone(), scope.node().group("work"));
        async move {
            let mut messages =
                select_all(try_join_all(topics.into_iter().map(|name| group.topic::<Said>(name).messages())).await?);
            actix::spawn(async move {
                while had.borrow().count < awaited {
                    let said = messages.next().await.unwrap().unwrap();
                    had.borrow_mut().take(&said, awaited);
                }
            });
            Ok::<_, CallError>(())
        }
    };
    let watch = |had: &mut Rc<RefCell<Had>>, scope: Scope, ()| {
        *had = Rc::default();
        let (had, map) = (had.clone(), scope.node().group("work").map::<String, Said>("watched"));
        let mut changes = map.watch();
        actix::spawn(async move {
            while let Some(MapChange::Set(_, said)) = changes.next().await {
                had.borrow_mut().take(&said, 0);
            }
        });
        async move { map.synced().await }
    };
    Service::new("listener", |_| Rc::default())
        .async_method("subscribe", subscribe)
        .async_method("watch", watch)
        .async_method("providers", |_, scope: Scope, ()| async move {
            Ok::<_, CallError>(scope.node().group("work").actor::<Ask>("sink", "ask").providers().await?.len())
        })
        .method("had", |had, ()| had.borrow().clone())
}

/// A node with the actor, which runs on this thread as in the README, or with `CHINWAG_SUPERVISED` on the node's. `protection` is `none`,
/// `secret`, or the folder of the files for TLS.
pub(super) fn node(protection: &str) -> Builder {
    let on_node = || {
        Offer::supervised("sink", |_| Sink::default())
            .handles::<Work>("work")
            .handles::<Note>("note")
            .handles::<Ask>("ask")
            .into()
    };
    let here = || {
        Offer::new("sink", Sink::default().start())
            .handles::<Work>("work")
            .handles::<Note>("note")
            .handles::<Ask>("ask")
            .into()
    };
    let offer: chinwag::AnyOffer = if std::env::var_os("CHINWAG_SUPERVISED").is_some() { on_node() } else { here() };
    let (builder, folder) =
        (Node::builder().port(0).group("work").offer(offer).service(listener()), Path::new(protection));
    match protection {
        "none" => builder,
        "secret" => builder.secret(SECRET),
        _ => builder.tls(TlsFiles::new(folder.join("node.pem"), folder.join("node.key"), folder.join("ca.pem"))),
    }
}

/// Gives a node its address and its zone. On a host of its own, it keeps its port over restarts.
fn placed(node: Builder, ip: &str, zone: &str) -> Builder {
    let node = node.ip(ip).zone(zone);
    // a node cannot see whose the sockets of another host are
    if ip == "127.0.0.1" { node.port(0) } else { node.port(8080).all_users() }
}

/// Runs a member, whose arguments are its protection, its seed, its address and its zone.
pub fn member(arguments: &[String]) {
    actix_web::rt::System::new().block_on(async {
        let node = placed(node(&arguments[0]), &arguments[2], &arguments[3])
            .join(arguments[1].as_str())
            .start()
            .await
            .unwrap();
        announce(node.server().address());
        node.stopped().await;
    });
}

/// Writes an authority, and one certificate for all nodes. The keys are of P-256, as in the manual.
fn certificates() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("links-tls");
    std::fs::create_dir_all(&folder).unwrap();
    let (mut authority, authority_key, key) = (
        CertificateParams::default(),
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap(),
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap(),
    );
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "authority");
    let authority_text = authority.self_signed(&authority_key).unwrap().pem();
    let node = CertificateParams::new(["127.0.0.1".to_owned()])
        .unwrap()
        .signed_by(&key, &Issuer::new(authority, authority_key))
        .unwrap();
    for (name, text) in [("ca.pem", authority_text), ("node.pem", node.pem()), ("node.key", key.serialize_pem())] {
        std::fs::write(folder.join(name), text).unwrap();
    }
    #[cfg(unix)]
    std::fs::set_permissions(folder.join("node.key"), std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    folder
}

/// Returns the figure of a row, and how often a member has received each payload if the row is a stream.
pub async fn measure(row: Row, protection: Protection, quick: bool) -> (f64, Option<f64>) {
    let time = super::time(quick);
    let nodes = match row {
        Row::Requests(..) | Row::Tell => 2,
        Row::Stream(nodes) | Row::Burst(nodes) | Row::Spread(nodes) | Row::SpreadBurst(nodes) => nodes,
        Row::One(nodes) | Row::OneLater(nodes) | Row::Call(nodes) => nodes,
    };
    let sending = if matches!(row, Row::Spread(_) | Row::SpreadBurst(_)) { Sending::Spread } else { Sending::GOSSIP };
    let cluster = Cluster::start(nodes, protection).await;
    let measured = match row {
        Row::Requests(load, in_flight) => (cluster.requests(load, in_flight, time).await, None),
        Row::Stream(_) | Row::Spread(_) => {
            cluster.stream(time, sending).await;
            let (rate, copies) = cluster.stream(time, sending).await;
            (rate, Some(copies))
        }
        Row::Burst(_) | Row::SpreadBurst(_) => {
            cluster.stream(time, sending).await;
            let mut rates = Vec::new();
            for end in (1..=3).map(|_| cluster.sent.get() + BURST) {
                rates.push(cluster.gossip_while(sending, || cluster.sent.get() < end).await.0);
            }
            let (began, group) = (Instant::now(), cluster.driver.with_deadline(Duration::from_secs(1)).group("work"));
            let answers = group.status().get("sid").await.unwrap().into_value();
            assert_eq!(answers.as_object().unwrap().len(), nodes, "not all have answered after a burst");
            eprintln!("after the burst, all answer a status call in {:.0?}", began.elapsed());
            (median(&rates), None)
        }
        Row::Tell => (cluster.tell(time, false).await, None),
        Row::One(_) => (cluster.one_message(0, SETTLE).await, None),
        Row::OneLater(_) => (cluster.one_message(200, Duration::from_secs(if quick { 11 } else { 60 })).await, None),
        Row::Call(_) => (cluster.call().await, None),
    };
    cluster.stop().await;
    measured
}

/// How messages to all are sent.
#[derive(Clone, Copy)]
pub enum Sending {
    /// By so many loops of `gossip`.
    Gossip(usize),
    /// By one loop of `spread`.
    Spread,
}

impl Sending {
    pub const GOSSIP: Sending = Sending::Gossip(64);
}

/// A node in this process, and the processes of the others.
pub struct Cluster {
    pub(super) driver: Node,
    pub(super) members: Vec<Role>,
    sent: Cell<u64>,
}

impl Cluster {
    pub async fn start(nodes: usize, protection: Protection) -> Cluster {
        Cluster::start_on(nodes, protection, &|_| "127.0.0.1".to_owned()).await
    }

    /// Does the same on hosts with the numbers from 1 on. `enter` moves this thread to one of them, and returns its address.
    pub async fn start_on(nodes: usize, protection: Protection, enter: &dyn Fn(usize) -> String) -> Cluster {
        Cluster::start_in(nodes, protection, enter, &|_| String::new()).await
    }

    /// Does the same with the zone of each host.
    pub(super) async fn start_in(
        nodes: usize,
        protection: Protection,
        enter: &dyn Fn(usize) -> String,
        zone: &dyn Fn(usize) -> String,
    ) -> Cluster {
        let protection = match protection {
            Protection::None => "none".to_owned(),
            Protection::Secret => "secret".to_owned(),
            Protection::Tls => certificates().display().to_string(),
        };
        let driver = placed(node(&protection), &enter(1), &zone(1)).start().await.unwrap();
        let start =
            |host| Role::start_with("member", &[&protection, &driver.addr().authority(), &enter(host), &zone(host)]);
        let members = (2..=nodes).map(start).collect();
        enter(1);
        let (cluster, began) = (Cluster { driver, members, sent: Cell::new(0) }, Instant::now());
        while cluster.actor::<Ask>("ask").providers().await.unwrap().len() < nodes {
            assert!(began.elapsed() < Duration::from_mins(1), "not all members offer the actor");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        // the news of all these newcomers keeps a small machine busy for seconds
        let (group, remote) =
            (cluster.driver.with_deadline(Duration::from_mins(1)).group("work"), Remote::new("listener", "providers"));
        let knows_all = |count: &&Value| count.as_f64() == Some(nodes as f64);
        while group.comm().send((), &remote).await.unwrap().values.values().filter(knows_all).count() < nodes {
            assert!(began.elapsed() < Duration::from_mins(1), "not all members know each other");
            tokio::time::sleep(BETWEEN).await;
        }
        // they open their links now
        tokio::time::sleep(Duration::from_millis(20) * nodes as u32).await;
        cluster
    }

    pub async fn stop(self) {
        drop(self.members);
        self.driver.stop().await;
    }

    pub(super) fn actor<M: RemoteMessage>(&self, method: &str) -> GroupActor<M> {
        self.driver.group("work").actor("sink", method)
    }

    /// Returns the address of the actor of the process with the lowest address after this one.
    async fn other<M: RemoteMessage>(&self, method: &str) -> RemoteRecipient<M> {
        let providers = self.actor::<M>(method).providers().await.unwrap();
        let others = providers.iter().filter(|provider| !provider.node.is_same_node(self.driver.addr()));
        let peer = others.min_by_key(|provider| provider.node.authority()).unwrap();
        self.actor(method).on(&peer.node)
    }

    /// Tells for a while, and returns the messages per second. A message that `is_traced` belongs to a request of its own.
    pub async fn tell(&self, time: Duration, is_traced: bool) -> f64 {
        let (sink, began, start) = (self.other::<Note>("note").await, Instant::now(), SystemTime::now());
        while began.elapsed() < time {
            let note = self.note();
            let traced = is_traced.then(|| {
                let trace = format!("00-{:032x}-00f067aa0ba902b7-01", note.number + 1).parse().unwrap();
                sink.through(self.driver.handle().with_trace(trace))
            });
            traced.as_ref().unwrap_or(&sink).tell(note).await.unwrap();
        }
        let Sink { notes, out_of_order, last, .. } = self.other::<Ask>("ask").await.send(Ask).await.unwrap();
        assert_eq!((notes, out_of_order), (self.sent.get(), 0));
        notes as f64 / last.unwrap().duration_since(start).unwrap().as_secs_f64()
    }

    async fn requests(&self, load: Load, in_flight: usize, time: Duration) -> f64 {
        let (work, sink) = (Work::of(load), self.other::<Work>("work").await);
        let run = async |time| {
            let (began, count) = (Instant::now(), Cell::new(0));
            let sender = async |_| {
                while began.elapsed() < time {
                    sink.send(work.clone()).await.unwrap();
                    count.set(count.get() + 1);
                }
            };
            join_all((0..in_flight).map(sender)).await;
            f64::from(count.get()) / began.elapsed().as_secs_f64()
        };
        run(time / 10).await;
        run(time).await
    }

    fn note(&self) -> Note {
        self.note_of(100)
    }

    pub(super) fn note_of(&self, bytes: usize) -> Note {
        Note { number: self.sent.replace(self.sent.get() + 1), text: "x".repeat(bytes) }
    }

    /// Gossips for a while. Returns the messages per second, and how often a member has received each.
    pub async fn stream(&self, time: Duration, sending: Sending) -> (f64, f64) {
        let began = OnceCell::new();
        self.gossip_while(sending, || began.get_or_init(Instant::now).elapsed() < time).await
    }

    async fn gossip_while(&self, sending: Sending, goes_on: impl Fn() -> bool) -> (f64, f64) {
        let (notes, before, copies) = (self.actor::<Note>("note"), self.sent.get(), self.copies().await);
        let start = SystemTime::now();
        let sender = async |_| {
            while goes_on() {
                match sending {
                    Sending::Gossip(_) => notes.gossip(self.note()).await.unwrap(),
                    Sending::Spread => notes.spread(self.note()).await.unwrap(),
                }
            }
        };
        let loops = if let Sending::Gossip(loops) = sending { loops } else { 1 };
        join_all((0..loops).map(sender)).await;
        let (took, sent) = (self.until_all_have(start).await, (self.sent.get() - before) as f64);
        (sent / took.as_secs_f64(), (self.copies().await - copies) / sent / self.members.len() as f64)
    }

    /// Returns how many payloads the members have received.
    async fn copies(&self) -> f64 {
        let metrics = self.driver.group("work").status().get("metrics").await.unwrap().into_value();
        let traffic = metrics.as_object().unwrap().values().map(|metrics| metrics.get("gossip").unwrap());
        traffic
            .flat_map(|traffic| {
                ["received", "repeated", "pulled"].map(|way| traffic.get(way).unwrap().as_f64().unwrap())
            })
            .sum()
    }

    /// Waits until all members have all messages, in order. Returns the time from `start` until the last had the last.
    pub(super) async fn until_all_have(&self, start: SystemTime) -> Duration {
        let (ask, began) = (self.actor::<Ask>("ask").all(), Instant::now());
        loop {
            tokio::time::sleep(BETWEEN).await;
            let sinks = ask.send(Ask).await.unwrap().values;
            assert!(sinks.values().all(|sink| sink.out_of_order == 0), "a member has got a message out of order");
            if sinks.values().filter(|sink| sink.notes == self.sent.get()).count() > self.members.len() {
                return sinks.values().filter_map(|sink| sink.last).max().unwrap().duration_since(start).unwrap();
            }
            assert!(began.elapsed() < Duration::from_mins(1), "a member misses messages");
        }
    }

    /// Returns the milliseconds until all have one message, after some others and a pause.
    pub(super) async fn one_message(&self, others: usize, pause: Duration) -> f64 {
        let (notes, mut times) = (self.actor::<Note>("note"), Vec::new());
        for _ in 0..others {
            notes.gossip(self.note()).await.unwrap();
            tokio::time::sleep(BETWEEN / 5).await;
        }
        tokio::time::sleep(pause).await;
        for _ in 0..SINGLES {
            let start = SystemTime::now();
            notes.gossip(self.note()).await.unwrap();
            times.push(self.until_all_have(start).await.as_secs_f64() * 1e3);
        }
        median(&times)
    }

    /// Returns the milliseconds until the members that run have a message, for each number of members that were suspended just before it.
    /// The rumors of one number follow each other, so that healthy ones do not help the nodes to recover.
    pub async fn beside_suspended<const ROWS: usize>(&self, counts: [usize; ROWS], rumors: usize) -> [Vec<f64>; ROWS] {
        let (notes, mut times) = (self.actor::<Note>("note"), counts.map(|_| Vec::new()));
        let (mut turns, ask) = (self.members.iter().cycle(), self.actor::<Ask>("ask").all());
        tokio::time::sleep(SETTLE).await;
        for row in (0..ROWS).flat_map(|row| std::iter::repeat_n(row, rumors)) {
            let suspended = Vec::from_iter(turns.by_ref().take(counts[row]));
            for member in &suspended {
                signals::send(member.id(), "-STOP");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
            let start = SystemTime::now();
            let continuing = async {
                tokio::time::sleep(Duration::from_millis(700)).await;
                for member in &suspended {
                    signals::send(member.id(), "-CONT");
                }
            };
            tokio::join!(notes.gossip(self.note()), continuing).0.unwrap();
            self.until_all_have(start).await;
            let sinks = ask.send(Ask).await.unwrap().values;
            let ran = |sink: &&Sink| suspended.iter().all(|member| member.id() != sink.process);
            let last = sinks.values().filter(ran).filter_map(|sink| sink.last).max().unwrap();
            times[row].push(last.duration_since(start).unwrap().as_secs_f64() * 1e3);
            tokio::time::sleep(BETWEEN).await;
        }
        times
    }

    async fn call(&self) -> f64 {
        let (all, mut times) = (self.actor::<Work>("work").all(), Vec::new());
        tokio::time::sleep(SETTLE).await;
        for _ in 0..SINGLES {
            tokio::time::sleep(BETWEEN).await;
            let began = Instant::now();
            let errors = all.send(Work { text: "x".repeat(100), ..Work::default() }).await.unwrap().errors;
            assert!(errors.is_empty(), "{errors:?}");
            times.push(began.elapsed().as_secs_f64() * 1e3);
        }
        median(&times)
    }

    /// Returns the proportional memory of the largest member, in megabytes.
    pub fn largest_memory(&self) -> f64 {
        self.members.iter().map(|member| proc::memory(member.id()).unwrap().proportional).fold(0.0, f64::max)
    }
}
