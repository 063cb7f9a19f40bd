//! The arguments of `chinwag simulate`.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use chinwag::protocol::fanout::Fanout;
use chinwag_simulation::{
    Latency, Overlay, SimulationError, Tracing,
    kinds::{Kind, usual},
    membership::{Death, Experiment, Incident, Pauses},
};
use clap::{Args, builder::ArgPredicate};

use super::{
    figures::Figure,
    output::{OutputFile, SimulateError},
    sweep::{self, Protocol, Setting, Sweep},
    units,
};
use crate::options::values;

/// The arguments of the experiment with a rumor. They conflict with other kinds of simulation.
const RUMOR_ARGUMENTS: [&str; 11] =
    ["protocol", "sweep", "csv", "nodes", "fanout", "payload_bytes", "loss", "latency", "overlay", "runs", "plot"];

/// The arguments that conflict with a comparison of rumors.
const COMPARISON_CONFLICTS: [&str; 3] = ["membership", "trace", "html"];

/// The other kinds of simulation.
const OTHER_MODES: [&str; 4] = ["membership", "incident", "swarm", "scenario"];

/// The headings of the help, one for each kind of simulation.
const RUMOR: &str = "The spread of a rumor (the default)";
const MEMBERSHIP: &str = "Failure detection (--membership)";
const INCIDENT: &str = "Recovery from an incident (--incident)";
const CHECKS: &str = "Checks of the guarantees (--swarm, --scenario)";

/// The default number of nodes, and size of the message.
const NODES: usize = 100;
const PAYLOAD_BYTES: usize = 4_096;

/// The default latency between zones.
const ZONE_LATENCY: Latency = Latency::Constant(40);

/// Extensions from which other programs conclude how to open a file.
const FORMATS: [&str; 13] =
    ["svg", "html", "png", "jpg", "jpeg", "gif", "webp", "bmp", "tiff", "pdf", "eps", "gz", "zip"];

/// The arguments of `simulate`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag simulate --nodes 1000 --loss 0.1 --runs 20
  chinwag simulate --protocol chinwag,push --sweep fanout=1..10 --runs 20
  chinwag simulate --sweep fanout=2..6 --sweep loss=0,10%,30% --runs 20 --plot fanout.svg
  chinwag simulate --protocol chinwag,direct --bandwidth 10Mbit --payload-bytes 10kB --origin-dies 100ms --runs 5
  chinwag simulate --protocol chinwag,no-zones --zones 3 --runs 20
  chinwag simulate --membership --nodes 100
  chinwag simulate --incident half --nodes 300 --plot half.svg
  chinwag simulate --swarm 100")]
pub(crate) struct SimulateArgs {
    /// Number of nodes
    #[arg(long, default_value_t = NODES, allow_negative_numbers = true)]
    pub(super) nodes: usize,
    /// Latency of a message in ms: MS, constant:MS, uniform:MS..MS, lognormal:MEDIAN,SIGMA; with --incident, uniform:1..5 by default
    #[arg(long, default_value = "constant:1", value_parser = values::word::<Latency>)]
    #[arg(default_value_if("incident", ArgPredicate::IsPresent, "uniform:1..5"))]
    pub(super) latency: Latency,
    /// Share of one-way messages to lose, 0 to less than 1, such as 0.1 or 10%
    #[arg(long, value_name = "SHARE", value_parser = values::share, default_value_t = 0.0, allow_negative_numbers = true)]
    pub(super) loss: f64,
    /// First seed
    #[arg(long, default_value_t = 1, allow_negative_numbers = true)]
    pub(super) seed: u64,
    /// Print figures as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Plot how the rumor spread, how soon dead nodes were removed, or how the views recovered, as SVG or PNG by the extension
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(super) plot: Option<PathBuf>,
    /// Write a line for every message of the first run
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(super) trace: Option<PathBuf>,
    /// Write the first run as a page for browsers, with every message and its content
    #[arg(long, value_name = "FILE", conflicts_with_all = ["membership", "trace"], value_parser = values::path())]
    pub(super) html: Option<PathBuf>,
    /// Number of peers that a rumor is first sent to: a number, or log, log+N, sqrt or all of the nodes that the sender knows
    #[arg(long, help_heading = RUMOR, default_value = "log", value_parser = values::word::<Fanout>)]
    pub(super) fanout: Fanout,
    /// Size of the message
    #[arg(long, help_heading = RUMOR, value_name = "BYTES", value_parser = values::size, default_value_t = PAYLOAD_BYTES, allow_negative_numbers = true)]
    pub(super) payload_bytes: usize,
    /// What each node can send in a second, to all peers together, such as 10Mbit or 2MB [default: no limit]
    #[arg(long, help_heading = RUMOR, value_name = "RATE", value_parser = units::bandwidth, conflicts_with_all = OTHER_MODES)]
    pub(super) bandwidth: Option<u64>,
    /// Let the origin die this long after it has begun to send, such as 100ms; a number alone is in milliseconds [default: never]
    #[arg(long, help_heading = RUMOR, value_name = "DURATION", value_parser = units::lifetime, allow_hyphen_values = true, conflicts_with_all = OTHER_MODES)]
    pub(super) origin_dies: Option<units::Lifetime>,
    /// Which nodes know each other: clique, ring, line, star, torus, hypercube, regular:K
    #[arg(long, help_heading = RUMOR, default_value = "clique", value_parser = values::word::<Overlay>)]
    pub(super) overlay: Overlay,
    /// Number of zones, to which the nodes are dealt in turn; --latency is then that within a zone
    #[arg(long, help_heading = RUMOR, value_name = "COUNT", allow_negative_numbers = true, conflicts_with_all = OTHER_MODES)]
    pub(super) zones: Option<usize>,
    /// Latency of a message from one zone to another
    #[arg(long, help_heading = RUMOR, value_name = "LATENCY", default_value_t = ZONE_LATENCY, value_parser = values::word::<Latency>, requires = "zones")]
    pub(super) zone_latency: Latency,
    /// Number of runs; run r has the seed SEED + r
    #[arg(long, help_heading = RUMOR, default_value_t = 100, allow_negative_numbers = true)]
    pub(super) runs: u64,
    /// Protocols to compare on the same seeds: a comma-separated list of chinwag, epidemic, no-zones, push, push-rounds, push-pull,
    /// mongering, plumtree, flood, direct
    #[arg(long, help_heading = RUMOR, value_name = "NAMES", value_delimiter = ',', value_parser = protocol, conflicts_with_all = COMPARISON_CONFLICTS)]
    pub(super) protocol: Vec<Protocol>,
    /// Vary fanout, loss, silent (the share of nodes that have vanished), nodes, payload-bytes, bandwidth or origin-dies:
    /// NAME=FIRST..LAST, with :STEP, or NAME=A,B,C; give it twice to try each pair of values
    #[arg(long, help_heading = RUMOR, value_name = "NAME=VALUES", value_parser = sweep::parse, conflicts_with_all = COMPARISON_CONFLICTS)]
    pub(super) sweep: Vec<Sweep>,
    /// Figures to plot over a sweep, as a comma-separated list [default: all]
    #[arg(long, help_heading = RUMOR, value_name = "NAMES", value_delimiter = ',', ignore_case = true, conflicts_with_all = OTHER_MODES)]
    pub(super) figures: Vec<Figure>,
    /// Write a row for every run, with - to standard output instead of the table
    #[arg(long, help_heading = RUMOR, value_name = "FILE", value_parser = values::path(), conflicts_with_all = COMPARISON_CONFLICTS)]
    pub(super) csv: Option<PathBuf>,
    #[command(flatten)]
    pub(super) membership: MembershipArgs,
    /// Measure how realistic nodes recover, instead of spreading a rumor: start (all at once), half or stretch (half vanish,
    /// at random or as neighbours), partition (a third is cut off), loss (1% lose most messages) or churn (1% restart)
    #[arg(long, help_heading = INCIDENT, value_name = "KIND", value_parser = values::word::<Incident>, conflicts_with_all = COMPARISON_CONFLICTS)]
    #[arg(conflicts_with_all = ["fanout", "payload_bytes", "loss", "overlay", "runs", "protocol", "sweep", "csv", "swarm", "scenario"])]
    #[arg(conflicts_with_all = ["kinds", "kills", "death", "periods", "seconds", "protocol_period", "pause", "pause_every", "paused"])]
    pub(super) incident: Option<Incident>,
    /// Begin the incident with nodes that know each other, which saves the time of their start
    #[arg(long, help_heading = INCIDENT, requires = "incident")]
    pub(super) formed: bool,
    /// Draw this many networks with failures from seeds, and check each after it has healed, instead of spreading a rumor
    #[arg(long, help_heading = CHECKS, value_name = "SEEDS", allow_negative_numbers = true, conflicts_with_all = RUMOR_ARGUMENTS)]
    #[arg(conflicts_with = "scenario")]
    pub(crate) swarm: Option<u64>,
    /// Kinds of failures that a swarm draws besides losses, partitions and crashes: usual, all, none, or a
    /// comma-separated list of silent, restarts, clocks, puts, late-puts, early, returns, joins, large-joins, clusters,
    /// takeovers, merges, lies, disks, secrets, applications, seeds, sharing, slow, zones, lists, limits, retention, edits, churn, and for
    /// an operator's day rolls, drains, outages, leaves, jumps, cuts, splits, lags, losses, borders, storms, to which streams, backlogs,
    /// absences, arrivals, departures, sessions, bounds and deaths can be added
    #[arg(long, help_heading = CHECKS, value_name = "KINDS", requires = "swarm", value_parser = kinds, default_value = "usual")]
    pub(super) kinds: Kinds,
    /// Run the scenario in this JSON file, instead of spreading a rumor
    #[arg(long, help_heading = CHECKS, value_name = "FILE", conflicts_with_all = RUMOR_ARGUMENTS, conflicts_with = "seed", value_parser = values::path())]
    pub(super) scenario: Option<PathBuf>,
}

impl SimulateArgs {
    /// Refuses an option that this kind of simulation would ignore. clap does not enforce `requires` if the required option conflicts with
    /// another one that is given, as in `--kills 3 --runs 2`.
    pub(super) fn check_requirements(&self) -> Result<(), SimulateError> {
        let needs = |option: &str, required: &str| Err(SimulateError::Invalid(format!("{option} needs {required}")));
        if let Some(option) = self.membership.any_given().filter(|_| !self.membership.membership) {
            return needs(option, "--membership");
        }
        if self.formed && self.incident.is_none() {
            return needs("--formed", "--incident");
        }
        if self.kinds.0 != usual() && self.swarm.is_none() {
            return needs("--kinds", "--swarm");
        }
        if self.zone_latency != ZONE_LATENCY && self.zones.is_none() {
            return needs("--zone-latency", "--zones");
        }
        if !self.figures.is_empty() && (self.sweep.is_empty() || self.plot.is_none()) {
            return needs("--figures", "--sweep and --plot");
        }
        Ok(())
    }

    /// Returns whether the option of a setting differs from its default.
    pub(super) fn has_changed(&self, setting: Setting) -> bool {
        match setting {
            Setting::Fanout => self.fanout != Fanout::default(),
            Setting::Loss => self.loss != 0.0,
            Setting::Silent => false,
            Setting::Nodes => self.nodes != NODES,
            Setting::PayloadBytes => self.payload_bytes != PAYLOAD_BYTES,
            Setting::Bandwidth => self.bandwidth.is_some(),
            Setting::OriginDies => self.origin_dies.is_some(),
        }
    }

    /// What is to be written down of the first run.
    pub(super) fn tracing(&self) -> Tracing {
        if self.html.is_some() { Tracing::Recording } else { self.trace.is_some().into() }
    }

    /// Returns the text of the file of `--trace` or `--html`, from what was written down of a run.
    pub(super) fn written(&self, title: &str, trace: &str) -> String {
        if self.html.is_some() { chinwag_simulation::page(title, trace) } else { trace.to_owned() }
    }

    /// Opens the files for what is written down, and for the plot.
    pub(super) fn open_files(&self) -> Result<(Option<OutputFile<'_>>, Option<OutputFile<'_>>), SimulateError> {
        let written = self.html.as_ref().or(self.trace.as_ref());
        if written.is_some() && written == self.plot.as_ref() {
            return Err(SimulateError::Invalid("the trace and the plot need a file each".to_owned()));
        }
        if written.is_some() && written == self.scenario.as_ref() {
            return Err(SimulateError::Invalid("the trace would overwrite the scenario".to_owned()));
        }
        for (file, option, formats) in [
            (&self.plot, "--plot", &["svg", "png"][..]),
            (&self.html, "--html", &["html"]),
            (&self.trace, "--trace", &["txt"]),
        ] {
            let extension = file.as_ref().and_then(|file| file.extension()?.to_str()).map(str::to_lowercase);
            if let Some(other) =
                extension.filter(|other| !formats.contains(&other.as_str()) && FORMATS.contains(&other.as_str()))
            {
                return Err(SimulateError::Invalid(format!(
                    "{option} cannot write .{other}; name a file that ends in .{}",
                    formats.join(" or .")
                )));
            }
        }
        let trace = written.map(|file| OutputFile::open(file)).transpose()?;
        Ok((trace, self.plot.as_deref().map(OutputFile::open).transpose()?))
    }
}

fn protocol(text: &str) -> Result<Protocol, String> {
    clap::ValueEnum::from_str(&text.trim().replace('_', "-"), true).map_err(|_| {
        "expected chinwag, epidemic, no-zones, push, push-rounds, push-pull, mongering, plumtree, flood or direct"
            .to_owned()
    })
}

/// The kinds that a swarm draws.
#[derive(Clone, Debug)]
pub(super) struct Kinds(pub(super) BTreeSet<Kind>);

/// Parses a list of kinds.
fn kinds(text: &str) -> Result<Kinds, SimulationError> {
    Ok(Kinds(match text.trim().to_lowercase().as_str() {
        "usual" => usual(),
        "all" => Kind::ALL.iter().copied().collect(),
        "none" => BTreeSet::new(),
        list => list.split(',').map(values::word).collect::<Result<_, _>>()?,
    }))
}

/// The default number of idle periods.
const PERIODS: u64 = 60;

/// The default number of kills.
const KILLS: u32 = 10;

/// The arguments of the experiment with membership.
#[derive(Debug, Args)]
#[command(next_help_heading = MEMBERSHIP)]
pub(super) struct MembershipArgs {
    /// Measure how soon dead nodes are removed, and how many live ones are removed by mistake, instead of spreading a rumor
    #[arg(long, conflicts_with_all = ["fanout", "payload_bytes", "overlay", "runs", "swarm", "scenario"])]
    pub(super) membership: bool,
    /// Number of nodes to kill, one after another [default: 10; 0 with --periods or --seconds]
    #[arg(long, value_name = "COUNT", requires = "membership", allow_negative_numbers = true)]
    pub(super) kills: Option<u32>,
    /// How nodes die: refused (the port refuses connections) or silent (nothing answers) [default: refused]
    #[arg(long, value_name = "KIND", value_parser = values::word::<Death>, requires = "membership")]
    pub(super) death: Option<Death>,
    /// Number of idle protocol periods before the kills [default: 60]
    #[arg(long, value_name = "COUNT", requires = "membership", allow_negative_numbers = true)]
    pub(super) periods: Option<u64>,
    /// Length of the idle time in seconds of virtual time, rounded up to whole periods
    #[arg(
        long,
        value_name = "SECONDS",
        value_parser = seconds,
        requires = "membership",
        conflicts_with = "periods",
        allow_negative_numbers = true
    )]
    pub(super) seconds: Option<Duration>,
    /// Protocol period of membership; all of its times are in proportion to it [default: 1s]
    #[arg(long, value_name = "DURATION", requires = "membership", value_parser = duration, allow_hyphen_values = true)]
    pub(super) protocol_period: Option<Duration>,
    /// Length of the pause of some nodes in each cycle
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    #[arg(requires_all = ["membership", "pause_every", "paused"])]
    pub(super) pause: Option<Duration>,
    /// Length of a cycle of pauses
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    #[arg(requires_all = ["membership", "pause"])]
    pub(super) pause_every: Option<Duration>,
    /// Share of nodes to pause in each cycle, drawn anew for each: more than 0, less than 1
    #[arg(long, value_name = "SHARE", value_parser = values::share, allow_negative_numbers = true, requires_all = ["membership", "pause"])]
    pub(super) paused: Option<f64>,
}

/// Parses `1s`, `200ms`, `1m 30s`.
fn duration(text: &str) -> Result<Duration, String> {
    values::duration(text, None)
}

/// Parses the same, or a number of seconds.
fn seconds(text: &str) -> Result<Duration, String> {
    values::duration(text, Some(Duration::from_secs(1)))
}

impl MembershipArgs {
    /// Returns one of the options of this experiment that is given.
    fn any_given(&self) -> Option<&'static str> {
        let options = [
            ("--kills", self.kills.is_some()),
            ("--death", self.death.is_some()),
            ("--periods", self.periods.is_some()),
            ("--seconds", self.seconds.is_some()),
            ("--protocol-period", self.protocol_period.is_some()),
            ("--pause", self.pause.is_some()),
        ];
        options.into_iter().find_map(|(option, is_given)| is_given.then_some(option))
    }

    pub(super) fn experiment(&self, args: &SimulateArgs) -> Result<Experiment, SimulateError> {
        let impossible = |why: &str| Err(SimulateError::Invalid(why.to_owned()));
        let period = self.protocol_period.unwrap_or(Duration::from_secs(1));
        if !period.subsec_nanos().is_multiple_of(1_000_000) || period.is_zero() {
            return impossible("a protocol period is a whole number of milliseconds, from 10 on");
        }
        let in_periods = |time: Duration| {
            // a value that is out of range is refused later
            u64::try_from(time.as_millis().div_ceil(period.as_millis())).unwrap_or(u64::MAX)
        };
        let asked = self.periods.or(self.seconds.map(in_periods));
        let kills = self.kills.unwrap_or(if asked.is_some() { 0 } else { KILLS });
        if kills == 0 && self.death.is_some() {
            return impossible("--death needs kills; give --kills");
        }
        if kills == 0 && args.plot.is_some() {
            return impossible("--plot needs kills; give --kills");
        }
        let pauses = match (self.pause, self.pause_every, self.paused) {
            (Some(length), Some(every), Some(share)) => Some(Pauses::new(length, every, share)),
            // clap requires all three together
            _ => None,
        };
        let mut experiment = Experiment::new(args.nodes);
        experiment.loss = args.loss;
        experiment.latency = args.latency;
        experiment.seed = args.seed;
        experiment.period = period;
        experiment.periods = asked.unwrap_or(PERIODS);
        experiment.kills = kills;
        experiment.death = self.death.unwrap_or_default();
        experiment.pauses = pauses;
        experiment.check()?;
        Ok(experiment)
    }
}
