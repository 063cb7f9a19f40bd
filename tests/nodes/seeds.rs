//! Nodes find each other through a file, SRV records or a function, and on IPv6.

use std::{
    fs,
    iter::repeat,
    net::{SocketAddr, TcpListener},
    process::Command,
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag::{Builder, Node, NodeAddr, Remote};
use tokio::net::{TcpStream, UdpSocket};

use crate::support::{
    counter,
    folder::Folder,
    needs, off_thread,
    process::{is_unshared, unshared},
    raw, stop, until,
};

fn builder() -> Builder {
    Node::builder().port(0).group("town")
}

async fn until_together(nodes: &[Node]) {
    for node in nodes {
        let lists_all = async || node.group("town").members().await.is_ok_and(|members| members.len() == nodes.len());
        until("all members", lists_all).await;
        until("readiness", async || node.health().await.is_ready()).await;
    }
}

/// Waits until a node says that it waits for this reason, and so is not ready.
async fn until_waiting(node: &Node, reason: &str) {
    let says = async || format!("{:?}", node.status().get("lifecycle").await).contains(reason);
    until(reason, says).await;
    assert!(!node.health().await.is_ready());
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_node_waits_until_its_file_of_seeds_is_there_and_right() {
    let folder = Folder::new("seeds");
    fs::create_dir_all(folder.path()).unwrap();
    let file = format!("{}/seeds.txt", folder.path());
    let nodes = vec![builder().start().await.unwrap(), builder().join_file(&file).start().await.unwrap()];
    until_waiting(&nodes[1], &fs::read(&file).unwrap_err().to_string()).await;
    fs::write(&file, "# seeds\nnowhere\n").unwrap();
    until_waiting(&nodes[1], "line 2 has no HOST:PORT").await;
    fs::write(&file, format!("{}\r\n{}\r\n", nodes[1].addr(), nodes[0].addr())).unwrap();
    until_together(&nodes).await;
    stop(nodes).await;
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn nodes_with_one_function_start_a_cluster_and_merge_once_it_names_them() {
    let registry = Arc::new(Mutex::new(Err("the registry is down")));
    let start = async || {
        let registry = registry.clone();
        let find = move || std::future::ready::<Result<Vec<String>, &str>>(registry.lock().unwrap().clone());
        builder().join_with(find).start().await.unwrap()
    };
    let nodes = vec![start().await, start().await];
    until_waiting(&nodes[0], "the registry is down").await;
    *registry.lock().unwrap() = Ok(Vec::new());
    until_together(&nodes[..1]).await;
    *registry.lock().unwrap() = Ok(nodes.iter().map(|node| node.addr().to_string()).collect());
    until_together(&nodes).await;
    stop(nodes).await;
}

const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
const REFUSED: u8 = 5;

/// Starts a DNS server that has one SRV record with this port for each name, and 127.0.0.1 as each address. It fails while there is no port.
/// It has no name in the domain `office`.
async fn dns_server(at: &str, port: Arc<Mutex<Option<u16>>>) -> SocketAddr {
    let socket = UdpSocket::bind(at).await.unwrap();
    let address = socket.local_addr().unwrap();
    actix::spawn(async move {
        let mut query = [0; 512];
        while let Ok((_, from)) = socket.recv_from(&mut query).await {
            let end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
            let is_unknown = query[..end - 4].ends_with(b"\x06office\0");
            let (kind, port) = (query[end - 3], port.lock().unwrap().filter(|_| !is_unknown));
            let data = match (kind, port) {
                (33, Some(port)) => [&[0, 0, 0, 0][..], &port.to_be_bytes(), b"\x04node\x06consul\0"].concat(),
                (1, Some(_)) => vec![127, 0, 0, 1],
                _ => Vec::new(),
            };
            let failure = if is_unknown { NXDOMAIN } else { SERVFAIL };
            let (code, answers) = (0x80 | port.map_or(failure, |_| 0), u8::from(!data.is_empty()));
            let mut reply = [&query[..2], &[0x85, code, 0, 1, 0, answers, 0, 0, 0, 0], &query[12..end]].concat();
            if !data.is_empty() {
                reply.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 0, 0, data.len() as u8].into_iter().chain(data));
            }
            socket.send_to(&reply, from).await.unwrap();
        }
    });
    address
}

#[actix::test]
async fn a_node_waits_while_the_lookup_of_srv_records_fails_and_then_joins_through_them() {
    let port = Arc::new(Mutex::new(None));
    let name = format!("_chinwag._tcp.service.consul@{}", dns_server("127.0.0.1:0", port.clone()).await);
    let nodes = vec![builder().start().await.unwrap(), builder().join(format!("dnssrv+{name}")).start().await.unwrap()];
    until_waiting(&nodes[1], "SRV _chinwag._tcp.service.consul").await;
    *port.lock().unwrap() = Some(nodes[0].addr().port());
    until_together(&nodes).await;
    stop(nodes).await;
    let refused = builder().join_srv("name@server").start().await.unwrap_err().to_string();
    assert!(refused.contains("the server is IP or IP:PORT"), "{refused}");
}

#[track_caller]
fn on_a_machine_of_its_own(test: &str) {
    if needs::has_programs(&["ip", "mount"]) {
        unshared(&["--mount", "--net"], test);
    }
}

/// Gives such a machine the addresses 10.9.0.1 to 10.9.0.3, and these files in `/etc`.
fn set_up_machine(files: &[(&str, &str)]) -> Folder {
    let folder = Folder::new("etc");
    fs::create_dir_all(folder.path()).unwrap();
    for (name, text) in files.iter().chain(&[("nsswitch.conf", "hosts: files dns\n")]) {
        fs::write(folder.0.join(name), text).unwrap();
    }
    let lines = "ip link set lo up
        for host in 1 2 3; do ip address add 10.9.0.$host/32 dev lo; done
        for file in *; do mount --bind $file /etc/$file; done";
    assert!(Command::new("sh").args(["-ec", lines]).current_dir(folder.path()).status().unwrap().success());
    folder
}

#[test]
fn a_failed_lookup_counts_although_a_search_domain_has_no_such_name() {
    on_a_machine_of_its_own("seeds::with_a_search_domain");
}

#[actix::test]
#[ignore = "needs namespaces of its own"]
async fn with_a_search_domain() {
    if !is_unshared() {
        return;
    }
    let _files = set_up_machine(&[("resolv.conf", "nameserver 127.0.0.1\nsearch office\n")]);
    let port = Arc::new(Mutex::new(None));
    dns_server("127.0.0.1:53", port.clone()).await;

    let newcomer = builder().join_srv("_chinwag._tcp.service.consul");
    let nodes = vec![builder().start().await.unwrap(), newcomer.start().await.unwrap()];
    until_waiting(&nodes[1], "Server Failure").await;
    *port.lock().unwrap() = Some(nodes[0].addr().port());
    until_together(&nodes).await;
    stop(nodes).await;
}

#[test]
fn srv_records_come_from_the_third_name_server_if_one_refuses_and_one_is_silent() {
    on_a_machine_of_its_own("seeds::with_broken_name_servers");
}

#[actix::test]
#[ignore = "needs namespaces of its own"]
async fn with_broken_name_servers() {
    if !is_unshared() {
        return;
    }
    let servers = "nameserver 10.9.0.1\nnameserver 10.9.0.2\nnameserver 10.9.0.3\n";
    let _files = set_up_machine(&[("resolv.conf", servers), ("hosts", "127.0.0.1 node.consul\n")]);
    let refusing = UdpSocket::bind("10.9.0.1:53").await.unwrap();
    actix::spawn(async move {
        let mut message = [0; 512];
        while let Ok((length, from)) = refusing.recv_from(&mut message).await {
            message[2..4].copy_from_slice(&[0x81, 0x80 | REFUSED]);
            refusing.send_to(&message[..length], from).await.unwrap();
        }
    });
    let _silent = UdpSocket::bind("10.9.0.2:53").await.unwrap();
    let first = builder().start().await.unwrap();
    dns_server("10.9.0.3:53", Arc::new(Mutex::new(Some(first.addr().port())))).await;
    let nodes = vec![first, builder().join_srv("_chinwag._tcp.service.consul").start().await.unwrap()];
    until_together(&nodes).await;
    stop(nodes).await;
}

#[actix::test]
async fn a_cluster_on_ipv6_forms_gossips_and_removes_a_member() {
    if !needs::has("IPv6 on loopback", TcpListener::bind("[::1]:0").is_ok()) {
        return;
    }
    let start = async |builder: Builder| builder.ip("::1").service(counter()).start().await.unwrap();
    let mut nodes = vec![start(builder()).await];
    let seed = nodes[0].addr().to_string();
    assert!(seed.starts_with("[::1]:"), "{seed}");
    for spelling in [seed.clone(), format!("http://{seed}"), seed.replace("::1", "0:0:0:0:0:0:0:1")] {
        nodes.push(start(builder().join(spelling)).await);
    }
    until_together(&nodes).await;
    let (town, count) = (nodes[1].group("town"), Remote::new("counter", "count"));
    assert!(town.gossip().send((), &count).await.unwrap().errors.is_empty());
    town.map::<String, u32>("prices").set("tea", 3).await.unwrap();
    for node in &nodes {
        until("the value", async || node.group("town").map::<String, u32>("prices").get("tea") == Ok(Some(3))).await;
    }
    assert_eq!(town.comm().send((), &count).await.unwrap().values.len(), 4);
    nodes.remove(0).stop().await;
    until_together(&nodes).await;
    stop(nodes).await;
}

/// Passes each connection on to the next of these addresses.
async fn forward(listener: tokio::net::TcpListener, addresses: impl Iterator<Item = SocketAddr>) {
    for to in addresses {
        let mut client = listener.accept().await.unwrap().0;
        actix::spawn(
            async move { tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?).await },
        );
    }
}

#[test]
fn a_node_with_a_secret_is_joined_through_the_name_and_the_mapped_port_that_it_advertises() {
    on_a_machine_of_its_own("seeds::behind_a_port_mapping");
}

#[actix::test]
#[ignore = "needs namespaces of its own"]
async fn behind_a_port_mapping() {
    if !is_unshared() {
        return;
    }
    let _files = set_up_machine(&[("hosts", "10.9.0.1 one.test\n")]);
    let mapping = tokio::net::TcpListener::bind("10.9.0.1:31001").await.unwrap();
    actix::spawn(forward(mapping, repeat("10.9.0.2:8001".parse().unwrap())));
    let closed = || builder().secret("c0ffee00c0ffee00c0ffee00").ip("0.0.0.0");
    let first = closed().port(8001).advertise(NodeAddr::new("one.test", 31001));
    let second = closed().port(8002).advertise(NodeAddr::new("10.9.0.3", 8002)).join("one.test:31001");
    let nodes = vec![first.start().await.unwrap(), second.start().await.unwrap()];
    until_together(&nodes).await;
    stop(nodes).await;
}

#[actix::test]
async fn a_balancer_that_first_leads_a_newcomer_to_itself_does_not_leave_it_alone() {
    let balancer = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let first = builder().start().await.unwrap();
    first.group("town").counter("visits").add(7).await.unwrap();
    let second = builder().join(balancer.local_addr().unwrap().to_string()).start().await.unwrap();
    let (own, other) = (second.server().address(), first.server().address());
    actix::spawn(forward(balancer, [own; 4].into_iter().chain(repeat(other))));
    second.ready().await.unwrap();
    assert_eq!(second.group("town").counter("visits").get(), 7);
    stop(vec![first, second]).await;
}

#[actix::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs 127.0.0.2")]
async fn a_host_without_a_port_has_that_of_the_node() {
    let first = builder().ip("127.0.76.1").start().await.unwrap();
    let second = builder().ip("127.0.76.2").port(first.addr().port()).join("127.0.76.1").start().await.unwrap();
    let nodes = vec![first, second];
    until_together(&nodes).await;
    stop(nodes).await;
    let refused = builder().join("127.0.76.1").start().await.unwrap_err().to_string();
    assert!(refused.contains("it needs a port"), "{refused}");
}

#[actix::test]
async fn a_node_in_its_drain_delay_closes_the_connections_that_it_has_answered() {
    let node = builder().drain_delay(Duration::from_mins(1)).start().await.unwrap();
    let (to, draining) = (node.server().address(), node.clone());
    actix::spawn(async move { draining.drain().await });
    until("the delay", async || !node.health().await.is_ready()).await;
    let request = b"POST /local/status/get HTTP/1.1\r\nHost: localhost\r\nContent-Length: 7\r\n\r\n[\"sid\"]";
    let answer = off_thread(move || raw(to, request)).await;
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("connection: close"), "{answer}");
    node.stop().await;
}
