//! The script engine in a process of its own: whatever a function does ends, and other callers hardly notice.
#![cfg(all(feature = "scripts", target_os = "linux"))]

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use crate::support::{
    PATIENCE,
    form::sized,
    free,
    hostile::{HOSTILE, Outcome},
    longest_wait, object,
    process::{Process, children},
    put, raw,
    shipped::function,
    until,
};
use chinwag::{Call, CallError, Gid, Node, NodeAddr, Value};

/// How much processor time engines may use until another caller has its answer, while functions misbehave: the rest of a turn, and
/// the start of another engine. That is nearly all that the caller waits for on an idle machine. The requirement is 200 ms. A turn
/// takes the same time everywhere, but the rest does not. It was measured at four to six times the first start of an engine, so a slow
/// machine or build gets ten times its own.
fn engines_work(start: Duration) -> Duration {
    let least = Duration::from_millis(if cfg!(debug_assertions) { 300 } else { 200 });
    least.max(Duration::from_millis(100) + 10 * start)
}

/// A node in a process of its own, and a client with connections of its own.
struct Caller {
    client: Node,
    to: NodeAddr,
}

#[derive(actix::Message, serde::Serialize, serde::Deserialize)]
#[rtype(result = "()")]
struct Hello;

impl Caller {
    async fn new(process: &Process) -> Caller {
        let (client, to) = (Node::builder().port(0).start().await.unwrap(), process.node.clone());
        // A node tells callers apart by their connections. A typed message opens the link that all later calls take.
        client.recipient::<Hello>(&to, "nobody", "hello").send(Hello).await.unwrap_err();
        Caller { client, to }
    }

    async fn call(&self, service: &str, method: &str, arguments: Vec<Value>) -> Result<Value, CallError> {
        let call = Call::new(Gid::local(), service, method, arguments);
        self.client.with_deadline(PATIENCE).call_on(&self.to, call).await.map(chinwag::Answer::into_value)
    }

    async fn put(&self, service: Value, name: &str) {
        self.call("routes", "put", vec![service, name.into()]).await.unwrap();
    }

    /// Puts a service of one method and calls it.
    async fn run(&self, name: &str, source: &str) -> Result<Value, CallError> {
        self.call("routes", "put", vec![object([("call", function(source))]), name.into()]).await?;
        self.call(name, "call", vec![]).await
    }
}

/// How many callbacks the node holds.
async fn callbacks(caller: &Caller) -> f64 {
    let load = caller.call("status", "get", vec!["load".into()]).await.unwrap();
    load.get("callbacks").and_then(|fill| fill.get("held")).and_then(Value::as_f64).unwrap()
}

/// The processes of engines that a node has started.
fn engines(process: &Process) -> Vec<u32> {
    children(process.child.id()).into_iter().map(|(process, _)| process).collect()
}

/// The processor time that the engines of a node have used, those included that have ended. It is counted in steps of 10 ms.
fn engines_time(process: &Process) -> Duration {
    let node = process.child.id();
    // the times of a process and of its ended children, in ticks of which a second has 100
    let times = |process: u32| -> Option<(u64, u64)> {
        let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
        let fields: Vec<u64> = stat.rsplit_once(')')?.1.split(' ').map(|field| field.parse().unwrap_or(0)).collect();
        Some((fields[12] + fields[13], fields[14] + fields[15]))
    };
    // each thread has a list of its own
    let running = || -> Option<u64> {
        let threads = std::fs::read_dir(format!("/proc/{node}/task")).unwrap();
        let lists =
            threads.map(|thread| std::fs::read_to_string(thread.unwrap().path().join("children")).unwrap_or_default());
        let lists: String = lists.collect();
        lists.split_whitespace().map(|engine| Some(times(engine.parse().ok()?)?.0)).sum()
    };
    let measure = || loop {
        let ended = times(node).unwrap().1;
        // an engine that ends meanwhile would be missing, or counted twice
        if let Some(running) = running()
            && times(node).unwrap().1 == ended
        {
            return Duration::from_millis(10 * (ended + running));
        }
    };
    // one that has just ended can still be among those that run
    measure().min(measure())
}

/// What shipped code relies on. Whatever other callers do, it answers the same.
const UNTOUCHED: &str = "(x) => [
    x + 1, [1, 2].map((x) => x + 1).join(), typeof distribution, distribution.node.config.port, nodeConfig.port,
    distribution.util.id.getSID(nodeConfig), ({}).stolen === undefined, typeof JSON.stringify([1]), [...'ab', ...[1]].length,
    typeof distribution.local.status.get, [3].pop(), typeof setTimeout, Object.keys(Object.getPrototypeOf({})).length,
    typeof Error('x').stack, (globalThis.mine = x, globalThis.mine === x && delete globalThis.mine), typeof stolen,
]";

/// What it answers on this node.
fn untouched(node: &NodeAddr, x: u32) -> Value {
    let (port, sid) = (Value::from(node.port()), Value::from(node.sid().as_str()));
    let answer: [Value; 16] = [
        (x + 1).into(),
        "2,3".into(),
        "object".into(),
        port.clone(),
        port,
        sid,
        true.into(),
        "string".into(),
        3.into(),
        "function".into(),
        3.into(),
        "function".into(),
        0.into(),
        "string".into(),
        true.into(),
        "undefined".into(),
    ];
    Vec::from(answer).into()
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn every_hostile_function_ends_while_another_caller_is_answered_as_ever() {
    let process = Process::start(&["--port", "0"]);
    let (hostile, other) = (Caller::new(&process).await, Caller::new(&process).await);
    other.put(object([("call", function(UNTOUCHED))]), "good").await;
    assert_eq!(other.call("good", "call", vec![0.into()]).await, Ok(untouched(&process.node, 0)));
    let start = engines_time(&process);
    let (mut waits, mut work, mut calls, mut stopped) = (Vec::new(), Vec::new(), 0, 0);
    let functions = Vec::from_iter(HOSTILE);
    for (name, source, _) in &functions {
        let misbehaving = async {
            let strict = source.replacen("() => {", "() => { 'use strict';", 1);
            for source in [*source, &strict] {
                if let Err(error) = hostile.run("hostile", source).await {
                    stopped += u32::from(error.message.contains("because another caller waits"));
                }
            }
            // the caller itself can go on, and is told at most once that its state is gone
            hostile.put(object([("call", function("() => 1"))]), "next").await;
            while hostile.call("next", "call", vec![]).await != Ok(Value::from(1)) {}
        };
        let mut misbehaving = std::pin::pin!(misbehaving);
        loop {
            let (began, before) = (Instant::now(), engines_time(&process));
            tokio::select! {
                () = &mut misbehaving => break,
                answer = other.call("good", "call", vec![calls.into()]) => {
                    assert_eq!(answer, Ok(untouched(&process.node, calls)), "while {name}");
                    calls += 1;
                    waits.push((began.elapsed(), name));
                    work.push((engines_time(&process).saturating_sub(before), name));
                }
            }
        }
        until("ended engines are gone", async || engines(&process).len() <= 1).await;
    }
    waits.sort();
    let (median, longest) = (waits[waits.len() / 2], waits[waits.len() - 1]);
    println!("{calls} calls of another caller took {:?} in the median; the longest took {longest:?}", median.0);
    let most = work.into_iter().max().unwrap();
    println!("until it had its answer, engines used at most {most:?}; the first start took {start:?}");
    println!("{stopped} functions were stopped because this caller waited");
    assert!(longest.0 < longest_wait(), "{longest:?}");
    assert!(most.0 <= engines_work(start), "{most:?}, and a start takes {start:?}");
    assert!(
        stopped > sized(5, 20) && calls as usize > functions.len(),
        "{stopped} functions were stopped, during {calls} calls"
    );
    hostile.client.stop().await;
    other.client.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_busy_function_that_is_called_on_new_connections_keeps_no_other_caller_waiting() {
    const ANSWERS: u32 = 20;
    let process = Process::start(&["--port", "0"]);
    let other = Caller::new(&process).await;
    other.put(object([("call", function("(x) => x + 1"))]), "good").await;
    other.put(object([("call", function("() => { for (;;); }"))]), "busy").await;
    let address: SocketAddr = process.node.to_string().parse().unwrap();
    let (has_ended, turns) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
    let callers = [(); 4].map(|()| {
        let (has_ended, turns) = (has_ended.clone(), turns.clone());
        tokio::task::spawn_blocking(move || {
            while !has_ended.load(Ordering::Relaxed) {
                raw(address, &put("/local/busy/call", "[]"));
                turns.fetch_add(1, Ordering::Relaxed);
            }
        })
    });
    until("all of them wait for the engine", async || turns.load(Ordering::Relaxed) > 8).await;
    let before = turns.load(Ordering::Relaxed);
    for x in 0..ANSWERS {
        assert_eq!(other.call("good", "call", vec![x.into()]).await, Ok(Value::from(x + 1)));
    }
    let turns = turns.load(Ordering::Relaxed) - before;
    has_ended.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await.unwrap();
    }
    // one may begin after each answer, before the next call arrives
    assert!(turns < 3 * ANSWERS, "the busy function got {turns} turns during {ANSWERS} answers to the other caller");
    other.client.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_few_callers_cannot_take_all_timers_and_callbacks() {
    // a function must reach the limit on callbacks before that on its time, even on a slow machine
    let process = Process::start(&["--port", "0", "--script-time", "10s"]);
    let (mut greedy, other) = (Vec::new(), Caller::new(&process).await);
    for _ in 0..4 {
        greedy.push(Caller::new(&process).await);
    }
    let all = |take: &str| {
        format!(
            "() => {{ let taken = 0; try {{ for (;;) {{ {take}; taken++; }} }} catch (e) {{ return `${{taken}} ${{e.message}}`; }} }}"
        )
    };
    let (timer, callback) = ("setTimeout(() => {}, 2147483647)", "distribution.util.wire.createRPC(() => 1)");
    for (what, most, take, modest) in [
        ("timers", 4_096, timer, "(cb) => setTimeout(cb, 1, null, 1)"),
        ("callbacks", 16_384, callback, "() => { distribution.util.wire.createRPC(() => 1); return 1; }"),
    ] {
        let mut taken = 0;
        for (number, caller) in greedy.iter().enumerate() {
            for service in 0..3 {
                let answer = caller.run(&format!("{what}{number}{service}"), &all(take)).await.unwrap();
                let (count, why) = answer.as_str().and_then(|text| text.split_once(' ')).unwrap();
                assert!(why.contains("may hold"), "{why}");
                taken += count.parse::<u32>().unwrap();
            }
        }
        assert!(taken >= most, "{taken} {what}");
        // there is room for a fifth caller, who has fewer
        assert_eq!(other.run("modest", modest).await, Ok(Value::from(1)), "{what}");
    }
    // the node itself needs a callback to spawn another one
    let config = object([("ip", "127.0.0.1".into()), ("port", free().port().into())]);
    let born = other.call("status", "spawn", vec![config]).await.unwrap();
    let stop = Call::new(Gid::local(), "status", "stop", Vec::new());
    other.client.call_on(&NodeAddr::from_value(&born).unwrap(), stop).await.unwrap();
    until("that node has ended", async || engines(&process).len() == 1).await;
    // an engine that is killed leaves no callbacks
    assert!(callbacks(&other).await > 16_000.0);
    for engine in engines(&process) {
        crate::support::process::send(engine, "-KILL");
    }
    until("they are gone", async || callbacks(&other).await < 100.0).await;
    // what a service has made ends with it, so that its successors get as much
    let successors = sized(2, 4);
    for take in [timer, callback] {
        let mut taken = Vec::new();
        for _ in 0..successors {
            taken.push(greedy[0].run("successor", &all(take)).await.unwrap());
            greedy[0].call("routes", "rem", vec!["successor".into()]).await.unwrap();
        }
        assert_eq!(taken, vec![taken[0].clone(); successors]);
    }
    for caller in greedy.into_iter().chain([other]) {
        caller.client.stop().await;
    }
}

#[tokio::test]
async fn what_the_function_of_a_timer_has_made_ends_with_the_timer() {
    let process = Process::start(&["--port", "0"]);
    let caller = Caller::new(&process).await;
    let make = "() => { for (let i = 0; i < 100; i++) distribution.util.wire.createRPC(() => 1); }";
    let gossip = async |method: &str, arguments: Vec<Value>| {
        let call = Call::new(Gid::all(), "gossip", method, arguments);
        let answer = caller.client.with_deadline(PATIENCE).call_on(&process.node, call).await.unwrap();
        answer.into_value()
    };
    let at = format!("(cb) => distribution.all.gossip.at(5, {make}, cb)");
    for is_text in [false, true] {
        let timer = if is_text {
            gossip("at", vec![5.into(), function(make)]).await
        } else {
            caller.run("at", &at).await.unwrap()
        };
        until("the function has run", async || callbacks(&caller).await >= 100.0).await;
        gossip("del", vec![timer]).await;
        until("what it has made is gone", async || {
            // the engine hears of its end with the next turn
            assert_eq!(caller.run("next", "() => 1").await, Ok(Value::from(1)));
            callbacks(&caller).await < 100.0
        })
        .await;
    }
    caller.client.stop().await;
}

#[tokio::test]
async fn a_subscribed_function_counts_for_its_subscriber() {
    let process = Process::start(&["--port", "0"]);
    let caller = Caller::new(&process).await;
    let subscribe = "(cb) => distribution.local.membership.subscribe(() => {
        try { for (;;) setTimeout(() => {}, 2147483647); } catch (e) { (globalThis.refused ??= []).push(e.message); }
    }, cb)";
    for number in 0..3 {
        caller.run(&format!("subscriber{number}"), subscribe).await.unwrap();
    }
    caller.call("groups", "put", vec!["changed".into(), object([])]).await.unwrap();
    until("they have taken the share of one caller", async || {
        let refused = caller.run("refused", "() => `${globalThis.refused}`").await.unwrap();
        refused.as_str().is_some_and(|refused| refused.contains("one caller may hold 1024 timers"))
    })
    .await;
    caller.client.stop().await;
}

#[tokio::test]
async fn code_can_add_names_and_give_its_own_objects_any_name() {
    let process = Process::start(&["--port", "0"]);
    let (hostile, other) = (Caller::new(&process).await, Caller::new(&process).await);
    assert_eq!(hostile.run("adds", "() => { globalThis.shared = 5; return 1; }").await, Ok(Value::from(1)));
    assert_eq!(other.run("reads", "() => globalThis.shared").await, Ok(Value::from(5)));
    let own = "() => {
        'use strict';
        const point = {}; point.toString = () => 'mine'; point.constructor = 1;
        const list = []; list.map = 5;
        class Mine extends Array {} ; Mine.from = 6;
        const error = new RangeError('x'); error.name = 'Own'; error.message = 'y';
        function F() {} F.call = 7; F.prototype.hasOwnProperty = 8;
        return [`${point}`, point.constructor, list.map, Mine.from, error.name, error.message, F.call, new F().hasOwnProperty];
    }";
    let expected: Value =
        vec![Value::from("mine"), 1.into(), 5.into(), 6.into(), "Own".into(), "y".into(), 7.into(), 8.into()].into();
    assert_eq!(hostile.run("own", own).await, Ok(expected));
    hostile.client.stop().await;
    other.client.stop().await;
}

#[tokio::test]
async fn a_function_that_is_handed_to_a_service_of_its_engine_keeps_its_variables() {
    let process = Process::start(&["--port", "0"]);
    let caller = Caller::new(&process).await;
    let put = "(cb) => {
        let n = 0;
        const counter = { extra: 1, inc: () => ++n, get: () => n };
        distribution.local.routes.put(counter, 'counter', (e) => {
            if (e) { cb(e); return; }
            distribution.local.routes.get('counter', (e, v) => cb(e, v === counter && v.inc === counter.inc));
        });
    }";
    assert_eq!(caller.run("putter", put).await, Ok(Value::from(true)), "`routes.get` gives back what was put");
    for expected in 1..=3 {
        assert_eq!(caller.call("counter", "inc", vec![]).await, Ok(Value::from(expected)));
    }
    // group timers, subscriptions and subsets also keep their functions' variables
    let at = "(cb) => {
        let ticks = 0;
        distribution.all.gossip.at(10, () => { globalThis.ticks = ++ticks; }, cb);
    }";
    caller.run("timer", at).await.unwrap();
    until("the timer has fired with its variable", async || {
        let ticks = caller.run("ticks", "() => globalThis.ticks ?? 0").await.unwrap();
        ticks.as_f64().unwrap() >= 3.0
    })
    .await;
    let subscribe = "(cb) => {
        let events = 40;
        distribution.local.membership.subscribe(() => { globalThis.events = ++events; }, cb);
    }";
    caller.run("subscriber", subscribe).await.unwrap();
    let subset = "(cb) => {
        const peers = 'no number';
        distribution.local.groups.put({ gid: 'counted', subset: () => peers }, { a: nodeConfig }, () =>
            distribution.counted.gossip.send(['sid'], { service: 'status', method: 'get' }, (e) => cb(null, e.message)));
    }";
    let refused = caller.run("subset", subset).await.unwrap();
    assert!(refused.as_str().is_some_and(|refused| refused.contains("subset answered string")), "{refused:?}");
    until("the subscriber has heard of that group", async || {
        caller.run("events", "() => globalThis.events > 40").await == Ok(Value::from(true))
    })
    .await;
    // another node gets the text
    let text = caller.call("routes", "get", vec!["counter".into()]).await.unwrap();
    assert_eq!(text.get("inc"), Some(&function("() => ++n")));
    caller.client.stop().await;
}

#[tokio::test]
async fn lost_state_is_reported_once_to_those_who_use_it() {
    let process = Process::start(&["--port", "0"]);
    let caller = Caller::new(&process).await;
    caller.put(object([("n", 0.into()), ("call", function("call() { return ++this.n; }"))]), "counter").await;
    caller.put(object([("call", function("(x) => x"))]), "stateless").await;
    assert_eq!(caller.call("counter", "call", vec![]).await, Ok(Value::from(1)));
    assert_eq!(caller.call("counter", "call", vec![]).await, Ok(Value::from(2)));
    assert_eq!(caller.call("stateless", "call", vec![7.into()]).await, Ok(Value::from(7)));
    // what code assigns to a group is state of the service that assigned it
    let assign = "() => { distribution.all.cache = { get: (cb) => cb(null, 1) }; return 1; }";
    assert_eq!(caller.run("assigner", assign).await, Ok(Value::from(1)));
    // what one service has added to the global object, others change
    assert_eq!(caller.run("maker", "() => { globalThis.box = { n: 0 }; return 1; }").await, Ok(Value::from(1)));
    assert_eq!(caller.run("changer", "() => ++box.n").await, Ok(Value::from(1)));
    let count = "() => globalThis.hits = (globalThis.hits ?? 0) + 1";
    assert_eq!(caller.run("hits", count).await, Ok(Value::from(1)));
    assert_eq!(caller.run("more hits", count).await, Ok(Value::from(2)));
    let ask_first = "() => { if (!('kept' in globalThis)) globalThis.kept = { n: 0 }; return ++kept.n; }";
    assert_eq!(caller.run("careful", ask_first).await, Ok(Value::from(1)));
    // a service that was put with its variables, and that nobody has called yet
    let put = "(cb) => { let n = 4; distribution.local.routes.put({ next: () => ++n }, 'uncalled', cb); }";
    caller.run("putter", put).await.unwrap();
    let stub = caller.run("rpc", "() => distribution.util.wire.createRPC(() => 5)").await.unwrap();
    let name = match &stub {
        Value::Function(stub) => chinwag::actors::stub::remote(stub).unwrap().service,
        other => panic!("{other:?}"),
    };
    assert_eq!(caller.call(&name, "call", vec![]).await, Ok(Value::from(5)));
    for engine in engines(&process) {
        crate::support::process::send(engine, "-KILL");
    }
    until("a new engine runs", async || caller.call("stateless", "call", vec![7.into()]).await == Ok(Value::from(7)))
        .await;
    for (service, method) in [
        ("counter", "call"),
        (&*name, "call"),
        ("assigner", "call"),
        ("changer", "call"),
        ("hits", "call"),
        ("more hits", "call"),
        ("careful", "call"),
        ("uncalled", "next"),
    ] {
        let lost = caller.call(service, method, vec![]).await.unwrap_err();
        assert_eq!(lost.kind.name(), "EngineRestarted", "{service}: {lost}");
    }
    for (service, answer) in [
        ("assigner", 1),
        ("maker", 1),
        ("changer", 1),
        ("changer", 2),
        ("hits", 1),
        ("more hits", 2),
        ("careful", 1),
        ("careful", 2),
    ] {
        assert_eq!(caller.call(service, "call", vec![]).await, Ok(Value::from(answer)), "{service}");
    }
    // its text remains, and the error says what is missing
    let missing = caller.call("uncalled", "next", vec![]).await.unwrap_err();
    assert!(missing.message.contains("lost its variables when the script engine was replaced"), "{missing}");
    assert_eq!(caller.call("counter", "call", vec![]).await, Ok(Value::from(1)));
    assert_eq!(caller.call(&name, "call", vec![]).await.unwrap_err().kind, chinwag::ErrorKind::UnknownService);
    caller.client.stop().await;
}

#[tokio::test]
async fn an_engine_ends_with_its_node_even_while_its_code_does_not_return() {
    let mut process = Process::start(&["--port", "0"]);
    let caller = Caller::new(&process).await;
    assert_eq!(caller.run("first", "() => 1").await, Ok(Value::from(1)));
    let engine = engines(&process)[0];
    let stuck = HOSTILE.iter().find(|(.., outcome)| *outcome == Outcome::EndsInProcess).unwrap();
    caller.put(object([("call", function(stuck.1))]), "stuck").await;
    tokio::select! {
        answer = caller.call("stuck", "call", vec![]) => panic!("{answer:?}"),
        () = until("the engine is busy", async || {
            let stat = std::fs::read_to_string(format!("/proc/{engine}/stat")).unwrap();
            stat.contains(" R ")
        }) => {}
    }
    process.child.kill().unwrap();
    process.child.wait().unwrap();
    until("the engine has ended", async || !std::path::Path::new(&format!("/proc/{engine}")).exists()).await;
    caller.client.stop().await;
}

#[tokio::test]
async fn with_a_realm_for_each_service_services_do_not_share_a_global_object() {
    let process = Process::start(&["--port", "0", "--realms", "service"]);
    let caller = Caller::new(&process).await;
    let count = "() => globalThis.n = (globalThis.n ?? 0) + 1";
    for service in ["one", "two"] {
        caller.put(object([("call", function(count))]), service).await;
        assert_eq!(caller.call(service, "call", vec![]).await, Ok(Value::from(1)));
        assert_eq!(caller.call(service, "call", vec![]).await, Ok(Value::from(2)));
    }
    caller.client.stop().await;
}
