//! `chinwag config`: the settings with which a node would start, and where each comes from.

use chinwag::{ConfigError, StartError};
use clap::Args;

use crate::{
    options::{args::NodeArgs, mistakes, settings::Setting},
    output::{
        escape::plain,
        listing::{Listing, Tone, print_json},
    },
    verbs::client::Failure,
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag config
  chinwag config --config-file /etc/chinwag/config.toml --port 8081

Give it the same arguments as the node. It starts nothing, and fails if a setting is not valid.")]
pub(super) struct ConfigArgs {
    #[command(flatten)]
    node: NodeArgs,
}

pub(super) fn run(ConfigArgs { mut node }: ConfigArgs, settings: &[Setting]) -> Result<(), Failure> {
    let is_json = node.json;
    node.config = node.config.filter(|text| text != "-");
    match crate::node::configuration(node) {
        // the settings may be meant for a machine with other interfaces
        Ok(_) | Err(StartError::Config(ConfigError::NoAddress(_))) => {}
        Err(why) => return Err(Failure::Misuse(mistakes::of_start(&why, settings))),
    }
    let mut listing = Listing::new(&[("SETTING", 0), ("VALUE", 0), ("FROM", 0)]);
    for Setting { name, value, source, .. } in settings.iter().filter(|setting| setting.name != "json") {
        if is_json {
            print_json(&serde_json::json!({"setting": name, "value": value, "from": source}))?
        } else {
            let tone = if source == "default" { Tone::Faint } else { Tone::Plain };
            listing.row(tone, [name.clone(), plain(value.as_deref().unwrap_or("-")), plain(source)]);
        }
    }
    if is_json { Ok(()) } else { listing.print() }
}
