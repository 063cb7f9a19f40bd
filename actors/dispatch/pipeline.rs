//! The four steps of a call.

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    rc::Rc,
    sync::Arc,
};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, MAX_DEADLINE, Performed, Rights},
    identity::Gid,
    keys::listed_method,
    packed::Packed,
    peer,
    value::Text,
};
use futures_util::{
    FutureExt as _,
    future::{Either, select},
};
use tokio::time::Instant;

use super::{
    in_turn::IncomingStreams,
    offered::OfferedService,
    rights::{check_rights, check_rights_of_packed},
    route::{Kind, Route},
    table::Table,
};
use crate::{
    cluster::{
        offered::Offered,
        providers::{is_offered, is_unnamed, was_keyed},
    },
    limits::limiter::Permit,
    request::{
        FromPeer, Invoke as _, ReplyFuture, Request, Response, Source,
        form::{Form, ValueForm},
        letters::{Letters, Outcomes},
    },
    runtime::{
        errors::{crashed, deadline_exceeded, has_stopped, unknown_method},
        owner::Published,
        time_limit::{TimeLimit, wait},
    },
    telemetry::{
        meters::{Meter, is_of_dashboard},
        reports::is_missing,
    },
    wiring::{
        caller::Caller,
        messages::Reconcile,
        node_wiring::{Ingress, NodeWiring},
        state::NodeState,
    },
};

/// The services of a group that take writes on a node that is joining, and whose reads wait until they have caught up.
const CATCHING_UP: [&str; 3] = ["counters", "maps", "topics"];

/// Returns a better error for a name that is not in the table, if it knows why the name is gone.
pub(crate) type Explain = Box<dyn Fn(&str) -> Option<CallError>>;

/// Makes a call on a member that offers its actor. The error is the answer if no member does.
pub(crate) type PassOn = fn(Caller, Call, CallError) -> ReplyFuture;

/// Answers the calls of one node, on its thread.
pub(crate) struct Pipeline {
    pub state: Rc<NodeState>,
    pub caller: Caller,
    pub table: Arc<Published<Table>>,
    pub streams: IncomingStreams,
    explain: Explain,
    pass_on: PassOn,
}

/// Where a call goes.
enum Routed {
    /// To a service of this node, and the method with this index.
    Here(Rc<Route>, usize),
    /// To an actor of this node that has no name, and so no route.
    Unnamed(Arc<Offered>),
    /// To a member of the call's group that offers the actor. The error is the answer if none does.
    Member(CallError),
    /// Nowhere yet, because the services of its group start with the first call.
    Unstarted,
}

impl Ingress for Pipeline {
    fn run(self: Rc<Pipeline>, source: Source, request: Request) -> Response {
        match check_rights(&request.call) {
            Err(why) => refuse(why),
            Ok(()) if request.call.is_protocol() => self.answer_peer(request),
            Ok(()) => self.enter(source, request, ValueForm),
        }
    }

    fn run_packed(self: Rc<Pipeline>, source: Source, request: Request, message: Packed) -> Response<Packed> {
        match check_rights_of_packed(&request.call, &message) {
            Err(why) => refuse(why),
            Ok(()) => self.enter(source, request, message),
        }
    }
}

impl Pipeline {
    pub(crate) fn new(
        state: Rc<NodeState>,
        caller: Caller,
        table: Arc<Published<Table>>,
        explain: Explain,
        pass_on: PassOn,
    ) -> Pipeline {
        Pipeline { state, caller, table, streams: IncomingStreams::default(), explain, pass_on }
    }

    /// Admits, routes and invokes a call that its caller may make.
    fn enter<F: Form>(self: Rc<Pipeline>, source: Source, mut request: Request, form: F) -> Response<F::Answer> {
        debug_assert_eq!(request.is_one_way, source == Source::Inbox, "{}", request.call);
        let permit = match self.admit(source, &request.call) {
            Ok(permit) => permit,
            Err(why) => return refuse(why),
        };
        self.state.meters.count_served(1);
        if let Some(id) = &request.call.context.request {
            log::debug!(target: "chinwag::routes", request:% = id; "{id}: {}", request.call);
        }
        let state = self.state.clone();
        let answered = move || {
            if let Some(permit) = permit
                && source == Source::Server
            {
                state.admission.answered(permit);
            }
        };
        let Some(position) = request.call.context.after.take() else { return self.answer(request, form, answered) };
        let pipeline = self.clone();
        self.streams.in_turn(*position, self.state.clock, request, |request| pipeline.answer(request, form, answered))
    }

    fn admit(&self, source: Source, call: &Call) -> Result<Option<Permit>, CallError> {
        match source {
            Source::Server => {
                self.caller.wiring().check_admits(source, call)?;
                self.state.admission.admit_served(call)
            }
            // a call that a handle has made before the node was told to stop is still run
            Source::Handle | Source::Nested => self.state.admission.admit(call),
            Source::Inbox => Ok(None),
        }
    }

    fn route(&self, call: &Call) -> Result<Routed, CallError> {
        if call.gid.is_local()
            && is_unnamed(&call.service)
            && let Some(offered) = self.caller.wiring().offers.find(&call.service)
        {
            if !call.context.rights.has(Rights::CALL) {
                return Err(not_for_readers(call));
            }
            offered.method(&call.method).ok_or_else(|| unknown_method(&call.service, &call.method))?;
            return Ok(Routed::Unnamed(offered));
        }
        let table = self.table.borrow();
        let route = match table.find(&call.gid, &call.service) {
            Ok(route) if call.context.rights.has(Rights::CALL) || matches!(route.kind, Kind::BuiltIn) => route,
            // a reader's right is for the node's own service, and not for whatever has taken its name
            Ok(_) => table.fallback(&call.gid, &call.service).ok_or_else(|| not_for_readers(call))?,
            Err(unknown) if call.gid.is_local() => table.fallback(&call.gid, &call.service).ok_or(unknown)?,
            Err(_) if self.is_unstarted(&call.gid) => return Ok(Routed::Unstarted),
            Err(unknown) if is_offered(&self.caller.wiring().cluster.facts.known(), &call.gid, &call.service) => {
                return Ok(Routed::Member(unknown));
            }
            Err(unknown) => match table.fallback(&call.gid, &call.service) {
                Some(route) => route,
                None if was_keyed(&self.caller.wiring().cluster.facts.known(), &call.gid, &call.service) => {
                    return Ok(Routed::Member(unknown));
                }
                None => return Err(self.point_to_local(unknown, call, &table)),
            },
        };
        let method = route.methods.iter().position(|method| *method == call.method);
        method
            .map(|method| Routed::Here(route.clone(), method))
            .ok_or_else(|| unknown_method(&call.service, &call.method))
    }

    /// Tells the caller of a service that a group lacks how to call one that each member has for itself. `routes.put` on a group makes
    /// such a service. A node outside of the group does not know what the members have.
    fn point_to_local(&self, mut unknown: CallError, call: &Call, table: &Table) -> CallError {
        let gid = &call.gid;
        if unknown.kind != ErrorKind::UnknownService || self.caller.wiring().stage.is_being_built() {
            return unknown;
        }
        if table.has(&Gid::local(), &call.service) {
            unknown.message +=
                &format!(", but has one in local; call it there, or on all members by comm.send of {gid}");
        } else if !self.state.groups.borrow().lists(gid, &self.state.nid) {
            unknown.message +=
                &format!("; to call a service that routes.put has given each member, use comm.send of {gid}");
        }
        unknown
    }

    /// Returns why a call would find no service or method now, if that is so.
    pub(super) fn lacks(&self, call: &Call) -> Option<CallError> {
        self.route(call).err().filter(|why| is_missing(why) && !call.is_protocol())
    }

    /// Whether this node knows a group and has not started its services yet.
    pub(crate) fn is_unstarted(&self, gid: &Gid) -> bool {
        !self.table.borrow().is_running(gid) && self.state.groups.borrow().entry(gid).is_ok()
    }

    /// Starts the services of a group. Resolves as soon as the table has them, because from then on later calls do not wait, and would
    /// overtake a call that waited for the supervisor's answer.
    pub(crate) async fn start_group(&self, gid: Gid) -> Result<(), CallError> {
        let reconciled = self.caller.wiring().actors.lifecycle.deliver(Reconcile(gid.clone()));
        match select(reconciled, pin!(self.until_running(&gid))).await {
            Either::Left((reconciled, _)) => reconciled,
            Either::Right(_) => Ok(()),
        }
    }

    async fn until_running(&self, gid: &Gid) {
        let added = self.table.borrow().added.clone();
        while !self.table.borrow().is_running(gid) {
            added.notified().await;
        }
    }

    /// Returns whether a call has to wait until this node has joined. It would otherwise reach only some members, or find no service.
    fn awaits_members(&self, call: &Call) -> bool {
        let waits_by_itself =
            || CATCHING_UP.contains(&&*call.service) && self.state.groups.borrow().entry(&call.gid).is_ok();
        self.caller.is_joining() && !call.gid.is_local() && !waits_by_itself()
    }

    /// Routes and invokes a call that has been admitted, and calls `answered` when it has its reply.
    fn answer<F: Form>(
        self: Rc<Pipeline>,
        request: Request,
        form: F,
        answered: impl FnOnce() + 'static,
    ) -> Response<F::Answer> {
        let routed = match self.route(&request.call) {
            // the inbox has admitted a one-way message
            Ok(Routed::Unnamed(offered)) if offered.is_closed() && !request.is_one_way => {
                Err(has_stopped(&offered.name))
            }
            routed => routed,
        };
        let awaits_members = self.awaits_members(&request.call);
        if awaits_members || matches!(routed, Ok(Routed::Unstarted)) {
            return Response::Later(Box::pin(async move {
                let gid = &request.call.gid;
                if awaits_members {
                    let caller = self.caller.on_behalf_of(request.origin()).with_deadline(MAX_DEADLINE);
                    caller.until_members_are_known(gid, caller.time_limit().instant()).await?;
                }
                if self.is_unstarted(gid) {
                    self.start_group(gid.clone()).await?;
                }
                let routed = self.route(&request.call);
                self.invoke(routed, request, form, answered).reply().await
            }));
        }
        self.invoke(routed, request, form, answered)
    }

    /// Invokes the service of a call, within the call's deadline, and counts the call.
    fn invoke<F: Form>(
        self: Rc<Pipeline>,
        routed: Result<Routed, CallError>,
        request: Request,
        form: F,
        answered: impl FnOnce() + 'static,
    ) -> Response<F::Answer> {
        let Call { gid, service, method, .. } = &request.call;
        let name = CallName(gid.clone(), service.clone(), method.clone());
        let meter = self.meter(&routed, &request.call);
        let began = request.began;
        let deadline = request.deadline();
        let invoked = Instant::now();
        let context = &request.call.context;
        let is_at_limit = context.outside && context.time_left >= self.state.settings.longest_deadline;
        // the members' own requests take an unknown group for what it is
        let is_early = context.outside && self.caller.wiring().stage.is_being_built() && request.call.service != "comm";
        let is_of_program = match &routed {
            Ok(Routed::Here(route, _)) => !matches!(route.kind, Kind::BuiltIn),
            routed => matches!(routed, Ok(Routed::Unnamed(_))),
        };
        let work = (is_of_program && !request.is_one_way).then(|| self.caller.wiring().stage.residents.work.begin());
        let unanswered = is_of_program.then(|| meter.begin());
        // the code that reads a message or answers it is the application's, and may panic
        let response = catch_unwind(AssertUnwindSafe(|| match routed {
            Ok(Routed::Here(route, _)) => form.invoke(&*route.service, request),
            Ok(Routed::Unnamed(offered)) => form.invoke(&self.service_of(offered), request),
            Ok(Routed::Member(unknown)) => form.through_values(request, |request| {
                let caller = self.caller.on_behalf_of(request.origin());
                Response::Later((self.pass_on)(caller, request.call, unknown))
            }),
            Ok(Routed::Unstarted) => {
                refuse(CallError::new(ErrorKind::Busy, format!("the services of {} are starting", name.0)))
            }
            Err(why) => match (self.explain)(&name.1) {
                Some(explained) => Response::Now(Err(explained)),
                None => refuse(why),
            },
        }));
        let finish = move |name: &CallName, mut reply: Result<F::Answer, CallError>, without_pause: bool| {
            let now = Instant::now();
            if let Err(why) = &mut reply
                && is_at_limit
            {
                name_longest_deadline(why, &self.state);
            }
            if is_early {
                reply = reply.map_err(not_yet);
            }
            meter.count(now - began, reply.as_ref().map_or(true, F::is_failure));
            if without_pause {
                self.caller.wiring().reports.ran_without_pause(name, now - invoked);
            }
            answered();
            drop((work, unanswered));
            reply
        };
        match response.unwrap_or_else(|_| Response::Now(Err(crashed(&name)))) {
            Response::Now(reply) => {
                let without_pause = true;
                Response::Now(finish(&name, reply, without_pause))
            }
            Response::Later(reply) => Response::Later(Box::pin(async move {
                let waited = wait(deadline.map(TimeLimit::At), AssertUnwindSafe(reply).catch_unwind()).await;
                let reply = match waited.result {
                    Some(reply) => reply.unwrap_or_else(|_| Err(crashed(&name))),
                    None => Err(deadline_exceeded(&name)),
                };
                finish(&name, reply, waited.without_pause)
            })),
        }
    }

    /// Begins typed messages of the inbox, which are checked and routed together unless one `may_ship_code`. The caller counts each if
    /// there is a meter.
    pub(super) fn run_letters(
        self: &Rc<Pipeline>,
        letters: Letters<'_>,
        may_ship_code: bool,
    ) -> (Outcomes, Option<Arc<Meter>>) {
        let call = letters.call;
        let routed = check_rights(call).and_then(|()| self.route(call));
        match &routed {
            Ok(Routed::Here(route, _)) if !call.is_protocol() && !may_ship_code => {
                (route.service.invoke_letters(letters), Some(self.meter(&routed, call)))
            }
            Ok(Routed::Unnamed(offered)) if !may_ship_code => {
                (self.service_of(offered.clone()).invoke_letters(letters), Some(self.meter(&routed, call)))
            }
            _ => {
                (letters.one_by_one(|request, message| self.clone().run_packed(Source::Inbox, request, message)), None)
            }
        }
    }

    fn service_of(&self, offered: Arc<Offered>) -> OfferedService<&NodeWiring> {
        OfferedService { offered, wiring: self.caller.wiring() }
    }

    /// Returns the named actor that takes a call and the counts of its method, if the caller may make the call.
    pub(super) fn actor_for(&self, call: &Call) -> Option<(Arc<Offered>, Arc<Meter>)> {
        let routed = check_rights(call).and_then(|()| self.route(call));
        if !matches!(&routed, Ok(Routed::Here(route, _)) if matches!(route.kind, Kind::Offered)) {
            return None;
        }
        Some((self.caller.wiring().offers.find(&call.service)?, self.meter(&routed, call)))
    }

    /// Returns the counts of a call's method. Callbacks and addresses have random names, so each kind counts as one.
    fn meter(&self, routed: &Result<Routed, CallError>, call: &Call) -> Arc<Meter> {
        let meters = &self.state.meters;
        if is_of_dashboard(call) {
            return meters.of_dashboard();
        }
        let (route, method) = match routed {
            Ok(Routed::Here(route, method)) => (route, method),
            Ok(Routed::Unnamed(offered)) => return self.meter_of_unnamed(offered, &call.method),
            _ => return meters.other(&call.gid),
        };
        let meter = route.meters[*method].get_or_init(|| match route.kind {
            Kind::Callback => meters.of(&call.gid, "callback", &call.method).lasting(),
            Kind::BuiltIn => meters.of(&call.gid, &call.service, &call.method).lasting(),
            Kind::Installed | Kind::Offered | Kind::Put { .. } => meters.of(&call.gid, &call.service, &call.method),
        });
        meter.clone()
    }

    /// Returns the counts of a method that an actor without a name has. The instances of keys count under the name of the keys.
    pub(super) fn meter_of_unnamed(&self, actor: &Offered, method: &str) -> Arc<Meter> {
        match actor.hosted() {
            Some((gid, name)) => self.state.meters.of(gid, name, listed_method(method)),
            None => self.state.meters.of(&Gid::local(), "address", method).lasting(),
        }
    }

    /// Reads the request of gossip or membership that a call carries, and passes it on.
    fn answer_peer(&self, request: Request) -> Response {
        let wiring = self.caller.wiring();
        let method = peer::Method::of_name(&request.call.method);
        let request = match (method, &wiring.actors.membership) {
            (Some(method), membership) if method.is_gossip() || membership.is_some() => {
                FromPeer::read(method, &request)
            }
            (None, _) if matches!(&*request.call.method, "clock" | "holds" | "progress") => {
                return Response::delivered(wiring.actors.gossip.deliver(request));
            }
            // the news that rumors carry
            (None, Some(membership)) => return Response::delivered(membership.deliver(request)),
            _ => Err(unknown_method("gossip", &request.call.method)),
        };
        match request {
            Ok(request) => {
                let gid = request.request.gid();
                let me = wiring.me.clone();
                let answer = wiring.actors.answer(request);
                Response::Later(Box::pin(async move { Ok(answer.await??.to_call_answer(&gid, &me)) }))
            }
            Err(why) => Response::Now(Err(why)),
        }
    }
}

fn not_for_readers(call: &Call) -> CallError {
    CallError::new(
        ErrorKind::Forbidden,
        format!("{call} is refused: the caller has the rights of a reader, and this is a service of the application"),
    )
}

/// Tells a caller whose time has run out that the node grants no more.
fn name_longest_deadline(why: &mut CallError, state: &NodeState) {
    if why.kind == ErrorKind::DeadlineExceeded {
        why.message +=
            &format!("; {} gives a call at most {:?} (--longest-deadline)", state.me, state.settings.longest_deadline);
    }
}

/// Turns the refusal of an unknown group or service into one that is worth another try.
fn not_yet(why: CallError) -> CallError {
    if [ErrorKind::UnknownGroup, ErrorKind::UnknownService].iter().any(|kind| why.is_refused_as(kind)) {
        CallError::new(ErrorKind::Busy, format!("{why} yet, because it is starting"))
    } else {
        why
    }
}

/// Answers a call that has reached no service.
fn refuse<T>(why: CallError) -> Response<T> {
    debug_assert_eq!(why.performed(), Performed::No, "{why}");
    Response::Now(Err(why))
}

/// The group, service and method of a call, for errors and warnings.
struct CallName(Gid, Text, Text);

impl fmt::Display for CallName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}
