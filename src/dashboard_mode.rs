//! The setting of the dashboard, which both the configuration and the server read.

/// Whether a node serves a dashboard, and what its pages may do.
///
/// ```
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let node = chinwag::Node::builder().port(0).dashboard(chinwag::DashboardMode::Read).start().await?;
/// println!("http://{}/", node.addr());
/// # node.stop().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum DashboardMode {
    /// There is no dashboard.
    #[default]
    Off,
    /// It shows what nodes say of themselves.
    Read,
    /// It can also send messages.
    Control,
}
