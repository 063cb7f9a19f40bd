//! Members that leave during a call on their group.
//!
//! A node that drains refuses calls for a moment before its farewell. Once that has arrived, the call counts as made after it, even if the
//! node's next process has joined before the call returns. So a rolling restart causes no errors.

use std::{collections::BTreeMap, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, Sid},
};
use tokio::time::{Instant, sleep_until};

use crate::wiring::{caller::Caller, stage::Stage};

/// How long a call waits for a farewell. A guess: most drains take a fraction of a second.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The members that leave during one call.
pub(crate) struct Leavers<'a> {
    caller: &'a Caller,
    began: Duration,
    deadline: Instant,
}

impl<'a> Leavers<'a> {
    /// For a call that begins now.
    pub(crate) fn from_now(caller: &'a Caller) -> Leavers<'a> {
        Leavers { caller, began: caller.wiring().time.now(), deadline: caller.time_limit().instant() }
    }

    /// Removes the refusals of stopping members that leave the group well before the call's deadline. Use it only if some member has
    /// run the call, which would otherwise look like a success.
    pub(crate) async fn omit(&self, gid: &Gid, errors: &mut BTreeMap<Sid, CallError>) {
        let wiring = self.caller.wiring();
        if errors.is_empty() || wiring.actors.membership.is_none() {
            return;
        }
        let is_refusal = |why: &CallError| why.is_refused_as(&ErrorKind::Stopping);
        let until = wiring.time.clock.after(MAX_WAIT.min(wiring.time.clock.until(self.deadline) / 2));
        let mut changes = wiring.cluster.group_changes.subscribe();
        loop {
            self.omit_those_that_have_left(errors);
            if !errors.values().any(is_refusal) {
                return;
            }
            let Ok(members) = self.caller.members(gid).await else { return };
            errors.retain(|sid, why| !is_refusal(why) || members.get(sid.as_str()).is_some());
            // nodes that stop together would wait for each other
            let may_wait = !wiring.stage.is_stopping() && Instant::now() < until;
            if !may_wait || !errors.values().any(is_refusal) {
                return;
            }
            tokio::select! {
                biased;
                Ok(()) = changes.changed() => {}
                () = wiring.stage.until_refusing(Stage::is_stopping) => {}
                () = sleep_until(until) => {}
            }
        }
    }

    /// A call that has waited behind other messages finds the port of such a member closed.
    fn omit_those_that_have_left(&self, errors: &mut BTreeMap<Sid, CallError>) {
        let left = self.caller.wiring().cluster.standing.left_since(self.began);
        errors.retain(|sid, why| {
            let is_refused = why.is_refused_as(&ErrorKind::Stopping) || why.is_refused_as(&ErrorKind::Unreachable);
            !is_refused || left.iter().all(|nid| nid.sid_of(sid.as_str().len()) != *sid)
        });
    }
}
