//! Starts a node that an application serves, and ends it.
//!
//! ```text
//!                        Builder::start                     Builder::start_on_worker
//! the actors run on      the thread `chinwag-node`          the first worker that serves the node
//! a call crosses         to that thread and back            no thread, if the server has one worker
//! ```
//!
//! In both cases the thread `chinwag-node` waits for the end: the node is told to stop, the runtime that started it ends, its server
//! no longer accepts connections, or the last worker that served it has ended. Then the node says farewell, lets calls finish, and
//! ends its actors.
//!
//! A server ends its workers when its `System` stops, and with them the actors that run there, without a farewell. The thread
//! then starts a *successor*: a node in a later life at the same address, which knows the same members. All it does is leave.

use std::{
    any::Any,
    fmt,
    future::pending,
    io,
    rc::Rc,
    sync::{Arc, mpsc as mpsc_std},
    time::Duration,
};

use actix_web::{dev::Extensions, web};
use chinwag_actors::{
    environment::Environment,
    handle::NodeHandle,
    local::membership,
    node::{
        self,
        blueprint::{FirstOffers, enter_groups},
    },
    settings::{MembershipSettings, Settings},
    transport::Transport as _,
};
use chinwag_protocol::{
    call::{Call, CallError, ErrorCode, ErrorKind},
    group::{Group, GroupConfig},
    host,
    identity::{Gid, NodeAddr},
    lifecycle::STOP_TIME,
    wire::Limits,
};
use tokio::{
    net::TcpStream,
    sync::{mpsc, oneshot, watch},
    task::LocalSet,
    time::{sleep, timeout},
};

use crate::{
    data,
    ending::{Closing, RuntimeGuard},
    http::{HttpTransport, gate::Gate, hosted::MountPoint, hosts::Hosts, pages::Origins, state::ServerState},
    keys::Keys,
    mount::{Mount, REPLACEMENT},
    node::Node,
    plan::{Plan, incarnation, seed_of},
    serve::{Setup, StartError, checked_address, say_open},
    server_handle::ServerHandle,
    tls::Tls,
};

#[cfg(feature = "dashboard")]
use crate::http::dashboard::access::Dashboard;

/// How long a node waits for a server before it logs that it has none.
const SERVER_WARNING_DELAY: Duration = Duration::from_secs(10);

/// How often a node looks whether its server still accepts connections.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long it waits for a refusal, which takes just over 2 s on Windows.
const REFUSAL_TIME: Duration = Duration::from_secs(5);

/// A node that is ready to start.
struct Ready {
    plan: Plan,
    mount: Mount,
    server: Server,
    end: NodeEnd,
}

/// What the handles of the node have in common.
#[derive(Clone)]
struct Server {
    address: std::net::SocketAddr,
    stop: mpsc::UnboundedSender<()>,
    going: watch::Receiver<bool>,
}

impl Server {
    fn node(&self, handle: NodeHandle, mount: Mount) -> Node {
        let Server { address, stop, going } = self.clone();
        Node::new(handle.clone(), ServerHandle::new(address, handle, stop, going), mount)
    }
}

/// What the node's thread needs to end the node.
struct NodeEnd {
    mount: Mount,
    state: Arc<ServerState>,
    stops: mpsc::UnboundedReceiver<()>,
    gone: watch::Sender<bool>,
    me: NodeAddr,
    limits: Limits,
    tls: Option<Tls>,
    settings: Settings,
    keys: Option<Arc<Keys>>,
}

/// Checks the configuration of a node that an application serves at this address.
fn prepare(mut setup: Setup, me: NodeAddr) -> Result<Ready, StartError> {
    let store = setup.open_store()?;
    let mut entry = setup.open_keys()?;
    let tls = setup.open_tls()?;
    let faults = setup.allow_faults();
    let Setup { mut config, services, distributed, parts, children, seed, .. } = setup;
    // the same rules apply as if the node bound the address itself
    config.ip = Some(me.ip().to_owned());
    config.port = Some(me.port());
    config.advertise = Some(me.clone());
    let address = checked_address(&mut config, &mut entry)?;
    let prefix = me.prefix().to_owned();
    let me = me.with_extra(config.extra.clone()).with_prefix(&prefix);

    let names = [me.ip().to_owned(), address.ip().to_string()];
    let names = names.iter().chain(&config.allowed_hosts).map(|name| host::canonical(name).into_owned());
    let any_address = false;
    let mut hosts = Hosts::new(names.collect(), any_address, me.authority());
    hosts.origins = Origins::read(&config.allowed_origins).map_err(crate::ConfigError::Origin)?;
    let keys = entry.keys.clone();
    let gate = Gate::new(entry, &me, me.port());
    #[cfg(feature = "dashboard")]
    let gate = gate.with_dashboard(Dashboard::new(config.dashboard, &me, tls.is_some()));
    let state = Arc::new(ServerState::new(hosts, gate, config.limits.clone(), me.sid(), &config.settings));
    let served = watch::Sender::new(false);
    let (stop, stops) = mpsc::unbounded_channel();
    let (gone, going) = watch::channel(false);
    let durable = config.data_dir.as_deref().map(|folder| data::open(folder, &me)).transpose()?;
    let plan = Plan {
        system: actix_web::rt::System::try_current(),
        me: me.clone(),
        has_lasting_address: true,
        limits: config.limits.clone(),
        tls: tls.clone(),
        kept_links: config.kept_links,
        settings: config.settings.clone(),
        services,
        distributed,
        parts,
        children,
        seed: seed_of(seed),
        keys: keys.clone(),
        durable,
        faults,
        stop: stop.clone(),
        reachable: Some(served.subscribe()),
        lost: None,
        server: state.clone(),
        store,
    };
    let mount_point = MountPoint { prefix, open: config.is_open(), tls: tls.clone() };
    let mount = Mount::new(state.clone(), mount_point, served);
    say_open(&config, state.gate.entry());
    let limits = config.limits;
    let settings = config.settings;
    let end = NodeEnd { mount: mount.clone(), state, stops, gone, me, limits, tls, settings, keys };
    Ok(Ready { plan, mount, server: Server { address, stop, going }, end })
}

/// Starts a node on a thread of its own.
pub(crate) async fn start(setup: Setup, me: NodeAddr) -> Result<Node, StartError> {
    let Ready { plan, mount, server, end } = prepare(setup, me)?;
    let (say, started) = oneshot::channel();
    run(&server, move || async move {
        let mut end = end;
        let node = plan.start();
        end.mount.started(node.clone());
        // an error means that nobody waits for the node to start
        let _ = say.send(node.clone());
        end.wait(&node, pending()).await;
        end.over();
    })?;
    let handle = started.await.map_err(|_| StartError::Worker)?;
    Ok(server.node(handle, mount))
}

/// Makes the first worker that serves a node start it.
pub(crate) async fn start_on_worker(setup: Setup, me: NodeAddr, offers: FirstOffers) -> Result<WorkerNode, StartError> {
    let Ready { mut plan, mount, server, end } = prepare(setup, me)?;
    let (say, lost) = oneshot::channel();
    plan.lost = Some(say);
    mount.start_with(plan);
    let (say, offered) = watch::channel(None);
    run(&server, move || end.wait_on_worker(lost, offers, say))?;
    Ok(WorkerNode { mount, server, offered })
}

/// Runs a node's task on the thread `chinwag-node`, and stops the node when the current runtime ends.
fn run<F: Future<Output = ()> + 'static>(
    server: &Server,
    task: impl FnOnce() -> F + Send + 'static,
) -> Result<(), StartError> {
    let (alive, ended) = mpsc_std::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(StartError::Thread)?;
    let running = move || {
        LocalSet::new().block_on(&runtime, async { task().await });
        runtime.shutdown_background();
        drop(alive);
    };
    std::thread::Builder::new().name("chinwag-node".to_owned()).spawn(running).map_err(StartError::Thread)?;
    tokio::spawn(RuntimeGuard::new(server.stop.clone(), ended).until_over(server.going.clone()));
    Ok(())
}

impl NodeEnd {
    /// Waits until the node has to stop, and ends it. `dead` resolves when the thread of its actors has ended. Returns whether
    /// the node has said farewell.
    async fn wait(&mut self, node: &NodeHandle, dead: impl Future<Output = ()>) -> bool {
        let transport = self.transport();
        let NodeEnd { mount, state, stops, me, .. } = self;
        tokio::select! {
            biased;
            // it is never `None`, because the handles of the node can send
            _ = stops.recv() => {}
            () = dead => {}
            () = mount.deserted() => {
                log::info!(target: "chinwag::node", "the server of the node {me} has ended, and the node ends with it");
            }
            () = closed(mount, me) => {
                log::info!(target: "chinwag::node", "the server of the node {me} is about to end, and the node ends with it");
            }
            () = warn_unserved(mount, me) => {}
            () = check_answerer(mount, me, transport) => {}
        }
        let has_left = node.wind_down(&Closing(state, None)).await;
        node.close().await;
        has_left
    }

    /// Tells everybody who waits for it that the node has ended.
    fn over(self) {
        // an error means that nobody waits
        let _ = self.gone.send(true);
    }

    /// Waits for the end of a node on a worker, and says farewell for it if the worker ended first. Before that, it
    /// makes the node offer its actors; a node that cannot offer one of them ends.
    async fn wait_on_worker(
        mut self,
        mut lost: oneshot::Receiver<Arc<Group>>,
        offers: FirstOffers,
        offered: watch::Sender<Option<Offered>>,
    ) {
        let served = tokio::select! {
            biased;
            _ = self.stops.recv() => false,
            () = self.mount.served() => true,
            () = warn_unserved(&self.mount, &self.me) => false,
        };
        let node = if served { self.mount.node() } else { None };
        let Some(node) = node else {
            self.mount.cancel();
            return self.over();
        };
        enter_groups(&node, self.settings.membership.first_groups()).await;
        let outcome = offers.offer(&node).await;
        if let Err(why) = &outcome {
            log::error!(
                target: "chinwag::node", cause:% = why;
                "the node {} ends, because it cannot offer an actor: {why}", self.me
            );
        }
        let failed = outcome.is_err();
        offered.send_replace(Some(outcome));
        let mut members = None;
        // an error means that the node has ended in good order
        let ended = async {
            if !failed {
                members = (&mut lost).await.ok();
            }
        };
        let has_left = self.wait(&node, ended).await;
        if !has_left && self.settings.membership.on {
            // the thread may still be ending
            let members = match members {
                None => timeout(membership::FAREWELL, lost).await.ok().and_then(Result::ok),
                members => members,
            };
            if let Some(members) = members.filter(|members| members.len() > 1) {
                self.leave_as_successor(members).await;
            }
        }
        self.over();
    }

    /// Returns a transport that makes calls as the node does.
    fn transport(&self) -> HttpTransport {
        let transport = HttpTransport::new(self.limits.clone()).with_keys(self.keys.clone()).secured(self.tls.clone());
        transport.calling(self.state.gate.entry().users())
    }

    /// Says farewell for a node whose actors have ended.
    async fn leave_as_successor(&self, members: Arc<Group>) {
        let mut environment = Environment::new(self.me.clone(), Rc::new(self.transport()), seed_of(None));
        environment.incarnation = incarnation();
        environment.acquainted = Some(1);
        environment.groups = vec![(Arc::new(GroupConfig::new(Gid::all())), members)];
        let MembershipSettings { detection, cluster, .. } = self.settings.membership.clone();
        environment.settings.membership.detection = detection;
        environment.settings.membership.cluster = cluster;
        let successor = node::start(environment);
        let _ = timeout(STOP_TIME + membership::FAREWELL, successor.farewell()).await;
        successor.close().await;
    }
}

/// Waits until the server of the node no longer accepts connections. A server that stops waits for its last responses. One of them can
/// be a stream of the node's events, which lasts as long as the node, so the node must not wait for the server's end.
async fn closed(mount: &Mount, me: &NodeAddr) {
    mount.served().await;
    // the address may lead here only from outside, or through a proxy, which can end before the server does
    let address = loop {
        if let Ok(Ok(connection)) = timeout(POLL_INTERVAL, TcpStream::connect(me.authority())).await
            && let (Ok(here), Ok(there)) = (connection.local_addr(), connection.peer_addr())
            && here.ip() == there.ip()
        {
            break there;
        }
        sleep(POLL_INTERVAL).await;
    };
    let is_refused = async || {
        let connected = timeout(REFUSAL_TIME, TcpStream::connect(address)).await;
        connected.is_ok_and(|connected| connected.is_err_and(|why| why.kind() == io::ErrorKind::ConnectionRefused))
    };
    loop {
        sleep(POLL_INTERVAL).await;
        if is_refused().await {
            sleep(REPLACEMENT).await;
            if is_refused().await {
                return;
            }
        }
    }
}

/// Logs once that no server serves the node, if that is so after a while. Never returns.
async fn warn_unserved(mount: &Mount, me: &NodeAddr) {
    if timeout(SERVER_WARNING_DELAY, mount.served()).await.is_err() {
        log::warn!(
            target: "chinwag::node",
            "no server serves the node {me}, so no other node can reach it; App::configure(node.mount()) makes yours do it"
        );
    }
    pending().await
}

/// Calls the node at its own address once it is served, and logs an error if something else answers there: other nodes would get the
/// same answer. A newcomer also hears of it from its seed, and the first node of a cluster from nobody else. Never returns.
async fn check_answerer(mount: &Mount, me: &NodeAddr, transport: HttpTransport) {
    mount.served().await;
    let answer = transport.call(me, Call::new(Gid::local(), "status", "get", vec!["sid".into()])).await;
    // its idle connection would keep the server's worker from ending
    drop(transport);
    if let Err(why) = answer
        && (why.kind == ErrorKind::BadAnswer || why.has_code(ErrorCode::NoSecret))
    {
        log::error!(
            target: "chinwag::node",
            "no other node can reach the node {me}, because something else answers there; if it is a route of the application, \
             mount the node under a prefix of its own ({why})"
        );
    }
    pending().await
}

/// A node that the first worker that serves it starts. Returned by [`Builder::start_on_worker`](crate::Builder::start_on_worker).
///
/// ```
/// use actix_web::{App, HttpServer};
/// use chinwag::Node;
/// # actix_web::rt::System::new().block_on(async {
/// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
/// # let address = listener.local_addr()?.to_string();
/// let node = Node::builder().mounted(address).start_on_worker().await?;
/// let mount = node.mount();
/// let server = HttpServer::new(move || App::new().configure(mount.clone())).auto_h2c(false).workers(1).listen(listener)?.run();
/// let serving = actix_web::rt::spawn(server);
/// let node = node.started().await?;
/// assert!(node.health().await.alive);
/// node.stop().await;
/// # serving.abort();
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct WorkerNode {
    mount: Mount,
    server: Server,
    /// `None` until the node has offered its actors.
    offered: watch::Receiver<Option<Offered>>,
}

/// Whether a node could offer the actors that it was to offer from its start.
type Offered = Result<(), Box<CallError>>;

impl fmt::Debug for WorkerNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerNode").field("address", &self.server.address).finish_non_exhaustive()
    }
}

impl WorkerNode {
    /// Returns what makes an application serve the node. See [`Node::mount`]; the first worker also starts the node.
    ///
    /// ```
    /// use actix_web::{App, HttpServer, web};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// # let address = listener.local_addr()?.to_string();
    /// let node = chinwag::Node::builder().mounted(address).start_on_worker().await?;
    /// let mount = node.mount();
    /// let app = move || App::new().route("/", web::get().to(async || "my shop")).configure(mount.clone());
    /// let server = HttpServer::new(app).auto_h2c(false).workers(1).listen(listener)?.run();
    /// # let serving = actix_web::rt::spawn(server);
    /// # node.started().await?.stop().await;
    /// # serving.abort();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn mount(&self) -> impl Fn(&mut web::ServiceConfig) + Clone + Send + Sync + 'static {
        let mount = self.mount.clone();
        move |config: &mut web::ServiceConfig| mount.configure(config)
    }

    /// Returns what reports the connections of the server to the node. See [`Node::on_connect`].
    ///
    /// ```
    /// use actix_web::{App, HttpServer};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// # let address = listener.local_addr()?.to_string();
    /// let node = chinwag::Node::builder().mounted(address).start_on_worker().await?;
    /// let mount = node.mount();
    /// let server = HttpServer::new(move || App::new().configure(mount.clone())).auto_h2c(false).on_connect(node.on_connect());
    /// # drop((server, listener));
    /// # node.begin_stop();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn on_connect(&self) -> impl Fn(&dyn Any, &mut Extensions) + Clone + Send + Sync + 'static {
        self.mount.on_connect()
    }

    /// Begins to stop the node, and returns at once. A node that no worker has served yet never starts.
    ///
    /// ```
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// # let address = listener.local_addr()?.to_string();
    /// let node = chinwag::Node::builder().mounted(address).start_on_worker().await?;
    /// node.begin_stop();
    /// // no worker has served it
    /// assert!(node.started().await.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn begin_stop(&self) {
        if let Some(node) = self.mount.node() {
            node.refuse_calls();
        }
        // a node that is gone no longer receives
        let _ = self.server.stop.send(());
    }

    /// Waits until a worker has started the node.
    ///
    /// # Errors
    /// [`StartError::Worker`] if the runtime ends before that, and [`StartError::Offer`] if the node cannot offer an actor.
    ///
    /// ```
    /// use actix_web::{App, HttpServer};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// # let address = listener.local_addr()?.to_string();
    /// let node = chinwag::Node::builder().mounted(address).start_on_worker().await?;
    /// let mount = node.mount();
    /// let server = HttpServer::new(move || App::new().configure(mount.clone())).auto_h2c(false).workers(1).listen(listener)?.run();
    /// let serving = actix_web::rt::spawn(server);
    /// let node = node.started().await?;
    /// assert!(node.health().await.alive);
    /// # node.stop().await;
    /// # serving.abort();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn started(&self) -> Result<Node, StartError> {
        let mut going = self.server.going.clone();
        let node = tokio::select! {
            biased;
            () = self.mount.served() => self.mount.node(),
            // it ended before it was served
            _ = going.wait_for(|gone| *gone) => None,
        };
        let handle = node.ok_or(StartError::Worker)?;
        let mut offered = self.offered.clone();
        let outcome = offered.wait_for(Option::is_some).await.map_err(|_| StartError::Worker)?.clone();
        if let Some(Err(why)) = outcome {
            return Err(StartError::Offer(why));
        }
        Ok(self.server.node(handle, self.mount.clone()))
    }
}
