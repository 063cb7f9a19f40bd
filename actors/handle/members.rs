//! The members of the cluster and their tags, as this node knows them.

use std::{collections::BTreeMap, fmt, sync::Arc};

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::CallError,
    identity::{Nid, NodeAddr, Sid},
    swim::Status,
    value::Value,
};
use serde::{Serialize, de::DeserializeOwned};

#[cfg(doc)]
use super::NodeHandle;
use crate::{
    cluster::facts::{self, KnownFacts, MemberFacts},
    wiring::caller::Caller,
};

/// A member of the cluster, as this node knows it. Returned by [`NodeHandle::members`].
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.tags().set("rack", "b").await?;
/// for member in node.members().await? {
///     println!("{} at {} is in rack {:?}", member.sid, member.node, member.tags.get("rack"));
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Member {
    /// The member's identifier.
    pub nid: Nid,
    /// The key of the member in the group `all` on this node.
    pub sid: Sid,
    /// The member's address.
    pub node: NodeAddr,
    /// Whether the member is alive, as far as this node knows. A node that was removed is no member.
    pub status: Status,
    /// The member's zone.
    pub zone: Option<chinwag_protocol::zone::Zone>,
    /// The member's tags.
    pub tags: TagMap,
    /// How many calls the member had under way when it last said so to this node, or `None` if it has not.
    pub load: Option<u32>,
}

/// The tags that a member has at one time, by name. Reading them asks no other node and copies nothing.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.tags().set("cores", 8).await?;
/// let tags = node.tags().all();
/// assert_eq!(tags.iter().map(|(name, _)| name).collect::<Vec<_>>(), ["cores"]);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Default, PartialEq)]
pub struct TagMap(Option<Arc<MemberFacts>>);

impl fmt::Debug for TagMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl TagMap {
    pub(super) fn of(known: &KnownFacts, member: &Nid) -> TagMap {
        TagMap(known.members.get(member).cloned())
    }

    /// Returns a tag, or `None` if there is none of this name.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.tags().set("zone", "b").await?;
    /// assert_eq!(node.tags().all().get("zone"), Some(&"b".into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.as_ref()?.entries.get(facts::tag_key(name).as_str())
    }

    /// Iterates over the tags in the order of their names.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.tags().all().iter().count(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.0.iter().flat_map(|facts| facts::tags(facts))
    }
}

/// The tags of a node: what it says of itself to all members. Returned by [`NodeHandle::tags`].
///
/// A tag is a name and a value of any serde type. Only the node itself sets its tags, at any time. The other members know a
/// change within a second, and read it without asking, from [`NodeHandle::members`]. They forget the tags of a member that
/// fails or leaves, and know them again when it returns; a node that is started again has none. All tags and offers of a
/// node together take at most 64 KiB. A node that takes no part in membership keeps its tags to itself.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.tags().set("zone", "b").await?;
/// node.tags().set("cores", 8).await?;
/// assert_eq!(node.tags().get::<String>("zone")?.as_deref(), Some("b"));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub struct Tags<'a>(&'a Caller);

impl<'a> Tags<'a> {
    pub(super) fn new(caller: &'a Caller) -> Tags<'a> {
        Tags(caller)
    }

    /// Notes which tags the node's settings have now, so that these do not outlive their setting in the data directory.
    #[doc(hidden)]
    pub fn note_configured(&self, tags: BTreeMap<String, Value>) {
        *self.0.wiring().cluster.facts.reloaded_tags.lock() = Some(tags);
    }

    /// Sets a tag, in place of an earlier one of the same name.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the value cannot be written, or if the node's tags and offers would become too large. The
    /// error says by how much. Nothing has changed then.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.tags().set("zone", "b").await?;
    /// assert!(node.tags().set("novel", "x".repeat(100_000)).await.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn set(&self, name: &str, value: impl Serialize) -> Result<(), CallError> {
        let value = Value::from_serialize(&value)?;
        self.0.wiring().set_fact(&facts::tag_key(name), Some(value)).await
    }

    /// Returns a tag of this node, or `None` if there is none of this name. [`NodeHandle::members`] has those of other nodes.
    ///
    /// # Errors
    /// If the tag is of another type.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.tags().set("cores", 8).await?;
    /// assert_eq!(node.tags().get("cores")?, Some(8));
    /// assert_eq!(node.tags().get::<u32>("disks")?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, CallError> {
        Ok(self.all().get(name).map(|value| value.clone().deserialize()).transpose()?)
    }

    /// Removes a tag. Removing one that does not exist has no effect.
    ///
    /// # Errors
    /// None at present.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.tags().set("draining", true).await?;
    /// node.tags().remove("draining").await?;
    /// assert_eq!(node.tags().get::<bool>("draining")?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn remove(&self, name: &str) -> Result<(), CallError> {
        self.0.wiring().set_fact(&facts::tag_key(name), None).await
    }

    /// Returns all tags of this node.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.tags().set("zone", "b").await?;
    /// assert_eq!(node.tags().all().get("zone"), Some(&"b".into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn all(&self) -> TagMap {
        TagMap::of(&self.0.wiring().cluster.facts.known(), &self.0.wiring().me.key())
    }
}
