//! Hosts in processes of their own. Each is this program again.

use std::{
    io::Read,
    process::{Child, Command, Stdio},
};

use chinwag::{CallError, Config, Group, Node, NodeAddr};
use chinwag_entities::Store;
use nix::sys::signal::Signal;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    postgres::{self, free_port},
    waiting::until,
};

/// The variable that makes this program a host: its port, that of its seed, and the URL of its store.
const HOST: &str = "CHINWAG_TEST_HOST";

pub(crate) const GROUP: &str = "shop";

/// Starts a node whose network can be disturbed.
pub(crate) async fn node(port: u16, seed: Option<u16>) -> Node {
    let mut config = Config::default();
    config.chaos = true;
    let builder = Node::builder().config(config).port(port).group(GROUP).scripts(false);
    seed.iter().fold(builder, |builder, seed| builder.join(format!("127.0.0.1:{seed}"))).start().await.unwrap()
}

/// If this process was started as a host, serves until SIGTERM, and drains. Returns whether it was.
pub(crate) async fn serve_if_host(host: impl AsyncFnOnce(Store, &Group) -> Result<(), CallError>) -> bool {
    let Ok(plan) = std::env::var(HOST) else { return false };
    let [port, seed, url] = plan.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{HOST} is {plan}") };
    // the input ends with the parent
    std::thread::spawn(|| std::process::exit(std::io::stdin().read(&mut [0]).map_or(1, |_| 0)));
    let mut terminated = signal(SignalKind::terminate()).unwrap();
    let (node, store) = (node(port.parse().unwrap(), seed.parse().ok()).await, Store::open(url).await.unwrap());
    host(store, &node.group(GROUP)).await.unwrap();
    terminated.recv().await;
    node.drain().await;
    true
}

/// A host, which is killed when it is dropped.
pub(crate) struct Host {
    pub process: Child,
    pub addr: NodeAddr,
}

impl Host {
    /// Starts a host that joins through `seed`, and waits until that knows of its offer.
    pub(crate) async fn start(seed: &Node, url: &str, kind: &str, at: Option<&NodeAddr>) -> Host {
        let port = at.map_or_else(free_port, NodeAddr::port);
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["--exact", "processes::host", "--ignored"])
            .env(HOST, format!("{port} {} {url}", seed.addr().port()));
        let process = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        let host = Host { process, addr: NodeAddr::new("127.0.0.1", port) };
        let is_it = |provider: &chinwag::Provider| provider.node.is_same_node(&host.addr) && !provider.draining;
        until("the host is known", async || {
            seed.group(GROUP).offers(&format!("{kind}.host")).await.unwrap().iter().any(is_it)
        })
        .await;
        host
    }

    pub(crate) fn signal(&self, signal: Signal) {
        postgres::signal(&self.process, signal);
    }

    /// Drains the host, and waits for its end.
    pub(crate) async fn drain(mut self) -> NodeAddr {
        self.signal(Signal::SIGTERM);
        while self.process.try_wait().unwrap().is_none() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        self.addr.clone()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // errors mean that it has ended
        let _ = (self.process.kill(), self.process.wait());
    }
}
