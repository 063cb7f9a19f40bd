//! [`Announcement`]: how a sender outside a group makes sure that a member knows of its rumors.
//!
//! Members learn each other's heads by comparing. A sender outside compares only while it retains its rumors. If it is cut off for longer,
//! nobody would know that they are missing. So it states its heads to one member after that time.

use std::time::Duration;

use super::interface::{Context, Host, Output, Question, Reply};
use crate::{peer_id::PeerId, rumor::Content};

/// The mark of such a question. The marks of a [window](super::window) are higher.
pub(super) const MARK: u64 = 0;

/// The pause after a member has not taken the heads. A guess.
const PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Announcement {
    /// When to state the heads, if a rumor has started since they were last stated.
    due: Option<Duration>,
    is_asking: bool,
    /// The members take turns.
    turn: usize,
    /// How many members have said that they are not in the group, or know no heads.
    refusals: usize,
}

impl Announcement {
    pub(super) fn note_rumor(&mut self, expires: Duration) {
        self.due.get_or_insert(expires);
        self.refusals = 0;
    }

    pub(super) fn due<P: PeerId, M: Content, H>(&self, context: &Context<'_, P, M, H>) -> Option<Duration> {
        self.due.filter(|_| !self.is_asking && !context.gossip.is_in_group())
    }

    pub(super) fn poll<P: PeerId, M: Content, W>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, W>>,
    ) -> Option<Output<P, W>> {
        let Context { now, gossip, host } = context;
        if self.due(context)? > *now {
            return None;
        }
        self.due = Some(*now + PAUSE);
        self.turn += 1;
        // a view is empty while all members are out of reach
        let to = host.peer(self.turn.checked_rem(host.len())?);
        let heads = Vec::from_iter(gossip.ledger.open_heads());
        self.due = None;
        self.is_asking = !heads.is_empty();
        self.is_asking.then(|| Output::Ask { to, question: Question::Progress { mark: MARK, heads: heads.into() } })
    }

    /// Takes the end of the question, in a group of so many members.
    pub(super) fn answered(&mut self, now: Duration, reply: &Reply, members: usize) {
        self.is_asking = false;
        self.refusals += usize::from(*reply == Reply::Unable);
        if *reply == Reply::Silent || (*reply == Reply::Unable && self.refusals < members) {
            self.due = Some(now + PAUSE);
        }
    }
}
