#![allow(clippy::unwrap_used, clippy::panic)]

use std::{
    cell::RefCell,
    rc::Rc,
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag_actors::{
    clock::Clock,
    request::Origin,
    script::Script,
    scripts::{Change, Host, Interpreter, Job, ScriptSettings, Setup, ShippedService, keep, run_without_node},
    transport::Transport,
};
use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind, Reply, Rights},
    identity::NodeAddr,
    value::{Function, Value},
};
use futures_util::future::LocalBoxFuture;

use crate::{form::sized, interpreter};

/// A host that records every call, and answers it with the name of its method.
#[derive(Default)]
struct RecordingHost {
    calls: RefCell<Vec<String>>,
    registered: RefCell<Vec<String>>,
}

impl Host for RecordingHost {
    fn call(&self, _: Origin, call: Call) -> LocalBoxFuture<'static, Reply> {
        self.calls.borrow_mut().push(call.to_string());
        let answer = Value::from(call.method);
        Box::pin(async move { Ok(Answer::Value(answer)) })
    }

    fn register(&self, name: &str, _: Rights) -> Result<(), CallError> {
        self.registered.borrow_mut().push(name.to_owned());
        Ok(())
    }

    fn unregister(&self, names: &[String]) {
        self.registered.borrow_mut().retain(|name| !names.contains(name));
    }
}

type Scripts = Rc<dyn Interpreter>;

fn scripts(settings: ScriptSettings) -> (Scripts, Rc<RecordingHost>) {
    let setup = Setup { seed: [7; 32], ..Setup::new(NodeAddr::new("127.0.0.1", 8080), settings) };
    let (directory, scripts) = (setup.directory.clone(), interpreter(setup));
    let host = Rc::new(RecordingHost::default());
    scripts.attach(host.clone());
    let (gid, service, methods) = ("local".to_owned(), "status".to_owned(), vec!["get".to_owned()]);
    directory.change(Change::SetService { gid, service, methods });
    (scripts, host)
}

fn settings() -> ScriptSettings {
    let mut settings = ScriptSettings::default();
    (settings.processor_time, settings.grace) = (Duration::from_millis(100), Duration::from_millis(100));
    settings
}

/// Returns these settings with some fields changed.
macro_rules! settings {
    ($($field:ident: $value:expr),+) => {{
        let mut settings = settings();
        $(settings.$field = $value;)+
        settings
    }};
}

async fn call(scripts: &Scripts, source: &str) -> Result<Value, CallError> {
    let origin = Origin::starting(Duration::from_mins(1), Clock::default());
    scripts.clone().run(Job::Function(Function::new(source)), Vec::new(), origin).await.map(Answer::into_value)
}

async fn evaluate(scripts: &Scripts, source: &str) -> Result<String, CallError> {
    let answer = scripts
        .clone()
        .run(Job::Source(source.into()), Vec::new(), Origin::starting(Duration::from_mins(1), Clock::default()))
        .await?;
    Ok(answer.into_value().deserialize()?)
}

/// Runs a test in a local task set, as actors run.
fn in_actix<F: Future>(paused: bool, test: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(paused).build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, test)
}

#[test]
fn an_inline_engine_runs_in_virtual_time_and_is_deterministic() {
    let run = || {
        in_actix(true, async {
            let (scripts, host) = scripts(settings! { inline: Some(100) });
            let began = tokio::time::Instant::now();
            let source = "(cb) => setTimeout(() => distribution.local.status.get('x', (e, v) => cb(e, [v, Math.random()])), 30000)";
            let answer = call(&scripts, source).await.unwrap();
            assert!(began.elapsed() >= Duration::from_secs(30));
            assert_eq!(*host.calls.borrow(), ["local.status.get"]);
            let error = call(&scripts, "() => { for (;;); }").await.unwrap_err();
            assert_eq!(error.kind.name(), "LimitExceeded");
            let error = call(&scripts, "(cb) => { const f = () => queueMicrotask(f); f(); }").await.unwrap_err();
            assert_eq!(error.kind.name(), "LimitExceeded");
            let stub = call(&scripts, "() => distribution.util.wire.createRPC(() => 1)").await.unwrap();
            let name = host.registered.borrow()[0].clone();
            std::assert_matches!(&stub, Value::Function(stub) if stub.source().contains(&name));
            (answer, stub)
        })
    };
    assert_eq!(run(), run());
}

#[test]
fn registered_functions_that_nobody_calls_give_way_to_newer_ones() {
    in_actix(true, async {
        let (scripts, host) = scripts(settings! { inline: Some(1_000), callbacks: 16 });
        let register = "() => { distribution.util.wire.createRPC(() => 5); }";
        for _ in 0..16 {
            call(&scripts, register).await.unwrap();
        }
        let error = call(&scripts, register).await.unwrap_err();
        assert!(error.message.contains("hold 16 functions registered with createRPC"), "{error}");
        let used = host.registered.borrow()[0].clone();
        let five = async |name: &str| {
            let origin = Origin::starting(Duration::from_mins(1), Clock::default());
            scripts.clone().run(Job::Registered(name.to_string()), Vec::new(), origin).await.map(Answer::into_value)
        };
        tokio::time::advance(Duration::from_secs(899)).await;
        assert!(call(&scripts, register).await.is_err());
        assert_eq!(five(&used).await, Ok(Value::from(5)));
        tokio::time::advance(Duration::from_secs(1)).await;
        call(&scripts, register).await.unwrap();
        let registered = host.registered.borrow().clone();
        assert!(registered.len() == 2 && registered[0] == used, "{registered:?}");
        assert_eq!(five(&used).await, Ok(Value::from(5)));
        scripts.close();
    });
}

#[test]
fn what_a_function_has_made_ends_with_it_if_the_node_kept_it() {
    in_actix(true, async {
        let (scripts, host) = scripts(settings! { inline: Some(1_000) });
        let make = "() => {
            distribution.util.wire.createRPC(() => 5);
            setInterval(() => distribution.local.status.get('x'), 10);
        }";
        let kept = keep(&Function::new(make));
        for _ in 0..2 {
            let origin = Origin::starting(Duration::from_mins(1), Clock::default());
            scripts.clone().run(Job::Function(kept.clone()), Vec::new(), origin).await.unwrap();
        }
        assert_eq!(host.registered.borrow().len(), 2);
        // a function that is called once leaves what it has made
        call(&scripts, "() => { distribution.util.wire.createRPC(() => 6); }").await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(host.calls.borrow().len() > 100);
        drop(kept);
        call(&scripts, "() => 1").await.unwrap();
        assert_eq!(host.registered.borrow().len(), 1);
        let calls = host.calls.borrow().len();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(host.calls.borrow().len(), calls, "its timers have ended");
        scripts.close();
    });
}

#[test]
fn a_function_that_code_receives_runs_nothing_until_it_is_called() {
    in_actix(true, async {
        let (scripts, _) = scripts(settings! { inline: Some(1_000) });
        let sent = Function::new("(() => { globalThis.ran = true; return (x) => x + 1; })()");
        let source = "(f, cb) => { const before = typeof ran; cb(null, [before, f(1), f(2), typeof ran].join()); }";
        let origin = Origin::starting(Duration::from_mins(1), Clock::default());
        let answer =
            scripts.clone().run(Job::Function(Function::new(source)), vec![Value::Function(sent)], origin).await;
        assert_eq!(answer.unwrap().into_value(), "undefined,2,3,boolean".into());
    });
}

#[test]
fn the_owner_shares_the_services_of_groups_with_shipped_code_only_if_all_have_the_same_rights() {
    in_actix(true, async {
        for shared_with_owner in [true, false] {
            let (scripts, _) = scripts(settings! { inline: Some(1_000), shared_with_owner: shared_with_owner });
            evaluate(&scripts, "distribution.local.mine = () => 1").await.unwrap();
            let seen = call(&scripts, "() => typeof distribution.local.mine").await.unwrap();
            assert_eq!(seen, if shared_with_owner { "function" } else { "undefined" }.into());
            call(&scripts, "() => { distribution.local.theirs = () => 1; }").await.unwrap();
            let seen = evaluate(&scripts, "typeof distribution.local.theirs").await.unwrap();
            assert!(seen.contains(if shared_with_owner { "function" } else { "undefined" }), "{seen}");
        }
    });
}

#[test]
fn a_queued_call_is_freed_when_its_caller_gives_up() {
    in_actix(false, async {
        let (scripts, _) = scripts(settings! { processor_time: Duration::from_secs(2) });
        let service = Value::Object([("m", Value::Function(Function::new("() => 1")))].into_iter().collect());
        let service = Rc::new(ShippedService::new(service));
        let held = Rc::downgrade(&service);
        let source = format!("() => {{ const end = Date.now() + {}; while (Date.now() < end); }}", sized(700, 1_500));
        let busy = call(&scripts, &source);
        let waiting = async {
            let soon = Origin::starting(Duration::from_millis(50), Clock::default());
            let error = scripts.clone().run(Job::Method(service, "m".to_owned()), Vec::new(), soon).await.unwrap_err();
            assert_eq!(error.kind, ErrorKind::DeadlineExceeded);
            held.strong_count()
        };
        // the busy function starts first, and runs while the other call waits
        let (busy, held) = futures_util::join!(busy, waiting);
        assert_eq!((busy, held), (Ok(Value::Undefined), 0));
    });
}

#[test]
fn calls_are_refused_while_two_abandoned_engines_run() {
    in_actix(false, async {
        let (scripts, _) = scripts(settings());
        let stuck = "() => new Array(4e7) + ''";
        for _ in 0..2 {
            let error = call(&scripts, stuck).await.unwrap_err();
            assert_eq!(error.kind.name(), "LimitExceeded", "{error}");
        }
        let refused = call(&scripts, "() => 1").await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Busy);
        // both engines end at their next interrupt, and then a new one starts
        loop {
            match call(&scripts, "() => 1").await {
                Ok(one) => break assert_eq!(one, Value::from(1)),
                Err(error) => assert_eq!(error.kind, ErrorKind::Busy),
            }
            tokio::task::yield_now().await;
        }
    });
}

#[test]
fn a_call_queued_behind_a_stuck_function_runs_on_the_next_engine() {
    in_actix(false, async {
        let (scripts, _) = scripts(settings());
        let (stuck, good) = futures_util::join!(call(&scripts, "() => new Array(4e7) + ''"), call(&scripts, "() => 2"));
        assert_eq!(stuck.unwrap_err().kind.name(), "LimitExceeded");
        assert_eq!(good, Ok(Value::from(2)));
    });
}

#[test]
fn evaluated_source_answers_its_formatted_value() {
    in_actix(false, async {
        let lines: Arc<Mutex<Vec<String>>> = Arc::default();
        let heard = lines.clone();
        let console = Arc::new(move |_, line: &str| heard.lock().unwrap().push(line.to_owned()));
        let (scripts, _) = scripts(settings! { console: console });
        for (source, shown) in [
            ("1 + 1", "2"),
            ("let kept = [1, 'two', , {three: 3n}]; kept", "[ 1, 'two', <1 empty item>, { three: 3n } ]"),
            ("kept.length", "4"),
            ("await Promise.resolve(5)", "5"),
            (
                "({f() {}, g: () => 1, n: null, u: undefined})",
                "{ f: [Function: f], g: [Function: g], n: null, u: undefined }",
            ),
            ("const o = {}; o.o = o; o", "<ref *1> { o: [Circular *1] }"),
            ("new Map([[1, new Set(['a'])]])", "Map(1) { 1 => Set(1) { 'a' } }"),
            ("({a: {b: {c: {d: 1}}}})", "{ a: { b: { c: [Object] } } }"),
            ("console.log('%s is %d%%', 'x', 5, {a: -0})", "undefined"),
            ("new Date(0)", "1970-01-01T00:00:00.000Z"),
        ] {
            assert_eq!(evaluate(&scripts, source).await.as_deref(), Ok(shown), "{source}");
        }
        assert_eq!(*lines.lock().unwrap(), ["x is 5% { a: -0 }"]);
        assert_eq!(evaluate(&scripts, "nothing.here").await.unwrap_err().kind.name(), "ReferenceError");
        // `idle` waits for code that continues after its answer, and returns the error that this code did not catch
        evaluate(&scripts, "setTimeout(() => { console.log('late'); throw new TypeError('lost'); }, 20); 0")
            .await
            .unwrap();
        let uncaught = scripts.clone().idle().await.unwrap();
        assert_eq!((uncaught.kind.name(), uncaught.message.as_str()), ("TypeError", "lost"));
        let printed = lines.lock().unwrap().split_off(1);
        assert!(printed.len() == 2 && printed[0] == "late", "{printed:?}");
        assert!(printed[1].starts_with("Uncaught TypeError: lost\n    at "), "{printed:?}");
        assert_eq!(scripts.clone().idle().await, None);
    });
}

/// Records every call, and answers it with null.
#[derive(Default)]
struct RecordingTransport(RefCell<Vec<(NodeAddr, Call)>>);

impl Transport for RecordingTransport {
    fn call(&self, to: &NodeAddr, call: Call) -> LocalBoxFuture<'static, Reply> {
        self.0.borrow_mut().push((to.clone(), call));
        Box::pin(async { Ok(Answer::Value(Value::Null)) })
    }
}

#[test]
fn a_function_without_a_node_can_call_another_node() {
    in_actix(false, async {
        let (me, parent) = (NodeAddr::new("127.0.0.1", 8081), NodeAddr::new("127.0.0.1", 8080));
        let transport = Rc::new(RecordingTransport::default());
        let callback = chinwag_actors::stub::function(&parent, "4f1c", "call");
        let source = format!(
            "(error) => {{ const tell = ({}); if (error) {{ tell(error, null, () => {{}}); return; }} }}",
            callback.source()
        );
        let error = Value::from(CallError::new(ErrorKind::SpawnFailed, "taken"));
        let time = Duration::from_secs(20);
        run_without_node(
            Some(interpreter),
            Setup::new(me.clone(), settings()),
            transport.clone(),
            &Function::new(source),
            vec![error.clone()],
            time,
        )
        .await
        .unwrap();
        let calls = transport.0.borrow();
        let [(to, call)] = &calls[..] else { panic!("{} calls", calls.len()) };
        assert_eq!((to, call.to_string().as_str()), (&parent, "local.4f1c.call"));
        assert_eq!(call.arguments, [error, Value::Null]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_function_that_runs_out_of_memory_fails_with_an_error_in_words() {
    in_actix(false, async {
        let minute = Duration::from_mins(1);
        let (scripts, _) = scripts(settings! { processor_time: minute, grace: minute });
        let sources = [
            "() => new Uint8Array(1 << 30)",
            "() => 'x'.repeat(2 ** 29)",
            "() => { const a = []; for (;;) a.push(new Uint8Array(1 << 20)); }",
            "() => { const a = []; for (;;) a.push(a.concat(a, [1])); }",
            "async () => { await null; return new Array(1e9).fill(0); }",
            "(cb) => { setTimeout(() => { const a = [[]]; for (;;) a.push([...a, ...a]); }, 0); }",
            "() => { globalThis.hog = []; for (;;) hog.push({ a: {}, b: [] }); }",
            "async () => { globalThis.hog = []; await null; for (;;) hog.push({ a: {}, b: [] }); }",
            "() => { let s = []; for (let i = 0; ; i++) s.push('x'.repeat(100000) + i); }",
            "() => Array.from({ length: 1e6 }, () => ({ a: {}, b: [] })).map(() => ({ c: {} }))",
            "() => JSON.parse('[' + '{},'.repeat(1e6) + '{}]')",
            "() => 'x'.repeat(1e7).split('')",
            "(cb) => { try { new ArrayBuffer(2 ** 30); } catch (error) { cb(error); } }",
        ];
        for source in sources {
            let error = call(&scripts, source).await.unwrap_err();
            let told = (error.kind.name(), &*error.message);
            assert!(
                told.1.contains("memory") && told.1.contains("64 MiB") && told.0 == "LimitExceeded",
                "{source}: {told:?}"
            );
        }
        assert_eq!(call(&scripts, "() => 1").await, Ok(Value::from(1)));
        // what a function throws stays what it threw
        let thrown = call(&scripts, "() => { throw null; }").await.unwrap_err();
        assert_eq!(thrown.message, "failed with null");
    });
}

/// Runs lines of a prompt, and returns what is shown of each.
async fn shown(scripts: &Scripts, lines: &[&str]) -> Vec<String> {
    let mut shown = Vec::new();
    for (number, line) in (1..).zip(lines) {
        let origin = Origin::starting(Duration::from_mins(1), Clock::default());
        shown.push(match scripts.clone().run(Job::Source(Script::line(number, *line)), Vec::new(), origin).await {
            Ok(answer) => answer.into_value().deserialize().unwrap(),
            Err(error) => format!("Uncaught {}", error.shown.unwrap_or_default()),
        });
    }
    shown
}

#[test]
fn a_line_of_a_prompt_keeps_its_names_unless_it_throws() {
    in_actix(false, async {
        let (scripts, _) = scripts(settings());
        let (lines, expected): (Vec<&str>, Vec<&str>) = [
            ("let x = 5", "undefined"),
            ("x", "5"),
            ("let x = 6", "Uncaught SyntaxError: Identifier 'x' has already been declared"),
            ("x", "5"),
            ("let y = f()", "Uncaught ReferenceError: f is not defined\n    at REPL5:1:9"),
            ("typeof y", "'undefined'"),
            ("let y = 7; y", "7"),
            ("const c = await 1; c", "1"),
            ("c = 2", "Uncaught TypeError: 'c' is read-only\n    at REPL9:1:1"),
            ("let n = 0; let next = () => ++n; next()", "1"),
            ("next() + n", "4"),
            ("async function g() { return 4 }", "undefined"),
            ("let d = await g(); function h() { return d }", "undefined"),
            ("h()", "4"),
            ("class A { m() { return 1 } }", "undefined"),
            ("new A().m()", "1"),
            ("let distribution = nothing()", "Uncaught ReferenceError: nothing is not defined\n    at REPL17:1:20"),
            ("typeof distribution.local.status.get", "'function'"),
            ("let distribution = {a: 1}", "undefined"),
            ("distribution", "{ a: 1 }"),
            (
                "let z = 1;\nlet w = 2;\n  null.x",
                "Uncaught TypeError: cannot read property 'x' of null\n    at REPL21:3:3",
            ),
            ("[typeof z, typeof w]", "[ 'undefined', 'undefined' ]"),
            ("typeof __declare", "'undefined'"),
        ]
        .into_iter()
        .unzip();
        assert_eq!(shown(&scripts, &lines).await, expected);
        scripts.close();
    });
}

#[test]
fn a_prompt_shows_objects_the_last_value_and_the_place_of_errors() {
    in_actix(false, async {
        let (scripts, _) = scripts(settings());
        let (lines, expected): (Vec<&str>, Vec<&str>) = [
            ("{a: 1, b: 2}", "{ a: 1, b: 2 }"),
            ("_.b", "2"),
            ("_ + 1", "3"),
            ("_ = 7", "7"),
            ("1", "1"),
            ("_", "7"),
            ("function h() { throw new RangeError('deep') }\nfunction i() { h() }", "undefined"),
            ("\n  i()", "Uncaught RangeError: deep\n    at h (REPL7:1:26)\n    at i (REPL7:2:16)\n    at REPL8:2:3"),
            (
                "distribution.util.wire.createRPC(1)",
                "Uncaught TypeError: createRPC takes a function\n    at REPL9:1:23",
            ),
            (
                "[1].map((n) => { f(n) })",
                "Uncaught ReferenceError: f is not defined\n    at REPL10:1:18\n    at REPL10:1:4",
            ),
            ("][", "Uncaught SyntaxError: unexpected token in expression: ']'\n    at REPL11:1:1"),
            ("throw 'text'", "Uncaught 'text'"),
            ("throw {a: 1}", "Uncaught { a: 1 }"),
            ("throw 0", "Uncaught 0"),
            ("{a: null.x}", "Uncaught TypeError: cannot read property 'x' of null\n    at REPL15:1:1"),
        ]
        .into_iter()
        .unzip();
        assert_eq!(shown(&scripts, &lines).await, expected);
        scripts.close();
    });
}

#[test]
fn a_shipped_function_gets_the_module_but_sets_no_configuration() {
    in_actix(false, async {
        let (scripts, _) = scripts(settings());
        let source = "() => { require('@brown-ds/distribution')({port: 1}); \
                      return typeof require('./distribution.js').local.status.get + nodeConfig.port; }";
        assert_eq!(call(&scripts, source).await.unwrap(), Value::from("function8080"));
        let missing = call(&scripts, "() => require('fs')").await.unwrap_err();
        assert!(missing.message.starts_with("Cannot find module 'fs'"), "{missing}");
        scripts.close();
    });
}
