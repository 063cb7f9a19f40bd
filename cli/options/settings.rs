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
    path::Path,
};

use chinwag::{
    Value,
    protocol::wire::{self, Limits},
};
use clap::{Arg, ArgAction, Command};
use toml_span::{Span, value::ValueInner};

use crate::options::{files, misspelt, typed::read_json, values};

/// The beginning of the names of the variables.
const PREFIX: &str = "CHINWAG_";

/// The options by which a command reaches a node.
const CONNECTION: [&str; 9] =
    ["connect", "timeout", "json", "all-users", "secret-file", "tls-cert", "tls-key", "tls-ca", "tls-uri"];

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

/// What a file says, by the name of the option.
type File = BTreeMap<String, Entry>;

/// What a file says of one option.
struct Entry {
    /// The key as the file spells it.
    key: String,
    line: usize,
    values: Vec<String>,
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
        let found: BTreeMap<String, OsString> = variables
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value)))
            .filter(|(name, _)| misspelt::without_prefix(name, PREFIX).is_some())
            .map(|(name, value)| (name, unwrapped(value)))
            .filter(|(name, value)| !value.is_empty() && !is_of_kubernetes(name, value))
            .collect();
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
                Some((read(&file, &options)?, file))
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

/// Kubernetes sets `CHINWAG_PORT=tcp://10.0.0.1:8080` in pods beside a Service with the name `chinwag`, and `CHINWAG_HEALTH_PORT` beside
/// `chinwag-health`. The other variables of a Service are close to no setting.
fn is_of_kubernetes(variable: &str, value: &OsStr) -> bool {
    let scheme = value.to_str().and_then(|value| value.split_once("://")).map(|(scheme, _)| scheme);
    variable.ends_with("_PORT") && matches!(scheme, Some("tcp" | "udp" | "sctp"))
}

/// The name of the variable for an option, without its prefix.
fn variable(option: &str) -> String {
    if option == "connect" { "ADDR".to_owned() } else { option.to_uppercase().replace('-', "_") }
}

/// Refuses a variable that is close to one of these settings, unless it is a setting of this or another command.
fn check_spelling(name: &str, settings: &[&Arg], declaration: &Command) -> Result<(), String> {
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
fn in_variable(option: &Arg, value: &OsStr) -> Result<Vec<OsString>, String> {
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

/// Reads a file of settings.
fn read(file: &Path, settings: &[&Arg]) -> Result<File, String> {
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
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    /// A program with a node and a command that asks one.
    #[derive(clap::Parser)]
    #[command(args_conflicts_with_subcommands = true)]
    struct Program {
        #[command(subcommand)]
        _command: Option<Verb>,
        #[command(flatten)]
        _node: crate::options::args::NodeArgs,
    }

    #[derive(clap::Subcommand)]
    enum Verb {
        Ask(crate::verbs::client::ConnectArgs),
    }

    fn gather(typed: &str, variables: &[(&str, &str)]) -> Result<Given, String> {
        let arguments = format!("chinwag {typed}").split_whitespace().map(OsString::from).collect();
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        Given::gather(arguments, variables, Program::command)
    }

    fn setting(given: &Given, name: &str) -> (Option<String>, String) {
        let found = given.settings.iter().find(|setting| setting.name == name).unwrap();
        (found.value.clone(), found.source.clone())
    }

    fn file(name: &str, text: &str) -> String {
        let file = std::env::temp_dir().join(format!("chinwag-{name}-{}.toml", std::process::id()));
        std::fs::write(&file, text).unwrap();
        file.display().to_string()
    }

    #[test]
    fn the_command_line_precedes_the_environment_and_that_a_file() {
        let file = file(
            "order",
            "port = 1\nip = '10.0.0.1'\njoin = ['a:1', 'b:2']\nremote_stop = true\n[tag]\nrow = 'b'\nrack = '7'\n",
        );
        let variables =
            [("CHINWAG_IP", "10.0.0.2"), ("CHINWAG_CLUSTER", "town"), ("CHINWAG_INSECURE", "no"), ("OTHER", "x")];
        let given = gather(&format!("--port 3 --config-file {file}"), &variables).unwrap();
        let owned = |value: &str, source: &str| (Some(value.to_owned()), source.to_owned());
        assert_eq!(setting(&given, "port"), owned("3", "command line"));
        assert_eq!(setting(&given, "ip"), owned("10.0.0.2", "CHINWAG_IP"));
        assert_eq!(setting(&given, "cluster"), owned("town", "CHINWAG_CLUSTER"));
        assert_eq!(setting(&given, "join"), owned("a:1, b:2", &file));
        assert_eq!(setting(&given, "probe-interval"), owned("1000ms", "default"));
        let mut added: Vec<_> =
            given.arguments[1..given.arguments.len() - 4].iter().map(|a| a.to_str().unwrap()).collect();
        added.sort_unstable();
        let expected = [
            "--cluster=town",
            "--ip=10.0.0.2",
            "--join=a:1",
            "--join=b:2",
            "--remote-stop",
            "--tag=rack=\"7\"",
            "--tag=row=b",
        ];
        assert_eq!(added, expected);
    }

    #[test]
    fn a_configuration_precedes_the_environment() {
        let variables = [("CHINWAG_PORT", "1"), ("CHINWAG_DATA_DIR", "state")];
        let given = gather("--config {port:2}", &variables).unwrap();
        assert_eq!(setting(&given, "port"), (Some("2".to_owned()), "--config".to_owned()));
        assert_eq!(given.arguments[1], "--data-dir=state");
        assert_eq!(given.arguments.len(), 4);
    }

    /// Where a setting can come from, in the order of precedence.
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Source {
        TypedArguments,
        Config,
        FedConfig,
        Variable,
        File,
    }

    /// Returns the configuration of a node whose options have these values in these sources.
    fn configured_by(options: &[(Source, &str, &str)]) -> String {
        let mut typed = String::new();
        let mut variables = Vec::new();
        let mut toml = String::new();
        let mut json = Vec::new();
        for (source, name, value) in options {
            let key = IN_CONFIG.iter().find(|(option, _)| option == name).map_or("", |(_, key)| key);
            match (source, value.split_once('=')) {
                (Source::TypedArguments, _) => typed += &format!(" --{name}={value}"),
                (Source::Variable, _) => variables.push((format!("{PREFIX}{}", variable(name)), *value)),
                (Source::File, _) => toml += &format!("{name} = '{value}'\n"),
                (_, Some((tag, value))) => json.push(format!("{key}:{{{tag}:'{value}'}}")),
                (_, None) => json.push(format!("{key}:'{value}'")),
            }
        }
        let json = format!("{{{}}}", json.join(","));
        let has = |source| options.iter().any(|option| option.0 == source);
        typed += &format!(" --config-file {}", file("pairs", &toml));
        typed += &format!(" --config {}", if has(Source::FedConfig) { "-" } else { &json });
        let variables = Vec::from_iter(variables.iter().map(|(name, value)| (name.as_str(), *value)));
        let mut node = <Program as clap::Parser>::parse_from(gather(&typed, &variables).unwrap().arguments)._node;
        node.config = Some(json);
        format!("{:?}", crate::node::configuration(node).unwrap())
    }

    #[test]
    #[cfg_attr(not(feature = "long-tests"), ignore = "long")]
    fn each_setting_holds_beside_any_other_source_and_yields_to_those_above_its_own() {
        use Source::{Config, FedConfig, File, TypedArguments, Variable};
        let table = [
            ("ip", "127.0.0.2", "127.0.0.3"),
            ("port", "1", "2"),
            ("advertise", "a:1", "b:2"),
            ("join", "a:1", "b:2"),
            ("group", "a", "b"),
            ("tag", "rack=a", "rack=b"),
            ("cluster", "a", "b"),
            ("zone", "a", "b"),
            ("membership", "off", "on"),
            ("probe-interval", "200ms", "300ms"),
            ("data-dir", "a", "b"),
            ("min-members", "2", "3"),
        ];
        assert!(IN_CONFIG.iter().all(|(option, _)| table.iter().any(|(name, ..)| name == option)));
        let sources = [TypedArguments, Config, FedConfig, Variable, File];
        let pairs =
            (0..sources.len()).flat_map(|one| sources[one + 1..].iter().map(move |lower| (sources[one], *lower)));
        for (upper, lower) in pairs.filter(|pair| *pair != (Config, FedConfig)) {
            for (name, value, other) in table {
                let can_set = |source| {
                    ![Config, FedConfig].contains(&source) || IN_CONFIG.iter().any(|(option, _)| *option == name)
                };
                let (beside, its_value) = if name == "port" { ("cluster", "a") } else { ("port", "1") };
                for (own, further) in [(upper, lower), (lower, upper)].into_iter().filter(|(own, _)| can_set(*own)) {
                    let both = configured_by(&[(own, name, value), (further, beside, its_value)]);
                    let typed = configured_by(&[(TypedArguments, name, value), (TypedArguments, beside, its_value)]);
                    assert_eq!(both, typed, "{name} from {own:?} beside {further:?}");
                }
                // flags add to the seeds and the groups of a configuration
                let adds = upper == TypedArguments
                    && [Config, FedConfig].contains(&lower)
                    && ["join", "group"].contains(&name);
                if can_set(upper) && can_set(lower) && !adds {
                    let both = configured_by(&[(upper, name, value), (lower, name, other)]);
                    assert_eq!(
                        both,
                        configured_by(&[(TypedArguments, name, value)]),
                        "{name} from {upper:?} and {lower:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_command_that_asks_a_node_is_told_which_by_the_environment() {
        let variables = [("CHINWAG_ADDR", "10.0.0.1:8080"), ("CHINWAG_PORT", "1")];
        assert_eq!(
            gather("ask --json", &variables).unwrap().arguments,
            ["chinwag", "ask", "--connect=10.0.0.1:8080", "--json"]
        );
        assert_eq!(gather("ask --connect a:1", &variables).unwrap().arguments.len(), 4);
    }

    #[test]
    fn what_kubernetes_says_of_a_service_is_no_port() {
        let given = gather("", &[("CHINWAG_PORT", "tcp://10.0.0.1:8080")]).unwrap();
        assert_eq!(given.arguments, ["chinwag"]);
    }

    #[test]
    fn a_mistake_in_a_file_is_reported_with_its_line() {
        for (name, text, says) in [
            ("unknown", "port = 1\nprot = 2\n", "line 2: there is no setting \"prot\"; did you mean \"port\"?"),
            ("syntax", "port = 1\nip = \n", "line 2"),
            ("unit", "port = 1\nprobe-interval = 200ms\n", "line 2: invalid number (in the setting probe-interval)"),
            ("list", "join = [\n  'a:1',\n  'b:2' 'c:3',\n]\n", "(in the setting join)"),
            ("inner", "[tag]\nrack = 1\nports = [1]\n", "line 3: tag.ports cannot have this value"),
            ("folder", "store = false\n", "line 1: store cannot have this value"),
            ("twice", "max-calls = 1\nmax_calls = 2\n", "line 2: max_calls is the same setting as max-calls in line 1"),
            ("kind", "insecure = 'perhaps'\n", "line 1: insecure cannot have this value"),
        ] {
            let why = gather(&format!("--config-file {}", file(name, text)), &[]).unwrap_err();
            assert!(why.contains(says), "{text}: {why}");
        }
        assert!(gather("--config-file /no/such/file", &[]).unwrap_err().contains("/no/such/file"));
        assert!(
            gather("", &[("CHINWAG_INSECURE", "perhaps")])
                .unwrap_err()
                .contains("CHINWAG_INSECURE: expected true or false")
        );
    }

    #[test]
    fn a_setting_is_the_same_on_the_command_line_in_the_environment_and_in_a_file() {
        let configured = |typed: &str, variables: &[(&str, &str)]| {
            let program = <Program as clap::Parser>::parse_from(gather(typed, variables).unwrap().arguments);
            format!("{:?}", crate::node::configuration(program._node).unwrap())
        };
        let clean = "--group town --group shop --join a:1 --join b:2 --probe-interval 500 --tag v=\"1.10\" --tag list=\"a,b\" \
                     --insecure --membership off --scripts off";
        let clean = configured(clean, &[]);
        let typed = "--group town,shop --join http://a:1/,b:2 --probe-interval 500ms --tag v=1.10,list=\"a,b\" --insecure \
                     --membership false --scripts OFF";
        assert_eq!(configured(typed, &[]), clean);
        let variables = [
            ("CHINWAG_GROUP", "\"town, shop,\""),
            ("CHINWAG_JOIN", "a:1 b:2"),
            ("CHINWAG_PROBE_INTERVAL", "0.5s\r"),
            ("CHINWAG_TAG", "v=1.10,list=\"a,b\""),
            ("CHINWAG_INSECURE", "Yes"),
            ("CHINWAG_MEMBERSHIP", "0"),
            ("CHINWAG_SCRIPTS", "'off'"),
        ];
        assert_eq!(configured("", &variables), clean);
        let saved = "\u{feff}group = 'town,shop'\r\njoin = ['http://a:1', 'b:2']\r\nprobe_interval = '500 ms'\r\ninsecure = 'yes'\r\n\
                     membership = false\r\nscripts = 'Off'\r\n[tag]\r\nv = 1.10 # a version\r\nlist = 'a,b'\r\n";
        assert_eq!(configured(&format!("--config-file {}", file("spellings", saved)), &[]), clean);
    }

    #[test]
    fn a_name_that_looks_like_a_number_keeps_its_spelling() {
        for (line, name, value) in [
            ("zone = 1.10 # a comment", "zone", "1.10"),
            ("zone = 1e3", "zone", "1e3"),
            ("zone = 1.0e+3", "zone", "1.0e+3"),
            ("zone = true", "zone", "true"),
            ("cluster = 2024_01", "cluster", "2024_01"),
            ("group = [0x1F, 2.0, +3]", "group", "0x1F, 2.0, +3"),
            ("max-calls = 1_000", "max-calls", "1000"),
            ("port = 8_080", "port", "8080"),
            ("scripts = false", "scripts", "off"),
            ("insecure = 1", "insecure", "true"),
        ] {
            let given = gather(&format!("--config-file {}", file("names", line)), &[]).unwrap();
            assert_eq!(setting(&given, name).0.as_deref(), Some(value), "{line}");
        }
    }

    #[test]
    fn a_mistyped_variable_is_told_from_those_of_other_programs() {
        for (meant, names) in [
            (
                "SECRET_FILE",
                "SECRETS_FILE SECRETFILE secret_file SECRET-FILE _SECRET_FILE SECERTS_FILE SECRET SECRET_PATH",
            ),
            ("DATA_DIR", "DATADIR DATA_DRI DATA DATA_DIRECTORY DATA_PATH"),
            ("TOOL_SECRET_FILE", "TOOLS_SECRET_FILE TOOL_SECRET"),
            ("CONFIG_FILE", "CONFIGFILE CONFIG_PATH"),
            ("TLS_KEY", "TLS_KEY_FILE TLSKEY"),
            ("STORE", "STORE_DIR"),
            ("GROUP", "GROUPS"),
            ("TAG", "TAGS"),
            ("PORT", "port PROT"),
            ("LOG_LEVEL", "LOGLEVEL"),
        ] {
            for name in names.split(' ') {
                let variables = [(format!("{PREFIX}{name}").into(), "1".into())];
                let why =
                    Given::gather(vec!["chinwag".into()], variables.into_iter(), crate::Cli::command).unwrap_err();
                assert!(why.contains(&format!("did you mean {PREFIX}{meant}?")), "{name}: {why}");
            }
        }
        for name in ["chinwag_secret_file", "CHINWAGSECRET_FILE", "CHINWAG-SECRET-FILE", "CHINWG_SECRET_FILE"] {
            assert!(gather("", &[(name, "key")]).unwrap_err().contains("CHINWAG_SECRET_FILE?"), "{name}");
        }
        for name in "ID HOME BIN VERSION LOG DATE HOST NODE URL PID PORT2 PORT_2 ADDR TIMEOUT SERVICE_HOST".split(' ') {
            assert_eq!(gather("", &[(&format!("{PREFIX}{name}"), "1")]).unwrap().arguments, ["chinwag"], "{name}");
        }
        assert_eq!(gather("", &[("CHINWAG2_PORT", "1"), ("CHINWAG", "1")]).unwrap().arguments, ["chinwag"]);
    }

    #[test]
    fn a_command_refuses_only_the_mistyped_variables_that_it_would_read() {
        for name in ["CHINWAG_CONNECT", "CHINWAG_ADRR"] {
            assert!(gather("ask", &[(name, "a:1")]).unwrap_err().contains("CHINWAG_ADDR?"), "{name}");
        }
        assert!(gather("ask", &[("CHINWAG_DATADIR", "data"), ("CHINWAG_TOOL_SECRET_FILE", "key")]).is_ok());
    }

    #[test]
    fn a_setting_below_the_head_of_a_table_is_told_from_a_tag() {
        let read = |text: String| gather(&format!("--config-file {}", file("below", &text)), &[]);
        for line in [
            "zone = 'b'",
            "secret = 's'",
            "datadir = 'd'",
            "Secrets_File = 's'",
            "'secret-path' = 's'",
            "join = ['a:1']",
        ] {
            let why = read(format!("[tag]\nrack = 1\n  {line}\n")).unwrap_err();
            assert!(why.contains("line 3") && why.contains("stands below [tag]"), "{line}: {why}");
        }
        for name in
            ["id", "role", "sort", "zones", "data", "storage", "region", "version", "max-players", "instance-type"]
        {
            assert!(read(format!("[tag]\n{name} = 'a'\n")).is_ok(), "{name}");
        }
        for text in ["tag = { zone = 'b' }", "tag.zone = 'b'"] {
            assert_eq!(setting(&read(text.to_owned()).unwrap(), "tag").0.as_deref(), Some("zone=b"), "{text}");
        }
    }
}
