//! What a node with a data folder continues with after a restart, and how it saves its state from then on.

use std::{collections::BTreeMap, future::pending, rc::Rc};

use chinwag_protocol::{
    durable::{self, GossipMemory, Recorder, StoredDepartures},
    group::Groups,
    identity::{Gid, NodeAddr},
    roster::{Rosters, StoredGroups},
    value::{Object, Value},
    values::{Dot, Saved},
};
use futures_util::future::OptionFuture;
use tokio::sync::Notify;

use crate::{
    local::{gossip::GossipState, groups::arguments::usable_options, membership::PublishedMembership},
    persistence::{saving::Saving, timers::PermanentTimers},
    platform::durable::{Durable, StoredHistory},
    runtime::clock::Clock,
    wiring::{
        caller::Caller,
        state::{NodeState, Returning},
    },
};

/// What a node continues with after a restart. A node that does not remember begins with nothing.
#[derive(Default)]
pub(super) struct Restored {
    pub saving: Option<Rc<Saving>>,
    pub returning: Option<Returning>,
    pub former: GossipMemory,
    pub tags: BTreeMap<String, Value>,
    pub permanent: Vec<durable::Service>,
    pub timers: durable::Timers,
    pub values: BTreeMap<Gid, Saved>,
    pub eras: BTreeMap<Gid, BTreeMap<Dot, u64>>,
}

/// Continues with what the former process of a node has left: its groups, and the groups that it is in from the start.
pub(super) fn restore(
    me: &NodeAddr,
    clock: Clock,
    Durable { memory, values, epoch, storage }: Durable,
    known: &mut Groups,
    rosters: &mut Rosters,
) -> Restored {
    let StoredHistory { rosters: mut stored, first_life, written_at, eras, mut departures } = storage.take_history();
    let recorder = Recorder::new(&memory).with_history(&departures, stored.keys());
    if let Some((_, all)) = memory.groups.iter().find(|(config, _)| config.gid.is_all()) {
        departures.complete(all, &memory.lives, &memory.left);
    }
    let was_clock_set_back = written_at.is_some_and(|written| written.cast_signed() > epoch);
    let former_lives = first_life.unwrap_or(memory.former_life)..=memory.former_life;
    if memory.performing > 0 {
        log::warn!(
            target: "chinwag::data",
            "{me} ended while it performed {} messages of gossip, which it may not have performed to the end; it does not perform \
             them again",
            memory.performing
        );
    }
    let groups = memory.groups_of(&me.key()).cloned().collect();
    for stored in stored.values_mut().filter(|stored| stored.roster.is_restricted) {
        let takes_code = false;
        stored.roster.restrict(|config| usable_options(config, takes_code));
    }
    let stored =
        StoredGroups { views: memory.groups, rosters: stored, left: &memory.left, lives: &memory.lives, written_at };
    for (gid, why) in rosters.restore(stored, epoch.max(0).cast_unsigned(), known) {
        log::error!(target: "chinwag::data", cause:% = why; "{me} continues without the group {gid}: {why}");
    }
    rosters.restore_absences(departures.nodes(), known);
    let members = members_to_join(me, known, &departures);
    let saving = Saving::new(storage, clock, recorder, memory.performing);
    let returning = Returning {
        former_lives,
        lives: memory.lives,
        cluster: memory.cluster,
        members,
        groups,
        departures,
        is_new: memory.is_new,
        was_clock_set_back,
    };
    Restored {
        saving: Some(Rc::new(saving)),
        // a node that starts for the first time does not join members again
        returning: memory.node.is_some().then_some(returning),
        former: memory.gossip,
        tags: memory.tags,
        permanent: memory.services,
        timers: memory.timers,
        values,
        eras,
    }
}

/// Returns the members through which a node joins again. One that was alone may have been cut off, and tries the last that failed.
fn members_to_join(me: &NodeAddr, known: &Groups, departures: &StoredDepartures) -> Vec<NodeAddr> {
    let all = known.get(&Gid::all()).unwrap_or_default();
    let listed = all.iter().map(|(_, member)| &member.node).filter(|node| !node.is_same_node(me));
    let mut members = Vec::from_iter(listed.chain(departures.unjudged.values().map(|(node, _)| node)).cloned());
    if members.is_empty() {
        members.extend(departures.last_failed().cloned());
    }
    members
}

/// Ends the collection of the state when its task is dropped. The collector and the state own each other, so a node whose thread ends
/// without closing it would never be freed.
struct Saver(Rc<Saving>);

impl Saver {
    async fn run(self, noticed: impl AsyncFnMut()) {
        self.0.run(noticed).await;
    }
}

impl Drop for Saver {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Saves the node's state from now on, if it remembers it. Returns what ends that.
pub(super) fn keep_saving(
    state: &Rc<NodeState>,
    gossip: &Rc<GossipState>,
    membership: &Option<PublishedMembership>,
    caller: &Caller,
) -> Option<Box<dyn Fn()>> {
    let saving = state.saving.clone()?;
    let wiring = caller.wiring().clone();
    let gossip = gossip.clone();
    let membership = membership.clone();
    let mut facts = wiring.cluster.facts.changes();
    let mut groups = wiring.cluster.group_changes.subscribe();
    // the state owns what saves it
    let weak = Rc::downgrade(state);
    let timers = PermanentTimers::of(&wiring.extensions);
    saving.collect_with(move |recorder, is_frozen| {
        timers.record(recorder);
        for hub in wiring.hubs().values.all() {
            hub.with(|values| recorder.values(&hub.gid, &mut values.replica));
        }
        let Some(state) = weak.upgrade() else { return };
        gossip.record(recorder, &state);
        if is_frozen {
            if let Some(membership) = &membership {
                membership.borrow().record_at_stop(recorder, &state);
            }
            return;
        }
        recorder.life(state.standing.life());
        let mut offered = wiring.offers.names_of_process.lock().clone();
        // the program may have yet to offer these again
        if state.now() < state.settings.retained_age {
            offered.extend(wiring.offers.former_names.iter().cloned());
        }
        recorder.offered_names(offered);
        for gid in recorder.rosters(&state.rosters.borrow(), &state.groups.borrow()) {
            log::error!(target: "chinwag::data", "the group {gid} is too large to be saved");
        }
        if let Some(membership) = &membership {
            membership.borrow().record(recorder, &state);
        }
        if let Some(own) = wiring.cluster.facts.known().members.get(&state.nid) {
            let reloaded = wiring.cluster.facts.reloaded_tags.lock();
            recorder.tags(own, reloaded.as_ref().unwrap_or(&state.settings.membership.tags));
        }
    });
    let ending = saving.clone();
    let saver = Saver(saving);
    let wiring = caller.wiring().clone();
    let running = crate::runtime::task::spawn(async move {
        let noticed = async || {
            tokio::select! {
                biased;
                Ok(()) = facts.changed() => {}
                Ok(()) = groups.changed() => {}
                Some(()) = OptionFuture::from(wiring.hubs().unsaved.as_ref().map(Notify::notified)) => {}
                else => pending().await,
            }
        };
        saver.run(noticed).await;
    });
    Some(Box::new(move || {
        running.abort();
        ending.close();
    }))
}

/// Puts the services of groups again that were put permanently.
pub(super) async fn put_again(caller: Caller, services: Vec<durable::Service>) {
    for durable::Service { gid, name, service, rights, .. } in services {
        let place = [("service", Value::from(name.as_str())), ("gid", gid.as_str().into()), ("permanent", true.into())];
        let place: Object = place.into_iter().collect();
        if let Err(why) = caller.limited_to(rights).call_local("routes", "put", vec![service, place.into()]).await {
            log::error!(
                target: "chinwag::data", cause:% = why;
                "the permanent service {name} of {gid} cannot be put again: {why}"
            );
        }
    }
}
