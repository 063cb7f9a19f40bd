//! Finds out at the start of a node whether a command can ever run.

use std::{
    env,
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
};

/// Checks that a program exists and may be run, and so does the interpreter that its first line names.
pub(super) fn check(program: &str) -> Result<(), String> {
    if cfg!(windows) {
        return check_on_windows(program);
    }
    let mut start = Vec::new();
    // a program need not be readable
    let _ = File::open(find(program)?).and_then(|file| file.take(256).read_to_end(&mut start));
    let Some(line) = start.strip_prefix(b"#!").and_then(|rest| rest.split(|byte| *byte == b'\n').next()) else {
        return Ok(());
    };
    if line.ends_with(b"\r") && !line.contains(&b'-') {
        return Err(format!(
            "the lines of {program} end as on Windows, so its interpreter is not found; dos2unix converts it"
        ));
    }
    let line = String::from_utf8_lossy(line);
    let mut words = line.split_whitespace();
    let interpreter = words.next().unwrap_or_default();
    let of_env =
        words.next().filter(|word| interpreter.ends_with("/env") && !word.starts_with('-') && !word.contains('='));
    let found = [interpreter].into_iter().chain(of_env).try_for_each(|interpreter| find(interpreter).map(drop));
    found.map_err(|why| format!("the first line of {program} names its interpreter, and {why}"))
}

/// Looks where [`std::process::Command`] does. It adds `.exe` to a name, and no other extension.
fn check_on_windows(program: &str) -> Result<(), String> {
    let is_in = |folder: &Path| folder.join(program).is_file() || folder.join(format!("{program}.exe")).is_file();
    if program.contains(['/', '\\']) {
        return if is_in(Path::new("")) { Ok(()) } else { Err(format!("{program} does not exist")) };
    }
    let mut folders = Vec::from_iter(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    folders.extend(env::current_exe().ok().and_then(|own| own.parent().map(Path::to_owned)));
    if let Some(windows) = env::var_os("SystemRoot").map(PathBuf::from) {
        folders.extend([windows.join("System32"), windows]);
    }
    if folders.iter().any(|folder| is_in(folder)) {
        Ok(())
    } else {
        Err(format!("{program} is not on the PATH; a batch file needs its extension, as in npm.cmd"))
    }
}

fn find(program: &str) -> Result<PathBuf, String> {
    let path = Path::new(program);
    let folders = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    let is_address = program
        .split('/')
        .next()
        .and_then(|first| first.rsplit_once(':'))
        .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    which::which_in(program, Some(folders), ".").map_err(|_| match program.contains('/') {
        _ if is_address => format!("{program} is no command; a URL begins with its scheme: http://{program}"),
        true if path.is_dir() => format!("{program} is a folder"),
        true if path.exists() => format!("{program} may not be run; `chmod +x` allows it"),
        true => format!("{program} does not exist"),
        false if path.is_file() => {
            format!("{program} is not on the PATH; write ./{program} for the file in this folder")
        }
        false => format!("{program} is not on the PATH"),
    })
}
