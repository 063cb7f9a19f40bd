//! Members of the group `town` in processes of their own, which print what they perform, and a node of the test among them.
//!
//! ```text
//! the test        starts this program again, which runs the test `member` of its `main.rs`, which calls `run`
//! each process    prints `up` once its node listens, and the number of every message of `journal.write` that it performs
//! ```
//!
//! Members report by printing, because output survives a kill and needs neither a file nor disk space.

use std::{
    collections::BTreeSet,
    env,
    io::{self, Read as _, Write as _},
    path::PathBuf,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag::{Answer, Builder, Call, Gid, Node, NodeAddr, Remote, Service, Value, membership};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use super::{
    PATIENCE, free,
    process::{OwnedChild, StreamReader, send},
    until, until_within,
};

/// The variable that has the [`Plan`] of a member.
const PLAN: &str = "CHINWAG_MEMBER";

/// The pause between two looks at something that another process does. Without it, the test would take the processor from them.
const PAUSE: Duration = Duration::from_millis(50);

/// How to start a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Plan {
    pub node: NodeAddr,
    /// The members to join through.
    pub seeds: Vec<NodeAddr>,
    /// The protocol period, in milliseconds.
    pub period: u64,
    pub data_dir: Option<PathBuf>,
    pub secret: Option<String>,
    /// A command that runs the program whose path and arguments follow its own.
    #[serde(skip)]
    pub through: Vec<String>,
    #[serde(skip)]
    pub environment: Vec<(String, String)>,
}

impl Plan {
    /// A node on a free port of loopback.
    pub fn new(period: u64) -> Plan {
        let (through, environment) = (Vec::new(), Vec::new());
        Plan { node: free(), seeds: Vec::new(), period, data_dir: None, secret: None, through, environment }
    }

    fn builder(&self, say: impl Fn(u64) + Send + Sync + 'static) -> Builder {
        let journal = Service::new("journal", |_| ()).method("write", move |(), (number,): (u64,)| say(number));
        let membership = membership::Settings::paced(Duration::from_millis(self.period));
        let mut builder = Node::builder().ip(self.node.ip()).port(self.node.port()).membership(membership);
        builder = builder.group("town").service(journal);
        if let Some(folder) = &self.data_dir {
            builder = builder.data_dir(folder);
        }
        if let Some(secret) = &self.secret {
            builder = builder.secret(secret);
        }
        self.seeds.iter().fold(builder, |builder, seed| builder.join(seed.to_string()))
    }
}

/// Runs the member whose plan the environment has, until it gets SIGTERM or the test ends. Does nothing without a plan, so that
/// `cargo test -- --ignored` passes.
pub fn run(prepare: impl FnOnce(Builder) -> Builder) {
    let Ok(plan) = env::var(PLAN) else { return };
    let plan: Plan = serde_json::from_str(&plan).unwrap();
    std::thread::spawn(|| {
        let _ = io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0);
    });
    // the harness has begun a line; an error means that the test is gone
    let say = |line: &str| drop(writeln!(io::stdout(), "{line}"));
    say("");
    actix::System::new().block_on(async {
        let mut asked = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).unwrap();
        let builder = prepare(plan.builder(move |number| say(&number.to_string())));
        let node = builder.start().await.unwrap();
        if plan.data_dir.is_some() {
            say(&format!("skipped {}", node.status().load().await.unwrap()["data.skipped"].held));
        }
        say("up");
        asked.recv().await;
        node.drain().await;
    });
}

/// A process that runs [`run`], killed when dropped.
pub struct Member {
    pub child: OwnedChild,
    pub plan: Plan,
    /// What each of its processes has printed.
    said: Vec<StreamReader>,
}

impl Member {
    /// Starts a member, without waiting for it.
    pub fn start(plan: Plan) -> Member {
        let (child, said) = begin(&plan);
        Member { child, plan, said: vec![said] }
    }

    pub fn node(&self) -> &NodeAddr {
        &self.plan.node
    }

    pub fn signal(&self, signal: &str) {
        send(self.child.id(), signal);
    }

    pub async fn until_up(&self) {
        until(&format!("{} is up", self.node()), async || {
            self.said.last().unwrap().text().lines().any(|line| line == "up") || pause().await
        })
        .await;
    }

    /// Waits until the process has ended, and starts another one at the same address. If it remembers the members, it joins through
    /// them.
    pub async fn restart(&mut self) {
        let child = &mut self.child;
        let ended = || {
            let has_ended = child.try_wait().unwrap().is_some();
            async move { has_ended || pause().await }
        };
        until("the process ends", ended).await;
        // what it has printed is complete
        self.said.last().unwrap().text_at_end();
        if self.plan.data_dir.is_some() {
            self.plan.seeds.clear();
        }
        let (child, said) = begin(&self.plan);
        self.child = child;
        self.said.push(said);
    }

    /// The messages that the member has performed, in all of its processes.
    pub fn journal(&self) -> Vec<u64> {
        self.numbers("")
    }

    /// How many messages its processes were performing when they were killed, as the next ones say.
    pub fn skipped(&self) -> u64 {
        self.numbers("skipped ").iter().sum()
    }

    fn numbers(&self, prefix: &str) -> Vec<u64> {
        let said = self.said.iter().map(StreamReader::text).collect::<String>();
        said.lines().filter_map(|line| line.strip_prefix(prefix)?.parse().ok()).collect()
    }
}

fn begin(plan: &Plan) -> (OwnedChild, StreamReader) {
    let program = env::current_exe().unwrap().to_str().unwrap().to_owned();
    let line = [&plan.through[..], &[program]].concat();
    let mut command = Command::new(&line[0]);
    command.args(&line[1..]).args(["--exact", "member", "--ignored", "--nocapture"]);
    command.env(PLAN, serde_json::to_string(plan).unwrap()).envs(plan.environment.iter().cloned());
    let mut child = OwnedChild::from(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    let said = StreamReader::start(child.stdout.take().unwrap());
    (child, said)
}

/// Waits a little, and returns that the condition does not hold yet.
async fn pause() -> bool {
    tokio::time::sleep(PAUSE).await;
    false
}

/// What a node has said of a message that it was to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Said {
    /// It has not taken the message, or was killed before it could say so.
    Nothing,
    /// It has the message, and so have the nodes with these SIDs.
    Taken(BTreeSet<String>),
}

/// A message, and the node that has sent it.
struct Sent {
    number: u64,
    by: NodeAddr,
    sending: JoinHandle<Said>,
}

/// The members, and a node of the test.
pub struct Town {
    pub home: Node,
    pub members: Vec<Member>,
    heard: Arc<Mutex<Vec<u64>>>,
    /// The number of the last message.
    last: u64,
    /// The messages whose senders may not have answered yet.
    sent: Vec<Sent>,
    /// The messages that all nodes must perform.
    expected: BTreeSet<u64>,
    /// How long the nodes get to agree. They look for dead ones one after another, and share the processors.
    patience: Duration,
}

impl Town {
    /// Starts a node by `plan`, and members that join through it, whose plans `prepare` may change. Waits until all see all.
    pub async fn start(count: usize, plan: Plan, mut prepare: impl FnMut(usize, &mut Plan)) -> Town {
        let heard = Arc::<Mutex<Vec<u64>>>::default();
        let list = heard.clone();
        let home = plan.builder(move |number| list.lock().unwrap().push(number)).start().await.unwrap();
        let members = (0..count).map(|index| {
            let mut plan = Plan { node: free(), seeds: vec![home.addr().clone()], ..plan.clone() };
            prepare(index, &mut plan);
            Member::start(plan)
        });
        let (members, sent, expected) = (members.collect(), Vec::new(), BTreeSet::new());
        let patience = PATIENCE * (1 + count as u32 / 10);
        let town = Town { home, members, heard, last: 0, sent, expected, patience };
        for member in &town.members {
            member.until_up().await;
        }
        town.until_complete().await;
        town
    }

    /// Sends a message from the node of the test.
    pub fn send(&mut self) {
        self.send_from(self.home.addr().clone());
    }

    /// Sends a message from a node, which may be killed at any time.
    pub fn send_from(&mut self, by: NodeAddr) {
        let home = self.home.with_deadline(PATIENCE);
        self.send_by(by, |number, by| {
            let arguments = vec![Value::from(vec![Value::from(number)]), Remote::new("journal", "write").to_value()];
            let call = Call::new(Gid::new("town").unwrap(), "gossip", "send", arguments);
            let by = by.clone();
            async move {
                match home.call_on(&by, call).await.map(Answer::into_value) {
                    Ok(Value::Object(peers)) => Said::Taken(peers.iter().map(|(sid, _)| sid.to_string()).collect()),
                    Ok(other) => panic!("{other:?} names no peers"),
                    Err(_) => Said::Nothing,
                }
            }
        });
    }

    /// Lets `send` bring a node to send the message with this number.
    pub fn send_by<F>(&mut self, by: NodeAddr, send: impl FnOnce(u64, &NodeAddr) -> F)
    where
        F: Future<Output = Said> + Send + 'static,
    {
        self.last += 1;
        let sending = tokio::spawn(send(self.last, &by));
        self.sent.push(Sent { number: self.last, by, sending });
    }

    /// Waits until the senders of all messages have answered.
    pub async fn until_sent(&self) {
        let have_answered = async || self.sent.iter().all(|sent| sent.sending.is_finished());
        until_within(self.patience, "the messages are sent", have_answered).await;
    }

    /// Kills a member and forgets it.
    pub fn kill(&mut self, index: usize) {
        drop(self.members.remove(index));
    }

    /// Waits until each living node has exactly the living ones in both of its groups.
    pub async fn until_complete(&self) {
        let everyone: BTreeSet<String> =
            self.members.iter().map(Member::node).chain([self.home.addr()]).map(NodeAddr::authority).collect();
        for node in self.members.iter().map(Member::node).chain([self.home.addr()]) {
            for gid in ["all", "town"] {
                let mut view = None;
                let complete = async {
                    while view.as_ref() != Some(&everyone) {
                        tokio::time::sleep(PAUSE).await;
                        view = self.view(node, gid).await.or(view.take());
                    }
                };
                let in_time = tokio::time::timeout(self.patience, complete).await.is_ok();
                assert!(in_time, "{node} has {view:?} in {gid}, and {everyone:?} live");
            }
        }
    }

    async fn view(&self, by: &NodeAddr, gid: &str) -> Option<BTreeSet<String>> {
        let call = Call::new(Gid::local(), "groups", "get", vec![gid.into()]);
        let view = self.home.with_deadline(Duration::from_secs(2)).call_on(by, call).await.ok()?.into_value();
        let nodes = view.as_object()?.values();
        nodes.map(|node| Some(node.clone().deserialize::<NodeAddr>().ok()?.authority())).collect()
    }

    /// Waits until the living nodes have performed the same messages: all that living ones have sent, and those of killed ones that
    /// had reached a living node. Then checks that no node has performed any message twice. Returns how many were lost with their
    /// senders.
    ///
    /// A member that was killed and started again may lack as many as it says that it was performing.
    pub async fn until_all_is_heard(&mut self) -> usize {
        self.until_complete().await;
        self.send();
        let living = self.members.iter().map(Member::node).chain([self.home.addr()]);
        let living: BTreeSet<String> = living.map(|node| node.sid().to_string()).collect();
        for Sent { number, by, sending } in self.sent.drain(..) {
            let lives = living.contains(by.sid().as_str());
            match sending.await.unwrap() {
                Said::Nothing => assert!(!lives, "{by} lives, and has refused message {number}"),
                Said::Taken(peers) if lives || !peers.is_disjoint(&living) => drop(self.expected.insert(number)),
                Said::Taken(_) => {}
            }
        }
        let home = || self.heard.lock().unwrap().iter().copied().collect::<BTreeSet<u64>>();
        let has_all = async || home().is_superset(&self.expected) || pause().await;
        until_within(self.patience, "the node of the test has all messages", has_all).await;
        for member in &self.members {
            let differs = || {
                let heard: BTreeSet<u64> = member.journal().into_iter().collect();
                let missing = home().difference(&heard).count() as u64;
                missing > member.skipped() || !heard.is_subset(&home())
            };
            let what = format!("{} has the same messages", member.node());
            until_within(self.patience, &what, async || !differs() || pause().await).await;
        }
        for mut journal in self.members.iter().map(Member::journal).chain([self.heard.lock().unwrap().clone()]) {
            journal.sort_unstable();
            let twice: Vec<_> = journal.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect();
            assert!(twice.is_empty(), "performed twice: {twice:?}");
        }
        self.last as usize - home().len()
    }

    /// Ends all nodes. The members are killed, because they would detect each other's end.
    pub async fn end(self) {
        drop(self.members);
        self.home.stop().await;
    }
}
