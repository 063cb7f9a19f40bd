//! Watches the seeds of a node that has joined, and joins again through one that is outside of its cluster.
//! [`Swim::seed_standing`](chinwag_protocol::swim::Swim::seed_standing) decides. Nothing is sent while all seeds are members.

use std::{rc::Rc, time::Duration};

use chinwag_protocol::{
    identity::NodeAddr,
    join::MAX_CANDIDATES,
    peer::{self, Body, Ping, Stated},
    swim::{Input, SeedStanding, Statement},
};
use futures_util::future::{join, join_all};
use rand::seq::SliceRandom as _;

use super::{
    actor::{ActorHandle, Membership},
    join_through::{Through, join_through_address},
    state::{MembershipState, SharedMembership, Task, until},
};
use crate::{
    settings::Seed,
    wiring::{messages::Inputs, state::NodeState},
};

/// How long a seed may take to say who it is.
const PING_TIMEOUT: Duration = Duration::from_secs(1);

impl Membership {
    /// Watches the seeds until the node leaves.
    pub(super) fn watch_seeds(&self) {
        if !self.state.settings.membership.seeds.is_empty() {
            let (state, handle, membership) = (self.state.clone(), self.handle.clone(), self.membership.clone());
            let watching = crate::runtime::task::spawn(SeedWatch { state, handle, membership }.run());
            self.membership.borrow_mut().watching = Some(Task(watching.abort_handle()));
        }
    }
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
            let pause = self.state.chance(|chance| self.membership.borrow().swim.seed_pause(looks, chance));
            self.state.clock.sleep(pause).await;
            if self.membership.borrow().join.tries_seeds() {
                continue;
            }
            looks = looks.saturating_add(1);
            for (address, stated) in self.ask_all(false).await {
                self.take_answer(&address, stated).await;
            }
        }
    }

    /// Looks often while this node has lost its seeds, and joins through those that have started without this cluster.
    async fn hurry(&self) {
        let pause = |membership: &MembershipState| {
            membership.swim.hurried_seed_pause(self.state.now().saturating_sub(membership.seeds_lost?))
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
        if self.membership.borrow().seeds_lost.is_none() {
            return;
        }
        for (address, stated) in self.ask_all(true).await {
            // a seed that states this cluster remembers it, and returns by itself
            if stated.cluster.is_none() || stated.cluster != self.membership.borrow().swim.cluster() {
                self.take_answer(&address, stated).await;
            }
        }
    }

    async fn ask_all(&self, are_lost: bool) -> impl Iterator<Item = (NodeAddr, Statement)> + use<> {
        let seeds = Box::pin(self.state.seeds.nodes()).await;
        join_all(seeds.iter().map(|seed| self.ask(seed, are_lost))).await.into_iter().flatten()
    }

    /// Asks the addresses of a seed that are not those of members, in random order, until one answers. A seed that `is_lost`
    /// may still count as a member.
    async fn ask(&self, seed: &Seed, is_lost: bool) -> Option<(NodeAddr, Statement)> {
        let is_open = |address: &NodeAddr| is_lost || self.membership.borrow().swim.asks_seed(&address.key());
        // a member that states the name of the seed needs no lookup
        if !is_open(&NodeAddr::new(seed.host(), seed.port())) {
            return None;
        }
        let mut addresses = self.state.transport.resolve(seed.host(), seed.port()).await.ok()?;
        addresses.retain(is_open);
        self.state.chance(|chance| addresses.shuffle(chance));
        for address in addresses.into_iter().take(MAX_CANDIDATES) {
            let address = address.with_prefix(seed.prefix());
            let ping = peer::Request { from: None, stated: Stated::default(), body: Body::Ping(Ping::default()) };
            match self.state.ask(&address, ping.into(), PING_TIMEOUT).await {
                Ok(peer::Answer::Pong(pong)) if pong.stated.name == self.state.settings.membership.cluster.as_str() => {
                    return Some((address, pong.stated.statement));
                }
                Err(why) if why.lacks_method() => return Some((address, Statement::default())),
                _ => {}
            }
        }
        None
    }

    async fn take_answer(&self, address: &NodeAddr, stated: Statement) {
        let standing = self.membership.borrow().swim.seed_standing(&address.key(), &stated);
        match standing {
            // Delivery fails if the node has ended.
            SeedStanding::Failed(peer) => drop(self.handle.ask(Inputs::of([Input::Heard { peer, stated }])).await),
            SeedStanding::Apart => {
                // Two nodes that have lost their members state no ids, and may remember different ones.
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
