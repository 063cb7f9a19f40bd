//! Delivers the one-way messages of a row, which stay in it until their entities have committed them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chinwag::ErrorKind;
use futures_util::{StreamExt, stream};

use super::{job::Job, state::Host};
use crate::{
    record::Letter,
    sender::Sender,
    wire::{Envelope, is_refusal},
};

/// The most rows whose messages are on their way, and to how many entities each sends at a time. The sweep finds the other rows.
const MOST_ROWS: usize = 512;
const AT_ONCE: usize = 16;

/// The deadline of a message. Its entity keeps the id at least so long, and another host takes over within that time.
const TIME: Duration = Duration::from_secs(20);

/// Returns whether a round of deliveries may begin for a key. It lasts until its [`Job::Delivered`] has ended.
pub(super) fn begin(host: &Host, key: &Arc<str>) -> bool {
    let mut delivering = host.delivering.borrow_mut();
    delivering.len() < MOST_ROWS && delivering.insert(key.clone())
}

/// Sends the messages for each entity one after the other, up to the first that fails.
pub(super) async fn deliver(host: &Host, from: &str, letters: Vec<Letter>) -> Job {
    let (count, mut by_entity) = (letters.len(), BTreeMap::<_, Vec<Letter>>::new());
    for letter in letters {
        by_entity.entry((letter.kind.clone(), letter.key.clone())).or_default().push(letter);
    }
    let sending = stream::iter(by_entity.into_values()).map(|letters| deliver_in_order(host, from, letters));
    let ids = sending.buffer_unordered(AT_ONCE).concat().await;
    Job::Delivered { is_complete: ids.len() == count, ids }
}

async fn deliver_in_order(host: &Host, from: &str, letters: Vec<Letter>) -> Vec<String> {
    let (own, status, mut ids) = (&host.setup.sender, &host.setup.status, Vec::new());
    for Letter { id, kind, key, method, body } in letters {
        let what = format!("the message {method} from the {} {from:?} to the {kind} {key:?}", own.kind);
        let call = Envelope { key, method, body, id: Some(id.clone()), ..Envelope::default() };
        match Sender::of(&own.node, &own.gid, &kind).call(call, TIME).await {
            Ok(answer) if is_refusal(&answer) => log::warn!("{what} was refused: {answer:.200}"),
            Ok(_) => {}
            // it has run, and only its answer is gone
            Err(why) if why.kind == ErrorKind::BadAnswer => {}
            Err(_) if own.node.is_stopping() => break,
            Err(why) => {
                status.note("messages", format!("{what} waits: {why}"));
                break;
            }
        }
        ids.push(id);
    }
    ids
}
