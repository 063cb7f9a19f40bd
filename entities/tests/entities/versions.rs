//! A kind whose hosts differ: in the version of its state, or in their resources.

use std::{sync::Arc, time::Duration};

use chinwag::{ErrorKind, Performed};
use chinwag_entities::{
    Context, Entities, Entity, EntityRef, GroupExt, Handle, Message, MigrationError, OldState, Store,
    store::{Backend, Change, Row},
};
use chinwag_simulation::{GROUP, Latency, Net, Simulation};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::bank::{Database, metrics};

/// The amount at which the migration panics.
const UNLUCKY: u64 = 13;

/// Version 0 counts euros and version 1 cents, so each reads the other's JSON without an error.
#[derive(Default, Serialize, Deserialize)]
struct Purse<const VERSION: u32> {
    amount: u64,
}

impl<const VERSION: u32> Entity for Purse<VERSION> {
    const KIND: &str = "purse";
    const STATE_VERSION: u32 = VERSION;

    fn migrate_state(old: OldState<'_>) -> Result<Self, MigrationError> {
        let euros = old.read::<Purse<0>>()?.amount;
        assert!(euros != UNLUCKY, "unlucky");
        euros
            .checked_mul(100)
            .map(|amount| Purse { amount })
            .ok_or_else(|| MigrationError::new(format!("too much in version {}", old.version())))
    }

    async fn wake(&mut self, context: &mut Context<Self>) {
        self.handle(Pay(1), context).await;
    }
}

/// Adds euros. The answer is the amount in cents.
#[derive(Serialize, Deserialize)]
struct Pay(u64);

impl Message for Pay {
    const NAME: &str = "pay";
    type Reply = u64;
}

impl<const VERSION: u32> Handle<Pay> for Purse<VERSION> {
    async fn handle(&mut self, Pay(euros): Pay, _: &mut Context<Self>) -> u64 {
        let unit = 100_u64.pow(VERSION);
        self.amount += euros * unit;
        self.amount.saturating_mul(100 / unit)
    }
}

/// Adds one euro by an alarm, and one by a delayed message.
#[derive(Serialize, Deserialize)]
struct PayLater;

impl Message for PayLater {
    const NAME: &str = "later";
    type Reply = ();
}

impl<const VERSION: u32> Handle<PayLater> for Purse<VERSION> {
    async fn handle(&mut self, _: PayLater, context: &mut Context<Self>) {
        context.wake_after(Duration::from_secs(3));
        context.entity::<Self>(context.key()).tell_after(Duration::from_secs(3), Pay(1));
    }
}

/// Answers with the resource of its host.
#[derive(Serialize, Deserialize)]
struct Rate;

impl Message for Rate {
    const NAME: &str = "rate";
    type Reply = u32;
}

impl<const VERSION: u32> Handle<Rate> for Purse<VERSION> {
    async fn handle(&mut self, _: Rate, context: &mut Context<Self>) -> u32 {
        *context.resource()
    }
}

/// Makes a node a host. Only one of version 1 has the resource.
async fn host<const VERSION: u32>(net: &Net, node: usize) {
    let purses = Entities::<Purse<VERSION>>::new(Store::new(net.state::<Database>().0.clone()));
    let purses = if VERSION == 1 { purses.with(7_u32) } else { purses };
    purses.takes::<Pay>().takes::<PayLater>().takes::<Rate>().host(&net.node(node).group(GROUP)).await.unwrap();
    sleep(Duration::from_millis(500)).await;
}

fn purse(net: &Net, key: impl ToString) -> EntityRef<Purse<0>> {
    net.node(3).group(GROUP).entity(key.to_string())
}

async fn row(net: &Net, key: &str) -> Row {
    net.state::<Database>().0.load("purse", &[key.into()]).await.unwrap().remove(0).unwrap()
}

fn on_four_nodes(test: impl AsyncFnOnce(Net)) {
    Simulation::realistic(1).nodes(4).latency(Latency::Uniform(1, 3)).run(async |net| test(net).await).unwrap();
}

#[test]
fn a_state_is_migrated_once_and_its_calls_messages_alarms_and_watches_go_to_a_host_that_can_read_it() {
    on_four_nodes(async |net| {
        host::<0>(&net, 0).await;
        for key in 0..8 {
            assert_eq!(purse(&net, key).send(Pay(2)).await, Ok(200));
        }
        assert!(row(&net, "0").await.calls.starts_with('{'));
        host::<1>(&net, 1).await;
        net.stop(0);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(purse(&net, 0).watch(Pay(0)).next().await, Some(Ok(200)));
        assert_eq!(purse(&net, 0).read_cached(Pay(0)).await, Ok(200));
        assert_eq!(row(&net, "0").await.state.unwrap(), r#"{"amount":2}"#);
        for key in 0..8 {
            assert_eq!(purse(&net, key).send(Pay(0)).await, Ok(200));
            assert_eq!(row(&net, &key.to_string()).await.state.unwrap(), r#"{"amount":200}"#);
            purse(&net, key).send(PayLater).await.unwrap();
        }
        // a host of a release without versions expects an object
        assert!(row(&net, "0").await.calls.starts_with(r#"["state version",1,{"#));

        host::<0>(&net, 2).await;
        sleep(Duration::from_secs(5)).await;
        for purse in (0..8).map(|key| purse(&net, key)) {
            assert_eq!(purse.send(Pay(1)).await, Ok(500));
            assert_eq!(
                [purse.read_cached(Pay(0)).await, purse.watch(Pay(0)).next().await.unwrap()],
                [Ok(500), Ok(500)]
            );
        }

        net.stop(1);
        sleep(Duration::from_secs(1)).await;
        for why in [purse(&net, 0).send(Pay(1)).await.unwrap_err(), purse(&net, 0).delete().await.unwrap_err()] {
            assert!(why.message.contains("version 1, which no host") && why.performed() == Performed::No, "{why}");
        }
        assert_eq!(row(&net, "0").await.state.unwrap(), r#"{"amount":500}"#);
        assert!(metrics(&net.node(2)).await.troubles.values().any(|what| what.contains("no other host can read it")));
        assert_eq!(purse(&net, "new").send(Pay(1)).await, Ok(100));
    });
}

#[test]
fn a_state_that_cannot_be_migrated_stays_until_it_is_deleted_which_keeps_its_calls_and_messages() {
    on_four_nodes(async |net| {
        host::<1>(&net, 0).await;
        purse(&net, "ada").send_with_id("first", Pay(1)).await.unwrap();
        purse(&net, "ada").send(PayLater).await.unwrap();
        let old = row(&net, "ada").await;
        let calls = serde_json::from_str::<Value>(&old.calls).unwrap()[2].to_string();
        let row = Arc::new(Row { token: 1, state: Some(format!(r#"{{"amount":{}}}"#, u64::MAX)), calls, ..old });
        net.state::<Database>()
            .0
            .commit("purse", &[Change { key: "ada".into(), expected: Some(old.token), row }])
            .await
            .unwrap();

        let why = purse(&net, "ada").send(Pay(1)).await.unwrap_err();
        assert!(why.kind == ErrorKind::Unsupported && why.message.contains("too much in version 0"), "{why}");
        purse(&net, "ada").delete().await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert_eq!(purse(&net, "ada").send_with_id("first", Pay(1)).await, Ok(100));
        assert_eq!(purse(&net, "ada").send(Pay(2)).await, Ok(300));
    });
}

#[test]
fn a_migration_that_panics_is_named_by_the_call_and_by_an_inspection() {
    on_four_nodes(async |net| {
        host::<0>(&net, 0).await;
        purse(&net, "ada").send(Pay(UNLUCKY)).await.unwrap();
        purse(&net, "bob").send(Pay(1)).await.unwrap();
        host::<1>(&net, 1).await;
        net.stop(0);
        sleep(Duration::from_secs(1)).await;

        let why = purse(&net, "ada").send(Pay(1)).await.unwrap_err();
        let reason = r#"migrate_state has panicked: "unlucky""#;
        assert!(why.kind == ErrorKind::Unsupported && why.message.ends_with(reason), "{why}");
        for (key, unreadable) in [("ada", Some(reason)), ("bob", None)] {
            let shown: Value =
                net.node(3).group(GROUP).call("purse", "@inspect", (json!({"key": key}),)).await.unwrap();
            assert_eq!(shown["unreadable"], json!(unreadable));
        }
        assert_eq!(row(&net, "ada").await.state.unwrap(), r#"{"amount":13}"#);
    });
}

#[test]
fn a_watch_shows_the_error_of_a_host_and_has_an_answer_once_that_is_replaced() {
    on_four_nodes(async |net| {
        host::<0>(&net, 0).await;
        let mut rates = purse(&net, "ada").watch(Rate);
        assert!(rates.next().await.unwrap().unwrap_err().message.contains("no resource"));
        host::<1>(&net, 1).await;
        net.stop(0);
        assert_eq!(tokio::time::timeout(Duration::from_secs(3), rates.next()).await, Ok(Some(Ok(7))));
    });
}

/// A wallet, after a deploy has added fields to it and to its cards.
const LATER_WALLET: &str = r#"{"amount":1,"cards":[{"number":7,"limit":50}],"owner":"ada"}"#;

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    amount: u64,
    cards: Vec<Card>,
}

#[derive(Serialize, Deserialize)]
struct Card {
    number: u64,
}

impl Entity for Wallet {
    const KIND: &str = "wallet";
}

impl Handle<Pay> for Wallet {
    async fn handle(&mut self, Pay(euros): Pay, _: &mut Context<Self>) -> u64 {
        self.amount += euros;
        if euros == 0 {
            self.cards.push(Card { number: 8 });
        }
        self.amount
    }
}

#[test]
fn an_old_host_keeps_the_fields_that_a_new_one_has_committed_or_refuses_the_call() {
    on_four_nodes(async |net| {
        let database = net.state::<Database>().0.clone();
        let later =
            Arc::new(Row { token: 1, state: Some(LATER_WALLET.to_owned()), calls: "{}".to_owned(), ..Row::default() });
        database.commit("wallet", &[Change { key: "ada".into(), expected: None, row: later }]).await.unwrap();
        let group = net.node(0).group(GROUP);
        Entities::<Wallet>::new(Store::new(database.clone())).takes::<Pay>().host(&group).await.unwrap();
        let wallet = group.entity::<Wallet>("ada");
        assert_eq!(wallet.send(Pay(2)).await, Ok(3));
        let why = wallet.send(Pay(0)).await.unwrap_err();
        assert!(why.message.contains(r#"the field "limit""#) && why.performed() == Performed::No, "{why}");
        let stored = database.load("wallet", &["ada".into()]).await.unwrap().remove(0).unwrap().state;
        assert_eq!(stored, Some(LATER_WALLET.replace(r#""amount":1"#, r#""amount":3"#)));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_late_retry_on_a_busy_key_runs_once_also_on_another_host() {
    const CALLS: u64 = 1_500;
    on_four_nodes(async |net| {
        host::<0>(&net, 0).await;
        for id in 0..CALLS {
            purse(&net, "ada").send_with_id(&id.to_string(), Pay(1)).await.unwrap();
        }
        host::<0>(&net, 1).await;
        net.stop(0);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(purse(&net, "ada").send_with_id("0", Pay(1)).await, Ok(100));
        assert_eq!(purse(&net, "ada").send(Pay(0)).await, Ok(CALLS * 100));
    });
}
