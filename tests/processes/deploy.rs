//! The files in `deploy/` and the book are valid.

use std::{
    fs,
    net::UdpSocket,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use crate::support::{
    folder::Folder,
    needs::has_programs,
    process::{Process, is_unshared, text, unshared},
    wait_for,
};

/// The variable with the path of an archive, from the root of the repository.
const PACKAGE: &str = "CHINWAG_PACKAGE";

/// The path of a file of the repository.
fn file(name: &str) -> String {
    format!("{}/../{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Runs a program that checks a file, and returns what it has printed. Returns `None` if the program is not installed.
#[track_caller]
fn check(program: &str, arguments: &[&str]) -> Option<String> {
    if !has_programs(&[program]) {
        return None;
    }
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().unwrap();
    let said = [output.stdout, output.stderr].map(|said| text(&said)).concat();
    assert!(output.status.success(), "{program} {}:\n{said}", arguments.join(" "));
    Some(said)
}

#[test]
fn the_manifest_for_kubernetes_is_valid() {
    check("kubernetes-validate", &["--strict", &file("deploy/kubernetes.yaml")]);
}

#[test]
fn the_services_of_the_manifest_suit_signed_calls_and_a_strict_mesh() {
    let manifest = fs::read_to_string(file("deploy/kubernetes.yaml")).unwrap();
    let service = |name: &str| {
        let is_it = |part: &&str| part.contains("kind: Service\n") && part.contains(&format!("  name: {name}\n"));
        Vec::from_iter(manifest.split("\n---\n").find(is_it).unwrap().lines().map(str::trim))
    };
    assert!(service("chinwag").contains(&"- {name: http, port: 8080, appProtocol: tcp}"));
    assert!(service("chinwag-ready").contains(&"sessionAffinity: ClientIP"));
}

#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn commands_with_a_secret_pass_the_balancer_of_the_manual_and_one_that_chooses_in_turn() {
    use crate::{
        support::{free, process::OwnedChild},
        verbs::{succeeds, typed},
    };

    if !has_programs(&["nginx"]) {
        return;
    }
    let (folder, port) = (Folder::new("balancer"), free().port().to_string());
    let secret = format!("{}/secret", folder.path());
    succeeds(&format!("keys generate {secret}"));
    let _nodes = [1, 2, 3]
        .map(|host| Process::start(&["--ip", &format!("127.0.7.{host}"), "--port", &port, "--secret-file", &secret]));
    let recipes = include_str!("../../docs/deploying.md").split("```nginx\n").skip(1);
    let [location, upstream] = Vec::from_iter(recipes.map(|recipe| recipe.split("```").next().unwrap()))[..] else {
        panic!("the manual has two recipes");
    };
    let location = location.replace("10.0.0.1:8080", "nodes");
    let sticky = upstream.replace("10.0.0.", "127.0.7.").replace("8080", &port);
    let in_turn = sticky.replace("hash $remote_addr consistent;", "").replace("nodes", "in_turn");
    let servers = format!(
        "server {{ listen 127.0.7.8:{port}; {location} }} server {{ listen 127.0.7.9:{port}; {} }}",
        location.replace("//nodes", "//in_turn")
    );
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;")).concat();
    let http = format!("access_log off; {paths} {sticky} {in_turn} {servers}");
    fs::write(
        folder.0.join("nginx.conf"),
        format!("daemon off; master_process off; pid pid; events {{}} http {{ {http} }}"),
    )
    .unwrap();
    let mut nginx = Command::new("nginx");
    nginx.args(["-e", "log", "-c", "nginx.conf", "-p"]).arg(&folder.0).stdin(Stdio::null());
    let _nginx = OwnedChild::from(nginx.spawn().unwrap());
    wait_for(|| std::net::TcpStream::connect(format!("127.0.7.9:{port}")).map_err(|why| why.to_string()));
    let call = |host: u8| format!("call local status get sid --secret-file {secret} --connect 127.0.7.{host}:{port}");
    let answering = |host| std::collections::BTreeSet::from_iter((0..6).map(|_| typed(&call(host), 400).out));
    assert_eq!([answering(8).len(), answering(9).len()], [1, 3]);
    for host in [8, 9] {
        succeeds(&call(host));
    }
    // the manual's proxy marks its requests
    let stop = typed(&format!("call local status stop --secret-file {secret} --connect 127.0.7.9:{port}"), 400);
    assert!(stop.code == Some(1) && stop.err.contains("--remote-stop"), "{}", stop.err);
}

#[test]
fn the_containerfile_passes_its_linter() {
    check("hadolint", &[&file("deploy/Containerfile")]);
}

#[test]
fn the_script_that_builds_a_release_has_valid_syntax() {
    check("bash", &["-n", &file("deploy/build")]);
}

#[test]
fn the_unit_for_systemd_is_valid() {
    // systemd-analyze also loads the files beside a unit
    let folder = Folder::new("verify");
    let unit = folder.0.join("chinwag.service");
    fs::copy(file("deploy/chinwag.service"), &unit).unwrap();
    let Some(said) = check("systemd-analyze", &["verify", "--man=no", unit.to_str().unwrap()]) else { return };
    // it only warns of a key or a value that it ignores
    assert!(!said.contains("chinwag.service"), "{said}");
}

#[test]
fn the_unit_starts_a_node_again_for_as_long_as_it_fails() {
    let unit = fs::read_to_string(file("deploy/chinwag.service")).unwrap();
    // each of these keys counts only in its own section
    let (general, service) = unit.split_once("[Service]").unwrap();
    assert!(general.lines().any(|line| line == "StartLimitIntervalSec=0"));
    assert!(service.lines().any(|line| line == "Restart=on-failure"));
}

#[test]
fn the_book_builds() {
    let folder = Folder::new("book");
    if check("mdbook", &["build", &file("docs"), "--dest-dir", folder.0.to_str().unwrap()]).is_some() {
        assert!(folder.0.join("index.html").is_file());
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the commands of a system with systemd")]
fn the_unit_keeps_a_changed_secret_over_restarts_until_its_credential_is_replaced() {
    if !has_programs(&["cmp"]) {
        return;
    }
    let folder = Folder::new("unit");
    let unit = fs::read_to_string(file("deploy/chinwag.service")).unwrap();
    let script =
        unit.lines().find_map(|line| line.strip_prefix("ExecStart=/bin/sh -ec '")?.split('\'').next()).unwrap();
    let (credential, copy) = (folder.0.join("credential"), folder.0.join("secret"));
    // the program of the service prints the secret with which a node would start
    let start = || {
        let mut command = Command::new("sh");
        command.args(["-ec", &script.replace("$$", "$"), "sh"]).args([&credential, &folder.0]).arg("cat").arg(&copy);
        text(&command.output().unwrap().stdout)
    };
    fs::write(&credential, "first").unwrap();
    assert_eq!(start(), "first");
    fs::write(&copy, "rotated").unwrap();
    assert_eq!(start(), "rotated");
    fs::write(&credential, "replaced").unwrap();
    assert_eq!(start(), "replaced");
}

/// The archive that `deploy/build` has made.
fn package() -> PathBuf {
    let named = std::env::var(PACKAGE).expect("CHINWAG_PACKAGE names an archive");
    fs::canonicalize(Path::new(&file("")).join(named)).expect("the archive exists")
}

#[test]
#[ignore = "`deploy/build` takes longer than all tests"]
fn a_released_program_runs_alone_in_an_empty_root() {
    let package = package();
    let (folder, name) = (package.parent().unwrap(), package.file_name().unwrap().to_str().unwrap());
    let sum = Command::new("sha256sum").args(["--check", &format!("{name}.sha256")]).current_dir(folder).output();
    let sum = sum.unwrap();
    assert!(sum.status.success(), "{}", text(&sum.stderr));
    unshared(&["--mount", "--net", "--pid", "--fork", "--kill-child"], "deploy::in_an_empty_root");
}

/// Answers every question for the address of a name with that of this machine.
fn resolve_names() {
    let server = UdpSocket::bind("127.0.0.1:53").unwrap();
    std::thread::spawn(move || {
        let mut question = [0; 512];
        while let Ok((length, asker)) = server.recv_from(&mut question) {
            let mut answer = question[..length].to_vec();
            // the question ends with its type and its class
            let is_for_ipv4 = answer.ends_with(&[0, 1, 0, 1]);
            answer[2..4].copy_from_slice(&[0x81, 0x80]);
            answer[7] = is_for_ipv4.into();
            if is_for_ipv4 {
                answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1]);
            }
            let _ = server.send_to(&answer, asker);
        }
    });
}

#[test]
#[ignore = "another test starts it in namespaces of its own"]
fn in_an_empty_root() {
    if !is_unshared() {
        return;
    }
    let succeeds = |command: &str| {
        let output = Command::new("sh").args(["-ec", command]).output().unwrap();
        assert!(output.status.success(), "{command}: {}", text(&output.stderr));
    };
    succeeds("ip link set lo up; mount -t tmpfs none /mnt");
    succeeds(&format!("tar -xzf {} -C /mnt --strip-components 1", package().display()));
    // every container has /proc
    succeeds("cd /mnt; mkdir root root/proc root/etc; cp chinwag root; mount -t proc none root/proc");
    // what a system names here must not matter
    succeeds("echo 'hosts: missing' > /mnt/root/etc/nsswitch.conf");
    resolve_names();
    let alone = |arguments: &[&str]| {
        let mut command = Command::new("chroot");
        command.args(["/mnt/root", "/chinwag"]).args(arguments).stdin(Stdio::null());
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        command
    };
    let says = |arguments: &[&str], expected: &str| {
        let Output { stdout, stderr, .. } = alone(arguments).output().unwrap();
        let said = [text(&stdout), text(&stderr)].concat();
        if said.contains(expected) { Ok(()) } else { Err(format!("{arguments:?}: {said}")) }
    };
    says(&["--version"], env!("CARGO_PKG_VERSION")).unwrap();
    let _first = Process::up(alone(&["--json"]).stderr(crate::support::process::captured()));
    let _second = Process::up(
        alone(&["--json", "--port", "8081", "--join", "seed.example:8080"]).stderr(crate::support::process::captured()),
    );
    wait_for(|| says(&["call", "all", "status", "get", "port"], "2 of 2 members answered"));
    says(&["routes", "put", "math", "double=(x) => 2 * x"], "has the service math").unwrap();
    // the first call starts the engine, which can take longer than the call on a busy machine
    wait_for(|| says(&["call", "local", "math", "double", "21"], "42"));
    // the program has started itself again for the function
    succeeds("grep -q ^chinwag-engine /mnt/root/proc/[0-9]*/cmdline");
}
