//! What the members of a group share: topics with presence, maps and counters.
//!
//! ```text
//! group.topic::<Said>("room:42")      publish, subscribe, messages; track, present, changes
//! group.map::<String, Flag>("flags")  set, remove, get, entries, watch
//! group.counter("visits")             add, try_get
//! ```
//!
//! All handles are cheap to clone and work on any thread, also in a program without actors. Reads are local. The protocols are
//! [`chinwag_protocol::topics`] and [`chinwag_protocol::values`].

mod counter;
mod map;
mod messages;
mod place;
mod presence;
mod subscription;
mod topic;

pub use chinwag_protocol::topics::WhenSlow;

pub use self::{
    counter::Counter,
    map::{Map, MapChange, MapChanges},
    messages::{Gap, Messages},
    presence::{PresenceChange, PresenceChanges, Present, Tracked},
    subscription::Subscription,
    topic::{OpenTopics, Publication, Topic},
};
