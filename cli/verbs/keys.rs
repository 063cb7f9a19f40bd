//! `chinwag keys`: makes secrets, and changes the secret of a running cluster without a failed call.
//!
//! ```text
//! chinwag keys generate new.key     writes a new secret to a file
//! chinwag keys install new.key      every member accepts it, too
//! chinwag keys use new.key          every member signs with it
//! chinwag keys remove OLD           every member accepts the old one no longer
//! ```
//!
//! Each command says how many members of how many have done it, and can be repeated for those that have not. Members that have
//! failed count among them, because they return with their old keys.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use chinwag::{
    Answer, Call, Gid, GroupReply, Remote, SecretsConfig, Value,
    protocol::{
        auth::{KeyId, Keyring},
        call::Rights,
    },
};
use clap::{Args, Subcommand};

use crate::{
    options::values,
    output::listing::print_json,
    system::ending::{note, print_error},
    verbs::{
        client::{Client, ConnectArgs, Failure, named, print},
        cluster::{self, Member},
    },
};

/// The most members that a message names.
const MAX_LISTED_MEMBERS: usize = 10;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag keys generate town.key
  chinwag keys install new.key --connect 10.0.0.1:8080 --secret-file town.key")]
pub(crate) struct KeysArgs {
    #[command(subcommand)]
    command: KeysCommand,
}

#[derive(Debug, Subcommand)]
enum KeysCommand {
    /// Write a new secret to a file that only you can read, or to standard output
    Generate {
        /// File to create
        #[arg(value_parser = values::path())]
        file: Option<PathBuf>,
    },
    /// Make every member accept the secret of a file, besides those that it accepts
    Install {
        /// File with the new secret
        #[arg(value_parser = values::path())]
        file: PathBuf,
        #[command(flatten)]
        cluster: ConnectArgs,
    },
    /// Make every member sign with a key that all of them accept
    Use {
        /// Id of the key, or the file with its secret
        key: String,
        /// Go on although members are down; each then needs a new secret file before it starts
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        cluster: ConnectArgs,
    },
    /// Make every member refuse a key that none of them uses
    #[command(aliases = ["rem", "rm", "del", "delete"])]
    Remove {
        /// Id of the key, or the file with its secret
        key: String,
        /// Go on although members are down; each then needs a new secret file before it starts
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        cluster: ConnectArgs,
    },
    /// Show the ids of the keys, and how many members accept and use each
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        cluster: ConnectArgs,
    },
}

/// Runs the command.
pub(crate) async fn run(args: KeysArgs) -> Result<(), Failure> {
    let done = match args.command {
        KeysCommand::Generate { file } => return generate(file.as_deref()).map_err(Failure::from),
        KeysCommand::Install { file, cluster } => install(&file, cluster).await,
        KeysCommand::Use { key, force, cluster } => change("use", "sign with", &key, force, cluster).await,
        KeysCommand::Remove { key, force, cluster } => change("remove", "refuse", &key, force, cluster).await,
        KeysCommand::List { cluster } => list(cluster).await,
    };
    if done? { Ok(()) } else { Err(Failure::Printed) }
}

fn generate(file: Option<&Path>) -> Result<(), String> {
    let secret: String = rand::random::<[u8; 32]>().iter().map(|byte| format!("{byte:02x}")).collect();
    let Some(file) = file else {
        return writeln!(io::stdout(), "{secret}").map_err(|why| format!("cannot print the secret: {why}"));
    };
    let mut options = std::fs::OpenOptions::new();
    // a secret that is in use must not be overwritten
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let written = options.open(file).and_then(|mut file| writeln!(file, "{secret}").and_then(|()| file.sync_all()));
    written.map_err(|why| format!("cannot write {}: {why}", file.display()))
}

/// A cluster, and the key with which this program signs.
struct SignedCluster {
    client: Client,
    ring: Keyring,
    json: bool,
    /// The members that have failed. No call on a group reaches them.
    down: Vec<Member>,
}

impl SignedCluster {
    async fn new(args: ConnectArgs) -> Result<SignedCluster, Failure> {
        let json = args.json;
        let mut client = Client::new(args)?;
        // only a client with the nodes' secret can change keys
        client.rights = Rights::ALL;
        let ring =
            client.ring.clone().ok_or_else(|| "--secret-file has to name the secret of the cluster".to_owned())?;
        let members = match cluster::members(&client).await {
            Err(unreached @ Failure::NotReached(_)) => return Err(unreached),
            // a node without membership lists nobody, and any other refusal is also that of the next call
            members => members.unwrap_or_default(),
        };
        let (down, others): (Vec<Member>, Vec<Member>) =
            members.into_iter().partition(|member| member.status == "failed");
        let left: Vec<Member> = others.into_iter().filter(|member| member.status == "left").collect();
        if !left.is_empty() {
            note(&format_args!(
                "these members have left, and need the current secret file if they return: {}",
                listed(&left)
            ));
        }
        Ok(SignedCluster { client, ring, json, down })
    }

    /// Calls a method of every member's key ring.
    async fn ask(&self, method: &str, arguments: Vec<Value>) -> Result<GroupReply, Failure> {
        let arguments = vec![arguments.into(), Remote::new("keyring", method).to_value()];
        match self.client.call(Call::new(Gid::all(), "comm", "send", arguments)).await? {
            answer @ Answer::Group { .. } => answer.try_into().map_err(|why| Failure::Refused(named(&why))),
            Answer::Value(_) => Err(Failure::Refused(format!("{} did not answer for a group", self.client.node))),
        }
    }

    /// Returns for each key how many members accept it and how many sign with it, and how many members there are.
    async fn keys(&self) -> Result<(BTreeMap<String, (usize, usize)>, usize), Failure> {
        let reply = self.ask("list", Vec::new()).await?;
        let mut keys: BTreeMap<String, (usize, usize)> = BTreeMap::new();
        for member in reply.values.values().filter_map(Value::as_object) {
            for (id, signs) in member.iter() {
                let (accepts, uses) = keys.entry(id.to_owned()).or_default();
                *accepts += 1;
                *uses += usize::from(*signs == Value::Boolean(true));
            }
        }
        report(&reply);
        Ok((keys, reply.values.len() + reply.errors.len()))
    }
}

/// Names the first few members.
fn listed(members: &[Member]) -> String {
    let named: Vec<String> =
        members.iter().take(MAX_LISTED_MEMBERS).map(|member| format!("{} at {}", member.sid, member.node)).collect();
    match members.len().saturating_sub(MAX_LISTED_MEMBERS) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Prints the errors of members.
fn report(reply: &GroupReply) {
    for (sid, why) in &reply.errors {
        print_error(&format!("{sid}: {}", named(why)));
    }
}

/// Prints how many members have changed their keys. Returns whether all have that were asked.
fn changed(reply: &GroupReply, what: &str, SignedCluster { json, down, .. }: &SignedCluster) -> Result<bool, Failure> {
    let done = reply.values.len();
    let all = reply.values.len() + reply.errors.len() + down.len();
    let unsaved = reply.values.values().filter(|answer| answer.get("saved") != Some(&Value::Boolean(true))).count();
    report(reply);
    if !down.is_empty() {
        note(&format_args!("these members are down, and keep their old keys: {}", listed(down)));
    }
    if *json {
        print_json(&serde_json::json!({"done": done, "members": all, "unsaved": unsaved}))?;
        return Ok(reply.errors.is_empty());
    }
    let mut line = format!("{done} of {all} members {what}");
    if unsaved > 0 {
        line.push_str(&format!("; {unsaved} could not write the change to a file, and forget it when they end"));
    }
    print(&line)?;
    Ok(reply.errors.is_empty())
}

/// The first key of a file.
fn key_of(file: &Path) -> Result<Keyring, String> {
    let mut config = SecretsConfig::default();
    config.file = Some(file.to_owned());
    config.read().map_err(|why| why.to_string())?.ok_or_else(|| "there is no secret".to_owned())
}

/// The id that somebody typed, or that of the key in a file.
fn id_of(key: &str) -> Result<KeyId, String> {
    if let Ok(id) = key.parse() {
        return Ok(id);
    }
    if !Path::new(key).exists() {
        // the text is not repeated, because it may be a secret
        return Err("the key is neither an id, as `chinwag keys list` shows it, nor a file".to_owned());
    }
    let ring = key_of(Path::new(key))?;
    ring.signing().map(chinwag::protocol::auth::Key::id).ok_or_else(|| "there is no secret".to_owned())
}

async fn install(file: &Path, args: ConnectArgs) -> Result<bool, Failure> {
    let new = key_of(file)?;
    let cluster = SignedCluster::new(args).await?;
    let key = new.signing().ok_or_else(|| "there is no secret".to_owned())?;
    let sealed = cluster.ring.seal(key, rand::random()).map_err(|why| why.to_string())?;
    let reply = cluster.ask("install", vec![sealed.into()]).await?;
    Ok(changed(&reply, &format!("accept the key {}", key.id()), &cluster)? && cluster.down.is_empty())
}

async fn change(method: &str, what: &str, key: &str, force: bool, args: ConnectArgs) -> Result<bool, Failure> {
    let id = id_of(key)?;
    let cluster = SignedCluster::new(args).await?;
    if !cluster.down.is_empty() && !force {
        return Err(Failure::Refused(format!(
            "members that are down could be shut out when they return: {}; start them and repeat `chinwag keys install`, or add --force \
             and give them a new secret file",
            listed(&cluster.down)
        )));
    }
    let (keys, all) = cluster.keys().await?;
    let (accepts, uses) = keys.get(&id.to_string()).copied().unwrap_or_default();
    if method == "use" && accepts < all {
        return Err(Failure::Refused(format!(
            "{accepts} of {all} members accept the key {id}, and calls of the others would fail; `chinwag keys install` it first"
        )));
    }
    if method == "remove" && uses > 0 {
        let why = format!("{uses} of {all} members sign with the key {id}; `chinwag keys use` another one first");
        return Err(Failure::Refused(why));
    }
    // each member that has answered signs with one key
    let silent = all.saturating_sub(keys.values().map(|(_, uses)| uses).sum());
    if method == "remove" && silent > 0 {
        return Err(Failure::Refused(format!(
            "{silent} of {all} members did not answer, and may still sign with the key {id}; try again when they are back or removed"
        )));
    }
    let reply = cluster.ask(method, vec![id.to_string().into()]).await?;
    changed(&reply, &format!("{what} the key {id}"), &cluster)
}

async fn list(args: ConnectArgs) -> Result<bool, Failure> {
    let cluster = SignedCluster::new(args).await?;
    let (keys, all) = cluster.keys().await?;
    let all = all + cluster.down.len();
    for (id, (accepts, uses)) in keys {
        if cluster.json {
            print_json(&serde_json::json!({"id": id, "accepted": accepts, "used": uses, "members": all}))?
        } else {
            print(&format!("{id}  accepted by {accepts} of {all}, used by {uses}"))?
        }
    }
    Ok(true)
}
