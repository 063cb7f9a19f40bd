//! The file that `--trace` or `--html` writes.

use std::io::Write as _;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use flate2::{Compression, write::GzEncoder};

use super::args::SimulateArgs;

/// Returns the text of the file, from what was written down of a run.
pub(super) fn written(args: &SimulateArgs, title: &str, trace: &str) -> String {
    if args.html.is_none() {
        return trace.to_owned();
    }
    let mut packed = GzEncoder::new(Vec::new(), Compression::best());
    // writing to memory cannot fail
    let packed = packed.write_all(trace.as_bytes()).and_then(|()| packed.finish()).unwrap_or_default();
    chinwag::tools::recording_page(title, &BASE64_STANDARD.encode(packed))
}
