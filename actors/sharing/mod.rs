//! What the members of a group share: topics with presence, maps and counters.
//!
//! ```text
//! group.topic::<Said>("room:42")      publish, subscribe, messages; track, present, changes
//! group.map::<String, Flag>("flags")  set, remove, get, entries, watch
//! group.counter("visits")             add, try_get
//! ```
//!
//! All handles are cheap to clone and work on any thread, also in a program without actors. Reads are local. The protocols are
//! [`chinwag_protocol::topics`] and [`chinwag_protocol::values`]. Both live in a hub for each group.

mod answering;
mod catching_up;
mod feature;
pub(crate) mod hub;
mod listing;
pub(crate) mod parts;
mod place;
pub(crate) mod topics;
pub(crate) mod values;
mod view;

pub use chinwag_protocol::topics::WhenSlow;

pub(crate) use self::feature::services;
pub use self::{
    topics::{
        messages::{Gap, Messages},
        presence::{PresenceChange, PresenceChanges, Present, Tracked},
        subscription::Subscription,
        topic::{OpenTopics, Publication, Topic},
    },
    values::{
        counter::Counter,
        map::{Map, MapChange, MapChanges},
    },
};
