//! PostgreSQL as it is rented: behind a pooler, with a publication, and with a password that changes.

use chinwag_entities::Store;
use futures_util::future::join_all;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::{
    databases::{count, insert, reload},
    postgres::Postgres,
    stores::{balance, check, host, pay, refusal, stored},
    waiting::until,
};

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn behind_a_pooler_the_store_keeps_its_contract_is_durable_and_leaves_nothing_in_a_session() {
    let Some(mut postgres) = Postgres::start().await else { return };
    let operator = postgres.client().await;
    reload(&operator, "wal_writer_delay", "10000").await;
    reload(&operator, "synchronous_commit", "off").await;
    let Some(pooler) = postgres.pooler("pool_mode=transaction\ndefault_pool_size=1\nserver_login_retry=0").await else {
        return;
    };
    check(&pooler.url).await;
    // the sessions of PgBouncer begin with this name, as those of a direct connection begin with its own
    let node = host(&format!("{}?application_name=pgbouncer", pooler.url)).await;
    assert_eq!(join_all(["a", "b", "c", "d"].map(|key| pay(&node, key, "first"))).await, [1; 4]);

    let other = client(&pooler.url).await;
    // the pooler itself sets the parameters that a client has asked for
    let traces = "SELECT name FROM pg_settings WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding')
        UNION ALL SELECT name FROM pg_prepared_statements UNION ALL SELECT mode FROM pg_locks WHERE locktype = 'advisory'";
    let left = other.simple_query(traces).await.unwrap();
    assert!(!left.iter().any(|message| matches!(message, SimpleQueryMessage::Row(_))), "{left:?}");

    assert_eq!(pay(&node, "a", "second").await, 2);
    postgres.crash();
    postgres.run().await;
    assert_eq!(balance(&node, "a").await, 2);
    node.stop().await;
}

async fn client(url: &str) -> Client {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn behind_a_pooler_no_statement_depends_on_what_others_have_left_in_its_session() {
    let Some(postgres) = Postgres::start().await else { return };
    let operator = postgres.client().await;
    let setup = "CREATE SCHEMA shop; ALTER ROLE test SET search_path = shop; CREATE ROLE nobody; CREATE SCHEMA decoy;
        CREATE TABLE decoy.chinwag_store (version integer, id bigint)";
    operator.batch_execute(setup).await.unwrap();
    let Some(pooler) = postgres.pooler("pool_mode=transaction\ndefault_pool_size=1").await else { return };
    let other = client(&pooler.url).await;
    other.batch_execute("SET search_path = decoy").await.unwrap();
    assert!(refusal(&pooler.url).await.contains("ALTER ROLE"), "the tables may be those of a pooler's connect_query");

    assert!(postgres.tool("pg_dump").args(["--file", "/dev/null", &pooler.url]).status().unwrap().success());
    let node = host(&pooler.url).await;
    // this shows the settings with which the rows are written
    let constraint = "ALTER TABLE shop.chinwag_entities ADD CHECK (
        current_setting('synchronous_commit') = 'on' AND current_setting('session_replication_role') = 'origin')";
    operator.batch_execute(constraint).await.unwrap();
    let leftovers = [
        "CREATE TEMPORARY TABLE chinwag_entities ()",
        "SET search_path = decoy",
        "SET synchronous_commit = local; SET session_replication_role = replica",
        "SET default_transaction_read_only = on; SET default_transaction_isolation = serializable",
        "SET ROLE nobody",
        "SET SESSION AUTHORIZATION nobody",
    ];
    for (left, count) in leftovers.into_iter().zip(1..) {
        other.batch_execute(left).await.unwrap();
        assert_eq!([pay(&node, "ada", left).await, balance(&node, "ada").await], [count; 2], "{left}");
        Store::open(&pooler.url).await.unwrap();
    }
    assert_eq!(other.query_typed_one("SELECT current_user::text", &[]).await.unwrap().get::<_, &str>(0), "nobody");
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn behind_a_pooler_that_balances_a_read_comes_from_the_primary_or_fails() {
    let Some(primary) = Postgres::start().await else { return };
    let direct = Store::open(&primary.url()).await.unwrap();
    let prepared = "pg_stat_activity WHERE application_name = 'chinwag' AND query LIKE '%SELECT version, id%'";
    assert_eq!(count(&primary.client().await, prepared).await, 1, "a direct connection needs no COMMIT");
    let standby = primary.standby().await;
    standby.client().await.batch_execute("SELECT pg_wal_replay_pause()").await.unwrap();
    let Some(pooler) = primary.balancer(&standby, "").await else { return };
    check(&format!("{}?max_connections=2", pooler.url)).await;
    let stale = client(&pooler.url).await.query_one("SELECT count(*) FROM chinwag_entities", &[]).await.unwrap();
    assert_eq!(stale.get::<_, i64>(0), 0, "the reads of others go to the standby");
    drop(pooler);

    direct.backend().commit("k", &[insert("new")]).await.unwrap();
    let careless = "allow_sql_comments = on\nwrite_function_list = 'nextval'\ndisable_load_balance_on_write = off";
    let Some(pooler) = primary.balancer(&standby, careless).await else { return };
    let read = async { Store::open(&pooler.url).await?.backend().load("k", &["new".into()]).await };
    match read.await {
        Ok(rows) => assert!(rows[0].is_some()),
        Err(why) => assert!(why.to_string().contains("sent this read to a replica"), "{why}"),
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn statements_use_the_connections_that_are_open_if_a_pooler_or_the_server_gives_no_more() {
    let Some(postgres) = Postgres::start().await else { return };
    let Some(pooler) = postgres.pooler("pool_mode=session\ndefault_pool_size=1").await else { return };
    let role = "CREATE ROLE shop LOGIN CONNECTION LIMIT 1; CREATE SCHEMA AUTHORIZATION shop";
    postgres.client().await.batch_execute(role).await.unwrap();
    for url in [postgres.url().replace("test@", "shop@"), pooler.url.clone()] {
        let store = Store::open(&url).await.unwrap();
        let write = async |key: u32| store.backend().commit("k", &[insert(&key.to_string())]).await.unwrap();
        assert_eq!(join_all((0..50).map(write)).await.concat(), [true; 50]);
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_database_that_publishes_all_tables_takes_a_new_store_and_an_upgrade() {
    let Some(postgres) = Postgres::start().await else { return };
    let (url, operator) = (postgres.url(), postgres.client().await);
    operator.batch_execute(str::from_utf8(&stored("entities/postgres.sql")).unwrap()).await.unwrap();
    operator.batch_execute("RESET ALL; CREATE PUBLICATION everything FOR ALL TABLES").await.unwrap();
    Store::open(&url).await.unwrap().upgrade().await.unwrap();
    assert_eq!(count(&operator, "chinwag_store WHERE version = 2").await, 1);
    operator.batch_execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await.unwrap();
    check(&url).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn each_connection_reads_the_file_of_passwords_and_no_error_shows_a_part_of_one() {
    let Some(postgres) = Postgres::start().await else { return };
    let (operator, file) = (postgres.client().await, tempfile::NamedTempFile::new().unwrap());
    postgres.put("pg_hba.conf", "host all shop 127.0.0.1/32 scram-sha-256\nhost all test 127.0.0.1/32 trust\n");
    operator
        .batch_execute("CREATE ROLE shop LOGIN; CREATE SCHEMA AUTHORIZATION shop; SELECT pg_reload_conf()")
        .await
        .unwrap();
    let with = |password: &str| postgres.url().replace("test@", &format!("shop:{password}@"));
    let set = async |password: &str| {
        operator.batch_execute(&format!("ALTER ROLE shop PASSWORD '{password}'")).await.unwrap();
        std::fs::write(&file, format!("*:*:*:shop:{password}\n")).unwrap();
    };
    set("fir@st").await;
    until("a wrong password is refused", async || Store::open(&with("wrong")).await.is_err()).await;
    Store::open(&with("fir@st")).await.unwrap();
    let store = Store::open(&format!("{}?passfile={}", with(""), file.path().display())).await.unwrap();
    set("second").await;
    store.backend().close_connections().await.unwrap();
    store.backend().load("k", &["a".into()]).await.unwrap();

    // what is misread as a server is on this machine
    for password in ["se@cret", "s@e@cret", "x@127.0.0.1:1/cret", "x@127.0.0.1:1?cret=1", "x@127.0.0.1:1?a=1&cret="] {
        let why = refusal(&with(password)).await;
        assert!(!why.contains("cret") && !why.contains("port 1:"), "{why}");
    }
}
