//! [`Drill`]: how a cluster of realistic nodes recovers from an [`Incident`].
//!
//! ```text
//! form       the nodes join through three seeds, and rest until they have opened their links
//! at rest    a few rumors are timed
//! incident   it happens, and rumors are sent meanwhile; an incident that lasts ends after a minute
//! recovery   until each living node lists exactly the living nodes, and has all rumors
//! ```
//!
//! The start is an incident itself, and skips the first two steps. A cluster that is [formed](Drill::formed) only rests in the first.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};

use chinwag_actors::{local::membership::Event, settings::Settings};
use chinwag_protocol::{identity::Nid, rumor::Ring};
use rand::seq::SliceRandom as _;
use serde::Serialize;

use super::incident::Incident;
use crate::{
    Latency, Net, Simulation, SimulationError,
    machine::runtime,
    network::address,
    seeds::{SCENARIO, generator},
};

/// The time between two looks at all views.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long an incident lasts that takes time, and the longest recovery.
const MINUTE: Duration = Duration::from_mins(1);

/// How long a cluster rests after it has formed. A guess: its nodes have their links by then.
const REST: Duration = Duration::from_secs(20);

/// The number of rumors at rest, and the pause between two rumors during an incident that lasts.
const RUMORS_AT_REST: usize = 5;
const RUMOR_PAUSE: Duration = Duration::from_secs(4);

/// How long a node is down that restarts: long enough to be removed.
const DOWNTIME: Duration = Duration::from_secs(3);

/// The least length of a subscriber's queue: the events of a full message of verdicts. A collector's can be about every node.
/// Each node reserves this memory.
const EVENTS: usize = 4 * chinwag_protocol::swim::MOST_NEWS;

/// The purpose of the random generator that draws the victims.
const VICTIMS_PURPOSE: u32 = 4;

/// The settings of a drill.
///
/// ```
/// use chinwag_simulation::membership::{Drill, Incident};
///
/// let recovery = Drill::new(Incident::Half, 8).run()?;
/// assert!(recovery.seconds.is_some() && recovery.false_removals == 0);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Drill {
    /// What happens.
    pub incident: Incident,
    /// The number of nodes, from 4.
    pub nodes: usize,
    /// The latency of messages.
    pub latency: Latency,
    /// The seed of all random numbers.
    pub seed: u64,
    /// Whether the nodes begin knowing each other. This saves the time of their start. They have no seeds then, and fewer links.
    pub formed: bool,
}

/// The result of a drill. All times are virtual.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Recovery {
    /// The number of nodes that have started, vanished, been cut off, lost messages or restarted.
    pub affected: usize,
    /// When the recovery began, in seconds since the incident did.
    pub began_seconds: f64,
    /// The seconds from then until every living node was ready and listed exactly the living, or `None` if that took over a minute.
    pub seconds: Option<f64>,
    /// How often a node has removed a healthy one that it could reach.
    pub false_removals: u64,
    /// The events that subscribers have missed, and that could have been such removals.
    pub missed_events: u64,
    /// The number of rumors that were sent during the incident.
    pub rumors: usize,
    /// Those of them that a node has missed which ran all the time.
    pub incomplete_rumors: usize,
    /// The median time in which the others have reached all such nodes, in milliseconds.
    pub rumor_ms: Option<f64>,
    /// The median time in which rumors have reached all nodes before the incident, in milliseconds.
    pub rumor_at_rest_ms: Option<f64>,
    /// The requests of a living node, from the incident until the end of the recovery.
    pub requests_per_node: f64,
    /// The bytes that it has sent meanwhile.
    pub bytes_per_node: f64,
    /// How the views have changed.
    pub curve: Vec<Views>,
}

/// The views of the living nodes at one time.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Views {
    /// The seconds since the incident began.
    pub seconds: f64,
    /// The mean size of a view, as a share of all nodes.
    pub listed: f64,
    /// The share of the living nodes that are ready and list exactly the living.
    pub right: f64,
}

impl Drill {
    /// A drill with latencies of 1 to 5 ms, and the seed 1.
    pub fn new(incident: Incident, nodes: usize) -> Drill {
        Drill { incident, nodes, latency: Latency::Uniform(1, 5), seed: 1, formed: false }
    }

    /// Runs once, on this thread.
    ///
    /// # Errors
    /// A [`SimulationError`] that says which setting is invalid. Nothing has run then.
    pub fn run(&self) -> Result<Recovery, SimulationError> {
        self.run_with_progress(|_| {})
    }

    /// Runs once, and reports the virtual time after each second of it.
    ///
    /// # Errors
    /// As [`run`](Drill::run).
    pub fn run_with_progress(&self, progress: impl Fn(Duration)) -> Result<Recovery, SimulationError> {
        self.run_reporting(&progress)
    }

    /// Not generic, so that it is compiled once, and in this crate.
    fn run_reporting(&self, progress: &dyn Fn(Duration)) -> Result<Recovery, SimulationError> {
        if self.nodes < 4 {
            return Err(SimulationError::Argument(format!("an incident needs at least 4 nodes, not {}", self.nodes)));
        }
        if self.formed && self.incident == Incident::Start {
            return Err(SimulationError::Argument("a cluster that has formed has no start to measure".to_owned()));
        }
        let mut settings = Settings::default();
        settings.membership.events = if self.incident == Incident::Start { EVENTS } else { EVENTS.max(self.nodes) };
        let simulation = Simulation::realistic(self.seed).nodes(self.nodes).latency(self.latency);
        let simulation = if self.formed { simulation.seeds([]).acquainted() } else { simulation };
        let simulation = Simulation { is_early: true, ..simulation.settings(settings).without_scripts() };
        simulation.run(async |net| {
            let ticking = async {
                loop {
                    net.advance(Duration::from_secs(1)).await;
                    progress(net.now());
                }
            };
            tokio::select! {
                biased;
                recovery = DrillCluster::new(self, net.clone()).go_through() => recovery,
                never = ticking => never,
            }
        })
    }
}

/// The cluster of a drill that runs.
struct DrillCluster {
    net: Net,
    incident: Incident,
    keys: Vec<Nid>,
    /// All nodes, the affected ones first. The last one sends the rumors.
    drawn: Vec<usize>,
    is_affected: Vec<bool>,
    /// Whether the affected nodes are cut off or lose messages at present, so that their removal is right.
    is_lasting: Cell<bool>,
    false_removals: Cell<u64>,
    missed_events: Cell<u64>,
    /// The rumors, and when they were sent.
    told: RefCell<Vec<(String, Duration)>>,
}

impl DrillCluster {
    fn new(drill: &Drill, net: Net) -> Rc<DrillCluster> {
        let nodes = drill.nodes;
        let incident = drill.incident;
        let keys: Vec<Nid> = (0..nodes).map(|node| net.addr(node).key()).collect();
        let mut drawn: Vec<usize> = (0..nodes).collect();
        drawn.shuffle(&mut generator(drill.seed, SCENARIO, VICTIMS_PURPOSE));
        if incident == Incident::Stretch {
            let first = drawn[0];
            drawn.sort_by_key(|node| (keys[*node] < keys[first], keys[*node]));
        }
        let affected = match incident {
            Incident::Start => nodes,
            Incident::Half | Incident::Stretch => nodes / 2,
            Incident::Partition => nodes / 3,
            Incident::Loss | Incident::Churn => nodes.div_ceil(100),
        };
        let mut is_affected = vec![false; nodes];
        for node in &drawn[..affected] {
            is_affected[*node] = true;
        }
        Rc::new(DrillCluster {
            net,
            incident,
            keys,
            drawn,
            is_affected,
            is_lasting: Default::default(),
            false_removals: Default::default(),
            missed_events: Default::default(),
            told: Default::default(),
        })
    }

    fn affected(&self) -> impl Iterator<Item = usize> {
        self.drawn.iter().copied().take_while(|node| self.is_affected[*node])
    }

    async fn go_through(self: Rc<Self>) -> Recovery {
        let net = &self.net;
        let mut rumor_at_rest_ms = None;
        if self.incident != Incident::Start {
            self.recover(Duration::ZERO, &mut Vec::new()).await;
            net.advance(REST).await;
            for _ in 0..RUMORS_AT_REST {
                self.tell();
                net.advance(POLL_INTERVAL).await;
            }
            rumor_at_rest_ms = median(self.rumor_times().await.into_iter().flatten());
            self.told.take();
        }
        for node in 0..net.len() {
            self.subscribe(node).await;
        }
        let start = net.now();
        let before = net.counts();
        let mut curve = Vec::new();
        let looking = async {
            loop {
                curve.push(self.look(start).await);
                net.advance(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = self.happen() => {}
            never = looking => never,
        }
        let began = net.now();
        let is_right = self.recover(start, &mut curve).await;
        let seconds = is_right.then(|| (net.now() - began).as_secs_f64());
        let counts = net.counts().since(before);
        let living = (0..net.len()).filter(|node| net.lives(*node)).count() as f64;
        let times = self.rumor_times().await;
        Recovery {
            affected: self.affected().count(),
            began_seconds: (began - start).as_secs_f64(),
            seconds,
            false_removals: self.false_removals.get(),
            missed_events: self.missed_events.get(),
            rumors: times.len(),
            incomplete_rumors: times.iter().filter(|time| time.is_none()).count(),
            rumor_ms: median(times.into_iter().flatten()),
            rumor_at_rest_ms,
            requests_per_node: counts.requests as f64 / living,
            bytes_per_node: counts.bytes as f64 / living,
            curve,
        }
    }

    /// Makes the incident happen. Returns when the recovery begins.
    async fn happen(self: &Rc<Self>) {
        let net = &self.net;
        let cluster = self.clone();
        match self.incident {
            Incident::Start => drop(runtime::spawn(async move {
                // a rumor is due to the nodes that are ready when it is sent
                for node in 0..cluster.net.len() {
                    cluster.net.until_ready(node, MINUTE).await;
                }
                cluster.tell();
            })),
            Incident::Half | Incident::Stretch => {
                for node in self.affected() {
                    net.vanish(node);
                }
                self.tell();
            }
            Incident::Partition => {
                net.partition([self.affected()]);
                self.last().await;
                net.heal();
            }
            Incident::Loss => {
                self.set_loss(0.8);
                self.last().await;
                self.set_loss(0.0);
            }
            Incident::Churn => {
                let pause = (MINUTE - DOWNTIME) / self.affected().count() as u32;
                for (turn, node) in (0..).zip(self.affected()) {
                    runtime::spawn(self.clone().restart(node, pause * turn));
                }
                self.last().await;
            }
        }
    }

    /// Lets the incident last, and sends rumors meanwhile.
    async fn last(&self) {
        self.is_lasting.set(self.incident != Incident::Churn);
        for _ in 0..MINUTE.as_secs() / RUMOR_PAUSE.as_secs() {
            self.net.advance(RUMOR_PAUSE / 2).await;
            self.tell();
            self.net.advance(RUMOR_PAUSE / 2).await;
        }
        // a verdict on a node that loses messages may still be under way
        self.is_lasting.set(self.incident == Incident::Loss);
    }

    fn set_loss(&self, share: f64) {
        for to in self.affected() {
            // the share is valid
            for from in 0..self.net.len() {
                drop(self.net.set_link_loss(from, to, share));
            }
        }
    }

    async fn restart(self: Rc<Self>, node: usize, after: Duration) {
        self.net.advance(after).await;
        self.net.crash(node);
        self.net.advance(DOWNTIME).await;
        self.net.restart(node);
        self.subscribe(node).await;
    }

    fn tell(&self) {
        let message = format!("at {:?}", self.net.now());
        self.net.tell(self.drawn[self.drawn.len() - 1], &message);
        self.told.borrow_mut().push((message, self.net.now()));
    }

    /// Waits up to a minute for the rumors. Returns the milliseconds that each took to reach all nodes that have run all the time.
    async fn rumor_times(&self) -> Vec<Option<f64>> {
        let net = &self.net;
        let last = self.net.now() + MINUTE;
        loop {
            let stayed = (0..net.len()).filter(|node| net.lives(*node) && net.life(*node) == 0);
            let heard: Vec<_> = stayed.map(|node| net.heard(node)).collect();
            let time = |(message, sent): &(String, Duration)| {
                let at = |heard: &[crate::Delivery]| Some(heard.iter().find(|heard| *heard.message == **message)?.at);
                let latest = heard.iter().try_fold(*sent, |latest, heard| Some(latest.max(at(heard)?)))?;
                Some((latest - *sent).as_secs_f64() * 1_000.0)
            };
            let times: Vec<_> = self.told.borrow().iter().map(time).collect();
            if !times.is_empty() && times.iter().all(Option::is_some) || net.now() >= last {
                return times;
            }
            net.advance(POLL_INTERVAL).await;
        }
    }

    /// Looks at the views until all are right, for at most a minute. Returns whether they are.
    async fn recover(&self, start: Duration, curve: &mut Vec<Views>) -> bool {
        let last = self.net.now() + MINUTE;
        loop {
            let views = self.look(start).await;
            curve.push(views);
            if views.right == 1.0 || self.net.now() >= last {
                return views.right == 1.0;
            }
            self.net.advance(POLL_INTERVAL).await;
        }
    }

    /// Looks at the group of each living node.
    async fn look(&self, start: Duration) -> Views {
        let net = &self.net;
        let living: Vec<usize> = (0..net.len()).filter(|node| net.lives(*node)).collect();
        let mut listed = 0;
        let mut right = 0;
        let whole = Ring::from_iter(living.iter().map(|node| self.keys[*node]));
        for &node in &living {
            let handle = net.node(node);
            let view = handle.group(net.group()).members().await.unwrap_or_default();
            listed += view.len();
            let is_whole = view.len() == whole.len() && view.ring().digest() == whole.digest();
            right += usize::from(is_whole && handle.health().await.is_ready());
        }
        let share = |count: usize| count as f64 / living.len() as f64;
        Views {
            seconds: (net.now() - start).as_secs_f64(),
            listed: share(listed) / net.len() as f64,
            right: share(right),
        }
    }

    /// Counts the false removals of a node for the rest of its life.
    async fn subscribe(self: &Rc<Self>, node: usize) {
        // a node that has ended has no events
        let Ok(mut events) = self.net.node(node).events().await else { return };
        let cluster = self.clone();
        runtime::spawn(async move {
            while let Some(event) = events.next().await {
                cluster.note(node, &event);
            }
        });
    }

    fn note(&self, node: usize, event: &Event) {
        match event {
            Event::Lagged { missed } => self.missed_events.update(|count| count + missed),
            Event::Failed { peer, .. } => {
                let Some(about) = address::index(&peer.node) else { return };
                let lives = self.net.lives(about) && peer.incarnation.life >= self.net.incarnation(about);
                let is_apart = match self.incident {
                    Incident::Partition => self.is_affected[about] != self.is_affected[node],
                    _ => self.is_affected[about],
                };
                self.false_removals.update(|count| count + u64::from(lives && !(self.is_lasting.get() && is_apart)));
            }
            _ => {}
        }
    }
}

fn median(times: impl Iterator<Item = f64>) -> Option<f64> {
    let mut times: Vec<f64> = times.collect();
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).copied()
}
