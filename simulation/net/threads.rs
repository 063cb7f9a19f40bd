//! The pretended thread of a node, on which a test runs actors as a program does on its own.

use std::time::Duration;

use actix::{Actor, Addr, Context};

use super::Net;

impl Net {
    /// Runs `code` on the second thread of a node's process, which the simulation pretends. The actors and tasks that it starts stay there,
    /// so their messages cross between threads as those of a real program do. They pause and end with their process.
    ///
    /// Returns `None`, and does not run `code`, if the node has ended.
    ///
    /// ```
    /// use std::time::Duration;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag_simulation::Simulation;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "()")]
    /// struct Ping;
    ///
    /// struct Echo;
    /// impl Actor for Echo { type Context = Context<Echo>; }
    /// impl Handler<Ping> for Echo {
    ///     type Result = ();
    ///     fn handle(&mut self, _: Ping, _: &mut Context<Echo>) {}
    /// }
    ///
    /// Simulation::new(1).nodes(2).run(async |net| {
    ///     let echo = net.on_thread(0, || Echo.start()).unwrap();
    ///     let echo = net.node(0).address_of::<Ping>(echo).await.unwrap().through(net.node(1));
    ///     let began = net.now();
    ///     net.stall_thread(0, Duration::from_secs(2));
    ///     echo.send(Ping).await.unwrap();
    ///     assert!(net.now() >= began + Duration::from_secs(2));
    /// })?;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn on_thread<T>(&self, index: usize, code: impl FnOnce() -> T) -> Option<T> {
        self.process(index).enter_thread(code)
    }

    /// Makes [that thread](Net::on_thread) take `lag` each time that it wakes up, as on a busy machine. It holds until the node restarts.
    pub fn lag_thread(&self, index: usize, lag: Duration) {
        self.0.network.event(format_args!("lag thread {index} {}", lag.as_millis()));
        self.process(index).lag_thread(lag);
    }

    /// Blocks [that thread](Net::on_thread) for some time, as a handler does that computes. The node goes on.
    pub fn stall_thread(&self, index: usize, time: Duration) {
        self.0.network.event(format_args!("stall thread {index} {}", time.as_millis()));
        self.process(index).stall_thread(time);
    }

    /// Starts an actor of the swarm's own application: on that thread if the scenario stalls any, and otherwise on the node's.
    pub(crate) fn start_actor<A: Actor<Context = Context<A>>>(&self, index: usize, actor: A) -> Option<Addr<A>> {
        if self.0.has_threads { self.on_thread(index, || actor.start()) } else { Some(actor.start()) }
    }
}
