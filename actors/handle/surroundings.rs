//! What a library on top of a node takes from it, so that it has no process-wide state and also runs in the simulator.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use chinwag_protocol::call::{TraceParent, TraceState};

use super::{group::Group, node::NodeHandle};
use crate::runtime::clock::Uptime;

impl NodeHandle {
    /// Returns the node's one value of the type `T`, which it keeps until it ends. The first call makes it, and `make` gets a handle with the
    /// default deadline.
    ///
    /// ```
    /// use std::sync::atomic::{AtomicU64, Ordering};
    /// struct Visits(AtomicU64);
    /// # chinwag_actors::example::run(async |node, _| {
    /// let visit = || node.extension(|_| Visits(0.into())).0.fetch_add(1, Ordering::Relaxed);
    /// assert_eq!([visit(), visit()], [0, 1]);
    /// # Ok(()) });
    /// ```
    pub fn extension<T: Send + Sync + 'static>(&self, make: impl FnOnce(NodeHandle) -> T) -> Arc<T> {
        self.wiring().extensions.find_or_add(|| make(NodeHandle::new(self.wiring().clone())))
    }

    /// Returns a handle that still sends messages to actors once the node [is stopping](NodeHandle::is_stopping). It is for finishing work
    /// that the node has taken. Whoever uses it has to refuse new work.
    #[must_use]
    pub fn despite_drain(&self) -> NodeHandle {
        NodeHandle { caller: self.caller().despite_drain() }
    }

    /// Returns how much time a call of this handle has that begins now.
    pub fn deadline(&self) -> Duration {
        let caller = self.caller();
        caller.time_to_answer().map_or(caller.deadline(), |left| left.min(caller.deadline()))
    }

    /// Returns the trace that the calls of this handle belong to, with its `tracestate`.
    pub fn trace_context(&self) -> Option<(TraceParent, Option<TraceState>)> {
        self.caller().trace()
    }

    /// Returns a handle whose calls belong to `trace`, and pass `state` on as their `tracestate`.
    #[must_use]
    pub fn with_trace_context(&self, trace: TraceParent, state: Option<TraceState>) -> NodeHandle {
        NodeHandle { caller: self.caller().with_trace(trace, state) }
    }

    /// Begins to measure real time, with the sleep of this node's machine.
    pub fn stopwatch(&self) -> Uptime {
        self.wiring().time.uptime.restarted()
    }

    /// Returns the time of day on this node. It can be wrong, and it can jump.
    pub fn time_of_day(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(self.wiring().time.time_of_day())
    }

    /// Waits until this node's clock has advanced by some time. On a real node, this is `tokio::time::sleep`. In a simulation, it also
    /// follows the rate of the node's clock, which the timers of tokio and actix do not.
    pub fn sleep(&self, time: Duration) -> tokio::time::Sleep {
        // a slow clock must not make the longest duration overflow
        tokio::time::sleep(self.wiring().time.clock.to_real(time.min(Duration::MAX / 16)))
    }

    /// Draws a number that depends on the node's seed alone. It is not fit for secrets.
    pub fn random(&self) -> u64 {
        self.wiring().random.draw()
    }

    /// Returns the memory to which the node is [fitted](crate::settings::Settings::fit_memory), in bytes. The node's own bounds take five
    /// eighths of it.
    pub fn memory(&self) -> Option<usize> {
        self.wiring().settings.memory
    }
}

impl Group {
    /// Returns the node that makes the calls of this handle, with the same deadline.
    pub fn node(&self) -> NodeHandle {
        NodeHandle { caller: self.caller().clone() }
    }
}
