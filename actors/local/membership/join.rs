//! Joins a cluster through a seed.
//!
//! ```text
//! newcomer -- sync(hashes of its view, joining, the groups it was started in) --> seed
//! newcomer <-------------------------------------------------- ping ------------- seed   checks the newcomer's address
//!   seed: adds the newcomer as a member, and to those groups; gossip spreads the news of both
//! newcomer <-- a page of the seed's view ---------------------------------------- seed   and so on, until both views agree
//! newcomer -- facts --> seed, page by page: what the members say of themselves
//! newcomer -- rosters --> seed, page by page; and to the peers that may know more of its groups
//! newcomer -- rosters --> seed, if that is outside one of those groups: it is to hold them
//! ```
//!
//! [`chinwag_protocol::join`] decides whom the node asks, and when. A seed is tried at all addresses that its name resolves to. A
//! passive seed, such as a reference node, is asked for `all` and the groups by `groups.add`, and the node then joins through an active
//! member that the seed knows.
//!
//! A seed also names the members that have recently left or failed, because gossip may still tell the newcomer that they are alive. A
//! restarted node that knows nobody is *welcomed*: the members that hear of its new life say so in their probes, and it joins through the
//! first of them.

use std::{rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, NodeAddr},
    join::{Failure, Joining, Lead, Outcome, Reason, Step},
    peer::MAX_LISTED_GROUPS,
    roster::Purpose,
    value::Value,
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};

use super::{
    actor::{ActorHandle, Membership},
    join_through::{Through, join_through_address, join_through_member},
    reaching::{at_address_or_name, sample, unsampled},
    rosters::fetch_rosters,
    state::{SharedMembership, Task, pause},
    wire,
};
use crate::{
    request::{Response, value},
    settings::Seed,
    wiring::state::NodeState,
};

/// For how long a round goes on past its sample of a long list. A guess.
const MAX_SEARCH_TIME: Duration = Duration::from_secs(5);

impl Membership {
    /// Joins the cluster, once the groups that the node starts in are `created`.
    pub(super) fn begin_joining(&self, created: impl Future<Output = Result<(), CallError>> + 'static) {
        let driver = self.join_driver();
        self.spawn_joining(async move {
            // This fails if the node has ended.
            let _ = created.await;
            driver.run().await;
        });
        let has_joined = false;
        self.begin_settling(has_joined);
        self.watch_seeds();
    }

    /// Continues where joining was when the node left.
    pub(super) fn resume_joining(&self) {
        let has_joined = self.membership.borrow().joining.steps().has_joined();
        self.membership.borrow().owned.standing.set_joined(has_joined);
        self.spawn_joining(self.join_driver().run());
        self.begin_settling(has_joined);
        self.watch_seeds();
    }

    /// Runs `join(node)`.
    pub(super) fn join_once(&self, node: &Value) -> Result<Response, CallError> {
        let seed = NodeAddr::from_value(node).map_err(|why| CallError::argument("membership.join", 1, "node", why))?;
        if self.membership.borrow().swim.has_left() {
            return Err(CallError::other("this node has left its cluster; call membership.rejoin first"));
        }
        let state = self.state.clone();
        let handle = self.handle.clone();
        Ok(Response::Later(Box::pin(async move {
            join_through_member(&state, &handle, &seed, Through::SeedAgain).await?;
            value(Value::Null)
        })))
    }

    /// Handles a welcome: the member `by` has noticed that this node was restarted, and knows groups that list it. `groups`
    /// names some of them.
    pub(super) fn welcomed(&self, by: NodeAddr, groups: &[Gid]) {
        // a view without this node may only be the one that a seed holds for its newcomers
        let lacks_groups = groups.len() >= MAX_LISTED_GROUPS
            || groups.iter().any(|gid| !self.state.groups.borrow().lists(gid, &self.state.nid));
        let mut membership = self.membership.borrow_mut();
        if membership.swim.has_left() {
            return;
        }
        membership.joining.welcome(by, lacks_groups);
        if membership.joining.steps().is_active()
            && membership.tasks.steps.as_ref().is_none_or(|task| task.0.is_finished())
        {
            drop(membership);
            self.spawn_joining(self.join_driver().run());
        }
    }

    fn join_driver(&self) -> JoinDriver {
        let state = self.state.clone();
        let handle = self.handle.clone();
        let membership = self.membership.clone();
        JoinDriver { state, handle, membership, last_failure: None }
    }

    fn spawn_joining(&self, joining: impl Future<Output = ()> + 'static) {
        self.membership.borrow_mut().tasks.steps = Task::spawn(joining);
    }
}

/// Carries out the steps of [`chinwag_protocol::join`].
struct JoinDriver {
    state: Rc<NodeState>,
    handle: ActorHandle,
    membership: SharedMembership,
    /// How the last round has failed, so that the log says it once.
    last_failure: Option<Failure>,
}

impl JoinDriver {
    async fn run(mut self) {
        if self.membership.borrow().joining.steps().is_active() {
            // A seed connects to the newcomer before it answers.
            self.state.until_reachable().await;
        }
        loop {
            let step = self.next();
            let outcome = match &step {
                Step::Seed(number) => self.try_seed(*number).await,
                Step::Member(member, reason) => self.try_member(member, *reason).await,
                Step::Groups(member) => self.ask_for_groups(member).await,
                Step::Failed { failure, pause: time } => {
                    self.log_failure(*failure, *time);
                    continue;
                }
                Step::Wait(time) => {
                    pause(&self.state, &self.membership, *time).await;
                    continue;
                }
                Step::Done => return,
            };
            self.membership.borrow_mut().joining.report(&step, outcome);
        }
    }

    /// Returns the next step, and passes on what the last one has changed.
    fn next(&self) -> Step<NodeAddr> {
        let state = &self.state;
        let mut membership = self.membership.borrow_mut();
        let all = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
        let members = all.iter().filter(|(_, member)| member.nid != state.nid).map(|(_, member)| member.node.clone());
        let step = state.chance(|chance| membership.advance(|joining| joining.next(state.now(), members, chance)));
        membership.owned.standing.set_joined(membership.joining.steps().has_joined());
        if !membership.joining.steps().waits_for_seeds() && membership.swim.expects_to_join() {
            membership.swim.expect_to_join(false);
        }
        step
    }

    /// The level at which a seed's failure is logged. A node that has other members works without its seeds.
    fn level(&self) -> log::Level {
        if self.membership.borrow().joining.steps().has_joined() { log::Level::Debug } else { log::Level::Warn }
    }

    async fn try_seed(&self, number: usize) -> Outcome {
        let seeds = self.state.seeds.given();
        let Some(seed) = seeds.get(number) else { return Outcome::Gone };
        match self.join_through_seed(number).await {
            Ok(members) => {
                log::info!(target: "chinwag::membership", peer:% = seed; "joined {members} other nodes through {seed}");
                Outcome::Answered
            }
            Err(SeedError::IsSelf) => Outcome::IsSelf,
            Err(SeedError::Failed(why)) => {
                let next = seeds.get(number + 1).map_or_else(String::new, |next| format!("; trying {next}"));
                log::log!(target: "chinwag::membership", self.level(), peer:% = seed, cause:% = why; "cannot join through {seed}: {why}{next}");
                if why.is_refusal() { Outcome::Gone } else { Outcome::Silent }
            }
        }
    }

    /// Joins through the seed at this place of the settings, at the first of its addresses that answers. Returns the number of other known
    /// nodes.
    async fn join_through_seed(&self, place: usize) -> Result<usize, SeedError> {
        let state = &*self.state;
        let began = state.now();
        let (sampled, listed) = sample(state, &self.membership, place).await;
        let mut others = Vec::new();
        let failure = match listed {
            Err(why) => SeedError::Failed(why),
            Ok(0) => SeedError::Failed(CallError::refused("it names no node")),
            Ok(all) if all > sampled.len() => {
                others = unsampled(state, &self.membership, place, &sampled).await;
                SeedError::Failed(CallError::other(format!("none of {} of its {all} nodes answers", sampled.len())))
            }
            Ok(_) => SeedError::IsSelf,
        };
        let mut outcome = self.join_through_any(&sampled, failure).await;
        for seed in others.into_iter().take_while(|_| state.now() < began + MAX_SEARCH_TIME) {
            let Err(failure) = outcome else { break };
            outcome = self.join_through_any(&[seed], failure).await;
        }
        outcome
    }

    /// Joins through the first of these seeds that answers. `failure` is the error unless they give a graver one.
    async fn join_through_any(&self, seeds: &[Seed], failure: SeedError) -> Result<usize, SeedError> {
        let state = &*self.state;
        let membership = &self.membership;
        let mut outcome = Err(failure);
        // one address that is silent makes the whole seed so
        let mut fail = |why: CallError| {
            if !matches!(&outcome, Err(SeedError::Failed(earlier)) if !earlier.is_refusal()) {
                outcome = Err(SeedError::Failed(why));
            }
        };
        let mut lookups: FuturesUnordered<_> =
            seeds.iter().map(async |seed| (seed, seed.addresses(&*state.transport).await)).collect();
        while let Some((seed, found)) = lookups.next().await {
            membership.borrow_mut().observe(state.now(), &Lead::Name(seed.to_string()), &found);
            let found = found.map_err(&mut fail).unwrap_or_default();
            for address in found.into_iter().filter(|address| !address.is_same_node(&state.me)) {
                let join = async |node: &NodeAddr| join_through_address(state, &self.handle, node, Through::Seed).await;
                let (node, joined) = at_address_or_name(state, seed, &address, join).await;
                // the address is another one of this node, or that of a balancer, which may choose another node next time
                if joined.as_ref().is_err_and(|why| is_own_answer(state, why)) {
                    state.transport.disconnect(&node);
                    continue;
                }
                membership.borrow_mut().observe(state.now(), &Lead::Address(address, seed.to_string()), &joined);
                match joined {
                    Ok(members) => return Ok(members),
                    Err(why) if why.kind == ErrorKind::DeadlineExceeded => {
                        membership.borrow_mut().advance(Joining::note_silent_address);
                        fail(why);
                    }
                    Err(why) => fail(why),
                }
            }
        }
        outcome
    }

    async fn try_member(&self, member: &NodeAddr, reason: Reason) -> Outcome {
        match join_through_member(&self.state, &self.handle, member, Through::Member).await {
            Ok(others) => {
                let how = match (reason, self.state.settings.membership.seeds.is_empty()) {
                    (Reason::Welcome, _) => {
                        format!("joined {others} other nodes through {member}, after a member welcomed this node")
                    }
                    (Reason::Join, true) => format!("joined {others} other nodes again through {member}"),
                    (Reason::Join, false) => {
                        format!("no seed answered; joined through the member {member}; the seeds are tried again")
                    }
                };
                log::info!(target: "chinwag::membership", peer:% = member; "{how}");
                Outcome::Answered
            }
            Err(why) => {
                log::debug!(target: "chinwag::membership", peer:% = member, cause:% = why; "cannot join through the member {member}: {why}");
                if wire::is_named(&why, wire::STRANGER) { Outcome::Stranger } else { Outcome::Silent }
            }
        }
    }

    async fn ask_for_groups(&self, member: &NodeAddr) -> Outcome {
        let Err(why) = fetch_rosters(&self.state, &self.handle, member, Purpose::Join).await else {
            return Outcome::Answered;
        };
        log::debug!(target: "chinwag::membership", peer:% = member, cause:% = why; "{member} welcomed this node, but listed no groups: {why}");
        let is_remembered = self.membership.borrow().swim.status(&member.key()).is_some();
        if !why.is_answer() && !why.is_refusal() && is_remembered { Outcome::Silent } else { Outcome::Gone }
    }

    fn log_failure(&mut self, failure: Failure, pause: Duration) {
        let is_new = self.last_failure.replace(failure) != Some(failure);
        let (level, text) = match failure {
            Failure::NoSeed => (self.level(), format!("no seed answered; all are tried again in {} ms", pause.as_millis())),
            _ if !is_new => return,
            Failure::Alone => (log::Level::Info, "every seed is this node itself: it waits for other nodes to join".to_owned()),
            Failure::NoMember => (log::Level::Info, "no former member answers yet; this node asks them again and again".to_owned()),
            Failure::Strangers => (
                log::Level::Warn,
                "the former members that answer belong to another cluster now; the two merge only if one has a seed in the other".to_owned(),
            ),
        };
        log::log!(target: "chinwag::membership", level, "{text}");
    }
}

/// Whether this node has refused its own request to join.
fn is_own_answer(state: &NodeState, why: &CallError) -> bool {
    why.cause.get("life").and_then(Value::as_f64) == Some(state.incarnation as f64)
}

/// Why joining through a seed failed.
enum SeedError {
    /// The seed is this node.
    IsSelf,
    Failed(CallError),
}
