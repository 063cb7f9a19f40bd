//! What this process and its threads have used of the machine, and how much memory they may use, as far as the system reports
//! it.

use std::{path::Path, time::Duration};

/// The peak memory of this process in bytes, if the system reports it.
pub(crate) fn peak_memory() -> Option<u64> {
    // the peak of `getrusage` includes that of the program which has started this one
    bytes_of("VmHWM:", &std::fs::read_to_string("/proc/self/status").ok()?)
}

/// Returns the size in a line such as `MemTotal: 4096 kB`.
fn bytes_of(name: &str, figures: &str) -> Option<u64> {
    let size = figures.lines().find_map(|line| line.strip_prefix(name))?;
    size.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1_024)
}

/// The memory that this process may use, in bytes: that of the machine, or the lowest limit of its control groups.
pub(crate) fn memory_limit() -> Option<u64> {
    lowest_limit(|file| std::fs::read_to_string(file).ok())
}

fn lowest_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|figures| bytes_of("MemTotal:", &figures));
    let mut limits = Vec::from_iter(machine);
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let (root, name, group) = match line.splitn(3, ':').collect::<Vec<&str>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // the limit of a group above counts, too, and a container may see its own group as the root
        let files =
            Path::new(group.trim_start_matches('/')).ancestors().map(|group| Path::new(root).join(group).join(name));
        limits.extend(files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok()));
    }
    limits.into_iter().min()
}

/// The processor time of this thread so far, if the system reports it.
pub(crate) fn processor_time() -> Option<Duration> {
    cfg_select! {
        unix => nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID.now().ok().map(Duration::from),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn peak_memory_covers_what_was_allocated() {
        let block = std::hint::black_box(vec![1_u8; 32 << 20]);
        assert!(peak_memory().unwrap() >= 32 << 20);
        drop(block);
    }

    #[test]
    fn the_memory_of_the_process_is_the_lowest_of_the_machine_and_its_control_groups() {
        let limit = |files: &[(&str, &str)]| {
            let files = [&[("/proc/meminfo", "MemTotal:    4096 kB\nMemFree: 1 kB\n")], files].concat();
            lowest_limit(|file| {
                files.iter().find(|(name, _)| Path::new(name) == file).map(|(_, text)| text.to_string())
            })
        };
        assert_eq!(limit(&[]), Some(4 << 20));
        let own = ("/sys/fs/cgroup/a/b/memory.max", "max\n");
        let above = ("/sys/fs/cgroup/a/memory.max", "512\n");
        assert_eq!(limit(&[("/proc/self/cgroup", "0::/a/b\n"), own, above]), Some(512));
        let first_version = ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "256\n");
        assert_eq!(limit(&[("/proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1\n"), first_version]), Some(256));
    }
}
