//! Carries the feeds of [`Topics`], as calls of `comm.feed`.

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallError, DEFAULT_DEADLINE},
    envelope::{self, InCluster},
    identity::Gid,
    path::Outcome,
    routing::mix,
    topics::{Answer, Failure, Sending, Topics},
};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::task::coop::consume_budget;

use crate::{
    outbound::requests::{MemberRequest, is_direct, send},
    sharing::{
        hub::Hub,
        view::{Notice, View},
    },
    wiring::node_wiring::NodeWiring,
};

/// Returns the topics of a group, and starts their task unless it runs.
pub(crate) fn hub(wiring: &Arc<NodeWiring>, gid: &Gid) -> Arc<Hub<Topics>> {
    let (hub, is_new) = wiring.hubs().topics.find_or(gid, || {
        let topics =
            Topics::new(wiring.me.key(), mix(wiring.hubs().epoch) ^ wiring.random.draw(), wiring.hubs().config);
        Hub::new(gid.clone(), topics.within(&wiring.hubs().topic_bytes), wiring.time.uptime)
    });
    if is_new {
        // a node that has ended drops the task, which closes the hub
        let _ = wiring.post(Box::pin(run(View::new(wiring, hub.clone(), "feed"))));
    }
    hub
}

async fn run(mut view: View<Topics>) {
    view.begin().await;
    let mut under_way = FuturesUnordered::new();
    loop {
        // publishers on other threads can have work ready all the time
        consume_budget().await;
        let stalled = view.wiring.traffic.paths.stalled();
        let (requests, wake) = view.hub.with(|topics| {
            let now = view.hub.now();
            for member in stalled.as_deref().into_iter().flatten() {
                topics.note_stalled_path(now, member);
            }
            topics.requests(now)
        });
        for Sending { to, token, request } in requests {
            let cluster = &view.wiring.settings.cluster_name;
            let sealed = envelope::seal(&view.hub.gid, &view.me, &InCluster { cluster, request: &request });
            let hub = Arc::downgrade(&view.hub);
            let moves = move || {
                if let Some(hub) = hub.upgrade() {
                    hub.with(|topics| topics.moves(hub.now(), &to));
                }
            };
            let follows = request.follows_others();
            let sent = view.target(to).map(|target| {
                let request = MemberRequest {
                    member: to,
                    target,
                    method: "feed",
                    sealed,
                    answer_bytes: 0,
                    time_left: DEFAULT_DEADLINE,
                    follows,
                };
                (request.target.clone(), send(&view.wiring, request, moves))
            });
            let wiring = view.wiring.clone();
            let gid = view.hub.gid.clone();
            under_way.push(async move {
                let Some((target, sent)) = sent else { return (to, token, Err(Failure::Silent)) };
                let answer = sent.await.and_then(|text| read_answer(&text, is_direct(&wiring, to, &target.node)));
                wiring.reports.transfers.note("topics", &gid, to, &answer);
                (to, token, answer.map_err(failure))
            });
        }
        let hub = view.hub.clone();
        let waking = view.sleep_until(wake);
        let notice = tokio::select! {
            biased;
            notice = view.noticed() => Some(notice),
            Some(first) = under_way.next() => {
                let others: Vec<_> = std::iter::from_fn(|| under_way.next().now_or_never().flatten()).collect();
                let now = hub.now();
                hub.with(|topics| {
                    for (to, token, answer) in [first].into_iter().chain(others) {
                        topics.answered(now, to, token, answer);
                    }
                });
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
            Some(Notice::Restarted(members)) => view.hub.with(|topics| {
                for member in &members {
                    topics.contact(member);
                }
            }),
            _ => {}
        }
        if view.members.is_none() && view.wiring.hubs().topics.remove_unused(&view.hub) {
            return;
        }
        view.note_progress();
    }
}

/// Reads an answer. Only a link keeps the order that credit needs.
fn read_answer(text: &str, is_direct: bool) -> Result<Answer, CallError> {
    let answer: Answer = envelope::read_answer(text)?;
    Ok(if is_direct { answer } else { answer.without_credit() })
}

fn failure(why: CallError) -> Failure {
    match Outcome::of_error(&why) {
        Outcome::Unsupported => Failure::Unable,
        Outcome::Ending | Outcome::Refused => Failure::Gone,
        _ => Failure::Silent,
    }
}
