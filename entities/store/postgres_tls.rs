//! The options for TLS in the URL of a database, as libpq has them. tokio-postgres knows only `disable`, `prefer` and `require`.
//!
//! | `sslmode` | encrypts | checks the certificate and the host's name |
//! |---|---|---|
//! | `prefer`, the default, and `allow` | if the server can | only with `sslrootcert` |
//! | `require` | always | only with `sslrootcert` |
//! | `verify-ca`, `verify-full` | always | against `sslrootcert`, or the authorities of the system |

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::backend::StoreError;

/// Returns the URL as tokio-postgres takes it, and what it needs for TLS.
pub(super) fn take_tls(url: &str) -> Result<(String, MakeRustlsConnect), StoreError> {
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    let (mut options, mut authorities) = (Vec::new(), None);
    for option in query.split('&').filter(|option| !option.is_empty()) {
        match option.split_once('=') {
            Some(("sslrootcert", file)) => {
                options.extend((file == "system").then_some("sslmode=require"));
                authorities = Some(percent_decode_str(file).decode_utf8_lossy());
            }
            Some(("sslmode", "verify-ca" | "verify-full")) => {
                options.push("sslmode=require");
                authorities.get_or_insert("system".into());
            }
            Some(("sslmode", "allow")) => {}
            _ => options.push(option),
        }
    }
    #[allow(deprecated, reason = "it has no post-quantum key exchange, but the other provider is a large library in C")]
    let provider = Arc::new(crypto::ring::default_provider());
    let any = Arc::new(AnyServer(provider.signature_verification_algorithms));
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().map_err(StoreError::new)?;
    let config = match authorities {
        Some(file) => config.with_root_certificates(read_authorities(&file)?),
        None => config.dangerous().with_custom_certificate_verifier(any),
    };
    Ok((format!("{address}?{}", options.join("&")), MakeRustlsConnect::new(config.with_no_client_auth())))
}

fn read_authorities(file: &str) -> Result<RootCertStore, StoreError> {
    let unread = |why: &dyn std::fmt::Display| StoreError::new(format!("sslrootcert {file:?}: {why}"));
    let certificates = match file {
        "system" => rustls_native_certs::load_native_certs().certs,
        _ => CertificateDer::pem_file_iter(file).and_then(Iterator::collect).map_err(|why| unread(&why))?,
    };
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(certificates);
    if authorities.is_empty() { Err(unread(&"it has no certificate")) } else { Ok(authorities) }
}

/// Takes every certificate, and checks only that the server has its key.
#[derive(Debug)]
struct AnyServer(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
