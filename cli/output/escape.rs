//! Keeps text from other programs from controlling the terminal, or from passing for output of this program.

use std::fmt::{self, Write as _};

/// Whether a terminal acts on a character: it is a control character, or it reorders or breaks the text around it.
fn is_active(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Text with its control characters as a program's source has them, so that it takes one line. Whoever can choose a name that is
/// printed could otherwise add lines.
pub(crate) struct OneLine<T>(pub T);

impl<T: fmt::Display> fmt::Display for OneLine<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaping { out: f, kept: &[] }, "{}", self.0)
    }
}

/// Like [`OneLine`], for text whose line breaks and tabs stay.
pub(crate) struct Lines<T>(pub T);

impl<T: fmt::Display> fmt::Display for Lines<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaping { out: f, kept: &['\n', '\t'] }, "{}", self.0)
    }
}

struct Escaping<'a, 'f> {
    out: &'a mut fmt::Formatter<'f>,
    kept: &'static [char],
}

impl fmt::Write for Escaping<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let is_escaped = |character| is_active(character) && !self.kept.contains(&character);
        for part in text.split_inclusive(is_escaped) {
            let plain = part.trim_end_matches(is_escaped);
            self.out.write_str(plain)?;
            part[plain.len()..].chars().try_for_each(|active| write!(self.out, "{}", active.escape_debug()))?;
        }
        Ok(())
    }
}

/// Text in one cell of a table, with spaces in place of its control characters.
pub(crate) fn plain(text: &str) -> String {
    text.replace(is_active, " ")
}

/// Returns `json` with escapes for the control characters that JSON allows in strings.
pub(crate) fn json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        if character > '~' && is_active(character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character)
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_takes_one_line_whatever_it_contains() {
        for (text, written) in [
            ("", ""),
            ("a name", "a name"),
            ("\n", "\\n"),
            ("größer\r\n2026 ERROR [members] forged\n", "größer\\r\\n2026 ERROR [members] forged\\n"),
            ("\u{1b}[31mred\u{85}", "\\u{1b}[31mred\\u{85}"),
            ("a\u{202e}b", "a\\u{202e}b"),
        ] {
            assert_eq!(OneLine(text).to_string(), written);
        }
    }

    #[test]
    fn lines_keep_only_their_breaks_and_tabs() {
        assert_eq!(Lines("a\n\tb\r\u{1b}]0;c\u{7}").to_string(), "a\n\tb\\r\\u{1b}]0;c\\u{7}");
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let value = serde_json::json!({"é\u{9b}31m": "\u{7f}\u{1b}\u{202e}"});
        let escaped = json(&serde_json::to_string_pretty(&value).unwrap());
        assert!(!escaped.replace('\n', "").contains(is_active), "{escaped:?}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }
}
