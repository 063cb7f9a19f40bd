//! Brings news to a collector, and takes that of others. [`Collecting`](chinwag_protocol::member_list::Collecting) decides.

use actix::Context;
use chinwag_protocol::{
    call::{Call, CallError},
    group::Member,
    identity::{Gid, Nid},
    peer::{self, Entry},
    swim::{MOST_NEWS, Status},
    value::Value,
};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::time::timeout_at;

use super::{
    actor::Membership,
    state::{MembershipState, SharedMembership},
    wire,
};
use crate::wiring::{messages::Inputs, state::NodeState};

impl Membership {
    /// Gives the news that waits for a collector to one.
    pub(super) fn entrust_news(&self, membership: &mut MembershipState) {
        let state = &self.state;
        let MembershipState { collecting, swim, .. } = membership;
        while collecting.has_unsent() {
            let news = collecting.entrust(state.now(), MOST_NEWS, state.paths.patience(None).stall());
            let all = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
            let is_fit = |nid: &Nid| {
                *nid == state.nid
                    || swim.status(nid) == Some(Status::Alive)
                        && !swim.is_passive(nid)
                        && !state.paths.has_stalled(*nid)
            };
            let collectors = collecting.collectors(state.now(), all.ring(), is_fit);
            let collectors = collectors.iter().filter_map(|nid| all.by_nid(nid).cloned()).collect();
            let state = state.clone();
            let shared = self.membership.clone();
            self.spawn_reporting(async move {
                let taker = find_taker(&state, &shared, collectors, &news).await;
                shared.borrow_mut().collecting.note_taker(state.now(), &news, taker);
                Some(Inputs::of([]))
            });
        }
    }

    /// Runs `collect(news, sender)`.
    pub(super) fn collect(
        &mut self,
        arguments: &[Value],
        context: &mut Context<Membership>,
    ) -> Result<bool, CallError> {
        let news = peer::read_news(arguments.first().cloned().unwrap_or_default());
        let news = news.map_err(|why| CallError::argument("gossip.collect", 1, "news", why))?;
        let mut membership = self.membership.borrow_mut();
        let is_known = wire::nid(arguments.get(1)).is_some_and(|sender| membership.swim.status(&sender).is_some());
        let is_taken = is_known && !membership.swim.has_left() && membership.collecting.gather(self.state.now(), news);
        drop(membership);
        self.drive([], context);
        Ok(is_taken)
    }
}

/// Asks one collector after the other, each when the earlier ones are late or have refused. Returns the first that takes the news.
async fn find_taker(
    state: &NodeState,
    shared: &SharedMembership,
    collectors: Vec<Member>,
    news: &[Entry],
) -> Option<Nid> {
    let call =
        Call::new(Gid::local(), "gossip", wire::COLLECT, vec![wire::entries(news), state.nid.to_string().into()]);
    let mut asked = FuturesUnordered::new();
    for Member { nid, node } in collectors.into_iter().take_while(|_| shared.borrow().collecting.awaits(news)) {
        if nid == state.nid {
            if shared.borrow_mut().collecting.gather(state.now(), news.to_vec()) {
                return Some(nid);
            }
            continue;
        }
        let patience = state.paths.patience(Some(nid));
        let late = state.clock.after(patience.hedge() + state.opening_time(nid));
        asked.push(state.call(&node, call.clone(), patience.timeout()).map(move |reply| (nid, reply)));
        while let Ok(Some((nid, reply))) = timeout_at(late, asked.next()).await {
            if reply.is_ok_and(|answer| answer.into_value() == Value::from(true)) {
                return Some(nid);
            }
        }
    }
    None
}
