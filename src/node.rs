//! A node that runs in this program, with an HTTP interface.

mod handle;

use std::{any::Any, fmt, path::PathBuf};

use actix_web::{dev::Extensions, web};
use chinwag_actors::handle::NodeHandle;

use crate::{
    keys::{Keys, SecretError},
    mount::Mount,
    server_handle::ServerHandle,
};

/// A running node: its actors, and the socket through which other nodes reach them.
///
/// The methods that call services are those of the node's [`handle`](Node::handle), which describes them in full. `Node`
/// adds the socket and waits for the node's end. Dropping a `Node` does not stop the node.
///
/// ```
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let node = chinwag::Node::builder().port(0).start().await?;
/// let sids = node.group("all").status().get("sid").await?;
/// # let _ = sids;
/// node.stop().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct Node {
    handle: NodeHandle,
    server: ServerHandle,
    mount: Mount,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.handle.fmt(f)
    }
}

impl AsRef<NodeHandle> for Node {
    fn as_ref(&self) -> &NodeHandle {
        &self.handle
    }
}

impl Node {
    pub(crate) fn new(handle: NodeHandle, server: ServerHandle, mount: Mount) -> Node {
        Node { handle, server, mount }
    }

    /// The handle of the node's actors. It makes calls without a socket, and is what a service gets from its
    /// [`Scope`](crate::Scope).
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let handle = node.handle().clone();
    /// let served = tokio::spawn(async move { handle.status().counts().await }).await??;
    /// assert_eq!(served, 1);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    /// The node's socket.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// assert!(node.server().address().ip().is_loopback());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn server(&self) -> &ServerHandle {
        &self.server
    }

    /// Returns what makes an application's own server serve the node. Each worker of the server passes it to
    /// [`App::configure`](actix_web::App::configure).
    ///
    /// ```
    /// use actix_web::{App, HttpServer, web};
    /// use chinwag::{Node, NodeHandle};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// # let address = listener.local_addr()?.to_string();
    /// // a handler of the application's own
    /// async fn members(node: web::Data<NodeHandle>) -> actix_web::Result<String> {
    ///     let members = node.group("all").members().await.map_err(actix_web::error::ErrorInternalServerError)?;
    ///     Ok(format!("{} nodes", members.len()))
    /// }
    ///
    /// let node = Node::builder().mounted(address).start().await?;
    /// let mount = node.mount();
    /// let app = move || App::new().route("/members", web::get().to(members)).configure(mount.clone());
    /// let server = HttpServer::new(app).auto_h2c(false).listen(listener)?.run();
    /// # let serving = actix_web::rt::spawn(server);
    /// # node.stop().await;
    /// # serving.abort();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// A node without a prefix is the application's default service: it gets every `POST` and `PUT` for which the application has no
    /// route, whatever was registered first. A `POST` that names no service of the node is answered with status 404.
    /// The default service that is registered last replaces the others. If that is the application's, the node still gets the requests of
    /// members for its own services under `/local`, but no other calls by plain HTTP. Such an application can mount the node under a prefix
    /// (see [`Builder::mounted`](crate::Builder::mounted)). So can one with a route for all paths, such as a directory of files at `/`, and
    /// it registers the node first.
    ///
    /// The node checks `Host`, `Origin` and signatures as it does on a server of its own. It answers other machines only if it has a
    /// [secret](crate::Builder::secret_file) or TLS, or was built with [`insecure`](crate::Builder::insecure). The server's TLS and the
    /// application's middleware apply to the node's requests, too.
    ///
    /// Without any of these, the node admits only its own user and root, and refuses requests that a proxy has marked as forwarded. To
    /// know the user, a server that listens at every address or on a Unix socket (`listen_uds`) needs [`on_connect`](Node::on_connect).
    /// A test that calls the node's paths without a server needs [`all_users`](crate::Builder::all_users).
    ///
    /// Other nodes call by plain HTTP, so a server with TLS needs a second, plain address for them, unless the nodes have TLS, too
    /// (`Builder::tls`, with the feature `tls`). The server's certificate is then that of the node, its rustls configuration asks
    /// clients for a certificate, and it needs [`on_connect`](Node::on_connect), by which the node knows them. The node answers only
    /// clients with a certificate of its cluster, and the application can admit others.
    ///
    /// Handlers of the application get the node as `web::Data<NodeHandle>`. A node with a server of its own can be mounted as
    /// well, and then answers on both.
    pub fn mount(&self) -> impl Fn(&mut web::ServiceConfig) + Clone + Send + Sync + 'static {
        let mount = self.mount.clone();
        move |config: &mut web::ServiceConfig| mount.configure(config)
    }

    /// Returns a closure for [`HttpServer::on_connect`](actix_web::HttpServer::on_connect) of the server that serves the node.
    ///
    /// Members keep connections open to each other. With this closure, the node probes a member at once when such a
    /// connection closes, so it notices within milliseconds that the member's process has ended. Without it, the node
    /// notices with its next probe, after a second or two. A node without a secret or TLS also asks the system for its
    /// caller's user only once for each connection then, and not for each request.
    ///
    /// The closure also sets `TCP_NODELAY`. Without that, a quick answer can wait behind an earlier one.
    ///
    /// ```
    /// use actix_web::{App, HttpServer};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// let mount = node.mount();
    /// let server = HttpServer::new(move || App::new().configure(mount.clone())).auto_h2c(false).on_connect(node.on_connect());
    /// # drop(server);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn on_connect(&self) -> impl Fn(&dyn Any, &mut Extensions) + Clone + Send + Sync + 'static {
        self.mount.on_connect()
    }

    /// Reads the files of the node's secrets again, and uses what has changed in them. Returns the files that have changed. The files for
    /// TLS need no such call: a node notices when they change.
    ///
    /// # Errors
    /// [`SecretError`] if one of the files cannot be read or is not valid. The node then goes on with the secrets that it has.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// // this node has no secrets
    /// assert!(node.read_secrets()?.is_empty());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn read_secrets(&self) -> Result<Vec<PathBuf>, SecretError> {
        self.mount.state().gate.keys().map_or_else(|| Ok(Vec::new()), Keys::read_again)
    }

    /// Stops the node, and waits until it is gone.
    ///
    /// The node runs no call that arrives from now on. It says farewell to the other members, finishes the calls under
    /// way, closes its socket, and ends its actors. Calls that take longer than 1.5 s are abandoned.
    ///
    /// The service method `status.stop` and `begin_stop`, of the [server](ServerHandle::begin_stop) or of the
    /// [handle](NodeHandle::begin_stop), begin to stop the node in the same way and do not wait. [`stopped`](Node::stopped)
    /// waits for the end of a stop that anyone began.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.stop().await;
    /// assert!(node.status().counts().await.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn stop(&self) {
        self.server.begin_stop();
        self.stopped().await;
    }

    /// Drains the node, and waits until it is gone. The node leaves the members that get messages for
    /// [any member or by key](crate::GroupActor), finishes the work that it has, hands its state over, and then stops. So nothing is
    /// lost when nodes are restarted one after another. The program `chinwag` does this at SIGTERM. [`not_handed_over`](Node::not_handed_over) then
    /// says what the node had to take with it.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = chinwag::Node::builder().port(0).start().await?;
    /// node.drain().await;
    /// assert!(node.status().counts().await.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn drain(&self) {
        if self.handle.begin_drain().await.is_err() {
            // its actors have ended, and only the rest is left to end
            self.server.begin_stop();
        }
        self.stopped().await;
    }

    /// Waits until the node is gone, whether this program, another node or the end of its runtime stops it.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let node = chinwag::Node::builder().port(0).start().await?;
    /// node.status().get("sid").await?;
    /// node.handle().begin_stop().await?;
    /// node.stopped().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn stopped(&self) {
        self.server.stopped().await;
    }
}
