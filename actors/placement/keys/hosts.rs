//! [`Hosts`]: the hosts of a name, by what the members say of themselves.

use std::collections::BTreeMap;

use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    identity::{Gid, Nid, NodeAddr},
    keys::{Standing, Statement, View, fact_key},
    routing::DRAINING,
    value::Text,
};

use crate::wiring::peers::ClusterView;

/// The view of a name, with the addresses of its nodes.
#[derive(Debug)]
pub(crate) struct Hosts {
    pub gid: Gid,
    pub name: Text,
    pub view: View,
    pub nodes: BTreeMap<Nid, NodeAddr>,
}

impl Hosts {
    /// Reads the view. Only a host's own word decides whether it drains, so that no member thinks so before the host does.
    pub(crate) fn read(cluster: &ClusterView, gid: &Gid, name: &Text) -> Hosts {
        let mut hosts = Hosts { gid: gid.clone(), name: name.clone(), view: View::default(), nodes: BTreeMap::new() };
        let views = cluster.views.borrow();
        let all = views.get(&Gid::all()).unwrap_or_default();
        let group = views.get(gid).unwrap_or_default();
        drop(views);
        for (_, member) in group.iter().filter(|(_, member)| all.contains(&member.nid)) {
            hosts.add(member.nid, &member.node, Standing::Member);
        }
        let key = fact_key(gid, name);
        for (nid, facts) in cluster.facts.known().members.iter().filter(|(nid, _)| all.contains(nid)) {
            let Some(Ok(statement)) = facts.entries.get(key.as_str()).map(|fact| fact.clone().deserialize()) else {
                continue;
            };
            let Statement { hosting, drains, .. } = statement;
            let drains = drains || facts.entries.contains_key(DRAINING);
            hosts.add(*nid, &facts.node, if drains { Standing::Draining(hosting) } else { Standing::Host(hosting) });
        }
        hosts
    }

    fn add(&mut self, nid: Nid, node: &NodeAddr, standing: Standing) {
        self.view.0.insert(nid, standing);
        self.nodes.insert(nid, node.bare());
    }

    pub(crate) fn has_holder(&self) -> bool {
        self.view.holders().next().is_some()
    }

    /// Returns the error for a message that no host can take.
    pub(crate) fn no_host(&self) -> CallError {
        CallError::new(ErrorKind::NoOffer, format!("no member of {} hosts the keys of {}", self.gid, self.name))
            .with_code(ErrorCode::NoKeyHost)
    }
}
