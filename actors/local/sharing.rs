//! The methods of `local.comm` by which members share topics and values. `outbound/hubs/` makes these calls.

use std::{rc::Rc, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    envelope::{open, write_answer},
    identity::{Gid, Nid},
    values::{Entry, Key, Question, Saved},
};

use crate::{
    outbound::hubs::{topics, values},
    wiring::{doors::Doors, state::NodeState},
};

/// The methods.
pub(super) const METHODS: [&str; 3] = ["compare", "feed", "merge"];

/// Answers the requests of members.
pub(super) struct Sharing {
    pub state: Rc<NodeState>,
    pub doors: Arc<Doors>,
}

impl Sharing {
    /// Answers a request, whose bytes are `blob`.
    pub(super) fn answer(&self, method: &str, blob: &[u8]) -> Result<String, CallError> {
        match method {
            "feed" => {
                let (gid, from, request) = open(blob)?;
                self.check_member(&gid, &self.state.nid)?;
                let hub = topics::hub(&self.doors, &gid);
                let answer = hub.with(|topics| topics.receive(hub.now(), from, request));
                hub.work.notify_one();
                hub.note_progress();
                Ok(write_answer(&answer))
            }
            "merge" => {
                let (gid, _, (key, entry)) = open::<(Key, Entry)>(blob)?;
                // an origin relays to all nodes that it lists, and one that has left the group has no use for the write
                if self.check_member(&gid, &self.state.nid).is_ok() {
                    let hub = values::hub(&self.doors, &gid, Saved::default());
                    hub.with(|values| values.replica.merge(hub.now(), key, entry))?;
                    self.doors.hubs.touch();
                }
                Ok(String::new())
            }
            _ => {
                let (gid, from, question) = open::<Question>(blob)?;
                self.check_member(&gid, &self.state.nid).and_then(|()| self.check_member(&gid, &from))?;
                let hub = values::hub(&self.doors, &gid, Saved::default());
                let answer = hub.with(|values| {
                    let answer = values.replica.answer(question);
                    if answer.shows_difference() {
                        values.schedule.differs(from);
                    }
                    (answer, values.schedule.has_caught_up())
                });
                hub.work.notify_one();
                Ok(write_answer(&answer))
            }
        }
    }

    fn check_member(&self, gid: &Gid, node: &Nid) -> Result<(), CallError> {
        match self.state.groups.borrow().entry(gid)?.members.contains(node) {
            true => Ok(()),
            false => Err(CallError::new(
                ErrorKind::UnknownGroup,
                format!("this node does not count {} as a member of {gid}", node.sid()),
            )),
        }
    }
}
