//! The links between the documents lead to files and headings that exist, and the book lists each of its pages.

use std::{
    fs,
    path::{Path, PathBuf},
};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn pages_in(folder: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(root().join(folder)).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

/// Returns the lines of a page without its blocks of code.
fn prose(page: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    let mut is_code = false;
    for line in fs::read_to_string(page).unwrap().lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            lines.push(line.to_owned());
        }
    }
    lines
}

/// Returns the targets of the links and pictures on a page, unless they are on the web.
fn targets(page: &Path) -> Vec<String> {
    let mut targets = Vec::new();
    for line in prose(page) {
        for rest in line.split("](").skip(1) {
            if let Some((target, _)) = rest.split_once(')')
                && !target.contains("://")
            {
                targets.push(target.to_owned());
            }
        }
    }
    targets
}

/// Returns the anchors that GitHub and mdBook give to the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let mut anchors = Vec::new();
    for heading in prose(page).iter().filter(|line| line.starts_with('#')) {
        let mut anchor = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        anchor.retain(|character| character.is_alphanumeric() || "-_".contains(character));
        anchors.push(anchor);
    }
    anchors
}

#[test]
fn each_link_of_a_document_leads_to_a_file_and_a_heading() {
    let mut links = 0;
    let mut dead = Vec::new();
    for page in [".", "docs", "tests", "tests/simulation"].into_iter().flat_map(pages_in) {
        for target in targets(&page) {
            let (file, anchor) = target.split_once('#').unwrap_or((&target, ""));
            let linked = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            if !linked.exists() || !anchor.is_empty() && !anchors(&linked).iter().any(|known| known == anchor) {
                dead.push(format!("{}: {target}", page.display()));
            }
            links += 1;
        }
    }
    assert!(links > 300, "only {links} links were found");
    assert!(dead.is_empty(), "{dead:#?}");
}

#[test]
fn the_summary_of_the_book_lists_each_page() {
    let listed = targets(&root().join("docs/SUMMARY.md"));
    for page in pages_in("docs") {
        let name = page.file_name().unwrap().to_str().unwrap();
        assert!(name == "SUMMARY.md" || listed.iter().any(|target| target == name), "{name}");
    }
}
