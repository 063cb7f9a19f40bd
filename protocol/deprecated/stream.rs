//! The messages of the call streams of earlier releases, which [links](crate::link) have replaced.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    call::{Call, CallContext, CallError, ErrorKind, Rights},
    identity::Gid,
};

/// The version of these messages. It rises when a message changes.
pub const VERSION: u32 = 3;

/// The most bytes of an answer in one message.
pub const PART: usize = 32 << 10;

/// What a caller sends.
#[derive(Serialize, Deserialize)]
enum Sent<'a> {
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
    },
    Cancel {
        id: u32,
    },
}

/// A message from a caller, as it was read.
#[derive(Clone, Debug, PartialEq)]
pub enum FromCaller<'a> {
    /// A call without its arguments, which are still bytes. A call that is refused is an error.
    Call(u32, Box<Result<Call, CallError>>, &'a [u8]),
    /// Nobody waits for the answer to the call with this id any more.
    Cancel(u32),
}

/// The head of a part of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The id of the call.
    pub id: u32,
    /// Whether the answer is complete with this part.
    pub is_last: bool,
}

/// The bytes are not a message of a call stream. Their receiver closes the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these bytes are not a message of a call stream")]
pub struct Malformed;

/// Returns the message that makes a call. `arguments` are the call's arguments as bytes.
pub fn write_call(id: u32, call: &Call, arguments: &[u8]) -> Vec<u8> {
    let Call { gid, service, method, context, .. } = call;
    let trace = context.trace.map(|trace| trace.to_string());
    let call = Sent::Call {
        id,
        names: [gid.as_str(), service, method],
        time_left: u64::try_from(context.time_left.as_millis()).unwrap_or(u64::MAX).max(1),
        depth: context.depth,
        rights: context.rights.bits(),
        request: context.request.as_deref(),
        trace: trace.as_deref(),
    };
    write(&call, arguments)
}

/// Returns the message that says that nobody waits for an answer any more.
pub fn write_cancel(id: u32) -> Vec<u8> {
    write(&Sent::Cancel { id }, &[])
}

/// Returns the message with a part of an answer.
pub fn write_part(part: Part, bytes: &[u8]) -> Vec<u8> {
    write(&part, bytes)
}

fn write(head: &impl Serialize, rest: &[u8]) -> Vec<u8> {
    // serializing into memory fails only for types without a length, of which there are none here
    let mut message = postcard::to_vec(head).unwrap_or_default();
    message.extend_from_slice(rest);
    message
}

/// Reads what a caller sent. No call may take longer than `longest`.
///
/// # Errors
/// [`Malformed`] if it is no message of a caller.
pub fn read(message: &[u8], longest: Duration) -> Result<FromCaller<'_>, Malformed> {
    match postcard::take_from_bytes(message).map_err(|_| Malformed)? {
        (Sent::Cancel { id }, _) => Ok(FromCaller::Cancel(id)),
        (Sent::Call { id, names: [gid, service, method], time_left, depth, rights, request, trace }, arguments) => {
            let call = || {
                let gid = Gid::new(gid).map_err(|why| CallError::new(ErrorKind::BadCall, why.to_string()))?;
                let context =
                    CallContext::stated(Duration::from_millis(time_left).min(longest), depth.into(), request, trace)?;
                let rights = Rights::from_bits(rights);
                Ok(Call::new(gid, service, method, Vec::new()).within(CallContext { rights, ..context }))
            };
            Ok(FromCaller::Call(id, Box::new(call()), arguments))
        }
    }
}

/// Reads a part of an answer.
///
/// # Errors
/// [`Malformed`] if it is none.
pub fn read_part(message: &[u8]) -> Result<(Part, &[u8]), Malformed> {
    postcard::take_from_bytes(message).map_err(|_| Malformed)
}
