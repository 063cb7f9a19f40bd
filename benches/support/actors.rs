//! Messages to actors: bare actix beside [`RemoteRecipient`](chinwag::RemoteRecipient) and the ways to choose a member.

use std::{hint::black_box, time::Duration, time::Instant};

use actix::{Actor, Context, Handler, Message};
use chinwag::{
    Node, NodeAddr, Offer, RemoteRecipient,
    actors::handle::NodeHandle,
    protocol::routing::{hash_key, of_key},
};
use chinwag_protocol::routing::{STEP, mix, of_two};
use serde::{Deserialize, Serialize};

use super::{
    Cell, Report, count, figure,
    load::{Run, drive},
    median, share, words,
};

/// A message whose actor returns the text. Its bytes on the wire are those of a call of the service `echo`.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "String")]
pub struct Say(pub String);

/// The key by which a member is chosen, as long as such keys usually are.
const CUSTOMER: &str = "customer 31415";

/// An actor that returns what it is told.
pub struct Echo;

impl Actor for Echo {
    type Context = Context<Echo>;
}

impl Handler<Say> for Echo {
    type Result = String;

    fn handle(&mut self, Say(text): Say, _: &mut Context<Echo>) -> String {
        text
    }
}

/// An offer of the actor, which the node creates.
pub fn offer() -> Offer<chinwag::actors::offer::Created<Echo>> {
    Offer::supervised("say", |_| Echo).handles::<Say>("say")
}

/// The address of the actor on a node.
pub fn recipient(node: &NodeHandle, to: &NodeAddr) -> RemoteRecipient<Say> {
    node.recipient(to, "say", "say")
}

/// Measures messages to an actor of this thread: by actix alone, and through the node that offers it.
pub async fn local(report: &mut Report, near: &Node, text: &'static str, rounds: usize, time: Duration) {
    let actor = Echo.start();
    near.offer(Offer::new("local", actor.clone()).handles::<Say>("say")).await.expect("a free name");
    let group = near.group("all").actor::<Say>("local", "say");
    let (bare, offered) = (actor.recipient::<Say>(), group.on(near.addr()));
    let say = move || Say(text.to_owned());
    let mut rows = Vec::new();
    for in_flight in [1, 64] {
        let mut runs: [Vec<Run>; 4] = Default::default();
        for _ in 0..rounds {
            let (to, id) = (bare.clone(), std::process::id());
            let sent = move || {
                let sending = to.send(say());
                async move { sending.await.is_ok() }
            };
            runs[0].push(drive(id, in_flight, time, sent).await);
            let to = offered.clone();
            let sent = move || {
                let sending = to.send(say());
                async move { sending.await.is_ok() }
            };
            runs[1].push(drive(id, in_flight, time, sent).await);
            let to = group.clone();
            let sent = move || {
                let to = to.clone();
                async move { to.any().send(say()).await.is_ok() }
            };
            runs[2].push(drive(id, in_flight, time, sent).await);
            let to = group.clone();
            let sent = move || {
                let to = to.clone();
                async move { to.by_key(CUSTOMER).send(say()).await.is_ok() }
            };
            runs[3].push(drive(id, in_flight, time, sent).await);
        }
        for (by, of) in ["bare Recipient", "on", "any", "by_key"].into_iter().zip(&runs) {
            let ratios: Vec<f64> = of.iter().zip(&runs[0]).map(|(run, bare)| run.rate / bare.rate).collect();
            let run = Run::of(of);
            rows.push(vec![
                count(in_flight as u64),
                words(by),
                count(run.rate as u64),
                share(median(&ratios)),
                figure(1e6 / run.rate, 2),
                count(run.failed),
            ]);
        }
    }
    report.line("messages to an actor of the same thread");
    report.table("actors", &["in flight", "sent by", "messages/s", "share of bare", "us each", "failed"], &rows);
    choices(report);
}

/// Measures the choice of a member, which `any` and `by_key` make for each message.
fn choices(report: &mut Report) {
    const TIMES: u64 = 200_000;
    let mut rows: Vec<Vec<Cell>> = Vec::new();
    for members in [3_u16, 10, 100] {
        let keys: Vec<_> = (0..members).map(|port| NodeAddr::new("127.0.0.1", port).key()).collect();
        let each = |choose: &dyn Fn(u64) -> Option<usize>| {
            let began = Instant::now();
            for number in 0..TIMES {
                black_box(choose(number));
            }
            began.elapsed().as_secs_f64() * 1e6 / TIMES as f64
        };
        let any = each(&|number| of_two(keys.len(), |index| index as u64, mix(number.wrapping_mul(STEP))));
        let by_key = each(&|number| of_key(hash_key(&number).unwrap_or_default(), &keys));
        rows.push(vec![count(u64::from(members)), figure(any, 3), figure(by_key, 3)]);
    }
    report.line("the choice of a member, microseconds each");
    report.table("choices", &["members", "any", "by_key"], &rows);
}
