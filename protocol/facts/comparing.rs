//! Comparing the facts of two nodes: hashes first, then the versions in the parts that differ, then what either lacks.

use std::collections::BTreeMap;
use std::time::Duration;

use super::entries::Version;
use super::own::Changes;
use super::store::{FactStore, Learned, View, entry_hash};
use crate::digest::{TableDigest, is_division, part_of, parts_for};
use crate::identity::Nid;
use crate::peer_id::mix;

/// About how many bytes of facts one message has: all of one node, and then no more than this.
pub const PAGE_BYTES: usize = 1 << 20;

/// The most versions in one message. A guess: each takes about 120 bytes on the wire.
pub const MAX_HELD: usize = 2_048;

/// About how many versions one message has.
const VERSIONS_PER_PAGE: usize = 512;

/// How long a node's facts must have been at rest before a difference means that something was missed. Until then, the
/// changes may be under way. A guess.
const SETTLE_TIME: Duration = Duration::from_millis(750);

/// How long the facts of others may differ before this node compares although its facts change all the time.
const PATIENCE: Duration = Duration::from_millis(1_500);

/// How long a comparison may take until another can begin.
const COMPARISON_TIME: Duration = Duration::from_secs(10);

/// The number of differences that are remembered. A guess: in a cluster at rest there are as many as there are different
/// views of who is a member.
const MAX_DIFFERENCES: usize = 16;

/// A request to compare facts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Compare {
    /// The hash of each part of the sender's facts, or nothing if no part is to be compared. Their number is a power of two.
    pub parts: Vec<u64>,
    /// The first part to compare.
    pub first: usize,
    /// The nodes whose facts the sender lacks.
    pub wanted: Vec<Nid>,
    /// Facts that the receiver lacks.
    pub news: Vec<Changes>,
}

/// The answer to a [`Compare`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Compared {
    /// The parts before `next` that differ.
    pub differing: Vec<usize>,
    /// The versions in those parts.
    pub held: Vec<(Nid, Version)>,
    /// The part with which to continue, or `None` after the last part.
    pub next: Option<usize>,
    /// As many of the wanted facts as fit into the message.
    pub facts: Vec<Changes>,
}

/// What a node has yet to do in a comparison that it has begun.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// The number of parts into which the facts are divided.
    parts: usize,
    next: Option<usize>,
    wanted: Vec<Nid>,
    given: Vec<Nid>,
}

/// Identifies a difference: the hashes of the facts and of the members on both sides.
fn difference(mine: (u64, u64), theirs: (u64, u64)) -> u64 {
    mix(mix(mix(mix(mine.0) ^ mine.1) ^ theirs.0) ^ theirs.1)
}

impl FactStore {
    /// Handles the hash that a peer states in an answer. Returns whether its facts differ from this node's.
    pub fn differs(&mut self, theirs: u64) -> bool {
        let differs = theirs != self.hash();
        if !differs {
            self.drift.differs_since = None;
        }
        differs
    }

    /// Handles the hashes of a peer whose facts [`differ`](Self::differs): that of its facts, and that of its members. Returns
    /// whether to compare with this peer now, which [`begin`](Self::begin) does.
    ///
    /// A difference that a comparison did not settle is one of members: it is not compared again until a hash changes.
    pub fn should_compare(&mut self, now: Duration, view: View<'_>, theirs: (u64, u64)) -> bool {
        let mine = self.hash();
        if !self.differs(theirs.0) {
            return false;
        }
        let settled = self.drift.is_lasting(now, SETTLE_TIME, PATIENCE);
        let under_way = self.comparing.is_some_and(|until| now < until);
        settled && !under_way && !self.compared.contains(&difference((mine, view.hash), theirs))
    }

    /// Begins a comparison. Returns the first request. Call [`end`](Self::end) when the comparison has ended or failed.
    pub fn begin(&mut self, now: Duration, view: View<'_>) -> (Comparison, Compare) {
        self.comparing = Some(now + COMPARISON_TIME);
        let parts = parts_for(view.members);
        let request = Compare { parts: self.digest(parts).hashes, ..Compare::default() };
        (Comparison { parts, ..Comparison::default() }, request)
    }

    /// Ends a comparison. `theirs` are the hashes in the last answer, if there was nothing left to compare.
    pub fn end(&mut self, view: View<'_>, theirs: Option<(u64, u64)>) {
        self.comparing = None;
        let mine = self.hash();
        if let Some(theirs) = theirs.filter(|theirs| theirs.0 != mine) {
            if self.compared.len() == MAX_DIFFERENCES {
                self.compared.pop_front();
            }
            self.compared.push_back(difference((mine, view.hash), theirs));
        }
    }

    fn digest(&self, parts: usize) -> TableDigest {
        TableDigest::new(self.versions().map(|(nid, version)| (nid, entry_hash(&nid, version))), parts)
    }

    /// Answers a request. Also returns what its news changed.
    pub fn answer(&mut self, now: Duration, request: Compare, view: View<'_>) -> (Compared, Vec<Learned>) {
        let learned = request.news.into_iter().map(|facts| self.learn(now, facts, view)).collect();
        let mut answer = Compared::default();
        let parts = request.parts.len();
        if is_division(parts) {
            (answer.differing, answer.next) =
                self.digest(parts).differing(&request.parts, request.first, VERSIONS_PER_PAGE);
            let mut versions = vec![Vec::new(); parts];
            for (nid, version) in self.versions() {
                versions[part_of(&nid, parts)].push((nid, version));
            }
            // A part has more only if the sender knows few of the members. It compares again when it knows them.
            answer.held.extend(answer.differing.iter().flat_map(|part| versions[*part].iter().take(MAX_HELD)));
        }
        answer.facts = self.page(&request.wanted).0;
        (answer, learned)
    }

    /// Returns the facts of the first of these nodes, as many as fit into one message, and how many nodes that covers.
    fn page(&self, nodes: &[Nid]) -> (Vec<Changes>, usize) {
        let mut page = Vec::new();
        let mut bytes = 0;
        for (place, nid) in nodes.iter().enumerate() {
            let Some((facts, size)) = self.all_of(nid) else { continue };
            if bytes > 0 && bytes + size > PAGE_BYTES {
                return (page, place);
            }
            bytes += size;
            page.push(facts);
        }
        (page, nodes.len())
    }

    /// Takes the answer to a request. Returns the next request, or `None` if nothing is left to compare, and what the answer
    /// changed.
    pub fn take_answer(
        &mut self,
        now: Duration,
        comparison: &mut Comparison,
        (sent, answer): (&Compare, Compared),
        view: View<'_>,
    ) -> (Option<Compare>, Vec<Learned>) {
        let received: Vec<Nid> = answer.facts.iter().map(|facts| facts.node.key()).collect();
        // A peer that returns none of the wanted facts does not have them.
        let done = if received.is_empty() { &sent.wanted } else { &received };
        comparison.wanted.retain(|nid| !done.contains(nid));
        let mut learned: Vec<Learned> = answer.facts.into_iter().map(|facts| self.learn(now, facts, view)).collect();
        if !sent.parts.is_empty() {
            let own = answer.held.iter().find(|(nid, _)| *nid == self.me).map(|(_, version)| *version);
            learned.extend(own.map(|version| self.learn_of_own(version)));
            self.sort_out(comparison, &answer.differing, answer.held);
            // A next part that does not advance would make the comparison endless.
            comparison.next = answer.next.filter(|next| *next > sent.first && *next < comparison.parts);
        }
        let (news, covered) = self.page(&comparison.given);
        comparison.given.drain(..covered);
        let wanted = comparison.wanted.iter().take(VERSIONS_PER_PAGE).copied().collect();
        let mut next = Compare { wanted, news, ..Compare::default() };
        if next.wanted.is_empty() && next.news.is_empty() {
            let Some(first) = comparison.next.take() else { return (None, learned) };
            next.parts = self.digest(comparison.parts).hashes;
            next.first = first;
        }
        (Some(next), learned)
    }

    /// Finds what this node lacks of what the peer holds in the parts that differ, and the other way round.
    fn sort_out(&self, comparison: &mut Comparison, differing: &[usize], held: Vec<(Nid, Version)>) {
        let mine: BTreeMap<Nid, Version> = self.versions().collect();
        let theirs: BTreeMap<Nid, Version> = held.into_iter().collect();
        let lacks = |nid: &Nid, version: &Version| *nid != self.me && mine.get(nid).is_none_or(|mine| mine < version);
        comparison.wanted.extend(theirs.iter().filter(|(nid, version)| lacks(nid, version)).map(|(nid, _)| *nid));
        let is_lacked = |nid: &Nid, version: &Version| theirs.get(nid).is_none_or(|theirs| theirs < version);
        let compared = |nid: &Nid| differing.contains(&part_of(nid, comparison.parts));
        let given = mine.iter().filter(|(nid, version)| compared(nid) && is_lacked(nid, version));
        comparison.given.extend(given.map(|(nid, _)| *nid));
    }
}
