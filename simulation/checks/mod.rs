//! The properties that must hold after a network has healed.

pub(crate) mod assumptions;
pub(crate) mod awaiting;
mod calls;
mod chains;
mod crowds;
mod deaths;
mod delays;
mod edits;
pub(crate) mod exemptions;
mod future;
mod gaps;
mod groups;
pub(crate) mod history;
mod holders;
mod lifecycle;
mod load;
mod losses;
mod messages;
mod reports;
mod rooms;
mod rumors;
mod sessions;
mod sharing;
mod singletons;
mod stays;
mod streams;
mod subscriptions;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;
mod values;
pub(crate) mod violation;

use std::collections::BTreeSet;

use groups::{joins, mixed_clusters, puts, views};
use load::{exceeded_limits, unfinished_changes, unfinished_work, unsent_requests};
use messages::{duplicates, missing_messages, overtaken_messages, unperformed_own_messages};

use self::{exemptions::Exemption, history::History};
use super::{
    Net,
    scenario::{Action, Demand, Operation, Scenario},
};

pub(super) use messages::PADDING;

pub(super) use future::CheckFuture;

pub use self::violation::Violation;

/// A property that must hold.
#[non_exhaustive]
pub struct Check {
    /// The name of the check.
    pub name: &'static str,
    /// Whether the property must hold in a scenario.
    pub applies: fn(&Scenario) -> bool,
    /// Whether a failure is final, so that waiting cannot help.
    pub is_final: bool,
    find: for<'a> fn(&'a Net, &'a History) -> CheckFuture<'a>,
}

/// What a check of any kind has: those of this module, and those of an application.
pub(super) trait Property {
    /// The name of the check.
    fn name(&self) -> &'static str;

    /// Whether a failure is final, so that waiting cannot help.
    fn is_final(&self) -> bool;

    /// What the check finds, or `None` if the property holds.
    fn find<'a>(&'a self, net: &'a Net, history: &'a History) -> CheckFuture<'a>;
}

impl Property for Check {
    fn name(&self) -> &'static str {
        self.name
    }

    fn is_final(&self) -> bool {
        self.is_final
    }

    fn find<'a>(&'a self, net: &'a Net, history: &'a History) -> CheckFuture<'a> {
        (self.find)(net, history)
    }
}

impl std::fmt::Debug for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Check({})", self.name)
    }
}

/// The name of the check that counts the rumors of the built-in clients and handlers, and knows of no others.
pub(super) const TRUE_GAPS: &str = "only missed rumors are reported as gaps";

/// The name of the one check that the code of an application can break by itself.
pub(super) const READY: &str = "every node becomes ready";

/// The checks of order and gaps. They are apart, because the length of [`CHECKS`] is part of its type.
pub const ORDER_CHECKS: [Check; 2] = [
    Check {
        name: "messages keep the order of their sender",
        applies: |_| true,
        is_final: true,
        find: overtaken_messages,
    },
    Check { name: TRUE_GAPS, applies: |_| true, is_final: true, find: gaps::false_gaps },
];

/// The checks of the network, beside [`ORDER_CHECKS`] and that nothing panics.
pub const CHECKS: [Check; 11] = [
    Check {
        name: "no node performs a message twice that it remembers",
        applies: |_| true,
        is_final: true,
        find: duplicates,
    },
    Check { name: "no limit is exceeded", applies: |_| true, is_final: true, find: exceeded_limits },
    Check {
        name: "the sender of a message performs it",
        applies: |_| true,
        is_final: false,
        find: unperformed_own_messages,
    },
    Check {
        name: "connected nodes have heard the same messages",
        applies: |_| true,
        is_final: false,
        find: missing_messages,
    },
    Check {
        name: "each view lists the known nodes without the dead",
        applies: |scenario| scenario.watch.is_some(),
        is_final: false,
        find: views,
    },
    Check {
        name: "each group lists the members that were put without the dead",
        applies: |scenario| scenario.has_puts(),
        is_final: false,
        find: puts,
    },
    Check {
        name: "joined nodes know all members and are known to them",
        applies: |scenario| scenario.has_joins(),
        is_final: false,
        find: joins,
    },
    Check {
        name: "clusters stay separate unless they are merged",
        applies: |scenario| !scenario.beside.is_empty(),
        is_final: false,
        find: mixed_clusters,
    },
    Check {
        name: "all nodes have the same secret",
        applies: |scenario| scenario.events.iter().any(|event| event.what == Action::Rotate {}),
        is_final: false,
        find: unfinished_changes,
    },
    Check { name: "nothing is under way any more", applies: |_| true, is_final: false, find: unfinished_work },
    Check { name: "nothing is left to send", applies: |_| true, is_final: false, find: unsent_requests },
];

/// The check of scenarios with the built-in handlers.
pub(super) const ACCEPTED: Check = Check {
    name: "an accepted message has run, or was reported",
    applies: |scenario| scenario.works() > 0,
    is_final: false,
    find: messages::unreported_messages,
};

/// The check of scenarios with edits. It lets time pass, so it comes last.
pub(super) const EDITED: Check = Check {
    name: "each group is what its operator has said",
    applies: |scenario| scenario.has_edits() && scenario.watch.is_some(),
    is_final: false,
    find: edits::wrong_members,
};

/// The check of a cluster at rest. It lets time pass, too.
const QUIET: Check = Check {
    name: "a cluster at rest is quiet",
    applies: |scenario| scenario.demands(Demand::Forgetting),
    is_final: false,
    find: load::restless_cluster,
};

/// The checks of scenarios with topics and values.
pub(super) const SHARED: [Check; 4] = [
    Check {
        name: "a subscriber gets messages once and in order, or a gap",
        applies: Scenario::has_shares,
        is_final: true,
        find: sharing::disordered_messages,
    },
    Check {
        name: "a subscriber has the last message, or a gap",
        applies: Scenario::has_shares,
        is_final: false,
        find: sharing::missing_publications,
    },
    Check {
        name: "presence has the entries of the living and no ghosts",
        applies: Scenario::has_shares,
        is_final: false,
        find: sharing::wrong_presence,
    },
    Check {
        name: "members have the same values, and none that was replaced",
        applies: Scenario::has_shares,
        is_final: false,
        find: sharing::diverged_values,
    },
];

/// The checks of a cluster with seeds, and of what its clients have seen. They run only after healing.
pub(super) const CLIENTS: &[Check] = &[
    Check {
        name: "a call runs at most once, as its answer says",
        applies: |scenario| scenario.has_client(Operation::is_call),
        is_final: true,
        find: calls::wrong_answers,
    },
    Check {
        name: "a call through relays runs once on each member",
        applies: |scenario| scenario.has_client(|what| what == Operation::Poll),
        is_final: true,
        find: calls::wrong_replies,
    },
    Check {
        name: "instances of a singleton overlap only during faults",
        applies: |scenario| scenario.has_client(Operation::needs_singleton),
        is_final: true,
        find: singletons::overlaps,
    },
    Check {
        name: "one instance of a singleton remains, in the highest term",
        applies: |scenario| scenario.has_client(Operation::needs_singleton),
        is_final: false,
        find: singletons::wrong_survivors,
    },
    Check {
        name: "a replicated write outlives its node",
        applies: |scenario| scenario.has_client(|what| what == Operation::Replicate),
        is_final: false,
        find: values::lost_replicas,
    },
    Check {
        name: "each message of a chain has run once, or was counted",
        applies: |scenario| scenario.has_client(|what| what == Operation::Chain),
        is_final: false,
        find: chains::broken_chains,
    },
    Check {
        name: "the messages of a stream run once and in order",
        applies: |scenario| scenario.has_client(Operation::is_stream),
        is_final: true,
        find: streams::disordered_streams,
    },
    Check {
        name: "each message of a stream has run, or was reported",
        applies: |scenario| scenario.has_client(Operation::is_stream),
        is_final: false,
        find: streams::incomplete_streams,
    },
    Check {
        name: "no call of a handle is left pending",
        applies: |scenario| scenario.has_client(Operation::is_stream),
        is_final: false,
        find: streams::pending_streams,
    },
    Check {
        name: "no member performs a rumor from before its start",
        applies: |scenario| scenario.has_client(|what| what.is_rumor()),
        is_final: true,
        find: rumors::old_rumors,
    },
    Check {
        name: "the rumors of a client keep their order",
        applies: |scenario| scenario.has_client(|what| what.is_rumor()),
        is_final: true,
        find: rumors::swapped_rumors,
    },
    Check {
        name: "no call fails because a node drains",
        applies: |scenario| scenario.has_client(|what| matches!(what, Operation::Call | Operation::Any)),
        is_final: true,
        find: calls::failed_calls,
    },
    Check {
        name: "a read does not answer absent for unknown",
        applies: |scenario| scenario.has_client(|what| what == Operation::Read),
        is_final: true,
        find: values::empty_reads,
    },
    Check {
        name: "a subscriber learns of a loss within the stall time",
        applies: |scenario| scenario.has_client(|what| what == Operation::Publish),
        is_final: true,
        find: subscriptions::silent_subscriptions,
    },
    Check {
        name: "nodes drain in time",
        applies: |scenario| !scenario.seeds.is_empty(),
        is_final: true,
        find: lifecycle::slow_drains,
    },
    Check {
        name: READY,
        applies: |scenario| !scenario.seeds.is_empty(),
        is_final: false,
        find: lifecycle::unready_nodes,
    },
    Check {
        name: "every member performs each rumor that is due to it",
        applies: |scenario| scenario.has_client(|what| what.is_rumor()),
        is_final: false,
        find: rumors::missing_rumors,
    },
    Check {
        name: "no acknowledged write is lost",
        applies: |scenario| scenario.has_client(|what| what.is_write() && what != Operation::Mark),
        is_final: false,
        find: values::lost_writes,
    },
    Check {
        name: "the later write wins",
        applies: |scenario| scenario.has_client(|what| what == Operation::Replace),
        is_final: false,
        find: values::earlier_winners,
    },
    Check {
        name: "no node performs a rumor from outside its stay",
        applies: |scenario| scenario.has_client(Operation::is_rumor),
        is_final: true,
        find: rumors::stray_rumors,
    },
    Check {
        name: "a call on a group runs on exactly its members",
        applies: |scenario| scenario.has_client(|what| what == Operation::Census),
        is_final: true,
        find: calls::wrong_audiences,
    },
    Check {
        name: "the values of a group last until it is deleted",
        applies: |scenario| scenario.has_client(|what| what == Operation::Mark),
        is_final: false,
        find: values::wrong_marks,
    },
    Check {
        name: "an end is reported once, and a clean one as such",
        applies: |scenario| scenario.demands(Demand::Forgetting),
        is_final: true,
        find: deaths::wrong_reports,
    },
    Check {
        name: "a process that has ended comes back into no view",
        applies: |scenario| scenario.demands(Demand::Forgetting),
        is_final: true,
        find: deaths::revivals,
    },
    Check {
        name: "each observer reports an end, and forgets the process",
        applies: |scenario| scenario.demands(Demand::Forgetting),
        is_final: false,
        find: deaths::unnoticed_deaths,
    },
    Check {
        name: "the term of a singleton never falls",
        applies: |scenario| scenario.demands(Demand::Succession) && scenario.has_client(Operation::needs_singleton),
        is_final: false,
        find: singletons::fallen_terms,
    },
    Check {
        name: "no call on a singleton fails because a node drains",
        applies: |scenario| scenario.demands(Demand::Succession) && scenario.has_client(|what| what == Operation::Lead),
        is_final: true,
        find: singletons::failed_calls,
    },
    Check {
        name: "a singleton loses no message when nodes drain or join",
        applies: |scenario| scenario.has_client(|what| what == Operation::Post),
        is_final: false,
        find: singletons::lost_posts,
    },
    Check {
        name: "an early address reaches a singleton",
        applies: |scenario| scenario.has_client(|what| what == Operation::Visit),
        is_final: true,
        find: singletons::failed_visits,
    },
    Check {
        name: "a drain lets a handler get its reply",
        applies: |scenario| scenario.has_client(|what| what == Operation::Converse),
        is_final: true,
        find: sessions::broken_conversations,
    },
    Check {
        name: "a drain lets an actor say goodbye",
        applies: |scenario| scenario.has_client(Operation::needs_desk),
        is_final: true,
        find: sessions::refused_goodbyes,
    },
    Check {
        name: "an address is delayed neither by others nor by panics",
        applies: |scenario| scenario.has_client(|what| matches!(what, Operation::Broadcast | Operation::Provoke)),
        is_final: false,
        find: sessions::stalled_addresses,
    },
    Check {
        name: "a session gets its messages in order, whichever stream brings them",
        applies: |scenario| scenario.has_client(|what| what == Operation::Mingle),
        is_final: true,
        find: crowds::disordered_sessions,
    },
    Check {
        name: "each message for a session has run, or was reported",
        applies: |scenario| scenario.has_client(|what| what == Operation::Mingle),
        is_final: false,
        find: crowds::unreported_losses,
    },
    Check {
        name: "the monitor of a session that stops fires",
        applies: |scenario| scenario.has_client(|what| what == Operation::Mingle),
        is_final: false,
        find: crowds::silent_monitors,
    },
    Check {
        name: "no monitor says that a running session has stopped",
        applies: |scenario| scenario.has_client(|what| what == Operation::Mingle),
        is_final: true,
        find: crowds::false_alarms,
    },
    Check {
        name: "a key has one instance",
        applies: |scenario| scenario.has_client(|what| what == Operation::Chat),
        is_final: true,
        find: rooms::overlaps,
    },
    Check {
        name: "a key runs each line once, and in order",
        applies: |scenario| scenario.has_client(|what| what == Operation::Chat),
        is_final: true,
        find: rooms::disordered_lines,
    },
    Check {
        name: "a tie breaks after the last lines of its client",
        applies: |scenario| scenario.has_client(|what| what == Operation::Chat),
        is_final: true,
        find: rooms::early_breaks,
    },
    Check {
        name: "each line for a key has run, or was reported",
        applies: |scenario| scenario.has_client(|what| what == Operation::Chat),
        is_final: false,
        find: rooms::unreported_losses,
    },
    Check {
        name: "drains lose no line for a key",
        applies: |scenario| scenario.has_client(|what| what == Operation::Chat),
        is_final: false,
        find: rooms::losses_in_drains,
    },
];

/// The times that the manual does not promise. They are looked at once, at the end, and fail no run.
pub(super) const DELAYS: [Check; 3] = [
    Check {
        name: "gossip waits although all members run",
        applies: |scenario| scenario.has_client(|what| what == Operation::Gossip),
        is_final: true,
        find: delays::slow_sends,
    },
    Check {
        name: "members that reach each other through a third fall behind",
        applies: |scenario| scenario.has_client(|what| what == Operation::Flood),
        is_final: true,
        find: delays::lagging_members,
    },
    Check {
        name: "a node starts slowly beside a seed that is ready",
        applies: |scenario| !scenario.seeds.is_empty(),
        is_final: true,
        find: delays::slow_starts,
    },
];

/// The check of scenarios in which nodes join. It has to hold [`SEEDED_WITHIN`] after healing.
pub(super) const SEEDED: Check = Check {
    name: "nodes that reach a common seed are one cluster within 30 s",
    applies: |scenario| scenario.has_joins(),
    is_final: false,
    find: groups::apart_from_seeds,
};

/// The time after healing from which [`SEEDED`] holds.
pub(super) const SEEDED_WITHIN: std::time::Duration = std::time::Duration::from_secs(30);

/// Iterates over all checks.
pub(super) fn all() -> impl Iterator<Item = &'static Check> {
    CHECKS
        .iter()
        .chain(&ORDER_CHECKS)
        .chain([&ACCEPTED, &SEEDED])
        .chain(&SHARED)
        .chain(CLIENTS)
        .chain([&EDITED, &QUIET])
}

/// The results of checks.
#[derive(Default)]
pub(super) struct CheckResults {
    pub checked: u64,
    pub violations: Vec<Violation>,
    /// What [`DELAYS`] have found.
    pub delays: Vec<Violation>,
    /// Those with which a check has passed.
    pub exemptions: BTreeSet<Exemption>,
    /// The check that has failed last in [`holds`](CheckResults::holds).
    awaited: Option<&'static str>,
}

impl CheckResults {
    /// Makes a check, unless it has been reported already.
    async fn one(&mut self, check: &dyn Property, net: &Net, history: &History) -> Option<Violation> {
        if self.violations.iter().any(|reported| reported.check == check.name()) {
            return None;
        }
        self.checked += 1;
        let found = check.find(net, history).await;
        let exemptions = history.exemptions.take();
        let Some(what) = found else {
            self.exemptions.extend(exemptions);
            return None;
        };
        Some(Violation { check: check.name(), what, at: net.now() })
    }

    /// Whether no check has to be waited for. One that has failed finally is reported, and hides no other.
    pub(crate) async fn holds(&mut self, checks: &[&dyn Property], net: &Net, history: &History) -> bool {
        // While the network heals, the same check fails many times in a row. The others that may fail for a while need not run then.
        let always = checks.iter().take_while(|check| check.is_final()).count();
        let awaited = checks.iter().position(|check| Some(check.name()) == self.awaited);
        for index in (0..always).chain(awaited).chain((always..checks.len()).filter(|index| Some(*index) != awaited)) {
            match self.one(checks[index], net, history).await {
                Some(violation) if checks[index].is_final() => self.violations.push(violation),
                Some(violation) => {
                    self.awaited = Some(violation.check);
                    return false;
                }
                None => {}
            }
        }
        true
    }

    /// Looks for delays.
    pub(crate) async fn note_delays(&mut self, scenario: &Scenario, net: &Net, history: &History) {
        for check in DELAYS.iter().filter(|check| (check.applies)(scenario)) {
            if let Some(what) = Property::find(check, net, history).await {
                self.delays.push(Violation { check: check.name, what, at: net.now() });
            }
        }
    }

    /// Makes all checks, and keeps the violations.
    pub(crate) async fn all<'a>(
        &mut self,
        checks: impl Iterator<Item = &'a &'a dyn Property>,
        net: &Net,
        history: &History,
    ) {
        for check in checks {
            let violation = self.one(*check, net, history).await;
            self.violations.extend(violation);
        }
    }
}
