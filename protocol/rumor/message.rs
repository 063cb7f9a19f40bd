//! The requests between nodes, each with its answer.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::streams::{Head, Position, StreamId};
use crate::{clock::HybridTime, own_membership::Interruption, peer_id::PeerId};

/// The identity of a rumor. It does not depend on the content: two equal messages are two rumors.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Id<P> {
    /// A rumor that its origin numbered.
    Numbered {
        /// The node that started the rumor.
        origin: P,
        /// The token of its [stream](StreamId). Rumors without a stream share one, too.
        token: u64,
        /// The number of the rumor under that token, from 1.
        sequence: u64,
    },
    /// A rumor of a node that does not number its rumors. The id is a text that this node chose.
    Opaque(Arc<str>),
}

impl<P: Copy> Id<P> {
    /// Returns the node that started the rumor, if the id names it.
    pub fn origin(&self) -> Option<P> {
        match self {
            Id::Numbered { origin, .. } => Some(*origin),
            Id::Opaque(_) => None,
        }
    }

    /// Returns the origin and the token of a numbered id, and its sequence.
    pub const fn place(&self) -> Option<(StreamId<P>, u64)> {
        match *self {
            Id::Numbered { origin, token, sequence } => Some((StreamId { origin, token }, sequence)),
            Id::Opaque(_) => None,
        }
    }
}

impl<P: Copy> StreamId<P> {
    /// Returns the id of the rumor with this sequence.
    pub const fn rumor(self, sequence: u64) -> Id<P> {
        Id::Numbered { origin: self.origin, token: self.token, sequence }
    }
}

impl<P: fmt::Display> fmt::Display for Id<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Id::Numbered { origin, token, sequence } => {
                write!(f, "{origin}/{token}/{sequence}")
            }
            Id::Opaque(text) => f.write_str(text),
        }
    }
}

/// What a rumor can carry.
///
/// ```
/// use chinwag_protocol::rumor::Content;
///
/// assert_ne!("real".digest(), "forged".digest());
/// ```
pub trait Content: Clone {
    /// Returns a hash that is the same on every node, and for which nobody can find another message. A node that was sent a
    /// forgery first recognizes the real message by it.
    ///
    /// Returns `None` if an honest relay can change the message. A forgery can displace such a message.
    fn digest(&self) -> Option<u64>;

    /// Returns the service that the message calls. An origin has one stream for each.
    fn service(&self) -> &str {
        ""
    }

    /// Returns how many messages of the application this one carries.
    fn messages(&self) -> u64 {
        1
    }

    /// Returns whether this is news of membership, which has no stream, and runs on every node that it reaches.
    fn is_news(&self) -> bool {
        false
    }
}

impl Content for u32 {
    fn digest(&self) -> Option<u64> {
        Some(u64::from(*self))
    }
}

impl Content for &str {
    fn digest(&self) -> Option<u64> {
        Some(first_bytes(Sha256::new_with_prefix(self)))
    }
}

/// How soon a rumor has to be everywhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Urgency {
    /// As soon as possible.
    #[default]
    Normal,
    /// It can wait. A calm rumor goes to few peers, together with others; comparison brings it to the rest, and it is
    /// soon forgotten. See [`calm_fanout`](super::GossipConfig::calm_fanout),
    /// [`calm_interval`](super::GossipConfig::calm_interval) and [`calm_age`](super::GossipConfig::calm_age).
    Calm,
}

impl Urgency {
    /// Whether this is [`Urgency::Calm`].
    pub const fn is_calm(self) -> bool {
        matches!(self, Urgency::Calm)
    }
}

/// The size of a message.
///
/// ```
/// use chinwag_protocol::rumor::Size;
///
/// assert_eq!(Size::from(40), Size { wire: 40, memory: 40 });
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The bytes on the wire, which decide how the message is spread.
    pub wire: usize,
    /// The bytes in memory, which count against what a node holds.
    pub memory: usize,
}

/// The size of a message that takes as much memory as it has bytes on the wire.
impl From<usize> for Size {
    fn from(bytes: usize) -> Size {
        Size { wire: bytes, memory: bytes }
    }
}

/// A message that is being spread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rumor<P, M> {
    /// The identity of the rumor.
    pub id: Id<P>,
    /// How many times the rumor has been passed on, including this time: 1 if it comes from its origin.
    pub hop: u32,
    /// The time at which it was started, or [`HybridTime::ZERO`] if it comes straight from a reference node.
    pub stamp: HybridTime,
    /// The position of the rumor before it, or `None` if it has no stream.
    pub previous: Option<Position>,
    /// How long nodes have held the rumor since it was started, without the time in transit. It decides only how long they retain it.
    pub age: Duration,
    /// How soon it has to be everywhere.
    pub urgency: Urgency,
    /// Whether newcomers run the rumor, too, for as long as it is held.
    pub replay: bool,
    /// The size of the message.
    pub size: Size,
    /// The message to run.
    pub message: M,
}

/// A request between nodes. Every request is answered or fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request<P, M> {
    /// Sends a rumor. The answer is [`Answer::Fresh`], [`Answer::Had`], [`Answer::Disbelieved`] or [`Answer::Busy`].
    Push(Rumor<P, M>),
    /// Says which rumors the sender holds. The answer is [`Answer::Noted`]; a node that lacks a rumor asks for it with
    /// a `Pull`.
    Offer(Arc<[Id<P>]>),
    /// Asks for rumors. The answer is [`Answer::Rumors`].
    Pull(Arc<[Id<P>]>),
    /// Compares what both nodes hold. The answer is [`Answer::Same`], wherever the page begins, or [`Answer::Differs`].
    Compare {
        /// The hash of all rumors that the sender holds, and of its heads. It does not depend on their order.
        hash: u64,
        /// The id after which the requested page begins, or `None` for the first page.
        after: Option<Id<P>>,
        /// The hashes of the sender's heads, summed up in buckets. Without these, the answer has no heads.
        buckets: Vec<u64>,
    },
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer<P, M> {
    /// To a push: the rumor was new here.
    Fresh,
    /// To a push: the rumor is known, or too old.
    Had,
    /// To a push: the rumor is rejected, because no clock can have shown its stamp.
    Disbelieved(HybridTime),
    /// To any request: the node has too much to do, and nothing has changed.
    Busy,
    /// To an offer.
    Noted,
    /// To a pull.
    Rumors {
        /// The requested rumors that the node holds, as many as fit into one answer, and at least one if it holds any.
        rumors: Vec<Rumor<P, M>>,
        /// Whether a rumor that the node holds did not fit, so that the sender should ask again. Otherwise the node
        /// does not hold the rumors that are missing.
        more: bool,
        /// When the asker was last out of the group. It may not know, and would then run the rumors of that time.
        interruption: Option<Interruption>,
    },
    /// To a comparison: the hashes are equal.
    Same,
    /// To a comparison: a page of what this node holds.
    Differs(Page<P>),
}

/// A page of the list of what a node holds: everything after one id up to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "P: fmt::Display", deserialize = "P: FromStr"))]
pub struct Page<P> {
    /// The id after which the page begins, or `None` for the first page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Id<P>>,
    /// What the node holds, ascending.
    pub held: Vec<Stretch<P>>,
    /// The hashes of the rumors: one for each third of each numbered stretch, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "hexadecimal")]
    pub hashes: Vec<u64>,
    /// The last id of the page, if the list continues after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Id<P>>,
    /// The heads in the buckets in which the two nodes differ, unless this node holds their last rumors.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub heads: Vec<Head<P>>,
}

/// The page of a node that holds nothing.
impl<P> Default for Page<P> {
    fn default() -> Self {
        Page { after: None, held: Vec::new(), hashes: Vec::new(), next: None, heads: Vec::new() }
    }
}

/// Hashes as one text, with 16 hexadecimal digits for each. An array would take three times as many bytes on the wire.
pub(crate) mod hexadecimal {
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub(crate) fn serialize<S: Serializer>(hashes: &[u64], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(hashes.iter().flat_map(|hash| hash.to_be_bytes()).collect::<Vec<_>>()))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u64>, D::Error> {
        let bytes = hex::decode(String::deserialize(deserializer)?).map_err(D::Error::custom)?;
        match bytes.as_chunks() {
            (hashes, []) => Ok(hashes.iter().copied().map(u64::from_be_bytes).collect()),
            _ => Err(D::Error::custom("not 16 hexadecimal digits for each hash")),
        }
    }
}

/// Consecutive rumors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stretch<P> {
    /// All rumors from `first` to `last`.
    Numbered {
        /// The node that started the rumors.
        origin: P,
        /// Their token.
        token: u64,
        /// The lowest sequence.
        first: u64,
        /// The highest sequence.
        last: u64,
    },
    /// A rumor with an opaque id.
    Opaque(Arc<str>),
}

impl<P: Copy> Stretch<P> {
    /// Divides a numbered stretch into up to three parts, and returns the ids of each and their number. While an origin
    /// keeps sending, nodes differ in the oldest and the youngest rumors, and can still compare the middle.
    pub(super) fn thirds(&self) -> impl Iterator<Item = (RangeInclusive<Id<P>>, u64)> {
        (0..3).map_while(move |third| {
            let Stretch::Numbered { origin, token, first, last } = *self else { return None };
            let length = last.checked_sub(first)? / 3 + 1;
            let start = first.checked_add(third * length).filter(|start| *start <= last)?;
            let end = start.saturating_add(length - 1).min(last);
            let id = |sequence| Id::Numbered { origin, token, sequence };
            Some((id(start)..=id(end), end - start + 1))
        })
    }
}

/// Hashes a rumor: the first bytes of the SHA-256 of an encoding of it, so that it is the same on every machine and for
/// every version of Rust. Sums of these are compared, so a weaker hash could let differences cancel out. The message of an
/// opaque id does not count, because no origin could say which of two is real.
///
/// If a peer hashes in another way, equal nodes read each other's pages unnecessarily, but nothing is lost.
pub(super) fn stable_hash<P: PeerId>(id: &Id<P>, message: &impl Content) -> u64 {
    first_bytes(match id {
        Id::Numbered { origin, token, sequence } => Sha256::new()
            .chain_update([0])
            .chain_update(origin.bytes())
            .chain_update(token.to_le_bytes())
            .chain_update(sequence.to_le_bytes())
            .chain_update(message.digest().unwrap_or(u64::MAX).to_le_bytes()),
        Id::Opaque(text) => Sha256::new().chain_update([1]).chain_update(text.as_bytes()),
    })
}

fn first_bytes(hasher: Sha256) -> u64 {
    hasher.finalize().first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}
