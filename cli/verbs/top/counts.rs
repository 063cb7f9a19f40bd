//! What the nodes have counted up to a moment, and what this says of the time between two moments.

use std::{collections::BTreeMap, rc::Rc};

use chinwag::{Remote, Value, protocol::value::Object};
use serde_json::json;
use tokio::time::Instant;

use crate::{
    output::listing::{is_limit, millis},
    verbs::{
        client::{Client, Failure},
        cluster::{self, Member, MemberAnswers},
    },
};

/// The counts of one method: calls, errors, and calls by the time that they took.
type Counted = (f64, f64, Vec<f64>);

/// What the nodes have counted up to a moment.
pub(super) struct Counts {
    at: Instant,
    pub(super) members: Vec<Member>,
    /// Calls by SID.
    calls: BTreeMap<String, f64>,
    /// The SID of the member that the rest is about, or `None` for the connected node.
    pub(super) of: Option<String>,
    /// The longest times of the classes into which a node counts its calls, in microseconds.
    bounds: Vec<f64>,
    methods: BTreeMap<String, Counted>,
    /// What is held of everything that is bounded, and the most that can be.
    limits: Vec<(String, f64, f64)>,
    /// Those of them that the node calls no limits.
    not_limits: Vec<String>,
}

impl Counts {
    /// Reads the calls of all members, and the methods and limits of this one or of the connected node.
    pub(super) async fn read(client: &Client, of: Option<&str>) -> Result<Counts, Failure> {
        let members = cluster::members(client).await?;
        let remote = Remote::new("status", "get");
        let alive = members.iter().filter(|member| member.status == "alive");
        let targets = alive.map(Member::target).collect();
        let outcome = MemberAnswers::of(cluster::ask_each(client, targets, &remote, &["counts".into()])).await;
        let calls =
            outcome.done.iter().filter_map(|(target, calls)| Some((target.sids.first()?.clone(), calls.as_f64()?)));
        let chosen = of.and_then(|sid| members.iter().find(|member| member.sid == sid));
        let [metered, load] = match chosen {
            None => {
                let ask = |key: &str| client.ask("status", "get", vec![key.into()]);
                [ask("calls").await?, ask("load").await?]
            }
            // a member that does not answer has no methods and limits to show
            Some(member) => {
                let ask = async |key: &str| client.ask_member(&member.node, &remote, vec![key.into()]).await;
                [ask("calls").await.unwrap_or_default(), ask("load").await.unwrap_or_default()]
            }
        };
        let methods = metered.get("methods").and_then(Value::as_array);
        let fills = || load.as_object().into_iter().flat_map(Object::iter);
        Ok(Counts {
            at: Instant::now(),
            calls: calls.collect(),
            of: chosen.map(|member| member.sid.clone()),
            bounds: numbers(metered.get("bounds")),
            methods: methods.into_iter().flat_map(|methods| methods.iter().flatten()).map(method).collect(),
            not_limits: fills().filter(|(_, fill)| !is_limit(fill)).map(|(name, _)| name.to_owned()).collect(),
            limits: fills().map(|(name, fill)| (name.to_owned(), number(fill, "held"), number(fill, "most"))).collect(),
            members,
        })
    }
}

fn method(method: &Value) -> (String, Counted) {
    let text = |key| method.get(key).and_then(Value::as_str).unwrap_or_default();
    let owner = if method.get("group") == Some(&Value::Boolean(true)) { "GROUP." } else { "" };
    let name = format!("{owner}{}.{}", text("service"), text("method"));
    (name, (number(method, "calls"), number(method, "errors"), numbers(method.get("classes"))))
}

fn number(value: &Value, key: &str) -> f64 {
    value.get(key).and_then(Value::as_f64).unwrap_or_default()
}

fn numbers(value: Option<&Value>) -> Vec<f64> {
    let list = value.and_then(Value::as_array).into_iter().flat_map(|list| list.iter().flatten());
    list.filter_map(Value::as_f64).collect()
}

/// The time between two moments, which are the same one at first.
#[derive(Clone)]
pub(super) struct Interval {
    pub(super) before: Rc<Counts>,
    pub(super) now: Rc<Counts>,
}

/// The calls of a method in an interval.
pub(super) struct Method<'a> {
    pub(super) name: &'a str,
    /// Calls in each second.
    pub(super) rate: f64,
    /// Failed calls in each second.
    pub(super) errors: f64,
    bounds: &'a [f64],
    /// The calls by their times.
    classes: Vec<f64>,
}

impl Interval {
    /// How long it was, in seconds.
    fn seconds(&self) -> Option<f64> {
        Some(self.now.at.saturating_duration_since(self.before.at).as_secs_f64()).filter(|seconds| *seconds > 0.0)
    }

    /// The calls that a member has answered in each second.
    pub(super) fn rate(&self, member: &Member) -> Option<f64> {
        let calls = self.now.calls.get(&member.sid)? - self.before.calls.get(&member.sid)?;
        // a member that has started again counts from 0
        Some(calls.max(0.0) / self.seconds()?)
    }

    /// The calls that all members have answered in each second.
    pub(super) fn all(&self) -> f64 {
        // `sum` of no numbers is -0
        self.now.members.iter().filter_map(|member| self.rate(member)).fold(0.0, |sum, rate| sum + rate)
    }

    /// The methods that were called, the busiest first.
    pub(super) fn methods(&self) -> Vec<Method<'_>> {
        let Some(seconds) = self.seconds() else { return Vec::new() };
        if self.before.of != self.now.of {
            return Vec::new();
        }
        let mut called = Vec::new();
        for (name, (calls, errors, classes)) in &self.now.methods {
            let (old_calls, old_errors, old) = self.before.methods.get(name).cloned().unwrap_or_default();
            let classes = classes.iter().enumerate();
            called.push(Method {
                name,
                rate: (calls - old_calls) / seconds,
                errors: (errors - old_errors).max(0.0) / seconds,
                bounds: &self.now.bounds,
                classes: classes
                    .map(|(place, count)| (count - old.get(place).copied().unwrap_or_default()).max(0.0))
                    .collect(),
            });
        }
        called.retain(|method| method.rate > 0.0);
        called.sort_by(|one, other| other.rate.total_cmp(&one.rate));
        called
    }

    /// What the node holds of each of its limits, and the most of it, the fullest first.
    pub(super) fn limits(&self) -> Vec<&(String, f64, f64)> {
        let mut limits: Vec<_> = self
            .now
            .limits
            .iter()
            .filter(|(name, held, _)| *held > 0.0 && !self.now.not_limits.contains(name))
            .collect();
        limits.sort_by(|(_, held, most), (_, other_held, other_most)| {
            (other_held / other_most).total_cmp(&(held / most))
        });
        limits
    }

    /// All figures as one object.
    pub(super) fn figures(&self) -> serde_json::Value {
        let member = |member: &Member| {
            json!({"sid": member.sid, "address": member.node.to_string(), "status": member.status,
                "rate": self.rate(member), "load": member.load, "rtt": member.rtt})
        };
        let method = |method: Method<'_>| {
            let time = |share| method.longest(share).filter(|micros| micros.is_finite()).map(|micros| micros / 1_000.0);
            json!({"method": method.name, "rate": method.rate, "errors": method.errors, "median": time(0.5), "p99": time(0.99)})
        };
        let limit = |(name, held, most): &(String, f64, f64)| json!({"name": name, "held": held, "most": most});
        json!({
            "members": self.now.members.iter().map(member).collect::<Vec<_>>(),
            "methods": self.methods().into_iter().map(method).collect::<Vec<_>>(),
            "limits": self.now.limits.iter().map(limit).collect::<Vec<_>>(),
        })
    }
}

impl Method<'_> {
    /// The time that this share of the calls took at most, in microseconds. It is infinite if it is longer than all bounds.
    pub(super) fn longest(&self, share: f64) -> Option<f64> {
        let all: f64 = self.classes.iter().sum();
        let mut sum = 0.0;
        let class = self.classes.iter().position(|count| {
            sum += count;
            sum >= all * share
        })?;
        Some(self.bounds.get(class).copied().unwrap_or(f64::INFINITY))
    }

    /// Formats the time that `share` of the calls took at most.
    pub(super) fn at_most(&self, share: f64) -> String {
        match self.longest(share) {
            None => "-".to_owned(),
            Some(f64::INFINITY) => "longer".to_owned(),
            Some(micros) => millis(micros / 1_000.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_of_the_calls_took_at_most_the_bound_of_its_class() {
        let bounds = [100.0, 250.0, 1_000_000.0];
        let at_most = |classes: &[f64], share| {
            Method { name: "", rate: 0.0, errors: 0.0, bounds: &bounds, classes: classes.to_vec() }.at_most(share)
        };
        assert_eq!(at_most(&[50.0, 49.0, 1.0, 0.0], 0.5), "0.10 ms");
        assert_eq!(at_most(&[50.0, 49.0, 1.0, 0.0], 0.99), "0.25 ms");
        assert_eq!(at_most(&[0.0, 0.0, 0.0, 3.0], 0.5), "longer");
        assert_eq!(at_most(&[], 0.5), "-");
    }
}
