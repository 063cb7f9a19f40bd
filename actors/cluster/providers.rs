//! Which members offer an actor, by what they say of themselves.
//!
//! | fact | value |
//! |---|---|
//! | `offer/NAME` | the names of the methods of an actor that is offered in every group |
//! | `offer/NAME@GID` | the same, of an actor that is offered in one group, where it comes before the other |
//! | `keyed/NAME`, `keyed/NAME@GID` | that offer is [keyed](crate::offer::AnyOffer::keyed) |
//! | `program/NAME`, `program/NAME@GID` | a program runs that offer, so that an error is its failure and no result |
//! | `draining` | the node is about to stop, and takes only messages that no other member can take |

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Remote},
    group::Group,
    identity::{Gid, Nid, NodeAddr, Sid},
    keys::{Statement, fact_key},
    routing::{DRAINING, Filters, is_tagged},
    value::{Text, Value},
    zone::Zone,
};

use crate::cluster::facts::{KEYED, KnownFacts, MemberFacts, zone};

/// The key of the fact by which a node says that it offers an actor under this name.
pub(crate) fn offer_key(service: &str) -> Text {
    Text::from("offer/") + service
}

/// The key of the fact by which a node says that its offer of this name is keyed.
pub(crate) fn keyed_key(service: &str) -> Text {
    Text::from(KEYED) + service
}

/// The key of the fact by which a node says that a program runs its offer of this name.
pub(crate) fn program_key(service: &str) -> Text {
    Text::from("program/") + service
}

/// The key of the fact by which a node says that it can run a singleton. A node that is still starting states `null`, so that senders
/// know of it as early as of its offers.
pub(crate) fn candidate_key(gid: &Gid, name: &str) -> String {
    format!("singleton/{gid}/{name}")
}

/// Returns whether a member that is not about to stop can run a singleton.
pub(crate) fn has_candidate(known: &KnownFacts, members: &Group, gid: &Gid, name: &str) -> bool {
    let key = candidate_key(gid, name);
    known.members.iter().any(|(nid, member)| {
        member.entries.contains_key(key.as_str()) && !member.entries.contains_key(DRAINING) && members.contains(nid)
    })
}

/// Returns whether a service is that of a singleton whose instance runs on another member than `me`.
pub(crate) fn runs_elsewhere(known: &KnownFacts, me: &Nid, service: &str) -> bool {
    let Some((name, Ok(gid))) = service.split_once('@').map(|(name, gid)| (name, Gid::new(gid))) else { return false };
    let keys = [offer_key(service), candidate_key(&gid, name).into()];
    known.members.iter().any(|(nid, member)| nid != me && keys.iter().all(|key| member.entries.contains_key(key)))
}

/// Refuses a message for many members if their offer is keyed. Each of them would bring it to its key, so only an id makes it run once.
/// An actor for each key remembers no ids.
pub(crate) fn check_for_many(
    known: &KnownFacts,
    gid: &Gid,
    remote: &Remote,
    message: Option<&Value>,
) -> Result<(), CallError> {
    let has = |field| message.and_then(|message| message.get(field)?.as_str()).is_some();
    if !has("key") {
        return Ok(());
    }
    let gid = if remote.gid.is_local() { gid } else { &remote.gid };
    let name = &remote.service;
    if is_per_key(known, gid, name) {
        let why = format!(
            "{name} of {gid} has an actor for each key, and takes no message for many members; call {name} once"
        );
        return Err(CallError::new(ErrorKind::Unsupported, why));
    }
    if has("id") {
        return Ok(());
    }
    let keys = [keyed_key(name), keyed_key(&name_in(gid, name))];
    if !known.members.values().any(|member| keys.iter().any(|key| member.entries.contains_key(key))) {
        return Ok(());
    }
    let why = format!(
        "every member that offers {name} would perform this call on the same key; call {name} once, or give the call an id"
    );
    Err(CallError::new(ErrorKind::Unsupported, why))
}

/// The name of an actor that is offered in one group.
pub(crate) fn name_in(gid: &Gid, name: &str) -> Text {
    Text::from(name) + "@" + gid.as_str()
}

/// Finds the names by which members have an actor, or any other service, that is called by this name in a group.
pub(crate) struct OwnNames<'a> {
    known: &'a KnownFacts,
    everywhere: &'a Text,
    in_group: Text,
    /// The key of the fact by which a member says that it has the actor in this group alone.
    key: Text,
}

impl<'a> OwnNames<'a> {
    pub(crate) fn new(known: &'a KnownFacts, gid: &Gid, name: &'a Text) -> OwnNames<'a> {
        let in_group = name_in(gid, name);
        OwnNames { known, everywhere: name, key: offer_key(&in_group), in_group }
    }

    /// The name among this member's own services. An actor that it offers in this group comes before one that it offers everywhere.
    pub(crate) fn on(&self, member: &Nid) -> &Text {
        let is_in_group = self.known.members.get(member).is_some_and(|member| member.entries.contains_key(&self.key));
        if is_in_group { &self.in_group } else { self.everywhere }
    }
}

/// Returns the name of an actor that can be called only by those who have its address. No offer has such a name.
pub(crate) fn unlisted_name(unique: &str) -> Text {
    Text::from("@") + unique
}

/// Returns whether this is the generated name of an unnamed actor. Its node does not list it, so only its address reaches it.
pub(crate) fn is_unnamed(service: &str) -> bool {
    service.starts_with('@')
}

/// A member that offers an actor.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Provider {
    /// The member's identifier in the group.
    pub sid: Sid,
    /// The member's address.
    pub node: NodeAddr,
    /// The names of the actor's methods.
    pub methods: Vec<String>,
    /// Whether the member is about to stop. It gets no message that another member could get.
    pub draining: bool,
    /// The member's zone.
    pub zone: Option<Zone>,
    /// The member's [`key`](NodeAddr::key).
    pub(crate) key: Nid,
    /// The name of the actor among the member's own services.
    pub(crate) service: Text,
    /// Whether the offer is [keyed](crate::offer::AnyOffer::keyed).
    pub(crate) is_keyed: bool,
    /// Whether a program runs it.
    pub(crate) is_program: bool,
}

/// The members of a group that offer an actor and have these tags, in the order of their keys. Those that are about to stop come last.
pub(crate) fn providers(
    known: &KnownFacts,
    members: &Group,
    gid: &Gid,
    name: &str,
    filters: &Filters,
) -> Vec<Provider> {
    let own_name = name_in(gid, name);
    let [keyed, program] = [keyed_key, program_key].map(|key| [key(name), key(&own_name)]);
    let provider = |(key, member): (&Nid, &Arc<MemberFacts>)| {
        let sid = members.sid_of(key)?;
        let offer = |service: &str| Some((Text::from(service), member.entries.get(offer_key(service).as_str())?));
        let (service, methods) = offer(&own_name).or_else(|| offer(name))?;
        has_tags(member, filters).then(|| Provider {
            sid: sid.clone(),
            node: member.node.clone(),
            methods: names(methods),
            draining: member.entries.contains_key(DRAINING),
            zone: zone(member),
            key: *key,
            is_keyed: member.entries.contains_key(&keyed[usize::from(service == own_name)]),
            is_program: member.entries.contains_key(&program[usize::from(service == own_name)]),
            service,
        })
    };
    let mut providers: Vec<Provider> = known.members.iter().filter_map(provider).collect();
    providers.sort_by_key(|provider| provider.draining);
    providers
}

/// The names of all actors that members of a group offer, with the names of their methods.
pub(crate) fn offered_in(known: &KnownFacts, members: &Group, gid: &Gid) -> BTreeMap<String, BTreeSet<String>> {
    let mut offered: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for member in known.members.iter().filter(|(key, _)| members.contains(key)).map(|(_, member)| member) {
        let offers = member
            .entries
            .range::<str, _>((Bound::Included("offer/"), Bound::Unbounded))
            .map_while(|(key, methods)| Some((key.strip_prefix("offer/")?, methods)));
        for (service, methods) in offers {
            let name = match service.split_once('@') {
                None => service,
                Some((name, group)) if group == gid.as_str() => name,
                Some(_) => continue,
            };
            offered.entry(name.to_owned()).or_default().extend(names(methods));
        }
    }
    offered
}

/// Whether any node says that it offers an actor of this name, everywhere or in this group, or that it can run it as a singleton or
/// for each key.
pub(crate) fn is_offered(known: &KnownFacts, gid: &Gid, name: &str) -> bool {
    let keys = [offer_key(name), offer_key(&name_in(gid, name)), candidate_key(gid, name).into(), fact_key(gid, name)];
    known.members.values().any(|member| keys.iter().any(|key| member.entries.contains_key(key)))
}

/// Whether any node says that it hosts the keys of this name.
pub(crate) fn is_per_key(known: &KnownFacts, gid: &Gid, name: &str) -> bool {
    let key = fact_key(gid, name);
    known.members.values().any(|member| member.entries.contains_key(&key))
}

/// Whether any node says that it hosts the keys of this name with this method.
pub(crate) fn is_method_of_keys(known: &KnownFacts, gid: &Gid, name: &str, method: &str) -> bool {
    let key = fact_key(gid, name);
    let mut statements =
        known.members.values().filter_map(|member| member.entries.get(&key)?.clone().deserialize().ok());
    statements.any(|Statement { methods, .. }| methods.iter().any(|stated| stated == method))
}

/// Whether any node has had a [keyed](crate::offer::AnyOffer::keyed) offer of this name, everywhere or in this group.
pub(crate) fn was_keyed(known: &KnownFacts, gid: &Gid, name: &str) -> bool {
    let in_group = name_in(gid, name);
    known.keyed.iter().any(|known| known.as_str() == name || *known == in_group)
}

/// Whether a member has all of these tags.
pub(crate) fn has_tags(member: &MemberFacts, filters: &Filters) -> bool {
    is_tagged(filters, |tag| member.entries.get((Text::from("tag/") + tag).as_str()))
}

fn names(methods: &Value) -> Vec<String> {
    let methods = methods.as_array().into_iter().flat_map(|methods| methods.iter());
    methods.filter_map(|method| method?.as_str().map(str::to_owned)).collect()
}
