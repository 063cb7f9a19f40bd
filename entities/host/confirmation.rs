//! How a receiver finds out which of its [watermarks](crate::watermarks) it may forget.
//!
//! ```text
//! the receiver's host   -> @waiting [kind, key]     a host of the sender reads its row from the store
//!                       <- the lowest count of each epoch that still waits for that receiver
//! ```
//!
//! The sender's queue has no part in this, so its handlers delay nothing.

use std::{collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};

use chinwag::{CallError, Gid};
use futures_util::{StreamExt, stream};
use tokio::time::sleep;

use super::{batches::LOAD_BYTES, setup::Setup, state::Host, status::STORE};
use crate::{
    answer,
    outbox::Outbox,
    sender::Sender,
    store::StoreError,
    wire::{Envelope, Number, Reply, WAITING, bad_argument, brief},
};

/// The pauses in milliseconds before the senders are asked, and asked again if none has confirmed. The first one lets a sender commit that
/// its messages have arrived, and keeps the horizon behind the messages that are on their way. They are guesses.
const PAUSES: [u64; 5] = [200, 400, 1_600, 6_400, 25_600];

/// How many senders are asked at a time, and how long each has.
const AT_ONCE: usize = 64;
const TIME: Duration = Duration::from_secs(3);

/// Returns the watermarks whose messages have left the rows of their senders.
pub(super) async fn confirmed(setup: &Setup, key: &str, marks: Vec<(String, Number)>) -> Vec<(String, Number)> {
    for pause in PAUSES {
        sleep(Duration::from_millis(pause)).await;
        let asking = stream::iter(&marks).map(async |mark| is_confirmed(setup, key, mark).await.map(|()| mark.clone()));
        let confirmed: Vec<_> = asking.buffer_unordered(AT_ONCE).filter_map(std::future::ready).collect().await;
        if !confirmed.is_empty() {
            return confirmed;
        }
    }
    Vec::new()
}

async fn is_confirmed(setup: &Setup, key: &str, (from, [epoch, count]): &(String, Number)) -> Option<()> {
    let (own, mut names) = (&setup.sender, from.splitn(3, '/'));
    let (gid, kind, sender) = (Gid::new(names.next()?).ok()?, names.next()?, names.next()?);
    let call = Envelope::new(sender, WAITING, &(&own.kind, key)).ok()?;
    let answer = Sender::of(&own.node, &gid, kind).call(call, TIME).await.ok()?;
    let lowest: BTreeMap<u64, u64> = answer::read(&answer).ok()?;
    lowest.get(epoch).is_none_or(|lowest| lowest > count).then_some(())
}

/// Answers a receiver.
pub(super) async fn answer(host: Rc<Host>, call: Envelope) -> Result<Reply, CallError> {
    let (kind, key): (String, String) = serde_json::from_str(&call.body).map_err(|why| bad_argument(brief(why)))?;
    let outbox = match host.outboxes.ask(call.key.into(), 0).await {
        Ok(outbox) => outbox.ok_or_else(|| bad_argument("the outbox cannot be read"))?,
        Err(failure) => return Ok(Reply::Away { why: failure.why.to_string(), may_have_run: false }),
    };
    let mut lowest = BTreeMap::new();
    for (_, [epoch, count]) in outbox.numbers().filter(|(receiver, _)| *receiver == (&*kind, &*key)) {
        lowest.entry(epoch).or_insert(count);
    }
    Ok(Reply::Answer(serde_json::to_string(&lowest).map_err(|why| bad_argument(brief(why)))?))
}

/// Reads the outboxes of the first keys. Many receivers can ask for the same one.
pub(super) async fn load(setup: &Setup, keys: &[Arc<str>]) -> Result<Vec<Option<Rc<Outbox>>>, StoreError> {
    let mut places = BTreeMap::new();
    let is_new = |key: &&Arc<str>| {
        let next = places.len();
        *places.entry(Arc::clone(key)).or_insert(next) == next
    };
    let distinct: Vec<Arc<str>> = keys.iter().filter(is_new).cloned().collect();
    let rows = setup.ask(STORE, setup.store.backend().load_within(&setup.sender.kind, &distinct, LOAD_BYTES)).await?;
    let read =
        |row: Option<crate::store::Row>| Outbox::read(row.and_then(|row| row.outbox).as_deref()).ok().map(Rc::new);
    let outboxes: Vec<_> = rows.into_iter().map(read).collect();
    Ok(keys.iter().map_while(|key| outboxes.get(places[key]).cloned()).collect())
}
