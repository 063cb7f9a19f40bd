//! The work on Erlang nodes, which run without epmd, each on an address of its own.

use std::{
    io::{BufRead as _, BufReader},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use super::{BURST, Load, Row};
use crate::support::program::OwnedChild;

/// The folder of the compiled module, and that of the programs.
pub struct Erlang(PathBuf, PathBuf);

/// Returns the folder on the path that has the newest release.
fn newest() -> Option<PathBuf> {
    let release = |folder: PathBuf| {
        let print = "io:put_chars(erlang:system_info(otp_release)), halt().";
        let said = Command::new(folder.join("erl")).args(["-noshell", "-eval", print]).output().ok()?.stdout;
        Some((String::from_utf8(said).ok()?.parse::<u32>().ok()?, folder))
    };
    std::env::split_paths(&std::env::var_os("PATH")?).filter_map(release).max().map(|(_, folder)| folder)
}

impl Erlang {
    pub fn compile() -> Result<Erlang, String> {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("links-erlang");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("work.erl"), include_str!("work.erl")).unwrap();
        let programs = newest().ok_or("erl is not on the path")?;
        let compiled = Command::new(programs.join("erlc")).arg("work.erl").current_dir(&folder).status();
        let status = compiled.map_err(|why| format!("erlc does not start: {why}"))?;
        status.success().then_some(Erlang(folder, programs)).ok_or_else(|| format!("erlc ended with {status}"))
    }

    fn start(&self, index: usize, port: u16, expression: &str) -> OwnedChild {
        let (name, address) = (format!("n@127.1.0.{index}"), format!("{{127,1,0,{index}}}"));
        let mut command = Command::new(self.1.join("erl"));
        command.args([
            "-noshell",
            "-setcookie",
            "work",
            "-start_epmd",
            "false",
            "-connect_all",
            "false",
            "-name",
            &name,
        ]);
        command.args(["-erl_epmd_port", &port.to_string(), "-kernel", "inet_dist_use_interface", &address]);
        command.args(["+S", "1", "+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none", "-eval", expression]);
        command.current_dir(&self.0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap().into()
    }

    pub fn measure(&self, row: Row, time: Duration) -> f64 {
        self.measure_on(row, time, &|_| {})
    }

    /// Does the same on several hosts. `enter` moves this thread to the one of a node.
    pub fn measure_on(&self, row: Row, time: Duration, enter: &dyn Fn(usize)) -> f64 {
        let milliseconds = time.as_millis();
        let (nodes, expression) = match row {
            Row::Requests(load, in_flight) => {
                let load = match load {
                    Load::Text => "text",
                    Load::Rows => "rows",
                    Load::Bytes => "bytes",
                };
                (2, format!("work:requests({load}, {in_flight}, {milliseconds})"))
            }
            Row::Stream(nodes) | Row::Spread(nodes) => (nodes, format!("work:stream({nodes}, {milliseconds})")),
            Row::Burst(nodes) | Row::SpreadBurst(nodes) => (nodes, format!("work:burst({nodes}, {BURST})")),
            Row::Tell => (2, format!("work:tell({milliseconds})")),
            Row::One(nodes) | Row::OneLater(nodes) => (nodes, format!("work:one({nodes})")),
            Row::Call(nodes) => (nodes, format!("work:call({nodes})")),
        };
        self.run(nodes, &expression, enter)
    }

    /// Returns the microseconds for each message, when one goes to each of so many processes of another node.
    pub fn sessions(&self, count: usize) -> f64 {
        self.run(2, &format!("work:sessions({count})"), &|_| {})
    }

    /// Starts nodes, and returns the figure that an expression prints on the first.
    fn run(&self, nodes: usize, expression: &str, enter: &dyn Fn(usize)) -> f64 {
        enter(1);
        let port = TcpListener::bind("127.1.0.1:0").unwrap().local_addr().unwrap().port();
        let line =
            |child: &mut OwnedChild| BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let start = |index, expression| {
            enter(index);
            self.start(index, port, expression)
        };
        let mut members: Vec<_> = (2..=nodes).map(|index| start(index, "work:member()")).collect();
        assert!(members.iter_mut().all(|member| line(member) == "up"), "an Erlang node does not start");
        let said = line(&mut start(1, expression));
        said.parse().unwrap_or_else(|_| panic!("the driver says {said:?}"))
    }
}
