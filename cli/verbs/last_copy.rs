//! Keeps a command from ending the last copy of a group's maps and counters, unless it has `--force`.

use chinwag::{Call, Gid, NodeAddr, Remote, Value};
use futures_util::{StreamExt as _, stream};

use super::names;
use crate::{
    output::escape::plain,
    verbs::{
        client::{Client, Failure},
        cluster::{self, CALLS, Target},
    },
};

/// Checks that no values end with a node. One that does not say is left to the command itself.
pub(super) async fn check_end_of(client: &Client) -> Result<(), Failure> {
    let question = Call::new(Gid::local(), "status", "get", vec!["lastCopies".into()]);
    let Ok(answer) = client.try_call(question, client.timeout).await else { return Ok(()) };
    let groups = answer.into_value().deserialize::<Vec<String>>().unwrap_or_default();
    if groups.is_empty() {
        return Ok(());
    }
    Err(refusal(&format!("{} has", client.node), &plain(&groups.join(", "))))
}

/// Checks that a group which loses members has a node that can take its values. `staying` are the members after an edit.
pub(super) async fn check_edit(client: &Client, gid: &Gid, staying: &[NodeAddr]) -> Result<(), Failure> {
    let Some(present) = cluster::targets_anywhere(client, gid).await.filter(|_| !gid.is_all()) else { return Ok(()) };
    let is_removed = |member: &&Target| !staying.iter().any(|other| other.is_same_node(&member.node));
    let removed = Vec::from_iter(present.iter().filter(is_removed));
    if removed.is_empty() || can_any_take_values(client, staying).await {
        return Ok(());
    }
    // a reference node does not say what it holds
    let has_values = async |member: &Target| {
        names::of(&client.of(member.node.clone()), gid, "values").await.is_ok_and(|values| !values.is_empty())
    };
    if stream::iter(removed).map(has_values).buffer_unordered(CALLS).any(std::future::ready).await {
        return Err(refusal("the members that this removes have", gid.as_str()));
    }
    Ok(())
}

/// Returns whether one of some nodes runs and stays. A reference node has no lifecycle, and no values.
async fn can_any_take_values(client: &Client, nodes: &[NodeAddr]) -> bool {
    let remote = Remote::new("status", "get");
    let stays = async |node: &NodeAddr| {
        let Ok(lifecycle) = client.ask_member(node, &remote, vec!["lifecycle".into()]).await else { return false };
        lifecycle.get("phase").and_then(Value::as_str).is_some_and(|phase| !matches!(phase, "draining" | "left"))
    };
    stream::iter(nodes).map(stays).buffer_unordered(CALLS).any(std::future::ready).await
}

fn refusal(holders: &str, groups: &str) -> Failure {
    Failure::Refused(format!(
        "{holders} the last copy of the maps and counters of {groups}, and no running member could take them; nothing has changed. \
         Add a member first, or save them with `chinwag export` and give --force"
    ))
}
