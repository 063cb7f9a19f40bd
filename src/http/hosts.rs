//! Requests that a web page can make a browser send.
//!
//! The `Host` of a request must be one of the node's own addresses, localhost, or a name that its owner allows. Otherwise a web page,
//! which can make a browser send requests under any name, could control a node. For the same reason, the `Origin` that a browser
//! states must be the `Host`, or one that the owner admits (`pages.rs`).

use std::{borrow::Cow, net::IpAddr};

use actix_web::http::{StatusCode, header::HeaderValue};
use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    host,
    identity::NodeAddr,
};

use super::{pages::Origins, request::Head, stated::Stated};

/// The names by which a node is known.
#[derive(Clone, Debug)]
pub(crate) struct Hosts {
    names: Vec<String>,
    any_address: bool,
    /// The header of most requests, if it names the node: the node's own address, which needs no parser.
    usual: Option<String>,
    pub origins: Origins,
}

impl Hosts {
    /// The node's names, in canonical form, and whether the node is bound to every address. It then also answers under any IP address,
    /// but under no other names, because anyone can point a name to the node.
    pub(crate) fn new(names: Vec<String>, any_address: bool, usual: String) -> Hosts {
        let mut hosts = Hosts { names, any_address, usual: None, origins: Origins::default() };
        hosts.usual = Some(usual).filter(|usual| hosts.is_name(usual));
        hosts
    }

    /// Whether a `Host` header names the node.
    pub(super) fn admits(&self, header: &str) -> bool {
        self.usual.as_deref() == Some(header) || self.is_name(header)
    }

    /// Whether a request is like most: it names the node by its own address, and says nothing of a page.
    fn is_usual(&self, request: Head<'_>, stated: &Stated<'_>) -> bool {
        let of_page = stated.origin.first.or(stated.fetch_site.first).is_some() || request.uri().authority().is_some();
        let host = self.usual.as_deref().unwrap_or_default().as_bytes();
        !of_page && !stated.host.repeated && !host.is_empty() && stated.host.bytes() == host
    }

    /// Whether a header is a name of the node with or without a port, and nothing else.
    fn is_name(&self, header: &str) -> bool {
        let Some(name) = host::of_authority(header).map(host::canonical) else { return false };
        // every address of a machine (`0.0.0.0`) leads to the node, too, and no program calls a node by it
        self.names.iter().any(|own| *own == name && !is_unspecified(own))
            || name
                .parse::<IpAddr>()
                .is_ok_and(|address| address.is_loopback() || (self.any_address && !address.is_unspecified()))
    }
}

fn is_unspecified(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Checks whether a web page may have made a browser send a request, and returns why it is refused: it names another host than
/// this node, or comes from another site than the node's own. The headers of proxies (`Forwarded`, `X-Forwarded-Host`) admit
/// nothing here, because anyone can send them.
pub(super) fn from_browser(
    request: Head<'_>,
    stated: &Stated<'_>,
    hosts: &Hosts,
    node: &NodeAddr,
) -> Option<(StatusCode, CallError)> {
    let bad = |why: &str| CallError::new(ErrorKind::BadCall, why);
    if hosts.is_usual(request, stated) {
        return None;
    }
    let host = stated.host.lossy();
    if stated.host.repeated {
        // nobody can tell which of them a proxy or a browser meant
        return Some((StatusCode::BAD_REQUEST, bad("the request has more than one Host header")));
    }
    // a request line can name a host, too (`PUT http://HOST/…`), which then counts more than the header
    let authority = request.uri().authority().map(|authority| Cow::Borrowed(authority.as_str()));
    for (place, name) in [("Host header", &host), ("request line", &authority)] {
        if let Some(name) = name.as_ref().filter(|name| !hosts.admits(name)) {
            let shown: String = name.chars().take(64).collect();
            let message =
                format!("the {place} names {shown:?}, which is not this node ({node}); --allow-host adds a name");
            return Some((StatusCode::FORBIDDEN, bad(&message).with_code(ErrorCode::Misdirected)));
        }
    }
    (is_of_another_site(stated, host.or(authority).as_deref()) && hosts.origins.of(request).is_none()).then(|| {
        let message =
            "the request comes from a web page of another site, which may make no calls; --allow-origin admits one";
        (StatusCode::FORBIDDEN, bad(message))
    })
}

/// Whether a web page of another site made a browser send the request. Browsers state the origin of a page, and programs state
/// none. A server without CORS is asked for permission first and does not give it, but an application that hosts a node may
/// allow all sites to use its own routes.
///
/// A browser sends no `Origin` with some `GET`s, but says in `Sec-Fetch-Site` where they come from.
pub(super) fn is_of_another_site(stated: &Stated<'_>, host: Option<&str>) -> bool {
    let site = stated.fetch_site.first.map(HeaderValue::as_bytes);
    if site.is_some_and(|site| site != b"same-origin" && site != b"none") {
        return true;
    }
    let Some(origin) = stated.origin.first else { return false };
    let authority = origin.to_str().ok().and_then(|origin| origin.split_once("://")).map(|(_, authority)| authority);
    !authority.zip(host).is_some_and(|(origin, host)| origin.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_requests_under_the_nodes_own_names_are_admitted() {
        let hosts = Hosts::new(vec!["127.0.0.1".into(), "node.example".into()], false, "127.0.0.1:80".to_owned());
        for host in [
            "[::ffff:127.0.0.1]:80",
            "127.0.0.1:8080",
            "localhost",
            "LOCALHOST:9",
            "[::1]:80",
            "node.example:1",
            "127.0.0.1",
        ] {
            assert!(hosts.admits(host), "{host}");
        }
        for host in ["evil.example", "evil.example:8080", "localhost.evil.example", "10.0.0.1", "", "[fe80::1]:1"] {
            assert!(!hosts.admits(host), "{host}");
        }
        // a valid name with something before or after it is not admitted
        for host in [
            "[::1]evil.example",
            "[::1]:80evil.example",
            "[::1",
            "::1",
            "localhost:evil",
            "localhost:80:evil",
            "localhost:65536",
            "evil@localhost",
            "localhost@evil.example",
            "localhost/evil",
            "localhost,evil.example",
            "localhost evil.example",
            "node.example:",
            "[127.0.0.1]",
        ] {
            assert_eq!(hosts.admits(host), host == "node.example:", "{host}");
        }
        let named = Hosts::new(vec!["fd00:9::1".into(), "host2".into()], false, "127.0.0.1:80".to_owned());
        for host in ["[fd00:9:0:0::1]:80", "[FD00:9::1]", "HOST2", "host2.:80"] {
            assert!(named.admits(host), "{host}");
        }
        let anywhere = Hosts::new(Vec::new(), true, "127.0.0.1:80".to_owned());
        assert!(anywhere.admits("10.0.0.1:80") && !anywhere.admits("0.0.0.0:80") && !anywhere.admits("[::]:80"));
        assert!(!anywhere.admits("evil.example:80"));
    }
}
