//! [`Session`]: how the statements of a connection get their settings.
//!
//! | the process of the server | settings | statements |
//! |---|---|---|
//! | is the connection's own | are set once | are prepared once |
//! | belongs to a pooler, which may lend it to others between transactions | are set in each transaction | have no name |
//!
//! The second kind leaves nothing in the session. It sends `BEGIN`, the statement and `COMMIT` without waiting for an answer, so it takes one
//! round trip, too. If a host is paused between these, the server ends its transaction after 5 s.

use std::collections::BTreeMap;

use futures_util::future::join3;
use tokio_postgres::{
    Client, Error, Row, Statement,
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

    /// Runs one statement, or without values a script.
    pub(super) async fn query(
        &mut self,
        client: &Client,
        text: &'static str,
        values: Option<&Values>,
        writes: bool,
    ) -> Result<Vec<Row>, Error> {
        let typed = values.map(|values| {
            Vec::from_iter(values.iter().map(|(value, of)| (&**value as &(dyn ToSql + Sync), of.clone())))
        });
        let script = async || client.batch_execute(text).await.map(|()| Vec::new());
        match (self, typed) {
            (Session::Own { .. }, None) => script().await,
            (Session::Own { statements, .. }, Some(typed)) => {
                let (values, types): (Vec<_>, Vec<_>) = typed.into_iter().unzip();
                if !statements.contains_key(text) {
                    statements.insert(text, client.prepare_typed(text, &types).await?);
                }
                client.query(&statements[text], &values).await
            }
            (Session::Pooled { mark }, typed) => {
                let statement = async {
                    match &typed {
                        Some(typed) => client.query_typed(text, typed).await,
                        None => script().await,
                    }
                };
                // Each future sends its request when it is first polled. After an error, `COMMIT` rolls back.
                let (begun, rows, committed) =
                    join3(client.batch_execute(&begin(*mark, writes)), statement, client.batch_execute("COMMIT")).await;
                begun.and(rows).and_then(|rows| committed.map(|()| rows))
            }
        }
    }
}

/// Begins a transaction in a pooler's session.
fn begin(mark: u32, writes: bool) -> String {
    // a standby refuses `READ WRITE`, so no read is stale if the pooler changes its server
    let (mode, lock) = match writes {
        true => ("", format!("SELECT pg_advisory_xact_lock_shared({MARKS}, {mark})")),
        false => (" READ WRITE", String::new()),
    };
    let settings = SETTINGS.map(|setting| format!("SET LOCAL {setting};")).concat();
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED{mode}; SET LOCAL idle_in_transaction_session_timeout = '5s'; {settings} {lock}"
    )
}
