//! Whom a node that joins asks for its groups after its seed.
//!
//! A seed outside a group may lack its last edits, so the newcomer also asks a member. If the group was put and never declared, the seed
//! does not even know a member. A newcomer that finds itself alone in a group therefore asks the other nodes of the cluster.

use rand::seq::IteratorRandom as _;

use super::machine::Rosters;
use crate::{
    Chance,
    group::{Groups, Member},
    identity::{Gid, Nid},
    swim::Swim,
};

impl Rosters {
    /// The most nodes that a newcomer asks for groups in which it is alone, and the most that it asks at once. A guess: each costs a link.
    /// Members that it misses bring it the group when they hear of its start.
    pub const MAX_CONSULTED: usize = 32;

    /// Chooses the living peers that this node asks once it has the rosters of its seed.
    pub fn peers_to_consult(&self, seed: &Nid, swim: &Swim<Nid>, groups: &Groups, chance: &mut Chance) -> Vec<Member> {
        let mut chosen = Vec::<Member>::new();
        let mut lacks_members = false;
        for (gid, entry) in groups.listing(&self.me) {
            if !entry.members.contains(seed) && !chosen.iter().any(|member| entry.members.contains(&member.nid)) {
                let living = entry.members.iter().filter(|(_, member)| swim.spreads_news(&member.nid));
                match living.choose(chance) {
                    Some((_, member)) => chosen.push(member.clone()),
                    None => lacks_members |= self.rosters.get(gid).is_some_and(|roster| self.is_new_in(roster)),
                }
            }
        }
        if lacks_members {
            let all = groups.get(&Gid::all()).unwrap_or_default();
            let others =
                all.iter().map(|(_, member)| member).filter(|member| member.nid != *seed && !chosen.contains(member));
            let drawn = others.filter(|member| swim.spreads_news(&member.nid)).sample(chance, Self::MAX_CONSULTED);
            chosen.extend(drawn.into_iter().cloned());
        }
        chosen
    }
}
