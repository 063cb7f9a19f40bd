//! Hands the messages whose turn has come to their service, and follows each to its end.

use std::{
    future::poll_fn,
    ops::Range,
    pin::pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Reply},
    value::Value,
};
use futures_util::{
    StreamExt as _,
    future::{pending, select},
    stream::FuturesUnordered,
};
use tokio::time::Instant;

use super::{Absence, Accepted, Inbox, InboxItem};
use crate::{
    cluster::providers::is_unnamed,
    delivery::Pace,
    persistence::backlog::{BacklogEntry, RunningMessage},
    request::{
        Request, Source,
        letters::{EndedMessages, Letters, Outcomes},
        value,
    },
    runtime::task::spawn,
    telemetry::{meters::Meter, reports::is_missing},
    wiring::node_wiring::Ingress as _,
};

/// How long a message is tried again while its service is full. An offered actor that runs never is.
const RETRY_TIME: Duration = Duration::from_mins(1);

/// The pause before a message is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The longest such pause if each attempt is stored first. A crash during an attempt turns the rumor into a gap. A guess.
const MAX_STORED_PAUSE: Duration = Duration::from_secs(1);

/// Messages that have gone into the pipeline together.
struct Started {
    message: Rc<Accepted>,
    began: Instant,
    outcomes: Outcomes,
    /// Set if the inbox counts them.
    meter: Option<Arc<Meter>>,
    /// One for each that has not ended, on a node with a folder for its state.
    running: Vec<RunningMessage>,
}

impl Started {
    /// Returns those that have ended since the last call, and whether that is all.
    fn poll(&mut self, task: &mut Context<'_>) -> (EndedMessages, bool) {
        let mut ended = EndedMessages::default();
        let is_over = (self.outcomes.poll)(task, &mut ended).is_ready();
        if let Some(meter) = &self.meter {
            meter.count_many(ended.succeeded + ended.others.len(), self.began.elapsed(), ended.others.len());
        }
        (ended, is_over)
    }
}

/// How the refused messages of a batch are tried again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Retries {
    /// Each once the one before it has ended.
    InTurn,
    /// Together. Only their equal pauses keep them in order.
    SideBySide,
}

/// The first attempt at a message, which has ended.
pub(super) struct FirstAttempt {
    pub began: Instant,
    pub reply: Reply,
}

impl Inbox {
    /// Puts the messages into the pipeline, and leaves those that take a while to a task.
    pub(super) async fn hand_over(self: &Rc<Inbox>, mut queued: InboxItem, pace: &mut Pace, absence: &Absence) {
        let message = queued.message.clone();
        if let Some(program) = self.program_of(&message) {
            spawn(self.clone().hand_to_program(queued, program));
            return;
        }
        // the messages that do not end at once
        let mut unfinished = None::<FuturesUnordered<_>>;
        let mut alike = queued.first_not_begun()..queued.first_not_begun();
        let mut last = value(Value::Null);
        // A rumor in the backlog needs room at its service first, so it cannot be left to the queue of its actor's thread.
        let may_join_queue = queued.backlog_entry.is_none();
        while alike.start < message.count() {
            if alike.is_empty() {
                alike = message.alike(alike.start);
            }
            let first = alike.start;
            let mut count = alike.len().min(pace.at_once);
            let mut running = Vec::new();
            if let Some(backlog_entry) = queued.backlog_entry.clone() {
                match begin_when_room(&backlog_entry, count, &mut unfinished).await {
                    Ok(begun) => {
                        count = begun.len();
                        running = begun;
                    }
                    Err(why) => {
                        self.fail_from(&message, first, &why);
                        queued.report_outcome(Err(why));
                        break;
                    }
                }
            }
            let mut worked = self.handing_over.lock().await;
            let crossing = if may_join_queue { Some(alike.clone()) } else { None };
            let mut started = Started { running, ..self.start(&message, first..first + count, crossing) };
            let took = pace.let_actor_run(count, started.began, &mut worked).await;
            drop(worked);
            if message.letters.is_some() {
                let Call { gid, service, .. } = &message.call;
                let method = message.method(first);
                let reports = &self.pipeline.caller.wiring().reports;
                reports.ran_without_pause(&format_args!("{gid}.{service}.{method}"), took);
            }
            alike.start += count;
            if let Some(crossing) = started.outcomes.crossing.take() {
                alike.start = crossing.await;
            }
            if started.meter.is_some() {
                self.pipeline.state.meters.count_served(alike.start - first);
            }
            let (ended, is_over) = started.poll(&mut Context::from_waker(Waker::noop()));
            let mut note_taken = |is_taken: bool| {
                if is_taken && queued.outcome.is_some() && message.letters.is_some() && message.rumor_of.is_some() {
                    queued.report_outcome(value(Value::Null));
                }
            };
            note_taken(ended.succeeded > 0 || !is_over);
            // one after the other, which keeps the order of those that were refused
            for concluding in self.conclude(&mut started, ended, Retries::InTurn, absence) {
                last = Box::pin(concluding).await;
                note_taken(last.as_ref().err().is_none_or(|why| why.performed() != Performed::No));
            }
            if !is_over {
                unfinished.get_or_insert_default().push(self.clone().await_rest(started, absence.clone()));
            }
        }
        let unfinished = unfinished.filter(|unfinished| !unfinished.is_empty());
        if unfinished.is_none() {
            // the permits are free when the sender goes on
            queued.release();
        }
        if unfinished.is_none() || message.letters.is_some() {
            queued.report_outcome(last);
        }
        if let Some(mut unfinished) = unfinished {
            spawn(async move {
                let mut last = value(Value::Null);
                while let Some(reply) = unfinished.next().await {
                    last = reply;
                }
                queued.release();
                queued.report_outcome(last);
            });
        }
    }

    /// Ends the messages that have succeeded. Returns a future for each other one, which tries it again if that may help, and ends it.
    fn conclude(
        self: &Rc<Inbox>,
        started: &mut Started,
        EndedMessages { succeeded, others }: EndedMessages,
        retries: Retries,
        absence: &Absence,
    ) -> Vec<impl Future<Output = Reply> + use<>> {
        if succeeded > 0 {
            absence.set(None);
            self.end(&started.message, succeeded, None);
            started.running.truncate(started.running.len().saturating_sub(succeeded));
        }
        let conclude = |(index, reply): (usize, Reply)| {
            let inbox = self.clone();
            let message = started.message.clone();
            let absence = absence.clone();
            let first = FirstAttempt { began: started.began, reply };
            let running = started.running.pop();
            note_if_refused(running.as_ref(), index, &first.reply);
            async move {
                let reply = inbox.retry_and_end(&message, index, first, retries, &absence, running.as_ref()).await;
                drop(running);
                reply
            }
        };
        others.into_iter().map(conclude).collect()
    }

    /// Waits for the messages that take a while, and returns the last reply.
    async fn await_rest(self: Rc<Inbox>, mut started: Started, absence: Absence) -> Reply {
        let mut concluding = FuturesUnordered::new();
        let mut last = value(Value::Null);
        let poll = |task: &mut Context<'_>| {
            let (ended, is_over) = started.poll(task);
            concluding.extend(self.conclude(&mut started, ended, Retries::SideBySide, &absence));
            while let Poll::Ready(Some(reply)) = concluding.poll_next_unpin(task) {
                last = reply;
            }
            if is_over && concluding.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        };
        poll_fn(poll).await;
        last
    }

    /// Puts a call into the pipeline, or the letters with these indices, which have one method.
    fn start(&self, message: &Rc<Accepted>, indices: Range<usize>, crossing: Option<Range<usize>>) -> Started {
        let mut call = self.call_without_arguments(message);
        let clock = self.pipeline.state.clock;
        let began = Instant::now();
        call.method = message.method(indices.start).clone();
        call.arguments = message.call.arguments.clone();
        call.context = message.call.context.clone();
        let (outcomes, meter) = match &message.letters {
            Some(all) => {
                let letters = Letters { call: &call, all, indices, crossing, clock };
                self.pipeline.run_letters(letters, message.may_ship_code)
            }
            None => {
                let response = self.pipeline.clone().run(Source::Inbox, Request::one_way(call, clock));
                (Outcomes::of(&message.call, vec![(0, response)]), None)
            }
        };
        Started { message: message.clone(), began, outcomes, meter, running: Vec::new() }
    }

    /// Puts one message into the pipeline, and waits for its end. A drain waits for that, even if the message is marked as unrouted.
    pub(super) async fn attempt(&self, message: &Rc<Accepted>, index: usize) -> Reply {
        let _work = self.pipeline.caller.wiring().stage.residents.work.begin();
        let mut started = self.start(message, index..index + 1, None);
        let ended = |task: &mut Context<'_>| match started.poll(task) {
            (mut ended, true) => Poll::Ready(ended.others.pop()),
            _ => Poll::Pending,
        };
        match poll_fn(ended).await {
            Some((_, reply)) => reply,
            None => value(Value::Null),
        }
    }

    /// Tries a message again if that may help, and ends it.
    pub(super) async fn retry_and_end(
        &self,
        message: &Rc<Accepted>,
        index: usize,
        first: FirstAttempt,
        retries: Retries,
        absence: &Absence,
        running: Option<&RunningMessage>,
    ) -> Reply {
        let reply = self.retry(message, index, first, retries, absence, running).await;
        match &reply {
            Err(why) if self.is_absent(message, why) => self.end_absent(message, index, why),
            reply => self.end(message, 1, reply.as_ref().err().map(|why| (index, why))),
        }
        reply
    }

    /// Tries a message again for as long as its service is full, or its actor or program may come back.
    /// A node that stops leaves it to its next process instead.
    async fn retry(
        &self,
        message: &Rc<Accepted>,
        index: usize,
        FirstAttempt { began: tried, mut reply }: FirstAttempt,
        retries: Retries,
        absence: &Absence,
        running: Option<&RunningMessage>,
    ) -> Reply {
        let clock = self.pipeline.state.clock;
        let began = self.pipeline.state.now();
        let mut pause = RETRY_PAUSE;
        // The refusal is out of date if an earlier message of the same batch has waited for the actor since.
        let mut is_outdated = clock.since(tried) >= RETRY_PAUSE;
        loop {
            let refused = note_if_refused(running, index, &reply);
            if let Some(running) = refused {
                running.leave_if_stopping()?;
            }
            let should_retry = match &reply {
                Err(why) if why.is_refused_as(&ErrorKind::Busy) => self.running_time_since(began) < RETRY_TIME,
                // no other actor ever gets such a name
                Err(_) if is_unnamed(&message.call.service) => false,
                Err(why) if self.is_absent(message, why) => {
                    let since = absence.get().unwrap_or_else(|| self.pipeline.state.now());
                    absence.set(Some(since));
                    self.awaits_return(message, since)
                }
                Err(why) if why.performed() == Performed::No => is_outdated && is_missing(why) && !self.has_ended(),
                Ok(_) | Err(_) => {
                    absence.set(None);
                    false
                }
            };
            if should_retry && absence.get().is_some() && message.rumor_of.is_some() && !message.is_unrouted.get() {
                self.mark_all_unrouted(self.messages_of(&message.line()));
            }
            // the messages of a batch would otherwise pause one after the other, although their actor is back
            let has_paused_already = is_outdated && retries == Retries::InTurn;
            if should_retry && !has_paused_already {
                self.pause(message, pause, absence, refused).await?;
                pause = if refused.is_some() { MAX_STORED_PAUSE.min(2 * pause) } else { pause };
            }
            if let Some(running) = refused {
                running.resume(index).await?;
            }
            let (Err(why), true) = (&reply, should_retry) else { return reply };
            debug_assert_eq!(why.performed(), Performed::No, "a message that may have run is not tried again");
            is_outdated = false;
            reply = self.attempt(message, index).await;
        }
    }

    /// Waits before the next attempt at a message. That is for `longest` if only an attempt shows whether its service is back.
    async fn pause(
        &self,
        message: &Accepted,
        longest: Duration,
        absence: &Absence,
        refused: Option<&RunningMessage>,
    ) -> Result<(), CallError> {
        let is_program = self.program_of(message).is_some();
        if let Some(running) = refused.filter(|_| absence.get().is_some()) {
            running.wait_safely();
        }
        let end = self.pipeline.state.now() + if is_program { longest } else { RETRY_PAUSE };
        loop {
            self.wait(RETRY_PAUSE, pending::<()>()).await;
            if let Some(running) = refused {
                running.leave_if_stopping()?;
            }
            let is_awaited = absence.get().is_some_and(|since| self.awaits_return(message, since));
            if self.pipeline.state.now() >= end && !(is_awaited && self.is_gone(message) && !self.has_ended()) {
                return Ok(());
            }
        }
    }

    /// Returns whether a message was refused because its actor is gone, or its program is not running.
    fn is_absent(&self, message: &Accepted, why: &CallError) -> bool {
        let is_of_program = || self.program_of(message).is_some() && !self.is_for_others(message);
        is_missing(why)
            && !self.has_ended()
            && !is_unnamed(&message.call.service)
            && (self.is_gone(message) || (why.kind == ErrorKind::NoOffer && is_of_program()))
    }
}

/// Begins up to `count` messages of a rumor once their service has room. Meanwhile it polls the `unfinished` ones, whose end makes room.
async fn begin_when_room<F: Future>(
    backlog_entry: &Rc<BacklogEntry>,
    count: usize,
    unfinished: &mut Option<FuturesUnordered<F>>,
) -> Result<Vec<RunningMessage>, CallError> {
    let finish_earlier = async {
        if let Some(unfinished) = unfinished {
            while unfinished.next().await.is_some() {}
        }
        pending().await
    };
    let (begun, _) = select(pin!(backlog_entry.begin(count)), pin!(finish_earlier)).await.factor_first();
    begun
}

/// Tells the backlog if its service has refused a message with this index for a reason that can pass. Returns the message in that case.
fn note_if_refused<'a>(running: Option<&'a RunningMessage>, index: usize, reply: &Reply) -> Option<&'a RunningMessage> {
    running.filter(|_| reply.as_ref().is_err_and(may_be_taken_later)).inspect(|running| running.note_refusal(index))
}

/// Returns whether a message has not run, for a reason that can be over in the node's next process.
fn may_be_taken_later(why: &CallError) -> bool {
    is_missing(why) || [ErrorKind::Busy, ErrorKind::Stopping].iter().any(|kind| why.is_refused_as(kind))
}
