//! Findings about groups whose members see different nodes in them.

use std::collections::{BTreeMap, BTreeSet};

use chinwag::{
    ErrorKind, Gid, NodeAddr, Remote, Value,
    protocol::{group::Group, identity::Nid, value::Object},
};

use super::findings::{Findings, SILENT, remedy_for_access, some_of};
use crate::verbs::{
    client::{Client, Failure},
    cluster::{self, Member, MemberAnswers, Target},
};

/// Asks all members for all groups, because a member that the node lacks in a group may count itself in.
pub(super) async fn examine(
    client: &Client,
    me: &NodeAddr,
    members: &[Member],
    findings: &mut Findings,
) -> Result<(), Failure> {
    let remote = Remote::new("status", "get");
    let arguments = ["groups".into()];
    let others = members.iter().filter(|member| member.status == "alive" && !member.node.is_same_node(me));
    let known =
        MemberAnswers::of(cluster::ask_each(client, others.map(Member::target).collect(), &remote, &arguments)).await;
    let own = client.ask("status", "get", arguments.to_vec()).await?;
    let names =
        |groups: &Value| Vec::from_iter(groups.as_object().into_iter().flat_map(Object::keys).flat_map(Gid::new));
    let mut holders = BTreeMap::from_iter(names(&own).into_iter().map(|gid| (gid, Vec::new())));
    for (target, groups) in &known.done {
        for gid in names(groups) {
            holders.entry(gid).or_default().push(target.clone());
        }
    }
    let silent = members.iter().filter(|member| [SILENT, "suspect"].contains(&member.status.as_str()));
    let silent = BTreeSet::from_iter(silent.map(|member| member.node.key()));
    let mut agreeing = Vec::new();
    for (gid, holders) in holders {
        let listed = if own.get(gid.as_str()).is_some() { Some(cluster::targets(client, &gid).await?) } else { None };
        let mut asked = BTreeMap::from_iter(
            holders.into_iter().chain(listed.iter().flatten().cloned()).map(|target| (target.node.key(), target)),
        );
        asked.retain(|nid, _| *nid != me.key() && !silent.contains(nid));
        let remote = Remote::new("groups", "get");
        let arguments = [gid.as_str().into()];
        let views =
            MemberAnswers::of(cluster::ask_each(client, asked.into_values().collect(), &remote, &arguments)).await;
        let before = findings.0.len();
        compare(&gid, listed, views, findings);
        agreeing.extend((findings.0.len() == before).then(|| gid.to_string()));
    }
    if !agreeing.is_empty() {
        findings.well(format!("all members see the same nodes in {}", some_of(&agreeing)));
    }
    Ok(())
}

fn remedy_for_difference(gid: &Gid) -> String {
    let remedy = if gid.is_all() {
        // only the members of the group that named such an address know it
        "remove each address at which no node runs: `chinwag groups rem all SID`. Add each node that runs: `chinwag groups add all HOST:PORT`"
            .to_owned()
    } else {
        format!("put the group again: `chinwag groups put {gid} NODE…`")
    };
    format!("If this stays so for more than a minute, {remedy}. A group with an overlay differs on purpose.")
}

/// Compares the views of a group with that of the node, or with the first one if the node does not know the group.
fn compare(
    gid: &Gid,
    own: Option<Vec<Target>>,
    MemberAnswers { done, failed }: MemberAnswers,
    findings: &mut Findings,
) {
    let nids = |view: &Value| Group::from_peer(view).map(|group| group.iter().map(|(_, member)| member.nid).collect());
    let mut views: Vec<(Target, BTreeSet<Nid>)> =
        done.into_iter().map(|(target, view)| (target, nids(&view).unwrap_or_default())).collect();
    let sids = BTreeMap::from_iter(own.iter().flatten().map(|target| (target.node.key(), target.sids.join(", "))));
    // a node that is not in a group may know any set of it
    views.retain(|(target, view)| sids.contains_key(&target.node.key()) || view.contains(&target.node.key()));
    views.sort_by(|(one, _), (other, _)| one.sids.cmp(&other.sids));
    let first = || views.first().map(|(_, view)| view.clone()).unwrap_or_default();
    let expected = if own.is_some() { sids.keys().copied().collect() } else { first() };
    let list = |one: &BTreeSet<Nid>, other: &BTreeSet<Nid>| {
        some_of(&Vec::from_iter(
            one.difference(other).map(|nid| sids.get(nid).cloned().unwrap_or_else(|| nid.sid().to_string())),
        ))
    };
    for (target, view) in views.iter().filter(|(_, view)| *view != expected) {
        let differences = [("does not see", list(&expected, view)), ("also sees", list(view, &expected))];
        let differences =
            differences.iter().filter(|(_, sids)| !sids.is_empty()).map(|(verb, sids)| format!("{verb} {sids}"));
        findings.wrong(
            format!("in the group {gid}, {} {}", target.sids.join(", "), Vec::from_iter(differences).join(" and ")),
            remedy_for_difference(gid),
        );
    }
    for (target, why) in failed.iter().filter(|(target, _)| sids.contains_key(&target.node.key())) {
        if why.is_answer() && why.kind != ErrorKind::Stopping && remedy_for_access(why).is_none() {
            findings.wrong(
                format!("{} is in the group {gid} and does not know it: {why}", target.sids.join(", ")),
                format!("Tell it the group: `chinwag groups add {gid} {}`.", target.node),
            );
        }
    }
}
