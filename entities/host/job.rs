//! [`Job`]: what waits in the queue of a key.

use std::rc::Rc;

use tokio::{sync::oneshot, time::Instant};

use super::status::Room;
use crate::wire::{Envelope, Reply};

pub(super) enum Job {
    Call(Call),
    /// The one-way messages with these ids have arrived, and the others of their round have not.
    Delivered {
        ids: Vec<String>,
        is_complete: bool,
    },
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

    /// Tells the sender to try elsewhere or later.
    pub(super) fn give_back(self, why: &dyn ToString) {
        let may_have_run = self.may_have_run;
        self.answer(Reply::Away { why: why.to_string(), may_have_run });
    }
}
