//! What actors need of their runtime: a clock, random numbers, time limits, tasks, mailboxes and supervision.

pub mod application;
pub mod backoff;
pub mod clock;
pub(crate) mod departure;
pub(crate) mod eager;
pub(crate) mod errors;
pub(crate) mod extensions;
pub(crate) mod forwarding;
pub(crate) mod hedge;
pub(crate) mod instance;
pub(crate) mod last_words;
pub(crate) mod lasting_mailbox;
pub(crate) mod mailbox_identity;
pub(crate) mod owner;
pub(crate) mod packing;
mod place;
pub(crate) mod random;
pub(crate) mod residents;
pub(crate) mod supervise;
pub mod task;
pub(crate) mod thread;
pub(crate) mod thread_bound;
pub mod time_limit;
pub(crate) mod turn;
pub mod watch;
pub mod work;
