//! Arranges the help: the commands by task, and the options of a node in one place, the usual ones first.
//!
//! This changes only what `--help` prints. Arguments are parsed by the declaration as it is.

use clap::{Arg, Args as _, Command};

use crate::options::args::NodeArgs;

/// The commands, by task.
const TASKS: [(&str, &[&str]); 7] = [
    ("Get started", &["up", "node", "repl", "run", "simulate"]),
    ("Call services and spread messages", &["call", "query", "gossip", "trace", "routes", "offers"]),
    ("Change a cluster", &["members", "groups", "tags", "join", "leave", "drain", "stop", "keys"]),
    ("Share data", &["pub", "sub", "topics", "map", "counter", "entities", "export", "import"]),
    ("Watch a cluster", &["doctor", "top", "events", "logs", "ping"]),
    ("Test a cluster", &["bench", "chaos"]),
    ("Set up a machine", &["config", "completions", "man"]),
];

/// The options that most nodes are started with.
const USUAL_OPTIONS: [&str; 9] =
    ["port", "ip", "join", "group", "tag", "data-dir", "secret-file", "config-file", "json"];

/// The headings of further options of a node. Those that have a heading in their declaration follow.
const SUBJECTS: [(&str, &[&str]); 3] = [
    (
        "Cluster",
        &["advertise", "join-file", "join-srv", "cluster", "zone", "min-members", "membership", "probe-interval"],
    ),
    (
        "Access",
        &[
            "tls-cert",
            "tls-key",
            "tls-ca",
            "tls-uri",
            "tool-secret-file",
            "reader-secret-file",
            "allow-host",
            "allow-origin",
            "all-users",
            "admit",
            "insecure",
            "remote-spawn",
            "remote-stop",
            "no-dashboard",
            "control",
            "chaos",
            "scripts",
        ],
    ),
    ("Start and end", &["config", "health-port", "drain-delay", "drain-timeout", "end-with-stdin"]),
];

/// The heading of the options that are in none of these lists, and have none of their own.
const OTHER_OPTIONS: &str = "Services and spawned nodes";

/// The commands that take the options of a node beside their own.
const WITH_NODE: [&str; 3] = ["repl", "run", "config"];

/// Returns the declaration of the program with its help arranged.
pub(super) fn arranged(program: Command) -> Command {
    let mut program = program.mut_subcommand("node", by_subject);
    for name in WITH_NODE {
        program = program.mut_subcommand(name, without_node_options);
    }
    let template =
        format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}{{after-help}}", by_task(&program));
    program.override_usage("chinwag <COMMAND> [OPTIONS]").help_template(template)
}

/// Lists the commands under their tasks. clap knows only one heading for commands, so its list is divided afterwards.
fn by_task(program: &Command) -> String {
    let mut list = Command::new("list").disable_help_subcommand(true).help_template("{subcommands}");
    for (place, name) in TASKS.iter().flat_map(|(_, names)| *names).enumerate() {
        let about = program.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
        list = list.subcommand(Command::new(*name).about(about).display_order(place));
    }
    let mut text = String::new();
    for line in list.render_help().to_string().lines() {
        // a deeper indentation continues a description
        let name = line.strip_prefix("  ").and_then(|entry| entry.split(' ').next());
        if let Some((task, _)) = TASKS.iter().find(|(_, names)| names.first().copied() == name) {
            text += &format!("\n{task}:\n");
        }
        text += &format!("{line}\n");
    }
    text.trim().to_owned()
}

/// Sorts the options of a node. clap shows the headings in the order of their first options, and puts a changed option last.
fn by_subject(mut node: Command) -> Command {
    let declared = Vec::from_iter(node.get_arguments().cloned());
    let mut order = Vec::from_iter(USUAL_OPTIONS.iter().filter_map(|name| option_named(&declared, name)).cloned());
    for (heading, names) in SUBJECTS {
        let options = names.iter().filter_map(|name| option_named(&declared, name));
        order.extend(options.map(|option| option.clone().help_heading(heading)));
    }
    let unlisted = declared.into_iter().filter(|option| !order.contains(option));
    let (others, with_heading): (Vec<Arg>, Vec<Arg>) = unlisted.partition(|option| option.get_help_heading().is_none());
    order.extend(others.into_iter().map(|option| option.help_heading(OTHER_OPTIONS)));
    order.extend(with_heading);
    for (place, option) in order.into_iter().enumerate() {
        node = node.mut_arg(option.get_id().clone(), |_| option.display_order(place));
    }
    node
}

fn option_named<'a>(options: &'a [Arg], name: &str) -> Option<&'a Arg> {
    options.iter().find(|option| option.get_long() == Some(name))
}

/// Replaces the options of a node by a pointer to their list.
fn without_node_options(command: Command) -> Command {
    let node = NodeArgs::augment_args(Command::new("node"));
    let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let pointer = "It also takes the options of a node, such as --port and --join, which `chinwag node --help` lists.";
    command
        .mut_args(|option| if node.get_arguments().any(|own| *own == option) { option.hide(true) } else { option })
        .after_help(format!("{pointer}\n\n{examples}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory as _;

    use super::*;
    use crate::Cli;

    fn help_of(path: &[&str]) -> String {
        let arguments = [&["chinwag"], path, &["--help"]].concat();
        arranged(Cli::command()).try_get_matches_from(arguments).unwrap_err().to_string()
    }

    #[test]
    fn the_first_screen_has_each_command_under_one_task_and_begins_with_up() {
        let mut listed = Vec::from_iter(TASKS.iter().flat_map(|(_, names)| *names).copied());
        listed.sort_unstable();
        let program = Cli::command();
        assert_eq!(listed, Vec::from_iter(BTreeSet::from_iter(program.get_subcommands().map(Command::get_name))));
        let help = help_of(&[]);
        assert!(help.contains("Get started:\n  up ") && help.contains("chinwag node --help"), "{help}");
        assert!(TASKS.iter().all(|(task, names)| help.contains(&format!("\n\n{task}:\n  {} ", names[0]))), "{help}");
        assert!(!help.contains("--probe-interval"), "{help}");
    }

    #[test]
    fn the_help_of_a_node_has_all_its_options_and_the_others_point_to_it() {
        let program = Cli::command();
        let help = help_of(&["node"]);
        let shown = Vec::from_iter(help.lines().filter_map(|line| line.strip_prefix("      --")?.split(' ').next()));
        assert_eq!(shown[..USUAL_OPTIONS.len()], USUAL_OPTIONS);
        let declared = program.get_arguments().filter(|option| !option.is_hide_set()).filter_map(Arg::get_long);
        assert_eq!(BTreeSet::from_iter(shown.iter().copied()), declared.collect());
        assert!(SUBJECTS.iter().flat_map(|(_, names)| *names).all(|name| shown.contains(name)));
        for name in WITH_NODE {
            let help = help_of(&[name]);
            assert!(help.contains("`chinwag node") && !help.contains("--probe-interval"), "{help}");
        }
    }
}
