//! The limit of the process on open files.

/// Returns how many files this process may open, if that is known.
pub(crate) fn most_open() -> Option<usize> {
    #[cfg(unix)]
    if let Ok(files) = rlimit::Resource::NOFILE.get_soft() {
        return Some(usize::try_from(files).unwrap_or(usize::MAX));
    }
    None
}

/// Raises the limit on open files as far as the system allows, because a node has a connection to each of many peers. A node does
/// this by itself when it spawns another.
///
/// ```
/// chinwag::tools::raise_file_limit();
/// ```
pub fn raise_file_limit() {
    #[cfg(unix)]
    if let Err(why) = rlimit::increase_nofile_limit(u64::MAX) {
        log::debug!(target: "chinwag::node", "cannot raise the limit on open files: {why}");
    }
}
