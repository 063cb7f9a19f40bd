//! `comm.post`: takes the one-way messages of other nodes. [`stream`](chinwag_protocol::stream) describes the exchange.

use std::{rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind},
    envelope::write_answer,
    identity::Gid,
    stream::{Arrival, Mobility, OutOfTurn, Part, Post, Refusal},
    value::Text,
};
use rand::RngExt as _;
use tokio::{sync::oneshot, time::timeout_at};

use crate::{
    cluster::{offered::Offered, providers::is_unnamed},
    dispatch::{
        inbox::{Accepted, DirectParts, Inbox, ReturnPath},
        rights::check_rights,
    },
    limits::limiter::client_of,
    request::Response,
    runtime::errors::has_stopped,
    wiring::state::NodeState,
};

/// How long the answer to a post waits for the parts that go through the inbox. Their sender has to probe for those that take longer. A guess.
const PASSING_TIME: Duration = Duration::from_millis(10);

/// Receives one-way messages.
pub(super) struct Posts {
    pub state: Rc<NodeState>,
    pub inbox: Rc<Inbox>,
}

/// A post whose parts are being taken.
struct Taking<'a> {
    post: &'a Post,
    /// Has the context of the post.
    call: Call,
    direct: DirectParts,
    /// The parts that need a receipt, with their actors.
    noted: Vec<(u8, Text)>,
    /// Each part in the inbox holds this until it is passed.
    unpassed: Option<(Rc<oneshot::Sender<()>>, oneshot::Receiver<()>)>,
}

impl Posts {
    /// Takes a post, and answers with its receipts.
    pub(super) fn receive(
        self: &Rc<Posts>,
        mut context: CallContext,
        blob: Option<Bytes>,
    ) -> Result<Response<String>, CallError> {
        let malformed = || CallError::argument("comm.post", 1, "letters", "they are malformed");
        let blob = blob.ok_or_else(malformed)?;
        let streams = &self.inbox.pipeline.streams;
        let client = context.client();
        let Some(post) = Post::read(&blob).map_err(|_| malformed())? else {
            // the incarnation is mixed in, so that a restarted process with the same random seed draws other ids
            let draw = || self.state.chance(|chance| chance.random::<u32>()) ^ self.state.incarnation as u32;
            let stream = streams.borrow().open(draw);
            return Ok(Response::Now(self.answer(client, (stream, None), &[])));
        };
        context.time_left = DEFAULT_DEADLINE;
        let call = Call::new(Gid::local(), "actors", "post", Vec::new()).within(context);
        check_rights(&call)?;
        let weight = blob.len() + size_of_val(&post.letters[..]);
        let number = (post.position.stream, Some(post.position.number));
        let arrival = streams.borrow().arrive(self.state.now(), post.position, weight).map_err(out_of_turn)?;
        if arrival == Arrival::Repeated {
            let all = Vec::from_iter(post.parts().map(|part| (part.place.part, Text::from(part.actor))));
            return Ok(Response::Now(self.answer(client, number, &all)));
        }
        let mut taking =
            Taking { post: &post, call, direct: DirectParts::default(), noted: Vec::new(), unpassed: None };
        for part in post.parts() {
            if let Err(why) = self.take(&mut taking, &part) {
                streams.borrow().refuse(post.position.stream, &part, why);
                taking.noted.push((part.place.part, part.actor.into()));
            }
        }
        let Taking { call, direct, noted, unpassed, .. } = taking;
        self.inbox.deliver_directly(call.context, post, direct);
        let Some((_, passed)) = unpassed else { return Ok(Response::Now(self.answer(client, number, &noted))) };
        let due = self.state.clock.after(PASSING_TIME);
        let posts = self.clone();
        Ok(Response::Later(Box::pin(async move {
            let _ = timeout_at(due, passed).await;
            posts.answer(client, number, &noted)
        })))
    }

    fn answer(&self, client: Client, post: (u32, Option<u64>), noted: &[(u8, Text)]) -> Result<String, CallError> {
        let room = self.state.budgets.message_bytes.room(client_of(client, ""));
        let actors = noted.iter().map(|(part, actor)| (*part, actor.as_str()));
        let answer = self.inbox.pipeline.streams.borrow().answer(self.state.now(), post, actors, room);
        answer.map(|answer| write_answer(&answer)).map_err(out_of_turn)
    }

    /// Takes a part. The letters for an unnamed actor that keeps up go straight to its thread, and all others into the inbox.
    fn take(&self, taking: &mut Taking<'_>, part: &Part<'_>) -> Result<(), Refusal> {
        let pipeline = &self.inbox.pipeline;
        let stream = taking.post.position.stream;
        let has_waiting = pipeline.streams.borrow().check(stream, part.actor)?;
        let mut offered = None;
        if is_unnamed(part.actor) {
            // the sender closes its address after this refusal, so a missing method is only counted here
            offered = pipeline.caller.wiring().offers.find(part.actor).filter(|offered| offered.takes_messages());
            let offered = offered.as_ref().ok_or_else(|| Refusal::of_error(&has_stopped(&part.actor)))?;
            if !has_waiting && self.state.budgets.may_skip_inbox(offered.inlet.unattended_bytes()) {
                return self.inbox.add_direct_part(&taking.call, taking.post, part, offered, &mut taking.direct);
            }
        }
        let origin = client_of(taking.call.context.client(), part.actor);
        let direct_bytes = offered.as_ref().map_or(0, |offered| offered.inlet.unattended_bytes());
        if !self.state.budgets.has_room_for_post(origin, direct_bytes) {
            return Err(Refusal::Later);
        }
        if !part.indices.is_empty() {
            self.add_to_inbox(taking, part, origin, offered).map_err(|why| Refusal::of_error(&why))?;
        }
        taking.noted.push((part.place.part, part.actor.into()));
        Ok(())
    }

    fn add_to_inbox(
        &self,
        taking: &mut Taking<'_>,
        part: &Part<'_>,
        origin: Client,
        unnamed: Option<Arc<Offered>>,
    ) -> Result<(), CallError> {
        let stream = taking.post.position.stream;
        let (letters, mut causes) = taking.post.copy_of(part);
        let mut context = taking.call.context.clone();
        if let Some(first) = causes.of_letter(0) {
            context.rights = context.rights.and(first.rights());
            context.depth = if part.actor == "comm" { first.depth() } else { context.depth };
        }
        // The messages have the depth that a call would have. Only those for `comm` itself are deeper, so that a chain of them ends.
        if part.actor == "comm" {
            context = context.nested(DEFAULT_DEADLINE)?;
            causes.deepen();
        }
        let method = letters.first().map(|letter| letter.method.clone()).unwrap_or_default();
        let actor = Text::from(part.actor);
        let call = Call::new(Gid::local(), actor.clone(), method, Vec::new()).within(context);
        self.inbox.check(&call, &letters)?;
        let mut accepted = Accepted::of_post(call, letters, causes, origin, stream);
        let pipeline = Rc::downgrade(&self.inbox.pipeline);
        if let Some(instance) = unnamed.filter(|offered| offered.gate.is_some() && part.mobility == Mobility::Moves) {
            let pipeline = pipeline.clone();
            let actor = actor.clone();
            let tell_sender = Box::new(move || {
                if let Some(pipeline) = pipeline.upgrade() {
                    pipeline.streams.close(stream, &actor);
                }
            });
            accepted.return_path = Some(Box::new(ReturnPath { instance, tell_sender }));
        }
        let (unpassed, _) = taking.unpassed.get_or_insert_with(|| {
            let (unpassed, passed) = oneshot::channel();
            (Rc::new(unpassed), passed)
        });
        let unpassed = unpassed.clone();
        let place = part.place;
        self.inbox.pipeline.streams.borrow().keep(stream, part);
        // the inbox reports what becomes of each message
        self.inbox.add(accepted, None, move |_| {
            if let Some(pipeline) = pipeline.upgrade() {
                pipeline.streams.pass(stream, &actor, place);
            }
            drop(unpassed);
        });
        Ok(())
    }
}

fn out_of_turn(why: OutOfTurn) -> CallError {
    let kind = if why == OutOfTurn::UnknownStream { ErrorKind::Stale } else { ErrorKind::Busy };
    CallError::new(kind, why.to_string())
}
