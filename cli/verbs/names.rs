//! The names of the topics, maps and counters of a group, with their figures.

use chinwag::{Gid, NodeAddr, Value, protocol::value::Object};

use super::following::json;
use crate::{
    output::listing::{Listing, Tone},
    verbs::{
        call::print_value,
        client::{Client, Failure},
        cluster,
    },
};

/// Returns the entries of `status.get` under the key `topics` or `values`, from all their pages.
pub(super) async fn of(client: &Client, gid: &Gid, key: &str) -> Result<Vec<Value>, Failure> {
    // a group that the node does not know is not an empty one
    client.ask("groups", "get", vec![gid.as_str().into()]).await?;
    let mut all: Vec<Value> = Vec::new();
    loop {
        let after = all.last().and_then(|last| last.get("name")).map(|name| ("after", name.clone()));
        let page: Object = after.into_iter().chain([("gid", gid.as_str().into())]).collect();
        let by_group = client.ask("status", "get", vec![key.into(), page.into()]).await?;
        match by_group.get(gid.as_str()).and_then(Value::as_array).map(|page| page.clone().into_values()) {
            Some(page) if !page.is_empty() => all.extend(page),
            _ => return Ok(all),
        }
    }
}

/// Checks that the node is a member. An outsider holds nothing of a group, which would otherwise look empty.
pub(super) async fn require_member(client: &Client, gid: &Gid) -> Result<(), Failure> {
    let Place::Outside { me, member } = place_in(client, gid).await? else { return Ok(()) };
    let advice = member.map(|member| format!("; try --connect {member}")).unwrap_or_default();
    Err(Failure::Refused(format!("{me} is no member of {gid}, and only members have its topics and values{advice}")))
}

/// Whether the connected node is in a group.
pub(super) enum Place {
    Inside,
    Outside { me: NodeAddr, member: Option<NodeAddr> },
}

pub(super) async fn place_in(client: &Client, gid: &Gid) -> Result<Place, Failure> {
    let me = client.stated_address().await?;
    let members = cluster::targets(client, gid).await?;
    if members.iter().any(|member| member.node.is_same_node(&me)) {
        return Ok(Place::Inside);
    }
    Ok(Place::Outside { me, member: members.first().map(|member| member.node.clone()) })
}

/// Returns the maps and the counters.
pub(super) async fn values(client: &Client, gid: &Gid) -> Result<(Vec<Value>, Vec<Value>), Failure> {
    let is_map = |entry: &Value| entry.get("kind").and_then(Value::as_str) == Some("map");
    Ok(of(client, gid, "values").await?.into_iter().partition(is_map))
}

/// Prints entries as a table, whose columns have a title and a key.
pub(super) fn print<const N: usize>(
    entries: &[Value],
    columns: [(&'static str, &str); N],
    is_json: bool,
) -> Result<(), Failure> {
    if is_json {
        let fields = |entry: &Value| {
            columns.iter().filter_map(|(_, key)| Some((*key, entry.get(key)?.clone()))).collect::<Object>()
        };
        return entries.iter().try_for_each(|entry| print_value(&fields(entry).into(), is_json));
    }
    let mut listing = Listing::new(&columns.map(|(title, _)| (title, 0)));
    for entry in entries {
        let cell =
            |(_, key)| entry.get(key).and_then(Value::as_str).map_or_else(|| json(entry.get(key)), str::to_owned);
        listing.row(Tone::Plain, columns.map(cell));
    }
    listing.print()
}
