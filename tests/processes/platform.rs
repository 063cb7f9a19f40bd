//! Scripts get the results that they get under Node.js, or an error with the name of what is missing.
#![cfg(feature = "scripts")]

use std::{path::Path, process::Command};

use crate::support::{
    needs,
    process::{run, text},
};

fn output_of(script: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/processes/platform").join(script);
    let ran = run(&["run", file.to_str().unwrap(), "--port", "0"]);
    assert!(ran.status.success(), "{}{}", text(&ran.stdout), text(&ran.stderr));
    text(&ran.stdout)
}

#[test]
fn sorting_cloning_encoding_and_assertions_give_what_node_js_gives() {
    if needs::has_programs(&["node"]) {
        let mut node = Command::new("node");
        node.arg("../tests/processes/platform/same.js")
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .env("LC_ALL", "en_US.UTF-8");
        assert_eq!(output_of("same.js"), text(&node.output().unwrap().stdout));
    }
}

#[test]
fn a_script_replaces_methods_for_itself_sees_the_code_of_an_error_and_is_told_what_is_missing() {
    let printed = output_of("own.js");
    assert!(
        printed.contains("code: 'ENOENT'") && printed.ends_with("wrapped 1, and 1 after a call by name\n"),
        "{printed}"
    );
}
