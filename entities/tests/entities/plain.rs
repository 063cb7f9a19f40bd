//! Calls in plain JSON while hosts fail, and what their answers and errors say.

use std::time::Duration;

use chinwag::{CallError, ErrorKind, Performed, Remote};
use chinwag_simulation::{GROUP, Net};
use futures_util::future::{join, join_all};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::bank::{Bank, Echo, as_it_is, in_bank};

pub(crate) async fn call(bank: &Bank, node: usize, method: &str, body: Value) -> Result<Value, CallError> {
    bank.net.node(node).group(GROUP).call("account", method, (body,)).await
}

/// Makes slow deposits without ids through a node while something happens, and checks that each succeeds and counts once.
async fn check_deposits(bank: &Bank, node: usize, happen: impl Fn()) {
    let keys = Vec::from_iter((0..24).map(|key| key.to_string()));
    let steps = |key| json!([{"Sleep": 300}, {"Ask": [format!("other {key}"), [{"Deposit": 1}]]}, {"Deposit": 1}]);
    let calls =
        join_all(keys.iter().map(|key| call(bank, node, "perform", json!({"key": key, "message": steps(key)}))));
    let meanwhile = async {
        sleep(Duration::from_millis(100)).await;
        happen();
    };
    assert_eq!(join(calls, meanwhile).await.0, vec![Ok(json!(1)); 24]);
    (0..3).for_each(|node| bank.net.resume(node));
    sleep(Duration::from_secs(6)).await;
    for key in keys.iter().flat_map(|key| [key.clone(), format!("other {key}")]) {
        assert_eq!(bank.show(&key).await.balance, 1, "{key}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn no_call_in_plain_json_fails_or_runs_twice_when_another_node_drains_dies_or_hangs() {
    for end in [Net::drain as fn(&Net, usize), Net::crash, Net::vanish, Net::pause] {
        // node 0 is a host, and node 3 is none
        for node in [3, 0] {
            in_bank(as_it_is, async |bank| check_deposits(&bank, node, || end(&bank.net, 1)).await);
        }
    }
}

#[test]
fn a_node_that_drains_goes_on_repeating_the_calls_that_it_has_taken() {
    in_bank(as_it_is, async |bank| {
        let happen = || {
            bank.net.drain(0);
            bank.store.set_doubt(0.3);
        };
        check_deposits(&bank, 0, happen).await;
    });
}

#[test]
fn a_node_that_hosts_nothing_is_served_although_its_clock_is_behind_the_calls_that_a_row_has_forgotten() {
    in_bank(as_it_is, async |bank| {
        bank.net.jump_clock(0, 86_400_000).unwrap();
        for (node, balance) in [(0, 1), (1, 2), (3, 3)] {
            assert_eq!(
                call(&bank, node, "perform", json!({"key": "ada", "message": [{"Deposit": 1}]})).await,
                Ok(json!(balance))
            );
            bank.store.advance_clock(Duration::from_hours(1));
            sleep(Duration::from_secs(1)).await;
        }
    });
}

#[test]
fn a_call_in_plain_json_waits_while_no_host_runs_and_one_on_an_unknown_name_does_not() {
    for end in [Net::drain as fn(&Net, usize), Net::crash] {
        in_bank(as_it_is, async |bank| {
            let group = bank.net.node(3).group(GROUP);
            (0..3).for_each(|host| end(&bank.net, host));
            bank.until(async || group.offers("account").await.unwrap().is_empty()).await;
            let (deposit, began) = (json!({"key": "ada", "message": [{"Deposit": 1}]}), tokio::time::Instant::now());
            let why = group.call_untyped("acount", "perform", (&deposit,)).await.unwrap_err();
            assert_eq!((why.kind, began.elapsed()), (ErrorKind::UnknownService, Duration::ZERO));
            let why = call(&bank, 3, "perform", deposit.clone()).await.unwrap_err();
            assert_eq!((why.performed(), why.kind), (Performed::No, ErrorKind::NoOffer));

            let restart = async {
                sleep(Duration::from_secs(1)).await;
                (0..3).for_each(|host| bank.net.restart(host));
            };
            let calls = join(call(&bank, 3, "perform", deposit.clone()), call(&bank, 3, "preform", deposit));
            let (answer, mistyped) = join(calls, restart).await.0;
            assert_eq!((answer, mistyped.unwrap_err().kind), (Ok(json!(1)), ErrorKind::UnknownMethod));
        });
    }
}

#[test]
fn an_answer_that_only_looks_like_a_result_arrives_as_it_is_and_discards_nothing() {
    in_bank(as_it_is, async |bank| {
        for value in [json!({"Err": 1}), json!({"Ok": 1}), json!({"Err": 1, "nut": 2})] {
            let body = json!({"key": "ada", "message": value, "id": value.to_string()});
            assert_eq!(
                [call(&bank, 3, "echo", body.clone()).await, call(&bank, 0, "echo", body).await],
                [Ok(value.clone()), Ok(value.clone())]
            );
            assert_eq!(bank.account("ada").send(Echo(value.clone())).await, Ok(value));
        }
        assert_eq!(bank.show("ada").await.balance, 6);
    });
}

#[test]
fn a_call_for_all_members_is_refused_unless_it_has_an_id() {
    in_bank(as_it_is, async |bank| {
        let (group, remote) = (bank.net.node(3).group(GROUP), Remote::new("account", "perform"));
        let (mut body, to) =
            (json!({"key": "ada", "message": [{"Deposit": 10}]}), json!({"service": "account", "method": "perform"}));
        for service in ["gossip", "comm"] {
            let why = group.call_untyped(service, "send", ([&body], &to)).await.unwrap_err();
            assert_eq!((why.performed(), why.kind), (Performed::No, ErrorKind::Unsupported));
        }
        body["id"] = json!("pay");
        group.call_untyped("gossip", "send", ([&body], &to)).await.unwrap();
        assert_eq!(group.comm().send((&body,), &remote).await.unwrap().values.len(), 3);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(bank.show("ada").await.balance, 10);
    });
}

#[test]
fn an_error_quotes_little_and_names_nothing_of_the_inside() {
    in_bank(as_it_is, async |bank| {
        let long = "é".repeat(200_000);
        let wrong =
            [json!({"key": "ada", "message": long}), json!({"key": "ada", &long: 1}), json!(long), json!([]), json!(1)];
        for body in wrong {
            let why = call(&bank, 3, "perform", body).await.unwrap_err().message;
            assert!(why.len() < 2_000 && !why.contains("PlainCall"), "{why:.300}");
        }
        let why = call(&bank, 3, "delete", json!({"key": "ada", "cached": true})).await.unwrap_err().message;
        assert!(why.starts_with("delete of the account"), "{why}");
        call(&bank, 3, "delete", json!({"key": "ada", "id": "last"})).await.unwrap();
        let why = call(&bank, 3, "show", json!({"key": "ada", "id": "last"})).await.unwrap_err().message;
        assert!(why.ends_with("call of delete"), "{why}");
    });
}
