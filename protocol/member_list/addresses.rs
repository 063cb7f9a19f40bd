//! [`AddressBook`]: where the peers are that the membership knows.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    group::{Group, Groups},
    identity::{Gid, Nid, NodeAddr},
    peer::known::Known,
    swim::{Input, Swim},
};

/// How many addresses of peers that the machine has forgotten are kept before the book looks for them. A guess.
const MAX_STALE_ADDRESSES: usize = 64;

/// The addresses of exactly the peers that [`Swim`] knows: one without an address could not be asked.
#[derive(Debug, Default)]
pub struct AddressBook {
    /// The view of `all`, as the machine knows it.
    all: Option<Arc<Group>>,
    /// The addresses that are not in `all`.
    others: BTreeMap<Nid, NodeAddr>,
    /// What the message in hand says of peers, which the machine may not believe.
    noted: BTreeMap<Nid, Known>,
}

impl AddressBook {
    /// Returns where a peer is.
    pub fn address(&self, nid: &Nid) -> Option<&NodeAddr> {
        let member = self.all.as_ref().and_then(|all| all.by_nid(nid)).map(|member| &member.node);
        member.or_else(|| self.others.get(nid)).or_else(|| Some(&self.noted.get(nid)?.node))
    }

    /// Returns what the message in hand declares for a peer.
    pub fn noted(&self, nid: &Nid) -> Option<&Known> {
        self.noted.get(nid).filter(|known| known.declared.is_some())
    }

    /// Notes what a message says of a peer. The machine is then given the peer's status, and after that
    /// [`settle`](Self::settle) is called.
    pub fn note(&mut self, peer: Known) {
        let rank = |known: &Known| known.declared.as_ref().map(|declared| (known.life, declared.groups.len()));
        if self.noted.get(&peer.nid).is_none_or(|held| rank(held) < rank(&peer)) {
            self.noted.insert(peer.nid, peer);
        }
    }

    /// Keeps the address of a peer that leaves `all`.
    pub fn keep(&mut self, node: NodeAddr) {
        self.others.insert(node.key(), node);
    }

    /// Ends a message. Returns what it has said of the peers that the machine has taken in. An address that was known stays, because
    /// it may have extra fields.
    pub fn settle(&mut self, swim: &Swim<Nid>) -> Vec<Known> {
        let noted = std::mem::take(&mut self.noted).into_values();
        let taken: Vec<Known> = noted.filter(|peer| swim.status(&peer.nid).is_some()).collect();
        for peer in &taken {
            if self.all.as_ref().is_some_and(|all| all.contains(&peer.nid)) {
                self.others.remove(&peer.nid);
            } else {
                self.others.entry(peer.nid).or_insert_with(|| peer.node.clone());
            }
        }
        if self.others.len() > swim.size_with_tombstones() + MAX_STALE_ADDRESSES {
            self.others.retain(|nid, _| swim.status(nid).is_some());
        }
        taken
    }

    /// Returns the number of addresses beside those in `all`, and the most that there may be.
    pub fn fill(&self, swim: &Swim<Nid>) -> (usize, usize) {
        (self.others.len(), swim.size_with_tombstones() + MAX_STALE_ADDRESSES)
    }

    /// Returns whether `all` has been looked at.
    pub fn has_begun(&self) -> bool {
        self.all.is_some()
    }

    /// Begins with members that the machine knows already.
    pub fn begin_with(&mut self, all: Arc<Group>) {
        self.all = Some(all);
    }

    /// Returns what operators have done to `all` since it was last looked at, as inputs of the machine.
    pub fn differences(&mut self, me: &Nid, all: &Arc<Group>) -> Vec<Input<Nid>> {
        if self.all.as_ref().is_some_and(|known| Arc::ptr_eq(known, all)) {
            return Vec::new();
        }
        let before = self.all.replace(all.clone()).unwrap_or_default();
        // the machine keeps its members in this order
        let added = all.in_key_order(..).filter(|(_, member)| member.nid != *me && !before.contains(&member.nid));
        let mut inputs = Vec::from_iter(added.map(|(_, member)| Input::Add(member.nid)));
        for (_, member) in before.in_key_order(..).filter(|(_, member)| !all.contains(&member.nid)) {
            self.keep(member.node.clone());
            inputs.push(Input::Remove(member.nid));
        }
        inputs
    }

    /// Changes the groups on the membership's own account, so that the change is not taken for an operator's. The machine must have had
    /// the [`differences`](Self::differences).
    pub fn change<T>(&mut self, groups: &mut Groups, act: impl FnOnce(&mut Groups) -> T) -> T {
        // a set that nobody else holds is changed in place
        self.all = None;
        let done = act(groups);
        self.all = groups.get(&Gid::all()).ok();
        done
    }
}
