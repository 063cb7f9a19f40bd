//! How a receiver finds out which of its [watermarks](crate::watermarks) it may forget.
//!
//! ```text
//! the receiver's host   -> @waiting [kind, key]     a host of the sender reads its row from the store
//!                       <- the lowest count of each epoch that still waits for that receiver
//! ```
//!
//! The sender's queue has no part in this, so its handlers delay nothing.

use std::{collections::BTreeMap, time::Duration};

use chinwag::Gid;
use futures_util::{StreamExt, stream};
use tokio::time::sleep;

use super::setup::Setup;
use crate::{
    answer,
    outbox::Outbox,
    sender::Sender,
    wire::{Envelope, Number, WAITING},
};

/// The pauses in milliseconds before the senders are asked, and asked again if none has confirmed. The first one lets a sender commit that
/// its messages have arrived, and keeps the horizon behind the messages that are on their way. They are guesses.
const PAUSES: [u64; 5] = [200, 400, 1_600, 6_400, 25_600];

/// How many senders are asked at a time, and how long each has.
const MAX_CONCURRENT_CALLS: usize = 64;
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the watermarks whose messages have left the rows of their senders.
pub(super) async fn confirmed(setup: &Setup, key: &str, marks: Vec<(String, Number)>) -> Vec<(String, Number)> {
    for pause in PAUSES {
        sleep(Duration::from_millis(pause)).await;
        let asking = stream::iter(&marks).map(async |mark| is_confirmed(setup, key, mark).await.map(|()| mark.clone()));
        let confirmed: Vec<_> =
            asking.buffer_unordered(MAX_CONCURRENT_CALLS).filter_map(std::future::ready).collect().await;
        if !confirmed.is_empty() {
            return confirmed;
        }
    }
    Vec::new()
}

async fn is_confirmed(setup: &Setup, key: &str, (from, [epoch, count]): &(String, Number)) -> Option<()> {
    let own = &setup.sender;
    let mut names = from.splitn(3, '/');
    let gid = Gid::new(names.next()?).ok()?;
    let kind = names.next()?;
    let sender = names.next()?;
    let call = Envelope::new(sender, WAITING, &(&own.kind, key)).ok()?;
    let answer = Sender::of(&own.node, &gid, kind).call(call, CALL_TIMEOUT).await.ok()?;
    let lowest: BTreeMap<u64, u64> = answer::read(&answer).ok()?;
    lowest.get(epoch).is_none_or(|lowest| lowest > count).then_some(())
}

/// Returns the answer for a receiver, from the outbox of the sender.
pub(super) fn lowest_counts(outbox: &Outbox, (kind, key): &(String, String)) -> BTreeMap<u64, u64> {
    let mut lowest = BTreeMap::new();
    for (_, [epoch, count]) in outbox.numbers().filter(|(receiver, _)| *receiver == (kind, key)) {
        lowest.entry(epoch).or_insert(count);
    }
    lowest
}
