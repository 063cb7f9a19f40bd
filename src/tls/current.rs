//! What the files contain at present: [`Tls`].

use std::{
    fmt,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use chinwag_actors::{
    handle::NodeHandle,
    load::{Fill, is_expiring},
};
use chinwag_protocol::{identity::NodeAddr, sync::Mutex};
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{ParsedCertificate, WebPkiClientVerifier, danger::ClientCertVerifier},
    sign::{CertifiedKey, SingleCertAndKey},
    version::TLS13,
};

use super::{
    certificate,
    files::{Read3, Stamp, TlsError, TlsFiles},
    tickets::Tickets,
};

/// How often the files are checked for changes at most. They are checked for each new connection, and by [`Tls::watch`].
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a node checks its certificate and its files without a new connection.
const WATCH_INTERVAL: Duration = Duration::from_secs(10);

/// How often the log repeats that the certificate expires.
const REMINDER_INTERVAL: Duration = Duration::from_hours(1);

/// How long the hosts of a name may present certificates for the name. Joining takes a few requests.
const NAME_TRUST_TIME: Duration = Duration::from_secs(30);

/// The number of hosts of names that are remembered. A guess: a name has fewer.
const MAX_NAMED: usize = 256;

/// The certificate, the key and the authorities of a program. Clones share what was read.
#[derive(Clone)]
pub(crate) struct Tls(Arc<TlsState>);

struct TlsState {
    files: TlsFiles,
    uri: Option<Arc<str>>,
    loaded: Mutex<Loaded>,
    /// Hosts, the names that they were resolved from, and when.
    named: Mutex<Vec<(String, String, Instant)>>,
}

struct Loaded {
    credentials: Arc<TlsCredentials>,
    stamp: Stamp,
    looked: Instant,
    /// Why the files could not be used when they were last read.
    failure: Option<String>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // without what was read, which includes the private key
        f.debug_tuple("Tls").field(&self.0.files).finish()
    }
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    /// [`TlsError`], which names the file that cannot be used.
    pub(crate) fn open(files: &TlsFiles) -> Result<Tls, TlsError> {
        // it is taken first, so that a file that changes now is read again
        let stamp = files.stamp();
        let credentials = Arc::new(TlsCredentials::read(files)?);
        let loaded = Mutex::new(Loaded { credentials, stamp, looked: Instant::now(), failure: None });
        let uri = files.uri.as_deref().map(Arc::from);
        Ok(Tls(Arc::new(TlsState { files: files.clone(), uri, loaded, named: Mutex::default() })))
    }

    /// Records that a name stands for these hosts, so that the nodes there may have certificates for the name. A node joins through
    /// a name by calling one host after another.
    pub(crate) fn resolved(&self, name: &str, hosts: impl IntoIterator<Item = String>) {
        let mut named = self.0.named.lock();
        let now = Instant::now();
        named.retain(|(_, _, since)| now.saturating_duration_since(*since) < NAME_TRUST_TIME);
        for host in hosts {
            named.retain(|(other, _, _)| *other != host);
            if named.len() < MAX_NAMED {
                named.push((host, name.to_owned(), now));
            }
        }
    }

    /// Returns the name that a host was resolved from lately.
    pub(super) fn name_of(&self, host: &str) -> Option<String> {
        let named = self.0.named.lock();
        let (_, name, _) = named.iter().find(|(other, _, since)| other == host && since.elapsed() < NAME_TRUST_TIME)?;
        Some(name.clone())
    }

    /// The pattern of the URIs of nodes, if their certificates identify them that way.
    pub(super) fn uri(&self) -> Option<&Arc<str>> {
        self.0.uri.as_ref()
    }

    /// Returns what the files contain. If they have changed and cannot be used, it is what they contained before.
    pub(super) fn credentials(&self) -> Arc<TlsCredentials> {
        let mut loaded = self.0.loaded.lock();
        if loaded.looked.elapsed() >= MIN_CHECK_INTERVAL {
            loaded.looked = Instant::now();
            let stamp = self.0.files.stamp();
            // files can become usable without a change: a certificate becomes valid, or their permissions are corrected
            if stamp != loaded.stamp || loaded.failure.is_some() {
                loaded.stamp = stamp;
                match TlsCredentials::read(&self.0.files) {
                    Ok(credentials) => {
                        loaded.credentials = Arc::new(credentials);
                        loaded.failure = None;
                        log::info!(target: "chinwag::tls", "the files for TLS have changed, and new connections use them");
                    }
                    Err(why) => {
                        let why = why.to_string();
                        if loaded.failure.as_ref() != Some(&why) {
                            log::error!(
                                target: "chinwag::tls", cause:% = why;
                                "the files for TLS have changed and cannot be used, so the previous ones stay in use: {why}"
                            );
                        }
                        loaded.failure = Some(why);
                    }
                }
            }
        }
        loaded.credentials.clone()
    }

    /// Returns for how many seconds the certificate in use is still valid, out of those of its lifetime.
    pub(crate) fn validity(&self) -> Option<Fill> {
        let valid = self.credentials().valid.clone()?;
        let left = valid.end.saturating_sub(UnixTime::now().as_secs());
        let lifetime = valid.end.saturating_sub(valid.start);
        Some(Fill { held: left.min(lifetime), most: lifetime })
    }

    /// Logs that the certificate expires soon or has expired, until the node stops.
    pub(crate) async fn watch(self, node: NodeHandle) {
        let mut said: Option<(bool, Instant)> = None;
        while !node.is_stopping() {
            let left = self.validity().filter(|validity| is_expiring(*validity)).map(|validity| validity.held);
            let is_said =
                |left| said.is_some_and(|(expired, at)| expired == (left == 0) && at.elapsed() < REMINDER_INTERVAL);
            if let Some(left) = left.filter(|left| !is_said(*left)) {
                said = Some((left == 0, Instant::now()));
                let file = self.0.files.certificate.display();
                match left {
                    0 => {
                        log::error!(target: "chinwag::tls", "the certificate {file} has expired, and new connections fail; renew it")
                    }
                    left => {
                        log::warn!(target: "chinwag::tls", "the certificate {file} expires in {}; renew it", roughly(left))
                    }
                }
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }

    /// Says why other nodes will refuse this node, if its certificate is not for its address.
    pub(crate) fn warning_for(&self, me: &NodeAddr) -> Option<String> {
        let credentials = self.credentials();
        let (certificate, intermediates) = credentials.chain.split_first()?;
        let is_server = credentials.check_server(certificate, intermediates).map_err(|why| reason(&why));
        let checked =
            is_server.and_then(|()| certificate::check(certificate, me.ip(), me.port(), self.0.uri.as_deref()));
        let file = self.0.files.certificate.display();
        checked.err().map(|why| format!("other nodes will not connect to this node, {me}, because of {file}: {why}"))
    }
}

/// A number of seconds in the largest unit of which there are two.
fn roughly(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let (unit, name) = units.into_iter().find(|(unit, _)| seconds >= 2 * unit).unwrap_or((1, "s"));
    format!("{} {name}", seconds / unit)
}

/// Returns the seconds since 1970 in which all certificates of a chain are valid.
///
/// rustls shows these times only in its errors. A check at a time outside of them names the bound of one certificate, and the next
/// check is made at that bound.
fn valid_times(chain: &[CertificateDer<'_>], verifier: &dyn ClientCertVerifier) -> Option<Range<u64>> {
    use rustls::{CertificateError as Wrong, Error::InvalidCertificate};
    let (certificate, intermediates) = chain.split_first()?;
    let nearest_valid = |mut time: UnixTime| {
        for _ in 0..=chain.len() {
            time = match verifier.verify_client_cert(certificate, intermediates, time) {
                Ok(_) => return Some(time.as_secs()),
                Err(InvalidCertificate(Wrong::ExpiredContext { not_after, .. })) => not_after,
                Err(InvalidCertificate(Wrong::NotValidYetContext { not_before, .. })) => not_before,
                Err(_) => return None,
            };
        }
        None
    };
    let [earliest, latest] = [Duration::ZERO, Duration::MAX].map(UnixTime::since_unix_epoch);
    Some(nearest_valid(earliest)?..nearest_valid(latest)?)
}

/// What connections need.
pub(super) struct TlsCredentials {
    /// This program's certificate, and the intermediate ones.
    chain: Vec<CertificateDer<'static>>,
    /// When they are all valid, in seconds since 1970.
    valid: Option<Range<u64>>,
    pub server: Arc<ServerConfig>,
    /// It is cloned for each connection, which has tickets of its own.
    pub client: ClientConfig,
    pub tickets: Arc<Tickets>,
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<Signed>,
}

impl TlsCredentials {
    fn read(files: &TlsFiles) -> Result<TlsCredentials, TlsError> {
        let Read3 { chain, key, authorities } = files.read()?;
        let unusable = |path: &std::path::Path, why: &rustls::Error| TlsError::Unusable(path.to_owned(), reason(why));
        // It is deprecated because it has no key exchange that withstands quantum computers. The alternative is a much larger library
        // in C, which every user of this crate would have to build.
        #[allow(deprecated)]
        let provider = Arc::new(crypto::ring::default_provider());
        let mut roots = RootCertStore::empty();
        for authority in authorities {
            roots.add(authority).map_err(|why| unusable(&files.authorities, &why))?;
        }
        let roots = Arc::new(roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let clients = verifier.map_err(|why| TlsError::Unusable(files.authorities.clone(), why.to_string()))?;
        let servers = Arc::new(Signed { roots, algorithms: provider.signature_verification_algorithms });

        let own = CertifiedKey::from_der(chain.clone(), key, &provider).map_err(|why| match why {
            rustls::Error::InconsistentKeys(_) => {
                TlsError::OtherKey { key: files.key.clone(), certificate: files.certificate.clone() }
            }
            rustls::Error::InvalidCertificate(_) => unusable(&files.certificate, &why),
            why => TlsError::Unusable(
                files.key.clone(),
                format!("{why}; a key is RSA with 2,048 bits or more, P-256, P-384 or Ed25519"),
            ),
        })?;
        if let [certificate, intermediates @ ..] = &*chain {
            // nobody would accept it
            let checked = clients.verify_client_cert(certificate, intermediates, UnixTime::now());
            let authorities = format!("--tls-ca ({})", files.authorities.display());
            checked.map_err(|why| {
                TlsError::Unusable(files.certificate.clone(), reason(&why).replace("--tls-ca", &authorities))
            })?;
        }
        let own = Arc::new(SingleCertAndKey::from(own));

        let none = |why: rustls::Error| TlsError::Unusable(files.certificate.clone(), reason(&why));
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(none)?
            .with_client_cert_verifier(clients.clone())
            .with_cert_resolver(own.clone());
        server.ticketer = crypto::ring::Ticketer::new().map_err(none)?;
        // a client that resumes a session gets the ticket for the next one
        server.send_tls13_tickets = 1;
        // A server of rustls chooses P-384 whenever it is offered. That takes milliseconds for each connection, and gossip opens many.
        let mut quick = crypto::CryptoProvider::clone(&provider);
        quick.kx_groups.retain(|group| group.name() != rustls::NamedGroup::secp384r1);
        let client = ClientConfig::builder_with_provider(Arc::new(quick))
            .with_protocol_versions(&[&TLS13])
            .map_err(none)?
            .dangerous()
            .with_custom_certificate_verifier(servers.clone())
            .with_client_cert_resolver(own);
        let valid = valid_times(&chain, &*clients);
        Ok(TlsCredentials { chain, valid, server: Arc::new(server), client, tickets: Arc::default(), clients, servers })
    }

    /// Checks the certificate of a client. rustls does not do that when a session is resumed.
    pub(super) fn check_client(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        self.clients.verify_client_cert(certificate, intermediates, UnixTime::now()).map(drop)
    }

    /// Checks the certificate of a server. rustls does not do that when a session is resumed.
    pub(super) fn check_server(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        self.servers.check(certificate, intermediates, UnixTime::now())
    }
}

/// Returns why TLS failed, in the words of people who made the certificates.
pub(super) fn reason(why: &rustls::Error) -> String {
    use rustls::{AlertDescription as Alert, CertificateError as Wrong, Error};
    let known = match why {
        Error::InvalidCertificate(wrong) => match wrong {
            Wrong::Expired | Wrong::ExpiredContext { .. } => "the certificate has expired",
            Wrong::NotValidYet | Wrong::NotValidYetContext { .. } => "the certificate is not valid yet",
            // the second if an authority has the same name, as after a renewal
            Wrong::UnknownIssuer | Wrong::BadSignature => "no authority of --tls-ca has signed the certificate",
            Wrong::InvalidPurpose | Wrong::InvalidPurposeContext { .. } => {
                "the certificate's extended key usage does not allow this: a node needs serverAuth and clientAuth, and a tool clientAuth"
            }
            Wrong::Other(other) => match other.0.downcast_ref::<webpki::Error>() {
                Some(webpki::Error::CaUsedAsEndEntity) => {
                    "the certificate is that of an authority (CA:TRUE); let the authority sign another one with basicConstraints=CA:FALSE"
                }
                Some(webpki::Error::UnsupportedCertVersion) => {
                    "the certificate has no extensions (X.509 version 1); sign it with a subjectAltName, as with `openssl x509 -extfile`"
                }
                _ => return why.to_string(),
            },
            _ => return why.to_string(),
        },
        Error::NoCertificatesPresented => "it presented no certificate",
        // a client that has the wrong certificate learns it from these
        Error::AlertReceived(alert) => match alert {
            Alert::CertificateRequired => "it requires a certificate",
            Alert::CertificateExpired => "it refused this program's certificate, which has expired",
            Alert::UnknownCA | Alert::DecryptError => {
                "it refused this program's certificate, which no authority of its --tls-ca has signed"
            }
            Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate => {
                "it refused this program's certificate"
            }
            _ => return why.to_string(),
        },
        Error::InvalidMessage(_) => "it does not speak TLS",
        _ => return why.to_string(),
    };
    known.to_owned()
}

/// Accepts the certificates of servers that an authority has signed, whatever they are for. The names are compared after the
/// handshake, because there are kinds of names that rustls does not compare.
#[derive(Debug)]
struct Signed {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Signed {
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, self.algorithms.all)
    }
}

impl ServerCertVerifier for Signed {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(certificate, intermediates, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("only TLS 1.3 is spoken".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
