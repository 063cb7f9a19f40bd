//! [`OriginState`]: the own rumors that wait for the [`Window`], or for the clocks of members.
//!
//! A script can put a group on nodes that have never met. Each of these stamps its stay by its own clock, which may be ahead of the
//! origin's. Before its first rumor after a private edit, an origin therefore reads the clocks of the members that answer.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use super::{
    announcing::Announcement,
    interface::{Context, Host, Output, Question},
};
use crate::{
    clock::HybridTime,
    peer_id::PeerId,
    rumor::{Content, Head, Window},
};

/// The most rumors of a group that wait to start. A guess: more than a node admits calls.
const MAX_WAITING: usize = 8_192;

/// The most questions for clocks under way. A guess.
const MAX_OPEN_CLOCKS: usize = 256;

#[derive(Debug)]
pub(super) struct OriginState<P, W> {
    pub window: Window<P>,
    pub announcement: Announcement,
    /// Whether anything has happened that may let a rumor start, or make a question due.
    pub has_changed: bool,
    waiting: VecDeque<UnstartedRumor<W>>,
    questions: VecDeque<(P, u64)>,
    /// The last mark of the window that members were asked about, and the heads of the own streams at that mark.
    marked: (u64, Arc<[Head<P>]>),
    /// The private edit after which the clocks were last read.
    clocks_read_after: HybridTime,
    unread_clocks: Vec<P>,
    open_clocks: usize,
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
            announcement: Announcement::default(),
            has_changed: false,
            waiting: VecDeque::new(),
            questions: VecDeque::new(),
            marked: (0, Arc::default()),
            clocks_read_after: HybridTime::ZERO,
            unread_clocks: Vec::new(),
            open_clocks: 0,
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

    /// Notes that a question for a clock has ended.
    pub(super) fn note_clock_read(&mut self) {
        self.open_clocks = self.open_clocks.saturating_sub(1);
        self.has_changed = true;
    }

    /// Returns a rumor that may start, or else a question that is due.
    pub(super) fn poll<M: Content>(&mut self, context: &Context<'_, P, M, impl Host<P, W>>) -> Option<Output<P, W>> {
        if self.has_changed {
            if let Some(rumor) = self.next_to_start(context) {
                self.announcement.note_rumor(context.now + context.gossip.config.retained_age);
                return Some(Output::Start(rumor));
            }
            self.has_changed = false;
            self.window.expire(context.now, &context.gossip.config);
            self.questions.extend(self.window.questions(context.now, |member| context.host.is_member(*member)));
        }
        if self.open_clocks < MAX_OPEN_CLOCKS
            && let Some(to) = self.unread_clocks.pop()
        {
            self.open_clocks += 1;
            return Some(Output::Ask { to, question: Question::Clock });
        }
        let Some((to, mark)) = self.questions.pop_front() else { return self.announcement.poll(context) };
        self.note_mark(context, mark);
        Some(Output::Ask { to, question: Question::Progress { mark, heads: self.marked.1.clone() } })
    }

    /// Keeps the heads of the own streams as they are when a mark is first used.
    fn note_mark<M: Content>(&mut self, context: &Context<'_, P, M, impl Host<P, W>>, mark: u64) {
        if self.marked.0 != mark {
            let retained = context.host.clock(context.now).saturating_sub(context.gossip.config.retained_age);
            let heads = context.gossip.ledger.open_heads().filter(|head| head.position.stamp >= retained);
            self.marked = (mark, heads.collect());
        }
    }

    fn next_to_start<M: Content>(&mut self, context: &Context<'_, P, M, impl Host<P, W>>) -> Option<W> {
        let Context { now, gossip, host } = context;
        while host.is_abandoned(&self.waiting.front()?.rumor) {
            self.waiting.pop_front();
        }
        let members = || {
            let all = (0..host.len()).map(|place| host.peer(place));
            all.filter(|member| *member != gossip.me && !host.is_reference(*member))
        };
        if host.private_edit() > self.clocks_read_after {
            self.clocks_read_after = host.private_edit();
            self.unread_clocks = members().collect();
        }
        let has_read_clocks = self.unread_clocks.is_empty() && self.open_clocks == 0;
        // a node that stops has no time for a slow member, which gets the last rumors from the others
        let is_due = self.waiting.front()?.due.is_some_and(|due| due <= *now) || host.is_stopping();
        let is_admitted = (self.window.admits(*now, &gossip.config, members) && has_read_clocks) || is_due;
        // a question about the next rumor would often overtake it
        if let Some(mark) = self.window.mark() {
            self.note_mark(context, mark);
        }
        if !is_admitted || self.window.waits_for_itself(*now, host.own_progress(), host.stall_time()) {
            return None;
        }
        self.waiting.pop_front().map(|waiting| waiting.rumor)
    }
}
