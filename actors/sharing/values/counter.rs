//! [`Counter`]: a sum to which every member can add.

use std::sync::Arc;

use chinwag_protocol::{call::CallError, value::Text};

use crate::{
    handle::Group,
    sharing::{hub::Values, place::NameInGroup},
};

/// A counter of a group, on which all members converge. Returned by [`Group::counter`]. What a node has added stays
/// when the node is gone, once another member has it.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let visits = node.group("all").counter("visits");
/// visits.add(3).await?;
/// visits.add(-1).await?;
/// assert_eq!(visits.try_get()?, 2);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct Counter(Arc<NameInGroup<Values>>);

impl Group {
    /// A counter of the group, an `i64` that begins at 0. Any text of up to 1 KiB is a name. See [`Counter`].
    pub fn counter(&self, name: impl Into<Text>) -> Counter {
        Counter(NameInGroup::of_values(self, name.into()))
    }
}

impl Counter {
    /// Adds to the counter, and returns as [`Map::set`](crate::sharing::Map::set) does.
    ///
    /// # Errors
    /// As [`Map::set`](crate::sharing::Map::set), and `BadArgument` if the sum would overflow.
    pub fn add(&self, amount: i64) -> impl Future<Output = Result<(), CallError>> + Send + use<> {
        let place = self.0.clone();
        async move {
            place.write(|replica, now, time_of_day| replica.add(now, time_of_day, &place.name, amount).map(Some)).await
        }
    }

    /// Takes away the additions that this node has seen, so that the counter begins at 0 again. All other additions stay.
    ///
    /// # Errors
    /// As [`Map::remove`](crate::sharing::Map::remove) and [`caught_up`](Counter::caught_up).
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let visits = shop.counter("visits");
    /// visits.add(3).await?;
    /// visits.remove().await?;
    /// assert_eq!(visits.get(), 0);
    /// # Ok(()) });
    /// ```
    pub fn remove(&self) -> impl Future<Output = Result<(), CallError>> + Send + use<> {
        let place = self.0.clone();
        async move {
            place.caught_up().await?;
            place.write(|replica, now, _| replica.remove_counter(now, &place.name)).await
        }
    }

    /// Returns the same counter, whose writes succeed as those of [`Map::replicated`](crate::sharing::Map::replicated) do.
    #[must_use]
    pub fn replicated(&self) -> Counter {
        Counter(self.0.replicated())
    }

    /// Returns whether the sum includes what the members had added when this node came.
    pub fn has_caught_up(&self) -> bool {
        self.0.has_caught_up()
    }

    /// Waits until [`has_caught_up`](Counter::has_caught_up) is true, within the handle's deadline.
    ///
    /// # Errors
    /// As [`Map::caught_up`](crate::sharing::Map::caught_up).
    pub async fn caught_up(&self) -> Result<(), CallError> {
        self.0.caught_up().await
    }

    /// Returns the sum. This asks no other node.
    ///
    /// # Errors
    /// `Busy` if this node has not [caught up](Counter::caught_up), so that the sum is unknown, and `UnknownGroup` if it is no member.
    pub fn try_get(&self) -> Result<i64, CallError> {
        self.0.check_caught_up()?;
        Ok(self.get())
    }

    /// Returns the sum of what this node has so far, which is too little before it has caught up. Prefer [`try_get`](Counter::try_get).
    pub fn get(&self) -> i64 {
        self.0.hub().map_or(0, |hub| hub.with(|values| values.replica.count(&self.0.name)))
    }

    /// Waits until this node has caught up with the members, as [`Map::synced`](crate::sharing::Map::synced) does.
    ///
    /// # Errors
    /// As [`Map::synced`](crate::sharing::Map::synced).
    pub async fn synced(&self) -> Result<(), CallError> {
        self.0.synced().await
    }
}
