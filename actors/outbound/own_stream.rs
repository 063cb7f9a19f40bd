//! [`OwnStream`]: the one-way messages of one queue, in a stream of their own.
//!
//! A node without `comm.post`, such as a reference node, gets the messages as calls with a long deadline, one after the other.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind},
    identity::Gid,
    keys::{KeyName, listed_method},
    link::{
        posts::{Causes, Letter, MOST_LETTERS, Post},
        shared::Verdict,
    },
    packed::Packed,
    window::{BatchSize, SendWindow, Ticket},
};
use tokio::sync::oneshot;

use super::{
    following::Following,
    posting::{Mailbag, Next, PATIENCE, RETRY_PAUSE, call_for, is_node_gone},
};
use crate::{
    telemetry::reports::{MessageKind, Reports},
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{Outbox, Outgoing, PostBatch, Queue, Stream, Target, bytes_of, can_follow, runs_of},
    },
};

/// A queue, and the actor that its letters are for.
pub(super) struct OwnStream<'a> {
    pub wiring: &'a NodeWiring,
    pub target: &'a Target,
    pub outbox: &'a Outbox,
    /// The index of the queue.
    pub index: usize,
}

impl Mailbag for OwnStream<'_> {
    type Batch = PostBatch;

    const NEEDS_EACH_ANSWER: bool = false;

    fn is_one_of_many(&self) -> bool {
        self.outbox.is_of_unnamed
    }

    fn with_stream<T>(&self, work: impl FnOnce(&mut Stream<PostBatch>) -> T) -> Option<T> {
        self.with(|queue| queue.stream.as_deref_mut().map(work))
    }

    fn take_stream(&self) -> Option<Stream<PostBatch>> {
        self.with(|queue| queue.stream.take()).map(|stream| *stream)
    }

    fn opening(&self) -> Option<(Post, CallContext)> {
        let context =
            self.with(|queue| Some(queue.first_letter().filter(|_| queue.stream.is_none())?.context.clone()))?;
        Some((Post::opening(self.target.key.actor.clone()), context))
    }

    fn note_opened(&self, stream: Stream<PostBatch>) {
        self.with(|queue| queue.stream = Some(Box::new(stream)));
    }

    fn next(&self) -> Next {
        self.with(|queue| {
            let Some(mut stream) = queue.stream.take() else { return Next::Wait(None) };
            let next = self.next_of(queue, &mut stream);
            queue.stream = Some(stream);
            next
        })
    }

    fn note_acknowledged(&self, batches: Vec<PostBatch>, _: Verdict) {
        if self.outbox.is_of_unnamed && !batches.is_empty() {
            self.with(|queue| queue.note_own_stream(self.wiring.time.now()));
        }
    }

    fn report(&self, batch: &mut PostBatch, why: &CallError) {
        self.give_up_letters(std::mem::take(&mut batch.letters), why);
    }

    fn put_back(&self, batches: Vec<PostBatch>) {
        self.with(|queue| {
            for batch in batches.into_iter().rev() {
                queue.put_back(batch);
            }
        });
    }

    /// Reports the first letters as lost, or all if their node does not answer or their actor has ended for good.
    fn give_up(&self, why: &CallError, had_stream: bool) {
        let has_ended = why.is_refused_as(&ErrorKind::NoOffer) && self.outbox.is_of_unnamed;
        if has_ended {
            self.outbox.closing.close();
        }
        if has_ended || is_node_gone(why) {
            self.give_up_letters(self.with(Queue::take_all_letters), why);
        } else if !had_stream {
            self.give_up_letters(self.with(|queue| queue.take_letters(Outgoing::is_like)), why);
        }
    }
}

impl OwnStream<'_> {
    fn with<T>(&self, work: impl FnOnce(&mut Queue) -> T) -> T {
        self.outbox.with(self.index, work)
    }

    fn give_up_letters(&self, letters: Vec<Outgoing>, why: &CallError) {
        give_up(self.wiring, self.target, self.outbox, letters, why);
    }

    fn next_of(&self, queue: &mut Queue, &mut Stream { id, ref mut window }: &mut Stream<PostBatch>) -> Next {
        // Only within this node does a context also say who the client is. A post for `comm` is refused as a whole if it is too deep.
        let has_causes = !self.target.is_of(&self.wiring.me) && self.target.key.actor != "comm";
        let shares = |first: &Outgoing, next: &Outgoing| {
            if has_causes { first.context.rights == next.context.rights } else { first.is_like(next) }
        };
        let size = queue.batch_size();
        let fill = || {
            let letters = Some(queue.take_letters(shares)).filter(|letters| !letters.is_empty())?;
            let count: usize = letters.iter().map(|outgoing| outgoing.letters.count()).sum();
            let bytes = bytes_of(&letters);
            Some((PostBatch { letters, followers: Vec::new() }, count as u64, bytes + count * size_of::<Letter>()))
        };
        let write = |ticket: Ticket, batch: &[Outgoing], context: &CallContext| {
            let mut call = call_for(context.clone());
            // what the post has, a letter without a cause would inherit
            call.context.request = None;
            call.context.trace = None;
            call.context.trace_state = None;
            let contexts =
                batch.iter().flat_map(|outgoing| std::iter::repeat_n(&outgoing.context, outgoing.letters.count()));
            let post = Post {
                stream: Some(id),
                first: ticket.first(),
                actor: self.target.key.actor.clone(),
                letters: Vec::new(),
                causes: Causes::of(contexts),
            };
            Next::Send(ticket, call, post.pack(&runs_of(batch)))
        };
        let now = self.wiring.time.now();
        if let Some((ticket, batch)) = window.send(now, size, fill) {
            write(ticket, &batch.letters, &batch.letters[0].context)
        } else if let Some(follow) =
            (has_causes && window.has_room(now)).then(|| self.follow(queue, id, window)).flatten()
        {
            follow
        } else if let Some((ticket, waiting)) = window.ask().zip(window.batches().next()) {
            write(ticket, &[], &waiting.letters[0].context)
        } else {
            Next::Wait(next_letters(queue, window, now))
        }
    }

    /// Sends the call at the front of the queue behind the last batch.
    fn follow(&self, queue: &mut Queue, stream: u32, window: &mut SendWindow<PostBatch>) -> Option<Next> {
        let (batch, first) = window.last_mut()?;
        let (follower, following, call, post) =
            Following::new(queue.take_call(can_follow)?, stream, first, self.wiring.time.clock);
        batch.followers.push(follower);
        Some(Next::Follow(following, call, post))
    }

    /// Sends the letters as calls, because their node takes no posts.
    pub(super) async fn send_calls<F>(&self, exchange: impl Fn(Call, Packed) -> F)
    where
        F: Future<Output = Result<Packed, CallError>>,
    {
        // a letter stays in the queue until its call has ended, because this thread can end first
        let first = |queue: &mut Queue| {
            queue.first_letter().map(|first| (first.letters.first().clone(), first.context.clone()))
        };
        while let Some((Letter { method, message }, context)) = self.with(first) {
            let mut call =
                Call::new(Gid::local(), self.target.key.actor.clone(), method.clone(), Vec::new()).within(context);
            call.context.time_left = PATIENCE;
            match exchange(call, message).await {
                Err(why) if why.is_refused_as(&ErrorKind::Busy) => self.wiring.time.clock.sleep(RETRY_PAUSE).await,
                Err(why) if why.is_refusal() => {
                    let had_stream = false;
                    return self.give_up(&why, had_stream);
                }
                reply => {
                    self.with(Queue::drop_letter);
                    if let Err(why) = reply {
                        report_lost(&self.wiring.reports, self.target, self.outbox, 1, &method, &why);
                    }
                }
            }
        }
    }
}

/// Reports letters for an actor as lost, unless they can go to the next instance of their key.
pub(super) fn give_up(wiring: &NodeWiring, target: &Target, outbox: &Outbox, letters: Vec<Outgoing>, why: &CallError) {
    for Outgoing { letters, .. } in wiring.keys.take_back(outbox, letters, why) {
        report_lost(&wiring.reports, target, outbox, letters.count(), &letters.first().method, why);
    }
}

fn report_lost(reports: &Reports, target: &Target, outbox: &Outbox, count: usize, method: &str, why: &CallError) {
    // the instances of all keys of a name count as one actor
    let of_key = outbox.line.get().and_then(|service| KeyName::of_service(service));
    let actor = of_key.as_ref().map_or(&target.key.actor, |(key, _)| &key.name);
    let method = listed_method(method);
    reports.messages_failed(count, MessageKind::OneWay, &format_args!("{actor}.{method} of {}", target.node), why);
}

/// Returns what ends once a queue has the letters for a batch that its window lets leave. Returns `None` if only an answer helps.
fn next_letters(queue: &mut Queue, window: &SendWindow<PostBatch>, now: Duration) -> Option<oneshot::Receiver<()>> {
    let is_behind_other_item = !queue.items.is_empty() && queue.first_letter().is_none();
    if window.is_empty() || is_behind_other_item {
        None
    } else if window.has_room(now) {
        queue.items.is_empty().then(|| queue.arrival_of(1))
    } else {
        window.has_room_for(now, BatchSize::Full).then(|| queue.arrival_of(MOST_LETTERS))
    }
}
