//! When a state is saved, and what an instance begins with.

use std::{convert::identity, sync::Arc};

use chinwag::{ErrorKind, protocol::call::ErrorCode};
use chinwag_entities::store::{Backend as _, Change, Row};

use super::*;

#[test]
fn a_change_is_saved_within_a_second_whoever_makes_it() {
    in_library(identity, async |library| {
        library.edit(Edit::Add(1)).await;
        library.edit(Edit::AddLater(2)).await;
        library.net.advance(SECOND).await;
        assert_eq!(library.stored().await, [1]);
        library.net.advance(2 * SECOND).await;
        assert_eq!(library.stored().await, [1, 2]);
        library.edit(Edit::AddAndHang(3)).await;
        library.net.advance(SECOND).await;
        library.crash_all().await;
        assert_eq!(library.read().await.lines, [1, 2, 3]);
    });
}

#[test]
fn a_state_is_saved_before_each_kind_of_stop_but_not_after_a_panic() {
    in_library(
        |books| books.idle_after(3 * SECOND),
        async |library| {
            library.edit(Edit::AddLaterAndStop(1)).await;
            library.net.advance(2 * SECOND + SECOND / 10).await;
            assert_eq!(library.stored().await, [1]);
            library.book().send(Edit::AddAndPanic(2)).await.unwrap_err();
            library.edit(Edit::Add(3)).await;
            library.net.advance(10 * SECOND).await;
            assert_eq!(library.operate("@running", json!({})).await["keys"], json!([]));
            for line in 4..7 {
                library.edit(Edit::Add(line)).await;
                library.drain(library.read().await.host).await;
            }
            library.restart(0..3).await;
            assert_eq!(library.read().await.lines, [1, 3, 4, 5, 6]);
        },
    );
}

#[test]
fn an_unchanged_state_is_not_written_again() {
    in_library(identity, async |library| {
        library.write(1).await.unwrap();
        let kind = format!("books@{GROUP}");
        let token = async || library.store.tokens(&kind, &["a".into()]).await.unwrap()[0].unwrap();
        let before = token().await;
        for _ in 0..3 {
            library.read().await;
            library.net.advance(SECOND).await;
        }
        assert_eq!(token().await, before);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_alarm_wakes_its_key_once_and_never_early_also_after_a_crash() {
    in_library(
        |books| books.idle_after(SECOND),
        async |library| {
            library.edit(Edit::Alarm(SECOND / 2)).await;
            library.net.advance(2 * SECOND).await;
            assert_eq!(library.stored().await, [ALARM]);
            library.edit(Edit::Alarm(30 * SECOND)).await;
            let due = library.net.now() + 30 * SECOND;
            library.net.advance(SECOND / 10).await;
            library.crash_all().await;
            library.net.advance(due - library.net.now() - SECOND / 10).await;
            assert_eq!(library.stored().await, [ALARM]);
            library.net.advance(SECOND).await;
            assert_eq!(library.stored().await, [ALARM, ALARM]);
            library.net.advance(60 * SECOND).await;
            assert_eq!(library.read().await.lines, [ALARM, ALARM]);
        },
    );
}

#[test]
fn a_key_or_an_operator_deletes_a_state_and_the_next_message_starts_anew() {
    in_library(identity, async |library| {
        library.write(1).await.unwrap();
        library.edit(Edit::Alarm(5 * SECOND)).await;
        library.book().do_send(Edit::Delete).unwrap();
        library.write(2).await.unwrap();
        library.net.advance(10 * SECOND).await;
        assert_eq!(library.stored().await, [2]);
        assert_eq!(library.operate("@keys", json!({})).await["keys"], json!(["a"]));

        library.edit(Edit::Add(3)).await;
        library.operate("@delete", json!({"key": "a"})).await;
        library.net.advance(2 * SECOND).await;
        assert_eq!(library.operate("@keys", json!({})).await["keys"], json!([]));
        assert_eq!(library.read().await.lines, [0; 0]);
    });
}

#[test]
fn sessions_stay_through_a_move_and_both_sides_part_after_a_crash() {
    in_library(
        |books| books.idle_after(SECOND),
        async |library| {
            let enter = || library.net.on_thread(3, || Reader(library.net.node(3), library.book()).start()).unwrap();
            let [leaves, stays] = [enter(), enter()];
            library.net.advance(SECOND).await;
            library.drain(library.read().await.host).await;
            library.net.advance(40 * SECOND).await;
            assert_eq!(library.read().await.readers, 2);
            leaves.do_send(Close);
            library.net.advance(2 * SECOND).await;
            let Contents { readers, host, .. } = library.read().await;
            assert!(readers == 1 && stays.connected());

            library.net.crash(host);
            library.net.advance(15 * SECOND).await;
            library.read().await;
            library.net.advance(SECOND / 2).await;
            assert!(library.read().await.readers == 0 && !stays.connected());
        },
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_state_is_migrated_whether_it_moves_or_is_loaded_and_a_later_one_is_left_alone() {
    in_library(identity, async |library| {
        library.write(7).await.unwrap();
        library.net.state::<Release>().0.set(1);
        for host in 0..3 {
            library.drain(host).await;
            library.restart([host]).await;
        }
        assert_eq!(library.read().await.lines, [7, 0]);
        library.net.state::<Release>().0.set(2);
        library.crash_all().await;
        library.write(8).await.unwrap();
        library.net.state::<Release>().0.set(1);
        library.crash_all().await;
        let why = library.book().send(Read).await.unwrap_err();
        assert!(why.has_code(ErrorCode::KeyNotStarted) && why.message.contains("has the version 2"), "{why}");
        assert_eq!(library.stored().await, [7, 0, 1, 8]);

        // whichever host can read it gets the key, also if another one owns it
        for able in 0..3 {
            library.net.state::<Release>().0.set(1);
            library.crash_all().await;
            library.net.state::<Release>().0.set(2);
            library.drain(able).await;
            library.restart([able]).await;
            let Contents { lines, host, .. } = library.read().await;
            assert_eq!((lines, host), (vec![7, 0, 1, 8], able));
        }
    });
}

#[test]
fn an_edit_in_the_database_wins_over_the_instance_that_runs() {
    in_library(identity, async |library| {
        library.write(1).await.unwrap();
        let kind = format!("books@{GROUP}");
        let row = library.store.load(&kind, &["a".into()]).await.unwrap().remove(0).unwrap();
        let expected = Some(row.token);
        let row = Row { token: 1, state: row.state.as_ref().map(|state| state.replace("[1]", "[50]")), ..row };
        library.store.commit(&kind, &[Change { key: "a".into(), expected, row: Arc::new(row) }]).await.unwrap();
        assert!(library.write(2).await.unwrap_err().message.contains("an operator"));
        library.net.advance(SECOND).await;
        assert_eq!(library.read().await.lines, [50]);
    });
}

#[test]
fn a_host_keeps_the_fields_that_it_does_not_know() {
    in_library(identity, async |library| {
        let state = Some(r#"{"lines":[1],"rate":0.0,"readers":[],"title":"Emma"}"#.to_owned());
        let row = Row { token: 1, state, calls: r#"{"version":0,"writer":1,"saver":1}"#.into(), ..Row::default() };
        let change = Change { key: "a".into(), expected: None, row: Arc::new(row) };
        library.store.commit(&format!("books@{GROUP}"), &[change]).await.unwrap();
        library.write(2).await.unwrap();
        library.drain(library.read().await.host).await;
        library.write(3).await.unwrap();
        let state = &library.operate("@inspect", json!({"key": "a"})).await["state"];
        assert_eq!((&state["lines"], &state["title"]), (&json!([1, 2, 3]), &json!("Emma")));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_state_that_cannot_be_stored_is_reported_and_keeps_its_instance() {
    for (edit, cause) in [(Edit::Grow(60_000), "bytes as JSON"), (Edit::MakeNan, "NaN")] {
        in_library(
            |books| books.idle_after(SECOND),
            async |library| {
                library.write(1).await.unwrap();
                library.edit(edit).await;
                let why = library.write(2).await.unwrap_err();
                assert!(why.kind == ErrorKind::BadArgument && why.message.contains(cause), "{why}");
                library.net.advance(10 * SECOND).await;
                let Contents { lines, host, .. } = library.read().await;
                assert_eq!((lines.last(), library.stored().await), (Some(&2), vec![1]));
                assert!(library.trouble(host).await.contains(cause));
            },
        );
    }
}
