//! `--secret-file`: the secret that encrypts connections.

use std::path::PathBuf;

use chinwag::{
    SecretError, SecretsConfig,
    protocol::auth::{KeyRole, Keyring},
};
use clap::Args;

use crate::options::{files, values};

/// The length of the longest line with secrets, in bytes.
const MAX_LINE: u64 = 64 << 10;

/// Where the secret of the cluster is.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct SecretArgs {
    /// File with the secret of the cluster, which encrypts all connections; - reads it from the first line of standard input
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    secret_file: Option<PathBuf>,
    /// What standard input said.
    #[arg(skip)]
    read: Option<Keyring>,
}

impl SecretArgs {
    /// Reads the secret if it is on standard input. This comes before anything else that is read there.
    pub(crate) fn read_line(&mut self) -> Result<(), String> {
        if self.secret_file.as_ref().is_none_or(|file| file.as_os_str() != "-") || self.read.is_some() {
            return Ok(());
        }
        let line = files::line_of_standard_input(MAX_LINE);
        let line = line.map_err(|why| format!("cannot read the secret from standard input: {why}"))?;
        let ring = Keyring::parse(&line, KeyRole::Cluster);
        self.read = Some(ring.map_err(|why| format!("the secret on standard input is not valid: {why}"))?);
        Ok(())
    }

    /// Whether the secret is in a file.
    pub(crate) fn is_in_file(&self) -> bool {
        self.secret_file.as_ref().is_some_and(|file| file.as_os_str() != "-")
    }

    /// Says where the secret is, for the configuration of a node.
    pub(crate) fn apply(&self, config: &mut SecretsConfig) {
        match &self.read {
            Some(ring) => config.ring = Some(ring.clone()),
            None => config.file = self.secret_file.clone(),
        }
    }

    /// Reads the secret of a program that only makes calls.
    pub(crate) fn ring(mut self) -> Result<Option<Keyring>, String> {
        self.read_line()?;
        let mut config = SecretsConfig::default();
        self.apply(&mut config);
        config.read().map_err(|why: SecretError| why.to_string())
    }
}
