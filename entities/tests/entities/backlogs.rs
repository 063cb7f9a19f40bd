//! Outboxes at their limits, and messages that wait for a busy receiver.

use std::time::Duration;

use chinwag::ErrorKind;
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{
    bank::{Bank, Perform, Step, Step::*, as_it_is, in_bank},
    form::sized,
    messages::tell,
    plain::call,
};

fn times(count: usize, step: Step) -> Step {
    Repeat(count, step.into())
}

/// Makes so many entities tell `to` one message each.
async fn crowd(bank: &Bank, count: usize, to: &str, steps: &[Step]) {
    let keys = Vec::from_iter((0..count).map(|number| format!("sender {number}")));
    join_all(keys.iter().map(|key| bank.perform(key, [Tell(to.into(), steps.into())]))).await;
}

#[test]
fn delayed_messages_that_fill_the_outbox_all_run_although_each_tells_another_one() {
    in_bank(as_it_is, async |bank| {
        let expiry = TellAfter(5_000, "show".into(), vec![Add(1), Tell("bob".into(), vec![Add(1)])]);
        bank.perform("show", [times(1_024, expiry)]).await.unwrap();
        bank.store.advance_clock(Duration::from_secs(5));
        bank.until_sent("show").await;
        assert_eq!([bank.show("show").await.balance, bank.show("bob").await.balance], [1_024; 2]);
    });
}

#[test]
fn a_full_outbox_refuses_only_new_messages_from_outside_and_a_circle_of_full_ones_finishes() {
    in_bank(
        |entities| entities.outbox_limit(4),
        async |bank| {
            // the handler of each message tells its sender now and later, and awaits a call that tells
            let answer = |to: &str, own: &str| {
                let steps =
                    vec![Sleep(3_000), tell(to, 1), Ask("cleo".into(), vec![times(4, Tell(own.into(), vec![Add(0)]))])];
                Tell(own.into(), [steps, vec![TellAfter(1, to.into(), vec![Add(1)])]].concat())
            };
            bank.perform("bob", [Plan(vec![tell("ada", 100)]), WakeAfter(1_000)]).await.unwrap();
            let filling =
                [("ada", "bob"), ("bob", "ada")].map(|(from, to)| bank.perform(from, [times(4, answer(from, to))]));
            assert_eq!(join_all(filling).await, [Ok(0), Ok(0)]);
            let ada = bank.account("ada").with_deadline(Duration::from_secs(4));
            let (refused, read) =
                futures_util::join!(ada.send(Perform(vec![tell("dan", 1)])), ada.send(Perform(vec![Add(0)])));
            assert!(refused.unwrap_err().message.contains("too many one-way messages") && read.is_ok());
            for key in ["ada", "bob", "cleo", "ada"] {
                bank.until_sent(key).await;
            }
            bank.until(async || [bank.show("ada").await.balance, bank.show("bob").await.balance] == [108, 8]).await;
            assert_eq!(bank.troubles().await, "");
        },
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn work_that_multiplies_without_end_stops_at_the_hard_bound_and_is_reported_as_stuck() {
    in_bank(
        |entities| entities.outbox_limit(4),
        async |bank| {
            bank.perform("ada", [Multiply]).await.unwrap();
            sleep(Duration::from_secs(90)).await;
            let waiting =
                call(&bank, 3, "@inspect", json!({"key": "ada"})).await.unwrap()["messages"].as_array().unwrap().len();
            assert!((63..=64).contains(&waiting), "{waiting}");
            let troubles = bank.troubles().await;
            assert!(troubles.contains("has failed for") && troubles.contains("hard bound of 64"), "{troubles}");
            assert_eq!(
                bank.account("ada").send(Perform(vec![tell("bob", 1)])).await.unwrap_err().kind,
                ErrorKind::Busy
            );
        },
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_call_waits_for_few_messages_however_many_senders_there_are() {
    for senders in [50, 600] {
        in_bank(as_it_is, async |bank| {
            crowd(&bank, senders, "bob", &[Sleep(20), Add(1)]).await;
            while bank.show("bob").await.balance < senders as u64 {
                let began = Instant::now();
                bank.perform("bob", [Deposit(0)]).await.unwrap();
                assert!(began.elapsed() < Duration::from_millis(200), "{:?}", began.elapsed());
            }
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn waiting_messages_are_rarely_written_use_nothing_of_the_rate_of_alarms_and_outlast_their_host() {
    for senders in sized(vec![40], vec![20, 900]) {
        in_bank(
            |entities| entities.alarms_per_second(12),
            async |bank| {
                bank.occupy("busy", 40).await;
                crowd(&bank, senders, "busy", &[Add(1)]).await;
                let writes = bank.count("writes").await;
                for round in 1..=6 {
                    sleep(Duration::from_secs(4)).await;
                    let began = Instant::now();
                    bank.perform("ada", [TellAfter(100, "bob".into(), vec![Add(1)])]).await.unwrap();
                    bank.until(async || bank.show("bob").await.balance == round).await;
                    assert!(began.elapsed() < Duration::from_secs(1), "{:?} in round {round}", began.elapsed());
                }
                let writes = bank.count("writes").await - writes;
                assert!(writes <= 3 * senders as u64 + 40, "{writes} writes for {senders} senders");
                assert_eq!(bank.troubles().await, "");
                bank.net.crash((bank.host_of("busy") + 1) % 3);
                sleep(Duration::from_secs(25)).await;
                assert_eq!(bank.show("busy").await.balance, senders as u64);
            },
        );
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_that_is_dropped_while_it_waits_for_its_turn_never_runs() {
    in_bank(as_it_is, async |bank| {
        bank.occupy("bob", 5).await;
        let keys = (0..).map(|number| format!("s{number}")).filter(|key| bank.host_of(key) == bank.host_of("ada"));
        join_all(keys.take(256).collect::<Vec<_>>().iter().map(|key| bank.perform(key, [tell("bob", 0)]))).await;
        bank.perform("ada", [tell("bob", 1)]).await.unwrap();
        let id = call(&bank, 3, "@inspect", json!({"key": "ada"})).await.unwrap()["messages"][0]["id"].clone();
        assert_eq!(call(&bank, 3, "@drop", json!({"key": "ada", "message": id})).await, Ok(json!(true)));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(bank.show("bob").await.deposits, [0; 256]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_stuck_message_has_the_timeout_or_the_panic_of_its_handler_and_a_long_wait_is_reported() {
    in_bank(as_it_is, async |bank| {
        bank.occupy("busy", 100).await;
        bank.perform("ada", [Tell("hangs".into(), vec![Sleep(100_000)])]).await.unwrap();
        bank.perform("bob", [Tell("panics".into(), vec![Panic]), tell("busy", 1)]).await.unwrap();
        sleep(Duration::from_secs(90)).await;
        let troubles = bank.troubles().await;
        for part in
            [r#""hangs" has not ended in time"#, r#"changed nothing: "it was\nasked to""#, r#""busy" has waited for"#]
        {
            assert!(troubles.contains(part), "{part}: {troubles}");
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_messages_of_many_senders_leave_an_outbox_the_room_that_its_own_ones_need() {
    in_bank(
        |entities| entities.outbox_limit(2),
        async |bank| {
            let expiry = vec![Add(1), Tell("ledger".into(), vec![Add(1)])];
            crowd(&bank, 40, "show", &[TellAfter(3_000, "show".into(), expiry)]).await;
            bank.until(async || bank.show("ledger").await.balance == 40).await;
        },
    );
}
