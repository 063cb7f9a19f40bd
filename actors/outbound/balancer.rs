//! [`Balancer`]: chooses the member for a message that any member may get.
//!
//! It passes over the members that [`Outliers`] has ejected, and takes one with little load. On a node with a zone, messages stay there
//! until [`Spilling`] says that another zone is quicker.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    outliers::{NumberedCall, is_fault_of_member},
    path::Outcome,
    routing::least_loaded,
    spilling::is_backed_up,
    value::Text,
    zone::Zone,
};

#[cfg(doc)]
use chinwag_protocol::{outliers::Outliers, spilling::Spilling};

use super::posting::{LOCAL_BYTES, destination};
use crate::{
    cluster::{
        calls::{CallsOn, MethodTimes, locked},
        providers::Provider,
    },
    wiring::{node_wiring::NodeWiring, outboxes::Key},
};

/// A member that can take a message.
pub(super) type Candidate<'a> = (&'a Provider, &'a Arc<CallsOn>);

/// Returns the load of a member: what it last said, and the calls that this node has under way there.
pub(super) fn load_of(wiring: &NodeWiring, (provider, calls): Candidate<'_>) -> u64 {
    u64::from(wiring.facts.load_of(&provider.key).unwrap_or_default()) + calls.under_way() as u64
}

/// Returns how many one-way messages of this node wait for its own actor, if that is the member's. They pass no queue.
fn own_backlog(wiring: &NodeWiring, member: &Provider) -> Option<u64> {
    let bytes = || wiring.budgets.posted.held_by(destination(&member.node, &member.service));
    member.node.is_same_node(&wiring.me).then(|| (bytes() / LOCAL_BYTES) as u64)
}

/// The zone of a caller, and the times of the method that it calls.
pub(super) struct Balancer {
    zone: Option<Zone>,
    times: Arc<Mutex<MethodTimes>>,
}

impl Balancer {
    pub(super) fn new(wiring: &NodeWiring, actor_and_method: [Text; 2]) -> Balancer {
        let zone = wiring.facts.zones().and_then(|zones| zones.of(&wiring.me.key()).cloned());
        Balancer { zone, times: wiring.calls.of_method(actor_and_method) }
    }

    /// Returns whether this node has a zone, and the member is in it.
    pub(super) fn is_near(&self, member: &Provider) -> bool {
        self.zone.is_some() && member.zone == self.zone
    }

    /// Returns the index of the member for a message, out of so many.
    pub(super) fn choose<'a>(
        &self,
        wiring: &NodeWiring,
        count: usize,
        is_one_way: bool,
        member: &dyn Fn(usize) -> Candidate<'a>,
    ) -> Option<usize> {
        if count < 2 {
            return count.checked_sub(1);
        }
        let times = &mut *locked(&self.times);
        if !times.outliers.has_ejected() {
            return self.choose_by_load(wiring, times, count, is_one_way, member);
        }
        let eligible = times.outliers.eligible(wiring.now(), count, |index| member(index).0.key);
        let count = eligible.members.len();
        let place = if eligible.has_failing {
            (wiring.random.draw() % count as u64) as usize
        } else {
            self.choose_by_load(wiring, times, count, is_one_way, &|place| member(eligible.members[place]))?
        };
        eligible.members.get(place).copied()
    }

    fn choose_by_load<'a>(
        &self,
        wiring: &NodeWiring,
        MethodTimes { spilling, outliers }: &mut MethodTimes,
        count: usize,
        is_one_way: bool,
        member: &dyn Fn(usize) -> Candidate<'a>,
    ) -> Option<usize> {
        if self.zone.is_none() {
            return least_loaded(count, |index| load_of(wiring, member(index)), wiring.random.draw());
        }
        let now = wiring.now();
        let key = |index: usize| &member(index).0.key;
        let is_shunned = |index: usize| locked(&member(index).1.silence).is_shunned(now);
        let best = |is_near: bool| {
            let fits = |index: &usize| self.is_near(member(*index).0) == is_near;
            let among = Vec::from_iter((0..count).filter(fits));
            let load = |place: usize| match member(among[place]) {
                _ if is_shunned(among[place]) => u64::MAX,
                member => load_of(wiring, member) + own_backlog(wiring, member.0).unwrap_or_default(),
            };
            Some(among[least_loaded(among.len(), load, wiring.random.draw())?])
        };
        let Some(near) = best(true) else { return best(false) };
        let distance = |index: usize| wiring.paths.patience(Some(*key(index))).distance;
        let any_far = || (0..count).find(|index| !self.is_near(member(*index).0)).map(distance);
        if !is_one_way && outliers.explores(key(near), any_far) {
            return best(false).filter(|far| !is_shunned(*far)).or(Some(near));
        }
        let (provider, calls) = member(near);
        let near_load = load_of(wiring, member(near));
        let silence = locked(&calls.silence).length(now);
        let lag = |member: &Provider| wiring.outboxes.lag(&Key::of_node(&member.node, member.service.clone()), now);
        let posted =
            own_backlog(wiring, provider).map_or_else(|| lag(provider), |backlog| spilling.own_lag(now, backlog));
        let spills = |there: (u64, Duration)| {
            is_shunned(near)
                || spilling.spills((near_load, silence.max(posted)), there)
                || is_one_way && is_backed_up(near_load, there.0)
        };
        // most messages would not even go to an idle member next door
        if !spills((0, Duration::ZERO)) {
            return Some(near);
        }
        let is_quicker = |far: &usize| spills((load_of(wiring, member(*far)), distance(*far).max(lag(member(*far).0))));
        best(false).filter(|far| !is_shunned(*far)).filter(is_quicker).or(Some(near))
    }

    /// Notes that a one-way message goes to one of so many members.
    pub(super) fn count(&self, member: &Provider, members: usize) -> NumberedCall {
        locked(&self.times).outliers.begin(member.key, members)
    }

    /// Begins to time a call on one of so many members. It is not yet counted among those under way.
    pub(super) fn time<'a>(&'a self, wiring: &'a NodeWiring, member: Candidate<'a>, members: usize) -> Timing<'a> {
        let began = self.zone.as_ref().map(|_| wiring.now());
        let ahead = began.map_or(0, |_| load_of(wiring, member));
        if let Some(began) = began {
            locked(&member.1.silence).begin(began);
        }
        Timing { wiring, balancer: self, member, call: self.count(member.0, members), ahead, began, is_answered: false }
    }
}

/// A call whose time counts when this is dropped.
pub(super) struct Timing<'a> {
    wiring: &'a NodeWiring,
    balancer: &'a Balancer,
    member: Candidate<'a>,
    call: NumberedCall,
    /// The calls that it had ahead.
    ahead: u64,
    /// `None` on a node without a zone, which compares no times.
    began: Option<Duration>,
    is_answered: bool,
}

impl Timing<'_> {
    pub(super) fn end(mut self, error: Option<&CallError>) {
        self.is_answered = error.is_none_or(|why| why.is_answer() && why.kind != ErrorKind::DeadlineExceeded);
        let provider = self.member.0;
        let MethodTimes { spilling, outliers } = &mut *locked(&self.balancer.times);
        if let Some(why) = error {
            if is_fault_of_member(why, provider.is_program) {
                return outliers.note_failure(self.wiring.now(), self.call);
            }
            if Outcome::of_error(why) != Outcome::Answered {
                return;
            }
        }
        let Some(began) = self.began else { return outliers.note_answer(self.call) };
        let now = self.wiring.now();
        let took = now.saturating_sub(began);
        if self.balancer.is_near(provider) {
            spilling.note(self.ahead, took);
            outliers.note_near_answer(now, self.call, spilling.without_wait(self.ahead, took));
        } else {
            outliers.note_far_answer(self.call, took);
        }
    }
}

impl Drop for Timing<'_> {
    fn drop(&mut self) {
        let Some(began) = self.began else { return };
        let now = self.wiring.now();
        locked(&self.member.1.silence).end(now, now.saturating_sub(began), self.is_answered);
    }
}
