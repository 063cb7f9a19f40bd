//! [`Trace`]: the trace context of a call, as it travels and as it is stored with a one-way message.

use chinwag::{
    NodeHandle,
    protocol::call::{TraceParent, TraceState},
};
use serde::{Deserialize, Serialize};

/// The values of the headers `traceparent` and `tracestate`. Malformed ones are ignored, as they are in a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Trace {
    parent: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<String>,
}

impl Trace {
    pub(crate) fn new(parent: TraceParent, state: Option<TraceState>) -> Box<Trace> {
        Box::new(Trace { parent: parent.to_string(), state: state.map(|state| state.as_str().to_owned()) })
    }

    pub(crate) fn read(&self) -> Option<(TraceParent, Option<TraceState>)> {
        Some((self.parent.parse().ok()?, TraceState::of_headers(self.state.as_deref())))
    }

    /// Returns a handle whose calls belong to this trace.
    pub(crate) fn apply(&self, node: &NodeHandle) -> NodeHandle {
        self.read().map_or_else(|| node.clone(), |(parent, state)| node.with_trace_context(parent, state))
    }
}
