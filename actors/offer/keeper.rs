//! What a node does for its offers in the background: it withdraws actors that have stopped, and sends the messages whose results
//! nobody waits for.
//!
//! A supervisor reports at once what becomes of an actor that the node has created. actix does not report that any other actor has stopped,
//! so a node that offers any checks them once per second, in short steps.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::{call::CallError, monitor::Down, value::Text};
use futures_util::{FutureExt as _, StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::mpsc,
    task::{
        coop::{consume_budget, unconstrained},
        yield_now,
    },
    time::Instant,
};

use crate::{
    cluster::providers::{is_unnamed, keyed_key, offer_key, program_key},
    runtime::{
        residents::{Dismissal, Residence},
        supervise::Observer,
    },
    wiring::{
        messages::{Posted, RemoveOffer},
        node_wiring::NodeWiring,
        outboxes::Key,
    },
};

/// How often a node checks whether the actors that it offers still run. A guess.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl NodeWiring {
    /// Begins to check whether the actors that the node offers still run.
    pub(super) fn watch_offers(&self) {
        // any message wakes the task; an error means that the node has ended
        let _ = self.post(Box::pin(std::future::ready(())));
    }
}

/// Withdraws an actor: first from what the node says of itself, so that no member calls it in between.
pub(crate) async fn withdraw(wiring: &Arc<NodeWiring>, service: Text) -> Result<(), CallError> {
    let offered = wiring.offers.find(&service);
    if let Some(offered) = &offered {
        offered.has_stopped.store(!offered.is_connected(), Ordering::Relaxed);
    }
    let why = offered.as_ref().map_or(Down::Withdrawn, |offered| offered.end());
    if is_unnamed(&service) {
        wiring.traffic.outboxes.close(&Key::of_node(&wiring.me, service.clone()));
        return wiring.actors.routes.deliver(RemoveOffer(service)).await;
    }
    let stated = retract(wiring, &service, why).await;
    wiring.actors.routes.deliver(RemoveOffer(service)).await?;
    stated
}

/// Tells the members that this node no longer offers an actor. The actor still gets the messages that arrive.
pub(crate) async fn retract(wiring: &NodeWiring, service: &str, why: Down) -> Result<(), CallError> {
    // these facts leave together
    if wiring.cluster.facts.is_stated(&wiring.me.key(), &offer_key(service)) {
        wiring.cluster.facts.add_ending(wiring.me.key(), service, why);
    }
    for key in [keyed_key(service), program_key(service)] {
        // an error means that the name is too long for such a fact
        let _ = wiring.cluster.facts.set(wiring.me.key(), &key, None);
    }
    wiring.set_fact(&offer_key(service), None).await
}

/// Withdraws an actor if it has stopped.
async fn withdraw_stopped(wiring: &Arc<NodeWiring>, service: Text) {
    if wiring.offers.find(&service).is_some_and(|offered| !offered.is_connected()) {
        log::info!(target: "chinwag::offers", "{service} has stopped and is no longer offered");
        if let Err(why) = withdraw(wiring, service).await {
            log::warn!(target: "chinwag::offers", "an actor that has stopped was not withdrawn: {why}");
        }
    }
}

/// Returns what takes the reports of the supervisor of an offered actor.
pub(super) fn observer(wiring: &Arc<NodeWiring>, service: Text, residence: Residence) -> Observer {
    let residents = wiring.stage.residents.clone();
    let wiring = Arc::downgrade(wiring);
    let report = Box::new(move |why, identity: Option<u64>| {
        let Some(wiring) = wiring.upgrade() else { return };
        note_down(&wiring, service.clone(), why);
        if let Some(unnamed) = identity.and_then(|identity| wiring.offers.find_unnamed(identity)) {
            note_down(&wiring, unnamed.name.clone(), why);
        }
    });
    Observer { report, residents, dismissal: Dismissal::new(residence) }
}

/// Tells the monitors of one name that its actor has stopped or was replaced.
fn note_down(wiring: &Arc<NodeWiring>, service: Text, why: Down) {
    if why == Down::Restarted {
        wiring.offers.find(&service).inspect(|offered| offered.note_restart());
        wiring.cluster.facts.add_ending(wiring.me.key(), &service, why);
        return wiring.spread_facts();
    }
    let node = wiring.clone();
    // an error means that the node has ended
    let _ = wiring.post(Box::pin(async move { withdraw_stopped(&node, service).await }));
}

/// The rounds in which a node looks for actors that have stopped.
#[derive(Default)]
struct Sweep {
    /// When the round under way began, and how many actors it has yet to look at.
    round: Option<(Instant, usize)>,
}

impl Sweep {
    /// Withdraws those of the next few actors that have stopped. Returns the pause before the next round, if this one has ended.
    async fn step(&mut self, wiring: &Arc<NodeWiring>) -> Option<Duration> {
        let (began, left) = self.round.take().unzip();
        // monitors learn from the farewell that the node is gone
        if wiring.stage.residents.are_ending() {
            return Some(POLL_INTERVAL);
        }
        let began = began.unwrap_or_else(Instant::now);
        let swept = wiring.offers.sweep(left.unwrap_or(usize::MAX));
        for stopped in swept.stopped {
            withdraw_stopped(wiring, stopped).await;
        }
        if swept.left == 0 {
            return Some(POLL_INTERVAL.saturating_sub(wiring.time.clock.since(began)));
        }
        self.round = Some((began, swept.left));
        None
    }
}

/// Runs until the node ends.
pub(crate) async fn keep(wiring: Arc<NodeWiring>, mut posted: mpsc::UnboundedReceiver<Posted>) {
    let mut under_way = FuturesUnordered::new();
    let mut sweep = Sweep::default();
    let mut look = wiring.time.clock.sleep(POLL_INTERVAL).boxed();
    loop {
        tokio::select! {
            biased;
            // Once the budget of the task is used up, each of thousands of futures would be polled again and again for nothing.
            Some(()) = unconstrained(under_way.next()) => consume_budget().await,
            sending = posted.recv() => match sending {
                Some(sending) => under_way.push(sending),
                None => return,
            },
            () = &mut look, if !wiring.offers.is_empty() => {
                look = match sweep.step(&wiring).await {
                    Some(pause) => wiring.time.clock.sleep(pause).boxed(),
                    None => yield_now().boxed(),
                };
            }
        }
    }
}
