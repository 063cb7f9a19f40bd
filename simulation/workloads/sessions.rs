//! The actors of a server with sessions. Each node has a supervised *desk*, which opens unnamed actors, waits for replies to their
//! addresses, and says goodbye when it stops.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use actix::{Actor, AsyncContext as _, Context, Handler, Message, ResponseFuture, WrapFuture as _};
use chinwag_actors::{
    handle::NodeHandle,
    offer::{Offer, RemoteMessage, RemoteRecipient},
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    sync::{Mutex, MutexGuard},
};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::{
    handlers::{Record, Work, batch},
    streams::receiver_of,
};
use crate::{checks::timeline::ProcessId, net::Net};

const ACTOR: &str = "desk";

/// The message at which a desk panics.
const BAD: &str = "bad";

/// How long a desk works before it asks back, and how long it then waits for the reply.
const THINKING: Duration = Duration::from_millis(500);
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// How many sessions of a broadcast hang, and for how long.
const HANGING_SESSIONS: usize = 300;
const HANG_TIME: Duration = Duration::from_secs(15);

/// How many messages each of them gets before each one for the desk.
const UPDATES: usize = 4;

/// Asks a desk for the addresses of this many sessions that hang, and for its own after these.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Option<Vec<RemoteRecipient<Work>>>")]
struct Open(usize);

/// Makes a desk ask another one for a reply to a new address. It answers whether that has come.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "bool")]
struct Converse {
    message: String,
    with: RemoteRecipient<Echo>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Echo(Option<RemoteRecipient<Work>>);

/// The processes that have refused the goodbye of their desk.
#[derive(Clone, Default)]
pub(crate) struct RefusedGoodbyes(Arc<Mutex<BTreeSet<ProcessId>>>);

impl RefusedGoodbyes {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeSet<ProcessId>> {
        self.0.lock()
    }
}

#[derive(Clone)]
struct Desk {
    node: NodeHandle,
    record: Record,
    neighbour: RemoteRecipient<Echo>,
    refused: RefusedGoodbyes,
}

impl Actor for Desk {
    type Context = Context<Desk>;

    fn stopped(&mut self, _: &mut Context<Desk>) {
        if self.neighbour.do_send(Echo(None)).is_err_and(|why| why.kind == ErrorKind::Stopping) {
            self.refused.lock().insert((self.record.node, self.record.life));
        }
    }
}

impl Handler<Work> for Desk {
    type Result = ();

    fn handle(&mut self, Work(message): Work, _: &mut Context<Desk>) {
        if message == BAD {
            // this passes the hook by, so the run goes on
            std::panic::resume_unwind(Box::new("a bad message"));
        }
        self.record.write(message);
    }
}

impl Handler<Open> for Desk {
    type Result = ResponseFuture<Option<Vec<RemoteRecipient<Work>>>>;

    fn handle(&mut self, Open(count): Open, context: &mut Context<Desk>) -> Self::Result {
        let node = self.node.clone();
        let own = context.address();
        Box::pin(async move {
            let mut addresses = Vec::new();
            for _ in 0..count {
                let session = Visitor { hangs: HANG_TIME, called: Arc::default() };
                addresses.push(node.address_of(session.start()).await.ok()?);
            }
            addresses.push(node.address_of(own).await.ok()?);
            Some(addresses)
        })
    }
}

impl Handler<Converse> for Desk {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, Converse { message, with }: Converse, _: &mut Context<Desk>) -> Self::Result {
        self.record.write(message);
        let node = self.node.clone();
        Box::pin(async move {
            sleep(THINKING).await;
            let called = Arc::new(Notify::new());
            let session = Visitor { hangs: Duration::ZERO, called: called.clone() };
            let Ok(address) = node.address_of(session.start()).await else { return false };
            with.do_send(Echo(Some(address))).is_ok() && timeout(REPLY_TIMEOUT, called.notified()).await.is_ok()
        })
    }
}

impl Handler<Echo> for Desk {
    type Result = ();

    fn handle(&mut self, Echo(reply_to): Echo, _: &mut Context<Desk>) {
        if let Some(reply_to) = reply_to {
            // the other desk notices a refusal
            let _ = reply_to.do_send(Work(String::new()));
        }
    }
}

/// An unnamed session, which may hang at first.
struct Visitor {
    hangs: Duration,
    called: Arc<Notify>,
}

impl Actor for Visitor {
    type Context = Context<Visitor>;

    fn started(&mut self, context: &mut Context<Visitor>) {
        context.wait(sleep(self.hangs).into_actor(self));
    }
}

impl Handler<Work> for Visitor {
    type Result = ();

    fn handle(&mut self, _: Work, _: &mut Context<Visitor>) {
        self.called.notify_one();
    }
}

fn next_desk<M: RemoteMessage>(net: &Net, from: usize, method: &str) -> RemoteRecipient<M> {
    net.node(from).recipient(&net.addr(receiver_of(net, from)), ACTOR, method)
}

/// Gives a node that has started its desk.
pub(crate) async fn start(net: Net, index: usize) {
    let desk = Desk {
        node: net.node(index),
        record: Record { recorder: net.0.recorder.clone(), node: index, life: net.life(index) },
        neighbour: next_desk(&net, index, "echo"),
        refused: RefusedGoodbyes::clone(&net.state()),
    };
    let offer = Offer::supervised(ACTOR, move |_| desk.clone());
    let offer = offer.handles::<Open>("open").handles::<Converse>("converse").handles::<Echo>("echo");
    // an error means that the node stops
    let _ = net.node(index).offer(offer).await;
}

/// Has the next node's desk talk to that of this node.
pub(crate) async fn converse(net: &Net, from: usize, message: String) -> Result<(), CallError> {
    let with = net.node(from).recipient(&net.addr(from), ACTOR, "echo");
    let has_reply = next_desk(net, from, "converse").send(Converse { message, with }).await?;
    has_reply.ok_or_else(|| CallError::new(ErrorKind::DeadlineExceeded, "the handler has got no reply"))
}

async fn open(net: &Net, from: usize, sessions: usize) -> Result<Vec<RemoteRecipient<Work>>, CallError> {
    next_desk(net, from, "open").send(Open(sessions)).await?.ok_or_else(|| CallError::stopping("no address was given"))
}

/// Sends a batch to the next node's desk, and to many sessions there that hang.
pub(crate) async fn broadcast(net: &Net, from: usize, message: &str) -> Result<(), CallError> {
    let addresses = open(net, from, HANGING_SESSIONS).await?;
    for message in batch(message) {
        for session in addresses.iter().take(HANGING_SESSIONS) {
            for _ in 0..UPDATES {
                session.do_send(Work(String::new()))?;
            }
        }
        if let Some(address) = addresses.last() {
            address.do_send(Work(message))?;
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Sends a batch to the unnamed address of the next node's desk, with a bad message after each good one.
pub(crate) async fn provoke(net: &Net, from: usize, message: &str) -> Result<(), CallError> {
    for desk in open(net, from, 0).await? {
        for message in batch(message) {
            desk.do_send(Work(message))?;
            desk.do_send(Work(BAD.to_owned()))?;
        }
    }
    Ok(())
}
