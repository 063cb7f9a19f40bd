//! [`Endpoint`]: the address of a method of an actor, without the type of its messages, so that its code is compiled once.

use std::{
    any::Any,
    borrow::Cow,
    fmt,
    hash::{Hash, Hasher},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Performed},
    identity::{Gid, Nid, NodeAddr},
    keys::{KeyAddress, KeyName},
    value::{ConversionError, Text},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::{method::LocalAddress, receiver::RemoteMessage};
use crate::{
    cluster::{
        offered::Offered,
        providers::{is_unnamed, name_in, offer_key},
    },
    outbound::succession::Succession,
    runtime::{errors::has_stopped, forwarding::wait_for_earlier},
    wiring::{
        caller::Caller,
        closing::Closing,
        node_wiring::NodeWiring,
        outboxes::{Outbox, Target},
        peers::PeerTraffic,
        reading::reader,
    },
};

/// A method of an actor on any node, and the node that calls it.
#[derive(Clone)]
pub(crate) struct Endpoint {
    /// `None` if the address was read outside of a message, so that no node is known.
    caller: Option<Caller>,
    pub(crate) to: Arc<Destination>,
}

/// Where an address leads, as one node sees it.
pub(crate) struct Destination {
    pub target: Arc<Target>,
    /// Empty in the address of a whole actor.
    pub method: Text,
    /// The actor, if this node offers it.
    local: OnceLock<Local>,
    /// Whether a monitor has found that the actor's node is gone. It may only be cut off.
    pub has_lost_node: AtomicBool,
    /// Set if the address was made in a group, before its member was known to offer the actor.
    early: Option<Arc<EarlyName>>,
    /// Set if it leads to a key. The target then only names it.
    pub key: Option<Arc<KeyAddress>>,
}

/// The name of an actor that its member may come to offer everywhere, or in the address's group alone, as a singleton.
struct EarlyName {
    gid: Gid,
    member: Nid,
    /// Set once the member has said which. It has the actor if that is offered in the group.
    in_group: OnceLock<Option<Arc<Target>>>,
}

impl EarlyName {
    fn in_group(&self, wiring: &NodeWiring, everywhere: &Target) -> Option<&Arc<Target>> {
        if let Some(known) = self.in_group.get() {
            return known.as_ref();
        }
        let is_offered = |service: &str| wiring.cluster.facts.is_stated(&self.member, &offer_key(service));
        let own_name = name_in(&self.gid, &everywhere.key.actor);
        let target = is_offered(&own_name).then(|| Arc::new(Target::new(everywhere.node.clone(), own_name)));
        if target.is_none() && !is_offered(&everywhere.key.actor) {
            return None;
        }
        self.in_group.get_or_init(|| target).as_ref()
    }
}

/// A method of an actor of this node.
#[derive(Clone)]
pub(crate) struct Local {
    pub offered: Arc<Offered>,
    method: usize,
}

impl Local {
    /// Returns the way into the mailbox, and the address that it needs, unless the method takes another type of message.
    pub(super) fn way<M: RemoteMessage>(&self) -> Option<(&LocalAddress<M>, &dyn Any)> {
        let (typed, address) = self.offered.typed_method(self.method)?;
        Some(((typed as &dyn Any).downcast_ref()?, address))
    }
}

impl Endpoint {
    pub(crate) fn new(caller: Option<Caller>, node: &NodeAddr, service: Text, method: Text) -> Endpoint {
        // the other keys of a node's configuration are of no use to a call
        Endpoint::of_target(caller, Target::new(node.bare(), service), method, None)
    }

    /// Returns the address of a target. With a group, an actor of its name in that group comes first.
    fn of_target(caller: Option<Caller>, target: Target, method: Text, gid: Option<Gid>) -> Endpoint {
        if let Some(key) = KeyAddress::of_service(&target.key.actor) {
            let target = Arc::new(Target::moving(target.node, &key.name.gid, target.key.actor));
            return Endpoint { caller, to: Destination::new(target, method, None, Some(Arc::new(key))) };
        }
        let early = gid.map(|gid| Arc::new(EarlyName { gid, member: target.node.key(), in_group: OnceLock::new() }));
        let to = Destination::new(Arc::new(target), method, early, None);
        // The node has to know an address to close it when the actor's node stops.
        if let Some(wiring) = caller.as_ref().map(Caller::wiring)
            && is_unnamed(to.service())
            && !to.target.is_of(&wiring.me)
        {
            to.closing(&wiring.traffic);
        }
        Endpoint { caller, to }.resolved().into_owned()
    }

    /// Returns the address by the name that the actor's member has stated.
    pub(crate) fn resolved(&self) -> Cow<'_, Endpoint> {
        let early = self.to.early.as_ref().zip(self.caller.as_ref());
        match early.and_then(|(early, caller)| early.in_group(caller.wiring(), &self.to.target)) {
            Some(target) => {
                let to = Destination::new(target.clone(), self.to.method.clone(), None, None);
                Cow::Owned(Endpoint { caller: self.caller.clone(), to })
            }
            None => Cow::Borrowed(self),
        }
    }

    /// Returns the address of the actor that a member offers under a name, in a group or else everywhere.
    pub(super) fn of_member(
        caller: &Caller,
        gid: Option<&Gid>,
        member: &NodeAddr,
        name: &Text,
        method: Text,
    ) -> Endpoint {
        Endpoint::of_target(Some(caller.clone()), Target::new(member.bare(), name.clone()), method, gid.cloned())
    }

    /// Returns the address of whichever instance a singleton has.
    pub(super) fn of_succession(caller: &Caller, succession: &Succession, method: Text) -> Endpoint {
        Endpoint { caller: Some(caller.clone()), to: Destination::new(succession.target.clone(), method, None, None) }
    }

    /// Returns an address that no node calls.
    pub(crate) fn of_nobody() -> Endpoint {
        Endpoint::new(None, &NodeAddr::new("127.0.0.1", 0), Text::default(), Text::default())
    }

    /// Returns the address of a key.
    pub(super) fn of_key(caller: &Caller, key: &KeyName, may_start: bool, method: Text) -> Endpoint {
        Endpoint::new(Some(caller.clone()), &caller.wiring().me, key.service(may_start), method)
    }

    /// Returns the same address, whose messages do not start its key.
    pub(super) fn if_running(&self) -> Endpoint {
        let Some(key) = &self.to.key else { return self.clone() };
        let may_start = false;
        Endpoint::new(self.caller.clone(), self.to.node(), key.name.service(may_start), self.to.method.clone())
    }

    /// Returns the address for another node, which has to find out by itself whether the actor is gone.
    pub(super) fn through(&self, caller: &Caller) -> Endpoint {
        let to = &self.resolved().to;
        Endpoint::of_member(caller, to.open_group(), to.node(), to.service(), to.method.clone())
    }

    pub(super) fn with_deadline(&self, deadline: Duration) -> Endpoint {
        Endpoint { caller: self.caller.as_ref().map(|caller| caller.with_deadline(deadline)), to: self.to.clone() }
    }

    pub(super) fn despite_drain(&self) -> Endpoint {
        Endpoint { caller: self.caller.as_ref().map(Caller::despite_drain), to: self.to.clone() }
    }

    pub(super) fn with_method(&self, method: &str) -> Endpoint {
        Endpoint {
            caller: self.caller.clone(),
            to: Destination::new(self.to.target.clone(), method.into(), self.to.early.clone(), self.to.key.clone()),
        }
    }

    pub(crate) fn caller(&self) -> Result<&Caller, CallError> {
        let read_outside = || {
            let message = format!("{} was read outside of a message; `through` says which node calls it", self.to);
            CallError::new(ErrorKind::Unsupported, message)
        };
        self.caller.as_ref().ok_or_else(read_outside)
    }

    /// Checks that a message may be sent now. Returns its caller, and its actor if this node offers it.
    pub(super) fn open(&self) -> Result<(&Caller, Option<Cow<'_, Local>>), CallError> {
        let caller = self.caller()?;
        wait_for_earlier();
        caller.refuse_new_work()?;
        if self.to.target.moves() {
            self.to.target.attach(|| outbox_of(caller.wiring(), &self.to))?;
            return Ok((caller, None));
        }
        let local = self.to.local(caller.wiring())?;
        if local.is_none() && self.to.closing(&caller.wiring().traffic).is_some_and(Closing::is_closed) {
            return Err(has_stopped(&self.to));
        }
        Ok((caller, local))
    }
}

/// Returns the outbox of a destination that moves, which its feature has.
fn outbox_of(wiring: &Arc<NodeWiring>, to: &Destination) -> Result<Arc<Outbox>, CallError> {
    let found = wiring.features.iter().find_map(|feature| feature.outbox_of(wiring, to.service()));
    found.unwrap_or_else(|| Err(has_stopped(to)))
}

impl Destination {
    fn new(
        target: Arc<Target>,
        method: Text,
        early: Option<Arc<EarlyName>>,
        key: Option<Arc<KeyAddress>>,
    ) -> Arc<Destination> {
        Arc::new(Destination { target, method, local: OnceLock::new(), has_lost_node: false.into(), early, key })
    }

    /// Returns the group in which the actor may yet be offered.
    fn open_group(&self) -> Option<&Gid> {
        self.early.as_ref().filter(|early| early.in_group.get().is_none()).map(|early| &early.gid)
    }

    pub(crate) fn node(&self) -> &NodeAddr {
        &self.target.node
    }

    pub(crate) fn service(&self) -> &Text {
        &self.target.key.actor
    }

    /// Returns the name under which its messages travel.
    pub(super) fn method_on_host(&self) -> Cow<'_, Text> {
        match &self.key {
            Some(key) if !key.may_start => Cow::Owned(key.method_on_host(&self.method)),
            _ => Cow::Borrowed(&self.method),
        }
    }

    /// Returns what says whether the actor has ended, unless it has a name, under which another one can be offered.
    pub(crate) fn closing(&self, traffic: &PeerTraffic) -> Option<&Closing> {
        let outbox = is_unnamed(self.service()).then(|| self.target.outbox(&traffic.outboxes))?;
        Some(&outbox.ok()?.closing)
    }

    /// Notes that the actor's node has said that it lacks the actor.
    pub(crate) fn note_end(&self, traffic: &PeerTraffic) {
        if let Some(closing) = self.closing(traffic) {
            closing.close();
        }
    }

    /// Returns the method if this node offers it.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if the address has led to an actor of this node, and none of its name runs.
    pub(crate) fn local(&self, wiring: &NodeWiring) -> Result<Option<Cow<'_, Local>>, CallError> {
        if !self.target.is_of(&wiring.me) {
            return Ok(None);
        }
        let known = self.local.get();
        if let Some(local) = known.filter(|local| !local.offered.is_withdrawn() && local.offered.is_connected()) {
            return Ok(Some(Cow::Borrowed(local)));
        }
        match wiring.offers.find(self.service()) {
            Some(offered) if offered.is_connected() => {
                let Some((method, _)) = offered.method(&self.method) else { return Ok(None) };
                let local = Local { offered, method };
                // An error means that this is a later actor of the name.
                let _ = self.local.set(local.clone());
                Ok(Some(Cow::Owned(local)))
            }
            // it may be a service
            None if known.is_none() && !is_unnamed(self.service()) => Ok(None),
            _ => {
                self.note_end(&wiring.traffic);
                Err(has_stopped(self))
            }
        }
    }

    pub(super) fn unwritable(&self, why: ConversionError) -> CallError {
        CallError::argument(&format!("{}.{}", self.service(), self.method), 1, "message", why)
    }

    /// Returns the error of a call as the caller of the actor sees it.
    pub(super) fn explain(&self, traffic: &PeerTraffic, error: CallError) -> CallError {
        if error.performed() != Performed::No || !matches!(error.kind, ErrorKind::UnknownService | ErrorKind::NoOffer) {
            return error;
        }
        self.note_end(traffic);
        match error.kind {
            ErrorKind::UnknownService => CallError::new(ErrorKind::NoOffer, format!("{self} is not offered there")),
            _ => error,
        }
    }

    /// Returns whether a monitor has found the actor's node to be gone, and that is no member now.
    pub(crate) fn lacks_node(&self, wiring: &NodeWiring) -> bool {
        self.has_lost_node.load(Ordering::Relaxed) && !wiring.has_member(&self.node().key())
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.method.is_empty() { "" } else { "." };
        if let Some(key) = &self.key {
            return write!(f, "{}{dot}{} of {}", key.name.actor(), self.method, key.name.gid);
        }
        write!(f, "{}{dot}{} of {}", self.service(), self.method, self.node())
    }
}

impl PartialEq for Destination {
    fn eq(&self, other: &Destination) -> bool {
        self.target.key == other.target.key && self.method == other.method
    }
}

impl Hash for Destination {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.target.key.hash(state);
        self.method.hash(state);
    }
}

/// An address as a value: what `comm.send` takes as its second argument.
#[derive(Serialize, Deserialize)]
#[serde(expecting = "the address of an actor")]
struct WrittenAddress<'a> {
    #[serde(borrow)]
    node: WrittenHost<'a>,
    #[serde(borrow)]
    service: Cow<'a, str>,
    #[serde(borrow, default, skip_serializing_if = "str::is_empty")]
    method: Cow<'a, str>,
    /// The group of an address whose actor was not offered yet.
    #[serde(default, rename = "madeIn", skip_serializing_if = "Option::is_none")]
    made_in: Option<Gid>,
}

#[derive(Serialize, Deserialize)]
#[serde(expecting = "the address of a node")]
struct WrittenHost<'a> {
    #[serde(borrow)]
    ip: Cow<'a, str>,
    #[serde(deserialize_with = "read_port")]
    port: u16,
    #[serde(borrow, default, rename = "mountedAt", skip_serializing_if = "str::is_empty")]
    prefix: Cow<'a, str>,
}

/// Reads a port, which a value of JavaScript may have as a float.
fn read_port<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u16, D::Error> {
    let port = f64::deserialize(deserializer)?;
    if f64::from(port as u16) == port { Ok(port as u16) } else { Err(D::Error::custom(format!("{port} is no port"))) }
}

impl Serialize for Endpoint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let to = &self.resolved().to;
        let node = to.node();
        let node = WrittenHost { ip: node.ip().into(), port: node.port(), prefix: node.prefix().into() };
        let service = to.service().as_str().into();
        WrittenAddress { node, service, method: to.method.as_str().into(), made_in: to.open_group().cloned() }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Endpoint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Endpoint, D::Error> {
        let WrittenAddress { node, service, method, made_in } = WrittenAddress::deserialize(deserializer)?;
        let node = NodeAddr::new(&*node.ip, node.port).with_prefix(&node.prefix);
        let target = Target::checked(node, Text::from(&*service)).map_err(D::Error::custom)?;
        Ok(Endpoint::of_target(reader(), target, Text::from(&*method), made_in))
    }
}
