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

use crate::{files, typed::read_json};

/// The beginning of the names of the variables.
const PREFIX: &str = "CHINWAG_";

/// The options by which a command reaches a node.
const CONNECTION: [&str; 8] = ["connect", "timeout", "json", "secret-file", "tls-cert", "tls-key", "tls-ca", "tls-uri"];

/// The options that `--config` can contain, and their keys there.
const IN_CONFIG: [(&str, &str); 8] = [
    ("ip", "ip"),
    ("port", "port"),
    ("advertise", "advertise"),
    ("join", "join"),
    ("group", "groups"),
    ("tag", "tags"),
    ("cluster", "cluster"),
    ("membership", "membership"),
];

/// The options that are neither in the environment nor in a file.
const TYPED: [&str; 4] = ["help", "version", "config-file", "end-with-stdin"];

/// An option, its value in effect, and where that comes from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    pub(crate) source: String,
}

/// The arguments of the program with what the environment and a file add, and the settings of a node.
#[derive(Debug, Default)]
pub(crate) struct Given {
    pub(crate) arguments: Vec<OsString>,
    pub(crate) settings: Vec<Setting>,
}

/// What a file says, by the name of the option.
type File = BTreeMap<String, Vec<String>>;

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
        let variables: BTreeMap<String, OsString> = variables
            .filter_map(|(name, value)| Some((name.to_str()?.strip_prefix(PREFIX)?.to_owned(), value)))
            .filter(|(_, value)| !value.is_empty())
            .collect();
        let asks = |argument: &OsString| {
            let argument = argument.to_string_lossy();
            argument == "config" || argument.starts_with("--config-file")
        };
        if variables.is_empty() && !arguments.iter().any(asks) {
            return Ok(Given { arguments, settings: Vec::new() });
        }
        let declaration = declaration();
        let (command, place) = called(&declaration, &arguments);
        // the options of the whole program are also those of each command
        let is_program = place == 1;
        let shared = declaration.get_arguments().filter(|option| !is_program && option.is_global_set()).cloned();
        let command = &command.clone().args(shared);
        let typed = Typed(arguments.get(place..).unwrap_or_default());
        let is_node = command.get_arguments().any(|option| option.get_long() == Some("config-file"));
        let file = match typed
            .values(&["config-file"])
            .or_else(|| variables.get("CONFIG_FILE").map(|file| vec![file.clone()]))
        {
            Some(files) if is_node => {
                let file = Path::new(files.first().map_or(OsStr::new(""), OsString::as_os_str)).to_owned();
                Some((read(&file, command)?, file))
            }
            _ => None,
        };
        let config = typed.values(&["config"]).and_then(|texts| texts.first().cloned());
        let config = config.map(|text| configuration(&text.to_string_lossy()));
        let (mut added, mut settings) = (Vec::new(), Vec::new());
        for option in command.get_arguments() {
            let Some(name) = option.get_long().filter(|name| !TYPED.contains(name)) else { continue };
            // the prompt's --connect replaces its own node
            let is_setting =
                if is_node { name != "connect" } else { CONNECTION.contains(&name) || option.is_global_set() };
            if !is_setting {
                continue;
            }
            let names = [vec![name], option.get_all_aliases().unwrap_or_default()].concat();
            let key = IN_CONFIG.iter().find(|(option, _)| *option == name).map(|(_, key)| *key);
            let configured = key.and_then(|key| config.as_ref().map(|config| config.get(key)));
            let variable = if name == "connect" { "ADDR".to_owned() } else { name.to_uppercase().replace('-', "_") };
            let (values, source) = if let Some(values) = typed.values(&names) {
                (Some(values), "command line".to_owned())
            } else if let Some(value) = configured {
                (value.map(|value| vec![value.into()]), "--config".to_owned())
            } else if let Some(value) = variables.get(&variable).filter(|value| !is_of_kubernetes(&variable, value)) {
                let values = values(option, value).map_err(|why| format!("{PREFIX}{variable}: {why}"))?;
                added.extend(written(option, name, &values));
                (Some(values), format!("{PREFIX}{variable}"))
            } else if let Some((values, file)) = file.as_ref().and_then(|(said, file)| Some((said.get(name)?, file))) {
                let values: Vec<OsString> = values.iter().map(OsString::from).collect();
                added.extend(written(option, name, &values));
                (Some(values), file.display().to_string())
            } else {
                (None, String::new())
            };
            let shown = values.filter(|values| !values.is_empty());
            let shown = shown.map(|values| values.join(OsStr::new(", ")).to_string_lossy().into_owned());
            settings.push(match shown {
                Some(value) => Setting { name: name.to_owned(), value: Some(value), source },
                None => Setting { name: name.to_owned(), value: default(option), source: "default".to_owned() },
            });
        }
        let mut arguments = arguments;
        arguments.splice(place..place, added);
        Ok(Given { arguments, settings })
    }
}

/// The command that the arguments name, and the place of its own arguments.
fn called<'a>(declaration: &'a Command, arguments: &[OsString]) -> (&'a Command, usize) {
    let (mut command, mut place) = (declaration, 1);
    while let Some(next) = arguments.get(place).and_then(|name| command.find_subcommand(name)) {
        (command, place) = (next, place + 1);
    }
    (command, place.min(arguments.len()))
}

/// What was typed on the command line.
struct Typed<'a>(&'a [OsString]);

impl Typed<'_> {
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

/// Kubernetes sets `CHINWAG_PORT=tcp://10.0.0.1:8080` in pods beside a service with the name `chinwag`.
fn is_of_kubernetes(variable: &str, value: &OsStr) -> bool {
    variable == "PORT" && value.to_str().is_some_and(|value| value.contains("://"))
}

/// The values in a variable.
fn values(option: &Arg, value: &OsStr) -> Result<Vec<OsString>, String> {
    match option.get_action() {
        ArgAction::SetTrue => match value.to_string_lossy().to_lowercase().as_str() {
            "1" | "true" | "yes" | "on" => Ok(vec!["true".into()]),
            "0" | "false" | "no" | "off" => Ok(Vec::new()),
            _ => Err(format!("expected true or false, not {:?}", value.to_string_lossy())),
        },
        ArgAction::Append => Ok(value.to_string_lossy().split(',').map(|part| part.trim().into()).collect()),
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
fn read(file: &Path, command: &Command) -> Result<File, String> {
    let shown = file.display();
    let text = files::text(file)?;
    let place = |byte: usize| text.get(..byte).map_or(1, |before| before.matches('\n').count() + 1);
    let parsed = toml_span::parse(&text).map_err(|why| format!("{shown}, line {}: {why}", place(why.span.start)))?;
    let known: Vec<&str> = command
        .get_arguments()
        .filter_map(Arg::get_long)
        .filter(|name| !TYPED.contains(name) && *name != "connect")
        .collect();
    let mut said = File::new();
    for (key, value) in parsed.as_table().into_iter().flatten() {
        let (name, line) = (key.name.replace('_', "-"), place(key.span.start));
        let Some(option) = command
            .get_arguments()
            .find(|option| option.get_long() == Some(&name))
            .filter(|_| known.contains(&name.as_str()))
        else {
            let nearest = known.iter().min_by_key(|known| strsim::osa_distance(known, &name)).unwrap_or(&"port");
            return Err(format!("{shown}, line {line}: there is no setting {:?}; did you mean {nearest:?}?", key.name));
        };
        let values =
            texts(option, value).ok_or_else(|| format!("{shown}, line {line}: {name} cannot have this value"))?;
        said.insert(name, values);
    }
    Ok(said)
}

/// The texts that a person would type for a value of a file.
fn texts(option: &Arg, value: &toml_span::Value<'_>) -> Option<Vec<String>> {
    let takes_values = option.get_action().takes_values();
    if let Some(on) = value.as_bool() {
        return match takes_values {
            // such as --membership
            true => Some(vec![if on { "on" } else { "off" }.to_owned()]),
            false => Some(on.then(|| "true".to_owned()).into_iter().collect()),
        };
    }
    if !takes_values {
        return None;
    }
    if let Some(list) = value.as_array() {
        return list.iter().map(scalar).collect();
    }
    if let Some(table) = value.as_table() {
        // tags
        return table.iter().map(|(name, value)| Some(format!("{}={}", name.name, json(value)?))).collect();
    }
    Some(vec![scalar(value)?])
}

fn scalar(value: &toml_span::Value<'_>) -> Option<String> {
    let number =
        || value.as_integer().map(|number| number.to_string()).or(value.as_float().map(|number| number.to_string()));
    value.as_str().map(str::to_owned).or_else(number)
}

/// A value as a tag has it: text that would be read as JSON is quoted.
fn json(value: &toml_span::Value<'_>) -> Option<String> {
    match value.as_str() {
        Some(text) if serde_json::from_str::<serde_json::Value>(text).is_ok() => serde_json::to_string(text).ok(),
        _ => value.as_bool().map(|on| on.to_string()).or_else(|| scalar(value)),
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
        _command: Option<Asking>,
        #[command(flatten)]
        _node: crate::args::NodeArgs,
    }

    #[derive(clap::Subcommand)]
    enum Asking {
        Ask(crate::client::ConnectArgs),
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
            "port = 1\nip = '10.0.0.1'\njoin = ['a:1', 'b:2']\nremote_stop = true\n[tag]\nzone = 'b'\nrack = '7'\n",
        );
        let variables =
            [("CHINWAG_IP", "10.0.0.2"), ("CHINWAG_CLUSTER", "town"), ("CHINWAG_INSECURE", "no"), ("OTHER", "x")];
        let given = gather(&format!("--port 3 --config-file {file}"), &variables).unwrap();
        let owned = |value: &str, source: &str| (Some(value.to_owned()), source.to_owned());
        assert_eq!(setting(&given, "port"), owned("3", "command line"));
        assert_eq!(setting(&given, "ip"), owned("10.0.0.2", "CHINWAG_IP"));
        assert_eq!(setting(&given, "cluster"), owned("town", "CHINWAG_CLUSTER"));
        assert_eq!(setting(&given, "join"), owned("a:1, b:2", &file));
        assert_eq!(setting(&given, "probe-interval"), owned("1000", "default"));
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
            "--tag=zone=b",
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
            ("kind", "insecure = 'yes'\n", "line 1: insecure cannot have this value"),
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
}
