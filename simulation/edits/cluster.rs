//! Which nodes run at a point of the chronicle, and what they have certainly heard of each other.

use std::{collections::BTreeSet, time::Duration};

use super::chronicle::Occurrence;
use crate::checks::timeline::Fault;

/// After this time without a fault, a start or an end, running nodes have told each other what they know.
pub(super) const CALM: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    pub runs: bool,
    pub has_seeds: bool,
    /// When its last process last ran.
    pub ended: Duration,
    /// The nodes of whose latest start this process has heard.
    pub heard: BTreeSet<usize>,
    /// The nodes with seeds that know this one, and so keep it in the cluster.
    pub sponsors: BTreeSet<usize>,
    /// When the edit ends that has brought it into the cluster. It need not know any member before.
    pub introduced: Duration,
}

impl Host {
    pub(super) fn may_be_stray(&self) -> bool {
        !self.has_seeds && self.sponsors.is_empty()
    }
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub hosts: Vec<Host>,
    seeds: Vec<usize>,
    faults: Vec<Fault>,
    /// The time of the last fault, repair, start or end.
    disturbed: Option<Duration>,
}

impl Cluster {
    /// Returns running nodes, of which the first `formed` know each other.
    pub(super) fn new(total: usize, formed: usize, seeds: Vec<usize>) -> Cluster {
        let host = |node| {
            let heard = if node < formed { (0..formed).collect() } else { [node].into() };
            Host { runs: true, has_seeds: node < formed, heard, ..Host::default() }
        };
        Cluster { hosts: (0..total).map(host).collect(), seeds, faults: Vec::new(), disturbed: None }
    }

    /// Returns the nodes that run, and are certainly in the cluster once it has healed.
    pub(super) fn present(&self) -> BTreeSet<usize> {
        let is_present = |host: &Host| host.runs && !host.may_be_stray();
        (0..self.hosts.len()).filter(|node| is_present(&self.hosts[*node])).collect()
    }

    pub(super) fn is_whole(&self) -> bool {
        self.faults.is_empty() && (self.seeds.is_empty() || self.seeds.iter().any(|seed| self.hosts[*seed].runs))
    }

    pub(super) fn is_calm(&self, now: Duration) -> bool {
        self.is_whole() && self.disturbed.is_none_or(|at| at + CALM <= now)
    }

    /// Lets all present nodes hear of each other.
    pub(super) fn acquaint(&mut self, now: Duration) {
        let mut present = self.present();
        present.retain(|node| self.hosts[*node].introduced <= now);
        for node in &present {
            self.hosts[*node].heard.extend(&present);
            self.sponsor(*node, &present);
        }
    }

    /// Records that some nodes know another one.
    pub(super) fn sponsor(&mut self, node: usize, by: &BTreeSet<usize>) {
        let sponsors = Vec::from_iter(by.iter().filter(|other| self.hosts[**other].has_seeds));
        self.hosts[node].sponsors.extend(sponsors);
    }

    /// Follows an occurrence.
    pub(super) fn follow(&mut self, at: Duration, occurrence: &Occurrence) {
        match *occurrence {
            Occurrence::Start { node, has_seeds, .. } => {
                for host in &mut self.hosts {
                    host.heard.remove(&node);
                }
                self.hosts[node] = Host { runs: true, has_seeds, heard: [node].into(), ..Host::default() };
            }
            Occurrence::Stop { .. } => {}
            Occurrence::End { node, .. } if self.hosts[node].runs => {
                for host in &mut self.hosts {
                    host.sponsors.remove(&node);
                }
                self.hosts[node].runs = false;
                if !self.faults.contains(&Fault::Pause(node)) {
                    self.hosts[node].ended = at;
                }
                self.faults.retain(|fault| ![Fault::Pause(node), Fault::Left(node)].contains(fault));
            }
            Occurrence::Fault { fault: Fault::Down(_), .. } => return,
            Occurrence::Fault { fault, lasts: true } => {
                if let Fault::Pause(node) = fault
                    && self.hosts[node].runs
                    && !self.faults.contains(&fault)
                {
                    self.hosts[node].ended = at;
                }
                self.faults.push(fault);
            }
            Occurrence::Fault { fault, .. } if self.faults.contains(&fault) => {
                self.faults.retain(|other| *other != fault)
            }
            Occurrence::Heal => {
                self.faults.retain(|fault| !matches!(fault, Fault::Partition | Fault::Cut(..) | Fault::Lag(..)))
            }
            _ => return,
        }
        self.disturbed = Some(at);
    }
}
