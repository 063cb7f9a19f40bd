//! News about members, which gossip brings to every node.
//!
//! A node collects its news for a short time and sends them as one calm rumor. Without this bound, an overloaded machine would feed its own
//! load: late probes cause suspicions, suspicions cause rumors, and rumors delay more probes.

use std::time::Duration;

use actix::Context;
use chinwag_protocol::{
    call::{ErrorKind, Remote},
    facts::Changes,
    identity::{Gid, Nid},
    peer::{self, Entry},
    rumor::Urgency,
    swim::{Claim, Input, Update},
    value::{Object, Value},
};
use futures_util::future::join_all;
use tokio::sync::oneshot;

use super::{
    actor::{FAREWELL, Membership},
    state::MembershipState,
    wire,
};
use crate::{
    request::Origin,
    wiring::messages::{Broadcast, Inputs},
};

/// The pause before busy gossip is given the same news again.
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// How often busy gossip is given the same news.
const MAX_BUSY_ATTEMPTS: usize = 20;

/// The number of living members from which their news is written as a roster. Fewer are written as entries, which nodes of every
/// version read. A guess: more than return at once in a rolling restart.
const MIN_ROSTER_MEMBERS: usize = 4;

/// The number of suspicions and verdicts from which they are written as a roster.
const MIN_ROSTER_ACCUSATIONS: usize = 8;

/// When news is sent.
#[derive(Clone, Copy, PartialEq)]
enum NewsTiming {
    AtOnce,
    WhenDue,
}

impl Membership {
    /// Queues an update that gossip brings to every node. This node's own farewell is sent at once.
    pub(super) fn queue_news(&self, membership: &mut MembershipState, update: Update<Nid>) {
        let farewell = update.claim == Claim::Left && update.peer == self.state.nid;
        let Some(news) = self.entry(membership, &update) else { return };
        if farewell {
            self.tell_neighbours(membership, &news);
        }
        let entrusted = farewell.then(|| self.entrust_farewell(membership, news.clone()));
        let Some(entrust) = self.add_news(membership, news).then_some(entrusted).flatten() else { return };
        let passive =
            self.passive_calls(membership, self.seats_of(&self.state.nid), |sid| ("rem", Value::from(sid.as_str())));
        let mut broadcasts = Vec::new();
        for news in self.take_due_news(membership, NewsTiming::AtOnce) {
            let news = wire::with_self_removal(news, self.state.nid, membership.self_removal);
            broadcasts.push(self.broadcast("news", news, FAREWELL));
        }
        let (sender, receiver) = oneshot::channel();
        membership.farewell = Some(receiver);
        crate::runtime::task::spawn(async move {
            futures_util::join!(async { entrust(join_all(broadcasts).await.concat()).await }, join_all(passive));
            // `leave` may have timed out and dropped the receiver.
            let _ = sender.send(());
        });
    }

    /// Adds an update to the news unless this node is alone. Returns whether it did.
    fn add_news(&self, membership: &mut MembershipState, news: Entry) -> bool {
        let members = self.state.groups.borrow().get(&Gid::all()).map_or(0, |all| all.len());
        if members > 1
            && let Some(news) = membership.collecting.add(news, members)
        {
            let now = self.state.now();
            let bytes = chinwag_protocol::wire::encoded_len(&news.to_value());
            membership.news.add(now, news, bytes);
        }
        members > 1
    }

    /// Takes all news if any is due. Returns the arguments of each rumor that carries it.
    fn take_due_news(&self, membership: &mut MembershipState, timing: NewsTiming) -> Vec<Vec<Value>> {
        let urgent = timing == NewsTiming::AtOnce;
        let now = self.state.now();
        let Some(first) = membership.news.take(now, urgent) else { return Vec::new() };
        // The node that introduces others is asked by nobody, so it introduces itself.
        if !urgent
            && !membership.swim.is_introduced()
            && let Some(own) = self.own_entry(membership)
        {
            self.add_news(membership, own);
        }
        let mut pages: Vec<_> = std::iter::successors(Some(first), |_| membership.news.take(now, true)).collect();
        pages.extend(urgent.then(|| membership.collecting.take(now, true)));
        self.write_news(membership, pages)
    }

    /// Returns the arguments of the rumors that carry pages of news.
    fn write_news(&self, membership: &MembershipState, mut pages: Vec<Vec<Entry>>) -> Vec<Vec<Value>> {
        let mut extract = |least: usize, fits: fn(&Entry) -> bool| {
            if pages.iter().flatten().filter(|entry| fits(entry)).count() >= least {
                pages.iter_mut().flat_map(|page| page.extract_if(.., move |entry| fits(entry))).collect()
            } else {
                Vec::new()
            }
        };
        let alive = extract(MIN_ROSTER_MEMBERS, |entry| entry.update.claim == Claim::Alive && !entry.has_many_groups());
        let accused =
            extract(MIN_ROSTER_ACCUSATIONS, |entry| matches!(entry.update.claim, Claim::Suspect | Claim::Dead));
        let with_facts = |entry| (entry, self.introduction(membership, entry));
        let mut rosters =
            alive.chunks(peer::MAX_ROSTER).map(|members| peer::write_roster(members.iter().map(with_facts)));
        let mut accusations = accused.chunks(peer::MAX_ROSTER).map(peer::write_accusations);
        let mut pages = pages.iter().filter(|page| !page.is_empty()).map(|page| wire::entries(page));
        let next = || match (pages.next(), rosters.next(), accusations.next()) {
            (page, None, None) => Some(vec![page?]),
            (page, roster, accusations) => {
                let first = [page.unwrap_or_else(|| wire::entries(&[])), roster.unwrap_or(Value::Null)];
                Some(first.into_iter().chain(accusations).collect())
            }
        };
        std::iter::from_fn(next).collect()
    }

    /// Returns the facts of a member in the life that an entry states, because the other members may lack them.
    fn introduction(&self, membership: &MembershipState, Entry { update, .. }: &Entry) -> Option<Changes> {
        let life = update.incarnation.life;
        self.update_facts(membership, |store, _| (store.introduction_of(&update.peer, life), Vec::new()))
    }

    /// Broadcasts the news that is due.
    pub(super) fn publish(&self, membership: &mut MembershipState) {
        for news in self.take_due_news(membership, NewsTiming::WhenDue) {
            let broadcast = self.broadcast("news", news, self.state.paths.patience(None).long_timeout());
            let state = self.state.clone();
            let shared = self.membership.clone();
            self.spawn_reporting(async move {
                broadcast.await;
                shared.borrow_mut().news.said(state.now());
                Some(Inputs::of([]))
            });
        }
        self.entrust_news(membership);
        let collected = membership.collecting.take(self.state.now(), false);
        for news in if collected.is_empty() { Vec::new() } else { self.write_news(membership, vec![collected]) } {
            // a collector does not wait for its first peers, because many of them may be among the accused
            let broadcast = self.broadcast("news", news, self.state.paths.patience(None).long_timeout());
            crate::runtime::task::spawn(async { drop(broadcast.await) });
        }
    }

    /// Takes in the news that gossip has brought, with the facts that it carries.
    pub(super) fn take_news(&mut self, news: Vec<Entry>, facts: Vec<Changes>, context: &mut Context<Membership>) {
        let me = self.state.nid;
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        membership.collecting.heard(&news);
        let (updates, addresses) = wire::parts(news);
        let with_groups = |waiting: &Update<Nid>| {
            let life = waiting.incarnation.life;
            addresses.iter().any(|known| known.nid == waiting.peer && known.declared.is_some() && known.life >= life)
        };
        // An update that another node has broadcast is not broadcast again, unless it lacks the groups of a newcomer.
        membership.news.drop_if(|Entry { update: waiting, declared, .. }| {
            let is_said = updates.iter().any(|update| update.says_the_same_as(waiting));
            is_said && (declared.is_none() || with_groups(waiting))
        });
        membership.note(addresses);
        let introduces_me = updates.iter().any(|update| update.peer == me && update.claim == Claim::Alive);
        if introduces_me && !membership.swim.is_introduced() {
            membership.swim.vouch_for(updates.len());
        }
        self.apply_inputs(&mut membership, updates.into_iter().map(Input::Update));
        if introduces_me {
            self.tend_facts(&mut membership);
            let own = facts.iter().find(|own| own.node.is_same_node(&self.state.me)).map(|own| own.version);
            self.update_facts(&membership, |store, _| (store.introduced(own), Vec::new()));
        }
        drop(membership);
        self.take_changes(facts, context);
    }

    /// Makes each member of `all` run this method of `local.gossip`. Completes when the first peers have the message, with
    /// their SIDs.
    pub(super) fn broadcast(
        &self,
        method: &'static str,
        arguments: Vec<Value>,
        timeout: Duration,
    ) -> impl Future<Output = Vec<String>> + use<> {
        let wiring = self.handle.caller.wiring().clone();
        let clock = self.state.clock;
        let arguments = Value::from(arguments);
        async move {
            for _ in 0..MAX_BUSY_ATTEMPTS {
                let message = Broadcast {
                    gid: Gid::all(),
                    message: peer::Message::new(arguments.clone(), Remote::new("gossip", method)),
                    origin: Origin::starting(timeout, clock),
                    urgency: Urgency::Calm,
                    replay: true,
                    started: None,
                };
                match wiring.actors.gossip.deliver(message).await {
                    Ok(Err(busy)) if busy.kind == ErrorKind::Busy => clock.sleep(BUSY_PAUSE).await,
                    // `all` ends only with the node
                    Ok(Err(why)) if why.kind == ErrorKind::UnknownGroup => break,
                    Ok(Err(why)) => {
                        // A later comparison spreads what this broadcast did not.
                        log::warn!(
                            target: "chinwag::membership", cause:% = why;
                            "{method} of members was not broadcast: {why}"
                        );
                        break;
                    }
                    Ok(Ok(replies)) => {
                        let replies = replies.into_value();
                        return replies.as_object().into_iter().flat_map(Object::keys).map(str::to_owned).collect();
                    }
                    // Delivery fails if the node has ended.
                    Err(_) => break,
                }
            }
            Vec::new()
        }
    }
}
