//! What operators see of entities, and what bounds them.

use std::{sync::Arc, time::Duration};

use chinwag::{ErrorKind, Phase};
use chinwag_entities::{
    Store,
    store::{Backend, Change, MemoryStore, Row},
};
use chinwag_simulation::{GROUP, Latency, Net, Simulation};
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use crate::{
    bank::{Bank, Show, Step::*, accounts, as_it_is, deposit, in_bank, metrics},
    plain::call,
};

pub(crate) async fn held(bank: &Bank, name: &str) -> u64 {
    let loads = join_all((0..3).map(async |node| bank.net.node(node).status().load().await.unwrap())).await;
    loads.iter().map(|load| load[&format!("entities.{GROUP}.account.{name}")].held).sum()
}

async fn troubles(net: &Net, node: usize) -> String {
    metrics(&net.node(node)).await.troubles.into_values().collect()
}

#[test]
fn entities_leave_memory_when_it_is_short_or_they_are_idle_and_deleted_ones_leave_the_store() {
    in_bank(
        |entities| entities.memory(10_000).idle_after(Duration::from_secs(5)),
        async |bank| {
            let keys: Vec<String> = (0..300).map(|key| key.to_string()).collect();
            join_all(keys.iter().map(|key| bank.perform(key, [Deposit(1)]))).await;
            assert!((15_000..=30_000).contains(&held(&bank, "cachedBytes").await));
            assert!(join_all(keys.iter().map(|key| bank.show(key))).await.iter().all(|account| account.balance == 1));
            bank.account("0").delete().await.unwrap();
            bank.store.advance_clock(Duration::from_hours(24));
            sleep(Duration::from_secs(61)).await;
            assert_eq!([held(&bank, "cached").await, held(&bank, "cachedBytes").await], [0, 0]);
            let tokens = bank.store.tokens("account", &["0".into(), "1".into()]).await.unwrap();
            std::assert_matches!(tokens[..], [None, Some(_)]);
        },
    );
}

#[test]
fn a_row_that_cannot_be_read_fails_its_key_alone_and_is_not_written() {
    in_bank(as_it_is, async |bank| {
        let row = |state: &str, calls: &str| Row {
            token: 1,
            state: Some(state.into()),
            calls: calls.into(),
            ..Row::default()
        };
        let due = Row { alarm: Some(0), due: Some(0), ..row(r#"{"balance": "many"}"#, "{}") };
        for (key, row) in [("ada", due), ("bob", row("{}", "?"))] {
            bank.store
                .commit("account", &[Change { key: key.into(), expected: None, row: Arc::new(row.clone()) }])
                .await
                .unwrap();
            sleep(Duration::from_secs(1)).await;
            let account = bank.account(key);
            let why = account.send_with_id("id", deposit(1)).await.unwrap_err();
            assert!(why.message.contains("cannot be read"), "{why}");
            assert_eq!(bank.store.load("account", &[key.into()]).await.unwrap(), [Some(row)]);
            assert!(troubles(&bank.net, bank.host_of(key)).await.contains("cannot be read"));
        }
        assert_eq!(bank.perform("cleo", [Deposit(1)]).await, Ok(1));
        // a deletion would lose the calls that it cannot read
        assert!(bank.account("bob").delete().await.unwrap_err().message.contains("cannot be read"));
        assert_eq!(call(&bank, 3, "@delete", json!({"key": "ada"})).await, Ok(json!(null)));
        assert_eq!(bank.perform("ada", [Deposit(1)]).await, Ok(1));
    });
}

#[test]
fn a_host_is_ready_only_with_its_store_and_reports_when_that_fails() {
    in_bank(as_it_is, async |bank| {
        bank.net.crash(1);
        bank.store.set_away(true);
        bank.net.restart(1);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(bank.net.node(1).phase(), Phase::CatchingUp);
        assert!(bank.net.node(1).waits_for().into_values().collect::<String>().contains("it is away"));
        assert!(troubles(&bank.net, 0).await.contains("it is away"));
        bank.store.set_away(false);
        assert!(bank.net.until_ready(1, Duration::from_secs(1)).await);
        bank.until(async || troubles(&bank.net, 0).await.is_empty()).await;
    });
}

#[test]
fn a_node_with_another_store_does_not_become_a_host() {
    in_bank(as_it_is, async |bank| {
        let other = accounts(Store::new(MemoryStore::new(2)));
        let why = other.host(&bank.net.node(3).group(GROUP)).await.unwrap_err();
        assert!(why.message.contains("different stores"), "{why}");
        assert_eq!(bank.perform("ada", [Deposit(1)]).await, Ok(1));
        let twice = accounts(Store::new(bank.store.clone())).host(&bank.net.node(0).group(GROUP)).await;
        assert_eq!(twice.unwrap_err().kind, ErrorKind::Reserved);
    });
}

#[test]
fn a_host_with_another_place_is_refused_beside_a_living_one_and_follows_one_that_has_died() {
    let run = Simulation::realistic(1).nodes(4).latency(Latency::Constant(5)).run(async |net| {
        use chinwag_entities::GroupExt;

        use crate::observed::{Dials, Observed};
        let store = MemoryStore::new(1);
        let host = async |node, place| {
            let backend = Observed(store.clone(), Dials { place, ..Dials::default() }.into());
            accounts(Store::new(backend)).host(&net.node(node).group(GROUP)).await
        };
        // a backend need not have a place
        host(0, None).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        host(1, Some([1, 1])).await.unwrap();
        net.drain(0);
        sleep(Duration::from_secs(5)).await;
        assert!(host(2, Some([2, 1])).await.unwrap_err().message.contains("different stores"));
        net.crash(1);
        let ada = net.node(3).group(GROUP).entity::<crate::bank::Account>("ada").with_deadline(Duration::from_secs(20));
        let (hosted, shown) = futures_util::future::join(host(2, Some([2, 1])), ada.send(Show)).await;
        assert_eq!((hosted, shown.map(drop)), (Ok(()), Ok(())));
    });
    run.unwrap();
}

#[test]
fn hosts_with_different_stores_that_meet_later_refuse_calls_until_one_is_gone() {
    let run = Simulation::realistic(1).nodes(2).latency(Latency::Constant(5)).run(async |net| {
        use chinwag_entities::GroupExt;
        let host = async |node| {
            accounts(Store::new(MemoryStore::new(node as u64))).host(&net.node(node).group(GROUP)).await.unwrap()
        };
        join_all([0, 1].map(host)).await;
        sleep(Duration::from_secs(2)).await;
        let show = || net.node(0).group(GROUP).entity::<crate::bank::Account>("ada").send(Show);
        assert!(show().await.unwrap_err().message.contains("different stores"));
        assert!(troubles(&net, 1).await.contains("different stores"));
        net.stop(1);
        sleep(Duration::from_secs(2)).await;
        assert!(show().await.is_ok());
    });
    run.unwrap();
}

#[test]
fn a_message_that_has_failed_for_a_minute_is_named_also_by_the_next_host_and_can_be_dropped() {
    in_bank(as_it_is, async |bank| {
        let tell = |step| Tell("bob".into(), vec![step]);
        bank.perform("ada", [tell(Panic), tell(Deposit(1))]).await.unwrap();
        let inspect = async || call(&bank, 3, "@inspect", json!({"key": "ada"})).await.unwrap();
        let id = inspect().await["messages"][0]["id"].as_str().unwrap().to_owned();
        let is_named = async || {
            bank.troubles()
                .await
                .contains(&format!(r#"perform with the id {id} from the account "ada" to the account "bob""#))
        };
        bank.net.advance(Duration::from_secs(59)).await;
        assert!(!is_named().await);
        bank.net.advance(Duration::from_secs(2)).await;
        assert!(is_named().await);
        bank.net.crash(bank.host_of("ada"));
        bank.net.advance(Duration::from_secs(15)).await;
        assert!(is_named().await);
        assert!(inspect().await["messages"][0]["failing"]["error"].as_str().unwrap().contains("panicked"));

        for was_there in [true, false] {
            assert_eq!(call(&bank, 3, "@drop", json!({"key": "ada", "message": id})).await, Ok(json!(was_there)));
        }
        assert!(!is_named().await);
        bank.until(async || inspect().await.is_null()).await;
        assert_eq!(bank.show("bob").await.deposits, [1]);
    });
}
