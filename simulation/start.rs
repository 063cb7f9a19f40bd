//! What an application does when one of its nodes has started.

use std::rc::Rc;

use futures_util::FutureExt as _;

use super::net::{Net, OnStart};

/// Returns a function that an application gave, in the form in which it is kept.
pub(super) fn on_start<F: Future<Output = ()> + 'static>(start: impl Fn(Net, usize) -> F + 'static) -> OnStart {
    Rc::new(move |net, node| start(net, node).boxed_local())
}
