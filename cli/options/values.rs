//! One parser for each kind of value that people type. The environment and the file of settings become arguments (`settings.rs`), so
//! these parsers read them, too.
//!
//! An ordinary spelling gives the same value as the clean one, and an ambiguous one gets a message that names the cause.

use std::{ffi::OsStr, path::PathBuf, str::FromStr, time::Duration};

use bytesize::ByteSize;
use chinwag::{
    Gid, NodeAddr, Value, WhenSlow,
    protocol::{
        call::MAX_DEADLINE,
        wire::{self, Limits},
    },
};
use clap::{
    Arg, Command,
    builder::{PathBufValueParser, TypedValueParser},
};

use crate::system::ending::note;

/// From 2^53 on, a whole number in a tag stays text, because a number would lose digits.
const MAX_EXACT: f64 = 9_007_199_254_740_994.0;

/// A longer time counts as this one, a century, so that no sum or multiple of it overflows.
const MAX_TIME: Duration = Duration::from_secs(36_500 * 86_400);

/// The values in one argument. The alias keeps clap from taking the vector for repetitions of the argument.
pub(crate) type List<T> = Vec<T>;

/// Reads a time such as `500ms`, `1.5 s` or `1m 30s`. A number alone counts in `unit`, and is refused without one.
pub(crate) fn duration(text: &str, unit: Option<Duration>) -> Result<Duration, String> {
    let text = text.trim();
    let expected = || "expected a time such as 500ms or 10s".to_owned();
    if text.starts_with('-') {
        return Err("a time is not negative".to_owned());
    }
    if let Ok(number) = text.parse::<f64>() {
        let unit = unit.ok_or_else(|| format!("the time needs a unit, such as {text}ms or {text}s"))?;
        return Duration::try_from_secs_f64(number * unit.as_secs_f64()).map_err(|_| expected());
    }
    if text.split(|letter: char| !letter.is_alphabetic()).any(|unit| unit == "M") {
        return Err("M can mean minutes or months; write m for minutes".to_owned());
    }
    humantime::parse_duration(&text.to_lowercase()).map_err(|_| expected())
}

/// Reads a time that is not zero. A number alone is in seconds, and gets a note if it may have been meant as milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Time {
    /// The longest time without a unit that needs no note.
    obvious: Duration,
}

/// Any time. Ten is a guess: hardly anybody means fewer milliseconds.
pub(crate) const TIME: Time = Time { obvious: Duration::from_secs(10) };

/// The timeout of a command, whose help names the unit.
pub(crate) const TIMEOUT: Time = Time { obvious: MAX_DEADLINE };

impl Time {
    fn read(text: &str) -> Result<Duration, String> {
        let time = duration(text, Some(Duration::from_secs(1)))?;
        if time.is_zero() {
            Err("expected a time that is not zero, such as 500ms or 10s".to_owned())
        } else {
            Ok(time.min(MAX_TIME))
        }
    }

    /// Says how a time without a unit was read, if that is in doubt.
    fn doubt(self, text: &str, time: Duration) -> Option<String> {
        let text = text.trim();
        let shown = humantime::format_duration(time);
        (time > self.obvious && text.parse::<f64>().is_ok())
            .then(|| format!("{text} has no unit, and is read as seconds ({shown}); write {text}s or {text}ms"))
    }
}

impl TypedValueParser for Time {
    type Value = Duration;

    fn parse_ref(&self, command: &Command, option: Option<&Arg>, text: &OsStr) -> Result<Duration, clap::Error> {
        let time = Time::read.parse_ref(command, option, text)?;
        if let Some(doubt) = self.doubt(&text.to_string_lossy(), time) {
            match option.and_then(Arg::get_long) {
                Some(name) => note(&format_args!("--{name} {doubt}")),
                None => note(&doubt),
            }
        }
        Ok(time)
    }
}

/// Reads a number of bytes, with a unit or without.
pub(crate) fn size(text: &str) -> Result<usize, String> {
    let bytes = text.trim().parse().ok().and_then(|ByteSize(bytes)| usize::try_from(bytes).ok());
    bytes.ok_or_else(|| "expected a size such as 8KiB or 16MiB".to_owned())
}

/// Reads a share: `0.3` or `30%`. Its user checks the range.
pub(crate) fn share(text: &str) -> Result<f64, String> {
    let text = text.trim();
    // moving the point gives the same number as `0.07`, which dividing 7 by 100 need not
    let share = match text.strip_suffix('%') {
        Some(percent) => format!("{}e-2", percent.trim()).parse(),
        None => text.parse(),
    };
    match share {
        Ok(share) if share > 1.0 && !text.ends_with('%') => Err(format!("a share is at most 1; did you mean {text}%?")),
        Ok(share) => Ok(share),
        Err(_) => Err("expected a share such as 0.3 or 30%".to_owned()),
    }
}

/// Reads a switch.
pub(crate) fn switch(text: &str) -> Result<bool, String> {
    match text.trim().to_lowercase().as_str() {
        "1" | "true" | "yes" | "on" => Ok(true),
        "0" | "false" | "no" | "off" => Ok(false),
        _ => Err(format!("expected true or false (or on or off), not {text:?}")),
    }
}

/// Reads one of a set of words, whatever its case.
pub(crate) fn word<T: FromStr>(text: &str) -> Result<T, T::Err> {
    text.trim().to_lowercase().parse()
}

/// Reads what happens when a subscriber is slow.
pub(crate) fn when_slow(text: &str) -> Result<WhenSlow, String> {
    Value::from(text.trim().to_lowercase()).deserialize().map_err(|_| "expected wait or gap".to_owned())
}

/// Reads a level of the log.
pub(crate) fn level<T: FromStr>(text: &str) -> Result<T, String> {
    let text = if text.trim().eq_ignore_ascii_case("warning") { "warn" } else { text };
    word(text).map_err(|_| "expected error, warn, info, debug or trace".to_owned())
}

/// Reads the address of a node, or its URL.
pub(crate) fn address(text: &str) -> Result<NodeAddr, String> {
    NodeAddr::parse_lenient(text).map_err(|why| why.to_string())
}

/// Reads a path. `~` stands for the home folder, because no shell expands it in a file, in a variable, or after `--option=`.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(expanded)
}

/// Replaces a leading `~` by the home folder.
pub(crate) fn expanded(path: PathBuf) -> PathBuf {
    path.strip_prefix("~").ok().and_then(|rest| Some(std::env::home_dir()?.join(rest))).unwrap_or(path)
}

/// Splits a text at its commas, except for those in double quotes or brackets. The parts are trimmed, and none is empty.
pub(crate) fn parts(text: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut is_quoted = false;
    let mut is_escaped = false;
    let parts = text.split(|letter| {
        match letter {
            _ if std::mem::take(&mut is_escaped) => {}
            '\\' => is_escaped = is_quoted,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '[' | '{' => depth += 1,
            ']' | '}' => depth = depth.saturating_sub(1),
            ',' => return depth == 0,
            _ => {}
        }
        false
    });
    parts.map(str::trim).filter(|part| !part.is_empty()).collect()
}

/// Reads names that are separated by commas. A name in double quotes may contain commas.
pub(crate) fn names(text: &str) -> Result<List<String>, String> {
    let names = parts(text).into_iter().map(|name| serde_json::from_str(name).unwrap_or_else(|_| name.to_owned()));
    let names: Vec<String> = names.collect();
    if names.is_empty() { Err("expected one or more values, separated by commas".to_owned()) } else { Ok(names) }
}

/// Reads values that contain no spaces, such as addresses. Commas or spaces separate them.
pub(crate) fn words<T: FromStr<Err: ToString>>(text: &str) -> Result<List<T>, String> {
    let names = names(text)?;
    let words = names.iter().flat_map(|name| name.split_whitespace());
    words.map(|word| word.parse().map_err(|why: T::Err| why.to_string())).collect()
}

/// Reads the name of one group.
pub(crate) fn group(text: &str) -> Result<Gid, String> {
    match &names(text)?[..] {
        [name] => name.parse::<Gid>().map_err(|why| why.to_string()),
        _ => Err("expected one group; a name with a comma needs double quotes".to_owned()),
    }
}

/// Reads a tag, `NAME=VALUE`. A tag without a value is true. The value is JSON if it can be read as that, and otherwise text. A number
/// that would be shown with other digits is text, too: `1.10` is a version, and `12e45` a hash.
pub(crate) fn tag(text: &str) -> (String, Value) {
    let Some((name, typed)) = text.split_once('=') else { return (text.trim().to_owned(), true.into()) };
    let typed = typed.trim();
    let is_kept = |value: &Value| {
        typed.parse::<f64>().is_err()
            || value.as_f64().is_some_and(|number| number.abs() < MAX_EXACT)
                && serde_json::to_string(value).is_ok_and(|shown| shown == typed)
    };
    let json = wire::decode_plain(typed.as_bytes(), &Limits::default()).ok().filter(is_kept);
    let json = json.filter(|_| super::digits::check(typed).is_ok());
    (name.trim().to_owned(), json.unwrap_or_else(|| typed.into()))
}

/// Splits `zone=b,rack=2` and `ssd,gpu` into their tags. Any other comma is part of a value, as in `ports=80,443`.
pub(crate) fn tag_texts(text: &str) -> Vec<&str> {
    let parts = parts(text);
    // a quoted value can contain further signs
    let signs = |part: &&str| part.split(['"', '[', '{']).next().unwrap_or_default().matches('=').count();
    let is_list = [0, 1].iter().any(|count| parts.iter().all(|part| signs(part) == *count));
    if is_list && !parts.is_empty() { parts } else { vec![text] }
}

/// Reads one or more tags.
pub(crate) fn tags(text: &str) -> Result<List<(String, Value)>, !> {
    let texts = tag_texts(text);
    if texts.len() < parts(text).len() {
        note(&format_args!(
            "{text} is read as one tag; repeat the option for each tag, or put the value in double quotes"
        ));
    }
    Ok(texts.into_iter().map(tag).collect())
}

/// Joins the values of a repeated option, and refuses a name that has two different ones.
pub(crate) fn each_once(option: &str, given: &[List<(String, Value)>]) -> Result<Vec<(String, Value)>, String> {
    let pairs = given.concat();
    for (index, (name, value)) in pairs.iter().enumerate() {
        if pairs[..index].iter().any(|(earlier, other)| earlier == name && other != value) {
            return Err(format!("{option} gives {name} two values, and it can have only one"));
        }
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_a_unit_or_is_in_seconds() {
        for (text, millis) in [
            ("5", 5_000),
            ("0.5", 500),
            ("500ms", 500),
            (" 500 MS\r", 500),
            ("1.5s", 1_500),
            ("1m 5s", 65_000),
            ("2 minutes", 120_000),
        ] {
            assert_eq!(Time::read(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["0", "-1", "soon", "", "1e300", "NaN", "1,5s", "5M"] {
            assert!(Time::read(text).is_err(), "{text}");
        }
        assert!(duration("200", None).unwrap_err().contains("200ms or 200s"));
    }

    #[test]
    fn a_large_number_without_a_unit_gets_a_note() {
        let doubt = |parser: Time, text| parser.doubt(text, Time::read(text).unwrap());
        assert_eq!(
            doubt(TIME, "2200").unwrap(),
            "2200 has no unit, and is read as seconds (36m 40s); write 2200s or 2200ms"
        );
        assert_eq!([doubt(TIME, "5"), doubt(TIME, "2200s"), doubt(TIMEOUT, "30")], [None, None, None]);
        assert!(doubt(TIMEOUT, "5000").is_some());
    }

    #[test]
    fn a_size_is_read_in_the_units_of_people_and_of_kubernetes() {
        for text in ["16777216", "16MiB", " 16 mib", "16Mi"] {
            assert_eq!(size(text), Ok(16 << 20), "{text}");
        }
        assert!(size("1,5MiB").is_err() && size("-1").is_err());
    }

    #[test]
    fn a_share_is_a_fraction_or_a_percentage() {
        assert_eq!(["0.07", "7%", " 7 %", "7.0%"].map(share), [Ok(0.07), Ok(0.07), Ok(0.07), Ok(0.07)]);
        assert!(share("10").unwrap_err().contains("10%"));
        assert!(share("0,1").is_err());
    }

    #[test]
    fn a_list_is_split_at_commas_outside_of_quotes() {
        assert_eq!(names(r#"town, the shop,"a,b","#).unwrap(), ["town", "the shop", "a,b"]);
        assert_eq!(words::<String>("a:1 b:2, [::1]:3").unwrap(), ["a:1", "b:2", "[::1]:3"]);
        assert!(names(" ").is_err() && group("town,shop").is_err());
    }

    #[test]
    fn a_tag_keeps_its_spelling() {
        for (text, expected) in [
            ("v=1.10,sha=12e45", serde_json::json!({"v": "1.10", "sha": "12e45"})),
            ("id=12345678901234567890, zip=01234", serde_json::json!({"id": "12345678901234567890", "zip": "01234"})),
            ("rack = 2, weight=0.5,text=\"2\"", serde_json::json!({"rack": 2, "weight": 0.5, "text": "2"})),
            ("ssd,gpu", serde_json::json!({"ssd": true, "gpu": true})),
            ("list=[1, 2],note=\"a,b=c\"", serde_json::json!({"list": [1, 2], "note": "a,b=c"})),
            ("ports=80,443", serde_json::json!({"ports": "80,443"})),
            ("dn=cn=a,ou=b", serde_json::json!({"dn": "cn=a,ou=b"})),
        ] {
            let tags = Value::Object(tag_texts(text).into_iter().map(tag).collect());
            assert_eq!(serde_json::to_value(tags).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_tilde_is_the_home_folder_only_as_the_first_part_of_a_path() {
        assert_eq!(expanded("~/town.key".into()), std::env::home_dir().unwrap().join("town.key"));
        for path in ["~town", "a/~/b", "-"] {
            assert_eq!(expanded(path.into()), PathBuf::from(path));
        }
    }
}
