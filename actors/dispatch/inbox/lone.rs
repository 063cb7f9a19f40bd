//! The short way of a *lone* rumor: one small typed message with nothing ahead of it, for an actor on another thread.
//!
//! A process that wakes for one rumor is cold, so its time follows the code that it touches. Such a rumor therefore gets no line and no
//! task. It goes straight into the mailbox, and its end is noted on the thread that answers it, which wakes nobody.

use std::{
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, Wake, Waker},
};

use chinwag_protocol::call::Call;
use tokio::time::Instant;

use super::{Accepted, Inbox};
use crate::{
    cluster::calls::locked,
    limits::limiter::{Permit, client_of},
    request::letters::LoneOutcome,
    runtime::work::WorkToken,
    telemetry::{meters::DeferredCount, reports::MessageKind},
    wiring::node_wiring::NodeWiring,
};

/// The most lone rumors without an answer, and the most memory of each. Together they are too little to need a share of the inbox.
const MAX_UNANSWERED: usize = 4;
const MAX_BYTES: usize = 8 << 10;

/// A lone rumor until it has ended. It is the waker of its own outcome, and lives as long as that.
struct Lone(Mutex<Option<InMailbox>>);

struct InMailbox {
    outcome: LoneOutcome,
    names: Call,
    began: Instant,
    count: DeferredCount,
    node: Weak<NodeWiring>,
    /// A drain waits for it.
    _turn: Permit,
    _work: Option<WorkToken>,
}

impl Inbox {
    /// Puts a rumor into the mailbox of its actor if it is a lone one. Returns whether it has.
    pub(crate) fn hand_over_if_lone(&self, message: &Accepted) -> bool {
        let state = &self.pipeline.state;
        let [letter] = message.letters() else { return false };
        let lines = self.lines.borrow();
        let is_first = lines.is_empty() || !lines.contains_key(&message.line());
        if !is_first || message.may_ship_code || message.bytes > MAX_BYTES || !message.call.arguments.is_empty() {
            return false;
        }
        let has_room = state.meters.collect_deferred() < MAX_UNANSWERED;
        let client = client_of(message.origin, &message.call.service);
        let Some(turn) = has_room.then(|| state.budgets.performing.try_turn(client)).flatten() else { return false };
        let mut names = self.names_of(message);
        names.method = letter.method.clone();
        names.context.rights = message.call.context.rights;
        let Some((outcome, meter)) = self.pipeline.run_lone(&names, &letter.message) else { return false };
        state.meters.count_served();
        let count = state.meters.count_later(meter);
        let node = Arc::downgrade(self.pipeline.caller.wiring());
        let work = self.pipeline.caller.wiring().stage.begin_in_inbox();
        let rumor = InMailbox { outcome, names, began: message.arrived, count, node, _turn: turn, _work: work };
        Arc::new(Lone(Mutex::new(Some(rumor)))).wake();
        true
    }
}

impl Wake for Lone {
    fn wake(self: Arc<Lone>) {
        let mut slot = locked(&self.0);
        let Some(rumor) = &mut *slot else { return };
        let Poll::Ready(result) = (rumor.outcome)(&mut Context::from_waker(&Waker::from(self.clone()))) else { return };
        rumor.count.end(rumor.began.elapsed(), result.is_err());
        // a node that ends reports its messages together
        if let Err(why) = result
            && let Some(wiring) = rumor.node.upgrade().filter(|wiring| !wiring.stage.has_ended())
        {
            wiring.reports.message_failed(MessageKind::Rumor, &rumor.names, &why);
        }
        *slot = None;
    }
}
