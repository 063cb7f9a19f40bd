//! `chinwag members`: the members of the cluster, as one node sees them.

use std::{collections::BTreeMap, io::IsTerminal as _, time::Duration};

use chinwag::{Call, Gid, GroupReply, Value, protocol::value::Object};
use clap::Args;

use crate::{
    options::values,
    output::listing::{Listing, age, millis, print_json},
    system::ending::print_error,
    verbs::{
        client::{Client, ConnectArgs, Failure, named, write},
        cluster::{self, Member},
    },
};

/// How often the list is read again.
const INTERVAL: Duration = Duration::from_secs(1);

/// What a node can think of a member.
const STATUSES: [&str; 7] = ["alive", "suspect", "failed", "left", "pending", "unreachable", "expelled"];

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag members
  chinwag members --tag rack=b --status alive
  chinwag members --versions
  chinwag members --watch --json --connect 10.0.0.1:8080

LIFE is how long the node has been running, RTT how long it took to answer the last probe of the node that is asked, and LOAD how many \
calls it had under way.")]
pub(crate) struct MembersArgs {
    /// Show only members with this tag; may be repeated
    #[arg(long, visible_alias = "with", value_name = "NAME=VALUE", value_parser = values::tags)]
    tag: Vec<values::List<(String, Value)>>,
    /// Show only members with this status; may be repeated
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = STATUSES, ignore_case = true)]
    status: Vec<String>,
    /// Run until Ctrl-C: redraw the list on a terminal, or print each member that changes
    #[arg(long, short)]
    watch: bool,
    /// Ask each member for the versions of its program and of the protocol, and show these
    #[arg(long, conflicts_with = "watch")]
    versions: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: MembersArgs) -> Result<(), Failure> {
    let MembersArgs { tag, status, watch, versions, connect } = args;
    let json = connect.json;
    let tag = values::each_once("--tag", &tag).map_err(Failure::Misuse)?;
    let client = Client::new(connect)?;
    let is_wanted = |member: &Member| {
        member.has(&tag)
            && (status.is_empty() || status.iter().any(|status| status.eq_ignore_ascii_case(&member.status)))
    };
    let redraws = watch && !json && std::io::stdout().is_terminal();
    let mut shown: BTreeMap<String, Member> = BTreeMap::new();
    loop {
        let mut members = cluster::members(&client).await?;
        members.retain(is_wanted);
        if versions {
            return print_versions(&client, &members, json).await;
        }
        if redraws {
            // from the first place of the screen, which is cleared
            write("\x1b[H\x1b[2J")?;
            table(&members).print()?;
        } else {
            let changed: Vec<Member> = members
                .iter()
                .filter(|member| shown.get(&member.sid).is_none_or(|old| differ(old, member)))
                .cloned()
                .collect();
            if json {
                changed.iter().try_for_each(|member| print_json(&Value::from(object(member))))?;
            } else if !changed.is_empty() || !watch {
                table(&changed).print()?;
            }
            shown.extend(changed.into_iter().map(|member| (member.sid.clone(), member)));
        }
        if !watch {
            return Ok(());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Prints the versions of members. One that does not answer has none.
async fn print_versions(client: &Client, members: &[Member], json: bool) -> Result<(), Failure> {
    const KEYS: [&str; 2] = ["version", "protocol"];
    // unlike a call on one member, this is open to readers
    let answer = client.call(Call::new(Gid::all(), "status", "get", vec!["about".into()])).await?;
    let GroupReply { values, errors } = GroupReply::try_from(answer).map_err(|why| Failure::Refused(named(&why)))?;
    let mut listing = Listing::new(&[("SID", 0), ("ADDRESS", 0), ("STATUS", 1), ("VERSION", 0), ("PROTOCOL", 0)]);
    for member in members {
        let stated = |key| values.get(member.sid.as_str())?.get(key)?.as_str();
        if json {
            let mut object = object(member);
            object.extend(KEYS.into_iter().filter_map(|key| Some((key, stated(key)?))));
            print_json(&Value::from(object))?;
        }
        let [version, protocol] = KEYS.map(|key| stated(key).unwrap_or("-").to_owned());
        listing.row(
            member.tone(),
            [member.sid.clone(), member.node.to_string(), member.status.clone(), version, protocol],
        );
    }
    if !json {
        listing.print()?;
    }
    let mut outcome = Ok(());
    for (sid, why) in members.iter().filter_map(|member| errors.get_key_value(member.sid.as_str())) {
        print_error(&format!("{sid}: {}", named(why)));
        outcome = Err(Failure::Printed);
    }
    outcome
}

/// Whether a member has changed in more than its load.
fn differ(old: &Member, new: &Member) -> bool {
    (&old.status, old.life, &old.zone, &old.tags) != (&new.status, new.life, &new.zone, &new.tags)
}

/// A member as `--json` prints it.
fn object(member: &Member) -> Object {
    let mut object = Object::from_iter([
        ("sid", Value::from(member.sid.as_str())),
        ("address", member.node.to_string().into()),
        ("status", member.status.as_str().into()),
        ("life", member.life.into()),
    ]);
    for (key, value) in [("since", member.since), ("rtt", member.rtt), ("load", member.load)] {
        if let Some(value) = value {
            object.insert(key, value);
        }
    }
    object.extend(member.zone.as_deref().map(|zone| ("zone", zone)));
    object.insert("tags", member.tags.clone());
    object
}

fn table(members: &[Member]) -> Listing {
    let columns = [
        ("SID", 0),
        ("ADDRESS", 0),
        ("STATUS", 0),
        ("ZONE", 1),
        ("SINCE", 2),
        ("LIFE", 3),
        ("RTT", 4),
        ("LOAD", 5),
        ("TAGS", 1),
    ];
    let mut listing = Listing::new(&columns);
    let now = cluster::now();
    for member in members {
        let text = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        let runs = member.is_present() && member.life > 0.0;
        listing.row(
            member.tone(),
            [
                member.sid.clone(),
                member.node.to_string(),
                member.status.clone(),
                text(member.zone.clone()),
                text(member.since.map(|since| age(now - since))),
                text(runs.then(|| age(now - member.life))),
                text(member.rtt.map(millis)),
                text(member.load.map(|load| load.to_string())),
                tags(&member.tags),
            ],
        );
    }
    if members.iter().all(|member| member.zone.is_none()) {
        listing.remove("ZONE");
    }
    listing
}

/// Tags as a person types them.
fn tags(tags: &Object) -> String {
    let shown = |(name, value): (&str, &Value)| match value {
        Value::String(text) => format!("{name}={text}"),
        Value::Boolean(true) => name.to_owned(),
        value => format!("{name}={}", serde_json::to_string(value).unwrap_or_default()),
    };
    tags.iter().map(shown).collect::<Vec<String>>().join(" ")
}
