//! Turns the requests of a state machine into messages to peers.

use std::sync::Arc;

use chinwag_protocol::{
    clock::HybridTime,
    group::Member,
    identity::{Gid, Nid},
    peer::{Body, Gossip, Outgoing, Shared, Stated},
    rumor::{Handover, Request, Rumor},
};

/// Turns requests into messages. The same request to several peers becomes one message that they share.
pub(crate) struct Writer {
    from: Member,
    stated: Stated,
    last: Option<Outgoing>,
}

impl Writer {
    /// Creates a writer for requests of this sender. A passive sender states only its time.
    pub(crate) fn new(from: Member, stated: Stated) -> Writer {
        Writer { from, stated: stated.for_gossip(), last: None }
    }

    /// Returns the message that carries a request.
    pub(crate) fn message(
        &mut self,
        gid: &Gid,
        request: Request<Nid, Shared>,
        arc: Option<Handover>,
        listed: Option<HybridTime>,
        quiet: bool,
    ) -> Outgoing {
        if let Some(last) = self.last.as_ref().filter(|last| arc.is_none() && carries(last, &request, listed, quiet)) {
            return last.clone();
        }
        let body = Body::Gossip(Gossip { gid: gid.clone(), quiet, direct: false, listed, request });
        let from = Some(self.from.clone());
        let stated = self.stated.clone();
        let request = chinwag_protocol::peer::Request { from, stated, body };
        match arc {
            Some(arc) => Outgoing::with_handover(request, arc),
            None => self.last.insert(request.into()).clone(),
        }
    }
}

/// Whether a message carries the same request. Compares payloads and lists of ids by address only.
fn carries(message: &Outgoing, request: &Request<Nid, Shared>, listed: Option<HybridTime>, quiet: bool) -> bool {
    let Body::Gossip(Gossip { quiet: is_quiet, listed: stated, request: carried, .. }) = &message.request().body else {
        return false;
    };
    match (carried, request) {
        (Request::Offer(one), Request::Offer(other)) => Arc::ptr_eq(one, other),
        (Request::Push(one), Request::Push(other)) => {
            let key = |rumor: &Rumor<Nid, Shared>| (rumor.hop, rumor.age, rumor.urgency);
            let same = Arc::ptr_eq(&one.message, &other.message) && one.id == other.id && key(one) == key(other);
            same && *stated == listed && *is_quiet == quiet
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chinwag_protocol::{
        call::Remote,
        identity::NodeAddr,
        peer::Message,
        rumor::{Id, Urgency},
        swim::Statement,
        value::Value,
    };

    use super::*;

    fn push(message: &Shared, hop: u32) -> Request<Nid, Shared> {
        let id = Id::Numbered { origin: NodeAddr::new("127.0.0.1", 1).nid(), token: 7, sequence: 3 };
        let age = Duration::ZERO;
        let message = message.clone();
        Request::Push(Rumor {
            id,
            hop,
            age,
            urgency: Urgency::Normal,
            replay: false,
            stamp: Default::default(),
            previous: None,
            size: 1.into(),
            message,
        })
    }

    #[test]
    fn equal_requests_to_several_peers_share_one_message() {
        let stated = Stated { statement: Statement::default(), name: "west".into(), ..Stated::default() };
        let mut writer = Writer::new(Member::from(NodeAddr::new("127.0.0.1", 2)), stated);
        let message = Arc::new(Message::new(Value::Null, Remote::new("s", "m")));
        let mut send = |request, quiet| writer.message(&Gid::all(), request, None, None, quiet);
        let same = |one: &Outgoing, other: &Outgoing| std::ptr::eq(one.request(), other.request());
        let first = send(push(&message, 1), true);
        assert_eq!(first.request().stated, Stated::default(), "a passive node states nothing");
        assert!(same(&first, &send(push(&message, 1), true)));
        assert!(!same(&first, &send(push(&message, 2), true)), "another hop");
        let quiet = send(push(&message, 1), true);
        assert!(!same(&quiet, &send(push(&message, 1), false)), "another quiet flag");
        let ids: Arc<[Id<Nid>]> = Arc::new([]);
        let offer = send(Request::Offer(ids.clone()), true);
        assert!(same(&offer, &send(Request::Offer(ids), true)));
        assert!(!same(&offer, &send(Request::Pull(Arc::new([])), true)));
    }
}
