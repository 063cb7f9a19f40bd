//! What the system says of a socket that was looked up by its addresses.

/// A TCP socket of any process of this machine.
#[derive(Clone, Copy, Debug)]
pub(in crate::http) struct FoundSocket {
    pub is_listener: bool,
    /// The bytes that have arrived and were not read.
    #[cfg(target_os = "linux")]
    pub unread: u32,
    /// The user who has opened it, or `None` if it has been closed.
    pub user: Option<u32>,
}
