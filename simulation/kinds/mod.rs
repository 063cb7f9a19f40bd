//! The kinds of failures and operations that a swarm draws beyond the network, partitions and single failures.
//!
//! Each kind has a random generator of its own, so that adding or removing one kind changes nothing else in the
//! scenario of a seed. The exception are the episodes of an operator's day, which take the place of all other kinds in a quarter of the
//! seeds. Churn and edits do so in three eighths. The kind whose scenarios take minutes is drawn only on request.

mod drawing;
mod recipe;

use std::{collections::BTreeSet, fmt, str::FromStr};

pub(super) use self::drawing::WITHIN;
use self::recipe::Recipe;
use super::{
    SimulationError,
    scenario::{Demand, Scenario},
    seeds::{SCENARIO, generator},
    swarm::day::{Day, Episode},
};

/// A kind of failure or operation that a swarm draws in some of its scenarios.
///
/// ```
/// use chinwag_simulation::{Swarm, kinds::Kind};
///
/// let report = Swarm::new().nodes(3).kinds([Kind::Restarts]).run([1])?;
/// assert_eq!(report.failed, 0);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// Hosts that disappear without refusing connections.
    Silent,
    /// Nodes that restart at once on their addresses.
    Restarts,
    /// Restarts with a clock that is set back by up to ten years, or ahead by less than an hour.
    Clocks,
    /// Groups that operators put on nodes, some with a member that dies soon after. With membership, the groups are put
    /// before anything else happens, and only where all nodes know each other.
    Puts,
    /// Groups that operators put at any moment and on any overlay, also with members that a verdict has removed, and
    /// with strangers.
    LatePuts,
    /// Events from the first moment on, before nodes have heard of each other, among them a group of strangers that an
    /// operator puts.
    Early,
    /// Checks that restarted nodes learn the groups that list them, and that newcomers learn all members of their
    /// group.
    Returns,
    /// Newcomers that join through a random node.
    Joins,
    /// Newcomers to a cluster with more members than any limit inside a node.
    LargeJoins,
    /// A second cluster, which does not know the first.
    Clusters,
    /// A node of the second cluster at the address of a dead member of the first.
    Takeovers,
    /// An operator that puts nodes of both clusters into one group.
    Merges,
    /// A member that lies about the others.
    Lies,
    /// Nodes that keep their state on disks, some of which are slow, and that are stopped or crash and then restart.
    Disks,
    /// An operator who replaces the secret of all nodes.
    Secrets,
    /// Rumors, one-way messages and calls for handlers that are slow, fail, pass on errors, or are offered late.
    Applications,
    /// A cluster whose nodes have the same seeds and start in any order. Its seeds stop, restart and move, and many short-lived nodes
    /// come and go.
    Seeds,
    /// Subscriptions, messages of topics, presence, and writes to a map and a counter.
    Sharing,
    /// A rolling restart that waits for each node to be ready. Like the following kinds, it is an episode of an operator's day: a
    /// scenario of its own, with a small cluster that has seeds and clients.
    Rolls,
    /// Nodes that drain while they are called, or while they have rumors to run.
    Drains,
    /// Several nodes that end and start together, while another one may hang.
    Outages,
    /// A node that leaves, and takes part again.
    Leaves,
    /// A clock that is wrong by up to a day, mostly from the start of a process, and is corrected later.
    Jumps,
    /// Two members that cannot reach each other, while all others reach both.
    Cuts,
    /// Partitions, loss, broken links and pauses during such a day.
    Splits,
    /// Nodes on an overloaded machine, which stay slow after the network has healed.
    Slow,
    /// Zones, also during an operator's day. One of them is lost, and a node restarts in another.
    Zones,
    /// Seeds that are a few of a long list, also during an operator's day.
    Lists,
    /// A limit on members that the nodes which come and go exceed together, and never at once.
    Limits,
    /// Nodes that retain only a few rumors, whatever their own settings say. Members then miss some, and report gaps.
    Retention,
    /// Links that are slow in one direction, as an episode of a day or for all of it.
    Lags,
    /// Loss of messages, as an episode of a day.
    Losses,
    /// Three zones, of which two cannot reach each other during an episode of a day.
    Borders,
    /// Clients that send streams at full rate during a day.
    Streams,
    /// A stream at the end of a day that meets an actor which stops, a drain beside a slow member, or a cut between zones.
    Backlogs,
    /// A scenario of its own, in which a group is put, changed and deleted among joins, spawns, cuts and restarts.
    Edits,
    /// A member that sleeps, is stopped or is cut off at the end of a day, mostly for longer than rumors are retained. It misses the last
    /// rumors of an origin.
    Absences,
    /// Days of crashes, drains, pauses, partitions, cuts and lags that overlap, and last from a millisecond to minutes. They often hit
    /// the node that sends the most, or one that has just answered.
    Storms,
    /// A node that starts only during a day. It is drawn on request.
    Arrivals,
    /// A node that vanishes during a day, and never returns. It is drawn on request.
    Departures,
    /// A scenario of its own, in which clients use groups from inside and outside while these are edited, and workers come and go.
    Churn,
    /// Nodes with seeds that remember only a few groups, members, origins and so on.
    Bounds,
    /// Checks that a cluster with seeds forgets its dead, and comes to rest.
    Deaths,
    /// Clients of a singleton and of unnamed actors, during the joins and drains of a day.
    Sessions,
    /// Unnamed actors that change between fast, slow and hung, while links break and the faults of a day happen.
    Crowds,
    /// The actors of the clients run on [pretended threads](crate::Net::on_thread), which lag and stall.
    Threads,
    /// Clients talk to actors for each key, which idle, stop and move while the faults of a day happen.
    Rooms,
}

/// The kinds that are drawn by default: all but [`Kind::LargeJoins`], [`Kind::Arrivals`] and [`Kind::Departures`].
pub fn usual() -> BTreeSet<Kind> {
    Kind::ALL.iter().copied().filter(|kind| kind.recipe().is_usual).collect()
}

impl Kind {
    /// Every kind, in the order in which they are drawn.
    pub const ALL: &[Kind] = &[
        Kind::Silent,
        Kind::Restarts,
        Kind::Clocks,
        Kind::LargeJoins,
        Kind::Clusters,
        Kind::Joins,
        Kind::Puts,
        Kind::LatePuts,
        Kind::Early,
        Kind::Returns,
        Kind::Takeovers,
        Kind::Merges,
        Kind::Lies,
        Kind::Disks,
        Kind::Secrets,
        Kind::Applications,
        Kind::Seeds,
        Kind::Sharing,
        Kind::Rolls,
        Kind::Drains,
        Kind::Outages,
        Kind::Leaves,
        Kind::Jumps,
        Kind::Cuts,
        Kind::Splits,
        Kind::Slow,
        Kind::Zones,
        Kind::Lists,
        Kind::Limits,
        Kind::Retention,
        Kind::Lags,
        Kind::Losses,
        Kind::Borders,
        Kind::Streams,
        Kind::Backlogs,
        Kind::Edits,
        Kind::Absences,
        Kind::Storms,
        Kind::Arrivals,
        Kind::Departures,
        Kind::Churn,
        Kind::Bounds,
        Kind::Deaths,
        Kind::Sessions,
        Kind::Crowds,
        Kind::Threads,
        Kind::Rooms,
    ];

    fn recipe(self) -> Recipe {
        let named = Recipe::named;
        let has_seeds = |scenario: &Scenario| !scenario.seeds.is_empty();
        match self {
            Kind::Silent => named("silent").one_in(3, drawing::silent),
            Kind::Restarts => named("restarts").one_in(3, drawing::restarts),
            Kind::Clocks => named("clocks").one_in(3, drawing::clocks),
            Kind::Puts => named("puts").one_in(3, drawing::early_puts),
            Kind::LatePuts => named("late-puts").one_in(3, |scenario, rng| drawing::puts(scenario, WITHIN, rng)),
            Kind::Early => named("early").one_in(3, drawing::early),
            Kind::Returns => named("returns").one_in(1, |scenario, _| scenario.demands.extend([Demand::Groups])),
            Kind::Joins => named("joins").one_in(4, drawing::joins),
            // a hundred times as much work as any other kind
            Kind::LargeJoins => named("large-joins").one_in(100, drawing::large_joins).on_request(),
            Kind::Clusters => named("clusters").one_in(4, drawing::clusters),
            Kind::Takeovers => named("takeovers").one_in(2, drawing::takeovers),
            Kind::Merges => named("merges").one_in(2, drawing::merges),
            Kind::Lies => named("lies").one_in(3, drawing::lies),
            Kind::Disks => named("disks").one_in(3, drawing::disks),
            Kind::Secrets => named("secrets").one_in(4, drawing::secrets),
            Kind::Applications => named("applications").one_in(4, drawing::applications),
            Kind::Seeds => named("seeds").one_in(4, drawing::seeds),
            Kind::Sharing => named("sharing").one_in(3, drawing::sharing),
            Kind::Rolls => named("rolls").episode(Day::roll),
            Kind::Drains => named("drains").episode(Day::drain),
            Kind::Outages => named("outages").episode(Day::outage),
            Kind::Leaves => named("leaves").episode(Day::leave),
            Kind::Jumps => named("jumps").episode(Day::wrong_clock),
            Kind::Cuts => named("cuts").episode(Day::cut),
            Kind::Splits => named("splits").episode(Day::split),
            Kind::Slow => named("slow").one_in(4, drawing::slow),
            Kind::Zones => {
                named("zones").one_in(3, drawing::zones).only_if(|scenario| scenario.zones.is_none()).also_in_days()
            }
            Kind::Lists => named("lists").one_in(5, drawing::lists).also_in_days(),
            Kind::Limits => named("limits").one_in(2, drawing::limits).replacing_a_limit(),
            Kind::Retention => named("retention").one_in(8, drawing::retention).also_in_days().replacing_a_limit(),
            Kind::Lags => named("lags").episode(Day::lag).one_in(2, drawing::uneven_links).only_if(has_seeds),
            Kind::Losses => named("losses").episode(Day::lose),
            Kind::Borders => named("borders").episode(Day::sever),
            Kind::Streams => named("streams").one_in(3, drawing::streams).only_if(has_seeds).testing_chinwag(),
            Kind::Backlogs => named("backlogs").one_in(5, drawing::backlogs).only_if(has_seeds).testing_chinwag(),
            // a scenario of its own
            Kind::Edits => named("edits"),
            Kind::Absences => named("absences").one_in(5, drawing::absences).only_if(has_seeds).testing_chinwag(),
            Kind::Storms => named("storms").episode(Day::storm),
            Kind::Arrivals => named("arrivals").one_in(2, drawing::arrivals).also_in_days().on_request(),
            Kind::Departures => named("departures").one_in(2, drawing::departures).also_in_days().on_request(),
            Kind::Churn => named("churn"),
            Kind::Bounds => named("bounds").one_in(3, drawing::bounds).only_if(has_seeds).testing_chinwag(),
            Kind::Deaths => named("deaths").one_in(1, drawing::deaths).only_if(has_seeds).testing_chinwag(),
            Kind::Sessions => named("sessions").one_in(4, drawing::sessions).only_if(has_seeds).testing_chinwag(),
            Kind::Crowds => named("crowds").one_in(4, drawing::crowds).only_if(has_seeds).testing_chinwag(),
            Kind::Rooms => named("rooms").one_in(4, drawing::rooms).only_if(has_seeds).testing_chinwag(),
            Kind::Threads => named("threads").one_in(3, drawing::threads).testing_chinwag(),
        }
    }

    fn name(self) -> &'static str {
        self.recipe().name
    }

    /// Returns how the kind is drawn, if it belongs to an operator's day.
    pub(super) fn episode(self) -> Option<Episode> {
        self.recipe().episode
    }

    /// Whether a day can have the kind.
    pub(super) fn fits_day(self) -> bool {
        self.recipe().fits_day
    }

    /// Whether the kind has clients or checks of its own, which test chinwag and no application.
    pub(super) fn tests_chinwag(self) -> bool {
        self.recipe().tests_chinwag
    }

    /// Whether the kind replaces a limit of the nodes.
    pub(super) fn is_limit(self) -> bool {
        self.recipe().is_limit
    }

    /// Adds the kind to a scenario if the scenario's seed draws it.
    pub(super) fn draw(self, scenario: &mut Scenario) {
        let mut rng = generator(scenario.seed, SCENARIO, 16 + self as u32);
        self.recipe().draw(scenario, &mut rng);
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Kind {
    type Err = SimulationError;

    /// Parses the form that [`Display`](fmt::Display) writes.
    ///
    /// # Errors
    /// [`SimulationError::Argument`] with the names of all kinds.
    fn from_str(text: &str) -> Result<Kind, SimulationError> {
        Kind::ALL.iter().copied().find(|kind| kind.name() == text).ok_or_else(|| {
            let shown = text.chars().take(64).collect::<String>();
            let names = Kind::ALL.iter().copied().map(Kind::name).collect::<Vec<_>>().join(", ");
            SimulationError::Argument(format!("unknown kind {shown:?}: expected one of {names}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::form::sized;

    #[test]
    fn every_kind_is_drawn_and_gives_valid_scenarios() {
        for kind in Kind::ALL.iter().copied() {
            assert_eq!(kind.to_string().parse::<Kind>().unwrap(), kind);
            // some kinds need a second cluster, or a day
            let kinds = [Kind::Clusters, Kind::Joins, Kind::Cuts, kind].into();
            let without =
                [Kind::Clusters, Kind::Joins, Kind::Cuts].into_iter().filter(|other| *other != kind).collect();
            let drawn = (0..400).filter(|seed| {
                let scenario = Scenario::drawn_with(*seed, &kinds);
                scenario.check().unwrap();
                scenario != Scenario::drawn_with(*seed, &without)
            });
            assert!(drawn.take(sized(3, usize::MAX)).count() > 0, "{kind}");
        }
        assert!("late".parse::<Kind>().unwrap_err().to_string().contains("silent"));
    }
}
