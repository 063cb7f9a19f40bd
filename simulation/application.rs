//! What an application adds to simulated nodes: services, what it does when a node starts, and its own actions and checks.

use std::{collections::BTreeMap, fmt, future::Future, rc::Rc};

use chinwag_actors::service::AnyService;
use futures_util::{FutureExt as _, future::LocalBoxFuture};

use crate::{
    Net, Simulation,
    checks::{CheckFuture, Property},
    history::History,
    net::OnStart,
};

/// What an application does in an event of a scenario, on a node that is up.
type Act = Rc<dyn Fn(Net, usize) -> LocalBoxFuture<'static, ()>>;

/// What an application adds to simulated nodes.
#[derive(Clone, Default)]
pub(super) struct Application {
    pub services: Vec<AnyService>,
    pub distributed: Vec<AnyService>,
    pub on_start: Vec<OnStart>,
    /// The actions, by name.
    pub actions: BTreeMap<String, Act>,
    pub checks: Vec<OwnCheck>,
}

impl fmt::Debug for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Application")
            .field("services", &self.services)
            .field("distributed", &self.distributed)
            .field("actions", &self.actions.keys())
            .field("checks", &self.checks)
            .finish_non_exhaustive()
    }
}

impl Application {
    /// Adds the application to each node of a simulation.
    pub(super) fn on(&self, mut simulation: Simulation) -> Simulation {
        for service in &self.services {
            simulation = simulation.service(service.clone());
        }
        for service in &self.distributed {
            simulation = simulation.distributed(service.clone());
        }
        simulation.on_start.extend(self.on_start.iter().cloned());
        simulation
    }

    pub(super) fn act<F: Future<Output = ()> + 'static>(
        &mut self,
        name: String,
        act: impl Fn(Net, usize) -> F + 'static,
    ) {
        self.actions.insert(name, Rc::new(move |net, node| act(net, node).boxed_local()));
    }

    pub(super) fn check<F: Future<Output = Result<(), String>> + 'static>(
        &mut self,
        name: &'static str,
        is_final: bool,
        check: impl Fn(Net) -> F + 'static,
    ) {
        self.checks.push(OwnCheck { name, is_final, find: Rc::new(move |net| check(net).boxed_local()) });
    }
}

/// A check of an application.
#[derive(Clone)]
pub(super) struct OwnCheck {
    name: &'static str,
    is_final: bool,
    find: Rc<dyn Fn(Net) -> LocalBoxFuture<'static, Result<(), String>>>,
}

impl fmt::Debug for OwnCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Check({})", self.name)
    }
}

impl Property for OwnCheck {
    fn name(&self) -> &'static str {
        self.name
    }

    fn is_final(&self) -> bool {
        self.is_final
    }

    fn find<'a>(&'a self, net: &'a Net, _: &'a History) -> CheckFuture<'a> {
        Box::pin(async move { (self.find)(net.clone()).await.err() })
    }
}
