//! A PostgreSQL server of a test's own, in a temporary folder and on loopback.

use std::{
    fs,
    net::TcpListener,
    os::unix::{
        fs::{MetadataExt, PermissionsExt, chown},
        process::CommandExt,
    },
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};

use tempfile::TempDir;

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

pub(crate) struct Postgres {
    programs: PathBuf,
    folder: TempDir,
    user: u32,
    port: u16,
    server: Option<Child>,
}

pub(crate) fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

pub(crate) fn signal(process: &Child, name: &str) {
    assert!(Command::new("kill").args([name, &process.id().to_string()]).status().unwrap().success());
}

/// Waits until something holds, for a minute at the most.
pub(crate) async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting)
        .await
        .unwrap_or_else(|_| panic!("waited in vain until {what}"));
}

fn programs() -> Option<PathBuf> {
    let of_debian =
        fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten().map(|version| version.path().join("bin"));
    std::env::split_paths(&std::env::var_os("PATH")?).chain(of_debian).find(|folder| folder.join("initdb").exists())
}

impl Postgres {
    /// Starts a server with a certificate for `localhost`. Returns `None` if PostgreSQL is not installed.
    pub(crate) async fn start() -> Option<Postgres> {
        let Some(programs) = programs() else {
            assert!(std::env::var_os("CHINWAG_NO_SKIPS").is_none(), "PostgreSQL is not installed");
            println!("SKIPPED: PostgreSQL is not installed");
            return None;
        };
        let folder = tempfile::tempdir().unwrap();
        let user = Some(folder.path().metadata().unwrap().uid()).filter(|user| *user != 0).unwrap_or(NOBODY);
        chown(folder.path(), Some(user), None).unwrap();
        let mut postgres = Postgres { programs, folder, user, port: free_port(), server: None };
        let options = ["--no-sync", "--auth=trust", "--username=test", "--encoding=UTF8", "--no-locale"];
        assert!(postgres.command("initdb").args(options).status().unwrap().success());
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        for (name, pem) in [("server.crt", made.cert.pem()), ("server.key", made.signing_key.serialize_pem())] {
            let file = postgres.folder.path().join(name);
            fs::write(&file, pem).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
            chown(&file, Some(user), None).unwrap();
        }
        postgres.run().await;
        Some(postgres)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .arg("-D")
            .arg(self.folder.path())
            .current_dir("/")
            .uid(self.user)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        command
    }

    /// Starts the server again, and waits until it takes connections.
    pub(crate) async fn run(&mut self) {
        let options = ["-h", "127.0.0.1", "-p", &self.port.to_string(), "-k", "", "-c", "ssl=on"];
        self.server = Some(self.command("postgres").args(options).spawn().unwrap());
        until("PostgreSQL runs", async || tokio_postgres::connect(&self.url(), tokio_postgres::NoTls).await.is_ok())
            .await;
    }

    /// Ends the server without a checkpoint, as a crash does.
    pub(crate) fn crash(&mut self) {
        if let Some(mut server) = self.server.take() {
            signal(&server, "-QUIT");
            server.wait().unwrap();
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("postgres://test@127.0.0.1:{}/postgres", self.port)
    }

    #[allow(dead_code, reason = "the benchmark does not need it")]
    pub(crate) fn certificate(&self) -> PathBuf {
        self.folder.path().join("server.crt")
    }

    pub(crate) async fn client(&self) -> tokio_postgres::Client {
        let (client, connection) = tokio_postgres::connect(&self.url(), tokio_postgres::NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.crash();
    }
}
