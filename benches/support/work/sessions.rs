//! A hub that sends to many sessions. Each of the two is a new process, so that its memory shows what the addresses take.

use std::{
    cell::Cell,
    rc::Rc,
    time::{Duration, Instant},
};

use actix::{Actor, Addr, Context, Handler, Message, ResponseFuture};
use chinwag::{Node, NodeAddr, NodeHandle, Offer, RemoteAddr, takes};
use serde::{Deserialize, Serialize};
use tokio::{sync::Notify, time::sleep};

use crate::support::{
    proc,
    role::{Role, announce},
};

const ROUNDS: usize = 6;

/// The pause in which both processes come to rest.
const REST: Duration = Duration::from_millis(300);

#[derive(Serialize, Deserialize)]
pub struct Measured {
    /// The microseconds for each message, by round.
    pub rounds: Vec<f64>,
    pub bytes_at_actor: f64,
    pub bytes_at_sender: f64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Update(String);

/// Asks for the address of the session with this index.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "RemoteAddr<Session>")]
struct Open(usize);

/// Is answered once each session has had a further update.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct AwaitRound;

struct Tally {
    sessions: usize,
    updates: Cell<usize>,
    round: Notify,
}

struct Session(Rc<Tally>);
takes!(Session: Update = "update");

impl Actor for Session {
    type Context = Context<Session>;
}

impl Handler<Update> for Session {
    type Result = ();

    fn handle(&mut self, _: Update, _: &mut Context<Session>) {
        let Tally { sessions, updates, round } = &*self.0;
        updates.set((updates.get() + 1) % sessions);
        if updates.get() == 0 {
            round.notify_one();
        }
    }
}

struct SessionFactory {
    node: NodeHandle,
    sessions: Vec<Addr<Session>>,
    tally: Rc<Tally>,
}
takes!(SessionFactory: Open = "open", AwaitRound = "round");

impl Actor for SessionFactory {
    type Context = Context<SessionFactory>;
}

impl Handler<Open> for SessionFactory {
    type Result = ResponseFuture<RemoteAddr<Session>>;

    fn handle(&mut self, Open(index): Open, _: &mut Context<SessionFactory>) -> Self::Result {
        let node = self.node.clone();
        let session = self.sessions[index].downgrade();
        Box::pin(async move { node.remote_addr_of(session).await.unwrap() })
    }
}

impl Handler<AwaitRound> for SessionFactory {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: AwaitRound, _: &mut Context<SessionFactory>) -> Self::Result {
        let tally = self.tally.clone();
        Box::pin(async move { tally.round.notified().await })
    }
}

/// Runs the process with the sessions.
pub fn host(sessions: usize) {
    actix::System::new().block_on(async {
        let node = Node::builder().port(0).start().await.unwrap();
        let tally = Rc::new(Tally { sessions, updates: Cell::new(0), round: Notify::new() });
        let sessions = (0..sessions).map(|_| Session(tally.clone()).start()).collect();
        let factory = SessionFactory { node: node.handle().clone(), sessions, tally };
        node.offer(Offer::new("factory", factory.start()).takes_all()).await.unwrap();
        announce(node.server().address());
        node.stopped().await;
    });
}

/// Runs the process that sends, and prints what it has measured.
pub fn hub(count: usize) {
    let mut host = Role::start("sessions", count);
    let address: NodeAddr = host.address().to_string().parse().unwrap();
    let bytes = |process| proc::memory(process).unwrap().proportional * f64::from(1 << 20) / count as f64;
    let measured = actix::System::new().block_on(async {
        let node = Node::builder().port(0).join(address.authority()).start().await.unwrap();
        let factory =
            node.group("all").remote_addr::<SessionFactory>(&address, "factory").with_deadline(Duration::from_mins(1));
        factory.send(Open(0)).await.unwrap();
        sleep(REST).await;
        let at_actor = bytes(host.id());
        let at_sender = bytes(std::process::id());
        let mut sessions = Vec::new();
        for index in 0..count {
            sessions.push(factory.send(Open(index)).await.unwrap());
        }
        let mut measured = Measured {
            rounds: Vec::new(),
            bytes_at_actor: bytes(host.id()) - at_actor,
            bytes_at_sender: bytes(std::process::id()) - at_sender,
        };
        for _ in 0..ROUNDS {
            sleep(REST).await;
            let began = Instant::now();
            for session in &sessions {
                session.do_send(Update("x".repeat(100))).unwrap();
            }
            factory.send(AwaitRound).await.unwrap();
            measured.rounds.push(began.elapsed().as_secs_f64() * 1e6 / count as f64);
        }
        measured
    });
    drop(host);
    println!("{}", serde_json::to_string(&measured).unwrap());
}

pub fn measure(sessions: usize) -> Measured {
    serde_json::from_str(&Role::start("hub", sessions).line()).unwrap()
}
