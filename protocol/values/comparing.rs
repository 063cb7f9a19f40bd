//! [`Comparison`]: pulls from a peer what a replica lacks. The [module](super) shows the exchange.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::{
    replica::{Entry, Key, Replica, ValueWrite, WIDTH},
    seen::{Dot, SEEN_PARTS, Seen},
};
use crate::call::{CallError, ErrorKind};

/// The bytes of entries from which on an answer takes no more. A guess: a node reads them in a few milliseconds.
const PAGE_BYTES: usize = 1 << 20;

/// The most pages of one comparison that are under way, which together fill a connection as a [window](crate::window) does.
const MAX_PAGES: usize = crate::window::MAX_CREDIT / PAGE_BYTES;

/// The number of dots from which on a question takes no further bucket, and the most ranges in an answer. Each takes about 12 bytes.
const MAX_DOTS: usize = 1 << 16;

/// A request of a comparison.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Question(Asked);

impl Question {
    /// Returns the question whose answer [covers](Answer::covers) all dots that the peer has seen. It shows the peer a difference, so the
    /// peer then pulls from the node that has asked.
    pub fn everything() -> Question {
        Question(Asked::Summary(u64::MAX, [0; SEEN_PARTS]))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Asked {
    /// The hash of all entries, and those of the seen dots.
    Summary(u64, [u64; SEEN_PARTS]),
    Parts(Vec<u8>),
    /// Each with the dots that the asking replica does not need.
    Buckets(Vec<(u16, Vec<Dot>)>),
}

/// The answer to a [`Question`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    writer: u64,
    told: Told,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Told {
    Same,
    /// The seen dots that differ, and the hash of each part.
    Summary(Seen, Vec<u64>),
    /// The hash of each bucket in the parts.
    Parts(Vec<u64>),
    /// The entries, and the dead dots of each bucket that has been answered in full.
    Buckets(Vec<ValueWrite>, Vec<Vec<Dot>>),
}

impl Replica {
    fn hashes_of_parts(&self) -> Vec<u64> {
        let mut hashes = vec![0; WIDTH];
        for (index, bucket) in &self.buckets {
            hashes[usize::from(*index) / WIDTH] ^= bucket.hash;
        }
        hashes
    }

    fn hash(&self) -> u64 {
        self.buckets.values().fold(0, |hash, bucket| hash ^ bucket.hash)
    }

    fn hashes_of_buckets<'a>(&'a self, parts: &'a [u8]) -> impl Iterator<Item = (u16, u64)> + 'a {
        let indices = parts
            .iter()
            .take(WIDTH)
            .flat_map(|part| (0..WIDTH as u16).map(move |index| u16::from(*part) * WIDTH as u16 + index));
        indices.map(|index| (index, self.buckets.get(&index).map_or(0, |bucket| bucket.hash)))
    }

    fn entries_of(&self, bucket: u16) -> impl Iterator<Item = (&Key, &Entry)> {
        self.buckets.get(&bucket).into_iter().flat_map(|bucket| &bucket.entries).map(|(key, (entry, _))| (key, entry))
    }

    /// Answers a question of a peer.
    pub fn answer(&self, Question(asked): Question) -> Answer {
        let told = match asked {
            Asked::Summary(hash, seen) if hash == self.hash() && seen == self.seen.hashes() => Told::Same,
            Asked::Summary(_, seen) => Told::Summary(self.seen.differing_from(&seen, MAX_DOTS), self.hashes_of_parts()),
            Asked::Parts(parts) => Told::Parts(self.hashes_of_buckets(&parts).map(|(_, hash)| hash).collect()),
            Asked::Buckets(buckets) => self.page(buckets),
        };
        Answer { writer: self.writer, told }
    }

    /// Answers [`Question::everything`] for a peer that waits for one write. The whole answer grows with each writer that there has been.
    pub fn confirm(&self, write: Dot) -> Answer {
        let seen = if self.seen.contains(write) { Seen::of(write) } else { Seen::default() };
        Answer { writer: self.writer, told: Told::Summary(seen, Vec::new()) }
    }

    fn page(&self, buckets: Vec<(u16, Vec<Dot>)>) -> Told {
        let mut entries = Vec::new();
        let mut dead = Vec::new();
        let mut bytes = 0;
        for (bucket, theirs) in buckets {
            let mut theirs: BTreeSet<Dot> = theirs.into_iter().collect();
            for (key, entry) in self.entries_of(bucket).filter(|(_, entry)| !theirs.remove(&entry.dot)) {
                if bytes >= PAGE_BYTES {
                    return Told::Buckets(entries, dead);
                }
                bytes += entry.bytes(key);
                entries.push(ValueWrite { key: key.clone(), entry: entry.clone(), era: self.era_of(key) });
            }
            dead.push(theirs.into_iter().filter(|dot| self.seen.contains(*dot)).collect());
        }
        Told::Buckets(entries, dead)
    }
}

impl Answer {
    /// Returns whether the replicas have been found to differ.
    pub fn shows_difference(&self) -> bool {
        matches!(self.told, Told::Summary(..))
    }

    /// Returns whether the answer to [`Question::everything`] shows that the peer has these writes, or what has replaced them.
    pub fn covers(&self, writes: &Seen) -> bool {
        matches!(&self.told, Told::Summary(seen, _) if seen.covers(writes))
    }
}

/// What a comparison does next.
#[derive(Debug)]
pub enum Step {
    /// It asks the peer.
    Ask(Question),
    /// It has ended.
    Done,
}

/// One comparison with one peer.
#[derive(Debug)]
pub struct Comparison {
    /// The writer of this replica, and that of the peer's once it has answered. If either begins anew, what was compared is void.
    writers: (u64, Option<u64>),
    /// What the peer had seen at first. It counts as seen here only at the end, or entries that have yet to come would pass for dead.
    seen: Seen,
    parts: Vec<u8>,
    buckets: VecDeque<u16>,
    /// The dots that came for the first bucket, which may take several pages. Some of them can be dead here.
    brought: Vec<Dot>,
    has_had_full_page: bool,
}

impl Comparison {
    /// Begins a comparison.
    pub fn begin(replica: &Replica) -> (Comparison, Question) {
        let question = Question(Asked::Summary(replica.hash(), replica.seen.hashes()));
        (
            Comparison {
                writers: (replica.writer, None),
                seen: Default::default(),
                parts: Default::default(),
                buckets: Default::default(),
                brought: Default::default(),
                has_had_full_page: Default::default(),
            },
            question,
        )
    }

    /// Takes the answer to the last question.
    ///
    /// # Errors
    /// [`ErrorKind::Interrupted`] if one of the two replicas has begun anew, and the errors of [`Replica::merge`]. The comparison is over
    /// then, and has done no harm.
    pub fn next(
        &mut self,
        now: Duration,
        replica: &mut Replica,
        Answer { writer, told }: Answer,
    ) -> Result<Step, CallError> {
        self.check_writers(replica, writer)?;
        match told {
            Told::Same => {}
            Told::Summary(seen, theirs) => {
                let parts = (0..).zip(replica.hashes_of_parts().into_iter().zip(theirs));
                self.seen = seen;
                self.parts = parts.filter(|(_, (own, theirs))| own != theirs).map(|(part, _)| part).collect();
                if !self.parts.is_empty() {
                    return Ok(Step::Ask(Question(Asked::Parts(self.parts.clone()))));
                }
            }
            Told::Parts(theirs) => {
                let buckets = replica.hashes_of_buckets(&self.parts).zip(theirs);
                self.buckets =
                    buckets.filter(|((_, own), theirs)| own != theirs).map(|((index, _), _)| index).collect();
            }
            Told::Buckets(entries, dead) => self.take_page(now, replica, entries, dead)?,
        }
        if self.buckets.is_empty() {
            replica.see(&self.seen);
            return Ok(Step::Done);
        }
        Ok(Step::Ask(self.next_page(replica)))
    }

    fn check_writers(&mut self, replica: &Replica, of_peer: u64) -> Result<(), CallError> {
        if self.writers.0 != replica.writer || *self.writers.1.get_or_insert(of_peer) != of_peer {
            return Err(CallError::new(ErrorKind::Interrupted, "a member was restarted while values were compared"));
        }
        Ok(())
    }

    /// Divides what is left among comparisons that run side by side, if the last page was full. Returns each with its first question, which
    /// replace the last question of this one. Once all of them are done, [`finish`](Self::finish) this one.
    pub fn split(&mut self, replica: &Replica) -> Vec<(Comparison, Question)> {
        if !self.has_had_full_page || self.buckets.len() < 2 {
            return Vec::new();
        }
        let mut buckets = std::mem::take(&mut self.buckets);
        let part = |buckets: &[u16]| {
            let part = Comparison {
                writers: self.writers,
                seen: Seen::default(),
                parts: Vec::new(),
                buckets: buckets.iter().copied().collect(),
                brought: std::mem::take(&mut self.brought),
                has_had_full_page: false,
            };
            let question = part.next_page(replica);
            (part, question)
        };
        let each = buckets.len().div_ceil(MAX_PAGES);
        buckets.make_contiguous().chunks(each).map(part).collect()
    }

    /// Ends a comparison whose [parts](Self::split) are done.
    ///
    /// # Errors
    /// [`ErrorKind::Interrupted`] if the replica has begun anew.
    pub fn finish(mut self, replica: &mut Replica) -> Result<(), CallError> {
        self.check_writers(replica, self.writers.1.unwrap_or_default())?;
        replica.see(&self.seen);
        Ok(())
    }

    fn next_page(&self, replica: &Replica) -> Question {
        let mut asked = Vec::new();
        let mut dots = 0;
        for bucket in &self.buckets {
            let mut held: Vec<Dot> = replica.entries_of(*bucket).map(|(_, entry)| entry.dot).collect();
            if asked.is_empty() {
                held.extend(&self.brought);
            }
            dots += held.len() + 1;
            asked.push((*bucket, held));
            if dots >= MAX_DOTS / 8 {
                break;
            }
        }
        Question(Asked::Buckets(asked))
    }

    fn take_page(
        &mut self,
        now: Duration,
        replica: &mut Replica,
        entries: Vec<ValueWrite>,
        dead: Vec<Vec<Dot>>,
    ) -> Result<(), CallError> {
        if entries.is_empty() && dead.is_empty() {
            return Err(CallError::new(ErrorKind::BadAnswer, "a page of values is empty"));
        }
        self.has_had_full_page = entries.iter().map(|write| write.entry.bytes(&write.key)).sum::<usize>() >= PAGE_BYTES;
        if dead.is_empty() {
            self.brought.extend(entries.iter().map(|write| write.entry.dot));
        } else {
            self.brought.clear();
        }
        // the entries come first, so that a watcher sees no removal of a key that was only replaced
        for write in entries {
            let is_new = replica.merge(now, write)?;
            replica.figures.repaired += u64::from(is_new);
        }
        for dead in dead {
            let Some(bucket) = self.buckets.pop_front() else { break };
            if !dead.is_empty() {
                replica
                    .drop_all(replica.keys_where(Some(bucket), |_, entry, _| dead.binary_search(&entry.dot).is_ok()));
            }
        }
        Ok(())
    }
}
