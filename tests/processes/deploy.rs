//! The files in `deploy/` and the book are valid, as far as the programs that can tell are installed. Each that is missing is named.

use std::{
    fs,
    net::UdpSocket,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use crate::support::{
    folder::Folder,
    process::{Process, is_unshared, text, unshared},
    wait_for,
};

/// The variable with the path of an archive, from the root of the repository.
const PACKAGE: &str = "CHINWAG_PACKAGE";

/// Runs a program that checks a file, unless it is not installed.
fn check(program: &str, arguments: &[&str]) {
    let mut command = Command::new(program);
    let output = command.args(arguments).stdin(Stdio::null()).output();
    match output {
        Err(_) => eprintln!("SKIPPED: {program} is not installed"),
        Ok(output) => {
            let said = [output.stdout, output.stderr].map(|said| text(&said)).concat();
            assert!(output.status.success(), "{program} {}:\n{said}", arguments.join(" "));
        }
    }
}

#[test]
fn the_files_for_running_nodes_elsewhere_and_the_book_are_valid() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let file = |name: &str| root.join(name).to_str().unwrap().to_owned();
    check("kubernetes-validate", &["--strict", &file("deploy/kubernetes.yaml")]);
    check("hadolint", &[&file("deploy/Containerfile")]);
    check("bash", &["-n", &file("deploy/build")]);
    let folder = std::env::temp_dir().join(format!("chinwag-deploy-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let temporary = |name: &str| folder.join(name).to_str().unwrap().to_owned();
    let unit = fs::read_to_string(file("deploy/chinwag.service")).unwrap();
    fs::write(temporary("chinwag.service"), unit).unwrap();
    check("systemd-analyze", &["verify", "--man=no", &temporary("chinwag.service")]);
    check("mdbook", &["build", &file("docs"), "--dest-dir", &temporary("book")]);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn the_unit_keeps_a_changed_secret_over_restarts_until_its_credential_is_replaced() {
    let folder = Folder::new("unit");
    let unit = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/chinwag.service")).unwrap();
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
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(named)).expect("the archive exists")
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
    let _first = Process::up(&mut alone(&["--json"]));
    let _second = Process::up(&mut alone(&["--json", "--port", "8081", "--join", "seed.example:8080"]));
    wait_for(|| says(&["call", "all", "status", "get", "port"], "2 of 2 members answered"));
    says(&["routes", "put", "math", "double=(x) => 2 * x"], "has the service math").unwrap();
    // the first call starts the engine, which can take longer than the call on a busy machine
    wait_for(|| says(&["call", "local", "math", "double", "21"], "42"));
    // the program has started itself again for the function
    succeeds("grep -q ^chinwag-engine /mnt/root/proc/[0-9]*/cmdline");
}
