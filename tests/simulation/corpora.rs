//! Does with every input of the corpora in `fuzz/` what the fuzz targets do, so that what they found stays fixed. The corpus of
//! the target `scripts` is tested in the crate `chinwag-actors`, which does not export what the target calls.

#[path = "../../fuzz/checks.rs"]
#[allow(unreachable_pub, reason = "it is the library of the fuzz targets")]
mod checks;
#[path = "../../fuzz/config.rs"]
#[allow(unreachable_pub, reason = "the same")]
mod config;

use std::{fs, panic::catch_unwind, path::Path};

fn all_hold(target: &str, check: fn(&[u8])) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus").join(target);
    let mut inputs: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    inputs.sort();
    let fails = |input: &&std::path::PathBuf| {
        let bytes = fs::read(input).unwrap();
        catch_unwind(|| check(&bytes)).is_err()
    };
    let failed: Vec<_> = inputs.iter().filter(fails).collect();
    assert!(failed.is_empty() && !inputs.is_empty(), "{failed:?}");
}

#[test]
fn values_of_the_wire_are_written_as_they_were_read() {
    all_hold("decode", checks::decode);
}

#[test]
fn plain_json_is_written_as_it_was_read() {
    all_hold("plain", checks::plain);
}

#[test]
fn no_text_makes_a_configuration_that_no_text_may_make() {
    all_hold("config", config::check);
}

#[test]
fn no_signed_request_is_admitted_twice() {
    all_hold("requests", checks::requests);
}

#[test]
fn no_caller_is_admitted_without_the_secret() {
    all_hold("strangers", |bytes| assert!(!chinwag::tools::is_stranger_admitted(bytes)));
}

#[test]
fn messages_between_nodes_are_written_as_they_were_read() {
    all_hold("peers", checks::peers);
}

#[test]
fn messages_of_links_are_written_as_they_were_read() {
    all_hold("links", checks::links);
}

#[test]
fn the_state_of_a_node_is_stored_as_it_was_read() {
    all_hold("state", checks::state);
}
