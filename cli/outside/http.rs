//! Posts a message to a server beside the node.

use std::error::Error;

use chinwag_protocol::outliers::BEFORE_STATUS;
use futures_util::future::{Either, select};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::{
    Request, Uri,
    body::Bytes,
    client::conn::http1,
    header::{CONNECTION, CONTENT_TYPE, HOST, HeaderValue},
};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::exchange::{Failed, MAX_OUTPUT, Stated, json, quote};

/// Returns the body of the response. Each message has a connection of its own, which cannot have been closed meanwhile. A redirect is not
/// followed, because it could lead to another machine.
pub(super) async fn post(url: &Uri, stated: Stated, message: String) -> Result<Vec<u8>, Failed> {
    let host = url.host().unwrap_or_default();
    let port = url.port_u16().unwrap_or(80);
    let socket = TcpStream::connect((host.trim_matches(['[', ']']), port)).await;
    let socket = socket.map_err(|why| Failed::NotBegun(format!("takes no connection: {why}")))?;
    let mut request =
        Request::post(format!("{}{}", url.path(), url.query().map(|query| format!("?{query}")).unwrap_or_default()))
            .header(HOST, format!("{host}:{port}"))
            .header(CONNECTION, "close")
            .header(CONTENT_TYPE, "application/json");
    for (name, value) in stated.into_iter().filter_map(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?)))
    {
        request = request.header(name, value);
    }
    let request = request.body(Full::new(Bytes::from(message))).map_err(|why| format!("cannot be asked: {why}"))?;
    let silent = |why: hyper::Error| format!("does not answer: {}", explained(&why));
    // the body must not wait until the head is acknowledged; a socket that has failed says so when it is written
    let _ = socket.set_nodelay(true);
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await.map_err(silent)?;
    let exchange = async {
        let (head, body) = sender.send_request(request).await.map_err(silent)?.into_parts();
        let body = Limited::new(body, MAX_OUTPUT).collect().await.map_err(|why| {
            if why.is::<LengthLimitError>() {
                format!("has answered with more than {MAX_OUTPUT} bytes")
            } else {
                format!("has broken off its answer: {}", explained(&*why))
            }
        })?;
        let body = body.to_bytes();
        if head.status.is_success() {
            Ok(body.into())
        } else {
            Err(Failed::Begun(format!("{BEFORE_STATUS}{}: {}", head.status, quote(&body)), json(&body)))
        }
    };
    // the exchange learns how the connection has ended
    match select(std::pin::pin!(exchange), connection).await {
        Either::Left((answer, _)) => answer,
        Either::Right((_, exchange)) => exchange.await,
    }
}

fn explained(why: &dyn Error) -> String {
    why.source().map_or_else(|| why.to_string(), |source| format!("{why}: {source}"))
}
