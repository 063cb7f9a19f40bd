//! Waits for the code of an application, and says what a run that does not end is waiting for.

use std::{pin::pin, time::Duration};

use tokio::time::timeout;

use super::Net;
use crate::{
    machine::{moment::Seconds, remains::unless_idle, slot::NodeState},
    testing::activities::Activity,
};

/// The parts of a node's load that are empty while nothing waits, and what they count.
const WAITING: [(&str, &str); 4] = [
    ("calls", "calls that it has not answered"),
    ("relayedCalls", "nested calls that it has not answered"),
    ("gossip.performing", "rumors or one-way messages in handlers"),
    ("postedBytes", "bytes of messages that have not arrived"),
];

/// The most nodes that a report describes.
const MAX_SHOWN_NODES: usize = 8;

impl Net {
    /// Waits until the application has started on a node, has had its time for that, or has ended with the node.
    pub(crate) async fn until_started(&self, index: usize) {
        let is_start = |activity: &Activity| *activity == Activity::Start(index);
        if let Some(began) = self.0.activities.since(is_start) {
            let left = began.saturating_add(self.0.setup.start_time).saturating_sub(self.now());
            let _ = timeout(left, self.0.activities.until_ended(is_start)).await;
        }
    }

    /// Returns whether the application has yet to start on one of the first nodes, and has time left for that.
    pub(crate) fn is_in_first_start(&self) -> bool {
        let since = self.0.activities.since(|activity| matches!(activity, Activity::Start(_)));
        since == Some(Duration::ZERO) && self.now() < self.0.setup.start_time
    }

    pub(crate) async fn until_all_started(&self) {
        for index in 0..self.len() {
            self.until_started(index).await;
        }
    }

    /// Waits for work that has to end. If it stays idle, the killed processes are dropped, so that its wait for them fails.
    pub(crate) async fn unblocking<T>(&self, idle_time: Duration, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let network = &self.0.network;
        loop {
            if let Some(result) = unless_idle(idle_time, work.as_mut()).await {
                return result;
            }
            if !network.remains.is_empty() {
                network.event("drop all killed processes, because a test or a check seems to wait for one");
                network.remains.clear();
            }
        }
    }

    /// Says what is still waiting at the end of a time limit.
    pub(crate) async fn describe_deadlock(&self, limit: Duration) -> String {
        let mut lines = self.0.activities.describe();
        let mut of_nodes = Vec::new();
        for index in 0..self.len() {
            of_nodes.extend(self.waiting_on(index).await.map(|what| format!("node {index} {what}")));
        }
        lines.extend(of_nodes.into_iter().take(MAX_SHOWN_NODES));
        format!(
            "the limit of {} of virtual time has passed; `time_limit` sets it. What still waits:\n- {}",
            Seconds(limit),
            lines.join("\n- ")
        )
    }

    async fn waiting_on(&self, index: usize) -> Option<String> {
        match self.0.network.state(index) {
            NodeState::Up => {}
            NodeState::Paused => return Some("is paused".to_owned()),
            NodeState::Crashed | NodeState::Vanished => return Some("is down".to_owned()),
        }
        let node = self.node(index);
        let parts = node
            .waits_for()
            .into_iter()
            .map(|(part, what)| format!("is {}, and its part {part:?} waits for {what}", node.phase()));
        let load = node.status().load().await.unwrap_or_default();
        let held = WAITING.iter().filter_map(|(name, what)| {
            load.get(*name).filter(|fill| fill.held > 0).map(|fill| format!("has {} {what}", fill.held))
        });
        Some(Vec::from_iter(parts.chain(held)).join(", and ")).filter(|what| !what.is_empty())
    }
}
