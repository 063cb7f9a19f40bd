//! [`Place`]: the position of a rumor in the sequence of its origin.

use std::{fmt, str::FromStr};

use crate::life::MOST;

/// Where a rumor stands among those of its origin in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The life of the origin.
    pub life: u64,
    /// The sequence of the rumor before it. It is 0 if there is none, and can be if no member retains that one any more.
    pub previous: u64,
    /// How many messages the origin has sent before it in this life. A rumor can carry several.
    pub number: u64,
}

impl Place {
    /// Returns the place after a rumor that stands here, with this `sequence` and this number of `messages`.
    #[must_use]
    pub fn after(self, sequence: u64, messages: u64) -> Place {
        Place { life: self.life, previous: sequence, number: self.number + messages }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.life, self.previous, self.number)
    }
}

impl FromStr for Place {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Place, &'static str> {
        let mut numbers = text.split('/').map(|number| number.parse().ok().filter(|number| *number <= MOST));
        match [(); 4].map(|()| numbers.next()) {
            [Some(Some(life)), Some(Some(previous)), Some(Some(number)), None] => Ok(Place { life, previous, number }),
            _ => Err("a place is LIFE/PREVIOUS/NUMBER"),
        }
    }
}
