//! Makes this node and one that it has spawned know each other's lives, so that the child's farewell is heard however soon it stops.
//!
//! ```text
//! parent -- ping --> child    the child takes the cluster's id, and states its life and its groups
//! parent -- news --> child    the parent's life, and the members that have recently gone, whose arrivals gossip still holds
//! ```

use actix::{Context, Handler, ResponseFuture};
use chinwag_protocol::{
    call::Call,
    identity::Gid,
    member_list::Known,
    peer::{Answer, Body, Ping},
    swim::MOST_NEWS,
};

use super::{actor::Membership, admitting::AddNewcomer, wire};
use crate::wiring::messages::Greet;

impl Handler<Greet> for Membership {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Greet { child, timeout }: Greet, _: &mut Context<Membership>) -> ResponseFuture<()> {
        let mut membership = self.membership.borrow_mut();
        self.state.chance(|chance| membership.swim.found_cluster(chance));
        if membership.swim.has_left() {
            return Box::pin(async {});
        }
        let ping = Ping { inquire: Some(child.bare()), merge: Some(0), ..Ping::default() };
        let ping = self.state.ask(&child, self.request(&membership, Body::Ping(ping)), timeout);
        let reply = self.with_facts(&membership, &child, ping, timeout);
        let mut departures = membership.swim.departures(self.state.now());
        departures.retain(|departure| departure.peer != child.key());
        let mut entries = Vec::from_iter(self.own_entry(&membership));
        entries.extend(self.entries(&membership, &departures));
        entries.truncate(MOST_NEWS);
        let news = vec![wire::entries(&entries)];
        let state = self.state.clone();
        let handle = self.handle.clone();
        let end = state.now() + timeout;
        Box::pin(async move {
            // A child that is passive or silent is asked later, like any node that an operator has named.
            let Ok(Answer::Pong(pong)) = reply.await else { return };
            let Some(entry) = pong.about else { return };
            let answered = pong.stated.statement;
            let call = Call::new(Gid::local(), "gossip", "news", news);
            // If this fails, the child hears of its parent from the members.
            let _ = state.call(&child, call, end.saturating_sub(state.now())).await;
            let newcomer = Known { nid: child.key(), node: child.bare(), ..Known::from(*entry) };
            // Delivery fails if the node has ended.
            let _ = handle.ask(AddNewcomer { newcomer, incarnation: answered.incarnation, answered }).await;
        })
    }
}
