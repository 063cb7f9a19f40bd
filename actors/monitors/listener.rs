//! [`Listener`]: the actor that hears of an end. It does so only after a [barrier](chinwag_protocol::monitor::barrier).

use std::{
    any::Any,
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    identity::{Nid, NodeAddr},
    monitor::barrier::Reach,
    sync::Mutex,
    value::Text,
};
use futures_util::future::OptionFuture;

use super::arrivals::arrival;
use crate::{offer::endpoint::Endpoint, runtime::turn::current_key, wiring::caller::Caller};

/// The pause after a barrier for all actors of a node, which costs the other node a look at each of its outboxes. A guess.
const BROAD_BARRIER_PAUSE: Duration = Duration::from_millis(20);

/// A value that acts when it is dropped, as the sender of a channel does.
type HeldValue = Arc<dyn Any + Send + Sync>;

/// What is known of the actor that gets the notice of a monitor or a tie.
pub(super) struct Listener {
    /// The service of the key whose code has begun to listen.
    key: Option<Text>,
    mailbox: Option<u64>,
}

impl Listener {
    /// Whoever awaits a future. If that is an actor, it may take no message meanwhile, so its backlog must not hold the future up.
    pub(super) const UNKNOWN: Listener = Listener { key: None, mailbox: None };

    /// Returns the actor with a mailbox. The code that runs now may be that of its key.
    pub(super) fn of_mailbox(mailbox: Option<u64>) -> Listener {
        Listener { key: current_key(), mailbox }
    }

    /// Keeps a value until what the node of `sender` has sent to this listener is in its mailbox, or either node has ended.
    pub(super) fn hold(self, sender: &Endpoint, value: impl Send + Sync + 'static) {
        let Ok(caller) = sender.caller() else { return };
        let wiring = caller.wiring();
        let mut services = self.mailbox.map(|mailbox| wiring.offers.services_of(mailbox)).unwrap_or_default();
        services.extend(self.key);
        let mut reaches = Vec::from_iter(services.into_iter().map(Reach::Actor));
        if reaches.is_empty() {
            reaches.push(Reach::PromptActors);
        }
        let barriers = wiring.extensions.find_or_add(Barriers::default);
        let value: HeldValue = Arc::new(value);
        for reach in reaches {
            barriers.hold(caller, sender.to.node(), reach, value.clone());
        }
    }
}

/// The values that wait for the next barrier, by its node and its reach. One barrier of each is under way at a time.
#[derive(Default)]
struct Barriers(Mutex<BTreeMap<(Nid, Reach), Vec<HeldValue>>>);

impl Barriers {
    fn hold(self: &Arc<Barriers>, caller: &Caller, node: &NodeAddr, reach: Reach, value: HeldValue) {
        let key = (node.key(), reach);
        match self.0.lock().entry(key.clone()) {
            Entry::Occupied(mut next) => return next.get_mut().push(value),
            Entry::Vacant(first) => drop(first.insert(vec![value])),
        }
        let task =
            BarrierTask { barriers: self.clone(), caller: caller.clone(), node: node.clone(), key, is_done: false };
        // a node that has ended drops the task
        let _ = caller.wiring().post(Box::pin(task.run()));
    }
}

/// The task that passes such barriers until no value waits.
struct BarrierTask {
    barriers: Arc<Barriers>,
    caller: Caller,
    node: NodeAddr,
    key: (Nid, Reach),
    is_done: bool,
}

impl BarrierTask {
    async fn run(mut self) {
        while let Some(values) = self.take_waiting() {
            let wiring = self.caller.wiring();
            let (member, reach) = &self.key;
            if *member == wiring.nid {
                OptionFuture::from(arrival(wiring, &self.node, reach)).await;
            } else if wiring.has_member(member) {
                let name = reach.barrier(&wiring.draw_name());
                Endpoint::new(Some(self.caller.clone()), &self.node, name, Text::default()).until_down().await;
            }
            wiring.queues.until_passed().await;
            drop(values);
            if *reach == Reach::PromptActors {
                wiring.time.clock.sleep(BROAD_BARRIER_PAUSE).await;
            }
        }
    }

    fn take_waiting(&mut self) -> Option<Vec<HeldValue>> {
        let mut barriers = self.barriers.0.lock();
        let values = std::mem::take(barriers.get_mut(&self.key)?);
        if values.is_empty() {
            barriers.remove(&self.key);
            self.is_done = true;
            return None;
        }
        Some(values)
    }
}

impl Drop for BarrierTask {
    /// The node has ended, so nothing further arrives.
    fn drop(&mut self) {
        if !self.is_done {
            let values = self.barriers.0.lock().remove(&self.key);
            drop(values);
        }
    }
}
