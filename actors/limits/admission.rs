//! The calls under way, and the nodes that this node has spawned.
//!
//! Calls from outside and calls made by calls are counted separately, so that two full nodes that relay calls to each
//! other do not deadlock. Each client has a share of both (see [`pool`](chinwag_protocol::pool)).
//!
//! A post of one-way messages has a place of a third kind, because calls wait behind it. It is never refused, and is answered within
//! milliseconds.
//!
//! On loopback each connection is a client with one call under way. The last quarter of the places is kept for calls whose
//! deadline is no longer than the default, so that many connections with long calls cannot take every place.

use std::rc::Rc;

use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind},
    pool::Refused,
};

use super::{
    limiter::{Limiter, Permit},
    load::Fill,
    shedding::Answered,
};
use crate::{runtime::clock::Clock, settings::Settings};

/// Whether an operator makes the call to inspect, drain or stop the node, which must work on a full node.
fn is_of_operator(call: &Call) -> bool {
    call.gid.is_local() && call.service == "status" && matches!(call.method.as_str(), "drain" | "get" | "stop")
}

/// The calls under way, which the node's settings bound.
#[derive(Debug)]
pub(crate) struct Admission {
    outside: Limiter,
    relayed: Limiter,
    posts: Limiter,
    children: Limiter,
    answered: Rc<Answered>,
}

impl Admission {
    /// Nothing is under way yet. The settings bound the calls from outside, the calls that other calls make, and the spawned
    /// nodes.
    pub(crate) fn new(settings: &Settings, clock: Clock) -> Admission {
        Admission {
            outside: Limiter::new(settings.calls_in_flight),
            relayed: Limiter::new(settings.relayed_calls_in_flight),
            posts: Limiter::new(usize::MAX),
            children: Limiter::new(settings.children),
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
        match self.children.take(if is_here { Client::NODE } else { context.client() }, 1) {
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

    /// Admits a call, and returns its permit. An operator's call needs none.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if there are too many already, or too many of this client.
    pub(crate) fn admit(&self, call: &Call) -> Result<Option<Permit>, CallError> {
        if is_of_operator(call) { Ok(None) } else { self.take_place(call).map(Some) }
    }

    /// Admits a call that has waited for the node's thread in a connection. Its permit goes to [`answered`](Self::answered).
    ///
    /// # Errors
    /// As [`admit`](Self::admit).
    pub(crate) fn admit_served(&self, call: &Call) -> Result<Option<Permit>, CallError> {
        self.answered.start();
        self.admit(call).map_err(|error| self.answered.refused(error))
    }

    /// Takes back the permit of such a call, at the end of the thread's pass.
    pub(crate) fn answered(&self, permit: Permit) {
        self.answered.keep(permit);
    }

    fn take_place(&self, Call { gid, service, method, context, .. }: &Call) -> Result<Permit, CallError> {
        let client = context.client();
        let of = match context.depth {
            _ if method == "post" && service == "comm" && gid.is_local() => return Ok(self.posts.charge(client, 1)),
            0 => &self.outside,
            _ => &self.relayed,
        };
        let busy = |why: String| CallError::new(ErrorKind::Busy, why);
        if context.depth == 0 && client != Client::NODE && context.time_left > DEFAULT_DEADLINE {
            let Fill { held, most } = of.fill();
            if held >= most - most / 4 {
                let least = DEFAULT_DEADLINE.as_secs();
                return Err(busy(format!(
                    "this node has {held} calls under way, and the rest of {most} is for calls that take {least} s at the most"
                )));
            }
        }
        match of.take(client, 1) {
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
        self.children.held()
    }

    /// The places that calls take: those from outside, and those that other calls made. A call takes one while it is under way. On an
    /// overloaded node, it takes several for the rest of the pass in which it was answered.
    pub(crate) fn under_way(&self) -> (usize, usize) {
        (self.outside.held(), self.relayed.held())
    }

    /// Returns the limiters of the calls under way. The last is that of the batches of one-way messages.
    pub(crate) fn limiters(&self) -> [&Limiter; 3] {
        [&self.outside, &self.relayed, &self.posts]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chinwag_protocol::identity::Gid;

    use super::*;

    #[test]
    fn only_the_nodes_own_status_has_calls_of_an_operator() {
        let call = |gid: Gid, method: &str| is_of_operator(&Call::new(gid, "status", method, Vec::new()));
        assert!(["get", "stop", "drain"].iter().all(|method| call(Gid::local(), method) && !call(Gid::all(), method)));
        assert!(!call(Gid::local(), "spawn"));
    }

    fn admission(outside: usize, relayed: usize) -> Admission {
        let settings =
            Settings { calls_in_flight: outside, relayed_calls_in_flight: relayed, children: 4, ..Settings::default() };
        Admission::new(&settings, Clock::default())
    }

    /// A call that a client makes.
    fn from(client: u8, depth: u16) -> Call {
        let mut call = Call::new(Gid::local(), "mem", "get", Vec::new());
        call.context.depth = depth;
        call.context.peer = Some(([10, 0, 0, client], 80).into());
        call
    }

    #[test]
    fn calls_leave_the_places_of_the_one_way_messages_that_they_wait_for() {
        let admission = admission(1, 1);
        let _calls = [0, 1].map(|depth| admission.admit(&from(1, depth)).unwrap());
        let post = Call { service: "comm".into(), method: "post".into(), ..from(1, 0) };
        let posts = [(); 2].map(|()| admission.admit(&post));
        assert!(posts.iter().all(Result::is_ok) && admission.admit(&from(2, 0)).is_err());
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
            let mut call = from(client, 0);
            call.context.time_left = 2 * DEFAULT_DEADLINE;
            call
        };
        let long: Vec<Permit> = (0..=255).map_while(|client| admission.take_place(&patient(client)).ok()).collect();
        assert_eq!(long.len(), 48);
        assert_eq!(admission.take_place(&patient(255)).unwrap_err().kind, ErrorKind::Busy);
        let short: Vec<Permit> = (0..=255).map_while(|client| admission.take_place(&from(client, 0)).ok()).collect();
        assert!(!short.is_empty());
        // the node's own program is bounded by the size alone
        let own = Call { context: CallContext::new(2 * DEFAULT_DEADLINE), ..from(0, 0) };
        assert!(admission.take_place(&own).is_ok());
    }

    #[test]
    fn spawned_nodes_are_bounded_for_each_client_and_together() {
        let admission = admission(1, 1);
        let mut running: Vec<Permit> = std::iter::from_fn(|| admission.admit_child(&from(1, 0).context).ok()).collect();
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
            call.context = from(client, 0).context;
            admission.admit_served(&call).map(|permit| admission.answered(permit.unwrap()))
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
