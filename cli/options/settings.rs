//! Where the options of a node come from.
//!
//! ```text
//! --probe-interval 200            on the command line
//! --config '{port: 8080}'         on the command line, for what such a configuration can say
//! CHINWAG_PROBE_INTERVAL=200      in the environment; several values are separated by commas
//! probe-interval = 200            in the TOML file that --config-file names
//! otherwise                       the default
//! ```
//!
//! Each of these takes precedence over those below it. What the environment and the file say is put into the arguments before they are
//! parsed, so that every option is declared once and checked in one way. The options by which other commands reach a node can also be in
//! the environment, where `--connect` is `CHINWAG_ADDR`.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
};

use chinwag::{
    Value,
    protocol::wire::{self, Limits},
};
use clap::{Arg, Command};

use crate::options::{
    config_file::{self, Entry},
    typed::read_json,
    values,
    variables::{CONNECTION, PREFIX, check_spelling, found_in, in_variable, variable},
};

/// The options that `--config` can contain, and their keys there.
const IN_CONFIG: [(&str, &str); 9] = [
    ("ip", "ip"),
    ("port", "port"),
    ("advertise", "advertise"),
    ("join", "join"),
    ("group", "groups"),
    ("tag", "tags"),
    ("cluster", "cluster"),
    ("zone", "inZone"),
    ("membership", "membership"),
];

/// The options that are neither in the environment nor in a file.
const COMMAND_LINE_ONLY: [&str; 6] = ["check", "help", "version", "beneath-config", "kept-links", "end-with-stdin"];

/// An option, its value in effect, and where that comes from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    pub(crate) source: String,
    /// Where to correct a value that was not typed, such as `port is set in node.toml, line 3`.
    pub(crate) place: Option<String>,
}

/// The arguments of the program with what the environment and a file add, and the settings of a node.
#[derive(Debug, Default)]
pub(crate) struct Given {
    pub(crate) arguments: Vec<OsString>,
    pub(crate) settings: Vec<Setting>,
}

impl Given {
    /// Adds what the environment and a file say to the arguments. The declaration of the arguments is made only if it is needed.
    ///
    /// # Errors
    /// Why a variable or the file is not valid.
    pub(crate) fn gather(
        arguments: Vec<OsString>,
        variables: impl Iterator<Item = (OsString, OsString)>,
        declaration: impl FnOnce() -> Command,
    ) -> Result<Given, String> {
        let found = found_in(variables);
        let asks = |argument: &OsString| {
            let argument = argument.to_string_lossy();
            argument == "config" || argument.starts_with("--config-file")
        };
        if found.is_empty() && !arguments.iter().any(asks) {
            return Ok(Given { arguments, settings: Vec::new() });
        }
        let declaration = declaration();
        let (command, place) = called(&declaration, &arguments);
        // the options of the whole program are also those of each command
        let is_program = place == 1;
        let shared = declaration.get_arguments().filter(|option| !is_program && option.is_global_set()).cloned();
        let command = &command.clone().args(shared);
        let typed = TypedArguments(arguments.get(place..).unwrap_or_default());
        let is_node = command.get_arguments().any(|option| option.get_long() == Some("config-file"));
        let options = settings_of(command, is_node);
        for name in found.keys() {
            check_spelling(name, &options, &declaration)?;
        }
        let variables: BTreeMap<&str, OsString> =
            found.iter().filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?, value.clone()))).collect();
        let file = match typed
            .values(&["config-file"])
            .or_else(|| variables.get("CONFIG_FILE").map(|file| vec![file.clone()]))
        {
            Some(files) if is_node => {
                let file = values::expanded(files.first().cloned().unwrap_or_default().into());
                Some((config_file::read(&file, &options)?, file))
            }
            _ => None,
        };
        let config = typed.values(&["config"]).and_then(|texts| texts.first().cloned());
        let is_fed = config.as_ref().is_some_and(|text| text == "-");
        let config = config.map(|text| configuration(&text.to_string_lossy()));
        let mut added = Vec::new();
        let mut settings = Vec::new();
        if let Some(file) = variables.get("CONFIG_FILE")
            && is_node
            && typed.values(&["config-file"]).is_none()
        {
            added.push([OsStr::new("--config-file"), file].join(OsStr::new("=")));
        }
        for option in options {
            let Some(name) = option.get_long().filter(|name| *name != "config-file") else { continue };
            let names = [vec![name], option.get_all_aliases().unwrap_or_default()].concat();
            let key = IN_CONFIG.iter().find(|(option, _)| *option == name).map(|(_, key)| *key);
            let configured = key.and_then(|key| config.as_ref()?.get(key));
            if is_fed && key.is_some() && typed.values(&names).is_none() {
                // standard input has not been read yet
                added.push(format!("--beneath-config={name}").into());
            }
            let variable = variable(name);
            let mut place = None;
            let (values, source) = if let Some(values) = typed.values(&names) {
                (Some(values), "command line".to_owned())
            } else if let Some(value) = configured {
                (Some(vec![value.into()]), "--config".to_owned())
            } else if let Some(value) = variables.get(variable.as_str()) {
                let values = in_variable(option, value).map_err(|why| format!("{PREFIX}{variable}: {why}"))?;
                added.extend(written(option, name, &values));
                place = Some(format!("it is set in {PREFIX}{variable}"));
                (Some(values), format!("{PREFIX}{variable}"))
            } else if let Some((Entry { key, line, values }, file)) =
                file.as_ref().and_then(|(said, file)| Some((said.get(name)?, file)))
            {
                let values: Vec<OsString> = values.iter().map(OsString::from).collect();
                added.extend(written(option, name, &values));
                place = Some(format!("{key} is set in {}, line {line}", file.display()));
                (Some(values), file.display().to_string())
            } else {
                (None, String::new())
            };
            let shown = values.filter(|values| !values.is_empty());
            let shown = shown.map(|values| values.join(OsStr::new(", ")).to_string_lossy().into_owned());
            settings.push(match shown {
                Some(value) => Setting { name: name.to_owned(), value: Some(value), source, place },
                None => {
                    Setting { name: name.to_owned(), value: default(option), source: "default".to_owned(), place: None }
                }
            });
        }
        let mut arguments = arguments;
        arguments.splice(place..place, added);
        Ok(Given { arguments, settings })
    }
}

/// The command that the arguments name, and the place of its own arguments.
fn called<'a>(declaration: &'a Command, arguments: &[OsString]) -> (&'a Command, usize) {
    let mut command = declaration;
    let mut place = 1;
    while let Some(next) = arguments.get(place).and_then(|name| command.find_subcommand(name)) {
        command = next;
        place += 1;
    }
    (command, place.min(arguments.len()))
}

/// Returns the options of a command that the environment can set. A file can set those of a node, except `--config-file`.
fn settings_of(command: &Command, is_node: bool) -> Vec<&Arg> {
    let is_setting = |option: &&Arg| match option.get_long() {
        None => false,
        Some(name) if COMMAND_LINE_ONLY.contains(&name) => false,
        // the prompt's --connect replaces its own node
        Some(name) if is_node => name != "connect",
        Some(name) => CONNECTION.contains(&name) || option.is_global_set(),
    };
    command.get_arguments().filter(is_setting).collect()
}

/// What was typed on the command line.
struct TypedArguments<'a>(&'a [OsString]);

impl TypedArguments<'_> {
    /// The values of an option with one of these names; `true` if it stands alone.
    fn values(&self, names: &[&str]) -> Option<Vec<OsString>> {
        let mut values = Vec::new();
        let mut arguments = self.0.iter().take_while(|argument| *argument != "--").peekable();
        while let Some(argument) = arguments.next() {
            let argument = argument.to_string_lossy();
            let Some(typed) = argument.strip_prefix("--") else { continue };
            let (name, value) = typed.split_once('=').map_or((typed, None), |(name, value)| (name, Some(value)));
            if names.contains(&name) {
                let next = arguments.peek().filter(|next| !next.to_string_lossy().starts_with("--"));
                values.push(
                    value.map(OsString::from).or_else(|| next.map(|next| (*next).clone())).unwrap_or("true".into()),
                );
            }
        }
        (!values.is_empty()).then_some(values)
    }
}

/// An option as it is typed, once for each value.
fn written(option: &Arg, name: &str, values: &[OsString]) -> Vec<OsString> {
    let write = |value: &OsString| {
        let mut argument = OsString::from(format!("--{name}"));
        if option.get_action().takes_values() {
            argument.push("=");
            argument.push(value);
        }
        argument
    };
    values.iter().map(write).collect()
}

/// What `--config` says, by key. A text that cannot be read is refused later, with the reason.
fn configuration(text: &str) -> BTreeMap<String, String> {
    let value = wire::decode(text.as_bytes(), &Limits::default()).ok().or_else(|| read_json(text).ok());
    let shown = |value: &Value| match value {
        Value::String(text) => text.to_string(),
        value => serde_json::to_string(value).unwrap_or_default(),
    };
    let entries = value.as_ref().and_then(Value::as_object).into_iter().flat_map(|object| object.iter());
    entries.map(|(key, value)| (key.to_owned(), shown(value))).collect()
}

/// Returns the options that the text of `--config` sets.
pub(crate) fn set_by(config: &str) -> Vec<&'static str> {
    let config = configuration(config);
    IN_CONFIG.into_iter().filter(|(_, key)| config.contains_key(*key)).map(|(option, _)| option).collect()
}

/// The default of an option. Some are only in the help, because the library decides them.
fn default(option: &Arg) -> Option<String> {
    if !option.get_action().takes_values() {
        return Some("false".to_owned());
    }
    let declared = option.get_default_values().first().map(|value| value.to_string_lossy().into_owned());
    let explained = || {
        let help = option.get_help()?.to_string();
        let (_, default) = help.rsplit_once("[default: ")?;
        Some(default.split(']').next()?.to_owned())
    };
    declared.or_else(explained)
}

#[cfg(test)]
mod tests;
