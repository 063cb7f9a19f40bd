//! A group's `maps` and `counters`: [`Map`](crate::sharing::Map) and [`Counter`](crate::sharing::Counter) for JavaScript and HTTP.
//!
//! | method | answers |
//! |---|---|
//! | `maps.set(map, key, value)`, `maps.remove(map, key)` | null |
//! | `maps.get(map, key)` | the value, or the error `NotFound` |
//! | `maps.entries(map)` | an object |
//! | `maps.watch(map, function)` | a name; the function gets the entries, and then each change |
//! | `maps.unwatch(name)` | the name |
//! | `counters.add(counter[, amount])`, `counters.get(counter)` | the sum on this node |
//!
//! A key is a text or a whole number. A read waits until the node has caught up with the members.

use chinwag_protocol::{
    call::{CallError, ErrorKind, FromArguments as _},
    value::{Object, Value},
};
use futures_util::StreamExt as _;
use serde::Deserialize;

use super::held::{Held, data, function_at};
use crate::{
    service::{AnyService, Scope, Service},
    sharing::Map,
};

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a text or a whole number")]
enum Key {
    Text(String),
    Number(i64),
}

impl From<Key> for String {
    fn from(key: Key) -> String {
        match key {
            Key::Text(text) => text,
            Key::Number(number) => number.to_string(),
        }
    }
}

async fn synced(scope: &Scope, name: String) -> Result<Map<String, Value>, CallError> {
    let map = scope.group().map(name);
    map.synced().await.map(|()| map)
}

/// Returns the definition of `maps`.
pub(super) fn maps() -> AnyService {
    Service::new("maps", |_| Held::<()>::default())
        .async_method("set", |_, scope, (map, key, value): (String, Key, Value)| async move {
            scope.group().map::<String, Value>(map).set(key, data(value)?).await
        })
        .async_method("remove", |_, scope, (map, key): (String, Key)| {
            scope.group().map::<String, Value>(map).remove(key)
        })
        .async_method("get", |_, scope, (map, key): (String, Key)| async move {
            let key = String::from(key);
            let missing = CallError::new(ErrorKind::NotFound, format!("the map {map:?} has no key {key:?}"));
            synced(&scope, map).await?.get(key)?.ok_or(missing)
        })
        .async_method("entries", |_, scope, (map,)| async move {
            synced(&scope, map).await?.entries().map(|entries| Value::Object(entries.into_iter().collect::<Object>()))
        })
        .raw("watch", |watchers, scope, arguments, _| {
            let watchers = watchers.clone();
            Box::pin(async move {
                let function = function_at("maps.watch", &arguments, 1)?.clone();
                let (map,) = <(String,)>::from_arguments("maps.watch", arguments)?;
                watchers
                    .follow(&scope, (), &function, synced(&scope, map).await?.watch().map(|change| change.to_value()))
                    .await
            })
        })
        .try_method("unwatch", |watchers, (name,)| watchers.end(name))
        .into()
}

/// Returns the definition of `counters`.
pub(super) fn counters() -> AnyService {
    Service::new("counters", |_| ())
        .async_method("add", |(), scope, (name, amount): (String, Option<i64>)| async move {
            let counter = scope.group().counter(name);
            // an error after the write would look as if nothing had been added
            counter.synced().await?;
            counter.add(amount.unwrap_or(1)).await.map(|()| counter.get())
        })
        .async_method("get", |(), scope, (name,): (String,)| async move {
            let counter = scope.group().counter(name);
            counter.synced().await.map(|()| counter.get())
        })
        .into()
}
