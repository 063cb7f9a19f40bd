//! The entry point to shipped functions for the rest of the node.

use std::rc::Rc;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    value::Value,
};

use super::{
    directory::Directory,
    interpreter::{Interpreter, Job, MakeInterpreter, Setup},
};
use crate::request::{Origin, ReplyFuture, ready};

/// The shipped functions of a node. Clones share them.
#[derive(Clone)]
pub(crate) struct Scripts {
    /// `None` if the node runs no shipped code.
    pub interpreter: Option<Rc<dyn Interpreter>>,
    /// The names that shipped code sees.
    pub directory: Directory,
}

impl Scripts {
    pub(crate) fn new(make: Option<MakeInterpreter>, setup: Setup) -> Scripts {
        let directory = setup.directory.clone();
        let interpreter = if setup.settings.enabled { make.map(|make| make(setup)) } else { None };
        Scripts { interpreter, directory }
    }

    /// Returns whether this node runs shipped code.
    pub(crate) fn enabled(&self) -> bool {
        self.interpreter.is_some()
    }

    /// Runs code, or refuses it on a node that runs none.
    pub(crate) fn run(&self, job: Job, arguments: Vec<Value>, origin: Origin) -> ReplyFuture {
        const WHY: &str = "this node does not run shipped functions: they are disabled or were not built in";
        match self.interpreter.clone() {
            Some(interpreter) => interpreter.run(job, arguments, origin),
            None => ready(Err(CallError::new(ErrorKind::Unsupported, WHY))),
        }
    }

    /// See [`Interpreter::idle`].
    pub(crate) async fn idle(&self) -> Option<CallError> {
        self.interpreter.clone()?.idle().await
    }

    /// See [`Interpreter::close`].
    pub(crate) fn close(&self) {
        if let Some(interpreter) = &self.interpreter {
            interpreter.close();
        }
    }
}
