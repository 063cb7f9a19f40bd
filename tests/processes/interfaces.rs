//! `--ip` with an interface or a subnet chooses an address that lasts.
#![cfg(target_os = "linux")]

use std::process::Command;

use crate::support::{
    needs::has_programs,
    process::{Process, is_unshared, text, unshared},
    wait_for,
};

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_interface_or_a_subnet_yields_its_best_address() {
    if has_programs(&["ip"]) {
        unshared(&["--net"], "interfaces::with_several_addresses");
    }
}

fn shell(lines: &str) -> String {
    let output = Command::new("sh").args(["-ec", lines]).output().unwrap();
    assert!(output.status.success(), "{lines}: {}", text(&output.stderr));
    text(&output.stdout)
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn with_several_addresses() {
    if !is_unshared() {
        return;
    }
    // `off` is switched off, and `unplugged` has no carrier
    shell(
        "ip link add off type veth peer name unplugged; ip link add lan type veth peer name switch
        for link in lo unplugged lan switch; do ip link set $link up; done
        ip address add 10.3.0.1/24 dev off; ip address add 10.4.0.1/24 dev unplugged
        echo 2 > /proc/sys/net/ipv6/conf/lan/use_tempaddr; echo 0 > /proc/sys/net/ipv6/conf/lan/accept_dad",
    );
    wait_for(|| Some(shell("ip link show lan")).filter(|link| link.contains("state UP")).ok_or("a carrier".to_owned()));
    let old = "preferred_lft 0 valid_lft 600";
    for (choice, best, other) in [
        ("10.0.0.0/8", "10.1.0.5", "192.168.0.5/24".to_owned()),
        ("interface:lan", "10.1.0.5", "169.254.0.5/16".to_owned()),
        ("interface:lan", "10.1.0.5", "10.2.0.5/24 scope link".to_owned()),
        ("interface:lan", "10.1.0.5", format!("10.2.0.5/24 {old}")),
        ("interface:lan", "fd00:1::5", "169.254.0.5/16".to_owned()),
        ("interface:lan", "fd00:1::5", format!("fd00:2::5/64 nodad {old}")),
        ("fd00::/16", "fd00:1::5", "2001:db8::5/64 nodad".to_owned()),
        // an address with a flaw is better than none
        ("169.254.0.0/16", "169.254.0.5", "10.1.0.5/24".to_owned()),
    ] {
        // the system derives a temporary address from this one
        let added = format!("{best}/{}", if best.contains(':') { "64 nodad mngtmpaddr" } else { "24" });
        for (first, second) in [(&added, &other), (&other, &added)] {
            shell(&format!(
                "ip address flush dev lan; ip address add dev lan {first}; ip address add dev lan {second}"
            ));
            let node = Process::start(&["--insecure", "--port", "0", "--ip", choice]);
            assert_eq!(node.node.ip(), best, "{choice} among {first} and {second}");
        }
    }
}
