//! Counters: their shares, their removal, and their return from a backup.
//!
//! ```text
//! share    the total of what one process has added, under an id    a later total replaces an earlier one
//! removal  the total of that share when a member removed it        it has that total's stamp, so the latest total that was removed wins
//! sum      the totals of all shares, less those of their removals
//! ```
//!
//! A removal ends a share that has not grown since, and its process then adds to a new one. A share that has grown meanwhile keeps the
//! removal beside it, and so counts only what the remover had not seen.
//!
//! A backup has the shares with their ids and stamps, so a restored share and its original count once. What the sum then lacks of the
//! backup's value goes into the *adjustment*. That is one share which every import sets, so two imports do not add up.

use std::{fmt, str::FromStr, time::Duration};

use super::{
    replica::{Entry, Key, Replica, Slot, ValueWrite},
    seen::Dot,
};
use crate::{
    call::{CallError, ErrorKind},
    packed::Packed,
    time::UnixMicros,
    value::Text,
};

/// The id of the share that imports set.
const ADJUSTMENT: u64 = 0;

/// What a process had added to a share at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Total {
    stamp: u64,
    amount: i64,
}

impl Total {
    fn of(entry: &Entry) -> Option<Total> {
        Some(Total { stamp: entry.stamp, amount: entry.value.read().ok()? })
    }
}

/// A share of a counter. Its text is part of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    id: u64,
    total: Total,
    /// The write of that total, and when its writer's era began.
    dot: Dot,
    era: u64,
    removed: Option<Total>,
}

impl Share {
    /// Returns what the share adds to the sum.
    pub fn amount(&self) -> i128 {
        i128::from(self.total.amount) - self.removed.map_or(0, |removed| i128::from(removed.amount))
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Share { id, total, dot, era, removed } = self;
        write!(f, "{id} {} {} {era} {} {}", dot.writer, dot.number, total.stamp, total.amount)?;
        match removed {
            Some(removed) => write!(f, " {} {}", removed.stamp, removed.amount),
            None => Ok(()),
        }
    }
}

impl FromStr for Share {
    type Err = CallError;

    fn from_str(text: &str) -> Result<Share, CallError> {
        let why = "a share is not as an export writes it; remove `shares` from the record";
        read_share(text).ok_or_else(|| CallError::new(ErrorKind::BadArgument, why))
    }
}

fn read_share(text: &str) -> Option<Share> {
    let words = Vec::from_iter(text.split(' '));
    let [id, writer, number, era, stamp, amount, ref removal @ ..] = words[..] else { return None };
    let removed = match removal {
        [] => None,
        [stamp, amount] => Some(read_total(stamp, amount)?),
        _ => return None,
    };
    let dot = Dot { writer: writer.parse().ok()?, number: number.parse().ok()? };
    Some(Share { id: id.parse().ok()?, total: read_total(stamp, amount)?, dot, era: era.parse().ok()?, removed })
}

fn read_total(stamp: &str, amount: &str) -> Option<Total> {
    // a later write has to be able to replace it
    let stamp = u64::try_from(stamp.parse::<i64>().ok()?).ok()?;
    Some(Total { stamp, amount: amount.parse().ok()? })
}

fn overflow(counter: &Text, change: impl fmt::Display) -> CallError {
    CallError::new(ErrorKind::BadArgument, format!("{change} would overflow the counter {counter}"))
}

impl Replica {
    /// Iterates over the shares of a counter.
    pub fn shares(&self, counter: &Text) -> impl Iterator<Item = Share> + use<'_> {
        let first = Key(counter.clone(), Slot::Share(0));
        let last = Key(counter.clone(), Slot::Share(u64::MAX));
        let bucket = self.buckets.get(&first.bucket());
        let entries = bucket.map(|bucket| bucket.entries.range(first..=last).map(move |held| (bucket, held)));
        entries.into_iter().flatten().filter_map(|(bucket, (Key(name, slot), (entry, metadata)))| {
            let Slot::Share(id) = *slot else { return None };
            let removed = bucket.entries.get(&Key(name.clone(), Slot::Removal(id))).and_then(|(of, _)| Total::of(of));
            Some(Share { id, total: Total::of(entry)?, dot: entry.dot, era: metadata.era.get(), removed })
        })
    }

    /// Returns the sum of a counter, or the nearest number that an `i64` holds.
    pub fn count(&self, counter: &Text) -> i64 {
        let sum: i128 = self.shares(counter).map(|share| share.amount()).sum();
        sum.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    fn total(&self, counter: &Text, slot: Slot) -> Option<Total> {
        Total::of(self.entry(&Key(counter.clone(), slot))?)
    }

    /// Adds to a counter. `time_of_day` is in microseconds since 1970. Returns the write, for the other members.
    ///
    /// # Errors
    /// As [`set`](Replica::set), and [`ErrorKind::BadArgument`] if the sum would not fit into an `i64`.
    pub fn add(
        &mut self,
        now: Duration,
        time_of_day: u64,
        counter: &Text,
        amount: i64,
    ) -> Result<ValueWrite, CallError> {
        let id = self.own_shares.get(counter).copied().unwrap_or_else(|| self.next_dot().hash().max(ADJUSTMENT + 1));
        let own = self.total(counter, Slot::Share(id)).map_or(0, |total| total.amount);
        let (Some(own), Some(_)) = (own.checked_add(amount), self.count(counter).checked_add(amount)) else {
            return Err(overflow(counter, format_args!("adding {amount}")));
        };
        let key = Key(counter.clone(), Slot::Share(id));
        let write = self.write(now, UnixMicros::new(time_of_day), key, Packed::new(&own)?)?;
        self.own_shares.insert(counter.clone(), id);
        Ok(write)
    }

    /// Takes away what this replica has seen of a counter. Returns the writes, for the other members. They need no room, because each
    /// replaces a share.
    ///
    /// # Errors
    /// Those of [`Packed::new`].
    pub fn remove_counter(&mut self, now: Duration, counter: &Text) -> Result<Vec<ValueWrite>, CallError> {
        let mut writes = Vec::new();
        for Share { id, total, .. } in Vec::from_iter(self.shares(counter)) {
            // an import does not add to the adjustment, but sets it
            let amount = if id == ADJUSTMENT { 0 } else { total.amount };
            let key = Key(counter.clone(), Slot::Removal(id));
            writes.push(self.commit(now, key, total.stamp, Packed::new(&amount)?));
        }
        Ok(writes)
    }

    /// Brings a counter to the `value` of a backup that has these `shares`. `time_of_day` is in microseconds since 1970. Returns the
    /// writes, for the other members.
    ///
    /// # Errors
    /// As [`add`](Replica::add). Nothing has changed then.
    pub fn restore_counter(
        &mut self,
        now: Duration,
        time_of_day: u64,
        counter: &Text,
        value: i64,
        shares: &[Share],
    ) -> Result<Vec<ValueWrite>, CallError> {
        let adjustment = Key(counter.clone(), Slot::Share(ADJUSTMENT));
        adjustment.check_sizes(0)?;
        let mut missing = Vec::from_iter(shares.iter().filter(|share| self.lacks(counter, share)));
        missing.sort_by_key(|share| share.id);
        missing.dedup_by_key(|share| share.id);
        let others = self.count_with(counter, &missing);
        let needed = i64::try_from(i128::from(value) - others).map_err(|_| overflow(counter, "the import"))?;
        let has_shares = !missing.is_empty() || self.shares(counter).next().is_some();
        let adjusts =
            needed != self.total(counter, Slot::Share(ADJUSTMENT)).map_or(0, |total| total.amount) || !has_shares;
        let entries = missing.len() + missing.iter().filter(|share| share.removed.is_some()).count();
        self.check_room_for_shares(now, counter, entries + usize::from(adjusts))?;

        let mut writes = Vec::new();
        if adjusts {
            let removed = self.total(counter, Slot::Removal(ADJUSTMENT)).map_or(0, |total| total.stamp);
            let stamp = UnixMicros::new(time_of_day.max(removed.saturating_add(1)));
            writes.push(self.write(now, stamp, adjustment, Packed::new(&needed)?)?);
        }
        for share in missing {
            for (slot, total) in [(Slot::Removal(share.id), share.removed), (Slot::Share(share.id), Some(share.total))]
            {
                if let Some(total) = total
                    && self.total(counter, slot.clone()).is_none_or(|held| held.stamp < total.stamp)
                {
                    writes.push(self.commit(now, Key(counter.clone(), slot), total.stamp, Packed::new(&total.amount)?));
                }
            }
        }
        Ok(writes)
    }

    /// Returns whether a share of a backup is news. One that this replica has seen, and does not hold, was removed. Other members would
    /// drop it again, as they would one from before the group's deletion.
    fn lacks(&self, counter: &Text, share: &Share) -> bool {
        let is_later = |slot| self.total(counter, slot).is_none_or(|held| held.stamp < share.total.stamp);
        share.id != ADJUSTMENT
            && share.removed.is_none_or(|removed| removed.stamp < share.total.stamp)
            && !self.seen.contains(share.dot)
            && !self.is_before_deletion(UnixMicros::new(share.era))
            && is_later(Slot::Share(share.id))
            && is_later(Slot::Removal(share.id))
    }

    /// Returns the sum of a counter without its adjustment, as it is once some shares are restored. These are sorted by their ids.
    fn count_with(&self, counter: &Text, restored: &[&Share]) -> i128 {
        let is_restored = |id| restored.binary_search_by_key(&id, |share| share.id).is_ok();
        let kept = self.shares(counter).filter(|share| share.id != ADJUSTMENT && !is_restored(share.id));
        let restored = restored.iter().map(|share| {
            let held = self.total(counter, Slot::Removal(share.id));
            let removed = share.removed.into_iter().chain(held).max_by_key(|removed| removed.stamp);
            Share { removed, ..**share }
        });
        kept.chain(restored).map(|share| share.amount()).sum()
    }

    /// Returns whether a removal has taken away all of a share with this stamp.
    pub(super) fn is_removed(&self, Key(name, slot): &Key, stamp: u64) -> bool {
        let Slot::Share(id) = *slot else { return false };
        self.entry(&Key(name.clone(), Slot::Removal(id))).is_some_and(|removal| removal.stamp >= stamp)
    }
}
