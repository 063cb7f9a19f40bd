//! Arguments and replies as the bytes that real nodes send, within their limits.

use chinwag_actors::link::Bytes;
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply, reply_from_pair, reply_to_pair},
    link::Parcel,
    value::Value,
    wire::{self, Form, Limits},
};

/// Returns a call whose arguments are bytes.
pub(crate) fn write_call(call: &Call, limits: &Limits) -> Result<Parcel, CallError> {
    let body = wire::encode_arguments(&call.arguments, &call.limits_between_nodes(limits))
        .map_err(|why| CallError::unwritten_arguments(call, &why))?;
    Ok(Parcel::of_values(call, body.into()))
}

pub(crate) fn read_arguments(body: &[u8], limits: &Limits) -> Result<Vec<Value>, CallError> {
    let read = wire::decode_arguments(body, limits);
    read.map(|arguments| arguments.values).map_err(|why| CallError::new(ErrorKind::BadCall, why.to_string()))
}

/// Returns a reply as bytes. One that is too long is replaced by an error that says so.
pub(crate) fn write_reply(reply: Reply, limits: &Limits) -> Bytes {
    let write = |(error, value)| wire::encode_pair(&error, &value, Form::Typed, limits);
    let written = write(reply_to_pair(reply));
    // the error is short, so it fits
    written.or_else(|why| write(reply_to_pair(Err(CallError::unwritten_answer(&why))))).unwrap_or_default().into()
}

pub(crate) fn read_reply(bytes: &[u8], limits: &Limits) -> Reply {
    let (error, value) = wire::decode_pair(bytes, limits)
        .map_err(|why| CallError::new(ErrorKind::BadAnswer, format!("the answer is no [error, value]: {why}")))?;
    reply_from_pair(error, value)
}
