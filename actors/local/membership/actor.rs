//! The actor that drives the membership protocol.

use std::{cell::RefCell, rc::Rc, time::Duration};

use actix::{Actor, AsyncContext, Context, Handler, Message, ResponseFuture, SpawnHandle};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    group::Member,
    identity::{Gid, Nid},
    join::Joining,
    lifecycle::FAREWELL_TIME,
    member_list::Known,
    peer::{self, Body, Entry, Outgoing, Stated},
    swim::{Claim, ClusterId, Input, Status, Swim, Update},
    value::Value,
};
use futures_util::FutureExt as _;

use super::{
    state::{MembershipState, Owned, SharedMembership},
    wire,
};
use crate::{
    cluster::events::Events,
    local::{gossip::GossipState, groups::map::follow},
    request::{FromPeer, Request, Response, value},
    runtime::{
        errors::unknown_method,
        owner::Published,
        supervise::{Deliver, Delivery, Supervised},
    },
    wiring::{
        caller::Caller,
        messages::{Enter, Farewell, GroupChanged, Inputs, LatestLife, Observed, PeersWith, Subscribe},
        state::NodeState,
    },
};

/// The longest time that a leaving node waits until the first peers have its farewell.
pub const FAREWELL: Duration = FAREWELL_TIME;

/// The actor that drives the membership protocol.
pub(crate) struct Membership {
    pub(super) state: Rc<NodeState>,
    pub(super) handle: ActorHandle,
    pub(super) membership: SharedMembership,
    pub(super) gossip: Rc<GossipState>,
    /// The last group whose hash a probe carried or skipped. See `gossip_hashes.rs`.
    pub(super) last_hashed_group: RefCell<Gid>,
    /// When the next timer is due, and the handle of the actor's timer.
    timer: Option<(Duration, SpawnHandle)>,
}

/// What the tasks of membership use to reach the actor and the node's services.
#[derive(Clone)]
pub(super) struct ActorHandle {
    pub caller: Caller,
    actor: Supervised<Membership>,
}

impl ActorHandle {
    /// Sends a message to the actor of membership.
    pub(super) fn ask<M>(&self, message: M) -> Delivery<M::Result>
    where
        Supervised<Membership>: Deliver<M>,
        M: Message,
    {
        self.actor.deliver(message)
    }
}

/// Creates the state that outlives the actor, or `None` if membership is off.
pub(crate) fn create_state(state: &NodeState, owned: Owned) -> Option<SharedMembership> {
    let settings = &state.settings.membership;
    if !settings.on {
        return None;
    }
    match Swim::new(state.nid, state.incarnation, settings.detection.clone()) {
        Ok(mut swim) => {
            // nobody has accused this process yet, so there are no outputs
            let _ = swim.note_reached(Duration::ZERO);
            if let Some(returning) = &state.returning {
                swim.return_to_cluster(&returning.cluster);
            }
            let given = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
            // a stand-in that only says farewell for a lost node is acquainted, founds nothing, and needs no id
            let is_stand_in = state.acquainted.is_some() && state.founded.borrow().is_empty();
            // a former process may have ended before it stored its id or heard from a member
            let has_met_nobody = state.returning.as_ref().is_none_or(|returning| returning.lives.is_empty());
            if given.len() > 1 && has_met_nobody && !is_stand_in {
                swim.take_cluster(ClusterId::of_members(given.digest()));
            }
            Some(Rc::new(Published::owned(MembershipState::new(swim, state, owned))))
        }
        Err(why) => {
            log::error!(target: "chinwag::membership", cause:% = why; "membership does not start: {why}");
            None
        }
    }
}

/// The kind of message in which a peer has sent an entry.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum EntrySource {
    Request,
    Answer,
}

impl Membership {
    pub(crate) fn new(
        state: Rc<NodeState>,
        caller: Caller,
        actor: Supervised<Membership>,
        membership: SharedMembership,
        gossip: Rc<GossipState>,
    ) -> Membership {
        Membership {
            state,
            handle: ActorHandle { caller, actor },
            membership,
            gossip,
            last_hashed_group: RefCell::new(Gid::all()),
            timer: None,
        }
    }

    /// Passes the changes that operators made, and then `inputs`, to the state machine, and carries out its outputs.
    pub(super) fn drive(&mut self, inputs: impl IntoIterator<Item = Input<Nid>>, context: &mut Context<Membership>) {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        self.apply_inputs(&mut membership, inputs);
        self.finish(&mut membership, context);
    }

    /// Like [`drive`](Self::drive), but the caller calls [`finish`](Self::finish) itself.
    pub(super) fn apply_inputs(&self, membership: &mut MembershipState, inputs: impl IntoIterator<Item = Input<Nid>>) {
        let changes = membership.operator_changes(&self.state);
        self.adopt_later_life(membership);
        self.read_clock(membership);
        for input in changes.into_iter().chain(inputs) {
            let now = self.state.now();
            let outputs = self.state.chance(|chance| membership.swim.handle(now, input, chance));
            self.carry_out_all(membership, outputs);
        }
        let is_refused = false;
        self.correct_life(membership, is_refused);
    }

    /// Tells the state machine the time of day, which may have been set since the last input.
    pub(super) fn read_clock(&self, membership: &mut MembershipState) {
        let now = self.state.now();
        membership.swim.set_clock(now, time_of_day(&self.state));
    }

    /// Abandons a life that a wrong clock has made too late.
    pub(super) fn correct_life(&self, membership: &mut MembershipState, is_refused: bool) {
        let before = membership.swim.incarnation().life;
        let outputs = membership.swim.correct_life(self.state.now(), is_refused);
        let life = membership.swim.incarnation().life;
        if life < before {
            log::warn!(
                target: "chinwag::membership",
                "this node was started with a clock that was {} s ahead: it continues as life {life}", (before - life) / 1_000
            );
            membership.owned.standing.lower_life(life);
            self.state.touch();
        }
        self.carry_out_all(membership, outputs);
    }

    /// Adopts the later of the lives that gossip and membership state. Peers may know a later life of this node from an
    /// earlier run.
    fn adopt_later_life(&self, membership: &mut MembershipState) {
        let life = self.state.standing.life();
        if life > membership.swim.incarnation().life {
            let outputs = membership.swim.adopt(self.state.now(), life);
            self.carry_out_all(membership, outputs);
        }
    }

    /// Brings the groups and their services up to date, among other effects of a change. Call it after each change of the state machine.
    pub(super) fn finish(&mut self, membership: &mut MembershipState, context: &mut Context<Membership>) {
        self.settle_groups(membership);
        let changes = membership.owned.groups.take_service_changes();
        if !changes.is_empty() {
            // This fails if the node has ended.
            crate::runtime::task::spawn(follow(self.handle.caller.wiring().actors.clone(), changes, None).map(drop));
        }
        self.state.standing.hear_of_life(membership.swim.incarnation().life);
        let seen = (membership.swim.view_hash(), membership.swim.cluster());
        if std::mem::replace(&mut membership.saved, seen) != seen {
            self.state.touch();
        }
        let most = self.state.settings.membership.detection.members;
        let is_full = membership.swim.turned_away() > 0 && membership.swim.is_full();
        if is_full && !std::mem::replace(&mut membership.warned_full, true) {
            log::warn!(target: "chinwag::membership", "the member list is full: this node adds no member beyond {most}");
        }
        let is_out_of_reach = membership.swim.is_out_of_reach(self.state.now());
        if !std::mem::replace(&mut membership.is_out_of_reach, is_out_of_reach) && is_out_of_reach {
            log::error!(
                target: "chinwag::membership",
                "this node reaches its members, but none reaches it at {}, so they remove it until one does; if the address of this \
                 machine has changed, restart the node with the new one (--ip or --advertise), or else check the firewall",
                self.state.me
            );
        }
        membership.owned.standing.set_unheard(membership.swim.has_unheard());
        membership.notice_lost_seeds(&self.state);
        membership.notice_reprobing();
        self.tend_facts(membership);
        self.publish(membership);
        membership.bursts.get_mut().log_due(self.state.now());
        self.enter_all(membership);
        self.hand_off(membership);
        self.compare_rosters(membership);
        self.schedule_timer(membership, context);
    }

    pub(super) fn settle_groups(&self, membership: &mut MembershipState) {
        while membership.settle_groups(self.state.now()) {
            self.apply_inputs(membership, []);
        }
    }

    /// Makes gossip enter `all` as soon as this node has company there. It then runs what is sent afterwards, and treats
    /// what was sent before as old.
    fn enter_all(&self, membership: &mut MembershipState) {
        if membership.entered_all || !self.state.has_company() {
            return;
        }
        membership.entered_all = true;
        let entering = self.handle.caller.wiring().actors.gossip.deliver(Enter { gid: Gid::all(), through: None });
        crate::runtime::task::spawn(async move {
            // Delivery fails if the node has ended.
            let _ = entering.await;
        });
    }

    /// Sets the actor's only timer to the earliest timer of the state machine.
    fn schedule_timer(&mut self, membership: &MembershipState, context: &mut Context<Membership>) {
        let due = membership.next_due();
        if due == self.timer.map(|(at, _)| at) {
            return;
        }
        if let Some((_, timer)) = self.timer.take() {
            context.cancel_future(timer);
        }
        if let Some(at) = due {
            let after = at.saturating_sub(self.state.now());
            self.timer = Some((at, context.run_later(self.state.clock.to_real(after), Membership::run_due_timers)));
        }
    }

    fn run_due_timers(&mut self, context: &mut Context<Membership>) {
        let now = self.state.now();
        if let Some((due, _)) = self.timer.take() {
            self.state.paths.note_timer(now, now.saturating_sub(due));
        }
        let mut due = Vec::new();
        while let Some(timer) = self.membership.borrow_mut().take_due(now) {
            due.push(Input::Timer(timer));
        }
        self.drive(due, context);
    }

    /// Runs `work` in a task and passes the resulting inputs to the state machine.
    pub(super) fn spawn_reporting(&self, work: impl Future<Output = Option<Inputs>> + 'static) {
        let handle = self.handle.clone();
        crate::runtime::task::spawn(async move {
            if let Some(inputs) = work.await {
                // Delivery fails if the node has ended.
                let _ = handle.ask(inputs).await;
            }
        });
    }

    /// What this node states about itself in an answer.
    pub(super) fn stated(&self, membership: &MembershipState) -> Stated {
        let name = self.state.settings.membership.cluster.as_str().into();
        let calls: usize = self.state.admission.limiters().iter().map(|limiter| limiter.held()).sum();
        let messages = self.state.budgets.performing.held();
        let facts = &self.handle.caller.wiring().cluster.facts;
        let calls = u32::try_from(calls + messages).ok();
        facts.note_load(self.state.nid, calls);
        let statement = membership.swim.statement_at(self.state.now());
        Stated { statement, name, facts: Some(facts.hash()), calls, time: Some(self.state.hybrid_clock.reading()) }
    }

    /// Creates a request of this node.
    pub(super) fn request(&self, membership: &MembershipState, body: Body) -> Outgoing {
        let mut stated = self.stated(membership);
        // nobody would believe it, because anybody can send a request in the name of this node
        stated.statement.clock = None;
        peer::Request { from: Some(self.state.sender()), stated, body }.into()
    }

    /// Returns what is known of a member, this node included, except its status.
    pub(super) fn find(&self, membership: &MembershipState, nid: &Nid) -> Option<Known> {
        if *nid != self.state.nid {
            let known = self.state.rosters.borrow().known(membership.address(nid)?.clone());
            let noted = membership.addresses.noted(nid);
            let is_believed = |noted: &&Known| {
                membership.swim.incarnation_of(nid).is_some_and(|believed| believed.life == noted.life)
            };
            return Some(noted.filter(is_believed).cloned().unwrap_or(known));
        }
        let life = membership.swim.incarnation().life;
        let Member { nid, node } = self.state.sender();
        Some(Known { nid, node, life, declared: Some(self.state.declared(life)) })
    }

    /// Creates the entry of a member for a message, or `None` if the member's address is not known.
    pub(super) fn entry(&self, membership: &MembershipState, update: &Update<Nid>) -> Option<Entry> {
        let Known { node, life, declared, .. } = self.find(membership, &update.peer)?;
        let node = wire::address(&node);
        let says = update.claim == Claim::Alive && life == update.incarnation.life;
        Some(Entry { update: *update, node, declared: declared.filter(|_| says) })
    }

    /// Creates this node's own statement that it is alive.
    pub(super) fn own_entry(&self, membership: &MembershipState) -> Option<Entry> {
        let peer = self.state.nid;
        let incarnation = membership.swim.incarnation();
        self.entry(membership, &Update { peer, incarnation, claim: Claim::Alive, by: peer })
    }

    /// Creates the entries of a page. A member with many groups names them itself, when it is first probed.
    pub(super) fn entries(&self, membership: &MembershipState, updates: &[Update<Nid>]) -> Vec<Entry> {
        let entries = updates.iter().filter_map(|update| self.entry(membership, update));
        entries.map(|entry| if entry.has_many_groups() { Entry { declared: None, ..entry } } else { entry }).collect()
    }

    /// Tells the other members which groups a member was started in, if this node knows of its present life already. The machine
    /// emits no news then.
    pub(super) fn tell_groups(&self, membership: &mut MembershipState, peer: Nid, life: u64) {
        let is_known = membership.swim.status(&peer).is_some_and(Status::is_known);
        let known = membership.swim.incarnation_of(&peer).filter(|known| is_known && known.life == life);
        if let Some(incarnation) = known {
            self.queue_news(membership, Update { peer, incarnation, claim: Claim::Alive, by: peer });
        }
    }

    /// Takes inputs, and what a peer says of a member in a request or an answer.
    pub(super) fn take_entry(
        &mut self,
        inputs: Vec<Input<Nid>>,
        about: Option<Box<Entry>>,
        source: EntrySource,
        context: &mut Context<Membership>,
    ) {
        // anybody can send a request in the name of a member
        let own = about
            .as_ref()
            .map(|entry| entry.update)
            .filter(|update| source == EntrySource::Answer && update.by == update.peer);
        let (updates, addresses) = wire::parts(about.into_iter().map(|entry| *entry).collect());
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        let has_declared = membership.note(addresses);
        if let Some(Update { peer, incarnation, .. }) = own
            && has_declared
        {
            self.tell_groups(&mut membership, peer, incarnation.life);
        }
        drop(membership);
        self.drive(inputs.into_iter().chain(updates.into_iter().map(Input::Told)), context);
    }
}

/// Returns the time of day in the unit of lives.
pub(super) fn time_of_day(state: &NodeState) -> u64 {
    let micros = state.time_of_day();
    micros / 1_000
}

impl Actor for Membership {
    type Context = Context<Membership>;

    /// Starts, or continues after a panic.
    fn started(&mut self, context: &mut Context<Membership>) {
        let started = std::mem::replace(&mut self.membership.borrow_mut().started, true);
        let created = (!started).then(|| self.declare_own_groups());
        self.drive((!started).then_some(Input::Start), context);
        let joins =
            self.membership.borrow().joining.steps().is_active() || !self.state.settings.membership.groups.is_empty();
        if let Some(created) = created
            && joins
        {
            self.begin_joining(created);
        } else if !joins {
            self.membership.borrow_mut().advance(Joining::skip_steps);
            if !started {
                // it may have to ask the members that have left
                let has_joined = false;
                self.begin_settling(has_joined);
            }
        }
    }
}

/// The methods of the service.
pub(crate) const METHODS: [&str; 11] =
    ["defer", "follows", "join", "leave", "list", "look", "rejoin", "remove", "subscribe", "tag", "unsubscribe"];

impl Handler<FromPeer> for Membership {
    type Result = Response<peer::Answer>;

    fn handle(&mut self, request: FromPeer, context: &mut Context<Membership>) -> Response<peer::Answer> {
        self.respond(request, context).unwrap_or_else(|error| Response::Now(Err(error)))
    }
}

impl Handler<Request> for Membership {
    type Result = Response;

    fn handle(&mut self, request: Request, context: &mut Context<Membership>) -> Response {
        if request.call.is_protocol() {
            return Response::Now(match request.call.method.as_str() {
                wire::SETTLED => self.report().and_then(value),
                wire::COLLECT => self.collect(&request.call.arguments, context).and_then(value),
                wire::ROSTERS => {
                    return self.answer_rosters(&request.call, context).unwrap_or_else(|why| Response::Now(Err(why)));
                }
                _ => self.take_rumor(&request.call, context).and_then(|()| value(Value::Null)),
            });
        }
        let argument = request.call.arguments.first().unwrap_or(&Value::Undefined);
        match request.call.method.as_str() {
            "list" => Response::Now(value(self.list())),
            "look" => {
                self.state.seeds.outdate();
                self.membership.borrow_mut().advance(Joining::hurry);
                Response::Now(value(Value::Null))
            }
            "subscribe" => Response::Now(self.subscribe(argument, request.origin())),
            "tag" => {
                let set = self.set_tag(&request.call.arguments);
                self.drive([], context);
                Response::Now(set.and_then(|()| value(Value::Null)))
            }
            "follows" => {
                let id = argument.as_str().unwrap_or_default();
                Response::Now(value(self.membership.borrow().subscriptions.contains_key(id)))
            }
            "unsubscribe" => {
                let id = argument.as_str().unwrap_or_default();
                let ended = self.membership.borrow_mut().subscriptions.remove(id);
                let shown: String = id.chars().take(64).collect();
                Response::Now(match ended {
                    Some(_) => value(id),
                    None => Err(CallError::new(ErrorKind::NotFound, format!("no subscription is named {shown:?}"))),
                })
            }
            "defer" => {
                let deferred = self.defer(&request);
                self.drive([], context);
                deferred.unwrap_or_else(|why| Response::Now(Err(why)))
            }
            "remove" => Response::Now(self.remove(argument, context).and_then(|()| value(Value::Null))),
            "join" => self.join_once(argument).unwrap_or_else(|why| Response::Now(Err(why))),
            "rejoin" => {
                self.rejoin(context);
                Response::Now(value(Value::Null))
            }
            "leave" => {
                let leaving = self.leave(context);
                Response::Later(Box::pin(async move {
                    leaving.await;
                    value(Value::Null)
                }))
            }
            other => Response::Now(Err(unknown_method("membership", other))),
        }
    }
}

impl Handler<Inputs> for Membership {
    type Result = ();

    fn handle(&mut self, Inputs { inputs, about }: Inputs, context: &mut Context<Membership>) {
        self.take_entry(inputs, about, EntrySource::Answer, context);
    }
}

impl Handler<Observed> for Membership {
    type Result = ();

    fn handle(&mut self, observed: Observed, context: &mut Context<Membership>) {
        match observed {
            Observed::Inputs(inputs) => self.handle(inputs, context),
            Observed::Cluster(stated) => _ = self.membership.borrow_mut().swim.relate(&stated, true),
            Observed::RoundTrip(took) => self.membership.borrow_mut().swim.note_round_trip(took),
            Observed::Event(event) => self.membership.borrow().notify(event),
            Observed::Stop(stamp) => _ = self.membership.borrow_mut().self_removal.get_or_insert(stamp),
        }
    }
}

impl Handler<PeersWith> for Membership {
    type Result = actix::MessageResult<PeersWith>;

    fn handle(&mut self, PeersWith(wanted): PeersWith, _: &mut Context<Membership>) -> Self::Result {
        let membership = self.membership.borrow();
        let peers = membership.swim.peers().filter(|(_, status, _)| *status == wanted);
        actix::MessageResult(peers.map(|(nid, _, _)| nid).collect())
    }
}

impl Handler<LatestLife> for Membership {
    type Result = u64;

    fn handle(&mut self, _: LatestLife, _: &mut Context<Membership>) -> u64 {
        let swim = &self.membership.borrow().swim;
        swim.peers().map(|(_, _, incarnation)| incarnation.life).fold(swim.incarnation().life, u64::max)
    }
}

impl Handler<GroupChanged> for Membership {
    type Result = ();

    fn handle(&mut self, GroupChanged { spawned }: GroupChanged, context: &mut Context<Membership>) {
        self.drive(spawned.map(Input::Answered), context);
    }
}

impl Handler<Subscribe> for Membership {
    type Result = Result<Events, CallError>;

    fn handle(&mut self, Subscribe(client): Subscribe, _: &mut Context<Membership>) -> Self::Result {
        self.membership.borrow_mut().subscribe(client)
    }
}

impl Handler<Farewell> for Membership {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Farewell, context: &mut Context<Membership>) -> Self::Result {
        if let Some(saving) = &self.state.saving {
            // after a restart, the node joins through the members that it has now
            saving.freeze();
        } else {
            self.membership.borrow_mut().self_removal.get_or_insert_with(|| self.state.self_removal_stamp());
        }
        let leaving = self.leave(context);
        let membership = self.membership.clone();
        Box::pin(async move {
            leaving.await;
            membership.borrow_mut().end();
        })
    }
}
