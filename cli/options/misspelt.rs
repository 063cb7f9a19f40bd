//! Tells a name that was meant as a setting from one that has another purpose.
//!
//! An unknown option is always an error. An unknown variable or tag is not, because scripts use the prefix `CHINWAG_` too, and a tag can
//! have any name. But a node that ignores `CHINWAG_SECRETS_FILE` runs without its secret. So these names count as a setting's:
//!
//! | the name differs | example |
//! |---|---|
//! | in its case or its separators | `DATADIR`, `Secret_File` |
//! | in one letter, or in two if the setting has a long name | `PROT`, `SECERTS_FILE` |
//! | in its last word, which says that the value is a path | `SECRET`, `DATA_PATH`, `TLS_KEY_FILE` |

use clap::Arg;

/// The last words of names whose values are paths.
const PATH_WORDS: [&str; 5] = ["file", "path", "directory", "dir", "folder"];

/// A tag of one word with fewer letters is only mistaken for the setting of the same name. Many short words are close to a setting:
/// `sort`, `zones`, `data`. The exception is `secret`, because every member gets a node's tags.
const MIN_MISSPELT_TAG: usize = 8;

/// Returns the setting that a variable is close to. `name` has no prefix, and `variable` returns the name that a setting should have.
pub(super) fn of_variable<'a>(name: &str, settings: &[&'a Arg], variable: fn(&str) -> String) -> Option<&'a str> {
    let name = letters(name);
    let distances = settings.iter().filter_map(|setting| {
        let option = setting.get_long()?;
        // `--connect` has a variable of another name, and either may be misspelt
        let spellings = [letters(option), letters(&variable(option))];
        Some((spellings.iter().filter_map(|known| distance(&name, known, is_path(setting))).min()?, option))
    });
    distances.min().map(|(_, option)| option)
}

/// Returns the setting that the name of a tag is close to.
pub(super) fn of_tag<'a>(name: &str, settings: &[&'a Arg]) -> Option<&'a str> {
    let is_short_word = name.len() < MIN_MISSPELT_TAG && !name.contains(['-', '_']) && letters(name) != "secret";
    of_variable(name, settings, str::to_owned).filter(|option| !is_short_word || letters(option) == letters(name))
}

/// Returns the name of a variable without its prefix, also if that is misspelt.
pub(super) fn without_prefix<'a>(variable: &'a str, prefix: &str) -> Option<&'a str> {
    let prefix = letters(prefix);
    match variable.split_once(['_', '-']) {
        // scripts number their variables, as in `CHINWAG2_PORT`
        Some((first, _)) if is_numbered(first) => None,
        Some((first, rest)) if strsim::osa_distance(&letters(first), &prefix) <= 1 => Some(rest),
        _ => {
            let (first, rest) = variable.split_at_checked(prefix.len())?;
            first.eq_ignore_ascii_case(&prefix).then_some(rest)
        }
    }
}

/// Returns by how many edits a name differs from a known one, if it is close to that.
fn distance(name: &str, known: &str, is_path: bool) -> Option<usize> {
    // these bounds are guesses
    let most = match known.len() {
        ..=2 => 0,
        3..=9 => 1,
        _ => 2,
    };
    let edits = strsim::osa_distance(name, known);
    let is_close = edits <= most || is_path && stem(name) == stem(known);
    (is_close && !is_numbered(name)).then_some(edits)
}

fn is_numbered(name: &str) -> bool {
    name.ends_with(|last: char| last.is_ascii_digit())
}

fn is_path(setting: &Arg) -> bool {
    setting.get_value_names().unwrap_or_default().iter().any(|kind| kind == "FILE" || kind == "DIR")
}

/// Returns a name in lower case, without separators.
fn letters(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns what a path is for: `secret` for `secretfile`, `secretspath` and `secret`.
fn stem(name: &str) -> &str {
    PATH_WORDS.iter().find_map(|word| name.strip_suffix(word)).unwrap_or(name).trim_end_matches('s')
}
