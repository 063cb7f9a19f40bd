//! [`Succession`]: the way to a singleton whose instance can change.
//!
//! A singleton is a destination that moves, as a key is. Its messages take its [outbox](crate::wiring::outboxes) while it has no instance,
//! after an instance has refused one, and until that outbox is idle again. Otherwise they go to its member as to any actor, so that one on
//! this node gets them without serialization.

use std::sync::{Arc, Weak};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    routing::{of_key, open},
    value::Text,
};
use futures_util::future::BoxFuture;

use crate::{
    cluster::providers::{Provider, has_candidate, name_in, providers},
    runtime::errors::stopping,
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{Instance, Locator, Outbox, Target},
    },
};

/// A singleton that a member can take over, as this node knows it now.
pub(crate) struct Succession {
    pub target: Arc<Target>,
    outbox: Arc<Outbox>,
    /// Whether no instance takes its messages.
    is_vacant: bool,
}

impl Succession {
    /// Returns the way to a singleton with these instances. A route to any other one is left.
    pub(super) fn new<'a>(
        wiring: &Arc<NodeWiring>,
        gid: &Gid,
        name: &Text,
        instances: impl Iterator<Item = &'a Provider>,
    ) -> Result<Succession, CallError> {
        let service = name_in(gid, name);
        let locator = || -> Arc<dyn Locator> {
            Arc::new(SingletonLocator { wiring: Arc::downgrade(wiring), gid: gid.clone(), name: name.clone() })
        };
        let outbox = wiring.traffic.outboxes.routed(&service, locator);
        let target = Arc::new(Target::moving(wiring.me.clone(), gid, service));
        target.attach(|| Ok(outbox.clone()))?;
        let instances = Vec::from_iter(instances.filter(|instance| takes_messages(wiring, instance)));
        let host = choose(&instances).map(|instance| instance.key);
        wiring.leave_if(&outbox, |instance| Some(instance.host) != host);
        Ok(Succession { target, outbox, is_vacant: host.is_none() })
    }

    /// Returns whether a message has to take the outbox of the singleton.
    pub(crate) fn is_needed(&self) -> bool {
        self.is_vacant || !self.outbox.is_idle()
    }

    /// Returns what ends once the singleton has an instance, or no member can start one. Returns `None` if that is so now.
    pub(crate) fn until_filled(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        let locating = self.outbox.locator().filter(|_| self.is_vacant)?.locate("");
        Some(async move { drop(locating.await) })
    }
}

/// An instance on a node that drains takes only the messages of that node.
fn takes_messages(wiring: &NodeWiring, instance: &Provider) -> bool {
    !instance.draining || instance.key == wiring.nid
}

/// Returns the instance that gets the messages. Members that have just met can have several.
fn choose<'a>(instances: &[&'a Provider]) -> Option<&'a Provider> {
    let instances = open(instances, |instance| instance.draining);
    Some(instances.get(of_key(0, instances.iter().map(|instance| &instance.key))?)?)
}

struct SingletonLocator {
    wiring: Weak<NodeWiring>,
    gid: Gid,
    name: Text,
}

impl SingletonLocator {
    /// Returns the instance, or `None` while a member has yet to start one.
    fn find(&self, wiring: &NodeWiring) -> Result<Option<Instance>, CallError> {
        let SingletonLocator { gid, name, .. } = self;
        let group = wiring.cluster.views.borrow().get(gid)?;
        let known = wiring.cluster.facts.known();
        let instances = providers(&known, &group, gid, name, &[]);
        let has_successor = has_candidate(&known, &group, gid, name);
        let usable = instances.iter().filter(|instance| takes_messages(wiring, instance) || !has_successor);
        match choose(&Vec::from_iter(usable)) {
            Some(Provider { node, service, key, draining, .. }) => {
                let calls_on_host = wiring.traffic.calls.on(wiring.time.now(), *key, *draining);
                Ok(Some(Instance::new(node.bare(), service.clone(), calls_on_host)))
            }
            None if has_successor => Ok(None),
            None => Err(CallError::new(ErrorKind::NoOffer, format!("no member of {gid} offers {name}"))),
        }
    }
}

impl Locator for SingletonLocator {
    fn name(&self) -> (&Gid, &Text) {
        (&self.gid, &self.name)
    }

    fn locate(self: Arc<Self>, _: &str) -> BoxFuture<'static, Result<Instance, CallError>> {
        Box::pin(async move {
            let wiring = self.wiring.upgrade().ok_or_else(|| stopping(&"this message"))?;
            let mut facts = wiring.cluster.facts.changes();
            let mut groups = wiring.cluster.group_changes.subscribe();
            loop {
                if let Some(instance) = self.find(&wiring)? {
                    return Ok(instance);
                }
                tokio::select! {
                    biased;
                    // the node has these as long as this task
                    _ = facts.changed() => {}
                    _ = groups.changed() => {}
                }
            }
        })
    }

    fn too_late(&self, refusal: Option<&CallError>) -> CallError {
        let why = format!("no member has started the singleton {} of {} in time", self.name, self.gid);
        refusal.cloned().unwrap_or_else(|| CallError::new(ErrorKind::NoOffer, why))
    }
}
