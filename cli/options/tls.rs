//! The arguments for mutual TLS, of nodes and of tools that call them.

use std::path::PathBuf;

use chinwag::TlsFiles;
use clap::Args;

use crate::options::values;

/// The files for mutual TLS on the command line.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TlsArgs {
    /// Use TLS, with the certificate in this PEM file
    #[arg(long, value_name = "FILE", requires = "tls_key", requires = "tls_ca", value_parser = values::path())]
    tls_cert: Option<PathBuf>,
    /// Private key of the certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert", value_parser = values::path())]
    tls_key: Option<PathBuf>,
    /// Certificates of the authorities that sign those of nodes and tools
    #[arg(long, value_name = "FILE", requires = "tls_cert", value_parser = values::path())]
    tls_ca: Option<PathBuf>,
    /// URI that the certificate of a node must have, in place of its host, such as spiffe://kitchen/{host}/{port}
    #[arg(long, value_name = "URI", requires = "tls_cert")]
    tls_uri: Option<String>,
}

impl TlsArgs {
    /// The files, or `None` for plain connections.
    pub(crate) fn files(&self) -> Option<TlsFiles> {
        let files = TlsFiles::new(self.tls_cert.clone()?, self.tls_key.clone()?, self.tls_ca.clone()?);
        Some(match self.tls_uri.clone() {
            Some(pattern) => files.uri(pattern),
            None => files,
        })
    }
}
