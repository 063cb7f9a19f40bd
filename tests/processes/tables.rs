//! The reference tables of the manual list exactly what the code has.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use chinwag_simulation::kinds::Kind;
use syn::{ImplItem, Item, ItemImpl, Type, Visibility};

use crate::support::{node, off_thread, process, raw};

/// The metrics that a node serves only on some systems.
const MEMORY_METRICS: [&str; 3] = ["chinwag_heap_bytes", "chinwag_heap_used_bytes", "process_resident_memory_bytes"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the names between backticks in the first column of a section's tables, if that column has this title.
fn listed(page: &str, heading: &str, column: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(root().join(page)).unwrap();
    let section = text.lines().skip_while(|line| *line != heading).skip(1).take_while(|line| !line.starts_with('#'));
    let mut names = BTreeSet::new();
    let mut is_in_table = false;
    for line in section {
        let Some(row) = line.strip_prefix('|') else {
            is_in_table = false;
            continue;
        };
        let cell = row.split('|').next().unwrap().trim();
        if is_in_table {
            names.extend(cell.split('`').skip(1).step_by(2).map(str::to_owned));
        } else {
            is_in_table = cell == column;
        }
    }
    assert!(!names.is_empty(), "{page} has no column {column:?} under {heading:?}");
    names
}

#[track_caller]
fn assert_same(manual: &BTreeSet<String>, code: &BTreeSet<String>) {
    let missing: Vec<_> = code.difference(manual).collect();
    let unknown: Vec<_> = manual.difference(code).collect();
    assert!(missing.is_empty() && unknown.is_empty(), "the manual lacks {missing:?}, and the code lacks {unknown:?}");
}

#[test]
fn the_manual_lists_the_commands_of_the_program() {
    let help = process::text(&process::run(&["--help"]).stdout);
    assert!(help.lines().count() < 70, "{help}");
    let lines = help.lines().take_while(|line| *line != "Examples:");
    // a deeper indentation continues a description
    let entries = lines.filter(|line| line.starts_with("  ") && !line.starts_with("   "));
    let commands: BTreeSet<String> =
        entries.filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect();

    let mut manual = listed("docs/operating.md", "## Commands for a running cluster", "command");
    manual.extend(listed("docs/operating.md", "## Other commands", "command"));
    assert_same(&manual, &commands);
}

#[test]
fn the_manual_lists_the_public_methods_of_net() {
    let mut methods = BTreeSet::new();
    for file in rust_files(&root().join("simulation")) {
        let source = fs::read_to_string(file).unwrap();
        for item in syn::parse_file(&source).unwrap().items {
            if let Item::Impl(block) = item
                && is_for_net(&block)
            {
                methods.extend(block.items.iter().filter_map(public_method));
            }
        }
    }
    assert_same(&listed("docs/simulation.md", "### Methods of `Net`", "method"), &methods);
}

fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

fn is_for_net(block: &ItemImpl) -> bool {
    matches!(&*block.self_ty, Type::Path(name) if name.path.is_ident("Net"))
}

fn public_method(item: &ImplItem) -> Option<String> {
    match item {
        ImplItem::Fn(method) if matches!(method.vis, Visibility::Public(_)) => Some(method.sig.ident.to_string()),
        _ => None,
    }
}

#[test]
fn the_manual_lists_each_kind_of_fault_on_one_page() {
    // one page spells the kinds as Rust does, and the other as `--kinds` does
    let for_applications = listed("docs/simulation.md", "### Kinds of faults", "kind");
    let mut variants = BTreeSet::new();
    let mut others = BTreeSet::new();
    for kind in Kind::ALL {
        let variant = format!("{kind:?}");
        if for_applications.contains(&variant) {
            variants.insert(variant);
        } else {
            others.insert(kind.to_string());
        }
    }
    assert_same(&for_applications, &variants);
    assert_same(&listed("tests/simulation/README.md", "## Kinds that test chinwag itself", "kind"), &others);
}

#[tokio::test]
async fn the_manual_lists_the_metrics_that_a_node_serves() {
    let node = node().await;
    let address = node.server().address();
    let request = format!("GET /metrics HTTP/1.1\r\nHost: localhost:{}\r\n\r\n", address.port());
    let answer = off_thread(move || raw(address, request.as_bytes())).await;
    node.stop().await;

    let names = answer.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let mut served: BTreeSet<String> = names.map(str::to_owned).collect();
    if !cfg!(all(target_os = "linux", target_env = "gnu")) {
        served.extend(MEMORY_METRICS.map(str::to_owned));
    }

    let with_labels = listed("docs/monitoring.md", "## Metrics", "metric");
    let manual: BTreeSet<String> = with_labels.iter().map(|name| name.split('{').next().unwrap().to_owned()).collect();
    assert_same(&manual, &served);
}
