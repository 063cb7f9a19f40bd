//! Subscriptions, presence and writes in a scenario, and the [`Ledger`] of what they have done.

use std::{
    cell::{RefCell, RefMut},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use chinwag_actors::{
    handle::Group,
    sharing::{Gap, Tracked},
};
use chinwag_protocol::call::CallError;
use serde::{Deserialize, Serialize};
use tokio::{sync::Mutex, task::JoinHandle, time::Instant};

use crate::{checks::timeline::ProcessId, net::Net};

/// How many messages one event publishes.
const BURST: u32 = 5;

/// What a node does with a topic, a key of a map, or a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Share {
    /// It subscribes to the topic, and takes each message at once.
    Subscribe,
    /// It ends its subscriptions to the topic.
    Unsubscribe,
    /// It publishes five messages on the topic.
    Publish,
    /// It adds an entry of presence to the topic.
    Track,
    /// It ends its entries in the topic.
    Untrack,
    /// It sets the key to a new value.
    Set,
    /// It removes the key.
    Remove,
    /// It adds 1 to the counter.
    Add,
}

/// A message: its publisher, and its number among those of that publisher on the topic.
pub(crate) type Said = (ProcessId, u32);

#[derive(Debug)]
pub(crate) struct Subscriber {
    pub process: ProcessId,
    pub topic: String,
    /// How many messages each publisher had begun when `subscribe` returned.
    pub begun: BTreeMap<ProcessId, u32>,
    /// When `subscribe` returned, and when the subscription ended.
    pub since: Instant,
    pub ended: Option<Instant>,
    pub got: Vec<(Instant, Result<Said, Gap>)>,
}

/// How many messages a publisher has begun and has published on a topic. The lock keeps them in order.
#[derive(Debug, Default)]
pub(crate) struct Publisher {
    begun: u32,
    pub published: u32,
    turn: Rc<Mutex<()>>,
}

/// What the nodes have done.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub uses_topics: bool,
    /// The topics that entries were tracked in.
    pub names: BTreeSet<String>,
    pub subscribers: Vec<Subscriber>,
    subscribing: Vec<(ProcessId, String, JoinHandle<()>)>,
    pub publishers: BTreeMap<(String, ProcessId), Publisher>,
    /// The entries, each of which has its process as its state.
    pub tracked: Vec<(String, ProcessId, Tracked)>,
    /// The values that a process has read and then replaced or removed.
    pub replaced: Vec<(ProcessId, u32)>,
    /// How many additions were begun, and the process of each that has returned.
    pub additions: usize,
    pub added: Vec<ProcessId>,
    /// The number of writes that were begun, which is also the value of the last one.
    pub writes: u32,
    /// The node of each.
    pub writers: Vec<usize>,
    /// When writes have returned, and on which node.
    pub written: Vec<(Instant, usize)>,
    /// The tasks that have yet to end, except those of subscribers.
    tasks: Vec<JoinHandle<()>>,
}

impl Ledger {
    pub(crate) fn is_settled(&self) -> bool {
        self.tasks.iter().all(JoinHandle::is_finished)
    }
}

/// Makes a node that is up do something, in a task that ends with it.
pub(crate) fn perform(net: &Net, shared: &Rc<RefCell<Ledger>>, node: usize, what: Share, name: &str) {
    net.0.network.event(format_args!("share {node} {what:?} {name}"));
    let process = (node, net.life(node));
    let mut ledger = shared.borrow_mut();
    match what {
        Share::Untrack => ledger.tracked.retain(|(topic, of, _)| (topic.as_str(), *of) != (name, process)),
        Share::Unsubscribe => {
            ledger
                .subscribing
                .iter()
                .filter(|(of, topic, _)| (topic.as_str(), *of) == (name, process))
                .for_each(|(.., task)| task.abort());
            ledger
                .subscribers
                .iter_mut()
                .filter(|of| (of.topic.as_str(), of.process) == (name, process))
                .for_each(|of| of.ended = of.ended.or(Some(Instant::now())));
        }
        _ => {
            let acting = act(net.node(node).group(net.group()), shared.clone(), process, what, name.to_owned());
            // an error means that the node stops, or is no member of the group
            let Some(task) = net.spawn_on(node, async move { drop(acting.await) }) else { return };
            match what {
                Share::Subscribe => ledger.subscribing.push((process, name.to_owned(), task)),
                _ => ledger.tasks.push(task),
            }
        }
    }
}

pub(crate) async fn act(
    group: Group,
    ledger: Rc<RefCell<Ledger>>,
    process: ProcessId,
    what: Share,
    name: String,
) -> Result<(), CallError> {
    ledger.borrow_mut().uses_topics |= matches!(what, Share::Subscribe | Share::Publish | Share::Track);
    let topic = || group.topic::<Said>(name.as_str());
    match what {
        Share::Subscribe => {
            let mut messages = topic().messages().await?;
            let begun = ledger
                .borrow()
                .publishers
                .iter()
                .filter(|((of, _), _)| *of == name)
                .map(|((_, of), has)| (*of, has.begun))
                .collect();
            let index = ledger.borrow().subscribers.len();
            ledger.borrow_mut().subscribers.push(Subscriber {
                process,
                topic: name,
                begun,
                got: Vec::new(),
                since: Instant::now(),
                ended: None,
            });
            while let Some(item) = messages.next().await {
                ledger.borrow_mut().subscribers[index].got.push((Instant::now(), item));
            }
            ledger.borrow_mut().subscribers[index].ended = Some(Instant::now());
        }
        Share::Publish => {
            let own = || {
                RefMut::map(ledger.borrow_mut(), |ledger| ledger.publishers.entry((name.clone(), process)).or_default())
            };
            let turn = own().turn.clone();
            let _turn = turn.lock().await;
            for _ in 0..BURST {
                let number = own().published;
                own().begun = number + 1;
                topic().publish((process, number)).await?;
                own().published = number + 1;
            }
        }
        Share::Track => {
            ledger.borrow_mut().names.insert(name.clone());
            let tracked = topic().track("somebody", process).await?;
            ledger.borrow_mut().tracked.push((name, process, tracked));
        }
        Share::Set | Share::Remove => {
            let map = group.map::<String, u32>("map");
            let value = ledger.borrow().writes + 1;
            ledger.borrow_mut().writes = value;
            ledger.borrow_mut().writers.push(process.0);
            // a node that has not caught up writes all the same
            let read = map.get(name.as_str()).unwrap_or_default();
            match what {
                Share::Set => map.set(name, value).await?,
                _ => map.remove(name).await?,
            }
            ledger.borrow_mut().written.push((Instant::now(), process.0));
            ledger.borrow_mut().replaced.extend(read.map(|read| (process, read)));
        }
        Share::Add => {
            ledger.borrow_mut().writes += 1;
            ledger.borrow_mut().writers.push(process.0);
            ledger.borrow_mut().additions += 1;
            group.counter("counter").add(1).await?;
            ledger.borrow_mut().written.push((Instant::now(), process.0));
            ledger.borrow_mut().added.push(process);
        }
        Share::Unsubscribe | Share::Untrack => {}
    }
    Ok(())
}
