//! Requests to the node's own server that ask for a WebSocket. actix-http gives up their connections, and with them the 16 kB of buffers
//! that it would keep for each link.

use std::{convert::Infallible, future::poll_fn, io, pin::pin, rc::Rc};

use actix_codec::{Encoder as _, Framed, FramedParts};
use actix_http::{
    ConnectionType, Request,
    body::{BodySize, MessageBody as _},
    h1::{Codec, Message},
};
use actix_web::HttpResponse;
use futures_util::{FutureExt as _, SinkExt as _, future::LocalBoxFuture};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    request::Head,
    served::Served,
    server::{link_of, serve},
};

/// Serves the link that a request opens, or else answers the request and closes its connection.
pub(super) fn upgrade<T: AsyncRead + AsyncWrite + Unpin + 'static>(
    mut request: Request,
    framed: Framed<T, Codec>,
    served: Option<Rc<Served>>,
) -> LocalBoxFuture<'static, Result<(), Infallible>> {
    let Some(served) = served else { return Box::pin(async { Ok(()) }) };
    let (link, head) = match link_of(Head::from(&request), &served) {
        Ok(opened) => opened,
        // an error means that the client has gone
        Err(refusal) => return Box::pin(answer(request, refusal, framed, served).map(|_| Ok(()))),
    };
    // the server keeps the head for another request, and the head would keep the buffer in which it arrived
    request.headers_mut().clear();
    *request.uri_mut() = Default::default();
    let FramedParts { io, mut codec, read_buf, mut write_buf, .. } = framed.into_parts();
    match codec.encode(Message::Item((head, BodySize::Stream)), &mut write_buf) {
        Ok(()) => Box::pin(link.serve(io, &read_buf, write_buf).map(Ok)),
        Err(_) => Box::pin(async { Ok(()) }),
    }
}

async fn answer<T: AsyncWrite + Unpin>(
    request: Request,
    refusal: Option<Box<HttpResponse>>,
    mut framed: Framed<T, Codec>,
    served: Rc<Served>,
) -> io::Result<()> {
    let Ok(mut response) = match refusal {
        Some(refusal) => Ok((*refusal).into()),
        None => serve(request, served).await,
    };
    response.head_mut().set_connection_type(ConnectionType::Close);
    // after a request for an upgrade, actix-http would announce chunks and write none
    response.head_mut().no_chunking(true);
    let (head, body) = response.into_parts();
    framed.send(Message::Item((head, body.size()))).await?;
    let mut body = pin!(body);
    while let Some(Ok(part)) = poll_fn(|task| body.as_mut().poll_next(task)).await {
        framed.send(Message::Chunk(Some(part))).await?;
    }
    framed.send(Message::Chunk(None)).await?;
    futures_util::SinkExt::<Message<_>>::close(&mut framed).await
}
