//! The program at the other end of a connection, as its certificate identifies it.

use std::{
    cell::RefCell,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    rc::Rc,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use chinwag_protocol::{
    call::{Client, Rights},
    identity::NodeAddr,
};
use tokio_rustls::rustls::{self, pki_types::CertificateDer};
use webpki::EndEntityCert;

use super::{
    certificate,
    current::{Tls, TlsCredentials, reason},
};
use crate::http::identity::{Identity, SpeaksAs};

/// For how long a check of a certificate counts while the files stay the same. A check takes about as long as ten calls.
const CHECK_VALIDITY: Duration = Duration::from_secs(5);

/// Checks the certificate of a client or of a server, with the intermediate ones.
type Check = fn(&TlsCredentials, &CertificateDer<'_>, &[CertificateDer<'_>]) -> Result<(), rustls::Error>;

#[derive(Debug)]
struct Peer {
    tls: Tls,
    certificate: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    check: Check,
    client: Client,
    rights: Rights,
    /// What the files contained when the connection was opened.
    opened_with: Weak<TlsCredentials>,
    /// What the files contained at the last check that has passed, and the time of that check.
    checked: RefCell<(Weak<TlsCredentials>, Instant)>,
    /// The node as which the peer spoke last. Most peers are one node, which need not be compared with the certificate again.
    spoke_as: RefCell<Option<(String, u16)>>,
}

impl Tls {
    /// Returns the program whose chain of certificates has just passed `check` with these credentials.
    pub(super) fn peer(
        &self,
        chain: &[CertificateDer<'static>],
        credentials: &Arc<TlsCredentials>,
        check: Check,
    ) -> Option<Identity> {
        let (certificate, intermediates) = chain.split_first()?;
        let mut hasher = DefaultHasher::new();
        certificate.hash(&mut hasher);
        Some(Rc::new(Peer {
            tls: self.clone(),
            certificate: certificate.clone(),
            intermediates: intermediates.to_vec(),
            check,
            client: Client::identified(hasher.finish()),
            rights: EndEntityCert::try_from(certificate).map_or(Rights::READ, |read| certificate::rights(&read)),
            opened_with: Arc::downgrade(credentials),
            checked: RefCell::new((Arc::downgrade(credentials), Instant::now())),
            spoke_as: RefCell::default(),
        }))
    }
}

impl SpeaksAs for Peer {
    fn check_speaks_as(&self, node: &NodeAddr) -> Result<(), String> {
        let mut spoke_as = self.spoke_as.borrow_mut();
        if spoke_as.as_ref().is_some_and(|(host, port)| host == node.ip() && *port == node.port()) {
            return Ok(());
        }
        certificate::check(&self.certificate, node.ip(), node.port(), self.tls.uri().map(|uri| &**uri))?;
        *spoke_as = Some((node.ip().to_owned(), node.port()));
        Ok(())
    }

    fn client(&self) -> Client {
        self.client
    }

    fn rights(&self) -> Rights {
        self.rights
    }

    fn check_valid(&self) -> Result<(), String> {
        let credentials = self.tls.credentials();
        let mut checked = self.checked.borrow_mut();
        if checked.0.as_ptr() != Arc::as_ptr(&credentials) || checked.1.elapsed() >= CHECK_VALIDITY {
            (self.check)(&credentials, &self.certificate, &self.intermediates).map_err(|why| reason(&why))?;
            *checked = (Arc::downgrade(&credentials), Instant::now());
        }
        Ok(())
    }

    fn is_outdated(&self) -> bool {
        self.check_valid().is_err() || !self.checked.borrow().0.ptr_eq(&self.opened_with)
    }
}
