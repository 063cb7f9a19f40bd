//! Which member gets a message to an actor that several offer, and which one gets it next if the first fails.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use chinwag::{ErrorKind, GroupActor, Offer, RemoteMessage, membership};
use chinwag_simulation::{GROUP, Net, Simulation};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::support::until;

/// Asks for the number of the worker's node.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Work;

/// Takes an hour.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Rest;

#[derive(Clone, Copy)]
enum Mood {
    Works,
    Panics,
    NeverAnswers,
}

#[derive(Clone)]
struct Worker {
    node: u32,
    mood: Mood,
    asked: Arc<AtomicU32>,
}

impl Actor for Worker {
    type Context = Context<Worker>;
}

impl Handler<Work> for Worker {
    type Result = ResponseFuture<u32>;

    fn handle(&mut self, _: Work, _: &mut Context<Worker>) -> Self::Result {
        self.asked.fetch_add(1, Ordering::Relaxed);
        match self.mood {
            Mood::Works => Box::pin(ready(self.node)),
            Mood::Panics => panic!("on purpose"),
            Mood::NeverAnswers => Box::pin(std::future::pending()),
        }
    }
}

impl Handler<Rest> for Worker {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Rest, _: &mut Context<Worker>) -> Self::Result {
        Box::pin(sleep(Duration::from_hours(1)))
    }
}

/// Runs a test with three nodes, of which all but the first offer a worker. The test gets the number of messages that workers got.
fn with_workers(moods: [Mood; 2], test: impl AsyncFnOnce(&Net, Arc<AtomicU32>)) {
    let settings = membership::Settings::default().into();
    let run = Simulation::new(3).nodes(3).settings(settings).without_scripts().run(async |net| {
        let asked = Arc::new(AtomicU32::new(0));
        for (node, mood) in (1..).zip(moods) {
            let worker = Worker { node, mood, asked: asked.clone() };
            let offer = Offer::supervised("worker", move |_| worker.clone());
            let offer = offer.handles::<Work>("work").handles::<Rest>("rest");
            net.node(node as usize).offer(offer).await.unwrap();
        }
        test(&net, asked).await;
    });
    run.unwrap();
}

/// The workers as a node knows them, once it knows both.
async fn workers<M: RemoteMessage>(net: &Net, node: usize, method: &str) -> GroupActor<M> {
    let workers = net.node(node).group(GROUP).actor::<M>("worker", method);
    until("both workers are known", async || workers.providers().await.unwrap().len() == 2).await;
    workers
}

#[test]
fn a_message_that_fails_is_sent_to_another_member_only_if_it_is_idempotent() {
    for (mood, fails) in [(Mood::Panics, ErrorKind::Crashed), (Mood::NeverAnswers, ErrorKind::DeadlineExceeded)] {
        with_workers([mood, Mood::Works], async |net, asked| {
            let work = workers::<Work>(net, 0, "work").await;
            let mut failed = 0;
            for _ in 0..20 {
                match work.any().send(Work).await {
                    Ok(node) => assert_eq!(node, 2),
                    Err(error) => {
                        assert_eq!(error.kind, fails);
                        failed += 1;
                    }
                }
            }
            assert!(failed > 0, "the member that fails got no message");
            assert!(asked.swap(0, Ordering::Relaxed) <= 20, "a message was performed twice");
            for key in 0..20 {
                assert_eq!(work.any().idempotent().send(Work).await, Ok(2));
                assert_eq!(work.by_key(&key).idempotent().send(Work).await, Ok(2));
            }
            assert!(asked.load(Ordering::Relaxed) > 40, "some messages were performed twice");
        });
    }
}

#[test]
fn the_member_that_has_more_to_do_gets_no_message() {
    with_workers([Mood::Works, Mood::Works], async |net, _| {
        // the first node learns of this work from what the member says of itself
        let rest = workers::<Rest>(net, 2, "rest").await.on(&net.addr(1));
        for _ in 0..50 {
            rest.do_send(Rest).unwrap();
        }
        net.advance(Duration::from_secs(5)).await;
        let work = workers::<Work>(net, 0, "work").await;
        for _ in 0..20 {
            assert_eq!(work.any().send(Work).await, Ok(2));
        }
    });
}
