//! The answers of a group's members, one after another as they arrive.

use std::fmt;

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::{CallError, GroupReply},
    identity::Sid,
};
use futures_util::{StreamExt as _, stream::BoxStream};

/// The answers of a group's members, in the order in which they arrive. Returned by [`Group::ask`](super::Group::ask) and
/// [`AllMembers::ask`](crate::offer::AllMembers::ask).
///
/// Dropping it drops the calls that have no answer yet. A member that has received such a call may still perform it.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let mut ports = node.group("all").ask::<u16>("status", "get", ("port",)).await?;
/// while let Some((sid, port)) = ports.next().await {
///     println!("{sid}: {port:?}");
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "the members are called while their answers are awaited"]
pub struct Answers<T> {
    answers: BoxStream<'static, (Sid, Result<T, CallError>)>,
    /// How many members have not answered yet.
    awaited: usize,
}

impl<T> fmt::Debug for Answers<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers").field("awaited", &self.awaited).finish_non_exhaustive()
    }
}

impl<T> Answers<T> {
    pub(crate) fn new(answers: BoxStream<'static, (Sid, Result<T, CallError>)>, members: usize) -> Answers<T> {
        Answers { answers, awaited: members }
    }

    /// How many members have not answered yet.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let mut ports = node.group("all").ask::<u16>("status", "get", ("port",)).await?;
    /// assert_eq!(ports.awaited(), 1);
    /// ports.next().await;
    /// assert_eq!(ports.awaited(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn awaited(&self) -> usize {
        self.awaited
    }

    /// Waits for the next answer or failure, and returns `None` after the last. If the wait is cancelled, no answer is lost.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let mut ports = node.group("all").ask::<u16>("status", "get", ("port",)).await?;
    /// assert_eq!(ports.next().await, Some((node.sid(), Ok(8080))));
    /// assert_eq!(ports.next().await, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn next(&mut self) -> Option<(Sid, Result<T, CallError>)> {
        let answer = self.answers.next().await?;
        self.awaited = self.awaited.saturating_sub(1);
        Some(answer)
    }

    /// Waits until `count` members have answered, or until no more can. Failures that arrive before that are included.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let quickest = node.group("all").ask::<u16>("status", "get", ("port",)).await?.first(1).await;
    /// assert_eq!(quickest.values.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn first(mut self, count: usize) -> GroupReply<T> {
        let mut replies = GroupReply::default();
        while replies.values.len() < count {
            let Some((sid, answer)) = self.next().await else { break };
            replies.insert(sid, answer);
        }
        replies
    }

    /// Waits until `count` members have answered. Fails as soon as too many have failed for `count` to be reached.
    ///
    /// A majority of `n` members is `n / 2 + 1`. The members are those that this node knows, and members can see
    /// different groups, so a quorum is no consensus.
    ///
    /// # Errors
    /// [`ErrorKind::Partial`], with the failures as its cause.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let all = node.group("all");
    /// assert_eq!(all.ask::<u16>("status", "get", ("port",)).await?.quorum(1).await?.values.len(), 1);
    /// let too_many = all.ask::<u16>("status", "get", ("port",)).await?.quorum(2).await;
    /// assert_eq!(too_many.unwrap_err().kind, ErrorKind::Partial);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn quorum(mut self, count: usize) -> Result<GroupReply<T>, CallError> {
        let mut replies = GroupReply::default();
        while replies.values.len() < count && replies.values.len() + self.awaited >= count {
            let Some((sid, answer)) = self.next().await else { break };
            replies.insert(sid, answer);
        }
        replies.require(count)
    }

    /// Waits for all members.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let ports = node.group("all").ask::<u16>("status", "get", ("port",)).await?.all().await;
    /// assert!(ports.errors.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn all(self) -> GroupReply<T> {
        self.first(usize::MAX).await
    }
}
