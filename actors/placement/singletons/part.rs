//! The singletons of a node as a [`Part`] of its lifecycle.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    sync::Mutex,
};

use crate::{
    lifecycle::{Part, PartReport, Progress},
    runtime::work::Work,
    wiring::node_wiring::NodeWiring,
};

/// What the candidates of a node still have to do after their instances are withdrawn.
#[derive(Default)]
pub(super) struct Departures {
    /// The instances that have not run `stopped`, and the states that have not moved on.
    pub unfinished: Work,
    /// The first state that was lost since the lifecycle last asked.
    pub first_loss: Mutex<Option<String>>,
    /// How many states were lost, could be read by no candidate, or have ended because another instance had a higher term.
    pub lost: AtomicU64,
    pub unreadable: AtomicU64,
    pub outranked: AtomicU64,
}

impl Departures {
    pub(super) fn of(wiring: &NodeWiring) -> Arc<Departures> {
        wiring.extensions.find_or_add(Departures::default)
    }
}

/// Their candidates follow [`is_active`](chinwag_protocol::lifecycle::Lifecycle::is_active).
pub(crate) struct SingletonsPart(pub Arc<NodeWiring>);

impl SingletonsPart {
    /// It has two words, so that the part of no application has it already.
    pub(crate) const NAME: &str = "singleton actors";
}

impl Part for SingletonsPart {
    /// Ends once no instance runs here. An instance without a successor takes the last calls of a drain, so it ends only after them.
    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        if !progress.is_last() {
            return Ok(());
        }
        let offers = &self.0.offers;
        for instance in offers.names().iter().filter_map(|name| offers.find(name.strip_suffix('@')?)) {
            progress.waits_for(format!("{} to end", instance.name));
            instance.withdrawn().await;
        }
        let departures = Departures::of(&self.0);
        progress.waits_for("singletons to stop, and their states to move");
        departures.unfinished.until_idle().await;
        let first_loss = departures.first_loss.lock().take();
        first_loss.map_or(Ok(()), |why| Err(CallError::new(ErrorKind::Stopping, why)))
    }

    fn report(&self, report: &mut PartReport) {
        let Departures { lost, unreadable, outranked, .. } = &*Departures::of(&self.0);
        for (name, count) in [("lostStates", lost), ("unreadableStates", unreadable), ("outrankedStates", outranked)] {
            report.count(name, count.load(Ordering::Relaxed));
        }
        if let Some(why) = self.0.reports.idle() {
            report.trouble(why);
        }
    }
}
