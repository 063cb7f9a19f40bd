//! Brings a call to a [keyed](crate::offer::AnyOffer::keyed) offer, which any of its members can run.
//!
//! ```text
//! this node has the offer     it runs the call itself, so that the call needs no other node to stay alive
//! it does not                 it numbers the call, and sends it to the owner of the key
//!                             the member refuses, ends or falls silent -> the next member gets the same number
//! ```

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Reply},
    identity::{Gid, Nid},
    routing::{hash_key, of_key, open},
    value::{Text, Value},
};
use tokio::time::{Instant, timeout_at};

use crate::{
    cluster::{
        numbers::{Attempt, Numbers},
        providers::{Provider, providers},
    },
    telemetry::reports::is_missing,
    wiring::caller::{Caller, ping},
};

/// The pause after all members have been tried. A guess.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// Whether a member can run a call on a keyed offer.
pub(super) fn takes(member: &Provider, method: &str) -> bool {
    member.is_keyed && member.methods.iter().any(|offered| offered == method)
}

fn call_of(member: &Provider, call: &Call, arguments: Vec<Value>) -> Call {
    Call::new(Gid::local(), member.service.clone(), call.method.clone(), arguments)
}

/// Runs a call on this node or another one of the members with these tags.
pub(super) async fn call(caller: &Caller, call: &Call, with: &[(Text, Value)], first: Vec<Provider>) -> Reply {
    let wiring = caller.wiring();
    let message = call.arguments.first().cloned().unwrap_or_default();
    if let Some(own) = first.iter().find(|member| member.node.is_same_node(&wiring.me)) {
        match caller.call_on(&own.node, call_of(own, call, vec![message.clone()])).await {
            Err(why) if why.is_refused_as(&ErrorKind::Stopping) => {}
            reply => return reply,
        }
    }
    let key = message.get("key").and_then(Value::as_str).unwrap_or_default();
    let hash = hash_key(key).unwrap_or_default();
    let name = format!("{}/{}/{key}", call.gid, call.service);
    let numbers =
        wiring.extensions.find_or_add(|| Numbers::new(wiring.random.draw(), &wiring.me, wiring.time.time_of_day()));
    let end = caller.time_limit().instant();
    let number_from = async |least: u64| {
        let busy = |_| CallError::new(ErrorKind::Busy, format!("too many calls wait for one key of {}", call.service));
        timeout_at(end, numbers.open(&name, least.max(wiring.time.time_of_day()))).await.map_err(busy)
    };
    let mut number = number_from(0).await?;
    let mut members = first;
    let mut tried = Vec::<Nid>::new();
    let mut is_repeat = false;
    let mut why = CallError::new(ErrorKind::NoOffer, format!("no member of {} offers {}", call.gid, call.service));
    loop {
        let untried: Vec<&Provider> = members.iter().filter(|member| !tried.contains(&member.key)).collect();
        let fit = open(&untried, |member| member.draining);
        if let Some(member) = of_key(hash, fit.iter().map(|member| &member.key)).map(|index| fit[index]) {
            let attempt = Attempt { number: number.number(), is_repeat }.to_value();
            let sending = call_of(member, call, vec![message.clone(), Value::Null, attempt]);
            why = tokio::select! {
                biased;
                reply = caller.call_on(&member.node, sending) => match reply {
                    Ok(answer) => return Ok(answer),
                    Err(why) => why,
                },
                Err(silence) = watch(caller, member), if untried.len() > 1 => silence,
            };
            if let Some(least) = Attempt::least_of(&why).filter(|least| !is_repeat && *least > number.number()[1]) {
                drop(number);
                number = number_from(least).await?;
                continue;
            }
            if !passes_on(&why) {
                break;
            }
            is_repeat |= why.performed() != Performed::No;
            tried.push(member.key);
        } else {
            wiring.time.clock.sleep(PAUSE).await;
            tried.clear();
        }
        // an attempt without time could only turn a clear reason into an unknown outcome
        if Instant::now() + PAUSE >= end {
            break;
        }
        if let Ok(group) = caller.members(&call.gid).await {
            members = providers(&wiring.cluster.facts.known(), &group, &call.gid, &call.service, with);
            members.retain(|member| takes(member, &call.method));
        }
    }
    Err(if is_repeat && why.performed() == Performed::No {
        CallError::new(ErrorKind::Interrupted, format!("the call may or may not take effect: {why}"))
    } else {
        why
    })
}

/// Whether an error is that of the member, and not that of the call.
fn passes_on(why: &CallError) -> bool {
    use ErrorKind::{Interrupted, Stopping, Unreachable};
    why.performed() != Performed::Yes && (matches!(why.kind, Interrupted | Stopping | Unreachable) || is_missing(why))
}

/// Fails once a member does not answer, soon enough for the next member to find that out for itself. One whose handlers are slow answers,
/// and keeps the call.
async fn watch(caller: &Caller, member: &Provider) -> Result<!, CallError> {
    let patience = caller.wiring().traffic.paths.patience(Some(member.key));
    let own = Caller::new(caller.wiring().clone()).despite_drain().with_deadline(patience.timeout());
    let mut pause = 2 * patience.stall();
    loop {
        caller.wiring().time.clock.sleep(pause).await;
        let pong = own.call_on(&member.node, ping()).await;
        // a member that drains refuses the ping, and still answers the call
        if pong.is_err_and(|why| matches!(why.kind, ErrorKind::DeadlineExceeded | ErrorKind::Unreachable)) {
            return Err(CallError::new(ErrorKind::Interrupted, format!("{} is silent", member.node)));
        }
        pause = patience.timeout();
    }
}
