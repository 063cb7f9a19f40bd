//! The calls that this node makes on the actors of other members: how many are under way, and what their times have shown.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chinwag_protocol::{
    identity::Nid,
    outliers::Outliers,
    spilling::{Silence, Spilling},
    sync::Mutex,
    value::Text,
};

use crate::runtime::work::{Work, WorkToken};

/// The most methods whose times are kept while nobody has their address. A guess: more than a program calls.
const MAX_METHODS: usize = 1_024;

/// What the calls of one method have shown.
#[derive(Default)]
pub(crate) struct MethodTimes {
    pub spilling: Spilling,
    pub outliers: Outliers,
}

/// The calls of a node on one member.
#[derive(Default)]
pub(crate) struct CallsOn {
    calls: Work,
    /// Only calls that prefer their zone note their times.
    pub silence: Mutex<Silence>,
}

impl CallsOn {
    pub(crate) fn under_way(&self) -> usize {
        self.calls.unfinished()
    }

    /// Counts a call until the result is dropped.
    pub(crate) fn count(&self) -> WorkToken {
        self.calls.begin()
    }

    /// Waits for a moment in which no call is under way.
    pub(crate) async fn until_answered(&self) {
        self.calls.until_idle().await;
    }
}

/// The calls of a node on all members.
#[derive(Default)]
pub(crate) struct Calls {
    members: Mutex<BTreeMap<(Nid, bool), Arc<CallsOn>>>,
    methods: Mutex<BTreeMap<[Text; 2], Arc<Mutex<MethodTimes>>>>,
    /// The calls that the program has sent to a node, which need not be a member.
    pub of_program: Work,
}

impl Calls {
    /// Returns the calls on a member. Those that go to it although it `drains` count apart, so that its drain does not wait for them.
    pub(crate) fn on(&self, now: Duration, member: Nid, drains: bool) -> Arc<CallsOn> {
        let mut members = self.members.lock();
        if let Some(calls) = members.get(&(member, drains)) {
            return calls.clone();
        }
        // members come and go, and their counters with them
        members.retain(|_, calls| {
            Arc::strong_count(calls) > 1 || calls.under_way() > 0 || calls.silence.lock().is_shunned(now)
        });
        members.entry((member, drains)).or_default().clone()
    }

    /// Waits until no call is under way.
    pub(crate) async fn until_answered(&self) {
        loop {
            self.of_program.until_idle().await;
            let busy = self.members.lock().values().find(|calls| calls.under_way() > 0).cloned();
            match busy {
                Some(calls) => calls.until_answered().await,
                None if self.of_program.unfinished() == 0 => return,
                None => {}
            }
        }
    }

    /// Returns the members that calls for any member pass over, by actor and method. `name` gives `None` for a member that is gone.
    pub(crate) fn ejected(
        &self,
        now: Duration,
        name: impl Fn(&Nid) -> Option<String>,
    ) -> BTreeMap<String, Vec<String>> {
        let mut ejected = BTreeMap::new();
        for ([actor, method], times) in &*self.methods.lock() {
            let members = Vec::from_iter(times.lock().outliers.ejected(now).filter_map(&name));
            if !members.is_empty() {
                ejected.insert(format!("{actor}.{method}"), members);
            }
        }
        ejected
    }

    /// Returns what is known of the times of an actor's method.
    pub(crate) fn of_method(&self, names: [Text; 2]) -> Arc<Mutex<MethodTimes>> {
        let mut methods = self.methods.lock();
        if methods.len() >= MAX_METHODS && !methods.contains_key(&names) {
            methods.retain(|_, times| Arc::strong_count(times) > 1);
        }
        methods.entry(names).or_default().clone()
    }
}
