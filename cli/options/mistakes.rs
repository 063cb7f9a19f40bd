//! Errors in the settings of a node, as one line that says where to correct them: in which variable, or at which key and line of the file.

use chinwag::{ConfigError, StartError, protocol::swim::SwimConfigError};
use clap::error::{ContextKind, ErrorKind};

use crate::options::{settings::Setting, typed};

/// Returns an error of the parser of arguments, with its tips.
pub(crate) fn of_arguments(error: &clap::Error, settings: &[Setting]) -> String {
    let text = error.to_string();
    // the text has a paragraph each for the error, the tips, the usage and the help
    let mut paragraphs = text.split("\n\n").map(|paragraph| {
        let lines: Vec<&str> = paragraph.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        lines.join(" ")
    });
    let wrong = paragraphs.next().unwrap_or_default();
    let mut tips: Vec<String> = paragraphs.filter(|paragraph| paragraph.starts_with("tip: ")).collect();
    if let Some(tip) = tip_for_habit(error) {
        tips = vec![format!("tip: {tip}")];
    }
    let named = [ContextKind::InvalidArg, ContextKind::PriorArg].into_iter().filter_map(|kind| error.get(kind));
    let named = Vec::from_iter(named.map(ToString::to_string)).join(" ");
    let mut options = Vec::from_iter(named.split([' ', ',']).filter_map(|word| word.strip_prefix("--")));
    if error.kind() == ErrorKind::MissingRequiredArgument && options.iter().any(|option| TLS.contains(option)) {
        // the error names only those that are missing
        options.extend(TLS);
    }
    tips.extend(
        settings
            .iter()
            .filter(|setting| options.contains(&setting.name.as_str()))
            .flat_map(|setting| setting.place.clone()),
    );
    with_tips(wrong, &tips)
}

/// Returns a tip for a mistake that comes from the habit of another command. The parser only suggests similar words.
fn tip_for_habit(error: &clap::Error) -> Option<&'static str> {
    let word = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    match error.kind() {
        ErrorKind::InvalidSubcommand if word(ContextKind::InvalidSubcommand).ends_with(".js") => {
            Some("`chinwag run FILE` runs a script")
        }
        ErrorKind::UnknownArgument
            if word(ContextKind::InvalidArg) == "--port" && error.get(ContextKind::SuggestedArg).is_none() =>
        {
            Some("a command for a running node takes --connect HOST:PORT")
        }
        _ => None,
    }
}

/// Returns why a node did not start.
pub(crate) fn of_start(why: &StartError, settings: &[Setting]) -> String {
    let options = options_of(why);
    let mut text = typed::explained(why);
    if let StartError::Config(ConfigError::Membership(why)) = why
        && let SwimConfigError::Time { knob, .. } | SwimConfigError::Count { knob, .. } = why
        && let [option] = &options[..]
    {
        // the library names its field
        text = why.to_string().replacen(knob, &format!("--{option}"), 1);
    }
    of_options(text, &Vec::from_iter(options.iter().map(String::as_str)), settings)
}

/// Adds the places of these options to an error. If the error quotes the values of some, only those are meant.
pub(crate) fn of_options(why: String, options: &[&str], settings: &[Setting]) -> String {
    let mut meant = Vec::from_iter(settings.iter().filter(|setting| options.contains(&setting.name.as_str())));
    let is_quoted = |setting: &&Setting| {
        setting.source != "default" && setting.value.as_ref().is_some_and(|value| why.contains(value))
    };
    if meant.iter().any(is_quoted) {
        meant.retain(is_quoted);
    }
    with_tips(why, &Vec::from_iter(meant.into_iter().flat_map(|setting| setting.place.clone())))
}

fn with_tips(why: String, tips: &[String]) -> String {
    if tips.is_empty() { why } else { format!("{why} ({})", tips.join("; ")) }
}

const TLS: [&str; 4] = ["tls-cert", "tls-key", "tls-ca", "tls-uri"];

/// Returns the options that can have caused an error.
fn options_of(why: &StartError) -> Vec<String> {
    let options: &[&str] = match why {
        StartError::Config(why) => match why {
            ConfigError::Cluster(_) => &["cluster"],
            ConfigError::Zone(_) => &["zone"],
            ConfigError::Seed(..) | ConfigError::Srv(..) => &["join", "join-srv"],
            ConfigError::Group(_) | ConfigError::TooManyGroups => &["group"],
            ConfigError::Tag(_) => &["tag"],
            ConfigError::UnknownHost { .. } | ConfigError::Unspecified { .. } | ConfigError::NotLoopback(_) => &["ip"],
            ConfigError::Advertise(_) | ConfigError::NoAddress(_) => &["ip", "advertise"],
            ConfigError::Admit(_) => &["admit"],
            ConfigError::Secret(_) => &["secret-file", "tool-secret-file", "reader-secret-file"],
            ConfigError::Origin(_) => &["allow-origin"],
            ConfigError::MinMembers { .. } => &["min-members"],
            ConfigError::Membership(SwimConfigError::Time { knob, .. } | SwimConfigError::Count { knob, .. }) => {
                match *knob {
                    "suspicion_min" => &["suspicion-time"],
                    "suspicion_max_factor" => &["suspicion-factor"],
                    "members" => &["max-members"],
                    "remembered" => &["max-removed-members"],
                    knob => return vec![knob.replace('_', "-")],
                }
            }
            ConfigError::Membership(_) => &["probe-interval", "probe-timeout", "relay-timeout"],
            // the others are about the text of --config
            _ => &["config"],
        },
        StartError::PortTaken(_) | StartError::Bind(..) => &["port", "health-port"],
        StartError::NotOurs(_) => &["ip"],
        StartError::Tls(_) => &TLS,
        StartError::Data(_) => &["data-dir"],
        StartError::Store(..) => &["store"],
        StartError::Offer(_) => &["offer"],
        _ => &[],
    };
    options.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    #[test]
    fn a_script_as_a_command_and_a_port_for_a_running_node_get_their_own_tips() {
        let program = Command::new("chinwag").subcommand(Command::new("members"));
        let refusal =
            |arguments: &[&str]| of_arguments(&program.clone().try_get_matches_from(arguments).unwrap_err(), &[]);
        assert!(refusal(&["chinwag", "hello.js"]).ends_with("(tip: `chinwag run FILE` runs a script)"));
        assert!(refusal(&["chinwag", "members", "--port", "7100"]).ends_with("takes --connect HOST:PORT)"));
    }
}
