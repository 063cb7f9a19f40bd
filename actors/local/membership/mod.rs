//! `local.membership`: which nodes are alive, as this node sees it. The protocol is [`chinwag_protocol::swim`]; the actor
//! here drives it for the group `all`.
//!
//! | method | answers |
//! |---|---|
//! | `list()` | all known nodes, SID to `{ip, port, status, life, turn[, since][, load][, rtt][, indirect][, zone][, tags]}`, including this node and removed ones; `rtt` is how long the last probe took, in ms, and `indirect` is true if it was answered only through other members |
//! | `tag(name[, value])` | null; sets a tag of this node, or removes it if there is no value |
//! | `subscribe(function)` | an id; the function is then called with each [`Event`], one at a time, in order |
//! | `unsubscribe(id)` | the id |
//! | `leave()` | null, once the first peers have the farewell; the node then takes no further part, and is not ready |
//! | `join(node)` | null, once this node has joined the cluster of that one, as through a seed; it tries once |
//! | `rejoin()` | null; a node that has left takes part again |
//! | `remove(node or nodes)` | null; this node treats those as if they had left |
//! | `look()` | null; the node reads its seeds again, and asks those that are no members |
//! | `defer(among, method, gid[, argument])` | null; the members of `among` are about to get this call of `groups`, and those that are away get it when they return. The method `admit` is an `add` whose node is given the group. |
//!
//! The requests between nodes are methods of `local.gossip`, see [`peer`](chinwag_protocol::peer).
//!
//! ```text
//! groups.put, add, rem, del, a node met  -> GroupChanged -> the state machine asks new nodes
//! gossip's requests and answers          -> LivenessObserver -> the state machine, if they change anything
//! a peer's kept connection closes        -> Inputs -> the state machine probes the peer at once
//! ping, relay, sync, news                -> the state machine -> outputs: requests to peers, timers, events
//! events of the state machine            -> the groups -> the subscribers
//! --join                                 -> compares views with each seed in turn, until one answers; then watches the seeds
//! gossip.settled                         -> asked of seeds and members, until this node knows who holds what came before it
//! Node::stop, status.stop, Ctrl-C        -> Farewell: sent to the first peers, within half a second, before the server closes
//! ```
//!
//! # How it changes groups
//!
//! The actor passes who comes and goes, and what each node declares, to the [rosters](chinwag_protocol::roster), which compute the views.
//!
//! - *joined*, *rejoined*: the peer is shown in `all`, and in each group whose roster has it.
//! - *failed*, *left*: no view shows the peer. After a verdict of this node, passive members (reference nodes, and nodes with membership
//!   off) are called with the `groups.rem` that they understand, and with `groups.add` when the peer returns.
//! - *unreachable*: the peer stays in its groups. Group calls give it only a short time.
//!
//! A peer that an operator removes from `all` is still watched, so that its other groups lose it when it fails.
//!
//! # Requests bypass the queues of calls
//!
//! Probes and their answers go straight to the transport, past the bounds of `comm`, and bypass admission. They do not count
//! as calls served. The state machine sets their timeouts. News has to reach every node, but not at once, so gossip
//! broadcasts all news of a short interval as one rumor: a hundred nodes that join at once cost a few rumors. In a large
//! cluster, a collector does the same for the accusations of all nodes. A farewell is broadcast immediately.
//!
//! # What it costs
//!
//! Membership costs nothing if it is off. A node that is alone has one timer a second and sends no request. Otherwise a node
//! sends and answers one probe per protocol period, whatever the size of the group, seven of eight over kept connections, and
//! gossips when something happens.
//!
//! # What is not here
//!
//! The actor decides nothing: the decisions are in the state machines of `swim` and `join`. The caller that starts a node numbers the node's
//! life, and supplies the time of day.

mod actor;
mod admitting;
mod answering;
mod bursts;
mod collecting;
mod comparing;
mod facts;
mod gossip_hashes;
mod greeting;
mod handoff;
mod join;
mod join_groups;
mod join_through;
mod leaving;
mod listing;
mod member_events;
mod news;
mod outputs;
mod part;
mod passive;
mod reaching;
mod rosters;
mod seeds;
mod settling;
mod state;
mod subscribing;
pub(crate) mod wire;

pub use self::{actor::FAREWELL, state::MAX_SUBSCRIBERS};
pub(crate) use self::{
    actor::{METHODS, Membership, create_state},
    part::MembershipPart,
    state::{MembershipState, Owned, PublishedMembership},
};
pub use crate::{
    cluster::{
        events::{Event, Events, Peer},
        listing::Standing,
    },
    settings::{MembershipSettings as Settings, Seed},
};
