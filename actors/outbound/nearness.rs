//! Keeps messages for any member in their caller's zone, until [`Spilling`] says that another zone is quicker.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    routing::least_loaded,
    spilling::{Spilling, is_backed_up},
    value::Text,
    zone::Zone,
};

use super::posting::destination;
use crate::{
    cluster::{
        calls::{CallsOn, locked},
        providers::Provider,
    },
    settings::defaults::TASK_BYTES,
    wiring::{doors::Doors, outboxes::Key},
};

/// A member that can take a message.
pub(super) type Candidate<'a> = (&'a Provider, &'a Arc<CallsOn>);

/// Returns the load of a member: what it last said, and the calls that this node has under way there.
pub(super) fn load_of(doors: &Doors, (provider, calls): Candidate<'_>) -> u64 {
    u64::from(doors.facts.load_of(&provider.key).unwrap_or_default()) + calls.under_way() as u64
}

/// Returns how many one-way messages of this node wait for its own actor, if that is the member's. They pass no queue.
fn own_backlog(doors: &Doors, member: &Provider) -> Option<u64> {
    let bytes = || doors.budgets.posted.held_by(destination(&member.node, &member.service));
    member.node.is_same_node(&doors.me).then(|| (bytes() / TASK_BYTES) as u64)
}

/// The zone of a caller, and the times of the method that it calls.
pub(super) struct Nearness {
    zone: Zone,
    spilling: Arc<Mutex<Spilling>>,
}

impl Nearness {
    /// Returns `None` on a node without a zone.
    pub(super) fn new(doors: &Doors, actor_and_method: impl FnOnce() -> [Text; 2]) -> Option<Nearness> {
        let zone = doors.facts.zones()?.of(&doors.me.key())?.clone();
        Some(Nearness { zone, spilling: doors.calls.of_method(actor_and_method()) })
    }

    pub(super) fn is_near(&self, member: &Provider) -> bool {
        member.zone.as_ref() == Some(&self.zone)
    }

    /// Returns the index of the member for a message, out of so many.
    pub(super) fn choose<'a>(
        &self,
        doors: &Doors,
        (count, is_one_way): (usize, bool),
        member: impl Fn(usize) -> Candidate<'a>,
    ) -> Option<usize> {
        let now = doors.now();
        let is_shunned = |index: usize| locked(&member(index).1.silence).is_shunned(now);
        let best = |is_near: bool| {
            let among = Vec::from_iter((0..count).filter(|index| self.is_near(member(*index).0) == is_near));
            let load = |place: usize| match member(among[place]) {
                _ if is_shunned(among[place]) => u64::MAX,
                member => load_of(doors, member) + own_backlog(doors, member.0).unwrap_or_default(),
            };
            Some(among[least_loaded(among.len(), load, doors.random.draw())?])
        };
        let Some(near) = best(true) else { return best(false) };
        let lag = |(provider, calls): Candidate<'_>| {
            let posted = match own_backlog(doors, provider) {
                Some(backlog) => locked(&self.spilling).own_lag(now, backlog),
                None => doors.outboxes.lag(&Key::of_node(&provider.node, provider.service.clone()), now),
            };
            (locked(&calls.silence).length(now), posted)
        };
        let (near_load, (silence, posted)) = (load_of(doors, member(near)), lag(member(near)));
        let (here, spilling) = ((near_load, silence.max(posted)), *locked(&self.spilling));
        let spills = |there: (u64, Duration)| {
            is_shunned(near) || spilling.spills(here, there) || is_one_way && is_backed_up(near_load, there.0)
        };
        // most messages would not even go to an idle member next door
        if !spills((0, Duration::ZERO)) {
            return Some(near);
        }
        let is_quicker = |far: &usize| {
            let way = doors.facts.distance_to(Some(&member(*far).0.key)).max(lag(member(*far)).1);
            spills((load_of(doors, member(*far)), way))
        };
        best(false).filter(|far| !is_shunned(*far)).filter(is_quicker).or(Some(near))
    }

    /// Begins to time a call that is not yet counted among those under way.
    pub(super) fn time<'a>(&'a self, doors: &'a Doors, member: Candidate<'a>) -> Timing<'a> {
        let (began, ahead) = (doors.now(), load_of(doors, member));
        locked(&member.1.silence).begin(began);
        Timing {
            doors,
            calls: member.1,
            sample: self.is_near(member.0).then_some((&*self.spilling, ahead)),
            began,
            is_answered: false,
        }
    }
}

/// A call whose time counts when this is dropped.
pub(super) struct Timing<'a> {
    doors: &'a Doors,
    calls: &'a CallsOn,
    /// Where the time of a near call goes, and the calls that it had ahead.
    sample: Option<(&'a Mutex<Spilling>, u64)>,
    began: Duration,
    is_answered: bool,
}

impl Timing<'_> {
    pub(super) fn end(mut self, error: Option<&CallError>) {
        self.is_answered = error.is_none_or(|why| why.is_answer() && why.kind != ErrorKind::DeadlineExceeded);
        if let Some((spilling, ahead)) = self.sample.filter(|_| error.is_none()) {
            locked(spilling).note(ahead, self.doors.now().saturating_sub(self.began));
        }
    }
}

impl Drop for Timing<'_> {
    fn drop(&mut self) {
        let now = self.doors.now();
        locked(&self.calls.silence).end(now, now.saturating_sub(self.began), self.is_answered);
    }
}
