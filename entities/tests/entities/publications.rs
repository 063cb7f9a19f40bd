//! What handlers publish on topics.

use std::time::Duration;

use chinwag::{ErrorKind, Messages};
use chinwag_entities::GroupExt;
use chinwag_simulation::GROUP;
use futures_util::future::{join, join_all};
use tokio::time::timeout;

use crate::bank::{Account, Bank, Perform, RUNS, Step, Step::*, as_it_is, in_bank};

type Balances = Messages<(u64, String)>;

fn publish() -> Step {
    Publish("balances".into(), 0)
}

async fn subscribe(bank: &Bank, topic: &str) -> Balances {
    bank.net.node(3).group(GROUP).topic(topic).messages().await.unwrap()
}

/// Returns what comes until the topic is quiet. There must be no gap.
async fn heard(balances: &mut Balances) -> Vec<u64> {
    let mut heard = Vec::new();
    while let Ok(message) = timeout(Duration::from_secs(3), balances.next()).await {
        heard.push(message.unwrap().unwrap().0);
    }
    heard
}

#[test]
fn only_the_committed_run_of_a_call_publishes_and_in_the_order_of_the_commits() {
    in_bank(as_it_is, async |bank| {
        let (mut balances, ada) = (subscribe(&bank, "balances").await, bank.account("ada"));
        bank.perform("ada", [publish(), Withdraw(1)]).await.unwrap_err();
        for fault in [Panic, Publish("x".repeat(2_000), 0), Repeat(1_024, publish().into())] {
            ada.send(Perform(vec![publish(), fault])).await.unwrap_err();
        }
        assert_eq!(ada.read_cached(Perform(vec![publish()])).await.unwrap_err().kind, ErrorKind::BadArgument);
        for _ in 0..2 {
            ada.send_with_id("once", Perform(vec![publish()])).await.unwrap().unwrap();
        }
        join_all((0..50).map(|_| bank.perform("ada", [Add(1), publish()]))).await;
        assert_eq!(heard(&mut balances).await, Vec::from_iter(0..=50));

        let (runs, host) = (RUNS.get(), bank.host_of("ada"));
        let cut_off = async {
            bank.until(async || RUNS.get() > runs).await;
            bank.net.pause(host);
        };
        assert_eq!(join(bank.perform("ada", [Add(1), publish(), Sleep(500)]), cut_off).await.0, Ok(51));
        bank.net.resume(host);
        assert_eq!((heard(&mut balances).await, RUNS.get() - runs), (vec![51], 2));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_publication_whose_commit_has_an_unknown_outcome_is_counted_and_never_doubled() {
    in_bank(as_it_is, async |bank| {
        let mut balances = subscribe(&bank, "balances").await;
        bank.store.set_doubt(0.4);
        // about one call in twenty loses its publication
        for _ in 0..200 {
            bank.perform("ada", [Add(1), publish()]).await.unwrap();
        }
        let mut heard = heard(&mut balances).await;
        heard.sort_unstable();
        assert!(heard.is_sorted_by(|one, next| one < next), "{heard:?}");
        assert!((1..=bank.count("lostPublications").await).contains(&(200 - heard.len() as u64)), "{heard:?}");
    });
}

#[test]
fn a_host_that_drains_publishes_what_its_last_calls_commit() {
    in_bank(as_it_is, async |bank| {
        let (mut balances, host) = (subscribe(&bank, "balances").await, bank.host_of("ada"));
        let ada = bank.net.node(host).group(GROUP).entity::<Account>("ada");
        let drain = async {
            bank.until(async || RUNS.get() > 0).await;
            bank.net.drain(host);
        };
        assert_eq!(join(ada.send(Perform(vec![Sleep(2_000), Add(1), publish()])), drain).await.0, Ok(Ok(1)));
        assert_eq!(heard(&mut balances).await, [1]);
        assert!(!bank.net.is_up(host));
    });
}

#[test]
fn a_slow_subscriber_makes_calls_busy_before_their_commit_and_holds_up_no_other_topic() {
    in_bank(as_it_is, async |bank| {
        let (mut slow, mut balances) = (subscribe(&bank, "slow").await, subscribe(&bank, "balances").await);
        let (ada, mut taken) = (bank.account("ada").with_deadline(Duration::from_millis(200)), 0);
        let why = loop {
            match ada.send(Perform(vec![Add(1), Publish("slow".into(), 1 << 20)])).await {
                Ok(balance) => taken = balance.unwrap(),
                Err(why) => break why,
            }
            assert!(taken < 20, "the queue has no bound");
        };
        assert!(why.message.contains("too many publications"), "{why}");
        bank.perform("ada", [publish()]).await.unwrap();
        assert_eq!(heard(&mut balances).await, [taken]);
        assert_eq!(heard(&mut slow).await, Vec::from_iter(1..=taken));
    });
}
