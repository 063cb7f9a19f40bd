//! The socket address that a configuration makes a node bind.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use chinwag_protocol::{host, identity::NodeAddr};

use crate::config::{Config, ConfigError};

impl Config {
    /// The socket address to bind.
    ///
    /// # Errors
    /// [`ConfigError`] if the address is unknown, if other machines can reach it and the configuration is neither protected nor
    /// `insecure`, or if other nodes cannot use it and no other address is advertised.
    pub(crate) fn bind_address(&self) -> Result<SocketAddr, ConfigError> {
        let ip = self.ip.as_deref().unwrap_or(Config::DEFAULT_IP);
        let port = self.port.unwrap_or(Config::DEFAULT_PORT);
        let unknown = |why: String| ConfigError::UnknownHost { ip: ip.to_owned(), why };
        // `localhost` is 127.0.0.1, as it is when addresses are compared, even if a resolver prefers ::1
        let literal = if ip.contains('%') { None } else { host::canonical(ip).parse::<IpAddr>().ok() };
        let address = match literal {
            Some(ip) => SocketAddr::new(ip, port),
            None => {
                let mut found = (ip, port).to_socket_addrs().map_err(|why| unknown(why.to_string()))?;
                found.next().ok_or_else(|| unknown("it has no address".to_owned()))?
            }
        };
        if let Some(admitted) = self.admit.iter().find(|admitted| !admitted.is_loopback()) {
            return Err(ConfigError::Admit(*admitted));
        }
        if !address.ip().is_loopback() && !self.is_open() {
            return Err(ConfigError::NotLoopback(address.ip()));
        }
        if let Some(seed) = self.settings.membership.seeds.iter().find(|seed| seed.lacks_port())
            && port == 0
            && self.advertise.is_none()
        {
            return Err(ConfigError::Seed(
                seed.to_string(),
                "it needs a port, because this node picks its own".to_owned(),
            ));
        }
        match &self.advertise {
            Some(advertised) => advertised.check().map_err(ConfigError::Advertise)?,
            None if address.ip().to_canonical().is_unspecified() => {
                return Err(ConfigError::Unspecified { ip: address.ip(), port });
            }
            // the port is not known before it is bound
            None => NodeAddr::new(ip, port.max(1)).check().map_err(ConfigError::Advertise)?,
        }
        Ok(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    #[cfg(feature = "tls")]
    use crate::tls::TlsFiles;

    #[test]
    fn a_node_that_binds_every_address_needs_an_advertised_address() {
        let bound = |ip: &str, advertise: Option<NodeAddr>| {
            Config { ip: Some(ip.into()), port: Some(8080), advertise, insecure: true, ..Config::default() }
                .bind_address()
        };
        for ip in ["0.0.0.0", "::", "[::]", "::ffff:0.0.0.0", "0"] {
            let error = bound(ip, None).unwrap_err();
            assert!(matches!(error, ConfigError::Unspecified { .. }), "{ip}: {error}");
            assert!(error.to_string().contains("--advertise "), "{error}");
            assert!(bound(ip, Some(NodeAddr::new("192.0.2.1", 8080))).is_ok(), "{ip}");
        }
        for (ip, advertise, says) in [
            ("0.0.0.0", Some(NodeAddr::new("0.0.0.0", 8080)), "every address"),
            ("127.0.0.1", Some(NodeAddr::new("192.0.2.1", 0)), "port 0"),
            ("127.0.0.1", Some(NodeAddr::new("a b", 1)), "a b"),
            ("127.1", None, "four numbers"),
        ] {
            let error = bound(ip, advertise).unwrap_err().to_string();
            assert!(error.contains(says), "{ip}: {error}");
        }
    }

    #[test]
    fn localhost_binds_127_0_0_1() {
        let at =
            |ip: &str| Config { ip: Some(ip.into()), ..Config::default() }.bind_address().unwrap().ip().to_string();
        for (ip, bound) in [("localhost", "127.0.0.1"), ("LOCALHOST", "127.0.0.1"), ("[::1]", "::1"), ("0:0::1", "::1")]
        {
            assert_eq!(at(ip), bound, "{ip}");
        }
    }

    #[test]
    fn an_address_other_than_loopback_needs_insecure() {
        let at = |ip: &str, insecure| Config { ip: Some(ip.into()), insecure, ..Config::default() }.bind_address();
        assert!(at("127.0.0.1", false).is_ok() && at("::1", false).is_ok() && at("localhost", false).is_ok());
        std::assert_matches!(at("0.0.0.0", false), Err(ConfigError::NotLoopback(_)));
        assert!(at("192.0.2.1", true).is_ok());
        std::assert_matches!(at("999.1.1.1", true), Err(ConfigError::UnknownHost { .. }));
    }

    #[cfg(feature = "tls")]
    #[test]
    fn a_node_with_tls_binds_an_address_that_other_machines_reach() {
        let tls = Some(TlsFiles::new("node.pem", "node.key", "ca.pem"));
        let config = Config { ip: Some("192.0.2.1".into()), tls, ..Config::default() };
        assert!(config.bind_address().is_ok());
    }
}
