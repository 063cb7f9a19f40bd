//! Drives the [flow](chinwag_protocol::rumor::flow) of each group, which decides when rumors start, and when missing ones are given up.

use std::time::Duration;

use actix::{Context, Handler};
use chinwag_protocol::{
    call::{self, Call, CallError, ErrorKind, Rights},
    group::{Entry, Member},
    identity::{Gid, Nid},
    path::Outcome,
    rumor::flow::{Question, Reply},
};

use super::{
    actor::Gossip,
    broadcasting::too_far_behind,
    group::GroupMachines,
    host::{FlowInput, FlowOutput, client_of},
    pending::EndedQuestion,
    questions,
    timers::TimerKind,
};
use crate::{
    request::{Request, Response, ready, value},
    runtime::errors::stopping,
};

/// The least time for which an origin waits for the clock of a member. The first rumor of a group whose other members do not exist takes
/// this long. A guess.
const MIN_CLOCK_TIMEOUT: Duration = Duration::from_millis(300);

impl Gossip {
    /// Gives the flow of a group an input, and carries out all that follows.
    pub(super) fn drive_flow(&self, gid: &Gid, input: FlowInput) -> Result<(), CallError> {
        let driven = self.drive(gid, |group, entry, state, _| {
            if matches!(input, FlowInput::Submitted { .. }) {
                group.read_edits(gid, state);
            }
            group.with_flow(entry, &self.inbox, &self.liveness, |flow, context| flow.handle(context, input));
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

    /// Carries out all that the flow has to do now.
    pub(super) fn poll_flow(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry) {
        while let Some(output) = group.with_flow(entry, &self.inbox, &self.liveness, |flow, context| flow.poll(context))
        {
            self.carry_out_for_flow(gid, group, entry, output);
        }
    }

    fn carry_out_for_flow(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry, output: FlowOutput) {
        match output {
            FlowOutput::Fetch { holder, stream, sequences } => {
                let mut outputs = Vec::new();
                group.with_machine(entry, &self.state, |machine, context| {
                    machine.fetch(context, holder, stream, sequences, &mut outputs);
                });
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

    fn ask(&self, gid: &Gid, group: &GroupMachines, entry: &Entry, to: Nid, question: Question<Nid>) {
        let timeout = match question {
            Question::Clock => MIN_CLOCK_TIMEOUT.max(self.state.paths.patience(Some(to)).first_answer()),
            _ => group.request_timeout(),
        };
        // An origin that has failed is asked, too. Only a refused connection shows that it has ended, and is not cut off.
        let address = group.address_of(&to, &entry.members).or_else(|| self.address_in_cluster(to));
        let reply = address.or_else(|| self.liveness.last_address(&to)).map(|node| {
            questions::ask(&self.state, self.caller.wiring(), Member { nid: to, node }, gid, &question, timeout)
        });
        let ended = EndedQuestion {
            gid: gid.clone(),
            instance: group.instance,
            to,
            question,
            asked: self.state.now(),
            reply: None,
        };
        self.shared.questions.borrow_mut().get_or_insert_default().push(Box::pin(async move {
            match reply {
                Some(reply) => EndedQuestion { reply: Some(reply.await), ..ended },
                None => ended,
            }
        }));
        self.wake();
    }

    pub(super) fn question_ended(&self, EndedQuestion { gid, instance, to, question, asked, reply }: EndedQuestion) {
        match (&question, &reply) {
            (Question::Clock, Some(Ok(answer))) => {
                if let Some(reading) = questions::read_clock(&answer.clone().into_value()) {
                    self.state.hybrid_clock.hear_answer(to, asked, reading);
                }
            }
            (Question::Clock, Some(Err(why))) if Outcome::of_error(why) == Outcome::Unsupported => {
                // a deleted group has no reference nodes
                let _ = self.drive(&gid, |group, entry, _, _| {
                    group.note_reference_node(to, &entry.members);
                    Ok(())
                });
            }
            _ => {}
        }
        let reply = reply.map_or(Reply::Silent, |reply| questions::read_reply(&question, reply));
        self.report_to_flow(&gid, instance, FlowInput::Answered { from: to, question, reply });
    }

    fn answer_question(&self, call: Call) -> call::Reply {
        if !call.context.rights.has(Rights::PROTOCOL) {
            let why = format!("{call} is refused: only nodes of the cluster make this call");
            return Err(CallError::new(ErrorKind::Forbidden, why));
        }
        if call.method == "clock" {
            self.state.hybrid_clock.hear(call.arguments.first().and_then(questions::read_clock));
            return value(self.state.hybrid_clock.reading().to_string());
        }
        let (gid, from, question) = questions::read_question(call)?;
        let is_about_asker = !matches!(question, Question::Holds { .. });
        let (reply, _) = self.drive(&gid, |group, entry, state, _| {
            if is_about_asker && !group.machine.is_in_group() {
                return Err(CallError::new(ErrorKind::UnknownGroup, format!("this node is no member of {gid}")));
            }
            let reply = group
                .with_flow(entry, &self.inbox, &self.liveness, |flow, context| flow.respond(context, from, &question));
            let Reply::Behind(begun) = reply else { return Ok(reply) };
            // a handler that ends is progress, too
            let unfinished = self.inbox.unfinished(client_of(Some(from), &entry.members, state.nid)) as u64;
            Ok(Reply::Behind(begun.wrapping_mul(1 << 16).wrapping_add(unfinished)))
        })?;
        if is_about_asker && self.caller.wiring().stage.is_stopping() {
            return Err(stopping(&"gossip.progress"));
        }
        questions::write_reply(reply)
    }
}

impl Handler<Request> for Gossip {
    type Result = Response;

    fn handle(&mut self, request: Request, _: &mut Context<Gossip>) -> Response {
        Response::Now(self.answer_question(request.call))
    }
}
