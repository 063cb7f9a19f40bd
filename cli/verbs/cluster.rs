//! The members of a cluster, as a node lists them, and calls on each of them.

use std::{
    collections::BTreeMap,
    time::{SystemTime, UNIX_EPOCH},
};

use chinwag::{
    Answer, Call, CallError, ErrorKind, Gid, NodeAddr, Remote, Value,
    protocol::{group::Group, identity::Nid, value::Object},
};
use chinwag_protocol::routing::is_match;
use futures_util::{Stream, StreamExt as _, stream};

use crate::{
    output::listing::{Tone, print_json},
    system::ending::print_error,
    verbs::client::{Client, Failure, named, print},
};

/// How many members are called at a time. A guess: the node that passes the calls on admits a thousand.
pub(crate) const CALLS: usize = 64;

/// A node that another node knows as a member.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Member {
    pub(crate) sid: String,
    pub(crate) node: NodeAddr,
    /// `alive`, `suspect`, `failed`, …
    pub(crate) status: String,
    /// When the member got a status other than `alive`, in milliseconds since 1970.
    pub(crate) since: Option<f64>,
    /// When it was started, in milliseconds since 1970, or 0 if that is not known.
    pub(crate) life: f64,
    /// How long the last probe took, in milliseconds.
    pub(crate) rtt: Option<f64>,
    /// How many calls it had under way.
    pub(crate) load: Option<f64>,
    pub(crate) zone: Option<String>,
    pub(crate) tags: Object,
}

impl Member {
    fn read(sid: &str, entry: &Value) -> Result<Member, Failure> {
        let number = |key| entry.get(key).and_then(Value::as_f64);
        let node = NodeAddr::from_value(entry).map_err(|why| Failure::Refused(format!("{sid}: {why}")))?;
        Ok(Member {
            sid: sid.to_owned(),
            node: node.bare(),
            status: entry.get("status").and_then(Value::as_str).unwrap_or("?").to_owned(),
            since: number("since"),
            life: number("life").unwrap_or_default(),
            rtt: number("rtt"),
            load: number("load"),
            zone: entry.get("zone").and_then(Value::as_str).map(str::to_owned),
            tags: entry.get("tags").and_then(Value::as_object).cloned().unwrap_or_default(),
        })
    }

    /// Whether the member can be called.
    pub(crate) fn is_present(&self) -> bool {
        ["alive", "suspect", "pending", "unreachable"].contains(&self.status.as_str())
    }

    /// Whether the member has all of these tags, with their values.
    pub(crate) fn has(&self, tags: &[(String, Value)]) -> bool {
        tags.iter().all(|(name, value)| self.tags.get(name).is_some_and(|held| is_match(held, value)))
    }

    /// What a list says about the member by its colour.
    pub(crate) fn tone(&self) -> Tone {
        match self.status.as_str() {
            "alive" => Tone::Plain,
            "failed" => Tone::Error,
            "left" | "expelled" => Tone::Faint,
            _ => Tone::Warning,
        }
    }

    pub(crate) fn target(&self) -> Target {
        Target { sids: vec![self.sid.clone()], node: self.node.clone() }
    }
}

/// The time now, in milliseconds since 1970.
pub(crate) fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64() * 1_000.0
}

/// Returns the members that a node knows, in the order of their SIDs.
pub(crate) async fn members(client: &Client) -> Result<Vec<Member>, Failure> {
    members_if_listed(client).await?.ok_or_else(|| {
        Failure::Refused(format!(
            "this command needs the list of members, and {} keeps none: it runs with `--membership off`, or is no chinwag node; \
             `chinwag groups get all` shows its view",
            client.node
        ))
    })
}

/// Like [`members`], but returns `None` if the node keeps no list.
pub(crate) async fn members_if_listed(client: &Client) -> Result<Option<Vec<Member>>, Failure> {
    let list = match client.call_patiently(Call::new(Gid::local(), "membership", "list", Vec::new())).await {
        Ok(list) => list.into_value(),
        Err(why) if why.kind == ErrorKind::UnknownService => return Ok(None),
        Err(why) => return Err(client.failure(&why).await),
    };
    let entries = list.as_object().into_iter().flat_map(Object::iter);
    let mut members = entries.map(|(sid, entry)| Member::read(sid, entry)).collect::<Result<Vec<_>, _>>()?;
    members.sort_by(|one, other| one.sid.cmp(&other.sid));
    Ok(Some(members))
}

/// Finds the address of a member that somebody has named by its SID or by its address.
pub(crate) fn find(members: &[Member], name: &str) -> Result<NodeAddr, Failure> {
    if let Some(member) = members.iter().find(|member| member.sid == name) {
        return Ok(member.node.clone());
    }
    NodeAddr::parse_lenient(name)
        .map_err(|why| Failure::Misuse(format!("{name:?} is neither the SID of a member nor HOST:PORT ({why})")))
}

/// A node, and the SIDs under which a group has it.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) sids: Vec<String>,
    pub(crate) node: NodeAddr,
}

/// Waits until a node that is joining knows the members of a group, which this program is about to call one by one.
pub(crate) async fn until_joined(client: &Client, gid: &Gid) -> Result<(), Failure> {
    let lifecycle = Call::new(Gid::local(), "status", "get", vec!["lifecycle".into()]);
    match client.try_call(lifecycle, client.timeout).await.map(Answer::into_value) {
        Ok(lifecycle) if lifecycle.get("phase").and_then(Value::as_str) == Some("starting") => {
            // every call on the group waits, and this one reaches no other node
            client.call(Call::new(gid.clone(), "gossip", "list", Vec::new())).await.map(drop)
        }
        Err(why) if !why.is_answer() => Err(client.failure(&why).await),
        // a reference node has no phases
        _ => Ok(()),
    }
}

/// Returns the members of a group as a node sees it. A member that is in the group under several SIDs is one target.
pub(crate) async fn targets(client: &Client, gid: &Gid) -> Result<Vec<Target>, Failure> {
    targets_in(&client.ask("groups", "get", vec![gid.as_str().into()]).await?)
}

/// Returns the members of a group as the connected node sees them, or else as any node of its cluster does.
pub(crate) async fn targets_anywhere(client: &Client, gid: &Gid) -> Option<Vec<Target>> {
    if let Ok(targets) = targets(client, gid).await {
        return Some(targets);
    }
    let others = members(client).await.ok()?.iter().filter(|member| member.is_present()).map(Member::target).collect();
    let (remote, arguments) = (Remote::new("groups", "get"), [gid.as_str().into()]);
    let views = ask_each(client, others, &remote, &arguments).filter_map(async |(_, set)| targets_in(&set.ok()?).ok());
    std::pin::pin!(views).next().await
}

fn targets_in(set: &Value) -> Result<Vec<Target>, Failure> {
    let group = Group::from_value(set).map_err(|why| Failure::Refused(named(&why)))?;
    let mut targets: BTreeMap<Nid, Target> = BTreeMap::new();
    for (sid, member) in group.iter() {
        let target = targets.entry(member.nid);
        let target = target.or_insert_with(|| Target { sids: Vec::new(), node: member.node.clone() });
        target.sids.push(sid.to_string());
    }
    Ok(targets.into_values().collect())
}

/// Like [`targets`], for a command of which nothing comes if it reaches nobody.
pub(crate) async fn some_targets(client: &Client, gid: &Gid) -> Result<Vec<Target>, Failure> {
    let targets = targets(client, gid).await?;
    if targets.is_empty() { Err(no_members(gid)) } else { Ok(targets) }
}

/// Returns whether the connected node knows a group, and sees no member in it once it has joined.
pub(crate) async fn is_empty(client: &Client, gid: &Gid) -> Result<bool, Failure> {
    let has_none = async || {
        let set =
            client.try_call(Call::new(Gid::local(), "groups", "get", vec![gid.as_str().into()]), client.timeout).await;
        set.is_ok_and(|set| set.into_value().as_object().is_some_and(Object::is_empty))
    };
    if gid.is_local() || gid.is_all() || !has_none().await {
        return Ok(false);
    }
    until_joined(client, gid).await?;
    Ok(has_none().await)
}

pub(crate) fn no_members(gid: &Gid) -> Failure {
    Failure::Refused(format!("the group {gid} has no members, so this reaches nobody"))
}

/// Returns the members of a group that have all of these tags, or an error if there is none.
pub(crate) async fn targets_with(
    client: &Client,
    gid: &Gid,
    members: &[Member],
    tags: &[(String, Value)],
) -> Result<Vec<Target>, Failure> {
    let mut targets = some_targets(client, gid).await?;
    targets.retain(|target| {
        tags.is_empty() || members.iter().any(|member| member.node.is_same_node(&target.node) && member.has(tags))
    });
    if targets.is_empty() { Err(Failure::Refused(format!("no member of {gid} has these tags"))) } else { Ok(targets) }
}

/// Lets a node call a method of each of these members. The answers come as they arrive.
pub(crate) fn ask_each<'a>(
    client: &'a Client,
    targets: Vec<Target>,
    remote: &'a Remote,
    arguments: &'a [Value],
) -> impl Stream<Item = (Target, Result<Value, CallError>)> + 'a {
    let asking = stream::iter(targets).map(move |target| async move {
        let answer = client.ask_member(&target.node, remote, arguments.to_vec()).await;
        (target, answer)
    });
    asking.buffer_unordered(CALLS)
}

/// Calls `remote` on each target. If the node cannot reach a member, it tries up to `most` of these relays, one after another.
pub(crate) fn ask_each_through<'a>(
    client: &'a Client,
    targets: Vec<Target>,
    remote: &'a Remote,
    arguments: &'a [Value],
    relays: &'a [NodeAddr],
    most: usize,
) -> impl Stream<Item = (Target, Result<Value, CallError>)> + 'a {
    let asking = stream::iter(targets).map(move |target| async move {
        let mut answer = client.ask_member(&target.node, remote, arguments.to_vec()).await;
        for relay in relays.iter().filter(|relay| !relay.is_same_node(&target.node)).take(most) {
            if !answer.as_ref().is_err_and(|why| !why.is_answer()) {
                break;
            }
            let send = Remote::new("comm", "send");
            let remote = remote.clone().on(target.node.clone());
            let relayed = client.ask_member(relay, &send, vec![arguments.to_vec().into(), remote.to_value()]).await;
            // the first error says why the node itself does not reach the member
            if relayed.is_ok() {
                answer = relayed;
            }
        }
        (target, answer)
    });
    asking.buffer_unordered(CALLS)
}

/// What members have answered to the same call.
#[derive(Debug, Default)]
pub(crate) struct MemberAnswers {
    pub(crate) done: Vec<(Target, Value)>,
    pub(crate) failed: Vec<(Target, CallError)>,
}

impl MemberAnswers {
    /// Waits for all answers.
    pub(crate) async fn of(answers: impl Stream<Item = (Target, Result<Value, CallError>)>) -> MemberAnswers {
        let mut outcome = MemberAnswers::default();
        let mut answers = std::pin::pin!(answers);
        while let Some((target, answer)) = answers.next().await {
            match answer {
                Ok(value) => outcome.done.push((target, value)),
                Err(why) => outcome.failed.push((target, why)),
            }
        }
        outcome
    }

    /// Prints how many members have done it, as in `3 of 3 members have left`, and why the others have not.
    pub(crate) fn report(&self, what: &str, json: bool) -> Result<(), Failure> {
        let failed = self.failed.iter().map(|(target, why)| (target.sids.join(", "), why.clone())).collect();
        report(self.done.len() + self.failed.len(), failed, what, json)
    }
}

/// Prints how many members have done something, and the errors of the others under their SIDs.
pub(crate) fn report(members: usize, failed: Vec<(String, CallError)>, what: &str, json: bool) -> Result<(), Failure> {
    let done = members - failed.len();
    for (sids, why) in &failed {
        print_error(&format!("{sids}: {}", named(why)));
    }
    if json {
        print_json(&Value::Object(Object::from_iter([("done", done as f64), ("members", members as f64)])))?;
    } else {
        print(&format!("{done} of {members} members {what}"))?;
    }
    failed.is_empty().ok_or(Failure::Printed)
}
