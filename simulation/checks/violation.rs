//! [`Violation`]: what a check has found.

use std::{fmt, time::Duration};

use serde::Serialize;

use crate::machine::moment::Seconds;

/// A check that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Violation {
    /// The name of the check.
    pub check: &'static str,
    /// What the check found.
    pub what: String,
    /// The virtual time since the start at which it found that. It is serialized in milliseconds.
    #[serde(serialize_with = "milliseconds", rename = "at_ms")]
    pub at: Duration,
}

impl Violation {
    /// Returns whether another run has failed in the same way: at the same check, or with a panic at the same place.
    pub(crate) fn is_like(&self, other: &Violation) -> bool {
        let [one, another] = [self, other].map(|found| found.what.rsplit_once(" (").map(|(_, place)| place));
        self.check == other.check && (self.check != NO_PANICS || one == another)
    }
}

fn milliseconds<S: serde::Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(time.as_millis() as u64)
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} (at {})", self.check, self.what, Seconds(self.at))
    }
}

/// The name of the check that no actor and no task panics, even if the panic is caught.
pub(crate) const NO_PANICS: &str = "nothing panics";

/// The name of the check that tests, actions and checks end within their time limit.
pub(crate) const NO_DEADLOCK: &str = "nothing waits for ever";
