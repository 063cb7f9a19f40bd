//! The former items of `chinwag::config`.

use crate::config::Config;

/// The address that a node binds by default.
#[deprecated(note = "use `chinwag::Config::DEFAULT_IP`")]
pub const DEFAULT_IP: &str = Config::DEFAULT_IP;

/// The port that a node binds by default.
#[deprecated(note = "use `chinwag::Config::DEFAULT_PORT`")]
pub const DEFAULT_PORT: u16 = Config::DEFAULT_PORT;
