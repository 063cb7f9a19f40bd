//! The stream that the actors of a node share, and the threads on which these run.

use std::{cell::RefCell, rc::Rc, time::Duration};

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag::{ErrorKind, Offer, RemoteAddr, Settings, takes};
use chinwag_simulation::{Latency, Net, Simulation};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::support::form::sized;

const SECOND: Duration = Duration::from_secs(1);
const ONE_WAY: Duration = Duration::from_millis(40);

/// Its text makes it as large as a test needs.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Line(u32, String);

fn line(number: u32) -> Line {
    Line(number, String::new())
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Order {
    Hang(Duration),
    Stop,
}

#[derive(Clone, Default)]
struct Session(Rc<RefCell<Vec<u32>>>);
takes!(Session: Line = "line", Order = "order");

impl Actor for Session {
    type Context = Context<Session>;
}

impl Handler<Line> for Session {
    type Result = ();

    fn handle(&mut self, Line(number, _): Line, _: &mut Context<Session>) {
        self.0.borrow_mut().push(number);
    }
}

impl Handler<Order> for Session {
    type Result = ();

    fn handle(&mut self, order: Order, context: &mut Context<Session>) {
        match order {
            Order::Hang(time) => context.wait(sleep(time).into_actor(self)),
            Order::Stop => context.stop(),
        }
    }
}

/// A session on the pretended thread of node 0, and its address for node 1.
struct Opened {
    session: Session,
    address: RemoteAddr<Session>,
}

impl Opened {
    /// Opens it, and lets it show its thread.
    async fn new(net: &Net) -> Opened {
        let session = Session::default();
        let actor = net.on_thread(0, || session.clone().start()).unwrap();
        let address = net.node(0).remote_addr_of(actor).await.unwrap().through(net.node(1));
        address.send(Order::Hang(Duration::ZERO)).await.unwrap();
        Opened { session, address }
    }

    async fn many(net: &Net, count: usize) -> Vec<Opened> {
        let opened = join_all((0..count).map(|_| Opened::new(net))).await;
        // this opens the stream
        opened[0].address.do_send(Order::Hang(Duration::ZERO)).unwrap();
        net.advance(SECOND).await;
        opened
    }

    fn count(&self) -> usize {
        self.session.0.borrow().len()
    }

    fn has_all(&self, count: u32) -> bool {
        self.session.0.borrow().iter().copied().eq(0..count)
    }
}

fn two_nodes() -> Simulation {
    Simulation::realistic(1).nodes(2).with_membership().latency(Latency::Constant(ONE_WAY.as_millis() as u32))
}

fn run(simulation: Simulation, test: impl AsyncFnOnce(Net)) {
    let run = simulation.run(async |net| {
        net.advance(3 * SECOND).await;
        test(net).await;
    });
    run.unwrap();
}

fn counted(net: &Net, node: usize) -> u64 {
    net.node(node).message_failures().iter().map(|failures| failures.count).sum()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_broadcast_takes_one_request_for_hundreds_of_sessions() {
    for count in [200, sized(1_000, 10_000)] {
        run(two_nodes(), async |net| {
            let mut sessions = Vec::new();
            while sessions.len() < count {
                sessions.extend(Opened::many(&net, 200).await);
            }
            let before = net.counts().requests;
            for session in &sessions {
                session.address.do_send(line(0)).unwrap();
            }
            net.advance(SECOND).await;
            assert!(sessions.iter().all(|session| session.has_all(1)));
            // the nodes also probe each other
            let requests = (net.counts().requests - before) as usize;
            assert!(requests <= count / 200 + 5, "{requests} requests for {count} sessions");
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn sessions_get_each_message_once_and_in_order_while_they_change_streams_and_links_break() {
    run(two_nodes(), async |net| {
        let sessions = Opened::many(&net, 8).await;
        let mut sent = [0; 8];
        for round in 0..120 {
            for (index, Opened { address, .. }) in sessions.iter().enumerate() {
                let (count, length) = match (round + 7 * index) % 60 {
                    0 => (300, 0),
                    20 => (1, 100_000),
                    40 => {
                        address.do_send(Order::Hang(SECOND)).unwrap();
                        (100, 0)
                    }
                    _ => (2, 10),
                };
                for _ in 0..count {
                    address.do_send(Line(sent[index], "x".repeat(length))).unwrap();
                    sent[index] += 1;
                }
            }
            // the links break while posts are under way, or their answers
            net.advance(ONE_WAY * (1 + round as u32 % 4) / 2).await;
            match round % 11 {
                3 => net.break_links(round % 2),
                7 => net.stall_thread(0, ONE_WAY),
                _ => net.advance(4 * ONE_WAY).await,
            }
        }
        assert!(
            net.until(30 * SECOND, |_| sessions.iter().zip(sent).all(|(session, sent)| session.has_all(sent))).await
        );
        assert_eq!([0, 1].map(|node| counted(&net, node)), [0, 0]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_call_behind_shared_messages_leaves_at_once_and_nothing_later_passes_it() {
    run(two_nodes(), async |net| {
        let sessions = Opened::many(&net, 1).await;
        let Opened { address, .. } = &sessions[0];
        address.do_send(line(0)).unwrap();
        let call = address.send(line(1));
        address.do_send(line(2)).unwrap();
        let long_call = address.send(Line(3, "x".repeat(200_000)));
        address.do_send(Line(4, "x".repeat(100_000))).unwrap();
        call.await.unwrap();
        long_call.await.unwrap();
        assert!(net.until(SECOND, |_| sessions[0].has_all(5)).await);
        net.advance(3 * SECOND).await;
        address.do_send(line(5)).unwrap();
        net.advance(SECOND).await;
        let began = net.now();
        address.do_send(line(6)).unwrap();
        address.send(line(7)).await.unwrap();
        assert!(net.now() - began < 3 * ONE_WAY && sessions[0].has_all(8), "{:?}", net.now() - began);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_call_behind_shared_messages_ends_at_its_deadline_while_their_node_is_silent() {
    run(two_nodes(), async |net| {
        let sessions = Opened::many(&net, 1).await;
        let address = sessions[0].address.with_deadline(SECOND);
        net.pause(0);
        // these are more than the credit of an idle actor, so both calls wait in the outbox
        for number in 0..5 {
            address.do_send(Line(number, "x".repeat(40_000))).unwrap();
        }
        net.advance(ONE_WAY).await;
        let began = net.now();
        let calls = join_all([address.send(Line(5, "x".repeat(300_000))), address.send(line(6))]).await;
        assert!(calls.iter().all(|call| call.as_ref().is_err_and(|why| why.kind == ErrorKind::Busy)), "{calls:?}");
        assert!(net.now() - began < SECOND + ONE_WAY);
        net.resume(0);
        address.do_send(line(5)).unwrap();
        assert!(net.until(5 * SECOND, |_| sessions[0].has_all(6)).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_call_that_has_left_behind_messages_ends_at_its_deadline_and_overtakes_none() {
    run(two_nodes(), async |net| {
        let sessions = Opened::many(&net, 1).await;
        let address = sessions[0].address.with_deadline(SECOND);
        net.pause(0);
        address.do_send(line(0)).unwrap();
        let began = net.now();
        let why = address.send(Line(1, "x".repeat(300_000))).await.unwrap_err();
        assert_eq!(why.kind, ErrorKind::DeadlineExceeded);
        assert!(net.now() - began < SECOND + ONE_WAY);
        address.do_send(line(2)).unwrap();
        net.resume(0);
        assert!(net.until(5 * SECOND, |_| sessions[0].session.0.borrow().contains(&2)).await);
        let numbers = sessions[0].session.0.take();
        assert!(numbers == [0, 1, 2] || numbers == [0, 2], "{numbers:?}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_messages_for_a_session_that_has_ended_are_counted_once_although_the_answer_is_lost() {
    run(two_nodes(), async |net| {
        let sessions = Opened::many(&net, 3).await;
        sessions[1].address.do_send(Order::Stop).unwrap();
        net.advance(4 * ONE_WAY).await;
        for number in 0..5 {
            for session in &sessions {
                session.address.do_send(line(number)).unwrap();
            }
        }
        net.advance(ONE_WAY * 3 / 2).await;
        net.break_links(0);
        assert!(net.until(5 * SECOND, |_| !sessions[1].address.connected()).await);
        assert!(sessions[0].has_all(5) && sessions[2].has_all(5));
        assert_eq!([0, 1].map(|node| counted(&net, node)), [0, 5]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn sessions_that_hang_leave_room_for_others_although_they_get_more_than_the_inbox_holds() {
    let mut settings = Settings::default();
    // the inbox, and what waits at a sender, have 16 MiB each
    settings.fit_memory(1_120 << 20);
    run(two_nodes().settings(settings), async |net| {
        let hung = Opened::many(&net, 400).await;
        let healthy = Opened::new(&net).await;
        for session in &hung {
            session.address.do_send(Order::Hang(600 * SECOND)).unwrap();
        }
        // 20 MB in all, and so slowly that each session is idle at its sender before its next message
        for round in 0..25 {
            for session in &hung {
                session.address.do_send(Line(round, "x".repeat(2_000))).unwrap();
            }
            net.advance(3 * SECOND).await;
            healthy.address.do_send(line(round)).unwrap();
            assert!(net.until(2 * ONE_WAY, |_| healthy.has_all(round + 1)).await, "round {round}");
        }
        net.advance(600 * SECOND).await;
        assert!(hung.iter().all(|session| session.has_all(25)));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_long_call_does_not_overtake_a_refused_message_although_its_stream_rests_meanwhile() {
    let mut settings = Settings::default();
    // the inbox has 16 MiB
    settings.fit_memory(1_120 << 20);
    run(two_nodes().settings(settings).bandwidth(1_000_000), async |net| {
        let hung = Opened::many(&net, 230).await;
        let healthy = Opened::new(&net).await;
        // these fill more than three quarters of the inbox, so it refuses further messages for a session that hangs
        for session in &hung {
            session.address.send(Order::Hang(100 * SECOND)).await.unwrap();
            session.address.do_send(Line(0, "x".repeat(60_000))).unwrap();
        }
        net.advance(10 * SECOND).await;
        let address = hung[0].address.with_deadline(200 * SECOND);
        address.do_send(line(1)).unwrap();
        let call = address.send(Line(2, "x".repeat(3_000_000)));
        net.advance(SECOND).await;
        healthy.address.do_send(line(0)).unwrap();
        call.await.unwrap();
        net.advance(10 * SECOND).await;
        assert_eq!(*hung[0].session.0.borrow(), [0, 1, 2]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_on_a_thin_line_does_not_wait_behind_all_that_other_sessions_have_queued() {
    run(two_nodes().bandwidth(1_000_000), async |net| {
        let busy = Opened::many(&net, 200).await;
        let idle = Opened::new(&net).await;
        // 8 MB, of which each session gets a part every 10 ms
        for round in 0..40 {
            for session in &busy {
                session.address.do_send(Line(round, "x".repeat(1_000))).unwrap();
            }
            net.advance(ONE_WAY / 4).await;
        }
        net.advance(3 * SECOND).await;
        let arrived = || busy.iter().map(Opened::count).sum::<usize>();
        idle.address.do_send(line(0)).unwrap();
        let before = arrived();
        assert!(net.until(10 * SECOND, |_| idle.has_all(1)).await);
        assert!(arrived() - before < 500, "{} messages have gone first", arrived() - before);
        assert!(net.until(10 * SECOND, |_| busy.iter().all(|session| session.has_all(40))).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_stalled_thread_holds_up_no_actor_of_another_thread_and_a_drain_waits_for_it() {
    run(two_nodes(), async |net| {
        let stalled = Opened::many(&net, 10).await;
        let other = Session::default();
        net.node(0).offer(Offer::new("other", other.clone().start()).takes_all()).await.unwrap();
        net.stall_thread(0, 2 * SECOND);
        for number in 0..20 {
            for session in &stalled {
                session.address.do_send(line(number)).unwrap();
            }
        }
        let began = net.now();
        net.node(1).group(net.group()).remote_addr::<Session>(&net.addr(0), "other").send(line(0)).await.unwrap();
        assert!(net.now() - began < 3 * ONE_WAY && stalled.iter().all(|session| session.count() == 0));
        net.drain(0);
        assert!(net.until_ended(0, 10 * SECOND).await);
        assert!(stalled.iter().all(|session| session.has_all(20)));
    });
}
