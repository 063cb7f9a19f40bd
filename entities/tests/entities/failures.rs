//! Calls while hosts and stores fail, in the simulator.

use std::{cell::Cell, time::Duration};

use chinwag::{ErrorKind, Performed};
use chinwag_entities::GroupExt;
use chinwag_simulation::{GROUP, Net};
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep};

use crate::bank::{Account, Bank, RUNS, Show, Step::*, as_it_is, deposit, in_bank};

/// Deposits into twelve accounts while something happens. Checks that each call succeeds and counts once, and returns the longest wait.
async fn under_load(bank: &Bank, happen: impl Future<Output = ()>) -> Duration {
    let is_over = Cell::new(false);
    let client = async |number: usize| {
        let (account, mut longest) = (bank.account(&number.to_string()), Duration::ZERO);
        for balance in (1..).take_while(|_| !is_over.get()) {
            let began = Instant::now();
            assert_eq!(account.send(deposit(1)).await, Ok(Ok(balance)));
            longest = longest.max(began.elapsed());
            sleep(Duration::from_millis(150)).await;
        }
        longest
    };
    let events = async {
        sleep(Duration::from_millis(500)).await;
        happen.await;
        sleep(Duration::from_secs(3)).await;
        is_over.set(true);
    };
    join(join_all((0..12).map(client)), events).await.0.into_iter().max().unwrap()
}

#[test]
fn no_call_fails_or_waits_long_when_a_host_drains_dies_or_falls_silent() {
    let ends = [(Net::drain as fn(&Net, usize), 200), (Net::crash, 200), (Net::vanish, 2_500), (Net::pause, 2_500)];
    for (end, most) in ends {
        in_bank(as_it_is, async |bank| {
            let longest = under_load(&bank, async { end(&bank.net, 1) }).await;
            assert!(longest < Duration::from_millis(most), "{longest:?}");
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn no_call_fails_in_a_rolling_restart_a_short_outage_or_commits_with_unknown_outcomes() {
    in_bank(as_it_is, async |bank| {
        let day = async {
            assert!(bank.net.roll(0..3, Duration::ZERO, Duration::from_millis(500)).await);
            bank.store.set_away(true);
            sleep(Duration::from_secs(2)).await;
            bank.store.set_away(false);
            bank.store.set_doubt(0.3);
        };
        under_load(&bank, day).await;
        assert!(bank.count("repeats").await > 0);
    });
}

#[test]
fn a_host_that_was_paused_does_not_answer_from_its_copy() {
    in_bank(as_it_is, async |bank| {
        assert_eq!(bank.perform("ada", [Deposit(5)]).await, Ok(5));
        let host = bank.host_of("ada");
        let there = bank.net.node(host).group(GROUP).entity::<Account>("ada");
        bank.net.pause(host);
        assert_eq!(bank.perform("ada", [Deposit(5)]).await, Ok(10));
        bank.net.resume(host);
        assert_eq!(there.read_cached(Show).await.unwrap().balance, 5);
        assert_eq!(there.send(Show).await.unwrap().balance, 10);
    });
}

#[test]
fn a_handler_that_runs_again_does_not_repeat_the_calls_that_it_has_made() {
    in_bank(as_it_is, async |bank| {
        let dying = async {
            sleep(Duration::from_millis(200)).await;
            bank.net.crash(bank.host_of("ada"));
        };
        let steps = [Ask("bob".into(), vec![Deposit(1)]), Sleep(400), Deposit(1)];
        assert_eq!(join(bank.perform("ada", steps), dying).await.0, Ok(1));
        assert_eq!((RUNS.get(), bank.show("bob").await.balance), (3, 1));
    });
}

#[test]
fn calls_fail_with_the_reason_while_the_store_is_away() {
    in_bank(as_it_is, async |bank| {
        bank.store.set_away(true);
        let why = bank.account("ada").send(deposit(1)).await.unwrap_err();
        assert!(why.message.contains("the store of account fails: it is away"), "{why}");
        assert_eq!((why.performed(), why.kind), (Performed::No, ErrorKind::Unreachable));
        bank.store.set_away(false);
        assert_eq!(bank.perform("ada", [Deposit(1)]).await, Ok(1));
    });
}

#[test]
fn a_sender_whose_clock_is_behind_the_calls_that_a_row_has_forgotten_is_served() {
    in_bank(as_it_is, async |bank| {
        bank.net.jump_clock(0, 86_400_000).unwrap();
        let from = |node| bank.net.node(node).group(GROUP).entity::<Account>("ada");
        assert_eq!(from(0).send(deposit(1)).await, Ok(Ok(1)));
        // the row forgets that sender when it is next written
        bank.store.advance_clock(Duration::from_hours(1));
        sleep(Duration::from_secs(1)).await;
        for (node, balance) in [(1, 2), (2, 3), (3, 4)] {
            assert_eq!(from(node).send(deposit(1)).await, Ok(Ok(balance)));
        }
    });
}
