//! The two tasks of a drain that belong to no part: its announcement, and the calls under way.
//!
//! ```text
//! the node that drains                    each member
//! the fact `draining`, by gossip     ->   chooses other members from now on
//! comm.drain(Announced)              ->   answers once it has the fact, and its earlier one-way messages to the node have arrived
//! a ping, twice a second meanwhile   ->   answers, which shows that it still delivers these
//! refuses further calls
//! comm.drain(Answered)               ->   answers once every call that it has routed to the node has its answer, on every thread
//! ```
//!
//! A refused call goes to another member, but a call on a connection that has closed cannot. So the node stays until the second answer.
//!
//! A handler may pass its work on, and nothing tells its sends from others of the program. So the node takes all of them while handlers
//! have work. A message to an actor of this node is such work, too, and one that leaves the node is not.
//!
//! A handler may also wait for a reply or a callback. So the node takes what is addressed to its actors while *earlier* work runs: work
//! that it had when it began to refuse calls. What it takes meanwhile is later work, which keeps nothing open.

use std::{cell::RefCell, collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, MAX_DEADLINE},
    envelope,
    identity::{Gid, NodeAddr},
    lifecycle::{Acknowledgement, DELIVERY_TIME},
    packed::Packed,
    path::Outcome,
    routing::DRAINING,
    value::Text,
};
use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{join, select},
    stream,
};
use tokio::time::timeout_at;

use crate::{
    lifecycle::Progress,
    persistence::saving::WORKING_OFF,
    wiring::{
        caller::{Caller, ping},
        node_wiring::NodeWiring,
        stage::Stage,
        state::NodeState,
    },
};

/// How many members are asked at a time. A guess.
const MAX_CONCURRENT_CALLS: usize = 128;

/// How long a member may take to answer, and the pause before it is asked again. Both are guesses.
const ANSWER_TIME: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// How often the node checks that a member still answers while that member delivers its messages. A guess.
const PING_INTERVAL: Duration = Duration::from_millis(500);

/// How long the node still takes sends after the last answer of a handler, which may have left work to a future or to a plain address of
/// actix. The node sees neither. A guess.
const LINGERING: Duration = Duration::from_millis(100);

/// How often the node looks again at what it waits for, to say that.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

const HANDLERS: &str = "handlers to finish their work";

/// The members that have acknowledged the announcement. The others are silent, and have had their part of the time.
#[derive(Default)]
pub(super) struct Acknowledged(RefCell<Vec<NodeAddr>>);

/// Takes the node out of the members that get messages for any member or by key.
pub(super) async fn announce(
    state: &NodeState,
    wiring: &Arc<NodeWiring>,
    acknowledged: &Acknowledged,
    progress: &Progress,
) {
    let facts = wiring.cluster.facts.known();
    let is_routed_to = |key: &Text| key.starts_with("offer/") || key.starts_with("keys/");
    let has_offers = facts.members.get(&state.nid).is_some_and(|own| own.entries.keys().any(is_routed_to));
    // unnamed actors have no fact
    if !has_offers && wiring.offers.is_empty() {
        return;
    }
    if let Err(why) = wiring.set_fact(DRAINING, Some(true.into())).await {
        return log::warn!(target: "chinwag::node", cause:% = why; "the other members do not hear that this node drains: {why}");
    }
    // facts spread only through the membership
    let all = match state.groups.borrow().get(&Gid::all()) {
        Ok(all) if wiring.actors.membership.is_some() => all,
        _ => Arc::default(),
    };
    let unheard = Caller::new(wiring.clone()).unreachable().await;
    let members = all.iter().filter(|(_, member)| member.nid != state.nid && !unheard.contains(&member.nid));
    let members = members.map(|(_, member)| member.node.bare()).collect();
    let announce_to = async |member: &NodeAddr| {
        tokio::select! {
            biased;
            answer = ask(state, wiring, member, Acknowledgement::Announced) => {
                if answer.is_ok() {
                    acknowledged.0.borrow_mut().push(member.clone());
                }
            }
            () = watch_sender(state, wiring, member) => {}
        }
    };
    ask_all(members, announce_to, |what| progress.waits_for(what)).await;
}

/// Tells the stage whenever a member answers although it has not acknowledged, which means that it still delivers messages. Ends once
/// it is no member.
async fn watch_sender(state: &NodeState, wiring: &NodeWiring, member: &NodeAddr) {
    while wiring.has_member(&member.key()) {
        state.clock.sleep(PING_INTERVAL).await;
        if state.call(member, ping(), ANSWER_TIME).await.is_ok() {
            wiring.stage.note_busy_sender();
        }
    }
}

/// Refuses further calls, and waits for those under way in both directions, and for the one-way messages that have yet to leave.
pub(super) async fn finish_calls(
    state: &NodeState,
    wiring: &NodeWiring,
    acknowledged: &Acknowledged,
    progress: &Progress,
) {
    let stage = &wiring.stage;
    stage.refuse_calls_from_outside();
    let awaited = RefCell::new(String::new());
    // a member that waits for the answer of a handler does not acknowledge, and is not to blame
    let report = || progress.waits_for(running_handlers(state, stage).unwrap_or_else(|| awaited.borrow().clone()));
    let waits_for = |what: String| {
        awaited.replace(what);
        report();
    };
    let finishing = async {
        waits_for(HANDLERS.to_owned());
        let ask_for_answers =
            async |member: &NodeAddr| drop(ask(state, wiring, member, Acknowledgement::Answered).await);
        let answered = ask_all(acknowledged.0.take(), ask_for_answers, waits_for);
        let answered = answered.map(|()| waits_for(HANDLERS.to_owned()));
        join(answered, finish_work(state, wiring)).await;
        waits_for("the answers to the calls that this program has made".to_owned());
        wiring.traffic.calls.until_answered().await;
        waits_for("calls under way, and one-way messages to other nodes".to_owned());
        let limiters = || state.admission.limiters().into_iter().chain([&state.budgets.posted]);
        while let Some(busy) = limiters().find(|limiter| limiter.held() > 0) {
            busy.until_empty().await;
        }
    };
    let reporting = async {
        loop {
            state.clock.sleep(REPORT_INTERVAL).await;
            report();
        }
    };
    select(pin!(finishing), pin!(reporting)).await;
}

/// Says which handlers have work, if any has.
fn running_handlers(state: &NodeState, stage: &Stage) -> Option<String> {
    let methods = state.meters.unanswered();
    match methods.first() {
        Some(first) => Some(format!("the handlers of {first}{} to finish their work", and_more(methods.len()))),
        None => (stage.residents.work.unfinished() > 0).then(|| HANDLERS.to_owned()),
    }
}

/// Returns the words that follow the first of so many names.
fn and_more(count: usize) -> String {
    if count > 1 { format!(" and {} more", count - 1) } else { String::new() }
}

/// Waits for the handlers while there is time, and then refuses the program's sends.
async fn finish_work(state: &NodeState, NodeWiring { stage, time, .. }: &NodeWiring) {
    if !stage.wait_leaving(DELIVERY_TIME, time, stage.residents.call_roll()).await {
        stage.note_cut_short();
    }
    let has_work = || stage.residents.work.unfinished() > 0 || state.budgets.has_messages_in_inbox();
    if has_work() {
        let conversations = async {
            stage.residents.work.split().until_idle().await;
            stage.earlier_in_inbox.until_idle().await;
            stage.refuse_conversations();
        };
        let backlog = async {
            if let Some(saving) = &state.saving {
                let _ = timeout_at(state.clock.after(WORKING_OFF), until_idle(state, stage)).await;
                saving.begin_no_more();
            }
        };
        let finished = async {
            join(conversations, backlog).await;
            until_idle(state, stage).await;
            state.clock.sleep(LINGERING).await;
            until_idle(state, stage).await;
        };
        if !stage.wait_leaving(DELIVERY_TIME, time, finished).await {
            stage.note_cut_short();
        }
    }
    stage.refuse_calls();
}

/// Waits for a moment in which no handler has work.
async fn until_idle(state: &NodeState, stage: &Stage) {
    loop {
        state.budgets.until_inbox_is_empty().await;
        stage.residents.work.until_idle().await;
        if !state.budgets.has_messages_in_inbox() {
            return;
        }
    }
}

/// Runs `ask_one` for each member, and reports which ones it still waits for.
async fn ask_all(members: Vec<NodeAddr>, ask_one: impl AsyncFn(&NodeAddr), waits_for: impl Fn(String)) {
    let mut awaited: BTreeSet<String> = members.iter().map(NodeAddr::to_string).collect();
    let asking = stream::iter(members).map(async |member| {
        ask_one(&member).await;
        member
    });
    let mut answers = asking.buffer_unordered(MAX_CONCURRENT_CALLS);
    while let Some(first) = awaited.first() {
        waits_for(format!("the acknowledgement of {first}{}", and_more(awaited.len())));
        let Some(member) = answers.next().await else { return };
        awaited.remove(&member.to_string());
    }
}

/// Asks a member until it has acknowledged or is gone.
async fn ask(
    state: &NodeState,
    wiring: &NodeWiring,
    member: &NodeAddr,
    asked: Acknowledgement,
) -> Result<(), CallError> {
    let request = envelope::seal(&Gid::all(), &state.nid, &asked).as_blob().unwrap_or_default();
    let call = Call::new(Gid::local(), "comm", "drain", vec![Packed::from(request).to_text()]);
    // The lifecycle ends the wait for an announcement. A further question would wait for the member's later messages, too.
    let answer_time = if asked == Acknowledgement::Announced { MAX_DEADLINE } else { ANSWER_TIME };
    loop {
        let Err(why) = state.call(member, call.clone(), answer_time).await else { return Ok(()) };
        match Outcome::of_error(&why) {
            // a reference node lacks the method, and chooses no members by their facts
            Outcome::Unsupported | Outcome::Refused | Outcome::Ending => return Err(why),
            _ if !wiring.has_member(&member.key()) => return Err(why),
            _ => state.clock.sleep(RETRY_INTERVAL).await,
        }
    }
}
