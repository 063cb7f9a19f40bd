//! [`Map`]: keys and values on which all members converge.

use std::{
    fmt,
    marker::PhantomData,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    packed::Packed,
    value::{Text, Value},
    values::{Replica, Saved, ValueWrite},
    watcher::Difference,
};
use futures_util::Stream;
use serde::{Serialize, de::DeserializeOwned};

use super::task;
use crate::{
    handle::Group,
    sharing::{
        catching_up,
        hub::Values,
        place::{NameInGroup, event},
    },
};

/// How long `synced` waits for silent members.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);

/// A map of a group, of which every member has a copy. Returned by [`Group::map`].
///
/// Of two writes to a key, the later one wins, and a write always wins over what its node has read. Members that join late, were cut off
/// or restart catch up. A node with a folder for its state keeps the map there. There are no transactions and no compare-and-set.
///
/// A key is stored as JSON has it in an object: a text as it is, and anything else as its JSON text.
///
/// Values outlive their writers. A removed value never returns, and the values of a deleted group do not return with a member that was
/// away. A write wins over what its node has read whatever the clocks say, and a wrong timestamp affects only its own key.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let flags = node.group("all").map::<String, bool>("flags");
/// flags.set("dark-mode", true).await?;
/// assert_eq!(flags.get("dark-mode")?, Some(true));
/// flags.remove("dark-mode").await?;
/// assert!(flags.entries()?.is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub struct Map<K, V>(Arc<NameInGroup<Values>>, PhantomData<fn() -> (K, V)>);

impl<K, V> Clone for Map<K, V> {
    fn clone(&self) -> Map<K, V> {
        Map(self.0.clone(), PhantomData)
    }
}

impl<K, V> fmt::Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Map({})", self.0)
    }
}

impl Group {
    /// A map of the group. Any text of up to 1 KiB is a name, and a map needs no setup. See [`Map`].
    pub fn map<K, V>(&self, name: impl Into<Text>) -> Map<K, V> {
        Map(NameInGroup::of_values(self, name.into()), PhantomData)
    }
}

impl NameInGroup<Values> {
    pub(super) fn of_values(group: &Group, name: Text) -> Arc<NameInGroup<Values>> {
        let place = NameInGroup::new(group, name, |wiring, gid| task::hub(wiring, gid, Saved::default()));
        if let Ok(hub) = place.hub() {
            hub.with(|values| values.is_used = true);
        }
        place
    }

    pub(super) fn has_caught_up(&self) -> bool {
        self.check_caught_up().is_ok()
    }

    pub(super) fn check_caught_up(&self) -> Result<(), CallError> {
        catching_up::check_values(&self.caller, self.hub()?)
    }

    pub(super) async fn caught_up(&self) -> Result<(), CallError> {
        catching_up::values(&self.caller, self.hub()?).await
    }

    /// Makes writes, as [`task::write`] does.
    pub(super) async fn write<W: IntoIterator<Item = ValueWrite>>(
        &self,
        write: impl FnOnce(&mut Replica, Duration, u64) -> Result<W, CallError>,
    ) -> Result<(), CallError> {
        task::write(&self.caller, self.hub()?, self.is_replicated, write).await
    }

    pub(super) async fn synced(&self) -> Result<(), CallError> {
        let is_over = |values: &Values, now: Duration| {
            let has_waited = values.member_since.is_none_or(|since| now.saturating_sub(since) >= SYNC_TIMEOUT);
            let has_nothing_to_await = values.schedule.has_caught_up() || !values.schedule.has_had_company();
            has_nothing_to_await && now >= self.caller.wiring().hubs().unsure_until
                || has_waited && !values.schedule.is_pulling()
        };
        self.joined_hub().await?.until(|values, now| Ok(is_over(values, now).then_some(()))).await
    }

    fn write_key(&self, key: &impl Serialize) -> Result<Text, CallError> {
        match serde_json::to_value(key) {
            Ok(serde_json::Value::String(text)) => Ok(text.into()),
            Ok(mut other) => {
                // with its feature `preserve_order`, serde_json would write another text than other nodes do
                other.sort_all_objects();
                Ok(other.to_string().into())
            }
            Err(why) => Err(CallError::new(ErrorKind::BadArgument, format!("a key of {self}: {why}"))),
        }
    }

    fn read_key<K: DeserializeOwned>(&self, key: &str) -> Result<K, CallError> {
        let read = serde_json::from_value(key.into()).or_else(|_| serde_json::from_str(key));
        read.map_err(|why| {
            CallError::new(ErrorKind::BadArgument, format!("the key {key:?} of {self} has another type: {why}"))
        })
    }
}

impl<K, V> Map<K, V> {
    /// Reads the values of the whole group.
    pub(crate) fn with_replica<T>(&self, read: impl FnOnce(&Replica) -> T) -> Result<T, CallError> {
        Ok(self.0.hub()?.with(|values| read(&values.replica)))
    }

    /// Writes any value of the group.
    pub(crate) async fn write_replica<W: IntoIterator<Item = ValueWrite>>(
        &self,
        write: impl FnOnce(&mut Replica, Duration, u64) -> Result<W, CallError>,
    ) -> Result<(), CallError> {
        self.0.write(write).await
    }
}

impl<K: Serialize + DeserializeOwned, V: Serialize + DeserializeOwned> Map<K, V> {
    /// Sets a key. Returns once the value is on this node's disk, if it has one, and with a first other member, unless none answers.
    /// Writes that wait at the same time travel together, so make many at once for throughput.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node is no member of the group, [`ErrorKind::BadArgument`] if the key has more than 1 KiB or
    /// the value more than 1 MiB, `LimitExceeded` if the values of the group take 64 MiB or those of the node are at
    /// [their bound](crate::settings::Settings::bytes_of_values), and [`ErrorKind::Stopping`]. Nothing has changed
    /// then. An error that says that it was [performed](CallError::performed) means that the disk has failed.
    pub fn set<Q: Into<K>>(
        &self,
        key: Q,
        value: V,
    ) -> impl Future<Output = Result<(), CallError>> + Send + use<K, V, Q> {
        Map::<K, V>::write(self.0.clone(), self.0.write_key(&key.into()), self.0.pack(&value).map(Some))
    }

    /// Removes a key, as [`set`](Map::set) sets it. It is no error if there is none.
    ///
    /// # Errors
    /// As [`set`](Map::set).
    pub fn remove<Q: Into<K>>(&self, key: Q) -> impl Future<Output = Result<(), CallError>> + Send + use<K, V, Q> {
        Map::<K, V>::write(self.0.clone(), self.0.write_key(&key.into()), Ok(None))
    }

    async fn write(
        place: Arc<NameInGroup<Values>>,
        key: Result<Text, CallError>,
        value: Result<Option<Packed>, CallError>,
    ) -> Result<(), CallError> {
        let key = key?;
        let value = value?;
        place.write(|replica, now, time_of_day| replica.set(now, time_of_day, &place.name, key, value).map(Some)).await
    }

    /// Returns the same map, whose writes succeed only once another member holds them that is not draining. Such a write outlives this
    /// node. It fails with [`ErrorKind::Unreachable`] if there is no such member, and with [`ErrorKind::DeadlineExceeded`] if none answers
    /// within the handle's deadline. If the error says that it was [performed](CallError::performed), this node has the value, and spreads
    /// it when it can.
    ///
    /// If a member of another zone is not draining, a write that has succeeded also survives the loss of this node's zone.
    #[must_use]
    pub fn replicated(&self) -> Map<K, V> {
        Map(self.0.replicated(), PhantomData)
    }

    /// Returns the value of a key, as this node has it. This asks no other node.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if this node lacks the key and has not [caught up](Map::caught_up), so that it does not know whether there is
    /// one. [`ErrorKind::UnknownGroup`] if it lacks the key and is no member, and [`ErrorKind::BadArgument`] if the value is no `V`.
    pub fn get(&self, key: impl Into<K>) -> Result<Option<V>, CallError> {
        let place = &self.0;
        let key = place.write_key(&key.into())?;
        let hub = place.hub()?;
        let held = || hub.with(|values| values.replica.get(&place.name, &key).cloned());
        let mut value = held();
        if value.is_none() {
            place.check_caught_up()?;
            // the key may have come with the last page
            value = held();
        }
        value.map(|value| place.read(&value)).transpose()
    }

    /// Returns all entries, in the order of the texts of their keys. This asks no other node.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if this node has not [caught up](Map::caught_up), [`ErrorKind::UnknownGroup`] if it is no member, and
    /// [`ErrorKind::BadArgument`] if a key is no `K` or a value no `V`.
    pub fn entries(&self) -> Result<Vec<(K, V)>, CallError> {
        let place = &self.0;
        place.check_caught_up()?;
        let entries = place.hub()?.with(|values| values.replica.entries(&place.name));
        entries.iter().map(|(key, value)| Ok((place.read_key(key)?, place.read(value)?))).collect()
    }

    /// Returns the changes as a stream, which begins with the entries that there are.
    pub fn watch(&self) -> MapChanges<K, V> {
        let id = self.0.hub().map(|hub| hub.with(|values| values.replica.watch(&self.0.name))).unwrap_or_default();
        MapChanges(self.clone(), id)
    }

    /// Returns whether this node has what the members had when it came. Until then, a missing key is unknown, and not absent.
    pub fn has_caught_up(&self) -> bool {
        self.0.has_caught_up()
    }

    /// Waits until this node [has caught up](Map::has_caught_up), within the handle's deadline.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if it has not by then, [`ErrorKind::UnknownGroup`] if it is no member of the group, and [`ErrorKind::Stopping`].
    pub async fn caught_up(&self) -> Result<(), CallError> {
        self.0.caught_up().await
    }

    /// Waits as [`caught_up`](Map::caught_up) does, but gives up without an error on seeds or members that stay silent for two seconds.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node is no member of the group, and [`ErrorKind::Stopping`].
    pub async fn synced(&self) -> Result<(), CallError> {
        self.0.synced().await
    }
}

/// A change of a [`Map`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MapChange<K, V> {
    /// The key has this value now.
    Set(K, V),
    /// The key is gone.
    Removed(K),
}

impl MapChange<String, Value> {
    /// Returns the change as JavaScript and server-sent events have it: `{event: 'set', key, value}` or `{event: 'removed', key}`.
    pub fn to_value(&self) -> Value {
        match self {
            MapChange::Set(key, value) => event("set", [("key", key.as_str().into()), ("value", value.clone())]),
            MapChange::Removed(key) => event("removed", [("key", key.as_str().into())]),
        }
    }
}

/// The changes of a map, beginning with its entries. Returned by [`Map::watch`].
///
/// A reader that falls behind skips values that have been replaced, so it always arrives at the present map and never has a gap. An entry
/// of another type is left out, and is logged and counted.
#[must_use = "changes are received with `next`"]
#[derive(Debug)]
pub struct MapChanges<K, V>(Map<K, V>, u64);

impl<K, V> Drop for MapChanges<K, V> {
    fn drop(&mut self) {
        let MapChanges(Map(place, _), id) = &*self;
        if let Ok(hub) = place.hub() {
            hub.remove(*id, |values| values.replica.unwatch(&place.name, *id));
        }
    }
}

impl<K: DeserializeOwned, V: DeserializeOwned> MapChanges<K, V> {
    /// Waits for the next change. Returns `None` once the node has ended. If the wait is cancelled, nothing is lost.
    pub async fn next(&mut self) -> Option<MapChange<K, V>> {
        futures_util::StreamExt::next(self).await
    }
}

impl<K: DeserializeOwned, V: DeserializeOwned> Stream for MapChanges<K, V> {
    type Item = MapChange<K, V>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<MapChange<K, V>>> {
        self.poll_with(task, |value| self.0.0.read(value))
    }
}

impl<K: DeserializeOwned, V> MapChanges<K, V> {
    /// Polls for the next change, whose value `read` gets as in [`Messages::poll_with`](crate::sharing::Messages::poll_with).
    pub fn poll_with<T>(
        &self,
        task: &mut Context<'_>,
        read: impl Fn(&Packed) -> Result<T, CallError>,
    ) -> Poll<Option<MapChange<K, T>>> {
        let MapChanges(Map(place, _), id) = self;
        let Ok(hub) = place.hub() else { return Poll::Ready(None) };
        while let Some(difference) = ready!(hub.poll(*id, task, |values| values.replica.take_change(&place.name, *id)))
        {
            let change = match difference {
                Difference::Added(key, value) | Difference::Changed(key, value) => {
                    place.read_key(&key).and_then(|key| Ok(MapChange::Set(key, read(&value)?)))
                }
                Difference::Removed(key, _) => place.read_key(&key).map(MapChange::Removed),
            };
            match change {
                Ok(change) => return Poll::Ready(Some(change)),
                Err(why) => place.report(&why),
            }
        }
        Poll::Ready(None)
    }
}
