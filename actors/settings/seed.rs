//! [`Seed`]: a node to join through, or a function that names such nodes.

use std::{fmt, panic::AssertUnwindSafe, str::FromStr, sync::Arc};

use chinwag_protocol::identity::{AddrError, NodeAddr};
use futures_util::{FutureExt as _, future::LocalBoxFuture};

/// The addresses that a function has found, or why it does not know them.
type Finding = LocalBoxFuture<'static, Result<Vec<String>, String>>;

/// The function of a seed. Two are equal if one is a clone of the other.
#[derive(Clone)]
struct Finder(Arc<AssertUnwindSafe<Box<dyn Fn() -> Finding + Send + Sync>>>);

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
        let as_text = |found: Result<I, E>| match found {
            Ok(nodes) => Ok(nodes.into_iter().map(|node| node.to_string()).collect()),
            Err(why) => Err(why.to_string()),
        };
        let find: Box<dyn Fn() -> Finding + Send + Sync> = Box::new(move || {
            let finding = find();
            Box::pin(async move { as_text(finding.await) })
        });
        Seed {
            host: name.into(),
            port: 0,
            prefix: String::new(),
            finder: Some(Finder(Arc::new(AssertUnwindSafe(find)))),
        }
    }

    pub(crate) const fn is_function(&self) -> bool {
        self.finder.is_some()
    }

    /// Calls the function, if this seed is one.
    pub(crate) async fn find(&self) -> Result<Vec<Seed>, String> {
        let Some(Finder(find)) = &self.finder else { return Ok(vec![self.clone()]) };
        let found = AssertUnwindSafe(async { find.0().await }).catch_unwind().await;
        let read = |text: &String| match NodeAddr::parse_lenient(text) {
            Ok(node) => Ok(Seed::from(&node)),
            Err(why) => Err(format!("{:?} is not HOST:PORT: {why}", text.chars().take(80).collect::<String>())),
        };
        found.map_err(|_| "the function has panicked")??.iter().map(read).collect()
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

    /// The TCP port.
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
        if self.is_function() {
            return f.write_str(&self.host);
        }
        NodeAddr::new(self.host.as_str(), self.port).with_prefix(&self.prefix).fmt(f)
    }
}

impl From<&NodeAddr> for Seed {
    fn from(node: &NodeAddr) -> Seed {
        Seed { host: node.ip().to_owned(), port: node.port(), prefix: node.prefix().to_owned(), finder: None }
    }
}

/// Reads `HOST:PORT` or `HOST:PORT/PREFIX`. An IPv6 address is in brackets.
impl FromStr for Seed {
    type Err = AddrError;

    fn from_str(text: &str) -> Result<Seed, AddrError> {
        Ok(Seed::from(&text.parse::<NodeAddr>()?))
    }
}
