//! Many nodes in one process, in virtual time, the command that simulates them, and the corpora of the fuzz targets. These tests
//! need a processor, and no clock.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod absences;
mod accepted;
#[path = "../support/aging.rs"]
mod aging;
mod application;
mod arcs;
mod backlogs;
mod bursts;
mod by_key;
mod choosing;
mod clocks;
mod clusters;
mod corpora;
mod crashes;
mod declarations;
mod deleted_groups;
mod disks;
mod distance;
mod durable;
mod early_calls;
mod edits;
mod ended;
mod entering;
mod facts;
mod figures;
mod forgetting;
mod forming;
mod frames;
mod gaps;
mod gossip;
mod healthy;
mod incidents;
mod jobs;
mod joining;
mod keys;
mod lifecycle;
mod limits;
mod mailboxes;
mod monitors;
mod networks;
mod open;
mod order;
mod partitions;
mod paths;
mod resting;
mod rumor_restarts;
mod saved;
mod seeds;
mod sessions;
mod shared_streams;
mod sharing;
mod shipping;
mod simulate;
mod simulator;
mod singleton;
#[path = "../support/sink.rs"]
#[allow(dead_code, unreachable_pub, reason = "each suite uses a part")]
mod sink;
mod slow_links;
mod spawning;
mod storms;
mod strays;
#[path = "../support/mod.rs"]
mod support;
mod testbed;
mod testing;
mod tree;
mod whole_group;
mod zones;
