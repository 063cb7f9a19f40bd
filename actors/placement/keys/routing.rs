//! Gives a key its outbox, and finds its instance for the messages that wait there.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind, MAX_DEADLINE},
    identity::Gid,
    keys::{IF_RUNNING_SUFFIX, KeyName},
    value::Text,
};
use futures_util::future::BoxFuture;
use tokio::time::sleep_until;

use super::locating::{follow_hosts, hosts_of, locate};
use crate::{
    outbound::streams::PATIENCE,
    runtime::errors::stopping,
    wiring::{
        caller::Caller,
        node_wiring::NodeWiring,
        outboxes::{Instance, Locator, Outbox},
    },
};

/// How long a node remembers where a key is that it has no address of, at the least. A guess; it takes a question to find out again.
const MEMORY_TIME: Duration = Duration::from_mins(1);

/// Returns the outbox of a key.
///
/// # Errors
/// [`ErrorKind::BadArgument`] if the key is too long, and [`ErrorKind::Stopping`].
pub(crate) fn outbox_of(wiring: &Arc<NodeWiring>, name: &KeyName) -> Result<Arc<Outbox>, CallError> {
    KeyName::check_key(&name.key)?;
    start_router(wiring)?;
    let locator =
        || -> Arc<dyn Locator> { Arc::new(KeyLocator { wiring: Arc::downgrade(wiring), name: name.clone() }) };
    Ok(wiring.traffic.outboxes.routed(&name.address(), locator))
}

struct KeyLocator {
    wiring: Weak<NodeWiring>,
    name: KeyName,
}

impl KeyLocator {
    fn wiring(&self) -> Result<Arc<NodeWiring>, CallError> {
        self.wiring.upgrade().ok_or_else(|| stopping(&"this message"))
    }

    /// Waits until one-way messages have waited long enough. A host that drains may still work off the key's mailbox.
    async fn until_given_up(&self, wiring: &NodeWiring) {
        let latest = wiring.time.now() + MAX_DEADLINE;
        loop {
            wiring.time.clock.sleep(PATIENCE).await;
            if wiring.time.now() >= latest || !hosts_of(wiring, &self.name.gid, &self.name.name).view.has_draining() {
                return;
            }
        }
    }
}

impl Locator for KeyLocator {
    fn name(&self) -> (&Gid, &Text) {
        (&self.name.gid, &self.name.name)
    }

    /// A node that is joining cannot tell yet.
    fn check(&self) -> Result<(), CallError> {
        let wiring = self.wiring()?;
        if Caller::new(wiring.clone()).is_joining() {
            return Ok(());
        }
        wiring.cluster.views.borrow().get(&self.name.gid)?;
        let hosts = hosts_of(&wiring, &self.name.gid, &self.name.name);
        if hosts.has_holder() { Ok(()) } else { Err(hosts.no_host()) }
    }

    fn asks_alike(&self, method: &str, other: &str) -> bool {
        may_start_with(method) || !may_start_with(other)
    }

    fn locate(self: Arc<Self>, method: &str) -> BoxFuture<'static, Result<Instance, CallError>> {
        let may_start = may_start_with(method);
        Box::pin(async move {
            let wiring = self.wiring()?;
            let located = tokio::select! {
                biased;
                located = locate(&wiring, &self.name, may_start) => located?,
                () = self.until_given_up(&wiring) => return Err(self.too_late(None)),
            };
            let not_running = || {
                CallError::new(ErrorKind::NoOffer, format!("{} does not run", self.name))
                    .with_code(ErrorCode::KeyNotRunning)
            };
            located.map(|located| located.instance).ok_or_else(not_running)
        })
    }

    fn too_late(&self, _: Option<&CallError>) -> CallError {
        let why = format!(
            "{} has got no instance in time: it is starting or moving, or its host waits for a member; if that lasts, `chinwag doctor` says why",
            self.name
        );
        CallError::new(ErrorKind::Busy, why)
    }

    /// The host knows the instance by a name that means nothing to the caller.
    fn explain(&self, instance: &Instance, mut why: CallError) -> CallError {
        why.message =
            why.message.replace(instance.key.actor.as_str(), &self.name.actor()).replace(IF_RUNNING_SUFFIX, "");
        why
    }
}

fn may_start_with(method: &str) -> bool {
    !method.ends_with(IF_RUNNING_SUFFIX)
}

/// Starts the task that makes the routes of keys follow their hosts, unless it runs.
pub(crate) fn start_router(wiring: &Arc<NodeWiring>) -> Result<(), CallError> {
    if wiring.placement().has_router.swap(true, Ordering::AcqRel) {
        return Ok(());
    }
    wiring.post(Box::pin(route(wiring.clone())))
}

async fn route(wiring: Arc<NodeWiring>) {
    let mut facts = wiring.cluster.facts.changes();
    let mut groups = wiring.cluster.group_changes.subscribe();
    let mut forget_at = wiring.time.clock.after(MEMORY_TIME);
    follow_hosts(&wiring);
    loop {
        tokio::select! {
            biased;
            Ok(()) = facts.changed() => follow_hosts(&wiring),
            Ok(()) = groups.changed() => follow_hosts(&wiring),
            () = sleep_until(forget_at) => {
                wiring.traffic.outboxes.forget_unused_routes();
                forget_at = wiring.time.clock.after(MEMORY_TIME);
            }
        }
    }
}
