//! The former items of `swim`.

use crate::swim::{MemberEvent, SwimConfig, SwimConfigError};

/// The settings of membership.
#[deprecated(note = "use `SwimConfig`")]
pub type Config = SwimConfig;

/// Why settings of membership are invalid.
#[deprecated(note = "use `SwimConfigError`")]
pub type ConfigError = SwimConfigError;

/// What has happened to a member.
#[deprecated(note = "use `MemberEvent`")]
pub type Event<P> = MemberEvent<P>;
