//! A group's `maps` and `counters`: [`Map`](crate::sharing::Map) and [`Counter`](crate::sharing::Counter) for JavaScript and HTTP.
//!
//! | method | answers |
//! |---|---|
//! | `maps.set(map, key, value[, options])`, `maps.remove(map, key[, options])` | null |
//! | `maps.get(map, key)` | the value, or the error `NotFound` |
//! | `maps.entries(map)` | an object |
//! | `maps.watch(map, function)` | a name; the function gets the entries, and then each change |
//! | `maps.unwatch(name)` | the name |
//! | `maps.follows(name)` | whether that watch lasts |
//! | `maps.export([{map, after}])`, `maps.import(records[, options])` | see `backup.rs` |
//! | `counters.add(counter[, amount[, options]])`, `counters.get(counter)` | the sum on this node |
//! | `counters.remove(counter[, options])` | null |
//!
//! A key is a text or a whole number. A read waits until the node has caught up with the members, and is refused with `Busy` if its
//! deadline comes first. The option `{replicated: true}` makes a write fail unless another member holds it.

use chinwag_protocol::{
    call::{CallError, ErrorKind, FromArguments as _},
    value::{Object, Value},
};
use futures_util::StreamExt as _;
use serde::Deserialize;

use super::backup;
use crate::{
    service::{
        AnyService, Scope, Service,
        held::{Held, data, function_at},
    },
    sharing::{Counter, Map},
};

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a text or a whole number")]
enum KeyArgument {
    Text(String),
    Number(i64),
    Large(u64),
}

impl From<KeyArgument> for String {
    fn from(key: KeyArgument) -> String {
        match key {
            KeyArgument::Text(text) => text,
            KeyArgument::Number(number) => number.to_string(),
            KeyArgument::Large(number) => number.to_string(),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WriteOptions {
    #[serde(default)]
    replicated: bool,
}

fn is_replicated(options: Option<WriteOptions>) -> bool {
    options.is_some_and(|options| options.replicated)
}

fn written(scope: &Scope, name: String, options: Option<WriteOptions>) -> Map<String, Value> {
    let map = scope.group().map(name);
    if is_replicated(options) { map.replicated() } else { map }
}

fn written_counter(scope: &Scope, name: String, options: Option<WriteOptions>) -> Counter {
    let counter = scope.group().counter(name);
    if is_replicated(options) { counter.replicated() } else { counter }
}

async fn caught_up(scope: &Scope, name: String) -> Result<Map<String, Value>, CallError> {
    let map = scope.group().map(name);
    map.caught_up().await.map(|()| map)
}

/// Returns the definition of `maps`.
pub(crate) fn maps() -> AnyService {
    Service::new("maps", |_| Held::<()>::default())
        .refusing_method("set", |_, scope, (map, key, value, options): (String, KeyArgument, Value, _)| async move {
            written(&scope, map, options).set(key, data(value)?).await
        })
        .refusing_method("remove", |_, scope, (map, key, options): (String, KeyArgument, _)| {
            written(&scope, map, options).remove(key)
        })
        .refusing_method("get", |_, scope, (map, key): (String, KeyArgument)| async move {
            let key = String::from(key);
            let missing =
                CallError::new(ErrorKind::NotFound, format!("the map {map:?} has no key {key:?}")).of_handler();
            caught_up(&scope, map).await?.get(key)?.ok_or(missing)
        })
        .refusing_method("entries", |_, scope, (map,)| async move {
            caught_up(&scope, map)
                .await?
                .entries()
                .map(|entries| Value::Object(entries.into_iter().collect::<Object>()))
        })
        .raw("watch", |watchers, scope, arguments, _| {
            let watchers = watchers.clone();
            Box::pin(async move {
                let function = function_at("maps.watch", &arguments, 1)?.clone();
                let (map,) = <(String,)>::from_arguments("maps.watch", arguments)?;
                watchers
                    .follow(
                        &scope,
                        (),
                        &function,
                        caught_up(&scope, map).await?.watch().map(|change| change.to_value()),
                    )
                    .await
            })
        })
        .raw("export", |_, scope, arguments, _| Box::pin(backup::export(scope, arguments)))
        .refusing_method("import", |_, scope, (records, options)| {
            backup::import(scope, records, is_replicated(options))
        })
        .method("follows", |watchers, (name,): (String,)| watchers.find(&name).is_ok())
        .try_method("unwatch", |watchers, (name,)| watchers.end(name))
        .into()
}

/// Returns the definition of `counters`.
pub(crate) fn counters() -> AnyService {
    Service::new("counters", |_| ())
        .refusing_method("add", |(), scope, (name, amount, options): (String, Option<i64>, _)| async move {
            let counter = written_counter(&scope, name, options);
            // an error after the write would look as if nothing had been added
            counter.caught_up().await?;
            counter.add(amount.unwrap_or(1)).await.map(|()| counter.get())
        })
        .refusing_method("remove", |(), scope, (name, options)| written_counter(&scope, name, options).remove())
        .refusing_method("get", |(), scope, (name,): (String,)| async move {
            let counter = scope.group().counter(name);
            counter.caught_up().await.map(|()| counter.get())
        })
        .into()
}
