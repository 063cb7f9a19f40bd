//! [`Zones`]: where the simulated nodes are, and what a message between two zones takes.

use std::{cell::RefCell, collections::BTreeMap, fmt};

use chinwag_protocol::zone::{self, Zone};
use serde::{Deserialize, Serialize};

use super::address::address;
use crate::{
    error::{MAX_NODES, SimulationError},
    latency::Latency,
};

/// The zones of a network. Its nodes are dealt to them in turn, so node `i` is in zone `i % count`, which has the name `z0`, `z1`, …
///
/// ```
/// use std::time::Duration;
/// use chinwag_simulation::{Latency, Simulation, Zones};
///
/// let crossings = Simulation::new(1).nodes(30).zones(Zones::new(3, Latency::Constant(40))).run(|net| async move {
///     net.tell(0, "it rains");
///     assert!(net.until_all_heard("it rains", Duration::from_millis(50)).await);
///     net.counts().crossings
/// })?;
/// assert_eq!(crossings, 2);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Zones {
    /// The number of zones, from 1.
    pub count: usize,
    /// The latency of messages between two of them.
    pub latency: Latency,
    /// The number of zones, from the first on, whose nodes know where they are. `None` stands for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stated: Option<usize>,
}

impl fmt::Display for Zones {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.count, self.latency)
    }
}

impl Zones {
    /// Returns zones in which every node states its zone.
    pub const fn new(count: usize, latency: Latency) -> Zones {
        Zones { count, latency, stated: None }
    }

    /// Returns the number of the zone in which a node begins.
    pub fn of(&self, node: usize) -> usize {
        node % self.count.max(1)
    }

    pub(crate) fn check(&self) -> Result<(), SimulationError> {
        if !(1..=MAX_NODES).contains(&self.count) {
            return Err(SimulationError::Argument(format!("there are 1 to {MAX_NODES} zones, not {}", self.count)));
        }
        self.latency.checked()?;
        Ok(())
    }

    /// Returns what the nodes of a zone state.
    fn name(&self, zone: usize) -> Option<Zone> {
        self.stated.is_none_or(|stated| zone < stated).then(|| format!("z{zone}").parse().ok())?
    }

    /// Returns the zones that the first `nodes` nodes would tell each other.
    pub(crate) fn table(&self, nodes: usize) -> zone::Zones {
        (0..nodes).map(|node| (address(node).key(), self.name(self.of(node)))).collect()
    }
}

/// The zones of a network that runs.
#[derive(Default)]
pub(crate) struct Places {
    zones: Option<Zones>,
    /// The nodes that have moved: the zone of the present life, and that of the next.
    moved: RefCell<BTreeMap<usize, [usize; 2]>>,
}

impl Places {
    pub(crate) fn new(zones: Option<Zones>) -> Places {
        Places { zones, moved: RefCell::default() }
    }

    pub(crate) fn zone(&self, node: usize) -> Option<usize> {
        let first = self.zones?.of(node);
        Some(self.moved.borrow().get(&node).map_or(first, |[now, _]| *now))
    }

    /// Returns the latency between two nodes, if they are in different zones.
    pub(crate) fn across(&self, one: usize, other: usize) -> Option<Latency> {
        let zones = self.zones?;
        if self.zone(one) == self.zone(other) { None } else { Some(zones.latency) }
    }

    /// Sets the zone of a node's next life. Returns false if there is no such zone.
    pub(crate) fn set_next(&self, node: usize, zone: usize) -> bool {
        let Some(now) = self.zone(node) else { return false };
        let exists = self.zones.is_some_and(|zones| zone < zones.count);
        if exists {
            self.moved.borrow_mut().insert(node, [now, zone]);
        }
        exists
    }

    /// Notes that a node starts, and returns the zone that it states.
    pub(crate) fn start(&self, node: usize) -> Option<Zone> {
        self.moved.borrow_mut().entry(node).and_modify(|[now, next]| *now = *next);
        self.zones?.name(self.zone(node)?)
    }
}
