//! `chinwag doctor`: looks for what commonly goes wrong in a cluster, and says what to do about it.

mod assumptions;
mod findings;
mod limits;
mod messages;
mod seeds;
mod views;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag::{
    CallError, ErrorKind, NodeAddr, Remote, Value,
    actors::load::{CERTIFICATE, Fill, is_expiring},
    protocol::{identity::Nid, value::Object},
};
use clap::Args;
use futures_util::{StreamExt as _, future::join, stream};

use self::findings::{Finding, Findings, NAMED, SILENT, remedy_for_access, some_of};
use crate::{
    output::{
        escape::plain,
        listing::{age, is_coloured, print_json, width, wrapped},
        waiting::waiting,
    },
    verbs::{
        client::{Client, ConnectArgs, Failure, named, print, print_styled},
        cluster::{self, Member, MemberAnswers, Target},
    },
};

/// How far clocks may differ, in milliseconds. A guess: logs can still be compared.
const MAX_CLOCK_SKEW_MS: f64 = 2_000.0;

/// The fewest files that a node should be able to open, as the operating guide says.
const MIN_OPEN_FILES: f64 = 8_192.0;

/// The spaces before what is said of a finding, below its mark.
const INDENT: usize = 4;

/// How many members are asked to call the node back.
const CALLERS: usize = 3;

/// How many members that count as gone are called, and how long they may take. Guesses: one that runs refuses at once.
const MAX_GONE: usize = 64;
const GONE: Duration = Duration::from_secs(1);

/// Up to how many members each is asked to call every other one. In a larger cluster, they call those that have answered their probes only
/// through others, up to as many calls. A guess: one or two rounds of calls.
const MAX_PAIRED: usize = 12;

/// How long such a call may take, including the way to its caller. A guess: more than a probe has.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(2);

/// What to do about a member that does not answer.
const SILENT_MEMBER_ADVICE: &str = "Look whether it is overloaded or hangs (`chinwag call local status get load --connect ADDRESS`), and whether a firewall \
                     is between them.";

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag doctor
  chinwag doctor --connect 10.0.0.1:8080 --secret-file town.key

The exit code is 1 if there is anything to do.")]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: DoctorArgs) -> Result<(), Failure> {
    let json = args.connect.json;
    let client = Client::new(args.connect)?;
    let mut findings = Findings::default();
    let shown = waiting(format!("examining {} and its members", client.node));
    let me = client.stated_address().await?;
    let members = lifecycles(&client, cluster::members(&client).await?, &mut findings).await;
    about(&client, &members, &mut findings).await?;
    reachable(&client, &me, &members, &mut findings).await;
    // both wait for members that do not answer
    let mut later = Findings::default();
    let ((), others) =
        join(links(&client, &me, &members, &mut findings), shut_out(&client, &members, &mut later)).await;
    findings.0.append(&mut later.0);
    // the advice for a member that has failed does not help one that runs
    if others.len() == members.len() || others.iter().any(is_gone) {
        statuses(&others, &me, &mut findings);
    }
    let loads = of_each(&client, &members, "load").await;
    certificates(&loads, &mut findings);
    let metrics = of_each(&client, &members, "metrics").await.into_iter();
    let metrics = Vec::from_iter(metrics.filter_map(|(sid, metrics)| Some((sid, metrics.deserialize().ok()?))));
    seeds::examine(&metrics, &mut findings);
    messages::examine(&metrics, &mut findings);
    views::examine(&client, &me, &members, &mut findings).await?;
    limits::examine(&loads, &mut findings);
    assumptions::examine(&loads, &mut findings);
    drop(shown);
    let is_well = findings.0.iter().all(|finding| finding.remedy.is_none());
    for Finding { what, remedy } in &findings.0 {
        if json {
            print_json(&serde_json::json!({"well": remedy.is_none(), "finding": what, "remedy": remedy}))?;
            continue;
        }
        let (mark, colour) = if remedy.is_some() { ("!! ", "31") } else { ("ok ", "32") };
        let mark = if is_coloured() { format!("\x1b[{colour}m{mark}\x1b[0m") } else { mark.to_owned() };
        print_styled(&format!("{mark} {}", wrapped(&plain(what), INDENT, width())))?;
        if let Some(remedy) = remedy {
            print(&format!("{:INDENT$}{}", "", wrapped(remedy, INDENT, width())))?;
        }
    }
    is_well.ok_or(Failure::Printed)
}

/// Returns what the connected node and the members that answer say under a key of their status, by their SIDs.
async fn of_each(client: &Client, members: &[Member], key: &str) -> Vec<(String, Value)> {
    let targets = members.iter().filter(|member| member.status == "alive").map(Member::target).collect();
    let remote = Remote::new("status", "get");
    let arguments = [key.into()];
    let answers = MemberAnswers::of(cluster::ask_each(client, targets, &remote, &arguments)).await.done;
    let mut answers: Vec<_> = answers.into_iter().map(|(target, answer)| (target.sids.join(", "), answer)).collect();
    // a node that has left is no member
    if answers.is_empty() {
        answers.extend(client.ask("status", "get", arguments.to_vec()).await.map(|own| (client.node.to_string(), own)));
    }
    answers.sort_by(|(one, _), (other, _)| one.cmp(other));
    answers
}

/// Compares versions, clocks and limits on files of all members, and names those that cannot tell their callers' users.
async fn about(client: &Client, members: &[Member], findings: &mut Findings) -> Result<(), Failure> {
    let alive = members.iter().filter(|member| member.status == "alive");
    let targets = alive.map(Member::target).collect();
    let remote = Remote::new("status", "get");
    let arguments = ["about".into()];
    let asked = cluster::now();
    let outcome = MemberAnswers::of(cluster::ask_each(client, targets, &remote, &arguments)).await;
    // a node has read its clock at some time in between
    let answered = cluster::now();
    if let Some((_, why)) = outcome.failed.iter().find(|(_, why)| why.kind == ErrorKind::Forbidden) {
        let needs = "doctor lets the members call each other, which needs the rights of a tool";
        return Err(Failure::Refused(format!("{needs}: {why}")));
    }
    let mut versions: BTreeSet<String> = BTreeSet::new();
    let before = findings.0.len();
    for (target, about) in &outcome.done {
        let sid = target.sids.join(", ");
        let number = |key: &str| about.get(key).and_then(Value::as_f64);
        let [version, protocol] = ["version", "protocol"].map(|key| about.get(key).and_then(Value::as_str));
        versions.extend(version.map(|version| format!("{version} (protocol {})", protocol.unwrap_or("unknown"))));
        let off =
            number("time").map_or(0.0, |time| if time < asked { time - asked } else { (time - answered).max(0.0) });
        if off.abs() > MAX_CLOCK_SKEW_MS {
            let way = if off < 0.0 { "behind" } else { "ahead of" };
            findings.wrong(
                format!("the clock of {sid} is {:.0} s {way} the clock of this machine", off.abs() / 1_000.0),
                "Synchronize the clocks of all machines, with chrony or systemd-timesyncd. A wrong clock can misjudge the rumors \
                 that are sent while a node enters a group, and logs mislead.",
            );
        }
        if let Some(files) = number("files").filter(|files| *files < MIN_OPEN_FILES) {
            findings.wrong(
                format!("{sid} may open {files} files"),
                format!("Allow {MIN_OPEN_FILES} files or more: LimitNOFILE= in a systemd unit, or `ulimit -Hn`. The node keeps a connection to each peer."),
            );
        }
    }
    if findings.0.len() == before {
        findings.well("the clocks agree, and all members may open enough files");
    }
    let open = outcome.done.iter().filter(|(_, about)| about.get("usersUnknown") == Some(&Value::Boolean(true)));
    let open = Vec::from_iter(open.map(|(target, _)| target.sids.join(", ")));
    // this is no fault of the cluster, and outside Linux it holds for every node without a secret
    if !open.is_empty() {
        findings.well(format!(
            "every user of the machine can call {}, because the system does not say who calls; --secret-file prevents that",
            some_of(&open)
        ));
    }
    for (target, why) in &outcome.failed {
        let sid = target.sids.join(", ");
        if why.is_answer() && remedy_for_access(why).is_none() {
            findings.wrong(
                format!("{sid} does not say its version"),
                "It is a node of the JavaScript reference, or no node.",
            )
        } else {
            findings.wrong(
                format!("{} cannot call {sid} at {}: {}", client.node, target.node, named(why)),
                remedy_for_access(why).unwrap_or(SILENT_MEMBER_ADVICE),
            )
        }
    }
    match versions.len() {
        0 => {}
        1 if !outcome.failed.is_empty() => {}
        1 => findings.well(format!("all members run version {}", Vec::from_iter(versions).join(""))),
        _ => findings.wrong(
            format!("members run different versions: {}", Vec::from_iter(versions).join(", ")),
            "Finish the upgrade; `chinwag members --versions` shows the version of each.",
        ),
    }
    Ok(())
}

/// Whether other members reach the node at the address that it tells them.
async fn reachable(client: &Client, me: &NodeAddr, members: &[Member], findings: &mut Findings) {
    let others = members.iter().filter(|member| member.status == "alive" && !member.node.is_same_node(me));
    let callers: Vec<Target> = others.take(CALLERS).map(Member::target).collect();
    if callers.is_empty() {
        return findings.well(format!("{me} has no other members that could call it"));
    }
    let send = Remote::new("comm", "send");
    let back = Remote::new("status", "get").on(me.clone()).to_value();
    let arguments = [Value::from(vec![Value::from("sid")]), back];
    let mut outcome = MemberAnswers::of(cluster::ask_each(client, callers, &send, &arguments)).await;
    // a caller that does not answer by itself says nothing about this node's address
    let failed = Vec::from_iter(outcome.failed.iter().map(|(target, _)| target.clone()));
    let mut quick = client.of(client.node.clone());
    quick.timeout = quick.timeout.min(CALL_BACK_TIMEOUT);
    let direct =
        MemberAnswers::of(cluster::ask_each(&quick, failed, &Remote::new("status", "get"), &["sid".into()])).await;
    for (target, why) in direct.failed.iter().filter(|(_, why)| remedy_for_access(why).is_none()) {
        outcome.failed.retain(|(failed, _)| failed.sids != target.sids);
        let what = format!("{} cannot call {} at {}: {}", client.node, target.sids.join(", "), target.node, named(why));
        findings.wrong(what, SILENT_MEMBER_ADVICE);
    }
    for (target, why) in &outcome.failed {
        findings.wrong(
            format!(
                "{} does not reach this node at {me}, the address that it tells others: {}",
                target.sids.join(", "),
                named(why)
            ),
            remedy_for_access(why).unwrap_or("Correct --advertise, or open the port between the machines."),
        );
    }
    if outcome.failed.is_empty() && !outcome.done.is_empty() {
        findings.well(format!("other members reach the node at {me}, the address that it tells them"));
    }
}

/// Whether there are two members that run, and of which one cannot call the other.
async fn links(client: &Client, me: &NodeAddr, members: &[Member], findings: &mut Findings) {
    let alive: Vec<&Member> =
        members.iter().filter(|member| ["alive", SILENT].contains(&member.status.as_str())).collect();
    let mut quick = client.of(client.node.clone());
    quick.timeout = quick.timeout.min(CALL_BACK_TIMEOUT);
    let is_small = alive.len() <= MAX_PAIRED;
    let pairs: Vec<(&Member, &Member)> = match alive.len() {
        // without a third member, a cut link looks like a member that hangs
        0..=2 => return,
        _ if is_small => alive.iter().flat_map(|from| alive.iter().map(|to| (*from, *to))).collect(),
        _ => indirect_pairs(&quick, &alive).await,
    };
    let quick = &quick;
    let calls = stream::iter(pairs.into_iter().filter(|(from, to)| from.sid != to.sid)).map(|(from, to)| async move {
        let get = Remote::new("status", "get");
        let sid = vec![Value::from("sid")];
        let (member, remote, arguments) = if from.node.is_same_node(me) {
            (to, get, sid)
        } else {
            (from, Remote::new("comm", "send"), vec![sid.into(), get.on(to.node.clone()).to_value()])
        };
        (from, to, quick.ask_member(&member.node, &remote, arguments).await.err())
    });
    let mut calls: Vec<_> = calls.buffer_unordered(cluster::CALLS).collect().await;
    calls.sort_by_key(|(from, to, _)| (&from.sid, &to.sid));
    let failed = || calls.iter().filter_map(|(from, to, why)| Some((*from, *to, why.as_ref()?)));
    // Other findings name a member that nobody reaches, and the calls of one that this node cannot ask show nothing.
    let runs = |member: &Member| !is_small || calls.iter().any(|(_, to, why)| to.sid == member.sid && why.is_none());
    let was_asked = |member: &Member| !failed().any(|(from, to, _)| from.node.is_same_node(me) && to.sid == member.sid);
    let is_lost = |why: &CallError| {
        matches!(why.kind, ErrorKind::Unreachable | ErrorKind::DeadlineExceeded | ErrorKind::Interrupted)
    };
    let cut: Vec<_> = failed().filter(|(from, to, why)| was_asked(from) && runs(to) && is_lost(why)).collect();
    for (from, to, why) in &cut {
        let one = format!("{} at {}", from.sid, from.node);
        let other = format!("{} at {}", to.sid, to.node);
        let what = if cut.iter().any(|(back, forth, _)| back.sid == to.sid && forth.sid == from.sid) {
            if from.sid > to.sid {
                continue;
            } else {
                format!("{one} and {other} cannot reach each other, although other members reach both")
            }
        } else {
            format!("{one} cannot reach {other}, although other members do")
        };
        findings.wrong(
            what,
            remedy_for_access(why).unwrap_or(
                "Open the port in the firewalls between the two machines, and look at their routes. Gossip and topics go around the cut, \
                 but calls do not.",
            ),
        );
    }
}

/// Returns the pairs of which the second has answered the last probe of the first only through other members.
async fn indirect_pairs<'a>(client: &Client, alive: &[&'a Member]) -> Vec<(&'a Member, &'a Member)> {
    let by_key: BTreeMap<Nid, &Member> = alive.iter().map(|member| (member.node.key(), *member)).collect();
    let answering = alive.iter().filter(|member| member.status != SILENT);
    let targets = answering.map(|member| member.target()).collect();
    let list = Remote::new("membership", "list");
    let mut lists = std::pin::pin!(cluster::ask_each(client, targets, &list, &[]));
    let mut pairs = Vec::new();
    // each list is dropped as it arrives, because together they grow with the square of the cluster
    while let Some((target, list)) = lists.next().await {
        let entries = list.iter().filter_map(Value::as_object).flat_map(Object::iter);
        let indirect = entries.filter(|(_, entry)| entry.get("indirect") == Some(&Value::Boolean(true)));
        let pair = |(_, entry)| {
            Some((*by_key.get(&target.node.key())?, *by_key.get(&NodeAddr::from_value(entry).ok()?.key())?))
        };
        pairs.extend(indirect.filter_map(pair));
    }
    pairs.sort_by_key(|(from, to)| (&from.sid, &to.sid));
    pairs.truncate(MAX_PAIRED * MAX_PAIRED);
    pairs
}

/// Whether members are still catching up. Returns the members that do not refuse calls because they
/// are about to end.
async fn lifecycles(client: &Client, mut members: Vec<Member>, findings: &mut Findings) -> Vec<Member> {
    let mut quick = client.of(client.node.clone());
    quick.timeout = quick.timeout.min(CALL_BACK_TIMEOUT);
    let targets = members.iter().filter(|member| member.status == "alive").map(Member::target).collect();
    let remote = Remote::new("status", "get");
    let arguments = ["lifecycle".into()];
    let MemberAnswers { done: mut answers, failed, .. } =
        MemberAnswers::of(cluster::ask_each(&quick, targets, &remote, &arguments)).await;
    for (target, _) in failed.iter().filter(|(_, why)| why.kind == ErrorKind::Stopping) {
        findings.well(format!("{} at {} drains, and is about to end", target.sids.join(", "), target.node));
        members.retain(|member| !target.sids.contains(&member.sid));
    }
    for (target, why) in failed.iter().filter(|(_, why)| why.kind == ErrorKind::DeadlineExceeded) {
        findings.wrong(
            format!("{} cannot call {} at {}: {}", client.node, target.sids.join(", "), target.node, named(why)),
            SILENT_MEMBER_ADVICE,
        );
        for member in members.iter_mut().filter(|member| target.sids.contains(&member.sid)) {
            member.status = SILENT.into();
        }
    }
    answers.sort_by(|(one, _), (other, _)| one.sids.cmp(&other.sids));
    for (target, lifecycle) in answers {
        let Some(phase @ ("starting" | "catching up" | "draining")) = lifecycle.get("phase").and_then(Value::as_str)
        else {
            continue;
        };
        let parts = lifecycle.get("waitsFor").and_then(Value::as_object).into_iter().flat_map(Object::iter);
        let waits: String =
            parts.filter_map(|(part, text)| Some(format!("; it waits for {} ({part})", text.as_str()?))).collect();
        if phase == "draining" {
            findings.well(format!("{} at {} drains{waits}", target.sids.join(", "), target.node));
            continue;
        }
        findings.wrong(
            format!("{} at {} is still {phase}{waits}", target.sids.join(", "), target.node),
            format!(
                "Start, reconnect or correct what it waits for. If that is gone for ever, let the node go on without what was held there: \
                 `chinwag call local status ready --connect {}`.",
                target.node
            ),
        );
    }
    members
}

fn statuses(members: &[Member], me: &NodeAddr, findings: &mut Findings) {
    let failed =
        Vec::from_iter(members.iter().filter(|member| member.status == "failed").map(|member| member.sid.clone()));
    // a member that does not answer has a finding already
    let mut is_well = failed.len() <= NAMED && members.iter().all(|member| member.status != SILENT);
    if failed.len() > NAMED {
        findings.wrong(
            format!("{} members have failed: {}", failed.len(), some_of(&failed)),
            "Start them again, or forget them: `chinwag leave --failed`. With `--older-than 1h`, that keeps the latest.",
        );
    }
    for Member { sid, node, status, .. } in members {
        let remedy = match status.as_str() {
            "failed" if failed.len() > NAMED => continue,
            "failed" => format!("Start it again, or forget it: `chinwag leave {sid}`."),
            "unreachable" => format!(
                "It was put into a group, and no member has ever heard from it. Start it, or remove it: `chinwag leave {sid}`."
            ),
            "left" if node.is_same_node(me) => {
                "Make it take part again: `chinwag join HOST:PORT`, or stop it.".to_owned()
            }
            "suspect" => "It does not answer at present. Ask again in a few seconds.".to_owned(),
            _ => continue,
        };
        is_well = false;
        let verb = if matches!(status.as_str(), "failed" | "left") { "has" } else { "is" };
        findings.wrong(format!("{sid} at {node} {verb} {status}"), remedy);
    }
    if is_well {
        let alive = members.iter().filter(|member| member.status == "alive").count();
        findings.well(format!("{alive} of {} members are alive, and none has failed", members.len()));
    }
}

fn is_gone(member: &Member) -> bool {
    ["suspect", "failed", "unreachable"].contains(&member.status.as_str())
}

/// Whether members that count as gone still run, and have only lost their access. Returns all other members.
async fn shut_out(client: &Client, members: &[Member], findings: &mut Findings) -> Vec<Member> {
    // one that has left may have been restarted with other settings
    let left = members.iter().filter(|member| member.status == "left");
    let gone = members.iter().filter(|member| is_gone(member)).chain(left);
    let mut others = members.to_vec();
    let mut quick = client.of(client.node.clone());
    quick.timeout = quick.timeout.min(GONE);
    let remote = Remote::new("status", "get");
    let arguments = ["about".into()];
    let targets = gone.take(MAX_GONE).map(Member::target).collect();
    let MemberAnswers { done, failed } =
        MemberAnswers::of(cluster::ask_each(&quick, targets, &remote, &arguments)).await;
    let cluster_in = |about: &Value| about.get("cluster").and_then(Value::as_str).map(str::to_owned);
    let own = if done.is_empty() {
        None
    } else {
        quick.ask("status", "get", arguments.to_vec()).await.ok().as_ref().and_then(cluster_in)
    };
    for (target, about) in &done {
        // a node that has left may have gone to another cluster on purpose
        let has_failed = members.iter().any(|member| target.sids.contains(&member.sid) && is_gone(member));
        if let Some((theirs, own)) = cluster_in(about).zip(own.as_ref())
            && theirs != *own
            && has_failed
        {
            findings.wrong(
                format!("{} runs, and is in the cluster {theirs:?}, not {own:?}", target.sids.join(", ")),
                "Restart the node whose name is wrong with the right --cluster.",
            );
            others.retain(|member| !target.sids.contains(&member.sid));
        }
    }
    for (target, why) in failed {
        if let Some(remedy) = remedy_for_access(&why) {
            findings.wrong(format!("{} runs, and is shut out: {}", target.sids.join(", "), named(&why)), remedy);
            others.retain(|member| !target.sids.contains(&member.sid));
        }
    }
    others
}

/// Whether the certificates of the members last, if they have any.
fn certificates(loads: &[(String, Value)], findings: &mut Findings) {
    let read = |load: &Value| load.get(CERTIFICATE)?.clone().deserialize::<Fill>().ok();
    let mut is_well = loads.iter().any(|(_, load)| read(load).is_some());
    for (sid, load) in loads {
        let Some(Fill { held, .. }) = read(load).filter(|certificate| is_expiring(*certificate)) else { continue };
        let when =
            if held == 0 { "has expired".to_owned() } else { format!("expires in {}", age(held as f64 * 1_000.0)) };
        is_well = false;
        findings.wrong(
            format!("the certificate of {sid} {when}"),
            "Renew it. The node reads the new files by itself; its log says so, or why it cannot use them.",
        );
    }
    if is_well {
        findings.well("the certificates of the members that answer are far from their end");
    }
}
