//! TLS as libpq has it, with the same library.
//!
//! | `sslmode` | encrypts | checks the authority | checks the host's name |
//! |---|---|---|---|
//! | `allow` | if the server insists | if there is a file of authorities | no |
//! | `prefer`, the default | if the server can | if there is such a file | no |
//! | `require` | always | if there is such a file | no |
//! | `verify-ca` | always | against that file | no |
//! | `verify-full` | always | against that file | yes |
//!
//! Without a file, the last two check the name, and the authorities of the system. libpq refuses such a URL.

use std::{
    error::Error,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use chinwag::actors::extension::Mutex;
use openssl::{
    nid::Nid,
    pkey::PKey,
    ssl::{SslConnector, SslConnectorBuilder, SslFiletype, SslMethod, SslVerifyMode, SslVersion},
    x509::{
        X509, X509Ref,
        store::{X509Lookup, X509StoreBuilder},
        verify::X509VerifyFlags,
    },
};
use postgres_openssl::{MakeTlsConnector, set_postgresql_alpn};
use tokio_postgres::config::{SslMode, SslNegotiation};

use super::url::{Options, invalid};
use crate::store::backend::StoreError;

/// `X509_V_ERR_IP_ADDRESS_MISMATCH` of OpenSSL.
const ADDRESS_MISMATCH: i32 = 64;

pub(super) struct Tls {
    /// What to try first, and what if the server refuses that.
    pub modes: (SslMode, Option<SslMode>),
    pub negotiation: SslNegotiation,
    checks_name: bool,
    sends_name: bool,
    versions: [Option<SslVersion>; 2],
    authorities: Option<PathBuf>,
    revoked: Option<PathBuf>,
    revoked_folder: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    password: String,
    /// The connector, and when its files were changed. Certificates are renewed while hosts run.
    made: Mutex<Option<(Vec<Option<SystemTime>>, SslConnector)>>,
}

fn of_file<T, E: std::fmt::Display>(option: &str, file: &Path, read: Result<T, E>) -> Result<T, StoreError> {
    read.map_err(|why| StoreError::new(format!("{option} {file:?}: {why}")))
}

impl Tls {
    pub(super) fn take(options: &mut Options) -> Result<Tls, StoreError> {
        let mode = options.one_of("sslmode", &["disable", "allow", "prefer", "require", "verify-ca", "verify-full"])?;
        let named = options.take("sslrootcert");
        let is_system = named.as_deref() == Some("system");
        let mode = if is_system && mode != Some("disable") { "verify-full" } else { mode.unwrap_or("prefer") };
        let folder = options.home.as_ref().map(|home| home.join(".postgresql"));
        let file = |named: Option<String>, default: &str| {
            named.map(PathBuf::from).or(folder.as_ref().map(|folder| folder.join(default)).filter(|file| file.exists()))
        };
        let modes = match mode {
            "disable" => (SslMode::Disable, None),
            "allow" => (SslMode::Disable, Some(SslMode::Require)),
            // whoever names authorities does not mean to go on in the clear when the check fails
            "prefer" => (SslMode::Prefer, named.is_none().then_some(SslMode::Disable)),
            _ => (SslMode::Require, None),
        };
        let is_direct = options.one_of("sslnegotiation", &["postgres", "direct"])? == Some("direct");
        if is_direct && modes.0 != SslMode::Require {
            return Err(invalid("sslmode", "require or stricter with sslnegotiation=direct"));
        }
        options.one_of("sslcompression", &["0"])?;
        let sends_certificate = options.one_of("sslcertmode", &["disable", "allow"])? != Some("disable");
        let mut version = |name| {
            Ok::<_, StoreError>(options.one_of(name, &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"])?.map(|version| {
                match version {
                    "TLSv1" => SslVersion::TLS1,
                    "TLSv1.1" => SslVersion::TLS1_1,
                    "TLSv1.2" => SslVersion::TLS1_2,
                    _ => SslVersion::TLS1_3,
                }
            }))
        };
        let versions =
            [version("ssl_min_protocol_version")?.or(Some(SslVersion::TLS1_2)), version("ssl_max_protocol_version")?];
        let authorities = if is_system { None } else { file(named, "root.crt") };
        let sends_name = options.one_of("sslsni", &["0", "1"])? != Some("0");
        let revoked = file(options.take("sslcrl"), "root.crl");
        let revoked_folder = options.take("sslcrldir").map(PathBuf::from);
        let certificate = file(options.take("sslcert"), "postgresql.crt");
        let tls = Tls {
            modes,
            negotiation: if is_direct { SslNegotiation::Direct } else { SslNegotiation::Postgres },
            checks_name: mode == "verify-full" || mode == "verify-ca" && authorities.is_none(),
            sends_name,
            versions,
            authorities,
            revoked,
            revoked_folder,
            certificate: if sends_certificate { certificate } else { None },
            key: file(options.take("sslkey"), "postgresql.key"),
            password: options.take("sslpassword").unwrap_or_default(),
            made: Mutex::default(),
        };
        Ok(tls)
    }

    fn verify_mode(&self) -> SslVerifyMode {
        if self.checks_name || self.authorities.is_some() { SslVerifyMode::PEER } else { SslVerifyMode::NONE }
    }

    pub(super) fn connector(&self) -> Result<MakeTlsConnector, StoreError> {
        let files = [&self.authorities, &self.revoked, &self.certificate, &self.key];
        let times: Vec<_> = files.iter().map(|file| file.as_ref()?.metadata().ok()?.modified().ok()).collect();
        let mut made = self.made.lock();
        let connector = match made.as_ref().filter(|(known, _)| *known == times) {
            Some((_, connector)) => connector.clone(),
            None => made.insert((times, self.build().map_err(StoreError::new)?)).1.clone(),
        };
        let mut connector = MakeTlsConnector::new(connector);
        let mode = self.verify_mode();
        let checks_name = self.checks_name;
        let sends_name = self.sends_name;
        connector.set_callback(move |config, host| {
            config.set_verify_hostname(checks_name);
            config.set_use_server_name_indication(sends_name);
            let host = host.to_owned();
            config.set_verify_callback(mode, move |is_valid, chain| {
                let is_named = || chain.current_cert().is_some_and(|certificate| names_address(certificate, &host));
                is_valid || chain.error().as_raw() == ADDRESS_MISMATCH && is_named()
            });
            Ok(())
        });
        Ok(connector)
    }

    fn build(&self) -> Result<SslConnector, Box<dyn Error>> {
        let mut builder = SslConnector::builder(SslMethod::tls_client())?;
        builder.set_min_proto_version(self.versions[0])?;
        builder.set_max_proto_version(self.versions[1])?;
        set_postgresql_alpn(&mut builder)?;
        if self.modes != (SslMode::Disable, None) {
            self.add_authorities(&mut builder)?;
            self.add_certificate(&mut builder)?;
        }
        Ok(builder.build())
    }

    fn add_authorities(&self, builder: &mut SslConnectorBuilder) -> Result<(), Box<dyn Error>> {
        if let Some(file) = &self.authorities {
            let certificates = X509::stack_from_pem(&of_file("sslrootcert", file, fs::read(file))?).unwrap_or_default();
            of_file("sslrootcert", file, certificates.first().ok_or("it has no certificate"))?;
            let mut store = X509StoreBuilder::new()?;
            certificates.into_iter().try_for_each(|certificate| store.add_cert(certificate))?;
            builder.set_cert_store(store.build());
        }
        let store = builder.cert_store_mut();
        if let Some(file) = &self.revoked {
            // the library panics for a name with a NUL
            of_file("sslcrl", file, file.metadata())?;
            of_file("sslcrl", file, store.add_lookup(X509Lookup::file())?.load_crl_file(file, SslFiletype::PEM))?;
        }
        if let Some(folder) = &self.revoked_folder {
            of_file("sslcrldir", folder, folder.metadata())?;
            store.add_lookup(X509Lookup::hash_dir())?.add_dir(&folder.to_string_lossy(), SslFiletype::PEM)?;
        }
        if self.revoked.is_some() || self.revoked_folder.is_some() {
            store.set_flags(X509VerifyFlags::CRL_CHECK | X509VerifyFlags::CRL_CHECK_ALL)?;
        }
        Ok(())
    }

    fn add_certificate(&self, builder: &mut SslConnectorBuilder) -> Result<(), Box<dyn Error>> {
        let Some(file) = &self.certificate else { return Ok(()) };
        of_file("sslcert", file, file.metadata())?;
        of_file("sslcert", file, builder.set_certificate_chain_file(file))?;
        let file = self.key.as_ref().ok_or("sslcert needs sslkey")?;
        let bytes = of_file("sslkey", file, fs::read(file))?;
        of_file("sslkey", file, chinwag::tools::check_secret_file(file))?;
        // without a callback, OpenSSL would ask for a password at the terminal
        let key = PKey::private_key_from_pem_callback(&bytes, |room| {
            let length = self.password.len().min(room.len());
            room[..length].copy_from_slice(&self.password.as_bytes()[..length]);
            Ok(length)
        });
        let key = of_file("sslkey", file, key.or_else(|why| PKey::private_key_from_der(&bytes).map_err(|_| why)))?;
        Ok(of_file("sslkey", file, builder.set_private_key(&key).and_then(|()| builder.check_private_key()))?)
    }
}

/// Whether a certificate has an IP address where a name belongs, which libpq takes and OpenSSL does not.
fn names_address(certificate: &X509Ref, address: &str) -> bool {
    let names = certificate.subject_alt_names();
    let common = certificate.subject_name().entries_by_nid(Nid::COMMONNAME).next();
    names.iter().flatten().any(|name| name.dnsname() == Some(address))
        || names.iter().flatten().all(|name| name.ipaddress().is_none())
            && common.is_some_and(|name| name.data().as_slice() == address.as_bytes())
}
