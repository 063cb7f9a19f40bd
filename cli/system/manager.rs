//! Notifies the service manager that started this program, if it asks for that (`Type=notify` of systemd).

/// The state of the node.
pub(crate) enum Standing<'a> {
    /// The node listens. This does not wait until the node has joined, because a manager would kill a node whose seeds are down.
    /// `/readyz` says whether it has joined.
    Ready(#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has systemd"))] &'a str),
    /// The node reads its settings again. `Ready` follows.
    Reloading,
    Stopping,
}

/// Whether a service manager waits for notifications of this program.
pub(crate) fn is_managed() -> bool {
    cfg!(target_os = "linux") && std::env::var_os("NOTIFY_SOCKET").is_some()
}

/// Tells the service manager, if there is one.
pub(crate) fn tell_manager(standing: Standing<'_>) {
    #[cfg(target_os = "linux")]
    {
        use sd_notify::NotifyState;
        let told = match standing {
            Standing::Ready(status) => sd_notify::notify(&[NotifyState::Ready, NotifyState::Status(status)]),
            Standing::Reloading => {
                NotifyState::monotonic_usec_now().and_then(|now| sd_notify::notify(&[NotifyState::Reloading, now]))
            }
            Standing::Stopping => sd_notify::notify(&[NotifyState::Stopping]),
        };
        if let Err(why) = told {
            log::warn!(target: "chinwag::node", "cannot tell the service manager: {why}");
        }
    }
    #[cfg(not(target_os = "linux"))]
    let (Standing::Ready(_) | Standing::Reloading | Standing::Stopping) = standing;
}
