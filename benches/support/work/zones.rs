//! Single rumors and calls for any member among hosts at three sites, which state their zones or do not.

use std::{
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    time::{Duration, Instant, SystemTime},
};

use chinwag::{Call, Gid, NodeAddr};
use tokio::time::sleep;

use super::{
    Protection,
    chinwag::{Ask, Cluster, Note},
};
use crate::support::{
    line::{Line, SITES},
    median,
    role::Role,
};

/// What [`measure`] returns.
pub const ROWS: [&str; 5] = [
    "a rumor of 100 bytes is everywhere, ms",
    "copies of a rumor of 100 kB that cross between sites",
    "the same for 10 kB during a rolling restart",
    "a rumor of 1 MB is everywhere, ms",
    "% of calls for any member that leave their site",
];

/// For how long the connections are idle before a megabyte is sent.
const IDLE: Duration = Duration::from_secs(5);
const MEGABYTE: usize = 1_000_000;

/// Returns the milliseconds that a megabyte takes to another site, on a TCP connection that has been idle.
pub fn tcp_megabyte(line: &Line) -> f64 {
    let listener = TcpListener::bind((line.enter(2), 0)).unwrap();
    line.enter(1);
    let mut sender = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (mut receiver, _) = listener.accept().unwrap();
    std::thread::sleep(IDLE);
    let began = Instant::now();
    let sending = std::thread::spawn(move || sender.write_all(&vec![7; MEGABYTE]).unwrap());
    receiver.read_exact(&mut vec![0; MEGABYTE]).unwrap();
    sending.join().unwrap();
    began.elapsed().as_secs_f64() * 1e3
}

/// Returns the figures of [`ROWS`]. The first host is the origin and the caller.
pub async fn measure(line: &Line, hosts: usize, has_zones: bool, samples: usize) -> [f64; 5] {
    let zone = |host: usize| if has_zones { format!("z{}", host % SITES) } else { String::new() };
    let mut cluster = Cluster::start_in(hosts, Protection::None, &|host| line.enter(host), &zone).await;
    sleep(IDLE).await;
    let notes = cluster.actor::<Note>("note");
    let rumors = async |count: usize, bytes: usize, pause: Duration| {
        let (before, mut times) = (line.crossed(), Vec::new());
        for _ in 0..count {
            sleep(pause).await;
            let start = SystemTime::now();
            notes.gossip(cluster.note_of(bytes)).await.unwrap();
            times.push(cluster.until_all_have(start).await.as_secs_f64() * 1e3);
        }
        (median(&times), (line.crossed() - before) as f64 / (count * bytes) as f64)
    };
    let (small, _) = rumors(4 * samples, 100, Duration::ZERO).await;
    let (_, copies) = rumors(2 * samples, 100_000, Duration::ZERO).await;
    let (large, _) = rumors(samples, MEGABYTE, IDLE).await;
    let far = far_calls(&cluster, 20 * samples).await;

    let mut restarting = cluster.members.split_off(hosts - 1 - samples);
    let rolling = async {
        for (role, host) in restarting.iter_mut().zip(hosts + 1 - samples..) {
            let node = NodeAddr::new(line.enter(host), 8080);
            line.enter(1);
            cluster.driver.call_on(&node, Call::new(Gid::local(), "status", "stop", Vec::new())).await.unwrap();
            while std::fs::read_to_string(format!("/proc/{}/stat", role.id())).is_ok_and(|stat| !stat.contains(") Z "))
            {
                sleep(Duration::from_millis(20)).await;
            }
            *role = Role::start_with(
                "member",
                &["none", &cluster.driver.addr().authority(), &line.enter(host), &zone(host)],
            );
            line.enter(1);
            sleep(Duration::from_millis(1_500)).await;
        }
    };
    let (before, count) = (line.crossed(), 12 * samples);
    let telling = async {
        for _ in 0..count {
            notes.spread(cluster.note_of(10_000)).await.unwrap();
            sleep(Duration::from_secs(1) / 6).await;
        }
    };
    futures_util::join!(rolling, telling);
    let while_rolling = (line.crossed() - before) as f64 / (count * 10_000) as f64;
    cluster.stop().await;
    [small, copies, while_rolling, large, far]
}

/// Makes calls for any member, and returns the percentage that members of other sites have got.
async fn far_calls(cluster: &Cluster, count: usize) -> f64 {
    let ask = cluster.actor::<Ask>("ask");
    let is_far = |node: &NodeAddr| node.ip().rsplit('.').next().unwrap().parse::<usize>().unwrap() % SITES != 1;
    let far = Vec::from_iter(ask.providers().await.unwrap().into_iter().filter(|member| is_far(&member.node)));
    let notes = async || {
        let sinks = ask.all().send(Ask).await.unwrap().values;
        far.iter().map(|member| sinks[&member.sid].notes).sum::<u64>()
    };
    let (before, any) = (notes().await, cluster.actor::<Note>("note").any());
    for _ in 0..count {
        any.send(cluster.note_of(100)).await.unwrap();
    }
    100.0 * (notes().await - before) as f64 / count as f64
}
