//! `chinwag chaos`: disturbs the nodes of an experiment and their network, and reports what the nodes notice.
//!
//! A command is one action of a scenario, and `chinwag chaos run` takes whole scenarios: the files that `chinwag simulate --scenario`
//! takes, too. Each node carries out its part by its service `chaos`. Nodes that the network cuts off from each other are called
//! directly, so that every fault can be ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use chinwag::{
    Call, Gid, NodeAddr, Value,
    protocol::value::{Array, Object},
};
use chinwag_simulation::{
    Latency,
    scenario::{Action, Scenario, ScenarioEvent},
};
use clap::{Args, Subcommand};
use futures_util::future::join_all;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until, timeout_at},
};

use crate::{
    options::{files, values},
    output::{
        listing::{Listing, Tone, print_json},
        waiting::waiting,
    },
    system::ending::{note, print_error},
    up::NUMBER,
    verbs::{
        client::{Client, ConnectArgs, Failure, is_silent, named, print},
        cluster::{self, Member},
    },
};

/// How long a node may take to say that it takes part. One that is paused does not answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node is paused that no event resumes.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag chaos partition 0,1/2,3 --connect 127.0.0.1:41234
  chinwag chaos loss 0.3
  chinwag chaos run experiment.json

It works on nodes that were started with --chaos. Those of `chinwag up` are, and have numbers, which `chinwag members` shows as tags. Other \
nodes are named by their SIDs, or numbered from 0 in the order of these.")]
pub(crate) struct ChaosArgs {
    #[command(subcommand)]
    verb: ChaosVerb,
}

#[derive(Debug, Args)]
struct Common {
    /// How long to wait for what the nodes notice
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = values::TIME)]
    watch: Duration,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
enum ChaosVerb {
    /// Divide the network; nodes that are not named form one more side
    #[command(after_help = "Examples:\n  chinwag chaos partition 0,1/2,3")]
    Partition {
        /// Nodes of each side, such as 0,1/2,3
        sides: String,
        #[command(flatten)]
        common: Common,
    },
    /// Lose a share of all messages
    #[command(after_help = "Examples:\n  chinwag chaos loss 0.3")]
    Loss {
        /// Share of the messages, from 0 to less than 1, such as 0.3 or 30%
        #[arg(value_parser = share)]
        share: f64,
        #[command(flatten)]
        common: Common,
    },
    /// Delay all messages
    #[command(after_help = "Examples:\n  chinwag chaos delay 50ms")]
    Delay {
        /// Delay in each direction
        #[arg(value_parser = values::TIME)]
        delay: Duration,
        #[command(flatten)]
        common: Common,
    },
    /// Pause a node, as if its process was suspended
    #[command(after_help = "Examples:\n  chinwag chaos pause 4 --for 8s")]
    Pause {
        /// Node
        node: String,
        /// Length of the pause
        #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = values::TIME)]
        length: Duration,
        #[command(flatten)]
        common: Common,
    },
    /// End the process of a node at once
    #[command(after_help = "Examples:\n  chinwag chaos kill 2")]
    Kill {
        /// Node
        node: String,
        #[command(flatten)]
        common: Common,
    },
    /// End all faults of the network
    #[command(after_help = "Examples:\n  chinwag chaos heal")]
    Heal {
        #[command(flatten)]
        common: Common,
    },
    /// Carry out a scenario
    #[command(
        after_help = "Examples:\n  chinwag chaos run experiment.json\n\n`chinwag simulate --scenario` runs the same file in virtual time. Its nodes detect failures if it has \
                      \"watch\", the milliseconds between two probes."
    )]
    Run {
        /// Scenario, as `chinwag simulate` takes it
        #[arg(value_parser = values::path())]
        file: PathBuf,
        #[command(flatten)]
        common: Common,
    },
}

/// Reads a share of messages.
fn share(text: &str) -> Result<f64, String> {
    let share = Some(values::share(text)?).filter(|share| (0.0..1.0).contains(share));
    share.ok_or_else(|| "expected a share from 0 to less than 1, such as 0.3 or 30%".to_owned())
}

pub(super) async fn run(args: ChaosArgs) -> Result<(), Failure> {
    let now = |what| vec![Step { at: Duration::ZERO, what }];
    match args.verb {
        ChaosVerb::Partition { sides, common } => {
            let cluster = Cluster::find(common).await?;
            let side = |names: &str| names.split(',').map(|name| cluster.place(name.trim())).collect();
            let sides = sides.split('/').map(side).collect::<Result<Vec<Vec<usize>>, Failure>>()?;
            cluster.experiment(now(ChaosFault::Partition(sides))).await
        }
        ChaosVerb::Loss { share, common } => {
            Cluster::find(common).await?.experiment(now(ChaosFault::Loss(share))).await
        }
        ChaosVerb::Delay { delay, common } => {
            Cluster::find(common).await?.experiment(now(ChaosFault::Delay(delay))).await
        }
        ChaosVerb::Pause { node, length, common } => {
            let cluster = Cluster::find(common).await?;
            let node = cluster.place(&node)?;
            cluster.experiment(now(ChaosFault::Pause(node, length))).await
        }
        ChaosVerb::Kill { node, common } => {
            let cluster = Cluster::find(common).await?;
            let node = cluster.place(&node)?;
            cluster.experiment(now(ChaosFault::Kill(node))).await
        }
        ChaosVerb::Heal { common } => Cluster::find(common).await?.experiment(now(ChaosFault::Heal)).await,
        ChaosVerb::Run { file, common } => {
            let misuse = |why: &dyn std::fmt::Display| Failure::Misuse(format!("{}: {why}", file.display()));
            let scenario = files::scenario(&file).map_err(Failure::Misuse)?;
            scenario.check().map_err(|why| misuse(&why))?;
            let steps = steps(&scenario).map_err(|why| misuse(&why))?;
            if scenario.watch.is_none() {
                note(&format!(
                    "{} has no \"watch\", so nodes do not detect failures when `chinwag simulate` runs it",
                    file.display()
                ));
            }
            let cluster = Cluster::find(common).await?;
            if cluster.nodes.len() < scenario.nodes {
                let has = cluster.nodes.len();
                let wants = scenario.nodes;
                return Err(Failure::Refused(format!("the scenario is for {wants} nodes, and {has} take part")));
            }
            let place = |number: usize| cluster.place(&number.to_string());
            let steps = steps.into_iter().map(|Step { at, what }| Ok(Step { at, what: what.placed(place)? }));
            let steps = steps.collect::<Result<_, Failure>>()?;
            cluster.experiment(steps).await
        }
    }
}

/// What happens to real nodes. They are named by their places in [`Cluster::nodes`], or in a scenario by their numbers.
#[derive(Clone, Debug, PartialEq)]
enum ChaosFault {
    Partition(Vec<Vec<usize>>),
    Cut(usize, usize),
    Loss(f64),
    Delay(Duration),
    Pause(usize, Duration),
    Kill(usize),
    Stop(usize),
    /// A node spreads a message.
    Tell(usize),
    Heal,
}

impl ChaosFault {
    /// Replaces the numbers of nodes by their places.
    fn placed(self, place: impl Fn(usize) -> Result<usize, Failure> + Copy) -> Result<ChaosFault, Failure> {
        Ok(match self {
            ChaosFault::Partition(sides) => {
                let side = |side: Vec<usize>| side.into_iter().map(place).collect();
                ChaosFault::Partition(sides.into_iter().map(side).collect::<Result<_, _>>()?)
            }
            ChaosFault::Cut(from, to) => ChaosFault::Cut(place(from)?, place(to)?),
            ChaosFault::Pause(node, length) => ChaosFault::Pause(place(node)?, length),
            ChaosFault::Kill(node) => ChaosFault::Kill(place(node)?),
            ChaosFault::Stop(node) => ChaosFault::Stop(place(node)?),
            ChaosFault::Tell(node) => ChaosFault::Tell(place(node)?),
            ChaosFault::Loss(_) | ChaosFault::Delay(_) | ChaosFault::Heal => self,
        })
    }
}

/// A fault, and when it happens.
#[derive(Clone, Debug, PartialEq)]
struct Step {
    at: Duration,
    what: ChaosFault,
}

/// The steps of a scenario, or why real nodes cannot carry it out.
fn steps(scenario: &Scenario) -> Result<Vec<Step>, String> {
    let delay = |latency: Latency| ChaosFault::Delay(Duration::from_secs_f64(latency.mean() / 1_000.0));
    let mut steps = Vec::new();
    // one latency is what a real network has without any fault
    if scenario.latency.mean() > 1.0 {
        steps.push(Step { at: Duration::ZERO, what: delay(scenario.latency) });
    }
    if scenario.loss > 0.0 {
        steps.push(Step { at: Duration::ZERO, what: ChaosFault::Loss(scenario.loss) });
    }
    for (index, ScenarioEvent { at, what, .. }) in scenario.events.iter().enumerate() {
        let what = match what {
            Action::Tell { node, bytes: 0 } => ChaosFault::Tell(*node),
            Action::Crash { node } | Action::Vanish { node } => ChaosFault::Kill(*node),
            Action::Stop { node } => ChaosFault::Stop(*node),
            Action::Pause { node } => {
                let resumes = |event: &&ScenarioEvent| event.what == Action::Resume { node: *node };
                let resumed = scenario.events.iter().skip(index).find(resumes);
                let length = resumed.map_or(PAUSE, |event| Duration::from_millis(event.at.saturating_sub(*at)));
                ChaosFault::Pause(*node, length)
            }
            // the pause has its length
            Action::Resume { .. } => continue,
            Action::Partition { sides } => ChaosFault::Partition(sides.clone()),
            Action::Cut { from, to } | Action::Break { from, to } => ChaosFault::Cut(*from, *to),
            Action::Heal {} => ChaosFault::Heal,
            Action::Loss { share } => ChaosFault::Loss(*share),
            Action::Latency { latency } => delay(*latency),
            other => return Err(format!("only the simulator can do what happens at {at} ms: {other:?}")),
        };
        steps.push(Step { at: Duration::from_millis(*at), what });
    }
    Ok(steps)
}

/// A node that takes part.
struct Participant {
    sid: String,
    /// The number by which people name it. It does not change when another node ends.
    number: Option<u64>,
    client: Client,
    /// The nodes to which it sends nothing.
    cut: Vec<NodeAddr>,
}

impl Participant {
    /// Its number and its SID, for people.
    fn name(&self) -> String {
        self.number.map_or_else(|| self.sid.clone(), |number| format!("{number} ({})", self.sid))
    }
}

/// The nodes that take part, and how their user follows what they notice.
struct Cluster {
    /// In the order of their numbers, or of their SIDs if they have none. Where only some nodes have a number, the others come last.
    nodes: Vec<Participant>,
    watch: Duration,
    json: bool,
}

/// An event that a node reported.
struct Noticed {
    node: usize,
    at: Instant,
    event: Value,
}

impl Cluster {
    /// Finds the nodes that allow it, also those that a node does not reach at present.
    async fn find(Common { watch, connect }: Common) -> Result<Cluster, Failure> {
        let json = connect.json;
        let client = Client::new(connect)?;
        let first = client.stated_address().await?;
        let mut asked = BTreeSet::from([first.authority()]);
        let mut found = Vec::new();
        let mut absent = BTreeSet::new();
        let mut next = vec![first];
        while !next.is_empty() {
            let asking = next.drain(..).map(|node| participant(client.of(node)));
            for answer in join_all(asking).await.into_iter().flatten() {
                absent.extend(
                    answer.others.iter().filter(|other| other.status != "alive").map(|other| other.sid.clone()),
                );
                next.extend(answer.others.into_iter().map(|other| other.node).chain(answer.node.cut.iter().cloned()));
                found.push(answer.node);
            }
            next.retain(|node| asked.insert(node.authority()));
        }
        if found.is_empty() {
            let why = "no node allows this; start nodes with --chaos, or with `chinwag up`";
            return Err(Failure::Refused(why.to_owned()));
        }
        // Nodes without tags are numbered in the order of their SIDs. Those that have failed keep their numbers.
        if found.iter().all(|node| node.number.is_none()) {
            let all: BTreeSet<String> = found.iter().map(|node| node.sid.clone()).chain(absent).collect();
            for node in &mut found {
                node.number = Some(all.iter().take_while(|sid| **sid != node.sid).count() as u64);
            }
        }
        found.sort_by_key(|node| (node.number.unwrap_or(u64::MAX), node.sid.clone()));
        Ok(Cluster { nodes: found, watch, json })
    }

    /// The place of a node that somebody has named by its number or its SID.
    fn place(&self, name: &str) -> Result<usize, Failure> {
        if let Some(place) = self.nodes.iter().position(|node| node.sid == name) {
            return Ok(place);
        }
        let is_named = |place: &usize| name.parse().is_ok_and(|number| self.nodes[*place].number == Some(number));
        let why = match (0..self.nodes.len()).filter(is_named).collect::<Vec<usize>>()[..] {
            [place] => return Ok(place),
            [] => format!("no node {name:?} takes part; these do"),
            _ => format!("several nodes have the number {name}; name one by its SID"),
        };
        let all: Vec<String> = self.nodes.iter().map(Participant::name).collect();
        Err(Failure::Misuse(format!("{why}: {}", all.join(", "))))
    }

    /// Lets the steps happen, and reports what the nodes notice.
    async fn experiment(mut self, steps: Vec<Step>) -> Result<(), Failure> {
        let (say, mut noticed) = mpsc::unbounded_channel();
        for (number, node) in self.nodes.iter().enumerate() {
            let say = say.clone();
            let mut events = node.client.events().await?;
            tokio::task::spawn_local(async move {
                while let Some(event) = events.next().await {
                    // an error means that nobody listens any more
                    let _ = say.send(Noticed { node: number, at: Instant::now(), event });
                }
            });
        }
        let began = Instant::now();
        for Step { at, what } in steps {
            sleep_until(began + at).await;
            let done = self.cause(what).await?;
            if !self.json {
                print(&format!("{:>7.2} s  {done}", began.elapsed().as_secs_f64()))?;
            }
        }
        let end = Instant::now() + self.watch;
        let shown = waiting("waiting for what the nodes notice".to_owned());
        let mut all = Vec::new();
        while let Ok(Some(next)) = timeout_at(end, noticed.recv()).await {
            all.push(next);
        }
        drop(shown);
        self.report(began, &all)
    }

    /// Causes a fault, and returns what was done, for people.
    async fn cause(&mut self, fault: ChaosFault) -> Result<String, Failure> {
        let name = |nodes: &[Participant], number: usize| {
            nodes.get(number).map_or_else(String::new, |node| format!("node {}", node.name()))
        };
        match fault {
            ChaosFault::Partition(sides) => {
                let side = |number: usize| sides.iter().position(|side| side.contains(&number));
                let addresses: Vec<NodeAddr> = self.nodes.iter().map(|node| node.client.node.clone()).collect();
                for (number, node) in self.nodes.iter_mut().enumerate() {
                    let others = addresses.iter().enumerate().filter(|(other, _)| side(*other) != side(number));
                    node.cut = others.map(|(_, other)| other.clone()).collect();
                }
                self.set(|node| vec![("cut", cut(node))]).await?;
                Ok("the network is divided".to_owned())
            }
            ChaosFault::Cut(from, to) => {
                let target = self.nodes.get(to).map(|node| node.client.node.clone());
                let described = format!("{} does not reach {}", name(&self.nodes, from), name(&self.nodes, to));
                if let Some(node) = self.nodes.get_mut(from) {
                    node.cut.extend(target);
                }
                self.set(|node| vec![("cut", cut(node))]).await?;
                Ok(described)
            }
            ChaosFault::Loss(share) => {
                self.set(|_| vec![("loss", share.into())]).await?;
                Ok(format!("{:.0}% of the messages are lost", share * 100.0))
            }
            ChaosFault::Delay(delay) => {
                let millis = u32::try_from(delay.as_millis()).unwrap_or(u32::MAX);
                self.set(|_| vec![("delay", millis.into())]).await?;
                Ok(format!("each message takes {millis} ms longer"))
            }
            ChaosFault::Heal => {
                for node in &mut self.nodes {
                    node.cut.clear();
                }
                self.set(|node| vec![("cut", cut(node)), ("loss", 0.into()), ("delay", 0.into())]).await?;
                Ok("the network is as it was".to_owned())
            }
            ChaosFault::Pause(number, length) => {
                let millis = u32::try_from(length.as_millis()).unwrap_or(u32::MAX);
                self.ask(number, "chaos", "pause", vec![millis.into()]).await?;
                Ok(format!("{} pauses for {}", name(&self.nodes, number), humantime::format_duration(length)))
            }
            ChaosFault::Kill(number) => {
                self.ask(number, "chaos", "kill", Vec::new()).await?;
                Ok(format!("{} is killed", name(&self.nodes, number)))
            }
            ChaosFault::Stop(number) => {
                self.ask(number, "status", "stop", Vec::new()).await?;
                Ok(format!("{} stops", name(&self.nodes, number)))
            }
            ChaosFault::Tell(number) => {
                let remote = chinwag::Remote::new("status", "get").to_value();
                let message = Call::new(Gid::all(), "gossip", "send", vec![vec![Value::from("sid")].into(), remote]);
                if let Some(client) = self.nodes.get(number).map(|node| node.client.of(node.client.node.clone())) {
                    // a node that loses messages takes a while, and the next fault is due
                    tokio::task::spawn_local(async move {
                        if let Err(why) = client.try_call(message, client.timeout).await {
                            print_error(&format!("{} did not spread the message: {}", client.node, named(&why)));
                        }
                    });
                }
                Ok(format!("{} spreads a message", name(&self.nodes, number)))
            }
        }
    }

    async fn ask(&self, number: usize, service: &str, method: &str, arguments: Vec<Value>) -> Result<(), Failure> {
        match self.nodes.get(number) {
            Some(node) => node.client.ask(service, method, arguments).await.map(drop),
            None => Err(Failure::Misuse(format!("there is no node {number}"))),
        }
    }

    /// Changes the faults of the network at all nodes that still run.
    async fn set(&self, faults: impl Fn(&Participant) -> Vec<(&'static str, Value)>) -> Result<(), Failure> {
        let setting = self.nodes.iter().map(|node| {
            let change = Value::Object(faults(node).into_iter().collect());
            let call = Call::new(Gid::local(), "chaos", "set", vec![change]);
            async move { (node, node.client.try_call(call, node.client.timeout).await) }
        });
        for (node, answer) in join_all(setting).await {
            match answer {
                // it was killed or paused by an earlier step
                Err(why) if is_silent(&why) => {}
                Err(why) => return Err(node.client.failure(&why).await),
                Ok(_) => {}
            }
        }
        Ok(())
    }

    /// Prints what the nodes have noticed: when the first and the last of them did, and how many.
    fn report(&self, began: Instant, noticed: &[Noticed]) -> Result<(), Failure> {
        let seconds = |at: Instant| at.saturating_duration_since(began).as_secs_f64();
        if self.json {
            return noticed.iter().try_for_each(|Noticed { node, at, event }| {
                let by = self.nodes.get(*node).map_or("", |node| &node.sid);
                let mut object = Object::from_iter([("after", Value::from(seconds(*at))), ("at", by.into())]);
                for (key, value) in event.as_object().into_iter().flat_map(Object::iter) {
                    object.insert(key, value.clone());
                }
                print_json(&Value::Object(object))
            });
        }
        let mut grouped: BTreeMap<(String, String), Vec<&Noticed>> = BTreeMap::new();
        for one in noticed {
            let text = |key: &str| one.event.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
            let about = [text("sid"), text("gid")].concat();
            grouped.entry((text("event"), about)).or_default().push(one);
        }
        let mut grouped: Vec<_> = grouped.into_iter().filter(|((event, _), _)| !event.is_empty()).collect();
        grouped.sort_by_key(|(_, reports)| reports.iter().map(|one| one.at).min());
        if grouped.is_empty() {
            return print("the nodes have noticed nothing");
        }
        let mut listing = Listing::new(&[("EVENT", 0), ("ABOUT", 0), ("NODES", 1), ("FIRST", 0), ("LAST", 2)]);
        for ((event, about), reports) in grouped {
            let nodes: BTreeSet<usize> = reports.iter().map(|one| one.node).collect();
            let times = || reports.iter().map(|one| seconds(one.at));
            let first = times().fold(f64::MAX, f64::min);
            let last = times().fold(0.0, f64::max);
            let tone = if event == "failed" { Tone::Error } else { Tone::Plain };
            let cells = [
                event,
                about,
                format!("{} of {}", nodes.len(), self.nodes.len()),
                format!("{first:.2} s"),
                format!("{last:.2} s"),
            ];
            listing.row(tone, cells);
        }
        listing.print()
    }
}

fn cut(node: &Participant) -> Value {
    node.cut.iter().map(|cut| cut.bare().to_value()).collect::<Vec<Value>>().into()
}

/// What a node has said of itself.
struct NodeReport {
    node: Participant,
    others: Vec<Member>,
}

/// Asks a node whether it takes part, and whom it knows.
async fn participant(client: Client) -> Option<NodeReport> {
    let mut quick = client.of(client.node.clone());
    quick.timeout = quick.timeout.min(ANSWER_TIMEOUT);
    let call = Call::new(Gid::local(), "chaos", "get", Vec::new());
    let faults = quick.try_call(call, quick.timeout).await.ok()?.into_value();
    let members = cluster::members(&quick).await.ok()?;
    let (mine, others): (Vec<Member>, Vec<Member>) =
        members.into_iter().partition(|member| member.node.is_same_node(&client.node));
    let me = mine.into_iter().next()?;
    let cut = faults.get("cut").and_then(Value::as_array).into_iter().flat_map(Array::iter).flatten();
    let cut = cut.filter_map(|cut| NodeAddr::from_value(cut).ok()).collect();
    let number = me.tags.get(NUMBER).and_then(Value::as_f64).map(|number| number as u64);
    let others = others.into_iter().filter(|member| member.status != "left").collect();
    Some(NodeReport { node: Participant { sid: me.sid, number, client, cut }, others })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario(events: &str) -> Scenario {
        let text = format!(r#"{{"seed": 1, "nodes": 4, "latency": "constant:1", "events": [{events}]}}"#);
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn a_scenario_of_the_simulator_becomes_faults_of_real_nodes() {
        let found = steps(&scenario(
            r#"{"at": 10, "do": "pause", "node": 2}, {"at": 20, "do": "partition", "sides": [[0, 1]]},
               {"at": 1510, "do": "resume", "node": 2}, {"at": 1600, "do": "vanish", "node": 3}"#,
        ));
        let step = |at, what| Step { at: Duration::from_millis(at), what };
        let wanted = [
            step(10, ChaosFault::Pause(2, Duration::from_millis(1_500))),
            step(20, ChaosFault::Partition(vec![vec![0, 1]])),
            step(1_600, ChaosFault::Kill(3)),
        ];
        assert_eq!(found.unwrap(), wanted);
    }

    #[test]
    fn what_only_the_simulator_can_do_is_refused() {
        let why = steps(&scenario(r#"{"at": 7, "do": "restart", "node": 2}"#)).unwrap_err();
        assert!(why.contains("at 7 ms") && why.contains("Restart"), "{why}");
    }
}
