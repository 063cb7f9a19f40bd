//! Nodes with an address each, on a network that loses and delays packets and falls apart.
//!
//! ```text
//! home, m0, m2, …  -  bridge "left"  -  joint  -  bridge "right"  -  m1, m3, …
//! ```
//!
//! Each node has a network namespace. All of them end with the test, which needs `unshare` and `ip`, and `tc` with netem for losses
//! and delays, or `nft` for losses alone.

use std::{
    collections::BTreeSet,
    fs,
    process::{Command, Stdio},
    time::Duration,
};

use chinwag::NodeAddr;
use tokio::time::sleep;

use crate::support::{
    members::{Plan, Said, Town},
    needs::{announce, has, has_programs},
    process::{PROGRAM, is_unshared, unshared},
    until,
    views::sees,
};

const SECRET: &str = "5f2c7be0a1d94c3e5f2c7be0a1d94c3e";

/// The number of nodes beside that of the test.
const MEMBERS: usize = 7;

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_group_outlasts_losses_delays_and_a_partition() {
    if !has_programs(&["ip", "mount", "nsenter"]) {
        return;
    }
    unshared(&["--mount", "--net"], "namespaces::on_a_network_of_its_own");
}

/// Runs a line of a shell, and returns whether it succeeds.
fn shell(line: &str) -> bool {
    Command::new("sh").args(["-ec", line]).status().unwrap().success()
}

/// Makes the network.
fn connect() {
    assert!(shell(
        "mount -t tmpfs none /run
        ip link set lo up
        ip link add left type bridge
        ip link add right type bridge
        ip link add joint type veth peer name other
        ip link set joint master left
        ip link set other master right
        for link in left right joint other; do ip link set $link up; done
        ip address add 10.77.0.254/24 dev left"
    ));
    for index in 0..MEMBERS {
        let (side, host) = (["left", "right"][index % 2], index + 1);
        assert!(shell(&format!(
            "ip netns add m{index}
            ip link add m{index} type veth peer name eth0 netns m{index}
            ip link set m{index} master {side} up
            ip -n m{index} address add 10.77.0.{host}/24 dev eth0
            ip -n m{index} link set eth0 up
            ip -n m{index} link set lo up"
        )));
    }
}

/// Lets every node lose a tenth of the packets, and some time on the others.
fn disturb() {
    let everywhere =
        |line: &str| (0..MEMBERS).all(|index| shell(&format!("nsenter --net=/run/netns/m{index} {line} 2> /dev/null")));
    let lossy = "nft 'add table inet chaos; add chain inet chaos input { type filter hook input priority 0; }; \
                 add rule inet chaos input numgen random mod 10 < 1 drop'";
    if everywhere("tc qdisc add dev eth0 root netem delay 20ms 10ms loss 10%") {
        println!("packets are lost and delayed");
    } else if has("`tc` with netem or `nft` with numgen, to lose packets", everywhere(lossy)) {
        // no package adds netem to a kernel, so this is no failure
        announce("NOTE: packets between namespaces are lost but not delayed, because there is no netem");
    }
}

#[tokio::test]
#[ignore = "needs network namespaces of its own"]
async fn on_a_network_of_its_own() {
    if !is_unshared() {
        return;
    }
    connect();
    disturb();
    let secret = "/run/secret";
    fs::write(secret, SECRET).unwrap();
    assert!(shell(&format!("chmod 600 {secret}")));
    let mut plan = Plan::new(500);
    plan.node = NodeAddr::new("10.77.0.254", 8080);
    plan.secret = Some(SECRET.to_owned());
    let mut town = Town::start(MEMBERS, plan, |index, plan| {
        plan.node = NodeAddr::new(format!("10.77.0.{}", index + 1), 8080);
        plan.through = ["nsenter", &format!("--net=/run/netns/m{index}"), "--"].map(str::to_owned).to_vec();
    })
    .await;
    for index in 0..MEMBERS {
        town.send_from(town.members[index].node().clone());
        town.send();
    }
    assert_eq!(town.until_all_is_heard().await, 0);

    assert!(shell("ip link set joint down"));
    // a member that is killed meanwhile must not return with the others
    town.kill(1);
    for member in town.members.iter().filter(|member| is_right(member.node())) {
        until("the other side is removed", async || {
            sleep(Duration::from_millis(20)).await;
            !sees(&town.home, "town", member.node().nid()).await
        })
        .await;
    }
    let right = town.members.iter().position(|member| is_right(member.node())).unwrap();
    for _ in 0..3 {
        town.send();
        // over there, a program has to send it
        town.send_by(town.members[right].node().clone(), |number, by| {
            let mut command = tokio::process::Command::new("nsenter");
            command.args([&format!("--net=/run/netns/m{}", host(by) - 1), PROGRAM, "call", "town", "gossip", "send"]);
            command.args([&format!("[{number}]"), r#"{"service": "journal", "method": "write"}"#]);
            // a few lost packets in a row take longer than the default deadline
            command
                .args(["--connect", &by.authority(), "--secret-file", secret, "--timeout", "30s"])
                .stderr(Stdio::inherit());
            async move {
                // it fails if one of the first peers does not answer, but prints what the others say
                let output = command.output().await.unwrap();
                if output.stdout.is_empty() { Said::Nothing } else { Said::Taken(BTreeSet::new()) }
            }
        });
    }
    town.until_sent().await;
    assert!(shell("ip link set joint up"));
    assert_eq!(town.until_all_is_heard().await, 0);
    town.end().await;
}

/// The last number of an address.
fn host(node: &NodeAddr) -> usize {
    node.ip().rsplit('.').next().unwrap().parse().unwrap()
}

/// Whether a node is on the side where that of the test is not.
fn is_right(node: &NodeAddr) -> bool {
    host(node).is_multiple_of(2)
}
