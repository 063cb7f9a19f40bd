//! How two nodes find the heads in which they differ.
//!
//! The asker sorts its streams into buckets by their names, and sends the sum of the hashes in each. The answer has the heads of the
//! buckets that differ. With n streams there are about √n / 2 buckets, so both messages stay small.

use super::{
    position::{Head, StreamId},
    table::{Ledger, hash_of_head, hash_of_stream},
};
use crate::{peer_id::PeerId, rumor::Id};

fn bucket_of<P: PeerId>(stream: StreamId<P>, buckets: usize) -> usize {
    (hash_of_stream(stream) % buckets as u64) as usize
}

impl<P: PeerId> Ledger<P> {
    /// Returns a hash of all heads, which is 0 if there are none.
    pub(in crate::rumor) const fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the sums that a comparison carries.
    pub(in crate::rumor) fn buckets(&self) -> Vec<u64> {
        match self.streams.len() {
            0 => Vec::new(),
            count => self.sums((count.isqrt() / 2).max(1)),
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
    /// first, so that the next comparison gets further.
    pub(in crate::rumor) fn heads_unlike(
        &self,
        of_peer: &[u64],
        is_gone: impl Fn(&Id<P>) -> bool,
        limit: usize,
    ) -> Vec<Head<P>> {
        let of_peer = if of_peer.is_empty() { &[0] } else { of_peer };
        let own = self.sums(of_peer.len());
        if own == of_peer {
            return Vec::new();
        }
        let gone = self.streams.iter().filter(|(stream, record)| is_gone(&stream.rumor(record.head.sequence)));
        let in_buckets = gone.map(|(stream, _)| (bucket_of(*stream, own.len()), *stream));
        let mut differing = Vec::from_iter(in_buckets.filter(|(bucket, _)| own[*bucket] != of_peer[*bucket]));
        if differing.len() > limit {
            differing.sort_unstable();
        }
        differing.into_iter().take(limit).filter_map(|(_, stream)| self.head(stream)).collect()
    }
}
