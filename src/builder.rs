//! How an application configures and starts a node: [`Builder`].

mod access;
mod check;
mod children;
mod start;

use std::{fmt, path::PathBuf};

use chinwag_actors::{
    environment::NewPart,
    handle::NodeHandle,
    lifecycle::Part,
    local::membership,
    node::blueprint::StartSingleton,
    offer::{AnyOffer, PerKey, Singleton},
    service::AnyService,
    settings::Settings,
};
use chinwag_protocol::{identity::NodeAddr, value::Value, wire::Limits};

use crate::{
    config::{Config, ConfigError},
    launcher::Children,
    node::Node,
    server_handle::ServerHandle,
};

/// Adds a seed to a configuration, or says what is wrong with it.
type AddSeed = Box<dyn FnOnce(&mut Config) -> Result<(), ConfigError> + Send>;

type OnStart = Box<dyn FnOnce(&ServerHandle) + Send>;

impl Node {
    /// Returns a builder, whose node binds 127.0.0.1:8080 by default.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).start().await?;
    /// println!("listening on {}", node.addr());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn builder() -> Builder {
        Builder::default()
    }
}

/// Configures a node and starts it. Returned by [`Node::builder`].
///
/// ```
/// use chinwag::{Node, Service, Settings};
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let mut settings = Settings::default();
/// settings.calls_in_flight = 64;
/// let node = Node::builder()
///     .ip("127.0.0.1")
///     .port(0)
///     .cluster("kitchen")
///     .group("lunch")
///     .settings(settings)
///     .service(Service::new("counter", |_| 0_u64).method("count", |n: &mut u64, ()| { *n += 1; *n }))
///     .on_start(|server| println!("listening on {}", server.address()))
///     .start()
///     .await?;
/// node.stop().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "a builder starts a node only with `start`"]
#[derive(Default)]
pub struct Builder {
    config: Config,
    services: Vec<AnyService>,
    distributed: Vec<AnyService>,
    offers: Vec<AnyOffer>,
    singletons: Vec<StartSingleton>,
    parts: Vec<NewPart>,
    children: Children,
    seed: Option<u64>,
    on_start: Option<OnStart>,
    seeds: Vec<AddSeed>,
    groups: Vec<String>,
    cluster: Option<String>,
    zone: Option<String>,
    secret: Option<String>,
    mounted: Option<String>,
    tags: Vec<(String, Value)>,
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("config", &self.config)
            .field("services", &self.services)
            .finish_non_exhaustive()
    }
}

impl Builder {
    /// Sets the whole configuration, for example one that [`Config::parse`] has read.
    ///
    /// ```
    /// use chinwag::{Config, Node};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let config = Config::parse(r#"{"port": 0, "tags": {"zone": "b"}}"#)?;
    /// let node = Node::builder().config(config).start().await?;
    /// assert_eq!(node.tags().get("zone")?, Some("b".to_owned()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn config(mut self, config: Config) -> Builder {
        self.config = config;
        self
    }

    /// Adds a [`Part`] to the node's lifecycle: the node is not ready until the part has caught up, and a drain waits until it has handed
    /// over. `make` gets the node's handle, and runs on the node's thread.
    ///
    /// ```
    /// use chinwag::{Node, NodeHandle, Part, Progress};
    ///
    /// struct Prices(NodeHandle);
    ///
    /// impl Part for Prices {
    ///     async fn catch_up(&self, progress: &Progress) {
    ///         progress.waits_for(format!("the prices of {}", self.0.sid()));
    ///     }
    /// }
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).part("prices", Prices).start().await?;
    /// node.ready().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn part<P: Part>(mut self, name: &str, make: impl FnOnce(NodeHandle) -> P + Send + 'static) -> Builder {
        self.parts.push(NewPart::new(name, make));
        self
    }

    /// Sets the IP address or host name to bind. Default: 127.0.0.1.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().ip("localhost").port(0).start().await?;
    /// assert_eq!(node.addr().ip(), "localhost");
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn ip(mut self, ip: impl Into<String>) -> Builder {
        self.config.ip = Some(ip.into());
        self
    }

    /// Sets the port to bind. Port 0 takes a free port. Default: 8080.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).start().await?;
    /// assert_ne!(node.addr().port(), 0);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn port(mut self, port: u16) -> Builder {
        self.config.port = Some(port);
        self
    }

    /// Sets the address at which other nodes reach this node. Default: the address that it binds.
    ///
    /// ```
    /// use chinwag::{Node, NodeAddr};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// // behind a port mapping: the node binds one address, and others use another one
    /// let others_use = NodeAddr::new("127.0.0.1", 8099);
    /// let node = Node::builder().ip("127.0.0.1").port(0).advertise(others_use.clone()).start().await?;
    /// assert_eq!(node.addr(), &others_use);
    /// assert_ne!(node.server().address().port(), 8099);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn advertise(mut self, node: NodeAddr) -> Builder {
        self.config.advertise = Some(node);
        self
    }

    /// Makes the node part of an application that has a server of its own. The node binds no socket, and the application passes
    /// [`Node::mount`] to its server. `address` is where other nodes reach that server, `HOST:PORT`. It is the node's identity,
    /// so each node of a server needs a port of its own.
    ///
    /// `HOST:PORT/PREFIX` puts a path in front of the paths of the node's calls: `PUT /PREFIX/GID/SERVICE/METHOD`. The prefix
    /// travels with the address, so other nodes of this crate use it. Nodes of the JavaScript reference do not: they answer such
    /// a node, and cannot call it.
    ///
    /// The node joins once a worker of the server serves it, because a seed calls it back. It ends with the last worker.
    ///
    /// ```
    /// use actix_web::{App, HttpServer};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// # let address = listener.local_addr()?;
    /// let node = chinwag::Node::builder().mounted(format!("{address}/cluster")).start().await?;
    /// let mount = node.mount();
    /// let server = HttpServer::new(move || App::new().configure(mount.clone())).auto_h2c(false).workers(1).listen(listener)?.run();
    /// # let serving = actix_web::rt::spawn(server);
    /// assert_eq!(node.addr().to_string(), format!("{address}/cluster"));
    /// # node.stop().await;
    /// # serving.abort();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn mounted(mut self, address: impl Into<String>) -> Builder {
        self.mounted = Some(address.into());
        self
    }

    /// Adds a service to the node. Every node can call it by its name.
    ///
    /// ```
    /// use chinwag::{Gid, Node, Service};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let greeter = Service::new("greeter", |_| ()).method("greet", |(), (name,): (String,)| format!("hello {name}"));
    /// let node = Node::builder().port(0).service(greeter).start().await?;
    /// let greeting = node.call(Gid::local(), "greeter", "greet", ("ann",)).await?;
    /// assert_eq!(greeting.into_value(), "hello ann".into());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn service(mut self, service: impl Into<AnyService>) -> Builder {
        self.services.push(service.into());
        self
    }

    /// Adds a service of which every group of this node gets an instance.
    ///
    /// ```
    /// use chinwag::{Gid, Node, Service};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let votes = Service::new("votes", |_| 0_u32).method("add", |n: &mut u32, ()| { *n += 1; *n });
    /// let node = Node::builder().port(0).distributed(votes).start().await?;
    /// // each group counts for itself
    /// for gid in ["lunch", "dinner"] {
    ///     node.groups().put(gid, [node.addr().clone()]).await?;
    ///     assert_eq!(node.call(Gid::new(gid)?, "votes", "add", ()).await?.into_value(), 1.into());
    /// }
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn distributed(mut self, service: impl Into<AnyService>) -> Builder {
        self.distributed.push(service.into());
        self
    }

    /// Offers an actor to every node, from the start. See [`Node::offer`].
    ///
    /// ```
    /// # use actix::{Actor, Context, Handler, Message};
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
    /// use chinwag::{Node, Offer};
    /// # actix::System::new().block_on(async {
    /// let inventory = Offer::new("inventory", Inventory.start()).handles::<Total>("total");
    /// let node = Node::builder().port(0).offer(inventory).start().await?;
    /// assert_eq!(node.group("all").actor::<Total>("inventory", "total").any().send(Total).await?, 3);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn offer(mut self, offer: impl Into<AnyOffer>) -> Builder {
        self.offers.push(offer.into());
        self
    }

    /// Makes the node a candidate for a singleton from its start, so the members learn of both together. The node has
    /// to start in the singleton's [group](Builder::group).
    ///
    /// ```
    /// # struct Matchmaker(chinwag::Term);
    /// # impl actix::Actor for Matchmaker { type Context = actix::Context<Matchmaker>; }
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let builder = chinwag::Node::builder().port(0).group("game");
    /// let node = builder.singleton(|node| node.group("game").singleton("matchmaker", Matchmaker)).start().await?;
    /// node.group("game").addr::<Matchmaker>("matchmaker").offered().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn singleton<A: actix::Actor<Context = actix::Context<A>>>(
        mut self,
        describe: impl FnOnce(NodeHandle) -> Singleton<A> + Send + Sync + 'static,
    ) -> Builder {
        self.singletons.push(Box::new(|node| Box::pin(describe(node.clone()).start())));
        self
    }

    /// Makes the node host an actor [for each key](crate::Group::per_key) from its start. The node has to start in that
    /// [group](Builder::group), and is ready only once the members know it as a host.
    pub fn per_key<A: actix::Actor<Context = actix::Context<A>>>(
        mut self,
        describe: impl FnOnce(NodeHandle) -> PerKey<A> + Send + Sync + 'static,
    ) -> Builder {
        self.singletons.push(Box::new(|node| Box::pin(describe(node.clone()).start())));
        self
    }

    /// Sets the folder in which the node keeps its state. After a restart at the same address it joins again through the members
    /// that it knew, has its groups, its tags and the services that were put permanently, and runs the gossip that it missed,
    /// but nothing that it ran before. Each node needs a folder of its own. Default: the node writes no files, and begins as a
    /// new one each time.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let folder = std::env::temp_dir().join(format!("chinwag-doc-data-{}", std::process::id()));
    /// let node = chinwag::Node::builder().port(0).data_dir(&folder).start().await?;
    /// node.tags().set("shelf", 3).await?;
    /// let port = node.addr().port();
    /// node.stop().await;
    ///
    /// let node = chinwag::Node::builder().port(port).data_dir(&folder).start().await?;
    /// assert_eq!(node.tags().get("shelf")?, Some(3));
    /// # node.stop().await;
    /// # std::fs::remove_dir_all(folder)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn data_dir(mut self, folder: impl Into<PathBuf>) -> Builder {
        self.config.data_dir = Some(folder.into());
        self
    }

    /// Lets the node keep values in a folder, by its service `store`, which every peer can call. Its values take 1 GiB at most.
    /// Nodes that it spawns keep theirs in the same folder, each under its own address; their program must take `--store` as
    /// `chinwag` does. Default: the node has no such service, and writes no files.
    ///
    /// ```
    /// use chinwag::{Gid, Node, Value};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let folder = std::env::temp_dir().join(format!("chinwag-doc-{}", std::process::id()));
    /// let node = Node::builder().port(0).store(&folder).start().await?;
    /// node.call(Gid::local(), "store", "put", ("a value", "key")).await?;
    /// assert_eq!(node.call(Gid::local(), "store", "get", ("key",)).await?.into_value(), Value::from("a value"));
    /// # node.stop().await;
    /// # std::fs::remove_dir_all(folder)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn store(mut self, folder: impl Into<PathBuf>) -> Builder {
        self.config.store = Some(folder.into());
        self
    }

    /// Sets whether the node serves a dashboard at `/`: a page for browsers that shows the members, the paths of messages, calls
    /// and queues. Browsers that may not call the node have to sign in with a secret. Default: no.
    ///
    /// A node in an application's own server needs a prefix for it, because `/` belongs to the application.
    ///
    /// ```
    /// use chinwag::{DashboardMode, Node};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).dashboard(DashboardMode::Read).start().await?;
    /// println!("open http://{}/", node.addr());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[cfg(feature = "dashboard")]
    pub fn dashboard(mut self, mode: crate::DashboardMode) -> Builder {
        self.config.dashboard = mode;
        self
    }

    /// Seeds the node's generator, from which it takes all randomness. Default: a seed from the operating system.
    ///
    /// ```
    /// // for tests: the node takes the same random numbers each time
    /// let builder = chinwag::Node::builder().seed(7);
    /// ```
    pub fn seed(mut self, seed: u64) -> Builder {
        self.seed = Some(seed);
        self
    }

    /// Sets the bounds on the bodies that the node reads and writes.
    ///
    /// ```
    /// use chinwag::{Limits, Node, Settings};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let (mut limits, mut settings) = (Limits::default(), Settings::default());
    /// limits.bytes = 1 << 20;
    /// settings.calls_in_flight = 64;
    /// let node = Node::builder().port(0).limits(limits).settings(settings).scripts(false).seed(7).start().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn limits(mut self, limits: Limits) -> Builder {
        self.config.limits = limits;
        self
    }

    /// Sets the bounds on calls, and how the node runs shipped functions and takes part in membership.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag::{Node, Settings};
    /// let mut settings = Settings::default();
    /// settings.longest_deadline = Duration::from_secs(10);
    /// let builder = Node::builder().settings(settings);
    /// ```
    pub fn settings(mut self, settings: Settings) -> Builder {
        self.config.settings = settings;
        self
    }

    /// Makes a [drain](Node::drain) begin with a time in which the node is not ready and still serves, so that a load balancer can notice
    /// first. Default: none. Later [`settings`](Builder::settings) replace it.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().drain_delay(std::time::Duration::from_secs(5));
    /// ```
    pub fn drain_delay(mut self, delay: std::time::Duration) -> Builder {
        self.config.settings.drain_delay = delay;
        self
    }

    /// Lets a [drain](Node::drain) take up to this long after its delay, for handlers and sessions that need more than the default of 8.5 s.
    /// They get all but the last 1.5 s. It is a hard limit, also while keys move. Later [`settings`](Builder::settings) replace it.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().drain_timeout(std::time::Duration::from_secs(25));
    /// ```
    pub fn drain_timeout(mut self, time: std::time::Duration) -> Builder {
        self.config.settings.drain_timeout = time;
        self.config.settings.longest_drain = time;
        self
    }

    /// Keeps the node from becoming ready until `members` members answer, itself included. Default: 1. Later
    /// [`settings`](Builder::settings) or [`membership`](Builder::membership) replace it.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().join("seeds:8080").min_members(3);
    /// ```
    pub fn min_members(mut self, members: usize) -> Builder {
        self.config.settings.membership.min_members = members;
        self
    }

    /// Sets whether the node runs functions that other nodes ship. A node that runs none can still spawn nodes, call back and
    /// gossip. Default: yes, if the crate has the feature `scripts`.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().scripts(false);
    /// ```
    pub fn scripts(mut self, on: bool) -> Builder {
        self.config.settings.scripts.enabled = on;
        self
    }

    /// Sets how the node takes part in membership. This replaces the membership of earlier [`settings`](Builder::settings).
    ///
    /// ```
    /// use chinwag::{Node, membership};
    /// let mut settings = membership::Settings::default();
    /// settings.on = false;
    /// let builder = Node::builder().membership(settings);
    /// ```
    pub fn membership(mut self, membership: membership::Settings) -> Builder {
        self.config.settings.membership = membership;
        self
    }

    /// Adds a node to join through, `HOST:PORT` or [another spelling](Config::join). The node tries these in turn until one answers, and
    /// all addresses of a host name.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let seed = Node::builder().port(0).cluster("kitchen").group("lunch").start().await?;
    /// let node = Node::builder().port(0).cluster("kitchen").group("lunch").join(seed.addr().to_string()).start().await?;
    /// let mut events = node.events().await?;
    /// while node.group("lunch").members().await?.len() < 2 {
    ///     events.next().await;
    /// }
    /// # seed.stop().await;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn join(mut self, seed: impl Into<String>) -> Builder {
        let seed = seed.into();
        self.seeds.push(Box::new(move |config| config.join(&seed)));
        self
    }

    /// Adds a file that lists nodes to [join](Builder::join) through: `HOST:PORT` on each line, and comments after `#`. The node reads
    /// it again while it runs. A new node is not ready while the file is missing or has a bad line. An empty file says that there is
    /// no other node.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().join_file("/etc/chinwag/seeds");
    /// # drop(builder);
    /// ```
    pub fn join_file(self, path: impl Into<PathBuf>) -> Builder {
        self.join_seed(crate::seeds::file(path.into()))
    }

    /// Adds a name whose SRV records are nodes to [join](Builder::join) through. The resolvers of the system are asked, or the server
    /// after `@`. A new node is not ready while the lookup fails. This needs the feature `srv`.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().join_srv("_chinwag._tcp.service.consul@127.0.0.1:8600");
    /// # drop(builder);
    /// ```
    #[cfg(feature = "srv")]
    pub fn join_srv(mut self, name: impl Into<String>) -> Builder {
        let name = name.into();
        self.seeds.push(Box::new(move |config| config.join_srv(&name)));
        self
    }

    /// Adds a function that returns nodes to [join](Builder::join) through, such as one that asks the API of a cloud.
    /// [`Seed::from_fn`](membership::Seed::from_fn) says when it is called, and what its results mean.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().join_with(async || std::io::Result::Ok(["10.0.0.1:8080", "10.0.0.2:8080"]));
    /// # drop(builder);
    /// ```
    pub fn join_with<F, I, E>(self, find: impl Fn() -> F + Send + Sync + 'static) -> Builder
    where
        F: Future<Output = Result<I, E>> + 'static,
        I: IntoIterator<Item: ToString>,
        E: fmt::Display,
    {
        self.join_seed(membership::Seed::from_fn("function", find))
    }

    fn join_seed(mut self, seed: membership::Seed) -> Builder {
        self.seeds.push(Box::new(move |config| {
            config.settings.membership.seeds.push(seed);
            Ok(())
        }));
        self
    }

    /// Sets the name of the cluster that the node belongs to. Nodes of clusters with different names never become members of
    /// each other, even if an operator asks for it. Default: the empty name.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().cluster("staging").join("10.0.0.7:8080");
    /// ```
    pub fn cluster(mut self, name: impl Into<String>) -> Builder {
        self.cluster = Some(name.into());
        self
    }

    /// Sets the availability zone or the site that the node is in. A rumor then enters each zone once, calls for any member prefer this
    /// zone, and a replicated write waits for another one. An empty name stands for none, which is the default.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().zone("eu-west-1a").join("10.0.0.7:8080");
    /// ```
    pub fn zone(mut self, name: impl Into<String>) -> Builder {
        self.zone = Some(name.into());
        self
    }

    /// Adds a group that the node is in from the start, and on the other members once it has joined.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).group("lunch").start().await?;
    /// assert_eq!(node.group("lunch").members().await?.len(), 1);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn group(mut self, gid: impl Into<String>) -> Builder {
        self.groups.push(gid.into());
        self
    }

    /// Adds a tag that the node has from the start: what it says of itself to all members. See
    /// [`NodeHandle::tags`](chinwag_actors::handle::NodeHandle::tags).
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = chinwag::Node::builder().port(0).tag("zone", "b").tag("cores", 8).start().await?;
    /// assert_eq!(node.tags().get("cores")?, Some(8));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn tag(mut self, name: impl Into<String>, value: impl Into<Value>) -> Builder {
        self.tags.push((name.into(), value.into()));
        self
    }

    /// Sets what to call, exactly once, when the node listens.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = chinwag::Node::builder().port(0).on_start(|server| println!("{} is up", server.address())).start().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn on_start(mut self, on_start: impl FnOnce(&ServerHandle) + Send + 'static) -> Builder {
        self.on_start = Some(Box::new(on_start));
        self
    }
}
