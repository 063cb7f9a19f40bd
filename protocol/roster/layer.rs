//! [`Layer`]: the edits of one group. Merging layers is commutative, associative and idempotent, and an edit is a small layer.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use super::{stamp::Stamp, written};
use crate::{
    group::{Group, GroupConfig, Seat},
    identity::Nid,
    peer_id::{PeerId as _, mix},
    time::UnixMicros,
};

/// The most removals of nodes that are long gone. A guess: four times as many as the membership remembers.
pub(super) const MAX_REMOVALS: usize = 4_096;

/// The most locally put sets that a layer edits. A guess: members that agree have one, or a few if they came at different times.
const MAX_LOCAL_SETS: usize = 16;

/// The most nodes outside a group that follow its edits. The one that has edited it least recently gives way. A guess.
const MAX_FOLLOWERS: usize = 64;

/// The edits of one group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Layer {
    pub base: Option<Base>,
    /// A mark that is no later than the base has no seat, and is for a node that the base omits. It records a former member.
    pub marks: BTreeMap<Nid, Mark>,
    /// The nodes, with the lives in which they started, whose declarations do not count.
    #[serde(with = "written::pairs")]
    pub overruled: BTreeMap<(Nid, u64), Stamp>,
    /// For each node that an edit has brought back, the times of its last removal and of that edit. The mark shows only the latter.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub returns: BTreeMap<Nid, Return>,
    /// All marks, overruled lives and returns are of this time or later.
    pub horizon: UnixMicros,
    /// Whether every node of the cluster keeps the layer, because the group is declared or was edited on `all`.
    pub is_public: bool,
    /// The last edit on `all`, or by a command. The layer edits each set that was put locally before it.
    pub on_all: Stamp,
    /// The digests of further locally put sets that it edits.
    pub local_sets: BTreeSet<u64>,
    /// The time of the last del, which outlasts the next put. It is 0 if there was none, or a stored roster lacks it.
    #[serde(skip_serializing_if = "UnixMicros::is_zero")]
    pub deleted: UnixMicros,
    /// The nodes outside the group that hold a view because they have edited it, each with the time of its last edit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub followers: BTreeMap<Nid, UnixMicros>,
}

/// The last put or del.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Base {
    pub stamp: Stamp,
    /// `None` for a del.
    pub put: Option<Put>,
}

/// The arguments of a put.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Put {
    #[serde(with = "written::config")]
    pub config: Arc<GroupConfig>,
    #[serde(with = "written::set")]
    pub set: Arc<Group>,
    /// What this node uses instead of `config`, if it does not take all of the options.
    #[serde(skip)]
    pub restricted: Option<Arc<GroupConfig>>,
}

/// The last add or rem of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Mark {
    pub stamp: Stamp,
    /// `None` if the node is out.
    #[serde(with = "written::seat")]
    pub seat: Option<Seat>,
}

/// The return of a node after a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Return {
    pub removed: UnixMicros,
    pub listed: UnixMicros,
}

impl Return {
    /// Of two edits that bring a node back after one removal, the first one counts.
    fn rank(self) -> (UnixMicros, Reverse<UnixMicros>) {
        (self.removed, Reverse(self.listed))
    }
}

impl Base {
    pub(super) fn of(stamp: Stamp, config: Arc<GroupConfig>, set: Arc<Group>) -> Base {
        Base { stamp, put: Some(Put { config, set, restricted: None }) }
    }

    pub(super) fn set(&self) -> Option<&Arc<Group>> {
        self.put.as_ref().map(|put| &put.set)
    }

    pub(super) fn contains(&self, nid: &Nid) -> bool {
        self.set().is_some_and(|set| set.contains(nid))
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = Nid> {
        self.set().into_iter().flat_map(|set| set.iter()).map(|(_, member)| member.nid)
    }

    fn rank(&self) -> (Stamp, Option<u64>) {
        (self.stamp, self.set().map(|set| set.digest()))
    }
}

impl Mark {
    pub(super) const fn out(stamp: Stamp) -> Mark {
        Mark { stamp, seat: None }
    }

    /// Members that had other keys for a node make different marks of one edit, so the keys break ties.
    pub(super) fn rank(&self) -> (Stamp, Option<u64>) {
        let hash = |seat: &Seat| {
            let texts = seat.keys.iter().map(|key| key.as_str()).chain([seat.node.ip()]);
            fold(texts.flat_map(|text| text.bytes().chain([0])).map(u64::from))
        };
        (self.stamp, self.seat.as_ref().map(hash))
    }
}

/// Hashes a sequence of numbers, in the same way on every node.
pub(super) fn fold(numbers: impl IntoIterator<Item = u64>) -> u64 {
    numbers.into_iter().fold(1, |hash, number| mix(hash.rotate_left(17) ^ mix(number)))
}

impl Layer {
    pub(super) fn of_base(base: Base) -> Layer {
        Layer { base: Some(base), ..Layer::default() }
    }

    pub(super) fn of_mark(nid: Nid, mark: Mark) -> Layer {
        Layer { marks: [(nid, mark)].into(), ..Layer::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.base.is_none() && self.marks.is_empty() && self.overruled.is_empty()
    }

    /// Returns how many nodes the layer names, as a measure of its size.
    pub(super) fn len(&self) -> usize {
        self.put().map_or(0, |put| put.set.len()) + self.marks.len() + self.overruled.len() + self.returns.len()
    }

    /// Returns the memory of the options and of the nodes' extra fields, in bytes.
    pub(super) fn option_bytes(&self) -> usize {
        let seats = self.marks.values().filter_map(|mark| mark.seat.as_ref());
        let of_put = self.put().map_or(0, |put| put.config.options.memory_bytes() + put.set.extra_bytes());
        of_put + seats.map(|seat| seat.node.extra_bytes()).sum::<usize>()
    }

    pub(super) fn put(&self) -> Option<&Put> {
        self.base.as_ref()?.put.as_ref()
    }

    pub(super) fn base_stamp(&self) -> Option<Stamp> {
        self.base.as_ref().map(|base| base.stamp)
    }

    /// Returns the time of the del, if nobody has been seated since.
    pub(super) fn deleted_at(&self) -> Option<UnixMicros> {
        let del = self.base.as_ref().filter(|base| base.put.is_none())?;
        self.marks.values().all(|mark| mark.seat.is_none()).then_some(del.stamp.time)
    }

    /// Returns whether this layer alone has the node in the group.
    pub(super) fn seats(&self, nid: &Nid) -> bool {
        match self.marks.get(nid) {
            Some(mark) => mark.seat.is_some(),
            None => self.base.as_ref().is_some_and(|base| base.contains(nid)),
        }
    }

    /// Returns whether the node is in the group by this layer, or has been.
    pub(super) fn mentions(&self, nid: &Nid) -> bool {
        self.marks.contains_key(nid) || self.seats(nid) || self.last_overruled(nid).is_some()
    }

    pub(super) fn last_overruled(&self, nid: &Nid) -> Option<u64> {
        self.overruled.range((*nid, 0)..=(*nid, u64::MAX)).next_back().map(|((_, life), _)| *life)
    }

    /// Returns the time of the last edit that has left a node out, if the layer has had that node and does not seat it.
    pub(super) fn removal(&self, nid: &Nid) -> Option<UnixMicros> {
        if self.seats(nid) || !self.mentions(nid) {
            return None;
        }
        let overruled = self.overruled.range((*nid, 0)..=(*nid, u64::MAX)).map(|(_, stamp)| *stamp);
        // a mark that a horizon has renewed no longer has the time of its edit
        Some(overruled.fold(self.latest(Some(nid)), Stamp::max).time).filter(|time| *time > self.horizon)
    }

    /// Iterates over the nodes that have a mark or an overruled life.
    pub(super) fn marked(&self) -> impl Iterator<Item = Nid> {
        self.marks.keys().copied().chain(self.overruled.keys().map(|(nid, _)| *nid))
    }

    /// Returns the stamp that an edit of one node has to exceed, or an edit of all for `None`.
    pub(super) fn latest(&self, nid: Option<&Nid>) -> Stamp {
        let mark = match nid {
            Some(nid) => self.marks.get(nid).map(|mark| mark.stamp),
            None => self.marks.values().map(|mark| mark.stamp).max(),
        };
        mark.max(self.base_stamp()).unwrap_or_default().max(Stamp::relayed(self.horizon))
    }

    /// Returns a hash that is equal for equal layers, and 0 for an empty one.
    pub(super) fn hash(&self) -> u64 {
        if self.is_empty() {
            return 0;
        }
        let ranked =
            |(stamp, content): (Stamp, Option<u64>)| fold([stamp.time.get(), stamp.author].into_iter().chain(content));
        let base = self.base.as_ref().map(|base| ranked(base.rank()));
        let marks = self.marks.iter().map(|(nid, mark)| nid.bits() ^ ranked(mark.rank()));
        let overruled = self.overruled.iter().map(|((nid, life), stamp)| nid.bits() ^ ranked((*stamp, Some(*life))));
        let rest = [self.horizon.get(), self.is_public.into(), self.on_all.time.get()]
            .into_iter()
            .chain(self.local_sets.iter().copied());
        let deleted = self.put().map(|_| self.deleted.get()).filter(|deleted| *deleted > 0);
        let followers = self.followers.keys().map(|nid| nid.bits());
        let returns = self.returns.iter().map(|(nid, back)| nid.bits() ^ fold([back.removed.get(), back.listed.get()]));
        fold(rest.chain(base).chain(marks).chain(overruled).chain(deleted).chain(followers).chain(returns))
    }

    /// Takes the maximum of each part. This costs as much as `other` is long, unless the base or the horizon moves.
    pub(super) fn merge(&mut self, other: Layer) {
        self.is_public |= other.is_public;
        // The hash has only the time. Nodes would never find out that they hold different authors.
        self.on_all = Stamp::relayed(self.on_all.time.max(other.on_all.time));
        self.local_sets.extend(other.local_sets);
        while self.local_sets.len() > MAX_LOCAL_SETS {
            self.local_sets.pop_last();
        }
        self.deleted = self.deleted.max(other.deleted);
        self.merge_followers(other.followers);
        if other.horizon > self.horizon {
            self.horizon = other.horizon;
            self.marks.retain(|_, mark| mark.stamp.time >= other.horizon);
            self.overruled.retain(|_, stamp| stamp.time >= other.horizon);
            self.returns.retain(|_, back| back.removed >= other.horizon);
        }
        if let Some(base) = other.base {
            self.merge_base(base);
        }
        for (nid, mark) in other.marks {
            self.merge_mark(nid, mark);
        }
        for (life, stamp) in other.overruled {
            if stamp.time >= self.horizon {
                let held = self.overruled.entry(life).or_default();
                *held = stamp.max(*held);
            }
        }
        for (nid, back) in other.returns {
            if back.removed >= self.horizon && self.returns.get(&nid).is_none_or(|held| held.rank() < back.rank()) {
                self.returns.insert(nid, back);
            }
        }
    }

    fn merge_followers(&mut self, followers: BTreeMap<Nid, UnixMicros>) {
        for (nid, time) in followers {
            let held = self.followers.entry(nid).or_default();
            *held = time.max(*held);
        }
        if self.followers.len() > MAX_FOLLOWERS {
            let mut latest = Vec::from_iter(std::mem::take(&mut self.followers));
            latest.sort_by_key(|(nid, time)| Reverse((*time, *nid)));
            self.followers.extend(latest.into_iter().take(MAX_FOLLOWERS));
        }
    }

    fn merge_base(&mut self, base: Base) {
        if base.put.is_none() {
            self.deleted = self.deleted.max(base.stamp.time);
        }
        let replaced = match &self.base {
            Some(held) if held.rank() >= base.rank() => Some(base),
            _ => {
                let replaced = self.base.replace(base);
                for (nid, mark) in std::mem::take(&mut self.marks) {
                    self.merge_mark(nid, mark);
                }
                replaced
            }
        };
        // its members have to hear that they are out
        if let Some(replaced) = replaced {
            for nid in replaced.nodes() {
                self.merge_mark(nid, Mark::out(replaced.stamp));
            }
        }
    }

    fn merge_mark(&mut self, nid: Nid, mut mark: Mark) {
        if let Some(base) = self.base.as_ref().filter(|base| mark.stamp <= base.stamp) {
            if base.contains(&nid) {
                return;
            }
            mark.seat = None;
        }
        if mark.stamp.time >= self.horizon && self.marks.get(&nid).is_none_or(|held| held.rank() < mark.rank()) {
            self.marks.insert(nid, mark);
        }
    }

    /// Returns the edit that drops the older half of the removals of nodes that do not matter any more, if there are too many.
    ///
    /// A horizon drops every mark before it, so a node that was away cannot bring an old one back. The edit therefore renews the marks
    /// that have to stay.
    pub(super) fn compaction(&self, most: usize, matters: impl Fn(&Nid) -> bool) -> Option<Layer> {
        if self.marks.len().max(self.overruled.len()) <= most {
            return None;
        }
        let stays =
            |nid: &Nid| self.seats(nid) || self.base.as_ref().is_some_and(|base| base.contains(nid)) || matters(nid);
        let life_stays = |nid: &Nid, life: u64| matters(nid) && self.last_overruled(nid) == Some(life);
        let marks = self.marks.iter().filter(|(nid, _)| !stays(nid)).map(|(_, mark)| mark.stamp.time);
        let lives =
            self.overruled.iter().filter(|((nid, life), _)| !life_stays(nid, *life)).map(|(_, stamp)| stamp.time);
        let mut times: Vec<UnixMicros> = marks.chain(lives).collect();
        if times.len() <= most {
            return None;
        }
        let middle = times.len() / 2;
        let horizon = times.select_nth_unstable(middle).1.next();
        let renewed = |stamp: &Stamp| Stamp { time: stamp.time.max(horizon), ..*stamp };
        let marks = self.marks.iter().filter(|(nid, _)| stays(nid));
        let overruled = self.overruled.iter().filter(|((nid, life), _)| life_stays(nid, *life));
        Some(Layer {
            marks: marks.map(|(nid, mark)| (*nid, Mark { stamp: renewed(&mark.stamp), ..mark.clone() })).collect(),
            overruled: overruled.map(|(life, stamp)| (*life, renewed(stamp))).collect(),
            horizon,
            ..Layer::default()
        })
    }
}
