//! The requests of a feed, and their answers.

use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use crate::{envelope::bytes_of, packed::Packed, value::Text, window::WindowUpdate};

/// What an item is charged beside its texts: about its size in memory.
pub(super) const ITEM_BYTES: usize = 64;

/// What every request and every answer says of its sender.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Sender {
    /// Differs after a restart.
    pub process: u64,
    /// The feed of the other node whose statements the sender holds.
    pub holds: Option<u64>,
    pub has_statements: bool,
}

/// A request of a feed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub(super) sender: Sender,
    /// `None` opens a feed.
    pub(super) batch: Option<Batch>,
    #[serde(skip)]
    pub(super) follows: bool,
}

impl Request {
    /// Returns whether earlier requests of the feed are under way. The member refuses this one if it overtakes them.
    pub const fn follows_others(&self) -> bool {
        self.follows
    }

    /// Iterates over the messages that the request carries, each with its topic.
    pub fn messages(&self) -> impl Iterator<Item = (&Text, Packed)> {
        self.runs().flat_map(|(topic, run)| run.clone().into_messages().map(move |message| (topic, message)))
    }

    pub(super) fn runs(&self) -> impl Iterator<Item = (&Text, &Run)> {
        self.batch.iter().flat_map(|batch| batch.items.iter()).filter_map(|item| match item {
            Item::Messages(topic, run) => Some((topic, run)),
            _ => None,
        })
    }
}

/// The next items of a feed. A batch that is repeated is only answered.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Batch {
    pub feed: u64,
    pub number: u64,
    #[serde(serialize_with = "Vec::serialize", deserialize_with = "read_items")]
    pub items: Arc<Vec<Item>>,
}

fn read_items<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<Vec<Item>>, D::Error> {
    Vec::deserialize(deserializer).map(Arc::new)
}

/// Messages of one topic that follow each other. Small ones share a buffer, so that none has memory of its own while it waits.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Run {
    #[serde(serialize_with = "bytes_of::serialize")]
    first: Packed,
    /// Each has its length in two bytes before it.
    #[serde(serialize_with = "write_bytes")]
    further: Vec<u8>,
    #[serde(skip)]
    pub count: usize,
}

fn write_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl<'de> Deserialize<'de> for Run {
    /// Checks the messages one by one, so that a run from outside keeps the bounds of any other.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Run, D::Error> {
        let (first, rest) = <(&[u8], &[u8])>::deserialize(deserializer)?;
        let mut count = 1;
        let mut bytes = 0;
        for message in further(rest) {
            if !Run::takes(count, bytes, message) {
                break;
            }
            count += 1;
            bytes += size_of::<u16>() + message.len();
        }
        if bytes != rest.len() {
            return Err(D::Error::custom("a run of messages is too long, or ends within a message"));
        }
        Ok(Run { first: Bytes::copy_from_slice(first).into(), further: rest.to_vec(), count })
    }
}

/// Iterates over the messages in the buffer of a [`Run`].
fn further(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, after) = rest.split_first_chunk()?;
        let message;
        (message, rest) = after.split_at_checked(u16::from_le_bytes(*length).into())?;
        Some(message)
    })
}

impl Run {
    /// The longest message that is appended, and the most messages. Guesses: a longer one costs more to copy for each member than to share,
    /// and a batch has several runs.
    const MAX_APPENDED: u16 = 1 << 10;
    const MAX_COUNT: usize = 64;

    /// The bytes from which on a run takes no more. Its last message keeps all of them in memory until the subscriber has taken it. A guess.
    const MAX_BYTES: usize = 8 << 10;

    /// A run with this many messages will probably fill up, so its buffer then gets room for a full run of such messages. A guess.
    const STREAMING_COUNT: usize = 5;

    pub(super) const fn of(first: Packed) -> Run {
        Run { first, further: Vec::new(), count: 1 }
    }

    /// Returns whether a run of `count` messages, whose buffer has so many `bytes`, takes a further one.
    const fn takes(count: usize, bytes: usize, message: &[u8]) -> bool {
        count < Run::MAX_COUNT && bytes < Run::MAX_BYTES && message.len() <= Run::MAX_APPENDED as usize
    }

    /// Adds a message, unless it or the run is too long. Returns whether it has.
    pub(super) fn append(&mut self, message: &[u8]) -> bool {
        if !Run::takes(self.count, self.further.len(), message) {
            return false;
        }
        if self.count == Run::STREAMING_COUNT {
            let full_size = self.further.len() * Run::MAX_COUNT / (self.count - 1);
            self.further.reserve_exact(
                full_size.min(Run::MAX_BYTES + message.len() + size_of::<u16>()).saturating_sub(self.further.len()),
            );
        }
        self.further.extend_from_slice(&(message.len() as u16).to_le_bytes());
        self.further.extend_from_slice(message);
        self.count += 1;
        true
    }

    /// Frees the room for further messages, which is not charged.
    pub(super) fn close(&mut self) {
        self.further.shrink_to_fit();
    }

    /// Iterates over the messages, which share the buffer.
    pub(super) fn into_messages(self) -> impl Iterator<Item = Packed> + Clone {
        let mut rest = Bytes::from(self.further.into_boxed_slice());
        let further = std::iter::from_fn(move || {
            let length = rest.try_get_u16_le().ok()?;
            Some(Packed::from(rest.split_to(length.into())))
        });
        std::iter::once(self.first).chain(further)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Item {
    Messages(Text, Run),
    /// The receiver has missed the given number of messages of the sender, or an unknown number.
    Gap(Text, Option<u64>),
    /// The sender subscribes to the topic. The flag says that `subscribe` has not waited for the receiver.
    Interest(Text, bool),
    /// `subscribe` has returned while an earlier `Interest` was under way.
    Late(Text),
    /// The topic, the id of the entry, its key and its state.
    Present(Text, u64, Text, #[serde(with = "bytes_of")] Packed),
    /// The entry with this id is gone. The id 0 stands for the interest in the topic.
    Withdrawn(Text, u64),
    /// The feed has brought all statements that the sender had when it opened.
    Complete,
    /// The sender stops, and has sent all its messages.
    End,
    /// The sender leaves and runs on. It may publish again before this node hears of its return.
    Leave,
}

impl Item {
    pub(super) fn bytes(&self) -> usize {
        ITEM_BYTES
            + match self {
                Item::Messages(topic, Run { first, further, count }) => {
                    topic.len() + first.bytes().len() + further.len() + (count - 1) * (ITEM_BYTES + topic.len() - 2)
                }
                Item::Present(topic, _, key, state) => topic.len() + key.len() + state.bytes().len(),
                Item::Gap(topic, _) | Item::Interest(topic, _) | Item::Late(topic) | Item::Withdrawn(topic, _) => {
                    topic.len()
                }
                Item::Complete | Item::End | Item::Leave => 0,
            }
    }
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    pub(super) sender: Sender,
    pub(super) outcome: FeedReply,
    /// The topics whose messages do not get through from the answering node to the asking one.
    pub(super) undelivered: Vec<Text>,
}

impl Answer {
    /// Returns the answer for a sender whose requests can overtake each other. Its feed then has one batch under way.
    #[must_use]
    pub fn without_credit(mut self) -> Answer {
        if let FeedReply::Taken { update, .. } = &mut self.outcome {
            *update = update.without_credit();
        }
        self
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum FeedReply {
    /// The id of the feed. Its first batch replaces the earlier feed, so a late copy of the request does no harm.
    Opened(u64),
    /// The batch has been taken.
    Taken {
        /// How far the feed has got.
        update: WindowUpdate,
        /// The topics with a subscriber that is too far behind.
        full: Vec<Text>,
        /// The topics of the batch whose subscribers all take gaps.
        taking_gaps: Vec<Text>,
    },
    /// The receiver does not have this feed.
    Unknown,
    /// The receiver does not count the sender as a member, has no room for its statements, or lacks an earlier batch.
    Refused,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_arrives_with_its_messages_and_its_charge() {
        let messages = ["", "b", &"c".repeat(300)].map(|text| Packed::new(text).unwrap());
        let mut run = Run::of(messages[0].clone());
        assert!(messages[1..].iter().all(|message| run.append(message.bytes())) && !run.append(&[0; 2_000]));
        let sent = Batch { feed: 1, number: 2, items: Arc::new(vec![Item::Messages("t".into(), run), Item::End]) };
        let written = postcard::to_vec(&sent).unwrap();
        let read: Batch = postcard::from_bytes(&written).unwrap();
        let [charged, credited] = [&sent, &read].map(|batch| batch.items.iter().map(Item::bytes).sum::<usize>());
        assert_eq!((read.items.len(), charged), (2, credited));
        let Item::Messages(_, run) = read.items[0].clone() else { panic!("{read:?}") };
        assert_eq!(Vec::from_iter(run.into_messages()), messages);
    }

    #[test]
    fn a_run_that_is_too_long_or_ends_within_a_message_is_malformed() {
        let is_read = |further: &[u8]| postcard::from_bytes::<Run>(&postcard::to_vec(&("a", further)).unwrap()).is_ok();
        assert!(is_read(&[2, 0, 7, 7]) && !is_read(&[3, 0, 7, 7]));
        assert!(is_read(&[0; 2 * (Run::MAX_COUNT - 1)]) && !is_read(&[0; 2 * Run::MAX_COUNT]));
    }
}
