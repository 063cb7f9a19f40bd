//! Reads the settings of a running node again, when it runs as a daemon and gets SIGHUP (`systemctl reload`).
//!
//! | what has changed | what happens |
//! |---|---|
//! | `log-level`, `log-format`, `tag` in the file of `--config-file` | it holds at once |
//! | the contents of the files with secrets | the same; those for TLS are noticed without a signal |
//! | the contents of the file with seeds | the node asks those that are no members |
//! | any other setting | the log says that it needs a restart |
//!
//! A file that is not valid changes nothing, and the log says why.

use std::collections::BTreeMap;

use chinwag::{Gid, Node, Value};

use crate::{
    options::{args::NodeArgs, settings::Setting},
    output::logging::{Log, LogArgs},
    system::{
        ending::Hangups,
        manager::{Standing, tell_manager},
    },
};

/// What the command line, the environment and the file say.
#[derive(Debug)]
pub(crate) struct Settings {
    /// Each setting, and where it comes from.
    pub(crate) all: Vec<Setting>,
    pub(crate) tags: BTreeMap<String, Value>,
    pub(crate) log: LogArgs,
}

impl Settings {
    pub(crate) fn new(all: Vec<Setting>, node: &NodeArgs, log: LogArgs) -> Settings {
        Settings { all, tags: node.tag.concat().into_iter().collect(), log }
    }
}

/// Reads the settings again at each SIGHUP.
pub(crate) async fn reload(
    node: &Node,
    log: &Log,
    mut hangups: Hangups,
    mut before: Settings,
    read: fn() -> Result<Settings, String>,
) -> ! {
    loop {
        hangups.next().await;
        tell_manager(Standing::Reloading);
        let settings = read();
        match &settings {
            Ok(now) => change(node, log, &before, now).await,
            Err(why) => log::error!(target: "chinwag::node", cause:% = why; "the settings stay as they are: {why}"),
        }
        match node.read_secrets() {
            Ok(files) => {
                for file in &files {
                    log::info!(target: "chinwag::node", "the secrets in {} have changed, and are used", file.display());
                }
            }
            Err(why) => log::error!(target: "chinwag::node", cause:% = why; "the secrets stay as they are: {why}"),
        }
        // a node without membership has no seeds
        let _ = node.call(Gid::local(), "membership", "look", ()).await;
        if let Ok(now) = settings {
            before = now;
            log::info!(target: "chinwag::node", "the settings were read again");
        }
        tell_manager(Standing::Ready(&format!("{} listens on {}", node.sid(), node.addr())));
    }
}

/// Applies the settings that can change while a node runs, and names those that cannot.
async fn change(node: &Node, log: &Log, before: &Settings, now: &Settings) {
    if now.log != before.log {
        log.change(now.log);
    }
    node.tags().note_configured(now.tags.clone());
    for (name, value) in now.tags.iter().filter(|(name, value)| before.tags.get(*name) != Some(*value)) {
        if let Err(why) = node.tags().set(name, value).await {
            log::error!(target: "chinwag::node", cause:% = why; "the tag {name} stays as it is: {why}");
        }
    }
    for name in before.tags.keys().filter(|name| !now.tags.contains_key(*name)) {
        if let Err(why) = node.tags().remove(name).await {
            log::error!(target: "chinwag::node", cause:% = why; "the tag {name} stays: {why}");
        }
    }
    for Setting { name, value, .. } in &now.all {
        let old = before.all.iter().find(|old| old.name == *name);
        if old.is_some_and(|old| old.value == *value) {
            continue;
        }
        let shown = value.as_deref().unwrap_or("not set");
        match name.as_str() {
            "log-level" | "log-format" | "tag" => log::info!(target: "chinwag::node", "{name} is now {shown}"),
            _ => {
                log::warn!(target: "chinwag::node", "{name} is now {shown}, which takes effect when the node is restarted")
            }
        }
    }
}
