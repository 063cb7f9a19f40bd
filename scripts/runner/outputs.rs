//! Handles the messages of an engine: passes answers to callers, and calls to the host.

use std::{
    rc::{Rc, Weak},
    sync::{Arc, atomic::Ordering},
};

use chinwag_actors::{
    request::{Origin, ready},
    scripts::{Console, ConsoleLevel, Original},
};
use chinwag_protocol::{
    call::{Call, CallError, DEFAULT_DEADLINE, ErrorKind},
    identity::Gid,
    value::Value,
};
use tokio::time::Instant;

use super::{QueuedTurn, Runner};
use crate::{
    account::Account,
    driver::Outputs,
    errors::limit_exceeded,
    messages::{Input, Output},
    portable::each_function_mut,
};

/// The most lines that are printed at once. Handing a line to another thread costs about as much as printing ten.
const MAX_LINES_PER_PRINT: usize = 256;

impl Runner {
    fn handle_output(self: &Rc<Runner>, engine: u64, output: Output) {
        match output {
            Output::Answer { id, reply } => self.answer(id, reply.into()),
            Output::Call { number, task, account, continues, gid, service, method, mut arguments } => {
                let Some(host) = self.host.borrow().clone() else { return };
                for argument in &mut arguments {
                    self.hold_functions(argument);
                }
                let reply = match (self.origin(task, account, continues), Gid::new(gid)) {
                    (Some(origin), Ok(gid)) => host.call(origin, Call::new(gid, service, method, arguments)),
                    (Some(_), Err(error)) => ready(Err(error.into())),
                    (None, _) => {
                        let message = "the deadline of the function passed before it made the call";
                        ready(Err(CallError::new(ErrorKind::DeadlineExceeded, message)))
                    }
                };
                let runner = Rc::downgrade(self);
                chinwag_actors::scripts::spawn(async move {
                    let reply = reply.await;
                    let Some(runner) = runner.upgrade() else { return };
                    if let Some(waiter) = runner.callers.borrow_mut().get_mut(&task)
                        && let Some(missing) = &mut waiter.missing
                    {
                        missing.hear(&reply);
                    }
                    let turn = QueuedTurn::Reply { engine, number, account, reply };
                    runner.queue.borrow_mut().push(account, turn, Instant::now());
                    runner.advance();
                });
            }
            Output::Register { name, account } => {
                let host = self.host.borrow().clone();
                match host.map(|host| host.register(&name, self.sender(account.shipper).rights)) {
                    Some(Err(error)) => {
                        log::warn!(target: "chinwag::scripts", "createRPC could not register a function: {error}");
                    }
                    _ => self.services.borrow_mut().register(name, account),
                }
            }
            Output::Globals(names) => self.services.borrow_mut().globals.add(names),
            Output::ToldLost { name, account } => self.services.borrow_mut().globals.told(&name, account),
            Output::Unregister(names) => {
                self.services.borrow_mut().unregister(&names);
                if let Some(host) = &*self.host.borrow() {
                    host.unregister(&names);
                }
            }
            Output::MemoryRead { used, peak } => {
                self.memory.set(used);
                self.peak_memory.set(peak);
            }
            Output::ExitCode(code) => self.settings.exit_code.store(code, Ordering::Relaxed),
            Output::TurnEnded { used, pending, memory, keeps_state } => {
                self.pending.set(pending as usize);
                self.memory.set(memory);
                let turn = self.turn.borrow_mut().take();
                if let Some(turn) = turn {
                    if keeps_state {
                        self.services.borrow_mut().keeps_state(turn.account);
                    }
                    self.charge(turn.account, used);
                    if turn.awaited {
                        self.send(Input::Waiting(false));
                    }
                }
                self.advance();
            }
            Output::TimersFired { account, used, pending, memory, keeps_state } => {
                self.pending.set(pending as usize);
                self.memory.set(memory);
                if keeps_state {
                    self.services.borrow_mut().keeps_state(account);
                }
                self.charge(account, used);
                self.drop_ended();
                self.changed.notify_waiters();
            }
            // the engine has printed it
            Output::Uncaught(error) => drop(self.uncaught.borrow_mut().get_or_insert_with(|| error.into())),
            // the caller prints
            Output::Print { .. } => {}
            Output::Replaced => self.lose_state(),
            Output::Stuck { culprit, why } => {
                log::error!(target: "chinwag::scripts", "a shipped function does not return; its engine is ended: {why}");
                self.end_engine(engine, Some((culprit, limit_exceeded(why))));
            }
        }
    }

    /// Returns the origin of a call that code makes, or `None` if its time has passed. Code that has answered and
    /// continues gets a new deadline for each call, but a node still counts these calls as nested: code that never stops
    /// takes no capacity from callers outside.
    fn origin(&self, task: u64, account: Account, continues: bool) -> Option<Origin> {
        if continues {
            return Some(Origin::starting(DEFAULT_DEADLINE, self.clock.clock).of(self.sender(account.shipper)));
        }
        self.callers.borrow().get(&task).map(|waiter| waiter.origin.clone())
    }

    /// Makes the functions in a value report when the node no longer holds them.
    fn hold_functions(&self, value: &mut Value) {
        each_function_mut(value, &mut 0, &mut |_, function| {
            if let Some(number) = function.original::<Original>().map(Original::number) {
                self.services.borrow_mut().hold(number);
                *function = function.clone().with_original(Arc::new(Original::held(number, &self.dropped)));
            }
        });
    }
}

/// Handles the messages of an engine until it ends or is replaced.
pub(super) async fn handle_outputs(runner: Weak<Runner>, engine: u64, mut outputs: Outputs) {
    let mut read_ahead = None;
    loop {
        let output = match read_ahead.take() {
            Some(output) => output,
            None => outputs.next().await,
        };
        let Some(runner) = runner.upgrade() else { return };
        if runner.engine.borrow().as_ref().is_none_or(|current| current.number != engine) {
            return;
        }
        match output {
            Ok(Some(Output::Print { level, line })) => {
                let mut lines = vec![(level, line)];
                while lines.len() < MAX_LINES_PER_PRINT && read_ahead.is_none() {
                    match outputs.next_if_there() {
                        Some(Ok(Some(Output::Print { level, line }))) => lines.push((level, line)),
                        Some(other) => read_ahead = Some(other),
                        None => break,
                    }
                }
                let console = runner.settings.console.clone();
                let is_inline = runner.settings.inline.is_some();
                drop(runner);
                print(console, lines, is_inline).await;
            }
            Ok(Some(output)) => runner.handle_output(engine, output),
            Ok(None) => {
                log::error!(target: "chinwag::scripts", "the script engine has ended and is replaced");
                return runner.end_engine(engine, None);
            }
            Err(why) => {
                log::error!(target: "chinwag::scripts", "the script engine sent something that is no message: {why}");
                return runner.end_engine(engine, None);
            }
        }
    }
}

/// Prints lines off the node's thread, because a reader that does not read must hold up only the engine. An inline engine
/// shares the node's thread, and prints there, so that its run can be repeated.
async fn print(console: Console, lines: Vec<(ConsoleLevel, String)>, is_inline: bool) {
    let print = move || {
        for (level, line) in &lines {
            console(*level, line);
        }
    };
    if is_inline {
        return print();
    }
    if let Err(why) = tokio::task::spawn_blocking(print).await {
        log::warn!(target: "chinwag::scripts", "printed lines were lost: {why}");
    }
}
