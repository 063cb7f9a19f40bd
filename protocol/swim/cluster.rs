//! The cluster of a node, and its statement.
//!
//! Two clusters that were not asked to merge must stay apart, even if a node of one takes over the address of a dead
//! member of the other. Every cluster therefore has an id, which each member states in all requests and answers:
//!
//! ```text
//! a node that has met nobody       states no id, and takes the id of the first cluster it is in contact with
//! a node that has lost its members keeps its id, because another cluster may get their addresses
//! a node that others join through  draws an id when the first of them joins, which takes it
//! nodes that were put together     state no id at first; once they know each other, the one with the lowest id of its own
//!                                  draws one for all, or the next if that one does not
//! the same id                      a member
//! another id, merge requested      an operator put the node or it joins: the lower id wins, the other becomes a former id
//! a former id of either side       the other side has not heard of the merge yet: a member
//! another id otherwise             a stranger: its messages are rejected, and it is not the member whose address it has
//! ```
//!
//! A merge spreads by itself: a node that receives a statement with its own id among the former ids takes over the new
//! id. A node that an operator put is a request for a merge until both sides state the same id, however long they
//! cannot reach each other. So is the life of a member that a restarted node remembers, because that request may have been open. Only one
//! node draws an id, because many nodes that are put everywhere at once would otherwise draw many. Passive nodes state nothing and are
//! never strangers.

use std::time::Duration;

use rand::RngExt;

use super::interface::{MemberEvent, Output};
use super::machine::Swim;
use super::member::Member;
use super::standing::Incarnation;
use super::statement::{ClusterId, Relation, Statement};
use crate::Chance;
use crate::peer_id::PeerId;

/// The number of periods with other members after which the first member draws an id. A guess: nodes that were put
/// together know each other by then.
const FIRST_TURN: u32 = 3;

/// The number of periods after which the next member draws an id, if none has. A guess: an id has reached all members
/// by then.
const TURN: u32 = 10;

/// What contact with a member changes about the cluster of this node.
enum Change {
    Nothing,
    /// The id of the member is the same, or becomes a former one. So do the former ids of the member.
    Remember(ClusterId),
    /// This node takes over the id of the member.
    Adopt(ClusterId),
}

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

    /// Returns whether a peer that becomes known now can end up with another id, so that the two have to merge.
    ///
    /// A node whose cluster has no id yet knows only nodes that operators have put together. If the network is divided then, or
    /// this node is down, each side draws an id, and the peers through which the two met may be gone afterwards.
    pub(super) fn may_draw_another_id(&self, peer: Incarnation) -> bool {
        self.cluster.id.is_none() && !peer.is_passive()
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

    /// Returns what contact with the node that made a statement changes, or `None` if it is a stranger.
    fn change(&self, stated: &Statement, merge: bool) -> Option<Change> {
        let Some(theirs) = stated.cluster.filter(|_| !stated.is_passive()) else {
            return Some(Change::Nothing);
        };
        match self.cluster.id {
            None if merge || !self.cluster.joins => Some(Change::Adopt(theirs)),
            Some(mine) if mine == theirs => Some(Change::Remember(theirs)),
            Some(_) if self.cluster.formerly.contains(&Some(theirs)) => Some(Change::Nothing),
            Some(mine) if stated.formerly.contains(&Some(mine)) => Some(Change::Adopt(theirs)),
            Some(mine) if merge && theirs < mine => Some(Change::Adopt(theirs)),
            Some(_) if merge => Some(Change::Remember(theirs)),
            _ => None,
        }
    }

    /// Returns the relation of the node that made a statement, and changes nothing. `merge` is that of [`relate`](Self::relate).
    pub fn relation(&self, stated: &Statement, merge: bool) -> Relation {
        self.change(stated, merge).map_or(Relation::Stranger, |_| Relation::Member)
    }

    /// Returns whether [`relate`](Self::relate) without a merge would change anything. It usually would not, and the caller can skip it.
    pub fn learns_cluster(&self, stated: &Statement) -> bool {
        let is_new =
            |id: &Option<ClusterId>| id.is_some() && *id != self.cluster.id && !self.cluster.formerly.contains(id);
        match self.change(stated, false) {
            None | Some(Change::Nothing) => false,
            Some(Change::Adopt(_)) => true,
            Some(Change::Remember(_)) => stated.formerly.iter().any(is_new),
        }
    }

    /// Compares clusters with the node that made a statement, and merges with its cluster if that was requested. Call
    /// this for every request that arrives, before the rest of the request is handled, and reject the request of a
    /// stranger.
    ///
    /// `merge` means that the other node asks for a merge: an operator there put this node in a group, or the node
    /// joins.
    pub fn relate(&mut self, stated: &Statement, merge: bool) -> Relation {
        let before = self.cluster.id;
        match self.change(stated, merge) {
            None => return Relation::Stranger,
            Some(Change::Nothing) => {}
            Some(Change::Adopt(theirs)) => self.cluster.adopt(theirs, &stated.formerly),
            Some(Change::Remember(theirs)) => {
                for id in [Some(theirs)].into_iter().chain(stated.formerly) {
                    self.cluster.remember(id);
                }
            }
        }
        if let (Some(from), Some(into)) = (before, self.cluster.id)
            && from != into
        {
            self.outbox.push(Output::Event(MemberEvent::Merged { from, into }));
        }
        Relation::Member
    }

    /// Draws an id for the cluster if it has none. Call this when a node joins through this one. Nodes take the id of
    /// the node through which they join, so that those that join at the same time, and do not know each other yet, are
    /// in one cluster. If this node is about to join, it continues to try its own seeds.
    pub fn found_cluster(&mut self, chance: &mut Chance) {
        if self.cluster.id.is_none() {
            let joins = self.cluster.joins;
            self.cluster.adopt(ClusterId(chance.random()), &[]);
            self.cluster.joins = joins;
        }
    }

    /// Draws an id for the cluster, if it has none and it is this node's turn. The member with the lowest id of its own
    /// is first, and the others wait for it.
    pub(super) fn draw_cluster_id(&mut self, now: Duration, chance: &mut Chance) {
        if self.cluster.id.is_some() {
            return;
        }
        let takes_part = |member: &&Member<P>| member.status().is_known() && !member.incarnation.is_passive();
        let mut company = self.members.iter().filter(takes_part).peekable();
        // While a group forms, a node knows a few members, and many nodes are the first of those.
        if company.peek().is_none() || self.awaits_introduction() {
            self.cluster.since = None;
            return;
        }
        let before = company.filter(|member| member.peer < self.me).count();
        let since = *self.cluster.since.get_or_insert(now);
        let turns = u32::try_from(before).unwrap_or(u32::MAX).saturating_mul(TURN).saturating_add(FIRST_TURN);
        if now.saturating_sub(since) >= self.config.probe_interval.saturating_mul(turns) {
            self.cluster.adopt(ClusterId(chance.random()), &[]);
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
    fn the_lowest_member_draws_an_id_and_the_others_take_it() {
        let mut chance = Chance::new(1);
        let mut nodes: Vec<Swim<u32>> = (1..=3).map(|me| Swim::new(me, 1, SwimConfig::default()).unwrap()).collect();
        let second = Duration::from_secs(1);
        nodes[0].draw_cluster_id(9 * second, &mut chance);
        assert_eq!(nodes[0].cluster(), None, "it is alone");
        for (node, me) in nodes.iter_mut().zip(1..) {
            for other in (1..=3).filter(|other| *other != me) {
                let _ = node.handle(second, Input::Know(other, Incarnation::of_life(1)), &mut chance);
            }
        }
        for now in 10..=13 {
            for node in &mut nodes {
                node.draw_cluster_id(now * second, &mut chance);
            }
        }
        let ids: Vec<bool> = nodes.iter().map(|node| node.cluster().is_some()).collect();
        assert_eq!(ids, [true, false, false]);
        let stated = nodes[0].statement();
        assert_eq!(nodes[1].relate(&stated, false), Relation::Member);
        assert_eq!(nodes[1].cluster(), nodes[0].cluster());
        // If the first member does not draw an id, the next one does.
        for now in 14..=40 {
            nodes[2].draw_cluster_id(now * second, &mut chance);
        }
        assert!(nodes[2].cluster().is_some());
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
        let (mut low, mut high) = (node(3), node(8));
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
    fn nodes_that_met_before_their_cluster_had_an_id_merge_if_each_has_drawn_one() {
        let mut chance = Chance::new(1);
        let claim = |peer| {
            let incarnation = Incarnation::of_life(1);
            Input::Update(Update { peer, incarnation, claim: Claim::Alive, by: 5 })
        };
        let fresh = |me| Swim::new(me, 1, SwimConfig::default()).unwrap();
        let (mut one, mut other): (Swim<u32>, Swim<u32>) = (fresh(1), fresh(2));
        // node 5 has told them of each other, and is gone
        let _ = one.handle(Duration::ZERO, claim(2), &mut chance);
        let _ = other.handle(Duration::ZERO, claim(1), &mut chance);
        one.cluster.adopt(ClusterId(chance.random()), &[]);
        other.cluster.adopt(ClusterId(chance.random()), &[]);
        assert_eq!(one.asks_to_merge(&2), Some(1), "another process at the address of node 2 is no member");
        assert_eq!(relate(&mut other, &one, true), Relation::Member);
        let stated = other.statement();
        assert_eq!((one.merges(&2, &stated), one.relate(&stated, true)), (true, Relation::Member));
        assert_eq!(one.cluster(), other.cluster());
        let _ = one.handle(Duration::ZERO, Input::Heard { peer: 2, stated }, &mut chance);
        assert_eq!(one.asks_to_merge(&2), None);
        // from then on, news names members of this cluster alone
        let _ = one.handle(Duration::ZERO, claim(3), &mut chance);
        assert_eq!(one.asks_to_merge(&3), None);
    }

    #[test]
    fn a_restarted_node_asks_the_lives_that_it_remembers_to_merge_until_they_state_its_id() {
        let (mut returning, mut chance) = (node(3), Chance::new(1));
        let _ = returning.handle(Duration::ZERO, Input::Know(8, Incarnation::of_life(1)), &mut chance);
        assert_eq!(returning.asks_to_merge(&8), Some(1));
        let mut other = node(8);
        assert_eq!(relate(&mut other, &returning, true), Relation::Member);
        let _ = returning.handle(Duration::ZERO, Input::Heard { peer: 8, stated: other.statement() }, &mut chance);
        assert_eq!(returning.asks_to_merge(&8), None);
    }

    #[test]
    fn the_lower_id_wins_when_a_merge_is_requested() {
        let (low, mut high) = (node(3), node(8));
        assert_eq!(relate(&mut high, &low, true), Relation::Member);
        assert_eq!(high.cluster(), ClusterId::new(3));
        let mut other = node(8);
        assert_eq!(relate(&mut other, &high, false), Relation::Member);
        assert_eq!(other.cluster(), ClusterId::new(3));
    }

    #[test]
    fn a_node_that_has_lost_its_members_keeps_its_cluster() {
        let (mut lone, mut chance, incarnation) = (node(3), Chance::new(1), Incarnation::of_life(1));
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
        let (mut newcomer, [seed, other]) = (node(3), [node(8), node(9)]);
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
