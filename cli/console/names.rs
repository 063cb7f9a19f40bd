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
    Script::named("chinwag:prelude", format!("process.argv = {argv}; {names}"))
}

/// Ends what the code has started on another node. Its result is the number of functions that the code has lent for such things.
pub(super) const END: &str = "await globalThis[Symbol.for('chinwag.end')]()";

/// The names on a node of this program.
const LOCAL_NAMES: &str = "
    globalThis.local = distribution.local;
    globalThis.gossip = distribution.all.gossip;
    globalThis.id = distribution.util.id;
    globalThis.createRPC = distribution.util.wire.createRPC;
    undefined";

/// The names for another node: every service is that node's, and callbacks run in this program.
fn through(other: &NodeAddr, stays: bool) -> String {
    let node = serde_json::json!({"ip": other.ip(), "port": other.port()});
    format!(
        "{{
            const here = globalThis.distribution;
            const node = {node};
            // what keeps a function gets a stub of it, so that the function keeps its variables in this program. The
            // numbers are those of arguments that are functions, or objects of functions
            const kept = {{__proto__: null, 'routes.put': 0, 'groups.put': 0, 'membership.subscribe': 0, 'gossip.at': 1,
                'topics.subscribe': 1, 'maps.watch': 1}};
            // what lasts until a further call ends it, by the methods that start and end it
            const ends = {{__proto__: null, 'topics.subscribe': 'unsubscribe', 'topics.track': 'untrack', 'maps.watch': 'unwatch',
                'membership.subscribe': 'unsubscribe', 'gossip.at': 'del'}};
            const started = new Map();
            let lent = 0;
            const stop = ([gid, service, method, name]) =>
                new Promise((done) => here.local.comm.send([JSON.parse(name)], {{node, gid, service, method}}, done));
            globalThis[Symbol.for('chinwag.end')] = () =>
                Promise.all([...started.keys()].map((key) => stop(JSON.parse(key)))).then(() => lent);
            const note = (gid, service, method, args, value) => {{
                const end = ends[`${{service}}.${{method}}`];
                const key = JSON.stringify([gid, service, end ?? method, JSON.stringify(end ? value : args[0])]);
                if (!end) return clearInterval(started.get(key)), started.delete(key);
                const isFollowing = {stays} && service !== 'gossip' && service !== 'membership' && method !== 'track';
                started.set(key, isFollowing ? setInterval(() => {{}}, 1e9) : undefined);
                if (method !== 'track') lent++;
            }};
            const stub = (value) => typeof value === 'function' ? here.util.wire.createRPC(value) : value;
            const stubs = (value) => value !== null && typeof value === 'object'
                ? Object.fromEntries(Object.entries(value).map(([key, member]) => [key, stub(member)]))
                : stub(value);
            // the last put of each group, until the other node has answered it; calls on the group wait for that
            const putting = {{__proto__: null}};
            const method = (gid, service, method) => function call(...args) {{
                if (putting[gid]) return void putting[gid].push(() => call(...args));
                const index = kept[`${{service}}.${{method}}`] ?? -1;
                const isCallback = typeof args[args.length - 1] === 'function' &&
                    (args.length - 1 > index || typeof args[index] !== 'function');
                const given = isCallback ? args.pop() : () => {{}};
                const isNoted = `${{service}}.${{method}}` in ends || (started.size > 0 && /^(un|del$)/.test(method) && typeof args[0] !== 'object');
                const callback = !isNoted ? given : (error, value) => {{
                    if (!(error instanceof Error)) note(gid, service, method, args, value);
                    given(error, value);
                }};
                if (index in args) args[index] = stubs(args[index]);
                const put = `${{gid}}.${{service}}.${{method}}` === 'local.groups.put' ? args[0]?.gid ?? args[0] : undefined;
                const waiting = [];
                here.local.comm.send(args, {{node, gid, service, method}}, typeof put !== 'string' ? callback : (error, value) => {{
                    if (putting[put] === waiting) delete putting[put];
                    waiting.forEach((call) => call());
                    callback(error, value);
                }});
                if (typeof put === 'string' && put !== 'local') putting[put] = waiting;
            }};
            // what `await`, JSON and printing look up on any object is not a service or method of the other node
            const inherited = new Set(['then', 'toJSON', 'toString', 'valueOf']);
            const lookup = (own, make) => new Proxy(own, {{
                get: (_, key) => {{
                    const isName = typeof key === 'string' && !Object.hasOwn(own, key) && !inherited.has(key);
                    return isName ? make(key) : Reflect.get(own, key);
                }},
            }});
            const service = (gid, name) => lookup({{}}, (key) => method(gid, name, key));
            // what is assigned to a group stays with it in this program
            const groups = {{__proto__: null}};
            const group = (gid) => groups[gid] ??= lookup({{}}, (name) => service(gid, name));
            const start = (callback) => {{ if (typeof callback === 'function') callback(null); }};
            globalThis.distribution = lookup({{node: {{config: node, start}}, util: here.util}}, group);
            globalThis.nodeConfig = node;
            globalThis.require = globalThis.require.providing(globalThis.distribution, node);
        }}
        {LOCAL_NAMES}"
    )
}
