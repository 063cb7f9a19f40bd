//! The runtime of a simulation: one thread, and a clock that advances only when every task waits.
//!
//! Futures are boxed here, so that tokio's code is compiled once for each type of result, and not again for each test and each task.

use std::rc::{Rc, Weak};

use futures_util::FutureExt as _;
use tokio::task::{JoinHandle, LocalSet};

use super::moment::Running;
use crate::error::SimulationError;

/// Dropping it ends all tasks.
pub(crate) struct Runtime {
    // dropped first, while their timers still have a driver
    tasks: Rc<LocalSet>,
    tokio: tokio::runtime::Runtime,
}

impl Runtime {
    /// The seed decides the choices of `select!` and `watch` where tokio has an interface for that.
    pub(crate) fn new(
        #[cfg_attr(not(tokio_unstable), allow(unused_variables))] seed: u64,
    ) -> Result<Runtime, SimulationError> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        let tokio = builder.enable_time().start_paused(true).build();
        let tokio = tokio.map_err(|why| SimulationError::Runtime(why.to_string()))?;
        Ok(Runtime { tasks: Rc::default(), tokio })
    }

    /// The tasks that belong to no node.
    pub(crate) fn tasks(&self) -> Weak<LocalSet> {
        Rc::downgrade(&self.tasks)
    }

    pub(crate) fn block_on<T>(&self, main: impl Future<Output = T>) -> T {
        let main = async {
            let _running = Running::begin();
            main.await
        };
        self.tasks.block_on(&self.tokio, main.boxed_local())
    }
}

/// Spawns a task beside the caller. Tasks of single messages call tokio themselves, which saves an allocation.
pub(crate) fn spawn<T: 'static>(task: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(task.boxed_local())
}
