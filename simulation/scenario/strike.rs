//! Strikes: faults that choose their node while the scenario runs, and end by themselves.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::net::Net;

/// The node that a strike hits. Without the traffic that decides, it is node 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Target {
    /// This node.
    Node(usize),
    /// The node that has sent most of the last requests.
    Busiest,
    /// The next node that answers a request other than the most frequent one. The strike waits up to 3 s for that.
    Answerer,
}

/// What a strike does to its node. A `peer` counts the other nodes from that one on, so 0 is the next node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
#[non_exhaustive]
pub enum Damage {
    /// The node crashes, and restarts afterwards.
    Crash,
    /// The node crashes, and restarts afterwards. Its host answers nothing meanwhile.
    Vanish,
    /// The node drains, and restarts afterwards.
    Drain,
    /// The node is paused.
    Pause,
    /// The node is on a side of its own.
    Isolate,
    /// Its messages to a peer are lost.
    Cut {
        /// The peer.
        peer: usize,
    },
    /// Its messages to a peer are slow.
    Lag {
        /// The peer.
        peer: usize,
        /// By how many milliseconds.
        by: u16,
    },
}

/// Damages a node, and repairs that after some time.
pub(crate) async fn strike(net: Net, target: Target, damage: Damage, lasts: Duration) {
    let targets = &net.0.network.targets;
    let node = match target {
        Target::Node(node) => node,
        Target::Busiest => targets.busiest().unwrap_or(0),
        Target::Answerer => {
            let node = targets.next_answerer().await.unwrap_or(0);
            // the answer leaves first
            net.advance(Duration::from_millis(1)).await;
            node
        }
    };
    let life = net.life(node);
    let outlasts = async || {
        net.advance(lasts).await;
        net.life(node) == life
    };
    let other = |peer: usize| (node + 1 + peer % (net.len() - 1)) % net.len();
    match damage {
        Damage::Crash | Damage::Vanish | Damage::Drain | Damage::Pause if !net.is_up(node) => {}
        Damage::Cut { .. } | Damage::Lag { .. } if net.len() == 1 => {}
        Damage::Crash | Damage::Vanish => {
            if damage == Damage::Crash {
                net.crash(node);
            } else {
                net.vanish(node);
            }
            if outlasts().await {
                net.restart(node);
            }
        }
        Damage::Drain => {
            net.roll([node], lasts, Duration::ZERO).await;
        }
        Damage::Pause => {
            net.pause(node);
            if outlasts().await {
                net.resume(node);
            }
        }
        Damage::Isolate => {
            net.isolate(node);
            net.advance(lasts).await;
            net.end_isolation(node);
        }
        Damage::Cut { peer } => {
            net.cut(node, other(peer));
            net.advance(lasts).await;
            net.mend(node, other(peer));
        }
        Damage::Lag { peer, by } => {
            net.lag(node, other(peer), Duration::from_millis(by.into()));
            net.advance(lasts).await;
            net.lag(node, other(peer), Duration::ZERO);
        }
    }
}
