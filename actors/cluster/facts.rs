//! What the members say of themselves, as this node knows it: tags, offers, and whatever else is kept as a fact.
//!
//! A *fact* is a key and a value. Only its own node writes it. Every node keeps the facts of all members, so that reading them
//! needs no request, from whichever thread. The facts of a member disappear with the member. [`chinwag_protocol::facts`]
//! describes how they spread, and the membership actor carries them.
//!
//! | keys | facts |
//! |---|---|
//! | `tag/NAME` | the tags that a node's owner has set |
//! | `offer/NAME`, `offer/NAME@GID` | the actors that a node offers: everywhere, or in one group |
//! | `endings` | the actors that have ended last, for their [monitors](chinwag_protocol::monitor) |
//! | `monitors` | the epoch in which members have registered their monitors of unnamed actors |
//! | `zone` | where the node [is](chinwag_protocol::zone) |
//! | `draining` | the node is about to stop |
//! | `keys/GID/NAME` | the node hosts an actor for each [key](chinwag_protocol::keys) |
//! | `singleton/GID/NAME` | the node can run an actor that runs once in a group, and the [terms](chinwag_protocol::singleton) that it knows |

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

pub(crate) use chinwag_protocol::facts::NodeFacts as MemberFacts;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    facts::{FactStore, MAX_NODE_BYTES, MAX_TOTAL_BYTES},
    identity::{Nid, NodeAddr},
    monitor::{Down, ENDINGS, Endings},
    sync::{Mutex, MutexGuard, RwLock},
    value::{Text, Value},
    zone::{ZONE, Zone, Zones},
};

use crate::{
    limits::load::Fill,
    runtime::{owner::Owner, watch},
};

/// The facts of all members. The membership owns them, and any thread can [set](Facts::set) one of this node.
pub(crate) struct Facts {
    store: Mutex<FactStore>,
    known: watch::Sender<Arc<KnownFacts>>,
    /// How many calls each member had under way at its last answer.
    loads: RwLock<BTreeMap<Nid, u32>>,
    /// Whether any node has had a zone.
    has_zones: AtomicBool,
    /// The zones of a simulation whose nodes exchange no facts.
    given_zones: Option<Arc<Zones>>,
    /// The tags of this node's settings, once it has read them again. The data directory keeps only other tags.
    pub reloaded_tags: Mutex<Option<BTreeMap<String, Value>>>,
}

/// The facts of all members at one time, by the [`key`](NodeAddr::key) of the member. This node is one of them. Any other
/// member that has no facts is left out.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownFacts {
    pub members: BTreeMap<Nid, Arc<MemberFacts>>,
    /// The names of the keyed offers that members have had, with the latest one last. A call on one waits for its next member.
    pub keyed: Arc<VecDeque<Text>>,
    /// Read from the facts when it is first needed.
    zones: OnceLock<Arc<Zones>>,
}

/// The beginning of the key by which a member says that an offer is keyed.
pub(crate) const KEYED: &str = "keyed/";

/// The most keyed offers that a node remembers, and the most bytes of the name of each. Both are guesses.
const MAX_KEYED: usize = 1_024;
const MAX_KEYED_BYTES: usize = 512;

fn remember_keyed(known: &mut Arc<VecDeque<Text>>, facts: &MemberFacts) {
    let keys = facts.entries.range::<str, _>((Bound::Included(KEYED), Bound::Unbounded));
    for name in keys.map_while(|(key, _)| key.strip_prefix(KEYED)).take(MAX_KEYED) {
        if name.len() <= MAX_KEYED_BYTES && !known.iter().any(|other| other.as_str() == name) {
            let known = Arc::make_mut(known);
            known.drain(..known.len().saturating_sub(MAX_KEYED - 1));
            known.push_back(name.into());
        }
    }
}

/// Returns the zone of a member.
pub(crate) fn zone(facts: &MemberFacts) -> Option<Zone> {
    Zone::of_fact(facts.entries.get(ZONE)?)
}

/// Iterates over the tags of a member, in the order of their names.
pub(crate) fn tags(facts: &MemberFacts) -> impl Iterator<Item = (&str, &Value)> {
    let from_tags = facts.entries.range::<str, _>((Bound::Included(TAG), Bound::Unbounded));
    from_tags.map_while(|(key, value)| Some((key.strip_prefix(TAG)?, value)))
}

/// Returns the endings that a member states, if it does.
pub(crate) fn endings(facts: &MemberFacts) -> Option<Endings> {
    facts.entries.get(ENDINGS)?.clone().deserialize().ok()
}

/// The beginning of the key of every tag.
const TAG: &str = "tag/";

/// Returns the key of the fact that is the tag of this name.
pub(crate) fn tag_key(name: &str) -> String {
    format!("{TAG}{name}")
}

impl Owner<Facts> {
    /// Works on the facts of all members. The closure also returns the members whose facts have changed.
    pub(crate) fn update<T>(&self, work: impl FnOnce(&mut FactStore) -> (T, Vec<Nid>)) -> T {
        self.change(work)
    }
}

impl Facts {
    /// The facts of a node that has none and knows nobody.
    pub(crate) fn new(me: &NodeAddr, given_zones: Option<Arc<Zones>>) -> Facts {
        // the membership says in which life the node is
        let store = FactStore::new(me, 1);
        let members = store.facts_of(&me.key()).map(|own| (me.key(), own.clone())).into_iter().collect();
        Facts {
            store: Mutex::new(store),
            known: watch::Sender::new(Arc::new(KnownFacts { members, ..KnownFacts::default() })),
            loads: RwLock::default(),
            has_zones: false.into(),
            given_zones,
            reloaded_tags: Mutex::default(),
        }
    }

    /// Returns what the members have stated of their zones, or `None` if none has one. It is the same pointer until that changes.
    pub(crate) fn zones(&self) -> Option<Arc<Zones>> {
        if !self.has_zones.load(Ordering::Relaxed) {
            return self.given_zones.clone();
        }
        let known = self.known.borrow();
        let stating = known.members.iter().filter(|(_, member)| member.entries.contains_key(ZONE));
        let zones = known.zones.get_or_init(|| Arc::new(stating.map(|(nid, member)| (*nid, zone(member))).collect()));
        (!zones.is_empty()).then(|| zones.clone())
    }

    /// The facts as they are now.
    pub(crate) fn known(&self) -> Arc<KnownFacts> {
        self.known.borrow().clone()
    }

    /// Returns whether a member states a fact.
    pub(crate) fn is_stated(&self, member: &Nid, key: &str) -> bool {
        self.known.borrow().members.get(member).is_some_and(|facts| facts.entries.contains_key(key))
    }

    /// Reports each change from now on. Changes that follow each other quickly can be reported as one.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<KnownFacts>> {
        self.known.subscribe()
    }

    fn store(&self) -> MutexGuard<'_, FactStore> {
        self.store.lock()
    }

    fn change<T>(&self, work: impl FnOnce(&mut FactStore) -> (T, Vec<Nid>)) -> T {
        // the lock is held until the change is reported, so that changes are reported in order
        let mut store = self.store();
        let (result, changed) = work(&mut store);
        if !changed.is_empty() {
            self.known.send_modify(|known| {
                let KnownFacts { members, keyed, zones } = Arc::make_mut(known);
                for nid in changed {
                    let facts =
                        store.facts_of(&nid).filter(|facts| !facts.entries.is_empty() || members.contains_key(&nid));
                    let former = match facts {
                        Some(facts) => members.insert(nid, facts.clone()),
                        None => members.remove(&nid),
                    };
                    if let Some(former) = &former {
                        remember_keyed(keyed, former);
                    }
                    let [stated, former] = [facts, former.as_ref()].map(|facts| facts?.entries.get(ZONE));
                    if stated != former {
                        zones.take();
                        self.has_zones.fetch_or(stated.and_then(Zone::of_fact).is_some(), Ordering::Relaxed);
                    }
                }
            });
        }
        result
    }

    /// The life in which this node states its facts.
    pub(crate) fn life(&self) -> u64 {
        self.store().life()
    }

    /// The latest life that a node can state at present.
    pub(crate) fn latest_life(&self) -> u64 {
        self.store().latest_life()
    }

    /// The hash of the facts of all members, which members compare.
    pub(crate) fn hash(&self) -> u64 {
        self.store().hash()
    }

    /// Whether a member that states this hash holds other facts than this node.
    pub(crate) fn differ(&self, theirs: u64) -> bool {
        self.store().differs(theirs)
    }

    /// Sets a fact of this node, or removes it. Returns whether that changed anything.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the fact is too large.
    pub(crate) fn set(&self, me: Nid, key: &str, value: Option<Value>) -> Result<bool, CallError> {
        let refused = |why: chinwag_protocol::facts::FactError| CallError::new(ErrorKind::BadArgument, why.to_string());
        self.change(|store| {
            let set = store.set(key, value).map_err(refused);
            let changed = if set == Ok(true) { vec![me] } else { Vec::new() };
            (set, changed)
        })
    }

    /// Adds to the endings that this node states. If they do not fit, it states none, and monitors ask it instead.
    pub(crate) fn add_ending(&self, me: Nid, actor: &str, why: Down) {
        self.change(|store| {
            let mut stated = store.facts_of(&me).and_then(|own| endings(own)).unwrap_or_default();
            stated.add(actor, why);
            let set = store.set(ENDINGS, Value::from_serialize(&stated).ok()).or_else(|_| store.set(ENDINGS, None));
            ((), if set == Ok(true) { vec![me] } else { Vec::new() })
        });
    }

    /// How many calls a member has under way, as it last said; `None` if it has not said.
    pub(crate) fn load_of(&self, member: &Nid) -> Option<u32> {
        self.loads.read().get(member).copied()
    }

    /// Takes note of how many calls a member has under way.
    pub(crate) fn note_load(&self, member: Nid, calls: Option<u32>) {
        if let Some(calls) = calls {
            self.loads.write().insert(member, calls);
        }
    }

    /// Forgets what nodes said that are no members any more.
    pub(crate) fn retain_loads(&self, is_member: impl Fn(&Nid) -> bool) {
        self.loads.write().retain(|nid, _| is_member(nid));
    }

    /// Returns how much the node holds, by name.
    pub(crate) fn fills(&self) -> [(&'static str, Fill); 2] {
        let (own, others) = self.store().bytes();
        // each member past the bound takes a little more
        [
            ("facts.ownBytes", Fill::new(own, MAX_NODE_BYTES)),
            ("facts.memberBytes", Fill::new(others, 2 * MAX_TOTAL_BYTES)),
        ]
    }
}
