//! A *barrier* keeps the notice of an end behind the messages that the ended actor had sent.
//!
//! ```text
//! the listener's node                                    the node of the actor that has ended
//!                                                    <-  the notice, by any way
//! monitors the barrier `@…>room`                     ->  has it accepted messages for `room` that have not arrived?
//!                                                    <-  no: the barrier is absent
//!                                                    <-  yes: its notice comes once they have arrived
//! puts the first notice into the mailbox of `room`
//! ```
//!
//! Only the listener's node knows which services lead to the listener, and only the other node knows what is under way. A barrier is
//! monitored like an [unnamed actor](super::registry), so its requests are batched and repeated, and it ends when its node fails.

use crate::value::Text;

/// Stands between the unique part of a barrier's name and its service. No name of an unnamed actor has it.
const SEPARATOR: char = '>';

/// The messages for which a barrier waits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Those for the actor or the key with this service, however long they wait for it.
    Actor(Text),
    /// Those for all actors of the listener's node that have no backlog. This is for a listener that is not known, such as a future.
    PromptActors,
}

impl Reach {
    /// Returns the name of a barrier. `unique` is a new name for an unnamed actor.
    pub fn barrier(&self, unique: &str) -> Text {
        match self {
            Reach::Actor(service) => format!("{unique}{SEPARATOR}{service}").into(),
            Reach::PromptActors => format!("{unique}{SEPARATOR}").into(),
        }
    }

    /// Reads the name of a barrier. Returns `None` for that of an actor.
    pub fn of_barrier(name: &str) -> Option<Reach> {
        match name.split_once(SEPARATOR)? {
            (_, "") => Some(Reach::PromptActors),
            (_, service) => Some(Reach::Actor(service.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_barrier_carries_any_service() {
        for reach in [Reach::PromptActors, Reach::Actor("@1f".into()), Reach::Actor("key/all/rooms/a>b".into())] {
            assert_eq!(Reach::of_barrier(&reach.barrier("@2e")), Some(reach));
        }
        assert_eq!(Reach::of_barrier("@2e"), None);
    }
}
