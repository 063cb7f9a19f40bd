//! [`Held`]: what a service of a group keeps for callers that have no handle, under names by which they end it.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply},
    value::{Function, Value},
};
use futures_util::Stream;
use tokio::task::AbortHandle;

use super::Scope;
use crate::{
    dispatch::rights::is_code,
    limits::limiter::Permit,
    request::value,
    runtime::{task::spawn, watch},
    scripts::keep,
    settings::defaults,
    wiring::messages::NameAndChance,
};

/// Tasks by name, each with a `T`. They end with the service.
pub(crate) struct Held<T>(Rc<RefCell<BTreeMap<String, HeldTask<T>>>>);

struct HeldTask<T> {
    running: AbortHandle,
    with: T,
    _memory: Permit,
}

impl<T> Drop for HeldTask<T> {
    fn drop(&mut self) {
        self.running.abort();
    }
}

/// Counts a function of this program while it follows events.
struct EventFollower(watch::Sender<usize>);

impl EventFollower {
    fn new(count: watch::Sender<usize>) -> EventFollower {
        count.send_modify(|count| *count += 1);
        EventFollower(count)
    }
}

impl Drop for EventFollower {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl<T> Default for Held<T> {
    fn default() -> Held<T> {
        Held(Rc::default())
    }
}

impl<T> Clone for Held<T> {
    fn clone(&self) -> Held<T> {
        Held(self.0.clone())
    }
}

impl<T: Clone + 'static> Held<T> {
    /// Runs a task that holds `bytes` bytes, and answers with its name.
    pub(crate) async fn start(
        &self,
        scope: &Scope,
        bytes: usize,
        with: T,
        task: impl Future<Output = ()> + 'static,
    ) -> Reply {
        let (name, _) = scope.caller().wiring().actors.routes.deliver(NameAndChance).await?;
        self.start_as(name.clone(), scope, bytes, with, task)?;
        value(name)
    }

    /// Runs such a task under a name.
    pub(crate) fn start_as(
        &self,
        name: String,
        scope: &Scope,
        bytes: usize,
        with: T,
        task: impl Future<Output = ()> + 'static,
    ) -> Result<(), CallError> {
        let caller = scope.caller();
        let wiring = scope.caller().wiring();
        let full = |why| {
            CallError::new(
                ErrorKind::Busy,
                format!("the timers and subscriptions of this node take too many bytes: {why}"),
            )
        };
        let memory = wiring.budgets.timers.take(caller.client(), defaults::TASK_BYTES + bytes).map_err(full)?;
        let held = Rc::downgrade(&self.0);
        let own = name.clone();
        let running = spawn(async move {
            task.await;
            drop(held.upgrade().and_then(|held| held.borrow_mut().remove(&own)));
        });
        self.0.borrow_mut().insert(name, HeldTask { running: running.abort_handle(), with, _memory: memory });
        Ok(())
    }

    /// Calls a function with each event, with the rights of the caller, and answers with the name of the subscription.
    pub(crate) async fn follow(
        &self,
        scope: &Scope,
        with: T,
        function: &Function,
        events: impl Stream<Item = Value> + 'static,
    ) -> Reply {
        let caller = scope.caller().on_its_own();
        let kept = keep(function);
        let counted = scope.peer().is_none().then(|| EventFollower::new(caller.wiring().event_followers.clone()));
        let following = async move {
            caller.run_with_each(kept, events).await;
            drop(counted);
        };
        self.start(scope, function.source().len(), with, following).await
    }

    pub(crate) fn list(&self) -> Vec<(String, T)> {
        self.0.borrow().iter().map(|(name, task)| (name.clone(), task.with.clone())).collect()
    }

    pub(crate) fn find(&self, name: &str) -> Result<T, CallError> {
        let shown: String = name.chars().take(64).collect();
        let unknown = || {
            CallError::new(ErrorKind::NotFound, format!("nothing is named {shown:?} on this node; it may have ended"))
        };
        self.0.borrow().get(name).map(|task| task.with.clone()).ok_or_else(unknown)
    }

    /// Ends a task, and answers with its name.
    pub(crate) fn end(&self, name: String) -> Result<String, CallError> {
        self.find(&name)?;
        self.0.borrow_mut().remove(&name);
        Ok(name)
    }
}

/// Returns the function among the arguments. Deserializing it would keep only its text, and not its variables.
pub(crate) fn function_at<'a>(method: &str, arguments: &'a [Value], index: usize) -> Result<&'a Function, CallError> {
    match arguments.get(index).unwrap_or(&Value::Undefined) {
        Value::Function(function) => Ok(function),
        other => {
            let why = format!(
                "expected a function, got {}; over HTTP, GET this path for server-sent events",
                other.type_name()
            );
            Err(CallError::argument(method, index + 1, "function", why))
        }
    }
}

/// Checks that a value is there and is no code, which would otherwise reach members that take none from its sender.
pub(crate) fn data(value: Value) -> Result<Value, CallError> {
    match &value {
        Value::Undefined => Err(CallError::new(ErrorKind::BadArgument, "the value is missing; null is a value, too")),
        _ if is_code(&value) => {
            Err(CallError::new(ErrorKind::BadArgument, "the value contains a function, and only data is shared"))
        }
        _ => Ok(value),
    }
}
