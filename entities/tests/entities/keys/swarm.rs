//! Books in a swarm: an operator's day with a store that is slow, away or in doubt, in which each node writes, lists and broadcasts.
//!
//! `CHINWAG_SEEDS=0..2000 cargo test --release --test entities keys::swarm -- --nocapture` runs other seeds.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use chinwag::{GroupAddr, Phase};
use chinwag_simulation::Swarm;
use tokio::time::sleep;

use super::*;
use crate::swarm::{disturb_store, seeds};

const KEYS: u64 = 6;

/// What the clients of a run have seen.
#[derive(Default)]
struct Records {
    last_line: Cell<u64>,
    confirmed: RefCell<BTreeMap<String, Vec<u64>>>,
    wrong: RefCell<Vec<String>>,
}

impl Records {
    fn next_line(&self) -> u64 {
        self.last_line.update(|line| line + 1);
        ALARM + self.last_line.get()
    }

    async fn act(&self, books: &GroupAddr<Book>, draw: u64) {
        let key = (draw % KEYS).to_string();
        let line = self.next_line();
        // errors are expected in a fault
        match (draw >> 8) % 10 {
            0 => drop(books.tell_running_keys("", Edit::Add(line)).await),
            1 => {
                let keys = books.running_keys("", None).await.map(|page| page.keys).unwrap_or_default();
                if !keys.is_sorted_by(|key, next| key < next) {
                    self.wrong.borrow_mut().push(format!("a listing has {keys:?}"));
                }
            }
            2 => drop(books.key(key).do_send(Edit::AddLaterAndStop(line))),
            3 => drop(books.key(key).do_send(Edit::Add(line))),
            _ => {
                if books.key(&key).send(Write(line)).await == Ok(Ok(())) {
                    self.confirmed.borrow_mut().entry(key).or_default().push(line);
                }
            }
        }
    }

    /// Returns the number of the confirmed lines.
    async fn check(&self, books: &GroupAddr<Book>) -> Result<usize, String> {
        let confirmed = self.confirmed.take();
        for (key, confirmed) in &confirmed {
            // an instance that has lost its row finds that out when it saves
            let book = books.key(key).with_deadline(30 * SECOND);
            let is_latest = book.send(Write(self.next_line())).await == Ok(Ok(()));
            if !is_latest {
                sleep(SECOND).await;
                book.send(Write(self.next_line()))
                    .await
                    .flatten()
                    .map_err(|why| format!("book {key} does not save: {why}"))?;
            }
            let lines = book.send(Read).await.map_err(|why| why.to_string())?.lines;
            let distinct = BTreeSet::from_iter(&lines);
            if distinct.len() < lines.len() {
                return Err(format!("book {key} has a line twice: {lines:?}"));
            }
            if let Some(lost) = confirmed.iter().find(|line| !distinct.contains(line)) {
                return Err(format!("book {key} has lost the confirmed line {lost}"));
            }
        }
        self.wrong.take().pop().map_or(Ok(confirmed.values().map(Vec::len).sum()), Err)
    }
}

/// Makes a node a host, and gives it a client that ends with it.
async fn start(net: Net, index: usize, seed: u64, end: Duration) {
    let books = books(&net, index);
    let books = if seed.is_multiple_of(2) { books.idle_after(SECOND) } else { books };
    // it fails only if the node is stopped meanwhile
    let _ = books.start().await;
    let node = net.node(index);
    actix::spawn(async move {
        let books = node.group(GROUP).addr("books");
        while net.now() < end {
            net.state::<Records>().act(&books, node.random()).await;
            sleep(Duration::from_millis(node.random() % 1_500)).await;
        }
    });
}

/// Runs a seed. Returns what is wrong, and the number of the confirmed lines.
fn run(seed: u64) -> (Vec<String>, usize) {
    let swarm = Swarm::realistic().action("disturb the store", disturb_store);
    let scenario = swarm.scenario(seed);
    let end = Duration::from_millis(scenario.events.last().unwrap().at);
    let confirmed = Rc::new(Cell::new(0));
    let counted = confirmed.clone();
    let check = move |net: Net| {
        let counted = counted.clone();
        async move {
            let is_ready = |node: &usize| net.is_up(*node) && net.node(*node).phase() == Phase::Ready;
            let node = (0..net.len()).find(is_ready).ok_or("no node is ready")?;
            counted.set(net.state::<Records>().check(&net.node(node).group(GROUP).addr("books")).await?);
            Ok::<(), String>(())
        }
    };
    let swarm = swarm.on_node_start(move |net, index| start(net, index, seed, end)).check("books", check);
    let violations = swarm.replay(&scenario, false).unwrap().violations;
    (violations.iter().map(|found| format!("seed {seed}: {}: {}", found.check, found.what)).collect(), confirmed.get())
}

#[test]
fn no_confirmed_line_is_lost_and_no_line_or_broadcast_runs_twice_in_a_swarm() {
    let (wrong, confirmed): (Vec<_>, Vec<_>) = seeds().map(run).unzip();
    let lines: usize = confirmed.iter().sum();
    println!("seeds {:?}: {lines} lines were confirmed", seeds());
    assert_eq!(wrong.concat(), [""; 0]);
    assert!(lines > 20 * confirmed.len());
}
