//! The handle of a running node.

use std::{fmt, future::Future, sync::Arc, time::Duration};

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::{Call, CallError, Client, IntoArguments, Reply, TraceParent},
    identity::{Gid, Nid, NodeAddr, Sid},
    value::{Function, Value},
};

use super::{
    group::Group,
    local::{LocalComm, LocalGroups, LocalMembership, LocalRoutes, LocalStatus},
    members::{Member, TagMap, Tags},
};
use crate::{
    cluster::{events::Events, listing::Standing},
    request::{Origin, script::Script},
    wiring::{
        caller::Caller,
        messages::{Evaluate, Install, InterruptScripts, Lasting, ScriptsIdle, Subscribe},
        node_wiring::NodeWiring,
    },
};

/// The handle of a running node of this program. Dropping it does not stop the node.
///
/// Once the node has ended, new calls, messages and writes fail with [`ErrorKind::Stopping`], and are not performed.
/// Its pending calls fail, too: their `performed()` is `No` if they had not been sent, and otherwise `Unknown`. Its
/// health, and reads of its tags and shared values, still answer.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let counts = node.status().counts().await?;
/// let members = node.group("all").members().await?;
/// assert_eq!((counts, members.len()), (1, 1));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct NodeHandle {
    pub(super) caller: Caller,
}

impl fmt::Debug for NodeHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({} {})", self.sid(), self.addr())
    }
}

impl AsRef<NodeHandle> for NodeHandle {
    fn as_ref(&self) -> &NodeHandle {
        self
    }
}

impl NodeHandle {
    pub(crate) fn new(wiring: Arc<NodeWiring>) -> NodeHandle {
        NodeHandle { caller: Caller::new(wiring) }
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    pub(super) fn wiring(&self) -> &Arc<NodeWiring> {
        self.caller.wiring()
    }

    /// Returns a handle of the same node that makes its calls on behalf of another call.
    pub(crate) fn on_behalf_of(&self, origin: Origin) -> NodeHandle {
        NodeHandle { caller: self.caller.on_behalf_of(origin) }
    }

    /// Returns a handle of the same node whose calls have this much time. Default: 5 s. Maximum: 600 s. A call that is made
    /// to answer another call never has more time than that call has left.
    ///
    /// ```
    /// use std::time::Duration;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let patient = node.with_deadline(Duration::from_mins(1));
    /// assert_eq!(patient.status().get("port").await?, 8080.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> NodeHandle {
        NodeHandle { caller: self.caller.with_deadline(deadline) }
    }

    /// Returns a handle of the same node whose calls belong to a trace: the one of a request that the application handles, for example.
    /// Calls that are made to answer another call belong to the trace of that call.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::protocol::call::TraceParent;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// // the header `traceparent` of a request
    /// let header = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    /// let node = match header.parse::<TraceParent>() {
    ///     Ok(trace) => node.with_trace(trace),
    ///     Err(_) => node,
    /// };
    /// assert_eq!(node.status().get("port").await?, 8080.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn with_trace(&self, trace: TraceParent) -> NodeHandle {
        NodeHandle { caller: self.caller.with_trace(trace, None) }
    }

    /// The address at which other nodes reach this node. It is the node's identity.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.addr().to_string(), "127.0.0.1:8080");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn addr(&self) -> &NodeAddr {
        &self.wiring().me
    }

    /// The node's identifier.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert!(node.group("all").members().await?.contains(&node.nid()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn nid(&self) -> Nid {
        self.wiring().nid
    }

    /// The first digits of the node's identifier.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert!(node.nid().to_string().starts_with(node.sid().as_str()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn sid(&self) -> Sid {
        self.wiring().nid.sid()
    }

    /// Calls a service of this node, or of a group that it knows.
    ///
    /// Most programs need only [`actor_for`](Group::actor_for), which is typed, or [`call`](Group::call), which is not.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], [`ErrorKind::UnknownService`] and [`ErrorKind::UnknownMethod`] if one of these does not
    /// exist, [`ErrorKind::DeadlineExceeded`], [`ErrorKind::Busy`] if the node has too many calls under way, and any error
    /// that the service returns.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Gid;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let sid = node.call(Gid::local(), "status", "get", ("sid",)).await?;
    /// assert_eq!(sid.into_value().as_str(), Some(node.sid().as_str()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call(&self, gid: Gid, service: &str, method: &str, arguments: impl IntoArguments) -> Reply {
        self.caller.call(gid, service, method, arguments).await
    }

    /// Calls a service of another node.
    ///
    /// Most programs need only [`actor_for`](Group::actor_for), which is typed, or [`call`](Group::call), which is not.
    ///
    /// # Errors
    /// The errors of [`call`](NodeHandle::call), [`ErrorKind::Unreachable`] if the other node cannot be reached, and
    /// [`ErrorKind::Interrupted`] if the connection ends before the answer.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Call, ErrorKind, Gid, NodeAddr};
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// // nothing listens at this address
    /// let absent = NodeAddr::new("127.0.0.1", 8081);
    /// let call = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
    /// assert_eq!(node.call_on(&absent, call).await.unwrap_err().kind, ErrorKind::Unreachable);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call_on(&self, to: &NodeAddr, call: Call) -> Reply {
        let _work = self.caller.delay_drain();
        self.caller.call_on(to, call).await
    }

    /// A group, as this node sees it. If `gid` is not a valid name, or the node does not know the group, each call on the
    /// group fails.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.group("all").members().await?.len(), 1);
    /// assert_eq!(node.group("unknown").members().await.unwrap_err().kind, ErrorKind::UnknownGroup);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn group(&self, gid: &str) -> Group {
        Group::new(self.caller.clone(), Gid::new(gid).map_err(CallError::from))
    }

    pub(crate) fn group_of(&self, gid: Gid) -> Group {
        Group::new(self.caller.clone(), Ok(gid))
    }

    /// The service `groups` of this node: its map of groups.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let members = node.groups().put("pair", [node.addr().clone()]).await?;
    /// assert_eq!(members.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn groups(&self) -> LocalGroups<'_> {
        LocalGroups::new(&self.caller)
    }

    /// The service `routes` of this node: its route table.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let status = node.routes().get("status").await?;
    /// assert!(status.as_object().is_some_and(|service| service.get("spawn").is_some()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn routes(&self) -> LocalRoutes<'_> {
        LocalRoutes::new(&self.caller)
    }

    /// The service `status` of this node: what it is, how much it does and holds.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.status().get("ip").await?.as_str(), Some("127.0.0.1"));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn status(&self) -> LocalStatus<'_> {
        LocalStatus::new(&self.caller)
    }

    /// The service `membership` of this node: who is alive, as this node sees it.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert!(node.membership().list().await?.contains_key(&node.sid()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn membership(&self) -> LocalMembership<'_> {
        LocalMembership::new(&self.caller)
    }

    /// The tags of this node: what it says of itself to all members.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.tags().set("zone", "b").await?;
    /// assert_eq!(node.members().await?[0].tags.get("zone"), Some(&"b".into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn tags(&self) -> Tags<'_> {
        Tags::new(&self.caller)
    }

    /// The members of the cluster, this node included, with their tags. The node answers from what it knows and asks no other.
    /// [`membership().list()`](LocalMembership::list) also has nodes that were removed.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownService`] on a node that takes no part in membership.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let members = node.members().await?;
    /// assert_eq!((members.len(), members[0].nid), (1, node.nid()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn members(&self) -> Result<Vec<Member>, CallError> {
        let list = self.membership().list().await?;
        let facts = &self.wiring().cluster.facts;
        let known = facts.known();
        let member = |(sid, standing): (Sid, Standing)| {
            let key = standing.node.key();
            let tags = TagMap::of(&known, &key);
            let load = facts.load_of(&key);
            let zone = known.members.get(&key).and_then(|facts| crate::cluster::facts::zone(facts));
            Member { nid: standing.node.nid(), sid, node: standing.node, status: standing.status, zone, tags, load }
        };
        Ok(list.into_iter().filter(|(_, standing)| standing.status.is_present()).map(member).collect())
    }

    /// Subscribes to what happens to the members and to this node's groups from now on. Each event comes once, in order. A
    /// subscriber that falls behind gets an event that says how many it missed.
    ///
    /// # Errors
    /// [`ErrorKind::Unsupported`] on a node that does not take part in membership, [`ErrorKind::Busy`] if there are
    /// [`MAX_SUBSCRIBERS`](crate::local::membership::MAX_SUBSCRIBERS) already, and [`ErrorKind::Stopping`].
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Event;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let mut events = node.events().await?;
    /// node.groups().put("pair", [node.addr().clone()]).await?;
    /// assert!(matches!(events.next().await, Some(Event::GroupChanged { gid }) if gid.as_str() == "pair"));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn events(&self) -> Result<Events, CallError> {
        self.wiring().actors.ask_membership(Subscribe(Client::NODE)).await?
    }

    /// The service `comm` of this node, which calls other nodes.
    ///
    /// Most programs need only [`actor_for`](Group::actor_for), which is typed, or [`call`](Group::call), which is not.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Remote;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let remote = Remote::new("status", "get").on(node.addr().clone());
    /// assert_eq!(node.comm().send(("port",), &remote).await?, 8080.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn comm(&self) -> LocalComm<'_> {
        LocalComm::new(&self.caller)
    }

    /// Starts a new node with this address, and returns its address once it has booted. Port 0 takes a free port.
    ///
    /// # Errors
    /// [`ErrorKind::SpawnFailed`] with the end of what the new node wrote to standard error, and [`ErrorKind::Unsupported`] if
    /// the node starts no others.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{ErrorKind, NodeAddr};
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// // this node was started without a launcher
    /// let refused = node.spawn(NodeAddr::new("127.0.0.1", 0)).await;
    /// assert_eq!(refused.unwrap_err().kind, ErrorKind::Unsupported);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn spawn(&self, config: NodeAddr) -> Result<NodeAddr, CallError> {
        self.status().spawn(config).await
    }

    /// Runs an instance of a service under its name.
    pub(crate) async fn install_instance(&self, install: Install) -> Result<(), CallError> {
        self.caller.refuse_new_work()?;
        self.wiring().actors.routes.deliver(install).await?
    }

    /// Makes a closure a function that other nodes can call like one of their own, when they get it as an argument, in a
    /// service or in an `onStart`. `lasting` says how often it can be called. A function that is never called is forgotten
    /// after [`UNCLAIMED`](crate::local::routes::UNCLAIMED).
    ///
    /// A node keeps at most 65,536 such functions.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if too many functions are pending.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Lasting;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let greet = node.create_rpc(Lasting::Once, async |_| Ok("hello".into())).await?;
    /// assert_eq!(node.apply(greet, Vec::new()).await?.into_value().as_str(), Some("hello"));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn create_rpc<F, Fut>(&self, lasting: Lasting, callback: F) -> Result<Function, CallError>
    where
        F: Fn(Vec<Value>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Value, CallError>> + Send + 'static,
    {
        self.caller.refuse_new_work()?;
        self.caller.create_rpc(lasting, callback).await
    }

    /// Calls a function that arrived as text: the stub of a callback, or shipped code.
    ///
    /// # Errors
    /// The errors of [`call`](NodeHandle::call), and [`ErrorKind::Unsupported`] for shipped code on a node that takes none.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Lasting;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let echo = node.create_rpc(Lasting::Always, async |mut arguments| Ok(arguments.remove(0))).await?;
    /// for n in [1, 2] {
    ///     assert_eq!(node.apply(echo.clone(), vec![n.into()]).await?.into_value(), n.into());
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn apply(&self, function: Function, arguments: Vec<Value>) -> Reply {
        self.caller.apply(function, arguments).await
    }

    /// Runs a script at top level, where `await` is allowed. Returns the text by which a prompt shows the result.
    ///
    /// # Errors
    /// The error that the script throws, and [`ErrorKind::Unsupported`] on a node that takes no code.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let mut environment = Environment::isolated("127.0.0.1:8080".parse()?);
    /// # environment.interpreter = Some(chinwag_scripts::interpreter);
    /// # let node = node::start(environment);
    /// assert_eq!(node.evaluate("[1, 2].length").await?, "2");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn evaluate(&self, script: impl Into<Script>) -> Result<String, CallError> {
        self.caller.refuse_new_work()?;
        let message = Evaluate { script: script.into(), origin: self.caller.origin() };
        let shown = self.wiring().actors.routes.deliver(message).await??;
        Ok(shown.into_value().deserialize()?)
    }

    /// Interrupts all code that runs now. Scripts whose results are awaited fail with an error. This is what Ctrl-C does at a prompt.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has stopped.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let mut environment = Environment::isolated("127.0.0.1:8080".parse()?);
    /// # environment.interpreter = Some(chinwag_scripts::interpreter);
    /// # let node = node::start(environment);
    /// let ended = tokio::join!(node.evaluate("await new Promise(() => {})"), node.interrupt_scripts());
    /// assert!(ended.0.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn interrupt_scripts(&self) -> Result<(), CallError> {
        self.wiring().actors.routes.deliver(InterruptScripts).await
    }

    /// Waits until shipped code has no call, timer or unanswered function under way on this node. Returns an error that the code
    /// threw and nobody caught since the last call of this method, if there was one. The console has shown it.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has stopped.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.scripts_idle().await?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn scripts_idle(&self) -> Result<Option<CallError>, CallError> {
        self.wiring().actors.routes.deliver(ScriptsIdle).await
    }

    /// Waits until shipped code is idle, as [`scripts_idle`](Self::scripts_idle) does, and also waits while a script of this program
    /// subscribes to a topic or watches a map.
    ///
    /// # Errors
    /// As `scripts_idle`.
    pub async fn scripts_done(&self) -> Result<Option<CallError>, CallError> {
        let mut followers = self.wiring().event_followers.subscribe();
        loop {
            let uncaught = self.scripts_idle().await?;
            if uncaught.is_some() || *followers.borrow() == 0 {
                return Ok(uncaught);
            }
            // this cannot fail: the handle keeps the sender
            drop(followers.wait_for(|count| *count == 0).await);
        }
    }
}
