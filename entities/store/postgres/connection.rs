//! [`Connection`]: one connection to a primary, or to a pooler in front of it.

use std::{error::Error, net::IpAddr, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{net::lookup_host, task::AbortHandle, time::timeout};
use tokio_postgres::{
    Client, Row, SimpleQueryMessage, SimpleQueryRow,
    config::SslMode,
    error::{DbError, SqlState},
};

use super::{
    session::{Session, Values},
    tls::Tls,
    url::Target,
};
use crate::store::backend::StoreError;

/// The last column is the name of the application with which the server's process has begun. A pooler sets that of its client later.
const SERVER: &str = "
    SELECT pg_is_in_recovery() OR current_setting('transaction_read_only')::boolean, current_setting('server_encoding'),
        (SELECT oid FROM pg_database WHERE datname = current_database()), pg_backend_pid(), (random() * 2e9)::integer,
        (SELECT setting FROM pg_settings WHERE name = 'application_name' AND source = 'client')";

const SYSTEM: &str = "SELECT system_identifier FROM pg_control_system()";

/// The name of a file of the log begins with the timeline, which each promotion raises.
const LOG_FILE: &str = "SELECT pg_walfile_name(pg_current_wal_lsn())";

/// After how long the next address of a name is tried beside the first.
const HEAD_START: Duration = Duration::from_millis(750);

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
        let (mut addresses, mut attempts, mut fault) = (addresses.into_iter(), FuturesUnordered::new(), None::<Fault>);
        loop {
            attempts.extend(addresses.next().map(|address| Connection::open_at(target, address, tls)));
            match timeout(HEAD_START, attempts.next()).await {
                Ok(Some(Ok(connection))) => return Ok(connection),
                // an address where nothing listens explains the least
                Ok(Some(Err(why))) => {
                    fault = fault.filter(|_| why.why.to_string().starts_with("error connecting")).or(Some(why))
                }
                Ok(None) => return Err(fault.unwrap_or_else(|| StoreError::new("the name has no address").into())),
                Err(_) => {}
            }
        }
    }

    async fn open_at(target: &Target, address: Option<IpAddr>, tls: &Tls) -> Result<Connection, Fault> {
        let mut config = target.config_now();
        config.host(&target.host).port(target.port);
        address.map(|address| config.hostaddr(address).ssl_negotiation(tls.negotiation));
        let (first, second) = if address.is_some() { tls.modes } else { (SslMode::Disable, None) };
        let mut connected = config.ssl_mode(first).connect(tls.connector()?).await;
        let is_refused = |why: &tokio_postgres::Error| match why.code() {
            Some(code) => *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            None => why.source().is_some_and(|cause| !cause.is::<std::io::Error>()),
        };
        if let Some(second) = second.filter(|_| connected.as_ref().is_err_and(is_refused))
            && let Ok(instead) = config.ssl_mode(second).connect(tls.connector()?).await
        {
            connected = Ok(instead);
        }
        let (client, socket) = connected?;
        let (task, session) = (tokio::spawn(socket).abort_handle(), Session::Pooled { mark: 0 });
        let mut connection = Connection { client, session, task, is_idle: false, place: None, timeline: 0 };
        let name = config.get_application_name().filter(|_| !target.is_pooler);
        connection.prepare(name).await.map(|()| connection)
    }

    /// Checks the server. The session is the connection's own if it has begun with this name of the application.
    async fn prepare(&mut self, name: Option<&str>) -> Result<(), Fault> {
        let stated = last_row(self.client.simple_query(SERVER).await?);
        let column = |index: usize| stated.as_ref().and_then(|row| row.try_get(index).ok()?).unwrap_or_default();
        if column(0) != "f" {
            return Err(StoreError::new("it is a standby or read-only, and only a primary is used").into());
        }
        if !["UTF8", "SQL_ASCII"].contains(&column(1)) {
            return Err(StoreError::new(format!("the database has the encoding {}, and needs UTF8", column(1))).into());
        }
        let system = self.ask_if_able(SYSTEM).await?.and_then(|system| system.parse::<i64>().ok());
        let file = self.ask_if_able(LOG_FILE).await?;
        self.timeline = file.and_then(|name| u32::from_str_radix(name.get(..8)?, 16).ok()).unwrap_or(0);
        self.place = system.zip(column(2).parse().ok()).map(|(system, database)| [system as u64, database]);
        let [process, mark] = [3, 4].map(|index| column(index).parse().unwrap_or(0));
        self.session = match name == Some(column(5)) {
            true => Session::own(&self.client, process).await?,
            false => Session::Pooled { mark },
        };
        self.is_idle = true;
        Ok(())
    }

    /// Returns the one value of a query, or `None` if the role may not call its function, or the server is only compatible with PostgreSQL.
    async fn ask_if_able(&self, query: &str) -> Result<Option<String>, Fault> {
        match self.client.simple_query(query).await.map_err(Fault::from) {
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

    /// Returns whether a query that needs no settings has a row.
    pub(super) async fn has_row(&mut self, query: &str) -> Result<bool, Fault> {
        self.is_idle = false;
        let outcome = self.client.simple_query(query).await;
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
