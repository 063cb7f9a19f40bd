//! The checks of a start, for a node that may be running.

use std::{
    io,
    net::{SocketAddr, TcpListener},
};

use chinwag_protocol::identity::NodeAddr;

use super::Builder;
use crate::{
    config::Config,
    data,
    replace::check_folder,
    serve::{StartError, not_bound},
};

impl Builder {
    /// Makes the checks of a start. It writes nothing and calls nobody, and accepts that a running node holds the ports and the folders.
    /// Returns the warning of a node that would start with a certificate that others refuse.
    #[doc(hidden)]
    pub async fn check(mut self) -> Result<Option<String>, StartError> {
        let config = &mut self.config;
        let address = config.bind_address()?;
        check_address(address)?;
        match config.health_port.take() {
            Some(port) if port == address.port() => return Err(StartError::PortTaken(address)),
            Some(port) => check_address(SocketAddr::new(address.ip(), port))?,
            None => {}
        }
        if let Some(folder) = config.store.take() {
            check_folder(&folder).map_err(|why| StartError::Store(folder, why))?;
        }
        let ip = config.ip.take().unwrap_or_else(|| Config::DEFAULT_IP.to_owned());
        let me = config.advertise.clone().unwrap_or_else(|| NodeAddr::new(ip, address.port()));
        if let Some(folder) = config.data_dir.take() {
            data::check(&folder, &me)?;
        }
        #[cfg(feature = "tls")]
        let warning = config.tls.as_ref().and_then(|files| crate::tls::Tls::open(files).ok()?.warning_for(&me));
        #[cfg(not(feature = "tls"))]
        let warning = None;
        // a node without seeds and folders, on a free port of loopback, makes all other checks
        config.port = Some(0);
        config.settings.membership.seeds.clear();
        self.seeds.clear();
        self.start().await?.stop().await;
        Ok(warning)
    }
}

fn check_address(address: SocketAddr) -> Result<(), StartError> {
    match TcpListener::bind(address) {
        Err(why) if why.kind() != io::ErrorKind::AddrInUse => Err(not_bound(address, why)),
        _ => Ok(()),
    }
}
