//! The entries of `membership.list`, as a node writes them and a handle reads them.

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    peer::Stated,
    swim::{self, Status},
    value::Value,
};

/// One entry of `membership.list`.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Standing {
    /// The node's address.
    pub node: NodeAddr,
    /// The node's status, as the listing node sees it.
    pub status: Status,
    /// The node's latest known incarnation. It is of life 0 if the node states none.
    pub incarnation: swim::Incarnation,
    /// When the node became unreachable, failed, left or was expelled, in milliseconds since 1970 by the listing node's clock.
    /// `None` for any other status.
    pub since: Option<f64>,
}

impl Standing {
    /// Reads an entry.
    ///
    /// # Errors
    /// [`ErrorKind::BadAnswer`] if the value is not an entry.
    pub(crate) fn from_value(entry: &Value) -> Result<Standing, CallError> {
        let bad = || CallError::new(ErrorKind::BadAnswer, "not an entry of a member list");
        let node = NodeAddr::from_value(entry)?;
        let status = entry.get("status").and_then(Value::as_str).and_then(status_of_name).ok_or_else(bad)?;
        let incarnation = entry.clone().deserialize::<Stated>()?.statement.incarnation;
        let since = entry.get("since").and_then(Value::as_f64);
        Ok(Standing { node: node.bare(), status, incarnation, since })
    }
}

/// The name of a status in `membership.list`.
pub(crate) fn status_name(status: Status) -> &'static str {
    match status {
        Status::Pending => "pending",
        Status::Unreachable => "unreachable",
        Status::Alive => "alive",
        Status::Suspect => "suspect",
        Status::Failed => "failed",
        Status::Left => "left",
        Status::Expelled => "expelled",
    }
}

fn status_of_name(name: &str) -> Option<Status> {
    let all = [
        Status::Pending,
        Status::Unreachable,
        Status::Alive,
        Status::Suspect,
        Status::Failed,
        Status::Left,
        Status::Expelled,
    ];
    all.into_iter().find(|status| status_name(*status) == name)
}
