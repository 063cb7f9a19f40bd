//! Watches the seeds of a node that has joined, and joins again through one that is outside of its cluster.
//! [`Swim::seed_standing`](chinwag_protocol::swim::Swim::seed_standing) decides. Nothing is sent while all seeds are members.

use std::rc::Rc;

use chinwag_protocol::{
    call::CallError,
    identity::{Nid, NodeAddr},
    join::{Lead, MAX_CANDIDATES, SAMPLE, other_name},
    peer::{self, Stated},
    swim::{Input, SeedStanding, Statement},
};
use futures_util::future::{join, join_all};
use rand::seq::SliceRandom as _;

use super::{
    actor::{ActorHandle, Membership},
    join_through::{Through, join_through_address, ping_anonymously, reach_unless_listed},
    reaching::{at_address_or_name, question, sample, unsampled},
    state::{MembershipState, SharedMembership, Task, pause, until},
};
use crate::{
    settings::Seed,
    wiring::{messages::Inputs, state::NodeState},
};

impl Membership {
    /// Watches the seeds until the node leaves.
    pub(super) fn watch_seeds(&self) {
        if !self.state.settings.membership.seeds.is_empty() {
            let state = self.state.clone();
            let handle = self.handle.clone();
            let membership = self.membership.clone();
            self.membership.borrow_mut().tasks.watch = Task::spawn(SeedWatch { state, handle, membership }.run());
        }
    }
}

/// Which addresses of the seeds are asked.
#[derive(Clone, Copy, PartialEq)]
enum SeedScope {
    ExceptMembers,
    /// A seed that this node has lost may still count as a member.
    IncludingMembers,
}

/// What a look at one seed has found, if any node runs there.
enum Sighting {
    /// An address of the seed is that of this node or a member.
    Member,
    Answer(NodeAddr, Statement),
}

struct SeedWatch {
    state: Rc<NodeState>,
    handle: ActorHandle,
    membership: SharedMembership,
}

impl SeedWatch {
    async fn run(self) {
        join(self.look(), self.hurry()).await;
    }

    async fn look(&self) {
        let mut looks = 0_u32;
        loop {
            let time = self.state.chance(|chance| self.membership.borrow().swim.seed_pause(looks, chance));
            pause(&self.state, &self.membership, time).await;
            if self.membership.borrow().joining.steps().tries_seeds() {
                continue;
            }
            looks = looks.saturating_add(1);
            for (address, stated) in self.ask_all(SeedScope::ExceptMembers).await {
                self.take_answer(&address, stated).await;
            }
        }
    }

    /// Looks often while this node has lost its seeds, and joins through those that have started without this cluster.
    async fn hurry(&self) {
        let pause = |membership: &MembershipState| {
            membership.swim.hurried_seed_pause(self.state.now().saturating_sub(membership.joining.seeds_lost()?))
        };
        loop {
            until(&self.membership, |membership| pause(membership).is_some()).await;
            let pause = pause(&self.membership.borrow()).unwrap_or_default();
            self.state.clock.sleep(pause).await;
            // boxed, because the task would otherwise hold the memory of two joins all the time
            Box::pin(self.look_for_lost()).await;
        }
    }

    async fn look_for_lost(&self) {
        if self.membership.borrow().joining.seeds_lost().is_none() {
            return;
        }
        for (address, stated) in self.ask_all(SeedScope::IncludingMembers).await {
            // a seed that remembers this cluster needs no join, but it may not know that it was removed
            let remembers = stated.cluster.is_some() && stated.cluster == self.membership.borrow().swim.cluster();
            if !remembers || matches!(self.standing(&address, &stated), SeedStanding::Failed(_)) {
                self.take_answer(&address, stated).await;
            }
        }
    }

    async fn ask_all(&self, scope: SeedScope) -> impl Iterator<Item = (NodeAddr, Statement)> + use<> {
        let places = 0..self.state.seeds.given().len();
        let sightings = join_all(places.map(|place| self.ask_place(place, scope))).await;
        sightings.into_iter().flatten().filter_map(|sighting| match sighting {
            Sighting::Member => None,
            Sighting::Answer(address, stated) => Some((address, stated)),
        })
    }

    /// Asks the nodes that the seed at this place of the settings stands for. Of a long list, it asks a sample, and goes on if no node of
    /// that runs: a seed that restarts then finds no member, and this node may have forgotten its address. The looks of a node in a
    /// hurry are too frequent for that.
    async fn ask_place(&self, place: usize, scope: SeedScope) -> Vec<Sighting> {
        let (sampled, listed) = sample(&self.state, &self.membership, place).await;
        let mut sightings = self.ask_each(&sampled, scope).await;
        if sightings.is_empty() && scope == SeedScope::ExceptMembers && listed.is_ok_and(|all| all > sampled.len()) {
            // each silent node holds a socket until its timeout
            for further in unsampled(&self.state, &self.membership, place, &sampled).await.chunks(SAMPLE) {
                sightings = self.ask_each(further, scope).await;
                if !sightings.is_empty() {
                    break;
                }
            }
        }
        sightings
    }

    async fn ask_each(&self, seeds: &[Seed], scope: SeedScope) -> Vec<Sighting> {
        join_all(seeds.iter().map(|seed| self.ask(seed, scope))).await.into_iter().flatten().collect()
    }

    /// Asks the addresses of a seed that are in `scope`, in random order, until one answers.
    async fn ask(&self, seed: &Seed, scope: SeedScope) -> Option<Sighting> {
        let is_open = |address: &NodeAddr| {
            scope == SeedScope::IncludingMembers || self.membership.borrow().swim.asks_seed(&address.key())
        };
        // a member that states the name of the seed needs no lookup
        if !is_open(&NodeAddr::new(seed.host(), seed.port())) {
            return Some(Sighting::Member);
        }
        let state = &self.state;
        let found = seed.addresses(&*self.state.transport).await;
        self.membership.borrow_mut().observe(state.now(), &Lead::Name(seed.to_string()), &found);
        let mut found = found.ok()?;
        let has_member = !found.iter().all(is_open);
        found.retain(is_open);
        state.chance(|chance| found.shuffle(chance));
        for address in found.into_iter().take(MAX_CANDIDATES) {
            let (node, stated) = at_address_or_name(state, seed, &address, async |node| self.ping(node).await).await;
            self.membership.borrow_mut().observe(state.now(), &Lead::Address(address, seed.to_string()), &stated);
            if let Ok(stated) = stated {
                return Some(Sighting::Answer(node, stated));
            }
        }
        has_member.then_some(Sighting::Member)
    }

    /// Asks who answers at an address.
    async fn ping(&self, node: &NodeAddr) -> Result<Statement, CallError> {
        let state = &self.state;
        let cluster = self.state.settings.membership.cluster.as_str();
        let Stated { statement, name, .. } = match ping_anonymously(state, node).await {
            Ok(peer::Answer::Pong(pong)) => pong.stated,
            Ok(_) => return Err(CallError::other("it is no node")),
            Err(why) if why.lacks_method() => return Ok(Statement::default()),
            Err(why) => return Err(why),
        };
        if statement.incarnation.life == state.standing.life() {
            // a balancer may choose another node next time
            state.transport.disconnect(node);
        }
        if name == cluster { Ok(statement) } else { Err(other_name(node, &name, cluster)) }
    }

    /// Returns whether the node at an address states another one, at which it does not answer. A request to join would bring it into the
    /// cluster, even if this node went no further.
    async fn is_hidden(&self, address: &NodeAddr) -> bool {
        if self.membership.borrow().swim.status(&address.key()).is_some() {
            return false;
        }
        let Ok(report) = question(&self.state, address).await else { return false };
        let Ok(stated) = report.from.parse::<NodeAddr>() else { return false };
        !stated.is_same_node(address) && reach_unless_listed(&self.state, &stated).await.is_err()
    }

    fn standing(&self, address: &NodeAddr, stated: &Statement) -> SeedStanding<Nid> {
        self.membership.borrow().swim.seed_standing(&address.key(), stated)
    }

    async fn take_answer(&self, address: &NodeAddr, stated: Statement) {
        match self.standing(address, &stated) {
            // Delivery fails if the node has ended.
            SeedStanding::Failed(peer) => drop(self.handle.ask(Inputs::of([Input::Heard { peer, stated }])).await),
            SeedStanding::Apart if self.is_hidden(address).await => {}
            SeedStanding::Apart => {
                // Two nodes that have met nobody state no ids.
                self.state.chance(|chance| self.membership.borrow_mut().swim.found_cluster(chance));
                match join_through_address(&self.state, &self.handle, address, Through::SeedAgain).await {
                    Ok(others) => log::info!(
                        target: "chinwag::membership", peer:% = address;
                        "the seed {address} was outside of this node's cluster; joined {others} other nodes through it"
                    ),
                    Err(why) => log::debug!(
                        target: "chinwag::membership", peer:% = address, cause:% = why;
                        "cannot join again through {address}: {why}"
                    ),
                }
            }
            _ => {}
        }
    }
}
