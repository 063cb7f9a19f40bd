//! Runs code for a node: gives the engine one turn after the other. `engines.rs` starts engines and replaces those that do
//! not return, and `outputs.rs` handles their messages.

mod engines;
mod outputs;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::{Rc, Weak},
    sync::{Arc, atomic::AtomicUsize},
};

use chinwag_actors::{
    launcher::{EngineStarter, Heap},
    metrics::ScriptCounts,
    request::{Origin, ReplyFuture, Sender, ready},
    scripts::{Directory, Ended, Host, Interpreter, Job, ScriptSettings, Setup, Variables},
};
use chinwag_protocol::{
    call::{CallError, Client, DEFAULT_DEADLINE, ErrorKind, Reply, Rights},
    identity::NodeAddr,
    value::Value,
};
use futures_util::future::LocalBoxFuture;
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, timeout_at},
};

use super::{
    account::Account,
    clock::WallClock,
    driver::Driver,
    errors::engine_restarted,
    messages::ENDLESS,
    messages::{Code, Input, Invocation},
    missing::MissingVariables,
    portable::Portable,
    queue::TurnQueue,
    services::Services,
    turn::Turn,
};

/// The most senders that are remembered for the calls that their code makes after its answer.
const SENDERS: usize = 4_096;

/// Runs code for one node, on one engine at a time.
struct Runner {
    me: NodeAddr,
    settings: ScriptSettings,
    directory: Directory,
    seed: [u8; 32],
    clock: WallClock,
    /// Starts processes for engines; `None` if they run on threads or inline.
    starter: Option<Rc<dyn EngineStarter>>,
    /// `None` before the node has started and after it has stopped.
    host: RefCell<Option<Rc<dyn Host>>>,
    engine: RefCell<Option<RunningEngine>>,
    queue: RefCell<TurnQueue<QueuedTurn>>,
    /// The turn that the engine has, and when it got it.
    turn: RefCell<Option<CurrentTurn>>,
    /// The callers that wait for an answer, by the id of their invocation.
    callers: RefCell<BTreeMap<u64, Waiter>>,
    /// The ids of the scripts among them, which their owner can interrupt.
    scripts: RefCell<BTreeSet<u64>>,
    last_id: Cell<u64>,
    /// How many engines have been started.
    starts: Cell<u64>,
    /// What all code has used.
    used: Cell<u64>,
    /// How many timers and calls of shipped code are pending.
    pending: Cell<usize>,
    /// How many bytes the engine held at its last report.
    memory: Cell<usize>,
    /// The most bytes that it had held when a script last asked.
    peak_memory: Cell<usize>,
    services: RefCell<Services>,
    /// The functions that the node no longer keeps.
    dropped: Ended,
    /// The senders that the numbers of shippers stand for.
    senders: RefCell<BTreeMap<u64, Sender>>,
    /// The first error that no code caught since [`Interpreter::idle`] was last called.
    uncaught: RefCell<Option<CallError>>,
    /// Notified when `callers`, `turn` or `pending` changes.
    changed: Notify,
    /// How many abandoned engines have not ended.
    stuck: Arc<AtomicUsize>,
}

struct RunningEngine {
    number: u64,
    driver: Driver,
    turn: Arc<Turn>,
}

/// A turn that waits.
#[derive(Clone)]
enum QueuedTurn {
    Run {
        id: u64,
        account: Account,
        /// `None` for a one-way message, whose time starts with its turn.
        deadline: Option<Instant>,
        job: Job,
        arguments: Arc<Vec<Value>>,
    },
    /// A reply, for the engine with this number.
    Reply { engine: u64, number: u64, account: Account, reply: Reply },
}

impl QueuedTurn {
    fn account(&self) -> Account {
        match self {
            QueuedTurn::Run { account, .. } | QueuedTurn::Reply { account, .. } => *account,
        }
    }
}

struct CurrentTurn {
    /// The invocation, if it is not a reply.
    id: Option<u64>,
    /// What is run, in case the engine ends before it begins with it.
    run: Option<QueuedTurn>,
    account: Account,
    since: Instant,
    /// Whether the engine knows that somebody else waits.
    awaited: bool,
}

/// A caller that waits for an answer.
struct Waiter {
    answer: oneshot::Sender<Reply>,
    origin: Origin,
    /// `None` for a script and for a function that runs where it was made.
    missing: Option<MissingVariables>,
}

/// Creates what runs the shipped code of a node. An engine starts with the first call.
pub fn interpreter(setup: Setup) -> Rc<dyn Interpreter> {
    let Setup { me, settings, seed, clock, time_of_start, starter, directory } = setup;
    Rc::new(Runner {
        me,
        settings,
        directory,
        seed,
        clock: WallClock::new(clock, time_of_start),
        starter,
        host: RefCell::default(),
        engine: RefCell::default(),
        queue: RefCell::default(),
        turn: RefCell::default(),
        callers: RefCell::default(),
        scripts: RefCell::default(),
        last_id: Cell::new(0),
        starts: Cell::new(0),
        used: Cell::new(0),
        pending: Cell::new(0),
        memory: Cell::new(0),
        peak_memory: Cell::new(0),
        services: RefCell::default(),
        dropped: Ended::default(),
        senders: RefCell::default(),
        uncaught: RefCell::default(),
        changed: Notify::new(),
        stuck: Arc::default(),
    })
}

impl Interpreter for Runner {
    fn attach(&self, host: Rc<dyn Host>) {
        *self.host.borrow_mut() = Some(host);
    }

    fn run(self: Rc<Runner>, job: Job, arguments: Vec<Value>, origin: Origin) -> ReplyFuture {
        if self.host.borrow().is_none() {
            return ready(Err(CallError::new(ErrorKind::Stopping, "the node is stopping")));
        }
        let account = self.account(&job, &origin);
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        let (answer, reply) = oneshot::channel();
        if let Job::Source(_) = job {
            self.scripts.borrow_mut().insert(id);
        }
        let deadline = origin.has_deadline().then(|| origin.deadline());
        let missing = self.missing_variables(&job);
        self.callers.borrow_mut().insert(id, Waiter { answer, origin, missing });
        let turn = QueuedTurn::Run { id, account, deadline, job, arguments: Arc::new(arguments) };
        self.queue.borrow_mut().push(account, turn, Instant::now());
        self.advance();
        let guard = CallerGuard { runner: Rc::downgrade(&self), id };
        Box::pin(async move {
            let _guard = guard;
            let reply = match deadline {
                Some(deadline) => timeout_at(deadline, reply).await,
                None => Ok(reply.await),
            };
            match reply {
                Ok(Ok(reply)) => reply,
                // only `close` drops a caller without an answer
                Ok(Err(_)) => Err(CallError::new(ErrorKind::Interrupted, "the node ended while the function ran")),
                Err(_) => {
                    let message = "the function did not answer in time";
                    Err(CallError::new(ErrorKind::DeadlineExceeded, message))
                }
            }
        })
    }

    fn take_lost(&self, name: &str) -> Option<CallError> {
        self.services.borrow_mut().take_lost_name(name).then(engine_restarted)
    }

    fn interrupt(self: Rc<Runner>) {
        self.interrupt_scripts();
    }

    fn idle(self: Rc<Runner>) -> LocalBoxFuture<'static, Option<CallError>> {
        Box::pin(async move {
            loop {
                let changed = self.changed.notified();
                if self.is_idle() {
                    return self.uncaught.borrow_mut().take();
                }
                changed.await;
            }
        })
    }

    fn separate_heap(&self) -> Option<Heap> {
        let has_process = matches!(self.engine.borrow().as_ref()?.driver, Driver::Process(_));
        let used = self.memory.get();
        has_process.then(|| Heap::new(self.peak_memory.get().max(used) as u64, used as u64))
    }

    fn memory(&self) -> usize {
        self.memory.get()
    }

    fn counts(&self) -> ScriptCounts {
        let used_micros = self.used.get() / 1_000;
        ScriptCounts::new(used_micros, self.starts.get())
    }

    fn close(&self) {
        self.host.borrow_mut().take();
        if let Some(engine) = self.engine.borrow_mut().take() {
            engine.turn.abandon();
        }
        self.directory.forget();
        self.queue.take();
        self.turn.take();
        self.callers.borrow_mut().clear();
        self.pending.set(0);
        self.changed.notify_waiters();
    }
}

impl Runner {
    /// Charges an account for what its code has used.
    fn charge(&self, account: Account, used: u64) {
        self.used.set(self.used.get().saturating_add(used));
        self.queue.borrow_mut().charge(account, used, Instant::now());
    }

    /// Returns the error of the first call that would use state that is gone.
    fn lost(&self, job: &Job, shipper: u64) -> Option<CallError> {
        let mut services = self.services.borrow_mut();
        let lost = match job {
            Job::Method(service, _) => services.take_lost(service),
            Job::Function(function) => services.take_lost_function(function, shipper),
            Job::Registered(name) => services.take_lost_name(name),
            Job::Source(_) => services.take_lost_shipper(shipper),
            Job::Check(_) => false,
        };
        lost.then(engine_restarted)
    }

    fn missing_variables(&self, job: &Job) -> Option<MissingVariables> {
        let function = match job {
            Job::Method(service, method) => match service.object().get(method)? {
                Value::Function(function) => function,
                _ => return None,
            },
            Job::Function(function) => function,
            Job::Registered(_) | Job::Source(_) | Job::Check(_) => return None,
        };
        let variables = self.services.borrow().variables_of(function);
        (variables != Variables::Kept).then(|| MissingVariables::new(function.clone(), variables))
    }

    /// Returns the sender for whom code runs that continues after its answer.
    fn sender(&self, shipper: u64) -> Sender {
        match self.senders.borrow().get(&shipper) {
            Some(sender) => *sender,
            None if shipper == Account::NODE.shipper => Sender::default(),
            // it has been forgotten
            None => Sender { rights: Rights::READ, ..Sender::default() },
        }
    }

    /// Returns on whose account a job runs.
    fn account(&self, job: &Job, origin: &Origin) -> Account {
        let Sender { peer, rights, .. } = origin.sender();
        let shipper = match job {
            Job::Source(_) => 0,
            // what the node runs for others, such as the code of a rumor, must not continue with the rights of the node
            _ if peer.is_none() && rights != Rights::ALL => Client::origin(!u64::from(rights.bits())).number(),
            _ => origin.context().client().number(),
        };
        if shipper != Account::NODE.shipper || peer.is_some() {
            let mut senders = self.senders.borrow_mut();
            if senders.len() >= SENDERS && !senders.contains_key(&shipper) {
                senders.pop_first();
            }
            let sender = senders.entry(shipper).or_insert(origin.sender());
            // senders at one address share the rights that all of them have
            *sender = Sender { rights: sender.rights.and(rights), ..origin.sender() };
        }
        match job {
            Job::Method(service, _) => Account { shipper, service: self.services.borrow_mut().number(service) },
            Job::Registered(name) => self
                .services
                .borrow()
                .account_of(name)
                .map_or(Account { shipper, service: 0 }, |made| Account { shipper, ..made }),
            Job::Function(function) => {
                let service = self.services.borrow_mut().number_of_function(function, &self.dropped);
                Account { shipper, service }
            }
            Job::Source(_) | Job::Check(_) => Account { shipper, service: 0 },
        }
    }

    /// Gives the engine the next turn, if it has none, and tells it whether somebody else waits.
    fn advance(self: &Rc<Runner>) {
        while self.turn.borrow().is_none() {
            let Some(next) = self.queue.borrow_mut().pop(Instant::now()) else { break };
            self.give(next);
        }
        let changed = self.turn.borrow_mut().as_mut().and_then(|turn| {
            let awaited = self.queue.borrow().has_other(turn.account.shipper);
            (std::mem::replace(&mut turn.awaited, awaited) != awaited).then_some(awaited)
        });
        if let Some(awaited) = changed {
            self.send(Input::Waiting(awaited));
        }
        self.changed.notify_waiters();
    }

    /// Gives the engine a turn.
    fn give(self: &Rc<Runner>, next: QueuedTurn) {
        let account = next.account();
        // not before, because an engine may answer the caller that caused its loss before it reports the loss
        if let QueuedTurn::Run { id, job, .. } = &next
            && let Some(lost) = self.lost(job, account.shipper)
        {
            return self.answer(*id, Err(lost));
        }
        let number = match self.engine() {
            Ok(number) => number,
            Err(error) => {
                if let QueuedTurn::Run { id, .. } = next {
                    self.answer(id, Err(error));
                }
                return;
            }
        };
        let names = self.directory.take_changes();
        if !names.is_empty() {
            self.send(Input::Names(names));
        }
        for config in self.directory.take_configs() {
            self.send(Input::Configure(Portable(config.to_value())));
        }
        let lost = self.services.borrow_mut().globals.take_lost();
        if let Some(lost) = lost {
            self.send(Input::LostGlobals(lost));
        }
        self.drop_ended();
        let run = matches!(next, QueuedTurn::Run { .. }).then(|| next.clone());
        let (id, input) = match next {
            QueuedTurn::Run { id, account, deadline, job, arguments } => {
                let is_endless = self.callers.borrow().get(&id).is_some_and(|waiter| waiter.origin.is_endless());
                let unstated = if is_endless { ENDLESS } else { DEFAULT_DEADLINE };
                let left = deadline.map_or(unstated, |deadline| self.clock.clock.until(deadline)).as_millis();
                let milliseconds_left = u64::try_from(left).unwrap_or(u64::MAX);
                let code = self.code(job, number);
                (Some(id), Input::Run(Invocation { id, account, milliseconds_left, code, arguments }))
            }
            // its engine has been replaced
            QueuedTurn::Reply { engine, .. } if engine != number => return,
            QueuedTurn::Reply { number, account, reply, .. } => {
                (None, Input::Reply { number, account, reply: reply.into() })
            }
        };
        *self.turn.borrow_mut() = Some(CurrentTurn { id, run, account, since: Instant::now(), awaited: false });
        self.send(input);
    }

    /// Makes the engine drop functions that the node no longer keeps and services that no longer exist, with what their code has
    /// made.
    fn drop_ended(&self) {
        let dropped = self.dropped.take();
        if !dropped.is_empty() {
            self.send(Input::DropFunctions(dropped));
        }
        let ended = self.services.borrow_mut().take_ended();
        if !ended.is_empty() {
            self.send(Input::DropServices(ended));
        }
    }

    fn code(&self, job: Job, engine: u64) -> Code {
        match job {
            Job::Method(service, method) => {
                let (service, definition) = self.services.borrow_mut().definition(&service, engine);
                Code::Method { service, definition: definition.map(Portable), method }
            }
            Job::Function(function) => Code::Function(Portable(Value::Function(function))),
            Job::Registered(name) => Code::Registered(name),
            Job::Source(source) => Code::Source(source),
            Job::Check(texts) => Code::Check(texts),
        }
    }

    fn send(&self, input: Input) {
        let failed = match self.engine.borrow().as_ref() {
            Some(engine) => engine.driver.send(input).err(),
            None => None,
        };
        if let Some(why) = failed
            && let Some(turn) = self.turn.borrow_mut().take()
            && let Some(id) = turn.id
        {
            self.answer(
                id,
                Err(CallError::new(ErrorKind::BadCall, format!("the call cannot be given to the engine: {why}"))),
            );
        }
    }

    fn answer(&self, id: u64, reply: Reply) {
        if let Some(waiter) = self.callers.borrow_mut().remove(&id) {
            let reply = reply.map_err(|error| match &waiter.missing {
                Some(missing) => missing.explain(error),
                None => error,
            });
            // the caller may have given up
            let _ = waiter.answer.send(reply);
        }
        self.changed.notify_waiters();
    }

    /// Returns whether nothing of shipped code is pending.
    fn is_idle(&self) -> bool {
        self.pending.get() == 0
            && self.callers.borrow().is_empty()
            && self.turn.borrow().is_none()
            && self.queue.borrow().is_empty()
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.close();
    }
}

/// Removes a caller that has its answer or has given up. If the invocation of such a caller has not started, removes it
/// from the queue, too: admission no longer counts it, and its arguments can be as large as a body.
struct CallerGuard {
    runner: Weak<Runner>,
    id: u64,
}

impl Drop for CallerGuard {
    fn drop(&mut self) {
        if let Some(runner) = self.runner.upgrade() {
            runner.scripts.borrow_mut().remove(&self.id);
            let is_unanswered = runner.callers.borrow_mut().remove(&self.id).is_some();
            if is_unanswered {
                let is_other = |turn: &QueuedTurn| !matches!(turn, QueuedTurn::Run { id, .. } if *id == self.id);
                let removed = runner.queue.borrow_mut().remove(is_other);
                drop(removed);
                runner.advance();
            }
            runner.changed.notify_waiters();
        }
    }
}
