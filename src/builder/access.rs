//! Who may call the node that a [`Builder`] starts, and what callers on other machines may do.

use std::{net::IpAddr, path::PathBuf};

use super::Builder;
#[cfg(feature = "tls")]
use crate::tls::TlsFiles;

impl Builder {
    /// Allows an address that other machines can reach without a [secret](Builder::secret_file), although anyone who reaches it can run
    /// calls on the node.
    ///
    /// ```
    /// use chinwag::{Node, NodeAddr};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let open = || Node::builder().ip("0.0.0.0").port(0).advertise(NodeAddr::new("127.0.0.1", 8099));
    /// assert!(open().start().await.unwrap_err().to_string().contains("secret"));
    /// let node = open().insecure().start().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn insecure(mut self) -> Builder {
        self.config.insecure = true;
        self
    }

    /// Admits every user of this machine, and calls the listeners of all of them. So do the nodes that this node spawns. Default: a node
    /// without a secret or TLS deals only with its own user and root, where the system can tell, as Linux can.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().all_users();
    /// ```
    pub fn all_users(mut self) -> Builder {
        self.config.all_users = true;
        self
    }

    /// Sets the file with the secret of the cluster. All connections between its nodes are then encrypted, the node refuses callers
    /// without a secret, and it may bind an address that other machines reach.
    /// `chinwag keys generate` makes such a file. Nodes that this node spawns read it, too;
    /// their program must take `--secret-file` as `chinwag` does. Default: no secret.
    ///
    /// ```no_run
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder()
    ///     .ip("10.0.0.7")
    ///     .secret_file("town.key")
    ///     // these may do less than a node
    ///     .tool_secret_file("tools.key")
    ///     .reader_secret_file("readers.key")
    ///     .start()
    ///     .await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn secret_file(mut self, file: impl Into<PathBuf>) -> Builder {
        self.config.secrets.file = Some(file.into());
        self
    }

    /// Sets the secret of the cluster itself, at least 16 bytes without spaces. See [`secret_file`](Builder::secret_file).
    ///
    /// ```
    /// use chinwag::{ErrorKind, Node};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let secret = "c0ffee00c0ffee00c0ffee00";
    /// let one = Node::builder().port(0).secret(secret).start().await?;
    /// let two = Node::builder().port(0).secret(secret).start().await?;
    /// let stranger = Node::builder().port(0).start().await?;
    /// let sid = || chinwag::Call::new(chinwag::Gid::local(), "status", "get", vec!["sid".into()]);
    /// assert!(two.call_on(one.addr(), sid()).await.is_ok());
    /// assert_eq!(stranger.call_on(one.addr(), sid()).await.unwrap_err().kind, ErrorKind::Unauthorized);
    /// # for node in [one, two, stranger] { node.stop().await; }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn secret(mut self, secret: impl Into<String>) -> Builder {
        self.secret = Some(secret.into());
        self
    }

    /// Sets the file with the secret of programs that may call every service and are no nodes. Default: no such secret.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().secret_file("town.key").tool_secret_file("tools.key");
    /// ```
    pub fn tool_secret_file(mut self, file: impl Into<PathBuf>) -> Builder {
        self.config.secrets.tools = Some(file.into());
        self
    }

    /// Sets the file with the secret of programs that may only read what the node says of itself. Default: no such secret.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().secret_file("town.key").reader_secret_file("readers.key");
    /// ```
    pub fn reader_secret_file(mut self, file: impl Into<PathBuf>) -> Builder {
        self.config.secrets.readers = Some(file.into());
        self
    }

    /// Exchanges plain requests with a loopback address although the node has a secret, for nodes of the JavaScript reference. Every
    /// program that can use the address is then trusted. Default: no address.
    ///
    /// ```
    /// use std::net::Ipv4Addr;
    /// // a reference node at 127.0.0.9 signs nothing, and may call this node all the same
    /// let builder = chinwag::Node::builder().secret_file("town.key").admit(Ipv4Addr::new(127, 0, 0, 9).into());
    /// ```
    pub fn admit(mut self, address: IpAddr) -> Builder {
        self.config.admit.push(address);
        self
    }

    /// Answers requests under another host name, too, such as that of a load balancer. A caller that uses this name can be led to
    /// every node that allows it. Default: only the node's own addresses, because a web page could point any name at the node.
    ///
    /// A node without a secret or TLS then admits everybody whom a proxy forwards to it under this name.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().allow_host("chinwag.default.svc");
    /// ```
    pub fn allow_host(mut self, name: impl Into<String>) -> Builder {
        self.config.allowed_hosts.push(name.into());
        self
    }

    /// Lets the pages of this origin make calls and read streams (CORS). They cannot start or stop nodes or ship code. On a node with
    /// secrets, they need a bearer token. Default: only the node's own pages.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().allow_origin("https://app.example");
    /// ```
    pub fn allow_origin(mut self, origin: impl Into<String>) -> Builder {
        self.config.allowed_origins.push(origin.into());
        self
    }

    /// Also answers `/healthz` and `/readyz` on this port, without TLS, for watchers that have no certificate. It answers nothing else
    /// there. A [mounted](Builder::mounted) node ignores it. Default: no such port.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().port(8080).health_port(8081);
    /// ```
    pub fn health_port(mut self, port: u16) -> Builder {
        self.config.health_port = Some(port);
        self
    }

    /// Sets whether callers on other machines may start nodes by `status.spawn`. Default: no.
    ///
    /// ```no_run
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// // other machines may start nodes here and ship code, but not stop this node
    /// let node = Node::builder().ip("10.0.0.7").secret_file("town.key").remote_spawn(true).remote_code(true).start().await?;
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn remote_spawn(mut self, on: bool) -> Builder {
        self.config.remote_spawn = on;
        self
    }

    /// Sets whether callers on other machines may stop the node by `status.stop`. Default: no.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().ip("10.0.0.7").secret_file("town.key").remote_stop(true);
    /// ```
    pub fn remote_stop(mut self, on: bool) -> Builder {
        self.config.remote_stop = on;
        self
    }

    /// Lets callers cut, delay and lose what the node sends to others, pause its thread and end its process. Default: off. It is for
    /// experiments with `chinwag chaos`.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().port(0).chaos(true);
    /// ```
    pub fn chaos(mut self, on: bool) -> Builder {
        self.config.chaos = on;
        self
    }

    /// Sets whether callers on other machines may ship code to the node. Default: no.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().ip("10.0.0.7").secret_file("town.key").remote_code(true);
    /// ```
    pub fn remote_code(mut self, on: bool) -> Builder {
        self.config.remote_code = on;
        self
    }

    /// Admits only those with a certificate, and encrypts all connections. Nodes that this node spawns use the same files; their
    /// program must take `--tls-cert`, `--tls-key`, `--tls-ca` and `--tls-uri` as `chinwag` does. Default: plain connections.
    ///
    /// The node may then bind an address that other machines can reach. [`Node::mount`](crate::Node::mount) says what the server of an application
    /// needs.
    ///
    /// ```
    /// use chinwag::{Node, TlsFiles};
    /// let files = TlsFiles::new("node.pem", "node.key", "authorities.pem");
    /// let builder = Node::builder().ip("10.0.0.7").tls(files);
    /// ```
    #[cfg(feature = "tls")]
    pub fn tls(mut self, files: TlsFiles) -> Builder {
        self.config.tls = Some(files);
        self
    }
}
