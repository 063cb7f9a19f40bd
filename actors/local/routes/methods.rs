//! The methods of `local.routes`.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind, Reply, Rights},
    durable::Service,
    identity::{Gid, is_path_segment},
    value::{Object, Text, Value},
};
use tokio::sync::Mutex;

use super::functions::Functions;
use crate::{
    cluster::{
        offers::Offers,
        providers::{is_unnamed, name_in, offer_key, offered_in},
    },
    dispatch::{
        pipeline::Pipeline,
        route::{Kind, Route},
        table::{MAX_SERVICES, Table},
    },
    request::{Invoke, Origin, Request, Response, stub, value},
    runtime::{
        errors::unknown_method,
        owner::{Owner, Published},
    },
    scripts::{Job, Original, ShippedService},
    wiring::{caller::Caller, state::NodeState},
};

/// The service `routes`, and what it owns. That is kept outside the actor, so that a panic loses none of it.
#[derive(Clone)]
pub(crate) struct RouteMethods {
    pub(super) state: Rc<NodeState>,
    pub(super) caller: Caller,
    pub(super) table: Rc<Owner<Published<Table>>>,
    pub(super) offers: Rc<Owner<Offers>>,
    /// What ends each service and offered actor of the program, by its name.
    pub(super) closers: Rc<RefCell<Closers>>,
    pub(super) pipeline: Rc<Pipeline>,
    pub(super) functions: Rc<Functions>,
    /// Keeps changes of services in order while the engine checks one.
    turn: Rc<Mutex<()>>,
}

type Closers = BTreeMap<String, Box<dyn Fn()>>;

/// Empties the route table when the task of its actor ends, even if the node was never closed. The table, its services and the script
/// engine refer to each other, and would otherwise stay in memory.
pub(crate) struct TableGuard(pub RouteMethods);

impl TableGuard {
    pub(crate) fn methods(&self) -> RouteMethods {
        self.0.clone()
    }
}

impl Drop for TableGuard {
    fn drop(&mut self) {
        self.0.state.scripts.close();
        self.0.caller.wiring().extensions.close();
        if let Some(mut table) = self.0.table.try_borrow_mut() {
            table.clear();
        }
    }
}

impl Invoke for RouteMethods {
    fn invoke(&self, Request { call, .. }: Request) -> Response {
        let position = usize::from(call.method == "put");
        let named = call.arguments.get(position).and_then(|name| service_name(&call.method, position + 1, name).ok());
        let unstarted = named.as_ref().map(|(gid, _)| gid.clone()).filter(|gid| self.pipeline.is_unstarted(gid));
        let is_in_turn = call.method == "get" || self.texts(&call).next().is_none() && self.turn.try_lock().is_ok();
        if unstarted.is_none() && is_in_turn {
            return self.answer(&call);
        }
        let routes = self.clone();
        Response::Later(Box::pin(async move {
            if let Some(gid) = unstarted {
                routes.pipeline.start_group(gid).await?;
            }
            let turn = routes.turn.lock().await;
            routes.check_syntax(&call, named).await?;
            let response = routes.answer(&call);
            drop(turn);
            response.reply().await
        }))
    }
}

impl RouteMethods {
    /// Iterates over the methods that a call puts as text, which no engine of this node has compiled.
    fn texts<'a>(&self, call: &'a Call) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let service = match call.arguments.first() {
            Some(service) if call.method == "put" && self.state.scripts.enabled() => service.as_object(),
            _ => None,
        };
        service.into_iter().flat_map(Object::iter).filter_map(|(name, method)| match method {
            // JavaScript gives that text for a function that is bound or built in
            Value::Function(function) if needs_engine(method) && !function.source().contains("[native code]") => {
                function.original::<Original>().is_none().then(|| (name, function.source()))
            }
            _ => None,
        })
    }

    /// Refuses a service with a syntax error. One that the engine cannot check in half of the call's time is taken, because it may be
    /// the remedy for a service that keeps the engines busy.
    async fn check_syntax(&self, call: &Call, named: Option<(Gid, String)>) -> Result<(), CallError> {
        let (methods, texts): (Vec<_>, Vec<_>) = self.texts(call).map(|(name, text)| (name, text.to_owned())).unzip();
        let Some((gid, name)) = named else { return Ok(()) };
        if texts.is_empty() {
            return Ok(());
        }
        let mut context = call.context.clone();
        context.time_left /= 2;
        let errors = match self
            .state
            .scripts
            .run(Job::Check(texts), Vec::new(), Origin::within(context, self.state.clock))
            .await
        {
            Ok(errors) => errors.into_value(),
            Err(why) => {
                log::warn!(target: "chinwag::scripts", cause:% = why; "the syntax of {gid}.{name} is not checked: {why}");
                return Ok(());
            }
        };
        let mut errors = methods.iter().zip(errors.as_array().into_iter().flat_map(|errors| errors.iter()));
        errors.find_map(|(method, error)| Some((method, error?.as_str()?))).map_or(Ok(()), |(method, error)| {
            Err(CallError::argument("routes.put", 1, "service", format!("{name}.{method} has a syntax error: {error}")))
        })
    }

    /// Takes over the table that the pipeline reads, and lets shipped code call the node.
    pub(crate) fn new(pipeline: Rc<Pipeline>, table: Owner<Published<Table>>, offers: Owner<Offers>) -> RouteMethods {
        let state = pipeline.state.clone();
        let caller = pipeline.caller.clone();
        let table = Rc::new(table);
        table.borrow_mut().open_group(&Gid::local());
        let functions = Rc::new(Functions::new(state.clone(), caller.clone(), table.clone()));
        if let Some(interpreter) = &state.scripts.interpreter {
            interpreter.attach(Rc::new(functions.clone()));
        }
        RouteMethods {
            state,
            caller,
            table,
            offers: Rc::new(offers),
            closers: Rc::default(),
            pipeline,
            functions,
            turn: Rc::default(),
        }
    }

    /// Answers a call. A permanent service is answered once it is on the disk.
    fn answer(&self, call: &Call) -> Response {
        let reply = self.answer_itself(call);
        let is_put = call.method == "put" && PutOptions::of(call).permanent;
        let saving = match &self.state.saving {
            Some(saving) if is_put && reply.is_ok() => saving.clone(),
            _ => return Response::Now(reply),
        };
        let saved = saving.saved();
        Response::Later(Box::pin(async move {
            saved.await;
            let unsaved =
                "routes.put: the service is there, but not permanent until this node can write to its disk again";
            if saving.is_failing() { Err(CallError::other(unsaved)) } else { reply }
        }))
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
                // this is how a monitor that may not register asks for an actor that has only an address
                let wiring = self.caller.wiring();
                if let Some(offered) = wiring.offers.find(&name)
                    && is_unnamed(&name)
                    && gid.is_local()
                {
                    return self.stubs(&gid, &name, offered.methods().map(|method| &method.name));
                }
                match self.table.borrow().find(&gid, &name) {
                    Ok(route) => self.describe(&gid, &name, route),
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
                self.check_free(&gid, &name)?;
                let mut table = self.table.borrow_mut();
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
            matches!(value, Value::Function(_) | Value::Native(_)).then(|| Text::from(key))
        };
        let methods: Vec<Text> = methods.iter().filter_map(callable).collect();
        self.check_free(gid, name)?;
        let before = self.functions.stated_offer(name);
        let stated = offered.then(|| methods.iter().map(|name| Value::from(name.as_str())).collect::<Vec<_>>().into());
        self.state_offer(gid, name, stated)?;
        let shipped = Rc::new(ShippedService::new(service.clone()).limited_to(rights));
        let put = self.table.borrow_mut().put(gid, name, shipped.clone(), self.functions.service(shipped), methods);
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

    /// Tells the members that this node offers a service with these methods, or that it no longer does. Has no effect for the service
    /// of a group, which is not offered.
    fn state_offer(&self, gid: &Gid, name: &str, methods: Option<Value>) -> Result<(), CallError> {
        let wiring = self.caller.wiring();
        if gid.is_local() && wiring.cluster.facts.set(wiring.me.key(), &offer_key(name), methods)? {
            let wiring = wiring.clone();
            crate::runtime::task::spawn(async move { wiring.actors.spread_facts().await });
        }
        Ok(())
    }

    /// Returns the JSON schemas of the messages that an actor takes, by method. A method whose offer states none has `null`.
    fn schemas(&self, gid: &Gid, name: &str) -> Reply {
        let offers = &self.caller.wiring().offers;
        let unknown = || {
            let message = format!("this node offers no actor {name}; ask a node that does for the schemas");
            CallError::new(ErrorKind::NoOffer, message)
        };
        value(offers.find(&name_in(gid, name)).or_else(|| offers.find(name)).ok_or_else(unknown)?.schemas())
    }

    /// Returns an actor that members of a group offer, as other nodes see it.
    fn describe_offered(&self, gid: &Gid, name: &str) -> Option<Answer> {
        let members = self.state.groups.borrow().get(gid).ok()?;
        if gid.is_local() {
            return None;
        }
        let mut offered = offered_in(&self.caller.wiring().cluster.facts.known(), &members, gid);
        let methods = offered.remove(name)?;
        let stub = |method: &String| Value::Function(stub::function_of(&self.state.me, gid, name, method));
        let stubs: Object = methods.iter().map(|method| (method.as_str(), stub(method))).collect();
        Some(Answer::Value(stubs.into()))
    }

    /// Returns a service as other nodes see it.
    fn describe(&self, gid: &Gid, name: &str, route: &Route) -> Reply {
        match &route.kind {
            Kind::Put { service, .. } => value(service.object().clone()),
            _ => self.stubs(gid, name, route.methods.iter()),
        }
    }

    /// Returns an object of functions that call these methods of a service here.
    fn stubs<'a>(&self, gid: &Gid, name: &str, methods: impl Iterator<Item = &'a Text>) -> Reply {
        let stub = |method: &str| Value::Function(stub::function_of(&self.state.me, gid, name, method));
        value(methods.map(|method| (method.as_str(), stub(method))).collect::<Object>())
    }

    /// Checks that a name is neither that of a built-in service of the group nor that of an actor.
    pub(super) fn check_free(&self, gid: &Gid, name: &str) -> Result<(), CallError> {
        if gid.is_local() && is_unnamed(name) && self.offers.find(name).is_some() {
            return Err(CallError::new(ErrorKind::Reserved, format!("{name} is the address of an actor of this node")));
        }
        self.table.borrow().check_free(gid, name)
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
