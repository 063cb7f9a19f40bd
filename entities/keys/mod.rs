//! Keeps the states of [actors for each key](chinwag::PerKey) in the rows of a [`Store`].
//!
//! | file | job |
//! |---|---|
//! | `rows.rs` | reads and writes the rows of one name, in batches |
//! | `owned.rs` | the row of one instance, and why only the latest instance can write it |
//! | `backing.rs` | what the host of the keys asks of these |

mod backing;
mod owned;
mod rows;

use actix::{Actor, Context};
use chinwag::{Group, PerKey};
use serde::{Serialize, de::DeserializeOwned};

use self::{backing::Backing, rows::Rows};
use crate::{finite::NonFinite, store::Store, unknown_fields::keep};

/// Gives the actors of [`Group::per_key`] a store.
pub trait PerKeyExt {
    /// Keeps the state of each key in a store. The state is the actor itself, as JSON of at most [`MAX_BYTES`](crate::MAX_BYTES).
    ///
    /// An instance starts with the stored state, and the constructor runs only if there is none. The state is saved within a second of a
    /// change, and before the instance stops or moves. [`Stored`](crate::Stored) lets a handler wait for a save, set an alarm, or delete the
    /// state. The page "Keys with a store" of the manual has the guarantees.
    #[must_use = "a node hosts keys only after `start`"]
    fn stored(self, store: Store) -> Self;
}

impl<A: Actor<Context = Context<A>> + Serialize + DeserializeOwned> PerKeyExt for PerKey<A> {
    fn stored(self, store: Store) -> PerKey<A> {
        let open = |group: &Group, name: &str| {
            // `start` refuses a group without a valid name. No kind of entities has an `@`.
            let kind = format!("{name}@{}", group.gid().map(ToString::to_string).unwrap_or_default());
            Backing::new(Rows::new(store, kind, group.node()), keep::<A>)
        };
        self.stored_in(open, |actor| write(actor).map_err(|why| why.to_string()))
    }
}

fn write(actor: &impl Serialize) -> serde_json::Result<String> {
    let json = serde_json::to_string(actor)?;
    NonFinite::of(actor, &json)?.check()?;
    Ok(json)
}
