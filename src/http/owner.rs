//! A node without a secret or TLS belongs to its owner.
//!
//! | request | admitted |
//! |---|---|
//! | from a socket of the node's user, or of root | yes |
//! | from a socket of another user, or one that is closed or not found | only with `--all-users` |
//! | from any socket, where the system cannot tell its users apart | yes |
//! | marked as forwarded by a proxy of any user | only for a host that `--allow-host` names |
//!
//! Anybody on the machine can mark a request. That gains nothing over calling the proxy, because a forwarded request has the rights of a
//! caller on another machine.

use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    host,
};

use super::{request::Head, stated::Stated, users::Users};

/// Who may call a node that has no secret or TLS, and was not opened to everybody.
#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub users: Users,
    /// The hosts for which proxies may forward requests, in canonical form.
    hosts: Vec<String>,
}

impl Owner {
    /// Returns the owner of a node that admits these users, and the requests that proxies forward for these hosts.
    pub(crate) fn of(users: Users, allowed_hosts: &[String]) -> Owner {
        Owner { users, hosts: allowed_hosts.iter().map(|name| host::canonical(name).into_owned()).collect() }
    }

    /// Checks that a request is the owner's.
    ///
    /// # Errors
    /// [`ErrorKind::Unauthorized`] if it is not, and [`ErrorKind::Busy`] if the lookup fails, as it does without a free file descriptor.
    pub(super) fn check(&self, request: Head<'_>, stated: &Stated<'_>) -> Result<(), CallError> {
        if stated.is_forwarded {
            return self.check_forwarded(stated);
        }
        if !self.users.are_limited() {
            return Ok(());
        }
        let why = match request.user() {
            Ok(Some(user)) if self.users.include(user) => return Ok(()),
            Ok(Some(user)) => format!("the caller is the user {user}"),
            Ok(None) => "the caller has no open socket in the node's network namespace".to_owned(),
            Err(why) if why.raw_os_error().is_some() => {
                let message = format!("this node cannot look up the user of its caller at present: {why}");
                return Err(CallError::new(ErrorKind::Busy, message));
            }
            Err(why) => format!("the caller's user is unknown: {why}"),
        };
        let message = format!(
            "this node admits only its own user and root, and {why}; its owner can give it a secret (--secret-file), or admit every user \
             of this machine (--all-users)"
        );
        Err(CallError::new(ErrorKind::Unauthorized, message).with_code(ErrorCode::OtherUser))
    }

    fn check_forwarded(&self, stated: &Stated<'_>) -> Result<(), CallError> {
        let is_allowed = |name: &str| self.hosts.iter().any(|allowed| *allowed == host::canonical(name));
        if stated.original_host().and_then(host::of_authority).is_some_and(is_allowed) {
            return Ok(());
        }
        let message = "a proxy has forwarded this request, and the node has no secret; its owner can give it one (--secret-file), or open \
                       it to all callers of one host (--allow-host NAME) or to everybody (--insecure)";
        Err(CallError::new(ErrorKind::Unauthorized, message).with_code(ErrorCode::Forwarded))
    }
}
