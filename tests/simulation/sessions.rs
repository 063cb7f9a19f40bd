//! The actors of a server with sessions: through deploys, by each kind of address, and in large numbers.

use std::{
    panic::resume_unwind,
    sync::{Arc, Mutex},
    time::Duration,
};

use actix::{Actor, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag::{Down, ErrorKind, GroupAddr, Node, NodeHandle, Offer, RemoteAddr, takes};
use chinwag_simulation::{Net, Simulation};
use futures_util::future::join;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const GOODBYE: u32 = u32::MAX;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Turn {
    /// Is recorded, and keeps the actor busy for so many milliseconds.
    Work(u32, u64),
    Panic,
    /// Sends itself again, and then panics.
    Haunt,
    /// Sends `Panic`, and two more messages.
    Connect,
}

#[derive(Clone, Default)]
struct Player {
    numbers: Arc<Mutex<Vec<u32>>>,
    /// Gets each number, and a goodbye.
    next: Option<RemoteAddr<Player>>,
    /// With a node, the actor asks for its own address.
    node: Option<NodeHandle>,
    connects: bool,
    me: Arc<Mutex<Option<RemoteAddr<Player>>>>,
}
takes!(Player: Turn = "turn");

impl Player {
    fn numbers(&self) -> Vec<u32> {
        self.numbers.lock().unwrap().clone()
    }

    async fn offer(&self, net: &Net, node: usize, name: &str) {
        let player = self.clone();
        net.node(node).offer(Offer::supervised(name, move |_| player.clone()).takes_all()).await.unwrap();
        net.advance(2 * SECOND).await;
    }

    async fn stand(&self, net: &Net, node: usize) {
        let player = self.clone();
        net.node(node)
            .group(net.group())
            .singleton("chief", move |_| player.clone())
            .takes_all()
            .start()
            .await
            .unwrap();
    }

    /// Starts it on node 0, and returns its address for node 1.
    async fn session(&self, net: &Net) -> RemoteAddr<Player> {
        net.node(0).remote_addr_of(self.clone().start()).await.unwrap().through(net.node(1))
    }

    fn pass_on(&self, number: u32) {
        if let Some(next) = &self.next {
            let _ = next.do_send(Turn::Work(number, 0));
        }
    }
}

impl Actor for Player {
    type Context = Context<Player>;

    fn started(&mut self, context: &mut Context<Player>) {
        if self.connects {
            context.address().do_send(Turn::Connect);
        }
        if let Some(node) = &self.node {
            node.own_addr(context, |player, addr, _| *player.me.lock().unwrap() = addr.ok());
        }
    }

    fn stopped(&mut self, _: &mut Context<Player>) {
        self.pass_on(GOODBYE);
    }
}

impl Handler<Turn> for Player {
    type Result = ();

    fn handle(&mut self, turn: Turn, context: &mut Context<Player>) {
        if matches!(turn, Turn::Connect) {
            for turn in [Turn::Panic, Turn::Work(0, 0), Turn::Work(0, 0)] {
                context.address().do_send(turn);
            }
            return;
        }
        if matches!(turn, Turn::Haunt) {
            self.numbers.lock().unwrap().push(0);
            context.address().do_send(Turn::Haunt);
        }
        let Turn::Work(number, time) = turn else { resume_unwind(Box::new("on purpose")) };
        self.numbers.lock().unwrap().push(number);
        self.pass_on(number);
        if time > 0 {
            context.wait(sleep(Duration::from_millis(time)).into_actor(self));
        }
    }
}

fn on_nodes(count: usize, test: impl AsyncFnOnce(Net)) {
    let run = Simulation::realistic(1).nodes(count).with_membership().run(async |net| {
        net.advance(3 * SECOND).await;
        test(net).await;
    });
    run.unwrap();
}

fn players(net: &Net, from: usize, name: &str) -> GroupAddr<Player> {
    net.node(from).group(net.group()).addr(name)
}

fn counted(net: &Net, node: usize) -> usize {
    net.node(node).message_failures().iter().map(|failures| failures.count as usize).sum()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rolling_restart_fails_no_call_on_a_singleton_and_keeps_its_messages_in_order() {
    let cluster = |simulation: Simulation| {
        simulation.nodes(3).build_nodes(|net, _| {
            let player = Player::clone(&net.state());
            let builder = Node::builder().group("game");
            builder.singleton(|node| node.group("game").singleton("chief", move |_| player.clone()).takes_all())
        })
    };
    // the instance can move to the sender's own node, or to another
    for sender in 0..3 {
        Simulation::test(0..1, cluster, async |net| {
            net.advance(5 * SECOND).await;
            let group = net.node(sender).group("game");
            let chief = group.addr::<Player>("chief").any();
            let traffic = async {
                for number in 0..300 {
                    let turn = Turn::Work(number, 20);
                    match number % 60 {
                        29 | 59 => chief.send(turn).await,
                        // an untyped call has no order with one-way messages
                        30 => group.call("chief", "turn", (turn,)).await,
                        _ => chief.tell(turn).await,
                    }
                    .unwrap();
                    net.advance(SECOND / 40).await;
                }
            };
            assert!(join(traffic, net.roll((0..3).filter(|node| *node != sender), SECOND, SECOND)).await.1);
            assert_eq!(net.state::<Player>().numbers(), Vec::from_iter(0..300));
        });
    }
}

#[test]
fn a_drain_waits_for_its_own_calls_that_wait_for_the_next_singleton_and_refuses_new_ones() {
    on_nodes(3, async |net| {
        let chief = Player::default();
        for node in [0, 1] {
            chief.stand(&net, node).await;
            net.advance(2 * SECOND).await;
        }
        let address = players(&net, 2, "chief").any();
        net.drain(0);
        net.advance(SECOND / 2).await;
        let (earlier, later) = join(address.send(Turn::Work(1, 0)), async {
            net.drain(2);
            net.advance(SECOND / 5).await;
            assert!(chief.numbers().is_empty());
            address.send(Turn::Work(2, 0)).await
        })
        .await;
        assert_eq!(earlier, Ok(()));
        assert_eq!(later.unwrap_err().kind, ErrorKind::Stopping);
        assert_eq!(chief.numbers(), [1]);
    });
}

#[test]
fn messages_wait_for_a_singleton_whose_only_candidate_is_still_joining() {
    let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
        net.restart(1);
        let chief = Player::default();
        chief.stand(&net, 1).await;
        players(&net, 1, "chief").any().do_send(Turn::Work(1, 0)).unwrap();
        net.node(1).group(net.group()).call_untyped("chief", "turn", (Turn::Work(2, 0),)).await.unwrap();
        assert_eq!(chief.numbers(), [1, 2]);
    });
    run.unwrap();
}

#[test]
fn a_singleton_moves_in_time_although_another_actor_holds_up_the_drain() {
    on_nodes(2, async |net| {
        let chief = Player::default();
        chief.stand(&net, 0).await;
        Player::default().offer(&net, 0, "slow").await;
        chief.stand(&net, 1).await;
        players(&net, 1, "slow").any().do_send(Turn::Work(0, 60_000)).unwrap();
        net.advance(SECOND).await;
        net.drain(0);
        for number in 0..50 {
            players(&net, number % 2, "chief").any().send(Turn::Work(0, 0)).await.unwrap();
            net.advance(SECOND / 25).await;
        }
        assert_eq!(players(&net, 1, "chief").providers().await.unwrap()[0].node, net.addr(1));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_singleton_works_off_its_mailbox_until_the_end_of_a_drain_which_reports_the_rest() {
    // each message takes 100 ms, and a drain has 8.5 s
    for (candidates, messages, fits) in [(1, 80, true), (2, 80, true), (1, 200, false), (2, 200, false)] {
        on_nodes(2, async |net| {
            let chief = Player::default();
            for node in 0..candidates {
                chief.stand(&net, node).await;
                net.advance(2 * SECOND).await;
            }
            let address = players(&net, 1, "chief").any();
            for number in 0..messages {
                address.do_send(Turn::Work(number, 100)).unwrap();
            }
            assert!(net.until(SECOND, |_| !chief.numbers().is_empty()).await);
            let host = net.node(0);
            net.drain(0);
            assert!(net.until_ended(0, 10 * SECOND).await);
            let report = host.not_handed_over();
            assert_eq!(chief.numbers().len() == messages as usize, fits, "{candidates} candidates");
            assert_eq!(report.is_empty(), fits, "{candidates} candidates: {report:?}");
        });
    }
}

#[test]
fn messages_that_wait_for_a_singleton_are_counted_when_its_last_candidate_goes() {
    on_nodes(2, async |net| {
        Player::default().stand(&net, 0).await;
        net.advance(SECOND * 3 / 4).await;
        players(&net, 1, "chief").any().do_send(Turn::Work(0, 0)).unwrap();
        net.crash(0);
        assert!(net.until(30 * SECOND, |net| counted(net, 1) == 1).await);
    });
}

#[test]
fn an_early_address_reaches_a_singleton_also_after_it_has_travelled() {
    on_nodes(3, async |net| {
        let early = players(&net, 1, "chief").on(&net.addr(0));
        let read: RemoteAddr<Player> = serde_json::from_value(serde_json::to_value(&early).unwrap()).unwrap();
        let addresses = [read.through(net.node(2)), early.through(net.node(0)), early];
        Player::default().stand(&net, 0).await;
        net.advance(3 * SECOND).await;
        for address in addresses {
            assert!(address.connected());
            address.send(Turn::Work(0, 0)).await.unwrap();
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_takes_messages_while_earlier_work_runs_and_no_longer() {
    on_nodes(2, async |net| {
        let flooded = Player::default();
        flooded.offer(&net, 0, "flooded").await;
        Player::default().offer(&net, 0, "slow").await;
        players(&net, 1, "slow").any().send(Turn::Work(0, 1_500)).await.unwrap();
        net.drain(0);
        // twice as much as the actor can do
        let address = players(&net, 1, "flooded").on(&net.addr(0));
        for number in 0..400 {
            address.do_send(Turn::Work(number, 20)).unwrap();
            net.advance(SECOND / 100).await;
        }
        assert!(net.until_ended(0, SECOND).await);
        let handled = flooded.numbers().len();
        assert!((120..=160).contains(&handled), "{handled}");
        assert!(net.until(SECOND, |net| counted(net, 1) + handled == 400).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_waits_for_a_started_actor_and_delivers_the_goodbyes() {
    on_nodes(2, async |net| {
        let last = Player::default();
        last.offer(&net, 1, "last").await;
        let passing_to =
            |name, node| Player { next: Some(players(&net, 0, name).on(&net.addr(node))), ..Player::default() };
        passing_to("last", 1).offer(&net, 0, "hub").await;
        let room = net.node(0).start_actor(passing_to("hub", 0));
        for number in 0..200 {
            room.do_send(Turn::Work(number, 10));
        }
        net.drain(0);
        assert!(net.until_ended(0, 4 * SECOND).await);
        assert_eq!(last.numbers(), Vec::from_iter((0..200).chain([GOODBYE; 2])));
        assert!(net.node(0).not_handed_over().is_empty() && !room.connected());
    });
}

#[test]
fn a_started_actor_handles_its_mailbox_and_ends_with_its_last_address() {
    on_nodes(1, async |net| {
        let last = Player::default();
        last.offer(&net, 0, "last").await;
        let next = Some(players(&net, 0, "last").on(&net.addr(0)));
        let room = net.node(0).start_actor(Player { next, node: Some(net.node(0)), ..Player::default() });
        net.advance(SECOND).await;
        for number in 0..300 {
            room.do_send(Turn::Work(number, 0));
        }
        drop(room);
        net.advance(SECOND).await;
        assert_eq!(last.numbers(), Vec::from_iter((0..300).chain([GOODBYE])));
    });
}

#[test]
fn panics_cost_no_time_through_an_actors_own_address_and_reach_its_monitors() {
    on_nodes(2, async |net| {
        let player = Player { node: Some(net.node(0)), ..Player::default() };
        player.offer(&net, 0, "player").await;
        let own = player.me.lock().unwrap().take().unwrap().through(net.node(1));
        let monitor = actix::spawn(own.monitor());
        net.advance(SECOND).await;
        for _ in 0..50 {
            own.do_send(Turn::Panic).unwrap();
        }
        own.with_deadline(SECOND).send(Turn::Work(0, 0)).await.unwrap();
        assert_eq!(monitor.await.unwrap(), Down::Restarted);
    });
}

#[test]
fn an_actor_that_sends_itself_the_cause_of_its_panic_is_replaced_ever_more_slowly() {
    on_nodes(1, async |net| {
        let player = Player::default();
        player.offer(&net, 0, "player").await;
        players(&net, 0, "player").any().do_send(Turn::Haunt).unwrap();
        net.advance(10 * SECOND).await;
        assert!((10..20).contains(&player.numbers().len()));
        let player = Player { connects: true, ..Player::default() };
        player.offer(&net, 0, "connecting").await;
        assert!((10..40).contains(&player.numbers().len()));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_unnamed_address_closes_when_its_process_has_ended_and_not_when_it_leaves() {
    let kill_and_restart = |net: &Net, node| {
        net.crash(node);
        net.restart(node);
    };
    for end in [Net::stop, Net::drain, kill_and_restart] {
        on_nodes(3, async |net| {
            let session = Player::default().session(&net).await;
            for change in [Net::leave, Net::rejoin] {
                change(&net, 0);
                net.advance(5 * SECOND).await;
                assert!(session.connected());
            }
            end(&net, 0);
            assert!(net.until(10 * SECOND, |_| !session.connected()).await);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn sessions_that_hang_delay_no_other_actor() {
    on_nodes(2, async |net| {
        let healthy = Player::default();
        healthy.offer(&net, 0, "healthy").await;
        let addresses = [healthy.session(&net).await, players(&net, 1, "healthy").on(&net.addr(0))];
        // they have more batches and more messages than the inbox has places
        for _ in 0..1_100 {
            let session = Player::default().session(&net).await;
            for number in 0..12 {
                session.do_send(Turn::Work(number, 600_000)).unwrap();
            }
        }
        net.advance(SECOND).await;
        for address in addresses {
            address.do_send(Turn::Work(0, 0)).unwrap();
        }
        players(&net, 1, "healthy").gossip(Turn::Work(0, 0)).await.unwrap();
        assert!(net.until(SECOND, |_| healthy.numbers().len() == 3).await);
    });
}
