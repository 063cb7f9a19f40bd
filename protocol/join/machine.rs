//! [`Joining`]: all that one node knows of its way into a cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::seq::SliceRandom as _;

use super::{
    Finding, Join, LINGER, Lead, Outcome, Reason, Report, SAMPLE, SeedRow, SeedState, Settling, SponsorCheck, Stage,
    Start, Step,
    table::{SeedTable, SeedTableRow},
};
use crate::{
    Chance,
    call::{CallError, ErrorCode, ErrorKind},
    identity::{Nid, NodeAddr},
};

/// The most seeds of other nodes that are asked in a round. A guess: nodes of one cluster have mostly the same seeds.
const MAX_LEADS: usize = 64;

/// How often a new node asks a foreign address that leads to itself, and after what pause. It may be that of a balancer. If that chooses
/// at random between this node and one member, it misses the member once in 65,536 starts.
const REFLECTIONS: u32 = 16;
const REFLECTION_PAUSE: Duration = Duration::from_millis(10);

/// What a node does about an answer in a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heard {
    /// Join through the node that has answered.
    Settled,
    /// Close the connection, because it leads to this node. With a pause, ask again after it.
    Myself(Option<Duration>),
    /// Look up these seeds, too, if there are any.
    Seeds(Vec<String>),
}

/// The round that is under way.
#[derive(Debug, Default)]
struct CurrentRound {
    began: Duration,
    /// The names that are looked up in it.
    names: BTreeSet<String>,
    /// How many of these are seeds of other nodes.
    leads: usize,
    /// The names whose lookups have failed.
    failed: BTreeSet<String>,
    /// A node of the same cluster that has answered, and is not settled.
    unsettled_member: Option<NodeAddr>,
    /// The member that has failed to call this node back, and why.
    failed_call_back: Option<String>,
}

/// What matters until a node is settled.
#[derive(Debug, Default)]
struct Unsettled {
    round: CurrentRound,
    /// The node from which this one has last taken the members and their facts, and when that began.
    joined_through: Option<(NodeAddr, Duration)>,
    /// The member that has last welcomed this node.
    welcomed_by: Option<NodeAddr>,
    waits_for: Option<String>,
    awaited: Option<NodeAddr>,
    /// Whether the node was settled, and its check of the sponsor has failed.
    has_lost_sponsor: bool,
    /// The former members whose last answer has refused the node's secret or the name of its cluster, each with what it has said.
    refusers: BTreeMap<Nid, (NodeAddr, String)>,
}

/// How far one node has come, from its seeds to "settled".
#[derive(Debug)]
pub struct Joining {
    steps: Join<NodeAddr>,
    settling: Settling,
    unsettled: Box<Unsettled>,
    /// The member through which a new node has settled, until the node is ready.
    sponsor: Option<NodeAddr>,
    table: SeedTable,
    /// The number of the latest round, from 1.
    rounds: u32,
    has_attempted: bool,
    /// The node that this one has last asked to admit it.
    asked: Option<Nid>,
    seeds_lost: Option<Duration>,
    hurries: u32,
}

impl Joining {
    /// Creates the state of a node at its start.
    pub fn new(start: Start<NodeAddr>, remembers_members: bool) -> Joining {
        let settling = Settling::new(matches!(start, Start::Seeds { count: 1.., .. }), remembers_members);
        Joining {
            steps: Join::new(start),
            settling,
            unsettled: Default::default(),
            sponsor: None,
            table: Default::default(),
            rounds: Default::default(),
            has_attempted: Default::default(),
            asked: Default::default(),
            seeds_lost: Default::default(),
            hurries: Default::default(),
        }
    }

    /// Returns the part that decides through whom the node joins.
    pub const fn steps(&self) -> &Join<NodeAddr> {
        &self.steps
    }

    /// Returns whether the node has yet to obtain what came before it. The members that it has met may be as new as itself, so they do
    /// not make its next process a returning one.
    pub fn is_new(&self) -> bool {
        self.settling.stage() == Stage::New || self.sponsor.is_some()
    }

    /// Returns the part that decides when it is settled.
    pub const fn settling(&self) -> &Settling {
        &self.settling
    }

    /// Whether the node is settled.
    pub fn is_settled(&self) -> bool {
        self.settling.stage() == Stage::Settled
    }

    /// Whether the node has joined, has tried once, or has nobody to ask.
    pub const fn has_attempted(&self) -> bool {
        self.has_attempted
    }

    /// Returns what has kept the node from being settled in its last round.
    pub fn waits_for(&self) -> Option<&str> {
        self.unsettled.waits_for.as_deref()
    }

    /// Returns the table of seeds, the most serious first. A settled node lists only those that have failed in the last minute.
    pub fn seeds(&self, now: Duration) -> Vec<SeedRow> {
        self.table.shown(now, |_| true)
    }

    /// Returns that table without what a settled node has found wrong with seeds that have since become its members.
    pub fn seeds_except_members(&self, now: Duration, is_member: impl Fn(&NodeAddr) -> bool) -> Vec<SeedRow> {
        self.table.shown(now, |lead| !self.is_settled() || !matches!(lead, Lead::Address(node, _) if is_member(node)))
    }

    /// Returns the address of the silent seed that the node waits for. A node that joins through this one waits for it, too, and may be
    /// unable to find it by its name.
    pub fn awaited(&self) -> Option<String> {
        self.unsettled.awaited.as_ref().map(NodeAddr::to_string)
    }

    /// Returns the next step, as [`Join::next`] does.
    pub fn next(
        &mut self,
        now: Duration,
        members: impl Iterator<Item = NodeAddr>,
        chance: &mut Chance,
    ) -> Step<NodeAddr> {
        let step = self.steps.next(now, members, chance);
        self.has_attempted |= matches!(step, Step::Failed { .. } | Step::Done | Step::Groups(_));
        step
    }

    /// Notes that there is no step to take.
    pub const fn skip_steps(&mut self) {
        self.has_attempted = true;
    }

    /// Notes that one of the nodes behind a seed is silent. The rounds do not wait until the step has tried all others in turn.
    pub const fn note_silent_address(&mut self) {
        self.has_attempted = true;
    }

    /// Takes the outcome of a step.
    pub fn report(&mut self, step: &Step<NodeAddr>, outcome: Outcome) {
        self.has_attempted |= outcome == Outcome::Silent;
        self.steps.report(step, outcome);
    }

    /// Takes a welcome, as [`Join::welcome`] does.
    pub fn welcome(&mut self, by: NodeAddr, lacks_groups: bool) {
        if !self.is_settled() {
            self.unsettled.welcomed_by = Some(by.clone());
        }
        self.steps.welcome(by, lacks_groups);
    }

    /// Returns the member that has last welcomed this node, until it is settled.
    pub const fn welcomed_by(&self) -> Option<&NodeAddr> {
        self.unsettled.welcomed_by.as_ref()
    }

    /// Ends the pauses between the looks at the seeds, because these have changed.
    pub const fn hurry(&mut self) {
        self.steps.hurry();
        self.hurries = self.hurries.wrapping_add(1);
    }

    /// Returns a number that changes when the pauses are to end.
    pub const fn hurries(&self) -> u32 {
        self.hurries
    }

    /// Returns the nodes of a list that are tried next: all, or a [`SAMPLE`]. Half of it are those at which a node is most likely to
    /// run, and the others are drawn at random. `describe` returns the name of a node, and whether it is or was a member.
    pub fn sample<T: Clone>(&self, list: &[T], describe: impl Fn(&T) -> (String, bool), chance: &mut Chance) -> Vec<T> {
        if list.len() <= SAMPLE {
            return list.to_vec();
        }
        let mut nodes = Vec::from_iter(list);
        let promising = self.table.promising();
        nodes.shuffle(chance);
        nodes.sort_by_cached_key(|node| match describe(node) {
            (_, true) => 0,
            (name, false) => promising.get(name.as_str()).map_or(2, |is_silent| u8::from(*is_silent)),
        });
        nodes[SAMPLE / 2..].shuffle(chance);
        nodes.into_iter().take(SAMPLE).cloned().collect()
    }

    /// Notes that the node asks this one to admit it.
    pub const fn ask_for_admission(&mut self, node: Nid) {
        self.asked = Some(node);
    }

    /// Whether this is the node that was last asked for admission.
    pub fn has_asked(&self, node: &Nid) -> bool {
        self.asked.as_ref() == Some(node)
    }

    /// Notes that the node has taken the members and their facts from a node, in an exchange that `began` at some time.
    pub fn joined_through(&mut self, node: NodeAddr, began: Duration) {
        if !self.is_settled() {
            self.unsettled.joined_through = Some((node, began));
        }
    }

    /// Takes the node of the last exchange and the time of its beginning, to ask whether it [was settled](Joining::was_settled).
    pub const fn take_exchange(&mut self) -> Option<(NodeAddr, Duration)> {
        self.unsettled.joined_through.take()
    }

    /// Returns whether a node that gives this answer was settled some time `ago`.
    pub fn was_settled(report: &Result<Report, CallError>, ago: Duration) -> bool {
        match report {
            Ok(report) => report.stage == Stage::Settled && Duration::from_micros(report.micros) >= ago,
            Err(why) => why.lacks_method(),
        }
    }

    /// Returns whether a settled node that gives this report may become the sponsor of this one. Nodes that have lost their
    /// sponsors must not become each other's, because none of them would then wait for a silent seed.
    pub fn accepts_sponsor(&self, report: &Report) -> bool {
        !self.unsettled.has_lost_sponsor || report.sponsor.is_none()
    }

    /// Returns what the node answers to `gossip.settled`.
    pub fn own_report(&self, now: Duration, has_left: bool, from: String, name: String, seeds: Vec<String>) -> Report {
        let Some(sponsor) = &self.sponsor else { return self.settling.report(now, has_left, from, name, seeds) };
        let report = self.settling.report(now, has_left, from, name, Vec::new());
        Report { seeds, sponsor: Some(sponsor.to_string()), ..report }
    }

    /// Notes that other nodes can reach this one from now on.
    pub fn begin(&mut self, now: Duration) {
        self.settling.begin(now);
    }

    /// Begins a round.
    pub fn begin_round(&mut self, now: Duration) {
        self.table.retain(now, |_, _| true);
        self.rounds += 1;
        self.unsettled.round = CurrentRound { began: now, ..CurrentRound::default() };
    }

    /// Returns whether a lead is to be looked up or asked, because this round has not done so.
    pub fn follows(&mut self, now: Duration, lead: &Lead) -> bool {
        if let Lead::Name(name) = lead
            && !self.unsettled.round.names.insert(name.clone())
        {
            return false;
        }
        std::mem::replace(&mut self.table.row(now, lead).round, self.rounds) != self.rounds
    }

    /// Takes the number of nodes or addresses that a name stands for.
    pub fn looked_up(&mut self, now: Duration, name: &Lead, found: Result<usize, &CallError>) {
        let row = self.table.row(now, name);
        let failed = &mut self.unsettled.round.failed;
        row.round = self.rounds;
        match found {
            Err(why) if why.kind != ErrorKind::Unreachable => {
                row.set(SeedState::Unresolved, format!(": {why}"));
                failed.insert(name.to_string());
            }
            // two functions can have one name
            _ if failed.contains(&name.to_string()) => {}
            Ok(1..) => self.table.remove(name),
            _ => _ = row.set(SeedState::Refused, ", which has no address"),
        }
    }

    /// Notes that an address is that of this node.
    pub fn is_myself(&mut self, now: Duration, lead: &Lead) {
        self.table.row(now, lead).set(SeedState::Myself, ", which is this node");
    }

    /// Takes the answer to `gossip.settled`. `me` is this node, and the name of its cluster.
    pub fn hear(
        &mut self,
        now: Duration,
        lead: &Lead,
        report: Result<Report, CallError>,
        me: (&NodeAddr, &str),
    ) -> Heard {
        let is_new = self.settling.stage() == Stage::New;
        if let (Ok(report), Lead::Address(node, _) | Lead::Member(node)) = (&report, lead)
            && matches!(report.stage, Stage::New | Stage::Returning)
            && report.name == me.1
            && report.from.parse().is_ok_and(|from: NodeAddr| !from.is_same_node(me.0))
        {
            self.unsettled.round.unsettled_member = Some(node.clone());
        }
        let is_mute = report.as_ref().is_err_and(|why| !why.is_answer() && !why.is_refusal());
        let (state, details, seeds) = match report {
            Err(why) if why.lacks_method() => (SeedState::Settled, String::new(), Vec::new()),
            Err(why) if why.is_refusal() => (SeedState::Refused, ", which refuses the connection".into(), Vec::new()),
            Err(why) if why.kind == ErrorKind::Unauthorized => {
                (SeedState::Foreign, format!(", which refuses the request and says: {why}"), Vec::new())
            }
            Err(why) => (SeedState::of_error(&why), format!(", which does not answer: {why}"), Vec::new()),
            Ok(Report { name, .. }) if name != me.1 => {
                (SeedState::Foreign, format!(", which is in the cluster {name:?}"), Vec::new())
            }
            Ok(report) if report.stage == Stage::Settled && self.accepts_sponsor(&report) => {
                (SeedState::Settled, String::new(), Vec::new())
            }
            Ok(report) if report.from.parse().is_ok_and(|from: NodeAddr| from.is_same_node(me.0)) => {
                self.is_myself(now, lead);
                let row = self.table.row(now, lead);
                row.reflections = row.reflections.saturating_add(1);
                return Heard::Myself((is_new && row.reflections < REFLECTIONS).then_some(REFLECTION_PAUSE));
            }
            Ok(Report { stage: Stage::Settled, seeds, .. }) => {
                (SeedState::New, ", which is not ready either".into(), seeds)
            }
            Ok(Report { stage: Stage::New, seeds, .. }) => (SeedState::New, ", which is new, too".into(), seeds),
            Ok(Report { stage: Stage::Left, seeds, .. }) => (SeedState::Refused, ", which has left".into(), seeds),
            Ok(Report { seeds, .. }) => {
                (SeedState::Silent, ", which is still looking for its former members".into(), seeds)
            }
        };
        let has_changed = self.table.row(now, lead).set(state, details);
        let is_seed = matches!(lead, Lead::Address(..));
        self.table.row(now, lead).is_mute = is_mute;
        if state == SeedState::Settled {
            return Heard::Settled;
        }
        if has_changed && is_seed && state == SeedState::New && !self.steps.is_welcomed() {
            self.hurry();
        }
        // A member may have been restarted with the seeds of another cluster.
        let CurrentRound { names, leads, .. } = &mut self.unsettled.round;
        let unknown = seeds.into_iter().filter(|seed| is_new && is_seed && !names.contains(seed));
        let seeds: Vec<String> = unknown.take(MAX_LEADS - *leads).collect();
        *leads += seeds.len();
        Heard::Seeds(seeds)
    }

    /// Notes that the answer which was last [heard](Self::hear) from a lead is that of a former member.
    pub fn note_former_member(&mut self, now: Duration, lead: &Lead, member: &NodeAddr) {
        let row = self.table.row(now, lead);
        let refusers = &mut self.unsettled.refusers;
        if row.state == SeedState::Foreign && refusers.len() < SAMPLE {
            refusers.insert(member.key(), (member.clone(), row.shown().text));
        } else if row.state != SeedState::Foreign && !row.is_mute {
            refusers.remove(&member.key());
        }
    }

    /// Returns the former members that have refused this node. Each round asks them, even if the membership has removed them.
    pub fn refusers(&self) -> impl Iterator<Item = &NodeAddr> {
        self.unsettled.refusers.values().map(|(member, _)| member)
    }

    /// Takes the outcome of joining through a settled node. Returns whether this node has its members and their facts now.
    pub fn admitted(
        &mut self,
        now: Duration,
        (lead, node): (&Lead, &NodeAddr),
        outcome: Result<(), CallError>,
    ) -> bool {
        if let Err(why) = &outcome {
            self.note_failed_join(node, why);
        }
        let (state, why) = match outcome {
            Ok(()) => {
                if self.steps.tries_seeds() {
                    self.steps.report(&Step::Member(node.clone(), Reason::Join), Outcome::Answered);
                }
                if self.take_exchange().is_some_and(|(through, _)| through.is_same_node(node)) {
                    return true;
                }
                (SeedState::Silent, "it has not told what the members offer".to_owned())
            }
            // a passive member holds nothing
            Err(why) if why.lacks_method() => (SeedState::Refused, why.to_string()),
            Err(why) => (SeedState::of_error(&why), why.to_string()),
        };
        self.table.row(now, lead).set(state, format!(", through which it cannot join: {why}"));
        false
    }

    /// Returns an unsettled member through which a returning node has to join before its round ends, if nobody has reached it yet.
    pub fn member_to_call_back(&self) -> Option<NodeAddr> {
        let round = &self.unsettled.round;
        round
            .unsettled_member
            .clone()
            .filter(|_| self.settling.stage() == Stage::Returning && round.failed_call_back.is_none())
    }

    /// Notes why joining through a node has failed in this round.
    pub fn note_failed_join(&mut self, node: &NodeAddr, why: &CallError) {
        if self.settling.stage() == Stage::Returning && why.has_code(ErrorCode::NoCallBack) {
            self.unsettled.round.failed_call_back = Some(format!("a call back from {node}: {why}"));
        }
    }

    /// Like [`end_round`](Self::end_round), for a node that no probe has reached. It is not settled if a call back has failed.
    pub fn end_round_unreached(&mut self, now: Duration, has_company: bool) -> Option<Duration> {
        let Some(failure) = self.unsettled.round.failed_call_back.take() else {
            return self.end_round(now, has_company);
        };
        self.unsettled.waits_for = Some(failure);
        self.settling.end_round(now, self.unsettled.round.began, Finding::Refused)
    }

    /// Ends a round. Returns the pause until the next one, or `None` if the node is settled.
    pub fn end_round(&mut self, now: Duration, has_company: bool) -> Option<Duration> {
        let Unsettled { refusers, round, waits_for, .. } = &mut *self.unsettled;
        if let Some((_, refusal)) = refusers.values().next()
            && self.settling.stage() == Stage::Returning
            && round.unsettled_member.is_none()
        {
            *waits_for = Some(format!("a former member to accept it; it has asked {refusal}"));
            return self.settling.end_round(now, round.began, Finding::Refused);
        }
        let gravest = self.table.gravest(self.rounds);
        self.unsettled.awaited = gravest.and_then(SeedTableRow::silent_address);
        let gravest = gravest.map(SeedTableRow::shown);
        let (finding, mut text) = gravest.map_or((Finding::Own, String::new()), |row| (row.state.finding(), row.text));
        let began = self.unsettled.round.began;
        if (finding <= Finding::Nobody || finding == Finding::New && has_company) && self.steps.stop_waiting() {
            self.hurry();
        }
        // new nodes start one cluster, and not one each
        let pause = if finding == Finding::New && !has_company {
            text += ", and has not admitted this node";
            self.settling.end_round(now, began, Finding::Silent).map(|pause| pause.min(LINGER))
        } else {
            self.settling.end_round(now, began, finding)
        };
        self.unsettled.waits_for = Some(text);
        pause
    }

    /// Notes that the node is settled.
    pub fn settle(&mut self, now: Duration) {
        self.settling.settle(now);
        *self.unsettled = Unsettled::default();
        self.has_attempted = true;
        let is_alone = !self.steps.is_welcomed();
        let matters = |state: SeedState| state.is_wrong() || is_alone && state == SeedState::Refused;
        self.table.retain(now, |lead, state| !matches!(lead, Lead::Member(_)) && matters(state));
    }

    /// Notes that the node has joined through a settled member. That member becomes the sponsor of a new node.
    pub fn settle_through(&mut self, now: Duration, member: NodeAddr) {
        if self.settling.stage() == Stage::New {
            self.sponsor = Some(member);
        }
        self.settle(now);
    }

    /// Begins a check of the sponsor, if the node has one.
    pub fn check_sponsor(&self, now: Duration) -> Option<SponsorCheck> {
        Some(SponsorCheck::new(self.sponsor.clone()?, now.saturating_sub(self.settling.since())))
    }

    /// Notes that a check which `began` at some time has failed. Returns whether that makes the node new again.
    pub fn lose_sponsor(&mut self, began: Duration) -> bool {
        let is_outdated = self.sponsor.is_none() || began < self.settling.since();
        if is_outdated {
            return false;
        }
        self.start_over();
        true
    }

    fn start_over(&mut self) {
        self.sponsor = None;
        self.unsettled.has_lost_sponsor = true;
        self.settling.start_over();
    }

    /// Notes that the node is ready, and so needs no sponsor.
    pub fn note_ready(&mut self, now: Duration) {
        self.sponsor = None;
        if !self.is_settled() {
            self.settle(now);
        }
    }

    /// Takes what a settled node finds when it tries or watches a seed. Returns the row if it has just become one for an operator.
    pub fn observe(&mut self, now: Duration, lead: &Lead, outcome: Result<(), &CallError>) -> Option<SeedRow> {
        if !self.is_settled() {
            return None;
        }
        self.table.retain(now, |_, _| true);
        let Err(why) = outcome else {
            self.table.remove(lead);
            return None;
        };
        let state = match lead {
            Lead::Name(_) if why.kind == ErrorKind::Unreachable => SeedState::Refused,
            Lead::Name(_) => SeedState::Unresolved,
            _ => SeedState::of_error(why),
        };
        let row = self.table.row(now, lead);
        let before = row.shown();
        row.set(state, format!(": {why}"));
        let after = row.shown();
        // other errors can have another text each time
        let has_changed = after.state != before.state || state == SeedState::Unresolved && after != before;
        (has_changed && state.is_wrong()).then_some(after)
    }

    /// Notes that the node leaves, as [`Settling::leave`] does. A newcomer that was never ready returns as a new node.
    pub fn leave(&mut self) {
        if self.sponsor.is_some() {
            self.start_over();
        }
        self.settling.leave();
        self.unsettled.joined_through = None;
    }

    /// Returns since when the node has [lost its seeds](crate::swim::Swim::has_lost_seeds).
    pub const fn seeds_lost(&self) -> Option<Duration> {
        self.seeds_lost
    }

    /// Notes whether it has. Returns whether that is news.
    pub fn note_lost_seeds(&mut self, now: Duration, has_lost: bool) -> bool {
        let is_news = has_lost != self.seeds_lost.is_some();
        if is_news {
            self.seeds_lost = has_lost.then_some(now);
        }
        is_news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATE: Duration = Duration::from_secs(10);

    fn newcomer() -> (Joining, NodeAddr) {
        (Joining::new(Start::Seeds { count: 1, has_names: true }, false), NodeAddr::new("me.test", 1))
    }

    fn lead(ip: &str, name: &str) -> Lead {
        Lead::Address(NodeAddr::new(ip, 1), name.to_owned())
    }

    fn report(stage: Stage, from: &str) -> Result<Report, CallError> {
        Ok(Report { stage, micros: 0, from: from.to_owned(), name: String::new(), seeds: Vec::new(), sponsor: None })
    }

    fn silence() -> Result<Report, CallError> {
        Err(CallError::new(ErrorKind::DeadlineExceeded, "no answer"))
    }

    /// Returns whether a new node starts a cluster after a round with these answers.
    fn starts_cluster(answers: Vec<(Lead, Result<Report, CallError>)>, has_company: bool) -> bool {
        let (mut joining, me) = newcomer();
        joining.begin_round(LATE);
        for (lead, answer) in answers {
            assert!(joining.follows(LATE, &lead) && !joining.follows(LATE, &lead));
            joining.hear(LATE, &lead, answer, (&me, ""));
        }
        joining.end_round(LATE, has_company).is_none()
    }

    #[test]
    fn a_silent_address_keeps_a_node_waiting_unless_its_name_answers_in_the_other_family() {
        let refusal = || Err(CallError::refused("nobody"));
        let new = || report(Stage::New, "10.0.0.2:1");
        let v6 = || lead("::2", "a");
        let v4 = || lead("10.0.0.2", "a");
        assert!(starts_cluster(vec![(v6(), silence()), (v4(), new())], true));
        for answers in [
            vec![(v6(), silence()), (lead("10.0.0.2", "b"), new())],
            vec![(lead("10.0.0.3", "a"), silence()), (v4(), new())],
            vec![(v6(), silence()), (v4(), silence())],
            vec![(v6(), refusal()), (v4(), silence())],
            vec![(v6(), report(Stage::Returning, "[::2]:1")), (v4(), new())],
            vec![(v6(), silence()), (lead("::3", "a"), silence()), (v4(), new())],
        ] {
            assert!(!starts_cluster(answers, true));
        }
    }

    #[test]
    fn a_node_that_has_found_a_new_one_starts_a_cluster_only_together_with_it() {
        for has_company in [false, true] {
            let answers = vec![(lead("10.0.0.2", "a"), report(Stage::New, "10.0.0.2:1"))];
            assert_eq!(starts_cluster(answers, has_company), has_company);
        }
    }

    #[test]
    fn a_node_that_has_lost_its_sponsor_settles_only_through_a_member_that_needs_none() {
        let (mut joining, me) = newcomer();
        let seed = lead("10.0.0.2", "a");
        let ready = || report(Stage::Settled, "10.0.0.2:1");
        let sponsored = || ready().map(|report| Report { sponsor: Some(me.to_string()), ..report });
        assert_eq!(joining.hear(LATE, &seed, sponsored(), (&me, "")), Heard::Settled);
        joining.settle_through(LATE, NodeAddr::new("10.0.0.2", 1));
        assert!(!joining.lose_sponsor(LATE / 2), "that check was of an earlier sponsor");
        assert!(joining.lose_sponsor(LATE));
        assert_eq!(joining.settling().stage(), Stage::New);
        assert_eq!(joining.hear(LATE, &seed, sponsored(), (&me, "")), Heard::Seeds(Vec::new()));
        assert_eq!(joining.hear(LATE, &seed, ready(), (&me, "")), Heard::Settled);
    }

    #[test]
    fn a_returning_node_waits_while_a_former_member_refuses_it_and_none_accepts_it() {
        let me = NodeAddr::new("me.test", 1);
        let members = [NodeAddr::new("10.0.0.2", 1), NodeAddr::new("10.0.0.3", 1)];
        let settles = |rounds: Vec<[Result<Report, CallError>; 2]>| {
            let mut joining = Joining::new(Start::Seeds { count: 1, has_names: true }, true);
            rounds.into_iter().any(|answers| {
                joining.begin_round(LATE);
                for (member, answer) in members.iter().zip(answers) {
                    let lead = Lead::Member(member.clone());
                    joining.follows(LATE, &lead);
                    joining.hear(LATE, &lead, answer, (&me, ""));
                    joining.note_former_member(LATE, &lead, member);
                }
                joining.end_round(LATE, false).is_none()
            })
        };
        let wrong_secret = || Err(CallError::new(ErrorKind::Unauthorized, "another secret"));
        let wrong_name = || report(Stage::Settled, "10.0.0.2:1").map(|report| Report { name: "b".into(), ..report });
        let stopped = || Err(CallError::refused("nobody"));
        assert!(!settles(vec![[wrong_secret(), stopped()], [silence(), silence()]]));
        assert!(!settles(vec![[wrong_name(), silence()]]));
        assert!(settles(vec![[wrong_secret(), report(Stage::Returning, "10.0.0.3:1")]]));
        assert!(settles(vec![[wrong_secret(), wrong_secret()], [stopped(), stopped()]]));
    }

    #[test]
    fn a_newcomer_that_leaves_returns_as_a_new_node_unless_it_was_ready() {
        for (was_ready, stage) in [(false, Stage::New), (true, Stage::Returning)] {
            let (mut joining, _) = newcomer();
            joining.settle_through(LATE, NodeAddr::new("10.0.0.2", 1));
            if was_ready {
                joining.note_ready(LATE);
            }
            joining.leave();
            assert_eq!(joining.settling().stage(), stage);
        }
    }

    #[test]
    fn an_address_that_leads_to_the_node_itself_is_asked_again_and_not_for_ever() {
        let (mut joining, me) = newcomer();
        let balancer = lead("10.0.0.9", "seeds");
        joining.begin_round(LATE);
        let mut hear = || joining.hear(LATE, &balancer, report(Stage::New, "me.test:1"), (&me, ""));
        assert!((1..REFLECTIONS).all(|_| hear() == Heard::Myself(Some(REFLECTION_PAUSE))));
        assert_eq!(hear(), Heard::Myself(None));
    }

    #[test]
    fn a_sample_of_a_long_list_has_the_seeds_that_answer_and_in_time_all_others() {
        let (mut joining, me) = newcomer();
        let mut chance = Chance::new(1);
        joining.hear(LATE, &lead("10.0.0.2", "7"), report(Stage::New, "10.0.0.2:1"), (&me, ""));
        let list = Vec::from_iter(0..200);
        let mut tried = BTreeSet::new();
        for _ in 0..200 {
            let sample = joining.sample(&list, |node| (node.to_string(), *node == 9), &mut chance);
            assert!(sample.len() == SAMPLE && sample.contains(&7) && sample.contains(&9), "{sample:?}");
            tried.extend(sample);
        }
        assert_eq!(tried.len(), list.len());
    }

    #[test]
    fn a_settled_node_says_once_that_a_seed_has_gone_bad_and_lists_it_until_it_works() {
        let (mut joining, _) = newcomer();
        let file = Lead::Name("file a".into());
        let why = CallError::other("bad line");
        joining.settle(LATE);
        let said = [(); 2].map(|()| joining.observe(LATE, &file, Err(&why)).map(|row| row.state));
        assert_eq!(said, [Some(SeedState::Unresolved), None]);
        assert!(joining.seeds(LATE)[0].text.starts_with("the seed file a: "));
        joining.observe(LATE, &file, Ok(()));
        assert_eq!(joining.seeds(LATE), []);
    }
}
