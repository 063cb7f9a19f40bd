//! What a handler finds in its context: resources, the time and the trace.

use std::time::Duration;

use chinwag::{ErrorKind, protocol::call::TraceState};
use chinwag_entities::{GroupExt, store::Backend};
use chinwag_simulation::GROUP;
use serde_json::json;

use crate::bank::{Account, Bonus, Perform, Step::*, TRACES, as_it_is, in_bank};

#[test]
fn a_handler_gets_the_last_resource_of_a_type_and_a_missing_one_is_named() {
    in_bank(
        |entities| entities.with(Bonus(1)).with(7_u64).with(Bonus(2)),
        async |bank| {
            assert_eq!(bank.perform("ada", [DepositBonus]).await, Ok(2));
        },
    );
    in_bank(as_it_is, async |bank| {
        let why = bank.account("ada").send(Perform(vec![Deposit(1), DepositBonus])).await.unwrap_err();
        assert!(why.kind == ErrorKind::Unsupported && why.message.contains("bank::Bonus"), "{why}");
        assert_eq!(bank.show("ada").await.balance, 0);
    });
}

#[test]
fn the_time_of_a_handler_is_that_of_the_store_whatever_the_clock_of_its_host_says() {
    in_bank(as_it_is, async |bank| {
        bank.net.jump_clock(bank.host_of("ada"), 86_400_000).unwrap();
        bank.store.advance_clock(Duration::from_hours(1));
        bank.net.advance(Duration::from_secs(1)).await;
        bank.perform("ada", [DepositTime]).await.unwrap();
        let now = bank.store.due("account", None, 1).await.unwrap().now as u64;
        assert!((now - 30..=now).contains(&bank.show("ada").await.deposits[0]));
    });
}

#[test]
fn a_trace_passes_through_calls_and_messages_and_their_retries_on_another_host() {
    const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    in_bank(as_it_is, async |bank| {
        let traced =
            bank.net.node(3).with_trace_context(TRACE.parse().unwrap(), TraceState::of_headers(["a=1"])).group(GROUP);
        let steps = vec![
            NoteTrace,
            Ask("bob".into(), vec![NoteTrace]),
            Tell("cleo".into(), vec![PanicUntil(5), NoteTrace]),
            TellAfter(20_000, "dan".into(), vec![NoteTrace, Deposit(1)]),
        ];
        traced.entity::<Account>("ada").send(Perform(steps)).await.unwrap().unwrap();
        bank.net.crash(bank.host_of("ada"));
        bank.until(async || bank.show("dan").await.balance == 1).await;
        let _: u64 =
            traced.call("account", "perform", (json!({"key": "eve", "message": ["NoteTrace"]}),)).await.unwrap();
        assert_eq!(TRACES.take(), ["ada", "bob", "cleo", "dan", "eve"].map(|key| format!("{key} {TRACE} a=1")));
        bank.perform("ada", [NoteTrace]).await.unwrap();
        assert_eq!(TRACES.take(), ["ada"]);
    });
}
