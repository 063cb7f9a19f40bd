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
//!
//! A turn takes the calls first, because they have deadlines. It then takes one-way messages for a short time, and at least one.
//!
//! While a handler awaits something, the record does not have its changes yet. The task goes on committing that record, so neither earlier
//! answers nor the messages of the outbox wait for the handler.

use std::{
    cell::RefCell,
    collections::{BTreeSet, VecDeque},
    pin::pin,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag::{CallError, ErrorKind};
use futures_util::{future::maybe_done, poll};
use tokio::{
    task::yield_now,
    time::{Instant, timeout},
};

use super::{
    confirmation, courier,
    job::{Call, Job},
    publishing::Reserved,
    state::{Host, Run},
    status::count,
};
use crate::{
    batches::Failure,
    effects::Wanted,
    outbox::{ChannelProgress, contents},
    record::Record,
    store::{Change, Write, Written},
    wire::{Reply, brief, unreadable},
};

/// After how many bytes of states a turn lets other tasks run. A guess: JSON takes about a millisecond for them.
const BYTES_AT_ONCE: usize = 128 << 10;

/// For how long one-way messages keep calls waiting, and those of one sender keep the others waiting. A guess.
pub(super) const POST_TIME: Duration = Duration::from_millis(100);

/// How often the outbox is looked at while a handler awaits something. It is less than the period of the [sweep](super::sweep).
const OUTBOX_PERIOD: Duration = Duration::from_millis(100);

/// Adds a job to the queue of a key, and starts its task if it has none.
pub(super) fn enqueue(host: &Rc<Host>, key: &str, job: Job) {
    let needs_task = host.keys.borrow_mut().push(key, job);
    if let Some(key) = needs_task {
        host.tasks.spawn(Activation::new(host.clone(), key).serve());
    }
}

pub(super) struct Activation {
    pub host: Rc<Host>,
    pub key: Arc<str>,
    /// The jobs of this turn that have not run.
    jobs: VecDeque<Job>,
    /// The jobs that have run, each with its answer.
    pub gate: Vec<(Job, Option<Reply>)>,
    /// The publications of the jobs at the gate.
    pub publications: Vec<Reserved>,
    pub record: Record,
    /// Whether `record` is the row that the host has, with the changes of the jobs at the gate.
    pub is_loaded: bool,
    pub is_changed: bool,
    /// Whether the state is among these changes.
    pub has_new_state: bool,
    /// Whether the store has confirmed the record in an operation that began in this turn.
    is_confirmed: bool,
    /// Whether the channels and the operators get the outbox after the next commit or check.
    pub should_deliver: bool,
    /// Whether the senders are then asked to confirm the watermarks.
    should_confirm: bool,
    refused: Option<RefusedToken>,
    /// Whether the last commit or check has failed for another reason than a conflict.
    has_failed: bool,
    /// How many of the first jobs get a commit of their own, to find the one whose row the store does not take.
    one_by_one: usize,
    /// When the first of the one-way messages began that have come together.
    pub post_began: Instant,
}

/// The token of a commit that the store has just refused. An entity without a row has none.
#[derive(PartialEq, Eq)]
struct RefusedToken(Option<i64>);

impl Activation {
    fn new(host: Rc<Host>, key: Arc<str>) -> Activation {
        Activation {
            host,
            key,
            jobs: Default::default(),
            gate: Default::default(),
            publications: Default::default(),
            record: Default::default(),
            is_loaded: false,
            is_changed: false,
            has_new_state: false,
            is_confirmed: false,
            should_deliver: false,
            should_confirm: false,
            refused: None,
            has_failed: false,
            one_by_one: 0,
            post_began: Instant::now(),
        }
    }

    pub(super) fn now(&self) -> i64 {
        self.host.setup.store.clock().now()
    }

    /// Whether the row may have what only tables of version 2 keep.
    pub(super) fn is_upgraded(&self) -> bool {
        self.record.is_upgraded() || self.host.setup.store.is_upgraded()
    }

    async fn serve(mut self) {
        loop {
            let arrived = self.host.keys.borrow_mut().jobs(&self.key).map(std::mem::take).unwrap_or_default();
            self.jobs.extend(arrived);
            self.jobs.retain(|job| !matches!(job, Job::Call(call) if call.caller.is_closed()));
            if self.jobs.is_empty() {
                let ledger = Some(self.record.ledger).filter(|ledger| self.is_loaded && ledger.has_entries());
                return self.host.keys.borrow_mut().rest(self.key.clone(), ledger);
            }
            if self.one_by_one == 0 {
                self.jobs.make_contiguous().sort_by_key(Job::is_message);
            }
            self.is_confirmed = false;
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
        let is_cached = cached.is_some();
        let ledger = if is_cached { ledger } else { None };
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
        if self.refused.take() != Some(RefusedToken(self.record.token)) {
            return true;
        }
        host.hinder(&self.key);
        // Nobody has written, so the row is locked. The senders pause, and try again.
        let why = format!("the row of the {} {:?} is locked in the store", self.host.setup.sender.kind, self.key);
        self.end_jobs(|call| {
            if call.may_have_run {
                call.give_back(&why)
            } else {
                call.answer(Reply::Failed(CallError::new(ErrorKind::Busy, &why)))
            }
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

    /// Runs the jobs, and lets their answers leave. Jobs that have yet to run, or to run again, are left in `jobs`.
    async fn turn(&mut self) {
        let mut bytes = 0;
        let mut messages_began = None;
        while let Some(mut job) = self.jobs.pop_front() {
            if job.is_message() && messages_began.get_or_insert_with(Instant::now).elapsed() >= POST_TIME {
                self.jobs.push_front(job);
                break;
            }
            let reply = match &mut job {
                Job::Sent(outcome, _) => {
                    self.note_sent(outcome);
                    None
                }
                Job::Confirmed(marks) => {
                    for (from, number) in marks.iter() {
                        self.is_changed |= self.record.watermarks.forget(from, *number);
                    }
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
            if self.one_by_one > 0 {
                self.one_by_one -= 1;
                break;
            }
            bytes += self.record.state.as_ref().map_or(0, |state| state.json.len());
            if bytes > BYTES_AT_ONCE {
                bytes = 0;
                yield_now().await;
            }
        }
        self.settle().await;
    }

    fn note_sent(&mut self, outcome: &ChannelProgress) {
        let now = self.now();
        self.is_changed |= self.record.outbox.apply(outcome, now);
        self.should_deliver = true;
    }

    /// Puts the messages whose time has come on their way, except the `held` ones. Returns whether a delayed one was among them.
    pub(super) fn wake_outbox(&mut self, now: i64, held: &BTreeSet<String>) -> bool {
        let has_woken = self.record.outbox.wake(now);
        let has_released = self.record.outbox.release(now, held, || self.host.number(now));
        self.is_changed |= has_woken || has_released;
        self.should_deliver |= has_woken || has_released;
        has_released
    }

    /// Waits for a handler, and meanwhile commits what does not depend on it.
    pub(super) async fn wait_for(&mut self, running: impl Future<Output = Run>, wanted: &RefCell<Wanted>) -> Run {
        let mut running = pin!(maybe_done(running));
        // the first poll ends most handlers
        let _ = poll!(&mut running);
        loop {
            if let Some(run) = running.as_mut().take_output() {
                return run;
            }
            // after a commit that fails, the handler runs again, and that must not go on for as long as the store is in trouble
            let has_messages = self.is_loaded && !self.has_failed && self.record.outbox.letters().next().is_some();
            if has_messages {
                self.serve_outbox(wanted);
            }
            if !self.gate.is_empty() || has_messages && self.is_changed {
                let mut settling = pin!(self.settle());
                tokio::select! {
                    biased;
                    () = &mut settling => {}
                    () = &mut running => settling.await,
                }
            }
            if has_messages { drop(timeout(OUTBOX_PERIOD, &mut running).await) } else { running.as_mut().await }
        }
    }

    /// Does for the outbox what the jobs behind a running handler would do. A message that the handler has cancelled stays in the row.
    fn serve_outbox(&mut self, wanted: &RefCell<Wanted>) {
        let host = self.host.clone();
        let mut sent = Vec::new();
        for queue in [&mut self.jobs].into_iter().chain(host.keys.borrow_mut().jobs(&self.key)) {
            while let Some(at) = queue.iter().position(|job| matches!(job, Job::Sent(..))) {
                sent.extend(queue.remove(at));
            }
        }
        for job in sent {
            if let Job::Sent(outcome, _) = &job {
                self.note_sent(outcome);
            }
            self.gate.push((job, None));
        }
        let now = self.now();
        let mut wanted = wanted.borrow_mut();
        wanted.released = wanted.released.max(now);
        self.wake_outbox(now, &wanted.cancelled);
    }

    /// Opens the gate if the store confirms the record. Otherwise drops the record.
    async fn settle(&mut self) {
        let outcome = self.confirm().await;
        self.has_failed = !matches!(outcome, Ok(Written::Yes | Written::No));
        if let Ok(Written::Yes) = outcome {
            self.should_confirm |= self.is_changed;
            self.is_changed = false;
            self.is_confirmed = true;
            return self.open_gate();
        }
        self.host.keys.borrow_mut().doubt(&self.key);
        let was_changed = self.is_changed;
        let waiting = std::mem::take(&mut self.gate);
        self.is_loaded = false;
        self.is_changed = false;
        let unpublished = std::mem::take(&mut self.publications).len();
        let later = std::mem::replace(&mut self.jobs, waiting.into_iter().map(|(job, _)| job).collect());
        match outcome {
            Ok(Written::Refused(_)) if self.jobs.len() > 1 => self.one_by_one = self.jobs.len(),
            Ok(Written::Refused(why)) => {
                let kind = &self.host.setup.sender.kind;
                let key = &self.key;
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
                self.refused = Some(RefusedToken(self.record.token));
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
        let now = self.now();
        let is_upgraded = self.is_upgraded();
        let host = &self.host;
        let key = self.key.clone();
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

    /// Tells subscribers and watchers of the record that has just been committed. It waits for none of them.
    fn announce_commit(&mut self) {
        for publication in self.publications.drain(..) {
            self.host.publishing.push(publication);
        }
        if std::mem::take(&mut self.has_new_state) {
            self.host.watchers.note_change(&self.key, &self.host.setup.sender);
        }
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
        if std::mem::take(&mut self.should_deliver) {
            let setup = &self.host.setup;
            setup.status.stuck().note(&setup.sender.kind, &self.key, &self.record.outbox, self.now());
            if is_served {
                self.deliver();
            }
        }
        if std::mem::take(&mut self.should_confirm) && is_served && !self.record.watermarks.is_empty() {
            self.confirm_watermarks();
        }
    }

    /// Sends the one-way messages of the record, which has to be a committed one.
    fn deliver(&self) {
        let outbox = &self.record.outbox;
        for channel in
            self.host.channels.fill(&self.key, outbox, self.host.setup.quota.is_jammed(contents(outbox.letters())))
        {
            let host = self.host.clone();
            let key = self.key.clone();
            self.host.tasks.spawn(async move { courier::carry(&host, channel, |job| enqueue(&host, &key, job)).await });
        }
    }

    fn confirm_watermarks(&self) {
        if !self.host.confirming.borrow_mut().insert(self.key.clone()) {
            return;
        }
        let host = self.host.clone();
        let key = self.key.clone();
        let marks = self.record.watermarks.list();
        self.host.tasks.spawn(async move {
            let confirmed = confirmation::confirmed(&host.setup, &key, marks).await;
            enqueue(&host, &key, Job::Confirmed(confirmed));
        });
    }
}
