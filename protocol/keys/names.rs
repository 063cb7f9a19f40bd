//! The names of a key and of its hosts' fact.

use std::fmt;

use serde::Serialize;

use crate::{call::CallError, envelope::check_length, identity::Gid, routing::hash_key, value::Text};

/// The longest key.
pub const MAX_KEY_BYTES: usize = 512;

/// How the service of an address begins if its messages start the key, and if they do not. No other service has a slash in its name.
const STARTING: &str = "key/";
const IF_RUNNING: &str = "running/";

/// Follows the method of a message that may not start its key, on the way to an instance.
pub const IF_RUNNING_SUFFIX: &str = "-if-running";

/// Returns the key of the fact by which a node says that it hosts a name.
pub fn fact_key(gid: &Gid, name: &str) -> Text {
    format!("keys/{gid}/{name}").into()
}

/// Returns the hash that ranks the hosts of a key.
pub fn hash_of(key: &str) -> u64 {
    // every text has a form in JSON
    hash_key(key).unwrap_or_default()
}

/// Returns the key that any value stands for: a text itself, and else its JSON.
pub fn text_of<K: Serialize + ?Sized>(key: &K) -> Option<Text> {
    let json = serde_json::to_string(key).ok()?;
    Some(if json.starts_with('"') { serde_json::from_str::<String>(&json).ok()? } else { json }.into())
}

/// Returns a method as the program has named it, without [`IF_RUNNING_SUFFIX`].
pub fn listed_method(method: &str) -> &str {
    method.strip_suffix(IF_RUNNING_SUFFIX).unwrap_or(method)
}

/// A key of a name in a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyName {
    /// The group.
    pub gid: Gid,
    /// The name that its members host.
    pub name: Text,
    /// The key.
    pub key: Text,
}

impl KeyName {
    /// Returns the service of the key's address: `key/GID/NAME/KEY`, or `running/GID/NAME/KEY` unless its messages `may_start` the key.
    pub fn service(&self, may_start: bool) -> Text {
        let prefix = if may_start { STARTING } else { IF_RUNNING };
        format!("{prefix}{}/{}/{}", self.gid, self.name, self.key).into()
    }

    /// Returns the service whose messages may start the key. The key's outbox has this name.
    pub fn address(&self) -> Text {
        let may_start = true;
        self.service(may_start)
    }

    /// Returns whether a service is that of a key, and its messages may start it.
    pub fn may_start(service: &str) -> bool {
        service.starts_with(STARTING)
    }

    /// Reads such a service. Returns the key, and whether its messages may start it.
    pub fn of_service(service: &str) -> Option<(KeyName, bool)> {
        let (rest, may_start) = match service.strip_prefix(STARTING) {
            Some(rest) => (rest, true),
            None => (service.strip_prefix(IF_RUNNING)?, false),
        };
        let (gid, rest) = rest.split_once('/')?;
        let (name, key) = rest.split_once('/')?;
        Some((KeyName { gid: Gid::new(gid).ok()?, name: name.into(), key: key.into() }, may_start))
    }

    /// Returns how the key's actor is named in front of a method: `rooms["lobby"]`.
    pub fn actor(&self) -> String {
        format!("{}[{:?}]", self.name, self.key.as_str())
    }

    /// Checks the length of a key.
    ///
    /// # Errors
    /// `BadArgument` past [`MAX_KEY_BYTES`].
    pub fn check_key(key: &str) -> Result<(), CallError> {
        check_length("the key", key.len(), MAX_KEY_BYTES)
    }
}

/// A key, as an address leads to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyAddress {
    /// The key.
    pub name: KeyName,
    /// Whether its messages start the key.
    pub may_start: bool,
}

impl KeyAddress {
    /// Reads the service of an address, if that is a key's.
    pub fn of_service(service: &str) -> Option<KeyAddress> {
        let (name, may_start) = KeyName::of_service(service)?;
        Some(KeyAddress { name, may_start })
    }

    /// Returns the name under which a message for a method travels to the instance.
    pub fn method_on_host(&self, method: &Text) -> Text {
        if self.may_start { method.clone() } else { method.clone() + IF_RUNNING_SUFFIX }
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the key {:?} of {} in {}", self.key.as_str(), self.name, self.gid)
    }
}

/// The methods by which operators read and delete stored states. They have the messages and the answers of those of entities.
pub const STORE_METHODS: [&str; 3] = ["@keys", "@inspect", DELETE_METHOD];

/// The one of them that deletes.
pub const DELETE_METHOD: &str = "@delete";

/// Returns the name of the offer by which each host of a name takes the [`STORE_METHODS`].
pub fn store_offer_of(name: &str) -> Text {
    format!("{name}.store").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_gives_back_any_key() {
        for key in ["", "lobby", "a/b", "key/x/y/z", "@ \n"] {
            let name = KeyName { gid: Gid::all(), name: "rooms".into(), key: key.into() };
            for may_start in [true, false] {
                assert_eq!(KeyName::of_service(&name.service(may_start)), Some((name.clone(), may_start)));
            }
        }
        for other in ["rooms", "@key", "key/all", "key/all/rooms", "comm/keys"] {
            assert_eq!(KeyName::of_service(other), None);
        }
    }
}
