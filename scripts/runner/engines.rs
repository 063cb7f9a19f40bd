//! The engines of a runner: starts one when it is needed, watches it, and replaces it when it does not return.

use std::{
    collections::BTreeSet,
    rc::{Rc, Weak},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::call::{CallError, ErrorKind};

use super::{CurrentTurn, QueuedTurn, Runner, RunningEngine, outputs::handle_outputs};
use crate::{
    clock::nanoseconds,
    driver::Driver,
    engine_config::EngineConfig,
    errors::{engine_ended, engine_restarted, interrupted, limit_exceeded},
    messages::Input,
    turn::Turn,
};

/// How often the watchdog looks at an engine on a thread while code runs.
const THREAD_INTERVAL: Duration = Duration::from_millis(50);

/// How often it looks at one in a process, which has a watchdog of its own.
const PROCESS_INTERVAL: Duration = Duration::from_secs(1);

/// How long a process may take for a turn beyond what its own watchdog allows. Reached only if the process is stopped, or
/// gets next to no processor time.
const PROCESS_PATIENCE: Duration = Duration::from_secs(20);

/// The numbers that each engine may use for what it makes.
const NUMBERS_PER_ENGINE: u64 = 1 << 40;

impl Runner {
    /// Ends the scripts whose answers are awaited, and the code that runs now, whosever it is.
    pub(super) fn interrupt_scripts(self: &Rc<Runner>) {
        self.send(Input::Interrupt);
        let number = self.engine.borrow().as_ref().map(|engine| engine.number);
        let since = self.turn.borrow().as_ref().map(|turn| turn.since);
        if let (Some(number), Some(since)) = (number, since) {
            let runner = Rc::downgrade(self);
            let grace = self.settings.grace;
            chinwag_actors::scripts::spawn(async move {
                tokio::time::sleep(grace).await;
                let Some(runner) = runner.upgrade() else { return };
                // a built-in function does not check for interrupts
                let stuck = runner.turn.borrow().as_ref().filter(|turn| turn.since == since).map(|turn| turn.id);
                if let Some(id) = stuck {
                    runner.end_engine(number, id.map(|id| (id, interrupted())));
                }
            });
        }
        let scripts = std::mem::take(&mut *self.scripts.borrow_mut());
        let is_other = |turn: &QueuedTurn| !matches!(turn, QueuedTurn::Run { id, .. } if scripts.contains(id));
        drop(self.queue.borrow_mut().remove(is_other));
        for id in scripts {
            self.answer(id, Err(interrupted()));
        }
    }

    /// Returns the number of the engine, and starts one if none runs.
    pub(super) fn engine(self: &Rc<Runner>) -> Result<u64, CallError> {
        if let Some(engine) = &*self.engine.borrow() {
            return Ok(engine.number);
        }
        let limit = self.settings.stuck_engines;
        if self.stuck.load(Ordering::Acquire) >= limit {
            let message = format!("{limit} script engines are stuck; try again when one of them has ended");
            return Err(CallError::new(ErrorKind::Busy, message));
        }
        let engine = self.start()?;
        let number = engine.number;
        *self.engine.borrow_mut() = Some(engine);
        Ok(number)
    }

    fn start(self: &Rc<Runner>) -> Result<RunningEngine, CallError> {
        let turn = Arc::new(Turn::default());
        let mut seed = self.seed;
        let number = self.starts.get() + 1;
        self.starts.set(number);
        for (byte, start) in seed.iter_mut().zip(number.to_le_bytes()) {
            *byte ^= start;
        }
        let config = EngineConfig {
            settings: self.settings.clone(),
            me: self.me.clone(),
            directory: self.directory.clone(),
            seed,
            after: number * NUMBERS_PER_ENGINE,
            clock: self.clock,
            turn: turn.clone(),
        };
        let (driver, outputs) = Driver::start(config, self.starter.as_deref())
            .map_err(|why| CallError::new(ErrorKind::Busy, format!("a script engine did not start: {why}")))?;
        chinwag_actors::scripts::spawn(handle_outputs(Rc::downgrade(self), number, outputs));
        if self.settings.inline.is_none() {
            chinwag_actors::scripts::spawn(watch(Rc::downgrade(self), number));
        }
        Ok(RunningEngine { number, driver, turn })
    }

    /// Notes that the state that shipped code kept is gone.
    pub(super) fn lose_state(&self) {
        let names = self.services.borrow_mut().lose();
        if let Some(host) = &*self.host.borrow() {
            host.unregister(&names);
        }
        // the numbers are of functions that are gone
        self.dropped.take();
    }

    /// Drops the engine with this number. The culprit gets its error; other callers whose code had begun learn that the
    /// engine was replaced; the rest gets the next engine.
    pub(super) fn end_engine(self: &Rc<Runner>, number: u64, culprit: Option<(u64, CallError)>) {
        let Some(engine) = self.engine.borrow_mut().take_if(|engine| engine.number == number) else { return };
        engine.turn.abandon();
        if let Driver::Thread(thread) = engine.driver {
            thread.abandon(&self.stuck);
        }
        self.directory.forget();
        self.lose_state();
        self.pending.set(0);
        self.memory.set(0);
        self.peak_memory.set(0);
        let current = self.turn.borrow_mut().take();
        let blamed = culprit.as_ref().map(|(id, _)| *id);
        // an engine that ends does not report what its code has used
        if let Some(turn) = &current
            && (blamed.is_none() || blamed == turn.id)
        {
            self.charge(turn.account, nanoseconds(turn.since.elapsed()));
        }
        // if other code is to blame, such as that of a timer, the engine has not begun with its turn
        if let Some(CurrentTurn { id, run: Some(run), account, .. }) = &current
            && blamed.is_some()
            && blamed != *id
        {
            self.queue.borrow_mut().put_back(*account, run.clone());
        }
        if let Some((id, error)) = culprit {
            self.answer(id, Err(error));
        } else if let Some(id) = current.as_ref().and_then(|turn| turn.id) {
            self.answer(id, Err(engine_ended()));
        }
        let mut waiting = BTreeSet::new();
        // the queue's entries for the engine's own calls mean nothing to the next engine
        drop(self.queue.borrow_mut().remove(|turn| match turn {
            QueuedTurn::Run { id, .. } => waiting.insert(*id),
            QueuedTurn::Reply { .. } => false,
        }));
        let begun: Vec<u64> = self.callers.borrow().keys().filter(|id| !waiting.contains(id)).copied().collect();
        for id in begun {
            if Some(id) != blamed {
                self.answer(id, Err(engine_restarted()));
            }
        }
        self.advance();
    }
}

/// Ends an engine that shows no sign of life for too long. Returns when the engine is replaced.
async fn watch(runner: Weak<Runner>, number: u64) {
    loop {
        let Some(runner) = runner.upgrade() else { return };
        let (stuck, interval) = {
            let engine = runner.engine.borrow();
            let Some(engine) = engine.as_ref().filter(|engine| engine.number == number) else { return };
            let patience = runner.settings.processor_time + runner.settings.grace;
            let stuck = match &engine.driver {
                Driver::Process(_) => {
                    let turn = runner.turn.borrow();
                    let since = turn.as_ref().map(|turn| turn.since.elapsed());
                    since
                        .filter(|since| *since > patience + PROCESS_PATIENCE)
                        .map(|_| turn.as_ref().and_then(|turn| turn.id))
                }
                _ => engine.turn.silent_for(patience).map(Some),
            };
            let interval = match &engine.driver {
                Driver::Process(_) => PROCESS_INTERVAL,
                _ => THREAD_INTERVAL,
            };
            (stuck, interval)
        };
        if let Some(culprit) = stuck {
            log::error!(target: "chinwag::scripts", "a shipped function does not return; its engine is replaced");
            let error = || limit_exceeded("the function did not return, and its engine was replaced");
            return runner.end_engine(number, culprit.map(|id| (id, error())));
        }
        let is_idle = runner.is_idle();
        drop(runner);
        // checking an idle engine rarely keeps an idle node cheap
        tokio::time::sleep(if is_idle { interval * 10 } else { interval }).await;
    }
}
