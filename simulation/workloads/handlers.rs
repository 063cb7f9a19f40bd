//! The application that a swarm draws: handlers that are slow, that fail, that pass on the errors of their own calls, and that are
//! offered late.
//!
//! Every handler first writes its message into the node's record, as `record.hear` does. The checks of messages therefore hold for them,
//! too: none runs twice, and every member runs each rumor.

use std::{sync::Arc, time::Duration};

use actix::{Actor, AsyncContext as _, Context, Handler as Handles, Message, WrapFuture as _};
use chinwag_actors::{
    handle::NodeHandle,
    offer::Offer,
    service::{Scope, Service},
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::Value,
};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{net::Net, records::recorder::Recorder};

/// The purpose of the random generator of a node's handlers is this much more than the node's number.
pub(crate) const HANDLERS: u64 = 2 << 32;

/// How many messages one event sends. The last of them waits for the slow actor longer than a call may take.
pub(crate) const BURST: u32 = 3;

/// How many messages a [`batch`] has.
const BATCH: usize = 24;

/// How long the slow actor is busy with one message.
pub(crate) const SLOW: Duration = Duration::from_secs(3);

/// The latest time after its start at which a node offers the late actor.
pub(crate) const LATEST_OFFER: Duration = Duration::from_secs(20);

/// How a message is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Sending {
    /// As a rumor, to all members.
    Gossip,
    /// By `do_send`, to the node itself and to the next one.
    Post,
    /// As a call on the next node, which is made again for as long as its error says that it was not run.
    Call,
}

/// The handler of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Handler {
    /// An actor that takes three seconds for each message.
    Slow,
    /// An actor that the node offers up to twenty seconds after its start.
    Late,
    /// A method that fails.
    Failing,
    /// A method that passes on the `Busy` of a call that it makes.
    Busy,
    /// A method that passes on the `UnknownService` of a call that it makes.
    Nested,
    /// A method that no node has.
    Missing,
    /// An actor that takes no time.
    Quick,
}

impl Handler {
    /// The handlers that a swarm draws for the action `work`.
    pub(crate) const ALL: [Handler; 6] =
        [Handler::Slow, Handler::Late, Handler::Failing, Handler::Busy, Handler::Nested, Handler::Missing];

    /// Returns the service and the method.
    pub(crate) const fn names(self) -> (&'static str, &'static str) {
        match self {
            Handler::Slow => ("slow", "work"),
            Handler::Quick => ("quick", "work"),
            Handler::Late => ("late", "work"),
            Handler::Failing => ("handlers", "fail"),
            Handler::Busy => ("handlers", "busy"),
            Handler::Nested => ("handlers", "nested"),
            Handler::Missing => ("handlers", "missing"),
        }
    }
}

/// Writes messages into the record of one life of a node.
#[derive(Clone)]
pub(crate) struct Record {
    pub recorder: Arc<Recorder>,
    pub node: usize,
    pub life: u32,
}

impl Record {
    pub(crate) fn write(&self, message: String) {
        self.recorder.hear(self.node, self.life, &[Value::from(message)]);
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(crate) struct Work(pub String);

struct Worker(Record, Duration);

impl Actor for Worker {
    type Context = Context<Worker>;
}

impl Handles<Work> for Worker {
    type Result = ();

    fn handle(&mut self, Work(message): Work, context: &mut Context<Worker>) {
        self.0.write(message);
        if !self.1.is_zero() {
            context.wait(sleep(self.1).into_actor(self));
        }
    }
}

/// Gives a node that has started its handlers. `late` is when it offers the late actor.
pub(crate) async fn start(net: Net, node: NodeHandle, record: Record, late: Duration) -> Result<(), CallError> {
    let passing_on = |service: &'static str| {
        move |record: &mut Record, scope: Scope, (message,): (String,)| {
            record.write(message);
            async move { scope.node().call(Gid::local(), service, "full", ()).await.map(drop) }
        }
    };
    let state = record.clone();
    let handlers = Service::new("handlers", move |_| state.clone())
        .try_method("fail", |record: &mut Record, (message,): (String,)| {
            record.write(message);
            Err::<(), _>("on purpose")
        })
        .try_method("full", |_, ()| Err::<(), _>(CallError::new(ErrorKind::Busy, "on purpose")))
        .async_method("busy", passing_on("handlers"))
        .async_method("nested", passing_on("nothing"));
    node.install(handlers).await?;
    let offer = async |name: &str, each: Duration| {
        let worker = net.start_actor(record.node, Worker(record.clone(), each));
        let worker = worker.ok_or_else(|| CallError::stopping("the node has ended"))?;
        node.offer(Offer::new(name, worker).handles::<Work>("work")).await
    };
    offer("quick", Duration::ZERO).await?;
    offer("slow", SLOW).await?;
    sleep(late).await;
    offer("late", Duration::ZERO).await
}

/// Returns the messages of an operation that sends several.
pub(crate) fn batch(operation: &str) -> impl Iterator<Item = String> {
    (0..BATCH).map(move |number| format!("{operation}/{number}"))
}
