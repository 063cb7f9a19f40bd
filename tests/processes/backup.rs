//! What can be written can be read back: numbers, standard input, lists, exports and imports.

use std::{
    io::Write as _,
    process::{Command, Output, Stdio},
};

use serde_json::{Value, json};

use crate::{
    sharing::{Events, call, pair, send},
    support::{
        process::{PROGRAM, Process, text},
        wait_for,
    },
};

/// Runs a command with this input. Returns what it prints, or its error.
fn piped(on: &Process, command: &str, input: &str) -> Result<String, String> {
    let output = output_of(on, command, input.as_bytes());
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn output_of(on: &Process, command: &str, input: &[u8]) -> Output {
    let mut program = Command::new(PROGRAM);
    program.args(shlex::split(command).unwrap()).args(["--connect", &on.node.to_string(), "--timeout", "60s"]);
    let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

#[test]
#[cfg_attr(not(unix), ignore = "needs `cat`")]
fn integers_keep_their_digits_everywhere() {
    const NUMBERS: &str = r#"[1234567890123456789,1798286400123456000,-9223372036854775808,18446744073709551615,123456789012345678901234567890,"9007199254740993",19.99]"#;
    let [one, two] = pair(&["--offer", "echo=cat"]);
    let post = |path: &str, body: String| send(&two, &format!("POST /chat/{path} HTTP/1.1"), &body);
    wait_for(|| {
        Some(post("echo/call", format!("[{NUMBERS}]"))).filter(|echo| echo.contains(NUMBERS)).ok_or("the echo".into())
    });
    assert_eq!(piped(&two, &format!("call chat echo call '{NUMBERS}' --json"), ""), Ok(format!("{NUMBERS}\n")));
    post("maps/set", format!(r#"["m", "http", {NUMBERS}, {{"replicated": true}}]"#));
    piped(&two, "map set chat m shell - --replicated", NUMBERS).unwrap();
    assert_eq!(piped(&one, "map ls chat m --json", ""), Ok(format!("{{\"http\":{NUMBERS},\"shell\":{NUMBERS}}}\n")));
    assert_eq!(piped(&one, "counter chat c --add 1234567890123456789", ""), Ok("1234567890123456789\n".into()));

    let mut events = Events::open(&one, "/chat/topics/subscribe?topic=t", None);
    events.next();
    piped(&two, "pub chat t --lines", "1234567890123456789\r\n[INFO] text\n\n{\"a\": 1}").unwrap();
    let messages = [(); 4].map(|()| events.next()["message"].clone());
    assert_eq!(messages, [json!(1_234_567_890_123_456_789_u64), json!("[INFO] text"), json!(""), json!({"a": 1})]);
    let topics: Value = serde_json::from_str(&piped(&one, "topics chat --json", "").unwrap()).unwrap();
    assert_eq!(topics, json!({"name": "t", "subscribers": 1, "members": 0, "present": 0}));
}

#[test]
fn a_command_changes_no_number_and_no_byte_in_silence() {
    let node = Process::start(&["--port", "0", "--group", "chat"]);
    for (word, read) in [("1.10", "1.1"), ("8612e47", "8.612e")] {
        let said = text(&output_of(&node, &format!("map set chat m key {word}"), b"").stderr);
        assert!(said.contains(&format!("{word} is read as the number {read}")) && said.contains("for text"), "{said}");
    }
    assert_eq!(text(&output_of(&node, "map set chat m key 1.25", b"").stderr), "");
    for value in ["1234567890.123456789012", "'{price: 1234567890.123456789012}'"] {
        let why = piped(&node, &format!("map set chat m key {value}"), "").unwrap_err();
        assert!(why.contains("more digits"), "{why}");
    }
    let why = piped(&node, "map set chat m key '{least: -Infinity}'", "").unwrap_err();
    assert!(why.contains("JSON has no number -Infinity"), "{why}");
    piped(&node, "map set chat m word NaN", "").unwrap();
    assert_eq!(piped(&node, "map get chat m key", ""), Ok("1.25\n".into()));

    let published = output_of(&node, "pub chat t --lines", b"20.50\n21.50\nM\xfcller\n");
    let said = text(&published.stderr);
    assert!(published.status.code() == Some(1) && said.contains("line 3") && said.contains("not UTF-8"), "{said}");
    assert_eq!(said.matches("as the number").count(), 1, "{said}");
}

#[test]
fn a_repeated_option_does_not_give_one_name_two_values() {
    let node = Process::start(&["--port", "0", "--group", "chat", "--tag", "rack=a"]);
    for (command, option) in [
        ("call chat status get sid", "--with"),
        ("gossip send chat status get sid", "--with"),
        ("query status get sid", "--tag"),
        ("members", "--tag"),
        ("tags", "--set"),
        ("routes put math", ""),
        ("groups put lunch 127.0.0.1:1", "--option"),
    ] {
        let why = piped(&node, &format!("{command} {option} rack=a {option} rack=b"), "").unwrap_err();
        assert!(why.contains("gives rack two values"), "{command}: {why}");
    }
    assert!(piped(&node, "tags --set rack=b --rem rack", "").unwrap_err().contains("both name rack"));
    piped(&node, "query status get sid --tag rack=a --tag rack=a", "").unwrap();
}

#[test]
fn an_export_from_a_node_that_misses_half_of_its_members_has_its_records_and_fails() {
    let [one, two] = pair(&[]);
    piped(&one, "map set chat m key 1 --replicated", "").unwrap();
    let whole = piped(&one, "export chat", "").unwrap();
    drop(two);
    wait_for(|| {
        piped(&one, "export chat", "").err().filter(|why| why.contains("1 of its 2")).ok_or("a failure".into())
    });
    let stale = output_of(&one, "export chat", b"");
    assert_eq!((stale.status.code(), text(&stale.stdout)), (Some(1), whole.clone()));
    assert_eq!(piped(&one, "export chat --stale", ""), Ok(whole));
}

#[test]
fn a_seed_outside_a_group_does_not_list_it_as_empty() {
    let seed = Process::start(&["--port", "0"]);
    let member = Process::start(&["--port", "0", "--group", "chat", "--join", &seed.node.to_string()]);
    piped(&member, "map set chat m key 1", "").unwrap();
    wait_for(|| piped(&seed, "groups get chat", ""));
    for command in ["map ls chat", "counter chat", "topics chat"] {
        let why = piped(&seed, command, "").unwrap_err();
        assert!(why.contains("is no member of chat") && why.contains(&format!("--connect {}", member.node)), "{why}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_export_at_the_limit_is_imported_exactly() {
    let [from, to] = [(); 2].map(|()| Process::start(&["--port", "0", "--group", "chat", "--max-values", "1MiB"]));
    let set = |key: String, value| call(&from, "chat/maps/set", json!(["m", key, value]))[0].clone();
    assert!(set("bytes\n".into(), json!({"$bytes": "AQID"})).is_null());
    call(&from, "chat/counters/add", json!(["m", -7]));
    for size in [50_000, 100] {
        let refusal = (0..)
            .map(|number| set(format!("{size}-{number}"), json!("x".repeat(size))))
            .find(|error| !error.is_null())
            .unwrap();
        assert_eq!((&refusal["name"], &refusal["cause"]["performed"]), (&json!("LimitExceeded"), &json!(false)));
        assert!(refusal["message"].as_str().unwrap().contains("--max-values"));
    }
    let exported = piped(&from, "export chat --plain", "").unwrap();
    let refused = piped(&to, "import chat", &format!("{exported}{{\"map\": \"m\"}}\n")).unwrap_err();
    assert!(refused.contains(&format!("line {}", exported.lines().count() + 1)), "{refused}");
    assert_eq!(piped(&to, "export chat --plain", ""), Ok(String::new()));
    for _ in 0..2 {
        piped(&to, "import chat", &format!("\u{feff}{}", exported.replace('\n', "\r\n"))).unwrap();
        assert!(piped(&to, "export chat --plain", "").unwrap() == exported);
    }
    let listed: Value = serde_json::from_str(&piped(&to, "map ls chat m", "").unwrap()).unwrap();
    assert!(listed == call(&from, "chat/maps/entries", json!(["m"]))[1]);
    let keys = exported.lines().count() - 1;
    assert!(piped(&to, "map ls chat --json", "").unwrap().contains(&format!(r#""name":"m","entries":{keys},"#)));
    assert!(piped(&to, "counter chat --json", "").unwrap().contains(r#""sum":-7"#));
    assert!(
        piped(&to, "groups del chat --dry-run", "").unwrap().contains(&format!("1 map with {keys} keys and 1 counter"))
    );
    assert_eq!(call(&to, "chat/counters/get", json!(["m"]))[1], -7);
}

#[test]
fn an_import_writes_nothing_of_a_file_with_a_late_fault_and_takes_a_sealed_one_in_any_form() {
    let [from, to] = [(); 2].map(|()| Process::start(&["--port", "0", "--group", "chat"]));
    for key in 0..200 {
        call(&from, "chat/maps/set", json!(["m", key, "v".repeat(1_000)]));
    }
    let (plain, sealed) = (piped(&from, "export chat --plain", "").unwrap(), piped(&from, "export chat", "").unwrap());
    assert_eq!(sealed, format!("{{\"sealed\":\"chat\"}}\n{plain}{{\"end\":200}}\n"));
    let edited = format!(r#"{plain}{{"map": "z", "key": "b", "value": [9], "cbor": "QwECAw=="}}"#);
    let cut = &sealed[..=sealed.trim_end().rfind('\n').unwrap()];
    for (file, says) in [(edited.as_str(), "line 201"), (cut, "cut off"), ("", "is empty")] {
        let refused = piped(&to, "import chat", file).unwrap_err();
        assert!(refused.contains(says), "{refused}");
    }
    assert_eq!(piped(&to, "export chat --plain", ""), Ok(String::new()));
    assert!(piped(&to, "import nowhere", r#"{"sealed": "chat"} {"end": 0}"#).is_err());
    let array: Value = sealed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).collect();
    piped(&to, "import chat", &format!("{array:#}")).unwrap();
    assert!(piped(&to, "export chat --plain", "").unwrap() == plain);
}

#[test]
fn an_import_says_if_a_returning_member_cannot_recognize_its_counters() {
    let node = Process::start(&["--port", "0", "--group", "chat"]);
    let notes = |file: &str| text(&output_of(&node, "import chat", file.as_bytes()).stderr);
    assert!(notes(r#"{"counter": "visits", "value": 3}"#).contains("without shares"));
    piped(&node, "counter chat visits --add 2", "").unwrap();
    assert_eq!(notes(&piped(&node, "export chat", "").unwrap()), "note: imported 1 record into chat\n");
}
