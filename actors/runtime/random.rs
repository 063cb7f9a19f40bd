//! Random numbers for choices that any thread makes, such as that between two members.

use std::sync::atomic::{AtomicU64, Ordering};

use chinwag_protocol::routing::{STEP, mix};

/// A generator without a lock. Its numbers depend only on the seed, and are not fit for secrets.
pub(crate) struct SharedRandom(AtomicU64);

impl SharedRandom {
    pub(crate) fn new(seed: &[u8; 32]) -> SharedRandom {
        let seed = seed.iter().fold(0, |seed: u64, byte| mix(seed ^ u64::from(*byte)).wrapping_add(STEP));
        SharedRandom(AtomicU64::new(seed))
    }

    pub(crate) fn draw(&self) -> u64 {
        mix(self.0.fetch_add(STEP, Ordering::Relaxed))
    }
}
