//! Which own rumors a node has to hand over before it ends, because no other member is known to have them.

use std::{collections::BTreeMap, time::Duration};

use super::{
    gossip::Gossip,
    message::{Content, Id, Rumor},
    push::spreading::outgoing_rumor,
    store::{Custody, HeldRumor, RumorSource},
    streams::{Head, StreamId},
};
use crate::{peer_id::PeerId, time::micros};

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Iterates over the own rumors that members are owed, and that none has confirmed.
    fn unconfirmed(&self, now: Duration) -> impl Iterator<Item = (&Id<P>, &HeldRumor<P, M>)> {
        let oldest = micros(now) - micros(self.config.retained_age);
        let is_owed = move |held: &HeldRumor<P, M>| {
            self.config.hop_limit.is_none() && !held.message.is_news() && held.started >= oldest
        };
        self.store.own(self.me).filter(move |(_, held)| held.custody != Custody::Confirmed && is_owed(held))
    }

    /// Returns the last unconfirmed rumor of each stream.
    fn last_unconfirmed(&self, now: Duration) -> BTreeMap<StreamId<P>, &HeldRumor<P, M>> {
        self.unconfirmed(now).filter_map(|(id, held)| Some((id.place()?.0, held))).collect()
    }

    /// Returns the heads of the own streams with rumors that no member has confirmed.
    pub fn unconfirmed_heads(&self, now: Duration) -> Vec<Head<P>> {
        let head = |(stream, held): (StreamId<P>, &HeldRumor<P, M>)| {
            let position = held.previous?.then(held.stamp, held.message.messages(), held.replay);
            Some(Head { stream, service: held.message.service().into(), position })
        };
        self.last_unconfirmed(now).into_iter().filter_map(head).collect()
    }

    /// Returns whether no peer has even answered a push of the last own rumor in some stream.
    pub fn has_untaken(&self, now: Duration) -> bool {
        self.last_unconfirmed(now).values().any(|held| held.custody == Custody::Alone)
    }

    /// Notes that a peer has answered a push of an own rumor.
    pub fn note_taken(&mut self, id: &Id<P>) {
        if let Some(held) = self.store.get_mut(id) {
            held.custody = held.custody.max(Custody::Taken);
        }
    }

    /// Notes that a member that stays has the own rumors up to these heads.
    pub fn confirm(&mut self, heads: &[Head<P>]) {
        for Head { stream, position, .. } in heads {
            for (_, held) in self.store.range_mut(stream.rumor(0)..=stream.rumor(position.sequence)) {
                held.custody = Custody::Confirmed;
            }
        }
    }

    /// Returns the unconfirmed rumors, each of them once, for the next process of this node.
    pub fn take_unconfirmed(&mut self, now: Duration) -> Vec<Rumor<P, M>> {
        let rumors = Vec::from_iter(self.unconfirmed(now).map(|(id, held)| outgoing_rumor(id, held, micros(now))));
        for rumor in &rumors {
            if let Some(held) = self.store.get_mut(&rumor.id) {
                held.custody = Custody::Confirmed;
            }
        }
        rumors
    }

    /// Holds a rumor again that a former process of this node has started, and that no other member may have. Comparisons spread it.
    pub fn hold_again(&mut self, now: Duration, rumor: Rumor<P, M>) {
        if rumor.age <= self.config.retained_age {
            let id = rumor.id.clone();
            let started = micros(now) - micros(rumor.age);
            self.ledger.note_stamp(rumor.stamp);
            self.hold(&id, HeldRumor::new(Rumor { hop: 0, ..rumor }, started, RumorSource::Own));
        }
    }
}
