//! What the host of an engine, which is usually a node, does for shipped code.

use chinwag_protocol::call::{Call, CallError, Rights};

use crate::request::{Origin, ReplyFuture};

/// What the host of an engine, which is usually a node, does for shipped code.
pub trait Host {
    /// Makes a call on behalf of `origin`.
    fn call(&self, origin: Origin, call: Call) -> ReplyFuture;

    /// Makes a function that code registered with `createRPC` callable by its name. Calls on the name go to
    /// the interpreter as `Job::Registered`, with these rights at the most.
    ///
    /// # Errors
    /// If too many functions are registered, or the host takes no calls.
    fn register(&self, name: &str, rights: Rights) -> Result<(), CallError>;

    /// Removes functions that [`register`](Host::register) made callable.
    fn unregister(&self, names: &[String]);
}
