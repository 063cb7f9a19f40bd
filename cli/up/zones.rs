//! `chinwag up N --zones COUNT`: waits until the nodes know each other's zones, and finds where the rumor has crossed between them.

use std::time::Duration;

use chinwag::{Call, CallError, Gid, NodeAddr, NodeHandle, Value};
use futures_util::future::try_join_all;

/// The pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(50);

async fn ask(
    asking: &NodeHandle,
    node: &NodeAddr,
    names: [&str; 2],
    arguments: Vec<Value>,
) -> Result<Value, CallError> {
    Ok(asking.call_on(node, Call::new(Gid::local(), names[0], names[1], arguments)).await?.into_value())
}

/// Waits until each node lists the zones of all.
pub(super) async fn until_known(asking: &NodeHandle, nodes: &[NodeAddr]) -> Result<(), CallError> {
    for node in nodes {
        loop {
            let list = ask(asking, node, ["membership", "list"], Vec::new()).await?;
            let members = list.as_object().into_iter().flat_map(|list| list.values());
            if members.filter(|member| member.get("zone").is_some()).count() >= nodes.len() {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(())
}

/// Describes each step of the only rumor from one zone into another. The nodes were dealt to `zones` zones in turn.
pub(super) async fn crossings(asking: &NodeHandle, nodes: &[NodeAddr], zones: usize) -> Result<Vec<String>, CallError> {
    let heard =
        try_join_all(nodes.iter().map(|node| ask(asking, node, ["status", "get"], vec!["rumors".into()]))).await?;
    let ids = Vec::from_iter(nodes.iter().map(|node| node.nid().to_string()));
    let shown = |number: usize| format!("{} in z{}", nodes[number].sid(), number % zones);
    let crossing = |(to, rumors): (usize, &Value)| {
        let teller = rumors.as_array()?.get(0)?.get("from")?.as_str()?;
        let from = ids.iter().position(|id| id.starts_with(teller)).filter(|from| from % zones != to % zones)?;
        Some(format!("from {} to {}", shown(from), shown(to)))
    };
    Ok(heard.iter().enumerate().filter_map(crossing).collect())
}
