//! Carries out the rounds of [`Joining`]: asks other nodes until this one is settled.
//!
//! The steps of joining go on beside this. Usually the first succeeds, and one question to the seed shows that it was settled by then.
//! The rounds begin again if the node loses that member, its sponsor, before it has caught up.

use std::{cell::RefCell, rc::Rc, time::Duration};

use actix::{Context, Handler, ResponseFuture};
use chinwag_protocol::{
    call::CallError,
    group::Member,
    identity::{Gid, NodeAddr},
    join::{Heard, Joining, Lead, Report, SAMPLE, SponsorCheck, SponsorVerdict, Stage},
    lifecycle::Phase,
    swim::Status,
};
use futures_util::{StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use rand::seq::{SliceRandom as _, index};
use tokio::{sync::oneshot, time::timeout_at};

use super::{
    actor::{ActorHandle, Membership},
    join_through::{Through, join_through_address, join_through_member},
    reaching::{at_address_or_name, question, question_within},
    state::{SharedMembership, Task, until},
};
use crate::{
    settings::Seed,
    wiring::{messages::ConfirmMembers, seeds::Listed, state::NodeState},
};

/// The most lookups and questions at a time. A guess: well below the files that a process may open.
const MAX_CONCURRENT_REQUESTS: usize = 128;

impl Membership {
    /// Asks other nodes until this one is settled or leaves. `has_joined` says that it has left after it had joined.
    pub(super) fn begin_settling(&self, has_joined: bool) {
        if !self.membership.borrow().joining.is_settled() {
            self.rounds(has_joined).spawn();
        }
    }

    fn rounds(&self, has_joined: bool) -> Rounds {
        Rounds {
            state: self.state.clone(),
            handle: self.handle.clone(),
            membership: self.membership.clone(),
            has_joined,
            asked: RefCell::default(),
        }
    }
}

impl Handler<ConfirmMembers> for Membership {
    type Result = ResponseFuture<Result<bool, CallError>>;

    fn handle(&mut self, _: ConfirmMembers, _: &mut Context<Membership>) -> Self::Result {
        let has_joined = false;
        let rounds = self.rounds(has_joined);
        let membership = self.membership.clone();
        Box::pin(async move {
            let began = rounds.state.now();
            let check = membership.borrow().joining.check_sponsor(began);
            let is_confirmed = match check {
                Some(check) => is_reliable(&rounds.state, &membership, check).await,
                None => !rounds.is_new(),
            };
            if is_confirmed {
                return Ok(true);
            }
            if rounds.tell(|joining, _| joining.lose_sponsor(began)) && !membership.borrow().ended {
                log::info!(target: "chinwag::membership", "this node asks its seeds again: it has lost the member that it joined through");
                rounds.spawn();
            }
            until(&membership, |membership| membership.joining.is_settled() || membership.ended).await;
            if membership.borrow().ended { Err(CallError::stopping("the node has ended")) } else { Ok(false) }
        })
    }
}

/// Asks the questions of a check, and returns whether it has passed.
async fn is_reliable(state: &NodeState, membership: &SharedMembership, mut check: SponsorCheck) -> bool {
    let is_removed = |node: NodeAddr| membership.borrow().swim.status(&node.key()) == Some(Status::Failed);
    loop {
        let answer = question(state, check.sponsor()).await;
        match check.hear(answer, is_removed) {
            SponsorVerdict::Reliable => return true,
            SponsorVerdict::Lost => return false,
            SponsorVerdict::DependsOn(next) => check = next,
        }
    }
}

/// What has come back in a round.
enum RoundResult {
    /// The nodes that the function of a seed has named.
    Nodes(Seed, Listed),
    Addresses(Seed, Result<Vec<NodeAddr>, CallError>),
    /// The answer at an address of a seed, or of a member, and the address that was used.
    Report((Seed, Lead), NodeAddr, Result<Report, CallError>),
}

/// The lookups and questions of one round.
#[derive(Default)]
struct RoundRequests {
    open: FuturesUnordered<LocalBoxFuture<'static, RoundResult>>,
    waiting: Vec<LocalBoxFuture<'static, RoundResult>>,
}

impl RoundRequests {
    fn add(&mut self, request: impl Future<Output = RoundResult> + 'static) {
        if self.open.len() < MAX_CONCURRENT_REQUESTS {
            self.open.push(Box::pin(request))
        } else {
            self.waiting.push(Box::pin(request))
        }
    }

    async fn next(&mut self) -> Option<RoundResult> {
        while self.open.len() < MAX_CONCURRENT_REQUESTS
            && let Some(request) = self.waiting.pop()
        {
            self.open.push(request);
        }
        self.open.next().await
    }
}

struct Rounds {
    state: Rc<NodeState>,
    handle: ActorHandle,
    membership: SharedMembership,
    has_joined: bool,
    /// The members that have answered in the last round, or have yet to.
    asked: RefCell<Vec<Member>>,
}

impl Rounds {
    /// Gives the machine an input.
    fn tell<T>(&self, input: impl FnOnce(&mut Joining, Duration) -> T) -> T {
        self.membership.borrow_mut().advance(|joining| input(joining, self.state.now()))
    }

    fn spawn(self) {
        let membership = self.membership.clone();
        membership.borrow_mut().tasks.rounds = Task::spawn(self.run());
    }

    async fn run(self) {
        let member = self.find_settled_member().await;
        let Rounds { state, handle, membership: shared, .. } = self;
        let mut membership = shared.borrow_mut();
        let Some(member) = member else { return membership.settle(&state) };
        membership.advance(|joining| joining.settle_through(state.now(), member));
        membership.tasks.rounds = None;
        let shared = shared.clone();
        membership.tasks.readiness = Task::spawn(async move {
            handle.caller.wiring().stage.until(|lifecycle| lifecycle.phase() == Phase::Ready).await;
            shared.borrow_mut().note_ready(&state);
        });
    }

    /// Asks in rounds. Returns the settled member through which the node has joined, or `None` if it has settled by itself.
    async fn find_settled_member(&self) -> Option<NodeAddr> {
        self.state.until_reachable().await;
        until(&self.membership, |membership| !membership.swim.is_reprobing() || self.state.has_company()).await;
        self.tell(Joining::begin);
        let patience = self.state.clock.after(self.state.paths.patience(None).long_timeout());
        // Without this wait, the node would join twice. One that remembers asks meanwhile, because its only round may take as long.
        let first_attempt = async || {
            let attempted = || until(&self.membership, |membership| membership.joining.has_attempted());
            // a seed that answers slowly is a sign of a busy machine, and questions to all members would add to its load
            if timeout_at(patience, attempted()).await.is_err() && self.is_new() && self.state.has_company() {
                attempted().await;
            }
        };
        if self.is_new() {
            first_attempt().await;
        }
        loop {
            if let Some(member) = self.settled_member_of_last_exchange().await {
                return Some(member);
            }
            let mut requests = self.begin_round();
            while let Some(found) = requests.next().await {
                let Some((lead, node)) = self.take(&mut requests, found) else { continue };
                first_attempt().await;
                if let Some(member) = self.settled_member_of_last_exchange().await {
                    return Some(member);
                }
                if self.join(&lead, &node).await {
                    return Some(node);
                }
            }
            let pause = self.end_round().await?;
            self.state.clock.sleep(pause).await;
        }
    }

    /// Returns the pause until the next round, or `None` if the node is settled.
    async fn end_round(&self) -> Option<Duration> {
        let member = self.membership.borrow().joining.member_to_call_back();
        if let Some(member) = member.filter(|_| !self.was_reached())
            && let Err(why) = join_through_member(&self.state, &self.handle, &member, Through::Member).await
        {
            self.tell(|joining, _| joining.note_failed_join(&member, &why));
        }
        let end = if self.was_reached() { Joining::end_round } else { Joining::end_round_unreached };
        let has_company = self.state.has_company();
        self.tell(|joining, now| end(joining, now, has_company))
    }

    fn was_reached(&self) -> bool {
        self.membership.borrow().swim.was_reached()
    }

    fn is_new(&self) -> bool {
        self.membership.borrow().joining.settling().stage() == Stage::New
    }

    /// Returns the member through which the node has joined, if that member was settled when the exchange began.
    async fn settled_member_of_last_exchange(&self) -> Option<NodeAddr> {
        let (node, began) = self.tell(|joining, _| joining.take_exchange())?;
        let since_then = self.state.now().saturating_sub(began);
        let answer = question(&self.state, &node).await;
        if answer.as_ref().is_ok_and(|report| !self.membership.borrow().joining.accepts_sponsor(report)) {
            return None;
        }
        Joining::was_settled(&answer, since_then).then_some(node)
    }

    fn begin_round(&self) -> RoundRequests {
        let state = &self.state;
        let mut requests = RoundRequests::default();
        self.tell(Joining::begin_round);
        for (place, seed) in state.seeds.given().iter().cloned().enumerate() {
            if !seed.is_function() {
                self.resolve(&mut requests, seed);
                continue;
            }
            self.tell(|joining, now| joining.follows(now, &Lead::Name(seed.to_string())));
            // The steps wait for a call that is under way, so it must go on while this task waits for the steps.
            let state = state.clone();
            let (tell, told) = oneshot::channel();
            crate::runtime::task::spawn(async move { drop(tell.send(state.seeds.nodes_of(place).await)) });
            let ended = |_| (Rc::default(), Some(CallError::stopping("the node has ended")));
            requests.add(async move { RoundResult::Nodes(seed, told.await.unwrap_or_else(ended)) });
        }
        let all = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
        let membership = self.membership.borrow();
        let is_fit = |member: &&Member| {
            member.nid != state.nid && membership.swim.status(&member.nid) != Some(Status::Unreachable)
        };
        let drawn = state.chance(|chance| index::sample(chance, all.len(), all.len().min(4 * SAMPLE)));
        let drawn = drawn.into_iter().filter_map(|place| Some(all.member(place)?.1));
        // further members in each round would each cost a link
        let asked_before = self.asked.take();
        let mut asked = Vec::<Member>::new();
        for member in asked_before.iter().filter_map(|member| all.by_nid(&member.nid)).chain(drawn).filter(is_fit) {
            if asked.len() < SAMPLE && !asked.contains(member) {
                asked.push(member.clone());
            }
        }
        let mut members = Vec::from_iter(asked.iter().map(|member| member.node.clone()));
        self.asked.replace(asked);
        members.extend(membership.joining.welcomed_by().into_iter().chain(membership.joining.refusers()).cloned());
        // A node that was left alone may have taken those for failed that have refused it, and those that have left may run again.
        if let Some(returning) = state.returning.as_ref().filter(|_| all.len() <= 1 && !self.has_joined)
            && membership.joining.settling().stage() == Stage::Returning
        {
            let departures = &returning.departures;
            members.extend(departures.last_failed().into_iter().chain(departures.left_lately().take(SAMPLE)).cloned());
        }
        drop(membership);
        let seeds = state.seeds.names();
        // a seed is asked as such, because joining through it merges clusters
        for member in members.into_iter().filter(|member| !seeds.contains(&Seed::from(member).to_string())) {
            self.ask(&mut requests, Seed::from(&member), Lead::Member(member.clone()), member);
        }
        requests
    }

    fn resolve(&self, requests: &mut RoundRequests, seed: Seed) {
        if self.tell(|joining, now| joining.follows(now, &Lead::Name(seed.to_string()))) {
            let state = self.state.clone();
            requests.add(async move {
                let found = seed.addresses(&*state.transport).await;
                RoundResult::Addresses(seed, found)
            });
        }
    }

    fn ask(&self, requests: &mut RoundRequests, seed: Seed, lead: Lead, node: NodeAddr) {
        if self.tell(|joining, now| joining.follows(now, &lead)) {
            if node.is_same_node(&self.state.me) {
                self.tell(|joining, now| joining.is_myself(now, &lead))
            } else {
                self.ask_after(requests, Duration::ZERO, (seed, lead), node)
            }
        }
    }

    fn ask_after(&self, requests: &mut RoundRequests, pause: Duration, asked: (Seed, Lead), node: NodeAddr) {
        let state = self.state.clone();
        let least = self.membership.borrow().joining.settling().least_wait();
        requests.add(async move {
            if !pause.is_zero() {
                state.clock.sleep(pause).await;
            }
            let (node, report) =
                at_address_or_name(&state, &asked.0, &node, async |node| question_within(&state, node, least).await)
                    .await;
            RoundResult::Report(asked, node, report)
        });
    }

    /// Takes what has come back. Returns the node if it is settled.
    fn take(&self, requests: &mut RoundRequests, found: RoundResult) -> Option<(Lead, NodeAddr)> {
        let state = &self.state;
        let looked_up = |seed: &Seed, found: Result<usize, &CallError>| {
            self.tell(|joining, now| joining.looked_up(now, &Lead::Name(seed.to_string()), found));
        };
        match found {
            RoundResult::Nodes(seed, (nodes, failure)) => {
                looked_up(&seed, failure.as_ref().map_or(Ok(nodes.len()), Err));
                let mut nodes = Vec::from_iter(nodes.iter().map(|(_, node)| node.clone()));
                if nodes.len() > SAMPLE {
                    // so that newcomers do not all join through the first
                    state.chance(|chance| nodes.shuffle(chance));
                }
                for node in nodes {
                    self.resolve(requests, node);
                }
            }
            RoundResult::Addresses(seed, addresses) => {
                looked_up(&seed, addresses.as_ref().map(Vec::len));
                for address in addresses.unwrap_or_default() {
                    self.ask(requests, seed.clone(), Lead::Address(address.clone(), seed.to_string()), address);
                }
            }
            RoundResult::Report(asked, node, report) => {
                self.asked.borrow_mut().retain(|member| report.is_ok() || !member.node.is_same_node(&node));
                let report = report.map(|mut report| {
                    // Its answer can show a wrong secret or name. To join through it would undo its farewell.
                    if self.has_left(&asked.1) {
                        report.stage = Stage::Left;
                    }
                    report
                });
                let me = (&state.me, state.settings.membership.cluster.as_str());
                let heard = self.tell(|joining, now| joining.hear(now, &asked.1, report, me));
                if let Some(member) = self.former_member(&asked.1) {
                    self.tell(|joining, now| joining.note_former_member(now, &asked.1, &member));
                }
                match heard {
                    Heard::Settled => return Some((asked.1, node)),
                    Heard::Myself(again) => {
                        state.transport.disconnect(&node);
                        if let Some(pause) = again {
                            self.ask_after(requests, pause, asked, node);
                        }
                    }
                    Heard::Seeds(seeds) => {
                        for seed in seeds.iter().flat_map(|seed| seed.parse()) {
                            self.resolve(requests, seed);
                        }
                    }
                }
            }
        }
        None
    }

    /// Returns whether a lead is a member that has left, and no seed.
    fn has_left(&self, lead: &Lead) -> bool {
        matches!(lead, Lead::Member(member) if self.membership.borrow().swim.status(&member.key()) == Some(Status::Left))
    }

    /// Returns the member that a lead stands for, if this node remembers one there. A seed can be a member by its address or its name.
    fn former_member(&self, lead: &Lead) -> Option<NodeAddr> {
        let membership = self.membership.borrow();
        let is_known = |node: &NodeAddr| {
            membership.swim.status(&node.key()).is_some()
                || membership.joining.refusers().any(|refuser| refuser.is_same_node(node))
        };
        match lead {
            Lead::Member(member) => Some(member.clone()),
            Lead::Address(address, name) => [address.clone()].into_iter().chain(name.parse().ok()).find(is_known),
            _ => None,
        }
    }

    /// Joins through a settled node. Returns whether this node has its members and their facts now.
    async fn join(&self, lead: &Lead, node: &NodeAddr) -> bool {
        let state = &self.state;
        let handle = &self.handle;
        let joined = match lead {
            _ if self.has_joined => join_through_member(state, handle, node, Through::Rejoin).await,
            Lead::Member(_) => join_through_member(state, handle, node, Through::Member).await,
            _ => join_through_address(state, handle, node, Through::Seed).await,
        };
        let is_done = self.tell(|joining, now| joining.admitted(now, (lead, node), joined.map(drop)));
        let membership = self.membership.borrow();
        membership.owned.standing.set_joined(membership.joining.steps().has_joined());
        is_done
    }
}
