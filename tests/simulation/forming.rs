//! What it costs a node to form a group, and to end it: the requests that it makes, at several sizes.

use std::{collections::BTreeMap, time::Duration};

use chinwag::{Gid, NodeAddr, Offer, Settings, Value, actors::metrics::Metrics, membership};
use chinwag_simulation::{Latency, Net, Simulation};

/// The sizes at which costs are compared. `CHINWAG_NODES=1000` sets another second size.
fn sizes() -> [usize; 2] {
    [30, crate::support::number("CHINWAG_NODES", 120) as usize]
}

/// Nodes that detect failures and know nobody.
fn strangers(nodes: usize) -> Simulation {
    strangers_of_seed(nodes, 1)
}

fn strangers_of_seed(nodes: usize, seed: u64) -> Simulation {
    let settings = Settings::from(membership::Settings::default());
    Simulation::new(seed).nodes(1).beside(vec![1; nodes - 1]).settings(settings).latency(Latency::Uniform(1, 5))
}

/// Gives each node a tag and an offer as it starts.
fn with_facts(simulation: Simulation) -> Simulation {
    simulation.on_start(|node| async move {
        node.tags().set("name", node.sid().as_str()).await.unwrap();
        node.offer(Offer::new("echo", actix::Actor::start(Echo)).handles::<Say>("say")).await.unwrap();
    })
}

struct Echo;

impl actix::Actor for Echo {
    type Context = actix::Context<Echo>;
}

#[derive(actix::Message, serde::Serialize, serde::Deserialize)]
#[rtype(result = "()")]
struct Say;

impl actix::Handler<Say> for Echo {
    type Result = ();

    fn handle(&mut self, _: Say, _: &mut actix::Context<Echo>) {}
}

async fn metrics(net: &Net, node: usize) -> Metrics {
    net.node(node).status().get("metrics").await.unwrap().deserialize().unwrap()
}

/// Returns whether every node knows that all are alive, and this number of tags of each.
async fn all_know_all(net: &Net, tags: usize) -> bool {
    for node in 0..net.len() {
        let list = net.node(node).call(Gid::local(), "membership", "list", ()).await.unwrap().into_value();
        let is_known = |member: &&Value| {
            let known_tags = member.get("tags").and_then(Value::as_object).map_or(0, |tags| tags.len());
            member.get("status") == Some(&"alive".into()) && known_tags == tags
        };
        if list.as_object().unwrap().values().filter(is_known).count() != net.len() {
            return false;
        }
    }
    true
}

/// Waits until the cluster is at rest, and returns the requests per node since `before`. At rest all know all, and a node makes
/// one probe a second and hardly any other request.
async fn cost_until_rest(net: &Net, before: u64, tags: usize) -> f64 {
    let (nodes, began) = (net.len() as u64, net.now());
    let mut is_formed = false;
    loop {
        let requests = net.counts().requests;
        is_formed = is_formed || all_know_all(net, tags).await;
        net.advance(Duration::from_secs(1)).await;
        if is_formed && net.counts().requests - requests <= nodes * 3 / 2 {
            break;
        }
        assert!(net.now() < began + Duration::from_mins(1), "{nodes} nodes do not come to rest");
    }
    let mut by_method = BTreeMap::<String, u64>::new();
    for node in 0..net.len() {
        for (method, count) in metrics(net, node).await.requests {
            *by_method.entry(method).or_default() += count;
        }
    }
    let cost = (net.counts().requests - before) as f64 / nodes as f64;
    println!("{nodes} nodes: {cost:.1} requests each in {:?}; since their start {by_method:?}", net.now() - began);
    cost
}

/// Puts a group of all nodes on each of them.
async fn put_on_all(net: &Net) {
    let members: Vec<NodeAddr> = (0..net.len()).map(|node| net.addr(node)).collect();
    net.node(0).groups().put("web", members.clone()).await.unwrap();
    let told = net.node(0).group("web").groups().put("web", members).await.unwrap();
    assert_eq!(told.values.len(), net.len(), "{:?}", told.errors);
}

fn cost_of_put(simulation: Simulation, tags: usize) -> f64 {
    let cost = simulation.run(|net| async move {
        net.advance(Duration::from_millis(100)).await;
        put_on_all(&net).await;
        cost_until_rest(&net, 0, tags).await
    });
    cost.unwrap()
}

/// Checks that a cost grows at most with the logarithm of the number of nodes.
fn assert_logarithmic(cost: impl Fn(usize) -> f64) {
    let [few, many] = sizes();
    let (of_few, of_many) = (cost(few), cost(many));
    let most = of_few * (many as f64).ln() / (few as f64).ln();
    assert!(of_many <= most, "{of_few:.1} requests for each of {few} nodes, and {of_many:.1} for each of {many}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_put_on_all_members_costs_each_at_most_thirty_requests() {
    for nodes in sizes() {
        for (simulation, tags) in [(strangers(nodes), 0), (with_facts(strangers(nodes)), 1)] {
            let cost = cost_of_put(simulation, tags);
            assert!(cost <= 30.0, "{cost:.1} requests for each of {nodes} nodes with {tags} tags");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_cost_of_joining_through_one_seed_grows_with_the_logarithm() {
    assert_logarithmic(|nodes| {
        let cost = with_facts(strangers(nodes)).run(|net| async move {
            for node in 1..net.len() {
                net.join(node, &[0], &[Gid::new("web").unwrap()]);
            }
            cost_until_rest(&net, 0, 1).await
        });
        cost.unwrap()
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_cost_of_a_new_tag_on_every_member_grows_with_the_logarithm() {
    let cost = |nodes, seed| {
        let cost = strangers_of_seed(nodes, seed).run(|net| async move {
            net.advance(Duration::from_millis(100)).await;
            put_on_all(&net).await;
            cost_until_rest(&net, 0, 0).await;
            let before = net.counts().requests;
            for node in 0..net.len() {
                net.node(node).tags().set("zone", "b").await.unwrap();
            }
            cost_until_rest(&net, before, 1).await
        });
        cost.unwrap()
    };
    // a bound from the smaller size would fall whenever that one gets cheaper
    for nodes in sizes() {
        let cost = cost(nodes, 1);
        assert!(cost <= 8.5 * (nodes as f64).ln(), "{cost:.1} requests for each of {nodes} nodes");
    }
}

/// Stops all members within a second, so that the last ones hear the farewells of the first. Returns the requests of each, and those of them
/// that ask for a probe of another member.
fn cost_of_stopping(nodes: usize, seed: u64) -> (f64, f64) {
    let cost = strangers_of_seed(nodes, seed).traced().run(|net| async move {
        put_on_all(&net).await;
        cost_until_rest(&net, 0, 0).await;
        let relays = || net.trace().matches("gossip.relay arrived").count();
        let (before, relays_before, began) = (net.counts().requests, relays(), net.now());
        for node in 0..net.len() {
            net.advance((began + Duration::from_secs(1) * node as u32 / nodes as u32).saturating_sub(net.now())).await;
            net.stop(node);
        }
        assert!(net.until(Duration::from_secs(10), |net| (0..nodes).all(|node| !net.lives(node))).await);
        let cost = (net.counts().requests - before) as f64 / nodes as f64;
        println!("{nodes} nodes stop with {cost:.1} requests each");
        (cost, (relays() - relays_before) as f64 / nodes as f64)
    });
    cost.unwrap()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_cost_of_stopping_all_members_grows_with_the_logarithm() {
    // seeds differ by up to three requests
    let seeds: u32 = 4;
    assert_logarithmic(|nodes| {
        (1..=seeds).map(|seed| cost_of_stopping(nodes, seed.into()).0).sum::<f64>() / f64::from(seeds)
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn members_that_stop_together_seldom_take_each_other_for_failed() {
    let (_, relays) = cost_of_stopping(20, 1);
    assert!(relays <= 1.0, "each member has asked for {relays:.1} probes");
}
