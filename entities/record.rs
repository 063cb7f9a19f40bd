//! [`Record`]: a row as a host works on it.

use serde::{Deserialize, Serialize};

use crate::{
    ledger::{Ledger, OfId, OfSender},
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

/// An entity, with changes that may not be committed yet.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// The token and the due time of the row that this was read from or last written to.
    pub token: Option<i64>,
    pub due: Option<i64>,
    /// `None` until a handler changes the default, and after a deletion.
    pub state: Option<String>,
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
        let calls: Calls<OfSender, OfId, Watermarks> = serde_json::from_str(&row.calls)?;
        Ok(Record {
            token: Some(row.token),
            due: row.due,
            state: row.state.clone(),
            ledger: Ledger::new(calls.horizon, calls.senders, calls.ids, calls.entries),
            outbox: Outbox::read(row.outbox.as_deref())?,
            watermarks: calls.watermarks.unwrap_or_default(),
            alarm: row.alarm,
            wake_again: calls.wake_again,
        })
    }

    /// Whether only tables of version 2 can have this row. A host may read one before it has heard of their upgrade.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.ledger.has_entries() || !self.watermarks.is_unused() || self.outbox.has_delayed()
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
        let row = Row {
            token,
            state: self.state.clone(),
            // Its maps have only texts and numbers as keys, so it can be written. A copy has no spare room, which an idle entity would keep.
            calls: serde_json::to_string(&calls).unwrap_or_default().as_str().to_owned(),
            outbox: self.outbox.write(),
            alarm: self.alarm,
            due: self.due,
            expires: (self.state.is_none() && self.due.is_none()).then(|| self.watermarks.expires(now)),
        };
        (row, entries)
    }
}
