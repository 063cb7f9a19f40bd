//! `chinwag routes`: the services of a node, and services that are functions in JavaScript.

use chinwag::{
    Gid, Remote, Value,
    actors::stub,
    protocol::value::{Function, Object},
};
use clap::{Args, Subcommand};

use crate::{
    options::values,
    output::{
        escape::plain,
        listing::{Listing, Tone, print_json},
    },
    verbs::{
        call::print_value,
        client::{Client, ConnectArgs, Failure, print},
        cluster::{self, MemberAnswers},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag routes ls
  chinwag routes put math 'double=(x) => 2 * x' --group town")]
pub(crate) struct RoutesArgs {
    #[command(subcommand)]
    verb: RoutesVerb,
}

#[derive(Debug, Subcommand)]
enum RoutesVerb {
    /// List the services of the node that are not built in
    #[command(visible_alias = "list", after_help = "Examples:\n  chinwag routes ls")]
    Ls {
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Show the methods of a service
    #[command(after_help = "Examples:\n  chinwag routes get status")]
    Get {
        /// Service
        service: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Put a service of functions in JavaScript on the node
    #[command(after_help = "Examples:
  chinwag routes put math 'double=(x) => 2 * x' 'add=(x, y) => x + y'
  chinwag routes put math 'double=(x) => 2 * x' --group town")]
    Put(PutArgs),
    /// Remove a service
    #[command(aliases = ["remove", "rm", "del", "delete"], after_help = "Examples:\n  chinwag routes rem math --group town")]
    Rem(RemArgs),
}

/// A service of functions, and where to put it.
#[derive(Debug, Args)]
pub(super) struct PutArgs {
    /// Name of the service
    service: String,
    /// Name of a method and its function
    #[arg(value_name = "METHOD=FUNCTION", required = true, value_parser = parse_method)]
    methods: Vec<(String, String)>,
    /// Put it on every member of this group instead
    #[arg(long, value_name = "GID")]
    group: Option<Gid>,
    /// Keep the service over restarts, on nodes with a --data-dir
    #[arg(long)]
    permanent: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// A service, and where to remove it.
#[derive(Debug, Args)]
pub(super) struct RemArgs {
    /// Service
    service: String,
    /// Remove it from every member of this group instead
    #[arg(long, value_name = "GID")]
    group: Option<Gid>,
    #[command(flatten)]
    connect: ConnectArgs,
}

fn parse_method(text: &str) -> Result<(String, String), String> {
    let (name, function) = text.split_once('=').ok_or("expected METHOD=FUNCTION, such as 'double=(x) => 2 * x'")?;
    Ok((name.trim().to_owned(), function.trim().to_owned()))
}

pub(super) async fn run(args: RoutesArgs) -> Result<(), Failure> {
    match args.verb {
        RoutesVerb::Ls { connect } => list(connect).await,
        RoutesVerb::Get { service, connect } => {
            let json = connect.json;
            print_functions(&Client::new(connect)?.ask("routes", "get", vec![service.into()]).await?, json)
        }
        RoutesVerb::Put(args) => put(args, ServiceKind::Plain).await,
        RoutesVerb::Rem(args) => remove(args).await,
    }
}

/// Prints the methods of a service with the text of their functions.
pub(super) fn print_functions(service: &Value, json: bool) -> Result<(), Failure> {
    let source = |method: &Value| match method {
        Value::Function(function) => match stub::remote(function) {
            Some(_) => "native".into(),
            None => Value::from(function.source()),
        },
        other => other.clone(),
    };
    let methods = service.as_object().into_iter().flat_map(Object::iter);
    print_value(&Value::Object(methods.map(|(name, method)| (name, source(method))).collect()), json)
}

/// Whether the nodes that have a service offer it to the other members.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ServiceKind {
    Plain,
    Offered,
}

/// Puts a service on nodes.
pub(super) async fn put(args: PutArgs, kind: ServiceKind) -> Result<(), Failure> {
    let PutArgs { service, methods, group, permanent, connect } = args;
    let sources = methods.iter().map(|(name, source)| (name.clone(), source.as_str().into())).collect();
    values::each_once("the command", &[sources]).map_err(Failure::Misuse)?;
    let functions = methods.iter().map(|(name, source)| (name.as_str(), Function::new(source.as_str())));
    let functions = Value::Object(functions.collect());
    let offered = kind == ServiceKind::Offered;
    let name = if permanent || offered {
        Value::Object(Object::from_iter([
            ("service", Value::from(service.as_str())),
            ("permanent", permanent.into()),
            ("offered", offered.into()),
        ]))
    } else {
        service.as_str().into()
    };
    let noun = if offered { "offered service" } else { "service" };
    change("put", vec![functions, name], &format!("have the {noun} {service}"), group, connect).await
}

/// Removes a service from nodes.
pub(super) async fn remove(args: RemArgs) -> Result<(), Failure> {
    let RemArgs { service, group, connect } = args;
    change("rem", vec![service.as_str().into()], &format!("have removed the service {service}"), group, connect).await
}

/// Changes a service of the connected node, or of every member of a group. `outcome` is the report in the plural, such as
/// "have the service math".
async fn change(
    method: &str,
    arguments: Vec<Value>,
    outcome: &str,
    group: Option<Gid>,
    connect: ConnectArgs,
) -> Result<(), Failure> {
    let json = connect.json;
    let client = Client::new(connect)?;
    let Some(gid) = group else {
        client.ask("routes", method, arguments).await?;
        return if json {
            print_json(&serde_json::json!({"done": 1, "members": 1}))
        } else {
            print(&format!("{} {}", client.node, outcome.replacen("have", "has", 1)))
        };
    };
    cluster::until_joined(&client, &gid).await?;
    let targets = cluster::some_targets(&client, &gid).await?;
    let remote = Remote::new("routes", method);
    MemberAnswers::of(cluster::ask_each(&client, targets, &remote, &arguments)).await.report(outcome, json)
}

async fn list(connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let services = Client::new(connect)?.ask("status", "get", vec!["services".into()]).await?;
    let mut listing = Listing::new(&[("SERVICE", 0), ("GROUP", 0), ("KIND", 2), ("METHODS", 1)]);
    for service in services.as_array().into_iter().flat_map(|services| services.iter().flatten()) {
        if json {
            print_json(service)?;
            continue;
        }
        let text = |key: &str| plain(service.get(key).and_then(Value::as_str).unwrap_or_default());
        let methods = service.get("methods").and_then(Value::as_array);
        let methods: Vec<&str> =
            methods.into_iter().flat_map(|names| names.iter().flatten()).filter_map(Value::as_str).collect();
        listing.row(Tone::Plain, [text("service"), text("gid"), text("kind"), methods.join(" ")]);
    }
    if json { Ok(()) } else { listing.print() }
}
