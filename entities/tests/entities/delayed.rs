//! One-way messages with a delay.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use chinwag::{ErrorKind, Performed};

use crate::bank::{Perform, Step, Step::*, as_it_is, in_bank};

fn after(delay: u64, step: Step) -> Step {
    TellAfter(delay, "bob".into(), vec![step])
}

#[test]
fn delayed_messages_run_by_their_times_hold_up_no_other_and_outlast_all_hosts_and_their_sender() {
    const WEEK: u64 = 7 * 86_400_000;
    in_bank(as_it_is, async |bank| {
        let delayed = [(u64::MAX, 9), (WEEK, 5), (2_001, 4), (2_000, 2), (2_000, 3)];
        bank.perform("ada", delayed.map(|(delay, amount)| after(delay, Deposit(amount)))).await.unwrap();
        bank.perform("ada", [after(0, Deposit(9)), Withdraw(1)]).await.unwrap_err();
        bank.perform("ada", [Tell("bob".into(), vec![Deposit(1)]), Delete]).await.unwrap();
        bank.until(async || bank.show("bob").await.deposits == [1]).await;
        bank.until(async || bank.show("bob").await.deposits == [1, 2, 3, 4]).await;
        (0..3).for_each(|host| bank.net.crash(host));
        bank.store.advance_clock(Duration::from_millis(WEEK));
        (0..3).for_each(|host| bank.net.restart(host));
        bank.net.advance(Duration::from_secs(30)).await;
        assert_eq!(bank.show("bob").await.deposits, [1, 2, 3, 4, 5]);
    });
}

#[test]
fn a_delayed_message_is_never_early_and_at_most_a_sweep_late() {
    in_bank(as_it_is, async |bank| {
        bank.perform("bob", [DepositTime, after(3_000, DepositTime)]).await.unwrap();
        bank.until(async || bank.show("bob").await.deposits.len() == 2).await;
        let times = bank.show("bob").await.deposits;
        assert!((3_000..3_300).contains(&(times[1] - times[0])), "{times:?}");
    });
}

#[test]
fn an_entity_at_its_limit_of_delayed_messages_refuses_another_and_still_tells() {
    in_bank(as_it_is, async |bank| {
        bank.perform("ada", [Repeat(1_024, after(5_000, Add(1)).into())]).await.unwrap();
        let why = bank.account("ada").send(Perform(vec![Add(1), after(1, Add(1))])).await.unwrap_err();
        assert_eq!((why.kind.name(), why.performed()), ("LimitExceeded", Performed::No));
        assert_eq!(bank.perform("ada", [Tell("bob".into(), vec![Add(1)])]).await, Ok(0));
        bank.until(async || bank.show("bob").await.balance == 1_025).await;
    });
}

#[test]
fn a_delayed_message_is_refused_until_the_tables_are_upgraded() {
    in_bank(as_it_is, async |bank| {
        bank.dials.has_version_1.store(true, Relaxed);
        let steps = vec![Add(1), after(1, Add(1))];
        let why = bank.account("ada").send(Perform(steps.clone())).await.unwrap_err();
        assert!(why.kind == ErrorKind::Unsupported && why.message.contains("version 2"), "{why}");
        bank.dials.has_version_1.store(false, Relaxed);
        assert_eq!(bank.perform("ada", steps).await, Ok(1));
    });
}
