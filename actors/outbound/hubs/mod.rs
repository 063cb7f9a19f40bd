//! The tasks that make the requests of topics and of shared values, one for each [`Hub`](crate::cluster::hub::Hub).
//!
//! The requests are methods of `local.comm`, because a reference node exits on an unknown service but not on an unknown method.

pub(crate) mod catching_up;
mod holding;
pub(crate) mod parts;
pub(crate) mod topics;
pub(crate) mod values;
pub(crate) mod view;

pub(crate) use self::view::require_member;
