//! Starts an actor of the program whose mailbox the node sees.

use actix::{Actor, Addr, Context, dev::channel::channel};
use futures_util::FutureExt as _;

use crate::{
    handle::NodeHandle,
    runtime::{
        instance::ActorInstance,
        lasting_mailbox::LastingMailbox,
        residents::{Dismissal, Residence, Resident},
    },
};

/// The capacity that actix gives a mailbox.
const CAPACITY: usize = 16;

impl NodeHandle {
    /// Starts an actor on this thread, as `actor.start()` does, and makes a drain of this node wait for it.
    ///
    /// The drain lets the actor handle the messages in its mailbox, also those that have come by a plain `Addr`. At its end, it stops the
    /// actor, and delivers what `stopped` sends. Until then, the actor ends as any other: with its last address, or by a panic.
    ///
    /// # Panics
    /// If this thread does not run actix.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let shelf = node.start_actor(Inventory(5));
    /// assert_eq!(shelf.send(Total).await?, 5);
    /// # Ok(()) });
    /// ```
    pub fn start_actor<A: Actor<Context = Context<A>>>(&self, actor: A) -> Addr<A> {
        let (sender, receiver) = channel(CAPACITY);
        let residents = self.caller().wiring().stage.residents.clone();
        let resident = Resident::new(residents, Dismissal::new(Residence::Started));
        let instance = ActorInstance::new(|| actor, LastingMailbox::new(receiver, Some(resident)));
        actix::spawn(instance.map(drop).boxed_local());
        Addr::new(sender)
    }
}
