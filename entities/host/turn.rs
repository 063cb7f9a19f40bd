//! The task of a key that has calls. It takes them in turns:
//!
//! ```text
//! take the calls that wait -> run each on the record -> commit the record, or check its token -> answer
//!                                  ^--- load it again <--- another host has written
//! ```
//!
//! Three rules make the calls of a key linearizable, whichever hosts get them:
//!
//! 1. An answer waits at the *gate* until the store has taken all changes that it may depend on.
//! 2. That holds for reads and refusals, too. They need a load, a check or a commit that *began* after they arrived. Otherwise a host that was
//!    paused would answer from an old state.
//! 3. The answer to a repeat, or to a call with an id, is committed even if it changes nothing. Otherwise a paused host could still commit
//!    the first attempt of a call that was then refused.

use std::{collections::VecDeque, pin::pin, rc::Rc, sync::Arc, task::Poll};

use chinwag::{CallError, ErrorKind, Performed};
use futures_util::{future::join, poll};
use tokio::{task::yield_now, time::Instant};

use super::{
    batches::Failure,
    job::{Call, Job},
    outbox,
    state::{Host, Run, changes},
    status::count,
};
use crate::{
    ledger::Known,
    method::unreadable,
    record::Record,
    store::Change,
    wire::{Reply, WAKE, bad_argument},
};

/// After how many bytes of states a turn lets other tasks run. A guess: JSON takes about a millisecond for them.
const BYTES_AT_ONCE: usize = 128 << 10;

/// After how many milliseconds an alarm fires again whose handler has failed.
const ALARM_RETRY: i64 = 10_000;

/// Adds a job to the queue of a key, and starts its task if it has none.
pub(super) fn enqueue(host: &Rc<Host>, key: &str, job: Job) {
    let needs_task = host.keys.borrow_mut().push(key, job);
    if let Some(key) = needs_task {
        host.spawn(Activation::new(host.clone(), key).serve());
    }
}

struct Activation {
    host: Rc<Host>,
    key: Arc<str>,
    /// The jobs of this turn that have not run.
    jobs: VecDeque<Job>,
    /// The jobs that have run, each with its answer.
    gate: Vec<(Job, Option<Reply>)>,
    record: Record,
    /// Whether `record` is the row that the host has, with the changes of the jobs at the gate.
    is_loaded: bool,
    is_changed: bool,
    /// Whether the store has confirmed the record in an operation that began in this turn.
    is_confirmed: bool,
    /// Whether the outbox is to be sent after the next commit or check.
    should_deliver: bool,
    /// The token that the store has just refused.
    refused: Option<Option<i64>>,
}

impl Activation {
    fn new(host: Rc<Host>, key: Arc<str>) -> Activation {
        let (jobs, gate, record) = Default::default();
        Activation {
            host,
            key,
            jobs,
            gate,
            record,
            is_loaded: false,
            is_changed: false,
            is_confirmed: false,
            should_deliver: false,
            refused: None,
        }
    }

    async fn serve(mut self) {
        loop {
            let arrived = self.host.keys.borrow_mut().take_jobs(&self.key);
            self.jobs.extend(arrived);
            self.jobs.retain(|job| !matches!(job, Job::Call(call) if call.caller.is_closed()));
            if self.jobs.is_empty() {
                return self.host.keys.borrow_mut().rest(self.key.clone());
            }
            self.is_confirmed = false;
            if self.is_loaded || self.load().await {
                self.turn().await;
            }
        }
    }

    /// Reads the record from memory, or else from the store. Returns whether there is one.
    async fn load(&mut self) -> bool {
        let cached = self.host.keys.borrow().stored(&self.key);
        let stored = match cached {
            Some(stored) => stored,
            None => {
                count(&self.host.setup.status.counts.loads);
                self.is_confirmed = true;
                match self.host.loads.ask(self.key.clone(), 0).await {
                    Ok(row) => row.map(Arc::new),
                    Err(Failure { why, .. }) => return self.end_jobs(|call| call.give_back(&why)),
                }
            }
        };
        match Record::read(stored.as_deref()) {
            Ok(record) => (self.record, self.is_loaded) = (record, true),
            Err(why) => {
                let why = unreadable(&self.host.setup.sender.kind, &self.key, &why);
                self.host.setup.status.note("entities", why.to_string());
                return self.end_jobs(|call| call.answer(Reply::Failed(why.clone())));
            }
        }
        self.host.keys.borrow_mut().set_stored(&self.key, stored);
        if self.refused.take() != Some(self.record.token) {
            return true;
        }
        // Nobody has written, so the row is locked. The senders pause, and try again.
        let why = format!("the row of the {} {:?} is locked in the store", self.host.setup.sender.kind, self.key);
        self.end_jobs(|call| match call.may_have_run {
            true => call.give_back(&why),
            false => call.answer(Reply::Failed(CallError::new(ErrorKind::Busy, &why))),
        })
    }

    /// Ends the jobs of this turn without running them. Returns `false`.
    fn end_jobs(&mut self, end: impl Fn(Call)) -> bool {
        for job in self.jobs.drain(..) {
            match job {
                Job::Call(call) => end(call),
                // the row still has the messages and is due, so they are sent again
                Job::Delivered { .. } => drop(self.host.delivering.borrow_mut().remove(&self.key)),
            }
        }
        false
    }

    /// Runs the jobs, and lets their answers leave. Jobs that have to run again are left in `jobs`.
    async fn turn(&mut self) {
        let mut bytes = 0;
        while let Some(mut job) = self.jobs.pop_front() {
            let reply = match &mut job {
                Job::Delivered { ids, is_complete } => {
                    self.record.outbox.retain(|letter| !ids.contains(&letter.id));
                    // a write also postpones the next attempt
                    (self.is_changed, self.should_deliver) = (true, self.should_deliver || *is_complete);
                    None
                }
                Job::Call(call) => self.handle(call).await,
            };
            if !self.is_loaded {
                // the commit of the earlier jobs has failed meanwhile
                return self.jobs.push_back(job);
            }
            self.gate.push((job, reply));
            bytes += self.record.state.as_ref().map_or(0, String::len);
            if bytes > BYTES_AT_ONCE {
                bytes = 0;
                yield_now().await;
            }
        }
        self.settle().await;
    }

    /// Runs a call on the record, unless the record knows it.
    async fn handle(&mut self, call: &mut Call) -> Option<Reply> {
        let (envelope, now) = (call.envelope.clone(), self.host.setup.store.now());
        let is_wake = envelope.method == WAKE;
        let alarm = self.record.alarm.filter(|time| is_wake && *time <= now);
        if is_wake {
            self.should_deliver = true;
            if alarm.is_none() {
                return Some(Reply::Answer("null".to_owned()));
            }
        } else if let Some(reply) = self.recognize(call, now) {
            return Some(reply);
        }
        if call.end <= Instant::now() {
            let why = format!("the {} {:?} was busy until the deadline", self.host.setup.sender.kind, self.key);
            return Some(Reply::Away { why, may_have_run: call.may_have_run });
        }
        let mut running = pin!(self.host.run(envelope, self.record.state.clone(), alarm, call.end));
        let run = match poll!(&mut running) {
            Poll::Ready(run) => run,
            Poll::Pending if self.gate.is_empty() => running.await,
            // the earlier answers do not wait for a slow handler
            Poll::Pending => join(running, self.settle()).await.0,
        };
        call.may_have_run |= run.wanted.has_called();
        self.is_loaded.then(|| self.apply(call, run, is_wake))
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
                answer.map_or_else(|| Reply::Failed(lost().of_handler()), |answer| Reply::Answer(answer.to_owned()))
            }
            Known::Forgotten(_) if call.may_have_run => {
                failed(ErrorKind::Interrupted, "the entity may have forgotten the call")
            }
            Known::Forgotten(horizon) => Reply::Forgotten(horizon),
            Known::IdTaken(method) => {
                Reply::Failed(bad_argument(format!("the id is that of an earlier call of {method}")))
            }
            Known::Full => {
                failed(ErrorKind::Busy, "the entity has too many calls with ids that are within their deadlines")
            }
        })
    }

    /// Applies what a handler has done to the record.
    fn apply(&mut self, call: &Call, Run { handled, wanted }: Run, is_wake: bool) -> Reply {
        let (now, record) = (self.host.setup.store.now(), &mut self.record);
        if wanted.is_cut_off {
            return Reply::Away { why: "the host is stopping".to_owned(), may_have_run: true };
        }
        let handled =
            handled.and_then(|handled| match !changes(&handled, &wanted) || record.has_room_for(&wanted.letters) {
                true => Ok(handled),
                false => Err(CallError::new(ErrorKind::Busy, "too many one-way messages of the entity wait")),
            });
        let handled = match handled {
            Ok(handled) => handled,
            Err(why) => {
                // a row that cannot be read is not written
                if is_wake && !crate::method::is_unreadable(&why) {
                    (record.alarm, self.is_changed) = (Some(now + ALARM_RETRY), true);
                }
                // the calls that the handler has made are not undone
                let is_refused = call.may_have_run && why.performed() == Performed::No;
                return Reply::Failed(if is_refused {
                    CallError::new(ErrorKind::Interrupted, why.message)
                } else {
                    why
                });
            }
        };
        let has_changed = changes(&handled, &wanted);
        if is_wake {
            count(&self.host.setup.status.counts.alarms);
            (record.alarm, self.is_changed) = (None, true);
        } else if has_changed || !call.envelope.is_cached && (call.envelope.is_repeat || call.envelope.id.is_some()) {
            record.ledger.add(&call.envelope, &handled.answer, now);
            self.is_changed = true;
        }
        if has_changed {
            record.state = handled.state.or(record.state.take());
            if let Some(after) = wanted.alarm {
                record.alarm = after.map(|after| now.saturating_add(after.as_millis().try_into().unwrap_or(i64::MAX)));
            }
            if wanted.deletes {
                (record.state, record.alarm) = (None, None);
            }
            self.should_deliver |= !wanted.letters.is_empty();
            for mut letter in wanted.letters {
                letter.id = format!("{:x}", self.host.token());
                record.outbox.push(letter);
            }
        }
        Reply::Answer(handled.answer)
    }

    /// Opens the gate if the store confirms the record. Otherwise drops the record.
    async fn settle(&mut self) {
        let outcome = self.confirm().await;
        if let Ok(true) = outcome {
            (self.is_changed, self.is_confirmed) = (false, true);
            return self.open_gate();
        }
        self.host.keys.borrow_mut().doubt(&self.key);
        let (was_changed, waiting) = (self.is_changed, std::mem::take(&mut self.gate));
        (self.is_loaded, self.is_changed) = (false, false);
        let later = std::mem::replace(&mut self.jobs, waiting.into_iter().map(|(job, _)| job).collect());
        match outcome {
            Ok(_) => {
                count(&self.host.setup.status.counts.conflicts);
                self.refused = Some(self.record.token);
            }
            Err(Failure { why, was_sent }) => {
                self.end_jobs(|call| {
                    Call { may_have_run: call.may_have_run || was_sent && was_changed, ..call }.give_back(&why)
                });
            }
        }
        self.jobs.extend(later);
    }

    /// Commits or checks the record. Returns whether no other host has written.
    async fn confirm(&mut self) -> Result<bool, Failure> {
        let (host, key) = (&self.host, self.key.clone());
        if !self.is_changed {
            if self.is_confirmed {
                return Ok(true);
            }
            count(&host.setup.status.counts.checks);
            return Ok(host.checks.ask(key, 0).await? == self.record.token);
        }
        count(&host.setup.status.counts.writes);
        let row = Arc::new(self.record.write(host.token(), host.setup.store.now()));
        let is_taken =
            host.commits.ask(Change { key, expected: self.record.token, row: row.clone() }, row.bytes()).await?;
        if is_taken {
            self.record.token = Some(row.token);
            host.keys.borrow_mut().set_stored(&self.key, Some(row));
        }
        Ok(is_taken)
    }

    fn open_gate(&mut self) {
        for (job, reply) in self.gate.drain(..) {
            match (job, reply) {
                (Job::Call(call), Some(reply)) => call.answer(reply),
                _ => drop(self.host.delivering.borrow_mut().remove(&self.key)),
            }
        }
        if std::mem::take(&mut self.should_deliver)
            && !self.record.outbox.is_empty()
            && outbox::begin(&self.host, &self.key)
        {
            let (host, key, letters) = (self.host.clone(), self.key.clone(), self.record.outbox.clone());
            self.host.spawn(async move {
                let delivered = outbox::deliver(&host, &key, letters).await;
                enqueue(&host, &key, delivered);
            });
        }
    }
}
