//! The tests that every store has to pass.

use std::sync::Arc;

use futures_util::future::try_join_all;

use super::backend::{Backend, Change, Entry, EntryChange, Row, StoreError, Write, Written};

const KIND: &str = "chinwag-check";

/// Tests a backend, as the three of this crate are tested. It leaves rows of the kind `chinwag-check`, so give it an empty store.
///
/// ```
/// use chinwag_entities::store::{MemoryStore, check_backend};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// check_backend(&MemoryStore::new(1)).await.unwrap();
/// # }
/// ```
///
/// # Errors
/// The first error of the backend.
///
/// # Panics
/// If the backend does not keep a promise of [`Backend`].
pub async fn check_backend(store: &dyn Backend) -> Result<(), StoreError> {
    rows_return_as_they_were_written(store).await?;
    only_the_expected_token_writes(store).await?;
    one_of_many_writers_wins(store).await?;
    rows_are_due_and_expire(store).await?;
    keys_are_listed_by_their_bytes(store).await?;
    if store.tables_version() > 1 {
        entries_are_written_and_purged_with_their_row(store).await?;
    }
    Ok(())
}

fn change(key: &str, expected: Option<i64>, row: Row) -> Change {
    Change { key: key.into(), expected, row: Arc::new(row) }
}

fn row(token: i64) -> Row {
    Row { token, calls: "{}".to_owned(), ..Row::default() }
}

async fn rows_return_as_they_were_written(store: &dyn Backend) -> Result<(), StoreError> {
    let long = "k".repeat(crate::wire::MAX_KEY_BYTES);
    let keys = [
        "ada",
        "Ada",
        "ada ",
        "'); DROP TABLE chinwag_entities; --",
        "{a,\"b\"}\\",
        "NULL",
        "1",
        "1.0",
        "é🛒",
        "%",
        &long,
    ];
    let state = r#"{"b": "\u0000é", "a": 1.0, "large": 18446744073709551615}"#;
    let full = |token| Row {
        state: Some(state.into()),
        outbox: Some("[]".into()),
        alarm: Some(i64::MAX),
        due: Some(i64::MAX),
        ..row(token)
    };
    let changes: Vec<Change> = keys.iter().zip(i64::MIN..).map(|(key, token)| change(key, None, full(token))).collect();
    assert_eq!(store.commit(KIND, &changes).await?, [true; 11], "keys differ by any byte");

    let keys: Vec<Arc<str>> = keys.into_iter().chain(["absent"]).map(Arc::from).collect();
    let rows: Vec<Option<Row>> = changes.iter().map(|change| Some(Row::clone(&change.row))).chain([None]).collect();
    assert_eq!(store.load(KIND, &keys).await?, rows, "a load returns each row as it was written");
    let first = store.load_within(KIND, &keys, 1).await?;
    assert!(!first.is_empty() && rows.starts_with(&first), "a load within a bound returns the first rows");
    let tokens: Vec<Option<i64>> = rows.iter().map(|row| Some(row.as_ref()?.token)).collect();
    assert_eq!(store.tokens(KIND, &keys).await?, tokens, "the tokens are those of the rows");
    assert_eq!(store.load("chinwag-other", &keys[..1]).await?, [None], "kinds do not share keys");
    Ok(())
}

async fn only_the_expected_token_writes(store: &dyn Backend) -> Result<(), StoreError> {
    store.commit(KIND, &[change("x", None, row(1)), change("y", None, row(2)), change("z", None, row(3))]).await?;
    let changes = [
        change("z", Some(3), row(4)),
        change("y", Some(9), row(5)),
        change("x", None, row(6)),
        change("w", Some(1), row(7)),
    ];
    assert_eq!(store.commit(KIND, &changes).await?, [true, false, false, false], "each row has its own result");
    let tokens = store.tokens(KIND, &["z", "y", "x", "w"].map(Arc::from)).await?;
    assert_eq!(tokens, [Some(4), Some(2), Some(1), None], "a conflict changes nothing");
    Ok(())
}

async fn one_of_many_writers_wins(store: &dyn Backend) -> Result<(), StoreError> {
    let keys: Vec<Arc<str>> = (0..64).map(|key| format!("race {key}").into()).collect();
    for round in 1..=4 {
        let expected = store.tokens(KIND, &keys).await?;
        // each writer begins at another key
        let order = |writer: usize| (0..64).map(move |index| (index + 8 * writer) % 64);
        let token = |writer: usize, key: usize| (round * 1_000 + writer * 64 + key) as i64;
        let batch =
            |writer| order(writer).map(|key| change(&keys[key], expected[key], row(token(writer, key)))).collect();
        let batches: Vec<Vec<Change>> = (0..8).map(batch).collect();
        let results = try_join_all(batches.iter().map(|batch| store.commit(KIND, batch))).await?;
        let stored = store.tokens(KIND, &keys).await?;
        assert_eq!(results.concat().iter().filter(|has_won| **has_won).count(), 64, "one writer wins each key");
        for (writer, results) in results.iter().enumerate() {
            let is_stored: Vec<bool> = order(writer).map(|key| stored[key] == Some(token(writer, key))).collect();
            assert_eq!(*results, is_stored, "the row is that of the winner");
        }
    }
    Ok(())
}

async fn rows_are_due_and_expire(store: &dyn Backend) -> Result<(), StoreError> {
    let now = store.due(KIND, None, 1).await?.now;
    let past = now - 1_000;
    let future = now + 3_600_000;
    let due = [("due b", past), ("due a", past), ("due Z", past), ("due c", past - 1), ("due later", future)];
    let due =
        due.into_iter().zip(10..).map(|((key, time), token)| change(key, None, Row { due: Some(time), ..row(token) }));
    let expiring = [("gone 1", past), ("gone 2", past), ("stays", future)];
    let expired = expiring
        .into_iter()
        .zip(20..)
        .map(|((key, time), token)| change(key, None, Row { expires: Some(time), ..row(token) }));
    store.commit(KIND, &due.chain(expired).collect::<Vec<_>>()).await?;

    let first = store.due(KIND, None, 2).await?.rows;
    let rest = store.due(KIND, first.last(), 9).await?.rows;
    let pages = [first, rest].map(|page| page.into_iter().map(|row| row.key).collect::<Vec<_>>());
    assert_eq!(pages, [["due c", "due Z"], ["due a", "due b"]], "due rows come in pages, by time and key");

    assert_eq!(
        [store.purge(KIND, 1).await?, store.purge(KIND, 9).await?],
        [1, 1],
        "a purge removes at most so many rows"
    );
    assert_eq!(
        store.tokens(KIND, &expiring.map(|(key, _)| key.into())).await?,
        [None, None, Some(22)],
        "only expired rows go"
    );
    Ok(())
}

async fn keys_are_listed_by_their_bytes(store: &dyn Backend) -> Result<(), StoreError> {
    let Some(first) = store.list_keys(KIND, "", 6).await? else { return Ok(()) };
    let first: Vec<_> = first.into_iter().map(|row| row.key).collect();
    assert_eq!(
        first,
        ["%", "'); DROP TABLE chinwag_entities; --", "1", "1.0", "Ada", "NULL"],
        "keys are ordered by their bytes"
    );
    let last = store.list_keys(KIND, "z", 9).await?.unwrap_or_default();
    let last: Vec<_> = last.iter().map(|row| (row.key.as_str(), row.has_state)).collect();
    assert_eq!(
        last,
        [("z", false), ("{a,\"b\"}\\", true), ("é🛒", true)],
        "a page begins at its key, and has rows without a state"
    );
    assert_eq!(store.list_keys("chinwag-another", "", 9).await?, Some(Vec::new()), "a page has the keys of one kind");
    Ok(())
}

async fn entries_are_written_and_purged_with_their_row(store: &dyn Backend) -> Result<(), StoreError> {
    let write = |change, entries: &[(i64, Option<&str>)]| Write {
        change,
        entries: entries
            .iter()
            .map(|(place, text)| EntryChange { place: *place, text: text.map(Into::into) })
            .collect(),
    };
    let commit = async |writes: &[Write]| {
        let written = store.commit_with_entries(KIND, writes).await?;
        Ok::<_, StoreError>(Vec::from_iter(written.iter().map(|written| matches!(written, Written::Yes))))
    };
    let load = async |key: &str| {
        let mut entries = store.load_entries(KIND, &[key.into()], 0).await?.concat();
        entries.sort_unstable();
        Ok::<_, StoreError>(Vec::from_iter(entries.into_iter().map(|Entry { place, text }| format!("{place} {text}"))))
    };
    let first = [(1, Some("1")), (2, Some("2")), (i64::MAX, Some("\"é\""))];
    commit(&[write(change("p", None, row(31)), &first), write(change("q", None, row(32)), &first[..1])]).await?;
    let second = [(1, None), (2, Some("4")), (3, Some("3")), (9, None)];
    let expired = Row { expires: Some(0), ..row(33) };
    let written =
        commit(&[write(change("p", Some(31), expired), &second), write(change("q", Some(0), row(34)), &second)])
            .await?;
    assert_eq!(written, [true, false], "each row has its own result");
    assert_eq!(load("p").await?, ["2 4", "3 3", "9223372036854775807 \"é\""], "entries are put, replaced and removed");
    assert_eq!(load("q").await?, ["1 1"], "a conflict changes no entry");
    store.purge(KIND, 9).await?;
    assert_eq!(load("p").await?, [""; 0], "entries are purged with their row");
    Ok(())
}
