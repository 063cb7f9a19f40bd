//! Shipped functions, on nodes in this process: how they are called and answer, what they can reach, and that no
//! function keeps its node from answering other calls.
#![cfg(feature = "scripts")]

use std::{sync::Arc, time::Duration};

use chinwag::{
    Answer, Call, CallError, ErrorKind, Gid, GroupConfig, Lasting, Node, NodeAddr, Remote, Value,
    actors::{scripts::ConsoleLevel, settings::Settings},
    protocol::{
        call::Reply,
        value::{Array, BigInt, Date, ErrorValue, Function, Object, Reference},
        wire,
    },
};
use tokio::sync::mpsc;

use crate::support::{
    PATIENCE,
    hostile::{HOSTILE, Outcome},
    logged::Logged,
    object,
    process::PROGRAM,
    shipped::{error, function, node, run, value},
    until,
};

#[tokio::test]
async fn the_load_shows_the_memory_of_shipped_code() {
    let node = node().await;
    let held = async || node.status().load().await.unwrap()["scriptBytes"].held;
    assert_eq!(held().await, 0);
    run(&node, "() => { globalThis.kept = new ArrayBuffer(20 << 20); }", Vec::new()).await.unwrap();
    until("the buffer counts", async || held().await > 20 << 20).await;
    run(&node, "() => { globalThis.kept = null; }", Vec::new()).await.unwrap();
    until("the buffer is gone", async || held().await < 20 << 20).await;
    node.stop().await;
}

#[tokio::test]
async fn every_way_to_answer_returns_the_answer() {
    let node = node().await;
    let three = || vec![Value::from(1), Value::from(2)];
    for source in [
        "(a, b, callback) => callback(null, a + b)",
        "function (a, b, callback) { callback(undefined, a + b); }",
        "function anonymous(...args\n) { const callback = args.pop(); callback(null, args[0] + args[1]); }",
        "(a, ...rest) => rest.pop()(null, a + rest[0])",
        "call(a, b, callback) { callback(null, a + b); }",
        "async call(a, b) { return a + b; }",
        "call(a, b) { return a + b; }",
        "(a, b) => a + b",
        "(a, b = 5) => a + b",
        "(a, b, c = 9, callback = 8) => callback(null, a + b + (c === 9 ? 0 : 1))",
        "async (a, b) => a + b",
        "async (a, b) => { await null; return a + b; }",
        "(a, b) => Promise.resolve(a + b)",
        "(a, b) => ({ then(done) { done(a + b); } })",
        "(a, b) => new Promise((done) => setTimeout(done, 1, a + b))",
        "(a, b, callback) => { setTimeout(() => callback(null, a + b), 1); }",
        "async (a, b, callback) => { setTimeout(callback, 1, null, a + b); }",
        "(a, b, callback) => { callback(null, 3); callback(null, 4); throw new Error('late'); }",
        "(a, b, callback) => { callback(false, a + b); }",
    ] {
        assert_eq!(value(&node, source, three()).await, Value::from(3), "{source}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_thrown_error_keeps_its_name_message_and_cause() {
    let node = node().await;
    for (source, name, message) in [
        ("() => { throw new TypeError('no') }", "TypeError", "no"),
        ("(callback) => { callback(new RangeError('no')); }", "RangeError", "no"),
        ("(callback) => { callback('no'); }", "Error", "no"),
        ("async () => { throw new Error('no'); }", "Error", "no"),
        ("async (callback) => { throw new Error('no'); }", "Error", "no"),
        ("() => Promise.reject(new SyntaxError('no'))", "SyntaxError", "no"),
        ("(callback) => { setTimeout(() => { throw new URIError('no'); }, 1); }", "URIError", "no"),
        ("(callback) => { Promise.reject(new EvalError('no')); }", "EvalError", "no"),
        (
            "(callback) => { distribution.local.nothing.here(); }",
            "TypeError",
            "cannot read property 'here' of undefined",
        ),
        ("() => { class Odd extends Error { name = 'Odd' }; throw new Odd('no'); }", "Odd", "no"),
        ("() => { throw 'no' }", "Error", "no"),
        ("(x) => 2 * x", "BadArgument", "lacks an argument"),
        ("async (x, y) => { await x; return x + y }", "BadArgument", "lacks an argument"),
        ("function ({item}) { globalThis.item = item }", "BadArgument", "lacks an argument"),
        ("user => user.age", "BadArgument", "lacks an argument"),
        ("this is no function", "SyntaxError", ""),
        ("42", "TypeError", "the text of the function is not that of a function"),
    ] {
        let error = error(&node, source).await;
        assert_eq!(error.kind.name(), name, "{source}: {error}");
        assert!(error.message.contains(message), "{source}: {error}");
    }
    let error = error(&node, "() => { throw new Error('no', {cause: {why: [1]}}) }").await;
    assert_eq!(error.cause, object([("why", Value::from(vec![Value::from(1)]))]));
    let hasty = node.with_deadline(Duration::from_millis(100));
    node.routes().put(object([("call", function("(callback) => {}"))]), "never").await.unwrap();
    let error = hasty.call(Gid::local(), "never", "call", ()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::DeadlineExceeded);
    node.stop().await;
}

#[tokio::test]
async fn every_value_is_passed_in_and_returned_unchanged() {
    let node = node().await;
    let mut holes = Array::new();
    holes.push_hole();
    holes.push(1);
    let shared = [("a", object([("deep", Value::from(1))])), ("b", Value::from(Reference::new(1, ["a"])))];
    let around: Object =
        [("self", Value::from(Reference::ancestor(1))), ("list", Value::from(vec![Reference::ancestor(2).into()]))]
            .into_iter()
            .collect();
    for sent in [
        Value::Undefined,
        Value::Null,
        Value::from(true),
        Value::from(-0.5),
        Value::from(f64::NAN),
        Value::from(f64::NEG_INFINITY),
        Value::from("h\u{e9}llo \u{1f426}\0"),
        Value::from("-123456789012345678901234567890".parse::<BigInt>().unwrap()),
        Value::from(Date::new(1_708_992_000_123)),
        Value::from(Date::INVALID),
        Value::from(ErrorValue::new("no").named("Odd").caused_by(Value::from(5))),
        holes.into(),
        object([("b", Value::from(1)), ("10", Value::from(2)), ("9", Value::from(3)), ("__proto__", Value::from(4))]),
        function("(a, b) => /* kept */ a + b"),
        function("m(x) { return x; }"),
        Value::Native("console.log".into()),
        Value::Native("process.exit".into()),
        object(shared),
        around.into(),
    ] {
        let expected = match &sent {
            // a method in shorthand is sent on as an expression
            Value::Function(text) if text.source().starts_with("m(") => function("function (x) { return x; }"),
            other => other.clone(),
        };
        let back = value(&node, "(x, callback) => callback(null, x)", vec![sent.clone()]).await;
        assert_eq!(wire::encode(&back), wire::encode(&expected), "{sent:?}");
        let rust = value(&node, "(x) => [x, x]", vec![sent.clone()]).await;
        assert_eq!(rust.as_array().map(Array::len), Some(2), "{sent:?}");
    }
    let shared = object([("a", Value::from(vec![Value::from(1)])), ("b", Value::from(Reference::new(1, ["a"])))]);
    assert_eq!(value(&node, "(x) => x.a === x.b", vec![shared]).await, Value::from(true));
    let half = value(&node, "() => 'a\\ud800b'", vec![]).await;
    assert_eq!(half, Value::from("a\u{fffd}b"));
    let called = value(&node, "(f) => f(20, 1) + f.toString().length", vec![function("(a, b) => a + b")]).await;
    assert_eq!(called, Value::from(21 + 15));
    let why = error(&node, "() => Math.max.bind(null)").await;
    assert_eq!(why.kind.name(), "TypeError");
    let why = error(&node, "() => { let x = []; for (let i = 0; i < 5000; i++) x = [x]; return x; }").await;
    assert_eq!(why.kind.name(), "RangeError");
    node.stop().await;
}

#[tokio::test]
async fn a_shipped_service_keeps_its_properties_and_the_global_object() {
    let node = node().await;
    let service = object([
        ("count", function("count() { return ++this.n; }")),
        ("n", Value::from(5)),
        ("helpers", object([("twice", function("(x) => 2 * x"))])),
        ("double", function("function (x) { return this.helpers.twice(x) + this.count(); }")),
        ("remember", function("(x) => { globalThis.kept = x; }")),
        ("recall", function("() => global.kept")),
    ]);
    node.routes().put(service.clone(), "counter").await.unwrap();
    let call = async |method: &str, arguments: Vec<Value>| {
        node.call(Gid::local(), "counter", method, arguments).await.unwrap().into_value()
    };
    assert_eq!(call("count", vec![]).await, Value::from(6));
    assert_eq!(call("count", vec![]).await, Value::from(7));
    assert_eq!(call("double", vec![Value::from(10)]).await, Value::from(28));
    call("remember", vec![Value::from("this")]).await;
    assert_eq!(call("recall", vec![]).await, Value::from("this"));
    assert_eq!(node.routes().get("counter").await.unwrap(), service);
    let error = node.call(Gid::local(), "counter", "helpers", ()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::UnknownMethod);
    node.routes().rem("counter").await.unwrap();
    let error = node.call(Gid::local(), "counter", "count", ()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::UnknownService);
    node.stop().await;
}

#[tokio::test]
async fn shipped_code_reaches_the_node_its_groups_and_nothing_else() {
    let node = node().await;
    let here = node.addr().to_value();
    for (source, answer) in [
        ("(cb) => distribution.local.status.get('sid', cb)", Value::from(node.sid().as_str())),
        ("(cb) => distribution.local.status.get('nothing', (e) => cb(null, e.name))", Value::from("NotFound")),
        ("() => distribution.node.config", here.clone()),
        ("() => global.nodeConfig.port", Value::from(node.addr().port())),
        ("() => distribution.nobody", Value::Undefined),
        ("() => distribution.local.nothing", Value::Undefined),
        ("() => typeof distribution.local.status.get", Value::from("function")),
        ("() => distribution.util.id.getSID(distribution.node.config)", Value::from(node.sid().as_str())),
        ("() => distribution.util.id.getNID(nodeConfig)", Value::from(node.nid().to_string())),
        ("() => distribution.util.id.getID('hello').slice(0, 8)", Value::from("5aa762ae")),
        ("() => distribution.util.serialize([1])", Value::from(wire::encode(&Value::from(vec![Value::from(1)])))),
        ("() => distribution.util.deserialize(distribution.util.serialize({a: [1n]})).a[0] === 1n", Value::from(true)),
        ("(cb) => distribution.util.wire.toAsync((a, b) => a + b)(40, 2, cb)", Value::from(42)),
        (
            "(cb) => distribution.util.wire.toAsync(() => { throw new Error('no'); })((e) => cb(null, e.message))",
            Value::from("no"),
        ),
        (
            "() => { const f = (a) => a; return distribution.util.wire.toAsync(f).toString() === f.toString(); }",
            Value::from(true),
        ),
        (
            // a plain function, kept with its variables, answers calls from elsewhere
            "(cb) => { let count = 4; const { createRPC, toAsync } = distribution.util.wire; \
             const rpc = createRPC(toAsync((n) => count += n)); rpc(3, () => rpc(5, cb)); }",
            Value::from(12),
        ),
        (
            "(cb) => { const f = distribution.util.wire.toAsync((n) => 2 * n); \
             cb(null, distribution.util.deserialize(distribution.util.serialize(f))(21)); }",
            Value::from(42),
        ),
        (
            "() => [typeof process, typeof fetch, typeof Deno, typeof module].join()",
            Value::from("undefined,undefined,undefined,undefined"),
        ),
        ("() => { try { require('fs') } catch (error) { return error.code } }", Value::from("MODULE_NOT_FOUND")),
        ("(cb) => { const t = setInterval(() => { clearInterval(t); cb(null, 'once'); }, 1); }", Value::from("once")),
        ("(cb) => setImmediate(() => queueMicrotask(() => cb(null, 'then')))", Value::from("then")),
        (
            "(cb) => { clearTimeout(setTimeout(() => cb(null, 'no'), 1)); setTimeout(cb, 5, null, 'yes'); }",
            Value::from("yes"),
        ),
        (
            "(cb) => distribution.local.groups.put('ours', {}, (e, v) => cb(e, Object.keys(distribution.ours).includes('gossip')))",
            Value::from(true),
        ),
        (
            "(cb) => distribution.local.routes.put({f: (x) => x + 1}, 'more', () => distribution.local.more.f(1, cb))",
            Value::from(2),
        ),
        (
            "(cb) => distribution.local.comm.send(['sid'], {node: nodeConfig, service: 'status', method: 'get'}, cb)",
            Value::from(node.sid().as_str()),
        ),
    ] {
        assert_eq!(value(&node, source, vec![]).await, answer, "{source}");
    }
    let answer = run(&node, "(cb) => distribution.all.status.get('sid', cb)", vec![]).await.unwrap();
    assert!(
        matches!(&answer, Answer::Group { errors, value } if errors.is_empty() && value.as_object().is_some_and(|v| v.len() == 1)),
        "{answer:?}"
    );
    let remote = Remote::new("shipped", "call");
    let reply = node.group("all").comm().send((), &remote).await.unwrap();
    assert_eq!(reply.errors.len() + reply.values.len(), 1);
    node.stop().await;
}

#[tokio::test]
async fn callbacks_cross_nodes_both_ways() {
    let (here, there) = (node().await, node().await);
    let (heard, mut hears) = mpsc::unbounded_channel();
    let rpc = here
        .create_rpc(Lasting::Always, move |arguments| {
            heard.send(arguments).unwrap();
            async { Ok(Value::from("thanks")) }
        })
        .await
        .unwrap();
    // a function on the other node calls a closure of this process
    let source = "(f, cb) => f('hello', {n: 1}, cb)";
    assert_eq!(value(&there, source, vec![Value::Function(rpc)]).await, Value::from("thanks"));
    assert_eq!(hears.recv().await.unwrap(), [Value::from("hello"), object([("n", Value::from(1))])]);
    // this process calls a function that the other node keeps together with its variables
    let made =
        value(&there, "() => { let n = 40; return distribution.util.wire.createRPC((by) => n += by); }", vec![]).await;
    let Value::Function(made) = made else { panic!("{made:?}") };
    for expected in [41, 42] {
        let answer = here.apply(made.clone(), vec![Value::from(1)]).await.unwrap().into_value();
        assert_eq!(answer, Value::from(expected));
    }
    here.stop().await;
    there.stop().await;
}

#[tokio::test]
async fn a_node_without_scripts_refuses_code_and_still_calls_stubs() {
    let node = Node::builder().port(0).scripts(false).start().await.unwrap();
    let refused = node.routes().put(object([("call", function("() => 1"))]), "shipped").await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Unsupported);
    let rpc = node.create_rpc(Lasting::Always, async |_| Ok(Value::from(7))).await.unwrap();
    node.routes().put(object([("call", Value::Function(rpc.clone()))]), "stub").await.unwrap();
    assert_eq!(node.call(Gid::local(), "stub", "call", ()).await.unwrap().into_value(), Value::from(7));
    assert_eq!(node.apply(rpc, vec![]).await.unwrap().into_value(), Value::from(7));
    let refused = node.apply(Function::new("() => 1"), vec![]).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Unsupported);
    node.stop().await;
}

/// Makes other calls until the hostile call has ended. Returns its reply, and how many of the others were answered.
async fn while_others_are_served(node: &Node, hostile: impl Future<Output = Reply>) -> (Reply, u32) {
    let others = node.with_deadline(PATIENCE);
    tokio::pin!(hostile);
    let mut served = 0;
    let status = others.status();
    loop {
        tokio::select! {
            biased;
            reply = &mut hostile => return (reply, served),
            sid = status.get("sid") => assert_eq!(sid.unwrap(), Value::from(node.sid().as_str())),
        }
        served += 1;
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn printed_lines_reach_the_console_of_the_settings_with_their_levels() {
    let (tell, mut told) = mpsc::unbounded_channel();
    let mut settings = Settings::default();
    settings.scripts.console = Arc::new(move |level, line| drop(tell.send((level, line.to_owned()))));
    let node = Node::builder().port(0).settings(settings).start().await.unwrap();
    let source = "() => { for (const level of ['debug', 'log', 'info', 'warn', 'error']) console[level](level); }";
    value(&node, source, vec![]).await;
    for (level, line) in [
        (ConsoleLevel::Debug, "debug"),
        (ConsoleLevel::Info, "log"),
        (ConsoleLevel::Info, "info"),
        (ConsoleLevel::Warn, "warn"),
        (ConsoleLevel::Error, "error"),
    ] {
        assert_eq!(told.recv().await, Some((level, line.to_owned())));
    }
    node.stop().await;
}

#[tokio::test]
async fn calls_of_shipped_code_take_no_permits_of_other_callers_and_end_at_its_deadline() {
    let mut settings = Settings::default();
    settings.calls_in_flight = 4;
    let never = chinwag::Service::new("never", |_| ()).async_method("answer", |(), _, ()| async {
        std::future::pending::<()>().await;
        Ok::<(), CallError>(())
    });
    let node = Node::builder().port(0).settings(settings).service(never).start().await.unwrap();
    let patient = node.with_deadline(Duration::from_secs(20));
    let many = "(callback) => {
        callback(null, 1);
        for (let i = 0; i < 50; i++) distribution.local.comm.send([],
            {node: global.distribution.node.config, service: 'never', method: 'answer'}, () => {});
    }";
    assert_eq!(value(&node, many, vec![]).await, Value::from(1));
    until("all of its calls are under way", async || {
        let load = patient.status().load().await.unwrap();
        assert!(load["calls"].held <= 4);
        load["relayedCalls"].held >= 50
    })
    .await;

    let late = "(callback) => setTimeout(() => distribution.local.status.get('sid', (e, v) => {
        globalThis.outcome = e ? e.name : v;
    }), 300)";
    node.routes().put(object([("call", function(late))]), "late").await.unwrap();
    let short = node.with_deadline(Duration::from_millis(100));
    let error = short.call(Gid::local(), "late", "call", ()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::DeadlineExceeded);
    let outcome = async || value(&node, "() => globalThis.outcome", vec![]).await;
    until("the late call has failed", async || outcome().await != Value::Undefined).await;
    assert_eq!(outcome().await, Value::from("DeadlineExceeded"));
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn no_hostile_function_keeps_a_node_from_answering() {
    // a quarter of the default, because the functions would otherwise take minutes
    let mut settings = Settings::default();
    settings.scripts.processor_time = Duration::from_millis(250);
    let hasty = Node::builder().port(0).settings(settings).start().await.unwrap();
    // a function that has to fail in another way must get that far on a slow machine, too
    let mut settings = Settings::default();
    settings.scripts.processor_time = PATIENCE;
    let generous = Node::builder().port(0).settings(settings).start().await.unwrap();
    let hostile = HOSTILE.iter().filter(|(_, _, outcome)| *outcome != Outcome::EndsInProcess);
    // the calls that were answered while functions used up their processor time, and the number of these functions
    let (mut others, mut functions) = (0, 0);
    for (name, source, outcome) in hostile {
        let fails_otherwise = matches!(outcome, Outcome::Fails(kind) if *kind != "LimitExceeded");
        let node = if fails_otherwise { &generous } else { &hasty };
        let patient = node.with_deadline(PATIENCE);
        let (reply, served) = while_others_are_served(node, run(&patient, source, vec![])).await;
        if let Outcome::Fails(expected) = outcome {
            let error = reply.expect_err(name);
            assert_eq!(error.kind.name(), *expected, "{name}: {error}");
        }
        if *outcome == Outcome::Fails("LimitExceeded") {
            (others, functions) = (others + served, functions + 1);
        }
        // shipped functions work again, at the latest when the abandoned engines have ended
        node.routes().put(object([("call", function("(x) => x + 1"))]), "good").await.unwrap();
        loop {
            match patient.call(Gid::local(), "good", "call", (1,)).await {
                Ok(answer) => break assert_eq!(answer.into_value(), Value::from(2), "after {name}"),
                // the state that a hostile function left on the global object is lost with its engine
                Err(error) => assert!(
                    error.kind == ErrorKind::Busy || error.kind.name() == "EngineRestarted",
                    "after {name}: {} {error}",
                    error.kind.name()
                ),
            }
            tokio::task::yield_now().await;
        }
    }
    // a node whose own thread ran the functions would answer one or two calls during each
    assert!(others > 2 * functions, "{others} calls during {functions} functions");
    hasty.stop().await;
    generous.stop().await;
}

#[tokio::test]
async fn a_node_says_when_it_starts_that_its_program_cannot_end_an_engine() {
    let log = Logged::from_now();
    let node = node().await;
    let warning = "shipped functions run on a thread, which cannot be ended: this program does not call chinwag::init";
    assert!(log.contains(warning), "{log:?}");
    node.stop().await;
}

#[tokio::test]
async fn on_start_runs_on_the_spawned_node_and_a_failed_spawn_is_reported_to_the_caller() {
    let node = Node::builder().port(0).program(PROGRAM).start().await.unwrap();
    let patient = node.with_deadline(PATIENCE);
    let greet = "distribution.local.routes.put({ seen: () => globalThis.seen }, 'greeter');";
    let own = [
        function(&format!("() => {{ globalThis.seen = nodeConfig.port; {greet} }}")),
        function(&format!("(s) => {{ globalThis.seen = s.address().port; {greet} }}")),
        function(&format!("(error, _) => {{ globalThis.seen = error ?? nodeConfig.port; {greet} }}")),
        Value::from(format!("(s) => {{ globalThis.seen = s.address().port; {greet} }}")),
    ];
    for own in own {
        let config = [("ip", Value::from("127.0.0.1")), ("port", Value::from(0)), ("onStart", own)];
        let born = patient.call(Gid::local(), "status", "spawn", vec![object(config)]).await.unwrap().into_value();
        let born = NodeAddr::from_value(&born).unwrap();
        let call = |service: &str, method: &str| Call::new(Gid::local(), service, method, Vec::new());
        let seen = patient.call_on(&born, call("greeter", "seen")).await.unwrap().into_value();
        assert_eq!(seen, Value::from(born.port()));
        patient.call_on(&born, call("status", "stop")).await.unwrap();
    }
    // shipped code spawns a node, and the callback runs where the code runs
    let source = "(cb) => distribution.local.status.spawn({ip: '127.0.0.1', port: 0, onStart: () => {}}, (e, v) => {
        if (e) { cb(e); return; }
        distribution.local.comm.send([], {node: v, service: 'status', method: 'stop'}, (e) => cb(e, typeof v.port));
    })";
    patient.routes().put(object([("call", function(source))]), "spawner").await.unwrap();
    let answer = patient.call(Gid::local(), "spawner", "call", ()).await.unwrap().into_value();
    assert_eq!(answer, Value::from("number"));
    // the port is taken: no node starts, and the caller receives the error
    let config = [
        ("ip", Value::from("127.0.0.1")),
        ("port", Value::from(node.addr().port())),
        ("onStart", function("() => {}")),
    ];
    let error = patient.call(Gid::local(), "status", "spawn", vec![object(config)]).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::SpawnFailed);
    assert!(error.message.contains(&format!("port {} is taken", node.addr().port())), "{error}");
    node.stop().await;
}

#[tokio::test]
async fn the_subset_function_of_a_group_decides_the_number_of_first_peers() {
    let mut nodes = Vec::new();
    for _ in 0..6 {
        nodes.push(node().await);
    }
    let members: Vec<NodeAddr> = nodes.iter().map(|node| node.addr().clone()).collect();
    for subset in ["(members) => members.length - 2", "function(members) { return 1; }"] {
        let config = GroupConfig::new(Gid::new("g").unwrap()).with("subset", Function::new(subset));
        nodes[0].groups().put(config, members.clone()).await.unwrap();
        for node in &nodes[1..] {
            node.groups().put("g", members.clone()).await.unwrap();
        }
        let reply = nodes[0].group("g").gossip().send(("sid",), &Remote::new("status", "get")).await.unwrap();
        let expected = if subset.contains('2') { 4 } else { 1 };
        assert_eq!(
            (reply.values.len(), reply.errors.len()),
            (expected + 1, 0),
            "the first peers and the sender itself: {subset}"
        );
    }
    // an invalid answer of the function fails the send
    let config = GroupConfig::new(Gid::new("g").unwrap()).with("subset", Function::new("() => 'many'"));
    nodes[0].groups().put(config, members.clone()).await.unwrap();
    let error = nodes[0].group("g").gossip().send(("sid",), &Remote::new("status", "get")).await.unwrap_err();
    assert!(error.message.contains("subset"), "{error}");
    for node in nodes {
        node.stop().await;
    }
}

#[derive(actix::Message, serde::Serialize, serde::Deserialize)]
#[rtype(result = "Result<u32, OutOfStock>")]
struct Reserve {
    count: u32,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct OutOfStock {
    left: u32,
}

struct Inventory(u32);

impl actix::Actor for Inventory {
    type Context = actix::Context<Inventory>;
}

impl actix::Handler<Reserve> for Inventory {
    type Result = Result<u32, OutOfStock>;

    fn handle(&mut self, Reserve { count }: Reserve, _: &mut Self::Context) -> Self::Result {
        self.0 = self.0.checked_sub(count).ok_or(OutOfStock { left: self.0 })?;
        Ok(self.0)
    }
}

#[actix::test]
async fn shipped_code_calls_an_actor_as_a_service_of_its_group() {
    let node = node().await;
    node.tags().set("zone", "a").await.unwrap();
    let run = async |code: &str| node.evaluate(code).await;
    let reserve_in = |zone: &str, count: u32| {
        format!(
            "await new Promise((done) => distribution.all.inventory.reserve({{item: 'nut', count: {count}}}, {{with: {{{zone}}}}},
             (error, left) => done(error ? error.cause?.left ?? error.name : left)))"
        )
    };
    let reserve = |count: u32| reserve_in("", count);
    assert!(run(&reserve(1)).await.is_err());
    let offer = chinwag::Offer::new("inventory", actix::Actor::start(Inventory(3))).handles::<Reserve>("reserve");
    node.offer(offer).await.unwrap();
    assert_eq!(run(&reserve(1)).await.unwrap(), "2");
    assert_eq!(run(&reserve(9)).await.unwrap(), "2");
    assert_eq!(run(&reserve_in("zone: 'b'", 1)).await.unwrap(), "'NoOffer'");
    assert_eq!(run(&reserve_in("zone: 'a'", 1)).await.unwrap(), "1");
    assert_eq!(run("Object.keys(distribution.all.inventory).join()").await.unwrap(), "'reserve'");
    assert_eq!(run("Object.keys(distribution.local.inventory).join()").await.unwrap(), "'reserve'");

    // what a group's service looks like to other nodes
    let named = Value::from_json(serde_json::json!({"service": "inventory", "gid": "all"}));
    let shown = node.call(Gid::local(), "routes", "get", vec![named]).await.unwrap().into_value();
    assert_eq!(shown.as_object().unwrap().keys().collect::<Vec<_>>(), ["reserve"]);

    node.withdraw("inventory").await.unwrap();
    assert_eq!(run("typeof distribution.all.inventory").await.unwrap(), "'undefined'");
    node.stop().await;
}
