//! [`Job`]: what waits in the queue of a key.

use std::{fmt::Display, rc::Rc};

use chinwag::{CallError, ErrorKind, Performed};
use tokio::{sync::oneshot, time::Instant};

use super::{channels::Channel, status::Room};
use crate::{
    outbox::ChannelProgress,
    wire::{Envelope, Number, Reply},
};

pub(super) enum Job {
    Call(Call),
    /// What has become of one-way messages. Their channel is open until the job ends.
    Sent(ChannelProgress, #[expect(dead_code, reason = "it is only held")] Rc<Channel>),
    /// The watermarks that their senders have confirmed.
    Confirmed(Vec<(String, Number)>),
}

impl Job {
    pub(super) fn is_message(&self) -> bool {
        matches!(self, Job::Call(call) if call.envelope.post.is_some())
    }
}

pub(super) struct Call {
    pub envelope: Rc<Envelope>,
    pub end: Instant,
    pub caller: oneshot::Sender<Reply>,
    /// Whether a run of the handler has called another entity, or a commit of it has been sent.
    pub may_have_run: bool,
    pub _room: Room,
}

impl Call {
    pub(super) fn answer(self, reply: Reply) {
        // an error means that the caller no longer waits
        let _ = self.caller.send(reply);
    }

    /// Returns the reply for a failure. The calls that the handler has made are not undone.
    pub(super) fn failure(&self, why: CallError) -> Reply {
        let is_untrue = self.may_have_run && why.performed() == Performed::No;
        Reply::Failed(if is_untrue { CallError::new(ErrorKind::Interrupted, why.message) } else { why })
    }

    /// Tells the sender to try elsewhere or later.
    pub(super) fn give_back(self, why: &dyn Display) {
        let may_have_run = self.may_have_run;
        self.answer(Reply::away(why, may_have_run));
    }
}
