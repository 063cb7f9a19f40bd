//! Spreading: a node sends a message to a group, and every member runs it once.
//!
//! # The exchange
//!
//! ```text
//! A has a rumor that B may lack    A ── Push(rumor) [+ arc] ─▶ B    A ◀── receipt | Fresh | Had | Busy ────────── B
//!   a large one that B may have    A ── Offer(ids) [+ arc] ──▶ B    A ◀── receipt | Noted ─────────────────────── B
//! B lacks one that A offered       B ── Pull(ids) ───────────▶ A    B ◀── Rumors(some, more) ──────────────────── A
//! now and then, A meets a random B A ── Compare(hash) ───────▶ B    A ◀── Same | Differs(page) ────────────────── B
//! ```
//!
//! 1. *A push hands over an arc* (`push/arcs.rs`). The members stand on a [`Ring`]. The origin splits it into as many parts as the fan-out, and
//!    pushes to a random member of each, which does the same with its part. Every rumor thus draws a new tree, and each member gets it once.
//!    With [zones](crate::zone), the parts end at their borders, so the rumor enters each zone once (see also `push/borders.rs`).
//! 2. *An arc without a receipt is served again* (`push/handing.rs`). The time for a receipt follows the [path](crate::path), so load is not taken for
//!    loss. [Silent](View::is_silent) members get the rumor from others, and are no relays.
//! 3. *A rumor without an arc spreads as an epidemic* (`push/spreading.rs`). Each node passes it to its two neighbours, so that nobody is left
//!    out, and to some random peers, for speed. It pushes a small rumor, and offers a large one, which a node that lacks it pulls from one
//!    offerer at a time. A node also does so if an arc comes from another view than its own, as on an overlay.
//! 4. *Rumors that can wait travel together,* as an epidemic: [calm](Urgency::Calm) ones in one offer, and small ones in
//!    [rounds](GossipConfig::round) if the group has these.
//! 5. *Comparisons repair the rest* (`repair/comparing.rs`), such as a partition, or the arc of a relay that has died after its receipt. Two nodes
//!    compare a hash of what they hold and know, and then pages of ids and heads. That becomes [rare](GossipConfig::idle_ticks) while it finds nothing, and
//!    happens once per tick after a sign of loss: a difference, a refusal, a failed pull, or a rumor without an arc.
//! 6. *Stamps and cursors decide what runs* ([`streams`]): each rumor of the node's stay (`stay.rs`), once and in order. A node only
//!    holds the other rumors for its peers. `accepting.rs` has the stages of each rumor.
//! 7. *An id belongs to its origin* (`verifying.rs`). A node that finds [two messages](Content::digest) under one id asks the origin. An
//!    origin that hears of a rumor which it has yet to start opens a new stream.
//! 8. *[Reference nodes](View::is_reference) accept only pushes.* They get each rumor at most once from each node, in place of offers and
//!    comparisons.
//!
//! # How to drive it
//!
//! [`Gossip`] is the state of one node in one group. It has no clock, socket or generator of its own: each call passes
//! the time since the node started, the group's members, the fan-out, and a generator ([`Context`]). There are three
//! entry points: [`broadcast`](Gossip::broadcast) starts a rumor, [`respond`](Gossip::respond) returns the answer to a
//! request, and [`handle`](Gossip::handle) takes an [`Input`]. Each appends [`Output`]s. After each,
//! [`deliver`](Gossip::deliver) hands out the rumors whose turn has come.
//!
//! Every [`Output::Send`] carries a [`Token`]. Report the answer or the failure with the token, once, in any order and
//! after any time: the transport has the timeouts. Begin with [`Input::Start`], after which the
//! tick continues by itself, and give [`Input::Enter`] when a stay has begun.
//!
//! ```
//! use std::{sync::Arc, time::Duration};
//! use chinwag_protocol::fanout::Fanout;
//! use chinwag_protocol::rumor::{Answer, GossipConfig, Context, Gossip, Input, Output};
//! use chinwag_protocol::Chance;
//!
//! let members = [1u32, 2];
//! let mut chance = Chance::new(7);
//! let fanout = Fanout::Log.count(members.len());
//! let mut context = Context { now: Duration::ZERO, view: &members[..], fanout, chance: &mut chance };
//! let config = Arc::new(GossipConfig::default());
//! let mut one = Gossip::new(1u32, config.clone());
//! let mut two = Gossip::new(2u32, config);
//!
//! let mut out = Vec::new();
//! one.broadcast(&mut context, "news", 4, &mut out)?;
//! let Some(Output::Send { token, to: 2, request }) = out.pop() else { panic!("nothing sent") };
//!
//! let mut performed = Vec::new();
//! let answer = two.respond(&mut context, Some(1), request, &mut performed);
//! assert_eq!(answer, Answer::Fresh);
//! assert!(two.deliver(&mut context, &mut performed));
//! assert!(matches!(performed.last(), Some(Output::Perform { message: "news", .. })));
//!
//! one.handle(&mut context, Input::Answer { token, from: 2, answer }, &mut out);
//! assert!(matches!(out[0], Output::Settled { .. }));
//! # Ok::<(), chinwag_protocol::rumor::BroadcastError>(())
//! ```
//!
//! # What is not here
//!
//! The machine gives up no missing rumor and makes no origin wait: [`flow`] does both. There is no acknowledgement by all
//! members: `Settled` reports on the first peers. No tree outlasts its rumor, as those of Plumtree do, so there is none to repair. There is
//! no membership: each call passes the members of the group.
//!
//! # Papers
//!
//! - Demers et al. 1987, "Epidemic algorithms for replicated database maintenance": rumors, and anti-entropy behind them.
//! - Voulgaris and van Steen 2007, "Hybrid dissemination": random peers for speed, and a ring so that nobody is missed.
//! - Leitão, Pereira and Rodrigues 2007, "Epidemic broadcast trees" (Plumtree): lazy push, and asking one announcer at a time.

use std::time::Duration;

use crate::{Chance, clock::HybridTime, own_membership::Interruption};

mod accepting;
mod config;
mod custody;
mod delivering;
pub mod flow;
mod gossip;
mod invocation;
mod message;
mod names;
mod push;
mod receiving;
mod repair;
mod responding;
mod stay;
mod store;
pub mod streams;
#[cfg(test)]
mod tests;
mod verification_queue;
mod verifying;

pub use accepting::MAX_OPAQUE_ID;
pub use config::GossipConfig;
pub use flow::intake::Intake;
pub use flow::window::{Progress, Window};
pub use gossip::Gossip;
pub(crate) use message::hexadecimal;
pub use message::{Answer, Content, Id, Page, Request, Rumor, Size, Stretch, Urgency};
pub use push::arcs::{Handover, RingView};
pub use responding::{Reception, Response};
pub use streams::{Gap, Head, Ledger, Position, StreamId};

pub use crate::ring::Ring;

/// The members of a group in the view of a node. Nodes with equal views can share one: the machine keeps no copy.
pub trait View<P> {
    /// Returns the number of members. The node itself can be one of them.
    fn len(&self) -> usize;

    /// Returns whether there are no members.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the member at an index from 0 to `len() - 1`. The order must be deterministic.
    fn peer(&self, place: usize) -> P;

    /// Returns the members before and after a peer on a ring of all members, which is the same in equal views. With one
    /// other member, both are that member; with none, the result is `None`.
    fn around(&self, peer: P) -> Option<[P; 2]>;

    /// Returns what arcs need. Without it, every rumor spreads as an epidemic. With it, the driver has to carry each request's
    /// [arc](Gossip::handover), and to report [receipts](Gossip::receipt).
    fn ring(&self) -> Option<RingView<'_, P>> {
        None
    }

    /// Returns whether this peer is a node of the JavaScript reference, which understands no request but `Push`.
    fn is_reference(&self, _peer: P) -> bool {
        false
    }

    /// Returns whether the last request to this peer got no answer in time. No rumor then waits for it.
    fn is_silent(&self, _peer: P) -> bool {
        false
    }

    /// Returns for how long the requests on the link to this peer have made no progress, or `None` if there is no link. A transfer that
    /// moves is not sent again.
    fn stalled_for(&self, _peer: P) -> Option<Duration> {
        None
    }

    /// Returns whether the driver knows the address of an origin, which need not be a member of the group. The rumors of other
    /// origins are never verified, so that made-up origins leave room for real ones.
    fn can_ask(&self, _origin: P) -> bool {
        true
    }

    /// Returns the time of the node's [clock](crate::clock). The default serves nodes that have all started at once.
    fn clock(&self, now: Duration) -> HybridTime {
        HybridTime::new(now.as_micros() as u64).next()
    }

    /// Returns whether a clock can have shown this stamp.
    fn believes(&self, _stamp: HybridTime) -> bool {
        true
    }

    /// Returns whether the node can take another message of an origin now. `None` stands for all reference nodes.
    fn has_room_for(&self, _origin: Option<P>) -> bool {
        true
    }

    /// Returns when a peer was last out of the group, if it is back.
    fn interruption(&self, _peer: P) -> Option<Interruption> {
        None
    }

    /// Returns whether the node refuses new work, because it ends.
    fn is_stopping(&self) -> bool {
        false
    }
}

impl<P: Copy + Ord> View<P> for [P] {
    fn len(&self) -> usize {
        <[P]>::len(self)
    }
    fn peer(&self, place: usize) -> P {
        self[place]
    }
    fn around(&self, peer: P) -> Option<[P; 2]> {
        let others = || self.iter().copied().filter(|other| *other != peer);
        let before = others().filter(|other| *other < peer).max().or_else(|| others().max())?;
        let after = others().filter(|other| *other > peer).min().or_else(|| others().min())?;
        Some([before, after])
    }
}

impl<P, V: View<P> + ?Sized> View<P> for &V {
    fn len(&self) -> usize {
        (**self).len()
    }
    fn peer(&self, place: usize) -> P {
        (**self).peer(place)
    }
    fn around(&self, peer: P) -> Option<[P; 2]> {
        (**self).around(peer)
    }
    fn ring(&self) -> Option<RingView<'_, P>> {
        (**self).ring()
    }
    fn is_reference(&self, peer: P) -> bool {
        (**self).is_reference(peer)
    }
    fn is_silent(&self, peer: P) -> bool {
        (**self).is_silent(peer)
    }
    fn stalled_for(&self, peer: P) -> Option<Duration> {
        (**self).stalled_for(peer)
    }
    fn can_ask(&self, origin: P) -> bool {
        (**self).can_ask(origin)
    }
    fn clock(&self, now: Duration) -> HybridTime {
        (**self).clock(now)
    }
    fn believes(&self, stamp: HybridTime) -> bool {
        (**self).believes(stamp)
    }
    fn has_room_for(&self, origin: Option<P>) -> bool {
        (**self).has_room_for(origin)
    }
    fn interruption(&self, peer: P) -> Option<Interruption> {
        (**self).interruption(peer)
    }
    fn is_stopping(&self) -> bool {
        (**self).is_stopping()
    }
}

/// What the machine needs to know in each call.
#[derive(Debug)]
pub struct Context<'a, V: ?Sized> {
    /// The time since the node started.
    pub now: Duration,
    /// The group's members.
    pub view: &'a V,
    /// The number of peers to which a rumor is first sent: [`Fanout::count`](crate::fanout::Fanout::count), or the
    /// result of the group's own function.
    pub fanout: usize,
    /// The random generator.
    pub chance: &'a mut Chance,
}

/// What can happen to a node, except that it starts a rumor or receives a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input<P, M> {
    /// The node has started. Give this input once and first, and again if the timers were lost.
    Start,
    /// A stay has begun, or the node has restarted in one. It compares with a member at once.
    Enter {
        /// A member that is known to be alive, if any.
        through: Option<P>,
    },
    /// A peer has stated that it holds other rumors than this node. The node compares with it at once, unless a
    /// comparison began within the last tick.
    Differs {
        /// The peer.
        peer: P,
    },
    /// A request was answered.
    Answer {
        /// The token of the request.
        token: Token,
        /// The peer to which the request was sent.
        from: P,
        /// The answer.
        answer: Answer<P, M>,
    },
    /// A request failed: it was refused, timed out, or not understood. It may have been run.
    Failure {
        /// The token of the request.
        token: Token,
    },
    /// A peer has refused a comparison, because it does not count this node as a member.
    Refusal {
        /// The token of the comparison.
        token: Token,
        /// The peer.
        from: P,
    },
    /// A timer expired.
    Timer(Timer),
}

/// What the driver has to do, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output<P, M> {
    /// Run this message. An id occurs a second time only if its first message was forged. A driver that stores the ledger
    /// reports the [beginning](Ledger::begin) of each.
    Perform {
        /// The id of the rumor.
        id: Id<P>,
        /// The message to run.
        message: M,
    },
    /// Report messages that this node was owed and does not run.
    Gap(Gap<P>),
    /// Send a request, and report its answer or failure with the token.
    Send {
        /// The token for the report.
        token: Token,
        /// The receiver.
        to: P,
        /// The request.
        request: Request<P, M>,
    },
    /// The answer to this request is no longer needed. It need not be reported, and is ignored if it is.
    Cancel {
        /// The token of the request.
        token: Token,
    },
    /// Start a timer, replacing one of the same name, and report when it expires.
    Timer {
        /// The duration.
        after: Duration,
        /// The timer.
        timer: Timer,
    },
    /// Every push of an own rumor to its first peers has been answered or has failed.
    Settled {
        /// The id that [`Gossip::broadcast`] returned.
        id: Id<P>,
    },
}

/// How a rumor spreads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Manner {
    /// How soon it has to be everywhere.
    pub urgency: Urgency,
    /// Whether newcomers run the rumor, too, for as long as it is held.
    pub replay: bool,
}

/// The timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// It is time to compare with a peer.
    Tick,
    /// It is time to spread the rumors that wait: calm ones, those of a round, or those whose receipts are late.
    Calm,
}

/// Identifies a request of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token {
    number: u64,
}

/// Why a rumor was not started. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BroadcastError {
    /// The caller sends faster than the group accepts.
    #[error("busy: {in_flight} own rumors are on their way; try again when one is settled")]
    Busy {
        /// The number of own rumors that have not settled.
        in_flight: usize,
    },
}

/// How much a node holds, remembers and has under way in a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// The number of rumors held for others.
    pub retained: usize,
    /// The bytes of memory that their payloads take.
    pub retained_bytes: usize,
    /// The number of streams remembered.
    pub streams: usize,
    /// The number of ids remembered of rumors without a stream.
    pub streamless_ids: usize,
    /// The number of rumors that wait for their turn.
    pub held_back: usize,
    /// The number of rumors that were offered and have not been received.
    pub wanted: usize,
    /// The number of rumors that may be forged, and about which their origins have to be asked.
    pub doubted: usize,
    /// The number of rumors that wait to be spread.
    pub queued: usize,
    /// The bytes of memory that these take.
    pub queued_bytes: usize,
    /// The number of requests under way.
    pub requests: usize,
    /// The number of own rumors that have not settled.
    pub own_in_flight: usize,
}
