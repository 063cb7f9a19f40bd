//! Follows the events of another node: the client's side of `streams/`.

use std::{fmt, time::Duration};

use actix_web::{http::header::HOST, web::Bytes};
use awc::error::PayloadError;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    value::Value,
    wire::{self, Limits},
};
use futures_util::{StreamExt as _, stream::LocalBoxStream};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    client::HttpTransport,
    connection::Exchange,
    requests::{refused, unreachable},
    streams::EVENTS,
    version::{self, THIS_VERSION, VERSION},
};

/// How long a node may say nothing. It sends a comment every few seconds while nothing happens, so one that says nothing for as long as
/// this cannot be reached any more.
const SILENCE: Duration = Duration::from_mins(1);

/// What happens to the members and groups of another node, as that node sees it. Returned by [`HttpTransport::events`]. The example of
/// [`next`](RemoteEvents::next) follows a node.
#[must_use = "events are received with `next`"]
pub struct RemoteEvents {
    parts: LocalBoxStream<'static, Result<Bytes, PayloadError>>,
    /// What has arrived and was not returned yet.
    text: Vec<u8>,
    /// No event ends within this many bytes of it.
    searched: usize,
}

impl fmt::Debug for RemoteEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RemoteEvents")
    }
}

impl RemoteEvents {
    /// Waits for the next event, which has the form of [`Event::to_value`](crate::membership::Event::to_value). Returns `None` once the
    /// connection has ended. If the wait is cancelled, no event is lost.
    ///
    /// ```no_run
    /// use std::time::Duration;
    /// use chinwag::{HttpTransport, Limits, NodeAddr};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default());
    /// let mut events = transport.events(&NodeAddr::new("127.0.0.1", 8080), Duration::from_secs(5)).await?;
    /// while let Some(event) = events.next().await {
    ///     println!("{event:?}");
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn next(&mut self) -> Option<Value> {
        loop {
            while let Some(end) = memchr::memmem::find(&self.text[self.searched..], b"\n\n") {
                let event: Vec<u8> = self.text.drain(..std::mem::take(&mut self.searched) + end + 2).collect();
                let data = event.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(b"data: "));
                // anything else is a comment
                if let Some(event) = data.and_then(|data| wire::decode_plain(data, &Limits::default()).ok()) {
                    return Some(event);
                }
            }
            self.searched = self.text.len().saturating_sub(1);
            let part = timeout(SILENCE, self.parts.next()).await.ok()??.ok()?;
            if self.text.len() + part.len() > 2 * Limits::default().bytes {
                return None;
            }
            self.text.extend_from_slice(&part);
        }
    }
}

impl HttpTransport {
    /// Follows what happens to the members and groups of a node from now on.
    ///
    /// # Errors
    /// Those of a call: the node was not reached in time, takes no part in membership, or does not admit the caller.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag::{HttpTransport, Limits, Node};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let node = Node::builder().port(0).start().await?;
    /// let mut events = HttpTransport::new(Limits::default()).events(node.addr(), Duration::from_secs(5)).await?;
    /// node.groups().put("pair", [node.addr().clone()]).await?;
    /// let event = events.next().await.expect("the node runs");
    /// assert_eq!(event.get("event").and_then(|name| name.as_str()), Some("groupChanged"));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn events(&self, of: &NodeAddr, time_left: Duration) -> Result<RemoteEvents, CallError> {
        self.stream(of, EVENTS, &[], time_left).await
    }

    /// Follows the server-sent events at any path of a node, such as `/chat/topics/subscribe` with the parameter `topic`.
    ///
    /// # Errors
    /// As [`events`](HttpTransport::events).
    pub async fn stream(
        &self,
        of: &NodeAddr,
        path: &str,
        parameters: &[(&str, &str)],
        time_left: Duration,
    ) -> Result<RemoteEvents, CallError> {
        let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let mut target = path.split('/').map(encode).collect::<Vec<_>>().join("/");
        for (index, (name, value)) in parameters.iter().enumerate() {
            target += &format!("{}{}={}", if index == 0 { '?' } else { '&' }, encode(name), encode(value));
        }
        let late = |_| CallError::new(ErrorKind::DeadlineExceeded, format!("{of} did not answer in time"));
        timeout_at(Instant::now() + time_left, self.open_events(of, &target)).await.map_err(late)?
    }

    async fn open_events(&self, of: &NodeAddr, target: &str) -> Result<RemoteEvents, CallError> {
        let url = format!("http://{}{}{target}", of.authority(), self.requests().prefix(of));
        let head = self.requests().client().get(url).insert_header((HOST, of.authority()));
        let head = head.insert_header((VERSION.clone(), THIS_VERSION.clone())).freeze();
        let head = head.map_err(|why| unreachable(of, &why))?;
        let limits = Limits::default();
        let exchange = Exchange::over_fresh_connection(of);
        let sending = async { head.send().await };
        let mut response = exchange.run(sending).await.map_err(|why| refused(of, &why))?;
        exchange.check_sent(of)?;
        version::check_answerer(of, response.headers().get(&VERSION))?;
        if response.status().is_success() {
            exchange.stream();
            return Ok(RemoteEvents { parts: response.boxed_local(), text: Vec::new(), searched: 0 });
        }
        let body = response.body().limit(limits.bytes).await.unwrap_or_default();
        Err(match wire::decode_pair(&body, &limits) {
            Ok((error, _)) if !error.is_nullish() => CallError::from_value(error),
            _ => CallError::new(ErrorKind::BadAnswer, format!("{of} answered {}", response.status())),
        })
    }
}
