//! The addresses and settings that the tests on a [`Testbed`] share.

use chinwag::{Gid, NodeAddr, NodeHandle, membership::Settings};
pub(crate) use chinwag_simulation::Testbed;

pub(crate) use crate::support::views::{sees, status, until_of_one_cluster};

/// Runs a test in virtual time, on an empty network. `CHINWAG_SEED` chooses another run.
pub(crate) fn in_virtual_time(test: impl AsyncFnOnce(Testbed)) {
    Testbed::run(crate::support::number("CHINWAG_SEED", 1), test).unwrap();
}

/// The address of the node with this port.
pub(crate) fn at(port: u16) -> NodeAddr {
    NodeAddr::new("10.0.0.1", port)
}

pub(crate) trait StartInWeb {
    /// Starts a node in the group `web`, which joins through the seed.
    fn start(&self, at: &NodeAddr, seed: Option<&str>) -> NodeHandle;
}

impl StartInWeb for Testbed {
    fn start(&self, at: &NodeAddr, seed: Option<&str>) -> NodeHandle {
        let mut membership = Settings::default();
        membership.seeds.extend(seed.map(|seed| seed.parse().unwrap()));
        membership.groups.push(Gid::new("web").unwrap());
        self.start_life(at, 1, membership)
    }
}
