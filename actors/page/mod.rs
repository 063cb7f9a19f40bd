//! The page that shows a recorded run of the simulator. It is one file that works without a node and without a network.
//!
//! The crate `chinwag` and the simulator both write it, and the dashboard serves the files that it shares with the page.

/// The styles of the page and of the dashboard.
pub const STYLE: &str = include_str!("style.css");

/// The script that builds elements.
pub const DOM: &str = include_str!("dom.js");

/// The script that draws the ring of members.
pub const RING: &str = include_str!("ring.js");

/// Returns a page for browsers that shows a recorded run. The recording is JSON, compressed with gzip and written in base64.
pub fn recording_page(title: &str, recording: &str) -> String {
    let title = title.replace('&', "&amp;").replace('<', "&lt;");
    // in one script there are no modules
    let lines = [DOM, RING, include_str!("axis.js"), include_str!("run.js")]
        .into_iter()
        .flat_map(str::lines)
        .filter(|line| !line.starts_with("import "));
    let script: String = lines.flat_map(|line| [line.trim_prefix("export "), "\n"]).collect();
    let fill = |piece| match piece {
        "TITLE" => &title,
        "STYLE" => STYLE,
        "SCRIPT" => &script,
        "RUN" => recording,
        text => text,
    };
    include_str!("run.html").split('%').map(fill).collect()
}

#[test]
fn a_title_stays_text() {
    let page = recording_page("<b>%RUN% STYLE", "H4sI");
    assert!(
        page.starts_with("<!doctype html>")
            && page.contains("<title>&lt;b>%RUN% STYLE</title>")
            && page.contains(">H4sI<")
    );
}
