//! Tells the sessions of a program that their node drains, and makes the drain wait until they have closed.

use std::{fmt, sync::Arc, time::Duration};

use actix::{Message, Recipient, WeakRecipient};
use chinwag_protocol::{lifecycle::Lifecycle, sync::Mutex};

use super::node::NodeHandle;
use crate::{
    runtime::work::WorkToken,
    wiring::{node_wiring::NodeWiring, stage::Stage},
};

/// How often a drain looks whether the sessions have stopped. actix does not report that.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Tells an actor that its node drains. See [`NodeHandle::on_drain`].
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
#[non_exhaustive]
pub struct Draining;

/// Makes a drain wait for a task, until this is dropped. Returned by [`NodeHandle::drain_notice`].
#[must_use = "a drain waits only while this lives"]
pub struct DrainNotice {
    stage: Arc<Stage>,
    _work: WorkToken,
}

impl fmt::Debug for DrainNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DrainNotice")
    }
}

impl DrainNotice {
    /// Waits until the node drains and its delay has passed, or until it stops.
    pub async fn draining(&self) {
        self.stage.until(Lifecycle::has_begun_to_end).await;
    }
}

/// The actors that have asked to be told.
#[derive(Default)]
struct Sessions(Mutex<SessionList>);

#[derive(Default)]
struct SessionList {
    untold: Vec<WeakRecipient<Draining>>,
    /// Whether a task tells them.
    is_watched: bool,
}

fn runs(session: &WeakRecipient<Draining>) -> bool {
    session.upgrade().is_some_and(|session| session.connected())
}

impl NodeHandle {
    /// Sends [`Draining`] to an actor with any context once this node drains, after its `drain_delay`. This keeps no actor alive.
    ///
    /// The drain then waits until the actor has stopped, within its limit. Until then, the node delivers what the actor sends, and what is
    /// sent to it. A WebSocket session calls `node.on_drain(context.address())` in `started`, and closes its socket in the handler.
    pub fn on_drain(&self, actor: impl Into<Recipient<Draining>>) {
        let wiring = self.caller().wiring();
        let actor = actor.into();
        let sessions = wiring.extensions.find_or_add(Sessions::default);
        let mut list = sessions.0.lock();
        if list.untold.len() == list.untold.capacity() {
            list.untold.retain(runs);
            let living = list.untold.len();
            list.untold.reserve(living);
        }
        list.untold.push(actor.downgrade());
        let is_first = !std::mem::replace(&mut list.is_watched, true);
        drop(list);
        if is_first && wiring.post(Box::pin(watch(wiring.clone(), sessions, self.drain_notice()))).is_err() {
            actor.do_send(Draining);
        }
    }

    /// Does for a plain task what [`on_drain`](NodeHandle::on_drain) does for an actor. The drain waits until the notice is dropped.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// # let next_frame = std::future::ready(());
    /// let notice = node.drain_notice();
    /// tokio::select! {
    ///     () = notice.draining() => println!("close the socket, so that the client connects to another process"),
    ///     _ = next_frame => println!("handle the frame"),
    /// }
    /// # Ok(()) });
    /// ```
    pub fn drain_notice(&self) -> DrainNotice {
        let stage = self.caller().wiring().stage.clone();
        DrainNotice { _work: stage.residents.work.begin(), stage }
    }
}

/// Tells the sessions, and holds the drain until all have stopped.
async fn watch(wiring: Arc<NodeWiring>, sessions: Arc<Sessions>, notice: DrainNotice) {
    notice.draining().await;
    let mut told = Vec::new();
    loop {
        told.retain(runs);
        let untold = {
            let mut list = sessions.0.lock();
            list.is_watched = !told.is_empty() || !list.untold.is_empty();
            if !list.is_watched {
                return;
            }
            std::mem::take(&mut list.untold)
        };
        for session in untold.iter().filter_map(WeakRecipient::upgrade) {
            session.do_send(Draining);
        }
        told.extend(untold);
        wiring.time.clock.sleep(POLL_INTERVAL).await;
    }
}
