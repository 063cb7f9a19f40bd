//! The lists of `status.get`: the topics, maps and counters of each group, by name and in pages.
//!
//! Like every read from outside, a list waits until the node has caught up. A reader gets names and sizes, and no sums. If the time
//! is over while values arrive, the list of all groups shows the progress: its entries are marked, and have no sums.

use std::{collections::BTreeMap, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply, Rights},
    identity::Gid,
    lifecycle::Phase,
    value::Value,
    values::{Listed, Saved},
};
use serde::{Deserialize, Serialize};

use super::{
    catching_up,
    hub::{ByGroup, Hub, Machine, Values},
    topics, values, view,
};
use crate::{
    limits::limiter::Permit, local::overview::written, runtime::time_limit::in_time, settings::defaults::TASK_BYTES,
    wiring::caller::Caller,
};

/// The most names in one answer. A guess.
const MAX_NAMES: usize = 1_000;

/// Which names a list has.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Page {
    gid: Option<String>,
    /// Names up to this one are left out.
    after: Option<String>,
    most: Option<usize>,
}

/// A map or a counter in a list.
#[derive(Serialize)]
struct ListedValue {
    name: String,
    kind: &'static str,
    sum: Option<i64>,
    entries: u64,
    bytes: u64,
    /// Whether the node is still catching up, so that there may be more entries and more names.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    partial: bool,
}

/// Lists the topics.
pub(super) async fn topics(caller: Caller, page: Value) -> Reply {
    let (page, _place) = Page::read(&caller, page)?;
    let wiring = caller.wiring();
    page.known(&caller).await?;
    if let Some(gid) = page.own_group(&caller).await {
        catching_up::topics(&caller, &topics::task::hub(wiring, &gid), &format!("the topics of {gid}")).await?;
    }
    page.list(&wiring.hubs().topics, |topics, first, most| topics.list(first).take(most).collect())
}

/// Lists the maps and counters.
pub(super) async fn values(caller: Caller, page: Value) -> Reply {
    let (page, _place) = Page::read(&caller, page)?;
    let wiring = caller.wiring();
    let caught_up = async {
        page.known(&caller).await?;
        let asked = page.own_group(&caller).await.map(|gid| values::task::hub(wiring, &gid, Saved::default()));
        let others = wiring.hubs().values.all().into_iter().filter(|hub| page.gid.is_none() && hub.is_member());
        for hub in asked.into_iter().chain(others) {
            catching_up::values(&caller, &hub).await?;
        }
        Ok::<(), CallError>(())
    };
    let has_some = |hub: &Arc<Hub<Values>>| hub.with(|values| values.replica.list("").next().is_some());
    let partial = match caught_up.await {
        Err(why)
            if why.kind == ErrorKind::Busy && page.gid.is_none() && wiring.hubs().values.all().iter().any(has_some) =>
        {
            true
        }
        outcome => outcome.map(|()| false)?,
    };
    let may_read = caller.rights().has(Rights::CALL);
    page.list(&wiring.hubs().values, |values, first, most| {
        let mut all: Vec<_> = values.replica.list(first).take(most + 1).collect();
        // a map and a counter with one name are on one page
        if all.len() > most && all.get(most).map(|next| &next.name) != all.get(most - 1).map(|last| &last.name) {
            all.pop();
        }
        let named = |Listed { name, sum, entries, bytes, .. }| ListedValue {
            name,
            kind: if sum.is_some() { "counter" } else { "map" },
            sum: if may_read && !partial { sum } else { None },
            entries,
            bytes,
            partial,
        };
        all.into_iter().map(named).collect()
    })
}

impl Page {
    /// Reads the argument. `status.get` bypasses admission, so the call also gets a place among those that wait.
    fn read(caller: &Caller, page: Value) -> Result<(Page, Permit), CallError> {
        let page =
            page.deserialize::<Option<Page>>().map_err(|why| CallError::argument("status.get", 2, "page", why))?;
        let page = page.unwrap_or_default();
        let wiring = caller.wiring();
        let full = |why| CallError::new(ErrorKind::Busy, format!("too many calls wait for lists: {why}"));
        Ok((page, wiring.budgets.timers.take(caller.client(), TASK_BYTES).map_err(full)?))
    }

    /// Waits until the node knows which groups it is in.
    async fn known(&self, caller: &Caller) -> Result<(), CallError> {
        let wiring = caller.wiring();
        // the list of one group need not wait for the others
        let is_early = |phase| phase == Phase::Starting || phase == Phase::CatchingUp && self.gid.is_none();
        if in_time(caller.time_limit(), wiring.stage.until(|machine| !is_early(machine.phase()))).await.is_none() {
            let awaited = wiring.stage.borrow().waits_for().next().map(|(_, what)| what.to_owned()).unwrap_or_default();
            return Err(caller.not_known(&"what its groups share", &awaited));
        }
        view::refuse_after_leaving(&wiring.me, &wiring.stage, &self.gid.as_deref().unwrap_or("its groups"))
    }

    /// Returns the group that is asked for, if this node is a member.
    async fn own_group(&self, caller: &Caller) -> Option<Gid> {
        let gid = Gid::new(self.gid.as_deref()?).ok()?;
        caller.members(&gid).await.ok()?.contains(&caller.wiring().nid).then_some(gid)
    }

    fn list<M: Machine, T: Serialize>(self, hubs: &ByGroup<M>, list: impl Fn(&M, &str, usize) -> Vec<T>) -> Reply {
        let Page { gid, after, most } = self;
        let first = after.map(|after| after + "\0").unwrap_or_default();
        let mut left = most.unwrap_or(MAX_NAMES).min(MAX_NAMES);
        let mut by_group = BTreeMap::new();
        for hub in hubs.all().iter().filter(|hub| gid.as_deref().is_none_or(|gid| gid == hub.gid.as_str())) {
            if left > 0 {
                let names = hub.with(|machine| list(machine, &first, left));
                left = left.saturating_sub(names.len());
                by_group.insert(hub.gid.to_string(), names);
            }
        }
        written(&by_group)
    }
}
