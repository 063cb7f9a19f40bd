//! A seed holds the groups that its newcomers were started in, so that these can be called through it.
//!
//! ```text
//! newcomer                        takes its groups from the seed and from their members (`consulting.rs`)
//! newcomer -- query(Hold) --> seed
//! newcomer <- query(Reply) -- seed   if the seed lacks such a group, and their layers differ
//! newcomer <-- empty page --- seed   the seed has the views
//! ```
//!
//! A seed outside a group may know none of its edits. It makes the view only after it has asked the newcomer, so no call finds only
//! a part of it.

use super::{layer::Layer, layers::Side, machine::Rosters};
use crate::{
    call::CallError,
    group::Groups,
    identity::{Gid, Nid},
};

impl Rosters {
    /// Returns whether this node was started in a group that its seed is not in.
    pub fn has_groups_without(&self, seed: &Nid, groups: &Groups) -> bool {
        self.started_groups(&self.me).any(|gid| !groups.lists(gid, seed))
    }

    /// Returns the groups that a newcomer was started in, and that this node has yet to hold.
    pub fn unheld_groups(&self, newcomer: &Nid, groups: &Groups) -> Vec<Gid> {
        self.started_groups(newcomer).filter(|gid| !groups.has(gid)).cloned().collect()
    }

    /// Makes the views of those groups.
    ///
    /// # Errors
    /// As [`Groups::put`].
    pub fn hold_groups_of(&mut self, newcomer: &Nid, groups: &mut Groups) -> Result<(), CallError> {
        for gid in self.unheld_groups(newcomer, groups) {
            self.merge(&gid, Side::Private, Layer::default(), groups);
            self.show(&gid, groups)?;
        }
        Ok(())
    }

    /// Iterates over the groups that a node was started in, unless an edit has removed it since.
    fn started_groups(&self, nid: &Nid) -> impl Iterator<Item = &Gid> + use<'_> {
        self.declarations.of(nid).into_iter().flat_map(move |declaration| {
            let counts = move |gid: &Gid| self.rosters.get(gid).is_none_or(|roster| !roster.overrules(declaration));
            let named = declaration.groups.iter().filter(|gid| !gid.is_local() && !gid.is_all());
            named.filter(move |gid| declaration.starts_in(gid) && counts(gid))
        })
    }
}
