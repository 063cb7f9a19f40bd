//! The commands for people who operate nodes: each asks a running node, and prints what it says.
//!
//! They share their options, their exit codes (`client.rs`) and the form of their lists (`listing.rs`). Each has a file of its own here,
//! and an example in its `--help`, which a test parses.

mod backup;
mod bench;
pub(crate) mod call;
mod chaos;
pub(crate) mod client;
pub(crate) mod cluster;
mod doctor;
mod entities;
mod events;
mod following;
mod gossip;
mod groups;
mod join;
mod key_pages;
pub(crate) mod keys;
mod last_copy;
mod leave;
mod logs;
mod map;
mod members;
mod names;
mod offers;
mod ping;
mod plural;
mod query;
mod records;
mod routes;
mod running_keys;
mod stop;
mod tags;
mod top;
mod topics;
mod trace;
mod writing;

use clap::Subcommand;

use self::client::{Failure, ended};
use crate::system::ending::Ended;

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// List the members of the cluster, as a node sees them
    Members(members::MembersArgs),
    /// Make a running node join the cluster of another one
    Join(join::JoinArgs),
    /// Make a node leave its cluster and run on, or remove another member from the cluster
    Leave(leave::LeaveArgs),
    /// Let a node finish its work, and stop it
    #[command(after_help = stop::DRAIN)]
    Drain(stop::DrainArgs),
    /// Stop a node
    #[command(after_help = stop::STOP)]
    Stop(stop::StopArgs),
    /// Look for what commonly goes wrong, and say what to do
    Doctor(doctor::DoctorArgs),
    /// Show what the members do at present, on the whole screen
    Top(top::TopArgs),
    /// Measure how long nodes take to answer
    #[command(visible_alias = "rtt")]
    Ping(ping::PingArgs),
    /// Print what happens to members and groups, as it happens
    Events(events::EventsArgs),
    /// Print the log of a node, and follow it
    Logs(logs::LogsArgs),
    /// Measure how many calls a node answers, and how fast
    Bench(bench::BenchArgs),
    /// Disturb the nodes of an experiment and their network, and see what they notice
    Chaos(chaos::ChaosArgs),
    /// Ask all members that have certain tags
    Query(query::QueryArgs),
    /// List, show and change groups
    Groups(groups::GroupsArgs),
    /// List, show, put and remove services
    Routes(routes::RoutesArgs),
    /// List the actors that members offer
    Offers(offers::OffersArgs),
    /// Spread a message by gossip, and have functions called at intervals
    Gossip(gossip::GossipArgs),
    /// Show how a message of gossip travelled from node to node
    Trace(trace::TraceArgs),
    /// Publish a message on a topic
    Pub(topics::PubArgs),
    /// Print the messages of a topic, and who is present in it
    Sub(topics::SubArgs),
    /// List the topics of a group, with their subscribers
    Topics(topics::TopicsArgs),
    /// Read, change and watch a map that the members of a group share
    Map(map::MapArgs),
    /// Read a counter that the members of a group share, and add to it
    Counter(map::CounterArgs),
    /// List the kinds and keys of entities, show one, and drop a message that is stuck
    Entities(entities::EntitiesArgs),
    /// Print the maps and counters of a group as lines of JSON
    Export(backup::ExportArgs),
    /// Write such lines into the maps and counters of a group
    Import(backup::ImportArgs),
    /// Show and change the tags of a node
    Tags(tags::TagsArgs),
}

pub(super) async fn run(verb: Verb) -> Ended {
    let done: Result<(), Failure> = match verb {
        Verb::Members(args) => members::run(args).await,
        Verb::Join(args) => join::run(args).await,
        Verb::Leave(args) => leave::run(args).await,
        Verb::Drain(args) => stop::run(args.node, stop::End::Drain { is_strict: !args.force }).await,
        Verb::Stop(args) => stop::run(args, stop::End::Stop).await,
        Verb::Ping(args) => ping::run(args).await,
        Verb::Events(args) => events::run(args).await,
        Verb::Logs(args) => logs::run(args).await,
        Verb::Groups(args) => groups::run(args).await,
        Verb::Routes(args) => routes::run(args).await,
        Verb::Offers(args) => offers::run(args).await,
        Verb::Gossip(args) => gossip::run(args).await,
        Verb::Doctor(args) => doctor::run(args).await,
        Verb::Bench(args) => bench::run(args).await,
        Verb::Chaos(args) => chaos::run(args).await,
        Verb::Query(args) => query::run(args).await,
        Verb::Trace(args) => trace::run(args).await,
        Verb::Pub(args) => topics::publish(args).await,
        Verb::Sub(args) => topics::subscribe(args).await,
        Verb::Map(args) => map::run(args).await,
        Verb::Counter(args) => map::count(args).await,
        Verb::Topics(args) => topics::list(args).await,
        Verb::Entities(args) => entities::run(args).await,
        Verb::Export(args) => backup::export(args).await,
        Verb::Import(args) => backup::import(args).await,
        Verb::Tags(args) => tags::run(args).await,
        Verb::Top(args) => return top::run(args).await.unwrap_or_else(|why| ended(Err(why))),
    };
    ended(done)
}
