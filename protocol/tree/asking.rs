//! [`Asking`]: the requests to one relay, until there is a verdict on its part.

use std::time::Duration;

use super::wire::{Answer, Gathered};
use crate::call::{CallError, ErrorKind, Performed};

/// The shortest pause between two questions. A guess.
const SHORTEST_PAUSE: Duration = Duration::from_millis(20);

/// What a request carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// The task, and the hash of the part.
    Hashed,
    /// The task, and the members of the part.
    Listed,
    /// Only the question whether the relay is working.
    Question,
}

/// How the requests to a relay have ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// It has answered for its part.
    Done(Gathered),
    /// It cannot relay, as a reference node.
    Unable,
    /// It has said nothing for a sixth of the time, and others depend on it.
    Silent,
    /// The request has failed.
    Failed(CallError),
    /// The time is over.
    Late,
}

/// What to do next.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Make a request with this number, and keep waiting for the earlier ones.
    Send(u32, Form),
    /// Wait for an answer, or until the next question is [due](Asking::due).
    Wait,
    /// Drop all requests.
    End(Verdict),
}

/// The requests to one relay. All times count from the first, and are shares of the time that there is.
#[derive(Debug)]
pub struct Asking {
    time: Duration,
    has_others: bool,
    form: Form,
    sent: u32,
    /// The number of the latest request that has carried the task, or has found the relay working. Earlier ones tell nothing new.
    latest: u32,
    /// How many requests with the task the relay may have taken. A refusal of one says nothing of the others.
    unrefused: u32,
    was_working: bool,
    silent_since: Option<Duration>,
    due: Duration,
}

impl Asking {
    /// Begins to ask the relay of a part whose size is `members`. Returns the first step.
    pub fn begin(members: usize, time: Duration) -> (Asking, Step) {
        let mut asking = Asking {
            time,
            has_others: members > 1,
            form: Form::Hashed,
            sent: 0,
            latest: 0,
            unrefused: 0,
            was_working: false,
            silent_since: Some(Duration::ZERO),
            due: (time / 16).max(SHORTEST_PAUSE),
        };
        let step = if time.is_zero() { Step::End(Verdict::Late) } else { asking.send(Form::Hashed) };
        (asking, step)
    }

    /// Returns when to call [`tick`](Asking::tick).
    pub fn due(&self) -> Duration {
        self.due.min(self.time)
    }

    fn pause(&self) -> Duration {
        (self.time / 32).max(SHORTEST_PAUSE)
    }

    fn send(&mut self, form: Form) -> Step {
        self.sent += 1;
        if form != Form::Question {
            self.form = form;
            self.latest = self.sent;
            self.unrefused += 1;
        }
        Step::Send(self.sent, form)
    }

    /// Acts at the time that was due.
    pub fn tick(&mut self, now: Duration) -> Step {
        let silence = now.saturating_sub(*self.silent_since.get_or_insert(now));
        if self.due >= self.time || now >= self.time {
            return Step::End(Verdict::Late);
        }
        if self.has_others && silence >= (self.time / 6).max(3 * SHORTEST_PAUSE) {
            return Step::End(Verdict::Silent);
        }
        self.due = now + self.pause();
        self.send(Form::Question)
    }

    /// Takes the outcome of a request.
    pub fn answered(&mut self, now: Duration, (number, form): (u32, Form), answer: Result<Answer, CallError>) -> Step {
        let ended = |why: &dyn std::fmt::Display| {
            let why = format!("the member has ended, and may have performed the call: {why}");
            Step::End(Verdict::Failed(CallError::new(ErrorKind::Interrupted, why)))
        };
        if answer.is_ok() {
            self.silent_since = None;
        }
        let is_refused = match &answer {
            Ok(answer) => matches!(answer, Answer::Differs),
            Err(why) => why.performed() == Performed::No,
        };
        if is_refused && form != Form::Question {
            self.unrefused = self.unrefused.saturating_sub(1);
        }
        match answer {
            Ok(Answer::Done(gathered)) => Step::End(Verdict::Done(gathered)),
            Ok(_) if number < self.latest => Step::Wait,
            Ok(Answer::Working) => {
                self.was_working = true;
                self.latest = number;
                // a relay answers after seven eighths of the time at the latest, and that answer may get lost
                self.due = (now + self.time / 8).min(self.time * 7 / 8).max(now + self.pause());
                Step::Wait
            }
            Ok(Answer::Lacks) if self.was_working => ended(&"another process has its address"),
            Ok(Answer::Lacks) => self.send(self.form),
            Ok(Answer::Differs) if form == Form::Hashed => self.send(Form::Listed),
            Ok(Answer::Differs) => Step::Wait,
            Err(why) if why.lacks_method() && !self.was_working => Step::End(Verdict::Unable),
            // a member refuses to relay some calls of a reader that it answers directly
            Err(why) if why.kind == ErrorKind::Forbidden && !self.has_others && !self.was_working => {
                Step::End(Verdict::Unable)
            }
            Err(why) if why.kind == ErrorKind::DeadlineExceeded => Step::Wait,
            Err(why) if number > 1 && why.is_refusal() => ended(&why),
            Err(_) if form == Form::Question || (is_refused && self.unrefused > 0) => Step::Wait,
            Err(why) => Step::End(Verdict::Failed(why)),
        }
    }
}
