//! Other users of the machine can read neither the values of a node nor its secrets.

use std::{
    fs,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use crate::{
    support::{
        folder::Folder,
        free,
        needs::{has, has_programs},
        process::{PROGRAM, Process, limited, run, text, unshare},
    },
    verbs::{succeeds, typed},
};

const SECRET: &str = "5f2c7be0a1d94c3e5f2c7be0a1d94c3e";

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().mode() & 0o777
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Returns all files and folders below a folder.
fn below(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(below(&path));
        }
        found.push(path);
    }
    found
}

fn assert_private(paths: &[PathBuf]) {
    for path in paths {
        assert_eq!(mode(path), if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    }
}

/// Starts a node with `data` and `store` in a folder, under a umask that hides nothing.
fn start(folder: &Path, port: &str) -> Process {
    let arguments = ["--port", port, "--data-dir", "data", "--store", "store"];
    Process::up(limited("umask 0", &arguments).current_dir(folder))
}

#[test]
fn only_the_owner_can_use_the_files_and_folders_that_a_node_creates() {
    let folder = Folder::new("created");
    let node = start(&folder.0, "0");
    succeeds(&format!("call local store put value key --connect {}", node.node));
    let created = below(&folder.0);
    // `data`, its lock and state, `store`, the node's folder there, and the value
    assert!(created.len() >= 6, "{created:?}");
    assert_private(&created);
}

#[test]
fn a_start_tightens_the_files_of_the_node_and_nothing_that_it_was_given() {
    let folder = Folder::new("tightened");
    let port = free().port().to_string();
    let mut node = start(&folder.0, &port);
    succeeds(&format!("call local store put value key --connect {}", node.node));
    node.signal("-TERM");
    node.ended();

    let given = ["data", "store"].map(|name| folder.0.join(name));
    let own = Vec::from_iter(given.iter().flat_map(|folder| below(folder)));
    let others = ["data/notes", "store/notes", "target"].map(|name| folder.0.join(name));
    for file in &others {
        fs::write(file, "").unwrap();
    }
    for path in below(&folder.0) {
        set_mode(&path, if path.is_dir() { 0o755 } else { 0o644 });
    }
    symlink("../target", folder.0.join("data/state.new")).unwrap();

    let node = start(&folder.0, &port);
    assert_private(&own);
    assert_eq!(given.map(|folder| mode(&folder)), [0o755; 2]);
    assert_eq!(others.map(|file| (mode(&file), fs::read(&file).unwrap().len())), [(0o644, 0); 3]);
    assert!(typed(&format!("call local store get key --connect {}", node.node), 80).out.contains("value"));
}

#[test]
fn a_secret_or_a_key_that_is_open_to_everybody_is_refused_with_the_chmod() {
    let folder = Folder::new("open-secrets");
    let path = |name: &str| format!("{}/{name}", folder.path());
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(path("cert"), made.cert.pem()).unwrap();
    fs::write(path("key"), made.signing_key.serialize_pem()).unwrap();
    for name in ["nodes", "others"] {
        succeeds(&format!("keys generate {}", path(name)));
    }
    let secret = format!("--secret-file {}", path("nodes"));
    let tls = format!("--tls-cert {0} --tls-key {1} --tls-ca {0}", path("cert"), path("key"));
    let port = free().port();
    for (name, options, is_of_commands) in [
        ("nodes", &secret, true),
        ("others", &format!("{secret} --tool-secret-file {}", path("others")), false),
        ("others", &format!("{secret} --reader-secret-file {}", path("others")), false),
        ("key", &tls, true),
    ] {
        let file = path(name);
        let mut commands =
            vec![format!("config --check --port {port}"), format!("node --port {port} --end-with-stdin")];
        if is_of_commands {
            commands.push(format!("members --connect 127.0.0.1:{port}"));
        }
        for (open, command) in [0o644, 0o602, 0o444].into_iter().zip(commands) {
            set_mode(file.as_ref(), open);
            let printed = typed(&format!("{command} {options}"), 200);
            let says = printed.err.contains(&format!("`chmod 600 {file}`"));
            assert!(printed.code != Some(0) && says, "{command} {options}: {}", printed.err);
            assert_eq!(mode(file.as_ref()), open);
        }
        // a group may share it
        set_mode(file.as_ref(), 0o640);
        let checked = typed(&format!("config --check --port {port} {options}"), 200);
        assert_eq!(checked.code, Some(0), "{options}: {}", checked.err);
    }
}

/// Returns a folder with the file `secret`, which everybody can read.
fn mounted_secret() -> Folder {
    let folder = Folder::new("mounted-secret");
    set_mode(&folder.0, 0o755);
    fs::write(folder.0.join("secret"), SECRET).unwrap();
    set_mode(&folder.0.join("secret"), 0o644);
    folder
}

fn assert_needs_the_secret(node: &Process) {
    let call = ["call", "local", "status", "get", "sid", "--connect", &node.node.to_string()];
    let refused = run(&call);
    assert!(!refused.status.success() && text(&refused.stderr).contains("--secret-file"), "{refused:?}");
}

#[test]
fn a_secret_on_a_read_only_mount_may_be_readable_for_everybody() {
    let Some(mut command) = unshare(&["--mount"]) else { return };
    let folder = mounted_secret();
    let script = r#"mount --bind -o ro "$1" "$1" && exec "$0" --json --port 0 --secret-file "$1/secret""#;
    assert_needs_the_secret(&Process::up(command.args(["sh", "-c", script, PROGRAM, folder.path()])));
}

#[test]
fn a_secret_of_another_user_may_be_readable_for_everybody() {
    if !has("root, to act as another user", nix::unistd::geteuid().is_root()) || !has_programs(&["setpriv"]) {
        return;
    }
    let folder = mounted_secret();
    // the other user may be unable to enter the folders above the program
    let program = Path::new(PROGRAM);
    let mut command = Command::new("setpriv");
    command.current_dir(program.parent().unwrap()).args(["--reuid=65534", "--regid=65534", "--clear-groups"]);
    command.arg(Path::new(".").join(program.file_name().unwrap())).args(["--json", "--port", "0", "--secret-file"]);
    assert_needs_the_secret(&Process::up(command.arg(folder.0.join("secret")).stderr(Stdio::null())));
}

#[test]
fn a_change_of_keys_leaves_the_group_of_the_secret_file_its_access() {
    let folder = Folder::new("group");
    let [old, new] = ["old", "new"].map(|name| folder.0.join(name));
    for file in [&old, &new] {
        assert!(run(&["keys", "generate", file.to_str().unwrap()]).status.success());
    }
    set_mode(&old, 0o640);
    let secret = old.to_str().unwrap();
    let node = Process::start(&["--port", "0", "--secret-file", secret]);
    let before = fs::read_to_string(&old).unwrap();
    let address = node.node.to_string();
    let installed = run(&["keys", "install", new.to_str().unwrap(), "--secret-file", secret, "--connect", &address]);
    assert!(installed.status.success(), "{}", text(&installed.stderr));
    assert_ne!(fs::read_to_string(&old).unwrap(), before);
    assert_eq!(mode(&old), 0o640);
}
