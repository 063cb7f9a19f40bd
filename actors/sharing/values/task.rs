//! Carries the writes of a [`Replica`] as rumors of `comm.merge`, and its comparisons as calls of `comm.compare`.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    PeerId as _,
    call::{CallError, ErrorKind},
    envelope,
    identity::{Gid, Nid},
    lifecycle::Phase,
    path::{
        self,
        Outcome::{Ending, Refused, Unsupported},
    },
    routing::mix,
    stream::Letter,
    swim::Status,
    values::{
        Answer, Comparison, ComparisonReply, ComparisonRequest, Outcome, Purpose, Question, Replica, Saved, Schedule,
        Seen, Step, ValueWrite,
    },
};
use futures_util::{
    StreamExt as _,
    future::{join, try_join_all},
    stream::FuturesUnordered,
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::holding::{Holder, ask, until_held};
use crate::{
    outbound::{bundling::gossip, detours::has_witness},
    runtime::{backoff::Backoff, errors::stopping},
    sharing::{
        hub::{Hub, Values},
        view::{Notice, View, require_member},
    },
    wiring::{
        caller::Caller,
        messages::{ConfirmMembers, PeersWith, SaveChanges},
        node_wiring::NodeWiring,
        outboxes::Target,
    },
};

/// The pause after a question that the actor of membership could not take. A guess.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The pause after no node of the cluster has answered. A guess.
const WITNESS_PAUSE: Duration = Duration::from_secs(1);

/// The pause after no member has taken the values of a former one. It doubles from the first to the second. Both are guesses.
const HAND_OVER_PAUSE: [Duration; 2] = [Duration::from_millis(5), Duration::from_secs(30)];

/// Returns the values of a group, and starts their task unless it runs. A new replica begins with `saved`.
pub(crate) fn hub(wiring: &Arc<NodeWiring>, gid: &Gid, saved: Saved) -> Arc<Hub<Values>> {
    let (hub, is_new) = wiring.hubs().values.find_or(gid, || {
        let replica = Replica::new(new_writer(wiring), wiring.hubs().unsaved.is_some().then_some(saved))
            .keeping_removals(wiring.hubs().removal_time)
            .within(&wiring.hubs().value_bytes);
        let mut schedule = Schedule::default();
        if wiring.hubs().was_whole(gid).is_some() || wiring.stage.borrow().overrides() > 0 {
            schedule.resume();
        }
        let values = Values { replica, schedule, member_since: None, is_used: false, is_handed_over: false };
        Hub::new(gid.clone(), values, wiring.time.uptime)
    });
    if is_new {
        // a node that has ended drops the task, which closes the hub
        let _ = wiring.post(Box::pin(run(View::new(wiring, hub.clone(), "compare"))));
    }
    hub
}

/// Nodes can be given the same seed, so the draw alone would not do.
fn new_writer(wiring: &NodeWiring) -> u64 {
    mix(mix(wiring.hubs().epoch) ^ wiring.random.draw()) ^ wiring.nid.bits()
}

/// Makes writes, which get the time since the node started and the time of day. Returns once they are on the disk, if the node has one,
/// and a first member has them or none has answered. A write that `is_replicated` fails unless another member confirms that it holds it.
pub(crate) async fn write<W: IntoIterator<Item = ValueWrite>>(
    caller: &Caller,
    hub: &Hub<Values>,
    is_replicated: bool,
    write: impl FnOnce(&mut Replica, Duration, u64) -> Result<W, CallError>,
) -> Result<(), CallError> {
    let wiring = caller.wiring();
    let deadline = caller.time_limit().instant();
    require_member(caller, hub).await?;
    if is_replicated && caller.members(&hub.gid).await?.len() < 2 {
        let why = format!("nothing is written, because {} has no other member that could hold the value", hub.gid);
        return Err(CallError::new(ErrorKind::Unreachable, why));
    }
    let era = wiring.cluster.views.borrow().era(&hub.gid);
    let mut dots = Seen::default();
    let letters = {
        let writes = hub.with(|values| {
            values.replica.set_era(era);
            write(&mut values.replica, hub.now(), wiring.time.time_of_day())
        })?;
        let mut letters = Vec::new();
        for write in writes {
            if is_replicated {
                dots.add(write.entry.dot);
            }
            letters.push(Letter { method: "merge".into(), message: envelope::seal(&hub.gid, &wiring.nid, &write) });
        }
        letters
    };
    if is_replicated && letters.is_empty() {
        // an earlier call may have made the change, and failed before another member had it
        dots = hub.with(|values| values.replica.seen().clone());
    }
    wiring.hubs().touch();
    let spreading = spread(wiring.clone(), hub.gid.clone(), letters);
    let sharing = async {
        if !is_replicated {
            spreading.await;
            return Ok(());
        }
        // the writer's thread may have no timers
        let (tell, told) = oneshot::channel();
        let node = wiring.clone();
        let gid = hub.gid.clone();
        wiring.post(Box::pin(async move {
            let held = async {
                spreading.await;
                until_held(&node, &gid, &dots, Holder::InAnotherZone).await
            };
            let silent = || {
                CallError::new(
                    ErrorKind::DeadlineExceeded,
                    if node.cluster.facts.zones().is_some() {
                        "no member of another zone has answered in time"
                    } else {
                        "no other member has answered in time"
                    },
                )
            };
            drop(tell.send(timeout_at(deadline, held).await.unwrap_or_else(|_| Err(silent()))));
        }))?;
        told.await.unwrap_or_else(|_| Err(stopping(&"this write")))
    };
    let saving = async {
        wiring.hubs().unsaved.is_none() || wiring.actors.lifecycle.deliver(SaveChanges).await.unwrap_or(false)
    };
    let why = match join(sharing, saving).await {
        (Ok(()), true) => return Ok(()),
        (Err(why), _) => {
            CallError::new(why.kind, format!("the value is written on this node, and may end with it: {}", why.message))
        }
        (_, false) => {
            CallError::other("the value is written, but not saved until this node can write to its disk again")
        }
    };
    Err(why.of_handler())
}

/// Sends writes as rumors, and waits for a first member.
async fn spread(wiring: Arc<NodeWiring>, gid: Gid, letters: Vec<Letter>) {
    // only nodes may call `comm.merge`, whoever has asked for the write
    let node = Caller::new(wiring);
    let spreading = async {
        let mut under_way = Vec::new();
        for letter in letters {
            under_way.push(gossip(&node, (&gid, &"comm".into()), letter, None).await?);
        }
        try_join_all(under_way).await
    };
    if let Err(why) = spreading.await {
        log::debug!(target: "chinwag::values", cause:% = why; "a write in {gid} is left to comparisons: {why}");
    }
}

async fn run(mut view: View<Values>) {
    view.begin().await;
    let removal_time = view.wiring.hubs().removal_time;
    let mut swept = view.hub.now();
    let mut under_way = FuturesUnordered::new();
    let mut confirming = FuturesUnordered::new();
    let mut witnessing = FuturesUnordered::new();
    let mut handing = FuturesUnordered::new();
    loop {
        let due = view.hub.with(|values| {
            // a sweep also notes whether members are away, so none may be left out
            let sweep = (values.replica.figures().removals > 0).then_some(swept + removal_time / 4);
            values.member_since.map(|_| values.schedule.due().min(sweep.unwrap_or(Duration::MAX)))
        });
        let hub = view.hub.clone();
        let waking = view.sleep_until(due);
        let mut has_news = true;
        tokio::select! {
            biased;
            notice = view.noticed() => take_notice(&mut view, notice).await,
            Some((peer, outcome)) = under_way.next() => {
                let members = view.members.clone().unwrap_or_default();
                if let Some(outcome) = outcome {
                    hub.with(|values| values.schedule.ended(hub.now(), peer, &members, outcome));
                }
                view.wiring.hubs().touch();
            }
            Some(is_confirmed) = confirming.next() => hub.with(|values| values.schedule.take_confirmation(is_confirmed)),
            Some(()) = witnessing.next() => {}
            Some(()) = handing.next() => hub.with(|values| values.is_handed_over = true),
            () = waking => {}
            // this may be somebody who has only begun to wait
            () = hub.work.notified() => has_news = false,
        }
        let now = hub.now();
        if now >= swept + removal_time / 4 {
            forget_removals(&view.wiring, &hub).await;
            swept = now;
        }
        if !view.is_former_member() || !hub.with(|values| values.has_to_hand_over()) {
            handing.clear();
        } else if handing.is_empty() {
            handing.push(hand_over(view.wiring.clone(), hub.clone()));
        }
        if let Some(members) = view.members.clone()
            && hub.with(|values| values.member_since.is_some())
        {
            if !hub.with(|values| values.schedule.has_caught_up()) {
                let near = view.near_member();
                let is_ready = view.wiring.stage.phase() == Phase::Ready;
                hub.with(|values| {
                    values.schedule.set_near(near);
                    values.schedule.set_needs_confirmation(!is_ready);
                });
            }
            while let Some(peer) =
                hub.with(|values| values.schedule.next(now, &view.me, &members, view.wiring.random.draw()))
            {
                let wiring = view.wiring.clone();
                let hub = hub.clone();
                let target = view.target(peer).or_else(|| view.target_outside(peer));
                // a third member passes the values on by its own comparisons
                let has_substitute =
                    members.len() > 2 && members.contains(&peer) && hub.with(|values| values.schedule.has_caught_up());
                under_way.push(async move { (peer, compare(&wiring, &hub, peer, target, has_substitute).await) });
            }
            if hub.with(|values| values.schedule.request_confirmation(&members)) {
                confirming.push(confirm_members(view.wiring.clone()));
            }
            if witnessing.is_empty() && hub.with(|values| values.schedule.awaits_outsider()) {
                witnessing.push(seek_witness(view.wiring.clone(), hub.clone()));
            }
        }
        drop(hub);
        if has_news {
            view.note_progress();
        }
        if is_needless(&view) && view.wiring.hubs().values.remove_unused(&view.hub) {
            return;
        }
    }
}

/// Drops the removals that no member needs any more.
async fn forget_removals(wiring: &NodeWiring, hub: &Hub<Values>) {
    if hub.with(|values| values.replica.figures().removals == 0) {
        return;
    }
    let mut away = Vec::new();
    for status in [Status::Suspect, Status::Failed] {
        away.extend(wiring.actors.ask_membership(PeersWith(status)).await.unwrap_or_default());
    }
    hub.with(|values| {
        if !away.is_empty() {
            values.replica.note_absence(hub.now());
        }
        values.replica.forget_removals(hub.now(), wiring.hubs().removal_time, wiring.time.time_of_day());
    });
}

/// Gives the values to a member of a group that this node was removed from. The members may not have heard of that edit yet.
async fn hand_over(wiring: Arc<NodeWiring>, hub: Arc<Hub<Values>>) {
    let seen = hub.with(|values| values.replica.seen().clone());
    let mut backoff = Backoff::new(HAND_OVER_PAUSE[0], HAND_OVER_PAUSE[1]);
    let mut changes = wiring.cluster.group_changes.subscribe();
    while until_held(&wiring, &hub.gid, &seen, Holder::Any).await.is_err() {
        tokio::select! {
            biased;
            Ok(()) = changes.changed() => {}
            () = wiring.time.clock.sleep(backoff.pause()) => {}
        }
    }
}

/// Waits until a member has the values of a group that this node is no longer in, or until a deadline.
pub(crate) async fn until_handed_over(wiring: &NodeWiring, gid: &Gid, deadline: Instant) {
    let Some(hub) = wiring.hubs().values.find(gid) else { return };
    let members = wiring.cluster.views.borrow().get(gid).unwrap_or_default();
    if !members.is_empty() && !members.contains(&wiring.nid) {
        let handed_over = hub.until(|values, _| Ok(if values.has_to_hand_over() { None } else { Some(()) }));
        // the task of the hub goes on with it in any case
        let _ = timeout_at(deadline, handed_over).await;
    }
}

/// Asks whether any node of the cluster answers, and pauses if none does.
async fn seek_witness(wiring: Arc<NodeWiring>, hub: Arc<Hub<Values>>) {
    if has_witness(&wiring, wiring.nid).await {
        hub.with(|values| values.schedule.note_witness());
    } else {
        wiring.time.clock.sleep(WITNESS_PAUSE).await;
    }
}

/// Returns whether the node can rely on its list of members.
pub(crate) async fn confirm_members(wiring: Arc<NodeWiring>) -> bool {
    match wiring.actors.ask_membership(ConfirmMembers).await.flatten() {
        Ok(is_confirmed) => is_confirmed,
        // a node without membership is given its members
        Err(why) if why.kind == ErrorKind::Unsupported => true,
        Err(_) => {
            wiring.time.clock.sleep(RETRY_PAUSE).await;
            false
        }
    }
}

/// Whether the hub can go, so that a group without values costs nothing.
fn is_needless(view: &View<Values>) -> bool {
    let (is_blank, has_caught_up, is_sure, is_used) = view.hub.with(|Values { replica, schedule, is_used, .. }| {
        let is_blank = replica.figures().bytes == 0 && !replica.has_unsaved();
        let has_caught_up = schedule.has_caught_up() && schedule.has_had_company() && !schedule.expects_values();
        (is_blank, has_caught_up, schedule.is_sure(), *is_used)
    });
    if has_caught_up {
        view.wiring.hubs().note_whole(&view.hub.gid, Some(is_sure && view.is_member()));
    }
    is_blank && (view.members.is_none() || has_caught_up && !is_used)
}

async fn take_notice(view: &mut View<Values>, notice: Notice) {
    match notice {
        Notice::Restarted(members) => view.hub.with(|values| {
            for member in members {
                values.schedule.restarted(member);
            }
        }),
        Notice::Declared => view.hub.with(|values| values.schedule.declare_caught_up()),
        Notice::Changed => {
            let has_changed = view.read().await;
            let era = view.wiring.cluster.views.borrow().era(&view.hub.gid);
            view.hub.with(|values| {
                values.replica.set_era(era);
                if values.replica.has_unsaved() {
                    view.wiring.hubs().touch();
                }
                let since = values.member_since.unwrap_or(view.hub.now());
                let was_member =
                    std::mem::replace(&mut values.member_since, view.is_member().then_some(since)).is_some();
                values.is_handed_over &= !view.is_member();
                match &view.members {
                    _ if !has_changed => {}
                    Some(members) => {
                        if was_member && !view.is_member() && values.schedule.has_caught_up() {
                            values.schedule.resume();
                        }
                        values.schedule.set_members(&view.me, members);
                    }
                    None => {
                        values.replica.clear(new_writer(&view.wiring));
                        values.schedule = Schedule::default();
                        view.wiring.hubs().touch();
                    }
                }
                values.schedule.set_settled(view.is_settled());
            });
        }
    }
}

/// Pulls what a peer has. Returns `None` if the comparison was dropped.
async fn compare(
    wiring: &Arc<NodeWiring>,
    hub: &Hub<Values>,
    peer: Nid,
    target: Option<Arc<Target>>,
    has_substitute: bool,
) -> Option<Outcome> {
    let Some(target) = target else { return Some(Outcome::Absent) };
    let pulled = pull(wiring, hub, peer, &target, has_substitute).await;
    wiring.reports.transfers.note("values", &hub.gid, peer, &pulled);
    let why = match pulled {
        Ok(outcome) => return outcome,
        Err(why) => why,
    };
    // the membership reports members that do not answer
    let level = if why.kind == CallError::limit_exceeded("").kind { log::Level::Error } else { log::Level::Debug };
    log::log!(target: "chinwag::values", level, cause:% = why; "the values of {} were not compared with {}: {why}", hub.gid, peer.sid());
    Some(match why.kind {
        // such a node gives this one nothing, however long it waits
        ErrorKind::Forbidden | ErrorKind::Unauthorized => Outcome::Absent,
        _ if matches!(path::Outcome::of_error(&why), Ending | Refused | Unsupported) => Outcome::Absent,
        // an address that has never answered anybody has not been given values either
        _ if Caller::new(wiring.clone()).unreachable().await.contains(&peer) => Outcome::Absent,
        _ => {
            if hub.with(|values| values.schedule.lacks_witness()) && has_witness(wiring, peer).await {
                hub.with(|values| values.schedule.note_witness());
            }
            Outcome::Silent
        }
    })
}

async fn pull(
    wiring: &Arc<NodeWiring>,
    hub: &Hub<Values>,
    peer: Nid,
    target: &Arc<Target>,
    has_substitute: bool,
) -> Result<Option<Outcome>, CallError> {
    let ((comparison, question), waits) =
        hub.with(|values| (Comparison::begin(&values.replica), values.schedule.waits_for(&peer)));
    let purpose = if waits { Purpose::Follow } else { Purpose::Compare };
    let pulling = Pulling { wiring, hub, peer, target, purpose, has_substitute };
    let is_first = true;
    let ComparisonReply { answer, has_caught_up, is_ready, .. } = pulling.ask(question, is_first).await?;
    let differed = answer.shows_difference();
    if !pulling.pull_all(comparison, answer).await? {
        return Ok(None);
    }
    if is_ready {
        hub.with(|values| values.schedule.note_ready_member());
    }
    Ok(Some(Outcome::Pulled { differed, has_caught_up }))
}

/// The requests of one comparison.
struct Pulling<'a> {
    wiring: &'a Arc<NodeWiring>,
    hub: &'a Hub<Values>,
    peer: Nid,
    target: &'a Arc<Target>,
    purpose: Purpose,
    has_substitute: bool,
}

impl Pulling<'_> {
    async fn ask(&self, question: Question, is_first: bool) -> Result<ComparisonReply, CallError> {
        let request = ComparisonRequest { question, purpose: self.purpose, write: None };
        ask(self.wiring, &self.hub.gid, self.peer, self.target, &request, is_first, self.has_substitute).await
    }

    /// Carries a comparison from its first answer to its end. Returns false if it is dropped.
    async fn pull_all(&self, mut comparison: Comparison, mut answer: Answer) -> Result<bool, CallError> {
        let parts = loop {
            let question = match self.take(&mut comparison, answer)? {
                Some(Step::Ask(next)) => next,
                step => return Ok(step.is_some()),
            };
            let parts = self.hub.with(|values| comparison.split(&values.replica));
            if !parts.is_empty() {
                break parts;
            }
            let is_first = false;
            answer = self.ask(question, is_first).await?.answer;
        };
        let pulling = parts.into_iter().map(|(part, question)| self.pull_part(part, question));
        if try_join_all(pulling).await?.contains(&false) {
            return Ok(false);
        }
        self.hub.with(|values| comparison.finish(&mut values.replica))?;
        Ok(true)
    }

    /// Takes an answer. Returns `None` if the comparison is dropped, because this node pulls from another peer.
    fn take(&self, comparison: &mut Comparison, answer: Answer) -> Result<Option<Step>, CallError> {
        self.hub.with(|values| {
            let step = comparison.next(self.hub.now(), &mut values.replica, answer)?;
            Ok((matches!(step, Step::Done) || values.schedule.pulls_from(self.peer)).then_some(step))
        })
    }

    /// Pulls the pages of a part. Returns false if the comparison is dropped.
    async fn pull_part(&self, mut part: Comparison, mut question: Question) -> Result<bool, CallError> {
        loop {
            let is_first = false;
            let answer = self.ask(question, is_first).await?.answer;
            match self.take(&mut part, answer)? {
                Some(Step::Ask(next)) => question = next,
                step => return Ok(step.is_some()),
            }
        }
    }
}
