//! What a node with a folder for its state leaves to its next process, and takes over from its former one.

use std::{rc::Rc, time::Duration};

use chinwag_protocol::{
    durable::{LeftRumor, Purpose},
    rumor::{Id, Input, flow::Position},
};

use super::{actor::Gossip, host::FlowInput, state::GossipState};
use crate::{persistence::backlog::RumorBacklog, wiring::state::NodeState};

impl Gossip {
    /// Begins the backlog with the rumors of the former process, unless this actor replaces one that has panicked.
    pub(super) fn take_over(&self) {
        let Some(saving) = self.state.saving.clone() else { return };
        if self.shared.backlog.get().is_some() {
            return;
        }
        let left = saving.take_rumors();
        let shared = Rc::downgrade(&self.shared);
        let state = Rc::downgrade(&self.state);
        let both = move || shared.upgrade().zip(state.upgrade());
        let of_reserve = both.clone();
        let backlog = RumorBacklog::new(
            saving.clone(),
            left.last().map_or(0, |left| left.number),
            Box::new(move |gid, id| {
                if let Some((shared, state)) = &of_reserve() {
                    shared.reserve(gid, id, state);
                }
            }),
        );
        self.shared.backlog.get_or_init(|| Rc::new(backlog));
        saving.leave_with(move || {
            if let Some((shared, state)) = &both() {
                leave(shared, state);
            }
        });
        for LeftRumor { number, gid, mut rumor, purpose, .. } in left {
            match purpose {
                Purpose::Perform { begun } => self.perform_left(&gid, rumor, (number, begun)),
                Purpose::Spread { at } => {
                    rumor.age += Duration::from_micros(self.state.time_of_day().saturating_sub(at));
                    saving.record(|recorder| recorder.remove_rumor(number));
                    // a group that is gone has no members who lack the rumor
                    let _ = self.drive(&gid, |group, entry, state, out| {
                        if let (&Id::Numbered { origin, incarnation, sequence }, Some(place)) =
                            (&rumor.id, rumor.message.place())
                            && place.life == incarnation
                        {
                            let place = place.after(sequence, rumor.message.calls().2);
                            self.tell_flow(
                                &gid,
                                group,
                                entry,
                                FlowInput::Recalled(Position { origin, place, age: rumor.age }),
                            );
                        }
                        group.hold_again(state.now(), rumor);
                        group.input(entry, state, Input::Enter { through: None }, out);
                        Ok(())
                    });
                }
            }
        }
    }
}

/// Records the rumors that have not begun, and the own ones that no other member is known to have.
fn leave(shared: &GossipState, state: &NodeState) {
    let Some(backlog) = shared.backlog.get() else { return };
    let mut left = backlog.leave();
    let waiting = left.len();
    if waiting > 0 {
        log::info!(target: "chinwag::data", "this node leaves {waiting} rumors to its next process, which performs them");
    }
    let purpose = Purpose::Spread { at: state.time_of_day() };
    for (gid, group) in &mut *shared.groups.borrow_mut() {
        let own = group.take_unconfirmed(state.now()).into_iter();
        left.extend(own.map(|rumor| LeftRumor::new(backlog.next_number(), gid.clone(), rumor, purpose)));
    }
    backlog.saving.record(|recorder| {
        for left in &left {
            if let Err(why) = recorder.leave_rumor(&state.me, left) {
                log::error!(target: "chinwag::data", cause:% = why; "a rumor of {} cannot be saved: {why}", left.gid);
            }
        }
    });
}
