//! Shared values and topics as [`Part`]s of the node's lifecycle.

use std::{rc::Rc, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind},
    identity::{Gid, Nid},
    topics::Topics,
    values::Saved,
};
use futures_util::{StreamExt as _, future::join_all, stream};

use super::{
    hub::{Hub, Hubs, Values},
    values::{
        holding::{Holder, stays, until_held},
        task,
    },
};
use crate::{
    lifecycle::{Part, Phase, Progress},
    wiring::{node_wiring::NodeWiring, stage::Stage, state::NodeState},
};

/// In how many groups a node catches up or hands over at a time. A guess.
const MAX_CONCURRENT_GROUPS: usize = 16;

/// The pause until the node looks again whether it has joined a seed. A guess.
const SEED_PAUSE: Duration = Duration::from_millis(50);

/// The shared values of all groups.
pub(crate) struct ValuesPart {
    pub state: Rc<NodeState>,
    pub wiring: Arc<NodeWiring>,
}

impl Part for ValuesPart {
    async fn catch_up(&self, progress: &Progress) {
        // such a node searches in no group, but it may have lost the member that admitted it
        while self.is_alone_despite_seeds() {
            progress.waits_for("the values of its seeds");
            if task::confirm_members(self.wiring.clone()).await {
                break;
            }
        }
        let shared: Vec<Gid> = {
            let groups = self.state.groups.borrow();
            let founded = self.state.founded.borrow();
            let has_past = |gid: &&Gid| !founded.contains(gid) || self.wiring.hubs().values.find(gid).is_some();
            let is_shared = |gid: &&Gid| {
                groups.get(gid).is_ok_and(|members| members.len() > 1 && members.contains(&self.state.nid))
            };
            groups.names().filter(has_past).filter(is_shared).cloned().collect()
        };
        stream::iter(shared)
            .for_each_concurrent(MAX_CONCURRENT_GROUPS, async |gid| self.catch_up_in(&gid, progress).await)
            .await;
    }

    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        let handing = stream::iter(self.to_hand_over()).map(async |hub| {
            let gid = &hub.gid;
            let seen = hub.with(|values| values.replica.seen().clone());
            progress.waits_for(format!("another member to take the values of {gid}"));
            while until_held(&self.wiring, gid, &seen, Holder::Any).await.is_err() {
                if self.is_saved() || !self.has_seed_on_its_way(gid).await {
                    return Some(gid.to_string());
                }
                self.state.clock.sleep(SEED_PAUSE).await;
            }
            None
        });
        let kept: Vec<String> = handing.buffered(MAX_CONCURRENT_GROUPS).filter_map(std::future::ready).collect().await;
        if kept.is_empty() || self.is_saved() {
            return Ok(());
        }
        let why = format!("the values of {} are with no member that stays", kept.join(", "));
        Err(CallError::new(ErrorKind::Unreachable, why))
    }
}

impl ValuesPart {
    /// Returns the groups whose values would end with this node, because no disk and no member that stays has them.
    pub(crate) async fn last_copies(&self) -> Vec<Gid> {
        let mut groups = Vec::new();
        for hub in if self.is_saved() { Vec::new() } else { self.to_hand_over() } {
            let members = self.state.groups.borrow().get(&hub.gid).unwrap_or_default();
            let has_successor =
                members.iter().any(|(_, member)| member.nid != self.state.nid && stays(&self.wiring, &member.nid));
            let has_entries = hub.with(|values| values.replica.figures().entries > 0);
            if has_entries && !has_successor && !self.has_seed_on_its_way(&hub.gid).await {
                groups.push(hub.gid.clone());
            }
        }
        groups
    }

    /// Returns the values that this node has as a member, or as a former member that no member has relieved yet.
    fn to_hand_over(&self) -> Vec<Arc<Hub<Values>>> {
        let mut hubs = self.wiring.hubs().values.all();
        hubs.retain(|hub| {
            let is_removed =
                self.state.groups.borrow().get(&hub.gid).is_ok_and(|members| !members.contains(&self.state.nid));
            hub.with(|values| values.has_to_hand_over() && (values.member_since.is_some() || is_removed))
        });
        hubs
    }

    async fn catch_up_in(&self, gid: &Gid, progress: &Progress) {
        let hub = task::hub(&self.wiring, gid, Saved::default());
        let mut said: Option<Vec<Nid>> = None;
        // an error means that the node has ended
        while let Ok(Some(awaited)) = hub
            .until(|values, _| {
                let awaited = Some(values.schedule.awaited().take(3).copied().collect());
                let is_done = values.schedule.has_caught_up() || !self.is_in(gid);
                Ok(if is_done { Some(None) } else { (awaited != said).then_some(awaited) })
            })
            .await
        {
            let members = self.state.groups.borrow().get(gid).unwrap_or_default();
            let named = |nid: &Nid| members.by_nid(nid).map(|member| member.node.to_string());
            let names: Vec<String> = awaited.iter().filter_map(named).collect();
            let source = if names.is_empty() { "a member or a seed".to_owned() } else { names.join(", ") };
            progress.waits_for(format!("the values of {gid} from {source}"));
            said = Some(awaited);
        }
        hub.work.notify_one();
    }

    /// Whether the next process of this node has the values, because they are on its disk.
    fn is_saved(&self) -> bool {
        self.state.saving.as_ref().is_some_and(|saving| !saving.is_failing())
    }

    /// Whether a seed runs that is outside the cluster, or counts itself in the group. A seed without seeds of its own is ready at once
    /// after a restart, before the two have found each other again. The membership is about to join it, and it can then take the values.
    async fn has_seed_on_its_way(&self, gid: &Gid) -> bool {
        let state = &self.state;
        let time = state.paths.patience(None).timeout();
        for seed in if state.settings.membership.on { state.seeds.nodes().await } else { Vec::new() } {
            for address in seed.addresses(&*state.transport).await.unwrap_or_default() {
                let ask =
                    |key: &str| state.call(&address, Call::new(Gid::local(), "status", "get", vec![key.into()]), time);
                // a seed can state another address than the one that leads to it
                let Ok(nid) = ask("nid").await.map(Answer::into_value) else { continue };
                let Some(nid) = nid.as_str().and_then(|nid| nid.parse::<Nid>().ok()).filter(|nid| *nid != state.nid)
                else {
                    continue;
                };
                if state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.contains(&nid)) {
                    let members = Call::new(Gid::local(), "groups", "get", vec![gid.to_string().into()]);
                    let members = state.call(&address, members, time).await.map(Answer::into_value);
                    if !members.is_ok_and(|members| members.get(&nid.sid().to_string()).is_some()) {
                        continue;
                    }
                }
                let phase = ask("lifecycle")
                    .await
                    .ok()
                    .and_then(|answer| answer.into_value().get("phase")?.clone().deserialize().ok());
                if !matches!(phase, Some(Phase::Draining | Phase::Left)) {
                    return true;
                }
            }
        }
        false
    }

    fn is_alone_despite_seeds(&self) -> bool {
        !self.state.has_company() && !self.state.seeds.given().is_empty()
    }

    fn is_in(&self, gid: &Gid) -> bool {
        self.state.groups.borrow().get(gid).is_ok_and(|members| members.contains(&self.state.nid))
    }
}

/// The topics of all groups. They have no history, so there is nothing to catch up with.
pub(crate) struct TopicsPart {
    pub hubs: Arc<Hubs>,
    pub stage: Arc<Stage>,
}

impl Part for TopicsPart {
    /// Sends the last messages, and tells the members that there are no more. Their subscribers then get no gap.
    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        let hubs = if progress.is_last() { self.hubs.topics.all() } else { Vec::new() };
        if !hubs.is_empty() && self.stage.phase() != Phase::Left {
            progress.waits_for("other parts to publish their last messages");
            self.hubs.publishers.closed().await;
        }
        progress.waits_for("the members to take the last messages");
        let flushed = hubs.iter().map(|hub| {
            hub.with(if self.stage.phase() == Phase::Left { Topics::leave } else { Topics::end });
            hub.work.notify_one();
            hub.until(|topics, now| Ok(topics.is_flushed(now).then(|| topics.behind().count())))
        });
        match join_all(flushed).await.into_iter().sum::<Result<usize, CallError>>()? {
            0 => Ok(()),
            members => {
                let why = format!("{members} silent members have not taken the last messages");
                Err(CallError::new(ErrorKind::DeadlineExceeded, why))
            }
        }
    }
}
