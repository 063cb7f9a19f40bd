//! Opens the [`Route`] of a destination that moves, while messages wait for it.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{call::CallError, identity::Nid, value::Text};
use tokio::sync::oneshot;

use crate::wiring::{
    node_wiring::NodeWiring,
    outboxes::{Instance, Item, Locator, Outbox, Route, RouteNeed},
};

/// The pause before messages go to an instance that they have just left. A guess: the news of its end takes about as long.
const RETURN_PAUSE: Duration = Duration::from_millis(100);

pub(super) fn start(wiring: &Arc<NodeWiring>, outbox: &Arc<Outbox>) {
    let task = RouteTask { wiring: wiring.clone(), outbox: outbox.clone(), is_done: false };
    // a node that has ended drops the task
    let _ = wiring.post(Box::pin(task.run()));
}

struct RouteTask {
    wiring: Arc<NodeWiring>,
    outbox: Arc<Outbox>,
    is_done: bool,
}

/// What the task does until the need of the route changes.
enum RouteStep {
    /// It watches the host of the instance that still has messages.
    Watch(Nid),
    /// It asks for the instance that gets the first message, whose method this has.
    Locate(Arc<dyn Locator>, Text),
}

impl RouteTask {
    async fn run(mut self) {
        while let Some((step, changed)) = self.next_step() {
            tokio::select! {
                biased;
                _ = changed => {}
                () = self.take(step) => {}
            }
        }
        self.is_done = true;
    }

    /// Returns the next step, and what resolves when that becomes needless. After `None`, the route has no task.
    fn next_step(&self) -> Option<(RouteStep, oneshot::Receiver<()>)> {
        let mut state = self.outbox.lock();
        let host = state.instance().map(|instance| instance.host);
        let method = state.queues.iter().find_map(|queue| queue.frames.front()).map(|first| method_of(first).clone());
        let routing = state.routing.as_mut()?;
        let step = match (routing.need, host, method) {
            (Some(RouteNeed::Settle), Some(host), _) => RouteStep::Watch(host),
            (Some(RouteNeed::Locate), _, Some(method)) => RouteStep::Locate(routing.locator.clone(), method),
            _ => {
                routing.has_task = false;
                return None;
            }
        };
        let (change, changed) = oneshot::channel();
        routing.change = Some(change);
        Some((step, changed))
    }

    async fn take(&self, step: RouteStep) {
        let RouteTask { wiring, outbox, .. } = self;
        match step {
            RouteStep::Watch(host) => {
                let mut groups = wiring.cluster.group_changes.subscribe();
                while (host == wiring.nid || wiring.has_member(&host)) && groups.changed().await.is_ok() {}
                wiring.reroute(outbox, |state| state.abandon_instance());
            }
            RouteStep::Locate(locator, method) => match locator.clone().locate(&method).await {
                Ok(instance) => {
                    if !self.open(instance) {
                        wiring.time.clock.sleep(RETURN_PAUSE).await;
                    }
                }
                Err(why) => self.fail_first(&*locator, &method, &why),
            },
        }
    }

    /// Opens the route, unless the instance has to be asked for again after a pause.
    ///
    /// A host that was declared failed can return with the instance that the route has given up. Earlier messages may still be on their way
    /// to it in another stream.
    fn open(&self, instance: Instance) -> bool {
        self.wiring.reroute(&self.outbox, |state| {
            let could_overtake = state.has_left_behind(&instance);
            let Some(routing) = &mut state.routing else { return true };
            let has_just_left = match &mut routing.route {
                Route::Unknown(last) => last.take().is_some_and(|last| last.key == instance.key),
                Route::Open(_) | Route::Settling(_) => return true,
            };
            if could_overtake || has_just_left {
                return false;
            }
            routing.route = Route::Open(Arc::new(instance));
            true
        })
    }

    /// Ends the first messages that ask the same of the locator as one for a method.
    fn fail_first(&self, locator: &dyn Locator, method: &str, why: &CallError) {
        let failed = self.wiring.reroute(&self.outbox, |state| {
            let mut failed = Vec::new();
            for queue in &mut state.queues {
                while queue.frames.front().is_some_and(|first| locator.asks_alike(method, method_of(first))) {
                    failed.extend(queue.frames.pop());
                }
            }
            failed
        });
        self.wiring.fail(&self.outbox, None, failed, why);
    }
}

impl Drop for RouteTask {
    fn drop(&mut self) {
        if !self.is_done {
            self.outbox.clear();
        }
    }
}

fn method_of(item: &Item) -> &Text {
    match item {
        Item::Letters(outgoing) => &outgoing.letters.first().method,
        Item::Call(queued) => &queued.call.method,
    }
}
