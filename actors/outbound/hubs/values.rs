//! Carries the writes of a [`Replica`] as rumors of `comm.merge`, and its comparisons as calls of `comm.compare`.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    PeerId as _,
    call::{CallError, DEFAULT_DEADLINE},
    envelope,
    identity::{Gid, Nid},
    link::posts::Letter,
    routing::mix,
    values::{Answer, Comparison, Entry, Key, Replica, Saved, Schedule, Step},
};
use futures_util::future::join;

use super::view::{Notice, View, require_member};
use crate::{
    cluster::hub::{Hub, Values},
    outbound::bundling::spread,
    wiring::{caller::Caller, doors::Doors, messages::Save},
};

/// The time for the first question of a comparison, whose answer is small. A guess. A newcomer asks the next member after it.
const FIRST_ANSWER: Duration = Duration::from_secs(2);

/// Returns the values of a group, and starts their task unless it runs. A new replica begins with `saved`.
pub(crate) fn hub(doors: &Arc<Doors>, gid: &Gid, saved: Saved) -> Arc<Hub<Values>> {
    let (hub, is_new) = doors.hubs.values.find_or(gid, || {
        let replica = Replica::new(new_writer(doors), doors.hubs.unsaved.is_some().then_some(saved));
        Hub::new(
            gid.clone(),
            Values { replica, schedule: Schedule::default(), is_member: false },
            doors.clock,
            doors.started,
        )
    });
    if is_new {
        // a node that has ended drops the task, which closes the hub
        let _ = doors.post(Box::pin(run(View::new(doors, hub.clone(), "compare"))));
    }
    hub
}

/// Nodes can be given the same seed, so the draw alone would not do.
fn new_writer(doors: &Doors) -> u64 {
    mix(mix(doors.hubs.epoch) ^ doors.offers.draw()) ^ doors.nid.bits()
}

/// Makes a write, which gets the time since the node started and the time of day. Returns once it is on the disk, if the node has one, and
/// a first member has it or none has answered.
pub(crate) async fn write(
    caller: &Caller,
    hub: &Hub<Values>,
    write: impl FnOnce(&mut Replica, Duration, u64) -> Result<(Key, Entry), CallError>,
) -> Result<(), CallError> {
    require_member(caller, hub).await?;
    let (doors, now) = (caller.doors(), hub.now());
    let written = hub.with(|values| write(&mut values.replica, now, doors.time_of_day()))?;
    doors.hubs.touch();
    let spreading = async {
        // only nodes may call `comm.merge`, whoever has asked for the write
        let letter = Letter { method: "merge".into(), message: envelope::seal(&hub.gid, &doors.nid, &written) };
        spread(&Caller::new(doors.clone()), (&hub.gid, &"comm".into()), letter, None).await?.await
    };
    let saving = async { doors.hubs.unsaved.is_none() || doors.lifecycle.deliver(Save).await.unwrap_or(false) };
    let (spread, is_saved) = join(spreading, saving).await;
    if let Err(why) = spread {
        log::debug!(target: "chinwag::values", cause:% = why; "a write in {} is left to comparisons: {why}", hub.gid);
    }
    let unsaved = || {
        CallError::other("the value is written, but not saved until this node can write to its disk again").of_handler()
    };
    if is_saved { Ok(()) } else { Err(unsaved()) }
}

async fn run(mut view: View<Values>) {
    view.begin().await;
    let (removal_time, mut swept) = (view.doors.hubs.removal_time, view.hub.now());
    loop {
        let due = view.hub.with(|values| values.is_member.then(|| values.schedule.due()));
        let (hub, waking) = (view.hub.clone(), view.sleep_until(due));
        tokio::select! {
            biased;
            notice = view.noticed() => take_notice(&mut view, notice).await,
            () = waking => {}
            () = hub.work.notified() => continue,
        }
        drop(hub);
        let is_empty = |values: &mut Values| values.replica.figures().bytes == 0 && !values.replica.has_unsaved();
        if view.members.is_none() && view.hub.with(is_empty) && view.doors.hubs.values.remove_unused(&view.hub) {
            return;
        }
        let hub = view.hub.clone();
        let now = hub.now();
        if now >= swept + removal_time / 4 {
            hub.with(|values| values.replica.forget_removals(now, removal_time));
            swept = now;
        }
        // writers do not wait for the comparison
        view.note_progress();
        if let Some(members) =
            view.members.clone().filter(|_| hub.with(|values| values.is_member && values.schedule.due() <= now))
        {
            if let Some(peer) =
                hub.with(|values| values.schedule.begin(now, &view.me, &members, view.doors.offers.draw()))
            {
                let outcome = compare(&mut view, peer).await.inspect_err(|why| report(&hub.gid, peer, why));
                hub.with(|values| values.schedule.end(hub.now(), members.len() - 1, outcome.ok()));
            }
            view.doors.hubs.touch();
            view.note_progress();
        }
    }
}

async fn take_notice(view: &mut View<Values>, notice: Notice) {
    match notice {
        Notice::Restarted(members) => {
            view.hub.with(|values| members.into_iter().for_each(|member| values.schedule.restarted(member)))
        }
        Notice::Changed if view.read().await => view.hub.with(|values| {
            values.is_member = view.members.as_ref().is_some_and(|members| members.contains(&view.me));
            match &view.members {
                Some(members) => values.schedule.set_members(&view.me, members),
                None => {
                    values.replica.clear(new_writer(&view.doors));
                    values.schedule = Schedule::default();
                    view.doors.hubs.touch();
                }
            }
        }),
        Notice::Changed => {}
    }
}

/// Pulls what a peer has. Returns whether the two differed, and whether the peer has caught up.
async fn compare(view: &mut View<Values>, peer: Nid) -> Result<(bool, bool), CallError> {
    let (mut comparison, mut question) = view.hub.with(|values| Comparison::begin(&values.replica));
    let mut outcome = None;
    loop {
        let time_left = if outcome.is_none() { FIRST_ANSWER } else { DEFAULT_DEADLINE };
        let (answer, has_caught_up): (Answer, bool) = view.ask(peer, &question, time_left).await?;
        let outcome = *outcome.get_or_insert((answer.shows_difference(), has_caught_up));
        match view.hub.with(|values| comparison.next(view.hub.now(), &mut values.replica, answer))? {
            Step::Ask(next) => question = next,
            Step::Done => return Ok(outcome),
        }
    }
}

fn report(gid: &Gid, peer: Nid, why: &CallError) {
    // the membership reports members that do not answer
    let level = if why.kind == CallError::limit_exceeded("").kind { log::Level::Error } else { log::Level::Debug };
    log::log!(target: "chinwag::values", level, cause:% = why; "the values of {gid} were not compared with {}: {why}", peer.sid());
}
