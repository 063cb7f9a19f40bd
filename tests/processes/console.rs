//! The prompt and the script runner, used as a person uses them: the examples of the course's handout, typed in.

#![cfg(feature = "scripts")]

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, Command, Output, Stdio},
    sync::mpsc,
    thread,
};

use crate::support::{
    PATIENCE, free,
    process::{PROGRAM, Process, run, text},
};

/// A prompt that the test types into, line by line.
struct Prompt {
    child: Child,
    stdin: ChildStdin,
    lines: mpsc::Receiver<String>,
}

impl Prompt {
    fn open(arguments: &[&str]) -> Prompt {
        let mut command = Command::new(PROGRAM);
        command.arg("repl").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (stdin, stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let (printed, lines) = mpsc::channel();
        thread::spawn(move || {
            BufReader::new(stdout).lines().map_while(Result::ok).try_for_each(|line| printed.send(line))
        });
        Prompt { child, stdin, lines }
    }

    fn types(&mut self, text: &str) {
        writeln!(self.stdin, "{text}").unwrap();
    }

    /// Reads the output until a line contains this text, and returns that line.
    fn sees(&mut self, text: &str) -> String {
        let mut shown = Vec::new();
        loop {
            let line = self.lines.recv_timeout(PATIENCE);
            let line = line.unwrap_or_else(|_| panic!("{text:?} was never shown: {shown:#?}"));
            if line.contains(text) {
                return line;
            }
            shown.push(line);
        }
    }

    fn ends(mut self) {
        drop(self.stdin);
        assert!(self.child.wait().unwrap().success());
    }
}

#[test]
fn after_a_line_that_ends_the_engine_a_prompt_says_what_is_gone_and_keeps_its_names() {
    let other = Process::start(&["--port", "0"]);
    for arguments in [vec!["--port", "0"], vec!["--connect", &other.node.to_string()]] {
        let mut prompt = Prompt::open(&arguments);
        prompt.types("let kept = 5; distribution.node.config.port");
        let port = prompt.lines.recv_timeout(PATIENCE).unwrap();
        prompt.types("(() => { const hog = []; for (;;) hog.push(new Array(1e5).fill(0), globalThis.hog = hog); })()");
        assert!(prompt.sees("Uncaught").contains("LimitExceeded"));
        prompt.sees("variables of earlier lines are gone");
        // the names of the prompt are there, and still those of the same node
        prompt.types("[typeof kept, typeof local.status.get, typeof createRPC, distribution.node.config.port].join()");
        prompt.sees(&format!("'undefined,function,function,{port}'"));
        prompt.ends();
    }
}

#[test]
fn the_examples_of_the_handout_work_as_typed() {
    if !crate::support::needs::has_heap_figures() {
        return;
    }
    let own = free();
    let (second, third) = (free().port(), free().port());
    let mut prompt = Prompt::open(&["--port", &own.port().to_string()]);

    prompt.types(r#"distribution.local.status.get("heapTotal", console.log)"#);
    assert!(prompt.sees("null").split(' ').nth(1).unwrap().parse::<f64>().unwrap() > 0.0);
    prompt.types(r#"distribution.all.status.get("heapTotal", console.log)"#);
    prompt.sees("{}");

    prompt.types(&format!(r#"let conf = {{ip: "127.0.0.1", port: {second}}};"#));
    prompt.types(r#"let cb = (e, v) => console.log("I'm called in Node 1: Node 2 has booted!");"#);
    prompt.types("local.status.spawn(conf, cb);");
    prompt.sees("Node 2 has booted!");
    prompt.types(r#"let cb1 = () => console.log("Do something useful on Node 2!");"#);
    prompt.types(&format!(r#"let conf1 = {{ip: "127.0.0.1", port: {third}, onStart: cb1}};"#));
    prompt.types(r#"let cb2 = (e, v) => console.log("I'm called in Node 1: Node 3 has booted!");"#);
    prompt.types("local.status.spawn(conf1, cb2);");
    prompt.sees("Node 3 has booted!");

    prompt.types(r#"distribution.local.groups.get("all", console.log);"#);
    prompt.sees(&third.to_string());

    // over two lines, as in the handout
    prompt.types(r#"let g = { "507aa": {ip: "127.0.0.1", port: 8080}"#);
    prompt.types(r#"        , "12ab0": {ip: "127.0.0.1", port: 8081} };"#);
    prompt.types(r#"distribution.local.groups.put("browncs", g, console.log);"#);
    prompt.sees("12ab0");
    prompt.types(r#"let n1 = {ip: "127.0.0.1", port: 9090}"#);
    prompt.types(r#"distribution.local.groups.add("browncs", n1);"#);
    prompt.types(r#"distribution.local.groups.get("browncs", (e, v) => console.log("added", Object.keys(v).length));"#);
    prompt.sees("added 3");
    prompt.types(r#"distribution.local.groups.rem("browncs", id.getSID(n1));"#);
    prompt
        .types(r#"distribution.local.groups.get("browncs", (e, v) => console.log("removed", Object.keys(v).length));"#);
    prompt.sees("removed 2");

    prompt.types(r#"remote = {service: "status", method: "get"};"#);
    prompt.types(r#"distribution.all.comm.send(["nid"], remote, () => {});"#);
    prompt
        .types(r#"distribution.all.comm.send(["nid"], remote, (e, v) => console.log("nids", Object.keys(v).length));"#);
    prompt.sees("nids 3");
    prompt.types(r#"distribution.all.groups.put("browncs", g, console.log)"#);
    prompt.sees("12ab0");
    prompt.types(r#"distribution.all.groups.get('browncs', (e, v) => console.log("views", Object.keys(v).length));"#);
    prompt.sees("views 3");
    prompt.types("global.distribution['all'].comm.send(['sid'], remote, (e, v) => console.log(v));");
    prompt.sees(own.sid().as_str());

    prompt.types(r#"const f = () => { console.log("Running!"); }"#);
    prompt.types("gossip.at(5000, createRPC(f), (e, v) => {");
    prompt.types("  // v = 2134acc705ab…");
    prompt.types(r#"  gossip.del(v, () => console.log("done!"));"#);
    prompt.types("});");
    prompt.sees("done!");

    prompt.types("let n = 0;");
    prompt.types("let counterService = { count: () => { console.log(n++); } }");
    prompt.types("distribution.local.routes.put(counterService, 'counter');");
    prompt.types("let msg = [ [], {node: nodeConfig, service: 'counter', method: 'count'} ];");
    prompt.types("let remote = { service: 'comm', method: 'send' };");
    prompt.types("gossip.send(msg, remote, console.log);");
    // all three nodes perform the message, which calls the counter of this node
    while prompt.sees("2") != "2" {}

    prompt.types("distribution.all.status.stop(() => {})");
    drop(prompt.stdin);
    assert!(prompt.child.wait().unwrap().success());
}

#[test]
fn a_prompt_connected_to_a_running_node_uses_the_services_of_that_node() {
    let process = Process::start(&["--port", "0"]);
    let node = &process.node;
    let mut prompt = Prompt::open(&["--connect", &node.to_string()]);
    prompt.types("local.status.get('sid', console.log)");
    prompt.sees(node.sid().as_str());
    prompt.types("distribution.all.status.get('port', console.log)");
    prompt.sees(&node.port().to_string());
    prompt.types("id.getSID(nodeConfig)");
    prompt.sees(node.sid().as_str());
    // a shipped function runs on the node, and a callback runs in the prompt
    prompt.types("let heard = 0; let back = createRPC((x, cb) => { heard += x; cb(null, heard); });");
    prompt.types(
        "local.routes.put({back}, 'back', (e, v) => local.back.back(5, (e, v) => console.log('heard', v, heard)))",
    );
    prompt.sees("heard 5 5");
    // `await`, JSON and printing do not take the services for promises or call them
    prompt.types("(await distribution.local) === 0; 'awaited'");
    prompt.sees("awaited");
    prompt.types(
        "console.log(JSON.stringify({group: distribution.all}), `${distribution.local.status}`, distribution.local)",
    );
    prompt.sees("{\"group\":{}} [object Object] {}");
    prompt.types("distribution.local.groups.put('constructor', {a: nodeConfig}, (e, v) => distribution.constructor.status.get('port', (e, v) => console.log('ports', e, v)))");
    assert!(prompt.sees("ports {} ").contains(&node.port().to_string()));
    prompt.types("throw new RangeError('typed')");
    prompt.sees("Uncaught RangeError: typed");
    prompt.ends();
    let refused = run(&["repl", "--connect", "127.0.0.1:1"]);
    assert_eq!(refused.status.code(), Some(1));
    assert_eq!(text(&refused.stderr).lines().count(), 1);
}

#[test]
fn a_script_begins_once_its_node_has_joined() {
    let seed = Process::start(&["--port", "0", "--group", "town"]);
    let at = seed.node.to_string();
    let script = "distribution.town.status.get('sid', (errors, sids) => console.log(Object.keys(sids).length))";
    let (output, _) = run_file_with(script, &["--port", "0", "--join", &at, "--group", "town"]);
    assert_eq!(text(&output.stdout), "2\n", "{}", text(&output.stderr));
}

#[test]
fn a_script_is_told_when_another_node_keeps_its_functions() {
    let process = Process::start(&["--port", "0"]);
    let at = process.node.to_string();
    let keeps = |script: &str| text(&run_file_with(script, &["--connect", &at]).0.stderr);
    let warning = keeps("distribution.local.routes.put({double: (x) => 2 * x}, 'math', () => {})");
    assert!(warning.contains("keeps 1 functions of this script"), "{warning}");
    assert_eq!(keeps("distribution.local.status.get('sid', () => {})"), "");
}

/// Runs a script from a file. Returns the output and the name of the file.
fn run_file(script: &str) -> (Output, String) {
    run_file_with(script, &["--port", "0"])
}

fn run_file_with(script: &str, arguments: &[&str]) -> (Output, String) {
    let file = std::env::temp_dir().join(format!("chinwag-{}-{}.js", std::process::id(), free().port()));
    std::fs::write(&file, script).unwrap();
    let name = file.to_str().unwrap().to_owned();
    let output = run(&[&["run", &name], arguments].concat());
    std::fs::remove_file(&file).unwrap();
    (output, name)
}

fn run_script(script: &str) -> Output {
    run_file(script).0
}

#[test]
fn a_script_uses_a_group_on_the_line_after_its_put() {
    let script = "local.groups.put('browncs', {[id.getSID(nodeConfig)]: nodeConfig}, () => console.log('put'));
                  distribution.browncs.status.get('ip', (e, v) => console.log(e, Object.values(v)))";
    let other = Process::start(&["--port", "0"]);
    for arguments in [["--port", "0"], ["--connect", &other.node.to_string()]] {
        let (output, _) = run_file_with(script, &arguments);
        assert_eq!(text(&output.stdout), "put\n{} [ '127.0.0.1' ]\n", "{output:?}");
    }
}

#[test]
fn the_module_can_be_called_or_used_as_it_is() {
    let script = "const module = require('../distribution.js');
                  console.log(module() === distribution, module.util === distribution.util, 'node' in module);
                  module({}).local.status.get('ip', () => module.local.status.get('ip', console.log))";
    let other = Process::start(&["--port", "0"]);
    for arguments in [["--port", "0"], ["--connect", &other.node.to_string()]] {
        let (output, _) = run_file_with(script, &arguments);
        assert_eq!(text(&output.stdout), "true true true\nnull 127.0.0.1\n", "{output:?}");
    }
}

#[test]
fn a_script_requires_its_own_files_and_shipped_functions_cannot() {
    let folder = crate::support::folder::Folder::new("require");
    std::fs::create_dir(folder.0.join("lib")).unwrap();
    let main = "const lib = require('./lib');
        console.log(lib.size, lib.other.first === lib, lib === require('./lib/index.js'), lib.config.util === distribution.util);
        for (const load of [() => require('./broken'), () => require('./missing'), lib.other.fail]) {
            try { load(); } catch (error) { console.log(error.code ?? `${error} ${error.stack}`.match(/(broken|other).js:\\d/)[0]); }
        }
        const shipped = {run: () => require('./lib')};
        local.comm.send([shipped, 'shipped'], {node: OTHER, service: 'routes', method: 'put'}, () =>
            local.comm.send([], {node: OTHER, service: 'shipped', method: 'run'}, (error) => console.log(error.message.slice(0, 18))));";
    let other = Process::start(&["--port", "0"]);
    let files = [
        ("main.js", &*main.replace("OTHER", &format!("{{ip: '127.0.0.1', port: {}}}", other.node.port()))),
        ("config.js", "#!/usr/bin/env node\nmodule.exports = require('./distribution.js'); // the library"),
        ("sizes.json", "\u{feff}{\"size\": 3}"),
        ("broken.js", "\n\nlet = ;"),
        (
            "lib/index.js",
            "Object.assign(exports, require('../sizes'), {other: require(\"./other\"), config: require(`../config`)})",
        ),
        ("lib/other.js", "exports.first = require('.');\nexports.fail = () => { throw new Error('no'); };"),
    ];
    for (name, source) in files {
        std::fs::write(folder.0.join(name), source).unwrap();
    }
    let output = run(&["run", folder.0.join("main.js").to_str().unwrap(), "--port", "0"]);
    let expected = "3 true true true\nbroken.js:3\nMODULE_NOT_FOUND\nother.js:2\nCannot find module\n";
    assert_eq!(text(&output.stdout), expected, "{output:?}");
}

/// Programs, as their files. The first is `main.js`, and its last line says what it prints under Node.js.
const PROGRAMS: &[&[(&str, &str)]] = &[
    &[
        (
            "main.js",
            "const lib = require('./lib'); const distribution = 1, kind = 'own'; console.log(lib.type, lib.read());\n// object global",
        ),
        (
            "lib.js",
            "globalThis.distribution ??= {}; global.kind = 'global'; exports.type = typeof distribution; exports.read = () => kind;",
        ),
    ],
    &[
        (
            "main.js",
            "var kind = 'own'; function tell() { return 'own'; } const read = require('./lib'); console.log(read(), kind, tell());\n// a b own own",
        ),
        (
            "lib.js",
            "global.kind = 'a'; Object.assign(globalThis, {tell: () => 'b'}); module.exports = () => `${kind} ${global.tell()}`;",
        ),
    ],
    &[
        (
            "main.js",
            "function escape() { return 'own'; } class Map {} console.log(require('./lib'), escape());\n// a%20b 0 own",
        ),
        ("lib.js", "module.exports = `${escape('a b')} ${new Map().size}`;"),
    ],
    &[
        (
            "main.js",
            "exports.early = 1; const lib = require('./lib'); console.log(lib, require.main === module, module.parent, module.id);\n// [ 1, true, false, true ] true null .",
        ),
        (
            "lib.js",
            "module.exports = [require('./main').early, module.parent === require.main, module.loaded, __dirname === require.main.path];",
        ),
    ],
    &[
        ("main.js", "console.log(require('./a'), require('./b'), require('./c'));\n// start folder index"),
        ("a/package.json", r#"{"main": "src/start"}"#),
        ("a/src/start.js", "module.exports = 'start'"),
        ("a/index.js", "module.exports = 'index'"),
        ("b/package.json", r#"{"main": "./src"}"#),
        ("b/src/index.js", "module.exports = 'folder'"),
        ("c/package.json", r#"{"name": "c"}"#),
        ("c/index.js", "module.exports = 'index'"),
    ],
    &[
        (
            "main.js",
            "require('./lib'); require('./lib'); delete require.cache[require.resolve('./lib')]; require('./lib'); console.log(loads);\n// 2",
        ),
        ("lib.js", "global.loads = (global.loads ?? 0) + 1"),
    ],
];

/// Writes the files of a program into a folder, and returns the path of the first.
fn write_program(folder: &crate::support::folder::Folder, files: &[(&str, &str)]) -> String {
    for (name, source) in files {
        let file = folder.0.join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, source).unwrap();
    }
    folder.0.join(files[0].0).to_str().unwrap().to_owned()
}

#[test]
fn programs_of_several_files_print_what_they_print_under_nodejs() {
    let has_node = crate::support::needs::has_programs(&["node"]);
    for files in PROGRAMS {
        let folder = crate::support::folder::Folder::new("modules");
        let main = write_program(&folder, files);
        let expected = files[0].1.rsplit("// ").next().unwrap();
        let output = run(&["run", &main, "--port", "0"]);
        assert_eq!(text(&output.stdout).trim(), expected, "{output:?}");
        if has_node {
            assert_eq!(text(&Command::new("node").arg(&main).output().unwrap().stdout).trim(), expected);
        }
    }
}

#[test]
fn a_required_file_sees_the_other_names_of_the_program() {
    let main = "let count = 1; var total = 1; var unset; const id = 'own'; function twice(x) { return 2 * x; }
                if (typeof module === 'undefined') console.log(require('./lib'), count, total, unset);";
    let lib = "count++; total++; global.unset = 3; module.exports = [twice(count), global.twice(1), id, typeof local]";
    let folder = crate::support::folder::Folder::new("names");
    let output = run(&["run", &write_program(&folder, &[("main.js", main), ("lib.js", lib)]), "--port", "0"]);
    assert_eq!(text(&output.stdout), "[ 4, 2, 'own', 'object' ] 2 2 3\n", "{output:?}");
}

#[test]
fn the_console_times_counts_groups_and_prints_tables_as_that_of_nodejs() {
    let script = "console.count(); console.count(); console.countReset(); console.count(); console.count('a');
                  console.group('outer'); console.log('one\\ntwo'); console.groupEnd(); console.clear();
                  console.table([{a: 1, b: 'x'}, {a: [2]}, 3]); console.table({r: {a: 1, b: 2}}, ['b']);
                  console.table(new Map([['k', 1]])); console.table('plain');";
    let (output, _) = run_file(script);
    let shown = text(&output.stdout);
    assert!(shown.starts_with("default: 1\ndefault: 2\ndefault: 1\na: 1\nouter\n  one\n  two\n┌"), "{output:?}");
    if crate::support::needs::has_programs(&["node"]) {
        assert_eq!(shown, text(&Command::new("node").args(["-e", script]).output().unwrap().stdout));
    }

    let script = "console.time('launch'); setTimeout(() => { console.timeLog('launch', 7); console.timeEnd('launch'); console.timeEnd('launch') }, 20)";
    let output = run_script(script);
    let shown = text(&output.stdout);
    let lines =
        Vec::from_iter(shown.lines().map(|line| line.replace(|letter: char| "0123456789.m".contains(letter), "")));
    assert_eq!(lines, ["launch: s ", "launch: s"], "{output:?}");
    assert!(text(&output.stderr).contains("No such label 'launch'"), "{output:?}");
}

#[test]
fn lines_and_errors_of_a_script_reach_one_terminal_in_their_order() {
    let (terminal, writer) = std::io::pipe().unwrap();
    let mut command = Command::new(PROGRAM);
    command.args(["run", "-", "--port", "0"]).stdin(Stdio::piped()).stdout(writer.try_clone().unwrap()).stderr(writer);
    let mut child = command.spawn().unwrap();
    // the command holds the pipe open
    drop(command);
    let script = "for (let i = 0; i < 300; i++) console[['log', 'error', 'warn'][i % 3]](i)";
    child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
    let shown = std::io::read_to_string(terminal).unwrap();
    assert!(child.wait().unwrap().success(), "{shown}");
    let numbers = Vec::from_iter(shown.lines().filter_map(|line| line.parse::<u32>().ok()));
    assert_eq!(numbers, Vec::from_iter(0..300));
}

#[test]
fn console_dir_shows_as_many_levels_as_it_is_asked_for() {
    let script =
        "const a = {b: {c: {d: {e: 1}}}}; console.dir(a); console.dir(a, {depth: 0}); console.dir(a, {depth: null})";
    let expected = "{ b: { c: { d: [Object] } } }\n{ b: [Object] }\n{ b: { c: { d: { e: 1 } } } }\n";
    assert_eq!(text(&run_script(script).stdout), expected);
}

#[test]
fn an_error_names_the_function_or_the_service_that_is_missing() {
    let put = "await new Promise((done) => distribution.all.routes.put({double: (x) => 2 * x}, 'math', done));";
    for (script, says) in [
        ("console.tiem('launch')".to_owned(), "not a function (there is no console.tiem)"),
        ("setTimeout(() => process.exit(0), 1)".to_owned(), "(there is no process.exit)"),
        ("local.grups.get()".to_owned(), "(there is no distribution.local.grups)"),
        ("local.status.gte('sid')".to_owned(), "(there is no distribution.local.status.gte)"),
        (
            format!("{put} distribution.all.math.double(21)"),
            "call distribution.local.math, or all members by distribution.all.comm.send",
        ),
        (
            format!(
                "{put} local.comm.send([21], {{node: nodeConfig, gid: 'all', service: 'math', method: 'double'}}, (e) => {{ throw e }})"
            ),
            "in group all, but has one in local; call it there, or on all members by comm.send of all",
        ),
        // what was missed in an earlier turn explains nothing
        ("console.none; setTimeout(() => ({}).f(), 1)".to_owned(), "not a function\n"),
    ] {
        let said = text(&run_script(&script).stderr);
        assert!(said.contains(says), "{script}: {said}");
    }
}

#[test]
fn closing_the_server_stops_the_node_after_what_follows_unless_that_starts_it() {
    let script = "const call = () => new Promise((done) => local.status.get('ip', (error, ip) => done(error ?? ip)));
                  const pause = () => new Promise((done) => setTimeout(done, 20));
                  // earlier work, which never ends
                  const again = () => setTimeout(again, 5);
                  again();
                  for (const round of [1, 2]) {
                      distribution.node.server?.close();
                      await call();
                      await pause();
                      await new Promise(distribution.node.start);
                      await new Promise((done) => setInterval(done, 20));
                      console.log(round, await call());
                  }
                  distribution.node.server.close(() => console.log('closed'));
                  clearTimeout(setTimeout(() => {}, 1e9));
                  await pause();
                  console.log(await call())";
    let output = run_script(script);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(text(&output.stdout), "1 127.0.0.1\n2 127.0.0.1\nclosed\n127.0.0.1\n");
}

#[test]
fn a_script_has_its_arguments_and_its_memory_and_shipped_code_has_neither() {
    let script = "console.log(process.argv.slice(1).join('|'));
                  const before = process.memoryUsage();
                  const block = new Uint8Array(4e6);
                  const {heapTotal, heapUsed} = process.memoryUsage();
                  console.log(heapUsed > before.heapUsed + 3e6, heapTotal >= heapUsed);
                  distribution.all.routes.put({look: () => typeof process}, 'shipped', () => local.shipped.look(console.log))";
    let (output, file) = run_file_with(script, &["7", "--port", "0", "--", "--ip", "a \"b\""]);
    assert_eq!(text(&output.stdout), format!("{file}|7|--ip|a \"b\"\ntrue true\nnull undefined\n"), "{output:?}");
}

#[test]
fn the_heap_of_a_node_includes_that_of_its_script() {
    if !crate::support::needs::has_heap_figures() {
        return;
    }
    let script = "globalThis.block = new Uint8Array(8e6);
                  for (const [key, bytes] of Object.entries(process.memoryUsage())) {
                    distribution.local.status.get(key, (error, value) => console.log(error, value >= bytes));
                  }";
    let (output, _) = run_file_with(script, &["--port", "0"]);
    assert_eq!(text(&output.stdout), "null true\nnull true\n", "{output:?}");
}

#[test]
fn a_script_that_uses_up_the_largest_stack_gets_an_error() {
    let script = "const deep = () => deep() + 1; try { deep() } catch (error) { console.log(error.name) }";
    let (output, _) = run_file_with(script, &["--port", "0", "--script-stack", "1MiB"]);
    assert_eq!(text(&output.stdout), "RangeError\n", "{output:?}");
}

#[test]
fn a_script_runs_until_nothing_is_pending() {
    for (script, code, stdout, stderr) in [
        ("console.log('a', 1, {b: [2]})", 0, "a 1 { b: [ 2 ] }\n", ""),
        ("setTimeout(() => console.log('later'), 30); console.log('now')", 0, "now\nlater\n", ""),
        ("distribution.local.status.get('ip', (e, v) => console.log(e, v))", 0, "null 127.0.0.1\n", ""),
        ("new Promise((r) => setTimeout(r, 10)).then(() => console.log('settled'))", 0, "settled\n", ""),
        ("let t = setInterval(() => { console.log('x'); clearInterval(t); }, 5)", 0, "x\n", ""),
        ("distribution.local.status.stop(() => {})", 0, "", ""),
        ("distribution.local.status.stop()", 0, "", ""),
        ("distribution.local.status.stop(); await new Promise(() => {})", 0, "", ""),
        ("distribution.node.server.close(() => console.log('closed'))", 0, "closed\n", ""),
        ("await new Promise((r) => distribution.local.status.stop(r))", 0, "", ""),
        ("distribution.local.status.stop(); setInterval(() => distribution.local.status.get('sid'), 1)", 0, "", ""),
        ("local.groups.put('g', 7, () => console.log(distribution.g))", 0, "undefined\n", ""),
        ("\u{feff}#!/usr/bin/env chinwag\r\nconsole.log('saved on Windows')", 0, "saved on Windows\n", ""),
        ("console.error('bad')", 0, "", "bad\n"),
        ("throw new TypeError('at once')", 1, "", "TypeError: at once"),
        ("setTimeout(() => { throw new Error('later') }, 5)", 1, "", "Error: later"),
        ("Promise.reject(new Error('nobody'))", 1, "", "nobody"),
        ("][", 1, "", "SyntaxError"),
    ] {
        let output = run_script(script);
        let (shown, said) = (text(&output.stdout), text(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "{script}: {shown}{said}");
        assert_eq!(shown, stdout, "{script}");
        assert!(said.contains(stderr) && stderr.is_empty() == said.is_empty(), "{script}: {said}");
    }
    let missing = run(&["run", "/no/such/file.js"]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(text(&missing.stderr).contains("/no/such/file.js"));
}

#[test]
fn the_example_counts_words_on_three_nodes_with_services_that_it_ships() {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/mapreduce.js");
    let folder = std::env::temp_dir().join(format!("chinwag-example-{}", std::process::id()));
    for store in [&[][..], &["--store", folder.to_str().unwrap()]] {
        let output = run(&[&["run", example, "--port", "0"], store].concat());
        let (shown, said) = (text(&output.stdout), text(&output.stderr));
        // the script compares the counts with its own
        assert!(output.status.success(), "{shown}{said}");
        assert!(shown.contains("rumor: 3"), "{shown}{said}");
    }
    // the members with a store have kept the three lines in it, and removed what the job made
    let nodes = std::fs::read_dir(&folder).unwrap().map(|node| node.unwrap().path());
    let values: usize = nodes.map(|node| std::fs::read_dir(node).unwrap().count()).sum();
    std::fs::remove_dir_all(&folder).unwrap();
    assert_eq!(values, 3);
}

#[test]
fn an_error_that_a_script_does_not_catch_shows_places_in_the_script_and_no_others() {
    let deep = "function f() {\n  throw new TypeError('deep')\n}\n";
    for (script, error, places) in [
        ("f(1)", "ReferenceError: f is not defined", vec!["1:1"]),
        (&format!("{deep}f()"), "TypeError: deep", vec!["f 2:13", "4:1"]),
        (&format!("{deep}setTimeout(() => {{ f() }}, 1)"), "TypeError: deep", vec!["f 2:13", "4:20"]),
        (&format!("{deep}queueMicrotask(f)"), "TypeError: deep", vec!["f 2:13"]),
        (&format!("{deep}Promise.resolve().then(() => {{ f() }})"), "TypeError: deep", vec!["f 2:13", "4:32"]),
        (
            &format!("{deep}distribution.local.status.get('sid', () => {{ f() }})"),
            "TypeError: deep",
            vec!["f 2:13", "4:46"],
        ),
        ("\n distribution.util.wire.createRPC(1)", "TypeError: createRPC takes a function", vec!["2:25"]),
        ("\nlet a = 1\nlet b = ]", "SyntaxError: unexpected token in expression: ']'", vec!["3:9"]),
        ("throw {code: 7}", "{ code: 7 }", vec![]),
    ] {
        let (output, file) = run_file(script);
        assert_eq!(output.status.code(), Some(1), "{script}");
        let place = |place: &str| match place.split_once(' ') {
            Some((function, place)) => format!("    at {function} ({file}:{place})\n"),
            None => format!("    at {file}:{place}\n"),
        };
        let expected = format!("Uncaught {error}\n{}", places.into_iter().map(place).collect::<String>());
        let said = text(&output.stderr);
        assert!(said.ends_with(&expected), "{script}: {said}expected: {expected}");
    }
}

#[test]
fn an_uncaught_error_of_a_reply_shows_where_the_script_made_the_call() {
    let process = Process::start(&["--port", "0"]);
    let on_all = "\ndistribution.all.comm.send([], {service: 'none', method: 'm'}, (e) =>";
    let ask = "const ask = (f, ...args) => new Promise((resolve, reject) => {\n  f(...args, (e) => reject(e))\n})\n";
    for (script, error, places) in [
        (&format!("{on_all} {{ throw e }})"), "{ ", vec!["2:23"]),
        (&format!("{on_all} {{ throw Object.values(e)[0] }})"), "UnknownService: ", vec!["2:23"]),
        (&"distribution.local.status.get('none', (e) => { throw e })".to_owned(), "NotFound: ", vec!["1:26"]),
        (
            &format!("{ask}await ask(distribution.local.status.get, 'none')"),
            "NotFound: ",
            vec!["2:8", "ask 1:33", "4:11"],
        ),
        // an error that the script has made has its own place
        (&format!("{on_all} {{ throw new Error('mine') }})"), "Error: mine", vec!["2:83"]),
        // what is printed has no place
        (&format!("{on_all} console.log(e))"), "", vec![]),
    ] {
        for arguments in [["--port", "0"], ["--connect", &process.node.to_string()]] {
            let (output, file) = run_file_with(script, &arguments);
            let (shown, said) = (text(&output.stdout), text(&output.stderr));
            let found: Vec<String> =
                said.lines().filter_map(|line| line.strip_prefix("    at ")).map(str::to_owned).collect();
            let place = |place: &&str| match place.split_once(' ') {
                Some((function, place)) => format!("{function} ({file}:{place})"),
                None => format!("{file}:{place}"),
            };
            assert_eq!(found, places.iter().map(place).collect::<Vec<String>>(), "{arguments:?} {script}: {said}");
            assert!(error.is_empty() || said.contains(&format!("Uncaught {error}")), "{arguments:?} {script}: {said}");
            assert!(!shown.contains(" at "), "{arguments:?} {script}: {shown}");
        }
    }
}
