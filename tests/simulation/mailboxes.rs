//! What becomes of the messages of actors that forward, panic, answer late or are withdrawn.

use std::{
    panic::resume_unwind,
    sync::{Arc, Mutex},
    time::Duration,
};

use actix::{
    Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, Recipient, ResponseActFuture, Running,
    WrapFuture as _,
};
use chinwag::{ErrorKind, GroupActor, Offer, RemoteRecipient};
use chinwag_simulation::{Net, Simulation};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{
    sink::metrics,
    support::{form::sized, kind},
};

const SECOND: Duration = Duration::from_secs(1);

/// What a handler does. Times are milliseconds.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Deed {
    Nothing,
    Block(u64),
    AnswerAfter(u64),
    Panic,
    Stop,
    CancelOwnHandle,
}

#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Job(u32, Deed, String);

fn job(number: u32, deed: Deed) -> Job {
    Job(number, deed, String::new())
}

/// Records the numbers of its jobs, and passes each on if it has a `next`.
#[derive(Clone, Default)]
struct Clerk {
    numbers: Arc<Mutex<Vec<u32>>>,
    next: Option<Recipient<Job>>,
    is_sick: bool,
    has_panicked: bool,
}

impl Clerk {
    fn numbers(&self) -> Vec<u32> {
        self.numbers.lock().unwrap().clone()
    }

    fn panic_again(&self) {
        if self.has_panicked {
            resume_unwind(Box::new("on purpose"));
        }
    }
}

impl Actor for Clerk {
    type Context = Context<Clerk>;

    fn started(&mut self, context: &mut Context<Clerk>) {
        context.set_mailbox_capacity(1);
    }

    fn stopping(&mut self, _: &mut Context<Clerk>) -> Running {
        self.panic_again();
        Running::Stop
    }
}

impl Drop for Clerk {
    fn drop(&mut self) {
        self.panic_again();
    }
}

impl Handler<Job> for Clerk {
    type Result = ResponseActFuture<Clerk, ()>;

    fn handle(&mut self, job: Job, context: &mut Context<Clerk>) -> Self::Result {
        self.numbers.lock().unwrap().push(job.0);
        if let Some(next) = &self.next {
            next.do_send(job.clone());
        }
        self.has_panicked = self.is_sick || matches!(job.1, Deed::Panic);
        self.panic_again();
        match job.1 {
            Deed::Block(time) => context.wait(sleep(Duration::from_millis(time)).into_actor(self)),
            Deed::AnswerAfter(time) => return Box::pin(sleep(Duration::from_millis(time)).into_actor(self)),
            Deed::Stop => context.stop(),
            Deed::CancelOwnHandle => _ = context.cancel_future(context.handle()),
            Deed::Nothing | Deed::Panic => {}
        }
        Box::pin(actix::fut::ready(()))
    }
}

fn on_nodes(count: usize, test: impl AsyncFnOnce(Net)) {
    Simulation::realistic(1).nodes(count).with_membership().run(|net| test(net)).unwrap();
}

async fn offer(net: &Net, node: usize, name: &str, clerk: Clerk) -> Clerk {
    let made = clerk.clone();
    net.node(node).offer(Offer::supervised(name, move |_| made.clone()).handles::<Job>("job")).await.unwrap();
    net.advance(2 * SECOND).await;
    clerk
}

fn clerks(net: &Net, from: usize, name: &str) -> GroupActor<Job> {
    net.node(from).group(net.group()).actor(name, "job")
}

fn counted(net: &Net, node: usize) -> u64 {
    net.node(node).message_failures().iter().map(|failures| failures.count).sum()
}

#[test]
fn panics_in_a_handler_in_stopping_and_in_drop_cost_no_other_message_and_no_time() {
    on_nodes(2, async |net| {
        let clerk = offer(&net, 0, "clerk", Clerk::default()).await;
        let address = clerks(&net, 1, "clerk").on(&net.addr(0));
        let deeds = [Deed::Block(1), Deed::Panic, Deed::Panic, Deed::CancelOwnHandle, Deed::Nothing];
        for (number, deed) in (0..500).zip(deeds.into_iter().cycle()) {
            address.do_send(job(number, deed)).unwrap();
        }
        address.with_deadline(SECOND).send(job(500, Deed::Nothing)).await.unwrap();
        assert_eq!(clerk.numbers(), Vec::from_iter(0..=500));
        assert!(counted(&net, 0) >= 200);
    });
}

#[test]
fn a_withdrawn_actor_answers_its_calls_for_a_time_and_a_singleton_does_not() {
    on_nodes(2, async |net| {
        offer(&net, 0, "clerk", Clerk::default()).await;
        let group = net.node(0).group(net.group());
        group.singleton("chief", |_| Clerk::default()).handles::<Job>("job").start().await.unwrap();
        net.advance(5 * SECOND).await;
        let call = |name, time| {
            clerks(&net, 1, name).on(&net.addr(0)).with_deadline(60 * SECOND).send(job(0, Deed::AnswerAfter(time)))
        };
        let [quick, slow, deposed] = [call("clerk", 3_000), call("clerk", 50_000), call("chief", 3_000)];
        net.advance(SECOND).await;
        let began = net.now();
        net.node(0).withdraw("clerk").await.unwrap();
        group.resign("chief").await.unwrap();
        assert_eq!(kind(deposed.await), ErrorKind::Crashed);
        assert!(net.now() - began < SECOND);
        assert_eq!(quick.await, Ok(()));
        assert_eq!(kind(slow.await), ErrorKind::Crashed);
        assert!(net.now() - began < 11 * SECOND);
    });
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Knock;

/// Handles no message for four seconds, and then each one at once.
struct Sleeper;

impl Actor for Sleeper {
    type Context = Context<Sleeper>;

    fn started(&mut self, context: &mut Context<Sleeper>) {
        context.wait(sleep(4 * SECOND).into_actor(self));
    }
}

impl Handler<Knock> for Sleeper {
    type Result = ();

    fn handle(&mut self, _: Knock, _: &mut Context<Sleeper>) {}
}

#[test]
fn a_withdrawn_actor_without_another_address_answers_all_calls_in_its_mailbox() {
    on_nodes(3, async |net| {
        net.node(0).offer(Offer::new("door", Sleeper.start()).handles::<Knock>("knock")).await.unwrap();
        net.advance(2 * SECOND).await;
        let knock = |from| net.node(from).group(net.group()).actor("door", "knock").on(&net.addr(0)).send(Knock);
        // once the last address is dropped, actix 0.13.6 handles only 256 more messages
        let calls = Vec::from_iter((0..300).map(|number| knock(1 + number % 2)));
        net.advance(SECOND).await;
        net.node(0).withdraw("door").await.unwrap();
        for (number, call) in calls.into_iter().enumerate() {
            assert_eq!(call.await, Ok(()), "call {number}");
        }
    });
}

/// Sends jobs from node 0 through two actors of node 1 to one of node 2, and returns that.
async fn chain(net: &Net, jobs: u32, each: u64) -> Clerk {
    let last = offer(net, 2, "last", Clerk::default()).await;
    for (name, next) in [("second", "last"), ("first", "second")] {
        let mut clerk = Clerk::default();
        clerk.next = Some(clerks(net, 1, next).any().recipient());
        offer(net, 1, name, clerk).await;
    }
    for number in 0..jobs {
        clerks(net, 0, "first").any().do_send(job(number, Deed::Block(each))).unwrap();
    }
    net.advance(SECOND / 10).await;
    last
}

#[test]
fn a_drain_lets_handlers_pass_their_backlog_on() {
    let jobs = sized(100, 300);
    on_nodes(3, async |net| {
        let last = chain(&net, jobs, 10).await;
        net.drain(1);
        assert!(net.until_ended(1, 5 * SECOND).await);
        assert!(net.until(SECOND, |_| last.numbers().len() == jobs as usize).await);
        assert_eq!(last.numbers(), Vec::from_iter(0..jobs));
        assert_eq!(net.node(1).not_handed_over().len(), 0);
    });
}

#[test]
fn a_drain_waits_for_a_handler_that_has_answered_and_waits_in_its_context() {
    #[derive(Clone)]
    struct Hesitant(Recipient<Job>);

    impl Actor for Hesitant {
        type Context = Context<Hesitant>;
    }

    impl Handler<Job> for Hesitant {
        type Result = ();

        fn handle(&mut self, job: Job, context: &mut Context<Hesitant>) {
            let next = self.0.clone();
            let forwarding = async move {
                sleep(2 * SECOND).await;
                next.do_send(job);
            };
            context.wait(forwarding.into_actor(self));
        }
    }

    on_nodes(2, async |net| {
        let last = offer(&net, 0, "last", Clerk::default()).await;
        let first = Hesitant(clerks(&net, 1, "last").any().recipient());
        net.node(1).offer(Offer::supervised("first", move |_| first.clone()).handles::<Job>("job")).await.unwrap();
        clerks(&net, 1, "first").any().send(job(7, Deed::Nothing)).await.unwrap();
        net.drain(1);
        assert!(net.until(5 * SECOND, |_| last.numbers() == [7]).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_that_cannot_wait_for_the_handlers_reports_it() {
    for jobs in [72, 300] {
        on_nodes(3, async |net| {
            let last = chain(&net, jobs, 102).await;
            net.drain(1);
            assert!(net.until_ended(1, 10 * SECOND).await);
            assert!((60..jobs as usize).contains(&last.numbers().len()));
            assert!(net.node(1).not_handed_over().contains_key("gossip"));
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn outgoing_messages_do_not_prolong_a_drain_and_all_accepted_ones_arrive() {
    on_nodes(3, async |net| {
        let last = chain(&net, 30, 10).await;
        net.drain(1);
        let mut accepted = 0;
        while clerks(&net, 1, "last").by_key("ann").do_send(job(0, Deed::Nothing)).is_ok() {
            accepted += 1;
            assert!(accepted < 1_000);
            net.advance(SECOND / 1_000).await;
        }
        assert!(net.until(SECOND, |_| last.numbers().len() == 30 + accepted).await);
    });
}

#[test]
fn a_stop_refuses_sends_although_handlers_have_work() {
    on_nodes(3, async |net| {
        chain(&net, 300, 10).await;
        net.stop(1);
        net.advance(SECOND / 100).await;
        assert_eq!(kind(clerks(&net, 1, "last").any().do_send(job(0, Deed::Nothing))), ErrorKind::Stopping);
    });
}

async fn session(net: &Net, clerk: &Clerk) -> RemoteRecipient<Job> {
    net.node(0).address_of(clerk.clone().start()).await.unwrap().through(net.node(1))
}

#[test]
fn the_messages_of_a_session_that_stops_are_counted_at_once() {
    on_nodes(2, async |net| {
        let session = session(&net, &Clerk::default()).await;
        session.do_send(job(0, Deed::Stop)).unwrap();
        let mut accepted = 1;
        let began = net.now();
        while session.tell(Job(0, Deed::Nothing, "x".repeat(10_000))).await.is_ok() {
            accepted += 1;
        }
        assert!(net.now() - began < SECOND);
        assert!(net.until(SECOND, |net| counted(net, 0) + counted(net, 1) == accepted).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_partition_closes_no_address() {
    on_nodes(3, async |net| {
        let session = session(&net, &Clerk::default()).await;
        let recipient = session.recipient();
        net.partition([[0]]);
        session.closed().await;
        recipient.do_send(job(0, Deed::Nothing));
        net.advance(90 * SECOND).await;
        assert!(recipient.connected() && !session.connected());
        net.heal();
        assert!(net.until(60 * SECOND, |_| session.connected()).await);
        recipient.send(job(1, Deed::Nothing)).await.unwrap();
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_subscriber_that_is_steady_or_answers_late_gets_all_messages_in_time() {
    // the large jobs exceed the 1 MiB that a subscriber can be behind
    let jobs: u32 = sized(50, 100);
    for (deed, bytes, seconds) in [(Deed::Block(2_000), 40_000, 2 * jobs + 10), (Deed::AnswerAfter(60_000), 10, 2)] {
        on_nodes(2, async |net| {
            let clerk = Clerk::default();
            let topic = |node| net.node(node).group(net.group()).topic::<Job>("jobs");
            let subscription = topic(0).subscribe(clerk.clone().start().recipient()).await.unwrap();
            let began = net.now();
            for number in 0..jobs {
                topic(1).publish(Job(number, deed, "x".repeat(bytes))).await.unwrap();
            }
            net.advance(began + seconds * SECOND - net.now()).await;
            assert_eq!(subscription.gaps(), 0);
            assert_eq!(clerk.numbers(), Vec::from_iter(0..jobs));
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn any_ejects_a_failing_member_without_zones_and_says_so() {
    on_nodes(4, async |net| {
        for node in 1..4 {
            let mut clerk = Clerk::default();
            clerk.is_sick = node == 1;
            offer(&net, node, "clerk", clerk).await;
        }
        let any = clerks(&net, 0, "clerk").any();
        let mut calls = Vec::new();
        for number in 0..120 {
            calls.push(actix::spawn(any.send(job(number, Deed::AnswerAfter(2_000)))));
            net.advance(SECOND / 8).await;
        }
        let results = futures_util::future::try_join_all(calls).await.unwrap();
        assert!(results.iter().filter(|result| result.is_err()).count() <= 6);
        let sick = net.addr(1);
        assert_eq!(metrics(&net.node(0)).await.ejected["clerk.job"], [format!("{} at {sick}", sick.sid())]);
        net.advance(sized(120, 300) * SECOND).await;
        assert!(metrics(&net.node(0)).await.ejected.is_empty());
    });
}
