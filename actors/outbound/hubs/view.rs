//! [`View`]: what the task of a hub learns of its group, and how it asks the members.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, ErrorKind},
    envelope,
    group::Group,
    identity::{Gid, Nid},
    packed::read_result,
    topics::PATIENCE,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{sync::watch, time::timeout};

use crate::{
    cluster::{
        events::{Event, Events},
        hub::{Hub, Machine},
    },
    outbound::typed,
    wiring::{
        caller::Caller,
        doors::Doors,
        messages::{Members, Subscribe},
        outboxes::Target,
    },
};

/// Why the task of a hub has to look at the members.
pub(super) enum Notice {
    /// They may be others. [`View::read`] says which.
    Changed,
    /// These may be other processes than before.
    Restarted(Vec<Nid>),
}

/// Owns a hub for its task, and closes it when the task ends with the node.
pub(super) struct View<M: Machine> {
    pub doors: Arc<Doors>,
    pub hub: Arc<Hub<M>>,
    pub me: Nid,
    /// `None` while the node does not know the group.
    pub members: Option<Arc<Group>>,
    /// The method of `local.comm` that the requests call.
    method: &'static str,
    targets: BTreeMap<Nid, Arc<Target>>,
    changes: watch::Receiver<()>,
    events: Option<Events>,
    /// When those who wait for the hub have last tried again.
    looked: Duration,
}

impl<M: Machine> Drop for View<M> {
    fn drop(&mut self) {
        self.hub.close();
    }
}

impl<M: Machine> View<M> {
    pub(super) fn new(doors: &Arc<Doors>, hub: Arc<Hub<M>>, method: &'static str) -> View<M> {
        let (me, changes) = (doors.me.key(), doors.group_changes.subscribe());
        View {
            doors: doors.clone(),
            hub,
            me,
            members: None,
            method,
            targets: BTreeMap::new(),
            changes,
            events: None,
            looked: Duration::ZERO,
        }
    }

    /// Waits briefly until the node has joined, so that it does not take itself for the only member.
    pub(super) async fn begin(&mut self) {
        // without events, a restart is noticed at the next contact
        self.events = self.doors.ask_membership(Subscribe(Client::NODE)).await.and_then(|events| events).ok();
        let _ = timeout(self.doors.clock.to_real(PATIENCE), self.doors.until_joined()).await;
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
        let Ok(read) = self.doors.groups.deliver(Members(self.hub.gid.clone())).await else { return false };
        let former = std::mem::replace(&mut self.members, read.ok());
        let has_changed = former.as_ref().map(Arc::as_ptr) != self.members.as_ref().map(Arc::as_ptr);
        self.targets.retain(|_, _| !has_changed);
        has_changed
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Nid> {
        self.members.iter().flat_map(|members| members.iter()).map(|(_, member)| member.nid)
    }

    /// Sends a request now, over a link, and returns the future of its answer.
    pub(super) fn ask<R: Serialize, A: DeserializeOwned>(
        &mut self,
        to: Nid,
        request: &R,
        time_left: Duration,
    ) -> impl Future<Output = Result<A, CallError>> + Send + use<M, R, A> {
        let sent = self.members.as_ref().and_then(|members| members.by_nid(&to)).map(|member| {
            let target =
                || Arc::new(Target::new(member.node.bare(), format!("comm/{}/{}", self.method, self.hub.gid).into()));
            let call = Call::new(Gid::local(), "comm", self.method, Vec::new()).within(CallContext::new(time_left));
            typed::send(
                &self.doors,
                self.targets.entry(to).or_insert_with(target),
                call,
                envelope::seal(&self.hub.gid, &self.me, request),
            )
        });
        async move {
            let sent = sent.ok_or_else(|| CallError::new(ErrorKind::Unreachable, "the peer has left the group"))?;
            envelope::read_answer(&read_result::<String>(sent.await)?)
        }
    }

    /// Waits until a time of the hub, or for ever. While others wait for the hub, it returns soon, so that they can try again.
    pub(super) fn sleep_until(&self, time: Option<Duration>) -> impl Future<Output = ()> + Send + use<M> {
        const SOON: Duration = Duration::from_millis(20);
        let time = time.into_iter().chain(self.hub.is_awaited().then_some(self.looked + SOON)).min();
        let (clock, left) = (self.doors.clock, time.map(|time| time.saturating_sub(self.hub.now())));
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

/// Waits until a hub knows that its node is a member of the group.
///
/// # Errors
/// [`ErrorKind::UnknownGroup`] if the node is none, and [`ErrorKind::Stopping`].
pub(crate) async fn require_member<M: Machine>(caller: &Caller, hub: &Hub<M>) -> Result<(), CallError> {
    caller.refuse_new_work()?;
    while !hub.with(|machine| machine.is_member()) {
        let (gid, me) = (&hub.gid, &caller.doors().me);
        if !caller.members(gid).await?.contains(&me.key()) {
            let why = format!(
                "{me} is no member of {gid}, and only members have its topics and values; start it with --group {gid}"
            );
            return Err(CallError::new(ErrorKind::UnknownGroup, why));
        }
        // the group can change again before the task has seen it, so this waits for one turn of the task
        let mut has_waited = false;
        hub.until(|machine, _| Ok((machine.is_member() || std::mem::replace(&mut has_waited, true)).then_some(())))
            .await?;
    }
    Ok(())
}
