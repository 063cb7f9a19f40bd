//! The paths of the release 04c51eb that only deprecated code still provides. This file fails to compile if one of them is gone.
#![warn(clippy::all, deprecated, unused)]
#![deny(unfulfilled_lint_expectations)]
#![allow(unused_imports, reason = "the imports are the test")]

/// Imports paths, each of which must give the warning that it is deprecated.
macro_rules! warns {
    ($($($segment:ident)::+,)*) => {$(
        #[expect(deprecated)]
        use chinwag::$($segment)::+ as _;
    )*};
}

warns! {
    actors::home::Launched,
    actors::home::Settings,
    config::DEFAULT_IP,
    config::DEFAULT_PORT,
    http::PROTOCOL_VERSION,
    http::server::BODY_TIMEOUT,
    http::server::HEAD_TIMEOUT,
    http::server::KEEP_ALIVE,
    launcher::ProcessLauncher,
    protocol::rumor,
    protocol::rumor::Config,
    protocol::swim::Config,
    protocol::swim::ConfigError,
    protocol::swim::Event,
    simulation,
    simulation::Counts,
    simulation::GROUP,
    simulation::Hearing,
    simulation::Impossible,
    simulation::Latency,
    simulation::LatencyError,
    simulation::MAX_NODES,
    simulation::Net,
    simulation::Overlay,
    simulation::Reach,
    simulation::Simulation,
    simulation::Skew,
    simulation::scenario::Event,
    simulation::scenario::Outcome,
    simulation::spread::Stage,
}

// the compiler cannot warn of a re-export, or of an item that is defined at its old path
use chinwag::{
    actors::home::Launcher,
    config::{Config, ConfigError},
    http::client::HttpTransport,
    protocol::rumor::Gossip,
    simulation::{checks, latency, scenario::Scenario, skew, spread::Spread, swarm, theory},
};
