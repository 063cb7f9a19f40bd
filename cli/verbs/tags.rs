//! `chinwag tags`: what a node says of itself.

use chinwag::Value;
use clap::Args;

use crate::{
    options::values,
    verbs::{
        call::print_value,
        client::{Client, ConnectArgs, Failure},
        cluster,
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag tags
  chinwag tags --set rack=b --rem canary

`chinwag members` shows the tags of all members.")]
pub(crate) struct TagsArgs {
    /// Set a tag; the value is JSON or else text; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = values::tags)]
    set: Vec<values::List<(String, Value)>>,
    /// Remove a tag; may be repeated
    #[arg(long, aliases = ["remove", "rm", "del", "delete"], value_name = "NAME", value_parser = values::words::<String>)]
    rem: Vec<values::List<String>>,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(TagsArgs { set, rem, connect }: TagsArgs) -> Result<(), Failure> {
    let set = values::each_once("--set", &set).map_err(Failure::Misuse)?;
    if let Some((name, _)) = set.iter().find(|(name, _)| rem.iter().flatten().any(|removed| removed == name)) {
        return Err(Failure::Misuse(format!("--set and --rem both name {name}")));
    }
    let is_json = connect.json;
    let client = Client::new(connect)?;
    let removals = rem.concat().into_iter().map(|name| vec![name.into()]);
    for change in removals.chain(set.into_iter().map(|(name, value)| vec![name.into(), value])) {
        client.ask("membership", "tag", change).await?;
    }
    let me = client.stated_address().await?;
    let members = cluster::members(&client).await?;
    let own = members.into_iter().find(|member| member.node.is_same_node(&me)).map(|member| member.tags);
    print_value(&own.unwrap_or_default().into(), is_json)
}
