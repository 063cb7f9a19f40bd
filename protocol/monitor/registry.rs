//! [`Registry`]: which nodes monitor the unnamed actors of this node, and the notices that they have yet to acknowledge.
//!
//! ```text
//! the monitors' node                               the actors' node
//! comm.monitor { add: [a, b, c], remove: [] }  ->
//!                                              <-  { absent: [c], epoch }     and states the epoch as the fact `monitors`
//!                                                  a stops
//!                                              <-  comm.down [(a, Stopped)]   until it is acknowledged
//! comm.monitor { add: [], remove: [b] }        ->  the last monitor of b was dropped
//! ```
//!
//! A node drops the registrations of a member that has failed or restarted. That member may run on and never hear of the verdict, so the
//! node also changes its *epoch*. A monitor relies on its registration only while the fact has the epoch of its receipt, and otherwise
//! registers again. The same covers a restart of the actors' node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::Down;
use crate::{identity::Nid, value::Text};

/// The key of the fact that has the epoch.
pub const EPOCH: &str = "monitors";

/// The most registrations and notices of a node. A guess: four for each actor that can have an address.
pub const MAX_REGISTRATIONS: usize = 1 << 19;

/// The most names that a request adds, removes or reports. A guess: about 50 kB, or 600 kB for the barriers of the longest keys.
pub const MAX_NAMES: usize = 1_024;

/// A request of `comm.monitor`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Registration {
    /// Differs after a restart of the sender.
    pub process: u64,
    /// Rises with each request of that process, so that a late one undoes nothing.
    pub number: u64,
    /// The actors whose ends the sender wants to hear of.
    pub add: Vec<Text>,
    /// The actors that it no longer monitors.
    pub remove: Vec<Text>,
}

/// The answer to a [`Registration`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The actors that were to be added, and that the node does not have.
    pub absent: BTreeSet<Text>,
    /// The epoch in which the others are registered. If they are not, their monitors have to ask again.
    pub epoch: Option<Text>,
}

/// Says that an actor is gone for good. A request of `comm.down` has several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The name of the actor's service.
    pub actor: Text,
    /// Why it is gone.
    pub why: Down,
}

/// A node that has registered.
#[derive(Debug, Default)]
struct Registrant {
    process: u64,
    number: u64,
    actors: BTreeSet<Text>,
    notices: VecDeque<Notice>,
}

/// The registrations of the members.
#[derive(Debug)]
pub struct Registry {
    process: u64,
    /// How often registrations were dropped without a word to their node.
    drops: u64,
    registrants: BTreeMap<Nid, Registrant>,
    /// The number of all actors and notices of the registrants.
    held: usize,
    most: usize,
}

impl Registry {
    /// Creates the registry of a process, for at most `most` registrations and notices.
    pub fn new(process: u64, most: usize) -> Registry {
        Registry { process, drops: 0, registrants: BTreeMap::new(), held: 0, most }
    }

    /// Returns the value of the fact [`EPOCH`].
    pub fn epoch(&self) -> Text {
        format!("{:x}.{}", self.process, self.drops).into()
    }

    /// Returns the number of registrations and notices.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Answers a request. `member` is its sender, if that is a member: nothing would end the registrations of another node.
    pub fn register(&mut self, member: Option<Nid>, request: Registration, runs: impl Fn(&str) -> bool) -> Receipt {
        let (running, absent): (BTreeSet<Text>, _) = request.add.into_iter().partition(|actor| runs(actor));
        let Some(member) = member else { return Receipt { absent, epoch: None } };
        if self.registrants.get(&member).is_some_and(|known| known.process != request.process) {
            self.forget(&member);
        }
        let registrant = self.registrants.entry(member).or_default();
        if request.number < registrant.number {
            return Receipt { absent, epoch: None };
        }
        registrant.process = request.process;
        registrant.number = request.number;
        for actor in &request.remove {
            self.held -= usize::from(registrant.actors.remove(actor));
        }
        let new = running.difference(&registrant.actors).count();
        if self.held + new > self.most {
            return Receipt { absent, epoch: None };
        }
        self.held += new;
        registrant.actors.extend(running);
        Receipt { absent, epoch: Some(self.epoch()) }
    }

    /// Turns the registrations for an actor into notices. Returns whether there were any.
    pub fn note_end(&mut self, actor: &str, why: Down) -> bool {
        let mut is_monitored = false;
        for registrant in self.registrants.values_mut() {
            if let Some(actor) = registrant.actors.take(actor) {
                registrant.notices.push_back(Notice { actor, why });
                is_monitored = true;
            }
        }
        is_monitored
    }

    /// Returns the members that have registered.
    pub fn members(&self) -> Vec<Nid> {
        self.registrants.keys().copied().collect()
    }

    /// Returns the next notices for a member.
    pub fn notices(&self, member: &Nid) -> Vec<Notice> {
        let waiting = self.registrants.get(member).into_iter().flat_map(|registrant| &registrant.notices);
        waiting.take(MAX_NAMES).cloned().collect()
    }

    /// Drops the notices that a member has acknowledged.
    pub fn acknowledge(&mut self, member: &Nid, notices: &[Notice]) {
        let Some(registrant) = self.registrants.get_mut(member) else { return };
        // the member may have been forgotten since, and have other notices now
        let count = registrant.notices.iter().zip(notices).take_while(|(waiting, sent)| waiting == sent).count();
        registrant.notices.drain(..count);
        registrant.notices.shrink_to(2 * registrant.notices.len());
        self.held -= count;
    }

    /// Drops the registrations and notices of a node. If it had any, the epoch changes.
    pub fn forget(&mut self, node: &Nid) {
        let Some(registrant) = self.registrants.remove(node) else { return };
        let count = registrant.actors.len() + registrant.notices.len();
        self.held -= count;
        self.drops += u64::from(count > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HUB: Nid = Nid::from_bytes([1; 32]);
    const OTHER: Nid = Nid::from_bytes([2; 32]);

    fn request(number: u64, add: &[&str], remove: &[&str]) -> Registration {
        let names = |names: &[&str]| names.iter().copied().map(Text::from).collect();
        Registration { process: 1, number, add: names(add), remove: names(remove) }
    }

    #[test]
    fn a_notice_goes_only_to_those_that_have_registered_and_stays_until_it_is_acknowledged() {
        let mut registry = Registry::new(7, 10);
        let receipt = registry.register(Some(HUB), request(1, &["a", "b", "gone"], &[]), |actor| actor != "gone");
        assert_eq!(receipt, Receipt { absent: ["gone".into()].into(), epoch: Some(registry.epoch()) });
        registry.register(Some(OTHER), request(1, &["b"], &[]), |_| true);
        assert!(registry.note_end("a", Down::Stopped) && !registry.note_end("c", Down::Stopped));
        assert_eq!(registry.notices(&OTHER), []);

        let sent = registry.notices(&HUB);
        assert_eq!(sent, [Notice { actor: "a".into(), why: Down::Stopped }]);
        registry.note_end("b", Down::Withdrawn);
        registry.acknowledge(&HUB, &sent);
        registry.acknowledge(&HUB, &sent);
        assert_eq!(registry.notices(&HUB), [Notice { actor: "b".into(), why: Down::Withdrawn }]);
        assert_eq!(registry.held(), 2);
    }

    #[test]
    fn a_late_removal_undoes_no_later_registration() {
        let mut registry = Registry::new(7, 10);
        registry.register(Some(HUB), request(3, &["a"], &[]), |_| true);
        assert_eq!(registry.register(Some(HUB), request(2, &[], &["a"]), |_| true).epoch, None);
        assert!(registry.note_end("a", Down::Stopped));
    }

    #[test]
    fn the_epoch_changes_whenever_registrations_are_dropped_unasked() {
        let mut registry = Registry::new(7, 10);
        let first = registry.register(Some(HUB), request(1, &["a"], &[]), |_| true).epoch;
        let of_next_process = Registration { process: 2, ..request(1, &["b"], &[]) };
        let second = registry.register(Some(HUB), of_next_process, |_| true).epoch;
        registry.forget(&HUB);
        let epochs = BTreeSet::from([first.unwrap(), second.unwrap(), registry.epoch(), Registry::new(8, 10).epoch()]);
        assert_eq!((epochs.len(), registry.held()), (4, 0));
    }

    #[test]
    fn an_outsider_and_a_member_past_the_bound_learn_only_which_actors_run() {
        let mut registry = Registry::new(7, 1);
        let unregistered = Receipt { absent: ["gone".into()].into(), epoch: None };
        assert_eq!(registry.register(None, request(1, &["a", "gone"], &[]), |actor| actor != "gone"), unregistered);
        assert!(registry.register(Some(HUB), request(1, &["a"], &[]), |_| true).epoch.is_some());
        assert!(registry.register(Some(HUB), request(2, &["a"], &[]), |_| true).epoch.is_some());
        assert_eq!(
            registry.register(Some(HUB), request(3, &["b", "gone"], &[]), |actor| actor != "gone"),
            unregistered
        );
        assert!(registry.register(Some(HUB), request(4, &["b"], &["a"]), |_| true).epoch.is_some());
    }
}
