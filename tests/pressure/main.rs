//! Nodes under pressure. These tests burden the machine, so they do not run beside the others.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod engines;
mod memory;
mod overload;
#[path = "../support/mod.rs"]
mod support;
