//! Finds the instance of a key, and makes the routes of keys follow the hosts.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    identity::{Gid, Nid},
    keys::{Answer, KeyName, Question, Request, Term, fact_key, hash_of},
    lifecycle::Phase,
    value::Text,
};

use tokio::time::timeout_at;

use super::hosts::Hosts;
use crate::{
    cluster::providers::is_unnamed,
    placement::asking::ask,
    runtime::backoff::Backoff,
    wiring::{caller::Caller, node_wiring::NodeWiring, outboxes::Instance},
};

/// The pauses between questions that bring no progress. A guess.
pub(super) const PAUSES: Backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(200));

/// How many hints are followed without a pause: to the owner, to the holder, and back after a move.
const QUICK_HOPS: usize = 3;

/// Returns the hosts of a name, as the routes follow them.
pub(super) fn hosts_of(wiring: &NodeWiring, gid: &Gid, name: &Text) -> Arc<Hosts> {
    let fact = fact_key(gid, name);
    if let Some(known) = wiring.placement().views.borrow().get(&fact) {
        return known.clone();
    }
    // A change of the facts is followed under the same lock, so none is missed.
    let mut read = None;
    wiring.placement().views.send_if_modified(|views| {
        let hosts = read.insert(Arc::new(Hosts::read(&wiring.cluster, gid, name)));
        if hosts.has_holder() {
            views.entry(fact).or_insert_with(|| hosts.clone());
        }
        false
    });
    read.unwrap_or_else(|| Arc::new(Hosts::read(&wiring.cluster, gid, name)))
}

/// Reads the hosts again, and makes the routes leave those that drain or are gone. Only the node's thread may call this.
pub(crate) fn follow_hosts(wiring: &Arc<NodeWiring>) {
    let mut changed = Vec::new();
    wiring.placement().views.send_if_modified(|views| {
        views.retain(|_, known| {
            let hosts = Hosts::read(&wiring.cluster, &known.gid, &known.name);
            if hosts.view != known.view {
                *known = Arc::new(hosts);
                changed.push(known.clone());
            }
            known.has_holder()
        });
        !changed.is_empty()
    });
    for hosts in changed {
        let all_keys = KeyName { gid: hosts.gid.clone(), name: hosts.name.clone(), key: Text::default() }.address();
        let is_stale = |instance: &Instance| !hosts.view.takes_messages(&instance.host);
        for outbox in wiring
            .traffic
            .outboxes
            .routed_with(&all_keys, |outbox| outbox.instance().is_some_and(|instance| is_stale(&instance)))
        {
            wiring.leave_if(&outbox, is_stale);
        }
    }
}

/// The instance of a key.
pub(crate) struct Located {
    pub instance: Instance,
    /// The term in which its state began.
    pub birth: Term,
}

/// Waits until a node no longer holds keys of a name.
async fn until_gone(wiring: &NodeWiring, name: &KeyName, host: Nid) {
    let mut views = wiring.placement().views.subscribe();
    while hosts_of(wiring, &name.gid, &name.name).view.hosting_of(&host).is_some() && views.changed().await.is_ok() {}
}

/// Asks the hosts until one has the key. Returns `None` if it runs nowhere, and may not be started. The caller bounds the wait.
///
/// # Errors
/// [`ErrorKind::NoOffer`] if the name has no host or the constructor fails, [`ErrorKind::Busy`] if the host is full,
/// [`ErrorKind::UnknownGroup`], and [`ErrorKind::BadArgument`] if the key is too long.
pub(crate) async fn locate(
    wiring: &Arc<NodeWiring>,
    name: &KeyName,
    may_start: bool,
) -> Result<Option<Located>, CallError> {
    ask_hosts(wiring, name, |waited| Question::Locate { key: name.key.clone(), may_start, waited }).await
}

/// Drops the state of a key if no host can read it.
///
/// # Errors
/// As [`locate`], and [`ErrorKind::Busy`] if the hosts have not answered by the caller's deadline.
pub(crate) async fn drop_unreadable_state(caller: &Caller, name: &KeyName) -> Result<(), CallError> {
    tell_holder(caller, name, Question::Discard { key: name.key.clone() }).await
}

/// Stops the instance of a key whose stored state has been deleted.
///
/// # Errors
/// As [`drop_unreadable_state`].
pub(crate) async fn stop_deleted(caller: &Caller, name: &KeyName) -> Result<(), CallError> {
    tell_holder(caller, name, Question::Delete { key: name.key.clone() }).await
}

async fn tell_holder(caller: &Caller, name: &KeyName, question: Question) -> Result<(), CallError> {
    let telling = ask_hosts(caller.wiring(), name, |_| question.clone());
    let late = || CallError::new(ErrorKind::Busy, format!("the hosts have not said in time who has {name}"));
    timeout_at(caller.time_limit().instant(), telling).await.map_err(|_| late())?.map(drop)
}

/// Follows the answers to a question that is made from the time since the first one, until a host has the key or none does.
async fn ask_hosts(
    wiring: &Arc<NodeWiring>,
    name: &KeyName,
    question: impl Fn(Duration) -> Question,
) -> Result<Option<Located>, CallError> {
    KeyName::check_key(&name.key)?;
    if Caller::new(wiring.clone()).is_joining() {
        Box::pin(wiring.stage.until(|lifecycle| lifecycle.phase() != Phase::Starting)).await;
    }
    wiring.cluster.views.borrow().get(&name.gid)?;
    let began = wiring.time.now();
    let mut pauses = PAUSES;
    let mut hops = 0;
    let mut hint = None;
    let mut without_key = BTreeSet::new();
    loop {
        let hosts = hosts_of(wiring, &name.gid, &name.name);
        let known_hint = hint.take().filter(|hint| hosts.view.hosting_of(hint).is_some());
        // if all hosts drain, any of them may have the key
        let draining = || hosts.view.holders().find(|holder| !without_key.contains(*holder)).copied();
        let asked = known_hint.or_else(|| hosts.view.owner(hash_of(&name.key))).or_else(draining);
        let Some((asked, node)) = asked.and_then(|asked| Some((asked, hosts.nodes.get(&asked)?))) else {
            return Err(hosts.no_host());
        };
        let question = question(wiring.time.now().saturating_sub(began));
        let answer = tokio::select! {
            biased;
            answer = ask(wiring, node, &name.gid, Request { name: name.name.clone(), hosting: None, question }) => answer,
            () = until_gone(wiring, name, asked) => continue,
        };
        match answer {
            Ok(Answer::Here { address, birth }) => {
                let view = &hosts_of(wiring, &name.gid, &name.name).view;
                if is_unnamed(&address) && view.takes_messages(&asked) {
                    let drains = view.hosts().next().is_none();
                    let calls_on_host = wiring.traffic.calls.on(wiring.time.now(), asked, drains);
                    return Ok(Some(Located { instance: Instance::new(node.clone(), address, calls_on_host), birth }));
                }
            }
            Ok(Answer::Absent) => return Ok(None),
            Ok(Answer::Failed(why)) => {
                let why = CallError::new(ErrorKind::NoOffer, format!("{node} has not started {name}: {why}"));
                return Err(why.with_code(ErrorCode::KeyNotStarted));
            }
            Ok(Answer::Full(most)) => {
                let why =
                    format!("{node} does not start {name}, because it has its {most} instances (`max_instances`)");
                return Err(CallError::new(ErrorKind::Busy, why));
            }
            Ok(Answer::Ask(next)) => {
                hint = Some(next);
                hops += 1;
                if hops <= QUICK_HOPS {
                    continue;
                }
            }
            Ok(Answer::Later) => hint = Some(asked),
            Ok(_) => drop(without_key.insert(asked)),
            Err(why) if matches!(why.kind, ErrorKind::Forbidden | ErrorKind::Unauthorized) => return Err(why),
            Err(_) => {}
        }
        wiring.time.clock.sleep(pauses.pause()).await;
    }
}
