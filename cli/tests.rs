//! The declaration of all commands: each has a valid example, and arguments of one kind are read alike.

use std::{collections::BTreeSet, path::PathBuf};

use clap::{Arg, Command, CommandFactory as _, Parser as _};

use super::Cli;

/// The examples in the help of a command, without what the shell does with their output.
fn examples(command: &Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let lines = help.lines().filter(|line| line.starts_with("  chinwag"));
    let alone = |line: &str| {
        let end = [" | ", " > ", " && "].iter().filter_map(|sign| line.find(sign)).min();
        line[..end.unwrap_or(line.len())].trim().to_owned()
    };
    lines.map(alone).collect()
}

fn check(command: &Command, path: &str, parent_has_examples: bool) {
    let examples = examples(command);
    assert!(parent_has_examples || !examples.is_empty(), "`{path} --help` has no example");
    for example in &examples {
        let words = shlex::split(example).unwrap_or_else(|| panic!("{path}: unbalanced quotes: {example}"));
        // a node needs no command
        let is_own = example.starts_with(path) || path == "chinwag node";
        assert!(is_own, "{path} has an example of another command: {example}");
        if let Err(why) = Cli::try_parse_from(words) {
            panic!("{example}: {why}");
        }
    }
    for subcommand in command.get_subcommands() {
        check(subcommand, &format!("{path} {}", subcommand.get_name()), !examples.is_empty() && path != "chinwag");
    }
}

#[test]
fn every_command_has_an_example_and_every_example_is_valid() {
    Cli::command().debug_assert();
    check(&Cli::command(), "chinwag", false);
}

/// Calls a function with each argument of a command and of its subcommands.
fn each_argument(command: &Command, visit: &mut impl FnMut(&Command, &Arg)) {
    command.get_arguments().for_each(|argument| visit(command, argument));
    command.get_subcommands().for_each(|subcommand| each_argument(subcommand, visit));
}

#[test]
fn every_argument_takes_the_ordinary_spellings_of_its_kind() {
    let mut kinds = BTreeSet::new();
    each_argument(&Cli::command(), &mut |command, argument| {
        let kind = argument.get_value_names().and_then(|names| names.first()).map_or("", |name| name.as_str());
        let spelling = match kind {
            "TIME" | "DURATION" | "SECONDS" => "500 ms",
            "BYTES" if argument.get_id() == "script_stack" => "512 kib",
            "BYTES" => "512 Mi",
            "SHARE" => "10%",
            "HOST:PORT" => "http://127.0.0.1:8080/",
            "LEVEL" => "WARNING",
            "FILE" | "DIR" => "~/file",
            _ => return,
        };
        kinds.insert(kind.to_owned());
        let alone = Command::new("alone").arg(Arg::new("value").value_parser(argument.get_value_parser().clone()));
        let place = format!("{} {}", command.get_name(), argument.get_id());
        let read = alone.try_get_matches_from(["alone", spelling]).unwrap_or_else(|why| panic!("{place}: {why}"));
        if let Ok(Some(path)) = read.try_get_one::<PathBuf>("value") {
            assert!(!path.starts_with("~"), "{place}");
        }
    });
    assert_eq!(kinds.len(), 9, "{kinds:?}");
}

#[test]
fn every_default_of_a_time_has_its_unit() {
    let mut defaults = 0;
    each_argument(&Cli::command(), &mut |command, argument| {
        let kind = argument.get_value_names().and_then(|names| names.first()).map_or("", |name| name.as_str());
        let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
        let explained = help.split_once("[default: ").and_then(|(_, rest)| rest.split(']').next());
        let declared = argument.get_default_values().first().and_then(|value| value.to_str());
        if let Some(default) = declared.or(explained).filter(|_| ["TIME", "DURATION"].contains(&kind)) {
            assert!(default.parse::<f64>().is_err(), "{} {}: {default}", command.get_name(), argument.get_id());
            defaults += 1;
        }
    });
    assert!(defaults > 20, "{defaults}");
}

#[test]
fn every_filter_takes_with_and_tag() {
    for command in ["members", "query status get", "call town status get", "gossip send town status get"] {
        let [with, tag] = ["--with", "--tag"].map(|option| {
            let line = format!("chinwag {command} {option} rack=b");
            format!("{:?}", Cli::try_parse_from(line.split(' ')).unwrap())
        });
        assert!(with == tag && with.contains("rack"), "{with}");
    }
}

#[test]
fn every_listing_takes_ls_and_list_and_a_single_verb_for_removal_takes_the_others() {
    let program = Cli::command();
    for command in program.get_subcommands() {
        let named = |verbs: &[&str]| -> Vec<Option<&str>> {
            verbs.iter().map(|verb| command.find_subcommand(verb).map(Command::get_name)).collect()
        };
        let listings = BTreeSet::from_iter(named(&["ls", "list"]));
        assert_eq!(listings.len(), 1, "{}: {listings:?}", command.get_name());
        match command.get_name() {
            "groups" => assert_eq!(named(&["rem", "del", "rm"]), [Some("rem"), Some("del"), None]),
            "entities" => assert_eq!(named(&["drop", "delete", "rm"]), [Some("drop"), Some("delete"), None]),
            name => {
                let removals = BTreeSet::from_iter(named(&["rem", "remove", "rm", "del", "delete"]));
                assert_eq!(removals.len(), 1, "{name}: {removals:?}");
            }
        }
    }
}

#[test]
fn the_options_of_simulate_are_sorted_by_mode() {
    let program = Cli::command();
    let simulate = program.find_subcommand("simulate").unwrap();
    let heading = |name: &str| {
        simulate.get_arguments().find(|option| option.get_long() == Some(name)).unwrap().get_help_heading()
    };
    let modes =
        [["fanout", "sweep"], ["membership", "kills"], ["incident", "formed"], ["swarm", "kinds"], ["seed", "json"]];
    assert!(modes.iter().all(|[mode, option]| heading(mode) == heading(option)));
    assert_eq!(BTreeSet::from_iter(modes.map(|[mode, _]| heading(mode))).len(), modes.len());
}

#[test]
fn no_test_is_left_out_of_this_build() {
    crate::needs::has("Unix, for the test with a terminal", cfg!(unix));
}
