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

use std::{collections::VecDeque, pin::pin, rc::Rc, sync::Arc, task::Poll, time::Duration};

use chinwag::{CallError, ErrorKind};
use futures_util::{future::join, poll};
use tokio::{task::yield_now, time::Instant};

use super::{
    batches::Failure,
    confirmation, courier,
    job::{Call, Job},
    publishing::Reserved,
    state::{Host, Run, changes},
    status::count,
};
use crate::{
    answer::is_refusal,
    effects::Wanted,
    ledger::Known,
    method::{is_unreadable, unreadable},
    outbox::Letter,
    record::Record,
    store::{Change, Write, Written},
    watermarks::Arrival,
    wire::{DROP, Envelope, LETTER_TIME, Number, Posted, Reply, WAKE, bad_argument, brief},
};

/// After how many bytes of states a turn lets other tasks run. A guess: JSON takes about a millisecond for them.
const BYTES_AT_ONCE: usize = 128 << 10;

/// After how many milliseconds an alarm fires again whose handler has failed.
const ALARM_RETRY: i64 = 10_000;

/// For how long the one-way messages that have come together keep other calls waiting. The rest is sent again. A guess.
const POST_TIME: Duration = Duration::from_millis(100);

const ARRIVED: Reply = Reply::Posted(Posted::Arrived(1));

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
    /// The publications of the jobs at the gate.
    publications: Vec<Reserved>,
    record: Record,
    /// Whether `record` is the row that the host has, with the changes of the jobs at the gate.
    is_loaded: bool,
    is_changed: bool,
    /// Whether the store has confirmed the record in an operation that began in this turn.
    is_confirmed: bool,
    /// Whether the lanes get the outbox after the next commit or check.
    should_deliver: bool,
    /// Whether the senders are then asked to confirm the watermarks.
    should_confirm: bool,
    /// The token that the store has just refused.
    refused: Option<Option<i64>>,
    /// Whether each job gets a commit of its own, to find the one whose row the store does not take.
    is_one_by_one: bool,
    /// When the first of the one-way messages began that have come together.
    post_began: Instant,
}

impl Activation {
    fn new(host: Rc<Host>, key: Arc<str>) -> Activation {
        let (jobs, gate, publications, record) = Default::default();
        Activation {
            host,
            key,
            jobs,
            gate,
            publications,
            record,
            is_loaded: false,
            is_changed: false,
            is_confirmed: false,
            should_deliver: false,
            should_confirm: false,
            refused: None,
            is_one_by_one: false,
            post_began: Instant::now(),
        }
    }

    fn now(&self) -> i64 {
        self.host.setup.store.clock().now()
    }

    /// Whether the row may have what only tables of version 2 keep.
    fn is_upgraded(&self) -> bool {
        self.record.is_upgraded() || self.host.setup.store.is_upgraded()
    }

    async fn serve(mut self) {
        loop {
            let arrived = self.host.keys.borrow_mut().take_jobs(&self.key);
            self.jobs.extend(arrived);
            self.jobs.retain(|job| !matches!(job, Job::Call(call) if call.caller.is_closed()));
            if self.jobs.is_empty() {
                let ledger = Some(self.record.ledger).filter(|ledger| self.is_loaded && ledger.has_entries());
                return self.host.keys.borrow_mut().rest(self.key.clone(), ledger);
            }
            (self.is_confirmed, self.is_one_by_one) = (false, self.is_one_by_one && self.jobs.len() > 1);
            if self.is_loaded || self.load().await {
                self.turn().await;
            }
        }
    }

    /// Reads the record from memory, or else from the store. Returns whether there is one.
    async fn load(&mut self) -> bool {
        let host = self.host.clone();
        let (cached, ledger) = {
            let mut keys = host.keys.borrow_mut();
            (keys.stored(&self.key), keys.take_ledger(&self.key))
        };
        let (is_cached, ledger) = (cached.is_some(), ledger.filter(|_| cached.is_some()));
        let stored = match cached {
            Some(stored) => stored,
            None => {
                count(&host.setup.status.counts.loads);
                self.is_confirmed = true;
                match host.loads.ask(self.key.clone(), 0).await {
                    Ok(row) => row.map(Arc::new),
                    Err(Failure { why, .. }) => return self.end_jobs(|call| call.give_back(&why)),
                }
            }
        };
        let mut record = Record::read(stored.as_deref());
        if let Ok(read) = &mut record
            && let Some(ledger) = ledger
        {
            read.ledger = *ledger;
        } else if record.as_ref().is_ok_and(|read| read.ledger.has_entries()) {
            // the entries are those of the row only if it still has its token afterwards
            self.is_confirmed = false;
            let entries = match host.entries.ask(self.key.clone(), 0).await {
                Ok(entries) => entries,
                Err(Failure { why, .. }) => return self.end_jobs(|call| call.give_back(&why)),
            };
            record = record.and_then(|mut read| read.ledger.add_entries(entries, self.now()).map(|()| read));
        }
        match record {
            Ok(record) => (self.record, self.is_loaded) = (record, true),
            Err(why) => {
                let why = unreadable(&host.setup.sender.kind, &self.key, &why);
                host.setup.status.note("entities", why.to_string());
                return self.end_jobs(|call| call.answer(Reply::Failed(why.clone())));
            }
        }
        host.keys.borrow_mut().set_stored(&self.key, stored);
        if !is_cached && self.jobs.iter().any(|job| matches!(job, Job::Call(_))) {
            self.deliver();
        }
        if self.refused.take() != Some(self.record.token) {
            return true;
        }
        host.hinder(&self.key);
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
                Job::Sent(..) => {}
                Job::Confirmed(_) => drop(self.host.confirming.borrow_mut().remove(&self.key)),
            }
        }
        false
    }

    /// Runs the jobs, and lets their answers leave. Jobs that have to run again are left in `jobs`.
    async fn turn(&mut self) {
        let mut bytes = 0;
        while let Some(mut job) = self.jobs.pop_front() {
            let reply = match &mut job {
                Job::Sent(outcome, _) => {
                    let now = self.now();
                    self.is_changed |= self.record.outbox.apply(outcome, now);
                    self.should_deliver = true;
                    None
                }
                Job::Confirmed(marks) => {
                    marks
                        .iter()
                        .for_each(|(from, number)| self.is_changed |= self.record.watermarks.forget(from, *number));
                    self.should_confirm |= !marks.is_empty();
                    None
                }
                Job::Call(call) => self.handle(call).await,
            };
            if !self.is_loaded {
                // the commit of the earlier jobs has failed meanwhile
                return self.jobs.push_back(job);
            }
            self.gate.push((job, reply));
            if self.is_one_by_one {
                break;
            }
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
        let (envelope, now) = (call.envelope.clone(), self.now());
        let is_wake = envelope.method == WAKE;
        let alarm = self.record.alarm.filter(|_| is_wake && self.record.alarm_due().is_some_and(|time| time <= now));
        let numbered = numbered(&envelope).filter(|_| self.is_upgraded());
        if is_wake {
            self.should_deliver = true;
            self.is_changed |= self.record.outbox.wake(now);
            self.is_changed |= self.record.outbox.release(now, || self.host.number(now));
            if alarm.is_none() {
                // a write also sets the times of a row that somebody has edited
                self.is_changed |= self.record.due.is_some_and(|time| time <= now);
                return Some(Reply::Answer("null".to_owned()));
            }
        } else if let Some(reply) = self.check_post(call) {
            return Some(reply);
        } else if let Some(reply) = match numbered {
            Some(numbered) => self.recognize_message(&envelope, numbered, now),
            None => self.recognize(call, now),
        } {
            return Some(reply);
        }
        if call.end <= Instant::now() {
            let why = format!("the {} {:?} was busy until the deadline", self.host.setup.sender.kind, self.key);
            return Some(Reply::Away { why, may_have_run: call.may_have_run });
        }
        if envelope.method == DROP {
            return Some(self.drop_message(&envelope, now).unwrap_or_else(Reply::Failed));
        }
        let mut running = pin!(self.host.run(envelope.clone(), self.record.state.clone(), alarm, call.end));
        let run = match poll!(&mut running) {
            Poll::Ready(run) => run,
            Poll::Pending if self.gate.is_empty() => running.await,
            // the earlier answers do not wait for a slow handler
            Poll::Pending => join(running, self.settle()).await.0,
        };
        call.may_have_run |= run.wanted.has_called();
        self.is_loaded.then(|| self.apply(call, run, is_wake, numbered))
    }

    /// Drops a one-way message for an operator, and answers whether it was there. This works also if the state cannot be read.
    fn drop_message(&mut self, call: &Envelope, now: i64) -> Result<Reply, CallError> {
        let id: String = call.message()?;
        let was_there = self.record.outbox.remove(&id);
        if was_there {
            log::warn!("an operator drops the message {id} of the {} {:?}", self.host.setup.sender.kind, self.key);
        }
        self.record.ledger.add(call, &was_there.to_string(), now);
        (self.is_changed, self.should_deliver) = (true, true);
        Ok(Reply::Answer(was_there.to_string()))
    }

    /// Gives a one-way message its time. Returns the reply if it is not to begin now.
    fn check_post(&mut self, call: &mut Call) -> Option<Reply> {
        let post = call.envelope.post.as_deref()?;
        if self.host.setup.sender.node.is_stopping() {
            return Some(Reply::Away { why: "the host is stopping".to_owned(), may_have_run: call.may_have_run });
        }
        call.end = Instant::now() + LETTER_TIME;
        let Some(after) = post.after else {
            self.post_began = Instant::now();
            return None;
        };
        let may_follow = self.record.watermarks.covers(&post.from, after) && self.post_began.elapsed() < POST_TIME;
        (!may_follow).then_some(Reply::Posted(Posted::Later))
    }

    fn recognize_message(&mut self, call: &Envelope, (from, number): (&str, Number), now: i64) -> Option<Reply> {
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
                answer.map_or_else(|| Reply::Failed(lost().of_handler()), |answer| Reply::Answer(answer.to_owned()))
            }
            Known::Forgotten(_) if call.may_have_run => {
                failed(ErrorKind::Interrupted, "the entity may have forgotten the call")
            }
            Known::Forgotten(horizon) => Reply::Forgotten(horizon),
            Known::IdTaken(method) => Reply::Failed(bad_argument(format!(
                "the id is that of an earlier call of {}",
                method.trim_start_matches('@')
            ))),
            Known::Full => {
                failed(ErrorKind::Busy, "the entity has too many calls with ids that are within their deadlines")
            }
        })
    }

    /// Checks that the record can take the messages of a handler, and puts its publications at the gate. After an error, nothing has changed.
    fn admit(&mut self, wanted: &mut Wanted) -> Result<(), CallError> {
        if wanted.letters.iter().any(Letter::is_delayed) && !self.is_upgraded() {
            let why = "a delayed message needs tables of version 2, so the handler has changed nothing; upgrade all hosts, and then the store";
            return Err(CallError::new(ErrorKind::Unsupported, why));
        }
        self.record.outbox.check_room(&wanted.letters)?;
        let reserve = |publication| self.host.publishing.reserve(&self.host.setup.status, publication);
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
        let (now, is_upgraded) = (self.now(), self.is_upgraded());
        if wanted.is_cut_off {
            return Reply::Away { why: "the host is stopping".to_owned(), may_have_run: true };
        }
        let has_changed = handled.as_ref().is_ok_and(|handled| changes(handled, &wanted));
        let handled = if has_changed { self.admit(&mut wanted).and(handled) } else { handled };
        let (host, record) = (&self.host, &mut self.record);
        let handled = match handled {
            Ok(handled) => handled,
            Err(why) => {
                // a row that cannot be read is not written
                if is_wake && !is_unreadable(&why) {
                    host.setup.status.note("entities", format!("the alarm of {:?} has failed: {why}", self.key));
                    (record.wake_again, self.is_changed) = (Some(now + ALARM_RETRY), true);
                }
                return call.failure(why);
            }
        };
        if is_wake {
            count(&host.setup.status.counts.alarms);
            (record.alarm, record.wake_again, self.is_changed) = (None, None, true);
        } else if let Some((from, number)) = numbered {
            record.watermarks.add(from, number);
            self.is_changed = true;
            if is_refusal(&handled.answer) {
                let (method, kind, answer) = (&call.envelope.method, &host.setup.sender.kind, brief(&handled.answer));
                log::warn!("the message {method} from {from:?} to the {kind} {:?} was refused: {answer}", self.key);
            }
        } else if has_changed || !call.envelope.is_cached && (call.envelope.is_repeat || call.envelope.id.is_some()) {
            record.ledger.add(&call.envelope, &handled.answer, now);
            self.is_changed = true;
        }
        if has_changed {
            record.state = handled.state.or(record.state.take());
            if let Some(after) = wanted.alarm {
                let alarm = after.map(|after| host.setup.store.clock().after(after));
                (record.alarm, record.wake_again) = (alarm, None);
            }
            if wanted.deletes {
                (record.state, record.alarm, record.wake_again) = (None, None, None);
            }
            self.should_deliver |= !wanted.letters.is_empty();
            for mut letter in wanted.letters {
                match is_upgraded {
                    true => letter.number = Some(host.number(now)),
                    false => letter.id = Some(format!("{:x}", host.token())),
                }
                record.outbox.add(letter, now);
            }
        }
        if numbered.is_some() { ARRIVED } else { Reply::Answer(handled.answer) }
    }

    /// Opens the gate if the store confirms the record. Otherwise drops the record.
    async fn settle(&mut self) {
        let outcome = self.confirm().await;
        if let Ok(Written::Yes) = outcome {
            self.should_confirm |= self.is_changed;
            (self.is_changed, self.is_confirmed) = (false, true);
            return self.open_gate();
        }
        self.host.keys.borrow_mut().doubt(&self.key);
        let (was_changed, waiting) = (self.is_changed, std::mem::take(&mut self.gate));
        (self.is_loaded, self.is_changed) = (false, false);
        let unpublished = std::mem::take(&mut self.publications).len();
        let later = std::mem::replace(&mut self.jobs, waiting.into_iter().map(|(job, _)| job).collect());
        match outcome {
            Ok(Written::Refused(_)) if self.jobs.len() > 1 => self.is_one_by_one = true,
            Ok(Written::Refused(why)) => {
                let (kind, key) = (&self.host.setup.sender.kind, &self.key);
                let why = format!("the store refuses the row of the {kind} {key:?}: {}", brief(why));
                self.host.setup.status.note("entities", why.clone());
                self.host.hinder(key);
                self.end_jobs(|call| {
                    let failure = call.failure(CallError::new(ErrorKind::Unsupported, &why));
                    call.answer(failure);
                });
            }
            Ok(_) => {
                count(&self.host.setup.status.counts.conflicts);
                self.refused = Some(self.record.token);
            }
            Err(Failure { why, was_sent }) => {
                // if the commit has succeeded after all, the retries of its calls do not run
                if was_sent && unpublished > 0 {
                    self.host.setup.status.note_lost_publications(unpublished, &why);
                }
                self.end_jobs(|call| {
                    Call { may_have_run: call.may_have_run || was_sent && was_changed, ..call }.give_back(&why)
                });
            }
        }
        self.jobs.extend(later);
    }

    /// Commits or checks the record. A check that finds the token counts as written.
    async fn confirm(&mut self) -> Result<Written, Failure> {
        let (now, is_upgraded) = (self.now(), self.is_upgraded());
        let (host, key) = (&self.host, self.key.clone());
        if !self.is_changed {
            if self.is_confirmed {
                return Ok(Written::Yes);
            }
            count(&host.setup.status.counts.checks);
            return Ok((host.checks.ask(key, 0).await? == self.record.token).into());
        }
        count(&host.setup.status.counts.writes);
        let (row, entries) = self.record.write(host.token(), now, is_upgraded);
        let bytes = row.bytes() + entries.iter().flat_map(|entry| &entry.text).map(String::len).sum::<usize>();
        let commits = if host.hindered.borrow().contains(&key) { &host.hindered_commits } else { &host.commits };
        let row = Arc::new(row);
        let write = Write { change: Change { key, expected: self.record.token, row: row.clone() }, entries };
        let written = commits.ask(write, bytes).await?;
        if let Written::Yes = written {
            self.record.token = Some(row.token);
            host.keys.borrow_mut().set_stored(&self.key, Some(row));
            host.hindered.borrow_mut().remove(&self.key);
            self.announce_commit();
        }
        Ok(written)
    }

    /// Tells subscribers, watchers and operators of the record that has just been committed. It waits for none of them.
    fn announce_commit(&mut self) {
        let (host, setup) = (&self.host, &self.host.setup);
        for topic in self.publications.drain(..).filter_map(|publication| host.publishing.push(publication)) {
            let own = host.clone();
            host.spawn(async move { own.publishing.run(&topic, &own.setup.status).await });
        }
        for watcher in host.watchers.note_write(&self.key) {
            host.spawn(watcher.notify(setup.sender.clone()));
        }
        setup.status.stuck().note(&setup.sender.kind, &self.key, &self.record.outbox, self.now());
    }

    fn open_gate(&mut self) {
        // a host that has lost the key would otherwise compete with the new one for as long as messages come and go
        let is_served = self.gate.iter().any(|(job, _)| matches!(job, Job::Call(_)))
            || self.host.setup.sender.is_host_of(&self.key);
        for (job, reply) in self.gate.drain(..) {
            match (job, reply) {
                (Job::Call(call), Some(reply)) => call.answer(reply),
                (Job::Confirmed(_), _) => drop(self.host.confirming.borrow_mut().remove(&self.key)),
                _ => {}
            }
        }
        if std::mem::take(&mut self.should_deliver) && is_served {
            self.deliver();
        }
        if std::mem::take(&mut self.should_confirm) && is_served && !self.record.watermarks.is_empty() {
            self.confirm_watermarks();
        }
    }

    /// Sends the one-way messages of the record, which has to be a committed one.
    fn deliver(&self) {
        for lane in self.host.lanes.fill(&self.key, &self.record.outbox) {
            let (host, key) = (self.host.clone(), self.key.clone());
            self.host.spawn(async move { courier::carry(&host, lane, |job| enqueue(&host, &key, job)).await });
        }
    }

    fn confirm_watermarks(&self) {
        if !self.host.confirming.borrow_mut().insert(self.key.clone()) {
            return;
        }
        let (host, key, marks) = (self.host.clone(), self.key.clone(), self.record.watermarks.list());
        self.host.spawn(async move {
            let confirmed = confirmation::confirmed(&host.setup, &key, marks).await;
            enqueue(&host, &key, Job::Confirmed(confirmed));
        });
    }
}

/// Returns the sender and the number of a one-way message that has one.
fn numbered(call: &Envelope) -> Option<(&str, Number)> {
    call.post.as_deref().and_then(|post| Some((&*post.from, post.number?)))
}
