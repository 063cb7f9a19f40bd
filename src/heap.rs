//! The memory of this process: what its allocator holds and uses.

#![allow(unsafe_code, reason = "only the system has the figures of its allocator")]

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

/// The figures of the process heap, which is Rust's default allocator. Windows keeps no sums, so this visits every block.
#[cfg(windows)]
pub(crate) fn heap() -> Option<Heap> {
    use windows_sys::Win32::System::{
        Memory::{GetProcessHeap, HeapLock, HeapUnlock, HeapWalk, PROCESS_HEAP_ENTRY},
        SystemServices::{PROCESS_HEAP_ENTRY_BUSY, PROCESS_HEAP_UNCOMMITTED_RANGE},
    };

    let mut total = 0;
    let mut used = 0;
    // an entry without an address begins a walk
    let mut entry = PROCESS_HEAP_ENTRY::default();
    // SAFETY: The process heap lives as long as the process. The lock keeps other threads from changing it during the walk, and the loop
    // allocates nothing.
    unsafe {
        let heap = GetProcessHeap();
        if heap.is_null() || HeapLock(heap) == 0 {
            return None;
        }
        while HeapWalk(heap, &mut entry) != 0 {
            let flags = u32::from(entry.wFlags);
            let size = u64::from(entry.cbData) + u64::from(entry.cbOverhead);
            if flags & PROCESS_HEAP_UNCOMMITTED_RANGE == 0 {
                total += size;
            }
            if flags & PROCESS_HEAP_ENTRY_BUSY != 0 {
                used += size;
            }
        }
        HeapUnlock(heap);
    }
    Some(Heap::new(total, used))
}

/// `None`, because this platform's allocator does not say.
#[cfg(not(any(all(target_os = "linux", target_env = "gnu"), target_os = "macos", windows)))]
pub(crate) fn heap() -> Option<Heap> {
    None
}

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
    #[cfg_attr(
        not(any(all(target_os = "linux", target_env = "gnu"), windows)),
        ignore = "needs the allocator of glibc or Windows"
    )]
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
