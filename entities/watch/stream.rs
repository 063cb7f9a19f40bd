//! [`Watch`]: the answers of a feed, as one watcher reads them.

use std::{
    fmt,
    marker::PhantomData,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use chinwag::{CallError, actors::extension::watch};
use futures_util::{
    Stream, StreamExt,
    stream::{self, BoxStream},
};
use serde::de::DeserializeOwned;

use super::{
    feed::{Feed, Item, Latest},
    feeds::Feeds,
};
use crate::{answer, sender::Sender, wire::Envelope};

/// One watcher's place in a feed.
pub(crate) struct Watcher {
    /// The feed, until the watcher has had its first answer.
    new_in: Option<Arc<Feed>>,
    latest: watch::Receiver<Latest>,
}

impl Watcher {
    pub(crate) fn join(sender: &Arc<Sender>, call: Envelope) -> Result<Watcher, CallError> {
        Feeds::of(sender).join(call).map(|(feed, latest)| Watcher { new_in: Some(feed), latest })
    }

    async fn next(mut self) -> Option<(Item, Watcher)> {
        match self.new_in.take() {
            Some(feed) => feed.refresh().await,
            None => self.latest.changed().await.ok()?,
        }
        let item = self.latest.borrow_and_update().item.clone()?;
        Some((item, self))
    }

    pub(crate) fn items(self) -> BoxStream<'static, Item> {
        stream::unfold(self, Watcher::next).fuse().boxed()
    }
}

/// The answers of a message while an entity changes. Returned by [`EntityRef::watch`](crate::EntityRef::watch), and also a `Stream`.
///
/// The first answer reflects every call that had returned before it was awaited. A watch may skip versions, never goes
/// back, and always reaches the last one. A change of the state produces an answer even if that equals the previous
/// one. After a deletion, the answer is that of the default state.
///
/// The stream yields an error if no host or store answers for about 10 s, or if the handler fails. The watch goes
/// on after it. Only a watch that is refused, because of its key, its message or a limit, ends after its error.
#[must_use = "the watch ends when this is dropped"]
pub struct Watch<R>(BoxStream<'static, Result<Item, CallError>>, PhantomData<fn() -> R>);

impl<R: DeserializeOwned> Watch<R> {
    pub(crate) fn new(joined: Result<Watcher, CallError>) -> Watch<R> {
        let items = match joined {
            Ok(watcher) => watcher.items().map(Ok).boxed(),
            Err(why) => stream::iter([Err(why)]).boxed(),
        };
        Watch(items, PhantomData)
    }

    /// Waits for the next answer. Returns `None` once this node stops. If the wait is cancelled, nothing is lost.
    pub async fn next(&mut self) -> Option<Result<R, CallError>> {
        StreamExt::next(self).await
    }
}

impl<R: DeserializeOwned> Stream for Watch<R> {
    type Item = Result<R, CallError>;

    fn poll_next(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0
            .poll_next_unpin(task)
            .map(|item| item.map(|item| answer::read(item?.answer.as_ref().map_err(Clone::clone)?)))
    }
}

impl<R> fmt::Debug for Watch<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}
