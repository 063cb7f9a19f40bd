//! [`StreamId`], [`Position`] and [`Head`]: the name of a stream, and how far it has come.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use crate::{clock::HybridTime, life::MOST, value::Text};

/// The longest name of a service that a stream keeps, in bytes. The name serves only reports.
pub const MAX_SERVICE_BYTES: usize = 256;

/// The name of a stream: the rumors of one process for one service in one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId<P> {
    /// The node that starts the rumors.
    pub origin: P,
    /// A number that the origin has drawn for this stream.
    pub token: u64,
}

/// The place after a rumor in its stream. The default is the place before the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The sequence of the rumor.
    pub sequence: u64,
    /// Its stamp.
    pub stamp: HybridTime,
    /// The number of messages in it and in all earlier ones. A rumor can carry several.
    pub messages: u64,
    /// The stamp of the last rumor with replay up to here.
    pub replayed: HybridTime,
}

impl Position {
    /// Returns the position of the next rumor, which has this stamp and so many messages.
    #[must_use]
    pub const fn then(self, stamp: HybridTime, messages: u64, replay: bool) -> Position {
        Position {
            sequence: self.sequence + 1,
            stamp,
            messages: self.messages.saturating_add(messages),
            replayed: if replay { stamp } else { self.replayed },
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.sequence, self.stamp, self.messages, self.replayed)
    }
}

impl FromStr for Position {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Position, &'static str> {
        let mut numbers = text.split('/').map(|number| number.parse::<u64>().ok());
        match [(); 5].map(|()| numbers.next()) {
            [Some(Some(sequence @ ..=MOST)), Some(Some(stamp)), Some(Some(messages)), Some(Some(replayed)), None] => {
                Ok(Position { sequence, stamp: HybridTime::new(stamp), messages, replayed: HybridTime::new(replayed) })
            }
            _ => Err("a position is SEQUENCE/STAMP/MESSAGES/REPLAYED"),
        }
    }
}

/// The highest position of a stream that a node knows. Its text is `ORIGIN/TOKEN POSITION SERVICE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head<P> {
    /// The stream.
    pub stream: StreamId<P>,
    /// The service that its rumors call.
    pub service: Text,
    /// The position.
    pub position: Position,
}

impl<P: fmt::Display> Serialize for Head<P> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Head { stream: StreamId { origin, token }, service, position } = self;
        serializer.collect_str(&format_args!("{origin}/{token} {position} {service}"))
    }
}

impl<'de, P: FromStr> Deserialize<'de> for Head<P> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Head<P>, D::Error> {
        let head = read_head(&String::deserialize(deserializer)?);
        head.ok_or_else(|| D::Error::custom("the head of a stream is ORIGIN/TOKEN POSITION SERVICE"))
    }
}

fn read_head<P: FromStr>(text: &str) -> Option<Head<P>> {
    let (stream, rest) = text.split_once(' ')?;
    let (origin, token) = stream.split_once('/')?;
    let (position, service) = rest.split_once(' ')?;
    let stream = StreamId { origin: origin.parse().ok()?, token: token.parse().ok().filter(|token| *token <= MOST)? };
    Some(Head { stream, service: service.into(), position: position.parse().ok()? })
}
