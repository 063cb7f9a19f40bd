//! The transport of a [realistic](crate::Simulation::realistic) node, which chooses between a link and a request as that of a real node does.
//!
//! | what | goes |
//! |---|---|
//! | a typed message | over a link, which it opens and waits for |
//! | a call with values; a push, offer or pull of gossip | over a link if one is open; a second one within 20 s opens it |
//! | a probe of a member that watches this node | the same, but the first one opens the link, and keeps it open |
//! | any other request of membership and gossip | over a link if one is open |

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use chinwag_actors::{
    link::{Bytes, Links},
    transport::{Replier, Transport, TransportFuture, Typed},
};
use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind, Reply},
    identity::{Gid, NodeAddr},
    link::{Lane, Parcel},
    peer::{self, Method, Outgoing},
    wire::Limits,
};
use tokio::time::Instant;

use super::{
    address::index,
    encoding::{read_reply, write_call},
    network::NodeTransport,
    outbound::Outbound,
};

/// Within what time a second contact opens a link, and how long an unused link stays open that its peer watches.
const SOON_AGAIN: Duration = Duration::from_secs(20);
const KEPT: Duration = Duration::from_secs(60);

/// The transport of one life of a node. Clones share their links.
#[derive(Clone)]
pub(super) struct RealisticTransport(Rc<Contacts>);

struct Contacts {
    /// Their network makes the plain requests.
    links: Links<NodeTransport>,
    /// When each node without a link has last answered.
    met: RefCell<BTreeMap<usize, Instant>>,
}

/// When a call opens a link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Opens {
    Never,
    IfFrequent,
    Watched,
}

impl RealisticTransport {
    pub(super) fn new(plain: NodeTransport) -> RealisticTransport {
        let links = Links::new(plain, Limits::default().bytes);
        RealisticTransport(Rc::new(Contacts { links, met: RefCell::default() }))
    }

    fn plain(&self) -> &NodeTransport {
        self.0.links.network()
    }

    /// Opens a link whose task belongs to the node, whoever makes the call.
    fn open(&self, to: &NodeAddr, idle: Option<Duration>) {
        if self.plain().lives() {
            self.plain().within_process(|| self.0.links.open(to, idle));
        }
    }

    /// Returns whether a call goes over a link, and opens one for later calls if that is due.
    fn takes_link(&self, to: &NodeAddr, opens: Opens) -> bool {
        let is_open = self.0.links.usable(to).is_some();
        let met = || self.0.met.borrow().get(&index(to)?).copied();
        match opens {
            Opens::Watched if is_open => self.open(to, Some(KEPT)),
            Opens::IfFrequent if !is_open && met().is_some_and(|met| met.elapsed() < SOON_AGAIN) => self.open(to, None),
            _ => {}
        }
        is_open
    }

    /// Makes a call over the link. Returns `None` if it has to be made again as a request.
    async fn over_link(&self, to: &NodeAddr, parcel: Parcel) -> Option<Result<Bytes, CallError>> {
        let ((replier, answer), is_repeatable) = (Replier::new(), parcel.call.is_repeatable());
        self.0.links.call(to, parcel, replier);
        match answer.await {
            Err(why) if is_repeatable && why.kind == ErrorKind::Interrupted && !why.is_answer() => None,
            answer => Some(answer),
        }
    }

    /// Notes how a plain request has ended.
    fn note_request<T>(&self, to: &NodeAddr, opens: Opens, reply: &Result<T, CallError>) {
        match opens {
            _ if reply.as_ref().is_err_and(|why| !why.is_answer()) => {}
            Opens::Watched => self.open(to, Some(KEPT)),
            Opens::IfFrequent => self.0.met.borrow_mut().extend(index(to).map(|to| (to, Instant::now()))),
            Opens::Never => {}
        }
    }

    async fn make(self, to: NodeAddr, mut call: Call) -> Reply {
        let (began, parcel) = (Instant::now(), write_call(&call)?);
        let opens = if call.is_protocol() { Opens::Never } else { Opens::IfFrequent };
        if self.takes_link(&to, opens) {
            let noted = self.plain().note_on_link(&to, || Outbound::Call(Box::new(call.clone())));
            if let Some(answer) = self.over_link(&to, parcel).await {
                let reply = answer.and_then(|answer| read_reply(&answer));
                noted.answered(|| reply.clone().map(peer::Answer::Performed));
                return reply;
            }
            call.context.time_left = call.context.time_left.saturating_sub(began.elapsed());
        }
        let reply = self.plain().call(&to, call).await;
        self.note_request(&to, opens, &reply);
        reply
    }

    async fn request(self, to: NodeAddr, request: Outgoing, time_left: Duration) -> peer::Reply {
        let (began, method) = (Instant::now(), request.request().method());
        let opens = match method {
            _ if request.request().keeps_connection() => Opens::Watched,
            Method::Recv | Method::Offer | Method::Pull => Opens::IfFrequent,
            _ => Opens::Never,
        };
        if self.takes_link(&to, opens) {
            let noted = self.plain().note_on_link(&to, || Outbound::Request(request.clone(), time_left));
            if opens == Opens::Watched {
                self.plain().keep_link(&to);
            }
            let context = CallContext::new(time_left);
            let reply = match request.packed() {
                Some(message) => {
                    let call = Call::new(Gid::local(), "gossip", method.name(), Vec::new()).within(context);
                    let answer = self.over_link(&to, Parcel { call, body: message.into(), is_packed: true }).await;
                    answer.map(|answer| method.read_packed_reply(answer.map(Into::into)))
                }
                None => {
                    let answer = self.over_link(&to, write_call(&request.call().within(context))?).await;
                    answer.map(|answer| method.read_reply(answer.and_then(|answer| read_reply(&answer))))
                }
            };
            if let Some(reply) = reply {
                noted.answered(|| reply.clone());
                return reply;
            }
        }
        let reply = self.plain().ask(&to, request, time_left.saturating_sub(began.elapsed())).await;
        self.note_request(&to, opens, &reply);
        reply
    }
}

impl Transport for RealisticTransport {
    fn call(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        Box::pin(self.clone().make(to.clone(), call))
    }

    fn ask(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<peer::Reply> {
        Box::pin(self.clone().request(to.clone(), request, time_left))
    }

    fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        if !self.plain().lives() {
            return replier.reply(Err(CallError::stopping("the node has stopped")));
        }
        let (length, most) = (typed.message.bytes().len(), Limits::default().written);
        if length > most {
            let why =
                format!("{} of {to}: the message has {length} bytes, and a node writes at most {most}", typed.call);
            return replier.reply(Err(CallError::new(ErrorKind::BadArgument, why)));
        }
        self.plain().note_on_link(to, || Outbound::Call(Box::new(typed.call.clone())));
        self.plain().within_process(|| self.0.links.send(to, typed, replier));
    }

    fn is_linked(&self, to: &NodeAddr) -> bool {
        self.0.links.has(to)
    }

    fn flush(&self, to: &NodeAddr, lane: Lane, replier: Replier) {
        self.0.links.flush(to, lane, replier);
    }
}
