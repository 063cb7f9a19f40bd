//! Watches: what they show, how soon, and what they cost.

use std::{sync::Arc, time::Duration};

use chinwag::ErrorKind;
use chinwag_entities::{
    GroupExt, Watch,
    store::{Backend, Change, Row},
};
use chinwag_simulation::{GROUP, Net};
use futures_util::{StreamExt, future::join, stream::FuturesUnordered};
use tokio::time::timeout;

use crate::{
    bank::{Account, Bank, Perform, RUNS, Show, Step::*, as_it_is, deposit, in_bank},
    form::sized,
    operators::held,
};

/// Returns the next balance, if it comes within so many milliseconds of virtual time.
async fn within(millis: u64, watch: &mut Watch<Account>) -> Option<u64> {
    Some(timeout(Duration::from_millis(millis), watch.next()).await.ok()?.unwrap().unwrap().balance)
}

/// Sets a balance in the store, as an operator would: without a notification.
async fn edit(bank: &Bank, key: &str, balance: u64) {
    let expected = bank.store.tokens("account", &[key.into()]).await.unwrap()[0];
    let state = serde_json::to_string(&Account { balance, ..Account::default() }).ok();
    let row = Arc::new(Row { token: balance as i64, state, calls: "{}".into(), ..Row::default() });
    assert_eq!(bank.store.commit("account", &[Change { key: key.into(), expected, row }]).await.unwrap(), [true]);
}

#[test]
fn a_watch_has_the_answer_at_once_and_after_each_committed_change_and_a_slow_one_skips() {
    in_bank(as_it_is, async |bank| {
        let [mut watch, mut slow] = [Show, Show].map(|show| bank.account("ada").watch(show));
        assert_eq!([within(100, &mut watch).await, within(100, &mut slow).await], [Some(0); 2]);
        for balance in 1..=5 {
            bank.perform("ada", [Add(1)]).await.unwrap();
            assert_eq!(within(50, &mut watch).await, Some(balance));
        }
        assert_eq!(within(0, &mut slow).await, Some(5));

        bank.account("ada").send_with_id("writes the row", Show).await.unwrap();
        let meanwhile =
            async { [within(1_000, &mut watch).await, within(50, &mut bank.account("ada").watch(Show)).await] };
        assert_eq!(join(bank.perform("ada", [Add(1), Sleep(2_000), Withdraw(9)]), meanwhile).await.1, [None, Some(5)]);
        assert_eq!(within(10_000, &mut watch).await, None);
        bank.account("ada").delete().await.unwrap();
        assert_eq!(within(50, &mut watch).await, Some(0));
    });
}

#[test]
fn a_write_without_a_notification_reaches_old_watchers_within_a_second_and_new_ones_at_once() {
    in_bank(as_it_is, async |bank| {
        let mut watch = bank.account("ada").watch(Show);
        assert_eq!(within(100, &mut watch).await, Some(0));
        edit(&bank, "ada", 1).await;
        assert_eq!(within(1_000, &mut watch).await, Some(1));
        edit(&bank, "ada", 2).await;
        assert_eq!(within(50, &mut bank.account("ada").watch(Show)).await, Some(2));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_watch_has_the_last_version_within_three_seconds_of_the_end_of_its_host() {
    for end in [Net::drain as fn(&Net, usize), Net::crash, Net::vanish, Net::pause] {
        // before and after a renewal
        for moment in [700, 0, 760] {
            in_bank(as_it_is, async |bank| {
                let mut watch = bank.account("ada").watch(Show);
                assert_eq!([within(100, &mut watch).await, within(moment, &mut watch).await], [Some(0), None]);
                edit(&bank, "ada", 1).await;
                end(&bank.net, bank.host_of("ada"));
                assert_eq!(within(3_000, &mut watch).await, Some(1));
                assert_eq!(within(3_000, &mut watch).await, None);
                bank.perform("ada", [Add(1)]).await.unwrap();
                assert_eq!(within(50, &mut watch).await, Some(2));
            });
        }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn any_number_of_watchers_cost_one_run_for_each_change_and_distinct_message() {
    for count in [8, sized(64, 10_000)] {
        in_bank(as_it_is, async |bank| {
            let open = |index: usize| {
                bank.net
                    .node(index % 4)
                    .group(GROUP)
                    .entity::<Account>("ada")
                    .watch(Perform(vec![Add(0); index / 4 % 2]))
            };
            let mut watches = Vec::from_iter((0..count).map(open));
            for balance in 0..3 {
                RUNS.set(0);
                let answers: FuturesUnordered<_> = watches.iter_mut().map(Watch::next).collect();
                assert_eq!(answers.collect::<Vec<_>>().await, vec![Some(Ok(Ok(balance))); count]);
                bank.net.advance(Duration::from_secs(4)).await;
                assert_eq!((RUNS.get(), held(&bank, "watches").await), (2, 4));
                edit(&bank, "ada", balance + 1).await;
            }
            drop(watches);
            bank.until(async || held(&bank, "watches").await == 0).await;
        });
    }
}

#[test]
fn a_node_follows_more_keys_than_it_has_calls_to_a_host_also_when_that_falls_silent() {
    in_bank(as_it_is, async |bank| {
        let keys = Vec::from_iter((0..).map(|key| key.to_string()).filter(|key| bank.host_of(key) == 0).take(300));
        let mut watches = Vec::from_iter(keys.iter().map(|key| bank.account(key).watch(Show)));
        let mut all_within = async |millis| {
            watches
                .iter_mut()
                .map(|watch| within(millis, watch))
                .collect::<FuturesUnordered<_>>()
                .collect::<Vec<_>>()
                .await
        };
        assert_eq!(all_within(500).await, [Some(0); 300]);
        bank.net.vanish(0);
        keys.iter().map(|key| edit(&bank, key, 1)).collect::<FuturesUnordered<_>>().count().await;
        assert_eq!(all_within(3_000).await, [Some(1); 300]);
    });
}

#[test]
fn a_watch_reports_an_outage_goes_on_after_it_and_ends_with_its_node() {
    in_bank(as_it_is, async |bank| {
        let mut watch = bank.account("ada").watch(Show);
        assert_eq!(within(100, &mut watch).await, Some(0));
        bank.store.set_away(true);
        let why = timeout(Duration::from_secs(11), watch.next()).await.unwrap().unwrap().unwrap_err();
        assert!(why.message.contains("it is away"), "{why}");
        bank.store.set_away(false);
        assert_eq!(within(1_000, &mut watch).await, Some(0));
        let ada = bank.account("ada");
        bank.net.drain(3);
        assert_eq!(timeout(Duration::from_secs(2), watch.next()).await, Ok(None));
        let late = timeout(Duration::from_secs(2), ada.watch(Show).collect::<Vec<_>>()).await.unwrap();
        assert!(late.iter().all(Result::is_err));
    });
}

#[test]
fn a_watch_with_a_bad_key_a_long_message_or_a_handler_that_writes_is_refused() {
    in_bank(as_it_is, async |bank| {
        for (key, message) in [("", Perform(vec![])), ("ada", Perform(vec![Add(0); 1_000])), ("ada", deposit(1))] {
            let why = bank.account(key).watch(message).next().await.unwrap().unwrap_err();
            assert_eq!(why.kind, ErrorKind::BadArgument, "{why}");
        }
        assert_eq!(bank.show("ada").await.balance, 0);
    });
}
