//! Reads the chronicle from its beginning, and decides which nodes each edit of one group binds.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use super::{
    allowance::Allowance,
    change::{Audience, GroupChange},
    chronicle::{EditCall, Occurrence},
    cluster::{CALM, Cluster},
    intent::{Binds, Declaration, Extent, Intent, Listing, Order},
};
use crate::{
    GROUP,
    checks::timeline::{Fault, SAVED_WITHIN},
};

/// The time in which a member asks a node that an edit has named and not called.
const ASKED_WITHIN: Duration = Duration::from_secs(2);

/// The nodes of a run at its beginning.
pub(crate) struct Founders {
    pub total: usize,
    /// How many nodes, from node 0 on, are one cluster.
    pub formed: usize,
    pub seeds: Vec<usize>,
}

pub(crate) struct Replay<'a> {
    group: &'a str,
    pub intent: Intent,
    cluster: Cluster,
    /// The nodes that may still copy a view, and since when.
    entering: Vec<Option<Duration>>,
    /// When the last add of each node has ended.
    added: Vec<Option<Duration>>,
    /// The nodes that an edit of any group has named since they went down.
    named_while_down: BTreeSet<usize>,
}

impl<'a> Replay<'a> {
    pub(crate) fn of(group: &'a str, founders: &Founders, chronicle: &[(Duration, Occurrence)]) -> Replay<'a> {
        Replay::observed(group, founders, chronicle, |_, _| {})
    }

    /// Also shows the replay to an observer: at the beginning, after each occurrence that can change it, and in the end.
    pub(super) fn observed(
        group: &'a str,
        founders: &Founders,
        chronicle: &[(Duration, Occurrence)],
        mut observe: impl FnMut(Duration, &Replay),
    ) -> Replay<'a> {
        let declaration = Declaration { at: Duration::ZERO, may_be_unsaved: false };
        let declares = |node| group == "all" || group == GROUP && node < founders.formed;
        let declarations = (0..founders.total).map(|node| declares(node).then_some(declaration)).collect();
        let mut replay = Replay {
            group,
            intent: Intent { orders: Vec::new(), declarations },
            cluster: Cluster::new(founders.total, founders.formed, founders.seeds.clone()),
            entering: vec![None; founders.total],
            added: vec![None; founders.total],
            named_while_down: BTreeSet::new(),
        };
        observe(Duration::ZERO, &replay);
        for (place, (at, occurrence)) in chronicle.iter().enumerate() {
            if replay.cluster.is_calm(*at) {
                replay.spread(*at);
            }
            replay.follow(*at, occurrence, &chronicle[place + 1..]);
            replay.cluster.follow(*at, occurrence);
            match occurrence {
                Occurrence::Fault { .. } | Occurrence::Heal => {}
                Occurrence::Edit(call) if call.group != group => {}
                _ => observe(*at, &replay),
            }
        }
        replay.doubt_lost(&replay.present());
        observe(chronicle.last().map_or(Duration::ZERO, |(at, _)| *at), &replay);
        replay
    }

    pub(super) fn may_be_stray(&self, node: usize) -> bool {
        self.cluster.hosts[node].may_be_stray()
    }

    /// Returns the nodes that run, and are no [strays](Allowance::Stray).
    pub(crate) fn present(&self) -> BTreeSet<usize> {
        self.cluster.present()
    }

    /// Returns whether a node must list another one in the end.
    pub(crate) fn listing(&self, viewer: usize, member: usize) -> Listing {
        let listing = self.intent.listing(viewer, member);
        let present = self.present();
        let host = &self.cluster.hosts[member];
        let is_known = present.iter().any(|node| self.cluster.hosts[*node].heard.contains(&member));
        if listing == Listing::Out || present.contains(&member) && (host.has_seeds || self.group != "all") {
            listing
        } else if host.runs {
            Listing::Open([Allowance::Stray].into())
        } else if self.named_while_down.contains(&member) || !is_known {
            Listing::Open([Allowance::Unjudged].into())
        } else {
            Listing::Out
        }
    }

    fn nodes(&self) -> Range<usize> {
        0..self.cluster.hosts.len()
    }

    fn members(&self) -> BTreeSet<usize> {
        self.nodes().filter(|node| self.intent.is_member(*node)).collect()
    }

    fn follow(&mut self, at: Duration, occurrence: &Occurrence, later: &[(Duration, Occurrence)]) {
        match occurrence {
            Occurrence::Start { node, declares, has_state, .. } => {
                self.restart(at, *node, *has_state);
                if self.group == "all" || declares.iter().any(|gid| gid.as_str() == self.group) {
                    self.intent.declarations[*node] = Some(Declaration { at, may_be_unsaved: false });
                    for order in &mut self.intent.orders {
                        order.removed.remove(node);
                    }
                }
            }
            Occurrence::Stop { node, has_disk: false, answers_late } if self.group != "all" => {
                self.farewell(at, *node, *answers_late, later)
            }
            Occurrence::Fault { fault: Fault::Left(node), lasts: false } => self.readmit(at..at, *node),
            Occurrence::Edit(call) if !call.receipt.is_refused => {
                let during = at..call.ended.unwrap_or(at);
                self.name(during.clone(), call.change.admitted(), &call.receipt.confirmed);
                if call.group == self.group {
                    self.edit(during, call, later);
                }
            }
            Occurrence::Puts { group, on, members, .. } => {
                self.name(at..at, members, on);
                if group == self.group {
                    self.put_on_each(at, on, members);
                }
            }
            _ => {}
        }
    }

    /// Gives the running members the orders that have had time to reach them.
    fn spread(&mut self, now: Duration) {
        self.cluster.acquaint(now);
        let present = self.present();
        let members = &self.members() & &present;
        for order in self.intent.orders.iter_mut().filter(|order| order.ended + CALM <= now) {
            let givers = match order.extent {
                Extent::Shared => &present,
                Extent::Uniform => &members,
                Extent::Narrowed | Extent::Local => continue,
            };
            if order.holders.keys().any(|holder| givers.contains(holder)) {
                for member in members.iter().filter(|member| order.binds[**member] == Binds::Yes) {
                    order.holders.entry(*member).or_insert(now - SAVED_WITHIN);
                }
            }
        }
        for member in members {
            if self.intent.local_puts().all(|put| put.holders.contains_key(&member)) {
                self.entering[member].take_if(|since| *since + CALM <= now);
            }
        }
    }

    /// Doubts the orders that none of these nodes can pass on.
    fn doubt_lost(&mut self, among: &BTreeSet<usize>) {
        let members = &self.members() & among;
        for order in &mut self.intent.orders {
            let givers = if order.extent == Extent::Uniform { &members } else { among };
            if !order.holders.keys().any(|holder| givers.contains(holder)) {
                order.doubt(Allowance::Lost);
            }
        }
    }

    fn restart(&mut self, at: Duration, node: usize, has_state: bool) {
        let ended = self.cluster.hosts[node].ended;
        for order in &mut self.intent.orders {
            if has_state && order.holders.get(&node).is_none_or(|since| *since + SAVED_WITHIN <= ended) {
                continue;
            }
            order.holders.remove(&node);
            match order.extent {
                Extent::Local if !has_state => order.binds[node] = Binds::No,
                Extent::Local => order.doubt_on(node, Allowance::Unsaved),
                Extent::Narrowed => order.doubt_on(node, Allowance::Narrowed),
                Extent::Uniform if has_state => order.doubt_on(node, Allowance::Unsaved),
                Extent::Uniform | Extent::Shared => {}
            }
        }
        // a disk only has the groups whose views list its node
        let has_dropped_itself = self.intent.is_local(node, node) && self.intent.listing(node, node) != Listing::In;
        match &mut self.intent.declarations[node] {
            Some(declaration) if has_state => {
                declaration.may_be_unsaved |= has_dropped_itself || ended < declaration.at + SAVED_WITHIN
            }
            declaration => *declaration = None,
        }
        self.named_while_down.remove(&node);
        self.enter(at, node);
        self.doubt_lost(&self.nodes().collect());
    }

    /// Lets a node copy the local edits of others, unless it has a local put already.
    fn enter(&mut self, at: Duration, node: usize) {
        if self.intent.is_member(node) && self.intent.local_puts().any(|put| put.holders.contains_key(&node)) {
            return;
        }
        self.entering[node] = Some(at);
        for order in self.intent.orders.iter_mut().filter(|order| order.binds[node] == Binds::No) {
            order.binds[node] = Binds::Maybe(Allowance::Copied);
        }
    }

    /// Follows what an add or a put of any group means for the cluster.
    fn name(&mut self, during: Range<Duration>, named: &[usize], confirmed: &BTreeSet<usize>) {
        for &node in named {
            if !self.cluster.hosts[node].runs {
                self.named_while_down.insert(node);
            } else if self.cluster.is_whole() {
                if !self.present().contains(&node) {
                    self.cluster.hosts[node].introduced =
                        if confirmed.contains(&node) { during.end } else { during.end + ASKED_WITHIN };
                }
                self.cluster.sponsor(node, confirmed);
            }
            self.readmit(during.clone(), node);
        }
    }

    fn readmit(&mut self, during: Range<Duration>, member: usize) {
        if self.group == "all" {
            let mut order = self.order(during, GroupChange::Add { member }, Extent::Shared, &BTreeSet::new());
            order.doubt(Allowance::Readmitted);
            self.intent.orders.push(order);
        }
    }

    /// Returns an order that these nodes have confirmed.
    fn order(
        &self,
        during: Range<Duration>,
        change: GroupChange,
        extent: Extent,
        confirmed: &BTreeSet<usize>,
    ) -> Order {
        let binds = |node| match extent {
            _ if confirmed.contains(&node) => Binds::Yes,
            Extent::Shared | Extent::Uniform => Binds::Yes,
            Extent::Narrowed => Binds::Maybe(Allowance::Narrowed),
            Extent::Local if self.entering[node].is_some() => Binds::Maybe(Allowance::Copied),
            Extent::Local => Binds::No,
        };
        let is_heard = |member: &usize| {
            let mut heard = confirmed.iter().map(|node| self.cluster.hosts[*node].heard.contains(member));
            if extent == Extent::Shared { heard.any(|has| has) } else { heard.all(|has| has) }
        };
        Order {
            change,
            extent,
            began: during.start,
            ended: during.end,
            binds: self.nodes().map(binds).collect(),
            holders: confirmed.iter().map(|node| (*node, during.end)).collect(),
            heard: self.nodes().filter(is_heard).collect(),
            removed: BTreeSet::new(),
        }
    }

    fn put_on_each(&mut self, at: Duration, on: &BTreeSet<usize>, members: &[usize]) {
        let is_first = self.intent.orders.is_empty() && self.intent.declarations.iter().all(Option::is_none);
        let is_uniform = is_first && members.iter().all(|member| on.contains(member));
        let change = GroupChange::Put { members: members.to_vec(), array: false, subset: None };
        let order = self.order(at..at, change, if is_uniform { Extent::Uniform } else { Extent::Local }, on);
        self.intent.orders.push(order);
    }

    fn farewell(&mut self, at: Duration, node: usize, answers_late: bool, later: &[(Duration, Occurrence)]) {
        let end =
            later.iter().position(|(_, what)| matches!(what, Occurrence::End { node: ended, .. } if *ended == node));
        let is_undisturbed = end == Some(0) && matches!(later[0].1, Occurrence::End { is_clean: true, .. });
        let knows = self.intent.last(node, node).iter().all(|order| order.holders.contains_key(&node));
        let mut told = &self.members() & &self.present();
        let is_member =
            told.remove(&node) && self.intent.deciding(node, node).is_some_and(|last| last.admitted().contains(&node));
        told.retain(|other| !self.intent.has_local_edits(*other));
        // an edit that begins after a stop has answered is the later one
        let during = at..end.filter(|_| answers_late).map_or(at, |end| later[end].0);
        let mut order = self.order(during, GroupChange::Rem { member: node, by_key: false }, Extent::Shared, &told);
        if !(is_undisturbed && knows && is_member && self.cluster.is_calm(at)) || self.intent.has_local_edits(node) {
            order.doubt(Allowance::Farewell);
        }
        self.intent.orders.push(order);
    }

    /// Whether a node may lack a member because of a local edit, or the group may be an overlay.
    fn may_be_narrowed(&self, caller: usize) -> bool {
        let sets = BTreeSet::from_iter(self.intent.local_puts().map(|put| BTreeSet::from_iter(put.change.named())));
        let is_dropped = |member| {
            let is_listed = self.nodes().any(|viewer| self.intent.listing(viewer, member) != Listing::Out);
            self.intent.is_local(caller, member)
                && self.intent.listing(caller, member) != Listing::In
                && (is_listed
                    || self
                        .intent
                        .last(caller, member)
                        .iter()
                        .any(|order| !order.change.is_put() || order.extent == Extent::Narrowed))
        };
        sets.len() > 1 || self.nodes().any(|member| is_dropped(member) || self.may_still_hide(caller, member))
    }

    /// Whether a node has removed a member locally, and may not have heard of the start with which that member has returned.
    fn may_still_hide(&self, caller: usize, member: usize) -> bool {
        let mut last = self.intent.last(caller, member).into_iter();
        last.any(|order| order.extent == Extent::Local && matches!(order.change, GroupChange::Rem { .. }))
            && self.intent.declarations[member].is_some()
            && !self.cluster.hosts[caller].heard.contains(&member)
    }

    /// Whether a call replaces a shared put by the set that its node has just put locally, as the course does.
    fn repeats_local_put(&self, call: &EditCall) -> bool {
        self.has_shared_put()
            && self.intent.orders.last().is_some_and(|last| {
                last.extent == Extent::Local
                    && last.change.is_put()
                    && last.change == call.change
                    && last.holders.contains_key(&call.node)
            })
    }

    /// Whether a call must not change a member, because the caller knows it to be alive and has removed it locally.
    fn is_left_out(&self, now: Duration, call: &EditCall, member: usize) -> bool {
        let [removal] = self.intent.last(call.node, member)[..] else { return false };
        let is_local_removal = removal.extent == Extent::Local && matches!(removal.change, GroupChange::Rem { .. });
        is_local_removal
            && removal.ended < now
            && self.intent.listing(call.node, member) == Listing::Out
            && self.intent.last(member, member).iter().all(|order| order.holders.contains_key(&call.node))
            && self.cluster.is_calm(now)
            && self.present().contains(&member)
            && self.entering[member].is_none()
            && member != call.node
            && !call.change.named().contains(&member)
    }

    fn edit(&mut self, during: Range<Duration>, call: &EditCall, later: &[(Duration, Occurrence)]) {
        let confirmed = &call.receipt.confirmed;
        let extent = match call.on {
            Audience::Local | Audience::Relayed => Extent::Local,
            Audience::Group if self.repeats_local_put(call) => Extent::Shared,
            Audience::Group if self.may_be_narrowed(call.node) || is_narrowed_during_spawn(call, later) => {
                Extent::Narrowed
            }
            Audience::Group | Audience::All | Audience::Command => Extent::Shared,
        };
        let mut order = self.order(during.clone(), call.change.clone(), extent, confirmed);
        // a shared put can widen the caller's view before the call reads it
        let is_overlapped = self.overlaps_whole_edit(&during, later);
        for member in self.members().into_iter().filter(|member| !self.intent.is_local(*member, *member)) {
            if extent == Extent::Shared && call.change.concerns(member) && !call.change.admitted().contains(&member) {
                order.removed.insert(member);
            }
            if extent == Extent::Narrowed && self.is_left_out(during.start, call, member) {
                order.binds[member] = if is_overlapped { Binds::Maybe(Allowance::Overlap) } else { Binds::No };
            }
        }
        if extent == Extent::Local && Some(during.start) <= self.added[call.node] {
            order.doubt_on(call.node, Allowance::Overlap);
        }
        if matches!(call.on, Audience::Group | Audience::Command) {
            let may_be_apart = call.on == Audience::Command || self.has_shared_put();
            for node in self.nodes().filter(|node| !confirmed.contains(node) && !call.change.named().contains(node)) {
                if may_be_apart && self.is_only_in_local_sets(node) || self.may_have_missed_last_put(node) {
                    order.doubt_on(node, Allowance::Unrelated);
                }
            }
        }
        if confirmed.is_empty() {
            order.binds[call.node] = Binds::Yes;
            order.doubt(Allowance::Unanswered);
        }
        if self.group == "all" {
            order.holders.retain(|holder, _| self.intent.is_member(*holder) && !call.change.concerns(*holder));
            if !self.intent.is_member(call.node) {
                order.doubt(Allowance::Expelled);
            }
        }
        // a command finds the present members through any node that reaches them
        let is_found =
            call.on == Audience::Command && self.cluster.is_calm(during.start) && !self.may_be_stray(call.node);
        match call.change {
            GroupChange::Put { ref members, .. } if self.members().is_disjoint(confirmed) && !is_found => {
                for node in self.nodes().filter(|node| !members.contains(node) && !confirmed.contains(node)) {
                    if self.intent.listing(node, node) != Listing::Out {
                        order.doubt_on(node, Allowance::Unrelated);
                    }
                }
            }
            GroupChange::Add { member } if extent != Extent::Local => self.admit(&order, member, call),
            GroupChange::Del if extent != Extent::Shared => {
                for node in confirmed {
                    self.doubt_local_edits(*node);
                }
            }
            GroupChange::Rem { member, .. } => self.resolve(&mut order, call, member),
            _ => {}
        }
        if extent != Extent::Shared {
            // a node with edits of its own need not copy a view any more
            for put in self.intent.orders.iter_mut().filter(|put| put.extent == Extent::Uniform) {
                for node in confirmed {
                    if !put.holders.contains_key(node) {
                        put.doubt_on(*node, Allowance::Copied);
                    }
                }
            }
        }
        self.intent.orders.push(order);
    }

    /// Whether a put or a deletion of the group is under way during a call.
    fn overlaps_whole_edit(&self, during: &Range<Duration>, later: &[(Duration, Occurrence)]) -> bool {
        let mut meanwhile = later.iter().take_while(|(at, _)| *at <= during.end);
        self.intent.orders.iter().any(|order| order.change.is_whole() && order.ended >= during.start)
            || meanwhile.any(|(_, occurrence)| match occurrence {
                Occurrence::Edit(call) => call.group == self.group && call.change.is_whole(),
                _ => false,
            })
    }

    fn has_shared_put(&self) -> bool {
        self.intent.orders.iter().any(|order| order.extent == Extent::Shared && order.change.is_put())
    }

    /// Whether a node is only in sets that were put locally, to which nothing may lead from another group of that name.
    fn is_only_in_local_sets(&self, node: usize) -> bool {
        let naming = |order: &&Order| order.change.named().contains(&node);
        self.intent.declarations[node].is_none()
            && self.intent.orders.iter().filter(naming).all(|order| order.extent == Extent::Local)
            && self.intent.listing(node, node) != Listing::Out
    }

    /// Whether nothing may lead from the members of the last shared put to this former member. Their later edits then miss it, too.
    fn may_have_missed_last_put(&self, node: usize) -> bool {
        let last = self.intent.orders.iter().rfind(|order| order.extent == Extent::Shared && order.change.is_put());
        last.is_some_and(|put| put.binds[node] == Binds::Maybe(Allowance::Unrelated)) && !self.intent.is_member(node)
    }

    /// Doubts the local edits of a node that may get the whole group anew.
    fn doubt_local_edits(&mut self, node: usize) {
        for local in self.intent.orders.iter_mut().filter(|local| local.extent == Extent::Local) {
            local.doubt_on(node, Allowance::Recreated);
        }
    }

    /// Follows how an added node gets the group. Through a narrowed view, it may get any set.
    fn admit(&mut self, order: &Order, member: usize, call: &EditCall) {
        let may_be_alone = self.nodes().all(|other| other == member || self.listing(member, other) != Listing::In);
        // A member that has not answered, that lists only itself, or that a command names, is given the whole group, too. So is a node
        // that is a member only by its own put.
        let is_own_member =
            self.intent.is_local(member, member) && self.intent.listing(call.node, member) != Listing::In;
        if !self.intent.is_member(member)
            || is_own_member
            || !order.holders.contains_key(&member)
            || may_be_alone
            || call.on == Audience::Command
        {
            self.doubt_local_edits(member);
        }
        // the add can come after a local edit that overlaps it, whichever has begun first, and give the node the whole group
        self.added[member] = self.added[member].max(Some(order.ended));
        let overlapping = self.intent.orders.iter_mut().filter(|local| local.ended >= order.began);
        for local in overlapping.filter(|local| local.extent == Extent::Local) {
            local.doubt_on(member, Allowance::Overlap);
        }
        self.enter(order.began, member);
        if order.extent == Extent::Narrowed {
            for members in [Vec::new(), self.nodes().collect()] {
                let change = GroupChange::Put { members, array: false, subset: None };
                let mut given = self.order(order.began..order.ended, change, Extent::Local, &BTreeSet::new());
                given.binds[member] = Binds::Maybe(Allowance::Narrowed);
                self.intent.orders.push(given);
            }
        }
    }

    /// Doubts a removal whose SID or index the called nodes may not take for the member.
    fn resolve(&mut self, order: &mut Order, call: &EditCall, member: usize) {
        let is_held = |node: &usize| {
            let last = self.intent.last(*node, member);
            !last.is_empty()
                && last
                    .iter()
                    .all(|order| order.holders.contains_key(node) && order.change.admitted().contains(&member))
        };
        if !order.heard.contains(&member) && !is_held(&call.node) {
            order.doubt(Allowance::Unheard);
        }
        let Some(index) = call.receipt.index else { return };
        if call.on.is_private() {
            return;
        }
        if is_held(&call.node)
            && self.intent.deciding(call.node, member).is_some()
            && self.intent.local_puts().next().is_none()
        {
            return;
        }
        order.doubt(Allowance::StaleKey);
        let puts = self.intent.orders.iter().filter(|put| matches!(put.change, GroupChange::Put { array: true, .. }));
        for member in BTreeSet::from_iter(puts.filter_map(|put| put.change.named().get(index).copied())) {
            self.intent.orders.push(Order { change: GroupChange::Rem { member, by_key: true }, ..order.clone() });
        }
    }
}

/// Whether a parent removes members from its view during a spawn, which reads that view only when the child runs.
fn is_narrowed_during_spawn(spawn: &EditCall, later: &[(Duration, Occurrence)]) -> bool {
    let mut meanwhile = later.iter().take_while(|(at, _)| spawn.is_spawn && Some(*at) <= spawn.ended);
    meanwhile.any(|(_, occurrence)| match occurrence {
        Occurrence::Edit(call) => {
            call.group == spawn.group
                && call.node == spawn.node
                && call.on.is_private()
                && !matches!(call.change, GroupChange::Add { .. })
        }
        _ => false,
    })
}
