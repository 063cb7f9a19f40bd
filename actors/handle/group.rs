//! A group of nodes, and typed calls on it.

use std::{fmt, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorKind, GroupReply, IntoArguments, Remote, Reply},
    group,
    identity::Gid,
};
use futures_util::StreamExt as _;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::answers::Answers;
use crate::{
    cluster::providers::check_for_many,
    outbound::{
        fan_out::{call_all_members, call_members},
        leavers::Leavers,
    },
    runtime::departure::departing,
    wiring::caller::Caller,
};

/// A group of nodes, addressed as one. Returned by [`NodeHandle::group`](super::NodeHandle::group).
///
/// A call on a group goes to all members at once, and returns a value or an error for each. It ends at its deadline, with
/// `DeadlineExceeded` for each member that has not answered.
///
/// The copies of one call's arguments may take 32 MiB, and those of all calls on groups 256 MiB. Past that, the node calls fewer members at
/// once. The large answers that these calls collect may take 256 MiB. A member whose answer does not fit has the error `Interrupted`.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::Remote;
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.groups().put("pair", [node.addr().clone()]).await?;
/// let pair = node.group("pair");
/// let ports = pair.comm().send(("port",), &Remote::new("status", "get")).await?;
/// assert!(ports.errors.is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct Group {
    caller: Caller,
    gid: Result<Gid, CallError>,
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("gid", &self.gid).finish_non_exhaustive()
    }
}

impl Group {
    pub(crate) fn new(caller: Caller, gid: Result<Gid, CallError>) -> Group {
        Group { caller, gid }
    }

    /// The group's name.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the text that the group was asked for is not a valid name.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.group("all").gid()?.as_str(), "all");
    /// assert!(node.group("no/name").gid().is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn gid(&self) -> Result<&Gid, CallError> {
        self.gid.as_ref().map_err(Clone::clone)
    }

    /// The members, as this node sees them.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`].
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert!(node.group("all").members().await?.contains(&node.nid()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn members(&self) -> Result<Arc<group::Group>, CallError> {
        self.caller.members(self.gid()?).await
    }

    /// Waits until this node knows the group, for as long as a call may take.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if it does not know the group by then.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let (pair, groups) = (node.group("pair"), node.groups());
    /// let (known, put) = tokio::join!(pair.known(), groups.put("pair", [node.addr().clone()]));
    /// assert!(known.is_ok() && put.is_ok());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn known(&self) -> Result<(), CallError> {
        let wiring = self.caller.wiring();
        let mut changes = wiring.cluster.group_changes.subscribe();
        let waiting = async {
            while matches!(self.members().await, Err(why) if why.kind == ErrorKind::UnknownGroup) {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        // whether the time was enough shows in the result
        let _ = timeout(wiring.time.clock.to_real(self.caller.deadline()), waiting).await;
        self.members().await.map(drop)
    }

    /// Calls a service of the group, and reads the answer as a `T`.
    ///
    /// # Errors
    /// The errors of [`NodeHandle::call`](super::NodeHandle::call), [`ErrorKind::Partial`] if members failed, and
    /// [`ErrorKind::BadAnswer`] if the answer is not a `T`.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let served = node.group("all").call::<u32>("status", "get", ("counts",)).await?;
    /// assert!(served > 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call<T: DeserializeOwned>(
        &self,
        service: &str,
        method: &str,
        arguments: impl IntoArguments,
    ) -> Result<T, CallError> {
        self.call_untyped(service, method, arguments).await?.read()
    }

    /// Calls a service of the group, and returns the answer as it came: with the errors of members that failed.
    ///
    /// Most programs need only [`actor_for`](Group::actor_for), which is typed, or [`call`](Group::call), which is not.
    ///
    /// # Errors
    /// The errors of [`NodeHandle::call`](super::NodeHandle::call).
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Answer;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let served = node.group("all").call_untyped("status", "get", ("counts",)).await?;
    /// assert!(matches!(served, Answer::Group { errors, .. } if errors.is_empty()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call_untyped(&self, service: &str, method: &str, arguments: impl IntoArguments) -> Reply {
        self.caller.call(self.gid()?.clone(), service, method, arguments).await
    }

    /// Calls a service of every member, waits for all of them, and reads each answer as a `T`.
    ///
    /// Most programs need only [`actor_for`](Group::actor_for), which is typed, or [`call`](Group::call), which is not.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`]. The failures of members are part of the reply.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let ports = node.group("all").call_each::<u16>("status", "get", ("port",)).await?;
    /// assert_eq!(ports.values[&node.sid()], 8080);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call_each<T: DeserializeOwned + 'static>(
        &self,
        service: &str,
        method: &str,
        arguments: impl IntoArguments,
    ) -> Result<GroupReply<T>, CallError> {
        let caller = self.caller.once_joined(self.gid()?).await?;
        let members = caller.members(self.gid()?).await?;
        let remote = Remote::new(service, method);
        let leavers = Leavers::from_now(&caller);
        let mut answers =
            call_all_members(&caller, self.gid()?, &members, &remote, departing(|| arguments.into_arguments())?)
                .await?;
        let mut replies = GroupReply::default();
        while let Some((sid, reply)) = answers.next().await {
            replies.insert(sid, reply.and_then(|answer| answer.read()));
        }
        if !replies.values.is_empty() {
            leavers.omit(self.gid()?, &mut replies.errors).await;
        }
        Ok(replies)
    }

    /// Calls a service of every member, and returns the answers as they arrive, so that the slowest member delays nobody.
    ///
    /// Most programs need only [`actor_for`](Group::actor_for), which is typed, or [`call`](Group::call), which is not.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`]. The failures of members are among the answers.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let quickest = node.group("all").ask::<u16>("status", "get", ("port",)).await?.first(1).await;
    /// assert_eq!(quickest.values.into_values().next(), Some(8080));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn ask<T: DeserializeOwned + 'static>(
        &self,
        service: &str,
        method: &str,
        arguments: impl IntoArguments,
    ) -> Result<Answers<T>, CallError> {
        let caller = self.caller.once_joined(self.gid()?).await?;
        let members = caller.members(self.gid()?).await?;
        let arguments = departing(|| arguments.into_arguments())?;
        let remote = Remote::new(service, method);
        check_for_many(&caller.wiring().cluster.facts.known(), self.gid()?, &remote, arguments.first())?;
        let (replies, asked) = call_members(&caller, self.gid()?, &members, &remote, arguments).await;
        let answers = replies.map(|(sid, reply)| (sid, reply.and_then(|answer| answer.read())));
        Ok(Answers::new(answers.boxed(), asked))
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }
}
