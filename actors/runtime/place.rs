//! [`ActorPlace`]: lets the owner of a running actor read it between two turns, and after it has stopped.
//!
//! actix keeps an actor in a private field of its `ContextFut`, and shows it only to futures of the context. These no longer run once the
//! actor has called `stop`, so none of them can see its last change.

#![allow(unsafe_code, reason = "actix has no accessor for the actor of a `ContextFut`")]

use std::{cell::Cell, marker::PhantomData, ptr};

use actix::{Actor, Context, dev::ContextFut};

/// Where the actor of one boxed `ContextFut` lies.
pub(super) struct ActorPlace<A>(Cell<Option<usize>>, PhantomData<fn() -> A>);

impl<A: Actor<Context = Context<A>>> ActorPlace<A> {
    pub(super) const fn unknown() -> ActorPlace<A> {
        ActorPlace(Cell::new(None), PhantomData)
    }

    /// Notes the actor that the `ContextFut` has passed to one of its futures.
    pub(super) fn note(&self, actor: &A) {
        self.0.set(Some(ptr::from_ref(actor).addr()));
    }

    /// Returns the actor, if it has been noted. `running` must be the `ContextFut` that has passed it, and must not have moved since.
    pub(super) fn read<'a>(&self, running: &'a ContextFut<A, Context<A>>) -> Option<&'a A> {
        let whole = ptr::from_ref(running);
        let address = self.0.get()?;
        let is_inside = address.checked_sub(whole.addr())? + size_of::<A>() <= size_of_val(running);
        // SAFETY: A reference to an `A` has had this address, which lies within `running`. So it is that of the field with the actor, which
        // is initialized for as long as `running` is. The pointer is derived from the shared reference to the whole, and gets its lifetime.
        is_inside.then(|| unsafe { &*whole.cast::<A>().with_addr(address) })
    }
}
