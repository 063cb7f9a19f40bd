//! What the pages of a dashboard may do.

use chinwag_protocol::{
    auth::{Digest, KeyId},
    call::Rights,
    identity::NodeAddr,
};

use super::sessions::{Session, Sessions};
use crate::{
    dashboard_mode::DashboardMode,
    http::{request::Head, stated::Stated},
};

/// The dashboard of a node.
#[derive(Debug)]
pub(crate) struct Dashboard {
    /// What a page may do at the most.
    most: Rights,
    /// Whether connections are encrypted.
    tls: bool,
    sessions: Sessions,
}

impl Dashboard {
    /// The dashboard of a node at this address, if it has one.
    pub(crate) fn new(mode: DashboardMode, node: &NodeAddr, tls: bool) -> Option<Dashboard> {
        let most = match mode {
            DashboardMode::Off => return None,
            DashboardMode::Read => Rights::READ,
            DashboardMode::Control => Rights::TOOL,
        };
        Some(Dashboard { most, tls, sessions: Sessions::new(node.port()) })
    }

    /// What the page in the browser that sends a request may do at the most.
    pub(super) fn most(&self, request: Head<'_>) -> Rights {
        if request.is_local(&Stated::of(request.headers())) || self.tls { self.most } else { Rights::READ }
    }

    /// Opens a session for somebody with this key and these rights. Returns the cookie for the browser.
    pub(super) fn open(&self, request: Head<'_>, rights: Rights, key: KeyId, prefix: &str) -> String {
        let pair = self.sessions.open(rights.and(self.most(request)), key);
        let secure = if self.tls { "; Secure" } else { "" };
        format!("{pair}; Path={prefix}/; HttpOnly; SameSite=Strict{secure}")
    }

    /// The session of the browser that sends a request.
    pub(crate) fn session(&self, request: Head<'_>) -> Option<Session> {
        self.sessions.find(request)
    }

    /// Whether the session whose token has this hash goes on.
    pub(crate) fn is_open(&self, hash: &Digest) -> bool {
        self.sessions.get(hash).is_some()
    }

    /// Ends the session of the browser that sends a request.
    pub(super) fn close(&self, request: Head<'_>) {
        self.sessions.close(request);
    }
}
