//! Chains of actors that forward, panic, stop and reply to addresses, and the record of each message in them.
//!
//! ```text
//! client -> the runner of the next node -> itself -> the runner of any member -> the client's session, which stops early
//! ```

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag_actors::{
    handle::NodeHandle,
    offer::{GroupActor, Offer, RemoteRecipient},
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    sync::{Mutex, MutexGuard},
};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{checks::timeline::ProcessId, machine::moment::Moment, net::Net, network::address};

const ACTOR: &str = "runner";
const METHOD: &str = "run";

/// How many batons a client starts at once, and how many replies its session takes.
const BATONS: usize = 40;
const REPLIES: usize = 30;

/// How long a runner is busy with each baton, and at one of how many messages it panics.
const LEG_TIME: Duration = Duration::from_millis(5);
const PANICS_EVERY: usize = 23;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Baton {
    /// The index of its [`Leg`].
    leg: usize,
    hops: u8,
    reply_to: RemoteRecipient<Finish>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Finish {
    leg: usize,
}

/// Who sends a message of a chain.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LegSource {
    Client,
    Handler,
}

/// One message of a chain.
#[derive(Clone, Debug)]
pub(crate) struct Leg {
    pub from: ProcessId,
    /// `None` if any member may get it.
    pub to: Option<usize>,
    pub at: Duration,
    /// Whether a handler has sent it.
    pub is_onward: bool,
    pub refusal: Option<ErrorKind>,
    pub runs: u32,
}

#[derive(Default)]
pub(crate) struct ChainRecord {
    pub legs: Vec<Leg>,
    /// The node of each process, and the panics of its runner.
    pub nodes: BTreeMap<ProcessId, NodeHandle>,
    pub panics: BTreeMap<ProcessId, u64>,
}

/// What has become of the chains of a run.
#[derive(Clone, Default)]
pub(crate) struct Chains(Arc<Mutex<ChainRecord>>);

impl Chains {
    pub(crate) fn of(net: &Net) -> Chains {
        Chains::clone(&net.state())
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, ChainRecord> {
        self.0.lock()
    }

    /// Records a message. `send` gets the index of its leg.
    fn send(
        &self,
        from: ProcessId,
        to: Option<&NodeAddr>,
        source: LegSource,
        send: impl FnOnce(usize) -> Result<(), CallError>,
    ) {
        let at = Moment::elapsed();
        let legs = &mut self.record().legs;
        let refusal = send(legs.len()).err().map(|why| why.kind);
        let is_onward = source == LegSource::Handler;
        legs.push(Leg { from, to: to.and_then(address::index), at, is_onward, refusal, runs: 0 });
    }
}

#[derive(Clone)]
struct Runner {
    chains: Chains,
    process: ProcessId,
    node: NodeAddr,
    runners: GroupActor<Baton>,
}

impl Actor for Runner {
    type Context = Context<Runner>;
}

impl Handler<Baton> for Runner {
    type Result = ();

    fn handle(&mut self, Baton { leg, hops, reply_to }: Baton, context: &mut Context<Runner>) {
        let Runner { chains, process, node, runners } = &*self;
        chains.record().legs[leg].runs += 1;
        if leg.is_multiple_of(PANICS_EVERY) {
            *chains.record().panics.entry(*process).or_default() += 1;
            // this passes the hook by, so the run goes on
            std::panic::resume_unwind(Box::new("a bad baton"));
        }
        let next = |leg| Baton { leg, hops: hops + 1, reply_to: reply_to.clone() };
        match hops {
            0 => chains.send(*process, Some(node), LegSource::Handler, |leg| runners.on(node).do_send(next(leg))),
            1 => chains.send(*process, None, LegSource::Handler, |leg| runners.any().do_send(next(leg))),
            _ => {
                chains.send(*process, Some(reply_to.node()), LegSource::Handler, |leg| reply_to.do_send(Finish { leg }))
            }
        }
        context.wait(sleep(LEG_TIME).into_actor(self));
    }
}

struct Session {
    chains: Chains,
    replies: usize,
}

impl Actor for Session {
    type Context = Context<Session>;
}

impl Handler<Finish> for Session {
    type Result = ();

    fn handle(&mut self, Finish { leg }: Finish, context: &mut Context<Session>) {
        self.chains.record().legs[leg].runs += 1;
        self.replies += 1;
        if self.replies == REPLIES {
            context.stop();
        }
    }
}

/// Gives a node that has started its runner.
pub(crate) async fn start(net: Net, index: usize) {
    let node = net.node(index);
    let runner = Runner {
        chains: Chains::of(&net),
        process: (index, net.life(index)),
        node: net.addr(index),
        runners: node.group(net.group()).actor(ACTOR, METHOD),
    };
    runner.chains.record().nodes.insert(runner.process, node.clone());
    // an error means that the node stops
    let _ = node.offer(Offer::supervised(ACTOR, move |_| runner.clone()).handles::<Baton>(METHOD)).await;
}

/// Opens a session, and starts its batons.
pub(crate) async fn send(net: &Net, from: ProcessId) -> Result<(), CallError> {
    let chains = Chains::of(net);
    let node = net.node(from.0);
    let reply_to = node.address_of(Session { chains: chains.clone(), replies: 0 }.start()).await?;
    let first = node.recipient(&net.addr((from.0 + 1) % net.len()), ACTOR, METHOD);
    for _ in 0..BATONS {
        chains.send(from, Some(first.node()), LegSource::Client, |leg| {
            first.do_send(Baton { leg, hops: 0, reply_to: reply_to.clone() })
        });
    }
    Ok(())
}
