//! Signals for other processes. The benchmarks use them, too.

/// Sends a signal, which is named as for the command `kill`: `-TERM`.
///
/// # Panics
/// If the process does not exist, or the system has no signals.
#[cfg(unix)]
pub fn send(process: u32, signal: &str) {
    let signal: nix::sys::signal::Signal = signal.replace('-', "SIG").parse().expect("the name of a signal");
    let process = nix::unistd::Pid::from_raw(process.try_into().expect("the ID of a process"));
    nix::sys::signal::kill(process, signal).expect("the process exists");
}

#[cfg(not(unix))]
pub fn send(process: u32, signal: &str) {
    panic!("this system cannot send {signal} to {process}");
}
