//! Takes the one-way messages that one sender has for one entity.
//!
//! A node has a limited number of calls under way to another one, so messages for a busy entity must not keep theirs. They stay in its queue, and
//! their sender is told to ask again later. It then gets the answer that it has missed.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use chinwag::CallError;
use futures_util::future::LocalBoxFuture;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout},
};

use super::state::Host;
use crate::wire::{Envelope, Number, Post, Posted, Reply};

/// How long a sender is left waiting. A guess.
const PATIENCE: Duration = Duration::from_millis(500);

/// How long an answer is kept for a sender that asks again, which is longer than its pauses.
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// The most senders whose messages wait in the queue of one key.
const MAX_SENDERS: usize = 1_024;

/// The messages in the queues of a host, by the keys of their receivers.
#[derive(Default)]
pub(super) struct Posts(RefCell<BTreeMap<String, PostsOfKey>>);

#[derive(Default)]
struct PostsOfKey {
    /// Each sender, with the answer that it has missed once there is one.
    senders: BTreeMap<String, Option<Missed>>,
    /// Whether the last sender has waited in vain.
    is_busy: bool,
}

/// The id and the number of a message.
type MessageName = (Option<String>, Option<Number>);

/// An answer that came too late for its sender.
struct Missed {
    about: Vec<MessageName>,
    reply: Reply,
    kept_until: Instant,
}

impl Missed {
    /// Returns what it says of these messages. The row of the sender may have changed since, also behind its first message.
    fn reply_to(self, names: &[MessageName]) -> Option<Reply> {
        let same = self.about.iter().zip(names).take_while(|(earlier, name)| earlier == name).count();
        (same > 0).then(|| match self.reply {
            Reply::Posted(Posted::Arrived(count)) => Reply::Posted(Posted::Arrived(count.min(same))),
            of_first => of_first,
        })
    }
}

type Enqueue<'a> = &'a dyn Fn(Envelope) -> Result<LocalBoxFuture<'static, Reply>, CallError>;

impl Posts {
    fn change<T>(&self, key: &str, change: impl FnOnce(&mut PostsOfKey) -> T) -> T {
        let mut keys = self.0.borrow_mut();
        let of_key = keys.entry(key.to_owned()).or_default();
        let result = change(of_key);
        let is_empty = of_key.senders.is_empty();
        if is_empty {
            keys.remove(key);
        }
        result
    }

    /// Takes a call and its `post`. `enqueue` puts one message into the queue of the key.
    pub(super) fn take(
        self: &Rc<Posts>,
        host: &Host,
        mut first: Envelope,
        mut post: Box<Post>,
        enqueue: Enqueue<'_>,
    ) -> Result<LocalBoxFuture<'static, Reply>, CallError> {
        let later = || Reply::Posted(Posted::Later);
        let key = first.key.clone();
        let from = post.from.clone();
        let others = post.more.iter().map(|next| (next.id.clone(), next.post.as_ref().and_then(|post| post.number)));
        let names: Vec<MessageName> = std::iter::once((first.id.clone(), post.number)).chain(others).collect();
        // messages for a few busy keys must leave some room of the host to calls and to other keys
        let most_senders = if host.setup.status.is_below(3) { MAX_SENDERS } else { 1 };
        let (at_once, is_busy) = self.change(&key, |of_key| {
            let at_once = match of_key.senders.get(&from) {
                Some(Some(_)) => of_key.senders.remove(&from).flatten().and_then(|missed| missed.reply_to(&names)),
                Some(None) => Some(later()),
                None => (of_key.senders.len() >= most_senders).then(later),
            };
            (at_once, of_key.is_busy)
        });
        if let Some(reply) = at_once {
            return Ok(Box::pin(async move { reply }));
        }
        let more = std::mem::take(&mut post.more);
        let mut after = post.number;
        first.post = Some(post);
        let mut replies = vec![enqueue(first)?];
        for mut next in more.into_iter().take_while(|_| host.setup.status.is_below(2)) {
            let Some(post) = next.post.as_mut() else { break };
            if after.is_none() || next.key != key {
                break;
            }
            post.after = after;
            after = post.number;
            let Ok(reply) = enqueue(next) else { break };
            replies.push(reply);
        }
        self.change(&key, |of_key| of_key.senders.insert(from.clone(), None));

        let (answer, answered) = oneshot::channel();
        let posts = self.clone();
        let own = key.clone();
        host.tasks.spawn(async move {
            let Err(reply) = answer.send(sum_up(replies).await) else {
                return posts.change(&own, |of_key| {
                    of_key.is_busy = false;
                    of_key.senders.remove(&from);
                });
            };
            let end = Instant::now() + ANSWER_TIME;
            let missed = Missed { about: names, reply, kept_until: end };
            posts.change(&own, |of_key| of_key.senders.insert(from.clone(), Some(missed)));
            sleep_until(end).await;
            posts.change(&own, |of_key| {
                if of_key
                    .senders
                    .get(&from)
                    .is_some_and(|missed| missed.as_ref().is_some_and(|missed| missed.kept_until <= end))
                {
                    of_key.senders.remove(&from);
                }
            });
        });
        let posts = self.clone();
        let patience = if is_busy { PATIENCE / 10 } else { PATIENCE };
        Ok(Box::pin(async move {
            let reply = timeout(patience, answered).await.ok().and_then(Result::ok);
            reply.unwrap_or_else(|| {
                posts.change(&key, |of_key| of_key.is_busy = true);
                later()
            })
        }))
    }
}

/// Returns how many of the messages have arrived, or else what has become of the first.
async fn sum_up(replies: Vec<LocalBoxFuture<'static, Reply>>) -> Reply {
    let mut count = 0;
    for reply in replies {
        match reply.await {
            Reply::Posted(Posted::Arrived(_)) => count += 1,
            other if count == 0 => return other,
            _ => break,
        }
    }
    Reply::Posted(Posted::Arrived(count))
}
