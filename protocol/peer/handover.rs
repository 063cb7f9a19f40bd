//! The [arc](Handover) that goes with a push or an offer, and its receipt.
//!
//! ```text
//! among values    recv({…, chinwag: {…, arc}}), offer({…, arc})    the receipt is the text "chinwag:receipt"
//! on a link       after the compact form of the request            the receipt is Packed::RECEIPT
//! ```
//!
//! Reference nodes ignore the arc in both places. They take the rumor, and give another answer.

use super::method::Method;
use crate::{
    call::Answer,
    rumor::Handover,
    value::{Object, Value},
};

/// A reference node answers a push with the result of its call, so this must be no usual result.
const RECEIPT: &str = "chinwag:receipt";

pub(super) fn receipt() -> Answer {
    Answer::Value(RECEIPT.into())
}

pub(super) fn is_receipt(answer: &Answer) -> bool {
    matches!(answer, Answer::Value(value) if value.as_str() == Some(RECEIPT))
}

/// Adds an arc to what a sender states in a request.
pub(super) fn add(stated: &mut Object, arc: &Handover) {
    stated.insert("arc", arc.to_string());
}

/// Reads the arc in the arguments of a call on `method`. A malformed one is ignored, so that its sender serves it.
pub fn read_handover(method: Method, arguments: &[Value]) -> Option<Handover> {
    let stated = match method {
        Method::Recv => arguments.first()?.get("chinwag")?,
        Method::Offer => arguments.first()?,
        _ => return None,
    };
    Handover::read(stated.get("arc")?.as_str()?)
}
