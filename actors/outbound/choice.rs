//! Chooses the member of a group that gets a message.
//!
//! ```text
//! PUT /shop/inventory/reserve [message, {with: {disk: 'ssd'}, key: 'ann'}]      any member of `shop`
//! shop.actor("inventory", "reserve").with("disk", "ssd").by_key("ann")         a program
//!   -> PUT /local/inventory/reserve [message] on one member that offers `inventory`
//! ```

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallError, ErrorKind, Remote},
    identity::{Gid, Nid, Sid},
    routing::{of_key, open},
    value::{Text, Value},
};
use serde::Serialize;

use super::{
    balancer::{Balancer, SendMode},
    gauges::{EligibleMember, Gauges},
    succession::Succession,
};
use crate::{
    cluster::{
        calls::CallsOn,
        providers::{Provider, check_for_many, has_candidate, is_per_key, providers},
    },
    runtime::{errors::unknown_method, supervise::not_running, work::WorkToken},
    wiring::{caller::Caller, peers::ClusterView},
};

/// How one of several members is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    /// A member with little load among those that have the method, in the caller's zone if that is as quick.
    Any,
    /// The member that a key with this hash belongs to, whatever the method.
    Owner(u64),
}

/// The members of a group that offer an actor, as this node knows them now. `A` is the address of one.
pub(crate) struct Offering<A> {
    pub members: Vec<Offerer<A>>,
    /// The other members of the group, if this node takes no part in membership and cannot know what they offer.
    pub unknown: Vec<Sid>,
    gid: Gid,
    name: Text,
    method: Text,
    is_filtered: bool,
    is_keyed: bool,
    /// Whether members host an actor of this name for each key, and none offers it.
    pub is_per_key: bool,
    balancer: Balancer,
    /// Set if the actor is a singleton that a member can take over.
    pub succession: Option<Succession>,
}

/// A member that offers an actor.
pub(crate) struct Offerer<A> {
    pub provider: Provider,
    pub address: A,
    pub(super) has_method: bool,
    /// The calls that this node has under way on the member.
    calls: Arc<CallsOn>,
}

impl<A> Offerer<A> {
    /// Counts a call among those that this node has under way on the member, until the result is dropped.
    pub(crate) fn count_call(&self) -> WorkToken {
        self.calls.count()
    }

    pub(super) fn candidate(&self) -> EligibleMember<'_> {
        EligibleMember { provider: &self.provider, calls: &self.calls }
    }
}

impl<A> Offering<A> {
    /// Finds the members with these tags that offer the actor of `remote` in its group.
    pub(crate) fn find(
        caller: &Caller,
        remote: Remote,
        with: &[(Text, Value)],
        address: impl Fn(&Provider) -> A,
    ) -> Result<Offering<A>, CallError> {
        let Remote { gid, service: name, method, .. } = remote;
        let wiring = caller.wiring();
        if wiring.stage.has_ended() {
            return Err(not_running());
        }
        let group = wiring.cluster.views.borrow().get(&gid)?;
        let offerer = |provider: Provider| Offerer {
            address: address(&provider),
            has_method: provider.methods.iter().any(|offered| *offered == *method),
            calls: wiring.traffic.calls.on(wiring.time.now(), provider.key, provider.draining),
            provider,
        };
        let known = wiring.cluster.facts.known();
        let members: Vec<_> = providers(&known, &group, &gid, &name, with).into_iter().map(offerer).collect();
        let unknown = match wiring.actors.membership {
            Some(_) => Vec::new(),
            None => group
                .iter()
                .filter(|(_, member)| !member.node.is_same_node(&wiring.me))
                .map(|(sid, _)| sid.clone())
                .collect(),
        };
        let mut succession = None;
        if with.is_empty() && has_candidate(&known, &group, &gid, &name) {
            succession = Some(Succession::new(wiring, &gid, &name, members.iter().map(|member| &member.provider))?);
        }
        Ok(Offering {
            succession,
            is_per_key: members.is_empty() && is_per_key(&known, &gid, &name),
            is_keyed: members.iter().any(|member| member.provider.is_keyed),
            balancer: Balancer::new(Gauges::of(wiring), [name.clone(), method.clone()]),
            members,
            unknown,
            gid,
            name,
            method,
            is_filtered: !with.is_empty(),
        })
    }

    /// Checks that a member offers the actor, and one of them the method.
    pub(crate) fn check_method(&self) -> Result<(), CallError> {
        if self.members.iter().any(|member| member.has_method) { Ok(()) } else { Err(self.no_offer()) }
    }

    /// Checks that a message may go to all members.
    pub(crate) fn check_for_all(&self, cluster: &ClusterView, message: &impl Serialize) -> Result<(), CallError> {
        match self.is_keyed.then(|| Value::from_serialize(message)) {
            Some(Ok(message)) => check_for_many(
                &cluster.facts.known(),
                &self.gid,
                &Remote::new(self.name.clone(), self.method.clone()),
                Some(&message),
            ),
            _ => Ok(()),
        }
    }

    /// Returns the error for a message that no member can take.
    pub(crate) fn no_offer(&self) -> CallError {
        let Offering { gid, name, method, .. } = self;
        if !self.members.is_empty() {
            return unknown_method(name, method);
        }
        if self.is_per_key {
            let why =
                format!("{name} of {gid} has an actor for each key, so a message needs a key: use `key` or `by_key`");
            return CallError::new(ErrorKind::Unsupported, why);
        }
        let tagged = if self.is_filtered { " with these tags" } else { "" };
        let doubt = if self.unknown.is_empty() {
            String::new()
        } else {
            format!(", as far as this node knows: {}", without_membership())
        };
        CallError::new(ErrorKind::NoOffer, format!("no member of {gid}{tagged} offers {name}{doubt}"))
    }

    /// Returns the error for a message whose key belongs to a member without its method.
    pub(super) fn lacks_method(&self, owner: &Offerer<A>) -> CallError {
        let message =
            format!("{} owns the key, and its {} has no method {}", owner.provider.node, self.name, self.method);
        CallError::new(ErrorKind::UnknownMethod, message)
    }

    /// Checks that this node knows enough members for a choice.
    pub(super) fn check_choice(&self, choice: Choice) -> Result<(), CallError> {
        if choice != Choice::Any && !self.unknown.is_empty() { Err(without_membership()) } else { Ok(()) }
    }

    /// Returns what has to hear of the messages, if these have several members to go to.
    pub(super) fn balancer(&self, choice: Choice) -> Option<&Balancer> {
        (choice == Choice::Any && self.members.len() > 1).then_some(&self.balancer)
    }

    /// Chooses the member for a one-way message, which is sent once.
    pub(crate) fn one(&self, gauges: Gauges<'_>, choice: Choice, excluded: &[Nid]) -> Result<&Offerer<A>, CallError> {
        self.check_choice(choice)?;
        let member = self.choose(gauges, choice, SendMode::OneWay, excluded).ok_or_else(|| self.no_offer())?;
        if let Some(balancer) = self.balancer(choice) {
            balancer.count(&member.provider, self.members.len());
        }
        Ok(member)
    }

    /// Chooses among the members that have not been tried.
    pub(super) fn choose(
        &self,
        gauges: Gauges<'_>,
        choice: Choice,
        mode: SendMode,
        tried: &[Nid],
    ) -> Option<&Offerer<A>> {
        let fits = |member: &&Offerer<A>| {
            (member.has_method || choice != Choice::Any) && !tried.contains(&member.provider.key)
        };
        let may_be_held_up = choice == Choice::Any
            && (!gauges.traffic.outboxes.stuck.is_empty() || gauges.traffic.paths.stalled().is_some());
        if !may_be_held_up && self.members.iter().all(|member| fits(&member)) {
            return self.choose_among(gauges, choice, mode, &self.members);
        }
        let mut members = Vec::from_iter(self.members.iter().filter(fits));
        if may_be_held_up {
            let rank = |member: &Offerer<A>| (member.provider.draining, gauges.holdup(&member.provider));
            let ranks = Vec::from_iter(members.iter().map(|member| rank(member)));
            let least = ranks.iter().min();
            let mut ranks = ranks.iter();
            members.retain(|_| ranks.next() == least);
        }
        self.choose_among(gauges, choice, mode, &members).copied()
    }

    fn choose_among<'a, T: std::borrow::Borrow<Offerer<A>>>(
        &self,
        gauges: Gauges<'_>,
        choice: Choice,
        mode: SendMode,
        members: &'a [T],
    ) -> Option<&'a T> {
        let members = open(members, |member| member.borrow().provider.draining);
        let member = |index: usize| members[index].borrow().candidate();
        members.get(match choice {
            Choice::Owner(hash) => of_key(hash, members.iter().map(|member| &member.borrow().provider.key)),
            Choice::Any => self.balancer.choose(gauges, members.len(), mode, &member),
        }?)
    }
}

/// Returns the error of a node that cannot know what other members offer.
pub(crate) fn without_membership() -> CallError {
    let message = "this node takes no part in membership, through which members learn what others offer; switch it on in its settings, \
                   or in a simulation with `Simulation::with_membership`";
    CallError::new(ErrorKind::Unsupported, message)
}
