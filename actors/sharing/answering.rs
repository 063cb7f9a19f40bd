//! The methods of `local.comm` by which members share topics and values. The tasks of the hubs make these calls.

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    envelope::{InCluster, open, write_answer},
    identity::{Gid, Nid},
    lifecycle::Phase,
    values::{ComparisonReply, ComparisonRequest, Purpose, Replica, Saved, Seen},
};

use super::{topics, values};
use crate::wiring::{node_wiring::NodeWiring, state::NodeState};

/// Answers the requests of members.
pub(super) struct Answering<'a> {
    pub state: &'a NodeState,
    pub wiring: &'a Arc<NodeWiring>,
}

impl Answering<'_> {
    /// Answers a request, whose bytes are `blob`.
    pub(super) fn answer(&self, method: &str, blob: &[u8]) -> Result<String, CallError> {
        match method {
            "feed" => {
                let (gid, from, InCluster { cluster, request }) = open(blob)?;
                self.wiring.check_cluster_name(cluster)?;
                self.check_member(&gid, &self.state.nid)?;
                let hub = topics::task::hub(self.wiring, &gid);
                let answer = hub.with(|topics| topics.receive(hub.now(), from, request));
                hub.work.notify_one();
                hub.note_progress();
                Ok(write_answer(&answer))
            }
            "merge" => {
                let (gid, _, write) = open(blob)?;
                // an origin relays to all nodes that it lists, and one that has left the group has no use for the write
                if self.check_member(&gid, &self.state.nid).is_ok() {
                    let hub = values::task::hub(self.wiring, &gid, Saved::default());
                    hub.with(|values| values.replica.merge(hub.now(), write))?;
                    self.wiring.hubs().touch();
                }
                Ok(String::new())
            }
            _ => {
                let (gid, from, InCluster { cluster, request }) = open(blob)?;
                self.wiring.check_cluster_name(cluster)?;
                Ok(write_answer(&self.compare(&gid, from, request)))
            }
        }
    }

    /// Answers a question of a comparison.
    fn compare(&self, gid: &Gid, from: Nid, request: ComparisonRequest) -> ComparisonReply {
        let ComparisonRequest { question, purpose, write } = request;
        let hubs = self.wiring.hubs();
        let phase = self.wiring.stage.phase();
        let is_ready = phase == Phase::Ready;
        let is_member = self.check_member(gid, &self.state.nid).is_ok();
        // a newcomer may read before this node has heard of it, and a former member may hand its values over
        let is_known = self.check_member(gid, &from).is_ok() || self.check_member(&Gid::all(), &from).is_ok();
        let stays = is_member
            && is_known
            && !self.wiring.stage.is_stopping()
            && !matches!(phase, Phase::Draining | Phase::Left);
        if !is_member
            && let Some(hub) = hubs.values.find(gid)
            && hub.with(|values| values.has_to_hand_over())
        {
            let answer = hub.with(|values| values.replica.answer(question));
            return ComparisonReply { answer, has_caught_up: false, stays, is_ready };
        }
        if !is_member || hubs.values.find(gid).is_none() {
            let answer = Replica::new(0, None).answer(question.clone());
            let has_caught_up = is_member && hubs.was_whole(gid) == Some(true);
            // a node that became ready alone catches up with its first company, so that later newcomers can rely on it
            let was_alone = is_ready && hubs.was_whole(gid).is_none() && !self.state.founded.borrow().contains(gid);
            let needs_no_hub = has_caught_up || purpose == Purpose::Compare && !was_alone;
            if !is_member || !answer.shows_difference() && needs_no_hub {
                return ComparisonReply { answer, has_caught_up, stays, is_ready };
            }
        }
        let hub = values::task::hub(self.wiring, gid, Saved::default());
        let reply = hub.with(|values| {
            let answer = match write {
                Some(write) => values.replica.confirm(write),
                None => values.replica.answer(question),
            };
            match purpose {
                _ if write.is_some_and(|write| answer.covers(&Seen::of(write))) => {}
                Purpose::HandOver => values.schedule.urges(from),
                _ if answer.shows_difference() => values.schedule.differs(from),
                _ => {}
            }
            // a replica that is empty because its members were silent must not tell a newcomer that there are no values
            let is_blank = values.replica.seen().0.is_empty();
            let has_caught_up = values.schedule.has_caught_up() && (values.schedule.is_sure() || !is_blank);
            ComparisonReply { answer, has_caught_up, stays, is_ready }
        });
        hub.work.notify_one();
        reply
    }

    fn check_member(&self, gid: &Gid, node: &Nid) -> Result<(), CallError> {
        if self.state.groups.borrow().entry(gid)?.members.contains(node) {
            Ok(())
        } else {
            Err(CallError::new(
                ErrorKind::UnknownGroup,
                format!("this node does not count {} as a member of {gid}", node.sid()),
            ))
        }
    }
}
