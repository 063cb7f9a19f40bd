//! A running `chinwag up`, and what forming its group costs the nodes. The headline benchmark uses it, too.
#![allow(dead_code, unreachable_pub)]

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Lines},
    process::{Child, ChildStdout, Command, Stdio},
    time::{Duration, Instant},
};

use chinwag::{
    Call, Gid, Node, NodeAddr, Value,
    actors::metrics::{Change, Metrics},
    membership,
};

/// The timeout until all nodes know all.
const FORMING: Duration = Duration::from_mins(2);

/// `chinwag up`, after its rumor. It ends with its nodes when this is dropped.
pub struct Up {
    pub child: Child,
    /// The rest of its output.
    pub lines: Lines<BufReader<ChildStdout>>,
    pub nodes: Vec<NodeAddr>,
}

impl Up {
    pub fn start(nodes: usize) -> Up {
        let mut up = Up::spawn(nodes, &["--json"]);
        let lines = up.reads_until("heard").into_iter().map(|line| serde_json::from_str(&line).unwrap());
        let lines: Vec<serde_json::Value> = lines.collect();
        up.nodes = lines.iter().filter_map(|line| line["address"].as_str()?.parse().ok()).collect();
        assert_eq!(lines.last().map(|last| &last["heard"]), Some(&nodes.into()));
        up
    }

    /// Does the same with the output for people, which lists ten nodes at the most.
    pub fn for_people(nodes: usize) -> Up {
        let mut up = Up::spawn(nodes, &[]);
        let shown = up.reads_until("Ctrl-C");
        let seen = shown.iter().filter(|line| line.contains("members of"));
        up.nodes = seen.map(|line| line.split_whitespace().nth(1).unwrap().parse().unwrap()).collect();
        assert_eq!(up.nodes.len(), nodes, "{shown:#?}");
        up
    }

    /// Starts the command, and reads none of its output.
    pub fn spawn(nodes: usize, options: &[&str]) -> Up {
        let mut command = Command::new(env!("CARGO_BIN_EXE_chinwag"));
        let mut child = command.args(["up", &nodes.to_string()]).args(options).stdout(Stdio::piped()).spawn().unwrap();
        Up { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child, nodes: Vec::new() }
    }

    /// Reads the output up to the line that contains this text.
    pub fn reads_until(&mut self, text: &str) -> Vec<String> {
        let mut shown = Vec::new();
        while !shown.last().is_some_and(|line: &String| line.contains(text)) {
            let line = self.lines.next();
            assert!(line.is_some(), "{text:?} was never shown: {shown:#?}");
            shown.extend(line.map(Result::unwrap));
        }
        shown
    }

    /// The ID of the process of the command.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Makes each node call all others, which opens the links between them.
    pub async fn link_all(&self) {
        let asking = Node::builder().port(0).membership(membership::Settings::off()).start().await.unwrap();
        for node in &self.nodes {
            asking.call_on(node, Call::new(Gid::all(), "status", "get", vec!["sid".into()])).await.unwrap();
        }
        asking.stop().await;
    }

    /// Waits until each node knows that all are alive, and their tags. Returns the requests that a node has made by then on
    /// average, by method. No node may have taken another one for failed or unreachable.
    pub async fn requests_until_formed(&self) -> BTreeMap<String, f64> {
        let asking = Node::builder().port(0).membership(membership::Settings::off()).start().await.unwrap();
        let ask = async |node, service: &str, method: &str, arguments| {
            asking.call_on(node, Call::new(Gid::local(), service, method, arguments)).await.unwrap().into_value()
        };
        let is_known = |member: &Value| member.get("status") == Some(&"alive".into()) && member.get("tags").is_some();
        let began = Instant::now();
        for node in &self.nodes {
            loop {
                let list = ask(node, "membership", "list", Vec::new()).await;
                let members = list.as_object().unwrap();
                if members.len() == self.nodes.len() && members.values().all(is_known) {
                    break;
                }
                assert!(began.elapsed() < FORMING, "{node} does not know all nodes and no others: {list:?}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        let mut requests = BTreeMap::<String, u64>::new();
        for node in &self.nodes {
            let metrics: Metrics = ask(node, "status", "get", vec!["metrics".into()]).await.deserialize().unwrap();
            let wrong =
                |change: &&Change| matches!(change.event.as_str(), "failed" | "unreachable") && change.count > 0;
            assert_eq!(metrics.changes.iter().find(wrong), None, "{node} has reported living nodes");
            for (method, count) in metrics.requests {
                *requests.entry(method).or_default() += count;
            }
        }
        asking.stop().await;
        eprintln!("requests of {} nodes after {:.1?}: {requests:?}", self.nodes.len(), began.elapsed());
        requests.into_iter().map(|(method, count)| (method, count as f64 / self.nodes.len() as f64)).collect()
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        // the command then waits for its nodes
        if matches!(self.child.try_wait(), Ok(None)) {
            super::signals::send(self.child.id(), "-TERM");
            let _ = self.child.wait();
        }
    }
}
