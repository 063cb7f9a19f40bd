//! [`Route`]: what a name of the route table leads to.

use std::{cell::OnceCell, rc::Rc, sync::Arc};

use chinwag_protocol::value::Text;

use crate::{request::Invoke, scripts::ShippedService, telemetry::meters::Meter};

/// A name of the route table.
pub(crate) struct Route {
    pub kind: Kind,
    pub methods: Vec<Text>,
    /// The counts of the methods that were called.
    pub(super) meters: Vec<OnceCell<Arc<Meter>>>,
    pub(super) service: Rc<dyn Invoke>,
}

/// Where a route comes from, which decides who can replace it and how it is counted. Calls do not depend on it.
pub(crate) enum Kind {
    BuiltIn,
    /// A service that the program has installed.
    Installed,
    /// An actor of the program that this node offers.
    Offered,
    /// An object of functions that a user has put, and the memory that it takes.
    Put {
        service: Rc<ShippedService>,
        bytes: usize,
    },
    /// A function with the one method `call`.
    Callback,
}

impl Route {
    pub(super) fn new(kind: Kind, methods: Vec<Text>, service: Rc<dyn Invoke>) -> Rc<Route> {
        Rc::new(Route { kind, meters: vec![OnceCell::new(); methods.len()], methods, service })
    }

    /// Returns the memory of a service that was put, in bytes.
    pub(super) const fn service_bytes(&self) -> usize {
        match self.kind {
            Kind::Put { bytes, .. } => bytes,
            _ => 0,
        }
    }
}
