//! What one call does to the record of its key, within a [turn](super::turn).
//!
//! ```text
//! the record knows the call -> its first answer
//! the state is of a later version -> another host
//! otherwise: run the handler -> another host if it would erase a field -> check the limits -> apply its changes, and remember the call
//! ```

use std::{cell::RefCell, collections::BTreeSet, rc::Rc};

use chinwag::{CallError, ErrorKind};
use tokio::time::Instant;

use super::{
    job::Call,
    state::{Input, Run, changes},
    status::count,
    turn::{Activation, POST_TIME},
};
use crate::{
    answer::is_refusal,
    effects::{AlarmChange, Wanted},
    ledger::Known,
    method::Handled,
    outbox::{Letter, contents},
    quota::Growth,
    record::State,
    watermarks::Arrival,
    wire::{DROP, Envelope, LETTER_TIME, NO_TIMER, Number, Posted, Reply, WAKE, bad_argument, brief, is_unreadable},
};

/// After how many milliseconds an alarm fires again whose handler has failed.
const ALARM_RETRY: i64 = 10_000;

const ARRIVED: Reply = Reply::Posted(Posted::Arrived(1));

impl Activation {
    /// Runs a call on the record, unless the record knows it.
    pub(super) async fn handle(&mut self, call: &mut Call) -> Option<Reply> {
        let envelope = call.envelope.clone();
        let now = self.now();
        let is_wake = envelope.method == WAKE;
        let is_alarm_due = is_wake && self.record.alarm_due().is_some_and(|time| time <= now);
        let alarm = if is_alarm_due { self.record.alarm } else { None };
        let numbered = match numbered(&envelope) {
            Some(numbered) if self.is_upgraded() => Some(numbered),
            _ => None,
        };
        if is_wake {
            self.should_deliver = true;
            let has_released = self.wake_outbox(now, &BTreeSet::new());
            if alarm.is_none() {
                // a write also sets the times of a row that somebody has edited
                self.is_changed |= self.record.due.is_some_and(|time| time <= now);
                return Some(Reply::Answer(if has_released { "null" } else { NO_TIMER }.to_owned()));
            }
        } else if let Some(reply) = self.check_post(call) {
            return Some(reply);
        } else if let Some(reply) = match numbered {
            Some((from, number)) => self.recognize_message(&envelope, from, number, now),
            None => self.recognize(call, now),
        } {
            return Some(reply);
        }
        if call.end <= Instant::now() {
            let why = format!("the {} {:?} was busy until the deadline", self.host.setup.sender.kind, self.key);
            return Some(Reply::away(why, call.may_have_run));
        }
        if envelope.method == DROP {
            return Some(self.drop_message(&envelope, now).unwrap_or_else(Reply::Failed));
        }
        if let Some(reply) = self.host.setup.refer(&self.key, self.record.state.as_ref(), call.may_have_run) {
            return Some(reply);
        }
        let delayed = (!envelope.is_cached).then(|| self.record.outbox.delayed().clone());
        let wanted = Rc::<RefCell<Wanted>>::default();
        let input = Input { state: self.record.state.clone(), delayed, alarm, wanted: wanted.clone() };
        let run = self.wait_for(self.host.run(envelope.clone(), input, call.end), &wanted).await;
        call.may_have_run |= run.wanted.has_called();
        self.is_loaded.then(|| self.apply(call, run, is_wake, numbered))
    }

    /// Drops a one-way message for an operator, and answers whether it was there. This works even if the state cannot be read.
    fn drop_message(&mut self, call: &Envelope, now: i64) -> Result<Reply, CallError> {
        let id: String = call.message()?;
        let was_there = self.record.outbox.remove(&id);
        if was_there {
            log::warn!("an operator drops the message {id} of the {} {:?}", self.host.setup.sender.kind, self.key);
        }
        self.record.ledger.add(call, &was_there.to_string(), now, self.host.setup.id_time);
        self.is_changed = true;
        self.should_deliver = true;
        Ok(Reply::Answer(was_there.to_string()))
    }

    /// Gives a one-way message its time. Returns the reply if it is not to begin now.
    fn check_post(&mut self, call: &mut Call) -> Option<Reply> {
        let post = call.envelope.post.as_deref()?;
        if self.host.setup.sender.node.is_stopping() {
            return Some(Reply::away("the host is stopping", call.may_have_run));
        }
        call.end = Instant::now() + LETTER_TIME;
        let Some(after) = post.after else {
            self.post_began = Instant::now();
            return None;
        };
        let may_follow = self.record.watermarks.covers(&post.from, after) && self.post_began.elapsed() < POST_TIME;
        (!may_follow).then_some(Reply::Posted(Posted::Later))
    }

    fn recognize_message(&mut self, call: &Envelope, from: &str, number: Number, now: i64) -> Option<Reply> {
        match self.record.watermarks.find(from, number, now) {
            // it has run by its id before the tables were upgraded
            Arrival::New if call.id.as_ref().is_some_and(|id| self.record.ledger.has_id(id)) => {
                self.record.watermarks.add(from, number);
                self.is_changed = true;
            }
            Arrival::New => return None,
            Arrival::Done => {}
            Arrival::TooOld(horizon) => {
                self.is_changed = true;
                return Some(Reply::Posted(Posted::TooOld(horizon)));
            }
            Arrival::Full => return Some(Reply::Posted(Posted::Later)),
        }
        count(&self.host.setup.status.counts.repeats);
        Some(ARRIVED)
    }

    fn recognize(&self, call: &Call, now: i64) -> Option<Reply> {
        let failed = |kind, why: &str| Reply::Failed(CallError::new(kind, why));
        Some(match self.record.ledger.find(&call.envelope, now) {
            Known::New => return None,
            _ if call.envelope.is_cached => return None,
            Known::Answered(answer) => {
                count(&self.host.setup.status.counts.repeats);
                let lost =
                    || CallError::new(ErrorKind::BadAnswer, "the call has run, and its answer is no longer kept");
                match answer {
                    Some(answer) => Reply::Answer(answer.to_owned()),
                    None => Reply::Failed(lost().of_handler()),
                }
            }
            Known::Forgotten(_) if call.may_have_run => {
                failed(ErrorKind::Interrupted, "the entity may have forgotten the call")
            }
            Known::Forgotten(horizon) => Reply::Forgotten(horizon),
            Known::IdTaken(method) => Reply::Failed(bad_argument(format!(
                "the id is that of an earlier call of {}",
                method.trim_start_matches('@')
            ))),
            Known::Full => failed(
                ErrorKind::Busy,
                "the entity has too many ids that it must not forget yet; see `Entities::keep_ids_for`",
            ),
        })
    }

    /// Checks that the record can take the messages of a handler, and puts its publications at the gate. After an error, nothing has changed.
    fn admit(&mut self, call: &Envelope, wanted: &mut Wanted) -> Result<(), CallError> {
        if wanted.letters.iter().any(Letter::is_delayed) && !self.is_upgraded() {
            let why = "a delayed message needs tables of version 2, so the handler has changed nothing; upgrade all hosts, and then the store";
            return Err(CallError::new(ErrorKind::Unsupported, why));
        }
        if !wanted.letters.is_empty() {
            let outbox = &self.record.outbox;
            let growth = Growth {
                held: contents(outbox.letters()),
                added: contents(wanted.letters.iter()),
                removed: contents(outbox.delayed().iter().filter(|letter| letter.is_among(&wanted.cancelled))),
            };
            self.host.setup.quota.check_outbox(growth, call.priority())?;
        }
        let reserve = |publication| self.host.publishing.reserve(publication);
        self.publications.extend(wanted.publications.drain(..).map(reserve).collect::<Result<Vec<_>, _>>()?);
        Ok(())
    }

    /// Applies what a handler has done to the record.
    fn apply(
        &mut self,
        call: &Call,
        Run { handled, mut wanted }: Run,
        is_wake: bool,
        numbered: Option<(&str, Number)>,
    ) -> Reply {
        let now = self.now();
        let is_upgraded = self.is_upgraded();
        if wanted.is_cut_off {
            return Reply::cut_off("the host is stopping");
        }
        if let Ok(Handled { endangered: Some(field), .. }) = &handled {
            let why = format!(
                "the stored {} {:?} has the field {field:?}, which this host does not know and the handler would erase; \
                 if that is meant, raise STATE_VERSION",
                self.host.setup.sender.kind, self.key
            );
            self.host.setup.status.note("entities", why.clone());
            return Reply::away(why, call.may_have_run);
        }
        let has_changed = handled.as_ref().is_ok_and(|handled| changes(handled, &wanted));
        let handled = if has_changed { self.admit(&call.envelope, &mut wanted).and(handled) } else { handled };
        let host = &self.host;
        let record = &mut self.record;
        let handled = match handled {
            Ok(handled) => handled,
            Err(why) => {
                // a row that cannot be read is not written
                if is_wake && !is_unreadable(&why) {
                    host.setup.status.note("entities", format!("the alarm of {:?} has failed: {why}", self.key));
                    record.wake_again = Some(now + ALARM_RETRY);
                    self.is_changed = true;
                }
                return call.failure(why);
            }
        };
        if is_wake {
            count(&host.setup.status.counts.alarms);
            record.alarm = None;
            record.wake_again = None;
            self.is_changed = true;
        } else if let Some((from, number)) = numbered {
            record.watermarks.add(from, number);
            self.is_changed = true;
            if is_refusal(&handled.answer) {
                let method = &call.envelope.method;
                let kind = &host.setup.sender.kind;
                let answer = brief(&handled.answer);
                log::warn!("the message {method} from {from:?} to the {kind} {:?} was refused: {answer}", self.key);
            }
        } else if has_changed || !call.envelope.is_cached && (call.envelope.is_repeat || call.envelope.id.is_some()) {
            record.ledger.add(&call.envelope, &handled.answer, now, host.setup.id_time);
            self.is_changed = true;
        }
        if let Some(json) = handled.state.or(handled.migrated)
            && !call.envelope.is_cached
        {
            record.state = Some(State { json, version: host.setup.version });
            self.is_changed = true;
            self.has_new_state = true;
        }
        if has_changed {
            if let Some(change) = wanted.alarm {
                record.alarm = match change {
                    AlarmChange::WakeAfter(time) => Some(host.setup.store.clock().after(time)),
                    AlarmChange::Cancel => None,
                };
                record.wake_again = None;
            }
            if wanted.deletes {
                record.state = None;
                record.alarm = None;
                record.wake_again = None;
                self.has_new_state = true;
            }
            record.outbox.cancel(&wanted.cancelled);
            self.should_deliver |= !wanted.letters.is_empty();
            for mut letter in wanted.letters {
                if is_upgraded {
                    letter.number = Some(host.number(now));
                } else {
                    letter.id = Some(format!("{:x}", host.token()));
                }
                record.outbox.add(letter, now);
            }
        }
        if numbered.is_some() { ARRIVED } else { Reply::Answer(handled.answer) }
    }
}

/// Returns the sender and the number of a one-way message that has one.
fn numbered(call: &Envelope) -> Option<(&str, Number)> {
    call.post.as_deref().and_then(|post| Some((&*post.from, post.number?)))
}
