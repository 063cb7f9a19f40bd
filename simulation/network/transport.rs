//! The transport of a [realistic](crate::Simulation::realistic) node, which takes links as that of a real node does.

use std::{rc::Rc, time::Duration};

use chinwag_actors::{
    link::{Bytes, Carried, Links, Manner},
    transport::{Replier, Transport, TransportFuture, Typed},
};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply},
    identity::{Nid, NodeAddr},
    link::{Lane, Parcel},
    peer::{self, Outgoing},
    rumor::{self, Ring},
};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use super::{
    NodeTransport,
    address::index,
    encoding::{read_reply, write_call},
    outbound::{Outbound, answer_of_call, rumors_in},
};

/// The transport of one life of a node. The network of its links makes the plain requests.
#[derive(Clone)]
pub(crate) struct RealisticTransport(Rc<Links<NodeTransport>>);

/// What has become of a message that should take a link.
#[allow(clippy::large_enum_variant, reason = "it is only returned, and never kept")]
enum OverLink {
    Replied(peer::Reply),
    /// It has left as a notice.
    Sent,
    /// It has to be a plain request.
    NoLink,
}

impl RealisticTransport {
    pub(crate) fn new(plain: NodeTransport) -> RealisticTransport {
        RealisticTransport(Rc::new(plain.into_links()))
    }

    fn plain(&self) -> &NodeTransport {
        self.0.network()
    }

    /// Carries a message over a link.
    async fn over_link(&self, to: &NodeAddr, outbound: &Outbound, deadline: Instant, manner: Manner) -> OverLink {
        let mut noted = None;
        let mut is_packed = false;
        let sender = self.plain().index;
        let receiver = index(to).unwrap_or(usize::MAX);
        let limits = &self.plain().limits;
        let write = || {
            self.plain().network.count_crossings(sender, receiver, || outbound.rumors());
            self.plain().network.recorder.count(|counts| counts.requests += 1);
            self.plain().network.count_request_on_line(sender, outbound);
            if outbound.keeps_connection() {
                self.plain().note_kept(to);
            }
            let parcel = match outbound {
                Outbound::Call(call) => write_call(call, limits),
                Outbound::Request(request, _) => match request.parcel() {
                    Some(parcel) => Ok(parcel),
                    None => write_call(&request.call(), limits),
                },
            };
            parcel.inspect(|parcel: &Parcel| {
                is_packed = parcel.is_packed;
                noted = self.plain().note_parcel(to, outbound, parcel);
            })
        };
        if !self.plain().lives() {
            return OverLink::NoLink;
        }
        // the task of a new link belongs to the node, whoever makes the call
        let carrying = self.plain().within_process(|| self.0.carry(to, (deadline, manner), write));
        let answer: Result<Bytes, CallError> = match carrying.await {
            Ok(Carried::NoLink) => return OverLink::NoLink,
            Ok(Carried::Sent) => {
                if let Some(noted) = noted {
                    noted.left();
                }
                return OverLink::Sent;
            }
            Ok(Carried::Answered(answer, _)) => Ok(answer),
            Err(why) => Err(why),
        };
        let mut reply = match outbound {
            Outbound::Request(request, _) if is_packed => {
                request.request().method().read_packed_reply(answer.map(Into::into))
            }
            Outbound::Request(request, _) => request
                .request()
                .method()
                .read_reply(answer.and_then(|answer| read_reply(&answer, &limits.for_transfers()))),
            Outbound::Call(call) => answer
                .and_then(|answer| read_reply(&answer, &call.limits_between_nodes(limits)))
                .map(peer::Answer::Performed),
        };
        self.plain().network.count_crossings(sender, receiver, || reply.as_ref().map_or(0, rumors_in));
        if let Ok(answer) = &reply {
            self.plain().network.count_answer_on_line(sender, receiver, outbound, answer);
        }
        if let Ok(peer::Answer::Gossip(rumor::Answer::Rumors { rumors, .. })) = &mut reply {
            for rumor in rumors.iter_mut() {
                self.plain().network.payloads.share(rumor);
            }
        }
        if let Some(noted) = noted {
            noted.answered(&reply);
        }
        OverLink::Replied(reply)
    }

    /// Returns the reply to a message, or `None` if it has left as a notice.
    fn carry(&self, to: &NodeAddr, outbound: Outbound, manner: Manner) -> TransportFuture<Option<peer::Reply>> {
        let transport = self.clone();
        let to = to.clone();
        let began = Instant::now();
        Box::pin(async move {
            let time_left = outbound.time_left();
            match transport.over_link(&to, &outbound, began + time_left, manner).await {
                OverLink::Replied(reply) => return Some(reply),
                OverLink::Sent => return None,
                OverLink::NoLink => {}
            }
            Some(transport.plain().request(&to, outbound.after(began.elapsed())).await)
        })
    }
}

impl Transport for RealisticTransport {
    fn call(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        let manner = if call.is_repeatable() { Manner::Repeatable } else { Manner::Once };
        Box::pin(self.carry(to, Outbound::Call(Box::new(call)), manner).map(|reply| answer_of_call(answered(reply))))
    }

    fn ask(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<peer::Reply> {
        let manner = Manner::of(&request);
        Box::pin(self.carry(to, Outbound::Request(request, time_left), manner).map(answered))
    }

    fn notify(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<Option<peer::Reply>> {
        self.carry(to, Outbound::Request(request, time_left), Manner::Notice)
    }

    fn send(&self, to: &NodeAddr, typed: Typed, mut replier: Replier) {
        if !self.plain().lives() {
            return replier.reply(Err(CallError::stopping("the node has stopped")));
        }
        let length = typed.message.bytes().len();
        let most = typed.call.limits_between_nodes(&self.plain().limits).written;
        if length > most {
            let why =
                format!("{} of {to}: the message has {length} bytes, and a node writes at most {most}", typed.call);
            return replier.reply(Err(CallError::new(ErrorKind::BadArgument, why)));
        }
        self.plain().network.recorder.count(|counts| counts.requests += 1);
        self.plain().note_typed(to, &typed, &mut replier);
        self.plain().within_process(|| self.0.send(to, typed, replier));
    }

    fn note_unnamed(&self, service: &str, address_type: &'static str) {
        self.plain().note_unnamed(service, address_type);
    }

    fn stalled_for(&self, to: &NodeAddr) -> Option<Duration> {
        self.0.stalled_for(to)
    }

    fn is_congested(&self, to: &NodeAddr, lane: Lane) -> bool {
        self.0.is_congested(to, lane)
    }

    fn is_linked(&self, to: &NodeAddr) -> bool {
        self.0.has(to)
    }

    fn linked(&self) -> Option<Rc<Ring<Nid>>> {
        Some(self.0.linked())
    }

    fn count_bytes(&self, count: chinwag_actors::transport::CountBytes) {
        self.0.count_bytes(count);
    }

    fn keep_link(&self, to: &NodeAddr) {
        self.0.keep(to);
    }

    fn renew_link(&self, to: &NodeAddr, age: Duration) {
        self.0.renew(to, age);
    }
}

fn answered(reply: Option<peer::Reply>) -> peer::Reply {
    reply.unwrap_or_else(|| Err(CallError::other("a request has left as a notice")))
}
