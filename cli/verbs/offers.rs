//! `chinwag offers`: the actors and the functions that members offer.

use std::collections::BTreeMap;

use chinwag::{ErrorKind, Remote, Value, protocol::value::Object};
use clap::{Args, Subcommand};
use futures_util::future::join_all;

use super::{
    key_pages::RangeArgs,
    routes::{self, PutArgs, RemArgs, ServiceKind},
    running_keys::{self, NameArgs},
};
use crate::{
    output::{
        escape::plain,
        listing::{Listing, Tone, print_json},
    },
    verbs::{
        call::print_value,
        client::{Client, ConnectArgs, Failure, named},
        cluster::{self, Member},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag offers ls
  chinwag offers put math 'double=(x) => 2 * x' --group town

Applications offer their actors, and take them back when they end. What `put` offers are functions in JavaScript.")]
pub(crate) struct OffersArgs {
    #[command(subcommand)]
    verb: OffersVerb,
}

#[derive(Debug, Subcommand)]
enum OffersVerb {
    /// List what members offer, the members that offer each, and how many keys each host runs
    #[command(visible_alias = "list", after_help = "Examples:\n  chinwag offers ls --json")]
    Ls {
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Show what messages an actor takes, by the JSON schema of each if the application states them, or the text of functions
    #[command(after_help = "Examples:\n  chinwag offers get inventory")]
    Get {
        /// Name of the actor
        actor: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the keys whose actors run, one on each line
    #[command(after_help = "Examples:\n  chinwag offers keys chat rooms --prefix lobby/")]
    Keys {
        #[command(flatten)]
        name: NameArgs,
        #[command(flatten)]
        range: RangeArgs,
    },
    /// Show the keys with the most messages in one second, and those with the longest queues
    #[command(after_help = "Examples:\n  chinwag offers top chat rooms")]
    Top(NameArgs),
    /// Offer a service of functions in JavaScript: a call on a group goes to one of the members that offer it
    ///
    /// Each function takes one argument, the message: `chinwag call town math double 4`.
    #[command(
        visible_alias = "add",
        after_help = "Examples:
  chinwag offers put math 'double=(x) => 2 * x'
  chinwag offers put math 'double=(x) => 2 * x' --group town --permanent"
    )]
    Put(PutArgs),
    /// Withdraw and remove a service that was offered with `put`
    #[command(aliases = ["remove", "rm", "del", "delete"], after_help = "Examples:\n  chinwag offers rem math --group town")]
    Rem(RemArgs),
}

/// The members that offer an actor in a group, or in every group, and its methods.
type Offers = BTreeMap<(String, String), (Vec<String>, Vec<String>)>;

pub(super) async fn run(args: OffersArgs) -> Result<(), Failure> {
    match args.verb {
        OffersVerb::Ls { connect } => list(connect).await,
        OffersVerb::Get { actor, connect } => get(&actor, connect).await,
        OffersVerb::Keys { name, range } => running_keys::list(name, range).await,
        OffersVerb::Top(name) => running_keys::top(name).await,
        OffersVerb::Put(args) => routes::put(args, ServiceKind::Offered).await,
        OffersVerb::Rem(args) => routes::remove(args).await,
    }
}

pub(super) async fn offers(client: &Client) -> Result<Offers, Failure> {
    Ok(read_offers(&client.ask("status", "get", vec!["offers".into()]).await?))
}

/// Returns the names with an actor for each key.
async fn hosted(client: &Client) -> Result<Offers, Failure> {
    Ok(read_offers(&client.ask("status", "get", vec!["hosts".into()]).await?))
}

/// Returns how many instances of a name each of these hosts runs, or `None` for one that does not answer.
async fn instances(client: &Client, figure: &str, hosts: &[String]) -> Result<BTreeMap<String, Option<u64>>, Failure> {
    let members = cluster::members(client).await?;
    let count = async |sid: &String| {
        let host = members.iter().find(|member| member.sid == *sid)?;
        let load = client.ask_member(&host.node, &Remote::new("status", "get"), vec!["load".into()]).await.ok()?;
        load.get(figure)?.get("held")?.clone().deserialize().ok()
    };
    Ok(hosts.iter().cloned().zip(join_all(hosts.iter().map(count)).await).collect())
}

fn read_offers(members: &Value) -> Offers {
    let mut offers = Offers::new();
    for (sid, offered) in members.as_object().into_iter().flat_map(Object::iter) {
        for (offer, methods) in offered.as_object().into_iter().flat_map(Object::iter) {
            let (actor, gid) = offer.split_once('@').unwrap_or((offer, "all"));
            let (members, names) = offers.entry((actor.to_owned(), gid.to_owned())).or_default();
            members.push(sid.to_owned());
            let listed =
                methods.as_array().into_iter().flat_map(|names| names.iter().flatten()).filter_map(Value::as_str);
            for name in listed.chain(methods.as_str().into_iter().flat_map(|names| names.split(' '))) {
                if !names.iter().any(|known| known == name) {
                    names.push(name.to_owned());
                }
            }
        }
    }
    offers
}

async fn list(connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let client = Client::new(connect)?;
    let mut listing = Listing::new(&[("ACTOR", 0), ("GROUP", 0), ("METHODS", 1), ("MEMBERS", 0)]);
    for ((actor, gid), (members, methods)) in offers(&client).await? {
        if json {
            print_json(&serde_json::json!({"actor": actor, "gid": gid, "methods": methods, "members": members}))?
        } else {
            listing.row(Tone::Plain, [actor, gid, methods.join(" "), plain(&members.join(" "))])
        }
    }
    for ((actor, gid), (members, methods)) in hosted(&client).await? {
        let instances = instances(&client, &format!("keys.{gid}.{actor}.instances"), &members).await?;
        if json {
            print_json(&serde_json::json!({
                "actor": actor, "gid": gid, "methods": methods, "members": members, "instances": instances
            }))?
        } else {
            let hosts = instances.iter().map(|(sid, count)| match count {
                Some(1) => format!("{sid} (1 key)"),
                Some(count) => format!("{sid} ({count} keys)"),
                None => format!("{sid} (no answer)"),
            });
            listing.row(Tone::Plain, [actor, gid, methods.join(" "), plain(&Vec::from_iter(hosts).join(" "))])
        }
    }
    if json { Ok(()) } else { listing.print() }
}

async fn get(actor: &str, connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let client = Client::new(connect)?;
    let mut offers = offers(&client).await?;
    offers.extend(hosted(&client).await?);
    let Some(((name, gid), (sids, methods))) = offers.iter().find(|((name, _), _)| name == actor) else {
        return Err(Failure::Refused(format!("nobody offers {actor}, as far as {} knows", client.node)));
    };
    let members = cluster::members(&client).await?;
    let offering = members.iter().find(|Member { sid, .. }| sids.contains(sid));
    let offering = offering.ok_or_else(|| Failure::Refused(format!("the member that offers {actor} has gone")))?;
    let mut service = Object::from_iter([("service", Value::from(name.as_str())), ("schema", true.into())]);
    if gid != "all" {
        service.insert("gid", gid.as_str());
    }
    let ask = async |service| client.ask_member(&offering.node, &Remote::new("routes", "get"), vec![service]).await;
    let answer = ask(service.into()).await;
    // functions state no schemas, so their text is shown
    if answer.as_ref().is_err_and(|why| why.kind == ErrorKind::NoOffer)
        && let Ok(functions) = ask(name.as_str().into()).await
    {
        return routes::print_functions(&functions, json);
    }
    match answer {
        Ok(schemas) => print_value(&schemas, json),
        Err(why) => {
            let why = named(&why);
            let methods = methods.join(", ");
            Err(Failure::Refused(format!(
                "{} says no schema of {actor}, whose methods are {methods}: {why}",
                offering.sid
            )))
        }
    }
}
