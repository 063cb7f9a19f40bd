//! What an application puts on a node from its start, whether the node is real or simulated.

use std::{fmt::Display, pin::Pin, time::Duration};

use chinwag_protocol::{call::CallError, identity::Gid, wire::Limits};

use super::environment::NewPart;
use crate::{
    handle::NodeHandle,
    lifecycle::{Part, Progress},
    offer::AnyOffer,
    runtime::watch,
    service::AnyService,
    settings::Settings,
};

/// How long a node may take to create a group that it starts in. A guess: it takes less than a millisecond.
pub const ENTRY: Duration = Duration::from_secs(1);

/// A node as an application describes it, without its sockets and files.
pub struct Blueprint {
    /// Its settings, with its groups and tags.
    pub settings: Settings,
    /// The bounds on what it reads and writes.
    pub limits: Limits,
    /// Its own services.
    pub services: Vec<AnyService>,
    /// The services of each of its groups.
    pub distributed: Vec<AnyService>,
    /// The parts of its lifecycle, with the one that waits for `offers`.
    pub parts: Vec<NewPart>,
    /// The actors that it offers.
    pub offers: FirstOffers,
    /// Whether it has a data directory.
    pub keeps_state: bool,
}

/// Describes a node. `chinwag::Builder` does, and so does a `Result` of one.
pub trait Describe {
    /// Returns the description.
    ///
    /// # Errors
    /// Why no such node can start.
    fn describe(self) -> Result<Blueprint, String>;
}

impl<T: Describe, E: Display> Describe for Result<T, E> {
    fn describe(self) -> Result<Blueprint, String> {
        self.map_err(|why| why.to_string())?.describe()
    }
}

/// Waits until a node is in the groups that it is in from its start.
pub async fn enter_groups(node: &NodeHandle, groups: &[Gid]) {
    let node = node.with_deadline(ENTRY);
    for gid in groups {
        // the node has logged why it does not create a group, and runs without the group
        let _ = node.group(gid.as_str()).known().await;
    }
}

/// Makes a node a candidate for a singleton.
pub type StartSingleton =
    Box<dyn FnOnce(&NodeHandle) -> Pin<Box<dyn Future<Output = Result<(), CallError>> + Send>> + Send + Sync>;

/// The actors that a node starts with. It is not ready until it offers them.
pub struct FirstOffers {
    actors: Vec<AnyOffer>,
    singletons: Vec<StartSingleton>,
    /// Dropping this ends the wait of [`FirstOffersPart`].
    pending: watch::Sender<()>,
}

struct FirstOffersPart(watch::Receiver<()>);

impl FirstOffers {
    /// Returns the actors and singletons, and the part that waits for them if there are any.
    pub fn new(actors: Vec<AnyOffer>, singletons: Vec<StartSingleton>) -> (FirstOffers, Option<NewPart>) {
        let pending = watch::Sender::new(());
        let offering = pending.subscribe();
        let part = (!actors.is_empty() || !singletons.is_empty())
            .then(|| NewPart::new("offers", |_| FirstOffersPart(offering)));
        (FirstOffers { actors, singletons, pending }, part)
    }

    /// Makes a node offer the actors.
    ///
    /// # Errors
    /// As [`NodeHandle::offer`].
    pub async fn offer(self, node: &NodeHandle) -> Result<(), Box<CallError>> {
        for offer in self.actors {
            node.offer(offer).await?;
        }
        for start in self.singletons {
            start(node).await?;
        }
        drop(self.pending);
        Ok(())
    }
}

impl Part for FirstOffersPart {
    async fn catch_up(&self, progress: &Progress) {
        progress.waits_for("the actors that the node starts with");
        // nothing is ever sent
        let _ = self.0.clone().changed().await;
    }
}
