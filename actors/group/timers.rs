//! The timers of a group's `gossip`.
//!
//! A timer's function is called once per interval. Each interval varies a little at random, so that nodes that start together do
//! not stay in step. A call never overlaps the previous one, and a node that was delayed does not catch up on missed calls. A
//! timer ends when its function is a callback that no longer exists, as the callback's node then says.
//!
//! A *permanent* timer goes on after a restart, if the node has a data directory. Without one, a drain reports it.

use std::{pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply},
    durable::Timer,
    value::{Function, Object, Value},
};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::{
    lifecycle::{Part, Phase, Progress},
    limits::limiter::Limiter,
    persistence::timers::PermanentTimers,
    request::{options, stub, value},
    scripts::keep,
    service::{Scope, held::Held},
    settings::defaults,
    wiring::{
        caller::Caller,
        messages::{NameAndChance, SaveChanges},
        node_wiring::NodeWiring,
    },
};

/// The shortest interval, in milliseconds.
const MIN_INTERVAL: f64 = 1.0;

/// The longest interval, in milliseconds: the maximum of JavaScript's timers, 24.8 days.
const MAX_INTERVAL: f64 = 2_147_483_647.0;

/// How long a timer waits for a callback, which is a call like any other. The callback's node may be gone. A guess.
const CALLBACK_TIME: Duration = Duration::from_mins(1);

/// After how long the log names a run that holds up its timer. A guess: twice the default deadline of a call.
const LONG_RUN: Duration = Duration::from_secs(10);

/// The largest share by which an interval varies in either direction. A guess.
const JITTER: f64 = 0.1;

/// Reads the arguments of `at`.
fn interval_and_function(arguments: &[Value]) -> Result<(f64, Function), CallError> {
    let argument = |index: usize| arguments.get(index).unwrap_or(&Value::Undefined);
    let refused = |index: usize, name, expected| {
        let why = format!("expected {expected}, got {}", argument(index).type_name());
        CallError::argument("gossip.at", index + 1, name, why)
    };
    let interval = argument(0).clone().deserialize().map_err(|_| refused(0, "milliseconds", "a number"))?;
    let function = match argument(1) {
        // deserializing keeps only the text of a function, and this one may have variables in the engine of this node
        Value::Function(function) => function.clone(),
        other => other.clone().deserialize().map_err(|_| refused(1, "function", "a function"))?,
    };
    Ok((interval, function))
}

/// The options of `at`.
#[derive(Default)]
struct TimerOptions {
    is_permanent: bool,
    /// The name of the permanent timer that a former process has left, and that this one continues.
    continues: Option<String>,
}

impl TimerOptions {
    fn read(options: Option<&Value>) -> Result<TimerOptions, CallError> {
        let mut read = TimerOptions::default();
        options::read("gossip.at", 3, options, &["permanent", "continues"], |key, value| {
            match (key, value) {
                ("permanent", Value::Boolean(is_permanent)) => read.is_permanent = *is_permanent,
                ("continues", Value::String(name)) => read.continues = Some(name.to_string()),
                (_, other) => return Err(format!("{} is of the wrong type", other.type_name())),
            }
            Ok(())
        })?;
        Ok(read)
    }
}

/// The timers of one group on this node.
#[derive(Clone)]
pub(super) struct GroupTimers {
    /// Each with its interval.
    running: Held<f64>,
    places: Limiter,
}

impl Default for GroupTimers {
    fn default() -> GroupTimers {
        GroupTimers { running: Held::default(), places: Limiter::new(defaults::TIMERS) }
    }
}

impl GroupTimers {
    pub(super) async fn at(self, scope: Scope, arguments: Vec<Value>) -> Reply {
        let (interval, function) = interval_and_function(&arguments)?;
        let TimerOptions { is_permanent, continues } = TimerOptions::read(arguments.get(2))?;
        if is_permanent && stub::remote(&function).is_some() {
            return Err(CallError::argument(
                "gossip.at",
                2,
                "function",
                "a stub ends with its program, so it cannot be permanent",
            ));
        }
        let wiring = scope.caller().wiring();
        let permanent = PermanentTimers::of(&wiring.extensions);
        let timer = Timer { interval, rights: scope.caller().rights(), function: function.source().to_string() };
        let name = match continues {
            None => wiring.actors.routes.deliver(NameAndChance).await?.0,
            Some(name)
                if scope.peer().is_none()
                    && permanent.all().get(&(scope.gid().clone(), name.clone())) == Some(&timer) =>
            {
                name
            }
            Some(_) => {
                return Err(CallError::argument("gossip.at", 3, "options", "the node has no such timer to continue"));
            }
        };
        self.start(&scope, name.clone(), interval, keep(&function)).await?;
        if is_permanent {
            permanent.insert(scope.gid().clone(), name.clone(), timer);
            save(wiring).await?;
        }
        value(name)
    }

    pub(super) async fn del(self, scope: Scope, name: String) -> Result<String, CallError> {
        let wiring = scope.caller().wiring();
        let was_running = self.running.end(name.clone()).is_ok();
        if PermanentTimers::of(&wiring.extensions).remove(scope.gid(), Some(&name)) {
            save(wiring).await?;
        } else if !was_running {
            return Err(CallError::new(ErrorKind::NotFound, format!("no timer is named {name:?}")));
        }
        Ok(name)
    }

    pub(super) fn list(&self) -> Value {
        Value::Object(self.running.list().into_iter().collect::<Object>())
    }

    async fn start(&self, scope: &Scope, name: String, interval: f64, function: Function) -> Result<(), CallError> {
        if !(MIN_INTERVAL..=MAX_INTERVAL).contains(&interval) {
            let why = format!("an interval must be from {MIN_INTERVAL} to {MAX_INTERVAL} milliseconds, not {interval}");
            return Err(CallError::argument("gossip.at", 1, "milliseconds", why));
        }
        let client = scope.caller().client();
        let full = |why| CallError::new(ErrorKind::Busy, format!("there are too many timers of the group: {why}"));
        let place = self.places.take(client, 1).map_err(full)?;
        let (_, phases) = scope.caller().wiring().actors.routes.deliver(NameAndChance).await?;
        let caller = scope.caller().on_its_own();
        let bytes = function.source().len();
        let timer = async move {
            run_timer(caller, interval, phases, function).await;
            drop(place);
        };
        self.running.start_as(name, scope, bytes, interval, timer)
    }
}

/// Waits until the permanent timers are on the disk, if the node has one.
async fn save(wiring: &NodeWiring) -> Result<(), CallError> {
    wiring.hubs().touch();
    if wiring.hubs().unsaved.is_none() || wiring.actors.lifecycle.deliver(SaveChanges).await.unwrap_or(false) {
        return Ok(());
    }
    Err(CallError::other("the timers have changed, but are not saved until this node can write to its disk again")
        .of_handler())
}

/// Starts the permanent timers that the former process has left, once the node is ready for their calls.
pub(crate) async fn continue_permanent(caller: Caller) {
    let wiring = caller.wiring();
    wiring.stage.until(|machine| !matches!(machine.phase(), Phase::Starting | Phase::CatchingUp)).await;
    for ((gid, name), Timer { interval, rights, function }) in PermanentTimers::of(&wiring.extensions).all() {
        let options = Object::from_iter([("continues", name.as_str())]);
        let arguments: Vec<Value> = vec![interval.into(), Function::new(function).into(), options.into()];
        if let Err(why) = caller.limited_to(rights).call(gid.clone(), "gossip", "at", arguments).await {
            log::error!(target: "chinwag::data", cause:% = why; "the permanent timer {name} of {gid} does not go on: {why}");
        }
    }
}

/// The permanent timers of a node without a data directory, as a [`Part`] of its lifecycle.
pub(crate) struct TimersPart(pub Arc<NodeWiring>);

impl TimersPart {
    /// It has two words, so that the part of no application has it already.
    pub(crate) const NAME: &str = "permanent timers";
}

impl Part for TimersPart {
    async fn hand_over(&self, _: &Progress) -> Result<(), CallError> {
        let timers = PermanentTimers::of(&self.0.extensions).all();
        // a node that leaves its cluster runs on
        if timers.is_empty() || self.0.hubs().unsaved.is_some() || self.0.stage.phase() == Phase::Left {
            return Ok(());
        }
        let names = Vec::from_iter(timers.keys().map(|(gid, name)| format!("{name} of {gid}")));
        Err(CallError::other(format!("these timers end, because the node has no data directory: {}", names.join(", "))))
    }
}

/// Calls the function at intervals, until the timer is stopped or the function is a callback that is gone.
async fn run_timer(caller: Caller, interval: f64, mut phases: rand::rngs::ChaCha8Rng, function: Function) {
    use rand::RngExt as _;
    let is_callback = stub::remote(&function).is_some();
    let caller = if is_callback { caller.with_deadline(CALLBACK_TIME) } else { caller };
    let mut was_failing = false;
    let clock = caller.wiring().time.clock;
    let mut due = Instant::now();
    loop {
        let factor = 1.0 + JITTER * (2.0 * phases.random::<f64>() - 1.0);
        let pause = Duration::from_secs_f64(interval * factor / 1_000.0);
        due += clock.to_real(pause);
        if due < Instant::now() {
            due = clock.after(pause);
        }
        sleep_until(due).await;
        if caller.wiring().stage.is_stopping() {
            return;
        }
        let running = if is_callback { caller.clone() } else { caller.on_behalf_of(caller.origin().endless()) };
        let mut run = pin!(running.apply(function.clone(), Vec::new()));
        let patience = pause.max(LONG_RUN);
        let failure = match timeout_at(clock.after(patience), &mut run).await {
            Ok(reply) => reply.err(),
            Err(_) => {
                log::warn!(
                    target: "chinwag::gossip",
                    "a run of the timer of {interval} ms has not ended after {} s; the timer skips its runs until that one ends", patience.as_secs()
                );
                run.await.err()
            }
        };
        if let Some(error) = &failure {
            if is_callback && error.is_refused_as(&ErrorKind::UnknownService) {
                log::info!(
                    target: "chinwag::gossip", cause:% = error;
                    "a timer ends, because its function is gone: {error}"
                );
                return;
            }
            // one warning for a row of failures, because a timer can call a dead node a thousand times a second
            let level = if was_failing { log::Level::Debug } else { log::Level::Warn };
            log::log!(target: "chinwag::gossip", level, cause:% = error; "the function of a timer failed: {error}");
        }
        was_failing = failure.is_some();
    }
}
