//! `comm.post`: takes the one-way messages of other nodes. [`posts`](chinwag_protocol::link::posts) describes the exchange.

use std::{cell::RefCell, rc::Rc};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallError, DEFAULT_DEADLINE, ErrorKind},
    identity::Gid,
    link::posts::{Post, Streams},
};
use rand::RngExt as _;
use tokio::time::timeout_at;

use crate::{
    dispatch::inbox::{Accepted, Inbox},
    limits::limiter::client_of,
    request::Request,
    wiring::state::NodeState,
};

/// Receives one-way messages.
pub(super) struct Posts {
    state: Rc<NodeState>,
    inbox: Rc<Inbox>,
    streams: RefCell<Streams>,
}

impl Posts {
    pub(super) fn new(state: Rc<NodeState>, inbox: Rc<Inbox>) -> Posts {
        Posts { state, inbox, streams: RefCell::default() }
    }

    /// Answers with the id of the post's stream once its letters are with their actor.
    pub(super) async fn receive(self: Rc<Posts>, request: Request, blob: Option<Bytes>) -> Result<u32, CallError> {
        let post = blob.and_then(|blob| Post::read(&blob).ok());
        let mut post = post.ok_or_else(|| CallError::argument("comm.post", 1, "letters", "they are malformed"))?;
        let Some(stream) = post.stream else {
            // a process with the seed of its predecessor draws other ids
            let draw = || self.state.chance(|chance| chance.random::<u32>()) ^ self.state.incarnation as u32;
            return Ok(self.streams.borrow_mut().open(draw));
        };
        // The messages have the depth that a call would have. Only those for `comm` itself are deeper, so that a chain of them ends.
        let context = &request.call.context;
        let mut context = if post.actor == "comm" { context.nested(DEFAULT_DEADLINE)? } else { context.clone() };
        context.time_left = DEFAULT_DEADLINE;
        let origin = client_of(context.client(), &post.actor);
        // the sender learns in time that this node lives, and sends the post again
        let (end, busy) = (self.state.clock.after(request.call.context.time_left / 2), || {
            CallError::new(ErrorKind::Busy, "earlier messages wait for the actor")
        });
        if !self.state.budgets.has_room_in_inbox(origin) {
            timeout_at(end, self.state.budgets.until_room_in_inbox(origin)).await.map_err(|_| busy())?;
        }
        let method = post.letters.first().map(|letter| letter.method.clone()).unwrap_or_default();
        let call = Call::new(Gid::local(), post.actor.clone(), method, Vec::new()).within(context);
        self.inbox.check(&call, &post.letters)?;
        if !self.streams.borrow_mut().take(&mut post) {
            return Err(CallError::new(ErrorKind::Stale, "this node does not know the stream of these messages"));
        }
        let (outcome, handed) = tokio::sync::oneshot::channel();
        self.inbox.add(Accepted::new(call, Some(post.letters), origin, (stream.into(), None)), None, outcome);
        // what becomes of each message is reported here
        timeout_at(end, handed).await.map(|_| stream).map_err(|_| busy())
    }
}
