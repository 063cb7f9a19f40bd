//! The place of a node in an application's own server.
//!
//! ```text
//! HttpServer::new(|| App::new().service(mine()).configure(node.mount())).auto_h2c(false)
//!   each worker makes its App    -> Mount::configure: the worker answers the node's requests
//!   the first of them            -> starts the node's actors, if the node lives on the worker; other nodes can now reach the
//!                                   node, so it joins
//!   the last of them ends        -> nobody can reach the node, so it says farewell
//! ```
//!
//! The node is the default service of the application, or of a scope that is the node's prefix. The application's own routes
//! therefore win in whatever order they are registered.
//!
//! The prefix is part of the node's address (the key `mountedAt`), and not of its identity. Under a prefix, a call must name its group.
//! Otherwise a caller that does not know the prefix `/shop`, and means the group `shop`, would reach a service of the node. Reference nodes
//! ignore the key, so they can answer a node with a prefix but cannot call it.

use std::{
    any::Any,
    sync::{Arc, OnceLock},
    time::Duration,
};

use actix_web::{dev::Extensions, rt::net::TcpStream, web};
use chinwag_actors::{crossing::Crossing, handle::NodeHandle};
use chinwag_protocol::{identity::NodeAddr, sync::Mutex};
use tokio::{runtime::Handle, sync::watch, time::timeout};

use crate::{
    http::{
        hosted::{self, LastMounted, MountPoint},
        kept::{Connection, Report},
        served::Served,
        socket::SocketOf,
        state::ServerState,
    },
    plan::Plan,
};

/// How long a node without a server waits for another, because an application may replace its server. Members that probe the
/// node meanwhile need a second to declare it dead.
pub(crate) const REPLACEMENT: Duration = Duration::from_millis(500);

/// The place of a node in an application's server.
#[derive(Clone)]
pub(crate) struct Mount(Arc<MountState>);

struct MountState {
    state: Arc<ServerState>,
    mount_point: MountPoint,
    node: OnceLock<NodeHandle>,
    /// What starts the node on the first worker, unless the node has been started.
    plan: Mutex<Option<Plan>>,
    workers: watch::Sender<usize>,
    /// Becomes true with the first worker, and stays so.
    served: watch::Sender<bool>,
}

/// Counts a worker until it and its last connection have ended.
struct Worker(Mount);

impl Worker {
    fn new(mount: &Mount) -> Worker {
        mount.0.workers.send_modify(|workers| *workers += 1);
        mount.0.served.send_replace(true);
        Worker(mount.clone())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.0.0.workers.send_modify(|workers| *workers -= 1);
    }
}

impl Mount {
    /// The place of a node that has yet to be started.
    pub(crate) fn new(state: Arc<ServerState>, mount_point: MountPoint, served: watch::Sender<bool>) -> Mount {
        let node = OnceLock::new();
        let plan = Mutex::default();
        let workers = watch::Sender::new(0);
        Mount(Arc::new(MountState { state, mount_point, node, plan, workers, served }))
    }

    /// What the requests of the node share.
    pub(crate) fn state(&self) -> &ServerState {
        &self.0.state
    }

    /// Records that the node runs.
    pub(crate) fn started(&self, node: NodeHandle) {
        // a node starts once
        let _ = self.0.node.set(node);
    }

    /// Makes the first worker start the node.
    pub(crate) fn start_with(&self, plan: Plan) {
        *self.0.plan.lock() = Some(plan);
    }

    /// Makes no worker start the node any more.
    pub(crate) fn cancel(&self) {
        self.0.plan.lock().take();
    }

    /// Returns the node, if it has been started.
    pub(crate) fn node(&self) -> Option<NodeHandle> {
        self.0.node.get().cloned()
    }

    /// Starts the node on the current thread, if a worker has to start it and none has.
    fn start_here(&self) {
        let mut plan = self.0.plan.lock();
        if let Some(plan) = plan.take() {
            self.started(plan.start());
        }
    }

    /// Makes a worker answer the node's requests.
    pub(crate) fn configure(&self, config: &mut web::ServiceConfig) {
        self.start_here();
        // a node that was stopped before it was served never starts
        let Some(node) = self.node() else { return };
        config.app_data(web::Data::new(node.clone())).app_data(LastMounted(node.addr().clone(), self.0.state.clone()));
        let held = Box::new(Worker::new(self));
        let served = Served { crossing: Crossing::new(&node), node, state: self.0.state.clone(), _held: held };
        let service = hosted::service(served, self.0.mount_point.clone());
        match self.0.mount_point.prefix.as_str() {
            "" => {
                let of_members = web::scope("/local").guard(hosted::of_members(self.0.state.clone()));
                config.service(of_members.default_service(service.clone())).default_service(service)
            }
            prefix => config.service(web::scope(prefix).default_service(service)),
        };
    }

    /// Returns a closure for [`HttpServer::on_connect`](actix_web::HttpServer::on_connect), which reports the end of connections
    /// that peers keep open, and records who is at their other ends.
    pub(crate) fn on_connect(&self) -> impl Fn(&dyn Any, &mut Extensions) + Clone + Send + Sync + 'static {
        let report = Arc::new(Report::new(|node: &NodeHandle, peer: NodeAddr| {
            let node = node.clone();
            // a worker whose runtime has ended reports nothing: the node notices with its next probe
            if let Ok(runtime) = Handle::try_current() {
                runtime.spawn(async move { node.probe_closed(peer).await });
            }
        }));
        let tls = self.0.mount_point.tls.clone();
        move |connection: &dyn Any, data: &mut Extensions| {
            // the answers of a link must not wait for each other; a socket that has failed says so when it is read
            let socket = connection.downcast_ref::<TcpStream>().or_else(|| tls.as_ref()?.socket_of_any(connection));
            let _ = socket.map(|socket| socket.set_nodelay(true));
            let identity = tls.as_ref().and_then(|tls| tls.identity_of_any(connection));
            let known = Connection::new(&report, None, identity, None, socket.map(SocketOf::new));
            #[cfg(unix)]
            if let Some(socket) = connection.downcast_ref::<tokio::net::UnixStream>() {
                // no user has the highest id
                known.set_user(socket.peer_cred().map_or(u32::MAX, |peer| peer.uid()));
            }
            data.insert(known);
        }
    }

    /// Waits until a worker has served the node.
    pub(crate) async fn served(&self) {
        // this cannot fail: the sender is in `self`
        let _ = self.0.served.subscribe().wait_for(|served| *served).await;
    }

    /// Waits until workers have served the node and all of them have ended.
    pub(crate) async fn deserted(&self) {
        self.served().await;
        let mut workers = self.0.workers.subscribe();
        loop {
            let _ = workers.wait_for(|workers| *workers == 0).await;
            if timeout(REPLACEMENT, workers.wait_for(|workers| *workers > 0)).await.is_err() {
                return;
            }
        }
    }
}
