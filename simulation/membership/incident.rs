//! [`Incident`]: what can happen to a large cluster on a bad day.

use std::{fmt, str::FromStr};

use serde::Serialize;

use crate::SimulationError;

/// What happens to the cluster of a [`Drill`](super::Drill). The text form is the name in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Incident {
    /// All nodes start at once, and join through three seeds.
    Start,
    /// A random half of the nodes vanishes at once.
    Half,
    /// Half of the nodes vanish at once that are neighbours on the ring, and so watch each other.
    Stretch,
    /// A third of the nodes is cut off for a minute.
    Partition,
    /// For a minute, one node in a hundred loses 80% of what it receives.
    Loss,
    /// Within a minute, one node in a hundred is killed, and starts again three seconds later.
    Churn,
}

impl Incident {
    /// All incidents.
    pub const ALL: &[Incident] =
        &[Incident::Start, Incident::Half, Incident::Stretch, Incident::Partition, Incident::Loss, Incident::Churn];
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Incident::Start => "start",
            Incident::Half => "half",
            Incident::Stretch => "stretch",
            Incident::Partition => "partition",
            Incident::Loss => "loss",
            Incident::Churn => "churn",
        })
    }
}

impl FromStr for Incident {
    type Err = SimulationError;

    /// Parses the form that [`Display`](fmt::Display) writes.
    ///
    /// # Errors
    /// [`SimulationError::Argument`] with the text.
    fn from_str(text: &str) -> Result<Incident, SimulationError> {
        Incident::ALL.iter().copied().find(|incident| incident.to_string() == text).ok_or_else(|| {
            let shown: String = text.chars().take(64).collect();
            let names: Vec<String> = Incident::ALL.iter().map(Incident::to_string).collect();
            SimulationError::Argument(format!("unknown incident {shown:?}: expected one of {}", names.join(", ")))
        })
    }
}
