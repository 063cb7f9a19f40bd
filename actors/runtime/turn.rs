//! [`KeyTurn`]: what the code of an actor learns of the key that it runs for. actix has no place for that in a context.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    rc::Rc,
};

use chinwag_protocol::value::Text;

use super::work::{Work, WorkToken};

thread_local! {
    /// The instance whose code runs on this thread now.
    static CURRENT: RefCell<Option<Rc<TurnState>>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct TurnState {
    /// The service of the key's address. A singleton has none.
    service: Option<Text>,
    is_moving: Cell<bool>,
    /// Whether its state has come from another instance.
    has_moved: Cell<bool>,
    holds: Work,
    /// What the instance lends to its own code, one value of each type.
    lent: RefCell<Vec<Rc<dyn Any>>>,
}

/// The instance of a key, as its own code sees it.
#[derive(Default)]
pub(crate) struct KeyTurn(Rc<TurnState>);

impl KeyTurn {
    pub(crate) fn new(service: Text) -> KeyTurn {
        KeyTurn(Rc::new(TurnState { service: Some(service), ..TurnState::default() }))
    }

    /// Runs code of the instance.
    pub(crate) fn within<T>(&self, run: impl FnOnce() -> T) -> T {
        /// Puts back what was there before, even if the code panics.
        struct Before(Option<Rc<TurnState>>);
        impl Drop for Before {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }
        let _before = Before(CURRENT.replace(Some(self.0.clone())));
        run()
    }

    pub(crate) fn set_moving(&self, is_moving: bool) {
        self.0.is_moving.set(is_moving);
    }

    pub(crate) fn set_moved(&self) {
        self.0.has_moved.set(true);
    }

    /// Lets the code of the instance find a value by [`lent`].
    pub(crate) fn lend(&self, value: Rc<dyn Any>) {
        self.0.lent.borrow_mut().push(value);
    }

    /// Returns whether something keeps the instance from counting as idle.
    pub(crate) fn is_held(&self) -> bool {
        self.0.holds.unfinished() > 0
    }
}

/// Returns whether the code that runs now is that of an instance whose state leaves or arrives.
pub(crate) fn is_moving() -> bool {
    CURRENT.with_borrow(|turn| turn.as_ref().is_some_and(|turn| turn.is_moving.get()))
}

/// Returns the service of the key whose code runs now.
pub(crate) fn current_key() -> Option<Text> {
    CURRENT.with_borrow(|turn| turn.as_ref()?.service.clone())
}

/// Keeps the instance whose code runs now from counting as idle, until the result is dropped.
pub(crate) fn hold_instance() -> Option<WorkToken> {
    CURRENT.with_borrow(|turn| turn.as_ref().map(|turn| turn.holds.begin()))
}

/// Returns whether the code that runs now is that of an instance whose state has come from another one.
pub(crate) fn has_moved() -> bool {
    CURRENT.with_borrow(|turn| turn.as_ref().is_some_and(|turn| turn.has_moved.get()))
}

/// Returns the value of a type that the instance whose code runs now has been lent.
pub(crate) fn lent<T: 'static>() -> Option<Rc<T>> {
    CURRENT.with_borrow(|turn| turn.as_ref()?.lent.borrow().iter().find_map(|value| value.clone().downcast().ok()))
}
