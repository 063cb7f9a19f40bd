//! Starts and ends an offered actor that the node creates.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use actix::{Actor, Context};
use tokio::time::timeout_at;

use super::{
    keeper,
    receiver::{Created, Instance as _},
};
use crate::{
    runtime::{instance::LastLook, residents::Residence, supervise::Supervised},
    service::Scope,
    wiring::node_wiring::NodeWiring,
};

/// How long a withdrawn actor may go on with the messages that it has. A guess: twice the default deadline of a call.
const FINISHING_TIME: Duration = Duration::from_secs(10);

/// How long an actor whose state moves stays for answers that are pending. A guess: calls wait for the next instance meanwhile.
pub(crate) const ANSWERING_TIME: Duration = Duration::from_secs(1);

/// Ends an actor.
pub(super) type End = Box<dyn Fn()>;

/// How the node runs an actor.
#[derive(Clone, Copy, Default)]
pub(super) struct Supervision {
    pub has_own_thread: bool,
    /// Whether a withdrawal also ends the messages under way.
    pub ends_at_once: bool,
}

impl Supervision {
    pub(super) fn start<A: Actor<Context = Context<A>>>(
        self,
        scope: &Scope,
        name: &str,
        make: Arc<dyn Fn(&Scope) -> A + Send + Sync>,
        last_look: Option<LastLook<A>>,
    ) -> (Created<A>, End) {
        let wiring = scope.caller().wiring();
        let residence = if self.ends_at_once { Residence::Managed } else { Residence::Offered };
        let answering_time = last_look.as_ref().map(|_| wiring.time.clock.to_real(ANSWERING_TIME));
        let actor = Supervised::observed(name, keeper::observer(wiring, name.into(), residence), last_look);
        let scope = scope.clone();
        let make = move || make(&scope);
        if self.has_own_thread
            && wiring.settings.has_threads
            && let Err(why) = actor.start_on_own_thread(make.clone())
        {
            log::error!(target: "chinwag::offers", cause:% = why; "{name} runs on the node's thread, because it gets none of its own: {why}");
        }
        actor.start(make);
        let created = Created { actor, work: Arc::default(), answering_time };
        let node = Arc::downgrade(wiring);
        (created.clone(), Box::new(move || self.end(Withdrawn(created.clone()), &node)))
    }

    fn end<A: Actor>(self, actor: Withdrawn<A>, node: &Weak<NodeWiring>) {
        let Some(wiring) = node.upgrade() else { return };
        if self.ends_at_once {
            return;
        }
        let end = wiring.time.clock.after(FINISHING_TIME);
        // A node that ends drops the task.
        let _ = wiring.post(Box::pin(async move {
            let _ = timeout_at(end, actor.0.finish()).await;
            drop(actor);
        }));
    }
}

/// An actor that ends when this is dropped.
struct Withdrawn<A: Actor>(Created<A>);

impl<A: Actor> Drop for Withdrawn<A> {
    fn drop(&mut self) {
        self.0.actor.close();
    }
}
