//! `local.status`: reports on this node, drains and stops it, and spawns other nodes.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `get(key)` | `nid`, `sid`, `ip`, `port`, `counts`, `heapTotal`, `heapUsed`, `load`; `about` (the program, and the name of its cluster), `metrics`, `calls`, `groups`, `services`, `offers` | unknown key |
//! | `get("rumors"[, mid])` | how the last messages of gossip came to this node, or the one with this id | |
//! | `get("topics"[, page])`, `get("values"[, page])` | up to 1,000 topics, or maps and counters, by group; `page` is `{gid, after, most}` | the node has not caught up by the deadline |
//! | `get("load", "calls")` | of the load, only the calls under way, which is cheap | |
//! | `get("lastCopies")` | the groups whose maps and counters would end with this node | |
//! | `get("links")` | the links that the node's thread has opened | |
//! | `get("lifecycle")` | `{phase, waitsFor[, drainDelay]}`: the phase of the node, what each part waits for, and the milliseconds of the delay | |
//! | `ready()` | the node's configuration; the node stops waiting for what it has not caught up with | the node has left |
//! | `drain()` | the node's configuration; then it gets no more messages that others can take, finishes its work, and stops | |
//! | `drain({wait: true[, strict: true]})` | `{notHandedOver}`, by part, when the drain has ended | with `strict`, something was not handed over |
//! | `stop()` | the node's configuration; then it stops | |
//! | `spawn(config)` | the new node's configuration, once it is up | no ip or port, port 0 from outside, too many spawned nodes run, or the new node did not start |
//!
//! ```text
//! spawn(config)
//!   registers a callback under a unique name
//!   the launcher starts a node whose onStart calls it      (after the caller's own onStart, if there is one)
//!   the new node listens -> PUT /local/NAME/call [null, configuration] -> the answer
//!   it fails to start    -> PUT /local/NAME/call [error]               -> an error
//!   it dies before that  -> the launcher reports it                    -> an error with the end of its stderr
//! ```

use std::{cell::RefCell, rc::Rc, sync::Arc, time::Duration};

use actix::{Actor, Context, Handler};
use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply},
    identity::NodeAddr,
    lifecycle::DRAIN_TIME,
    lifecycle::{Input, Lifecycle, Phase},
    value::{Function, Object, Value},
};
use tokio::{
    sync::{Semaphore, oneshot},
    time::timeout,
};

use super::{
    load_sources::{LoadSources, calls},
    overview,
};
use crate::{
    limits::{limiter::Permit, load::Load},
    platform::launcher::{Heap, Launched},
    request::{ReplyFuture, Request, Response, stub, value},
    runtime::errors::unknown_method,
    settings::Settings,
    wiring::{
        addresses::Addresses,
        caller::Caller,
        features::StatusQuestion,
        messages::{AddCallback, Advance, CallbackFuture, Greet, Lasting, Meet, Stop},
        stage::Stage,
        state::NodeState,
    },
};

/// How long a node that failed to start may take to exit, so that its standard error output is complete.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// How many nodes boot at a time; the others wait within their deadlines. A guess: enough to use all cores, and few enough that
/// this node answers the first ones before it starts the last.
const MAX_BOOTING_NODES: usize = 16;

/// The actor that answers for the node as a whole.
pub(crate) struct Status {
    state: Rc<NodeState>,
    caller: Caller,
    load_sources: Rc<LoadSources>,
    booting: Rc<Semaphore>,
}

impl Status {
    pub(crate) fn new(state: Rc<NodeState>, caller: Caller, load_sources: Rc<LoadSources>) -> Status {
        Status { state, caller, load_sources, booting: Rc::new(Semaphore::new(MAX_BOOTING_NODES)) }
    }

    /// Lets a feature answer `status.get`, if the key is one of its own and not one of the node's configuration.
    fn ask_features(&self, key: &Value, argument: Option<&Value>, request: &Request) -> Option<ReplyFuture> {
        let key = key.as_str().filter(|key| self.state.me.extra(key).is_none())?;
        let question = StatusQuestion { key, argument, origin: &request.origin() };
        let wiring = self.caller.wiring();
        wiring.features.iter().find_map(|feature| feature.status(&self.state, wiring, question))
    }

    fn get(&self, key: &Value, argument: Option<&Value>) -> Reply {
        let state = &self.state;
        let heap = |pick: fn(Heap) -> u64| {
            let unknown =
                || CallError::new(ErrorKind::Unsupported, "this platform does not report the size of the heap");
            let of_node = (state.heap)().ok_or_else(unknown)?;
            let of_engine = state.scripts.interpreter.as_ref().and_then(|interpreter| interpreter.separate_heap());
            value(pick(of_node) + of_engine.map_or(0, pick))
        };
        // a configuration may have used these keys before the node did
        let is_free = |key| state.me.extra(key).is_none();
        match key.as_str() {
            Some("nid") => value(state.me.nid().to_string()),
            Some("sid") => value(state.me.sid().as_str()),
            Some("ip") => value(state.me.ip()),
            Some("port") => value(state.me.port()),
            Some("counts") => value(state.meters.served()),
            Some("about") => {
                let mut about = (state.about)();
                about.insert("cluster", state.settings.membership.cluster.as_str());
                value(about)
            }
            Some("lifecycle") => value(self.lifecycle()),
            Some("load") if argument.and_then(Value::as_str) == Some("calls") => {
                overview::written(&Load::from(calls(state).map(|(name, fill)| (name.to_owned(), fill))))
            }
            Some("load") => value(self.load_sources.to_value()),
            Some("metrics") => overview::written(&overview::metrics(state, &self.load_sources)),
            Some("calls") => overview::written(&state.meters.read()),
            Some("groups") => value(overview::groups(state)),
            Some("services") => value(overview::services(&self.load_sources.table.borrow())),
            Some("offers") => value(overview::offers(state, &self.load_sources.wiring.cluster.facts.known())),
            Some("hosts") if is_free("hosts") => {
                value(overview::hosts(state, &self.load_sources.wiring.cluster.facts.known()))
            }
            Some("rumors") => {
                value(overview::rumors(state, &self.load_sources.gossip.heard(), argument.and_then(Value::as_str)))
            }
            Some("links") if is_free("links") => overview::written(&self.load_sources.peer_calls.transport.links()),
            Some("heapTotal") => heap(|heap| heap.total),
            Some("heapUsed") => heap(|heap| heap.used.min(heap.total)),
            Some(other) => match state.me.extra(other) {
                Some(extra) => value(extra.clone()),
                None => {
                    let shown: String = other.chars().take(64).collect();
                    Err(CallError::new(ErrorKind::NotFound, format!("status has no key {shown:?}")))
                }
            },
            None => {
                let why = format!("expected a string, got {}", key.type_name());
                Err(CallError::argument("status.get", 1, "key", why))
            }
        }
    }

    fn lifecycle(&self) -> Object {
        let machine = self.caller.wiring().stage.borrow();
        let waits_for: Object = machine.waits_for().collect();
        let Settings { drain_delay, mut drain_timeout, longest_drain, .. } = self.state.settings;
        if self.caller.wiring().features.iter().any(|feature| feature.prolongs_drain()) {
            drain_timeout = drain_timeout.max(longest_drain);
        }
        let delay = (!drain_delay.is_zero()).then_some(("drainDelay", drain_delay));
        let timeout = (drain_timeout > DRAIN_TIME).then_some(("drainTimeout", drain_timeout));
        let times = delay.into_iter().chain(timeout).map(|(name, time)| (name, (time.as_millis() as u64).into()));
        let fields = [("phase", Value::from(machine.phase().to_string())), ("waitsFor", waits_for.into())];
        fields.into_iter().chain(times).collect()
    }

    fn spawn(&self, request: Request) -> ReplyFuture {
        let state = self.state.clone();
        let caller = self.caller.clone();
        let booting = self.booting.clone();
        Box::pin(async move {
            let config = request.call.arguments.first().unwrap_or(&Value::Undefined);
            let rejected = |why: &dyn std::fmt::Display| CallError::argument("status.spawn", 1, "config", why);
            let address = NodeAddr::from_config(config).map_err(|why| rejected(&why))?;
            // This program itself may let the system choose the port, because it gets the resulting address.
            if address.port() == 0 && request.call.context.outside {
                return Err(rejected(&"the port is 0; state the port that the new node is to listen on"));
            }
            let permit = state.admission.admit_child(&request.call.context)?;
            let config = config.as_object().cloned().unwrap_or_default();
            let left = request.origin().time_left();
            let in_turn = async {
                let _turn = booting.acquire().await;
                boot(&state, &caller, config, permit).await
            };
            // The time is a sixteenth shorter than the caller waits, so that the caller gets the error.
            let booted = timeout(state.clock.to_real(left - left / 16), in_turn).await;
            let late =
                |_| CallError::new(ErrorKind::DeadlineExceeded, "the new node did not start within the deadline");
            let booted = booted.map_err(late)??;
            let child = NodeAddr::from_value(&booted)?;
            if let Some(membership) = &caller.wiring().actors.membership {
                membership
                    .deliver(Greet { child: child.clone(), timeout: request.origin().time_left() * 3 / 4 })
                    .await?;
            }
            caller.wiring().actors.groups.deliver(Meet(child)).await?;
            value(booted)
        })
    }
}

/// Drains the node, and answers with what it could not hand over. That is an error if the caller `is_strict`.
async fn drain(actors: Arc<Addresses>, stage: Arc<Stage>, is_strict: bool) -> Reply {
    actors.lifecycle.deliver(Advance(Input::Drain)).await?;
    stage.until(Lifecycle::has_departed).await;
    let kept = stage.borrow().kept().clone();
    let answer = Object::from_iter([(
        "notHandedOver",
        kept.iter().map(|(part, what)| (part.as_str(), what.as_str())).collect::<Object>(),
    )]);
    if is_strict && !kept.is_empty() {
        let why = format!(
            "the node ends without having handed over everything: {}",
            Vec::from_iter(kept.into_values()).join("; ")
        );
        return Err(CallError::other(why).caused_by(answer.into()));
    }
    value(answer)
}

/// Starts a node, and waits until it has called back or died. Dropping the future before that kills the node. The node has its place
/// until it ends.
async fn boot(state: &NodeState, caller: &Caller, mut config: Object, permit: Permit) -> Result<Value, CallError> {
    let unsupported = || CallError::new(ErrorKind::Unsupported, "this node cannot start other nodes");
    let launcher = state.launcher.as_ref().ok_or_else(unsupported)?;
    let (sender, receiver) = oneshot::channel();
    let sender = RefCell::new(Some(sender));
    let callback = move |arguments: Vec<Value>| -> CallbackFuture {
        if let Some(sender) = sender.borrow_mut().take() {
            // The receiver may have been dropped.
            let _ = sender.send(arguments);
        }
        Box::pin(async { Ok(Value::Null) })
    };
    let message = AddCallback { lasting: Lasting::Once, callback: Box::new(callback) };
    let name = caller.wiring().actors.routes.deliver(message).await??;
    let callback = stub::function(&state.me, &name, "call");
    let on_start = compose_on_start(config.get("onStart"), callback);
    config.insert("onStart", Value::Function(on_start));

    let Launched { died, kill, born } = launcher.launch(&Value::Object(config))?;
    let mut guard = KillOnDrop(Some(kill));
    let mut died = died;
    let spawn_failed = |message: String, stderr: String| {
        CallError::new(ErrorKind::SpawnFailed, message).caused_by(Value::from(stderr))
    };
    tokio::select! {
        biased;
        called = receiver => {
            let mut arguments = called.unwrap_or_default().into_iter();
            match (arguments.next().unwrap_or_default(), arguments.next().unwrap_or_default()) {
                (error, config) if error.is_nullish() => {
                    guard.0 = None;
                    if let Ok(node) = NodeAddr::from_value(&config) {
                        born(node);
                    }
                    crate::runtime::task::spawn(async move {
                        died.await;
                        drop(permit);
                    });
                    Ok(config)
                }
                (error, _) => {
                    let why = CallError::from_value(error);
                    let stderr = timeout(state.clock.to_real(STDERR_TIMEOUT), died).await.unwrap_or_default();
                    Err(spawn_failed(format!("the new node could not start: {why}"), stderr))
                }
            }
        }
        stderr = &mut died => {
            let last = stderr.lines().last().unwrap_or("it printed no error").to_owned();
            Err(spawn_failed(format!("the new node died before it was up: {last}"), stderr))
        }
    }
}

/// Kills a new node unless it has started.
struct KillOnDrop(Option<Box<dyn FnOnce()>>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if let Some(kill) = self.0.take() {
            kill();
        }
    }
}

/// Composes the `onStart` of a spawned node: the caller's own part, which runs on the new node, and then the callback, which
/// runs on this node. An error is passed to the callback.
fn compose_on_start(own: Option<&Value>, callback: Function) -> Function {
    let (own, given) = match own {
        // A stub would send the server to its node, and a callback of two parameters would take it for an error.
        Some(Value::Function(own)) => (own.source(), "...(own.length === 1 ? [global.distribution.node.server] : [])"),
        // A string was written by a person, who expects the server as the argument.
        Some(Value::String(own)) => (own.as_str(), "global.distribution.node.server"),
        _ => return callback,
    };
    let callback = callback.source();
    Function::new(format!(
        "(error) => {{ const own = ({own}); const callback = ({callback}); \
         if (error) {{ callback(error, null, () => {{}}); return; }} \
         try {{ own({given}); }} catch (thrown) {{ callback(thrown, null, () => {{}}); return; }} \
         callback(null, global.distribution.node.config, () => {{}}); }}"
    ))
}

impl Actor for Status {
    type Context = Context<Status>;
}

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 5] = ["drain", "get", "ready", "spawn", "stop"];

impl Handler<Request> for Status {
    type Result = Response;

    fn handle(&mut self, request: Request, _: &mut Context<Status>) -> Response {
        let option = |name| request.call.arguments.first().and_then(|options| options.get(name));
        let asks_for = |name| option(name) == Some(&Value::Boolean(true));
        match request.call.method.as_str() {
            "get" => {
                let arguments = &request.call.arguments;
                let key = arguments.first().unwrap_or(&Value::Undefined);
                let argument = arguments.get(1);
                match self.ask_features(key, argument, &request) {
                    Some(reply) => Response::Later(reply),
                    None => Response::Now(self.get(key, argument)),
                }
            }
            "spawn" => Response::Later(self.spawn(request)),
            "drain" if option("strict").is_some_and(|strict| !matches!(strict, Value::Boolean(_))) => {
                Response::Now(Err(CallError::argument("status.drain", 1, "options", "`strict` is true or false")))
            }
            "drain" if asks_for("wait") || asks_for("strict") => {
                let wiring = self.caller.wiring();
                Response::Later(Box::pin(drain(wiring.actors.clone(), wiring.stage.clone(), asks_for("strict"))))
            }
            "ready" if self.caller.wiring().stage.phase() == Phase::Left => {
                let why = format!("{} has left its cluster; `chinwag join HOST:PORT` brings it back", self.state.me);
                Response::Now(Err(CallError::new(ErrorKind::Unsupported, why)))
            }
            change @ ("drain" | "ready" | "stop") => {
                let me = self.state.me.to_value();
                let lifecycle = &self.caller.wiring().actors.lifecycle;
                let delivery = match change {
                    "drain" => lifecycle.deliver(Advance(Input::Drain)),
                    "ready" => lifecycle.deliver(Advance(Input::Override)),
                    _ => lifecycle.deliver(Stop),
                };
                Response::Later(Box::pin(async move { delivery.await.and_then(|()| value(me)) }))
            }
            other => Response::Now(Err(unknown_method("status", other))),
        }
    }
}
