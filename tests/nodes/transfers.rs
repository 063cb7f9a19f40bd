//! What a node has accepted also reaches the other members, whatever its limit on messages.

use chinwag::{Builder, ErrorKind, Gid, Limits, Node, Remote, Service, Value};

use crate::{
    sink::metrics,
    support::{folder::Folder, logged::Logged, *},
};

/// Describes a member of `g` with this `--max-message`, and a service that adds up the lengths of texts.
fn member(max_message: usize) -> Builder {
    let mut limits = Limits::default();
    limits.bytes = max_message;
    limits.written = max_message;
    let lengths = Service::new("lengths", |_| 0_usize).method("add", |sum: &mut usize, (text,): (String,)| {
        *sum += text.len();
        *sum
    });
    Node::builder().port(0).group("g").limits(limits).service(lengths)
}

async fn joined(builder: Builder, seed: &Node) -> Node {
    let node = builder.join(seed.addr().to_string()).start().await.unwrap();
    tokio::time::timeout(PATIENCE, node.ready()).await.unwrap().unwrap();
    node
}

async fn gossip_text(node: &Node, bytes: usize) {
    let patient = node.with_deadline(PATIENCE);
    let _answers =
        patient.group("g").gossip().send(("x".repeat(bytes),), &Remote::new("lengths", "add")).await.unwrap();
}

async fn until_heard(node: &Node, bytes: usize) {
    let sum = async || node.call(Gid::local(), "lengths", "add", ("",)).await.unwrap().into_value();
    until("the rumors are performed", async || sum().await == Value::from(bytes as f64)).await;
}

#[tokio::test]
async fn a_member_catches_up_on_more_than_its_longest_message() {
    const LIMIT: usize = 32 << 10;
    let folder = Folder::new("transfers");
    let port = free().port();
    let second = || member(LIMIT).port(port).data_dir(&folder.0);
    let first = member(LIMIT).start().await.unwrap();
    joined(second(), &first).await.stop().await;
    let text = "x".repeat(4_000);
    for key in (0..40).map(|number: u32| number.to_string()) {
        first.group("g").map::<String, String>("texts").set(key.as_str(), text.clone()).await.unwrap();
        first.call(Gid::new("g").unwrap(), "topics", "track", ("room", &key, &text)).await.unwrap();
        gossip_text(&first, text.len()).await;
    }

    let second = joined(second(), &first).await;
    let texts = second.group("g").map::<String, String>("texts");
    assert!((0..40).all(|number: u32| texts.get(number.to_string()).unwrap().is_some()));
    until_heard(&second, 40 * text.len()).await;
    let room = second.group("g").topic::<()>("room");
    until("all entries are present", async || room.present::<String>().len() == 40).await;
    let add = Remote::new("lengths", "add").on(second.addr().clone());
    assert_eq!(kind(first.comm().send(("x".repeat(LIMIT),), &add).await), ErrorKind::BadArgument);
    stop(vec![first, second]).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_higher_limit_allows_longer_rumors_and_a_member_without_it_reports_the_transfer() {
    const LENGTH: usize = 9 << 20;
    let log = Logged::from_now();
    let first = member(16 << 20).start().await.unwrap();
    let second = joined(member(16 << 20), &first).await;
    let usual = joined(member(Limits::default().bytes), &first).await;
    gossip_text(&first, LENGTH).await;
    until_heard(&second, LENGTH).await;
    until("it reports the transfer", async || metrics(usual.handle()).await.troubles.contains_key("a transfer")).await;
    assert!(log.contains("the transfer of the rumors of g"));
    stop(vec![first, second, usual]).await;
}
