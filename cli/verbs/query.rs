//! `chinwag query`: asks all members that have certain tags.

use chinwag::{Gid, NodeAddr, Remote, Value};
use clap::Args;

use crate::{
    options::values,
    verbs::{
        call::{arguments, print_each},
        client::{Client, ConnectArgs, Failure},
        cluster,
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag query status get port --tag rack=b
  chinwag query status get load --group town --relay 2

Each member that has the tags calls its own service. The answers are printed as they arrive.")]
pub(crate) struct QueryArgs {
    /// Service
    service: String,
    /// Method
    method: String,
    /// Arguments, as for `chinwag call`
    #[arg(allow_negative_numbers = true)]
    args: Vec<String>,
    /// Ask only members with this tag; may be repeated
    #[arg(long, visible_alias = "with", value_name = "NAME=VALUE", value_parser = values::tags)]
    tag: Vec<values::List<(String, Value)>>,
    /// Ask only members of this group
    #[arg(long, value_name = "GID", default_value = "all")]
    group: Gid,
    /// Number of other members to try as a relay when the node cannot reach a member
    #[arg(long, value_name = "N", default_value_t = 0)]
    relay: usize,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: QueryArgs) -> Result<(), Failure> {
    let QueryArgs { service, method, args, tag, group, relay, connect } = args;
    let tag = values::each_once("--tag", &tag).map_err(Failure::Misuse)?;
    let message = arguments(&args)?;
    let json = connect.json;
    let client = Client::new(connect)?;
    cluster::until_joined(&client, &group).await?;
    let members = cluster::members(&client).await?;
    let targets = cluster::targets_with(&client, &group, &members, &tag).await?;
    let alive = members.into_iter().filter(|member| member.status == "alive").map(|member| member.node);
    let relays: Vec<NodeAddr> = alive.filter(|node| !node.is_same_node(&client.node)).collect();
    let remote = Remote::new(service, method);
    let answers = cluster::ask_each_through(&client, targets, &remote, &message, &relays, relay);
    let refused = || Failure::Refused("Forbidden: queries need the right to call services".to_owned());
    print_each(answers, json).await?.ok_or_else(refused)?
}
