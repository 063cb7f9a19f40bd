//! Which members offer an actor, now and whenever that changes.

use std::{fmt, sync::Arc};

use chinwag_protocol::call::{CallError, ErrorKind};

use crate::{
    cluster::{
        facts::KnownFacts,
        providers::{Provider, providers},
    },
    handle::Group,
    runtime::watch,
};

impl Group {
    /// The members that offer an actor.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let offering = shop.offers("inventory").await?;
    /// assert_eq!((&offering[0].node, offering[0].methods[0].as_str()), (node.addr(), "total"));
    /// # Ok(()) });
    /// ```
    pub async fn offers(&self, name: &str) -> Result<Vec<Provider>, CallError> {
        let members = self.members().await?;
        Ok(providers(&self.caller().wiring().cluster.facts.known(), &members, self.gid()?, name, &[]))
    }

    /// Reports who offers an actor, now and whenever that changes.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the group's name is not valid.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let mut changes = shop.offer_changes("inventory")?;
    /// assert_eq!(changes.next().await.map(|offering| offering.len()), Some(1));
    /// # Ok(()) });
    /// ```
    pub fn offer_changes(&self, name: &str) -> Result<OfferChanges, CallError> {
        self.gid()?;
        let wiring = self.caller().wiring();
        let facts = wiring.cluster.facts.changes();
        let groups = wiring.cluster.group_changes.subscribe();
        Ok(OfferChanges { group: self.clone(), name: name.to_owned(), facts, groups, last: None })
    }
}

/// Who offers an actor, whenever that changes. Returned by [`Group::offer_changes`].
///
/// ```
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let mut changes = shop.offer_changes("inventory")?;
/// while let Some(offering) = changes.next().await {
///     println!("{} members offer it", offering.len());
///     # break;
/// }
/// # Ok(()) });
/// ```
#[must_use = "changes are received with `next`"]
pub struct OfferChanges {
    group: Group,
    name: String,
    facts: watch::Receiver<Arc<KnownFacts>>,
    groups: watch::Receiver<()>,
    last: Option<Vec<Provider>>,
}

impl fmt::Debug for OfferChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OfferChanges").field("name", &self.name).field("last", &self.last).finish_non_exhaustive()
    }
}

impl OfferChanges {
    /// Waits for a change, and returns the members that offer the actor then. The first call returns those that offer it now. Changes
    /// that follow each other quickly can be reported as one. Returns `None` once the node has ended.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let mut changes = shop.offer_changes("inventory")?;
    /// assert_eq!(changes.next().await.map(|offering| offering.len()), Some(1));
    /// node.withdraw("inventory").await?;
    /// assert_eq!(changes.next().await.map(|offering| offering.len()), Some(0));
    /// # Ok(()) });
    /// ```
    pub async fn next(&mut self) -> Option<Vec<Provider>> {
        loop {
            if self.last.is_some() {
                let changed = tokio::select! {
                    biased;
                    changed = self.facts.changed() => changed,
                    changed = self.groups.changed() => changed,
                };
                changed.ok()?;
            }
            let offering = match self.group.offers(&self.name).await {
                Ok(offering) => offering,
                // nobody offers anything in a group that is unknown or was deleted
                Err(error) if error.kind == ErrorKind::UnknownGroup => Vec::new(),
                Err(_) => return None,
            };
            if self.last.as_ref() != Some(&offering) {
                self.last = Some(offering.clone());
                return Some(offering);
            }
        }
    }
}
