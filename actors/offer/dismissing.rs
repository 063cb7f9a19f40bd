//! Stops the actors that the node runs at the end of a drain, while their last messages can still leave.

use std::{cell::Cell, sync::Arc, time::Duration};

use chinwag_protocol::call::CallError;
use tokio::time::timeout_at;

use crate::{
    lifecycle::{Part, Progress},
    runtime::residents::Dismissal,
    wiring::node_wiring::NodeWiring,
};

/// The time reserved for these messages if other parts use up their time. A guess: enough for a few round trips.
const LAST_WORDS_TIME: Duration = Duration::from_millis(500);

/// How long actors stop one after the other. The rest then stop together. A guess: enough for tens of thousands.
const ORDERLY_TIME: Duration = Duration::from_secs(1);

/// The [residents](crate::runtime::residents) of a node as a [`Part`] of its lifecycle.
pub(crate) struct ResidentsPart {
    wiring: Arc<NodeWiring>,
    is_draining: Cell<bool>,
}

impl ResidentsPart {
    /// It has two words, so that the part of no application has it already.
    pub(crate) const NAME: &str = "running actors";

    pub(crate) fn new(wiring: Arc<NodeWiring>) -> ResidentsPart {
        ResidentsPart { wiring, is_draining: Cell::new(false) }
    }
}

async fn dismiss_in_turn(dismissals: &[Arc<Dismissal>]) {
    for dismissal in dismissals {
        dismissal.request();
        dismissal.until_ended().await;
    }
}

impl Part for ResidentsPart {
    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        let NodeWiring { stage, budgets, time, .. } = &*self.wiring;
        // only a drain hands over twice
        if !self.is_draining.replace(!progress.is_last()) || !stage.residents.has_had_any() {
            return Ok(());
        }
        progress.waits_for("other parts, which may still need the actors");
        let others = stage.until(|lifecycle| lifecycle.waits_for().all(|(part, _)| part == ResidentsPart::NAME));
        stage.wait_leaving(LAST_WORDS_TIME, time, others).await;
        progress.waits_for("actors to handle their last messages");
        let dismissals = stage.residents.begin_to_end();
        let in_turn = timeout_at(time.clock.after(ORDERLY_TIME), dismiss_in_turn(&dismissals));
        stage.wait_leaving(LAST_WORDS_TIME * 3 / 4, time, in_turn).await;
        for dismissal in &dismissals {
            dismissal.request();
        }
        dismiss_in_turn(&dismissals).await;
        progress.waits_for("the messages that actors have sent when they stopped");
        budgets.posted.until_empty().await;
        Ok(())
    }
}
