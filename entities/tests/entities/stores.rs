//! The stores: their contract, their tables, and the errors of opening them.

use std::{fs, path::Path, time::Duration};

use chinwag::Node;
use chinwag_entities::{
    GroupExt, Store,
    store::{MemoryStore, check_backend},
};
use futures_util::future::join_all;

use crate::{
    bank::{Account, Perform, Show, Step, accounts, deposit},
    postgres::{Postgres, until},
};

fn sqlite(file: &Path) -> String {
    format!("sqlite:{}", file.display())
}

async fn refusal(url: &str) -> String {
    Store::open(url).await.unwrap_err().to_string()
}

async fn host(url: &str) -> Node {
    let node = Node::builder().port(0).scripts(false).start().await.unwrap();
    accounts(Store::open(url).await.unwrap()).host(&node.group("all")).await.unwrap();
    node
}

/// Opens a new store several times at once, and checks one of them.
async fn check(url: &str) {
    let stores: Vec<Store> = join_all((0..4).map(|_| Store::open(url))).await.into_iter().map(Result::unwrap).collect();
    assert!(stores.iter().all(|store| store.backend().id() == stores[0].backend().id()));
    check_backend(stores[0].backend()).await.unwrap();
}

/// Checks that a host takes an edit in SQL, and that tables of a later release are refused.
async fn edit(url: &str, execute: impl AsyncFn(&str)) {
    let node = host(url).await;
    let ada = node.group("all").entity::<Account>("ada");
    assert_eq!(ada.send(deposit(5)).await, Ok(Ok(5)));
    execute(r#"UPDATE chinwag_entities SET state = '{"balance": 7, "deposits": [], "alarms": 0, "rate": 0}' WHERE kind = 'account'"#).await;
    assert_eq!(ada.send(deposit(1)).await, Ok(Ok(8)));
    execute(r#"INSERT INTO chinwag_entities (kind, key, state) SELECT kind, 'bob', state FROM chinwag_entities WHERE kind = 'account'"#).await;
    assert_eq!(node.group("all").entity::<Account>("bob").send(deposit(1)).await, Ok(Ok(9)));
    node.stop().await;
    execute("UPDATE chinwag_store SET version = 2").await;
    assert!(refusal(url).await.contains("version 2"));
}

/// Checks the rows in `tests/stored/entities/`: a state, an id, an alarm that is due, and a message that waits.
async fn check_stored(url: &str) {
    let node = host(url).await;
    let account = |key| node.group("all").entity::<Account>(key);
    assert_eq!(account("ada").send_with_id("pay", deposit(5)).await, Ok(Ok(5)));
    assert_eq!(account("ada").send(Show).await.unwrap().deposits, [5]);
    until("the alarm has fired", async || account("bob").send(Show).await.unwrap().alarms == 1).await;
    until("the message has arrived", async || account("cleo").send(Show).await.unwrap().balance == 3).await;
    node.stop().await;
}

#[tokio::test]
#[ignore = "writes these rows to the store that CHINWAG_STORE names"]
async fn write_stored() {
    let node = host(&std::env::var("CHINWAG_STORE").unwrap()).await;
    let account = |key| node.group("all").entity::<Account>(key);
    account("ada").send_with_id("pay", deposit(5)).await.unwrap().unwrap();
    let steps = vec![Step::WakeAfter(1_000), Step::Tell("cleo".into(), vec![Step::Sleep(500), Step::Deposit(3)])];
    account("bob").send(Perform(steps)).await.unwrap().unwrap();
    std::process::exit(0);
}

fn stored(file: &str) -> Vec<u8> {
    fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/stored/entities").join(file)).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_store_in_memory_keeps_the_contract() {
    let store = MemoryStore::new(1);
    store.set_latency(Duration::from_millis(5));
    check_backend(&store).await.unwrap();
}

#[tokio::test]
async fn sqlite_keeps_the_contract_takes_edits_and_tells_a_copy_from_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let [file, copy] = ["my shop.db", "copy.db"].map(|name| folder.path().join(name));
    check(&sqlite(&file)).await;
    fs::copy(&file, &copy).unwrap();
    let ids = join_all([&file, &copy].map(async |file| Store::open(&sqlite(file)).await.unwrap().backend().id())).await;
    assert_ne!(ids[0], ids[1]);
    edit(&sqlite(&file), async |sql| rusqlite::Connection::open(&file).unwrap().execute_batch(sql).unwrap()).await;
}

#[tokio::test]
async fn the_first_tables_of_sqlite_open() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("shop.db");
    fs::write(&file, stored("sqlite.db")).unwrap();
    check_stored(&sqlite(&file)).await;
}

#[tokio::test]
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

    client.batch_execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await.unwrap();
    client.batch_execute(str::from_utf8(&stored("postgres.sql")).unwrap()).await.unwrap();
    check_stored(&url).await;
}

#[tokio::test]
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
async fn no_write_is_acknowledged_after_the_file_of_sqlite_was_removed() {
    let folder = tempfile::tempdir().unwrap();
    let node = host(&sqlite(&folder.path().join("shop.db"))).await;
    fs::remove_file(folder.path().join("shop.db")).unwrap();
    let why = node.group("all").entity::<Account>("ada").send(deposit(1)).await.unwrap_err();
    assert!(why.message.contains("has been removed"), "{why}");
    assert!(crate::bank::metrics(node.handle()).await.troubles.values().any(|what| what.contains("has been removed")));
    node.stop().await;
}

#[tokio::test]
async fn a_store_that_cannot_be_opened_says_why_and_shows_no_password() {
    let folder = tempfile::tempdir().unwrap();
    let text = folder.path().join("notes.txt");
    fs::write(&text, "These are notes, and no database. ".repeat(9)).unwrap();
    let urls = [
        ("mysql://ada:secret@127.0.0.1/shop", "begins with sqlite:"),
        ("shop.db", "begins with sqlite:"),
        ("sqlite::memory:", "needs a file"),
        ("sqlite:shop.db?mode=rwc", "no options"),
        (&sqlite(&folder.path().join("missing/shop.db")), "unable to open"),
        (&sqlite(&text), "not a database"),
        (&format!("postgres://ada:secret@127.0.0.1:{}/shop", crate::postgres::free_port()), "refused"),
        ("postgres://ada:secret@127.0.0.1/shop?sslrootcert=/missing", "/missing"),
    ];
    for (url, cause) in urls {
        let why = refusal(url).await;
        assert!(why.contains(cause) && !why.contains("secret"), "{why}");
    }
}

#[test]
fn a_thread_without_a_runtime_calls_an_entity() {
    struct Unpark(std::thread::Thread);
    impl std::task::Wake for Unpark {
        fn wake(self: std::sync::Arc<Self>) {
            self.0.unpark();
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let node = runtime.block_on(host("memory:"));
    let waker = std::sync::Arc::new(Unpark(std::thread::current())).into();
    let mut call = std::pin::pin!(node.group("all").entity::<Account>("ada").send(deposit(2)));
    loop {
        match call.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
            std::task::Poll::Ready(answer) => break assert_eq!(answer, Ok(Ok(2))),
            std::task::Poll::Pending => std::thread::park(),
        }
    }
}
