//! The node that a worker of a server answers for.

use std::{any::Any, convert::Infallible, rc::Rc, sync::Arc};

use actix_http::{Request, body::BoxBody};
use chinwag_actors::{crossing::Crossing, handle::NodeHandle};
use futures_util::future::LocalBoxFuture;

use super::state::ServerState;

/// What a worker needs to answer the requests for a node.
pub(crate) struct Served {
    pub node: NodeHandle,
    /// Makes the calls of the requests.
    pub crossing: Crossing,
    pub state: Arc<ServerState>,
    /// Dropped with the worker and its last connection.
    pub _held: Box<dyn Any>,
}

/// What actix-http sends.
pub(crate) type Sent = actix_http::Response<BoxBody>;

/// Answers one request. The server passes its function to each tunnel, whose requests it answers like all others.
pub(super) type Serve = fn(Request, Rc<Served>) -> LocalBoxFuture<'static, Result<Sent, Infallible>>;
