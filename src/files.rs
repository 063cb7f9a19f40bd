//! The limit of the process on open files.

/// Returns how many files this process may open, if that is known.
pub(crate) fn most_open() -> Option<usize> {
    #[cfg(unix)]
    if let Ok(files) = rlimit::Resource::NOFILE.get_soft() {
        return Some(usize::try_from(files).unwrap_or(usize::MAX));
    }
    None
}

/// Warns if the program could allow itself more files, and a node may need them. A library leaves the limit alone, because the program may
/// use `select`, which takes no file above 1,023.
pub(crate) fn warn_of_low_limit() {
    /// The fewest files that `docs/limits.md` asks for.
    #[cfg(unix)]
    const NEEDED_FILES: u64 = 8_192;
    #[cfg(unix)]
    if let Ok((soft, hard)) = rlimit::Resource::NOFILE.get()
        && soft < hard.min(NEEDED_FILES)
    {
        log::warn!(
            target: "chinwag::node",
            "this process may open only {soft} files, and a node needs some for each peer and client; raise the limit with `ulimit -n` \
             or `chinwag::tools::raise_file_limit()`"
        );
    }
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
