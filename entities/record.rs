//! [`Record`]: a row as a host works on it.

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};

use crate::{
    ids::OfId,
    ledger::{Ledger, OfSender},
    outbox::Outbox,
    store::{EntryChange, Row},
    watermarks::Watermarks,
};

/// After how many milliseconds a row that has only watermarks is due, so that it forgets them and can be purged. A guess.
const WATERMARK_TIME: i64 = 60_000;

/// The column `calls`. It never begins with `horizon`: by that, tables of version 2 refuse the writes of the release before them.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "an object of remembered calls")]
struct Calls<S, I, W> {
    senders: Vec<S>,
    #[serde(skip_serializing_if = "is_zero")]
    horizon: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ids: Vec<I>,
    /// The first place of the row's entries, if it has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    watermarks: Option<W>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wake_again: Option<i64>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// If the state has a version, the column `calls` is `["state version", VERSION, CALLS]`. A host of a release without versions cannot read
/// that, and so leaves the row alone. It would drop a field.
const VERSION_TAG: &str = "state version";

/// Reads the column `calls`, with the version of the state.
fn read_calls<C: DeserializeOwned>(text: &str) -> serde_json::Result<(u32, C)> {
    if text.trim_start().starts_with('[') {
        serde_json::from_str(text).map(|(_, version, calls): (String, _, _)| (version, calls))
    } else {
        serde_json::from_str(text).map(|calls| (0, calls))
    }
}

/// The JSON of a state, and the version of its shape.
#[derive(Clone, Debug)]
pub(crate) struct State {
    pub json: String,
    pub version: u32,
}

impl State {
    /// Reads the state of a row alone.
    pub(crate) fn of(row: Option<&Row>) -> serde_json::Result<Option<State>> {
        let Some(row @ Row { state: Some(json), .. }) = row else { return Ok(None) };
        Ok(Some(State { json: json.clone(), version: version_of(row)? }))
    }
}

/// Returns the version of a row's state.
pub(crate) fn version_of(row: &Row) -> serde_json::Result<u32> {
    // the calls of a hot key are long
    if row.calls.starts_with('{') { Ok(0) } else { Ok(read_calls::<IgnoredAny>(&row.calls)?.0) }
}

/// An entity, with changes that may not be committed yet.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// The token and the due time of the row that this was read from or last written to.
    pub token: Option<i64>,
    pub due: Option<i64>,
    /// `None` until a handler changes the default, and after a deletion.
    pub state: Option<State>,
    pub ledger: Ledger,
    pub outbox: Outbox,
    pub watermarks: Watermarks,
    pub alarm: Option<i64>,
    /// When the alarm fires again after a failure. Its own time stays, because the ids of its handler's calls follow from that.
    pub wake_again: Option<i64>,
}

impl Record {
    /// Reads a row. The ledger may still [lack its entries](Ledger::has_entries).
    pub(crate) fn read(row: Option<&Row>) -> serde_json::Result<Record> {
        let Some(row) = row else { return Ok(Record::default()) };
        let (version, calls) = read_calls::<Calls<OfSender, OfId, Watermarks>>(&row.calls)?;
        Ok(Record {
            token: Some(row.token),
            due: row.due,
            state: row.state.clone().map(|json| State { json, version }),
            ledger: Ledger::new(calls.horizon, calls.senders, calls.ids, calls.entries),
            outbox: Outbox::read(row.outbox.as_deref())?,
            watermarks: calls.watermarks.unwrap_or_default(),
            alarm: row.alarm,
            wake_again: calls.wake_again,
        })
    }

    /// Whether only tables of version 2 can have this row. A host may read one before it has heard of their upgrade.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.ledger.has_entries() || !self.watermarks.is_unused() || !self.outbox.delayed().is_empty()
    }

    pub(crate) fn alarm_due(&self) -> Option<i64> {
        self.alarm.map(|time| time.max(self.wake_again.unwrap_or(time)))
    }

    pub(crate) fn write(&mut self, token: i64, now: i64, is_upgraded: bool) -> (Row, Vec<EntryChange>) {
        self.ledger.trim(now);
        let entries = if is_upgraded { self.ledger.move_to_entries(now) } else { Vec::new() };
        let (horizon, senders, ids, first) = self.ledger.in_row();
        let watermarks = Some(&self.watermarks).filter(|marks| !marks.is_unused());
        let calls = Calls { senders, horizon, ids, entries: first, watermarks, wake_again: self.wake_again };
        let forgets = (self.state.is_none() && !self.watermarks.is_empty()).then_some(now + WATERMARK_TIME);
        self.due = [self.alarm_due(), self.outbox.due(), forgets].into_iter().flatten().min();
        let calls = match self.state {
            Some(State { version: version @ 1.., .. }) => serde_json::to_string(&(VERSION_TAG, version, calls)),
            _ => serde_json::to_string(&calls),
        };
        let row = Row {
            token,
            state: self.state.as_ref().map(|state| state.json.clone()),
            // Its maps have only texts and numbers as keys, so it can be written. A copy has no spare room, which an idle entity would keep.
            calls: calls.unwrap_or_default().as_str().to_owned(),
            outbox: self.outbox.write(),
            alarm: self.alarm,
            due: self.due,
            expires: (self.state.is_none() && self.due.is_none()).then(|| self.watermarks.expires(now)),
        };
        (row, entries)
    }
}
