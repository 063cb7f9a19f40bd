//! Both ends of `comm.keys`, which carries the questions about keys.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, DEFAULT_DEADLINE},
    envelope,
    identity::{Gid, Nid, NodeAddr},
    keys::{Answer, Question, Request, fact_key},
};
use tokio::{sync::oneshot, time::timeout_at};

use crate::{
    outbound::requests,
    runtime::errors::stopping,
    wiring::{
        keys::{Asked, Hosts},
        node_wiring::NodeWiring,
        outboxes::Target,
    },
};

/// How long a host keeps a question that has no answer yet, before it says so. A guess: most constructors and moves take less.
const HOLDING_TIME: Duration = Duration::from_secs(1);

/// About the longest page of a list.
const PAGE_BYTES: usize = 96 << 10;

/// Asks a node once, also around a cut link.
pub(crate) async fn ask(
    wiring: &Arc<NodeWiring>,
    node: &NodeAddr,
    gid: &Gid,
    request: Request,
) -> Result<Answer, CallError> {
    let member = node.key();
    // A question for an instance can wait for one of the others, so these have their own places.
    let kind = if matches!(request.question, Question::Locate { .. }) { "comm/locate" } else { "comm/keys" };
    let turns = wiring.keys.turns(member, kind);
    let _turn = turns.acquire().await.map_err(|_| stopping(&"this question"))?;
    if member == wiring.me.key() {
        return Ok(Box::pin(answer(wiring, gid, member, request)).await);
    }
    let request = requests::MemberRequest {
        member,
        target: Arc::new(Target::new(node.clone(), kind.into())),
        method: "keys",
        answer_bytes: if matches!(request.question, Question::Meet { .. }) { PAGE_BYTES } else { 0 },
        sealed: envelope::seal(gid, &wiring.me.key(), &request),
        time_left: DEFAULT_DEADLINE,
        follows: false,
    };
    envelope::read_answer(&Box::pin(requests::send(wiring, request, || {})).await?)
}

/// Answers the question of a node.
pub(crate) async fn answer(wiring: &NodeWiring, gid: &Gid, from: Nid, request: Request) -> Answer {
    let (answer, answered) = oneshot::channel();
    let fact = fact_key(gid, &request.name);
    if let Some(Asked { request, .. }) = wiring.keys.ask_host(&fact, Asked { from, request, answer }) {
        return request.answer_of_member(&from, &Hosts::read(&wiring.cluster, gid, &request.name).view);
    }
    match timeout_at(wiring.time.clock.after(HOLDING_TIME), answered).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) | Err(_) => Answer::Later,
    }
}
