//! [`Moment`]: the virtual time and the node of the code that runs, for log lines and panics.
//!
//! Loggers and the hook for panics get no handle of the simulation, so it is found by the thread. Nothing that a run does depends on it.

use std::{cell::Cell, fmt, time::Duration};

use tokio::time::Instant;

thread_local! {
    /// When the simulation of this thread started.
    static STARTED: Cell<Option<Instant>> = const { Cell::new(None) };
    static NODE: Cell<Option<usize>> = const { Cell::new(None) };
}

/// When and where code runs in a simulation. A logger of your own can show it, as `12.345 s node 2`.
///
/// ```
/// use chinwag_simulation::{Moment, Simulation};
///
/// Simulation::test(0..1, |cluster| cluster, async |net| assert_eq!(Moment::now().unwrap().at, net.now()));
/// assert_eq!(Moment::now(), None);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moment {
    /// The virtual time since the start.
    pub at: Duration,
    /// The node whose code or action runs, or `None` in the test itself and in checks.
    pub node: Option<usize>,
}

impl Moment {
    /// Returns the present moment, or `None` if no simulation runs on this thread.
    pub fn now() -> Option<Moment> {
        STARTED.get().map(|started| Moment { at: started.elapsed(), node: NODE.get() })
    }

    /// Returns the virtual time since the start, or zero outside of a simulation.
    pub(crate) fn elapsed() -> Duration {
        Moment::now().map(|now| now.at).unwrap_or_default()
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Seconds(self.at))?;
        self.node.map_or(Ok(()), |node| write!(f, " node {node}"))
    }
}

/// Shows a virtual time.
pub(crate) struct Seconds(pub Duration);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{:.3} s", self.0.as_secs_f64()))
    }
}

/// Counts the time of a simulation from now on, until it is dropped.
pub(crate) struct Running(());

impl Running {
    pub(crate) fn begin() -> Running {
        STARTED.set(Some(Instant::now()));
        Running(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        STARTED.set(None);
    }
}

/// Runs code as that of a node.
pub(crate) fn on_node<T>(node: Option<usize>, run: impl FnOnce() -> T) -> T {
    struct RestoreNode(Option<usize>);
    impl Drop for RestoreNode {
        fn drop(&mut self) {
            NODE.set(self.0);
        }
    }
    let _restore = RestoreNode(NODE.replace(node));
    run()
}
