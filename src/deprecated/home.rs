//! The former module `chinwag::actors::home`.
#![deprecated(note = "use `chinwag::Settings`, and `chinwag::Builder::program` in place of a launcher")]

pub use chinwag_actors::launcher::Launcher;

/// A node's process that was started.
#[deprecated(note = "name the program with `chinwag::Builder::program`, and call `status.spawn`")]
pub type Launched = chinwag_actors::launcher::Launched;

/// The limits and intervals of a node.
#[deprecated(note = "use `chinwag::Settings`")]
pub type Settings = chinwag_actors::settings::Settings;
