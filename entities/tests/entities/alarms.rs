//! Alarms and one-way messages, which outlast their hosts.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use chinwag_entities::store::{Backend, Change, Row};
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::{
    bank::{Account, Step::*, as_it_is, in_bank},
    form::sized,
};

#[test]
fn an_alarm_fires_once_and_not_early_unless_it_is_cancelled() {
    in_bank(
        |entities| entities.idle_after(Duration::from_secs(1)),
        async |bank| {
            bank.perform("ada", [WakeAfter(3_000)]).await.unwrap();
            bank.perform("bob", [WakeAfter(3_000)]).await.unwrap();
            bank.perform("bob", [CancelAlarm]).await.unwrap();
            sleep(Duration::from_millis(2_900)).await;
            assert_eq!(bank.count("alarms").await, 0);
            sleep(Duration::from_millis(500)).await;
            assert_eq!(bank.count("alarms").await, 1);
            sleep(Duration::from_secs(15)).await;
            assert_eq!([bank.show("ada").await.alarms, bank.show("bob").await.alarms], [1, 0]);
        },
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn alarms_that_came_due_while_no_host_ran_fire_at_a_bounded_rate() {
    in_bank(
        |entities| entities.alarms_per_second(sized(8, 20)),
        async |bank| {
            let keys: Vec<String> = (0..sized(32, 100)).map(|key| key.to_string()).collect();
            join_all(keys.iter().map(|key| bank.perform(key, [WakeAfter(2_000)]))).await;
            (0..3).for_each(|node| bank.net.crash(node));
            sleep(Duration::from_secs(30)).await;
            (0..3).for_each(|node| bank.net.restart(node));
            sleep(Duration::from_secs(3)).await;
            let early = bank.count("alarms").await;
            assert!((1..=3 * sized(8, 20)).contains(&early), "{early} in 3 s");
            bank.until(async || join_all(keys.iter().map(|key| bank.show(key))).await.iter().all(|of| of.alarms == 1))
                .await;
        },
    );
}

#[test]
fn one_way_messages_arrive_once_and_in_order_although_their_host_dies() {
    in_bank(as_it_is, async |bank| {
        let steps: Vec<_> = (1..=20).map(|amount| Tell("bob".into(), vec![Deposit(amount)])).collect();
        bank.perform("ada", steps).await.unwrap();
        bank.net.vanish(bank.host_of("ada"));
        bank.until(async || bank.show("bob").await.balance >= 210).await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(bank.show("bob").await.deposits, Vec::from_iter(1..=20));
        assert!(bank.count("repeats").await > 0);
    });
}

#[test]
fn an_alarm_is_not_early_when_the_time_of_the_store_comes_late() {
    in_bank(as_it_is, async |bank| {
        bank.dials.lateness.store(2_400, Relaxed);
        sleep(Duration::from_secs(3)).await;
        bank.perform("ada", [WakeAfter(3_000)]).await.unwrap();
        bank.dials.lateness.store(0, Relaxed);
        sleep(Duration::from_millis(2_980)).await;
        assert_eq!(bank.count("alarms").await, 0);
        sleep(Duration::from_millis(500)).await;
        assert_eq!(bank.count("alarms").await, 1);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_alarm_that_fails_and_fires_again_does_not_repeat_its_call_whatever_the_order_of_a_hash_map() {
    in_bank(as_it_is, async |bank| {
        let rates = Rates((0..20).map(|rate| (rate.to_string(), 1.0)).collect());
        let plan = vec![Ask("bob".into(), vec![rates, Deposit(1)]), PanicUntil(4)];
        bank.perform("ada", [Plan(plan), WakeAfter(100)]).await.unwrap();
        bank.until(async || bank.show("ada").await.alarms == 1).await;
        assert_eq!((bank.count("panics").await, bank.show("bob").await.balance), (2, 1));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn due_rows_that_no_host_can_serve_delay_no_other_alarm_and_fire_once_one_can() {
    // more than the 250 rows of a page
    let rows: u64 = sized(260, 600);
    let others: u64 = sized(4, 12);
    in_bank(
        |entities| entities.alarms_per_second(40),
        async |bank| {
            let state = serde_json::to_string(&Account::default()).unwrap();
            let put = async |expected, token, shapes: [(&str, &str); 2]| {
                let change = |index: u64| {
                    let (state, calls) = shapes[index as usize % 2];
                    let (state, calls) = (Some(state.to_owned()), calls.to_owned());
                    let row = Row { token, state, calls, alarm: Some(1), due: Some(1), ..Row::default() };
                    Change { key: index.to_string().into(), expected, row: row.into() }
                };
                let changes = Vec::from_iter((0..rows).map(change));
                assert_eq!(bank.store.commit("account", &changes).await.unwrap(), vec![true; rows as usize]);
            };
            put(None, 1, [(&state, r#"["state version",1,{}]"#), (r#""unreadable""#, "{}")]).await;
            sleep(Duration::from_secs(3)).await;
            for count in 1..=others {
                bank.perform(&format!("other {count}"), [WakeAfter(700)]).await.unwrap();
                sleep(Duration::from_millis(1_050)).await;
                assert_eq!(bank.count("alarms").await, count);
            }
            put(Some(1), 2, [(&state, "{}"); 2]).await;
            bank.until(async || bank.count("alarms").await == others + rows).await;
        },
    );
}
