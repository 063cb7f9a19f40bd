//! The size of every [`Limiter`](crate::limits::limiter::Limiter) of a node. The sizes are guesses, unless they state a reason.

/// What the bounds add up to that are fitted to the memory: 256 MiB each for slow clients, for slow peers, for the arguments and for the
/// answers of calls on groups, for retained rumors, for the queues of subscribers and for what members state on topics; 64 MiB each for the
/// inbox, unrouted rumors, posted messages, timers, services, scripts and what the node states on topics. The bounds on the options of groups
/// and on the facts of members stay, because all nodes must accept the same.
pub(crate) const FITTED_BYTES: usize = (7 * 256 + 7 * 64) << 20;

/// The subscriptions and entries of the node in all groups.
pub(crate) const STATED_BYTES: usize = 64 << 20;

// The defaults of `Settings`, whose fields explain them.

pub(crate) const CALLS: usize = 1_024;
pub(crate) const RELAYED_CALLS: usize = 4_096;
pub(crate) const PERFORMING: usize = 1_024;
pub(crate) const CHILDREN: usize = 1_024;
pub(crate) const CONNECTIONS: usize = 8_192;
pub(crate) const CALLS_TO_A_PEER: usize = 256;
pub(crate) const CALLS_WAITING_FOR_A_PEER: usize = 4_096;
pub(crate) const BYTES_OF_A_SERVICE: usize = 8 << 20;
pub(crate) const BYTES_OF_SERVICES: usize = 64 << 20;

pub(crate) const STALL_TIME: std::time::Duration = std::time::Duration::from_secs(10);

// Rumors and one-way messages.

/// The number of messages in the inbox from which on the node accepts no more.
pub(crate) const MESSAGES: usize = 12_288;
/// The size of the inbox in bytes at which the node accepts no more: twice the largest message, so that one origin cannot reach it.
pub(crate) const MESSAGE_BYTES: usize = 64 << 20;
/// The most that the inbox can hold: the two sizes above, and what one more answer of a peer can bring.
pub(crate) const MOST_MESSAGES: usize = 16_384;
pub(crate) const MOST_MESSAGE_BYTES: usize = 160 << 20;
/// The memory of the rumors that wait for a service to be offered.
pub(crate) const UNROUTED_BYTES: usize = 64 << 20;
/// The memory of the messages that `do_send` has accepted and not yet delivered.
pub(crate) const POSTED_BYTES: usize = 64 << 20;

/// What a timer or a waiting message is charged beside its own memory: about the size of its task.
pub(crate) const TASK_BYTES: usize = 4 << 10;
/// The memory of the results that are kept for reference nodes. A result that does not fit is dropped.
pub(crate) const OUTCOME_BYTES: usize = 4 << 20;

// The services of groups.

/// The timers of one group.
pub(crate) const TIMERS: usize = 1_024;
/// The memory of all timers: as much as services may take.
pub(crate) const TIMER_BYTES: usize = BYTES_OF_SERVICES;
/// The memory that calls on groups take for copies of their arguments, and again for their answers: 32 of the longest messages.
pub(crate) const GROUP_CALL_BYTES: usize = 256 << 20;

// Membership.

/// The probes that a node makes for other members at a time.
pub(crate) const RELAYS: usize = 1_024;
/// The subscribers to events.
pub(crate) const SUBSCRIBERS: usize = 1_024;
