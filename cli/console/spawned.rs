//! Names the spawned nodes that outlive a script or a prompt. Their ports would otherwise be taken at the next run, for no visible reason.

use std::time::Duration;

use chinwag::{
    Call, ErrorKind, Gid, HttpTransport, NodeAddr, Value, actors::transport::Transport as _,
    protocol::call::CallContext, tools::RunningChildren,
};
use futures_util::future::join_all;

use crate::{options::access::AccessArgs, output::outputs::Outputs};

/// How long a spawned node may take to say that it stops. One that is slower is named. A guess.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The nodes that the node of this program spawns.
pub(super) struct SpawnedNodes {
    pub(super) running: RunningChildren,
    access: AccessArgs,
}

impl SpawnedNodes {
    /// They take the secret and the certificate of their parent.
    pub(super) fn new(access: &AccessArgs) -> SpawnedNodes {
        SpawnedNodes { running: RunningChildren::default(), access: access.clone() }
    }

    /// Says which of them run on, and how to stop them.
    pub(super) async fn report(self, outputs: &Outputs) {
        let mut nodes = self.running.list();
        if nodes.is_empty() {
            return;
        }
        // the process of a node that the script has just stopped is still there
        if let Ok((transport, _)) = self.access.open() {
            let is_ending = join_all(nodes.iter().map(|node| is_ending(&transport, node))).await;
            nodes =
                nodes.into_iter().zip(is_ending).filter(|(_, is_ending)| !is_ending).map(|(node, _)| node).collect();
        }
        nodes.sort_by_key(NodeAddr::port);
        match &nodes[..] {
            [] => return,
            [node] => {
                outputs.err.line(format_args!("note: the spawned node {node} runs on, and keeps its port; to stop it:"))
            }
            _ => outputs
                .err
                .line(format_args!("note: {} spawned nodes run on, and keep their ports; to stop them:", nodes.len())),
        }
        for node in nodes {
            outputs.err.line(format_args!("  chinwag stop --connect {node}"));
        }
    }
}

/// Returns whether a node has ended, or was told to.
async fn is_ending(transport: &HttpTransport, node: &NodeAddr) -> bool {
    let call = Call::new(Gid::local(), "status", "get", vec!["lifecycle".into()]);
    match transport.call(node, call.within(CallContext::new(ANSWER_TIMEOUT))).await {
        Ok(answer) => matches!(answer.into_value().get("phase").and_then(Value::as_str), Some("draining" | "ended")),
        Err(why) => matches!(why.kind, ErrorKind::Unreachable | ErrorKind::Interrupted | ErrorKind::Stopping),
    }
}
