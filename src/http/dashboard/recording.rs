//! The page that shows a recorded run of the simulator. It is one file that works without a node and without a network.

/// The page, with words in capitals for what is put into it.
const PAGE: &str = include_str!("assets/run.html");

/// The scripts, each after those that it uses.
const SCRIPTS: [&str; 3] =
    [include_str!("assets/dom.js"), include_str!("assets/ring.js"), include_str!("assets/run.js")];

/// Returns a page for browsers that shows a recorded run. The recording is JSON, compressed with gzip and written in base64.
///
/// ```
/// let page = chinwag::tools::recording_page("100 nodes, seed 1", "H4sI");
/// assert!(page.starts_with("<!doctype html>") && page.contains("100 nodes, seed 1"));
/// ```
pub fn recording_page(title: &str, recording: &str) -> String {
    let title = title.replace('&', "&amp;").replace('<', "&lt;");
    // in one script there are no modules
    let lines = SCRIPTS.iter().flat_map(|script| script.lines()).filter(|line| !line.starts_with("import "));
    let script: String = lines.flat_map(|line| [line.strip_prefix("export ").unwrap_or(line), "\n"]).collect();
    let page = PAGE.replace("TITLE", &title).replace("STYLE", include_str!("assets/style.css"));
    page.replace("SCRIPT", &script).replace("RUN", recording)
}
