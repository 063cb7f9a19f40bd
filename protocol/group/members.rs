//! [`Group`]: a set of nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use super::{
    seat::{Seat, is_index, is_named_by, is_sid_of},
    table::{Member, NamedMember, SharedMembers},
};
use crate::{
    call::{CallError, ErrorKind},
    identity::{NameError, Nid, NodeAddr, SID_DIGITS, Sid},
    peer_id::PeerId as _,
    records::SharedRecord,
    ring::Ring,
    value::{Limits, Segment, Text, Value, number::array_index},
    wire,
};

/// The most members of a group: ten times the size of the largest simulation.
pub const MAX_MEMBERS: usize = 1_000_000;

/// A set of nodes by SID, in the order in which they were added. Share it behind an [`Arc`].
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{NodeAddr, protocol::group::Group};
///
/// let [first, second] = [8080, 8081].map(|port| NodeAddr::new("127.0.0.1", port));
/// let mut group = Group::from([first.clone()]);
/// let sid = group.add(second.clone());
/// assert_eq!(group.get(sid.as_str()).unwrap().node, second);
/// assert!(group.contains(&first.key()));
/// group.remove(sid.as_str());
/// assert_eq!(group.len(), 1);
/// ```
#[derive(Clone, Debug, Default)]
pub struct Group {
    members: Vec<SharedRecord<NamedMember>>,
    /// Each node once, under the SID by which it is found. The order is the same on all nodes that hold the set.
    by_key: BTreeSet<SharedRecord<NamedMember>>,
    /// The members that a search of `by_key` for their SID would miss. Most groups have none.
    by_sid: BTreeMap<Sid, SharedRecord<NamedMember>>,
    /// The key of each member whose NID differs from it.
    key_by_nid: BTreeMap<Nid, Nid>,
    /// The memory that the extra fields of the members take, in bytes.
    extra_bytes: usize,
    /// The digest of the ring.
    digest: u64,
    /// Computed when it is first needed after a change.
    ring: OnceLock<Arc<Ring<Nid>>>,
    /// Where the members and the ring come from, once the group belongs to a node.
    table: Option<SharedMembers>,
}

/// An entry of a set of nodes that has not been read: its key, its position in the value, and the node.
type Unread<'a> = (Result<Sid, NameError>, Segment, &'a Value);

/// Two groups are equal if they hold the same nodes under the same SIDs.
impl PartialEq for Group {
    fn eq(&self, other: &Group) -> bool {
        self.len() == other.len() && self.iter().all(|(sid, member)| other.get(sid.as_str()) == Some(member))
    }
}

impl Group {
    /// Returns the number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns about how many bytes of memory the members' keys other than `ip` and `port` take.
    pub const fn extra_bytes(&self) -> usize {
        self.extra_bytes
    }

    /// Returns whether there are no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns the member under this SID.
    pub fn get(&self, sid: &str) -> Option<&Member> {
        self.find_by_sid(sid).map(|named| &named.member)
    }

    fn find_by_sid(&self, sid: &str) -> Option<&SharedRecord<NamedMember>> {
        if let Some(named) = self.by_sid.get(sid) {
            return Some(named);
        }
        // Any other SID is the beginning of its node's key.
        let candidates = self.by_key.range(Nid::first_with(sid)?..);
        candidates.take_while(|named| named.member.nid.begins_with(sid)).find(|named| named.sid.as_str() == sid)
    }

    fn find_by_node(&self, nid: &Nid) -> Option<&SharedRecord<NamedMember>> {
        self.by_key.get(self.key_by_nid.get(nid).unwrap_or(nid))
    }

    /// Returns the key of the member that a caller means by a SID. A group that was put as an array has an index in its place.
    pub(crate) fn key_for(&self, sid: &str) -> Option<&Sid> {
        if let Some(named) = self.find_by_sid(sid) {
            return Some(&named.sid);
        }
        let named = self.by_sid.values().find(|named| is_named_by(sid, &named.sid, &named.member.node))?;
        Some(&named.sid)
    }

    /// Returns the member at `index`, counted from 0, and its SID.
    pub fn member(&self, index: usize) -> Option<(&Sid, &Member)> {
        self.members.get(index).map(sid_and_member)
    }

    /// Returns the SID of a node, by its [`key`](NodeAddr::key) or by the NID of the address as it is written here.
    pub fn sid_of(&self, nid: &Nid) -> Option<&Sid> {
        self.find_by_node(nid).map(|named| &named.sid)
    }

    /// Returns the member with this key or NID, as in [`sid_of`](Group::sid_of).
    pub fn by_nid(&self, nid: &Nid) -> Option<&Member> {
        self.find_by_node(nid).map(|named| &named.member)
    }

    /// Returns whether a node with this key or NID is a member, as in [`sid_of`](Group::sid_of).
    pub fn contains(&self, nid: &Nid) -> bool {
        self.find_by_node(nid).is_some()
    }

    /// Returns the members before and after a node on the ring of all members in the order of their keys. The node
    /// itself need not be a member. With one other member, both are that member; with none, the result is `None`.
    pub fn around(&self, nid: &Nid) -> Option<[Nid; 2]> {
        let is_other = |named: &&SharedRecord<NamedMember>| named.member.nid != *nid;
        let below = self.by_key.range(..*nid).next_back().or_else(|| self.by_key.iter().rfind(is_other));
        let above = self.by_key.range(*nid..).find(is_other).or_else(|| self.by_key.iter().find(is_other));
        Some([below?.member.nid, above?.member.nid])
    }

    /// Returns a hash of the members, without their SIDs and their order.
    #[doc(hidden)]
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the keys of the members as a ring.
    pub fn ring(&self) -> &Ring<Nid> {
        let make = || self.by_key.iter().map(|named| named.member.nid).collect();
        self.ring.get_or_init(|| match &self.table {
            Some(table) => table.ring((self.digest, self.by_key.len()), make),
            None => Arc::new(make()),
        })
    }

    /// Iterates over the members with these keys, in the order of the keys, which is the same on every node. Each comes once.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{NodeAddr, protocol::group::Group};
    ///
    /// let group = Group::from([1, 2, 3].map(|port| NodeAddr::new("127.0.0.1", port)));
    /// assert!(group.in_key_order(..).is_sorted_by_key(|(_, member)| member.nid));
    /// ```
    pub fn in_key_order(&self, keys: impl std::ops::RangeBounds<Nid>) -> impl Iterator<Item = (&Sid, &Member)> {
        self.by_key.range::<Nid, _>(keys).map(sid_and_member)
    }

    /// Returns the group of the members for which a condition holds, under the same SIDs.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{NodeAddr, protocol::group::Group};
    ///
    /// let group = Group::from([1, 2, 3].map(|port| NodeAddr::new("127.0.0.1", port)));
    /// assert_eq!(group.only(|member| member.node.port() > 1).len(), 2);
    /// ```
    #[must_use]
    pub fn only(&self, holds: impl Fn(&Member) -> bool) -> Group {
        self.among(self.iter().filter(|(_, member)| holds(member)).map(|(sid, _)| sid))
    }

    /// Returns the group of the members with these SIDs.
    #[doc(hidden)]
    #[must_use]
    pub fn among<'a>(&self, sids: impl IntoIterator<Item = &'a Sid>) -> Group {
        let mut group = Group::default();
        for named in sids.into_iter().filter_map(|sid| self.find_by_sid(sid.as_str())) {
            let is_alias = group.contains(&named.member.nid) && self.sid_of(&named.member.nid) != Some(&named.sid);
            group.store(named.clone(), is_alias);
        }
        group
    }

    /// Iterates over the members in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Sid, &Member)> {
        self.members.iter().map(sid_and_member)
    }

    /// Returns the SID that a node has in this group, or would get: the first five digits of its NID, or more if
    /// another node has those, as git lengthens an abbreviated hash.
    pub fn sid_for(&self, nid: &Nid) -> Sid {
        self.sid_of(nid).cloned().unwrap_or_else(|| self.own_sid(nid))
    }

    /// Returns the SID that a node would get, whatever other keys it has.
    fn own_sid(&self, nid: &Nid) -> Sid {
        let mut digits = SID_DIGITS;
        loop {
            let sid = nid.sid_of(digits);
            // only a key that a caller chose can take all 64 digits
            if digits >= 64 || self.get(sid.as_str()).is_none_or(|member| member.node.nid() == *nid) {
                return sid;
            }
            digits += 1;
        }
    }

    /// Adds a node under its [`sid_for`](Group::sid_for), or updates the extra fields of a member. A member under
    /// another spelling of its address stays as it is. Returns the SID of the node.
    pub fn add(&mut self, node: NodeAddr) -> Sid {
        let key = node.key();
        let sid = match self.find_by_node(&key).map(sid_and_member) {
            Some((sid, held)) if held.node == node || !held.node.is_spelled_like(&node) => return sid.clone(),
            Some((sid, _)) => sid.clone(),
            None => self.own_sid(&node.nid()),
        };
        self.store_under(sid.clone(), key, node);
        sid
    }

    /// Adds a node that was removed under its former SID, unless another node has that now.
    pub(crate) fn restore(&mut self, sid: &Sid, node: NodeAddr) {
        let sid = if self.get(sid.as_str()).is_none() { sid.clone() } else { self.sid_for(&node.nid()) };
        self.store_under(sid, node.key(), node);
    }

    /// Stores a node under a key. A node with several keys is found by its own SID, or else by the first.
    pub(crate) fn insert(&mut self, sid: Sid, node: NodeAddr) {
        let is_alias = self.contains(&node.key()) && !is_sid_of(&sid, &node.nid());
        self.store(self.shared_record(NamedMember { sid, member: node.into() }), is_alias);
    }

    pub(crate) fn seat_of(&self, nid: &Nid) -> Option<Seat> {
        let (sid, member) = sid_and_member(self.find_by_node(nid)?);
        let keys = if self.by_key.len() == self.len() {
            vec![sid.clone()]
        } else {
            self.iter().filter(|(_, other)| other.nid == member.nid).map(|(key, _)| key.clone()).collect()
        };
        Some(Seat { node: member.node.clone(), keys })
    }

    /// Returns the seat of the member that a caller means by a key.
    pub(crate) fn seat_under(&self, key: &str) -> Option<Seat> {
        self.seat_of(&self.get(self.key_for(key)?.as_str())?.nid)
    }

    /// Returns a seat with the keys that it gets here. The node's SID stands in for a key that another node has.
    pub(super) fn resolve(&self, Seat { node, keys }: &Seat) -> Seat {
        let nid = node.key();
        let mut resolved = Vec::with_capacity(keys.len());
        for key in keys {
            match self.get(key.as_str()) {
                Some(holder) if holder.nid != nid => resolved.push(self.derived_sid(node)),
                _ => resolved.push(key.clone()),
            }
        }
        if resolved.is_empty() {
            resolved.push(self.derived_sid(node));
        }
        Seat { node: node.clone(), keys: resolved }
    }

    /// Returns the SID of a node that is derived from its NID: the one that it has here, or else the one that it would get.
    fn derived_sid(&self, node: &NodeAddr) -> Sid {
        match self.sid_of(&node.key()) {
            Some(sid) if is_sid_of(sid, &node.nid()) => sid.clone(),
            _ => self.own_sid(&node.nid()),
        }
    }

    /// Gives a node these keys and no others. Those that it has keep their places.
    pub(crate) fn seat(&mut self, seat: &Seat) {
        let Seat { node, keys } = self.resolve(seat);
        if let Some(before) = self.seat_of(&node.key()) {
            for former in before.keys {
                if !keys.contains(&former) {
                    self.remove(former.as_str());
                }
            }
        }
        for key in keys {
            self.insert(key, node.clone());
        }
    }

    /// Removes a node under all its keys.
    pub(super) fn unseat(&mut self, nid: &Nid) {
        while let Some(key) = self.sid_of(nid).cloned() {
            self.remove(key.as_str());
        }
    }

    /// Stores a node under a SID, and makes its key and its NID lead to that SID.
    pub(super) fn store_under(&mut self, sid: Sid, key: Nid, node: NodeAddr) {
        let named = self.shared_record(NamedMember { sid, member: Member { nid: key, node } });
        self.add_to_list(named.clone());
        self.add_to_indexes(&named);
    }

    fn shared_record(&self, named: NamedMember) -> SharedRecord<NamedMember> {
        match &self.table {
            Some(table) => table.member(named),
            None => SharedRecord::new(named),
        }
    }

    /// Stores a member. An alias does not change the SID by which its node is found.
    fn store(&mut self, named: SharedRecord<NamedMember>, is_alias: bool) {
        self.add_to_list(named.clone());
        if is_alias && self.contains(&named.member.nid) {
            self.by_sid.insert(named.sid.clone(), named);
        } else {
            self.add_to_indexes(&named);
        }
    }

    /// Lists a member in the place of the one that has its SID, or else last. The caller must index it.
    fn add_to_list(&mut self, named: SharedRecord<NamedMember>) {
        let place = match self.find_by_sid(named.sid.as_str()).cloned() {
            Some(replaced) => self.take_out(&replaced),
            None => self.len(),
        };
        self.extra_bytes += named.member.node.extra_bytes();
        self.members.insert(place, named);
    }

    /// Makes a member the one that its key and its NID lead to.
    fn add_to_indexes(&mut self, named: &SharedRecord<NamedMember>) {
        let (sid, Member { nid, node }) = sid_and_member(named);
        if !is_sid_of(sid, nid) {
            self.by_sid.insert(sid.clone(), named.clone());
        }
        if !node.is_canonical() {
            self.key_by_nid.insert(node.nid(), *nid);
        }
        if let Some(former) = self.by_key.replace(named.clone()) {
            // The node's former entry becomes an alias.
            self.by_sid.insert(former.sid.clone(), former);
        } else {
            self.digest = self.digest.wrapping_add(nid.bits());
            self.ring = OnceLock::new();
        }
    }

    /// Takes a member out, and returns its place.
    fn take_out(&mut self, named: &SharedRecord<NamedMember>) -> usize {
        let (sid, Member { nid, node }) = sid_and_member(named);
        let place = self.members.iter().position(|other| other.is(named)).unwrap_or_default();
        self.members.remove(place);
        self.by_sid.remove(sid);
        self.extra_bytes -= node.extra_bytes();
        if self.by_key.get(nid).is_some_and(|found| found.is(named)) {
            self.by_key.remove(nid);
            self.key_by_nid.remove(&node.nid());
            self.digest = self.digest.wrapping_sub(nid.bits());
            self.ring = OnceLock::new();
            if self.has_aliases()
                && let Some(alias) = self.members.iter().find(|other| other.member.nid == *nid).cloned()
            {
                self.add_to_indexes(&alias);
            }
        }
        place
    }

    /// Returns whether some node is listed under several SIDs.
    fn has_aliases(&self) -> bool {
        self.by_key.len() < self.len()
    }

    /// Shares the members that are added from now on, and the ring, with the other groups that use this table.
    pub(super) fn use_table(&mut self, table: &SharedMembers) {
        self.table.get_or_insert_with(|| table.clone());
    }

    /// Returns an equal group that shares its members with the other groups that use this table.
    pub(super) fn in_table(&self, table: &SharedMembers) -> Group {
        let mut group =
            Group { table: Some(table.clone()), members: Vec::with_capacity(self.len()), ..Group::default() };
        for named in &self.members {
            let is_alias = self.has_aliases() && self.sid_of(&named.member.nid) != Some(&named.sid);
            group.store(group.shared_record(NamedMember::clone(named)), is_alias);
        }
        group
    }

    /// Adds a node under its own SID even if it has a key that a caller chose. The node then has both keys, and is
    /// found by its SID. A member under an index of an array, or under another spelling of its address, keeps its one key.
    pub fn add_under_sid(&mut self, node: NodeAddr) -> Sid {
        let key = node.key();
        match self.find_by_node(&key).map(sid_and_member) {
            Some((sid, held)) if held.node.is_spelled_like(&node) && !is_sid_of(sid, &node.nid()) && !is_index(sid) => {
                let sid = self.own_sid(&node.nid());
                self.store_under(sid.clone(), key, node);
                sid
            }
            _ => self.add(node),
        }
    }

    /// Removes the entry under this SID. The node stays a member if it has another key.
    pub fn remove(&mut self, sid: &str) -> Option<Member> {
        let named = self.find_by_sid(sid)?.clone();
        self.take_out(&named);
        Some(named.member.clone())
    }

    /// Returns the set in the order in which it would be read from the wire: SIDs that JavaScript takes for indices
    /// come first. A set that is passed on without being written is then the same as one that is written and read.
    #[must_use]
    pub fn in_written_order(mut self) -> Group {
        self.members.sort_by_cached_key(|named| array_index(named.sid.as_str()).map_or((1, 0), |index| (0, index)));
        self
    }

    /// Returns the form on the wire: an object from SID to node.
    pub fn to_value(&self) -> Value {
        Value::Object(self.iter().map(|(sid, member)| (sid.as_str(), member.node.to_value())).collect())
    }

    /// Reads a set of nodes: an object from SID to node, or an array, whose indices become the keys. `null` and
    /// `undefined` are the empty set. A node can have several keys.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`], naming the entry whose key or node is invalid, or two entries that are one node
    /// under two spellings of its address.
    pub fn from_value(value: &Value) -> Result<Group, CallError> {
        let bad = |why: String| CallError::new(ErrorKind::BadArgument, why);
        let mut group = Group::default();
        let mut parts = None;
        for (sid, place, entry) in Group::entries(value)? {
            let sid = sid.map_err(|why| bad(why.to_string()))?;
            let node = match entry {
                // The same object is also under another key, so this entry only refers to it.
                Value::Reference(_) => {
                    let parts = parts.get_or_insert_with(|| value.parts());
                    let object = parts.extract(&[place]).map_err(|why| bad(format!("node {sid}: {why}")))?;
                    NodeAddr::from_value(&object)
                }
                entry => NodeAddr::from_value(entry),
            };
            let node = node.map_err(|why| bad(format!("node {sid}: {why}")))?;
            if let Some((twice, Member { node: held, .. })) = group.find_by_node(&node.key()).map(sid_and_member)
                && !held.is_spelled_like(&node)
            {
                return Err(bad(format!("{twice} ({held}) and {sid} ({node}) are the same node")));
            }
            group.insert(sid, node);
        }
        Ok(group)
    }

    /// Returns the set as plain JSON, which takes a third of the bytes of its form on the wire. Returns `None` if that would change it.
    #[doc(hidden)]
    pub fn to_text(&self) -> Option<Text> {
        let text = wire::encode_plain_within(&self.to_value(), Limits::default().written).ok()?;
        let read = Group::from_text(&text).ok()?;
        if read == *self { Some(text.into()) } else { None }
    }

    pub(super) fn from_text(text: &str) -> Result<Group, CallError> {
        let set = wire::decode_plain(text.as_bytes(), &Limits::default());
        Group::from_value(&set.map_err(|why| CallError::new(ErrorKind::BadArgument, why.to_string()))?)
    }

    /// Reads a set of nodes from a peer, which may have other rules: invalid entries are skipped, and of two entries
    /// that are one node the first is kept.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if it is not a set or has too many entries.
    pub fn from_peer(value: &Value) -> Result<Group, CallError> {
        let mut group = Group::default();
        for (sid, _, entry) in Group::entries(value)? {
            if let (Ok(sid), Ok(node)) = (sid, NodeAddr::from_value(entry))
                && !group.contains(&node.key())
            {
                group.store_under(sid, node.key(), node);
            }
        }
        Ok(group)
    }

    /// Returns the entries of a set of nodes without reading them.
    fn entries(value: &Value) -> Result<Vec<Unread<'_>>, CallError> {
        let bad = |why: String| CallError::new(ErrorKind::BadArgument, why);
        let entries: Vec<_> = match value {
            value if value.is_nullish() => Vec::new(),
            Value::Object(object) => object.iter().map(|(key, value)| (Sid::new(key), key.into(), value)).collect(),
            Value::Array(array) => {
                let entries = (0_u32..).zip(array.iter());
                let entries = entries.filter_map(|(index, value)| Some((index, value?)));
                entries.map(|(index, value)| (Sid::new(index.to_string()), index.into(), value)).collect()
            }
            other => {
                return Err(bad(format!("a set of nodes is an object from SID to node, not {}", other.type_name())));
            }
        };
        if entries.len() > MAX_MEMBERS {
            return Err(bad(format!("a group has at most {MAX_MEMBERS} members, not {}", entries.len())));
        }
        Ok(entries)
    }
}

impl From<Vec<NodeAddr>> for Group {
    fn from(nodes: Vec<NodeAddr>) -> Group {
        nodes.into_iter().collect()
    }
}

impl<const N: usize> From<[NodeAddr; N]> for Group {
    fn from(nodes: [NodeAddr; N]) -> Group {
        nodes.into_iter().collect()
    }
}

impl FromIterator<NodeAddr> for Group {
    fn from_iter<I: IntoIterator<Item = NodeAddr>>(nodes: I) -> Group {
        let mut group = Group::default();
        for node in nodes {
            group.add(node);
        }
        group
    }
}

fn sid_and_member(named: &SharedRecord<NamedMember>) -> (&Sid, &Member) {
    (&named.sid, &named.member)
}
