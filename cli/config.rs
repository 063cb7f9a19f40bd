//! `chinwag config`: the settings with which a node would start, and where each comes from.

use chinwag::{Builder, ConfigError, Node, StartError};
use clap::Args;

use crate::{
    node::{ConfigInput, configuration, read_config},
    options::{args::NodeArgs, derived::derived_defaults, mistakes, settings::Setting},
    output::{
        escape::plain,
        listing::{Listing, Tone, print_json},
        log_lines::Lines,
    },
    outside,
    system::ending::note,
    verbs::client::Failure,
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag config
  chinwag config --config-file /etc/chinwag/config.toml --port 8081

  chinwag config --check --config-file /etc/chinwag/config.toml
Give it the same arguments as the node. It fails if a setting is not valid; only --check also reads the files that the settings name.")]
pub(super) struct ConfigArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Also make the checks of a start on this machine; this writes nothing, and passes beside the running node
    #[arg(long)]
    check: bool,
}

pub(super) fn run(ConfigArgs { node, check }: ConfigArgs, settings: &[Setting]) -> Result<(), Failure> {
    let is_json = node.json;
    let derived = if check { check_start(node, settings)? } else { check_values(node, settings)? };
    let mut listing = Listing::new(&[("SETTING", 0), ("VALUE", 0), ("FROM", 0)]);
    for Setting { name, value, source, .. } in settings.iter().filter(|setting| setting.name != "json") {
        let derived = derived.iter().find(|(option, _)| option == name && source == "default");
        let value = derived.map(|(_, value)| value).or(value.as_ref());
        if is_json {
            print_json(&serde_json::json!({"setting": name, "value": value, "from": source}))?
        } else {
            let tone = if source == "default" { Tone::Faint } else { Tone::Plain };
            listing.row(tone, [name.clone(), plain(value.map_or("-", String::as_str)), plain(source)]);
        }
    }
    if is_json { Ok(()) } else { listing.print() }
}

/// The options whose defaults follow from others, with their values.
type Derived = Vec<(&'static str, String)>;

fn check_values(mut node: NodeArgs, settings: &[Setting]) -> Result<Derived, Failure> {
    node.config = node.config.filter(|text| text != "-");
    match configuration(node) {
        Ok(config) => Ok(derived_defaults(&config)),
        // the settings may be meant for a machine with other interfaces
        Err(StartError::Config(ConfigError::NoAddress(_))) => Ok(Derived::new()),
        Err(why) => Err(Failure::Misuse(mistakes::of_start(&why, settings))),
    }
}

fn check_start(mut node: NodeArgs, settings: &[Setting]) -> Result<Derived, Failure> {
    let refused = |why| Failure::Misuse(mistakes::of_start(&why, settings));
    read_config(&mut node, ConfigInput::Whole).map_err(Failure::Misuse)?;
    let offers = outside::offers(&node.offer, node.limits.max_message)
        .map_err(|why| Failure::Misuse(mistakes::of_options(why, &["offer"], settings)))?;
    if let Some(file) = &node.join_file
        && let Err(why) = chinwag::tools::read_seed_file(file)
    {
        note(&format!("the node will wait for its file of seeds, {}: {why}", file.display()));
    }
    let config = configuration(node).map_err(refused)?;
    let derived = derived_defaults(&config);
    let builder = Node::builder().config(config).service(Lines::default().service());
    let builder = offers.into_iter().fold(builder, Builder::offer);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let checked = runtime.map_err(StartError::Thread).and_then(|runtime| runtime.block_on(builder.check()));
    if let Some(warning) = checked.map_err(refused)? {
        note(&warning);
    }
    Ok(derived)
}
