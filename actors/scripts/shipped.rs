//! What the node holds of shipped code: services that were put, and functions that it calls again and again.

use std::sync::{Arc, OnceLock};

use chinwag_protocol::{
    call::Rights,
    value::{Function, Value},
};

use super::ended::{Ended, Numbered};
use super::original::Original;

/// An object of functions that a user has put.
#[derive(Debug)]
pub struct ShippedService {
    object: Value,
    number: FirstNumber,
    /// The rights of the caller that put it. Its functions have no more, whoever calls them.
    pub rights: Rights,
}

/// A number that something gets when its code is first called.
#[derive(Debug, Default)]
struct FirstNumber(OnceLock<Numbered>);

impl FirstNumber {
    fn get(&self, ended: &Ended, first: impl FnOnce() -> u64) -> u64 {
        self.0.get_or_init(|| Numbered { number: first(), ended: ended.clone() }).number
    }
}

impl ShippedService {
    /// Creates a service that has all rights.
    pub fn new(object: Value) -> ShippedService {
        ShippedService { object, number: FirstNumber::default(), rights: Rights::ALL }
    }

    /// Returns the same service, as a caller with these rights has put it.
    pub fn limited_to(self, rights: Rights) -> ShippedService {
        ShippedService { rights, ..self }
    }

    /// Returns the object as it was put.
    pub fn object(&self) -> &Value {
        &self.object
    }

    /// Returns the number of the service. `first` gives it one, which is reported to `ended` when the service ends.
    pub fn number(&self, ended: &Ended, first: impl FnOnce() -> u64) -> u64 {
        self.number.get(ended, first)
    }
}

/// Stands for a function that arrived as text and that the node keeps, such as that of a timer.
#[derive(Debug, Default)]
pub struct KeptFunction(FirstNumber);

impl KeptFunction {
    /// Returns the number of the function, as [`ShippedService::number`] does.
    pub fn number(&self, ended: &Ended, first: impl FnOnce() -> u64) -> u64 {
        self.0.get(ended, first)
    }
}

/// Marks a function that the node keeps to call it again and again. The timers and functions that its code makes then end with it.
/// What a function makes that is called once belongs to who shipped it.
pub fn keep(function: &Function) -> Function {
    // a function of the node's own engine has a number already
    if function.original::<Original>().is_some() {
        return function.clone();
    }
    function.clone().with_original(Arc::new(KeptFunction::default()))
}
