//! What applications use. The crate `chinwag` has all of it at its root.

pub use crate::{
    self as protocol,
    call::{Aggregate, Answer, Call, CallError, ErrorKind, GroupReply, Performed, Remote},
    group::GroupConfig,
    identity::{Gid, Nid, NodeAddr, Sid},
    monitor::Down,
    value::Value,
    wire::Limits,
};
