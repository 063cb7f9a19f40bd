//! Functions as services: objects that users put, and the callbacks of shipped code. They are invoked like any other service.

use std::{cell::RefCell, rc::Rc};

use chinwag_protocol::{
    call::{Call, CallError, DEFAULT_DEADLINE, ErrorKind, Reply, Rights},
    identity::Gid,
    value::{Function, Value},
};
use futures_util::future::LocalBoxFuture;

use super::published::OfferedNames;
use crate::{
    cluster::providers::offer_key,
    dispatch::table::Table,
    request::{Invoke, Origin, ReplyFuture, Request, Response, ready, stub},
    runtime::owner::{Owner, Published},
    scripts::{Change, Host, Job, ShippedService},
    wiring::{caller::Caller, state::NodeState, tags::check_tags},
};

/// Calls functions that arrived as text.
pub(crate) struct Functions {
    state: Rc<NodeState>,
    caller: Caller,
    table: Rc<Owner<Published<Table>>>,
    /// The offered actors that shipped code sees.
    published: RefCell<OfferedNames>,
}

impl Functions {
    pub(crate) fn new(state: Rc<NodeState>, caller: Caller, table: Rc<Owner<Published<Table>>>) -> Functions {
        Functions { state, caller, table, published: RefCell::default() }
    }

    /// Returns the service of an object that was put.
    pub(super) fn service(self: &Rc<Functions>, service: Rc<ShippedService>) -> Rc<dyn Invoke> {
        let functions = self.clone();
        Rc::new(move |request: Request| {
            let origin = request.origin().limited_to(service.rights);
            let mut call = request.call;
            if let Err(refused) = functions.read_options(&mut call) {
                return Response::Now(Err(refused));
            }
            Response::Later(match service.object().get(&call.method) {
                Some(Value::Function(function)) if stub::remote(function).is_some() => {
                    functions.apply(function, call.arguments, origin)
                }
                _ => {
                    functions.publish_groups();
                    functions.state.scripts.run(
                        Job::Method(service.clone(), call.method.to_string()),
                        call.arguments,
                        origin,
                    )
                }
            })
        })
    }

    /// Makes the groups whose services have not been started yet visible to shipped code, and the actors that members offer.
    pub(super) fn publish_groups(&self) {
        if !self.state.scripts.enabled() {
            return;
        }
        self.publish_unstarted_groups();
        self.published.borrow_mut().refresh(&self.caller.wiring().cluster, &self.state, &self.table.borrow());
    }

    fn publish_unstarted_groups(&self) {
        let groups = self.state.groups.borrow();
        let directory = &self.state.scripts.directory;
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
                let gid = gid.to_string();
                let service = service.clone();
                let methods = methods.clone();
                directory.change(Change::SetService { gid, service, methods });
            }
        }
    }

    /// Calls a function that arrived as text.
    pub(super) fn apply(&self, function: &Function, arguments: Vec<Value>, origin: Origin) -> ReplyFuture {
        let Some(remote) = stub::remote(function) else {
            self.publish_groups();
            return self.state.scripts.run(Job::Function(function.clone()), arguments, origin);
        };
        let Some(to) = remote.node else {
            return ready(Err(CallError::new(ErrorKind::BadArgument, "the stub names no node")));
        };
        let caller = self.caller.on_behalf_of(origin);
        let call = Call::new(remote.gid, remote.service, remote.method, arguments);
        Box::pin(async move { caller.call_on(&to, call).await })
    }

    /// Reads the options of a call on a service of functions that this node offers, and leaves the message. An offered function is
    /// called as an offered actor is.
    fn read_options(&self, call: &mut Call) -> Result<(), CallError> {
        if call.arguments.len() > 1 && call.gid.is_local() && self.stated_offer(&call.service).is_some() {
            let name = format!("{}.{}", call.service, call.method);
            check_tags(&self.caller.wiring().me, &self.caller.wiring().cluster.facts, &name, call.arguments.get(1))?;
            call.arguments.truncate(1);
        }
        Ok(())
    }

    /// Returns what this node says of a service that it offers: the names of the methods.
    pub(super) fn stated_offer(&self, name: &str) -> Option<Value> {
        let wiring = self.caller.wiring();
        wiring.cluster.facts.known().members.get(&wiring.me.key())?.entries.get(offer_key(name).as_str()).cloned()
    }
}

impl Host for Rc<Functions> {
    fn call(&self, origin: Origin, call: Call) -> LocalBoxFuture<'static, Reply> {
        // a script of the node's owner has all the time that there is, and its calls must not wait as long for a silent member
        let caller =
            if origin.context().outside { self.caller.clone() } else { self.caller.with_deadline(DEFAULT_DEADLINE) };
        let caller = caller.on_behalf_of(origin);
        Box::pin(async move { caller.call(call.gid, &call.service, &call.method, call.arguments).await })
    }

    fn register(&self, name: &str, rights: Rights) -> Result<(), CallError> {
        let functions = self.clone();
        let callback = move |request: Request| {
            let origin = request.origin().limited_to(rights);
            let call = request.call;
            functions.publish_groups();
            Response::Later(functions.state.scripts.run(
                Job::Registered(call.service.to_string()),
                call.arguments,
                origin,
            ))
        };
        self.table.borrow_mut().add_callback(name, Rc::new(callback), None)
    }

    fn unregister(&self, names: &[String]) {
        let mut table = self.table.borrow_mut();
        for name in names {
            drop(table.remove(name));
        }
    }
}
