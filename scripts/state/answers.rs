//! The answers to the tasks of an engine, and the errors that code throws.

use std::rc::Rc;

use chinwag_actors::scripts::ConsoleLevel;
use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply, reply_from_pair},
    value::Value,
};
use rquickjs::{Ctx, Error, Persistent, Result as JsResult, Value as Js};

use super::{EngineState, REJECTIONS, Rejection};
use crate::{errors::out_of_memory, messages::Output, task::Task};

impl EngineState {
    /// Adds a task that must be answered.
    pub(crate) fn add_task(&self, task: &Rc<Task>) {
        self.unanswered.borrow_mut().insert(task.id, task.clone());
    }

    /// Returns all tasks that nobody has answered.
    pub(crate) fn unanswered(&self) -> Vec<Rc<Task>> {
        self.unanswered.borrow().values().cloned().collect()
    }

    /// Returns the tasks that nobody has answered and whose deadline has passed.
    pub(crate) fn overdue(&self) -> Vec<Rc<Task>> {
        self.unanswered.borrow().values().filter(|task| !task.has_caller()).cloned().collect()
    }

    /// Answers a task, unless it has an answer.
    pub(crate) fn answer(&self, task: &Task, reply: Reply) {
        if task.unanswered.replace(false) {
            self.unanswered.borrow_mut().remove(&task.id);
            (self.emit)(Output::Answer { id: task.id, reply: reply.into() });
        }
    }

    /// Answers a task with what its own code returned, passed to the callback or threw. The code may continue.
    pub(crate) fn answer_by_code(&self, task: &Task, reply: Reply) {
        task.answered_by_code.set(task.has_caller());
        self.answer(task, reply.map_err(CallError::of_handler));
    }

    /// Answers a task with what its code passed to the callback.
    pub(crate) fn answer_by_callback<'js>(&self, ctx: &Ctx<'js>, task: &Task, error: &Js<'js>, value: &Js<'js>) {
        if !task.unanswered.get() {
            return;
        }
        let pair = self.to_value(ctx, error).and_then(|error| Ok((error, self.to_value(ctx, value)?)));
        let reply = match pair {
            Ok((error, _)) if !error.is_nullish() && self.is_out_of_memory(&error) => {
                Err(out_of_memory(&self.config.settings))
            }
            Ok((error, value)) => {
                // JavaScript treats these as false, so a caller there would see no error
                let is_falsy = match &error {
                    Value::Boolean(error) => !error,
                    Value::String(text) => text.is_empty(),
                    Value::Number(number) => *number == 0.0 || number.is_nan(),
                    _ => false,
                };
                reply_from_pair(if is_falsy { Value::Null } else { error }, value)
            }
            Err(error) => Err(self.error_of(ctx, error)),
        };
        self.answer_by_code(task, reply);
    }

    /// Answers a task with an error that its code did not catch. If the task has an answer, prints and reports the error instead.
    pub(crate) fn report(&self, task: &Task, error: CallError) {
        if task.unanswered.get() {
            return self.answer_by_code(task, Err(error));
        }
        let shown = match error.shown.as_deref() {
            Some(shown) => shown.to_owned(),
            None => format!("{}: {error}", error.kind.name()),
        };
        (self.config.settings.console)(ConsoleLevel::Error, &format!("Uncaught {shown}"));
        (self.emit)(Output::uncaught(error));
    }

    /// Converts the error that ended some code.
    pub(crate) fn error_of(&self, ctx: &Ctx<'_>, error: Error) -> CallError {
        if let Some(reason) = self.meter.stopped() {
            // the pending exception is a consequence of the interrupt
            drop(ctx.catch());
            return self.meter.error(reason);
        }
        match error {
            Error::Exception => {
                let thrown = ctx.catch();
                self.error_of_thrown(ctx, &thrown)
            }
            Error::Allocation => out_of_memory(&self.config.settings),
            other => CallError::new(ErrorKind::BadAnswer, other.to_string()),
        }
    }

    /// Converts a value that was thrown, or that a promise was rejected with.
    pub(crate) fn error_of_thrown<'js>(&self, ctx: &Ctx<'js>, thrown: &Js<'js>) -> CallError {
        match self.to_value(ctx, thrown) {
            Ok(value) if self.is_out_of_memory(&value) => out_of_memory(&self.config.settings),
            Ok(value) => CallError::from_value(value).shown_as(self.shown(ctx, thrown)),
            Err(_) => {
                let why = ctx.catch();
                let why = why.as_exception().and_then(rquickjs::Exception::message).unwrap_or_default();
                match self.meter.stopped() {
                    Some(reason) => self.meter.error(reason),
                    None if self.meter.memory.has_refused() => out_of_memory(&self.config.settings),
                    None => {
                        CallError::other(format!("the function failed with an error that could not be read: {why}"))
                    }
                }
            }
        }
    }

    /// Returns whether QuickJS threw this because an allocation failed. It throws an error, or `null` if there is no memory
    /// for an error either, which the prelude reports in words if a promise was rejected with it.
    fn is_out_of_memory(&self, thrown: &Value) -> bool {
        self.meter.memory.has_refused()
            && match thrown {
                Value::Null => true,
                Value::Error(error) if error.name == "InternalError" => error.message == "out of memory",
                Value::Error(error) => error.message == "the promise was rejected with null",
                _ => false,
            }
    }

    /// Returns how JavaScript shows a value that was thrown.
    fn shown<'js>(&self, ctx: &Ctx<'js>, thrown: &Js<'js>) -> String {
        let shown = || -> JsResult<String> { self.prelude(ctx)?.function("inspect")?.call((thrown.clone(),)) };
        let mut shown = shown().unwrap_or_else(|_| {
            drop(ctx.catch());
            String::new()
        });
        shown.truncate(shown.floor_char_boundary(self.config.settings.line));
        shown
    }

    /// Notes that a promise was rejected while it had no handler, or that it has a handler now.
    pub(crate) fn track_rejection<'js>(&self, ctx: &Ctx<'js>, promise: usize, reason: Js<'js>, has_handler: bool) {
        let mut rejections = self.rejections.borrow_mut();
        if has_handler {
            rejections.retain(|other| other.promise != promise);
        } else if rejections.len() < REJECTIONS {
            rejections.push(Rejection { promise, reason: Persistent::save(ctx, reason) });
        }
    }

    /// Removes all rejections that have no handler, and returns the reason of the first.
    pub(crate) fn take_rejection(&self) -> Option<Persistent<Js<'static>>> {
        self.rejections.take().into_iter().next().map(|rejection| rejection.reason)
    }
}
