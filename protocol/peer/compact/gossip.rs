//! Rumors, offers and comparisons.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::fields::{CompactAddress, CompactStatement, List, bad, exact, pack};
use crate::{
    call::{CallError, Remote, Rights},
    clock::HybridTime,
    group::Member,
    identity::{Gid, Nid},
    own_membership::Interruption,
    packed::Packed,
    peer::{Body, Gossip, Message, Request, Shared},
    rumor::{self, Answer, Handover, Head, Id, MAX_OPAQUE_ID, Page, Position, Rumor, Stretch, Urgency},
    value::{Text, Value},
    wire::{self, Limits},
};

/// The most bytes of arguments that take this form. A receiver decodes longer ones on another thread, which it does for calls with values.
const MAX_ARGUMENTS: usize = 4 << 10;
const MAX_MEMORY: usize = 16 * MAX_ARGUMENTS;

/// The most rumors or stretches of an answer in this form: a batch or a page by default.
const MAX_LISTED: usize = 512;

#[derive(Serialize, Deserialize)]
struct CompactGossip<'a> {
    from: CompactAddress<'a>,
    stated: CompactStatement<'a>,
    gid: &'a str,
    quiet: bool,
    request: CompactGossipRequest<'a>,
    arc: Option<Handover>,
}

#[derive(Serialize, Deserialize)]
enum CompactGossipRequest<'a> {
    Push(#[serde(borrow)] CompactRumor<'a>),
    Offer(Vec<IdForm<'a>>),
    Pull(Vec<IdForm<'a>>),
    Compare(u64, Option<IdForm<'a>>, Vec<u64>),
    /// A push with [`Gossip::listed`].
    PushToNewcomer(CompactRumor<'a>, HybridTime),
}

#[derive(Serialize, Deserialize)]
enum IdForm<'a> {
    Numbered(#[serde(serialize_with = "at_once")] &'a [u8], u64, u64),
    Opaque(&'a str),
}

#[derive(Serialize, Deserialize)]
struct CompactRumor<'a> {
    id: IdForm<'a>,
    hop: u32,
    /// In microseconds.
    age: u64,
    is_calm: bool,
    replay: bool,
    rights: u8,
    stamp: HybridTime,
    previous: Option<Position>,
    #[serde(borrow)]
    content: CompactContent<'a>,
}

#[derive(Serialize, Deserialize)]
enum CompactContent<'a> {
    /// The actor, the first method, the count, and the letters.
    Bundle(&'a str, &'a str, u32, &'a str),
    /// The group, the service and the method, and the arguments in the typed form.
    Call([&'a str; 3], &'a str),
    /// A bundle whose letters are bytes.
    Letters(&'a str, &'a str, u32, #[serde(serialize_with = "at_once")] &'a [u8]),
}

/// Serde would write the bytes of a slice one by one.
fn at_once<S: serde::Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl<'a> IdForm<'a> {
    fn of(id: &'a Id<Nid>) -> IdForm<'a> {
        match id {
            Id::Numbered { origin, token, sequence } => IdForm::Numbered(origin.as_bytes(), *token, *sequence),
            Id::Opaque(text) => IdForm::Opaque(text),
        }
    }

    fn read(self) -> Result<Id<Nid>, CallError> {
        match self {
            IdForm::Numbered(origin, token, sequence) => {
                let origin = Nid::from_bytes(origin.try_into().map_err(bad)?);
                let [token, sequence] = exact([token, sequence])?;
                Ok(Id::Numbered { origin, token, sequence })
            }
            IdForm::Opaque(text) if text.len() <= MAX_OPAQUE_ID => Ok(Id::Opaque(text.into())),
            IdForm::Opaque(_) => Err(bad("an id is too long")),
        }
    }
}

impl<'a> CompactRumor<'a> {
    /// Returns `None` for a rumor that needs the form of reference nodes. `text` holds its arguments.
    fn of(rumor: &'a Rumor<Nid, Shared>, text: &'a mut Text) -> Option<CompactRumor<'a>> {
        let Rumor { id, hop, stamp, previous, age, urgency, replay, size, message } = rumor;
        let Remote { node: None, gid, service, method } = &message.remote else { return None };
        let content = match message.short_bundle() {
            _ if id.origin().is_none() => return None,
            Some((actor, method, count)) => match message.letters.as_deref() {
                Some(letters) => CompactContent::Letters(actor, method, count, letters),
                None => {
                    *text = message.letters_as_text()?;
                    CompactContent::Bundle(actor, method, count, text)
                }
            },
            None if message.letters.is_some() => return None,
            None if size.wire > MAX_ARGUMENTS => return None,
            None => {
                *text = wire::encode_within(&message.arguments, MAX_ARGUMENTS).ok()?.into();
                // references can make many values of a short text
                (size.memory <= MAX_MEMORY).then_some(CompactContent::Call([gid.as_str(), service, method], text))?
            }
        };
        Some(CompactRumor {
            id: IdForm::of(id),
            hop: *hop,
            age: u64::try_from(age.as_micros()).ok()?,
            is_calm: urgency.is_calm(),
            replay: *replay,
            rights: message.rights.bits(),
            stamp: *stamp,
            previous: *previous,
            content,
        })
    }

    fn read(self) -> Result<Rumor<Nid, Shared>, CallError> {
        let CompactRumor { id, hop, age, is_calm, replay, rights, stamp, previous, content } = self;
        let message = match content {
            CompactContent::Bundle(actor, method, count, letters) => Message::of_bundle(actor, method, count, letters),
            // a slice would keep the whole batch in memory for as long as the rumor is retained
            CompactContent::Letters(actor, method, count, letters) => {
                Message::of_letters(actor, method, count, Bytes::copy_from_slice(letters))
            }
            CompactContent::Call([gid, service, method], arguments) => {
                let limits = Limits { bytes: MAX_ARGUMENTS, values: 16 * MAX_ARGUMENTS, ..Limits::default() };
                let arguments = wire::decode(arguments.as_bytes(), &limits).map_err(bad)?;
                let arguments = Some(arguments).filter(|all: &Value| all.as_array().is_some());
                Message::new(
                    arguments.ok_or_else(|| bad("its message is no array"))?,
                    Remote::new(service, method).of(Gid::new(gid)?),
                )
            }
        };
        exact([previous.unwrap_or_default().sequence])?;
        let message = Message { rights: Rights::from_bits(rights), ..message };
        let id = id.read()?;
        id.origin().ok_or_else(|| bad("its id has no origin"))?;
        Ok(Rumor {
            id,
            hop: hop.max(1),
            stamp,
            previous,
            age: Duration::from_micros(age),
            urgency: if is_calm { Urgency::Calm } else { Urgency::Normal },
            replay,
            size: message.size_as_read()?,
            message: Arc::new(message),
        })
    }
}

pub(super) fn write_request(whole: &Request, arc: Option<&Handover>) -> Option<Packed> {
    let Body::Gossip(Gossip { gid, quiet, listed, request, .. }) = &whole.body else { return None };
    let mut text = Text::default();
    let request = match request {
        // the answer would be that of the rumor's call
        rumor::Request::Push(rumor) if !quiet && !rumor.message.is_bundle() => return None,
        rumor::Request::Push(rumor) => {
            let rumor = CompactRumor::of(rumor, &mut text)?;
            match *listed {
                Some(edit) => CompactGossipRequest::PushToNewcomer(rumor, edit),
                None => CompactGossipRequest::Push(rumor),
            }
        }
        rumor::Request::Offer(ids) => CompactGossipRequest::Offer(ids.iter().map(IdForm::of).collect()),
        rumor::Request::Pull(ids) => CompactGossipRequest::Pull(ids.iter().map(IdForm::of).collect()),
        rumor::Request::Compare { hash, after, buckets } => {
            CompactGossipRequest::Compare(*hash, after.as_ref().map(IdForm::of), buckets.clone())
        }
    };
    let from = CompactAddress::of(&whole.from.as_ref()?.node);
    let stated = CompactStatement::of(&whole.stated);
    Some(pack(&CompactGossip { from, stated, gid: gid.as_str(), quiet: *quiet, request, arc: arc.cloned() }))
}

pub(super) fn read_request(bytes: &[u8], last: &mut Option<Member>) -> Result<(Request, Option<Handover>), CallError> {
    let CompactGossip { from, stated, gid, quiet, request, arc } = postcard::from_bytes(bytes).map_err(bad)?;
    let arc = arc.filter(Handover::is_bounded);
    let ids = |ids: Vec<IdForm<'_>>| ids.into_iter().map(IdForm::read).collect::<Result<Arc<[_]>, _>>();
    let listed = if let CompactGossipRequest::PushToNewcomer(_, edit) = request { Some(edit) } else { None };
    let request = match request {
        CompactGossipRequest::Push(rumor) | CompactGossipRequest::PushToNewcomer(rumor, _) => {
            rumor::Request::Push(rumor.read()?)
        }
        CompactGossipRequest::Offer(offered) => rumor::Request::Offer(ids(offered)?),
        CompactGossipRequest::Pull(wanted) => rumor::Request::Pull(ids(wanted)?),
        CompactGossipRequest::Compare(hash, after, buckets) => {
            rumor::Request::Compare { hash, after: after.map(IdForm::read).transpose()?, buckets }
        }
    };
    let gossip = Gossip { gid: Gid::new(gid)?, quiet, direct: false, listed, request };
    let stated = stated.read()?.for_gossip();
    Ok((Request { from: from.read_sender(last)?, stated, body: Body::Gossip(gossip) }, arc))
}

/// Rumors, whether there are more, and the interruption of the asker.
type RumorsForm<'a> = (List<CompactRumor<'a>, MAX_LISTED>, bool, Option<Interruption>);

#[derive(Serialize, Deserialize)]
struct PageForm<'a> {
    /// The ids at which the page begins and ends.
    #[serde(borrow)]
    ends: [Option<IdForm<'a>>; 2],
    /// The first id and the last sequence of each stretch.
    held: List<(IdForm<'a>, u64), MAX_LISTED>,
    hashes: List<u64, { 3 * MAX_LISTED }>,
    heads: List<HeadForm<'a>, MAX_LISTED>,
}

#[derive(Serialize, Deserialize)]
struct HeadForm<'a> {
    /// The last rumor.
    id: IdForm<'a>,
    service: &'a str,
    position: Position,
}

impl<'a> HeadForm<'a> {
    fn of(Head { stream, service, position }: &'a Head<Nid>) -> HeadForm<'a> {
        let id = IdForm::Numbered(stream.origin.as_bytes(), stream.token, position.sequence);
        HeadForm { id, service, position: *position }
    }

    fn read(self) -> Result<Head<Nid>, CallError> {
        let (stream, sequence) = self.id.read()?.place().ok_or_else(|| bad("a head has no stream"))?;
        Ok(Head { stream, service: self.service.into(), position: Position { sequence, ..self.position } })
    }
}

pub(super) fn write_answer(answer: &Answer<Nid, Shared>) -> Option<Packed> {
    match answer {
        Answer::Rumors { rumors, more, interruption } if rumors.len() <= MAX_LISTED => {
            let mut texts = vec![Text::default(); rumors.len()];
            let forms = rumors.iter().zip(&mut texts);
            let forms = forms.map(|(rumor, text)| CompactRumor::of(rumor, text));
            let form: RumorsForm<'_> = (List(forms.collect::<Option<_>>()?), *more, *interruption);
            Some(pack(&form))
        }
        Answer::Differs(Page { after, held, hashes, next, heads }) if held.len().max(heads.len()) <= MAX_LISTED => {
            let held = held.iter().map(|stretch| match stretch {
                Stretch::Numbered { origin, token, first, last } => {
                    (IdForm::Numbered(origin.as_bytes(), *token, *first), *last)
                }
                Stretch::Opaque(text) => (IdForm::Opaque(text), 0),
            });
            let ends = [after, next].map(|id| id.as_ref().map(IdForm::of));
            let heads = List(heads.iter().map(HeadForm::of).collect());
            Some(pack(&PageForm { ends, held: List(held.collect()), hashes: List(hashes.clone()), heads }))
        }
        _ => None,
    }
}

pub(super) fn read_rumors(bytes: &[u8]) -> Result<Answer<Nid, Shared>, CallError> {
    let (forms, more, interruption): RumorsForm<'_> = postcard::from_bytes(bytes).map_err(bad)?;
    // references and holes can make many values of a short text
    let mut room = bytes.len() + 2 * MAX_LISTED * MAX_MEMORY;
    let rumors = forms.read(|form| {
        let rumor = form.read()?;
        room = room.checked_sub(rumor.size.memory).ok_or_else(|| bad("its rumors take too much memory"))?;
        Ok(rumor)
    })?;
    Ok(Answer::Rumors { rumors, more, interruption })
}

pub(super) fn read_page(bytes: &[u8]) -> Result<Answer<Nid, Shared>, CallError> {
    let PageForm { ends, held, hashes: List(hashes), heads } = postcard::from_bytes(bytes).map_err(bad)?;
    let held = held.read(|(first, last)| match (first.read()?, exact([last])?) {
        (Id::Numbered { sequence, .. }, [last]) if last < sequence => Err(bad("a stretch ends before it begins")),
        (Id::Numbered { origin, token, sequence: first }, [last]) => {
            Ok(Stretch::Numbered { origin, token, first, last })
        }
        (Id::Opaque(text), _) => Ok(Stretch::Opaque(text)),
    })?;
    let [after, next] = ends.map(|id| id.map(IdForm::read).transpose());
    Ok(Answer::Differs(Page { after: after?, held, hashes, next: next?, heads: heads.read(HeadForm::read)? }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        identity::NodeAddr,
        life::MOST,
        peer::Stated,
        swim::{ClusterId, Incarnation, Statement},
    };

    fn push(token: u64) -> Request {
        let from = NodeAddr::new("10.0.0.7", 8080).with_prefix("/shop");
        let message = Message::new(
            vec!["é".into(), Value::Undefined, Value::Null, true.into()].into(),
            Remote::new("s", "m").of(Gid::all()),
        );
        let message = Arc::new(message.with_rights(Rights::TOOL));
        let id = Id::Numbered { origin: from.key(), token, sequence: 2 };
        let size = message.size().unwrap();
        let age = Duration::from_micros(9);
        let urgency = Urgency::Calm;
        let stamp = HybridTime::new(u64::MAX);
        let previous = Some(Position::default().then(HybridTime::new(7), 2, true));
        let request =
            rumor::Request::Push(Rumor { id, hop: 3, stamp, previous, age, urgency, replay: true, size, message });
        let statement =
            Statement { cluster: ClusterId::new(8), clock: Some(6), ..Statement::of(Incarnation { life: 5, turn: 1 }) };
        let stated = Stated { statement, name: "west".into(), time: "8/9".parse().ok(), ..Stated::default() };
        Request {
            from: Some(from.into()),
            stated,
            body: Body::Gossip(Gossip { gid: Gid::all(), quiet: true, direct: false, listed: None, request }),
        }
    }

    #[test]
    fn a_push_to_a_newcomer_keeps_the_stamp_of_its_edit_in_both_forms() {
        let mut request = push(5);
        let edit = Some(HybridTime::new(77));
        if let Body::Gossip(gossip) = &mut request.body {
            gossip.listed = edit;
        }
        let (compact, _) = Request::unpack("recv", &request.to_compact(None).unwrap(), &mut None).unwrap();
        let call = crate::peer::Outgoing::from(request).call();
        for read in [compact, Request::read(crate::peer::Method::Recv, &call.arguments).unwrap()] {
            std::assert_matches!(read.body, Body::Gossip(Gossip { listed, .. }) if listed == edit);
        }
    }

    #[test]
    fn a_push_keeps_all_its_fields_whoever_sent_the_last_one() {
        let packed = push(5).to_compact(None).unwrap();
        let mut last = Some(NodeAddr::new("10.0.0.7", 8080).into());
        for _ in 0..2 {
            assert_eq!(Request::unpack("recv", &packed, &mut last), Ok((push(5), None)));
        }
        assert!(Request::unpack("pull", &packed, &mut last).is_err());
        assert!(Request::unpack("recv", &push(MOST + 1).to_compact(None).unwrap(), &mut last).is_err());
    }

    #[test]
    fn an_arc_and_letters_arrive_in_every_form_and_give_the_same_digest() {
        use crate::{
            peer::{Bundle, Method, Outgoing, read_handover},
            rumor::Content as _,
            stream::Letter,
        };

        let arc = Handover::read("f0/1f/abc/2/3/ffffffffffffffff").unwrap();
        let letters = vec![Letter { method: "take".into(), message: Packed::new(&"é").unwrap() }; 3];
        let bundle = Bundle { actor: "a".into(), letters, options: None };
        let as_text = Arc::new(bundle.to_message());
        let as_bytes = Arc::new(bundle.clone().into_message());
        assert_eq!(
            (as_bytes.digest(), as_bytes.size().unwrap().wire),
            (as_text.digest(), as_text.size().unwrap().wire)
        );
        let mut request = push(5);
        let Body::Gossip(Gossip { request: rumor::Request::Push(rumor), .. }) = &mut request.body else {
            unreachable!()
        };
        rumor.message = as_bytes;
        let outgoing = Outgoing::with_handover(request, arc.clone());
        let packed = Packed::from(outgoing.parcel().unwrap().body);
        let arguments = outgoing.call().arguments;
        let of_values = (Request::read(Method::Recv, &arguments).unwrap(), read_handover(Method::Recv, &arguments));
        for (read, read_arc) in [Request::unpack("recv", &packed, &mut None).unwrap(), of_values] {
            let Body::Gossip(Gossip { request: rumor::Request::Push(rumor), .. }) = read.body else { unreachable!() };
            assert_eq!((Bundle::read(&rumor.message), read_arc.as_ref()), (Some(Ok(bundle.clone())), Some(&arc)));
            assert_eq!(rumor.message.digest(), as_text.digest());
        }
    }

    proptest! {
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn a_changed_request_is_refused_or_can_be_passed_on_as_values(place: prop::sample::Index, byte: u8) {
            let mut bytes = push(5).to_compact(None).unwrap().as_blob().unwrap().to_vec();
            *place.get_mut(&mut bytes) = byte;
            if let Ok((request, _)) = Request::unpack("recv", &Packed::blob(|head| [head, bytes].concat()), &mut None) {
                let call = crate::peer::Outgoing::from(request.clone()).call();
                prop_assert!(Request::read(request.method(), &call.arguments).is_ok());
            }
        }
    }
}
