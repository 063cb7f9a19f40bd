//! [`Host`]: the keys of one name on one node, from when the node begins to host the name until it has given up the last key.
//!
//! This file has the life of a key. `meeting.rs` finds out who else may hold one, `moving.rs` gives states to others, and
//! `taking.rs` takes theirs.

mod meeting;
mod moving;
mod records;
mod taking;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use self::records::{Arrival, FailedStart, PeerHost, Restoring, Returning, StoppedState};
use super::{
    listing::{Departures, KeyRange, ListingMark},
    names::hash_of,
    parts::ArrivingState,
    view::{Standing, View},
    wire::{Answer, Question, Term},
};
use crate::{identity::Nid, packed::Packed, value::Text};

/// How long a key is not started after its constructor has failed. A guess: a tenth of the default deadline of a call.
const FAILURE_PAUSE: Duration = Duration::from_millis(500);

/// How long the hosts have to stay the same until keys return to their owners. A guess: longer than a step of a rolling restart.
const CALM_TIME: Duration = Duration::from_secs(30);

/// Why the states of the last host are lost.
pub const NO_HEIR: &str = "no other host is left to take it";

/// The clocks of a node.
#[derive(Clone, Copy, Debug)]
pub struct Time {
    /// The time since the node started.
    pub now: Duration,
    /// The time since 1970. Terms are its microseconds, so that they rise across a crash as far as clocks agree.
    pub of_day: Duration,
}

/// What the program has chosen for a name.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Whether an instance can give its state to the next one.
    pub moves_state: bool,
    /// Whether a key without a state that moves begins with a stored one. An empty state stands for that on its way to another host.
    pub has_store: bool,
    /// The most keys that the host holds.
    pub max_keys: usize,
}

impl Config {
    /// Creates the choices for a name.
    pub const fn new(moves_state: bool, max_keys: usize) -> Config {
        Config { moves_state, has_store: false, max_keys }
    }
}

/// Why an instance takes no more messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// It has had no message for long.
    Idle,
    /// Its actor has stopped by itself, or has panicked.
    Stopped,
    /// Its state goes to another host.
    Moving,
    /// Its host drains, and its state ends.
    Draining,
    /// An instance with a higher term runs.
    Outranked,
}

/// What an instance begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Nothing.
    Fresh,
    /// The messages that the last instance on this host has left.
    Backlog,
    /// The state of the last instance.
    State(Packed),
    /// The state that the last instance on this host could not write.
    Unwritten,
}

/// Why an instance has not started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A later attempt may succeed, as after an error of its constructor.
    Transient(String),
    /// Its state cannot be read.
    Unreadable(String),
}

impl Failure {
    /// Returns the cause.
    pub fn why(&self) -> &str {
        let (Failure::Transient(why) | Failure::Unreadable(why)) = self;
        why
    }
}

/// What an instance has left.
#[derive(Clone, Debug)]
pub enum Remains {
    /// Nothing.
    Nothing,
    /// Messages, because its actor has stopped by itself.
    Backlog,
    /// Its state.
    State(Packed),
    /// A state that cannot be written for this reason. The driver keeps it.
    Unwritten(String),
}

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Sends the [question](Host::question) with this token until the host [takes](Host::note_answer) its answer, or no longer has it.
    Ask(Nid, u64),
    /// Constructs an instance, and reports [`note_start`](Host::note_start) or [`note_failure`](Host::note_failure).
    Start(Text, Term, Origin),
    /// Refuses the instance's further messages, lets it finish, and reports [`note_end`](Host::note_end).
    Close(Text, Closing),
    /// A question about this key that was answered with [`Answer::Later`] may have an answer now.
    Changed(Text),
    /// So may any question.
    AllChanged,
    /// The state of a key is lost for this reason. It comes along if it has been written.
    Lost(Text, String, Option<Packed>),
    /// No host can read the state of a key, for this reason. This host keeps it.
    Unreadable(Text, String),
}

/// A key that the host holds.
#[derive(Debug)]
struct HeldKey {
    hash: u64,
    term: Term,
    birth: Term,
    phase: InstancePhase,
}

#[derive(Debug)]
enum InstancePhase {
    Arriving(Box<Arrival>),
    /// Its constructor runs. `giver` has brought its state, and holds the key until it hears the outcome.
    /// `closing` is set if it has to close as soon as it has started.
    Starting {
        giver: Option<Nid>,
        closing: Option<Closing>,
    },
    Open {
        address: Text,
    },
    Closed,
    Stopped(Box<StoppedState>),
}

/// The keys of one name on one node.
#[derive(Debug)]
pub struct Host {
    me: Nid,
    config: Config,
    view: View,
    is_draining: bool,
    /// Whether a draining host closes its instances although no other host takes over.
    is_ending: bool,
    has_quorum: bool,
    /// Whether it has met all members once. From then on, it meets only hosts.
    is_settled: bool,
    peers: BTreeMap<Nid, PeerHost>,
    keys: BTreeMap<Text, HeldKey>,
    /// The stopped keys that are on offer to nobody.
    unoffered: BTreeSet<Text>,
    /// The stopped keys whose states no host can read. They are offered again when the hosts change.
    unreadable: BTreeSet<Text>,
    /// The keys whose constructors have failed, each with the end of its pause.
    pauses: BTreeMap<Text, FailedStart>,
    returning: Returning,
    /// The keys that start here with the only copies of their states.
    restoring: BTreeMap<Text, Restoring>,
    departures: Departures,
    questions: BTreeMap<u64, (Nid, Question)>,
    /// Numbers the questions and the sightings.
    last_number: u64,
    /// The highest number of a term that the host has seen.
    highest: u64,
    outputs: VecDeque<Output>,
}

impl Host {
    /// Creates a host, which starts nothing before it has [a view](Host::follow).
    pub fn new(me: Nid, config: Config) -> Host {
        Host {
            me,
            config,
            view: View::default(),
            is_draining: false,
            is_ending: false,
            has_quorum: true,
            is_settled: false,
            peers: BTreeMap::new(),
            keys: BTreeMap::new(),
            unoffered: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            pauses: BTreeMap::new(),
            returning: Returning::Done,
            restoring: BTreeMap::new(),
            departures: Departures::default(),
            questions: BTreeMap::new(),
            last_number: 0,
            highest: 0,
            outputs: VecDeque::new(),
        }
    }

    /// Returns the next thing to do.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Returns the number of the keys that it holds.
    pub fn held(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether it holds a key.
    pub fn holds(&self, key: &str) -> bool {
        self.keys.contains_key(key)
    }

    /// Returns whether a key is open.
    pub fn is_open(&self, key: &str) -> bool {
        self.open_term(key).is_some()
    }

    /// Returns whether a [tick](Host::tick) is due within a fraction of a second.
    pub fn has_timers(&self) -> bool {
        !self.pauses.is_empty() || !self.unoffered.is_empty() || !self.restoring.is_empty()
    }

    /// Returns whether it drains.
    pub const fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// Returns the view that it follows.
    pub const fn view(&self) -> &View {
        &self.view
    }

    /// Returns a question that still needs an answer.
    pub fn question(&self, token: u64) -> Option<&Question> {
        self.questions.get(&token).map(|(_, question)| question)
    }

    /// Takes a new view. The host drains for good once a view says so.
    pub fn follow(&mut self, time: Time, view: View) {
        if view == self.view {
            return;
        }
        if !view.hosts().eq(self.view.hosts()) {
            self.returning = Returning::pass(time.now + CALM_TIME, self.highest);
        }
        self.unoffered.extend(self.unreadable.iter().cloned());
        self.is_draining |= matches!(view.0.get(&self.me), Some(Standing::Draining(_)));
        self.view = view;
        self.follow_peers(time);
        self.close_if_draining();
        self.offer_states(time);
        self.outputs.push_back(Output::AllChanged);
    }

    /// Makes a draining host close its instances, even if no other host takes over.
    pub fn end(&mut self) {
        if self.is_draining && !std::mem::replace(&mut self.is_ending, true) {
            self.close_if_draining();
        }
    }

    /// Says whether enough members answer this node. Without them, it starts no key and gives out no address.
    pub fn set_quorum(&mut self, has_quorum: bool) {
        self.has_quorum = has_quorum;
        self.outputs.push_back(Output::AllChanged);
    }

    /// Does what is due. Returns whether more is due soon, as opposed to within seconds.
    ///
    /// `is_answering` says whether the instance of a key has messages without an answer.
    pub fn tick(&mut self, time: Time, is_answering: impl Fn(&Text) -> bool) -> bool {
        let over = Vec::from_iter(
            self.pauses.iter().filter(|(_, failed)| failed.at + FAILURE_PAUSE <= time.now).map(|(key, _)| key.clone()),
        );
        for key in over {
            self.pauses.remove(&key);
            self.outputs.push_back(Output::Changed(key));
        }
        self.refresh_peers(time.now);
        self.offer_states(time);
        self.restore_states(time);
        self.return_keys(time.now, is_answering);
        self.has_timers() || self.is_returning(time.now)
    }

    /// Answers the question of a node, which has the number of its `hosting` if it is a host.
    pub fn answer(&mut self, time: Time, from: Nid, hosting: Option<u64>, question: &Question) -> Answer {
        let is_known = hosting.is_some() && self.view.hosting_of(&from) == hosting;
        match question {
            Question::Locate { key, may_start, waited } => self.locate(time, key, *may_start, *waited),
            Question::Holds { key, term } => {
                if let Some(term) = term {
                    self.note_term(key, *term);
                }
                if self.holds(key) { Answer::Held(self.open_term(key)) } else { Answer::Absent }
            }
            Question::Meet { .. } | Question::Take { .. } | Question::Claim { .. } if !is_known => Answer::Later,
            Question::Meet { sighting, after } => self.list_for(from, *sighting, after.as_ref()),
            &Question::Take { ref key, number, term, birth, handover, length, ref state } => {
                self.highest = self.highest.max(term.number);
                let arrival = || Arrival {
                    giver: from,
                    handover,
                    former_term: term,
                    state: ArrivingState::new(length, state),
                    claims: BTreeSet::new(),
                    reading: None,
                };
                self.earlier_answer(time.now, from, key, number)
                    .unwrap_or_else(|| self.take(time, key, number, birth, arrival()))
            }
            Question::Read { key, term, offset } => self.part_of_state(key, *term, *offset),
            Question::Claim { key } => self.note_claim(time.now, from, key),
            Question::Delete { key } if self.is_open(key) => {
                self.close(key, Closing::Idle);
                Answer::Absent
            }
            Question::Mark => Answer::Mark(self.departures.mark(self.view.hosting_of(&self.me))),
            Question::List { range, since } => self.list(range, *since).map_or(Answer::Refused, Answer::Listed),
            Question::Loads => Answer::Refused,
            Question::Discard { key } | Question::Delete { key } => {
                self.discard(key);
                let may_start = false;
                self.locate(time, key, may_start, Duration::ZERO)
            }
        }
    }

    /// Takes the answer to a question. Returns false if the question has to be asked again.
    pub fn note_answer(&mut self, time: Time, token: u64, answer: Answer) -> bool {
        let names_stranger = match &answer {
            Answer::Met { holders, .. } => holders.iter().any(|holder| self.view.hosting_of(holder).is_none()),
            _ => false,
        };
        // a rival that is starting or closed may yet run the key
        let is_rivalry_open = answer == Answer::Held(None)
            && matches!(self.question(token), Some(Question::Holds { key, term: Some(_) }) if self.is_open(key));
        if answer == Answer::Later || names_stranger || is_rivalry_open {
            return !self.questions.contains_key(&token);
        }
        let Some((member, question)) = self.questions.remove(&token) else { return true };
        match (question, answer) {
            (Question::Meet { .. }, Answer::Met { keys, has_more, .. }) => {
                self.note_page(time.now, member, keys, has_more);
            }
            (Question::Holds { key, .. }, Answer::Held(term)) => self.note_holder(member, key, term),
            (Question::Holds { key, .. }, Answer::Absent) => self.note_absence(member, key, token),
            (
                Question::Take { key, handover, .. },
                answer
                @ (Answer::Taken | Answer::Refused | Answer::Full(_) | Answer::Failed(_) | Answer::Unreadable(_)),
            ) => self.note_fate(time, key, (member, handover), answer),
            (Question::Read { key, .. }, Answer::Part(part)) => {
                self.note_arrival_answer(time, &key, token, Some(&part))
            }
            (Question::Read { key, .. }, Answer::Refused) | (Question::Claim { key }, Answer::Noted) => {
                self.note_arrival_answer(time, &key, token, None);
            }
            (question, _) => {
                self.questions.insert(token, (member, question));
                return false;
            }
        }
        true
    }

    /// Notes that an instance has started, or has a new address.
    pub fn note_start(&mut self, key: &Text, address: Text) {
        let Some(held) = self.keys.get_mut(key) else { return };
        let (giver, closing) = match held.phase {
            InstancePhase::Starting { giver, closing } => (giver, closing),
            InstancePhase::Open { .. } => (None, None),
            InstancePhase::Arriving(_) | InstancePhase::Closed | InstancePhase::Stopped(_) => return,
        };
        held.phase = InstancePhase::Open { address };
        self.restoring.remove(key);
        self.conclude_take(giver, key, Answer::Taken);
        self.check_rivals(key);
        self.outputs.push_back(Output::Changed(key.clone()));
        if let Some(closing) = closing.or(self.closing_for_drain()) {
            self.close(key, closing);
        }
    }

    /// Notes that an instance has not started. The host still [holds](Host::holds) the key if it tries again with its state.
    pub fn note_failure(&mut self, time: Time, key: &Text, failure: &Failure) {
        let keeps_state = match failure {
            Failure::Transient(_) => self.restore_later(time.now, key),
            Failure::Unreadable(why) => self.offer_unreadable(time, key, why),
        };
        if keeps_state {
            return;
        }
        let Some(HeldKey { phase, term, birth, .. }) = self.keys.remove(key) else { return };
        let why = failure.why().to_owned();
        let state = self.restoring.remove(key).map(|restoring| restoring.state);
        self.pauses.insert(key.clone(), FailedStart { at: time.now, why: why.clone() });
        match phase {
            // no other host has a copy of this state
            InstancePhase::Starting { giver: None, .. } if birth != term => {
                self.outputs.push_back(Output::Lost(key.clone(), why, state));
                // further returns would probably lose their states, too
                self.returning = Returning::Done;
            }
            InstancePhase::Starting { giver, .. } => {
                let answer = match failure {
                    Failure::Transient(_) => Answer::Failed(why),
                    Failure::Unreadable(_) => Answer::Unreadable(why),
                };
                self.conclude_take(giver, key, answer);
            }
            _ => {}
        }
        self.outputs.push_back(Output::Changed(key.clone()));
    }

    /// Closes an instance that is open.
    pub fn close(&mut self, key: &Text, closing: Closing) {
        let Some(held) = self.keys.get_mut(key) else { return };
        match &mut held.phase {
            InstancePhase::Open { .. } => {
                held.phase = InstancePhase::Closed;
                self.outputs.push_back(Output::Close(key.clone(), closing));
            }
            // an actor can stop before the host has heard of its start
            InstancePhase::Starting { closing: later, .. } if matches!(closing, Closing::Stopped) => {
                *later = Some(closing)
            }
            InstancePhase::Arriving(_)
            | InstancePhase::Starting { .. }
            | InstancePhase::Closed
            | InstancePhase::Stopped(_) => {}
        }
    }

    /// Notes that a closed instance has ended.
    pub fn note_end(&mut self, time: Time, key: &Text, remains: Remains) {
        let Some(held) = self.keys.get_mut(key) else { return };
        match remains {
            Remains::Nothing => self.release(key),
            // the key has been held all the time, so its rank does not matter
            Remains::Backlog => self.start(time, key, None, None, Origin::Backlog),
            Remains::State(state) => {
                held.phase = InstancePhase::Stopped(StoppedState::new(state));
                self.offer_state(time, key);
            }
            Remains::Unwritten(why) if self.is_draining => {
                self.outputs.push_back(Output::Lost(key.clone(), why, None));
                self.release(key);
            }
            Remains::Unwritten(_) => {
                let birth = held.birth;
                self.start(time, key, None, Some(birth), Origin::Unwritten);
            }
        }
    }

    /// Notes that a key has run in a term. An instance with a lower one closes.
    pub fn note_term(&mut self, key: &Text, term: Term) {
        self.highest = self.highest.max(term.number);
        if self.open_term(key).is_some_and(|own| own < term) {
            self.close(key, Closing::Outranked);
        }
    }

    /// Returns the first keys of a range that the host has held at some time since a mark, unless they have stopped here.
    fn list(&self, range: &KeyRange, since: ListingMark) -> Option<Vec<Text>> {
        let departed = self.departures.since(since, self.view.hosting_of(&self.me))?;
        let held = self.keys.range::<Text, _>(range.start()..).map(|(key, _)| key);
        // the first one can be the last of the page before
        let held = held.filter(|key| !self.unreadable.contains(*key)).take(range.most.saturating_add(1));
        Some(range.first_of(held.chain(departed).cloned()))
    }

    fn open_term(&self, key: &str) -> Option<Term> {
        self.keys.get(key).filter(|held| matches!(held.phase, InstancePhase::Open { .. })).map(|held| held.term)
    }

    /// Returns whether the host may start the keys that it owns.
    fn is_ready(&self) -> bool {
        !self.is_draining && self.has_quorum && self.is_settled && self.has_met_all()
    }

    fn locate(&mut self, time: Time, key: &Text, may_start: bool, waited: Duration) -> Answer {
        if let Some(HeldKey { phase, birth, .. }) = self.keys.get(key) {
            return match phase {
                InstancePhase::Open { address } if self.has_quorum => {
                    Answer::Here { address: address.clone(), birth: *birth }
                }
                InstancePhase::Stopped(stopped) if self.unreadable.contains(key) => Answer::Failed(format!(
                    "no host can use its state: {}",
                    stopped.unreadable.as_deref().unwrap_or_default()
                )),
                _ => Answer::Later,
            };
        }
        let hash = hash_of(key);
        match self.view.owner(hash) {
            Some(owner) if owner != self.me => return Answer::Ask(owner),
            _ if self.is_draining => return Answer::Refused,
            _ if !self.is_ready() => return Answer::Later,
            _ => {}
        }
        if let Some(answer) = self.resolve_doubts(key, hash) {
            return answer;
        }
        if !may_start {
            return Answer::Absent;
        }
        if self.keys.len() >= self.config.max_keys {
            return Answer::Full(self.config.max_keys as u64);
        }
        match self.pauses.get(key) {
            Some(failed) if !waited.is_zero() && time.now <= failed.at.saturating_add(waited) => {
                return Answer::Failed(failed.why.clone());
            }
            Some(_) => {}
            None => self.start(time, key, None, None, Origin::Fresh),
        }
        Answer::Later
    }

    /// Starts an instance in a new term. A state that is not new has its `birth`.
    fn start(&mut self, time: Time, key: &Text, giver: Option<Nid>, birth: Option<Term>, origin: Origin) {
        let of_day = u64::try_from(time.of_day.as_micros()).unwrap_or(u64::MAX);
        self.highest = self.highest.max(of_day).saturating_add(1);
        let term = Term { number: self.highest, by: self.me };
        let held = HeldKey {
            hash: hash_of(key),
            term,
            birth: birth.unwrap_or(term),
            phase: InstancePhase::Starting { giver, closing: None },
        };
        self.keys.insert(key.clone(), held);
        self.outputs.push_back(Output::Start(key.clone(), term, origin));
    }

    fn release(&mut self, key: &Text) {
        self.keys.remove(key);
        self.unreadable.remove(key);
        self.outputs.push_back(Output::Changed(key.clone()));
    }

    /// Returns how the instances of a draining host close, unless they stay because no other host can take over.
    fn closing_for_drain(&self) -> Option<Closing> {
        let has_heir = self.view.hosts().any(|host| *host != self.me);
        match (self.is_draining, has_heir) {
            (true, true) if self.config.moves_state => Some(Closing::Moving),
            (true, _) if has_heir || self.is_ending => Some(Closing::Draining),
            _ => None,
        }
    }

    fn close_if_draining(&mut self) {
        let Some(closing) = self.closing_for_drain() else { return };
        for key in Vec::from_iter(self.keys.keys().cloned()) {
            self.close(&key, closing);
        }
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn ask(&mut self, member: Nid, question: Question) -> u64 {
        let token = self.next_number();
        self.questions.insert(token, (member, question));
        self.outputs.push_back(Output::Ask(member, token));
        token
    }
}
