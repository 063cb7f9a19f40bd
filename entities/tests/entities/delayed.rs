//! One-way messages with a delay.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use chinwag::{ErrorKind, Performed};
use chinwag_entities::store::Row;
use futures_util::future::{join, join_all};

use crate::{
    bank::{Bank, Perform, RUNS, Step, Step::*, as_it_is, in_bank},
    form::sized,
};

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

fn named(name: &str, delay: u64, amount: u64) -> Step {
    TellNamed(name.into(), delay, "bob".into(), vec![Deposit(amount)])
}

#[test]
fn a_named_message_is_cancelled_or_replaced_with_the_commit_until_it_falls_due() {
    in_bank(as_it_is, async |bank| {
        let cancel = |name: &str| Cancel(name.into());
        let first = [
            named("a", 1_000, 1),
            named("/a", 1_000, 2),
            named("c\n", 1_000, 3),
            named("d", 1_000, 4),
            named("d", 1_000, 5),
        ];
        bank.perform("ada", first).await.unwrap();
        bank.perform("ada", [cancel("d"), Withdraw(1)]).await.unwrap_err();
        bank.perform("cleo", [cancel("d")]).await.unwrap();
        bank.net.crash(bank.host_of("ada"));
        bank.perform("ada", [cancel("a"), cancel("a"), named("c\n", 5_000, 6), named("e", 1, 7), cancel("e")])
            .await
            .unwrap();
        bank.until(async || bank.show("bob").await.deposits == [2, 5]).await;
        bank.occupy("bob", 9).await;
        // it has fallen due, and has not run
        bank.net.advance(Duration::from_secs(6)).await;
        bank.perform("ada", [cancel("c\n"), cancel("d")]).await.unwrap();
        bank.until_sent("ada").await;
        assert_eq!(bank.show("bob").await.deposits, [2, 5, 6]);
        assert_eq!(bank.show("ada").await.deposits, [0, 0, 0, 0, 1, 1, 0, 1, 0, 1, 0, 0]);
        assert_eq!(bank.show("cleo").await.deposits, [0]);

        for steps in [vec![cancel("")], vec![named(&"é".repeat(65), 1, 1)]] {
            assert_eq!(bank.account("ada").send(Perform(steps)).await.unwrap_err().kind, ErrorKind::BadArgument);
        }
        bank.perform("ada", [named(&"é".repeat(64), 1, 8)]).await.unwrap();
        bank.until(async || bank.show("bob").await.deposits.ends_with(&[8])).await;
    });
}

#[test]
fn an_entity_at_its_limit_replaces_a_named_message_and_a_cancelled_one_makes_room() {
    in_bank(
        |entities| entities.outbox_limit(2),
        async |bank| {
            bank.perform("ada", [named("a", 9_000, 1), named("b", 9_000, 2)]).await.unwrap();
            bank.account("ada").send(Perform(vec![named("c", 9_000, 3)])).await.unwrap_err();
            bank.perform("ada", [named("a", 9_000, 4), Cancel("b".into()), named("c", 9_000, 5)]).await.unwrap();
            bank.until_sent("ada").await;
            assert_eq!(bank.show("bob").await.deposits, [4, 5]);
        },
    );
}

#[test]
fn a_name_outlasts_a_write_that_keeps_only_the_fields_of_4677255b() {
    const KNOWN: [&str; 9] = ["id", "number", "firstNumber", "kind", "key", "method", "body", "delayedUntil", "due"];
    in_bank(as_it_is, async |bank| {
        bank.perform("ada", [named("seat 7", 9_000, 1)]).await.unwrap();
        let row = bank.row("ada").await;
        let mut letters: Vec<serde_json::Map<_, _>> = serde_json::from_str(row.outbox.as_ref().unwrap()).unwrap();
        letters[0].retain(|field, _| KNOWN.contains(&field.as_str()));
        assert!(letters[0]["id"].as_str().unwrap().ends_with("/seat%207"));
        bank.put("ada", Row { outbox: serde_json::to_string(&letters).ok(), ..row }).await;
        bank.perform("ada", [Cancel("seat 7".into())]).await.unwrap();
        assert_eq!((bank.show("ada").await.deposits, bank.row("ada").await.outbox), (vec![0, 1], None));
    });
}

/// Performs steps that take up to 20 s.
async fn perform_long(bank: &Bank, steps: Vec<Step>) -> Result<u64, String> {
    bank.account("ada").with_deadline(Duration::from_secs(30)).send(Perform(steps)).await.unwrap()
}

#[test]
fn delayed_messages_do_not_wait_for_the_handlers_of_their_sender() {
    for (calls, time) in [(1, 10_000), (200, 50)] {
        in_bank(as_it_is, async |bank| {
            bank.perform("bob", [DepositTime]).await.unwrap();
            bank.perform("ada", [after(1_000, DepositTime), after(5_000, DepositTime)]).await.unwrap();
            join_all((0..calls).map(|_| perform_long(&bank, vec![Sleep(time), Add(1)]))).await;
            let times = bank.show("bob").await.deposits;
            assert!(matches!([times[1] - times[0], times[2] - times[0]], [1_000..1_300, 5_000..5_300]), "{times:?}");
            assert_eq!(bank.show("ada").await.balance, calls);
        });
    }
}

#[test]
fn a_message_is_retried_while_a_handler_of_its_sender_runs() {
    in_bank(as_it_is, async |bank| {
        let failing = vec![PanicUntil(RUNS.get() + 4), Deposit(1)];
        bank.perform("ada", [TellAfter(500, "bob".into(), failing)]).await.unwrap();
        perform_long(&bank, vec![Sleep(5_000)]).await.unwrap();
        assert_eq!((bank.count("panics").await, bank.row("ada").await.outbox), (2, None));
        assert_eq!(bank.show("bob").await.deposits, [1]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_that_a_running_handler_has_cancelled_stays_and_one_that_has_left_is_not_cancelled() {
    for is_committed in [true, false] {
        in_bank(as_it_is, async |bank| {
            let cancel = |name: &str| Cancel(name.into());
            let messages = [
                named("a", 1_000, 1),
                named("b", 1_000, 2),
                named("c", 1_000, 3),
                named("d", sized(20_000, 60_000), 4),
            ];
            bank.perform("ada", messages).await.unwrap();
            let mut steps = vec![cancel("a"), named("b", 0, 5), Sleep(15_000), cancel("c"), cancel("d")];
            steps.extend((!is_committed).then_some(Withdraw(1)));
            let meanwhile = async {
                bank.net.advance(Duration::from_secs(14)).await;
                assert_eq!(bank.show("bob").await.deposits, [3]);
            };
            assert_eq!(join(perform_long(&bank, steps), meanwhile).await.0.is_ok(), is_committed);
            bank.net.advance(Duration::from_secs(sized(20, 60))).await;
            let expected: [&[u64]; 2] = if is_committed { [&[1, 1, 0, 1], &[3, 5]] } else { [&[], &[3, 1, 2, 4]] };
            assert_eq!([&bank.show("ada").await.deposits[4..], &bank.show("bob").await.deposits], expected);
        });
    }
}
