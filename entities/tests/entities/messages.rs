//! One-way messages, and what a write costs after many of them.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use chinwag::Performed;
use chinwag_entities::{
    GroupExt, Store,
    store::{Backend, Change, Row},
};
use chinwag_simulation::GROUP;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::{
    bank::{
        Account, Bank, Perform, RUNS,
        Step::{self, *},
        accounts, as_it_is, deposit, in_bank,
    },
    form::sized,
};

const DAY: Duration = Duration::from_hours(25);

pub(crate) fn tell(to: &str, amount: u64) -> Step {
    Tell(to.into(), vec![Deposit(amount)])
}

impl Bank {
    pub(crate) async fn row(&self, key: &str) -> Row {
        self.store.load("account", &[key.into()]).await.unwrap().remove(0).unwrap_or_default()
    }

    /// Writes a row as an operator does.
    pub(crate) async fn put(&self, key: &str, row: Row) {
        let old = self.row(key).await.token;
        let change = Change { key: key.into(), expected: Some(old), row: Arc::new(Row { token: !old, ..row }) };
        assert_eq!(self.store.commit("account", &[change]).await.unwrap(), [true]);
    }

    /// Keeps an entity in a handler for so many seconds.
    pub(crate) async fn occupy(&self, key: &str, seconds: u64) {
        actix::spawn(
            self.account(key).with_deadline(Duration::from_mins(10)).send(Perform(vec![Sleep(1_000 * seconds)])),
        );
        sleep(Duration::from_millis(50)).await;
    }

    /// Returns a key that begins so, and whose host is or is not that of `other`.
    pub(crate) fn key(&self, name: &str, other: &str, is_together: bool) -> String {
        let mut keys = (0..).map(|number| format!("{name} {number}"));
        keys.find(|key| (self.host_of(key) == self.host_of(other)) == is_together).unwrap()
    }

    pub(crate) async fn until_sent(&self, key: &str) {
        self.until(async || self.row(key).await.outbox.is_none()).await;
    }
}

#[test]
fn a_message_arrives_after_a_kill_although_its_sender_is_written_all_the_time() {
    for has_version_1 in [false, true] {
        in_bank(as_it_is, async |bank| {
            bank.dials.has_version_1.store(has_version_1, Relaxed);
            let to = bank.key("bob", "ada", true);
            bank.occupy(&to, 1).await;
            bank.perform("ada", [tell(&to, 7)]).await.unwrap();
            bank.net.crash(bank.host_of("ada"));
            for _ in 0..20 {
                bank.perform("ada", [Deposit(1)]).await.unwrap();
                sleep(Duration::from_millis(200)).await;
            }
            assert_eq!(bank.show(&to).await.deposits, [7]);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_runs_once_although_a_paused_host_sends_it_after_its_receiver_has_forgotten_it_or_was_purged() {
    for is_purged in [false, true] {
        in_bank(as_it_is, async |bank| {
            let to = bank.key("bob", "ada", false);
            let (paused, receiving) = (bank.host_of("ada"), bank.host_of(&to));
            bank.occupy(&to, 2).await;
            bank.perform("ada", [tell(&to, 1), tell(&to, 2)]).await.unwrap();
            // its host has been told to ask again
            sleep(Duration::from_millis(1_400)).await;
            bank.net.pause(paused);
            bank.until_sent("ada").await;
            bank.until(async || !bank.row(&to).await.calls.contains("/ada")).await;
            assert_eq!(bank.show(&to).await.deposits, [1, 2]);
            if is_purged {
                bank.account(&to).delete().await.unwrap();
                bank.store.advance_clock(DAY);
                sleep(Duration::from_secs(61)).await;
                assert_eq!(bank.row(&to).await, Row::default());
            }
            let (runs, token) = (RUNS.get(), bank.row(&to).await.token);
            bank.net.resume(paused);
            sleep(Duration::from_secs(30)).await;
            assert_ne!(bank.row(&to).await.token, token, "the host {receiving} has got the messages again");
            assert_eq!(RUNS.get(), runs);
        });
    }
}

#[test]
fn a_message_that_has_waited_for_days_arrives_and_so_do_those_of_a_restored_sender() {
    in_bank(as_it_is, async |bank| {
        bank.perform("ada", [tell("bob", 1)]).await.unwrap();
        bank.until_sent("ada").await;
        let backup = bank.row("ada").await;
        bank.perform("ada", [tell("bob", 2)]).await.unwrap();
        bank.until_sent("ada").await;
        bank.put("ada", backup).await;
        bank.perform("ada", [tell("bob", 3)]).await.unwrap();
        bank.until_sent("ada").await;

        bank.occupy("cleo", 2).await;
        bank.perform("ada", [tell("cleo", 4), tell("cleo", 5)]).await.unwrap();
        (0..3).for_each(|node| bank.net.crash(node));
        bank.store.advance_clock(3 * DAY);
        (0..3).for_each(|node| bank.net.restart(node));
        bank.until_sent("ada").await;
        assert_eq!([bank.show("bob").await.deposits, bank.show("cleo").await.deposits], [vec![1, 2, 3], vec![4, 5]]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_waits_neither_for_a_busy_receiver_of_many_others_nor_for_its_busy_sender() {
    in_bank(as_it_is, async |bank| {
        let (busy, idle) = (bank.key("busy", "ada", false), |to: &str| bank.key("idle", to, true));
        let others = (0..).map(|number| format!("s{number}")).filter(|key| bank.host_of(key) == bank.host_of("ada"));
        let others: Vec<String> = others.take(300).collect();
        bank.occupy(&busy, 6).await;
        join_all(others.iter().map(|key| bank.perform(key, [tell(&busy, 1)]))).await;
        bank.perform("ada", [tell(&busy, 1)]).await.unwrap();
        let began = Instant::now();
        bank.perform("ada", [Tell(idle(&busy), vec![Sleep(200), Deposit(1)])]).await.unwrap();
        bank.perform("ada", [tell(&idle(&busy), 2)]).await.unwrap();
        bank.occupy("ada", 6).await;
        bank.until(async || bank.show(&idle(&busy)).await.deposits == [1, 2]).await;
        assert!(began.elapsed() < Duration::from_millis(1_500), "{:?}", began.elapsed());
        sleep(Duration::from_secs(10)).await;
        assert_eq!(bank.show(&busy).await.balance, 301);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_message_that_fails_is_tried_ever_more_rarely_and_the_next_one_arrives_once_it_is_dropped() {
    for failing in [vec![Panic], vec![Sleep(1_000), Panic]] {
        in_bank(as_it_is, async |bank| {
            bank.perform("ada", [tell("bob", 1), Tell("bob".into(), failing), tell("bob", 2)]).await.unwrap();
            sleep(Duration::from_mins(1)).await;
            assert!((6..=9).contains(&bank.count("panics").await), "{}", bank.count("panics").await);
            assert_eq!(bank.show("bob").await.deposits, [1]);
            let row = bank.row("ada").await;
            let waiting: Vec<serde_json::Value> = serde_json::from_str(row.outbox.as_ref().unwrap()).unwrap();
            bank.put("ada", Row { outbox: serde_json::to_string(&waiting[1..]).ok(), ..row }).await;
            bank.until_sent("ada").await;
            assert_eq!((bank.show("bob").await.deposits, bank.row("ada").await.due), (vec![1, 2], None));
        });
    }
}

/// A row also loses a message behind its first one if a commit fails between two that say what has arrived.
#[test]
fn a_late_answer_counts_only_for_the_messages_that_it_was_about() {
    in_bank(as_it_is, async |bank| {
        bank.occupy("bob", 2).await;
        bank.perform("ada", [tell("bob", 1), tell("bob", 2)]).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let row = bank.row("ada").await;
        let waiting: Vec<serde_json::Value> = serde_json::from_str(row.outbox.as_ref().unwrap()).unwrap();
        bank.put("ada", Row { outbox: serde_json::to_string(&waiting[..1]).ok(), ..row }).await;
        bank.perform("ada", [tell("bob", 3)]).await.unwrap();
        bank.until_sent("ada").await;
        assert_eq!(bank.show("bob").await.deposits, [1, 2, 3]);
    });
}

#[test]
fn a_message_that_could_never_arrive_is_refused_when_it_is_told() {
    in_bank(as_it_is, async |bank| {
        let large = Tell("bob".into(), vec![Ask("x".repeat(900_000), Vec::new())]);
        let refused = [
            (vec![TellNan], "BadArgument"),
            (vec![tell("bob", 1); 1_025], "LimitExceeded"),
            (vec![Repeat(5, Box::new(large))], "LimitExceeded"),
        ];
        for (steps, kind) in refused {
            let why = bank.account("ada").send(Perform(steps)).await.unwrap_err();
            assert_eq!((why.kind.name(), why.performed()), (kind, Performed::No), "{why}");
        }
        assert_eq!((RUNS.get(), bank.row("ada").await), (3, Row::default()));
    });
}

#[test]
fn one_entity_takes_the_messages_of_a_hundred_senders_in_writes_that_do_not_grow_with_their_number() {
    in_bank(as_it_is, async |bank| {
        for each in sized([2, 10], [10, 50]) {
            let (to, senders) = (format!("all of {each}"), Vec::from_iter((0..100).map(|number| number.to_string())));
            let (began, writes) = (Instant::now(), bank.count("writes").await);
            join_all(senders.iter().map(|key| bank.perform(key, vec![Tell(to.clone(), vec![Add(1)]); each]))).await;
            bank.until(async || bank.show(&to).await.balance == 100 * each as u64).await;
            assert!(began.elapsed() < Duration::from_millis(500), "{:?}", began.elapsed());
            sleep(Duration::from_secs(2)).await;
            // each sender is written twice
            let writes = bank.count("writes").await - writes;
            assert!(writes < 220, "{writes} writes");
            assert_eq!(bank.row("0").await.outbox, None);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_write_costs_at_most_three_times_that_of_a_new_key_whatever_its_past() {
    in_bank(as_it_is, async |bank| {
        let from = |node: usize, key: &str| bank.net.node(node).group(GROUP).entity::<Account>(key);
        let add = || Perform(vec![Add(1)]);
        let most_bytes = async |key: &str, id: Option<&str>| {
            let mut most = 0;
            for turn in 0..8 {
                let (before, account) =
                    (bank.dials.bytes.load(Relaxed), from(turn % 4 * usize::from(key != "new"), key));
                match id {
                    Some(id) => account.send_with_id(&format!("{id} {turn}"), add()).await.unwrap().unwrap(),
                    None => account.send(add()).await.unwrap().unwrap(),
                };
                most = most.max(bank.dials.bytes.load(Relaxed) - before);
            }
            most
        };
        let new = [most_bytes("new", None).await, most_bytes("new", Some("a")).await];
        for count in [100, 1_500] {
            let key = format!("old {count}");
            let senders = Vec::from_iter((0..count / 10).map(|number| number.to_string()));
            join_all(senders.iter().map(|sender| bank.perform(sender, vec![Tell(key.clone(), vec![Add(1)]); 10])))
                .await;
            join_all((0..count).map(|id| from(id % 4, &key).send_with_id(&id.to_string(), add()))).await;
            sleep(Duration::from_secs(6)).await;
            // the answers of the last burst leave the row with the next write
            from(0, &key).send(add()).await.unwrap().unwrap();
            let old = [most_bytes(&key, None).await, most_bytes(&key, Some("a")).await];
            assert!(old[0] <= 3 * new[0] && old[1] <= 3 * new[1], "{old:?} bytes after {count}, and {new:?} when new");
        }
    });
}

#[test]
fn ids_and_messages_outlast_the_upgrade_of_the_tables_and_a_change_of_their_host() {
    in_bank(as_it_is, async |bank| {
        let repeat = async |id: u64| bank.account("bob").send_with_id(&id.to_string(), deposit(id)).await;
        bank.dials.has_version_1.store(true, Relaxed);
        assert_eq!(repeat(1).await, Ok(Ok(1)));
        bank.occupy("bob", 1).await;
        bank.perform("ada", [tell("bob", 10), tell("bob", 20)]).await.unwrap();
        assert!(bank.row("bob").await.calls.contains(r#""ids""#));
        bank.dials.has_version_1.store(false, Relaxed);
        bank.perform("ada", [tell("bob", 30)]).await.unwrap();
        bank.until_sent("ada").await;
        assert_eq!(repeat(2).await, Ok(Ok(63)));
        assert!(!bank.row("bob").await.calls.contains(r#""ids""#));
        bank.net.crash(bank.host_of("bob"));
        assert_eq!([repeat(1).await, repeat(2).await], [Ok(Ok(1)), Ok(Ok(63))]);
        assert_eq!(bank.show("bob").await.deposits, [1, 10, 20, 30, 2]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_key_keeps_its_last_ids_for_a_day_and_the_store_no_more_of_them() {
    in_bank(
        |entities| entities.idle_after(Duration::from_secs(1)).keep_ids_for(Duration::from_secs(5)),
        async |bank| {
            let call = |id: u64| bank.account("ada").send_with_id(&id.to_string(), Perform(vec![Add(1)]));
            let entries = async || bank.store.load_entries("account", &["ada".into()], 0).await.unwrap()[0].len();
            for ids in [0..1_100, 1_100..2_200] {
                join_all(ids.map(call)).await;
                sleep(Duration::from_secs(6)).await;
            }
            for id in 2_200..2_300 {
                call(id).await.unwrap().unwrap();
            }
            assert!((1_024..=1_100).contains(&entries().await), "{}", entries().await);
            sleep(Duration::from_secs(6)).await;
            assert_eq!([call(2_300 - 1_024).await, call(2_299 - 1_024).await], [Ok(Ok(2_301 - 1_024)), Ok(Ok(2_301))]);
            bank.store.advance_clock(DAY);
            sleep(Duration::from_secs(2)).await;
            assert_eq!(call(2_299).await, Ok(Ok(2_302)));
        },
    );
}

#[test]
fn two_groups_on_one_store_run_each_message_once_and_forget_its_watermarks() {
    in_bank(as_it_is, async |bank| {
        let other = bank.net.node(3).group("all");
        accounts(Store::new(bank.store.clone())).host(&other).await.unwrap();
        bank.occupy("bob", 1).await;
        for amount in 0..20 {
            let group = if amount % 2 == 0 { &other } else { &bank.net.node(3).group(GROUP) };
            group.entity::<Account>("ada").send(Perform(vec![tell("bob", amount)])).await.unwrap().unwrap();
        }
        bank.until_sent("ada").await;
        bank.until(async || !bank.row("bob").await.calls.contains("/ada")).await;
        assert_eq!(bank.show("bob").await.deposits, Vec::from_iter(0..20));
    });
}
