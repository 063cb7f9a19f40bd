//! Gossip as a [`Part`] of the node's lifecycle.
//!
//! | | ends when |
//! |---|---|
//! | catching up | the node has a stay in each of its groups, and its data directory has these |
//! | handing over | in each group, a member that does not drain says that it has the rumors of this node |
//! | handing over for the last time | the inbox is empty, too; a node with a folder that stops waits only for the rumors that it has begun |

use std::{cell::RefCell, collections::BTreeSet, rc::Rc, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, Client, ErrorKind},
    group::Member,
    identity::{Gid, Nid},
    path::Outcome,
    routing::DRAINING,
    rumor::{Head, flow::Question},
};
use futures_util::future::{join_all, select_all};
use rand::RngExt as _;

use super::{questions::ask, state::GossipState};
use crate::{
    dispatch::inbox::Inbox,
    lifecycle::{Part, Progress},
    persistence::saving::WORKING_OFF,
    wiring::{caller::Caller, messages::Enter, node_wiring::NodeWiring, state::NodeState},
};

/// How many members are asked at once, so that a silent one delays nothing. A guess.
const MAX_CONCURRENT_CALLS: usize = 3;

/// The pause before a member is asked again, and before the node looks again at its inbox.
const PAUSE: Duration = Duration::from_millis(10);

/// Gossip as a part of the node's lifecycle.
pub(crate) struct GossipPart {
    pub state: Rc<NodeState>,
    pub wiring: Arc<NodeWiring>,
    pub gossip: Rc<GossipState>,
    pub inbox: Rc<Inbox>,
}

/// The members of a group that are being asked for the rumors of this node, and those that cannot hold them.
#[derive(Default)]
struct Confirmations {
    open: BTreeSet<Nid>,
    excluded: BTreeSet<Nid>,
}

impl Part for GossipPart {
    async fn catch_up(&self, progress: &Progress) {
        self.state.hybrid_clock.be_born();
        let gids: Vec<Gid> = {
            let groups = self.state.groups.borrow();
            let founded = self.state.founded.borrow();
            let own = groups.listing(&self.state.nid).map(|(gid, _)| gid).filter(|gid| !gid.is_all()).cloned();
            own.chain([Gid::all()]).filter(|gid| !founded.contains(gid)).collect()
        };
        progress.waits_for("its disk to take its entry into its groups");
        let enter = async |gid: &Gid| {
            // if the actor panics, its replacement enters the group
            let _ = self.wiring.actors.gossip.deliver(Enter { gid: gid.clone(), through: None }).await;
        };
        join_all(gids.iter().map(enter)).await;
    }

    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        if let Some(saving) = self.state.saving.as_ref()
            && progress.is_last()
            && self.wiring.stage.is_stopping()
        {
            let end = self.state.now() + WORKING_OFF;
            while self.state.budgets.has_messages() && self.state.now() < end {
                self.state.clock.sleep(PAUSE).await;
            }
            saving.begin_no_more();
        }
        self.hand_over_own(progress).await;
        if progress.is_last() {
            while self.state.budgets.has_messages() {
                let here = self.inbox.len() + self.state.budgets.held_back.held();
                let count =
                    here + self.wiring.stage.residents.work.unfinished() + self.wiring.traffic.outboxes.letters();
                progress.waits_for(format!("{count} rumors and one-way messages to be performed"));
                self.state.clock.sleep(PAUSE).await;
            }
            // their handlers may have sent more
            self.hand_over_own(progress).await;
        }
        let refused = self.wiring.stage.sends_cut_off();
        if refused > 0 {
            let why =
                format!("handlers took too long, so the node has refused the last {refused} sends of its program");
            return Err(CallError::stopping(why));
        }
        // a node need not have the methods of its own rumors
        let parked = self.inbox.len() - self.inbox.unfinished(Client::NODE);
        if progress.is_last() && self.wiring.stage.is_stopping() && self.state.saving.is_none() && parked > 0 {
            let why = format!("{parked} rumors wait for a service or a method that this node lacks");
            return Err(CallError::new(ErrorKind::UnknownService, why));
        }
        let groups = self.gossip.groups.borrow();
        let now = self.state.now();
        // with a folder, the next process spreads them
        match groups.iter().find(|(_, group)| self.state.saving.is_none() && group.is_unheard(now)) {
            Some((gid, _)) => Err(CallError::new(
                ErrorKind::Unreachable,
                format!("no member of {gid} is left to take the last rumors that this node has sent"),
            )),
            None => Ok(()),
        }
    }
}

impl GossipPart {
    /// Waits until the rumors that this node has started so far are with other members.
    async fn hand_over_own(&self, progress: &Progress) {
        let open = Vec::from_iter(self.gossip.groups.borrow().iter().filter_map(|(gid, group)| {
            let heads = group.machine.unconfirmed_heads(self.state.now());
            (!heads.is_empty()).then(|| (gid.clone(), heads, group.request_timeout()))
        }));
        for (gid, heads, timeout) in open {
            progress.waits_for(format!("another member of {gid} to take the rumors that this node has sent"));
            let asking = RefCell::default();
            let askers = (0..MAX_CONCURRENT_CALLS).map(|_| Box::pin(self.ask_members(&gid, &heads, timeout, &asking)));
            if select_all(askers).await.0
                && let Some(group) = self.gossip.groups.borrow_mut().get_mut(&gid)
            {
                group.machine.confirm(&heads);
            }
        }
    }

    /// Asks one member after another. Returns true once one has the own rumors up to these heads, and false if none is left that could.
    async fn ask_members(
        &self,
        gid: &Gid,
        heads: &[Head<Nid>],
        timeout: Duration,
        asking: &RefCell<Confirmations>,
    ) -> bool {
        loop {
            // the membership never removes an address that has answered nobody
            let unheard = Caller::new(self.wiring.clone()).unreachable().await;
            asking.borrow_mut().excluded.extend(unheard);
            let member = self.next_member(gid, &asking.borrow());
            if let Some(member @ Member { nid, .. }) = member {
                asking.borrow_mut().open.insert(nid);
                let question = Question::Custody(heads.into());
                let cannot_hold = match ask(&self.state, &self.wiring, member, gid, &question, timeout).await {
                    Ok(answer) if answer.clone().into_value().as_f64().is_none() => return true,
                    Ok(_) => false,
                    // membership finds out whether the member has ended, or only the link is cut
                    Err(why) if why.is_refusal() => !self.is_watched(&nid),
                    // it stops, is not in the group, or cannot tell
                    Err(why) => !Outcome::of_error(&why).may_pass(),
                };
                let Confirmations { open, excluded } = &mut *asking.borrow_mut();
                open.remove(&nid);
                excluded.extend(cannot_hold.then_some(nid));
            } else if asking.borrow().open.is_empty() {
                return false;
            }
            self.state.clock.sleep(PAUSE).await;
        }
    }

    fn is_watched(&self, member: &Nid) -> bool {
        self.state.settings.membership.on
            && self.state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.contains(member))
    }

    /// Draws a member that does not drain and is not being asked.
    fn next_member(&self, gid: &Gid, Confirmations { open, excluded }: &Confirmations) -> Option<Member> {
        let members = self.state.groups.borrow().get(gid).ok()?;
        let facts = self.wiring.cluster.facts.known();
        let drains = |nid: &Nid| facts.members.get(nid).is_some_and(|member| member.entries.contains_key(DRAINING));
        let fits = |nid: &Nid| *nid != self.state.nid && !open.contains(nid) && !excluded.contains(nid) && !drains(nid);
        let first = self.state.chance(|chance| chance.random_range(0..members.len().max(1) as u64)) as usize;
        let in_turn = (first..members.len()).chain(0..first).filter_map(|place| members.member(place));
        in_turn.map(|(_, member)| member).find(|member| fits(&member.nid)).cloned()
    }
}
