//! The life of one node: when it is ready, and when it may go.
//!
//! ```text
//! starting -> catching up -> ready -> draining -> ended
//!    ^                         |
//!    '--------- left <---------'
//! ```
//!
//! Each *part* of a node that holds state answers two questions: has it caught up, and has it handed over? [`Lifecycle`] asks by starting a
//! [`Task`], and the part answers by ending it. The clock only limits a departure. What has not ended by then is reported as
//! [kept](Lifecycle::kept), and never counts as done.
//!
//! | phase | tasks |
//! |---|---|
//! | starting | the node joins, and so learns who holds what came before it |
//! | catching up | each part obtains that |
//! | draining | the node first serves on for its [delay](Lifecycle::with_delay), if it has one. It then announces its end until every member has acknowledged, refuses further calls, and finishes those under way. Each part hands over beside that, and again after the last call. |
//! | left | each part hands over once; so it does at a stop without a drain |
//!
//! The models are Pekko's `CoordinatedShutdown` and the lifecycle of a silo in Orleans.
//!
//! # What is not here
//! An order among the parts. A part that needs another one waits for it within its own task.

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, time::Duration};

use serde::{Deserialize, Serialize};

use crate::value::Text;

/// How long a drain takes at most by default, unless it makes [progress](Input::Progress). With the farewell, the process then ends
/// within the ten seconds after which container runtimes kill it.
pub const DRAIN_TIME: Duration = Duration::from_millis(8_500);

/// How long a drain that makes progress takes at most by default.
pub const LONGEST_DRAIN: Duration = Duration::from_mins(5);

/// How much of a drain is left after progress, at the least. A guess: several times what a state needs to reach its next host.
const TIME_AFTER_PROGRESS: Duration = Duration::from_secs(6);

/// The part of a drain for members that do not acknowledge the announcement. A call that arrives at its end still has its default deadline.
const ANNOUNCING: Duration = Duration::from_millis(2_500);

/// The last part of a drain, in which the node refuses its program's sends, so that it can deliver those that it has taken.
#[doc(hidden)]
pub const DELIVERY_TIME: Duration = Duration::from_millis(1_500);

/// The last part of a drain, in which it waits for no calls, so that the parts can hand over what these have written.
const HANDING_OVER: Duration = Duration::from_secs(1);

/// How long the parts may take to hand over when the node leaves. With the farewell, this fits into the default deadline of a call.
pub const LEAVE_TIME: Duration = Duration::from_secs(3);

/// How long the parts may take to hand over when the node stops without a drain.
pub const STOP_TIME: Duration = Duration::from_secs(1);

/// How long a node that has handed over waits until the first peers have its farewell.
pub const FAREWELL_TIME: Duration = Duration::from_millis(500);

/// Where a node is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Phase {
    /// It does not know the members of its groups yet.
    Starting,
    /// It obtains what the members hold.
    #[serde(rename = "catching up")]
    CatchingUp,
    /// It can be sent calls.
    Ready,
    /// It was told to drain or to stop.
    Draining,
    /// It has left the cluster, and still runs.
    Left,
    /// Its actors are gone.
    Ended,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Starting => "starting",
            Phase::CatchingUp => "catching up",
            Phase::Ready => "ready",
            Phase::Draining => "draining",
            Phase::Left => "left",
            Phase::Ended => "ended",
        })
    }
}

/// Work for which the node waits. Its end is [`Input::Done`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Task {
    /// Learns the members that hold what came before this node, or that there are none.
    Join,
    /// The part of this name catches up.
    CatchUp(Text),
    /// Tells the members that this node drains, until each has acknowledged.
    Announce,
    /// Refuses further calls, and finishes those under way.
    FinishCalls,
    /// The part of this name hands over while the node still takes calls.
    HandOver(Text),
    /// The part of this name hands over for the last time.
    HandOverLast(Text),
    /// Lets load balancers notice that the node is not ready. Only the clock ends it.
    Delay,
}

impl Task {
    /// The name under which the task is reported.
    fn name(&self) -> &str {
        match self {
            Task::Join => "membership",
            Task::Delay => "delay",
            Task::Announce => "announcement",
            Task::FinishCalls => "calls",
            Task::CatchUp(part) | Task::HandOver(part) | Task::HandOverLast(part) => part,
        }
    }
}

/// What a node that drains asks each member to acknowledge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Acknowledgement {
    /// The member routes nothing further to the node, and its earlier one-way messages have arrived.
    Announced,
    /// The calls that the member has routed to the node have their answers.
    Answered,
}

/// What happens to a node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input {
    /// The node starts, or takes part again after it has left.
    Start,
    /// The node has a further part, whose name is new.
    Add(Text),
    /// A task says what it waits for.
    WaitsFor(Task, String),
    /// A task has ended. A text says what it could not do.
    Done(Task, Option<String>),
    /// An operator declares the node ready, because what it waits for is gone.
    Override,
    /// The node is to leave the cluster.
    Leave,
    /// The node is to drain.
    Drain,
    /// A part has come closer to handing over what would otherwise be lost.
    Progress,
    /// A part has made progress with a backlog, the rest of which its senders may still deliver.
    Backlog,
    /// The node is to stop without waiting for calls.
    Stop,
    /// The time of an [`Output::Wake`] may have come.
    Timer,
    /// The node's actors end.
    End,
}

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Starts a task.
    Run(Task),
    /// Drops a task.
    Cancel(Task),
    /// Gives [`Input::Timer`] at this time. It replaces any earlier request.
    Wake(Duration),
    /// The node has handed over all but what it has [kept](Lifecycle::kept). It says farewell next.
    Departed,
}

/// A drain, a stop or a leave that is under way.
#[derive(Clone, Debug)]
struct Shutdown {
    /// When its work begins, which is after the delay.
    began: Duration,
    /// When it stops waiting for the members to acknowledge its announcement.
    announced_by: Duration,
    ends: Duration,
}

/// The phase of a node, and the tasks for which it waits.
#[derive(Clone, Debug)]
pub struct Lifecycle {
    phase: Phase,
    parts: Vec<Text>,
    /// Each with what it waits for, which is empty until it says so.
    running: BTreeMap<Task, String>,
    departure: Option<Shutdown>,
    kept: BTreeMap<String, String>,
    overrides: u64,
    knows_members: bool,
    is_outside: bool,
    /// When the time of a drain or a stop began.
    told: Option<Duration>,
    delay: Duration,
    drain_time: Duration,
    /// Progress raises `drain_time` up to this.
    longest_drain: Duration,
    is_stopped: bool,
}

impl Lifecycle {
    /// Returns the lifecycle of a node with these parts, which then needs [`Input::Start`].
    pub fn new(parts: Vec<Text>) -> Lifecycle {
        Lifecycle {
            phase: Phase::Starting,
            parts,
            running: Default::default(),
            departure: None,
            kept: Default::default(),
            overrides: 0,
            knows_members: false,
            is_outside: false,
            told: None,
            delay: Duration::ZERO,
            drain_time: DRAIN_TIME,
            longest_drain: LONGEST_DRAIN,
            is_stopped: false,
        }
    }

    /// Makes a node that may have been ready serve on for this long after it is told to drain. [`DRAIN_TIME`] begins afterwards.
    #[must_use]
    pub fn with_delay(self, delay: Duration) -> Lifecycle {
        Lifecycle { delay, ..self }
    }

    /// Gives a drain another time than [`DRAIN_TIME`]. The difference is that of calls and handlers.
    #[must_use]
    pub fn with_drain_time(self, time: Duration) -> Lifecycle {
        Lifecycle { drain_time: time, ..self }
    }

    /// Gives a drain that makes progress another limit than [`LONGEST_DRAIN`].
    #[must_use]
    pub fn with_longest_drain(self, time: Duration) -> Lifecycle {
        Lifecycle { longest_drain: time, ..self }
    }

    /// Returns whether the node drains and its delay has passed, or it stops, or has ended.
    pub fn has_begun_to_end(&self) -> bool {
        matches!(self.phase, Phase::Draining | Phase::Ended) && !self.running.contains_key(&Task::Delay)
    }

    /// Returns whether the node has the time of a drain to hand over, and not that of a stop or a leave.
    pub fn is_drain(&self) -> bool {
        self.phase == Phase::Draining && !self.is_stopped
    }

    /// Returns the phase.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns whether the node has a part of this name.
    pub fn has_part(&self, name: &str) -> bool {
        self.parts.iter().any(|part| **part == *name)
    }

    /// Returns how often an operator has declared the node ready. That also ends the waits in groups that it has entered since its start.
    pub fn overrides(&self) -> u64 {
        self.overrides
    }

    /// Returns whether the node has finished handing over, after it was told to leave, to drain or to stop.
    pub fn has_departed(&self) -> bool {
        matches!(self.phase, Phase::Draining | Phase::Left | Phase::Ended) && self.departure.is_none()
    }

    /// Returns whether the node has learned who the members are. One that goes while it is starting never has.
    pub fn knows_members(&self) -> bool {
        self.knows_members
    }

    /// Returns whether the node has left and has handed over. It stays outside of its groups if it drains afterwards.
    pub fn is_outside(&self) -> bool {
        self.is_outside
    }

    /// Returns whether a part may do its work: from when the node knows the members until the part hands over for the last time.
    pub fn is_active(&self, part: &str) -> bool {
        let hands_over = || self.running.contains_key(&Task::HandOver(part.into()));
        self.knows_members
            && match self.phase {
                Phase::CatchingUp | Phase::Ready => true,
                Phase::Draining => !self.is_outside && (self.is_serving() || hands_over()),
                Phase::Starting | Phase::Left | Phase::Ended => false,
            }
    }

    /// Returns how much of the time of a drain is left for work that outlasts the farewell.
    pub fn time_left(&self, now: Duration) -> Duration {
        (self.told.unwrap_or(now) + self.drain_time).saturating_sub(now)
    }

    /// Iterates over the names of the parts that keep the node in its phase, each with what it waits for.
    pub fn waits_for(&self) -> impl Iterator<Item = (&str, &str)> {
        self.running.iter().map(|(task, text)| (task.name(), if text.is_empty() { "its work" } else { text.as_str() }))
    }

    /// Returns what the last departure could not hand over, by part.
    pub fn kept(&self) -> &BTreeMap<String, String> {
        &self.kept
    }

    /// Takes an input at `now`, the time since the node started.
    pub fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        use Phase::{CatchingUp, Draining, Ended, Left, Ready, Starting};
        let mut out = Vec::new();
        self.is_stopped |= matches!(input, Input::Stop);
        match (self.phase, input) {
            (Ended, _) => {}
            (_, Input::End) => self.enter(Ended, &mut out),
            (Starting | Left, Input::Start) => {
                self.enter(Starting, &mut out);
                self.knows_members = false;
                self.is_outside = false;
                self.run(Task::Join, &mut out);
            }
            (phase, Input::Add(part)) => {
                self.parts.push(part.clone());
                if matches!(phase, CatchingUp | Ready) {
                    self.phase = CatchingUp;
                    self.run(Task::CatchUp(part), &mut out);
                }
            }
            (_, Input::WaitsFor(task, text)) => {
                if let Some(said) = self.running.get_mut(&task) {
                    *said = text;
                }
            }
            (_, Input::Done(task, failure)) => self.done(task, failure, &mut out),
            (Starting | CatchingUp | Ready, Input::Override) => {
                self.enter(Ready, &mut out);
                self.knows_members = true;
                self.overrides += 1;
            }
            (Starting | CatchingUp | Ready, Input::Leave) => {
                self.depart(Left, now, LEAVE_TIME, &mut out);
                self.run_parts(Task::HandOverLast, &mut out);
            }
            (CatchingUp | Ready, Input::Drain) if !self.delay.is_zero() => {
                self.depart(Draining, now + self.delay, self.drain_time, &mut out);
                self.run(Task::Delay, &mut out);
            }
            (Starting | CatchingUp | Ready | Left, Input::Drain) => {
                self.depart(Draining, now, self.drain_time, &mut out);
                self.begin_drain(&mut out);
            }
            (phase, Input::Stop) if phase != Draining || self.is_serving() => {
                self.depart(Draining, now, STOP_TIME, &mut out);
                self.run_parts(Task::HandOverLast, &mut out);
            }
            (Draining, Input::Stop) => {
                if let Some(departure) = &mut self.departure {
                    departure.ends = departure.ends.min(now + STOP_TIME);
                }
            }
            (_, Input::Progress) if self.is_drain() => self.extend_drain(now),
            (_, Input::Backlog) if self.is_drain() => self.extend_announcement(now),
            (_, Input::Timer) => self.expire(now, &mut out),
            (_, Input::Start | Input::Override | Input::Leave | Input::Drain | Input::Stop) => {}
            (_, Input::Progress | Input::Backlog) => {}
        }
        if self.running.is_empty() {
            crate::release_if_empty(&mut self.running);
            self.phase = if self.phase == CatchingUp { Ready } else { self.phase };
            self.is_outside |= self.phase == Left;
            out.extend(self.departure.take().map(|_| Output::Departed));
        }
        out.extend(self.due().map(Output::Wake));
        out
    }

    /// Changes the phase, and drops the tasks of the last one.
    fn enter(&mut self, phase: Phase, out: &mut Vec<Output>) {
        self.phase = phase;
        self.departure = None;
        out.extend(std::mem::take(&mut self.running).into_keys().map(Output::Cancel));
    }

    fn begin_drain(&mut self, out: &mut Vec<Output>) {
        self.run(if self.is_outside { Task::FinishCalls } else { Task::Announce }, out);
        self.run_parts(Task::HandOver, out);
    }

    fn extend_drain(&mut self, now: Duration) {
        let Some(departure) = &mut self.departure else { return };
        let needed = (now + TIME_AFTER_PROGRESS).saturating_sub(departure.began).min(self.longest_drain);
        if needed > self.drain_time {
            self.drain_time = needed;
            departure.ends = departure.began + needed;
        }
    }

    /// Gives the members more time to deliver a backlog. At least half of the longest drain remains for the steps that follow.
    fn extend_announcement(&mut self, now: Duration) {
        let mut busy_until = now;
        if let Some(departure) = &mut self.departure
            && self.running.contains_key(&Task::Announce)
        {
            let longest = (self.longest_drain / 2).min(self.longest_drain.saturating_sub(TIME_AFTER_PROGRESS));
            let wanted = (now + ANNOUNCING).min(departure.began + longest);
            departure.announced_by = departure.announced_by.max(wanted);
            busy_until = departure.announced_by;
        }
        self.extend_drain(busy_until);
    }

    fn depart(&mut self, phase: Phase, now: Duration, time: Duration, out: &mut Vec<Output>) {
        let ends = match &self.departure {
            Some(under_way) if self.phase == phase => under_way.ends,
            _ => Duration::MAX,
        };
        self.told = self.told.into_iter().chain((phase == Phase::Draining).then_some(now)).min();
        self.enter(phase, out);
        self.kept.retain(|_, _| self.is_outside);
        self.departure = Some(Shutdown { began: now, announced_by: now + ANNOUNCING, ends: ends.min(now + time) });
    }

    fn run(&mut self, task: Task, out: &mut Vec<Output>) {
        self.running.insert(task.clone(), String::new());
        out.push(Output::Run(task));
    }

    fn run_parts(&mut self, task: fn(Text) -> Task, out: &mut Vec<Output>) {
        for part in self.parts.clone() {
            self.run(task(part), out);
        }
    }

    /// Whether a drain has yet to see its last call.
    fn is_serving(&self) -> bool {
        [Task::Delay, Task::Announce, Task::FinishCalls].iter().any(|task| self.running.contains_key(task))
    }

    fn done(&mut self, task: Task, failure: Option<String>, out: &mut Vec<Output>) {
        let Some(waits_for) = self.running.get_mut(&task) else { return };
        match (&task, failure) {
            // a part that cannot catch up has not caught up
            (Task::Join | Task::CatchUp(_), Some(failure)) => return *waits_for = failure,
            // the last attempt decides
            (Task::HandOver(_) | Task::Delay, _) | (_, None) => {}
            (_, Some(failure)) => drop(self.kept.insert(task.name().to_owned(), failure)),
        }
        self.running.remove(&task);
        match task {
            Task::Join => {
                self.phase = Phase::CatchingUp;
                self.knows_members = true;
                self.run_parts(Task::CatchUp, out);
            }
            Task::Delay => self.begin_drain(out),
            Task::Announce => self.run(Task::FinishCalls, out),
            // a part never has two tasks at once
            Task::FinishCalls => {
                for part in self.parts.clone() {
                    if !self.running.contains_key(&Task::HandOver(part.clone())) {
                        self.run(Task::HandOverLast(part), out);
                    }
                }
            }
            Task::HandOver(part) if !self.is_serving() => self.run(Task::HandOverLast(part), out),
            Task::CatchUp(_) | Task::HandOver(_) | Task::HandOverLast(_) => {}
        }
    }

    /// Returns when a departure stops waiting for a task.
    fn limit(&self, task: &Task) -> Option<Duration> {
        let Shutdown { began, announced_by, ends } = *self.departure.as_ref()?;
        Some(ends.min(match task {
            Task::Delay => began,
            Task::Announce => announced_by,
            Task::FinishCalls | Task::HandOver(_) => began + self.drain_time.saturating_sub(HANDING_OVER),
            _ => ends,
        }))
    }

    fn due(&self) -> Option<Duration> {
        self.running.keys().filter_map(|task| self.limit(task)).min()
    }

    fn expire(&mut self, now: Duration, out: &mut Vec<Output>) {
        let is_over = |task: &Task| self.limit(task).is_some_and(|limit| limit <= now);
        let over: Vec<_> = self.running.keys().zip(self.waits_for()).filter(|(task, _)| is_over(task)).collect();
        let over: Vec<_> =
            over.into_iter().map(|(task, (_, text))| (task.clone(), format!("still waited for {text}"))).collect();
        for (task, failure) in over {
            out.push(Output::Cancel(task.clone()));
            self.done(task, Some(failure), out);
        }
    }
}
