//! The methods of [`NodeHandle`] that a [`Node`] has, too.

use std::{collections::BTreeMap, future::Future, time::Duration};

use chinwag_actors::{
    handle::{
        Group, Health, Lasting, LocalComm, LocalGroups, LocalMembership, LocalRoutes, LocalStatus, Member, NodeHandle,
        Tags,
    },
    lifecycle::Phase,
    local::membership::Events,
    offer::{Accepts, ActorAddress, AnyOffer, RemoteActor, RemoteAddr, RemoteMessage, RemoteRecipient},
    script::Script,
    service::AnyService,
};
use chinwag_protocol::{
    call::{Call, CallError, IntoArguments, Reply},
    identity::{Gid, Nid, NodeAddr, Sid},
    value::{Function, Value},
};

use super::Node;

impl Node {
    /// Says whether the node works and can be sent calls. See [`NodeHandle::health`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert!(node.health().await.is_ready());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn health(&self) -> Health {
        self.handle.health().await
    }

    /// Waits until the node has joined through one of its seeds. See [`NodeHandle::joined`].
    ///
    /// # Errors
    /// As [`NodeHandle::joined`].
    pub async fn joined(&self) -> Result<(), CallError> {
        self.handle.joined().await
    }

    /// Waits until the node has joined, and has caught up with its groups. See [`NodeHandle::ready`].
    ///
    /// # Errors
    /// As [`NodeHandle::ready`].
    pub async fn ready(&self) -> Result<(), CallError> {
        self.handle.ready().await
    }

    /// Where the node is in its life. See [`NodeHandle::phase`].
    pub fn phase(&self) -> Phase {
        self.handle.phase()
    }

    /// Returns what the node could not hand over when it drained, stopped or left. See [`NodeHandle::not_handed_over`].
    pub fn not_handed_over(&self) -> BTreeMap<String, String> {
        self.handle.not_handed_over()
    }

    /// Runs a task that ends with the node. See [`NodeHandle::spawn_task`].
    ///
    /// # Errors
    /// As [`NodeHandle::spawn_task`].
    pub fn spawn_task(&self, task: impl Future<Output = ()> + Send + 'static) -> Result<(), CallError> {
        self.handle.spawn_task(task)
    }

    /// The node's address, which is its identity. See [`NodeHandle::addr`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert_eq!(node.addr().ip(), "127.0.0.1");
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn addr(&self) -> &NodeAddr {
        self.handle.addr()
    }

    /// The node's identifier. See [`NodeHandle::nid`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert!(node.group("all").members().await?.contains(&node.nid()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn nid(&self) -> Nid {
        self.handle.nid()
    }

    /// The first digits of the node's identifier. See [`NodeHandle::sid`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert!(node.nid().to_string().starts_with(node.sid().as_str()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn sid(&self) -> Sid {
        self.handle.sid()
    }

    /// Returns a handle of the same node whose calls have this much time. See [`NodeHandle::with_deadline`].
    ///
    /// ```
    /// use std::time::Duration;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let patient = node.with_deadline(Duration::from_mins(1));
    /// patient.group("all").status().counts().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> NodeHandle {
        self.handle.with_deadline(deadline)
    }

    /// Calls a service of this node, or of a group that it knows. See [`NodeHandle::call`].
    ///
    /// # Errors
    /// As [`NodeHandle::call`].
    ///
    /// ```
    /// use chinwag::Gid;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let sid = node.call(Gid::local(), "status", "get", ("sid",)).await?.into_value();
    /// assert_eq!(sid.as_str(), Some(node.sid().as_str()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call(&self, gid: Gid, service: &str, method: &str, arguments: impl IntoArguments) -> Reply {
        self.handle.call(gid, service, method, arguments).await
    }

    /// Calls a service of another node. See [`NodeHandle::call_on`].
    ///
    /// # Errors
    /// As [`NodeHandle::call_on`].
    ///
    /// ```
    /// use chinwag::{Call, Gid, Node};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let other = Node::builder().port(0).start().await?;
    /// let sid = node.call_on(other.addr(), Call::new(Gid::local(), "status", "get", vec!["sid".into()])).await?;
    /// assert_eq!(sid.into_value().as_str(), Some(other.sid().as_str()));
    /// other.stop().await;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call_on(&self, to: &NodeAddr, call: Call) -> Reply {
        self.handle.call_on(to, call).await
    }

    /// Offers an actor to every node. See [`NodeHandle::offer`].
    ///
    /// # Errors
    /// As [`NodeHandle::offer`].
    ///
    /// ```
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::Offer;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "u32")]
    /// struct Total;
    ///
    /// struct Inventory;
    /// impl Actor for Inventory { type Context = Context<Inventory>; }
    /// impl Handler<Total> for Inventory {
    ///     type Result = u32;
    ///     fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 { 3 }
    /// }
    ///
    /// # actix::System::new().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.offer(Offer::new("inventory", Inventory.start()).handles::<Total>("total")).await?;
    /// let total = node.group("all").actor::<Total>("inventory", "total");
    /// assert_eq!(total.any().send(Total).await?, 3);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn offer(&self, offer: impl Into<AnyOffer>) -> Result<(), CallError> {
        self.handle.offer(offer).await
    }

    /// Withdraws an actor that this node offers. See [`NodeHandle::withdraw`].
    ///
    /// # Errors
    /// As [`NodeHandle::withdraw`].
    ///
    /// ```
    /// # use actix::{Actor, Context, Handler, Message};
    /// # use chinwag::Offer;
    /// # use serde::{Deserialize, Serialize};
    /// #
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "u32")]
    /// # struct Total;
    /// #
    /// # struct Inventory;
    /// # impl Actor for Inventory { type Context = Context<Inventory>; }
    /// # impl Handler<Total> for Inventory {
    /// #     type Result = u32;
    /// #     fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 { 3 }
    /// # }
    /// # actix::System::new().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.offer(Offer::new("inventory", Inventory.start()).handles::<Total>("total")).await?;
    /// node.withdraw("inventory").await?;
    /// assert!(node.recipient::<Total>(node.addr(), "inventory", "total").send(Total).await.is_err());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn withdraw(&self, name: &str) -> Result<(), CallError> {
        self.handle.withdraw(name).await
    }

    /// Returns an address of an actor of this program that can travel in messages. See [`NodeHandle::address_of`].
    ///
    /// # Errors
    /// As [`NodeHandle::address_of`].
    ///
    /// ```
    /// # use actix::{Actor, Context, Handler, Message};
    /// # use chinwag::RemoteRecipient;
    /// # use serde::{Deserialize, Serialize};
    /// #
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "u32")]
    /// # struct Total;
    /// #
    /// # struct Inventory;
    /// # impl Actor for Inventory { type Context = Context<Inventory>; }
    /// # impl Handler<Total> for Inventory {
    /// #     type Result = u32;
    /// #     fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 { 3 }
    /// # }
    /// # actix::System::new().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let inventory: RemoteRecipient<Total> = node.address_of(Inventory.start()).await?;
    /// // another node can read this text and send the actor messages
    /// let text = serde_json::to_string(&inventory)?;
    /// assert!(text.contains("127.0.0.1"));
    /// assert_eq!(inventory.send(Total).await?, 3);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn address_of<M: RemoteMessage>(&self, actor: impl Accepts<M>) -> Result<RemoteRecipient<M>, CallError> {
        self.handle.address_of(actor).await
    }

    /// Returns one address for all messages that an actor of this program takes. See [`NodeHandle::remote_addr_of`].
    ///
    /// # Errors
    /// As there.
    pub async fn remote_addr_of<I: ActorAddress>(&self, actor: I) -> Result<RemoteAddr<I::Actor>, CallError>
    where
        I::Actor: RemoteActor<I>,
    {
        self.handle.remote_addr_of(actor).await
    }

    /// Starts an actor on this thread, and makes a drain wait for it. See [`NodeHandle::start_actor`].
    pub fn start_actor<A: actix::Actor<Context = actix::Context<A>>>(&self, actor: A) -> actix::Addr<A> {
        self.handle.start_actor(actor)
    }

    /// Returns the two ends of a new monitor with two ends. See [`NodeHandle::tie`].
    pub fn tie(&self) -> (crate::Tie, crate::TieEnd) {
        self.handle.tie()
    }

    /// Tells an actor when this node drains, and makes the drain wait for it. See [`NodeHandle::on_drain`].
    pub fn on_drain(&self, actor: impl Into<actix::Recipient<crate::Draining>>) {
        self.handle.on_drain(actor);
    }

    /// Does the same for a plain task. See [`NodeHandle::drain_notice`].
    pub fn drain_notice(&self) -> crate::DrainNotice {
        self.handle.drain_notice()
    }

    /// The address of an actor that a node offers under this name. See [`NodeHandle::recipient`].
    ///
    /// ```
    /// # use actix::{Actor, Context, Handler, Message};
    /// # use chinwag::Offer;
    /// # use serde::{Deserialize, Serialize};
    /// #
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "u32")]
    /// # struct Total;
    /// #
    /// # struct Inventory;
    /// # impl Actor for Inventory { type Context = Context<Inventory>; }
    /// # impl Handler<Total> for Inventory {
    /// #     type Result = u32;
    /// #     fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 { 3 }
    /// # }
    /// # actix::System::new().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.offer(Offer::new("inventory", Inventory.start()).handles::<Total>("total")).await?;
    /// let other = chinwag::Node::builder().port(0).start().await?;
    /// let inventory = other.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert_eq!(inventory.send(Total).await?, 3);
    /// other.stop().await;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn recipient<M: RemoteMessage>(&self, node: &NodeAddr, name: &str, method: &str) -> RemoteRecipient<M> {
        self.handle.recipient(node, name, method)
    }

    /// A group, as this node sees it. See [`NodeHandle::group`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert_eq!(node.group("all").members().await?.len(), 1);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn group(&self, gid: &str) -> Group {
        self.handle.group(gid)
    }

    /// The service `groups` of this node. See [`NodeHandle::groups`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.groups().put("pair", [node.addr().clone()]).await?;
    /// assert_eq!(node.group("pair").members().await?.len(), 1);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn groups(&self) -> LocalGroups<'_> {
        self.handle.groups()
    }

    /// The service `routes` of this node. See [`NodeHandle::routes`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert!(node.routes().get("status").await?.as_object().is_some());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn routes(&self) -> LocalRoutes<'_> {
        self.handle.routes()
    }

    /// The service `status` of this node. See [`NodeHandle::status`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert_eq!(node.status().get("port").await?, node.addr().port().into());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn status(&self) -> LocalStatus<'_> {
        self.handle.status()
    }

    /// The service `membership` of this node. See [`NodeHandle::membership`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert!(node.membership().list().await?.contains_key(&node.sid()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn membership(&self) -> LocalMembership<'_> {
        self.handle.membership()
    }

    /// The service `comm` of this node. See [`NodeHandle::comm`].
    ///
    /// ```
    /// use chinwag::Remote;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let remote = Remote::new("status", "get").on(node.addr().clone());
    /// assert_eq!(node.comm().send(("sid",), &remote).await?.as_str(), Some(node.sid().as_str()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn comm(&self) -> LocalComm<'_> {
        self.handle.comm()
    }

    /// The tags of this node. See [`NodeHandle::tags`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.tags().set("zone", "b").await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn tags(&self) -> Tags<'_> {
        self.handle.tags()
    }

    /// The members of the cluster, with their tags. See [`NodeHandle::members`].
    ///
    /// # Errors
    /// As [`NodeHandle::members`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert_eq!(node.members().await?[0].nid, node.nid());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn members(&self) -> Result<Vec<Member>, CallError> {
        self.handle.members().await
    }

    /// Subscribes to what happens to the members and to this node's groups. See [`NodeHandle::events`].
    ///
    /// # Errors
    /// As [`NodeHandle::events`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let mut events = node.events().await?;
    /// node.groups().put("pair", [node.addr().clone()]).await?;
    /// assert_eq!(events.next().await.map(|event| event.name()), Some("groupChanged"));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn events(&self) -> Result<Events, CallError> {
        self.handle.events().await
    }

    /// Starts another node in a process of its own. See [`NodeHandle::spawn`], and [`Builder::program`](crate::Builder::program)
    /// for the program that it runs.
    ///
    /// # Errors
    /// As [`NodeHandle::spawn`].
    ///
    /// ```
    /// use chinwag::{ErrorKind, Node, NodeAddr};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).program("/no/such/program").start().await?;
    /// let failed = node.spawn(NodeAddr::new("127.0.0.1", 0)).await.unwrap_err();
    /// assert_eq!(failed.kind, ErrorKind::SpawnFailed);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn spawn(&self, config: NodeAddr) -> Result<NodeAddr, CallError> {
        self.handle.spawn(config).await
    }

    /// Adds a service to the running node. See [`NodeHandle::install`].
    ///
    /// # Errors
    /// As [`NodeHandle::install`].
    ///
    /// ```
    /// use chinwag::{Gid, Service};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.install(Service::new("counter", |_| 0_u64).method("count", |n: &mut u64, ()| { *n += 1; *n })).await?;
    /// assert_eq!(node.call(Gid::local(), "counter", "count", ()).await?.into_value(), 1.into());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn install(&self, service: impl Into<AnyService>) -> Result<(), CallError> {
        self.handle.install(service).await
    }

    /// Makes a closure a function that other nodes can call. See [`NodeHandle::create_rpc`].
    ///
    /// # Errors
    /// As [`NodeHandle::create_rpc`].
    ///
    /// ```
    /// use chinwag::Lasting;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let greet = node.create_rpc(Lasting::Once, async |_| Ok("hello".into())).await?;
    /// assert_eq!(node.apply(greet, Vec::new()).await?.into_value().as_str(), Some("hello"));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn create_rpc<F, Fut>(&self, lasting: Lasting, callback: F) -> Result<Function, CallError>
    where
        F: Fn(Vec<Value>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Value, CallError>> + Send + 'static,
    {
        self.handle.create_rpc(lasting, callback).await
    }

    /// Calls a function that arrived as text. See [`NodeHandle::apply`].
    ///
    /// # Errors
    /// As [`NodeHandle::apply`].
    ///
    /// ```
    /// use chinwag::Lasting;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let echo = node.create_rpc(Lasting::Always, async |mut arguments| Ok(arguments.remove(0))).await?;
    /// assert_eq!(node.apply(echo, vec!["hello".into()]).await?.into_value().as_str(), Some("hello"));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn apply(&self, function: Function, arguments: Vec<Value>) -> Reply {
        self.handle.apply(function, arguments).await
    }

    /// Runs a script at top level. See [`NodeHandle::evaluate`].
    ///
    /// # Errors
    /// As [`NodeHandle::evaluate`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// # if cfg!(feature = "scripts") {
    /// assert_eq!(node.evaluate("[1, 2].length").await?, "2");
    /// # }
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn evaluate(&self, script: impl Into<Script>) -> Result<String, CallError> {
        self.handle.evaluate(script).await
    }
}
