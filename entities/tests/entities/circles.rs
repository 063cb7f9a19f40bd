//! The circles of a swarm: entities that pass messages round, with outboxes so small that they are full most of the time.

use std::time::Duration;

use chinwag::{Group, actors::extension::mix};
use chinwag_entities::{Context, Entities, Entity, GroupExt, Handle, Message, Store};
use serde::{Deserialize, Serialize};

/// Each station, and the next one. The circles have one, two and three stations.
const NEXT: [(&str, &str); 6] = [("a", "a"), ("b", "c"), ("c", "b"), ("d", "e"), ("e", "f"), ("f", "d")];

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Station {
    /// How many runs of [`Pass`] its calls have asked for, and how many it has had.
    ordered: u64,
    passed: u64,
}

impl Entity for Station {
    const KIND: &str = "station";
}

fn next(context: &Context<Station>) -> chinwag_entities::Other<Station> {
    context.entity(NEXT.iter().find(|(own, _)| *own == context.key()).unwrap().1)
}

/// Sends so many messages on their way, and replaces a delayed one. The answer is the station.
#[derive(Serialize, Deserialize)]
struct Order(u64);

impl Message for Order {
    const NAME: &str = "order";
    type Reply = Station;
}

impl Handle<Order> for Station {
    async fn handle(&mut self, Order(count): Order, context: &mut Context<Self>) -> Station {
        const HOPS: u64 = 3;
        (1..count).for_each(|_| next(context).tell(Pass(HOPS)));
        if count > 0 {
            let has_replaced = next(context).tell_after_named("last", Duration::from_secs(1), Pass(HOPS));
            self.ordered += (count - u64::from(has_replaced)) * HOPS;
        }
        *self
    }
}

/// Runs so many times in all.
#[derive(Serialize, Deserialize)]
struct Pass(u64);

impl Message for Pass {
    const NAME: &str = "pass";
    type Reply = ();
}

impl Handle<Pass> for Station {
    async fn handle(&mut self, Pass(hops): Pass, context: &mut Context<Self>) {
        self.passed += 1;
        (hops > 1).then(|| next(context).tell(Pass(hops - 1)));
        // the first run makes the outbox grow
        if hops == 3 {
            self.ordered += 1;
            next(context).tell(Pass(1));
        }
    }
}

pub(crate) async fn host(store: Store, group: &Group, limit: usize) {
    let stations = Entities::<Station>::new(store).outbox_limit(limit).takes::<Order>().takes_from_entities::<Pass>();
    // it fails only if the node is stopped meanwhile
    let _ = stations.host(group).await;
}

/// Tries to fill the outbox of the station that `draw` chooses.
pub(crate) async fn order(group: &Group, limit: usize, draw: u64) {
    // the stations count what has taken effect
    let _ = group.entity::<Station>(NEXT[mix(draw) as usize % NEXT.len()].0).send(Order(limit as u64)).await;
}

/// Checks that all work has ended, and that each message has run once. Returns how many have.
pub(crate) async fn check(group: &Group) -> Result<usize, String> {
    let mut rounds = Vec::new();
    // the stations are read one by one, so only two equal rounds are a snapshot
    for _ in 0..2 {
        let mut sums = [0; 2];
        for (key, _) in NEXT {
            let station = group.entity::<Station>(key).send(Order(0)).await.map_err(|why| why.to_string())?;
            sums = [sums[0] + station.ordered, sums[1] + station.passed];
        }
        rounds.push(sums);
    }
    match rounds[..] {
        [first, [ordered, passed]] if first == [ordered, ordered] && passed == ordered => Ok(passed as usize),
        _ => Err(format!("the runs that were ordered and those that have happened are {rounds:?}")),
    }
}
