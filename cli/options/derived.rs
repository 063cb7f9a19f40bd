//! The settings whose defaults follow from others: from `--memory` or that of the machine, and from `--probe-interval`.

use std::time::Duration;

use chinwag::Config;

/// Returns the options whose defaults are not those of the help in this configuration, with their values as they can be typed.
pub(crate) fn derived_defaults(config: &Config) -> Vec<(&'static str, String)> {
    let stated = values_of(&Config::default());
    let memory = config.settings.memory().map(|bytes| ("memory", size(bytes)));
    values_of(config).into_iter().filter(|value| !stated.contains(value)).chain(memory).collect()
}

fn values_of(Config { settings, .. }: &Config) -> Vec<(&'static str, String)> {
    let detection = &settings.membership.detection;
    vec![
        ("max-connections", settings.connections.to_string()),
        ("max-values", size(settings.bytes_of_values)),
        ("max-service", size(settings.bytes_of_a_service)),
        ("max-services", size(settings.bytes_of_services)),
        ("script-memory", size(settings.scripts.memory)),
        ("probe-timeout", time(detection.probe_timeout)),
        ("relay-timeout", time(detection.relay_timeout)),
        ("suspicion-time", time(detection.suspicion_min)),
        ("restart-time", time(detection.restart_time)),
        ("stall-tolerance", time(detection.stall_tolerance)),
        ("reconnect-interval", time(detection.reconnect_interval)),
        ("news-interval", time(detection.news_interval)),
    ]
}

/// Writes bytes in the largest unit that loses none.
fn size(bytes: usize) -> String {
    let mut units = [("GiB", 30), ("MiB", 20), ("KiB", 10)].into_iter();
    match units.find(|(_, shift)| bytes.trailing_zeros() >= *shift) {
        Some((unit, shift)) => format!("{}{unit}", bytes >> shift),
        None => bytes.to_string(),
    }
}

fn time(time: Duration) -> String {
    humantime::format_duration(time).to_string()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::{node::configuration, options::args::NodeArgs};

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        node: NodeArgs,
    }

    fn configured(arguments: impl IntoIterator<Item = String>) -> Config {
        configuration(Program::parse_from(["chinwag".to_owned()].into_iter().chain(arguments)).node).unwrap()
    }

    #[test]
    fn typing_the_derived_defaults_gives_the_settings_that_they_were_derived_from() {
        let mut derived = configured(["--memory=300MiB", "--probe-interval=70ms"].map(String::from));
        let defaults = derived_defaults(&derived);
        assert!(
            defaults.contains(&("max-values", "64MiB".into())) && defaults.contains(&("probe-timeout", "21ms".into()))
        );
        let typed =
            defaults.iter().filter(|(name, _)| *name != "memory").map(|(name, value)| format!("--{name}={value}"));
        let typed = configured(typed.chain(["--memory=64GiB".to_owned()]));
        derived.settings.membership.detection.probe_interval = typed.settings.membership.detection.probe_interval;
        let shown =
            |config: &Config, memory: usize| format!("{:?}", config.settings).replace(&format!("Some({memory})"), "");
        assert_eq!(shown(&derived, 300 << 20), shown(&typed, 64 << 30));
    }
}
