//! [`Letters`]: one-way messages and rumors that reach their service together, so that they share the cost of a request.

use chinwag_protocol::{
    call::Call,
    link::posts::{Causes, Letter},
};

use crate::runtime::clock::Clock;

/// Typed messages for one method, whose results nobody reads.
#[derive(Clone, Copy)]
pub(crate) struct Letters<'a> {
    /// The call that each of them makes.
    pub call: &'a Call,
    pub letters: &'a [Letter],
    /// How their contexts differ from that of the call, and the index of the first letter there.
    pub causes: (&'a Causes, usize),
    pub clock: Clock,
}
