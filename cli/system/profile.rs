//! How this program was built.

/// The line that stands beside measured times, unless the build is fully optimized.
pub(crate) const CAVEAT: Option<&str> = if cfg!(debug_assertions) {
    Some("this build is not optimized; with `cargo run --release`, it is several times faster")
} else {
    None
};
