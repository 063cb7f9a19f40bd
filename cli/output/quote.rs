//! Quotes a path for a command that the user can paste into a shell.

use std::borrow::Cow;

/// Returns the path as one word of this system's shells, or `None` if it cannot be quoted.
pub(crate) fn quote_path(path: &str) -> Option<Cow<'_, str>> {
    if cfg!(windows) { quote_for_windows(path) } else { shlex::try_quote(path).ok() }
}

/// Backslashes escape nothing in cmd and PowerShell, and both expand variables between double quotes.
fn quote_for_windows(path: &str) -> Option<Cow<'_, str>> {
    if path.chars().all(|character| character.is_alphanumeric() || r"\/:._-~".contains(character)) {
        Some(path.into())
    } else if path.contains(['"', '%', '$', '`']) {
        None
    } else {
        Some(format!("\"{path}\"").into())
    }
}

#[test]
fn a_path_keeps_its_backslashes_on_windows() {
    assert_eq!(quote_for_windows(r"target\debug\chinwag.exe").unwrap(), r"target\debug\chinwag.exe");
    assert_eq!(quote_for_windows(r"C:\my files\a&b.json").unwrap(), r#""C:\my files\a&b.json""#);
    assert_eq!(quote_for_windows("$(calc).json"), None);
}
