//! The cluster of a node, and its statement.
//!
//! Two clusters that were not asked to merge must stay apart, even if a node of one takes over the address of a dead
//! member of the other. Every cluster therefore has an id, which each member states in all requests and answers:
//!
//! 1. A node has an id from the moment at which it has a peer. Until then it takes that of its seed, its parent or the sender of a put,
//!    and once its seeds have failed, that of any node that contacts it.
//! 2. A probe or comparison names the life in which its sender knows the receiver, or 0 if an operator has named the address and nobody
//!    has heard from it since.
//! 3. Two nodes are one cluster if they have an id in common, or one knows the other in this way. Both then take the lower id, and keep
//!    the other as a former id, so that the merge spreads. Any other node is a stranger: its requests are rejected, and its life is
//!    never recorded.
//!
//! A drawn id begins with the time, so a newcomer does not change the id of a running cluster. Passive nodes state nothing and are never
//! strangers.

use std::time::Duration;

use rand::RngExt;

use super::interface::{MemberEvent, Output};
use super::machine::Swim;
use super::statement::{ClusterId, Relation, Statement};
use crate::Chance;
use crate::peer_id::PeerId;

/// For how many periods after it has got its first id a node reports no merge. Nodes that are each given their members draw an id each,
/// and their merges are no news. A guess: they have met by then.
const FORMING_PERIODS: u64 = 3;

impl<P: PeerId> Swim<P> {
    /// Returns the cluster that this node states.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster.id
    }

    /// Sets whether this node is about to join others through seeds. Until it has tried them, it takes over no id
    /// without a request: it may have the address of a dead member of another cluster, which still probes that member.
    pub fn expect_to_join(&mut self, joins: bool) {
        self.cluster.joins = joins;
    }

    /// Returns whether this node is about to join others and is not a member yet.
    pub fn expects_to_join(&self) -> bool {
        self.cluster.joins
    }

    /// Returns to the cluster that this node was in before it was restarted: its id, and after it the former ids. The node
    /// states the id from then on, so that it does not become a member of the cluster to which another process at the address
    /// of one of its former members belongs.
    pub fn return_to_cluster(&mut self, ids: &[ClusterId]) {
        let Some((id, formerly)) = ids.split_first() else { return };
        self.cluster.id = Some(*id);
        for former in formerly {
            self.cluster.remember(Some(*former));
        }
    }

    /// Returns the statement that this node makes in all requests.
    pub fn statement(&self) -> Statement {
        Statement {
            incarnation: self.incarnation,
            cluster: self.cluster.id,
            formerly: self.cluster.formerly,
            view: if self.holds_newcomers() { 0 } else { self.view_hash() },
            clock: None,
        }
    }

    /// Returns the statement that this node makes in an answer at `now`.
    pub fn statement_at(&self, now: Duration) -> Statement {
        Statement { clock: Some(self.lives.own_clock(now)), ..self.statement() }
    }

    /// Returns the relation of the node that made a statement, and changes nothing. `merge` is that of [`relate`](Self::relate).
    pub fn relation(&self, stated: &Statement, merge: bool) -> Relation {
        let is_member = match self.cluster.id {
            _ if merge || stated.is_passive() || stated.cluster.is_none() => true,
            None => !self.cluster.joins,
            Some(_) => stated.ids().any(|id| self.cluster.has(id)),
        };
        if is_member { Relation::Member } else { Relation::Stranger }
    }

    /// Returns whether the node that made a statement counts as a member without a merge.
    pub(super) fn is_related(&self, stated: &Statement) -> bool {
        let merge = false;
        self.relation(stated, merge) == Relation::Member
    }

    /// Returns whether [`relate`](Self::relate) without a merge would change anything. It usually would not, and the caller can skip it.
    pub fn learns_cluster(&self, stated: &Statement) -> bool {
        !stated.is_passive()
            && stated
                .cluster
                .is_some_and(|theirs| self.cluster.id.is_none_or(|mine| theirs < mine) || !self.cluster.has(theirs))
            && self.is_related(stated)
    }

    /// Compares clusters with the node that made a statement, and merges with its cluster if that was requested. Call
    /// this for every request that arrives, before the rest of the request is handled, and reject the request of a
    /// stranger.
    ///
    /// `merge` means that one of the two nodes [knows the other](Self::asks_to_merge), or joins through it.
    pub fn relate(&mut self, stated: &Statement, merge: bool) -> Relation {
        if self.relation(stated, merge) == Relation::Stranger {
            return Relation::Stranger;
        }
        let Some(theirs) = stated.cluster else { return Relation::Member };
        if stated.is_passive() {
            return Relation::Member;
        }
        match self.cluster.id {
            None => {
                self.take_cluster(theirs);
                self.cluster.adopt(theirs, &stated.formerly);
            }
            Some(mine) if theirs < mine => {
                self.cluster.adopt(theirs, &stated.formerly);
                if self.period() >= self.cluster.formed {
                    self.outbox.push(Output::Event(MemberEvent::Merged { from: mine, into: theirs }));
                }
            }
            Some(_) => {
                for id in stated.formerly.into_iter().chain([stated.cluster]) {
                    self.cluster.remember(id);
                }
            }
        }
        Relation::Member
    }

    /// Returns the life in which this node knows a peer, or 0 if an operator has named its address and nobody has heard from it since.
    /// Probes and comparisons carry this, so that another process at the address of a member does not merge.
    pub fn asks_to_merge(&self, peer: &P) -> Option<u64> {
        let member = self.find(peer).filter(|member| !member.expelled)?;
        if member.extras.merge {
            return Some(0);
        }
        (!member.incarnation.is_passive()).then_some(member.incarnation.life)
    }

    /// Returns whether this node knows the peer that made a statement in that way, so that their clusters are one.
    pub fn merges(&self, peer: &P, stated: &Statement) -> bool {
        self.asks_to_merge(peer).is_some_and(|life| life == 0 || life == stated.incarnation.life)
    }

    /// Draws an id for the cluster if it has none. Call this before a node that joins through this one, or was spawned by it, is
    /// contacted. If this node is about to join, it continues to try its own seeds.
    pub fn found_cluster(&mut self, chance: &mut Chance) {
        if self.cluster.id.is_none() {
            self.take_cluster(ClusterId::drawn(self.lives.own_clock(self.probing.period_due), chance.random()));
        }
    }

    /// Takes an id unless this node has one.
    pub fn take_cluster(&mut self, id: ClusterId) {
        if self.cluster.id.is_none() {
            self.cluster.id = Some(id);
            self.cluster.formed = self.period() + FORMING_PERIODS;
        }
    }

    /// Gives a node that has begun [with its members](Self::acquaint) the id that each of them computes.
    pub(super) fn found_given_cluster(&mut self) {
        if self.cluster.id.is_none() && self.present() > 0 {
            let members = self.members.iter().map(|member| member.peer.bits());
            self.take_cluster(ClusterId::of_members(members.fold(self.me.bits(), u64::wrapping_add)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swim::statement::Cluster;
    use crate::swim::{Claim, Incarnation, Input, SwimConfig, Update};

    fn node(id: u64) -> Swim<u32> {
        let mut swim = Swim::new(id as u32, 1, SwimConfig::default()).unwrap();
        swim.cluster.id = ClusterId::new(id);
        swim
    }

    fn relate(one: &mut Swim<u32>, other: &Swim<u32>, merge: bool) -> Relation {
        one.relate(&other.statement(), merge)
    }

    #[test]
    fn a_node_has_an_id_with_its_first_peer_and_records_no_life_of_a_stranger() {
        let mut chance = Chance::new(1);
        let mut young = Swim::new(1, 1, SwimConfig::default()).unwrap();
        let _ = young.handle(Duration::ZERO, Input::Add(2), &mut chance);
        assert_eq!(relate(&mut young, &node(8), false), Relation::Stranger);
        assert_eq!(young.asks_to_merge(&2), Some(0));

        let _ = young.handle(Duration::ZERO, Input::Heard { peer: 2, stated: node(2).statement() }, &mut chance);
        assert_eq!(young.cluster(), ClusterId::new(2));
        assert_eq!(young.asks_to_merge(&2), Some(1));

        let stranger = Statement { incarnation: Incarnation::of_life(9), ..node(8).statement() };
        let _ = young.handle(Duration::ZERO, Input::Heard { peer: 2, stated: stranger }, &mut chance);
        assert_eq!(young.asks_to_merge(&2), Some(1));
    }

    #[test]
    fn nodes_that_join_through_one_at_the_same_time_are_in_one_cluster() {
        let mut chance = Chance::new(1);
        let fresh = |me| Swim::new(me, 1, SwimConfig::default()).unwrap();
        let mut seed: Swim<u32> = fresh(9);
        seed.found_cluster(&mut chance);
        let id = seed.cluster();
        assert!(id.is_some(), "the seed has one before anybody is in");
        for me in 1..=3 {
            let mut newcomer = fresh(me);
            newcomer.expect_to_join(true);
            assert_eq!(relate(&mut newcomer, &seed, true), Relation::Member);
            assert!(newcomer.cluster() == id && !newcomer.expects_to_join());
            seed.found_cluster(&mut chance);
            assert_eq!(seed.cluster(), id);
        }
    }

    #[test]
    fn a_node_of_another_cluster_is_a_stranger_until_a_merge_is_requested() {
        let mut low = node(3);
        let mut high = node(8);
        assert_eq!(relate(&mut low, &high, false), Relation::Stranger);
        assert_eq!(relate(&mut high, &low, false), Relation::Stranger);
        assert_eq!((low.cluster(), high.cluster()), (ClusterId::new(3), ClusterId::new(8)));
        assert_eq!(relate(&mut low, &high, true), Relation::Member);
        assert_eq!(low.cluster(), ClusterId::new(3), "the lower id wins");
        // The answer states the former id, which is enough.
        assert_eq!(relate(&mut high, &low, false), Relation::Member);
        assert_eq!(high.cluster(), ClusterId::new(3));
        // A node that has not heard of the merge is a member, and hears of it from any other.
        let mut late = node(8);
        assert_eq!(relate(&mut low, &late, false), Relation::Member);
        assert_eq!(relate(&mut late, &high, false), Relation::Member);
        assert_eq!(late.cluster(), ClusterId::new(3));
    }

    #[test]
    fn a_node_that_returns_to_its_cluster_is_a_stranger_to_others() {
        let mut returning: Swim<u32> = Swim::new(1, 2, SwimConfig::default()).unwrap();
        returning.return_to_cluster(&[5, 9].map(|id| ClusterId::new(id).unwrap()));
        assert_eq!(returning.cluster(), ClusterId::new(5), "it knows no member yet");
        // The processes at the addresses of its former members: one of another cluster, one that joins another, and a member
        // that has not heard of the last merge.
        let mut joins: Swim<u32> = Swim::new(3, 1, SwimConfig::default()).unwrap();
        joins.expect_to_join(true);
        for (mut other, relation) in
            [(node(2), Relation::Stranger), (joins, Relation::Stranger), (node(9), Relation::Member)]
        {
            assert_eq!(other.relation(&returning.statement(), false), relation);
            assert_eq!(relate(&mut other, &returning, false), relation);
        }
        assert_eq!(returning.cluster(), ClusterId::new(5));
    }

    #[test]
    fn nodes_that_know_each_others_lives_merge_if_each_has_drawn_an_id() {
        let mut chance = Chance::new(1);
        let claim = |peer| {
            let incarnation = Incarnation::of_life(1);
            Input::Update(Update { peer, incarnation, claim: Claim::Alive, by: 5 })
        };
        let fresh = |me| Swim::new(me, 1, SwimConfig::default()).unwrap();
        let mut one: Swim<u32> = fresh(1);
        let mut other: Swim<u32> = fresh(2);
        // node 5 has told them of each other, and is gone
        let _ = one.handle(Duration::ZERO, claim(2), &mut chance);
        let _ = other.handle(Duration::ZERO, claim(1), &mut chance);
        assert_ne!(one.cluster(), other.cluster());
        assert_eq!(one.asks_to_merge(&2), Some(1), "another process at the address of node 2 is no member");
        assert_eq!(relate(&mut other, &one, true), Relation::Member);
        let stated = other.statement();
        assert_eq!((one.merges(&2, &stated), one.relate(&stated, true)), (true, Relation::Member));
        assert_eq!(one.cluster(), other.cluster());
    }

    #[test]
    fn a_restarted_node_asks_the_lives_that_it_remembers_to_merge() {
        let mut returning = node(3);
        let mut chance = Chance::new(1);
        let _ = returning.handle(Duration::ZERO, Input::Know(8, Incarnation::of_life(1)), &mut chance);
        assert_eq!(returning.asks_to_merge(&8), Some(1));
        let mut other = node(8);
        assert_eq!(relate(&mut other, &returning, true), Relation::Member);
        assert_eq!(other.cluster(), returning.cluster());
    }

    #[test]
    fn the_lower_id_wins_when_a_merge_is_requested() {
        let low = node(3);
        let mut high = node(8);
        assert_eq!(relate(&mut high, &low, true), Relation::Member);
        assert_eq!(high.cluster(), ClusterId::new(3));
        let mut other = node(8);
        assert_eq!(relate(&mut other, &high, false), Relation::Member);
        assert_eq!(other.cluster(), ClusterId::new(3));
    }

    #[test]
    fn a_node_that_has_lost_its_members_keeps_its_cluster() {
        let mut lone = node(3);
        let mut chance = Chance::new(1);
        let incarnation = Incarnation::of_life(1);
        let _ = lone.handle(Duration::ZERO, Input::Know(4, incarnation), &mut chance);
        let verdict = Update { peer: 4, incarnation, claim: Claim::Dead, by: 3 };
        let _ = lone.handle(Duration::ZERO, Input::Update(verdict), &mut chance);
        assert_eq!((lone.present(), lone.statement().cluster), (0, ClusterId::new(3)));
        assert_eq!(relate(&mut lone, &node(8), false), Relation::Stranger);
        // a former member that was restarted without its state
        let restarted = Swim::new(4, 2, SwimConfig::default()).unwrap();
        assert_eq!(relate(&mut lone, &restarted, false), Relation::Member);
    }

    #[test]
    fn a_node_that_is_about_to_join_takes_no_id_without_a_request() {
        let mut newcomer = node(3);
        let [seed, other] = [node(8), node(9)];
        newcomer.cluster = Cluster::default();
        newcomer.expect_to_join(true);
        assert_eq!(relate(&mut newcomer, &other, false), Relation::Stranger);
        assert_eq!(relate(&mut newcomer, &seed, true), Relation::Member);
        assert_eq!(newcomer.cluster(), ClusterId::new(8));
        assert_eq!(relate(&mut newcomer, &other, false), Relation::Stranger);
        // none of its seeds answers
        newcomer.cluster = Cluster::default();
        newcomer.expect_to_join(true);
        newcomer.expect_to_join(false);
        assert_eq!(relate(&mut newcomer, &other, false), Relation::Member);
    }

    #[test]
    fn former_ids_are_bounded() {
        let mut low = node(1);
        for id in 2..20 {
            assert_eq!(relate(&mut low, &node(id), true), Relation::Member);
        }
        let formerly: Vec<u64> = low.statement().formerly.iter().flatten().map(|id| id.number()).collect();
        assert_eq!(formerly, [16, 17, 18, 19]);
    }

    #[test]
    fn passive_nodes_are_never_strangers() {
        let mut low = node(1);
        let stated = Statement { cluster: ClusterId::new(9), ..Statement::default() };
        assert_eq!(low.relate(&stated, false), Relation::Member);
    }
}
