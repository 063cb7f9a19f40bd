//! What the operator of one group has said, and what each node must therefore list.
//!
//! A node is a member if the last order that concerns it admits it, or if no order has overruled its declaration. An order that may
//! not bind a node adds a possible outcome there, and excludes none.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{allowance::Allowance, change::GroupChange};

/// Whether an order holds on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Binds {
    Yes,
    Maybe(Allowance),
    No,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Shared,
    /// The same local put on every member.
    Uniform,
    /// A call on the group that may have been shared or local.
    Narrowed,
    Local,
}

/// An edit, or the farewell of a node without a disk.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub change: GroupChange,
    pub extent: Extent,
    pub began: Duration,
    pub ended: Duration,
    /// Whether it holds, by node.
    pub binds: Vec<Binds>,
    /// The nodes that certainly have it, and since when.
    pub holders: BTreeMap<usize, Duration>,
    /// The nodes whose declarations it certainly overrules.
    pub heard: BTreeSet<usize>,
    /// The certain members that it has removed, and that have not declared the group since.
    pub removed: BTreeSet<usize>,
}

impl Order {
    /// Makes the order uncertain on a node that it has bound.
    pub(super) fn doubt_on(&mut self, node: usize, why: Allowance) {
        if self.binds[node] == Binds::Yes {
            self.binds[node] = Binds::Maybe(why);
        }
    }

    pub(super) fn doubt(&mut self, why: Allowance) {
        for node in 0..self.binds.len() {
            self.doubt_on(node, why);
        }
    }

    fn is_own_on(&self, node: usize) -> bool {
        self.extent != Extent::Shared && (self.extent != Extent::Uniform || self.binds[node] != Binds::Yes)
    }
}

/// A start with the group declared.
#[derive(Clone, Copy, Debug)]
pub(super) struct Declaration {
    pub at: Duration,
    pub may_be_unsaved: bool,
}

/// Whether a node must list a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Listing {
    In,
    Out,
    Open(BTreeSet<Allowance>),
}

#[derive(Debug)]
pub(crate) struct Intent {
    pub(super) orders: Vec<Order>,
    pub(super) declarations: Vec<Option<Declaration>>,
}

impl Intent {
    /// Returns the local puts that no shared put or deletion has certainly replaced.
    pub(super) fn local_puts(&self) -> impl Iterator<Item = &Order> {
        let replaces = |order: &&Order| {
            order.extent == Extent::Shared
                && order.change.is_whole()
                && order.binds.iter().all(|binds| *binds == Binds::Yes)
        };
        let since = self.orders.iter().filter(replaces).map(|order| order.began).max().unwrap_or_default();
        self.orders
            .iter()
            .filter(move |order| order.extent != Extent::Shared && order.change.is_put() && order.ended >= since)
    }

    /// Returns the orders that may hold on a node.
    fn orders_on(&self, viewer: usize) -> impl Iterator<Item = &Order> + Clone {
        let has_copies = self.local_puts().next().is_some();
        self.orders.iter().filter(move |order| match order.binds[viewer] {
            Binds::Maybe(Allowance::Copied) => has_copies,
            binds => binds != Binds::No,
        })
    }

    /// Returns the orders that may be the last about a member on a node.
    pub(super) fn last(&self, viewer: usize, member: usize) -> Vec<&Order> {
        let orders = self.orders_on(viewer).filter(|order| order.change.concerns(member));
        let certain = orders.clone().filter(|order| doubt(order, viewer, member).is_none());
        let since = certain.map(|order| order.began).max().unwrap_or_default();
        orders.filter(|order| order.ended >= since).collect()
    }

    /// Returns the orders that may have overruled the declaration of a member on a node.
    fn overruling(&self, viewer: usize, member: usize) -> Vec<&Order> {
        let Some(declaration) = self.declarations[member] else { return Vec::new() };
        self.orders_on(viewer).filter(|order| order.change.concerns(member) && order.ended >= declaration.at).collect()
    }

    fn by_orders(&self, viewer: usize, member: usize) -> Listing {
        let last = self.last(viewer, member);
        let admitting = last.iter().filter(|order| order.change.admitted().contains(&member)).count();
        let doubts = Vec::from_iter(last.iter().filter_map(|order| doubt(order, viewer, member)));
        if admitting == 0 {
            Listing::Out
        } else if admitting == last.len() && doubts.len() < last.len() {
            Listing::In
        } else if doubts.is_empty() {
            Listing::Open([Allowance::Overlap].into())
        } else {
            Listing::Open(doubts.into_iter().collect())
        }
    }

    fn by_declaration(&self, viewer: usize, member: usize) -> Listing {
        let Some(declaration) = self.declarations[member] else { return Listing::Out };
        let mut doubts = BTreeSet::from_iter(declaration.may_be_unsaved.then_some(Allowance::Unsaved));
        for order in
            self.overruling(viewer, member).into_iter().filter(|order| !order.change.admitted().contains(&member))
        {
            doubts.insert(match doubt(order, viewer, member) {
                Some(why) => why,
                None if order.began <= declaration.at => Allowance::Overlap,
                None if !order.heard.contains(&member) => Allowance::Unheard,
                None => return Listing::Out,
            });
        }
        if doubts.is_empty() { Listing::In } else { Listing::Open(doubts) }
    }

    /// Returns whether a node must list a member that runs.
    pub(crate) fn listing(&self, viewer: usize, member: usize) -> Listing {
        match (self.by_orders(viewer, member), self.by_declaration(viewer, member)) {
            (Listing::In, _) | (_, Listing::In) => Listing::In,
            (Listing::Out, other) | (other, Listing::Out) => other,
            (Listing::Open(one), Listing::Open(other)) => Listing::Open(&one | &other),
        }
    }

    pub(crate) fn is_member(&self, node: usize) -> bool {
        self.listing(node, node) == Listing::In
    }

    /// Whether a node must withhold rumors from another one. A node that never was a member may listen.
    pub(crate) fn is_removed(&self, viewer: usize, node: usize) -> bool {
        self.orders.iter().any(|order| order.binds[viewer] == Binds::Yes && order.removed.contains(&node))
            && self.listing(viewer, node) == Listing::Out
            && !self.is_local(viewer, node)
    }

    /// Whether a local edit may decide how a node lists a member.
    pub(crate) fn is_local(&self, viewer: usize, member: usize) -> bool {
        self.last(viewer, member).iter().any(|order| order.is_own_on(viewer))
            || matches!(self.listing(viewer, member), Listing::Open(_))
                && self.overruling(viewer, member).iter().any(|order| order.extent != Extent::Shared)
    }

    /// Whether a member is in the group only by local puts, which a node outside does not copy.
    pub(super) fn is_private_to_members(&self, viewer: usize, member: usize) -> bool {
        let is_private = |order: &&Order| order.extent == Extent::Uniform && !order.holders.contains_key(&viewer);
        self.last(viewer, member).iter().any(is_private)
            && !self.is_member(viewer)
            && self.by_declaration(viewer, member) != Listing::In
    }

    /// Whether a node's view or options may differ from those of other members.
    pub(crate) fn has_local_edits(&self, viewer: usize) -> bool {
        (0..self.declarations.len()).any(|member| self.is_local(viewer, member))
            || self.last(viewer, NOBODY).iter().any(|order| order.is_own_on(viewer))
            || self.may_keep_local_put(viewer)
    }

    /// Whether a node may be left with a local put, because an unrelated group of that name has taken some of its members.
    fn may_keep_local_put(&self, viewer: usize) -> bool {
        let last = self.last(viewer, NOBODY);
        last.iter().any(|order| order.extent == Extent::Uniform)
            && last.iter().any(|order| order.binds[viewer] == Binds::Maybe(Allowance::Unrelated))
    }

    /// Returns the order that is certainly the last about a member on a node.
    pub(crate) fn deciding(&self, viewer: usize, member: usize) -> Option<&GroupChange> {
        match self.last(viewer, member)[..] {
            [order] if order.binds[viewer] == Binds::Yes => Some(&order.change),
            _ => None,
        }
    }

    /// Returns the option `subset`, if a node certainly has one.
    pub(crate) fn subset(&self, viewer: usize) -> Option<u32> {
        if let GroupChange::Put { subset, .. } = self.deciding(viewer, NOBODY)? { *subset } else { None }
    }
}

/// A node that no order names, so that only puts and deletions concern it.
const NOBODY: usize = usize::MAX;

/// Returns why an order may not decide about a member on a node.
fn doubt(order: &Order, viewer: usize, member: usize) -> Option<Allowance> {
    match order.binds[viewer] {
        Binds::Maybe(why) => Some(why),
        _ if order.extent != Extent::Shared && order.change == GroupChange::Del && member != viewer => {
            Some(Allowance::Recreated)
        }
        _ => None,
    }
}
