//! Performs a call on a group's actor on one member that offers it.
//!
//! ```text
//! PUT /shop/inventory/reserve [message, {with: {zone: 'b'}, key: 'ann'}]
//!   any member of `shop`  -> PUT /local/inventory/reserve [message] on one member that offers `inventory`
//! ```
//!
//! The options are optional. Without a key, the less loaded of two random members gets the message. If a member refuses it because it is
//! stopping, another one gets it.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Reply},
    identity::{Gid, Nid},
    routing::{hash_key, of_key, of_two, open},
    value::Value,
};

use crate::{
    cluster::providers::{has_tags, providers},
    request::options::Options,
    runtime::errors::unknown_method,
    wiring::{caller::Caller, doors::Doors},
};

/// How one of several members is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    /// The less loaded of two random members.
    Any,
    /// The member that a key with this hash belongs to.
    Owner(u64),
}

/// The most members that a message is sent to, one after another, because the others have refused it. A guess: nodes that are restarted
/// one after another are rarely more than two at a time.
pub(crate) const MAX_TRIES: u32 = 3;

impl Choice {
    /// Returns whether a message that failed like this can go to another member: it was certainly not performed, because its member is
    /// stopping. If a member cannot be reached, or no longer offers the actor, a message for any member can go to another one; a key
    /// still belongs to that member for others.
    pub(crate) fn passes_on(self, error: &CallError) -> bool {
        let is_gone = matches!(error.kind, ErrorKind::Unreachable | ErrorKind::NoOffer | ErrorKind::UnknownService);
        let is_of_the_member = error.kind == ErrorKind::Stopping || is_gone && self == Choice::Any;
        is_of_the_member && error.performed() == Performed::No
    }

    /// Returns the index of a member, or `None` if there are none. A member's load is what it last said, and the calls that this
    /// node has under way there.
    pub(crate) fn among<'a, T>(
        self,
        doors: &Doors,
        members: &'a [T],
        of: impl Fn(&'a T) -> (&'a Nid, &'a AtomicUsize),
    ) -> Option<usize> {
        match self {
            Choice::Owner(hash) => of_key(hash, members.iter().map(|member| of(member).0)),
            Choice::Any => {
                let load = |index: usize| {
                    let (key, calls) = of(&members[index]);
                    let stated = doors.facts.load_of(key).unwrap_or_default();
                    u64::from(stated) + calls.load(Ordering::Relaxed) as u64
                };
                of_two(members.len(), load, doors.offers.draw())
            }
        }
    }
}

/// Checks that a call on an offered service is for this node, by the options that stand after the message.
///
/// # Errors
/// [`ErrorKind::BadArgument`] for options that are none, and [`ErrorKind::NoOffer`] if the call is for members with other tags.
pub(crate) fn check_tags(doors: &Doors, name: &dyn fmt::Display, options: Option<&Value>) -> Result<(), CallError> {
    if options.is_none() {
        return Ok(());
    }
    let Options { with, .. } = Options::read(&name.to_string(), options)?;
    if !doors.facts.known().members.get(&doors.me.key()).is_some_and(|own| has_tags(own, &with)) {
        let message = format!("{} has other tags than {name} is called with", doors.me);
        return Err(CallError::new(ErrorKind::NoOffer, message));
    }
    Ok(())
}

/// Counts a call among those that this node has under way on a member.
pub(crate) struct UnderWay(Arc<AtomicUsize>);

impl UnderWay {
    pub(crate) fn on(calls: &Arc<AtomicUsize>) -> UnderWay {
        calls.fetch_add(1, Ordering::Relaxed);
        UnderWay(calls.clone())
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The error for a message to an actor that no member of a group offers.
pub(crate) fn no_offer(gid: &Gid, name: &str, filtered: bool) -> CallError {
    let tagged = if filtered { " with these tags" } else { "" };
    CallError::new(ErrorKind::NoOffer, format!("no member of {gid}{tagged} offers {name}"))
}

/// Performs a call on a service of a group that this node does not run, on a member that offers an actor of that name. `unknown` is the
/// error if no member does.
pub(crate) async fn perform(caller: Caller, call: Call, unknown: CallError) -> Reply {
    let known = caller.doors().facts.known();
    let members = caller.members(&call.gid).await?;
    let offering = providers(&known, &members, &call.gid, &call.service, &[]);
    if offering.is_empty() {
        return Err(unknown);
    }
    if !offering.iter().any(|provider| provider.methods.iter().any(|method| *method == *call.method)) {
        return Err(unknown_method(&call.service, &call.method));
    }
    let Options { with, key } = Options::read(&format!("{}.{}", call.service, call.method), call.arguments.get(1))?;
    let choice = match key {
        None => Choice::Any,
        Some(key) => Choice::Owner(hash_key(&key)?),
    };
    let mut offering: Vec<_> = providers(&known, &members, &call.gid, &call.service, &with)
        .into_iter()
        .map(|provider| (caller.doors().offers.calls_on(provider.key), provider))
        .collect();
    let message: Vec<Value> = call.arguments.into_iter().take(1).collect();
    let mut refused = None;
    for _ in 0..MAX_TRIES {
        let open = open(&offering, |(_, provider)| provider.draining);
        let Some(index) = choice.among(caller.doors(), open, |(calls, provider)| (&provider.key, calls)) else { break };
        let (calls, provider) = offering.remove(index);
        let _under_way = UnderWay::on(&calls);
        let next = Call::new(Gid::local(), provider.service, call.method.clone(), message.clone());
        match caller.call_on(&provider.node, next).await {
            Err(error) if choice.passes_on(&error) => refused = Some(error),
            reply => return reply,
        }
    }
    Err(refused.unwrap_or_else(|| no_offer(&call.gid, &call.service, !with.is_empty())))
}
