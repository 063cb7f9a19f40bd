//! Makes one edit on many nodes. Calls on a group, spawns and the command line all come here.
//!
//! ```text
//! stamp the edit -> leave it for the members that are away -> call the others -> leave it for the silent ones
//!       ^                                                           |
//!       +----------------- one knows a later stamp -----------------+
//! then: call the members that have come meanwhile, and give an added node the whole group
//! ```
//!
//! A member that lacks `groups.edit`, such as a reference node, gets the plain call.

use std::{future::ready, sync::Arc};

use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind, GroupReply, Remote, Reply},
    group::{Group, Member},
    identity::{Gid, NodeAddr, Sid},
    roster::{Edit, NodeSet, Order, objection_in},
    value::{Text, Value},
};
use futures_util::StreamExt as _;
use tokio::time::timeout_at;

use super::{
    comm::{patient, record_all},
    locating::{Location, locate},
};
use crate::{
    outbound::fan_out::{call_all_members, or_else_directly},
    runtime::task::outlasting,
    service::Scope,
    wiring::{
        caller::Caller,
        messages::{Configuration, StampAgain, StampEdit, StampedEdit},
    },
};

/// The most members of a set that travels as a value. Each member of a larger group would spend milliseconds on reading it and on writing
/// it back.
const MAX_AS_VALUE: usize = 128;

/// How often an edit is stamped again. Edits that keep objecting to each other are made at the same time, so any order is right. A guess.
const MAX_RESTAMPS: usize = 8;

/// An edit that this node makes on others.
pub(super) struct Editing {
    scope: Scope,
    edit: Edit,
    /// The arguments of the plain call.
    arguments: Vec<Value>,
    /// The set of a large put, as the members will have it and as a text.
    large: Option<(Value, Text)>,
    order: Order,
    /// The group whose members are called.
    among: Gid,
    members: Arc<Group>,
    /// The nodes outside the view that get the edit afterwards. Their answers do not count.
    followers: Arc<Group>,
    /// Whether this node makes the edit although it may not be called.
    includes_self: bool,
    /// Whether a spawn or the command line makes it. These need no sets as answers, and hear how the added node has answered.
    is_of_operator: bool,
}

impl Editing {
    /// Prepares an edit on the members of the scope's group.
    pub(super) async fn of_call(
        scope: Scope,
        edit: Edit,
        arguments: Vec<Value>,
        members: Arc<Group>,
    ) -> Result<Editing, CallError> {
        let among = Some(scope.gid().clone());
        Editing::new(scope, edit, arguments, among, members).await
    }

    /// Prepares the add of a spawned node, on the members that this node lists and on this node.
    pub(super) async fn of_spawn(scope: Scope, gid: Gid, node: NodeAddr) -> Result<Editing, CallError> {
        let members = without(&*scope.caller().members(&gid).await?, &node);
        let arguments = vec![gid.as_str().into(), node.to_value()];
        let editing = Editing::new(scope, Edit::Add(gid.clone(), node), arguments, Some(gid), members).await?;
        Ok(Editing { includes_self: true, is_of_operator: true, ..editing })
    }

    /// Prepares the edit of a command: on all nodes of the cluster that hold the group, and on those that a put names.
    pub(super) async fn of_command(scope: Scope, edit: Edit, arguments: Vec<Value>) -> Result<Editing, CallError> {
        let Location { members: found, followers, is_incomplete } = locate(scope.caller(), edit.gid()).await?;
        let view = scope.caller().members(edit.gid()).await;
        let includes_self = view.is_ok() || matches!(edit, Edit::Put(..));
        let mut members = match &edit {
            Edit::Put(_, NodeSet::Nodes(set)) => united(set.clone(), &view.unwrap_or_default()),
            // while all members are away, an outsider such as their seed keeps the edit for them
            _ if found.is_empty() && view.is_err() && !followers.is_empty() => followers.clone(),
            _ if found.is_empty() => Group::clone(&*view?),
            _ => Group::clone(&view.unwrap_or_default()),
        };
        members = united(members, &found);
        let followers = Arc::new(followers.only(|follower| !members.contains(&follower.nid)));
        let members = if let Edit::Add(_, node) = &edit { without(&members, node) } else { Arc::new(members) };
        let mut editing = Editing::new(scope, edit, arguments, None, members).await?;
        if is_incomplete {
            editing.order.note_silent_node();
        }
        Ok(Editing { followers, includes_self, is_of_operator: true, ..editing })
    }

    async fn new(
        scope: Scope,
        edit: Edit,
        arguments: Vec<Value>,
        among: Option<Gid>,
        members: Arc<Group>,
    ) -> Result<Editing, CallError> {
        let stamping = StampEdit { edit: edit.clone(), among: among.clone() };
        let StampedEdit { order, follows, unlisted } = scope.caller().wiring().actors.groups.deliver(stamping).await?;
        let among = among.unwrap_or_else(|| edit.gid().clone());
        let includes_self = order.is_of_follower() || follows && among == *edit.gid();
        Ok(Editing {
            large: large_set(&edit),
            scope,
            edit,
            arguments,
            order,
            among,
            members,
            followers: Arc::new(unlisted),
            includes_self,
            is_of_operator: false,
        })
    }

    /// Returns the SID under which the answer of an added node is recorded.
    pub(super) fn sid_for(&self, node: &NodeAddr) -> Sid {
        self.members.sid_for(&node.nid())
    }

    /// Makes the edit. Returns the answers of the members.
    pub(super) async fn run(mut self) -> Result<GroupReply, CallError> {
        let caller = patient(&self.scope);
        let before = caller.members(self.edit.gid()).await.unwrap_or_default();
        let mut replies = self.make(&caller).await?;
        let newcomer = self.newcomer(&before, &replies);
        let informant = self.informant(&replies);
        let sid = match &newcomer {
            Some(node) if self.is_of_operator => Some(self.sid_for(node)),
            _ => None,
        };
        let patience = caller.wiring().time.clock.after(caller.wiring().traffic.paths.patience(None).timeout());
        let completing = outlasting(self.complete(newcomer, informant));
        if let Some(sid) = sid {
            let silent =
                |_| Err(CallError::new(ErrorKind::DeadlineExceeded, "the added node has not answered in time"));
            replies.record(sid, timeout_at(caller.time_limit().instant(), completing).await.unwrap_or_else(silent));
        } else {
            // The added node need not run. It then gets the group by a comparison.
            let _ = timeout_at(patience.min(caller.time_limit().instant()), completing).await;
        }
        Ok(replies)
    }

    /// Calls the members until none objects.
    async fn make(&mut self, caller: &Caller) -> Result<GroupReply, CallError> {
        let is_called = self.members.contains(&caller.wiring().me.key());
        let mut restamps = 0;
        loop {
            self.order.is_late = restamps == MAX_RESTAMPS;
            self.defer(None).await;
            let mut objection = None;
            // This node may have lost its view meanwhile. The edit is under way all the same, so the members have to answer for it.
            if self.includes_self
                && !is_called
                && let Err(why) = caller.call_local("groups", "edit", self.ordered(&self.order)).await
                && why.kind != ErrorKind::UnknownGroup
            {
                objection = Some(objection_in(&why).ok_or(why)?);
            }
            let replies = self.call(caller, &self.members, &mut objection).await?;
            let Some(after) = objection else { return Ok(replies) };
            self.order = caller.wiring().actors.groups.deliver(StampAgain { order: self.order.clone(), after }).await?;
            restamps += 1;
        }
    }

    /// Calls some nodes, and leaves the edit for the silent ones. It stops at the first objection.
    async fn call(
        &self,
        caller: &Caller,
        nodes: &Arc<Group>,
        objection: &mut Option<u64>,
    ) -> Result<GroupReply, CallError> {
        let remote = Remote::new("groups", "edit");
        let answers = call_all_members(caller, &self.among, nodes, &remote, self.ordered(&self.order)).await?;
        let plain = groups_call(self.method(), self.arguments.clone());
        let is_large = self.large.is_some();
        let plainly = |member: Member| {
            let call = plain.clone();
            async move {
                caller.call_on(&member.node, call).await.map(|set| if is_large { Value::Null.into() } else { set })
            }
        };
        let answers = or_else_directly(answers, nodes, CallError::lacks_method, |reply| reply, plainly).take_while(
            |(_, reply)| {
                if let Err(why) = reply
                    && !self.order.is_late
                {
                    *objection = objection_in(why).max(*objection);
                }
                ready(objection.is_none())
            },
        );
        let mut replies = record_all(&self.scope, nodes, answers).await;
        if let Some((set, _)) = &self.large {
            for answer in replies.values.values_mut() {
                // clones of an object share its memory
                answer.clone_from(set);
            }
        }
        let silent = nodes.among(replies.errors.iter().filter(|(_, why)| is_missed(why)).map(|(sid, _)| sid));
        if !silent.is_empty() {
            self.defer(Some(&silent)).await;
        }
        Ok(replies)
    }

    /// Returns the node that the edit adds, if it needs the whole group.
    fn newcomer(&self, before: &Group, replies: &GroupReply) -> Option<NodeAddr> {
        let Edit::Add(gid, node) = &self.edit else { return None };
        let answer = self.members.sid_of(&node.key()).and_then(|sid| replies.values.get(sid));
        // a node that the caller had only added locally has made a group of itself
        let is_alone = |view: &Value| before.len() > 1 && view.as_object().is_some_and(|view| view.len() == 1);
        let has_group = before.contains(&node.key()) && answer.is_some_and(|view| !is_alone(view));
        let is_made = !replies.values.is_empty() && (self.among == *gid || self.among.is_all());
        (self.is_of_operator || is_made && !has_group).then(|| node.clone())
    }

    /// Returns a node that holds the group with the edit: this one if it was called, because the view of an outsider may be old.
    fn informant(&self, replies: &GroupReply) -> Option<NodeAddr> {
        let is_added = |member: &Member| matches!(&self.edit, Edit::Add(_, node) if node.key() == member.nid);
        let me = self.scope.caller().wiring().me.key();
        let answered = replies.values.keys().filter_map(|sid| self.members.get(sid.as_str()));
        answered.min_by_key(|member| (is_added(member), member.nid != me)).map(|member| member.node.clone())
    }

    /// Calls the followers and the members that have come meanwhile, and gives the group to the added node. Of two nodes that are added at
    /// once, one is therefore seen by the caller of the other.
    async fn complete(mut self, newcomer: Option<NodeAddr>, informant: Option<NodeAddr>) -> Reply {
        let caller = self.scope.caller().on_its_own();
        let me = caller.wiring().me.key();
        let now = caller.members(&self.among).await.unwrap_or_default();
        let added = newcomer.as_ref().map(NodeAddr::key);
        let is_new =
            |member: &Member| !self.members.contains(&member.nid) && Some(member.nid) != added && member.nid != me;
        let later =
            if matches!(self.edit, Edit::Add(..) | Edit::Rem(..)) { now.only(is_new) } else { Group::default() };
        let later = Arc::new(united(later, &self.followers.only(is_new)));
        self.order.is_late = true;
        let calling = async {
            if !later.is_empty() {
                // Those that miss this get the edit by a comparison.
                let _ = self.call(&caller, &later, &mut None).await;
            }
        };
        let admitting = async {
            match &newcomer {
                Some(node) => self.admit(&caller, node, informant.as_ref()).await,
                None => Ok(Value::Null.into()),
            }
        };
        futures_util::future::join(calling, admitting).await.1
    }

    /// Gives an added node the whole group.
    async fn admit(&self, caller: &Caller, node: &NodeAddr, informant: Option<&NodeAddr>) -> Reply {
        let gid = self.edit.gid();
        let question = vec![self.order.to_value(), gid.as_str().into()];
        let described =
            caller.call_on(informant.unwrap_or(&caller.wiring().me), groups_call("describe", question.clone())).await;
        let roster = match described.map(Answer::into_value) {
            Ok(roster) => roster,
            Err(_) => caller.call_local("groups", "describe", question).await?,
        };
        match caller.call_on(node, groups_call("receive", vec![self.order.to_value(), roster])).await {
            Err(why) if why.lacks_method() && self.is_of_operator => {
                let entry = caller.wiring().actors.groups.deliver(Configuration(gid.clone())).await??;
                caller.call_on(node, groups_call("put", vec![entry.config.to_value(), entry.members.to_value()])).await
            }
            reply => reply,
        }
    }

    /// Leaves the edit for the members that are away before it is made, or afterwards for those that were `silent`.
    async fn defer(&self, silent: Option<&Group>) {
        let caller = self.scope.caller().on_its_own();
        if caller.wiring().actors.membership.is_none() {
            return;
        }
        let method = if self.is_of_operator && self.method() == "add" { "admit" } else { self.method() };
        let subject = match &self.edit {
            Edit::Add(_, node) => node.to_value(),
            Edit::Rem(_, key) => key.as_str().into(),
            Edit::Put(..) | Edit::Del(_) => Value::Null,
        };
        let nids = |silent: &Group| {
            Vec::from_iter(silent.iter().map(|(_, member)| Value::from(member.nid.to_string()))).into()
        };
        let mut late = self.order.clone();
        late.is_late = true;
        let gid = self.edit.gid().as_str().into();
        let mut arguments =
            vec![self.among.as_str().into(), method.into(), gid, subject, silent.map_or(Value::Null, nids)];
        arguments.extend(self.ordered(&late));
        // The members say what is wrong with the arguments.
        let _ = caller.call_local("membership", "defer", arguments).await;
    }

    fn method(&self) -> &'static str {
        match self.edit {
            Edit::Put(..) => "put",
            Edit::Add(..) => "add",
            Edit::Rem(..) => "rem",
            Edit::Del(_) => "del",
        }
    }

    /// Returns the arguments of `groups.edit`.
    fn ordered(&self, order: &Order) -> Vec<Value> {
        let argument = |index: usize| self.arguments.get(index).cloned().unwrap_or_default();
        match (&self.large, self.method()) {
            (Some((_, text)), _) => vec![order.to_value(), "take".into(), argument(0), text.clone().into()],
            (None, "add") if self.is_of_operator => vec![order.to_value(), "enroll".into(), argument(0), argument(1)],
            (None, method) => vec![order.to_value(), method.into(), argument(0), argument(1)],
        }
    }
}

/// Returns the nodes of one set, and those of another that it lacks.
fn united(mut set: Group, other: &Group) -> Group {
    for (_, member) in other.iter() {
        if !set.contains(&member.nid) {
            set.add(member.node.clone());
        }
    }
    set
}

/// Returns the members that are called for the add of a node, which gets the whole group instead.
fn without(members: &Group, added: &NodeAddr) -> Arc<Group> {
    Arc::new(members.only(|member| !member.node.is_same_node(added)))
}

fn groups_call(method: &str, arguments: Vec<Value>) -> Call {
    Call::new(Gid::local(), "groups", method, arguments)
}

/// Returns whether a member that gave this error may lack a change that it would take.
fn is_missed(why: &CallError) -> bool {
    !why.is_answer() || matches!(why.kind, ErrorKind::Busy | ErrorKind::DeadlineExceeded | ErrorKind::Stopping)
}

/// Returns the set of a put as the members will have it, and its text, if it is large and has one.
fn large_set(edit: &Edit) -> Option<(Value, Text)> {
    let Edit::Put(config, NodeSet::Nodes(set)) = edit else { return None };
    // each member adds itself to `all`, so that the answers may differ
    if config.gid.is_all() || set.len() <= MAX_AS_VALUE {
        return None;
    }
    let set = set.clone().in_written_order();
    Some((set.to_value(), set.to_text()?))
}
