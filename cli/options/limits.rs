//! The options for how much a node holds at a time. Past a limit, it refuses with an error and goes on.

use std::time::Duration;

use chinwag::{Config, Settings, WhenSlow};
use clap::{Args, builder::RangedU64ValueParser};

use crate::options::values;

/// What the help calls these options, which are among those of a node.
const HEADING: &str = "Limits";

/// The smallest limit in bytes. Nodes need messages of some length to find each other. A guess.
const LEAST_BYTES: usize = 64 << 10;

/// The limits of a node. Those that are not set are the defaults of the library.
#[derive(Debug, Default, Args)]
pub(crate) struct LimitArgs {
    /// Most calls under way that come from clients [default: 1024]
    #[arg(long, value_name = "N", value_parser = count(), help_heading = HEADING)]
    max_calls: Option<usize>,
    /// Most calls under way that other calls have made [default: 4096]
    #[arg(long, value_name = "N", value_parser = count(), help_heading = HEADING)]
    max_relayed_calls: Option<usize>,
    /// Most messages of gossip that are performed at a time [default: 1024]
    #[arg(long, value_name = "N", value_parser = count(), help_heading = HEADING)]
    max_gossip: Option<usize>,
    /// Most calls under way to one other node, or to one of its actors [default: 256]
    #[arg(long, value_name = "N", value_parser = count(), help_heading = HEADING)]
    max_calls_to_a_peer: Option<usize>,
    /// Most calls that wait until fewer calls to the same node are under way [default: 4096]
    #[arg(long, value_name = "N", value_parser = count(), help_heading = HEADING)]
    max_waiting_calls: Option<usize>,
    /// Most connections of clients [default: 8192]
    #[arg(long, value_name = "N", value_parser = count().range(Settings::MIN_CONNECTIONS as u64..), help_heading = HEADING)]
    max_connections: Option<usize>,
    /// Longest time that a client can allow a call, up to 10m; a longer one is shortened [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, help_heading = HEADING)]
    longest_deadline: Option<Duration>,
    /// Longest call or answer; values above the default also allow longer rumors; give all nodes the same [default: 8MiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes, help_heading = HEADING)]
    pub(crate) max_message: Option<usize>,
    /// Rumors of each group that the node retains for members that lack them; give all nodes the same [default: 4096]
    #[arg(long, value_name = "N", value_parser = count(), help_heading = HEADING)]
    retained_rumors: Option<usize>,
    /// Most memory of these rumors in each group [default: 32MiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes, help_heading = HEADING)]
    retained_bytes: Option<usize>,
    /// How long the node retains a rumor [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, help_heading = HEADING)]
    retained_age: Option<Duration>,
    /// How long the node's rumors wait for a member that makes no progress [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, help_heading = HEADING)]
    stall_time: Option<Duration>,
    /// What a slow reader of a topic's server-sent events gets: publishers that wait unless it asks for gaps, or always gaps [default: wait]
    #[arg(long, value_name = "wait|gap", value_parser = values::when_slow, help_heading = HEADING)]
    slow_streams: Option<WhenSlow>,
    /// Most memory of the maps and counters of all groups; an eighth of --memory and at least 64MiB, if that is known [default: 4GiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes, help_heading = HEADING)]
    max_values: Option<usize>,
    /// Most memory of one service that callers put on the node [default: 8MiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes, help_heading = HEADING)]
    max_service: Option<usize>,
    /// Most memory of all these services together [default: 64MiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes, help_heading = HEADING)]
    max_services: Option<usize>,
    /// Most memory of the code that others ship to the node [default: 64MiB]
    #[arg(long, value_name = "BYTES", value_parser = memory, help_heading = HEADING)]
    script_memory: Option<usize>,
    /// Most processor time of a call of such code [default: 1s]
    #[arg(long, value_name = "TIME", value_parser = values::TIME, help_heading = HEADING)]
    script_time: Option<Duration>,
}

/// Reads a number of things, of which a node needs at least one.
fn count() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=1_000_000_000)
}

/// Replaces a setting if there is another value for it.
pub(crate) fn set<T>(setting: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *setting = value;
    }
}

/// Reads a limit in bytes.
fn bytes(text: &str) -> Result<usize, String> {
    values::size(text)
        .ok()
        .filter(|bytes| *bytes >= LEAST_BYTES)
        .ok_or_else(|| "expected a size of at least 64KiB, such as 16MiB".to_owned())
}

/// Reads the memory of an engine, which needs some of it before any code runs.
fn memory(text: &str) -> Result<usize, String> {
    bytes(text).ok().filter(|bytes| *bytes >= 4 << 20).ok_or_else(|| "expected a size of at least 4MiB".to_owned())
}

impl LimitArgs {
    /// Puts the limits that are set into the configuration of a node.
    pub(crate) fn apply(self, config: &mut Config) {
        let limits = &mut config.limits;
        let settings = &mut config.settings;
        set(&mut settings.calls_in_flight, self.max_calls);
        set(&mut settings.relayed_calls_in_flight, self.max_relayed_calls);
        set(&mut settings.messages_in_flight, self.max_gossip);
        set(&mut settings.calls_to_a_peer, self.max_calls_to_a_peer);
        set(&mut settings.calls_waiting_for_a_peer, self.max_waiting_calls);
        set(&mut settings.connections, self.max_connections);
        set(&mut settings.longest_deadline, self.longest_deadline);
        for limit in [&mut limits.bytes, &mut limits.written, &mut settings.scripts.bytes] {
            set(limit, self.max_message);
        }
        set(&mut settings.retained_rumors, self.retained_rumors);
        set(&mut settings.retained_bytes, self.retained_bytes);
        set(&mut settings.retained_age, self.retained_age);
        set(&mut settings.stall_time, self.stall_time);
        set(&mut settings.streams_slow_publishers, self.slow_streams.map(|slow| slow == WhenSlow::Wait));
        set(&mut settings.bytes_of_values, self.max_values);
        set(&mut settings.bytes_of_a_service, self.max_service);
        set(&mut settings.bytes_of_services, self.max_services);
        set(&mut settings.scripts.memory, self.script_memory);
        set(&mut settings.scripts.processor_time, self.script_time);
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser};

    use super::*;
    use crate::options::tuning::TuningArgs;

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        limits: LimitArgs,
        #[command(flatten)]
        tuning: TuningArgs,
    }

    fn configured(arguments: &[String]) -> Config {
        let mut config = Config::default();
        let program = Program::try_parse_from([&["chinwag".to_owned()], arguments].concat()).unwrap();
        program.limits.apply(&mut config);
        program.tuning.apply(&mut config);
        config
    }

    #[test]
    fn each_option_changes_a_setting_and_its_help_says_the_default() {
        let before = configured(&[]);
        let told = |config: &Config| format!("{:?} {:?}", config.limits, config.settings);
        let mut options = 0;
        for option in Program::command().get_arguments().filter(|option| option.get_long() != Some("help")) {
            let name = option.get_long().unwrap();
            let help = option.get_help().unwrap().to_string();
            let default = help.split("[default: ").nth(1).and_then(|rest| rest.strip_suffix(']')).unwrap();
            assert_eq!(told(&configured(&[format!("--{name}={default}")])), told(&before), "--{name}");
            let other = match option.get_value_names().unwrap()[0].as_str() {
                "N" => "77",
                "TIME" => "7s",
                "wait|gap" => "gap",
                _ if name == "script-stack" => "77KiB",
                _ => "77MiB",
            };
            assert_ne!(told(&configured(&[format!("--{name}={other}")])), told(&before), "--{name}");
            options += 1;
        }
        assert_eq!(options, 18 + 28);
    }

    #[test]
    fn a_limit_without_which_a_node_cannot_work_is_refused() {
        for argument in
            ["--max-calls=0", "--max-message=1000", "--max-service=many", "--script-time=0s", "--script-stack=2MiB"]
        {
            assert!(Program::try_parse_from(["chinwag", argument]).is_err(), "{argument}");
        }
        assert_eq!(bytes("65536"), Ok(65_536));
    }
}
