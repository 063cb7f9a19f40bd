//! The histories of entities on real processes and PostgreSQL.

use std::{cell::Cell, time::Duration};

use chinwag::{Call, Gid, Node, NodeAddr, Value, actors::extension::mix};
use futures_util::future::{join, join_all};
use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::{
    cluster::{self, GROUP, Host},
    history::{self, History},
    postgres::Postgres,
    waiting::until,
};

#[tokio::test]
#[ignore = "a host, which the other tests start"]
async fn host() {
    assert!(cluster::serve_if_host(history::host).await || std::env::args().all(|argument| argument != "--exact"));
}

/// Makes what each node of one side sends to the other side get lost, or with an empty side ends that.
async fn partition(through: &Node, sides: [&[&NodeAddr]; 2]) {
    for (side, other) in [(sides[0], sides[1]), (sides[1], sides[0])] {
        let faults = Value::from_json(serde_json::json!({ "cut": other }));
        for node in side {
            through.call_on(node, Call::new(Gid::local(), "chaos", "set", vec![faults.clone()])).await.unwrap();
        }
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn calls_are_linearizable_under_kills_pauses_a_partition_and_a_crash_of_the_database() {
    let Some(mut postgres) = Postgres::start().await else { return };
    let operator = cluster::node(0, None).await;
    let clients = join_all([0, 0].map(|port| cluster::node(port, Some(operator.addr().port())))).await;
    let url = postgres.url();
    let mut hosts = join_all((0..3).map(|_| Host::start(&operator, &url, "list", None))).await;

    let (history, is_over, answers) = (History::default(), Cell::new(false), [Cell::new(0), Cell::new(0)]);
    let client = async |number: usize| {
        let (group, first) = (clients[number % 2].group(GROUP), operator.handle().random());
        for draw in (first..).map(mix).take_while(|_| !is_over.get()) {
            history.call(&group, draw).await;
            answers[number % 2].update(|count| count + 1);
            sleep(Duration::from_millis(60)).await;
        }
    };
    // waits until both nodes have ended further calls
    let progress = async || {
        let (before, answered) = (answers.each_ref().map(Cell::get), history.answered.get());
        let has_gone_on = || answers.iter().zip(before).all(|(now, before)| now.get() > before + 20);
        until("the calls go on", async || has_gone_on() && history.answered.get() > answered + 30).await;
    };
    let day = async {
        progress().await;
        drop(hosts.remove(0));
        progress().await;
        hosts.push(Host::start(&operator, &url, "list", None).await);
        for host in &hosts[..2] {
            host.signal(Signal::SIGSTOP);
            progress().await;
            host.signal(Signal::SIGCONT);
            progress().await;
        }
        let (one, two) = ([clients[0].addr(), &hosts[0].addr], [clients[1].addr(), &hosts[1].addr, &hosts[2].addr]);
        partition(&operator, [&one, &two]).await;
        progress().await;
        progress().await;
        partition(&operator, [&[&one[..], &two[..]].concat(), &[]]).await;
        postgres.crash();
        postgres.run().await;
        progress().await;
        hosts.remove(0).drain().await;
        progress().await;
        is_over.set(true);
    };
    join(join_all((0..6).map(client)), day).await;

    let check = async || match history.check(&operator.group(GROUP)).await {
        Err(wrong) if wrong.contains("not linearizable") => panic!("{wrong}"),
        checked => checked.is_ok(),
    };
    until("all messages and alarms have arrived", check).await;
    println!("{} calls were answered, and {} failed", history.answered.get(), history.failed.get());
}
