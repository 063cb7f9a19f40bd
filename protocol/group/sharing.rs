//! Sharing sets between the nodes of one program, even after changes.

use std::{collections::VecDeque, sync::Arc};

use super::{members::Group, seat::Seat};
use crate::{
    call::CallError,
    identity::{Nid, NodeAddr},
    sync::Mutex,
    value::Text,
};

/// The number of changes that are remembered. A guess: those that the nodes make at about the same time.
const MAX_REMEMBERED_CHANGES: usize = 16;

/// The changes that nodes of one program make to the sets that they share. The same change of the same set results in
/// one new set for all of them. Without it, ten thousand nodes that each remove one of ten thousand members would hold
/// ten thousand copies.
///
/// It affects nothing but the use of memory. Clones share their changes.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use std::sync::Arc;
/// use chinwag::{Gid, GroupConfig, NodeAddr, protocol::group::{Group, Groups, Sharing}};
/// let [one, two, three] = [1, 2, 3].map(|port| NodeAddr::new("127.0.0.1", port));
/// let (sharing, town) = (Sharing::default(), Gid::new("town").unwrap());
/// let everybody: Arc<Group> = Arc::new([one.clone(), two.clone(), three.clone()].into());
/// let mut maps = [one, two].map(|me| Groups::new(me).sharing(sharing.clone()));
/// for map in &mut maps {
///     map.share(Arc::new(GroupConfig::new(town.clone())), everybody.clone()).unwrap();
///     map.forget(&three.nid());
/// }
/// let [mine, theirs] = maps.map(|map| map.get(&town).unwrap());
/// assert!(mine.len() == 2 && Arc::ptr_eq(&mine, &theirs));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Sharing(Arc<Mutex<RecentSets>>);

#[derive(Debug, Default)]
struct RecentSets {
    changes: VecDeque<RememberedChange>,
    /// The set that was last read from a text.
    read: Option<(Text, Arc<Group>)>,
}

/// A set before and after a change.
#[derive(Debug)]
struct RememberedChange {
    before: Arc<Group>,
    change: SetChange,
    after: Arc<Group>,
}

/// A change of a set. The same change of the same set has the same result.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum SetChange {
    Add(NodeAddr),
    Forget(Nid),
    Seat(Seat),
    /// Adds the members of the set with this text.
    Meet(Text),
}

impl Sharing {
    /// Reads a set, unless another node has just done so.
    pub(super) fn read(&self, text: &Text) -> Result<Arc<Group>, CallError> {
        let last = &mut self.0.lock().read;
        if let Some((known, set)) = last
            && known == text
        {
            return Ok(set.clone());
        }
        let set = Arc::new(Group::from_text(text)?);
        *last = Some((text.clone(), set.clone()));
        Ok(set)
    }

    /// Changes a set, in place if nobody else holds it.
    pub(super) fn change(&self, members: &mut Arc<Group>, change: SetChange, make: impl FnOnce(&mut Group)) {
        if let Some(own) = Arc::get_mut(members) {
            return make(own);
        }
        let remembered = &mut self.0.lock().changes;
        let same = |known: &&RememberedChange| Arc::ptr_eq(&known.before, members) && known.change == change;
        if let Some(known) = remembered.iter().rev().find(same) {
            *members = known.after.clone();
            return;
        }
        let mut after = (**members).clone();
        make(&mut after);
        let before = members.clone();
        let after = Arc::new(after);
        *members = after.clone();
        if remembered.len() >= MAX_REMEMBERED_CHANGES {
            remembered.pop_front();
        }
        remembered.push_back(RememberedChange { before, change, after });
    }
}
