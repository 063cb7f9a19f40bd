//! Serves a node over connections that this crate wraps, with or without TLS. `actix_web::HttpServer` can neither wrap them, nor read
//! changed certificates, nor keep clients that stall from using up its handshakes.

use std::{
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use actix_http::{Extensions, HttpService, error::DispatchError};
use actix_server::Server;
use actix_service::{ServiceFactoryExt as _, fn_service};
use actix_web::rt::net::TcpStream;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    accepted::{Accepted, Links},
    identity::Identity,
    kept::{Connection, Report},
    link::keep_alive,
    served::Served,
    server,
    socket::SocketOf,
    state::{KEEP_ALIVE, ServerState},
    upgrading::upgrade,
};
#[cfg(feature = "tls")]
use crate::tls::Handshakes;
use crate::tls::Tls;

/// The most threads for blocking work, which start on demand. Each name that a silent server is asked for holds one, and on Windows each
/// child holds two. The default of actix-server is 512 divided by the cores.
const MAX_BLOCKING_THREADS: usize = 4_096;

/// How many connections are accepted in addition to those that the node keeps. They wait for the node's thread or for a TLS handshake.
/// There are more of them than handshakes, so that clients that stall in a handshake keep nobody out.
const MAX_ARRIVING_CONNECTIONS: usize = 4_096;

/// Serves the node that `serve` starts on the thread of the only worker. `report` is called when a connection has ended that a peer kept
/// open.
pub(crate) fn listen(
    listener: TcpListener,
    tls: Option<Tls>,
    state: Arc<ServerState>,
    report: Report,
    serve: impl Fn() -> Option<Served> + Clone + Send + 'static,
) -> io::Result<Server> {
    let report = Arc::new(report);
    match tls {
        None => {
            let open = || |socket: TcpStream| std::future::ready(Ok(socket));
            let is_anywhere = listener.local_addr()?.ip().to_canonical().is_unspecified();
            let dialled =
                move |socket: &TcpStream| Some(is_anywhere.then(|| socket.local_addr())?.ok()?.ip().to_canonical());
            listen_over(listener, state, report, serve, open, move |socket| {
                (None, dialled(socket), SocketOf::new(socket))
            })
        }
        #[cfg(feature = "tls")]
        Some(tls) => {
            let shared = tls.clone();
            let open = move || {
                let handshakes = Handshakes::new(shared.clone());
                move |socket: TcpStream| {
                    let handshakes = handshakes.clone();
                    async move { handshakes.accept(socket).await }
                }
            };
            listen_over(listener, state, report, serve, open, move |stream| {
                (tls.identity(stream), None, SocketOf::new(stream.get_ref().0))
            })
        }
        #[cfg(not(feature = "tls"))]
        Some(tls) => match tls {},
    }
}

/// Serves a node over the streams that a worker opens over sockets. `ends` returns who is at the other end of a stream, at which
/// address it arrived, and its socket.
fn listen_over<O, T, N>(
    listener: TcpListener,
    state: Arc<ServerState>,
    report: Arc<Report>,
    serve: impl Fn() -> Option<Served> + Clone + Send + 'static,
    opens: impl Fn() -> O + Clone + Send + 'static,
    ends: impl Fn(&T) -> (Option<Identity>, Option<IpAddr>, SocketOf) + Clone + Send + 'static,
) -> io::Result<Server>
where
    O: Fn(TcpStream) -> N + Clone + 'static,
    N: Future<Output = io::Result<T>> + 'static,
    T: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let address = listener.local_addr()?;
    // The connections inherit this. Callers probe their links earlier, so this finds only those that are gone.
    keep_alive((&listener).into(), KEEP_ALIVE)?;
    // At the limit on open files, nobody can connect, and the node can neither call others nor store its state. So the connections that it
    // keeps leave a quarter of the files. Another thread accepts new ones while the node is busy, and may take half of that quarter.
    let files = crate::files::most_open().unwrap_or(usize::MAX);
    let most = state.connections.1.min(files - files / 4);
    let accepted = most.saturating_add(MAX_ARRIVING_CONNECTIONS).min(files - files / 8);
    let builder = Server::build()
        .workers(1)
        .worker_max_blocking_threads(MAX_BLOCKING_THREADS)
        .max_concurrent_connections(accepted)
        .shutdown_timeout(1)
        .disable_signals();
    let worker = move || {
        let links = Links::new(most, state.connections.0.clone(), state.slow.clone());
        let report = report.clone();
        let ends = ends.clone();
        let open = opens();
        let http = HttpService::build()
            .keep_alive(KEEP_ALIVE)
            // `heads.rs` limits the time of every head
            .client_request_timeout(Duration::ZERO)
            // a client that hangs up no longer waits for its answer
            .h1_allow_half_closed(false)
            .local_addr(address)
            .on_connect_ext(move |accepted: &Accepted<T>, data: &mut Extensions| {
                let (identity, dialled, socket) = ends(accepted.stream());
                data.insert(Connection::new(&report, Some(accepted.link().clone()), identity, dialled, Some(socket)));
            });
        let served = serve().map(Rc::new);
        let upgraded = served.clone();
        let http = http.upgrade(fn_service(move |(request, framed)| upgrade(request, framed, upgraded.clone())));
        let http = http.h1(server::service(served.clone()));
        fn_service(move |socket: TcpStream| {
            let peer: Option<SocketAddr> = socket.peer_addr().ok();
            // an answer must not wait until the one before it is acknowledged; a socket that has failed says so when it is read
            let _ = socket.set_nodelay(true);
            let opening = open(socket);
            let links = links.clone();
            async move {
                let stream = opening.await.map_err(DispatchError::Io)?;
                let accepted = links.accept(stream, peer).ok_or_else(|| {
                    log::warn!(target: "chinwag::http", "refused a connection: {most} others have calls under way");
                    DispatchError::Io(io::Error::other("too many connections"))
                })?;
                Ok((accepted, peer))
            }
        })
        .and_then(http)
    };
    Ok(builder.listen("chinwag", listener, worker)?.run())
}
