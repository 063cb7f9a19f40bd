//! Asks all hosts of a name for their running keys, or for their busiest ones. [`chinwag_protocol::keys::listing`] has the rounds.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    keys::{
        Answer, Question, Request,
        listing::{KeyLoad, KeyRange, busiest},
    },
    lifecycle::Phase,
    value::Text,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout_at;

use super::{hosts::Hosts, locating::PAUSES};
use crate::{
    placement::asking::ask,
    wiring::{caller::Caller, node_wiring::NodeWiring},
};

/// The time over which the messages of the busiest keys are counted.
const COUNTING_TIME: Duration = Duration::from_secs(1);

/// Some of the keys that run. Returned by [`GroupAddr::running_keys`](crate::offer::GroupAddr::running_keys).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyPage {
    /// The keys, in the order of their bytes.
    pub keys: Vec<String>,
    /// The `after` of the next page, unless this is the last.
    pub next: Option<String>,
}

/// Returns a page of the keys that run.
///
/// # Errors
/// [`ErrorKind::NoOffer`] if the name has no host, and [`ErrorKind::Busy`] if a host has not answered by the caller's deadline.
pub(crate) async fn list_running(
    caller: &Caller,
    gid: &Gid,
    name: &Text,
    range: KeyRange,
) -> Result<KeyPage, CallError> {
    range.check().map_err(|why| CallError::new(ErrorKind::BadArgument, why))?;
    let wiring = caller.wiring();
    let listing = async {
        wiring.stage.until(|lifecycle| !caller.is_joining() || lifecycle.phase() != Phase::Starting).await;
        wiring.cluster.views.borrow().get(gid)?;
        let mut pauses = PAUSES;
        loop {
            let hosts = Hosts::read(&wiring.cluster, gid, name);
            if !hosts.has_holder() {
                return Err(hosts.no_host());
            }
            let keys = tokio::select! {
                biased;
                keys = list_once(wiring, &hosts, &range) => keys,
                () = until_changed(wiring, &hosts) => None,
            };
            if let Some(keys) = keys.filter(|_| has_same_hosts(wiring, &hosts)) {
                let keys = Vec::from_iter(keys.iter().map(Text::to_string));
                return Ok(KeyPage { next: keys.get(range.most - 1).cloned(), keys });
            }
            wiring.time.clock.sleep(pauses.pause()).await;
        }
    };
    let late = || CallError::new(ErrorKind::Busy, format!("not each host of {name} has listed its keys in time"));
    timeout_at(caller.time_limit().instant(), listing).await.map_err(|_| late())?
}

fn has_same_hosts(wiring: &NodeWiring, hosts: &Hosts) -> bool {
    let hostings =
        |hosts: &Hosts| Vec::from_iter(hosts.view.holders().map(|host| (*host, hosts.view.hosting_of(host))));
    hostings(hosts) == hostings(&Hosts::read(&wiring.cluster, &hosts.gid, &hosts.name))
}

async fn until_changed(wiring: &NodeWiring, hosts: &Hosts) {
    let mut facts = wiring.cluster.facts.changes();
    while has_same_hosts(wiring, hosts) && facts.changed().await.is_ok() {}
}

async fn ask_host(wiring: &Arc<NodeWiring>, hosts: &Hosts, host: &Nid, question: Question) -> Option<Answer> {
    let request = Request { name: hosts.name.clone(), hosting: None, question };
    ask(wiring, hosts.nodes.get(host)?, &hosts.gid, request).await.ok()
}

/// Makes both rounds. Returns `None` unless each host has answered both.
async fn list_once(wiring: &Arc<NodeWiring>, hosts: &Hosts, range: &KeyRange) -> Option<Vec<Text>> {
    let marks = join_all(hosts.view.holders().map(|host| ask_host(wiring, hosts, host, Question::Mark))).await;
    let list = async |(host, mark)| {
        let Some(Answer::Mark(since)) = mark else { return None };
        match ask_host(wiring, hosts, host, Question::List { range: range.clone(), since }).await? {
            Answer::Listed(keys) => Some(keys),
            _ => None,
        }
    };
    let mut lists = Vec::new();
    for asked in hosts.view.holders().zip(marks) {
        lists.push(list(asked));
    }
    let lists: Option<Vec<Vec<Text>>> = join_all(lists).await.into_iter().collect();
    Some(range.first_of(lists?.into_iter().flatten()))
}

/// The busiest keys of a name.
#[derive(Serialize)]
pub(super) struct BusiestKeys {
    keys: Vec<BusyKey>,
    /// The hosts that have not answered.
    silent: Vec<String>,
}

#[derive(Serialize)]
struct BusyKey {
    #[serde(flatten)]
    load: KeyLoad,
    sid: String,
}

/// Counts the messages of each key for a second.
pub(super) async fn find_busiest(wiring: &Arc<NodeWiring>, gid: &Gid, name: &Text) -> BusiestKeys {
    let hosts = Hosts::read(&wiring.cluster, gid, name);
    let clock = &wiring.time.clock;
    let ask_all = || {
        let ask = |host| timeout_at(clock.after(COUNTING_TIME), ask_host(wiring, &hosts, host, Question::Loads));
        join_all(hosts.view.holders().map(ask))
    };
    ask_all().await;
    clock.sleep(COUNTING_TIME).await;
    let mut keys = Vec::new();
    let mut silent = Vec::new();
    let answers = ask_all().await;
    for (host, answer) in hosts.view.holders().zip(answers) {
        let sid = host.sid().to_string();
        match answer {
            Ok(Some(Answer::Loads(loads))) => {
                keys.extend(loads.into_iter().map(|load| BusyKey { load, sid: sid.clone() }))
            }
            _ => silent.push(sid),
        }
    }
    BusiestKeys { keys: busiest(keys, |key| &key.load), silent }
}
