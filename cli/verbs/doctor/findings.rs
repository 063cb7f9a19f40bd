//! What the doctor has found.

use chinwag::{CallError, ErrorKind};
use chinwag_protocol::call::ErrorCode;

/// The status of a member that counts as alive, and has not answered within that time. It is not waited for again.
pub(super) const SILENT: &str = "silent";

/// How many members or groups a finding names.
pub(super) const NAMED: usize = 8;

/// What was looked at.
pub(super) struct Finding {
    pub what: String,
    /// What to do, or `None` if all is well.
    pub remedy: Option<String>,
}

#[derive(Default)]
pub(super) struct Findings(pub Vec<Finding>);

impl Findings {
    pub(super) fn well(&mut self, what: impl Into<String>) {
        self.0.push(Finding { what: what.into(), remedy: None });
    }

    pub(super) fn wrong(&mut self, what: impl Into<String>, remedy: impl Into<String>) {
        self.0.push(Finding { what: what.into(), remedy: Some(remedy.into()) });
    }
}

/// Lists names, and counts those beyond the first few.
pub(super) fn some_of(names: &[String]) -> String {
    match names.split_at_checked(NAMED) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// What to do about a call that failed because of a version, a certificate or a secret.
pub(super) fn remedy_for_access(why: &CallError) -> Option<&'static str> {
    match why.kind {
        _ if why.has_code(ErrorCode::OtherVersion) => Some(
            "Stop all nodes of the older version, and start them with the newer program, as docs/upgrading.md describes.",
        ),
        _ if why.has_code(ErrorCode::OtherUser) => {
            Some("Another user's program has that address. If it is a node of this cluster, give all nodes one secret.")
        }
        _ if why.has_code(ErrorCode::Forwarded) => Some(
            "A proxy stands in front of a node without a secret. Give all nodes one secret, or that node --allow-host.",
        ),
        ErrorKind::Unauthorized => Some(
            "The nodes have different secrets, or one has none. If one was down while the secret was changed, copy the secret file of another member to \
             it, and restart it.",
        ),
        _ if why.has_code(ErrorCode::TlsMismatch) => Some(
            "Nodes with TLS and nodes without it cannot call each other. Undo the change on the restarted nodes, and then change all \
             nodes at once, as docs/secrets.md describes.",
        ),
        _ if why.has_code(ErrorCode::BadCertificate) => {
            Some("Renew or correct the certificate. The node reads the new files by itself.")
        }
        _ => None,
    }
}
