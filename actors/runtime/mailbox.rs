//! The last step of every message: into the mailbox of an actor of this program, and on to its answer.
//!
//! actix takes a message back if nobody waits for its answer, and does not say when a handler begins. So calls, one-way messages, rumors
//! and the messages of topics are all sent as requests, and their answers show what has become of them.

use std::{
    fmt,
    hash::{Hash, Hasher},
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, Waker},
};

use actix::{Message, Recipient, prelude::RecipientRequest};
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::{sync::oneshot, task::unconstrained};

use super::{home::Home, work::WorkToken};

/// Delivers messages of one type to an actor of this program.
pub struct Receiver<M: Message<Result: Send> + Send + 'static> {
    way: Arc<Way<M>>,
    home: Home,
}

enum Way<M: Message<Result: Send> + Send + 'static> {
    /// The address of the actor, as the application gave it.
    Recipient(Recipient<M>),
    Function(Box<dyn Fn(M) -> Option<Sent<M>> + Send + Sync>),
}

impl<M: Message<Result: Send> + Send + 'static> Clone for Receiver<M> {
    fn clone(&self) -> Receiver<M> {
        Receiver { way: self.way.clone(), home: self.home.clone() }
    }
}

impl<M: Message<Result: Send> + Send + 'static> fmt::Debug for Receiver<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Receiver")
    }
}

impl<M: Message<Result: Send> + Send + 'static> Receiver<M> {
    pub(crate) fn of_recipient(recipient: Recipient<M>) -> Receiver<M> {
        Receiver { way: Arc::new(Way::Recipient(recipient)), home: Home::default() }
    }

    /// Creates a receiver whose [`send`](Self::send) is this function.
    pub(crate) fn of_function(send: impl Fn(M) -> Option<Sent<M>> + Send + Sync + 'static) -> Receiver<M> {
        Receiver { way: Arc::new(Way::Function(Box::new(send))), home: Home::default() }
    }

    pub(crate) fn home(&self) -> &Home {
        &self.home
    }

    /// Returns false if the actor is known to have stopped.
    pub(crate) fn is_connected(&self) -> bool {
        !matches!(&*self.way, Way::Recipient(recipient) if !recipient.connected())
    }

    /// Puts a message into the mailbox, however full that is. Returns `None` if the actor has stopped.
    pub(crate) fn send(&self, message: M) -> Option<Sent<M>> {
        self.send_reusing(message, None)
    }

    #[inline(never)]
    fn send_reusing(&self, message: M, memory: Option<BoxedRequest<M>>) -> Option<Sent<M>> {
        match &*self.way {
            Way::Recipient(recipient) => Sent::to(recipient, message, memory),
            Way::Function(send) => send(message),
        }
    }
}

type BoxedRequest<M> = Pin<Box<RecipientRequest<M>>>;

/// A message in the mailbox of an actor, as the future of its result. That is `None` if the actor has ended first.
pub(crate) enum Sent<M: Message<Result: Send> + Send + 'static> {
    Request(BoxedRequest<M>),
    /// It counts among the work of an actor that the node has created.
    Supervised {
        result: oneshot::Receiver<M::Result>,
        _work: WorkToken,
    },
    Converted(BoxFuture<'static, Option<M::Result>>),
    Ended(Option<M::Result>),
}

impl<M: Message<Result: Send> + Send + 'static> Sent<M> {
    /// Sends a message, in the memory of a request that has ended if there is one.
    pub(crate) fn to(recipient: &Recipient<M>, message: M, memory: Option<BoxedRequest<M>>) -> Option<Sent<M>> {
        let request = recipient.connected().then(|| recipient.send(message))?;
        let mut sent = Sent::Request(match memory {
            Some(mut memory) => {
                memory.set(request);
                memory
            }
            None => Box::pin(request),
        });
        // If the mailbox is full, the request keeps the message until it is polled, and a later one could overtake it.
        match sent.poll_unpin(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(Sent::Ended(result)),
            Poll::Pending => Some(sent),
        }
    }

    /// Returns the same future, for a message that this one wraps.
    pub(crate) fn for_inner<I: Message<Result = M::Result> + Send>(self) -> Sent<I> {
        match self {
            Sent::Supervised { result, _work } => Sent::Supervised { result, _work },
            sent => Sent::Converted(Box::pin(sent)),
        }
    }
}

// A result is never pinned.
impl<M: Message<Result: Send> + Send + 'static> Unpin for Sent<M> {}

impl<M: Message<Result: Send> + Send + 'static> Future for Sent<M> {
    type Output = Option<M::Result>;

    #[inline(never)]
    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<M::Result>> {
        match self.get_mut() {
            Sent::Request(request) => request.poll_unpin(task).map(Result::ok),
            Sent::Supervised { result, .. } => result.poll_unpin(task).map(Result::ok),
            Sent::Converted(result) => result.poll_unpin(task),
            Sent::Ended(result) => Poll::Ready(result.take()),
        }
    }
}

/// The messages of a stream that an actor has yet to answer, each with a note of its sender.
pub(crate) struct Unanswered<M: Message<Result: Send> + Send + 'static, T> {
    pub receiver: Receiver<M>,
    sent: Vec<(T, Sent<M>)>,
    /// The memory of requests that have ended.
    spare: Vec<BoxedRequest<M>>,
}

impl<M: Message<Result: Send> + Send + 'static, T> Unanswered<M, T> {
    pub(crate) fn new(receiver: Receiver<M>, capacity: usize) -> Unanswered<M, T> {
        Unanswered { receiver, sent: Vec::with_capacity(capacity), spare: Vec::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.sent.len()
    }

    /// Sends a message. Returns false if the actor has stopped.
    pub(crate) fn send(&mut self, message: M, note: T) -> bool {
        let Some(sent) = self.receiver.send_reusing(message, self.spare.pop()) else { return false };
        if matches!(sent, Sent::Ended(Some(_))) {
            self.receiver.home.note_preemption();
        }
        self.sent.push((note, sent));
        true
    }

    /// Gives `end` the results that have come, and keeps the memory for `further` more messages. It is ready after the last one.
    pub(crate) fn collect(
        &mut self,
        task: &mut Context<'_>,
        further: usize,
        mut end: impl FnMut(&T, Option<M::Result>),
    ) -> Poll<()> {
        let Unanswered { sent, spare, .. } = self;
        without_budget(task, &mut |task| {
            sent.retain_mut(|(note, sent)| {
                let Poll::Ready(result) = sent.poll_unpin(task) else { return true };
                end(note, result);
                if spare.len() < further
                    && let Sent::Request(memory) = std::mem::replace(sent, Sent::Ended(None))
                {
                    spare.push(memory);
                }
                false
            });
        });
        if sent.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Polls channels outside of tokio's budget, which would make those that are ready look empty.
fn without_budget(task: &mut Context<'_>, poll: &mut dyn FnMut(&mut Context<'_>)) {
    let _ = pin!(unconstrained(futures_util::future::lazy(poll))).poll(task);
}

/// Returns the location of an actor's mailbox, which is all that actix hashes of an address.
pub(crate) fn mailbox_of(address: &impl Hash) -> Option<u64> {
    struct Location(Option<u64>);

    impl Hasher for Location {
        fn write_usize(&mut self, location: usize) {
            self.0 = Some(location as u64);
        }

        fn write(&mut self, _: &[u8]) {}

        fn finish(&self) -> u64 {
            self.0.unwrap_or_default()
        }
    }

    let mut location = Location(None);
    address.hash(&mut location);
    location.0
}
