//! What passes between a node and a program, whether that is a command or a server.

use chinwag::Value;
use encoding_rs::UTF_8;

use crate::options::typed::strict_json;

/// The longest result, and how much of the end of standard error an error quotes.
pub(super) const MAX_OUTPUT: usize = 4 << 20;
const MAX_QUOTED_BYTES: usize = 1 << 10;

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

/// Returns what a program that has failed has said, if that is JSON.
pub(super) fn json(bytes: &[u8]) -> Option<Value> {
    strict_json(&UTF_8.decode_with_bom_removal(bytes).0).ok().flatten()
}

/// Returns the result in the output of a program: the value of JSON, `null` for nothing, and any other text as a string.
pub(super) fn result(output: &[u8]) -> Result<Value, String> {
    let (text, _) = UTF_8.decode_with_bom_removal(output);
    let text = text.trim_end_matches(['\r', '\n']);
    let value = strict_json(text).map_err(|why| format!("has written JSON that cannot be used: {why}"))?;
    Ok(value.unwrap_or_else(|| if text.is_empty() { Value::Null } else { text.into() }))
}

pub(super) fn quote(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(MAX_QUOTED_BYTES)..]).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_json_is_a_value_or_an_error_and_never_a_string() {
        let deep = "[".repeat(100_000) + &"]".repeat(100_000);
        let long = format!("[{}0]", "0,".repeat(1_000_000));
        for (output, cause) in
            [(r#"{"a": 1, "a": 2}"#, "duplicate key"), (&deep, "deeper"), (&long, "values"), ("[1e999]", "range")]
        {
            let why = result(output.as_bytes()).unwrap_err();
            assert!(why.contains(cause), "{why}");
        }
        assert_eq!(result(b"\xef\xbb\xbf 7\r\n"), Ok(7.into()));
        assert_eq!(result(b"\n"), Ok(Value::Null));
        for text in ["{a: 1}", "[1", "1 2"] {
            assert_eq!(result(text.as_bytes()), Ok(text.into()));
        }
    }
}
