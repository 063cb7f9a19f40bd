//! Two instances, and a store that fails.

use std::convert::identity;

use chinwag::{Performed, protocol::call::ErrorCode};
use futures_util::future::join;

use super::*;

/// Saves line 1, cuts its host off, and saves line 2 in a later instance. Returns the address of the earlier one.
async fn two_instances(library: &Library) -> RemoteAddr<Book> {
    library.write(1).await.unwrap();
    let cut_off = library.read().await.host;
    library.net.partition([vec![cut_off], Vec::from_iter((0..4).filter(|node| *node != cut_off))]);
    library.net.advance(15 * SECOND).await;
    library.write(2).await.unwrap();
    library.net.node(cut_off).group(GROUP).addr::<Book>("books").key("a")
}

#[test]
fn of_two_instances_only_the_later_one_saves() {
    in_library(identity, async |library| {
        let earlier = two_instances(&library).await;
        let why = earlier.send(Write(3)).await.unwrap().unwrap_err();
        assert!(why.message.contains("a later instance"), "{why}");
        library.net.heal();
        library.net.advance(40 * SECOND).await;
        assert_eq!(library.read().await.lines, [1, 2]);
    });
}

#[test]
fn while_the_store_is_away_no_key_starts_blank_and_saves_are_reported_and_retried() {
    in_library(
        |books| books.idle_after(SECOND),
        async |library| {
            library.write(1).await.unwrap();
            library.store.set_away(true);
            assert_eq!(library.write(2).await.unwrap_err().performed(), Performed::Unknown);
            let other = library.net.node(3).group(GROUP).addr::<Book>("books").key("b").with_deadline(30 * SECOND);
            assert!(other.send(Read).await.unwrap_err().has_code(ErrorCode::KeyNotStarted));
            library.net.advance(10 * SECOND).await;
            let host = library.read().await.host;
            assert!(library.trouble(host).await.contains("not saved"));
            library.store.set_away(false);
            library.net.advance(5 * SECOND).await;
            assert_eq!(library.stored().await, [1, 2]);
            assert!(!library.trouble(host).await.contains("books"));
        },
    );
}

#[test]
fn a_drain_while_the_store_is_away_loses_no_change() {
    in_library(identity, async |library| {
        library.write(1).await.unwrap();
        let host = library.read().await.host;
        library.store.set_away(true);
        library.edit(Edit::Add(2)).await;
        library.edit(Edit::Alarm(20 * SECOND)).await;
        library.drain(host).await;
        library.store.set_away(false);
        library.net.advance(40 * SECOND).await;
        assert_eq!(library.stored().await, [1, 2, ALARM]);
    });
}

#[test]
fn saves_with_an_unknown_outcome_lose_nothing_and_end_no_instance() {
    in_library(identity, async |library| {
        library.write(0).await.unwrap();
        library.store.set_doubt(0.5);
        for line in 1..30 {
            let _ = library.write(line).await;
        }
        library.store.set_doubt(0.0);
        library.net.advance(5 * SECOND).await;
        assert_eq!(library.stored().await, Vec::from_iter(0..30));
    });
}

#[test]
fn a_state_that_is_offered_again_does_not_replace_what_its_first_taker_has_saved() {
    in_library(identity, async |library| {
        library.write(1).await.unwrap();
        let giver = library.read().await.host;
        // the giver gets no answer in time, and so goes on offering the state
        for other in (0..3).filter(|other| *other != giver) {
            library.net.set_link_latency(other, giver, Latency::Constant(1_500));
        }
        library.net.drain(giver);
        let mut taker = giver;
        while taker == giver {
            taker = library.read().await.host;
        }
        library.write(2).await.unwrap();
        library.net.vanish(taker);
        library.net.advance(60 * SECOND).await;
        assert_eq!(library.read().await.lines, [1, 2]);
    });
}

#[test]
fn an_earlier_instance_that_stops_itself_does_not_take_the_row_back_for_its_mailbox() {
    in_library(identity, async |library| {
        let earlier = two_instances(&library).await;
        let (_, left) = join(earlier.send(Edit::AddSaveAndStop(3)), earlier.send(Write(4))).await;
        assert!(left.is_err());
        library.write(5).await.unwrap();
        assert_eq!(library.stored().await, [1, 2, 5]);
    });
}
