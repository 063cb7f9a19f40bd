//! Which nodes a certificate is for, and which rights it gives.

use chinwag_protocol::{call::Rights, host};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use webpki::EndEntityCert;

/// The most names of a certificate that an error shows.
const MAX_SHOWN_NAMES: usize = 8;

/// Checks that a certificate is for the node at this host and port. `uri` is the pattern of the URIs of nodes, if they are
/// identified that way.
///
/// # Errors
/// A sentence that names the hosts or nodes for which the certificate is valid.
pub(super) fn check(certificate: &CertificateDer<'_>, host: &str, port: u16, uri: Option<&str>) -> Result<(), String> {
    let read = EndEntityCert::try_from(certificate).map_err(|why| format!("its certificate cannot be read: {why}"))?;
    if rights(&read) != Rights::ALL {
        return Err(format!("its certificate is for a tool or a reader ({}), and not for a node", names(&read)));
    }
    let mut spellings = spellings(host);
    let expected = match uri {
        None => {
            let is_valid = |host: String| {
                ServerName::try_from(host).is_ok_and(|name| read.verify_is_valid_for_subject_name(&name).is_ok())
            };
            if spellings.any(is_valid) {
                return Ok(());
            }
            host.to_owned()
        }
        Some(pattern) => {
            let of = |host: &str| pattern.replace("{host}", host).replace("{port}", &port.to_string());
            if spellings.any(|host| read.valid_uri_names().any(|name| name == of(&host))) {
                return Ok(());
            }
            of(&host::canonical(host))
        }
    };
    Err(format!("its certificate is for {}, and not for {expected}", names(&read)))
}

/// Returns the rights that a certificate gives: those of a node, unless the path of one of its URIs names another role.
pub(super) fn rights(certificate: &EndEntityCert<'_>) -> Rights {
    // the path follows `scheme:`, an empty part, and the authority
    let segments = certificate.valid_uri_names().flat_map(|uri| uri.split('/').skip(3));
    segments.fold(Rights::ALL, |rights, segment| match segment {
        "chinwag-tool" => rights.and(Rights::TOOL),
        "chinwag-reader" => Rights::READ,
        _ => rights,
    })
}

/// Returns the spellings of a host that a certificate can have: the given one, the canonical one, and `localhost`.
fn spellings(host: &str) -> impl Iterator<Item = String> {
    let canonical = host::canonical(host).into_owned();
    let localhost = (canonical == host::LOCALHOST.to_string()).then(|| "localhost".to_owned());
    let given = (canonical != host).then(|| host.to_owned());
    [Some(canonical), given, localhost].into_iter().flatten()
}

/// Returns the names of a certificate, for an error.
fn names(certificate: &EndEntityCert<'_>) -> String {
    // an address that no certificate has makes webpki say which addresses this one has
    let nobody = ServerName::from(std::net::Ipv4Addr::UNSPECIFIED);
    let presented = match certificate.verify_is_valid_for_subject_name(&nobody) {
        Err(webpki::Error::CertNotValidForName(context)) => context.presented,
        _ => Vec::new(),
    };
    let uris = certificate.valid_uri_names().map(ToOwned::to_owned);
    // webpki shows the kind of each name: DnsName("a.example"), IpAddress(10.0.0.7)
    let bare = presented.iter().filter(|name| !name.starts_with("Uni")).map(|name| {
        let inner = name.split_once('(').map_or(name.as_str(), |(_, inner)| inner.trim_end_matches(')'));
        inner.trim_matches('"').to_owned()
    });
    let mut names: Vec<String> = bare.chain(uris).take(MAX_SHOWN_NAMES + 1).collect();
    if names.len() > MAX_SHOWN_NAMES {
        names[MAX_SHOWN_NAMES] = "others".to_owned();
    }
    if names.is_empty() { "no host".to_owned() } else { names.join(", ") }
}
