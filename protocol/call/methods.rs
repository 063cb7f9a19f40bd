//! What the method of a call decides: whether the call belongs to the protocols, and whether it may be sent again if
//! its answer was lost.
//!
//! | service | methods | protocol | repeatable |
//! |---|---|---|---|
//! | `local.gossip` | `clock`, `compare`, `holds`, `offer`, `progress`, `pull`, `recv` (gossip) | yes | yes |
//! | `local.gossip` | `changes`, `collect`, `facts`, `news`, `ping`, `relay`, `rosters`, `settled`, `sync` (membership) | yes | yes |
//! | `status`, `groups`, `routes`, of the node or of a group | `get` | no | yes |
//! | `local.membership` | `list` | no | yes |
//! | everything else | | no | no |
//!
//! A method is repeatable if running it twice in a row has the same effect as running it once, and the second
//! answer is as good as the first. `recv` is repeatable because a node runs each message id once. `comm.send` is
//! not, because it runs whatever its arguments name; nor is any service that is not built in.

use super::{Call, CallError, ErrorKind, Rights};
use crate::value::Limits;

/// The methods of `local.gossip` that gossip and membership use.
pub const PROTOCOL_METHODS: [&str; 16] = [
    "changes", "clock", "collect", "compare", "facts", "holds", "news", "offer", "ping", "progress", "pull", "recv",
    "relay", "rosters", "settled", "sync",
];

impl Call {
    /// Returns whether this is a call of gossip or membership. A node that is stopping still answers these calls,
    /// because the peers that it told of its farewell ask it for the rumor.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{Call, Gid};
    /// assert!(Call::new(Gid::local(), "gossip", "pull", vec![]).is_protocol());
    /// assert!(!Call::new(Gid::all(), "gossip", "send", vec![]).is_protocol());
    /// ```
    pub fn is_protocol(&self) -> bool {
        self.gid.is_local() && self.service == "gossip" && PROTOCOL_METHODS.contains(&self.method.as_str())
    }

    /// Returns whether a node that refuses calls still answers this one. Members need it to take over what the node holds.
    pub fn outlasts_calls(&self) -> bool {
        self.is_protocol()
            || self.gid.is_local()
                && self.service == "comm"
                && matches!(&*self.method, "compare" | "down" | "drain" | "keys" | "monitor")
    }

    /// Returns whether nodes make this call to move their own data. On a link, its time begins again whenever the link makes progress.
    pub(crate) fn is_transfer(&self) -> bool {
        self.is_protocol()
            || self.gid.is_local()
                && self.service == "comm"
                && matches!(&*self.method, "compare" | "feed" | "keys" | "post")
    }

    /// Returns the limits on this call and its answer as a plain request, on a node that has these `limits`.
    #[doc(hidden)]
    pub fn limits_of_request(&self, limits: &Limits) -> Limits {
        let is_backup = self.service == "maps" && matches!(&*self.method, "export" | "import");
        if self.is_transfer() || is_backup { limits.for_transfers() } else { limits.clone() }
    }

    /// Returns the same for a call that a node makes. What a node has accepted grows when it is wrapped, or batched with more.
    #[doc(hidden)]
    pub fn limits_between_nodes(&self, limits: &Limits) -> Limits {
        let passes_on = match (self.service.as_str(), self.method.as_str()) {
            ("comm", "merge" | "relay" | "send")
            | ("groups", "describe" | "edit" | "receive")
            | ("membership", "defer") => true,
            // the hosts of a keyed offer exchange batches
            (service, _) => service.split('@').next().is_some_and(|name| name.ends_with(".host")),
        };
        if passes_on { limits.for_transfers() } else { self.limits_of_request(limits) }
    }

    /// The rights that the call needs, beside those for what its arguments name. `log.read` is a method of the program `chinwag`.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{Call, Gid, protocol::call::Rights};
    /// let needs = |service, method| Call::new(Gid::all(), service, method, vec![]).needs();
    /// assert_eq!(needs("status", "get"), Rights::READ);
    /// assert!(needs("status", "stop").has(Rights::STOP));
    /// ```
    pub fn needs(&self) -> Rights {
        match (self.service.as_str(), self.method.as_str()) {
            ("keyring", _) | ("comm", "compare" | "down" | "drain" | "feed" | "keys" | "merge" | "monitor")
                if self.gid.is_local() =>
            {
                Rights::PROTOCOL
            }
            ("status", "spawn") => Rights::CALL.or(Rights::SPAWN),
            ("status", "drain" | "stop") => Rights::CALL.or(Rights::STOP),
            _ if self.is_protocol() => Rights::PROTOCOL,
            ("status" | "groups" | "routes", "get") | ("gossip", "list") => Rights::READ,
            ("membership", "list") | ("log", "read") | ("comm", "relay") if self.gid.is_local() => Rights::READ,
            (_, "@busiest") if !self.gid.is_local() => Rights::READ,
            _ => Rights::CALL,
        }
    }

    /// Checks that the caller may make this call.
    ///
    /// # Errors
    /// [`ErrorKind::Forbidden`], which says what would allow it.
    pub fn check_rights(&self) -> Result<(), CallError> {
        let lacks = self.needs().without(self.context.rights);
        let why = if lacks == Rights::READ {
            return Ok(());
        } else if lacks.has(Rights::CALL) {
            "the caller has the rights of a reader, and only reads"
        } else if lacks.has(Rights::PROTOCOL) {
            "only nodes of the cluster make this call, and the caller has the rights of a tool"
        } else if lacks.has(Rights::SPAWN) {
            "the caller is on another machine, and only --remote-spawn lets it start nodes"
        } else {
            "the caller is on another machine, and only --remote-stop lets it stop nodes"
        };
        Err(CallError::new(ErrorKind::Forbidden, format!("{self} is refused: {why}")))
    }

    /// Returns whether a transport may send this call a second time if the connection ended before any of the answer
    /// arrived.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{Call, Gid};
    /// assert!(Call::new(Gid::all(), "status", "get", vec![]).is_repeatable());
    /// assert!(!Call::new(Gid::local(), "groups", "put", vec![]).is_repeatable());
    /// ```
    pub fn is_repeatable(&self) -> bool {
        match (self.service.as_str(), self.method.as_str()) {
            ("status" | "groups" | "routes", "get") => true,
            ("membership", "list") => self.gid.is_local(),
            _ => self.is_protocol(),
        }
    }
}
