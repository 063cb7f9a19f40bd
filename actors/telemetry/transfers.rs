//! [`FailingTransfers`]: the transfers between members that fail because of what they carry, so that repeating them does not help.
//!
//! The membership reports members that do not answer.

use std::{collections::BTreeMap, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    sync::Mutex,
};
use tokio::time::Instant;

/// The failures in a row from which a transfer is reported, and for how long the last one counts. Both are guesses.
const MIN_FAILURES: u32 = 3;
const FAILURE_LIFETIME: Duration = Duration::from_mins(1);

/// The most transfers that are remembered. A guess: a few show the cause.
const MAX_TRANSFERS: usize = 16;

#[derive(Default)]
pub(crate) struct FailingTransfers(Mutex<BTreeMap<TransferKey, FailureRun>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TransferKey {
    what: &'static str,
    gid: Gid,
    peer: Nid,
}

struct FailureRun {
    count: u32,
    last: Instant,
    text: String,
}

impl FailingTransfers {
    /// Notes how a transfer has ended. `what` is a plural, such as "rumors".
    pub(crate) fn note<T>(&self, what: &'static str, gid: &Gid, peer: Nid, outcome: &Result<T, CallError>) {
        let mut failing = self.0.lock();
        let key = TransferKey { what, gid: gid.clone(), peer };
        let Err(why) = outcome else {
            failing.remove(&key);
            return;
        };
        failing.retain(|_, run| run.last.elapsed() < FAILURE_LIFETIME);
        if !is_fault_of_content(why) || failing.len() >= MAX_TRANSFERS && !failing.contains_key(&key) {
            return;
        }
        let count = failing.get(&key).map_or(1, |run| run.count.saturating_add(1));
        let text =
            format!("the transfer of the {what} of {gid} between this node and {} keeps failing: {why}", peer.sid());
        if count == MIN_FAILURES {
            log::warn!(target: "chinwag::messages", sid:% = peer.sid(), cause:% = why; "{text}");
        }
        failing.insert(key, FailureRun { count, last: Instant::now(), text });
    }

    /// Describes one transfer that keeps failing, if there is any.
    pub(crate) fn trouble(&self) -> Option<String> {
        let failing = self.0.lock();
        let run = failing.values().find(|run| run.count >= MIN_FAILURES && run.last.elapsed() < FAILURE_LIFETIME)?;
        Some(run.text.clone())
    }
}

fn is_fault_of_content(why: &CallError) -> bool {
    let is_unreadable = matches!(why.kind, ErrorKind::BadAnswer | ErrorKind::BadArgument | ErrorKind::BadCall);
    is_unreadable && !why.is_misdirected() || why.kind == CallError::limit_exceeded("").kind
}
