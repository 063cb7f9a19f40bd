//! The URL of a database, as libpq reads it, with the variables of the environment and the file of passwords.
//!
//! An error names an option and never its value, which may be a part of a password.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use percent_encoding::percent_decode_str;
use tokio_postgres::{Config, config::ChannelBinding};

use super::passwords;
use crate::store::backend::StoreError;

/// The most connections to a server, unless the URL has `max_connections`.
const CONNECTIONS: usize = 16;

/// How long a connection may take to open, unless the URL has `connect_timeout`.
const CONNECT_TIME: Duration = Duration::from_secs(10);

/// Each variable, and the option that it sets.
const VARIABLES: [(&str, &str); 27] = [
    ("PGHOST", "host"),
    ("PGHOSTADDR", "hostaddr"),
    ("PGPORT", "port"),
    ("PGDATABASE", "dbname"),
    ("PGUSER", "user"),
    ("PGPASSWORD", "password"),
    ("PGPASSFILE", "passfile"),
    ("PGOPTIONS", "options"),
    ("PGAPPNAME", "application_name"),
    ("PGCONNECT_TIMEOUT", "connect_timeout"),
    ("PGCHANNELBINDING", "channel_binding"),
    ("PGTARGETSESSIONATTRS", "target_session_attrs"),
    ("PGSSLMODE", "sslmode"),
    ("PGSSLNEGOTIATION", "sslnegotiation"),
    ("PGSSLCERT", "sslcert"),
    ("PGSSLCERTMODE", "sslcertmode"),
    ("PGSSLKEY", "sslkey"),
    ("PGSSLROOTCERT", "sslrootcert"),
    ("PGSSLCRL", "sslcrl"),
    ("PGSSLCRLDIR", "sslcrldir"),
    ("PGSSLSNI", "sslsni"),
    ("PGSSLMINPROTOCOLVERSION", "ssl_min_protocol_version"),
    ("PGSSLMAXPROTOCOLVERSION", "ssl_max_protocol_version"),
    ("PGGSSENCMODE", "gssencmode"),
    ("PGSERVICE", "service"),
    ("PGREQUIREAUTH", "require_auth"),
    ("PGREQUIREPEER", "requirepeer"),
];

/// The options that nothing has taken yet.
pub(super) struct Options {
    given: BTreeMap<String, String>,
    pub home: Option<PathBuf>,
}

/// One server of a URL.
#[derive(Clone)]
pub(super) struct Target {
    /// A name, an address, or the folder of a socket.
    pub host: String,
    pub address: Option<IpAddr>,
    pub port: u16,
    /// It has all but the above, TLS, and a password from the file.
    config: Config,
    pub connect_time: Duration,
    pub connections: usize,
    /// Whether the URL says that the server is a pooler, so that no proof of a direct connection counts.
    pub is_pooler: bool,
    /// The file of passwords, and what is looked up in it: the names of the host, and the port, the database and the user.
    passwords: Option<(PathBuf, Vec<String>, [String; 3])>,
}

impl Target {
    /// Returns the configuration with the password that the file has now, unless it has one of its own.
    pub(super) fn config_now(&self) -> Config {
        let mut config = self.config.clone();
        if let Some((file, hosts, others)) = &self.passwords
            && config.get_password().is_none()
            && let Some(password) = passwords::find(file, hosts, others)
        {
            config.password(password);
        }
        config
    }
}

fn decoded(text: &str) -> Result<String, StoreError> {
    let text = percent_decode_str(text).decode_utf8().map_err(|_| StoreError::new("a part of the URL is not UTF-8"))?;
    Ok(text.into_owned())
}

pub(super) fn invalid(name: &str, expected: &str) -> StoreError {
    StoreError::new(format!("the option {name} must be {expected}"))
}

/// Splits `host:port`, where the host can be an address in brackets.
fn host_and_port(server: &str) -> (&str, &str) {
    match server.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, port)) => (host, port.trim_prefix(':')),
        None => server.split_once(':').unwrap_or((server, "")),
    }
}

/// Splits what follows `://` at the `@` that ends the user and the password.
fn split_user(url: &str) -> (&str, &str) {
    // Unlike libpq, this takes a password with a slash, where what precedes the slash is no host with a port.
    let first = url.split('/').next().unwrap_or(url);
    let is_port = |server| host_and_port(server).1.bytes().all(|byte| byte.is_ascii_digit());
    let has_user = first.contains('@') || !first.split('?').next().unwrap_or(first).split(',').all(is_port);
    if !has_user {
        return ("", url);
    }
    let Some(at) = url.find('@') else { return ("", url) };
    // It also takes one with an `@`, because no host has that.
    let servers = url[at..].split(['/', '?']).next().unwrap_or_default();
    let at = at + servers.rfind('@').unwrap_or(0);
    (&url[..at], &url[at + 1..])
}

/// Whether what is read as the servers, the database or the options may be the rest of a password.
pub(super) fn is_ambiguous(url: &str) -> bool {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let (user, rest) = split_user(rest);
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let has_stray_sign =
        |option: &str| option.contains('@') && !option.starts_with("user=") && !option.starts_with("password=");
    (user.contains(':') || path.contains(':'))
        && (user.contains('?') || path.contains('@') || query.split('&').any(has_stray_sign))
}

impl Options {
    pub(super) fn read(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Options, StoreError> {
        let no_url = || StoreError::new("its URL begins with postgres:// or postgresql://");
        let (user, rest) = split_user(url.split_once("://").ok_or_else(no_url)?.1);
        let (user, password) = user.split_once(':').unwrap_or((user, ""));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (hosts, ports): (Vec<&str>, Vec<&str>) = servers.split(',').map(host_and_port).unzip();

        let mut given = BTreeMap::new();
        given.extend(VARIABLES.iter().filter_map(|(name, option)| Some((option.to_string(), variable(name)?))));
        let hosts = hosts.join(",");
        let ports = ports.join(",");
        let parts = [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
        for (name, value) in parts.into_iter().filter(|(_, value)| !value.is_empty()) {
            given.insert(name.to_owned(), decoded(value)?);
        }
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = match option.split_once('=') {
                Some(("ssl", "true") | ("requiressl", "1")) => ("sslmode", "require"),
                Some(("requiressl", "0")) => ("sslmode", "prefer"),
                Some(option) => option,
                None => return Err(StoreError::new("an option of the URL has no =")),
            };
            given.insert(decoded(name)?, decoded(value)?);
        }
        given.retain(|_, value| !value.is_empty());
        if let Some(user) = variable("USER").filter(|user| !user.is_empty()).or_else(|| whoami::username().ok()) {
            given.entry("user".to_owned()).or_insert(user);
        }
        Ok(Options {
            given,
            home: variable("HOME").filter(|home| !home.is_empty()).map(PathBuf::from).or_else(std::env::home_dir),
        })
    }

    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.given.remove(name)
    }

    pub(super) fn one_of(&mut self, name: &str, values: &[&'static str]) -> Result<Option<&'static str>, StoreError> {
        let find = |given: String| values.iter().copied().find(|value| value.eq_ignore_ascii_case(&given));
        let unsupported = || invalid(name, &format!("one of {}; no other value is supported", values.join(", ")));
        self.take(name).map(|given| find(given).ok_or_else(unsupported)).transpose()
    }

    /// Takes a number. As in libpq, zero or less leaves the default.
    fn positive(&mut self, name: &str) -> Result<Option<u32>, StoreError> {
        let number = self.take(name).map(|text| text.trim().parse::<i32>()).transpose();
        Ok(number
            .map_err(|_| invalid(name, "a number"))?
            .and_then(|number| number.try_into().ok())
            .filter(|number| *number > 0))
    }

    fn seconds(&mut self, name: &str) -> Result<Option<Duration>, StoreError> {
        Ok(self.positive(name)?.map(|seconds| Duration::from_secs(seconds.into())))
    }

    /// Takes a list with a value for each server, of which any may be left out.
    fn list<T: FromStr>(&mut self, name: &str, expected: &str) -> Result<Vec<Option<T>>, StoreError> {
        let read =
            |text: &str| (!text.is_empty()).then(|| text.parse().map_err(|_| invalid(name, expected))).transpose();
        self.take(name).iter().flat_map(|list| list.split(',')).map(read).collect()
    }

    fn config(&mut self) -> Result<Config, StoreError> {
        let mut config = Config::new();
        self.take("user").map(|user| config.user(user));
        self.take("dbname").map(|name| config.dbname(name));
        self.take("password").map(|password| config.password(password));
        self.take("options").map(|options| config.options(options));
        let fallback = self.take("fallback_application_name").unwrap_or_else(|| "chinwag".to_owned());
        config.application_name(self.take("application_name").unwrap_or(fallback));
        config.channel_binding(match self.one_of("channel_binding", &["disable", "prefer", "require"])? {
            Some("disable") => ChannelBinding::Disable,
            Some("require") => ChannelBinding::Require,
            _ => ChannelBinding::Prefer,
        });
        config.keepalives(self.one_of("keepalives", &["0", "1"])? != Some("0"));
        config.keepalives_idle(self.seconds("keepalives_idle")?.unwrap_or(Duration::from_secs(30)));
        self.seconds("keepalives_interval")?.map(|time| config.keepalives_interval(time));
        let retries = self.positive("keepalives_retries")?;
        self.positive("keepalives_count")?.or(retries).map(|count| config.keepalives_retries(count));
        self.positive("tcp_user_timeout")?.map(|millis| config.tcp_user_timeout(Duration::from_millis(millis.into())));
        // Only the primary is used, so neither of these has a choice to make.
        self.one_of(
            "target_session_attrs",
            &["any", "read-write", "read-only", "primary", "standby", "prefer-standby"],
        )?;
        self.one_of("load_balance_hosts", &["disable", "random"])?;
        self.one_of("gssencmode", &["disable", "prefer"])?;
        self.one_of("client_encoding", &["UTF8", "UTF-8", "unicode", "auto"])?;
        Ok(config)
    }

    /// Takes all options but those of TLS, which have to be taken first, and refuses the rest.
    pub(super) fn into_targets(mut self) -> Result<Vec<Target>, StoreError> {
        let config = self.config()?;
        let connect_time = self.seconds("connect_timeout")?.unwrap_or(CONNECT_TIME);
        let connections = self.take("max_connections").map_or(Some(CONNECTIONS), |text| text.parse().ok());
        let connections = connections.filter(|count| (2..=10_000).contains(count));
        let connections = connections.ok_or_else(|| invalid("max_connections", "a number from 2 to 10000"))?;
        let hosts: Vec<Option<String>> = self.list("host", "a list of names")?;
        let addresses: Vec<Option<IpAddr>> = self.list("hostaddr", "a list of IP addresses")?;
        let ports: Vec<Option<u16>> = self.list("port", "a list of numbers up to 65535")?;
        let count = hosts.len().max(addresses.len()).max(1);
        if ![hosts.len(), addresses.len()].iter().all(|len| [0, count].contains(len))
            || ![0, 1, count].contains(&ports.len())
        {
            return Err(StoreError::new("the options host, hostaddr and port must name the same number of servers"));
        }
        let file = self.take("passfile").map(PathBuf::from).or(self.home.as_ref().map(|home| home.join(".pgpass")));
        // hosted databases hand out URLs with this option of Prisma
        let is_pooler = self.one_of("pgbouncer", &["true", "false"])? == Some("true");
        if let Some(name) = self.given.keys().next() {
            let variable =
                VARIABLES.iter().find(|(_, option)| option == name).map(|(variable, _)| format!(" ({variable})"));
            return Err(StoreError::new(format!(
                "the option {name:.40}{} is not supported",
                variable.unwrap_or_default()
            )));
        }
        let target = |index: usize| {
            let address = addresses.get(index).copied().flatten();
            let config = config.clone();
            let port = ports.get(index).or(ports.first()).copied().flatten().unwrap_or(5432);
            let host = hosts.get(index).cloned().flatten().or(address.map(|address| address.to_string()));
            let user = config.get_user().unwrap_or_default();
            let others = [&port.to_string(), config.get_dbname().unwrap_or(user), user].map(str::to_owned);
            let passwords = file.clone().map(|file| (file, names_of(host.as_deref()), others));
            Target {
                host: host.unwrap_or_else(default_host),
                address,
                port,
                config,
                connect_time,
                connections,
                is_pooler,
                passwords,
            }
        };
        Ok((0..count).map(target).collect())
    }
}

fn default_host() -> String {
    let folders: &[&str] = if cfg!(unix) { &["/var/run/postgresql", "/tmp"] } else { &[] };
    folders.iter().copied().find(|folder| Path::new(folder).is_dir()).unwrap_or("localhost").to_owned()
}

/// Returns the names of a host in the file of passwords. `localhost` stands for the default folder of sockets, which each build of libpq sets.
fn names_of(host: Option<&str>) -> Vec<String> {
    let is_default = host.is_none_or(|host| host == "/run/postgresql" || host == default_host());
    is_default.then_some("localhost").into_iter().chain(host).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn targets(url: &str, variables: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let variable = |name: &str| variables.iter().find(|(own, _)| *own == name).map(|(_, value)| value.to_string());
        let targets = Options::read(url, variable).and_then(Options::into_targets).map_err(|why| why.to_string())?;
        let shown = |target: Target| {
            let Target { host, port, .. } = &target;
            let config = target.config_now();
            let password = String::from_utf8_lossy(config.get_password().unwrap_or_default());
            format!(
                "{}:{password}@{host} {port}/{}",
                config.get_user().unwrap_or("?"),
                config.get_dbname().unwrap_or("?")
            )
        };
        Ok(targets.into_iter().map(shown).collect())
    }

    #[test]
    fn the_url_comes_before_the_environment_and_that_before_the_file_of_passwords() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "# none\nb:*:*:ada:no\n\\:\\:1:7:shop:ada:a\\:b\n").unwrap();
        let variables = [("PGPASSWORD", "env"), ("PGHOST", "h"), ("PGPORT", "9"), ("PGUSER", "bob")];
        let cases = [
            ("postgres://ada:p%40?@a:1,[::1]/s%20p", &variables[..], &["ada:p@?@a 1/s p", "ada:p@?@::1 5432/s p"][..]),
            ("postgres://ada:p@s@s@a/shop", &[], &["ada:p@s@s@a 5432/shop"]),
            ("postgres://ada:p@a?user=b@c", &[], &["b@c:p@a 5432/?"]),
            ("postgresql:///shop", &variables, &["bob:env@h 9/shop"]),
            ("postgres://ada:x/y@a/shop?host=%2Frun&port=2", &[], &["ada:x/y@/run 2/shop"]),
            ("postgres://a/shop?user=ada@b&target_session_attrs=standby", &[], &["ada@b:@a 5432/shop"]),
            ("postgres://ada@[::1]:7/shop", &[("PGPASSFILE", file.path().to_str().unwrap())], &["ada:a:b@::1 7/shop"]),
        ];
        for (url, variables, expected) in cases {
            assert_eq!(targets(url, variables).unwrap(), expected);
        }
    }

    #[test]
    fn localhost_in_the_file_of_passwords_stands_for_the_default_folder_of_sockets_alone() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let user = whoami::username().unwrap();
        std::fs::write(&file, format!("localhost:*:*:{user}:nut\n")).unwrap();
        for (host, password) in [("", "nut"), (&default_host(), "nut"), ("/elsewhere", "")] {
            let found =
                targets(&format!("postgres:///shop?host={host}"), &[("PGPASSFILE", file.path().to_str().unwrap())]);
            assert!(found.as_ref().unwrap()[0].starts_with(&format!("{user}:{password}@")), "{found:?}");
        }
    }

    #[test]
    fn a_url_is_ambiguous_if_the_rest_of_a_password_can_be_read_as_something_else() {
        let ambiguous = ["ada:p@s/s@a/shop", "ada:12/34@a/shop", "ada:p@s?s@a", "a:5432?user=u&password=p@ss"];
        assert!(ambiguous.iter().all(|url| is_ambiguous(&format!("postgres://{url}"))));
        let clear = ["ada:p@s@a/shop", "ada:p/s@a/shop", "a:5432/shop?user=u@v&password=p@ss", "a/sh@p"];
        assert!(!clear.iter().any(|url| is_ambiguous(&format!("postgres://{url}"))));
    }

    #[test]
    fn what_is_not_supported_is_refused_by_its_name() {
        for name in ["service", "requirepeer", "gssencmode", "sslmood", "max_connections", "connect_timeout", "port"] {
            let why = targets(&format!("postgres://a/shop?{name}=secret"), &[]).unwrap_err();
            assert!(why.contains(name) && !why.contains("secret"), "{why}");
        }
        assert!(targets("postgres://a/shop", &[("PGSERVICE", "shop")]).unwrap_err().contains("PGSERVICE"));
    }
}
