//! [`Manner`]: whether a call may be repeated or lost.

use chinwag_protocol::peer::Outgoing;

/// What a call that needs no order allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// It is made at most once.
    Once,
    /// It can be made again.
    Repeatable,
    /// It can be made again, and its caller goes another way by itself if the answer is late.
    Handover,
    /// It can be made again, can be lost, and needs no answer.
    Notice,
}

impl Manner {
    /// Returns what a request of gossip or membership allows whose answer is needed.
    pub fn of(request: &Outgoing) -> Manner {
        if request.handover().is_some() { Manner::Handover } else { Manner::Repeatable }
    }
}
