//! The arguments that describe a node.

use std::{net::IpAddr, num::NonZeroU16, path::PathBuf, time::Duration};

use chinwag::Value;
use clap::{Args, builder::TypedValueParser as _};

use crate::{
    options::{
        access::AccessArgs,
        interfaces::Advertised,
        limits::LimitArgs,
        tuning::TuningArgs,
        values::{self, List},
    },
    outside::{self, Outside},
};

/// The settings of a node on the command line. A flag takes precedence over the configuration.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// IP address, host name, subnet such as 10.0.0.0/8, or interface:NAME to bind; 0.0.0.0 and :: need --advertise [default: 127.0.0.1]
    #[arg(long)]
    pub(crate) ip: Option<String>,
    /// Port to bind; 0 picks a free one [default: 8080]
    #[arg(long, allow_negative_numbers = true)]
    pub(crate) port: Option<u16>,
    /// Configuration as a serialized object or JSON: {ip, port, advertise, onStart, membership, join, groups, tags, cluster, inZone};
    /// - reads it from standard input
    #[arg(long, value_name = "TEXT")]
    pub(crate) config: Option<String>,
    /// The options that the environment or the file has set, over which a configuration on standard input takes precedence
    #[arg(long, hide = true)]
    pub(crate) beneath_config: Vec<String>,
    /// The links that stay open while unused, by which `up` shares the machine's ports
    #[arg(long, hide = true)]
    pub(crate) kept_links: Option<usize>,
    /// TOML file with any of these options, such as port = 8080
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(crate) config_file: Option<PathBuf>,
    /// Address at which other nodes reach this one, if it differs from the bound address; may be a subnet or interface:NAME
    #[arg(long, value_name = "HOST:PORT", value_parser = Advertised::read)]
    pub(crate) advertise: Option<Advertised>,
    /// Also answer under this host name, such as that of a load balancer; without a secret, admits all whom a proxy forwards to it; may
    /// be repeated
    #[arg(long, value_name = "NAME", value_parser = host_names)]
    pub(crate) allow_host: Vec<List<String>>,
    /// Let the pages of this origin make calls and read streams, such as https://app.example; may be repeated
    #[arg(long, value_name = "ORIGIN", value_parser = values::words::<String>)]
    #[allow(rustdoc::bare_urls, reason = "this is the text of --help")]
    pub(crate) allow_origin: Vec<List<String>>,
    /// Also answer /healthz and /readyz on this port, without TLS, for watchers that have no certificate
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..).try_map(NonZeroU16::try_from))]
    pub(crate) health_port: Option<NonZeroU16>,
    /// Join the cluster of this node, which has the same port if none is given, or of those in dnssrv+NAME; may be repeated, the first node that answers is used
    #[arg(long, value_name = "HOST:PORT", value_parser = values::words::<String>)]
    pub(crate) join: Vec<List<String>>,
    /// Join through the nodes that this file lists, one HOST:PORT on each line; it is read again while the node runs
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(crate) join_file: Option<PathBuf>,
    /// Join through the nodes in the SRV records of this name; NAME@IP:PORT asks that server; may be repeated
    #[arg(long, value_name = "NAME", value_parser = values::words::<String>)]
    pub(crate) join_srv: Vec<List<String>>,
    /// Enter this group at the start; may be repeated
    #[arg(long, value_name = "GID", value_parser = values::names)]
    pub(crate) group: Vec<List<String>>,
    /// Be not ready until so many members answer, this node included [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) min_members: Option<u32>,
    /// At SIGTERM or a drain, first be not ready and serve on for this long, so that a load balancer can notice [default: 0s]
    #[arg(long, value_name = "TIME", value_parser = drain_time)]
    pub(crate) drain_delay: Option<Duration>,
    /// Let a drain take up to this long after its delay, for calls that need more time [default: 8.5s; 5m while keys move]
    #[arg(long, value_name = "TIME", value_parser = drain_time)]
    pub(crate) drain_timeout: Option<Duration>,
    /// Tag that the node has from the start, such as rack=b; the value is JSON or else text; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = values::tags)]
    pub(crate) tag: Vec<List<(String, Value)>>,
    /// Offer a program as a service, such as stock.count=./stock.py or stock.count=http://127.0.0.1:9000; it gets each message as JSON,
    /// and answers with JSON or text; may be repeated
    #[arg(long, value_name = "NAME.METHOD=COMMAND|URL", value_parser = outside::parse)]
    #[allow(rustdoc::bare_urls, reason = "this is the text of --help")]
    pub(crate) offer: Vec<Outside>,
    /// Name of the cluster; clusters with different names never merge [default: empty]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Availability zone or site of the node; a rumor enters each zone once, and calls prefer their own [default: none]
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: Option<String>,
    /// Detect failed nodes, and remove them from groups [default: on]
    #[arg(long, value_name = "on|off", value_parser = values::switch)]
    pub(crate) membership: Option<bool>,
    /// Time between two probes, such as 500ms; a number alone is in milliseconds; the other times of failure detection scale with it,
    /// except for --forget-after [default: 1000ms]
    #[arg(long, value_name = "TIME", value_parser = probe_interval)]
    pub(crate) probe_interval: Option<Duration>,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
    /// File with the secret of programs that may call every service and are no nodes
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(crate) tool_secret_file: Option<PathBuf>,
    /// File with the secret of programs that may only read what the node says of itself
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(crate) reader_secret_file: Option<PathBuf>,
    /// Exchange plain requests with this loopback address, for nodes of the JavaScript reference; trusts every program that can use
    /// the address; may be repeated
    #[arg(long, value_name = "IP", value_parser = values::words::<IpAddr>)]
    pub(crate) admit: Vec<List<IpAddr>>,
    /// Admit everybody, also at an address that other machines can reach; not needed with a secret or TLS
    #[arg(long)]
    pub(crate) insecure: bool,
    /// Let callers on other machines start nodes by status.spawn
    #[arg(long)]
    pub(crate) remote_spawn: bool,
    /// Let callers on other machines stop this node by status.stop
    #[arg(long)]
    pub(crate) remote_stop: bool,
    /// Serve no dashboard; otherwise a browser shows one at the node's address
    #[arg(long)]
    pub(crate) no_dashboard: bool,
    /// Let the dashboard send messages, and not only show what nodes do
    #[arg(long, conflicts_with = "no_dashboard")]
    pub(crate) control: bool,
    /// Let `chinwag chaos` cut, delay and lose what this node sends, pause it and kill it
    #[arg(long)]
    pub(crate) chaos: bool,
    /// Callers that may ship code to the node: none, those on this machine, or all that may call it
    #[arg(long, value_name = "off|loopback|cluster", default_value = "loopback", ignore_case = true)]
    pub(crate) scripts: Shippers,
    /// Whether the code of all services shares one global object, or each service has its own
    #[arg(long, value_name = "shared|service", default_value = "shared", value_parser = ["shared", "service"], ignore_case = true)]
    pub(crate) realms: String,
    /// Keep the node's state in this folder, so that a restarted node continues where it ended [default: it begins anew]
    #[arg(long, value_name = "DIR", value_parser = values::path())]
    pub(crate) data_dir: Option<PathBuf>,
    /// Keep values in files of this folder, by the service `store` [default: there is no such service]
    #[arg(long, value_name = "DIR", value_parser = values::path())]
    pub(crate) store: Option<PathBuf>,
    /// Most nodes that it may spawn and that run at a time; each may spawn a sixteenth as many [default: 1024, which may spawn 4 each]
    #[arg(long, value_name = "N")]
    pub(crate) children: Option<usize>,
    /// Memory that the node may use; below 4.4GiB, its default limits in bytes and on connections shrink to fit [default: that of the
    /// container or the machine]
    #[arg(long, value_name = "BYTES", value_parser = memory, help_heading = "Limits")]
    pub(crate) memory: Option<usize>,
    #[command(flatten)]
    pub(crate) limits: LimitArgs,
    #[command(flatten)]
    pub(crate) tuning: TuningArgs,
    /// Let spawned nodes outlive this one; those of `repl` and `run` do in any case
    #[arg(long)]
    pub(crate) detach: bool,
    /// Print the address as JSON once the node is up
    #[arg(long)]
    pub(crate) json: bool,
}

impl NodeArgs {
    /// Drops what the environment or the file has set, if the configuration sets it, too.
    pub(crate) fn yield_to_config(&mut self) {
        let set = crate::options::settings::set_by(self.config.as_deref().unwrap_or_default());
        for option in self.beneath_config.iter().filter(|option| set.contains(&option.as_str())) {
            match option.as_str() {
                "ip" => self.ip = None,
                "port" => self.port = None,
                "advertise" => self.advertise = None,
                "join" => self.join.clear(),
                "group" => self.group.clear(),
                "tag" => self.tag.clear(),
                "cluster" => self.cluster = None,
                "zone" => self.zone = None,
                "membership" => self.membership = None,
                _ => {}
            }
        }
    }

    /// Whether the node has files that it can read again.
    pub(crate) fn has_files(&self) -> bool {
        let files = [&self.config_file, &self.join_file, &self.tool_secret_file, &self.reader_secret_file];
        files.iter().any(|file| file.is_some()) || self.access.secret.is_in_file() || self.access.tls.files().is_some()
    }
}

/// Reads host names. A name is allowed with every port, so the port of an address or a URL is dropped.
fn host_names(text: &str) -> Result<List<String>, String> {
    let host = |name: &String| {
        let address = values::address(name).or_else(|_| values::address(&format!("{name}:80")));
        address.map(|address| address.ip().to_owned()).map_err(|_| format!("{name:?} is not a host name"))
    };
    values::words::<String>(text)?.iter().map(host).collect()
}

fn memory(text: &str) -> Result<usize, String> {
    Some(values::size(text)?).filter(|bytes| *bytes >= 16 << 20).ok_or_else(|| "expected at least 16MiB".to_owned())
}

fn drain_time(text: &str) -> Result<Duration, String> {
    let delay = values::duration(text, Some(Duration::from_secs(1)))?;
    (delay <= Duration::from_mins(10)).then_some(delay).ok_or_else(|| "expected at most 10 minutes".to_owned())
}

fn probe_interval(text: &str) -> Result<Duration, String> {
    let interval = values::duration(text, Some(Duration::from_millis(1)))?;
    let is_valid = (Duration::from_millis(10)..=Duration::from_hours(1)).contains(&interval);
    is_valid.then_some(interval).ok_or_else(|| "expected 10ms to 1h; a number alone is in milliseconds".to_owned())
}

/// From whom a node takes code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Shippers {
    Off,
    Loopback,
    Cluster,
}
