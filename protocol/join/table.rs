//! What a node knows of each of its seeds.

use std::{cmp::Reverse, collections::BTreeMap, fmt, time::Duration};

use serde::{Deserialize, Serialize};

use super::{Finding, MAX_CANDIDATES, STRANGER};
use crate::{
    call::{CallError, ErrorCode, ErrorKind},
    identity::NodeAddr,
};

/// How many nodes of a list are tried in turn, or watched, at a time. Whether a cluster runs is judged by the whole list.
pub const SAMPLE: usize = 2 * MAX_CANDIDATES;

/// For how long a row holds. A guess: a seed that still matters has been asked again several times by then.
const ROW_LIFETIME: Duration = Duration::from_mins(1);

/// The most rows that are shown, the gravest first.
const MAX_SHOWN: usize = 64;

/// What a seed has last answered, from the harmless to the grave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum SeedState {
    /// It is this node.
    Myself,
    /// It is a member that knows what came before it.
    Settled,
    /// Nobody is there: the connection is refused, the name has no address, or the node has left.
    Refused,
    /// It is a new node, too.
    New,
    /// It has not answered yet.
    Untried,
    /// There was no useful answer.
    Silent,
    /// Its name, its file or its function gives an error, so nobody knows which nodes it stands for.
    Unresolved,
    /// It has another secret or version of the protocol, or is in a cluster with another name.
    Foreign,
    /// It is a member, and refuses this node's clock.
    WrongClock,
}

impl SeedState {
    /// Returns whether an operator has to do something about such a seed.
    pub const fn is_wrong(self) -> bool {
        matches!(self, SeedState::Unresolved | SeedState::Foreign | SeedState::WrongClock)
    }

    pub(super) fn of_error(why: &CallError) -> SeedState {
        match &why.kind {
            _ if why.is_refusal() => SeedState::Refused,
            _ if why.has_code(ErrorCode::ClockAhead) => SeedState::WrongClock,
            ErrorKind::Unauthorized => SeedState::Foreign,
            ErrorKind::Other(name) if name == STRANGER => SeedState::Foreign,
            _ => SeedState::Silent,
        }
    }

    pub(super) const fn finding(self) -> Finding {
        match self {
            SeedState::Myself | SeedState::Settled => Finding::Own,
            SeedState::Refused => Finding::Nobody,
            SeedState::New => Finding::New,
            SeedState::Untried | SeedState::Silent | SeedState::Unresolved | SeedState::Foreign => Finding::Silent,
            SeedState::WrongClock => Finding::Refused,
        }
    }
}

/// A seed and its state, for operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SeedRow {
    /// What it has last answered.
    pub state: SeedState,
    /// Its name and the details, in words that can follow "waits for".
    pub text: String,
}

/// A way to a cluster.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Lead {
    /// A seed that has yet to be looked up: a host, a file or a function.
    Name(String),
    /// One address of the seed with this name.
    Address(NodeAddr, String),
    /// A member that is no seed.
    Member(NodeAddr),
}

impl Lead {
    /// One address has one row, however the node has come to it.
    fn key(&self) -> RowKey {
        match self {
            Lead::Name(name) => RowKey { is_address: false, text: name.clone() },
            Lead::Address(node, _) | Lead::Member(node) => RowKey { is_address: true, text: node.to_string() },
        }
    }
}

impl fmt::Display for Lead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if matches!(self, Lead::Member(_)) { "member" } else { "seed" };
        write!(f, "the {kind} {}", self.key().text)
    }
}

/// Identifies a row. Names sort before addresses.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RowKey {
    is_address: bool,
    text: String,
}

#[derive(Debug)]
pub(super) struct SeedTableRow {
    lead: Lead,
    pub state: SeedState,
    /// The words that follow those for the lead.
    details: String,
    /// When it was last asked or has answered.
    at: Duration,
    /// The round in which it was last asked.
    pub round: u32,
    /// How often it has led to this node.
    pub reflections: u32,
    /// Whether nothing at all has come back to the last question.
    pub is_mute: bool,
}

impl SeedTableRow {
    /// Takes an answer. Returns whether the state is another one than before.
    pub(super) fn set(&mut self, state: SeedState, details: impl Into<String>) -> bool {
        self.details = details.into();
        self.is_mute = false;
        std::mem::replace(&mut self.state, state) != state
    }

    pub(super) fn shown(&self) -> SeedRow {
        SeedRow { state: self.state, text: format!("{}{}", self.lead, self.details) }
    }

    pub(super) fn silent_address(&self) -> Option<NodeAddr> {
        let Lead::Address(node, _) = &self.lead else { return None };
        (self.state == SeedState::Silent).then(|| node.clone())
    }

    /// Returns the seed that this is an address of, and whether that is one of IPv6.
    fn family(&self) -> Option<(&str, bool)> {
        let Lead::Address(node, name) = &self.lead else { return None };
        Some((name, node.ip().contains(':')))
    }
}

#[derive(Debug, Default)]
pub(super) struct SeedTable(BTreeMap<RowKey, SeedTableRow>);

impl SeedTable {
    /// Returns the row of a lead that is asked, or answers, at `now`.
    pub(super) fn row(&mut self, now: Duration, lead: &Lead) -> &mut SeedTableRow {
        let state = SeedState::Untried;
        let details = ", which has not answered yet".to_owned();
        let row = self.0.entry(lead.key());
        let row = row.or_insert_with(|| SeedTableRow {
            lead: lead.clone(),
            state,
            details,
            at: now,
            round: 0,
            reflections: 0,
            is_mute: false,
        });
        row.at = now;
        row
    }

    pub(super) fn remove(&mut self, lead: &Lead) {
        self.0.remove(&lead.key());
        crate::release_if_empty(&mut self.0);
    }

    /// Keeps the rows of seeds with some states, unless they are outdated.
    pub(super) fn retain(&mut self, now: Duration, keeps: impl Fn(&Lead, SeedState) -> bool) {
        self.0.retain(|_, row| now < row.at + ROW_LIFETIME && keeps(&row.lead, row.state));
        crate::release_if_empty(&mut self.0);
    }

    pub(super) fn shown(&self, now: Duration, matters: impl Fn(&Lead) -> bool) -> Vec<SeedRow> {
        let mut rows = Vec::from_iter(self.0.values().filter(|row| now < row.at + ROW_LIFETIME && matters(&row.lead)));
        rows.sort_by_key(|row| Reverse(row.state));
        rows.into_iter().take(MAX_SHOWN).map(SeedTableRow::shown).collect()
    }

    /// Returns the gravest row of a round, ignoring the addresses of an IP family that the network drops.
    ///
    /// For example, the IPv6 addresses of a name are ignored if nothing came back over IPv6, a node answered over IPv4, and the name
    /// has at least as many IPv4 addresses. Both families then lead to the same hosts.
    pub(super) fn gravest(&self, round: u32) -> Option<&SeedTableRow> {
        let rows = || self.0.values().filter(|row| row.round == round);
        let mut addresses = BTreeMap::<_, usize>::new();
        let mut is_heard = [false; 2];
        let mut has_node = [false; 2];
        for ((name, is_v6), row) in rows().filter_map(|row| Some((row.family()?, row))) {
            *addresses.entry((name, is_v6)).or_default() += 1;
            is_heard[usize::from(is_v6)] |= !row.is_mute;
            has_node[usize::from(is_v6)] |= matches!(row.state, SeedState::Myself | SeedState::New);
        }
        let is_dropped = |(name, is_v6): (&str, bool)| {
            let has_twins = addresses.get(&(name, !is_v6)) >= addresses.get(&(name, is_v6));
            has_twins && !is_heard[usize::from(is_v6)] && has_node[usize::from(!is_v6)]
        };
        rows().filter(|row| !row.family().is_some_and(is_dropped)).min_by_key(|row| Reverse(row.state))
    }

    /// Returns the names of the seeds at which a node may run, and for each whether it is silent.
    pub(super) fn promising(&self) -> BTreeMap<&str, bool> {
        let may_run =
            |row: &&SeedTableRow| matches!(row.state, SeedState::Settled | SeedState::New | SeedState::Silent);
        let rows = self.0.values().filter(may_run);
        rows.filter_map(|row| Some((row.family()?.0, row.state == SeedState::Silent))).collect()
    }
}
