//! The answers to the [compact](super::compact) requests of gossip and membership, as [packed](crate::packed) messages.
//!
//! An answer is a receipt, nothing, or in the compact form. Rumors and pages that have no such form are the value that a plain request
//! gets.

use super::{Answer, Method, Reply};
use crate::{
    call::{self, CallError},
    identity::{Gid, NodeAddr},
    packed::{Packed, read_result},
    rumor,
    value::Value,
};

impl Answer {
    /// Returns the answer of the node `me` to a packed request in a group.
    ///
    /// # Errors
    /// If a rumor cannot be serialized.
    pub fn pack(self, gid: &Gid, me: &NodeAddr) -> Result<Packed, CallError> {
        if let Some(compact) = self.to_compact() {
            return Ok(compact);
        }
        match self {
            Answer::Gossip(rumor::Answer::Rumors { .. } | rumor::Answer::Differs(_)) => {
                Ok(Packed::new(&Ok::<_, ()>(self.to_call_answer(gid, me).into_value()))?)
            }
            _ if self.is_receipt() => Ok(Packed::RECEIPT),
            _ => Ok(Packed::NOTHING),
        }
    }
}

impl Method {
    /// Reads the reply to a packed request.
    ///
    /// # Errors
    /// As [`read_reply`](Method::read_reply).
    pub fn read_packed_reply(self, reply: Result<Packed, CallError>) -> Reply {
        let answer = reply?;
        if let Some(bytes) = answer.as_blob() {
            return self.read_compact_answer(&bytes);
        }
        let value = match self {
            Method::Recv | Method::Offer if answer == Packed::RECEIPT => return Ok(Answer::receipt()),
            Method::Compare if answer == Packed::NOTHING => return Ok(Answer::Gossip(rumor::Answer::Same)),
            Method::Compare | Method::Pull => read_result(Ok(answer))
                .map_err(|why| CallError::other(format!("no answer to {}: {why}", self.name())))?,
            _ => Value::Null,
        };
        self.read_reply(Ok(call::Answer::Value(value)))
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use super::*;
    use crate::own_membership::Interruption;
    use crate::{
        call::Rights,
        clock::HybridTime,
        peer::{Body, Bundle, Gossip, Request, Stated},
        rumor::{Id, Position, Rumor, Urgency},
        stream::Letter,
    };

    #[test]
    fn a_request_and_an_answer_mean_the_same_in_both_forms() {
        let me = NodeAddr::new("127.0.0.1", 8080);
        let gid = Gid::all();
        let letters = vec![Letter { method: "take".into(), message: Packed::new(&7).unwrap() }];
        let rumor = |options| {
            let message = Bundle { actor: "a".into(), letters: letters.clone(), options }.to_message();
            let message = message.with_rights(Rights::TOOL);
            let id = Id::Numbered { origin: me.key(), token: 1, sequence: 2 };
            let age = Duration::from_millis(5);
            Rumor {
                id,
                hop: 2,
                age,
                urgency: Urgency::Normal,
                replay: false,
                stamp: HybridTime::new(20),
                previous: Some(Position::default().then(HybridTime::new(10), 9, true)),
                size: message.size().unwrap(),
                message: Arc::new(message),
            }
        };
        let ids: Arc<[_]> = [rumor(None).id, Id::Opaque("x".into())].into();
        for request in
            [rumor::Request::Push(rumor(None)), rumor::Request::Offer(ids.clone()), rumor::Request::Pull(ids)]
        {
            let body = Body::Gossip(Gossip { gid: gid.clone(), quiet: false, direct: false, listed: None, request });
            let request = Request { from: Some(me.clone().into()), stated: Stated::default(), body };
            let read = Request::unpack(request.method().name(), &request.to_compact(None).unwrap(), &mut None);
            assert_eq!(read, Ok((request, None)));
        }
        let page = |length| rumor::Page {
            held: Vec::from_iter((0..length).map(|n: u64| rumor::Stretch::Opaque(n.to_string().into()))),
            hashes: vec![u64::MAX],
            ..Default::default()
        };
        let mut long = rumor(None);
        let arguments = vec!["long".repeat(2_000).into(), Value::Undefined, f64::INFINITY.into()];
        long.message = Arc::new(crate::peer::Message::new(arguments.into(), call::Remote::new("s", "m")));
        long.size = long.message.size().unwrap();
        let interruption = Some(Interruption { removed: HybridTime::new(u64::MAX - 1), returned: None });
        for (method, answer, is_compact) in [
            (Method::Compare, rumor::Answer::Same, false),
            (Method::Compare, rumor::Answer::Differs(page(1)), true),
            (Method::Compare, rumor::Answer::Differs(page(600)), false),
            (Method::Pull, rumor::Answer::Rumors { rumors: vec![rumor(None); 2], more: true, interruption }, true),
            (
                Method::Pull,
                rumor::Answer::Rumors { rumors: vec![rumor(Some(Value::Null)), long], more: true, interruption },
                false,
            ),
        ] {
            let answer = Answer::Gossip(answer);
            let packed = answer.clone().pack(&gid, &me).unwrap();
            assert_eq!(packed.as_blob().is_some(), is_compact);
            assert_eq!(method.read_packed_reply(Ok(packed)).as_ref(), Ok(&answer));
            assert_eq!(method.read_reply(Ok(answer.clone().to_call_answer(&gid, &me))), Ok(answer));
        }
    }
}
