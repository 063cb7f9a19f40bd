//! Reads the TOML file of `--config-file`, and turns its values into the texts that a person would type.

use std::{collections::BTreeMap, path::Path};

use chinwag::Value;
use clap::Arg;
use toml_span::{Span, value::ValueInner};

use crate::options::{files, misspelt, values};

/// What a file says, by the name of the option.
pub(super) type File = BTreeMap<String, Entry>;

/// What a file says of one option.
pub(super) struct Entry {
    /// The key as the file spells it.
    pub key: String,
    pub line: usize,
    pub values: Vec<String>,
}

/// Reads a file of settings.
pub(super) fn read(file: &Path, settings: &[&Arg]) -> Result<File, String> {
    let shown = file.display();
    let text = files::text(file)?;
    let place = |byte: usize| text.get(..byte).map_or(1, |before| before.matches('\n').count() + 1);
    let parsed = toml_span::parse(&text).map_err(|why| {
        let line = place(why.span.start);
        let key = key_at(&text, line).map(|key| format!(" (in the setting {key})"));
        format!("{shown}, line {line}: {why}{}", key.unwrap_or_default())
    })?;
    let known =
        Vec::from_iter(settings.iter().filter_map(|option| option.get_long()).filter(|name| *name != "config-file"));
    let mut said = File::new();
    for (key, value) in parsed.as_table().into_iter().flatten() {
        let name = key.name.replace('_', "-");
        let line = place(key.span.start);
        let option = match settings.iter().find(|option| option.get_long() == Some(&name)) {
            Some(option) if known.contains(&name.as_str()) => option,
            _ => {
                let nearest = known.iter().min_by_key(|known| strsim::osa_distance(known, &name)).unwrap_or(&"port");
                return Err(format!(
                    "{shown}, line {line}: there is no setting {:?}; did you mean {nearest:?}?",
                    key.name
                ));
            }
        };
        for inner in value.as_table().into_iter().flat_map(|table| table.keys()) {
            if is_below_head(inner, value, &text)
                && let Some(meant) = misspelt::of_tag(&inner.name, settings)
            {
                return Err(format!(
                    "{shown}, line {}: {inner} stands below [{key}], so it does not set {meant}; write {meant} above that line, or \
                     write the table as {key} = {{ {inner} = … }} if it belongs there",
                    place(inner.span.start),
                    inner = inner.name,
                    key = key.name,
                ));
            }
        }
        let values = texts(option, value, &text).map_err(|refused| {
            let mut inner = value.as_table().into_iter().flatten().filter(|(_, inner)| inner.span == refused);
            let inner = inner.next().map(|(inner, _)| format!(".{}", inner.name)).unwrap_or_default();
            format!("{shown}, line {}: {}{inner} cannot have this value", place(refused.start).max(line), key.name)
        })?;
        if let Some(other) = said.insert(name, Entry { key: key.name.to_string(), line, values }) {
            return Err(format!(
                "{shown}, line {line}: {} is the same setting as {} in line {}",
                key.name, other.key, other.line
            ));
        }
    }
    Ok(said)
}

/// Returns whether a key belongs to a table only because it follows the head of that table.
fn is_below_head(key: &toml_span::value::Key<'_>, table: &toml_span::Value<'_>, text: &str) -> bool {
    let is_inline = text.get(table.span.start..).is_some_and(|table| table.starts_with('{'));
    let before = text.get(..key.span.start).unwrap_or_default();
    let begins_line =
        before.rsplit('\n').next().is_some_and(|indent| indent.trim_matches([' ', '\t', '"', '\'']).is_empty());
    !is_inline && begins_line
}

/// Returns the key that a line of TOML belongs to. A list can begin in an earlier line.
fn key_at(text: &str, line: usize) -> Option<&str> {
    let is_bare = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let lines = Vec::from_iter(text.lines().take(line).map(str::trim));
    let key_of = |line: &'_ str| {
        let length = line.find(|letter| !is_bare(letter)).unwrap_or(line.len());
        line.starts_with(|letter: char| letter.is_ascii_alphabetic()).then_some(length)
    };
    // the head of a table belongs to no key before it
    lines.into_iter().rev().take_while(|line| !line.starts_with('[')).find_map(|line| line.get(..key_of(line)?))
}

/// The texts that a person would type for a value of the file with this text, or the place of a part that has none.
fn texts(option: &Arg, value: &toml_span::Value<'_>, source: &str) -> Result<Vec<String>, Span> {
    let text = |value: &toml_span::Value<'_>| scalar(option, value, source).ok_or(value.span);
    if !option.get_action().takes_values() {
        let on = values::switch(&text(value)?).map_err(|_| value.span)?;
        return Ok(on.then(|| "true".to_owned()).into_iter().collect());
    }
    if let Some(list) = value.as_array() {
        return list.iter().map(text).collect();
    }
    if let Some(table) = value.as_table() {
        return table
            .iter()
            .map(|(name, value)| Ok(format!("{}={}", name.name, tag(value, source).ok_or(value.span)?)))
            .collect();
    }
    Ok(vec![text(value)?])
}

/// The text of a single value. An option that takes a name gets what the file spells: the zone `1.10` is not the zone `1.1`.
fn scalar(option: &Arg, value: &toml_span::Value<'_>, source: &str) -> Option<String> {
    let kind = option.get_value_names().and_then(<[_]>::first).map_or("", |kind| kind.as_str());
    let is_number = ["N", "PORT", "BYTES", "TIME"].contains(&kind);
    match value.as_ref() {
        ValueInner::String(text) => Some(text.to_string()),
        ValueInner::Integer(number) if is_number => Some(number.to_string()),
        ValueInner::Float(number) if is_number => Some(number.to_string()),
        // such as --membership and --scripts
        ValueInner::Boolean(on) if kind.split('|').any(|word| word == "off") => {
            Some(if *on { "on" } else { "off" }.to_owned())
        }
        // `store = false` must not make a folder of that name
        ValueInner::Boolean(_) if ["FILE", "DIR"].contains(&kind) => None,
        ValueInner::Array(_) | ValueInner::Table(_) => None,
        _ => spelled(value, source),
    }
}

fn spelled(value: &toml_span::Value<'_>, source: &str) -> Option<String> {
    source.get(value.span.start..value.span.end).map(str::to_owned)
}

/// The value of a tag as it is typed. Text that would be read as something else is quoted, and `1.10` keeps its digits.
fn tag(value: &toml_span::Value<'_>, source: &str) -> Option<String> {
    match value.as_ref() {
        ValueInner::String(text)
            if text.contains(',') || values::tag(&format!("={text}")).1 != Value::from(&**text) =>
        {
            serde_json::to_string(&**text).ok()
        }
        ValueInner::String(text) => Some(text.to_string()),
        ValueInner::Integer(number) => Some(number.to_string()),
        ValueInner::Float(_) | ValueInner::Boolean(_) => spelled(value, source),
        ValueInner::Array(_) | ValueInner::Table(_) => None,
    }
}
