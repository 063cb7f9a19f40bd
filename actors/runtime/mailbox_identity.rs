//! Tells whether two addresses of actix lead to one actor, whatever their types.

use std::hash::{Hash, Hasher};

/// Returns the location of an actor's mailbox, which is all that actix hashes of an address.
pub(crate) fn mailbox_of(address: &impl Hash) -> Option<u64> {
    struct LocationHasher(Option<u64>);

    impl Hasher for LocationHasher {
        fn write_usize(&mut self, location: usize) {
            self.0 = Some(location as u64);
        }

        fn write(&mut self, _: &[u8]) {}

        fn finish(&self) -> u64 {
            self.0.unwrap_or_default()
        }
    }

    let mut location = LocationHasher(None);
    address.hash(&mut location);
    location.0
}
