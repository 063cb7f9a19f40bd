//! The start of the node that a [`Builder`] describes.

use chinwag_actors::{
    handle::NodeHandle,
    node::blueprint::{Blueprint, Describe, ENTRY, FirstOffers, enter_groups},
};
use chinwag_protocol::{
    auth::{KeyRole, Keyring},
    identity::NodeAddr,
};
use futures_util::future::BoxFuture;

use super::{Builder, OnStart};
use crate::{
    config::ConfigError,
    embedded::{self, WorkerNode},
    http::kept::Report,
    keys::SecretError,
    node::Node,
    serve::{self, Setup, StartError},
};

impl Builder {
    /// Binds the socket, starts the actors, and waits until the node listens. The node has threads and runtimes of its
    /// own, so any tokio runtime can start it, also beside other actix servers.
    ///
    /// The node stops when the runtime that started it ends. It says farewell as it does after [`Node::stop`], and the end
    /// of the runtime waits for the node, for 3.5 s at most.
    ///
    /// # Errors
    /// [`StartError`], which quotes the value that the node cannot start with.
    ///
    /// ```
    /// use chinwag::{Node, StartError};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).start().await?;
    /// let taken = Node::builder().port(node.addr().port()).start().await.unwrap_err();
    /// assert!(taken.to_string().contains("is taken"), "{taken}");
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn start(self) -> Result<Node, StartError> {
        self.start_boxed().await
    }

    /// Boxes the future, so that it is compiled once, in this crate. An `async fn` is compiled in every program that awaits it.
    fn start_boxed(self) -> BoxFuture<'static, Result<Node, StartError>> {
        Box::pin(self.start_with(Report::new(NodeHandle::connection_closed)))
    }

    /// Prepares a node that an application serves, whose actors run on the first worker that serves it. With one worker, a call
    /// then crosses no thread. Calls that arrive at other workers cross to the first and back. The node ends with that worker, and
    /// still says farewell.
    ///
    /// Everything else is as with [`start`](Builder::start). The [`mounted`](Builder::mounted) address is required, and
    /// [`on_start`](Builder::on_start) is not called.
    ///
    /// # Errors
    /// [`StartError`], which quotes the value that the node cannot start with.
    ///
    /// ```
    /// use actix_web::{App, HttpServer};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    /// let address = listener.local_addr()?.to_string();
    /// let node = chinwag::Node::builder().mounted(address).start_on_worker().await?;
    /// let mount = node.mount();
    /// let server = HttpServer::new(move || App::new().configure(mount.clone())).auto_h2c(false).workers(1).listen(listener)?.run();
    /// # let serving = actix_web::rt::spawn(server);
    /// # serving.abort();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn start_on_worker(self) -> Result<WorkerNode, StartError> {
        let Prepared { setup, mounted, offers, .. } = self.prepare(Report::new(NodeHandle::connection_closed))?;
        embedded::start_on_worker(setup, mounted.ok_or(StartError::NotMounted)?, offers).await
    }

    /// Starts a node that calls `report` when a connection that a peer kept open has ended.
    async fn start_with(self, report: Report) -> Result<Node, StartError> {
        let has_parts = !self.parts.is_empty();
        let Prepared { setup, mounted, on_start, offers } = self.prepare(report)?;
        crate::files::warn_of_low_limit();
        let membership = setup.config.settings.membership.clone();
        let is_alone = membership.seeds.is_empty() && membership.min_members <= 1 && setup.config.data_dir.is_none();
        let node = match mounted {
            Some(me) => embedded::start(setup, me).await?,
            None => serve::start(setup).await?,
        };
        enter_groups(node.handle(), membership.first_groups()).await;
        if let Err(why) = offers.offer(node.handle()).await {
            node.stop().await;
            return Err(StartError::Offer(why));
        }
        node.handle().set_being_built(false);
        if is_alone && !has_parts {
            // it has nothing to catch up with, unless the members of its former process have found it already
            let _ = tokio::time::timeout(ENTRY, node.handle().reaches_phase_ready()).await;
        }
        if let Some(on_start) = on_start {
            on_start(node.server());
        }
        Ok(node)
    }

    /// Parses the settings that were given as text, and adds them to the configuration.
    fn prepare(self, report: Report) -> Result<Prepared, StartError> {
        let Builder {
            mut config, services, distributed, offers, children, seed, on_start, seeds, groups, tags, ..
        } = self;
        for add in seeds {
            add(&mut config)?;
        }
        for gid in &groups {
            config.group(gid)?;
        }
        if let Some(secret) = &self.secret {
            let ring = Keyring::parse(secret, KeyRole::Cluster);
            config.secrets.ring = Some(ring.map_err(|why| ConfigError::from(SecretError::Secret(why)))?);
        }
        if let Some(name) = &self.cluster {
            config.cluster(name)?;
        }
        if let Some(name) = &self.zone {
            config.zone(name)?;
        }
        for (name, value) in tags {
            config.tag(&name, value)?;
        }
        let mounted = self.mounted.map(|address| address.parse().map_err(ConfigError::Mounted)).transpose()?;
        let (offers, offering) = FirstOffers::new(offers, self.singletons);
        let parts = offering.into_iter().chain(self.parts).collect();
        let setup = Setup { config, services, distributed, parts, children, seed, report };
        Ok(Prepared { setup, mounted, on_start, offers })
    }
}

/// What a node is started with.
struct Prepared {
    setup: Setup,
    /// The address at which an application serves the node, or `None` if the node has its own server.
    mounted: Option<NodeAddr>,
    on_start: Option<OnStart>,
    offers: FirstOffers,
}

#[doc(hidden)]
impl Describe for Builder {
    fn describe(self) -> Result<Blueprint, String> {
        let Prepared { setup, offers, .. } = self.prepare(Report::new(|_, _| {})).map_err(|why| why.to_string())?;
        let Setup { config, services, distributed, parts, .. } = setup;
        let keeps_state = config.data_dir.is_some();
        Ok(Blueprint {
            settings: config.settings,
            limits: config.limits,
            services,
            distributed,
            parts,
            offers,
            keeps_state,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read, Write},
        net::{SocketAddr, TcpStream},
        time::Duration,
    };

    use super::*;

    /// Returns a connection over which these requests were sent and answered.
    fn asked(to: SocketAddr, requests: &[(&str, String)]) -> TcpStream {
        let mut stream = TcpStream::connect(to).unwrap();
        for (path, body) in requests {
            let length = body.len();
            let head = format!("PUT {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}");
            stream.write_all(head.as_bytes()).unwrap();
            let mut answer = [0; 4096];
            let read = stream.read(&mut answer).unwrap();
            let answer = String::from_utf8_lossy(&answer[..read]);
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        }
        stream
    }

    #[tokio::test]
    async fn the_end_of_a_connection_that_a_peer_keeps_is_reported_once() {
        let (say, heard) = std::sync::mpsc::channel();
        let report = Report::new(move |node, peer| say.send((node.addr().clone(), peer)).unwrap());
        let node = Node::builder().port(0).start_with(report).await.unwrap();
        let to = node.server().address();
        let path = "/local/gossip/ping";
        let ping = |port: u16, more: &str| {
            (path, format!(r#"[{{"from": {{"ip": "127.0.0.1", "port": {port}}}, "life": 1, "turn": 0{more}}}]"#))
        };
        let kept = r#", "kept": true"#;
        let peer = |port| (node.addr().clone(), NodeAddr::new("127.0.0.1", port));

        // a connection that the peer keeps, and also uses for other calls
        let get = ("/local/status/get", r#"["sid"]"#.to_owned());
        drop(asked(to, &[ping(1, kept), get.clone(), ping(1, kept), ping(1, "")]));
        assert_eq!(heard.recv_timeout(Duration::from_secs(30)), Ok(peer(1)));

        // connections that no ping says to keep, and one whose `kept` is in another call
        drop(asked(to, &[ping(2, ""), get.clone()]));
        drop(asked(to, &[ping(2, r#", "kept": false"#), ping(2, r#", "kept": "true""#)]));
        drop(asked(to, &[("/local/status/get", r#"["sid", {"kept": true}]"#.to_owned())]));
        drop(TcpStream::connect(to).unwrap());
        // a ping that does not say who sent it
        drop(asked(to, &[(path, r#"[{"kept": true}]"#.to_owned())]));

        drop(asked(to, &[ping(4, kept)]));
        assert_eq!(heard.recv_timeout(Duration::from_secs(30)), Ok(peer(4)));
        // a connection that is open when the node stops, which closes it
        let open = asked(to, &[ping(5, kept)]);
        node.stop().await;
        assert_eq!(heard.try_iter().collect::<Vec<_>>(), []);
        drop(open);
    }
}
