//! [`Interpreter`]: what runs shipped code for a node.

use std::rc::Rc;

use actix::ResponseFuture;
use chinwag_protocol::{
    call::CallError,
    identity::NodeAddr,
    value::{Function, Value},
};

use super::{directory::Directory, host::Host, shipped::ShippedService};
use crate::{
    platform::launcher::{EngineStarter, Heap},
    request::{Origin, ReplyFuture, script::Script},
    runtime::clock::Clock,
    settings::scripts::ScriptSettings,
    telemetry::metrics::ScriptCounts,
};

/// Runs the shipped code of one node. The crate `chinwag-scripts` implements it.
pub trait Interpreter {
    /// Sets the host of shipped code. Until then, no code runs.
    fn attach(&self, host: Rc<dyn Host>);

    /// Runs code. Answers by the deadline of `origin`, if it has one.
    fn run(self: Rc<Self>, job: Job, arguments: Vec<Value>, origin: Origin) -> ReplyFuture;

    /// Returns the error of a call on a function that `createRPC` registered, if it was lost with its engine. Only the
    /// first such call gets it.
    fn take_lost(&self, name: &str) -> Option<CallError>;

    /// Ends the scripts whose answers are awaited, and the code that runs now.
    fn interrupt(self: Rc<Self>);

    /// Waits until no call, timer or answer of shipped code is pending. Returns the first error that no code caught
    /// since the last call of this method, if there is one.
    fn idle(self: Rc<Self>) -> ResponseFuture<Option<CallError>>;

    /// Returns how many bytes the engine held after its last turn.
    fn memory(&self) -> usize;

    /// Returns the heap of the engine, if that runs in another process than the node.
    fn separate_heap(&self) -> Option<Heap> {
        None
    }

    /// Returns what shipped code did so far.
    fn counts(&self) -> ScriptCounts;

    /// Stops the engine and detaches the host. No code runs afterwards.
    fn close(&self);
}

/// Creates the interpreter of a node.
pub type MakeInterpreter = fn(Setup) -> Rc<dyn Interpreter>;

/// What an interpreter is created from.
pub struct Setup {
    /// The address of the node.
    pub me: NodeAddr,
    /// The limits of shipped code.
    pub settings: ScriptSettings,
    /// Seeds the randomness of shipped code.
    pub seed: [u8; 32],
    /// The node's clock.
    pub clock: Clock,
    /// Milliseconds since 1970. A simulated node counts its time of day from here.
    pub time_of_start: u64,
    /// Starts the processes of engines. Without it, they run on threads.
    pub starter: Option<Rc<dyn EngineStarter>>,
    /// The names that shipped code sees.
    pub directory: Directory,
}

impl Setup {
    /// Returns the setup of a node with the true clock, whose engines run on threads.
    pub fn new(me: NodeAddr, settings: ScriptSettings) -> Setup {
        let directory = Directory::new(settings.enabled);
        Setup { me, settings, seed: [0; 32], clock: Clock::default(), time_of_start: 0, starter: None, directory }
    }
}

/// What a node wants to be run.
#[derive(Clone, Debug)]
pub enum Job {
    /// A method of a service that arrived as a value.
    Method(Rc<ShippedService>, String),
    /// A function that arrived as text.
    Function(Function),
    /// A function that code registered with `createRPC`.
    Registered(String),
    /// Source text at top level. The answer is its value, formatted as at a prompt.
    Source(Script),
    /// The texts of functions, which are compiled and not run. The answer has the syntax error of each, or null.
    Check(Vec<String>),
}
