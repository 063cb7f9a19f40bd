//! [`Stated`]: what a node states of itself in each message.

use serde::{Deserialize, Serialize};

use super::fields::{self, Hex, Whole};
use super::parts::{object, part};
use crate::clock::ClockReading;
use crate::swim::{ClusterId, FORMER_IDS, Incarnation, Statement};
use crate::value::{Text, Value};

/// What a node states of itself, and the name of its cluster. A malformed statement counts as that of a passive node,
/// which states nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StatedForm", into = "StatedForm")]
pub struct Stated {
    /// The statement.
    pub statement: Statement,
    /// The name of the node's cluster, which is empty by default.
    pub name: Text,
    /// The hash of the facts that the node holds, or `None` if the node does not compare facts.
    pub facts: Option<u64>,
    /// How many calls the node has under way, or `None` if it does not say.
    pub calls: Option<u32>,
    /// What the node's hybrid clock shows, or `None` if it does not say.
    pub time: Option<ClockReading>,
}

/// The form of a statement on the wire.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StatedForm {
    #[serde(deserialize_with = "fields::lenient")]
    life: Option<Whole>,
    #[serde(deserialize_with = "fields::lenient")]
    turn: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    cluster: Option<Hex>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "former_ids")]
    formerly: Vec<Hex>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    view: Option<Hex>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    facts: Option<Hex>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    calls: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    clock: Option<Whole>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    time: Option<String>,
}

/// Ignores malformed ids and those past [`FORMER_IDS`].
fn former_ids<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Hex>, D::Error> {
    #[derive(Deserialize)]
    struct LenientId(#[serde(deserialize_with = "fields::lenient")] Option<Hex>);

    let ids = Vec::<LenientId>::deserialize(deserializer).unwrap_or_default();
    Ok(ids.into_iter().take(FORMER_IDS).filter_map(|id| id.0).collect())
}

impl From<Stated> for StatedForm {
    fn from(Stated { statement, name, facts, calls, time }: Stated) -> StatedForm {
        let Statement { incarnation, cluster, formerly, view, clock } = statement;
        StatedForm {
            life: Some(Whole(incarnation.life)),
            turn: Some(incarnation.turn),
            name: (!name.is_empty()).then(|| name.into()),
            cluster: cluster.map(|id| Hex(id.number())),
            formerly: formerly.iter().flatten().map(|id| Hex(id.number())).collect(),
            view: (view != 0).then_some(Hex(view)),
            facts: facts.map(Hex),
            calls,
            clock: clock.map(Whole),
            time: time.map(|time| time.to_string()),
        }
    }
}

impl From<StatedForm> for Stated {
    fn from(form: StatedForm) -> Stated {
        let name = form.name.unwrap_or_default().into();
        let time = form.time.and_then(|time| time.parse().ok());
        let (Some(life), Some(turn)) = (form.life, form.turn) else {
            return Stated { name, time, ..Stated::default() };
        };
        let id = |id: Hex| ClusterId::new(id.0);
        let mut statement = Statement {
            cluster: form.cluster.and_then(id),
            view: form.view.map_or(0, |view| view.0),
            clock: form.clock.map(|clock| clock.0),
            ..Statement::of(Incarnation { life: life.0, turn })
        };
        for (place, former) in statement.formerly.iter_mut().zip(form.formerly.into_iter().filter_map(id)) {
            *place = Some(former);
        }
        Stated { statement, name, facts: form.facts.map(|facts| facts.0), calls: form.calls, time }
    }
}

impl Stated {
    /// Returns what a request of gossip carries. A passive node states only its time, not even a cluster.
    #[must_use]
    pub fn for_gossip(self) -> Stated {
        if self.statement.is_passive() { Stated { time: self.time, ..Stated::default() } } else { self }
    }
}

/// Converts an answer to a value, after the statement of the node that answers.
pub(super) fn stating<T: Serialize>(stated: &Stated, answer: &T) -> Value {
    let mut object = object(stated);
    object.extend(self::object(answer));
    Value::Object(object)
}

/// Reads the statement in a message.
pub(super) fn stated(message: &Value) -> Stated {
    part(message).unwrap_or_default()
}
