//! [`Seed`]: a node to join through, or a function that names such nodes.

use std::{fmt, net::IpAddr, panic::AssertUnwindSafe, str::FromStr, sync::Arc};

use chinwag_protocol::{
    call::CallError,
    identity::{AddrError, NodeAddr},
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};

/// The addresses that a function has found, or why it does not know them.
type FoundSeeds = LocalBoxFuture<'static, Result<Vec<String>, String>>;

/// A function of a seed, which gets a host. Two are equal if one is a clone of the other.
#[derive(Clone)]
struct Finder(Arc<AssertUnwindSafe<Box<Find>>>);

type Find = dyn Fn(&str) -> FoundSeeds + Send + Sync;

impl Finder {
    fn new<F, I, E>(find: impl Fn(&str) -> F + Send + Sync + 'static) -> Finder
    where
        F: Future<Output = Result<I, E>> + 'static,
        I: IntoIterator<Item: ToString>,
        E: fmt::Display,
    {
        let as_text = |found: Result<I, E>| match found {
            Ok(nodes) => Ok(nodes.into_iter().map(|node| node.to_string()).collect()),
            Err(why) => Err(why.to_string()),
        };
        Finder(Arc::new(AssertUnwindSafe(Box::new(move |host| {
            let finding = find(host);
            Box::pin(async move { as_text(finding.await) })
        }))))
    }

    async fn call(&self, host: &str) -> Result<Vec<String>, String> {
        let found = AssertUnwindSafe(async { self.0.0(host).await }).catch_unwind().await;
        found.map_err(|_| "the function has panicked")?
    }
}

impl PartialEq for Finder {
    fn eq(&self, other: &Finder) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Finder {}

impl fmt::Debug for Finder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Finder")
    }
}

/// The host and port of a node to join through, and its prefix if an application serves it under one. If a host name has several
/// addresses, the node tries each of them. A seed can also be [a function](Seed::from_fn) that names such nodes.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::actors::settings::Seed;
/// let seed: Seed = "node.example:8080".parse()?;
/// assert_eq!((seed.host(), seed.port()), ("node.example", 8080));
/// assert_eq!(seed.to_string(), "node.example:8080");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    host: String,
    port: u16,
    prefix: String,
    finder: Option<Finder>,
    /// Looks up hosts in place of the transport.
    resolver: Option<Finder>,
}

impl Seed {
    /// Creates a seed that stands for the nodes which a function returns, as `HOST:PORT`. Messages call it by `name`, which is its
    /// [`host`](Seed::host).
    ///
    /// The node calls the function on its own thread: at most once a second while it joins, and about every 10 s afterwards. An empty
    /// list says that there is no node, so that this one starts a cluster. After an error, or 10 s without a result, a new node is not
    /// ready, and calls the function again.
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// let seed = Seed::from_fn("registry", async || std::io::Result::Ok(["10.0.0.1:8080", "10.0.0.2:8080"]));
    /// assert_eq!(seed.to_string(), "registry");
    /// ```
    pub fn from_fn<F, I, E>(name: impl Into<String>, find: impl Fn() -> F + Send + Sync + 'static) -> Seed
    where
        F: Future<Output = Result<I, E>> + 'static,
        I: IntoIterator<Item: ToString>,
        E: fmt::Display,
    {
        let finder = Some(Finder::new(move |_| find()));
        Seed { host: name.into(), port: 0, prefix: String::new(), finder, resolver: None }
    }

    /// Reads a seed as people write it: `HOST:PORT`, a URL, or a host alone, which has the port of the node that joins. Each may
    /// begin with `dns+`.
    ///
    /// # Errors
    /// [`AddrError`] if it is none of these.
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// assert_eq!(Seed::parse_lenient("dns+node.example:8080")?.port(), 8080);
    /// assert!(Seed::parse_lenient("fd00::1")?.lacks_port());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn parse_lenient(text: &str) -> Result<Seed, AddrError> {
        let text = text.trim().trim_prefix("dns+");
        let why = match NodeAddr::parse_lenient(text) {
            Ok(node) => return Ok(Seed::from(&node)),
            Err(why) => why,
        };
        let host = text.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(text);
        // fd00::1:8080 is an address, too, and most likely not the one that is meant
        let may_have_port = text.rsplit_once(':').is_some_and(|(host, port)| {
            host.parse::<IpAddr>().is_ok() && port.parse::<u16>().is_ok_and(|port| port >= 80)
        });
        let is_host = (!host.contains([':', '/']) || host.parse::<IpAddr>().is_ok()) && !may_have_port;
        let node = NodeAddr::new(host, 1);
        if is_host && node.check().is_ok() { Ok(Seed { port: 0, ..Seed::from(&node) }) } else { Err(why) }
    }

    /// Makes a function look up the IP addresses of this seed, or of the nodes that it stands for, in place of the system. An empty list
    /// says that a host has none.
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// let seed: Seed = "node.example:8080".parse()?;
    /// let seed = seed.resolved_by(|_host| async { std::io::Result::Ok(vec![[10, 0, 0, 1].into()]) });
    /// assert_eq!(seed.host(), "node.example");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn resolved_by<F, E>(self, look_up: impl Fn(&str) -> F + Send + Sync + 'static) -> Seed
    where
        F: Future<Output = Result<Vec<IpAddr>, E>> + 'static,
        E: fmt::Display,
    {
        Seed { resolver: Some(Finder::new(look_up)), ..self }
    }

    /// Whether it is a host alone.
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// assert!(Seed::parse_lenient("node.example")?.lacks_port());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub const fn lacks_port(&self) -> bool {
        self.port == 0 && !self.is_function()
    }

    pub(crate) fn or_port(self, port: u16) -> Seed {
        if self.lacks_port() { Seed { port, ..self } } else { self }
    }

    pub(crate) const fn is_function(&self) -> bool {
        self.finder.is_some()
    }

    /// Calls the function, if this seed is one.
    pub(crate) async fn find(&self, own_port: u16) -> Result<Vec<Seed>, String> {
        let Some(finder) = &self.finder else { return Ok(vec![self.clone()]) };
        let read = |text: &String| match Seed::parse_lenient(text) {
            Ok(seed) => Ok(Seed { resolver: self.resolver.clone(), ..seed.or_port(own_port) }),
            Err(why) => Err(format!("{:?} is not HOST:PORT: {why}", text.chars().take(80).collect::<String>())),
        };
        finder.call(&self.host).await?.iter().map(read).collect()
    }

    /// Looks the host up, or returns `None` if that is left to the transport.
    pub(crate) async fn look_up(&self) -> Option<Result<Vec<NodeAddr>, CallError>> {
        let Seed { host, port, .. } = self;
        let resolver = self.resolver.as_ref()?;
        if host.parse::<IpAddr>().is_ok() {
            return None;
        }
        let found = resolver.call(host).await;
        Some(match found {
            Ok(found) if found.is_empty() => Err(CallError::refused(format!("the name {host} stands for no address"))),
            Ok(found) => Ok(found.into_iter().map(|ip| NodeAddr::new(ip, *port)).collect()),
            Err(why) => Err(CallError::other(format!("the name {host} cannot be looked up: {why}"))),
        })
    }

    /// The host name or IP address.
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// assert_eq!("node.example:8080".parse::<Seed>()?.host(), "node.example");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The TCP port, or 0 if the seed [lacks one](Seed::lacks_port).
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// assert_eq!("node.example:8080".parse::<Seed>()?.port(), 8080);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The path in front of the paths of the node's calls, or an empty text.
    ///
    /// ```
    /// # use chinwag_actors::settings::Seed;
    /// assert_eq!("node.example:8080/cluster".parse::<Seed>()?.prefix(), "/cluster");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn prefix(&self) -> &str {
        &self.prefix
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.port == 0 {
            return f.write_str(&self.host);
        }
        NodeAddr::new(self.host.as_str(), self.port).with_prefix(&self.prefix).fmt(f)
    }
}

impl From<&NodeAddr> for Seed {
    fn from(node: &NodeAddr) -> Seed {
        Seed {
            host: node.ip().to_owned(),
            port: node.port(),
            prefix: node.prefix().to_owned(),
            finder: None,
            resolver: None,
        }
    }
}

/// Reads `HOST:PORT` or `HOST:PORT/PREFIX`. An IPv6 address is in brackets.
impl FromStr for Seed {
    type Err = AddrError;

    fn from_str(text: &str) -> Result<Seed, AddrError> {
        Ok(Seed::from(&text.parse::<NodeAddr>()?))
    }
}
