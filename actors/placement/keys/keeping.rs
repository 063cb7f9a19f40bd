//! [`Kept`]: an instance of a key as the node's thread has it: an unnamed actor with a gate.

use std::{
    cell::Cell,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::{
    call::CallError,
    identity::Gid,
    keys::{Closing, KeyName, listing::KeyLoad},
    value::Text,
};
use tokio::sync::{Mutex, oneshot};

use super::{
    instance::{Ending, Order},
    unanswered::UnansweredMessages,
};
use crate::{
    cluster::offered::{AnyAddress, Gate, Method, Offered},
    wiring::{
        messages::{AddOffer, RemoveOffer},
        node_wiring::NodeWiring,
    },
};

/// The shortest time over which the messages of a key are counted for its rate.
const RATE_TIME: Duration = Duration::from_millis(500);

/// An instance that has been launched.
pub(super) struct Kept {
    address: Box<dyn Fn() -> Box<dyn AnyAddress>>,
    unanswered: Arc<UnansweredMessages>,
    /// When its messages were last counted, their number then, and their rate until then.
    counted: Cell<(Duration, u64, u64)>,
    /// Its steps take the lock in turn, so they keep their order.
    state: Mutex<KeptState>,
}

struct KeptState {
    offered: Option<Arc<Offered>>,
    order: Option<oneshot::Sender<Order>>,
}

impl Kept {
    pub(super) fn new(
        address: Box<dyn Fn() -> Box<dyn AnyAddress>>,
        unanswered: Arc<UnansweredMessages>,
        order: oneshot::Sender<Order>,
        now: Duration,
    ) -> Kept {
        let counted = Cell::new((now, unanswered.total(), 0));
        Kept { address, unanswered, counted, state: Mutex::new(KeptState { offered: None, order: Some(order) }) }
    }

    pub(super) fn is_answering(&self) -> bool {
        self.unanswered.work.unfinished() > 0
    }

    pub(super) fn load(&self, key: &Text, now: Duration) -> KeyLoad {
        let (since, before, mut per_second) = self.counted.get();
        let time = now.saturating_sub(since);
        if time >= RATE_TIME {
            let total = self.unanswered.total();
            per_second = ((total - before) as f64 / time.as_secs_f64()).round() as u64;
            self.counted.set((now, total, per_second));
        }
        KeyLoad { key: key.clone(), per_second, waiting: self.unanswered.work.unfinished() as u64 }
    }

    /// Offers the instance under a new name, and returns that. A name that has refused a message never takes one again.
    pub(super) async fn open(
        &self,
        wiring: &NodeWiring,
        hosted: Arc<(Gid, Text)>,
        methods: Arc<[Method]>,
    ) -> Result<Text, CallError> {
        let mut state = self.state.lock().await;
        if let Some(former) = state.offered.take() {
            close_gate(wiring, &former).await;
            wiring.actors.routes.deliver(RemoveOffer(former.name.clone())).await?;
        }
        let name = wiring.draw_name();
        let mut offered = Offered::new(name.clone(), (self.address)(), methods);
        offered.gate = Some(Box::new(Gate::new(hosted)));
        let offered = Arc::new(offered);
        let added = offered.clone();
        wiring.actors.routes.deliver(AddOffer(Box::new(move || (added, Box::new(|| {}))))).await??;
        state.offered = Some(offered);
        Ok(name)
    }

    /// Refuses further messages, and keeps the instance.
    pub(super) async fn suspend(&self, wiring: &NodeWiring) {
        if let Some(offered) = &self.state.lock().await.offered {
            close_gate(wiring, offered).await;
        }
    }

    /// Refuses further messages, lets the instance finish, and tells its monitors.
    pub(super) async fn close(&self, wiring: &NodeWiring, name: KeyName, closing: Closing) -> Ending {
        // a drain takes what the instance still sends
        let _work = wiring.stage.residents.work.begin();
        let mut state = self.state.lock().await;
        let offered = state.offered.take();
        if let Some(offered) = &offered {
            close_gate(wiring, offered).await;
        }
        let (ended, ending) = oneshot::channel();
        if let Some(order) = state.order.take() {
            // an error means that the instance's thread has ended
            let _ = order.send(Order { name: Box::new(name), closing, ended });
        }
        let ending = ending.await.unwrap_or_else(|_| Ending::Lost("its thread has ended".to_owned()));
        if let Some(offered) = offered {
            // a monitor that hears of a withdrawal looks for the next instance
            offered.has_stopped.store(!matches!(ending, Ending::State(_) | Ending::Unwritten(..)), Ordering::Relaxed);
            // an error means that the node has ended
            let _ = wiring.actors.routes.deliver(RemoveOffer(offered.name.clone())).await;
        }
        ending
    }
}

/// Makes an instance refuse further messages, and waits until the earlier ones are in its mailbox.
async fn close_gate(wiring: &NodeWiring, offered: &Offered) {
    offered.close_gate().await;
    wiring.queues.flush(&offered.inlet);
}
