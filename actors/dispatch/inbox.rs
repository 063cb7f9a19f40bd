//! The messages that a node has accepted and that have no deadline: rumors, and those of `do_send`.
//!
//! ```text
//! accepted   -> waits behind the earlier ones of its sender to its actor
//!            -> waits until the node has its service     a rumor only, for 30 s, or while it is retained if the node has offered that
//!            -> waits until its origin has room          a one-way message only; a rumor is not accepted without
//!            -> waits for its turn                       unless it is a one-way message for an unnamed actor
//!            -> goes back to its sender                  a message for a key only, whose instance has stopped or moves meanwhile
//!            -> is stored as begun                       a rumor only, on a node with a folder for its state
//!            -> waits until its service has room         the same; see `persistence/backlog.rs`
//!            -> goes through the pipeline                again for 60 s if its service is full, and while its actor or program is gone
//!            -> has run, is logged and counted, or is a gap
//! ```
//!
//! The messages of one sender for one service form a *line*, and one task for each line hands them over in order. Messages that have to
//! wait for none of this need no line (`unattended.rs`).
//!
//! The inbox is bounded where messages are accepted, and drops none silently. Each pair of an origin and a service has a share of the turns, and
//! rumors that wait for their service are counted apart, so neither a slow actor nor a missing one holds up the others. A one-way message
//! waits 30 s for an actor that is gone. That time counts from its arrival or from the actor's end, whichever is later, so all messages of
//! a line wait at the same time. It does not wait for a singleton that runs on another member.

mod absences;
mod handing;
mod programs;
mod unattended;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque, btree_map},
    ops::Range,
    rc::{Rc, Weak},
    sync::{self, Arc},
    time::Duration,
};

use chinwag_protocol::{
    PeerId as _,
    call::{Call, CallError, Client, ErrorKind, Reply},
    identity::{Gid, Nid},
    keys::listed_method,
    release_if_empty,
    stream::{Causes, Letter, MAX_LETTERS},
    value::{Text, memory_bytes},
};
use futures_util::future::join_all;
use tokio::{sync::Mutex, time::Instant};

pub(crate) use self::unattended::DirectParts;
use super::{
    pipeline::Pipeline,
    rights::{check_rights, may_ship_code},
};
use crate::{
    cluster::{
        offered::Offered,
        providers::{is_offered, is_unnamed, name_in},
    },
    delivery::{Pace, Unattended, charge_of},
    limits::{
        budgets::Budgets,
        limiter::{Permit, client_of},
    },
    persistence::backlog::BacklogEntry,
    request::letters::LetterSet,
    runtime::{
        task::spawn,
        work::{Work, WorkToken},
    },
    telemetry::{
        metrics::WaitingLine,
        reports::{MessageKind, is_missing},
    },
    wiring::tags::check_tags,
};

/// How long a message waits for a service that the node does not have. A guess: enough for a program to load its data.
const SERVICE_WAIT: Duration = Duration::from_secs(30);

/// How many rumors of a line are stored as begun with the first write. After a crash, those that are stored are a gap. The number is
/// multiplied by four after each batch. A guess.
const FIRST_BATCH: usize = 8;

/// After a batch that takes this long to hand over, the next one has the size [`FIRST_BATCH`] again. A guess.
const MAX_BATCH_TIME: Duration = Duration::from_millis(100);

/// How many one-way messages of one sender an unnamed actor gets until it has answered some. A guess: about as many as a named one.
const MAX_WITH_UNNAMED: usize = 4_096;

/// The same for the instance of a key, which has to work them off before it moves. One batch keeps it busy until the next is there.
const MAX_WITH_KEY: usize = MAX_LETTERS;

/// The messages that a node has accepted.
pub(crate) struct Inbox {
    pub pipeline: Rc<Pipeline>,
    /// What waits, by sender, group and service. A task empties each line.
    lines: RefCell<BTreeMap<LineKey, InboxLine>>,
    /// The number of messages of each origin that have not ended.
    unfinished: RefCell<BTreeMap<Client, usize>>,
    /// What has left its line, and may not have ended.
    begun: RefCell<VecDeque<Weak<Accepted>>>,
    /// The batches that have needed no line, and may not have ended.
    unattended: RefCell<Vec<sync::Weak<Unattended>>>,
    /// Counts the lone rumors among these batches.
    lone_rumors: Work,
    /// The programs beside the node, by the names of their offers.
    programs: RefCell<BTreeMap<Text, Rc<Program>>>,
    /// Held while messages are handed to their service. actix empties a mailbox without yielding, so an actor on the node's thread
    /// that got all messages at once would keep the node from answering probes.
    /// Its value is the time that actors have worked since the thread last looked at its sockets and timers.
    handing_over: Mutex<Duration>,
}

/// A sender, a group and a service.
type LineKey = (u64, Option<Gid>, Text);

/// The messages of a line.
#[derive(Default)]
struct InboxLine {
    queue: VecDeque<InboxItem>,
    absence: Absence,
}

/// The time since which the actor of a line is known to be gone.
type Absence = Rc<Cell<Option<Duration>>>;

/// The wait of a rumor whose service was missing when it came.
#[derive(Clone, Copy)]
struct ServiceWait {
    longest: Duration,
    /// Whether the node has offered that service.
    is_for_offer: bool,
}

/// What the messages for one program share.
#[derive(Default)]
struct Program {
    turn: Mutex<()>,
    absence: Absence,
}

/// A call for the inbox, or several typed messages for one actor.
pub(crate) struct Accepted {
    call: Call,
    /// Each takes the place of the call's method and first argument.
    letters: Option<Arc<LetterSet>>,
    /// Whether the rights of each letter have to be checked.
    may_ship_code: bool,
    /// The client that it is charged to.
    origin: Client,
    /// Identifies its sender: the origin of a rumor, or the stream of one-way messages.
    sender: u64,
    /// Set for a rumor.
    rumor_of: Option<RumorSource>,
    /// The memory that it takes.
    pub bytes: usize,
    arrived: Instant,
    /// When it was added to its line.
    added_at: Duration,
    /// Its part of the inbox, or of the memory for rumors that wait for their service once it `is_unrouted`.
    room: RefCell<Vec<Permit>>,
    is_unrouted: Cell<bool>,
    /// Held beside its part of the inbox, if it has come before a drain.
    work: Cell<Option<WorkToken>>,
    /// A singleton waits for this before it hands over.
    work_of_actor: Option<WorkToken>,
    /// Set for the letters of a key.
    pub return_path: Option<Box<ReturnPath>>,
}

/// The way back for letters whose instance closes before their turn. Their sender still has them, and passes them to the next instance.
pub(crate) struct ReturnPath {
    pub instance: Arc<Offered>,
    pub tell_sender: Box<dyn Fn()>,
}

/// Where a rumor comes from.
pub(crate) struct RumorSource {
    /// The group in which it spreads.
    pub gid: Gid,
    /// `None` for a reference node.
    pub origin: Option<Nid>,
    /// For how long that group retains rumors.
    pub retained_age: Duration,
}

impl Accepted {
    pub(crate) fn of_rumor(call: Call, letters: Option<Vec<Letter>>, origin: Client, source: RumorSource) -> Accepted {
        let letters = letters.map(|letters| LetterSet { letters, causes: Causes::default() });
        Accepted::of_set(call, letters, origin, source.origin.map_or(0, |origin| origin.bits()), Some(source))
    }

    fn of_set(
        call: Call,
        set: Option<LetterSet>,
        origin: Client,
        sender: u64,
        rumor_of: Option<RumorSource>,
    ) -> Accepted {
        let letters = set.as_ref().map_or(&[][..], |set| &set.letters);
        let of_letters = letters.iter().map(|letter| size_of::<Letter>() + letter.message.bytes().len());
        let bytes = memory_bytes(&call.arguments) + of_letters.sum::<usize>();
        let may_ship_code = letters.iter().any(|letter| may_ship_code(&call, &letter.message));
        let letters = set.map(Arc::new);
        Accepted {
            call,
            letters,
            may_ship_code,
            origin,
            sender,
            rumor_of,
            bytes,
            arrived: Instant::now(),
            added_at: Duration::ZERO,
            room: Default::default(),
            is_unrouted: Default::default(),
            work: Default::default(),
            work_of_actor: None,
            return_path: None,
        }
    }

    /// Returns the one-way messages of a stream. Many posts of one letter can wait, so each is also charged its own size.
    pub(crate) fn of_post(call: Call, letters: Vec<Letter>, causes: Causes, origin: Client, stream: u32) -> Accepted {
        // no common count bounds the messages in the mailboxes of unnamed actors
        let envelopes = if is_unnamed(&call.service) { charge_of(letters.len(), 0) } else { 0 };
        let more = envelopes + causes.memory_bytes() + size_of::<Accepted>();
        let accepted = Accepted::of_set(call, Some(LetterSet { letters, causes }), origin, stream.into(), None);
        Accepted { bytes: accepted.bytes + more, ..accepted }
    }

    fn line(&self) -> LineKey {
        (self.sender, self.rumor_of.as_ref().map(|source| source.gid.clone()), self.call.service.clone())
    }

    fn mark_unrouted(&self, room: Permit) {
        self.room.replace(vec![room]);
        self.is_unrouted.set(true);
        self.work.take();
    }

    /// The number of its messages.
    fn count(&self) -> usize {
        self.letters.as_ref().map_or(1, |set| set.letters.len())
    }

    fn letters(&self) -> &[Letter] {
        self.letters.as_ref().map_or(&[], |set| &set.letters)
    }

    fn method(&self, index: usize) -> &Text {
        self.letters().get(index).map_or(&self.call.method, |letter| &letter.method)
    }

    /// Returns the messages from an index on that have the same method.
    fn alike(&self, first: usize) -> Range<usize> {
        let method = self.method(first);
        first..(first..self.count()).find(|index| self.method(*index) != method).unwrap_or(self.count())
    }
}

/// What is in the inbox.
struct InboxItem {
    message: Rc<Accepted>,
    /// The permits that it has got with its turn.
    permits: Vec<Permit>,
    /// Set for a rumor on a node with a folder for its state.
    backlog_entry: Option<Rc<BacklogEntry>>,
    /// Set if its service was missing when it came.
    wait: Option<ServiceWait>,
    /// Called once, with whichever comes first: the method is missing, a call has its result, or letters are with their actor.
    outcome: Option<Box<dyn FnOnce(Reply)>>,
    /// Held for the letters of a key from their turn until that outcome.
    admission: Option<WorkToken>,
}

impl InboxItem {
    /// Returns the index of its first message that has not begun.
    fn first_not_begun(&self) -> usize {
        self.backlog_entry.as_ref().map_or(0, |backlog_entry| backlog_entry.begun())
    }

    fn release(&mut self) {
        self.permits.clear();
        self.message.room.take();
        self.message.work.take();
    }

    fn report_outcome(&mut self, reply: Reply) {
        if let Some(outcome) = self.outcome.take() {
            outcome(reply);
        }
        self.admission = None;
    }
}

impl Inbox {
    pub(crate) fn new(pipeline: Rc<Pipeline>) -> Inbox {
        Inbox {
            pipeline,
            lines: RefCell::default(),
            unfinished: RefCell::default(),
            begun: RefCell::default(),
            unattended: RefCell::default(),
            lone_rumors: Work::default(),
            programs: RefCell::default(),
            handing_over: Mutex::default(),
        }
    }

    /// Checks that the sender may make the call of some letters, and that this node has the method of one.
    ///
    /// # Errors
    /// The refusals of the pipeline that are known now. A missing method of an unnamed actor is only counted when its letters are run.
    pub(crate) fn check(&self, call: &Call, letters: &[Letter]) -> Result<(), CallError> {
        check_rights(call)?;
        if is_unnamed(&call.service) {
            return Ok(());
        }
        self.lacks_all(call.clone(), letters).map_or(Ok(()), Err)
    }

    /// Returns the error of a call whose method is missing, unless the method of one of the letters exists.
    fn lacks_all(&self, mut call: Call, letters: &[Letter]) -> Option<CallError> {
        let why = self.pipeline.lacks(&call)?;
        for same_method in letters.chunk_by(|one, next| one.method == next.method) {
            call.method = same_method[0].method.clone();
            let has_method = self.pipeline.lacks(&call).is_none();
            if has_method {
                return None;
            }
        }
        Some(why)
    }

    fn lacks(&self, message: &Accepted) -> Option<CallError> {
        self.lacks_all(self.call_without_arguments(message), message.letters())
    }

    /// Returns how many messages of an origin have not ended.
    pub(crate) fn unfinished(&self, origin: Client) -> usize {
        self.unfinished.borrow().get(&origin).copied().unwrap_or(0)
    }

    /// Returns how many messages have not ended.
    pub(crate) fn len(&self) -> usize {
        let unattended: usize = self.unattended().iter().map(|batch| batch.unended()).sum();
        self.unfinished.borrow().values().sum::<usize>() + unattended
    }

    fn unattended(&self) -> Vec<Arc<Unattended>> {
        self.unattended.borrow().iter().filter_map(sync::Weak::upgrade).collect()
    }

    /// Returns whether a message has not ended that is not news of the membership.
    pub(crate) fn has_messages_of_users(&self) -> bool {
        let lines = self.lines.borrow();
        let queued = lines.values().flat_map(|line| &line.queue).map(|queued| &queued.message);
        let begun = Vec::from_iter(self.begun.borrow().iter().filter_map(Weak::upgrade));
        !self.unattended().is_empty() || queued.chain(&begun).any(|message| !message.call.is_protocol())
    }

    /// Adds what has been accepted. `outcome` is called before the next message of its line begins.
    pub(crate) fn add(
        self: &Rc<Inbox>,
        mut message: Accepted,
        backlog_entry: Option<Rc<BacklogEntry>>,
        outcome: impl FnOnce(Reply) + 'static,
    ) {
        message.added_at = self.pipeline.state.now();
        message.work.set(self.pipeline.caller.wiring().stage.begin_in_inbox());
        // an actor that is offered in a group is called `NAME@GID`, and the name of an unnamed one begins with `@`
        let is_offered_in_group = message.call.service.find('@').is_some_and(|at| at > 0);
        if is_offered_in_group {
            let actor = self.pipeline.caller.wiring().offers.find(&message.call.service);
            message.work_of_actor = actor.map(|actor| actor.in_inbox.get_or_init(Work::default).begin());
        }
        let rumors = if message.rumor_of.is_some() { message.count() } else { 0 };
        message.room.replace(self.pipeline.state.budgets.add_to_inbox(message.origin, rumors, message.bytes));
        let line = message.line();
        let permits = Vec::new();
        let mut queued = InboxItem {
            message: Rc::new(message),
            permits,
            backlog_entry,
            wait: None,
            outcome: Some(Box::new(outcome)),
            admission: None,
        };
        let count = queued.message.count().saturating_sub(queued.first_not_begun());
        if count > 0 {
            *self.unfinished.borrow_mut().entry(queued.message.origin).or_default() += count;
        }
        // an outcome ahead of its turn would acknowledge earlier letters that may yet go back
        if queued.message.return_path.is_none()
            && let Some(why) = self.lacks(&queued.message)
            && !self.let_wait(&mut queued, &why)
        {
            return self.give_up(queued, why);
        }
        let mut lines = self.lines.borrow_mut();
        let waiting = lines.entry(line).or_insert_with_key(|line| {
            let absence = self.program_of(&queued.message).map(|program| program.absence.clone());
            let waiting = InboxLine { absence: absence.unwrap_or_default(), ..InboxLine::default() };
            spawn(self.clone().run_line(line.clone(), waiting.absence.clone()));
            waiting
        });
        if waiting.absence.get().is_some() && queued.message.rumor_of.is_some() {
            self.mark_all_unrouted([queued.message.clone()]);
        }
        waiting.queue.push_back(queued);
    }

    /// Hands the messages of a line to their service, in order.
    async fn run_line(self: Rc<Inbox>, line: LineKey, absence: Absence) {
        let state = &self.pipeline.state;
        let mut batch = FIRST_BATCH;
        let mut pace = Pace::new();
        let turns = &state.budgets.performing;
        while let Some(mut first) = self.take_next(&line).await {
            self.note_begun(&first);
            let origin = first.message.origin;
            let client = client_of(origin, &first.message.call.service);
            self.take_turn(&mut first, client).await;
            if let Some(ReturnPath { instance, tell_sender }) = first.message.return_path.as_deref() {
                first.admission = instance.admit();
                if first.admission.is_none() {
                    self.end(&first.message, first.message.count(), None);
                    tell_sender();
                    continue;
                }
            }
            // a rumor that may wait on, for a program or for a service that is down, is stored only for its own attempt
            if first.backlog_entry.is_none() || absence.get().is_some() || self.program_of(&first.message).is_some() {
                self.hand_over(first, &mut pace, &absence).await;
                continue;
            }
            // all that have their turn are stored by one write
            let mut ready = vec![first];
            while ready.len() < batch
                && let Some(InboxLine { queue, .. }) = self.lines.borrow_mut().get_mut(&line)
                && queue.front().is_some_and(|queued| self.lacks(&queued.message).is_none())
                && let Some(turn) = turns.try_turn(client)
                && let Some(mut queued) = queue.pop_front()
            {
                queued.permits.push(turn);
                self.note_begun(&queued);
                ready.push(queued);
            }
            join_all(ready.iter().filter_map(|queued| queued.backlog_entry.as_deref()).map(BacklogEntry::store)).await;
            let began = Instant::now();
            for queued in ready {
                self.hand_over(queued, &mut pace, &absence).await;
            }
            batch = if state.clock.since(began) < MAX_BATCH_TIME { batch.saturating_mul(4) } else { FIRST_BATCH };
        }
        self.lines.borrow_mut().remove(&line);
        release_if_empty(&mut self.lines.borrow_mut());
        release_if_empty(&mut self.unfinished.borrow_mut());
        if self.unfinished.borrow().is_empty() {
            self.begun.take();
        }
    }

    /// Waits until a message may go to its service, or has to go back.
    async fn take_turn(&self, InboxItem { message, permits, .. }: &mut InboxItem, client: Client) {
        let Budgets { messages, performing, with_unnamed, .. } = &*self.pipeline.state.budgets;
        let origin = message.origin;
        if message.rumor_of.is_none() && is_unnamed(&message.call.service) {
            let until_fewer =
                |most| with_unnamed.until_room(origin, usize::MAX, move |held| held.held_by(origin) < most);
            match &message.return_path {
                Some(path) => tokio::select! {
                    biased;
                    () = until_fewer(MAX_WITH_KEY) => {}
                    () = path.instance.until(|| path.instance.is_closed()) => {}
                },
                None => until_fewer(MAX_WITH_UNNAMED).await,
            }
            permits.push(with_unnamed.charge(origin, message.count()));
            return;
        }
        if message.rumor_of.is_none() {
            messages.until_room(origin, 1, |messages| messages.has_room(origin)).await;
            permits.push(messages.charge(origin, message.count()));
        }
        permits.push(performing.turn(client).await);
    }

    fn note_begun(&self, queued: &InboxItem) {
        let mut begun = self.begun.borrow_mut();
        if begun.len() == begun.capacity() {
            begun.retain(|message| message.strong_count() > 0);
            let living = begun.len();
            begun.reserve(living);
        }
        begun.push_back(Rc::downgrade(&queued.message));
    }

    /// Describes the lines in which messages wait for an actor that is missing, or behind another one. Each has the time of its oldest.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = WaitingLine> {
        let lines = self.lines.borrow();
        let begun = self.begun.borrow();
        let queued = lines.values().flat_map(|waiting| &waiting.queue);
        let mut oldest = BTreeMap::<LineKey, (Rc<Accepted>, usize)>::new();
        for message in begun.iter().filter_map(Weak::upgrade).chain(queued.map(|queued| queued.message.clone())) {
            let more = message.count();
            oldest.entry(message.line()).or_insert((message, 0)).1 += more;
        }
        let of_lines = oldest.into_values().filter_map(|(message, count)| {
            let service = &message.call.service;
            let is_missing = self.lacks(&message).is_some() || self.is_gone(&message);
            let is_refused = self.program_of(&message).is_some_and(|program| program.absence.get().is_some());
            let line = match &message.rumor_of {
                Some(RumorSource { gid, .. }) => format!("{count} rumors of {gid} for {service}"),
                None => format!("{count} one-way messages for {service}"),
            };
            let waits_for = match (is_missing, is_refused) {
                (true, _) => "the node to offer their actor",
                (false, true) => "their program to take messages",
                (false, false) => "their handler",
            };
            let time = self.pipeline.state.clock.since(message.arrived);
            let is_reported = if is_missing { message.origin != Client::NODE } else { count > 1 || is_refused };
            if is_reported { Some(WaitingLine::new(line, waits_for, time)) } else { None }
        });
        of_lines.chain(self.waiting_unattended())
    }

    /// Describes the unnamed actors that have several letters in their mailboxes that have needed no line.
    fn waiting_unattended(&self) -> impl Iterator<Item = WaitingLine> {
        let mut oldest = BTreeMap::<Text, (Instant, usize)>::new();
        for batch in self.unattended().into_iter().filter(|batch| batch.kind == MessageKind::OneWay) {
            for actor in batch.slow_actors() {
                oldest.entry(actor).or_insert((batch.arrived, 0)).1 += 1;
            }
        }
        oldest.into_iter().filter(|(_, (_, count))| *count > 1).map(|(actor, (arrived, count))| {
            let time = self.pipeline.state.clock.since(arrived);
            WaitingLine::new(format!("{count} one-way messages for {actor}"), "their handler", time)
        })
    }

    /// Ends the messages that have not begun.
    fn give_up(&self, mut queued: InboxItem, why: CallError) {
        let first = queued.first_not_begun();
        if queued.wait.is_some_and(|wait| wait.is_for_offer) && !self.has_ended() {
            self.end_in_gap(&queued.message, queued.message.count() - first, &why);
        } else {
            self.fail_from(&queued.message, first, &why);
        }
        queued.report_outcome(Err(why));
    }

    fn fail_from(&self, message: &Accepted, mut first: usize, why: &CallError) {
        while first < message.count() {
            let alike = message.alike(first);
            self.end(message, alike.len(), Some((first, why)));
            first = alike.end;
        }
    }

    /// Returns the call of a message without its arguments. An actor that the node offers in the rumor's group comes before one that
    /// it offers everywhere.
    fn call_without_arguments(&self, Accepted { call, rumor_of, .. }: &Accepted) -> Call {
        let offers = &self.pipeline.caller.wiring().offers;
        let offered = match rumor_of {
            Some(RumorSource { gid, .. }) if call.gid.is_local() && !offers.is_empty() => {
                offers.find(&name_in(gid, &call.service))
            }
            _ => None,
        };
        let service = offered.map_or_else(|| call.service.clone(), |offered| offered.name.clone());
        Call::new(call.gid.clone(), service, call.method.clone(), Vec::new())
    }

    /// Whether the message is a rumor for members with other tags.
    fn is_for_others(&self, Accepted { call, rumor_of, .. }: &Accepted) -> bool {
        let wiring = self.pipeline.caller.wiring();
        check_tags(&wiring.me, &wiring.cluster.facts, call, call.arguments.get(1))
            .is_err_and(|why| why.kind == ErrorKind::NoOffer)
            && rumor_of
                .as_ref()
                .is_some_and(|source| is_offered(&wiring.cluster.facts.known(), &source.gid, &call.service))
    }

    fn has_ended(&self) -> bool {
        self.pipeline.caller.wiring().stage.has_ended()
    }

    /// Notes that `count` messages for one method have ended. A failure has the index of one, and is reported.
    fn end(&self, message: &Accepted, count: usize, failure: Option<(usize, &CallError)>) {
        if let btree_map::Entry::Occupied(mut left) = self.unfinished.borrow_mut().entry(message.origin) {
            *left.get_mut() -= count;
            if *left.get() == 0 {
                left.remove();
            }
        }
        let Some((index, why)) = failure else { return };
        let name = format!("{}.{}.{}", message.call.gid, message.call.service, listed_method(message.method(index)));
        let is_skipped = is_missing(why) && self.is_for_others(message);
        // a node that ends reports its messages together
        if is_skipped || message.call.is_protocol() || why.is_refused_as(&ErrorKind::Stopping) || self.has_ended() {
            return log::debug!(target: "chinwag::messages", cause:% = why; "{name} was not performed: {why}");
        }
        let kind = if message.rumor_of.is_some() { MessageKind::Rumor } else { MessageKind::OneWay };
        // the method of a program that is down is not missing
        let is_of_program = why.is_refused_as(&ErrorKind::NoOffer) && self.program_of(message).is_some();
        let reports = &self.pipeline.caller.wiring().reports;
        if is_of_program {
            reports.messages_failed(count, kind, &name, &CallError::refused(why.message.clone()));
        } else {
            reports.messages_failed(count, kind, &name, why);
        }
    }
}
