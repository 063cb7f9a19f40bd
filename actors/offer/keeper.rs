//! What a node does for its offers in the background: it withdraws actors that have stopped, and sends the messages whose results
//! nobody waits for.
//!
//! actix does not report that an actor has stopped, so a node that offers any checks them once per second.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{call::CallError, value::Text};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::sync::mpsc;

use crate::{
    cluster::providers::{is_unlisted, offer_key},
    wiring::{
        doors::Doors,
        messages::{Posted, RemoveOffer},
    },
};

/// How often a node checks whether the actors that it offers still run. A guess.
const LOOK: Duration = Duration::from_secs(1);

impl Doors {
    /// Begins to check whether the actors that the node offers still run.
    pub(super) fn watch_offers(&self) {
        // any message wakes the task; an error means that the node has ended
        let _ = self.post(Box::pin(std::future::ready(())));
    }
}

/// Withdraws an actor: first from what the node says of itself, so that no member calls it in between.
pub(super) async fn withdraw(doors: &Doors, service: Text) -> Result<(), CallError> {
    let stated = match is_unlisted(&service) {
        true => Ok(()),
        false => doors.set_fact(&offer_key(&service), None).await,
    };
    doors.lifecycle.deliver(RemoveOffer(service)).await?;
    stated
}

/// Runs until the node ends.
pub(crate) async fn keep(doors: Arc<Doors>, mut posted: mpsc::UnboundedReceiver<Posted>) {
    let mut under_way = FuturesUnordered::new();
    let mut look = Box::pin(doors.clock.sleep(LOOK));
    loop {
        tokio::select! {
            biased;
            Some(()) = under_way.next() => {}
            sending = posted.recv() => match sending {
                Some(sending) => under_way.push(sending),
                None => return,
            },
            () = &mut look, if !doors.offers.is_empty() => {
                for stopped in doors.offers.stopped() {
                    log::info!(target: "chinwag::offers", "{stopped} has stopped and is no longer offered");
                    if let Err(why) = withdraw(&doors, stopped).await {
                        log::warn!(target: "chinwag::offers", "an actor that has stopped was not withdrawn: {why}");
                    }
                }
                look = Box::pin(doors.clock.sleep(LOOK));
            }
        }
    }
}
