//! The task of a [lane](super::lanes), which sends its messages and tells the sender's row what has become of them.

use std::{rc::Rc, time::Duration};

use chinwag::{CallError, ErrorKind};
use tokio::time::sleep;

use super::{job::Job, lanes::Lane, state::Host};
use crate::{
    answer::is_refusal,
    outbox::{Letter, Outcome},
    sender::Sender,
    turns::in_turn,
    wire::{Envelope, LETTER_TIME, Post, Posted, Reply, brief},
};

/// The pauses in milliseconds before a busy receiver is asked again. After the last one, the lane pauses in its row. They are guesses.
const PAUSES: [u64; 14] = [50, 100, 200, 400, 800, 1_600, 2_000, 2_000, 2_000, 2_000, 2_000, 2_000, 2_000, 2_000];

/// Sends until the lane is empty or has failed. `report` gets the jobs for the sender.
pub(super) async fn carry(host: &Host, lane: Rc<Lane>, report: impl Fn(Job)) {
    let (own, (from, kind, key)) = (&host.setup.sender, &lane.route);
    let mut pauses = PAUSES.into_iter();
    loop {
        let mut batch = lane.next_batch();
        let Some(first) = batch.first().cloned().filter(|_| !own.node.is_stopping()) else { return };
        let what = || format!("the message {} from the {} {from:?} to the {kind} {key:?}", first.method, own.kind);
        let count = match in_turn(&host.lanes.turns, send(host, &lane, &batch)).await {
            Ok(Reply::Posted(Posted::Arrived(count))) => count,
            Ok(Reply::Posted(Posted::Later)) => match pauses.next() {
                Some(pause) => {
                    sleep(Duration::from_millis(pause)).await;
                    continue;
                }
                None => {
                    return report(Job::Sent(Outcome::Failed(first, "its receiver is busy".to_owned()), lane.clone()));
                }
            },
            Ok(Reply::Posted(Posted::TooOld(horizon))) => {
                let outcome = Outcome::TooOld { letter: first, horizon, epoch: host.token() as u64 };
                return report(Job::Sent(outcome, lane.clone()));
            }
            // the receiver has taken the first message by its id
            Ok(reply) => {
                if let Reply::Answer(answer) = &reply
                    && is_refusal(answer)
                {
                    log::warn!("{} was refused: {}", what(), brief(answer));
                }
                1
            }
            // it has run, and only its answer is gone
            Err(why) if why.kind == ErrorKind::BadAnswer => 1,
            Err(_) if own.node.is_stopping() => return,
            Err(why) => return report(Job::Sent(Outcome::Failed(first, brief(why)), lane.clone())),
        };
        batch.truncate(count.max(1));
        lane.note_arrived(&batch);
        report(Job::Sent(Outcome::Arrived(batch), lane.clone()));
        pauses = PAUSES.into_iter();
    }
}

async fn send(host: &Host, lane: &Lane, batch: &[Rc<Letter>]) -> Result<Reply, CallError> {
    let (own, (from, kind, _)) = (&host.setup.sender, &lane.route);
    let from = format!("{}/{}/{from}", own.gid, own.kind);
    let mut calls = batch.iter().map(|letter| {
        let Letter { key, method, body, number, trace, .. } = Letter::clone(letter);
        let post = Post { from: from.clone(), number, after: None, more: Vec::new() };
        Envelope {
            key,
            method,
            body,
            trace,
            id: Some(letter.call_id()),
            post: Some(Box::new(post)),
            ..Envelope::default()
        }
    });
    let mut call = calls.next().unwrap_or_default();
    call.post.iter_mut().for_each(|post| post.more.extend(&mut calls));
    Sender::of(&own.node, &own.gid, kind).exchange(call, LETTER_TIME, None).await
}
