//! [`OriginState`]: the own rumors that wait for the [`Window`].

use std::{collections::VecDeque, time::Duration};

use super::{
    interface::{Context, Host, Output, Question},
    milestones::Milestones,
    writes::Writes,
};
use crate::{
    peer_id::PeerId,
    rumor::{Id, Place, Window},
};

/// The most rumors of a group that wait to start. A guess: more than a node admits calls.
const MAX_WAITING: usize = 8_192;

#[derive(Debug)]
pub(super) struct OriginState<P, W> {
    pub window: Window<P>,
    pub milestones: Milestones,
    pub writes: Writes,
    pub last_replayed: Option<Id<P>>,
    /// Whether a peer has answered a push of the last rumor.
    pub is_taken: bool,
    /// Whether anything has happened that may let a rumor start, or make a question due.
    pub has_changed: bool,
    waiting: VecDeque<UnstartedRumor<W>>,
    questions: VecDeque<(P, Place)>,
}

#[derive(Debug)]
struct UnstartedRumor<W> {
    rumor: W,
    due: Option<Duration>,
}

impl<P, W> Default for OriginState<P, W> {
    fn default() -> Self {
        OriginState {
            window: Window::default(),
            milestones: Milestones::default(),
            writes: Writes::default(),
            last_replayed: None,
            is_taken: false,
            has_changed: false,
            waiting: VecDeque::new(),
            questions: VecDeque::new(),
        }
    }
}

impl<P: PeerId, W> OriginState<P, W> {
    /// Queues a rumor, or gives it back if too many wait.
    pub(super) fn submit(&mut self, rumor: W, due: Option<Duration>) -> Result<(), W> {
        if self.waiting.len() >= MAX_WAITING {
            return Err(rumor);
        }
        self.waiting.push_back(UnstartedRumor { rumor, due });
        self.has_changed = true;
        Ok(())
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns a rumor that may start, or else a question that is due.
    pub(super) fn poll<T, M>(&mut self, context: &Context<'_, P, M, impl Host<P, T, W>>) -> Option<Output<P, T, W>> {
        if self.has_changed {
            if let Some(rumor) = self.next_to_start(context) {
                return Some(Output::Start(rumor));
            }
            self.has_changed = false;
            self.window.expire(context.now, &context.gossip.config);
            self.questions.extend(self.window.questions(context.now, |member| context.host.is_member(*member)));
        }
        let (to, mark) = self.questions.pop_front()?;
        Some(Output::Ask { to, question: Question::Progress { mark, age: self.window.pause(context.now) } })
    }

    fn next_to_start<T, M>(&mut self, context: &Context<'_, P, M, impl Host<P, T, W>>) -> Option<W> {
        let Context { now, gossip, host } = context;
        while host.is_abandoned(&self.waiting.front()?.rumor) {
            self.waiting.pop_front();
        }
        let members = || {
            let all = (0..host.len()).map(|place| host.peer(place));
            all.filter(|member| *member != gossip.me && !host.is_reference(*member))
        };
        // a node that stops has no time for a slow member, which gets the last rumors from the others
        let is_due = self.waiting.front()?.due.is_some_and(|due| due <= *now) || host.is_stopping();
        let is_admitted = self.window.admits(*now, &gossip.config, members) || is_due;
        if !is_admitted || self.window.waits_for_itself(*now, host.own_progress(), host.stall_time()) {
            return None;
        }
        self.waiting.pop_front().map(|waiting| waiting.rumor)
    }
}
