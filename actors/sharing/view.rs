//! [`View`]: what the task of a hub learns of its group, and how it asks the members.

use std::{collections::BTreeMap, future::pending, pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, Client, ErrorKind},
    group::Group,
    identity::{Gid, Nid, NodeAddr},
    lifecycle::{Lifecycle, Phase},
    topics::PATIENCE,
    zone::Distance,
};
use futures_util::future::select;
use tokio::time::{Instant, timeout};

use super::hub::{Hub, Machine};
use crate::{
    cluster::events::{Event, Events},
    runtime::watch,
    wiring::{
        caller::Caller,
        messages::{Members, Subscribe},
        node_wiring::NodeWiring,
        outboxes::Target,
        stage::Stage,
    },
};

/// How often those who wait for a hub try again, and look at their deadlines.
const SOON: Duration = Duration::from_millis(20);

/// Why the task of a hub has to look at the members.
pub(super) enum Notice {
    /// They may be others, or the node is in another phase. [`View::read`] says which.
    Changed,
    /// These may be other processes than before.
    Restarted(Vec<Nid>),
    /// An operator has declared the node ready.
    Declared,
}

/// Owns a hub for its task, and closes it when the task ends with the node.
pub(super) struct View<M: Machine> {
    pub wiring: Arc<NodeWiring>,
    pub hub: Arc<Hub<M>>,
    pub me: Nid,
    /// `None` while the node does not know the group.
    pub members: Option<Arc<Group>>,
    /// The method of `local.comm` that the requests call.
    method: &'static str,
    targets: BTreeMap<Nid, Arc<Target>>,
    changes: watch::Receiver<()>,
    events: Option<Events>,
    phases: watch::Receiver<Lifecycle>,
    /// How the node took part when it read the members.
    participation: Participation,
    overrides: u64,
    /// When those who wait for the hub have last tried again.
    looked: Duration,
}

impl<M: Machine> Drop for View<M> {
    fn drop(&mut self) {
        self.hub.close();
    }
}

impl<M: Machine> View<M> {
    pub(super) fn new(wiring: &Arc<NodeWiring>, hub: Arc<Hub<M>>, method: &'static str) -> View<M> {
        let me = wiring.me.key();
        let changes = wiring.cluster.group_changes.subscribe();
        View {
            wiring: wiring.clone(),
            hub,
            me,
            members: None,
            method,
            targets: BTreeMap::new(),
            changes,
            events: None,
            phases: wiring.stage.subscribe(),
            participation: Participation::default(),
            overrides: wiring.stage.borrow().overrides(),
            looked: Duration::ZERO,
        }
    }

    /// Waits briefly until the node has joined, so that it does not take itself for the only member.
    pub(super) async fn begin(&mut self) {
        // without events, a restart is noticed at the next contact
        self.events = self.wiring.actors.ask_membership(Subscribe(Client::NODE)).await.and_then(|events| events).ok();
        let joined = async {
            tokio::select! {
                biased;
                _ = self.wiring.until_joined() => {}
                () = self.wiring.stage.until(|machine| machine.phase() != Phase::Starting) => {}
            }
        };
        // those who wait look at their deadlines meanwhile
        let waking = async {
            loop {
                tokio::select! {
                    biased;
                    () = self.hub.work.notified(), if !self.hub.is_awaited() => {}
                    () = self.wiring.time.clock.sleep(SOON), if self.hub.is_awaited() => self.hub.note_progress(),
                }
            }
        };
        let _ = timeout(self.wiring.time.clock.to_real(PATIENCE), select(pin!(joined), pin!(waking))).await;
        self.changes.mark_changed();
    }

    /// Waits for a notice. None is lost if the wait is cancelled.
    pub(super) async fn noticed(&mut self) -> Notice {
        loop {
            let event =
                async { if let Some(events) = &mut self.events { events.next().await } else { pending().await } };
            tokio::select! {
                biased;
                Ok(()) = self.changes.changed() => return Notice::Changed,
                Ok(()) = self.phases.changed() => {
                    let machine = self.phases.borrow();
                    if std::mem::replace(&mut self.overrides, machine.overrides()) != self.overrides {
                        self.changes.mark_changed();
                        return Notice::Declared;
                    } else if Participation::of(&machine) != self.participation {
                        return Notice::Changed;
                    }
                }
                event = event => match event {
                    Some(Event::Rejoined(peer) | Event::Joined(peer)) => return Notice::Restarted(vec![peer.node.key()]),
                    Some(Event::Lagged { .. }) => return Notice::Restarted(self.keys().collect()),
                    Some(_) => {}
                    None => self.events = None,
                },
            }
        }
    }

    /// Reads the members again, and returns whether they have changed.
    pub(super) async fn read(&mut self) -> bool {
        let Ok(read) = self.wiring.actors.groups.deliver(Members(self.hub.gid.clone())).await else { return false };
        let former = std::mem::replace(&mut self.members, read.ok());
        let was_outside = self.participation.is_outside;
        self.participation = Participation::of(&self.wiring.stage.borrow());
        let has_changed = former.as_ref().map(Arc::as_ptr) != self.members.as_ref().map(Arc::as_ptr)
            || was_outside != self.participation.is_outside;
        self.targets.retain(|_, _| !has_changed);
        has_changed
    }

    /// Whether the node is a member of the group. One that has left the cluster still lists its groups.
    pub(super) fn is_member(&self) -> bool {
        !self.participation.is_outside && self.members.as_ref().is_some_and(|members| members.contains(&self.me))
    }

    /// Whether the node is in its cluster, and knows that the group goes on without it.
    pub(super) fn is_former_member(&self) -> bool {
        let is_outsider = self.members.as_ref().is_some_and(|members| !members.contains(&self.me));
        is_outsider && self.is_settled() && !self.participation.is_outside
    }

    /// Whether the node knows who the members are.
    pub(super) fn is_settled(&self) -> bool {
        self.participation.knows_members
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Nid> {
        let members = if self.participation.is_outside { None } else { self.members.as_ref() };
        members.into_iter().flat_map(|members| members.iter()).map(|(_, member)| member.nid)
    }

    /// Draws another member of this node's zone.
    pub(super) fn near_member(&self) -> Option<Nid> {
        let zones = self.wiring.cluster.facts.zones()?;
        let near = Vec::from_iter(
            self.keys().filter(|key| *key != self.me && zones.distance(&self.me, key) == Distance::Near),
        );
        near.get(self.wiring.random.draw().checked_rem(near.len() as u64)? as usize).copied()
    }

    /// Returns where the requests for a member go, or `None` if it has left the group.
    pub(super) fn target(&mut self, to: Nid) -> Option<Arc<Target>> {
        let member = self.members.as_ref()?.by_nid(&to)?;
        Some(self.targets.entry(to).or_insert_with(|| target(&member.node, self.method, &self.hub.gid)).clone())
    }

    /// Returns where the requests for a node of the cluster go that is no member, such as a former one.
    pub(super) fn target_outside(&self, to: Nid) -> Option<Arc<Target>> {
        let all = self.wiring.cluster.views.borrow().get(&Gid::all()).ok()?;
        Some(target(&all.by_nid(&to)?.node, self.method, &self.hub.gid))
    }

    /// Waits until a time of the hub, or for ever. While others wait for the hub, it returns soon, so that they can try again.
    pub(super) fn sleep_until(&self, time: Option<Duration>) -> impl Future<Output = ()> + Send + use<M> {
        let time = time.into_iter().chain(self.hub.is_awaited().then_some(self.looked + SOON)).min();
        let clock = self.wiring.time.clock;
        let left = time.map(|time| time.saturating_sub(self.hub.now()));
        async move {
            match left {
                None => pending().await,
                Some(Duration::ZERO) => {}
                Some(left) => clock.sleep(left).await,
            }
        }
    }

    /// Lets those who wait for the hub try again.
    pub(super) fn note_progress(&mut self) {
        self.looked = self.hub.now();
        self.hub.note_progress();
    }
}

/// What a hub needs to know of the node's lifecycle.
#[derive(Clone, Copy, Default, PartialEq)]
struct Participation {
    knows_members: bool,
    /// Whether the node has left its groups.
    is_outside: bool,
}

impl Participation {
    fn of(lifecycle: &Lifecycle) -> Participation {
        Participation { knows_members: lifecycle.knows_members(), is_outside: lifecycle.is_outside() }
    }
}

/// Returns the queue for the requests of one method and one group to a node.
pub(super) fn target(node: &NodeAddr, method: &str, gid: &Gid) -> Arc<Target> {
    Arc::new(Target::new(node.bare(), format!("comm/{method}/{gid}").into()))
}

/// Waits until a hub knows that its node is a member of the group.
///
/// # Errors
/// [`ErrorKind::UnknownGroup`] if the node is none, [`ErrorKind::Busy`] if it is still joining at the caller's deadline, and
/// [`ErrorKind::Stopping`].
pub(crate) async fn require_member<M: Machine>(caller: &Caller, hub: &Hub<M>) -> Result<(), CallError> {
    caller.refuse_new_work()?;
    let gid = &hub.gid;
    let me = &caller.wiring().me;
    let end = caller.is_joining().then(|| caller.time_limit().instant());
    loop {
        refuse_after_leaving(&caller.wiring().me, &caller.wiring().stage, gid)?;
        if hub.is_member() {
            return Ok(());
        }
        if end.is_some_and(|end| Instant::now() >= end) {
            return Err(caller.not_known(&format_args!("the members of {gid}"), "a seed, or for --min-members"));
        }
        if !Box::pin(caller.members(gid)).await?.contains(&me.key()) {
            return Err(no_member(me, gid));
        }
        // the group can change again before the task has seen it, so this waits for one turn of the task
        let mut has_waited = false;
        hub.until(|machine, _| Ok((machine.is_member() || std::mem::replace(&mut has_waited, true)).then_some(())))
            .await?;
    }
}

pub(super) fn no_member(me: &NodeAddr, gid: &Gid) -> CallError {
    let why =
        format!("{me} is no member of {gid}, and only members have its topics and values; start it with --group {gid}");
    CallError::new(ErrorKind::UnknownGroup, why)
}

/// Refuses the topics and values of `groups` on a node that has left its cluster.
pub(crate) fn refuse_after_leaving(
    me: &NodeAddr,
    stage: &Stage,
    groups: &dyn std::fmt::Display,
) -> Result<(), CallError> {
    if !stage.has_left() {
        return Ok(());
    }
    let why = format!(
        "{me} has left its cluster, and only members have the topics and values of {groups}; `chinwag join` brings it back"
    );
    Err(CallError::new(ErrorKind::UnknownGroup, why))
}
