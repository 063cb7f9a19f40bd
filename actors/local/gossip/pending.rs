//! Requests to peers that have not been answered yet, and the senders of broadcasts that wait for replies.

use std::{
    cell::{Cell, RefCell},
    pin::Pin,
    rc::Rc,
    task::{self, Poll},
    time::Duration,
};

use chinwag_protocol::{
    call::{self, GroupReply},
    identity::{Gid, Nid, Sid},
    peer::{self, Method},
    rumor::{Answer, Id, Token, flow::Question},
    value::Value,
};
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

/// A request that was sent to a peer.
pub(crate) struct SentRequest {
    pub gid: Gid,
    /// The instance of the group's state machine that sent the request. A later instance uses the same tokens, so it must
    /// not get the answer.
    pub instance: u64,
    pub token: Token,
    pub to: Nid,
    pub method: Method,
    /// The node's time when it was sent.
    pub at: Duration,
    /// Set if the request pushes one of this node's own rumors whose sender waits for replies.
    pub own_push: Option<OwnPush>,
    /// Whether it is the first request of this node's stay.
    pub is_entry: bool,
    /// False if a third member may bring the answer.
    pub is_direct: bool,
}

/// A question of a flow that has ended.
pub(super) struct EndedQuestion {
    pub gid: Gid,
    /// The instance of the group's state machine that has asked.
    pub instance: u64,
    pub to: Nid,
    pub question: Question<Nid>,
    pub asked: Duration,
    /// `None` if the peer has no known address.
    pub reply: Option<call::Reply>,
}

/// A request that has not been answered yet. It resolves when the peer answers or the request fails.
pub(crate) struct PendingRequest {
    /// Empty once the request has resolved.
    sent: Option<SentRequest>,
    reply: RequestEnd,
}

/// How a request ends.
pub(crate) enum RequestEnd {
    Reply(LocalBoxFuture<'static, peer::Reply>),
    /// There is no reply if a link takes it.
    Notice(LocalBoxFuture<'static, Option<peer::Reply>>),
}

impl RequestEnd {
    fn poll(&mut self, task: &mut task::Context<'_>) -> Poll<Option<peer::Reply>> {
        match self {
            RequestEnd::Reply(reply) => reply.as_mut().poll(task).map(Some),
            RequestEnd::Notice(reply) => reply.as_mut().poll(task),
        }
    }
}

impl PendingRequest {
    /// Begins a request. The first poll gives it to its link, so that it leaves before this node runs the rumor.
    pub(crate) fn begin(sent: SentRequest, mut reply: RequestEnd) -> PendingRequest {
        if let Poll::Ready(ended) = reply.poll(&mut task::Context::from_waker(task::Waker::noop())) {
            reply = RequestEnd::Notice(Box::pin(std::future::ready(ended)));
        }
        PendingRequest { sent: Some(sent), reply }
    }

    /// Whether an instance of a group's state machine sent the request for which this holds.
    pub(crate) fn is_of(&self, holds: impl Fn(u64) -> bool) -> bool {
        self.sent.as_ref().is_some_and(|sent| holds(sent.instance))
    }
}

impl Future for PendingRequest {
    type Output = (SentRequest, Option<peer::Reply>);

    fn poll(mut self: Pin<&mut Self>, task: &mut task::Context<'_>) -> Poll<Self::Output> {
        let reply = task::ready!(self.reply.poll(task));
        // a request that has resolved is not polled again
        self.sent.take().map_or(Poll::Pending, |sent| Poll::Ready((sent, reply)))
    }
}

/// A broadcast of this node whose sender waits for replies.
#[derive(Clone)]
pub(super) struct PendingBroadcast(Rc<BroadcastState>);

struct BroadcastState {
    replies: Rc<RefCell<GroupReply>>,
    settle: Cell<Option<oneshot::Sender<()>>>,
    /// Whether the first peer that takes the rumor settles it.
    needs_one: bool,
}

/// The sender's end of a [`PendingBroadcast`].
pub(super) struct BroadcastReplies {
    pub replies: Rc<RefCell<GroupReply>>,
    /// Resolves when all peers that the rumor was sent to first have answered or failed. Fails if the group is deleted
    /// before that.
    pub settled: oneshot::Receiver<()>,
}

impl PendingBroadcast {
    pub(super) fn new(needs_one: bool) -> (PendingBroadcast, BroadcastReplies) {
        let replies = Rc::new(RefCell::new(GroupReply::default()));
        let (settle, settled) = oneshot::channel();
        let shared = BroadcastState { replies: replies.clone(), settle: Cell::new(Some(settle)), needs_one };
        (PendingBroadcast(Rc::new(shared)), BroadcastReplies { replies, settled })
    }

    /// Resolves the sender's `settled`.
    pub(super) fn settle(&self) {
        if let Some(settle) = self.0.settle.take() {
            // The sender may have stopped waiting.
            let _ = settle.send(());
        }
    }

    /// A push of the broadcast's rumor to a peer. `sid` is `None` if the peer is not a member.
    pub(super) fn push_to(&self, sid: Option<Sid>, id: Id<Nid>) -> OwnPush {
        OwnPush { broadcast: self.clone(), sid, id }
    }
}

/// A push of one of this node's own rumors, whose reply is recorded for the sender.
pub(crate) struct OwnPush {
    broadcast: PendingBroadcast,
    sid: Option<Sid>,
    pub id: Id<Nid>,
}

impl OwnPush {
    /// Records the peer's reply. The answer that the peer already had the rumor counts as success.
    pub(super) fn record(self, reply: &peer::Reply) {
        let Some(sid) = self.sid else { return };
        let reply = match reply {
            Ok(peer::Answer::Performed(performed)) => Ok(performed.clone().into_value()),
            Ok(_) => Ok(Value::Null),
            Err(error) => match peer::answer_of_failure(Method::Recv, error) {
                Some(Answer::Had) => Ok(Value::Null),
                _ => Err(error.clone()),
            },
        };
        if reply.is_ok() && self.broadcast.0.needs_one {
            self.broadcast.settle();
        }
        self.broadcast.0.replies.borrow_mut().record(sid, reply.map(Into::into));
    }
}
