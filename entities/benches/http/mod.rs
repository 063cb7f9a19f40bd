//! Durable writes over HTTP, as wrk sees them: on one host with SQLite, in workerd and in Restate.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use crate::{postgres::free_port, waiting::until};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/http");

/// The variable that names the folder `node_modules` with the other systems.
const PEERS: &str = "CHINWAG_PEERS";

const KEYS: u64 = 1_000;

pub(crate) const COLUMNS: [&str; 5] = ["system", "in flight", "writes/s", "median, ms", "99th percentile, ms"];

/// A server that adds 1 to a key, and answers with its count. `KEY` stands for the key in the path and the body.
pub(crate) struct Server {
    name: String,
    port: u16,
    path: &'static str,
    body: &'static str,
    processes: Vec<Child>,
}

impl Drop for Server {
    fn drop(&mut self) {
        // errors mean that a process has ended
        self.processes.iter_mut().for_each(|process| drop((process.kill(), process.wait())));
    }
}

/// Returns the body of a successful response.
fn post(port: u16, path: &str, body: &str) -> Option<String> {
    let (mut socket, mut response) = (TcpStream::connect(("127.0.0.1", port)).ok()?, Vec::new());
    socket.set_read_timeout(Some(Duration::from_secs(30))).ok()?;
    let headers = format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    socket.write_all(format!("POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).ok()?;
    let mut reader = BufReader::new(socket);
    let head: Vec<String> = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok())?;
    reader.take(length).read_to_end(&mut response).ok()?;
    String::from_utf8(response).ok().filter(|_| head[0].starts_with("HTTP/1.1 2"))
}

fn modules() -> Option<PathBuf> {
    std::path::absolute(std::env::var_os(PEERS)?).ok()
}

/// Returns a program from npm, and its version. It is not the script in `.bin`, whose child would outlive it.
fn find(scope: &str, program: &str) -> Option<(Command, String)> {
    let packages = modules().and_then(|modules| modules.join(scope).read_dir().ok()).into_iter().flatten().flatten();
    let Some(path) = packages.map(|package| package.path().join("bin").join(program)).find(|path| path.is_file())
    else {
        eprintln!("SKIPPED: {program} is not in the folder that {PEERS} names");
        return None;
    };
    let version = String::from_utf8(Command::new(&path).arg("--version").output().unwrap().stdout).unwrap();
    Some((Command::new(path), version.lines().next()?.to_owned()))
}

impl Server {
    pub(crate) fn chinwag(port: u16) -> Server {
        let (name, body) = ("chinwag, SQLite".to_owned(), r#"[{"key": "KEY", "message": 1}]"#);
        Server { name, port, path: "/shop/tally/add", body, processes: Vec::new() }
    }

    pub(crate) fn workerd(folder: &Path) -> Option<Server> {
        let ((mut command, name), port) = (find("@cloudflare", "workerd")?, free_port());
        command.args(["serve", &format!("{FILES}/workerd.capnp"), &format!("--socket-addr=http=127.0.0.1:{port}")]);
        let process = command.arg(format!("--directory-path=disk={}", folder.display())).spawn().unwrap();
        Some(Server { name, port, path: "/KEY", body: "1", processes: vec![process] })
    }

    pub(crate) async fn restate(folder: &Path) -> Option<Server> {
        let (mut command, name) = find("@restatedev", "restate-server")?;
        if !std::fs::read_to_string("/proc/net/route").is_ok_and(|routes| routes.lines().count() <= 1) {
            eprintln!(
                "SKIPPED: Restate looks for updates on the internet, so it runs only in a network without routes"
            );
            return None;
        }
        let [port, admin, own, handlers] = [(); 4].map(|()| free_port());
        let config = format!(
            "disable-telemetry = true\nlog-filter = 'error'\nlisten-mode = 'tcp'\nbind-ip = '127.0.0.1'\nadvertised-host = '127.0.0.1'\n\
             bind-port = {own}\nadmin.bind-address = '127.0.0.1:{admin}'\ningress.bind-address = '127.0.0.1:{port}'\n"
        );
        std::fs::write(folder.join("restate.toml"), config).unwrap();
        command.args(["--config-file", "restate.toml"]).current_dir(folder);
        let mut node = Command::new("node");
        node.arg(format!("{FILES}/restate.js"))
            .arg(modules()?)
            .arg(handlers.to_string())
            .env("RESTATE_LOGGING", "ERROR");
        let processes = [node, command].map(|mut command| command.stdout(Stdio::null()).spawn().unwrap()).into();
        let server = Server { name, port, path: "/tally/KEY/add", body: "1", processes };
        let deployment = format!(r#"{{"uri": "http://127.0.0.1:{handlers}"}}"#);
        until("Restate knows its handlers", async || post(admin, "/deployments", &deployment).is_some()).await;
        Some(server)
    }

    fn add(&self, key: u64) -> Option<u64> {
        let [path, body] = [self.path, self.body].map(|text| text.replace("KEY", &key.to_string()));
        post(self.port, &path, &body)?.trim_start_matches("[null,").trim_end_matches(']').parse().ok()
    }

    /// Adds 1 to each key, and returns the sum of their counts.
    fn add_to_all(&self) -> u64 {
        (1..=KEYS).map(|key| self.add(key).expect("a count")).sum()
    }

    /// Returns the number of answers, and in microseconds the duration, the median and the 99th percentile.
    fn wrk(&self, in_flight: usize, time: Duration) -> [u64; 4] {
        let mut wrk = Command::new("wrk");
        wrk.args(["-t1", &format!("-c{in_flight}"), &format!("-d{}s", time.as_secs()), "--timeout=30s"]);
        wrk.args(["-s", &format!("{FILES}/add.lua"), &format!("http://127.0.0.1:{}", self.port)]);
        let said =
            String::from_utf8(wrk.args(["--", &KEYS.to_string(), self.path, self.body]).output().unwrap().stdout)
                .unwrap();
        let [answers, failed, took, median, tail] = serde_json::from_str(said.lines().last().unwrap()).expect(&said);
        assert_eq!(failed, 0, "{}: {said}", self.name);
        [answers, took, median, tail]
    }

    /// Returns a row for one request at a time, and one for 64. Each is the median of three turns, by rate.
    pub(crate) async fn measure(self, time: Duration) -> [Vec<String>; 2] {
        until("the server answers", async || self.add(0).is_some()).await;
        // the first turn warms the server up
        let mut acknowledged = self.add_to_all() + self.wrk(64, time)[0];
        let rows = [1, 64].map(|in_flight| {
            let mut turns = [(); 3].map(|()| self.wrk(in_flight, time));
            acknowledged += turns.iter().map(|[answers, ..]| answers).sum::<u64>();
            let rate = |[answers, took, ..]: &[u64; 4]| answers * 1_000_000 / took;
            turns.sort_by_key(rate);
            let [.., median, tail] = turns[1].map(|micros| format!("{:.2}", micros as f64 / 1e3));
            vec![self.name.clone(), in_flight.to_string(), rate(&turns[1]).to_string(), median, tail]
        });
        // an error can have the status 200, too
        assert!(self.add_to_all() - KEYS >= acknowledged, "{} has answered requests without a write", self.name);
        rows
    }
}
