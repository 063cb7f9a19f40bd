//! [`Pool`]: the connections of a store, to whichever server of its URL is the primary.
//!
//! They live on a thread of their own. A handler that computes then stalls none, and a statement outlasts the host's wait for it:
//!
//! | the server has not answered in time | then |
//! |---|---|
//! | a new connection | the next server is tried, and this attempt goes on beside it |
//! | a read | the server has ended it by now, so the connection is closed; the next server is tried |
//! | a write | it may wait for a standby, and is never cancelled; the next server is tried |
//!
//! The connection of such a write counts until it has its answer, or until the server says that it no longer works on it. One connection
//! is kept from writes, for that question and for reads.

use std::{
    collections::BTreeSet,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    runtime::{Builder, Handle},
    sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch},
    time::{Instant, sleep, timeout},
};
use tokio_postgres::{Row, error::SqlState, types::Type};

use super::{
    connection::{Connection, Fault, Values},
    tls::Tls,
    url::Target,
};
use crate::store::backend::StoreError;

/// After how long without an answer a server counts as silent. It is a little more than the `statement_timeout` of a session.
const SILENCE: Duration = Duration::from_millis(3_500);

/// How long a new connection may take until the next server is tried. A guess.
const CONNECT_PATIENCE: Duration = Duration::from_secs(2);

/// After how long without a statement a connection is closed. A guess.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// How often idle connections and silent writes are looked at.
const PERIOD: Duration = Duration::from_secs(1);

const IS_WORKING: &str = "
    SELECT FROM pg_stat_get_activity($1::integer)
    WHERE extract(epoch FROM backend_start)::text = $2 AND wait_event IS DISTINCT FROM 'ClientRead'";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
    /// All kinds look for due rows and purge all the time. They take turns, or each would keep a connection.
    Listing,
    Purge,
}

impl Access {
    fn writes(self) -> bool {
        matches!(self, Access::Write | Access::Purge)
    }
}

pub(super) struct Pool {
    shared: Arc<Shared>,
    runtime: Handle,
    /// The thread ends with this.
    _alive: oneshot::Receiver<()>,
}

struct Shared {
    servers: Vec<Server>,
    tls: Tls,
    listings: Semaphore,
    /// The server that is tried first.
    current: watch::Sender<usize>,
    home: Mutex<Home>,
}

/// The database that the store uses.
#[derive(Default)]
struct Home {
    place: Option<[u64; 2]>,
    /// The servers that have had it.
    servers: BTreeSet<usize>,
    /// The latest timeline on which one of them was.
    timeline: u32,
}

impl Home {
    fn is_outdated(&self, connection: &Connection) -> bool {
        (1..self.timeline).contains(&connection.timeline)
    }
}

struct Server {
    target: Target,
    /// Each connection that is not idle has one of these, and one is opened only if none is idle.
    slots: Arc<Semaphore>,
    writers: Arc<Semaphore>,
    purges: Arc<Semaphore>,
    /// The one that was used last comes last, and is used next. The others can then be closed.
    idle: Mutex<Vec<(Connection, Instant)>>,
}

/// A connection in use, which returns to its server when this is dropped.
struct Lease {
    shared: Arc<Shared>,
    server: usize,
    connection: Option<Connection>,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Drop for Lease {
    fn drop(&mut self) {
        let idle = self.connection.take().filter(|connection| connection.is_idle);
        lock(&self.shared.servers[self.server].idle).extend(idle.map(|connection| (connection, Instant::now())));
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ended() -> StoreError {
    StoreError::new("the thread of its connections has ended")
}

impl Pool {
    pub(super) async fn start(targets: Vec<Target>, tls: Tls) -> Result<Pool, StoreError> {
        let server = |target: Target| {
            let [slots, writers, purges] =
                [target.connections, target.connections - 1, 1].map(Semaphore::new).map(Arc::new);
            Server { target, slots, writers, purges, idle: Mutex::default() }
        };
        let (servers, current, home) =
            (targets.into_iter().map(server).collect(), Default::default(), Mutex::default());
        let shared = Arc::new(Shared { servers, tls, listings: Semaphore::new(2), current, home });
        let ((mut running, _alive), (say, started), own) = (oneshot::channel(), oneshot::channel(), shared.clone());
        let run = move || {
            let runtime = Builder::new_current_thread().enable_all().build();
            drop(say.send(runtime.as_ref().map(|runtime| runtime.handle().clone()).map_err(StoreError::new)));
            let Ok(runtime) = runtime else { return };
            runtime.block_on(async {
                while timeout(PERIOD, running.closed()).await.is_err() {
                    own.close_idle(IDLE_TIME);
                }
            });
        };
        std::thread::Builder::new().name("chinwag-postgres".to_owned()).spawn(run).map_err(StoreError::new)?;
        Ok(Pool { shared, runtime: started.await.map_err(|_| ended())??, _alive })
    }

    pub(super) fn place(&self) -> Option<[u64; 2]> {
        lock(&self.shared.home).place
    }

    pub(super) fn close_idle(&self) {
        self.shared.close_idle(Duration::ZERO);
    }

    /// Runs a statement, or without values a script. If the future is dropped before that has a connection, it does not run.
    pub(super) async fn query(
        &self,
        access: Access,
        text: &'static str,
        values: Option<Values>,
    ) -> Result<Vec<Row>, Fault> {
        let (shared, (mut answer, answered)) = (self.shared.clone(), oneshot::channel());
        self.runtime.spawn(async move {
            let waiting = async {
                let turn = if access == Access::Listing { shared.listings.acquire().await.ok() } else { None };
                (turn, shared.lease(access).await)
            };
            let (_turn, lease) = tokio::select! {
                biased;
                () = answer.closed() => return,
                waited = waiting => waited,
            };
            drop(answer.send(match lease {
                Ok(lease) => lease.query(access, text, values).await,
                Err(why) => Err(why.into()),
            }));
        });
        answered.await.map_err(|_| ended())?
    }
}

impl Shared {
    fn close_idle(&self, time: Duration) {
        self.servers.iter().for_each(|server| lock(&server.idle).retain(|(_, since)| since.elapsed() < time));
    }

    /// Makes the next attempts begin at the server after this one.
    fn leave(&self, server: usize) {
        let next = (server + 1) % self.servers.len();
        self.current.send_if_modified(|current| *current == server && std::mem::replace(current, next) != next);
    }

    async fn lease(self: &Arc<Shared>, access: Access) -> Result<Lease, StoreError> {
        let (mut current, mut failures) = (self.current.subscribe(), Vec::new());
        while failures.len() < self.servers.len() {
            let server = *current.borrow_and_update();
            tokio::select! {
                biased;
                lease = self.lease_at(server, access) => match lease {
                    Ok(lease) => return Ok(lease),
                    Err(why) => {
                        let Target { host, port, .. } = &self.servers[server].target;
                        failures.push(format!("{host}, port {port}: {why}"));
                        self.leave(server);
                    }
                },
                _ = current.changed() => {}
            }
        }
        Err(StoreError::new(failures.join("; ")))
    }

    async fn lease_at(self: &Arc<Shared>, server: usize, access: Access) -> Result<Lease, StoreError> {
        let (Server { slots, writers, purges, .. }, mut _permits) = (&self.servers[server], Vec::new());
        for (bound, applies) in [(purges, access == Access::Purge), (writers, access.writes()), (slots, true)] {
            if applies {
                _permits.extend(bound.clone().acquire_owned().await);
            }
        }
        let mut lease = Lease { shared: self.clone(), server, connection: self.take_idle(server), _permits };
        if lease.connection.is_some() {
            return Ok(lease);
        }
        // a connection that takes longer than its statement waits serves the next one
        let connecting = tokio::spawn(async move {
            lease.connection = Some(lease.shared.connect(server).await?);
            Ok(lease)
        });
        connecting.await.map_err(|_| ended())?
    }

    fn take_idle(&self, server: usize) -> Option<Connection> {
        let (home, mut idle) = (lock(&self.home), lock(&self.servers[server].idle));
        let is_fit = |idle: &Connection| !idle.is_closed() && idle.place == home.place && !home.is_outdated(idle);
        std::iter::from_fn(|| idle.pop()).map(|(idle, _)| idle).find(is_fit)
    }

    async fn connect(&self, server: usize) -> Result<Connection, StoreError> {
        let Server { target, slots, .. } = &self.servers[server];
        let mut opening = pin!(timeout(target.connect_time, Connection::open(target, &self.tls)));
        let opened = match timeout(CONNECT_PATIENCE, &mut opening).await {
            Ok(opened) => opened,
            Err(_) => {
                self.leave(server);
                opening.await
            }
        };
        let fault = match opened {
            Ok(Ok(connection)) => return self.check_place(server, connection),
            Ok(Err(fault)) => fault,
            Err(_) => return Err(StoreError::new(format!("it has not answered within {:?}", target.connect_time))),
        };
        // a server that is full leaves the host the connections that it has
        let (began, has_others) = (Instant::now(), || slots.available_permits() + 1 < target.connections);
        while fault.is(&SqlState::TOO_MANY_CONNECTIONS) && began.elapsed() < PERIOD {
            match self.take_idle(server) {
                Some(idle) => return Ok(idle),
                None if has_others() => sleep(Duration::from_millis(5)).await,
                None => break,
            }
        }
        Err(fault.why)
    }

    /// Takes another database only where it has replaced the known one. On another server of the URL it is a copy, which lacks writes.
    /// So does a former primary that runs again.
    fn check_place(&self, server: usize, connection: Connection) -> Result<Connection, StoreError> {
        let mut home = lock(&self.home);
        if home.place != connection.place {
            if !home.servers.is_empty() && !home.servers.contains(&server) {
                return Err(StoreError::new(
                    "it has another database than the other servers, and is no standby of them",
                ));
            }
            *home = Home { place: connection.place, ..Home::default() };
        }
        if home.is_outdated(&connection) {
            return Err(StoreError::new(format!(
                "it is a former primary on timeline {}, and lacks the writes of timeline {}; make it a standby",
                connection.timeline, home.timeline
            )));
        }
        home.servers.insert(server);
        home.timeline = home.timeline.max(connection.timeline);
        Ok(connection)
    }

    /// Ends once the server says that this process does not work on a statement.
    async fn until_not_working(self: &Arc<Shared>, server: usize, process: [String; 2]) {
        let values: Values = process.into_iter().map(|text| (Box::new(text) as _, Type::TEXT)).collect();
        let is_working = async || {
            let mut lease = self.lease_at(server, Access::Read).await.ok()?;
            Some(
                !timeout(SILENCE, lease.connection.as_mut()?.query(IS_WORKING, Some(&values)))
                    .await
                    .ok()?
                    .ok()?
                    .is_empty(),
            )
        };
        while is_working().await != Some(false) {
            sleep(PERIOD).await;
        }
    }
}

impl Lease {
    async fn query(mut self, access: Access, text: &'static str, values: Option<Values>) -> Result<Vec<Row>, Fault> {
        let (shared, server, connection) = (&self.shared, self.server, self.connection.as_mut().ok_or_else(ended)?);
        let process = access.writes().then(|| connection.process.clone());
        let mut running = pin!(connection.query(text, values.as_ref()));
        let give_up_server = || {
            lock(&shared.servers[server].idle).clear();
            shared.leave(server);
        };
        if let Ok(outcome) = timeout(SILENCE, &mut running).await {
            if outcome.as_ref().is_err_and(|fault| fault.is(&SqlState::READ_ONLY_SQL_TRANSACTION)) {
                give_up_server();
            }
            return outcome;
        }
        give_up_server();
        if let Some(process) = process {
            tokio::select! {
                biased;
                outcome = running => return outcome,
                () = shared.until_not_working(server, process) => {}
            }
        }
        Err(StoreError::new(format!("it has not answered within {SILENCE:?}")).into())
    }
}
