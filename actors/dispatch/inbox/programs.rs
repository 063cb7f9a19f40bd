//! The messages for a program beside the node, which has no mailbox.
//!
//! They run one at a time for each name, in the order of their turns, so each begins only when its command or request starts. While the
//! program refuses, the first one is tried again as for an actor that is gone, and the others wait behind it.

use std::rc::Rc;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    value::Value,
};
use tokio::time::Instant;

use super::{
    Accepted, Inbox, InboxItem, Program,
    handing::{FirstAttempt, Retries},
};
use crate::request::value;

impl Inbox {
    /// Returns the program that runs a message, if one does.
    pub(super) fn program_of(&self, message: &Accepted) -> Option<Rc<Program>> {
        let offers = &self.pipeline.caller.wiring().offers;
        if !offers.has_programs() {
            return None;
        }
        let offered =
            offers.find(&self.call_without_arguments(message).service).filter(|offered| offered.is_program)?;
        Some(self.programs.borrow_mut().entry(offered.name.clone()).or_default().clone())
    }

    /// Runs the messages once the earlier ones for the program have ended.
    pub(super) async fn hand_to_program(self: Rc<Inbox>, mut queued: InboxItem, program: Rc<Program>) {
        let message = queued.message.clone();
        if message.letters.is_some() {
            queued.report_outcome(value(Value::Null));
        } else if program.absence.get().is_some() && program.turn.try_lock().is_err() {
            let why = format!("the program of {} takes no messages, so this one waits for it", message.call.service);
            queued.report_outcome(Err(CallError::new(ErrorKind::NoOffer, why)));
        }
        let _turn = program.turn.lock().await;
        let mut last = value(Value::Null);
        for index in queued.first_not_begun()..message.count() {
            let running = match &queued.backlog_entry {
                Some(backlog_entry) => backlog_entry.begin(1).await.map(|mut begun| begun.pop()),
                None => Ok(None),
            };
            let running = match running {
                Ok(running) => running,
                Err(why) => {
                    self.fail_from(&message, index, &why);
                    last = Err(why);
                    break;
                }
            };
            let began = Instant::now();
            let reply = self.attempt(&message, index).await;
            if reply.as_ref().is_err_and(|why| why.is_refused_as(&ErrorKind::NoOffer)) {
                queued.report_outcome(reply.clone());
            }
            let first = FirstAttempt { began, reply };
            last =
                self.retry_and_end(&message, index, first, Retries::InTurn, &program.absence, running.as_ref()).await;
        }
        queued.release();
        queued.report_outcome(last);
    }
}
