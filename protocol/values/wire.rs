//! The messages of `comm.compare`.

use serde::{Deserialize, Serialize};

use super::{Answer, Dot, Question};

/// A question of a comparison, and why a member asks it.
#[derive(Debug, Serialize, Deserialize)]
pub struct ComparisonRequest {
    /// The question.
    pub question: Question,
    /// Why the member asks.
    pub purpose: Purpose,
    /// The single write that the member waits for. The answer then has no other dot.
    pub write: Option<Dot>,
}

/// Why a member asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// It pulls what it lacks.
    Compare,
    /// It also waits for the peer to catch up, which the peer has to do even if it does not use values.
    Follow,
    /// It waits until the peer has its values.
    HandOver,
}

/// The answer to a [`ComparisonRequest`], and how far the member has come.
#[derive(Debug, Serialize, Deserialize)]
pub struct ComparisonReply {
    /// The answer of the member's replica.
    pub answer: Answer,
    /// Whether that replica has caught up.
    pub has_caught_up: bool,
    /// Whether the member stays in the group.
    pub stays: bool,
    /// Whether the member's node is ready.
    pub is_ready: bool,
}
