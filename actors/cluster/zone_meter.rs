//! Counts the bytes that a node exchanges with each zone, on the links that it has opened.

use std::{collections::BTreeMap, rc::Rc, sync::Arc};

use chinwag_protocol::{
    identity::Nid,
    sync::{Mutex, MutexGuard},
    zone::Zone,
};

use super::facts::Facts;
use crate::{platform::transport::CountBytes, telemetry::metrics::ZoneBytes};

/// The most zones that count apart. Further ones count with the nodes that have none. A guess: no cloud has more.
const MAX_ZONES: usize = 128;

pub(crate) struct ZoneMeter {
    facts: Arc<Facts>,
    bytes: Mutex<BTreeMap<Option<Zone>, ZoneBytes>>,
}

impl ZoneMeter {
    pub(crate) fn new(facts: Arc<Facts>) -> ZoneMeter {
        ZoneMeter { facts, bytes: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Option<Zone>, ZoneBytes>> {
        self.bytes.lock()
    }

    /// Returns what a transport counts with.
    pub(crate) fn counter(self: &Arc<ZoneMeter>) -> CountBytes {
        let meter = self.clone();
        Rc::new(move |peer, sent, received| meter.count(peer, sent, received))
    }

    fn count(&self, peer: &Nid, sent: usize, received: usize) {
        let Some(zones) = self.facts.zones() else { return };
        let zone = zones.of(peer).cloned();
        let mut bytes = self.lock();
        let has_room = bytes.len() < MAX_ZONES || bytes.contains_key(&zone);
        let bytes = bytes.entry(if has_room { zone } else { None }).or_default();
        bytes.sent += sent as u64;
        bytes.received += received as u64;
    }

    /// Returns the bytes by the name of the zone, which is empty for nodes without one.
    pub(crate) fn read(&self) -> BTreeMap<String, ZoneBytes> {
        self.lock().iter().map(|(zone, bytes)| (zone.as_ref().map_or("", Zone::as_str).to_owned(), *bytes)).collect()
    }
}
