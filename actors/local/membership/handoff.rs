//! Brings changes of groups to members that were away. [`Handoff`](chinwag_protocol::member_list::Handoff) decides which.

use chinwag_protocol::{
    call::{Call, CallError},
    group::{Group, GroupConfig, Groups},
    identity::{Gid, Nid, NodeAddr},
    member_list::{self, AddressBook, Delivery, GroupChange, MissedEdit},
    path::Outcome,
    roster::Rosters,
    swim::{Status, Swim},
    value::Value,
};
use futures_util::{StreamExt as _, future::join_all, stream};
use rand::seq::SliceRandom as _;

use super::{
    actor::Membership,
    state::{MembershipState, Task},
    wire,
};
use crate::{
    request::{Request, Response, value},
    wiring::state::NodeState,
};

/// How many further members hold a change, because a node that restarts forgets it. A guess.
const COPIES: usize = 2;

/// The longest key of a member whose removal is deferred, in bytes. A guess: four times the longest SID.
const MAX_SID_BYTES: usize = 256;

/// The most peers that are called at once. A guess.
const MAX_CALLS: usize = 32;

impl Membership {
    /// Runs `defer(among, method, gid, argument, isCopy, …)`. After the change, the NIDs of the silent members take the place of `isCopy`.
    /// The arguments of `groups.edit` follow.
    pub(super) fn defer(&self, request: &Request) -> Result<Response, CallError> {
        let argument = |index: usize| request.call.arguments.get(index).unwrap_or(&Value::Undefined);
        let rejected =
            |position, name| move |why: CallError| CallError::argument("membership.defer", position, name, why);
        let among = GroupConfig::from_value(argument(0)).map_err(rejected(1, "among"))?.gid;
        let gid = GroupConfig::from_value(argument(2)).map_err(rejected(3, "gid"))?.gid;
        let node = || NodeAddr::from_value(argument(3)).map(|node| node.bare());
        let node = || node().map_err(|why| CallError::argument("membership.defer", 4, "node", why));
        let change = match argument(1).as_str().unwrap_or_default() {
            "add" => GroupChange::Add(node()?),
            "admit" => GroupChange::Admit(node()?),
            "rem" => match argument(3).as_str().filter(|sid| sid.len() <= MAX_SID_BYTES) {
                Some(sid) => GroupChange::Remove(sid.to_owned()),
                None => return Err(CallError::argument("membership.defer", 4, "sid", "expected a SID")),
            },
            "put" => GroupChange::Put,
            "del" => GroupChange::Delete,
            _ => {
                return Err(CallError::argument(
                    "membership.defer",
                    2,
                    "method",
                    "expected add, admit, rem, put or del",
                ));
            }
        };
        let subject = request.call.arguments.get(3).cloned().unwrap_or(Value::Null);
        let mut copy = vec![among.as_str().into(), argument(1).clone(), gid.as_str().into(), subject, true.into()];
        let ordered = request.call.arguments.get(5..).unwrap_or_default().to_vec();
        copy.extend(ordered.iter().cloned());
        let edit = MissedEdit { gid, change, rights: request.call.context.rights, ordered };

        let mut membership = self.membership.borrow_mut();
        let groups = self.state.groups.borrow();
        let MembershipState { handoff, addresses, swim, .. } = &mut *membership;
        if let Some(silent) = argument(4).as_array() {
            let has_lived = |nid: &Nid| swim.known_of(nid).is_some();
            let silent = Vec::from_iter(silent.iter().filter_map(wire::nid).filter(has_lived));
            handoff.keep_for_silent(&silent, edit, &groups, swim);
            return Ok(Response::Now(value(Value::Null)));
        }
        let known = Knowledge { groups: &groups, rosters: &self.state.rosters.borrow(), addresses, swim };
        let is_missed = handoff.keep_for_absent(&among, edit, &known);
        if !is_missed || *argument(4) == Value::from(true) {
            return Ok(Response::Now(value(Value::Null)));
        }
        let members = groups.get(&among)?;
        let active = members.iter().map(|(_, member)| member);
        let active =
            active.filter(|member| swim.status(&member.nid) == Some(Status::Alive) && !swim.is_passive(&member.nid));
        let mut holders: Vec<NodeAddr> = active.map(|member| member.node.clone()).collect();
        self.state.chance(|chance| holders.shuffle(chance));
        holders.truncate(COPIES);
        // the change itself waits meanwhile
        let timeout = self.state.paths.patience(None).timeout();
        let caller = self.handle.caller.on_its_own().limited_to(request.call.context.rights).with_deadline(timeout);
        let copy = Call::new(Gid::local(), "membership", "defer", copy);
        Ok(Response::Later(Box::pin(async move {
            // A member that does not answer, or lacks the method, holds no copy.
            join_all(holders.iter().map(|to| caller.call_on(to, copy.clone()))).await;
            value(Value::Null)
        })))
    }

    /// Delivers the changes that are due, in a task of its own.
    pub(super) fn hand_off(&self, membership: &mut MembershipState) {
        let is_running = membership.delivering.as_ref().is_some_and(|task| !task.0.is_finished());
        if is_running || due(&self.state, membership).is_empty() {
            return;
        }
        let state = self.state.clone();
        let caller = self.handle.caller.clone();
        let shared = self.membership.clone();
        let delivering = crate::runtime::task::spawn(async move {
            let deliver = async |delivery: Delivery| {
                let reply = caller.limited_to(delivery.rights).call_on(&delivery.to, delivery.call.clone()).await;
                let is_done =
                    matches!(Outcome::of(&reply), Outcome::Answered | Outcome::Declined | Outcome::Unsupported);
                let MembershipState { handoff, swim, .. } = &mut *shared.borrow_mut();
                if reply.as_ref().is_err_and(CallError::lacks_method) && handoff.fall_back(&delivery, swim) {
                    return true;
                }
                if is_done {
                    handoff.introduce(&delivery, &state.groups.borrow(), swim);
                    handoff.delivered(&delivery);
                }
                is_done
            };
            loop {
                let due = due(&state, &mut shared.borrow_mut());
                if due.is_empty() {
                    return;
                }
                let done: Vec<bool> = stream::iter(due).map(&deliver).buffered(MAX_CALLS).collect().await;
                if !done.contains(&true) {
                    state.clock.sleep(state.paths.patience(None).timeout()).await;
                }
            }
        });
        membership.delivering = Some(Task(delivering.abort_handle()));
    }
}

fn due(state: &NodeState, MembershipState { handoff, addresses, swim, .. }: &mut MembershipState) -> Vec<Delivery> {
    let known = Knowledge { groups: &state.groups.borrow(), rosters: &state.rosters.borrow(), addresses, swim };
    if swim.has_left() { Vec::new() } else { handoff.next_deliveries(&known) }
}

/// What this node knows of its members.
struct Knowledge<'a> {
    groups: &'a Groups,
    rosters: &'a Rosters,
    addresses: &'a AddressBook,
    swim: &'a Swim<Nid>,
}

impl member_list::Membership for Knowledge<'_> {
    fn groups(&self) -> &Groups {
        self.groups
    }

    fn swim(&self) -> &Swim<Nid> {
        self.swim
    }

    fn address(&self, peer: &Nid) -> Option<&NodeAddr> {
        self.addresses.address(peer)
    }

    fn away(&self, gid: &Gid) -> Group {
        let away = self.rosters.away(gid, self.groups);
        away.only(|member| self.swim.remembers(&member.nid) && !self.rosters.has_removed_itself(&member.nid))
    }

    fn continues(&self, peer: &Nid, life: u64) -> Option<bool> {
        let continues = self.rosters.continues(peer, life);
        (continues || self.rosters.has_declared(peer, life)).then_some(continues)
    }
}
