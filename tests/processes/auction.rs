//! The example `auction`: three processes, and bidders in a browser.

#[path = "../../examples/auction/main.rs"]
#[allow(dead_code)]
mod example;

use std::{
    process::{Command, Stdio},
    time::Duration,
};

use chinwag::{
    NodeAddr,
    protocol::routing::{hash_key, of_key},
};

use crate::{
    dashboard::{browse, browser},
    support::{folder::Folder, free, process::OwnedChild, wait_for},
    verbs::typed,
};

/// The environment variable that holds the arguments of a host.
const AUCTION: &str = "CHINWAG_TEST_AUCTION";

#[test]
#[ignore = "a process of the auction, which the other test starts"]
fn process() {
    if let [address, seed, seconds, url] =
        std::env::var(AUCTION).unwrap_or_default().splitn(4, ' ').collect::<Vec<_>>()[..]
    {
        example::host(address, seed, url, Duration::from_secs(seconds.parse().unwrap())).unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn two_pages_show_only_committed_bids_and_one_sale_although_the_host_of_the_auction_is_killed() {
    let Some(browser) = browser() else { return };
    let (folder, mut nodes) = (Folder::new("auction"), [free(), free(), free()]);
    let host = of_key(hash_key("lamp").unwrap(), &nodes.each_ref().map(NodeAddr::key)).unwrap();
    nodes.swap(host, 2);
    // the auction stays open while its first host lives, however slow the browser is
    #[allow(unused_mut, reason = "only Unix has the last step")]
    let mut processes = [(0, 2), (1, 2), (2, 3_600)].map(|(node, countdown)| {
        let arguments = format!("{} {} {countdown} sqlite:{}/auction.db", nodes[node], nodes[0], folder.path());
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "auction::process", "--ignored"]).env(AUCTION, arguments);
        OwnedChild::from(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap())
    });
    for node in &nodes {
        wait_for(|| {
            let kinds = typed(&format!("entities --json --connect {node}"), 80).out;
            nodes.iter().all(|host| kinds.contains(host.sid().as_str())).ok_or(kinds)
        });
    }
    let [first, second, _] = nodes.each_ref().map(|at| format!("http://{at}/"));
    let [host_pid, second_pid] = [2, 1].map(|index| processes[index].id().to_string());
    browse(&["auction.js", &browser, &first, &second, &host_pid, &second_pid]);
    #[cfg(unix)]
    crate::axum::drains_at_sigterm(&mut processes[1], &nodes[1], &nodes[0]);
}
