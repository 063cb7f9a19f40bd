//! Reads the records of an export, also after `jq .` has indented them or `jq -s .` has made an array of them.
//!
//! ```text
//! {"sealed": "shop"}                               not with --plain
//! {"map": "flags", "key": "sale", "value": true}
//! {"end": 1}                                       not with --plain: the number of records
//! ```

use chinwag::{Limits, Value, protocol::wire};
use chinwag_actors::check_record;
use serde::de::IgnoredAny;

use crate::options::digits;

/// The keys of the first and the last line of a sealed export.
pub(super) const SEALED: &str = "sealed";
pub(super) const END: &str = "end";

const FORMS: &str = r#"expected {"map": TEXT, "key": TEXT, "value": JSON} or {"counter": TEXT, "value": INTEGER}"#;

/// The text of a record, and the line on which it begins.
#[derive(Debug)]
pub(super) struct Record<'a> {
    pub text: &'a str,
    pub line: usize,
    /// Whether it is a counter without `shares`, whose additions no member can recognize.
    pub lacks_shares: bool,
}

/// What is wrong with a file, and on which line.
pub(super) type Fault = (usize, String);

impl Record<'_> {
    pub(super) fn read(&self) -> Result<Value, Fault> {
        // a call has the record in an array, and that in the array of its arguments
        let mut limits = Limits::default();
        limits.depth -= 2;
        wire::decode_plain(self.text.as_bytes(), &limits).map_err(|why| (self.line, why.to_string()))
    }
}

/// Returns the records of a file, once all of them are valid and no sealed export in it is incomplete. `needs_seal` refuses a file
/// that has none.
pub(super) fn check(text: &str, mut needs_seal: bool) -> Result<Vec<Record<'_>>, Fault> {
    let mut records = Vec::new();
    // the line of the open seal, and the number of records before it
    let mut seal = None::<(usize, usize)>;
    let cut_off =
        |(line, _)| (line, "the sealed export that begins here has no last line, so it is cut off".to_owned());
    let values = split(text)?;
    if values.is_empty() {
        return Err((1, "the file is empty or has no record, so it may be cut off".to_owned()));
    }
    for mut record in values {
        let value = record.read()?;
        let line = record.line;
        digits::check(record.text).map_err(|why| (line, why))?;
        let object = value.as_object().ok_or_else(|| (line, FORMS.to_owned()))?;
        let only = |key| if object.len() == 1 { value.get(key) } else { None };
        if only(SEALED).is_some() {
            needs_seal = false;
            seal.replace((line, records.len())).map_or(Ok(()), |open| Err(cut_off(open)))?;
        } else if let Some(stated) = only(END) {
            let (_, before) = seal
                .take()
                .ok_or_else(|| (line, "a sealed export ends here, and its first line is missing".to_owned()))?;
            let count = records.len() - before;
            if stated.as_f64() != Some(count as f64) {
                let why = format!(
                    "this sealed export has {count} records, which is not the number on its last line; if you have edited it, remove its first and its last line"
                );
                return Err((line, why));
            }
        } else if !object.contains_key("map") && !object.contains_key("counter") {
            return Err((line, FORMS.to_owned()));
        } else {
            record.lacks_shares = object.contains_key("counter") && !object.contains_key("shares");
            check_record(value).map_err(|why| (line, why.message))?;
            records.push(record);
        }
    }
    if needs_seal {
        return Err((1, "no sealed export begins here".to_owned()));
    }
    seal.map_or(Ok(records), |open| Err(cut_off(open)))
}

/// Splits a text into its values of JSON, and an array among these into its elements.
fn split(text: &str) -> Result<Vec<Record<'_>>, Fault> {
    let mut values = Vec::new();
    let mut rest = text;
    let mut line = 1;
    // the line of the array that is open
    let mut array = None;
    loop {
        let trimmed = rest.trim_start();
        line += rest[..rest.len() - trimmed.len()].matches('\n').count();
        let length = match (trimmed.chars().next(), array) {
            (None, None) => return Ok(values),
            (None, Some(begin)) => {
                return Err((begin, "the array that begins here has no end, so the file is cut off".to_owned()));
            }
            (Some(','), Some(_)) => 1,
            (Some('['), None) | (Some(']'), Some(_)) => {
                array = array.xor(Some(line));
                1
            }
            _ => {
                let mut stream = serde_json::Deserializer::from_str(trimmed).into_iter::<IgnoredAny>();
                if let Some(Err(why)) = stream.next() {
                    return Err(if why.is_eof() {
                        (line, "the record that begins here has no end, so the file is cut off".to_owned())
                    } else {
                        (line, format!("the record that begins here is no JSON: {why} of the record"))
                    });
                }
                values.push(Record { text: &trimmed[..stream.byte_offset()], line, lacks_shares: false });
                stream.byte_offset()
            }
        };
        line += trimmed[..length].matches('\n').count();
        rest = &trimmed[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = r#"{"map": "m", "key": "k", "value": [1, "]"]}"#;
    const SUM: &str = "{\n  \"counter\": \"c\",\n  \"value\": 2\n}";

    #[test]
    fn records_are_found_in_lines_in_indented_form_in_arrays_and_between_seals() {
        let sealed = format!("{{\"sealed\": \"g\"}}\n{KEY}\n{SUM}\n{{\"end\": 2}}\n");
        for (text, lines) in [
            (format!("{KEY}\r\n\r\n{SUM}\n{KEY}"), vec![1, 3, 7]),
            (format!("[\n{SUM},\n{KEY}\n]\n"), vec![2, 6]),
            (format!("[{{\"sealed\": \"g\"}}, {KEY}, {{\"end\": 1}}]"), vec![1]),
            (sealed.repeat(2), vec![2, 3, 9, 10]),
            (r#"{"sealed": "g"} {"end": 0}"#.to_owned(), vec![]),
        ] {
            assert_eq!(Vec::from_iter(check(&text, false).unwrap().iter().map(|record| record.line)), lines, "{text}");
        }
    }

    #[test]
    fn a_sealed_export_that_is_cut_anywhere_is_refused() {
        let sealed = format!("{{\"sealed\": \"g\"}}\n{KEY}\n{SUM}\n{{\"end\": 2}}");
        for end in 0..sealed.len() {
            let (_, why) = check(&sealed[..end], false).unwrap_err();
            assert!(why.contains("cut off"), "{end}: {why}");
        }
        assert_eq!(["", KEY, &sealed].map(|text| check(text, true).is_ok()), [false, false, true]);
    }

    #[test]
    fn a_fault_is_named_with_its_line() {
        let deep = format!(r#"{{"map": "m", "key": "k", "value": {}{}}}"#, "[".repeat(126), "]".repeat(126));
        for (last, says) in [
            (deep.as_str(), "deep"),
            (r#"{"map": "z", "key": "b", "value": [9], "cbor": "QwECAw=="}"#, "differs from `cbor`"),
            (r#"{"map": "z", "key": "b", "cbor": "?"}"#, "no Base64"),
            (r#"{"map": "z", "key": "b"}"#, "value is missing"),
            (r#"{"counter": "c", "value": 1.5}"#, "whole number"),
            (r#"{"map": "z", "key": "b", "value": 0.12345678901234567890123}"#, "digits"),
            (r#"{"end": 1}"#, "first line is missing"),
            (r#"{"sealed": "g"} {"end": 1}"#, "has 0 records"),
            ("{map: 1}", "no JSON"),
            ("[7]", "expected {"),
            ("[", "cut off"),
        ] {
            let (line, why) = check(&format!("{SUM}\n{last}"), false).unwrap_err();
            assert!(line == 5 && why.contains(says), "{last}: {line}: {why}");
        }
    }
}
