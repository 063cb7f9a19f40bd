//! What `status.get("about")` says of the program that runs a node, so that an operator can compare nodes.

use chinwag_protocol::{
    PROTOCOL_VERSION,
    value::{Object, Value},
};

use crate::clock::milliseconds;

/// The program's version, that of the protocol, the id of the process, the time by the machine's clock in milliseconds since 1970, and
/// how many files the process may open.
pub(crate) fn about() -> Object {
    let mut about = Object::from_iter([
        ("version", Value::from(env!("CARGO_PKG_VERSION"))),
        ("protocol", PROTOCOL_VERSION.into()),
        ("process", std::process::id().into()),
        ("time", (milliseconds() as f64).into()),
    ]);
    if let Some(files) = crate::files::most_open() {
        about.insert("files", files as f64);
    }
    about
}

/// The same for a node that admits every user of its machine, because its system cannot tell them apart.
pub(crate) fn about_with_unknown_users() -> Object {
    let mut about = about();
    about.insert("usersUnknown", true);
    about
}
