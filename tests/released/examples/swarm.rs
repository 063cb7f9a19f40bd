//! A test that fails on purpose, because a swarm finds its bug. The README shows its report.
//!
//! ```text
//! cargo test --example swarm
//! ```
#![cfg(test)]

use chinwag_simulation::{GROUP, Net, Swarm};
use std::{cell::RefCell, collections::BTreeSet};

/// The tickets that customers hold. Each run has its own, and no crash loses them.
type Sold = RefCell<BTreeSet<u32>>;

async fn sell(net: Net, node: usize) {
    let shop = net.node(node).group(GROUP).map::<String, u32>("shop");
    let Ok(last) = shop.get("ticket") else { return };
    let ticket = last.unwrap_or(0) + 1;
    // The bug: a shared map has no compare-and-set.
    if shop.set("ticket", ticket).await.is_ok() {
        let is_new = net.state::<Sold>().borrow_mut().insert(ticket);
        assert!(is_new, "ticket {ticket} was sold twice");
    }
}

#[test]
fn no_ticket_is_sold_twice() {
    Swarm::test(0..100, |swarm| swarm.action("sell", sell));
}
