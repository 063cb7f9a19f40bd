//! Topics beside NATS, and shared values. The publisher is the main thread of the driver, and each subscriber is a process.
//!
//! ```text
//! messages/s    one publisher sends as fast as it may; the time runs until the last subscriber has decoded the last; median of three turns
//! latency       the median time from before a message is encoded until it is decoded, for one message each millisecond
//! crossings     the messages that nodes have received, for one message on each of 10,000 topics with subscribers on two of 20 nodes
//! a write       the median time until the last process has it, beside one rumor on the same processes
//! a newcomer    from the start of its node until it has all entries, of a group of three
//! ```

use std::time::{Duration, Instant};

use chinwag::{Call, Gid, NodeAddr, Value, actors::metrics::Metrics, protocol::call::IntoArguments};
use futures_util::{StreamExt as _, future::join_all, stream};

use super::{
    super::Cell,
    Protection,
    chinwag::{Cluster, node},
    nats,
    subscriber::{Had, PAUSE, Said, TIMED, now, rate},
};
use crate::support::{Report, median, row};

/// The other members of a cluster.
async fn members(cluster: &Cluster) -> Vec<NodeAddr> {
    let members = cluster.driver.group("work").members().await.unwrap();
    members
        .iter()
        .map(|(_, member)| member.node.clone())
        .filter(|node| !node.is_same_node(cluster.driver.addr()))
        .collect()
}

async fn tell(cluster: &Cluster, member: &NodeAddr, method: &str, arguments: impl IntoArguments) -> Value {
    let call = Call::new(Gid::local(), "listener", method, arguments.into_arguments().unwrap());
    cluster.driver.with_deadline(Duration::from_secs(30)).call_on(member, call).await.unwrap().into_value()
}

/// Waits until the members have had so many messages together.
async fn until_had(cluster: &Cluster, count: u64) -> Vec<Had> {
    let (members, began) = (members(cluster).await, Instant::now());
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let had = join_all(
            members.iter().map(async |member| tell(cluster, member, "had", ()).await.deserialize::<Had>().unwrap()),
        )
        .await;
        if had.iter().map(|had| had.count).sum::<u64>() == count {
            return had;
        }
        assert!(began.elapsed() < Duration::from_mins(1), "a subscriber misses messages");
    }
}

/// Returns when it began, and what each subscriber has had.
async fn publish(cluster: &Cluster, count: u64, is_timed: bool) -> (u64, Vec<Had>) {
    let (members, name) = (members(cluster).await, now().to_string());
    join_all(members.iter().map(|member| tell(cluster, member, "subscribe", ([&name], count)))).await;
    let (topic, began) = (cluster.driver.group("work").topic(name), now());
    for number in 0..count {
        topic.publish(Said::new(number, is_timed)).await.unwrap();
        if is_timed {
            std::thread::sleep(PAUSE);
        }
    }
    (began, until_had(cluster, count * members.len() as u64).await)
}

/// Returns the messages per second of a topic that all other members subscribe to. A first turn finds out how many take this time.
pub async fn topic_rate(cluster: &Cluster, time: Duration) -> f64 {
    let turn = async |count| {
        let (began, had) = publish(cluster, count, false).await;
        rate(&had, began)
    };
    turn((turn(50_000).await * time.as_secs_f64()) as u64).await
}

async fn crossings() -> f64 {
    const TOPICS: usize = 10_000;
    let cluster = Cluster::start(21, Protection::None).await;
    let (members, group) = (members(&cluster).await, cluster.driver.group("work"));
    let topics_of = |index: usize| {
        (0..TOPICS).filter(move |topic| [topic % 20, (topic + 7) % 20].contains(&index)).map(|topic| topic.to_string())
    };
    let subscribe =
        |(index, member)| tell(&cluster, member, "subscribe", (topics_of(index).collect::<Vec<_>>(), 2 * TOPICS / 20));
    join_all(members.iter().enumerate().map(subscribe)).await;
    let publish = async |topic: usize| group.topic(topic.to_string()).publish(Said::new(0, false)).await.unwrap();
    stream::iter(0..TOPICS).for_each_concurrent(64, publish).await;
    until_had(&cluster, 2 * TOPICS as u64).await;
    let metrics = group.call_each::<Metrics>("status", "get", ("metrics",)).await.unwrap().values;
    cluster.stop().await;
    metrics.values().map(|metrics| metrics.topics["work"].received).sum::<u64>() as f64 / TOPICS as f64
}

/// Returns the milliseconds of a write and of a rumor.
async fn one_write(nodes: usize, time: Duration) -> (f64, f64) {
    let cluster = Cluster::start(nodes, Protection::None).await;
    let members = members(&cluster).await;
    join_all(members.iter().map(|member| tell(&cluster, member, "watch", ()))).await;
    let (rumor, map, mut times) =
        (cluster.one_message(200, time).await, cluster.driver.group("work").map::<String, Said>("watched"), Vec::new());
    for number in 0..21 {
        let began = now() / 1_000;
        map.set("key", Said::new(number, false)).await.unwrap();
        let had = until_had(&cluster, (number + 1) * members.len() as u64).await;
        times.push((had.iter().map(|had| had.last).max().unwrap() - began) as f64 / 1e3);
    }
    cluster.stop().await;
    (median(&times), rumor)
}

async fn newcomer(entries: u32) -> f64 {
    let cluster = Cluster::start(3, Protection::None).await;
    let map = cluster.driver.group("work").map::<String, u32>("large");
    stream::iter(0..entries)
        .for_each_concurrent(1_024, async |number| map.set(format!("key {number}"), number).await.unwrap())
        .await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let began = Instant::now();
    let newcomer = node("none").join(cluster.driver.addr().authority()).start().await.unwrap();
    let copy = newcomer.group("work").map::<String, u32>("large");
    copy.synced().await.unwrap();
    let took = began.elapsed();
    assert_eq!(copy.entries().unwrap().len(), entries as usize);
    newcomer.stop().await;
    cluster.stop().await;
    took.as_secs_f64() * 1e3
}

const COLUMNS: [&str; 5] = ["topics and values", "chinwag", "beside", "its figure", "ratio"];

/// Returns rows beside NATS, each for a number of subscribers: their rate, or their latency if the messages are timed.
async fn topics(report: &mut Report, cases: &[(usize, bool)], quick: bool) -> Vec<Vec<Cell>> {
    let has_nats = nats::check().inspect_err(|why| report.skipped("NATS", why)).is_ok();
    let mut rows = Vec::new();
    for &(subscribers, is_timed) in cases {
        let count = if is_timed { TIMED } else { 2_000_000 / (subscribers as u64 + 1) };
        let read = |(began, had): (u64, Vec<Had>)| if is_timed { had[0].latency() } else { rate(&had, began) };
        let (cluster, mut ours, mut theirs) =
            (Cluster::start(subscribers + 1, Protection::None).await, Vec::new(), Vec::new());
        for _ in 0..if quick { 1 } else { 3 } {
            ours.push(read(publish(&cluster, count, is_timed).await));
            theirs.extend(has_nats.then(|| read(nats::publish(subscribers, count, is_timed))));
        }
        cluster.stop().await;
        let what = if is_timed {
            "from publisher to subscriber, µs".to_owned()
        } else {
            format!("messages/s of a topic, subscribing processes: {subscribers}")
        };
        rows.push(row(what, median(&ours), 0, has_nats.then(|| ("NATS", median(&theirs)))));
    }
    rows
}

/// Adds a table with the latency alone.
pub async fn latency(report: &mut Report, quick: bool) {
    let rows = topics(report, &[(1, true)], quick).await;
    report.table("sharing", &COLUMNS, &rows);
}

/// Adds the table.
pub async fn compare(report: &mut Report, quick: bool) {
    let mut rows = topics(report, &[(1, false), (5, false), (20, false), (1, true)], quick).await;
    rows.push(row("crossings of a message, 10,000 topics on 20 nodes".to_owned(), crossings().await, 2, None));
    let (write, rumor) = one_write(100, super::time(quick)).await;
    rows.push(row("a write to a map is on 100 processes, ms".to_owned(), write, 1, Some(("one rumor", rumor))));
    rows.push(row("a newcomer has 100,000 entries, ms".to_owned(), newcomer(100_000).await, 0, None));
    report.table("sharing", &COLUMNS, &rows);
}
