//! The options of the commands that write shared values.

use chinwag::{Value, protocol::value::Object};
use clap::Args;

#[derive(Debug, Args)]
pub(super) struct Write {
    /// Fail unless another member has the write, so that it outlives the node
    #[arg(long)]
    replicated: bool,
}

impl Write {
    /// Returns the last argument of the call, if it has one.
    pub(super) fn options(&self) -> Vec<Value> {
        Vec::from_iter(self.replicated.then(|| Value::Object(Object::from_iter([("replicated", true)]))))
    }
}
