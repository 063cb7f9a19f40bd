//! The place of a call in a distributed trace, as the header `traceparent` of W3C Trace Context says it.
//!
//! ```text
//! traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
//!              version, trace id, parent id, flags
//! ```
//!
//! Nodes pass it on unchanged with the calls that a call makes, as the recommendation asks of programs that take no part in a
//! trace. A malformed one is ignored, and never an error.

use std::{fmt, str::FromStr, sync::Arc};

/// The trace that a call belongs to, and the operation in it that made the call.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::call::TraceParent;
/// let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
/// let parent: TraceParent = text.parse()?;
/// assert_eq!(parent.trace_id(), "4bf92f3577b34da6a3ce929d0e0e4736");
/// assert!(parent.is_sampled());
/// assert_eq!(parent.to_string(), text);
/// # Ok::<(), chinwag_protocol::call::TraceParentError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TraceParent {
    trace: [u8; 16],
    parent: [u8; 8],
    flags: u8,
}

impl TraceParent {
    /// Returns the id of the trace, that of the parent, and the flags.
    pub(crate) const fn to_parts(self) -> ([u8; 16], [u8; 8], u8) {
        (self.trace, self.parent, self.flags)
    }

    /// Returns `None` for an id of zeros, which is invalid.
    pub(crate) fn from_parts(trace: [u8; 16], parent: [u8; 8], flags: u8) -> Option<TraceParent> {
        (trace != [0; 16] && parent != [0; 8]).then_some(TraceParent { trace, parent, flags })
    }

    /// Returns the id of the trace, as 32 hexadecimal digits.
    pub fn trace_id(&self) -> String {
        hex::encode(self.trace)
    }

    /// Returns the id of the operation that made the call, as 16 hexadecimal digits.
    pub fn parent_id(&self) -> String {
        hex::encode(self.parent)
    }

    /// Returns whether the caller may have recorded the trace.
    pub fn is_sampled(&self) -> bool {
        self.flags & 1 == 1
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{}-{}-{:02x}", self.trace_id(), self.parent_id(), self.flags)
    }
}

impl fmt::Debug for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TraceParent({self})")
    }
}

/// Reads version 00 of the header's value.
impl FromStr for TraceParent {
    type Err = TraceParentError;

    fn from_str(text: &str) -> Result<TraceParent, TraceParentError> {
        let mut parts = text.split('-');
        let (Some("00"), Some(trace), Some(parent), Some(flags), None) =
            (parts.next(), parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(TraceParentError);
        };
        TraceParent::from_parts(bytes(trace)?, bytes(parent)?, u8::from_be_bytes(bytes(flags)?)).ok_or(TraceParentError)
    }
}

/// Reads hexadecimal digits, which are lower case.
fn bytes<const N: usize>(digits: &str) -> Result<[u8; N], TraceParentError> {
    let mut bytes = [0; N];
    let is_lower_case = !digits.bytes().any(|digit| digit.is_ascii_uppercase());
    match hex::decode_to_slice(digits, &mut bytes) {
        Ok(()) if is_lower_case => Ok(bytes),
        _ => Err(TraceParentError),
    }
}

/// What tracing systems add to a trace: the header `tracestate`. Nodes pass it on with the [`TraceParent`], and do not interpret it.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::call::TraceState;
/// let state = TraceState::of_headers(["rojo=00f067aa0ba902b7", "congo=t61rcWkgMzE"]).unwrap();
/// assert_eq!(state.as_str(), "rojo=00f067aa0ba902b7,congo=t61rcWkgMzE");
/// ```
// the pointer is thin, because the context is a part of the future of every call
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceState(Arc<String>);

impl TraceState {
    /// The length in bytes that the recommendation asks every program to pass on.
    const MAX_BYTES: usize = 512;

    /// Joins the values of the headers, in their order. Malformed entries are left out, and so are those that do not fit into 512
    /// bytes. Returns `None` if no entry remains.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// assert_eq!(chinwag::protocol::call::TraceState::of_headers([" , nonsense"]), None);
    /// ```
    pub fn of_headers<'a>(values: impl IntoIterator<Item = &'a str>) -> Option<TraceState> {
        let is_entry = |entry: &&str| entry.contains('=') && entry.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        let mut state = String::new();
        for entry in values.into_iter().flat_map(|value| value.split(',')).map(str::trim).filter(is_entry) {
            let comma = if state.is_empty() { "" } else { "," };
            if state.len() + comma.len() + entry.len() <= TraceState::MAX_BYTES {
                state.extend([comma, entry]);
            }
        }
        (!state.is_empty()).then(|| TraceState(Arc::new(state)))
    }

    /// Returns the value of the header.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// assert_eq!(chinwag::protocol::call::TraceState::of_headers(["a=1 , b=2"]).unwrap().as_str(), "a=1,b=2");
    /// ```
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A text that is not version 00 of `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a traceparent of version 00 (00-TRACE-PARENT-FLAGS in lower-case hexadecimal)")]
pub struct TraceParentError;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const VALID: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00";

    #[test]
    fn only_version_00_with_ids_other_than_zero_is_read() {
        assert!(VALID.parse::<TraceParent>().is_ok_and(|parent| !parent.is_sampled()));
        let zeros = |count: usize| "0".repeat(count);
        for text in [
            String::new(),
            "00".into(),
            VALID.replacen("00", "01", 1),
            VALID.replacen("00", "ff", 1),
            VALID.to_uppercase(),
            VALID.replace('-', "_"),
            format!("{VALID}-00"),
            format!("{VALID} "),
            format!(" {VALID}"),
            VALID[..VALID.len() - 1].to_owned(),
            VALID.replace("4736", "473g"),
            VALID.replace("4bf9", "é4f"),
            format!("00-{}-00f067aa0ba902b7-01", zeros(32)),
            format!("00-4bf92f3577b34da6a3ce929d0e0e4736-{}-01", zeros(16)),
        ] {
            assert_eq!(text.parse::<TraceParent>(), Err(TraceParentError), "{text}");
        }
    }

    #[test]
    fn a_long_state_loses_whole_entries() {
        let long = format!("long={}", "x".repeat(600));
        let fitting = format!("b={}", "x".repeat(506));
        let state = TraceState::of_headers(["a=1", &long, &fitting, "c=3"]).unwrap();
        assert_eq!(state.as_str(), format!("a=1,{fitting}"));
    }

    proptest! {
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn what_is_read_is_written_as_it_was(text in "(00|01|ff)-[0-9a-f]{31,32}-[0-9a-fA-F]{16}-[0-9a-f]{2}") {
            if let Ok(parent) = text.parse::<TraceParent>() {
                prop_assert_eq!(parent.to_string(), text);
            }
        }
    }
}
