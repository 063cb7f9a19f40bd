//! Finds what answers a call, and sends the call there.
//!
//! ```text
//! a caller on another thread, a service   -> Request -> Routes (the actor) -> Router
//! the server, on the node's own thread    -> Router
//! ```
//!
//! Each actor between a request and its answer costs two turns of the thread. Under many small requests these were a quarter of
//! what the node did, so the server on the node's own thread uses the router without its actor.

use std::{cell::RefCell, panic::AssertUnwindSafe, rc::Rc};

use actix::prelude::RecipientRequest;
use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind, Reply, Rights},
    durable::Service,
    identity::{Gid, is_path_segment},
    value::{Function, Object, Text, Value},
};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use super::{
    published::Published,
    table::{MAX_SERVICES, Table, Target},
};
use crate::{
    cluster::providers::{name_in, offer_key, offered_in},
    limits::permit::Permit,
    outbound::choice,
    request::{Origin, ReplyFuture, Request, Response, ready, stub, value},
    runtime::{
        errors::{crashed, deadline_exceeded, unknown_method},
        time_limit::{TimeLimit, in_time},
    },
    scripts::{Change, ShippedService},
    telemetry::meters::Meter,
    wiring::{
        caller::Caller,
        doors::Answers,
        messages::{Admitted, Lasting, Reconcile},
        state::NodeState,
    },
};

/// Finds what answers a call.
pub(crate) struct Router {
    pub(super) state: Rc<NodeState>,
    pub(super) caller: Caller,
    pub(super) table: Rc<RefCell<Table>>,
    /// The offered actors that shipped code sees.
    published: RefCell<Published>,
}

impl Answers for Router {
    fn answer(&self, request: Request) -> Response {
        let permit = self.state.admission.admit_here(&request.call);
        self.answer_admitted(request, permit)
    }
}

impl Router {
    pub(crate) fn new(state: Rc<NodeState>, caller: Caller, table: Rc<RefCell<Table>>) -> Router {
        Router { state, caller, table, published: RefCell::default() }
    }

    /// Answers a call if it was admitted.
    pub(super) fn answer_admitted(&self, request: Request, permit: Result<Option<Permit>, CallError>) -> Response {
        match permit {
            Ok(permit) => self.answer_within(request, permit),
            Err(busy) => Response::Now(Err(busy)),
        }
    }

    /// Answers a call within its deadline. Its place among the calls under way is free when it is answered.
    pub(super) fn answer_within(&self, request: Request, permit: Option<Permit>) -> Response {
        self.state.counts.set(self.state.counts.get() + 1);
        let request = match self.forward(request) {
            Dispatch::Answered(reply) => return Response::Now(reply),
            Dispatch::Forwarded(forwarded) => return forwarded.response(permit),
            Dispatch::Unhandled(request) => request,
        };
        let deadline = request.deadline;
        let (gid, service, method) =
            (request.call.gid.clone(), request.call.service.clone(), request.call.method.clone());
        let answer = match self.unstarted_group(&request.call) {
            None => self.route(request),
            Some(gid) => Response::Later(self.start_group(gid, request)),
        };
        match answer {
            Response::Now(reply) => Response::Now(reply),
            Response::Later(answer) => Response::Later(Box::pin(async move {
                let _permit = permit;
                let name = || format!("{gid}.{service}.{method}");
                // what writes a result is the application's, and may panic
                match in_time(TimeLimit::At(deadline), AssertUnwindSafe(answer).catch_unwind()).await {
                    Some(Ok(reply)) => reply,
                    Some(Err(_)) => Err(crashed(&name())),
                    None => Err(deadline_exceeded(&name())),
                }
            })),
        }
    }

    /// Answers a call on a group whose services have been started for it.
    pub(super) fn answer_started(&self, request: Request) -> Response {
        match self.forward(request) {
            Dispatch::Answered(reply) => Response::Now(reply),
            Dispatch::Forwarded(forwarded) => forwarded.response(None),
            Dispatch::Unhandled(request) => self.route(request),
        }
    }

    /// Forwards a call to the actor that answers it. Returns the call unhandled if no actor does.
    fn forward(&self, request: Request) -> Dispatch {
        let call = &request.call;
        if let Some(id) = &call.context.request {
            log::debug!(target: "chinwag::routes", request:% = id; "{id}: {call}");
        }
        // This actor cannot wait for itself, so it answers its own methods directly.
        if call.gid.is_local() && call.service == "routes" {
            return Dispatch::Unhandled(request);
        }
        let mut table = self.table.borrow();
        let mut found = table.find(&call.gid, &call.service);
        if let Ok(Target::OnDemand { start, .. }) = found {
            let start = start.clone();
            drop(table);
            start();
            table = self.table.borrow();
            found = table.find(&call.gid, &call.service);
        }
        let Ok(Target::Actor { recipient, here, name, methods, meters, .. }) = found else {
            return Dispatch::Unhandled(request);
        };
        let position = methods.iter().position(|method| *method == call.method);
        let Some((method, meter)) = position.and_then(|at| Some((at, meters.get(at)?))) else {
            return Dispatch::Unhandled(request);
        };
        let meter = meter.get_or_init(|| self.state.meters.of(&call.gid, name, &call.method)).clone();
        let (gid, service, methods) = (call.gid.clone(), name.clone(), methods.clone());
        let (deadline, began) = (request.deadline, request.began());
        let reply = match here.clone().filter(|here| here.is_ready()) {
            // This only puts the call into the actor's mailbox.
            None => Sent::Mailbox(recipient.send(request)),
            Some(here) => {
                // the method is the application's, and may do anything
                drop(table);
                match here.run(request) {
                    Response::Later(reply) => Sent::Begun(reply),
                    Response::Now(reply) => {
                        meter.count(began.elapsed(), reply.is_err());
                        return Dispatch::Answered(reply);
                    }
                }
            }
        };
        Dispatch::Forwarded(ForwardedCall { gid, service, methods, method, deadline, meter, began, reply })
    }

    /// Returns the group whose services the call needs, if this node knows the group and has not started its services yet.
    fn unstarted_group(&self, call: &Call) -> Option<Gid> {
        let is_unstarted =
            |gid: &Gid| !self.table.borrow().is_running(gid) && self.state.groups.borrow().entry(gid).is_ok();
        if !call.gid.is_local() {
            return is_unstarted(&call.gid).then(|| call.gid.clone());
        }
        let position = match (call.service.as_str(), call.method.as_str()) {
            ("routes", "get" | "rem") => 0,
            ("routes", "put") => 1,
            _ => return None,
        };
        let (gid, _) = service_name(&call.method, position + 1, call.arguments.get(position)?).ok()?;
        (!gid.is_local() && is_unstarted(&gid)).then_some(gid)
    }

    /// Starts a group's services and then routes the call.
    fn start_group(&self, gid: Gid, request: Request) -> ReplyFuture {
        let doors = self.caller.doors().clone();
        Box::pin(async move {
            doors.lifecycle.deliver(Reconcile(gid)).await?;
            doors.routes.deliver(Admitted(request)).await?
        })
    }

    /// Answers a call that no actor answers, and counts it.
    fn route(&self, request: Request) -> Response {
        let (meter, began) = (self.meter(&request.call), request.began());
        match self.answer_here(request) {
            Response::Now(reply) => {
                meter.count(began.elapsed(), reply.is_err());
                Response::Now(reply)
            }
            Response::Later(reply) => Response::Later(Box::pin(async move {
                let reply = reply.await;
                meter.count(began.elapsed(), reply.is_err());
                reply
            })),
        }
    }

    /// The counts of the method of a call that no actor answers. Callbacks have names of their own, and count as one.
    fn meter(&self, call: &Call) -> Rc<Meter> {
        let (table, meters) = (self.table.borrow(), &self.state.meters);
        let is_known = match table.find(&call.gid, &call.service) {
            Ok(Target::Callback { .. } | Target::ScriptCallback(_)) => return meters.of(&call.gid, "callback", "call"),
            Ok(Target::Shipped { service, .. }) => service.object().get(&call.method).is_some(),
            Ok(Target::Actor { methods, .. } | Target::OnDemand { methods, .. } | Target::Offered { methods, .. }) => {
                methods.contains(&call.method)
            }
            Err(_) => false,
        };
        if is_known { meters.of(&call.gid, &call.service, &call.method) } else { meters.other(&call.gid) }
    }

    fn answer_here(&self, request: Request) -> Response {
        let call = &request.call;
        if call.gid.is_local() && call.service == "routes" {
            let reply = self.answer_itself(&request.call);
            let is_put = call.method == "put" && PutOptions::of(call).permanent;
            let saving = self.state.saving.as_ref().filter(|_| is_put && reply.is_ok());
            let Some(saving) = saving.cloned() else { return Response::Now(reply) };
            let saved = saving.saved();
            return Response::Later(Box::pin(async move {
                saved.await;
                let unsaved =
                    "routes.put: the service is there, but not permanent until this node can write to its disk again";
                if saving.is_failing() { Err(CallError::other(unsaved)) } else { reply }
            }));
        }
        let found = self.table.borrow().find(&call.gid, &call.service).cloned();
        match found {
            Err(error) if self.is_offered(&call.gid, &call.service) => {
                let caller = self.caller.on_behalf_of(request.origin());
                Response::Later(Box::pin(choice::perform(caller, request.call, error)))
            }
            Err(error) => Response::Now(Err(self.state.scripts.take_lost(&call.service).unwrap_or(error))),
            // `forward` handles every method that the actor has.
            Ok(Target::Actor { .. } | Target::OnDemand { .. }) => {
                Response::Now(Err(unknown_method(&call.service, &call.method)))
            }
            Ok(Target::Callback { lasting, callback }) => {
                if call.method != "call" {
                    return Response::Now(Err(unknown_method(&call.service, &call.method)));
                }
                if lasting == Lasting::Once {
                    self.table.borrow_mut().remove(&call.service);
                }
                let answer = callback(request.call.arguments);
                Response::Later(Box::pin(async move { answer.await.map(Answer::Value) }))
            }
            Ok(Target::Offered { offered, .. }) => offered.perform(request),
            Ok(Target::Shipped { service, .. }) => {
                let (origin, mut request) = (request.origin().limited_to(service.rights), request);
                if let Err(refused) = self.read_options(&mut request.call) {
                    return Response::Now(Err(refused));
                }
                match service.object().get(&request.call.method) {
                    Some(Value::Function(function)) if stub::remote(function).is_some() => {
                        Response::Later(self.apply(function, request.call.arguments, origin))
                    }
                    Some(Value::Function(_) | Value::Native(_)) => {
                        let Call { method, arguments, .. } = request.call;
                        self.publish_groups();
                        Response::Later(self.state.scripts.call_method(service, &method, arguments, origin))
                    }
                    _ => Response::Now(Err(unknown_method(&request.call.service, &request.call.method))),
                }
            }
            Ok(Target::ScriptCallback(rights)) => {
                if call.method != "call" {
                    return Response::Now(Err(unknown_method(&call.service, &call.method)));
                }
                let origin = request.origin().limited_to(rights);
                self.publish_groups();
                Response::Later(self.state.scripts.call_registered(
                    &request.call.service,
                    request.call.arguments,
                    origin,
                ))
            }
        }
    }

    /// Whether a member says that it offers an actor of this name in a group.
    fn is_offered(&self, gid: &Gid, name: &str) -> bool {
        let keys = [offer_key(name), offer_key(&name_in(gid, name))];
        let known = self.caller.doors().facts.known();
        !gid.is_local() && known.members.values().any(|member| keys.iter().any(|key| member.entries.contains_key(key)))
    }

    /// Makes the groups whose services have not been started yet visible to shipped code, and the actors that members offer.
    pub(super) fn publish_groups(&self) {
        if !self.state.scripts.enabled() {
            return;
        }
        self.publish_unstarted_groups();
        self.published.borrow_mut().refresh(self.caller.doors(), &self.state, &self.table.borrow());
    }

    fn publish_unstarted_groups(&self) {
        let groups = self.state.groups.borrow();
        let directory = self.state.scripts.directory();
        // Groups with running services are in the directory already. Checking first keeps this cheap for each shipped call.
        let unknown: Vec<&Gid> = groups.names().filter(|gid| !directory.knows(gid.as_str())).collect();
        if unknown.is_empty() {
            return;
        }
        for gid in unknown {
            if let Ok(entry) = groups.entry(gid) {
                directory.configure(&entry.config);
            }
            for (service, methods) in self.state.group_services.iter() {
                let (gid, service, methods) = (gid.to_string(), service.clone(), methods.clone());
                directory.change(Change::SetService { gid, service, methods });
            }
        }
    }

    /// Calls a function that arrived as text.
    pub(super) fn apply(&self, function: &Function, arguments: Vec<Value>, origin: Origin) -> ReplyFuture {
        let Some(remote) = stub::remote(function) else {
            self.publish_groups();
            return self.state.scripts.call_function(function, arguments, origin);
        };
        let Some(to) = remote.node else {
            return ready(Err(CallError::new(ErrorKind::BadArgument, "the stub names no node")));
        };
        let caller = self.caller.on_behalf_of(origin);
        let call = Call::new(remote.gid, remote.service, remote.method, arguments);
        Box::pin(async move { caller.call_on(&to, call).await })
    }

    /// Answers a call on the service `routes`.
    fn answer_itself(&self, call: &Call) -> Reply {
        let argument = |index: usize| call.arguments.get(index).unwrap_or(&Value::Undefined);
        match call.method.as_str() {
            "get" => {
                let (gid, name) = service_name("get", 1, argument(0))?;
                if argument(0).get("schema") == Some(&Value::Boolean(true)) {
                    return self.schemas(&gid, &name);
                }
                match self.table.borrow().find(&gid, &name) {
                    Ok(target) => self.describe(&gid, &name, target),
                    Err(unknown) => self.describe_offered(&gid, &name).ok_or(unknown),
                }
            }
            "put" => {
                let (gid, name) = service_name("put", 2, argument(1))?;
                self.put(argument(0), &gid, &name, PutOptions::of(call))?;
                value(argument(1).clone())
            }
            "rem" => {
                let (gid, name) = service_name("rem", 1, argument(0))?;
                let mut table = self.table.borrow_mut();
                table.check_free(&gid, &name)?;
                if let Some(saving) = &self.state.saving {
                    saving.forget_service(&gid, &name);
                }
                self.state_offer(&gid, &name, None)?;
                let removed = if gid.is_local() { table.remove(&name) } else { table.remove_of(&gid, &name) };
                match removed {
                    Some(removed) => self.describe(&gid, &name, &removed),
                    None => value(Value::Undefined),
                }
            }
            other => Err(unknown_method("routes", other)),
        }
    }

    pub(super) fn put(
        &self,
        service: &Value,
        gid: &Gid,
        name: &str,
        PutOptions { permanent, offered, rights }: PutOptions,
    ) -> Result<(), CallError> {
        if offered && !gid.is_local() {
            let why = "a service of a group cannot be offered, only one that nodes have themselves".to_owned();
            return Err(CallError::argument("routes.put", 2, "name", why));
        }
        if permanent && self.state.saving.is_none() {
            let message = format!(
                "routes.put: {name} cannot be permanent, because this node has no folder for its state (--data-dir)"
            );
            return Err(CallError::new(ErrorKind::Unsupported, message));
        }
        let rejected = |why: String| CallError::argument("routes.put", 1, "service", why);
        let methods = service
            .as_object()
            .ok_or_else(|| rejected(format!("expected an object of functions, got {}", service.type_name())))?;
        if methods.len() > MAX_SERVICES {
            return Err(rejected(format!("a service has at most {MAX_SERVICES} keys")));
        }
        if !self.state.scripts.enabled() && methods.values().any(needs_engine) {
            let message = format!("routes.put: this node runs no shipped functions, and {name} contains some");
            return Err(CallError::new(ErrorKind::Unsupported, message));
        }
        let callable = |(key, value): (&str, &Value)| {
            matches!(value, Value::Function(_) | Value::Native(_)).then(|| key.to_owned())
        };
        let methods: Vec<String> = methods.iter().filter_map(callable).collect();
        self.table.borrow().check_free(gid, name)?;
        let before = self.stated_offer(name);
        let stated = offered.then(|| methods.iter().map(|name| Value::from(name.as_str())).collect::<Vec<_>>().into());
        self.state_offer(gid, name, stated)?;
        let shipped = Rc::new(ShippedService::new(service.clone()).limited_to(rights));
        let put = self.table.borrow_mut().put(gid, name, shipped, methods);
        if let Err(refused) = put {
            self.state_offer(gid, name, before)?;
            return Err(refused);
        }
        match &self.state.saving {
            Some(saving) if permanent => {
                let service =
                    Service { gid: gid.clone(), name: name.to_owned(), service: service.clone(), offered, rights };
                saving.keep_service(&service).map_err(|why| rejected(why.to_string()))
            }
            Some(saving) => {
                saving.forget_service(gid, name);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Returns what this node says of a service that it offers: the names of the methods.
    fn stated_offer(&self, name: &str) -> Option<Value> {
        let doors = self.caller.doors();
        doors.facts.known().members.get(&doors.me.key())?.entries.get(offer_key(name).as_str()).cloned()
    }

    /// Tells the members that this node offers a service with these methods, or that it no longer does. Has no effect for the service
    /// of a group, which is not offered.
    fn state_offer(&self, gid: &Gid, name: &str, methods: Option<Value>) -> Result<(), CallError> {
        let doors = self.caller.doors();
        if gid.is_local() && doors.facts.set(doors.me.key(), &offer_key(name), methods)? {
            let doors = doors.clone();
            crate::runtime::task::spawn(async move { doors.spread_facts().await });
        }
        Ok(())
    }

    /// Reads the options of a call on a service of functions that this node offers, and leaves the message. An offered function is
    /// called as an offered actor is.
    fn read_options(&self, call: &mut Call) -> Result<(), CallError> {
        if call.arguments.len() > 1 && call.gid.is_local() && self.stated_offer(&call.service).is_some() {
            let name = format!("{}.{}", call.service, call.method);
            choice::check_tags(self.caller.doors(), &name, call.arguments.get(1))?;
            call.arguments.truncate(1);
        }
        Ok(())
    }

    /// Returns the JSON schemas of the messages that an actor takes, by method. A method whose offer states none has `null`.
    fn schemas(&self, gid: &Gid, name: &str) -> Reply {
        let offers = &self.caller.doors().offers;
        let unknown = || {
            let message = format!("this node offers no actor {name}; ask a node that does for the schemas");
            CallError::new(ErrorKind::NoOffer, message)
        };
        value(offers.find(&name_in(gid, name)).or_else(|| offers.find(name)).ok_or_else(unknown)?.schemas())
    }

    /// Returns an actor that members of a group offer, as other nodes see it.
    fn describe_offered(&self, gid: &Gid, name: &str) -> Option<Answer> {
        let members = self.state.groups.borrow().get(gid).ok().filter(|_| !gid.is_local())?;
        let mut offered = offered_in(&self.caller.doors().facts.known(), &members, gid);
        let methods = offered.remove(name)?;
        let stub = |method: &String| Value::Function(stub::function_of(&self.state.me, gid, name, method));
        let stubs: Object = methods.iter().map(|method| (method.as_str(), stub(method))).collect();
        Some(Answer::Value(stubs.into()))
    }

    /// Returns a service as other nodes see it.
    fn describe(&self, gid: &Gid, name: &str, target: &Target) -> Reply {
        let stub = |method: &str| Value::Function(stub::function_of(&self.state.me, gid, name, method));
        match target {
            Target::Shipped { service, .. } => value(service.object().clone()),
            Target::Callback { .. } | Target::ScriptCallback(_) => {
                value([("call", stub("call"))].into_iter().collect::<Object>())
            }
            Target::Actor { methods, .. } | Target::OnDemand { methods, .. } | Target::Offered { methods, .. } => {
                value(methods.iter().map(|method| (method.as_str(), stub(method))).collect::<Object>())
            }
        }
    }
}

/// How a service is put.
#[derive(Clone, Copy)]
pub(super) struct PutOptions {
    /// The service outlives the process.
    pub permanent: bool,
    /// The node offers the service to the members.
    pub offered: bool,
    /// The rights of the caller.
    pub rights: Rights,
}

impl PutOptions {
    fn of(put: &Call) -> PutOptions {
        let name = put.arguments.get(1);
        let asks_for = |option| name.and_then(|name| name.get(option)) == Some(&Value::Boolean(true));
        PutOptions { permanent: asks_for("permanent"), offered: asks_for("offered"), rights: put.context.rights }
    }
}

/// Whether a value is a function that needs the script engine, because it is not a stub.
fn needs_engine(value: &Value) -> bool {
    match value {
        Value::Function(function) => stub::remote(function).is_none(),
        Value::Native(_) => true,
        _ => false,
    }
}

/// What `forward` did with a call.
#[allow(clippy::large_enum_variant, reason = "it is taken apart at once, and a box would cost each call an allocation")]
enum Dispatch {
    Answered(Reply),
    Forwarded(ForwardedCall),
    /// No actor answers the call: it is for a callback, a shipped function or this actor itself, or it is an error.
    Unhandled(Request),
}

/// A call that an actor has yet to answer. Holds the parts of its name, which is only needed for an error.
struct ForwardedCall {
    gid: Gid,
    service: Rc<str>,
    methods: Rc<[Text]>,
    method: usize,
    deadline: Instant,
    meter: Rc<Meter>,
    began: Instant,
    reply: Sent,
}

/// Where such a call is.
#[allow(clippy::large_enum_variant, reason = "a box would cost each call through a mailbox an allocation")]
enum Sent {
    /// It is in the mailbox.
    Mailbox(RecipientRequest<Request>),
    /// The method has begun.
    Begun(ReplyFuture),
}

impl Sent {
    /// Waits for the reply. Returns `None` if the actor has panicked or ended.
    async fn reply(self) -> Option<Reply> {
        match self {
            Sent::Mailbox(reply) => reply.await.ok(),
            Sent::Begun(reply) => AssertUnwindSafe(reply).catch_unwind().await.ok(),
        }
    }
}

impl ForwardedCall {
    fn response(self, permit: Option<Permit>) -> Response {
        Response::Later(Box::pin(async move {
            let _permit = permit;
            let ForwardedCall { gid, service, methods, method, deadline, meter, began, reply } = self;
            let name = || format!("{gid}.{service}.{}", methods[method]);
            let reply = match in_time(TimeLimit::At(deadline), reply.reply()).await {
                Some(Some(reply)) => reply,
                Some(None) => Err(crashed(&name())),
                None => Err(deadline_exceeded(&name())),
            };
            meter.count(began.elapsed(), reply.is_err());
            reply
        }))
    }
}

/// Reads the name of a service from a string or from `{service[, gid]}`.
fn service_name(method: &str, position: usize, argument: &Value) -> Result<(Gid, String), CallError> {
    let rejected = |why: String| CallError::argument(&format!("routes.{method}"), position, "name", why);
    let text = |value: Option<&Value>| value.and_then(Value::as_str).map(str::to_owned);
    let (gid, name) = match argument {
        Value::Object(object) => {
            let gid = text(object.get("gid")).map_or_else(|| Ok(Gid::local()), Gid::new);
            (gid.map_err(|why| rejected(why.to_string()))?, text(object.get("service")))
        }
        other => (Gid::local(), text(Some(other))),
    };
    let name = name.ok_or_else(|| rejected(format!("expected a name, got {}", argument.type_name())))?;
    if !is_path_segment(&name) {
        let shown: String = name.chars().take(64).collect();
        return Err(rejected(format!("{shown:?} is not the name of a service")));
    }
    Ok((gid, name))
}
