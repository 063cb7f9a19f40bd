//! [`Attempts`]: gives a call to one member of a group, and to another one if that member refuses it.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Remote, Reply},
    identity::{Gid, Nid},
    outliers::is_fault_of_message,
    packed::Packed,
    routing::hash_key,
    value::{Text, Value},
};
use tokio::time::Instant;

use super::{
    balancer::{SendMode, Timing},
    choice::{Choice, Offering},
    gauges::Gauges,
    keyed, streams,
    succession::Succession,
};
use crate::{
    cluster::providers::{Provider, was_keyed},
    request::options::Options,
    runtime::{time_limit::TimeLimit, work::WorkToken},
    telemetry::reports::is_missing,
    wiring::{caller::Caller, outboxes::is_gone},
};

/// The most members that get one message. A guess: nodes that are restarted one after another are rarely more than two at a time.
const MAX_TRIES: u32 = 3;

/// The most members that refuse a message for any member. Those whose programs are down have the least load, and are tried first. A guess.
const MAX_REFUSALS: u32 = 16;

/// When another member gets a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// When the member has refused it, because it is stopping. A message for any member also moves on from one that cannot be reached
    /// or has lost the method. A key still belongs to that member for other senders.
    IfRefused,
    /// Also when the member has given no answer, or takes longer than a third of the time (Dean and Barroso, The Tail at Scale, 2013).
    Idempotent,
}

impl Retry {
    fn passes_on(self, choice: Choice, error: &CallError) -> bool {
        use ErrorKind::{Stopping, Unreachable};
        match (self, error.performed()) {
            (_, Performed::Yes) | (Retry::IfRefused, Performed::Unknown) => false,
            (Retry::IfRefused, Performed::No) => {
                error.kind == Stopping || choice == Choice::Any && (error.kind == Unreachable || is_missing(error))
            }
            (Retry::Idempotent, _) => !is_fault_of_message(error),
        }
    }
}

/// The time of one call on a member that has yet to be chosen.
pub(crate) struct CallTime {
    /// It is an instant once the call may have to wait.
    limit: TimeLimit,
    has_waited: bool,
    /// Whether the call began before its node refused new work. Its further attempts are no new work then.
    is_accepted: bool,
    /// Makes a drain wait between two attempts, too.
    _work: Option<WorkToken>,
}

impl CallTime {
    pub(crate) fn new(caller: &Caller, limit: TimeLimit) -> CallTime {
        let _work = caller.delay_drain();
        CallTime { limit, has_waited: false, is_accepted: !caller.wiring().stage.refuses_sends(), _work }
    }

    /// Begins a wait, which takes from the time of the call. Returns the call's deadline.
    pub(crate) fn begin_waiting(&mut self) -> Instant {
        self.has_waited = true;
        self.fix_deadline()
    }

    fn fix_deadline(&mut self) -> Instant {
        let deadline = self.limit.instant();
        self.limit = TimeLimit::At(deadline);
        deadline
    }

    /// Returns the way to a singleton if the call has to take that before any attempt.
    pub(crate) fn succession_first<'a, A>(&mut self, offering: &'a Offering<A>) -> Option<&'a Succession> {
        let succession = offering.succession.as_ref()?;
        self.fix_deadline();
        if succession.is_needed() { Some(succession) } else { None }
    }

    /// Returns that way if the attempts have ended with this error, because the instance was gone before this node knew.
    pub(crate) fn succession_after<'a, A>(
        &self,
        offering: &'a Offering<A>,
        error: Option<&CallError>,
    ) -> Option<&'a Succession> {
        offering.succession.as_ref().filter(|_| self.is_accepted && error.is_some_and(is_gone))
    }

    /// Returns the caller for the rest of the call.
    pub(crate) fn rest(&self, caller: &Caller) -> Caller {
        let caller = caller.with_deadline(caller.wiring().time.clock.until(self.limit.instant()));
        if self.is_accepted { caller.despite_drain() } else { caller }
    }
}

/// The members that one call has gone to. It knows nothing of the message, so its code is not compiled again for each type.
pub(crate) struct Attempts<'a, A> {
    gauges: Gauges<'a>,
    offering: &'a Offering<A>,
    choice: Choice,
    retry: Retry,
    began: Instant,
    deadline: Instant,
    has_waited: bool,
    is_accepted: bool,
    /// The last member is apart, because most calls have only one.
    earlier: Vec<Nid>,
    last: Option<Nid>,
    failure: Option<Box<CallError>>,
}

/// A call on one member.
pub(crate) struct Try<'a, A> {
    pub provider: &'a Provider,
    pub address: &'a A,
    /// `None` if the call still has its whole time.
    pub time_left: Option<Duration>,
    /// Whether it continues a call that its node has accepted, so that a drain lets it pass.
    pub continues_call: bool,
    timing: Option<Timing<'a>>,
    under_way: WorkToken,
}

impl<'a, A> Attempts<'a, A> {
    pub(crate) fn new(
        gauges: Gauges<'a>,
        offering: &'a Offering<A>,
        choice: Choice,
        retry: Retry,
        time: &CallTime,
    ) -> Result<Attempts<'a, A>, CallError> {
        offering.check_choice(choice)?;
        let began = Instant::now();
        let deadline = time.limit.counted_from(began);
        Ok(Attempts {
            gauges,
            offering,
            choice,
            retry,
            began,
            deadline,
            has_waited: time.has_waited,
            is_accepted: time.is_accepted,
            earlier: Vec::new(),
            last: None,
            failure: None,
        })
    }

    /// Chooses the next member.
    ///
    /// # Errors
    /// That of the last member, if no other one may get the call.
    #[inline(never)]
    pub(crate) fn next(&mut self) -> Result<Try<'a, A>, CallError> {
        let Attempts { gauges, offering, choice, .. } = *self;
        self.earlier.extend(self.last.take());
        let most = if choice == Choice::Any && self.retry == Retry::IfRefused { MAX_REFUSALS } else { MAX_TRIES };
        let may_try = self.earlier.len() < most as usize;
        let member = match may_try.then(|| offering.choose(gauges, choice, SendMode::Call, &self.earlier)).flatten() {
            Some(member) if member.has_method => member,
            owner => {
                let refusal = || owner.map_or_else(|| offering.no_offer(), |owner| offering.lacks_method(owner));
                return Err(self.failure.as_deref().cloned().unwrap_or_else(refusal));
            }
        };
        self.last = Some(member.provider.key);
        let is_later = self.has_waited || !self.earlier.is_empty();
        Ok(Try {
            provider: &member.provider,
            address: &member.address,
            time_left: is_later.then(|| gauges.time.clock.until(self.deadline)),
            continues_call: is_later && self.is_accepted,
            timing: offering
                .balancer(choice)
                .map(|balancer| balancer.time(gauges, member.candidate(), offering.members.len())),
            under_way: member.count_call(),
        })
    }

    /// Notes how a call has ended. Returns whether another member should get it.
    #[inline(never)]
    pub(crate) fn end(&mut self, attempt: Try<'a, A>, error: Option<&CallError>) -> bool {
        drop(attempt.under_way);
        if let Some(timing) = attempt.timing {
            timing.end(error);
        }
        let Some(error) = error else { return false };
        let is_near = self.offering.balancer(self.choice).is_some_and(|balancer| balancer.is_near(attempt.provider));
        let passes_on = self.retry.passes_on(self.choice, error) || is_near && error.is_refused_as(&ErrorKind::Busy);
        self.failure = Some(Box::new(error.clone()));
        passes_on && Instant::now() < self.deadline
    }

    /// Returns when a further member gets an idempotent call that has no answer yet.
    pub(crate) fn next_hedge(&self) -> Instant {
        self.began + (self.deadline - self.began) / MAX_TRIES * (self.earlier.len() as u32 + 1)
    }
}

/// Makes a call on a service of a group that this node does not run, on a member that offers an actor of that name. `unknown` is the
/// error if no member does. A keyed offer outlasts its members, so a call on one waits for the next.
pub(crate) async fn call_one_member(caller: Caller, call: Call, unknown: CallError) -> Reply {
    let Options { with, key } = Options::read(&format!("{}.{}", call.service, call.method), call.arguments.get(1))?;
    let choice = key.map_or(Ok(Choice::Any), |key| hash_key(&key).map(Choice::Owner))?;
    let remote = Remote::new(call.service.clone(), call.method.clone()).of(call.gid.clone());
    let wiring = caller.wiring();
    let end = caller.time_limit().instant();
    let mut time = CallTime::new(&caller, caller.time_limit());
    loop {
        let offering = Offering::find(&caller, remote.clone(), &with, |_| ())?;
        if let Some(succession) = time.succession_first(&offering) {
            return call_next_instance(&time.rest(&caller), &call, succession).await;
        }
        if !offering.members.is_empty() || !with.is_empty() {
            let reply = call_among(&caller, &call, &offering, &with, choice, &time).await;
            return match time.succession_after(&offering, reply.as_ref().err()) {
                Some(succession) => call_next_instance(&time.rest(&caller), &call, succession).await,
                None => reply,
            };
        }
        if !was_keyed(&wiring.cluster.facts.known(), &call.gid, &call.service) {
            return Err(unknown);
        }
        // the second pause lets the reason reach the caller
        if Instant::now() + 2 * keyed::PAUSE >= end {
            return Err(offering.no_offer());
        }
        wiring.time.clock.sleep(keyed::PAUSE).await;
    }
}

async fn call_next_instance(caller: &Caller, call: &Call, succession: &Succession) -> Reply {
    let message = Packed::new(call.arguments.first().unwrap_or(&Value::Null))?;
    let next = Call::new(Gid::local(), call.service.clone(), call.method.clone(), Vec::new()).within(caller.context()?);
    streams::send(caller.wiring(), &succession.target, next, message, None).await?.to_reply()
}

async fn call_among(
    caller: &Caller,
    call: &Call,
    offering: &Offering<()>,
    with: &[(Text, Value)],
    choice: Choice,
    time: &CallTime,
) -> Reply {
    offering.check_method()?;
    let keyed =
        offering.members.iter().map(|member| &member.provider).filter(|member| keyed::takes(member, &call.method));
    let keyed: Vec<Provider> = keyed.cloned().collect();
    if !keyed.is_empty() {
        return Box::pin(keyed::call(caller, call, with, keyed)).await;
    }
    let mut attempts = Attempts::new(Gauges::of(caller.wiring()), offering, choice, Retry::IfRefused, time)?;
    loop {
        let attempt = attempts.next()?;
        let Provider { node, service, .. } = attempt.provider;
        let next = Call::new(
            Gid::local(),
            service.clone(),
            call.method.clone(),
            Vec::from_iter(call.arguments.first().cloned()),
        );
        let reply = caller.call_on(node, next).await;
        if !attempts.end(attempt, reply.as_ref().err()) {
            return reply;
        }
    }
}
