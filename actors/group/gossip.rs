//! A group's `gossip`: sends messages to every member, and calls functions at intervals.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `send(message, remote[, {replay, with}])` | the answers of the peers it was sent to first, by member; with `replay`, newcomers run it too; `with` names the tags of the members that run it, if the remote is an offered actor | unknown group |
//! | `at(milliseconds, function)` | the timer's name | invalid interval |
//! | `del(name)` | the name | no timer has this name |
//! | `list()` | the timers, name to interval | |
//!
//! A timer's function is called once per interval. Each interval varies a little at random, so that nodes that start together do
//! not stay in step. A call never overlaps the previous one, and a node that was delayed does not catch up on missed calls. A
//! timer ends when its function is a callback that no longer exists, as the callback's node then says.

use std::{pin::pin, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Remote, Reply},
    peer,
    rumor::Urgency,
    value::{Function, Object, Text, Value},
};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::held::Held;
use crate::{
    cluster::providers::{check_for_many, is_offered},
    limits::limiter::Limiter,
    local::gossip::compute_fanout,
    request::{arguments::message_and_remote, options, stub},
    scripts::keep,
    service::{AnyService, Scope, Service},
    settings::defaults,
    wiring::{
        caller::Caller,
        messages::{Broadcast, NameAndChance},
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

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    Service::new("gossip", |_| GroupTimers::default())
        .raw("send", |_, scope, arguments, _| Box::pin(send(scope, arguments)))
        .raw("at", |timers, scope, arguments, _| {
            let timers = timers.clone();
            Box::pin(async move {
                let (interval, function) = interval_and_function(&arguments)?;
                timers.start(&scope, interval, keep(&function)).await
            })
        })
        .try_method("del", |timers: &mut GroupTimers, (name,): (String,)| {
            let unknown = CallError::new(ErrorKind::NotFound, format!("no timer is named {name:?}"));
            timers.running.end(name).map_err(|_| unknown)
        })
        .method("list", |timers: &mut GroupTimers, ()| {
            Value::Object(timers.running.list().into_iter().collect::<Object>())
        })
        .into()
}

async fn send(scope: Scope, arguments: Vec<Value>) -> Reply {
    let (message, remote) = message_and_remote("gossip.send", &arguments)?;
    check_for_many(&scope.caller().wiring().cluster.facts.known(), scope.gid(), &remote, message.first())?;
    let SendOptions { replay, with } = SendOptions::read(arguments.get(2))?;
    let arguments = if with.is_empty() {
        arguments.into_iter().next().unwrap_or_default()
    } else {
        filtered(&scope, &remote, message, &with)?
    };
    compute_fanout(scope.caller(), scope.gid()).await?;
    let message = Broadcast {
        gid: scope.gid().clone(),
        message: peer::Message::new(arguments, remote),
        origin: scope.caller().origin(),
        urgency: Urgency::Normal,
        replay,
        started: None,
    };
    scope.caller().wiring().actors.gossip.deliver(message).await?
}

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

/// The options of `send`.
#[derive(Default)]
struct SendOptions {
    replay: bool,
    /// The tags of the members that run the message.
    with: Vec<(Text, Value)>,
}

impl SendOptions {
    fn read(options: Option<&Value>) -> Result<SendOptions, CallError> {
        let mut read = SendOptions::default();
        options::read("gossip.send", 3, options, &["replay", "with"], |key, value| {
            match (key, value) {
                ("with", tags) => read.with = options::tags(tags)?,
                (_, Value::Boolean(replay)) => read.replay = *replay,
                (_, other) => return Err(format!("expected a boolean, got {}", other.type_name())),
            }
            Ok(())
        })?;
        Ok(read)
    }
}

/// Returns the arguments of a message that only members with these tags run. Each member compares its own tags when it gets the
/// message, which offered actors do.
fn filtered(scope: &Scope, remote: &Remote, message: Vec<Value>, with: &[(Text, Value)]) -> Result<Value, CallError> {
    if !is_offered(&scope.caller().wiring().cluster.facts.known(), scope.gid(), &remote.service) {
        let why = format!("with: only offered actors can be filtered by tags, and nobody offers {}", remote.service);
        return Err(CallError::argument("gossip.send", 3, "options", why));
    }
    Ok(Value::from(options::arguments(message.into_iter().next().unwrap_or_default(), with)))
}

/// The timers of one group on this node.
#[derive(Clone)]
struct GroupTimers {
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
    async fn start(&self, scope: &Scope, interval: f64, function: Function) -> Reply {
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
        self.running.start(scope, bytes, interval, timer).await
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
