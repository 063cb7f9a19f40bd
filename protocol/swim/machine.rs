//! [`Swim`]: the machine, and what each input does.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;

use super::config::{SwimConfig, SwimConfigError};
use super::flight::Flight;
use super::interface::{Input, Output, Timer};
use super::member::MemberRecord;
use super::parts::{
    AskingTurn, Comparing, Forgetting, Introducing, Leaving, Probing, Reachability, Sweeping, Vouching,
};
use super::standing::{Claim, Incarnation, Status, Update, supersedes};
use super::statement::{Cluster, Hearing, Statement};
use super::suspicion::Suspicion;
use super::sync::entry_hash;
use crate::digest::Drift;
use crate::life::{LifeLimits, Lives};
use crate::peer_id::PeerId;
use crate::{Chance, time::Seconds};

/// The view of a node of which peers are alive, and the machine that keeps it up to date.
///
/// At rest it holds about 32 bytes per peer besides the peer's id, and has one timer. A node without membership has no
/// such machine, or never gives it [`Input::Start`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Swim<P> {
    pub(super) me: P,
    pub(super) incarnation: Incarnation,
    pub(super) config: SwimConfig,
    pub(super) running: bool,
    pub(super) left: bool,
    /// Which lives of others this node believes, and which it takes itself.
    pub(super) lives: Lives,
    pub(super) cluster: Cluster,
    /// All known peers, in the order of their ids.
    pub(super) members: Vec<MemberRecord<P>>,
    /// The number of them that are alive or suspected.
    pub(super) known: usize,
    /// The most that there have been at once.
    pub(super) most_known: usize,
    pub(super) vouching: Vouching<P>,
    /// The number of them that an operator put here and that no member has heard from.
    pub(super) unheard: usize,
    /// The hash of the view without this node itself.
    pub(super) others_hash: u64,
    pub(super) drift: Drift,
    pub(super) comparing: Comparing<P>,
    pub(super) suspicions: BTreeMap<P, Suspicion<P>>,
    pub(super) flights: BTreeMap<u64, Flight<P>>,
    pub(super) leaving: Leaving<P>,
    pub(super) asking: AskingTurn<P>,
    pub(super) introducing: Introducing<P>,
    pub(super) probing: Probing,
    pub(super) reachability: Reachability<P>,
    pub(super) sweeping: Sweeping,
    pub(super) forgetting: Forgetting,
    /// The removed peers that this node has yet to probe at its start, the first one last.
    pub(super) to_reprobe: Vec<P>,
    pub(super) reconnecting: bool,
    /// The number of peers that were rejected because the view is full.
    pub(super) turned_away: u64,
    pub(super) outbox: Vec<Output<P>>,
}

impl<P: PeerId> Swim<P> {
    /// Creates a node that knows no peers, at the beginning of a life. `life` must be greater than 0 and than that of
    /// the node's earlier starts, such as milliseconds since 1970 by the node's clock.
    ///
    /// # Errors
    /// [`SwimConfigError`], naming the first setting that is out of range.
    pub fn new(me: P, life: u64, config: SwimConfig) -> Result<Self, SwimConfigError> {
        config.check()?;
        Ok(Self {
            me,
            incarnation: Incarnation::of_life(life.max(1)),
            config,
            running: false,
            left: false,
            lives: Lives::new(life.max(1)),
            cluster: Cluster::default(),
            members: Vec::new(),
            known: 0,
            most_known: 0,
            vouching: Vouching::new(),
            unheard: 0,
            others_hash: 0,
            drift: Drift::default(),
            comparing: Comparing::new(),
            suspicions: BTreeMap::new(),
            flights: BTreeMap::new(),
            leaving: Leaving::new(),
            asking: AskingTurn::new(),
            introducing: Introducing::new(),
            probing: Probing::default(),
            reachability: Reachability { reached: None, unrefuted: None },
            sweeping: Sweeping::default(),
            forgetting: Forgetting::default(),
            to_reprobe: Vec::new(),
            reconnecting: false,
            turned_away: 0,
            outbox: Vec::new(),
        })
    }

    /// Takes an input at `now`, the time since the node's start, and returns what to do, in order.
    #[must_use = "the outputs are the protocol"]
    pub fn handle(&mut self, now: Duration, input: Input<P>, chance: &mut Chance) -> Vec<Output<P>> {
        if self.running {
            self.notice_stall(now);
        }
        let was_alone = self.present() == 0;
        match input {
            Input::Start => self.start(now, chance),
            Input::Leave => self.leave(),
            Input::Know(peer, incarnation) => self.know(peer, incarnation),
            Input::Add(peer) => {
                self.add(now, peer);
                self.vouch_for(self.unheard);
            }
            Input::Remove(peer) => self.expel(now, peer),
            Input::Timer(timer) if self.running => match timer {
                Timer::Period { number } => self.begin_period(now, number, chance),
                Timer::Relays { token } => {
                    self.ask_relays(now, token, chance);
                    self.check_farewells(now);
                }
                Timer::Retry { peer } => self.retry(now, peer),
                Timer::Verdict { peer } => self.verdict_due(now, peer),
                Timer::Reconnect => self.reconnect(now, chance),
                Timer::Ask => self.ask_unheard(now, chance),
            },
            Input::Timer(_) => {}
            Input::Outcome { token, outcome } => self.outcome(now, token, outcome, chance),
            Input::Heard { peer, stated } => self.heard(now, peer, &stated, Hearing::Request),
            Input::Answered(peer) => self.answered(now, peer, chance),
            Input::Closed(peer) => self.closed(now, peer),
            Input::Met(peer, incarnation) => self.meet(now, peer, incarnation),
            Input::Update(update) => {
                let had_room = !self.vouching.lacks_some;
                self.learn(now, update, chance);
                if had_room && self.vouching.lacks_some {
                    self.verify_reported(now, chance);
                }
                self.note_announced(now, &update.peer);
            }
            Input::Told(update) if update.claim == Claim::Left && update.by == update.peer => {
                self.pass_on_farewell(now, update, chance);
            }
            Input::Told(update) => {
                let news = self.learn(now, update, chance) && update.peer != self.me;
                if update.claim == Claim::Suspect {
                    self.bear_witness(now, update);
                } else if news {
                    // No other node knows news that was sent to this node alone.
                    self.note_announced(now, &update.peer);
                    self.broadcast(update);
                }
            }
        }
        if was_alone && self.present() > 0 {
            self.found_cluster(chance);
        }
        self.reprobe_some(now);
        let held = self.introduce_due(now);
        self.arm_ask(now, held);
        std::mem::take(&mut self.outbox)
    }

    /// Returns the incarnation that this node states.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns this node's farewell once it has left. Its answers carry it, because other nodes believe no other source.
    pub fn farewell(&self) -> Option<Update<P>> {
        let peer = self.me;
        let incarnation = self.incarnation;
        self.left.then_some(Update { peer, incarnation, claim: Claim::Left, by: peer })
    }

    /// Returns whether this node has left, and has not started again.
    pub fn has_left(&self) -> bool {
        self.left
    }

    /// Returns the status of a peer, or `None` if the peer is unknown.
    pub fn status(&self, peer: &P) -> Option<Status> {
        self.find(peer).map(MemberRecord::status)
    }

    /// Returns the latest known incarnation of a peer, or `None` if the peer is unknown.
    pub fn incarnation_of(&self, peer: &P) -> Option<Incarnation> {
        self.find(peer).map(|member| member.incarnation)
    }

    /// Returns whether a peer is a member, which is alive or suspected.
    pub(super) fn is_member(&self, peer: &P) -> bool {
        self.find(peer).is_some_and(|member| member.status().is_known())
    }

    /// Returns whether a member has answered this node's last probe only through others, as it does if the link between the two is cut.
    pub fn answers_only_indirectly(&self, peer: &P) -> bool {
        self.find(peer).is_some_and(|member| member.indirect && member.status().is_known())
    }

    /// Returns since when a peer has been unreachable, failed, left or expelled, in whole seconds since this node's
    /// start.
    pub fn since(&self, peer: &P) -> Option<Duration> {
        let member = self.find(peer)?;
        let dated = !matches!(member.status(), Status::Alive | Status::Suspect | Status::Pending);
        dated.then(|| Duration::from_secs(u64::try_from(member.since.get()).unwrap_or(0)))
    }

    /// Iterates over all known peers, including removed ones that have not expired, in the order of their ids.
    pub fn peers(&self) -> impl Iterator<Item = (P, Status, Incarnation)> {
        let remembered = self.members.iter().filter(|member| !member.is_tombstone);
        remembered.map(|member| (member.peer, member.status(), member.incarnation))
    }

    /// Returns whether there are peers that no member has heard from.
    pub fn has_unheard(&self) -> bool {
        self.unheard > 0
    }

    /// Returns the number of known peers, including removed ones that have not expired.
    pub fn size(&self) -> usize {
        self.members.len() - self.forgetting.tombstones
    }

    /// Returns the number of peers that have not been removed.
    pub fn present(&self) -> usize {
        self.known + self.unheard
    }

    /// Returns whether these are as many as [`SwimConfig::members`] allows.
    pub fn is_full(&self) -> bool {
        self.present() >= self.config.members as usize
    }

    /// Returns the number of peers that were rejected because the view holds [`SwimConfig::members`], or too many that have
    /// never answered this node.
    pub fn turned_away(&self) -> u64 {
        self.turned_away
    }

    /// Iterates over the passive members, which have to be told of a verdict with `groups.rem`.
    pub fn passive_members(&self) -> impl Iterator<Item = P> {
        self.members
            .iter()
            .filter(|member| member.status().is_known() && member.incarnation.is_passive())
            .map(|member| member.peer)
    }

    /// Returns whether a peer that belongs in this node's groups has stated no incarnation: it is passive, or no member
    /// has heard from it yet.
    pub fn is_passive(&self, peer: &P) -> bool {
        self.find(peer).is_some_and(|member| member.status().is_present() && member.incarnation.is_passive())
    }

    /// Returns whether a sign of life would change anything: [`Input::Heard`] with the incarnation that the peer
    /// states, or [`Input::Answered`] for `None`. The result is usually false; the caller can then skip the input.
    pub fn minds(&self, peer: &P, stated: Option<Incarnation>) -> bool {
        let Some(member) = self.find(peer) else {
            return false;
        };
        let status = member.status();
        match (status, stated) {
            (Status::Expelled, _) => false,
            _ if self.accuses(member) => true,
            (Status::Pending | Status::Unreachable | Status::Failed, _) | (Status::Suspect, None) => true,
            (Status::Alive | Status::Suspect | Status::Left, Some(stated)) => {
                supersedes((stated, Claim::Alive), (member.incarnation, member.claim))
            }
            (Status::Alive, None) => !member.has_answered() || member.indirect,
            (Status::Left, None) => false,
        }
    }

    /// Returns Lifeguard's local health counter. 0 is healthy; this node slows down by a factor of one more.
    pub fn health(&self) -> u32 {
        self.probing.health
    }

    /// Returns which lives this node accepts at `now`.
    pub fn life_limits(&self, now: Duration) -> LifeLimits {
        self.lives.limits(now)
    }

    /// Notes what this node's clock shows at `now`, in milliseconds since 1970.
    pub fn set_clock(&mut self, now: Duration, clock: u64) {
        self.lives.set_clock(now, clock);
    }

    /// Continues in a life of the present time if a clock that was ahead has given this node one that is too late. `is_refused` means that
    /// a member has just refused it for that reason. The driver has to follow, because the life goes down.
    #[must_use = "the outputs are the protocol"]
    pub fn correct_life(&mut self, now: Duration, is_refused: bool) -> Vec<Output<P>> {
        let life = self.incarnation.life;
        let next =
            if is_refused { self.lives.abandon_refused(now, life) } else { self.lives.abandon_unbelieved(now, life) };
        if let Some(next) = next {
            self.change_incarnation(now, Incarnation::of_life(next));
        }
        std::mem::take(&mut self.outbox)
    }

    /// Compares this node's clock with that of a peer that has answered it.
    pub fn compare_clocks(&mut self, now: Duration, peer: &P, stated: &Statement) {
        if stated.is_passive() {
            return;
        }
        // A node that starts among members does not take the time from the first one alone. Another one counts until it answers itself.
        let is_other = |member: &&MemberRecord<P>| {
            member.has_answered() && member.peer != *peer && !member.incarnation.is_passive()
        };
        if self.lives.has_no_witness()
            && let Some(other) = self.members.iter().find(is_other)
        {
            self.lives.compare_clocks(now, other.peer.bits(), other.incarnation.life, None);
        }
        self.lives.compare_clocks(now, peer.bits(), stated.incarnation.life, stated.clock);
    }

    /// Takes a later life than `seen`, which peers know for this address, if they can believe it.
    #[must_use = "the outputs are the protocol"]
    pub fn raise(&mut self, now: Duration, seen: u64) -> Vec<Output<P>> {
        if seen >= self.incarnation.life
            && let Some(life) = self.lives.limits(now).above(seen)
        {
            self.lives.raised();
            self.change_incarnation(now, Incarnation::of_life(life));
        }
        std::mem::take(&mut self.outbox)
    }

    /// Continues in the later life that this node's gossip has taken.
    #[must_use = "the outputs are the protocol"]
    pub fn adopt(&mut self, now: Duration, life: u64) -> Vec<Output<P>> {
        if life > self.incarnation.life {
            self.lives.raised();
            self.change_incarnation(now, Incarnation::of_life(life));
        }
        std::mem::take(&mut self.outbox)
    }

    pub(super) fn change_incarnation(&mut self, now: Duration, incarnation: Incarnation) {
        self.incarnation = incarnation;
        self.drift.changed = now;
        self.announce();
    }

    fn start(&mut self, now: Duration, chance: &mut Chance) {
        if self.running {
            return;
        }
        if self.left {
            self.incarnation = self.incarnation.next();
        }
        self.running = true;
        // Members that this node heard from before it started know this node.
        if std::mem::take(&mut self.left) || self.known == 0 {
            self.announce();
        }
        // Nodes that start together must not probe together.
        let interval = self.config.probe_interval.as_millis() as u64;
        self.set_period(now + Duration::from_millis(chance.random_range(0..interval)));
        self.keep_reconnecting(now);
    }

    fn leave(&mut self) {
        if !self.running {
            return;
        }
        self.introduce();
        self.running = false;
        self.left = true;
        self.reconnecting = false;
        self.suspicions.clear();
        self.probing.retries.clear();
        self.flights.clear();
        self.leaving.farewells.clear();
        self.comparing.comparison = None;
        self.asking.timer = None;
        let peer = self.me;
        let incarnation = self.incarnation;
        self.outbox.push(Output::Broadcast(Update { peer, incarnation, claim: Claim::Left, by: peer }));
    }

    /// Adds members that this node has heard from, all in the same life, like [`Input::Know`] for each. This is fast and
    /// saves memory for many peers in order.
    pub fn acquaint(&mut self, peers: impl ExactSizeIterator<Item = P>, incarnation: Incarnation) {
        let room = (self.config.members as usize).min(self.members.len() + peers.len());
        self.members.reserve_exact(room.saturating_sub(self.members.len()));
        for peer in peers {
            self.know(peer, incarnation);
        }
    }

    /// Adds a peer that was a member when this node's state was created, and that this node had heard from.
    fn know(&mut self, peer: P, incarnation: Incarnation) {
        if peer == self.me {
            return;
        }
        self.introducing.is_introduced = true;
        self.make_room_for(&peer);
        let last = self.members.last().is_none_or(|last| last.peer < peer);
        let place = if last { Err(self.members.len()) } else { self.position(&peer) };
        if let Err(at) = place
            && self.members.len() < self.config.members as usize
        {
            let member = MemberRecord::met(peer, incarnation);
            self.insert(at, member);
            self.count(None, at);
        }
    }

    /// Handles an operator's addition of a peer. Its suspicions and removal are forgotten here. If others still have
    /// them, the peer learns that from them and refutes it.
    pub(super) fn add(&mut self, now: Duration, peer: P) {
        if peer == self.me {
            return;
        }
        self.make_room_for(&peer);
        match self.position(&peer) {
            Ok(at) if self.members[at].status().is_present() => {
                let member = &mut self.members[at];
                member.extras.merge |= member.incarnation.is_passive();
            }
            Ok(at) => {
                let before = self.standing(at);
                self.members[at].place_again();
                self.suspicions.remove(&peer);
                self.count(before, at);
                self.await_turn(now, at);
            }
            Err(at) if self.members.len() < self.config.members as usize => {
                self.insert(at, MemberRecord::placed(peer));
                self.count(None, at);
                self.await_turn(now, at);
            }
            Err(_) => self.turned_away += 1,
        }
    }

    fn expel(&mut self, now: Duration, peer: P) {
        if peer == self.me {
            return;
        }
        self.suspicions.remove(&peer);
        let (before, at) = match self.position(&peer) {
            Ok(at) => (self.standing(at), at),
            Err(at) => {
                self.insert(at, MemberRecord::placed(peer));
                (None, at)
            }
        };
        self.members[at].expelled = true;
        self.note_announced(now, &peer);
        self.members[at].date(Seconds::of(now));
        self.drift.changed = now;
        self.count(before, at);
        self.forget_some(now);
    }

    /// Inserts a peer. The list grows by an eighth, because doubling would waste a quarter of a large cluster's memory.
    pub(super) fn insert(&mut self, at: usize, member: MemberRecord<P>) {
        if self.members.len() == self.members.capacity() {
            self.members.reserve_exact(4 + self.members.len() / 8);
        }
        self.members.insert(at, member);
    }

    pub(super) fn position(&self, peer: &P) -> Result<usize, usize> {
        self.members.binary_search_by(|member| member.peer.cmp(peer))
    }

    pub(super) fn find(&self, peer: &P) -> Option<&MemberRecord<P>> {
        self.members.get(self.position(peer).ok()?)
    }

    /// Returns what the counts depend on, before a member changes.
    pub(super) fn standing(&self, at: usize) -> Option<(Status, Incarnation, bool)> {
        self.members.get(at).map(|member| (member.status(), member.incarnation, member.has_answered()))
    }

    /// Updates the counts and the hash of the view after a member has changed.
    pub(super) fn count(&mut self, before: Option<(Status, Incarnation, bool)>, at: usize) {
        self.renew(at);
        let peer = self.members[at].peer;
        let unheard = |status: Status| matches!(status, Status::Pending | Status::Unreachable);
        if let Some((status, incarnation, answered)) = before {
            if status.is_known() {
                self.known -= 1;
                self.vouching.reported -= usize::from(!answered);
                self.others_hash ^= entry_hash(&peer, incarnation);
            }
            self.unheard -= usize::from(unheard(status));
        }
        let status = self.members[at].status();
        let incarnation = self.members[at].incarnation;
        if status.is_known() {
            self.known += 1;
            self.most_known = self.most_known.max(self.known);
            self.vouching.reported += usize::from(!self.members[at].has_answered());
            self.others_hash ^= entry_hash(&peer, incarnation);
        }
        self.unheard += usize::from(unheard(status));
    }

    pub(super) fn set_timer(&mut self, at: Duration, timer: Timer<P>) {
        self.outbox.push(Output::Timer { at, timer });
    }

    /// Sets the beginning of the next period. An earlier timer for it becomes stale.
    pub(super) fn set_period(&mut self, at: Duration) {
        self.probing.period += 1;
        self.probing.period_due = at;
        self.set_timer(at, Timer::Period { number: self.probing.period });
    }

    pub(super) fn is_current(&self, period: u64) -> bool {
        self.probing.period == period
    }

    /// Returns the number of the present period.
    pub(super) fn period(&self) -> u64 {
        self.probing.period
    }

    pub(super) fn broadcast(&mut self, update: Update<P>) {
        if self.running {
            self.outbox.push(Output::Broadcast(update));
        }
    }

    fn announce(&mut self) {
        let peer = self.me;
        let incarnation = self.incarnation;
        self.broadcast(Update { peer, incarnation, claim: Claim::Alive, by: peer });
    }
}
