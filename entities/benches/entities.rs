//! Entities on real processes: durable writes beside a bare loop and beside other systems, the latency of calls, one-way messages, calls
//! while hosts fail, listings, and the memory of idle entities.
//!
//! `cargo bench --features postgres --bench entities -- [--quick] [--json] [writes] [latency] [http] [messages] [failures] [listing] [idle]`
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../tests/entities/cluster.rs"]
mod cluster;
mod http;
#[path = "../../tests/support/needs.rs"]
mod needs;
#[path = "../tests/entities/postgres.rs"]
mod postgres;
#[path = "../tests/entities/waiting.rs"]
mod waiting;

use std::{
    cell::{Cell, RefCell},
    time::{Duration, Instant},
};

use chinwag::{CallError, Group, Node, actors::extension::mix, actors::metrics::Metrics};
use chinwag_entities::{
    Context, Entities, Entity, GroupExt, Handle, Message, Store,
    store::{Change, Row},
};
use futures_util::{StreamExt, future::join, stream::FuturesUnordered};
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use self::{
    cluster::{GROUP, Host},
    http::Server,
    postgres::Postgres,
};

const PARTS: [&str; 7] = ["writes", "latency", "http", "messages", "failures", "listing", "idle"];

/// A state of about 100 bytes.
#[derive(Default, Serialize, Deserialize)]
struct Tally {
    count: u64,
    note: String,
}

const STATE_BYTES: usize = 100;

impl Entity for Tally {
    const KIND: &str = "tally";
}

#[derive(Serialize, Deserialize)]
struct Add(u64);

impl Message for Add {
    const NAME: &str = "add";
    type Reply = u64;
}

impl Handle<Add> for Tally {
    async fn handle(&mut self, Add(count): Add, _: &mut Context<Self>) -> u64 {
        (self.count, self.note) = (self.count + count, "n".repeat(STATE_BYTES - 21));
        self.count
    }
}

/// Tells the entity with this key to add 1.
#[derive(Serialize, Deserialize)]
struct Pass(String);

impl Message for Pass {
    const NAME: &str = "pass";
    type Reply = ();
}

impl Handle<Pass> for Tally {
    async fn handle(&mut self, Pass(to): Pass, context: &mut Context<Self>) {
        context.entity::<Tally>(to).tell(Add(1));
    }
}

async fn host(store: Store, group: &Group) -> Result<(), CallError> {
    Entities::<Tally>::new(store).takes::<Add>().takes::<Pass>().idle_after(Duration::MAX).host(group).await
}

/// Starts a client and hosts in other processes. With none of these, the client is the host.
async fn start(url: &str, hosts: usize) -> (Node, Vec<Host>) {
    let (node, mut processes) = (cluster::node(0, None).await, Vec::new());
    for _ in 0..hosts {
        processes.push(Host::start(&node, url, Tally::KIND, None).await);
    }
    if hosts == 0 {
        host(Store::open(url).await.unwrap(), &node.group(GROUP)).await.unwrap();
    }
    (node, processes)
}

/// Returns the median and the 99th percentile, in milliseconds.
fn percentiles(mut times: Vec<Duration>) -> [String; 2] {
    times.sort_unstable();
    [50, 99].map(|percent| format!("{:.2}", times[times.len() * percent / 100].as_secs_f64() * 1e3))
}

/// What clients have seen.
#[derive(Default)]
struct Calls {
    answered: Cell<u64>,
    failed: Cell<u64>,
    times: RefCell<Vec<Duration>>,
    /// The sum of the answers.
    sum: Cell<u64>,
}

/// Adds to the keys that `next` names, with `in_flight` calls at a time.
async fn load(group: &Group, in_flight: usize, add: u64, next: impl Fn() -> Option<u64>) -> Calls {
    let calls = Calls::default();
    let client = async |_| {
        while let Some(key) = next() {
            let began = Instant::now();
            match group.entity::<Tally>(format!("key {key}")).send(Add(add)).await {
                Ok(count) => {
                    calls.answered.update(|answered| answered + 1);
                    calls.sum.update(|sum| sum + count);
                }
                Err(_) => calls.failed.update(|failed| failed + 1),
            }
            calls.times.borrow_mut().push(began.elapsed());
        }
    };
    (0..in_flight).map(client).collect::<FuturesUnordered<_>>().count().await;
    calls
}

/// Writes or reads each key once. Returns the sum of the counts.
async fn each_key(group: &Group, keys: u64, add: u64) -> u64 {
    let key = Cell::new(0);
    let calls = load(group, 512, add, || Some(key.replace(key.get() + 1)).filter(|key| *key < keys)).await;
    assert_eq!(calls.failed.get(), 0);
    calls.sum.get()
}

/// Writes to random keys until `during` ends.
async fn writes(group: &Group, keys: u64, in_flight: usize, during: impl Future<Output = ()>) -> Calls {
    let (draw, is_over) = (Cell::new(group.node().random()), Cell::new(false));
    let next = || (!is_over.get()).then(|| mix(draw.replace(draw.get().wrapping_add(1))) % keys);
    let ending = async {
        during.await;
        is_over.set(true);
    };
    join(load(group, in_flight, 1, next), ending).await.0
}

/// Returns the rows and the batches that the hosts have written.
async fn written(node: &Node) -> [u64; 2] {
    let all = node.group(GROUP).comm().send(("metrics",), &chinwag::Remote::new("status", "get")).await.unwrap();
    let all: Vec<Metrics> = all.values.into_values().map(|metrics| metrics.deserialize().unwrap()).collect();
    ["writes", "commits"]
        .map(|name| all.iter().filter_map(|of| of.part_counts.get(&format!("entities.{GROUP}.tally.{name}"))).sum())
}

/// A table of rows of 100 bytes, which a plain loop on one connection updates.
enum Bare {
    Postgres(tokio_postgres::Client),
    Sqlite(rusqlite::Connection),
}

impl Bare {
    async fn fill(&self, keys: u64) {
        let sql = format!(
            "CREATE TABLE bare (key text PRIMARY KEY, state text);
            WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < {keys})
            INSERT INTO bare SELECT 'key ' || i, '{:0STATE_BYTES$}' FROM n; ANALYZE bare",
            0
        );
        match self {
            // without this, the planner reads the whole table for each batch
            Bare::Postgres(client) => client.batch_execute(&format!("{sql}; SET enable_seqscan = off")).await.unwrap(),
            Bare::Sqlite(file) => {
                file.execute_batch(&format!("PRAGMA synchronous = FULL; PRAGMA cache_size = -16384; {sql}")).unwrap()
            }
        }
    }

    /// Returns the rows that are written in a second.
    async fn rate(&self, keys: u64, batch: u64, time: Duration) -> f64 {
        const UPDATE: &str =
            "UPDATE bare SET state = c.state FROM unnest($1::text[], $2::text[]) c (key, state) WHERE bare.key = c.key";
        let (began, mut rows) = (Instant::now(), 0);
        while began.elapsed() < time {
            let row = |row| {
                (
                    format!("key {}", mix(row) % keys),
                    format!("{:0STATE_BYTES$}", mix(row) ^ began.elapsed().as_nanos() as u64),
                )
            };
            let (names, states): (Vec<String>, Vec<String>) = (rows..rows + batch).map(row).unzip();
            match self {
                Bare::Postgres(client) => drop(client.execute(UPDATE, &[&names, &states]).await.unwrap()),
                Bare::Sqlite(file) => {
                    let transaction = file.unchecked_transaction().unwrap();
                    let mut update = file.prepare_cached("UPDATE bare SET state = ?2 WHERE key = ?1").unwrap();
                    names.iter().zip(&states).for_each(|row| assert_eq!(update.execute(row).unwrap(), 1));
                    transaction.commit().unwrap();
                }
            }
            rows += batch;
        }
        rows as f64 / began.elapsed().as_secs_f64()
    }
}

fn shown(store: &str, hosts: usize) -> String {
    if hosts == 0 { format!("{store}, the client is the host") } else { format!("{store}, {hosts} hosts") }
}

struct Bench {
    keys: u64,
    time: Duration,
    is_json: bool,
}

impl Bench {
    fn table(&self, columns: &[&str], rows: &[Vec<String>]) {
        if self.is_json {
            let object = |row: &Vec<String>| {
                columns.iter().zip(row).map(|(name, cell)| (name.to_string(), cell.as_str().into())).collect()
            };
            return rows.iter().for_each(|row| println!("{}", serde_json::Value::Object(object(row))));
        }
        println!("\n| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
        for row in rows {
            println!("| {} |", row.join(" | "));
        }
    }

    /// Measures one store with hosts in other processes, or with none and the client as the host. Returns the median of three turns.
    async fn writes(&self, (name, url): (&str, &str), bare: &Bare, hosts: usize) -> Vec<String> {
        let (node, _processes) = start(url, hosts).await;
        let (group, mut turns) = (node.group(GROUP), Vec::new());
        each_key(&group, self.keys, 1).await;
        let rate = async |keys, in_flight| {
            let (began, calls) = (Instant::now(), writes(&group, keys, in_flight, sleep(self.time)).await);
            assert_eq!(calls.failed.get(), 0);
            calls.answered.get() as f64 / began.elapsed().as_secs_f64()
        };
        for _ in 0..3 {
            let (before, many, after) = (written(&node).await, rate(self.keys, 512).await, written(&node).await);
            let batch = (after[0] - before[0]) / (after[1] - before[1]);
            let bare = bare.rate(self.keys, batch, self.time).await;
            turns.push((many / bare, [many, batch as f64, bare], rate(1, 256).await));
        }
        node.stop().await;
        turns.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (ratio, many, one) = turns[1];
        let rest = [format!("{ratio:.2}"), format!("{one:.0}"), format!("{:.2}", one / many[0])];
        [shown(name, hosts)].into_iter().chain(many.map(|figure| format!("{figure:.0}"))).chain(rest).collect()
    }

    /// Times the writes of a client that makes one at a time, and of one that has 64 in flight.
    async fn latency(&self, (name, url): (&str, &str), hosts: usize) -> Vec<String> {
        const KEYS: u64 = 1_000;
        let (node, _processes) = start(url, hosts).await;
        let (group, mut row) = (node.group(GROUP), vec![shown(name, hosts)]);
        each_key(&group, KEYS, 1).await;
        for in_flight in [1, 64] {
            let calls = writes(&group, KEYS, in_flight, sleep(self.time)).await;
            assert_eq!(calls.failed.get(), 0);
            row.extend(percentiles(calls.times.take()));
        }
        node.stop().await;
        row
    }

    /// Measures one system after the other.
    async fn http(&self) {
        if std::process::Command::new("wrk").arg("--version").output().is_err() {
            return eprintln!("SKIPPED: wrk is not on the path");
        }
        // workerd keeps several files open for each key
        chinwag::tools::raise_file_limit();
        let folder = tempfile::tempdir().unwrap();
        let (node, hosts) = start(&format!("sqlite:{}/http.db", folder.path().display()), 1).await;
        let mut rows = Vec::from(Server::chinwag(hosts[0].addr.port()).measure(self.time).await);
        node.stop().await;
        drop(hosts);
        if let Some(workerd) = Server::workerd(folder.path()) {
            rows.extend(workerd.measure(self.time).await);
        }
        if let Some(restate) = Server::restate(folder.path()).await {
            rows.extend(restate.measure(self.time).await);
        }
        self.table(&http::COLUMNS, &rows);
    }

    /// Lets 100 entities tell one, with a call for each message. The time ends when the last one has been committed.
    async fn messages(&self, (name, url): (&str, &str), hosts: usize) -> Vec<String> {
        let (node, _processes) = start(url, hosts).await;
        let (group, to) = (node.group(GROUP), format!("all of {hosts}"));
        let (began, told) = (Instant::now(), Cell::new(0));
        let caller = async |number: usize| {
            while began.elapsed() < self.time {
                group.entity::<Tally>(format!("sender {}", number % 100)).send(Pass(to.clone())).await.unwrap();
                told.update(|told| told + 1);
            }
        };
        (0..400).map(caller).collect::<FuturesUnordered<_>>().count().await;
        let taken = async || group.entity::<Tally>(&to).send(Add(0)).await.unwrap();
        waiting::until("all messages have arrived", async || taken().await >= told.get()).await;
        let (rate, twice) = (told.get() as f64 / began.elapsed().as_secs_f64(), taken().await - told.get());
        node.stop().await;
        vec![shown(name, hosts), format!("{rate:.0}"), twice.to_string()]
    }

    async fn failures(&self, url: &str) -> Vec<Vec<String>> {
        let node = cluster::node(0, None).await;
        let (group, mut hosts) = (node.with_deadline(Duration::from_secs(10)).group(GROUP), Vec::new());
        let start = async |at: Option<chinwag::NodeAddr>| Host::start(&node, url, Tally::KIND, at.as_ref()).await;
        let pause = || sleep(self.time / 2);
        for _ in 0..3 {
            hosts.push(start(None).await);
        }
        let (mut sum, mut rows) = (each_key(&group, self.keys, 0).await, Vec::new());
        for what in ["from 3 to 5 to 2 hosts", "a rolling restart of 3", "a host is killed", "a host falls silent"] {
            let happen = async {
                pause().await;
                match rows.len() {
                    0 => {
                        hosts.extend([start(None).await, start(None).await]);
                        for _ in 0..3 {
                            pause().await;
                            hosts.remove(0).drain().await;
                        }
                    }
                    1 => {
                        for _ in 0..3 {
                            let at = hosts.remove(0).drain().await;
                            hosts.push(start(Some(at)).await);
                            pause().await;
                        }
                    }
                    2 => drop(hosts.remove(0)),
                    _ => {
                        hosts[0].signal(Signal::SIGSTOP);
                        sleep(Duration::from_secs(8)).await;
                        hosts[0].signal(Signal::SIGCONT);
                    }
                }
                pause().await;
            };
            let calls = writes(&group, self.keys, 64, happen).await;
            let before = std::mem::replace(&mut sum, each_key(&group, self.keys, 0).await);
            let (answered, longest) =
                (calls.answered.get(), calls.times.take().into_iter().max().unwrap().as_millis() as u64);
            let figures = [answered, calls.failed.get(), answered.abs_diff(sum - before), longest];
            rows.push([what.to_owned()].into_iter().chain(figures.map(|figure| figure.to_string())).collect());
            if hosts.len() < 3 {
                hosts.push(start(None).await);
            }
        }
        node.stop().await;
        rows
    }
}

/// Fills a store up to each size, and returns the median time in which it lists 100 keys from a random one on.
async fn listing((name, url): (&str, &str), sizes: [u64; 2]) -> Vec<String> {
    let (store, mut row) = (Store::open(url).await.unwrap(), vec![name.to_owned()]);
    let insert = |key: u64| {
        let state = Some(format!("{:?}", "n".repeat(STATE_BYTES)));
        Change {
            key: format!("{key:08}").into(),
            expected: None,
            row: Row { token: key as i64, state, ..Row::default() }.into(),
        }
    };
    for keys in [0..sizes[0], sizes[0]..sizes[1]] {
        for first in keys.clone().step_by(1_000) {
            store.backend().commit("listed", &Vec::from_iter((first..first + 1_000).map(insert))).await.unwrap();
        }
        let mut times = Vec::new();
        for from in (0..500).map(|draw| format!("{:08}", mix(draw) % (keys.end - 100))) {
            let began = Instant::now();
            assert_eq!(store.backend().list_keys("listed", &from, 100).await.unwrap().unwrap().len(), 100);
            times.push(began.elapsed());
        }
        times.sort_unstable();
        row.push(times[times.len() / 2].as_micros().to_string());
    }
    row
}

/// Creates entities on one host. Returns the seconds, and by how many bytes the host has grown.
async fn idle(keys: u64) -> (f64, f64) {
    let (folder, node) = (tempfile::tempdir().unwrap(), cluster::node(0, None).await);
    let host = Host::start(&node, &format!("sqlite:{}/idle.db", folder.path().display()), Tally::KIND, None).await;
    let resident = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", host.process.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        1_024.0 * line.trim_end_matches("kB").trim().parse::<f64>().unwrap()
    };
    let (before, began) = (resident(), Instant::now());
    each_key(&node.group(GROUP), keys, 1).await;
    let measured = (began.elapsed().as_secs_f64(), resident() - before);
    let load = node
        .call_on(&host.addr, chinwag::Call::new(chinwag::Gid::local(), "status", "get", vec!["metrics".into()]))
        .await;
    let load = load.unwrap().into_value().deserialize::<Metrics>().unwrap().load;
    assert_eq!(load[&format!("entities.{GROUP}.tally.cached")].held, keys, "all entities are in memory");
    node.stop().await;
    measured
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let has = |name: &str| arguments.iter().any(|argument| argument == name);
    if cluster::serve_if_host(host).await || !has("--bench") {
        return;
    }
    if has("--help") {
        return println!(
            "usage: cargo bench --features postgres --bench entities -- [--quick] [--json] [{}]",
            PARTS.join("] [")
        );
    }
    let wants = |part| has(part) || !PARTS.into_iter().any(has);
    let (keys, seconds) = if has("--quick") { (10_000, 1) } else { (100_000, 3) };
    let bench = Bench { keys, time: Duration::from_secs(seconds), is_json: has("--json") };
    let (postgres, folder) = (Postgres::start().await, tempfile::tempdir().unwrap());
    let file = folder.path().join("bench.db");
    let (sqlite, of_postgres) =
        (format!("sqlite:{}", file.display()), postgres.as_ref().map(|server| server.url() + "?sslmode=disable"));
    if wants("writes") {
        Store::open(&sqlite).await.unwrap();
        let mut stores = vec![("SQLite", &sqlite, Bare::Sqlite(rusqlite::Connection::open(&file).unwrap()))];
        if let Some((server, url)) = postgres.as_ref().zip(of_postgres.as_ref()) {
            stores.insert(0, ("PostgreSQL", url, Bare::Postgres(server.client().await)));
        }
        let mut rows = Vec::new();
        for (name, url, bare) in &stores {
            bare.fill(keys).await;
            for hosts in [0, 3] {
                rows.push(bench.writes((name, url), bare, hosts).await);
            }
        }
        bench
            .table(&["store", "writes/s", "rows of a batch", "bare loop", "ratio", "on one key", "of all keys"], &rows);
    }
    let stores = || of_postgres.iter().map(|url| ("PostgreSQL", &**url)).chain([("SQLite", &*sqlite)]);
    if wants("latency") {
        let mut rows = Vec::new();
        for (store, hosts) in stores().flat_map(|store| [(store, 0), (store, 3)]) {
            rows.push(bench.latency(store, hosts).await);
        }
        bench
            .table(&["store", "alone: median, ms", "alone: 99th", "64 in flight: median", "64 in flight: 99th"], &rows);
    }
    if wants("http") {
        bench.http().await;
    }
    if wants("messages") {
        let mut rows = Vec::new();
        for (name, url) in stores() {
            for hosts in [0, 3] {
                rows.push(bench.messages((name, url), hosts).await);
            }
        }
        bench.table(&["store", "one-way messages/s", "ran twice"], &rows);
    }
    if wants("failures") {
        let rows = bench.failures(of_postgres.as_ref().unwrap_or(&sqlite)).await;
        bench.table(&["what happens", "calls", "failed", "lost or twice", "longest, ms"], &rows);
    }
    if wants("listing") {
        let (sizes, mut rows) = ([keys / 10, 10 * keys], Vec::new());
        for store in stores().chain([("memory", "memory:")]) {
            rows.push(listing(store, sizes).await);
        }
        let [few, many] = sizes.map(|size| format!("a page among {size} rows, µs"));
        bench.table(&["store", &few, &many], &rows);
    }
    if wants("idle") {
        let (few, many) = (idle(keys).await, idle(10 * keys).await);
        let row = |keys: u64, (seconds, bytes): (f64, f64)| {
            let each = bytes / keys as f64 - STATE_BYTES as f64;
            vec![keys.to_string(), format!("{seconds:.1}"), format!("{:.0}", bytes / 1_048_576.0), format!("{each:.0}")]
        };
        let ratios =
            vec!["ratio".to_owned(), format!("{:.1}", many.0 / few.0), format!("{:.1}", many.1 / few.1), String::new()];
        bench.table(
            &["idle entities", "created in, s", "memory, MiB", "bytes of each beside its state"],
            &[row(keys, few), row(10 * keys, many), ratios],
        );
    }
}
