//! [`NameInGroup`]: a topic, a map or a counter of a group, as every handle knows it.

use std::{fmt, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    packed::Packed,
    topics::Topics,
    value::{Object, Text, Value},
};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    hub::{Hub, Machine},
    view::require_member,
};
use crate::{
    handle::Group,
    runtime::packing,
    telemetry::reports::MessageKind,
    wiring::{caller::Caller, node_wiring::NodeWiring, reading::reading},
};

pub(super) struct NameInGroup<M> {
    pub caller: Caller,
    pub name: Text,
    /// Whether writes wait until another member holds them.
    pub is_replicated: bool,
    /// An error if the name of the group is not valid.
    hub: Result<Arc<Hub<M>>, CallError>,
}

impl<M> fmt::Display for NameInGroup<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in {}", self.name, self.hub.as_ref().map_or("no group", |hub| hub.gid.as_str()))
    }
}

impl<M> fmt::Debug for NameInGroup<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<M: Machine> NameInGroup<M> {
    pub(super) fn new(
        group: &Group,
        name: Text,
        hub: impl FnOnce(&Arc<NodeWiring>, &Gid) -> Arc<Hub<M>>,
    ) -> Arc<NameInGroup<M>> {
        let caller = group.caller().clone();
        Arc::new(NameInGroup {
            hub: group.gid().map(|gid| hub(caller.wiring(), gid)),
            caller,
            name,
            is_replicated: false,
        })
    }

    pub(super) fn replicated(&self) -> Arc<NameInGroup<M>> {
        Arc::new(NameInGroup {
            caller: self.caller.clone(),
            name: self.name.clone(),
            is_replicated: true,
            hub: self.hub.clone(),
        })
    }

    pub(super) fn hub(&self) -> Result<&Arc<Hub<M>>, CallError> {
        self.hub.as_ref().map_err(Clone::clone)
    }

    /// Returns the hub once it knows that this node is a member of the group.
    pub(super) async fn joined_hub(&self) -> Result<&Arc<Hub<M>>, CallError> {
        let hub = self.hub()?;
        require_member(&self.caller, hub).await.map(|()| hub)
    }

    /// Serializes a value that stays, such as one of a map.
    pub(super) fn pack<T: Serialize>(&self, value: &T) -> Result<Packed, CallError> {
        Packed::stored(value).map_err(|why| self.unwritable(why))
    }

    /// Serializes a message.
    pub(super) fn bytes_of<T: Serialize>(&self, value: &T) -> Result<Vec<u8>, CallError> {
        packing::write(value).map_err(|why| self.unwritable(why))
    }

    fn unwritable(&self, why: impl fmt::Display) -> CallError {
        CallError::new(ErrorKind::BadArgument, format!("a value for {self}: {why}"))
    }

    pub(super) fn read<T: DeserializeOwned>(&self, value: &Packed) -> Result<T, CallError> {
        reading(&self.caller, || value.read()).map_err(|why| self.unreadable(why))
    }

    pub(super) fn unreadable(&self, why: impl fmt::Display) -> CallError {
        CallError::new(ErrorKind::BadArgument, format!("a value of {self} has another type: {why}"))
    }

    /// Logs and counts what a reader does not get.
    pub(super) fn report(&self, why: &CallError) {
        self.caller.wiring().reports.message_failed(MessageKind::Shared, self, why);
    }
}

/// A subscriber, a watcher or an entry of a topic. Dropping this removes it.
#[derive(Debug)]
pub(super) struct InTopic {
    pub place: Arc<NameInGroup<Topics>>,
    pub id: u64,
}

impl Drop for InTopic {
    fn drop(&mut self) {
        if let Ok(hub) = self.place.hub() {
            hub.remove(self.id, |topics| topics.remove(&self.place.name, self.id));
        }
    }
}

/// Returns an event as JavaScript and server-sent events have it.
pub(super) fn event<const N: usize>(name: &str, fields: [(&str, Value); N]) -> Value {
    Value::Object([("event", Value::from(name))].into_iter().chain(fields).collect::<Object>())
}
