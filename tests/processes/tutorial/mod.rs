//! The steps of `docs/tutorial.md`. They are part of this test program, so that nothing more has to be linked.
//!
//! [`crate::documents`] types the commands of steps 1 to 4 into a shell. A test in this file runs step 5.
#![allow(unreachable_pub, clippy::duplicate_mod, reason = "each step is written as the root of the reader's crate")]

// With `path`, the line `mod board;` in a step finds the file beside it, as it does in a `main.rs`.
#[path = "actor.rs"]
mod actor;
#[path = "rumor.rs"]
mod rumor;
#[path = "second_process.rs"]
mod second_process;

mod board;
mod simulated;

use std::{env, fs, path::Path, process::Command};

use crate::{
    documents::{blocks, read},
    support::process::text,
};

/// The modules that the page shows, in its order.
const MODULES: [&str; 5] = ["board", "actor", "second_process", "rumor", "simulated"];

/// Returns a module as the page shows it: without its first comment, and without what only this test program needs.
fn listing(module: &str) -> String {
    let source = read(&format!("tests/processes/tutorial/{module}.rs"));
    let lines: Vec<&str> = source
        .lines()
        .take_while(|line| *line != "// The page ends here.")
        .filter(|line| !line.starts_with("//!") && !line.starts_with("#[ignore"))
        .collect();
    lines.join("\n").trim().to_owned()
}

/// Stands in for `cargo build` in the reader's project: writes a script that runs the step with this `src/main.rs`, and
/// hides the lines of the test harness.
pub(crate) fn build(project: &Path, main: &str) {
    let module = MODULES.into_iter().find(|module| listing(module) == main).expect("a step has the page's code");
    let program = env::current_exe().unwrap();
    let arguments = format!("--exact tutorial::{module}::process --ignored --nocapture --quiet");
    let script = format!("#!/usr/bin/env bash\nexec {program:?} {arguments} > >(grep --line-buffered -v running)\n");
    let folder = project.join("target/debug");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("board"), script).unwrap();
    #[cfg(unix)]
    fs::set_permissions(folder.join("board"), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
}

#[test]
fn the_page_shows_the_whole_code_of_each_step() {
    let page = read("docs/tutorial.md");
    let shown: Vec<_> = blocks(&page).into_iter().filter(|block| block.kind == "rust,ignore").collect();
    assert_eq!(shown.len(), MODULES.len());
    for (block, module) in shown.iter().zip(MODULES) {
        assert_eq!(block.text, listing(module), "the page differs from {module}.rs");
    }
}

/// Drops all but the letters, because any change of the protocols can move the seed, the times and the counts of a report.
fn letters(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphabetic).collect()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_simulated_test_fails_with_the_report_that_the_page_shows() {
    let output = Command::new(env::current_exe().unwrap())
        .args(["--exact", "tutorial::simulated::a_note_survives_a_restart", "--ignored", "--nocapture"])
        .env_remove("CHINWAG_SEEDS")
        .env_remove("CHINWAG_SCENARIO")
        .output()
        .unwrap();
    assert!(!output.status.success(), "the test has found no bug: {}", text(&output.stdout));

    let report = text(&output.stderr);
    let page = read("docs/tutorial.md");
    let shown = blocks(&page).into_iter().find(|block| block.kind == "text").expect("the page shows a report");
    for part in shown.text.split(['\n', '…']) {
        assert!(letters(&report).contains(&letters(part)), "the report lacks {part:?}:\n{report}");
    }
}
