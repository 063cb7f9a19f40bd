//! How requests enter a node: each is classified, and then admitted or refused.
//!
//! | request | answered by | admitted |
//! |---|---|---|
//! | gossip's own, membership's own | their actors, past the route table | always: the state machines have bounds of their own, and a busy node is not dead |
//! | `status.get`, `status.drain`, `status.stop` of the node | the route table | beyond the node's bounds, so that a full node can be inspected, drained and stopped, but not while the node stops |
//! | any other call | the route table | within the node's bounds, and not while the node stops |
//! | what a message of gossip calls | the route table | within gossip's own bounds |
//!
//! A call that is made to answer another one has no more rights than that one, and is checked, too.
//!
//! Calls from outside and calls made by calls are counted separately, so that two full nodes that relay calls to each
//! other do not deadlock. Each client has a share of both (see [`pool`](chinwag_protocol::pool)).
//!
//! On loopback each connection is a client with one call under way. The last quarter of the places is kept for calls whose
//! deadline is no longer than the default, so that many connections with long calls cannot take every place.
//!
//! Most calls are answered as soon as the node's thread turns to them. If there are more than it can answer, they wait for the thread in
//! their connections, where nothing counts them. A call that the server answers on the node's thread therefore keeps its place until
//! the thread has turned to everything else that was ready with it. Under overload, it keeps several places (see
//! [`shedding`](chinwag_protocol::shedding)).

use std::{
    cell::RefCell,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind, Reply, Rights},
    peer,
    pool::{Pool, Refused},
    value::Value,
};
use send_wrapper::SendWrapper;
use tokio::sync::mpsc::error::TrySendError;

use crate::{
    limits::permit::{Answered, Permit},
    request::{FromPeer, Request, Response, stub},
    runtime::{
        clock::Clock,
        errors::{crashed, stopping, unknown_method},
        thread_bound::ThreadBound,
    },
    settings::Settings,
    wiring::{
        doors::{Answers, Doors},
        messages::{Incoming, MAX_INCOMING, PerformMessage},
    },
};

/// What a call is, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Nodes make it to spread rumors.
    Gossip,
    /// Nodes make it to learn which nodes are alive.
    Membership,
    /// An operator makes it to inspect, drain or stop the node.
    Operator,
    /// Anything else.
    Call,
}

/// Classifies a call.
pub(crate) fn classify(call: &Call) -> Kind {
    if call.is_protocol() {
        return match peer::Method::of_name(&call.method) {
            Some(method) if method.is_gossip() => Kind::Gossip,
            // `news` belongs to membership, and gossip performs it
            Some(_) | None => Kind::Membership,
        };
    }
    match (call.gid.is_local(), call.service.as_str(), call.method.as_str()) {
        (true, "status", "drain" | "get" | "stop") => Kind::Operator,
        _ => Kind::Call,
    }
}

/// Checks that the caller may make a call, and may ship the code in its arguments.
///
/// # Errors
/// [`ErrorKind::Forbidden`], which says what would allow it.
pub(crate) fn check_rights(call: &Call) -> Result<(), CallError> {
    // the server compares a certificate with the sender that a request states, and does not see the calls that the request leads to
    if call.context.identity.is_some() && call.context.depth > 0 && peer::sender(call) != Ok(None) {
        let why = "a request in the name of a node has to come from that node, and this one was relayed";
        return Err(CallError::new(ErrorKind::Forbidden, format!("{call} is refused: {why}")));
    }
    if call.context.rights == Rights::ALL {
        return Ok(());
    }
    call.check_rights()?;
    // what a message of gossip contains is checked when it is performed
    if call.context.rights.has(Rights::CODE) || call.is_protocol() || !ships_code(call) {
        return Ok(());
    }
    let why = "its arguments contain code, which this node takes from its own machine alone, or from nobody; --scripts cluster \
               takes it from everybody who may call the node";
    Err(CallError::new(ErrorKind::Forbidden, format!("{call} is refused: {why}")))
}

/// Whether an argument contains a function that is not a callback.
fn ships_code(call: &Call) -> bool {
    // source that a person wrote for a new node
    let starts_with = |config: &Value| matches!(config.get("onStart"), Some(Value::String(_)));
    call.arguments.iter().any(is_code)
        || (call.service == "status" && call.method == "spawn" && call.arguments.iter().any(starts_with))
}

/// Whether a value contains a function that is not a callback.
pub(crate) fn is_code(value: &Value) -> bool {
    match value {
        Value::Function(function) => stub::remote(function).is_none(),
        Value::Native(_) => true,
        Value::Array(array) => array.iter().flatten().any(is_code),
        Value::Object(object) => object.values().any(is_code),
        Value::Error(error) => is_code(&error.cause),
        _ => false,
    }
}

impl Doors {
    /// Whether a call that arrives now is admitted.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] on a node that has been told to stop, unless the call belongs to gossip or membership.
    pub(crate) fn check_admits(&self, call: &Call) -> Result<(), CallError> {
        if self.is_stopping() && !call.is_protocol() {
            return Err(stopping(&format_args!("{call}")));
        }
        Ok(())
    }

    /// Answers a call from outside, with the context that it came with.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] on a node that has been told to stop, and whatever the call is answered with.
    pub(crate) async fn dispatch(&self, call: Call) -> Reply {
        self.check_admits(&call)?;
        self.perform(call).await
    }

    /// Does what [`dispatch`](Self::dispatch) does, for a caller whose task stays on its thread. On the node's own thread, a call on a
    /// service needs no message to the route table.
    pub(crate) fn dispatch_here(self: &Arc<Doors>, call: Call) -> Response {
        match self.routes_for(&call) {
            Some(routes) => self.dispatch_to(&*routes, call),
            None => {
                let doors = self.clone();
                Response::Later(Box::pin(async move { doors.dispatch(call).await }))
            }
        }
    }

    /// Returns the route table if this is the node's own thread and the call is one for it.
    pub(crate) fn routes_for(&self, call: &Call) -> Option<Rc<dyn Answers>> {
        let is_protocol = matches!(classify(call), Kind::Gossip | Kind::Membership);
        self.routes_near.get().filter(|_| !is_protocol).and_then(ThreadBound::get)
    }

    /// Answers a call from outside through the route table of this thread.
    pub(crate) fn dispatch_to(&self, routes: &dyn Answers, call: Call) -> Response {
        if let Err(refused) = self.check_admits(&call).and_then(|()| check_rights(&call)) {
            return Response::Now(Err(refused));
        }
        let request = Request::new(call, self.clock);
        // what reads a message is the application's, and may panic
        catch_unwind(AssertUnwindSafe(|| routes.answer(request)))
            .unwrap_or_else(|_| Response::Now(Err(crashed(&"routes"))))
    }

    /// Performs a call that has been admitted, or that such a call makes.
    pub(crate) async fn perform(&self, call: Call) -> Reply {
        check_rights(&call)?;
        let kind = classify(&call);
        let request = Request::new(call, self.clock);
        match (kind, &self.membership) {
            (Kind::Gossip, _) => self.gossip.deliver(request).await?,
            (Kind::Membership, Some(membership)) => membership.deliver(request).await?,
            // without membership, the route table says that the method does not exist
            (Kind::Membership | Kind::Operator | Kind::Call, _) => self.routes.deliver(request).await?,
        }
    }

    /// Performs a call that a message of gossip makes. Gossip bounds these calls itself.
    pub(crate) async fn perform_message(&self, call: Call) -> Reply {
        check_rights(&call)?;
        match classify(&call) {
            Kind::Operator | Kind::Call => self.routes.deliver(PerformMessage(Request::new(call, self.clock))).await?,
            Kind::Gossip | Kind::Membership => self.perform(call).await,
        }
    }

    /// Answers a request of a peer's gossip or membership. A node that stops answers it too.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownMethod`] if the node does not take part in membership, and whatever gossip and membership refuse.
    pub(crate) async fn answer(&self, request: peer::Request, time_left: Duration) -> peer::Reply {
        let method = request.method();
        let request = FromPeer::new(request, time_left, self.clock);
        match &self.membership {
            _ if method.is_gossip() => self.gossip.deliver(request).await?,
            Some(membership) => membership.deliver(request).await?,
            None => Err(unknown_method("gossip", method.name())),
        }
    }

    /// Does what [`answer`](Self::answer) does, for a caller on the node's own thread, which takes the response. A response that is
    /// there at once, as gossip's are, needs no task and no channel. A node that ends first drops `take`.
    pub(crate) fn enter(
        self: &Arc<Doors>,
        request: peer::Request,
        time_left: Duration,
        take: impl FnOnce(Response<peer::Answer>) + 'static,
    ) {
        if request.method().is_gossip() {
            let request = FromPeer::new(request, time_left, self.clock);
            let incoming = Incoming { request, take: SendWrapper::new(Box::new(take)) };
            return self.incoming.try_send(Box::new(incoming)).unwrap_or_else(refuse);
        }
        let doors = self.clone();
        take(Response::Later(Box::pin(async move { doors.answer(request, time_left).await })));
    }
}

/// Answers a request for which there is no room in the queue.
fn refuse(refused: TrySendError<Box<Incoming>>) {
    let (incoming, error) = match refused {
        TrySendError::Full(incoming) => {
            let message = format!("{MAX_INCOMING} requests of peers wait already");
            (incoming, CallError::new(ErrorKind::Busy, message))
        }
        TrySendError::Closed(incoming) => (incoming, stopping(&"requests of peers")),
    };
    incoming.take.take()(Response::Now(Err(error)));
}

/// The calls under way, which the node's settings bound. Only the node's own thread admits calls, so this needs no lock.
#[derive(Debug)]
pub(crate) struct Admission {
    outside: Rc<RefCell<Pool>>,
    relayed: Rc<RefCell<Pool>>,
    children: Rc<RefCell<Pool>>,
    answered: Rc<Answered>,
}

impl Admission {
    /// Nothing is under way yet. The settings bound the calls from outside, the calls that other calls make, and the spawned
    /// nodes.
    pub(crate) fn new(settings: &Settings, clock: Clock) -> Admission {
        let pool = |most| Rc::new(RefCell::new(Pool::new(most)));
        Admission {
            outside: pool(settings.calls_in_flight),
            relayed: pool(settings.relayed_calls_in_flight),
            children: pool(settings.children),
            answered: Rc::new(Answered::new(settings.calls_in_flight, clock)),
        }
    }

    /// Admits a node that this one is to spawn, until that node has ended.
    ///
    /// # Errors
    /// [`ErrorKind::Unsupported`] if this node spawns none, and [`ErrorKind::Busy`] if too many run, or too many of this client.
    pub(crate) fn admit_child(&self, context: &CallContext) -> Result<Permit, CallError> {
        // a share would not hold for a program of this machine, which is another client with each connection
        let is_here = context.peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback());
        match Permit::take(&self.children, if is_here { Client::NODE } else { context.client() }) {
            Ok(permit) => Ok(permit),
            Err(Refused::Full { most: 0 }) => {
                let message = "this node spawns no nodes: it was spawned itself, or its settings say so";
                Err(CallError::new(ErrorKind::Unsupported, message))
            }
            Err(why) => {
                Err(CallError::new(ErrorKind::Busy, format!("this node spawns no more nodes at present: {why}")))
            }
        }
    }

    /// Admits a call, and gives it a place among those under way. An operator's call needs none.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if there are too many already, or too many of this client.
    pub(crate) fn admit(&self, call: &Call) -> Result<Option<Permit>, CallError> {
        match classify(call) {
            Kind::Operator => Ok(None),
            // calls of membership's methods are admitted like others on a node without membership, which then rejects them
            Kind::Gossip | Kind::Membership | Kind::Call => self.take_place(&call.context).map(Some),
        }
    }

    /// The same for a call that is answered on the thread that it waited for, and not in the mailbox of an actor.
    ///
    /// # Errors
    /// As [`admit`](Self::admit).
    pub(crate) fn admit_here(&self, call: &Call) -> Result<Option<Permit>, CallError> {
        self.answered.start();
        let permit = self.admit(call).map_err(|error| self.answered.refused(error))?;
        Ok(permit.map(|permit| permit.kept_by(&self.answered)))
    }

    fn take_place(&self, context: &CallContext) -> Result<Permit, CallError> {
        let of = if context.depth == 0 { &self.outside } else { &self.relayed };
        let client = context.client();
        let busy = |why: String| CallError::new(ErrorKind::Busy, why);
        if context.depth == 0 && client != Client::NODE && context.time_left > DEFAULT_DEADLINE {
            let (held, most) = (of.borrow().held(), of.borrow().most());
            if held >= most - most / 4 {
                let least = DEFAULT_DEADLINE.as_secs();
                return Err(busy(format!(
                    "this node has {held} calls under way, and the rest of {most} is for calls that take {least} s at the most"
                )));
            }
        }
        match Permit::take(of, client) {
            Ok(permit) => Ok(permit),
            Err(Refused::Full { most }) => Err(busy(format!("this node has {most} calls under way"))),
            Err(Refused::Share { held, most }) => Err(busy(format!(
                "this client has {held} calls under way on this node, and the rest of {most} is for others"
            ))),
            Err(why) => Err(busy(format!("this node admits no further call at present: {why}"))),
        }
    }

    /// The nodes that this one has spawned and that run.
    pub(crate) fn children(&self) -> usize {
        self.children.borrow().held()
    }

    /// The places that calls take: those from outside, and those that other calls made. A call takes one while it is under way. On an
    /// overloaded node, it takes several for the rest of the pass in which it was answered.
    pub(crate) fn under_way(&self) -> (usize, usize) {
        (self.outside.borrow().held(), self.relayed.borrow().held())
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{
        identity::{Gid, NodeAddr},
        value::Function,
    };

    use super::*;

    #[test]
    fn each_call_has_the_kind_that_its_name_says() {
        let kind = |gid: Gid, service: &str, method: &str| classify(&Call::new(gid, service, method, Vec::new()));
        assert_eq!(kind(Gid::local(), "gossip", "recv"), Kind::Gossip);
        assert_eq!(kind(Gid::local(), "gossip", "enter"), Kind::Gossip);
        assert_eq!(kind(Gid::local(), "gossip", "ping"), Kind::Membership);
        assert_eq!(kind(Gid::local(), "gossip", "news"), Kind::Membership);
        assert_eq!(kind(Gid::local(), "status", "get"), Kind::Operator);
        assert_eq!(kind(Gid::local(), "status", "stop"), Kind::Operator);
        assert_eq!(kind(Gid::local(), "status", "drain"), Kind::Operator);
        assert_eq!(kind(Gid::local(), "status", "spawn"), Kind::Call);
        assert_eq!(kind(Gid::local(), "gossip", "send"), Kind::Call);
        // the services of a group belong to no protocol
        for (service, method) in [("gossip", "recv"), ("gossip", "ping"), ("status", "get"), ("status", "stop")] {
            assert_eq!(kind(Gid::all(), service, method), Kind::Call, "all.{service}.{method}");
        }
    }

    fn admission(outside: usize, relayed: usize) -> Admission {
        let mut settings = Settings::default();
        (settings.calls_in_flight, settings.relayed_calls_in_flight, settings.children) = (outside, relayed, 4);
        Admission::new(&settings, Clock::default())
    }

    /// The context of a call that a client makes.
    fn from(client: u8, depth: u16) -> CallContext {
        let mut context = CallContext::default();
        (context.depth, context.peer) = (depth, Some(([10, 0, 0, client], 80).into()));
        context
    }

    #[test]
    fn code_needs_a_right_wherever_it_is_in_the_arguments() {
        let code = || Value::Function(Function::new("() => 1"));
        let callback = Value::Function(stub::function(&NodeAddr::new("127.0.0.1", 8080), "4f1c", "call"));
        let object = |value: Value| Value::Object([("key", value)].into_iter().collect());
        let check = |method: &str, argument: Value, rights: Rights| {
            let mut call = Call::new(Gid::local(), "status", method, vec![argument]);
            call.context.rights = rights;
            check_rights(&call).map_err(|error| error.kind)
        };
        let without = Rights::ALL.without(Rights::CODE);
        for argument in [code(), object(code()), vec![object(code())].into(), Value::Native("console.log".into())] {
            assert_eq!(check("get", argument.clone(), without), Err(ErrorKind::Forbidden), "{argument:?}");
            assert_eq!(check("get", argument, Rights::ALL), Ok(()));
        }
        assert_eq!(check("get", callback, without), Ok(()));
        let started = Value::Object([("onStart", "() => 1")].into_iter().collect());
        assert_eq!(check("spawn", started.clone(), without), Err(ErrorKind::Forbidden));
        assert_eq!(check("get", started, without), Ok(()));
        assert_eq!(check("spawn", Value::Null, Rights::ALL.without(Rights::SPAWN)), Err(ErrorKind::Forbidden));
    }

    #[test]
    fn a_full_node_admits_the_calls_of_an_operator() {
        let admission = admission(1, 1);
        let call = |method: &str| Call::new(Gid::local(), "status", method, Vec::new());
        let spawning = admission.admit(&call("spawn")).unwrap();
        assert!(spawning.is_some());
        assert_eq!(admission.admit(&call("spawn")).unwrap_err().kind, ErrorKind::Busy);
        for method in ["get", "drain", "stop"] {
            assert!(admission.admit(&call(method)).unwrap().is_none(), "{method}");
        }
    }

    #[test]
    fn calls_from_outside_and_calls_made_by_calls_are_bounded_separately() {
        let admission = admission(1, 2);
        let first = admission.take_place(&from(1, 0)).unwrap();
        assert_eq!(admission.take_place(&from(2, 0)).err().map(|error| error.kind), Some(ErrorKind::Busy));
        let relayed = [admission.take_place(&from(1, 1)).unwrap(), admission.take_place(&from(2, 7)).unwrap()];
        assert!(admission.take_place(&from(3, 1)).is_err());
        assert_eq!(admission.under_way(), (1, 2));
        drop((first, relayed));
        assert_eq!(admission.under_way(), (0, 0));
        assert!(admission.take_place(&from(1, 0)).is_ok());
    }

    #[test]
    fn a_client_that_wants_every_place_leaves_half_of_them_to_others() {
        let admission = admission(64, 64);
        for depth in [0, 1] {
            let greedy: Vec<Permit> = std::iter::from_fn(|| admission.take_place(&from(1, depth)).ok()).collect();
            assert_eq!(greedy.len(), 32);
            let refused = admission.take_place(&from(1, depth)).unwrap_err();
            assert_eq!(refused.kind, ErrorKind::Busy);
            assert!(refused.message.contains("this client has 32 calls"), "{refused}");
            assert!(admission.take_place(&from(2, depth)).is_ok());
        }
    }

    #[test]
    fn calls_that_may_take_long_leave_a_quarter_of_the_places_to_others() {
        let admission = admission(64, 64);
        let patient = |client| {
            let mut context = from(client, 0);
            context.time_left = 2 * DEFAULT_DEADLINE;
            context
        };
        let long: Vec<Permit> = (0..=255).map_while(|client| admission.take_place(&patient(client)).ok()).collect();
        assert_eq!(long.len(), 48);
        assert_eq!(admission.take_place(&patient(255)).unwrap_err().kind, ErrorKind::Busy);
        let short: Vec<Permit> = (0..=255).map_while(|client| admission.take_place(&from(client, 0)).ok()).collect();
        assert!(!short.is_empty());
        // the node's own program is bounded by the size alone
        let own = CallContext::new(2 * DEFAULT_DEADLINE);
        assert!(admission.take_place(&own).is_ok());
    }

    #[test]
    fn spawned_nodes_are_bounded_for_each_client_and_together() {
        let admission = admission(1, 1);
        let mut running: Vec<Permit> = std::iter::from_fn(|| admission.admit_child(&from(1, 0)).ok()).collect();
        assert_eq!(running.len(), 2);
        running.extend(std::iter::from_fn(|| admission.admit_child(&CallContext::default()).ok()));
        assert_eq!((running.len(), admission.children()), (4, 4));
        assert_eq!(admission.admit_child(&CallContext::default()).unwrap_err().kind, ErrorKind::Busy);
        drop(running);
        assert_eq!(admission.children(), 0);
        let settings = Settings { children: 0, ..Settings::default() };
        let none = Admission::new(&settings, Clock::default()).admit_child(&CallContext::default());
        assert_eq!(none.unwrap_err().kind, ErrorKind::Unsupported);
    }

    #[tokio::test(start_paused = true)]
    async fn an_overloaded_node_answers_fewer_calls_in_a_pass_and_leaves_room_for_others() {
        let admission = admission(256, 256);
        let answer = |client| {
            let mut call = Call::new(Gid::local(), "work", "step", Vec::new());
            call.context = from(client, 0);
            admission.admit_here(&call).map(drop)
        };
        let pass = async |milliseconds| {
            let answered = std::iter::from_fn(|| answer(1).ok()).count();
            answer(2).expect("another client has its share");
            tokio::time::advance(Duration::from_millis(milliseconds)).await;
            assert_eq!(admission.under_way(), (0, 0));
            answered
        };
        let passes = async { [pass(1).await, pass(200).await, pass(700).await, pass(50).await, pass(1).await] };
        assert_eq!(tokio::task::LocalSet::new().run_until(passes).await, [128, 128, 16, 16, 128]);
    }
}
