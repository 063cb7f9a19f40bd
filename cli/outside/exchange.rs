//! What passes between a node and a program, whether that is a command or a server.

use chinwag::{Limits, Value, protocol::wire};

/// The longest result, and how much of the end of standard error an error quotes.
pub(super) const MOST_OUTPUT: usize = 4 << 20;
const QUOTED: usize = 1 << 10;

/// What a program learns of a call beside its message: the names of headers, and their values.
pub(super) type Stated = Vec<(&'static str, String)>;

/// Why a program has given no result.
pub(super) enum Failed {
    /// It has not got the message.
    NotBegun(String),
    /// With what it has said, which may be JSON.
    Begun(String, Option<Value>),
}

impl From<String> for Failed {
    fn from(why: String) -> Failed {
        Failed::Begun(why, None)
    }
}

pub(super) fn json(bytes: &[u8]) -> Option<Value> {
    let text = String::from_utf8_lossy(bytes);
    wire::decode_plain(text.trim_start_matches('\u{feff}').as_bytes(), &Limits::default()).ok()
}

pub(super) fn quote(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(QUOTED)..]).trim().to_owned()
}
