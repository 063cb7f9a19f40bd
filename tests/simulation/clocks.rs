//! Wrong clocks, and clocks that are corrected.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use chinwag::{
    Gid, NodeHandle, Remote, Service,
    membership::{Seed, Settings},
};
use chinwag_actors::durable::{Durable, Storage, StorageFuture, StoredHistory};
use chinwag_protocol::durable::{self, Change, Entries, Memory};
use tokio::time::{Instant, sleep, timeout};

use crate::support::form::sized;
use crate::testbed::*;

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// The right time at the start of a test, in seconds.
const EPOCH: i64 = 1_800_000_000;

const BOUND: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Disk(Mutex<Entries>);

impl Storage for Disk {
    fn write(&self, changes: Arc<[Change]>) -> StorageFuture<io::Result<()>> {
        durable::apply(&changes, &mut self.0.lock().unwrap());
        Box::pin(async { Ok(()) })
    }

    fn take_history(&self) -> StoredHistory {
        let entries = &*self.0.lock().unwrap();
        let rosters = durable::read_rosters(entries).unwrap();
        StoredHistory::new(rosters, entries)
    }

    fn close(&self) -> StorageFuture<()> {
        Box::pin(async {})
    }
}

/// A machine with a clock that can be set, and the node that runs on it.
struct Machine {
    network: Testbed,
    began: Instant,
    port: u16,
    seeds: Vec<u16>,
    /// By how many seconds the clock is ahead.
    ahead: Arc<AtomicI64>,
    disk: Option<Arc<Disk>>,
    heard: Arc<Mutex<Vec<String>>>,
    node: Option<NodeHandle>,
}

impl Machine {
    fn node(&self) -> &NodeHandle {
        self.node.as_ref().unwrap()
    }

    fn set_clock(&self, ahead: i64) {
        self.ahead.store(ahead, Ordering::Relaxed);
    }

    /// Starts a node. One that runs says farewell first.
    async fn start(&mut self) {
        if let Some(node) = &self.node {
            node.membership().leave().await.unwrap();
        }
        let (began, ahead) = (self.began, self.ahead.clone());
        let clock =
            move || (EPOCH + ahead.load(Ordering::Relaxed)) as u64 * 1_000_000 + began.elapsed().as_micros() as u64;
        let (mut life, mut settings) = (clock() / 1_000, Settings::default());
        settings.seeds.extend(self.seeds.iter().map(|seed| Seed::from(&at(*seed))));
        settings.groups.push(Gid::new("web").unwrap());
        let durable = self.disk.clone().map(|disk| {
            let mut memory = Memory::read(&disk.0.lock().unwrap()).unwrap();
            life = memory.begin(&mut disk.0.lock().unwrap(), &at(self.port), life);
            Durable { memory, values: BTreeMap::new(), epoch: clock() as i64, storage: disk }
        });
        let heard = self.heard.clone();
        let news = Service::new("news", move |_| heard.clone())
            .method("tell", |heard, (text,): (String,)| heard.lock().unwrap().push(text));
        self.node = Some(self.network.start_prepared(&at(self.port), life, settings, |environment| {
            environment.time_of_day = Some(Arc::new(clock));
            environment.durable = durable;
            environment.services.push(news.into());
        }));
    }
}

/// Four machines, on which no node runs yet. The first two are the seeds, unless the first one has none.
fn machines(network: &Testbed, has_disks: bool, first_has_seeds: bool) -> [Machine; 4] {
    let began = Instant::now();
    [1, 2, 3, 4].map(|port| Machine {
        network: network.clone(),
        began,
        port,
        seeds: if port > 1 || first_has_seeds { vec![1, 2] } else { Vec::new() },
        ahead: Arc::default(),
        disk: has_disks.then(Arc::default),
        heard: Arc::default(),
        node: None,
    })
}

/// Waits for a condition, and looks rarely, because some take seconds.
async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let end = Instant::now() + BOUND;
    while !holds().await {
        assert!(Instant::now() < end, "timed out: {what}");
        sleep(Duration::from_millis(100)).await;
    }
}

/// Checks that the nodes become one group, in which tags, rumors and the messages of topics reach everybody.
async fn are_whole(machines: &[Machine], case: &str) {
    let pairs = || machines.iter().flat_map(|one| machines.iter().map(move |other| (one.node(), other.node())));
    for (one, other) in pairs() {
        let what = format!("{case}: {} sees {}", one.addr(), other.addr());
        until(&what, async || sees(one, "web", other.nid()).await).await;
        assert!(timeout(BOUND, one.ready()).await.is_ok(), "{case}: {:?}", one.waits_for());
    }
    // A member that has refused a node a moment ago counts as silent until its next answer, and a subscription meanwhile gets a gap.
    for (one, other) in pairs() {
        let mut answers = one.group("web").topic::<u16>("contact").messages().await.unwrap();
        let end = Instant::now() + BOUND;
        while timeout(Duration::from_millis(20), answers.next()).await != Ok(Some(Ok(other.addr().port()))) {
            assert!(Instant::now() < end, "{case}: {} does not hear {}", one.addr(), other.addr());
            other.group("web").topic::<u16>("contact").publish(other.addr().port()).await.unwrap();
        }
    }
    let round = machines[0].began.elapsed().as_millis() as u64;
    let room = |machine: &Machine| machine.node().group("web").topic::<String>("room");
    let (mut subscriptions, mut sent) = (Vec::new(), Vec::new());
    for machine in machines {
        machine
            .node()
            .call(Gid::local(), "membership", "tag", vec!["round".into(), (round as f64).into()])
            .await
            .unwrap();
        subscriptions.push(room(machine).messages().await.unwrap());
        machine.heard.lock().unwrap().clear();
    }
    for (machine, number) in machines.iter().flat_map(|machine| (0..2).map(move |number| (machine, number))) {
        let text = format!("{round} {} {number}", machine.port);
        let _ = machine.node().group("web").gossip().send((&text,), &Remote::new("news", "tell")).await.unwrap();
        room(machine).publish(text.clone()).await.unwrap();
        for subscription in &mut subscriptions {
            assert_eq!(timeout(BOUND, subscription.next()).await, Ok(Some(Ok(text.clone()))), "{case}");
        }
        sent.push(text);
    }
    for machine in machines {
        let heard = || {
            let mut heard = machine.heard.lock().unwrap().clone();
            heard.retain(|text| text.starts_with(&format!("{round} ")));
            // the sort is stable, so the order of each origin shows
            heard.sort_by_key(|text| text.split(' ').nth(1).map(str::to_owned));
            heard
        };
        until(&format!("{case}: {} has the rumors", machine.port), async || heard().len() >= sent.len()).await;
        assert_eq!(heard(), sent, "{case}: on {}", machine.port);
        let has_tags = async || {
            let list = machine.node().call(Gid::local(), "membership", "list", Vec::new()).await.unwrap().into_value();
            let tag = |other: &Machine| list.get(at(other.port).sid().as_str())?.get("tags")?.get("round")?.as_f64();
            machines.iter().all(|other| tag(other) == Some(round as f64))
        };
        until(&format!("{case}: {} has the tags", machine.port), has_tags).await;
    }
}

/// Runs a test with clocks that are off by each of these times, with and without disks. The clock is corrected while its node runs, or
/// between two starts.
fn with_wrong_clocks(offsets: &[i64], test: impl AsyncFn(&Testbed, i64, bool, bool, &str)) {
    let setups = [(true, true), (false, false), (false, true), (true, false)];
    // the short form has each offset in another setup
    for (ahead, (has_disks, restarts)) in offsets.iter().flat_map(|ahead| setups.map(|setup| (*ahead, setup))) {
        let case = format!("{ahead} s ahead, disks: {has_disks}, restart: {restarts}");
        in_virtual_time(async |network| test(&network, ahead, has_disks, restarts, &case).await);
    }
}

/// Corrects the clock of a machine, and checks that the group is whole, also for a newcomer and after another restart.
async fn correct(machines: &mut [Machine; 4], wrong: usize, restarts: bool, case: &str) {
    machines[wrong].set_clock(0);
    if restarts {
        machines[wrong].start().await;
    }
    are_whole(&machines[..3], case).await;
    machines[3].start().await;
    machines[wrong].start().await;
    are_whole(machines, &format!("{case}, later")).await;
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_is_restarted_with_a_wrong_clock_is_back_once_the_clock_is_right() {
    let offsets = sized(vec![3 * HOUR], vec![-DAY, 80 * MINUTE, 3 * HOUR]);
    with_wrong_clocks(&offsets, async |network, ahead, has_disks, restarts, case| {
        let mut machines = machines(network, has_disks, true);
        for machine in &mut machines[..3] {
            machine.start().await;
        }
        are_whole(&machines[..3], "at first").await;
        // it is a seed, so the others look for it
        machines[1].set_clock(ahead);
        machines[1].start().await;
        sleep(Duration::from_secs(12)).await;
        correct(&mut machines, 1, restarts, case).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_cluster_whose_first_node_has_a_wrong_clock_is_whole_once_the_clock_is_right() {
    let offsets = sized(vec![-DAY], vec![-DAY, 110 * MINUTE, DAY]);
    with_wrong_clocks(&offsets, async |network, ahead, has_disks, restarts, case| {
        let mut machines = machines(network, has_disks, false);
        machines[0].set_clock(ahead);
        for machine in &mut machines[..3] {
            machine.start().await;
            sleep(Duration::from_secs(3)).await;
            // peers remember the life of a rumor, whatever becomes of it
            let _ = machine.node().group("web").gossip().send(("early",), &Remote::new("news", "tell")).await;
            let _ = machine.node().group("web").gossip().send(("early",), &Remote::new("news", "tell")).await;
        }
        correct(&mut machines, 0, restarts, case).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_cluster_whose_clocks_are_all_ahead_stays_whole_when_they_are_corrected() {
    with_wrong_clocks(&[3 * HOUR], async |network, ahead, has_disks, restarts, case| {
        let mut machines = machines(network, has_disks, true);
        for machine in &mut machines[..3] {
            machine.set_clock(ahead);
            machine.start().await;
        }
        are_whole(&machines[..3], "at first").await;
        for machine in &machines {
            machine.set_clock(0);
        }
        are_whole(&machines[..3], case).await;
        machines[3].start().await;
        for machine in machines.iter_mut().take(if restarts { 2 } else { 0 }) {
            machine.start().await;
        }
        // Nodes abandon their lives once most lives are of the right time. Rumors that they send just before that can be lost.
        sleep(Duration::from_secs(10)).await;
        are_whole(&machines, &format!("{case}, later")).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_is_refused_for_its_clock_says_so_and_is_not_ready() {
    in_virtual_time(async |network| {
        let mut machines = machines(&network, true, false);
        for machine in &mut machines[..3] {
            machine.start().await;
        }
        are_whole(&machines[..3], "at first").await;
        machines[2].set_clock(3 * HOUR);
        machines[2].start().await;
        sleep(BOUND).await;
        let said = &machines[2].node().waits_for()["membership"];
        assert!(said.contains("the clock of 10.0.0.1:3 is 107"), "{said}");
        correct(&mut machines, 2, false, "corrected").await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn clocks_that_jump_on_running_nodes_change_no_life() {
    in_virtual_time(async |network| {
        let mut machines = machines(&network, false, true);
        for machine in &mut machines {
            machine.start().await;
        }
        let lives = async || {
            let list = machines[0].node().membership().list().await.unwrap();
            list.values().map(|member| (member.node.port(), member.incarnation.life)).collect::<BTreeMap<_, _>>()
        };
        are_whole(&machines, "at first").await;
        let before = lives().await;
        for jumps in [[DAY, 0, 0, 0], [-DAY, 20, 0, 0], [-DAY, -DAY, -DAY, DAY], [-DAY; 4], [0; 4]] {
            machines.iter().zip(jumps).for_each(|(machine, ahead)| machine.set_clock(ahead));
            sleep(Duration::from_secs(10)).await;
            are_whole(&machines, &format!("{jumps:?}")).await;
        }
        assert_eq!(lives().await, before);
    });
}
