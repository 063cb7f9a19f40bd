//! Runs a function while there is no node.

use std::{rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply, Rights},
    value::{Function, Value},
};
use futures_util::future::LocalBoxFuture;

use super::{
    directory::Change,
    entry::Scripts,
    host::Host,
    interpreter::{Job, MakeInterpreter, Setup},
};
use crate::{
    platform::transport::Transport,
    request::{Origin, arguments::message_and_remote},
};

/// Runs one function with a host that only sends to other nodes. Returns when no timer or call of the function is pending, or at the
/// deadline.
///
/// # Errors
/// The error that the function answers with, or that it did not catch. [`ErrorKind::Unsupported`] if scripts are
/// disabled or were not built in.
pub async fn run_without_node(
    make: Option<MakeInterpreter>,
    setup: Setup,
    transport: Rc<dyn Transport>,
    function: &Function,
    arguments: Vec<Value>,
    deadline: Duration,
) -> Reply {
    let clock = setup.clock;
    let scripts = Scripts::new(make, setup);
    if let Some(interpreter) = &scripts.interpreter {
        interpreter.attach(Rc::new(TransportOnly(transport.clone())));
    }
    let gid = "local".to_owned();
    let service = "comm".to_owned();
    let methods = vec!["send".to_owned()];
    scripts.directory.change(Change::SetService { gid, service, methods });
    let run = async {
        let reply = scripts.run(Job::Function(function.clone()), arguments, Origin::starting(deadline, clock)).await;
        match scripts.idle().await {
            Some(error) => Err(error),
            None => reply,
        }
    };
    let late = |_| CallError::new(ErrorKind::DeadlineExceeded, "the function did not end in time");
    let reply = tokio::time::timeout(deadline, run).await.map_err(late);
    scripts.close();
    reply?
}

/// A host that sends to other nodes, and offers nothing else.
struct TransportOnly(Rc<dyn Transport>);

impl Host for TransportOnly {
    /// Runs a call of `comm.send`. The directory names nothing else.
    fn call(&self, origin: Origin, call: Call) -> LocalBoxFuture<'static, Reply> {
        let prepared = message_and_remote("comm.send", &call.arguments).and_then(|(arguments, remote)| {
            let missing = || CallError::argument("comm.send", 2, "remote", "the remote has no node");
            let node = remote.node.ok_or_else(missing)?;
            Ok((node, Call::new(remote.gid, remote.service, remote.method, arguments).within(origin.nested()?)))
        });
        match prepared {
            Ok((node, call)) => self.0.call(&node, call),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }

    fn register(&self, _: &str, _: Rights) -> Result<(), CallError> {
        Err(CallError::new(ErrorKind::Unsupported, "no node is running that other nodes could call"))
    }

    fn unregister(&self, _: &[String]) {}
}
