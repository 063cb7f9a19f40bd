//! No application code of a killed process runs again, and whoever waits for that process is not left waiting.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    future::pending,
    sync::{Arc, Mutex},
    time::Duration,
};

use actix::{Actor, Addr, AsyncContext as _, Context, Handler, Message, ResponseFuture};
use chinwag::{Builder, Call, CallError, Gid, Node, Offer, Part, Progress, Service};
use chinwag_simulation::{
    GROUP, Net, Simulation, Skew, Swarm,
    scenario::{Action, ScenarioEvent},
};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// The names of the values that were dropped.
type Dropped = Arc<Mutex<BTreeSet<&'static str>>>;

/// A value, an actor or a part that notes when it is dropped.
struct Buffer(&'static str, Dropped);

impl Drop for Buffer {
    fn drop(&mut self) {
        self.1.lock().unwrap().insert(self.0);
    }
}

impl Buffer {
    async fn hold(self) {
        pending::<()>().await;
    }
}

impl Actor for Buffer {
    type Context = Context<Buffer>;

    fn started(&mut self, context: &mut Context<Buffer>) {
        context.run_interval(SECOND, |_, _| {});
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Hang;

impl Handler<Hang> for Buffer {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Hang, _: &mut Context<Buffer>) -> ResponseFuture<()> {
        Box::pin(Buffer("answer", self.1.clone()).hold())
    }
}

impl Part for Buffer {
    async fn catch_up(&self, _: &Progress) {
        actix::spawn(Buffer("task of a part", self.1.clone()).hold());
    }
}

fn maker(net: &Net, name: &'static str) -> impl Fn() -> Buffer + Send + Sync + use<> {
    let dropped = Dropped::clone(&net.state());
    move || Buffer(name, dropped.clone())
}

fn dropped(net: &Net) -> BTreeSet<&'static str> {
    net.state::<Dropped>().lock().unwrap().clone()
}

/// Gives node 1 a buffer in each place where a builder can put one.
fn build(net: Net, node: usize) -> Builder {
    if node == 0 {
        return Node::builder();
    }
    let [started, created, state, method, part] =
        ["started", "created", "state", "method", "part"].map(|name| maker(&net, name));
    let service = Service::new("service", move |_| state()).async_method("hang", move |_, _, ()| {
        let buffer = method();
        async move {
            buffer.hold().await;
            Ok::<_, CallError>(())
        }
    });
    Node::builder()
        .offer(Offer::new("started", started().start()).handles::<Hang>("hang"))
        .offer(Offer::supervised("created", move |_| created()).handles::<Hang>("hang"))
        .service(service)
        .part("part", move |_| part())
}

/// Ends node 1 in the middle of its work. Returns what it has dropped, and checks that its callers get errors.
fn dropped_after(end: fn(&Net, usize)) -> BTreeSet<&'static str> {
    let run = Simulation::realistic(1).build_nodes(build).run(async |net| {
        let node = net.node(1);
        let singleton = maker(&net, "singleton");
        node.group(GROUP).singleton("one", move |_| singleton()).handles::<Hang>("hang").start().await.unwrap();
        node.spawn_task(maker(&net, "task")().hold()).unwrap();
        node.extension(|_| maker(&net, "extension")());
        net.advance(3 * SECOND).await;
        let caller = net.node(0);
        let address = net.addr(1);
        let (remote, own, call, ()) = tokio::join!(
            caller.recipient(&address, "created", "hang").send(Hang),
            node.recipient(&address, "started", "hang").send(Hang),
            caller.call_on(&address, Call::new(Gid::local(), "service", "hang", Vec::new())),
            async {
                net.advance(SECOND).await;
                end(&net, 1);
            },
        );
        assert!(remote.is_err() && own.is_err() && call.is_err());
        net.advance(15 * SECOND).await;
        dropped(&net)
    });
    run.unwrap()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_kill_runs_no_destructor_of_the_application_and_a_clean_end_runs_all() {
    for kill in [Net::crash, Net::vanish, Net::restart] {
        assert_eq!(dropped_after(kill), [].into());
    }
    let all =
        ["started", "created", "answer", "state", "method", "part", "task of a part", "singleton", "task", "extension"];
    for end in [Net::stop, Net::drain] {
        assert_eq!(dropped_after(end), all.into());
    }
}

/// Lets the action `work` run on one node, which a fault hits a second later.
fn interrupted(swarm: Swarm, fault: Action) -> Swarm {
    swarm.nodes(1).kinds([]).adjust(move |day| {
        day.events = vec![
            ScenarioEvent { at: 0, what: Action::Act { name: "work".into(), node: 0 } },
            ScenarioEvent { at: 1_000, what: fault.clone() },
        ];
    })
}

#[test]
fn what_an_action_starts_dies_with_its_node_and_the_action_goes_on() {
    Swarm::test(0..1, |swarm| {
        let work = async |net: Net, _| {
            maker(&net, "actor")().start();
            let buffer = maker(&net, "task")();
            actix::spawn(async move {
                sleep(2 * SECOND).await;
                drop(buffer);
            });
            net.advance(100 * SECOND).await;
            drop(maker(&net, "action")());
        };
        interrupted(swarm, Action::Crash { node: 0 }).action("work", work).check(
            "only the action has gone on",
            async |net| {
                assert_eq!(dropped(&net), ["action"].into());
                Ok(())
            },
        )
    });
}

#[test]
fn an_action_that_awaits_its_own_task_gets_an_error_after_any_end() {
    for fault in [Action::Crash { node: 0 }, Action::Stop { node: 0 }] {
        Swarm::test(0..1, |swarm| {
            interrupted(swarm, fault.clone())
                .action("work", async |net, _| {
                    let before = actix::spawn(sleep(5 * SECOND)).await;
                    let after = actix::spawn(sleep(SECOND)).await;
                    net.state::<Cell<bool>>().set(before.is_err() && after.is_err());
                })
                .sometimes("both waits fail", async |net| net.state::<Cell<bool>>().get())
        });
    }
}

type Addresses = RefCell<Vec<Addr<Buffer>>>;

async fn start_buffer(net: Net, _: usize) {
    net.state::<Addresses>().borrow_mut().push(maker(&net, "actor")().start());
}

fn first_address(net: &Net) -> Addr<Buffer> {
    net.state::<Addresses>().borrow()[0].clone()
}

#[test]
fn a_wait_for_the_address_of_a_killed_actor_is_no_deadlock() {
    Swarm::test(0..1, |swarm| {
        interrupted(swarm, Action::Crash { node: 0 })
            .on_node_start(start_buffer)
            .action("work", async |net, _| _ = first_address(&net).send(Hang).await)
            .check("nothing is dropped", async |net| {
                assert_eq!(dropped(&net), [].into());
                Ok(())
            })
    });
    let test = async |net: Net| {
        net.advance(SECOND).await;
        net.crash(0);
        assert!(first_address(&net).send(Hang).await.is_err());
    };
    Simulation::test(0..1, |cluster| cluster.nodes(1).on_node_start(start_buffer), test);
    Simulation::new(1).nodes(1).on_node_start(start_buffer).run(test).unwrap();
}

#[test]
fn the_end_of_a_run_is_no_event_of_the_application() {
    struct MustLast(Net);
    impl Drop for MustLast {
        fn drop(&mut self) {
            panic!("{} has stopped", self.0.node(0).sid());
        }
    }
    let start = async |net, _| {
        let _lasting = MustLast(net);
        pending::<()>().await;
    };
    Simulation::test(0..1, |cluster| cluster.on_node_start(start), async |net| net.crash(1));
}

#[test]
fn an_invariant_waits_for_the_first_start() {
    Swarm::test(0..1, |swarm| {
        let start = async |net: Net, _| {
            sleep(3 * SECOND).await;
            net.state::<Cell<bool>>().set(true);
        };
        let is_set_up = async |net: Net| net.state::<Cell<bool>>().get().ok_or_else(String::new);
        swarm.nodes(1).kinds([]).on_node_start(start).always("it is set up", is_set_up)
    });
}

#[test]
fn the_sleep_of_a_node_follows_its_clock() {
    let took = Simulation::new(1).clock(Skew::none(0).rate(0.5)).run(async |net| {
        net.node(0).sleep(10 * SECOND).await;
        net.now()
    });
    assert_eq!(took.unwrap(), 20 * SECOND);
}
