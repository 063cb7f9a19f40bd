//! A group's `groups`: calls the same method of `local.groups` on every member. Members that are away get a change when they return.

use chinwag_protocol::{
    call::{Answer, Remote},
    value::Value,
};

use super::comm::every_member;
use crate::{
    local::groups::METHODS,
    service::{AnyService, Service},
};

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    let mut service = Service::new("groups", |_| ());
    for method in METHODS {
        service = service.raw(method, move |(), scope, arguments, _| {
            Box::pin(async move {
                if method != "get" && scope.caller().doors().membership.is_some() {
                    let named = [Value::from(scope.gid().as_str()), method.into()];
                    // the set of a put is that of the node that passes it on
                    let change = arguments.iter().take(if method == "put" { 1 } else { 2 }).cloned();
                    // The members say what is wrong with the arguments.
                    let _ = scope
                        .caller()
                        .call_local("membership", "defer", named.into_iter().chain(change).collect())
                        .await;
                }
                every_member(&scope, &Remote::new("groups", method), arguments).await.map(Answer::from)
            })
        });
    }
    service.into()
}
