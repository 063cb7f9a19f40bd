//! The socket of a running node.

use std::net::SocketAddr;

use chinwag_actors::handle::NodeHandle;
use chinwag_protocol::identity::NodeAddr;
use tokio::sync::{mpsc, watch};

/// The socket of a running node. [`Builder::on_start`](crate::Builder::on_start) gets it.
///
/// ```
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let node = chinwag::Node::builder().port(0).start().await?;
/// assert_eq!(node.server().address().port(), node.addr().port());
/// node.server().begin_stop();
/// node.stopped().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct ServerHandle {
    address: SocketAddr,
    running: NodeHandle,
    stop: mpsc::UnboundedSender<()>,
    gone: watch::Receiver<bool>,
}

impl ServerHandle {
    pub(crate) fn new(
        address: SocketAddr,
        running: NodeHandle,
        stop: mpsc::UnboundedSender<()>,
        gone: watch::Receiver<bool>,
    ) -> ServerHandle {
        ServerHandle { address, running, stop, gone }
    }

    /// The address that the socket is bound to. If an application serves the node, it is the address that the application
    /// stated.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).start().await?;
    /// println!("bound to {}", node.server().address());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until the node is gone.
    pub(crate) async fn stopped(&self) {
        let mut gone = self.gone.clone();
        // an error means that the node's last task is gone too
        let _ = gone.wait_for(|gone| *gone).await;
    }

    /// The address that the node tells others.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).start().await?;
    /// assert_eq!(node.server().node(), node.addr());
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn node(&self) -> &NodeAddr {
        self.running.addr()
    }

    /// Begins to stop the node, and returns at once. The node runs no call that arrives after this returns.
    ///
    /// [`Node::stop`](crate::Node::stop) does the same and waits for the end. [`NodeHandle::begin_stop`] does the same through the node's
    /// actors. Once the node is stopping, a further call has no effect.
    ///
    /// ```
    /// use chinwag::Node;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).start().await?;
    /// node.server().begin_stop();
    /// node.stopped().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn begin_stop(&self) {
        self.running.refuse_calls();
        // a node that is gone no longer receives
        let _ = self.stop.send(());
    }
}
