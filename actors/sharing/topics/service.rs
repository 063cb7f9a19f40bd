//! A group's `topics`: [`Topic`](crate::sharing::Topic) for JavaScript and HTTP.
//!
//! | method | answers |
//! |---|---|
//! | `publish(topic, message)` | null |
//! | `publishEach(topic, messages)` | how many of the first messages it has published, in their order; at least one, and all unless one fails or subscribers are slow |
//! | `subscribe(topic, function[, {presence, whenSlow}])` | a name; the function gets each message and gap, and with `presence` the joins and leaves; `whenSlow` is `wait` or `gap` |
//! | `unsubscribe(name)` | the name |
//! | `follows(name)` | whether that subscription lasts |
//! | `track(topic, key[, state[, {ttl}]])` | a name; the entry of a caller from outside ends after `ttl` milliseconds, by default a minute |
//! | `renew(name[, state])` | the name; the time of the entry begins again |
//! | `untrack(name)` | the name |
//! | `present(topic)` | `[{id, key, state}, …]` |

use std::{future::pending, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{CallError, FromArguments as _, Reply},
    value::Value,
};
use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use crate::{
    service::{
        AnyService, Scope, Service,
        held::{Held, data, function_at},
    },
    sharing::{Messages, Present, Tracked, WhenSlow},
};

/// How long the entry of a caller from outside lasts unless it is renewed. Nothing else shows that such a caller is gone.
const LEASE: Duration = Duration::from_mins(1);

#[derive(Clone, Default)]
struct TopicsState {
    subscriptions: Held<()>,
    /// Each with what renews it.
    entries: Held<Rc<(Tracked, Notify)>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "camelCase")]
struct SubscribeOptions {
    presence: bool,
    when_slow: WhenSlow,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TrackOptions {
    ttl: Option<u32>,
}

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    Service::new("topics", |_| TopicsState::default())
        .refusing_method("publish", |_, scope, (topic, message): (String, Value)| async move {
            scope.group().topic(topic).publish(data(message)?).await
        })
        .refusing_method("publishEach", |_, scope, (topic, messages)| publish_each(scope, topic, messages))
        .method("follows", |state, (name,): (String,)| state.subscriptions.find(&name).is_ok())
        .raw("subscribe", |state, scope, arguments, _| Box::pin(subscribe(state.clone(), scope, arguments)))
        .try_method("unsubscribe", |state, (name,)| state.subscriptions.end(name))
        .raw("track", |state, scope, arguments, _| Box::pin(track(state.clone(), scope, arguments)))
        .async_method("renew", |state, _, (name, update): (String, Value)| {
            let entry = state.entries.find(&name);
            async move {
                let (tracked, renewed) = &*entry?;
                renewed.notify_one();
                if update != Value::Undefined {
                    tracked.update(data(update)?).await?;
                }
                Ok::<_, CallError>(name)
            }
        })
        .try_method("untrack", |state, (name,)| state.entries.end(name))
        .refusing_method("present", |_, scope, (topic,): (String,)| async move {
            let topic = scope.group().topic::<Value>(topic);
            topic.caught_up().await.map(|()| topic.present().iter().map(Present::to_value).collect::<Vec<_>>())
        })
        .into()
}

/// Ends early once it has waited for an eighth of the call's time. A subscriber thus has about as long for each message as with `publish`.
async fn publish_each(scope: Scope, topic: String, messages: Vec<Value>) -> Result<usize, CallError> {
    let clock = scope.caller().wiring().time.clock;
    let end = clock.after(scope.caller().origin().time_left() / 8);
    let topic = scope.group().topic(topic);
    let mut count = 0;
    for message in messages {
        match async { topic.publish(data(message)?).await }.await {
            Ok(()) => count += 1,
            Err(why) if count == 0 => return Err(why),
            // the caller gets the error when it goes on
            Err(_) => break,
        }
        if Instant::now() >= end {
            break;
        }
    }
    Ok(count)
}

async fn subscribe(state: TopicsState, scope: Scope, arguments: Vec<Value>) -> Reply {
    let function = function_at("topics.subscribe", &arguments, 1)?.clone();
    let (topic, _, options) =
        <(String, Value, Option<SubscribeOptions>)>::from_arguments("topics.subscribe", arguments)?;
    let SubscribeOptions { presence, when_slow } = options.unwrap_or_default();
    let name = scope.peer().map_or_else(|| "a script".to_owned(), |peer| format!("a function of {}", peer.ip()));
    let topic = scope.group().topic::<Value>(topic).when_slow(when_slow).subscriber(&name);
    let messages = topic.messages().await?.map(Messages::to_event);
    let changes = stream::iter(presence.then(|| topic.changes())).flatten().map(|change| change.to_value());
    state.subscriptions.follow(&scope, (), &function, stream::select(changes, messages)).await
}

async fn track(state: TopicsState, scope: Scope, arguments: Vec<Value>) -> Reply {
    let (topic, key, said, options) =
        <(String, String, Option<Value>, Option<TrackOptions>)>::from_arguments("topics.track", arguments)?;
    let tracked = scope.group().topic::<Value>(topic).track(key, data(said.unwrap_or(Value::Null))?).await?;
    let lease = options
        .and_then(|options| options.ttl)
        .map(|ttl| Duration::from_millis(ttl.into()))
        .or(scope.peer().map(|_| LEASE));
    let entry = Rc::new((tracked, Notify::new()));
    let clock = scope.caller().wiring().time.clock;
    let lasting = entry.clone();
    let lasts = async move {
        let Some(lease) = lease else { return pending().await };
        while timeout(clock.to_real(lease), lasting.1.notified()).await.is_ok() {}
    };
    state.entries.start(&scope, 0, entry, lasts).await
}
