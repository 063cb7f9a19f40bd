//! The requests and answers of gossip: those of [`rumor`](crate::rumor) as objects.
//!
//! ```text
//! recv({message, remote, mid, gid, chinwag: {hop, stamp, age, from, life, turn, time[, previous][, quiet][, calm][, replay][, rights][, arc]}})
//!                                                          what the method answered; quiet: null at once
//!                                                          error: AlreadyReceived, Busy, or the method's own
//! offer({ids, gid, from, life, turn, time[, arc]})         null
//! pull({ids, gid, from, life, turn, time})                 {rumors: [{message, remote, …}], more[, removed[, returned]]}
//! compare({hash[, after][, buckets], gid, from, life, turn, time})   true, or {after, held, hashes, next, heads}
//! ```
//!
//! A reference node accepts `recv` alone, and passes the object on with the keys that it does not know. An id is text:
//! `NID/token/sequence` (followed by `@GID` in a `mid`), or the text that a reference node chose. `from` is the
//! sender's address, `HOST:PORT[/PREFIX]`, so that a sender that is not a member can be asked for more. `life` and `turn` are
//! the sender's incarnation, which is a sign of life; a passive node omits them. `time` is its [clock](crate::clock).
//!
//! A message and its `mid` are values of any kind. They bypass serde, which would write them as text.

use std::{
    borrow::Cow,
    sync::{Arc, OnceLock},
    time::Duration,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    digest::{digest, digest_of_bundle},
    fields::{self, Hex, is_false},
    handover,
    method::Method,
    parts::{object, part, part_of_object, written},
    stated::{self, Stated},
};
use crate::{
    call::{CallError, ErrorKind, Remote, Rights},
    clock::HybridTime,
    identity::{Gid, Nid, NodeAddr},
    life::MOST,
    own_membership::Interruption,
    rumor::{Answer, Content, GossipConfig, Handover, Id, MAX_OPAQUE_ID, Request, Rumor, Size, Urgency, hexadecimal},
    value::{ConversionError, Object, Value},
    wire::{self, Limits},
};

/// The content of a rumor: a call of `remote` with these arguments.
#[derive(Debug)]
pub struct Message {
    /// The array of arguments, as it was sent.
    pub arguments: Value,
    /// The method that is called.
    pub remote: Remote,
    /// The id with which the message came, if it is more than the text of the opaque id.
    pub mid: Option<Value>,
    /// The rights of the caller that sent the message. No member runs it with more.
    pub rights: Rights,
    /// The letters of a [bundle](super::Bundle::into_message) that stays bytes. Their place among the arguments is then empty.
    pub(super) letters: Option<Bytes>,
    /// Computed once the message is [`Shared`].
    pub(super) digest: OnceLock<Option<u64>>,
}

impl PartialEq for Message {
    fn eq(&self, other: &Message) -> bool {
        let Message { arguments: _, letters: _, remote, mid, rights, digest: _ } = self;
        (self.all_arguments(), remote, mid, rights) == (other.all_arguments(), &other.remote, &other.mid, &other.rights)
    }
}

/// A message that is cheap to clone, because every request that carries it clones it.
pub type Shared = Arc<Message>;

/// The service of the stream that carries the writes of shared values. No real service has this name.
pub const WRITES: &str = "";

impl Content for Shared {
    fn digest(&self) -> Option<u64> {
        *self.digest.get_or_init(|| match self.letters.as_ref().zip(self.arguments.as_array()) {
            Some((letters, arguments)) => digest_of_bundle(&self.remote, arguments, letters),
            None => digest(&self.remote, &self.arguments),
        })
    }

    fn service(&self) -> &str {
        if self.is_write() { WRITES } else { self.calls().0 }
    }

    fn messages(&self) -> u64 {
        self.calls().2
    }

    fn is_news(&self) -> bool {
        Message::is_news(self)
    }
}

impl Message {
    /// Creates a message of a caller with all rights.
    pub const fn new(arguments: Value, remote: Remote) -> Message {
        Message { arguments, remote, mid: None, rights: Rights::ALL, letters: None, digest: OnceLock::new() }
    }

    /// Returns the arguments as they are among values, where letters are Base64.
    pub(super) fn all_arguments(&self) -> Cow<'_, Value> {
        let Some((letters, head)) = self.letters.as_ref().zip(self.arguments.as_array()) else {
            return Cow::Borrowed(&self.arguments);
        };
        let head = head.iter().flatten().take(3).cloned();
        Cow::Owned(Vec::from_iter(head.chain([BASE64_STANDARD.encode(letters).into()])).into())
    }

    /// Returns the message of a caller with these rights.
    #[must_use]
    pub fn with_rights(self, rights: Rights) -> Message {
        Message { rights, ..self }
    }

    /// The size of the longest message, in bytes on the wire. A request and an answer that carry one message are no longer
    /// than what nodes write and read by default.
    pub fn most_bytes() -> usize {
        Limits::default().written - ENVELOPE_BYTES
    }

    /// Returns about how many bytes of memory the message takes.
    pub fn memory_bytes(&self) -> usize {
        let mid = self.mid.as_ref().map_or(0, Value::memory_bytes);
        let letters = self.letters.as_ref().map_or(0, Bytes::len);
        size_of::<Message>() + self.arguments.memory_bytes() + letters + mid + self.remote_bytes()
    }

    /// Returns about how many bytes the names of the method take, and the address with all its keys.
    fn remote_bytes(&self) -> usize {
        let Remote { node, gid, service, method } = &self.remote;
        let node = node.as_ref().map_or(0, |node| node.ip().len() + node.extra_bytes());
        gid.as_str().len() + service.len() + method.len() + node
    }

    /// Returns the length on the wire of the arguments of a bundle whose letters stay bytes, if its names need no escapes.
    fn length_of_head(&self) -> Option<usize> {
        let head = self.arguments.as_array().filter(|head| self.letters.is_some() && head.len() == 4)?;
        let length = |index| {
            let text = head.get(index)?.as_str()?;
            text.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"\\".contains(&byte)).then_some(text.len())
        };
        let digits = (head.get(2)?.as_f64()? as u32).checked_ilog10()? as usize + 1;
        Some(EMPTY_HEAD + length(0)? + length(1)? + digits + length(3)?)
    }

    /// Returns the size on the wire and in memory. What the message calls is passed on with it, and can be of any size: an address has
    /// extra fields. A short one is part of every message and does not count on the wire.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::BadArgument`] if it is larger than [`most_bytes`](Message::most_bytes), also where an answer carries
    /// it, because references are absolute on the wire and longer there; or if it takes more memory than a node holds of
    /// messages by default ([`GossipConfig::queue_bytes`]).
    pub fn size(&self) -> Result<Size, CallError> {
        self.size_within(Limits::default().written)
    }

    /// Returns the size of a message that has arrived. Its node may write longer requests than the default.
    pub(crate) fn size_as_read(&self) -> Result<Size, CallError> {
        self.size_within(Message::MAX_TRANSFER_BYTES)
    }

    /// The longest request that carries a rumor, at any setting.
    pub(crate) const MAX_TRANSFER_BYTES: usize = 32 << 20;

    /// Like [`size`](Message::size), on a node whose transfers can be so long.
    pub fn size_within(&self, transfer_bytes: usize) -> Result<Size, CallError> {
        let most = transfer_bytes.min(Message::MAX_TRANSFER_BYTES).saturating_sub(ENVELOPE_BYTES);
        let too_large = |_| bad(format!("a message of gossip has at most {most} bytes on the wire, and this one more"));
        // a peer without links gets the letters as Base64
        let letters = self.letters.as_ref().map_or(0, |letters| letters.len().div_ceil(3) * 4);
        let mut wire = letters
            + match self.length_of_head().filter(|head| letters + head <= most) {
                Some(head) => head,
                None => wire::encoded_len_within(&self.arguments, most.saturating_sub(letters)).map_err(too_large)?,
            };
        if self.remote_bytes() > SHORT_REMOTE {
            wire += wire::encoded_len_within(&self.remote.to_value(), most - wire).map_err(too_large)?;
        }
        if let Some(mid) = &self.mid {
            wire += wire::encoded_len_within(mid, most - wire).map_err(too_large)?;
        }
        // no reference becomes twice as long
        if wire > most / 2 {
            let mid = self.mid.clone().unwrap_or_default();
            let message = Object::from_iter([("message", self.all_arguments().into_owned()), ("mid", mid)]);
            let answer = Object::from_iter([("rumors", vec![Value::Object(message)])]);
            wire::encoded_len_within(&Value::from(vec![Value::Null, answer.into()]), most + ENVELOPE_BYTES / 2)
                .map_err(too_large)?;
        }
        let memory = self.memory_bytes();
        let most = GossipConfig::default().queue_bytes;
        if memory > most {
            return Err(bad(format!(
                "a message of gossip takes at most {most} bytes of memory, and this one {memory}"
            )));
        }
        Ok(Size { wire, memory })
    }
}

/// The length on the wire of three texts and a number in an array, without their characters.
const EMPTY_HEAD: usize = 158;

/// The length up to which what a message calls does not count, in bytes. This is a guess: three names and an address.
const SHORT_REMOTE: usize = 256;

/// The room for what a request carries beside a message: three names, a list of ids and the sender's statement.
const ENVELOPE_BYTES: usize = 64 << 10;

/// A request of gossip in a group.
#[derive(Clone, Debug, PartialEq)]
pub struct Gossip {
    /// The group.
    pub gid: Gid,
    /// Whether the sender does not wait for the answer of the call that the message makes.
    pub quiet: bool,
    /// Whether it came from a reference node, without passing a node of this project.
    pub direct: bool,
    /// For a push, the stamp of the shared edit that lists its receiver, if that is later than the rumor. The push can overtake the edit.
    pub listed: Option<HybridTime>,
    /// The request.
    pub request: Request<Nid, Shared>,
}

/// The keys that nodes of this project add to a message.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Ours {
    #[serde(deserialize_with = "fields::lenient")]
    hop: Option<f64>,
    #[serde(deserialize_with = "fields::lenient")]
    age: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    from: Option<String>,
    #[serde(skip_serializing_if = "is_false", deserialize_with = "fields::flag")]
    quiet: bool,
    #[serde(skip_serializing_if = "is_false", deserialize_with = "fields::flag")]
    calm: bool,
    #[serde(skip_serializing_if = "is_false", deserialize_with = "fields::flag")]
    replay: bool,
    #[serde(skip_serializing_if = "is_false", deserialize_with = "fields::flag")]
    numbered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    rights: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    stamp: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    previous: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    listed: Option<String>,
}

/// The form of every request except `recv`. Each request has some of the first four fields.
#[derive(Serialize, Deserialize)]
struct IdsForm<I> {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ids: Option<I>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hash: Option<Hex>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<Id<Nid>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "hexadecimal")]
    buckets: Vec<u64>,
    gid: Gid,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<String>,
}

impl Gossip {
    /// Returns the method that carries the request.
    pub fn method(&self) -> Method {
        match &self.request {
            Request::Push(_) => Method::Recv,
            Request::Offer(_) => Method::Offer,
            Request::Pull(_) => Method::Pull,
            Request::Compare { .. } => Method::Compare,
        }
    }

    /// Returns the form on the wire. A passive node states only its time.
    pub(super) fn to_object(&self, from: Option<&NodeAddr>, stated: &Stated, arc: Option<&Handover>) -> Object {
        let mut stated = match (stated.statement.is_passive(), stated.time) {
            (false, _) => object(stated),
            (true, time) => time.map(|time| ("time", time.to_string())).into_iter().collect(),
        };
        if let Some(arc) = arc {
            handover::add(&mut stated, arc);
        }
        let mut form = IdsForm {
            ids: None,
            hash: None,
            after: None,
            buckets: Vec::new(),
            gid: self.gid.clone(),
            from: from.map(NodeAddr::to_string),
        };
        match &self.request {
            Request::Push(rumor) => {
                let listed = self.listed.map(|edit| edit.to_string());
                let ours = Ours { quiet: self.quiet, listed, ..Ours::of_rumor(rumor, from) };
                return push(&self.gid, rumor, &ours, stated);
            }
            Request::Offer(ids) | Request::Pull(ids) => form.ids = Some(&**ids),
            Request::Compare { hash, after, buckets } => {
                form.hash = Some(Hex(*hash));
                form.after = after.clone();
                form.buckets = buckets.clone();
            }
        }
        let mut object = object(&form);
        object.extend(stated);
        object
    }

    /// Reads the argument of a call on `method`: the request, the sender, and the sender's statement.
    pub(super) fn read(method: Method, argument: &Value) -> Result<(Gossip, Option<NodeAddr>, Stated), CallError> {
        let expected = || bad(format!("expected an object, got {}", argument.type_name()));
        let what = argument.as_object().ok_or_else(expected)?;
        let read = |why: ConversionError| bad(why.to_string());
        if method == Method::Recv {
            let gid = what.get("gid").and_then(Value::as_str).ok_or_else(|| bad("it has no gid"))?;
            let gid = Gid::new(gid)?;
            let ours = what.get("chinwag");
            let stated = ours.map(stated::stated).unwrap_or_default().for_gossip();
            let ours = ours.map(part_of_object::<Ours>).transpose().map_err(read)?;
            let direct = ours.is_none();
            let ours = ours.unwrap_or_default();
            let from = ours.from.as_ref().and_then(|from| from.parse().ok());
            let quiet = ours.quiet;
            let listed = ours.listed.as_ref().and_then(|edit| edit.parse().ok());
            let request = Request::Push(rumor(argument, ours)?);
            return Ok((Gossip { gid, quiet, direct, listed, request }, from, stated));
        }
        let IdsForm::<Vec<Id<Nid>>> { ids, hash, after, buckets, gid, from } = part(argument).map_err(read)?;
        let from = from.ok_or_else(|| bad("it has no sender"))?.parse::<NodeAddr>()?;
        let ids = || ids.map(Arc::from).ok_or_else(|| bad("it has no ids"));
        let request = match method {
            Method::Offer => Request::Offer(ids()?),
            Method::Pull => Request::Pull(ids()?),
            _ => Request::Compare { hash: hash.ok_or_else(|| bad("it has no hash"))?.0, after, buckets },
        };
        Ok((
            Gossip { gid, quiet: false, direct: false, listed: None, request },
            Some(from),
            stated::stated(argument).for_gossip(),
        ))
    }
}

fn bad(why: impl Into<String>) -> CallError {
    CallError::new(ErrorKind::BadArgument, why)
}

impl Ours {
    fn of_rumor(rumor: &Rumor<Nid, Shared>, from: Option<&NodeAddr>) -> Ours {
        Ours {
            hop: Some(rumor.hop.into()),
            age: Some(rumor.age.as_secs_f64() * 1_000.0),
            from: from.map(NodeAddr::to_string),
            quiet: false,
            calm: rumor.urgency.is_calm(),
            replay: rumor.replay,
            numbered: matches!(rumor.id, Id::Numbered { .. }),
            rights: (rumor.message.rights != Rights::ALL).then_some(rumor.message.rights.bits()),
            stamp: Some(rumor.stamp.to_string()),
            previous: rumor.previous.map(|previous| previous.to_string()),
            listed: None,
        }
    }
}

/// Returns the form of a whole message on the wire.
fn push(gid: &Gid, rumor: &Rumor<Nid, Shared>, ours: &Ours, stated: Object) -> Object {
    let mut ours = object(ours);
    ours.extend(stated);
    let mut object = Object::new();
    object.insert("message", rumor.message.all_arguments().into_owned());
    object.insert("remote", rumor.message.remote.to_value());
    object.insert("mid", mid(gid, rumor));
    object.insert("gid", gid.as_str());
    object.insert("chinwag", ours);
    object
}

/// Returns the id by which a reference node knows a message. It contains the group, because a reference node keeps one
/// list of ids for all groups.
fn mid(gid: &Gid, rumor: &Rumor<Nid, Shared>) -> Value {
    match &rumor.id {
        id @ Id::Numbered { .. } => Value::from(format!("{id}@{gid}")),
        Id::Opaque(text) => rumor.message.mid.clone().unwrap_or_else(|| Value::from(&**text)),
    }
}

/// Returns the opaque id of a message from a node that does not number its messages, and its `mid` if that differs from
/// the text of the id. A `mid` can be of any type, and a text of any length.
fn opaque_id(message: &Value) -> Result<(Id<Nid>, Option<Value>), CallError> {
    let mid = match message.get("mid") {
        None => Value::Undefined,
        Some(_) => message.extract(&["mid".into()])?,
    };
    let short = |text: &str| text.len() <= MAX_OPAQUE_ID;
    match &mid {
        Value::Undefined => Err(bad("it has no mid")),
        Value::String(text) if short(text) => Ok((Id::Opaque(text.as_str().into()), None)),
        _ => {
            let text =
                wire::encode_within(&mid, Message::most_bytes()).map_err(|why| bad(format!("its mid: {why}")))?;
            // the NID of JSON text is its SHA-256
            let text = if short(&text) { text } else { Nid::of_json(&text).to_string() };
            Ok((Id::Opaque(text.into()), Some(mid)))
        }
    }
}

/// Reads a whole message from a node of this project or a reference node.
fn rumor(value: &Value, ours: Ours) -> Result<Rumor<Nid, Shared>, CallError> {
    let remote = Remote::from_value(value.get("remote").unwrap_or(&Value::Undefined))?;
    let (id, mid) = if ours.numbered {
        let text = value.get("mid").and_then(Value::as_str).unwrap_or_default();
        let id = Id::numbered(text.split_once('@').map_or(text, |(id, _)| id));
        (
            id.ok_or_else(|| {
                bad(format!("its mid is not the id of a rumor, NID/TOKEN/NUMBER with numbers up to {MOST}"))
            })?,
            None,
        )
    } else {
        opaque_id(value)?
    };
    let age = Duration::try_from_secs_f64(ours.age.unwrap_or(0.0) / 1_000.0).map_err(|_| bad("its age is none"))?;
    let arguments = value.extract(&["message".into()])?;
    if arguments.as_array().is_none() {
        return Err(bad("its message is not an array of arguments"));
    }
    let rights = ours.rights.map_or(Rights::ALL, Rights::from_bits);
    let stamp = ours.stamp.map(|stamp| stamp.parse()).transpose().map_err(|_| bad("its stamp is no time"))?;
    let previous = ours.previous.map(|previous| previous.parse()).transpose().map_err(bad)?;
    let message = Message { mid, rights, ..Message::new(arguments, remote) };
    let size = message.size_as_read()?;
    Ok(Rumor {
        id,
        hop: ours.hop.unwrap_or(1.0).clamp(1.0, f64::from(u32::MAX)) as u32,
        stamp: stamp.unwrap_or(HybridTime::ZERO),
        previous: previous.filter(|_| ours.numbered),
        age,
        urgency: if ours.calm { Urgency::Calm } else { Urgency::Normal },
        replay: ours.replay,
        size,
        message: Arc::new(message),
    })
}

/// The error message of a reference node for a message that it has received before.
const REFERENCE_HAD: &str = "Message already received";

/// Turns the answers that are errors on the wire into errors.
///
/// # Errors
/// For [`Answer::Had`], [`Answer::Disbelieved`] and [`Answer::Busy`].
pub fn failed(answer: Answer<Nid, Shared>) -> Result<Answer<Nid, Shared>, CallError> {
    match answer {
        // reference nodes and nodes of this project both look for these words
        Answer::Had => Err(CallError::new(ErrorKind::AlreadyReceived, REFERENCE_HAD)),
        Answer::Disbelieved(stamp) => Err(bad(format!("no clock shows the stamp {stamp}"))),
        Answer::Busy => Err(CallError::new(ErrorKind::Busy, "this node has as much gossip under way as it takes")),
        answer => Ok(answer),
    }
}

/// Returns the answer that a failed request stands for, or `None` if there is none.
pub fn answer_of_failure(method: Method, error: &CallError) -> Option<Answer<Nid, Shared>> {
    match (method, &error.kind) {
        // the handler of the rumor has run, whatever it returned
        (Method::Recv, kind) if error.performed() != kind.performed() && error.is_answer() => Some(Answer::Fresh),
        (_, ErrorKind::Busy) => Some(Answer::Busy),
        (Method::Recv, kind) => answer_of_failed_push(kind, &error.message),
        _ => None,
    }
}

/// Returns the answer that a failed push stands for, if any. The answer to a push is what the message's own call
/// answered there. Most errors are therefore errors of
/// that call, which mean that the message arrived, whatever [`ErrorKind::performed`] says of the call itself.
fn answer_of_failed_push(kind: &ErrorKind, message: &str) -> Option<Answer<Nid, Shared>> {
    match kind {
        ErrorKind::AlreadyReceived => Some(Answer::Had),
        // the words of the reference
        ErrorKind::Other(_) if message == REFERENCE_HAD => Some(Answer::Had),
        ErrorKind::UnknownService
        | ErrorKind::UnknownMethod
        | ErrorKind::NoOffer
        | ErrorKind::Reserved
        | ErrorKind::NotFound
        | ErrorKind::Crashed
        | ErrorKind::Unsupported
        | ErrorKind::Forbidden
        | ErrorKind::SpawnFailed
        | ErrorKind::Partial
        | ErrorKind::ActorError
        | ErrorKind::Other(_) => Some(Answer::Fresh),
        // errors of the push itself: it did not arrive, was not accepted, or nobody knows
        ErrorKind::BadCall
        | ErrorKind::BadArgument
        | ErrorKind::UnknownGroup
        | ErrorKind::Stale
        | ErrorKind::Busy
        | ErrorKind::DeadlineExceeded
        | ErrorKind::Unreachable
        | ErrorKind::Unauthorized
        | ErrorKind::Interrupted
        | ErrorKind::BadAnswer
        | ErrorKind::Stopping
        | ErrorKind::TooDeep => None,
    }
}

/// Returns the form of an answer on the wire. The answer to a push is that of the call that its message made.
pub(super) fn answer_to_value(gid: &Gid, me: &NodeAddr, answer: &Answer<Nid, Shared>) -> Value {
    match answer {
        Answer::Noted | Answer::Fresh | Answer::Had | Answer::Busy | Answer::Disbelieved(_) => Value::Null,
        Answer::Same => Value::from(true),
        Answer::Rumors { rumors, more, interruption } => {
            let rumors: Vec<Value> = rumors.iter().map(|rumor| write_whole(gid, me, rumor)).collect();
            let mut fields = vec![("rumors", Value::from(rumors)), ("more", Value::from(*more))];
            if let Some(Interruption { removed, returned }) = interruption {
                fields.push(("removed", removed.to_string().into()));
                fields.extend(returned.map(|returned| ("returned", returned.to_string().into())));
            }
            Value::Object(fields.into_iter().collect())
        }
        Answer::Differs(page) => written(page),
    }
}

/// Returns a rumor as the answer to a pull has it.
pub(crate) fn write_whole(gid: &Gid, me: &NodeAddr, rumor: &Rumor<Nid, Shared>) -> Value {
    let ours = Ours { quiet: true, ..Ours::of_rumor(rumor, Some(me)) };
    Value::Object(push(gid, rumor, &ours, Object::new()))
}

/// Reads a rumor in the answer to a pull.
pub(crate) fn read_whole(message: &Value) -> Result<Rumor<Nid, Shared>, CallError> {
    rumor(message, message.get("chinwag").map(part_of_object::<Ours>).transpose()?.unwrap_or_default())
}

/// Reads the answer to a request other than a push.
pub(super) fn read_answer(method: Method, value: Value) -> Result<Answer<Nid, Shared>, CallError> {
    Ok(match method {
        Method::Pull => {
            let rumors = value.get("rumors").and_then(Value::as_array).ok_or_else(|| bad("it has no rumors"))?;
            let rumors = rumors.iter().flatten().map(read_whole).collect::<Result<_, CallError>>()?;
            let more = value.get("more").and_then(Value::as_bool).unwrap_or(false);
            let stamp = |name| value.get(name)?.as_str()?.parse().ok();
            let interruption = stamp("removed").map(|removed| Interruption { removed, returned: stamp("returned") });
            Answer::Rumors { rumors, more, interruption }
        }
        Method::Compare if value == Value::Boolean(true) => Answer::Same,
        Method::Compare => Answer::Differs(value.deserialize()?),
        _ => Answer::Noted,
    })
}
