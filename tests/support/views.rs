//! What a node knows of the others, whether it is real or simulated.

use chinwag::{Call, Gid, Nid, Value, actors::handle::NodeHandle, protocol::swim::Status};

use super::until;

/// Whether a node has another one in its view of a group.
pub async fn sees(node: &impl AsRef<NodeHandle>, gid: &str, nid: Nid) -> bool {
    let node = node.as_ref();
    node.groups().get(gid).await.is_ok_and(|members| members.contains(&nid))
}

/// Waits until the nodes know the id of their cluster, which is one for all of them.
pub async fn until_of_one_cluster(nodes: &[NodeHandle]) {
    until("the nodes are of one cluster", async || {
        let mut ids = Vec::new();
        for node in nodes {
            let ping = Call::new(Gid::local(), "gossip", "ping", vec![Value::from_json(serde_json::json!({}))]);
            let answer = node.dispatch(ping).await.unwrap().into_value();
            ids.push(answer.get("cluster").cloned());
        }
        ids.iter().all(|id| id.is_some() && *id == ids[0])
    })
    .await;
}

/// The status of a member in another node's list.
pub async fn status(node: &impl AsRef<NodeHandle>, nid: Nid) -> Option<Status> {
    let node = node.as_ref();
    let list = node.membership().list().await.unwrap();
    list.values().find(|member| member.node.nid() == nid).map(|member| member.status)
}
