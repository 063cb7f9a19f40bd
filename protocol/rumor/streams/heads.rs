//! How two nodes find the heads in which they differ.
//!
//! The asker sorts its streams into buckets by their names, and sends the sum of the hashes in each. The answer has the heads of the
//! buckets that differ. With n streams there are about √n / 2 buckets, so both messages stay small. Summing up takes time, so a node
//! with many streams sends its sums only after a comparison has found a difference.

use rand::RngExt as _;

use super::{
    position::{Head, StreamId},
    table::{Ledger, hash_of_head, hash_of_stream},
};
use crate::{Chance, peer_id::PeerId, rumor::Id};

fn bucket_of<P: PeerId>(stream: StreamId<P>, buckets: usize) -> usize {
    (hash_of_stream(stream) % buckets as u64) as usize
}

impl<P: PeerId> Ledger<P> {
    /// Returns a hash of all heads, which is 0 if there are none.
    pub(in crate::rumor) const fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the sums that a comparison carries.
    pub(in crate::rumor) fn buckets(&self, has_differed: bool) -> Vec<u64> {
        match self.streams.len().isqrt() / 2 {
            0 | 1 => vec![self.digest],
            buckets if has_differed => self.sums(buckets),
            _ => Vec::new(),
        }
    }

    fn sums(&self, buckets: usize) -> Vec<u64> {
        if buckets == 1 {
            return vec![self.digest];
        }
        let mut sums = vec![0_u64; buckets];
        for (&stream, record) in &self.streams {
            let sum = &mut sums[bucket_of(stream, buckets)];
            *sum = sum.wrapping_add(hash_of_head(stream, record.head.sequence));
        }
        sums
    }

    /// Returns the heads in the buckets in which a peer has other sums, if their last rumor `is_gone`, up to a limit. Whole buckets come
    /// first, so that the next comparison gets further. They begin at a random place, so that busy streams starve no others.
    pub(in crate::rumor) fn heads_unlike(
        &self,
        of_peer: &[u64],
        is_gone: impl Fn(&Id<P>) -> bool,
        limit: usize,
        chance: &mut Chance,
    ) -> Vec<Head<P>> {
        if of_peer.is_empty() {
            return Vec::new();
        }
        let own = self.sums(of_peer.len());
        if own == of_peer {
            return Vec::new();
        }
        let mut differing = Vec::new();
        for (&stream, record) in &self.streams {
            let bucket = bucket_of(stream, own.len());
            if own[bucket] != of_peer[bucket] && is_gone(&stream.rumor(record.head.sequence)) {
                differing.push((bucket, stream));
            }
        }
        if differing.len() > limit {
            differing.sort_unstable();
            let start = chance.random_range(0..differing.len() as u64);
            differing.rotate_left(start as usize);
        }
        differing.into_iter().take(limit).filter_map(|(_, stream)| self.head(stream)).collect()
    }
}
