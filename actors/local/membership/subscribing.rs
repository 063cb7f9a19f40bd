//! Calls subscribed functions with each event.

use std::rc::Rc;

use chinwag_protocol::{
    call::{CallError, Reply},
    value::Value,
};
use futures_util::stream;

use super::{actor::Membership, state::Task};
use crate::{
    request::{Origin, value},
    scripts::keep,
};

/// The length of the longest function that can subscribe, in bytes of text. A node keeps the texts of all subscribers, so
/// this times their number is at most 64 MiB. The text of a stub has about 300 bytes.
const MAX_FUNCTION_BYTES: usize = 64 << 10;

impl Membership {
    /// Subscribes a function, for the caller of a call with this origin.
    pub(super) fn subscribe(&self, argument: &Value, origin: Origin) -> Reply {
        let Value::Function(function) = argument else {
            let why = format!("expected a function, got {}", argument.type_name());
            return Err(CallError::argument("membership.subscribe", 1, "function", why));
        };
        let length = function.source().len();
        if length > MAX_FUNCTION_BYTES {
            let why = format!("its text has {length} bytes, and at most {MAX_FUNCTION_BYTES} can subscribe");
            return Err(CallError::argument("membership.subscribe", 1, "function", why));
        }
        // the function has no more rights than its subscriber, and counts for it
        let client = origin.context().client();
        let caller = self.handle.caller.on_behalf_of(origin).on_its_own();
        let mut membership = self.membership.borrow_mut();
        let events = membership.subscribe(client)?;
        let id = self.state.uuid().to_string();
        let shared = Rc::downgrade(&self.membership);
        let name = id.clone();
        let function = keep(function);
        let calling = async move {
            let events = stream::unfold(events, async |mut events| Some((events.next().await?.to_value(), events)));
            caller.run_with_each(function, events).await;
            let ended = shared.upgrade().and_then(|membership| membership.borrow_mut().subscriptions.remove(&name));
            // Dropping the entry aborts this task, so it comes last.
            drop(ended);
        };
        let task = crate::runtime::task::spawn(calling);
        membership.subscriptions.insert(id.clone(), Task(task.abort_handle()));
        value(id)
    }
}
