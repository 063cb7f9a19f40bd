//! The files that say who a node is and whom it trusts: [`TlsFiles`].

use std::{
    ffi::OsString,
    fs::File,
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use tokio_rustls::rustls::pki_types::{
    CertificateDer, PrivateKeyDer,
    pem::{self, PemObject},
};

use crate::{private::check_secret_file, text::read_lossy};

/// The size limit of a file, in bytes. A bundle of all public authorities has 200 kB.
const MAX_FILE: u64 = 1 << 20;

/// The files for mutual TLS, in PEM form. They are read again when they change. A private key that every user can read is refused.
///
/// A certificate gives the rights of a node, unless it has a URI with the segment `chinwag-tool` or `chinwag-reader` in its path, such
/// as `spiffe://kitchen/chinwag-reader/grafana`. It then gives those of a tool or a reader.
///
/// ```no_run
/// use chinwag::{Node, TlsFiles};
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let files = TlsFiles::new("node.pem", "node.key", "ca.pem");
/// let node = Node::builder().ip("10.0.0.7").tls(files).start().await?;
/// # node.stop().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pub(super) authorities: PathBuf,
    pub(super) uri: Option<String>,
}

impl TlsFiles {
    /// Names the file with this program's certificate, followed by the intermediate ones if there are any; the file with its private
    /// key; and the file with the certificates of the authorities that sign those of other nodes and tools.
    ///
    /// ```
    /// let files = chinwag::TlsFiles::new("node.pem", "node.key", "authorities.pem");
    /// ```
    pub fn new(certificate: impl Into<PathBuf>, key: impl Into<PathBuf>, authorities: impl Into<PathBuf>) -> TlsFiles {
        TlsFiles { certificate: certificate.into(), key: key.into(), authorities: authorities.into(), uri: None }
    }

    /// Identifies nodes by a URI in their certificates, instead of their hosts. In the pattern, `{host}` and `{port}` stand for the
    /// address of a node: `spiffe://kitchen/{host}/{port}`. A pattern without them is the URI of all nodes, which are then not told
    /// apart.
    ///
    /// ```
    /// use chinwag::TlsFiles;
    /// let files = TlsFiles::new("node.pem", "node.key", "authorities.pem").uri("spiffe://kitchen/{host}/{port}");
    /// ```
    #[must_use]
    pub fn uri(self, pattern: impl Into<String>) -> TlsFiles {
        TlsFiles { uri: Some(pattern.into()), ..self }
    }

    /// Returns the arguments with which the program `chinwag` uses the same files.
    pub(crate) fn arguments(&self) -> impl Iterator<Item = OsString> {
        let files = [("--tls-cert", &self.certificate), ("--tls-key", &self.key), ("--tls-ca", &self.authorities)];
        let files = files.map(|(name, path)| [name.into(), path.into()]);
        files.into_iter().chain(self.uri.as_ref().map(|uri| ["--tls-uri".into(), uri.into()])).flatten()
    }

    /// Reads the files.
    pub(super) fn read(&self) -> Result<Read3, TlsError> {
        if let Some(pattern) = self.uri.as_ref().filter(|pattern| !is_pattern(pattern)) {
            return Err(TlsError::Uri(pattern.chars().take(80).collect()));
        }
        let text = contents(&self.key)?;
        let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|why| match (instead(&text), why) {
            (Some(found), _) => TlsError::Unusable(
                self.key.clone(),
                format!("it contains no private key in PEM form that can be used, but {found}"),
            ),
            (None, pem::Error::NoItemsFound) => TlsError::NoKey(self.key.clone()),
            (None, why) => malformed(&self.key, &why),
        })?;
        check_secret_file(&self.key).map_err(|why| TlsError::Unusable(self.key.clone(), why.to_string()))?;
        Ok(Read3 { chain: certificates(&self.certificate)?, key, authorities: certificates(&self.authorities)? })
    }

    /// Returns what changes when a file is replaced.
    pub(super) fn stamp(&self) -> Stamp {
        [&self.certificate, &self.key, &self.authorities].map(|path| {
            let metadata = path.metadata().ok()?;
            Some((metadata.modified().ok()?, metadata.len()))
        })
    }
}

/// When each file was written, and its length. `None` for a file that is missing.
pub(super) type Stamp = [Option<(SystemTime, u64)>; 3];

/// The contents of the files.
pub(super) struct Read3 {
    /// The certificate, and the intermediate ones.
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
    pub authorities: Vec<CertificateDer<'static>>,
}

/// Returns whether a pattern is a URI whose braces are all placeholders.
fn is_pattern(pattern: &str) -> bool {
    let rest = pattern.replace("{host}", "").replace("{port}", "");
    pattern.contains("://") && !rest.contains(['{', '}']) && rest.bytes().all(|byte| byte.is_ascii_graphic())
}

fn contents(path: &Path) -> Result<String, TlsError> {
    File::open(path).and_then(|file| read_lossy(file, MAX_FILE)).map_err(|why| TlsError::Unread(path.to_owned(), why))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = contents(path)?;
    let read: Result<Vec<_>, pem::Error> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match read {
        Ok(certificates) if certificates.is_empty() => Err(match instead(&text) {
            Some(found) => {
                TlsError::Unusable(path.to_owned(), format!("it contains no certificate in PEM form, but {found}"))
            }
            None => TlsError::NoCertificate(path.to_owned()),
        }),
        Ok(certificates) => Ok(certificates),
        Err(why) => Err(malformed(path, &why)),
    }
}

/// Says what a file contains in place of what was expected, if the error for a missing key or certificate would not lead to the cause.
fn instead(file: &str) -> Option<&'static str> {
    // DER begins with 0x30 and a length. The short lengths are those of keys, and the first byte of a long one is not UTF-8.
    const DER: [&str; 4] = ["\x30\x2e", "\x30\x41", "\x30\x77", "\x30\u{fffd}"];
    if file.contains("BEGIN ENCRYPTED PRIVATE KEY") || file.contains("Proc-Type: 4,ENCRYPTED") {
        Some("a key that is encrypted with a password; `openssl pkey -in FILE -out NEW` writes it without one")
    } else if file.contains("CERTIFICATE REQUEST-----") {
        Some("a request for a certificate, which an authority has yet to sign")
    } else if file.contains("BEGIN OPENSSH PRIVATE KEY") {
        Some("a key of OpenSSH; `openssl genpkey` makes one for TLS")
    } else if DER.iter().any(|start| file.starts_with(start)) {
        Some("DER or PKCS #12, which `openssl x509`, `openssl pkey` and `openssl pkcs12` convert")
    } else {
        None
    }
}

fn malformed(path: &Path, why: &pem::Error) -> TlsError {
    TlsError::Unusable(path.to_owned(), format!("it is not in PEM form ({why})"))
}

/// Why files for TLS cannot be used.
///
/// ```
/// use chinwag::{Node, StartError, TlsError, TlsFiles};
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let missing = TlsFiles::new("/no/such/file", "/no/such/file", "/no/such/file");
/// let error = Node::builder().port(0).tls(missing).start().await.unwrap_err();
/// assert!(matches!(error, StartError::Tls(TlsError::Unread(..))));
/// # });
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {1}", path = .0.display())]
    Unread(PathBuf, #[source] io::Error),
    /// A file that is to contain certificates contains none.
    #[error("{} contains no certificate in PEM form", .0.display())]
    NoCertificate(PathBuf),
    /// A file that is to contain a private key contains none.
    #[error("{} contains no private key in PEM form", .0.display())]
    NoKey(PathBuf),
    /// The key belongs to another certificate.
    #[error("the private key {} does not belong to the certificate {}", .key.display(), .certificate.display())]
    OtherKey {
        /// The file with the key.
        key: PathBuf,
        /// The file with the certificate.
        certificate: PathBuf,
    },
    /// The content of a file cannot be used. The text says why: for example, the certificate has expired.
    #[error("cannot use {path}: {1}", path = .0.display())]
    Unusable(PathBuf, String),
    /// The pattern for the URIs of nodes is malformed.
    #[error("not the URI of nodes, such as spiffe://kitchen/{{host}}/{{port}}: {0:?}")]
    Uri(String),
}
