//! The store in PostgreSQL: its contract and its tables, and hosts beside a server that is in trouble, is copied or is replaced.

use std::{
    sync::{Arc, Barrier, OnceLock},
    time::Duration,
};

use chinwag::{Node, Phase};
use chinwag_entities::{
    BuilderExt, Context, Entities, Entity, GroupExt, Handle, Message, Store,
    store::{Change, Row, Write, Written},
};
use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tokio_postgres::Client;

use crate::{
    bank::{Account, accounts, deposit},
    postgres::Postgres,
    relay::Relay,
    stores::{SECOND_TABLES, balance, check, check_second_tables, check_stored, edit, host, pay, refusal, stored},
    waiting::until,
};

pub(crate) async fn count(client: &Client, rows: &str) -> i64 {
    client.query_one(&format!("SELECT count(*) FROM {rows}"), &[]).await.unwrap().get(0)
}

/// Sets a setting of the server, and waits until sessions have it.
pub(crate) async fn reload(client: &Client, name: &str, value: &str) {
    client.batch_execute(&format!("ALTER SYSTEM SET {name} = '{value}'")).await.unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    until(name, async || {
        count(client, &format!("pg_settings WHERE name = '{name}' AND setting = '{value}'")).await == 1
    })
    .await;
}

pub(crate) fn insert(key: &str) -> Change {
    let token = key.bytes().fold(0_i64, |token, byte| token.wrapping_mul(257).wrapping_add(byte.into()));
    Change { key: key.into(), expected: None, row: Arc::new(Row { token, calls: "{}".into(), ..Row::default() }) }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn postgres_keeps_the_contract_checks_certificates_takes_edits_and_opens_its_first_tables() {
    let Some(postgres) = Postgres::start().await else { return };
    let (url, client) = (postgres.url(), postgres.client().await);
    let verified = format!("{url}?sslmode=verify-full&sslrootcert={}", postgres.certificate().display());
    check(&verified.replace("127.0.0.1", "localhost")).await;
    assert!(refusal(&verified).await.contains("certificate"));
    assert!(
        refusal(&format!("{url}?sslmode=verify-full").replace("127.0.0.1", "localhost")).await.contains("certificate")
    );
    edit(&format!("{url}?sslmode=require"), async |sql| client.batch_execute(sql).await.unwrap()).await;

    for upgrades_first in [false, true] {
        client.batch_execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await.unwrap();
        client.batch_execute(str::from_utf8(&stored("entities/postgres.sql")).unwrap()).await.unwrap();
        client.batch_execute("RESET ALL").await.unwrap();
        check_stored(&url, upgrades_first, async |sql| client.batch_execute(sql).await.is_ok()).await;
    }

    client
        .batch_execute("DROP SCHEMA public CASCADE; CREATE ROLE shop LOGIN; CREATE SCHEMA AUTHORIZATION shop")
        .await
        .unwrap();
    let node = host(&url.replace("test@", "shop@")).await;
    assert_eq!(pay(&node, "ada", "pay").await, 1);
    client.batch_execute("UPDATE shop.chinwag_entities SET state = NULL").await.unwrap();
    assert_eq!(balance(&node, "ada").await, 0);
    client.batch_execute("DELETE FROM shop.chinwag_entities").await.unwrap();
    assert!(client.query("SELECT FROM shop.chinwag_calls", &[]).await.unwrap().is_empty());
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn the_second_tables_of_postgres_open() {
    for release in SECOND_TABLES {
        let Some(postgres) = Postgres::start().await else { return };
        let client = postgres.client().await;
        let execute = async |sql: &str| client.batch_execute(sql).await.unwrap();
        execute(str::from_utf8(&stored(&format!("{release}/entities/postgres.sql"))).unwrap()).await;
        execute("RESET ALL").await;
        check_second_tables(&postgres.url(), execute).await;
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_row_that_an_operator_has_locked_holds_up_no_other_key() {
    let Some(postgres) = Postgres::start().await else { return };
    let (node, operator) = (host(&postgres.url()).await, postgres.client().await);
    let deposits = || join_all(["ada", "bob"].map(|key| node.group("all").entity::<Account>(key).send(deposit(1))));
    assert_eq!(deposits().await, [Ok(Ok(1)), Ok(Ok(1))]);
    operator.batch_execute("BEGIN; UPDATE chinwag_entities SET state = state WHERE key = 'ada'").await.unwrap();
    let answers = deposits().await;
    assert!(
        answers[0].as_ref().is_err_and(|why| why.message.contains("is locked")) && answers[1] == Ok(Ok(2)),
        "{answers:?}"
    );
    operator.batch_execute("ROLLBACK").await.unwrap();
    assert_eq!(deposits().await[1], Ok(Ok(3)));
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn commits_that_wait_for_a_standby_are_not_cancelled_count_among_the_connections_and_give_them_back() {
    let Some(postgres) = Postgres::start().await else { return };
    let Some(pooler) = postgres.pooler("pool_mode=transaction").await else { return };
    let operator = postgres.client().await;
    // in this role, the host does not see the activity of its own sessions
    let role = "CREATE ROLE shop; GRANT ALL ON SCHEMA public TO shop; ALTER ROLE test SET role = shop";
    operator.batch_execute(role).await.unwrap();
    let open =
        async |url: &str, name| Store::open(&format!("{url}?max_connections=4&application_name={name}")).await.unwrap();
    let stores = [open(&postgres.url(), "chinwag").await, open(&pooler.url, "chinwag-pooled").await];
    let of_host = async |state| {
        count(&operator, &format!("pg_stat_activity WHERE application_name LIKE 'chinwag%' {state}")).await
    };
    reload(&operator, "synchronous_standby_names", "away").await;
    let commit = async |key: u32| {
        let backend = stores[key as usize % 2].backend();
        timeout(Duration::from_millis(200), backend.commit("k", &[insert(&key.to_string())])).await
    };
    // the server begins to wait a moment after the reload
    let (key, has_waited) = (std::cell::Cell::new(0), async || of_host("AND wait_event = 'SyncRep'").await == 6);
    until("three commits of each store wait", async || {
        commit(key.replace(key.get() + 1)).await.is_err() && has_waited().await
    })
    .await;
    let before = count(&operator, "chinwag_entities").await;
    until("the host has asked about them", async || {
        assert!(commit(key.replace(key.get() + 1)).await.is_err() && of_host("").await <= 8);
        of_host("AND wait_event = 'SyncRep' AND query_start < now() - interval '6s'").await == 6
    })
    .await;
    assert_eq!(count(&operator, "chinwag_entities").await, before);
    for store in &stores {
        until("reads go on", async || store.backend().load("k", &["a".into()]).await.is_ok()).await;
    }
    reload(&operator, "synchronous_standby_names", "").await;
    until("the idle connections are closed", async || of_host("AND application_name = 'chinwag'").await == 0).await;
    assert_eq!(count(&operator, "chinwag_entities").await, before + 6);
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_host_goes_on_at_the_promoted_standby_and_after_its_only_server_was_silent() {
    let Some(mut primary) = Postgres::start().await else { return };
    let (standby, relay) = (primary.standby().await, Relay::start(primary.port()).await);
    reload(&primary.client().await, "synchronous_standby_names", "*").await;
    assert!(Store::open(&standby.url()).await.unwrap_err().to_string().contains("only a primary"));
    let second = Relay::start(standby.port()).await;
    let servers = format!("127.0.0.1:{},127.0.0.1:{}", relay.port, second.port);
    let node = host(&format!("postgres://test@{servers}/postgres?target_session_attrs=any")).await;
    let alone =
        Store::open(&format!("postgres://test@127.0.0.1:{}/postgres?max_connections=2", relay.port)).await.unwrap();
    assert_eq!(pay(&node, "ada", "first").await, 1);

    relay.set_silent(true);
    assert!(timeout(Duration::from_millis(100), alone.backend().commit("k", &[insert("lost")])).await.is_err());
    relay.set_silent(false);
    let is_written = async || alone.backend().commit("k", &[insert("later")]).await.is_ok();
    let failover = async {
        until("the only server is used again", is_written).await;
        relay.set_silent(true);
        primary.crash();
        standby.client().await.batch_execute("SELECT pg_promote()").await.unwrap();
    };
    failover.await;
    assert_eq!(pay(&node, "ada", "second").await, 2);
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_store_does_not_return_to_a_former_primary() {
    let Some(mut primary) = Postgres::start().await else { return };
    drop(Store::open(&primary.url()).await.unwrap());
    let mut standby = primary.standby().await;
    let url = format!("postgres://test@127.0.0.1:{},127.0.0.1:{}/postgres", primary.port(), standby.port());
    let store = Store::open(&url).await.unwrap();
    let write = async |key| store.backend().commit("k", &[insert(key)]).await.map_err(|why| why.to_string());
    primary.crash();
    standby.client().await.batch_execute("SELECT pg_promote()").await.unwrap();
    until("the promoted server is used", async || write("after").await.is_ok()).await;
    primary.run().await;
    standby.crash();
    until("the former one is named", async || write("stale").await.unwrap_err().contains("former primary")).await;
    standby.run().await;
    until("the promoted server is used again", async || write("again").await.is_ok()).await;
}

/// An entity whose handler keeps its thread until the test lets it go.
#[derive(Default, Serialize, Deserialize)]
struct Sum(u8);

impl Entity for Sum {
    const KIND: &str = "sum";
}

#[derive(Serialize, Deserialize)]
struct Compute;

impl Message for Compute {
    const NAME: &str = "compute";
    type Reply = ();
}

fn meet() {
    static BOTH: OnceLock<Barrier> = OnceLock::new();
    BOTH.get_or_init(|| Barrier::new(2)).wait();
}

impl Handle<Compute> for Sum {
    async fn handle(&mut self, _: Compute, _: &mut Context<Self>) {
        meet();
        meet();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn an_open_import_a_busy_thread_and_a_reload_leave_other_writes_alone_and_durable() {
    let Some(mut postgres) = Postgres::start().await else { return };
    let (store, operator) = (Store::open(&postgres.url()).await.unwrap(), postgres.client().await);
    operator.batch_execute("BEGIN; INSERT INTO chinwag_entities (kind, key) VALUES ('k', 'b')").await.unwrap();
    let writes = ["a", "b", "c"].map(|key| Write { change: insert(key), entries: Vec::new() });
    let written = store.backend().commit_with_entries("k", &writes).await.unwrap();
    assert!(matches!(written[..], [Written::Yes, Written::No, _]), "{written:?}");
    operator.batch_execute("ROLLBACK").await.unwrap();

    let sums = Entities::<Sum>::new(store.clone()).takes::<Compute>().on_own_thread();
    let builder = Node::builder().port(0).scripts(false).host("all", sums).unwrap();
    let node = builder.host("all", accounts(store)).unwrap().start().await.unwrap();
    node.ready().await.unwrap();
    let computing = node.group("all").entity::<Sum>("a").with_deadline(Duration::from_mins(1)).send(Compute);
    let meanwhile = async {
        tokio::task::spawn_blocking(meet).await.unwrap();
        for count in 1..=20 {
            assert_eq!(pay(&node, "ada", &count.to_string()).await, count);
        }
        tokio::task::spawn_blocking(meet).await.unwrap();
    };
    join(computing, meanwhile).await.0.unwrap();

    reload(&operator, "wal_writer_delay", "10000").await;
    reload(&operator, "synchronous_commit", "off").await;
    for count in 21..=30 {
        assert_eq!(pay(&node, "ada", &count.to_string()).await, count);
    }
    postgres.crash();
    postgres.run().await;
    assert_eq!(balance(&node, "ada").await, 30);
    node.stop().await;
}

async fn join_with(seed: &Node, url: &str) -> Node {
    let builder = Node::builder().port(0).scripts(false).join(seed.addr().to_string());
    builder.host("all", accounts(Store::open(url).await.unwrap())).unwrap().start().await.unwrap()
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_restored_dump_is_another_store_until_all_hosts_have_moved_to_it_and_a_recreated_database_is_one_store() {
    let Some(postgres) = Postgres::start().await else { return };
    let (old, operator) = (postgres.url(), postgres.client().await);
    let new = format!("postgres://test@127.0.0.1:{}/shop", postgres.port());
    let first = host(&old).await;
    assert_eq!(pay(&first, "ada", "first").await, 1);
    operator.batch_execute("CREATE DATABASE shop").await.unwrap();
    postgres.copy(&old, &new);

    let second = join_with(&first, &new).await;
    until("it says why", async || {
        second.handle().waits_for().into_values().any(|what| what.contains("different stores"))
    })
    .await;
    assert_eq!(second.phase(), Phase::CatchingUp);
    first.drain().await;
    second.ready().await.unwrap();
    assert_eq!([pay(&second, "ada", "first").await, pay(&second, "ada", "second").await], [1, 2]);

    operator.batch_execute("ALTER DATABASE shop ALLOW_CONNECTIONS false").await.unwrap();
    until("the database is dropped", async || {
        let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'shop'";
        operator.batch_execute(end).await.is_ok() && operator.batch_execute("DROP DATABASE shop").await.is_ok()
    })
    .await;
    operator.batch_execute("CREATE DATABASE shop").await.unwrap();
    let third = join_with(&second, &new).await;
    until("both host it", async || {
        third.group("all").offers("account.host").await.unwrap().len() == 2 && third.phase() == Phase::Ready
    })
    .await;
    assert_eq!([pay(&second, "ada", "third").await, pay(&third, "ada", "fourth").await], [1, 2]);
    join_all([second.stop(), third.stop()]).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_page_of_keys_reads_only_its_own_rows_among_a_hundred_times_as_many() {
    let Some(postgres) = Postgres::start().await else { return };
    let (store, operator) = (Store::open(&postgres.url()).await.unwrap(), postgres.client().await);
    // the store plans the statement now, while the table is empty
    assert_eq!(store.backend().list_keys("k", "", 1).await.unwrap(), Some(Vec::new()));
    for (rows, read) in [(200, 20), (20_000, 40)] {
        let fill = format!("INSERT INTO chinwag_entities (kind, key) SELECT '{rows}', generate_series(1, {rows})");
        operator.batch_execute(&fill).await.unwrap();
        assert_eq!(store.backend().list_keys(&rows.to_string(), "5", 20).await.unwrap().unwrap().len(), 20);
        // a session reports its statistics when it ends
        store.backend().close_connections().await.unwrap();
        let has_read = async |how| {
            let table = "pg_stat_user_tables WHERE relname = 'chinwag_entities'";
            count(&operator, &format!("{table} AND seq_tup_read + idx_tup_fetch {how} {read}")).await == 1
        };
        until("the page is counted", async || has_read(">=").await).await;
        assert!(has_read("=").await, "among {rows} rows");
    }
}
