//! `chinwag config`: the settings with which a node would start, and where each comes from.

use clap::Args;

use crate::{
    args::NodeArgs,
    client::Failure,
    escape::plain,
    listing::{Listing, Tone, print_json},
    settings::Setting,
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

pub(super) fn run(args: &ConfigArgs, settings: &[Setting]) -> Result<(), Failure> {
    let mut listing = Listing::new(&[("SETTING", 0), ("VALUE", 0), ("FROM", 0)]);
    for Setting { name, value, source } in settings.iter().filter(|setting| setting.name != "json") {
        match args.node.json {
            true => print_json(&serde_json::json!({"setting": name, "value": value, "from": source}))?,
            false => {
                let tone = if source == "default" { Tone::Faint } else { Tone::Plain };
                listing.row(tone, [name.clone(), plain(value.as_deref().unwrap_or("-")), plain(source)]);
            }
        }
    }
    if args.node.json { Ok(()) } else { listing.print() }
}
