//! [`Thread`]: a thread on which actors run. It is a real one, or one that the simulator pretends.

use std::thread::{self, ThreadId};

use actix::{Arbiter, ArbiterHandle};
use futures_util::future::BoxFuture;

use super::application;

/// What tells one thread from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ThreadName {
    Real(ThreadId),
    /// The second thread of a simulated process.
    Pretended,
}

/// A thread, and the means to give it a task.
#[derive(Clone, Debug)]
pub(crate) struct Thread {
    pub name: ThreadName,
    arbiter: Option<ArbiterHandle>,
}

impl Thread {
    /// Returns the thread that runs this code.
    pub(crate) fn current() -> Thread {
        if application::current().is_some_and(|process| process.is_on_thread()) {
            return Thread { name: ThreadName::Pretended, arbiter: None };
        }
        Thread { name: ThreadName::Real(thread::current().id()), arbiter: Arbiter::try_current() }
    }

    /// Returns whether the thread can be given a task. It may never run that task: a thread can have an arbiter that it does not run.
    pub(crate) fn takes_tasks(&self) -> bool {
        self.arbiter.is_some() || self.name == ThreadName::Pretended
    }

    /// Gives the thread a task. A thread that has ended drops it.
    pub(crate) fn spawn(&self, task: BoxFuture<'static, ()>) {
        match (self.name, &self.arbiter, application::current()) {
            (ThreadName::Real(_), Some(arbiter), _) => drop(arbiter.spawn(task)),
            (ThreadName::Pretended, _, Some(process)) => process.spawn_on_thread(task),
            _ => {}
        }
    }
}
