//! Reads the settings in the environment, and refuses variables that are misspelt.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
};

use clap::{Arg, ArgAction, Command};

use crate::options::{misspelt, values};

/// The beginning of the names of the variables.
pub(super) const PREFIX: &str = "CHINWAG_";

/// The options by which a command reaches a node.
pub(super) const CONNECTION: [&str; 9] =
    ["connect", "timeout", "json", "all-users", "secret-file", "tls-cert", "tls-key", "tls-ca", "tls-uri"];

/// Returns the variables that have a value, and whose names begin with the prefix or with something close to it.
pub(super) fn found_in(environment: impl Iterator<Item = (OsString, OsString)>) -> BTreeMap<String, OsString> {
    environment
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value)))
        .filter(|(name, _)| misspelt::without_prefix(name, PREFIX).is_some())
        .map(|(name, value)| (name, unwrapped(value)))
        .filter(|(name, value)| !value.is_empty() && !is_of_kubernetes(name, value))
        .collect()
}

/// Kubernetes sets `CHINWAG_PORT=tcp://10.0.0.1:8080` in pods beside a Service with the name `chinwag`, and `CHINWAG_HEALTH_PORT` beside
/// `chinwag-health`. The other variables of a Service are close to no setting.
fn is_of_kubernetes(variable: &str, value: &OsStr) -> bool {
    let scheme = value.to_str().and_then(|value| value.split_once("://")).map(|(scheme, _)| scheme);
    variable.ends_with("_PORT") && matches!(scheme, Some("tcp" | "udp" | "sctp"))
}

/// The name of the variable for an option, without its prefix.
pub(super) fn variable(option: &str) -> String {
    if option == "connect" { "ADDR".to_owned() } else { option.to_uppercase().replace('-', "_") }
}

/// Refuses a variable that is close to one of these settings, unless it is a setting of this or another command.
pub(super) fn check_spelling(name: &str, settings: &[&Arg], declaration: &Command) -> Result<(), String> {
    let mut options = declaration.get_arguments().filter_map(Arg::get_long).chain(CONNECTION);
    if name.strip_prefix(PREFIX).is_some_and(|name| options.any(|option| variable(option) == name)) {
        return Ok(());
    }
    let meant = misspelt::without_prefix(name, PREFIX).and_then(|name| misspelt::of_variable(name, settings, variable));
    match meant.map(|option| format!("{PREFIX}{}", variable(option))) {
        Some(meant) if meant != name => {
            Err(format!("the variable {name} is not a setting; did you mean {meant}? Otherwise unset or rename it"))
        }
        _ => Ok(()),
    }
}

/// The value of a variable without white space and quotes around it, which files of variables leave there.
fn unwrapped(value: OsString) -> OsString {
    let Some(text) = value.to_str().map(str::trim) else { return value };
    let inner = |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner: &&str| !inner.contains(quote));
    inner('"').or_else(|| inner('\'')).unwrap_or(text).into()
}

/// The values in a variable.
pub(super) fn in_variable(option: &Arg, value: &OsStr) -> Result<Vec<OsString>, String> {
    let text = value.to_string_lossy();
    match option.get_action() {
        ArgAction::SetTrue => Ok(values::switch(&text)?.then(|| "true".into()).into_iter().collect()),
        // a command can have commas
        ArgAction::Append if option.get_long() == Some("offer") => Ok(text.lines().map(OsString::from).collect()),
        // a variable cannot be repeated, so every comma separates
        ArgAction::Append => Ok(values::parts(&text).into_iter().map(OsString::from).collect()),
        _ => Ok(vec![value.to_owned()]),
    }
}
