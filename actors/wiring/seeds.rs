//! [`Seeds`]: the nodes to join through, with those that the functions among the seeds have found.

use std::{cell::RefCell, time::Duration};

use chinwag_protocol::{
    Chance, PeerId as _,
    call::CallError,
    identity::{Nid, NodeAddr},
    join::MAX_CANDIDATES,
};
use rand::seq::SliceRandom as _;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout_at},
};

use crate::{runtime::clock::Clock, settings::Seed};

/// How long a function may take. A guess: a resolver has tried twice by then.
const TIMEOUT: Duration = Duration::from_secs(10);

/// For how long the result of a function is used, because a starting node looks at its seeds many times a second.
const FRESH: Duration = Duration::from_secs(1);

/// How many of the nodes that a function names are tried at a time. Others are drawn for the next time.
const MOST: usize = 2 * MAX_CANDIDATES;

/// What a function has answered, and until when that is used.
type Found = (Instant, Result<Vec<Seed>, CallError>);

/// The seeds of a node.
pub(crate) struct Seeds {
    given: Box<[Seed]>,
    clock: Clock,
    chance: RefCell<Option<Box<Chance>>>,
    /// By the place of the function among the seeds. A function runs once at a time.
    found: Box<[Mutex<Option<Found>>]>,
    /// The last nodes that each seed has stood for, with their keys.
    nodes: RefCell<Vec<Vec<(Nid, Seed)>>>,
}

fn keyed(seeds: &[Seed]) -> Vec<(Nid, Seed)> {
    let nodes = seeds.iter().filter(|seed| !seed.is_function());
    nodes.map(|seed| (NodeAddr::new(seed.host(), seed.port()).key(), seed.clone())).collect()
}

impl Seeds {
    pub(crate) fn new(seeds: &[Seed], clock: Clock, me: Nid) -> Seeds {
        let nodes = RefCell::new(seeds.chunks(1).map(keyed).collect());
        let chance = RefCell::new(seeds.iter().any(Seed::is_function).then(|| Box::new(Chance::new(me.bits()))));
        Seeds { given: seeds.into(), clock, chance, found: seeds.iter().map(|_| Mutex::default()).collect(), nodes }
    }

    /// Returns the keys of the nodes that the seeds have last stood for.
    pub(crate) fn keys(&self) -> Vec<Nid> {
        self.nodes.borrow().iter().flatten().map(|(key, _)| *key).collect()
    }

    /// Returns the same nodes as text.
    pub(crate) fn names(&self) -> Vec<String> {
        self.nodes.borrow().iter().flatten().map(|(_, seed)| seed.to_string()).collect()
    }

    /// Returns the nodes that the seed at this place of the settings stands for: itself, or those that its function finds.
    ///
    /// # Errors
    /// If the function fails, so that nobody knows whether there are nodes.
    pub(crate) async fn nodes_of(&self, place: usize) -> Result<Vec<Seed>, CallError> {
        let Some(seed) = self.given.get(place) else { return Ok(Vec::new()) };
        if !seed.is_function() {
            return Ok(vec![seed.clone()]);
        }
        let mut last = self.found[place].lock().await;
        if let Some((_, found)) = last.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return found.clone();
        }
        let found = timeout_at(self.clock.after(TIMEOUT), seed.find()).await;
        let found = found.unwrap_or_else(|_| Err(format!("no answer within {} s", TIMEOUT.as_secs())));
        let found = found.map_err(CallError::other).map(|mut nodes| {
            if let Some(chance) = self.chance.borrow_mut().as_deref_mut().filter(|_| nodes.len() > MOST) {
                nodes = nodes.partial_shuffle(chance, MOST).0.to_vec();
            }
            self.nodes.borrow_mut()[place] = keyed(&nodes);
            nodes
        });
        last.insert((self.clock.after(FRESH), found)).1.clone()
    }

    /// Returns the nodes that all seeds stand for, as far as they are known.
    pub(crate) async fn nodes(&self) -> Vec<Seed> {
        let mut nodes = Vec::new();
        for place in 0..self.given.len() {
            nodes.extend(self.nodes_of(place).await.unwrap_or_default());
        }
        nodes
    }
}
