//! A node reads its settings again when it runs as a daemon and gets SIGHUP.
#![cfg(target_os = "linux")]

use std::{
    fs,
    os::unix::net::UnixDatagram,
    process::{Command, Stdio},
};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use crate::{
    support::{
        PATIENCE,
        folder::Folder,
        needs::has_programs,
        process::{PROGRAM, Process, StreamReader, node_command, run, text},
        until, wait_for,
    },
    verbs::typed,
};

#[tokio::test]
async fn a_service_reads_its_settings_again_and_says_what_needs_a_restart() {
    let folder = std::env::temp_dir().join(format!("chinwag-reload-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let file = |name: &str| folder.join(name).to_str().unwrap().to_owned();
    let (settings, key, reader, other) = (file("node.toml"), file("key"), file("reader"), file("other"));
    for file in [&key, &reader, &other] {
        assert!(run(&["keys", "generate", file]).status.success());
    }
    let manager = UnixDatagram::bind(file("socket")).unwrap();
    manager.set_read_timeout(Some(PATIENCE)).unwrap();
    let told = || {
        let mut message = [0; 1_024];
        let length = manager.recv(&mut message).unwrap();
        text(&message[..length])
    };
    let secrets = format!("secret-file = '{key}'\nreader-secret-file = '{reader}'\n");
    fs::write(&settings, format!("port = 0\n{secrets}[tag]\nrow = 'a'\nold = 1\n")).unwrap();
    let mut command = node_command(&["--config-file", &settings]);
    let mut node = Process::up(command.env("NOTIFY_SOCKET", file("socket")).stderr(Stdio::piped()));
    let log = StreamReader::start(node.child.stderr.take().unwrap());
    let at = node.node.to_string();
    assert!(told().contains("READY=1"));
    let hang_up = || {
        node.signal("-HUP");
        let reloading = told();
        assert!(reloading.contains("RELOADING=1") && reloading.contains("MONOTONIC_USEC="), "{reloading}");
        assert!(told().contains("READY=1"));
    };
    let with = |secret: &str, command: &str| typed(&format!("{command} --connect {at} --secret-file {secret}"), 120);
    assert_eq!(with(&other, "groups ls").code, Some(1), "an unknown secret");

    let changed = "port = 0\nlog-level = 'debug'\nlog-format = 'json'\nprobe-interval = 500\n";
    fs::write(&settings, format!("{changed}{secrets}[tag]\nrow = 'b'\n")).unwrap();
    fs::copy(&other, &reader).unwrap();
    hang_up();
    let says = async |what: &str| until(what, async || log.text().contains(what)).await;
    says("probe-interval is now 500, which takes effect when the node is restarted").await;
    says("reader have changed, and are used").await;
    assert_eq!(with(&other, "groups ls").code, Some(0), "it is the secret of readers now");
    assert!(with(&other, "members --versions").out.contains(env!("CARGO_PKG_VERSION")));
    // the call is logged as JSON, and at the new level
    says("\"level\":\"DEBUG\",\"subsystem\":\"http\"").await;
    let members = with(&key, "members").out;
    assert!(members.contains("row=b") && !members.contains("old"), "{members}");

    fs::write(&settings, "prot = 1\n").unwrap();
    hang_up();
    says("the settings stay as they are").await;
    for (mistake, place) in [("max-calls = 'many'", "max-calls is set in"), ("zone = \"a\\u0007\"", "zone is set in")] {
        fs::write(&settings, format!("{secrets}{mistake}\n")).unwrap();
        hang_up();
        says(&format!("{place} {settings}, line 3")).await;
    }
    fs::write(&settings, "secret-file = 'missing.key'\n").unwrap();
    hang_up();
    says("missing.key cannot be read").await;
    assert_eq!(log.text().matches("the settings were read again").count(), 1, "only one file was right");
    assert_eq!(with(&key, "members --tag row=b").out.lines().count(), 2, "the node runs on");
    node.signal("-TERM");
    assert!(told().contains("STOPPING=1"));
    node.ended();
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn a_node_without_a_terminal_reads_its_file_again() {
    if !has_programs(&["setsid"]) {
        return;
    }
    let folder = Folder::new("daemon");
    let settings = folder.0.join("node.toml");
    fs::write(&settings, "port = 0\n[tag]\nrow = 'a'\n").unwrap();
    let mut command = Command::new("setsid");
    let node = Process::up(
        command.args([PROGRAM, "--json"]).env("CHINWAG_CONFIG_FILE", &settings).env_remove("NOTIFY_SOCKET"),
    );
    fs::write(&settings, "port = 0\n[tag]\nrow = 'b'\n").unwrap();
    node.signal("-HUP");
    wait_for(|| match typed(&format!("members --connect http://{}/", node.node), 120) {
        printed if printed.out.contains("row=b") => Ok(()),
        printed => Err(printed.out + &printed.err),
    });
}

#[test]
fn a_node_without_a_terminal_reads_its_file_of_seeds_again() {
    if !has_programs(&["setsid"]) {
        return;
    }
    let (folder, other) = (Folder::new("seeded"), Process::start(&["--port", "0"]));
    let seeds = folder.0.join("seeds");
    fs::write(&seeds, "").unwrap();
    let mut command = Command::new("setsid");
    command.args([PROGRAM, "--json", "--port", "0", "--join-file"]).arg(&seeds).env_remove("NOTIFY_SOCKET");
    let mut node = Process::up(command.stderr(Stdio::piped()));
    let log = StreamReader::start(node.child.stderr.take().unwrap());
    fs::write(&seeds, other.node.to_string()).unwrap();
    node.signal("-HUP");
    log.shows("the settings were read again");
    wait_for(|| match typed(&format!("members --connect {}", node.node), 120) {
        printed if printed.out.contains(&other.node.to_string()) => Ok(()),
        printed => Err(printed.out + &printed.err),
    });
}

#[test]
fn a_node_without_a_terminal_outlives_the_signal_of_a_renewed_certificate() {
    if !has_programs(&["setsid"]) {
        return;
    }
    let folder = Folder::new("renewed");
    let mut authority = CertificateParams::new(Vec::new()).unwrap();
    authority.distinguished_name.push(DnType::CommonName, "authority");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority_key = KeyPair::generate().unwrap();
    fs::write(folder.0.join("ca"), authority.self_signed(&authority_key).unwrap().pem()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = certificate.signed_by(&key, &Issuer::new(authority, authority_key)).unwrap();
    fs::write(folder.0.join("cert"), certificate.pem()).unwrap();
    crate::support::folder::write_secret(folder.0.join("key"), key.serialize_pem());
    let mut command = Command::new("setsid");
    command.args([PROGRAM, "--json", "--port", "0", "--tls-cert", "cert", "--tls-key", "key", "--tls-ca", "ca"]);
    let mut node = Process::up(command.current_dir(&folder.0).env_remove("NOTIFY_SOCKET").stderr(Stdio::piped()));
    let log = StreamReader::start(node.child.stderr.take().unwrap());
    node.signal("-HUP");
    log.shows("the settings were read again");
    assert!(node.child.try_wait().unwrap().is_none());
}

#[test]
fn a_tag_that_came_by_a_reload_ends_with_its_setting() {
    if !has_programs(&["setsid"]) {
        return;
    }
    let folder = Folder::new("reloaded-tag");
    let settings = folder.0.join("node.toml");
    let plain = format!("port = {}\ndata-dir = '{}'\n", crate::support::free().port(), folder.0.join("data").display());
    let start = || {
        fs::write(&settings, &plain).unwrap();
        let mut command = Command::new("setsid");
        Process::up(command.args([PROGRAM, "--json"]).env("CHINWAG_CONFIG_FILE", &settings).env_remove("NOTIFY_SOCKET"))
    };
    let tags = |node: &Process| typed(&format!("tags --connect http://{}/", node.node), 120).out;
    let mut node = start();
    fs::write(&settings, plain.clone() + "[tag]\ncanary = true\n").unwrap();
    node.signal("-HUP");
    wait_for(|| tags(&node).contains("canary").ok_or_else(|| "the tag".to_owned()));
    node.signal("-TERM");
    node.ended();
    assert_eq!(tags(&start()).trim(), "{}");
}
