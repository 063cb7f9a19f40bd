//! The random numbers that the machines draw.

use std::convert::Infallible;

use rand::rngs::ChaCha8Rng;
use rand::{Rng as _, SeedableRng as _, TryRng};

/// A random generator, which a driver lends to a machine with each call. The same seed gives the same numbers on every platform.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::{Chance, overlay::Overlay};
///
/// let graph = || Overlay::RandomRegular(4).neighbours(100, &mut Chance::new(7));
/// assert_eq!(graph(), graph());
/// ```
///
/// It also implements the generator of the crate `rand`, for the crates of this project. That is not part of the public interface, and
/// follows `rand` to its next versions.
#[derive(Debug, PartialEq, Eq)]
pub struct Chance(ChaCha8Rng);

impl Chance {
    /// Creates a generator from a number, for tests and simulations.
    pub fn new(seed: u64) -> Chance {
        Chance(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Creates a generator from a whole seed. Nodes take it from the operating system, so that no two of them draw the same numbers.
    pub fn from_seed(seed: [u8; 32]) -> Chance {
        Chance(ChaCha8Rng::from_seed(seed))
    }

    /// Returns a random number that changes none of those that are drawn later. It stays the same until one of them is drawn.
    pub(crate) fn aside(&self) -> u64 {
        let mut other = ChaCha8Rng::from_seed(self.0.get_seed());
        other.set_stream(1);
        other.set_word_pos(self.0.get_word_pos());
        other.next_u64()
    }
}

#[doc(hidden)]
impl TryRng for Chance {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(self.0.next_u32())
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.0.fill_bytes(bytes);
        Ok(())
    }
}
