//! The members that have failed or left, in the file.
//!
//! | key | value |
//! |---|---|
//! | `gone/NID` | `failed` or `left`, the life, the turn, the date in milliseconds since 1970, the uptime at that date, and the address |
//! | `uptime` | for how many seconds the processes of the node have run |
//!
//! The uptime gives each record an age that no wrong clock can raise. A file without it has its failed members among the living ones.

use std::{collections::BTreeMap, time::Duration};

use super::entry::{Change, Entries};
use crate::{
    group::Group,
    identity::{Gid, Nid, NodeAddr},
    member_list::AddressBook,
    swim::{Departure, Incarnation, Swim},
    time::UnixMicros,
};

const UPTIME: &str = "uptime";

/// The seconds by which the stored uptime may lag before it causes a write of its own. A guess.
const MAX_UPTIME_LAG: i32 = 60;

/// The age in seconds of a farewell that has no date: no news from before it is under way.
const UNDATED_AGE: i32 = 600;

/// For how many seconds of uptime a farewell counts as part of a stop of the whole cluster. A guess.
const LATELY: i32 = 600;

/// A member that had failed or left when the file was written.
#[derive(Clone, Debug)]
pub struct GoneMember {
    /// Its address.
    pub node: NodeAddr,
    /// Its record, with a time before the start of this process.
    pub departure: Departure,
    /// When it went, in milliseconds since 1970.
    pub date: Option<u64>,
}

/// What a file has of the members that are not known to be alive.
#[derive(Clone, Debug, Default)]
pub struct StoredDepartures {
    /// The members that have failed or left.
    pub gone: BTreeMap<Nid, GoneMember>,
    /// The members that an earlier release has stored without a status, with their lives.
    pub unjudged: BTreeMap<Nid, (NodeAddr, u64)>,
    uptime: Option<i32>,
}

impl StoredDepartures {
    /// Reads the entries of a file.
    pub fn read(entries: &Entries) -> StoredDepartures {
        let uptime = entries.get(UPTIME).and_then(|uptime| uptime.parse().ok());
        let texts = entries.iter().filter(|(key, _)| key.starts_with("gone/"));
        let gone = texts.filter_map(|(_, text)| read_member(text, uptime?));
        StoredDepartures { gone: gone.map(|gone| (gone.node.key(), gone)).collect(), unjudged: BTreeMap::new(), uptime }
    }

    /// Adds what an earlier release has written: the stored view of `all`, the lives of its members, and the members that had left.
    pub fn complete(&mut self, all: &Group, lives: &BTreeMap<Nid, u64>, left: &BTreeMap<Gid, Group>) {
        self.gone.retain(|nid, gone| lives.get(nid).is_none_or(|life| *life == gone.departure.incarnation.life));
        for (_, member) in left.values().flat_map(Group::iter).filter(|(_, member)| !all.contains(&member.nid)) {
            let departure = Departure { incarnation: Incarnation::default(), has_left: true, since: -UNDATED_AGE };
            self.gone.entry(member.nid).or_insert(GoneMember { node: member.node.clone(), departure, date: None });
        }
        if self.uptime.is_none() {
            let listed = lives.iter().filter_map(|(nid, life)| Some((*nid, (all.by_nid(nid)?.node.clone(), *life))));
            self.unjudged = listed.collect();
        }
    }

    /// Iterates over the addresses of all these members.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeAddr> {
        self.gone.values().map(|gone| &gone.node).chain(self.unjudged.values().map(|(node, _)| node))
    }

    /// Returns the member that has failed last.
    pub fn last_failed(&self) -> Option<&NodeAddr> {
        let failed = self.gone.values().filter(|gone| !gone.departure.has_left);
        failed.max_by_key(|gone| gone.departure.since).map(|gone| &gone.node)
    }

    /// Iterates over the members that have left shortly before this node ended, as in a stop of the whole cluster.
    pub fn left_lately(&self) -> impl Iterator<Item = &NodeAddr> {
        let lately = self.gone.values().filter(|gone| gone.departure.has_left && gone.departure.since > -LATELY);
        lately.map(|gone| &gone.node)
    }

    /// Gives these members to a membership that has not started.
    pub fn restore(&self, swim: &mut Swim<Nid>, addresses: &mut AddressBook) {
        let departed = self.gone.iter().map(|(nid, gone)| (*nid, gone.departure));
        swim.restore(departed, self.unjudged.iter().map(|(nid, (_, life))| (*nid, *life)));
        for node in self.nodes() {
            addresses.keep(node.clone());
        }
    }
}

fn read_member(text: &str, uptime: i32) -> Option<GoneMember> {
    let [status, life, turn, date, then, node] = Vec::from_iter(text.splitn(6, ' '))[..] else { return None };
    let incarnation = Incarnation { life: life.parse().ok()?, turn: turn.parse().ok()? };
    let since = then.parse::<i32>().ok()?.saturating_sub(uptime).min(-1);
    let departure = Departure { incarnation, has_left: status == "left", since };
    Some(GoneMember { node: node.parse().ok()?, departure, date: Some(date.parse().ok()?) })
}

/// Compares the departures of a running node with those in its file.
#[derive(Debug, Default)]
pub(super) struct DepartureLog {
    stored: BTreeMap<Nid, Departure>,
    /// The uptime at the start of this process, and the one in the file.
    former_uptime: i32,
    uptime: Option<i32>,
    /// How many records had expired at that uptime.
    expired: u64,
}

impl DepartureLog {
    pub(super) fn of(file: &StoredDepartures) -> DepartureLog {
        DepartureLog {
            stored: file.gone.iter().map(|(nid, gone)| (*nid, gone.departure)).collect(),
            former_uptime: file.uptime.unwrap_or(0),
            uptime: file.uptime,
            expired: 0,
        }
    }

    /// Returns what the file lacks.
    pub(super) fn changes(
        &mut self,
        swim: &Swim<Nid>,
        addresses: &AddressBook,
        now: Duration,
        clock: UnixMicros,
    ) -> Vec<Change> {
        let mut changes = Vec::new();
        if !swim.departed().eq(self.stored.iter().map(|(nid, departure)| (*nid, *departure))) {
            let mut before = std::mem::replace(&mut self.stored, swim.departed().collect());
            let started_millis = clock.as_millis().saturating_sub(now.as_millis() as u64);
            for (nid, departure) in &self.stored {
                if before.remove(nid) != Some(*departure)
                    && let Some(node) = addresses.address(nid)
                {
                    changes.push(Change::Set(key(nid), self.text(node, departure, started_millis)));
                }
            }
            changes.extend(before.keys().map(|nid| Change::Remove(key(nid))));
        }
        let uptime = self.former_uptime.saturating_add(now.as_secs().try_into().unwrap_or(i32::MAX));
        let has_records = swim.size() > swim.present();
        let lags = self.uptime.is_none_or(|stored| has_records && uptime.saturating_sub(stored) >= MAX_UPTIME_LAG);
        if lags || !changes.is_empty() || self.expired != swim.expired() {
            self.uptime = Some(uptime);
            self.expired = swim.expired();
            changes.push(Change::Set(UPTIME.to_owned(), uptime.to_string()));
        }
        changes
    }

    /// Returns only the failures that the file lacks.
    pub(super) fn failures(
        &mut self,
        swim: &Swim<Nid>,
        addresses: &AddressBook,
        now: Duration,
        clock: UnixMicros,
    ) -> Vec<Change> {
        let started_millis = clock.as_millis().saturating_sub(now.as_millis() as u64);
        let mut changes = Vec::new();
        for (nid, departure) in swim.departed().filter(|(_, departure)| !departure.has_left) {
            if self.stored.insert(nid, departure) != Some(departure)
                && let Some(node) = addresses.address(&nid)
            {
                changes.push(Change::Set(key(&nid), self.text(node, &departure, started_millis)));
            }
        }
        changes
    }

    /// Returns the entry of a member. This process has started `started_millis` after 1970.
    fn text(&self, node: &NodeAddr, departure: &Departure, started_millis: u64) -> String {
        let status = if departure.has_left { "left" } else { "failed" };
        let Incarnation { life, turn } = departure.incarnation;
        let date = started_millis.saturating_add_signed(i64::from(departure.since) * 1_000);
        let uptime = self.former_uptime.saturating_add(departure.since);
        format!("{status} {life} {turn} {date} {uptime} {node}")
    }
}

fn key(nid: &Nid) -> String {
    format!("gone/{nid}")
}
