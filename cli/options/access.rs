//! How this program shows who it is: by a secret, which also encrypts its connections, by a certificate, or not at all.

use chinwag::{HttpTransport, Limits, TlsError, TlsFiles, protocol::auth::Keyring};
use clap::Args;

use crate::options::{secret::SecretArgs, tls::TlsArgs};

/// What a program needs to call nodes that do not answer everybody.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct AccessArgs {
    #[command(flatten)]
    pub(crate) secret: SecretArgs,
    #[command(flatten)]
    pub(crate) tls: TlsArgs,
    /// Without a secret or TLS, call the nodes of all users of this machine, and as a node admit them [default: only this user and root]
    #[arg(long)]
    pub(crate) all_users: bool,
}

impl AccessArgs {
    /// Returns the transport of a program that only makes calls, and its keys.
    pub(crate) fn open(self) -> Result<(HttpTransport, Option<Keyring>), String> {
        let ring = self.secret.ring()?;
        let transport = transport(ring.clone(), self.tls.files().as_ref()).map_err(|why| format!("TLS: {why}"))?;
        Ok((if self.all_users { transport.all_users() } else { transport }, ring))
    }
}

/// Returns a transport with this secret and TLS, if there are any.
pub(crate) fn transport(ring: Option<Keyring>, files: Option<&TlsFiles>) -> Result<HttpTransport, TlsError> {
    let transport = HttpTransport::new(Limits::default());
    let transport = match ring {
        Some(ring) => transport.signed(ring),
        None => transport,
    };
    match files {
        Some(files) => transport.tls(files),
        None => Ok(transport),
    }
}
