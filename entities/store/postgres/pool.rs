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
//!
//! Statements wait in line for a connection. The first one starts a new connection, and takes whichever is free first. So a server
//! or a pooler that gives no more connections leaves the host those that it has.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use chinwag::actors::extension::Mutex;
use tokio::{
    runtime::{Builder, Handle},
    sync::{Mutex as FairMutex, Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch},
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};
use tokio_postgres::{Row, error::SqlState};

use super::{
    connection::{Connection, Fault},
    session::Values,
    tls::Tls,
    url::Target,
};
use crate::store::backend::StoreError;

/// After how long without an answer a server counts as silent. It is a little more than the `statement_timeout` of a session.
const SILENCE: Duration = Duration::from_millis(3_500);

/// How long a new connection may take until another one is opened, and the next server is tried. A guess.
const CONNECT_PATIENCE: Duration = Duration::from_secs(2);

/// After how long without a statement a connection is closed. A guess.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// How often idle connections and silent writes are looked at.
const PERIOD: Duration = Duration::from_secs(1);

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
    shared: Arc<PoolState>,
    runtime: Handle,
    /// The thread ends with this.
    _alive: oneshot::Receiver<()>,
}

struct PoolState {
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
    /// Each connection has one of these, also while it is being opened.
    slots: Arc<Semaphore>,
    writers: Arc<Semaphore>,
    purges: Arc<Semaphore>,
    /// The one that was used last comes last, and is used next. The others can then be closed.
    idle: Mutex<Vec<(Counted, Instant)>>,
    /// When a connection has last become idle.
    answered: Mutex<Option<Instant>>,
    /// Tells of a connection that has become idle, or has ended.
    freed: Notify,
    /// The first statement in line has the lock.
    line: FairMutex<Openings>,
}

/// A connection with its slot.
type Counted = (Connection, OwnedSemaphorePermit);

/// The connections that are being opened.
#[derive(Default)]
struct Openings {
    tasks: JoinSet<Result<(), Fault>>,
    /// When the last one began, unless one has succeeded since. The next one waits for [`CONNECT_PATIENCE`], if there are other connections.
    began: Option<Instant>,
}

impl Server {
    fn give_back(&self, counted: Option<Counted>) {
        if let Some(idle) = counted.filter(|(connection, _)| connection.is_idle) {
            *self.answered.lock() = Some(Instant::now());
            self.idle.lock().push((idle, Instant::now()));
        }
        self.freed.notify_one();
    }
}

/// A connection in use, which returns to its server when this is dropped.
struct Lease {
    shared: Arc<PoolState>,
    server: usize,
    counted: Option<Counted>,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.shared.servers[self.server].give_back(self.counted.take());
    }
}

fn ended() -> StoreError {
    StoreError::new("the thread of its connections has ended")
}

impl Pool {
    pub(super) async fn start(targets: Vec<Target>, tls: Tls) -> Result<Pool, StoreError> {
        let server = |target: Target| {
            let [slots, writers, purges] =
                [target.connections, target.connections - 1, 1].map(Semaphore::new).map(Arc::new);
            Server {
                target,
                slots,
                writers,
                purges,
                idle: Default::default(),
                answered: Default::default(),
                freed: Default::default(),
                line: Default::default(),
            }
        };
        let servers = targets.into_iter().map(server).collect();
        let current = Default::default();
        let home = Mutex::default();
        let shared = Arc::new(PoolState { servers, tls, listings: Semaphore::new(2), current, home });
        let (mut running, _alive) = oneshot::channel();
        let (say, started) = oneshot::channel();
        let own = shared.clone();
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
        self.shared.home.lock().place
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
        let shared = self.shared.clone();
        let (mut answer, answered) = oneshot::channel();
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

impl PoolState {
    fn close_idle(&self, time: Duration) {
        for server in &self.servers {
            server.idle.lock().retain(|(_, since)| since.elapsed() < time);
        }
    }

    /// Makes the next attempts begin at the server after this one.
    fn leave(&self, server: usize) {
        let next = (server + 1) % self.servers.len();
        self.current.send_if_modified(|current| *current == server && std::mem::replace(current, next) != next);
    }

    async fn lease(self: &Arc<PoolState>, access: Access) -> Result<Lease, StoreError> {
        let mut current = self.current.subscribe();
        let mut failures = Vec::new();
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

    async fn lease_at(self: &Arc<PoolState>, server: usize, access: Access) -> Result<Lease, StoreError> {
        let Server { writers, purges, .. } = &self.servers[server];
        let mut _permits = Vec::new();
        for (bound, applies) in [(purges, access == Access::Purge), (writers, access.writes())] {
            if applies {
                _permits.extend(bound.clone().acquire_owned().await);
            }
        }
        Ok(Lease { shared: self.clone(), server, counted: Some(self.wait_in_line(server).await?), _permits })
    }

    async fn wait_in_line(self: &Arc<PoolState>, server: usize) -> Result<Counted, StoreError> {
        let Server { target, slots, freed, line, .. } = &self.servers[server];
        let Openings { tasks, began } = &mut *line.lock().await;
        // a failure that nobody has waited for may be long over
        while let Some(opened) = tasks.try_join_next() {
            began.take_if(|_| matches!(opened, Ok(Ok(()))));
        }
        let mut refusal = None::<(Fault, Instant)>;
        loop {
            if let Some(idle) = self.take_idle(server) {
                return Ok(idle);
            }
            let has_none = slots.available_permits() + tasks.len() >= target.connections;
            if let Some((fault, _)) = refusal.take_if(|(_, end)| has_none || *end <= Instant::now()) {
                return Err(fault.why);
            }
            began.take_if(|began| began.elapsed() >= CONNECT_PATIENCE || has_none && tasks.is_empty());
            if began.is_none()
                && refusal.is_none()
                && let Ok(slot) = slots.clone().try_acquire_owned()
            {
                *began = Some(Instant::now());
                tasks.spawn(self.clone().open(server, slot));
            }
            let next = refusal.as_ref().map(|(_, end)| *end).or(began.map(|began| began + CONNECT_PATIENCE));
            tokio::select! {
                biased;
                Some(opened) = tasks.join_next() => {
                    match opened.map_err(|_| ended())? {
                        Ok(()) => *began = None,
                        // a server that is full, or has another password, still serves the connections that are open
                        Err(fault) if fault.refusal.is_some() => refusal = Some((fault, Instant::now() + PERIOD)),
                        Err(fault) => return self.take_idle(server).ok_or(fault.why),
                    }
                }
                () = freed.notified() => {}
                () = sleep_until(next.unwrap_or_else(|| Instant::now() + PERIOD)) => {}
            }
        }
    }

    fn take_idle(&self, server: usize) -> Option<Counted> {
        let home = self.home.lock();
        let mut idle = self.servers[server].idle.lock();
        let is_fit = |(idle, _): &Counted| !idle.is_closed() && idle.place == home.place && !home.is_outdated(idle);
        std::iter::from_fn(|| idle.pop()).map(|(idle, _)| idle).find(is_fit)
    }

    /// Adds an idle connection.
    async fn open(self: Arc<PoolState>, server: usize, slot: OwnedSemaphorePermit) -> Result<(), Fault> {
        let Server { target, answered, .. } = &self.servers[server];
        let began = Instant::now();
        let mut opening = pin!(timeout(target.connect_time, Connection::open(target, &self.tls)));
        let opened = match timeout(CONNECT_PATIENCE, &mut opening).await {
            Ok(opened) => opened,
            Err(_) => {
                if *answered.lock() < Some(began) {
                    self.leave(server);
                }
                opening.await
            }
        };
        let late = |_| StoreError::new(format!("it has not answered within {:?}", target.connect_time));
        match opened.map_err(late) {
            // a pooler that is full lets a connection wait, and serves the others
            Err(_) if *answered.lock() > Some(Instant::now() - PERIOD) => {}
            opened => self.servers[server].give_back(Some((self.check_place(server, opened??)?, slot))),
        }
        Ok(())
    }

    /// Takes another database only where it has replaced the known one. On another server of the URL it is a copy, which lacks writes.
    /// So does a former primary that runs again.
    fn check_place(&self, server: usize, connection: Connection) -> Result<Connection, StoreError> {
        let mut home = self.home.lock();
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

    /// Ends once the server says that a query for the locks of a write has no row.
    async fn until_not_working(self: &Arc<PoolState>, server: usize, locks: &str) {
        let is_working = async || {
            let mut lease = self.lease_at(server, Access::Read).await.ok()?;
            timeout(SILENCE, lease.counted.as_mut()?.0.has_row(locks)).await.ok()?.ok()
        };
        while is_working().await != Some(false) {
            sleep(PERIOD).await;
        }
    }
}

impl Lease {
    async fn query(mut self, access: Access, text: &'static str, values: Option<Values>) -> Result<Vec<Row>, Fault> {
        let shared = &self.shared;
        let server = self.server;
        let (connection, _) = self.counted.as_mut().ok_or_else(ended)?;
        let locks = access.writes().then(|| connection.session.locks());
        let mut running = pin!(connection.query(text, values.as_ref(), access.writes()));
        let give_up_server = || {
            shared.servers[server].idle.lock().clear();
            shared.leave(server);
        };
        if let Ok(outcome) = timeout(SILENCE, &mut running).await {
            if outcome.as_ref().is_err_and(|fault| fault.is(&SqlState::READ_ONLY_SQL_TRANSACTION)) {
                give_up_server();
            }
            return outcome;
        }
        give_up_server();
        if let Some(locks) = locks {
            tokio::select! {
                biased;
                outcome = running => return outcome,
                () = shared.until_not_working(server, &locks) => {}
            }
        }
        Err(StoreError::new(format!("it has not answered within {SILENCE:?}")).into())
    }
}
