//! Mutual TLS: who is admitted, as whom they may speak, and what an error says.
#![cfg(unix)]

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use actix_web::{App, HttpServer, web};
use chinwag::{
    Builder, Call, CallError, ErrorKind, Gid, HttpTransport, Limits, Node, NodeAddr, Remote, StartError, TlsError,
    TlsFiles, Value,
    actors::transport::Transport,
    protocol::auth::{KeyRole, Keyring},
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType};
use tokio_rustls::rustls::{
    ClientConfig, ClientConnection, HandshakeKind, NamedGroup, RootCertStore, ServerConfig, ServerConnection,
    StreamOwned,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};

use crate::support::{
    folder::Folder,
    logged::Logged,
    process::{PROGRAM, Process, run, text},
    *,
};

/// A folder with an authority and the certificates that it has signed.
struct Authority {
    folder: Folder,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Authority {
        let folder = Folder::new("tls");
        let (issuer, certificate) = Authority::issuer("the kitchen's authority");
        fs::write(folder.0.join("ca.pem"), certificate).unwrap();
        Authority { folder, issuer }
    }

    /// Makes an authority of this name, and returns it with its certificate.
    fn issuer(name: &str) -> (Issuer<'static, KeyPair>, String) {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().pem();
        (Issuer::new(params, key), certificate)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.0.join(name)
    }

    /// Writes a certificate for these names and its key, and returns the files.
    fn signs(&self, file: &str, names: &[&str]) -> TlsFiles {
        self.signs_with(file, names, |_| {})
    }

    fn signs_with(&self, file: &str, names: &[&str], change: impl FnOnce(&mut CertificateParams)) -> TlsFiles {
        let (certificate, key) = signed(&self.issuer, names, change);
        fs::write(self.file(&format!("{file}.pem")), certificate).unwrap();
        folder::write_secret(self.file(&format!("{file}.key")), key);
        self.files(file)
    }

    fn files(&self, file: &str) -> TlsFiles {
        TlsFiles::new(self.file(&format!("{file}.pem")), self.file(&format!("{file}.key")), self.file("ca.pem"))
    }

    /// The arguments with which the program uses these files.
    fn arguments(&self, file: &str) -> Vec<String> {
        let path = |name: String| self.file(&name).display().to_string();
        let arguments = [
            ("--tls-cert", path(format!("{file}.pem"))),
            ("--tls-key", path(format!("{file}.key"))),
            ("--tls-ca", path("ca.pem".to_owned())),
        ];
        arguments.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).collect()
    }
}

/// A certificate for these names and its key, in PEM form. Names with `://` are URIs.
fn signed(
    issuer: &Issuer<'static, KeyPair>,
    names: &[&str],
    change: impl FnOnce(&mut CertificateParams),
) -> (String, String) {
    let (uris, hosts): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| name.contains("://"));
    let mut params = CertificateParams::new(hosts.into_iter().map(ToOwned::to_owned).collect::<Vec<_>>()).unwrap();
    params.subject_alt_names.extend(uris.into_iter().map(|uri| SanType::URI(uri.try_into().unwrap())));
    change(&mut params);
    let key = KeyPair::generate().unwrap();
    (params.signed_by(&key, issuer).unwrap().pem(), key.serialize_pem())
}

fn at(ip: &str, files: TlsFiles) -> Builder {
    Node::builder().ip(ip).port(0).service(counter()).tls(files)
}

fn transport(files: &TlsFiles) -> HttpTransport {
    HttpTransport::new(Limits::default()).tls(files).unwrap()
}

fn sid() -> Call {
    Call::new(Gid::local(), "status", "get", vec!["sid".into()])
}

/// Calls a node, and returns the error.
async fn refused(files: &TlsFiles, node: &NodeAddr, call: Call) -> CallError {
    transport(files).call(node, call).await.unwrap_err()
}

fn in_actix(test: impl Future<Output = ()>) {
    actix_web::rt::System::new().block_on(test);
}

#[tokio::test]
async fn nodes_with_certificates_of_their_own_form_a_group_and_gossip() {
    if !needs::has_loopback_range() {
        return;
    }
    let authority = Authority::new();
    let hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
    let mut nodes: Vec<Node> = Vec::new();
    for host in hosts {
        let mut builder = at(host, authority.signs(host, &[host]));
        if let Some(first) = nodes.first() {
            builder = builder.join(first.addr().to_string());
        }
        nodes.push(builder.start().await.unwrap());
    }
    for node in &nodes {
        // a node that has not joined yet counts what is sent now as older than itself
        let is_member = async || node.health().await.is_ready() && node.members().await.unwrap().len() == 3;
        until("all nodes know each other", is_member).await;
    }
    let sent = nodes[1].group("all").gossip().send((), &Remote::new("counter", "count")).await.unwrap();
    assert!(sent.errors.is_empty(), "{:?}", sent.errors);
    for node in &nodes {
        let read = async || node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value();
        until("the message reaches every node", async || read().await == 1.into()).await;
    }
    stop(nodes).await;
}

#[test]
fn a_node_is_called_only_at_an_address_that_its_certificate_is_for() {
    if !needs::has_loopback_range() {
        return;
    }
    in_actix(async {
        let authority = Authority::new();
        let tool = authority.signs("tool", &[]);
        let node = at("127.0.0.2", authority.signs("node", &["127.0.0.1", "a.example"])).start().await.unwrap();
        let error = refused(&tool, node.addr(), sid()).await;
        assert_eq!(error.kind, ErrorKind::Unreachable);
        for part in ["127.0.0.1", "a.example", "not for 127.0.0.2"] {
            assert!(error.message.contains(part), "{part}: {error}");
        }
        node.stop().await;

        let node = at("localhost", authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
        let answer = transport(&tool).call(node.addr(), sid()).await.unwrap().into_value();
        assert_eq!(answer.as_str(), Some(node.sid().as_str()));
        node.stop().await;
    });
}

#[test]
fn a_peer_speaks_only_as_a_node_that_its_certificate_is_for() {
    in_actix(async {
        let authority = Authority::new();
        let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
        let liar = authority.signs("liar", &["127.0.0.2"]);
        let ping = |from: &str| {
            let from = NodeAddr::new(from.to_owned(), 1).to_value();
            let stated = object([("from", from), ("life", 1.into()), ("turn", 0.into())]);
            Call::new(Gid::local(), "gossip", "ping", vec![stated])
        };
        transport(&liar).call(node.addr(), ping("127.0.0.2")).await.unwrap();
        let error = refused(&liar, node.addr(), ping("127.0.0.3")).await;
        assert!(error.message.contains("127.0.0.3:1") && error.message.contains("for 127.0.0.2"), "{error}");
        // the node does not make the request for the liar either
        let remote = Remote::new("gossip", "ping").on(node.addr().clone()).to_value();
        let relayed = Call::new(Gid::local(), "comm", "send", vec![ping("127.0.0.3").arguments.into(), remote]);
        assert_eq!(refused(&liar, node.addr(), relayed).await.kind, ErrorKind::Forbidden);
        // whole messages state their sender in another place
        let message = object([
            ("message", Value::from(Vec::new())),
            ("remote", object([("service", "counter".into()), ("method", "count".into())])),
            ("mid", "x".into()),
            ("gid", "all".into()),
            ("chinwag", object([("from", "127.0.0.3:1".into())])),
        ]);
        let error = refused(&liar, node.addr(), Call::new(Gid::local(), "gossip", "recv", vec![message])).await;
        assert!(error.message.contains("127.0.0.3:1"), "{error}");
        node.stop().await;
    });
}

#[test]
fn certificates_of_tools_and_readers_give_fewer_rights() {
    in_actix(async {
        let authority = Authority::new();
        let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
        let call = |service, method| Call::new(Gid::local(), service, method, Vec::new());
        for (uri, allowed) in [
            ("spiffe://kitchen/chinwag-readers", [true, true, true]),
            ("spiffe://kitchen/chinwag-tool/alice", [true, true, false]),
            ("spiffe://kitchen/sa/chinwag-reader", [true, false, false]),
        ] {
            let files = authority.signs("client", &[uri]);
            let streaming = transport(&files);
            let is_open =
                async || streaming.call(node.addr(), sid()).await.is_ok() && streaming.has_link_to(node.addr());
            until("a stream is open", is_open).await;
            for client in [transport(&files), streaming] {
                for (call, allowed) in
                    [sid(), call("counter", "count"), call("gossip", "ping")].into_iter().zip(allowed)
                {
                    let refused = client.call(node.addr(), call).await.err().map(|error| error.kind);
                    assert_eq!(refused, (!allowed).then_some(ErrorKind::Forbidden), "{uri}");
                }
            }
        }
        let reader = authority.signs("reader", &["127.0.0.1", "spiffe://kitchen/chinwag-reader"]);
        let impostor = at("127.0.0.1", reader).start().await.unwrap();
        let error = refused(&authority.files("node"), impostor.addr(), sid()).await;
        assert!(error.message.contains("for a tool or a reader"), "{error}");
        stop(vec![node, impostor]).await;
    });
}

#[test]
fn a_node_with_a_secret_and_tls_requires_both() {
    in_actix(async {
        let (authority, secret) = (Authority::new(), "c0ffee00c0ffee00c0ffee00");
        let files = authority.signs("node", &["127.0.0.1"]);
        let node = at("127.0.0.1", files.clone()).secret(secret).start().await.unwrap();
        let ring = || Keyring::parse(secret, KeyRole::Cluster).unwrap();
        assert_eq!(refused(&files, node.addr(), sid()).await.kind, ErrorKind::Unauthorized);
        assert!(HttpTransport::new(Limits::default()).signed(ring()).call(node.addr(), sid()).await.is_err());
        transport(&files).signed(ring()).call(node.addr(), sid()).await.unwrap();
        node.stop().await;
    });
}

#[test]
fn uris_tell_nodes_of_one_host_apart() {
    in_actix(async {
        let authority = Authority::new();
        let port = free().port();
        let own = format!("spiffe://kitchen/127.0.0.1/{port}");
        let pattern = "spiffe://kitchen/{host}/{port}";
        let node = Node::builder().port(port).tls(authority.signs("node", &[&own]).uri(pattern)).start().await.unwrap();
        let tool = authority.signs("tool", &["spiffe://kitchen/tool"]);
        assert!(transport(&tool.clone().uri(pattern)).call(node.addr(), sid()).await.is_ok());
        let error = refused(&tool.clone().uri("spiffe://kitchen/{port}"), node.addr(), sid()).await;
        assert!(error.message.contains(&own), "{error}");
        // without a pattern, the certificate of the node is for no host
        let error = refused(&tool, node.addr(), sid()).await;
        assert!(error.message.contains(&own) && error.message.contains("not for 127.0.0.1"), "{error}");
        node.stop().await;
    });
}

/// A client of another program, which presents this certificate or none.
#[allow(deprecated, reason = "the provider has no key exchange that withstands quantum computers")]
fn stranger(authority: &Authority, presents: Option<(String, String)>) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(authority.file("ca.pem")).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
    Arc::new(match presents {
        None => config.with_no_client_auth(),
        Some((certificate, key)) => {
            let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
            config.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap()).unwrap()
        }
    })
}

fn connect(config: &Arc<ClientConfig>, to: SocketAddr) -> StreamOwned<ClientConnection, TcpStream> {
    let session = ClientConnection::new(config.clone(), to.ip().into()).unwrap();
    let socket = TcpStream::connect(to).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    StreamOwned::new(session, socket)
}

/// Makes a call over a connection, and returns the answer or the error.
fn asks(stream: &mut StreamOwned<ClientConnection, TcpStream>) -> Result<String, String> {
    sends(stream, &put("/status/get", r#"["sid"]"#))
}

/// Sends a request over a connection of its own, from another thread.
async fn ask(config: &Arc<ClientConfig>, to: SocketAddr, request: &[u8]) -> Result<String, String> {
    let (config, request) = (config.clone(), request.to_vec());
    tokio::task::spawn_blocking(move || sends(&mut connect(&config, to), &request)).await.unwrap()
}

fn sends(stream: &mut StreamOwned<ClientConnection, TcpStream>, request: &[u8]) -> Result<String, String> {
    stream.write_all(request).map_err(|why| why.to_string())?;
    let mut answer = [0; 4096];
    let read = stream.read(&mut answer).map_err(|why| why.to_string())?;
    Ok(text(&answer[..read]))
}

#[tokio::test]
async fn a_client_without_a_valid_certificate_is_refused() {
    let authority = Authority::new();
    let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
    let to = node.server().address();
    let expired = |params: &mut CertificateParams| params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let (other, _) = Authority::issuer("another authority");
    let (namesake, _) = Authority::issuer("the kitchen's authority");
    for (presents, alert) in [
        (None, "CertificateRequired"),
        (Some(signed(&authority.issuer, &["127.0.0.1"], expired)), "CertificateExpired"),
        (Some(signed(&other, &["127.0.0.1"], |_| {})), "UnknownCA"),
        (Some(signed(&namesake, &["127.0.0.1"], |_| {})), "DecryptError"),
    ] {
        let error = asks(&mut connect(&stranger(&authority, presents), to)).unwrap_err();
        assert!(error.contains(alert), "{error}");
    }
    let valid = signed(&authority.issuer, &["127.0.0.1"], |_| {});
    let answer = asks(&mut connect(&stranger(&authority, Some(valid)), to)).unwrap();
    assert!(answer.contains(node.sid().as_str()), "{answer}");
    node.stop().await;
}

#[tokio::test]
async fn an_error_names_the_file_that_cannot_be_used() {
    let authority = Authority::new();
    let fails = async |files: TlsFiles| match at("127.0.0.1", files).start().await {
        Err(StartError::Tls(why)) => why,
        other => panic!("{other:?}"),
    };
    authority.signs("node", &["127.0.0.1"]);
    authority.signs("other", &["127.0.0.1"]);
    let expired = |params: &mut CertificateParams| params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let files = |certificate: &str, key: &str, ca: &str| {
        TlsFiles::new(authority.file(certificate), authority.file(key), authority.file(ca))
    };
    let why = fails(files("none.pem", "node.key", "ca.pem")).await;
    assert!(matches!(&why, TlsError::Unread(path, _) if path.ends_with("none.pem")), "{why}");
    let why = fails(files("node.pem", "other.key", "ca.pem")).await;
    assert!(matches!(&why, TlsError::OtherKey { key, .. } if key.ends_with("other.key")), "{why}");
    let why = fails(files("node.key", "node.key", "ca.pem")).await;
    assert!(matches!(&why, TlsError::NoCertificate(path) if path.ends_with("node.key")), "{why}");
    let why = fails(files("node.pem", "node.pem", "ca.pem")).await;
    assert!(matches!(&why, TlsError::NoKey(path) if path.ends_with("node.pem")), "{why}");
    let why = fails(authority.signs_with("old", &["127.0.0.1"], expired)).await.to_string();
    assert!(why.contains("old.pem") && why.contains("has expired"), "{why}");
    for name in ["another authority", "the kitchen's authority"] {
        fs::write(authority.file("other-ca.pem"), Authority::issuer(name).1).unwrap();
        let why = fails(files("node.pem", "node.key", "other-ca.pem")).await.to_string();
        assert!(why.contains("node.pem") && why.contains("no authority"), "{why}");
    }
    let why = fails(files("node.pem", "node.key", "ca.pem").uri("{name}")).await;
    assert!(matches!(why, TlsError::Uri(_)), "{why}");
}

/// Makes a certificate valid between these numbers of seconds from now.
fn valid(params: &mut CertificateParams, from: i64, until: i64) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let at = |offset| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.saturating_add_signed(offset));
    (params.not_before, params.not_after) = (at(from), at(until));
}

#[tokio::test]
async fn the_log_the_metrics_and_the_doctor_warn_of_a_certificate_that_expires() {
    const DAY: i64 = 86_400;
    let (authority, log) = (Authority::new(), Logged::from_now());
    let files = authority.signs_with("old", &["127.0.0.1"], |params| valid(params, -80 * DAY, 10 * DAY - 60));
    let node = at("127.0.0.1", files).start().await.unwrap();
    let warning = format!("{} expires in 9 days", authority.file("old.pem").display());
    until("the node warns", async || log.contains(&warning)).await;
    let client = stranger(&authority, Some(signed(&authority.issuer, &[], |_| {})));
    let to = node.server().address();
    let scraping = off_thread(move || {
        let (mut stream, mut metrics) = (connect(&client, to), Vec::new());
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        // however the connection ends, the figures have arrived
        let _ = stream.read_to_end(&mut metrics);
        text(&metrics)
    });
    let metrics = scraping.await;
    assert!(metrics.contains(&format!("chinwag_certificate_lifetime_seconds {}\n", 90 * DAY - 60)), "{metrics}");
    let (address, files) = (node.addr().to_string(), authority.arguments("old"));
    let said = off_thread(move || {
        let files: Vec<&str> = files.iter().map(String::as_str).collect();
        text(&run(&[&["doctor", "--connect", &address], &files[..]].concat()).stdout)
    });
    let said = said.await;
    assert!(said.contains(&format!("!!  the certificate of {} expires in 9d23h", node.sid())), "{said}");
    node.stop().await;
}

#[test]
fn the_check_of_settings_warns_of_a_certificate_for_another_address() {
    let authority = Authority::new();
    authority.signs("node", &["127.0.0.2"]);
    let files = authority.arguments("node");
    let output = run(&Vec::from_iter(["config", "--check"].into_iter().chain(files.iter().map(String::as_str))));
    assert!(output.status.success() && text(&output.stderr).contains("other nodes will not connect"), "{output:?}");
}

#[tokio::test]
async fn the_doctor_names_tls_on_both_sides_of_a_cluster_that_it_has_split() {
    let authority = Authority::new();
    let plain = Node::builder().port(0).start().await.unwrap();
    let port = free().port();
    let second = || Node::builder().port(port).data_dir(authority.file("data")).join(plain.addr().to_string());
    let before = second().start().await.unwrap();
    before.ready().await.unwrap();
    before.stop().await;
    let secure = second().tls(authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
    for (node, files) in [(&secure, authority.arguments("node")), (&plain, Vec::new())] {
        let address = node.addr().to_string();
        off_thread(move || {
            let files: Vec<&str> = files.iter().map(String::as_str).collect();
            wait_for(|| {
                let said = text(&run(&[&["doctor", "--json", "--connect", &address], &files[..]].concat()).stdout);
                if said.contains("Nodes with TLS and nodes without it") { Ok(()) } else { Err(said) }
            });
        })
        .await;
    }
    secure.stop().await;
    plain.stop().await;
}

#[tokio::test]
async fn a_node_answers_under_an_allowed_name_and_tells_its_health_without_a_certificate() {
    let (authority, checks) = (Authority::new(), SocketAddr::from(([127, 0, 0, 1], free().port())));
    let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).allow_host("Town.default.svc");
    let node = node.health_port(checks.port()).start().await.unwrap();
    let request = |line: &str, host: &str| format!("{line} HTTP/1.1\r\nHost: {host}\r\n\r\n").into_bytes();
    for (line, status) in
        [("GET /healthz", 200), ("GET /readyz", 200), ("GET /metrics", 404), ("POST /status/stop", 404)]
    {
        let answer = off_thread(move || raw(checks, &request(line, "localhost"))).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{line}: {answer}");
    }
    let client = stranger(&authority, Some(signed(&authority.issuer, &[], |_| {})));
    for (host, says) in [("town.default.svc:80", "[null,1]"), ("other.default.svc", "--allow-host")] {
        let answer = ask(&client, node.server().address(), &request("POST /counter/count", host)).await.unwrap();
        assert!(answer.contains(says), "{host}: {answer}");
    }
    node.stop().await;
    until("the port closes with the node", async || TcpStream::connect(checks).is_err()).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn changed_files_are_used_and_broken_ones_are_not() {
    let authority = Authority::new();
    let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
    let to = node.server().address();
    let client = stranger(&authority, Some(signed(&authority.issuer, &[], |_| {})));
    let presented = || {
        let mut stream = connect(&client, to);
        asks(&mut stream).unwrap();
        stream.conn.peer_certificates().unwrap()[0].clone()
    };
    let mut open = connect(&client, to);
    asks(&mut open).unwrap();
    let first = presented();

    let certificate = authority.file("node.pem");
    let log = Logged::from_now();
    fs::write(&certificate, "nonsense").unwrap();
    // the node looks at its files when somebody connects, and at most once per second
    until("the node logs that it cannot use the certificate", async || {
        assert_eq!(presented(), first);
        log.contains(&certificate.display().to_string())
    })
    .await;
    assert_eq!(presented(), first);
    // it cannot be used when it is first read
    authority.signs_with("node", &["127.0.0.1"], |params| valid(params, 2, 3_600));
    let second = CertificateDer::from_pem_file(&certificate).unwrap();
    assert_ne!(first, second);
    until("the node presents the new certificate", async || presented() == second).await;
    assert!(asks(&mut open).unwrap().contains(node.sid().as_str()), "a connection outlives the change");
    node.stop().await;
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn links_and_streams_end_with_their_certificates() {
    in_actix(async {
        let authority = Authority::new();
        let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).group("chat").start().await.unwrap();
        let expiring = |file| transport(&authority.signs_with(file, &[], |params| valid(params, -60, 4)));
        let (expired, renewed) = (expiring("expired"), expiring("renewed"));
        let path = "/chat/topics/subscribe";
        let mut events = expired.stream(node.addr(), path, &[("topic", "t")], PATIENCE).await.unwrap();
        events.next().await.unwrap();
        for tool in [&expired, &renewed] {
            until("a link is open", async || {
                tool.call(node.addr(), sid()).await.is_ok() && tool.has_link_to(node.addr())
            })
            .await;
        }
        authority.signs("renewed", &[]);
        until("the certificate has ended", async || {
            renewed.call(node.addr(), sid()).await.unwrap();
            expired.call(node.addr(), sid()).await.is_err()
        })
        .await;
        let topic = node.group("chat").topic("t");
        let ending = async { while topic.publish(1).await.is_ok() && events.next().await.is_some() {} };
        tokio::time::timeout(PATIENCE, ending).await.expect("the stream ends");
        renewed.call(node.addr(), sid()).await.unwrap();
        node.stop().await;
    });
}

#[tokio::test]
async fn an_error_says_what_a_file_contains_instead() {
    let authority = Authority::new();
    let pem = |label| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n").into_bytes();
    authority.signs("node", &["127.0.0.1"]);
    let der = CertificateDer::from_pem_file(authority.file("node.pem")).unwrap().to_vec();
    for (file, content, cause) in [
        ("node.key", pem("ENCRYPTED PRIVATE KEY"), "password"),
        ("node.pem", pem("CERTIFICATE REQUEST"), "request for a certificate"),
        ("node.pem", pem("CERTIFICATE"), "certificate"),
        ("ca.pem", der, "DER"),
    ] {
        let files = authority.signs("node", &["127.0.0.1"]);
        fs::write(authority.file(file), content).unwrap();
        let error = at("127.0.0.1", files).start().await.unwrap_err().to_string();
        assert!(error.contains(file) && error.contains(cause), "{error}");
    }
    let authority = Authority::new();
    let files = authority.signs_with("node", &[], |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    assert!(at("127.0.0.1", files).start().await.unwrap_err().to_string().contains("CA:FALSE"));
}

#[test]
fn a_node_that_is_joined_through_a_name_has_a_certificate_for_the_name() {
    in_actix(async {
        let authority = Authority::new();
        // a name for the resolver, which needs no network for it; rustls takes it for an address, so it is part of a URI
        let name = "0x7f000001";
        let node = at("127.0.0.1", authority.signs("node", &["spiffe://kitchen/0x7f000001"])).start().await.unwrap();
        let transport = transport(&authority.signs("tool", &[]).uri("spiffe://kitchen/{host}"));
        let error = transport.call(node.addr(), sid()).await.unwrap_err();
        assert!(error.message.contains(name), "{error}");
        assert_eq!(transport.resolve(name, node.addr().port()).await, Ok(vec![node.addr().clone()]));
        transport.call(node.addr(), sid()).await.unwrap();
        node.stop().await;
    });
}

#[test]
fn a_connection_that_a_node_closes_is_replaced_and_its_session_resumed() {
    in_actix(async {
        let authority = Authority::new();
        let files = authority.signs("node", &["127.0.0.1"]);
        let transport = transport(&files);
        let first = at("127.0.0.1", files.clone()).start().await.unwrap();
        let port = first.addr().port();
        let count = Call::new(Gid::local(), "counter", "count", Vec::new());
        assert!(!count.is_repeatable());
        assert!(transport.call(first.addr(), count.clone()).await.is_ok());
        first.stop().await;
        let second = Node::builder().port(port).service(counter()).tls(files).start().await.unwrap();
        // the connection to the first node is idle and closed, and the ticket of the first node means nothing to the second
        transport.call(second.addr(), count).await.unwrap();

        let client = stranger(&authority, Some(signed(&authority.issuer, &[], |_| {})));
        let kind = || {
            let mut stream = connect(&client, second.server().address());
            asks(&mut stream).unwrap();
            stream.conn.handshake_kind().unwrap()
        };
        assert_eq!([kind(), kind()], [HandshakeKind::Full, HandshakeKind::Resumed]);
        second.stop().await;
    });
}

/// How an application serves a node: its own page needs no certificate.
#[allow(deprecated, reason = "the provider has no key exchange that withstands quantum computers")]
fn host(authority: &Authority, file: &str) -> ServerConfig {
    let provider = Arc::new(ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(authority.file("ca.pem")).unwrap()).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let chain = vec![CertificateDer::from_pem_file(authority.file(&format!("{file}.pem"))).unwrap()];
    let key = PrivateKeyDer::from_pem_file(authority.file(&format!("{file}.key"))).unwrap();
    ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.allow_unauthenticated().build().unwrap())
        .with_single_cert(chain, key)
        .unwrap()
}

#[test]
fn nodes_agree_on_the_quickest_key_exchange() {
    let authority = Authority::new();
    let files = authority.signs("node", &["127.0.0.1"]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address: NodeAddr = listener.local_addr().unwrap().to_string().parse().unwrap();
    let mut server = ServerConnection::new(Arc::new(host(&authority, "node"))).unwrap();
    let agreed = std::thread::spawn(move || {
        server.complete_io(&mut listener.accept().unwrap().0).unwrap();
        server.negotiated_key_exchange_group().unwrap().name()
    });
    in_actix(async { drop(refused(&files, &address, sid()).await) });
    assert_eq!(agreed.join().unwrap(), NamedGroup::X25519);
}

#[tokio::test]
async fn an_application_with_tls_serves_a_node_to_members_alone() {
    let authority = Authority::new();
    let files = authority.signs("node", &["127.0.0.1"]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mounted = Node::builder().mounted(address.to_string()).service(counter()).tls(files.clone());
    let mounted = mounted.start().await.unwrap();
    let mount = mounted.mount();
    let app = move || App::new().route("/mine", web::get().to(async || "mine")).configure(mount.clone());
    let server = HttpServer::new(app).workers(1).on_connect(mounted.on_connect()).disable_signals();
    let server = server.listen_rustls_0_23(listener, host(&authority, "node")).unwrap().run();
    let handle = server.handle();
    tokio::spawn(server);

    let other = at("127.0.0.1", files).join(address.to_string()).start().await.unwrap();
    for node in [&mounted, &other] {
        until("both know each other", async || node.members().await.unwrap().len() == 2).await;
    }
    let browser = stranger(&authority, None);
    let page = ask(&browser, address, b"GET /mine HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    assert!(page.ends_with("mine"), "{page}");
    let refused = ask(&browser, address, &put("/counter/count", "[]")).await.unwrap();
    assert!(refused.starts_with("HTTP/1.1 403") && refused.contains("certificate"), "{refused}");
    other.stop().await;
    mounted.stop().await;
    handle.stop(false).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn plain_requests_and_stalled_handshakes_keep_nobody_out() {
    let authority = Authority::new();
    let node = at("127.0.0.1", authority.signs("node", &["127.0.0.1"])).start().await.unwrap();
    let to = node.server().address();
    let answer = raw(to, &put("/status/get", r#"["sid"]"#));
    assert!(!answer.contains("HTTP"), "{answer}");

    chinwag::tools::raise_file_limit();
    let mut stalled: Vec<TcpStream> = (0..300).map(|_| TcpStream::connect(to).unwrap()).collect();
    let valid = signed(&authority.issuer, &[], |_| {});
    let answer = asks(&mut connect(&stranger(&authority, Some(valid)), to)).unwrap();
    assert!(answer.contains(node.sid().as_str()), "{answer}");
    for stream in &mut stalled {
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        assert_eq!(stream.read(&mut [0; 8]).unwrap(), 0, "a handshake has a deadline");
    }
    node.stop().await;
}

#[tokio::test]
async fn tools_and_spawned_nodes_use_the_same_files() {
    let authority = Authority::new();
    authority.signs("node", &["127.0.0.1"]);
    authority.signs("tool", &[]);
    let certificate = authority.arguments("node");
    let mut arguments = vec!["--port", "0"];
    arguments.extend(certificate.iter().map(String::as_str));
    let process = Process::start(&arguments);
    let address = process.node.to_string();
    let tool = authority.arguments("tool");
    let chinwag = |command: &[&str], with: &[String]| {
        run(&command.iter().copied().chain(with.iter().map(String::as_str)).collect::<Vec<_>>())
    };
    let call = ["call", "local", "status", "get", "sid", "--connect", &address];
    let answer = chinwag(&call, &tool);
    assert!(text(&answer.stdout).contains(process.node.sid().as_str()), "{}", text(&answer.stderr));
    let error = text(&chinwag(&call, &[]).stderr);
    assert!(error.contains("requires TLS") && error.contains("--tls-cert"), "{error}");
    let error = text(&chinwag(&call, &tool[..2]).stderr);
    assert!(error.contains("--tls-key"), "{error}");

    let script = authority.file("script.js");
    fs::write(&script, "local.status.get('sid', (e, v) => console.log(e ?? v));").unwrap();
    let running = ["run", script.to_str().unwrap(), "--connect", &address];
    let output = chinwag(&running, &certificate);
    assert_eq!(text(&output.stdout).trim(), process.node.sid().as_str(), "{}", text(&output.stderr));

    // the new node calls back, and answers only those who have a certificate
    let spawner = at("127.0.0.1", authority.files("node")).program(PROGRAM).start().await.unwrap();
    let born = spawner.with_deadline(PATIENCE).status().spawn(NodeAddr::new("127.0.0.1", 0)).await.unwrap();
    assert!(spawner.call_on(&born, sid()).await.is_ok());
    assert!(!raw(born.authority().parse().unwrap(), &put("/status/get", r#"["sid"]"#)).contains("HTTP"));
    spawner.stop().await;
}
