//! Lets the instance of a singleton work off its messages before it ends.

use std::{pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{identity::Gid, lifecycle::Phase, monitor::Down, routing::DRAINING};
use futures_util::future::select;
use tokio::{sync::oneshot, time::timeout_at};

use crate::{
    cluster::{offered::Offered, providers::has_candidate},
    offer::{definition::AnyOffer, keeper::retract},
    runtime::{task::spawn, work::Work},
    wiring::{node_wiring::NodeWiring, stage::Stage},
};

/// How long an instance stays for the handlers of its own node in a drain. The calls of other nodes wait meanwhile, and the next instance
/// has to start within their default deadline.
const STAYING_TIME: Duration = Duration::from_secs(2);

/// How often a drain looks whether the instance has answered messages.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Ends once the node drains, another one can take over, and the instance has worked off its mailbox.
pub(super) async fn retire(wiring: Arc<NodeWiring>, gid: Gid, offer: AnyOffer) {
    let NodeWiring { stage, cluster, time, .. } = &*wiring;
    stage.until(|lifecycle| lifecycle.phase() == Phase::Draining).await;
    let mut facts = cluster.facts.changes();
    let mut groups = cluster.group_changes.subscribe();
    while !cluster.facts.is_stated(&wiring.nid, DRAINING) && facts.changed().await.is_ok() {}
    let _ = timeout_at(time.clock.after(STAYING_TIME), stage.until_refusing(Stage::refuses_conversations)).await;
    // the node stops once the members have acknowledged the announcement
    stage.until_refusing(Stage::is_stopping).await;
    while !has_successor(&wiring, &gid, offer.name()) {
        tokio::select! {
            biased;
            // the node has these as long as this task
            _ = facts.changed() => {}
            _ = groups.changed() => {}
        }
    }
    if let Some(instance) = wiring.offers.find(&offer.service()) {
        work_off(&wiring, &instance).await;
    }
}

/// Returns whether a member that does not drain can run a singleton.
fn has_successor(NodeWiring { cluster, .. }: &NodeWiring, gid: &Gid, name: &str) -> bool {
    let members = cluster.views.borrow().get(gid).unwrap_or_default();
    has_candidate(&cluster.facts.known(), &members, gid, name)
}

/// Lets a drain go on for as long as the instance works off its messages, because its state can move only after them. That ends when the
/// result is dropped.
pub(super) fn extend_drain(wiring: &Arc<NodeWiring>, gid: &Gid, offer: &AnyOffer) -> oneshot::Receiver<()> {
    let (mut is_wanted, extension) = oneshot::channel();
    let reporting = report_progress(wiring.clone(), gid.clone(), offer.clone());
    spawn(async move {
        select(pin!(is_wanted.closed()), pin!(reporting)).await;
    });
    extension
}

/// Tells a drain whenever the instance of a singleton has answered messages, if another member can take its state.
async fn report_progress(wiring: Arc<NodeWiring>, gid: Gid, offer: AnyOffer) {
    wiring.stage.until(|lifecycle| lifecycle.phase() == Phase::Draining).await;
    let Some(instance) = wiring.offers.find(&offer.service()) else { return };
    loop {
        let earlier = instance.answered();
        wiring.time.clock.sleep(PROGRESS_INTERVAL).await;
        if instance.answered() != earlier && has_successor(&wiring, &gid, offer.name()) {
            wiring.stage.note_backlog();
        }
    }
}

/// Waits until the inbox has no further message for an instance.
pub(super) fn until_worked_off(wiring: &NodeWiring, instance: Arc<Offered>) -> impl Future<Output = ()> + use<> {
    let budgets = wiring.budgets.clone();
    async move {
        tokio::select! {
            biased;
            () = instance.in_inbox.get_or_init(Work::default).until_idle() => {}
            () = budgets.until_inbox_is_empty() => {}
        }
    }
}

/// Tells the members that an instance is gone, and lets it handle the messages that it has.
pub(super) async fn work_off(wiring: &NodeWiring, instance: &Offered) {
    // an error means that the node has ended
    let _ = retract(wiring, &instance.name, Down::Withdrawn).await;
    if let Some(letters) = instance.in_inbox.get() {
        letters.until_idle().await;
    }
    wiring.queues.flush(&instance.inlet);
    instance.finish().await;
}
