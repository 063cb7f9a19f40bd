//! [`PartReport`]: what a part tells operators.

use std::collections::BTreeMap;

use crate::{
    limits::load::Fill,
    telemetry::meters::{BOUNDS, Times},
};

/// What a [`Part`](super::Part) tells operators. It appears in `status.get`, the metrics, `chinwag doctor` and the dashboard, each name
/// after that of the part and a dot. A name that ends with `Bytes` counts memory.
#[derive(Debug, Default)]
pub struct PartReport {
    limits: Vec<(&'static str, Fill)>,
    caches: Vec<(&'static str, Fill)>,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    pub(crate) calls: Option<Times>,
    pub(crate) trouble: Option<String>,
}

impl PartReport {
    /// States how much the part holds of something that it bounds. Operators are warned when that is nearly full. A name that begins
    /// with `cached` is that of a [cache](PartReport::caches).
    pub fn holds(&mut self, name: &'static str, held: usize, most: usize) {
        if name.starts_with("cached") { &mut self.caches } else { &mut self.limits }
            .push((name, Fill::new(held, most)));
    }

    /// States how much a cache of the part holds. A full cache is normal, and warns nobody.
    pub fn caches(&mut self, name: &'static str, held: usize, most: usize) {
        self.caches.push((name, Fill::new(held, most)));
    }

    /// Returns its entries of the node's load, each with whether it is a limit.
    pub(crate) fn load(self) -> impl Iterator<Item = (&'static str, Fill, bool)> {
        let others = self.caches.into_iter().chain(self.trouble.map(|_| ("trouble", Fill::new(1, 1))));
        let limits = self.limits.into_iter().map(|(name, fill)| (name, fill, true));
        limits.chain(others.map(|(name, fill)| (name, fill, false)))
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
