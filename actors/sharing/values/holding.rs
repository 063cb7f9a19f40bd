//! Makes sure that another member holds writes of this node: all of them when the node goes or is removed, or one whose writer asks for it.
//! That one also has to outlive the node's zone.
//!
//! ```text
//! this node                         a member that is not draining
//! Question::everything       ->     answers with all dots that it has seen, and pulls what it lacks from this node
//! again, until these cover the writes
//! ```
//!
//! The question for a single write names it, and the answer then has no other dot.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, DEFAULT_DEADLINE, ErrorKind},
    envelope::{self, InCluster},
    group::Group,
    identity::{Gid, Nid},
    path::Outcome,
    routing::DRAINING,
    values::{ComparisonReply, ComparisonRequest, MOST_VALUE_BYTES, Purpose, Question, Seen},
    zone::Distance,
};
use futures_util::future::join_all;

use crate::{
    outbound::requests::{MemberRequest, send},
    runtime::{
        backoff::Backoff,
        hedge::{HedgePolicy, first_success},
    },
    sharing::view::target,
    wiring::{caller::Caller, node_wiring::NodeWiring, outboxes::Target, peers::PeerTraffic},
};

/// How many members are asked at a time. A guess.
const MAX_CONCURRENT_CALLS: usize = 3;

/// The pause before a member is asked again. It doubles from the first to the second.
const PAUSE: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(100)];

/// Asks a question of a comparison. It takes no detour if `has_substitute` says that another member would do as well.
pub(super) async fn ask(
    wiring: &Arc<NodeWiring>,
    gid: &Gid,
    member: Nid,
    target: &Arc<Target>,
    request: &ComparisonRequest,
    is_first: bool,
    has_substitute: bool,
) -> Result<ComparisonReply, CallError> {
    let sealed = envelope::seal(gid, &wiring.me.key(), &InCluster { cluster: &wiring.settings.cluster_name, request });
    let target = target.clone();
    // the answer to the first question of a comparison is small
    let (answer_bytes, time_left) = if is_first {
        (0, wiring.traffic.paths.patience(Some(member)).long_timeout())
    } else {
        (MOST_VALUE_BYTES, DEFAULT_DEADLINE)
    };
    let request = MemberRequest { member, target, method: "compare", sealed, answer_bytes, time_left, follows: false };
    let text = if has_substitute { request.send_directly(wiring).await? } else { send(wiring, request, || {}).await? };
    envelope::read_answer(&text)
}

/// Which member has to hold writes.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Holder {
    Any,
    /// One of another zone, if there is one that is not draining.
    InAnotherZone,
}

/// Waits until another member that is not draining has these writes. Silent members are asked until the membership removes them.
///
/// # Errors
/// [`ErrorKind::Unreachable`] if no member is left that could take them.
pub(crate) async fn until_held(
    wiring: &Arc<NodeWiring>,
    gid: &Gid,
    writes: &Seen,
    holder: Holder,
) -> Result<(), CallError> {
    let caller = Caller::new(wiring.clone());
    let me = wiring.me.key();
    loop {
        let members = caller.members(gid).await?;
        let unheard = caller.unreachable().await;
        let others = Vec::from_iter(ring(&members, me).filter(|member| !unheard.contains(member)));
        let attempts = |asked: Vec<Nid>| {
            let asked = Vec::from_iter(asked.iter().filter_map(|member| members.by_nid(member).cloned()));
            asked
                .into_iter()
                .map(|member| confirm(wiring, gid, member.nid, target(&member.node, "compare", gid), writes))
        };
        let [far, unknown] = [Distance::Far, Distance::Unknown].map(|distance| match holder {
            Holder::Any => Vec::new(),
            Holder::InAnotherZone => staying_at(wiring, distance, &others),
        });
        let is_held = if !far.is_empty() {
            // one that cannot take them stays in the way until it leaves the view or drains
            first_success(wiring.time.clock, hedge(&wiring.traffic, &far), attempts(far)).await.is_ok()
        } else {
            // any of these may be the only member of another zone
            let outcomes = join_all(attempts(unknown)).await;
            !outcomes.contains(&Err(Failure::Silent))
                && (outcomes.contains(&Ok(()))
                    || match first_success(wiring.time.clock, hedge(&wiring.traffic, &others), attempts(others)).await {
                        Ok(()) => true,
                        Err(failures) if failures.contains(&Failure::Silent) => false,
                        Err(_) => {
                            return Err(CallError::new(
                                ErrorKind::Unreachable,
                                format!("no other member stays in {gid}"),
                            ));
                        }
                    })
        };
        if is_held {
            return Ok(());
        }
        wiring.time.clock.sleep(PAUSE[1]).await;
    }
}

/// Returns those of some members that are at a distance and not draining. There are none in a cluster without zones.
fn staying_at(wiring: &NodeWiring, distance: Distance, members: &[Nid]) -> Vec<Nid> {
    let Some(zones) = wiring.cluster.facts.zones() else { return Vec::new() };
    let me = wiring.me.key();
    members.iter().copied().filter(|member| zones.distance(&me, member) == distance && stays(wiring, member)).collect()
}

/// Returns whether a member is not known to be draining.
pub(crate) fn stays(wiring: &NodeWiring, member: &Nid) -> bool {
    wiring.cluster.facts.known().members.get(member).is_none_or(|facts| !facts.entries.contains_key(DRAINING))
}

/// Returns after what time a further member is asked, and how many at a time. The first one has to answer, pull, and answer again.
fn hedge(traffic: &PeerTraffic, members: &[Nid]) -> HedgePolicy {
    let patience = traffic.paths.patience(members.first().copied());
    HedgePolicy { pause: patience.stall() + 2 * patience.distance, at_once: MAX_CONCURRENT_CALLS }
}

/// Iterates over the other members, beginning with the next on the ring, which rumors reach first.
fn ring(members: &Group, me: Nid) -> impl Iterator<Item = Nid> {
    let after = move |member: &Nid| members.around(member).map(|[_, next]| next).filter(|next| *next != me);
    std::iter::successors(after(&me), after).take(members.len())
}

#[derive(PartialEq)]
enum Failure {
    Silent,
    /// The member is gone, is about to go, or takes no values.
    Unable,
}

async fn confirm(
    wiring: &Arc<NodeWiring>,
    gid: &Gid,
    member: Nid,
    target: Arc<Target>,
    writes: &Seen,
) -> Result<(), Failure> {
    let request =
        ComparisonRequest { question: Question::everything(), purpose: Purpose::HandOver, write: writes.single() };
    let mut backoff = Backoff::new(PAUSE[0], PAUSE[1]);
    loop {
        let is_first = true;
        let has_substitute = false;
        match ask(wiring, gid, member, &target, &request, is_first, has_substitute).await {
            Ok(reply) if reply.stays && reply.answer.covers(writes) => return Ok(()),
            Ok(reply) if reply.stays => wiring.time.clock.sleep(backoff.pause()).await,
            Err(why) if Outcome::of_error(&why).may_pass() => return Err(Failure::Silent),
            _ => return Err(Failure::Unable),
        }
    }
}
