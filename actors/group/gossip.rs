//! A group's `gossip`: sends messages to every member, and calls functions at intervals.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `send(message, remote[, {replay, with}])` | the answers of the peers it was sent to first, by member; with `replay`, newcomers run it too; `with` names the tags of the members that run it, if the remote is an offered actor | unknown group |
//! | `at(milliseconds, function[, {permanent}])` | the name of the [timer](super::timers) | invalid interval |
//! | `del(name)` | the name | no timer has this name |
//! | `list()` | the timers, name to interval | |

use chinwag_protocol::{
    call::{CallError, Remote, Reply},
    peer,
    rumor::Urgency,
    value::{Text, Value},
};

use super::timers::GroupTimers;
use crate::{
    cluster::providers::{check_for_many, is_offered},
    local::gossip::compute_fanout,
    request::{arguments::message_and_remote, options},
    service::{AnyService, Scope, Service},
    wiring::messages::Broadcast,
};

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    Service::new("gossip", |_| GroupTimers::default())
        .raw("send", |_, scope, arguments, _| Box::pin(send(scope, arguments)))
        .raw("at", |timers, scope, arguments, _| Box::pin(timers.clone().at(scope, arguments)))
        .async_method("del", |timers, scope, (name,): (String,)| timers.clone().del(scope, name))
        .method("list", |timers: &mut GroupTimers, ()| timers.list())
        .into()
}

async fn send(scope: Scope, arguments: Vec<Value>) -> Reply {
    let (message, remote) = message_and_remote("gossip.send", &arguments)?;
    check_for_many(&scope.caller().wiring().cluster.facts.known(), scope.gid(), &remote, message.first())?;
    let SendOptions { replay, with } = SendOptions::read(arguments.get(2))?;
    let arguments = if with.is_empty() {
        arguments.into_iter().next().unwrap_or_default()
    } else {
        filtered(&scope, &remote, message, &with)?
    };
    compute_fanout(scope.caller(), scope.gid()).await?;
    let message = Broadcast {
        gid: scope.gid().clone(),
        message: peer::Message::new(arguments, remote),
        origin: scope.caller().origin(),
        urgency: Urgency::Normal,
        replay,
        started: None,
    };
    scope.caller().wiring().actors.gossip.deliver(message).await?
}

/// The options of `send`.
#[derive(Default)]
struct SendOptions {
    replay: bool,
    /// The tags of the members that run the message.
    with: Vec<(Text, Value)>,
}

impl SendOptions {
    fn read(options: Option<&Value>) -> Result<SendOptions, CallError> {
        let mut read = SendOptions::default();
        options::read("gossip.send", 3, options, &["replay", "with"], |key, value| {
            match (key, value) {
                ("with", tags) => read.with = options::tags(tags)?,
                (_, Value::Boolean(replay)) => read.replay = *replay,
                (_, other) => return Err(format!("expected a boolean, got {}", other.type_name())),
            }
            Ok(())
        })?;
        Ok(read)
    }
}

/// Returns the arguments of a message that only members with these tags run. Each member compares its own tags when it gets the
/// message, which offered actors do.
fn filtered(scope: &Scope, remote: &Remote, message: Vec<Value>, with: &[(Text, Value)]) -> Result<Value, CallError> {
    if !is_offered(&scope.caller().wiring().cluster.facts.known(), scope.gid(), &remote.service) {
        let why = format!("with: only offered actors can be filtered by tags, and nobody offers {}", remote.service);
        return Err(CallError::argument("gossip.send", 3, "options", why));
    }
    Ok(Value::from(options::arguments(message.into_iter().next().unwrap_or_default(), with)))
}
