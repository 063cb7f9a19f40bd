//! What a node with a folder for its state leaves to its next process, and takes over from its former one.

use std::{collections::BTreeSet, rc::Rc, time::Duration};

use chinwag_protocol::{
    durable::{LeftRumor, Purpose},
    rumor::Input,
};

use super::{actor::Gossip, state::GossipState};
use crate::{persistence::backlog::RumorBacklog, wiring::state::NodeState};

impl Gossip {
    /// Begins the backlog with the rumors of the former process, unless this actor replaces one that has panicked.
    pub(super) fn take_over(&self) {
        let Some(saving) = self.state.saving.clone() else { return };
        if self.shared.backlog.get().is_some() {
            return;
        }
        let left = saving.take_rumors();
        let last_number = left.last().map_or(0, |left| left.number);
        self.shared
            .backlog
            .get_or_init(|| Rc::new(RumorBacklog::new(saving.clone(), self.state.me.clone(), last_number)));
        let shared = Rc::downgrade(&self.shared);
        let state = Rc::downgrade(&self.state);
        saving.leave_with(move || {
            if let Some((shared, state)) = &shared.upgrade().zip(state.upgrade()) {
                leave(shared, state);
            }
        });
        let groups = BTreeSet::from_iter(left.iter().map(|left| left.gid.clone()));
        let mut spread = Vec::new();
        for LeftRumor { number, gid, mut rumor, purpose, .. } in left {
            match purpose {
                Purpose::Perform { begun } => self.perform_left(&gid, rumor, (number, begun)),
                Purpose::Spread { at } => {
                    rumor.age += Duration::from_micros(self.state.time_of_day().saturating_sub(at));
                    saving.record(|recorder| recorder.remove_rumor(number));
                    spread.push((gid, rumor));
                }
            }
        }
        // Their ledgers count the rumors that run. They also hand out later rumors, which must come after those that were left.
        for gid in groups {
            let _ = self.drive(&gid, |_, _, _, _| Ok(()));
        }
        for (gid, rumor) in spread {
            // a group that is gone has no members who lack the rumor
            let _ = self.drive(&gid, |group, entry, state, out| {
                let is_first = group.machine.retained_bytes() == 0;
                group.machine.hold_again(state.now(), rumor);
                if is_first {
                    group.input(entry, state, Input::Enter { through: None }, out);
                }
                Ok(())
            });
        }
    }
}

/// Records the rumors that have not begun, and the own ones that no other member is known to have.
fn leave(shared: &GossipState, state: &NodeState) {
    let Some(backlog) = shared.backlog.get() else { return };
    let waiting = backlog.leave();
    if waiting > 0 {
        log::info!(target: "chinwag::data", "this node leaves {waiting} rumors to its next process, which performs them");
    }
    let purpose = Purpose::Spread { at: state.time_of_day() };
    for (gid, group) in &mut *shared.groups.borrow_mut() {
        for rumor in group.machine.take_unconfirmed(state.now()) {
            backlog.write(&LeftRumor::new(backlog.next_number(), gid.clone(), rumor, purpose));
        }
    }
}
