//! `local.store`: keeps values in files, where the node's owner allows it ([`Builder::store`](crate::Builder::store)).
//!
//! | method | answers | error |
//! |---|---|---|
//! | `put(value, place)` | the value | it is too large, or the store is full |
//! | `get(place)` | the value; the keys of the group if the place names no key | there is no such value |
//! | `append(value, place)` | the list to which the value, or each element of it, was added | as `put` |
//! | `del(place)` | the value, which is gone | there is no such value |
//!
//! A *place* is a key, or `{key, gid}`; without a group it belongs to `local`. The group only separates keys: the service stores on
//! its own node. `put` and `append` without a key use the identifier of the value. This is the interface of the JavaScript
//! reference, so its `distribution[gid].store` works on nodes of both kinds.
//!
//! Only what the owner chose decides where files are: their names are hashes of keys (`folder.rs`). Without a folder there is no
//! such service, and a shipped one can have the name.

mod folder;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use chinwag_actors::{
    load::Fill,
    service::{AnyService, Service},
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{self, NodeAddr},
    value::Value,
};
use tokio::sync::{Mutex, watch};

use self::folder::{Folder, Location};
use crate::private;

/// The state of the service. One operation after the other uses the folder, on a thread that may wait for the disk.
#[derive(Clone)]
struct StoreState {
    folder: Arc<Mutex<Folder>>,
    load: watch::Sender<Vec<(&'static str, Fill)>>,
}

/// How full the store was after its last operation. Reading it does not wait for the disk.
pub(crate) type StoreLoad = watch::Receiver<Vec<(&'static str, Fill)>>;

/// Returns the service and its load. Each node has a folder of its own in `path`, which its address decides.
pub(crate) fn service(path: &Path) -> (AnyService, StoreLoad) {
    let (load, reported) = watch::channel(Vec::new());
    let path: PathBuf = path.to_owned();
    let open = move |scope: &chinwag_actors::service::Scope| -> StoreState {
        let folder = Folder::new(own_folder(&path, scope.node().addr()));
        StoreState { folder: Arc::new(Mutex::new(folder)), load: load.clone() }
    };
    let service = Service::new("store", open)
        .async_method("put", |folder: &mut StoreState, _, arguments: Vec<Value>| {
            with(folder.clone(), arguments, 2, |folder, value, place| {
                folder.put(&place.or_id(&value), &value)?;
                Ok(value)
            })
        })
        .async_method("append", |folder: &mut StoreState, _, arguments: Vec<Value>| {
            with(folder.clone(), arguments, 2, |folder, value, place| folder.append(&place.or_id(&value), value))
        })
        .async_method("get", |folder: &mut StoreState, _, arguments: Vec<Value>| {
            with(folder.clone(), arguments, 1, |folder, _, place| match place.key {
                Some(key) => folder.get(&Location { gid: place.gid, key }),
                None => folder.keys(&place.gid),
            })
        })
        .async_method("del", |folder: &mut StoreState, _, arguments: Vec<Value>| {
            with(folder.clone(), arguments, 1, |folder, _, place| {
                let unnamed = || CallError::argument("store.del", 1, "key", "expected a key");
                folder.del(&Location { gid: place.gid, key: place.key.ok_or_else(unnamed)? })
            })
        });
    (service.into(), reported)
}

fn own_folder(path: &Path, node: &NodeAddr) -> PathBuf {
    path.join(node.nid().to_string())
}

/// Closes the folder of a node in `path`, and the files in it, to other users.
pub(crate) fn tighten(path: &Path, node: &NodeAddr) {
    let folder = own_folder(path, node);
    private::tighten(&folder);
    // the first call reports a folder that cannot be read
    for file in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        private::tighten(&file.path());
    }
}

/// Uses the folder on another thread. `position` is that of the argument that names the place; a value may come before it.
async fn with(
    StoreState { folder, load }: StoreState,
    arguments: Vec<Value>,
    position: usize,
    act: impl FnOnce(&mut Folder, Value, Named) -> Result<Value, CallError> + Send + 'static,
) -> Result<Value, CallError> {
    let mut arguments = arguments.into_iter();
    let value = if position == 2 { arguments.next().unwrap_or_default() } else { Value::Undefined };
    let named = Named::read(&arguments.next().unwrap_or_default(), position)?;
    let mut folder = folder.lock_owned().await;
    let done = tokio::task::spawn_blocking(move || {
        let outcome = act(&mut folder, value, named);
        load.send_replace(folder.load());
        outcome
    });
    done.await.unwrap_or_else(|why| Err(CallError::new(ErrorKind::Crashed, format!("the store failed: {why}"))))
}

/// What a caller says about a place.
struct Named {
    gid: String,
    key: Option<String>,
}

impl Named {
    fn read(argument: &Value, position: usize) -> Result<Named, CallError> {
        let rejected = |value: &Value| {
            CallError::argument("store", position, "key", format!("expected text, got {}", value.type_name()))
        };
        let text = |value: Option<&Value>| match value {
            Some(Value::String(text)) if !text.is_empty() => Ok(Some(text.to_string())),
            None | Some(Value::Null | Value::Undefined | Value::String(_)) => Ok(None),
            Some(other) => Err(rejected(other)),
        };
        let (gid, key) = match argument {
            Value::Object(place) => (text(place.get("gid"))?, text(place.get("key"))?),
            other => (None, text(Some(other))?),
        };
        Ok(Named { gid: gid.unwrap_or_else(|| "local".to_owned()), key })
    }

    /// Returns the place. Its key is the identifier of the value, unless the caller named one.
    fn or_id(self, value: &Value) -> Location {
        Location { gid: self.gid, key: self.key.unwrap_or_else(|| identity::id(value)) }
    }
}
