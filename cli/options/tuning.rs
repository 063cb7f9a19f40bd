//! The options for how a node detects failures and runs the code that others ship. The defaults suit nearly everybody, so only the long
//! help shows these options.

use std::time::Duration;

use chinwag::Config;
use clap::Args;

use crate::options::{limits::set, values};

/// What the help calls the options of failure detection.
const DETECTION_HEADING: &str = "Failure detection";

/// What the help calls the options of shipped code.
const CODE_HEADING: &str = "Shipped code";

/// The fine settings of a node. Those that are not set are the defaults of the library. It checks the ranges of those for failure
/// detection.
#[derive(Debug, Default, Args)]
pub(crate) struct TuningArgs {
    /// Longest time that a probe waits before other members are asked to reach the node [default: 300ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    probe_timeout: Option<Duration>,
    /// Longest time that these members take to answer; both times together fit between two probes [default: 500ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    relay_timeout: Option<Duration>,
    /// How many members are asked to reach a node that does not answer [default: 3]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    relays: Option<u32>,
    /// How many others must have failed to reach a node before it counts as failed [default: 3]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    confirmations: Option<u32>,
    /// How many members are asked to confirm a suspicion [default: 5]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    witnesses: Option<u32>,
    /// Least time between a suspicion and the verdict [default: 2200ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    suspicion_time: Option<Duration>,
    /// How many times as long the verdict takes if nobody confirms the suspicion [default: 3]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    suspicion_factor: Option<u32>,
    /// How long a process may take to start again before it counts as failed [default: 1s]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    restart_time: Option<Duration>,
    /// How many times slower a node that is overloaded itself judges others, at most [default: 8]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    health_max: Option<u32>,
    /// How late a timer of the node may be before it concludes that it was stopped itself [default: 500ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    stall_tolerance: Option<Duration>,
    /// Time between two attempts to reach failed nodes again [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    reconnect_interval: Option<Duration>,
    /// How many members the node keeps a connection to, to notice at once when they end [default: 3]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    neighbours: Option<u32>,
    /// How many members that it has never heard from the node asks at a time, and between two probes if they do not answer [default: 64]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    asks: Option<u32>,
    /// Most other members that the node has; it refuses further newcomers [default: 262144]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    max_members: Option<u32>,
    /// Most failed and departed members that the node remembers [default: 1024]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = DETECTION_HEADING)]
    max_removed_members: Option<u32>,
    /// How long the node remembers a member that has failed or left [default: 72h]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    forget_after: Option<Duration>,
    /// Least time between two messages about members that joined, left or failed [default: 200ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    news_interval: Option<Duration>,
    /// Most events that a program can be behind before it misses some [default: 1024]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=65_536), hide_short_help = true,
        help_heading = DETECTION_HEADING)]
    max_events: Option<u32>,
    /// Time between two signs of life to a program that waits for events [default: 15s]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = DETECTION_HEADING)]
    heartbeat: Option<Duration>,

    /// Most processor time that code uses in one turn while other callers wait [default: 75ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = CODE_HEADING)]
    script_turn: Option<Duration>,
    /// How long code may exceed its processor time before its engine is ended [default: 500ms]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, hide_short_help = true, help_heading = CODE_HEADING)]
    script_grace: Option<Duration>,
    /// Stack of a call of such code [default: 256KiB]
    #[arg(long, value_name = "BYTES", value_parser = stack, hide_short_help = true, help_heading = CODE_HEADING)]
    script_stack: Option<usize>,
    /// Most timers that such code has set [default: 4096]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = CODE_HEADING)]
    max_script_timers: Option<usize>,
    /// Most calls that such code waits for [default: 4096]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = CODE_HEADING)]
    max_script_calls: Option<usize>,
    /// Most functions that such code lets others call [default: 16384]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = CODE_HEADING)]
    max_script_callbacks: Option<usize>,
    /// Most bytes of a line that such code prints [default: 8KiB]
    #[arg(long, value_name = "BYTES", value_parser = values::size, hide_short_help = true, help_heading = CODE_HEADING)]
    max_script_line: Option<usize>,
    /// Most values in one argument or answer of such code [default: 250000]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = CODE_HEADING)]
    max_script_values: Option<usize>,
    /// Most engines that do not end when they are told to, before the node refuses to run code [default: 2]
    #[arg(long, value_name = "N", hide_short_help = true, help_heading = CODE_HEADING)]
    max_stuck_engines: Option<usize>,
}

/// Reads the stack of an engine. With less than 64 KiB hardly any code runs.
fn stack(text: &str) -> Result<usize, String> {
    let stack = values::size(text).ok().filter(|bytes| (64 << 10..=1 << 20).contains(bytes));
    stack.ok_or_else(|| "expected a size from 64KiB to 1MiB".to_owned())
}

impl TuningArgs {
    /// Puts the settings that are given into the configuration of a node.
    pub(crate) fn apply(self, config: &mut Config) {
        let membership = &mut config.settings.membership;
        set(&mut membership.events, self.max_events.map(|events| events as usize));
        set(&mut membership.heartbeat, self.heartbeat);
        let detection = &mut membership.detection;
        set(&mut detection.probe_timeout, self.probe_timeout);
        set(&mut detection.relay_timeout, self.relay_timeout);
        set(&mut detection.relays, self.relays);
        set(&mut detection.confirmations, self.confirmations);
        set(&mut detection.witnesses, self.witnesses);
        set(&mut detection.suspicion_min, self.suspicion_time);
        set(&mut detection.suspicion_max_factor, self.suspicion_factor);
        set(&mut detection.restart_time, self.restart_time);
        set(&mut detection.health_max, self.health_max);
        set(&mut detection.stall_tolerance, self.stall_tolerance);
        set(&mut detection.reconnect_interval, self.reconnect_interval);
        set(&mut detection.neighbours, self.neighbours);
        set(&mut detection.asks, self.asks);
        set(&mut detection.members, self.max_members);
        set(&mut detection.remembered, self.max_removed_members);
        set(&mut detection.forget_after, self.forget_after);
        set(&mut detection.news_interval, self.news_interval);
        let scripts = &mut config.settings.scripts;
        set(&mut scripts.turn, self.script_turn);
        set(&mut scripts.grace, self.script_grace);
        set(&mut scripts.stack, self.script_stack);
        set(&mut scripts.timers, self.max_script_timers);
        set(&mut scripts.pending_calls, self.max_script_calls);
        set(&mut scripts.callbacks, self.max_script_callbacks);
        set(&mut scripts.line, self.max_script_line);
        set(&mut scripts.values, self.max_script_values);
        set(&mut scripts.stuck_engines, self.max_stuck_engines);
    }
}
