//! Processes with wrong clocks.
#![cfg(target_os = "linux")]

use std::{fs, path::Path, process::Stdio};

use serde_json::Value as Json;

use crate::support::{
    folder::Folder,
    process::{Process, StreamReader, node_command, run},
    wait_for,
};

fn call(node: &Process, arguments: &[&str]) -> Json {
    let output = run(&[&["call"], arguments, &["--json", "--connect", &node.node.to_string()]].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[test]
fn a_folder_that_a_release_has_spoiled_with_a_fast_clock_opens_joins_and_is_mended() {
    let (folder, stored) = (Folder::new("fast-clock"), "../tests/stored/065608ac/fast-clock/state");
    fs::create_dir_all(&folder.0).unwrap();
    fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join(stored), folder.0.join("state")).unwrap();
    let seed = Process::start(&["--port", "0", "--group", "town"]);
    for is_spoiled in [true, false] {
        let mut command = node_command(&["--ip", "127.36.9.1", "--port", "29361", "--group", "town"]);
        command.args(["--data-dir", folder.path(), "--join", &seed.node.to_string()]);
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let log = StreamReader::start(child.stderr.take().unwrap());
        let mut node = Process::listening(child);
        wait_for(|| {
            let town = call(&seed, &["local", "groups", "get", "town"]);
            let dark = call(&seed, &["town", "maps", "get", "flags", "dark"]);
            let is_back = town.get(node.node.sid().as_str()).is_some() && dark == true;
            if is_back { Ok(()) } else { Err(format!("{town} {dark}\n{}", log.text())) }
        });
        node.signal("-TERM");
        node.ended();
        assert_eq!(log.text_at_end().contains("was started with a clock that was"), is_spoiled);
    }
}
