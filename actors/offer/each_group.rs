//! Actors of which every group of the node has an instance of its own.
//!
//! ```text
//! Offer::each_group("cart", …)    adds `cart@`, which has no methods and stands for all instances
//! the node is in `shop`           starts an instance, and offers it as `cart@shop`
//! the node is no longer in it     ends the instance
//! withdraw("cart")                ends each instance, and then removes `cart@`
//! ```

use std::{collections::BTreeSet, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::Text,
};
use tokio::sync::oneshot;

use super::{definition::AnyOffer, keeper::withdraw};
use crate::{
    cluster::{offered::Offered, offers::Offers, providers::name_in},
    runtime::watch,
    wiring::{
        messages::{AddOffer, OwnGroups, RemoveOffer},
        node_wiring::NodeWiring,
    },
};

/// The name that stands for all instances of an actor. No group has an empty name.
pub(super) fn name_of_all(name: &str) -> Text {
    Text::from(name) + "@"
}

/// Offers an instance in every group that the node is in, and keeps to that when groups change.
pub(super) async fn offer(wiring: &Arc<NodeWiring>, offer: AnyOffer) -> Result<(), CallError> {
    let name = name_of_all(offer.name());
    if wiring.offers.find(&name).is_some() {
        let message =
            format!("this node offers an actor {} in each group, which has to be withdrawn first", offer.name());
        return Err(CallError::new(ErrorKind::Reserved, message));
    }
    let (begin, begun) = oneshot::channel();
    let to = wiring.clone();
    let all = name.clone();
    let start = move || -> (Arc<Offered>, Box<dyn Fn()>) {
        let all = Arc::new(Offered::without_actor(all, Vec::new()));
        let changes = to.cluster.group_changes.subscribe();
        let instances = Instances { wiring: to, offer, running: BTreeSet::new() };
        crate::runtime::task::spawn(instances.keep(all.clone(), changes, begin));
        (all, Box::new(|| {}))
    };
    wiring.actors.routes.deliver(AddOffer(Box::new(start))).await??;
    let ended = |_| CallError::new(ErrorKind::Stopping, "the node has ended");
    let begun = begun.await.map_err(ended)?;
    if let (Err(_), Some(all)) = (&begun, wiring.offers.find(&name)) {
        withdraw_all(&wiring.offers, &all).await;
    }
    begun
}

/// Withdraws all instances. Returns once they are gone.
pub(crate) async fn withdraw_all(offers: &Offers, all: &Offered) {
    all.withdraw();
    all.until(|| offers.find(&all.name).is_none()).await;
}

/// The instances of one actor, by group.
struct Instances {
    wiring: Arc<NodeWiring>,
    offer: AnyOffer,
    running: BTreeSet<Gid>,
}

impl Instances {
    /// Runs until the actor is withdrawn. `begun` gets the outcome of the first instances.
    async fn keep(
        mut self,
        all: Arc<Offered>,
        mut changes: watch::Receiver<()>,
        begun: oneshot::Sender<Result<(), CallError>>,
    ) {
        // an error means that the caller no longer waits
        let _ = begun.send(self.follow().await);
        loop {
            tokio::select! {
                biased;
                () = all.withdrawn() => break,
                // the node has these as long as this task
                _ = changes.changed() => {}
            }
            if let Err(why) = self.follow().await {
                log::warn!(target: "chinwag::offers", "{} is not offered in every group: {why}", self.offer.name());
            }
        }
        for gid in std::mem::take(&mut self.running) {
            self.end(&gid).await;
        }
        // an error means that the node has ended
        let _ = self.wiring.actors.routes.deliver(RemoveOffer(all.name.clone())).await;
    }

    /// Starts and ends instances, as the map of groups says.
    async fn follow(&mut self) -> Result<(), CallError> {
        let groups = self.wiring.actors.groups.deliver(OwnGroups).await?;
        let gone: Vec<Gid> = self.running.difference(&groups).cloned().collect();
        for gid in gone {
            self.running.remove(&gid);
            self.end(&gid).await;
        }
        let mut outcome = Ok(());
        let new: Vec<Gid> = groups.difference(&self.running).cloned().collect();
        for gid in new {
            match self.offer.clone().only_in(gid.clone()).begin(&self.wiring).await {
                Ok(()) => drop(self.running.insert(gid)),
                Err(why) => outcome = Err(why),
            }
        }
        outcome
    }

    async fn end(&self, gid: &Gid) {
        if let Err(why) = withdraw(&self.wiring, name_in(gid, self.offer.name())).await {
            log::debug!(target: "chinwag::offers", "{} was not withdrawn from {gid}: {why}", self.offer.name());
        }
    }
}
