//! Seeds that come from a file, or from the SRV records of a name. Both are [functions](Seed::from_fn) that a node calls again and again.

use std::{
    fs::File,
    io,
    net::IpAddr,
    path::{Path, PathBuf},
};

use chinwag_actors::settings::Seed;

use crate::text::read_lossy;

/// The most bytes of a file of seeds: the addresses of tens of thousands of nodes.
const MOST_BYTES: u64 = 1 << 20;

/// Returns the seed that stands for the nodes in a file.
pub(crate) fn file(path: PathBuf) -> Seed {
    Seed::from_fn(format!("file {}", path.display()), move || {
        let path = path.clone();
        async move { tokio::task::spawn_blocking(move || read_seed_file(&path)).await? }
    })
}

/// Returns the addresses in a file of seeds.
pub fn read_seed_file(path: &Path) -> io::Result<Vec<String>> {
    read(File::open(path)?)
}

fn read(file: impl io::Read) -> io::Result<Vec<String>> {
    // comments can be in any encoding
    addresses(&read_lossy(file, MOST_BYTES)?).map_err(io::Error::other)
}

/// Reads addresses that lines, commas or spaces separate. `#` begins a comment.
fn addresses(text: &str) -> Result<Vec<String>, String> {
    let mut addresses = Vec::new();
    for (number, line) in (1..).zip(text.lines().flat_map(|line| line.split('\r'))) {
        let line = line.split_once('#').map_or(line, |(line, _)| line);
        for word in line.split(|letter: char| letter == ',' || letter.is_whitespace()).filter(|word| !word.is_empty()) {
            // The file may be another one than was meant, such as that of a secret. Its text stays out of the log, and out of DNS.
            let is_address =
                |seed: &Seed| !seed.lacks_port() || seed.host().contains('.') || seed.host().parse::<IpAddr>().is_ok();
            let seed = Seed::parse_lenient(word).ok().filter(is_address);
            let seed = seed.ok_or_else(|| format!("line {number} has no HOST:PORT, IP address or name with a dot"))?;
            addresses.push(if seed.lacks_port() && seed.host().contains(':') {
                format!("[{seed}]")
            } else {
                seed.to_string()
            });
        }
    }
    Ok(addresses)
}

#[cfg(feature = "srv")]
pub(crate) mod srv {
    use std::{
        net::{IpAddr, SocketAddr},
        time::Duration,
    };

    use chinwag_actors::settings::Seed;
    use chinwag_protocol::identity::NodeAddr;
    use futures_util::{StreamExt as _, stream::FuturesUnordered};
    use hickory_resolver::{
        Resolver, TokioResolver,
        config::{NameServerConfig, ResolverConfig},
        net::{NetError, runtime::TokioRuntimeProvider},
        proto::rr::{Name, RData, Record, rdata::SRV},
        system_conf::read_system_conf,
    };
    use tokio::time::{Instant, sleep, timeout_at};

    /// How much later than the one before it each name server is asked. A guess: longer than a healthy server takes.
    const HEAD_START: Duration = Duration::from_millis(250);

    /// How long a silent name server may still contradict a later one that knows no records: the default timeout of `resolv.conf`.
    const PATIENCE: Duration = Duration::from_secs(5);

    /// The nodes that a name stands for, the preferred ones first, or why they are not known.
    type Targets = Result<Vec<String>, NetError>;

    /// Returns the seed that stands for the SRV records of `NAME` or `NAME@SERVER`.
    pub(crate) fn seed(text: &str) -> Result<Seed, String> {
        let (name, server) = text.split_once('@').map_or((text, None), |(name, server)| (name, Some(server)));
        let name = Name::from_ascii(name).ok().filter(|name| name.num_labels() > 0).ok_or("not a name in DNS")?;
        let address = |server: &str| server.parse().or_else(|_| server.parse().map(|ip: IpAddr| (ip, 53).into()));
        let server = server.map(address).transpose().map_err(|_| "the server is IP or IP:PORT")?;
        let seed = Seed::from_fn(format!("SRV {text}"), move || targets(name.clone(), server));
        // the system may not know the names that this server knows
        Ok(server
            .into_iter()
            .fold(seed, |seed, server| seed.resolved_by(move |host| addresses(format!("{host}."), server))))
    }

    fn resolver_of(server: SocketAddr) -> Result<TokioResolver, NetError> {
        let mut only = NameServerConfig::udp_and_tcp(server.ip());
        for connection in &mut only.connections {
            connection.port = server.port();
        }
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![only]);
        Resolver::builder_with_config(config, TokioRuntimeProvider::default()).build()
    }

    /// Returns a resolver for each name server of the system, whose settings can change, and the full names to try for a name. One
    /// resolver for all servers would give up at the first refusal.
    fn search(name: &Name) -> Result<(Vec<TokioResolver>, Vec<Name>), NetError> {
        let (config, options) = read_system_conf()?;
        let fallback = if config.search().is_empty() { config.domain() } else { None };
        let domains = config.search().iter().chain(fallback);
        let mut names = if name.is_fqdn() {
            Vec::new()
        } else {
            Vec::from_iter(domains.flat_map(|domain| name.clone().append_domain(domain)))
        };
        let place = if usize::from(name.num_labels()) > options.ndots { 0 } else { names.len() };
        names.insert(place, name.clone().append_domain(&Name::root())?);
        let resolver = |server: &NameServerConfig| {
            let only = ResolverConfig::from_parts(None, Vec::new(), vec![server.clone()]);
            Resolver::builder_with_config(only, TokioRuntimeProvider::default()).with_options(options.clone()).build()
        };
        Ok((config.name_servers().iter().map(resolver).collect::<Result<_, _>>()?, names))
    }

    async fn targets(name: Name, server: Option<SocketAddr>) -> Targets {
        let (resolvers, names) = match server {
            Some(server) => (vec![resolver_of(server)?], vec![name]),
            None => search(&name)?,
        };
        first_answer(resolvers.into_iter().map(|resolver| targets_at(resolver, names.clone())).collect()).await
    }

    /// Returns the nodes of the first name server that knows any. A server that knows none is believed only once those before it have
    /// failed, because a public fallback does not know private names.
    async fn first_answer(lookups: Vec<impl Future<Output = Targets>>) -> Targets {
        let end = Instant::now() + PATIENCE;
        let mut outcomes = Vec::from_iter(lookups.iter().map(|_| None::<Targets>));
        let mut pending = FuturesUnordered::new();
        for ((place, lookup), turn) in lookups.into_iter().enumerate().zip(0_u32..) {
            pending.push(async move {
                sleep(HEAD_START * turn).await;
                (place, lookup.await)
            });
        }
        loop {
            let next = match outcomes.iter().position(|outcome| matches!(outcome, Some(Ok(_)))) {
                Some(place) if outcomes[..place].iter().all(Option::is_some) => return Ok(Vec::new()),
                Some(_) => match timeout_at(end, pending.next()).await {
                    Ok(next) => next,
                    Err(_) => return Ok(Vec::new()),
                },
                None => pending.next().await,
            };
            match next {
                Some((_, Ok(nodes))) if !nodes.is_empty() => return Ok(nodes),
                Some((place, outcome)) => outcomes[place] = Some(outcome),
                None => return outcomes.into_iter().flatten().next().unwrap_or(Err(NetError::NoConnections)),
            }
        }
    }

    /// Asks one server for these names in turn. There are no nodes only if no lookup has failed. The resolver's own search would report
    /// just the last one.
    async fn targets_at(resolver: TokioResolver, names: Vec<Name>) -> Targets {
        let mut outcome = Ok(Vec::new());
        for name in names {
            match resolver.srv_lookup(name).await {
                Ok(found) => return Ok(nodes(found.answers())),
                Err(why) if !why.is_no_records_found() && outcome.is_ok() => outcome = Err(why),
                Err(_) => {}
            }
        }
        outcome
    }

    fn nodes(records: &[Record]) -> Vec<String> {
        let mut services = Vec::from_iter(records.iter().filter_map(|record| match &record.data {
            RData::SRV(service) => Some(service),
            _ => None,
        }));
        services.sort_by_key(|service| service.priority);
        let node = |service: &SRV| NodeAddr::new(service.target.to_ascii().trim_end_matches('.'), service.port);
        // this also drops the root, which says that there is no such service
        services.into_iter().map(node).filter(|node| node.check().is_ok()).map(|node| node.to_string()).collect()
    }

    async fn addresses(host: String, server: SocketAddr) -> Result<Vec<IpAddr>, NetError> {
        match resolver_of(server)?.lookup_ip(Name::from_ascii(host)?).await {
            Err(why) if why.is_no_records_found() => Ok(Vec::new()),
            found => Ok(found?.iter().collect()),
        }
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        /// Returns the answer of servers that each take so many seconds, and then fail or know these nodes.
        async fn answer(servers: &[(u64, Option<&[&str]>)]) -> Option<Vec<String>> {
            let lookup = async |(seconds, nodes): &(u64, Option<&[&str]>)| {
                sleep(Duration::from_secs(*seconds)).await;
                Ok(nodes.ok_or(NetError::Timeout)?.iter().map(ToString::to_string).collect())
            };
            first_answer(servers.iter().map(lookup).collect()).await.ok()
        }

        #[tokio::test]
        async fn a_name_server_that_fails_or_is_silent_gives_way_to_the_next() {
            let known = Some(vec!["a:1".to_owned()]);
            assert_eq!(answer(&[(0, None), (0, Some(&["a:1"]))]).await, known);
            assert_eq!(answer(&[(3_600, None), (0, Some(&["a:1"]))]).await, known);
            assert_eq!(answer(&[(0, None), (0, Some(&[]))]).await, Some(Vec::new()));
            assert_eq!(answer(&[(0, Some(&[])), (3_600, None)]).await, Some(Vec::new()));
            assert_eq!(answer(&[(0, None), (0, None)]).await, None);
        }

        #[tokio::test]
        async fn a_quick_fallback_does_not_deny_what_a_slow_name_server_knows() {
            assert_eq!(answer(&[(1, Some(&["a:1"])), (0, Some(&[]))]).await, Some(vec!["a:1".to_owned()]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_can_have_comments_lists_and_the_marks_of_windows() {
        let read = read(&b"\xef\xbb\xbf# caf\xe9\r\na:1, b:2 # two\r\n\r\n\thttp://[::1]:3/shop c:4"[..]);
        assert_eq!(read.unwrap(), ["a:1", "b:2", "[::1]:3/shop", "c:4"]);
        let bare = addresses("# old\r10.0.0.1\rdns+b.example:2 # two\rc.example fd00::1\r");
        assert_eq!(bare.unwrap(), ["10.0.0.1", "b.example:2", "c.example", "[fd00::1]"]);
        assert_eq!(addresses("a:1\nsecret\n").unwrap_err(), "line 2 has no HOST:PORT, IP address or name with a dot");
    }
}
