//! Settings of the C library's allocator. They have an effect only on Linux with glibc.

#![allow(unsafe_code, reason = "only libc has the settings of its allocator")]

/// Uses one heap for all threads: a node runs on one thread, and each further heap would cost pages of its own. Call it
/// before there are threads. It is not for programs with several busy threads, which would wait for each other.
pub(crate) fn one_heap() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::set(libc::M_ARENA_MAX, 1);
}

/// Takes memory in large steps, keeps it, and does not merge small blocks: a simulation is about to need much.
pub(crate) fn large_steps() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for (knob, value) in [(libc::M_TOP_PAD, 64 << 20), (libc::M_TRIM_THRESHOLD, libc::c_int::MAX), (libc::M_MXFAST, 0)]
    {
        glibc::set(knob, value);
    }
}

/// Gives memory back to the system after a peak that the allocator keeps although nothing uses it. It returns only if
/// the platform does not report the resident size.
///
/// glibc keeps free memory below a block that is in use, and a node always has such blocks: connections and tasks. This
/// reads the resident size from time to time, which takes about 10 µs. It asks the allocator for its figures only if
/// the node has more memory than before, and trims only if much of it is free.
pub(crate) async fn give_back() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        let mut watch = Watch::default();
        // the first look is at the start, before any peak
        while let Some(resident) = glibc::resident() {
            watch.look(resident, glibc::used, || {
                glibc::trim();
                glibc::resident()
            });
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// The time between two looks. Memory is given back within twice this time, because a look during a peak does not count.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(4);

/// The amount of free memory in bytes that is not worth giving back, however little the program has.
#[cfg(any(test, all(target_os = "linux", target_env = "gnu")))]
const LITTLE: u64 = 256 << 10;

/// Decides when to trim. All figures are in bytes.
#[cfg(any(test, all(target_os = "linux", target_env = "gnu")))]
#[derive(Debug, Default)]
struct Watch {
    /// The smallest resident size so far, or `None` at first.
    lowest: Option<u64>,
    /// The smallest resident size without the memory in use: stacks, and memory that cannot be given back.
    apart: Option<u64>,
    /// The resident size and the memory in use after the last trim.
    trimmed: Option<(u64, u64)>,
}

#[cfg(any(test, all(target_os = "linux", target_env = "gnu")))]
impl Watch {
    /// Looks at the resident size. `used` returns the memory in use. `trim` gives memory back, and returns the new
    /// resident size.
    fn look(&mut self, resident: u64, used: impl FnOnce() -> u64, trim: impl FnOnce() -> Option<u64>) {
        let lowest = *self.lowest.insert(self.lowest.map_or(resident, |lowest| lowest.min(resident)));
        let worth = (lowest / 10).max(LITTLE);
        if self.apart.is_some() && resident <= lowest + worth {
            return;
        }
        let used = used();
        let apart = resident.saturating_sub(used);
        let apart = *self.apart.insert(self.apart.map_or(apart, |least| least.min(apart)));
        if resident.saturating_sub(used + apart) <= worth {
            return;
        }
        // a further trim gives back no more than the last one, unless more memory has become free since
        let same = |(then, in_use): (u64, u64)| resident <= then + worth && used.abs_diff(in_use) <= worth;
        if self.trimmed.is_some_and(same) {
            return;
        }
        let after = trim().unwrap_or(resident);
        self.trimmed = Some((after, used));
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc {
    pub(super) fn set(knob: libc::c_int, value: libc::c_int) {
        // SAFETY: mallopt takes two numbers and changes only the allocator's own settings.
        if unsafe { libc::mallopt(knob, value) } == 0 {
            log::debug!(target: "chinwag::node", "the allocator refuses to set {knob} to {value}");
        }
    }

    /// The resident memory that is not mapped from files: heap, stacks, and data that was written to.
    pub(super) fn resident() -> Option<u64> {
        let figures = std::fs::read_to_string("/proc/self/statm").ok()?;
        let mut figures = figures.split(' ').skip(1).map_while(|pages| pages.parse::<u64>().ok());
        let all = figures.next()?;
        let of_files = figures.next()?;
        let page = nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE).ok()??;
        Some(all.saturating_sub(of_files) * u64::try_from(page).ok()?)
    }

    /// The memory that the allocator's users hold.
    pub(super) fn used() -> u64 {
        // SAFETY: mallinfo2 takes no argument, uses only the allocator's own locks, and returns its counts by value.
        let info = unsafe { libc::mallinfo2() };
        info.uordblks.saturating_add(info.hblkhd) as u64
    }

    /// Gives back all whole pages that are free.
    pub(super) fn trim() {
        // SAFETY: malloc_trim takes a number and touches only memory that is free.
        unsafe { libc::malloc_trim(0) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    /// Makes a look with these figures. Returns whether it asked the allocator, and whether it trimmed down to `after`.
    fn look(watch: &mut Watch, resident: u64, used: u64, after: u64) -> (bool, bool) {
        let mut asked = false;
        let mut trimmed = false;
        let used = || {
            asked = true;
            used
        };
        watch.look(resident, used, || {
            trimmed = true;
            Some(after)
        });
        (asked, trimmed)
    }

    #[test]
    fn memory_is_trimmed_once_after_a_peak_and_not_at_rest() {
        let mut watch = Watch::default();
        assert_eq!(look(&mut watch, 8 * MB, 2 * MB, 0), (true, false));
        // at rest, the allocator is not asked
        assert_eq!(look(&mut watch, 8 * MB, 2 * MB, 0), (false, false));
        assert_eq!(look(&mut watch, 8 * MB + 500_000, 2 * MB, 0), (false, false));
        // during the peak nearly all memory is in use, and after it nearly none
        assert_eq!(look(&mut watch, 50 * MB, 44 * MB, 0), (true, false));
        assert_eq!(look(&mut watch, 50 * MB, 3 * MB, 10 * MB), (true, true));
        // fragments remain, and are not trimmed again
        assert_eq!(look(&mut watch, 10 * MB, 3 * MB, 10 * MB), (true, false));
        // the next peak ends with as much resident memory as a trim in its middle left
        assert_eq!(look(&mut watch, 60 * MB, 30 * MB, 36 * MB), (true, true));
        assert_eq!(look(&mut watch, 36 * MB, 30 * MB, 36 * MB), (true, false));
        assert_eq!(look(&mut watch, 36 * MB, 3 * MB, 9 * MB), (true, true));
    }

    #[test]
    fn memory_in_use_is_not_trimmed() {
        let mut watch = Watch::default();
        look(&mut watch, 8 * MB, 2 * MB, 0);
        for used in 3..100 {
            assert!(!look(&mut watch, (6 + used) * MB, used * MB, 0).1, "{used}");
        }
    }
}
