//! Whether a node works, for load balancers and other monitors.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallContext, CallError},
    identity::Gid,
    lifecycle::Phase,
};
use tokio::time::timeout;

use super::NodeHandle;
use crate::{
    limits::load::{Fill, Load},
    request::Source,
};

/// How long a node may take to say how full it is. A node that takes longer counts as dead. A guess: the time that most
/// watchers wait by default.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// Whether a node works and can be sent calls. Returned by [`NodeHandle::health`].
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// assert!(node.health().await.is_ready());
/// node.refuse_calls();
/// let health = node.health().await;
/// assert!(health.alive && health.stopping && !health.is_ready());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Health {
    /// Whether the node's actors answer within a second.
    pub alive: bool,
    /// Whether the node has joined through one of its seeds, or through another member, and has not left. A node without seeds
    /// has nothing to join.
    pub joined: bool,
    /// Where the node is in its life.
    pub phase: Phase,
    /// Whether the node has been told to stop or to drain.
    pub stopping: bool,
    /// The number of calls under way, as a share of the most that the node admits. At 1, it answers further calls with `Busy`.
    pub fullness: f64,
}

impl Health {
    /// Whether the node can be sent calls: it is [ready](NodeHandle::ready), and has room.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// if !node.health().await.is_ready() {
    ///     println!("send calls to another node");
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn is_ready(&self) -> bool {
        self.alive && self.phase == Phase::Ready && !self.stopping && self.fullness < 1.0
    }
}

impl NodeHandle {
    /// Waits until the node has joined through one of its seeds, or through another member. It then knows the members of its groups. A
    /// node without seeds returns at once. There is no deadline, because a node keeps trying its seeds.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`](chinwag_protocol::call::ErrorKind::Stopping) if the node ends first.
    pub async fn joined(&self) -> Result<(), CallError> {
        self.wiring().until_joined().await.ok_or_else(|| CallError::stopping("the node has ended before it joined"))
    }

    /// Says whether the node works and can be sent calls. This never fails, and returns within a second. A busy node and a node
    /// that is stopping answer too.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let health = node.health().await;
    /// assert!(health.alive && health.joined && health.fullness < 0.1);
    /// node.close().await;
    /// assert!(!node.health().await.alive);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn health(&self) -> Health {
        let wiring = self.caller().wiring();
        let call = Call::new(Gid::local(), "status", "get", vec!["load".into(), "calls".into()])
            .within(CallContext::new(ANSWER_TIME));
        // this bypasses the check that refuses the calls of a node that is stopping
        let load = match timeout(ANSWER_TIME, wiring.dispatch(Source::Nested, call)).await {
            Ok(Ok(load)) => load.into_value().deserialize::<Load>().ok(),
            _ => None,
        };
        let phase = wiring.stage.phase();
        let calls = load.iter().flat_map(|load| [load.get("calls"), load.get("relayedCalls")]);
        Health {
            alive: load.is_some(),
            joined: wiring.cluster.standing.has_joined(),
            phase,
            stopping: wiring.stage.is_stopping() || phase == Phase::Draining,
            fullness: calls.flatten().map(|fill: &Fill| fill.share()).fold(0.0, f64::max),
        }
    }
}
