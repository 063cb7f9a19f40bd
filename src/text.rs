//! Reads text that people have saved: secrets, certificates, settings, scenarios and scripts.
//!
//! Editors and shells on Windows begin a file with a byte order mark, or write UTF-16. Such a file has the same text as one in UTF-8.

use std::io::{self, Read};

use encoding_rs::UTF_8;

/// Reads all text of a file or a stream, in UTF-8 or, after a byte order mark, in UTF-16. The mark is not part of the text.
///
/// # Errors
/// The error of the source; [`io::ErrorKind::FileTooLarge`] if it has more than `most_bytes`; [`io::ErrorKind::InvalidData`] if it is
/// in another encoding. No error shows any of the text.
///
/// ```
/// let saved: &[u8] = b"\xef\xbb\xbfport = 8080";
/// assert_eq!(chinwag::tools::read_text(saved, 1 << 20)?, "port = 8080");
/// # Ok::<(), std::io::Error>(())
/// ```
pub fn read_text(source: impl Read, most_bytes: u64) -> io::Result<String> {
    let bytes = read_bytes(source, most_bytes)?;
    let (text, encoding, is_malformed) = UTF_8.decode(&bytes);
    if is_malformed {
        let line = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default().matches('\n').count() + 1;
        return Err(invalid(format!("it is not text in {}, from line {line} on; save it as UTF-8", encoding.name())));
    }
    Ok(text.into_owned())
}

/// Reads all text of `source` as [`read_text`] does, with U+FFFD in place of bytes in another encoding. Comments may have such bytes, and
/// PEM allows them between its parts.
pub(crate) fn read_lossy(source: impl Read, most_bytes: u64) -> io::Result<String> {
    Ok(UTF_8.decode(&read_bytes(source, most_bytes)?).0.into_owned())
}

fn read_bytes(source: impl Read, most_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(most_bytes.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > most_bytes {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("it is larger than {most_bytes} bytes")));
    }
    // this is also valid UTF-8, so it would silently be another secret
    if let [_, 0, _, 0, ..] | [0, _, 0, _, ..] = bytes[..] {
        return Err(invalid("it looks like UTF-16 without a byte order mark; save it as UTF-8".to_owned()));
    }
    Ok(bytes)
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "zone = 'Zürich 🐦'\r\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_is_the_same_with_a_byte_order_mark_and_in_utf_16() {
        let marked = format!("\u{feff}{TEXT}");
        for saved in [TEXT.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into()] {
            assert_eq!(read_text(&saved[..], 100).unwrap(), TEXT);
        }
    }

    #[test]
    fn other_encodings_and_large_files_are_refused_with_the_cause() {
        for (saved, says) in [
            (b"a = 1\nzone = 'Z\xfcrich'".to_vec(), "from line 2 on"),
            (utf16(TEXT, u16::to_le_bytes), "UTF-16 without a byte order mark"),
            (b"\xff\xfea\0b".to_vec(), "not text in UTF-16LE"),
            (vec![b'a'; 101], "larger than 100 bytes"),
        ] {
            let why = read_text(&saved[..], 100).unwrap_err().to_string();
            assert!(why.contains(says), "{why}");
        }
    }
}
