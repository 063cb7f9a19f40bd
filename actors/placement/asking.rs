//! Both ends of `comm.keys`, which carries the questions about keys in [batches](Batch).

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallError, DEFAULT_DEADLINE, ErrorKind},
    envelope,
    identity::{Gid, Nid, NodeAddr},
    keys::{Answer, Batch, Question, Request, fact_key},
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::{sync::oneshot, time::timeout_at};

use super::{
    keys::hosts::Hosts,
    questions::{PlacedBatch, QuestionQueue},
    state::Asked,
};
use crate::{
    outbound::requests,
    runtime::{errors::stopping, task::spawn},
    wiring::{node_wiring::NodeWiring, outboxes::Target},
};

/// Asks a node once, also around a cut link.
pub(crate) async fn ask(
    wiring: &Arc<NodeWiring>,
    node: &NodeAddr,
    gid: &Gid,
    request: Request,
) -> Result<Answer, CallError> {
    // A question for an instance can wait for one of the others, so these have their own places.
    let kind =
        if matches!(request.question, Question::Locate { .. } | Question::Discard { .. } | Question::Delete { .. }) {
            "comm/locate"
        } else {
            "comm/keys"
        };
    let (asker, answer) = oneshot::channel();
    {
        let queue = wiring.placement().questions(node.key(), kind, gid);
        if queue.push(request, asker) {
            let target = Arc::new(Target::new(node.clone(), kind.into()));
            wiring.post(Box::pin(BatchSender { wiring: wiring.clone(), target, gid: gid.clone(), queue }.run()))?;
        }
    }
    answer.await.unwrap_or_else(|_| Err(stopping(&"this question")))
}

/// The task that empties a queue of questions.
#[derive(Clone)]
struct BatchSender {
    wiring: Arc<NodeWiring>,
    target: Arc<Target>,
    gid: Gid,
    queue: Arc<QuestionQueue>,
}

impl BatchSender {
    async fn run(self) {
        while let Some(placed) = self.queue.next_batch().await {
            spawn(self.clone().deliver(placed));
        }
    }

    async fn deliver(self, PlacedBatch { batch, mut askers, place }: PlacedBatch) {
        let abandoned = async {
            for asker in &mut askers {
                asker.closed().await;
            }
        };
        let answers = tokio::select! {
            biased;
            () = abandoned => return,
            answers = self.send(batch) => answers,
        };
        drop(place);
        for (index, asker) in askers.into_iter().enumerate() {
            let answer = match &answers {
                Ok(answers) => answers
                    .get(index)
                    .cloned()
                    .ok_or_else(|| CallError::new(ErrorKind::BadAnswer, "a member has not answered all questions")),
                Err(why) => Err(why.clone()),
            };
            // an error means that the asker no longer waits
            let _ = asker.send(answer);
        }
    }

    async fn send(&self, batch: Batch) -> Result<Vec<Answer>, CallError> {
        let BatchSender { wiring, target, gid, .. } = self;
        let member = target.node.key();
        if member == wiring.me.key() {
            return answer(wiring, gid, member, batch).await;
        }
        let request = requests::MemberRequest {
            member,
            target: target.clone(),
            method: "keys",
            answer_bytes: batch.reply_bytes(),
            sealed: envelope::seal(gid, &wiring.me.key(), &batch),
            time_left: DEFAULT_DEADLINE,
            follows: false,
        };
        envelope::read_answer(&requests::send(wiring, request, || {}).await?)
    }
}

/// Answers the questions of a node. Those that take too long get [`Answer::Later`].
///
/// # Errors
/// [`ErrorKind::BadArgument`] if there are too many.
pub(crate) async fn answer(wiring: &NodeWiring, gid: &Gid, from: Nid, batch: Batch) -> Result<Vec<Answer>, CallError> {
    if !batch.is_valid() {
        let why = format!("{} questions about keys are too many for one request", batch.requests.len());
        return Err(CallError::new(ErrorKind::BadArgument, why));
    }
    let clock = &wiring.time.clock;
    let mut end = clock.after(batch.holding_time());
    let gathering_time = batch.gathering_time();
    let mut answers = vec![Answer::Later; batch.requests.len()];
    let mut open = FuturesUnordered::new();
    for (index, request) in batch.requests.into_iter().enumerate() {
        open.push(async move { (index, answer_one(wiring, gid, from, request).await) });
    }
    while let Ok(Some((index, answer))) = timeout_at(end, open.next()).await {
        answers[index] = answer;
        end = end.min(clock.after(gathering_time));
    }
    Ok(answers)
}

async fn answer_one(wiring: &NodeWiring, gid: &Gid, from: Nid, request: Request) -> Answer {
    let (answer, answered) = oneshot::channel();
    let fact = fact_key(gid, &request.name);
    if let Some(Asked { request, .. }) = wiring.placement().ask_host(&fact, Asked { from, request, answer }) {
        return request.answer_of_member(&from, &Hosts::read(&wiring.cluster, gid, &request.name).view);
    }
    answered.await.unwrap_or(Answer::Later)
}
