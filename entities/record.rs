//! [`Record`]: a row as a host works on it.

use serde::{Deserialize, Serialize};

use crate::{
    ledger::{ID_TIME, Ledger},
    store::Row,
};

/// The most one-way messages that wait in a row, and their most bytes.
const MOST_LETTERS: usize = 1_024;
const MOST_LETTER_BYTES: usize = 4 << 20;

/// After how many milliseconds a row with one-way messages is due, so that any host sends what this one may not have. A guess.
const LETTER_TIME: i64 = 2_000;

/// A one-way message to another entity.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Letter {
    pub id: String,
    pub kind: String,
    pub key: String,
    pub method: String,
    pub body: String,
}

/// An entity, with changes that may not be committed yet.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// The token of the row that this was read from or last written to.
    pub token: Option<i64>,
    /// `None` until a handler changes the default, and after a deletion.
    pub state: Option<String>,
    pub ledger: Ledger,
    pub outbox: Vec<Letter>,
    pub alarm: Option<i64>,
}

impl Record {
    pub(crate) fn read(row: Option<&Row>) -> serde_json::Result<Record> {
        let Some(row) = row else { return Ok(Record::default()) };
        Ok(Record {
            token: Some(row.token),
            state: row.state.clone(),
            ledger: serde_json::from_str(&row.calls)?,
            outbox: row.outbox.as_deref().map(serde_json::from_str).transpose()?.unwrap_or_default(),
            alarm: row.alarm,
        })
    }

    pub(crate) fn write(&mut self, token: i64, now: i64) -> Row {
        self.ledger.trim(now);
        // these types have only keys that are text, so they can be written
        let outbox = (!self.outbox.is_empty()).then(|| serde_json::to_string(&self.outbox).unwrap_or_default());
        let due = self.alarm.into_iter().chain(outbox.as_ref().map(|_| now + LETTER_TIME)).min();
        Row {
            token,
            state: self.state.clone(),
            // a copy has no spare room, which an idle entity would keep
            calls: serde_json::to_string(&self.ledger).unwrap_or_default().as_str().to_owned(),
            outbox,
            alarm: self.alarm,
            due,
            expires: (self.state.is_none() && due.is_none()).then_some(now + ID_TIME),
        }
    }

    pub(crate) fn has_room_for(&self, letters: &[Letter]) -> bool {
        let all = || self.outbox.iter().chain(letters);
        letters.is_empty()
            || all().count() <= MOST_LETTERS
                && all().map(|letter| letter.body.len()).sum::<usize>() <= MOST_LETTER_BYTES
    }
}
