//! A healthy cluster complains of nothing, also while its nodes stop cleanly one after the other.

use std::process::Command;

use chinwag_simulation::{
    Disk, Latency,
    kinds::Kind,
    scenario::{Action, Operation, Scenario},
};

use crate::support::{form::sized, logged::Logged};

/// Returns the traffic and the rolling restarts of a drawn scenario, without any of its faults.
fn without_faults(seed: u64) -> Scenario {
    let drawn = Scenario::drawn_with(seed, &[Kind::Sharing, Kind::Rolls, Kind::Streams].into());
    let mut healthy = Scenario::new(seed, drawn.nodes.clamp(3, 8));
    healthy.realistic = true;
    healthy.watch = Some(1_000);
    healthy.seeds = vec![0, 1, 2];
    healthy.disks = (0..healthy.nodes).map(|node| Disk::new(node, Latency::Constant(2))).collect();
    let is_healthy = |action: &Action| {
        let is_traffic = match action {
            // the actors of this client panic and stop on purpose
            Action::Client { what, .. } => *what != Operation::Chain,
            _ => matches!(action, Action::Tell { .. } | Action::Share { .. } | Action::Roll { .. }),
        };
        is_traffic && action.nodes().iter().all(|node| *node < healthy.nodes)
    };
    healthy.events = drawn.events.into_iter().filter(|event| is_healthy(&event.what)).collect();
    healthy
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_swarm_of_runs_without_faults_logs_no_warning() {
    let mut swarm = Command::new(std::env::current_exe().unwrap());
    let output = swarm.args(["--exact", "healthy::swarm", "--ignored"]).env_remove("CHINWAG_SIZED").output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("1 passed"), "{said}");
}

#[test]
#[ignore = "it needs the logger of its process, so the other test starts one"]
fn swarm() {
    let mut rolls = 0;
    let mut complaints = Vec::new();
    for seed in 0..sized(12, 60) {
        let scenario = without_faults(seed);
        rolls += scenario.events.iter().filter(|event| matches!(event.what, Action::Roll { .. })).count();
        let logged = Logged::from_now();
        assert_eq!(scenario.run(false).unwrap().violations, [], "seed {seed}");
        complaints.extend(logged.of_this_thread().into_iter().map(|line| format!("seed {seed}: {line}")));
    }
    assert!(rolls > 0 && complaints.is_empty(), "{rolls} rolling restarts: {complaints:#?}");
}
