//! [`Connection`]: one connection to a primary, or to a pooler in front of it.

use std::{
    error::Error,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    net::{TcpStream, lookup_host},
    task::AbortHandle,
    time::timeout,
};
use tokio_postgres::{
    Client, NoTls, Row, SimpleQueryMessage, SimpleQueryRow,
    config::SslMode,
    error::{DbError, SqlState},
    tls::MakeTlsConnect,
};

use super::{
    session::{Session, Values},
    socket::{self, Ends},
    tls::Tls,
    url::Target,
};
use crate::store::backend::StoreError;

const SERVER: &str = "
    SELECT pg_is_in_recovery() OR current_setting('transaction_read_only')::boolean, current_setting('server_encoding'),
        (SELECT oid FROM pg_database WHERE datname = current_database()), pg_backend_pid(), (random() * 2e9)::integer,
        to_regclass('chinwag_store') IS NOT NULL";

/// The socket of the server's process. Only if that is the other end of ours, no pooler can be in between.
const ENDS: &str =
    "SELECT concat_ws(' ', host(inet_client_addr()), inet_client_port(), host(inet_server_addr()), inet_server_port())";

/// Whether a session finds tables by whatever settings it has.
const HAS_TABLES: &str = "SELECT to_regclass('chinwag_store')::text";

const SYSTEM: &str = "SELECT system_identifier FROM pg_control_system()";

/// The name of a file of the log begins with the timeline, which each promotion raises.
const LOG_FILE: &str = "SELECT pg_walfile_name(pg_current_wal_lsn())";

/// After how long the next address of a name is tried beside the first.
const HEAD_START: Duration = Duration::from_millis(750);

const UNREACHED: &str = "error connecting to server";

/// Why a statement has failed.
pub(super) struct Fault {
    pub why: StoreError,
    /// What the server has said, if it has refused the statement.
    pub refusal: Option<Box<DbError>>,
}

impl Fault {
    pub(super) fn code(&self) -> &str {
        self.refusal.as_ref().map_or("", |refusal| refusal.code().code())
    }

    pub(super) fn is(&self, state: &SqlState) -> bool {
        self.code() == state.code()
    }
}

impl From<StoreError> for Fault {
    fn from(why: StoreError) -> Fault {
        Fault { why, refusal: None }
    }
}

impl From<Fault> for StoreError {
    fn from(fault: Fault) -> StoreError {
        fault.why
    }
}

impl From<tokio_postgres::Error> for Fault {
    fn from(why: tokio_postgres::Error) -> Fault {
        Fault { refusal: why.as_db_error().cloned().map(Box::new), why: described(why) }
    }
}

/// Describes an error with its causes, which tokio-postgres leaves out.
pub(super) fn described(why: impl Error) -> StoreError {
    let mut text = why.to_string();
    for cause in std::iter::successors(why.source(), |cause| (*cause).source()).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    StoreError::new(text)
}

pub(super) struct Connection {
    client: Client,
    pub session: Session,
    task: AbortHandle,
    /// Whether it can take the next statement.
    pub is_idle: bool,
    /// The system identifier and the OID of its database, unless the role may not read the first.
    pub place: Option<[u64; 2]>,
    /// The timeline of its server, or 0 if that does not state one.
    pub timeline: u32,
}

impl Drop for Connection {
    fn drop(&mut self) {
        // an idle connection says farewell by itself, and any other one would wait for its answer
        if !self.is_idle {
            self.task.abort();
        }
    }
}

fn last_row(messages: Vec<SimpleQueryMessage>) -> Option<SimpleQueryRow> {
    messages
        .into_iter()
        .rev()
        .find_map(|message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None })
}

/// Makes one attempt. The inner error is that of the handshake, for which another mode may do better.
async fn connect(
    target: &Target,
    address: Option<IpAddr>,
    tls: &Tls,
    mode: SslMode,
) -> Result<Result<(Client, AbortHandle, Option<Ends>), tokio_postgres::Error>, StoreError> {
    let mut config = target.config_now();
    config.ssl_mode(mode);
    let Some(address) = address else {
        let connected = config.host(&target.host).port(target.port).connect(NoTls).await;
        return Ok(connected.map(|(client, socket)| (client, tokio::spawn(socket).abort_handle(), None)));
    };
    config.ssl_negotiation(tls.negotiation);
    let tls = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut tls.connector()?, &target.host).map_err(described)?;
    let opened = socket::open(SocketAddr::new(address, target.port), &config).await;
    let (socket, ends) = opened.map_err(|why| StoreError::new(format!("{UNREACHED}: {why}")))?;
    let connected = config.connect_raw(socket, tls).await;
    Ok(connected.map(|(client, socket)| (client, tokio::spawn(socket).abort_handle(), Some(ends))))
}

fn read_ends(text: &str) -> Option<Ends> {
    let mut words = text.split(' ');
    let mut end = || Some((words.next()?.parse::<IpAddr>().ok()?.to_canonical(), words.next()?.parse().ok()?));
    Some([end()?, end()?])
}

impl Connection {
    /// Connects to the first address of a server that answers as a primary.
    pub(super) async fn open(target: &Target, tls: &Tls) -> Result<Connection, Fault> {
        let addresses: Vec<Option<IpAddr>> = match target.address {
            None if target.host.starts_with('/') => vec![None],
            None => {
                lookup_host((&*target.host, target.port)).await.map_err(described)?.map(|at| Some(at.ip())).collect()
            }
            address => vec![address],
        };
        let mut addresses = addresses.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut fault = None::<Fault>;
        loop {
            attempts.extend(addresses.next().map(|address| Connection::open_at(target, address, tls)));
            match timeout(HEAD_START, attempts.next()).await {
                Ok(Some(Ok(connection))) => return Ok(connection),
                // an address where nothing listens explains the least
                Ok(Some(Err(why))) => {
                    if fault.is_none() || !why.why.to_string().starts_with(UNREACHED) {
                        fault = Some(why);
                    }
                }
                Ok(None) => return Err(fault.unwrap_or_else(|| StoreError::new("the name has no address").into())),
                Err(_) => {}
            }
        }
    }

    async fn open_at(target: &Target, address: Option<IpAddr>, tls: &Tls) -> Result<Connection, Fault> {
        let (first, second) = if address.is_some() { tls.modes } else { (SslMode::Disable, None) };
        let mut connected = connect(target, address, tls, first).await?;
        let is_refused = |why: &tokio_postgres::Error| match why.code() {
            Some(code) => *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            None => why.source().is_some_and(|cause| !cause.is::<std::io::Error>()),
        };
        if let Some(second) = second
            && connected.as_ref().is_err_and(is_refused)
            && let Ok(Ok(instead)) = connect(target, address, tls, second).await
        {
            connected = Ok(instead);
        }
        let (client, task, ends) = connected?;
        let session = Session::Pooled { mark: 0 };
        let mut connection = Connection { client, session, task, is_idle: false, place: None, timeline: 0 };
        let ends = if target.is_pooler { None } else { ends };
        connection.prepare(ends).await.map(|()| connection)
    }

    /// Checks the server. The session is the connection's own if its socket has these ends.
    async fn prepare(&mut self, ends: Option<Ends>) -> Result<(), Fault> {
        let no_primary = || StoreError::new("it is a standby or read-only, and only a primary is used").into();
        let stated = match self.session.script(&self.client, SERVER).await.map_err(Fault::from) {
            Err(fault) if fault.is(&SqlState::FEATURE_NOT_SUPPORTED) => return Err(no_primary()),
            messages => last_row(messages?),
        };
        let column = |index: usize| stated.as_ref().and_then(|row| row.try_get(index).ok()?).unwrap_or_default();
        if column(0) != "f" {
            return Err(no_primary());
        }
        if !["UTF8", "SQL_ASCII"].contains(&column(1)) {
            return Err(StoreError::new(format!("the database has the encoding {}, and needs UTF8", column(1))).into());
        }
        let system = self.ask_if_able(SYSTEM).await?.and_then(|system| system.parse::<i64>().ok());
        let file = self.ask_if_able(LOG_FILE).await?;
        self.timeline = file.and_then(|name| u32::from_str_radix(name.get(..8)?, 16).ok()).unwrap_or(0);
        self.place = system.zip(column(2).parse().ok()).map(|(system, database)| [system as u64, database]);
        let [process, mark] = [3, 4].map(|index| column(index).parse().unwrap_or(0));
        let is_direct = ends.is_some() && self.ask_if_able(ENDS).await?.as_deref().and_then(read_ends) == ends;
        if !is_direct && column(5) == "f" {
            self.check_search_path().await?;
        }
        self.session = if is_direct { Session::own(&self.client, process).await? } else { Session::Pooled { mark } };
        self.is_idle = true;
        Ok(())
    }

    /// Refuses to create a second, empty store if the pooler itself sets the `search_path` that leads to the first one.
    async fn check_search_path(&self) -> Result<(), Fault> {
        let has_tables = |messages| last_row(messages).is_some_and(|row| matches!(row.try_get(0), Ok(Some(_))));
        // another host may have created the tables meanwhile
        if self.client.simple_query(HAS_TABLES).await.is_ok_and(has_tables)
            && !has_tables(self.session.script(&self.client, HAS_TABLES).await?)
        {
            let why = "only the search_path of the pooler's session leads to the tables; set it with ALTER ROLE";
            return Err(StoreError::new(why).into());
        }
        Ok(())
    }

    /// Returns the one value of a query, or `None` if the role may not call its function, or the server is only compatible with PostgreSQL.
    async fn ask_if_able(&self, query: &str) -> Result<Option<String>, Fault> {
        match self.session.script(&self.client, query).await.map_err(Fault::from) {
            Ok(messages) => Ok(last_row(messages).and_then(|row| Some(row.try_get(0).ok()??.to_owned()))),
            Err(fault) if ["42", "0A", "55"].iter().any(|class| fault.code().starts_with(class)) => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs one statement, or without values a script.
    pub(super) async fn query(
        &mut self,
        text: &'static str,
        values: Option<&Values>,
        writes: bool,
    ) -> Result<Vec<Row>, Fault> {
        self.is_idle = false;
        let outcome = self.session.query(&self.client, text, values, writes).await;
        self.note(outcome)
    }

    /// Returns whether a query without values has a row.
    pub(super) async fn has_row(&mut self, query: &str) -> Result<bool, Fault> {
        self.is_idle = false;
        let outcome = self.session.script(&self.client, query).await;
        self.note(outcome).map(|messages| last_row(messages).is_some())
    }

    /// Notes whether the connection can go on after this outcome.
    fn note<T>(&mut self, outcome: Result<T, tokio_postgres::Error>) -> Result<T, Fault> {
        let outcome = outcome.map_err(Fault::from);
        // the classes are for a broken connection, a plan that is outdated, a server that has become read-only, and one that shuts down
        let is_harmless =
            |fault: &Fault| !["08", "0A", "25", "57P"].iter().any(|class| fault.code().starts_with(class));
        self.is_idle = outcome.as_ref().err().is_none_or(|fault| fault.refusal.is_some() && is_harmless(fault));
        outcome
    }
}
