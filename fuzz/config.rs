//! What the fuzz target `config` does with an input. It is apart from the others because it needs the whole library.

use chinwag::Config;

/// A configuration that is read is one that a node can have, and an error does not fill the terminal.
pub fn check(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    match Config::parse(text) {
        Ok(config) => {
            let membership = &config.settings.membership;
            assert!(membership.groups.iter().all(|gid| !gid.is_all() && !gid.is_local()));
            assert!(membership.cluster.len() <= 64);
            assert!(config.extra.keys().all(|key| !Config::KEYS.contains(&key)));
            // a text does not decide which callers the node trusts, nor where it keeps files
            assert!(
                !config.insecure
                    && !config.all_users
                    && !config.remote_spawn
                    && !config.remote_stop
                    && !config.remote_code
            );
            assert!(!config.is_protected() && config.admit.is_empty());
            assert!(config.data_dir.is_none() && config.store.is_none());
        }
        Err(why) => {
            let says = why.to_string();
            assert!(says.len() < 2_000, "{} bytes: {says}", says.len());
        }
    }
}
