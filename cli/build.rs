//! Gives the tests of this package more threads than a small machine has cores.
//!
//! Many of them wait for timers and other processes, so one thread for each core would leave that machine idle. Cargo passes the
//! variable on to the tests, and no configuration file can compute it. `RUST_TEST_THREADS` and `--test-threads` still decide.

fn main() {
    println!("cargo::rerun-if-env-changed=RUST_TEST_THREADS");
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    if cores < 4 && std::env::var_os("RUST_TEST_THREADS").is_none() {
        println!("cargo::rustc-env=RUST_TEST_THREADS={}", (2 * cores).min(4));
    }
}
