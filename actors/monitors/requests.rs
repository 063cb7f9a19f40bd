//! Makes the requests of [`Monitors`](crate::monitors::state::Monitors): `comm.monitor` for the monitors of this node, and `comm.down`
//! for its actors. Each has one request under way to a node, and what gathers meanwhile makes the next one.

use std::{
    collections::BTreeSet,
    future::pending,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, Client, DEFAULT_DEADLINE},
    envelope,
    identity::{Gid, Nid, NodeAddr},
    lifecycle::Phase,
    monitor::{
        Down,
        registry::{EPOCH, Notice, Receipt},
    },
    packed::Packed,
    path::Outcome,
    value::{Text, Value},
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::sync::oneshot;

use super::state::{Inquiry, Question};
use crate::{
    cluster::events::{Event, Events},
    outbound::requests::{MemberRequest, send},
    wiring::{messages::Subscribe, node_wiring::NodeWiring, outboxes::Target},
};

/// The pause before a notice or a removal is sent again. A guess.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The place of a monitor among those of this node. Dropping it removes the monitor's registration.
pub(crate) struct Interest {
    wiring: Arc<NodeWiring>,
    target: Arc<Target>,
    number: u64,
    /// The answer to the question that was asked when the monitor began.
    first_answer: Option<oneshot::Receiver<Inquiry>>,
}

impl Interest {
    /// Begins to register a monitor of an unnamed actor. The receiver gets the notice.
    pub(crate) fn new(wiring: Arc<NodeWiring>, target: Arc<Target>) -> (Interest, oneshot::Receiver<Down>) {
        let (down, notice) = oneshot::channel();
        let number = wiring.monitors().add(target.node.key(), &target.key.actor, down);
        let mut interest = Interest { wiring, target, number, first_answer: None };
        interest.first_answer = Some(interest.queue_question());
        (interest, notice)
    }

    /// Registers the monitor, and so asks whether its actor runs.
    pub(crate) async fn inquire(&mut self) -> Inquiry {
        let answer = self.first_answer.take().unwrap_or_else(|| self.queue_question());
        tokio::select! {
            biased;
            answer = answer => answer.unwrap_or(Inquiry::Silent),
            () = self.wiring.stage.until(|lifecycle| lifecycle.phase() == Phase::Ended) => Inquiry::Silent,
        }
    }

    fn queue_question(&self) -> oneshot::Receiver<Inquiry> {
        let (answer, answered) = oneshot::channel();
        if self.wiring.monitors().ask(self.target.node.key(), Question { actor: self.target.key.actor.clone(), answer })
        {
            self.start_requests();
        }
        answered
    }

    fn start_requests(&self) {
        // an error means that this node has ended, and the host drops its registrations
        let _ = self.wiring.post(Box::pin(register(self.wiring.clone(), self.target.node.clone())));
    }
}

impl Drop for Interest {
    fn drop(&mut self) {
        if self.wiring.monitors().remove(&self.target.node.key(), &self.target.key.actor, self.number) {
            self.start_requests();
        }
    }
}

/// Makes the requests to a host until none is left.
async fn register(wiring: Arc<NodeWiring>, node: NodeAddr) {
    let host = node.key();
    while let Some((registration, mut questions)) = wiring.monitors().next_request(&host) {
        let sealed = envelope::seal(&Gid::all(), &wiring.me.key(), &registration);
        let reply = request(&wiring, &node, "monitor", sealed).await;
        let receipt =
            reply.and_then(|text| envelope::read_answer::<Receipt>(&text)).map_err(|why| Outcome::of_error(&why));
        if receipt == Err(Outcome::Silent) {
            // each further request would wait as long
            questions.extend(wiring.monitors().take_questions(&host));
        }
        for Question { actor, answer } in questions {
            // an error means that the monitor has been dropped
            let _ = answer.send(inquiry_of(&receipt, &actor));
        }
        let has_failed = matches!(receipt, Err(Outcome::Silent | Outcome::Busy));
        if has_failed && !registration.remove.is_empty() && wiring.has_member(&host) {
            wiring.monitors().repeat_removals(&host, registration.remove);
            wiring.time.clock.sleep(RETRY_PAUSE).await;
        }
    }
}

fn inquiry_of(receipt: &Result<Receipt, Outcome>, actor: &Text) -> Inquiry {
    match receipt {
        Ok(Receipt { absent, .. }) if absent.contains(actor) => Inquiry::Absent,
        Ok(Receipt { epoch: Some(epoch), .. }) => Inquiry::Registered(epoch.clone()),
        Ok(Receipt { epoch: None, .. }) | Err(Outcome::Busy) => Inquiry::Unregistered,
        Err(Outcome::Refused | Outcome::Ending) => Inquiry::NodeEnded,
        Err(Outcome::Silent) => Inquiry::Silent,
        Err(_) => Inquiry::Unsupported,
    }
}

/// States the epoch of the registry, and starts the task that sends the notices, unless it runs.
pub(crate) fn note_registration(wiring: &Arc<NodeWiring>) {
    state_epoch(wiring);
    if !wiring.monitors().is_notifying.swap(true, Ordering::Relaxed) {
        // an error means that this node has ended, which its monitors hear from their membership
        let _ = wiring.post(Box::pin(notify(wiring.clone())));
    }
}

/// Publishes the epoch. If it does not fit among the facts, the node states none, and monitors ask it instead.
fn state_epoch(wiring: &Arc<NodeWiring>) {
    let facts = &wiring.cluster.facts;
    let me = wiring.me.key();
    let epoch = Value::from(wiring.monitors().registry().epoch().as_str());
    if facts.set(me, EPOCH, Some(epoch)).or_else(|_| facts.set(me, EPOCH, None)).unwrap_or(false) {
        wiring.spread_facts();
    }
}

/// Sends the notices, and drops the registrations of nodes that are gone. It runs until this node ends.
async fn notify(wiring: Arc<NodeWiring>) {
    let mut groups = wiring.cluster.group_changes.subscribe();
    // without events, a restart is noticed at the next registration
    let mut events = wiring.actors.ask_membership(Subscribe(Client::NODE)).await.and_then(|events| events).ok();
    let mut under_way = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    loop {
        let registrants = wiring.monitors().registry().members();
        for member in registrants {
            let Some(node) = address_of(&wiring, &member) else {
                wiring.monitors().registry().forget(&member);
                continue;
            };
            if busy.contains(&member) {
                continue;
            }
            let notices = wiring.monitors().registry().notices(&member);
            if !notices.is_empty() {
                busy.insert(member);
                under_way.push(send_notices(&wiring, node, notices));
            }
        }
        state_epoch(&wiring);
        tokio::select! {
            biased;
            Some(member) = under_way.next() => drop(busy.remove(&member)),
            member = next_restart(&mut events) => wiring.monitors().registry().forget(&member),
            Ok(()) = groups.changed() => {}
            () = wiring.monitors().has_notices.notified() => {}
        }
    }
}

/// Waits until a member may be another process than before.
async fn next_restart(events: &mut Option<Events>) -> Nid {
    while let Some(subscription) = events {
        match subscription.next().await {
            Some(Event::Rejoined(peer)) => return peer.node.key(),
            Some(_) => {}
            None => *events = None,
        }
    }
    pending().await
}

pub(crate) fn address_of(wiring: &NodeWiring, member: &Nid) -> Option<NodeAddr> {
    let views = wiring.cluster.views.borrow();
    Some(views.entry(&Gid::all()).ok()?.members.by_nid(member)?.node.bare())
}

/// Makes one attempt, and returns the member once it may get the next.
async fn send_notices(wiring: &Arc<NodeWiring>, node: NodeAddr, notices: Vec<Notice>) -> Nid {
    let member = node.key();
    match request(wiring, &node, "down", envelope::seal(&Gid::all(), &wiring.me.key(), &notices)).await {
        Ok(_) => wiring.monitors().registry().acknowledge(&member, &notices),
        // a reference node has replaced the process that has registered
        Err(why) if why.lacks_method() => wiring.monitors().registry().forget(&member),
        Err(_) => wiring.time.clock.sleep(RETRY_PAUSE).await,
    }
    member
}

/// Calls a method of `local.comm`. A member is also reached around a cut link.
async fn request(
    wiring: &Arc<NodeWiring>,
    node: &NodeAddr,
    method: &'static str,
    sealed: Packed,
) -> Result<String, CallError> {
    let member = node.key();
    let target = Arc::new(Target::new(node.clone(), format!("comm/{method}").into()));
    let request =
        MemberRequest { member, target, method, sealed, answer_bytes: 0, time_left: DEFAULT_DEADLINE, follows: false };
    if wiring.has_member(&member) { send(wiring, request, || {}).await } else { request.send_directly(wiring).await }
}
