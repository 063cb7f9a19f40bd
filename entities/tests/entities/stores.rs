//! The stores: their contract, their tables, and the errors of opening them.

use std::{fs, path::Path, sync::Arc, time::Duration};

use chinwag::{ErrorKind, Node};
use chinwag_entities::{
    BuilderExt, GroupExt, Store,
    store::{Change, MemoryStore, Row, check_backend},
};
use futures_util::{FutureExt, future::join_all};

use crate::{
    bank::{Account, Perform, Show, Step, accounts, deposit},
    observed::Released,
    waiting::until,
};

fn sqlite(file: &Path) -> String {
    format!("sqlite:{}", file.display())
}

pub(crate) async fn refusal(url: &str) -> String {
    Store::open(url).await.unwrap_err().to_string()
}

pub(crate) async fn host(url: &str) -> Node {
    let node = Node::builder().port(0).scripts(false).start().await.unwrap();
    accounts(Store::open(url).await.unwrap()).host(&node.group("all")).await.unwrap();
    node
}

/// Deposits 1 with an id, however long the store takes. Returns the balance.
pub(crate) async fn pay(node: &Node, key: &str, id: &str) -> u64 {
    let account = node.group("all").entity::<Account>(key).with_deadline(Duration::from_mins(1));
    account.send_with_id(id, deposit(1)).await.unwrap().unwrap()
}

pub(crate) async fn balance(node: &Node, key: &str) -> u64 {
    node.group("all").entity::<Account>(key).with_deadline(Duration::from_mins(1)).send(Show).await.unwrap().balance
}

async fn row(store: &Store, key: &str) -> Row {
    store.backend().load("account", &[key.into()]).await.unwrap().remove(0).unwrap()
}

/// Opens a new store several times at once, and checks one of them.
pub(crate) async fn check(url: &str) {
    let stores: Vec<Store> = join_all((0..4).map(|_| Store::open(url))).await.into_iter().map(Result::unwrap).collect();
    assert!(stores.iter().all(|store| store.backend().id() == stores[0].backend().id()));
    let store = stores[0].backend();
    check_backend(store).await.unwrap();
    assert_eq!(store.tables_version(), 2);

    // the thread of a kind may compute while its operations are under way, and does not poll them then
    let mut unpolled: Vec<_> = (0..4).map(|_| store.due("computes", None, 1)).collect();
    for operation in &mut unpolled {
        drop(operation.now_or_never());
    }
    tokio::time::timeout(Duration::from_mins(1), store.due("other", None, 1)).await.unwrap().unwrap();
    drop(unpolled);

    let large = |token: i64| Row { token, state: Some(format!("{:?}", "x".repeat(100_000))), ..Row::default() };
    let changes =
        [1, 2, 3, 4].map(|token| Change { key: token.to_string().into(), expected: None, row: Arc::new(large(token)) });
    store.commit("large", &changes).await.unwrap();
    assert_eq!(store.load_within("large", &changes.map(|change| change.key), 150_000).await.unwrap().len(), 2);
}

/// Checks that a host takes edits in SQL and minds a constraint, and that tables of a later release are refused.
pub(crate) async fn edit(url: &str, execute: impl AsyncFn(&str)) {
    let node = host(url).await;
    let ada = node.group("all").entity::<Account>("ada");
    assert_eq!(ada.send(deposit(5)).await, Ok(Ok(5)));
    execute(r#"UPDATE chinwag_entities SET state = '{"balance": 7, "deposits": [], "alarms": 0, "rate": 0}' WHERE kind = 'account'"#).await;
    assert_eq!(ada.send(deposit(1)).await, Ok(Ok(8)));
    execute(r#"INSERT INTO chinwag_entities (kind, key, state) SELECT kind, 'bob', state FROM chinwag_entities WHERE kind = 'account'"#).await;
    assert_eq!(node.group("all").entity::<Account>("bob").send(deposit(1)).await, Ok(Ok(9)));

    let (store, account) = (Store::open(url).await.unwrap(), |key| node.group("all").entity::<Account>(key));
    account("bob").delete().await.unwrap();
    assert!(row(&store, "bob").await.expires.is_some());
    execute("UPDATE chinwag_entities SET state = (SELECT state FROM chinwag_entities WHERE key = 'ada' AND kind = 'account') WHERE key = 'bob'").await;
    assert_eq!((row(&store, "bob").await.expires, balance(&node, "bob").await), (None, 8));

    account("cleo").send(Perform(vec![Step::Tell("dan".into(), vec![Step::Panic])])).await.unwrap().unwrap();
    execute("UPDATE chinwag_entities SET outbox = NULL WHERE key = 'cleo'").await;
    until("the row rests", async || matches!(row(&store, "cleo").await, Row { due: None, expires: Some(_), .. })).await;

    execute("UPDATE chinwag_entities SET alarm = 1 WHERE key = 'bob'").await;
    execute("INSERT INTO chinwag_entities (kind, key, alarm) VALUES ('account', 'eve', 1)").await;
    for key in ["bob", "eve"] {
        until("the alarm has fired", async || account(key).send(Show).await.is_ok_and(|account| account.alarms == 1))
            .await;
    }

    // one call is refused, and neither the others of its key nor those of its batch
    execute(r#"CREATE UNIQUE INDEX one_thirteen ON chinwag_entities (kind) WHERE CAST(state AS text) LIKE '%13%' AND kind = 'account'"#).await;
    assert_eq!(account("first").send(deposit(13)).await, Ok(Ok(13)));
    let calls = [("ada", 1), ("ada", 13), ("ada", 1), ("new", 13), ("other", 1)];
    let answers =
        join_all(calls.map(|(key, amount)| account(key).with_deadline(Duration::from_mins(1)).send(deposit(amount))))
            .await;
    let is_refused = answers
        .iter()
        .map(|answer| answer.as_ref().is_err_and(|why| why.message.contains("the store refuses the row")));
    assert_eq!(Vec::from_iter(is_refused), [false, true, false, true, false], "{answers:?}");
    assert_eq!([balance(&node, "ada").await, balance(&node, "other").await], [10, 1]);

    node.stop().await;
    execute("UPDATE chinwag_store SET version = 3").await;
    assert!(refusal(url).await.contains("version 3"));
}

/// Checks the rows in `tests/stored/entities/`: a state, an id, an alarm that is due, and a message that waits.
/// The tables are upgraded before a host begins, or once it has served them. `execute` returns whether the store has taken a statement.
pub(crate) async fn check_stored(url: &str, upgrades_first: bool, execute: impl AsyncFn(&str) -> bool) {
    // the release that has written the tables begins `calls` so
    let write = r#"UPDATE chinwag_entities SET token = token / 2, calls = '{"horizon":0}' WHERE key = 'old'"#;
    let insert = |key| {
        format!(
            r#"INSERT INTO chinwag_entities (kind, key, token, calls) VALUES ('account', '{key}', 99, '{{"horizon":0}}')"#
        )
    };
    let store = Store::open(url).await.unwrap();
    assert!(store.backend().tables_version() == 1 && execute(&insert("old")).await && execute(write).await);
    assert!(
        execute("INSERT INTO chinwag_entities (kind, key, state, expires) VALUES ('account', 'restored', '{}', 1)")
            .await
    );
    assert_eq!(store.backend().purge("account", 9).await.unwrap(), 0);
    // A row forgets an id after a day, so the stored one is dated to the present.
    let calls: serde_json::Value = serde_json::from_str(&row(&store, "ada").await.calls).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis().to_string();
    let [then, now] = [calls["ids"][0]["at"].to_string(), now].map(|at| format!(r#""at":{at},"deadline""#));
    let dating = format!("UPDATE chinwag_entities SET calls = replace(calls, '{then}', '{now}') WHERE key = 'ada'");
    assert!(execute(&dating).await);
    if upgrades_first {
        store.upgrade().await.unwrap();
    }
    let node = host(url).await;
    let account = |key| node.group("all").entity::<Account>(key);
    assert_eq!(account("ada").send_with_id("pay", deposit(5)).await, Ok(Ok(5)));
    assert_eq!(account("ada").send(Show).await.unwrap().deposits, [5]);
    until("the alarm has fired", async || account("bob").send(Show).await.unwrap().alarms == 1).await;
    until("the message has arrived", async || account("cleo").send(Show).await.unwrap().balance == 3).await;
    assert_eq!(pay(&node, "ada", "more").await, 6);
    assert_eq!(row(&store, "ada").await.calls.contains(r#""id":"pay""#), !upgrades_first);

    store.upgrade().await.unwrap();
    assert!(!execute(write).await && !execute(&insert("new")).await);
    until("the host writes the new form", async || {
        account("ada").send(Perform(vec![Step::CancelAlarm])).await.is_ok()
            && row(&store, "ada").await.calls.contains("entries")
    })
    .await;
    node.stop().await;
    let node = host(url).await;
    assert_eq!(
        [pay(&node, "ada", "pay").await, pay(&node, "ada", "more").await, balance(&node, "cleo").await],
        [5, 6, 3]
    );
    node.stop().await;
}

/// The releases that have written tables of version 2 into `tests/stored/`.
pub(crate) const SECOND_TABLES: [&str; 6] = ["4677255b", "e211851d", "ca0f0e25", "8bf17145", "ef916847", "d05ffe21"];

/// Checks the rows of one of them, which also have a watermark and a delayed message.
pub(crate) async fn check_second_tables(url: &str, execute: impl AsyncFn(&str)) {
    let store = Store::open(url).await.unwrap();
    assert_eq!(store.backend().tables_version(), 2);
    assert!(row(&store, "eve").await.calls.contains("all/account/dan"));
    // A row forgets an id after a day, so the stored one is dated to the present. Its place is a slightly later time, in microseconds.
    let calls: serde_json::Value = serde_json::from_str(&row(&store, "ada").await.calls).unwrap();
    let then = calls["senders"][0]["at"].as_u64().unwrap();
    let place = calls["entries"].as_u64().unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    execute(&format!(
        r#"UPDATE chinwag_calls SET place = {now}000, call = replace(call, '"at":{then}', '"at":{now}');
        UPDATE chinwag_entities SET calls = replace(calls, '"entries":{place}', '"entries":{now}000') WHERE key = 'ada'"#
    ))
    .await;

    let node = host(url).await;
    let show = async |key| node.group("all").entity::<Account>(key).send(Show).await.unwrap();
    assert_eq!(pay(&node, "ada", "pay").await, 5);
    assert_eq!(show("ada").await.deposits, [5]);
    until("the alarm has fired", async || show("bob").await.alarms == 1).await;
    for sender in ["bob", "fay"] {
        until("its message has arrived", async || row(&store, sender).await.outbox.is_none()).await;
    }
    assert_eq!([show("cleo").await.deposits, show("eve").await.deposits], [vec![3], vec![7, 2]]);
    node.stop().await;
}

#[tokio::test]
#[ignore = "writes these rows to the store that CHINWAG_STORE names"]
async fn write_stored() {
    let node = host(&std::env::var("CHINWAG_STORE").unwrap()).await;
    let account = |key| node.group("all").entity::<Account>(key);
    account("ada").send_with_id("pay", deposit(5)).await.unwrap().unwrap();
    account("dan").send(Perform(vec![Step::Tell("eve".into(), vec![Step::Deposit(7)])])).await.unwrap().unwrap();
    until("the message has arrived", async || balance(&node, "eve").await == 7).await;
    account("fay")
        .send(Perform(vec![Step::TellNamed("later".into(), 1_000, "eve".into(), vec![Step::Deposit(2)])]))
        .await
        .unwrap()
        .unwrap();
    let steps = vec![Step::WakeAfter(1_000), Step::Tell("cleo".into(), vec![Step::Sleep(500), Step::Deposit(3)])];
    account("bob").send(Perform(steps)).await.unwrap().unwrap();
    std::process::exit(0);
}

pub(crate) fn stored(file: &str) -> Vec<u8> {
    fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/stored").join(file)).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_store_in_memory_keeps_the_contract() {
    let store = MemoryStore::new(1);
    store.set_latency(Duration::from_millis(5));
    check_backend(&store).await.unwrap();
}

#[tokio::test]
async fn a_backend_of_the_first_release_keeps_the_contract_and_has_ids_and_messages() {
    check_backend(&Released(MemoryStore::new(1))).await.unwrap();
    let (store, node) =
        (Store::new(Released(MemoryStore::new(1))), Node::builder().port(0).scripts(false).start().await.unwrap());
    assert!(store.upgrade().await.unwrap_err().to_string().contains("only tables of version 1"));
    accounts(store).host(&node.group("all")).await.unwrap();
    let steps = [2, 3].map(|amount| Step::Tell("bob".into(), vec![Step::Deposit(amount)]));
    node.group("all").entity::<Account>("ada").send(Perform(steps.into())).await.unwrap().unwrap();
    until("the messages have arrived", async || balance(&node, "bob").await == 5).await;
    assert_eq!([pay(&node, "bob", "pay").await, pay(&node, "bob", "pay").await], [6, 6]);
    node.stop().await;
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
async fn stores_of_sqlite_have_one_place_only_while_they_share_the_locks_and_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let open = async |name| Store::open(&sqlite(&path(name))).await.unwrap();
    let place = |store: &Store| store.backend().place().unwrap();
    fs::create_dir(path("data")).unwrap();
    let first = open("data/shop.db").await;
    std::os::unix::fs::symlink(path("data/shop.db"), path("link.db")).unwrap();
    let second = open("link.db").await;
    assert_eq!(place(&first), place(&second));

    // The first store is replaced as in a rolling restart. The copy has the same bytes, and none of the locks.
    first.backend().close_connections().await.unwrap();
    assert!(std::process::Command::new("cp").arg("-R").args(["data", "copy"].map(path)).status().unwrap().success());
    let copy = open("copy/shop.db").await;
    assert_ne!(place(&copy)[0], place(&second)[0]);
    first.backend().due("k", None, 1).await.unwrap();
    assert_eq!(place(&first), place(&second));

    fs::remove_file(path("copy/shop.db-wal")).unwrap();
    assert_ne!(place(&open("copy/shop.db").await), place(&copy));
}

#[tokio::test]
async fn only_the_owner_can_read_a_new_sqlite_store_and_an_existing_one_keeps_its_mode() {
    use std::os::unix::fs::PermissionsExt as _;

    for (existing, expected) in [(None, 0o600), (Some(0o664), 0o664)] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("shop.db");
        if let Some(mode) = existing {
            fs::write(&file, stored("entities/sqlite.db")).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
        }
        let _store = Store::open(&sqlite(&file)).await.unwrap();
        for name in ["shop.db", "shop.db-wal", "shop.db-shm", "shop.db-hosts"] {
            assert_eq!(folder.path().join(name).metadata().unwrap().permissions().mode() & 0o777, expected, "{name}");
        }
    }
}

#[tokio::test]
async fn the_first_tables_of_sqlite_open() {
    for upgrades_first in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("shop.db");
        fs::write(&file, stored("entities/sqlite.db")).unwrap();
        let execute = async |sql: &str| rusqlite::Connection::open(&file).unwrap().execute_batch(sql).is_ok();
        check_stored(&sqlite(&file), upgrades_first, execute).await;
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn the_second_tables_of_sqlite_open() {
    for release in SECOND_TABLES {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("shop.db");
        fs::write(&file, stored(&format!("{release}/entities/sqlite.db"))).unwrap();
        let execute = async |sql: &str| rusqlite::Connection::open(&file).unwrap().execute_batch(sql).unwrap();
        check_second_tables(&sqlite(&file), execute).await;
    }
}

#[tokio::test]
async fn the_file_of_sqlite_is_whole_after_a_stop_and_a_backup_restores_it_also_after_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let balance_in = async |name| {
        let node = host(&sqlite(&path(name))).await;
        (balance(&node, "ada").await, node.drain().await).0
    };
    let store = Store::open(&sqlite(&path("shop.db"))).await.unwrap();
    let node =
        Node::builder().port(0).scripts(false).host("all", accounts(store.clone())).unwrap().start().await.unwrap();
    pay(&node, "ada", "first").await;
    let backup = format!("VACUUM INTO '{}'", path("backup.db").display());
    rusqlite::Connection::open(path("shop.db")).unwrap().execute_batch(&backup).unwrap();
    pay(&node, "ada", "second").await;
    // Another process copies the files as a crash leaves them. To close one of them in this process would drop the locks of SQLite.
    for end in ["", "-wal", "-shm"] {
        let files = ["shop", "crashed"].map(|name| path(&format!("{name}.db{end}")));
        assert!(std::process::Command::new("cp").args(files).status().unwrap().success());
    }
    node.drain().await;
    assert!(!path("shop.db-wal").exists());
    fs::copy(path("shop.db"), path("copy.db")).unwrap();
    assert_eq!(balance_in("copy.db").await, 2);
    assert!(row(&store, "ada").await.state.is_some(), "a store opens again when it is used");

    for name in ["crashed.db-wal", "crashed.db-shm"] {
        fs::remove_file(path(name)).unwrap();
    }
    fs::copy(path("backup.db"), path("crashed.db")).unwrap();
    assert_eq!(balance_in("crashed.db").await, 1);
}

#[tokio::test]
async fn the_log_of_sqlite_shrinks_after_a_long_read() {
    let folder = tempfile::tempdir().unwrap();
    let (file, log) =
        (folder.path().join("shop.db"), || folder.path().join("shop.db-wal").metadata().unwrap().len() >> 20);
    let (store, reader) = (Store::open(&sqlite(&file)).await.unwrap(), rusqlite::Connection::open(&file).unwrap());
    let write = async |key: &str, bytes: usize| {
        let row = Arc::new(Row { state: Some("1".repeat(bytes)), ..Row::default() });
        store.backend().commit("large", &[Change { key: key.into(), expected: None, row }]).await.unwrap();
    };
    for (key, is_idle) in [("a", false), ("b", true)] {
        reader.execute_batch("BEGIN; SELECT * FROM chinwag_store").unwrap();
        write(key, 12 << 20).await;
        assert!(log() >= 12);
        reader.execute_batch("COMMIT").unwrap();
        if is_idle {
            assert_eq!(store.backend().purge("large", 1).await.unwrap(), 0);
        } else {
            drop(join_all(["1", "2"].map(|key| write(key, 1))).await);
        }
        assert!(log() <= 8, "{} MB", log());
    }
}

#[tokio::test]
async fn a_node_whose_builder_has_the_kind_is_not_ready_while_its_store_is_away() {
    let store = MemoryStore::new(1);
    store.set_away(true);
    let builder = Node::builder().port(0).scripts(false).group("shop");
    let node = builder.host("shop", accounts(Store::new(store.clone()))).unwrap().start().await.unwrap();
    assert!(!node.health().await.is_ready());
    until("it says why", async || node.handle().waits_for().into_values().any(|what| what.contains("it is away")))
        .await;
    store.set_away(false);
    node.ready().await.unwrap();
    assert_eq!(node.group("shop").entity::<Account>("ada").send(deposit(1)).await, Ok(Ok(1)));
    node.stop().await;
    let twice = accounts(Store::new(store)).takes::<Show>();
    assert_eq!(Node::builder().host("shop", twice).unwrap_err().kind, ErrorKind::BadArgument);
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn no_write_is_acknowledged_after_the_file_of_sqlite_was_removed() {
    let folder = tempfile::tempdir().unwrap();
    let node = host(&sqlite(&folder.path().join("shop.db"))).await;
    fs::remove_file(folder.path().join("shop.db")).unwrap();
    let ada = node.group("all").entity::<Account>("ada").with_deadline(Duration::from_secs(2));
    let why = ada.send(deposit(1)).await.unwrap_err();
    assert!(why.message.contains("has been removed"), "{why}");
    assert!(crate::bank::metrics(node.handle()).await.troubles.values().any(|what| what.contains("has been removed")));
    node.stop().await;
}

#[tokio::test]
async fn a_store_that_cannot_be_opened_says_why_and_shows_no_password() {
    let folder = tempfile::tempdir().unwrap();
    let text = folder.path().join("notes.txt");
    fs::write(&text, "These are notes, and no database. ".repeat(9)).unwrap();
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let urls = [
        ("mysql://ada:secret@127.0.0.1/shop", "begins with sqlite:"),
        ("shop.db", "begins with sqlite:"),
        ("sqlite::memory:", "needs a file"),
        ("sqlite:shop.db?mode=rwc", "no options"),
        (&sqlite(&folder.path().join("missing/shop.db")), "os error"),
        (&sqlite(&text), "not a database"),
        #[cfg(feature = "postgres")]
        (&format!("postgres://ada:secret@127.0.0.1:{closed}/shop"), "refused"),
        #[cfg(feature = "postgres")]
        ("postgres://ada:secret@127.0.0.1/shop?sslrootcert=/missing", "/missing"),
        #[cfg(not(feature = "postgres"))]
        (&format!("postgres://ada:secret@127.0.0.1:{closed}/shop"), "needs the feature `postgres`"),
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
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let node = runtime.block_on(host("memory:"));
    let waker = Arc::new(Unpark(std::thread::current())).into();
    let mut call = std::pin::pin!(node.group("all").entity::<Account>("ada").send(deposit(2)));
    loop {
        match call.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
            std::task::Poll::Ready(answer) => break assert_eq!(answer, Ok(Ok(2))),
            std::task::Poll::Pending => std::thread::park(),
        }
    }
}
