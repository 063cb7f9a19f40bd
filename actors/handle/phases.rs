//! A node's place in its lifecycle, and what ends with the node.

use std::{collections::BTreeMap, time::Duration};

use chinwag_protocol::{
    call::CallError,
    lifecycle::{Input, Lifecycle, Phase},
    value::Text,
};
use futures_util::future::{BoxFuture, LocalBoxFuture};

use super::NodeHandle;
use crate::{
    lifecycle::Part,
    runtime::application,
    wiring::messages::{AddPart, Advance},
};

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;

impl NodeHandle {
    /// Where the node is in its life.
    pub fn phase(&self) -> Phase {
        self.wiring().stage.phase()
    }

    /// Waits until the node has joined, and all its parts have caught up. It then has the shared values of its groups, knows the offers of
    /// the members, and performs every rumor that is sent. There is no deadline: [`waits_for`](NodeHandle::waits_for) says what is missing.
    ///
    /// On a node with a fixed port and without seeds or a data directory, this returns 300 ms after the start at the earliest. Members of
    /// its former process find it in that time, and may bring values.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node drains, leaves or ends first.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node, prelude as chinwag};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.ready().await?;
    /// assert_eq!(node.phase(), chinwag::Phase::Ready);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn ready(&self) -> Result<(), CallError> {
        self.reaches_phase_ready().await?;
        let wiring = self.wiring();
        let ready_at = wiring.features.iter().map(|feature| feature.ready_at()).max().unwrap_or_default();
        let unsure = ready_at.saturating_sub(wiring.time.uptime.read());
        if !unsure.is_zero() {
            wiring.wait_until(wiring.time.clock.after(unsure), std::future::pending()).await?;
        }
        Ok(())
    }

    /// Waits as [`ready`](NodeHandle::ready) does, but not until the node can tell that a shared value is absent.
    #[doc(hidden)]
    pub async fn reaches_phase_ready(&self) -> Result<(), CallError> {
        self.wiring().stage.until(|machine| !matches!(machine.phase(), Phase::Starting | Phase::CatchingUp)).await;
        match self.phase() {
            Phase::Ready => Ok(()),
            phase => Err(CallError::stopping(format!("the node does not become ready: its phase is \"{phase}\""))),
        }
    }

    /// Returns the parts that keep the node in its phase, each with what it waits for. A node that is ready has none.
    pub fn waits_for(&self) -> BTreeMap<String, String> {
        self.wiring().stage.borrow().waits_for().map(|(part, what)| (part.to_owned(), what.to_owned())).collect()
    }

    /// Returns what the node could not hand over when it drained, stopped or left, by part. It is empty after a clean end.
    pub fn not_handed_over(&self) -> BTreeMap<String, String> {
        self.wiring().stage.borrow().kept().clone()
    }

    /// Says whether the program has yet to enter the node's groups and to offer its actors. A call from outside on a group or a service
    /// that the node lacks is refused as busy meanwhile.
    #[doc(hidden)]
    pub fn set_being_built(&self, is_being_built: bool) {
        self.wiring().stage.set_being_built(is_being_built);
    }

    /// Waits until the node has left its cluster and has handed over.
    #[doc(hidden)]
    pub async fn until_left(&self) {
        self.wiring().stage.until(Lifecycle::is_outside).await;
    }

    /// How much is left of the time of a drain, or all of it if none has begun.
    #[doc(hidden)]
    pub fn time_to_drain(&self) -> Duration {
        self.wiring().stage.borrow().time_left(self.wiring().time.now())
    }

    /// Declares the node ready although it has not caught up, because the seeds or members that it waits for are gone. Reads then take what
    /// the node lacks for absent. `status.ready` does the same.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    pub async fn declare_ready(&self) -> Result<(), CallError> {
        self.wiring().actors.lifecycle.deliver(Advance(Input::Override)).await
    }

    /// Adds a [`Part`] to the node's lifecycle. A node that was ready catches up until the part has. `Builder::part` adds one before the
    /// node can be ready.
    ///
    /// # Errors
    /// [`ErrorKind::Reserved`] if another part has the name, and [`ErrorKind::Stopping`] if the node has ended.
    pub async fn add_part(&self, name: impl Into<Text>, part: impl Part + Send) -> Result<(), CallError> {
        self.wiring().actors.lifecycle.deliver(AddPart(name.into(), Box::new(part))).await?
    }

    /// Runs a task on the node's thread, until it is done or the node ends. It must not block. In a simulation, the task also pauses and
    /// crashes with its node, which one from `tokio::spawn` does not.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let (say, heard) = tokio::sync::oneshot::channel();
    /// node.spawn_task(async move { say.send("hello").unwrap() })?;
    /// assert_eq!(heard.await?, "hello");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn spawn_task(&self, task: impl Future<Output = ()> + Send + 'static) -> Result<(), CallError> {
        self.spawn_marked(Box::pin(task), application::future)
    }

    /// Runs a task that callers wait for on the node's thread. The simulator drops it when it kills the node, which ends their wait.
    ///
    /// # Errors
    /// As [`spawn_task`](Self::spawn_task).
    pub fn spawn_own_task(&self, task: impl Future<Output = ()> + Send + 'static) -> Result<(), CallError> {
        self.spawn_marked(Box::pin(task), |task| task)
    }

    fn spawn_marked(
        &self,
        task: BoxFuture<'static, ()>,
        mark: fn(LocalBoxFuture<'static, ()>) -> LocalBoxFuture<'static, ()>,
    ) -> Result<(), CallError> {
        let wiring = self.wiring().clone();
        // a task of its own, so that its panic ends nothing else
        self.wiring().post(Box::pin(async move {
            let task = mark(task);
            crate::runtime::task::spawn(async move {
                tokio::select! {
                    biased;
                    () = wiring.stage.until(|machine| machine.phase() == Phase::Ended) => {}
                    () = task => {}
                }
            });
        }))
    }
}
