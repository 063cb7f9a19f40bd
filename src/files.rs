//! The limit of the process on open files.

/// Returns how many files this process may open, if that is known.
pub(crate) fn most_open() -> Option<usize> {
    #[cfg(unix)]
    if let Ok(files) = rlimit::Resource::NOFILE.get_soft() {
        return Some(usize::try_from(files).unwrap_or(usize::MAX));
    }
    None
}
