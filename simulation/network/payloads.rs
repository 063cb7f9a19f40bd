//! [`Payloads`]: one copy of each rumor for all realistic nodes.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use chinwag_protocol::{
    identity::Nid,
    peer::{Message, Shared},
    rumor::{Id, Rumor},
};

/// The most rumors that are remembered. A guess: more than spread at the same time.
const MAX_REMEMBERED_RUMORS: usize = 16_384;

/// The messages that nodes retain. Each node decodes its own copy, and a thousand copies of the news of an incident would take gigabytes.
#[derive(Default)]
pub(crate) struct Payloads(RefCell<BTreeMap<Id<Nid>, Weak<Message>>>);

impl Payloads {
    /// Replaces the message of a rumor by an equal one that another node holds.
    pub(crate) fn share(&self, rumor: &mut Rumor<Nid, Shared>) {
        let mut known = self.0.borrow_mut();
        if let Some(same) = known.get(&rumor.id).and_then(Weak::upgrade).filter(|same| *same == rumor.message) {
            rumor.message = same;
            return;
        }
        if known.len() >= MAX_REMEMBERED_RUMORS {
            known.clear();
        }
        known.insert(rumor.id.clone(), Arc::downgrade(&rumor.message));
    }
}
