//! Drives the node's [`Lifecycle`]: runs its tasks, keeps its timer, and publishes its phase.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    future::pending,
    panic::AssertUnwindSafe,
    rc::{Rc, Weak},
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind, MAX_DEADLINE, Reply},
    lifecycle::{DELIVERY_TIME, Input, Lifecycle, Output, Phase, Task},
    value::Text,
};
use futures_util::FutureExt as _;
use tokio::{
    sync::{Mutex, oneshot, watch},
    task::AbortHandle,
};

use super::draining::{self, Acknowledged};
use crate::{
    lifecycle::{
        Progress,
        part::{AnyPart, ApplicationPart, Parts},
    },
    placement::keys::KEYS_PART_PREFIX,
    request::{Invoke, Request, Response},
    runtime::{clock::Clock, errors::stopping, owner::Owner, task::spawn},
    wiring::{messages::Stop, node_wiring::NodeWiring, stage::Stage, state::NodeState},
};

/// After how long the log says what a task waits for, and the longest pause until it says that this has changed.
const FIRST_NOTE: Duration = Duration::from_secs(1);
const LATEST_NOTE: Duration = Duration::from_secs(16);

/// The least time between two reports of a drain's progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// Drives the lifecycle of one node. It outlives a panic of any actor.
pub(crate) struct Phases {
    state: Rc<NodeState>,
    wiring: Arc<NodeWiring>,
    stage: Owner<Stage>,
    membership: Rc<dyn AnyPart>,
    parts: Rc<Parts>,
    acknowledged: Acknowledged,
    /// Makes the calls of `leave` and `rejoin` take effect in the order of their arrival.
    turn: Mutex<()>,
    /// The key `None` is that of the timer.
    tasks: RefCell<BTreeMap<Option<Task>, PhaseTask>>,
}

/// A task that ends when this is dropped.
struct PhaseTask(AbortHandle);

impl Drop for PhaseTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Ends the lifecycle when it is dropped. A task of the node holds it, because the node's thread can end without closing the node, and
/// nobody may wait for it then.
pub(crate) struct EndGuard(pub Rc<Phases>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        let Phases { stage, state, wiring, .. } = &*self.0;
        stage.change(|machine| drop(machine.handle(state.now(), Input::End)));
        wiring.cluster.group_changes.report();
    }
}

impl Phases {
    /// Returns the lifecycle of a node, which then needs [`Input::Start`].
    pub(crate) fn new(
        state: Rc<NodeState>,
        wiring: Arc<NodeWiring>,
        stage: Owner<Stage>,
        membership: Rc<dyn AnyPart>,
        parts: Rc<Parts>,
    ) -> Rc<Phases> {
        let names = parts.borrow().iter().map(|(name, _)| name.clone()).collect();
        stage.change(|machine| {
            *machine = Lifecycle::new(names)
                .with_delay(state.settings.drain_delay.min(MAX_DEADLINE))
                .with_drain_time(state.settings.drain_timeout.min(MAX_DEADLINE))
                .with_longest_drain(state.settings.longest_drain.min(MAX_DEADLINE))
        });
        Rc::new(Phases {
            state,
            wiring,
            stage,
            membership,
            parts,
            acknowledged: Default::default(),
            turn: Default::default(),
            tasks: Default::default(),
        })
    }

    /// Adds a part.
    ///
    /// # Errors
    /// [`ErrorKind::Reserved`] if another part has the name.
    pub(crate) fn add(self: &Rc<Phases>, name: Text, part: Rc<dyn AnyPart>) -> Result<(), CallError> {
        if self.wiring.stage.borrow().has_part(&name) {
            return Err(CallError::new(ErrorKind::Reserved, format!("this node already has a part named {name:?}")));
        }
        self.parts.borrow_mut().push((name.clone(), Rc::new(ApplicationPart(part))));
        self.give(Input::Add(name));
        Ok(())
    }

    /// Returns the service `membership` with the lifecycle's share of two methods: the parts hand over before `leave`, and catch up again
    /// after `rejoin`.
    pub(crate) fn around_membership(self: &Rc<Phases>, membership: Rc<dyn Invoke>) -> Rc<dyn Invoke> {
        let phases = self.clone();
        Rc::new(move |request: Request| {
            if !matches!(request.call.method.as_str(), "leave" | "rejoin") {
                return membership.invoke(request);
            }
            let phases = phases.clone();
            let membership = membership.clone();
            let (say, done) = oneshot::channel();
            // a caller that gives up must not leave the node halfway
            spawn(async move { drop(say.send(phases.leave_or_rejoin(&*membership, request).await)) });
            Response::Later(Box::pin(done.map(|reply| reply.unwrap_or_else(|_| Err(stopping(&"this call"))))))
        })
    }

    async fn leave_or_rejoin(self: &Rc<Phases>, membership: &dyn Invoke, request: Request) -> Reply {
        let _turn = self.turn.lock().await;
        let leaves = request.call.method == "leave";
        if leaves {
            self.give(Input::Leave);
        }
        // a farewell also begins a departure
        if leaves || self.wiring.stage.phase() == Phase::Left {
            self.wiring.stage.until(|machine| machine.has_departed()).await;
        }
        let reply = membership.invoke(request).reply().await;
        if !leaves && self.wiring.stage.phase() == Phase::Left {
            self.give(Input::Start);
        }
        reply
    }

    /// Gives the machine an input, and carries out what it says.
    pub(crate) fn give(self: &Rc<Phases>, input: Input) {
        let mut outputs = Vec::new();
        let former = self.wiring.stage.phase();
        self.stage.change(|machine| outputs = machine.handle(self.state.now(), input));
        if self.wiring.stage.phase() != former {
            log::debug!(target: "chinwag::node", "{} is {}", self.state.me, self.wiring.stage.phase());
            if self.wiring.stage.phase() == Phase::Draining {
                spawn(report_progress(Rc::downgrade(self), self.wiring.stage.clone(), self.state.clock));
            }
        }
        for output in outputs {
            match output {
                Output::Run(task) => self.start(Some(task.clone()), self.clone().run(task)),
                Output::Cancel(task) => self.forget(Some(task)),
                Output::Wake(time) => {
                    let clock = self.state.clock;
                    let left = time.saturating_sub(self.state.now());
                    self.start(None, async move { clock.sleep(left).map(|()| Input::Timer).await });
                }
                Output::Departed => self.departed(),
                _ => {}
            }
        }
    }

    /// Runs a future, and gives the machine its result.
    fn start(self: &Rc<Phases>, key: Option<Task>, work: impl Future<Output = Input> + 'static) {
        let phases = Rc::downgrade(self);
        let own = key.clone();
        let running = spawn(async move {
            let input = work.await;
            if let Some(phases) = phases.upgrade() {
                phases.forget(own);
                phases.give(input);
            }
        });
        self.tasks.borrow_mut().insert(key, PhaseTask(running.abort_handle()));
    }

    fn forget(&self, key: Option<Task>) {
        let mut tasks = self.tasks.borrow_mut();
        tasks.remove(&key);
        chinwag_protocol::release_if_empty(&mut tasks);
    }

    async fn run(self: Rc<Phases>, task: Task) -> Input {
        let phases: Weak<Phases> = Rc::downgrade(&self);
        let own = task.clone();
        let (awaited, latest) = watch::channel(String::new());
        let progress = Progress::new(matches!(task, Task::HandOverLast(_)), move |text| {
            awaited.send_replace(text.clone());
            phases.upgrade().inspect(|phases| phases.give(Input::WaitsFor(own.clone(), text)));
        });
        let outcome = tokio::select! {
            biased;
            outcome = AssertUnwindSafe(self.perform(&task, &progress)).catch_unwind() => outcome,
            never = self.log_waits(latest, if task == Task::Delay { Duration::ZERO } else { FIRST_NOTE }) => match never {},
        };
        let failure = match outcome {
            Ok(outcome) => outcome.err().map(|why| why.message),
            Err(_) => Some("an operator, because it has panicked".to_owned()),
        };
        Input::Done(task, failure)
    }

    /// Logs what a task waits for, first after a pause.
    async fn log_waits(&self, mut awaited: watch::Receiver<String>, mut pause: Duration) -> ! {
        let mut said = String::new();
        while awaited.changed().await.is_ok() {
            self.state.clock.sleep(pause).await;
            if *awaited.borrow_and_update() != said {
                said.clone_from(&awaited.borrow());
                log::info!(target: "chinwag::node", "this node is {}, and waits for {said}", self.wiring.stage.phase());
                pause = (2 * pause).min(LATEST_NOTE);
            }
        }
        pending().await
    }

    async fn perform(&self, task: &Task, progress: &Progress) -> Result<(), CallError> {
        let part = |name: &Text| self.parts.borrow().iter().find(|(own, _)| own == name).map(|(_, part)| part.clone());
        match task {
            Task::Join => self.membership.catch_up(progress).await,
            Task::Delay => {
                progress.waits_for("load balancers to notice that it is not ready (--drain-delay)");
                pending().await
            }
            Task::Announce => draining::announce(&self.state, &self.wiring, &self.acknowledged, progress).await,
            Task::FinishCalls => draining::finish_calls(&self.state, &self.wiring, &self.acknowledged, progress).await,
            Task::CatchUp(name) => {
                if let Some(part) = part(name) {
                    part.catch_up(progress).await;
                }
            }
            Task::HandOver(name) | Task::HandOverLast(name) => {
                if progress.is_last() && !name.starts_with(KEYS_PART_PREFIX) {
                    self.until_keys_have_saved(progress).await;
                }
                if let Some(part) = part(name) {
                    part.hand_over(progress).await?;
                }
                if progress.is_last() && self.wiring.stage.has_had_last_words() {
                    progress.waits_for("the messages that were sent during the hand-over");
                    self.wiring.budgets.posted.until_empty().await;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Lets the keys of a drain's last host save their states, before the maps, entities and other parts hand over for the last time.
    async fn until_keys_have_saved(&self, progress: &Progress) {
        let NodeWiring { stage, time, .. } = &*self.wiring;
        if stage.savers.unfinished() > 0 && stage.borrow().is_drain() {
            progress.waits_for("keys to save their states");
            stage.wait_leaving(DELIVERY_TIME, time, stage.savers.until_idle()).await;
        }
    }

    fn departed(&self) {
        self.forget(None);
        for (part, kept) in self.wiring.stage.borrow().kept() {
            log::warn!(target: "chinwag::node", "this node goes without having handed over everything; {part}: {kept}");
        }
        self.wiring.hubs().note_absence();
        if self.wiring.stage.phase() == Phase::Draining {
            let stopping = self.wiring.actors.lifecycle.deliver(Stop);
            // an error means that the node has ended
            spawn(stopping.map(drop));
        }
    }
}

/// Gives the lifecycle the progress of a drain, until the node has departed.
async fn report_progress(phases: Weak<Phases>, stage: Arc<Stage>, clock: Clock) {
    loop {
        let progress = tokio::select! {
            biased;
            () = stage.until(Lifecycle::has_departed) => return,
            progress = stage.progress() => progress,
        };
        let Some(phases) = phases.upgrade() else { return };
        phases.give(progress);
        drop(phases);
        clock.sleep(PROGRESS_INTERVAL).await;
    }
}
