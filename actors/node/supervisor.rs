//! The supervisor of one group: starts the group's services, bound to the group, and ends them.
//!
//! Which services a group has is the same for all groups of a node; the group only adds the scope that they run in. A
//! service that panics is replaced by its own [`supervise`](crate::runtime::supervise) task. If the supervisor itself panics, its
//! replacement starts the services anew.

use std::{rc::Rc, sync::Arc};

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};

use crate::{
    runtime::{task::spawn, thread_bound::ThreadBound},
    service::{AnyService, Scope},
    wiring::messages::{AddGroup, GroupService, Install},
};

/// Runs one group's services for as long as it lives.
pub(crate) struct Supervisor {
    running: Rc<[GroupService]>,
    /// Ends once the route table has the services.
    routed: Shared<BoxFuture<'static, ()>>,
}

impl Supervisor {
    /// Starts the services and the fallbacks of a group.
    pub(crate) fn new([services, fallbacks]: [Arc<[AnyService]>; 2], scope: Scope) -> Supervisor {
        let start = |(index, service): (usize, &AnyService)| {
            let Install { name, methods, start, .. } = service.clone().prepare(scope.clone());
            let (instance, close) = start();
            GroupService { name, methods, instance, close, is_fallback: index >= services.len() }
        };
        let running: Rc<[_]> = services.iter().chain(fallbacks.iter()).enumerate().map(start).collect();
        log::debug!(target: "chinwag::groups", "{} runs {} services", scope.gid(), running.len());
        let adding = AddGroup(scope.gid().clone(), ThreadBound::new(running.clone()));
        // an error means that the node has ended
        let routed = scope.caller().wiring().actors.routes.deliver(adding).map(drop).boxed().shared();
        spawn(routed.clone());
        Supervisor { running, routed }
    }
}

impl Actor for Supervisor {
    type Context = Context<Supervisor>;
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        for service in self.running.iter() {
            (service.close)();
        }
    }
}

/// Answered once the group's services run.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Ready;

impl Handler<Ready> for Supervisor {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Ready, _: &mut Context<Supervisor>) -> Self::Result {
        Box::pin(self.routed.clone())
    }
}
