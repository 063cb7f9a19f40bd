//! Drives the [flow](chinwag_protocol::rumor::flow) of each group, which decides when rumors start and are run.

use actix::{Context, Handler};
use chinwag_protocol::{
    call::{self, Call, CallError, ErrorKind, Rights},
    group::{Entry, Group, Member},
    identity::{Gid, Nid},
    peer::Method,
    rumor::{
        Step,
        flow::{Question, Reply},
    },
};

use super::{
    actor::{Gossip, left_group},
    broadcasting::too_far_behind,
    group::GroupMachines,
    host::{FlowInput, FlowOutput, NewRumor, client_of},
    performing::report_outcome,
    questions,
    timers::TimerKind,
};
use crate::{
    cluster::events::Event,
    request::{Request, Response, ready, value},
    runtime::errors::stopping,
    wiring::messages::Returned,
};

impl Gossip {
    /// Gives the flow of a group an input, and carries out all that follows.
    pub(super) fn drive_flow(&self, gid: &Gid, input: FlowInput) -> Result<(), CallError> {
        let driven = self.drive(gid, |group, entry, _, _| {
            self.tell_flow(gid, group, entry, input);
            Ok(())
        });
        driven.map(drop)
    }

    /// Gives the flow of `gid` the end of a timer or a question, unless the group has been deleted since.
    pub(super) fn report_to_flow(&self, gid: &Gid, instance: u64, input: FlowInput) {
        if self.shared.is_current(gid, instance) {
            let _ = self.drive_flow(gid, input);
        }
    }

    /// Gives the flow an input while its group is being driven.
    pub(super) fn tell_flow(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry, input: FlowInput) {
        let output = group.with_flow(entry, &self.inbox, &self.liveness, |flow, context| flow.handle(context, input));
        if let Some(output) = output {
            self.carry_out_for_flow(gid, group, entry, output);
        }
    }

    /// Carries out all that the flow has to do now.
    pub(super) fn poll_flow(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry) {
        while let Some(output) = group.with_flow(entry, &self.inbox, &self.liveness, |flow, context| flow.poll(context))
        {
            self.carry_out_for_flow(gid, group, entry, output);
        }
    }

    /// Runs or reports the rumors that wait in a group that is gone.
    pub(super) fn end_flow(&self, gid: &Gid, group: &mut GroupMachines) {
        while let Some((origin, step)) = group.next_step_after_stay(self.state.now()) {
            match step {
                Step::Perform(rumor) => self.perform_received(gid, group, &Group::default(), rumor),
                Step::Skip(rumor) => skip(group, rumor),
                Step::Gap(missed) => self.report_gap(gid, origin, missed),
            }
        }
    }

    fn report_gap(&self, gid: &Gid, origin: Nid, missed: u64) {
        self.caller.wiring().reports.rumors_missed(gid, &origin.sid(), missed);
        self.liveness.notify(Event::Gap { gid: gid.clone(), origin, missed });
    }

    fn carry_out_for_flow(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry, output: FlowOutput) {
        match output {
            FlowOutput::Perform(rumor) => self.perform_received(gid, group, &entry.members, rumor),
            FlowOutput::Skip(rumor) => skip(group, rumor),
            FlowOutput::Gap { origin, missed } => self.report_gap(gid, origin, missed),
            FlowOutput::Seek(id) => {
                let mut outputs = Vec::new();
                group.seek(entry, &self.state, &id, &mut outputs);
                self.carry_out(gid, group, entry, outputs);
            }
            FlowOutput::SeekAmongMembers(id) => {
                let mut outputs = Vec::new();
                group.seek_among_members(entry, &self.state, &id, &mut outputs);
                self.carry_out(gid, group, entry, outputs);
            }
            // the sender has not given up, because it runs on this thread
            FlowOutput::Start(own) => drop(own.start.send(self.start(group, entry, own.broadcast))),
            FlowOutput::Refuse(own) => drop(own.start.send(ready(Err(too_far_behind())))),
            FlowOutput::Ask { to, question } => self.ask(gid, group, entry, to, question),
            FlowOutput::LeftBehind(member) => {
                let sid = member.sid();
                let stall_time = self.state.settings.stall_time;
                log::warn!(
                    target: "chinwag::gossip", sid:% = sid;
                    "the rumors of {gid} no longer wait for {sid}, which has made no progress for {stall_time:?}; it may miss some"
                );
            }
            FlowOutput::Timer(after) => self.set_timer(gid, group, TimerKind::Flow, after),
        }
    }

    fn ask(&self, gid: &Gid, group: &GroupMachines, entry: &Entry, to: Nid, question: Question) {
        let timeout = group.request_timeout(Method::Pull, &self.state);
        let reply = match group.address_of(&to, &entry.members).or_else(|| self.address_in_cluster(to)) {
            Some(node) => {
                questions::ask(&self.state, self.caller.wiring(), Member { nid: to, node }, gid, question, timeout)
            }
            None => ready(Err(left_group())),
        };
        let gid = gid.clone();
        let instance = group.instance;
        let asked = self.state.now();
        self.shared.questions.borrow_mut().get_or_insert_default().push(Box::pin(async move {
            let reply = questions::read_reply(question, reply.await);
            (gid, instance, FlowInput::Answered { from: to, question, asked, reply })
        }));
        self.wake();
    }

    fn answer_question(&self, call: Call) -> call::Reply {
        if !call.context.rights.has(Rights::PROTOCOL) {
            let why = format!("{call} is refused: only nodes of the cluster make this call");
            return Err(CallError::new(ErrorKind::Forbidden, why));
        }
        let (gid, from, question) = questions::read_question(call)?;
        // it may not know yet that these rumors are not due to it
        if matches!(question, Question::Positions { .. }) && self.state.rosters.borrow().has_removed(&gid, &from) {
            return Err(CallError::new(ErrorKind::UnknownGroup, format!("the sender is no longer a member of {gid}")));
        }
        let (reply, _) = self.drive(&gid, |group, entry, state, _| {
            if matches!(question, Question::Progress { .. }) && !group.is_in_group() {
                return Err(CallError::new(ErrorKind::UnknownGroup, format!("this node is no member of {gid}")));
            }
            let reply = group
                .with_flow(entry, &self.inbox, &self.liveness, |flow, context| flow.respond(context, from, question));
            let Reply::Behind(begun) = reply else { return Ok(reply) };
            // a handler that ends is progress, too
            let unfinished = self.inbox.unfinished(client_of(Some(from), &entry.members, state.nid)) as u64;
            Ok(Reply::Behind(begun.wrapping_mul(1 << 16).wrapping_add(unfinished)))
        })?;
        if matches!(question, Question::Progress { .. }) && self.caller.wiring().stage.is_stopping() {
            return Err(stopping(&"gossip.progress"));
        }
        questions::write_reply(reply)
    }
}

/// Drops a rumor that a gap has counted.
fn skip(group: &mut GroupMachines, rumor: NewRumor) {
    group.reserve(&rumor.id);
    report_outcome(rumor.outcome, value(()));
}

impl Handler<Request> for Gossip {
    type Result = Response;

    fn handle(&mut self, request: Request, _: &mut Context<Gossip>) -> Response {
        Response::Now(self.answer_question(request.call))
    }
}

impl Handler<Returned> for Gossip {
    type Result = ();

    fn handle(&mut self, _: Returned, _: &mut Context<Gossip>) {
        let gids = Vec::from_iter(self.shared.groups.borrow().keys().cloned());
        for gid in gids {
            // a deleted group has missed nothing
            let _ = self.drive_flow(&gid, FlowInput::Returned);
        }
    }
}
