//! The answers of a group's members, typed, and as they arrive.

use chinwag::{CallError, ErrorKind, Node, Service};

use crate::support::*;

/// Starts a node whose service `clerk` answers, refuses or stays silent.
async fn clerk(behaviour: &'static str) -> Node {
    let clerk = Service::new("clerk", |_| ()).async_method("number", move |_: &mut (), _, ()| async move {
        match behaviour {
            "refuses" => return Err(CallError::other("not today")),
            "is silent" => std::future::pending().await,
            _ => {}
        }
        Ok(7_u32)
    });
    Node::builder().port(0).service(clerk).start().await.unwrap()
}

async fn clerks<const N: usize>(behaviours: [&'static str; N]) -> Vec<Node> {
    let mut nodes = Vec::new();
    for behaviour in behaviours {
        nodes.push(clerk(behaviour).await);
    }
    group(&nodes, "g").await;
    nodes
}

#[tokio::test]
async fn the_first_answers_arrive_before_a_silent_member_reaches_its_deadline() {
    let nodes = clerks(["answers", "is silent", "answers"]).await;
    // a wait for the silent member would exceed the patience of the test
    let g = nodes[0].with_deadline(10 * PATIENCE).group("g");
    let asking = async {
        let answers = g.ask::<u32>("clerk", "number", ()).await.unwrap();
        assert_eq!(answers.awaited(), 3);
        let first = answers.first(2).await;
        assert_eq!(first.values.into_values().collect::<Vec<_>>(), [7, 7]);
        let quorum = g.ask::<u32>("clerk", "number", ()).await.unwrap().quorum(2).await.unwrap();
        assert_eq!(quorum.values.len(), 2);
    };
    tokio::time::timeout(PATIENCE, asking).await.expect("the silent member delays nobody");
    stop(nodes).await;
}

#[tokio::test]
async fn a_quorum_fails_as_soon_as_it_cannot_be_reached() {
    let nodes = clerks(["refuses", "is silent", "refuses"]).await;
    let g = nodes[0].with_deadline(10 * PATIENCE).group("g");
    let asking = async { g.ask::<u32>("clerk", "number", ()).await.unwrap().quorum(2).await };
    let error = tokio::time::timeout(PATIENCE, asking).await.expect("the outcome is certain").unwrap_err();
    assert_eq!(error.kind, ErrorKind::Partial);
    assert!(error.message.contains("0 members answered of 2"), "{error}");
    assert_eq!(error.cause.as_object().unwrap().len(), 2, "{error:?}");
    stop(nodes).await;
}

#[tokio::test]
async fn typed_calls_read_each_answer_and_name_the_members_that_failed() {
    if !needs::has_heap_figures() {
        return;
    }
    let nodes = clerks(["answers", "refuses"]).await;
    let g = nodes[0].group("g");
    let numbers = g.call_each::<u32>("clerk", "number", ()).await.unwrap();
    assert_eq!((numbers.values[&nodes[0].sid()], numbers.errors.len()), (7, 1));
    assert_eq!(numbers.errors[&nodes[1].sid()].message, "not today");
    let texts = g.call_each::<String>("clerk", "number", ()).await.unwrap();
    assert_eq!(texts.errors[&nodes[0].sid()].kind, ErrorKind::BadAnswer);

    let heap = g.call::<f64>("status", "get", ("heapTotal",)).await.unwrap();
    assert!(heap > 0.0);
    assert_eq!(kind(g.call::<u32>("status", "get", ("sid",)).await), ErrorKind::BadAnswer);
    // nobody listens at the address of the second member, so the sum is not that of the group
    nodes[0].groups().put("h", [nodes[0].addr().clone(), free()]).await.unwrap();
    assert_eq!(kind(nodes[0].group("h").call::<f64>("status", "get", ("counts",)).await), ErrorKind::Partial);
    stop(nodes).await;
}
