//! The command `simulate`: what it prints, what it refuses, and that the same seed gives the same results.

use std::{path::PathBuf, thread};

use chinwag_simulation::{Swarm, kinds::Kind};
use serde_json::Value;

use crate::support::{
    form::sized,
    number,
    process::{run, text},
};

/// Runs the command, and returns its exit code, standard output and standard error.
fn simulate(arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = run(&[&["simulate"], arguments].concat());
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name)
}

#[test]
fn the_same_seed_prints_the_same_figures_as_json() {
    let runs = sized(2, 6);
    let ask = || {
        let (code, out, error) =
            simulate(&["--nodes", "20", "--runs", &runs.to_string(), "--loss", "0.2", "--seed", "9", "--json"]);
        assert_eq!((code, error.as_str()), (Some(0), ""));
        let mut figures: Value = serde_json::from_str(&out).unwrap();
        let [wall, spreading] = ["wall_seconds", "spreading_seconds"].map(|key| figures[key].take().as_f64().unwrap());
        assert!(0.0 < spreading && spreading <= wall, "{spreading} {wall}");
        figures
    };
    let figures = ask();
    for (key, value) in [("nodes", 20), ("runs", runs), ("seed", 9), ("incomplete_runs", 0), ("payload_bytes", 4096)] {
        assert_eq!(figures[key], value, "{key}");
    }
    for key in ["loss", "coverage", "payloads_per_node", "requests_per_node", "rmr", "ldh", "convergence_ticks"] {
        assert!(figures[key].is_number(), "{key}: {}", figures[key]);
    }
    for key in ["p50", "p90", "p99", "max"] {
        assert!(figures["convergence_latencies"][key].as_f64().unwrap() >= 1.0, "{key}");
    }
    assert_eq!(figures["coverage"], 1.0);
    assert_eq!(ask(), figures);
}

#[test]
fn a_trace_and_a_plot_are_written_to_files() {
    let (trace, again, picture) = (file("trace.txt"), file("again.txt"), file("picture.svg"));
    for trace in [&trace, &again] {
        let (code, out, _) = simulate(&[
            "--nodes",
            "30",
            "--runs",
            "3",
            "--overlay",
            "regular:4",
            "--latency",
            "uniform:1..5",
            "--trace",
            trace.to_str().unwrap(),
            "--plot",
            picture.to_str().unwrap(),
        ]);
        assert_eq!(code, Some(0));
        assert!(out.contains("100.0000%") && out.contains("regular:4"), "{out}");
    }
    let trace = std::fs::read(trace).unwrap();
    assert!(trace.len() > 1_000);
    assert_eq!(trace, std::fs::read(again).unwrap());
    let picture = std::fs::read_to_string(picture).unwrap();
    assert!(picture.starts_with("<svg") && picture.contains("limit") && picture.contains("theory of push"));
    assert!(picture.contains("busiest node") && picture.contains("in ms"));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn membership_figures_always_have_the_same_keys_and_follow_from_the_seed() {
    let picture = file("removals.svg");
    let ask = |more: &[&str]| -> Value {
        let few = ["--membership", "--nodes", "5", "--protocol-period", "200ms", "--seed", "4", "--json"];
        let (code, out, error) = simulate(&[&few[..], more].concat());
        assert_eq!((code, error.as_str()), (Some(0), ""));
        serde_json::from_str(&out).unwrap()
    };
    let kills = ["--kills", "2", "--seconds", "1s", "--loss", "10%", "--plot", picture.to_str().unwrap()];
    let machine = [
        "wall_seconds",
        "start_wall_seconds",
        "wall_micros_per_node_period",
        "idle_wall_micros_per_node_period",
        "processor_micros_per_node_period",
        "idle_processor_micros_per_node_period",
        "peak_memory_bytes",
    ];
    let measure = || {
        let mut figures = ask(&kills);
        let taken = machine.map(|key| figures[key].take());
        assert!(taken[..4].iter().all(|value| value.as_f64().unwrap() > 0.0), "{taken:?}");
        figures
    };
    let figures = measure();
    let keys: Vec<&str> = figures.as_object().unwrap().keys().map(String::as_str).collect();
    let virtual_ones = [
        "nodes",
        "seed",
        "loss",
        "latency",
        "protocol_period_seconds",
        "pauses",
        "start_seconds",
        "kills",
        "death",
        "unfinished_kills",
        "first_seconds",
        "last_seconds",
        "false_removals",
        "paused_removals",
        "suspicions",
        "requests_per_node_period",
        "node_periods",
        "missed_events",
        "idle",
    ];
    let mut wanted: Vec<&str> = virtual_ones.iter().chain(&machine).copied().collect();
    wanted.sort_unstable();
    let mut found = keys;
    found.sort_unstable();
    assert_eq!(found, wanted);
    for key in ["first_seconds", "last_seconds"] {
        for share in ["p50", "p90", "max"] {
            assert!(figures[key][share].as_f64().unwrap() > 0.0, "{key} {share}: {figures:#}");
        }
    }
    assert_eq!((&figures["kills"], &figures["unfinished_kills"]), (&2.into(), &0.into()), "{figures:#}");
    assert_eq!((&figures["death"], &figures["idle"]["periods"]), (&"refused".into(), &5.into()));
    assert_eq!(measure(), figures);
    let picture = std::fs::read_to_string(picture).unwrap();
    assert!(picture.starts_with("<svg") && picture.contains("the last living node"), "{picture}");
    // without kills the keys are the same, and their values are null
    let idle = ask(&["--periods", "5", "--pause", "200ms", "--pause-every", "1s", "--paused", "0.2"]);
    assert_eq!(idle.as_object().unwrap().len(), wanted.len());
    assert_eq!((&idle["kills"], &idle["first_seconds"], &idle["death"]), (&0.into(), &Value::Null, &Value::Null));
    assert_eq!((&idle["node_periods"], &idle["pauses"]["share"]), (&25.into(), &0.2.into()));
}

#[test]
fn membership_figures_are_printed_as_a_table() {
    let (code, out, error) =
        simulate(&["--membership", "--nodes", "4", "--kills", "1", "--periods", "1", "--death", "silent"]);
    assert_eq!((code, error.as_str()), (Some(0), ""));
    for row in ["1, silent", "seconds to the last removal", "false removals", "real time per node and period"] {
        assert!(out.contains(row), "{row}: {out}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn invalid_arguments_print_one_line() {
    for (arguments, says) in [
        (&["--loss", "1"][..], "loss is a share from 0 to less than 1, not 1"),
        (&["--loss", "-0.1"], "not -0.1"),
        (&["--loss", "NaN"], "not NaN"),
        (&["--nodes", "0"], "1 to 1000000 nodes, not 0"),
        (&["--runs", "0"], "at least one run"),
        (&["--payload-bytes", "0"], "payload"),
        (&["--fanout", "0"], "fan-out"),
        (&["--fanout", "ln"], "\"ln\""),
        (&["--latency", "constant:0"], "not 0"),
        (&["--latency", "5s"], "\"5s\""),
        (&["--latency", "constant:1001"], "at most 1000 ms on average"),
        (&["--latency", "lognormal:20,3.5"], "not 3.5"),
        (&["--nodes", "-1"], "'-1' for '--nodes"),
        (&["--overlay", "tree"], "\"tree\""),
        (&["--overlay", "regular:3", "--nodes", "11"], "even"),
        (&["--overlay", "torus", "--nodes", "11"], "11 nodes do not form one"),
        (&["--overlay", "hypercube"], "power of two"),
        (&["--swarm", "0"], "at least one seed"),
        (&["--swarm", "1", "--plot", "x.svg"], "--plot"),
        (&["--swarm", "1", "--loss", "0.2"], "--loss"),
        (&["--scenario", "x.json", "--seed", "2"], "--seed"),
        (&["--kinds", "puts"], "--swarm"),
        (&["--swarm", "1", "--kinds", "rain"], "unknown kind \"rain\""),
        (&["--kills", "3"], "--membership"),
        (&["--kills", "3", "--runs", "2"], "--kills needs --membership"),
        (&["--seconds", "3", "--protocol", "push"], "--seconds needs --membership"),
        (&["--kinds", "puts", "--nodes", "5"], "--kinds needs --swarm"),
        (&["--formed", "--runs", "2"], "--formed needs --incident"),
        (&["--zone-latency", "constant:9", "--membership"], "--zone-latency needs --zones"),
        (&["--latency", "constant:0.5"], "whole milliseconds"),
        (&["--death", "silent"], "--membership"),
        (&["--periods", "3"], "--membership"),
        (&["--pause", "1s", "--pause-every", "5s", "--paused", "0.1"], "--membership"),
        (&["--membership", "--runs", "3"], "--runs"),
        (&["--membership", "--fanout", "log"], "--fanout"),
        (&["--membership", "--overlay", "ring"], "--overlay"),
        (&["--membership", "--payload-bytes", "9"], "--payload-bytes"),
        (&["--membership", "--swarm", "3"], "--swarm"),
        (&["--membership", "--scenario", "x.json"], "--scenario"),
        (&["--membership", "--nodes", "1"], "at least 2 nodes, not 1"),
        (&["--membership", "--loss", "1"], "not 1"),
        (&["--membership", "--kills", "100001"], "at most 100000 nodes"),
        (&["--membership", "--kills", "0", "--periods", "0"], "nothing to measure"),
        (&["--membership", "--periods", "9", "--death", "silent"], "--death needs kills"),
        (&["--membership", "--periods", "9", "--plot", "x.svg"], "--plot needs kills"),
        (&["--membership", "--periods", "9", "--seconds", "9"], "--seconds"),
        (&["--membership", "--periods", "18446744073709551615"], "366 days"),
        (&["--membership", "--death", "slow"], "unknown death \"slow\""),
        (&["--membership", "--pause", "1s"], "--pause-every"),
        (&["--membership", "--pause", "5s", "--pause-every", "5s", "--paused", "0.1"], "shorter than its cycle"),
        (&["--membership", "--pause", "1s", "--pause-every", "5s", "--paused", "1"], "paused is a share"),
        (&["--membership", "--pause", "1s", "--pause-every", "5s", "--paused", "0"], "is more than 0"),
        (&["--membership", "--protocol-period", "9ms"], "9ms"),
        (&["--membership", "--protocol-period", "-1s"], "not negative"),
        (&["--membership", "--protocol-period", "soon"], "'soon'"),
        (&["--plot", "x.PDF"], "--plot cannot write .pdf; name a file that ends in .svg or .png"),
        (&["--html", "x.pdf"], "--html cannot write .pdf"),
        (&["--loss", "10"], "did you mean 10%?"),
        (&["--trace", "same.out", "--plot", "same.out"], "a file each"),
        (&["--bandwidth", "10"], "needs a unit"),
        (&["--bandwidth", "0Mbit"], "at least 8000 bit/s"),
        (&["--bandwidth", "8kbit", "--payload-bytes", "8MB"], "more than a day"),
        (&["--bandwidth", "1Gbit", "--payload-bytes", "8MiB"], "1 to 8000000 bytes"),
        (&["--bandwidth", "1Mbit", "--membership"], "--bandwidth"),
        (&["--origin-dies", "-1ms"], "not negative"),
        (&["--origin-dies", "0.5"], "whole milliseconds"),
        (&["--origin-dies", "1s", "--swarm", "1"], "--origin-dies"),
        (&["--figures", "time"], "--figures needs --sweep and --plot"),
        (&["--sweep", "loss=0", "--sweep", "loss=0.1"], "loss is swept twice"),
        (&["--sweep", "loss=0", "--sweep", "nodes=2", "--sweep", "fanout=1"], "at most 2"),
        (&["--scenario", "/nowhere/at/all"], "/nowhere/at/all"),
    ] {
        let (code, out, error) = simulate(arguments);
        assert_eq!((code, out.as_str()), (Some(2), ""), "{arguments:?}: {error}");
        assert_eq!(error.trim_end().lines().count(), 1, "{error}");
        assert!(error.contains(says), "{arguments:?}: {error}");
    }
}

#[test]
fn every_seed_of_a_swarm_keeps_the_guarantees() {
    // few seeds, because a debug build takes about thirty times as long as a release build: `cargo run --release -- simulate --swarm 1000`
    let seeds: u64 = sized(2, 90);
    let (code, out, error) = simulate(&["--swarm", &seeds.to_string(), "--seed", "1", "--json"]);
    let report: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(code, Some(0), "{report:#} {error}");
    let is_progress = |line: &str| (1..=seeds).any(|done| line == format!("note: {done} of {seeds} seeds"));
    assert!(error.lines().all(is_progress), "a swarm does not warn of the failures that it has drawn: {error}");
    assert_eq!((&report["seeds"], &report["failed"]), (&seeds.into(), &0.into()));
    assert!(
        report["checked"].as_u64().unwrap() >= 50 * seeds && report["told"].as_u64().unwrap() >= 5 * seeds,
        "{report:#}"
    );
}

/// Small networks show most faults, and take a fraction of the time. What adds further nodes is left to the test above.
#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn many_small_networks_keep_the_guarantees() {
    let seeds = number("CHINWAG_SEED_COUNT", sized(2, 32));
    let kinds = [
        Kind::Silent,
        Kind::Restarts,
        Kind::Clocks,
        Kind::Puts,
        Kind::LatePuts,
        Kind::Returns,
        Kind::Lies,
        Kind::Disks,
        Kind::Secrets,
    ];
    let run = |odd| Swarm::new().nodes(4).kinds(kinds).run((1..=seeds).filter(|seed| seed % 2 == odd)).unwrap();
    let reports = thread::scope(|scope| {
        let odd = scope.spawn(|| run(1));
        [run(0), odd.join().unwrap()]
    });
    assert_eq!(reports.iter().map(|report| report.seeds).sum::<u64>(), seeds);
    for report in reports {
        assert!(report.shown.is_empty(), "{}", serde_json::to_string_pretty(&report.shown).unwrap());
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_scenario_is_replayed_from_a_file() {
    let scenario = file("scenario.json");
    let write = |text: &str| std::fs::write(&scenario, text).unwrap();
    let path = scenario.to_str().unwrap();
    write(
        r#"{"seed": 3, "nodes": 9, "overlay": "torus", "latency": "constant:2", "loss": 0.2,
        "events": [{"at": 10, "do": "partition", "sides": [[0, 1, 2]]}, {"at": 20, "do": "tell", "node": 1},
        {"at": 30, "do": "crash", "node": 8}, {"at": 900, "do": "restart", "node": 8}]}"#,
    );
    let (code, out, error) = simulate(&["--scenario", path]);
    assert_eq!(code, Some(0), "{error}");
    assert!(out.starts_with("everything holds: 1 message told, "), "{out}");
    let (code, out, error) = simulate(&["--scenario", path, "--json"]);
    assert_eq!(code, Some(0), "{error}");
    let outcome: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(
        (&outcome["violations"], &outcome["told"], &outcome["untold"]),
        (&Value::Array(vec![]), &1.into(), &0.into())
    );
    assert!(outcome["healed_after_ms"].as_u64().unwrap() > 0 && outcome["checked"].as_u64().unwrap() > 10, "{outcome}");
    // the link between two nodes stays broken: the run finds the violation, and the shrunk scenario fails in the same
    // way
    write(sized(
        r#"{"seed": 3, "nodes": 3, "latency": "constant:1", "events": [{"at": 0, "do": "break", "from": 0, "to": 1},
        {"at": 0, "do": "crash", "node": 2}, {"at": 0, "do": "tell", "node": 0}]}"#,
        r#"{"seed": 3, "nodes": 9, "overlay": "line", "latency": "constant:2", "loss": 0.2, "events": [
        {"at": 10, "do": "break", "from": 0, "to": 1}, {"at": 20, "do": "tell", "node": 0},
        {"at": 30, "do": "crash", "node": 8}, {"at": 900, "do": "restart", "node": 8},
        {"at": 950, "do": "clock", "node": 3, "rate": 1.1, "offset": -40}]}"#,
    ));
    let (code, out, error) = simulate(&["--scenario", path]);
    assert_eq!(code, Some(1), "{error}");
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(lines[1], format!("  chinwag simulate --scenario {path}"), "{out}");
    assert_eq!(
        lines[2].split_once(" (at ").unwrap().0,
        "connected nodes have heard the same messages: node 0 has heard \"message 0\" and node 1 has not"
    );
    assert!(lines[3].starts_with("shrunk to 2 nodes and 2 events"), "{out}");
    write(lines[4]);
    let (code, again, _) = simulate(&["--scenario", path]);
    let [again, first] = [again.lines().nth(2).unwrap(), lines[2]].map(|line| line.split_once(" (at ").unwrap().0);
    assert_eq!((code, again), (Some(1), first));
    write(r#"{"seed": 3, "nodes": 2, "latency": "constant:2", "events": [{"at": 10, "do": "crash", "node": 2}]}"#);
    let (code, _, error) = simulate(&["--scenario", path]);
    assert_eq!(code, Some(2));
    assert!(error.contains("names node 2; the last node is 1"), "{error}");
    write("{}");
    assert_eq!(simulate(&["--scenario", path]).0, Some(2));
    let head = r#"{"seed": 3, "nodes": 3, "latency": "constant:2", "events": ["#;
    for (event, says) in [
        (r#"{"at": 10, "do": "tell", "node": 0, "extra": 1}"#, "unknown field `extra`"),
        (r#"{"at": 10, "do": "heal", "node": 0}"#, "unknown field `node`"),
        (r#"{"at": 10, "do": "partition", "side": [0]}"#, "unknown field `side`"),
        (r#"{"do": "heal"}"#, ".events[0]: \"at\" is missing"),
        (r#"{"at": 10, "do": "sing"}"#, "unknown variant `sing`"),
        (r#"{"at": 18446744073709551615, "do": "heal"}"#, "the latest time is 3600000 ms"),
        (r#"{"at": 10, "do": "partition", "sides": [[0, 1], [1, 2]]}"#, "node 1 is on two sides"),
        (r#"{"at": 10, "do": "cut", "from": 1, "to": 1}"#, "no link to itself"),
        (r#"{"at": 10, "do": "join", "node": 1, "through": [0]}"#, "needs \"watch\""),
        (r#"{"at": 10, "do": "join", "node": 1, "through": []}"#, "through at least one node"),
        (r#"{"at": 10, "do": "put", "group": "g", "on": [], "members": [1]}"#, "on at least one node"),
        (r#"{"at": 10, "do": "put", "group": "all", "on": [1], "members": [1]}"#, "cannot put the group \"all\""),
        (r#"{"at": 10, "do": "roll", "nodes": [1]}"#, "needs \"seeds\""),
        (r#"{"at": 10, "do": "client", "node": 1, "what": "set", "every": 0}"#, "at least 1 ms"),
        (r#"{"at": 10, "do": "jump", "node": 1, "offset": 315360000001}"#, "at most 315360000000 ms off"),
        (r#"{"at": 10, "do": "loss", "share": 1}"#, "less than 1, not 1"),
        (r#"{"at": 10, "do": "latency", "latency": "constant:600000"}"#, "at most 60000 ms on average"),
        (r#"{"at": 10, "do": "tell", "node": 0, "bytes": 8388609}"#, "at most 8388608 bytes"),
    ] {
        write(&format!("{head}{event}]}}"));
        let (code, _, error) = simulate(&["--scenario", path]);
        assert_eq!((code, error.lines().count()), (Some(2), 1), "{event}: {error}");
        assert!(error.contains(says), "{event}: {error}");
    }
}

#[test]
fn messages_of_a_crashed_node_are_counted_as_not_told() {
    let scenario = file("untold.json");
    let path = scenario.to_str().unwrap();
    let text = r#"{"seed": 1, "nodes": 2, "latency": "constant:2", "events": [
        {"at": 1, "do": "crash", "node": 0}, {"at": 2, "do": "tell", "node": 0}]}"#;
    std::fs::write(&scenario, text).unwrap();
    let (code, out, _) = simulate(&["--scenario", path]);
    assert_eq!(code, Some(0));
    assert!(out.contains("0 messages told") && out.contains("1 message not told"), "{out}");
}

#[test]
fn an_option_beside_its_own_sweep_is_named() {
    let (code, _, error) = simulate(&["--nodes", "5", "--runs", "1", "--fanout", "3", "--sweep", "fanout=1..2"]);
    assert!(code == Some(0) && error.contains("--fanout has no effect"), "{error}");
}

#[test]
fn runs_that_reach_nobody_have_no_mean_delay() {
    let arguments = ["--protocol", "push", "--nodes", "5", "--fanout", "1", "--loss", "70%", "--runs", "20"];
    let (_, json, _) = simulate(&[&arguments[..], &["--json"]].concat());
    let cases: Value = serde_json::from_str(&json).unwrap();
    assert!(cases[0]["mean_delay_latencies"].as_f64().unwrap() >= 1.0, "{cases}");
    let (_, rows, _) = simulate(&[&arguments[..], &["--csv", "-"]].concat());
    assert!(rows.lines().any(|row| row.contains(",,0,")), "{rows}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_sweep_prints_each_case_writes_each_run_and_plots_each_protocol() {
    let [csv, plot] = ["sweep.csv", "sweep.svg"].map(|name| file(name).to_string_lossy().into_owned());
    let compare = ["--nodes", "20", "--runs", "3", "--protocol", "chinwag, push,Push-Pull,flood", "--plot", &plot];
    let (code, out, error) = simulate(&[&compare[..], &["--sweep", "fanout=1..2", "--csv", &csv, "--json"]].concat());
    assert_eq!(code, Some(0), "{error}");
    let cases: Vec<Value> = serde_json::from_str(&out).unwrap();
    let incomplete = Vec::from_iter(
        cases.iter().take(4).map(|case| (case["protocol"].as_str().unwrap(), case["incomplete_runs"] != 0)),
    );
    assert_eq!(incomplete, [("chinwag", false), ("push", true), ("push-pull", false), ("flood", false)]);
    let rows = std::fs::read_to_string(&csv).unwrap();
    assert_eq!(rows.lines().map(|row| row.split(',').count()).collect::<Vec<_>>(), [20; 1 + 2 * 4 * 3]);
    assert!(cases.iter().all(|case| case["wall_seconds"].as_f64() > Some(0.0)), "{out}");
    assert_eq!(simulate(&[&compare[..], &["--sweep", "fanout=1..2", "--csv", "-"]].concat()).1, rows);
    let polygons = || std::fs::read_to_string(&plot).unwrap().matches("<polygon").count();
    assert_eq!(polygons(), 6 * 4);

    let (_, table, _) = simulate(&compare);
    assert!(table.contains("push-pull") && table.contains("3 of 3") && polygons() == 4, "{table}");
    let pixels = file("sweep.PNG");
    assert_eq!(
        simulate(&["--nodes", "20", "--runs", "3", "--protocol", "push", "--plot", pixels.to_str().unwrap()]).0,
        Some(0)
    );
    let mut picture = png::Decoder::new(std::io::Cursor::new(std::fs::read(pixels).unwrap())).read_info().unwrap();
    let mut colours = vec![0; picture.output_buffer_size().unwrap()];
    assert_eq!(picture.next_frame(&mut colours).unwrap().width, 900);
    assert!(colours.chunks(3).filter(|colour| colour == &[213, 94, 0]).count() > 900, "the median is drawn");

    let (code, _, error) = simulate(&["--sweep", "loss=0.5..1"]);
    assert!(code == Some(2) && error.contains("less than 1"), "{error}");
}

#[test]
fn a_comparison_states_its_settings_and_counts_redundancy_among_the_nodes_reached() {
    let [csv, plot] = ["zones.csv", "all.svg"].map(|name| file(name).to_string_lossy().into_owned());
    let few = ["--nodes", "20", "--runs", "3"];
    let (_, out, _) =
        simulate(&[&few[..], &["--protocol", "push", "--fanout", "1", "--sweep", "silent=0,10%", "--json"]].concat());
    let cases: Vec<Value> = serde_json::from_str(&out).unwrap();
    assert_eq!(Vec::from_iter(cases.iter().map(|case| case["silent"].as_f64().unwrap())), [0.0, 0.1]);
    // each node that is reached sends one payload, and the last one's is redundant
    let reached = 20.0 * cases[0]["coverage"].as_f64().unwrap();
    assert!(reached < 20.0 && (cases[0]["rmr"].as_f64().unwrap() - 1.0 / (reached - 1.0)).abs() < 1e-9, "{out}");

    simulate(&[&few[..], &["--protocol", "push", "--zones", "2", "--csv", &csv]].concat());
    let rows = std::fs::read_to_string(&csv).unwrap();
    assert!(rows.contains(",zones,zone_latency,") && rows.contains(",2,\"constant:40\","), "{rows}");

    let all = "chinwag,epidemic,no-zones,push,push-rounds,push-pull,mongering,plumtree,flood,direct";
    simulate(&[&few[..], &["--protocol", all, "--plot", &plot]].concat());
    let picture = std::fs::read_to_string(&plot).unwrap();
    for label in all.split(',').chain(["theory of push"]) {
        let end = if label.starts_with("theory") { "\n</text>" } else { " (busiest node: " };
        let (before, _) = picture.split_once(&format!(">\n{label}{end}")).expect(label);
        let (_, position) = before.rsplit_once("<text x=\"").unwrap();
        let left: u32 = position.split('"').next().unwrap().parse().unwrap();
        assert!(left < 800, "{label} begins at {left} of 900 pixels");
    }
}

#[test]
fn the_time_of_a_rumor_is_virtual_milliseconds_and_the_busiest_node_shows_the_cost_of_telling_everybody() {
    let arguments =
        ["--nodes", "12", "--runs", "2", "--latency", "constant:100", "--payload-bytes", "10", "--fanout", "all"];
    let figures: Value = serde_json::from_str(&simulate(&[&arguments[..], &["--json"]].concat()).1).unwrap();
    for (key, value) in [("busiest_requests", 11.0), ("busiest_bytes", 110.0), ("mean_delay_ms", 100.0)] {
        assert_eq!(figures[key], value, "{key}");
    }
    assert_eq!(figures["convergence_ms"]["p50"], 100.0);
    let (_, table, _) = simulate(&arguments);
    let row = |name: &str| table.lines().find(|line| line.contains(name)).unwrap_or_else(|| panic!("{table}"));
    assert!(row("ms to all").contains("100, 100") && row("requests of the busiest node").contains("11.0"), "{table}");
    // what this machine has taken is not called the time of a rumor
    assert!(table.lines().filter(|line| line.contains(" s ")).all(|line| line.contains("to simulate")), "{table}");
}

#[test]
fn two_sweeps_try_each_pair_of_values_and_one_plot_shows_where_gossip_beats_telling_everybody() {
    let [csv, plot] = ["why.csv", "why.svg"].map(|name| file(name).to_string_lossy().into_owned());
    let command = "--protocol chinwag,direct --nodes 20 --runs 1 --latency constant:10 --bandwidth 10Mbit --json \
                   --sweep payload-bytes=100,20kB --sweep origin-dies=100ms,never --figures time,reached";
    let arguments = [&Vec::from_iter(command.split_whitespace())[..], &["--csv", &csv, "--plot", &plot]].concat();
    let (code, out, error) = simulate(&arguments);
    assert_eq!(code, Some(0), "{error}");
    let cases: Vec<Value> = serde_json::from_str(&out).unwrap();
    let case = |protocol: &str, bytes: u64, dies: bool| {
        let is_meant = |case: &&Value| case["protocol"] == protocol && case["payload_bytes"] == bytes;
        cases.iter().filter(is_meant).find(|case| case["origin_dies_ms"].is_number() == dies).unwrap()
    };
    let time = |protocol, bytes| case(protocol, bytes, false)["convergence_ms"]["p50"].as_f64().unwrap();
    assert!(time("direct", 100) < time("chinwag", 100) && time("chinwag", 20_000) < time("direct", 20_000), "{out}");
    // six copies of 16 ms have left, and the origin counts, too
    assert_eq!([&case("chinwag", 20_000, true)["coverage"], &case("direct", 20_000, true)["coverage"]], [1.0, 0.35]);

    let rows = std::fs::read_to_string(&csv).unwrap();
    assert_eq!(rows.lines().count(), 1 + 8);
    assert!(rows.contains(",busiest_requests,busiest_bytes,bandwidth,origin_dies_ms\n"), "{rows}");
    assert!(rows.contains(",19,1900,1250000,100\n") && rows.ends_with(",19,380000,1250000,\n"), "{rows}");
    let picture = std::fs::read_to_string(&plot).unwrap();
    for text in ["direct, origin dies after 100 ms", "chinwag, origin lives", "time until all have it", "nodes reached"]
    {
        assert!(picture.contains(text), "{text}");
    }
    assert!(!picture.contains("payloads for each node"));
}
