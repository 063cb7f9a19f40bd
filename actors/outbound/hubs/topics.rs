//! Carries the feeds of [`Topics`], as calls of `comm.feed`.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, DEFAULT_DEADLINE, ErrorKind},
    identity::Gid,
    routing::mix,
    topics::{Answer, Failure, Sending, Topics},
};
use futures_util::{FutureExt as _, StreamExt as _, future::join_all, stream::FuturesUnordered};
use tokio::{task::coop::consume_budget, time::timeout};

use super::view::{Notice, View};
use crate::{cluster::hub::Hub, wiring::doors::Doors};

/// How long a node that stops waits for its last messages. A guess: a few round trips, and a small part of the time for its farewell.
const LAST_WORDS: Duration = Duration::from_millis(300);

/// Returns the topics of a group, and starts their task unless it runs.
pub(crate) fn hub(doors: &Arc<Doors>, gid: &Gid) -> Arc<Hub<Topics>> {
    let (hub, is_new) = doors.hubs.topics.find_or(gid, || {
        let topics = Topics::new(doors.me.key(), mix(doors.hubs.epoch) ^ doors.offers.draw(), doors.hubs.config);
        Hub::new(gid.clone(), topics, doors.clock, doors.started)
    });
    if is_new {
        // a node that has ended drops the task, which closes the hub
        let _ = doors.post(Box::pin(run(View::new(doors, hub.clone(), "feed"))));
    }
    hub
}

async fn run(mut view: View<Topics>) {
    view.begin().await;
    let mut under_way = FuturesUnordered::new();
    loop {
        // publishers on other threads can have work ready all the time
        consume_budget().await;
        let (requests, wake) = view.hub.with(|topics| topics.requests(view.hub.now()));
        for Sending { to, token, request } in requests {
            under_way.push(
                view.ask::<_, Answer>(to, &request, DEFAULT_DEADLINE)
                    .map(move |answer| (to, token, answer.map_err(failure))),
            );
        }
        let (hub, waking) = (view.hub.clone(), view.sleep_until(wake));
        let notice = tokio::select! {
            biased;
            notice = view.noticed() => Some(notice),
            Some(first) = under_way.next() => {
                let others: Vec<_> = std::iter::from_fn(|| under_way.next().now_or_never().flatten()).collect();
                let now = hub.now();
                hub.with(|topics| [first].into_iter().chain(others).for_each(|(to, token, answer)| topics.answered(now, to, token, answer)));
                None
            }
                        () = waking => None,
            () = hub.work.notified() => continue,
        };
        drop(hub);
        match notice {
            Some(Notice::Changed) if view.read().await => {
                view.hub.with(|topics| topics.set_members(view.hub.now(), view.keys()))
            }
            Some(Notice::Restarted(members)) => {
                view.hub.with(|topics| members.iter().for_each(|member| topics.contact(member)))
            }
            _ => {}
        }
        if view.members.is_none() && view.doors.hubs.topics.remove_unused(&view.hub) {
            return;
        }
        view.note_progress();
    }
}

fn failure(why: CallError) -> Failure {
    match why.kind {
        _ if why.lacks_method() => Failure::Unable,
        ErrorKind::Stopping => Failure::Gone,
        _ if why.is_refusal() => Failure::Gone,
        _ => Failure::Silent,
    }
}

/// Sends the last messages of a node that stops, and tells the members that there are no more. Subscribers then get no gap.
pub(crate) async fn end(doors: &Doors) {
    let hubs = doors.hubs.topics.all();
    let flushed = hubs.iter().map(|hub| {
        hub.with(Topics::end);
        hub.work.notify_one();
        hub.until(|topics, now| Ok(topics.is_flushed(now).then_some(())))
    });
    if !hubs.is_empty() {
        // a member that has not heard of the end reports a gap
        let _ = timeout(doors.clock.to_real(LAST_WORDS), join_all(flushed)).await;
    }
}
