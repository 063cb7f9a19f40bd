//! The requests that spread rumors, as [packed](crate::packed) messages. They take this form on a link of version 1, and their
//! answers unless they have a [compact](super::compact) one.
//!
//! ```text
//! recv    [from, statement, gid, quiet, [], [bundle]]   ->  null
//! offer   [from, statement, gid, false, ids, []]        ->  null
//! pull    the same                                      ->  [rumors, more]
//! compare only in the compact form                      ->  null, or a page
//! ```

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    Answer, Body, Gossip, Message, Method, Reply, Request, Shared, Stated,
    gossip::{read_whole, write_whole},
};
use crate::{
    call::{self, CallError, ErrorKind, Rights},
    group::Member,
    identity::{Gid, Nid, NodeAddr},
    packed::{Packed, read_result},
    rumor::{self, Id, Rumor, Urgency},
    value::{Text, Value},
};

/// `T` is text, which the writer shares.
#[derive(Serialize, Deserialize)]
struct Form<T, I>(String, Stated, Gid, bool, I, Vec<RumorForm<T>>);

#[derive(Serialize, Deserialize)]
enum RumorForm<T> {
    /// The id, the hop, the age in microseconds, the rights, the place, the actor, the first method, the count, and the letters.
    Bundle(Id<Nid>, u32, u64, u8, Option<String>, T, T, u32, T),
    /// Any other rumor, as reference nodes read it.
    Whole(Value),
}

/// Returns the short form of a rumor, if it is a bundle with nothing unusual.
fn short(rumor: &Rumor<Nid, Shared>) -> Option<RumorForm<Text>> {
    let Rumor { id, hop, age, urgency: Urgency::Normal, replay: false, former: None, message, .. } = rumor else {
        return None;
    };
    let (actor, method, count) = match message.short_bundle() {
        Some(bundle) if id.origin().is_some() => bundle,
        _ => return None,
    };
    let actor = actor.into();
    let method = method.into();
    let letters = message.letters_as_text()?;
    let age = u64::try_from(age.as_micros()).ok()?;
    let place = message.place().map(|place| place.to_string());
    Some(RumorForm::Bundle(id.clone(), *hop, age, message.rights.bits(), place, actor, method, count, letters))
}

impl RumorForm<String> {
    fn read(self) -> Result<Rumor<Nid, Shared>, CallError> {
        let (id, hop, age, rights, place, actor, method, count, letters) = match self {
            RumorForm::Whole(whole) => return read_whole(&whole),
            RumorForm::Bundle(Id::Opaque(_), ..) => return Err(bad("a bundle has a numbered id")),
            RumorForm::Bundle(id, hop, age, rights, place, actor, method, count, letters) => {
                (id, hop, age, rights, place, actor, method, count, letters)
            }
        };
        let message = Message::of_bundle(&actor, &method, count, &letters);
        let message = message.with_rights(Rights::from_bits(rights)).at(place.and_then(|place| place.parse().ok()));
        let hop = hop.max(1);
        let age = Duration::from_micros(age);
        let size = message.size_as_read()?;
        Ok(Rumor {
            id,
            hop,
            age,
            urgency: Urgency::Normal,
            replay: false,
            former: None,
            size,
            message: Arc::new(message),
        })
    }
}

fn bad(why: impl ToString) -> CallError {
    CallError::new(ErrorKind::BadArgument, why.to_string())
}

impl Request {
    /// Returns the request as a packed message, if it has that form.
    pub(super) fn pack(&self) -> Option<Packed> {
        let Body::Gossip(Gossip { gid, quiet, request, .. }) = &self.body else { return None };
        let (ids, rumors) = match request {
            rumor::Request::Push(rumor) => (&[][..], vec![short(rumor)?]),
            rumor::Request::Offer(ids) | rumor::Request::Pull(ids) => (&**ids, Vec::new()),
            rumor::Request::Compare { .. } | rumor::Request::Enter { .. } => return None,
        };
        Packed::new(&Form(self.from.as_ref()?.node.to_string(), self.stated.clone(), gid.clone(), *quiet, ids, rumors))
            .ok()
    }

    /// Reads the packed message of a call on `method`. Its sender is always known.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`], naming what is malformed.
    pub fn unpack(method: &str, message: &Packed) -> Result<Request, CallError> {
        let Form::<String, Vec<Id<Nid>>>(from, stated, gid, quiet, ids, mut rumors) = message.read().map_err(bad)?;
        let request = match (Method::of_name(method), rumors.pop()) {
            (Some(Method::Recv), Some(bundle @ RumorForm::Bundle(..))) => rumor::Request::Push(bundle.read()?),
            (Some(Method::Offer), None) => rumor::Request::Offer(ids.into()),
            (Some(Method::Pull), None) => rumor::Request::Pull(ids.into()),
            _ => return Err(bad("this request of gossip has no packed form")),
        };
        let from = Member::from(from.parse::<NodeAddr>()?);
        let stated = if stated.statement.is_passive() { Stated::default() } else { stated };
        Ok(Request { from: Some(from), stated, body: Body::Gossip(Gossip { gid, quiet, direct: false, request }) })
    }
}

impl Answer {
    /// Returns the answer of the node `me` to a packed request in a group.
    ///
    /// # Errors
    /// If a rumor cannot be serialized.
    pub fn pack(&self, gid: &Gid, me: &NodeAddr) -> Result<Packed, CallError> {
        let (rumors, more) = match self {
            Answer::Gossip(rumor::Answer::Rumors { rumors, more }) => (rumors, more),
            Answer::Gossip(rumor::Answer::Differs(page)) => return Ok(Packed::new(&Ok::<_, ()>(page))?),
            _ if self.is_receipt() => return Ok(Packed::RECEIPT),
            _ => return Ok(Packed::NOTHING),
        };
        let form = |rumor| short(rumor).unwrap_or_else(|| RumorForm::Whole(write_whole(gid, me, rumor)));
        Ok(Packed::new(&Ok::<_, ()>((Vec::from_iter(rumors.iter().map(form)), more)))?)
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
        match self {
            Method::Recv | Method::Offer if answer == Packed::RECEIPT => return Ok(Answer::receipt()),
            Method::Compare if answer == Packed::NOTHING => return Ok(Answer::Gossip(rumor::Answer::Same)),
            Method::Compare => {
                let page =
                    read_result(Ok(answer)).map_err(|why| CallError::other(format!("no answer to compare: {why}")));
                return page.map(|page| Answer::Gossip(rumor::Answer::Differs(page)));
            }
            Method::Pull => {}
            _ => return self.read_reply(Ok(call::Answer::Value(Value::Null))),
        }
        let read = read_result(Ok(answer)).and_then(|(rumors, more): (Vec<RumorForm<String>>, bool)| {
            Ok(rumor::Answer::Rumors {
                rumors: rumors.into_iter().map(RumorForm::read).collect::<Result<_, _>>()?,
                more,
            })
        });
        read.map(Answer::Gossip).map_err(|why| CallError::other(format!("no answer to pull: {why}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{link::posts::Letter, peer::Bundle, rumor::Place};

    #[test]
    fn a_request_and_an_answer_mean_the_same_in_both_forms() {
        let me = NodeAddr::new("127.0.0.1", 8080);
        let gid = Gid::all();
        let letters = vec![Letter { method: "take".into(), message: Packed::new(&7).unwrap() }];
        let rumor = |options| {
            let message = Bundle { actor: "a".into(), letters: letters.clone(), options }.to_message();
            let message = message.with_rights(Rights::TOOL).at(Some(Place { life: 1, previous: 1, number: 9 }));
            let id = Id::Numbered { origin: me.key(), incarnation: 1, sequence: 2 };
            let age = Duration::from_millis(5);
            Rumor {
                id,
                hop: 2,
                age,
                urgency: Urgency::Normal,
                replay: false,
                former: None,
                size: message.size().unwrap(),
                message: Arc::new(message),
            }
        };
        let ids: Arc<[_]> = [rumor(None).id, Id::Opaque("x".into())].into();
        for request in
            [rumor::Request::Push(rumor(None)), rumor::Request::Offer(ids.clone()), rumor::Request::Pull(ids)]
        {
            let body = Body::Gossip(Gossip { gid: gid.clone(), quiet: false, direct: false, request });
            let request = Request { from: Some(me.clone().into()), stated: Stated::default(), body };
            for packed in [request.pack(), request.to_compact(2, None), request.to_compact(3, None)] {
                let read = Request::unpack_after(request.method().name(), &packed.unwrap(), &mut None);
                assert_eq!(read.as_ref(), Ok(&request));
            }
        }
        let page =
            rumor::Page { held: vec![rumor::Stretch::Opaque("x".into())], hashes: vec![7], ..Default::default() };
        for answer in [rumor::Answer::Same, rumor::Answer::Differs(page)].map(Answer::Gossip) {
            assert_eq!(Method::Compare.read_packed_reply(answer.pack(&gid, &me)), Ok(answer));
        }
        let answer = Answer::Gossip(rumor::Answer::Rumors { rumors: vec![rumor(None); 2], more: true });
        let packed = [2, 3].map(|version| answer.pack_for(version, &gid, &me).unwrap());
        assert_eq!(packed.each_ref().map(|packed| packed.as_blob().is_some()), [false, true]);
        assert_eq!(packed.map(|packed| Method::Pull.read_packed_reply(Ok(packed))), [Ok(answer.clone()), Ok(answer)]);
        let answer =
            Answer::Gossip(rumor::Answer::Rumors { rumors: vec![rumor(None), rumor(Some(Value::Null))], more: true });
        assert_eq!(Method::Pull.read_packed_reply(answer.pack(&gid, &me)), Ok(answer.clone()));
        assert_eq!(Method::Pull.read_reply(Ok(answer.clone().to_call_answer(&gid, &me))), Ok(answer));
    }
}
