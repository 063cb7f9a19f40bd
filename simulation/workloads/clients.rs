//! The clients of a scenario, and the [`Journal`] of what they have asked and were answered.
//!
//! A client uses one node, one operation at a time, through all lives of that node. Like a load balancer, it sends nothing to a process
//! that has not been ready yet. Only a read and a census do not wait, because a node must never answer "absent" for "unknown".

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind, GroupReply, Remote},
    identity::Gid,
};
use serde::{Deserialize, Serialize};
use tokio::{task::JoinHandle, time::timeout};

use super::{
    crowds,
    handlers::{Handler, Work},
    rooms, sessions,
    sharing::{self, Ledger, Share},
    singletons, streams,
};
use crate::{checks::timeline::ProcessId, machine::runtime, net::Net};

/// The topic of clients.
pub(crate) const TOPIC: &str = "news";

/// The map of replicated writes.
const REPLICATED: &str = "replicated";

/// The map to which clients write in any group.
pub(crate) const MARKS: &str = "marks";

/// How long clients write to one key until they take the next, so that many keys have their last writes during a fault.
const KEY_TIME: Duration = Duration::from_secs(3);

/// How long a client waits for an operation that has no deadline.
const PATIENCE: Duration = Duration::from_secs(30);

/// What a client does again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Operation {
    /// It starts a rumor by `gossip.send`.
    Gossip,
    /// It starts a typed rumor for an actor.
    Stream,
    /// It starts a typed rumor for an actor that takes three seconds for each.
    Backlog,
    /// It starts a typed rumor for an actor that each node offers up to twenty seconds after its start.
    Late,
    /// It calls an actor by a new key.
    Call,
    /// It sets a new key of a map.
    Set,
    /// It adds 1 to a counter.
    Add,
    /// It reads that map and that counter, as a client over HTTP does.
    Read,
    /// It reads a key that all such clients use for three seconds, and replaces its value.
    Replace,
    /// It publishes five messages on a topic.
    Publish,
    /// It subscribes to that topic, unless its subscription lasts.
    Subscribe,
    /// It spreads 1,500 typed messages of 1 kB, as fast as its node takes them.
    Spread,
    /// It sends 1,500 typed messages of 1 kB by `tell` to the next node, as fast as its own node takes them.
    Tell,
    /// It spreads 20,000 short typed messages, as fast as its node takes them.
    Flood,
    /// It sends 40 messages through actors that forward them and sometimes panic. The replies go to an actor that stops.
    Chain,
    /// It calls an actor on any member.
    Any,
    /// It calls a service on all members, through relays.
    Poll,
    /// It calls a singleton.
    Lead,
    /// It sets a new key of a replicated map.
    Replicate,
    /// It starts a rumor with `replay`.
    Replay,
    /// It sets a new key of a map in a group that may be deleted.
    Mark,
    /// It calls a service on all members, also while its node is starting.
    Census,
    /// It sends a batch of one-way messages to the singleton.
    Post,
    /// It calls the singleton on its host, by an address that the client's node has made at its start.
    Visit,
    /// It calls a handler on the next node, which waits for a reply to a new address.
    Converse,
    /// It sends a batch to hundreds of unnamed actors on the next node, of which all but one hang.
    Broadcast,
    /// It sends a batch to the unnamed address of a supervised actor on the next node, and makes that panic between the messages.
    Provoke,
    /// It sends to unnamed actors on the next node that are fast, slow or hung by turns, in every way and size, and monitors them.
    Mingle,
    /// It says numbered lines in rooms that have an actor for each key, in every way and size, and stops some of them.
    Chat,
}

impl Operation {
    pub(crate) const fn is_rumor(self) -> bool {
        matches!(self, Operation::Gossip | Operation::Replay | Operation::Stream | Operation::Backlog | Operation::Late)
    }

    /// Whether its checks follow the edits of its group.
    pub(crate) const fn suits_any_group(self) -> bool {
        matches!(self, Operation::Gossip | Operation::Replay | Operation::Mark | Operation::Census)
    }

    pub(crate) const fn needs_singleton(self) -> bool {
        matches!(self, Operation::Lead | Operation::Post | Operation::Visit)
    }

    pub(crate) const fn needs_desk(self) -> bool {
        matches!(self, Operation::Converse | Operation::Broadcast | Operation::Provoke)
    }

    pub(crate) const fn is_stream(self) -> bool {
        matches!(self, Operation::Spread | Operation::Tell | Operation::Flood)
    }

    pub(crate) const fn is_spread(self) -> bool {
        matches!(self, Operation::Spread | Operation::Flood)
    }

    /// How many messages its stream has, and how long each is.
    const fn size(self) -> (u32, usize) {
        if matches!(self, Operation::Flood) { streams::FLOOD } else { streams::STREAM }
    }

    /// How many rumors it starts at most.
    pub(crate) const fn most_rumors(self) -> usize {
        if self.is_spread() { self.size().0 as usize } else { 1 }
    }

    /// The actor that the nodes need for it.
    pub(crate) const fn handler(self) -> Option<Handler> {
        match self {
            Operation::Stream | Operation::Call | Operation::Any => Some(Handler::Quick),
            Operation::Backlog => Some(Handler::Slow),
            Operation::Late => Some(Handler::Late),
            _ => None,
        }
    }

    pub(crate) const fn is_write(self) -> bool {
        matches!(self, Operation::Set | Operation::Add | Operation::Replace | Operation::Replicate | Operation::Mark)
    }

    /// Whether it calls one member.
    pub(crate) const fn is_call(self) -> bool {
        matches!(self, Operation::Call | Operation::Any | Operation::Lead | Operation::Visit)
    }
}

/// What a client has seen in an operation that has succeeded.
#[derive(Clone, Debug)]
pub(crate) enum Seen {
    Nothing,
    Values(Values),
    /// The operation whose value it has replaced.
    Replaced(Option<usize>),
    /// The number of messages that its process has published so far.
    Published(u32),
    /// The answer of each member.
    Replies(GroupReply),
    /// The other processes that held its write when that was acknowledged.
    Holders(Vec<ProcessId>),
}

/// What a node has of the map and the counter that only grow. A key, and its value, is the number of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Values {
    pub keys: BTreeMap<String, usize>,
    pub count: usize,
}

/// An operation that a client has begun.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// Its place in the journal.
    pub number: usize,
    pub what: Operation,
    pub group: Gid,
    pub process: ProcessId,
    pub start: Duration,
    /// [`Duration::MAX`] until there is a result.
    pub end: Duration,
    /// `None` if there is no answer.
    pub result: Option<Result<Seen, CallError>>,
}

impl Entry {
    pub(crate) fn is_acknowledged(&self) -> bool {
        matches!(self.result, Some(Ok(_)))
    }

    pub(crate) fn error(&self) -> Option<&CallError> {
        self.result.as_ref()?.as_ref().err()
    }

    /// What the nodes record when they run the operation.
    pub(crate) fn message(&self) -> String {
        format!("operation {}", self.number)
    }

    /// The key whose value the operation replaces.
    pub(crate) fn key(&self) -> String {
        (self.start.as_secs() / KEY_TIME.as_secs()).to_string()
    }
}

impl std::fmt::Display for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Entry { number, what, group, process: (node, _), start, .. } = self;
        write!(f, "operation {number} ({what:?} in {group} on node {node} at {start:?})")
    }
}

/// The operations of all clients, in the order in which they began.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    pub entries: Vec<Entry>,
}

impl Journal {
    pub(crate) fn of(&self, what: Operation) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.what == what)
    }

    /// Returns the operation that a node has recorded by this message.
    pub(crate) fn find(&self, message: &str) -> Option<&Entry> {
        self.entries.get(message.strip_prefix("operation ")?.parse::<usize>().ok()?)
    }
}

pub(crate) struct Client {
    pub net: Net,
    pub journal: Rc<RefCell<Journal>>,
    pub ledger: Rc<RefCell<Ledger>>,
    pub node: usize,
    pub group: Gid,
    pub what: Operation,
}

impl Client {
    /// Makes a first attempt at once, and further ones after pauses until the time is over.
    pub(crate) async fn run(self, pause: Duration, lasts: Duration) {
        let net = &self.net;
        let node = self.node;
        let end = self.net.now() + lasts;
        let mut subscription = None::<JoinHandle<_>>;
        loop {
            let process = (node, net.life(node));
            let was_ready = net.timeline().lives.get(&process).is_some_and(|life| life.ready <= net.now());
            if self.what == Operation::Subscribe {
                if was_ready && subscription.as_ref().is_none_or(JoinHandle::is_finished) {
                    subscription = net.spawn_on(node, share(net, &self.ledger, process, Share::Subscribe));
                }
            } else if net.lives(node) && (was_ready || matches!(self.what, Operation::Read | Operation::Census)) {
                self.attempt(process).await;
            }
            if net.now() + pause > end {
                return;
            }
            net.advance(pause).await;
        }
    }

    async fn attempt(&self, process: ProcessId) {
        let net = &self.net;
        net.read_overflows_at_times();
        let number = self.journal.borrow().entries.len();
        let entry = Entry {
            number,
            what: self.what,
            group: self.group.clone(),
            process,
            start: net.now(),
            end: Duration::MAX,
            result: None,
        };
        net.0.network.event(format_args!("client {} {:?} {number}", self.node, self.what));
        self.journal.borrow_mut().entries.push(entry.clone());
        let operating = operate(net.clone(), self.ledger.clone(), entry);
        // a stream outlives its node, as a program does whose node has ended
        let task =
            if self.what.is_stream() { Some(runtime::spawn(operating)) } else { net.spawn_on(self.node, operating) };
        let Some(task) = task else { return };
        if let Ok(Ok(result)) = timeout(PATIENCE, task).await {
            let entry = &mut self.journal.borrow_mut().entries[number];
            entry.end = net.now();
            entry.result = Some(result);
        }
    }
}

fn share(
    net: &Net,
    ledger: &Rc<RefCell<Ledger>>,
    process: ProcessId,
    what: Share,
) -> impl Future<Output = Result<(), CallError>> + use<> {
    sharing::act(net.node(process.0).group(net.group()), ledger.clone(), process, what, TOPIC.to_owned())
}

async fn operate(net: Net, ledger: Rc<RefCell<Ledger>>, entry: Entry) -> Result<Seen, CallError> {
    let group = net.node(entry.process.0).group(entry.group.as_str());
    let message = entry.message();
    let number = entry.number as u32;
    let (service, method) = entry.what.handler().map_or(("record", "hear"), Handler::names);
    let actor = group.actor::<Work>(service, method);
    match entry.what {
        // the reply has the errors of the first peers, and the rumor has started in any case
        Operation::Gossip => drop(group.gossip().send((message,), &Remote::new(service, method)).await?),
        Operation::Stream | Operation::Backlog | Operation::Late => actor.gossip(Work(message)).await?,
        Operation::Call => actor.by_key(&number).send(Work(message)).await?,
        Operation::Set => drop(group.call_untyped("maps", "set", ("keys", number.to_string(), number)).await?),
        Operation::Add => drop(group.call_untyped("counters", "add", ("count",)).await?),
        Operation::Read => return read(&net, entry.process.0).await.map(Seen::Values),
        Operation::Replace => {
            let former = match group.call("maps", "get", ("replaced", entry.key())).await {
                Err(why) if why.kind == ErrorKind::NotFound => None,
                former => Some(former?),
            };
            group.call_untyped("maps", "set", ("replaced", entry.key(), number)).await?;
            return Ok(Seen::Replaced(former));
        }
        Operation::Publish => {
            share(&net, &ledger, entry.process, Share::Publish).await?;
            return Ok(Seen::Published(ledger.borrow().publishers[&(TOPIC.to_owned(), entry.process)].published));
        }
        Operation::Any => actor.any().send(Work(message)).await?,
        Operation::Lead => group.actor(singletons::ACTOR, singletons::METHOD).any().send(Work(message)).await?,
        Operation::Replay => drop(group.gossip().send_replayed((message,), &Remote::new(service, method)).await?),
        Operation::Mark => drop(group.call_untyped("maps", "set", (MARKS, message, number)).await?),
        Operation::Post => singletons::post(&net, entry.process.0, &message).await?,
        Operation::Visit => singletons::visit(&net, entry.process.0, message).await?,
        Operation::Converse => sessions::converse(&net, entry.process.0, message).await?,
        Operation::Broadcast => sessions::broadcast(&net, entry.process.0, &message).await?,
        Operation::Provoke => sessions::provoke(&net, entry.process.0, &message).await?,
        Operation::Chat => rooms::chat(&net, entry.process, entry.number).await,
        Operation::Mingle => crowds::mingle(&net, entry.process, entry.number).await?,
        Operation::Poll | Operation::Census => {
            return group.comm().send((message,), &Remote::new(service, method)).await.map(Seen::Replies);
        }
        Operation::Replicate => {
            group.map::<String, u32>(REPLICATED).replicated().set(message, number).await?;
            let holds = |node: &usize| *node != entry.process.0 && net.lives(*node) && has_replica(&net, *node, &entry);
            return Ok(Seen::Holders((0..net.len()).filter(holds).map(|node| (node, net.life(node))).collect()));
        }
        Operation::Subscribe => {}
        Operation::Chain => crate::workloads::chains::send(&net, entry.process).await?,
        Operation::Spread | Operation::Tell | Operation::Flood => {
            let to = (entry.what == Operation::Tell).then(|| streams::receiver_of(&net, entry.process.0));
            let (length, bytes) = entry.what.size();
            streams::send(&net, entry.process.0, to, entry.number, length, bytes).await?;
        }
    }
    Ok(Seen::Nothing)
}

/// Reads the map and the counter that only grow.
pub(crate) async fn read(net: &Net, node: usize) -> Result<Values, CallError> {
    let group = net.node(node).group(net.group());
    let keys = group.call("maps", "entries", ("keys",)).await?;
    Ok(Values { keys, count: group.call("counters", "get", ("count",)).await? })
}

/// Reads which operation has written the value of each key that clients replace.
pub(crate) async fn read_replaced(net: &Net, node: usize) -> Result<BTreeMap<String, usize>, CallError> {
    net.node(node).group(net.group()).call("maps", "entries", ("replaced",)).await
}

/// Returns whether a node holds a replicated write.
pub(crate) fn has_replica(net: &Net, node: usize, write: &Entry) -> bool {
    let map = net.node(node).group(net.group()).map::<String, u32>(REPLICATED);
    map.get(write.message()).is_ok_and(|value| value.is_some())
}
