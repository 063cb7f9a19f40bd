//! Asks other nodes until this one is settled. [`Settling`](chinwag_protocol::join::Settling) decides.
//!
//! Joining goes on beside this. Usually it succeeds at once, and one question to the seed shows that the seed was settled by then.

use std::{collections::BTreeSet, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    identity::{Gid, NodeAddr},
    join::{Finding, MAX_CANDIDATES, Outcome, Reason, Report, Stage, Step},
    swim::Status,
};
use futures_util::{FutureExt as _, StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use rand::seq::IteratorRandom as _;
use tokio::time::timeout_at;

use super::{
    actor::{ActorHandle, Membership},
    join_through::{SEED_TIMEOUT, Through, join_through_address, join_through_member},
    state::{SharedMembership, Task, until},
    wire,
};
use crate::{settings::Seed, wiring::state::NodeState};

/// The most seeds of other nodes that are asked in a round. A guess: nodes of one cluster have mostly the same seeds.
const MAX_LEADS: usize = 64;

impl Membership {
    /// Asks other nodes until this one is settled or leaves. `has_joined` says that it has left after it had joined.
    pub(super) fn begin_settling(&self, has_joined: bool) {
        if self.membership.borrow().settling.stage() != Stage::Settled {
            let (state, handle, membership) = (self.state.clone(), self.handle.clone(), self.membership.clone());
            let asking = crate::runtime::task::spawn(Asking { state, handle, membership, has_joined }.run());
            self.membership.borrow_mut().asking = Some(Task(asking.abort_handle()));
        }
    }
}

/// What has come back in a round.
enum Found {
    /// The nodes that the function of a seed has named.
    Nodes(Seed, Result<Vec<Seed>, CallError>),
    Addresses(Seed, Result<Vec<NodeAddr>, CallError>),
    Report(NodeAddr, Through, Result<Report, CallError>),
}

/// The questions of one round.
#[derive(Default)]
struct Round {
    open: FuturesUnordered<LocalBoxFuture<'static, Found>>,
    seeds: BTreeSet<String>,
    asked: BTreeSet<String>,
    /// The greatest finding, and what the operator is told of it.
    greatest: Option<(Finding, String)>,
}

impl Round {
    fn note(&mut self, finding: Finding, text: String) {
        if self.greatest.as_ref().is_none_or(|(greatest, _)| finding > *greatest) {
            self.greatest = Some((finding, text));
        }
    }
}

struct Asking {
    state: Rc<NodeState>,
    handle: ActorHandle,
    membership: SharedMembership,
    has_joined: bool,
}

impl Asking {
    async fn run(self) {
        self.state.until_reachable().await;
        self.membership.borrow_mut().settling.begin(self.state.now());
        let patience = self.state.clock.after(SEED_TIMEOUT);
        // Without this wait, the node would join twice. One that remembers asks meanwhile, because its only round may take as long.
        let first_attempt = async || {
            let attempted = || until(&self.membership, |membership| membership.has_attempted);
            let is_answered = || self.state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.len() > 1);
            // a seed that answers slowly is a sign of a busy machine, and questions to all members would add to its load
            if timeout_at(patience, attempted()).await.is_err() && self.is_new() && is_answered() {
                attempted().await;
            }
        };
        if self.is_new() {
            first_attempt().await;
        }
        'rounds: while !self.has_joined_through_settled().await {
            let (began, mut round) = (self.state.now(), self.begin_round());
            while let Some(found) = round.open.next().await {
                let Some((node, through)) = self.take(&mut round, found) else { continue };
                first_attempt().await;
                if self.has_joined_through_settled().await || self.join(&mut round, &node, through).await {
                    break 'rounds;
                }
            }
            let (finding, text) = round.greatest.unwrap_or((Finding::Own, String::new()));
            let pause = self.membership.borrow_mut().settling.end_round(self.state.now(), began, finding);
            let Some(pause) = pause else { break };
            self.membership.borrow_mut().advance(|membership| membership.waits_for = Some(text));
            self.state.clock.sleep(pause).await;
        }
        self.membership.borrow_mut().settle(self.state.now());
    }

    fn is_new(&self) -> bool {
        self.membership.borrow().settling.stage() == Stage::New
    }

    fn question(&self, node: &NodeAddr) -> LocalBoxFuture<'static, Result<Report, CallError>> {
        let reply = self.state.call(node, Call::new(Gid::local(), "gossip", wire::SETTLED, Vec::new()), SEED_TIMEOUT);
        Box::pin(async move { Ok(reply.await?.into_value().deserialize()?) })
    }

    /// Whether the node has joined through a member that was settled when the exchange began.
    async fn has_joined_through_settled(&self) -> bool {
        let Some((node, began)) = self.membership.borrow_mut().joined_through.take() else { return false };
        let since_then = self.state.now().saturating_sub(began);
        match self.question(&node).await {
            Ok(report) => report.stage == Stage::Settled && Duration::from_micros(report.micros) >= since_then,
            Err(why) => why.lacks_method(),
        }
    }

    fn begin_round(&self) -> Round {
        let (state, membership, mut round) = (&self.state, self.membership.borrow(), Round::default());
        for (place, seed) in state.settings.membership.seeds.iter().cloned().enumerate() {
            if seed.is_function() {
                let state = state.clone();
                round.open.push(Box::pin(async move { Found::Nodes(seed, state.seeds.nodes_of(place).await) }));
            } else {
                self.resolve(&mut round, seed);
            }
        }
        let all = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
        let members = all.iter().map(|(_, member)| member).filter(|member| {
            member.nid != state.nid && membership.swim.status(&member.nid) != Some(Status::Unreachable)
        });
        let members = state.chance(|chance| members.map(|member| &member.node).sample(chance, 2 * MAX_CANDIDATES));
        let seeds = state.seeds.names();
        for member in members.into_iter().chain(&membership.welcomed_by) {
            // a seed is asked as such, because joining through it merges clusters
            if !seeds.contains(&Seed::from(member).to_string()) {
                self.ask(&mut round, member.clone(), Through::Member(Reason::Join));
            }
        }
        round
    }

    fn resolve(&self, round: &mut Round, seed: Seed) {
        if round.seeds.insert(seed.to_string()) {
            let resolving = self.state.transport.resolve(seed.host(), seed.port());
            round.open.push(resolving.map(|addresses| Found::Addresses(seed, addresses)).boxed_local());
        }
    }

    fn ask(&self, round: &mut Round, node: NodeAddr, through: Through) {
        if !node.is_same_node(&self.state.me) && round.asked.insert(node.to_string()) {
            round.open.push(self.question(&node).map(move |report| Found::Report(node, through, report)).boxed_local());
        }
    }

    /// Takes what has come back. Returns the node if it is settled.
    fn take(&self, round: &mut Round, found: Found) -> Option<(NodeAddr, Through)> {
        let (node, through, report) = match found {
            Found::Nodes(seed, nodes) => {
                match nodes {
                    Ok(nodes) if nodes.is_empty() => {
                        round.note(Finding::Nobody, format!("the seed {seed}, which names no node"))
                    }
                    Ok(nodes) => nodes.into_iter().for_each(|node| self.resolve(round, node)),
                    Err(why) => round.note(Finding::Silent, format!("the seed {seed}: {why}")),
                }
                return None;
            }
            Found::Addresses(seed, Err(why)) if why.kind != ErrorKind::Unreachable => {
                round.note(Finding::Silent, format!("the seed {seed}: {why}"));
                return None;
            }
            Found::Addresses(seed, addresses) => {
                let addresses = addresses.unwrap_or_default();
                if addresses.is_empty() {
                    round.note(Finding::Nobody, format!("the seed {seed}, which has no address"));
                }
                for address in addresses {
                    self.ask(round, address.with_prefix(seed.prefix()), Through::Seed);
                }
                return None;
            }
            Found::Report(node, through, report) => (node, through, report),
        };
        let settings = &self.state.settings.membership;
        let (finding, how) = match report {
            Err(why) if why.lacks_method() => return Some((node, through)),
            Err(why) if why.is_refusal() => (Finding::Nobody, "which refuses the connection".to_owned()),
            Err(why) => (Finding::Silent, format!("which does not answer: {why}")),
            Ok(Report { name, .. }) if name != settings.cluster => {
                (Finding::Silent, format!("which is in the cluster {name:?}"))
            }
            Ok(Report { stage: Stage::Settled, .. }) => return Some((node, through)),
            Ok(report) if report.from.parse().is_ok_and(|from: NodeAddr| from.is_same_node(&self.state.me)) => {
                return None;
            }
            Ok(Report { stage, seeds, .. }) => {
                let room = (settings.seeds.len() + MAX_LEADS).saturating_sub(round.seeds.len());
                // A member may have been restarted with the seeds of another cluster.
                if self.is_new() && matches!(through, Through::Seed) {
                    seeds.iter().take(room).flat_map(|seed| seed.parse()).for_each(|seed| self.resolve(round, seed));
                }
                match stage {
                    Stage::New => (Finding::New, "which is new, too".to_owned()),
                    Stage::Left => (Finding::Nobody, "which has left".to_owned()),
                    _ => (Finding::Silent, "which is still looking for its former members".to_owned()),
                }
            }
        };
        round.note(finding, format!("{}, {how}", named(&node, through)));
        None
    }

    /// Joins through a settled node. Returns whether this node has its members and their facts now.
    async fn join(&self, round: &mut Round, node: &NodeAddr, through: Through) -> bool {
        let (state, handle) = (&self.state, &self.handle);
        let joined = match through {
            _ if self.has_joined => join_through_member(state, handle, node, Through::Rejoin).await,
            Through::Seed => join_through_address(state, handle, node, through).await,
            _ => join_through_member(state, handle, node, through).await,
        };
        let mut membership = self.membership.borrow_mut();
        let (finding, why) = match joined {
            Ok(_) => {
                if membership.join.tries_seeds() {
                    membership.join.report(&Step::Member(node.clone(), Reason::Join), Outcome::Answered);
                    membership.owned.standing.set_joined(true);
                }
                if membership.joined_through.take().is_some_and(|(through, _)| through.is_same_node(node)) {
                    return true;
                }
                (Finding::Silent, "it has not told what the members offer".to_owned())
            }
            // a passive member holds nothing
            Err(why) if why.lacks_method() || why.is_refusal() => (Finding::Nobody, why.to_string()),
            Err(why) if wire::is_clock_ahead(&why) => (Finding::Refused, why.to_string()),
            Err(why) => (Finding::Silent, why.to_string()),
        };
        round.note(finding, format!("{}, through which it cannot join: {why}", named(node, through)));
        false
    }
}

fn named(node: &NodeAddr, through: Through) -> String {
    format!("the {} {node}", if matches!(through, Through::Seed) { "seed" } else { "member" })
}
