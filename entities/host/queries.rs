//! Answers [queries](crate::query), and the questions of receivers about [waiting messages](super::confirmation).

use std::{rc::Rc, sync::Arc};

use chinwag::{CallError, ErrorKind, protocol::call::DEFAULT_DEADLINE};
use futures_util::FutureExt;
use serde::Serialize;
use tokio::time::Instant;

use super::{
    confirmation::lowest_counts,
    snapshot::Snapshot,
    state::{Host, Input},
    status::{STORE, count},
};
use crate::{
    outbox::{Failing, Letter, Outbox},
    query::{ListKeys, MAX_RENEWED, Observe, Observed, Page, Renew, Shown},
    record::State,
    store::{StoreError, one_for_each},
    wire::{
        Envelope, INSPECT, KEYS, OBSERVE, RENEW, Reply, bad_argument, brief, check_name, check_name_of_type, unreadable,
    },
};

/// The most waiting messages that an inspection has, and the most bytes of one that it has in full, so that it fits into an answer.
const SHOWN_MESSAGES: usize = 2_048;
const SHOWN_BYTES: usize = 1 << 10;

/// The reply to a query that has no answer.
struct FailedQuery(Reply);

impl From<CallError> for FailedQuery {
    fn from(why: CallError) -> FailedQuery {
        FailedQuery(Reply::Failed(why))
    }
}

impl From<StoreError> for FailedQuery {
    fn from(why: StoreError) -> FailedQuery {
        FailedQuery(Reply::unserved(why))
    }
}

pub(super) async fn answer(host: Rc<Host>, call: Envelope) -> Reply {
    let answer = match &*call.method {
        KEYS => write(list_keys(&host, &call).await),
        INSPECT => write(inspect(&host, &call.key).await),
        OBSERVE => write(observe(&host, call).await),
        RENEW => write(renew(&host, &call).await),
        _ => write(waiting(&host, &call).await),
    };
    match answer {
        Ok(answer) => Reply::Answer(answer),
        Err(FailedQuery(reply)) => reply,
    }
}

fn write(answer: Result<impl Serialize, FailedQuery>) -> Result<String, FailedQuery> {
    Ok(serde_json::to_string(&answer?).map_err(|why| CallError::new(ErrorKind::BadAnswer, brief(why)))?)
}

async fn read(host: &Host, key: &str) -> Result<Rc<Snapshot>, StoreError> {
    host.snapshots.ask(key.into(), 0).await.map_err(|failure| failure.why)
}

fn outbox_of<'a>(host: &Host, key: &str, snapshot: &'a Snapshot) -> Result<&'a Outbox, CallError> {
    snapshot.outbox().map_err(|why| unreadable(&host.setup.sender.kind, key, why))
}

async fn waiting(host: &Host, call: &Envelope) -> Result<impl Serialize, FailedQuery> {
    let receiver = call.message()?;
    let snapshot = read(host, &call.key).await?;
    Ok(lowest_counts(outbox_of(host, &call.key, &snapshot)?, &receiver))
}

async fn list_keys(host: &Host, call: &Envelope) -> Result<Page, FailedQuery> {
    let setup = &host.setup;
    let kind = &host.setup.sender.kind;
    let asked: ListKeys = call.message()?;
    let (from, most) = asked.range()?;
    let _turn = host.scans.acquire().await;
    Ok(asked.page(kind, setup.ask(STORE, setup.store.backend().list_keys(kind, &from, most)).await?)?)
}

/// What `@inspect` answers.
#[derive(Serialize)]
struct Inspection {
    alarm: Option<i64>,
    messages: Vec<Undelivered>,
    now: i64,
    omitted: usize,
    state: Option<Shown>,
    unreadable: Option<String>,
    version: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Undelivered {
    delayed_until: Option<i64>,
    failing: Option<Box<Failing>>,
    failures: u32,
    id: String,
    key: String,
    kind: String,
    message: Shown,
    method: String,
}

/// Returns `None` for a key that has no state, no alarm and no messages.
async fn inspect(host: &Host, key: &str) -> Result<Option<Inspection>, FailedQuery> {
    let snapshot = read(host, key).await?;
    let row = snapshot.row.as_ref().filter(|row| row.state.is_some() || row.alarm.is_some() || row.outbox.is_some());
    let Some(row) = row else { return Ok(None) };
    let describe = |letter: &Letter| Undelivered {
        delayed_until: letter.delayed_until,
        failing: letter.failing.clone(),
        failures: letter.failures,
        id: letter.call_id(),
        key: letter.key.clone(),
        kind: letter.kind.clone(),
        message: if letter.body.len() <= SHOWN_BYTES {
            Shown::of(&letter.body)
        } else {
            Shown::Text(brief(&letter.body))
        },
        method: letter.method.clone(),
    };
    let mut letters = outbox_of(host, key, &snapshot)?.letters();
    let messages = letters.by_ref().take(SHOWN_MESSAGES).map(describe).collect();
    let state = State::of(Some(row)).ok().flatten();
    let checked = state.as_ref().filter(|state| state.version <= host.setup.version).map(host.setup.check_state);
    Ok(Some(Inspection {
        alarm: row.alarm,
        messages,
        now: host.setup.store.clock().now(),
        omitted: letters.count(),
        state: snapshot.state().map(Shown::of),
        unreadable: checked.and_then(Result::err).map(brief),
        version: state.map(|state| state.version),
    }))
}

async fn observe(host: &Host, call: Envelope) -> Result<Observed, FailedQuery> {
    let Observe { watcher, method, body } = call.message()?;
    check_name_of_type(&method)?;
    host.setup.check_public(&method)?;
    // this comes first, so that a commit which the read misses leads to a notification
    host.watchers.add(&watcher, [&*call.key]);
    let snapshot = read(host, &call.key).await?;
    let state = State::of(snapshot.row.as_ref()).map_err(|why| unreadable(&host.setup.sender.kind, &call.key, &why))?;
    let may_have_run = false;
    if let Some(reply) = host.setup.refer(&call.key, state.as_ref(), may_have_run) {
        return Err(FailedQuery(reply));
    }
    let call = Rc::new(Envelope { key: call.key, method, body, is_cached: true, ..Envelope::default() });
    let run = || {
        count(&host.setup.status.counts.watch_runs);
        let running =
            host.run(call.clone(), Input { state, ..Input::default() }, Instant::now() + DEFAULT_DEADLINE / 2);
        running.map(|run| run.handled.map(|handled| handled.answer))
    };
    let token = snapshot.row.as_ref().map(|row| row.token);
    let state = snapshot.hash_of_state();
    // an error can pass without a change of the state, so the watcher gets no token with it, and asks again
    Ok(Observed { token, state, answer: host.answers.find_or_run(&call, state, run).await? })
}

async fn renew(host: &Host, call: &Envelope) -> Result<Vec<Option<i64>>, FailedQuery> {
    let setup = &host.setup;
    let Renew { watcher, keys } = call.message()?;
    keys.iter().try_for_each(|key| check_name("key", key))?;
    if keys.len() > MAX_RENEWED || !keys.is_sorted_by(|one, next| one < next) {
        return Err(bad_argument(format!("a renewal has up to {MAX_RENEWED} keys, in ascending order")).into());
    }
    host.watchers.add(&watcher, keys.iter().map(String::as_str));
    let keys = Vec::from_iter(keys.into_iter().map(Arc::from));
    let _turn = host.scans.acquire().await;
    Ok(one_for_each(setup.ask(STORE, setup.store.backend().tokens(&setup.sender.kind, &keys)).await?, keys.len())?)
}
