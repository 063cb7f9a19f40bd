//! Joins a cluster through a seed.
//!
//! ```text
//! newcomer -- sync(hashes of its view, joining, the groups it was started in) --> seed
//! newcomer <-------------------------------------------------- ping ------------- seed   checks the newcomer's address
//!   seed: adds the newcomer as a member, and to those groups; gossip spreads the news of both
//! newcomer <-- a page of the seed's view ---------------------------------------- seed   and so on, until both views agree
//! newcomer -- facts --> seed, page by page: what the members say of themselves
//! newcomer -- listing --> seed, page by page: every group that lists the newcomer
//! ```
//!
//! Seeds are tried in turn, each at all addresses that its name resolves to. A seed that does not answer is logged. If none
//! answers, all are tried again after a pause, which doubles each time. A node that meanwhile becomes a member by other means
//! joins through any member, but continues to try its seeds, because the members that it knows may have joined through this
//! node itself. A group that the seed does not know is created there, so that the next newcomer finds the previous one. A
//! passive seed, such as a reference node, is asked for `all` and the groups by `groups.add`, and the node then joins
//! through an active member that the seed knows.
//!
//! A restarted node that remembers its members joins again through the first of them that answers. A restarted node that knows no
//! other is *welcomed* by the members that notice it. It joins through the first of them, and
//! asks the others for groups that list it and that it does not know yet.

use std::{net::IpAddr, rc::Rc, sync::atomic::Ordering, time::Duration};

use chinwag_protocol::{
    call::CallError,
    host,
    identity::{Gid, NodeAddr},
    value::Value,
};
use rand::RngExt as _;

use super::{
    actor::{ActorHandle, Membership},
    join_through::{ListingReason, MAX_CANDIDATES, Through, fetch_groups, join_through_address, join_through_member},
    state::{SharedMembership, Task},
    wire,
};
use crate::{
    settings::Seed,
    wiring::state::{NodeState, Returning},
};

/// The pause after the first round in which no seed answered. It doubles after each further round. A guess.
const MIN_PAUSE: Duration = Duration::from_millis(250);

/// The longest pause, so that a node that was started before its seed finds the seed soon after it starts.
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// How many rounds a node waits for silent seeds before it accepts members of any cluster. A guess: about thirty
/// seconds. With 40% of all requests lost, one join in 1,500 fails that often.
const MAX_SEED_ROUNDS: u32 = 8;

/// How often a node that still tries its seeds asks the members that welcome it. A guess.
const WELCOMING_MEMBERS_INTERVAL: Duration = Duration::from_secs(1);

/// The most members that wait to be asked for groups. A guess; each page of a listing names many groups.
const MAX_WELCOMING_MEMBERS: usize = 64;

/// Joins the cluster, or retries until it has joined.
async fn join(state: Rc<NodeState>, handle: ActorHandle, membership: SharedMembership) {
    let settings = &state.settings.membership;
    let is_in = |gid: &Gid| state.groups.borrow().get(gid).is_ok_and(|members| members.contains(&state.nid));
    // A node that remembers a group has its members, too.
    for gid in settings.groups.iter().filter(|gid| !(state.returning.is_some() && is_in(gid))) {
        // The node is alone in the group until a seed names other members.
        if let Err(why) = handle.put_group(gid, &state.me).await {
            log::error!(target: "chinwag::membership", cause:% = why; "this node cannot create the group {gid}: {why}");
        }
    }
    if settings.seeds.is_empty() {
        return join_again(&state, &handle, &membership).await;
    }
    // A seed connects to the newcomer before it answers.
    state.until_reachable().await;
    let (mut backoff, mut rounds, mut is_member) = (Backoff::default(), 0, false);
    loop {
        let (mut own, mut silent) = (0, 0);
        // A node that has other members works without its seeds, so nobody has to act on their failure.
        let level = if is_member { log::Level::Debug } else { log::Level::Warn };
        for (number, seed) in settings.seeds.iter().enumerate() {
            match join_through_seed(&state, &handle, seed).await {
                Ok(members) => {
                    membership.borrow_mut().welcomed = true;
                    membership.borrow_mut().swim.expect_to_join(false);
                    state.joined.store(true, Ordering::Release);
                    log::info!(
                        target: "chinwag::membership", peer:% = seed;
                        "joined {members} other nodes through {seed}"
                    );
                    return ask_welcoming_members(&state, &handle, &membership).await;
                }
                Err(SeedError::IsSelf) => own += 1,
                Err(SeedError::Failed(why)) => {
                    silent += usize::from(!why.is_refusal());
                    let next = settings.seeds.get(number + 1);
                    let next = next.map_or_else(String::new, |next| format!("; trying {next}"));
                    log::log!(
                        target: "chinwag::membership", level, peer:% = seed, cause:% = why;
                        "cannot join through {seed}: {why}{next}"
                    );
                }
            }
        }
        // A silent seed may answer the next attempt. If no process listens at the seeds' addresses, there is no cluster to
        // join, and the node accepts members of any cluster from now on.
        rounds += 1;
        let waits_for_seeds = silent > 0 && rounds < MAX_SEED_ROUNDS;
        if !waits_for_seeds {
            membership.borrow_mut().swim.expect_to_join(false);
        }
        let is_alone = own == settings.seeds.len();
        if is_alone {
            if !state.joined.swap(true, Ordering::AcqRel) {
                log::info!(target: "chinwag::membership", "every seed is this node itself: it waits for other nodes to join");
            }
            // A name can lead to other nodes later. Nodes that each found only themselves would otherwise stay apart.
            if settings.seeds.iter().all(|seed| host::canonical(seed.host()).parse::<IpAddr>().is_ok()) {
                return;
            }
        }
        let level = if is_alone { log::Level::Debug } else { level };
        let wait = backoff.next(&state);
        let again = wait.as_millis();
        log::log!(target: "chinwag::membership", level, "no seed answered; all are tried again in {again} ms");
        wait_for_next_round(&state, &handle, &membership, wait).await;
        // A node that became a member by other means can learn from any member what a seed would tell it. It continues to try
        // its seeds, because all members that it knows may have joined through this node itself.
        if !is_member
            && !waits_for_seeds
            && let Some(member) = join_through_any_member(&state, &handle, ListingReason::Join).await
        {
            is_member = true;
            membership.borrow_mut().welcomed = true;
            state.joined.store(true, Ordering::Release);
            log::info!(
                target: "chinwag::membership", peer:% = member;
                "no seed answered; joined through the member {member}; the seeds are tried again"
            );
        }
    }
}

/// Joins again through the members that this node knew before it was restarted. They are asked in turn until one answers. If all
/// were restarted, some of them may not know this node, so it does not give up.
async fn join_again(state: &NodeState, handle: &ActorHandle, membership: &SharedMembership) {
    let Some(Returning { members, .. }) = state.returning.as_ref().filter(|returning| !returning.members.is_empty())
    else {
        return;
    };
    state.until_reachable().await;
    let (mut backoff, mut has_warned) = (Backoff::default(), false);
    for (round, candidates) in members.chunks(MAX_CANDIDATES).cycle().enumerate() {
        let mut strangers = 0;
        for member in candidates {
            match join_through_member(state, handle, member, Through::Member(ListingReason::Join)).await {
                Ok(others) => {
                    membership.borrow_mut().welcomed = true;
                    log::info!(
                        target: "chinwag::membership", peer:% = member;
                        "joined {others} other nodes again through {member}"
                    );
                    return ask_welcoming_members(state, handle, membership).await;
                }
                Err(why) => {
                    strangers += usize::from(wire::is_named(&why, wire::STRANGER));
                    log::debug!(
                        target: "chinwag::membership", peer:% = member, cause:% = why;
                        "cannot join again through {member}: {why}"
                    );
                }
            }
        }
        if strangers == candidates.len() {
            if !std::mem::replace(&mut has_warned, true) {
                log::warn!(
                    target: "chinwag::membership",
                    "the former members that answer belong to another cluster now; start this node with --join to merge with it"
                );
            }
        } else if round == 0 {
            log::info!(target: "chinwag::membership", "no former member answers yet; this node asks them again and again");
        }
        let wait = backoff.next(state);
        wait_for_next_round(state, handle, membership, wait).await;
    }
}

/// Waits. Meanwhile asks the members that welcome this node for groups, if it has already joined through another member.
async fn wait_for_next_round(state: &NodeState, handle: &ActorHandle, membership: &SharedMembership, wait: Duration) {
    let end = state.now() + wait;
    while state.now() < end {
        if membership.borrow().welcomed {
            ask_each_welcoming_member(state, handle, membership).await;
        }
        state.clock.sleep(end.saturating_sub(state.now()).min(WELCOMING_MEMBERS_INTERVAL)).await;
    }
}

/// The pauses between attempts.
struct Backoff(Duration);

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff(MIN_PAUSE)
    }
}

impl Backoff {
    /// Returns the next pause. The pauses double, and are randomized so that nodes do not retry in step.
    fn next(&mut self, state: &NodeState) -> Duration {
        let pause = self.0.mul_f64(state.chance(|chance| chance.random_range(0.75..1.25)));
        self.0 = (self.0 * 2).min(MAX_PAUSE);
        pause
    }
}

/// Joins through one of the members that this node knows. Returns that member.
async fn join_through_any_member(state: &NodeState, handle: &ActorHandle, reason: ListingReason) -> Option<NodeAddr> {
    let members = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
    let members = members.iter().map(|(_, member)| &member.node).filter(|member| !member.is_same_node(&state.me));
    for member in members.take(MAX_CANDIDATES) {
        if join_through_member(state, handle, member, Through::Member(reason)).await.is_ok() {
            return Some(member.clone());
        }
    }
    None
}

/// Asks the welcoming members for the groups that list this node and that it does not know, until each has answered or is gone.
async fn ask_welcoming_members(state: &NodeState, handle: &ActorHandle, membership: &SharedMembership) {
    let mut backoff = Backoff::default();
    while ask_each_welcoming_member(state, handle, membership).await {
        state.clock.sleep(backoff.next(state)).await;
    }
}

/// Asks each of them once. Returns whether some have to be asked again.
async fn ask_each_welcoming_member(state: &NodeState, handle: &ActorHandle, membership: &SharedMembership) -> bool {
    let members = membership.borrow().welcoming_members.clone();
    for member in members.into_iter().rev() {
        if let Err(why) = fetch_groups(state, handle, &member, ListingReason::Welcome).await {
            log::debug!(
                target: "chinwag::membership", peer:% = member, cause:% = why;
                "{member} welcomed this node, but listed no groups: {why}"
            );
            // A member welcomes a node only once. One that is silent may be cut off, and is asked for as long as it is remembered.
            if !why.kind.is_answer() && !why.is_refusal() && membership.borrow().swim.status(&member.key()).is_some() {
                continue;
            }
        }
        membership.borrow_mut().welcoming_members.retain(|other| *other != member);
    }
    !membership.borrow().welcoming_members.is_empty()
}

/// Joins through the member that welcomed this node, or through another known member. Returns whether the first member still
/// has to be asked for the groups that it knows.
async fn join_through_welcoming_member(state: &NodeState, handle: &ActorHandle, member: &NodeAddr) -> bool {
    let mut backoff = Backoff::default();
    loop {
        match join_through_member(state, handle, member, Through::Member(ListingReason::Welcome)).await {
            Ok(others) => {
                log::info!(
                    target: "chinwag::membership", peer:% = member;
                    "joined {others} other nodes through {member}, which welcomed this node"
                );
                return false;
            }
            Err(why) => {
                log::debug!(
                    target: "chinwag::membership", peer:% = member, cause:% = why;
                    "{member} welcomed this node, but joining failed: {why}"
                )
            }
        }
        state.clock.sleep(backoff.next(state)).await;
        if let Some(other) = join_through_any_member(state, handle, ListingReason::Welcome).await {
            log::info!(
                target: "chinwag::membership", peer:% = other;
                "{member} welcomed this node, which joined through {other}"
            );
            return !other.is_same_node(member);
        }
    }
}

/// Why joining through a seed failed.
enum SeedError {
    /// The seed is this node.
    IsSelf,
    Failed(CallError),
}

impl Membership {
    /// Joins the cluster, in a task of its own.
    pub(super) fn begin_joining(&self) {
        let task = crate::runtime::task::spawn(join(self.state.clone(), self.handle.clone(), self.membership.clone()));
        self.membership.borrow_mut().joining = Some(Task(task.abort_handle()));
    }

    /// Handles a welcome: the member `by` has noticed that this node was restarted, and knows groups that list it. `groups`
    /// names some of them. Other members that welcome this node may know other groups.
    pub(super) fn welcomed(&self, by: NodeAddr, groups: &[Gid]) {
        let mut membership = self.membership.borrow_mut();
        let lacks_groups = groups.iter().any(|gid| self.state.groups.borrow().entry(gid).is_err());
        let is_joining = membership.joining.as_ref().is_some_and(|task| !task.0.is_finished());
        // A node that joins through a seed gets the groups from the seed.
        let first = !std::mem::replace(&mut membership.welcomed, true) && !is_joining;
        if lacks_groups
            && !first
            && membership.welcoming_members.len() < MAX_WELCOMING_MEMBERS
            && !membership.welcoming_members.contains(&by)
        {
            membership.welcoming_members.push(by.clone());
        }
        if is_joining || !(first || lacks_groups) {
            return;
        }
        let (state, handle, shared) = (self.state.clone(), self.handle.clone(), Rc::downgrade(&self.membership));
        let task = crate::runtime::task::spawn(async move {
            let ask_again = first && join_through_welcoming_member(&state, &handle, &by).await;
            if let Some(membership) = shared.upgrade() {
                if ask_again {
                    membership.borrow_mut().welcoming_members.push(by);
                }
                ask_welcoming_members(&state, &handle, &membership).await;
            }
        });
        membership.joining = Some(Task(task.abort_handle()));
    }
}

/// Joins through a seed, at the first of its addresses that answers. Returns the number of other known nodes.
async fn join_through_seed(state: &NodeState, handle: &ActorHandle, seed: &Seed) -> Result<usize, SeedError> {
    let addresses = state.transport.resolve(seed.host(), seed.port()).await.map_err(SeedError::Failed)?;
    let mut outcome = Err(SeedError::IsSelf);
    for address in addresses.iter().filter(|address| !address.is_same_node(&state.me)) {
        let address = address.clone().with_prefix(seed.prefix());
        match join_through_address(state, handle, &address).await {
            // the node states a name, and this is one of its addresses
            Err(why) if is_own_answer(state, &why) => {}
            Err(why) => outcome = Err(SeedError::Failed(why)),
            joined => return joined.map_err(SeedError::Failed),
        }
    }
    outcome
}

/// Whether this node has refused its own request to join.
fn is_own_answer(state: &NodeState, why: &CallError) -> bool {
    why.cause.get("life").and_then(Value::as_f64) == Some(state.incarnation as f64)
}
