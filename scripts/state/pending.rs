//! The calls that code has made and the timers that it has set.

use std::{rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    value::Value,
};
use rquickjs::Ctx;

use super::{EngineState, InRealms, PendingCall};
use crate::{messages::Output, realm::RealmName, task::Task, timers::Timer};

impl EngineState {
    /// Starts a call on behalf of the current task.
    ///
    /// # Errors
    /// If too many calls are pending.
    pub(crate) fn start_call(
        &self,
        ctx: &Ctx<'_>,
        names: [String; 3],
        arguments: Vec<Value>,
        callback: u64,
    ) -> Result<(), CallError> {
        let realm = self.realm_of(ctx);
        let Some(task) = self.current() else { return Ok(()) };
        let busy = |why| CallError::new(ErrorKind::Busy, why);
        self.call_quota.borrow_mut().take(task.account).map_err(busy)?;
        let number = self.next_number();
        let id = task.id;
        let account = task.account;
        let continues = task.answered_by_code.get();
        self.calls.borrow_mut().insert(number, PendingCall { task, realm, callback });
        let [gid, service, method] = names;
        (self.emit)(Output::Call { number, task: id, account, continues, gid, service, method, arguments });
        Ok(())
    }

    /// Removes a call whose reply has arrived. Returns its task, and the number of its callback or 0.
    pub(crate) fn finish_call(&self, number: u64) -> Option<(Rc<Task>, RealmName, u64)> {
        let call = self.calls.borrow_mut().remove(&number)?;
        self.call_quota.borrow_mut().give_back(call.task.account);
        Some((call.task, call.realm, call.callback))
    }

    /// Sets a timer on behalf of the current task. Returns its number.
    ///
    /// # Errors
    /// If too many timers are set.
    pub(crate) fn start_timer(&self, ctx: &Ctx<'_>, delay: f64, repeats: bool) -> Result<u64, CallError> {
        let busy = |why| CallError::new(ErrorKind::Busy, why);
        let account = self.account();
        let newest = self.timer_quota.borrow().gives_way(account, self.timers.borrow().accounts());
        for number in newest {
            let Some(timer) = self.remove_timer(number) else { continue };
            self.forget(ctx, timer.realm, "forgetTimer", number as f64);
            self.tell_gave_way(timer.task.account, "a timer has been cleared", "timers");
        }
        self.timer_quota.borrow_mut().take(account).map_err(busy)?;
        // Node.js replaces other delays by 1 ms, too
        let milliseconds = if (1.0..=2_147_483_647.0).contains(&delay) { delay as u64 } else { 1 };
        let delay = Duration::from_millis(milliseconds);
        let number = self.next_number();
        if let Some(task) = self.current() {
            let due = self.config.clock.clock.after(delay);
            self.timers
                .borrow_mut()
                .insert(number, Timer { due, period: repeats.then_some(delay), task, realm: self.realm_of(ctx) });
        }
        Ok(number)
    }

    /// Removes a timer.
    pub(crate) fn remove_timer(&self, number: u64) -> Option<Timer> {
        let timer = self.timers.borrow_mut().remove(number)?;
        self.timer_quota.borrow_mut().give_back(timer.task.account);
        Some(timer)
    }

    /// Sets a timer that repeats again.
    pub(crate) fn repeat_timer(&self, number: u64, timer: Timer) {
        // it has just given its place back
        if self.timer_quota.borrow_mut().take(timer.task.account).is_ok() {
            self.timers.borrow_mut().insert(number, timer);
        }
    }

    /// Removes the timers and calls of a task. Returns the numbers of the timers, and of the calls' callbacks.
    pub(crate) fn remove_pending_of(&self, task: &Rc<Task>) -> (InRealms<u64>, InRealms<u64>) {
        let mut callbacks = Vec::new();
        self.calls.borrow_mut().retain(|_, call| {
            let other = !Rc::ptr_eq(&call.task, task);
            if !other {
                self.call_quota.borrow_mut().give_back(task.account);
                callbacks.push((call.realm, call.callback));
            }
            other
        });
        let timers = self.timers.borrow_mut().remove_all_of(task);
        let mut quota = self.timer_quota.borrow_mut();
        for _ in &timers {
            quota.give_back(task.account);
        }
        (timers, callbacks)
    }

    /// Returns how many calls and timers are pending.
    pub(crate) fn pending(&self) -> usize {
        self.calls.borrow().len() + self.timers.borrow().len()
    }
}
