//! What a node knows of shipped code: the trait behind which it runs, and what the node holds for it.
//!
//! ```text
//! the node --Job-->  Interpreter       the crate `chinwag-scripts` implements it
//! the node <--Call-- Interpreter       through Host, which the node implements
//! ```
//!
//! A node without an interpreter answers every shipped call with `Unsupported`. Callbacks, spawning and gossip need none.

mod directory;
mod ended;
mod entry;
mod host;
mod interpreter;
mod original;
mod shipped;
mod without_node;

pub(crate) use self::entry::Scripts;
pub use self::{
    directory::{Change, Configured, Directory, Names, Ref},
    ended::Ended,
    host::Host,
    interpreter::{Interpreter, Job, MakeInterpreter, Setup},
    original::{Original, Variables},
    shipped::{KeptFunction, ShippedService, keep},
    without_node::run_without_node,
};
pub use crate::{
    runtime::task::spawn,
    settings::scripts::{Console, ConsoleLevel, ScriptSettings},
};
