//! The signals that ask a program to end.

/// Returns a future that ends at SIGTERM or Ctrl-C. These signals no longer end the process, so [drain](crate::Node::drain) its node then.
///
/// ```no_run
/// # async fn run(node: chinwag::Node) -> std::io::Result<()> {
/// chinwag::tools::shutdown_signal()?.await;
/// node.drain().await;
/// # Ok(()) }
/// ```
///
/// # Errors
/// If the system refuses the handlers.
///
/// # Panics
/// Outside of a tokio runtime with I/O.
pub fn shutdown_signal() -> std::io::Result<impl Future<Output = ()> + Send + 'static> {
    cfg_select! {
        unix => {
            use actix_web::rt::signal::unix::{SignalKind, signal};
            let mut terminated = signal(SignalKind::terminate())?;
            let mut interrupted = signal(SignalKind::interrupt())?;
            Ok(async move {
                tokio::select! {
                    _ = terminated.recv() => {}
                    _ = interrupted.recv() => {}
                }
            })
        }
        _ => Ok(async {
            if actix_web::rt::signal::ctrl_c().await.is_err() {
                std::future::pending().await
            }
        }),
    }
}
