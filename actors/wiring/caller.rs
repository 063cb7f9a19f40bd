//! Calls on one node, made by the program or on behalf of another call.

use std::{borrow::Cow, collections::BTreeSet, fmt, future::Future, pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{
        Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind, IntoArguments, MAX_DEADLINE, Reply, Rights,
        TraceParent, TraceState,
    },
    group::Group,
    identity::{Gid, Nid, NodeAddr},
    lifecycle::Phase,
    swim::Status,
    value::{Function, Value},
};
use futures_util::{Stream, StreamExt as _};
use tokio::time::Instant;

use crate::{
    request::{Origin, Sender, Source, stub},
    runtime::{
        departure::departing,
        errors::{crashed, stopping},
        time_limit::TimeLimit,
        work::WorkToken,
    },
    wiring::{
        messages::{AddCallback, Apply, CallbackFuture, Lasting, Members, PeersWith, SendCall},
        node_wiring::NodeWiring,
    },
};

/// Returns a call that every node answers at once, even one of the reference. It shows whether a node can be reached.
pub(crate) fn ping() -> Call {
    Call::new(Gid::local(), "status", "get", vec!["sid".into()])
}

/// Makes calls on a node. The call on whose behalf it makes them, if there is one, bounds their time and their depth.
#[derive(Clone)]
pub(crate) struct Caller {
    wiring: Arc<NodeWiring>,
    origin: Option<Arc<Origin>>,
    /// The client on whose behalf calls are made when `origin` is `None`.
    sender: Sender,
    /// The trace to which calls belong when `origin` is `None`.
    trace: Option<Arc<(TraceParent, Option<TraceState>)>>,
    /// `None` unless the program has set one.
    deadline: Option<Duration>,
    /// Whether calls are still made once the node has been told to stop.
    outlasts_drain: bool,
}

impl Caller {
    /// Makes calls on behalf of no other call.
    pub(crate) fn new(wiring: Arc<NodeWiring>) -> Caller {
        Caller { wiring, origin: None, sender: Sender::default(), trace: None, deadline: None, outlasts_drain: false }
    }

    /// The node's wiring.
    pub(crate) fn wiring(&self) -> &Arc<NodeWiring> {
        &self.wiring
    }

    /// Returns a caller on the same node whose calls are made on behalf of another call.
    pub(crate) fn on_behalf_of(&self, origin: Origin) -> Caller {
        Caller { origin: Some(Arc::new(origin)), ..self.clone() }
    }

    /// Returns a caller on the same node whose calls are made on behalf of no other call. They still count as those of
    /// the peer that asked for them, and have no more rights.
    pub(crate) fn on_its_own(&self) -> Caller {
        let sender = self.origin.as_deref().map_or(self.sender, Origin::sender);
        Caller { wiring: self.wiring.clone(), origin: None, sender, trace: self.trace.clone(), ..*self }
    }

    /// Returns a caller on the same node whose calls have these rights at the most.
    pub(crate) fn limited_to(&self, rights: Rights) -> Caller {
        let origin = self.origin.as_deref().map(|origin| Arc::new(origin.clone().limited_to(rights)));
        Caller { origin, sender: Sender { rights: self.sender.rights.and(rights), ..self.sender }, ..self.clone() }
    }

    /// Returns a caller on the same node whose calls have this much time.
    pub(crate) fn with_deadline(&self, deadline: Duration) -> Caller {
        Caller { deadline: Some(deadline.min(MAX_DEADLINE)), ..self.clone() }
    }

    /// Returns a caller on the same node whose calls belong to a trace, unless they are made on behalf of another call.
    pub(crate) fn with_trace(&self, trace: TraceParent, state: Option<TraceState>) -> Caller {
        Caller { trace: Some(Arc::new((trace, state))), ..self.clone() }
    }

    /// The trace to which calls belong.
    pub(crate) fn trace(&self) -> Option<(TraceParent, Option<TraceState>)> {
        match self.served() {
            Some(served) => Some((served.trace?, served.trace_state.clone())),
            None => self.trace.as_deref().cloned(),
        }
    }

    /// How much time calls have at the most. Those that serve another call have what it has left, even if that is more than the default.
    pub(crate) fn deadline(&self) -> Duration {
        let inherited = || self.time_to_answer().unwrap_or_default().max(DEFAULT_DEADLINE);
        self.deadline.unwrap_or_else(inherited)
    }

    /// How long the caller of the call that is served still waits.
    pub(crate) fn time_to_answer(&self) -> Option<Duration> {
        self.origin.as_deref().filter(|origin| origin.has_deadline()).map(Origin::time_left)
    }

    /// The context of the call on whose behalf calls are made, if there is one.
    pub(crate) fn served(&self) -> Option<&CallContext> {
        self.origin.as_deref().map(Origin::context)
    }

    /// What the calls may do.
    pub(crate) fn rights(&self) -> Rights {
        self.served().map_or(self.sender.rights, |served| served.rights)
    }

    /// The client to which the calls are charged.
    pub(crate) fn client(&self) -> Client {
        self.served().map_or(Client::NODE, CallContext::client)
    }

    /// Calls a service of this node, or of a group that it knows.
    pub(crate) async fn call(&self, gid: Gid, service: &str, method: &str, arguments: impl IntoArguments) -> Reply {
        let call = Call::new(gid, service, method, departing(|| arguments.into_arguments())?);
        let source = if self.origin.is_some() { Source::Nested } else { Source::Handle };
        self.wiring.dispatch(source, call.within(self.context()?)).await
    }

    /// Calls one of the node's own services.
    pub(crate) async fn call_local(
        &self,
        service: &str,
        method: &str,
        arguments: Vec<Value>,
    ) -> Result<Value, CallError> {
        Ok(self.call(Gid::local(), service, method, arguments).await?.into_value())
    }

    /// Calls a service of another node.
    pub(crate) async fn call_on(&self, to: &NodeAddr, call: Call) -> Reply {
        self.refuse_new_work()?;
        self.send(to, call.within(self.context()?)).await
    }

    /// Makes a drain wait for a call of the program until the result is dropped. A part that calls despite a drain waits by itself.
    pub(crate) fn delay_drain(&self) -> Option<WorkToken> {
        (!self.outlasts_drain).then(|| self.wiring.traffic.calls.of_program.begin())
    }

    /// Hands a call that has its context to `comm`: to the actor of this thread if it has one, or else to that of the node.
    pub(crate) async fn send(&self, to: &NodeAddr, call: Call) -> Reply {
        let message = SendCall { to: to.clone(), call };
        match self.wiring.shortcuts.comm_here.as_ref().and_then(|threads| threads.comm(&self.wiring)) {
            Some(comm) => comm.send(message).await.map_err(|_| crashed(&"comm"))?,
            None => self.wiring.actors.comm.deliver(message).await?,
        }
    }

    /// Calls a function that arrived as text: the stub of a callback, or shipped code.
    pub(crate) async fn apply(&self, function: Function, arguments: Vec<Value>) -> Reply {
        self.refuse_new_work()?;
        self.run(function, arguments).await
    }

    /// Calls a function on the node's own initiative, which a node does until it has ended.
    pub(crate) async fn run(&self, function: Function, arguments: Vec<Value>) -> Reply {
        let message = Apply { function, arguments, origin: self.origin() };
        self.wiring.actors.routes.deliver(message).await?
    }

    /// Calls a subscribed function with each event, one at a time, until it has failed often in a row: its subscriber may be gone.
    pub(crate) async fn run_with_each(&self, function: Function, events: impl Stream<Item = Value>) {
        const MAX_FAILURES: u32 = 16;
        let mut events = pin!(events);
        let mut failures = 0;
        while let Some(event) = events.next().await {
            let Err(why) = self.run(function.clone(), vec![event]).await else {
                failures = 0;
                continue;
            };
            failures += 1;
            log::warn!(target: "chinwag::messages", cause:% = why; "a subscribed function failed: {why}");
            if failures == MAX_FAILURES {
                return log::warn!(target: "chinwag::messages", "the function failed {failures} times in a row and is dropped");
            }
        }
    }

    /// Registers a closure as a function that other nodes can call.
    pub(crate) async fn create_rpc<F, Fut>(&self, lasting: Lasting, callback: F) -> Result<Function, CallError>
    where
        F: Fn(Vec<Value>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Value, CallError>> + Send + 'static,
    {
        let callback = move |arguments| -> CallbackFuture { Box::pin(callback(arguments)) };
        let message = AddCallback { lasting, callback: Box::new(callback) };
        let name = self.wiring.actors.routes.deliver(message).await??;
        Ok(stub::function(&self.wiring.me, &name, "call"))
    }

    /// The members of a group, as this node sees it.
    pub(crate) async fn members(&self, gid: &Gid) -> Result<Arc<Group>, CallError> {
        self.wiring.actors.groups.deliver(Members(gid.clone())).await?
    }

    /// Returns whether this node is still joining, so that it cannot answer for a whole group.
    pub(crate) fn is_joining(&self) -> bool {
        !self.wiring.stage.knows_members() && self.wiring.settings.joins_at_start
    }

    /// Waits until this node knows the members of its groups.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if it does not by the deadline, and [`ErrorKind::Stopping`] if a drain comes first.
    pub(crate) async fn until_members_are_known(&self, gid: &Gid, deadline: Instant) -> Result<(), CallError> {
        if !self.is_joining() || gid.is_local() {
            return Ok(());
        }
        let wiring = self.wiring.clone();
        let joined = async move { wiring.stage.until(|machine| machine.phase() != Phase::Starting).await };
        Box::pin(self.wiring.wait_until(deadline, joined)).await?;
        if !self.is_joining() {
            return Ok(());
        }
        if self.wiring.stage.phase() == Phase::Draining {
            return Err(stopping(&"this call"));
        }
        Err(self.not_known(&format_args!("the members of {gid}"), "a seed, or for --min-members"))
    }

    /// Returns the caller for one call on all members of a group. It waits while this node is joining, and then has the rest of the time.
    pub(crate) async fn once_joined(&self, gid: &Gid) -> Result<Cow<'_, Caller>, CallError> {
        if !self.is_joining() {
            return Ok(Cow::Borrowed(self));
        }
        let deadline = self.time_limit().instant();
        self.until_members_are_known(gid, deadline).await?;
        Ok(Cow::Owned(self.with_deadline(self.wiring.time.clock.until(deadline))))
    }

    /// Returns the error for a call whose answer the node does not know yet.
    pub(crate) fn not_known(&self, what: &dyn fmt::Display, awaited: &str) -> CallError {
        let me = &self.wiring.me;
        let why = format!(
            "{me} does not know {what} yet, because it is not ready and waits for {awaited}; try again. `chinwag doctor` names silent nodes, and `chinwag call local status ready` goes on without them"
        );
        CallError::new(ErrorKind::Busy, why)
    }

    /// The members that have never answered anybody, although they were asked.
    pub(crate) async fn unreachable(&self) -> BTreeSet<Nid> {
        if self.wiring.cluster.standing.has_unheard() {
            self.wiring.actors.ask_membership(PeersWith(Status::Unreachable)).await.unwrap_or_default()
        } else {
            BTreeSet::new()
        }
    }

    /// Returns the same caller, whose calls on other nodes and on actors are never [new work](Caller::refuse_new_work).
    pub(crate) fn despite_drain(&self) -> Caller {
        Caller { outlasts_drain: true, ..self.clone() }
    }

    /// Refuses work that no call under way has asked for, on a node that stops, or that drains and whose handlers have finished. One that
    /// has ended refuses all work. Until then, it takes that of an actor that is ending, and of a part.
    pub(crate) fn refuse_new_work(&self) -> Result<(), CallError> {
        let stage = &self.wiring.stage;
        if stage.refuses_sends() && !stage.takes_last_words() {
            self.refuse_new_offer().inspect_err(|_| stage.note_refused_send())
        } else {
            Ok(())
        }
    }

    /// Refuses an offer that no call under way has asked for, from the moment at which the node refuses the calls of others.
    pub(crate) fn refuse_new_offer(&self) -> Result<(), CallError> {
        if self.wiring.stage.refuses(|| self.origin.is_none() && !self.outlasts_drain) {
            Err(stopping(&"this call"))
        } else {
            Ok(())
        }
    }

    /// The call on whose behalf calls are made, or one that begins now.
    pub(crate) fn origin(&self) -> Origin {
        self.origin.as_deref().cloned().unwrap_or_else(|| Origin::within(self.new_context(), self.wiring.time.clock))
    }

    /// How long a message that is sent now can wait for its answer.
    pub(crate) fn time_limit(&self) -> TimeLimit {
        match &self.origin {
            None => TimeLimit::After(self.wiring.time.clock.to_real(self.deadline())),
            Some(origin) => TimeLimit::At(self.wiring.time.clock.after(origin.time_for_a_call().min(self.deadline()))),
        }
    }

    /// Returns the origin of the calls that are made to answer a message sent now.
    pub(crate) fn nested_origin(&self) -> Result<Origin, CallError> {
        Ok(Origin::within(self.context()?, self.wiring.time.clock))
    }

    /// Returns the context of a message that nobody waits for, and that outlives the call on whose behalf it is sent.
    pub(crate) fn one_way_context(&self) -> Result<CallContext, CallError> {
        self.served()
            .map_or_else(|| Ok(self.new_context()), |served| served.nested(self.deadline.unwrap_or(DEFAULT_DEADLINE)))
    }

    /// The context of a call that is made on behalf of no other call.
    #[inline]
    fn new_context(&self) -> CallContext {
        let mut context = CallContext::new(self.deadline());
        let Sender { peer, identity, rights } = self.sender;
        context.peer = peer;
        context.identity = identity;
        context.rights = rights;
        if let Some((trace, state)) = self.trace.as_deref() {
            context.trace = Some(*trace);
            context.trace_state = state.clone();
        }
        context
    }

    /// Returns the context of a call that is made now.
    pub(crate) fn context(&self) -> Result<CallContext, CallError> {
        match &self.origin {
            None => Ok(self.new_context()),
            Some(origin) => {
                let mut context = origin.nested()?;
                context.time_left = context.time_left.min(self.deadline());
                Ok(context)
            }
        }
    }
}
