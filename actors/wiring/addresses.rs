//! [`Addresses`]: which of a node's actors handles which messages.
//!
//! The type of an address names messages and no actor type, so a sender depends on [`crate::wiring::messages`] alone.

use std::sync::Arc;

use actix::Message;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    peer,
};

use super::messages::{
    AddCallback, AddGroup, AddOffer, AddPart, Advance, Apply, Broadcast, Close, Configuration, ConfirmMembers, Cross,
    Deleted, Dispatch, DispatchPacked, Enter, Evaluate, Farewell, FinishSaving, Greet, GroupChanged, Inputs, Install,
    InterruptScripts, Keep, LatestLife, Meet, Members, NameAndChance, Observed, OwnGroups, PeersWith, Reconcile,
    RemoveGroup, RemoveOffer, SaveChanges, ScriptsIdle, SendCall, SetFanout, ShareFacts, StampAgain, StampEdit,
    StartService, StatedHashes, Stop, Subscribe,
};
use crate::{
    request::{FromPeer, Request},
    runtime::{
        errors::unknown_method,
        supervise::{Deliver, Delivery},
    },
};

/// Declares a trait for whatever handles all of these messages.
macro_rules! address {
    ($(#[$doc:meta])* $name:ident: $first:ty $(, $message:ty)*) => {
        $(#[$doc])*
        pub(crate) trait $name: Deliver<$first> $(+ Deliver<$message>)* {}
        impl<T: Deliver<$first> $(+ Deliver<$message>)*> $name for T {}
    };
}

address! {
    /// The route table: every call enters the node through it.
    RoutesAddress: Dispatch, DispatchPacked, Cross, StartService, Apply, NameAndChance, AddCallback, Evaluate, InterruptScripts, ScriptsIdle,
        Install, AddOffer, RemoveOffer, AddGroup, RemoveGroup, Close
}
address! {
    /// The service `comm`, which calls other nodes.
    CommAddress: SendCall
}
address! {
    /// The map of groups.
    GroupsAddress: Members, OwnGroups, Configuration, StampEdit, StampAgain, Meet
}
address! {
    /// The gossip of all groups.
    GossipAddress: Request, FromPeer, Broadcast, Enter, StatedHashes, Deleted, SetFanout
}
address! {
    /// The membership: which nodes are alive.
    MembershipAddress: Request, FromPeer, Inputs, Observed, PeersWith, LatestLife, Greet, GroupChanged, Subscribe, Farewell,
        ConfirmMembers, ShareFacts
}
address! {
    /// The actor that starts and ends what the node runs.
    LifecycleAddress: Reconcile, Keep, AddPart, Advance, Stop, SaveChanges, FinishSaving, Close
}

/// The addresses of a node's actors, for any thread.
pub(crate) struct Addresses {
    pub routes: Arc<dyn RoutesAddress>,
    pub comm: Arc<dyn CommAddress>,
    pub groups: Arc<dyn GroupsAddress>,
    pub gossip: Arc<dyn GossipAddress>,
    /// `None` on a node that does not take part in membership.
    pub membership: Option<Arc<dyn MembershipAddress>>,
    pub lifecycle: Arc<dyn LifecycleAddress>,
}

impl Addresses {
    /// Passes a request of a peer to gossip or membership, whose state machines bound these requests themselves.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownMethod`] if the node does not take part in membership, and whatever gossip and membership refuse.
    pub(crate) fn answer(&self, request: FromPeer) -> Delivery<peer::Reply> {
        let method = request.request.method();
        match &self.membership {
            _ if method.is_gossip() => self.gossip.deliver(request),
            Some(membership) => membership.deliver(request),
            None => Box::pin(std::future::ready(Err(unknown_method("gossip", method.name())))),
        }
    }

    /// Makes the membership notice that a fact of this node has changed.
    pub(crate) async fn spread_facts(&self) {
        if let Some(membership) = &self.membership {
            // the actor notices the change with any message; a node that starts or ends needs none
            let _ = membership.deliver(Inputs::of([])).await;
        }
    }

    /// Sends a message to the membership.
    ///
    /// # Errors
    /// [`ErrorKind::Unsupported`] on a node that does not take part in membership.
    pub(crate) async fn ask_membership<M>(&self, message: M) -> Result<M::Result, CallError>
    where
        M: Message,
        dyn MembershipAddress: Deliver<M>,
    {
        let off = || CallError::new(ErrorKind::Unsupported, "this node takes no part in membership");
        self.membership.as_ref().ok_or_else(off)?.deliver(message).await
    }
}
