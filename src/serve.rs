//! Starts a node on threads of its own, serves its requests, and ends it.
//!
//! ```text
//! the runtime that starts the node   binds the socket, and holds a task that stops the node when the runtime ends
//! the server's worker                runs the actors and answers HTTP requests, so that a call crosses no thread
//! the thread `chinwag-node`          drives the server; after a stop it says farewell, lets calls finish, and ends the rest
//! ```

use std::{
    cell::Cell,
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    path::PathBuf,
    sync::{Arc, OnceLock, mpsc as mpsc_std},
    time::{Duration, Instant},
};

use actix_web::dev::ServerHandle as HttpHandle;
use chinwag_actors::{
    crossing::Crossing,
    environment::NewPart,
    handle::{NodeHandle, ending::CALLS_TIME},
    service::AnyService,
};
use chinwag_protocol::{
    call::CallError,
    host,
    identity::NodeAddr,
    lifecycle::FAREWELL_TIME,
    sync::Mutex,
    value::{Object, Value},
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::sleep,
};

#[cfg(feature = "dashboard")]
use crate::http::dashboard::access::Dashboard;
#[cfg(feature = "tls")]
use crate::tls::TlsError;
use crate::{
    config::{Config, ConfigError},
    data::{self, DataError},
    ending::{Closing, RuntimeGuard},
    faults::Faults,
    http::{
        gate::{Entry, Gate},
        health,
        hosted::MountPoint,
        hosts::Hosts,
        kept::Report,
        listen::listen,
        owner::Owner,
        pages::Origins,
        port::Port,
        served::Served,
        state::ServerState,
        users::Users,
    },
    keyring,
    keys::Keys,
    launcher::Children,
    mount::Mount,
    node::Node,
    plan::{Plan, seed_of},
    replace::create_folder,
    server_handle::ServerHandle,
    store,
    tls::Tls,
};

/// The stack of the thread that drives the server, in bytes. The actors run on another thread.
const STACK: usize = 512 << 10;

/// How long a spawned node waits for its port. A node that has answered `status.stop` keeps it while it says farewell and its calls end.
const ENDING_PORT_TIME: Duration = CALLS_TIME.saturating_add(FAREWELL_TIME);

/// What a node is started with.
pub(crate) struct Setup {
    pub config: Config,
    pub services: Vec<AnyService>,
    pub distributed: Vec<AnyService>,
    pub parts: Vec<NewPart>,
    pub children: Children,
    /// Seeds the node's generator; `None` draws the seed from the operating system.
    pub seed: Option<u64>,
    pub report: Report,
}

impl Setup {
    /// Creates the folder for values, if the node keeps any, and adds the service that uses it.
    pub(crate) fn open_store(&mut self) -> Result<Option<store::StoreLoad>, StartError> {
        let Some(folder) = &self.config.store else { return Ok(None) };
        create_folder(folder).map_err(|why| StartError::Store(folder.clone(), why))?;
        let (service, load) = store::service(folder);
        // a service of the application can take its place
        self.services.insert(0, service);
        self.children.store = Some(folder.clone());
        Ok(Some(load))
    }

    /// Reads the files for TLS, if the node has any, and makes the nodes that it spawns use them.
    pub(crate) fn open_tls(&mut self) -> Result<Option<Tls>, StartError> {
        #[cfg(feature = "tls")]
        if let Some(files) = &self.config.tls {
            self.children.inherited.arguments.extend(files.arguments());
            return Ok(Some(Tls::open(files)?));
        }
        Ok(None)
    }

    /// Lets callers make the node's network worse, if its owner allows it.
    pub(crate) fn allow_faults(&mut self) -> Option<Faults> {
        let faults = self.config.chaos.then(Faults::default)?;
        self.services.push(faults.service());
        Some(faults)
    }

    /// Reads the keys of the node, and returns who may call it.
    pub(crate) fn open_keys(&mut self) -> Result<Entry, StartError> {
        let config = &self.config;
        let keys = Keys::open(&config.secrets).map_err(ConfigError::from)?;
        let admitted = config.admit.iter().map(IpAddr::to_canonical).collect();
        let remote = config.remote_rights();
        self.children.keys = keys.clone();
        self.children.inherited.add(config);
        if let Some(keys) = &keys {
            self.services.push(keyring::service(keys.clone()));
        }
        Ok(Entry { keys, admitted, remote, owner: None })
    }
}

/// Checks the configuration, finds the node's owner, and returns the address to bind. On a node that other machines reach, rumors have the
/// rights of callers there.
pub(crate) fn checked_address(config: &mut Config, entry: &mut Entry) -> Result<SocketAddr, StartError> {
    config.settings.membership.detection.check().map_err(ConfigError::from)?;
    let address = config.bind_address()?;
    if !config.is_open() {
        let not_checked = |why: io::Error| match why.kind() {
            io::ErrorKind::AddrNotAvailable => StartError::NotOurs(address.ip()),
            _ => StartError::Bind(address, why),
        };
        let users =
            if config.all_users { Users::All } else { Users::of_this_process(address.ip()).map_err(not_checked)? };
        entry.owner = Some(Owner::of(users, &config.allowed_hosts));
    }
    if !address.ip().is_loopback() {
        config.settings.rumors = entry.remote;
    }
    let has_tools = config.secrets.tools.is_some();
    #[cfg(feature = "tls")]
    let has_tools = has_tools || config.tls.is_some();
    // callers on other machines and tools may have fewer rights than the owner, whose objects their code must not reach
    config.settings.scripts.shared_with_owner &= !config.remote_code && !has_tools;
    Ok(address)
}

/// Returns whether another node has spawned this one, and waits for its callback.
fn is_spawned(config: &Config) -> bool {
    matches!(config.on_start, Some(Value::Function(_)))
}

/// Opens the socket on which a node listens, and waits for a time while its port is taken.
async fn open_when_free(address: SocketAddr, patience: Duration) -> io::Result<Port> {
    let began = Instant::now();
    loop {
        match Port::open(address) {
            Err(why) if why.kind() == io::ErrorKind::AddrInUse && began.elapsed() < patience => {
                sleep(patience / 100).await
            }
            opened => return opened,
        }
    }
}

/// Says once who can call a node that has no secret.
pub(crate) fn say_open(config: &Config, entry: &Entry) {
    // the node that spawned this one has said it
    if config.is_protected() || is_spawned(config) {
        return;
    }
    let said = match entry.users() {
        Users::Unknown if config.allowed_hosts.is_empty() => {
            return log::warn!(
                target: "chinwag::access",
                "this system does not say who calls, so every user of this machine can call this node; --secret-file closes it, and \
                 --all-users accepts that"
            );
        }
        _ if config.insecure => "everybody who reaches this node can call it; --secret-file closes it",
        _ if !config.allowed_hosts.is_empty() => {
            "with --allow-host, every user of this machine and every caller of a proxy can call this node; --secret-file closes it"
        }
        Users::Owner(_) => "only this user and root can call this node; --all-users or --secret-file admits others",
        Users::All | Users::Unknown => "every user of this machine can call this node; --secret-file closes it",
    };
    log::info!(target: "chinwag::access", "{said}");
}

/// Binds the socket, starts the actors, and waits until the node listens.
pub(crate) async fn start(mut setup: Setup) -> Result<Node, StartError> {
    let store = setup.open_store()?;
    let mut entry = setup.open_keys()?;
    let tls = setup.open_tls()?;
    let faults = setup.allow_faults();
    let Setup { mut config, services, distributed, parts, children, seed, report } = setup;
    let asked = checked_address(&mut config, &mut entry)?;
    let bind = |why| not_bound(asked, why);
    let patience = if is_spawned(&config) { ENDING_PORT_TIME } else { Duration::ZERO };
    let port = open_when_free(asked, patience).await.map_err(bind)?;
    let listener = port.listener().map_err(bind)?;
    let running = Arc::new(OnceLock::new());
    let checks = config.health_port.map(|port| {
        let address = SocketAddr::new(asked.ip(), port);
        let listen = |port: Port| Ok(Listening { server: health::listen(port.listener()?, running.clone())?, port });
        Port::open(address).and_then(listen).map_err(|why| not_bound(address, why))
    });
    let checks = checks.transpose()?;
    let address = listener.local_addr().map_err(bind)?;
    let me = config.advertise.clone().unwrap_or_else(|| {
        NodeAddr::new(config.ip.clone().unwrap_or_else(|| Config::DEFAULT_IP.to_owned()), address.port())
    });
    if let Some(folder) = &config.store {
        store::tighten(folder, &me);
    }
    // a proxy may serve the node under a prefix, which is then part of the advertised address
    let prefix = me.prefix().to_owned();
    let me = me.with_extra(extra(&config)).with_prefix(&prefix);
    #[cfg(feature = "tls")]
    if let Some(warning) = tls.as_ref().and_then(|tls| tls.warning_for(&me)) {
        log::warn!(target: "chinwag::tls", "{warning}");
    }

    let mut hosts = hosts(&me, asked.ip(), &config);
    hosts.origins = Origins::read(&config.allowed_origins).map_err(ConfigError::Origin)?;
    let keys = entry.keys.clone();
    let gate = Gate::new(entry, &me, address.port());
    #[cfg(feature = "dashboard")]
    let gate = gate.with_dashboard(Dashboard::new(config.dashboard, &me, tls.is_some()));
    let state = Arc::new(ServerState::new(hosts, gate, config.limits.clone(), me.sid(), &config.settings));
    let (stop, stops) = mpsc::unbounded_channel();
    let (ready, started) = oneshot::channel();
    let (closed, all_closed) = oneshot::channel();
    let durable = config.data_dir.as_deref().map(|folder| data::open(folder, &me)).transpose()?;
    let plan = Plan {
        system: actix_web::rt::System::try_current(),
        me,
        has_lasting_address: asked.port() != 0 || config.advertise.is_some(),
        limits: config.limits.clone(),
        tls: tls.clone(),
        kept_links: config.kept_links,
        settings: config.settings.clone(),
        services,
        distributed,
        parts,
        children,
        seed: seed_of(seed),
        keys,
        durable,
        faults,
        stop: stop.clone(),
        reachable: None,
        lost: None,
        server: state.clone(),
        store,
    };
    let mount_point = MountPoint { prefix: String::new(), open: config.is_open(), tls: tls.clone() };
    let mount = Mount::new(state.clone(), mount_point, watch::Sender::new(false));
    let server = serve(listener, tls, state.clone(), Start { plan, ready, closed }, report).map_err(bind)?;
    let http = Listening { server, port };
    let (gone, going) = watch::channel(false);
    let (alive, ended) = mpsc_std::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(StartError::Thread)?;
    let node_running = running.clone();
    let served = state.clone();
    let serving = move || {
        runtime.block_on(until_stopped(http, checks, served, stops, node_running, all_closed, gone));
        runtime.shutdown_background();
        drop(alive);
    };
    let thread = std::thread::Builder::new().name("chinwag-node".to_owned()).stack_size(STACK);
    thread.spawn(serving).map_err(StartError::Thread)?;
    tokio::spawn(RuntimeGuard::new(stop.clone(), ended).until_over(going.clone()));
    // the worker starts the actors before it serves its first request
    let handle = started.await.map_err(|_| StartError::Worker)?;
    let _ = running.set(handle.clone());
    mount.started(handle.clone());
    say_open(&config, state.gate.entry());
    let server = ServerHandle::new(address, handle.clone(), stop, going);
    Ok(Node::new(handle, server, mount))
}

/// Says why a node cannot listen at an address.
pub(crate) fn not_bound(address: SocketAddr, why: io::Error) -> StartError {
    match why.kind() {
        io::ErrorKind::AddrInUse => StartError::PortTaken(address),
        io::ErrorKind::AddrNotAvailable => StartError::NotOurs(address.ip()),
        _ => StartError::Bind(address, why),
    }
}

/// What a node tells others in addition to its address.
fn extra(config: &Config) -> Object {
    let mut extra = config.extra.clone();
    // an `onStart` written by a person belongs to the configuration; a function is the spawning node's callback
    if let Some(on_start @ Value::String(_)) = &config.on_start {
        extra.insert("onStart", on_start.clone());
    }
    extra
}

fn hosts(me: &NodeAddr, bound: IpAddr, config: &Config) -> Hosts {
    let names = [Some(me.ip().to_owned()), config.ip.clone(), Some(bound.to_string())];
    let names =
        names.iter().flatten().chain(&config.allowed_hosts).map(|name| host::canonical(name).into_owned()).collect();
    Hosts::new(names, bound.is_unspecified(), me.authority())
}

/// What the worker starts the actors with, and what it tells this module.
struct Start {
    plan: Plan,
    ready: oneshot::Sender<NodeHandle>,
    /// Dropped with the worker's thread.
    closed: oneshot::Sender<()>,
}

thread_local! {
    /// Dropped after all tasks of a worker, so that its connections are closed by then, and the actors on its thread have stopped.
    static UNTIL_THREAD_ENDS: Cell<Option<oneshot::Sender<()>>> = const { Cell::new(None) };
}

/// Starts the server with one worker, on whose thread the node's actors run, so that a call crosses no thread.
fn serve(
    listener: TcpListener,
    tls: Option<Tls>,
    state: Arc<ServerState>,
    start: Start,
    report: Report,
) -> io::Result<actix_web::dev::Server> {
    let start = Arc::new(Mutex::new(Some(start)));
    let running: Arc<OnceLock<NodeHandle>> = Arc::default();
    let serving = state.clone();
    listen(listener, tls, serving, report, move || {
        // the actors of a worker that died are gone; its successor serves their addresses, whose calls fail with `Crashed`
        if let Some(Start { plan, ready, closed }) = start.lock().take() {
            let node = running.get_or_init(|| plan.start());
            node.set_being_built(true);
            // an error means that nobody waits for the node to start
            let _ = ready.send(node.clone());
            UNTIL_THREAD_ENDS.set(Some(closed));
        }
        // there is none if the first worker died while it started the node
        let node = running.get().cloned()?;
        Some(Served { crossing: Crossing::new(&node), node, state: state.clone(), _held: Box::new(()) })
    })
}

/// A server and its port.
struct Listening {
    server: actix_web::dev::Server,
    port: Port,
}

impl Listening {
    /// Runs the server until it is stopped, and then frees its port.
    async fn run(self) -> io::Result<()> {
        let served = self.server.await;
        drop(self.port);
        served
    }
}

/// Serves until the node is told to stop. Then winds it down, and ends the server.
async fn until_stopped(
    http: Listening,
    checks: Option<Listening>,
    state: Arc<ServerState>,
    mut stops: mpsc::UnboundedReceiver<()>,
    running: Arc<OnceLock<NodeHandle>>,
    closed: oneshot::Receiver<()>,
    gone: watch::Sender<bool>,
) {
    let handle: HttpHandle = http.server.handle();
    let checks = checks.map(|checks| (checks.server.handle(), tokio::spawn(checks.run())));
    let closing = async {
        stops.recv().await;
        if let Some(node) = running.get() {
            node.wind_down(&Closing(&state, Some(&handle))).await;
            // The end of the worker drops the actors in any order, and some would still take messages after the node is gone.
            let _ = tokio::time::timeout(CALLS_TIME, node.close()).await;
        }
        handle.stop(false).await;
    };
    let (served, ()) = tokio::join!(http.run(), closing);
    if let Err(why) = served {
        log::error!(target: "chinwag::http", cause:% = why; "the server ended: {why}");
    }
    if let Some((handle, running)) = checks {
        // the end of the task shows that the port is free
        let _ = tokio::join!(handle.stop(false), running);
    }
    // the server does not wait for its worker, so this waits until the sender is dropped with the worker's thread
    let _ = tokio::time::timeout(CALLS_TIME, closed).await;
    // an error means that nobody waits for the end
    let _ = gone.send(true);
}

/// Why a node did not start.
///
/// ```
/// use chinwag::{Node, StartError};
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let first = Node::builder().port(0).start().await.unwrap();
/// let second = Node::builder().port(first.addr().port()).start().await;
/// assert!(matches!(second, Err(StartError::PortTaken(_))));
/// # first.stop().await;
/// # });
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is not valid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Another program listens on the port.
    #[error("port {port} is taken: another program listens on {0}", port = .0.port())]
    PortTaken(SocketAddr),
    /// The address belongs to another machine.
    #[error("{0} is not an address of this machine")]
    NotOurs(IpAddr),
    /// The socket cannot be bound for another reason.
    #[error("cannot listen on {0}: {1}")]
    Bind(SocketAddr, #[source] io::Error),
    /// The files for TLS cannot be used.
    #[cfg(feature = "tls")]
    #[error("TLS: {0}")]
    Tls(#[from] TlsError),
    /// The folder for the node's state cannot be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The folder for values cannot be created.
    #[error("cannot create the folder {folder}: {1}", folder = .0.display())]
    Store(PathBuf, #[source] io::Error),
    /// The node is to run on the worker of an application's server, and has no address there.
    #[error("a node on a worker needs the address of its server: Builder::mounted states it")]
    NotMounted,
    /// The system cannot start the node's thread, or a runtime on it.
    #[error("cannot start a thread for the node: {0}")]
    Thread(#[source] io::Error),
    /// The node cannot offer an actor that it was to offer from the start.
    #[error("the node cannot offer an actor: {0}")]
    Offer(#[source] Box<CallError>),
    /// The node's thread ended before the node had started.
    #[error("the node's thread ended before the node had started")]
    Worker,
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::call::Rights;

    use super::*;

    #[test]
    fn rumors_have_the_rights_of_remote_callers_on_a_node_that_other_machines_reach() {
        for (ip, rights) in [("127.0.0.1", Rights::ALL), ("192.0.2.1", Rights::CALL.or(Rights::PROTOCOL))] {
            let mut config = Config { ip: Some(ip.into()), insecure: true, ..Config::default() };
            let mut entry = Entry { keys: None, admitted: Vec::new(), remote: config.remote_rights(), owner: None };
            checked_address(&mut config, &mut entry).unwrap();
            assert_eq!(config.settings.rumors, rights);
        }
    }
}
