//! `local.routes`: maps names to services. Every call enters the node here.
//!
//! ```text
//! HTTP, a handle, another service -> Request -> Routes -> an actor, a callback or a shipped function
//! ```
//!
//! | method | answers | error |
//! |---|---|---|
//! | `get(name or {service[, gid]})` | the service, as an object of functions | unknown service |
//! | `get({service[, gid], schema: true})` | the JSON schemas of the messages that an offered actor takes | this node does not offer it |
//! | `put(service, name or {service[, gid][, permanent][, offered]})` | the name, as it was given | unknown group, or the name is built in, or the service is not an object of functions or takes too much memory |
//! | `rem(name or {service[, gid]})` | the removed service, or `undefined` if there was none | the name is built in |
//!
//! A service that is put with `permanent: true` is there again after a restart of the node, which needs a folder for its state
//! (`--data-dir`). The answer comes once the service is on the disk.
//!
//! A service that is put with `offered: true` is offered to the members, as the actors of applications are: a call on a group that
//! has no service of that name goes to one of the nodes that offer it. Its functions take one argument, the message.
//!
//! `get` returns a service written in Rust as stubs that call it here. A node that runs no shipped code accepts a service only
//! if all its functions are stubs, which need no script engine. Admission and deadlines are enforced here and
//! nowhere else.

mod published;
mod router;
mod table;

use std::{cell::RefCell, rc::Rc, time::Duration};

use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture};
use chinwag_protocol::{
    call::{Call, CallError, Reply, Rights},
    durable::Service,
    identity::Gid,
    value::Value,
};
use futures_util::future::LocalBoxFuture;
use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use tokio::time::Instant;

use self::router::PutOptions;
pub(crate) use self::router::Router;
pub use self::table::{MAX_CALLBACKS, MAX_SERVICES};
pub(crate) use self::table::{Table, Target};
use crate::{
    request::{Origin, ReplyFuture, Request, Response, answer_while_awaited},
    runtime::thread_bound::ThreadBound,
    scripts::Host,
    wiring::{
        caller::Caller,
        messages::{
            AddCallback, Admitted, Apply, CallbackFuture, Cross, Crossed, Evaluate, InterruptScripts, NameAndChance,
            PerformMessage, ScriptsIdle, StartService,
        },
    },
};

/// How long an unused callback that can be called once is kept. A guess: longer than any deadline.
pub const UNCLAIMED: Duration = Duration::from_secs(900);

/// The actor that routes calls to services.
pub(crate) struct Routes {
    router: Rc<Router>,
    /// Whether the timer that expires callbacks is running.
    expiry_scheduled: bool,
}

impl Routes {
    pub(crate) fn new(router: Rc<Router>) -> Routes {
        Routes { router, expiry_scheduled: false }
    }

    /// Expires callbacks that were not called in time. One timer serves all callbacks.
    fn expire_callbacks(&mut self, context: &mut Context<Routes>) {
        let now = Instant::now();
        let next = self.router.table.borrow_mut().expire_callbacks(now);
        self.expiry_scheduled = next.is_some();
        if let Some(next) = next {
            context.run_later(next.saturating_duration_since(now), Routes::expire_callbacks);
        }
    }
}

impl Actor for Routes {
    type Context = Context<Routes>;

    /// Restarts the timer, which does not survive a panic. The callbacks do.
    fn started(&mut self, context: &mut Context<Routes>) {
        // nobody can call the node before its permanent services are there
        for Service { gid, name, service, offered, rights } in self.router.state.permanent.take() {
            if let Err(why) = self.router.put(&service, &gid, &name, PutOptions { permanent: true, offered, rights }) {
                log::error!(
                    target: "chinwag::data", cause:% = why;
                    "the permanent service {name} cannot be put again: {why}"
                );
            }
        }
        self.expire_callbacks(context);
        // an error means that the actor was replaced, which shares the router with this one
        let _ = self.router.caller.doors().routes_near.set(ThreadBound::new(self.router.clone()));
    }
}

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 3] = ["get", "put", "rem"];

impl Handler<Request> for Routes {
    type Result = Response;

    fn handle(&mut self, request: Request, _: &mut Context<Routes>) -> Response {
        let permit = self.router.state.admission.admit(&request.call);
        self.router.answer_admitted(request, permit)
    }
}

impl Handler<Cross> for Routes {
    type Result = actix::MessageResult<Cross>;

    fn handle(&mut self, Cross(calls): Cross, _: &mut Context<Routes>) -> Self::Result {
        let doors = self.router.caller.doors().clone();
        let mut answered = Vec::with_capacity(calls.len());
        // some callers may have given up while the node was busy
        for Crossed { mut call, since, answer } in calls.into_iter().filter(|crossed| !crossed.answer.is_closed()) {
            call.context.time_left = call.context.time_left.saturating_sub(doors.clock.since(since));
            match doors.dispatch_here(call) {
                Response::Now(reply) => answered.push((answer, reply)),
                Response::Later(reply) => drop(crate::runtime::task::spawn(answer_while_awaited(reply, answer))),
            }
        }
        actix::MessageResult(answered)
    }
}

impl Handler<PerformMessage> for Routes {
    type Result = Response;

    fn handle(&mut self, PerformMessage(request): PerformMessage, _: &mut Context<Routes>) -> Response {
        self.router.answer_within(request, None)
    }
}

impl Handler<Admitted> for Routes {
    type Result = Response;

    fn handle(&mut self, Admitted(request): Admitted, _: &mut Context<Routes>) -> Response {
        // the first handler of the call holds the permit
        self.router.answer_started(request)
    }
}

impl Handler<StartService> for Routes {
    type Result = ();

    fn handle(&mut self, StartService(name): StartService, _: &mut Context<Routes>) {
        let start = match self.router.table.borrow().find(&Gid::local(), name) {
            Ok(Target::OnDemand { start, .. }) => start.clone(),
            _ => return,
        };
        start();
    }
}

impl Handler<Apply> for Routes {
    type Result = Response;

    fn handle(&mut self, message: Apply, _: &mut Context<Routes>) -> Response {
        Response::Later(self.router.apply(&message.function, message.arguments, message.origin))
    }
}

impl Handler<NameAndChance> for Routes {
    type Result = actix::MessageResult<NameAndChance>;

    fn handle(&mut self, _: NameAndChance, _: &mut Context<Routes>) -> Self::Result {
        let name = self.router.state.uuid().to_string();
        actix::MessageResult((name, self.router.state.chance(ChaCha8Rng::from_rng)))
    }
}

impl Handler<AddCallback> for Routes {
    type Result = Result<String, CallError>;

    fn handle(&mut self, message: AddCallback, context: &mut Context<Routes>) -> Self::Result {
        let name = self.router.state.uuid().to_string();
        let callback = Rc::from(message.callback as Box<dyn Fn(Vec<Value>) -> CallbackFuture>);
        let until = self.router.state.clock.after(UNCLAIMED);
        self.router.table.borrow_mut().add_callback(&name, message.lasting, callback, until)?;
        if !self.expiry_scheduled {
            self.expire_callbacks(context);
        }
        Ok(name)
    }
}

/// The [`Host`] of the script engine on a node.
#[cfg_attr(not(feature = "scripts"), allow(dead_code))]
pub(crate) struct ScriptHost {
    pub caller: Caller,
    pub table: Rc<RefCell<Table>>,
}

impl Host for ScriptHost {
    fn call(&self, origin: Origin, call: Call) -> LocalBoxFuture<'static, Reply> {
        let caller = self.caller.on_behalf_of(origin);
        Box::pin(async move { caller.call(call.gid, &call.service, &call.method, call.arguments).await })
    }

    fn register(&self, name: &str, rights: Rights) -> Result<(), CallError> {
        self.table.borrow_mut().add_script_callback(name, rights)
    }

    fn unregister(&self, names: &[String]) {
        let mut table = self.table.borrow_mut();
        names.iter().for_each(|name| drop(table.remove(name)));
    }
}

impl Handler<Evaluate> for Routes {
    type Result = ReplyFuture;

    fn handle(&mut self, Evaluate { script, origin }: Evaluate, _: &mut Context<Routes>) -> ReplyFuture {
        self.router.publish_groups();
        self.router.state.scripts.evaluate(script, origin)
    }
}

impl Handler<InterruptScripts> for Routes {
    type Result = ();

    fn handle(&mut self, _: InterruptScripts, _: &mut Context<Routes>) {
        self.router.state.scripts.interrupt();
    }
}

impl Handler<ScriptsIdle> for Routes {
    type Result = ResponseFuture<Option<CallError>>;

    fn handle(&mut self, _: ScriptsIdle, _: &mut Context<Routes>) -> Self::Result {
        let scripts = self.router.state.scripts.clone();
        Box::pin(async move { scripts.idle().await })
    }
}
