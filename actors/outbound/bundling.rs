//! Sends typed messages to a group, as [bundles](Bundle).
//!
//! ```text
//! gossip, spread -> the outbox of the actor in the group -> one rumor for all that wait -> a first peer has it
//! ```
//!
//! Each rumor wakes every member, so messages gather while one is under way. The next one starts when that has arrived, when a whole
//! bundle waits, or after a short time. Rumors have numbers and repair of their own, so they need no [`SendWindow`], and the slowest member
//! paces them by [`Window`](chinwag_protocol::rumor::Window).

use std::{pin::pin, sync::Arc, time::Duration};

#[cfg(doc)]
use chinwag_protocol::window::SendWindow;
use chinwag_protocol::{
    call::{CallContext, CallError, Client, ErrorKind, GroupReply, Performed, Reply},
    identity::{Gid, Sid},
    peer::{Bundle, Message},
    rumor::Urgency,
    stream::{Cause, Letter, MAX_LETTERS, Next},
    value::{Text, Value},
    window::MAX_CREDIT,
};
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout, timeout_at},
};

use super::{room::wait_for_room, streams::RETRY_PAUSE};
use crate::{
    limits::limiter::{Permit, client_of},
    request::Origin,
    runtime::errors::stopping,
    telemetry::reports::{MessageKind, Reports},
    wiring::{
        caller::Caller,
        messages::Broadcast,
        node_wiring::NodeWiring,
        outboxes::{Draft, Item, Key, MarkKind, Outbox, Outgoing, Pacing, Queue, bytes_of, runs_of},
        peers::PeerTraffic,
    },
};

/// How long the next rumor waits for the senders of the last one, if that had several: the shortest time that a timer takes.
const LINGER: Duration = Duration::from_millis(1);

/// How long a message waits for others to fill its bundle while earlier bundles are under way. A guess: longer than a round trip
/// within a site, and short beside one between sites.
const FILL_TIME: Duration = Duration::from_millis(20);

/// The most bundles for one actor that no first peer has yet. A guess: 200,000 small messages a second at a round trip of 80 ms.
const MAX_BUNDLES: usize = 64;

/// An actor of the members of a group.
type Actor<'a> = (&'a Gid, &'a Text);

/// The replies of the first peers of a rumor.
type Replies = BoxFuture<'static, Reply>;

/// Puts a message into the outbox of an actor in a group. The future that this returns ends once a first member has the message.
pub(crate) async fn gossip(
    caller: &Caller,
    to: Actor<'_>,
    letter: Letter,
    options: Option<Value>,
) -> Result<impl Future<Output = Result<(), CallError>> + use<>, CallError> {
    let (outcome, told) = oneshot::channel();
    accept(caller, to, letter, options, Some(outcome)).await?;
    let ended = |_| CallError::new(ErrorKind::Stopping, "this node has ended while the message was under way");
    Ok(async move { told.await.map_err(ended)? })
}

/// Puts a message into the outbox of an actor in a group, and only reports its failure. If many wait, this returns what ends once there is
/// room.
pub(crate) async fn spread(
    caller: &Caller,
    to: Actor<'_>,
    outbox: &Outbox,
    method: &Text,
    message: Vec<u8>,
    options: Option<Value>,
) -> Result<Option<oneshot::Receiver<()>>, CallError> {
    let draft = Draft { method, message, cause: Cause::of(&context_of(caller)), options };
    if let Some(appended) = outbox.append(&draft, Pacing::UntilRoom) {
        return Ok(appended.room);
    }
    let (letter, _, options) = draft.into_parts();
    Box::pin(accept(caller, to, letter, options, None)).await
}

/// Spreads a message that has to be a rumor of its own, and only reports its failure. Returns once that has started.
pub(crate) async fn spread_alone(caller: &Caller, gid: &Gid, message: impl Fn() -> Message) -> Result<(), CallError> {
    let wiring = caller.wiring();
    let sample = message();
    let permit = reserve(wiring, gid, sample.memory_bytes()).await?;
    let replies = loop {
        if let Some(replies) = try_start(wiring, gid, context_of(caller), message()).await {
            break replies;
        }
    };
    let reports = wiring.reports.clone();
    wiring.post(Box::pin(async move {
        let (service, method, _) = sample.calls();
        if let Err(why) = outcome_of(replies.await) {
            report(&reports, 1, service, method, &why);
        }
        drop(permit);
    }))
}

/// Waits until the bundles for an actor have started, so that a rumor of another kind follows them.
pub(crate) async fn until_started(traffic: &PeerTraffic, (gid, actor): Actor<'_>) {
    let outbox = traffic.outboxes.of(&Key::of_group(gid, actor.clone()));
    if let Some(started) = outbox.with_queue_of_node(|queue| queue.mark(MarkKind::AtDestination)) {
        // nothing is sent, and the channel closes
        let _ = started.await;
    }
}

async fn reserve(wiring: &Arc<NodeWiring>, gid: &Gid, bytes: usize) -> Result<Permit, CallError> {
    wait_for_room(&wiring.budgets, &wiring.stage, client_of(Client::origin(0), gid.as_str()), bytes).await
}

/// A rumor has nothing of its sender's context but the rights.
fn context_of(caller: &Caller) -> CallContext {
    let mut context = CallContext::default();
    context.rights = caller.rights();
    context
}

/// Puts a message into its outbox. Without an `outcome`, its failure is only reported, and if many wait, this returns what ends once there
/// is room.
async fn accept(
    caller: &Caller,
    (gid, actor): Actor<'_>,
    letter: Letter,
    options: Option<Value>,
    outcome: Option<oneshot::Sender<Result<(), CallError>>>,
) -> Result<Option<oneshot::Receiver<()>>, CallError> {
    let wiring = caller.wiring();
    let permit = reserve(wiring, gid, letter.message.bytes().len()).await?;
    if wiring.stage.has_ended() {
        return Err(stopping(&"this message"));
    }
    let pacing = if outcome.is_none() { Pacing::UntilRoom } else { Pacing::None };
    let cause = Cause::of(&context_of(caller));
    let letters = Outgoing { letters: letter.into(), cause, options, outcome, permit };
    let outbox = wiring.traffic.outboxes.of(&Key::of_group(gid, actor.clone()));
    let (room, needs_task) = outbox.with_queue_of_node(|queue| {
        let room = queue.room(pacing);
        queue.push_letters(letters);
        (room, queue.listed.replace(Next::Letters).is_none())
    });
    if needs_task {
        let bundling =
            Bundling { wiring: wiring.clone(), gid: gid.clone(), actor: actor.clone(), outbox, is_done: false };
        wiring.post(Box::pin(bundling.run()))?;
    }
    Ok(room)
}

/// Starts a rumor, and returns the future of the first peers' replies. Returns `None` after a pause if a member is too far behind.
async fn try_start(wiring: &NodeWiring, gid: &Gid, context: CallContext, message: Message) -> Option<Replies> {
    let (signal, started) = oneshot::channel();
    let origin = Origin::within(context, wiring.time.clock);
    let broadcast =
        Broadcast { gid: gid.clone(), message, origin, urgency: Urgency::Normal, replay: false, started: Some(signal) };
    let mut replies = wiring.actors.gossip.deliver(broadcast).map(|reply| reply?).boxed();
    let reply = tokio::select! {
        biased;
        Ok(()) = started => return Some(replies),
        reply = &mut replies => reply,
    };
    if !reply.as_ref().is_err_and(|why| why.is_refused_as(&ErrorKind::Busy)) {
        return Some(std::future::ready(reply).boxed());
    }
    wiring.time.clock.sleep(RETRY_PAUSE).await;
    None
}

fn outcome_of(reply: Reply) -> Result<(), CallError> {
    check_first_peers(GroupReply::try_from(reply?)?, None)
}

/// Reports the failure of messages that nobody waits for. Members that refuse a rumor report that themselves.
fn report(reports: &Reports, count: usize, actor: &str, method: &str, why: &CallError) {
    if why.kind != ErrorKind::Partial {
        reports.messages_failed(count, MessageKind::Rumor, &format_args!("{actor}.{method}"), why);
    }
}

/// The task that empties the outbox of an actor in a group.
struct Bundling {
    wiring: Arc<NodeWiring>,
    gid: Gid,
    actor: Text,
    outbox: Arc<Outbox>,
    is_done: bool,
}

impl Drop for Bundling {
    /// Refuses what waits if the task is dropped, because the node ends.
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        for item in self.with(std::mem::take).frames.extract(|_| true) {
            if let Item::Letters(Outgoing { outcome: Some(outcome), .. }) = item {
                drop(outcome.send(Err(stopping(&"this message"))));
            }
        }
    }
}

impl Bundling {
    fn with<T>(&self, work: impl FnOnce(&mut Queue) -> T) -> T {
        self.outbox.with_queue_of_node(work)
    }

    async fn run(mut self) {
        let mut under_way = FuturesUnordered::new();
        let mut bytes = 0;
        loop {
            let batch;
            (batch, self.is_done) = self.with(|queue| {
                queue.frames.pass_marks(|_| false);
                let batch = take_bundle(queue);
                let is_idle = batch.is_empty() && under_way.is_empty() && queue.frames.front().is_none();
                if is_idle {
                    *queue = Queue::default();
                }
                (batch, is_idle)
            });
            if self.is_done {
                return;
            }
            let mut starting = pin!(self.start(batch));
            let started = loop {
                tokio::select! {
                    biased;
                    started = &mut starting => break started,
                    Some((ended, reply)) = under_way.next() => bytes -= self.finish(ended, reply).0,
                }
            };
            if let Some((batch, replies)) = started {
                bytes += bytes_of(&batch);
                under_way.push(replies.map(move |reply| (batch, reply)));
            }
            let mut filled_at = None;
            while !under_way.is_empty() {
                let has_room = under_way.len() < MAX_BUNDLES && bytes < MAX_CREDIT;
                let (ended, reply) = tokio::select! {
                    biased;
                    Some(ended) = under_way.next() => ended,
                    () = self.until_filled(&mut filled_at), if has_room => break,
                };
                let (freed, returning) = self.finish(ended, reply);
                bytes -= freed;
                // senders that go on at once should share the next rumor with those that wait
                if let Some(returning) = returning {
                    drop(timeout(LINGER, returning).await);
                }
            }
        }
    }

    /// Starts a bundle, unless all its senders give up first. Returns its messages, and the future of the first peers' replies.
    async fn start(&self, mut batch: Vec<Outgoing>) -> Option<(Vec<Outgoing>, Replies)> {
        loop {
            let first = batch.first()?;
            let message = Bundle::message_of(&self.actor, &runs_of(&batch), first.options.clone())?;
            if let Some(replies) = try_start(&self.wiring, &self.gid, first.cause.to_context(), message).await {
                return Some((batch, replies));
            }
            batch.retain(|outgoing| !outgoing.outcome.as_ref().is_some_and(oneshot::Sender::is_closed));
        }
    }

    /// Waits until a whole bundle waits, or a message has waited until `due`, which this sets.
    async fn until_filled(&self, due: &mut Option<Instant>) {
        let is_empty = |queue: &Queue| queue.frames.front().is_none() && !queue.frames.has_marks();
        if let Some(letter) = self.with(|queue| is_empty(queue).then(|| queue.arrival_of(1))) {
            // nothing is sent, and the channel closes
            let _ = letter.await;
        }
        let due = *due.get_or_insert_with(|| self.wiring.time.clock.after(FILL_TIME));
        drop(timeout_at(due, self.with(|queue| queue.arrival_of(MAX_LETTERS))).await);
    }

    /// Tells the senders of a bundle its outcome. Returns its bytes and, if several have waited, what ends once as many are back.
    fn finish(&self, batch: Vec<Outgoing>, reply: Reply) -> (usize, Option<oneshot::Receiver<()>>) {
        let outcome = outcome_of(reply);
        let bytes = bytes_of(&batch);
        let senders = batch.iter().filter(|outgoing| outgoing.outcome.is_some()).count();
        let returning = (senders > 1).then(|| self.with(|queue| queue.arrival_of(senders)));
        for Outgoing { letters, outcome: sender, .. } in batch {
            match (sender, &outcome) {
                // an error means that the sender no longer waits
                (Some(sender), _) => drop(sender.send(outcome.clone())),
                (None, Err(why)) => {
                    report(&self.wiring.reports, letters.count(), &self.actor, &letters.first().method, why)
                }
                (None, Ok(())) => {}
            }
        }
        (bytes, returning)
    }
}

/// Takes the letters at the front of a queue that make one bundle, without those whose senders have given up.
fn take_bundle(queue: &mut Queue) -> Vec<Outgoing> {
    let mut bundle = Vec::<Outgoing>::new();
    let mut count = 0;
    let mut bytes = 0;
    while let Some(next) = queue.frames.first_letters() {
        count += next.letters.count();
        bytes += next.letters.bytes();
        if let Some(first) = bundle.first()
            && (count > MAX_LETTERS || bytes > Queue::MAX_BUNDLE_BYTES || !first.is_like(next))
        {
            break;
        }
        if let Some(Item::Letters(next)) = queue.frames.pop()
            && !next.outcome.as_ref().is_some_and(oneshot::Sender::is_closed)
        {
            bundle.push(next);
        }
        queue.release_senders();
    }
    bundle
}

/// Checks that the first peers of a rumor have not all refused it. This node counts only if it has none.
pub(crate) fn check_first_peers(mut replies: GroupReply, own: Option<&Sid>) -> Result<(), CallError> {
    let has_peers = replies.errors.keys().chain(replies.values.keys()).any(|sid| Some(sid) != own);
    let counts = |sid: &Sid| !has_peers || Some(sid) != own;
    // a member that is full gets the rumor later, and one that lacks the actor or the tags is not meant
    let refuses = |sid: &Sid| {
        replies.errors.get(sid).is_some_and(|why| {
            why.is_answer()
                && why.performed() == Performed::No
                && !matches!(why.kind, ErrorKind::Busy | ErrorKind::UnknownService | ErrorKind::NoOffer)
        })
    };
    if replies.errors.is_empty()
        || !replies.errors.keys().chain(replies.values.keys()).filter(|sid| counts(sid)).all(refuses)
    {
        return Ok(());
    }
    let why = replies.errors.iter().find(|(sid, _)| counts(sid)).map(|(_, why)| why.to_string()).unwrap_or_default();
    replies.values.clear();
    replies.require(1).map(drop).map_err(|mut partial| {
        partial.message = format!("all members that got the rumor first have refused it: {why}");
        partial
    })
}
