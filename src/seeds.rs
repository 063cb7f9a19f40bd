//! Seeds that come from a file, or from the SRV records of a name. Both are [functions](Seed::from_fn) that a node calls again and again.

use std::{fs::File, io, path::PathBuf};

use chinwag_actors::settings::Seed;
use chinwag_protocol::identity::NodeAddr;

use crate::text::read_bytes;

/// The most bytes of a file of seeds: the addresses of tens of thousands of nodes.
const MOST_BYTES: u64 = 1 << 20;

/// Returns the seed that stands for the nodes in a file.
pub(crate) fn file(path: PathBuf) -> Seed {
    Seed::from_fn(format!("file {}", path.display()), move || {
        let path = path.clone();
        async move { tokio::task::spawn_blocking(move || read(File::open(path)?)).await? }
    })
}

fn read(file: impl io::Read) -> io::Result<Vec<String>> {
    // comments can be in any encoding
    addresses(&String::from_utf8_lossy(&read_bytes(file, MOST_BYTES)?)).map_err(io::Error::other)
}

/// Reads addresses that lines, commas or spaces separate. `#` begins a comment.
fn addresses(text: &str) -> Result<Vec<String>, String> {
    let mut addresses = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.split_once('#').map_or(line, |(line, _)| line);
        for word in line.split(|letter: char| letter == ',' || letter.is_whitespace()).filter(|word| !word.is_empty()) {
            // the file may be another one than was meant, so its text stays out of the log
            let node = NodeAddr::parse_lenient(word).map_err(|_| format!("line {number} has no HOST:PORT"))?;
            addresses.push(node.to_string());
        }
    }
    Ok(addresses)
}

#[cfg(feature = "srv")]
pub(crate) mod srv {
    use std::net::{IpAddr, SocketAddr};

    use chinwag_actors::settings::Seed;
    use chinwag_protocol::identity::NodeAddr;
    use hickory_resolver::{
        Resolver, TokioResolver,
        config::{NameServerConfig, ResolverConfig},
        net::{NetError, runtime::TokioRuntimeProvider},
        proto::rr::{Name, RData},
    };

    /// Returns the seed that stands for the SRV records of `NAME` or `NAME@SERVER`.
    pub(crate) fn seed(text: &str) -> Result<Seed, String> {
        let (name, server) = text.split_once('@').map_or((text, None), |(name, server)| (name, Some(server)));
        let name = Name::from_ascii(name).ok().filter(|name| name.num_labels() > 0).ok_or("not a name in DNS")?;
        let address = |server: &str| server.parse().or_else(|_| server.parse().map(|ip: IpAddr| (ip, 53).into()));
        let server = server.map(address).transpose().map_err(|_| "the server is IP or IP:PORT")?;
        Ok(Seed::from_fn(format!("SRV {text}"), move || look_up(name.clone(), server)))
    }

    /// Creates a resolver. That of the system is read anew each time, because its settings can change.
    fn resolver(server: Option<SocketAddr>) -> Result<TokioResolver, NetError> {
        let Some(server) = server else { return Resolver::builder_tokio()?.build() };
        let mut only = NameServerConfig::udp_and_tcp(server.ip());
        only.connections.iter_mut().for_each(|connection| connection.port = server.port());
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![only]);
        Resolver::builder_with_config(config, TokioRuntimeProvider::default()).build()
    }

    /// Returns the nodes that a name stands for, the preferred ones first.
    async fn look_up(name: Name, server: Option<SocketAddr>) -> Result<Vec<String>, NetError> {
        let resolver = resolver(server)?;
        let found = match resolver.srv_lookup(name).await {
            Err(why) if why.is_no_records_found() => return Ok(Vec::new()),
            found => found?,
        };
        let services = found.answers().iter().filter_map(|record| match &record.data {
            // the root says that there is no such service
            RData::SRV(service) => Some(service).filter(|service| !service.target.is_root()),
            _ => None,
        });
        let (mut services, mut nodes) = (Vec::from_iter(services), Vec::new());
        services.sort_by_key(|service| service.priority);
        for service in services {
            let hosts = match server {
                None => vec![service.target.to_ascii().trim_end_matches('.').to_owned()],
                // the system may not know the names that this server knows
                Some(_) => match resolver.lookup_ip(service.target.clone()).await {
                    Err(why) if why.is_no_records_found() => Vec::new(),
                    found => found?.iter().map(|ip| ip.to_string()).collect(),
                },
            };
            nodes.extend(hosts.into_iter().map(|host| NodeAddr::new(host, service.port).to_string()));
        }
        Ok(nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_can_have_comments_lists_and_the_marks_of_windows() {
        let read = read(&b"\xef\xbb\xbf# caf\xe9\r\na:1, b:2 # two\r\n\r\n\thttp://[::1]:3/shop c:4"[..]);
        assert_eq!(read.unwrap(), ["a:1", "b:2", "[::1]:3/shop", "c:4"]);
        assert_eq!(addresses("a:1\nsecret\n").unwrap_err(), "line 2 has no HOST:PORT");
    }
}
