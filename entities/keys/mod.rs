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

/// The deepest JSON that `serde_json` reads.
const MAX_DEPTH: usize = 127;

/// Gives the actors of [`Group::per_key`] a store.
pub trait PerKeyExt {
    /// Keeps the state of each key in a store. The state is the actor itself, as JSON of at most [`MAX_BYTES`](crate::MAX_BYTES).
    ///
    /// An instance starts with the stored state, and the constructor runs only if there is none. The state is saved
    /// within a second of a change, and before the instance stops or moves. [`Stored`](crate::Stored) lets a handler
    /// wait for a save, set an alarm, or delete the state. The page "Keys with a store" of the manual has the
    /// guarantees.
    ///
    /// A save can come while the actor waits in its context, so keep the state whole across a wait. Saves begin once
    /// `started` and its waits are done. Until then, only a call of a method of [`Stored`](crate::Stored) saves.
    ///
    /// In JSON, `Some(None)` and `Some(())` return as `None`, and a map needs keys that are texts or numbers. A state
    /// that is too large, has more than 127 levels or has a NaN is not saved. Its instance goes on, and `save` fails
    /// with the reason. A key that is empty or contains NUL does not start.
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
    if depth_of(&json) > MAX_DEPTH {
        return Err(serde::ser::Error::custom(format_args!("its JSON is nested deeper than {MAX_DEPTH} levels")));
    }
    Ok(json)
}

fn depth_of(json: &str) -> usize {
    let (mut depth, mut deepest, mut is_in_text) = (0_usize, 0, false);
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_text = !is_in_text,
            b'[' | b'{' if !is_in_text => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            b']' | b'}' if !is_in_text => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    deepest
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_state_is_written_only_if_its_depth_lets_it_be_read() {
        for depth in [MAX_DEPTH, MAX_DEPTH + 1] {
            let state = (0..depth).fold(json!("[\"[{"), |inner, _| json!([inner]));
            assert_eq!(write(&state).is_ok(), serde_json::from_str::<Value>(&state.to_string()).is_ok());
        }
    }
}
