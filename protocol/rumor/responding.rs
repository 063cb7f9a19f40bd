//! [`Reception`]: what the sender of a request gets back, and when.

use super::message::Answer;

/// What a request has asked for, and what the machine has done with it.
#[derive(Clone, Copy, Debug)]
pub struct Reception {
    /// Whether the sender waits for the result of the rumor's call.
    pub awaits_result: bool,
    /// Whether a reference node has sent its own rumor. A faster relay may have brought that already.
    pub is_from_reference: bool,
    /// Whether this node has taken the arc of the request.
    pub has_taken_arc: bool,
    /// Whether this node sends requests of its own because of it.
    pub relays: bool,
}

/// What the sender of a request gets back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    /// The receipt of a leaf, which a link can delay to write several at once.
    Receipt,
    /// A receipt that must not delay the pushes of this relay.
    ReceiptAfterPushes,
    /// The result of the rumor's call.
    Result,
    /// The result of the call that a relay's copy of the rumor has made.
    KeptResult,
    /// The answer of the machine.
    Answer,
}

impl Reception {
    /// Decides the response, given the answer of the machine. `is_ahead` says whether the rumor is a bundle that waits for earlier ones
    /// under way. Each bundle would otherwise wait until the one before it has spread.
    pub fn response<P, M>(self, answer: &Answer<P, M>, is_ahead: impl FnOnce() -> bool) -> Response {
        let gets_receipt = self.has_taken_arc && !self.awaits_result;
        match answer {
            Answer::Fresh if gets_receipt && !self.relays => Response::Receipt,
            _ if gets_receipt => Response::ReceiptAfterPushes,
            Answer::Fresh if self.awaits_result && !is_ahead() => Response::Result,
            Answer::Had if self.is_from_reference => Response::KeptResult,
            _ => Response::Answer,
        }
    }
}
