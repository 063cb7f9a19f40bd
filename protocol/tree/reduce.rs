//! [`Reduce`]: how the answers of members become one value.

use std::{cmp::Reverse, collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    call::{CallError, ErrorKind, Reply},
    value::Value,
    wire::{Limits, encode_plain_within},
};

/// How the answers of members become one value. The order of the answers must not matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reduce {
    /// The sum of numbers.
    Sum,
    /// The least number, or null if there is none.
    Min,
    /// The greatest number, or null if there is none.
    Max,
    /// `[{value, count}, …]` for the answers that differ in JSON, the most frequent first.
    Count,
    /// The service has a [method](Reduce::method_for) that reduces an array of its answers.
    Own,
}

impl FromStr for Reduce {
    type Err = String;

    fn from_str(text: &str) -> Result<Reduce, String> {
        let offered = [Reduce::Sum, Reduce::Min, Reduce::Max, Reduce::Count];
        offered.into_iter().find(|reduce| reduce.to_string() == text).ok_or("expected sum, min, max or count".into())
    }
}

impl fmt::Display for Reduce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

fn tally(value: Value, count: f64) -> Value {
    Value::Object([("value", value), ("count", count.into())].into_iter().collect())
}

fn json(value: &Value) -> Result<String, String> {
    encode_plain_within(value, Limits::default().written).map_err(|why| why.to_string())
}

impl Reduce {
    /// Returns the name of the method that reduces the answers of a method.
    pub fn method_for(method: &str) -> String {
        format!("{method}.reduce")
    }

    /// Returns the answer of one member as a reduced value.
    ///
    /// # Errors
    /// [`ErrorKind::BadAnswer`] if it cannot be reduced in this way.
    pub fn lift(self, answer: Value) -> Result<Value, CallError> {
        let lifted = match self {
            Reduce::Own => Ok(answer),
            Reduce::Count => json(&answer).map(|_| vec![tally(answer, 1.0)].into()),
            _ if answer.as_f64().is_some() => Ok(answer),
            _ => Err(format!("expected a number, got {}", answer.type_name())),
        };
        lifted.map_err(|why| CallError::new(ErrorKind::BadAnswer, format!("the answer has no {self}: {why}")))
    }

    /// Returns the reply of one member as a reduced value.
    ///
    /// # Errors
    /// As [`lift`](Reduce::lift), and the error of the reply.
    pub fn lift_reply(self, reply: Reply) -> Result<Value, CallError> {
        self.lift(reply?.into_complete()?)
    }

    /// Makes one reduced value of several. For [`Own`](Reduce::Own), it is their array.
    pub fn fold(self, values: Vec<Value>) -> Value {
        let numbers = values.iter().filter_map(Value::as_f64);
        match self {
            Reduce::Sum => numbers.fold(0.0, |sum, number| sum + number).into(),
            Reduce::Min => numbers.reduce(f64::min).map_or(Value::Null, Value::from),
            Reduce::Max => numbers.reduce(f64::max).map_or(Value::Null, Value::from),
            Reduce::Own => values.into(),
            Reduce::Count => {
                let mut counts = BTreeMap::new();
                for entry in values.iter().filter_map(Value::as_array).flat_map(|entries| entries.iter().flatten()) {
                    let value = entry.get("value").cloned().unwrap_or_default();
                    let count = entry.get("count").and_then(Value::as_f64).unwrap_or_default();
                    counts.entry(json(&value)).or_insert((value, 0.0)).1 += count;
                }
                let mut counts: Vec<(Value, f64)> = counts.into_values().collect();
                counts.sort_by_key(|(_, count)| Reverse(*count as u64));
                counts.into_iter().map(|(value, count)| tally(value, count)).collect::<Vec<_>>().into()
            }
        }
    }
}
