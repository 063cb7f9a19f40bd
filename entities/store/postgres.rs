//! The store in PostgreSQL.
//!
//! Each operation is one statement outside of a transaction block, so a host that is paused holds no lock.

use std::{error::Error, sync::Arc, time::Duration};

use deadpool_postgres::{Hook, HookError, Manager, Object, Pool, PoolError};
use tokio::time::timeout;
use tokio_postgres::{
    Config,
    config::{Host, TargetSessionAttrs},
    types::{ToSql, Type},
};

use super::{
    backend::{Backend, Change, DueRow, DueRows, Pending, Row, StoreError, check_version},
    postgres_tls::take_tls,
};

/// Hosts that start together take turns by the lock. Free room in each page lets an update leave the indexes alone. The trigger gives a row
/// that somebody edits a new token, so that hosts drop their copies.
const TABLES: &str = r#"
    DO $$ BEGIN
        PERFORM pg_advisory_xact_lock(hashtext('chinwag_store'));
        IF NOT EXISTS (SELECT FROM pg_tables WHERE tablename = 'chinwag_store' AND schemaname = ANY (current_schemas(false))) THEN
            CREATE TABLE chinwag_store (version integer NOT NULL, id bigint NOT NULL);
            INSERT INTO chinwag_store VALUES (1, (random() * 9e18)::bigint);
            CREATE TABLE chinwag_entities (
                kind text COLLATE "C", key text COLLATE "C", token bigint NOT NULL DEFAULT random() * 9e18, state json,
                calls text NOT NULL DEFAULT '{}', outbox text, alarm bigint, due bigint, expires bigint, PRIMARY KEY (kind, key)
            ) WITH (fillfactor = 70);
            CREATE INDEX chinwag_entities_due ON chinwag_entities (kind, due, key) WHERE due IS NOT NULL;
            CREATE INDEX chinwag_entities_expires ON chinwag_entities (kind, expires) WHERE expires IS NOT NULL;
            CREATE OR REPLACE FUNCTION chinwag_new_token() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS 'BEGIN
                UPDATE chinwag_entities SET token = (random() * 9e18)::bigint WHERE kind = new.kind AND key = new.key; RETURN NULL; END';
            CREATE TRIGGER chinwag_entities_edited AFTER UPDATE ON chinwag_entities FOR EACH ROW WHEN (new.token = old.token)
                EXECUTE PROCEDURE chinwag_new_token();
        END IF;
    END $$"#;

/// A commit must be durable, a statement that its host has given up must end, and one that has waited for a row must see its new token.
/// Each statement is planned once, and looks up its keys one by one and in their order, whatever the statistics say of the table.
const SESSION: &str = "
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off';
    SET statement_timeout = '10s';
    SET default_transaction_isolation = 'read committed';
    SET plan_cache_mode = force_generic_plan; SET jit = off;
    SET enable_seqscan = off; SET enable_bitmapscan = off; SET enable_hashjoin = off; SET enable_mergejoin = off";

/// `OFFSET 0` keeps the planner from turning a subquery into a join, which could read all rows of the kind.
const LOAD: &str = "
    SELECT e.* FROM unnest($2) WITH ORDINALITY k (key, place) LEFT JOIN LATERAL (
        SELECT token, state::text, calls, outbox, alarm, due, expires FROM chinwag_entities WHERE kind = $1 AND key = k.key OFFSET 0
    ) e ON true ORDER BY place";
const TOKENS: &str = "
    SELECT (SELECT token FROM chinwag_entities WHERE kind = $1 AND key = k.key) FROM unnest($2) WITH ORDINALITY k (key, place) ORDER BY place";

/// Hosts insert in the order of the keys, so no two wait for each other. An update waits for nobody, because an operator's open transaction
/// would hold up all keys of the batch. The answer is one small row, because the server could otherwise wait for a paused host.
const COMMIT: &str = "
    WITH changes AS (
        SELECT * FROM unnest($2, $3, $4, $5, $6, $7, $8, $9, $10) c (key, expected, token, state, calls, outbox, alarm, due, expires)
    ), inserted AS (
        INSERT INTO chinwag_entities (kind, key, token, state, calls, outbox, alarm, due, expires)
        SELECT $1, key, token, state::json, calls, outbox, alarm, due, expires FROM changes WHERE expected IS NULL
        ON CONFLICT DO NOTHING RETURNING token
    ), updated AS (
        UPDATE chinwag_entities e
        SET (token, state, calls, outbox, alarm, due, expires) = (c.token, c.state::json, c.calls, c.outbox, c.alarm, c.due, c.expires)
        FROM (
            SELECT *, (
                SELECT ctid FROM chinwag_entities WHERE kind = $1 AND key = changes.key AND token = changes.expected FOR UPDATE SKIP LOCKED
            ) AS place
            FROM changes WHERE expected IS NOT NULL OFFSET 0
        ) c
        WHERE e.ctid = c.place AND e.token = c.expected RETURNING e.token
    )
    SELECT ARRAY(SELECT token FROM inserted UNION ALL SELECT token FROM updated ORDER BY token)";

const DUE: &str = "
    SELECT clock.now, due, key FROM (SELECT (extract(epoch FROM now()) * 1000)::bigint AS now) clock LEFT JOIN LATERAL (
        SELECT due, key FROM chinwag_entities WHERE kind = $1 AND due <= clock.now AND (due, key) > ($2, $3) ORDER BY due, key LIMIT $4
    ) e ON true ORDER BY due, key";
const PURGE: &str = "
    DELETE FROM chinwag_entities WHERE kind = $1 AND key = ANY (ARRAY(
        SELECT key FROM chinwag_entities WHERE kind = $1 AND expires <= (extract(epoch FROM now()) * 1000)::bigint
        LIMIT $2 FOR UPDATE SKIP LOCKED
    )) RETURNING 1";

/// The most connections of one store. Each kind uses up to four at a time.
const CONNECTIONS: usize = 16;

const OPEN_TIME: Duration = Duration::from_secs(15);

pub(super) struct Postgres {
    id: u64,
    pool: Pool,
}

/// Closes a connection unless its statement has ended, because the next one would wait behind it.
struct InUse(Option<Object>);

impl Drop for InUse {
    fn drop(&mut self) {
        drop(self.0.take().map(Object::take));
    }
}

/// Describes an error with its causes, which tokio-postgres leaves out.
fn described(why: impl Error) -> StoreError {
    let mut text = why.to_string();
    for cause in std::iter::successors(why.source(), |cause| (*cause).source()).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    StoreError::new(text)
}

fn unconnected(why: PoolError) -> StoreError {
    match why {
        PoolError::Backend(why) => described(why),
        other => described(other),
    }
}

impl Postgres {
    pub(super) async fn open(url: &str) -> Result<Postgres, StoreError> {
        let late = |_| Err(StoreError::new(format!("it has not answered within {OPEN_TIME:?}")));
        let opened = timeout(OPEN_TIME, Postgres::connect(url)).await.unwrap_or_else(late);
        opened.map_err(|why| StoreError::new(format!("the PostgreSQL store cannot be opened: {why}")))
    }

    async fn connect(url: &str) -> Result<Postgres, StoreError> {
        let (url, tls) = take_tls(url)?;
        let mut config: Config = url.parse().map_err(described)?;
        let name = |host: &Host| match host {
            Host::Tcp(name) => name.clone(),
            #[cfg(unix)]
            Host::Unix(folder) => folder.display().to_string(),
        };
        let hosts = config.get_hosts().iter().map(name).collect::<Vec<_>>().join(", ");
        let server = format!("{hosts}, port {}", config.get_ports().first().unwrap_or(&5432));
        // a replica can be behind
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        let prepare = Hook::async_fn(|client, _| {
            Box::pin(async { client.batch_execute(SESSION).await.map_err(HookError::Backend) })
        });
        let pool = Pool::builder(Manager::new(config, tls))
            .max_size(CONNECTIONS)
            .post_create(prepare)
            .build()
            .map_err(described)?;
        // A connection needs the runtime that has opened it, so the hosts open their own.
        let client =
            Object::take(pool.get().await.map_err(|why| StoreError::new(format!("{server}: {}", unconnected(why))))?);
        client.batch_execute(TABLES).await.map_err(described)?;
        let stated = "SELECT version, id, current_setting('server_encoding') FROM chinwag_store";
        let stated = client.query(stated, &[]).await.map_err(described)?;
        let [stated] = &stated[..] else { return Err(StoreError::new("the table chinwag_store must have one row")) };
        check_version(stated.try_get(0).map_err(described)?)?;
        match stated.try_get(2).map_err(described)? {
            "UTF8" | "SQL_ASCII" => Ok(Postgres { id: stated.try_get::<_, i64>(1).map_err(described)? as u64, pool }),
            // one key that it cannot convert would fail its whole batch
            other => Err(StoreError::new(format!("the database has the encoding {other}, and needs UTF8"))),
        }
    }

    async fn query<T>(
        &self,
        statement: &str,
        values: &[(&(dyn ToSql + Sync), Type)],
        read: impl Fn(&tokio_postgres::Row) -> Result<T, tokio_postgres::Error>,
    ) -> Result<Vec<T>, StoreError> {
        let mut in_use = InUse(None);
        let client = in_use.0.insert(self.pool.get().await.map_err(unconnected)?);
        let (values, types): (Vec<_>, Vec<_>) = values.iter().cloned().unzip();
        let statement = client.prepare_typed_cached(statement, &types).await.map_err(described)?;
        let rows = client.query(&statement, &values).await.map_err(described)?;
        in_use.0 = None;
        rows.iter().map(read).collect::<Result<_, _>>().map_err(described)
    }
}

fn read_row(row: &tokio_postgres::Row) -> Result<Option<Row>, tokio_postgres::Error> {
    let Some(token) = row.try_get(0)? else { return Ok(None) };
    let (state, calls, outbox) = (row.try_get(1)?, row.try_get(2)?, row.try_get(3)?);
    Ok(Some(Row {
        token,
        state,
        calls,
        outbox,
        alarm: row.try_get(4)?,
        due: row.try_get(5)?,
        expires: row.try_get(6)?,
    }))
}

fn texts(keys: &[Arc<str>]) -> Vec<&str> {
    keys.iter().map(|key| &**key).collect()
}

impl Backend for Postgres {
    fn id(&self) -> u64 {
        self.id
    }

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        Box::pin(
            async move { self.query(LOAD, &[(&kind, Type::TEXT), (&texts(keys), Type::TEXT_ARRAY)], read_row).await },
        )
    }

    fn tokens<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<i64>>> {
        Box::pin(async move {
            self.query(TOKENS, &[(&kind, Type::TEXT), (&texts(keys), Type::TEXT_ARRAY)], |row| row.try_get(0)).await
        })
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        Box::pin(async move {
            // two hosts that lock the same rows in different orders would deadlock
            let mut sorted: Vec<&Change> = changes.iter().collect();
            sorted.sort_unstable_by_key(|change| &change.key);
            let text = |of: fn(&Change) -> Option<&str>| sorted.iter().map(|change| of(change)).collect::<Vec<_>>();
            let number = |of: fn(&Change) -> Option<i64>| sorted.iter().map(|change| of(change)).collect::<Vec<_>>();
            let values: [(&(dyn ToSql + Sync), Type); 10] = [
                (&kind, Type::TEXT),
                (&text(|change| Some(&change.key)), Type::TEXT_ARRAY),
                (&number(|change| change.expected), Type::INT8_ARRAY),
                (&number(|change| Some(change.row.token)), Type::INT8_ARRAY),
                (&text(|change| change.row.state.as_deref()), Type::TEXT_ARRAY),
                (&text(|change| Some(&change.row.calls)), Type::TEXT_ARRAY),
                (&text(|change| change.row.outbox.as_deref()), Type::TEXT_ARRAY),
                (&number(|change| change.row.alarm), Type::INT8_ARRAY),
                (&number(|change| change.row.due), Type::INT8_ARRAY),
                (&number(|change| change.row.expires), Type::INT8_ARRAY),
            ];
            let written = self.query(COMMIT, &values, |row| row.try_get::<_, Vec<i64>>(0)).await?.concat();
            Ok(changes.iter().map(|change| written.binary_search(&change.row.token).is_ok()).collect())
        })
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        Box::pin(async move {
            let (time, key) = after.map_or((i64::MIN, ""), |row| (row.due, &row.key));
            let values: [(&(dyn ToSql + Sync), Type); 4] =
                [(&kind, Type::TEXT), (&time, Type::INT8), (&key, Type::TEXT), (&(most as i64), Type::INT8)];
            let read = |row: &tokio_postgres::Row| Ok((row.try_get(0)?, Option::zip(row.try_get(1)?, row.try_get(2)?)));
            let rows = self.query(DUE, &values, read).await?;
            let now = rows.first().map_or(0, |(now, _)| *now);
            Ok(DueRows {
                now,
                rows: rows.into_iter().filter_map(|(_, row)| row).map(|(due, key)| DueRow { due, key }).collect(),
            })
        })
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        Box::pin(async move {
            Ok(self.query(PURGE, &[(&kind, Type::TEXT), (&(most as i64), Type::INT8)], |_| Ok(())).await?.len())
        })
    }
}
