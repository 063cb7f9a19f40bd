//! The text of values and names.

use std::{
    borrow::{Borrow, Cow},
    fmt,
    ops::{Add, Deref},
};

use ecow::EcoString;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error, de::Visitor};

/// A string that is cheap to clone: clones share the text, and text of up to 15 bytes needs no allocation.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::value::Text;
/// let name = Text::from("inventory");
/// assert_eq!(name.clone(), "inventory");
/// assert!(name.starts_with("inv"));
/// ```
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(EcoString);

impl Text {
    /// Returns the text.
    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Deref for Text {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for Text {
    #[inline]
    fn as_ref(&self) -> &str {
        &self.0
    }
}

/// Text hashes and compares as the `str` that it holds.
impl Borrow<str> for Text {
    #[inline]
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl From<&str> for Text {
    #[inline]
    fn from(text: &str) -> Text {
        // `EcoString::from` clones one byte after another
        let mut copied = EcoString::with_capacity(text.len());
        copied.push_str(text);
        Text(copied)
    }
}

impl From<String> for Text {
    #[inline]
    fn from(text: String) -> Text {
        text.as_str().into()
    }
}

impl From<&String> for Text {
    #[inline]
    fn from(text: &String) -> Text {
        text.as_str().into()
    }
}

impl From<Cow<'_, str>> for Text {
    #[inline]
    fn from(text: Cow<'_, str>) -> Text {
        text.as_ref().into()
    }
}

impl From<Text> for String {
    #[inline]
    fn from(text: Text) -> String {
        text.0.into()
    }
}

impl PartialEq<str> for Text {
    #[inline]
    fn eq(&self, other: &str) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<&str> for Text {
    #[inline]
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == *other
    }
}

impl PartialEq<String> for Text {
    #[inline]
    fn eq(&self, other: &String) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<Text> for str {
    #[inline]
    fn eq(&self, other: &Text) -> bool {
        self == other.as_str()
    }
}

impl PartialEq<Text> for &str {
    #[inline]
    fn eq(&self, other: &Text) -> bool {
        *self == other.as_str()
    }
}

impl PartialEq<Text> for String {
    #[inline]
    fn eq(&self, other: &Text) -> bool {
        self == other.as_str()
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text, D::Error> {
        struct TextReader;

        impl Visitor<'_> for TextReader {
            type Value = Text;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Text, E> {
                Ok(text.into())
            }
        }

        deserializer.deserialize_str(TextReader)
    }
}

/// Appends to the text.
impl Add<&str> for Text {
    type Output = Text;

    fn add(mut self, more: &str) -> Text {
        self.0.push_str(more);
        self
    }
}
