//! The time of day, and a clock that goes on while the machine sleeps.

use std::time::{SystemTime, UNIX_EPOCH};

use chinwag_actors::clock::BootClock;

/// The clock behind `Instant` stands still while Linux or macOS sleeps. On Windows, it goes on.
pub(crate) const BOOT_CLOCK: Option<BootClock> = cfg_select! {
    any(target_os = "linux", target_os = "macos") => Some(since_boot),
    _ => None,
};

/// Returns zero if the system lacks the clock.
#[cfg(any(target_os = "linux", target_os = "macos"))]
#[allow(unsafe_code, reason = "the standard library has no such clock")]
fn since_boot() -> std::time::Duration {
    const CLOCK: libc::clockid_t = cfg_select! {
        target_os = "linux" => libc::CLOCK_BOOTTIME,
        _ => libc::CLOCK_MONOTONIC_RAW,
    };
    // SAFETY: a `timespec` consists of integers, and the call writes only to it.
    let time = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        libc::clock_gettime(CLOCK, &raw mut time);
        time
    };
    std::time::Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The time by the system's clock, in microseconds since 1970. It is 0 if the clock shows an earlier time.
pub(crate) fn microseconds() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// The time by the system's clock, in milliseconds since 1970.
pub(crate) fn milliseconds() -> u64 {
    microseconds() / 1_000
}
