//! The paths of earlier releases, for programs that were written against them. Nothing else in this crate uses them.
//!
//! The compiler ignores `#[deprecated]` on a re-export, and on a module that a path only passes through. So types are aliases here,
//! and constants are defined again. Traits, modules and items that still have their old path give no warning.
//!
//! `config`, `http` and `launcher` are also the names of this crate's own modules. These modules are therefore public and hidden, and
//! each re-exports its part of this one.
#![allow(deprecated, reason = "deprecated items refer to each other")]

pub(crate) mod config;
pub mod home;
pub(crate) mod http;
pub(crate) mod launcher;
#[cfg(feature = "simulation")]
pub mod simulation;
pub(crate) mod tools;

/// The state machine of gossip.
#[deprecated(note = "use `chinwag_protocol::rumor`")]
pub mod rumor {
    pub use chinwag_protocol::rumor::*;
}
