//! [`Attempts`]: gives a call to one member of a group, and to another one if that member refuses it.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Remote, Reply},
    identity::{Gid, Nid},
    keys::{STORE_METHODS, store_offer_of},
    outliers::is_fault_of_message,
    routing::hash_key,
    value::{Text, Value},
};
use tokio::time::Instant;

use super::{
    balancer::{SendMode, Timing},
    choice::{Choice, Offering},
    gauges::Gauges,
    keyed,
    keys::call_plainly,
    vacancy::InstanceSearch,
};
use crate::{
    cluster::{
        calls::UnderWay,
        providers::{Provider, is_per_key, was_keyed},
    },
    request::options::Options,
    telemetry::reports::is_missing,
    wiring::caller::Caller,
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
    under_way: UnderWay,
}

impl<'a, A> Attempts<'a, A> {
    pub(crate) fn new(
        gauges: Gauges<'a>,
        offering: &'a Offering<A>,
        choice: Choice,
        retry: Retry,
        search: &InstanceSearch<'_>,
    ) -> Result<Attempts<'a, A>, CallError> {
        offering.check_choice(choice)?;
        let began = Instant::now();
        let deadline = search.limit.counted_from(began);
        Ok(Attempts {
            gauges,
            offering,
            choice,
            retry,
            began,
            deadline,
            has_waited: search.has_waited,
            is_accepted: search.is_accepted,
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
pub(crate) async fn call_one_member(caller: Caller, mut call: Call, unknown: CallError) -> Reply {
    if is_per_key(&caller.wiring().cluster.facts.known(), &call.gid, &call.service) {
        if !STORE_METHODS.contains(&call.method.as_str()) {
            return Box::pin(call_plainly(&caller, &call)).await;
        }
        call.service = store_offer_of(&call.service);
    }
    let Options { with, key } = Options::read(&format!("{}.{}", call.service, call.method), call.arguments.get(1))?;
    let choice = key.map_or(Ok(Choice::Any), |key| hash_key(&key).map(Choice::Owner))?;
    let remote = Remote::new(call.service.clone(), call.method.clone()).of(call.gid.clone());
    let wiring = caller.wiring();
    let end = caller.time_limit().instant();
    let mut search = InstanceSearch::new(&caller, caller.time_limit());
    loop {
        let mut offering = Offering::find(&caller, remote.clone(), &with, |_| ())?;
        if let Some(pause) = search.pause(&offering) {
            pause.await?;
            offering = Offering::find(&caller, remote.clone(), &with, |_| ())?;
        }
        if !offering.members.is_empty() || !with.is_empty() || offering.succession.is_some() {
            let reply = call_among(&caller, &call, &offering, &with, choice, &search).await;
            if search.goes_on(&offering, reply.as_ref().err()) {
                continue;
            }
            return reply;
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

async fn call_among(
    caller: &Caller,
    call: &Call,
    offering: &Offering<()>,
    with: &[(Text, Value)],
    choice: Choice,
    search: &InstanceSearch<'_>,
) -> Reply {
    offering.check_method()?;
    let keyed =
        offering.members.iter().map(|member| &member.provider).filter(|member| keyed::takes(member, &call.method));
    let keyed: Vec<Provider> = keyed.cloned().collect();
    if !keyed.is_empty() {
        return Box::pin(keyed::call(caller, call, with, keyed)).await;
    }
    let mut attempts = Attempts::new(Gauges::of(caller.wiring()), offering, choice, Retry::IfRefused, search)?;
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
