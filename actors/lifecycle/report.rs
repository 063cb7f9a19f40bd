//! [`PartReport`]: what a part tells operators.

use std::collections::BTreeMap;

use crate::telemetry::meters::{BOUNDS, Times};

/// What a [`Part`](super::Part) tells operators. It appears in `status.get`, the metrics, `chinwag doctor` and the dashboard, each name
/// after that of the part and a dot. A name that ends with `Bytes` counts memory.
#[derive(Debug, Default)]
pub struct PartReport {
    pub(crate) held: Vec<(&'static str, usize, usize)>,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    pub(crate) calls: Option<Times>,
    pub(crate) trouble: Option<String>,
}

impl PartReport {
    /// States how much the part holds of something that it bounds. Operators are warned when that is nearly full, unless the name begins
    /// with `cached`.
    pub fn holds(&mut self, name: &'static str, held: usize, most: usize) {
        self.held.push((name, held, most));
    }

    /// States how often something has happened since the part began.
    pub fn count(&mut self, name: &'static str, count: u64) {
        self.counts.insert(name, count);
    }

    /// States how long the calls took that the part has answered since it began.
    pub fn calls(&mut self, mut times: Times) {
        times.classes.resize(BOUNDS.len() + 1, 0);
        self.calls = Some(times);
    }

    /// States what keeps the part from working, as a sentence without a full stop.
    pub fn trouble(&mut self, what: impl Into<String>) {
        self.trouble = Some(what.into());
    }
}
