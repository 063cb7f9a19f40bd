//! The settings of every property test.
//!
//! A test draws the same inputs on every run, and saves none. `PROPTEST_RNG_SEED` chooses other inputs, and `PROPTEST_CASES` their number.

use proptest::test_runner::{Config, RngSeed};

/// Returns the settings of a test with so many cases.
pub(crate) fn seeded(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}
