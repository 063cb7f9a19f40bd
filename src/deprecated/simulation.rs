//! The simulator, which is the crate `chinwag-simulation`. This module needs the feature `simulation`.
#![deprecated(note = "use the crate `chinwag-simulation`")]

pub use chinwag_simulation::{checks, latency, skew, swarm, theory};

/// The counts of what the network has carried.
#[deprecated(note = "use `chinwag_simulation::Counts`")]
pub type Counts = chinwag_simulation::Counts;

/// The delivery of a message to one node.
#[deprecated(note = "use `chinwag_simulation::Delivery`")]
pub type Hearing = chinwag_simulation::Delivery;

/// Why a simulation cannot run.
#[deprecated(note = "use `chinwag_simulation::SimulationError`")]
pub type Impossible = chinwag_simulation::SimulationError;

/// The latency of messages.
#[deprecated(note = "use `chinwag_simulation::Latency`")]
pub type Latency = chinwag_simulation::Latency;

/// Why a latency is invalid.
#[deprecated(note = "use `chinwag_simulation::LatencyError`")]
pub type LatencyError = chinwag_simulation::LatencyError;

/// The nodes and the network of a running simulation.
#[deprecated(note = "use `chinwag_simulation::Net`")]
pub type Net = chinwag_simulation::Net;

/// Which nodes know each other.
#[deprecated(note = "use `chinwag_simulation::Overlay`")]
pub type Overlay = chinwag_simulation::Overlay;

/// How far a message has spread.
#[deprecated(note = "use `chinwag_simulation::Reach`")]
pub type Reach = chinwag_simulation::Reach;

/// The settings of a simulation.
#[deprecated(note = "use `chinwag_simulation::Simulation`")]
pub type Simulation = chinwag_simulation::Simulation;

/// A wrong clock.
#[deprecated(note = "use `chinwag_simulation::Skew`")]
pub type Skew = chinwag_simulation::Skew;

/// The group that all nodes are in by default.
#[deprecated(note = "use `chinwag_simulation::GROUP`")]
pub const GROUP: &str = chinwag_simulation::GROUP;

/// The most nodes of a simulation.
#[deprecated(note = "use `chinwag_simulation::MAX_NODES`")]
pub const MAX_NODES: usize = chinwag_simulation::MAX_NODES;

/// Scenarios as data.
pub mod scenario {
    pub use chinwag_simulation::scenario::*;

    /// An action and its time.
    #[deprecated(note = "use `chinwag_simulation::scenario::ScenarioEvent`")]
    pub type Event = ScenarioEvent;

    /// The result of a scenario.
    #[deprecated(note = "use `chinwag_simulation::run::Outcome`")]
    pub type Outcome = chinwag_simulation::run::Outcome;
}

/// Measures how one message spreads.
pub mod spread {
    pub use chinwag_simulation::spread::*;

    /// How far a run has come.
    #[deprecated(note = "use `chinwag_simulation::spread::Progress`")]
    pub type Stage = Progress;
}
