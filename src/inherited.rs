//! [`InheritedSettings`]: what a node passes on to the nodes that it spawns.

use std::{ffi::OsString, time::Duration};

use chinwag_protocol::{swim::SwimConfig, value::Object};

use crate::config::Config;
#[cfg(feature = "dashboard")]
use crate::dashboard_mode::DashboardMode;

/// The least size that an option takes.
const MIN_BYTES: usize = 64 << 10;

/// The settings of a node that hold for its children, too.
#[derive(Clone, Debug, Default)]
pub(crate) struct InheritedSettings {
    /// The keys of a configuration that does not have them.
    pub keys: Object,
    pub arguments: Vec<OsString>,
    /// The environment variables of the options that members have to share. A program other than `chinwag` can ignore them.
    pub variables: Vec<(String, String)>,
}

impl InheritedSettings {
    pub(crate) fn add(&mut self, config: &Config) {
        let membership = &config.settings.membership;
        let names =
            [("inZone", membership.zone.as_ref().map_or("", |zone| zone.as_str())), ("cluster", &membership.cluster)];
        self.keys = names.into_iter().filter(|(_, name)| !name.is_empty()).collect();
        self.arguments.extend(switches(config));
        let mut usual = Config::default();
        // the other times of failure detection follow this one
        let interval = membership.detection.probe_interval;
        usual.settings.membership.detection = SwimConfig::paced(interval);
        usual.settings.membership.detection.probe_interval = SwimConfig::default().probe_interval;
        let differing = shared(config).into_iter().zip(shared(&usual)).filter(|(own, usual)| own != usual);
        self.variables = differing.map(|((name, value), _)| (format!("CHINWAG_{name}"), value)).collect();
        if config.all_users || config.insecure {
            self.variables.push(("CHINWAG_ALL_USERS".to_owned(), true.to_string()));
        }
    }
}

/// Returns the options with which members refuse or suspect each other if they differ.
fn shared(Config { limits, settings, .. }: &Config) -> Vec<(&'static str, String)> {
    let detection = &settings.membership.detection;
    let sizes = [
        ("MAX_MESSAGE", limits.bytes),
        ("MAX_VALUES", settings.bytes_of_values),
        ("RETAINED_BYTES", settings.retained_bytes),
    ];
    let sizes = sizes.map(|(name, bytes)| (name, bytes.max(MIN_BYTES).to_string()));
    let times = [
        ("RETAINED_AGE", settings.retained_age),
        ("STALL_TIME", settings.stall_time),
        ("PROBE_INTERVAL", detection.probe_interval),
        ("PROBE_TIMEOUT", detection.probe_timeout),
        ("RELAY_TIMEOUT", detection.relay_timeout),
        ("SUSPICION_TIME", detection.suspicion_min),
        ("RESTART_TIME", detection.restart_time),
        ("STALL_TOLERANCE", detection.stall_tolerance),
        ("RECONNECT_INTERVAL", detection.reconnect_interval),
        ("NEWS_INTERVAL", detection.news_interval),
        ("FORGET_AFTER", detection.forget_after),
    ];
    let times = times.map(|(name, time)| (name, format!("{}ms", time.max(Duration::from_millis(1)).as_millis())));
    let counts = [
        ("RETAINED_RUMORS", settings.retained_rumors.max(1)),
        ("CONFIRMATIONS", detection.confirmations as usize),
        ("WITNESSES", detection.witnesses as usize),
        ("SUSPICION_FACTOR", detection.suspicion_max_factor as usize),
        ("MAX_MEMBERS", detection.members as usize),
    ];
    sizes.into_iter().chain(times).chain(counts.map(|(name, count)| (name, count.to_string()))).collect()
}

/// The arguments for what a node's owner has said about its callers, which also holds for its children.
fn switches(config: &Config) -> Vec<OsString> {
    let mut arguments = Vec::new();
    for (flag, file) in
        [("--tool-secret-file", &config.secrets.tools), ("--reader-secret-file", &config.secrets.readers)]
    {
        arguments.extend(file.iter().flat_map(|file| [OsString::from(flag), file.into()]));
    }
    arguments.extend(config.admit.iter().flat_map(|admitted| ["--admit".into(), admitted.to_string().into()]));
    for (flag, on) in
        [("--remote-spawn", config.remote_spawn), ("--remote-stop", config.remote_stop), ("--chaos", config.chaos)]
    {
        arguments.extend(on.then(|| flag.into()));
    }
    let shippers = match (config.settings.scripts.enabled, config.remote_code) {
        (false, _) => Some("off"),
        (true, true) => Some("cluster"),
        (true, false) => None,
    };
    arguments.extend(shippers.iter().flat_map(|who| ["--scripts".into(), who.into()]));
    #[cfg(feature = "dashboard")]
    match config.dashboard {
        DashboardMode::Off => arguments.push("--no-dashboard".into()),
        DashboardMode::Read => {}
        DashboardMode::Control => arguments.push("--control".into()),
    }
    if config.settings.scripts.realm_per_service {
        arguments.extend(["--realms".into(), "service".into()]);
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_gets_the_name_of_the_cluster_and_the_shared_options_that_are_not_the_usual_ones() {
        let mut config = Config::default();
        let mut inherited = InheritedSettings::default();
        inherited.add(&config);
        assert!(inherited.keys.is_empty() && inherited.variables.is_empty(), "{inherited:?}");
        config.cluster("prod").unwrap();
        config.limits.bytes = 16 << 20;
        config.settings.retained_bytes = 64 << 20;
        config.settings.membership.detection = SwimConfig::paced(Duration::from_secs(3));
        inherited.add(&config);
        assert_eq!(inherited.keys, Object::from_iter([("cluster", "prod")]));
        let variables = Vec::from_iter(inherited.variables.iter().map(|(name, value)| format!("{name}={value}")));
        let expected =
            ["CHINWAG_MAX_MESSAGE=16777216", "CHINWAG_RETAINED_BYTES=67108864", "CHINWAG_PROBE_INTERVAL=3000ms"];
        assert_eq!(variables, expected);
    }
}
