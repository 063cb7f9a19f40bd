//! The task of a [channel](super::channels), which sends its messages and tells the sender's row what has become of them.

use std::{rc::Rc, time::Duration};

use chinwag::{CallError, ErrorKind, actors::extension::Backoff};
use tokio::time::{Instant, sleep};

use super::{channels::Channel, job::Job, state::Host, stuck::STUCK_TIME};
use crate::{
    answer::is_refusal,
    outbox::{ChannelProgress, Letter},
    quota::Priority,
    sender::Sender,
    turns::in_turn,
    wire::{Envelope, LETTER_TIME, Post, Posted, Reply, brief},
};

/// The first and the longest pause before a busy receiver is asked again. They are guesses.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(2)];

/// Sends until the channel is empty or has failed. `report` gets the jobs for the sender.
pub(super) async fn carry(host: &Host, channel: Rc<Channel>, report: impl Fn(Job)) {
    loop {
        let _turn = channel.turn().await;
        // the box keeps the task of a channel small while it waits
        let Some(outcome) = Box::pin(deliver(host, &channel)).await else { return };
        let goes_on = matches!(outcome, ChannelProgress::Arrived(_));
        report(Job::Sent(outcome, channel.clone()));
        if !goes_on {
            return;
        }
    }
}

/// Sends the first messages of a channel, for as long as their receiver is busy. Returns `None` if there are none, or the node stops.
async fn deliver(host: &Host, channel: &Channel) -> Option<ChannelProgress> {
    let own = &host.setup.sender;
    let (from, (kind, key)) = &channel.route;
    let began = Instant::now();
    let mut pauses = Backoff::new(PAUSES[0], PAUSES[1]);
    loop {
        let mut batch = channel.next_batch();
        let first = batch.first().cloned()?;
        if own.node.is_stopping() {
            return None;
        }
        let what = || format!("the message {} from the {} {from:?} to the {kind} {key:?}", first.method, own.kind);
        let count = match in_turn(&host.channels.turns, send(host, channel, &batch)).await {
            Ok(Reply::Posted(Posted::Arrived(count))) => count,
            Ok(Reply::Posted(Posted::Later)) => {
                if began.elapsed() >= STUCK_TIME {
                    let waited = began.elapsed().as_secs();
                    host.setup.status.note(
                        "receivers",
                        format!("{} has waited for {waited} s, because its receiver is busy", what()),
                    );
                }
                sleep(pauses.pause()).await;
                continue;
            }
            Ok(Reply::Posted(Posted::TooOld(horizon))) => {
                return Some(ChannelProgress::TooOld { letter: first, horizon, epoch: host.token() as u64 });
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
            Err(_) if own.node.is_stopping() => return None,
            Err(why) => return Some(ChannelProgress::Failed(first, brief(why))),
        };
        batch.truncate(count.max(1));
        channel.note_arrived(&batch);
        return Some(ChannelProgress::Arrived(batch));
    }
}

async fn send(host: &Host, channel: &Channel, batch: &[Rc<Letter>]) -> Result<Reply, CallError> {
    let own = &host.setup.sender;
    let (from, (kind, _)) = &channel.route;
    let from = format!("{}/{}/{from}", own.gid, own.kind);
    let mut calls = batch.iter().map(|letter| {
        let Letter { key, method, body, number, trace, .. } = Letter::clone(letter);
        let post = Post { from: from.clone(), number, after: None, more: Vec::new() };
        Envelope {
            key,
            method,
            body,
            trace,
            priority: if channel.is_jammed.get() { Priority::Freeing } else { Priority::default() },
            id: Some(letter.call_id()),
            post: Some(Box::new(post)),
            ..Envelope::default()
        }
    });
    let mut call = calls.next().unwrap_or_default();
    if let Some(post) = &mut call.post {
        post.more.extend(&mut calls);
    }
    Sender::of(&own.node, &own.gid, kind).exchange(call, LETTER_TIME, None).await
}
