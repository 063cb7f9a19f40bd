//! [`Seeds`]: the nodes to join through, with those that the functions among the seeds have found.

use std::{cell::RefCell, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::CallError,
    identity::{Nid, NodeAddr},
    join::SAMPLE,
};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout_at},
};

use crate::{platform::transport::Transport, runtime::clock::Clock, settings::Seed};

/// How long a function may take. A guess: a resolver has tried twice by then.
const TIMEOUT: Duration = Duration::from_secs(10);

/// For how long the result of a function is used, because a starting node looks at its seeds many times a second.
const CACHE_TIME: Duration = Duration::from_secs(1);

/// The nodes that a seed has last stood for, with their keys, and why nobody knows whether it still does.
pub(crate) type Listed = (Rc<[(Nid, Seed)]>, Option<CallError>);

/// Until when the answer of a function is used, and the answer.
type CachedSeeds = (Option<Instant>, Listed);

/// The seeds of a node.
pub(crate) struct Seeds {
    given: Box<[Seed]>,
    own_port: u16,
    clock: Clock,
    /// By the place among the seeds: what a function has answered. It runs once at a time.
    found: Box<[Mutex<CachedSeeds>]>,
    /// By the same place: the nodes that were last tried, which are all unless there are many.
    samples: RefCell<Vec<Vec<(Nid, Seed)>>>,
}

fn keyed(seeds: &[Seed]) -> Vec<(Nid, Seed)> {
    let nodes = seeds.iter().filter(|seed| !seed.is_function());
    nodes.map(|seed| (NodeAddr::new(seed.host(), seed.port()).key(), seed.clone())).collect()
}

impl Seed {
    /// Looks up the addresses of a seed that is no function.
    pub(crate) async fn addresses(&self, transport: &dyn Transport) -> Result<Vec<NodeAddr>, CallError> {
        let found = match self.look_up().await {
            Some(found) => found.inspect(|found| transport.resolved(self.host(), found))?,
            None => transport.resolve(self.host(), self.port()).await?,
        };
        Ok(found.into_iter().map(|address| address.with_prefix(self.prefix())).collect())
    }
}

impl Seeds {
    pub(crate) fn new(seeds: &[Seed], clock: Clock, own_port: u16) -> Seeds {
        let given: Box<[Seed]> = seeds.iter().map(|seed| seed.clone().or_port(own_port)).collect();
        let samples = given.chunks(1).map(keyed).collect();
        let found = given.iter().map(|_| Mutex::default()).collect();
        Seeds { given, own_port, clock, found, samples: RefCell::new(samples) }
    }

    /// Returns the seeds of the settings, each with a port.
    pub(crate) fn given(&self) -> &[Seed] {
        &self.given
    }

    /// Returns the keys of the nodes that were last tried.
    pub(crate) fn keys(&self) -> Vec<Nid> {
        self.samples.borrow().iter().flatten().map(|(key, _)| *key).collect()
    }

    /// Returns the same nodes as text.
    pub(crate) fn names(&self) -> Vec<String> {
        self.samples.borrow().iter().flatten().map(|(_, seed)| seed.to_string()).collect()
    }

    /// Returns the same nodes, after a look at what the functions find now.
    pub(crate) async fn nodes(&self) -> Vec<Seed> {
        for place in 0..self.given.len() {
            self.nodes_of(place).await;
        }
        self.samples.borrow().iter().flatten().map(|(_, seed)| seed.clone()).collect()
    }

    /// Notes which nodes are tried for the seed at this place.
    pub(crate) fn note_sample(&self, place: usize, sample: Vec<(Nid, Seed)>) {
        self.samples.borrow_mut()[place] = sample;
    }

    /// Makes the next look call the functions again, unless they run at present.
    pub(crate) fn outdate(&self) {
        for mut found in self.found.iter().flat_map(Mutex::try_lock) {
            found.0 = None;
        }
    }

    /// Returns the nodes that the seed at this place of the settings stands for: itself, or all that its function finds.
    pub(crate) async fn nodes_of(&self, place: usize) -> Listed {
        let seed = &self.given[place];
        if !seed.is_function() {
            return (self.samples.borrow()[place].as_slice().into(), None);
        }
        let (until, (nodes, failure)) = &mut *self.found[place].lock().await;
        if until.is_none_or(|until| Instant::now() >= until) {
            let found = timeout_at(self.clock.after(TIMEOUT), seed.find(self.own_port)).await;
            let found = found.unwrap_or_else(|_| Err(format!("no answer within {} s", TIMEOUT.as_secs())));
            *failure = found.map(|found| *nodes = keyed(&found).into()).err().map(CallError::other);
            *until = Some(self.clock.after(CACHE_TIME));
            if nodes.len() <= SAMPLE {
                self.note_sample(place, nodes.to_vec());
            }
        }
        (nodes.clone(), failure.clone())
    }
}
