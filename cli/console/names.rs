//! The names that are bound at a prompt, as JavaScript.

use chinwag::{NodeAddr, Script};

/// Binds the names for a script, which keeps running while it has a subscription on the other node.
pub(super) fn for_script(connect: Option<&NodeAddr>, arguments: &[String]) -> Script {
    let stays = true;
    bound(connect, stays, arguments)
}

/// Binds the names for a prompt, which does not wait for subscriptions.
pub(super) fn for_prompt(connect: Option<&NodeAddr>) -> Script {
    let stays = false;
    bound(connect, stays, &[])
}

/// Returns the script that binds the names: those of this program's node, or those of another one. With `stays`, a
/// subscription on the other node counts as pending. `arguments` follow the program in `process.argv`.
fn bound(connect: Option<&NodeAddr>, stays: bool, arguments: &[String]) -> Script {
    let program = std::env::args_os().next().unwrap_or_default().to_string_lossy().into_owned();
    let argv = serde_json::json!([&[program], arguments].concat());
    let names = connect.map_or_else(|| LOCAL_NAMES.to_owned(), |other| through(other, stays));
    // errors leave out places in a file of this name, which are not in the user's code
    Script::named("chinwag:prelude", format!("process.argv = {argv}; {names};\n{ASSERT}(); undefined"))
}

/// Ends what the code has started on another node. Its result is the number of functions that the code has lent for such things.
pub(super) const END: &str = "await globalThis[Symbol.for('chinwag.end')]()";

/// Lets what the code has started on another node begin again, if that node has lost it.
pub(super) const CHECK: &str = "globalThis[Symbol.for('chinwag.check')]()";

/// The names on a node of this program.
const LOCAL_NAMES: &str = "
    globalThis.local = distribution.local;
    globalThis.gossip = distribution.all.gossip;
    globalThis.id = distribution.util.id;
    globalThis.createRPC = distribution.util.wire.createRPC;
    undefined";

/// A function that binds `distribution` to the services of another node.
const CONNECT: &str = include_str!("connect.js");

/// A function that provides the module `assert`.
const ASSERT: &str = include_str!("assert.js");

/// The names for another node: every service is that node's, and callbacks run in this program.
fn through(other: &NodeAddr, stays: bool) -> String {
    let node = serde_json::json!({"ip": other.ip(), "port": other.port()});
    format!("{CONNECT}({node}, {stays}); {LOCAL_NAMES}")
}
