use clap::CommandFactory as _;

use super::*;

/// A program with a node and a command that asks one.
#[derive(clap::Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Program {
    #[command(subcommand)]
    _command: Option<Verb>,
    #[command(flatten)]
    _node: crate::options::args::NodeArgs,
}

#[derive(clap::Subcommand)]
enum Verb {
    Ask(crate::verbs::client::ConnectArgs),
}

fn gather(typed: &str, variables: &[(&str, &str)]) -> Result<Given, String> {
    let arguments = format!("chinwag {typed}").split_whitespace().map(OsString::from).collect();
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    Given::gather(arguments, variables, Program::command)
}

fn setting(given: &Given, name: &str) -> (Option<String>, String) {
    let found = given.settings.iter().find(|setting| setting.name == name).unwrap();
    (found.value.clone(), found.source.clone())
}

fn file(name: &str, text: &str) -> String {
    let file = std::env::temp_dir().join(format!("chinwag-{name}-{}.toml", std::process::id()));
    std::fs::write(&file, text).unwrap();
    file.display().to_string()
}

#[test]
fn the_command_line_precedes_the_environment_and_that_a_file() {
    let file = file(
        "order",
        "port = 1\nip = '10.0.0.1'\njoin = ['a:1', 'b:2']\nremote_stop = true\n[tag]\nrow = 'b'\nrack = '7'\n",
    );
    let variables =
        [("CHINWAG_IP", "10.0.0.2"), ("CHINWAG_CLUSTER", "town"), ("CHINWAG_INSECURE", "no"), ("OTHER", "x")];
    let given = gather(&format!("--port 3 --config-file {file}"), &variables).unwrap();
    let owned = |value: &str, source: &str| (Some(value.to_owned()), source.to_owned());
    assert_eq!(setting(&given, "port"), owned("3", "command line"));
    assert_eq!(setting(&given, "ip"), owned("10.0.0.2", "CHINWAG_IP"));
    assert_eq!(setting(&given, "cluster"), owned("town", "CHINWAG_CLUSTER"));
    assert_eq!(setting(&given, "join"), owned("a:1, b:2", &file));
    assert_eq!(setting(&given, "probe-interval"), owned("1000ms", "default"));
    let mut added: Vec<_> = given.arguments[1..given.arguments.len() - 4].iter().map(|a| a.to_str().unwrap()).collect();
    added.sort_unstable();
    let expected = [
        "--cluster=town",
        "--ip=10.0.0.2",
        "--join=a:1",
        "--join=b:2",
        "--remote-stop",
        "--tag=rack=\"7\"",
        "--tag=row=b",
    ];
    assert_eq!(added, expected);
}

#[test]
fn a_configuration_precedes_the_environment() {
    let variables = [("CHINWAG_PORT", "1"), ("CHINWAG_DATA_DIR", "state")];
    let given = gather("--config {port:2}", &variables).unwrap();
    assert_eq!(setting(&given, "port"), (Some("2".to_owned()), "--config".to_owned()));
    assert_eq!(given.arguments[1], "--data-dir=state");
    assert_eq!(given.arguments.len(), 4);
}

/// Where a setting can come from, in the order of precedence.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    TypedArguments,
    Config,
    FedConfig,
    Variable,
    File,
}

/// Returns the configuration of a node whose options have these values in these sources.
fn configured_by(options: &[(Source, &str, &str)]) -> String {
    let mut typed = String::new();
    let mut variables = Vec::new();
    let mut toml = String::new();
    let mut json = Vec::new();
    for (source, name, value) in options {
        let key = IN_CONFIG.iter().find(|(option, _)| option == name).map_or("", |(_, key)| key);
        match (source, value.split_once('=')) {
            (Source::TypedArguments, _) => typed += &format!(" --{name}={value}"),
            (Source::Variable, _) => variables.push((format!("{PREFIX}{}", variable(name)), *value)),
            (Source::File, _) => toml += &format!("{name} = '{value}'\n"),
            (_, Some((tag, value))) => json.push(format!("{key}:{{{tag}:'{value}'}}")),
            (_, None) => json.push(format!("{key}:'{value}'")),
        }
    }
    let json = format!("{{{}}}", json.join(","));
    let has = |source| options.iter().any(|option| option.0 == source);
    typed += &format!(" --config-file {}", file("pairs", &toml));
    typed += &format!(" --config {}", if has(Source::FedConfig) { "-" } else { &json });
    let variables = Vec::from_iter(variables.iter().map(|(name, value)| (name.as_str(), *value)));
    let mut node = <Program as clap::Parser>::parse_from(gather(&typed, &variables).unwrap().arguments)._node;
    node.config = Some(json);
    format!("{:?}", crate::node::configuration(node).unwrap())
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn each_setting_holds_beside_any_other_source_and_yields_to_those_above_its_own() {
    use Source::{Config, FedConfig, File, TypedArguments, Variable};
    let table = [
        ("ip", "127.0.0.2", "127.0.0.3"),
        ("port", "1", "2"),
        ("advertise", "a:1", "b:2"),
        ("join", "a:1", "b:2"),
        ("group", "a", "b"),
        ("tag", "rack=a", "rack=b"),
        ("cluster", "a", "b"),
        ("zone", "a", "b"),
        ("membership", "off", "on"),
        ("probe-interval", "200ms", "300ms"),
        ("data-dir", "a", "b"),
        ("min-members", "2", "3"),
    ];
    assert!(IN_CONFIG.iter().all(|(option, _)| table.iter().any(|(name, ..)| name == option)));
    let sources = [TypedArguments, Config, FedConfig, Variable, File];
    let pairs = (0..sources.len()).flat_map(|one| sources[one + 1..].iter().map(move |lower| (sources[one], *lower)));
    for (upper, lower) in pairs.filter(|pair| *pair != (Config, FedConfig)) {
        for (name, value, other) in table {
            let can_set =
                |source| ![Config, FedConfig].contains(&source) || IN_CONFIG.iter().any(|(option, _)| *option == name);
            let (beside, its_value) = if name == "port" { ("cluster", "a") } else { ("port", "1") };
            for (own, further) in [(upper, lower), (lower, upper)].into_iter().filter(|(own, _)| can_set(*own)) {
                let both = configured_by(&[(own, name, value), (further, beside, its_value)]);
                let typed = configured_by(&[(TypedArguments, name, value), (TypedArguments, beside, its_value)]);
                assert_eq!(both, typed, "{name} from {own:?} beside {further:?}");
            }
            // flags add to the seeds and the groups of a configuration
            let adds =
                upper == TypedArguments && [Config, FedConfig].contains(&lower) && ["join", "group"].contains(&name);
            if can_set(upper) && can_set(lower) && !adds {
                let both = configured_by(&[(upper, name, value), (lower, name, other)]);
                assert_eq!(
                    both,
                    configured_by(&[(TypedArguments, name, value)]),
                    "{name} from {upper:?} and {lower:?}"
                );
            }
        }
    }
}

#[test]
fn a_command_that_asks_a_node_is_told_which_by_the_environment() {
    let variables = [("CHINWAG_ADDR", "10.0.0.1:8080"), ("CHINWAG_PORT", "1")];
    assert_eq!(
        gather("ask --json", &variables).unwrap().arguments,
        ["chinwag", "ask", "--connect=10.0.0.1:8080", "--json"]
    );
    assert_eq!(gather("ask --connect a:1", &variables).unwrap().arguments.len(), 4);
}

#[test]
fn what_kubernetes_says_of_a_service_is_no_port() {
    let given = gather("", &[("CHINWAG_PORT", "tcp://10.0.0.1:8080")]).unwrap();
    assert_eq!(given.arguments, ["chinwag"]);
}

#[test]
fn a_mistake_in_a_file_is_reported_with_its_line() {
    for (name, text, says) in [
        ("unknown", "port = 1\nprot = 2\n", "line 2: there is no setting \"prot\"; did you mean \"port\"?"),
        ("syntax", "port = 1\nip = \n", "line 2"),
        ("unit", "port = 1\nprobe-interval = 200ms\n", "line 2: invalid number (in the setting probe-interval)"),
        ("list", "join = [\n  'a:1',\n  'b:2' 'c:3',\n]\n", "(in the setting join)"),
        ("inner", "[tag]\nrack = 1\nports = [1]\n", "line 3: tag.ports cannot have this value"),
        ("folder", "store = false\n", "line 1: store cannot have this value"),
        ("twice", "max-calls = 1\nmax_calls = 2\n", "line 2: max_calls is the same setting as max-calls in line 1"),
        ("kind", "insecure = 'perhaps'\n", "line 1: insecure cannot have this value"),
    ] {
        let why = gather(&format!("--config-file {}", file(name, text)), &[]).unwrap_err();
        assert!(why.contains(says), "{text}: {why}");
    }
    assert!(gather("--config-file /no/such/file", &[]).unwrap_err().contains("/no/such/file"));
    assert!(
        gather("", &[("CHINWAG_INSECURE", "perhaps")])
            .unwrap_err()
            .contains("CHINWAG_INSECURE: expected true or false")
    );
}

#[test]
fn a_setting_is_the_same_on_the_command_line_in_the_environment_and_in_a_file() {
    let configured = |typed: &str, variables: &[(&str, &str)]| {
        let program = <Program as clap::Parser>::parse_from(gather(typed, variables).unwrap().arguments);
        format!("{:?}", crate::node::configuration(program._node).unwrap())
    };
    let clean = "--group town --group shop --join a:1 --join b:2 --probe-interval 500 --tag v=\"1.10\" --tag list=\"a,b\" \
                 --insecure --membership off --scripts off";
    let clean = configured(clean, &[]);
    let typed = "--group town,shop --join http://a:1/,b:2 --probe-interval 500ms --tag v=1.10,list=\"a,b\" --insecure \
                 --membership false --scripts OFF";
    assert_eq!(configured(typed, &[]), clean);
    let variables = [
        ("CHINWAG_GROUP", "\"town, shop,\""),
        ("CHINWAG_JOIN", "a:1 b:2"),
        ("CHINWAG_PROBE_INTERVAL", "0.5s\r"),
        ("CHINWAG_TAG", "v=1.10,list=\"a,b\""),
        ("CHINWAG_INSECURE", "Yes"),
        ("CHINWAG_MEMBERSHIP", "0"),
        ("CHINWAG_SCRIPTS", "'off'"),
    ];
    assert_eq!(configured("", &variables), clean);
    let saved = "\u{feff}group = 'town,shop'\r\njoin = ['http://a:1', 'b:2']\r\nprobe_interval = '500 ms'\r\ninsecure = 'yes'\r\n\
                 membership = false\r\nscripts = 'Off'\r\n[tag]\r\nv = 1.10 # a version\r\nlist = 'a,b'\r\n";
    assert_eq!(configured(&format!("--config-file {}", file("spellings", saved)), &[]), clean);
}

#[test]
fn a_name_that_looks_like_a_number_keeps_its_spelling() {
    for (line, name, value) in [
        ("zone = 1.10 # a comment", "zone", "1.10"),
        ("zone = 1e3", "zone", "1e3"),
        ("zone = 1.0e+3", "zone", "1.0e+3"),
        ("zone = true", "zone", "true"),
        ("cluster = 2024_01", "cluster", "2024_01"),
        ("group = [0x1F, 2.0, +3]", "group", "0x1F, 2.0, +3"),
        ("max-calls = 1_000", "max-calls", "1000"),
        ("port = 8_080", "port", "8080"),
        ("scripts = false", "scripts", "off"),
        ("insecure = 1", "insecure", "true"),
    ] {
        let given = gather(&format!("--config-file {}", file("names", line)), &[]).unwrap();
        assert_eq!(setting(&given, name).0.as_deref(), Some(value), "{line}");
    }
}

#[test]
fn a_mistyped_variable_is_told_from_those_of_other_programs() {
    for (meant, names) in [
        ("SECRET_FILE", "SECRETS_FILE SECRETFILE secret_file SECRET-FILE _SECRET_FILE SECERTS_FILE SECRET SECRET_PATH"),
        ("DATA_DIR", "DATADIR DATA_DRI DATA DATA_DIRECTORY DATA_PATH"),
        ("TOOL_SECRET_FILE", "TOOLS_SECRET_FILE TOOL_SECRET"),
        ("CONFIG_FILE", "CONFIGFILE CONFIG_PATH"),
        ("TLS_KEY", "TLS_KEY_FILE TLSKEY"),
        ("STORE", "STORE_DIR"),
        ("GROUP", "GROUPS"),
        ("TAG", "TAGS"),
        ("PORT", "port PROT"),
        ("LOG_LEVEL", "LOGLEVEL"),
    ] {
        for name in names.split(' ') {
            let variables = [(format!("{PREFIX}{name}").into(), "1".into())];
            let why = Given::gather(vec!["chinwag".into()], variables.into_iter(), crate::Cli::command).unwrap_err();
            assert!(why.contains(&format!("did you mean {PREFIX}{meant}?")), "{name}: {why}");
        }
    }
    for name in ["chinwag_secret_file", "CHINWAGSECRET_FILE", "CHINWAG-SECRET-FILE", "CHINWG_SECRET_FILE"] {
        assert!(gather("", &[(name, "key")]).unwrap_err().contains("CHINWAG_SECRET_FILE?"), "{name}");
    }
    for name in "ID HOME BIN VERSION LOG DATE HOST NODE URL PID PORT2 PORT_2 ADDR TIMEOUT SERVICE_HOST".split(' ') {
        assert_eq!(gather("", &[(&format!("{PREFIX}{name}"), "1")]).unwrap().arguments, ["chinwag"], "{name}");
    }
    assert_eq!(gather("", &[("CHINWAG2_PORT", "1"), ("CHINWAG", "1")]).unwrap().arguments, ["chinwag"]);
}

#[test]
fn a_command_refuses_only_the_mistyped_variables_that_it_would_read() {
    for name in ["CHINWAG_CONNECT", "CHINWAG_ADRR"] {
        assert!(gather("ask", &[(name, "a:1")]).unwrap_err().contains("CHINWAG_ADDR?"), "{name}");
    }
    assert!(gather("ask", &[("CHINWAG_DATADIR", "data"), ("CHINWAG_TOOL_SECRET_FILE", "key")]).is_ok());
}

#[test]
fn a_setting_below_the_head_of_a_table_is_told_from_a_tag() {
    let read = |text: String| gather(&format!("--config-file {}", file("below", &text)), &[]);
    for line in
        ["zone = 'b'", "secret = 's'", "datadir = 'd'", "Secrets_File = 's'", "'secret-path' = 's'", "join = ['a:1']"]
    {
        let why = read(format!("[tag]\nrack = 1\n  {line}\n")).unwrap_err();
        assert!(why.contains("line 3") && why.contains("stands below [tag]"), "{line}: {why}");
    }
    for name in ["id", "role", "sort", "zones", "data", "storage", "region", "version", "max-players", "instance-type"]
    {
        assert!(read(format!("[tag]\n{name} = 'a'\n")).is_ok(), "{name}");
    }
    for text in ["tag = { zone = 'b' }", "tag.zone = 'b'"] {
        assert_eq!(setting(&read(text.to_owned()).unwrap(), "tag").0.as_deref(), Some("zone=b"), "{text}");
    }
}
