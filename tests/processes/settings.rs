//! A node works with each value of its settings, or refuses to start and says why. `chinwag config --check` knows that in advance.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Command, Output, Stdio},
};

use crate::support::{
    folder::Folder,
    free,
    process::{OwnedChild, PROGRAM, Process, StreamReader, node_command, run, text},
    wait_for,
};

#[test]
fn the_check_refuses_what_a_start_refuses_and_names_the_cause() {
    let folder = Folder::new("check");
    let path = |name: &str| folder.0.join(name).to_str().unwrap().to_owned();
    fs::write(path("short"), "word").unwrap();
    fs::create_dir(path("damaged")).unwrap();
    fs::write(path("damaged/state"), "no state\n").unwrap();
    let cases: [(&[&str], &str); 7] = [
        (&["--secret-file", &path("missing")], "missing"),
        (&["--secret-file", &path("short")], "16 to 1024 bytes"),
        (&["--tls-cert", &path("short"), "--tls-key", &path("short"), "--tls-ca", &path("short")], "short"),
        (&["--data-dir", &path("damaged")], "damaged"),
        (&["--data-dir", &path("short")], "short"),
        (&["--store", &path("short")], "short"),
        (&["--ip", "0.0.0.0", "--advertise", "127.0.0.1:1"], "--insecure"),
    ];
    let port = free().port().to_string();
    for (arguments, cause) in cases {
        for command in [&["config", "--check"][..], &["node"]] {
            let output = run(&[command, &["--port", &port], arguments].concat());
            assert!(
                !output.status.success() && text(&output.stderr).contains(cause),
                "{command:?} {arguments:?}: {output:?}"
            );
        }
    }
}

/// Runs the check and a node in a folder. A node that starts ends at once, because it has no input.
fn check_and_start(folder: &Folder, variables: &[(&str, &str)]) -> [Output; 2] {
    [["config", "--check"], ["node", "--end-with-stdin"]].map(|words| {
        let mut command = Command::new(PROGRAM);
        command.args(words).args(["--port", "0"]).envs(variables.iter().copied()).current_dir(&folder.0);
        command.stdin(Stdio::null()).output().unwrap()
    })
}

#[test]
fn a_misplaced_or_mistyped_setting_fails_the_check_and_the_start() {
    let folder = Folder::new("mistaken");
    fs::write(folder.0.join("node.toml"), "[tag]\nrack = 'b'\ndata_dir = 'data'\n").unwrap();
    for (variable, says) in [
        (("CHINWAG_CONFIG_FILE", "node.toml"), "node.toml, line 3: data_dir stands below [tag]"),
        (("CHINWAG_DATADIR", "data"), "CHINWAG_DATADIR is not a setting; did you mean CHINWAG_DATA_DIR?"),
        (("CHINWAG_SECRET", "secret"), "did you mean CHINWAG_SECRET_FILE?"),
    ] {
        for output in check_and_start(&folder, &[variable]) {
            assert!(!output.status.success() && text(&output.stderr).contains(says), "{variable:?}: {output:?}");
            assert!(output.stdout.is_empty(), "{output:?}");
        }
    }
}

#[test]
fn the_variables_of_kubernetes_and_of_the_documents_are_no_mistakes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut documents = String::new();
    for folder in [root.join("docs"), root] {
        for file in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            // these quote mistakes
            let quotes_mistakes =
                ["settings.md", "upgrading.md", "CHANGELOG.md", "SECURITY.md"].iter().any(|name| file.ends_with(name));
            if file.extension().is_some_and(|extension| extension == "md") && !quotes_mistakes {
                documents += &fs::read_to_string(file).unwrap();
            }
        }
    }
    let listed = text(&run(&["config"]).stdout);
    let settings = Vec::from_iter(listed.lines().filter_map(|line| line.split(' ').next()).chain(["config-file"]));
    let words = documents.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let is_no_setting = |word: &&str| {
        word.strip_prefix("CHINWAG_").is_some_and(|name| !settings.contains(&&*name.to_lowercase().replace('_', "-")))
    };
    let mut variables = Vec::from_iter(words.filter(is_no_setting).map(|name| (name.to_owned(), "1")));
    assert!(variables.len() > 10, "{variables:?}");
    for service in ["CHINWAG", "CHINWAG_READY", "CHINWAG_HEALTH", "CHINWAG_DATA", "CHINWAG_2"] {
        let links = [
            ("SERVICE_HOST", "127.0.0.1"),
            ("SERVICE_PORT", "8080"),
            ("SERVICE_PORT_HTTP", "8080"),
            ("PORT", "tcp://127.0.0.1:8080"),
            ("PORT_8080_TCP", "tcp://127.0.0.1:8080"),
            ("PORT_8080_TCP_PROTO", "tcp"),
            ("PORT_8080_TCP_PORT", "8080"),
            ("PORT_8080_TCP_ADDR", "127.0.0.1"),
        ];
        variables.extend(links.map(|(name, value)| (format!("{service}_{name}"), value)));
    }
    let variables = Vec::from_iter(variables.iter().map(|(name, value)| (name.as_str(), *value)));
    for output in check_and_start(&Folder::new("linked"), &variables) {
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn the_check_writes_nothing_and_passes_beside_the_running_node() {
    let folder = Folder::new("beside");
    let [data, store] = ["data", "store"].map(|name| folder.0.join(name).to_str().unwrap().to_owned());
    let [port, health] = [free(), free()].map(|address| address.port().to_string());
    let arguments = ["--port", &port, "--health-port", &health, "--data-dir", &data, "--store", &store];
    let check = || {
        let output = run(&[&["config", "--check"], &arguments[..]].concat());
        assert!(output.status.success(), "{output:?}");
    };
    check();
    assert_eq!(fs::read_dir(&folder.0).unwrap().count(), 0);
    let _node = Process::start(&arguments);
    check();
}

#[test]
fn the_check_names_a_file_of_seeds_that_is_not_there_yet() {
    let folder = Folder::new("no-seeds");
    let file = folder.0.join("seeds");
    let output = run(&["config", "--check", "--port", "0", "--join-file", file.to_str().unwrap()]);
    assert!(output.status.success() && text(&output.stderr).contains("will wait for its file of seeds"), "{output:?}");
}

#[test]
fn the_check_names_the_line_of_a_file_of_seeds_that_is_no_address() {
    let folder = Folder::new("bad-seeds");
    fs::create_dir_all(&folder.0).unwrap();
    let file = folder.0.join("seeds");
    fs::write(&file, "127.0.0.1:8080\nseeds\n").unwrap();
    let output = run(&["config", "--check", "--port", "0", "--join-file", file.to_str().unwrap()]);
    assert!(text(&output.stderr).contains("line 2 has no HOST:PORT"), "{output:?}");
}

/// Returns each numeric option of a node, with the values at both ends of its type.
fn extremes() -> Vec<(String, &'static str)> {
    let help = text(&run(&["node", "--help"]).stdout);
    let mut cases = Vec::new();
    for line in help.lines().map(str::trim).filter(|line| line.starts_with("--")) {
        let words = Vec::from_iter(line.split_whitespace());
        let values: &[&str] = match words.get(1).copied() {
            Some("<N>" | "<BYTES>") => &["0", "1", "4294967295", "18446744073709551615"],
            Some("<TIME>") => &["0s", "1ms", "18446744073709551615s"],
            Some("<PORT>") => &["65536"],
            _ => &[],
        };
        cases.extend(values.iter().map(|value| (words[0].to_owned(), *value)));
    }
    cases
}

/// Starts a node with one option beside a seed. It has to answer and gossip, or to name the option and its range.
fn try_option(option: &str, value: &str) -> Result<(), String> {
    let seed = Process::start(&["--port", "0", "--group", "g"]);
    let seed = seed.node.to_string();
    let address = free();
    let mut command = node_command(&["--group", "g", "--join", &seed, option, value]);
    let mut child = command.env("CHINWAG_PORT", address.port().to_string()).stderr(Stdio::piped()).spawn().unwrap();
    let log = StreamReader::start(child.stderr.take().unwrap());
    let listens = BufReader::new(child.stdout.take().unwrap()).lines().next().is_some();
    let _child = OwnedChild::from(child);
    if !listens {
        let said = log.text_at_end();
        let names_range = ["at least", "at most", "from ", "between", "ms to ", "..", "not zero"]
            .iter()
            .any(|words| said.contains(words));
        // the case of 4294967295 covers an option of 32 bits
        let exceeds_type = value == u64::MAX.to_string() && said.contains("too large to fit");
        return if said.contains(option) && (names_range || exceeds_type) && !said.contains("panicked") {
            Ok(())
        } else {
            Err(said)
        };
    }
    wait_for(|| {
        let members = text(&run(&["groups", "get", "g", "--connect", &seed]).stdout);
        if members.contains(address.sid().as_str()) { Ok(()) } else { Err(format!("{option} {value}: {}", log.text())) }
    });
    run(&["gossip", "send", "g", "status", "get", "sid", "--connect", &seed, "--timeout", "2s"]);
    let answer = run(&["call", "local", "status", "get", "sid", "--connect", &address.to_string()]);
    // a limit can be too low for any call, whose error then names it
    let works = answer.status.success() || text(&answer.stderr).contains(option);
    if works && !log.text().contains("panicked") { Ok(()) } else { Err(format!("{answer:?} {}", log.text())) }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn each_numeric_option_works_at_its_extremes_or_names_its_range() {
    let cases = extremes();
    assert!(cases.len() > 150, "{cases:?}");
    let failed = cases
        .iter()
        .filter_map(|(option, value)| Some(format!("{option} {value}: {}", try_option(option, value).err()?)));
    let failed = Vec::from_iter(failed);
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn a_backup_works_with_the_lowest_limit_on_messages() {
    let folder = Folder::new("small-messages");
    let file = folder.0.join("values.jsonl");
    let records =
        ["a", "b"].map(|key| serde_json::json!({"map": "m", "key": key, "value": "x".repeat(40_000)}).to_string());
    fs::write(&file, records.join("\n")).unwrap();
    let node = Process::start(&["--port", "0", "--group", "g", "--max-message", "64KiB"]);
    let at = node.node.to_string();
    let imported = run(&["import", "g", file.to_str().unwrap(), "--connect", &at]);
    assert!(imported.status.success(), "{imported:?}");
    assert_eq!(text(&run(&["export", "g", "--plain", "--connect", &at]).stdout).lines().count(), 2);
}

#[test]
#[cfg(unix)]
fn an_offered_program_gets_a_message_as_long_as_the_limit_allows() {
    use crate::support::{needs::has_programs, put, raw};

    if !has_programs(&["wc"]) {
        return;
    }
    let node = Process::start(&["--port", "0", "--max-message", "16MiB", "--offer", "text.length=wc -c"]);
    let request = text(&put("/local/text/length", &format!("[\"{}\"]", "x".repeat(9_000_000))));
    let request = request.replacen("\r\n", "\r\nChinwag-Deadline: 60000\r\n", 1);
    let answer = raw(node.node.to_string().parse().unwrap(), request.as_bytes());
    assert!(answer.contains("[null,900000"), "{answer}");
}
