//! The ids of rumors as text.
//!
//! ```text
//! NID/token/sequence      a numbered id
//! NID/token/first-last    a stretch of numbered ids
//! {opaque: text}          an opaque id, whose text could look like one of the others
//! ```

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::message::{Id, Stretch};
use crate::life::MOST;

/// Parses a token or a sequence.
fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|number| *number <= MOST)
}

impl<P: FromStr> Id<P> {
    /// Parses a numbered id.
    pub fn numbered(text: &str) -> Option<Self> {
        let mut parts = text.split('/');
        let origin = parts.next()?;
        let token = parts.next()?;
        let sequence = parts.next()?;
        let token = number(token)?;
        let sequence = number(sequence)?;
        let id = Id::Numbered { origin: origin.parse().ok()?, token, sequence };
        parts.next().is_none().then_some(id)
    }
}

impl<P: FromStr> Stretch<P> {
    fn numbered(text: &str) -> Option<Self> {
        let (first, last) = text.rsplit_once('-')?;
        match Id::numbered(first)? {
            Id::Numbered { origin, token, sequence: first } => {
                let last = number(last).filter(|last| *last >= first)?;
                Some(Stretch::Numbered { origin, token, first, last })
            }
            Id::Opaque(_) => None,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Opaque<T> {
    opaque: T,
}

impl<P: fmt::Display> Serialize for Id<P> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Id::Numbered { .. } => serializer.collect_str(self),
            Id::Opaque(text) => Opaque { opaque: &**text }.serialize(serializer),
        }
    }
}

impl<P: fmt::Display> Serialize for Stretch<P> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Stretch::Numbered { origin, token, first, last } => {
                serializer.collect_str(&format_args!("{origin}/{token}/{first}-{last}"))
            }
            Stretch::Opaque(text) => Opaque { opaque: &**text }.serialize(serializer),
        }
    }
}

impl<'de, P: FromStr> Deserialize<'de> for Id<P> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NameVisitor(PhantomData))
    }
}

impl<'de, P: FromStr> Deserialize<'de> for Stretch<P> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NameVisitor(PhantomData))
    }
}

/// Reads either form.
trait Name: Sized {
    const EXPECTED: &'static str;

    fn numbered(text: &str) -> Option<Self>;

    fn opaque(text: String) -> Self;
}

impl<P: FromStr> Name for Id<P> {
    const EXPECTED: &'static str = "the id of a rumor";

    fn numbered(text: &str) -> Option<Self> {
        Id::numbered(text)
    }

    fn opaque(text: String) -> Self {
        Id::Opaque(text.into())
    }
}

impl<P: FromStr> Name for Stretch<P> {
    const EXPECTED: &'static str = "a stretch of rumors";

    fn numbered(text: &str) -> Option<Self> {
        Stretch::numbered(text)
    }

    fn opaque(text: String) -> Self {
        Stretch::Opaque(text.into())
    }
}

struct NameVisitor<T>(PhantomData<T>);

impl<'de, T: Name> Visitor<'de> for NameVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(T::EXPECTED)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        let shown = || String::from_iter(text.chars().take(80));
        T::numbered(text)
            .ok_or_else(|| E::custom(format!("not {}, with numbers up to {MOST}: {:?}", T::EXPECTED, shown())))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        Ok(T::opaque(Opaque::deserialize(MapAccessDeserializer::new(map))?.opaque))
    }
}
