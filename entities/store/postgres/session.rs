//! [`Session`]: how the statements of a connection get their settings.
//!
//! | the process of the server | settings | statements |
//! |---|---|---|
//! | has proven to be the connection's own | are set once | are prepared once |
//! | may belong to a pooler, which lends it to others between transactions | are set in each transaction | have no name |
//!
//! The second kind leaves nothing in the session, and sets aside what others have left there. It sends `BEGIN`, the statement and `COMMIT`
//! without waiting for an answer, so it takes one round trip, too. If a host is paused between these, the server ends its transaction
//! after 5 s. It is not the only kind, because the server works longer on the plan of a statement than on a small batch.

use std::collections::BTreeMap;

use futures_util::future::join3;
use tokio_postgres::{
    Client, Error, Row, SimpleQueryMessage, Statement,
    types::{ToSql, Type},
};

pub(super) type Values = Vec<(Box<dyn ToSql + Send + Sync>, Type)>;

/// A statement that its host has given up must end. Each looks up its keys one by one, whatever the statistics say of the table.
const SETTINGS: [&str; 8] = [
    "statement_timeout = '3s'",
    "lock_timeout = 0",
    "plan_cache_mode = force_generic_plan",
    "jit = off",
    "enable_seqscan = off",
    "enable_bitmapscan = off",
    "enable_hashjoin = off",
    "enable_mergejoin = off",
];

/// A statement that has waited for a row must see its new token. A session whose host is out of reach must end.
const OF_OWN: &str = "
    SET default_transaction_isolation = 'read committed';
    SELECT set_config('idle_session_timeout', '60s', false) WHERE current_setting('idle_session_timeout', true) IS NOT NULL;";

/// Returns to the settings of the role and the database, where another client's would change what a statement does. `pg_dump` leaves an empty
/// `search_path`, for example. `RESET ALL` would discard the settings of others, and to read `pg_settings` takes too long.
///
/// The transaction has begun as `READ WRITE`, which a standby refuses. It is read-only after all if the database says so.
const OF_POOLED: &str = "
    SET LOCAL idle_in_transaction_session_timeout = '5s';
    SET LOCAL client_encoding = 'UTF8';
    SET LOCAL session_authorization TO DEFAULT;
    SET LOCAL role TO DEFAULT;
    SET LOCAL search_path TO DEFAULT;
    SET LOCAL row_security TO DEFAULT;
    SET LOCAL synchronous_commit TO DEFAULT;
    SET LOCAL default_tablespace TO DEFAULT;
    SET LOCAL default_table_access_method TO DEFAULT;
    SET LOCAL default_transaction_read_only TO DEFAULT;
    SELECT set_config('transaction_read_only', current_setting('default_transaction_read_only'), true),
        CASE WHEN current_setting('is_superuser')::boolean THEN set_config('session_replication_role', NULL, true) END,
        CASE WHEN current_setting('transaction_timeout', true) <> '0' THEN set_config('transaction_timeout', NULL, true) END";

/// A temporary table of another client would hide ours. A script does not get this, because it could then create its tables there.
const TEMPORARY_LAST: &str =
    "set_config('search_path', concat_ws(',', nullif(current_setting('search_path'), ''), 'pg_temp'), true)";

const MODE: &str = "ISOLATION LEVEL READ COMMITTED READ WRITE";

/// The first half of the key of an advisory lock that marks a write. It is arbitrary.
const MARKS: u32 = 1_668_835_703;

pub(super) enum Session {
    Own { statements: BTreeMap<&'static str, Statement>, process: u32 },
    Pooled { mark: u32 },
}

impl Session {
    pub(super) async fn own(client: &Client, process: u32) -> Result<Session, Error> {
        client.batch_execute(&(SETTINGS.map(|setting| format!("SET {setting};")).concat() + OF_OWN)).await?;
        Ok(Session::Own { statements: BTreeMap::new(), process })
    }

    /// Returns a query that has a row for as long as the server works on a write of this session. Every role sees all locks, but not every
    /// role sees the activity of its own sessions.
    pub(super) fn locks(&self) -> String {
        match self {
            Session::Own { process, .. } => format!("SELECT 1 FROM pg_locks WHERE pid = {process}"),
            Session::Pooled { mark } => {
                format!("SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND classid = {MARKS} AND objid = {mark}")
            }
        }
    }

    /// Runs statements without values, as one transaction. Pgpool-II sends a text of several statements to the primary.
    pub(super) async fn script(&self, client: &Client, text: &str) -> Result<Vec<SimpleQueryMessage>, Error> {
        match self {
            Session::Own { .. } => client.simple_query(text).await,
            Session::Pooled { .. } => {
                let mut messages =
                    client.simple_query(&format!("SET LOCAL TRANSACTION {MODE}; {}; {text}", settings())).await?;
                let first_row = messages.iter().position(|message| matches!(message, SimpleQueryMessage::Row(_)));
                // that row is the answer of the settings
                Ok(messages.split_off(first_row.map_or(0, |at| at + 1)))
            }
        }
    }

    /// Runs one statement, or without values a script.
    pub(super) async fn query(
        &mut self,
        client: &Client,
        text: &'static str,
        values: Option<&Values>,
        writes: bool,
    ) -> Result<Vec<Row>, Error> {
        let Some(values) = values else { return self.script(client, text).await.map(|_| Vec::new()) };
        let typed = Vec::from_iter(values.iter().map(|(value, of)| (&**value as &(dyn ToSql + Sync), of.clone())));
        match self {
            Session::Own { statements, .. } => {
                let (values, types): (Vec<_>, Vec<_>) = typed.into_iter().unzip();
                if !statements.contains_key(text) {
                    statements.insert(text, client.prepare_typed(text, &types).await?);
                }
                client.query(&statements[text], &values).await
            }
            Session::Pooled { mark } => {
                let lock =
                    if writes { format!(", pg_advisory_xact_lock_shared({MARKS}, {mark})") } else { String::new() };
                let begin = format!("BEGIN {MODE}; {}, {TEMPORARY_LAST}{lock}", settings());
                // Each future sends its request when it is first polled. After an error, `COMMIT` rolls back.
                let (begun, rows, committed) = join3(
                    client.batch_execute(&begin),
                    client.query_typed(text, &typed),
                    client.batch_execute("COMMIT"),
                )
                .await;
                begun.and(rows).and_then(|rows| committed.map(|()| rows))
            }
        }
    }
}

/// Returns the settings of a transaction in a pooler's session. They end with a `SELECT`.
fn settings() -> String {
    SETTINGS.map(|setting| format!("SET LOCAL {setting};")).concat() + OF_POOLED
}
