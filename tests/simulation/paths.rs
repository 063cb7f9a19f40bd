//! A typed message arrives the same, whichever way it takes.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{Offer, actors::offer::Reducible};
use chinwag_simulation::{GROUP, Net, Simulation};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
#[serde(untagged)]
enum Reading {
    Integer(i64),
    Float(f64),
    Picture { bytes: Vec<u8> },
}

impl Reducible for Reading {
    fn reduce(one: u32, other: u32) -> u32 {
        one + other
    }
}

#[derive(Clone, Default)]
struct Gauge(Arc<Mutex<Vec<Reading>>>);

impl Actor for Gauge {
    type Context = Context<Gauge>;
}

impl Handler<Reading> for Gauge {
    type Result = u32;

    fn handle(&mut self, reading: Reading, _: &mut Context<Gauge>) -> u32 {
        self.0.lock().unwrap().push(reading);
        1
    }
}

impl Gauge {
    async fn on(net: &Net, node: usize) -> Gauge {
        let gauge = Gauge::default();
        net.node(node).offer(Offer::new("gauge", gauge.clone().start()).reduces::<Reading>("read")).await.unwrap();
        gauge
    }

    async fn has_only(&self, net: &Net, reading: &Reading) -> bool {
        net.until(Duration::from_secs(10), |_| !self.0.lock().unwrap().is_empty()).await
            && std::mem::take(&mut *self.0.lock().unwrap()) == [reading.clone()]
    }
}

fn readings() -> [Reading; 3] {
    [Reading::Integer(2), Reading::Float(2.0), Reading::Picture { bytes: vec![200; 250_000] }]
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_is_the_same_in_a_call_and_a_reduction_with_links_and_without() {
    for simulation in [Simulation::new(1), Simulation::realistic(1)] {
        let run = simulation.nodes(2).with_membership().run(async |net| {
            let gauge = Gauge::on(&net, 1).await;
            net.advance(Duration::from_secs(3)).await;
            let gauges = net.node(0).group(GROUP).actor::<Reading>("gauge", "read");
            for (number, reading) in readings().into_iter().enumerate() {
                assert_eq!(gauges.any().send(reading.clone()).await, Ok(1));
                assert!(gauge.has_only(&net, &reading).await, "call {number}");
                assert_eq!(gauges.all().reduce(reading.clone()).await.unwrap().value, Some(1));
                assert!(gauge.has_only(&net, &reading).await, "reduction {number}");
            }
        });
        run.unwrap();
    }
}

#[test]
fn a_message_is_the_same_in_the_first_rumor_of_a_node() {
    for (number, reading) in readings().into_iter().enumerate() {
        let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
            let gauge = Gauge::on(&net, 0).await;
            net.restart(1);
            Gauge::on(&net, 1).await;
            // this node never learns what a member offers that has yet to start
            let node = net.node(1);
            node.joined().await.unwrap();
            node.groups().add(GROUP, "127.0.9.9:1".parse().unwrap()).await.unwrap();
            node.group(GROUP).actor::<Reading>("gauge", "read").gossip(reading.clone()).await.unwrap();
            assert!(gauge.has_only(&net, &reading).await, "{number}");
        });
        run.unwrap();
    }
}
