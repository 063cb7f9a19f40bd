//! The histories of entities in a swarm: an operator's day, with a store that is slow, away or in doubt. A seed also draws whether two groups share
//! the store, and how small the outboxes of its circles are.
//!
//! `CHINWAG_SEEDS=0..2000 cargo test --release --test entities swarm::every -- --nocapture` runs other seeds.

use std::{cell::Cell, ops::Range, rc::Rc, sync::Arc, time::Duration};

use chinwag::{Phase, actors::extension::mix};
use chinwag_entities::{
    Store,
    store::{Backend, Change, DueRow, DueRows, MemoryStore, Pending, Row},
};
use chinwag_simulation::{GROUP, Net, Swarm};
use tokio::time::sleep;

use crate::{
    audience::Audience,
    bank::Database,
    circles,
    form::sized,
    history::{self, History},
    mail::{self, Mail},
};

/// A mistake that the check has to find.
#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    ReadsSkipTheStore,
    RepeatsAreNotRecognized,
}

/// A store that loses the calls which rows remember.
struct Forgetful(MemoryStore);

impl Backend for Forgetful {
    fn id(&self) -> u64 {
        self.0.id()
    }

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        let forget = |row: Option<Row>| row.map(|row| Row { calls: "{}".into(), ..row });
        Box::pin(async move { Ok(self.0.load(kind, keys).await?.into_iter().map(forget).collect()) })
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        self.0.commit(kind, changes)
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        self.0.due(kind, after, most)
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        self.0.purge(kind, most)
    }
}

/// Makes a node a host, and gives it clients that end with it.
async fn start(net: Net, index: usize, seed: u64, flaw: Option<Flaw>, end: Duration) {
    let (node, store, history) = (net.node(index), net.state::<Database>().0.clone(), net.state::<History>());
    let store =
        if flaw == Some(Flaw::RepeatsAreNotRecognized) { Store::new(Forgetful(store)) } else { Store::new(store) };
    history.reads_cached.set(flaw == Some(Flaw::ReadsSkipTheStore));
    let group = node.group(GROUP);
    // it fails only if the node is stopped meanwhile
    let _ = history::host(store.clone(), &group).await;
    let mut groups = vec![group.clone()];
    if flaw.is_none() {
        net.state::<Audience>().start(&group, index);
        mail::start(net.clone(), index, end).await;
        if seed.is_multiple_of(2) {
            groups.push(node.group("all"));
            let _ = history::host(store.clone(), &groups[1]).await;
        }
        let limit = [2, 3, 8][(seed % 3) as usize];
        for group in &groups {
            circles::host(store.clone(), group, limit).await;
        }
        let (net, node, group) = (net.clone(), node.clone(), groups[index % groups.len()].clone());
        actix::spawn(async move {
            while net.now() < end {
                circles::order(&group, limit, node.random()).await;
                sleep(Duration::from_secs(3)).await;
            }
        });
    }
    actix::spawn(async move {
        while net.now() < end {
            let draw = node.random();
            history.call(&groups[index % groups.len()], draw).await;
            // mostly in bursts, in which the calls of the nodes overlap
            sleep(Duration::from_millis(if mix(draw).is_multiple_of(4) {
                1_000 - net.now().subsec_millis() as u64
            } else {
                1
            }))
            .await;
        }
    });
}

pub(crate) async fn disturb_store(net: Net, index: usize) {
    let (store, draw) = (net.state::<Database>().0.clone(), net.node(index).random());
    match draw % 3 {
        0 => store.set_away(true),
        1 => store.set_doubt(0.4),
        _ => store.set_latency(Duration::from_millis(1 << ((draw >> 8) % 12))),
    }
    sleep(Duration::from_millis((draw >> 16) % 3_000)).await;
    store.set_away(false);
    store.set_doubt(0.0);
    store.set_latency(Duration::from_millis(2));
}

/// Runs a seed. Returns what is wrong, and counts the answered calls, the failed ones, the answers of watches, the publications, and the
/// messages of circles.
fn run(seed: u64, flaw: Option<Flaw>) -> (Vec<String>, [usize; 5]) {
    let swarm = Swarm::realistic().action("disturb the store", disturb_store);
    let scenario = swarm.scenario(seed);
    let (end, calls) = (Duration::from_millis(scenario.events.last().unwrap().at), Rc::new(Cell::new([0; 5])));
    let counted = calls.clone();
    let check = move |net: Net| {
        let counted = counted.clone();
        async move {
            let is_ready = |node: &usize| net.is_up(*node) && net.node(*node).phase() == Phase::Ready;
            let (ready, history) = (Vec::from_iter((0..net.len()).filter(is_ready)), net.state::<History>());
            let group = net.node(*ready.first().ok_or("no node is ready")?).group(GROUP);
            history.check(&group).await?;
            if flaw.is_none() {
                let [watched, heard] = net.state::<Audience>().check(&group, &ready).await?;
                let passed = circles::check(&group).await?;
                counted.set([history.answered.get(), history.failed.get(), watched, heard, passed]);
            }
            Ok::<(), String>(())
        }
    };
    let swarm = swarm.on_node_start(move |net, index| start(net, index, seed, flaw, end)).check("entities", check);
    let swarm = swarm.check("one-way messages", |net: Net| async move { net.state::<Mail>().check().await });
    let violations = swarm.replay(&scenario, false).unwrap().violations;
    (violations.iter().map(|found| format!("seed {seed}: {}: {}", found.check, found.what)).collect(), calls.get())
}

pub(crate) fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("CHINWAG_SEEDS") else { return 0..sized(1, 6) };
    let (first, end) = range.split_once("..").expect("CHINWAG_SEEDS is a range, such as 0..2000");
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn every_history_of_a_swarm_is_linearizable_and_its_messages_and_alarms_arrive() {
    let (wrong, calls): (Vec<_>, Vec<_>) = seeds().map(|seed| run(seed, None)).unzip();
    let [answered, failed, watched, heard, passed] =
        [0, 1, 2, 3, 4].map(|index| calls.iter().map(|calls| calls[index]).sum::<usize>());
    println!("seeds {:?}: {answered} calls were answered, and {failed} failed", seeds());
    println!("watchers got {watched} answers, and subscribers {heard} publications; {passed} messages went round");
    assert_eq!(wrong.concat(), [""; 0]);
    assert!(answered > 100 * calls.len() && answered > 2 * failed);
    assert!(watched > 20 * calls.len() && heard > 100 * calls.len() && passed > 100 * calls.len());
}

fn is_found(flaw: Flaw) -> bool {
    (0..40).any(|seed| run(seed, Some(flaw)).0.iter().any(|wrong| wrong.contains("not linearizable")))
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_check_fails_when_reads_skip_the_store() {
    assert!(is_found(Flaw::ReadsSkipTheStore));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_check_fails_when_repeats_are_not_recognized() {
    assert!(is_found(Flaw::RepeatsAreNotRecognized));
}
