//! A group's `groups`: the methods of `local.groups`, on every member.
//!
//! `change(method, gid[, argument])` serves `chinwag groups`. It makes an edit on the nodes of the cluster that hold `gid`, on those that the
//! edit names, and on this node, and answers with each member's error, or null, by SID.

use chinwag_protocol::{
    call::{Answer, CallError, Remote, Reply},
    value::{Object, Value},
};

use super::{
    comm::{every_member, members},
    editing::Editing,
};
use crate::{
    local::groups::arguments::read_edit,
    request::value,
    runtime::task::outlasting,
    service::{AnyService, Scope, Service},
};

const EDITS: [&str; 4] = ["add", "del", "put", "rem"];

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    let mut service = Service::new("groups", |_| ())
        .raw("get", |(), scope, arguments, _| Box::pin(pass_on(scope, "get", arguments)))
        .raw("change", |(), scope, arguments, _| Box::pin(outlasting(change(scope, arguments))));
    for method in EDITS {
        service =
            service.raw(method, move |(), scope, arguments, _| Box::pin(outlasting(edit(scope, method, arguments))));
    }
    service.into()
}

async fn pass_on(scope: Scope, method: &str, arguments: Vec<Value>) -> Reply {
    every_member(&scope, &Remote::new("groups", method), arguments).await.map(Answer::from)
}

async fn edit(scope: Scope, method: &'static str, arguments: Vec<Value>) -> Reply {
    // each member says what is wrong with the arguments
    let Ok(edit) = read_edit(method, &arguments) else { return pass_on(scope, method, arguments).await };
    let members = members(&scope).await?;
    Ok(Editing::of_call(scope, edit, arguments, members).await?.run().await?.into())
}

async fn change(scope: Scope, arguments: Vec<Value>) -> Reply {
    let method = arguments.first().and_then(Value::as_str).filter(|method| EDITS.contains(method));
    let method =
        method.ok_or_else(|| CallError::argument("groups.change", 1, "method", "expected put, add, rem or del"))?;
    let arguments = arguments[1..].to_vec();
    let replies = Editing::of_command(scope, read_edit(method, &arguments)?, arguments).await?.run().await?;
    let done = replies.values.keys().map(|sid| (sid.as_str(), Value::Null));
    value(Object::from_iter(done.chain(replies.errors.iter().map(|(sid, why)| (sid.as_str(), why.clone().into())))))
}
