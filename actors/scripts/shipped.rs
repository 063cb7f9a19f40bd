//! What the node holds of shipped code: services that were put, and functions that it calls again and again.

use std::sync::{Arc, OnceLock};

use chinwag_protocol::{
    call::Rights,
    value::{Function, Value},
};

use super::ended::{Ended, Numbered};
#[cfg(feature = "scripts")]
use super::original::Original;

/// An object of functions that a user has put.
#[derive(Debug)]
pub(crate) struct ShippedService {
    object: Value,
    number: FirstNumber,
    /// The rights of the caller that put it. Its functions have no more, whoever calls them.
    pub rights: Rights,
}

/// A number that something gets when its code is first called.
#[derive(Debug, Default)]
struct FirstNumber(OnceLock<Numbered>);

#[cfg_attr(not(feature = "scripts"), allow(dead_code))]
impl FirstNumber {
    fn get(&self, ended: &Ended, first: impl FnOnce() -> u64) -> u64 {
        self.0.get_or_init(|| Numbered { number: first(), ended: ended.clone() }).number
    }
}

impl ShippedService {
    pub(crate) fn new(object: Value) -> ShippedService {
        ShippedService { object, number: FirstNumber::default(), rights: Rights::ALL }
    }

    /// Returns the same service, as a caller with these rights has put it.
    pub(crate) fn limited_to(self, rights: Rights) -> ShippedService {
        ShippedService { rights, ..self }
    }

    /// Returns the object as it was put.
    pub(crate) fn object(&self) -> &Value {
        &self.object
    }

    /// Returns the number of the service. `first` gives it one, which is reported to `ended` when the service ends.
    #[cfg_attr(not(feature = "scripts"), allow(dead_code))]
    pub(super) fn number(&self, ended: &Ended, first: impl FnOnce() -> u64) -> u64 {
        self.number.get(ended, first)
    }
}

/// Stands for a function that arrived as text and that the node keeps, such as that of a timer.
#[derive(Debug, Default)]
pub(super) struct KeptFunction(FirstNumber);

#[cfg_attr(not(feature = "scripts"), allow(dead_code))]
impl KeptFunction {
    /// Returns the number of the function, as [`ShippedService::number`] does.
    pub(super) fn number(&self, ended: &Ended, first: impl FnOnce() -> u64) -> u64 {
        self.0.get(ended, first)
    }
}

/// Marks a function that the node keeps to call it again and again. The timers and functions that its code makes then end with it.
/// What a function makes that is called once belongs to who shipped it.
pub(crate) fn keep(function: &Function) -> Function {
    // a function of the node's own engine has a number already
    #[cfg(feature = "scripts")]
    if function.original::<Original>().is_some() {
        return function.clone();
    }
    function.clone().with_original(Arc::new(KeptFunction::default()))
}
