//! [`Comparisons`]: with whom a node compares its rosters next.

use std::collections::{BTreeMap, BTreeSet};

use super::exchange::Purpose;
use crate::identity::Nid;

/// The most comparisons at a time. A guess: a few silent peers then hold up no other.
const MAX_RUNNING: usize = 4;

/// The most peers that are remembered for each reason. The next probe finds one that had no room. A guess.
const MAX_PEERS: usize = 1_024;

/// With whom a node compares its rosters next.
#[derive(Debug, Default)]
pub struct Comparisons {
    /// The peers that have shown a difference, with the hash that they have stated.
    due: BTreeMap<Nid, (Purpose, u64)>,
    running: BTreeMap<Nid, u64>,
    /// The peers that may lack an edit. One of them is asked with each probe, because calls usually bring the edit first.
    behind: BTreeSet<Nid>,
    /// The two hashes that still differed after a comparison. Private edits can make a layer concern a pair on one side only.
    explained: BTreeMap<Nid, [u64; 2]>,
}

impl Comparisons {
    /// Notes the hash in the probe of a peer.
    pub fn note_hash(&mut self, peer: Nid, stated: u64, own: u64) {
        if stated == own {
            self.behind.remove(&peer);
        } else if self.explained.get(&peer) != Some(&[stated, own]) {
            self.plan(peer, Purpose::Repair, stated);
        }
    }

    /// Notes that the query of a peer has shown edits that this node may lack.
    pub fn note_query(&mut self, peer: Nid) {
        self.plan(peer, Purpose::Reply, 0);
    }

    /// Plans a comparison that does not wait for a probe.
    pub fn request(&mut self, peer: Nid) {
        self.plan(peer, Purpose::Repair, 0);
    }

    /// Notes that a peer may lack an edit.
    pub fn note_behind(&mut self, peer: Nid) {
        if self.behind.len() < MAX_PEERS {
            self.behind.insert(peer);
        }
    }

    /// Notes that this node sends a probe.
    pub fn note_probe(&mut self) {
        if let Some(peer) = self.behind.pop_first() {
            self.plan(peer, Purpose::Repair, 0);
        }
    }

    fn plan(&mut self, peer: Nid, purpose: Purpose, stated: u64) {
        if self.due.len() < MAX_PEERS {
            self.due.entry(peer).or_insert((purpose, stated));
        }
    }

    /// Returns a comparison that begins now.
    pub fn begin(&mut self) -> Option<(Nid, Purpose)> {
        let peer =
            *self.due.keys().find(|peer| self.running.len() < MAX_RUNNING && !self.running.contains_key(peer))?;
        let (purpose, stated) = self.due.remove(&peer)?;
        self.running.insert(peer, stated);
        Some((peer, purpose))
    }

    /// Ends a comparison. `own` is this node's hash for the peer, or `None` if the peer has not answered.
    pub fn end(&mut self, peer: Nid, own: Option<u64>) {
        let stated = self.running.remove(&peer).filter(|stated| *stated != 0);
        if let Some((stated, own)) = stated.zip(own).filter(|(stated, own)| stated != own) {
            if self.explained.len() >= MAX_PEERS {
                self.explained.pop_first();
            }
            self.explained.insert(peer, [stated, own]);
        }
    }
}
