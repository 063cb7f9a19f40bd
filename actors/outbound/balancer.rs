//! [`Balancer`]: chooses the member for a message that any member may get.
//!
//! It passes over the members that [`Outliers`] has ejected, and takes one with little load. On a node with a zone, messages stay there
//! until [`Spilling`] says that another zone is quicker.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    outliers::{NumberedCall, is_fault_of_member},
    path::Outcome,
    routing::least_loaded,
    spilling::is_backed_up,
    sync::Mutex,
    value::Text,
    zone::Zone,
};

#[cfg(doc)]
use chinwag_protocol::{outliers::Outliers, spilling::Spilling};

use super::gauges::{EligibleMember, Gauges};
use crate::{
    cluster::{calls::MethodTimes, providers::Provider},
    wiring::{node_time::NodeTime, outboxes::Key},
};

/// Whether the sender of a message waits for a reply.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum SendMode {
    Call,
    OneWay,
}

/// The zone of a caller, and the times of the method that it calls.
pub(super) struct Balancer {
    zone: Option<Zone>,
    times: Arc<Mutex<MethodTimes>>,
}

impl Balancer {
    pub(super) fn new(gauges: Gauges<'_>, actor_and_method: [Text; 2]) -> Balancer {
        let zone = gauges.facts.zones().and_then(|zones| zones.of(&gauges.me.key()).cloned());
        Balancer { zone, times: gauges.traffic.calls.of_method(actor_and_method) }
    }

    /// Returns whether this node has a zone, and the member is in it.
    pub(super) fn is_near(&self, member: &Provider) -> bool {
        self.zone.is_some() && member.zone == self.zone
    }

    /// Returns the index of the member for a message, out of `count` members.
    pub(super) fn choose<'a>(
        &self,
        gauges: Gauges<'_>,
        count: usize,
        mode: SendMode,
        member: &dyn Fn(usize) -> EligibleMember<'a>,
    ) -> Option<usize> {
        if count < 2 {
            return count.checked_sub(1);
        }
        let times = &mut *self.times.lock();
        if !times.outliers.has_ejected() {
            return self.choose_by_load(gauges, times, count, mode, member);
        }
        let eligible = times.outliers.eligible(gauges.time.now(), count, |index| member(index).provider.key);
        let count = eligible.members.len();
        let place = if eligible.has_failing {
            (gauges.random.draw() % count as u64) as usize
        } else {
            self.choose_by_load(gauges, times, count, mode, &|place| member(eligible.members[place]))?
        };
        eligible.members.get(place).copied()
    }

    fn choose_by_load<'a>(
        &self,
        gauges: Gauges<'_>,
        MethodTimes { spilling, outliers }: &mut MethodTimes,
        count: usize,
        mode: SendMode,
        member: &dyn Fn(usize) -> EligibleMember<'a>,
    ) -> Option<usize> {
        if self.zone.is_none() {
            return least_loaded(count, |index| gauges.load_of(member(index)), gauges.random.draw());
        }
        let now = gauges.time.now();
        let key = |index: usize| &member(index).provider.key;
        let is_shunned = |index: usize| member(index).calls.silence.lock().is_shunned(now);
        let best = |is_near: bool| {
            let fits = |index: &usize| self.is_near(member(*index).provider) == is_near;
            let among = Vec::from_iter((0..count).filter(fits));
            let load = |place: usize| match member(among[place]) {
                _ if is_shunned(among[place]) => u64::MAX,
                member => gauges.load_of(member) + gauges.own_backlog(member.provider).unwrap_or_default(),
            };
            Some(among[least_loaded(among.len(), load, gauges.random.draw())?])
        };
        let best_near = || best(true);
        let best_far = || best(false);
        let Some(near) = best_near() else { return best_far() };
        let distance = |index: usize| gauges.traffic.paths.patience(Some(*key(index))).distance;
        let any_far = || (0..count).find(|index| !self.is_near(member(*index).provider)).map(distance);
        if mode == SendMode::Call && outliers.explores(key(near), any_far) {
            return best_far().filter(|far| !is_shunned(*far)).or(Some(near));
        }
        let EligibleMember { provider, calls } = member(near);
        let near_load = gauges.load_of(member(near));
        let silence = calls.silence.lock().length(now);
        let lag =
            |member: &Provider| gauges.traffic.outboxes.lag(&Key::of_node(&member.node, member.service.clone()), now);
        let posted =
            gauges.own_backlog(provider).map_or_else(|| lag(provider), |backlog| spilling.own_lag(now, backlog));
        let spills = |there: (u64, Duration)| {
            is_shunned(near)
                || spilling.spills((near_load, silence.max(posted)), there)
                || mode == SendMode::OneWay && is_backed_up(near_load, there.0)
        };
        // most messages would not even go to an idle member next door
        if !spills((0, Duration::ZERO)) {
            return Some(near);
        }
        let is_quicker =
            |far: &usize| spills((gauges.load_of(member(*far)), distance(*far).max(lag(member(*far).provider))));
        best_far().filter(|far| !is_shunned(*far)).filter(is_quicker).or(Some(near))
    }

    /// Notes that a one-way message goes to `member`, one of `members` candidates.
    pub(super) fn count(&self, member: &Provider, members: usize) -> NumberedCall {
        self.times.lock().outliers.begin(member.key, members)
    }

    /// Begins to time a call on `member`, one of `members` candidates. It is not yet counted among those under way.
    pub(super) fn time<'a>(&'a self, gauges: Gauges<'a>, member: EligibleMember<'a>, members: usize) -> Timing<'a> {
        let began = self.zone.as_ref().map(|_| gauges.time.now());
        let ahead = began.map_or(0, |_| gauges.load_of(member));
        if let Some(began) = began {
            member.calls.silence.lock().begin(began);
        }
        Timing {
            time: gauges.time,
            balancer: self,
            member,
            call: self.count(member.provider, members),
            ahead,
            began,
            is_answered: false,
        }
    }
}

/// A call whose time counts when this is dropped.
pub(super) struct Timing<'a> {
    time: &'a NodeTime,
    balancer: &'a Balancer,
    member: EligibleMember<'a>,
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
        let provider = self.member.provider;
        let MethodTimes { spilling, outliers } = &mut *self.balancer.times.lock();
        if let Some(why) = error {
            if is_fault_of_member(why, provider.is_program) {
                return outliers.note_failure(self.time.now(), self.call);
            }
            if Outcome::of_error(why) != Outcome::Answered {
                return;
            }
        }
        let Some(began) = self.began else { return outliers.note_answer(self.call) };
        let now = self.time.now();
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
        let now = self.time.now();
        self.member.calls.silence.lock().end(now, now.saturating_sub(began), self.is_answered);
    }
}
