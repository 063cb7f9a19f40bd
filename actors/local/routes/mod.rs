//! `local.routes`: maps names to services. Its actor alone changes the route table, and is also the mailbox of the pipeline in `dispatch/`.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `get(name or {service[, gid]})` | the service, as an object of functions | unknown service |
//! | `get({service[, gid], schema: true})` | the JSON schemas of the messages that an offered actor takes | this node does not offer it |
//! | `put(service, name or {service[, gid][, permanent][, offered]})` | the name, as it was given | unknown group, or the name is built in, or the service is not an object of functions, has a syntax error or takes too much memory |
//! | `rem(name or {service[, gid]})` | the removed service, or `undefined` if there was none | the name is built in |
//!
//! A service that is put with `permanent: true` is there again after a restart of the node, which needs a folder for its state
//! (`--data-dir`). The answer comes once the service is on the disk.
//!
//! A service that is put with `offered: true` is offered to the members, as the actors of applications are: a call on a group that
//! has no service of that name goes to one of the nodes that offer it. Its functions take one argument, the message.
//!
//! `get` returns a service written in Rust as stubs that call it here. A node that runs no shipped code accepts a service only
//! if all its functions are stubs, which need no script engine.

mod functions;
mod methods;
mod published;
mod running;

use std::{rc::Rc, time::Duration};

use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture};
use chinwag_protocol::{
    call::{Answer, CallError},
    durable::Service,
    packed::Packed,
};
use rand::{SeedableRng, rngs::ChaCha8Rng};
use tokio::time::Instant;

use self::methods::PutOptions;
pub(crate) use self::methods::{RouteMethods, TableGuard};
pub use crate::dispatch::table::{MAX_CALLBACKS, MAX_SERVICES};
use crate::{
    request::{ReplyFuture, Request, Response, Source, answer_while_awaited},
    runtime::thread_bound::ThreadBound,
    scripts::Job,
    wiring::{
        messages::{
            AddCallback, Apply, Cross, Crossed, Dispatch, DispatchPacked, Evaluate, InterruptScripts, Lasting,
            NameAndChance, ScriptsIdle, StartService,
        },
        node_wiring::Ingress as _,
    },
};

/// How long an unused callback that can be called once is kept. A guess: longer than any deadline.
pub const UNCLAIMED: Duration = Duration::from_mins(15);

/// What starts each built-in actor that starts when it is first needed, by its name.
pub(crate) type Starters = Rc<[(&'static str, Rc<dyn Fn()>)]>;

/// The actor that routes calls to services.
pub(crate) struct Routes {
    routes: RouteMethods,
    starters: Starters,
    /// The services that the former process was given permanently. The first instance of the actor puts them.
    permanent: Vec<Service>,
    /// Whether the timer that expires callbacks is running.
    expiry_scheduled: bool,
}

impl Routes {
    pub(crate) fn new(routes: RouteMethods, starters: Starters, permanent: Vec<Service>) -> Routes {
        Routes { routes, starters, permanent, expiry_scheduled: false }
    }

    /// Expires callbacks that were not called in time. One timer serves all callbacks.
    fn expire_callbacks(&mut self, context: &mut Context<Routes>) {
        let now = Instant::now();
        let next = self.routes.table.borrow_mut().expire_callbacks(now);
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
        for Service { gid, name, service, offered, rights } in std::mem::take(&mut self.permanent) {
            if let Err(why) = self.routes.put(&service, &gid, &name, PutOptions { permanent: true, offered, rights }) {
                log::error!(
                    target: "chinwag::data", cause:% = why;
                    "the permanent service {name} cannot be put again: {why}"
                );
            }
        }
        self.expire_callbacks(context);
        // an error means that the actor was replaced, which shares the pipeline with this one
        let _ = self.routes.caller.wiring().shortcuts.pipeline.set(ThreadBound::new(self.routes.pipeline.clone()));
    }
}

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 3] = ["get", "put", "rem"];

impl Handler<Dispatch> for Routes {
    type Result = Response;

    fn handle(&mut self, Dispatch(source, request): Dispatch, _: &mut Context<Routes>) -> Response {
        self.routes.pipeline.clone().run(source, request)
    }
}

impl Handler<DispatchPacked> for Routes {
    type Result = Response<Packed>;

    fn handle(
        &mut self,
        DispatchPacked(source, request, message): DispatchPacked,
        _: &mut Context<Routes>,
    ) -> Response<Packed> {
        self.routes.pipeline.clone().run_packed(source, request, message)
    }
}

impl Handler<Cross> for Routes {
    type Result = actix::MessageResult<Cross>;

    fn handle(&mut self, Cross(calls): Cross, _: &mut Context<Routes>) -> Self::Result {
        let mut answered = Vec::with_capacity(calls.len());
        // some callers may have given up while the node was busy
        for Crossed { request, answer } in calls.into_iter().filter(|crossed| !crossed.answer.is_closed()) {
            match self.routes.pipeline.clone().run(Source::Server, request) {
                Response::Now(reply) => answered.push((answer, reply)),
                Response::Later(reply) => drop(crate::runtime::task::spawn(answer_while_awaited(reply, answer))),
            }
        }
        actix::MessageResult(answered)
    }
}

impl Handler<StartService> for Routes {
    type Result = ();

    fn handle(&mut self, StartService(name): StartService, _: &mut Context<Routes>) {
        for (_, start) in self.starters.iter().filter(|(of, _)| *of == name) {
            start();
        }
    }
}

impl Handler<Apply> for Routes {
    type Result = Response;

    fn handle(&mut self, message: Apply, _: &mut Context<Routes>) -> Response {
        Response::Later(self.routes.functions.apply(&message.function, message.arguments, message.origin))
    }
}

impl Handler<NameAndChance> for Routes {
    type Result = actix::MessageResult<NameAndChance>;

    fn handle(&mut self, _: NameAndChance, _: &mut Context<Routes>) -> Self::Result {
        let name = self.routes.state.uuid().to_string();
        actix::MessageResult((name, self.routes.state.chance(ChaCha8Rng::from_rng)))
    }
}

impl Handler<AddCallback> for Routes {
    type Result = Result<String, CallError>;

    fn handle(&mut self, message: AddCallback, context: &mut Context<Routes>) -> Self::Result {
        let name = self.routes.state.uuid().to_string();
        let is_once = message.lasting == Lasting::Once;
        let table = Rc::downgrade(&self.routes.table);
        let callback = move |Request { call, .. }| {
            if let Some(table) = table.upgrade()
                && is_once
            {
                table.borrow_mut().remove(&call.service);
            }
            let answer = (message.callback)(call.arguments);
            Response::Later(Box::pin(async move { answer.await.map(Answer::Value).map_err(CallError::of_handler) }))
        };
        let until = is_once.then(|| self.routes.state.clock.after(UNCLAIMED));
        self.routes.table.borrow_mut().add_callback(&name, Rc::new(callback), until)?;
        if !self.expiry_scheduled {
            self.expire_callbacks(context);
        }
        Ok(name)
    }
}

impl Handler<Evaluate> for Routes {
    type Result = ReplyFuture;

    fn handle(&mut self, Evaluate { script, origin }: Evaluate, _: &mut Context<Routes>) -> ReplyFuture {
        self.routes.functions.publish_groups();
        self.routes.state.scripts.run(Job::Source(script), Vec::new(), origin)
    }
}

impl Handler<InterruptScripts> for Routes {
    type Result = ();

    fn handle(&mut self, _: InterruptScripts, _: &mut Context<Routes>) {
        if let Some(interpreter) = self.routes.state.scripts.interpreter.clone() {
            interpreter.interrupt();
        }
    }
}

impl Handler<ScriptsIdle> for Routes {
    type Result = ResponseFuture<Option<CallError>>;

    fn handle(&mut self, _: ScriptsIdle, _: &mut Context<Routes>) -> Self::Result {
        let scripts = self.routes.state.scripts.clone();
        Box::pin(async move { scripts.idle().await })
    }
}
