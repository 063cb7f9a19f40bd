//! The figures of a node for monitoring systems, and the files that use them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::Write as _,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
};

use chinwag::{Gid, Node, Part, PartReport, Remote};
use prometheus_parse::{Scrape, Value};

use crate::support::{folder::Folder, *};

const READERS: &str = "5f2c7be0a1d94c3e5f2c7be0a1d94c3e";
const CLUSTER: &str = "0123456789abcdef0123456789abcdef";

/// What Prometheus 2 and 3 send.
const OPEN_METRICS: &str = "Accept: application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;version=0.0.1;q=0.4,\
                            text/plain;version=0.0.4;q=0.3,*/*;q=0.2\r\n";

/// Asks for the figures, and returns the head and the body of the answer.
fn scrape(to: SocketAddr, headers: &str) -> (String, String) {
    let request = format!("GET /metrics HTTP/1.1\r\nHost: localhost:{}\r\n{headers}\r\n", to.port());
    let answer = raw(to, request.as_bytes());
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.to_owned(), body.to_owned())
}

/// The names of all samples that families of these types have.
fn names(text: &str) -> BTreeSet<String> {
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let names = types.flat_map(|(name, kind)| match kind {
        "histogram" => ["_bucket", "_sum", "_count"].iter().map(|end| format!("{name}{end}")).collect(),
        _ => vec![name.to_owned()],
    });
    names.collect()
}

/// Runs Prometheus' own tool, if it is installed.
#[track_caller]
fn promtool(arguments: &[&str], input: &str) {
    if !needs::has_programs(&["promtool"]) {
        return;
    }
    let mut command = Command::new("promtool");
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut tool = command.spawn().unwrap();
    tool.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let done = tool.wait_with_output().unwrap();
    let said = [done.stdout, done.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert!(done.status.success(), "{said}");
}

#[tokio::test]
async fn figures_are_served_in_the_formats_of_prometheus() {
    let nodes = [node().await, node().await];
    group(&nodes, "pair").await;
    let to = nodes[0].server().address();
    let pair = nodes[0].group("pair");
    let counted = pair.comm().send((), &Remote::new("counter", "count")).await.unwrap();
    assert_eq!(counted.values.len(), 2);
    let _ = nodes[0].call(Gid::local(), "counter", "nothing", ()).await.unwrap_err();
    let _ = pair.gossip().send((), &Remote::new("counter", "count")).await.unwrap();

    let (head, text) = scrape(to, "");
    assert!(head.starts_with("HTTP/1.1 200") && head.contains("content-type: text/plain; version=0.0.4"), "{head}");
    for line in text.lines() {
        // the parser skips a line that it cannot read
        let read = Scrape::parse([Ok(line.to_owned())].into_iter()).unwrap();
        let kind = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')).map(|(_, kind)| kind);
        let is_type = matches!(kind, Some("counter" | "gauge" | "histogram"));
        assert!(is_type || read.samples.len() + read.docs.len() == 1, "{line}");
    }
    promtool(&["check", "metrics"], &text);
    let scraped = Scrape::parse(text.lines().map(|line| Ok(line.to_owned()))).unwrap();
    let value = |name: &str, labels: &[(&str, &str)]| {
        let is_it = |sample: &&prometheus_parse::Sample| {
            sample.metric == name && labels.iter().all(|(key, value)| sample.labels.get(key) == Some(value))
        };
        match scraped.samples.iter().find(is_it).unwrap_or_else(|| panic!("no {name} {labels:?} in\n{text}")).value {
            Value::Counter(value) | Value::Gauge(value) | Value::Untyped(value) => value,
            ref other => panic!("{other:?}"),
        }
    };
    assert_eq!(value("chinwag_members", &[("status", "alive")]), 2.0);
    assert_eq!(value("chinwag_member_changes_total", &[("event", "failed"), ("cause", "silent")]), 0.0);
    assert_eq!(value("chinwag_phase", &[("phase", "ready")]), 1.0);
    assert_eq!(value("chinwag_gossip_started_total", &[]), 1.0);
    assert_eq!(value("chinwag_gossip_sent_total", &[]), 1.0);
    assert_eq!(value("chinwag_call_errors_total", &[("service", "other"), ("scope", "node")]), 1.0);
    if needs::has("/proc", cfg!(target_os = "linux")) {
        assert!(value("process_resident_memory_bytes", &[]) > 1e6);
    }
    // a full cache must not raise the alert on full nodes
    let has = |figure: &str, part: &str| text.contains(&format!("chinwag_load_{figure}{{part=\"{part}\"}}"));
    assert!(has("ratio", "calls") && has("entries", "gossip.retained"), "{text}");
    assert!(!has("ratio", "gossip.retained") && !has("ratio", "membership.gone"), "{text}");
    let counted = "chinwag_call_duration_seconds_count{scope=\"node\",service=\"counter\",method=\"count\"} 2";
    assert!(text.lines().any(|line| line == counted), "{text}");

    let (head, open) = scrape(to, OPEN_METRICS);
    assert!(head.contains("content-type: application/openmetrics-text; version=1.0.0"), "{head}");
    assert!(open.ends_with("\n# EOF\n") && open.contains("\n# UNIT chinwag_call_duration_seconds seconds\n"), "{open}");
    stop(nodes.into()).await;
}

#[tokio::test]
async fn clients_that_may_read_a_node_may_read_its_figures() {
    let readers = std::env::temp_dir().join(format!("chinwag-readers-{}", std::process::id()));
    folder::write_secret(&readers, READERS);
    let node = Node::builder().port(0).secret(CLUSTER).reader_secret_file(&readers).start().await.unwrap();
    let to = node.server().address();
    let asks = |header: &str| scrape(to, header).0;
    assert!(asks("").starts_with("HTTP/1.1 401"));
    assert!(asks(&format!("Authorization: Bearer {READERS}\r\n")).starts_with("HTTP/1.1 200"));
    assert!(asks("Authorization: Bearer 5f2c7be0a1d94c3e5f2c7be0a1d94c3f\r\n").starts_with("HTTP/1.1 401"));
    // on loopback, a token gives the rights of its secret, but never those of a node
    let call = |line: &str, secret: &str| {
        let head = format!("{line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: bearer {secret}\r\n");
        raw(to, format!("{head}Content-Length: 5\r\n\r\n[\"a\"]").as_bytes())
    };
    assert!(call("POST /all/counters/add", CLUSTER).ends_with("[null,1]"));
    for (line, secret) in
        [("POST /all/counters/add", READERS), ("GET /all/maps/watch?map=a", READERS), ("POST /comm/feed", CLUSTER)]
    {
        assert!(call(line, secret).contains("Forbidden"), "{line}");
    }
    node.stop().await;
    fs::remove_file(readers).unwrap();
}

#[tokio::test]
async fn dashboards_and_alerts_name_figures_that_exist() {
    let node = node().await;
    let known = names(&scrape(node.server().address(), "").1);
    node.stop().await;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
    for file in ["grafana.json", "alerts.yaml"] {
        let text = fs::read_to_string(folder.join(file)).unwrap();
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let named: BTreeSet<&str> =
            words.filter(|word| word.starts_with("chinwag_") || word.starts_with("process_")).collect();
        assert!(named.len() > 5, "{named:?}");
        let unknown: Vec<_> = named.iter().filter(|name| !known.contains(**name)).collect();
        assert!(unknown.is_empty(), "{file} names {unknown:?}, and the node has {known:?}");
    }
    promtool(&["check", "rules", &folder.join("alerts.yaml").to_string_lossy()], "");
}

/// Reports as a host of entities does whose store is down.
struct Host;

impl Part for Host {
    fn report(&self, report: &mut PartReport) {
        report.count("storeFailures", 0);
        report.count("lostPublications", 0);
        report.calls(Default::default());
        report.trouble("the store is down");
    }
}

/// Reports as a host of keys does.
struct KeyHost;

impl Part for KeyHost {
    fn report(&self, report: &mut PartReport) {
        report.count("lostStates", 0);
    }
}

/// Each alert, and how the series that contain some text change for it over an hour. `_` is a minute without the series.
const INCIDENTS: [(&str, &[(&str, &str)]); 25] = [
    ("MemberFailed", &[("event=\"failed\",cause=\"silent\"", "0x9 1x50")]),
    ("MembersComeAndGo", &[("event=\"rejoined\"", "0+1x60")]),
    ("ViewsDiffer", &[("chinwag_members{status=\"alive\"", "2x60")]),
    ("ClusterDown", &[("chinwag_members{status=\"alive\"", "1x9 stale")]),
    ("RumorsLost", &[("reason=\"refused\"", "0x9 1x50")]),
    ("RumorsLost", &[("reason=\"failed\"", "_x9 1x50"), ("chinwag_start_time_seconds", "_x9 530x50")]),
    (
        "RumorsLost",
        &[("chinwag_load_entries{part=\"data.skipped\"", "_x9 1x50"), ("chinwag_start_time_seconds", "_x9 530x50")],
    ),
    ("NotReady", &[("phase=\"starting\"", "1x60")]),
    ("NodeFull", &[("chinwag_load_ratio{part=\"calls\"", "0.9x60")]),
    ("RumorsMissed", &[("reason=\"gap\"", "0x9 1x50")]),
    ("RumorsMissed", &[("reason=\"gap\"", "_x9 1x50"), ("chinwag_start_time_seconds", "_x9 530x50")]),
    ("TopicGaps", &[("chinwag_topic_gaps_total", "0x9 1x50")]),
    ("TopicGaps", &[("chinwag_topic_gaps_total", "_x9 1x50"), ("chinwag_start_time_seconds", "_x9 530x50")]),
    ("TopicSlowed", &[("chinwag_topic_slowing_subscribers", "1x60")]),
    ("ValuesDiffer", &[("chinwag_value_repairs_total", "0+1x60")]),
    ("CertificateExpires", &[("certificate_remaining", "3600-60x60"), ("certificate_lifetime", "86400x60")]),
    ("StateNotSaved", &[("chinwag_load_entries{part=\"data.failing\"", "1x60")]),
    ("CallsFail", &[("chinwag_call_errors_total", "0+1x60"), ("chinwag_call_duration_seconds_count", "0+2x60")]),
    ("CallsSlow", &[("chinwag_call_duration_seconds_bucket", "0x60"), ("le=\"+Inf\"", "0+1x60")]),
    ("UnauthorizedRequests", &[("chinwag_unauthorized_requests_total", "0+100x60")]),
    ("PartInTrouble", &[("chinwag_part_trouble", "1x60")]),
    ("EntityStoreFails", &[("storeFailures", "0+1x60")]),
    ("EntitiesSlow", &[("chinwag_part_call_duration_seconds_bucket", "0x60"), ("le=\"+Inf\"", "0+1x60")]),
    ("KeyStatesLost", &[("lostStates", "0x9 1x50")]),
    ("EntityPublicationsLost", &[("lostPublications", "0x9 1x50")]),
];

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn each_alert_fires_on_the_series_that_a_node_writes() {
    let folder = Folder::new("alerts");
    let builder =
        Node::builder().port(0).secret(CLUSTER).min_members(2).data_dir(folder.path()).part("entities.doc", |_| Host);
    let node = builder.part("keys.chat.rooms", |_| KeyHost).start().await.unwrap();
    let _ = node.call(Gid::local(), "nobody", "nothing", ()).await.unwrap_err();
    let text = scrape(node.server().address(), &format!("Authorization: Bearer {CLUSTER}\r\n")).1;
    node.stop().await;
    assert!(text.contains("le=\"1\""), "a bucket ends at the bound of the alerts for slow calls:\n{text}");
    let mut written =
        Vec::from_iter(text.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.rsplit_once(' ')));
    // only a node with TLS has these
    let certificate = ["chinwag_certificate_remaining_seconds", "chinwag_certificate_lifetime_seconds"];
    written.extend(certificate.into_iter().filter(|name| names(&text).contains(*name)).map(|name| (name, "86400")));
    let of = |instance: &str, series: &str, values: &str| {
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        serde_json::json!({"series": format!("{name}{{job=\"a\",instance=\"{instance}\",{labels}"), "values": values})
    };
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/alerts.yaml");
    let tests = INCIDENTS.map(|(alert, changes)| {
        let mut changed = BTreeMap::new();
        for (part, values) in changes {
            let matching = Vec::from_iter(written.iter().filter(|(series, _)| series.contains(part)));
            assert!(!matching.is_empty(), "{alert}: no series has {part} in\n{text}");
            changed.extend(matching.into_iter().map(|(series, value)| (*series, (*values, format!("{value}x60")))));
        }
        // a second node stays as it was, unless the incident is one of all nodes
        let input = changed.iter().flat_map(|(series, (values, same))| {
            [of("a", series, values), of("b", series, if alert == "ClusterDown" { values } else { same })]
        });
        let fired = format!(
            "count(count_over_time(ALERTS{{alertname=\"Chinwag{alert}\",alertstate=\"firing\"}}[1h])) > bool 0"
        );
        let check =
            serde_json::json!({"expr": fired, "eval_time": "59m", "exp_samples": [{"labels": "{}", "value": 1}]});
        serde_json::json!({"interval": "1m", "input_series": Vec::from_iter(input), "promql_expr_test": [check]})
    });
    for alert in fs::read_to_string(&rules).unwrap().lines().filter_map(|line| line.split_once("alert: Chinwag")) {
        assert!(INCIDENTS.iter().any(|(tested, _)| *tested == alert.1), "{} has no incident", alert.1);
    }
    let file = format!("{}/test.json", folder.path());
    fs::write(&file, serde_json::json!({"rule_files": [rules], "tests": tests}).to_string()).unwrap();
    promtool(&["test", "rules", &file], "");
}

#[test]
fn every_split_raises_a_lasting_alert_and_one_dead_node_does_not() {
    // how many members each node sees alive; 0 stands for a node that Prometheus does not reach
    let clusters: [(&[u8], u8); 8] = [
        (&[2, 2, 2, 2], 1),
        (&[2, 2, 0, 0], 1),
        (&[1, 1, 1], 1),
        (&[3, 3, 3, 1], 1),
        (&[3, 3, 3, 3, 3], 1),
        (&[4, 4, 4, 4], 0),
        (&[2, 2, 0], 0),
        (&[1], 0),
    ];
    let tests = clusters.map(|(views, alerts)| {
        let mut input = Vec::new();
        for (instance, alive) in views.iter().enumerate() {
            let mut add = |series: &str, value: u8| {
                let series = format!("{series}job=\"a\",instance=\"{instance}\"}}");
                input.push(serde_json::json!({"series": series, "values": format!("{value}x30")}));
            };
            add("up{", u8::from(*alive > 0));
            if *alive > 0 {
                add("chinwag_members{status=\"alive\",", *alive);
            }
        }
        let firing = "count(ALERTS{alertstate=\"firing\"}) or vector(0)";
        let check = serde_json::json!({"expr": firing, "eval_time": "29m", "exp_samples": [{"labels": "{}", "value": alerts}]});
        serde_json::json!({"name": format!("{views:?}"), "interval": "1m", "input_series": input, "promql_expr_test": [check]})
    });
    let folder = Folder::new("splits");
    let file = format!("{}/test.json", folder.path());
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/alerts.yaml");
    fs::write(&file, serde_json::json!({"rule_files": [rules], "tests": tests}).to_string()).unwrap();
    promtool(&["test", "rules", &file], "");
}
