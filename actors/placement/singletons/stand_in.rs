//! What a node offers in place of a singleton whose state no candidate can read, so that no instance starts blank.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::Value,
};

use crate::offer::{definition::AnyOffer, method::Incoming};

/// The method by which an operator gives the state up.
const DROP_METHOD: &str = "dropUnreadable";

/// Returns an offer with the methods of a singleton, which fail with the reason. It sets `is_dropped` when an operator asks for that.
pub(super) fn stand_in(singleton: &AnyOffer, gid: &Gid, why: &str, is_dropped: Arc<AtomicBool>) -> AnyOffer {
    let name = singleton.name();
    let why = format!(
        "no candidate of the singleton {name} can use its state: {why}; `chinwag call {gid} {name} {DROP_METHOD}` gives the state up"
    );
    let methods = singleton.methods().iter().cloned().chain([DROP_METHOD.into()]);
    let answer = move |incoming: Incoming| {
        if incoming.method == DROP_METHOD {
            is_dropped.store(true, Ordering::Relaxed);
            return ready(Ok(Value::Null));
        }
        ready(Err(incoming.pass_on(CallError::new(ErrorKind::NoOffer, why.clone()))))
    };
    AnyOffer::from_fn(name, methods, answer).only_in(gid.clone())
}
