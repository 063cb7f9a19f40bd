//! The heads of the messages. `postcard` writes them without names of fields, because both ends speak the same version.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::frames::{Frames, Lane, Malformed, Received};
use crate::{
    call::{Call, CallContext, CallError, ErrorKind, Position, Rights, TraceState},
    identity::Gid,
    value::Value,
    wire::{self, Limits},
};

#[derive(Serialize, Deserialize)]
pub(super) enum MessageHead<'a> {
    Call {
        id: u32,
        names: [&'a str; 3],
        /// In milliseconds.
        time_left: u64,
        depth: u16,
        rights: u8,
        #[serde(borrow)]
        request: Option<&'a str>,
        #[serde(borrow)]
        trace: Option<&'a str>,
        #[serde(borrow)]
        trace_state: Option<&'a str>,
        is_packed: bool,
        after: Option<Position>,
    },
    Cancel {
        id: u32,
    },
    Ping {
        id: u32,
    },
    Answer {
        id: u32,
        is_error: bool,
    },
    Follows(Succession),
}

/// The id of a call that gets no answer.
pub const NOTICE: u32 = 0;

/// The place of a link among those that one thread has opened to one node. A typed message that its sender has given up can still be in
/// an earlier connection, and must not arrive after a later message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    /// An id that only the links from one thread to one node share.
    pub caller: u64,
    /// Higher for a later link.
    pub number: u64,
}

impl Succession {
    /// Reads a message if it states a succession.
    pub fn read(message: &Received) -> Option<Succession> {
        let Ok(MessageHead::Follows(succession)) = postcard::from_bytes(&message.bytes) else { return None };
        Some(succession)
    }
}

/// A call whose arguments are bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct Parcel {
    /// The call, whose own arguments are not sent.
    pub call: Call,
    /// The arguments.
    pub body: Bytes,
    /// Whether the body is a [packed](crate::packed) message, and not the typed form of an array of values. The answer has the same form.
    pub is_packed: bool,
}

impl Parcel {
    /// Returns a call whose arguments have been encoded as `body`.
    pub fn of_values(call: &Call, body: Bytes) -> Parcel {
        let head = Call::new(call.gid.clone(), call.service.clone(), call.method.clone(), Vec::new());
        Parcel { call: head.within(call.context.clone()), body, is_packed: false }
    }

    pub(super) fn write(self, frames: &mut Frames, lane: Lane, id: u32) {
        let Call { gid, service, method, context, .. } = &self.call;
        let trace = context.trace.map(|trace| trace.to_string());
        let head = MessageHead::Call {
            id,
            names: [gid.as_str(), service, method],
            time_left: u64::try_from(context.time_left.as_millis()).unwrap_or(u64::MAX).max(1),
            depth: context.depth,
            rights: context.rights.bits(),
            request: context.request.as_deref(),
            trace: trace.as_deref(),
            trace_state: context.trace_state.as_ref().map(|state| state.as_str()),
            is_packed: self.is_packed,
            after: context.after.as_deref().copied(),
        };
        frames.push(lane, id, &head, self.body);
    }
}

impl Parcel {
    /// Checks the length of a call that has arrived at a node with these limits. Its link only refuses what is too long for any call.
    pub fn check_length(&self, limits: &Limits) -> Result<(), CallError> {
        let length = self.body.len();
        if length <= limits.bytes || length <= self.call.limits_between_nodes(limits).bytes {
            Ok(())
        } else {
            Err(too_long())
        }
    }
}

fn too_long() -> CallError {
    CallError::new(ErrorKind::BadCall, "the message is larger than the called node reads (--max-message)")
}

/// What a caller asks for.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "nearly all requests are calls, and none is stored")]
pub enum Request {
    /// A call, or the error that answers it. Its id can be [`NOTICE`].
    Call(u32, Result<Parcel, CallError>),
    /// Nobody waits for the answer to the call with this id any more.
    Cancel(u32),
    /// An empty answer.
    Ping(u32),
}

/// Reads what a caller has sent. No call may take longer than `longest`.
///
/// # Errors
/// [`Malformed`] if it is no message of a caller.
pub fn read_request(Received { bytes, is_too_long }: &Received, longest: Duration) -> Result<Request, Malformed> {
    match postcard::take_from_bytes(bytes).map_err(|_| Malformed)? {
        (MessageHead::Cancel { id }, _) => Ok(Request::Cancel(id)),
        (MessageHead::Ping { id }, _) => Ok(Request::Ping(id)),
        (MessageHead::Answer { .. } | MessageHead::Follows(_), _) => Err(Malformed),
        (
            MessageHead::Call {
                id,
                names: [gid, service, method],
                time_left,
                depth,
                rights,
                request,
                trace,
                trace_state,
                is_packed,
                after,
            },
            body,
        ) => {
            let parcel = || {
                let bad = |why: String| CallError::new(ErrorKind::BadCall, why);
                if *is_too_long {
                    return Err(too_long());
                }
                let gid =
                    if gid == "local" { Gid::local() } else { Gid::new(gid).map_err(|why| bad(why.to_string()))? };
                let mut context =
                    CallContext::stated(Duration::from_millis(time_left).min(longest), depth.into(), request, trace)?;
                context.rights = Rights::from_bits(rights);
                context.after = after.filter(|_| is_packed).map(Box::new);
                context.trace_state = match trace_state {
                    Some(state) if context.trace.is_some() => TraceState::of_headers([state]),
                    _ => None,
                };
                let call = Call { gid, service: service.into(), method: method.into(), arguments: Vec::new(), context };
                Ok(Parcel { call, body: bytes.slice_ref(body), is_packed })
            };
            Ok(Request::Call(id, parcel()))
        }
    }
}

/// Adds the answer to a request.
pub fn write_answer(frames: &mut Frames, id: u32, answer: Result<Bytes, CallError>) {
    let head = MessageHead::Answer { id, is_error: answer.is_err() };
    let body = answer.unwrap_or_else(|error| {
        let text = wire::encode_within(&Value::from(error), Limits::default().written);
        text.unwrap_or_else(|why| wire::encode(&CallError::unwritten_answer(&why).into())).into()
    });
    frames.push(Lane::own(id), id, &head, body);
}

/// Adds the report that bytes of a long message are arriving.
pub fn write_progress(frames: &mut Frames) {
    write_answer(frames, NOTICE, Ok(Bytes::from_static(b"+")));
}

/// Reads the answer to a request, and the request's id.
pub(super) fn read_answer(
    Received { bytes, is_too_long }: &Received,
    length: usize,
    most: usize,
) -> Result<(u32, Result<Bytes, CallError>), Malformed> {
    let Ok((MessageHead::Answer { id, is_error }, body)) = postcard::take_from_bytes(bytes) else {
        return Err(Malformed);
    };
    let answer = match (is_too_long, is_error) {
        (true, false) => Err(CallError::unread_answer(length - (bytes.len() - body.len()), most)),
        (true, true) => Err(CallError::new(
            ErrorKind::BadAnswer,
            format!("the call has failed with an error of more than {most} bytes"),
        )),
        (false, true) => Err(CallError::from_value(wire::decode(body, &Limits::default()).map_err(|_| Malformed)?)),
        (false, false) => Ok(bytes.slice_ref(body)),
    };
    Ok((id, answer))
}
