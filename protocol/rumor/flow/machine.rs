//! The state machine: one per node and group.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::RangeInclusive,
    time::Duration,
};

use super::{
    announcing,
    interface::{Context, Host, Input, Output, Question, Reply},
    searches::{Search, SearchStep},
    sending::OriginState,
};
use crate::{
    peer_id::PeerId,
    release_if_empty,
    rumor::{Content, Head, Progress, StreamId},
};

/// How soon a node looks again for room in its inbox, and whether members have to be asked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long after its readiness a node reports what a crash has interrupted. A guess: its program has subscribed to its events by then.
const SUBSCRIBING_TIME: Duration = Duration::from_millis(500);

/// The most searches with questions under way. A guess.
const MAX_ASKING_SEARCHES: usize = 256;

/// The most ranges of sequences in an answer. The asker comes back for the later ones.
pub const MAX_RANGES: usize = 64;

/// What waits in one group. `W` is an own rumor that has not started.
#[derive(Debug)]
pub struct Flow<P, W> {
    searches: BTreeMap<StreamId<P>, Search>,
    /// When the searches are next looked at.
    next_look: Duration,
    /// Since when the node has been ready with messages to report that its former process had begun.
    ready_since: Option<Duration>,
    /// `None` until it is needed, so that an idle node is small.
    sending: Option<Box<OriginState<P, W>>>,
    outputs: VecDeque<Output<P, W>>,
    timer: Option<Duration>,
}

impl<P, W> Default for Flow<P, W> {
    fn default() -> Self {
        Flow {
            searches: BTreeMap::new(),
            next_look: Duration::ZERO,
            ready_since: None,
            sending: None,
            outputs: VecDeque::new(),
            timer: None,
        }
    }
}

impl<P: PeerId, W> Flow<P, W> {
    /// Takes an input.
    pub fn handle<M: Content>(&mut self, context: &mut Context<'_, P, M, impl Host<P, W>>, input: Input<P, W>) {
        match input {
            Input::Submitted { rumor, due } => {
                if let Err(rumor) = self.sending().submit(rumor, due) {
                    self.outputs.push_back(Output::Refuse(rumor));
                }
            }
            Input::Answered { question: Question::Progress { mark: announcing::MARK, .. }, reply, .. } => {
                self.sending().announcement.answered(context.now, &reply, context.host.len());
            }
            Input::Answered { from, question: Question::Progress { mark, .. }, reply } => {
                let progress = match reply {
                    Reply::Behind(number) => Progress::Behind(number),
                    Reply::Silent => Progress::Silent,
                    Reply::Reached | Reply::Unable | Reply::Holds { .. } => Progress::Reached,
                };
                self.sending().has_changed = true;
                if self.sending().window.answered(context.now, (from, mark), progress, context.host.stall_time()) {
                    self.outputs.push_back(Output::LeftBehind(from));
                }
            }
            Input::Answered { from, question: Question::Holds { stream, sequences }, reply } => {
                self.search_answered(context, from, stream, &sequences, reply);
            }
            Input::Answered { question: Question::Clock, .. } => self.sending().note_clock_read(),
            Input::Answered { question: Question::Custody(_), .. } => {}
            Input::Timer => {
                self.timer = None;
                if let Some(sending) = &mut self.sending {
                    sending.has_changed = true;
                }
            }
        }
    }

    /// Notes an own rumor that has started, and takes so much memory.
    pub fn note_started(&mut self, now: Duration, bytes: usize) {
        self.sending().window.started(now, bytes);
    }

    /// Notes the same for a rumor of another origin. Members retain the rumors of all origins together.
    pub fn note_received(&mut self, bytes: usize) {
        if let Some(sending) = &mut self.sending {
            sending.window.received(bytes);
        }
    }

    /// Answers the question of a peer.
    pub fn respond<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, W>>,
        from: P,
        question: &Question<P>,
    ) -> Reply {
        match question {
            Question::Progress { heads, .. } => progress(context, heads),
            Question::Custody(heads) => {
                let mut reply = progress(context, heads);
                for &Head { stream, position, .. } in heads.iter() {
                    if context.gossip.lacks(&stream.rumor(position.sequence)) {
                        let sequences = position.sequence..=position.sequence;
                        self.outputs.push_back(Output::Fetch { holder: from, stream, sequences });
                        reply = Reply::Behind(0);
                    }
                }
                reply
            }
            Question::Holds { stream, sequences } => {
                let is_sending = context.gossip.ledger.is_open(*stream);
                context.gossip.close_if_forged(&stream.rumor(*sequences.end()));
                context.gossip.expire(context.now);
                Reply::Holds { sequences: held_of(context, *stream, sequences), is_sending }
            }
            Question::Clock => Reply::Reached,
        }
    }

    /// Returns the next thing to do now.
    pub fn poll<M: Content>(&mut self, context: &mut Context<'_, P, M, impl Host<P, W>>) -> Option<Output<P, W>> {
        if self.has_work_for_ticks(context) && context.now >= self.next_look {
            self.next_look = context.now + context.gossip.tick_length();
            self.report_interrupted(context);
            self.search(context);
        }
        self.outputs.pop_front().or_else(|| self.sending.as_mut()?.poll(context)).or_else(|| self.poll_timer(context))
    }

    fn has_work_for_ticks<M: Content, H>(&self, context: &Context<'_, P, M, H>) -> bool {
        context.gossip.order.is_behind() || !self.searches.is_empty() || context.gossip.ledger.has_interrupted()
    }

    /// Reports what a crash has interrupted. The streams concerned wait for that.
    fn report_interrupted<M: Content>(&mut self, context: &mut Context<'_, P, M, impl Host<P, W>>) {
        if context.gossip.ledger.has_interrupted() && context.host.is_ready() {
            let since = *self.ready_since.get_or_insert(context.now);
            if context.now >= since + SUBSCRIBING_TIME {
                context.gossip.report_interrupted();
            }
        }
    }

    /// Keeps one search for each hole, and lets each take its next step.
    fn search<M: Content>(&mut self, context: &mut Context<'_, P, M, impl Host<P, W>>) {
        // a hole may yet turn out to lie before the stay
        if context.gossip.stay.awaits_stamp() && context.gossip.is_in_group() {
            return;
        }
        let mut before = std::mem::take(&mut self.searches);
        for (stream, hole) in context.gossip.order.holes() {
            let mut search = match before.remove(&stream) {
                Some(search) if search.hole.first == hole.first || search.is_asking() => search,
                _ => Search::new(hole, context.now, context.gossip.lateness()),
            };
            if search.hole.first == hole.first {
                search.follow(hole);
            }
            self.searches.insert(stream, search);
        }
        // the answers to these must not count for the next search in the same stream
        self.searches.extend(before.into_iter().filter(|(_, search)| search.is_asking()));
        let mut asking = self.searches.values().filter(|search| search.is_asking()).count();
        for (&stream, search) in &mut self.searches {
            if asking >= MAX_ASKING_SEARCHES {
                break;
            }
            match search.poll(context, stream) {
                SearchStep::Wait => {}
                SearchStep::GiveUp => give_up(context, stream, search),
                SearchStep::Ask(peers) => {
                    asking += 1;
                    let question = Question::Holds { stream, sequences: search.hole.first..=search.hole.end.sequence };
                    self.outputs.extend(peers.into_iter().map(|to| Output::Ask { to, question: question.clone() }));
                }
            }
        }
        release_if_empty(&mut self.searches);
    }

    fn search_answered<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, W>>,
        holder: P,
        stream: StreamId<P>,
        asked: &RangeInclusive<u64>,
        mut reply: Reply,
    ) {
        let Some(search) = self.searches.get_mut(&stream) else { return };
        if let Reply::Holds { sequences, .. } = &mut reply {
            sequences.retain(|held| asked.contains(held.start()) && asked.contains(held.end()));
            self.outputs.extend(sequences.iter().map(|held| Output::Fetch { holder, stream, sequences: held.clone() }));
        }
        if search.answered(context, &reply) {
            give_up(context, stream, search);
            self.searches.remove(&stream);
        }
    }

    /// Returns whether this node seeks the missing rumors of a stream.
    pub fn is_seeking(&self, stream: StreamId<P>) -> bool {
        self.searches.contains_key(&stream)
    }

    /// Iterates over the streams that wait for missing rumors, each with the time at which that began.
    pub fn searches(&self) -> impl Iterator<Item = (StreamId<P>, Duration)> {
        self.searches.iter().map(|(stream, search)| (*stream, search.began))
    }

    /// Returns a member for which own rumors wait, and since when it has been asked.
    pub fn awaited(&self) -> Option<(P, Duration)> {
        self.sending.as_ref().filter(|sending| sending.has_waiting())?.window.awaited()
    }

    fn sending(&mut self) -> &mut OriginState<P, W> {
        self.sending.get_or_insert_default()
    }

    fn poll_timer<M: Content, H>(&mut self, context: &Context<'_, P, M, H>) -> Option<Output<P, W>> {
        let now = context.now;
        let is_pacing =
            self.sending.as_ref().is_some_and(|sending| sending.window.is_asking() || sending.has_waiting());
        let after = if context.gossip.order.is_due() || is_pacing {
            POLL_INTERVAL
        } else if self.has_work_for_ticks(context) {
            self.next_look.saturating_sub(now)
        } else {
            let sending = self.sending.as_ref()?;
            let due = sending.window.next_recheck().into_iter().chain(sending.announcement.due(context)).min()?;
            due.saturating_sub(now).max(POLL_INTERVAL)
        };
        if self.timer.is_some_and(|due| due <= now + after) {
            return None;
        }
        self.timer = Some(now + after);
        Some(Output::Timer(after))
    }
}

/// Stops waiting for the rumors of a search. A node that stops leaves that to its next process, whose program can hear of the gap.
fn give_up<P: PeerId, M: Content, W>(
    context: &mut Context<'_, P, M, impl Host<P, W>>,
    stream: StreamId<P>,
    search: &Search,
) {
    if !(context.host.is_stopping() && context.gossip.ledger.is_stored()) {
        context.gossip.order.give_up(stream, search.hole.end);
    }
}

/// Takes the heads of an origin, and says whether the cursors have reached them.
fn progress<P: PeerId, M: Content, W>(context: &mut Context<'_, P, M, impl Host<P, W>>, heads: &[Head<P>]) -> Reply {
    context.gossip.take_heads(context.host, heads);
    let mut passed = 0_u64;
    let mut is_behind = false;
    for head in heads {
        // a stream that has found no room in the table is below the floor
        if let Some(cursor) = context.gossip.ledger.cursor(head.stream) {
            passed = passed.wrapping_add(cursor.messages);
            is_behind |= cursor.sequence < head.position.sequence;
        }
    }
    if is_behind { Reply::Behind(passed) } else { Reply::Reached }
}

/// Returns the lowest of some sequences of a stream that this node holds.
fn held_of<P: PeerId, M: Content, H>(
    context: &Context<'_, P, M, H>,
    stream: StreamId<P>,
    sequences: &RangeInclusive<u64>,
) -> Vec<RangeInclusive<u64>> {
    let after = stream.rumor(sequences.start().saturating_sub(1));
    let last = stream.rumor(*sequences.end());
    let mut ranges: Vec<RangeInclusive<u64>> = Vec::new();
    for (_, sequence) in context.gossip.store.between(Some(&after), Some(&last)).filter_map(|id| id.place()) {
        if let Some(range) = ranges.last_mut().filter(|range| *range.end() + 1 == sequence) {
            *range = *range.start()..=sequence;
        } else if ranges.len() < MAX_RANGES {
            ranges.push(sequence..=sequence);
        } else {
            break;
        }
    }
    ranges
}
