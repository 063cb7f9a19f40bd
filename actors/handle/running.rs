//! What the program that runs a node does with its handle: it passes on what arrives from outside, and ends the node.
//!
//! Methods that only the crate `chinwag` and the simulator call are hidden in the documentation.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, Client, Reply},
    group::Group,
    identity::{Gid, NodeAddr},
    lifecycle::{self, Lifecycle},
    peer,
    swim::Input,
};

use super::node::NodeHandle;
use crate::{
    cluster::events::Events,
    dispatch::rights::check_rights,
    request::{FromPeer, Origin, Source},
    wiring::messages::{Advance, Close, Farewell, FinishSaving, Inputs, Stop, Subscribe},
};

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;

impl NodeHandle {
    /// Answers a call that has a context of its own: one that arrived over the wire, for example.
    ///
    /// # Errors
    /// The errors of [`call`](NodeHandle::call).
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Call, Gid};
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let call = Call::new(Gid::local(), "status", "get", vec!["port".into()]);
    /// assert_eq!(node.dispatch(call).await?.into_value(), 8080.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn dispatch(&self, call: Call) -> Reply {
        self.wiring().dispatch(Source::Handle, call).await
    }

    /// Subscribes `client` to the node's [`events`](NodeHandle::events), within its share of the places for subscribers.
    #[doc(hidden)]
    pub async fn events_for(&self, client: Client) -> Result<Events, CallError> {
        self.wiring().actors.ask_membership(Subscribe(client)).await?
    }

    /// Passes a call that has a context of its own on to another node, which answers it with the rights of the caller.
    ///
    /// # Errors
    /// [`ErrorKind::Forbidden`] if the caller may not make the call here either, and the errors of [`call_on`](NodeHandle::call_on).
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Call, ErrorKind, Gid, NodeAddr, protocol::call::Rights};
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let mut call = Call::new(Gid::local(), "status", "stop", vec![]);
    /// call.context.rights = Rights::READ;
    /// let refused = node.pass_on(&NodeAddr::new("127.0.0.1", 8081), call).await.unwrap_err();
    /// assert_eq!(refused.kind, ErrorKind::Forbidden);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn pass_on(&self, to: &NodeAddr, call: Call) -> Reply {
        self.check_admits(&call)?;
        check_rights(&call)?;
        let origin = Origin::within(call.context.clone(), self.wiring().time.clock);
        self.on_behalf_of(origin).call_on(to, call).await
    }

    /// Answers a request of a peer's gossip or membership. Such requests are answered even while the node refuses calls.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownMethod`] if the node does not take part in membership, and any error of gossip and membership.
    #[doc(hidden)]
    pub async fn answer(&self, request: peer::Request, time_left: Duration) -> peer::Reply {
        self.wiring().actors.answer(FromPeer::new(request, time_left, self.wiring().time.clock)).await?
    }

    /// Answers a gossip or membership request that a node of this process has made, with its arc.
    ///
    /// # Errors
    /// As [`answer`](Self::answer).
    #[doc(hidden)]
    pub async fn answer_outgoing(&self, request: peer::Outgoing, time_left: Duration) -> peer::Reply {
        let arc = request.handover().cloned();
        self.wiring()
            .actors
            .answer(FromPeer { arc, ..FromPeer::new(request.into_request(), time_left, self.wiring().time.clock) })
            .await?
    }

    /// Whether the node has been told to stop. From then on it performs no call that arrives. The calls under way finish, with
    /// the calls that they make, and the requests of gossip and membership are answered until the node is gone.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert!(!node.is_stopping());
    /// node.begin_stop().await?;
    /// assert!(node.is_stopping());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn is_stopping(&self) -> bool {
        self.wiring().stage.is_stopping()
    }

    /// Returns whether the node also refuses the calls of its own program. One that drains takes them while its handlers have work.
    pub fn refuses_sends(&self) -> bool {
        let stage = &self.wiring().stage;
        stage.refuses_sends() && !stage.takes_last_words()
    }

    /// Makes the node refuse every further call, as [`is_stopping`](NodeHandle::is_stopping) describes. This does not end
    /// the node. A second call has no effect.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.refuse_calls();
    /// assert_eq!(node.status().counts().await.unwrap_err().kind, ErrorKind::Stopping);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn refuse_calls(&self) {
        self.wiring().stage.refuse_calls();
    }

    /// Runs code that reads a value. The addresses in that value make their calls from this node.
    pub fn reading<T>(&self, read: impl FnOnce() -> T) -> T {
        crate::wiring::reading::reading(self.caller(), read)
    }

    /// Runs code that serializes a message or an answer. The ends of ties in it travel along.
    pub fn departing<T>(write: impl FnOnce() -> T) -> T {
        crate::runtime::departure::departing(write)
    }

    /// Returns how many messages have failed since the node started. Unlike `status.get`, this still answers after its end.
    #[doc(hidden)]
    pub fn message_failures(&self) -> Vec<crate::telemetry::metrics::MessageFailures> {
        self.wiring().reports.failures()
    }

    /// Shows each entry of the load to a visitor, without a call. It shows none on another thread than the node's.
    #[doc(hidden)]
    pub fn visit_load(&self, visitor: &mut dyn FnMut(&str, crate::limits::load::Fill)) {
        if let Some(load) = self.wiring().shortcuts.load.get().and_then(|load| load.get()) {
            load.visit(visitor);
        }
    }

    /// Returns what `groups.get` would answer now, without a call.
    #[doc(hidden)]
    pub fn view(&self, gid: &Gid) -> Option<Arc<Group>> {
        self.wiring().cluster.views.borrow().get(gid).ok()
    }

    /// Checks whether a call that arrives now is admitted.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] on a node that has been told to stop, unless the call belongs to gossip or membership.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Call, Gid};
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let call = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
    /// assert!(node.check_admits(&call).is_ok());
    /// node.refuse_calls();
    /// assert!(node.check_admits(&call).is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[doc(hidden)]
    pub fn check_admits(&self, call: &Call) -> Result<(), CallError> {
        self.wiring().check_admits(Source::Server, call)
    }

    /// Tells the node that a peer's kept connection to it has closed. The node probes the peer at once, because a process that
    /// ends closes its connections.
    #[doc(hidden)]
    pub fn connection_closed(&self, peer: NodeAddr) {
        let node = self.clone();
        crate::runtime::task::spawn(async move { node.probe_closed(peer).await });
    }

    /// Tells the node, from any thread, that the kept connection of `peer` has [closed](NodeHandle::connection_closed). Returns once the
    /// node has begun to probe the peer.
    #[doc(hidden)]
    pub async fn probe_closed(&self, peer: NodeAddr) {
        // on an error, the node takes no part in membership or has ended
        let _ = self.wiring().actors.ask_membership(Inputs::of([Input::Closed(peer.key())])).await;
    }

    /// Begins to stop the node. The node performs no call that arrives after this returns. The program that started the
    /// node then lets the calls under way finish and ends its actors. `status.stop` does the same.
    ///
    /// A node with an HTTP interface has two more ways to stop: `ServerHandle::begin_stop` does the same without a message to
    /// an actor, and `Node::stop` also waits until the node is gone.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.begin_stop().await?;
    /// assert!(node.is_stopping());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn begin_stop(&self) -> Result<(), CallError> {
        self.wiring().actors.lifecycle.deliver(Stop).await
    }

    /// Begins to drain the node, and returns at once. The node leaves the members that get messages for any member or by key, finishes
    /// the work that it has, and hands its state over. When all that is acknowledged, or its time is over, it stops as after
    /// [`begin_stop`](NodeHandle::begin_stop). [`not_handed_over`](NodeHandle::not_handed_over) has the result. `status.drain` does the same.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.begin_drain().await?;
    /// while !node.is_stopping() {
    ///     tokio::task::yield_now().await;
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn begin_drain(&self) -> Result<(), CallError> {
        self.wiring().actors.lifecycle.deliver(Advance(lifecycle::Input::Drain)).await
    }

    /// Says farewell to the other members, if the node takes part in membership. A node that stops does this first. Its parts hand over
    /// before that, and the farewell itself takes at most [`FAREWELL`](crate::local::membership::FAREWELL); afterwards the subscribers'
    /// events have ended. Returns false if there was no farewell, because the node has ended or takes no part in membership.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let mut events = node.events().await?;
    /// node.farewell().await;
    /// while events.next().await.is_some() {}
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn farewell(&self) -> bool {
        let input = if self.is_stopping() { lifecycle::Input::Stop } else { lifecycle::Input::Leave };
        if self.wiring().actors.lifecycle.deliver(Advance(input)).await.is_ok() {
            self.wiring().stage.until(Lifecycle::has_departed).await;
        }
        self.wiring().actors.ask_membership(Farewell).await.is_ok()
    }

    /// Saves the node's state for the last time, if the node has a folder for it. A node that stops does this after the calls under
    /// way have finished. Returns within about a second.
    #[doc(hidden)]
    pub async fn finish_saving(&self) {
        // a node that has ended saves nothing
        let _ = self.wiring().actors.lifecycle.deliver(FinishSaving).await;
    }

    /// Ends all of the node's actors at once and tells nobody, as a crash would.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.close().await;
    /// assert!(node.status().counts().await.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn close(&self) {
        // a node that is closed already has no actor left to answer
        let _ = self.wiring().actors.lifecycle.deliver(Close).await;
    }
}
