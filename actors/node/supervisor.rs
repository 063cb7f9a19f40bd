//! The supervisor of one group: starts the group's services, bound to the group, and ends them.
//!
//! Which services a group has is the same for all groups of a node; the group only adds the scope that they run in. A
//! service that panics is replaced by its own [`supervise`](crate::runtime::supervise) task. If the supervisor itself panics, its
//! replacement starts the services anew.

use std::{rc::Rc, sync::Arc};

use actix::{Actor, Context, Handler, Message};

use crate::{
    dispatch::{route::Kind, table::Table},
    runtime::owner::{Owner, Published},
    service::{AnyService, Scope},
    wiring::messages::Install,
};

/// Runs one group's services for as long as it lives.
pub(crate) struct Supervisor {
    table: Rc<Owner<Published<Table>>>,
    /// The services, and the fallbacks.
    services: [Arc<[AnyService]>; 2],
    scope: Scope,
    running: Vec<Box<dyn Fn()>>,
}

impl Supervisor {
    pub(crate) fn new(
        table: Rc<Owner<Published<Table>>>,
        services: [Arc<[AnyService]>; 2],
        scope: Scope,
    ) -> Supervisor {
        Supervisor { table, services, scope, running: Vec::new() }
    }
}

impl Actor for Supervisor {
    type Context = Context<Supervisor>;

    fn started(&mut self, _: &mut Context<Supervisor>) {
        let [services, fallbacks] = &self.services;
        for (index, service) in services.iter().chain(fallbacks.iter()).enumerate() {
            let Install { name, methods, start } = service.clone().prepare(self.scope.clone());
            let (instance, close) = start();
            match index < services.len() {
                true => self.table.borrow_mut().insert(self.scope.gid(), &name, Kind::BuiltIn, methods, instance),
                false => self.table.borrow_mut().insert_fallback(self.scope.gid(), &name, methods, instance),
            }
            self.running.push(close);
        }
        log::debug!(target: "chinwag::groups", "{} runs {} services", self.scope.gid(), self.running.len());
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        for close in &self.running {
            close();
        }
    }
}

/// Answered once the group's services run.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Ready;

impl Handler<Ready> for Supervisor {
    type Result = ();

    fn handle(&mut self, _: Ready, _: &mut Context<Supervisor>) {}
}
