//! The memory of this process: what its allocator holds and uses.

#![allow(unsafe_code, reason = "only libc has the figures of its allocator")]

use chinwag_actors::launcher::Heap;

/// The figures of the C library's allocator, which is Rust's default allocator, or `None` if the platform does not say.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) fn heap() -> Option<Heap> {
    // SAFETY: mallinfo2 takes no argument, touches only the allocator's own locks, and returns its counts by value.
    let info = unsafe { libc::mallinfo2() };
    // a memory mapping for a single large block is both held and used
    let total = info.arena.saturating_add(info.hblkhd) as u64;
    let used = info.uordblks.saturating_add(info.hblkhd) as u64;
    Some(Heap::new(total, used))
}

/// The figures of the system's allocator, which is Rust's default allocator.
#[cfg(target_os = "macos")]
pub(crate) fn heap() -> Option<Heap> {
    // SAFETY: mstats takes no argument, and returns its counts by value.
    let counts = unsafe { libc::mstats() };
    Some(Heap::new(counts.bytes_total as u64, counts.bytes_used as u64))
}

/// `None`, because this platform's allocator does not say.
#[cfg(not(any(all(target_os = "linux", target_env = "gnu"), target_os = "macos")))]
pub(crate) fn heap() -> Option<Heap> {
    None
}

/// Does nothing. Processes share the text of their program, so unmapping it saves no memory.
///
/// ```
/// # #![allow(deprecated)]
/// chinwag::unmap_text();
/// ```
#[deprecated(note = "it has no effect; remove the call")]
pub fn unmap_text() {}

/// The memory of this process that is in RAM, in bytes, or `None` if the platform does not say.
#[cfg(feature = "metrics")]
pub(crate) fn resident_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kilobytes = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.trim().strip_suffix(" kB")?;
    Some(kilobytes.parse::<u64>().ok()? << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), ignore = "needs the allocator of glibc")]
    fn an_allocation_changes_the_figures() {
        let before = heap().unwrap();
        assert!(before.used > 0 && before.used <= before.total);
        let block = std::hint::black_box(vec![1_u8; 64 << 20]);
        let during = heap().unwrap();
        assert!(during.used >= before.used + (60 << 20), "{before:?} {during:?}");
        assert!(during.used <= during.total);
        drop(block);
    }
}
