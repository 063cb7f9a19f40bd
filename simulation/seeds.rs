//! The random generators of a run, one for each purpose.

use rand::{RngExt as _, SeedableRng as _, rngs::ChaCha8Rng};

/// The first purpose of the disks. Node `n` has the purpose `n`, and its disk has `DISKS + n`.
pub(super) const DISKS: u64 = 1 << 32;

pub(super) const NETWORK: u64 = u64::MAX;
pub(super) const OVERLAY: u64 = u64::MAX - 1;
pub(super) const SCENARIO: u64 = u64::MAX - 2;
pub(super) const SHUFFLE: u64 = u64::MAX - 3;

/// The seed of the random generator for a purpose and a life. The generator is based on a block cipher, so that seeds
/// that differ in one byte give unrelated sequences.
pub(super) fn seed_of(seed: u64, purpose: u64, life: u32) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..16].copy_from_slice(&purpose.to_le_bytes());
    bytes[16..20].copy_from_slice(&life.to_le_bytes());
    bytes
}

pub(super) fn generator(seed: u64, purpose: u64, life: u32) -> ChaCha8Rng {
    ChaCha8Rng::from_seed(seed_of(seed, purpose, life))
}

/// Draws one of the values. Panics if there are none.
pub(super) fn pick<T: Copy>(values: &[T], rng: &mut ChaCha8Rng) -> T {
    values[rng.random_range(0..values.len())]
}
